//! Tests that voters come and go while the other members keep their fences and stay in the majority.

use std::sync::Arc;

use bruit::internals::VotersError;
use bruit::{Config, Instant, NodeId, Phase, Profile, Span, Standing, Voters};
use bruit_sim::{Death, HostId, Spec, World};

use crate::common::clusters::form;
use crate::common::params::{params_with, small_limits};

const TTL: Span = Span::secs(2);
/// The time after which a new voter has a seat.
const SEATED: Span = Span::secs(4);
const RETENTION: Span = Span::secs(60);
const TAG: (&str, &str) = ("role", "db");

fn voters(count: u32) -> Voters {
    Voters::new(count).expect("not 0").with_tag(TAG.0, TAG.1)
}

/// A cluster of voters and one member that does not vote.
struct Site {
    world: World,
    has_fences: bool,
    /// The hosts that must not lose their fence or their majority.
    watched: Vec<HostId>,
    bystander: HostId,
}

fn spec(n: usize, (count, has_fence): (u32, bool), votes: bool) -> Spec {
    let mut config = Config::new(Profile::Lan);
    config.down_retention = RETENTION.into();
    let params = params_with(&config, &small_limits(16)).with_voters(voters(count));
    let params = if has_fence { params.with_fence(voters(count), TTL.into()).expect("long enough") } else { params };
    let tags = if votes { vec![(TAG.0.to_owned(), TAG.1.to_owned())] } else { Vec::new() };
    Spec { tags, ..Spec::new(&format!("n{n}"), Arc::new(params)) }
}

/// Plays a scenario with several seeds, with fences and without. It gets the site and its `count` voters.
fn play(count: usize, scenario: impl Fn(&mut Site, &[HostId])) {
    for (seed, has_fences) in (0..4).flat_map(|seed| [(seed, true), (seed, false)]) {
        let mut world = World::new(seed);
        let mut specs: Vec<Spec> = (0..count).map(|n| spec(n, (count as u32, has_fences), true)).collect();
        specs.push(spec(count, (count as u32, has_fences), false));
        let watched = form(&mut world, specs, SEATED * 2);
        let hosts = watched[..count].to_vec();
        scenario(&mut Site { world, has_fences, bystander: watched[count], watched }, &hosts);
    }
}

impl Site {
    fn standing(&self, host: HostId) -> Standing {
        self.world.node(host).and_then(|node| node.seen_voters()).expect("it runs").standing()
    }

    fn has_fence(&self, host: HostId) -> bool {
        self.world.node(host).is_some_and(|node| Instant::ZERO + self.world.clock(host) < node.fence_deadline())
    }

    fn may_act(&self, host: HostId) -> bool {
        self.standing(host) == Standing::Majority && self.has_fence(host) == self.has_fences
    }

    /// Lets time pass, and looks at the watched hosts after each event.
    #[track_caller]
    fn run(&mut self, span: Span) {
        let end = self.world.now() + span;
        while self.world.now() < end && self.world.step() {
            for host in &self.watched {
                let (world, seen) = (&self.world, self.world.node(*host).and_then(|node| node.seen_voters()));
                let (seed, now, name, fences) = (world.seed(), world.now(), world.name(*host), self.has_fences);
                assert!(self.may_act(*host), "seed {seed}, fences: {fences}, {now:?}: {name} sees {seen:?}");
            }
        }
    }

    fn start(&mut self, count: u32, seed: HostId) -> HostId {
        let spec = spec(self.world.hosts().count(), (count, self.has_fences), true);
        self.world.start(&spec, &[self.world.addr(seed)]).expect("a good spec")
    }

    /// Starts a voter, and waits until it has a seat.
    #[track_caller]
    fn add(&mut self, count: u32) -> HostId {
        let host = self.start(count, self.bystander);
        self.run(SEATED);
        self.watched.push(host);
        host
    }

    fn leave(&mut self, host: HostId) {
        self.watched.retain(|other| *other != host);
        self.world.leave(host).expect("it is a member");
    }

    fn crash(&mut self, host: HostId) {
        self.watched.retain(|other| *other != host);
        self.world.crash(host, Death::Silent);
    }

