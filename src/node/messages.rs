//! The table of the messages that every build knows: what each holds, how it travels, and which function writes it.
//!
//! A message is the main content of one datagram. Between members, the datagram can also contain updates, rumors and
//! state if there is room. New messages are [extensions].
//!
//! [extensions]: crate::node::extensions

use crate::id::{Incarnation, NodeId};
use crate::membership::{LOCAL_SLOT, PaddedPing, nonce};
use crate::node::Node;
use crate::node::extensions::ExtensionMessage;
use crate::node::outbox::Outgoing;
use crate::seal::KeyId;
use crate::time::Span;
use crate::wire::{
    Kind, NackReason, RawAck, RawAverages, RawHello, RawLeave, RawNack, RawPageRequest, RawPing, RawWhois, SeedStatus,
    StatePoint, StateWant, Writer,
};

/// How a message is sent: whether the budgets apply to it, and whether its datagram also contains updates, rumors and
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendMode {
    /// Sent even if the budgets are used up or the driver is congested, with other content piggybacked: probes, their
    /// answers, farewells, and votes for fences.
    Immediate,
    /// Sent within the budgets, with other content piggybacked.
    WithUpdates,
    /// Sent within the budgets, without other content. Choose this in three cases: the receiver may be no member, the
    /// message may fill the datagram, or a quick answer matters more than additional content.
    Alone,
}

