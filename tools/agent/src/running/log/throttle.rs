//! Rate-limits repeated warnings in the log, with exponential backoff.
//!
//! Lines with the same event name and subject describe one [`Trouble`]. The first few are written at once. After them,
//! only the latest line is written at the end of each pause, with the number of suppressed ones. The pauses double.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Entry;
use super::dropped_writes::DroppedWrites;
use crate::protocol::event::Level;

/// The first pause between two lines about one trouble.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// A trouble is over if it has not occurred for this time, and for twice its pause.
const OVER_AFTER: Duration = Duration::from_secs(60);
/// The events that report a change, not a condition. They are always logged, so the log shows the present state.
const CHANGES: [&str; 10] = [
    "failed",
    "fence",
    "standing",
    "stranded",
    "stranding_ended",
    "zone_unreachable",
    "zone_reachable",
    "zone_detour",
    "zone_direct",
    "address_changed",
];
/// The fields that tell the troubles of one kind apart. The first one that a line has counts.
const SUBJECTS: [&str; 10] = ["message", "at", "key", "setting", "member", "name", "by", "peer", "origin", "capacity"];

/// The limits for one kind of trouble.
struct Rule {
    /// This many lines about one subject are written without a pause.
    burst: u32,
    /// The most subjects that are told apart. All further ones count as one.
    subjects: usize,
}

const WARNINGS: Rule = Rule { burst: 3, subjects: 16 };
/// Some suspicions are normal, and one failure of the network causes them for many members.
const SUSPICIONS: Rule = Rule { burst: 30, subjects: 1_024 };

impl Entry {
    /// Returns the kind of trouble that this line reports, or `None` if the line is always written.
    fn kind(&self) -> Option<(&str, Rule)> {
        match (self.name.as_str(), self.level) {
            ("suspected" | "refuted", _) => Some(("suspected", SUSPICIONS)),
            // Such an error answers an action of the operator, such as a reload.
            ("message", Level::Error) | (_, Level::Info) => None,
            (name, Level::Warn | Level::Error) => (!CHANGES.contains(&name)).then_some((name, WARNINGS)),
        }
    }

    fn subject(&self) -> String {
        let field = |wanted: &&str| self.fields.iter().find(|(name, _)| name == wanted);
        SUBJECTS.iter().find_map(field).map(|(_, value)| value.to_string()).unwrap_or_default()
    }
}

/// Decides which lines are written, and when.
#[derive(Debug, Default)]
pub struct Throttle {
    /// The troubles that have occurred lately, by kind and subject.
    troubles: BTreeMap<String, BTreeMap<String, Trouble>>,
    dropped_writes: DroppedWrites,
}

#[derive(Debug)]
struct Trouble {
    /// How many more lines are written without a pause.
    burst: u32,
    pause: Duration,
    /// The time from which the next line may be written.
    next: Instant,
    /// The time of the last occurrence.
    seen: Instant,
    /// The latest line that has not been written, and the number of such lines.
    held: Option<(Entry, u64)>,
}

impl Trouble {
    fn is_over(&self, now: Instant) -> bool {
        self.held.is_none() && now >= self.seen + OVER_AFTER.max(2 * self.pause)
    }

    /// Returns the line that is held, and begins the next pause.
    fn release(&mut self, now: Instant) -> Option<Entry> {
        let (mut entry, times) = self.held.take()?;
        self.burst = self.burst.saturating_sub(1);
        if self.burst == 0 {
            self.pause = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX);
            self.next = now + self.pause;
        }
        if times > 1 {
            entry.fields.push(("repeated", times.into()));
            entry.sentence += &format!(" (the last of {times} such lines)");
        }
        Some(entry)
    }
}

impl Throttle {
    /// Takes a new line. Returns the lines to write now: none if it is held back.
    pub fn pass(&mut self, entry: Entry, now: Instant) -> Vec<Entry> {
        if DroppedWrites::takes(&entry) {
            return self.dropped_writes.pass(entry, now).into_iter().collect();
        }
        let mut subject = entry.subject();
        let Some((kind, rule)) = entry.kind() else {
            // A suspicion that is held must not appear after the death of its member.
            let suspicion = self.troubles.get_mut("suspected").and_then(|troubles| troubles.get_mut(&subject));
            return suspicion.and_then(|trouble| trouble.release(now)).into_iter().chain([entry]).collect();
        };
        let troubles = self.troubles.entry(kind.to_owned()).or_default();
        troubles.retain(|_, trouble| !trouble.is_over(now));
        if troubles.len() >= rule.subjects && !troubles.contains_key(&subject) {
            subject.clear();
        }
        let new = Trouble { burst: rule.burst, pause: Duration::ZERO, next: now, seen: now, held: None };
        let trouble = troubles.entry(subject).or_insert(new);
        trouble.seen = now;
        trouble.held = Some((entry, trouble.held.as_ref().map_or(1, |(_, times)| times + 1)));
        if now < trouble.next { Vec::new() } else { trouble.release(now).into_iter().collect() }
    }

