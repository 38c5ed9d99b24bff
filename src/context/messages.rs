//! The messages that a node can queue, as plain data. `src/node/transmit/messages.rs` writes them.
//!
//! A message is the main content of one datagram. Between members, the datagram can also contain updates, rumors and
//! state if there is room. New messages are [extensions](crate::internals::extensions).

use zerocopy::{Immutable, IntoBytes, TryFromBytes};

use super::Context;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::seal::KeyId;
use crate::types::{Incarnation, NodeId, Span};
use crate::wire::{Kind, NackReason, SeedStatus, StatePoint, StateWant, Writer};

impl Context {
    /// Adds a record to a datagram, and counts the record as sent if it fits.
    pub(crate) fn put<T: zerocopy::IntoBytes + zerocopy::Immutable>(
        &mut self,
        writer: &mut Writer<'_>,
        kind: Kind,
        record: &T,
    ) {
        if writer.push(kind, record) {
            self.counters.sent_one(kind);
        }
    }
}

/// A ping that is padded to a certain length, to test whether datagrams of this length reach a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PaddedPing {
    /// The length of the whole datagram in bytes.
    pub len: u16,
    /// Whether the datagram must not be fragmented.
    pub unfragmented: bool,
    /// The sequence number among the padded pings to this member; never 0.
    pub number: u8,
}

/// Defines [`Message`] from the table below. Each line has the fields of a message and its [`SendMode`].
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident $({ $($field:ident: $type:ty),* })? $send_mode:ident,)*) => {
        /// The main content of a datagram.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Message {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
            /// A message that an extension of the protocol defines. Its section kind is above 30.
            Extension(Extension),
        }

        impl Message {
            const fn send_mode(&self) -> SendMode {
                match self {
                    $(Self::$name { .. } => SendMode::$send_mode,)*
                    Self::Extension(extension) => extension.mode,
                }
            }
        }
    };
}

