//! The commands of scripts that change the cluster.

use bruit::wire::Kind;
use bruit::{Class, DropReason, MergeRule, NodeId, Order, Publication, SharedOp, SharedWrite, Topic, Write};
use bruit_sim::{Cable, Death, Fate, HostId, Link, Passing};

use super::words::{after, assign, build, keyring, latency, link_fields, named, number, span, unless_none, voters};
use super::{Interpreter, Outcome};
use crate::check::Checks;
use crate::swarm::deed::value_within;
use crate::swarm::{Chore, JUNK_FROM, Load, junk};

impl Interpreter {
    /// Runs any command.
    pub(super) fn command(&mut self, words: &[&str]) -> Result<Outcome, String> {
        match *words {
            ["seed", seed] if !self.has_begun => *self = Self::new(number(seed)?, Checks::default()),
            ["check", "undisturbed"] if self.hosts.is_empty() => {
                let checks = &mut self.stage.world.observer.0;
                *checks = core::mem::take(checks).undisturbed();
            }
            ["check", "promises"] => self.stage.check_promises(),
            ["profile" | "set" | "limits" | "cluster" | "down-after" | "fence", ..] | ["keyfile", _] => {
                self.settings.change(words)?;
            }
            ["link" | "zones" | "way" | "mtu" | "cut" | "partition" | "heal" | "hold" | "release", ..] => {
                self.change_network(words)?;
            }
            ["start", names, ref options @ ..] => self.start(names, options)?,
            ["voters", count] => self.stage.declare_voters(&voters(count)?),
            ["keyfile", keys, host] => self.stage.world.set_key_file(self.host(host)?, keyring(keys)?),
            ["translate", addr, host] => {
                let addr = self.addr(addr);
                self.stage.world.translate(addr, self.host(host)?);
            }
            ["run", time] => self.stage.run_for(span(time)?),
            ["until" | "await" | "raised" | "clock" | "network" | "trace" | "disquiet", ..] => {
                return Ok(Outcome { lines: self.query(words)?, ..Outcome::default() });
            }
            [verb, host, ref rest @ ..] => return self.command_for(self.host(host)?, verb, rest),
            _ => return Err("no such command".to_owned()),
        }
        Ok(Outcome::default())
    }

    fn change_network(&mut self, words: &[&str]) -> Result<(), String> {
        match *words {
            ["link", ref options @ ..] => {
                let link = self.link(options)?;
                self.stage.world.network.set_all(link);
            }
            ["zones", from, to, ref options @ ..] => {
                let [from, to] = [from, to].map(|name| if name == "none" { "" } else { name });
                let link = self.link(options)?;
                self.stage.world.network.set_zones(from, to, link);
            }
            ["way", from, to, ref options @ ..] => {
                let (from, to, link) = (self.host(from)?, self.host(to)?, self.link(options)?);
                self.stage.world.network.set_link(from, to, link);
            }
            ["mtu", mtu] => self.stage.world.network.set_mtu(unless_none(mtu, number)?),
            ["cut", from, to] => self.stage.world.network.cut(self.host(from)?, self.host(to)?),
            ["partition", ref sides @ ..] => {
                let hosts = |side: &&str| side.split(',').map(|name| self.host(name)).collect();
                let sides: Vec<Vec<HostId>> = sides.iter().map(hosts).collect::<Result<_, String>>()?;
                self.stage.world.network.partition(&Vec::from_iter(sides.iter().map(Vec::as_slice)));
            }
            ["heal"] => self.stage.world.network.heal(),
            ["hold", kinds, from] => self.hold(kinds, self.host(from)?)?,
            ["release"] => {
                self.stage.world.meddle(None);
                self.stage.world.release();
            }
            _ => return Err("these words do not fit the command".to_owned()),
        }
        Ok(())
    }

    /// Returns the link that all hosts have by default, changed by some options.
    fn link(&self, options: &[&str]) -> Result<Link, String> {
        let mut link = self.stage.world.network.everywhere();
        assign(&mut link_fields(&mut link), options)?;
        Ok(link)
    }

