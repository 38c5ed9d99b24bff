//! Tests fences over every connected graph of five nodes while the voters change.
//!
//! Three nodes begin as voters. All the time, nodes take or drop the tag of the voters, declare other numbers of voters,
//! or are paused, and one may leave or crash. First all links work, then only those of the graph. At last a partition
//! strikes in the middle of a change, and both sides go on changing their voters.

use bruit::internals::Rng;
use bruit::{NodeId, Phase, Span, Voters};
use bruit_sim::{Bounds, Death, Fate, HostId, Spec};

use super::checker::{Answers, Checker, Cluster};
use super::{TTL, all_valid, force_if_lost, params, restart, resume, slew_clocks};
use crate::rules::graphs::{Graph, NODES, shapes};

const TAG: (&str, &str) = ("votes", "yes");

fn voters(count: u32) -> Voters {
    Voters::new(count).expect("not 0").with_tag(TAG.0, TAG.1)
}

/// One history, and what it has exercised.
struct History {
    world: Cluster,
    hosts: Vec<HostId>,
    checker: Checker,
    /// The host that has left or crashed.
    gone: Option<HostId>,
    /// All lists of seats that a node has held.
    seen_seats: Vec<Vec<NodeId>>,
}

impl History {
    fn begin(seed: u64) -> Self {
        let bounds = Bounds { hosts: NODES as u32, in_flight: 4_096, ..Bounds::default() };
        let mut world = Cluster::watched(seed, bounds, Answers::default());
        let tags = |n| if n < 3 { vec![(TAG.0.to_owned(), TAG.1.to_owned())] } else { Vec::new() };
        let spec = |n| Spec { tags: tags(n), ..Spec::new(&format!("n{n}"), params(voters(3), TTL)) };
        let hosts = world.form(&(0..NODES).map(spec).collect::<Vec<_>>()).expect("good specs");
        slew_clocks(&mut world, &hosts);
        let mut history = Self { world, hosts, checker: Checker::default(), gone: None, seen_seats: Vec::new() };
        history.run(TTL * 3);
        assert!(all_valid(&history.world), "seed {seed}: a healthy cluster lacks fences");
        assert_eq!(history.seen_seats.iter().map(Vec::len).collect::<Vec<_>>(), [3], "seed {seed}");
        history
    }

    fn run(&mut self, span: Span) {
        self.checker.run(&mut self.world, TTL, span);
        for (_, node) in self.world.running().filter(|(_, node)| !node.seated_voters().is_empty()) {
            if !self.seen_seats.iter().any(|seats| seats == node.seated_voters()) {
                self.seen_seats.push(node.seated_voters().to_vec());
            }
        }
    }

    fn members(&self) -> Vec<HostId> {
        self.world.running().filter(|(_, node)| node.phase() == Phase::Joined).map(|(host, _)| host).collect()
    }

    /// Gives a host the tag of the voters, or takes it away.
    fn tag(&mut self, host: HostId, votes: bool) {
        self.world.set_tags(host, if votes { &[TAG] } else { &[] }).expect("there is room");
    }

    /// Makes random changes, with some time between them.
    fn change(&mut self, changes: usize) {
        for _ in 0..changes {
            let members = self.members();
            let host = members[self.world.rng().below(members.len() as u32) as usize];
            match self.world.rng().below(12) {
                0 | 1 if members.len() <= 3 => self.resume_paused(),
                0 => self.world.pause(host),
                1 if self.gone.is_none() => self.end(host),
                1 | 2 => self.resume_paused(),
                3 | 4 => {
                    let count = 3 + self.world.rng().below(3);
                    self.world.set_voters(host, &voters(count)).expect("the same tag");
                }
                dice => self.tag(host, dice >= 8),
            }
            let span = Span::millis(self.world.rng().below(1_500).into());
            self.run(span);
        }
    }

    fn end(&mut self, host: HostId) {
        self.gone = Some(host);
        if self.world.rng().below(2) == 0 {
            self.world.crash(host, Death::Silent);
        } else {
            self.world.leave(host).expect("it is a member");
        }
    }

