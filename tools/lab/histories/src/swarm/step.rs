//! The steps of a random history: faults, writes, and the procedures of operators. They refer to nodes and zones by their
//! numbers. When a step is played, it becomes the commands of a [script](super::Interpreter) that fit the cluster then.

use bruit::{Class, DropReason, MergeRule, Span};
use bruit_sim::Death;

use super::deed::{Deed, SharedDeed};
use super::share::Share;
use super::stage::Load;

/// The directions in which a route fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ways {
    /// Datagrams to the zone are lost.
    There,
    /// Datagrams from the zone are lost.
    Back,
    /// All datagrams are lost.
    Both,
}

/// Defines [`Step`], with a name for each kind.
macro_rules! steps {
    ($($(#[$doc:meta])+ $name:literal => $kind:ident $(($($field:ty),+))?,)+) => {
        /// A step of a history. The first field of most steps is the number of the node.
        ///
        /// A step that is impossible when its time comes, such as the crash of a node that is down, is skipped, and so is one
        /// that the manual forbids then. So a history stays valid if parts of it are removed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Step {
            $($(#[$doc])+ $kind $(($($field),+))?,)+
        }

        impl Step {
            /// The names of all kinds of steps. Those before `traffic` occur in [plans](super::Plan::draw), the others only in
            /// [histories](super::History::draw).
            pub const NAMES: &[&str] = &[$($name),+];

            /// Returns the name of this kind of step.
            #[must_use]
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$kind { .. } => $name,)+
                }
            }
        }
    };
}

