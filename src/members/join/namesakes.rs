//! Sends the hellos by which this node and a [namesake](crate::members::names) decide who keeps the name.

use core::net::SocketAddr;

use super::progress::{JoinStep, Joining};
use super::targets::TargetKind;
use crate::context::{Context, Timer};
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{Incarnation, Instant, Phase};
use crate::wire::{Cookie, Hello, SeedStatus};

impl Joining {
    /// Builds this node's hello to `to`. A hello to a dead, forgotten or snapshot member has no incarnation, and so starts no
    /// name conflict: a namesake at that address may belong to another cluster.
    pub(crate) fn own_hello(&self, cx: &Context, table: &Table, nonce: u64, to: SocketAddr) -> Hello {
        let is_for = |kind| self.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { table.get(LOCAL_SLOT).incarnation },
            uptime_ms: match self.names.namesake() {
                Some(namesake) if namesake.addr == to => self.names.own_rank(cx),
                Some(_) | None => cx.uptime().as_millis(),
            },
            joined: cx.phase() == Phase::Joined || is_for_recalled,
        }
    }

    /// Sends a hello to a namesake of this member. If it `is_new`, answers to earlier hellos do not count.
    pub(in crate::members) fn challenge_namesake(&mut self, cx: &mut Context, addr: SocketAddr, is_new: bool) {
        let index = self.targets.add(addr, TargetKind::Namesake);
        let Some(target) = index.and_then(|index| self.targets.get_mut(index)) else { return };
        if is_new {
            target.nonce = 0;
        }
        if cx.admit_stranger(addr) {
            self.send_hello(cx, addr);
        }
    }

    /// Begins the last step of joining, if the member list shows a namesake as up. Returns whether it does.
    pub(crate) fn begin_checking_namesake(&mut self, cx: &mut Context) -> bool {
        let is_asked =
            self.names.namesake().is_some_and(|it| self.targets.add(it.addr, TargetKind::Namesake).is_some());
        if is_asked {
            self.step = JoinStep::CheckNamesake { until: cx.now() + cx.params.conflict_wait };
            cx.arm(Timer::Join, cx.now());
        }
        is_asked
    }

    /// Sends the next hello of that step, which ends at `until`.
    pub(crate) fn check_namesake(&mut self, cx: &mut Context, until: Instant) {
        if let Some(namesake) = self.names.namesake() {
            self.send_hello(cx, namesake.addr);
        }
        cx.arm(Timer::Join, until.min(cx.now() + cx.params.hello_interval));
    }

    /// Notes what a node that has answered a hello holds under this node's name.
    ///
    /// The cluster decides whether a name is free. The node that has refused this one may have been moved to another
    /// cluster, so it gets no more hellos once a member holds no instance of the name as up.
    pub(super) fn note_bearer(&mut self, cx: &Context, cookie: &Cookie) {
        let is_free = cookie.status == SeedStatus::Joined && !cookie.held.is_some_and(|held| held.state.is_up());
        if cx.phase() == Phase::Joining && is_free {
            self.targets.retain(|target| !target.is_name_holder);
        }
    }

    /// Goes back to the first step, because the node at `by` keeps the name. `since` is set if this node was a member.
    pub(crate) fn give_up_name(&mut self, by: SocketAddr, since: Option<Instant>) {
        (self.step, self.started_at) = (JoinStep::HELLOS, since.unwrap_or(self.started_at));
        self.names.give_up_name();
        // The earlier answers of the seeds are outdated. With them, this node might found a cluster of its own.
        self.targets.iter_mut().for_each(|target| target.answer = None);
        self.targets.add_name_holder(by);
    }
}