    fn resume_paused(&mut self) {
        self.hosts.iter().filter(|host| self.gone != Some(**host)).for_each(|host| self.world.resume(*host));
    }

    /// Mends all links, lets all hosts run, and waits until all have fences.
    fn heal(&mut self) {
        self.world.network.heal();
        self.hosts.iter().for_each(|host| resume(&mut self.world, &mut self.checker, *host));
        self.gone = None;
        for nth in 0..120 {
            if nth == 60 {
                force_if_lost(&mut self.world);
            }
            self.run(Span::millis(500));
            for host in self.members().into_iter().filter(|host| host.index() < 3) {
                self.tag(host, true);
            }
            if all_valid(&self.world) {
                return;
            }
        }
        panic!("seed {}: not all nodes have fences again", self.world.seed());
    }

    /// Moves the tag to the voters without a seat. Cuts the network in two when the first node knows the new seats, or
    /// at a random moment.
    fn strike(&mut self) {
        let seats = |world: &Cluster, host| world.node(host).map(|node| node.seated_voters().to_vec());
        let before: Vec<_> = self.hosts.iter().map(|host| seats(&self.world, *host)).collect();
        let ids: Vec<NodeId> = self.hosts.iter().map(|host| self.world.id(*host)).collect();
        let had_seat = |host: HostId| before[0].iter().flatten().any(|id| *id == ids[host.index()]);
        for host in self.members() {
            let votes = !had_seat(host) || self.world.rng().below(2) == 0;
            self.tag(host, votes);
        }
        let knows = |world: &Cluster, host: HostId| seats(world, host) != before[host.index()];
        let is_aimed = self.world.rng().below(2) == 0;
        let span = if is_aimed { TTL * 2 } else { Span::millis(self.world.rng().below(1_500).into()) };
        self.checker.run_until(&mut self.world, (TTL, span), |world| world.hosts().any(|host| knows(world, host)));
        let lots = self.world.rng().below(1 << NODES);
        let is_apart = |host: &HostId| match is_aimed {
            true => knows(&self.world, *host) || !had_seat(*host),
            false => (lots >> host.index()) & 1 == 1,
        };
        let (one, other): (Vec<HostId>, Vec<HostId>) = self.hosts.iter().copied().partition(is_apart);
        self.world.network.partition(&[&one, &other]);
    }
}

/// Plays the history of one graph. Returns the number of releases, and how often the seats have changed.
fn play(seed: u64, graph: Graph) -> (u32, usize) {
    let mut history = History::begin(seed);
    let mut dice = Rng::from_seed(seed);
    history.world.meddle(Some(Box::new(move |_| match dice.below(32) {
        0 => Fate::Delay(Span::millis(dice.below(3_000).into())),
        1..8 => Fate::Delay(Span::millis(dice.below(50).into())),
        _ => Fate::Pass,
    })));
    let restarted = history.hosts[history.world.rng().below(NODES as u32) as usize];
    restart(&mut history.world, &mut history.checker, restarted);
    history.change(3);
    graph.cut_others(&mut history.world.network, &history.hosts);
    history.change(7);
    history.run(TTL);
    history.heal();
    history.run(TTL);

    history.strike();
    history.run(TTL * 2);
    history.change(4);
    history.run(TTL);
    history.world.meddle(None);
    history.heal();
    let Checker { releases, split, early, .. } = history.checker;
    assert_eq!((split, early), (None, None), "seed {seed}, graph {:#b}", graph.0);
    (releases, history.seen_seats.len() - 1)
}

#[test]
fn one_side_holds_fences_while_the_voters_change() {
    let step = if cfg!(debug_assertions) { 47 } else { 1 };
    let played: Vec<_> = shapes().into_iter().enumerate().step_by(step).map(|(nth, g)| play(nth as u64, g)).collect();
    let (releases, changes) = played.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    println!("{} histories, {releases} releases, {changes} changes of the seats", played.len());
    assert!(releases > 0 && changes >= played.len());
}
