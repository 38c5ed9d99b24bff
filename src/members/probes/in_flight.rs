//! The state of the probes in flight. [`crate::members::probes`] describes and runs the steps of a probe.

use super::nonce::{self, ProbeStep};
use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::{HELPER_ROUNDS_MAX, HELPERS_MAX};
use crate::types::{BootId, Instant, Span};
use crate::wire::NackReason;

/// The progress of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeStage {
    /// The first ping was sent.
    Direct,
    /// The second ping and the requests to helpers were sent.
    Indirect,
    /// The third ping was sent.
    Last,
}

/// One probe. Several probes run at once, so that a target that does not answer delays no other probe.
///
/// The fields that every probe uses come first. The helpers follow, in cache lines that most probes never touch.
#[derive(Clone, Copy, Debug)]
#[repr(C, align(64))]
pub struct Probe {
    /// The slot of the member that is probed.
    pub target: MemberSlot,
    /// The sequence number of the probe, which is part of the nonces of its pings.
    pub sequence: u32,
    /// The boot id of the member that is probed.
    pub boot: BootId,
    /// The time at which the first ping left. If the probe fails, the suspicion timeout counts from this time.
    pub began_at: Instant,
    /// The longest time that an ack may take.
    pub timeout: Span,
    /// The times at which the second and the third ping left; zero if they have not. If the probe retries with other
    /// helpers, it sends both pings again, and their new times replace the old ones.
    pub later_pings_at: [Instant; 2],
    /// The progress of the probe.
    pub stage: ProbeStage,
    /// Whether the probe has retried with other helpers, because some of those asked first did not respond.
    pub asked_second_group: bool,
    /// Whether a failure accuses the target even if it is in another large zone, or already has enough accusers.
    pub accuses_far: bool,
    /// Whether only an ack ends the probe, because it tests the route to another zone in both directions.
    pub needs_ack: bool,
    /// Whether the helpers were asked to find out if the target's zone can be reached. Such a probe accuses nobody.
    pub asks_about_zone: bool,
    /// Whether this node's host has received an ICMP message that the target's port is unreachable.
    pub port_closed: bool,
    /// Whether the probe has begun again, because this node was paused.
    pub was_restarted: bool,
    /// The number of helpers that were asked, including those of a retry.
    asked_count: u8,
    /// The index in `asked` at which the helpers of the latest attempt begin. A probe may retry once with other
    /// helpers.
    last_group: u8,
    /// A bitmask over `asked`: the helpers that have sent a nack.
    nacked: u16,
    /// A bitmask over `asked`: the helpers that have reported an ICMP port unreachable for the target.
    port_closed_at: u16,
    /// The slots of all helpers that were asked: those of the first attempt, then those of a retry, if any.
    asked: [MemberSlot; 2 * HELPERS_MAX],
}

const _: () = {
    assert!(core::mem::offset_of!(Probe, asked) <= 64, "the fields before the helpers share a cache line");
    assert!(2 * HELPERS_MAX <= u16::BITS as usize, "`nacked` has a bit for each helper");
    assert!(HELPER_ROUNDS_MAX == 2, "`asked` has room for the helpers of two groups");
};

impl Probe {
    const NONE: Self = Self {
        target: MemberSlot::FIRST,
        boot: BootId::from_u64(0),
        sequence: 0,
        stage: ProbeStage::Direct,
        began_at: Instant::ZERO,
        later_pings_at: [Instant::ZERO; 2],
        asked_second_group: false,
        accuses_far: false,
        needs_ack: false,
        asks_about_zone: false,
        timeout: Span::ZERO,
        port_closed: false,
        was_restarted: false,
        asked: [MemberSlot::FIRST; 2 * HELPERS_MAX],
        asked_count: 0,
        last_group: 0,
        nacked: 0,
        port_closed_at: 0,
    };

    /// Begins a new probe in this record. The old list of helpers is not cleared, because its length is set to 0.
    fn begin(&mut self, target: MemberSlot, boot: BootId, sequence: u32, now: Instant, timeout: Span) {
        (self.target, self.boot, self.sequence) = (target, boot, sequence);
        (self.began_at, self.timeout, self.later_pings_at) = (now, timeout, [Instant::ZERO; 2]);
        (self.stage, self.asked_second_group, self.accuses_far, self.port_closed) =
            (ProbeStage::Direct, false, false, false);
        (self.needs_ack, self.asks_about_zone, self.was_restarted) = (false, false, false);
        (self.asked_count, self.last_group, self.nacked, self.port_closed_at) = (0, 0, 0, 0);
    }

