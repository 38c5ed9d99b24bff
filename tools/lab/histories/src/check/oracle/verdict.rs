//! Judges the value that a key has once all faults are repaired and all updates have spread.

use bruit::{Instant, MergeRule};

use super::ledger::{Change, Knowledge, Ledger, Reading};
use super::shown::{Shown, Value};
use crate::check::Excuse;

/// With the rule *latest*, a write follows the clocks of earlier writes that are at most this far ahead of its own.
const CLOCK_AHEAD_MAX_MS: u64 = 60_000;

/// A key, and what the surviving members know of it.
#[derive(Clone, Copy)]
pub(super) struct Verdict<'a> {
    pub ledger: &'a Ledger,
    pub survivors: &'a Knowledge,
    pub now: Instant,
    /// Whether a write or a removal may be without effect if a notice has reported it.
    pub accepts_reports: bool,
    /// Whether a write may have ended early if only folders held it that were read with a clock ahead.
    pub accepts_clocks: bool,
}

impl<'a> Verdict<'a> {
    /// Creates a verdict that accepts no excuse.
    pub const fn new(ledger: &'a Ledger, survivors: &'a Knowledge, now: Instant) -> Self {
        Self { ledger, survivors, now, accepts_reports: false, accepts_clocks: false }
    }

    /// Returns an error message if the value is wrong, and the excuse with which it is right.
    pub fn judge(self, shown: &Shown) -> (Option<String>, Option<Excuse>) {
        let Some(wrong) = self.wrong(shown) else { return (None, None) };
        let lenient = Self { accepts_clocks: true, ..self };
        if lenient.wrong(shown).is_none() {
            return (Some(wrong), Some(Excuse::ALL_CLOCKS_AHEAD));
        }
        match (Self { accepts_reports: true, ..lenient }).wrong(shown) {
            None => (Some(wrong), Some(Excuse::REPORTED_DROP)),
            unexcused => (unexcused, None),
        }
    }

    /// Returns whether the value is right without the writes that a wrong clock has aged while some members lacked them.
    pub fn lacks_only_aged(self, shown: &Shown) -> bool {
        let mut survivors = self.survivors.clone();
        survivors.held.retain(|nth| !self.ledger.aged_at_risk.contains(nth));
        Verdict { survivors: &survivors, accepts_clocks: true, ..self }.wrong(shown).is_none()
    }

    /// Returns whether the value is right if a write may stay of whose successor the survivors have only a part.
    pub fn keeps_only_cut_short(self, shown: &Shown) -> bool {
        let mut survivors = self.survivors.clone();
        survivors
            .gone
            .retain(|write| self.survivors.replaced.contains(write) || !self.ledger.cut_short.contains(write));
        Verdict { survivors: &survivors, ..self }.wrong(shown).is_none()
    }

    /// Returns an error message if a write is lost, or if one is there that was removed.
    fn wrong(&self, shown: &Shown) -> Option<String> {
        let reading = match self.ledger.read(shown) {
            Ok(reading) => reading,
            Err(what) => return Some(what),
        };
        let ops = &self.ledger.ops;
        let is_lost = |nth: &usize| self.is_required(*nth) && !self.is_honoured(*nth, &shown.value, &reading);
        if let Some(lost) = (0..ops.len()).find(is_lost) {
            return Some(format!("{} is lost", ops[lost]));
        }
        let back = match shown.value {
            Value::Number(_) => reading.sure.iter().copied().find(|nth| self.is_forbidden(*nth)),
            _ => shown.value.parts().into_iter().find_map(|part| {
                let is_back = self.ledger.writers_of(part).all(|nth| self.is_forbidden(nth));
                self.ledger.writers_of(part).last().filter(|_| is_back)
            }),
        };
        if let Some(back) = back {
            return Some(format!("{} was removed or has expired", ops[back]));
        }
        if let Value::Number(sum) = shown.value { self.wrong_sum(sum.into()) } else { None }
    }

    /// Returns an error message if a sum is too low or too high for any choice of the additions that may count.
    fn wrong_sum(&self, sum: i128) -> Option<String> {
        let (mut least, mut most) = (0, 0);
        for (nth, amount) in self.ledger.additions().filter(|(nth, _)| !self.is_forbidden(*nth)) {
            least += if self.is_required(nth) { amount } else { amount.min(0) };
            most += if self.is_required(nth) { amount } else { amount.max(0) };
        }
        (!(least..=most).contains(&sum)).then(|| format!("the additions that count give between {least} and {most}"))
    }

    /// Returns whether a write must count.
    fn is_required(&self, nth: usize) -> bool {
        let is_excused = self.accepts_reports && self.ledger.reported.held.contains(&nth);
        let has_survived =
            self.survivors.held.contains(&nth) || !self.accepts_clocks && self.survivors.aged.contains(&nth);
        has_survived && !self.was_seen_and_removed(nth) && !self.has_expired(nth) && !is_excused
    }

    /// Returns whether a write must not count.
    fn is_forbidden(&self, nth: usize) -> bool {
        let is_removed = self.survivors.gone.contains(&nth) && self.was_seen_and_removed(nth);
        let is_excused = self.accepts_reports && self.ledger.reported.gone.contains(&nth);
        self.has_expired(nth) || is_removed && !is_excused
    }

    fn has_expired(&self, nth: usize) -> bool {
        let op = &self.ledger.ops[nth];
        op.ttl.is_some_and(|ttl| self.now.since(op.at) >= ttl)
    }

    /// Returns whether an operation that may have seen a write has overwritten or removed it.
    fn was_seen_and_removed(&self, nth: usize) -> bool {
        self.ledger.ops.iter().any(|op| self.ledger.removes(op, nth))
    }

    /// Returns whether the key may have this value, given that the write with the index `nth` must take effect.
    fn is_honoured(&self, nth: usize, value: &Value, reading: &Reading) -> bool {
        if self.ledger.rule != Some(MergeRule::Latest) {
            return reading.maybe.contains(&nth);
        }
        let ops = &self.ledger.ops;
        (0..ops.len()).filter(|other| self.may_be_latest(*other, nth)).any(|other| match (&ops[other].change, value) {
            // When a value expires, those that it has beaten end too.
            _ if other != nth && self.has_expired(other) => true,
            (Change::Put(put), Value::Bytes(bytes)) => put == bytes,
            (Change::Unset, Value::Absent) => true,
            _ => false,
        })
    }

    /// Returns whether the operation `one` may win against the write `other` under the rule *latest*.
    fn may_be_latest(&self, one: usize, other: usize) -> bool {
        let ops = &self.ledger.ops;
        let followed =
            ops[..=one].iter().map(|op| op.wall_ms).filter(|ms| *ms <= ops[one].wall_ms + CLOCK_AHEAD_MAX_MS);
        !ops[other].saw.sure.contains(&one) && followed.max() >= Some(ops[other].wall_ms)
    }
}
