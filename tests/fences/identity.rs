//! Tests that a seat belongs to a folder or to a process, and that only a majority or an operator gives it to another.

use bruit::{Instant, Phase, Refusal, Span, Standing, Voters};
use bruit_sim::{Build, Death, HostId, Spec, World};

use super::{TTL, params};

/// A time in which members are declared dead, seats change, and fences follow.
const LONG: Span = Span::secs(20);

/// A cluster in which all members vote.
struct Site {
    world: World,
    declared: u32,
    has_folders: bool,
}

impl Site {
    /// Returns a site whose declared voters all run and have fences.
    fn new<const N: usize>(seed: u64, has_folders: bool) -> (Self, [HostId; N]) {
        let mut site = Self { world: World::new(seed), declared: N as u32, has_folders };
        let first = site.start("n0", &[]);
        let hosts = core::array::from_fn(|n| if n == 0 { first } else { site.start(&format!("n{n}"), &[first]) });
        site.expect_fences(&hosts, &hosts);
        (site, hosts)
    }

    fn spec(&self, name: &str) -> Spec {
        Spec::new(name, params(Voters::new(self.declared).expect("not 0"), TTL))
    }

    fn addrs(&self, hosts: &[HostId]) -> Vec<std::net::SocketAddr> {
        hosts.iter().map(|host| self.world.addr(*host)).collect()
    }

    fn start(&mut self, name: &str, seeds: &[HostId]) -> HostId {
        let build = Build::default().with_folder(self.has_folders);
        self.world.start_build(&self.spec(name), build, &self.addrs(seeds)).expect("a good spec")
    }

    fn restart(&mut self, host: HostId, seeds: &[HostId]) {
        self.world.restart(host, None, &self.addrs(seeds)).expect("the same spec");
    }

    /// Cuts these hosts off from all others. Hosts that start later are on their side.
    fn cut_off(&mut self, side: &[HostId]) {
        let others: Vec<HostId> = self.world.hosts().filter(|host| !side.contains(host)).collect();
        self.world.network.heal();
        self.world.network.partition(&[&others]);
    }

    fn has_fence(world: &World, host: HostId) -> bool {
        world.node(host).is_some_and(|node| Instant::ZERO + world.clock(host) < node.fence_deadline())
    }

    fn standing(&self, host: HostId) -> Standing {
        self.world.node(host).and_then(|node| node.seen_voters()).expect("it runs").standing()
    }

    /// Checks that the `holders` come to have fences, and that the other `members` never get one after theirs has ended.
    #[track_caller]
    fn expect_fences(&mut self, members: &[HostId], holders: &[HostId]) {
        let seed = self.world.seed();
        self.world.run_for(TTL);
        let is_wrong = |world: &World| members.iter().any(|it| !holders.contains(it) && Self::has_fence(world, *it));
        assert_eq!(self.world.run_until(LONG, is_wrong), None, "seed {seed}: a fence on the wrong side");
        for host in members {
            let (name, holds) = (self.world.name(*host), holders.contains(host));
            assert_eq!(self.world.node(*host).map(|node| node.phase()), Some(Phase::Joined), "seed {seed}: {name}");
            let state = (Self::has_fence(&self.world, *host), self.standing(*host) == Standing::Majority);
            assert_eq!(state, (holds, holds), "seed {seed}: {name}");
        }
    }
}

/// Plays a scenario with several seeds, with folders and without.
fn play<const N: usize>(folders: &[bool], scenario: impl Fn(&mut Site, [HostId; N])) {
    for (seed, has_folders) in (0..4).flat_map(|seed| folders.iter().map(move |it| (seed, *it))) {
        let (mut site, hosts) = Site::new(seed, has_folders);
        scenario(&mut site, hosts);
    }
}

#[test]
fn a_removal_behind_a_partition_gives_no_fence() {
    play(&[true, false], |site, [a, b, c]| {
        site.cut_off(&[c]);
        site.world.run_for(LONG);
        site.world.remove_missing(c).expect("two are missing");
        let successors = ["n3", "n4"].map(|name| site.start(name, &[c]));
        site.expect_fences(&[a, b, c, successors[0], successors[1]], &[a, b]);
    });
}

#[test]
fn a_name_that_runs_twice_has_one_seat() {
    play(&[true, false], |site, [a, b, c]| {
        site.cut_off(&[c]);
        site.world.run_for(LONG);
        let namesake = site.start("n1", &[c]);
        site.expect_fences(&[a, b, c, namesake], &[a, b]);
    });
}

#[test]
fn a_clone_of_a_folder_has_no_seat() {
    play(&[true], |site, [a, b, c]| {
        site.cut_off(&[c]);
        site.world.run_for(LONG);
        let (spec, seeds) = (site.spec("n1"), site.addrs(&[c]));
        let clone = site.world.start_clone(&spec, Build::default().with_folder(true), &seeds, b).expect("a good spec");
        site.expect_fences(&[a, b, c, clone], &[a, b]);
    });
}

#[test]
fn a_voter_that_has_forgotten_a_change_has_no_seat() {
    // Without a folder, the restart forgets. With one, the backup does.
    play(&[true, false], |site, [a, b, c]| {
        if site.has_folders {
            site.world.back_up(b);
        }
        let d = site.start("n3", &[a]);
        site.cut_off(&[c]);
        site.expect_fences(&[a, b, c, d], &[a, b, d]);
        site.world.crash(b, Death::Refusing);
        assert_eq!(site.world.restore_backup(b), site.has_folders);
        site.cut_off(&[b, c]);
        site.restart(b, &[c]);
        site.expect_fences(&[a, b, c, d], &[a, d]);
    });
}

