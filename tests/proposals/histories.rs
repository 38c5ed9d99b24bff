//! Plays random histories of crashes, pauses, cuts and replaced hosts. A consensus group follows the proposals of its
//! nodes, and must not lose its majority because of them.
//!
//! Debug builds play 60 histories, others 1,000.

use core::time::Duration;

use bruit::{Config, Limits, NodeId, Params, Profile, ProposalRules, Span, Voters};
use bruit_sim::{Death, HostId, Latency, Link, Spec, World};

use super::group::{Group, Seen};
use crate::common::params::params_with;

/// The length of a history with faults, and the time that the group then has to recover, in seconds.
const FAULTS: u32 = 1_800;
const RECOVERY: u32 = 900;

const fn histories() -> u64 {
    if cfg!(debug_assertions) { 60 } else { 1_000 }
}

/// An event that is due later.
#[derive(Clone, Copy, Debug)]
enum Later {
    Crash(HostId),
    Restart(HostId),
    Resume(HostId),
    Heal,
    /// A new host takes the place of a destroyed one.
    Replace,
}

struct History {
    world: World,
    group: Group,
    params: Params,
    later: Vec<(u32, Later)>,
    destroyed: Vec<HostId>,
}

impl History {
    /// Starts a cluster. `bug` changes the rules that the nodes use, but not those that the checks use.
    fn new(seed: u64, bug: fn(&mut ProposalRules)) -> Self {
        let mut world = World::new(seed);
        let loss_permille = [0, 0, 20, 100][world.rng().below(4) as usize];
        let latency = Latency::Uniform(Span::micros(50), Span::millis(2));
        world.network.set_all(Link { latency, loss_permille, ..Link::default() });
        let mut config = Config::new(Profile::Lan);
        config.down_retention = Duration::from_secs([60, 600][world.rng().below(2) as usize]);
        let params = params_with(&config, &Limits::for_members(32));

        let founders = [1, 3, 3, 5][world.rng().below(4) as usize];
        let voters = [3, 5][world.rng().below(2) as usize];
        let hosts = voters.max(founders) + world.rng().below(3);
        let (stable_for, gone_for) = (Duration::from_secs(10), Duration::from_secs(120));
        let rules = ProposalRules { stable_for, gone_for, members: 32, ..ProposalRules::new(voters) };
        let mut given = rules.clone();
        bug(&mut given);
        let standing = (world.rng().below(2) == 0).then(|| Voters::new(hosts).expect("not 0"));
        let ids: Vec<NodeId> = (0..founders).map(|n| NodeId::from_name(&format!("n{n}"))).collect();
        let group = Group::new((rules, given), standing, &ids);
        let mut history = Self { world, group, params, later: Vec::new(), destroyed: Vec::new() };
        (0..hosts).for_each(|_| history.start_host());
        history
    }

    fn below(&mut self, n: u32) -> u32 {
        self.world.rng().below(n)
    }

    fn seeds(&self) -> Vec<std::net::SocketAddr> {
        self.world
            .hosts()
            .filter(|host| !self.destroyed.contains(host))
            .map(|host| self.world.addr(host))
            .take(8)
            .collect()
    }

    fn start_host(&mut self) {
        let name = format!("n{}", self.world.hosts().count());
        let seeds = self.seeds();
        let host = self.world.start(&Spec::new(&name, self.params.clone()), &seeds).expect("a good spec");
        self.group.start(self.world.now(), host);
    }

    fn restart(&mut self, host: HostId) {
        if self.world.node(host).is_none() && !self.destroyed.contains(&host) {
            let seeds: Vec<_> = self.seeds().into_iter().filter(|addr| *addr != self.world.addr(host)).collect();
            self.world.restart(host, None, &seeds).expect("a good spec");
            self.group.start(self.world.now(), host);
        }
    }

    fn apply(&mut self, later: Later) {
        match later {
            Later::Crash(host) => self.world.crash(host, Death::Refusing),
            Later::Restart(host) => self.restart(host),
            Later::Resume(host) => self.world.resume(host),
            Later::Heal => self.world.network.heal(),
            Later::Replace => self.start_host(),
        }
    }

