//! Keeps the keys that a node has restored out of other clusters. [`belonging`](crate::life::belonging) has the rule.
//!
//! A joining node decides when it has the member list, before it has sent any key. One that has founded a cluster decides
//! at each hello and cookie of another cluster's member. If the cluster is not its own, it ends. One that has founded a
//! cluster with another encryption key treats joining nodes in the same way, since they would get its keys.

use arrayvec::ArrayVec;

use crate::context::{Message, Sender};
use crate::events::{Event, JoinRefusal};
use crate::life::belonging::{Acquaintance, Found, KeyMatch};
use crate::node::Node;
use crate::seal::{KEYS_MAX, Key, Sealing};
use crate::snapshot::{Kind, put_with};
use crate::state::{IMPORT_KEY, SharedValue};
use crate::types::{BootId, DropReason, Instant, Phase, Span};
use crate::wire::{Held, Hello, SeedStatus};

/// A node ends if another cluster has had it as a seed for this long, and has not shown that it knows this node.
const GREETED_FOR: Span = Span::secs(10);

/// For this time after its start, a node waits for a seed that knows it. Another one may be new, and still alone.
const KNOWN_SEED_WITHIN: Span = Span::secs(2);

/// The origin of the keys that a node has restored.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    /// The fingerprints of the encryption keys with which they were stored. Format 1 has only the id of one key, which
    /// stands in for its fingerprint.
    keys: ArrayVec<u64, KEYS_MAX>,
    /// Whether the node has not been in a cluster with others since.
    is_unconfirmed: bool,
    /// Whether the node has started with one of these encryption keys. Those that it has got since then succeed them.
    has_started_with_key: bool,
    /// The facts from the member through which this node joins.
    supplier: Found,
    /// The time of the first and of the last hello from a cluster that may be another one.
    greeted: Option<(Instant, Instant)>,
    /// When this node has last asked such a cluster what it remembers.
    asked_at: Option<Instant>,
    /// The last process that has shown that it remembers this node.
    known: Option<BootId>,
}

impl Origin {
    /// Reads the record with the fingerprints, if there is one. `key_id` is the id of the key that sealed, or 0.
    pub fn new(record: Option<&[u8]>, key_id: u8, sealing: Option<&Sealing>) -> Self {
        let keys = match record {
            Some(body) => body.as_chunks().0.iter().map(|bytes| u64::from_le_bytes(*bytes)).take(KEYS_MAX).collect(),
            None => (key_id != 0).then_some(u64::from(key_id)).into_iter().collect(),
        };
        let origin = Self {
            keys,
            is_unconfirmed: true,
            has_started_with_key: false,
            supplier: Found::default(),
            greeted: None,
            asked_at: None,
            known: None,
        };
        Self { has_started_with_key: origin.has_key_of(sealing), ..origin }
    }

    /// Whether the snapshot was stored with one of these encryption keys.
    fn has_key_of(&self, sealing: Option<&Sealing>) -> bool {
        sealing.is_some_and(|sealing| sealing.keys().iter().any(|key| self.has_key(key)))
    }

    /// Whether the node has had a stored encryption key, and has replaced it while running.
    fn is_key_replaced(&self, sealing: Option<&Sealing>) -> bool {
        self.has_started_with_key && !self.has_key_of(sealing)
    }

    /// Whether nothing links the node's encryption keys to the stored ones, so that it may have founded another cluster.
    fn is_key_foreign(&self, sealing: Option<&Sealing>) -> bool {
        self.is_unconfirmed && !self.keys.is_empty() && !self.has_started_with_key && !self.has_key_of(sealing)
    }

    /// Notes that the node is a member together with others.
    pub const fn confirm(&mut self) {
        self.is_unconfirmed = false;
    }

    /// Whether the snapshot was stored with this encryption key.
    fn has_key(&self, key: &Key) -> bool {
        self.keys.contains(&key.fingerprint().0) || self.keys.contains(&key.id().get().into())
    }

