//! The queue of updates about members that wait to be sent. Those that were sent least often come first.
//!
//! The queue holds slots of the member table, not bytes. The content of an update is read from the table when it is
//! sent. So a newer claim replaces an older one without any change of the queue.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, TransmitQueue};
use crate::config::SENDS_MAX;
use crate::context::Context;
use crate::types::{Incarnation, Instant};
use crate::wire::{MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM, RawClaim, State};

/// A limit with this value means that updates are sent for ever.
pub const ENDLESS: u32 = u32::MAX;
/// The maximum number of datagrams that are sent in succession to one peer (a burst).
pub const DATAGRAMS_IN_A_BURST: usize = 8;
/// The number of claims that fill a datagram of [`MIN_MAX_DATAGRAM`] bytes.
const MANY_CLAIMS: u32 = (MIN_MAX_DATAGRAM / size_of::<RawClaim>()) as u32;
/// The number of updates that fit into one datagram.
const UPDATES_IN_DATAGRAM: usize = MAX_MAX_DATAGRAM / size_of::<RawClaim>();

/// The form in which an update is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// A claim: the member's id, incarnation and state. Most receivers already have the rest of the profile.
    Claim = 0,
    /// The whole profile, with address, name, zone and tags, which most receivers do not have yet.
    Profile = 1,
    /// The update is sent as a claim, but only piggybacked on datagrams that leave anyway.
    Piggyback = 2,
}

const _: () = {
    let mut form = 0;
    while form < Form::COUNT {
        assert!(Form::ALL[form] as usize == form, "the class of an update in the queue is the index of its form");
        form += 1;
    }
};

impl Form {
    const ALL: [Self; 3] = [Self::Claim, Self::Profile, Self::Piggyback];
    const COUNT: usize = Self::ALL.len();
}

/// The importance of an update: whether all members must get it, and how soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdatePriority {
    /// A new generation, a suspicion, a death or a departure. It is always sent up to the limit, because in a mass
    /// failure many transmissions go to dead members.
    Urgent,
    /// The refutation of a death, or a refutation of unknown cause. The last few members may receive it late.
    Refutation,
    /// The refutation of a suspicion. It is sent less often than other updates: since many members send it, each member
    /// receives it several times.
    SuspicionRefutation,
}

impl UpdatePriority {
    /// Returns the priority of a claim. A claim does not show whether it refutes a death or a suspicion, so the result
    /// is never `SuspicionRefutation`.
    #[must_use]
    pub const fn of(state: State, incarnation: Incarnation) -> Self {
        match state {
            State::Alive if incarnation.refutation() > 0 => Self::Refutation,
            State::Alive | State::Suspect | State::Dead | State::Left => Self::Urgent,
        }
    }
}

/// The queue of updates about members.
#[derive(Debug)]
pub struct UpdateQueue {
    /// The number of times that a new profile is sent in full. After that, only the claim is sent.
    profile_sends: u32,
    /// Once a refutation was sent and received this many times in total, gossip rounds no longer send it. It is then
    /// only piggybacked on other datagrams. 0 means that gossip rounds send it until it leaves the queue.
    quiet_after: u32,
    /// The initial transmission count of a refutation that is queued as [`Form::Piggyback`], so that it is sent less
    /// often.
    piggyback_start: u32,
    waiting: TransmitQueue<{ Form::COUNT }, MemberSlot>,
    /// The peak number of queued claims since the last time that none was queued.
    claims_together: u32,
    pub(crate) for_zones: ForZones,
}

impl UpdateQueue {
    /// Creates an empty queue for `members` slots. A new profile is sent in full `profile_sends` times, and then as a
    /// claim. The few members that still lack the profile request it.
    ///
    /// Received duplicates do not reduce the transmissions until [`UpdateQueue::set_quiet_after`] is called.
    #[must_use]
    pub fn new(members: usize, profile_sends: u32) -> Self {
        Self {
            waiting: TransmitQueue::new(members, UPDATES_IN_DATAGRAM),
            profile_sends: profile_sends.max(1),
            quiet_after: 0,
            piggyback_start: 0,
            claims_together: 0,
            for_zones: ForZones::default(),
        }
    }

    /// Sets the two counts that limit the transmissions of refutations: [`Self::quiet_after`] and the initial count.
    pub fn set_quiet_after(&mut self, times: u32, piggyback_start: u32) {
        self.quiet_after = times.min(SENDS_MAX);
        self.piggyback_start = piggyback_start.min(self.quiet_after);
    }