    /// Returns the time at which the next line that is held may be written.
    pub fn due(&self) -> Option<Instant> {
        let troubles = self.troubles.values().flat_map(BTreeMap::values);
        troubles
            .filter(|trouble| trouble.held.is_some())
            .map(|trouble| trouble.next)
            .chain(self.dropped_writes.due())
            .min()
    }

    /// Returns the lines whose pause is over.
    pub fn release(&mut self, now: Instant) -> Vec<Entry> {
        let troubles = self.troubles.values_mut().flat_map(BTreeMap::values_mut);
        let due = troubles.filter(|trouble| trouble.next <= now).filter_map(|trouble| trouble.release(now));
        due.chain(self.dropped_writes.release(now)).collect()
    }

    /// Returns all lines that are held, because the log ends.
    pub fn release_all(&mut self, now: Instant) -> Vec<Entry> {
        self.release(now + PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(level: Level, name: &str, field: &'static str, subject: impl ToString) -> Entry {
        Entry { level, name: name.into(), fields: vec![(field, subject.to_string().into())], sentence: String::new() }
    }

    fn conflict(key: impl ToString) -> Entry {
        entry(Level::Warn, "conflict", "key", key)
    }

    fn times(entry: &Entry) -> u64 {
        entry.fields.iter().find(|(name, _)| *name == "repeated").and_then(|(_, times)| times.as_u64()).unwrap_or(1)
    }

    /// Offers five lines a second for an hour. Returns the seconds at which lines are written.
    fn an_hour_of(line: impl Fn(u32) -> Entry) -> Vec<u32> {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        let (mut written, mut counted) = (Vec::new(), 0);
        for step in 0..18_000 {
            for entry in throttle.pass(line(step), start + Duration::from_millis(200) * step) {
                written.push(step / 5);
                counted += times(&entry);
            }
        }
        counted += throttle.release_all(start + Duration::from_secs(3_600)).iter().map(times).sum::<u64>();
        assert_eq!(counted, 18_000, "every line is counted");
        written
    }

    #[test]
    fn a_lasting_trouble_is_logged_ever_more_rarely() {
        let written = an_hour_of(|_| conflict("k"));
        assert_eq!(written[..13], [0, 0, 0, 2, 6, 14, 30, 62, 126, 254, 510, 810, 1_110]);
        assert_eq!(written.len(), 21);
        let flapping = an_hour_of(|step| entry(Level::Info, ["suspected", "refuted"][step as usize % 2], "name", "b"));
        assert_eq!(flapping.len(), 48);
    }

    #[test]
    fn ever_new_subjects_have_a_bounded_rate() {
        assert!(an_hour_of(conflict).len() <= 60 * WARNINGS.subjects + 21);
    }

    #[test]
    fn changes_are_always_logged() {
        for (level, name) in [(Level::Warn, "failed"), (Level::Info, "up"), (Level::Error, "message")] {
            assert_eq!(an_hour_of(|_| entry(level, name, "name", "b")).len(), 18_000, "{name}");
        }
    }

    #[test]
    fn the_last_line_follows_and_other_troubles_are_not_delayed() {
        let (mut throttle, start) = (Throttle::default(), Instant::now());
        assert_eq!((0..10).flat_map(|_| throttle.pass(conflict("a"), start)).count(), 3);
        assert_eq!(throttle.pass(conflict("b"), start), [conflict("b")]);
        assert_eq!((throttle.due(), throttle.release(start)), (Some(start + PAUSE_MIN), Vec::new()));
        assert_eq!(throttle.release(start + PAUSE_MIN).iter().map(times).collect::<Vec<_>>(), [7]);
        assert_eq!(throttle.due(), None);
        let again = (0..10).flat_map(|_| throttle.pass(conflict("a"), start + OVER_AFTER));
        assert_eq!(again.count(), 3, "a trouble that was over begins anew");
    }

    #[test]
    fn a_held_suspicion_precedes_the_death() {
        let (mut throttle, now) = (Throttle::default(), Instant::now());
        let [suspected, failed] =
            [(Level::Info, "suspected"), (Level::Warn, "failed")].map(|(level, name)| entry(level, name, "name", "b"));
        while !throttle.pass(suspected.clone(), now).is_empty() {}
        assert_eq!(throttle.pass(failed.clone(), now), [suspected, failed]);
    }
}