    /// Holds back the datagrams of a host that have one of these kinds of sections.
    fn hold(&mut self, kinds: &str, from: HostId) -> Result<(), String> {
        let kinds = kinds.split(',').map(|name| named(Kind::ALL, Kind::name, name)).collect::<Result<Vec<_>, _>>()?;
        self.stage.world.meddle(Some(Box::new(move |passing: &Passing<'_>| {
            let is_held = passing.from == from && kinds.iter().any(|kind| passing.has(*kind));
            if is_held { Fate::Hold } else { Fate::Pass }
        })));
        Ok(())
    }

    fn start(&mut self, names: &str, options: &[&str]) -> Result<(), String> {
        let (at, is_foreign) = (after(options, "at"), options.contains(&"foreign"));
        // All hosts need an address before the first one starts, because each can have the others as seeds. A host of
        // another cluster takes none from the series.
        if !is_foreign {
            self.addr_list(names);
        }
        let seeds = self.addr_list(after(options, "join").unwrap_or_default());
        for name in names.split(',') {
            if self.hosts.contains_key(name) {
                return Err(format!("{name} was started before; restart it"));
            }
            let addr = self.addr(at.unwrap_or(name));
            let spec = self.settings.spec(name, addr, options)?;
            let others = Vec::from_iter(seeds.iter().copied().filter(|seed| *seed != addr));
            let started = match after(options, "clone") {
                Some(of) => self.stage.world.start_clone(&spec, build(options)?, &others, self.host(of)?),
                None => self.stage.world.start_build(&spec, build(options)?, &others),
            };
            let host = started.map_err(|error| error.to_string())?;
            if is_foreign {
                self.stage.note_foreign(host);
            }
            self.hosts.insert(name.to_owned(), host);
        }
        Ok(())
    }

    /// Runs a command whose second word is a host. These are the ones that cannot be refused.
    fn command_for(&mut self, host: HostId, verb: &str, rest: &[&str]) -> Result<Outcome, String> {
        let world = &mut self.stage.world;
        match (verb, rest) {
            ("crash", []) => world.crash(host, Death::Refusing),
            ("crash", ["silent"]) => world.crash(host, Death::Silent),
            ("restart", options) => {
                let at = after(options, "at").map(|text| self.addr(text));
                let seeds = self.addr_list(after(options, "join").unwrap_or_default());
                self.stage.world.restart(host, at, &seeds).map_err(|error| error.to_string())?;
            }
            ("pause", []) => world.pause(host),
            ("block", []) => world.block(host),
            ("resume", []) => world.resume(host),
            ("starve", [delay]) => world.starve(host, latency(delay)?),
            ("throttle", [runs]) => world.throttle(host, span(runs)?),
            ("install", options) => world.install(host, build(options)?),
            ("step", [seconds]) => world.step_wall_clock(host, number(seconds)?),
            ("drift", [gains_ppm]) => world.set_clock_rate(host, number(gains_ppm)?),
            ("cable", [speed]) => world.set_cable(host, unless_none(speed, number)?.map(cable)),
            ("join", [] | [_]) => {
                let seeds = self.addr_list(rest.first().unwrap_or(&""));
                self.stage.world.join(host, &seeds);
            }
            ("move", [to]) => {
                let addr = self.addr(to);
                self.stage.world.move_to(host, addr);
            }
            ("advertise", [addr]) => {
                let addr = self.addr(addr);
                self.stage.world.set_addr(host, addr).map_err(|error| error.to_string())?;
            }
            ("disk", ["full"]) => world.set_disk_full(host, true),
            ("disk", ["free"]) => world.set_disk_full(host, false),
            ("disk", ["back-up"]) => world.back_up(host),
            ("disk", ["read-error", file @ ("a" | "b")]) => world.fail_next_read(host, *file == "b"),
            ("trust-disks", []) => self.stage.trust_disks(host),
            ("hand-over", [within]) => world.hand_over(host, span(within)?),
            ("retag", [value]) => self.stage.retag(host, value),
            ("traffic", [kind @ .., every, count]) => {
                self.stage.add_traffic(host, load(kind)?, span(every)?, number(count)?);
            }
            _ => return self.attempt(host, verb, rest),
        }
        Ok(Outcome::default())
    }

    /// Runs a command for a host that can be in vain.
    fn attempt(&mut self, host: HostId, verb: &str, rest: &[&str]) -> Result<Outcome, String> {
        let world = &mut self.stage.world;
        Ok(match (verb, rest) {
            ("leave", []) => Outcome::of(world.leave(host)),
            ("remove", [member]) => Outcome::of(world.remove(host, NodeId::from_name(member))),
            ("remove-zone", [zone]) => Outcome::of(world.remove_zone(host, zone)),
            ("remove-missing", []) => Outcome::of(world.remove_missing(host)),
            ("force-voters-gone", []) => Outcome::of(world.force_voters_gone(host)),
            ("watch", []) => Outcome::of(world.watch(host, b"")),
            ("subscribe", ["arrival"]) => Outcome::of(world.subscribe(host, None, Order::Arrival)),
            ("subscribe", ["origin"]) => Outcome::of(world.subscribe(host, None, Order::Origin)),
            ("ask-disks", []) => Outcome::of(self.stage.ask_disks(host)),
            ("disk", ["restore"]) => Outcome::unless_done(world.restore_backup(host), "no backup, or it runs"),
            ("disk", ["damage"]) => Outcome::unless_done(world.damage_folder(host), "no two files, or it runs"),
            ("fill", [first, count]) => Outcome::counted(self.stage.fill(host, number(first)?, number(count)?)),
            ("tally", [count]) => Outcome::counted(self.stage.tally(host, number(count)?)),
            ("publish", [urgency]) => self.publish(host, class(urgency)?, 1),
            ("publish", [urgency, count]) => self.publish(host, class(urgency)?, number(count)?),
            ("write", _) => self.write(host, rest)?,
            ("share", _) => self.share(host, rest)?,
            ("junk", [reason]) => {
                let reason = named(DropReason::ALL, DropReason::name, reason)?;
                let all = junk(world.node(host).ok_or("it is down")?, reason);
                all.iter().for_each(|bytes| world.inject(JUNK_FROM, host, bytes));
                Outcome::counted(all.len() as u32)
            }
            _ => Outcome { lines: self.query_host(host, verb, rest)?, ..Outcome::default() },
        })
    }

    /// Publishes up to `count` rumors of different lengths as one burst, until the node refuses one.
    fn publish(&mut self, host: HostId, class: Class, count: u8) -> Outcome {
        self.stage.world.in_one_round(host, |world| {
            for nth in 0..count {
                let payload = &[nth; 255][..nth.into()];
                let published = world.publish(host, Publication { topic: Topic::new("swarm"), class, payload });
                if published.is_err() {
                    return Outcome { is_in_vain: nth == 0, ..Outcome::of(published) };
                }
            }
            Outcome::default()
        })
    }

    /// Writes keys that belong to one node. Prints no refusal.
    fn write(&mut self, host: HostId, words: &[&str]) -> Result<Outcome, String> {
        let [how, urgency, key, count, value] = *words else {
            return Err("five words must follow the host".to_owned());
        };
        let (durable, ttl) = match how {
            "ephemeral" => (false, None),
            "durable" | "removed" => (true, None),
            time => (false, Some(span(time)?)),
        };
        let letters = key.trim_end_matches(|c: char| c.is_ascii_digit());
        let (first_key, first_value): (u32, u32) = (number(&key[letters.len()..])?, number(value)?);
        let (world, class, mut accepted) = (&mut self.stage.world, class(urgency)?, 0);
        let limits = world.node(host).map(|node| node.params().limits().clone()).unwrap_or_default();
        for nth in 0..number::<u32>(count)? {
            let key = format!("{letters}{}", first_key + nth);
            let value = value_within((first_value + nth) as u16, &limits);
            let value = (how != "removed").then_some(value.as_bytes());
            accepted += u32::from(world.write(host, Write { key: key.as_bytes(), value, class, durable, ttl }).is_ok());
        }
        Ok(Outcome::counted(accepted))
    }

    /// Writes a key that all members may write. Prints no refusal.
    fn share(&mut self, host: HostId, words: &[&str]) -> Result<Outcome, String> {
        let [urgency, key, rule, op, argument, ref options @ ..] = *words else {
            return Err("five words must follow the host".to_owned());
        };
        let text = format!("{argument}{}", ".".repeat(after(options, "dots").map_or(Ok(0), number)?));
        let op = match op {
            "set" => SharedOp::Set(text.as_bytes()),
            "unset" => SharedOp::Unset,
            "add" => SharedOp::Add(number(argument)?),
            "insert" => SharedOp::Insert(text.as_bytes()),
            "remove" => SharedOp::Remove(text.as_bytes()),
            _ => return Err(format!("{op} cannot be done to a shared key")),
        };
        let (world, rule) = (&mut self.stage.world, Some(named(MergeRule::ALL, MergeRule::name, rule)?));
        let wall_ms = world.wall_clock_ms(host);
        let write = SharedWrite { key: key.as_bytes(), op, rule, class: class(urgency)?, wall_ms };
        let written = match after(options, "ttl") {
            Some(ttl) => world.write_shared_with_ttl(host, &write, span(ttl)?),
            None => world.write_shared(host, write),
        };
        Ok(Outcome { lines: Vec::new(), ..Outcome::of(written) })
    }
}

fn class(name: &str) -> Result<Class, String> {
    named(Class::ALL, Class::name, name)
}

fn load(words: &[&str]) -> Result<Load, String> {
    Ok(match *words {
        ["rumors", urgency] => Load::Rumors(class(urgency)?),
        ["writes", urgency] => Load::Writes(class(urgency)?),
        ["many-writes", urgency] => Load::ManyWrites(class(urgency)?),
        ["questions"] => Load::Questions,
        [chore] => Load::Churn(named(&Chore::ALL, |(_, name)| name, chore)?.0),
        _ => return Err("no such traffic".to_owned()),
    })
}

/// Returns an uplink whose queue holds as many bytes as the cable transmits in half a second.
const fn cable(bytes_per_second: u32) -> Cable {
    Cable { bytes_per_second, queue_bytes: bytes_per_second / 2 }
}
