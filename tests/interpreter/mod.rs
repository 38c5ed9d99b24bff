//! Runs the commands of test scripts in a simulated cluster, and prints their results.
//!
//! ```text
//! seed N   profile NAME   set FIELD=VALUE ..   limits NAME=N ..   cluster LABEL      before the first start
//! check undisturbed (stricter rules for rumors)   check promises (as time passes in `run`)    likewise, in this order
//! down-after TIME   fence VOTERS TTL|none   keyfile N,M (numbers of keys)            for all nodes that start later
//! start A,B [join C,D] [name N] [at ADDR] [zone Z] [voter] [foreign] [loops N]
//!     [folder (a data folder)] [clone B (a copy of B's)]
//!                                             HOST names a host; its node is called the same unless `name` is given
//! crash A [silent]   restart A [at ADDR] [join B]   pause A   block A (its socket)   resume A   leave A
//! starve A LEAST..MOST (delays everything that the process does by a random time between these two)
//! throttle A TIME (lets the process run only for this time in every 100 ms)
//! install A [loops N] [folder] [fast INTERVAL] [step ENTRIES] [sent DATAGRAMS] (for its next start)
//! keyfile N,M A   drift A MILLIONTHS (of its clock's rate)
//! traffic A rumors|writes|many-writes CLASS EVERY COUNT (in the background of `run`)   fill A FIRST COUNT (new shared keys)
//! traffic A questions EVERY COUNT   tally A COUNT (adds 1 to the counters tally0, tally1 ..)   remove-missing A
//! traffic A visitors|windows|values|leases|job|flood-values|flood-counters|sweep EVERY COUNT   force-voters-gone A
//! hand-over A WITHIN (its keys, before it leaves)   remove-zone A ZONE   voters N (declares them at all hosts)
//! retag A VALUE (of the tag `version`)   disk A full|free|back-up|restore|damage (`crash A silent` cuts its power)
//! disk A read-error a|b (its next start cannot read that file, and is tried again)
//! ask-disks A (whether its last write is stored)   trust-disks A (the checks demand it from those that have said yes)
//! watch A   subscribe A arrival|origin   publish A CLASS [COUNT] (payloads of 0 bytes, 1, 2 and so on)
//! write A HOW CLASS KEY COUNT NUMBER (COUNT keys of A itself: k3, k4 .. if KEY is k3; the values follow from NUMBER)
//!     HOW: ephemeral | durable | removed | TIME (to live)
//! share A CLASS KEY RULE OP NUMBER [dots N (after the number)] [ttl TIME]      (a key that all nodes may write)
//!     OP: set | unset | add | insert | remove
//! join A C,D (gives a running node new seeds)   move A ADDR (gives the host another address)
//! advertise A ADDR (tells the node its address)   translate ADDR A (datagrams to ADDR arrive at A)
//! remove A MEMBER   step A SECONDS (changes the wall clock)   junk A REASON (sends A a datagram that it must drop)
//! link OPTIONS   zones Y Z OPTIONS (from one zone, or none, to another)   way A B OPTIONS (from A to B)
//! mtu N|none   cable A BYTES_PER_SECOND|none
//!     OPTIONS: latency=A | A..B | MEDIAN~SIGMA   loss=PERMILLE duplicate=PERMILLE reorder=PERMILLE reorder_by=TIME
//! cut A B (one way)   partition A,B C,D   heal   hold KIND,KIND A (what A sends of these)   release
//! run TIME   until CONDITION within TIME (prints the time)   await CONDITION within TIME (prints only a failure)
//!     CONDITION: all-see N up | A sees B STATE (or nothing) | all-see B STATE
//!         | agree (all nodes know the same members) | quiet (they also see exactly the running nodes as up)
//! clock   members A   events A (new ones)   notices A   counters A NAME,NAME   health A   phase A
//! shared A KEY (the value of a key that all nodes may write)   keys A (the other keys that A holds)
//! network (numbers of datagrams sent, lost and so on)   trace (a hash of all datagrams)
//! sees A B,C (their states and generations)   is A ready|stranded|fenced
//! raised GROUP.NAME [at A] [over N] (whether this count of `bruit_histories::check::Coverage` is above 0, or above N)
//! disquiet (members that are seen in a wrong state, and missing rumors and keys)
//! ```
//! An address is written as ADDR or as the name of a host. Hosts get 10.0.0.1:4100 and so on, in the order in which
//! scripts first name them. After each command the interpreter checks the rules of `bruit_histories::check`, which must
//! always hold.

