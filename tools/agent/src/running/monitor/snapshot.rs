//! Reads the data of the node for the status document, all at about the same moment.

use std::collections::HashSet;
use std::sync::Mutex;
use std::time::Duration;

use bruit::NodeId;
use bruit::internals::SeenVoters;
use bruit::internals::metrics::SLOW_AFTER;
use bruit::internals::net::{Ranges, Suspicion, Zone};
use bruit::net::{Info, Links, Member, Stats};

use super::keys_in_conflict::{Conflicts, KeysInConflict};
use crate::protocol::view::{Storage, Stranded};
use crate::running::shared::Shared;
use crate::running::state::{folds, storage};
use crate::running::threads::locked;

/// If the event loop has not run for this long, it counts as stalled. An idle loop does not, because each request for
/// its counters wakes it.
pub const STILL_AFTER: Duration = Duration::from_secs(5);

/// The last known zones and voters. They are shown while the event loop does not answer.
#[derive(Debug, Default)]
pub struct LastKnown(Mutex<(Vec<Zone>, Option<SeenVoters>)>);

/// The data of the node from which the status document is made.
#[derive(Debug)]
pub struct Snapshot {
    pub info: Info,
    pub stats: Stats,
    /// The id of the key that the agent lacks, if it is locked out.
    pub missing_key: Option<bruit::seal::KeyId>,
    /// Why the agent has refused the present content of its key file.
    pub key_file_error: Option<String>,
    pub ranges: Vec<Ranges>,
    pub members: Vec<Member>,
    /// The members that are not up only because their zone cannot be reached.
    unreachable: HashSet<NodeId>,
    pub zones: Vec<Zone>,
    pub links: Links,
    /// How many voters the agent sees, if its configuration declares any.
    pub voters: Option<SeenVoters>,
    pub suspicions: Vec<Suspicion>,
    /// The shared keys that are in conflict.
    pub conflicts: Conflicts,
    /// The members that have failed within the last hour and not come back.
    pub failed_lately: Vec<String>,
    /// The names, or else the addresses, of the members in the data folder that have not come back since the start.
    pub unreturned: Vec<String>,
    /// The data folder, if the agent has one.
    pub storage: Option<Storage>,
    /// The member for which a fold of the shared keys waits.
    pub fold_waits_for: Option<String>,
    /// How much of its cluster the agent sees, if that is half of it or less.
    pub stranded: Option<Stranded>,
    /// The seeds, as they were given.
    pub seeds: Vec<String>,
}

impl Snapshot {
    /// Reads the present values. While the event loop stands still, uses the last known ones instead of waiting for it.
    pub fn new(shared: &Shared, last_known: &LastKnown, conflicts: &KeysInConflict) -> Self {
        let handle = &shared.cx.handle;
        let info = handle.info();
        let answers = info.since_last_round < SLOW_AFTER;
        let zones = if answers { handle.zones().ok() } else { None };
        let (zones, voters) = match zones {
            Some(mut zones) => {
                zones.sort_by(|a, b| a.name.cmp(&b.name));
                let known = (zones, shared.standings.seen(handle));
                locked(&last_known.0).clone_from(&known);
                known
            }
            None => locked(&last_known.0).clone(),
        };
        let is_any_suspected = zones.iter().any(|zone| zone.suspect > 0);
        Self {
            suspicions: if answers && is_any_suspected { handle.suspicions().unwrap_or_default() } else { Vec::new() },
            conflicts: if answers { conflicts.still(shared) } else { conflicts.last() },
            links: if answers { handle.links().unwrap_or_default() } else { Links::default() },
            failed_lately: shared.failures.names(),
            unreturned: if answers { unreturned(handle) } else { Vec::new() },
            storage: storage::described(handle),
            fold_waits_for: if answers { folds::described(handle).and_then(|it| it.waits_for) } else { None },
            stranded: handle.stranded().map(Into::into),
            seeds: shared.seeds.list().iter().map(ToString::to_string).collect(),
            stats: handle.stats(),
            missing_key: handle.missing_key(),
            key_file_error: locked(&shared.following.refused).clone(),
            ranges: handle.ranges(),
            members: handle.members(),
            unreachable: handle.unreachable_members().into_iter().collect(),
            info,
            zones,
            voters,
        }
    }

    /// Returns the members with their states. Those that are down only because their zone cannot be reached are
    /// `unreachable`.
    pub fn members_by_state(&self) -> impl Iterator<Item = (&Member, &'static str)> {
        let state =
            |member: &Member| if self.unreachable.contains(&member.id) { "unreachable" } else { member.state.name() };
        self.members.iter().map(move |member| (member, state(member)))
    }
}

/// Returns the members in the data folder that have not come back, by name or else by address.
fn unreturned(handle: &bruit::net::Handle) -> Vec<String> {
    let all = handle.unreturned_members().unwrap_or_default().into_iter();
    let mut all: Vec<_> = all.map(|it| it.name.map_or_else(|| it.addr.to_string(), |name| name.to_string())).collect();
    all.sort();
    all
}
