//! Errors, by who has caused them: the sender of a datagram ([`DropReason`]), the caller of a method ([`Refusal`]) or
//! the operator ([`ConfigError`]).

use core::fmt;

use super::enums::{Class, MergeRule, closed_enum};

closed_enum! {
    /// The reason for which a datagram was dropped. The cause lies with its sender or the network, so a drop is counted
    /// by reason and never returned as an error. A dropped datagram changes neither the member table nor the data of
    /// the node. The node may answer it, for example to ask an unknown sender for an introduction.
    ///
    /// `UnknownVersion`, `NotRunning`, `NoRoom`, `OverBudget` and `BadCookie` can also be reasons to drop a single section
    /// of an authentic datagram. So can `UnknownSender`, if the section is a request that only members may send. The other
    /// sections of that datagram are processed.
    DropReason {
        /// The datagram is shorter than a header and its checksum.
        Short = "short",
        /// The datagram is longer than 8,900 bytes, the most that any node sends.
        Long = "long",
        /// The first byte is not bruit's magic number.
        NotBruit = "not_bruit",
        /// The datagram has a protocol version that this build does not support.
        UnknownVersion = "unknown_version",
        /// The header names a protection suite (checksum or encryption) that this node does not support.
        UnknownSuite = "unknown_suite",
        /// Flags or reserved bytes that must be zero are not zero.
        ReservedBits = "reserved_bits",
        /// The datagram comes from a cluster with another label.
        WrongCluster = "wrong_cluster",
        /// The datagram was sent by this node itself.
        FromSelf = "from_self",
        /// The sender is not in the member table, and the datagram has no introduction (the sender's full boot id).
        /// This node asks the sender to introduce itself. The reason is also used if the checksum of a member's first
        /// datagram is wrong. The checksum covers a packet counter of which the header has only the lower half, so this
        /// node may have guessed the upper half wrongly.
        UnknownSender = "unknown_sender",
        /// The datagram has no introduction, and the member table holds another instance of the sender: an earlier or
        /// later process with the same name. This node asks the sender to introduce itself.
        SenderOtherLife = "sender_other_life",
        /// The datagram is addressed to another instance of this node (an earlier or later process with the same name),
        /// or to another node that used this address.
        OtherLife = "other_life",
        /// The checksum is wrong: the datagram was damaged, or it was made for another cluster label or for another
        /// instance of the sender or receiver.
        Corrupt = "corrupt",
        /// A section is truncated, or its length does not match its kind and its number of records.
        BadSection = "bad_section",
        /// A record in a section holds an invalid value, such as an unknown state, or a name that does not hash to its
        /// id.
        BadRecord = "bad_record",
        /// The header lacks the receiver's boot id, although the datagram holds more than an introduction of its
        /// sender.
        Unbound = "unbound",
        /// This node has not begun to join yet, or has left the cluster. For a section: this node is not a member and
        /// cannot do what the section asks for.
        NotRunning = "not_running",
        /// The outbox had no room for the answer, or the table of indirect probes for other members is full.
        NoRoom = "no_room",
        /// The budget for answers to nodes that are not members is spent, see
        /// [`Config::strangers_per_second`](crate::Config::strangers_per_second).
        OverBudget = "over_budget",
        /// The request has a cookie (an address validation token) that this node has not recently issued to that
        /// address.
        BadCookie = "bad_cookie",
    }
}