mod facts;
mod features;
mod print;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bruit::wire::Kind;
use bruit::{
    Class, Config, DropReason, Limits, MergeRule, Mode, NodeId, Order, Params, Profile, Publication, RumorStart,
    SharedOp, SharedWrite, Span, Topic, Write,
};
use bruit_histories::check::{Checks, disquiet};
use bruit_histories::swarm::{JUNK_FROM, Stage, VOTER_TAG, junk, value_within};
use bruit_sim::{Cable, Death, Fate, HostId, Latency, Link, Spec};

use crate::common::clusters::all_agree;

type World = bruit_histories::check::CheckedWorld;

/// The lines that a command prints, or an error text if the command is invalid.
type Printed = Result<Vec<String>, String>;

#[derive(Default)]
pub struct Interpreter {
    seed: u64,
    config: Config,
    limits: Option<Limits>,
    cluster: Option<String>,
    features: features::Features,
    stage: Option<Stage>,
    hosts: BTreeMap<String, HostId>,
    addrs: BTreeMap<String, SocketAddr>,
    /// How many events of each host the script has already printed.
    printed: BTreeMap<HostId, u64>,
}

impl Interpreter {
    /// Runs one command and returns the lines that it prints. Panics if the command is invalid, or if the cluster
    /// breaks one of the rules that must always hold.
    pub fn run(&mut self, command: &str) -> Vec<String> {
        let words: Vec<&str> = command.split_whitespace().collect();
        let (verb, rest) = words.split_first().unwrap_or_else(|| panic!("an empty command"));
        let printed = match *verb {
            "seed" | "profile" | "set" | "limits" | "cluster" => self.set_up(verb, rest),
            "link" | "zones" | "way" | "mtu" | "cable" => self.lay(verb, rest),
            "cut" | "partition" | "heal" | "hold" | "release" => self.disturb(verb, rest),
            "check" | "down-after" | "fence" | "keyfile" | "voters" => self.equip(verb, rest),
            "install" | "drift" | "traffic" | "fill" | "retag" | "hand-over" | "remove-zone" => {
                self.operate(verb, rest)
            }
            "tally" | "remove-missing" | "force-voters-gone" => self.operate(verb, rest),
            "disk" | "ask-disks" | "trust-disks" => self.operate(verb, rest),
            "start" => self.start(rest),
            "crash" | "restart" | "leave" | "remove" => self.tell(verb, rest),
            "join" | "move" | "advertise" | "translate" => self.readdress(verb, rest),
            "publish" | "subscribe" => self.speak(verb, rest),
            "watch" => self.watch(rest),
            "write" => self.write(rest),
            "share" => self.share(rest),
            "pause" | "block" | "resume" | "starve" | "throttle" | "step" | "junk" => self.befall(verb, rest),
            "run" => self.span(rest, 0).map(|span| {
                self.stage().run_for(span);
                vec![]
            }),
            "until" | "await" => self.until(verb, rest),
            "raised" => self.raised(rest),
            "sees" => self.sees(rest),
            "is" => self.is(rest),
            "clock" => Ok(vec![print::time(self.world().now())]),
            "network" => Ok(print::tally(&self.world().tally())),
            "trace" => Ok(vec![format!("{:016x}", self.world().trace())]),
            "disquiet" => {
                let stage = &*self.stage();
                Ok(disquiet(&stage.world).iter().chain(&stage.unsettled()).map(ToString::to_string).collect())
            }
            "members" | "events" | "notices" | "counters" | "health" | "phase" | "shared" | "keys" => {
                self.show(verb, rest)
            }
            _ => Err("no such command".to_owned()),
        };
        let broken = self.stage.as_ref().and_then(|stage| stage.world.observer.0.found().first());
        assert!(broken.is_none(), "> {command}\n{}", broken.map(ToString::to_string).unwrap_or_default());
        printed.unwrap_or_else(|error| panic!("> {command}\n{error}"))
    }

    fn world(&mut self) -> &mut World {
        &mut self.stage().world
    }

    fn stage(&mut self) -> &mut Stage {
        self.stage.get_or_insert_with(|| Stage::new(self.seed, Checks::default()))
    }

