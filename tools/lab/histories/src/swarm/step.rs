//! The steps of a random history: the actions of a plan, and the faults and procedures that concern zones, keys and
//! voters. They refer to nodes and zones by their numbers.

use bruit::Span;
use bruit_sim::Death;

use super::act::Act;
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

/// A step of a history. A step that is impossible when its time comes is skipped, and so is one that the manual forbids
/// then. The first field of most steps is the number of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// An action of a plan.
    Act(Act),
    /// The node sends in the background: at this interval, and this many times.
    Traffic(u32, Load, Span, u32),
    /// The node writes this many new shared keys.
    Fill(u32, u32),
    /// The node adds 1 to this many counters, which get no other writes.
    Tally(u32, u32),
    /// A process starts on this host, which is new or down, and adds to a counter once it is ready. Then it dies in this way, or
    /// else leaves in good order.
    Job(u32, Option<Death>),
    /// The node writes a shared key, with a value from which the oracle can tell whether the write counts.
    Share(u32, Share),
    /// The route between the node and all members of a zone fails.
    BadRoute(u32, u8, Ways),
    /// The route between two zones fails. Other zones still reach both.
    SplitZones(u8, u8, Ways),
    /// The zone is cut off from all other nodes.
    CutOffZone(u8),
    /// All processes of the zone die.
    LoseZone(u8, Death),
    /// The node removes a zone that it cannot reach. Processes of that zone that are down stay down.
    RemoveZone(u32, u8),
    /// The node, which is stranded, removes all members that it misses.
    RemoveMissing(u32),
    /// The node, which is stranded, gives all seats to the voters that it sees. The others may still run.
    ForceVotersGone(u32),
    /// One step of a rolling restart, as in the manual: if all nodes are ready, this one leaves and starts again, and the
    /// history waits until it is ready.
    Roll(u32),
    /// A new node with this number joins as a voter, and the number of voters is raised as in the manual.
    AddVoter(u32),
    /// The node, a voter, leaves for good, and the number of voters is lowered as in the manual.
    RemoveVoter(u32),
    /// All hosts get a new key.
    InstallKey,
    /// The node tells all members that it can reach to encrypt with the newest key.
    UseKey(u32),
    /// The node tells all members that it can reach to forget the older keys, if none of them uses these any more.
    RemoveKeys(u32),
    /// A member of another cluster gets the address of the node, which is down and is no seed of anybody.
    ReuseAddress(u32),
    /// The host, which is down and is no seed of anybody, starts with its name and address in another cluster, or
    /// restarts there. If the flag is set, it has a copy of its data folder.
    MoveHost(u32, bool),
    /// From now on the monotonic clock of the host gains this many microseconds per second.
    Drift(u32, i32),
    /// The process cannot use its socket until it is resumed. Its timers go on.
    Block(u32),
    /// The node gets a tag with this value.
    Retag(u32, u8),
    /// A new node with this number founds a cluster of its own, and is cut off from all others.
    Found(u32),
    /// The node, which has founded a cluster of its own, gets the seeds of the others.
    Meet(u32),
    /// All hosts lose power.
    PowerCut,
    /// The disk of the host is full from now on, or has room again.
    DiskFull(u32, bool),
    /// One of the two snapshots of the host, which is down, is damaged.
    DamageFolder(u32),
    /// The next start of the host fails to read one of its snapshots: the second one, if the flag is set.
    ReadError(u32, bool),
    /// The data folder of the host is copied.
    BackUp(u32),
    /// The data folder of the host, which is down, is replaced by its last copy.
    RestoreBackup(u32),
    /// A new node with the first number starts with the name of the second one, and with a copy of its data folder.
    CloneFolder(u32, u32),
}

impl Step {
    /// The names of all kinds of steps, except for those in [`Act::NAMES`].
    pub const NAMES: &'static [&'static str] = &[
        "traffic",
        "fill",
        "tally",
        "job",
        "share",
        "bad_route",
        "split_zones",
        "cut_off_zone",
        "lose_zone",
        "remove_zone",
        "remove_missing",
        "force_voters_gone",
        "roll",
        "add_voter",
        "remove_voter",
        "install_key",
        "use_key",
        "remove_keys",
        "reuse_address",
        "move_host",
        "drift",
        "block",
        "retag",
        "found",
        "meet",
        "power_cut",
        "disk_full",
        "damage_folder",
        "read_error",
        "back_up",
        "restore_backup",
        "clone_folder",
    ];

    /// Returns the name of this kind of step.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Act(act) => act.name(),
            Self::Traffic(..) => "traffic",
            Self::Fill(..) => "fill",
            Self::Tally(..) => "tally",
            Self::Job(..) => "job",
            Self::Share(..) => "share",
            Self::BadRoute(..) => "bad_route",
            Self::SplitZones(..) => "split_zones",
            Self::CutOffZone(_) => "cut_off_zone",
            Self::LoseZone(..) => "lose_zone",
            Self::RemoveZone(..) => "remove_zone",
            Self::RemoveMissing(_) => "remove_missing",
            Self::ForceVotersGone(_) => "force_voters_gone",
            Self::Roll(..) => "roll",
            Self::AddVoter(_) => "add_voter",
            Self::RemoveVoter(_) => "remove_voter",
            Self::InstallKey => "install_key",
            Self::UseKey(_) => "use_key",
            Self::RemoveKeys(_) => "remove_keys",
            Self::ReuseAddress(_) => "reuse_address",
            Self::MoveHost(..) => "move_host",
            Self::Drift(..) => "drift",
            Self::Block(_) => "block",
            Self::Retag(..) => "retag",
            Self::Found(_) => "found",
            Self::Meet(_) => "meet",
            Self::PowerCut => "power_cut",
            Self::DiskFull(..) => "disk_full",
            Self::DamageFolder(_) => "damage_folder",
            Self::ReadError(..) => "read_error",
            Self::BackUp(_) => "back_up",
            Self::RestoreBackup(_) => "restore_backup",
            Self::CloneFolder(..) => "clone_folder",
        }
    }
}

impl From<Act> for Step {
    fn from(act: Act) -> Self {
        Self::Act(act)
    }
}