/// An operation that the node refuses. It has had no effect, unless the variant says otherwise. The message says what
/// the caller can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum Refusal {
    /// The node has left or is leaving; start a new one to come back.
    NotRunning,
    /// The member table has no member with this id.
    UnknownMember,
    /// Only a member that is dead or in an unreachable zone can be removed, and this one is up.
    StillAlive,
    /// Some members do not answer, but have not been declared dead yet. Removing the missing members would leave them out.
    NotDeadYet,
    /// All members count as up, so there are no missing ones to remove. A failure takes some seconds to be noticed.
    NoneMissing,
    /// New seats need not be forced: the node sees a majority of the voters, or they are agreeing on their first seats.
    SeatsNotLost,
    /// New seats cannot be forced, because the node sees no voter, or declares none.
    NoVoterIsUp,
    /// The list of addresses to join through is full, and none of them can be replaced yet. If several addresses were
    /// passed, those before the first one without room were added.
    TooManySeeds {
        /// The limit: [`Limits::seeds`](crate::Limits::seeds).
        max: u32,
    },
    /// The node has not joined yet.
    NotJoined,
    /// The node is a member, but not [ready](crate::Node::is_ready): it may lack shared keys of its cluster.
    NotReady,
    /// The node may still lack the result or the input of a fold, so it cannot unset a counter, a
    /// set, a maximum or a minimum yet.
    BehindFold,
    /// The payload is longer than a rumor may be.
    PayloadTooLong {
        /// The length of the payload in bytes.
        got: usize,
        /// The limit in bytes: [`Limits::rumor_payload`](crate::Limits::rumor_payload), or
        /// [`Limits::rumor_bytes`](crate::Limits::rumor_bytes) if that is lower.
        max: usize,
    },
    /// Backpressure: the node has published as much as it may before most members confirm it, or before its own
    /// subscribers have read it. A minority of slow members does not cause this.
    RumorsWait {
        /// The class of the refused rumor.
        class: Class,
        /// The number of this node's rumors that most members have not confirmed yet.
        retained: u32,
    },
    /// The node has as many subscribers as it can have.
    TooManySubscribers {
        /// The limit.
        max: u32,
    },
    /// The node has as many workers as it can have.
    TooManyWorkers {
        /// The limit.
        max: u32,
    },
    /// The list of subscribed topics is full.
    TooManyTopics {
        /// The limit: [`Limits::topics`](crate::Limits::topics).
        max: u32,
    },
    /// The key or the name of an average is empty or too long, or a key prefix is longer than a key may be.
    KeyLength {
        /// The length of the key or prefix in bytes.
        got: usize,
        /// The maximum length of a key in bytes.
        max: usize,
    },
    /// The key begins with a zero byte. Such keys are reserved for the library. The short calls of a handle,
    /// such as `set`, also refuse keys that begin with `bruit.`.
    ReservedKey,
    /// The label of the cluster has a control character.
    BadLabel,
    /// The value is longer than this node may write.
    ValueTooLong {
        /// The length of the value in bytes.
        got: usize,
        /// The maximum length in bytes for a value of this key.
        max: usize,
    },
    /// The key to remove does not exist.
    NoSuchKey,
    /// The store of replicated state has no room for the write.
    StateFull {
        /// The name of the limit that is reached.
        what: &'static str,
        /// The maximum that the limit `what` permits.
        max: u32,
    },
    /// The shared key has another merge rule than the one that was requested, or its rule does not permit the
    /// operation.
    OtherRule {
        /// The merge rule of the shared key. It decides how concurrent writes are combined.
        rule: MergeRule,
    },
    /// The write would make the shared counter overflow 64 bits.
    CounterOverflow,
    /// The value is no number, and its key is a maximum or a minimum of numbers. Or the number that this node should contribute
    /// to an average is not finite, or above 1e30 in magnitude.
    NotANumber,
    /// This node already averages as many numbers as it has room for.
    TooManyAverages {
        /// The limit: [`Limits::averages`](crate::Limits::averages).
        max: u32,
    },
    /// The list of watched key prefixes is full.
    TooManyWatches {
        /// The limit: [`Limits::watches`](crate::Limits::watches).
        max: u32,
    },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRunning => f.write_str("the node has left; start a new one to come back"),
            Self::UnknownMember => f.write_str("no member has this id; list the members to see their ids"),
            Self::NotDeadYet => {
                f.write_str("some members do not answer, but are not declared dead yet; try again when they are")
            }
            Self::NoneMissing => f.write_str(
                "no member is missing, so none was removed; if some have just failed, try again when they are declared dead",
            ),
            Self::SeatsNotLost => f.write_str(
                "the node sees a majority of the voters, or they are still agreeing on their first seats; if some have just \
                 failed, try again when they are declared dead",
            ),
            Self::NoVoterIsUp => {
                f.write_str("the node sees no voter that could take a seat; declare the voters, and start one of them")
            }
            Self::StillAlive => f.write_str(
                "the member is not dead, and only dead members can be removed; let it leave, or stop it first",
            ),
            Self::TooManySeeds { max } => {
                write!(f, "the list of seeds is full: it holds {max}; give fewer addresses, or raise limits.seeds")
            }
            Self::BehindFold => {
                f.write_str("the node has not caught up with a fold of the shared keys yet; try again shortly")
            }
            Self::NotReady => f.write_str(
                "the node is not ready: it may lack shared keys of its cluster; wait until it is, or use another member; \
                 if its store is full, unset keys",
            ),
            Self::NotJoined => f.write_str("the node has not joined the cluster yet; try again when it has"),
            Self::PayloadTooLong { got, max } => {
                write!(
                    f,
                    "the payload has {got} bytes, and the limit is {max}; shorten it, or raise limits.rumor_payload"
                )
            }
            Self::RumorsWait { class, retained: 0 } => write!(
                f,
                "the {} rumor is refused: the store is full, and its oldest rumor still has to be sent; publish more \
                 slowly, or raise limits.rumors, limits.rumor_bytes or bytes_per_second",
                class.name()
            ),
            Self::RumorsWait { class, retained } => write!(
                f,
                "the {} rumor is refused: most members have not confirmed the last {retained} rumors yet, because they \
                 or the links to them are slower than this publisher; publish more slowly, or try again",
                class.name()
            ),
            Self::TooManyWorkers { max } => write!(f, "the node has {max} workers, which is the most; make one for each thread, and keep it"),