    fn set_up(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let value = rest.first().ok_or("a value is missing")?;
        match verb {
            "seed" => self.seed = value.parse().map_err(|_| "not a number")?,
            "cluster" => self.cluster = Some((*value).to_owned()),
            "profile" => self.config = Config::new(Profile::from_name(value).ok_or("no such profile")?),
            "set" => rest.iter().try_for_each(|pair| set_field(&mut self.config, pair))?,
            _ => {
                let limits = self.limits.get_or_insert_with(|| Limits::for_members(64));
                rest.iter().try_for_each(|pair| set_limit(limits, pair))?;
            }
        }
        Ok(vec![])
    }

    /// Configures the simulated network: latency and loss of links, the MTU, and the bandwidth of hosts.
    fn lay(&mut self, verb: &str, rest: &[&str]) -> Printed {
        match (verb, rest) {
            ("link", options) => {
                let mut link = self.world().network.everywhere();
                options.iter().try_for_each(|pair| set_link(&mut link, pair))?;
                self.world().network.set_all(link);
            }
            ("zones", [from, to, options @ ..]) => {
                let mut link = self.world().network.everywhere();
                options.iter().try_for_each(|pair| set_link(&mut link, pair))?;
                let [from, to] = [*from, *to].map(|name| if name == "none" { "" } else { name });
                self.world().network.set_zones(from, to, link);
            }
            ("way", [_, _, options @ ..]) => {
                let (from, to) = (self.host(rest, 0)?, self.host(rest, 1)?);
                let mut link = self.world().network.everywhere();
                options.iter().try_for_each(|pair| set_link(&mut link, pair))?;
                self.world().network.set_link(from, to, link);
            }
            ("mtu", [mtu]) => {
                let mtu = unless_none(mtu)?;
                self.world().network.set_mtu(mtu.map(|mtu| mtu as usize));
            }
            ("cable", [_, speed]) => {
                let (host, speed) = (self.host(rest, 0)?, unless_none(speed)?);
                // Up to half a second of traffic can wait in the queue of a host's network cable.
                let cable = speed.map(|speed| Cable { bytes_per_second: speed, queue_bytes: speed / 2 });
                self.world().set_cable(host, cable);
            }
            _ => return Err("a word is missing".to_owned()),
        }
        Ok(vec![])
    }

    /// Cuts links between hosts, heals them, and holds datagrams back.
    fn disturb(&mut self, verb: &str, rest: &[&str]) -> Printed {
        match verb {
            "heal" => self.world().network.heal(),
            "cut" => {
                let (from, to) = (self.host(rest, 0)?, self.host(rest, 1)?);
                self.world().network.cut(from, to);
            }
            "hold" => {
                let named = |name| Kind::ALL.iter().find(|kind| kind.name() == name).copied().ok_or("no such kind");
                let kinds = rest.first().ok_or("which kinds?")?.split(',').map(named).collect::<Result<Vec<_>, _>>()?;
                let from = self.host(rest, 1)?;
                let held = move |p: &bruit_sim::Passing<'_>| p.from == from && kinds.iter().any(|kind| p.has(*kind));
                self.world().meddle(Some(Box::new(move |p| if held(p) { Fate::Hold } else { Fate::Pass })));
            }
            "release" => {
                self.world().meddle(None);
                _ = self.world().release();
            }
            _ => {
                let sides: Vec<Vec<HostId>> = rest.iter().map(|names| self.list(names)).collect::<Result<_, _>>()?;
                let sides: Vec<&[HostId]> = sides.iter().map(Vec::as_slice).collect();
                self.world().network.partition(&sides);
            }
        }
        Ok(vec![])
    }

    /// Disturbs one host: pauses its process or takes its CPU time, changes its clock, or sends it an invalid datagram.
    fn befall(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let what = rest.get(1).copied();
        match verb {
            "pause" => self.world().pause(host),
            "block" => self.world().block(host),
            "resume" => self.world().resume(host),
            "starve" => {
                let late = latency(what.ok_or("how late?")?)?;
                self.world().starve(host, late);
            }
            "throttle" => {
                let runs = span(what.ok_or("for how long does it run?")?)?;
                self.world().throttle(host, runs);
            }
            "step" => {
                let seconds = what.and_then(|text| text.parse().ok()).ok_or("by how many seconds?")?;
                self.world().step_wall_clock(host, seconds);
            }
            _ => {
                let reason =
                    DropReason::ALL.iter().find(|reason| Some(reason.name()) == what).ok_or("no such reason")?;
                let node = self.world().node(host).ok_or("it is down")?;
                let all = junk(node, *reason);
                all.iter().for_each(|bytes| self.world().inject(JUNK_FROM, host, bytes));
            }
        }
        Ok(vec![])
    }