messages! {
    /// A direct ping of a probe, or the ping that a helper sends for another member.
    Ping { nonce: u32 } Immediate,
    /// A ping that only solicits an ack, which carries the receiver's fingerprints and new changes of its state.
    PingForUpdates Alone,
    /// A ping that is padded to a certain length. Its ack shows that datagrams of this length arrive.
    PaddedPing { ping: PaddedPing } Alone,
    /// Answers a ping.
    Ack { nonce: u32 } Immediate,
    /// A ping of fast suspicion.
    FastPing { nonce: u32 } Bare,
    /// Answers a ping of fast suspicion.
    FastAck { nonce: u32 } Bare,
    /// The latest suspicions and refutations, which a node with fast suspicion forwards at once.
    FastClaims Alone,
    /// Asks a helper to ping the member at the slot `target`. The answer must arrive within the time `budget`.
    PingRequest { target: MemberSlot, nonce: u32, budget: Span } Immediate,
    /// Answers a ping request if the target did not answer, or if the helper could not ping it.
    Nack { nonce: u32, reason: NackReason } Immediate,
    /// Contains only updates, rumors and state. `continues` marks a further datagram of a burst to the same peer.
    Gossip { continues: bool } WithUpdates,
    /// Informs a member that this node leaves. The member answers with an ack.
    Leave { nonce: u32 } Immediate,
    /// Asks to join the cluster, or asks which node runs at the receiver's address.
    Hello { nonce: u64 } Alone,
    /// A hello whose answer proves that the receiver is running, and is no replay. `key` overrides the sealing key.
    Challenge { nonce: u64, key: Option<KeyId> } Alone,
    /// Answers a hello with a cookie. The receiver must return it when it requests pages of the member list.
    Cookie { nonce: u64, asker: NodeId, status: SeedStatus } Alone,
    /// Requests pages of the member list.
    PageRequest { nonce: u64, cookie: u64, cursor: u32, pages: u8 } Alone,
    /// A page of the member list. `left` is the number of requested pages that are still to be sent, this one included.
    Pages { nonce: u64, cursor: u32, left: u8 } Alone,
    /// Asks an unknown sender to introduce itself.
    Whois { counter: u32 } Alone,
    /// Introduces this node to the receiver. Contains only this node's own profile.
    Introduction Alone,
    /// The profile at `slot` of the member table, which belongs to another instance with the receiver's name.
    HeldProfile { slot: MemberSlot } Alone,
    /// Informs the receiver that it was declared dead at the incarnation `at`.
    DeathNotice { subject: NodeId, at: Incarnation } Alone,
    /// The checksums of all buckets (id ranges) of the member table. They show in which buckets two tables differ.
    Sums Alone,
    /// The claims about all members with ids in a range.
    Listing { first: NodeId, last: NodeId } Alone,
    /// Requests the profiles of members.
    Want WithUpdates,
    /// Profiles that the receiver has requested or needs.
    ProfileReply Alone,

    /// The next rumors of the link to an event loop of the receiver: requested ones, or new ones.
    Rumors { event_loop: u8 } WithUpdates,
    /// Asks an event loop of the receiver for an ack, and for the progress of streams.
    Poll { event_loop: u8 } Bare,
    /// The ack and the progress for an event loop of the receiver.
    Report { event_loop: u8 } Bare,
    /// A digest that shows which rumors this node itself has published. The receiver is in another zone, or knows of none.
    OwnDigest Alone,
    /// Requests the missing rumors of one publisher (origin). `origin` is its slot in the table of origins.
    RumorWants { origin: OriginSlot } WithUpdates,
    /// Requests the `count` rumors of a stream that follow the sequence number `base`.
    StreamWants { origin: OriginSlot, base: u64, count: u32 } Alone,
    /// A tail loss probe: the digests of the streams that this node pushes to the receiver, and that have paused.
    StreamTails { event_loop: u8 } Alone,
    /// Tells a sender which of its rumors were duplicates. `base` and `count` are as in `StreamWants`.
    RumorFeedback { origin: OriginSlot, base: u64, count: u32 } WithUpdates,
    /// Asks which rumors the receiver has from each publisher. The answer is a `RumorPage`.
    RumorSync WithUpdates,
    /// Answers a `RumorSync`: which rumors this node has from each publisher, from the id `from` on, in one datagram.
    RumorPage { nonce: u32, from: NodeId } Alone,

    /// Sends urgent changes of replicated state, without other content.
    UrgentState Alone,
    /// The fingerprints of all parts of the replicated state. They show in which parts two nodes differ.
    StateSums Alone,
    /// A digest: the version up to which this node holds each owner's writes. `back` is set if this answers the
    /// receiver's own digest.
    StateListing { first: NodeId, back: bool } Alone,
    /// Requests the writes of an owner that are later than a version.
    StateWant { want: StateWant } Alone,
    /// Pages with the entries that an owner has written after a certain version. The receiver lacks them.
    StateReply { want: StateWant } Alone,
    /// The same pages, with this node's new writes for another zone. They are no repair, and do not use its budget.
    OwnWrites { want: StateWant } Alone,
    /// Requested pages of replicated state. `index` identifies the request among those that this node is serving.
    StatePart { index: u8 } Alone,
    /// Requests the replicated state of the whole cluster from the point `from` on, in at most `datagrams` datagrams.
    StateWalk { from: StatePoint, datagrams: u8 } Alone,
    /// A part of the whole replicated state, in answer to a `StateWalk`.
    StateSpan { nonce: u64, from: StatePoint, part: u8, parts: u8 } Alone,
    /// Asks a member up to which version it holds all writes of an owner.
    Survey { nonce: u32 } Alone,
    /// Answers a `Survey`: this node holds all writes of the requested key owner up to the version `complete`.
    Surveyed { nonce: u32, complete: u64 } Alone,

    /// The flows of gossip averaging: for each average, the total that this node has transferred to the receiver.
    /// `answer` is set if this answers the receiver's message.
    Averages { answer: bool } Alone,
    /// Informs the receiver which averages the nodes compute, so that it can take part.
    AveragesNotice Alone,
    /// Refuses the receiver's request to average numbers with this node.
    AveragesEnd Alone,
}

