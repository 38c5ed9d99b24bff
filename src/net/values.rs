//! The public types that a [`Handle`](super::Handle) returns. They are owned copies, and do not refer to the memory of
//! the event loop.

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use crate::config::{Config, FastSuspicion, Limits, Params, Voters, ZoneLink, ZoneLinks};
use crate::events::StateRef;
use crate::measure::Summary;
use crate::members::ZoneTraffic;
use crate::net::options::Options;
use crate::net::system;
use crate::questions::Unanswered;
use crate::state::{Coverage, Stamp};
use crate::text::named_variants;
use crate::types::{
    BootId, Class, DropReason, Excerpt, Incarnation, MergeRule, Name, NodeId, Phase, RumorId, Topic, debug_with_excerpt,
};
use crate::wire::{Kind, Progress, State};

/// A rumor with its payload. The reader owns this copy.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rumor {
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
    pub payload: Vec<u8>,
}

debug_with_excerpt! { Rumor, "Rumor" { id, topic, class, age, hops; payload } }

/// A rumor, or a report that rumors were lost or that all requested ones were delivered again. The reader gets those of
/// one [event loop](crate::net::Loops) in the order in which they occur.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Delivery {
    /// A rumor.
    Rumor(Rumor),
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

/// A zone as the node sees it.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Zone {
    /// The name of the zone. Empty for the members that are in no zone.
    pub name: String,
    /// The number of members of the zone that are alive. In its own zone, the node counts too.
    pub alive: u32,
    /// The number of members of the zone that are suspected.
    pub suspect: u32,
    /// The number of members of the zone that are dead.
    pub dead: u32,
    /// If the zone cannot be reached: the number of members that are down only for this reason. `dead` leaves them out.
    pub unreachable: u32,
    /// The time for which the zone has been unreachable; `None` if it can be reached.
    pub unreachable_for: Option<Duration>,
    /// If the zone answers other members but not the node: the member that has last reached it for the node.
    #[cfg_attr(feature = "serde", serde(default))]
    pub through: Option<Name>,
    /// The members to which the node sends what it publishes and writes, so that they pass it on in the zone. Empty for
    /// the node's own zone, and for zones with which the node exchanges data as with its own.
    pub bridges: Vec<Name>,
    /// The traffic of the node with the zone.
    pub traffic: ZoneTraffic,
}

/// The way in which datagrams are received and sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IoMode {
    /// One system call carries many datagrams.
    Mmsg,
    /// One system call carries one datagram: the options ask for it, or the kernel refuses more.
    Single,
}

impl IoMode {
    /// The name under which the mode is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Mmsg => "mmsg",
            Self::Single => "single",
        }
    }
}

/// The use of one of the limits in [`Limits`], for example how many slots for members are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Usage {
    /// The name of the limit in [`Limits`].
    pub name: &'static str,
    /// The number of slots or bytes in use.
    pub used: u32,
    /// The limit: the maximum number of slots or bytes.
    pub max: u32,
}

/// The identity of a node, its health, and how full its tables and queues are.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Info {
    /// The node's name.
    pub name: Name,
    /// The node's id.
    pub id: NodeId,
    /// The boot id of the node's present instance: one run of a process under this name.
    pub boot: BootId,
    /// The label of the node's cluster.
    pub cluster: String,
    /// The node's zone; may be empty.
    pub zone: String,
    /// The address that the node advertises: the other members send to it.
    pub addr: SocketAddr,
    /// The address that the socket is bound to.
    pub local_addr: SocketAddr,
    /// The phase of the node (for example joining, joined or leaving), as of the event loop's last round.
    pub phase: Phase,
    /// The local health score of Lifeguard, after the event loop's last round; 0 is healthy.
    pub health: u32,
    /// A checksum of the member table (its fingerprint), as of the event loop's last round. It covers only changes that
    /// are old enough to have reached all members, so it should be equal on all of them.
    pub membership_fingerprint: u64,
    /// A checksum of the replicated state (its fingerprint), as of the event loop's last round. It covers only writes
    /// that are old enough to have reached all members, so it should be equal on all of them.
    pub state_fingerprint: u64,
    /// The time since the node was created.
    pub uptime: Duration,
    /// The time since the event loop's last round. Even a node that has nothing to do has several rounds a second, so a
    /// value of many seconds means that the loop hangs.
    pub since_last_round: Duration,
    /// The use of each limit of the node, for example of its slots for members.
    pub limits: Vec<Usage>,
    /// The memory allocated at start for the node, the event loop's buffers, its queues and the snapshot, in bytes.
    pub memory_bytes: usize,
    /// The way in which datagrams are received and sent.
    pub io: IoMode,
    /// The receive buffer that the kernel granted, in bytes.
    pub recv_buffer: usize,
    /// The send buffer that the kernel granted, in bytes.
    pub send_buffer: usize,
    /// The age of the values in `limits`. It is near zero unless the event loop hangs or has ended.
    pub age: Duration,
}

