//! Tests restarts with a wrong wall clock. The time for which a host was down is then unknown, and with it the time
//! that its keys have left.

use bruit::{Instant, Profile, Span, Write};
use bruit_sim::{Bounds, Build, Death, HostId, Spec, World};

use super::shared::{seen, set};
use super::support::{Cluster, Watch, converged, durable, value_at};
use crate::common::clusters::short_link;
use crate::common::params::params;

const TTL: Span = Span::secs(3_600);
const TWO_HOURS_S: i64 = 7_200;

/// Three members, of which the first has written a shared key and an attribute that live for an hour.
struct Leases {
    world: Cluster,
    hosts: Vec<HostId>,
    written_at: Instant,
}

impl Leases {
    fn new(have_folders: [bool; 3]) -> Self {
        let params = params(Profile::Lan, 16);
        let mut world = World::watched(1, Bounds::default(), Watch::default());
        world.network.set_all(short_link(0));
        let mut hosts: Vec<HostId> = Vec::new();
        for (name, has_folder) in ["a", "b", "c"].into_iter().zip(have_folders) {
            let seeds: Vec<_> = hosts.iter().map(|host| world.addr(*host)).collect();
            let build = Build::default().with_folder(has_folder);
            hosts.push(world.start_build(&Spec::new(name, params.clone()), build, &seeds).expect("a good spec"));
        }
        world.run_for(Span::secs(10));
        world.write_shared_with_ttl(hosts[0], &set("lease", "x"), TTL).expect("there is room");
        world.write(hosts[0], Write { ttl: Some(TTL), ..durable("mine", "x") }).expect("there is room");
        let written_at = world.now();
        world.run_for(Span::secs(10));
        Self { world, hosts, written_at }
    }

    fn crash(&mut self, nth: usize) {
        self.world.crash(self.hosts[nth], Death::Refusing);
    }

    fn boot(&mut self, nth: usize, clock_step_s: i64) {
        let seeds: Vec<_> = self.hosts.iter().map(|host| self.world.addr(*host)).collect();
        self.world.step_wall_clock(self.hosts[nth], clock_step_s);
        self.world.restart(self.hosts[nth], None, &seeds).expect("the same spec");
    }

    /// Returns whether a member shows the shared key, and whether it shows the attribute.
    fn shows(&self, nth: usize) -> (bool, bool) {
        let host = self.hosts[nth];
        (seen(&self.world, host, "lease") == "x", value_at(&self.world, host, self.hosts[0], "mine").is_some())
    }

    /// Checks that all members show both keys with their true age.
    fn assert_all_are_right(&self, case: &str) {
        assert!(converged(&self.world, &self.hosts), "{case}");
        for (nth, host) in self.hosts.iter().enumerate() {
            assert_eq!(self.shows(nth), (true, true), "{case}: member {nth}");
            let (node, now) = (self.world.node(*host).expect("it runs"), Instant::ZERO + self.world.clock(*host));
            let age = node.state(now, self.world.id(self.hosts[0]), b"mine").expect("it is shown").age;
            let error_ms = age.as_millis().abs_diff(self.world.now().since(self.written_at).as_millis());
            assert!(error_ms < 100, "{case}: the age at member {nth} is wrong by {error_ms} ms");
        }
    }
}

#[test]
fn a_restarted_member_takes_the_remaining_time_of_the_others() {
    for step_s in [-TWO_HOURS_S, -5, 0, 5, 1_800, TWO_HOURS_S, 315_360_000] {
        let mut leases = Leases::new([true; 3]);
        leases.crash(2);
        leases.world.run_for(Span::secs(30));
        leases.boot(2, step_s);
        let lives = step_s < TWO_HOURS_S;
        assert_eq!(leases.shows(2), (lives, lives), "until it has met a member, its clock decides");
        leases.world.run_for(Span::secs(3));
        leases.assert_all_are_right(&format!("a step of {step_s} s"));
    }
}

#[test]
fn a_wrong_clock_harms_nobody_after_a_long_time_alone() {
    for restarts_again in [false, true] {
        let mut leases = Leases::new([true; 3]);
        leases.crash(2);
        leases.world.network.partition(&[&leases.hosts[2..]]);
        leases.boot(2, TWO_HOURS_S);
        leases.world.run_for(Span::secs(900));
        if restarts_again {
            leases.crash(2);
            leases.boot(2, -TWO_HOURS_S);
            assert_eq!(
                leases.shows(2),
                (false, false),
                "a key that seems expired is not shown again, even for a moment"
            );
            leases.world.run_for(Span::secs(20));
        }
        assert_eq!(leases.shows(2), (false, false));
        leases.world.network.heal();
        leases.world.run_for(Span::secs(60));
        leases.assert_all_are_right(&format!("another restart: {restarts_again}"));
    }
}

#[test]
fn after_a_power_cut_one_right_clock_saves_the_keys() {
    for (have_folders, order) in [([true; 3], [2, 1, 0]), ([true; 3], [0, 1, 2]), ([true, false, true], [2, 1, 0])] {
        let mut leases = Leases::new(have_folders);
        (0..3).for_each(|nth| leases.crash(nth));
        for nth in order {
            leases.boot(nth, if nth == 2 { TWO_HOURS_S } else { 0 });
            leases.world.run_for(Span::secs(30));
        }
        leases.world.run_for(Span::secs(30));
        leases.assert_all_are_right(&format!("folders {have_folders:?}, order {order:?}"));
    }
}

#[test]
fn keys_that_have_expired_during_a_power_cut_stay_gone() {
    let mut leases = Leases::new([true, false, true]);
    let entries = |leases: &Leases| leases.world.node(leases.hosts[0]).expect("it runs").state_used().0;
    let before = entries(&leases);
    (0..3).for_each(|nth| leases.crash(nth));
    leases.world.run_for(TTL);
    (0..3).for_each(|nth| leases.boot(nth, 0));
    for _ in 0..600 {
        leases.world.run_for(Span::millis(100));
        assert_eq!([0, 1, 2].map(|nth| leases.shows(nth)), [(false, false); 3]);
    }
    assert!(converged(&leases.world, &leases.hosts));
    assert_eq!(entries(&leases), before - 2, "their room is free again");
}
