//! Chooses the members of a round: all of a small cluster, and in a large one those with problems and some of each zone.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bruit::Name;
use bruit::net::{Handle, Member};
use bruit::wire::State;

use super::messages::MEMBERS_MAX;
use super::picture::{Link, Part, Picture, Tested};

/// The most members that are chosen because they have a problem, or accuse a suspect.
const PROBLEMS_MAX: usize = MEMBERS_MAX / 3;

/// Returns the sample, by zone and name, and the number of members that have not left. The members `doubted`
/// count as having a problem.
pub fn choose(handle: &Handle, doubted: &[Name]) -> (Vec<Tested>, usize) {
    let mut members = handle.members();
    members.retain(|member| member.state != State::Left);
    let total = members.len();
    if total > MEMBERS_MAX {
        members = narrow(handle, members, doubted);
    }
    members.sort_by(|a, b| (&a.zone, a.name).cmp(&(&b.zone, b.name)));
    let tested = |member: Member| Tested {
        name: member.name,
        zone: member.zone,
        part: Part::Silent,
        boot: member.boot,
        is_alive: member.state == State::Alive,
        is_left_behind: false,
    };
    (members.into_iter().map(tested).collect(), total)
}

fn narrow(handle: &Handle, mut members: Vec<Member>, doubted: &[Name]) -> Vec<Member> {
    let suspicions = handle.suspicions().unwrap_or_default();
    let accusers: HashSet<_> = suspicions.iter().flat_map(|suspicion| &suspicion.accusers).collect();
    let unreachable: HashSet<_> = handle.unreachable_members().into_iter().collect();
    // The order is the same in each round, so that the picture stands still. It differs between agents, so that their
    // rounds do not all use the same members.
    let chance = |member: &Member| BuildHasherDefault::<DefaultHasher>::default().hash_one((handle.id(), member.id));
    let urgency = |member: &Member| match member.state {
        _ if member.is_self => Some(0),
        State::Suspect => Some(1),
        State::Alive if doubted.contains(&member.name) => Some(1),
        State::Dead if !unreachable.contains(&member.id) => Some(3),
        State::Alive | State::Dead | State::Left => accusers.contains(&member.name).then_some(2),
    };
    members.sort_by_cached_key(|member| (urgency(member).unwrap_or(u8::MAX), chance(member)));
    let urgent = members.iter().take(1 + PROBLEMS_MAX).filter(|member| urgency(member).is_some()).count();
    members[urgent..].sort_by_key(|member| member.state != State::Alive);
    spread(members, urgent, |member| &member.zone)
}

/// Keeps the first `urgent` items, and fills the sample from the zones in turn.
fn spread<T>(items: Vec<T>, urgent: usize, zone: impl Fn(&T) -> &str) -> Vec<T> {
    let mut counts = HashMap::<&str, usize>::new();
    let turn = |(at, item)| {
        let count = counts.entry(zone(item)).or_default();
        *count += 1;
        if at < urgent { 0 } else { *count }
    };
    let turns: Vec<usize> = items.iter().enumerate().map(turn).collect();
    let mut ranked: Vec<(usize, T)> = turns.into_iter().zip(items).collect();
    ranked.sort_by_key(|(turn, _)| *turn);
    ranked.into_iter().take(MEMBERS_MAX).map(|(_, item)| item).collect()
}

/// Notes what has happened to the members during the round. A departure or a restart is no fault of a link.
pub fn update(handle: &Handle, members: &mut [Tested]) {
    let now = handle.members();
    for member in members {
        match now.iter().find(|it| it.boot == member.boot && it.state != State::Left) {
            Some(present) => member.is_alive = present.state == State::Alive,
            None => member.part = Part::Changed,
        }
    }
}

/// Makes the links of those members unknown that have left, restarted or come back since the round. Otherwise the
/// silence of a member that was down would pass for a fault of the network.
pub fn forget_changed(handle: &Handle, Picture { members, links, .. }: &mut Picture) {
    let now = handle.members();
    for (at, member) in members.iter_mut().enumerate() {
        let present = now.iter().find(|it| it.boot == member.boot && it.state != State::Left);
        let was_down = !member.is_alive && member.part != Part::Reported;
        if present.is_none_or(|it| was_down && it.state == State::Alive) {
            member.part = Part::Changed;
            for other in (0..links.len()).filter(|other| *other != at) {
                (links[at][other], links[other][at]) = (Link::Unknown, Link::Unknown);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_have_the_urgent_members_and_each_zone() {
        let zones = [vec!["hit"; 9], vec!["large"; 900], vec!["hit"; 50], vec!["small"; 2]].concat();
        let sample = spread(zones.into_iter().enumerate().collect(), 9, |(_, zone)| zone);
        let count = |wanted| sample.iter().filter(|(_, zone)| *zone == wanted).count();
        assert_eq!((sample.len(), count("small")), (MEMBERS_MAX, 2));
        assert!((0..9).all(|urgent| sample.contains(&(urgent, "hit"))) && count("large") >= count("hit"), "{sample:?}");
    }
}
