//! The constants, rules and private calls that the simulator, its checkers and the planner need.
//!
//! The traits only forward to private methods and fields, which are documented where they are defined.
#![allow(missing_docs)]

pub use crate::config::{FastParams, SENDS_MAX};
pub use crate::members::CLAIMS_BURST;
pub use crate::members::join::walk::MEMBER_LIST_END;
pub use crate::members::probes::ring_watch::RANDOM_ONE_IN;
pub use crate::members::probes::timing::{FIXED_PHASE_ONE_IN, MARGIN_MIN_PART, TOLERANCE_PART};
pub use crate::members::suspicion::records::timeout as suspicion_timeout;
pub use crate::members::suspicion::{ONE_ACCUSER_AFTER, TWO_ACCUSERS_FROM};
pub use crate::members::table::MemberEntry;
pub use crate::members::updates::apply::supersedes;
pub use crate::members::updates::spread::Spread;
pub use crate::net::view::follower::Follower;
pub use crate::net::view::is_reserved;
pub use crate::node::Removal;
pub use crate::state::jobs::STEP;
pub use crate::types::LOOPS_MAX;

use std::sync::Arc;

use crate::bounded::MemberSlot;
use crate::config::{Identity, Params, RumorStart, Voters, ZoneLinks};
use crate::events::Notice;
use crate::members::MemberView;
use crate::node::Node;
use crate::node::extensions::seating::{Seat, Seating};
use crate::questions::Question;
use crate::seal::{KeyId, Sealing};
use crate::state::Stamp;
use crate::state::encoding::ContributionWriter;
use crate::types::{BootId, ConfigError, DropReason, Instant, NodeId, Refusal, Span};
use crate::wire::Datagram;

/// The names of all kinds of notices.
pub const NOTICE_NAMES: &[&str] = Notice::NAMES;

/// Returns the room for the value in a contribution of `len` bytes that lists `stamps` other writes.
#[must_use]
pub const fn content_len_max(len: usize, stamps: usize) -> usize {
    ContributionWriter::content_len_max(len, stamps)
}

/// Parses a datagram as a node with `loops` event loops does.
pub fn parse_datagram(bytes: &[u8], loops: u8) -> Result<Datagram<'_>, DropReason> {
    Datagram::parse_for(bytes, loops)
}

/// Returns the index of the event loop that gets a datagram at a node with `loops` of them. `None` if it is malformed.
#[must_use]
pub fn event_loop_of(datagram: &[u8], loops: u8) -> Option<u8> {
    Datagram::parse_for(datagram, loops).ok().map(|datagram| datagram.event_loop())
}

/// Returns the member and the zone to which a question is limited.
#[must_use]
pub const fn audience_of<'a>(question: &Question<'a>) -> (Option<NodeId>, Option<&'a str>) {
    (question.to, question.zone)
}

/// Whether `holder` has this seat.
#[must_use]
pub fn is_held_by(seat: Seat, holder: Seat) -> bool {
    seat.is_held_by(holder)
}

/// The private methods of a [`Seating`].
pub trait SeatingHooks {
    fn has(&self, holder: Seat) -> bool;
    fn has_seats(&self) -> bool;
    fn is_foreign_to(&self, other: &Self) -> bool;
}

impl SeatingHooks for Seating {
    fn has(&self, holder: Seat) -> bool {
        self.has(holder)
    }

    fn has_seats(&self) -> bool {
        self.has_seats()
    }

    fn is_foreign_to(&self, other: &Self) -> bool {
        self.is_foreign_to(other)
    }
}

