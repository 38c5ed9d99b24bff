//! Leads a round: each member reads its packet counters of the others, calls them, and reads the counters again.
//!
//! A step begins when all members have ended the one before. So every call is made between the two readings of its
//! receiver, whatever the clocks and delays are.

use std::time::{Duration, Instant};

use bruit::{NodeId, Unanswered};

use super::asking::{Asker, Outcome};
use super::messages::{Call, Request, TOPIC, read_calls, read_numbers};
use super::picture::{Part, Tested};

/// This many members are tried as the relay to a member that does not answer.
const RELAYS: usize = 2;

/// The results of one member. Each list has an item for each member of the round.
#[derive(Clone, Debug)]
pub struct Report {
    pub before: Vec<u64>,
    pub calls: Vec<Call>,
    pub after: Vec<u64>,
}

/// The way to a member, as indices of the sample.
#[derive(Clone, Copy)]
struct Route {
    to: usize,
    relay: Option<usize>,
}

/// Runs a round. Sets the `part` of each member, and returns the reports of those that have made one.
pub fn run(asker: &Asker, members: &mut [Tested]) -> Vec<Option<Report>> {
    let ids: Vec<NodeId> = members.iter().map(|member| member.name.id()).collect();
    let (count, call) = (Request::Count(ids.clone()), Request::Call(ids));
    let (routes, before): (Vec<Route>, Vec<Vec<u8>>) = reach(asker, members, &count).into_iter().unzip();
    let time_to_call = Asker::time_for(members.len(), asker.patience) + asker.patience / 2;
    let calls = ask(asker, members, &routes, &call, time_to_call);
    let after = ask(asker, members, &routes, &count, asker.patience);

    let mut reports = vec![None; members.len()];
    for (((route, before), calls), after) in routes.iter().zip(before).zip(calls).zip(after) {
        reports[route.to] = report(&before, calls, after, members.len());
        if reports[route.to].is_some() {
            members[route.to].part = Part::Reported;
        }
    }
    reports
}

fn report(before: &[u8], calls: Outcome, after: Outcome, members: usize) -> Option<Report> {
    let (before, calls, after) = (read_numbers(before)?, read_calls(&calls?.ok()?), read_numbers(&after?.ok()?)?);
    ([before.len(), calls.len(), after.len()] == [members; 3]).then_some(Report { before, calls, after })
}

/// Sends the first request, directly or else through a relay. Returns the routes that work, with their answers.
fn reach(asker: &Asker, members: &mut [Tested], request: &Request) -> Vec<(Route, Vec<u8>)> {
    let direct: Vec<Route> = (0..members.len()).map(|to| Route { to, relay: None }).collect();
    let (mut reached, mut silent) = (Vec::new(), Vec::new());
    for (route, outcome) in direct.iter().zip(ask(asker, members, &direct, request, asker.patience)) {
        match outcome {
            Some(Ok(answer)) => reached.push((*route, answer)),
            Some(Err(Unanswered::NoHandler)) => members[route.to].part = Part::NoAgent,
            Some(Err(Unanswered::Dead)) => members[route.to].part = Part::Down,
            Some(Err(_)) | None => silent.push(route.to),
        }
    }
    let own = members.iter().position(|member| member.name == asker.cx.handle.name());
    let relays: Vec<usize> = reached.iter().map(|(route, _)| route.to).filter(|at| Some(*at) != own).collect();
    let own_zone = own.map_or("", |own| &members[own].zone);
    for attempt in 0..RELAYS.min(relays.len()) {
        let route =
            |to: &usize| Route { to: *to, relay: ranked(members, &relays, *to, own_zone).get(attempt).copied() };
        let routes: Vec<Route> = silent.iter().map(route).collect();
        for (route, outcome) in routes.iter().zip(ask(asker, members, &routes, request, asker.patience)) {
            if let Some(Ok(answer)) = outcome {
                silent.retain(|at| *at != route.to);
                reached.push((*route, answer));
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

fn ask(asker: &Asker, members: &[Tested], routes: &[Route], request: &Request, timeout: Duration) -> Vec<Outcome> {
    let question = |route: &Route| match (members[route.to].name, route.relay) {
        (to, None) => (to, request.to_bytes()),
        (to, Some(relay)) => (members[relay].name, Request::Relay(to.id(), Box::new(request.clone())).to_bytes()),
    };
    let questions: Vec<_> = routes.iter().map(question).collect();
    asker.ask(TOPIC, &questions, timeout, Instant::now() + Asker::time_for(questions.len(), timeout))
}
