//! Decides whether this node is *stranded*: it sees half of its cluster or less, so the rest may be running without it.
//!
//! There is one rule. With declared voters it counts them (`src/fences/electorate.rs`), and otherwise all members that are
//! up or missing (`src/members/away/missing.rs`).

use crate::bounded::MemberSlot;
use crate::events::{Notice, Stranded};
use crate::node::Node;
use crate::types::{Instant, Phase, Refusal};

impl Node {
    /// Returns `Some` if this node is *stranded*: it sees half of the members of its cluster or fewer. The others have
    /// failed, or run on the other side of a partition.
    ///
    /// A stranded node is ready, reads and writes as usual, but its keys may be old. It takes no part in a
    /// fold, which could drop writes of the other side, so it refuses writes once its store is full.
    /// Time does not end this state, nor does a restart from a [snapshot](Node::keep_snapshots). It ends when enough members
    /// are back or new, or with [`Node::remove_missing`].
    ///
    /// With declared voters, a node is stranded while its [standing](crate::Standing) is the minority. A node
    /// without voters, shared keys and snapshots has nothing to lose, and returns `None` once it has forgotten the dead.
    #[must_use]
    pub fn stranded(&self) -> Option<Stranded> {
        let is_recent = self.cx.now() < self.members.missing.latest_at() + self.cx.params.down_retention;
        let matters =
            is_recent || self.fences.is_some() || self.snapshots.is_some() || self.states.store.has_shared_keys();
        let in_table = if matters { self.minority() } else { None };
        if self.cx.phase() == Phase::Joined { in_table.or_else(|| self.cut_off()) } else { None }
    }

    /// Returns the numbers if most members do not answer, although they have not been declared dead yet.
    fn cut_off(&self) -> Option<Stranded> {
        if self.fences.is_some() {
            // The count of the voters includes it.
            return None;
        }
        let of = self.members.reachable_count().saturating_add(self.members.missing.count());
        self.cut_off.reached().map(|up| Stranded { up, of, counts_voters: false })
    }

    /// Continues the check whether this node is cut off. Such a node has slowed its probes, so this also reports the result.
    pub(crate) fn on_cut_off_timer(&mut self) {
        let was_cut_off = self.cut_off.reached().is_some();
        self.cut_off.on_timer(&mut self.cx, &self.members);
        if was_cut_off || self.cut_off.reached().is_some() {
            self.review_stranding();
        }
    }

    /// Accepts the smaller cluster: removes all members that are dead, in an unreachable zone, or forgotten but still
    /// missing. This holds for all members that this node reaches. Takes time in proportion to the members.
    ///
    /// Call this only if they are gone for good: if they still run, a fold may drop writes of either side. It changes no
    /// seat of a voter without a majority: only [`Node::force_voters_gone`] does that.
    ///
    /// # Errors
    /// If this node is no member, if some members are silent but not dead yet, if none is missing, or if it has no room at all for the entry that informs the others.
    pub fn remove_missing(&mut self, now: Instant) -> Result<(), Refusal> {
        self.remove_at_once(now, None).map(drop)
    }

    /// Stops counting and awaiting all members that were not up at `at`, when an operator removed them.
    pub(crate) fn give_up_missing(&mut self, at: Instant) {
        self.members.give_up_all_absent(at);
        self.with_fences(|fences, cx, members| {
            // One that is still missing has failed after the command.
            fences.remove_forgotten_voters(cx, members, |id| !members.missing.is_missing(id));
        });
    }

    /// Returns the numbers if this node sees no majority of its cluster.
    pub(crate) fn minority(&self) -> Option<Stranded> {
        let (up, of) = match self.seen_voters() {
            Some(seen) => (seen.up, seen.declared.max(seen.known)),
            None => {
                let up = self.members.reachable_count();
                (up, up.saturating_add(self.members.missing.count()))
            }
        };
        (up <= of / 2).then_some(Stranded { up, of, counts_voters: self.fences.is_some() })
    }

    /// Writes off missing members, and tells the program and a member if this node is stranded. Runs in each probe interval.
    pub(crate) fn review_stranding(&mut self) {
        self.members.call_roll(&mut self.cx);
        let (now, is_in_minority) = (self.cx.now(), self.minority().is_some() || self.cut_off().is_some());
        self.life().stranding.note_minority(now, is_in_minority);
        let (stranded, changes) = (self.stranded(), self.members.missing.changes());
        let review = self.life().stranding.review(stranded.is_some(), changes);
        match stranded {
            Some(stranded) if review.reports_begin => self.cx.notify(Notice::Stranded(stranded)),
            None if review.has_ended && self.minority().is_none() => self.cx.notify(Notice::StrandingEnded),
            Some(_) | None => {}
        }
        if review.affects_folds {
            self.states.on_member_change(&mut self.cx, &self.members);
        }
        if review.tells_member && self.spreads_missing() {
            let (members, mut peer) = (&self.members, [MemberSlot::NONE]);
            if members.roster.sample_all(&mut self.cx.rng, &mut peer, |slot| members.is_reachable(slot)) == 1 {
                members.send_missing(&mut self.cx, peer[0]);
            }
        }
    }

    /// Tells a member that has come up which members are missing. It may be the only one left after the next restart.
    pub(crate) fn tell_if_stranded(&mut self, slot: MemberSlot) {
        let (now, pause) = (self.cx.now(), self.cx.params.gossip_interval);
        if self.spreads_missing() && self.life().stranding.greets(now, pause) {
            self.members.send_missing(&mut self.cx, slot);
        }
    }

    /// Whether the missing members make this node stranded, or will once its suspects are dead. By then its whole side may
    /// have restarted. Voters have their seats to tell the same.
    fn spreads_missing(&self) -> bool {
        let (missing, suspects) = (self.members.missing.count(), self.members.suspicions.len());
        self.cx.phase() == Phase::Joined
            && self.fences.is_none()
            && missing > 0
            && missing.saturating_add(2 * suspects) >= self.members.reachable_count()
    }
}
