//! Tests keys that all members write: counters, maxima and sets. No write may be lost or counted twice while members
//! crash, return and are partitioned.

use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::{Class, Config, MergeRule, Phase, SharedOp, SharedValue, SharedWrite, Span};
use bruit_sim::{Death, HostId};

use super::support::{Cluster, converged, replicas};

const NODES: u32 = 7;
const STEPS: u32 = 12;

/// The duration of a partition. It is long enough that each side declares the members of the other side dead.
const APART: Span = Span::secs(40);

fn shared<'a>(key: &'a str, rule: MergeRule, op: SharedOp<'a>) -> SharedWrite<'a> {
    SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class: Class::Normal, wall_ms: 0 }
}

/// The values that the keys must have after all writes.
#[derive(Default)]
struct Written {
    sum: i64,
    most: i64,
    elements: BTreeSet<String>,
}

impl Written {
    /// Writes to each key through the node of a host, if this node is a member.
    fn write(&mut self, world: &mut Cluster, host: HostId, number: i64) {
        if world.node(host).is_none_or(|node| node.phase() != Phase::Joined) {
            return;
        }
        let text = format!("{:03}", number % 1_000);
        let element = format!("{}", number % 10);
        for write in [
            shared("sum", MergeRule::Counter, SharedOp::Add(number)),
            shared("most", MergeRule::Max, SharedOp::Set(text.as_bytes())),
            shared("set", MergeRule::Set, SharedOp::Insert(element.as_bytes())),
        ] {
            world.write_shared(host, write).unwrap_or_else(|refusal| panic!("{refusal}"));
        }
        self.sum += number;
        self.most = self.most.max(number % 1_000);
        self.elements.insert(element);
    }

    fn check(&self, world: &Cluster, hosts: &[HostId]) -> Result<(), String> {
        for host in hosts {
            let node = world.node(*host).ok_or("it does not run")?;
            let (most, name) = (format!("{:03}", self.most), world.name(*host));
            let elements: BTreeSet<String> =
                node.shared_elements(b"set").map(|element| String::from_utf8_lossy(element).into_owned()).collect();
            let expected = [
                (&b"sum"[..], SharedValue::Number(self.sum)),
                (&b"most"[..], SharedValue::Bytes(most.as_bytes())),
                (&b"set"[..], SharedValue::Set),
            ];
            for (key, value) in expected {
                let got = node.shared(key).map(|(_, value)| value);
                if got != Some(value) {
                    return Err(format!("{name} holds {got:?}, not {value:?}"));
                }
            }
            if elements != self.elements {
                return Err(format!("{name} holds {elements:?}, not {:?}", self.elements));
            }
        }
        Ok(())
    }
}

/// Plays random partitions, crashes, restarts and writes. Fails if the members do not agree, or if a key has a wrong
/// value.
fn history(seed: u64) -> Result<(), String> {
    let (mut world, hosts) = replicas(seed, NODES, &Config::default(), 0);
    let mut rng = Rng::from_seed(seed);
    let mut written = Written::default();
    let mut down: Option<HostId> = None;
    for step in 0..STEPS {
        for _ in 0..rng.below(4) {
            let host = hosts[rng.below(NODES) as usize];
            written.write(&mut world, host, i64::from(rng.below(1_000_000)));
        }
        // Wait until all members on this side of a partition hold the write. It then survives a crash of its writer.
        world.run_for(Span::secs(5));
        match rng.below(4) {
            0 => {
                let mut sides = hosts.clone();
                (0..NODES as usize).for_each(|at| sides.swap(at, rng.below(NODES) as usize));
                let (one, other) = sides.split_at(1 + rng.below(NODES - 1) as usize);
                world.network.partition(&[one, other]);
            }
            1 => world.network.heal(),
            2 if down.is_none() && step + 1 < STEPS => {
                // Heal the network before a node crashes. If the node is alone on its side of the partition, no other
                // member has its latest writes, and they would be lost.
                world.network.heal();
                world
                    .run_until(Span::secs(120), |world| converged(world, &hosts))
                    .ok_or("they do not agree before a death")?;
                let host = hosts[rng.below(NODES) as usize];
                world.crash(host, Death::Refusing);
                down = Some(host);
            }
            _ => {
                if let Some(host) = down.take() {
                    let other = hosts.iter().find(|other| **other != host).ok_or("there are others")?;
                    let seed = world.addr(*other);
                    world.restart(host, None, &[seed]).map_err(|error| error.to_string())?;
                    world.run_for(Span::secs(5));
                }
            }
        }
        world.run_for(if rng.below(2) == 0 { APART } else { Span::secs(3) });
    }
    world.network.heal();
    let up: Vec<HostId> = hosts.into_iter().filter(|host| Some(*host) != down).collect();
    world.run_until(Span::secs(200), |world| converged(world, &up)).ok_or("they do not agree in the end")?;
    written.check(&world, &up)?;
    world.run_for(Span::secs(60));
    written.check(&world, &up)
}