    /// Judges the key with which a cluster seals. `ring` has all keys of this node.
    fn key_match<'k>(&self, key: Option<&Key>, mut ring: impl Iterator<Item = &'k Key>, is_common: bool) -> KeyMatch {
        match key {
            _ if self.keys.is_empty() => KeyMatch::Common,
            Some(key) if self.has_key(key) && is_common => KeyMatch::Common,
            Some(key) if self.has_key(key) => KeyMatch::Own,
            Some(_) if ring.any(|key| self.has_key(key)) => KeyMatch::Common,
            Some(_) | None => KeyMatch::Other,
        }
    }
}

impl Node {
    fn origin(&self) -> Option<&Origin> {
        self.snapshots.as_ref()?.origin.as_ref()
    }

    fn origin_mut(&mut self) -> Option<&mut Origin> {
        self.snapshots.as_mut()?.origin.as_mut()
    }

    /// Whether an import has made counters in this node's cluster.
    pub(crate) fn has_import(&self) -> bool {
        self.states.reader().shared(IMPORT_KEY).is_some_and(|(_, value)| !matches!(value, SharedValue::Absent))
    }

    /// Writes the fingerprints of the encryption keys. A node that has met nobody keeps those that it has restored, or a
    /// second restart would make any key its own. Only replacing them while it runs does that.
    pub(super) fn write_key_fingerprints(&self, origin: Option<&Origin>, out: &mut Vec<u8>) {
        put_with(out, Kind::KeyFingerprints, |out| {
            let mut put = |fingerprint: u64| out.extend_from_slice(&fingerprint.to_le_bytes());
            if let Some(origin) = origin.filter(|it| it.is_unconfirmed && !it.is_key_replaced(self.sealing())) {
                origin.keys.iter().copied().for_each(put);
            } else if let Some(sealing) = self.sealing() {
                sealing.keys().iter().for_each(|key| put(key.fingerprint().0));
            }
        });
    }

    /// Whether the stored keys must not enter a cluster.
    fn is_other_cluster(&self, found: Found) -> bool {
        let Some(origin) = self.origin() else { return false };
        if origin.is_unconfirmed {
            let id = self.members.sender_key_id();
            let keys = || self.sealing().into_iter().flat_map(|sealing| sealing.keys().iter());
            let key = keys().find(|key| Some(key.id()) == id);
            !found.is_own_cluster(origin.key_match(key, keys(), self.cx.params.has_common_key))
        } else {
            // Several old folders may have found each other first.
            !found.is_own_cluster(KeyMatch::Own) && !self.has_import()
        }
    }

    fn found_at(&self, sender: &Sender, held: Option<Held>, has_import: bool) -> Found {
        let members = &self.members;
        let acquaintance = members.join.acquaintance(&self.cx, &members.table, &members.former, sender, held);
        Found { acquaintance, has_import }
    }

    /// Takes the cookie of a member. Returns `false` if that may be of another cluster, and this node waits or has ended.
    pub(crate) fn accept_cookie(&mut self, sender: &Sender, held: Option<Held>, has_import: bool) -> bool {
        if self.origin().is_none() {
            return true;
        }
        let (found, is_walking) = (self.found_at(sender, held, has_import), self.members.join.walk().is_some());
        if self.cx.phase() == Phase::Joined && self.is_other_cluster(found) {
            self.end_in_other_cluster(sender.addr);
            return false;
        }
        let has_other_seed = self.members.join.targets.iter().any(|target| target.addr != sender.addr);
        let may_find_better = has_other_seed && !is_walking && self.cx.uptime() < KNOWN_SEED_WITHIN;
        if may_find_better && self.is_other_cluster(found) {
            return false;
        }
        if !is_walking && let Some(origin) = self.origin_mut() {
            origin.supplier = found;
        }
        true
    }