Self::TooManySubscribers { max } => {
                write!(f, "the node has {max} subscribers, which is the most; drop one, or let one take several topics")
            }
            Self::KeyLength { got, max } => write!(f, "the key has {got} bytes; it can have 1 to {max}"),
            Self::ReservedKey => {
                f.write_str("keys that begin with a zero byte or with `bruit.` are reserved; choose another key")
            }
            Self::BadLabel => f.write_str("the label of the cluster has a control character; remove it"),
            // No setting raises the limit of an element of a set.
            Self::ValueTooLong { got, max: 255 } => {
                write!(f, "the value has {got} bytes, and the limit for this key is 255; shorten it")
            }
            Self::ValueTooLong { got, max } => write!(
                f,
                "the value has {got} bytes, and the limit for this key is {max}; shorten it, or raise \
                 limits.state_value"
            ),
            Self::NoSuchKey => f.write_str("there is no such key; list the keys to see which exist"),
            Self::StateFull { what, max } => {
                write!(
                    f,
                    "there is no room for another key: {what} is {max}; remove some keys, or raise this limit at every \
                     node; each writer of a shared key takes room of its own"
                )
            }
            Self::OtherRule { rule } => write!(
                f,
                "the key has the merge rule {}, and this write needs another one; unset the key first, or use a write \
                 that fits its rule",
                rule.name()
            ),
            Self::CounterOverflow => f.write_str("the counter would overflow 64 bits; unset it to start again from 0"),
            Self::NotANumber => f.write_str(
                "the value must be a plain number, such as 12.5: a maximum or minimum of numbers takes no text, and an \
                 average takes only a finite number of at most 1e30 in magnitude",
            ),
            Self::TooManyAverages { max } => {
                write!(
                    f,
                    "this node already averages {max} numbers, which is its limit; raise limits.averages at every node"
                )
            }
            Self::TooManyWatches { max } => {
                write!(f, "{max} key prefixes are already watched, which is the limit; raise limits.watches")
            }
            Self::TooManyTopics { max } => {
                write!(
                    f,
                    "{max} topics are already subscribed to, which is the limit; raise limits.topics, or subscribe to \
                     all topics"
                )
            }
        }
    }
}

impl core::error::Error for Refusal {}