    /// Returns the number of bytes that [`UpdateQueue::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        TransmitQueue::<{ Form::COUNT }>::memory_bytes(members, UPDATES_IN_DATAGRAM)
    }

    /// Returns the number of updates that wait to be sent in the given form.
    #[must_use]
    pub const fn waiting(&self, form: Form) -> u32 {
        self.waiting.waiting(form as usize)
    }

    /// Whether no update waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Updates the peak number of queued claims. Returns whether the peak has just become enough to fill a datagram.
    pub fn note_claims(&mut self) -> bool {
        let (before, waiting) = (self.claims_together(), self.waiting(Form::Claim));
        self.claims_together = if waiting == 0 { 0 } else { self.claims_together.max(waiting) };
        before.is_none() && self.claims_together().is_some()
    }

    /// Queues the claim that the member at a slot is dead.
    pub fn announce_death(&mut self, slot: MemberSlot) {
        self.announce(slot, Form::Claim, UpdatePriority::Urgent);
    }

    /// Returns the peak number of queued claims, if they fill at least one datagram. This indicates a mass failure.
    #[must_use]
    pub fn claims_together(&self) -> Option<u32> {
        Some(self.claims_together).filter(|claims| *claims >= MANY_CLAIMS)
    }

    /// Whether any update waits for a gossip round. Updates that are only piggybacked do not count.
    #[must_use]
    pub const fn has_round_updates(&self) -> bool {
        self.waiting(Form::Claim) + self.waiting(Form::Profile) > 0
    }

    /// Returns the form of the update about the member at a slot, and how often it was sent already. Returns `None` if
    /// no update about this member waits.
    #[must_use]
    pub fn get(&self, slot: MemberSlot) -> Option<(Form, u32)> {
        self.waiting.status(slot).map(|(form, sends)| (Form::ALL[form], sends))
    }

    /// Queues an update about the member at a slot. It replaces an earlier update about this member that still waits.
    ///
    /// Some members may have missed the earlier update, so the form is never downgraded: a queued profile stays a
    /// profile, and a queued claim does not become [`Form::Piggyback`].
    pub fn announce(&mut self, slot: MemberSlot, form: Form, priority: UpdatePriority) {
        let form = match self.get(slot) {
            Some((Form::Profile, _)) => Form::Profile,
            Some((Form::Claim, _)) if form == Form::Piggyback => Form::Claim,
            Some((Form::Claim | Form::Piggyback, _)) | None => form,
        };
        let sends = match (form, priority) {
            (Form::Piggyback, UpdatePriority::Refutation | UpdatePriority::SuspicionRefutation) => self.piggyback_start,
            (Form::Piggyback, UpdatePriority::Urgent) => 0,
            (Form::Claim, UpdatePriority::SuspicionRefutation) => self.quiet_after / 2,
            (Form::Claim, UpdatePriority::Refutation | UpdatePriority::Urgent) | (Form::Profile, _) => 0,
        };
        self.waiting.put(slot, form as usize, sends);
    }

    /// Removes the update about the member at a slot from the queue.
    pub fn forget(&mut self, slot: MemberSlot) {
        self.waiting.remove(slot);
        self.for_zones.forget(slot);
    }

    /// Begins a burst: one datagram, or several in succession to one peer. No update is written twice into one burst.
    pub fn begin_burst(&mut self) {
        self.waiting.begin_burst();
    }

    /// Whether any update for gossip rounds is missing from the datagrams just written to the current peer.
    #[must_use]
    pub fn has_more(&self) -> bool {
        [Form::Claim, Form::Profile].into_iter().any(|form| self.least_sent(form).is_some())
    }

    /// Whether the datagrams just written to the current peer contain the update about the member at a slot.
    #[must_use]
    pub fn is_in_burst(&self, slot: MemberSlot) -> bool {
        self.waiting.is_in_burst(slot)
    }

    /// Finds the update that was sent least often, among those that wait to be sent as `form`. Returns the slot of its
    /// member, and how often it was sent. Skips updates that the present burst contains already.
    #[must_use]
    pub fn least_sent(&self, form: Form) -> Option<(MemberSlot, u32)> {
        self.waiting.least_sent(form as usize)
    }

    /// Notes that the update about the member at a slot was written into the present datagram. `limits` are the maximum
    /// numbers of transmissions of a claim and of a profile. At its limit, the update leaves the queue.
    pub fn note_sent(&mut self, slot: MemberSlot, limits: [u32; 2], priority: UpdatePriority) {
        self.waiting.add_to_burst(slot);
        self.count(slot, limits, priority);
    }

    /// Sends the [least sent](UpdateQueue::least_sent) update of a form, and the following ones that have the same
    /// count and move to the same list. This equals [`UpdateQueue::note_sent`] for each, but moves the group in one
    /// step.
    ///
    /// `write` gets the slot of each update and the number of times that it was sent before. If it returns `false`,
    /// that update stays where it is, and the group ends.
    pub fn send_group(
        &mut self,
        form: Form,
        limits: [u32; 2],
        priority_of: impl Fn(MemberSlot) -> UpdatePriority,
        mut write: impl FnMut(MemberSlot, u32) -> bool,
    ) {
        let Some((first, sends)) = self.least_sent(form) else { return };
        let priority = priority_of(first);
        let after = |priority| self.after_count(form, sends, limits, priority);
        debug_assert_eq!(after(UpdatePriority::Refutation), after(UpdatePriority::SuspicionRefutation));
        let priority_matters = after(UpdatePriority::Urgent) != after(UpdatePriority::Refutation);
        let to = after(priority).map(|(form, sends)| (form as usize, sends));
        self.waiting.send_while(form as usize, sends, to, |slot| {
            (!priority_matters || priority_of(slot) == priority) && write(slot, sends)
        });
    }

    /// Counts a received duplicate of a queued update like a transmission, since other members spread it too.
    /// Duplicates do not count for profiles, nor for urgent claims that wait for gossip rounds.
    ///
    /// For the refutation of a death, duplicates count only until the total reaches `piggyback_start`. In a large
    /// cluster, many duplicates come from the same few senders. If all counted, this node would stop too early, and
    /// gossip would miss some members.
    pub fn note_received(&mut self, slot: MemberSlot, limits: [u32; 2], priority: UpdatePriority) {
        if self.quiet_after == 0 {
            return;
        }
        let Some((form, times)) = self.get(slot) else { return };
        match (form, priority) {
            (Form::Claim, UpdatePriority::Refutation)
                if times >= self.piggyback_start && self.piggyback_start < self.quiet_after => {}
            (Form::Piggyback, _) | (Form::Claim, UpdatePriority::Refutation | UpdatePriority::SuspicionRefutation) => {
                self.count(slot, limits, priority)
            }
            (Form::Claim, UpdatePriority::Urgent) | (Form::Profile, _) => {}
        }
    }

    /// Checks the lists and the counts of the queue.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        self.waiting.check_invariants();
    }

    /// Counts a transmission or a receipt of an update. Depending on the new count, the update then changes its form or
    /// leaves the queue.
    fn count(&mut self, slot: MemberSlot, limits: [u32; 2], priority: UpdatePriority) {
        let Some((form, times)) = self.get(slot) else { return };
        match self.after_count(form, times, limits, priority) {
            Some((form, times)) => self.waiting.put(slot, form as usize, times),
            None => self.waiting.remove(slot),
        }
    }

    /// Returns the form and the count of an update after one more transmission or receipt, or `None` if it then leaves
    /// the queue.
    fn after_count(&self, form: Form, times: u32, limits: [u32; 2], priority: UpdatePriority) -> Option<(Form, u32)> {
        let times = times + 1;
        let limit = match form {
            Form::Claim | Form::Piggyback => limits[Form::Claim as usize],
            Form::Profile => limits[Form::Profile as usize],
        };
        if limit == ENDLESS {
            return Some((form, times.min(SENDS_MAX)));
        }
        // The few members that gossip rounds miss depend on piggybacking, so such a refutation is sent a quarter more
        // often. The factor is measured: with less, one update in a hundred misses a member. With twice the limit,
        // these updates take half of all bytes at 30 % packet loss.
        let limit = if form == Form::Piggyback && priority != UpdatePriority::Urgent { limit * 5 / 4 } else { limit };
        if times >= limit.min(SENDS_MAX) {
            return None;
        }
        let form = match form {
            // Without a limit for claims, the update would stay queued for ever as a claim. So it remains a profile.
            Form::Profile if times < self.profile_sends || limits[Form::Claim as usize] == ENDLESS => Form::Profile,
            Form::Claim if priority != UpdatePriority::Urgent && self.quiet_after > 0 && times >= self.quiet_after => {
                Form::Piggyback
            }
            Form::Profile | Form::Claim => Form::Claim,
            Form::Piggyback => Form::Piggyback,
        };
        Some((form, times))
    }
}

