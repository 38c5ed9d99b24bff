//! The capacities of a node. All memory for them is allocated when the node starts.
//!
//! The upper bounds of other parameters are here too, because they are the capacities of lists of fixed size.

use crate::bounded::TRANSMISSIONS_MAX;
use crate::types::{ConfigError, in_range};
use crate::wire::{MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM};

/// The highest permitted [`Limits::suspects`]. The records of suspicions are numbered from 1, with 16 bits.
const SUSPECTS_MAX: u32 = 65_535;
/// The highest permitted [`Limits::profile_bytes`]. A profile with texts of this length fits into one datagram of the
/// member list, even with the smallest permitted `max_datagram`.
pub(crate) const PROFILE_BYTES_MAX: u32 = 1_000;
/// The highest default of [`Limits::origins`].
const ORIGINS: u32 = 1_024;
const ORIGINS_MAX: u32 = 1 << 16;
/// The default of [`Limits::state_keys`].
const STATE_KEYS: u32 = 4_096;
/// The highest default of [`Limits::state_owners`]. With the default of `state_keys`, there is room for about as many
/// logs anyway.
const STATE_OWNERS_MAX: u32 = 2 * STATE_KEYS;

/// The capacities of a node: how much its tables and queues can hold.
///
/// When a capacity is exhausted, new entries are refused and counted. Entries that are in a table already are not
/// affected, except where a field says so. All memory for the capacities is allocated when the node starts.
///
/// With the feature `serde`, missing fields get the values of [`Limits::default`]. They do not grow with `members`, as
/// those of [`Limits::for_members`] do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
pub struct Limits {
    /// The maximum number of members in the member table, this node included. Default: 1,024. Dead and departed members
    /// count too. When the table is full, a new member replaces the one that has been down for longest. If all members
    /// are up, the new member is refused. It is informed of this, and the refusal is counted.
    ///
    /// If more nodes join at the same moment than there are free slots, those with the lowest ids stay, so that all
    /// members keep the same nodes. The other new nodes lose their slots, and try to join again.
    pub members: u32,
    /// The maximum length of this node's own name, zone and tags together, in bytes. Default: 256; at most 1,000. If
    /// they are longer, the node does not start. The texts of other members may have 1,000 bytes whatever this limit
    /// is, and are never cut.
    pub profile_bytes: u32,
    /// The average length of name, zone and tags of a member, in bytes. Default: 64. All members share one block of
    /// memory, whose size is this limit times [`Limits::members`]. A single member may use more than the average while
    /// there is room in the block.
    ///
    /// If the texts of a new member do not fit into the block, the member is refused as if the table were full. The
    /// same happens to a member that restarts with longer texts. To make this rare, nodes keep up to an eighth of the
    /// block free: a node lets no new member join through it if the texts of that member would need this part.
    pub text_bytes: u32,
    /// The maximum number of suspicions whose timeout runs at the same time. Default: half of
    /// [`members`](Self::members), but at least 256 and at most 512, or one in 32 members if there are more than
    /// 16,384. Beyond this limit, the timeout of a further suspicion starts when another one has ended. Until then the
    /// suspect can refute, and other members can declare it dead.
    pub suspects: u32,
    /// The maximum number of probes that this node has in flight. Default: 16. Beyond this limit, a further probe is
    /// left out and counted.
    pub probes: u32,
    /// The maximum number of pings that this node relays for other members at the same time. Default: 64. Beyond this
    /// limit, a member that requests a relay gets no answer. Its probe relies on the other helpers.
    pub relays: u32,
    /// The maximum number of messages that wait until the program takes the datagrams to send. Default: 256. Beyond
    /// this limit, messages are dropped and counted. Answers may fill only three quarters of the queue, so that the
    /// requests of others cannot crowd out this node's own probes.
    pub outbox: u32,
    /// The maximum number of unread events. Default: 1,024. Beyond this limit, newer events are lost, and one
    /// [`Event::Resync`](crate::Event::Resync) says how many. Rumors do not count, since [`Limits::rumors`] bounds them.
    pub events: u32,
    /// The maximum number of seeds. Default: 16. Addresses that this node learns, such as those of lost members, use the
    /// rest of this room, and four more entries. Beyond this limit, a new seed replaces one that has not answered for
    /// [`cold_start_wait`](crate::Config::cold_start_wait). If there is no such seed, the new one is refused.
    pub seeds: u32,
    /// The maximum number of members whose address and incarnation this node remembers after they were removed from the
    /// member table. Default: 64. Beyond this limit, the oldest entry is dropped.
    pub book: u32,
    /// The maximum number of other origins whose rumors this node retains at the same time. An origin is one process that
    /// publishes. Default: 1,024, or the number of members if that is lower. Beyond this limit, the oldest rumors are
    /// dropped as for [`Limits::rumors`], so further members can still publish.
    ///
    /// Of further origins, the node keeps only the number of the last rumor, so that a member that was away learns what it
    /// has lost. It has room for 256 of them, and for one more for each of [`members`](Self::members): at least one
    /// for each origin, and at most 256.
    pub origins: u32,
    /// The number of sequence numbers that this node tracks for each origin (a member that publishes rumors), from the
    /// first missing rumor on: a multiple of 64. Default: 65,536. If the origin publishes more rumors than this before
    /// the missing one arrives, the missing one is reported as lost. A sixteenth of [`origins`](Self::origins), and at
    /// least 64 of them, can use more than 64 of these numbers at the same time. The others fetch such rumors later.
    pub rumor_window: u32,
    /// The maximum number of retained batches of rumors, of all origins together. A batch has up to 64 rumors that were
    /// published together. Default: 4,096. Beyond this limit, the oldest batch is dropped. Fast publishers wait, so that
    /// this node has forwarded and delivered their rumors by then.
    pub rumors: u32,
    /// The maximum length of all retained rumors together, in bytes. Each takes 2 bytes more than its payload, or 10 if its
    /// topic differs from that of the one before. Default: 4 MiB. Beyond this limit, the oldest ones are dropped, as for
    /// [`Limits::rumors`]. A quarter of it may be under way from one publisher, so raise it for fast links with long round trips.
    pub rumor_bytes: u32,
    /// The maximum length of a rumor's payload in bytes. Default: 1,024. A longer one is refused when it is published
    /// here, and dropped when it arrives from another node.
    pub rumor_payload: u32,
    /// The maximum number of topics that this node subscribes to by name. Default: 64. Beyond this limit, a
    /// subscription is refused.
    pub topics: u32,
    /// The number of logs that this node holds. A log has the keys of one writer: there is one for each member with
    /// ephemeral attributes, and up to four for each process that has written shared keys or durable attributes. Default:
    /// 1,280, which is a quarter more than the number of members, but at most 8,192. Beyond this limit, a new log
    /// replaces one without keys, and the members fold (merge) the logs of former writers once
    /// there are this many of them.
    ///
    /// There is always room for as many logs as [`state_keys`](Self::state_keys), so that each key can have another
    /// owner. Only a higher limit takes more memory: 230 bytes for each further log.
    pub state_owners: u32,
    /// The maximum number of keys of all owners together, including tombstones (the marks of removed keys). Default:
    /// 4,096. Beyond this limit, this node refuses to write a new key. Before that, older tombstones are forgotten.
    ///
    /// A shared key counts once, but has an entry for each process that has written it, and each such process has up to
    /// three more. A node writes further contributions until it holds 11/8 of this limit in entries. It stores the entries of
    /// others until it holds three times the limit, because no member knows what others write at the same moment. Further
    /// ones are refused and counted, and are missing at this node.
    pub state_keys: u32,
    /// The maximum length of all keys and values together, in bytes. Default: 512 KiB. Each key with a time to live
    /// counts four bytes more. Beyond this limit, new entries are refused as for [`Limits::state_keys`]: those of
    /// others only when this node holds three times as much.
    pub state_bytes: u32,
    /// The maximum length of a value that this node writes, in bytes. Default: 1,024; at most 64,000. An entry that is
    /// too long for one datagram travels in pieces of 1,024 bytes, so it takes longer to reach all members. Values of
    /// up to 8,900 bytes that other nodes have written are stored even if this limit is lower, unless `state_bytes` is
    /// so small that one value would take a large part of it. For longer values, set this limit at every node.
    pub state_value: u32,
    /// The maximum number of quantities that are averaged by gossip at the same time. Default: 8; at most 16. Beyond
    /// this limit, this node refuses to contribute to a further one. If a further one arrives from another node, this
    /// node ignores and counts it. Members that have no room for a quantity are missing from its sum and count. Each
    /// quantity costs 416 bytes of memory, and 48 bytes in each datagram of the averaging.
    pub averages: u32,
    /// The maximum number of key prefixes whose changes this node reports. Default: 16. Beyond this limit, a further
    /// prefix is refused.
    pub watches: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            members: 1_024,
            profile_bytes: 256,
            text_bytes: 64,
            suspects: 512,
            probes: 16,
            relays: 64,
            outbox: 256,
            events: 1_024,
            seeds: 16,
            book: 64,
            origins: ORIGINS,
            rumor_window: 1 << 16,
            rumors: 4_096,
            rumor_bytes: 4 << 20,
            rumor_payload: 1_024,
            topics: 64,
            state_owners: 1_280,
            state_keys: STATE_KEYS,
            state_bytes: 512 << 10,
            state_value: 1_024,
            averages: 8,
            watches: 16,
        }
    }
}

