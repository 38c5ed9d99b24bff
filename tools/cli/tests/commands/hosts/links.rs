//! Tests the page's picture of who hears whom and `bruit doctor`, with real agents whose links a firewall cuts.
//!
//! All agents of a test run on one host, each at a loopback address of its own.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Agent, Hosts};
use crate::doctor::said;
use crate::support::until;

/// Agents whose names begin with their zone, as in `eu1`. The first one serves the page.
struct Cluster {
    agents: Vec<Agent>,
    names: Vec<&'static str>,
    hosts: Hosts,
}

impl Cluster {
    fn start(test: &str, names: &'static str) -> Option<Self> {
        let mut cluster = Self { agents: vec![], names: names.split(' ').collect(), hosts: Hosts::new(test, 1)? };
        let rules = "table ip cut {\n chain in {\n  type filter hook input priority 0\n }\n}\n";
        if let Err(why) = cluster.hosts.nft(1, rules) {
            crate::not_run::not_run(&format!("it needs nftables to drop datagrams ({why})"));
            return None;
        }
        let config = cluster.hosts.dir.join("zones.toml");
        std::fs::write(&config, "[zones]\ninterval = \"1s\"\n").expect("a file");
        for (at, name) in cluster.names.iter().enumerate() {
            let (bind, config) = (format!("{}:4100", address(at)), config.to_str().expect("a plain path"));
            let zone = name.trim_end_matches(|c: char| c.is_ascii_digit());
            let own = if at == 0 { ["--http", "127.0.0.1:9464"] } else { ["--join", &address(0)] };
            let args = [&["--bind", &bind, "--zone", zone, "--config", config][..], &own].concat();
            cluster.agents.push(cluster.hosts.start(1, name, &args));
        }
        cluster.agents.iter().for_each(|agent| agent.waits_for(&cluster.names.len().to_string()));
        Some(cluster)
    }

    /// Drops the datagrams from the first agents of each pair to the second ones, which are given by a prefix of their
    /// names.
    fn cut(&self, links: &[(&str, &str)]) {
        let addresses = |prefix: &str| {
            let matching = self.names.iter().enumerate().filter(|(_, name)| name.starts_with(prefix));
            matching.map(|(at, _)| address(at)).collect::<Vec<_>>().join(", ")
        };
        let rule = |(from, to): &(&str, &str)| {
            format!("add rule ip cut in ip saddr {{ {} }} ip daddr {{ {} }} drop\n", addresses(from), addresses(to))
        };
        let rules = format!("flush chain ip cut in\n{}", links.iter().map(rule).collect::<String>());
        self.hosts.nft(1, &rules).expect("valid rules");
    }

    /// Looks at the picture until it has only this finding, and the links that `expected` gives for a receiver and a
    /// sender. With `one_way`, either that or `no_answer` is accepted.
    fn shows(&self, finding: Option<&str>, expected: impl Fn(&str, &str) -> &'static str) {
        let mut last = Value::Null;
        until("the picture shows it", || {
            std::thread::sleep(Duration::from_millis(250));
            let response = self.hosts.get(1, "/links.json");
            let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
            let picture = serde_json::from_str::<Value>(body).unwrap_or_default()["picture"].take();
            if picture != last {
                eprintln!("{picture}");
            }
            last = picture;
            let name = |at: usize| last["members"][at]["name"].as_str().unwrap_or_default();
            let fits = |receiver: usize, sender: usize| {
                let link = &last["links"][receiver][sender];
                let wanted = if receiver == sender { "same" } else { expected(name(receiver), name(sender)) };
                link == wanted || wanted == "one_way" && link == "no_answer"
            };
            let all = 0..self.names.len();
            last["findings"] == json!(finding.as_slice()) && all.clone().all(|row| all.clone().all(|at| fits(row, at)))
        });
    }
}

fn address(at: usize) -> String {
    format!("127.0.0.{}", 11 + at)
}

const ONE_WAY: &str = "a one-way link, since the other direction works";

#[test]
fn one_way_links_between_other_members_are_shown() {
    let Some(cluster) = Cluster::start("links-pair", "eu1 eu2 eu3 eu4") else { return };
    cluster.shows(None, |_, _| "hears");
    cluster.cut(&[("eu2", "eu3")]);
    cluster.shows(Some(&format!("eu3 does not hear eu2: {ONE_WAY}")), |receiver, sender| {
        if (receiver, sender) == ("eu3", "eu2") { "deaf" } else { "hears" }
    });
    cluster.cut(&[]);
    cluster.shows(None, |_, _| "hears");
}

