//! Measures how many rumors several hosts can handle. Each host is a network namespace with one agent, the network
//! between them delays and loses datagrams, and `bruit load --cluster` runs the load test.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::Value;

use super::{join_all, profile, seconds, settling};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::binary;
use crate::figures::{millis, rounded};
use crate::machine::Machine;
use crate::network::{HOSTS_MAX, Link, Network};
use crate::report::Report;
use crate::watch::Watch;

/// The settings of the agents: room for the rumors of several seconds, and send limits that are higher than what the
/// machine can send.
const SETTINGS: [(&str, &str); 8] = [
    ("BRUIT_LIMITS_RUMORS", "65536"),
    ("BRUIT_LIMITS_RUMOR_BYTES", "16777216"),
    ("BRUIT_LIMITS_RUMOR_WINDOW", "65536"),
    ("BRUIT_NET_RUMORS", "16384"),
    ("BRUIT_NET_PUBLICATIONS", "4096"),
    ("BRUIT_NET_RECV_BUFFER", "16777216"),
    ("BRUIT_PROTOCOL_DATAGRAMS_PER_SECOND", "1000000"),
    ("BRUIT_PROTOCOL_BYTES_PER_SECOND", "1000000000"),
];
/// The most time that the load test may need in addition to the publishing, to ask the agents, to wait for the last
/// rumors and to collect the reports.
const BEYOND: Duration = Duration::from_secs(90);

/// The arguments of `bruit-lab hosts`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of hosts, each with one agent
    #[arg(long, default_value_t = 20, value_parser = RangedU64ValueParser::<usize>::new().range(2..=HOSTS_MAX as u64))]
    hosts: usize,
    /// The share of incoming datagrams that each host loses, from 0 to 0.9
    #[arg(long, default_value_t = 0.01, value_parser = share)]
    loss: f64,
    /// How long a datagram takes from one host to another, in whole microseconds or milliseconds, at most 1s
    #[arg(long, default_value = "2ms", value_parser = delay)]
    delay: Duration,
    /// Rumors per second
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    rate: u32,
    /// The length of each payload in bytes
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(8..=1_024))]
    size: u32,
    /// How long to publish, in seconds
    #[arg(long, default_value_t = 10, value_parser = seconds())]
    seconds: u64,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=0.9).contains(share));
    share.ok_or_else(|| "a share from 0 to 0.9 is expected, such as 0.01 for 1 %".to_owned())
}

fn delay(text: &str) -> Result<Duration, String> {
    let units = [("us", 1), ("ms", 1_000), ("s", 1_000_000)];
    let micros =
        units.iter().find_map(|(unit, micros)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*micros));
    let delay = micros.filter(|us| *us <= 1_000_000).map(Duration::from_micros);
    delay.ok_or_else(|| "a time of at most 1s is expected, such as 2ms or 500us".to_owned())
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    if let Some(why) = Network::unavailable_because() {
        return Ok(Report::skipped("hosts", &why));
    }
    let machine = Machine::describe();
    let progress = Line::direct();
    let setup = Setup {
        binary: binary::find(args.bin.as_deref())?,
        profile: args.profile,
        kernel_evidence: true,
        settings: SETTINGS.map(|(variable, value)| (variable, value.to_owned())).to_vec(),
    };
    // The network is declared before the agents, so that it is dropped after them.
    let network = Network::make(args.hosts, &Link { loss: args.loss, delay: args.delay })?;
    let location = |host| Location { bind: network.addr(host), namespace: Some(network.namespace(host)) };
    let mut watch = Watch::new(Agents::start(setup, (0..args.hosts).map(location).collect())?);
    join_all(&mut watch, settling(Config::new(args.profile).probe_interval), &progress)?;
    let before = network.lost()?;
    let load = ["load", "--cluster", "--json", "--rate", &args.rate.to_string(), "--size", &args.size.to_string()];
    let duration = format!("{}s", args.seconds);
    let load = [&load[..], &["--duration", &duration]].concat();
    let within = Duration::from_secs(args.seconds * 2) + BEYOND;
    let document = watch.cluster.command_of(0, &load, within, |passed| {
        progress.show(format_args!("load test among {} hosts, {} s", args.hosts, passed.as_secs()));
    })?;
    let lost = network.lost()? - before;
    Ok(report(args, &machine, (&network, lost), document))
}

