//! Rumors: the messages that programs broadcast. Each member delivers each rumor once, or reports it as lost.
//!
//! The unit of all work is the *batch*: up to 64 consecutive rumors of one origin, in the form of the wire. A batch comes from
//! `publish` or `receive`, is retained in `store`, reaches the program through `delivery`, and other members through `spread`.
//! `repair` fetches missing rumors, and `flow` slows down links and publishers. Ids and reports are those of single rumors.
//!
//! # Terms
//! - An *origin* is one instance of a node that publishes rumors. It numbers them from 1.
//! - A rumor is *retained* while it is in the store, and *held* while its delivery waits for an earlier rumor.
//! - A missing rumor is *given up* when the node stops requesting it. It is then never delivered.
//! - The *watermark* of an origin is the sequence number up to which all rumors have arrived or were given up.
//! - A *digest* shows which rumors of one origin a node has received, and which of them it can still supply.
//! - A *mark* is the last sequence number of an origin that has left the table. It is an *end* once the origin has gone
//!   and its rumors have expired.
//! - A *stream* is an origin that publishes steadily. Its rumors travel along a tree.
//! - An origin is *settled* once no new rumor of it has arrived for one spreading time (`Members::settle_time`).
//! - The *fingerprint* (`root`) is the sum of the hashes of all settled origins. Each header carries a part of it.
//!
//! # Papers
//! - Epidemic algorithms (Demers et al., PODC 1987): gossip rounds, and when to stop sending a rumor.
//! - Bimodal multicast (Birman et al., TOCS 1999): digests repair what the first push has missed.
//! - Plumtree (Leitão, Pereira, Rodrigues, SRDS 2007): payloads travel along a tree, digests along all links.
//! - Imase, Itoh (IEEE Trans. Computers C-32, 1983): the graph along which rumors are pushed.

pub(crate) mod delivery;
mod flow;
pub(crate) mod messages;
mod origins;
pub(crate) mod publish;
mod receive;
mod repair;
mod spread;
mod stopping;
mod store;
pub(crate) mod stored;
mod subscriptions;

#[cfg(feature = "net")]
pub(crate) use flow::findings::STRAGGLERS_MAX;
#[cfg(feature = "net")]
pub(crate) use flow::links::LINKS_MAX;
pub(crate) use flow::links::Peer;
pub use flow::meter::LinkStats;
#[cfg(feature = "net")]
pub(crate) use flow::streams::patience;
pub use publish::Publication;
pub(crate) use repair::closing::Closing;
pub(crate) use subscriptions::Interest;
pub use subscriptions::Order;

use crate::bounded::{Deadlines, MemberSlot, OriginSlot, Ring, TokenBucket, TransmitQueue};
use crate::config::{Limits, Params};
use crate::context::tenth_at_once;
use crate::members::zones::link_budget::RepairLottery;
use crate::types::{Class, Instant, RumorId, Span, Topic};
use crate::wire::{MAX_MAX_DATAGRAM, RUMOR_HEAD, RawBatch, RawDigest};
use delivery::Held;
use flow::Flow;
use origins::{FreshOrigins, Marks, Origins};
use publish::Draft;
use publish::handover::Confirmed;
use publish::history::OwnHistory;
use repair::before_join::BeforeJoin;
use repair::ends::EndRounds;
use repair::holes::Holes;
use repair::walk::Walks;
use spread::tails::Tails;
use store::RumorStore;
use subscriptions::Subscriptions;

/// The capacity of the FIFO of origins whose new rumors are still spreading. Further origins wait in the heap
/// `Rumors::next_checks`.
const SETTLING_MAX: usize = 256;
/// The least number of origins that can use their whole receive window at the same time.
const WIDE_BITMAPS_MIN: u32 = 64;
/// The most batches that one step of a long job looks at, such as the eviction of all expired ones.
const RUMORS_PER_STEP: usize = 512;
/// The pause between two such steps.
const STEP_PAUSE: Span = Span::millis(1);
/// The maximum number of batches in one datagram. `gossip_queue` tracks this many for each
/// [burst](Rumors::begin_rumor_burst).
const RUMORS_IN_A_BURST: usize = MAX_MAX_DATAGRAM / size_of::<RawBatch>();
/// The maximum number of digests in one datagram.
const DIGESTS_IN_A_BURST: usize = MAX_MAX_DATAGRAM / size_of::<RawDigest>();