    /// Begins a random fault, and plans its end.
    fn begin_fault(&mut self, second: u32) {
        let running: Vec<HostId> = self.world.running().map(|(host, _)| host).collect();
        if running.is_empty() {
            return;
        }
        let host = running[self.below(running.len() as u32) as usize];
        let lasts = [5, 30, 100, 200][self.below(4) as usize] + self.below(30);
        let end = second + lasts;
        match self.below(16) {
            0..=4 => {
                self.world.crash(host, Death::Refusing);
                self.later.push((end, Later::Restart(host)));
            }
            5 => {
                self.world.crash(host, Death::Silent);
                self.destroyed.push(host);
                self.later.push((end, Later::Replace));
            }
            6 | 7 => {
                self.group.seen.flaps += 1;
                for at in 0..5 {
                    self.later.push((second + at * 12, Later::Crash(host)));
                    self.later.push((second + at * 12 + 4, Later::Restart(host)));
                }
            }
            8..=10 => {
                self.world.pause(host);
                self.later.push((end, Later::Resume(host)));
            }
            11..=13 => {
                let (left, right) = running.split_at(self.below(running.len() as u32) as usize);
                self.world.network.partition(&[left, right]);
                self.later.push((end, Later::Heal));
            }
            _ => {
                let other = running[self.below(running.len() as u32) as usize];
                self.world.network.cut(host, other);
                self.later.push((end, Later::Heal));
            }
        }
    }

    fn play(&mut self) {
        for second in 0..FAULTS + RECOVERY {
            if second > 100 && second < FAULTS && self.below(60) == 0 {
                self.begin_fault(second);
            }
            let due: Vec<Later> = self.later.iter().filter(|(at, _)| *at == second).map(|(_, later)| *later).collect();
            due.into_iter().for_each(|later| self.apply(later));
            self.world.run_for(Span::secs(1));
            self.group.tick(&mut self.world);
        }
    }

    /// Whether the group has the declared number of voters, and all of them run.
    fn has_recovered(&self) -> bool {
        let runs = |id: &NodeId| self.world.running().any(|(host, _)| self.world.id(host) == *id);
        self.group.voters.len() >= self.group.rules.voters as usize && self.group.voters.iter().all(runs)
    }
}

/// Plays a history. Returns what happened, and the errors that the checks found.
fn play(seed: u64, bug: fn(&mut ProposalRules)) -> (Seen, bool, Vec<String>) {
    let mut history = History::new(seed, bug);
    history.play();
    let group = &history.group;
    let came_back =
        group.voters.iter().filter(|id| history.destroyed.iter().all(|host| history.world.id(*host) != **id));
    let can_recover = came_back.count() * 2 > group.voters.len();
    let mut errors = group.errors.clone();
    if can_recover && !history.has_recovered() {
        errors.push(format!("not recovered: {:?}", group.voters));
    }
    (group.seen, can_recover, errors)
}

/// Plays every second history from `first` on. Returns what happened in all of them, and the number of groups of which
/// most voters were destroyed.
fn play_half(first: u64) -> (Seen, u32) {
    let (mut all, mut lost) = (Seen::default(), 0);
    for seed in (first..histories()).step_by(2) {
        let (seen, can_recover, errors) = play(seed, |_| ());
        assert!(errors.is_empty(), "seed {seed}: {errors:#?}");
        all.add(&seen);
        lost += u32::from(!can_recover);
    }
    (all, lost)
}

#[test]
fn proposals_never_cost_the_majority() {
    let ((mut all, lost), (others, others_lost)) = std::thread::scope(|scope| {
        let others = scope.spawn(|| play_half(1));
        (play_half(0), others.join().expect("no panic"))
    });
    all.add(&others);
    println!("{all:?}, {} groups lost most voters for ever", lost + others_lost);
    let occurred = [all.added, all.promoted, all.replaced, all.removed, all.refused, all.given_up, all.flaps];
    assert!(occurred.iter().all(|count| *count > 0), "{all:?}");
    assert!(all.lost < all.lost_unreduced, "removals should help: {all:?}");
}

/// In this history, a voter returns and fails again while the later leader is paused.
#[test]
fn a_pause_of_the_leader_restarts_the_wait_for_a_voter() {
    assert_eq!(play(671, |_| ()).2, [""; 0]);
}

#[test]
fn planted_bug_is_found() {
    let hasty = |rules: &mut ProposalRules| rules.gone_for = Duration::from_secs(10);
    let mut errors = (0..40).flat_map(|seed| play(seed, hasty).2);
    assert!(errors.any(|error| error.contains("after only")), "no early removal");
    assert!(errors.any(|error| error.contains("cost")), "no majority lost");
}
