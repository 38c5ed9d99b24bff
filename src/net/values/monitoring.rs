//! The values that show how a node is doing: its settings, the use of its limits, its counters and its histograms.

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use crate::config::{Config, FastSuspicion, Limits, Params, Voters, ZoneLink, ZoneLinks};
use crate::measure::Summary;
use crate::members::ZoneTraffic;
use crate::net::options::Options;
use crate::text::named_variants;
use crate::types::{BootId, DropReason, Name, NodeId, Phase};
use crate::wire::Kind;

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

/// Prints the name of the limit and its use, for example `members: 3 of 1024`.
impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of {}", self.name, self.used, self.max)
    }
}
