//! Remembers the last events of the membership, and tells those of one member.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::SystemTime;

use bruit::{BootId, Event, NodeId};
use serde::Serialize;

/// This many events are kept, for all members together.
const KEPT: usize = 8_192;
/// The most events of one member in an answer.
const SHOWN: usize = 30;

/// The last events, the oldest first.
#[derive(Debug, Default)]
pub struct History(VecDeque<Entry>);

#[derive(Clone, Copy, Debug)]
struct Entry {
    time: SystemTime,
    /// `None` if the entry concerns all members.
    member: Option<NodeId>,
    change: Change,
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Up(BootId, SocketAddr),
    /// The name of another event, and its description.
    Other(&'static str, &'static str),
}

/// An event of a member, as the page gets it.
#[derive(Debug, Serialize)]
pub struct Happening {
    time: String,
    event: &'static str,
    text: String,
}

impl History {
    /// Notes an event. `own` is the id of this node.
    pub fn note(&mut self, event: &Event, is_of_zone: bool, own: NodeId) {
        let said = |text| Change::Other(event.name(), text);
        let (member, change) = match event {
            Event::Up(member) => (Some(member.id), Change::Up(member.boot, member.addr)),
            Event::Suspected(member) => (Some(member.id), said("Suspected: it has not answered a probe")),
            Event::Refuted(member) if is_of_zone => (Some(member.id), said("Up again, since its zone is reachable")),
            Event::Refuted(member) => (Some(member.id), said("Has shown that it is alive")),
            Event::Failed(member) if is_of_zone => (Some(member.id), said("Down, since its zone is unreachable")),
            Event::Failed(member) => (Some(member.id), said("Declared dead")),
            Event::Left(member) => (Some(member.id), said("Has left, or was removed")),
            Event::Forgotten(member) => (Some(member.id), said("Forgotten: no longer in the member table")),
            Event::Joined { .. } => (Some(own), said("Has joined the cluster")),
            Event::SelfRefuted { .. } => (Some(own), said("Has refuted a claim that it has failed")),
            Event::Resync { .. } => (None, said("This agent has lost events, perhaps of this member")),
            _ => return,
        };
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back(Entry { time: SystemTime::now(), member, change });
    }

    /// Returns the last events of a member, the newest first.
    pub fn of(&self, member: NodeId) -> Vec<Happening> {
        let entries: Vec<&Entry> = self.0.iter().filter(|entry| entry.member.is_none_or(|id| id == member)).collect();
        let happening = |(at, entry): (usize, &&Entry)| {
            let (event, text) = match entry.change {
                Change::Up(boot, addr) => ("up", up(boot, addr, &entries[..at])),
                Change::Other(event, text) => (event, text.to_owned()),
            };
            Happening { time: crate::protocol::event::printable(entry.time).to_string(), event, text }
        };
        entries.iter().enumerate().rev().take(SHOWN).map(happening).collect()
    }
}

/// Describes a new generation of a member, by its difference from the one before.
fn up(boot: BootId, addr: SocketAddr, earlier: &[&Entry]) -> String {
    let last = earlier.iter().rev().find_map(|entry| match entry.change {
        Change::Up(boot, addr) => Some((boot, addr)),
        Change::Other(..) => None,
    });
    match last {
        None => format!("Seen at {addr}"),
        Some((before, _)) if before != boot => format!("Restarted, at {addr}"),
        Some((_, before)) if before != addr => format!("Moved from {before} to {addr}"),
        Some(_) => "Has announced itself again, as it does with new tags".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_bounded() {
        let (mut history, own) = (History::default(), NodeId::from_u64(1));
        history.note(&Event::Resync { lost: 1 }, false, own);
        assert_eq!(history.of(NodeId::from_u64(2)).len(), 1, "lost events concern every member");
        for _ in 0..KEPT {
            history.note(&Event::Joined { members: 2 }, false, own);
        }
        assert_eq!((history.0.len(), history.of(own).len(), history.of(NodeId::from_u64(2)).len()), (KEPT, SHOWN, 0));
    }
}
