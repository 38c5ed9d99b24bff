//! Plays a random history: turns its steps into the commands of a script, repairs all faults, and then checks that all
//! members come to agree. The player only reads the simulated cluster; each change is a command.

mod faults;
mod keyring;
mod other_cluster;
mod procedures;
mod sites;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use bruit::{Instant, Limits, Node, Phase, Span};
use bruit_sim::{Death, HostId, Link};

use super::LEASE_MAX_S;
use super::features::Features;
use super::history::History;
use super::orderly::OrderlyValues;
use super::plan::{Plan, SEEDS};
use super::script::Transcript;
use super::script::words::{build_options, key_numbers, link_options, or_none, time};
use super::share::Arguments;
use super::stage::Stage;
use super::step::Step;
use crate::check::{Check, CheckedWorld, Checks, Coverage, Quiet, Violation, disquiet};
use keyring::KeyFiles;

/// The number of probe intervals for which the members must continue to agree after they have first agreed.
const STAY_INTERVALS: u32 = 10;

/// The result of playing a plan.
#[derive(Clone, Debug)]
pub struct Played {
    /// The violations of rules. Empty if the cluster behaved correctly.
    pub found: Vec<Violation>,
    /// The counters of all nodes and of the network, which show what the plan has tested.
    pub coverage: Coverage,
    /// The time from the repair of all faults until all members agreed; `None` if they never did.
    pub quiet_after: Option<Span>,
    /// The longest time that the members may need until all of them agree, counted from the repair of all faults.
    pub quiet_within: Span,
    /// A hash over all datagrams that were sent.
    pub trace: u64,
    /// The run as a script, which can be added to `tests/scenarios` as a test.
    pub script: String,
}

impl History {
    /// Plays the history. `allocations` must return how many allocations this thread has made so far. It is needed to check
    /// that nodes do not allocate memory after their start. With `None`, this is not checked.
    #[must_use]
    pub fn play(&self, allocations: Option<fn() -> u64>) -> Played {
        let mut player = Player::new(self, allocations);
        catch_unwind(AssertUnwindSafe(|| player.play())).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            let (at, what) = (player.world().now(), text.unwrap_or("a panic without a message").to_owned());
            Played {
                found: vec![Violation { check: Check::Panicked, at, host: None, what }],
                coverage: Coverage::default(),
                quiet_after: None,
                quiet_within: Span::ZERO,
                trace: 0,
                script: player.script.finish(),
            }
        })
    }
}

/// The state of a host's process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Up,
    /// The process is paused, or gets too little processor time.
    Hindered,
    /// The process has died, or its node has left.
    Down,
}

/// A host of the simulated cluster.
#[derive(Clone, Copy)]
struct PlannedHost {
    id: HostId,
    state: ProcessState,
    /// The number in the name of the node. It differs from the number of the host if the node has the name of another
    /// one.
    named: u32,
}

/// A history while it is played.
struct Player<'a> {
    plan: &'a Plan,
    features: &'a Features,
    /// The probe interval of all nodes.
    interval: Span,
    script: Transcript,
    /// The hosts, by their numbers in the plan.
    hosts: BTreeMap<u32, PlannedHost>,
    /// The present link between hosts of the same zone.
    within: Link,
    /// The numbers of the hosts whose uplink has been limited.
    limited_uplinks: BTreeSet<u32>,
    /// The numbers of the hosts whose disks are full.
    full_disks: BTreeSet<u32>,
    /// The numbers of the hosts whose clocks have been made fast or slow.
    drifting: BTreeSet<u32>,
    /// The numbers of the hosts whose addresses a node has got as seeds.
    used_as_seeds: BTreeSet<u32>,
    /// How often hosts have restarted at another address.
    moves: u32,
    /// The time for which steps have waited so far.
    delay: Span,
    /// The number of keys that [`Step::Fill`] has written.
    filled: u32,
    arguments: Arguments,
    /// `None` if the nodes do not encrypt.
    keys: Option<KeyFiles>,
    /// The numbers of the voters.
    voters: BTreeSet<u32>,
    /// The number of voters in the configuration of all hosts.
    declared_voters: u32,
    /// The numbers of the hosts that were voters, and must never run again.
    retired: BTreeSet<u32>,
    /// The numbers of the hosts that have founded clusters of their own, and know no seeds yet.
    apart: BTreeSet<u32>,
    /// The running hosts of another cluster.
    foreign: Vec<HostId>,
    /// The number of hosts of other clusters so far.
    foreign_started: u8,
    /// The values that the shared keys must have. `None` unless the plan [is orderly](Plan::is_orderly).
    orderly: Option<OrderlyValues>,
    /// The first wrong value that was found by comparing with `orderly`.
    wrong_value: Option<Violation>,
}

