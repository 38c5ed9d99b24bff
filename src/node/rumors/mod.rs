//! Publishes, forwards, repairs and delivers rumors.
//!
//! - `publish`: accepts the rumors of the embedder (the program that uses the node).
//! - `receive`: processes the rumors that other members send.
//! - `run`: collects successive new rumors that need no special handling (a run).
//! - `runs`: processes the rumors of a run together.
//! - `deliver`: delivers rumors to the embedder.
//! - `evict`: removes the oldest rumors when new ones need room.
//! - `spread`: starts the dissemination of new rumors.
//! - `eager_push`: forwards urgent rumors at once.
//! - `lone`: receives and forwards a rumor that travels alone, with fewer instructions.
//! - `gossip`: sends the other rumors, and digests, in gossip rounds.
//! - `digests`: writes digests, which show the rumors that this node has.
//! - `repair`: compares digests, requests missing rumors, and finally gives them up.
//! - `losses`: reports the rumors that were given up, once it is known that they are not from before the join.
//! - `supply`: writes the requests for missing rumors, and answers those of other members.
//! - `settling`: adds origins to the fingerprint once none of their rumors is missing, and forgets departed ones.
//! - `ends`: tells members that were away for long how many rumors departed origins had published.
//! - `sync`: compares the rumors of all origins with a peer whose fingerprint differs, page by page (a walk).
//! - `start`: finds out where the rumors of each origin begin for a node that has just joined.
//! - `before_join`: finds out whether rumors that are found missing later were published before this node joined.
//!
//! An origin is a node that publishes rumors. It is *settled* once no new rumor of it has arrived for as long as an
//! update needs to reach all members. Only settled origins count in the fingerprint of the rumors (the *root*).

mod before_join;
mod deliver;
mod digests;
mod eager_push;
mod ends;
mod evict;
mod gossip;
mod losses;
mod publish;
mod receive;
mod repair;
mod run;
mod runs;
mod settling;
mod spread;
mod start;
mod supply;
mod sync;

use crate::bounded::{Deadlines, Ring, TransmitQueue};
use crate::class::Class;
use crate::id::RumorId;
use crate::limits::Limits;
use crate::node::Phase;
use crate::node::context::Context;
use crate::rumor::{
    DeferredLosses, ForgottenOrigins, FreshOrigins, Origins, OwnHistory, PeerLoops, PushQueue, RumorStore,
    Subscriptions,
};
use crate::time::Instant;
use crate::wire::{MAX_MAX_DATAGRAM, RawDigest, RawRumor};

/// The maximum number of rumors that wait for an eager push. The budget for rumors permits about as many short rumors
/// in a few gossip intervals. Further urgent rumors are sent in gossip rounds instead.
const PUSH_QUEUE_MAX: usize = 4_096;
/// The maximum number of entries in `Rumors::settling`. Further checks are scheduled in `Rumors::next_checks`.
const SETTLING_MAX: usize = 256;
/// The maximum number of rumors in the shortest burst, which is a single datagram.
const RUMORS_IN_A_BURST: usize = MAX_MAX_DATAGRAM / size_of::<RawRumor>();
/// The maximum number of digests in the shortest burst, which is a single datagram.
const DIGESTS_IN_A_BURST: usize = MAX_MAX_DATAGRAM / size_of::<RawDigest>();