#[test]
fn doctor_names_a_one_way_link_and_failures_point_there() {
    let Some(cluster) = Cluster::start("links-doctor", "eu1 eu2 eu3 eu4") else { return };
    let doctor = |at: usize, expected: &str| {
        let mut code = 0;
        until(expected, || {
            let out = cluster.agents[at].ask(&["doctor", "--json"]);
            code = out.code;
            said(&out, "links").starts_with(expected)
        });
        code
    };
    doctor(1, "ok: all 12 links between 4 members work");
    cluster.cut(&[("eu2", "eu3")]);
    for at in 0..3 {
        assert_eq!(doctor(at, &format!("critical: eu3 does not hear eu2: {ONE_WAY} -> Check the firewalls")), 4);
    }
    for args in [&["set", "k", "v", "--wait", "100%"][..], &["ask", "topic"], &["wait", "--members", "5"]] {
        let out = cluster.agents[1].ask(&[args, &["--timeout", "1s"]].concat());
        assert!(out.code == 4 && out.stderr.contains("`bruit doctor`"), "{out:?}");
    }
    cluster.cut(&[]);
    doctor(1, "ok: all 12 links between 4 members work");
}

#[test]
fn a_lossy_host_is_named_by_every_tool() {
    let Some(cluster) = Cluster::start("links-lossy", "eu1 eu2 eu3 eu4") else { return };
    let (asked, finding) = (&cluster.agents[0], "5 % of the packets or more are lost from eu1, eu2, eu3 to eu4");
    let rule = format!("add rule ip cut in ip daddr {} numgen random mod 100 < 30 drop\n", address(3));
    cluster.hosts.nft(1, &rule).expect("a valid rule");
    until("doctor finds it without any load", || said(&asked.ask(&["doctor", "--json"]), "links").contains(finding));
    cluster.shows(Some(finding), |receiver, _| if receiver == "eu4" { "lossy" } else { "hears" });

    let load = asked.ask(&["load", "--cluster", "--rate", "200", "--duration", "1s"]);
    assert!(load.stdout.contains("the link from eu1 to eu4 "), "{load:?}");
    let members: Value = serde_json::from_str(&asked.ask(&["members", "--json"]).stdout).expect("JSON");
    let link = &members["members"][3]["link"];
    assert!(link["lossy"] == true && link["loss"].as_f64() < Some(0.6) && link["rtt_us"].is_u64(), "{members}");
    assert!(asked.ask(&["members"]).stdout.contains(" loss "));
    assert!(cluster.hosts.get(1, "/status.json").contains("Packets are lost on the way to eu4"));
    assert!(
        cluster.hosts.get(1, "/metrics").lines().any(|it| it.starts_with("bruit_link_loss_ratio{member=\"eu4\"} 0."))
    );

    cluster.cut(&[]);
    until("doctor finds it mended", || said(&asked.ask(&["doctor", "--json"]), "links").starts_with("ok"));
}

/// The page's agent reaches the zone `us` only through the zone `ap`.
#[test]
fn one_way_links_between_zones_are_shown() {
    let Some(cluster) = Cluster::start("links-zones", "eu1 eu2 eu3 us1 us2 us3 ap1 ap2 ap3") else { return };
    cluster.cut(&[("eu", "us")]);
    cluster.shows(Some(&format!("Zone us does not hear zone eu: {ONE_WAY}")), |receiver, sender| {
        if (&receiver[..2], &sender[..2]) == ("us", "eu") { "deaf" } else { "hears" }
    });
}

/// Returns the links of two zones of which `us` cannot be asked.
fn from_eu(link: &'static str) -> impl Fn(&str, &str) -> &'static str {
    move |receiver, sender| match (&receiver[..2], &sender[..2]) {
        ("eu", "eu") => "hears",
        ("eu", _) => link,
        _ => "unknown",
    }
}

#[test]
fn partitions_are_shown_and_the_other_side_is_unknown() {
    let Some(cluster) = Cluster::start("links-split", "eu1 eu2 eu3 us1 us2 us3") else { return };
    cluster.cut(&[("eu", "us"), ("us", "eu")]);
    cluster.shows(Some("Zone eu gets no answer from zone us"), from_eu("no_answer"));
}

#[test]
fn one_way_links_differ_from_partitions_without_a_third_zone() {
    let Some(cluster) = Cluster::start("links-two", "eu1 eu2 eu3 us1 us2 us3") else { return };
    cluster.cut(&[("eu", "us")]);
    let finding =
        "Zone eu gets no answer from zone us: a one-way link, since datagrams from there have arrived within a minute";
    cluster.shows(Some(finding), from_eu("one_way"));
}
