//! Runs a cluster in which half of the nodes have another value of one setting. Reports the members, rumors and keys
//! that did not reach each node.

use std::collections::{BTreeMap, BTreeSet};

use bruit::wire::{Kind, State};
use bruit::{
    Class, Config, Event, Instant, JoinRefusal, Limits, NodeId, Notice, Order, Params, Phase, Publication, Span, Topic,
    Write,
};
use bruit_sim::{Bounds, HostId, Latency, Link, Spec, World};

use crate::common::params::params_with;

/// The number of nodes. Every second node has another value of the tested setting.
pub const NODES: usize = 8;
/// The number of keys with short values that each node writes. Each node also writes one key with the longest permitted
/// value.
const KEYS: usize = 20;
/// The duration for which the cluster runs before its traffic is measured. In this time updates spread, and members
/// forget removed keys.
const SETTLING: Span = Span::secs(90);
/// The test measures the traffic again and again until it is low, but at most this often. It can take long: nodes whose
/// states stay different compare them more and more rarely.
const MEASURED_MAX: u32 = 60;
/// The duration of one measurement of the traffic.
const MEASURED: Span = Span::secs(60);

/// The maximum number of bytes that an idle node may send per second. A node in a uniform cluster sends 2.25 pings and acks
/// of 52 bytes each, and 40 % more are permitted: members that probe in random order do not ping their successors, which then
/// ping them.
pub const QUIET: f64 = 117.0 * 1.4;
/// The same if some member tables are too small. Nodes for which a member has no room ask it again and again. The result
/// depends on who has got the places: twelve seeds gave 156 to 249 bytes. So this bounds the mean of several.
pub const QUIET_IF_FULL: f64 = 117.0 * 2.0;

/// The settings of a node: its protocol configuration and its memory limits.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub config: Config,
    pub limits: Limits,
}

impl Default for Settings {
    /// The default configuration, with room for 32 members.
    fn default() -> Self {
        Self { config: Config::default(), limits: Limits { text_bytes: 500, ..Limits::for_members(32) } }
    }
}

impl Settings {
    fn params(&self) -> Params {
        params_with(&self.config, &self.limits)
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The things that did not reach each node: members that it does not see, rumors that it has not delivered, and
    /// keys that other nodes hold. A node that could not join is listed too, unless it has reported that it was
    /// refused.
    pub lacks: Vec<BTreeSet<String>>,
    /// For each node, the names of the settings that it has reported as too small.
    pub told: Vec<BTreeSet<&'static str>>,
    /// The number of bytes that an idle node sends per second.
    pub quiet: f64,
    /// How many sections of each kind all nodes have sent during the last measurement.
    pub sent: BTreeMap<&'static str, u64>,
}

/// Returns a text of `len` bytes that repeats the number of the node that writes it.
fn text(author: usize, len: usize) -> Vec<u8> {
    format!("{author} ").bytes().cycle().take(len).collect()
}

/// Returns a write for a key that exists only while its owner is up.
fn write<'a>(key: &'a str, value: Option<&'a [u8]>, class: Class) -> Write<'a> {
    Write { key: key.as_bytes(), value, class, durable: false, ttl: None }
}

/// Runs a cluster in which half of the nodes have the first settings, and half the second. Each node publishes and
/// writes as much as its settings permit. Then waits until the traffic is low.
pub fn play(seed: u64, settings: [&Settings; 2]) -> Outcome {
    let mut world = World::with_bounds(seed, Bounds { events: 1 << 14, ..Bounds::default() });
    let latency = Latency::Uniform(Span::micros(100), Span::micros(400));
    world.network.set_all(Link { latency, ..Link::default() });
    let hosts = start(&mut world, settings);
    let rumors = use_it(&mut world, &hosts, settings);
    world.run_for(SETTLING);
    let (mut quiet, mut sent) = (f64::MAX, BTreeMap::new());
    for _ in 0..MEASURED_MAX {
        let (before, sections) = (world.tally().bytes, sections_sent(&world, &hosts));
        world.run_for(MEASURED);
        sent = sections_sent(&world, &hosts);
        sent.iter_mut().for_each(|(kind, count)| *count -= sections[kind]);
        sent.retain(|_, count| *count > 0);
        quiet = (world.tally().bytes - before) as f64 / (NODES as f64 * MEASURED.as_millis() as f64 / 1_000.0);
        if quiet <= QUIET {
            break;
        }
    }
    let keys: BTreeSet<String> = hosts.iter().flat_map(|host| keys_of(&world, *host, *host)).collect();
    Outcome {
        lacks: hosts.iter().map(|host| lacking(&world, &hosts, *host, (&rumors, &keys))).collect(),
        told: hosts.iter().map(|host| told(&world, *host)).collect(),
        quiet,
        sent,
    }
}

/// Returns how many sections of each kind the hosts have sent.
fn sections_sent(world: &World, hosts: &[HostId]) -> BTreeMap<&'static str, u64> {
    let sent =
        |kind: Kind| hosts.iter().filter_map(|host| world.node(*host)).map(|node| node.counters().sent(kind)).sum();
    Kind::ALL.iter().map(|kind| (kind.name(), sent(*kind))).collect()
}