impl Message {
    /// Whether the message is sent even if the budgets are used up or the driver is congested.
    pub(crate) const fn is_immediate(&self) -> bool {
        matches!(self.send_mode(), SendMode::Immediate | SendMode::Bare)
    }

    /// Whether the message has low priority, because it belongs to a comparison or gossip round that is repeated
    /// anyway. It is sent to another zone only while the link to that zone is idle.
    pub(crate) const fn can_wait(&self) -> bool {
        matches!(self, Self::PingForUpdates | Self::Sums | Self::StateSums | Self::Gossip { .. })
    }

    /// Whether updates, rumors and state may be piggybacked on the message.
    pub(crate) const fn carries_updates(&self) -> bool {
        matches!(self.send_mode(), SendMode::Immediate | SendMode::WithUpdates)
    }

    /// Whether the datagram must not be fragmented, because it tests which length arrives in one piece.
    pub(crate) const fn stays_whole(&self) -> bool {
        matches!(self, Self::PaddedPing { ping: PaddedPing { unfragmented: true, .. } })
    }

    /// Returns the event loop of the receiver that gets the message.
    pub(crate) const fn event_loop(&self) -> u8 {
        let (Self::Rumors { event_loop }
        | Self::Poll { event_loop }
        | Self::Report { event_loop }
        | Self::StreamTails { event_loop }) = self
        else {
            return 0;
        };
        *event_loop
    }

    /// Whether the message answers a ping or a ping request.
    pub(crate) const fn is_answer(&self) -> bool {
        matches!(self, Self::Ack { .. } | Self::Nack { .. })
    }

    /// Whether the message answers a joining node. That node may not know this one even if it is in the member table:
    /// for example, a node that has lost a name conflict has cleared its own table.
    pub(crate) const fn is_for_outsiders(&self) -> bool {
        matches!(self, Self::Cookie { .. } | Self::Pages { .. } | Self::StateSpan { .. })
    }
}

impl<T: QueuedExtension> From<T> for Message {
    fn from(content: T) -> Self {
        Self::Extension(Extension::new(&content))
    }
}

/// The send policy of a message: whether budgets apply, and whether updates, rumors and state are piggybacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// Sent even if the budgets are used up or the driver is congested, with other content piggybacked: probes, their
    /// answers, leave messages, and votes for majority leases (fences).
    Immediate,
    /// Sent like `Immediate`, but without other content: fast pings, the polls of links, and their answers.
    Bare,
    /// Sent within the budgets, with other content piggybacked.
    WithUpdates,
    /// Sent within the budgets, without other content. Choose this in three cases: the receiver may be no member, the
    /// message may fill the datagram, or a quick answer matters more than additional content.
    Alone,
}

/// The maximum size of a [`QueuedExtension`] in bytes.
const CONTENT_MAX: usize = 28;

/// The fields of an extension message, as they are stored in the outbox.
pub(crate) trait QueuedExtension: IntoBytes + TryFromBytes + Immutable {
    /// The kind of the section on the wire.
    const CODE: u8;
    const MODE: SendMode;
    /// Whether the event loops that handle only rumors may send the message.
    const IS_ABOUT_RUMORS: bool = false;
}

/// A [`QueuedExtension`] of any type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extension {
    pub code: u8,
    pub mode: SendMode,
    pub is_about_rumors: bool,
    bytes: [u8; CONTENT_MAX],
}

impl Extension {
    pub(super) fn new<T: QueuedExtension>(content: &T) -> Self {
        const { assert!(size_of::<T>() <= CONTENT_MAX) };
        let mut bytes = [0; CONTENT_MAX];
        bytes[..size_of::<T>()].copy_from_slice(content.as_bytes());
        Self { code: T::CODE, mode: T::MODE, is_about_rumors: T::IS_ABOUT_RUMORS, bytes }
    }

    /// Returns the content, if it has this type.
    pub(crate) fn content<T: QueuedExtension>(&self) -> Option<T> {
        if self.code == T::CODE { T::try_read_from_prefix(&self.bytes).ok().map(|(content, _)| content) } else { None }
    }
}
