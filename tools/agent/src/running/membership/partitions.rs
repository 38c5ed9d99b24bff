//! Reports the end of a partition with one event: how long it lasted, which members are back, and which shared keys are
//! in conflict.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bruit::net::{Handle, Member};
use bruit::{BootId, Event, MemberRef, NodeId, Phase};
use serde_json::Value;

use crate::protocol::event::Level;
use crate::running::context::Context;
use crate::running::threads::locked;
use crate::terminal::output;

/// The end of a partition is reported when no further member has come back for this time, so that one report names all
/// of them.
const QUIET_FOR: Duration = Duration::from_secs(3);
/// The most members, and the most keys, that the report of a partition names.
const NAMED_MAX: usize = 100;

/// The members that were separated from this one, and those that have come back.
#[derive(Debug, Default)]
pub struct Partitions(Mutex<Parted>);

#[derive(Debug, Default)]
struct Parted {
    /// The members that have failed, and are still in the member table.
    gone: HashMap<NodeId, Gone>,
    healing: Option<Healing>,
}

/// A member that has failed.
#[derive(Clone, Copy, Debug)]
struct Gone {
    /// The boot id of the member, which changes at a restart.
    boot: BootId,
    since: Instant,
    /// Whether the member has failed only because its zone cannot be reached.
    with_zone: bool,
}

/// A partition that is ending: members are still coming back.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Healing {
    /// The time at which the first of the members in `back` was separated from this one.
    since: Instant,
    /// The names of the members that are back, each once, however often it was separated.
    back: BTreeSet<String>,
    report_at: Instant,
}

impl Parted {
    /// Notes an event. A member that has failed and comes back without a restart was only separated from this one.
    /// `is_unreachable` says whether a member has failed only because its zone cannot be reached.
    ///
    /// Returns whether the event only says that the member's zone was lost or is back.
    fn note(&mut self, event: &Event, now: Instant, is_unreachable: impl FnOnce(&MemberRef) -> bool) -> bool {
        match event {
            Event::Failed(member) => {
                let with_zone = is_unreachable(member);
                let earlier = self.gone.get(&member.id).filter(|gone| gone.boot == member.boot);
                let since = earlier.map_or(now, |gone| gone.since);
                self.gone.insert(member.id, Gone { boot: member.boot, since, with_zone });
                with_zone
            }
            Event::Refuted(member) | Event::Up(member) => {
                let Some(gone) = self.gone.remove(&member.id).filter(|gone| gone.boot == member.boot) else {
                    return false;
                };
                self.note_back(gone.since, now).back.insert(member.name.to_string());
                gone.with_zone && matches!(event, Event::Refuted(_))
            }
            Event::Left(member) | Event::Forgotten(member) => {
                self.gone.remove(&member.id);
                false
            }
            _ => false,
        }
    }

    fn note_back(&mut self, since: Instant, now: Instant) -> &mut Healing {
        let healing = self.healing.get_or_insert(Healing { since, back: BTreeSet::new(), report_at: now });
        (healing.since, healing.report_at) = (healing.since.min(since), now + QUIET_FOR);
        healing
    }
}

/// Whether a member has failed only because its zone could not be reached. The zone may be back already. Then the member
/// is up in the same incarnation, whereas a death is only refuted by a higher one.
fn has_failed_with_zone(handle: &Handle, failed: &MemberRef) -> bool {
    let is_back =
        |member: &Member| member.id == failed.id && member.incarnation == failed.incarnation && member.state.is_up();
    handle.unreachable_members().contains(&failed.id) || handle.members().iter().any(is_back)
}

impl Partitions {
    fn with<T>(&self, work: impl FnOnce(&mut Parted) -> T) -> T {
        work(&mut locked(&self.0))
    }

    /// Notes an event of the membership. Returns whether the event only says that the member's zone was lost or is back.
    /// Operators get one notice for the zone in place of such events.
    pub fn note(&self, event: &Event, handle: &Handle) -> bool {
        if matches!(event, Event::Resync { .. }) {
            // The lost events may have said that members are forgotten.
            let listed: HashSet<NodeId> = handle.members().iter().map(|member| member.id).collect();
            self.with(|parted| parted.gone.retain(|id, _| listed.contains(id)));
        }
        self.with(|parted| parted.note(event, Instant::now(), |failed| has_failed_with_zone(handle, failed)))
    }

    /// Notes that a zone can be reached again. `after` is the time for which it could not be reached.
    pub fn zone_is_back(&self, after: Duration) {
        let now = Instant::now();
        self.with(|parted| _ = parted.note_back(now.checked_sub(after).unwrap_or(now), now));
    }

