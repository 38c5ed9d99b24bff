//! Plays the writes of shared keys that the oracle can tell apart.

use bruit::internals::NodeHooks;
use bruit::{Node, Refusal, SharedOp, SharedWrite, Span};
use bruit_sim::HostId;

use super::{Player, ProcessState};
use crate::swarm::script::time;
use crate::swarm::{Share, SharedDeed};

/// The interval at which a writer looks whether its write is stored, and how often it does.
const LOOK_EVERY: Span = Span::millis(4);
const LOOKS_MAX: u32 = 400;

impl Player<'_> {
    pub(super) fn share(&mut self, number: u32, share: &Share) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let ((verb, argument), key) = (self.arguments.next(share)?, share.key_name());
        let padding = share.padding(&self.plan.limits);
        let text = format!("{argument}{}", ".".repeat(padding));
        let op = match share.deed {
            SharedDeed::Set(_) => SharedOp::Set(text.as_bytes()),
            SharedDeed::Unset => SharedOp::Unset,
            SharedDeed::Add(_) => SharedOp::Add(argument),
            SharedDeed::Insert(_) => SharedOp::Insert(text.as_bytes()),
            SharedDeed::Remove(_) => SharedOp::Remove(text.as_bytes()),
        };
        let mut command =
            format!("share n{number} {} {key} {} {verb} {argument}", share.class.name(), share.rule.name());
        command.extend((padding > 0).then(|| format!(" dots {padding}")));
        command.extend(share.ttl.map(|ttl| format!(" ttl {}", time(ttl))));
        self.script.push_command(&command);
        let wall_ms = self.stage.world.wall_clock_ms(host);
        let write = SharedWrite { key: key.as_bytes(), op, rule: Some(share.rule), class: share.class, wall_ms };
        let written = match share.ttl {
            Some(ttl) => self.stage.world.write_shared_with_ttl(host, &write, ttl),
            None => self.stage.world.write_shared(host, write),
        };
        let takes_steps = self.stage.world.node(host).is_some_and(Node::is_amid_unset);
        let coverage = &mut self.stage.world.observer.1;
        if let Err(Refusal::StateFull { .. }) = written {
            coverage.count("shared", "store_full");
        }
        written.ok()?;
        let kinds =
            [Some(share.rule.name()), Some(verb), share.ttl.map(|_| "ttl"), (padding > 1_400).then_some("long")];
        kinds.into_iter().flatten().for_each(|kind| coverage.count("shared", kind));
        if takes_steps && share.deed == SharedDeed::Unset {
            coverage.count("shared", "unset_in_steps");
        }
        if share.stored_by > 0 {
            self.await_disks(number, host, share.stored_by.into());
        }
        Some(())
    }

    pub(super) fn tally(&mut self, number: u32, count: u32) -> Option<()> {
        let accepted = self.stage.tally(self.host_if(number, &[ProcessState::Up])?, count);
        self.script.push_command(&format!("tally n{number} {count}"));
        (accepted > 0).then_some(())
    }

    /// Waits until so many members say that the last write of a host is on their disks, or gives up.
    fn await_disks(&mut self, number: u32, host: HostId, count: usize) {
        self.stage.ask_disks(host).expect("a node that has just written is a member");
        self.script.push_command(&format!("ask-disks n{number}"));
        for _ in 0..LOOKS_MAX {
            if self.stage.confirming_disks(host).len() >= count {
                break;
            }
            self.wait(LOOK_EVERY);
        }
        self.stage.trust_disks(host);
        self.script.push_command(&format!("trust-disks n{number}"));
    }
}