/// The most updates that are kept. If more come at once, some zones get the first ones by comparing their tables.
const KEPT_MAX: usize = 32;

/// Keeps the latest updates that this node forwards to other zones, until it has written to all its bridges.
///
/// An update leaves the queue after about a dozen transmissions, but a node can have 60 bridges.
///
/// The slots of the members, each with whether its update is a profile, and the time until which it is sent.
#[derive(Clone, Debug, Default)]
pub struct ForZones(ArrayVec<(MemberSlot, bool, Instant), KEPT_MAX>);

impl ForZones {
    /// Keeps an update until after the next gossip round, which sends what a budget has held back.
    pub(crate) fn keep(&mut self, cx: &Context, slot: MemberSlot, is_profile: bool) {
        self.0.retain(|(other, _, until)| *other != slot && cx.now() < *until);
        if self.0.is_full() {
            self.0.remove(0);
        }
        self.0.push((slot, is_profile, cx.now() + cx.params.gossip_interval * 2));
    }

    pub fn forget(&mut self, slot: MemberSlot) {
        self.0.retain(|(other, ..)| *other != slot);
    }

    /// Returns the updates that are still sent, the newest first.
    pub fn due(&self, now: Instant) -> impl Iterator<Item = (MemberSlot, bool)> + '_ {
        self.0.iter().rev().filter(move |(.., until)| now < *until).map(|(slot, is_profile, _)| (*slot, *is_profile))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagram(queue: &mut UpdateQueue, form: Form, room: usize, limit: u32) -> Vec<MemberSlot> {
        queue.begin_burst();
        let mut sent = Vec::new();
        while sent.len() < room {
            let Some((slot, _)) = queue.least_sent(form) else { break };
            queue.note_sent(slot, [limit; 2], UpdatePriority::Refutation);
            sent.push(slot);
        }
        sent
    }