impl<'a> Player<'a> {
    fn new(history: &'a History, allocations: Option<fn() -> u64>) -> Self {
        let (plan, features) = (&history.plan, &history.features);
        let mut script = Transcript::new(plan, allocations.map_or_else(Checks::default, Checks::counting));
        if let Some(after) = features.down_after {
            script.run(&format!("down-after {}", time(after)));
        }
        if history.is_undisturbed() {
            script.run("check undisturbed");
        }
        script.run("check promises");
        features.count(plan, &mut script.interpreter.stage.world.observer.1);
        let orderly = history.is_orderly().then(OrderlyValues::default);
        Self {
            plan,
            features,
            interval: plan.config.probe_interval.into(),
            script,
            hosts: BTreeMap::new(),
            within: Link::default(),
            limited_uplinks: BTreeSet::new(),
            full_disks: BTreeSet::new(),
            drifting: BTreeSet::new(),
            used_as_seeds: BTreeSet::new(),
            moves: 0,
            delay: Span::ZERO,
            filled: 0,
            arguments: Arguments::default(),
            keys: features.encrypted.then(KeyFiles::new).flatten(),
            voters: (0..features.fence.map_or(0, |(count, _)| count)).collect(),
            declared_voters: features.fence.map_or(0, |(count, _)| count),
            retired: BTreeSet::new(),
            apart: BTreeSet::new(),
            foreign: Vec::new(),
            foreign_started: 0,
            orderly,
            wrong_value: None,
        }
    }

    /// Plays all steps, and waits until the cluster is quiet.
    fn play(&mut self) -> Played {
        self.set_loss(self.plan.within.loss_permille);
        (0..self.plan.nodes).for_each(|number| self.start(number, number));
        for (at, step) in &self.plan.steps {
            self.script.run_to(Instant::ZERO + *at + self.delay);
            self.check_nodes();
            // Only the other steps of an orderly plan are so far apart that a restarted node has joined.
            if !matches!(step, Step::Traffic(..)) {
                self.check_values();
            }
            self.try_other_keys();
            if self.step(*step).is_some() {
                self.count("act", step.name());
            }
        }
        self.repair_faults();
        self.repair_seats();
        self.finish()
    }

    /// Checks the invariants of all nodes.
    fn check_nodes(&self) {
        let nodes = self.hosts.values().filter_map(|host| self.world().node(host.id));
        nodes.for_each(Node::check_invariants);
    }

    /// Compares the shared keys of all running nodes with the writes so far, if the plan is orderly.
    fn check_values(&mut self) {
        let Some(values) = self.orderly.as_ref().filter(|_| self.wrong_value.is_none()) else { return };
        let world = self.world();
        let mut running = self.hosts.values().filter(|host| host.state == ProcessState::Up);
        let wrong = running.find_map(|host| {
            let what = values.first_wrong_at(world.node(host.id)?)?;
            Some(Violation { check: Check::Replicas, at: world.now(), host: Some(host.id), what })
        });
        self.wrong_value = self.stage_mut().world.observer.0.judgements.judge("orderly_value", wrong, None);
    }