    /// Returns the slots of all helpers that were asked. If the probe has retried with other helpers, these come last.
    #[must_use]
    pub fn helpers(&self) -> &[MemberSlot] {
        &self.asked[..usize::from(self.asked_count)]
    }

    /// Returns the slots of the helpers that have not sent a nack.
    pub fn silent_helpers(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.helpers_where(false)
    }

    /// Returns the slots of all helpers that have sent a nack. Each of them counts as an accuser of the target.
    pub fn nack_senders(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.helpers_where(true)
    }

    fn helpers_where(&self, has_nacked: bool) -> impl Iterator<Item = MemberSlot> + '_ {
        let helpers = self.helpers().iter().enumerate();
        helpers.filter(move |(i, _)| (self.nacked & 1 << i != 0) == has_nacked).map(|(_, slot)| *slot)
    }

    /// Notes that the second ping and the requests to `helpers` are sent.
    pub fn begin_indirect(&mut self, helpers: &[MemberSlot], now: Instant) {
        debug_assert_ne!(self.stage, ProbeStage::Indirect, "the first group has had its time to answer");
        self.stage = ProbeStage::Indirect;
        self.later_pings_at[0] = now;
        let begin = usize::from(self.asked_count);
        let end = (begin + helpers.len()).min(self.asked.len());
        self.asked[begin..end].copy_from_slice(&helpers[..end - begin]);
        (self.last_group, self.asked_count) = (self.asked_count, end as u8);
    }

    /// Records a nack from a helper. Returns `false` if the helper was not asked, or has nacked before.
    pub fn note_nack(&mut self, helper: MemberSlot, reason: NackReason) -> bool {
        // If there were not enough other members, a silent helper was asked twice. Its last entry counts.
        let Some(i) = self.helpers().iter().rposition(|asked| *asked == helper) else { return false };
        let bit = 1 << i;
        let is_new = self.nacked & bit == 0;
        // A helper that does not know the target counts as an accuser too. In a cluster that exceeds the member tables,
        // each node is known to only some members, and a dead one might otherwise never get enough accusers.
        self.nacked |= bit;
        if reason == NackReason::Refused {
            self.port_closed_at |= bit;
        }
        is_new
    }

    /// Notes that the third ping is sent.
    pub fn begin_last(&mut self, now: Instant) {
        debug_assert_eq!(self.stage, ProbeStage::Indirect);
        self.stage = ProbeStage::Last;
        self.later_pings_at[1] = now;
    }

    /// Whether all helpers of the latest attempt have sent a nack. Then not only this node fails to reach the target.
    #[must_use]
    pub const fn all_helpers_nacked(&self) -> bool {
        self.asked_count > self.last_group && self.missing_nacks() == 0
    }

    /// Whether helpers were asked and none has sent a nack. Then this node itself may be cut off.
    #[must_use]
    pub const fn no_helper_nacked(&self) -> bool {
        self.asked_count > 0 && self.nacked == 0
    }

    /// Returns how many helpers of the probe's latest attempt have not sent a nack.
    #[must_use]
    pub const fn missing_nacks(&self) -> u32 {
        (self.asked_count - self.last_group) as u32 - (self.nacked as u32 >> self.last_group).count_ones()
    }

    /// Returns the number of hosts, this one and the helpers, that got an ICMP port unreachable for the target.
    #[must_use]
    pub const fn closed_port_reports(&self) -> u8 {
        self.port_closed as u8 + self.port_closed_at.count_ones() as u8
    }
}

/// The probes in flight.
#[derive(Debug)]
pub struct Probes {
    probes: Box<[Probe]>,
    /// One bit for each index of `probes`. It is set while a probe is in flight there.
    busy: u64,
    sequence: u32,
    /// Whether the random probe of this interval has found no room, and waits for the next ack.
    pub is_random_due: bool,
}

impl Probes {
    /// Creates an empty list with room for `probes` probes, at most 64. The first probe gets the sequence number after
    /// `first_sequence`.
    #[must_use]
    pub fn new(probes: usize, first_sequence: u32) -> Self {
        assert!(probes <= u64::BITS as usize, "`busy` has a bit for each probe");
        Self { probes: boxed_slice(probes, Probe::NONE), busy: 0, sequence: first_sequence, is_random_due: false }
    }