    #[test]
    fn the_least_sent_updates_go_first() {
        let mut queue = UpdateQueue::new(8, 3);
        (0..3).for_each(|slot| queue.announce(MemberSlot::new(slot), Form::Claim, UpdatePriority::Refutation));
        assert_eq!(datagram(&mut queue, Form::Claim, 2, 3), [0, 1].map(MemberSlot::new));
        assert_eq!(
            datagram(&mut queue, Form::Claim, 9, 3),
            [2, 0, 1].map(MemberSlot::new),
            "each once, the new one first"
        );
        queue.announce(MemberSlot::new(3), Form::Claim, UpdatePriority::Refutation);
        assert_eq!(datagram(&mut queue, Form::Claim, 9, 3), [3, 2, 0, 1].map(MemberSlot::new));
        assert_eq!(queue.waiting(Form::Claim), 2, "0 and 1 were sent three times");
    }

    #[test]
    fn sending_groups_equals_sending_one_by_one() {
        const SLOTS: u32 = 40;
        let priorities = [UpdatePriority::Urgent, UpdatePriority::Refutation, UpdatePriority::SuspicionRefutation];
        let priority_of = |slot: MemberSlot| priorities[slot.index() % priorities.len()];
        let mut rng = crate::types::Rng::from_seed(1);
        for (limits, quiet_after) in [([8, 8], 0), ([8, 8], 4), ([200, 200], 4), ([ENDLESS, 8], 4)] {
            let mut queues = [(); 2].map(|()| UpdateQueue::new(SLOTS as usize, 3));
            queues.iter_mut().for_each(|queue| queue.set_quiet_after(quiet_after, 2));
            for step in 0..5_000 {
                // The long pauses between new updates let the counts reach their maximum.
                for _ in 0..if step % 1_000 < 300 { rng.below(5) } else { 0 } {
                    let (slot, form) = (rng.below(SLOTS), Form::ALL[rng.below(3) as usize]);
                    queues.iter_mut().for_each(|queue| {
                        queue.announce(MemberSlot::new(slot), form, priority_of(MemberSlot::new(slot)))
                    });
                }
                if rng.below(3) > 0 {
                    queues.iter_mut().for_each(UpdateQueue::begin_burst);
                }
                let [grouped, single] = &mut queues;
                let (form, room) = (Form::ALL[rng.below(3) as usize], rng.below(SLOTS) as usize);
                let (mut sent, mut expected) = (Vec::new(), Vec::new());
                for _ in 0..room {
                    grouped.send_group(form, limits, priority_of, |slot, sends| {
                        let fits = sent.len() < room;
                        sent.extend(fits.then_some((slot, sends)));
                        fits
                    });
                    if let Some((slot, sends)) = single.least_sent(form) {
                        single.note_sent(slot, limits, priority_of(slot));
                        expected.push((slot, sends));
                    }
                }
                assert_eq!(sent, expected, "{limits:?}, step {step}");
                assert!(
                    (0..SLOTS).all(|slot| grouped.get(MemberSlot::new(slot)) == single.get(MemberSlot::new(slot))),
                    "{limits:?}, step {step}"
                );
                grouped.check_invariants();
            }
        }
    }