    const fn stage(&self) -> &Stage {
        &self.script.interpreter.stage
    }

    const fn stage_mut(&mut self) -> &mut Stage {
        &mut self.script.interpreter.stage
    }

    const fn world(&self) -> &CheckedWorld {
        &self.stage().world
    }

    /// Adds 1 to a count of the coverage.
    fn count(&mut self, group: &'static str, name: &'static str) {
        self.stage_mut().world.observer.1.count(group, name);
    }

    /// Runs a command. Returns `None` if it was in vain.
    fn run(&mut self, command: &str) -> Option<()> {
        (!self.script.run(command).is_in_vain).then_some(())
    }

    /// Runs a command, whose second word is this host, if the host exists.
    fn run_at(&mut self, number: u32, verb: &str, arguments: &str) -> Option<()> {
        self.host(number)?;
        self.run(format!("{verb} n{number} {arguments}").trim_end())
    }

    /// Does the same as [`Player::run_at`], but only if the process runs normally.
    fn run_if_up(&mut self, number: u32, verb: &str, arguments: &str) -> Option<()> {
        self.host_if(number, &[ProcessState::Up])?;
        self.run_at(number, verb, arguments)
    }

    /// Sets all links as in the plan, but with this loss.
    fn set_loss(&mut self, loss_permille: u32) {
        self.set_links(Link { loss_permille, ..self.plan.within });
    }

    /// Sets the link between hosts of the same zone. The link between zones is the same, but has the latency that the
    /// plan gives for it.
    fn set_links(&mut self, within: Link) {
        self.within = within;
        self.run(&format!("link {}", link_options(within)));
        let between = Link { latency: self.plan.between, ..within };
        let has_own_site = self.features.zones.contains(&None) && !self.features.has_shortcuts;
        let numbered = (0..self.features.zone_count(self.plan)).map(|zone| Some(zone as u8));
        let sites: Vec<String> = numbered.chain(has_own_site.then_some(None)).map(zone_name).collect();
        for (a, b) in sites.iter().flat_map(|a| sites.iter().map(move |b| (a, b))).filter(|(a, b)| a != b) {
            let [a, b] = [a, b].map(|name| if name.is_empty() { "none" } else { name });
            self.run(&format!("zones {a} {b} {}", link_options(between)));
        }
    }

    /// Starts a new host. Its node gets the name of the host with the number `named`.
    fn start(&mut self, number: u32, named: u32) {
        self.start_like(number, named, None);
    }

    /// Does the same as [`Player::start`]. With `original`, the host gets the program and the data folder of that one.
    fn start_like(&mut self, number: u32, named: u32, original: Option<u32>) {
        let zone = zone_name(self.features.zone_of(self.plan, number));
        let cloned = original.and_then(|of| self.host(of));
        let build = cloned.map_or_else(|| self.features.build_of(number), |of| self.world().build(of));
        let mut options = String::new();
        options.extend((named != number).then(|| format!(" name n{named}")));
        options.extend((!zone.is_empty()).then(|| format!(" zone {zone}")));
        options.extend(self.voters.contains(&number).then_some(" voter"));
        options.extend(original.map(|of| format!(" clone n{of}")));
        options += &build_options(build);
        options += &self.join_option(number);
        let id = self.start_host(&format!("n{number}"), number, &options);
        self.hosts.insert(number, PlannedHost { id, state: ProcessState::Up, named });
        self.subscribe(number, id);
    }

    /// Starts the host that the script calls `label`, with the settings of the host `number`.
    fn start_host(&mut self, label: &str, number: u32, options: &str) -> HostId {
        self.script.set("set", format!("state_mode={}", self.plan.mode_of(number).name()));
        if let Some((_, ttl)) = self.features.fence {
            let ttl = (!self.features.has_only_voters).then(|| time(ttl));
            self.script.set("fence", format!("{} {}", self.declared_voters, or_none(ttl)));
        }
        if let Some(keys) = &mut self.keys {
            self.script.set("keyfile", key_numbers(keys.of(number)));
        }
        self.run(&format!("start {label}{options}"));
        self.script.interpreter.host(label).expect("it has just started")
    }