impl Limits {
    /// Returns the defaults with room for this many members.
    #[must_use]
    pub fn for_members(members: u32) -> Self {
        let suspects = (members / 2).clamp(256, 512).max(members / 32).min(SUSPECTS_MAX);
        Self {
            members,
            suspects,
            origins: members.min(ORIGINS),
            state_owners: members.saturating_add(members / 4).min(STATE_OWNERS_MAX),
            ..Self::default()
        }
    }

    /// Returns an error if a capacity is out of its range.
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let bounds = [
            ("limits.members", self.members, 2, 1 << 20),
            ("limits.profile_bytes", self.profile_bytes, 64, u64::from(PROFILE_BYTES_MAX)),
            ("limits.text_bytes", self.text_bytes, 8, 1_000),
            ("limits.suspects", self.suspects, 1, u64::from(SUSPECTS_MAX)),
            ("limits.probes", self.probes, 2, 64),
            ("limits.relays", self.relays, 1, 4_096),
            ("limits.outbox", self.outbox, 64, 1 << 16),
            ("limits.events", self.events, 16, 1 << 20),
            ("limits.seeds", self.seeds, 1, 64),
            ("limits.book", self.book, 1, 1 << 16),
            ("limits.origins", self.origins, 1, u64::from(ORIGINS_MAX)),
            ("limits.rumor_window", self.rumor_window, 64, 1 << 16),
            ("limits.rumors", self.rumors, 64, 1 << 20),
            ("limits.rumor_payload", self.rumor_payload, 0, MAX_MAX_DATAGRAM as u64),
            ("limits.rumor_bytes", self.rumor_bytes, 2 * MIN_MAX_DATAGRAM as u64, 1 << 30),
            ("limits.topics", self.topics, 1, 1 << 16),
            ("limits.state_owners", self.state_owners, 2, 1 << 21),
            ("limits.state_keys", self.state_keys, 16, 1 << 22),
            ("limits.state_bytes", self.state_bytes, 2 * MIN_MAX_DATAGRAM as u64, 1 << 30),
            ("limits.state_value", self.state_value, 8, 64_000),
            ("limits.averages", self.averages, 1, 16),
            ("limits.watches", self.watches, 1, 1 << 10),
        ];
        for (field, got, min, max) in bounds {
            in_range(field, u64::from(got), min, max)?;
        }
        if !self.rumor_window.is_multiple_of(64) {
            return Err(ConfigError::NotAMultiple {
                field: "limits.rumor_window",
                got: u64::from(self.rumor_window),
                of: 64,
            });
        }
        Ok(())
    }
}

