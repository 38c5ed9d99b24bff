//! Plays a random test plan: performs its actions on a simulated cluster, repairs all faults, and then checks that all
//! members come to agree.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::act::{Act, Deed, SharedDeed, value_within};
use super::forge::{NOBODY, junk};
use super::orderly::OrderlyValues;
use super::plan::{LEASE_MAX_S, Plan, SEEDS};
use super::script::{Script, link_options, time};
use crate::class::Class;
use crate::config::{Mode, Params};
use crate::error::DropReason;
use crate::id::Topic;
use crate::merge_rule::MergeRule;
use crate::node::{Node, Publication, SharedOp, SharedWrite, Write};
use crate::rumor::Order;
use crate::sim::check::{Check, Checks, Quiet, Violation, disquiet};
use crate::sim::{Bounds, Cable, Coverage, Death, HostId, Latency, Link, Spec, World};
use crate::time::{Instant, Span};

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
    catch_unwind(AssertUnwindSafe(|| Player::new(plan, allocations).play())).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
        let what = text.unwrap_or("a panic without a message").to_owned();
        Played {
            found: vec![Violation { check: Check::Panicked, at: Instant::ZERO, host: None, what }],
            coverage: Coverage::default(),
            quiet_after: None,
            quiet_within: Span::ZERO,
            trace: 0,
            script: String::new(),
        }
    })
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

/// A plan while it is played.
struct Player<'a> {
    plan: &'a Plan,
    /// The parameters of the first node. Those of other nodes differ only in the mode in which they spread state.
    params: Params,
    /// The value of the setting `state_mode` in the script so far. It is the mode in which nodes spread state: push,
    /// pull or both.
    script_mode: Mode,
    world: World<(Checks, Coverage)>,
    /// The hosts, by their numbers in the plan.
    hosts: BTreeMap<u32, PlannedHost>,
    /// The present link between hosts of the same zone.
    within: Link,
    /// The numbers of the hosts whose uplink has been limited.
    limited_uplinks: BTreeSet<u32>,
    script: Script,
    /// The values that the shared keys must have. `None` unless the plan [is orderly](Plan::is_orderly).
    orderly: Option<OrderlyValues>,
    /// The first wrong value that was found by comparing with `orderly`.
    wrong_value: Option<Violation>,
}

impl<'a> Player<'a> {
    fn new(plan: &'a Plan, allocations: Option<fn() -> u64>) -> Self {
        let checks = allocations.map_or_else(Checks::default, Checks::counting);
        let mut checks = if plan.is_undisturbed() { checks.undisturbed() } else { checks };
        let orderly = plan.is_orderly().then(OrderlyValues::default);
        if orderly.is_some() {
            checks.leave_shared_values_to_caller();
        }
        Self {
            plan,
            params: plan.params(0).expect("a plan has good parameters"),
            world: World::watched(plan.seed, Bounds::default(), (checks, Coverage::default())),
            script_mode: plan.config.state_mode,
            hosts: BTreeMap::new(),
            within: Link::default(),
            limited_uplinks: BTreeSet::new(),
            script: Script::of(plan),
            orderly,
            wrong_value: None,
        }
    }

    /// Plays the whole plan.
    fn play(mut self) -> Played {
        self.set_loss(self.plan.within.loss_permille);
        (0..self.plan.nodes).for_each(|number| self.start(number, number));
        for timed in &self.plan.acts {
            self.run_to(timed.at);
            self.check_nodes();
            self.check_values();
            if self.act(timed.act) {
                self.world.observer.1.count("act", timed.act.name());
            }
        }
        self.repair_faults();
        self.finish()
    }

    /// Checks the invariants of all nodes.
    fn check_nodes(&self) {
        let nodes = self.hosts.values().filter_map(|host| self.world.node(host.id));
        nodes.for_each(Node::check_invariants);
    }

    /// Compares the shared keys of all running nodes with the writes so far, if the plan is orderly.
    fn check_values(&mut self) {
        let Some(values) = self.orderly.as_ref().filter(|_| self.wrong_value.is_none()) else { return };
        self.wrong_value = self.hosts.values().filter(|host| host.state == ProcessState::Up).find_map(|host| {
            let what = values.first_wrong(self.world.node(host.id)?)?;
            Some(Violation { check: Check::Replicas, at: self.world.now(), host: Some(host.id), what })
        });
    }