fn report(args: &Args, machine: &Machine, (network, dropped): (&Network, u64), load: Value) -> Report {
    let delay = millis(args.delay.as_secs_f64() * 1e3);
    let title = format!(
        "{} hosts in network namespaces, {delay} from one to another, each loses {} % of what it receives\n\
         {} rumors of {} B a second for {} s, profile {}",
        args.hosts,
        rounded(args.loss * 100.0),
        args.rate,
        args.size,
        args.seconds,
        args.profile.name()
    );
    let mut report = Report::new("hosts", &title, machine);
    let number = |key: &str| load[key].as_u64().unwrap_or_default();
    let hosts = || load["hosts"].as_array().into_iter().flatten();
    let sum = |key: &str| hosts().filter_map(|host| host[key].as_u64()).sum::<u64>();
    let (missing, silent) = (sum("missing"), load["silent"].as_array().map_or(0, Vec::len));

    let mut ages = Table::new(&["age", ">p50", ">p99", ">p99.9", ">max"]);
    let row = |name: &str, age: &Value| {
        let at = |key: &str| millis(age[key].as_f64().unwrap_or_default() / 1e3);
        [name.to_owned(), at("p50"), at("p99"), at("p999"), at("max")]
    };
    ages.text_row(row("all hosts", &load["age_us"]));
    let p99 = |host: &&Value| host["age_us"]["p99"].as_u64();
    if let Some(worst) = hosts().filter(|host| p99(host).is_some()).max_by_key(p99) {
        ages.text_row(row(worst["name"].as_str().unwrap_or("?"), &worst["age_us"]));
    }
    report.table(&ages);

    let mut figures = Table::new(&["", ">all hosts"]);
    let (mean, megabytes) = (|n: u64| n as f64 / args.hosts as f64, |bytes: f64| format!("{:.2} MB", bytes / 1e6));
    figures.text_row(["published".to_owned(), number("published").to_string()]);
    figures.text_row(["refused".to_owned(), number("refused").to_string()]);
    figures.text_row(["delivered".to_owned(), number("delivered").to_string()]);
    figures.text_row(["reported as lost".to_owned(), (number("lost") + number("unread")).to_string()]);
    figures.text_row(["neither".to_owned(), missing.to_string()]);
    figures.text_row(["sent, per host".to_owned(), megabytes(mean(sum("sent_bytes")))]);
    figures.text_row(["received, per host".to_owned(), megabytes(mean(sum("received_bytes")))]);
    let overhead = load["overhead"]["bytes"].as_f64().unwrap_or_default();
    figures.text_row(["for questions and reports, publisher".to_owned(), megabytes(overhead)]);
    figures.text_row(["cores busy".to_owned(), format!("{:.2}", load["cores_busy"].as_f64().unwrap_or_default())]);
    figures.text_row(["datagrams lost on purpose".to_owned(), dropped.to_string()]);
    figures.text_row(["lost because this machine was too busy".to_owned(), network.missed().to_string()]);
    report.table(&figures);
    report.line(&format!("delayed by: {}", network.delayed_by().unwrap_or("nothing")));
    if let Some(why) = load["refused_because"].as_str() {
        report.line(&format!("reason for the refusals: {why}"));
    }

    report.require(number("published") > 0, "no rumor was published");
    report.require(missing == 0, format_args!("{missing} rumors neither arrived nor were reported as lost"));
    report.require(silent == 0, format_args!("{silent} agents did not report: {}", load["silent"]));
    report.require(args.loss == 0.0 || dropped > 0, "no datagram was lost, although loss was requested");
    report.key("hosts", args.hosts);
    report.key("loss", args.loss);
    report.key("delay_ms", rounded(args.delay.as_secs_f64() * 1e3));
    report.key("delayed_by", network.delayed_by());
    report.key("datagrams_lost", dropped);
    report.key("datagrams_missed", network.missed());
    report.key("load", load);
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_shares_are_bounded() {
        assert_eq!(delay("500us"), Ok(Duration::from_micros(500)));
        assert_eq!((delay("2ms"), delay("0ms")), (Ok(Duration::from_millis(2)), Ok(Duration::ZERO)));
        assert!(["2", "2s", "-1ms", "ms", "99999999999999999999s"].iter().all(|text| delay(text).is_err()));
        assert_eq!((share("0.01"), share("0")), (Ok(0.01), Ok(0.0)));
        assert!(["1", "-0.1", "x", "NaN"].iter().all(|text| share(text).is_err()));
    }
}
