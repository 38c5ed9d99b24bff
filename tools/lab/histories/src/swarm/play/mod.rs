//! Plays a random history: performs its steps on a simulated cluster, repairs all faults, and then checks that all
//! members come to agree.

mod acts;
mod folders;
mod keyring;
mod other_cluster;
mod procedures;
mod shares;
mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bruit::internals::wire::Mode;
use bruit::{Instant, Limits, Node, Order, Params, Span, ZoneLinks};
use bruit_sim::{Death, HostId, Link, Spec, address, numbered_keys};

use super::features::Features;
use super::history::History;
use super::orderly::OrderlyValues;
use super::plan::{LEASE_MAX_S, Plan, SEEDS};
use super::script::{Script, build_options, link_options, numbers, time};
use super::share::Arguments;
use super::stage::{Load, Stage, VOTER_TAG, tagged_voters};
use super::step::Step;
use crate::check::{Check, Checks, Coverage, Quiet, Violation, disquiet};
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

/// Plays a plan. `allocations` must return how many allocations this thread has made so far. It is needed to check that
/// nodes do not allocate memory after their start. With `None`, this is not checked.
#[must_use]
pub fn play(plan: &Plan, allocations: Option<fn() -> u64>) -> Played {
    History::from(plan.clone()).play(allocations)
}

