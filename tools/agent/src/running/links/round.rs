//! Leads a round: each member reads its packet counters of the others, calls them, and reads the counters again.
//!
//! A step begins when all members have ended the one before. So every call is made between the two readings of its
//! receiver, whatever the clocks and delays are.

use std::time::Duration;

use bruit::Unanswered;

use super::messages::{Call, Reply, Request, Task};
use super::picture::{Part, Tested};
use crate::running::context::Context;
use crate::running::queries::{self, Outcome};

/// This many members are tried as the relay to a member that does not answer.
const RELAYS: usize = 2;

/// The results of one member. Each list has an item for each member of the round.
#[derive(Clone, Debug)]
pub struct Report {
    pub before: Vec<u64>,
    pub calls: Vec<Call>,
    pub lossy: Vec<bool>,
    pub after: Vec<u64>,
}

/// The way to a member, as indices of the sample.
#[derive(Clone, Copy)]
struct Route {
    to: usize,
    relay: Option<usize>,
}

/// Runs a round, in which a round trip may take `patience`. Sets the `part` of each member, and returns the reports of
/// those that have made one.
pub fn run(cx: &Context, patience: Duration, members: &mut [Tested]) -> Vec<Option<Report>> {
    let (routes, before): (Vec<Route>, Vec<Reply>) = reach(cx, patience, members).into_iter().unzip();
    let time_to_call = queries::time_for(members.len(), patience) + patience / 2;
    let calls = ask(cx, members, &routes, Task::Call, time_to_call);
    let after = ask(cx, members, &routes, Task::Count, patience);

    let mut reports = vec![None; members.len()];
    for (((route, before), calls), after) in routes.iter().zip(before).zip(calls).zip(after) {
        if let (
            Reply::Counters(before),
            Some(Ok(Reply::Calls { calls, lossy, is_left_behind })),
            Some(Ok(Reply::Counters(after))),
        ) = (before, calls, after)
            && [before.len(), calls.len(), lossy.len(), after.len()] == [members.len(); 4]
        {
            reports[route.to] = Some(Report { before, calls, lossy, after });
            members[route.to].is_left_behind = is_left_behind;
            members[route.to].part = Part::Reported;
        }
    }
    reports
}

/// Asks for the first counters, directly or else through a relay. Returns the routes that work, with their replies.
fn reach(cx: &Context, patience: Duration, members: &mut [Tested]) -> Vec<(Route, Reply)> {
    let direct: Vec<Route> = (0..members.len()).map(|to| Route { to, relay: None }).collect();
    let (mut reached, mut silent) = (Vec::new(), Vec::new());
    for (route, outcome) in direct.iter().zip(ask(cx, members, &direct, Task::Count, patience)) {
        match outcome {
            Some(Ok(reply)) => reached.push((*route, reply)),
            Some(Err(Unanswered::NoHandler)) => members[route.to].part = Part::NoAgent,
            Some(Err(Unanswered::Dead)) => members[route.to].part = Part::Down,
            Some(Err(_)) | None => silent.push(route.to),
        }
    }
    let own = members.iter().position(|member| member.name == cx.handle.name());
    let relays: Vec<usize> = reached.iter().map(|(route, _)| route.to).filter(|at| Some(*at) != own).collect();
    let own_zone = own.map_or("", |own| &members[own].zone);
    for attempt in 0..RELAYS.min(relays.len()) {
        let route =
            |to: &usize| Route { to: *to, relay: ranked(members, &relays, *to, own_zone).get(attempt).copied() };
        let routes: Vec<Route> = silent.iter().map(route).collect();
        for (route, outcome) in routes.iter().zip(ask(cx, members, &routes, Task::Count, patience)) {
            if let Some(Ok(reply)) = outcome {
                silent.retain(|at| *at != route.to);
                reached.push((*route, reply));
            }
        }
    }
    reached
}

/// Orders the relays to a member: first those of its zone, and last those of this agent's, which may have the same
/// fault. Different members begin with different relays.
fn ranked(members: &[Tested], relays: &[usize], to: usize, own_zone: &str) -> Vec<usize> {
    let mut ranked = relays.to_vec();
    ranked.rotate_left(to % relays.len());
    ranked.sort_by_key(|at| (members[*at].zone != members[to].zone, members[*at].zone == own_zone));
    ranked
}

fn ask(
    cx: &Context,
    members: &[Tested],
    routes: &[Route],
    task: Task,
    timeout: Duration,
) -> Vec<Option<Outcome<Request>>> {
    let ids: Vec<u64> = members.iter().map(|member| member.name.id().as_u64()).collect();
    let request = |route: &Route| {
        let relay_to = route.relay.is_some().then_some(ids[route.to]);
        (members[route.relay.unwrap_or(route.to)].name, Request { task, ids: ids.clone(), relay_to })
    };
    let requests: Vec<_> = routes.iter().map(request).collect();
    queries::ask_each(cx, &requests, timeout)
}
