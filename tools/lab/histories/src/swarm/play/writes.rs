//! Plays the writes of keys, and the background traffic.

use bruit::internals::NodeHooks;
use bruit::{Class, MergeRule, Node, Refusal, Span};
use bruit_sim::HostId;

use super::{Player, ProcessState};
use crate::swarm::script::words::time;
use crate::swarm::{Deed, Load, Share, SharedDeed};

/// The interval at which a writer looks whether its write is stored, and how often it does.
const LOOK_EVERY: Span = Span::millis(4);
const LOOKS_MAX: u32 = 400;

impl Player<'_> {
    /// Writes `count` keys, beginning with the key with the number `first`. The node may refuse some of the writes.
    pub(super) fn write(&mut self, number: u32, class: Class, deed: Deed, first: u8, count: u8) -> Option<()> {
        let (how, value) = match deed {
            Deed::Ephemeral(value) => ("ephemeral".to_owned(), value),
            Deed::Durable(value) => ("durable".to_owned(), value),
            Deed::Lease(value, ttl) => (time(ttl), value),
            Deed::Remove => ("removed".to_owned(), 0),
        };
        self.run_if_up(number, "write", &format!("{how} {} k{first} {count} {value}", class.name()))
    }

    /// Writes a shared key. Its name consists of the merge rule and a number.
    pub(super) fn write_shared(
        &mut self,
        number: u32,
        class: Class,
        rule: MergeRule,
        key: u8,
        deed: SharedDeed,
    ) -> Option<()> {
        let op = match deed {
            SharedDeed::Set(value) => format!("set {value}"),
            SharedDeed::Unset => "unset 0".to_owned(),
            SharedDeed::Add(amount) => format!("add {amount}"),
            SharedDeed::Insert(element) => format!("insert {element}"),
            SharedDeed::Remove(element) => format!("remove {element}"),
        };
        let key = format!("{}{key}", rule.name());
        self.run_if_up(number, "share", &format!("{} {key} {} {op}", class.name(), rule.name()))?;
        if let Some(values) = &mut self.orderly {
            values.note_write(&key, rule, deed);
        }
        Some(())
    }

    /// Writes a shared key with a value that the oracle can tell from all others.
    pub(super) fn share(&mut self, number: u32, share: &Share) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let ((verb, argument), key) = (self.arguments.next(share)?, share.key_name());
        let padding = share.padding(&self.plan.limits);
        let mut command =
            format!("share n{number} {} {key} {} {verb} {argument}", share.class.name(), share.rule.name());
        command.extend((padding > 0).then(|| format!(" dots {padding}")));
        command.extend(share.ttl.map(|ttl| format!(" ttl {}", time(ttl))));
        if let Some(refusal) = self.script.run(&command).refusal {
            if matches!(refusal, Refusal::StateFull { .. }) {
                self.count("shared", "store_full");
            }
            return None;
        }
        let kinds =
            [Some(share.rule.name()), Some(verb), share.ttl.map(|_| "ttl"), (padding > 1_400).then_some("long")];
        kinds.into_iter().flatten().for_each(|kind| self.count("shared", kind));
        if share.deed == SharedDeed::Unset && self.world().node(host).is_some_and(Node::is_amid_unset) {
            self.count("shared", "unset_in_steps");
        }
        if share.stored_by > 0 {
            self.await_disks(number, host, share.stored_by.into());
        }
        Some(())
    }

    /// Waits until so many members say that the last write of a host is on their disks, or gives up.
    fn await_disks(&mut self, number: u32, host: HostId, count: usize) {
        self.run_at(number, "ask-disks", "").expect("a node that has just written is a member");
        for _ in 0..LOOKS_MAX {
            if self.stage().confirming_disks(host).len() >= count {
                break;
            }
            self.wait(LOOK_EVERY);
        }
        self.run_at(number, "trust-disks", "");
    }

    pub(super) fn fill(&mut self, number: u32, count: u32) -> Option<()> {
        self.host_if(number, &[ProcessState::Up])?;
        let first = self.filled;
        self.filled += count;
        self.run_at(number, "fill", &format!("{first} {count}"))
    }

    pub(super) fn add_traffic(&mut self, number: u32, load: Load, every: Span, count: u32) -> Option<()> {
        let kind = match load {
            Load::Rumors(class) => format!("rumors {}", class.name()),
            Load::Writes(class) => format!("writes {}", class.name()),
            Load::ManyWrites(class) => format!("many-writes {}", class.name()),
            Load::Questions => "questions".to_owned(),
            Load::Churn(chore) => chore.name().to_owned(),
        };
        self.run_at(number, "traffic", &format!("{kind} {} {count}", time(every)))?;
        match load {
            Load::Questions | Load::Churn(_) => return Some(()),
            Load::ManyWrites(_) => self.count("feature", "many_writes"),
            Load::Rumors(_) | Load::Writes(_) => {}
        }
        let rate = match every.as_millis() {
            ..500 => "dense_traffic",
            500..2_000 => "steady_traffic",
            2_000.. => "sparse_traffic",
        };
        self.count("feature", rate);
        Some(())
    }
}