    /// Restarts a host with another number of voters.
    #[track_caller]
    fn restart(&mut self, host: HostId, count: u32) {
        self.leave(host);
        self.run(Span::secs(1));
        self.world.restart(host, None, &[self.world.addr(self.bystander)]).expect("the same spec");
        self.world.set_voters(host, &voters(count)).expect("the same tag");
        self.run(SEATED);
        self.watched.push(host);
    }

    /// Declares other voters at one running member after the other.
    #[track_caller]
    fn declare(&mut self, voters: &Voters) {
        for host in self.watched.clone() {
            self.world.set_voters(host, voters).expect("a good tag");
            self.run(Span::secs(1));
        }
    }

    /// Checks that these hosts are members, and get no fence for some time.
    #[track_caller]
    fn expect_no_fences(&mut self, hosts: &[HostId], span: Span) {
        let end = self.world.now() + span;
        while self.world.now() < end {
            self.run(Span::millis(100));
            let holder = hosts.iter().find(|host| self.has_fence(**host)).map(|host| self.world.name(*host));
            assert_eq!(holder, None, "seed {}, {:?}", self.world.seed(), self.world.now());
        }
        assert!(hosts.iter().all(|host| self.world.node(*host).is_some_and(|node| node.phase() == Phase::Joined)));
    }

    /// Checks that all watched hosts come to know exactly these voters as seated.
    #[track_caller]
    fn expect_seats(&mut self, hosts: &[HostId]) {
        self.run(SEATED * 3);
        let mut ids: Vec<NodeId> = hosts.iter().map(|host| self.world.id(*host)).collect();
        ids.sort_unstable();
        for host in &self.watched {
            let (seed, seats) = (self.world.seed(), self.world.node(*host).expect("it runs").seated_voters());
            assert_eq!(seats, ids, "seed {seed}, fences: {}, at {}", self.has_fences, self.world.name(*host));
        }
    }
}

#[test]
fn three_new_names_replace_three_voters() {
    for pause in [Span::millis(100), Span::secs(1), SEATED] {
        play(3, |site, old| {
            let new = [(); 3].map(|()| site.start(3, old[0]));
            site.run(SEATED);
            site.watched.extend(new);
            for host in old {
                site.leave(*host);
                site.run(pause);
            }
            site.expect_seats(&new);
        });
    }
}

#[test]
fn voters_without_folders_may_leave_all_at_once() {
    play(3, |site, old| {
        let new = [(); 3].map(|()| site.add(3));
        old.iter().for_each(|host| site.leave(*host));
        site.world.run_for(SEATED * 2);
        site.expect_seats(&new);
    });
}

#[test]
fn successors_replace_crashed_voters() {
    play(3, |site, old| {
        let mut newest = old[2];
        for _ in 0..3 {
            site.crash(newest);
            site.run(Span::secs(3));
            newest = site.add(3);
        }
        site.expect_seats(&[old[0], old[1], newest]);
        site.crash(old[0]);
        site.run(RETENTION * 2);
    });
}

/// Replaces each of three voters by a new one, which starts before the old one leaves.
fn replace_in_turn(site: &mut Site, old: &[HostId]) {
    let replace = |host: &HostId| {
        let new = site.add(3);
        site.leave(*host);
        new
    };
    let new: Vec<HostId> = old.iter().map(replace).collect();
    site.expect_seats(&new);
}

#[test]
fn a_rolling_update_has_one_voter_more() {
    play(3, replace_in_turn);
}

#[test]
fn restarts_resize_the_voters() {
    play(5, |site, hosts| {
        hosts[3..].iter().for_each(|host| site.leave(*host));
        site.run(SEATED);
        hosts[..3].iter().for_each(|host| site.restart(*host, 3));
        site.expect_seats(&hosts[..3]);
    });
    play(3, |site, hosts| {
        hosts.iter().for_each(|host| site.restart(*host, 5));
        let new = [site.add(5), site.add(5)];
        site.expect_seats(&[hosts, &new].concat());
    });
}

