//! Notices: conditions that an operator should know about, and that do not change the membership.

use core::fmt;
use core::net::SocketAddr;

use super::{Key, MemberRef};
#[cfg(feature = "net")]
use crate::config::Params;
use crate::seal::KeyId;
use crate::types::{BootId, Name, NodeId, Refusal, Span};

/// A condition that an operator may have to act on. Changes of the membership are reported as [`Event`](crate::Event)s
/// instead.
///
/// If the condition lasts, most notices are repeated, at growing intervals, so a lost one does no harm. The variants
/// that report a change are not repeated. Later versions may add variants: a `match` needs a wildcard arm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub enum Notice {
    /// This node is still joining, and none of its seeds has answered.
    NoSeedAnswers {
        /// The number of addresses that this node asks.
        asked: u32,
        /// The time for which this node has been joining.
        waited: Span,
    },
    /// This node is still joining, and one of its seeds has another cluster label.
    OtherCluster {
        /// The address of the node with the other label.
        at: SocketAddr,
    },
    /// A node speaks another version of the protocol, so this node refuses it. The two cannot be in one cluster.
    OtherProtocol {
        /// The address of that node.
        at: SocketAddr,
        /// Its version of the protocol, or 0 for a joining node of a version below 5.
        version: u8,
    },
    /// A node of this cluster seals its datagrams with a key that this node does not have. Both nodes report this. The
    /// one that cannot join, or is locked out, needs the cluster's key in its [`Keyring`](crate::seal::Keyring).
    UnknownKey {
        /// The address from which the datagram came.
        at: SocketAddr,
        /// The id of the key.
        key: KeyId,
    },
    /// A node of this cluster does not seal its datagrams, and this node accepts only sealed ones.
    Unsealed {
        /// The address from which the datagram came.
        at: SocketAddr,
    },
    /// This node has asked members to ping it at the address that it advertises, and no ping has arrived. Members that
    /// cannot reach this node will declare it dead again and again.
    Unreachable {
        /// The address that this node advertises.
        addr: SocketAddr,
        /// The address from which this node's datagrams arrive, if all members that were asked reported the same one.
        seen: Option<SocketAddr>,
        /// The number of members that reported the address `seen`.
        members: u32,
    },
    /// This node now advertises another address.
    AddressChanged {
        /// The former address.
        from: SocketAddr,
        /// The new address.
        to: SocketAddr,
    },
    /// This node now has other tags: see [`Node::set_tags`](crate::Node::set_tags). The other members report that it is
    /// [up](crate::Event::Up) again.
    TagsChanged,
    /// This node has refused data of a member, because a limit in this node's configuration is too small.
    SettingTooSmall {
        /// The name of the setting as in the configuration, such as `limits.state_keys`.
        setting: &'static str,
        /// The value of the setting at this node.
        ours: u64,
        /// The setting must be at least this high for the refused data to fit.
        needed: u64,
        /// The id of the member whose data was refused.
        member: NodeId,
        /// The name of that member, if this node knows it.
        name: Option<Name>,
    },
    /// A member has sent an impossible number, which this node has ignored. The member's memory may be defective, or
    /// the datagram may be forged. Correct members do not forward such data.
    Implausible {
        /// The impossible number: `incarnation` if a member would have restarted more than a million times since it was
        /// last heard of, `rumor` if it would have published more than four billion rumors, or `version` if it would
        /// have written more than a trillion keys.
        what: &'static str,
        /// The id of the member that has sent this.
        sender: NodeId,
        /// The name of that member, if this node knows it.
        name: Option<Name>,
        /// The address from which the datagram came.
        at: SocketAddr,
    },
    /// The path MTU to a member is below the configured datagram length. This node sends it shorter datagrams.
    NarrowPath {
        /// The name of the member.
        name: Name,
        /// The address at which the member receives.
        addr: SocketAddr,
        /// The length in bytes of the longest datagram that is known to arrive.
        arrives: u32,
        /// The `max_datagram` of this node.
        configured: u32,
        /// The length in bytes of a message that exceeds `arrives` and cannot be split, so that it does not reach the
        /// member. `None` if there was no such message.
        needed: Option<u32>,
    },
    /// A member is too slow for a stream of rumors, so the publisher no longer waits for it. It gets what its link carries,
    /// and is told of the rest. The member reports this, and so do those between it and the publisher.
    LeftBehind {
        /// The name of the member.
        name: Name,
        /// Whether it is this node.
        is_self: bool,
    },
    /// The [link](crate::LinkStats) to a member loses 5 % of the packets, or more. They are sent again, which takes time.
    LossyLink {
        /// The name of the member.
        name: Name,
        /// The share of the lost packets, in percent.
        percent: u8,
    },
    /// No member of another zone answers direct or indirect probes. The zone or the network to it may have failed.
    /// Until the zone answers again, this node shows its members as dead, with an
    /// [`Event::Failed`](crate::Event::Failed) for each of them. This is not gossiped to other members.
    ZoneUnreachable {
        /// The name of the zone.
        zone: Name,
        /// The number of its members that were up.
        members: u32,
    },
    /// A zone that was unreachable answers again.
    ZoneReachable {
        /// The name of the zone.
        zone: Name,
        /// The time for which nothing had arrived from the zone.
        after: Span,
    },
    /// The fence of this node has become valid, or is no longer valid. Only nodes that have [a
    /// fence](crate::Params::with_fence) report this and [`Notice::Released`].
    Fence {
        /// Whether the fence is valid now.
        valid: bool,
    },
    /// A member that is dead or has left holds no [fence](crate::Params::with_fence) any more, so others can take over
    /// its work. This notice follows each [`Event::Failed`](crate::Event::Failed) and
    /// [`Event::Left`](crate::Event::Left), once this node has a valid fence itself. It is omitted if the member comes
    /// back or is forgotten first.
    ///
    /// Every fence that any process of this name has held until now has expired, on this and all other nodes. The
    /// member may come back later and get a new fence. It must not go on with its former work then, because another
    /// member may have taken it over.
    Released(MemberRef),
    /// The system has refused to pin an event loop to a core (`Loops::pinned`). The loop runs on any core. Each event
    /// loop reports this once, when it starts.
    NotPinned {
        /// The number of the event loop among those of the node, counted from 0.
        event_loop: u32,
        /// The error code of the operating system. `None` on systems other than Linux, where no thread is pinned.
        os_error: Option<i32>,
    },
    /// The node has refused additions that a `net::Worker` had accepted, so they do not count. One notice stands for those
    /// of a second.
    AdditionsRefused {
        /// The key of the first one.
        key: Key,
        /// The reason for the first one.
        cause: Refusal,
        /// The number of refused writes. Each is the sum of one worker's additions to a key.
        writes: u64,
        /// The sum of all refused amounts.
        amount: i64,
    },
    /// The processor lacks instructions that the cipher needs, so encryption is many times slower. The event loop
    /// reports this once, when it starts.
    SlowCipher {
        /// The instructions: `AES` or `AVX`.
        lacks: &'static str,
    },
    /// A member refuses the datagrams of this node, and seals its own with another key that this node has. So this node
    /// now seals with that key. This notice is not repeated.
    KeyAdopted {
        /// The address of the member.
        at: SocketAddr,
        /// The id of the key.
        key: KeyId,
    },
    /// A member refuses the datagrams of this node, and seals its own with another key that this node has. This node
    /// does not adopt that key, because it has retired it, or its own side is the larger one. So the two stay apart.
    KeyRefused {
        /// The address of the member.
        at: SocketAddr,
        /// The id of the key with which the member seals.
        key: KeyId,
    },
    /// The user had no default key, so one was made for this node. Other hosts need a
    /// copy of its file. This notice is not repeated.
    KeyMade,
    /// The program has created this node a second ago, and has not called [`Node::join`](crate::Node::join). The node
    /// drops all datagrams until then. This notice is not repeated.
    JoinMissing,
    /// This node has no key, and joins without [`Node::set_secret`](crate::Node::set_secret). This notice is not repeated.
    SecretMissing,
    /// This node seals its datagrams, and its boot id is unsafe as a nonce. An attacker may be able to read and forge
    /// datagrams. Create each node with [`BootId::random`], and replace the keys.
    UnsafeBootId {
        /// The boot id of this node.
        boot: BootId,
        /// Whether a member remembers an earlier node with this id. Otherwise the id is evidently not random.
        reused: bool,
    },
    /// This node makes no progress towards being [ready](crate::Node::is_ready). The state may exceed its limits, or the
    /// members that hold it may be out of reach. The node goes on trying.
    StateIncomplete {
        /// The time for which this node has waited.
        waited: Span,
    },
    /// Another zone does not answer this node, but it answers other members. So its members stay up, and this node
    /// exchanges data with them through others, which takes longer.
    ZoneDetour {
        /// The name of the zone.
        zone: Name,
        /// A member that reaches the zone.
        through: Name,
        /// Whether that member is in this node's zone. If so, the fault is probably at this node's host.
        same_zone: bool,
    },
    /// A zone for which [`Notice::ZoneDetour`] was reported answers this node directly again.
    ZoneDirect {
        /// The name of the zone.
        zone: Name,
    },
    /// This node cannot store its state, for instance because the disk is full, read-only or hangs, or because the
    /// folder was deleted. It goes on working, and tries again. Until that succeeds, it confirms no write as stored.
    StoreFailed {
        /// The error code of the operating system, if there is one.
        os_error: Option<i32>,
        /// The number of attempts in succession that have failed.
        failures: u32,
    },
    /// This node has stored its state again, after [`Notice::StoreFailed`].
    StoreRecovered {
        /// The number of attempts in succession that had failed.
        failures: u32,
    },
    /// One of the two files of the data folder is damaged, and this node has started from the other one, which may be
    /// older. The damaged file is kept, with `.damaged` after its name. This notice is not repeated.
    FileDamaged {
        /// The name of the file in the folder.
        file: &'static str,
    },
    /// A key in memory no longer matches its hash. The node has stopped as if it had crashed, and keeps its last good
    /// snapshot. This notice is not repeated.
    MemoryDamaged,
    /// This node [leaves](crate::Node::leave), although no member has confirmed that it holds its keys and rumors. They may be
    /// lost. A node with a `Handle` reports that as the result of `shutdown` instead.
    HandoverFailed,
    /// This process has been set back to an earlier moment, as when a virtual machine is restored from a snapshot. The node
    /// has stopped, since it would repeat the numbers of its writes and rumors. Start a new one, which fetches the keys from
    /// the members. Writes and rumors from between the restore and this notice may be lost. This notice is not repeated.
    RestoredCopy {
        /// The member that has heard later datagrams of this process.
        by: SocketAddr,
    },
    /// A write to a shared key has no effect, or an unset has not removed all that it should, because the cluster has
    /// folded its shared keys without knowing of the write. This happens only after a member
    /// was away for longer than [`down_retention`](crate::Config::down_retention), a backup of a data folder was
    /// restored, or separately founded clusters have merged. Check the value of the key: a node that has missed several
    /// folds cannot tell which of its writes they contain, and reports all. This notice is not repeated.
    WriteDropped {
        /// The key.
        key: Key,
        /// The member that has written, if it is known.
        writer: Option<NodeId>,
    },
    /// More writes were dropped at once than could be reported individually as [`Notice::WriteDropped`].
    MoreWritesDropped {
        /// The number of writes that were not named.
        count: u64,
    },
    /// The shared keys need a fold, which waits for a member. If the store fills up meanwhile,
    /// writes are refused.
    FoldWaits {
        /// The id of the member.
        member: NodeId,
        /// Its name, if this node knows it.
        name: Option<Name>,
    },
    /// The program of a member has [refused](crate::Params::with_admit) this node. An
    /// [`Event::JoinRefused`](crate::Event::JoinRefused) that comes with this notice does not mean that a table is full.
    NotAdmitted {
        /// The address of the member.
        by: SocketAddr,
    },
    /// Another process has taken this node's name while this node was paused or cut off, and keeps it. This node has
    /// stopped being a member, and joins again only when the name is free.
    Replaced {
        /// The address of the other process.
        by: SocketAddr,
    },
    /// The name of a seed (`Builder::seed_name`) has no usable address. The node keeps looking it up. A lookup that
    /// fails for the same reason as the one before is not reported.
    SeedUnresolved {
        /// The first [`NAME_MAX`](crate::NAME_MAX) bytes of the host name.
        host: Name,
        /// The port of the seed.
        port: u16,
        /// The beginning of the resolver's message.
        reason: Name,
    },
    /// This node is [stranded](crate::Node::stranded): it has seen half of its cluster or less for some probe intervals.
    Stranded(Stranded),
    /// This node sees a majority of its cluster again, after [`Notice::Stranded`]. This notice is not repeated.
    StrandingEnded,
    /// Rounds of an event loop have each taken more than 10 ms of processor time, and together 100 ms or more. The loop
    /// answers no probe during a round. The counter `long_rounds` counts all such rounds.
    LongRounds {
        /// The number of such rounds since the last notice.
        count: u32,
        /// The processor time of the longest one.
        longest: Span,
        /// The job that has taken most of that round: `receiving`, `timers`, `calls`, `publishing`, `snapshot`,
        /// `sending`, `views` or `statistics`.
        job: &'static str,
    },
    /// Hundreds of publishers ended while this node and others were apart. Members remember only the latest ones, so it may
    /// have lost more rumors than [`Event::RumorsLost`](crate::Event::RumorsLost) has named. This notice is not repeated.
    MoreRumorsLost,
    /// Notices were lost because they were not read in time. If the program waits for one that is not repeated, it has
    /// to ask instead, for example with [`Node::may_hold_fence`](crate::Node::may_hold_fence).
    NoticesLost {
        /// The number of lost notices.
        count: u64,
    },
}