/// The distribution of one measured quantity, with its name and unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Figure {
    /// The name of the measured quantity.
    pub name: &'static str,
    /// The unit of the measured values.
    pub unit: &'static str,
    /// The number of measured values, the lowest, the highest, and some quantiles.
    pub summary: Summary,
}

/// A histogram of a measured duration since the start: the number of measurements in each range. Monitoring systems can
/// add up the counts of several nodes, and subtract earlier counts from later ones.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Ranges {
    /// The name of the measured quantity, as in [`Figure::name`].
    pub name: &'static str,
    /// The upper bound of each range, and the number of durations between the previous bound and this one. A bound is
    /// accurate to within 1 %.
    pub counts: Vec<(Duration, u64)>,
    /// The number of durations above the last bound.
    pub longer: u64,
    /// The sum of all durations, accurate to within 1 %.
    pub sum: Duration,
}

impl Ranges {
    /// Adds the measurements of another event loop that works for the same node.
    pub(crate) fn add(&mut self, other: &Self) {
        self.counts.iter_mut().zip(&other.counts).for_each(|((_, all), (_, some))| *all += some);
        self.longer += other.longer;
        self.sum += other.sum;
    }
}

/// A suspected member, and the members that accuse it.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Suspicion {
    /// The name of the suspect.
    pub suspect: Name,
    /// The names of the members that accuse the suspect. An accuser is missing if the node does not know its name.
    pub accusers: Vec<Name>,
}

/// Everything counted and measured since the start, as of one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Stats {
    /// The time since the event loop published these counters and histograms. It is near zero unless the loop hangs or
    /// has ended.
    pub age: Duration,
    /// The counters of the node; see [`Counters`](crate::Counters).
    #[cfg_attr(feature = "serde", serde(serialize_with = "crate::text::serde_forms::as_map"))]
    pub counters: Vec<(&'static str, u64)>,
    /// The number of received datagrams that the node dropped, by reason.
    #[cfg_attr(feature = "serde", serde(serialize_with = "crate::text::serde_forms::as_map"))]
    pub drops: Vec<(DropReason, u64)>,
    /// The number of messages received, by kind. A datagram can contain several messages.
    #[cfg_attr(feature = "serde", serde(serialize_with = "crate::text::serde_forms::as_map"))]
    pub received: Vec<(Kind, u64)>,
    /// The number of messages sent, by kind. A datagram can contain several messages.
    #[cfg_attr(feature = "serde", serde(serialize_with = "crate::text::serde_forms::as_map"))]
    pub sent: Vec<(Kind, u64)>,
    /// The counters of the event loop: system calls, and datagrams that the kernel refused or dropped.
    #[cfg_attr(feature = "serde", serde(serialize_with = "crate::text::serde_forms::as_map"))]
    pub io: Vec<(&'static str, u64)>,
    /// The distributions of everything that the node and its event loop measure.
    pub histograms: Vec<Figure>,
}

/// The present settings of a node. This is for the crate `bruit-agent`, and no stable part of the library.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setup {
    /// The parameters of the protocol.
    pub config: Config,
    /// The capacities of tables and queues.
    pub limits: Limits,
    /// The options of the socket and the event loop.
    pub options: Options,
    /// The number of event loops.
    pub loops: usize,
    /// The links between zones.
    pub zone_links: ZoneLinks,
    /// The declared voters.
    pub voters: Option<Voters>,
    /// The time for which a vote for the fence counts, if the node has a fence.
    pub fence_ttl: Option<Duration>,
    /// The settings of fast suspicion, if the node has it.
    pub fast_suspicion: Option<FastSuspicion>,
}

impl Setup {
    pub(crate) fn new(params: &Params, options: &Options) -> Self {
        Self {
            config: params.config.clone(),
            limits: params.limits.clone(),
            options: options.clone(),
            loops: 1,
            zone_links: params.zone_links.clone(),
            voters: params.voters.clone(),
            fence_ttl: params.fence.as_ref().map(|fence| fence.ttl.into()),
            fast_suspicion: params.fast_suspicion(),
        }
    }

    /// Returns the key and the value of the tag that voters have.
    #[must_use]
    pub fn voter_tag(&self) -> Option<(&str, &str)> {
        self.voters.as_ref()?.tag()
    }

    /// Returns the pairs of zones that have settings of their own.
    #[must_use]
    pub fn zone_pairs(&self) -> &[(Name, Name, ZoneLink)] {
        self.zone_links.pairs()
    }
}

named_variants! {
    IoMode, "I/O mode", [IoMode::Mmsg, IoMode::Single];
}

/// Prints the id and the beginning of the payload.
impl fmt::Display for Rumor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rumor {}: {:?}", self.id, Excerpt(&self.payload))
    }
}

impl fmt::Display for Delivery {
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

/// Prints the name of the limit and its use, for example `members: 3 of 1024`.
impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of {}", self.name, self.used, self.max)
    }
}
