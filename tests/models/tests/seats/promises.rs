//! The properties on which the proof in `docs/spec/protocol.md` rests.

use stateright::Property;

use crate::cluster::{Cluster, Host, Search};
use crate::network::{Hosts, Message};
use crate::seats::seating::majority_of;

pub const ONE_LIST: &str = "one list is decided for each epoch";
pub const QUORUMS_MEET: &str = "any two quorums have a voter in common";
pub const RELEASES_END: &str = "no release by former seats outlasts them";
pub const DECISION: &str =
    "all hosts that run come to hold new seats, after all restarts and resignations have happened";

pub fn all() -> Vec<Property<Search>> {
    vec![
        Property::always(ONE_LIST, has_one_list),
        Property::always(QUORUMS_MEET, quorums_meet),
        Property::always(RELEASES_END, releases_end),
        Property::sometimes(DECISION, has_decided),
    ]
}

/// Step 1 of the proof. The network has every seating that was ever held, sorted by epoch.
fn has_one_list(_: &Search, cluster: &Cluster) -> bool {
    let agree = |pair: &[Message]| {
        let (a, b) = (pair[0].seating, pair[1].seating);
        a.epoch != b.epoch || a.seats == b.seats
    };
    cluster.network.windows(2).all(agree)
}

/// Step 2. A member that asks for votes need not be a voter, and may hold any seating that was ever sent.
fn quorums_meet(Search(design): &Search, cluster: &Cluster) -> bool {
    let mut quorums: Vec<Hosts> = Vec::new();
    for messages in cluster.network.chunk_by(|a, b| a.seating == b.seating) {
        let seating = messages[0].seating.unpack();
        for voters in cluster.those(|voter| design.vote_counts(voter, &seating)).subsets() {
            if !quorums.contains(&voters) && design.is_quorum(&seating, voters) {
                quorums.push(voters);
            }
        }
    }
    quorums.iter().all(|a| quorums.iter().all(|b| a.0 & b.0 != 0))
}

/// Step 4. Once the next list is decided, the votes of the former one release nobody.
fn releases_end(_: &Search, cluster: &Cluster) -> bool {
    let former = cluster.network.iter().map(|message| message.seating);
    former.filter(|seating| seating.epoch < last_epoch(cluster)).all(|seating| {
        let releasing = cluster.those(|host| host.release == Some(seating.epoch));
        Hosts(releasing.0 & seating.seats.0).len() < majority_of(seating.seats.len())
    })
}

fn has_decided(Search(design): &Search, cluster: &Cluster) -> bool {
    let epoch = u64::from(design.seated.len() > 0) + u64::from(design.ballots);
    let is_done = |host: &Host| host.has_resigned || host.agreement.seating().epoch == epoch;
    let resigned = cluster.those(|host| host.has_resigned).len();
    cluster.restarts == design.restarts && resigned == design.resignations && cluster.hosts.iter().all(is_done)
}

fn last_epoch(cluster: &Cluster) -> u8 {
    cluster.network.last().map_or(0, |message| message.seating.epoch)
}