    fn start(&mut self, rest: &[&str]) -> Printed {
        let names = rest.first().ok_or("whom?")?;
        // All hosts need an address before the first one starts, because each can have the others as seeds.
        let at = if rest.contains(&"foreign") { after(rest, "at") } else { None };
        let addrs: Vec<SocketAddr> =
            names.split(',').map(|name| self.addr(at.unwrap_or(name))).collect::<Result<_, _>>()?;
        let seeds = self.seeds(rest)?;
        for (name, addr) in names.split(',').zip(addrs) {
            if self.hosts.contains_key(name) {
                return Err(format!("{name} was started before; restart it"));
            }
            let limits = self.limits.clone().unwrap_or_else(|| Limits::for_members(64));
            let params = Params::new(&self.config, &limits).and_then(|params| self.features.apply(params));
            let params = params.map_err(|e| e.to_string())?;
            let mut spec = Spec::new(after(rest, "name").unwrap_or(name), params);
            spec.addr = Some(match after(rest, "at") {
                Some(text) => self.addr(text)?,
                None => addr,
            });
            if let Some(cluster) = &self.cluster {
                spec.cluster.clone_from(cluster);
            }
            spec.zone = after(rest, "zone").unwrap_or_default().to_owned();
            let others: Vec<SocketAddr> = seeds.iter().copied().filter(|seed| Some(*seed) != spec.addr).collect();
            spec.tags.extend(rest.contains(&"voter").then(|| (VOTER_TAG.0.to_owned(), VOTER_TAG.1.to_owned())));
            let started = match after(rest, "clone").map(|of| self.host(&[of], 0)).transpose()? {
                Some(of) => self.world().start_clone(&spec, features::build(rest)?, &others, of),
                None => self.world().start_build(&spec, features::build(rest)?, &others),
            };
            let host = started.map_err(|e| e.to_string())?;
            if rest.contains(&"foreign") {
                self.stage().note_foreign(host);
            }
            self.hosts.insert(name.to_owned(), host);
        }
        Ok(vec![])
    }

    /// Moves a host to another address, tells a node its address or its seeds, or sets up an address translation.
    fn readdress(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let [first, second] = *rest else { return Err("two words are expected".to_owned()) };
        if verb == "translate" {
            let (addr, host) = (self.addr(first)?, self.host(&[second], 0)?);
            self.world().translate(addr, host);
            return Ok(vec![]);
        }
        let host = self.host(&[first], 0)?;
        match verb {
            "join" => {
                let seeds = second.split(',').map(|name| self.addr(name)).collect::<Result<Vec<_>, _>>()?;
                self.world().join(host, &seeds);
            }
            "move" => {
                let addr = self.addr(second)?;
                self.world().move_to(host, addr);
            }
            _ => {
                let addr = self.addr(second)?;
                self.world().set_addr(host, addr).map_err(|e| e.to_string())?;
            }
        }
        Ok(vec![])
    }

    fn tell(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let refused = match verb {
            "crash" if rest.get(1) == Some(&"silent") => {
                self.world().crash(host, Death::Silent);
                Ok(())
            }
            "crash" => {
                self.world().crash(host, Death::Refusing);
                Ok(())
            }
            "restart" => {
                let at = after(rest, "at").map(|text| self.addr(text)).transpose()?;
                let seeds = self.seeds(rest)?;
                self.world().restart(host, at, &seeds).map_err(|e| e.to_string())?;
                Ok(())
            }
            "leave" => self.world().leave(host),
            _ => {
                let member = NodeId::from_name(rest.get(1).ok_or("which member?")?);
                self.world().remove(host, member)
            }
        };
        Ok(refused.err().map(|refusal| format!("refused: {refusal}")).into_iter().collect())
    }