steps! {
    /// The process dies.
    "crash" => Crash(u32, Death),
    /// The process starts again, with a new boot id. The last field selects a new address for the host. With `None` the
    /// host keeps its old address.
    "restart" => Restart(u32, Option<u8>),
    /// The process is paused.
    "pause" => Pause(u32),
    /// The process continues after a pause, or gets enough processor time again.
    "resume" => Resume(u32),
    /// From now on, the process runs late whenever a timer is due or a datagram arrives. The delay is random, and at
    /// most this span.
    "starve" => Starve(u32, Span),
    /// From now on, the process runs only for this span in every 100 ms.
    "throttle" => Throttle(u32, Span),
    /// Cuts the link from the first node to the second.
    "cut" => Cut(u32, u32),
    /// Separates the nodes whose bit is set in this number from all others. The lowest bit stands for the nodes 0, 64
    /// and so on, the next bit for the nodes 1, 65 and so on.
    "partition" => Partition(u64),
    /// Removes all cuts and the partition.
    "heal" => Heal,
    /// From now on all links lose this many of a thousand datagrams.
    "loss" => Loss(u32),
    /// From now on IP packets with more bytes than this are dropped. `None` lets all pass.
    "mtu" => Mtu(Option<u32>),
    /// From now on the host can send only this many bytes per second. `None` removes the limit.
    "cable" => Cable(u32, Option<u32>),
    /// The node leaves.
    "leave" => Leave(u32),
    /// The first node removes the second one from the member list. It does so only if it considers the second one dead.
    "remove" => Remove(u32, u32),
    /// A new node with this number joins.
    "join" => Join(u32),
    /// A new node joins with the name of an existing one. The first field is the number of the new node, the second
    /// that of the existing one.
    "namesake" => Namesake(u32, u32),
    /// The node publishes rumors of this class, one after the other without a pause. The last field is their number.
    "publish" => Publish(u32, Class, u8),
    /// The node writes some of its own keys, which are numbered. The last two fields are the number of the first key,
    /// and how many keys it writes.
    "write" => Write(u32, Class, Deed, u8, u8),
    /// The node writes a shared key. The merge rule and the number after it select the key.
    "write_shared" => WriteShared(u32, Class, MergeRule, u8, SharedDeed),
    /// The wall clock of the node's host jumps forwards by this many seconds, or backwards if the number is negative.
    "wall_clock" => WallClock(u32, i64),
    /// The node receives forged datagrams, at least one of which it must drop for this reason.
    "junk" => Junk(u32, DropReason),
    /// The node sends in the background: at this interval, and this many times.
    "traffic" => Traffic(u32, Load, Span, u32),
    /// The node writes this many new shared keys.
    "fill" => Fill(u32, u32),
    /// The node adds 1 to this many counters, which get no other writes.
    "tally" => Tally(u32, u32),
    /// A process starts on this host, which is new or down, and adds to a counter once it is ready. Then it dies in this way, or
    /// else leaves in good order.
    "job" => Job(u32, Option<Death>),
    /// The node writes a shared key, with a value from which the oracle can tell whether the write counts.
    "share" => Share(u32, Share),
    /// The route between the node and all members of a zone fails.
    "bad_route" => BadRoute(u32, u8, Ways),
    /// The route between two zones fails. Other zones still reach both.
    "split_zones" => SplitZones(u8, u8, Ways),
    /// The zone is cut off from all other nodes.
    "cut_off_zone" => CutOffZone(u8),
    /// All processes of the zone die.
    "lose_zone" => LoseZone(u8, Death),
    /// The node removes a zone that it cannot reach. Processes of that zone that are down stay down.
    "remove_zone" => RemoveZone(u32, u8),
    /// The node, which is stranded, removes all members that it misses.
    "remove_missing" => RemoveMissing(u32),
    /// The node, which is stranded, gives all seats to the voters that it sees. The others may still run.
    "force_voters_gone" => ForceVotersGone(u32),
    /// One step of a rolling restart, as in the manual: if all nodes are ready, this one leaves and starts again, and the
    /// history waits until it is ready.
    "roll" => Roll(u32),
    /// A new node with this number joins as a voter, and the number of voters is raised as in the manual.
    "add_voter" => AddVoter(u32),
    /// The node, a voter, leaves for good, and the number of voters is lowered as in the manual.
    "remove_voter" => RemoveVoter(u32),
    /// All hosts get a new key.
    "install_key" => InstallKey,
    /// The node tells all members that it can reach to encrypt with the newest key.
    "use_key" => UseKey(u32),
    /// The node tells all members that it can reach to forget the older keys, if none of them uses these any more.
    "remove_keys" => RemoveKeys(u32),
    /// A member of another cluster gets the address of the node, which is down and is no seed of anybody.
    "reuse_address" => ReuseAddress(u32),
    /// The host, which is down and is no seed of anybody, starts with its name and address in another cluster, or
    /// restarts there. If the flag is set, it has a copy of its data folder.
    "move_host" => MoveHost(u32, bool),
    /// From now on the monotonic clock of the host gains this many microseconds per second.
    "drift" => Drift(u32, i32),
    /// The process cannot use its socket until it is resumed. Its timers go on.
    "block" => Block(u32),
    /// The node gets a tag with this value.
    "retag" => Retag(u32, u8),
    /// A new node with this number founds a cluster of its own, and is cut off from all others.
    "found" => Found(u32),
    /// The node, which has founded a cluster of its own, gets the seeds of the others.
    "meet" => Meet(u32),
    /// All hosts lose power.
    "power_cut" => PowerCut,
    /// The disk of the host is full from now on, or has room again.
    "disk_full" => DiskFull(u32, bool),
    /// One of the two snapshots of the host, which is down, is damaged.
    "damage_folder" => DamageFolder(u32),
    /// The next start of the host fails to read one of its snapshots: the second one, if the flag is set.
    "read_error" => ReadError(u32, bool),
    /// The data folder of the host is copied.
    "back_up" => BackUp(u32),
    /// The data folder of the host, which is down, is replaced by its last copy.
    "restore_backup" => RestoreBackup(u32),
    /// A new node with the first number starts with the name of the second one, and with a copy of its data folder.
    "clone_folder" => CloneFolder(u32, u32),
}

impl Step {
    /// Returns whether this step can make other members consider a node dead or departed.
    pub(super) const fn can_hide_nodes(&self) -> bool {
        matches!(self, Self::Crash(..) | Self::Pause(_) | Self::Partition(_) | Self::Leave(_))
    }
}