/// An invalid configuration. The variants carry the values that the operator needs to correct it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ConfigError {
    /// A value is out of range.
    OutOfRange {
        /// The name of the field.
        field: &'static str,
        /// The configured value, in the field's unit (durations in nanoseconds).
        got: u64,
        /// The smallest permitted value.
        min: u64,
        /// The largest permitted value.
        max: u64,
    },
    /// Two values contradict each other: `less` must be at most `more`.
    Contradiction {
        /// The name of the field that must not be higher than `more`.
        less: &'static str,
        /// The value of the field `less`, in the field's unit (durations in nanoseconds).
        less_is: u64,
        /// The name of the field that must not be lower than `less`.
        more: &'static str,
        /// The value of the field `more`, in the same unit as `less_is`.
        more_is: u64,
    },
    /// A value is not a multiple of the required number.
    NotAMultiple {
        /// The name of the field.
        field: &'static str,
        /// The configured value.
        got: u64,
        /// The value must be a multiple of this number.
        of: u64,
    },
    /// The address that was configured for this node cannot receive datagrams: it is unspecified, multicast or
    /// broadcast, or its port is 0.
    UnusableAddress(core::net::SocketAddr),
    /// Name, zone and tags together are longer than a profile may be.
    ProfileTooLong {
        /// The total length of name, zone and tags in bytes.
        got: usize,
        /// The limit in bytes: [`Limits::profile_bytes`](crate::Limits::profile_bytes).
        max: usize,
    },
    /// A name, label, zone or tag is empty, too long, or contains a control character. The value says which of these
    /// texts it is.
    BadText(&'static str),
    /// The parameters have no key, and do not say [`unsealed`](crate::Params::unsealed).
    NoKey,
    /// The system refuses the memory that the node needs.
    OutOfMemory {
        /// The memory that the node needs, in bytes.
        bytes: usize,
        /// The names of the fields that decide the greatest part of it.
        fields: &'static [&'static str],
    },
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange { field, got, min, max } => {
                let [got, min, max] = [got, min, max].map(|value| FieldValue(field, *value));
                write!(f, "{field} is {got}; it can be {min} to {max}")
            }
            Self::Contradiction { less, less_is, more, more_is } => {
                let (less_is, more_is) = (FieldValue(less, *less_is), FieldValue(more, *more_is));
                write!(f, "{less} ({less_is}) is above {more} ({more_is}); lower the first or raise the second")
            }
            Self::NotAMultiple { field, got, of } => write!(f, "{field} is {got}; it must be a multiple of {of}"),
            Self::UnusableAddress(addr) => {
                write!(f, "other nodes cannot send to {addr}; give the address and port at which they reach this node")
            }
            Self::ProfileTooLong { got, max } => {
                write!(
                    f,
                    "name, zone and tags have {got} bytes together, and the limit is {max}; shorten the tags, or raise \
                     limits.profile_bytes"
                )
            }
            Self::BadText(what) => {
                write!(f, "{what} is empty, too long, or contains a control character")
            }
            Self::NoKey => f.write_str(
                "the node has no key; call `Params::with_default_key` or `Params::with_sealing`, which need the feature \
                 `seal`, or let anybody join with `Params::unsealed`",
            ),
            Self::OutOfMemory { bytes, fields } => {
                let (megabytes, fields) = (bytes / 1_000_000, fields.join(" or "));
                write!(
                    f,
                    "the system refuses the {megabytes} MB of memory that these limits need; lower {fields}, or give the \
                     process more memory"
                )
            }
        }
    }
}

impl core::error::Error for ConfigError {}

/// The configuration fields that hold durations.
const DURATION_FIELDS: [&str; 24] = [
    "probe_interval",
    "ack_floor",
    "ack_prior",
    "ack_ceiling",
    "pause_to_forgive",
    "lag_tolerance",
    "gossip_interval",
    "gossip_phase",
    "revive_interval",
    "hello_interval",
    "cold_start_wait",
    "conflict_wait",
    "rumor_retention",
    "tombstone_retention",
    "down_retention",
    "fence_ttl",
    "fast_interval",
    "3 * fast_interval",
    "fast_silence",
    "options.spin",
    "stable_for",
    "gone_for",
    "zones.interval",
    "zones.down_after",
];

/// The value of a configuration field, for a message. A duration is printed in the largest unit that gives a whole
/// number.
struct FieldValue<'a>(&'a str, u64);

impl fmt::Display for FieldValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [(u64, &str); 7] = [
            (86_400_000_000_000, "d"),
            (3_600_000_000_000, "h"),
            (60_000_000_000, "min"),
            (1_000_000_000, "s"),
            (1_000_000, "ms"),
            (1_000, "us"),
            (1, "ns"),
        ];
        let Self(field, value) = *self;
        if !DURATION_FIELDS.contains(&field) {
            return value.fmt(f);
        }
        match UNITS.iter().find(|(unit, _)| value >= *unit && value % unit == 0) {
            Some((unit, name)) => write!(f, "{}{name}", value / unit),
            None => f.write_str("0s"),
        }
    }
}

/// Returns an error if `got` is outside `min..=max`.
pub(crate) fn in_range(field: &'static str, got: u64, min: u64, max: u64) -> Result<(), ConfigError> {
    if (min..=max).contains(&got) { Ok(()) } else { Err(ConfigError::OutOfRange { field, got, min, max }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_name_the_settings_that_help() {
        let long = Refusal::ValueTooLong { got: 2_000, max: 1_024 }.to_string();
        assert!(long.ends_with("or raise limits.state_value"), "long values travel in pieces: {long}");
        let full = Refusal::RumorsWait { class: Class::Bulk, retained: 64 }.to_string();
        assert!(full.contains("have not confirmed the last 64 rumors"), "{full}");
    }
}