    /// Lets a node watch all keys.
    fn watch(&mut self, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        self.world().watch(host, b"").map(|()| vec![]).map_err(|refusal| refusal.to_string())
    }

    /// Publishes rumors or subscribes to them.
    fn speak(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let (host, how) = (self.host(rest, 0)?, rest.get(1).copied());
        if verb == "subscribe" {
            let order = match how {
                Some("arrival") => Order::Arrival,
                Some("origin") => Order::Origin,
                _ => return Err("in which order?".to_owned()),
            };
            let refused = self.world().subscribe(host, None, order);
            return Ok(refused.err().map(|refusal| format!("refused: {refusal}")).into_iter().collect());
        }
        let class = class_named(how.unwrap_or_default())?;
        let count = number(rest.get(2).unwrap_or(&"1"))?;
        for n in 0..u8::try_from(count).map_err(|_| "too many at once")? {
            let payload = &[n; 255][..usize::from(n)];
            let publication = Publication { topic: Topic::new("swarm"), class, payload };
            if let Err(refusal) = self.world().publish(host, publication) {
                return Ok(vec![format!("refused: {refusal}")]);
            }
        }
        Ok(vec![])
    }

    /// Writes keys that belong to one node. Ignores writes that the node refuses.
    fn write(&mut self, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let [_, how, class, key, count, first] = rest else { return Err("a word is missing".to_owned()) };
        let (class, count, first) = (class_named(class)?, number(count)?, number(first)?);
        let (durable, ttl, there) = match *how {
            "ephemeral" => (false, None, true),
            "durable" => (true, None, true),
            "removed" => (true, None, false),
            time => (false, Some(span(time)?), true),
        };
        let letter = key.trim_end_matches(|c: char| c.is_ascii_digit());
        let nth = number(&key[letter.len()..])?;
        let limits = self.world().node(host).map(|node| node.params().limits().clone()).unwrap_or_default();
        for n in 0..count {
            let (key, value) = (format!("{letter}{}", nth + n), value_within((first + n) as u16, &limits));
            let value = there.then_some(value.as_bytes());
            let _taken = self.world().write(host, Write { key: key.as_bytes(), value, class, durable, ttl });
        }
        Ok(vec![])
    }

