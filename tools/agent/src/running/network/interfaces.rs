//! Reads the addresses of this host's interfaces, and waits for changes that the kernel announces.

use std::net::IpAddr;
use std::time::Duration;

use super::announcements::Announcements;

/// Interfaces often change several times in a row. After the first change, the agent waits this long and then handles
/// all changes together.
const BURST: Duration = Duration::from_millis(200);
/// How often to look for changed interfaces if the kernel does not announce changes.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The addresses of a host's interfaces.
#[derive(Clone, Debug, Default)]
pub struct Interfaces {
    all: Vec<IpAddr>,
    /// One IPv4 address and one IPv6 address, each on the interface of the default route of its family.
    outward: [Option<IpAddr>; 2],
}

impl Interfaces {
    /// Returns the interfaces that this host has now.
    pub fn now() -> Self {
        let found = if_addrs::get_if_addrs().unwrap_or_default();
        let on = |name: Option<String>, v6: bool| {
            let name = name?;
            let fits = |ip: &IpAddr| ip.is_ipv6() == v6 && is_outward(ip);
            found.iter().filter(|interface| interface.name == name).map(if_addrs::Interface::ip).find(fits)
        };
        let read = |path| std::fs::read_to_string(path).unwrap_or_default();
        let outward =
            [on(default_v4(&read("/proc/net/route")), false), on(default_v6(&read("/proc/net/ipv6_route")), true)];
        Self::new(found.iter().map(if_addrs::Interface::ip).collect(), outward)
    }

    /// Builds the list from the given addresses, for example in a test.
    pub fn new(mut all: Vec<IpAddr>, outward: [Option<IpAddr>; 2]) -> Self {
        // Sort IPv4 addresses first.
        all.sort_by_key(IpAddr::is_ipv6);
        Self { all, outward }
    }

    /// Whether `ip` is an address of this host. This is true for all of 127.0.0.0/8.
    pub fn have(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        ip.is_loopback() || self.all.contains(&ip)
    }

    /// Returns the address at which other hosts can most likely reach this host. An address on the interface of the
    /// default route is preferred, because the first address in the list may belong to a bridge for containers. Without
    /// a default route, this is the first address that is neither loopback nor link-local. IPv6 addresses are
    /// considered only if `v6_too` is set.
    pub fn outward(&self, v6_too: bool) -> Option<IpAddr> {
        self.outward_where(|ip| v6_too || ip.is_ipv4())
    }

    /// Returns the address at which other hosts can most likely reach this host, IPv4 or IPv6 like `other`.
    pub fn outward_like(&self, other: IpAddr) -> Option<IpAddr> {
        self.outward_where(|ip| ip.is_ipv4() == other.to_canonical().is_ipv4())
    }

    fn outward_where(&self, fits: impl Fn(&IpAddr) -> bool) -> Option<IpAddr> {
        self.outward.iter().flatten().chain(&self.all).copied().find(|ip| is_outward(ip) && fits(ip))
    }
}

fn is_outward(ip: &IpAddr) -> bool {
    let link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !ip.is_loopback() && !link_local
}

/// Returns the interface of the default route with the lowest metric, from the text of `/proc/net/route`.
fn default_v4(table: &str) -> Option<String> {
    let routes = table.lines().skip(1).filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [name, target, _gateway, _flags, _count, _use, metric, mask, ..] = fields[..] else { return None };
        (target == "00000000" && mask == "00000000").then(|| Some((metric.parse::<u32>().ok()?, name.to_owned())))?
    });
    routes.min().map(|(_, name)| name)
}

/// Returns the interface of the IPv6 default route with the lowest metric, from the text of `/proc/net/ipv6_route`.
/// Skips the route on loopback with which the kernel rejects packets that match no other route.
fn default_v6(table: &str) -> Option<String> {
    let routes = table.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [target, prefix, .., metric, _count, _use, _flags, name] = fields[..] else { return None };
        let default = prefix == "00" && target.bytes().all(|digit| digit == b'0') && name != "lo";
        default.then(|| Some((u32::from_str_radix(metric, 16).ok()?, name.to_owned())))?
    });
    routes.min().map(|(_, name)| name)
}

/// Waits for changes of this host's interfaces.
#[derive(Debug)]
pub struct Watch(Option<Announcements>);

impl Watch {
    /// Subscribes to the kernel's announcements. If that fails, [`Watch::wait`] returns every few seconds instead,
    /// whether or not an interface has changed.
    pub fn new() -> Self {
        Self(Announcements::new().ok())
    }

    /// Returns when an interface has changed, or after `patience`.
    pub fn wait(&self, patience: Duration) {
        match &self.0 {
            // Pause after an error, such as an overflow of the socket's buffer, so that a caller that waits in a loop
            // does not take all processor time.
            Some(announcements) if announcements.wait(patience).is_err() => std::thread::sleep(BURST),
            Some(_) => {}
            None => std::thread::sleep(patience.min(LOOK_EVERY)),
        }
    }

    /// Waits a moment for further changes of the interfaces, so that the caller handles several changes at once.
    pub fn settle(&self) {
        let Some(announcements) = &self.0 else { return };
        std::thread::sleep(BURST);
        announcements.skip();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: &str = "\
        Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
        docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
        wlan0\t00000000\t0101A8C0\t0003\t0\t0\t600\t00000000\t0\t0\t0\n\
        eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n";

    #[test]
    fn lowest_metric_default_route_wins() {
        assert_eq!(default_v4(ROUTES).as_deref(), Some("eth0"));
        assert_eq!(default_v4(ROUTES.lines().next().expect("a head")), None);
        let zero = "0".repeat(32);
        let route = |metric: &str, name: &str| {
            format!("{zero} 00 {zero} 00 fe800000000000000000000000000001 {metric} 00000001 00000000 00000003 {name}\n")
        };
        let refusal = format!("{zero} 00 {zero} 00 {zero} ffffffff 00000001 00000000 00200200 lo\n");
        let table = route("00000400", "eth1") + &route("00000064", "eth0") + &refusal;
        assert_eq!(default_v6(&table).as_deref(), Some("eth0"));
        assert_eq!(default_v6(&refusal), None);
    }

    #[test]
    fn default_route_interface_is_preferred() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let all = ["fe80::1", "2001:db8::1", "127.0.0.1", "172.17.0.1", "10.0.0.9"].map(ip).to_vec();
        let routed = Interfaces::new(all.clone(), [Some(ip("10.0.0.9")), None]);
        assert_eq!(routed.outward(false), Some(ip("10.0.0.9")));
        assert_eq!(
            Interfaces::new(all, [None; 2]).outward(true),
            Some(ip("172.17.0.1")),
            "the first that is not loopback"
        );
        assert_eq!(Interfaces::new(vec![ip("127.0.0.1")], [None; 2]).outward(true), None);
        assert_eq!(routed.outward_like(ip("2001:db8::7")), Some(ip("2001:db8::1")), "of the family that is asked for");
        assert!(routed.have(ip("127.0.1.1")) && routed.have(ip("172.17.0.1")) && !routed.have(ip("10.0.0.8")));
    }
}
