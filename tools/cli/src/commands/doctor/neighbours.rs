//! Compares the neighbour tables of Linux, for ARP and for IPv6, with the size of the cluster.
//!
//! The kernel needs an entry for each host of its own subnets that it sends to, and drops datagrams to further hosts
//! while the table is full. The check assumes that all members are in one subnet.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr};

use bruit_agent::protocol::status::Status;
use bruit_agent::terminal::output::count;

use super::Check;

const CHECK: &str = "neighbour";
/// The default of `gc_thresh3`, which is the most entries of a table.
const DEFAULT_ENTRIES: u64 = 1_024;

/// An address family, which has a table of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Family {
    name: &'static str,
    /// The name in the keys of `sysctl`.
    key: &'static str,
}

const IPV4: Family = Family { name: "IPv4", key: "ipv4" };
const IPV6: Family = Family { name: "IPv6", key: "ipv6" };

/// Returns a result for each address family that members use. Returns none on other systems than Linux.
pub fn checks(status: &Status) -> Vec<Check> {
    if !cfg!(target_os = "linux") {
        return Vec::new();
    }
    // Members that have failed count too, since the agent keeps trying their addresses.
    let addrs = status.members.iter().filter(|member| member.state != "left").map(|member| member.addr.as_str());
    hosts_by_family(addrs).map(|(family, hosts)| judge(family, hosts, entries_max(family))).collect()
}

/// Counts the different IP addresses of each family that has any. Members on one host share an entry.
fn hosts_by_family<'a>(addrs: impl Iterator<Item = &'a str>) -> impl Iterator<Item = (Family, u64)> {
    let ips: BTreeSet<IpAddr> =
        addrs.filter_map(|addr| addr.parse::<SocketAddr>().ok()).map(|addr| addr.ip().to_canonical()).collect();
    let ipv4 = ips.iter().filter(|ip| ip.is_ipv4()).count() as u64;
    [(IPV4, ipv4), (IPV6, ips.len() as u64 - ipv4)].into_iter().filter(|(_, hosts)| *hosts > 0)
}

/// Reads `gc_thresh3`. All network namespaces share the table, but only the host's own shows this setting.
fn entries_max(family: Family) -> Option<u64> {
    fs::read_to_string(format!("/proc/sys/net/{}/neigh/default/gc_thresh3", family.key)).ok()?.trim().parse().ok()
}

/// Judges a table with room for `entries`, which is `None` if that cannot be read.
fn judge(family: Family, hosts: u64, entries: Option<u64>) -> Check {
    // A quarter stays free for routers, containers, and the peers of other programs.
    let is_enough = |entries: u64| hosts <= entries - entries / 4;
    let (table, cluster) = (format!("the {} neighbour table", family.name), count(hosts, "host"));
    let (wanted, keys) = (hosts.next_power_of_two(), format!("net.{}.neigh.default", family.key));
    let remedy = format!("sysctl -w {keys}.gc_thresh2={wanted} {keys}.gc_thresh3={}", 2 * wanted);
    match entries {
        Some(entries) if is_enough(entries) => {
            Check::ok(CHECK, format!("{table} has room for {entries} entries, enough for a cluster of {cluster}"))
        }
        Some(entries) => Check::warning(
            CHECK,
            format!(
                "{table} has room for only {entries} entries, and the cluster has {cluster}; \
                 if they share a subnet, datagrams may be lost"
            ),
            format!("on every host: {remedy}"),
        ),
        // This is no warning, because nothing that an operator sets would end it.
        None => {
            let text =
                format!("the size of {table} cannot be read here, as in containers and other network namespaces");
            if is_enough(DEFAULT_ENTRIES) {
                return Check::ok(CHECK, format!("{text}; its default is enough for a cluster of {cluster}"));
            }
            Check {
                advice: format!("If they share a subnet, every host needs at least: {remedy}"),
                ..Check::ok(CHECK, format!("{text}; its default of {DEFAULT_ENTRIES} is too small for {cluster}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bruit_agent::protocol::status::Severity;

    use super::*;

    #[test]
    fn a_quarter_of_the_table_stays_free() {
        let cases = [
            (768, Some(1_024), Severity::Ok, false, "three quarters"),
            (769, Some(1_024), Severity::Warning, true, "one more"),
            (10_000, Some(32_768), Severity::Ok, false, "the table was raised"),
            (1, Some(0), Severity::Warning, true, "no room at all"),
            (768, None, Severity::Ok, false, "unknown, and the default is enough"),
            (769, None, Severity::Ok, true, "unknown, and the default is too small"),
        ];
        for (hosts, entries, severity, advises, why) in cases {
            let check = judge(IPV4, hosts, entries);
            assert_eq!((check.severity, !check.advice.is_empty()), (severity, advises), "{why}");
            assert_eq!(check.text.contains("cannot be read"), entries.is_none(), "{why}");
        }
    }

    #[test]
    fn the_advice_ends_the_warning() {
        assert_eq!(
            judge(IPV6, 10_000, Some(1_024)).advice,
            "on every host: sysctl -w net.ipv6.neigh.default.gc_thresh2=16384 net.ipv6.neigh.default.gc_thresh3=32768"
        );
        for hosts in [769, 1_024, 1_025, 100_000, 1 << 20] {
            let advised = judge(IPV4, hosts, Some(1_024)).advice.rsplit('=').next().and_then(|last| last.parse().ok());
            assert!(advised.is_some());
            assert_eq!(judge(IPV4, hosts, advised).severity, Severity::Ok, "{hosts} hosts");
        }
    }

    #[test]
    fn members_on_one_host_count_once() {
        let hosts = |addrs: &[&str]| hosts_by_family(addrs.iter().copied()).collect::<Vec<_>>();
        assert_eq!(hosts(&["10.0.0.1:1", "10.0.0.1:2", "[::ffff:10.0.0.1]:3", "10.0.0.2:1"]), [(IPV4, 2)]);
        assert_eq!(hosts(&["[fd00::1]:1", "[fd00::2]:1", "10.0.0.1:1"]), [(IPV4, 1), (IPV6, 2)]);
    }
}