/// The rumors that a node holds, and the state of their dissemination.
#[derive(Debug)]
pub(crate) struct Rumors {
    /// The store indexes of the batches that wait for gossip rounds, by class.
    gossip_queue: TransmitQueue<{ Class::ALL.len() }>,
    /// This event loop's part of the fingerprint: the sum of [`origins::settled_sum`] over its origins whose rumors
    /// have had time to spread.
    root: u64,
    /// The part of the fingerprint that the other event loops of this node contribute.
    root_of_others: u64,
    root_changed_at: Instant,
    /// Whether this node still has to learn how many rumors each origin had published before this node joined.
    pub starting: bool,
    pub flow: Flow,
    /// The number of new batches that have arrived since the start.
    arrived: u64,
    /// The number of the present gossip round. It wraps around.
    pub round: u8,
    tails: Tails,
    holes: Holes,
    held: Held,
    walks: Walks,
    pub subscriptions: Subscriptions,
    pub origins: Origins,
    pub marks: Marks,
    end_rounds: EndRounds,
    lost_ends: repair::ends::LostEnds,
    /// The time before which no further expired rumors are evicted.
    evicts_from: Instant,
    before_join: BeforeJoin,
    pub store: RumorStore,
    /// The time of each origin's next check for missing rumors, by origin slot.
    next_checks: Deadlines<OriginSlot>,
    /// The last rumor that this node has published.
    pub published: Option<RumorId>,
    /// How many rumors this node had published at earlier times.
    history: OwnHistory,
    pub confirmed: Confirmed,
    draft: Draft,
    /// The topic of the last rumor that this node has published.
    last_topic: Topic,
    /// How many more batches that only should stay may be renewed.
    renewals: u32,
    /// Until this time, an answer may still count a lost rumor as published before the join.
    pub join_is_blurred_until: Instant,
    /// The slots of the origins whose digests are sent in gossip rounds.
    digest_queue: TransmitQueue<1, OriginSlot>,
    /// The origins with new rumors whose digests are not queued yet.
    fresh_origins: FreshOrigins,
    /// The slots of the origins whose new rumors may still be spreading, each with the time at which it was queued. All
    /// wait equally long, so a FIFO is enough, which is cheaper than the heap `next_checks`.
    settling: Ring<(Instant, OriginSlot)>,
    pub budgets: RumorBudgets,
    request_lottery: RepairLottery,
    /// The slot of a member that has sent rumors, although this node does not know the round-trip time to it yet. This
    /// node soon probes it to measure that time.
    pub unmeasured: Option<MemberSlot>,
}

/// The rate limits for rumors: three quarters of the hard limits. The rest is reserved for membership, however many
/// rumors are published.
#[derive(Debug)]
pub(crate) struct RumorBudgets {
    /// The limit on datagrams of eager push and of additional gossip rounds.
    pub datagrams: TokenBucket,
    /// The limit on the bytes of rumors.
    pub bytes: TokenBucket,
    /// Whether the datagram that is being pushed is exempt from all budgets.
    pub is_free: bool,
}