#[test]
fn running_members_resize_the_voters() {
    play(3, |site, old| {
        site.declare(&voters(5));
        let new = [site.add(5), site.add(5)];
        site.expect_seats(&[old, &new].concat());
        old[..2].iter().for_each(|host| site.crash(*host));
        site.expect_seats(&[old, &new].concat());
        site.declare(&voters(3));
        site.expect_seats(&[old[2], new[0], new[1]]);
        site.declare(&voters(1));
        for host in new {
            site.world.set_tags(host, &[]).expect("a good tag");
            site.run(SEATED);
        }
        site.expect_seats(&old[2..]);
    });
}

#[test]
fn the_tag_moves_in_either_order() {
    play(3, |site, old| {
        let other = site.bystander;
        for (first, second) in [((other, true), (old[0], false)), ((old[1], false), (old[0], true))] {
            for (host, votes) in [first, second] {
                site.world.set_tags(host, if votes { &[TAG] } else { &[] }).expect("a good tag");
                site.run(SEATED);
            }
        }
        site.expect_seats(&[old[0], old[2], other]);
    });
}

#[test]
fn another_tag_takes_over() {
    play(3, |site, old| {
        let new = [(); 3].map(|()| site.add(3));
        new.iter().for_each(|host| site.world.set_tags(*host, &[("role", "next")]).expect("a good tag"));
        site.expect_seats(old);
        site.declare(&voters(3).with_tag("role", "next"));
        site.expect_seats(&new);
    });
}

#[test]
fn new_voters_give_the_minority_no_fence() {
    play(3, |site, old| {
        site.watched.retain(|host| *host != old[2]);
        let (majority, mut minority) = (site.watched.clone(), vec![old[2]]);
        minority.extend([(); 3].map(|()| site.start(3, old[2])));
        site.world.network.partition(&[&majority, &minority]);
        site.run(Span::secs(20));
        for _ in 0..100 {
            site.run(RETENTION / 50);
            for host in &minority {
                assert_eq!(site.world.node(*host).map(|node| node.phase()), Some(Phase::Joined));
                assert!(!site.has_fence(*host) && site.standing(*host) == Standing::Minority);
            }
        }
        site.world.network.heal();
        site.run(RETENTION * 2);
        site.watched.extend(&minority);
        site.expect_seats(&[&old[..2], &minority].concat());
    });
}

#[test]
fn a_lost_majority_is_replaced_only_by_force() {
    for wait in [RETENTION / 2, RETENTION * 3] {
        play(3, |site, old| {
            old[..2].iter().for_each(|host| site.crash(*host));
            site.watched.clear();
            let all = [old[2], site.start(3, old[2]), site.start(3, old[2]), site.bystander];
            site.run(wait);
            for host in &old[..2] {
                site.world.remove(old[2], NodeId::from_name(site.world.name(*host))).expect("it is dead");
            }
            site.run(RETENTION);
            assert!(all.iter().all(|host| !site.has_fence(*host) && site.standing(*host) == Standing::Minority));
            site.world.force_voters_gone(site.bystander).expect("the majority is lost");
            site.run(SEATED);
            site.watched.extend(all);
            site.expect_seats(&all[..3]);
        });
    }
}

#[test]
fn a_voter_that_resigns_leaves_no_majority_of_one() {
    play(3, |site, hosts| {
        site.crash(hosts[0]);
        site.watched.clear();
        site.restart(hosts[1], 3);
        site.watched.clear();
        site.expect_no_fences(&hosts[1..], RETENTION);
        assert_eq!(site.standing(hosts[2]), Standing::Minority);
    });
}

#[test]
fn voters_of_an_unreachable_zone_do_not_count() {
    for has_fences in [true, false] {
        let mut world = World::new(1);
        let zoned = |n: usize| Spec { zone: format!("z{}", n / 3), ..spec(n, (5, has_fences), n < 5) };
        let hosts = form(&mut world, (0..6).map(zoned), SEATED * 2);
        let (near, far) = hosts.split_at(3);
        world.network.partition(&[near, far]);
        let mut site = Site { world, has_fences, watched: near.to_vec(), bystander: hosts[5] };
        site.run(Span::secs(40));
        assert!(far.iter().all(|host| !site.has_fence(*host) && site.standing(*host) == Standing::Minority));
        site.declare(&voters(3));
        site.expect_seats(near);
        site.world.network.heal();
        site.run(Span::secs(30));
        site.watched.extend(far);
        site.expect_seats(&hosts[..5]);
    }
}