/// The greatest length of a question's payload and of an answer, in bytes.
pub const QUESTION_PAYLOAD_MAX: usize = 64 << 10;

/// The room that a node has for [questions](crate::Question). See [`Params::with_questions`](crate::Params::with_questions).
///
/// These limits may differ between members. Topics that begin with `bruit.` do not count: they have room of their own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct QuestionLimits {
    /// The number of this node's own questions that can be open at once: 1 to 4,096; by default 128.
    pub asked: u32,
    /// The number of members whose answers this node can await at once: 16 to 1,048,576; by default 1,024. A question to
    /// more members asks the others as the first ones answer.
    pub awaited: u32,
    /// The number of questions that this node can be answering at once: 2 to 4,096; by default 128. One topic can have
    /// half of them.
    pub handled: u32,
    /// The number of topics that this node can answer: 1 to 1,024; by default 32.
    pub topics: u32,
    /// The size of each of three buffers: for questions that are being sent, for answers that are being sent, and for
    /// payloads that are arriving. 64 KiB to 1 GiB; by default 80 KiB.
    pub bytes: u32,
}

impl Default for QuestionLimits {
    fn default() -> Self {
        Self { asked: 128, awaited: 1_024, handled: 128, topics: 32, bytes: 80 << 10 }
    }
}