    /// Returns when to report the end of a partition, if one is ending.
    pub fn due(&self) -> Option<Instant> {
        self.with(|parted| parted.healing.as_ref().map(|healing| healing.report_at))
    }

    /// Reports the end of a partition to subscribers and in the log, if a report is due. `conflicts` lists the shared
    /// keys that are in conflict.
    pub fn report(&self, cx: &Context, conflicts: impl FnOnce() -> Vec<String>) {
        let now = Instant::now();
        let Some(healing) = self.with(|parted| parted.healing.take_if(|healing| healing.report_at <= now)) else {
            return;
        };
        let back = Vec::from_iter(healing.back);
        // An agent that has lost its name sees the members again, but shares no keys with them.
        if back.is_empty() || cx.handle.phase() == Phase::Joining {
            return;
        }
        let lasted = (healing.report_at - QUIET_FOR).saturating_duration_since(healing.since);
        let keys = conflicts();
        let names = |all: &[String]| Value::from(all.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>());
        let fields = vec![
            ("lasted_ms", u64::try_from(lasted.as_millis()).unwrap_or(u64::MAX).into()),
            ("members", back.len().into()),
            ("names", names(&back)),
            ("conflicts", names(&keys)),
        ];
        cx.report(Level::Info, "partition_healed", fields, &sentence(&back, lasted, &keys));
    }
}

fn sentence(back: &[String], lasted: Duration, keys: &[String]) -> String {
    let lasted = humantime::format_duration(Duration::from_secs(lasted.as_secs()));
    let members = output::count(back.len() as u64, "member");
    let conflicts = match keys {
        [] => "no shared key is in conflict".to_owned(),
        keys => format!("{} in conflict, see `bruit conflicts`", output::count(keys.len() as u64, "shared key")),
    };
    format!("{members} back after {lasted}; {conflicts}")
}

#[cfg(test)]
mod tests {
    use bruit::net::Builder;
    use bruit::{Incarnation, Name};

    use super::*;

    fn member(name: &str, boot: u64) -> MemberRef {
        let name = Name::new(name).expect("a name");
        let addr = ([127, 0, 0, 1], 1).into();
        MemberRef { id: name.id(), name, addr, boot: BootId::from_u64(boot), incarnation: Incarnation::default() }
    }

    #[test]
    fn only_separated_members_are_reported() {
        let (mut parted, begin) = (Parted::default(), Instant::now());
        let at = |seconds| begin + Duration::from_secs(seconds);
        for (nth, name) in ["b", "c", "d", "e"].into_iter().enumerate() {
            parted.note(&Event::Failed(member(name, 1)), at(nth as u64), |_| false);
        }
        parted.note(&Event::Up(member("b", 2)), at(60), |_| false);
        parted.note(&Event::Left(member("c", 1)), at(60), |_| false);
        assert_eq!(parted.healing, None, "one has restarted, one was removed");
        parted.note(&Event::Refuted(member("e", 1)), at(61), |_| false);
        parted.note(&Event::Refuted(member("d", 1)), at(62), |_| false);
        let back = BTreeSet::from(["d".to_owned(), "e".to_owned()]);
        assert_eq!(parted.healing, Some(Healing { since: at(2), back, report_at: at(62) + QUIET_FOR }));
        assert!(sentence(&["d".to_owned()], Duration::from_secs(60), &[]).starts_with("1 member back after 1m; no"));
    }

    #[test]
    fn a_member_is_named_once_however_often_it_comes_back() {
        let (mut parted, now) = (Parted::default(), Instant::now());
        for with_zone in [true, false, true] {
            assert_eq!(parted.note(&Event::Failed(member("b", 1)), now, |_| with_zone), with_zone);
            assert_eq!(parted.note(&Event::Refuted(member("b", 1)), now, |_| false), with_zone);
        }
        assert_eq!(parted.healing.map(|healing| healing.back.len()), Some(1));
    }

    #[test]
    fn forgotten_members_are_dropped_after_lost_events() {
        let handle = Builder::new("a")
            .expect("a name")
            .unsealed()
            .bind(([127, 0, 0, 1], 0).into())
            .start()
            .expect("a free port");
        assert!(handle.wait_joined(Duration::from_secs(120)));
        let partitions = Partitions::default();
        let (listed, forgotten) = (member("a", 1), member("forgotten", 1));
        for event in [Event::Failed(listed), Event::Failed(forgotten), Event::Resync { lost: 1 }] {
            partitions.note(&event, &handle);
        }
        assert_eq!(partitions.with(|parted| Vec::from_iter(parted.gone.keys().copied())), [handle.id()]);
    }
}
