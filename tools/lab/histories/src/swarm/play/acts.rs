//! Plays the actions of a plan.

use std::net::SocketAddr;

use bruit::{Class, DropReason, MergeRule, Publication, SharedOp, SharedWrite, Span, Topic, Write};
use bruit_sim::{Cable, Death, HostId, Latency};

use super::{Player, ProcessState, join_option, names};
use crate::swarm::forge::NOBODY;
use crate::swarm::script::time;
use crate::swarm::{Act, Deed, SharedDeed, junk, value_within};

impl Player<'_> {
    /// Performs an action. Returns `None` if the action is impossible at present, such as the crash of a node that is
    /// down.
    pub(super) fn act(&mut self, act: Act) -> Option<()> {
        match act {
            Act::Crash(number, death) => self.crash(number, death),
            Act::Restart(number, moved) => self.restart(number, moved),
            Act::Pause(number) => self.pause(number),
            Act::Resume(number) => self.resume(number),
            Act::Starve(number, most) => self.starve(number, most),
            Act::Throttle(number, runs) => self.throttle(number, runs),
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
    }

    pub(super) fn crash(&mut self, number: u32, death: Death) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.stage.world.crash(host, death);
        self.set_state(number, ProcessState::Down);
        let how = match death {
            Death::Silent => " silent",
            Death::Refusing => "",
        };
        self.script.push_command(&format!("crash n{number}{how}"));
        Some(())
    }

    pub(super) fn restart(&mut self, number: u32, moved: Option<u8>) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Down]).filter(|_| !self.retired.contains(&number))?;
        if self.foreign.iter().any(|other| self.stage.world.addr(*other) == self.stage.world.addr(host)) {
            self.end_other_cluster();
        }
        let seeds = self.seeds(number);
        self.used_as_seeds.extend(&seeds);
        let addr = moved.map(|n| SocketAddr::from(([10, 5, 5, n], 4_100)));
        self.moves += u32::from(moved.is_some());
        let addrs = self.addresses(&seeds);
        self.stage.world.restart(host, addr, &addrs).expect("a good name");
        self.set_state(number, ProcessState::Up);
        let at = addr.map_or_else(String::new, |addr| format!(" at {addr}"));
        self.script.push_command(&format!("restart n{number}{at}{}", join_option(&seeds)));
        self.subscribe(number, host);
        self.note_out_of_reach(number);
        Some(())
    }

    fn pause(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.stage.world.pause(host);
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("pause n{number}"));
        Some(())
    }

    pub(super) fn block(&mut self, number: u32) -> Option<()> {
        self.stage.world.block(self.host_if(number, &[ProcessState::Up])?);
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("block n{number}"));
        Some(())
    }

    pub(super) fn resume(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Hindered])?;
        self.stage.world.resume(host);
        self.set_state(number, ProcessState::Up);
        self.script.push_command(&format!("resume n{number}"));
        Some(())
    }

    fn starve(&mut self, number: u32, most: Span) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        self.stage.world.starve(host, Latency::Uniform(Span::ZERO, most));
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("starve n{number} 0s..{}", time(most)));
        Some(())
    }

    fn throttle(&mut self, number: u32, runs: Span) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        self.stage.world.throttle(host, runs);
        self.set_state(number, ProcessState::Hindered);
        self.script.push_command(&format!("throttle n{number} {}", time(runs)));
        Some(())
    }

    pub(super) fn cut(&mut self, from: u32, to: u32) -> Option<()> {
        let (sender, receiver) = (self.host(from)?, self.host(to).filter(|_| from != to)?);
        self.stage.world.network.cut(sender, receiver);
        self.script.push_command(&format!("cut n{from} n{to}"));
        Some(())
    }

    fn partition(&mut self, set: u64) -> Option<()> {
        let is_in_set = |number: &u32| set >> (number % 64) & 1 == 1;
        let side: Vec<u32> = self.hosts.keys().copied().filter(is_in_set).collect();
        self.separate(&side)
    }

    /// Separates some hosts from all others.
    pub(super) fn separate(&mut self, side: &[u32]) -> Option<()> {
        let hosts: Vec<HostId> = side.iter().filter_map(|number| self.host(*number)).collect();
        (!hosts.is_empty()).then_some(())?;
        self.stage.world.network.partition(&[&hosts]);
        self.script.push_command(&format!("partition {}", names(side)));
        Some(())
    }

    pub(super) fn heal(&mut self) {
        self.stage.world.network.heal();
        self.script.push_command("heal");
    }

    pub(super) fn set_mtu(&mut self, mtu: Option<u32>) {
        self.stage.world.network.set_mtu(mtu.map(|mtu| mtu as usize));
        self.script.push_command(&mtu.map_or_else(|| "mtu none".to_owned(), |mtu| format!("mtu {mtu}")));
    }

    pub(super) fn set_cable(&mut self, number: u32, bytes_per_second: Option<u32>) -> Option<()> {
        let host = self.host(number)?;
        self.stage.world.set_cable(host, bytes_per_second.map(cable));
        self.limited_uplinks.insert(number);
        let speed = bytes_per_second.map_or_else(|| "none".to_owned(), |speed| speed.to_string());
        self.script.push_command(&format!("cable n{number} {speed}"));
        Some(())
    }

    pub(super) fn leave(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        self.stage.world.leave(host).ok()?;
        self.set_state(number, ProcessState::Down);
        self.script.push_command(&format!("leave n{number}"));
        Some(())
    }

    pub(super) fn remove(&mut self, by: u32, member: u32) -> Option<()> {
        let (host, member) = (self.host_if(by, &[ProcessState::Up])?, self.host(member)?);
        let name = self.stage.world.name(member).to_owned();
        self.stage.world.remove(host, self.stage.world.id(member)).ok()?;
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
                self.stage
                    .world
                    .publish(host, Publication { topic, class, payload: &[*n; 255][..usize::from(*n)] })
                    .is_ok()
            })
            .count();
        // A refused publication may have evicted rumors, so the script repeats it too.
        let tried = (accepted + 1).min(count.into());
        self.script.push_command(&format!("publish n{number} {} {tried}", class.name()));
        (accepted > 0).then_some(())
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
            accepted += u32::from(
                self.stage.world.write(host, Write { key: key.as_bytes(), value, class, durable, ttl }).is_ok(),
            );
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
        let wall_ms = self.stage.world.wall_clock_ms(host);
        let write = SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class, wall_ms };
        let accepted = self.stage.world.write_shared(host, write);
        self.script.push_command(&format!("share n{number} {} {key} {} {verb} {text}", class.name(), rule.name()));
        accepted.ok()?;
        if let Some(values) = &mut self.orderly {
            values.note_write(&key, rule, deed);
        }
        Some(())
    }

    fn step_wall_clock(&mut self, number: u32, by_s: i64) -> Option<()> {
        let host = self.host(number)?;
        self.stage.world.step_wall_clock(host, by_s);
        self.script.push_command(&format!("step n{number} {by_s}"));
        Some(())
    }

    fn inject_junk(&mut self, number: u32, reason: DropReason) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Up])?;
        let all = junk(self.stage.world.node(host)?, reason);
        all.first()?;
        all.iter().for_each(|bytes| self.stage.world.inject(NOBODY, host, bytes));
        self.script.push_command(&format!("junk n{number} {}", reason.name()));
        Some(())
    }
}

/// Returns an uplink whose queue holds as many bytes as the cable transmits in half a second.
const fn cable(bytes_per_second: u32) -> Cable {
    Cable { bytes_per_second, queue_bytes: bytes_per_second / 2 }
}