#[test]
fn an_acceptance_survives_a_power_cut() {
    play(&[true], |site, [a, b, c]| {
        let d = site.start("n3", &[a]);
        site.cut_off(&[c]);
        // The acceptor loses power as soon as the leader has decided.
        let new = site.world.id(d);
        let is_seated =
            move |world: &World, host| world.node(host).is_some_and(|node| node.seated_voters().contains(&new));
        let is_decided = |world: &World| is_seated(world, a) || is_seated(world, b);
        site.world.run_until(LONG * 2, is_decided).expect("the successor gets a seat");
        let (leader, acceptor) = if is_seated(&site.world, a) { (a, b) } else { (b, a) };
        site.world.crash(acceptor, Death::Silent);
        site.cut_off(&[acceptor, c]);
        site.restart(acceptor, &[c]);
        site.world.run_for(TTL * 2);
        let both = |world: &World| Site::has_fence(world, leader) && Site::has_fence(world, c);
        assert_eq!(site.world.run_until(LONG, both), None, "seed {}", site.world.seed());
    });
}

#[test]
fn no_seat_changes_while_a_majority_cannot_store() {
    play(&[true], |site, [a, b, c]| {
        [b, c].into_iter().for_each(|host| site.world.set_disk_full(host, true));
        let d = site.start("n3", &[a]);
        let seats = |site: &Site| site.world.node(d).expect("it runs").seated_voters().len();
        site.expect_fences(&[a, b, c, d], &[a, b, c, d]);
        assert_eq!(seats(site), 3);
        site.world.set_disk_full(b, false);
        site.world.run_for(LONG);
        assert_eq!(seats(site), 4);
    });
}

#[test]
fn two_of_three_folders_go_on_after_a_power_cut() {
    play(&[true], |site, [a, b, c]| {
        [a, b, c].into_iter().for_each(|host| site.world.crash(host, Death::Silent));
        [a, b].into_iter().for_each(|host| site.restart(host, &[a, b]));
        site.expect_fences(&[a, b], &[a, b]);
    });
}

/// Restarts one voter after the other, twice. The next one follows `pause` after the last one is ready.
fn roll(site: &mut Site, hosts: &[HostId], (crashes, down, pause): (bool, Span, Span)) {
    for host in hosts.iter().chain(hosts) {
        if crashes {
            site.world.crash(*host, Death::Refusing)
        } else {
            site.world.leave(*host).expect("it is a member")
        }
        site.world.run_for(down);
        let others: Vec<HostId> = hosts.iter().copied().filter(|other| other != host).collect();
        site.restart(*host, &others);
        site.world.run_until(LONG, |world| world.node(*host).is_some_and(|node| node.is_ready())).expect("it joins");
        site.world.run_for(pause);
    }
    site.expect_fences(hosts, hosts);
}

#[test]
fn voters_without_folders_restart_in_turn() {
    let (short, wait) = (Span::millis(500), TTL + TTL / 4);
    for down in [short, TTL * 3] {
        play::<2>(&[false], |site, hosts| roll(site, &hosts, (false, down, wait)));
        play::<3>(&[false], |site, hosts| roll(site, &hosts, (false, down, wait)));
        play::<3>(&[false], |site, hosts| roll(site, &hosts, (true, down, wait + short)));
        play::<3>(&[false], |site, hosts| roll(site, &hosts, (false, down, short)));
    }
}

#[test]
fn forced_seats_replace_those_of_voters_that_return() {
    play(&[true], |site, [a, b, c]| {
        assert_eq!(site.world.force_voters_gone(a), Err(Refusal::SeatsNotLost));
        [b, c].into_iter().for_each(|host| site.world.crash(host, Death::Silent));
        site.expect_fences(&[a], &[]);
        site.world.force_voters_gone(a).expect("the majority is lost");
        site.expect_fences(&[a], &[a]);
        site.restart(a, &[]);
        site.expect_fences(&[a], &[a]);
        [b, c].into_iter().for_each(|host| site.restart(host, &[a]));
        site.expect_fences(&[a, b, c], &[a, b, c]);
        site.cut_off(&[a]);
        site.expect_fences(&[a, b, c], &[b, c]);
    });
}

#[test]
fn a_member_takes_no_seats_that_were_founded_apart() {
    play(&[true, false], |site, [a, b, c]| {
        site.cut_off(&[c]);
        let d = site.start("n3", &[]);
        let [e, f] = ["n4", "n5"].map(|name| site.start(name, &[d]));
        site.world.run_for(LONG);
        site.world.join(c, &site.addrs(&[d]));
        site.expect_fences(&[a, b, c, d], &[a, b, d]);

        // Of two equal clusters that meet, neither goes on until an operator says so.
        site.world.network.heal();
        site.world.run_for(LONG * 2);
        let all = [a, b, c, d, e, f];
        site.expect_fences(&all, &[]);
        site.world.force_voters_gone(e).expect("it is outnumbered");
        site.expect_fences(&all, &all);
    });
}

#[test]
fn no_removal_succeeds_before_a_member_is_missing() {
    let (mut site, [a, b, c]) = Site::new(1, false);
    [b, c].into_iter().for_each(|host| site.world.crash(host, Death::Silent));
    assert_eq!(site.world.remove_missing(a), Err(Refusal::NoneMissing));
    site.world.run_for(LONG);
    assert_eq!([(); 2].map(|()| site.world.remove_missing(a)), [Ok(()), Err(Refusal::NoneMissing)]);
}