    /// Writes a key that all members may write. Ignores the write if the node refuses it.
    fn share(&mut self, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        let [_, class, key, rule, op, text, options @ ..] = rest else { return Err("a word is missing".to_owned()) };
        let text = format!("{text}{}", ".".repeat(after(options, "dots").map_or(Ok(0), number)? as usize));
        let rule = MergeRule::ALL.iter().find(|known| known.name() == *rule).copied().ok_or("no such rule")?;
        let op = match *op {
            "set" => SharedOp::Set(text.as_bytes()),
            "unset" => SharedOp::Unset,
            "add" => SharedOp::Add(text.parse().map_err(|_| "how much?")?),
            "insert" => SharedOp::Insert(text.as_bytes()),
            "remove" => SharedOp::Remove(text.as_bytes()),
            _ => return Err("what is done?".to_owned()),
        };
        let wall_ms = self.world().wall_clock_ms(host);
        let write = SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class: class_named(class)?, wall_ms };
        let _taken = match after(options, "ttl") {
            Some(ttl) => self.world().write_shared_with_ttl(host, &write, span(ttl)?),
            None => self.world().write_shared(host, write),
        };
        Ok(vec![])
    }

    fn until(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let limit = span(after(rest, "within").ok_or("until when? say: within TIME")?)?;
        let took = match *rest {
            ["agree", ..] => self.world().run_until(limit, |w| all_agree(w, |node| node.membership_fingerprint())),
            ["quiet", ..] => self.world().run_until(limit, |w| disquiet(w).is_empty()),
            ["all-see", n, "up", ..] => {
                let n: usize = n.parse().map_err(|_| "how many?")?;
                self.world().run_until(limit, |w| w.all_see(n))
            }
            ["all-see", name, state, ..] => {
                let (id, state) = (NodeId::from_name(name), print::state_named(state)?);
                self.world().run_until(limit, |w| {
                    w.running().all(|(host, node)| node.me().id == id || w.sees(host, id) == state)
                })
            }
            [_, "sees", name, state, ..] => {
                let host = self.host(rest, 0)?;
                let (id, state) = (NodeId::from_name(name), print::state_named(state)?);
                self.world().run_until(limit, |w| w.sees(host, id) == state)
            }
            _ => return Err("no such condition".to_owned()),
        };
        Ok(match took {
            Some(_) if verb == "await" => vec![],
            Some(span) => vec![format!("after {}", print::span(span))],
            None => vec![format!("NOT within {}", print::span(limit))],
        })
    }

    fn show(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        if verb == "events" {
            return Ok(self.new_events(host));
        }
        if verb == "notices" {
            let lines: Vec<String> =
                self.world().notices(host).map(|(at, notice)| print::notice(at, &notice)).collect();
            return Ok(if lines.is_empty() { vec!["nothing".to_owned()] } else { lines });
        }
        let Some(node) = self.world().node(host) else {
            return Ok(vec!["down".to_owned()]);
        };
        match verb {
            "members" => Ok(print::members(node)),
            "shared" => Ok(vec![print::shared(node, rest.get(1).ok_or("which key?")?)]),
            "keys" => Ok(print::keys(node)),
            "health" => Ok(vec![node.health().to_string()]),
            "phase" => Ok(vec![format!("{:?}", node.phase()).to_lowercase()]),
            _ => print::counters(node.counters(), rest.get(1).ok_or("which counters?")?),
        }
    }

    fn new_events(&mut self, host: HostId) -> Vec<String> {
        let seen = self.printed.get(&host).copied().unwrap_or(0);
        let world = self.world();
        let forgotten = world.events_forgotten(host);
        let skip = seen.saturating_sub(forgotten) as usize;
        let lines: Vec<String> = world.events(host).skip(skip).map(|(at, event)| print::event(at, &event)).collect();
        self.printed.insert(host, seen.max(forgotten) + lines.len() as u64);
        if lines.is_empty() { vec!["nothing".to_owned()] } else { lines }
    }

    fn host(&self, words: &[&str], at: usize) -> Result<HostId, String> {
        let name = words.get(at).ok_or("a host is missing")?;
        self.hosts.get(*name).copied().ok_or_else(|| format!("{name} was never started"))
    }

    fn list(&self, names: &str) -> Result<Vec<HostId>, String> {
        names.split(',').map(|name| self.host(&[name], 0)).collect()
    }

    fn seeds(&mut self, rest: &[&str]) -> Result<Vec<SocketAddr>, String> {
        after(rest, "join").map_or(Ok(vec![]), |names| names.split(',').map(|name| self.addr(name)).collect())
    }

    fn addr(&mut self, text: &str) -> Result<SocketAddr, String> {
        if let Ok(addr) = text.parse() {
            return Ok(addr);
        }
        if let Some(host) = self.hosts.get(text) {
            return self.stage.as_ref().map(|stage| stage.world.addr(*host)).ok_or_else(|| "no world yet".to_owned());
        }
        let next = u8::try_from(self.addrs.len() + 1).map_err(|_| "too many hosts for a script")?;
        Ok(*self.addrs.entry(text.to_owned()).or_insert_with(|| ([10, 0, 0, next], 4_100).into()))
    }

    fn span(&self, words: &[&str], at: usize) -> Result<Span, String> {
        span(words.get(at).ok_or("how long?")?)
    }
}

fn class_named(name: &str) -> Result<Class, String> {
    Class::ALL.iter().find(|class| class.name() == name).copied().ok_or_else(|| "of which class?".to_owned())
}

/// Returns the word that follows the word `key`.
fn after<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.iter().position(|word| *word == key).and_then(|at| words.get(at + 1)).copied()
}

fn span(text: &str) -> Result<Span, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(|| format!("{text} has no unit"))?;
    let n: u64 = text[..digits].parse().map_err(|_| format!("{text} has no number"))?;
    match &text[digits..] {
        "ns" => Ok(Span::nanos(n)),
        "us" => Ok(Span::micros(n)),
        "ms" => Ok(Span::millis(n)),
        "s" => Ok(Span::secs(n)),
        "min" => Ok(Span::secs(n * 60)),
        "h" => Ok(Span::secs(n * 3_600)),
        unit => Err(format!("{unit} is no unit of time")),
    }
}

fn pair(text: &str) -> Result<(&str, &str), String> {
    text.split_once('=').ok_or_else(|| format!("{text} is not NAME=VALUE"))
}