    /// Subscribes a process to all rumors. Every second process receives the rumors of each publisher in the order of
    /// publication, the others in the order of arrival. Most also watch all keys, unless their queue of events is small.
    fn subscribe(&mut self, number: u32, host: HostId) {
        let order = if number.is_multiple_of(2) { "arrival" } else { "origin" };
        self.run_at(number, "subscribe", order).expect("a subscription to all topics needs no room");
        let has_room = |node: &Node| node.params().limits().events >= Limits::default().events;
        if number % 3 != 1 && self.world().node(host).is_some_and(has_room) {
            self.run_at(number, "watch", "").expect("there is room for one watch");
        }
    }

    /// Returns the seeds of a host as an option of `start` and `restart`, and notes that they are used.
    fn join_option(&mut self, number: u32) -> String {
        let seeds = self.seeds(number);
        self.used_as_seeds.extend(&seeds);
        if seeds.is_empty() { String::new() } else { format!(" join {}", names(&seeds)) }
    }

    /// Returns the numbers of the nodes through which a host joins: usually the seed nodes. A seed node that restarts
    /// joins through up to 16 other nodes.
    fn seeds(&self, number: u32) -> Vec<u32> {
        if self.apart.contains(&number) {
            return Vec::new();
        }
        let first = self.hosts.is_empty();
        let others = |numbers: Vec<u32>| numbers.into_iter().filter(|n| *n != number).collect::<Vec<_>>();
        let is_restart = self.hosts.contains_key(&number);
        if let Some(count) = self.features.seeds {
            return if is_restart { (0..count).collect() } else { others((0..count).collect()) };
        }
        let is_reused = |host: &PlannedHost| {
            self.foreign.iter().any(|other| self.world().addr(*other) == self.world().addr(host.id))
        };
        let known = self
            .hosts
            .iter()
            .filter(|(number, host)| !is_reused(host) && !self.apart.contains(number))
            .map(|(number, _)| *number);
        match (first, is_restart, self.plan.cold) {
            (_, true, _) if number < SEEDS => others(known.take(16).collect()),
            (_, _, true) | (_, true, _) => others((0..SEEDS.min(self.plan.nodes)).collect()),
            (true, false, false) => vec![],
            (false, false, false) => others((0..SEEDS).filter(|n| self.hosts.contains_key(n)).collect()),
        }
    }

    fn host(&self, number: u32) -> Option<HostId> {
        self.hosts.get(&number).map(|host| host.id)
    }

    /// Returns the host with this number if the state of its process is one of `wanted`.
    fn host_if(&self, number: u32, wanted: &[ProcessState]) -> Option<HostId> {
        self.hosts.get(&number).filter(|host| wanted.contains(&host.state)).map(|host| host.id)
    }

    fn set_state(&mut self, number: u32, state: ProcessState) {
        self.hosts.entry(number).and_modify(|host| host.state = state);
    }

