//! Judges whether long datagrams reach the members: by the MTU of the routes, and by the long value that the agent has
//! sent.

use bruit::wire::MIN_MAX_DATAGRAM;
use bruit_agent::protocol::examination::{Examination, LongValue, Route};
use bruit_agent::terminal::output::{count, named};

use super::Check;

const CHECK: &str = "network";
/// The remedy for lost datagrams.
const LET_THROUGH: &str =
    "Look for a firewall rule or a tunnel with a small MTU: UDP datagrams with 1200 bytes of payload must pass";

/// Returns the results for the routes and for the long value.
pub fn checks(found: &Examination) -> Vec<Check> {
    let mut checks: Vec<Check> =
        found.narrowest_route.iter().map(|route| of_route(route, found.max_datagram)).collect();
    match &found.long_value {
        Some(long) => checks.extend(of_long_value(long, found.others)),
        None => checks.push(Check::skipped(CHECK, "long datagrams were not tested", found)),
    }
    checks
}

fn of_route(route: &Route, max_datagram: u32) -> Check {
    let Route { member, mtu, datagram_max } = route;
    if *datagram_max >= max_datagram {
        let text = format!("this host's routes to the members have an MTU of at least {mtu} bytes, which is enough");
        return Check::ok(CHECK, text);
    }
    let needed = max_datagram + (mtu - datagram_max);
    let otherwise = if *datagram_max as usize >= MIN_MAX_DATAGRAM {
        format!("lower protocol.max_datagram to {datagram_max}")
    } else {
        "let fragments pass".to_owned()
    };
    Check::warning(
        CHECK,
        format!(
            "the route to {member} has an MTU of {mtu} bytes, too little for protocol.max_datagram = {max_datagram}"
        ),
        format!("Raise the MTU to {needed}, or {otherwise}"),
    )
}

fn of_long_value(long: &LongValue, others: u32) -> Vec<Check> {
    let LongValue { bytes, arrived, lost, .. } = long;
    let mut checks = Vec::new();
    if !lost.is_empty() {
        let lost = named(lost);
        let text =
            format!("long datagrams do not reach {lost}: short values arrived, but one of {bytes} bytes did not");
        checks.push(Check::critical(CHECK, text, format!("{LET_THROUGH}. `bruit reset-state` does not help")));
    }
    let reached = format!("a value of {bytes} bytes has reached {arrived} of {}", count(others, "other member"));
    let untested = (others as usize).saturating_sub(*arrived as usize + lost.len());
    if untested > 0 {
        let text = format!("long datagrams were not tested for {}; {reached}", count(untested, "member"));
        let advice = "Only agents that answer can be tested. Programs that embed the library do not answer";
        checks.push(Check::untested(CHECK, text, advice));
    } else if checks.is_empty() {
        checks.push(Check::ok(CHECK, reached));
    }
    checks
}