/// Defines [`Message`] and [`Node::write_message`] from the table below. Each line has the fields of a message, how the
/// message travels, and the call that writes it.
macro_rules! messages {
    (
        |$node:ident, $outgoing:ident, $unknown:ident, $writer:ident|
        $($(#[$doc:meta])* $name:ident $({ $($field:ident: $type:ty),* })? $send_mode:ident => $write:expr;)*
    ) => {
        /// The main content of a datagram.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Message {
            $($(#[$doc])* $name $({ $($field: $type),* })?,)*
            /// A message that earlier builds do not know.
            Extension { content: ExtensionMessage },
        }

        impl Message {
            const fn send_mode(&self) -> SendMode {
                match self {
                    $(Self::$name { .. } => SendMode::$send_mode,)*
                    Self::Extension { content } => content.send_mode(),
                }
            }
        }

        impl Node {
            /// Writes `message`, the main content of a datagram. `unknown` is set if the receiver may not know this node.
            #[expect(unused_variables, reason = "some functions take the fields from the message")]
            pub(super) fn write_message(
                &mut self,
                $outgoing: &Outgoing,
                message: Message,
                $unknown: bool,
                $writer: &mut Writer<'_>,
            ) {
                let $node = self;
                match message {
                    $(Message::$name $({ $($field),* })? => $write,)*
                    Message::Extension { content } => content.write($node, $writer),
                }
            }
        }
    };
}

messages! {
    |node, outgoing, unknown, writer|

    /// A direct ping of a probe, or the ping that a helper sends for another member.
    Ping { nonce: u32 } Immediate => node.members.write_ping(&mut node.cx, outgoing, nonce, unknown, writer);
    /// A ping that is only sent for the ack, which contains the receiver's fingerprints and new changes of its state.
    PingForUpdates Alone => node.cx.put(writer, Kind::Ping, &RawPing { nonce: nonce::FOR_UPDATES.into() });
    /// A ping that is padded to a certain length. Its ack shows that datagrams of this length arrive.
    PaddedPing { ping: PaddedPing } Alone => node.members.write_padded_ping(&mut node.cx, ping, writer);
    /// Answers a ping.
    Ack { nonce: u32 } Immediate => node.cx.put(writer, Kind::Ack, &RawAck { nonce: nonce.into() });
    /// Asks a helper to ping the member at the slot `target`. The answer must arrive within the time `budget`.
    PingRequest { target: u32, nonce: u32, budget: Span } Immediate =>
        node.members.write_ping_request(&mut node.cx, (target, nonce, budget), writer);
    /// Answers a ping request if the target did not answer, or if the helper could not ping it.
    Nack { nonce: u32, reason: NackReason } Immediate =>
        node.cx.put(writer, Kind::Nack, &RawNack::new(nonce, reason));
    /// Contains only updates, rumors and state. `continues` is set if the datagram belongs to the same burst as the one
    /// before it. It then has the content that did not fit there.
    Gossip { continues: bool } WithUpdates => {};
    /// Informs a member that this node leaves. The member answers with an ack.
    Leave { nonce: u32 } Immediate => {
        let leave = RawLeave::new(node.members.table.get(LOCAL_SLOT).incarnation, nonce);
        node.cx.put(writer, Kind::Leave, &leave);
        node.write_keys_kept(writer);
    };
    /// Asks to join the cluster, or asks which node runs at the receiver's address.
    Hello { nonce: u64 } Alone => {
        let hello = RawHello::new(&node.members.own_hello(&node.cx, nonce));
        node.cx.put(writer, Kind::Hello, &hello);
    };
    /// A hello whose answer proves that the receiver runs. `key` is set if it is not sealed like other datagrams.
    Challenge { nonce: u64, key: Option<KeyId> } Alone => {
        let hello = RawHello::new(&node.members.own_hello(&node.cx, nonce));
        node.cx.put(writer, Kind::Hello, &hello);
    };
    /// Answers a hello with a cookie. The receiver must return it when it requests pages of the member list.
    Cookie { nonce: u64, asker: NodeId, status: SeedStatus } Alone =>
        node.members.write_cookie(&mut node.cx, &node.states, outgoing, (nonce, asker, status), writer);
    /// Requests pages of the member list.
    PageRequest { nonce: u64, cookie: u64, cursor: u32, pages: u8 } Alone =>
        node.cx.put(writer, Kind::PageRequest, &RawPageRequest::new(nonce, cookie, cursor, pages));
    /// A page of the member list. `left` is the number of requested pages that are still to be sent, this one included.
    Pages { nonce: u64, cursor: u32, left: u8 } Alone =>
        node.write_page_with_notes(outgoing, (nonce, cursor, left), writer);
    /// Asks an unknown sender to introduce itself.
    Whois { counter: u32 } Alone => node.cx.put(writer, Kind::Whois, &RawWhois { counter: counter.into() });
    /// Introduces this node to the receiver. Contains only this node's own profile.
    Introduction Alone => node.members.write_own_profile(&mut node.cx, writer);
    /// The profile in a slot of the member table. It belongs to another instance with the receiver's name.
    HeldProfile { slot: u32 } Alone => node.members.write_held_profile(&mut node.cx, slot, writer);
    /// Informs the receiver that it was declared dead at the incarnation `at`.
    DeathNotice { subject: NodeId, at: Incarnation } Alone =>
        node.members.write_death_notice(&mut node.cx, outgoing, subject, at, writer);
    /// The fingerprints of all parts of the id space. They show in which parts two member tables differ.
    Sums Alone => node.cx.put(writer, Kind::Sums, &node.members.sums());
    /// The claims about all members with ids in a range.
    Listing { first: NodeId, last: NodeId } Alone =>
        node.members.write_listing(&mut node.cx, outgoing, (first, last), writer);
    /// Requests the profiles of members.
    Want WithUpdates => node.members.write_wants(&mut node.cx, writer);
    /// Profiles that the receiver has requested or needs.
    ProfileReply Alone => node.members.write_profile_reply(&mut node.cx, outgoing, writer);

    /// New rumors that are forwarded at once.
    Rumors WithUpdates => {
        if let (Some(slot), _) = node.members.resolve(outgoing.receiver) {
            node.rumors.write_push(&mut node.cx, &node.members, slot, writer);
        }
    };
    /// A digest that shows which rumors this node itself has published. The receiver is a member of another zone.
    OwnDigest Alone => node.rumors.write_own_digest(&mut node.cx, writer);
    /// Requests the missing rumors of one publisher (origin). `origin` is its slot in the table of origins.
    RumorWants { origin: u32 } WithUpdates => node.rumors.write_rumor_wants(&mut node.cx, outgoing, writer);
    /// Rumors that the receiver has requested. All of them are from one publisher (origin). Each bit of `which` stands
    /// for one rumor. The lowest bit is for the sequence number after `base`.
    RumorSupply { origin: u32, base: u64, which: u64 } Alone =>
        node.rumors.write_supply(&mut node.cx, outgoing, writer);
    /// Reports to the sender of some rumors which of them this node had already. Each bit of `which` stands for one
    /// rumor. The lowest bit is for the sequence number after `base`.
    RumorFeedback { origin: u32, base: u64, which: u64 } WithUpdates =>
        node.rumors.write_rumor_feedback(&mut node.cx, outgoing, writer);
    /// Requests the digests of all origins, which are the nodes that publish rumors. The answer is a page of digests,
    /// in the order of the origins' ids.
    RumorSync WithUpdates => node.rumors.write_rumor_sync(&mut node.cx, writer);
    /// Answers a `RumorSync`: the digests of the origins from the id `from` on, as many as fit into one datagram.
    RumorPage { nonce: u32, from: NodeId } Alone =>
        node.rumors.write_rumor_page(&mut node.cx, &node.members, nonce, from, writer);

    /// Sends urgent changes of replicated state, without other content.
    UrgentState Alone => {
        if let (Some(slot), _) = node.members.resolve(outgoing.receiver) {
            node.states.write_urgent_state(&mut node.cx, &node.members, slot, writer);
        }
    };
    /// The fingerprints of all parts of the replicated state. They show in which parts two nodes differ.
    StateSums Alone => {
        let sums = node.states.state_sums(&mut node.cx);
        node.cx.put(writer, Kind::StateSums, &sums);
    };
    /// Lists up to which version this node holds the writes of each owner, so that the receiver finds the differences.
    /// `back` is set if this answers the receiver's own listing.
    StateListing { first: NodeId, back: bool } Alone =>
        node.states.write_state_listing(&mut node.cx, outgoing, (first, back), writer);
    /// Requests the writes of an owner that are later than a version.
    StateWant { want: StateWant } Alone => node.states.write_state_wants(&mut node.cx, outgoing, writer);
    /// Pages with the entries that an owner has written after a certain version. The receiver lacks them.
    StateReply { want: StateWant } Alone =>
        node.states.write_state_reply(&mut node.cx, &node.members, outgoing, writer);
    /// Pages of replicated state that the receiver has requested. `index` is the position of the request in the table
    /// of the requests that this node is answering.
    StatePart { index: u8 } Alone => node.states.write_state_part(&mut node.cx, &node.members, index, writer);
    /// Requests the replicated state of the whole cluster from the point `from` on, in at most `datagrams` datagrams.
    StateWalk { from: StatePoint, datagrams: u8 } Alone =>
        node.states.write_state_walk(&mut node.cx, (from, datagrams), writer);
    /// A part of the whole replicated state, in answer to a `StateWalk`.
    StateSpan { nonce: u64, from: StatePoint, part: u8, parts: u8 } Alone =>
        node.states.write_state_span(&mut node.cx, &node.members, outgoing, (nonce, from, part, parts), writer);
    /// Asks a member up to which version it holds all writes of an owner.
    Survey { nonce: u32 } Alone => node.states.write_survey(&mut node.cx, nonce, writer);
    /// Answers a survey: this node holds all writes of the owner up to the version `complete`.
    Surveyed { nonce: u32, complete: u64 } Alone => {
        let answer = (nonce, complete);
        node.states.write_surveyed(&mut node.cx, &node.members, answer, node.rumors.root(), writer);
    };

    /// Contains, for each average, the total amount that this node has given to the receiver so far (the flow). Nodes
    /// average their numbers by giving amounts to each other. `answer` is set if this answers the receiver's message.
    Averages { answer: bool } Alone =>
        node.averaging.write_averages(&mut node.cx, &node.members, outgoing, answer, writer);
    /// Informs the receiver which averages the nodes compute, so that it can take part.
    AveragesNotice Alone => node.averaging.write_averages_notice(&mut node.cx, writer);
    /// Refuses the receiver's request to average numbers with this node.
    AveragesEnd Alone => node.cx.put(writer, Kind::Averages, &RawAverages::end());
}

impl Message {
    /// Whether the message is sent even if the budgets are used up or the driver is congested.
    pub(super) const fn is_immediate(&self) -> bool {
        matches!(self.send_mode(), SendMode::Immediate)
    }

    /// Whether the message can wait, because it belongs to a comparison or a gossip round that is repeated anyway. Such
    /// a message is sent to another zone only while the link to that zone is idle.
    pub(super) const fn can_wait(&self) -> bool {
        matches!(self, Self::PingForUpdates | Self::Sums | Self::StateSums | Self::Gossip { .. })
    }

    /// Whether updates, rumors and state may be piggybacked on the message.
    pub(super) const fn carries_updates(&self) -> bool {
        matches!(self.send_mode(), SendMode::Immediate | SendMode::WithUpdates)
    }

    /// Whether the datagram must not be fragmented, because it tests which length arrives in one piece.
    pub(super) const fn stays_whole(&self) -> bool {
        matches!(self, Self::PaddedPing { ping: PaddedPing { unfragmented: true, .. } })
    }

    /// Whether the message answers a ping or a ping request.
    pub(super) const fn is_answer(&self) -> bool {
        matches!(self, Self::Ack { .. } | Self::Nack { .. })
    }

    /// Whether the message answers a node that is joining. Such a node may not know this one, even if this node has an
    /// entry for it. For example, a node that gave up its name has forgotten all members, but they have not forgotten
    /// it.
    pub(super) const fn is_for_outsiders(&self) -> bool {
        matches!(self, Self::Cookie { .. } | Self::Pages { .. } | Self::StateSpan { .. })
    }
}