impl QuestionLimits {
    /// The room for the topics that begin with `bruit.`.
    pub(crate) const RESERVED: Self = Self { asked: 16, awaited: 1_024, handled: 32, topics: 16, bytes: 66 << 10 };

    /// Checks that each limit is in its range.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let bounds = [
            ("questions.asked", self.asked, 1, 4_096),
            ("questions.awaited", self.awaited, 16, 1 << 20),
            ("questions.handled", self.handled, 2, 4_096),
            ("questions.topics", self.topics, 1, 1_024),
            ("questions.bytes", self.bytes, QUESTION_PAYLOAD_MAX as u64, 1 << 30),
        ];
        bounds.into_iter().try_for_each(|(field, got, min, max)| in_range(field, got.into(), min, max))
    }
}

/// The maximum number of helpers that a probe asks at once: members that ping a silent target for the prober. This is
/// the upper bound of [`Config::helpers`](crate::Config::helpers).
pub const HELPERS_MAX: usize = 8;
/// The upper bound of [`Config::direct_pings`](crate::Config::direct_pings), the number of pings that a probe sends to
/// its target itself.
pub const DIRECT_PINGS_MAX: u32 = 3;
/// The maximum number of times that one probe asks other members to ping its target. This is the upper bound of
/// [`Config::helper_rounds`](crate::Config::helper_rounds).
pub const HELPER_ROUNDS_MAX: u32 = 2;
/// The maximum number of peers to which a gossip round sends. This is the upper bound of
/// [`Config::fanout`](crate::Config::fanout).
pub const FANOUT_MAX: usize = 16;
/// The maximum number of accusers that a node stores for one suspicion. The first one begins the suspicion, and the
/// others confirm it. So [`Config::confirmations`](crate::Config::confirmations) must be lower.
pub const ACCUSERS_MAX: usize = 8;

/// The maximum number of times that an update can be sent.
pub const SENDS_MAX: u32 = TRANSMISSIONS_MAX;

/// The maximum number of peers to which a member forwards an urgent rumor at once.
pub const DEGREE_MAX: usize = FANOUT_MAX;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_of_members_has_limits() {
        for (members, accepted) in [(0, false), (2, true), (1 << 20, true), ((1 << 20) + 1, false), (u32::MAX, false)] {
            assert_eq!(Limits::for_members(members).check().is_ok(), accepted, "{members} members");
        }
    }
}