#[test]
fn random_histories_lose_and_duplicate_nothing() {
    let histories = if cfg!(debug_assertions) { 20 } else { 1_000 };
    for seed in 0..histories {
        history(seed).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    }
}

#[test]
fn continued_halves_agree_on_the_sum() {
    // Each side of the partition declares the 30 members of the other side dead, and takes over what they have added to
    // the counter. A single write cannot take over so many contributions, so several writes are needed.
    let (mut world, hosts) = replicas(1, 60, &Config::default(), 0);
    let mut written = Written::default();
    let mut all_write = |world: &mut Cluster| {
        for (n, host) in hosts.iter().enumerate() {
            let add = shared("sum", MergeRule::Counter, SharedOp::Add(1 << (n % 8)));
            world.write_shared(*host, add).unwrap_or_else(|refusal| panic!("{refusal}"));
            written.sum += 1 << (n % 8);
        }
    };
    all_write(&mut world);
    world.run_for(Span::secs(5));
    world.network.partition(&[&hosts[..30], &hosts[30..]]);
    world.run_for(APART);
    all_write(&mut world);
    world.run_for(APART);
    world.network.heal();
    world.run_until(Span::secs(200), |world| converged(world, &hosts)).expect("they agree again");
    let sums = || hosts.iter().map(|host| world.node(*host).expect("it runs").shared(b"sum").map(|(_, value)| value));
    assert!(sums().all(|sum| sum == Some(SharedValue::Number(written.sum))), "{:?}", sums().next());
}

/// Simulates 25 minutes in which members add to a counter, crash, pause, and return under their names. Returns the
/// lowest and the highest correct value of the counter, and its actual value.
fn soak(seed: u64) -> (i64, i64, i64) {
    const MEMBERS: u32 = 12;
    /// The duration of the simulation in steps of 250 ms: 25 minutes.
    const TICKS: u32 = 6_000;
    /// An addition needs up to this many steps to reach another member. It may be lost if its writer crashes before
    /// that.
    const TOLD_WITHIN: u32 = 12;
    let (mut world, hosts) = replicas(seed, MEMBERS, &Config::default(), 0);
    let mut rng = Rng::from_seed(seed ^ 77);
    let (mut least, mut most) = (0, 0);
    // For each host that has crashed or is paused: the step at which it returns, and whether it is only paused.
    let mut away: Vec<Option<(u32, bool)>> = vec![None; hosts.len()];
    let mut recent: Vec<(u32, usize)> = Vec::new();
    for tick in 0..=TICKS {
        for at in 0..hosts.len() {
            match away[at].take_if(|(until, _)| *until <= tick || tick == TICKS) {
                Some((_, true)) => world.resume(hosts[at]),
                Some((_, false)) => {
                    let seed = world.addr(hosts[0]);
                    world.restart(hosts[at], None, &[seed]).expect("a good spec");
                }
                None => {}
            }
        }
        let open = recent.len();
        recent.retain(|(then, _)| *then + TOLD_WITHIN > tick);
        least += (open - recent.len()) as i64;
        let at = rng.below(MEMBERS) as usize;
        let is_ready = world.node(hosts[at]).is_some_and(bruit::Node::is_ready);
        if rng.below(3) == 0 && away[at].is_none() && is_ready {
            world
                .write_shared(hosts[at], shared("sum", MergeRule::Counter, SharedOp::Add(1)))
                .expect("a member writes");
            most += 1;
            recent.push((tick, at));
        }
        let at = 1 + rng.below(MEMBERS - 1) as usize;
        if tick < TICKS && rng.below(16) == 0 && away[at].is_none() && away.iter().flatten().count() < 4 {
            let paused = rng.below(3) == 0;
            away[at] = Some((tick + 2 + rng.below(80), paused));
            if paused {
                world.pause(hosts[at]);
            } else {
                world.crash(hosts[at], Death::Refusing);
                recent.retain(|(_, by)| *by != at);
            }
        }
        world.run_for(Span::millis(250));
    }
    world.run_for(Span::secs(60));
    let sum = match world.node(hosts[0]).and_then(|node| node.shared(b"sum")) {
        Some((_, SharedValue::Number(sum))) => sum,
        other => panic!("seed {seed}: {other:?}"),
    };
    (least + recent.len() as i64, most, sum)
}

#[test]
fn counter_survives_a_long_soak() {
    let seeds = if cfg!(debug_assertions) { 1 } else { 100 };
    let mut twice = Vec::new();
    for seed in 0..seeds {
        let (least, most, sum) = soak(seed);
        assert!(sum >= least, "seed {seed}: {sum}, not {least} to {most}: additions were lost");
        if sum > most {
            twice.push(seed);
        }
    }
    assert!(twice.is_empty(), "additions count twice with seeds {twice:?}");
}
