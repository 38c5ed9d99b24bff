//! The public types that a [`Handle`](super::Handle) returns. They are owned copies, and do not refer to the memory of
//! the event loop.

mod monitoring;

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

pub use monitoring::{Figure, Info, IoMode, Ranges, Setup, Stats, Suspicion, Usage, Zone};

use crate::events::StateRef;
use crate::net::system;
use crate::questions::Unanswered;
use crate::state::{Coverage, Stamp};
use crate::types::{BootId, Class, Excerpt, Incarnation, MergeRule, Name, NodeId, RumorId, Topic, debug_with_excerpt};
use crate::wire::{Progress, State};

/// A rumor with its payload. The reader owns this copy, or borrows it from a [`Subscriber`](crate::net::Subscriber).
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rumor<P = Vec<u8>> {
    /// The id by which the whole cluster knows the rumor.
    pub id: RumorId,
    /// The topic on which the rumor was published.
    pub topic: Topic,
    /// The class with which the rumor was published. It decides how urgently the rumor spreads.
    pub class: Class,
    /// The age of the rumor when it arrived, or when it was delivered again. The rumor may be older than this, because
    /// the time that it spent on the network is known only in part. Zero means that the age is not known.
    pub age: Duration,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin.
    pub hops: u8,
    /// The payload.
    pub payload: P,
}

impl<P: AsRef<[u8]>> fmt::Debug for Rumor<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, topic, class, age, hops, payload } = self;
        let mut fields = f.debug_struct("Rumor");
        fields.field("id", id).field("topic", topic).field("class", class).field("age", age).field("hops", hops);
        fields.field("payload", &Excerpt(payload.as_ref())).finish()
    }
}

/// A rumor, or a report that rumors were lost or that all requested ones were delivered again. The reader gets those of
/// one [event loop](crate::net::Loops) in the order in which they occur.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Delivery<P: AsRef<[u8]> = Vec<u8>> {
    /// A rumor.
    Rumor(Rumor<P>),
    /// Rumors of one origin that will never arrive, because no member has them any more.
    Lost {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the first lost rumor.
        from: u64,
        /// The sequence of the last lost rumor.
        to: u64,
    },
    /// Deliveries were lost at this point because they were not read in time. [`Handle::reread`](crate::net::Handle::reread)
    /// delivers those that are still retained.
    Resync {
        /// The number of lost deliveries.
        lost: u64,
    },
    /// Everything that [`Handle::reread`](crate::net::Handle::reread) asked for has been delivered.
    Reread {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the last retained rumor; 0 when none was retained.
        to: u64,
    },
}

impl Delivery<&[u8]> {
    /// Returns the delivery with a copy of the payload.
    #[must_use]
    pub fn into_owned(self) -> Delivery {
        self.copied_into(&mut Vec::new())
    }

    /// Like [`Self::into_owned`], but the copy takes the memory of `spare`.
    #[inline]
    pub(crate) fn copied_into(self, spare: &mut Vec<u8>) -> Delivery {
        match self {
            Self::Rumor(Rumor { id, topic, class, age, hops, payload: borrowed }) => {
                let mut payload = core::mem::take(spare);
                payload.clear();
                payload.extend_from_slice(borrowed);
                Delivery::Rumor(Rumor { id, topic, class, age, hops, payload })
            }
            Self::Lost { origin, boot, from, to } => Delivery::Lost { origin, boot, from, to },
            Self::Resync { lost } => Delivery::Resync { lost },
            Self::Reread { origin, boot, to } => Delivery::Reread { origin, boot, to },
        }
    }
}

/// The outcome of a question at one member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The name of the member.
    pub from: Name,
    /// The member's answer, or the reason why there is none.
    pub result: Result<Vec<u8>, Unanswered>,
}

/// One key of one owner, with its value. The reader owns this copy.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Value {
    /// The member that owns the key.
    pub owner: NodeId,
    /// The generation of the owner that wrote the value. An owner begins a new generation when it restarts.
    pub life: u32,
    /// The sequence number of the write among all writes that the owner has made in the generation `life`.
    pub version: u64,
    /// The key.
    pub key: Vec<u8>,
    /// The value of the key. If the key is shared, these bytes are encoded, and
    /// [`Handle::shared`](crate::net::Handle::shared) decodes them.
    pub value: Vec<u8>,
    /// The class of the write: how urgently the change spreads.
    pub class: Class,
    /// Whether the other members keep the key after its owner has left or died.
    pub durable: bool,
    /// Whether the value is the owner's contribution to a shared key, and not the value of a key that only the owner
    /// writes.
    pub shared: bool,
    /// The time since the write. This is only a lower bound if the write was already old when this node received it,
    /// because only recent writes are sent with their age.
    pub age: Duration,
    /// The time to live, counted from the write. `None` when the value holds until it is changed.
    pub ttl: Option<Duration>,
}

