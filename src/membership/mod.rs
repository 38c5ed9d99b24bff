//! Tracks which members are in the cluster and which have failed: SWIM with the refinements of Lifeguard and some of
//! bruit's own.
//!
//! Each file holds one mechanism. [`Node`](crate::Node) connects them, and passes each what it needs. The papers are
//! SWIM (Das, Gupta, Motivala, DSN 2002) and Lifeguard (Dadgar, Phillips, Currey, DSN-W 2018).

mod address;
mod claim;
mod cookie;
mod differences;
mod fingerprint;
mod forgotten;
mod greetings;
mod health;
mod join_targets;
mod member;
pub(crate) mod nonce;
mod past_instances;
mod path;
mod ping_margin;
mod probe;
mod probe_phase;
mod profile;
mod reach;
mod relay;
mod repair_lottery;
pub(crate) mod ring;
mod roster;
mod spread;
mod stranger_budget;
mod suspicion;
mod table;
mod update_queue;
mod walk;
mod zones;

pub(crate) use claim::supersedes;
pub(crate) use cookie::CookieIssuer;
pub(crate) use differences::{Differences, FingerprintKind, FingerprintPair};
pub(crate) use fingerprint::Fingerprint;
pub(crate) use forgotten::{ForgottenMember, ForgottenMembers};
pub(crate) use greetings::{Greeting, Greetings};
pub(crate) use health::Health;
pub(crate) use join_targets::{JoinTarget, JoinTargets, LeadsBack, TargetKind};
pub(crate) use member::{Introduction, Member, NEWEST_PROTOCOL, Rtt, protocols};
pub(crate) use member::{RING_VERSION, ZONE_RINGS_VERSION};
pub(crate) use nonce::ProbeStep;
pub(crate) use past_instances::PastInstances;
pub(crate) use path::{PaddedPing, PathPeer, PathReport, PathStep, Paths};
#[cfg(feature = "plan")]
pub(crate) use ping_margin::MARGIN_MIN_PART;
pub(crate) use ping_margin::PingMargin;
pub(crate) use probe::{Probe, ProbeStage, Probes};
pub(crate) use probe_phase::ProbePhase;
#[cfg(feature = "plan")]
pub(crate) use probe_phase::{FIXED_PHASE_ONE_IN, TOLERANCE_PART};
pub(crate) use profile::encode_tags;
pub use profile::{TagKey, Tags, TagsError};
pub(crate) use reach::{Reach, Route, Silence};
pub(crate) use relay::{RelayRequest, RelayStage, Relays};
pub(crate) use repair_lottery::{RepairKind, RepairLottery};
pub(crate) use roster::Roster;
pub(crate) use spread::Spread;
pub(crate) use stranger_budget::{Overspent, StrangerBudget};
pub(crate) use suspicion::{Evidence, Suspicion, Suspicions, timeout as suspicion_timeout};
pub use table::Capacity;
pub(crate) use table::{LOCAL_SLOT, Table};
pub(crate) use update_queue::{DATAGRAMS_IN_A_BURST, ENDLESS, Form, SENDS_MAX, UpdatePriority, UpdateQueue};
pub(crate) use walk::{MEMBER_LIST_END, MemberListWalk, PAGES_AT_ONCE, WalkProgress};
pub use zones::ZoneTraffic;
pub(crate) use zones::{BRIDGES, Regrouped, ZONES_MAX, Zone, ZoneLink, Zones};

/// The reason why a node may not join now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinRefusal {
    /// The member that was asked has no free slot in its table.
    Full,
    /// A live node has the same name, and keeps it: it is a member already, or has run for longer.
    NameTaken,
}

impl JoinRefusal {
    /// Returns the name of this reason in printed output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::NameTaken => "name_taken",
        }
    }
}