/// Starts the nodes one after the other. Each one has as many tags as its settings permit.
fn start(world: &mut World, settings: [&Settings; 2]) -> Vec<HostId> {
    let params = settings.map(Settings::params);
    let mut hosts: Vec<HostId> = Vec::new();
    for n in 0..NODES {
        let tags = (settings[n % 2].limits.profile_bytes as usize - 40) / 64;
        let tags = (0..tags).map(|tag| (format!("tag{tag:03}"), "x".repeat(50))).collect();
        let spec = Spec { tags, ..Spec::new(&format!("n{n}"), params[n % 2].clone()) };
        let seeds: Vec<_> = hosts.first().map(|first| world.addr(*first)).into_iter().collect();
        hosts.push(world.start(&spec, &seeds).expect("a good spec"));
        world.run_for(Span::millis(300));
    }
    world.run_for(Span::secs(5));
    hosts
}

/// Lets each node publish rumors and write keys, with short texts and with the longest permitted ones. Returns the
/// rumors that were published, because a node without room refuses some.
fn use_it(world: &mut World, hosts: &[HostId], settings: [&Settings; 2]) -> BTreeSet<String> {
    for host in hosts {
        world.subscribe(*host, None, Order::Arrival).expect("there is room");
    }
    let mut rumors = BTreeSet::new();
    for (n, host) in hosts.iter().enumerate() {
        let Settings { config, limits } = settings[n % 2];
        let (longest, value) = (limits.rumor_payload as usize, limits.state_value as usize);
        for class in [Class::Urgent, Class::Normal, Class::Bulk] {
            for len in [longest.min(10), longest] {
                let published =
                    world.publish(*host, Publication { topic: Topic::new("news"), class, payload: &text(n, len) });
                rumors.extend(published.map(|id| rumor(id.origin, id.sequence)));
            }
        }
        for key in 0..KEYS {
            let _refused =
                world.write(*host, write(&format!("key{key}"), Some(&text(n, value.min(40))), Class::Normal));
            world.run_for(Span::millis(10));
        }
        let room = config.max_datagram as usize - 180;
        let _refused = world.write(*host, write("long", Some(&text(n, value.min(room))), Class::Normal));
        let _refused = world.write(*host, write("key0", None, Class::Normal));
        let _refused = world.write(*host, write("last", Some(b"x"), Class::Urgent));
    }
    rumors
}

fn rumor(origin: NodeId, sequence: u64) -> String {
    format!("rumor {sequence} of {origin}")
}

/// Returns the keys that `owner` has written and `holder` has received.
fn keys_of(world: &World, holder: HostId, owner: HostId) -> Vec<String> {
    let node = world.node(holder).expect("it runs");
    let (now, owner, mut place, mut keys) = (Instant::ZERO + world.clock(holder), world.id(owner), 0, Vec::new());
    while let Some((at, view)) = node.next_state_from(now, place) {
        if view.owner == owner {
            keys.push(format!("key {} of {owner}", String::from_utf8_lossy(view.key)));
        }
        place = at + 1;
    }
    keys
}

fn lacking(
    world: &World,
    hosts: &[HostId],
    host: HostId,
    (rumors, keys): (&BTreeSet<String>, &BTreeSet<String>),
) -> BTreeSet<String> {
    let is_in = |host: HostId| world.node(host).is_some_and(|node| node.phase() == Phase::Joined);
    if !is_in(host) {
        let refused = |event: &Event| matches!(event, Event::JoinRefused { reason: JoinRefusal::Full, .. });
        let is_told = world.events(host).any(|(_, event)| refused(&event));
        return (!is_told).then(|| "a place in the cluster".to_owned()).into_iter().collect();
    }
    let alive = |other: HostId| world.sees(host, world.id(other)) == Some(State::Alive);
    let unseen = hosts.iter().filter(|other| is_in(**other) && !alive(**other));
    let unseen = unseen.map(|other| format!("member {}", world.name(*other)));
    let heard: BTreeSet<String> =
        world
            .events(host)
            .filter_map(|(_, event)| {
                if let Event::Rumor(told) = event { Some(rumor(told.id.origin, told.id.sequence)) } else { None }
            })
            .collect();
    let own = format!("of {}", world.id(host));
    let unheard = rumors.iter().filter(|rumor| !heard.contains(*rumor) && !rumor.ends_with(&own)).cloned();
    let held: BTreeSet<String> = hosts.iter().flat_map(|owner| keys_of(world, host, *owner)).collect();
    unseen.chain(unheard).chain(keys.difference(&held).cloned()).collect()
}

fn told(world: &World, host: HostId) -> BTreeSet<&'static str> {
    world
        .notices(host)
        .filter_map(
            |(_, notice)| if let Notice::SettingTooSmall { setting, .. } = notice { Some(setting) } else { None },
        )
        .collect()
}
