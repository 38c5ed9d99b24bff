//! Resolves conflicts with a *namesake*, another live node with the same name: one gives the name up, and both report
//! it.

use core::net::SocketAddr;

use super::targets::TargetKind;
use crate::context::{Context, Sender, Timer};
use crate::events::Event;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{BootId, Incarnation, Phase};
use crate::wire::Hello;

impl Members {
    /// Builds this node's hello. A hello to a dead, forgotten or snapshot member has no incarnation, and so starts no
    /// name conflict: a namesake at that address may belong to another cluster.
    pub(crate) fn own_hello(&self, cx: &Context, nonce: u64) -> Hello {
        let is_for = |kind| self.join.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { self.table.get(LOCAL_SLOT).incarnation },
            uptime_ms: cx.uptime().as_millis(),
            joined: cx.phase() == Phase::Joined || is_for_recalled,
        }
    }

    /// Reports that another live node uses this node's name, unless the last report was about the same instance of that
    /// node. Returns whether the conflict was reported now. `keeps_name` says whether this node keeps the name.
    pub(crate) fn report_conflict(&mut self, cx: &mut Context, sender: Sender, keeps_name: bool) -> bool {
        let before = self.join.reported_conflict.replace((sender.boot, keeps_name));
        let is_first = before.is_none_or(|(boot, _)| boot != sender.boot);
        if is_first {
            let ours = self.table.addr(LOCAL_SLOT);
            cx.emit(Event::NameConflict { name: cx.me.name, ours, theirs: sender.addr, kept: keeps_name });
        }
        is_first
    }

    /// Sends a hello to an address at which another instance with this node's name was seen alive. The answer decides
    /// which of the two keeps the name. If the hello is lost, the next claim about the other instance causes a new one.
    pub(in crate::members) fn challenge_namesake(&mut self, cx: &mut Context, boot: BootId, addr: SocketAddr) {
        if addr == self.table.addr(LOCAL_SLOT) {
            return;
        }
        self.join.namesake = Some((addr, boot));
        if self.join.targets.add(addr, TargetKind::Namesake).is_some() && cx.admit_stranger(addr) {
            self.send_hello(cx, addr);
        }
    }

    /// Resets this node's incarnation and stops the timers of a member, after all others were removed.
    pub(crate) fn reset_own_entry(&mut self, cx: &mut Context) {
        let now = cx.now();
        debug_assert_eq!(self.table.len(), 1, "only this node is left");
        debug_assert_eq!(self.up_count(), 1);
        self.gossip.forget(LOCAL_SLOT);
        self.remove_from_fingerprint(now, LOCAL_SLOT);
        self.table.get_mut(LOCAL_SLOT).incarnation = Incarnation::default();
        self.unpushed = None;
        for timer in [Timer::Probe, Timer::Predecessor, Timer::Gossip, Timer::Settle, Timer::Reconnect] {
            cx.disarm(timer);
        }
        self.note_changed(LOCAL_SLOT);
    }
}