/// Defines the name of each notice, and the list of all names.
macro_rules! names {
    (match self { $($notice:pat => $name:literal,)* }) => {
        /// The names of all notices.
        #[cfg(feature = "sim-hooks")]
        pub(crate) const NAMES: &'static [&'static str] = &[$($name,)*];

        /// Returns the name of the notice for logs and other output.
        #[must_use]
        pub const fn name(&self) -> &'static str {
            match self { $($notice => $name,)* }
        }
    };
}

impl Notice {
    /// The maximum number of unread notices in a node. When there are this many, a new notice is only counted.
    pub(crate) const QUEUED: usize = 16;

    /// An event loop queues a [`Notice::WriteDropped`] only while fewer than this many notices are unread.
    #[cfg(feature = "net")]
    pub(crate) const DROPPED_WRITES_QUEUED: usize = 32;

    /// Returns the maximum number of notices that an event loop keeps for a program. If the node has a fence, there is
    /// room for a [`Notice::Released`] about every member, since this notice is not repeated.
    #[cfg(feature = "net")]
    pub(crate) fn queued(params: &Params) -> usize {
        Self::QUEUED
            + Self::DROPPED_WRITES_QUEUED
            + if params.fence.is_some() { params.limits.members as usize } else { 0 }
    }

    names! {
            match self {
                Self::NoSeedAnswers { .. } => "no_seed_answers",
                Self::OtherCluster { .. } => "other_cluster",
                Self::OtherProtocol { .. } => "other_protocol",
                Self::UnknownKey { .. } => "unknown_key",
                Self::Unsealed { .. } => "unsealed",
                Self::Unreachable { .. } => "unreachable",
                Self::AddressChanged { .. } => "address_changed",
                Self::TagsChanged => "tags_changed",
                Self::SettingTooSmall { .. } => "setting_too_small",
                Self::Implausible { .. } => "implausible",
                Self::NarrowPath { .. } => "narrow_path",
                Self::LeftBehind { .. } => "left_behind",
                Self::LossyLink { .. } => "lossy_link",
                Self::ZoneUnreachable { .. } => "zone_unreachable",
                Self::ZoneReachable { .. } => "zone_reachable",
                Self::ZoneDetour { .. } => "zone_detour",
                Self::ZoneDirect { .. } => "zone_direct",
                Self::Fence { .. } => "fence",
                Self::Released(_) => "released",
                Self::NotPinned { .. } => "not_pinned",
                Self::AdditionsRefused { .. } => "additions_refused",
    Self::SlowCipher { .. } => "slow_cipher",
                Self::KeyAdopted { .. } => "key_adopted",
                Self::KeyRefused { .. } => "key_refused",
                Self::KeyMade => "key_made",
                Self::JoinMissing => "join_missing",
                Self::SecretMissing => "secret_missing",
                Self::UnsafeBootId { .. } => "unsafe_boot_id",
                Self::StateIncomplete { .. } => "state_incomplete",
                Self::WriteDropped { .. } => "write_dropped",
                Self::MoreWritesDropped { .. } => "more_writes_dropped",
                Self::FoldWaits { .. } => "fold_waits",
                Self::NotAdmitted { .. } => "not_admitted",
                Self::Replaced { .. } => "replaced",
                Self::SeedUnresolved { .. } => "seed_unresolved",
                Self::StoreFailed { .. } => "store_failed",
                Self::StoreRecovered { .. } => "store_recovered",
                Self::FileDamaged { .. } => "file_damaged",
                Self::MemoryDamaged => "memory_damaged",
                Self::HandoverFailed => "handover_failed",
                Self::RestoredCopy { .. } => "restored_copy",
                Self::Stranded(_) => "stranded",
                Self::StrandingEnded => "stranding_ended",
                Self::LongRounds { .. } => "long_rounds",
                Self::MoreRumorsLost => "more_rumors_lost",
                Self::NoticesLost { .. } => "notices_lost",
            }
        }
}

/// How much of its cluster a [stranded](crate::Node::stranded) node sees: half of it, or less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Stranded {
    /// The number of members that are up, including this node.
    pub up: u32,
    /// The number of members that are up or missing.
    pub of: u32,
    /// Whether both numbers count only the declared [voters](crate::Voters).
    pub counts_voters: bool,
}

/// Prints the numbers, for example `1 of 5 members`.
impl fmt::Display for Stranded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.up, self.of, if self.counts_voters { "voters" } else { "members" })
    }
}