fn number(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("{text} is not a number"))
}

fn set_field(config: &mut Config, text: &str) -> Result<(), String> {
    let (name, value) = pair(text)?;
    let time = |field: &mut Duration| span(value).map(|s| *field = s.into());
    match name {
        "probe_interval" => time(&mut config.probe_interval),
        "gossip_interval" => time(&mut config.gossip_interval),
        "pause_to_forgive" => time(&mut config.pause_to_forgive),
        "down_retention" => time(&mut config.down_retention),
        "revive_interval" => time(&mut config.revive_interval),
        "cold_start_wait" => time(&mut config.cold_start_wait),
        "tombstone_retention" => time(&mut config.tombstone_retention),
        "rumor_retention" => time(&mut config.rumor_retention),
        "rumor_start" => {
            config.rumor_start = match value {
                "now" => RumorStart::Now,
                "retained" => RumorStart::Retained,
                _ => return Err("now or retained?".to_owned()),
            };
            Ok(())
        }
        "kernel_evidence" => value.parse().map(|b| config.kernel_evidence = b).map_err(|_| "yes or no?".to_owned()),
        "helper_nacks" => value.parse().map(|b| config.helper_nacks = b).map_err(|_| "yes or no?".to_owned()),
        "state_mode" => Mode::from_name(value).map(|m| config.state_mode = m).ok_or("no such mode".to_owned()),
        "helpers" => number(value).map(|n| config.helpers = n),
        "max_datagram" => number(value).map(|n| config.max_datagram = n),
        "fanout" => number(value).map(|n| config.fanout = n),
        "confirmations" => number(value).map(|n| config.confirmations = n),
        "datagrams_per_second" => number(value).map(|n| config.datagrams_per_second = n),
        "bytes_per_second" => number(value).map(|n| config.bytes_per_second = n),
        "eager_per_second" => number(value).map(|n| config.eager_per_second = n),
        "strangers_per_second" => number(value).map(|n| config.strangers_per_second = n),
        "repair_per_second" => number(value).map(|n| config.repair_per_second = n),
        _ => Err(format!("{name} cannot be set by a script yet")),
    }
}

fn set_limit(limits: &mut Limits, text: &str) -> Result<(), String> {
    let (name, value) = pair(text)?;
    let n = number(value)?;
    match name {
        "members" => limits.members = n,
        "probes" => limits.probes = n,
        "relays" => limits.relays = n,
        "events" => limits.events = n,
        "suspects" => limits.suspects = n,
        "outbox" => limits.outbox = n,
        "seeds" => limits.seeds = n,
        "book" => limits.book = n,
        "origins" => limits.origins = n,
        "rumors" => limits.rumors = n,
        "rumor_window" => limits.rumor_window = n,
        "rumor_bytes" => limits.rumor_bytes = n,
        "state_owners" => limits.state_owners = n,
        "state_keys" => limits.state_keys = n,
        "state_value" => limits.state_value = n,
        "state_bytes" => limits.state_bytes = n,
        _ => return Err(format!("{name} cannot be limited by a script yet")),
    }
    Ok(())
}

fn set_link(link: &mut Link, text: &str) -> Result<(), String> {
    let (name, value) = pair(text)?;
    match name {
        "latency" => link.latency = latency(value)?,
        "loss" => link.loss_permille = number(value)?,
        "duplicate" => link.duplicate_permille = number(value)?,
        "reorder" => link.reorder_permille = number(value)?,
        "reorder_by" => link.reorder_by = span(value)?,
        _ => return Err(format!("a link has no {name}")),
    }
    Ok(())
}

/// Parses a latency: a time, a range of times, or a median and its spread (the deviation of the logarithm, in
/// thousandths).
fn latency(text: &str) -> Result<Latency, String> {
    if let Some((least, most)) = text.split_once("..") {
        return Ok(Latency::Uniform(span(least)?, span(most)?));
    }
    match text.split_once('~') {
        Some((median, sigma)) => Ok(Latency::LogNormal { median: span(median)?, sigma_permille: number(sigma)? }),
        None => Ok(Latency::Constant(span(text)?)),
    }
}

fn unless_none(text: &str) -> Result<Option<u32>, String> {
    if text == "none" { Ok(None) } else { number(text).map(Some) }
}