impl History {
    /// Plays the history. `allocations` has the same meaning as for [`play`].
    #[must_use]
    pub fn play(&self, allocations: Option<fn() -> u64>) -> Played {
        let mut player = Player::new(self, allocations);
        catch_unwind(AssertUnwindSafe(|| player.play(&self.steps))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            let (at, what) = (player.stage.world.now(), text.unwrap_or("a panic without a message").to_owned());
            player.script.run_to(at.since(Instant::ZERO));
            Played {
                found: vec![Violation { check: Check::Panicked, at, host: None, what }],
                coverage: Coverage::default(),
                quiet_after: None,
                quiet_within: Span::ZERO,
                trace: 0,
                script: player.script.into_text(),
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
    /// The value of the setting `state_mode` in the script so far. It is the mode in which nodes spread state: push,
    /// pull or both.
    script_mode: Mode,
    stage: Stage,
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
    script: Script,
    /// The values that the shared keys must have. `None` unless the plan [is orderly](Plan::is_orderly).
    orderly: Option<OrderlyValues>,
    /// The first wrong value that was found by comparing with `orderly`.
    wrong_value: Option<Violation>,
}

impl<'a> Player<'a> {
    fn new(history: &'a History, allocations: Option<fn() -> u64>) -> Self {
        let (plan, features) = (&history.setting, &history.features);
        let mut script = Script::of(history);
        let mut checks = allocations.map_or_else(Checks::default, Checks::counting);
        if history.is_undisturbed() {
            checks = checks.undisturbed();
            script.push_command("check undisturbed");
        }
        let orderly = history.is_orderly().then(OrderlyValues::default);
        let mut stage = Stage::new(plan.seed, checks);
        stage.check_promises();
        script.push_command("check promises");
        features.count(plan, &mut stage.world.observer.1);
        Self {
            plan,
            features,
            interval: plan.config.probe_interval.into(),
            stage,
            script_mode: plan.config.state_mode,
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
            script,
            orderly,
            wrong_value: None,
        }
    }

    /// Plays all steps, and waits until the cluster is quiet.
    fn play(&mut self, steps: &[(Span, Step)]) -> Played {
        self.set_loss(self.plan.within.loss_permille);
        (0..self.plan.nodes).for_each(|number| self.start(number, number));
        for (at, step) in steps {
            self.run_to(*at + self.delay);
            self.check_nodes();
            // Only the actions of an orderly plan are so far apart that a restarted node has joined.
            if matches!(step, Step::Act(_)) {
                self.check_values();
            }
            self.try_other_keys();
            if self.step(*step).is_some() {
                self.stage.world.observer.1.count("act", step.name());
            }
        }
        self.repair_faults();
        self.repair_seats();
        self.finish()
    }

    /// Checks the invariants of all nodes.
    fn check_nodes(&self) {
        let nodes = self.hosts.values().filter_map(|host| self.stage.world.node(host.id));
        nodes.for_each(Node::check_invariants);
    }

    /// Compares the shared keys of all running nodes with the writes so far, if the plan is orderly.
    fn check_values(&mut self) {
        let Some(values) = self.orderly.as_ref().filter(|_| self.wrong_value.is_none()) else { return };
        let world = &self.stage.world;
        let mut running = self.hosts.values().filter(|host| host.state == ProcessState::Up);
        let wrong = running.find_map(|host| {
            let what = values.first_wrong_at(world.node(host.id)?)?;
            Some(Violation { check: Check::Replicas, at: world.now(), host: Some(host.id), what })
        });
        self.wrong_value = self.stage.world.observer.0.judgements.judge("orderly_value", wrong, None);
    }

    /// Lets time pass until `at`.
    fn run_to(&mut self, at: Span) {
        self.script.run_to(at);
        let wait = (Instant::ZERO + at).since(self.stage.world.now());
        // If the time `at` has already come, do not run the simulation: it would process the events that are due now,
        // before the next action. The recorded script has no command for a wait of length 0, so a replay would process
        // these events after the next action.
        if wait > Span::ZERO {
            self.stage.run_for(wait);
        }
    }

    /// Sets all links as in the plan, but with this loss.
    fn set_loss(&mut self, loss_permille: u32) {
        self.set_links(Link { loss_permille, ..self.plan.within });
    }

    /// Sets the link between hosts of the same zone. The link between zones is the same, but has the latency that the
    /// plan gives for it.
    fn set_links(&mut self, within: Link) {
        self.within = within;
        self.stage.world.network.set_all(within);
        self.script.push_command(&format!("link {}", link_options(&within)));
        let between = Link { latency: self.plan.between, ..within };
        let has_own_site = self.features.zones.contains(&None) && !self.features.has_shortcuts;
        let numbered = (0..self.features.zone_count(self.plan)).map(|zone| Some(zone as u8));
        let sites: Vec<String> = numbered.chain(has_own_site.then_some(None)).map(zone_name).collect();
        for (a, b) in sites.iter().flat_map(|a| sites.iter().map(move |b| (a, b))).filter(|(a, b)| a != b) {
            self.stage.world.network.set_zones(a, b, between);
            let [a, b] = [a, b].map(|name| if name.is_empty() { "none" } else { name });
            self.script.push_command(&format!("zones {a} {b} {}", link_options(&between)));
        }
    }

    /// Starts a new host. Its node gets the name of the host with the number `named`.
    fn start(&mut self, number: u32, named: u32) {
        self.start_like(number, named, None);
    }

    /// Does the same as [`Player::start`]. With `original`, the host gets the program and the data folder of that one.
    fn start_like(&mut self, number: u32, named: u32, original: Option<u32>) {
        let (zone, cloned) =
            (zone_name(self.features.zone_of(self.plan, number)), original.and_then(|of| self.host(of)));
        let build = cloned.map_or_else(|| self.features.build_of(number), |of| self.stage.world.build(of));
        let mut options = if named == number { String::new() } else { format!(" name n{named}") };
        options += &if zone.is_empty() { String::new() } else { format!(" zone {zone}") };
        let mut spec = Spec { zone, ..Spec::new(&format!("n{named}"), self.params_for(number)) };
        // Other clusters take no addresses from this series.
        spec.addr = Some(address(self.hosts.len() as u32));
        if self.voters.contains(&number) {
            spec.tags.push((VOTER_TAG.0.to_owned(), VOTER_TAG.1.to_owned()));
            options += " voter";
        }
        let seeds = self.seeds(number);
        self.used_as_seeds.extend(&seeds);
        let addrs = self.addresses(&seeds);
        options.extend(original.map(|of| format!(" clone n{of}")));
        let started = match cloned {
            Some(of) => self.stage.world.start_clone(&spec, build, &addrs, of),
            None => self.stage.world.start_build(&spec, build, &addrs),
        };
        let id = started.expect("a good name");
        self.hosts.insert(number, PlannedHost { id, state: ProcessState::Up, named });
        self.script.push_command(&format!("start n{number}{options}{}{}", build_options(build), join_option(&seeds)));
        self.subscribe(number, id);
    }

    /// Returns the parameters of a node. Adds the settings that change to the script.
    fn params_for(&mut self, number: u32) -> Params {
        let mode = self.plan.mode_of(number);
        if core::mem::replace(&mut self.script_mode, mode) != mode {
            self.script.push_command(&format!("set state_mode={}", mode.name()));
        }
        let mut params = self.plan.params(number).expect("a plan has good parameters");
        if let Some(after) = self.features.down_after {
            params = params.with_zone_links(ZoneLinks::default().with_down_after(after.into())).expect("a good time");
        }
        if let (Some((_, ttl)), Some(voters)) = (self.features.fence, tagged_voters(self.declared_voters)) {
            let ttl = (!self.features.has_only_voters).then_some(ttl);
            self.script.set("fence", format!("{} {}", voters.count(), ttl.map_or_else(|| "none".to_owned(), time)));
            params = match ttl {
                Some(ttl) => params.with_fence(voters, ttl.into()).expect("a good time"),
                None => params.with_voters(voters),
            };
        }
        if let Some(file) = self.keys.as_mut().map(|keys| keys.of(number)) {
            self.script.set("keyfile", numbers(file));
            params = params.with_sealing(numbered_keys(file).expect("a keyring")).expect("room for a seal");
        }
        params
    }

    /// Subscribes a process to all rumors. Every second process receives the rumors of each publisher in the order of
    /// publication, the others in the order of arrival. Most also watch all keys, unless their queue of events is small.
    fn subscribe(&mut self, number: u32, host: HostId) {
        let (order, name) =
            if number.is_multiple_of(2) { (Order::Arrival, "arrival") } else { (Order::Origin, "origin") };
        self.stage.world.subscribe(host, None, order).expect("a subscription to all topics needs no room");
        self.script.push_command(&format!("subscribe n{number} {name}"));
        let has_room = |node: &Node| node.params().limits().events >= Limits::default().events;
        if number % 3 != 1 && self.stage.world.node(host).is_some_and(has_room) {
            self.stage.world.watch(host, b"").expect("there is room for one watch");
            self.script.push_command(&format!("watch n{number}"));
        }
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
            self.foreign.iter().any(|other| self.stage.world.addr(*other) == self.stage.world.addr(host.id))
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

    /// Returns the addresses of these hosts. Some of the hosts may not exist yet. Their addresses are known, because
    /// the simulator assigns addresses in order.
    fn addresses(&self, numbers: &[u32]) -> Vec<SocketAddr> {
        let addr = |number: &u32| match self.hosts.get(number) {
            Some(host) => self.stage.world.addr(host.id),
            None => address(*number),
        };
        numbers.iter().map(addr).collect()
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
            Step::Act(act) => self.act(act),
            Step::Traffic(number, load, every, count) => self.add_traffic(number, load, every, count),
            Step::Fill(number, count) => self.fill(number, count),
            Step::Tally(number, count) => self.tally(number, count),
            Step::Job(number, death) => self.run_job(number, death),
            Step::Share(number, share) => self.share(number, &share),
            Step::BadRoute(number, zone, ways) => self.spoil_route(number, zone, ways),
            Step::SplitZones(from, to, ways) => self.split_zones(from, to, ways),
            Step::CutOffZone(zone) => self.cut_off_zone(zone),
            Step::LoseZone(zone, death) => self.lose_zone(zone, death),
            Step::RemoveZone(by, zone) => self.remove_zone(by, zone),
            Step::RemoveMissing(by) => self.remove_missing(by),
            Step::ForceVotersGone(by) => self.force_voters_gone(by),
            Step::Roll(number) => self.roll(number),
            Step::AddVoter(number) => self.add_voter(number),
            Step::RemoveVoter(number) => self.remove_voter(number),
            Step::InstallKey => self.install_key(),
            Step::UseKey(by) => self.use_key(by),
            Step::RemoveKeys(by) => self.remove_keys(by),
            Step::ReuseAddress(number) => self.reuse_address(number),
            Step::MoveHost(number, keeps_folder) => self.move_host(number, keeps_folder),
            Step::Drift(number, gains_ppm) => self.set_clock_rate(number, gains_ppm),
            Step::Block(number) => self.block(number),
            Step::Retag(number, value) => self.retag(number, value),
            Step::Found(number) => self.found(number),
            Step::Meet(number) => self.meet(number),
            Step::PowerCut => self.cut_power(),
            Step::DiskFull(number, is_full) => self.set_disk_full(number, is_full),
            Step::DamageFolder(number) => self.damage_folder(number),
            Step::ReadError(number, is_second) => self.fail_next_read(number, is_second),
            Step::BackUp(number) => self.back_up(number),
            Step::RestoreBackup(number) => self.restore_backup(number),
            Step::CloneFolder(number, of) => self.start_clone(number, of),
        }
    }

    fn add_traffic(&mut self, number: u32, load: Load, every: Span, count: u32) -> Option<()> {
        self.stage.add_traffic(self.host(number)?, load, every, count);
        let (kind, class) = match load {
            Load::Rumors(class) => ("rumors", class),
            Load::Writes(class) => ("writes", class),
            Load::ManyWrites(class) => {
                self.stage.world.observer.1.count("feature", "many_writes");
                ("many-writes", class)
            }
            Load::Questions | Load::Churn(_) => {
                let kind = if let Load::Churn(chore) = load { chore.name() } else { "questions" };
                self.script.push_command(&format!("traffic n{number} {kind} {} {count}", time(every)));
                return Some(());
            }
        };
        let rate = match every.as_millis() {
            ..500 => "dense_traffic",
            500..2_000 => "steady_traffic",
            2_000.. => "sparse_traffic",
        };
        self.stage.world.observer.1.count("feature", rate);
        self.script.push_command(&format!("traffic n{number} {kind} {} {} {count}", class.name(), time(every)));
        Some(())
    }

    fn fill(&mut self, number: u32, count: u32) -> Option<()> {
        let accepted = self.stage.fill(self.host_if(number, &[ProcessState::Up])?, self.filled, count);
        self.script.push_command(&format!("fill n{number} {} {count}", self.filled));
        self.filled += count;
        (accepted > 0).then_some(())
    }

    fn set_clock_rate(&mut self, number: u32, gains_ppm: i32) -> Option<()> {
        self.stage.world.set_clock_rate(self.host(number)?, gains_ppm);
        self.drifting.insert(number);
        self.script.push_command(&format!("drift n{number} {gains_ppm}"));
        Some(())
    }

    /// Repairs all faults: no link is cut or loses datagrams, and all processes run except those in [`Plan::buried`].
    fn repair_faults(&mut self) {
        self.heal();
        self.set_mtu(None);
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
        let (check_every, stay, began) = (self.interval, self.interval * STAY_INTERVALS, self.stage.world.now());
        let mut quiet_since = None;
        loop {
            self.check_nodes();
            let now = self.stage.world.now();
            let mut violations = disquiet(&self.stage.world);
            let (is_late, is_busy) = (now.since(began) >= within, self.stage.is_busy());
            if is_late || violations.is_empty() && !is_busy {
                violations.extend(self.stage.unsettled());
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
            self.run_to(now.since(Instant::ZERO) + check_every);
        }
    }

    /// Waits until all members agree, and collects the results.
    fn finish(&mut self) -> Played {
        let params = self.plan.params(0).expect("a plan has good parameters");
        let within = Quiet::of(&params, self.hosts.len() as u32, self.moves).total();
        let within = within + Span::secs(LEASE_MAX_S) + self.stage.traffic_left();
        let (quiet_after, remaining) = self.settle(within);
        self.check_values();
        self.script.run_to(self.stage.world.now().since(Instant::ZERO));
        self.script.push_command("disquiet");
        self.stage.count_judgements();
        let (checks, mut coverage) = core::mem::take(&mut self.stage.world.observer);
        coverage.finish(&self.stage.world);
        let mut found = checks.found().to_vec();
        found.extend(remaining.into_iter().chain(self.wrong_value.take()));
        let (trace, script) = (self.stage.world.trace(), core::mem::take(&mut self.script).into_text());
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

/// Returns the seeds of a node, as an option of the script commands `start` and `restart`.
fn join_option(seeds: &[u32]) -> String {
    if seeds.is_empty() { String::new() } else { format!(" join {}", names(seeds)) }
}
