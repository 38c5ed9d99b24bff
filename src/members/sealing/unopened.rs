//! Handles *unopened* datagrams: they have this cluster's label, but an unknown key, or lack a required seal.
//!
//! A node that was down while the cluster changed its key must not found a cluster of its own. Datagrams that it cannot
//! open prove that the cluster exists.
//!
//! A member that was cut off during the change, and lacks the new key, is *locked out*. It cannot authenticate anything
//! that the others send, so it trusts their headers only if at least half of its members are dead anyway.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::events::Notice;
use crate::members::away::former::FormerMembers;
use crate::members::zones::Topology;
use crate::seal::{KeyId, Sealing};
use crate::types::{Instant, Phase, Span};
use crate::wire::{Header, State};

/// The pause after the first notice about datagrams with an unknown key or no seal. Each further pause is twice as
/// long.
const PAUSE_MIN: Span = Span::secs(10);
/// The longest pause between two such notices. A monitor may take twice this silence for the end of the problem.
const PAUSE_MAX: Span = Span::secs(300);

/// A node assumes that it lacks the cluster's key for this many times `revive_interval` after the last datagram that
/// has shown it. That covers three attempts to reconnect at their longest interval.
const LOCKED_OUT_FOR: u32 = 30;

/// The conclusions from datagrams that fail authentication, and the rate limit for notices on them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unopened {
    next_notice_at: Option<Instant>,
    pause: Span,
    locked_out: Option<LockedOut>,
    /// When a datagram with an unknown key last made this node count its dead members. This rate-limits the count.
    counted_at: Option<Instant>,
    /// The number of reachable members when this node began to forget dead members that were at least as many.
    outnumbered_at: Option<u32>,
}

/// A lockout: the members that this node considers dead are running, but seal with a key that it lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockedOut {
    pub key: KeyId,
    /// The number of members that were up when the missing key was noticed. If it rises, the cluster may be whole
    /// again.
    up: u32,
    until: Instant,
}

impl Unopened {
    /// Handles a change of this node's keys. Resets the pause between notices, and checks if the missing key was added.
    pub(super) fn on_settings(&mut self, sealing: &Sealing) {
        (self.next_notice_at, self.pause) = (None, Span::ZERO);
        self.locked_out = self.locked_out.filter(|locked| sealing.keys().get(locked.key).is_none());
    }

    /// Whether half of the members or more were dead or unreachable when this node began to forget them, and it has
    /// gained none since.
    fn has_forgotten_half(&self, topology: Topology<'_>) -> bool {
        self.outnumbered_at.is_some_and(|up| topology.reachable_count() <= up)
    }

    /// Notes that the member at a slot is about to be forgotten.
    pub(super) fn note_forgetting(&mut self, topology: Topology<'_>, slot: MemberSlot) {
        if is_lost(topology, slot) && !self.has_forgotten_half(topology) {
            let up = topology.reachable_count();
            self.outnumbered_at = has_lost(topology, up).then_some(up);
        }
    }

    /// Returns the lockout, while it lasts.
    pub(super) fn lockout(&self, cx: &Context, topology: Topology<'_>) -> Option<LockedOut> {
        let lasts = |locked: &LockedOut| cx.now() < locked.until && topology.reachable_count() <= locked.up;
        self.locked_out.filter(|locked| cx.phase() == Phase::Joined && lasts(locked))
    }

    /// Concludes that this node has missed a change of keys, if a member that seems dead or unreachable encrypts with
    /// an unknown key, and at least half of the members seem dead or unreachable.
    pub(super) fn look_for_lockout(
        &mut self,
        cx: &mut Context,
        topology: Topology<'_>,
        former: &FormerMembers,
        from: SocketAddr,
        header: &Header,
        key: KeyId,
    ) {
        let (table, now, up) = (topology.table, cx.now(), topology.reachable_count());
        if self.counted_at.is_some_and(|at| now.since(at) < cx.params.hello_interval) {
            return;
        }
        self.outnumbered_at = self.outnumbered_at.filter(|before| up <= *before);
        let known = match table.find(header.sender) {
            Some(slot) => is_lost(topology, slot).then(|| (table.get(slot).boot, table.addr(slot))),
            None if self.has_forgotten_half(topology) => {
                former.forgotten(header.sender).map(|gone| (gone.boot, gone.addr))
            }
            None => None,
        };
        let Some((boot, addr)) = known else { return };
        // A restarted sender may simply have a wrong key. So it shows a missed key change only if it answers as a
        // member at its old address, and more than half of the members are dead or unreachable.
        let lost = match boot.tag() == header.boot_tag {
            true => up,
            false if header.intro.is_none() && addr == from => up + 1,
            false => return,
        };
        self.counted_at = Some(now);
        if !self.has_forgotten_half(topology) && !has_lost(topology, lost) {
            return;
        }
        if self.lockout(cx, topology).is_none() {
            self.next_notice_at = None;
        }
        self.locked_out = Some(LockedOut { key, up, until: now + cx.params.revive_interval * LOCKED_OUT_FOR });
        self.report(cx, Notice::UnknownKey { at: from, key });
    }

    /// Reports that keys keep this node apart from another, unless the pause after the last such notice is not over yet.
    pub(super) fn report(&mut self, cx: &mut Context, notice: Notice) {
        let now = cx.now();
        if self.next_notice_at.is_some_and(|next| now < next) {
            return;
        }
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.next_notice_at = Some(now + self.pause);
        cx.notify(notice);
    }
}

/// Whether the member at a slot is *lost*: dead, or in an unreachable zone.
fn is_lost(topology: Topology<'_>, slot: MemberSlot) -> bool {
    topology.shown_state(slot) == State::Dead
}

/// Whether at least `count` of the members in the table are dead or in an unreachable zone.
fn has_lost(topology: Topology<'_>, count: u32) -> bool {
    topology.roster.dead_len() + topology.zones.unreachable_len() >= count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, boot, id};

    #[test]
    fn a_lockout_needs_half_of_the_members_dead() {
        let cases = [
            (1, 1, boot(1), false, "most members are up"),
            (2, 1, boot(1), true, "half of the members are dead"),
            (2, 3, boot(3), false, "the sender is up"),
            (2, 1, boot(9), false, "a restarted sender may have a wrong key"),
            (3, 1, boot(9), true, "more than half are dead"),
        ];
        for (dead, n, boot, is_locked_out, why) in cases {
            let (mut fx, mut unopened) = (Fixture::new(Phase::Joined, 3), Unopened::default());
            (1..=dead).for_each(|n| fx.kill(n));
            let (sender, boot_tag, key) = (id(n), boot.tag(), KeyId::new(1).expect("an id"));
            let header = Header {
                cluster: 0,
                sender,
                boot_tag,
                intro: None,
                receiver: None,
                counter: 0,
                membership: 0,
                rumors: 0,
                state: 0,
            };
            let topology = Topology { table: &fx.table, roster: &fx.roster, zones: &fx.zones };
            unopened.look_for_lockout(&mut fx.cx, topology, &FormerMembers::new(1), addr(n), &header, key);
            assert_eq!(unopened.lockout(&fx.cx, fx.topology()).is_some(), is_locked_out, "{why}");
        }
    }
}