debug_with_excerpt! { Value, "Value" { owner, life, version, class, durable, shared, age, ttl; key, value } }

/// A shared key: its merged value, and the values that the writers have contributed to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SharedKey {
    /// The rule that merges concurrent writes.
    pub rule: MergeRule,
    /// The merged value.
    pub value: Merged,
    /// The contributions that this node has received, one for each writer, sorted by writer.
    pub contributions: Vec<Contributed>,
}

/// The merged value of all contributions to a shared key.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Merged {
    /// The key has no value.
    Absent,
    /// The value, if the key holds neither a counter nor a set.
    Bytes(Vec<u8>),
    /// The sum of a counter.
    Number(i64),
    /// The elements of a set, sorted, without duplicates.
    Set(Vec<Vec<u8>>),
    /// A conflict: concurrent writes that no later write has replaced. These are the contributions whose field
    /// [`Contributed::dominated`] is `false`.
    Conflict,
}

impl fmt::Debug for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("Absent"),
            Self::Bytes(bytes) => f.debug_tuple("Bytes").field(&Excerpt(bytes)).finish(),
            Self::Number(number) => f.debug_tuple("Number").field(number).finish(),
            Self::Set(elements) => {
                f.write_str("Set")?;
                f.debug_set().entries(elements.iter().map(|element| Excerpt(element))).finish()
            }
            Self::Conflict => f.write_str("Conflict"),
        }
    }
}

/// The value that one writer has contributed to a shared key.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Contributed {
    /// The write that made this contribution.
    pub stamp: Stamp,
    /// Whether the writer has removed the value of the key instead of setting one.
    pub absent: bool,
    /// Whether the contribution no longer counts. Usually, another member has received it and then replaced it.
    pub dominated: bool,
    /// The time of the write by a hybrid clock, in milliseconds of wall time; 0 for a counter, a set, a maximum and a
    /// minimum.
    pub wall_ms: u64,
    /// The contributed bytes. In a [conflict](Merged::Conflict), a counter has the sum of all writers in decimal digits, and a set its
    /// elements, one in each line.
    pub said: Vec<u8>,
}

debug_with_excerpt! { Contributed, "Contributed" { stamp, absent, dominated, wall_ms; said } }

/// The answers of the members to a survey, which asks them up to which version they hold the writes of one owner.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Surveyed {
    /// The version that the survey asks for, and the number of members that hold it.
    pub coverage: Coverage,
    /// Each member that is up, this node first, with the version up to which it holds the writes of the owner. The
    /// progress is `None` for a member that has not answered yet.
    pub members: Vec<(NodeId, Option<Progress>)>,
}

/// A change of the watched keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Change {
    /// A key has a new value, or none any more.
    Changed(StateRef),
    /// Members have written a shared key concurrently, and its rule is [`MergeRule::Conflict`]. The key has several
    /// values until a member overwrites them.
    Conflict(StateRef),
    /// Changes were lost at this point because nobody read them in time. Read the watched keys again to get their
    /// present values.
    Resync {
        /// The number of lost changes.
        lost: u64,
    },
}

