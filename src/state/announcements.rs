//! Tells all members of an event by an entry with a reserved key, which soon expires. Unlike a membership update, it also
//! reaches members that have no record of its subject.
//!
//! # The reset
//! In a *reset* of the cluster's state, every member forgets the entries of others, and every owner sends its own
//! entries again (rule R22 in `CONTRIBUTING.md`). The logs of shared keys and durable attributes stay,
//! since most of their writers have gone.
//!
//! The command to reset travels as an urgent entry under a reserved key. Each member carries it out if it arrives
//! within [`RESET_TTL`].

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::chores::{Chore, Chores};
use crate::state::keys::write::{NewEntry, Room};
use crate::state::repair::missing_versions::Gaps;
use crate::state::spread::gossip::Gossip;
use crate::state::store::{Budget, LogKind, LogPass, Stop, Store};
use crate::types::{Class, NodeId, Refusal, Span};
use crate::wire::{KEY_MAX, Nature};

/// The key of a removal is this prefix, followed by the id of the member.
const REMOVED_PREFIX: &[u8; 8] = b"\0removed";
const LONG_SEPARATION_KEY: &[u8] = b"\0apart";
const TTL: Span = Span::secs(30);
/// The id in the announcement that all missing members were removed.
pub(crate) const EVERY_MISSING_MEMBER: NodeId = NodeId::from_u64(0);

/// The key of the command to reset. Keys that begin with a zero byte are reserved.
pub(super) const RESET_KEY: &[u8] = b"\0reset";
const _: () = assert!(RESET_KEY[0] == 0 && RESET_KEY.len() <= KEY_MAX);
/// The time for which the command to reset is valid. A member that receives it later was away, and gets its state by
/// comparisons with other members.
const RESET_TTL: Span = Span::secs(30);

/// An event that all members must learn of.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Announcement {
    /// An operator has removed an absent member, so no fold waits for it any more.
    Removed(NodeId),
    /// The writer was away while hundreds of publishers ended. The others may take the publishers that ended on its side for
    /// ones that they have forgotten.
    LongSeparation,
}

impl Announcement {
    pub(super) fn read(key: &[u8]) -> Option<Self> {
        let Some(id) = key.strip_prefix(REMOVED_PREFIX) else {
            return (key == LONG_SEPARATION_KEY).then_some(Self::LongSeparation);
        };
        Some(Self::Removed(NodeId::from_u64(u64::from_le_bytes(id.try_into().ok()?))))
    }
}

impl States {
    pub(crate) fn announce(&mut self, cx: &mut Context, members: &Members, what: Announcement) -> Result<(), Refusal> {
        let removal;
        let key = match what {
            Announcement::Removed(id) => {
                removal = [*REMOVED_PREFIX, id.as_u64().to_le_bytes()];
                removal.as_flattened()
            }
            Announcement::LongSeparation => LONG_SEPARATION_KEY,
        };
        let nature = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
        let log = self.own_log(cx, members)?;
        // Exceed the write limits if necessary: the store may be full because a fold waits for the removed member.
        self.append(cx, members, log, NewEntry { key, value: &[], nature, ttl: Some(TTL) }, Room::ToHold)
    }

    /// Passes the announcement in a received entry on to the node, if it is one.
    pub(super) fn take_announcement(&mut self, cx: &Context, slot: EntrySlot) {
        let entry = self.store.get(slot);
        if let Some(what) = Announcement::read(self.store.key(slot)).filter(|_| !entry.is_shared()) {
            // Without room for a removal, the absence ends after `down_retention`.
            let _is_noted = self.requests.announced.try_push((what, cx.now() - entry.born.age(cx.now())));
        }
    }

    /// Resets the state of the whole cluster, at the request of the program.
    pub(crate) fn on_reset_command(&mut self, cx: &mut Context, members: &Members) -> Result<(), Refusal> {
        let now = cx.now();
        let nature = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
        let nonce = cx.rng.next_u64().to_le_bytes();
        self.write_own(cx, members, RESET_KEY, &nonce, nature, Some(RESET_TTL))?;
        self.forget_other_owners(cx, members, None);
        // Other members keep this node's log for half a settle time, to forward the command in it. Send this node's
        // entries again only when they have dropped the log.
        cx.arm(Timer::StateResend, now + members.settle_time());
        Ok(())
    }

    /// Carries out the command to reset, if the entry that was stored in `slot` is one and is not older than
    /// [`RESET_TTL`].
    pub(super) fn apply_reset(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        let now = cx.now();
        let store = &self.store;
        let is_valid = store.get(slot).born.age(now) < RESET_TTL && !store.get(slot).is_tombstone();
        if is_valid && store.key(slot) == RESET_KEY && cx.is_member() {
            let command_log = store.get(slot).log();
            self.forget_other_owners(cx, members, Some(command_log));
        }
    }

    /// Begins to forget the entries of other owners, and schedules that this node sends its own entries again. The log
    /// `command_log` stays for now: it has the command to reset, which this node has to forward.
    fn forget_other_owners(&mut self, cx: &mut Context, members: &Members, command_log: Option<LogSlot>) {
        let now = cx.now();
        cx.counters.state_resets += 1;
        self.resets.forgetting = Some((LogPass::default(), command_log));
        self.jobs.wake(cx);
        // Send this node's entries again only when the command should have reached all members. A member that received
        // the command later would forget the entries that it had just received.
        cx.arm(Timer::StateResend, now + members.settle_time() / 2);
    }
}

/// The two [jobs](crate::state::jobs) of a reset, which select the logs to forget and to send again.
#[derive(Debug, Default)]
pub(crate) struct Resets {
    /// With the log of the command, which stays for now.
    forgetting: Option<(LogPass, Option<LogSlot>)>,
    resending: Option<LogPass>,
}

impl Resets {
    /// Begins to forget the log with the command to reset, and to send this node's own entries again.
    pub fn on_timer(&mut self) {
        self.resending = Some(LogPass::default());
    }

    /// Takes a step.
    pub(super) fn step(
        &mut self,
        store: &mut Store,
        chores: &mut Chores,
        gossip: &mut Gossip,
        cx: &mut Context,
        budget: &mut Budget,
    ) {
        let me = cx.me.id;
        // No other member could restore the entries of this node.
        let is_own = |store: &Store, log| store.log(log).owner == me;
        if let Some((pass, command_log)) = &mut self.forgetting {
            let has_ended = pass.for_each_log(store, budget, |log| {
                if store.log(log).id().kind() == LogKind::Named && !is_own(store, log) && Some(log) != *command_log {
                    chores.add(log, Chore::Forget, 0);
                }
            });
            self.forgetting.take_if(|_| has_ended);
        }
        while let Some(stop) = self.resending.as_mut().and_then(|pass| pass.next(store, budget)) {
            let Stop::Log(log) = stop else { return self.resending = None };
            budget.spend(Budget::SEARCH);
            if is_own(store, log) {
                gossip.add_again(store, log);
                cx.arm_gossip_round();
            } else if store.find(store.log(log).owner, RESET_KEY).is_some_and(|slot| store.get(slot).log() == log) {
                chores.add(log, Chore::Forget, 0);
            }
        }
    }
}

/// Records that this node has no version of a log. That follows each entry that a reset or a purge drops, since a page may raise
/// the watermark in between.
pub(super) fn forget_versions(store: &mut Store, gaps: &mut Gaps, log: LogSlot) {
    gaps.forget_log(store.log(log).id());
    let record = store.log_mut(log);
    (record.complete, record.floor) = (0, 0);
}