    /// Returns the number of bytes that [`Probes::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(probes: usize) -> usize {
        probes * size_of::<Probe>()
    }

    /// Returns the number of probes in flight.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.busy.count_ones()
    }

    /// Returns the targets of the probes in flight.
    pub fn targets(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        (0..self.probes.len() as u32).filter_map(|index| self.get(index)).map(|probe| probe.target)
    }

    /// Begins a probe and returns its index, or `None` if the maximum number of probes is in flight already.
    pub fn begin(&mut self, target: MemberSlot, boot: BootId, now: Instant, timeout: Span) -> Option<u32> {
        let index = self.busy.trailing_ones();
        let probe = self.probes.get_mut(index as usize)?;
        self.sequence = (self.sequence.wrapping_add(1) & 0x007f_ffff).max(1);
        probe.begin(target, boot, self.sequence, now, timeout);
        self.busy |= 1 << index;
        Some(index)
    }

    /// Returns the probe at an index, if one is in flight there.
    #[must_use]
    pub fn get(&self, index: u32) -> Option<&Probe> {
        let probe = self.probes.get(index as usize)?;
        (self.busy & (1 << index) != 0).then_some(probe)
    }

    /// Returns a mutable reference to the probe at an index, if one is in flight there.
    pub fn get_mut(&mut self, index: u32) -> Option<&mut Probe> {
        let probe = self.probes.get_mut(index as usize)?;
        (self.busy & (1 << index) != 0).then_some(probe)
    }

    /// Returns the nonce of one step of the probe at an index.
    #[must_use]
    pub fn nonce(&self, index: u32, step: ProbeStep) -> Option<u32> {
        self.get(index).map(|probe| nonce::probe(probe.sequence, index, step))
    }

    /// Ends the probe at an index.
    pub fn end(&mut self, index: u32) {
        debug_assert!(self.get(index).is_some(), "a probe ends once");
        self.busy &= !(1 << index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_refuses_probes() {
        let mut probes = Probes::new(2, 7);
        let mut begin = |target| probes.begin(target, BootId::from_u64(1), Instant::ZERO, Span::ZERO);
        assert_eq!(
            [begin(MemberSlot::new(1)), begin(MemberSlot::new(2)), begin(MemberSlot::new(3))],
            [Some(0), Some(1), None]
        );
        let first = probes.nonce(0, ProbeStep::Direct(0));
        probes.end(0);
        assert!(probes.get(0).is_none());
        assert_eq!(probes.begin(MemberSlot::new(4), BootId::from_u64(1), Instant::ZERO, Span::ZERO), Some(0));
        assert_ne!(probes.nonce(0, ProbeStep::Direct(0)), first, "a late ack fits no later probe");
    }

    #[test]
    fn each_helper_counts_one_nack() {
        let mut probe = Probe::NONE;
        probe.begin_indirect(&[5, 6, 7].map(MemberSlot::new), Instant::ZERO);
        assert!(probe.no_helper_nacked());
        assert!(
            probe.note_nack(MemberSlot::new(6), NackReason::Refused)
                && !probe.note_nack(MemberSlot::new(6), NackReason::Silent)
        );
        assert!(!probe.note_nack(MemberSlot::new(9), NackReason::Silent), "it was not asked");
        assert_eq!(
            (probe.missing_nacks(), probe.closed_port_reports(), probe.nack_senders().collect::<Vec<_>>()),
            (2, 1, vec![MemberSlot::new(6)])
        );
    }

    #[test]
    fn late_nacks_of_the_first_group_count() {
        let mut probe = Probe::NONE;
        probe.begin_indirect(&[5, 6].map(MemberSlot::new), Instant::ZERO);
        assert!(probe.note_nack(MemberSlot::new(5), NackReason::Silent) && !probe.all_helpers_nacked());
        assert_eq!(probe.silent_helpers().collect::<Vec<_>>(), [6].map(MemberSlot::new));
        probe.begin_last(Instant::ZERO);
        // There is only one other member, so the helper that did not respond is asked again.
        probe.begin_indirect(&[7, 6].map(MemberSlot::new), Instant::ZERO);
        assert_eq!((probe.missing_nacks(), probe.all_helpers_nacked()), (2, false), "of the second group");
        assert!(
            probe.note_nack(MemberSlot::new(6), NackReason::Refused)
                && !probe.note_nack(MemberSlot::new(6), NackReason::Refused)
        );
        assert_eq!((probe.missing_nacks(), probe.closed_port_reports()), (1, 1));
        assert_eq!(probe.nack_senders().collect::<Vec<_>>(), [5, 6].map(MemberSlot::new));

        let mut probe = Probe::NONE;
        probe.begin_indirect(&[MemberSlot::new(5)], Instant::ZERO);
        probe.begin_last(Instant::ZERO);
        probe.begin_indirect(&[MemberSlot::new(6)], Instant::ZERO);
        assert!(
            probe.no_helper_nacked() && probe.note_nack(MemberSlot::new(5), NackReason::Silent),
            "it was only late"
        );
        assert_eq!((probe.no_helper_nacked(), probe.missing_nacks()), (false, 1));
    }
}