/// Tells whether a node belongs to the majority of the voters, and may act for the cluster. See [`Handle::fence`].
///
/// A fence is a deadline, and each check compares it with the clock. So a check is right in the first instruction after
/// the process was paused or the machine was suspended, even before the node itself has noticed. A check takes no lock.
/// It lasts some 30 ns, which is the time to read the clock.
///
/// The deadline of a `Fence` never changes, so an expired one never becomes valid again. Call [`Handle::fence`] anew
/// for each piece of work, and check that fence before each step that must not happen on two sides of a partition:
///
/// ```no_run
/// use bruit::{Config, Identity, Notice, Params, Voters, net};
/// # fn identity() -> Identity<'static> { unimplemented!() }
/// # fn rows() -> Vec<u32> { vec![] }
/// # fn archive(_: u32) {}
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// # let seeds = [];
/// let ttl = core::time::Duration::from_secs(3);
/// let params = Params::try_from(Config::default())?.with_fence(Voters::new(3).ok_or("at least one")?, ttl)?;
/// let node = net::start(params, &identity(), &seeds, &net::Options::default())?;
/// let fence = node.fence();
/// for row in rows() {
///     if !fence.is_valid() {
///         break; // this node may have lost contact to the majority, and another one may do the work
///     }
///     archive(row);
/// }
/// # Ok(())
/// # }
/// ```
///
/// A valid fence does not mean that no other node does the same work: all nodes of the majority hold one. If only one
/// of them may work at a time, let it claim the work, for example under a shared key. [`Notice::Released`] reports when
/// the work of a dead member can be claimed by others, and [`Handle::may_hold_fence`] tells that at any time.
///
/// The fence can expire between the check and the step that follows it. If a late step would do harm, its receiver has
/// to refuse it. So tell the receiver how much time is [left](Fence::remaining).
///
/// [`Handle::fence`]: crate::net::Handle::fence
/// [`Handle::may_hold_fence`]: crate::net::Handle::may_hold_fence
/// [`Notice::Released`]: crate::Notice::Released
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fence {
    /// The deadline, on the clock of `system::since_boot`.
    until: Duration,
}

impl Fence {
    pub(crate) const fn new(until: Duration) -> Self {
        Self { until }
    }

    /// Whether the node may still act for the cluster.
    #[must_use]
    pub fn is_valid(self) -> bool {
        system::since_boot() < self.until
    }

    /// Returns for how long the fence is still valid: zero if it is not valid any more.
    #[must_use]
    pub fn remaining(self) -> Duration {
        self.until.saturating_sub(system::since_boot())
    }
}

/// A member, as the node knew it when the member's record last changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The member's name.
    pub name: Name,
    /// The member's id.
    pub id: NodeId,
    /// The boot id of the member's present instance: one run of a process under this name.
    pub boot: BootId,
    /// The address at which the other members reach this one.
    pub addr: SocketAddr,
    /// The member's state in the view of this node. Members of an unreachable zone are [`State::Dead`] until the zone
    /// answers again. [`Handle::unreachable_members`](crate::net::Handle::unreachable_members) lists them.
    pub state: State,
    /// The member's incarnation.
    pub incarnation: Incarnation,
    /// The member's zone; may be empty.
    pub zone: String,
    /// The member's tags.
    pub tags: Vec<(String, String)>,
    /// The smoothed round-trip time to the member; `None` until the member has answered a ping of this node.
    pub rtt: Option<Duration>,
    /// Whether the member has answered this node since it last started or restarted. If not, this node knows the member
    /// only from claims of other members.
    pub verified: bool,
    /// Whether this is the record of the node itself.
    pub is_self: bool,
}

/// Prints the id and the beginning of the payload.
impl<P: AsRef<[u8]>> fmt::Display for Rumor<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rumor {}: {:?}", self.id, Excerpt(self.payload.as_ref()))
    }
}

impl<P: AsRef<[u8]>> fmt::Display for Delivery<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rumor(rumor) => rumor.fmt(f),
            Self::Lost { origin, boot, from, to } => {
                write!(f, "rumors {from} to {to} of {origin}.{boot:08x} are lost")
            }
            Self::Resync { lost } => write!(f, "rumors were lost, because they were not read in time: {lost}"),
            Self::Reread { origin, boot, to } => {
                write!(f, "the rumors of {origin}.{boot:08x} up to {to} have been delivered again")
            }
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Changed(changed) if changed.removed => write!(f, "{} of {} was removed", changed.key, changed.owner),
            Self::Changed(changed) => write!(f, "{} of {} has changed", changed.key, changed.owner),
            Self::Conflict(written) => write!(f, "{} was written concurrently", written.key),
            Self::Resync { lost } => write!(f, "changes were lost, because they were not read in time: {lost}"),
        }
    }
}

/// Prints the name, the address and the state, for example `web-1 at 10.0.0.7:4100 is alive`.
impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} is {}", self.name, self.addr, self.state)
    }
}

/// Prints a value as text, a number, or the elements of a set.
impl fmt::Display for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("no value"),
            Self::Bytes(bytes) => String::from_utf8_lossy(bytes).fmt(f),
            Self::Number(number) => number.fmt(f),
            Self::Set(elements) => {
                let elements = elements.iter().map(|element| String::from_utf8_lossy(element));
                f.debug_set().entries(elements).finish()
            }
            Self::Conflict => f.write_str("several values, which were written concurrently"),
        }
    }
}
