//! Writes replicated state into datagrams, as the peers of a [`Cluster`] send it.

use std::ops::Range;

use bruit::internals::wire::{Draft, Nature, StateEntry, StateHead};
use bruit::{Class, Write};

use super::cluster::{Batch, Cluster, Peer};

/// The length of a value in bytes.
pub const VALUE: usize = 64;
/// The number of entries with such values that fill one datagram.
pub const ENTRIES_IN_FULL: usize = 12;
/// The age of a new entry when the node receives it, in milliseconds.
const FRESH_MS: u32 = 90;

/// Entries of one owner with consecutive versions. All of them have the same value.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// The number of the peer that owns the keys.
    pub owner: usize,
    /// The version before that of the first entry in the page.
    pub base: u64,
    /// The numbers of the keys, in the order of their versions.
    pub keys: &'a [usize],
    /// The value of all keys.
    pub value: &'a [u8],
    /// The age of the entries in milliseconds; `None` for entries so old that all members should have them.
    pub age_ms: Option<u32>,
    /// Whether the values are contributions to shared keys.
    pub shared: bool,
}

impl Page<'_> {
    /// Adds the page to a datagram. Returns `false` if the page does not fit. The datagram then contains only a part of
    /// the page and must not be used.
    fn write(&self, peers: &[Peer], writer: &mut bruit::internals::wire::Writer<'_>) -> bool {
        let (owner, generation) = (peers[self.owner].id, peers[self.owner].incarnation.generation());
        let upto = self.base + self.keys.len() as u64;
        if !(StateHead { owner, life: generation, base: self.base, upto, floor: 0, beyond: 0 }).write(writer) {
            return false;
        }
        (self.base + 1..).zip(self.keys).all(|(version, key)| {
            let key = key_of(*key);
            let nature = Nature { class: Class::Normal, durable: self.shared, shared: self.shared, removed: false };
            let draft = Draft { version, check: 0, nature, ttl_ms: 0, key: key.as_bytes(), value: self.value };
            let draft = Draft { check: draft.hash(owner, generation), ..draft };
            StateEntry { draft, age_ms: self.age_ms }.write(version - 1, writer)
        })
    }
}

/// Returns the name of a key.
pub fn key_of(key: usize) -> String {
    format!("key-{key:02}")
}

impl Cluster {
    /// Writes a full datagram of new values for each owner. `round` is the number of times that each owner has written
    /// all its keys before.
    pub fn news_of_state(&mut self, owners: Range<usize>, round: u64) -> Batch {
        let keys: Vec<usize> = (0..ENTRIES_IN_FULL).collect();
        let mut batch = Batch::default();
        for owner in owners {
            let base = round * ENTRIES_IN_FULL as u64;
            let value = [round as u8; VALUE];
            let page = Page { owner, base, keys: &keys, value: &value, age_ms: Some(FRESH_MS), shared: false };
            // Send it from a peer that is not the owner.
            let from = (owner + 1) % self.peers.len();
            self.page(&mut batch, from, &page);
        }
        batch
    }

    /// Lets the first `writers` peers contribute to the shared key 0. `rule` is the number of the merge rule, and
    /// `content` the content of each contribution, as in `docs/spec/wire.md`.
    pub fn contribute(&mut self, writers: usize, rule: u8, content: &[u8]) {
        // The rest of the head is zero: no flags, no stamps and no clock.
        let value = [&[rule][..], &[0; 11], content].concat();
        let mut batch = Batch::default();
        for owner in 0..writers {
            let page = Page { owner, base: 0, keys: &[0], value: &value, age_ms: Some(FRESH_MS), shared: true };
            self.page(&mut batch, owner, &page);
        }
        batch.inputs().for_each(|input| self.input(input));
    }

    /// Adds a datagram to a batch, in which the peer `from` sends entries of one owner to the node.
    pub fn page(&mut self, batch: &mut Batch, from: usize, page: &Page<'_>) {
        let len = self.write(from, false, |peers, writer| assert!(page.write(peers, writer), "a page fits"));
        batch.push(from, &self.reply[..len]);
    }

    /// Returns the number of entries that the node holds of members that are up.
    pub fn entries(&self) -> usize {
        let mut place = 0;
        let next = || {
            let (at, _) = self.node.next_state_from(self.now, place)?;
            place = at + 1;
            Some(at)
        };
        std::iter::from_fn(next).count()
    }
}

/// Returns a write to one of the node's own keys.
pub fn own<'a>(key: &'a str, value: &'a [u8]) -> Write<'a> {
    Write { key: key.as_bytes(), value: Some(value), class: Class::Normal, durable: false, ttl: None }
}