#[test]
fn wrong_declarations_are_refused() {
    let mut world = World::new(1);
    let fenced = world.start(&spec(0, (3, true), true), &[]).expect("a good spec");
    let plain = params_with(&Config::new(Profile::Lan), &small_limits(16));
    let plain = world.start(&Spec::new("plain", Arc::new(plain)), &[]).expect("a good spec");
    assert_eq!(world.set_voters(plain, &voters(3)), Err(VotersError::Undeclared));
    assert_eq!(world.set_voters(fenced, &voters(17)), Err(VotersError::TooMany { got: 17, max: 16 }));
    assert_eq!(world.set_voters(fenced, &voters(16)), Ok(()));
}

/// Two voters with a seat and a new one are three of five. They restart in turn, so one of them always knows the seats.
#[test]
fn restarts_give_a_minority_no_fence() {
    for seed in 0..8 {
        let mut world = World::new(seed);
        let hosts = form(&mut world, (0..5).map(|n| spec(n, (5, true), true)), SEATED * 2);
        let mut small = vec![hosts[3], hosts[4]];
        small.push(world.start(&spec(5, (5, true), true), &[world.addr(hosts[3])]).expect("a good spec"));
        world.network.partition(&[&hosts[..3], &small]);
        let mut site = Site { world, has_fences: true, watched: hosts[..3].to_vec(), bystander: hosts[0] };
        site.world.run_for(Span::secs(15));
        for host in small.iter().cycle().take(9) {
            site.world.crash(*host, Death::Refusing);
            // Without seeds, the node founds a cluster, and the others find it a moment later.
            site.world.restart(*host, None, &[]).expect("the same spec");
            site.expect_no_fences(&small, Span::secs(6));
        }
    }
}

#[test]
fn members_that_do_not_vote_pass_the_seats_on() {
    for (count, seed) in [1, 3].into_iter().flat_map(|count| (0..4).map(move |seed| (count, seed))) {
        let mut world = World::new(seed);
        let specs: Vec<Spec> = (0..=count).map(|n| spec(n as usize, (count, true), n < count)).collect();
        let mut watched = world.form(&specs).expect("good specs");
        let bystander = watched.pop().expect("the last host");
        world.run_for(SEATED * 2);
        world.network.partition(&[&watched]);
        let mut site = Site { world, has_fences: true, watched, bystander };
        site.world.run_for(Span::secs(15));
        let mut minority = vec![bystander];
        minority.extend((0..=count / 2).map(|_| site.start(count, bystander)));
        site.expect_no_fences(&minority, Span::secs(20));
    }
}

#[test]
fn the_first_seats_need_all_declared_voters() {
    for seed in 0..4 {
        let mut world = World::new(seed);
        let hosts = form(&mut world, (0..2).map(|n| spec(n, (3, true), true)), Span::ZERO);
        let mut site = Site { world, has_fences: true, watched: Vec::new(), bystander: hosts[0] };
        site.expect_no_fences(&hosts, Span::secs(20));
        let third = site.add(3);
        site.watched.extend(&hosts);
        site.expect_seats(&[hosts[0], hosts[1], third]);
    }
}

#[test]
fn a_voter_by_a_new_tag_counts_itself_while_it_is_cut_off() {
    play(3, |site, old| {
        old.iter().for_each(|host| site.world.set_tags(*host, &[TAG, ("tier", "next")]).expect("a good tag"));
        site.declare(&voters(3).with_tag("tier", "next"));
        old.iter().for_each(|host| site.world.set_tags(*host, &[("tier", "next")]).expect("a good tag"));
        site.expect_seats(old);
        site.watched.retain(|host| *host != old[0]);
        site.world.network.partition(&[&site.watched, &old[..1]]);
        for _ in 0..100 {
            site.run(Span::millis(100));
            assert_ne!(site.world.node(old[0]).and_then(|node| node.seen_voters()).map(|seen| seen.up), Some(0));
        }
        assert_eq!(site.standing(old[0]), Standing::Minority);
    });
}