/// The rumors that a node holds, and the state of their dissemination.
#[derive(Debug)]
pub(super) struct Rumors {
    /// The rumors that are sent in gossip rounds, by class. Each is given by its index in `store`.
    gossip_queue: TransmitQueue<{ Class::ALL.len() }>,
    /// The fingerprint of the rumors: a sum over the settled origins (see the module comment).
    root: u64,
    /// The sum over the settled origins whose rumors other event loops of this node handle.
    root_of_others: u64,
    root_changed_at: Instant,
    walk_pace: sync::WalkPace,
    /// Whether this node still has to learn how many rumors each origin had published before this node joined.
    starting: bool,
    /// Whether a datagram has shown, while this node was starting, that another member had received rumors. If so, not
    /// all members have just joined.
    others_have_rumors: bool,
    /// The rumors that are forwarded to certain peers. Urgent ones and those of others leave at once.
    push_queue: PushQueue,
    /// Whether a rumor in `push_queue` must not wait for the next gossip round.
    push_now: bool,
    /// The peers to whose event loops rumors are sent directly.
    pub peer_loops: PeerLoops,
    /// The walk in progress, in which this node requests the digests of all origins from a peer, page by page.
    walk: Option<sync::RumorWalk>,
    pub subscriptions: Subscriptions,
    pub origins: Origins,
    forgotten: ForgottenOrigins,
    end_rounds: ends::EndRounds,
    /// The last time at which the watermark of any origin passed a rumor that was not retained. Such a rumor was published
    /// by then, but may be later than the `last_published` of its origin.
    skipped_at: Instant,
    deferred: DeferredLosses,
    /// The time at which the origins of the deferred losses are asked again. `None` if there are none.
    next_inquiries: Option<Instant>,
    pub store: RumorStore,
    /// For each origin, the time of the next check whether rumors of it are missing. The keys are the slots of the
    /// origins.
    next_checks: Deadlines,
    /// The last rumor that this node has published.
    published: Option<RumorId>,
    /// How many rumors this node had published at earlier times.
    history: OwnHistory,
    /// The time at which this node first became a member. By default, it does not deliver rumors that were published
    /// earlier.
    joined_at: Option<Instant>,
    /// The origins whose digests are sent in gossip rounds. Each is given by its slot in `origins`.
    digest_queue: TransmitQueue<1>,
    /// The origins with new rumors whose digests are not queued yet.
    fresh_origins: FreshOrigins,
    /// The slots of the origins that wait to settle, with the time at which each was queued. All wait equally long, so a
    /// queue is enough. It is cheaper than the heap `next_checks`.
    settling: Ring<(Instant, u32)>,
}

impl Rumors {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        let (origins, rumors) = (limits.origins as usize, limits.rumors as usize);
        Self {
            subscriptions: Subscriptions::new(limits.topics as usize),
            origins: Origins::new(origins, limits.rumor_window as usize),
            forgotten: ForgottenOrigins::new(origins),
            end_rounds: ends::EndRounds::default(),
            skipped_at: Instant::EARLIEST,
            deferred: DeferredLosses::new(origins),
            next_inquiries: None,
            store: RumorStore::new(rumors, limits.rumor_bytes as usize),
            gossip_queue: TransmitQueue::new(rumors, RUMORS_IN_A_BURST),
            digest_queue: TransmitQueue::new(origins, DIGESTS_IN_A_BURST),
            fresh_origins: FreshOrigins::new(origins),
            settling: Ring::new(origins.min(SETTLING_MAX)),
            push_queue: PushQueue::new(rumors.min(PUSH_QUEUE_MAX)),
            next_checks: Deadlines::new(origins),
            push_now: false,
            peer_loops: PeerLoops::new(),
            published: None,
            history: OwnHistory::new(),
            root: 0,
            root_of_others: 0,
            root_changed_at: now,
            starting: true,
            others_have_rumors: false,
            joined_at: None,
            walk: None,
            walk_pace: sync::WalkPace::new(now),
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        let (origins, rumors) = (limits.origins as usize, limits.rumors as usize);
        Subscriptions::memory_bytes(limits.topics as usize)
            + Origins::memory_bytes(origins, limits.rumor_window as usize)
            + ForgottenOrigins::memory_bytes(origins)
            + DeferredLosses::memory_bytes(origins)
            + RumorStore::memory_bytes(rumors, limits.rumor_bytes as usize)
            + TransmitQueue::<{ Class::ALL.len() }>::memory_bytes(rumors, RUMORS_IN_A_BURST)
            + TransmitQueue::<1>::memory_bytes(origins, DIGESTS_IN_A_BURST)
            + FreshOrigins::memory_bytes(origins)
            + PushQueue::memory_bytes(if rumors < PUSH_QUEUE_MAX { rumors } else { PUSH_QUEUE_MAX })
            + OwnHistory::memory_bytes()
            + Deadlines::memory_bytes(origins)
            + Ring::<(Instant, u32)>::memory_bytes(if origins < SETTLING_MAX { origins } else { SETTLING_MAX })
    }

    /// Returns the fingerprint for the header of each datagram. It is equal at two nodes that have received the same
    /// rumors, except for a while after the last change.
    pub(super) const fn root(&self) -> u64 {
        self.root.wrapping_add(self.root_of_others)
    }

    /// Returns the part of the fingerprint that this event loop adds, if several work for this node.
    pub(super) const fn root_of_part(&self) -> u64 {
        self.root
    }

    /// Sets the part of the fingerprint that the other event loops of this node add.
    pub(super) fn set_root_of_others(&mut self, now: Instant, root: u64) {
        if self.root_of_others != root {
            (self.root_of_others, self.root_changed_at) = (root, now);
        }
    }
}

impl Context {
    /// Whether this node is a member. This includes a node that is leaving.
    pub(super) const fn is_member(&self) -> bool {
        matches!(self.phase, Phase::Joined | Phase::Leaving)
    }
}