/// The private methods of a [`Node`].
pub trait NodeHooks {
    fn create(params: Arc<Params>, identity: &Identity<'_>, seed: u64, now: Instant) -> Result<Node, ConfigError>;
    fn continue_removal(
        &mut self,
        now: Instant,
        zone: Option<&str>,
        removal: &mut Removal,
    ) -> Result<Option<u32>, Refusal>;
    fn counter_high(&self) -> u32;
    fn durable_writes(&self, owner: NodeId, key: &[u8]) -> Vec<(Stamp, Option<BootId>)>;
    fn fold_job(&self) -> Option<&'static str>;
    fn writer_at(&self, slot: u32) -> Option<BootId>;
    fn follow_key(&mut self, adopted: Option<KeyId>);
    fn has_queued_messages(&self) -> bool;
    fn is_amid_unset(&self) -> bool;
    fn member_at(&self, slot: MemberSlot) -> Option<MemberView<'_>>;
    fn member_slots(&self) -> impl Iterator<Item = MemberSlot>;
    fn poll_changed_entry(&mut self) -> Option<(u32, Option<MemberEntry<'_>>)>;
    fn seats(&self) -> Option<(Seat, &Seating)>;
    fn set_pace(&mut self, step: u32, pause: Span);
    fn set_questions_at_once(&mut self, now: Instant, topic: &str, at_once: u16);
    fn settle_time(&self) -> Span;
    fn skip_packets(&mut self, count: u64);
    fn watched(&self) -> impl Iterator<Item = NodeId>;
    fn watches_all_keys(&self) -> bool;
}

impl NodeHooks for Node {
    fn create(params: Arc<Params>, identity: &Identity<'_>, seed: u64, now: Instant) -> Result<Node, ConfigError> {
        Self::create(params, identity, seed, now)
    }

    fn continue_removal(
        &mut self,
        now: Instant,
        zone: Option<&str>,
        removal: &mut Removal,
    ) -> Result<Option<u32>, Refusal> {
        self.continue_removal(now, zone, removal)
    }

    fn counter_high(&self) -> u32 {
        self.counter_high()
    }

    fn durable_writes(&self, owner: NodeId, key: &[u8]) -> Vec<(Stamp, Option<BootId>)> {
        self.durable_writes(owner, key)
    }

    fn writer_at(&self, slot: u32) -> Option<BootId> {
        self.writer_at(slot)
    }

    fn fold_job(&self) -> Option<&'static str> {
        self.fold_job()
    }

    fn follow_key(&mut self, adopted: Option<KeyId>) {
        self.follow_key(adopted);
    }

    fn has_queued_messages(&self) -> bool {
        self.has_queued_messages()
    }

    fn is_amid_unset(&self) -> bool {
        self.is_amid_unset()
    }

    fn member_at(&self, slot: MemberSlot) -> Option<MemberView<'_>> {
        self.member_at(slot)
    }

    fn member_slots(&self) -> impl Iterator<Item = MemberSlot> {
        self.member_slots()
    }

    fn poll_changed_entry(&mut self) -> Option<(u32, Option<MemberEntry<'_>>)> {
        self.poll_changed_entry()
    }

    fn seats(&self) -> Option<(Seat, &Seating)> {
        self.seats()
    }

    fn set_pace(&mut self, step: u32, pause: Span) {
        self.set_pace(step, pause);
    }

    fn set_questions_at_once(&mut self, now: Instant, topic: &str, at_once: u16) {
        self.set_questions_at_once(now, topic, at_once);
    }

    fn settle_time(&self) -> Span {
        self.settle_time()
    }

    fn skip_packets(&mut self, count: u64) {
        self.skip_packets(count);
    }

    fn watched(&self) -> impl Iterator<Item = NodeId> {
        self.watched()
    }

    fn watches_all_keys(&self) -> bool {
        self.watches_all_keys()
    }
}

/// Generates [`ParamsFields`] from a list of fields.
macro_rules! params_fields {
    ($($field:ident: $type:ty,)*) => {
        /// Reads the private fields of [`Params`].
        pub trait ParamsFields {
            $(fn $field(&self) -> $type;)*
        }

        impl ParamsFields for Params {
            $(fn $field(&self) -> $type { self.$field })*
        }
    };
}

params_fields! {
    ack_ceiling: Span,
    bytes_per_second: u32,
    cold_start_wait: Span,
    confirmations: u32,
    conflict_wait: Span,
    datagrams_per_second: u32,
    down_retention: Span,
    expected_loss_permille: u32,
    fanout: usize,
    fast: Option<FastParams>,
    gossip_interval: Span,
    health_max: u32,
    hello_interval: Span,
    helpers: usize,
    one_miss_in: u32,
    pause_to_forgive: Span,
    probe_interval: Span,
    revive_interval: Span,
    ring_watch: bool,
    rumor_retention: Span,
    rumor_start: RumorStart,
    strangers_per_second: u32,
    suspicion_factor: u32,
    volunteers: u32,
}

/// The private methods of [`Params`], and the fields that are borrowed or changed.
pub trait ParamsHooks {
    fn divide_budgets(&mut self, loops: u32);
    fn handle_only_rumors(&mut self);
    fn fence_ttl(&self) -> Option<Span>;
    fn voters(&self) -> Option<&Voters>;
    fn zone_links(&self) -> &ZoneLinks;
    fn set_fast(&mut self, fast: Option<FastParams>);
    fn set_voters(&mut self, voters: Voters);
    fn set_sealing(&mut self, sealing: Sealing);
}

impl ParamsHooks for Params {
    fn divide_budgets(&mut self, loops: u32) {
        self.divide_budgets(loops);
    }

    fn handle_only_rumors(&mut self) {
        self.handle_only_rumors();
    }

    fn fence_ttl(&self) -> Option<Span> {
        self.fence.as_ref().map(|fence| fence.ttl)
    }

    fn voters(&self) -> Option<&Voters> {
        self.voters.as_ref()
    }

    fn zone_links(&self) -> &ZoneLinks {
        &self.zone_links
    }

    fn set_fast(&mut self, fast: Option<FastParams>) {
        self.fast = fast;
    }

    fn set_voters(&mut self, voters: Voters) {
        self.voters = Some(voters);
    }

    fn set_sealing(&mut self, sealing: Sealing) {
        self.sealing = Some(sealing);
    }
}
