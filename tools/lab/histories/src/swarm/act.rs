//! The actions on a cluster that a random test plan can contain. They refer to nodes by their numbers in the plan.

use bruit::internals::Rng;
use bruit::{Class, DropReason, Limits, MergeRule, Span};
use bruit_sim::Death;

/// A change to some of a node's own keys, which only this node writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// The keys get values derived from this number. The keys disappear when their owner stops.
    Ephemeral(u16),
    /// The keys get values derived from this number. The keys remain when their owner stops.
    Durable(u16),
    /// The keys get values derived from this number. The keys expire after this time.
    Lease(u16, Span),
    /// The keys are removed.
    Remove,
}

impl Deed {
    /// Returns the same kind of change with another value.
    pub(super) const fn with_other_value(self) -> Self {
        match self {
            Self::Ephemeral(number) => Self::Ephemeral(number.wrapping_add(1)),
            Self::Durable(number) => Self::Durable(number.wrapping_add(1)),
            Self::Lease(number, ttl) => Self::Lease(number.wrapping_add(1), ttl),
            Self::Remove => Self::Remove,
        }
    }
}

/// A change to a key that all nodes may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedDeed {
    /// Sets the value to this number.
    Set(u16),
    /// Removes the value.
    Unset,
    /// Adds this number to a counter.
    Add(i16),
    /// Inserts this element into a set.
    Insert(u8),
    /// Removes this element from a set.
    Remove(u8),
}

impl SharedDeed {
    /// Returns a random change that the merge rule allows.
    pub(super) fn draw(rng: &mut Rng, rule: MergeRule) -> Self {
        let unset = rng.below(5) == 0;
        match rule {
            _ if unset => Self::Unset,
            MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => {
                Self::Set(rng.next_u64() as u16)
            }
            MergeRule::Counter => Self::Add(rng.next_u64() as i16),
            MergeRule::Set if rng.below(3) == 0 => Self::Remove(rng.below(4) as u8),
            MergeRule::Set => Self::Insert(rng.below(4) as u8),
        }
    }
}

/// An action. An action that is impossible when its time comes, such as the crash of a node that is down, is skipped.
/// So a plan stays valid if parts of it are removed.
///
/// The first field of most actions is the number of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// The process dies.
    Crash(u32, Death),
    /// The process starts again, with a new boot id. The last field selects a new address for the host. With `None` the
    /// host keeps its old address.
    Restart(u32, Option<u8>),
    /// The process is paused.
    Pause(u32),
    /// The process continues after a pause, or gets enough processor time again.
    Resume(u32),
    /// From now on, the process runs late whenever a timer is due or a datagram arrives. The delay is random, and at
    /// most this span.
    Starve(u32, Span),
    /// From now on, the process runs only for this span in every 100 ms.
    Throttle(u32, Span),
    /// Cuts the link from the first node to the second.
    Cut(u32, u32),
    /// Separates the nodes whose bit is set in this number from all others. The lowest bit stands for the nodes 0, 64
    /// and so on, the next bit for the nodes 1, 65 and so on.
    Partition(u64),
    /// Removes all cuts and the partition.
    Heal,
    /// From now on all links lose this many of a thousand datagrams.
    Loss(u32),
    /// From now on IP packets with more bytes than this are dropped. `None` lets all pass.
    Mtu(Option<u32>),
    /// From now on the host can send only this many bytes per second. `None` removes the limit.
    Cable(u32, Option<u32>),
    /// The node leaves.
    Leave(u32),
    /// The first node removes the second one from the member list. It does so only if it considers the second one dead.
    Remove(u32, u32),
    /// A new node with this number joins.
    Join(u32),
    /// A new node joins with the name of an existing one. The first field is the number of the new node, the second
    /// that of the existing one.
    Namesake(u32, u32),
    /// The node publishes rumors of this class, one after the other without a pause. The last field is their number.
    Publish(u32, Class, u8),
    /// The node writes some of its own keys, which are numbered. The last two fields are the number of the first key,
    /// and how many keys it writes.
    Write(u32, Class, Deed, u8, u8),
    /// The node writes a shared key. The merge rule and the number after it select the key.
    WriteShared(u32, Class, MergeRule, u8, SharedDeed),
    /// The wall clock of the node's host jumps forwards by this many seconds, or backwards if the number is negative.
    WallClock(u32, i64),
    /// The node receives forged datagrams, at least one of which it must drop for this reason.
    Junk(u32, DropReason),
}

/// Returns a value for a key: the digits of a number, followed by up to 600 dots. The number of dots depends on the
/// number.
#[must_use]
pub fn value_of(number: u16) -> String {
    value_within(number, &Limits::default())
}

/// Does the same as [`value_of`], but with up to 600 dots for each 1,024 bytes that `limits` permit in a value.
#[must_use]
pub fn value_within(number: u16, limits: &Limits) -> String {
    let kilobytes = (limits.state_value as usize / 1_024).max(1);
    format!("{number}{}", ".".repeat(usize::from(number % 7 * (number % 101)) * kilobytes))
}

impl Act {
    /// The names of all kinds of actions.
    pub const NAMES: [&'static str; 21] = [
        "crash",
        "restart",
        "pause",
        "resume",
        "starve",
        "throttle",
        "cut",
        "partition",
        "heal",
        "loss",
        "mtu",
        "cable",
        "leave",
        "remove",
        "join",
        "namesake",
        "publish",
        "write",
        "write_shared",
        "wall_clock",
        "junk",
    ];

    /// Returns whether this action can make other members consider a node dead or departed.
    pub(super) const fn can_hide_nodes(&self) -> bool {
        matches!(self, Self::Crash(..) | Self::Pause(_) | Self::Partition(_) | Self::Leave(_))
    }

    /// Returns the name of this kind of action.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Crash(..) => "crash",
            Self::Restart(..) => "restart",
            Self::Pause(_) => "pause",
            Self::Resume(_) => "resume",
            Self::Starve(..) => "starve",
            Self::Throttle(..) => "throttle",
            Self::Cut(..) => "cut",
            Self::Partition(_) => "partition",
            Self::Heal => "heal",
            Self::Loss(_) => "loss",
            Self::Mtu(_) => "mtu",
            Self::Cable(..) => "cable",
            Self::Leave(_) => "leave",
            Self::Remove(..) => "remove",
            Self::Join(_) => "join",
            Self::Namesake(..) => "namesake",
            Self::Publish(..) => "publish",
            Self::Write(..) => "write",
            Self::WriteShared(..) => "write_shared",
            Self::WallClock(..) => "wall_clock",
            Self::Junk(..) => "junk",
        }
    }
}