    /// Performs a step. Returns `None` if it is impossible at present.
    fn step(&mut self, step: Step) -> Option<()> {
        match step {
            Step::Crash(number, death) => self.crash(number, death),
            Step::Restart(number, moved) => self.restart(number, moved),
            Step::Pause(number) => self.pause(number),
            Step::Resume(number) => self.resume(number),
            Step::Starve(number, most) => self.hinder(number, "starve", &format!("0s..{}", time(most))),
            Step::Throttle(number, runs) => self.hinder(number, "throttle", &time(runs)),
            Step::Block(number) => self.hinder(number, "block", ""),
            Step::Cut(from, to) => self.cut(from, to),
            Step::Partition(set) => self.partition(set),
            Step::Heal => self.run("heal"),
            Step::Loss(permille) => {
                self.set_loss(permille);
                Some(())
            }
            Step::Mtu(mtu) => self.run(&format!("mtu {}", or_none(mtu))),
            Step::Cable(number, bytes_per_second) => self.set_cable(number, bytes_per_second),
            Step::Leave(number) => self.leave(number),
            Step::Remove(by, member) => self.run_if_up(by, "remove", &format!("n{}", self.hosts.get(&member)?.named)),
            Step::Join(number) => {
                self.start(number, number);
                Some(())
            }
            Step::Namesake(number, of) => {
                self.start(number, self.hosts.get(&of)?.named);
                Some(())
            }
            Step::Publish(number, class, count) => {
                self.run_if_up(number, "publish", &format!("{} {count}", class.name()))
            }
            Step::Write(number, class, deed, first, count) => self.write(number, class, deed, first, count),
            Step::WriteShared(number, class, rule, key, deed) => self.write_shared(number, class, rule, key, deed),
            Step::WallClock(number, by_s) => self.run_at(number, "step", &by_s.to_string()),
            Step::Junk(number, reason) => {
                self.world().node(self.host(number)?)?;
                self.run_if_up(number, "junk", reason.name())
            }
            Step::Traffic(number, load, every, count) => self.add_traffic(number, load, every, count),
            Step::Fill(number, count) => self.fill(number, count),
            Step::Tally(number, count) => self.run_if_up(number, "tally", &count.to_string()),
            Step::Job(number, death) => self.run_job(number, death),
            Step::Share(number, share) => self.share(number, &share),
            Step::BadRoute(number, zone, ways) => self.spoil_route(number, zone, ways),
            Step::SplitZones(from, to, ways) => self.split_zones(from, to, ways),
            Step::CutOffZone(zone) => self.cut_off_zone(zone),
            Step::LoseZone(zone, death) => self.lose_zone(zone, death),
            Step::RemoveZone(by, zone) => self.run_if_up(by, "remove-zone", &zone_name(Some(zone))),
            Step::RemoveMissing(by) => self.remove_missing(by),
            Step::ForceVotersGone(by) => self.run_if_up(by, "force-voters-gone", ""),
            Step::Roll(number) => self.roll(number),
            Step::AddVoter(number) => self.add_voter(number),
            Step::RemoveVoter(number) => self.remove_voter(number),
            Step::InstallKey => self.install_key(),
            Step::UseKey(by) => self.use_key(by),
            Step::RemoveKeys(by) => self.remove_keys(by),
            Step::ReuseAddress(number) => self.reuse_address(number),
            Step::MoveHost(number, keeps_folder) => self.move_host(number, keeps_folder),
            Step::Drift(number, gains_ppm) => self.set_clock_rate(number, gains_ppm),
            Step::Retag(number, value) => self.run_if_up(number, "retag", &value.to_string()),
            Step::Found(number) => self.found(number),
            Step::Meet(number) => self.meet(number),
            Step::PowerCut => self.cut_power(),
            Step::DiskFull(number, is_full) => self.set_disk_full(number, is_full),
            Step::DamageFolder(number) => self.handle_disk(number, "damage"),
            Step::ReadError(number, false) => self.handle_disk(number, "read-error a"),
            Step::ReadError(number, true) => self.handle_disk(number, "read-error b"),
            Step::BackUp(number) => self.handle_disk(number, "back-up"),
            Step::RestoreBackup(number) => self.handle_disk(number, "restore"),
            Step::CloneFolder(number, of) => self.start_clone(number, of),
        }
    }

