//! Serves the members as targets for the HTTP service discovery of Prometheus.
//!
//! Prometheus replaces its list with each answer, and keeps the last one after an error. So an agent that may not know
//! its whole cluster answers with an error.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU16;

use bruit::net::Member;
use bruit::wire::State;
use serde::Serialize;

use super::response::Response;
use crate::running::monitor;
use crate::running::shared::Shared;
use crate::terminal::output;

/// The path of the list.
pub const PATH: &str = "/targets.json";
/// The tag with the HTTP port of a member, or with `none` if it has no listener.
const PORT_TAG: &str = "http_port";

/// A target group of Prometheus. Each member has its own, since the labels differ.
#[derive(Serialize)]
struct Group {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

/// Returns the members that have not left. The dead ones stay, so that Prometheus reports them as down.
pub fn respond(shared: &Shared, query: &str, own_port: u16) -> Response {
    let asked_port = match asked_port(query) {
        Ok(port) => port,
        Err(why) => return Response::text(400, why),
    };
    let members = match whole_cluster(shared) {
        Ok(members) => members,
        Err(why) => return Response::text(503, &why),
    };
    let handle = &shared.cx.handle;
    let (cluster, unreachable) = (handle.info().cluster, handle.unreachable_members());
    let group = |member: &Member| {
        let port = asked_port.or_else(|| http_port(&member.tags, own_port))?;
        let state = if unreachable.contains(&member.id) { "unreachable" } else { member.state.name() };
        let mut labels = tag_labels(&member.tags);
        let own = [("name", member.name.as_str()), ("zone", &member.zone), ("state", state), ("cluster", &cluster)];
        labels.extend(own.map(|(name, value)| (format!("__meta_bruit_{name}"), value.to_owned())));
        Some(Group { targets: [target(member.addr, port)], labels })
    };
    let groups: Vec<Group> = members.iter().filter_map(group).collect();
    Response::new(200, "application/json", output::json(&groups) + "\n")
}

/// Returns the members that have not left, sorted by name, or the reason why some may be missing.
fn whole_cluster(shared: &Shared) -> Result<Vec<Member>, String> {
    monitor::ready(shared)?;
    let mut members = shared.cx.handle.members();
    members.retain(|member| member.state != State::Left);
    members.sort_by_key(|member| member.name);
    match shared.cx.handle.stranded() {
        Some(stranded) if members.len() < stranded.of as usize => Err(format!(
            "the agent is stranded, and has the addresses of only {} of {} members; if the others are gone for good, \
             run `bruit remove --missing`",
            members.len(),
            stranded.of
        )),
        Some(_) | None => Ok(members),
    }
}

/// Returns the address to scrape. All agents must spell it alike, or Prometheus would scrape it twice.
fn target(member: SocketAddr, port: u16) -> String {
    SocketAddr::new(member.ip().to_canonical(), port).to_string()
}

/// Returns the port that the query names for all members, if it names one.
fn asked_port(query: &str) -> Result<Option<u16>, &'static str> {
    if query.is_empty() {
        return Ok(None);
    }
    let port = query.strip_prefix("port=").and_then(parse_port);
    port.map(Some).ok_or("the only parameter is `port`, from 1 to 65535, as in /targets.json?port=9100")
}

/// Returns the HTTP port of a member, or `None` if its tag says that it has none. A misspelt tag does not hide the member.
fn http_port(tags: &[(String, String)], own_port: u16) -> Option<u16> {
    match tags.iter().find(|(key, _)| key == PORT_TAG).map(|(_, value)| value.as_str()) {
        Some("none") => None,
        value => Some(value.and_then(parse_port).unwrap_or(own_port)),
    }
}

fn parse_port(text: &str) -> Option<u16> {
    text.parse().ok().map(NonZeroU16::get)
}

/// Returns a label for each tag. Characters that a label's name cannot have become `_`. If that name is taken, the label
/// gets a number. Keys that need no change choose first, so other tags never rename their labels.
fn tag_labels(tags: &[(String, String)]) -> BTreeMap<String, String> {
    let is_invalid = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let mut tags: Vec<_> = tags.iter().collect();
    tags.sort_by_key(|(key, _)| (key.contains(is_invalid), key));
    let mut labels = BTreeMap::new();
    for (key, value) in tags {
        let plain = format!("__meta_bruit_tag_{}", key.replace(is_invalid, "_"));
        let (mut name, mut number) = (plain.clone(), 1);
        while labels.contains_key(&name) {
            number += 1;
            name = format!("{plain}_{number}");
        }
        labels.insert(name, value.clone());
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn each_tag_gets_a_label_of_its_own() {
        let mut tags = tags(&[("a.b", "dot"), ("a-b", "dash"), ("a_b", "plain"), ("a_b_2", "two"), ("größe", "ß")]);
        let expected = [("a_b", "plain"), ("a_b_2", "two"), ("a_b_3", "dash"), ("a_b_4", "dot"), ("gr__e", "ß")];
        let expected = BTreeMap::from(expected.map(|(key, value)| (format!("__meta_bruit_tag_{key}"), value.into())));
        assert_eq!(tag_labels(&tags), expected);
        tags.reverse();
        assert_eq!(tag_labels(&tags), expected, "the order of the tags does not matter");
    }

    #[test]
    fn an_address_has_one_spelling() {
        let cases =
            [("127.0.0.1:1", "127.0.0.1:80"), ("[::ffff:127.0.0.1]:1", "127.0.0.1:80"), ("[0::1]:1", "[::1]:80")];
        for (member, expected) in cases {
            assert_eq!(target(member.parse().expect("an address"), 80), expected);
        }
    }

    #[test]
    fn a_valid_tag_replaces_the_own_port() {
        assert_eq!(http_port(&[], 9464), Some(9464));
        for (value, port) in [("80", Some(80)), ("none", None), ("0", Some(9464)), ("65536", Some(9464))] {
            assert_eq!(http_port(&tags(&[(PORT_TAG, value)]), 9464), port, "{value}");
        }
    }

    #[test]
    fn the_query_may_name_one_port() {
        assert_eq!(["", "port=1", "port=65535"].map(asked_port), [Ok(None), Ok(Some(1)), Ok(Some(65_535))]);
        for query in ["port", "port=", "port=0", "port=65536", "port=1&port=2", "prot=1"] {
            assert!(asked_port(query).is_err(), "{query}");
        }
    }
}