impl Rumors {
    pub(crate) fn new(params: &Params, now: Instant) -> Self {
        let limits = &params.limits;
        let (origins, rumors) = (origin_slots(limits), limits.rumors as usize);
        Self {
            subscriptions: Subscriptions::new(limits.topics as usize),
            origins: Origins::new(origins, wide_bitmaps(limits), limits.rumor_window as usize),
            marks: Marks::new(Marks::capacity(limits)),
            end_rounds: EndRounds::default(),
            lost_ends: repair::ends::LostEnds::default(),
            held: Held::new(rumors),
            evicts_from: Instant::EARLIEST,
            before_join: BeforeJoin::new(origins),
            store: RumorStore::new(rumors, RUMOR_HEAD + limits.rumor_bytes as usize),
            gossip_queue: TransmitQueue::new(rumors, RUMORS_IN_A_BURST),
            digest_queue: TransmitQueue::new(origins, DIGESTS_IN_A_BURST),
            fresh_origins: FreshOrigins::new(origins),
            settling: Ring::new(origins.min(SETTLING_MAX)),
            flow: Flow::new(limits),
            next_checks: Deadlines::new(origins),
            arrived: 0,
            round: 0,
            tails: Tails::default(),
            holes: Holes::new(),
            published: None,
            history: OwnHistory::new(),
            confirmed: Confirmed::NONE,
            draft: Draft::new(limits),
            last_topic: Topic::from_u64(0),
            renewals: 0,
            root: 0,
            root_of_others: 0,
            root_changed_at: now,
            starting: true,
            join_is_blurred_until: now,
            walks: Walks::new(now),
            budgets: RumorBudgets {
                datagrams: tenth_at_once(params.datagrams_per_second / 4 * 3),
                bytes: TokenBucket::new(params.bytes_per_second / 4 * 3, params.bytes_per_second / 10),
                is_free: false,
            },
            request_lottery: RepairLottery::new(),
            unmeasured: None,
        }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        let (origins, rumors) = (origin_slots(limits), limits.rumors as usize);
        Subscriptions::memory_bytes(limits.topics as usize)
            + Origins::memory_bytes(origins, wide_bitmaps(limits), limits.rumor_window as usize)
            + Marks::memory_bytes(Marks::capacity(limits))
            + BeforeJoin::memory_bytes(origins)
            + RumorStore::memory_bytes(rumors, RUMOR_HEAD + limits.rumor_bytes as usize)
            + TransmitQueue::<{ Class::ALL.len() }>::memory_bytes(rumors, RUMORS_IN_A_BURST)
            + TransmitQueue::<1>::memory_bytes(origins, DIGESTS_IN_A_BURST)
            + FreshOrigins::memory_bytes(origins)
            + Flow::memory_bytes(limits)
            + Draft::memory_bytes(limits)
            + Holes::MEMORY_BYTES
            + Held::memory_bytes(rumors)
            + OwnHistory::memory_bytes()
            + Deadlines::memory_bytes(origins)
            + Ring::<(Instant, u32)>::memory_bytes(if origins < SETTLING_MAX { origins } else { SETTLING_MAX })
    }

    /// Returns the fingerprint for the header of each datagram. It is equal at two nodes that have received the same
    /// rumors, except for a while after the last change.
    pub(crate) const fn root(&self) -> u64 {
        self.root_of_part().wrapping_add(self.root_of_others)
    }

    /// Returns this event loop's part of the fingerprint.
    pub(crate) const fn root_of_part(&self) -> u64 {
        self.root.wrapping_add(self.marks.sum())
    }

    /// Sets the part of the fingerprint that the other event loops of this node contribute.
    pub(crate) fn set_root_of_others(&mut self, now: Instant, root: u64) {
        if self.root_of_others != root {
            (self.root_of_others, self.root_changed_at) = (root, now);
        }
    }
}

/// Returns the size of the table of origins. The node itself has a slot beyond the limit.
const fn origin_slots(limits: &Limits) -> usize {
    limits.origins as usize + 1
}

/// Returns the number of origins that can have a rumor more than 64 numbers after a missing one at the same time.
const fn wide_bitmaps(limits: &Limits) -> usize {
    let wanted = if limits.origins / 16 > WIDE_BITMAPS_MIN { limits.origins / 16 } else { WIDE_BITMAPS_MIN };
    (if limits.origins < wanted { limits.origins } else { wanted }) as usize
}
