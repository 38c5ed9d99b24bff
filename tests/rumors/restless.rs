//! Lets members publish, crash, pause and return for a long time. No rumor may be delivered twice, and a rumor may be
//! reported as lost only if it was.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::Rng;
use bruit::{Class, Config, Event, Instant, Limits, Order, Phase, Publication, RumorId, Span, Topic};
use bruit_sim::{Bounds, Death, HostId, Observer, World};

use crate::common::clusters::{numbered, short_link};
use crate::common::params::params_with;

const MEMBERS: u32 = 12;
/// The duration of a run: 6,000 steps of 250 ms, which are 25 minutes.
const TICKS: u32 = 6_000;

/// Compares what members receive or report as lost with what was published.
#[derive(Default)]
struct Ledger {
    published: BTreeMap<RumorId, Instant>,
    /// For each host, the time at which its present instance joined, and the rumors that this instance has received.
    instances: BTreeMap<HostId, (Instant, BTreeSet<RumorId>)>,
    deliveries: u64,
    faults: Vec<String>,
}

impl Observer for Ledger {
    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        if matches!(event, Event::Joined { .. }) {
            self.instances.insert(host, (at, BTreeSet::new()));
        }
        let Some((joined_at, received)) = self.instances.get_mut(&host) else { return };
        if let Event::Rumor(rumor) = event {
            self.deliveries += 1;
            if !received.insert(rumor.id) {
                self.faults.push(format!("{} twice at {host:?}, {at:?}", rumor.id));
            }
        }
        if let Event::RumorsLost { origin, boot, from, to } = event {
            for sequence in *from..=*to {
                let id = RumorId { origin: *origin, boot: *boot, sequence };
                let published = self.published.get(&id);
                if received.contains(&id) || published.is_none_or(|published| *published < *joined_at) {
                    let fault = format!(
                        "{id} published at {published:?} is lost at {host:?}, which joined at {joined_at:?}, at {at:?}"
                    );
                    self.faults.push(fault);
                }
            }
        }
    }
}

/// Simulates 25 minutes of use and failures. Returns the number of deliveries, and a description of each error found.
fn play(seed: u64) -> (u64, Vec<String>) {
    let limits = Limits { origins: 256, rumors: 1_024, rumor_bytes: 1 << 18, ..Limits::for_members(MEMBERS + 8) };
    let params = params_with(&Config::default(), &limits);
    let specs = numbered(MEMBERS, params);
    let bounds = Bounds { hosts: MEMBERS, events: 0, ..Bounds::default() };
    let mut world = World::watched(seed, bounds, Ledger::default());
    world.network.set_all(short_link(0));
    let hosts = world.form(&specs).expect("good specs");
    let mut rng = Rng::from_seed(seed ^ 78);
    // For each host that has crashed or is paused: the step at which it returns, and whether it is only paused.
    let mut away: Vec<Option<(u32, bool)>> = vec![None; hosts.len()];
    for host in &hosts {
        world.observer.instances.insert(*host, (Instant::ZERO, BTreeSet::new()));
        world.subscribe(*host, None, Order::Arrival).expect("room");
    }
    for tick in 0..TICKS {
        for at in 0..hosts.len() {
            match away[at].take_if(|(until, _)| *until <= tick) {
                Some((_, true)) => world.resume(hosts[at]),
                Some((_, false)) => {
                    let seed = world.addr(hosts[0]);
                    world.restart(hosts[at], None, &[seed]).expect("a good spec");
                    world.subscribe(hosts[at], None, Order::Arrival).expect("room");
                }
                None => {}
            }
        }
        for _ in 0..2 {
            let at = rng.below(MEMBERS) as usize;
            let joined = world.node(hosts[at]).is_some_and(|node| node.phase() == Phase::Joined);
            if away[at].is_none() && joined {
                let publication = Publication { topic: Topic::new("t"), class: Class::Normal, payload: &[7; 64] };
                let id = world.publish(hosts[at], publication).expect("taken");
                let now = world.now();
                world.observer.published.insert(id, now);
            }
        }
        let at = 1 + rng.below(MEMBERS - 1) as usize;
        if rng.below(16) == 0 && away[at].is_none() && away.iter().flatten().count() < 4 {
            let paused = rng.below(3) == 0;
            away[at] = Some((tick + 2 + rng.below(80), paused));
            if paused { world.pause(hosts[at]) } else { world.crash(hosts[at], Death::Refusing) }
        }
        world.run_for(Span::millis(250));
    }
    (world.observer.deliveries, core::mem::take(&mut world.observer.faults))
}

#[test]
fn reports_are_true_for_a_long_time() {
    let seeds = if cfg!(debug_assertions) { 1 } else { 30 };
    let (mut deliveries, mut faults) = (0, Vec::new());
    for seed in 0..seeds {
        let (delivered, found) = play(seed);
        deliveries += delivered;
        faults.extend(found.into_iter().map(|fault| format!("seed {seed}: {fault}")));
    }
    println!("{deliveries} deliveries");
    assert!(faults.is_empty(), "{} of {deliveries} deliveries: {faults:#?}", faults.len());
}
