//! Notes the hellos of other joining nodes and the answers to the hellos of this one, and finally ends the joining.

use core::net::SocketAddr;

use super::progress::{JoinStep, Joining};
use super::targets::{LeadsBack, TargetKind};
use crate::context::{Context, Sender, Timer};
use crate::members::table::Table;
use crate::types::Incarnation;
use crate::wire::{Cookie, Hello, SeedStatus};

impl Joining {
    /// Notes a hello that this node answers as a joining node.
    pub(super) fn note_hello(&mut self, cx: &mut Context, table: &Table, sender: &Sender, hello: &Hello) {
        if hello.joined {
            return self.note_greeter(cx, table, sender.addr);
        }
        // A node that was restored from a snapshot already has a cluster, and founds none with another joiner.
        if self.recall.may_found() {
            return;
        }
        // The sender is joining as well, so this node may found a cluster with it.
        let index = self.targets.add(sender.addr, TargetKind::Joiner);
        if let Some(target) = index.and_then(|index| self.targets.get_mut(index)) {
            (target.answer, target.joiner) = (Some((sender.id, cx.now(), SeedStatus::Joining)), Some(sender.boot));
            // Resetting the nonce permits one more hello to this address: one in return for each received.
            target.nonce = 0;
        }
        self.note_other_joiner(cx);
    }

    /// Notes the answer of a join target, and returns its address. `is_up` says whether the sender is up in the table.
    pub(super) fn note_answer(
        &mut self,
        cx: &Context,
        sender: &Sender,
        is_up: bool,
        cookie: &Cookie,
    ) -> Option<SocketAddr> {
        let target = self.targets.by_nonce(cookie.nonce)?;
        target.nonce = 0;
        target.answer = Some((sender.id, cx.now(), cookie.status));
        target.unopened_at = None;
        target.leads_back = LeadsBack::No;
        target.wanted &= match cookie.status {
            SeedStatus::Joined => !is_up,
            SeedStatus::Joining => true,
            SeedStatus::Full | SeedStatus::Taken => false,
        };
        let addr = target.addr;
        self.recall.note_answer(sender, addr, cookie);
        self.note_bearer(cx, cookie);
        Some(addr)
    }

    /// Ends the joining, because this node becomes a member with this incarnation.
    pub(super) fn end_joining(&mut self, cx: &mut Context, incarnation: Incarnation, is_founder: bool) {
        self.step = JoinStep::HELLOS;
        self.names.take_name(cx.now(), incarnation, is_founder);
        cx.disarm(Timer::Join);
        self.targets.retain(|target| target.kind == TargetKind::Seed);
    }
}