    #[test]
    fn consecutive_datagrams_repeat_no_update() {
        let mut queue = UpdateQueue::new(8, 3);
        (0..5).for_each(|slot| queue.announce(MemberSlot::new(slot), Form::Claim, UpdatePriority::Refutation));
        assert_eq!(datagram(&mut queue, Form::Claim, 3, 9), [0, 1, 2].map(MemberSlot::new));
        assert!(queue.has_more());
        while let Some((slot, _)) = queue.least_sent(Form::Claim) {
            queue.note_sent(slot, [9; 2], UpdatePriority::Refutation);
        }
        assert!(!queue.has_more(), "those of the first datagram are not sent again");
        assert_eq!(
            (0..5).map(|slot| queue.get(MemberSlot::new(slot))).collect::<Vec<_>>(),
            [Some((Form::Claim, 1)); 5]
        );
    }

    #[test]
    fn updates_stop_at_the_limit() {
        let mut queue = UpdateQueue::new(4, 3);
        queue.announce(MemberSlot::new(1), Form::Profile, UpdatePriority::Refutation);
        let mut sends = |form| (0..100).filter(|_| !datagram(&mut queue, form, 1, 200).is_empty()).count() as u32;
        // After three transmissions as a profile, the rest are claims.
        assert_eq!((sends(Form::Profile), sends(Form::Claim)), (3, SENDS_MAX - 3));
        assert!(queue.is_empty());
    }

    #[test]
    fn larger_clusters_need_more_own_sends() {
        // Returns how often an update is sent before it is only piggybacked, if this node receives it once after each
        // transmission.
        let sent = |quiet_after: u32, priority: UpdatePriority| {
            let mut queue = UpdateQueue::new(4, 3);
            queue.set_quiet_after(quiet_after, 9);
            queue.announce(MemberSlot::new(1), Form::Claim, priority);
            let mut sent = 0;
            while queue.get(MemberSlot::new(1)).is_some_and(|(form, _)| form == Form::Claim) {
                queue.note_sent(MemberSlot::new(1), [SENDS_MAX; 2], priority);
                sent += 1;
                queue.note_received(MemberSlot::new(1), [SENDS_MAX; 2], priority);
            }
            sent
        };
        // This node sends and receives the update in turn. Both count until the total is nine (`piggyback_start`),
        // which takes five transmissions. After that, only transmissions count.
        assert_eq!(
            [9, 10, 11, 13, 17].map(|quiet_after| sent(quiet_after, UpdatePriority::Refutation)),
            [5, 6, 7, 9, 13]
        );
        assert_eq!(sent(17, UpdatePriority::SuspicionRefutation), 5);
    }

    #[test]
    fn new_updates_precede_endless_ones() {
        let mut queue = UpdateQueue::new(4, 3);
        queue.announce(MemberSlot::new(1), Form::Claim, UpdatePriority::Refutation);
        for _ in 0..200 {
            assert_eq!(datagram(&mut queue, Form::Claim, 1, ENDLESS), [1].map(MemberSlot::new));
        }
        queue.announce(MemberSlot::new(2), Form::Claim, UpdatePriority::Refutation);
        assert_eq!(datagram(&mut queue, Form::Claim, 9, ENDLESS), [2, 1].map(MemberSlot::new));
    }

    #[test]
    fn an_unsent_profile_stays_a_profile() {
        let mut queue = UpdateQueue::new(4, 3);
        queue.announce(MemberSlot::new(1), Form::Profile, UpdatePriority::Refutation);
        queue.announce(MemberSlot::new(1), Form::Claim, UpdatePriority::Refutation);
        assert_eq!(queue.get(MemberSlot::new(1)), Some((Form::Profile, 0)));
        queue.forget(MemberSlot::new(1));
        queue.announce(MemberSlot::new(1), Form::Claim, UpdatePriority::Refutation);
        assert_eq!(queue.get(MemberSlot::new(1)), Some((Form::Claim, 0)));
    }
}