    /// Lets time pass until `at`.
    fn run_to(&mut self, at: Span) {
        self.script.run_to(at);
        let wait = (Instant::ZERO + at).since(self.world.now());
        // If the time `at` has already come, do not run the simulation: it would process the events that are due now,
        // before the next action. The recorded script has no command for a wait of length 0, so a replay would process
        // these events after the next action.
        if wait > Span::ZERO {
            self.world.run_for(wait);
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
        self.world.network.set_all(within);
        self.script.push_command(&format!("link {}", link_options(&within)));
        let between = Link { latency: self.plan.between, ..within };
        for (a, b) in (0..self.plan.zones).flat_map(|a| (0..self.plan.zones).map(move |b| (a, b))) {
            if a != b {
                self.world.network.set_zones(&format!("z{a}"), &format!("z{b}"), between);
                self.script.push_command(&format!("zones z{a} z{b} {}", link_options(&between)));
            }
        }
    }

    /// Starts a new host. Its node gets the name of the host with the number `named`.
    fn start(&mut self, number: u32, named: u32) {
        let zone = format!("z{}", number % self.plan.zones);
        let params = self.params_for(number);
        let spec = Spec { zone: zone.clone(), ..Spec::new(&format!("n{named}"), params) };
        let seeds = self.seeds(number);
        let addrs = self.addresses(&seeds);
        let id = self.world.start(&spec, &addrs).expect("a good name");
        self.hosts.insert(number, PlannedHost { id, state: ProcessState::Up, named });
        let name = if named == number { String::new() } else { format!(" name n{named}") };
        self.script.push_command(&format!("start n{number}{name} zone {zone}{}", join_option(&seeds)));
        self.subscribe(number, id);
    }

    /// Returns the parameters of a node. Adds the setting `state_mode` to the script if it changes.
    fn params_for(&mut self, number: u32) -> Params {
        let mode = self.plan.mode_of(number);
        if core::mem::replace(&mut self.script_mode, mode) != mode {
            self.script.push_command(&format!("set state_mode={}", mode.name()));
        }
        self.plan.params(number).expect("a plan has good parameters")
    }

    /// Subscribes a process to all rumors. Every second process receives the rumors of each publisher in the order of
    /// publication, the others in the order of arrival.
    fn subscribe(&mut self, number: u32, host: HostId) {
        let (order, name) = if number % 2 == 0 { (Order::Arrival, "arrival") } else { (Order::Origin, "origin") };
        self.world.subscribe(host, None, order).expect("a subscription to all topics needs no room");
        self.script.push_command(&format!("subscribe n{number} {name}"));
    }

    /// Returns the numbers of the nodes through which a host joins: usually the seed nodes. A seed node that restarts
    /// joins through up to 16 other nodes.
    fn seeds(&self, number: u32) -> Vec<u32> {
        let first = self.hosts.is_empty();
        let others = |numbers: Vec<u32>| numbers.into_iter().filter(|n| *n != number).collect::<Vec<_>>();
        match (first, self.hosts.contains_key(&number), self.plan.cold) {
            (_, true, _) if number < SEEDS => others(self.hosts.keys().copied().take(16).collect()),
            (_, _, true) | (_, true, _) => others((0..SEEDS.min(self.plan.nodes)).collect()),
            (true, false, false) => vec![],
            (false, false, false) => others((0..SEEDS).filter(|n| self.hosts.contains_key(n)).collect()),
        }
    }

    /// Returns the addresses of these hosts. Some of the hosts may not exist yet. Their addresses are known, because
    /// the simulator assigns addresses in order.
    fn addresses(&self, numbers: &[u32]) -> Vec<SocketAddr> {
        let addr = |number: &u32| match self.hosts.get(number) {
            Some(host) => self.world.addr(host.id),
            None => ([10, 0, 0, *number as u8 + 1], 4_100).into(),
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

    /// Performs an action. Returns false if the action is impossible at present, such as the crash of a node that is
    /// down.
    fn act(&mut self, act: Act) -> bool {
        match act {
            Act::Crash(number, death) => self.crash(number, death),
            Act::Restart(number, moved) => self.restart(number, moved),
            Act::Pause(number) => self.pause(number),
            Act::Resume(number) => self.resume(number),
            Act::Starve(number, most) => self.starve(number, most),
            Act::Cut(from, to) => self.cut(from, to),
            Act::Partition(set) => self.partition(set),
            Act::Heal => {
                self.heal();
                Some(())
            }
            Act::Loss(permille) => {
                self.set_loss(permille);
                Some(())
            }
            Act::Mtu(mtu) => {
                self.set_mtu(mtu);
                Some(())
            }
            Act::Cable(number, bytes_per_second) => self.set_cable(number, bytes_per_second),
            Act::Leave(number) => self.leave(number),
            Act::Remove(by, member) => self.remove(by, member),
            Act::Join(number) => {
                self.start(number, number);
                Some(())
            }
            Act::Namesake(number, of) => self.start_namesake(number, of),
            Act::Publish(number, class, count) => self.publish(number, class, count),
            Act::Write(number, class, deed, first, count) => self.write(number, class, deed, (first, count)),
            Act::WriteShared(number, class, rule, key, deed) => self.write_shared(number, class, (rule, key), deed),
            Act::WallClock(number, by_s) => self.step_wall_clock(number, by_s),
            Act::Junk(number, reason) => self.inject_junk(number, reason),
        }
        .is_some()
    }

    fn crash(&mut self, number: u32, death: Death) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.world.crash(host, death);
        self.set_state(number, ProcessState::Down);
        let how = match death {
            Death::Silent => " silent",
            Death::Refusing => "",
        };
        self.script.push_command(&format!("crash n{number}{how}"));
        Some(())
    }

    fn restart(&mut self, number: u32, moved: Option<u8>) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Down])?;
        let seeds = self.seeds(number);
        let addr = moved.map(|n| SocketAddr::from(([10, 5, 5, n], 4_100)));
        let addrs = self.addresses(&seeds);
        self.world.restart(host, addr, &addrs).expect("a good name");
        self.set_state(number, ProcessState::Up);
        let at = addr.map_or_else(String::new, |addr| format!(" at {addr}"));
        self.script.push_command(&format!("restart n{number}{at}{}", join_option(&seeds)));
        self.subscribe(number, host);
        Some(())
    }

    fn pause(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.world.pause(host);
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("pause n{number}"));
        Some(())
    }

    fn resume(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Hindered])?;
        self.world.resume(host);
        self.set_state(number, ProcessState::Up);
        self.script.push_command(&format!("resume n{number}"));
        Some(())
    }

    fn starve(&mut self, number: u32, most: Span) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        self.world.starve(host, Latency::Uniform(Span::ZERO, most));
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("starve n{number} 0s..{}", time(most)));
        Some(())
    }

    fn cut(&mut self, from: u32, to: u32) -> Option<()> {
        let (sender, receiver) = (self.host(from)?, self.host(to).filter(|_| from != to)?);
        self.world.network.cut(sender, receiver);
        self.script.push_command(&format!("cut n{from} n{to}"));
        Some(())
    }

    fn partition(&mut self, set: u64) -> Option<()> {
        let is_in_set = |number: &u32| set >> (number % 64) & 1 == 1;
        let side: Vec<u32> = self.hosts.keys().copied().filter(is_in_set).collect();
        let hosts: Vec<HostId> = side.iter().filter_map(|number| self.host(*number)).collect();
        (!hosts.is_empty()).then_some(())?;
        self.world.network.partition(&[&hosts]);
        self.script.push_command(&format!("partition {}", names(&side)));
        Some(())
    }

    fn heal(&mut self) {
        self.world.network.heal();
        self.script.push_command("heal");
    }

    fn set_mtu(&mut self, mtu: Option<u32>) {
        self.world.network.set_mtu(mtu.map(|mtu| mtu as usize));
        self.script.push_command(&mtu.map_or_else(|| "mtu none".to_owned(), |mtu| format!("mtu {mtu}")));
    }

    fn set_cable(&mut self, number: u32, bytes_per_second: Option<u32>) -> Option<()> {
        let host = self.host(number)?;
        self.world.set_cable(host, bytes_per_second.map(cable));
        self.limited_uplinks.insert(number);
        let speed = bytes_per_second.map_or_else(|| "none".to_owned(), |speed| speed.to_string());
        self.script.push_command(&format!("cable n{number} {speed}"));
        Some(())
    }

    fn leave(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        self.world.leave(host).ok()?;
        self.set_state(number, ProcessState::Down);
        self.script.push_command(&format!("leave n{number}"));
        Some(())
    }

    fn remove(&mut self, by: u32, member: u32) -> Option<()> {
        let (host, member) = (self.host_if(by, &[ProcessState::Up])?, self.host(member)?);
        let name = self.world.name(member).to_owned();
        self.world.remove(host, self.world.id(member)).ok()?;
        self.script.push_command(&format!("remove n{by} {name}"));
        Some(())
    }

    fn start_namesake(&mut self, number: u32, of: u32) -> Option<()> {
        let named = self.hosts.get(&of)?.named;
        self.start(number, named);
        Some(())
    }

    /// Publishes up to `count` rumors of different lengths, until the node refuses one.
    fn publish(&mut self, number: u32, class: Class, count: u8) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let topic = Topic::new("swarm");
        let accepted = (0..count)
            .take_while(|n| {
                self.world.publish(host, Publication { topic, class, payload: &[*n; 255][..usize::from(*n)] }).is_ok()
            })
            .count();
        (accepted > 0).then_some(())?;
        self.script.push_command(&format!("publish n{number} {} {accepted}", class.name()));
        Some(())
    }

    /// Writes `count` keys, beginning with the key with the number `first`. The node may refuse some of the writes.
    fn write(&mut self, number: u32, class: Class, deed: Deed, (first, count): (u8, u8)) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let (durable, ttl, value, how) = match deed {
            Deed::Ephemeral(value) => (false, None, Some(value), "ephemeral".to_owned()),
            Deed::Durable(value) => (true, None, Some(value), "durable".to_owned()),
            Deed::Lease(value, ttl) => (false, Some(ttl), Some(value), time(ttl)),
            Deed::Remove => (true, None, None, "removed".to_owned()),
        };
        let mut accepted = 0;
        for n in 0..count {
            let (key, value) = (
                format!("k{}", first + n),
                value.map(|value| value_within(value.wrapping_add(n.into()), &self.plan.limits)),
            );
            let value = value.as_ref().map(String::as_bytes);
            accepted +=
                u32::from(self.world.write(host, Write { key: key.as_bytes(), value, class, durable, ttl }).is_ok());
        }
        let value = value.unwrap_or(0);
        self.script.push_command(&format!("write n{number} {how} {} k{first} {count} {value}", class.name()));
        (accepted > 0).then_some(())
    }

    /// Writes a shared key. Its name consists of the merge rule and a number.
    fn write_shared(
        &mut self,
        number: u32,
        class: Class,
        (rule, key): (MergeRule, u8),
        deed: SharedDeed,
    ) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let (verb, argument) = match deed {
            SharedDeed::Set(n) => ("set", i32::from(n)),
            SharedDeed::Unset => ("unset", 0),
            SharedDeed::Add(n) => ("add", i32::from(n)),
            SharedDeed::Insert(n) => ("insert", i32::from(n)),
            SharedDeed::Remove(n) => ("remove", i32::from(n)),
        };
        let (key, text) = (format!("{}{key}", rule.name()), argument.to_string());
        let op = match deed {
            SharedDeed::Set(_) => SharedOp::Set(text.as_bytes()),
            SharedDeed::Unset => SharedOp::Unset,
            SharedDeed::Add(n) => SharedOp::Add(n.into()),
            SharedDeed::Insert(_) => SharedOp::Insert(text.as_bytes()),
            SharedDeed::Remove(_) => SharedOp::Remove(text.as_bytes()),
        };
        let wall_ms = self.world.wall_clock_ms(host);
        let write = SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class, wall_ms };
        let accepted = self.world.write_shared(host, write);
        self.script.push_command(&format!("share n{number} {} {key} {} {verb} {text}", class.name(), rule.name()));
        accepted.ok()?;
        if let Some(values) = &mut self.orderly {
            values.note_write(&key, rule, deed);
        }
        Some(())
    }

    fn step_wall_clock(&mut self, number: u32, by_s: i64) -> Option<()> {
        let host = self.host(number)?;
        self.world.step_wall_clock(host, by_s);
        self.script.push_command(&format!("step n{number} {by_s}"));
        Some(())
    }

    fn inject_junk(&mut self, number: u32, reason: DropReason) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let all = junk(self.world.node(host)?, reason);
        all.first()?;
        all.iter().for_each(|bytes| self.world.inject(NOBODY, host, bytes));
        self.script.push_command(&format!("junk n{number} {}", reason.name()));
        Some(())
    }

    /// Repairs all faults: no link is cut or loses datagrams, and all processes run except those in [`Plan::buried`].
    fn repair_faults(&mut self) {
        self.heal();
        self.set_mtu(None);
        let calm = Link { loss_permille: 0, duplicate_permille: 0, reorder_permille: 0, ..self.plan.within };
        if self.within != calm {
            self.set_links(calm);
        }
        for number in core::mem::take(&mut self.limited_uplinks) {
            self.set_cable(number, None);
        }
        for number in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.resume(number);
            if !self.plan.buried.contains(&number) {
                self.restart(number, None);
            }
        }
    }

    /// Runs the simulation until all members have agreed for ten probe intervals. Gives up if they still disagree after
    /// the time `within`. Returns how long it took until they agreed, and the violations that remain.
    fn settle(&mut self, within: Span) -> (Option<Span>, Vec<Violation>) {
        let (check_every, stay, began) =
            (self.params.probe_interval / 4, self.params.probe_interval * STAY_INTERVALS, self.world.now());
        let mut quiet_since = None;
        loop {
            self.check_nodes();
            let now = self.world.now();
            let mut violations = disquiet(&self.world);
            violations.extend(self.world.observer.0.missing(&self.world));
            let since = *quiet_since.get_or_insert(now);
            if !violations.is_empty() && now.since(began) >= within {
                return (None, violations);
            } else if !violations.is_empty() {
                quiet_since = None;
            } else if now.since(since) >= stay {
                return (Some(since.since(began)), violations);
            }
            self.world.run_for(check_every);
        }
    }

    /// Waits until all members agree, and collects the results.
    fn finish(mut self) -> Played {
        let within = Quiet::of(&self.params, self.plan.hosts(), self.plan.further_addresses()).total();
        let within = within + Span::secs(LEASE_MAX_S);
        let (quiet_after, remaining) = self.settle(within);
        self.check_values();
        self.script.run_to(self.world.now().since(Instant::ZERO));
        self.script.push_command("disquiet");
        let (checks, mut coverage) = core::mem::take(&mut self.world.observer);
        coverage.finish(&self.world);
        let mut found = checks.found().to_vec();
        found.extend(remaining.into_iter().chain(self.wrong_value));
        let (trace, script) = (self.world.trace(), self.script.into_text());
        Played { found, coverage, quiet_after, quiet_within: within, trace, script }
    }
}

/// Returns an uplink whose queue holds as many bytes as the cable transmits in half a second.
const fn cable(bytes_per_second: u32) -> Cable {
    Cable { bytes_per_second, queue_bytes: bytes_per_second / 2 }
}

/// Returns a list of node names as a script writes it.
fn names(numbers: &[u32]) -> String {
    numbers.iter().map(|number| format!("n{number}")).collect::<Vec<_>>().join(",")
}

/// Returns the seeds of a node, as an option of the script commands `start` and `restart`.
fn join_option(seeds: &[u32]) -> String {
    if seeds.is_empty() { String::new() } else { format!(" join {}", names(seeds)) }
}