    /// Decides whether this node becomes a member of the cluster whose list it has. If not, it ends.
    pub(crate) fn accept_member_list(&mut self) -> bool {
        let (Some(origin), Some(slot)) = (self.origin(), self.members.roster.up().first()) else { return true };
        let acquaintance = origin.supplier.acquaintance.max(self.members.join.recall.met());
        let is_other = origin.is_unconfirmed && self.is_other_cluster(Found { acquaintance, ..origin.supplier });
        if is_other {
            self.end_in_other_cluster(self.members.table.addr(*slot));
        } else if let Some(origin) = self.origin_mut() {
            origin.confirm();
        }
        !is_other
    }

    /// Notes that the sender of a cookie has shown that it remembers this node, if it has.
    pub(crate) fn note_memory_of(&mut self, sender: &Sender, held: Option<Held>) {
        let is_known =
            self.origin().is_some() && self.found_at(sender, held, false).acquaintance == Acquaintance::Process;
        if is_known && let Some(origin) = self.origin_mut() {
            origin.known = Some(sender.boot);
        }
    }

    /// Answers a hello if it comes from a node of a cluster that may be another one. Returns `None` for other hellos.
    ///
    /// The answer admits nobody, but shows what this node remembers. A hello in return asks what the sender remembers. If
    /// its cluster keeps greeting this node as a seed, the node ends.
    pub(crate) fn answer_doubtful_hello(
        &mut self,
        sender: Sender,
        hello: Hello,
        has_import: bool,
    ) -> Option<Result<(), DropReason>> {
        let may_be_foreign = hello.joined || self.origin()?.is_key_foreign(self.sealing());
        let is_of_stranger = may_be_foreign && sender.id != self.cx.me.id && self.origin()?.known != Some(sender.boot);
        if !is_of_stranger || !self.is_joined_apart_from(&sender, has_import) {
            return None;
        }
        let (now, interval) = (self.cx.now(), self.cx.params.hello_interval);
        let pause_max = self.cx.params.revive_interval * 2 + GREETED_FOR;
        // A member at an address that this node greets asks back with a hello too.
        let asks_back = hello.joined && self.members.join.targets.iter().any(|target| target.addr == sender.addr);
        let is_unasked = !hello.is_search() && !asks_back;
        let origin = self.origin_mut()?;
        let first = origin.greeted.filter(|(_, last)| now.since(*last) < pause_max).map_or(now, |(first, _)| first);
        if is_unasked {
            origin.greeted = Some((first, now));
        }
        // Two nodes in doubt must not answer each other's hellos with hellos for ever.
        let asks = origin.asked_at.is_none_or(|at| now.since(at) >= interval);
        if asks {
            origin.asked_at = Some(now);
        }
        if is_unasked && now.since(first) >= GREETED_FOR {
            self.end_in_other_cluster(sender.addr);
            return Some(Ok(()));
        }
        if !self.cx.admit_stranger(sender.addr) {
            return Some(Err(DropReason::OverBudget));
        }
        // A stranger gets one datagram for each of its own, so that it cannot multiply traffic.
        Some(if asks {
            self.members.join.question_searcher(&mut self.cx, &self.members.table, &sender)
        } else {
            self.cx
                .answer(sender, Message::Cookie { nonce: hello.nonce, asker: sender.id, status: SeedStatus::Joining })
        })
    }

    /// Whether this node is a member, and a hello alone does not show that its sender is of the same cluster.
    fn is_joined_apart_from(&self, sender: &Sender, has_import: bool) -> bool {
        self.cx.phase() == Phase::Joined && self.is_other_cluster(self.found_at(sender, None, has_import))
    }

    fn end_in_other_cluster(&mut self, by: core::net::SocketAddr) {
        self.cx.emit(Event::JoinRefused { reason: JoinRefusal::ForeignFolder, by });
        let is_leaving = self.leave_at_once().is_ok();
        debug_assert!(is_leaving, "the node was joining or a member");
    }
}