    /// Repairs all faults: no link is cut or loses datagrams, and all processes run except those in [`Plan::buried`].
    fn repair_faults(&mut self) {
        self.run("heal");
        self.run("mtu none");
        self.end_other_cluster();
        for number in core::mem::take(&mut self.drifting) {
            self.set_clock_rate(number, 0);
        }
        let calm = Link { loss_permille: 0, duplicate_permille: 0, reorder_permille: 0, ..self.plan.within };
        if self.within != calm {
            self.set_links(calm);
        }
        for number in core::mem::take(&mut self.limited_uplinks) {
            self.set_cable(number, None);
        }
        for number in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.set_disk_full(number, false);
            self.resume(number);
            self.meet(number);
            if !self.plan.buried.contains(&number) {
                self.restart(number, None);
            }
        }
        self.end_surplus();
    }

    /// Ends the processes with the highest numbers, until the member tables have room for all others.
    fn end_surplus(&mut self) {
        let running = self.hosts.iter().filter(|(_, host)| host.state != ProcessState::Down).map(|(number, _)| *number);
        for number in running.skip(self.plan.limits.members as usize).collect::<Vec<_>>() {
            self.crash(number, Death::Refusing);
        }
    }

    /// Runs the simulation until all members have agreed for ten probe intervals. Gives up if they still disagree after
    /// the time `within`. Returns how long it took until they agreed, and the violations that remain.
    fn settle(&mut self, within: Span) -> (Option<Span>, Vec<Violation>) {
        let (check_every, stay, began) = (self.interval, self.interval * STAY_INTERVALS, self.world().now());
        let (mut quiet_since, mut restarted) = (None, BTreeSet::new());
        loop {
            self.check_nodes();
            let now = self.world().now();
            let mut violations = disquiet(self.world());
            let (is_late, is_busy) = (now.since(began) >= within, self.stage().is_busy());
            if is_late || violations.is_empty() && !is_busy {
                violations.extend(self.stage().unsettled());
            }
            let since = *quiet_since.get_or_insert(now);
            if !violations.is_empty() && is_late {
                return (None, violations);
            } else if !violations.is_empty() || is_busy && !is_late {
                quiet_since = None;
            } else if now.since(since) >= stay {
                return (Some(since.since(began)), violations);
            }
            self.try_other_keys();
            self.repeat_lost_use();
            self.restart_stopped_seeds(&mut restarted);
            self.script.run_to(now + check_every);
        }
    }

    /// Restarts each seed once that has stopped by itself, as a service manager does. Seeds stop if the folders of two clusters
    /// that were founded apart greet them, and without seeds the other members cannot find each other.
    fn restart_stopped_seeds(&mut self, restarted: &mut BTreeSet<u32>) {
        if !self.world().observer.0.has_second_founder() {
            return;
        }
        for number in self.used_as_seeds.clone() {
            let node = self.host_if(number, &[ProcessState::Up]).and_then(|host| self.world().node(host));
            if node.is_some_and(|node| node.phase() == Phase::Left) && restarted.insert(number) {
                self.crash(number, Death::Refusing);
                self.restart(number, None);
            }
        }
    }

    /// Waits until all members agree, and collects the results.
    fn finish(&mut self) -> Played {
        let params = self.plan.params(0).expect("a plan has good parameters");
        let within = Quiet::of(&params, self.hosts.len() as u32, self.moves).total();
        let within = within + Span::secs(LEASE_MAX_S) + self.stage().traffic_left();
        let (quiet_after, remaining) = self.settle(within);
        self.check_values();
        self.stage_mut().count_judgements();
        let (checks, mut coverage) = core::mem::take(&mut self.stage_mut().world.observer);
        coverage.finish(self.world());
        let mut found = checks.found().to_vec();
        found.extend(remaining.into_iter().chain(self.wrong_value.take()));
        let (trace, script) = (self.world().trace(), self.script.finish());
        Played { found, coverage, quiet_after, quiet_within: within, trace, script }
    }
}

/// Returns the name of the zone with this number.
fn zone_name(zone: Option<u8>) -> String {
    zone.map_or_else(String::new, |zone| format!("z{zone}"))
}

/// Returns a list of node names as a script writes it.
fn names(numbers: &[u32]) -> String {
    numbers.iter().map(|number| format!("n{number}")).collect::<Vec<_>>().join(",")
}
