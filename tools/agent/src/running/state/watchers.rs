//! The list of clients that watch keys. The node watches every prefix that at least one of them wants.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bruit::net::CommandError;
use bruit::{Event, NodeId, Refusal, StateRef};

use crate::protocol::state::is_hidden;
use crate::running::clients::lines::{Waiting, Writer};
use crate::running::context::Context;
use crate::running::threads::locked;

/// An event or a change that may concern the watched keys.
#[derive(Clone, Copy, Debug)]
pub enum Update {
    /// The value of a key has changed.
    Changed(StateRef),
    /// A member is no longer up.
    Gone(NodeId),
    /// A member is up.
    Came(NodeId),
    /// This many events or changes were lost before they reached the watchers.
    Lost(u64),
}

impl Update {
    /// Lets this update stand for a later one too, if both make a watcher read the same: a shared key, which can be a
    /// large set, or all keys. Returns whether it does. A watcher reads only after it has taken an update from its queue,
    /// so it sees the effects of both.
    fn absorb(&mut self, later: &Self) -> bool {
        match (self, later) {
            (Self::Changed(first), Self::Changed(later)) => first.shared && later.shared && first.key == later.key,
            (Self::Lost(first), Self::Lost(later)) => {
                *first = first.saturating_add(*later);
                true
            }
            _ => false,
        }
    }
}

impl Waiting for Update {
    fn bytes(&self) -> usize {
        // The item takes no memory besides its slot in the queue.
        0
    }
}

/// All clients that watch keys at this agent.
#[derive(Debug)]
pub struct Watchers {
    cx: Context,
    /// The most prefixes that clients may watch.
    prefixes_max: u32,
    all: Mutex<Watching>,
    /// The prefixes that the node watches now. The lock is held while they are being changed.
    watched: Mutex<BTreeSet<Vec<u8>>>,
}

#[derive(Debug, Default)]
struct Watching {
    list: Vec<Watched>,
    /// How many watchers have been added so far. This is also the number of the latest watcher.
    numbered: u64,
}

#[derive(Debug)]
struct Watched {
    number: u64,
    prefix: Vec<u8>,
    updates: Writer<Update>,
}

impl Watchers {
    /// Creates an empty list, for clients that may watch `prefixes_max` prefixes.
    pub fn new(cx: &Context, prefixes_max: u32) -> Self {
        Self { cx: cx.clone(), prefixes_max, all: Mutex::default(), watched: Mutex::default() }
    }

    /// Adds a watcher, and returns its number.
    pub fn add(&self, prefix: &[u8], updates: Writer<Update>) -> Result<u64, CommandError> {
        let mut all = locked(&self.all);
        let prefixes = all.list.iter().map(|one| one.prefix.as_slice()).chain([prefix]);
        let counted: BTreeSet<&[u8]> = prefixes.collect();
        if counted.len() > self.prefixes_max as usize {
            return Err(CommandError::Refused(Refusal::TooManyWatches { max: self.prefixes_max }));
        }
        all.numbered += 1;
        let number = all.numbered;
        all.list.push(Watched { number, prefix: prefix.to_vec(), updates });
        Ok(number)
    }

    /// Removes the watcher with this number.
    pub fn remove(&self, number: u64) {
        locked(&self.all).list.retain(|watched| watched.number != number);
    }

    /// Ends all watches.
    pub fn close(&self) {
        locked(&self.all).list.clear();
    }

    /// Passes an event to all watchers if it may concern watched keys, such as the failure of an owner.
    pub fn hear(&self, event: &Event) {
        match event {
            Event::Failed(member) | Event::Left(member) => self.tell(Update::Gone(member.id)),
            Event::Up(member) | Event::Refuted(member) => self.tell(Update::Came(member.id)),
            Event::Resync { lost } => self.tell(Update::Lost(*lost)),
            Event::Joined { .. }
            | Event::JoinRefused { .. }
            | Event::Suspected(_)
            | Event::Forgotten(_)
            | Event::SelfRefuted { .. }
            | Event::SelfRemoved { .. }
            | Event::NameConflict { .. }
            | Event::TableFilling { .. }
            | Event::TableFull { .. }
            | Event::LeaveDone { .. }
            | Event::Rumor(_)
            | Event::RumorsLost { .. }
            | Event::Changed(_)
            | Event::Conflict(_)
            | Event::Diverged { .. } => {}
        }
    }

    /// Queues an update for the watchers that it concerns.
    pub fn tell(&self, update: Update) {
        let concerns = |watched: &Watched| match update {
            Update::Changed(changed) => {
                let key = changed.key.as_bytes();
                key.starts_with(&watched.prefix) && !is_hidden(&watched.prefix, key)
            }
            Update::Gone(_) | Update::Came(_) | Update::Lost(_) => true,
        };
        for watched in locked(&self.all).list.iter().filter(|watched| concerns(watched)) {
            if !watched.updates.merge_into_waiting(|waiting| waiting.absorb(&update)) {
                // Ignore the result: a watcher whose client has gone removes itself from the list.
                let _ = watched.updates.put(&update);
            }
        }
    }

    /// Changes the prefixes that the node watches to those of all watchers.
    pub fn tell_node(&self) -> Result<(), CommandError> {
        let mut watched = locked(&self.watched);
        let wanted: BTreeSet<Vec<u8>> = locked(&self.all).list.iter().map(|one| one.prefix.clone()).collect();
        for prefix in &*watched - &wanted {
            self.cx.set_watched(&prefix, false)?;
            watched.remove(&prefix);
        }
        for prefix in &wanted - &*watched {
            self.cx.set_watched(&prefix, true)?;
            watched.insert(prefix);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_losses_keep_their_sum() {
        let mut waiting = Update::Lost(2);
        assert!(waiting.absorb(&Update::Lost(3)));
        assert!(!waiting.absorb(&Update::Gone(NodeId::from_u64(1))));
        assert!(matches!(waiting, Update::Lost(5)));
    }
}
