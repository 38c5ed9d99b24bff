//! Joins a cluster or founds one, and answers other nodes that want to join.
//!
//! A joining node sends hellos to its seeds. A member answers with a cookie, and with this the node fetches the list of
//! all members (`join_walk`). Only then does it become visible to the others.

use core::net::SocketAddr;

use crate::error::{DropReason, Refusal};
use crate::event::Event;
use crate::id::{Incarnation, NodeId};
use crate::membership::{Capacity, Form, JoinRefusal, JoinTarget, LOCAL_SLOT, LeadsBack, TargetKind};
use crate::node::context::Context;
use crate::node::members::unopened::answers_unreadably;
use crate::node::members::{JoinStep, Members};
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::node::receive::Sender;
use crate::node::timers::Timer;
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::time::{Instant, Span};
use crate::wire::{
    Binding, Cookie, Datagram, Held, Hello, OVERHEAD, RawCookie, RawWhois, SECTION_HEADER, Section, SeedStatus,
};

/// A joining node sends this many rounds of hellos before the interval between the rounds begins to double. A member
/// that was given new seeds sends them about this many rounds of hellos.
const EAGER_ROUNDS: u32 = 10;
/// The longest interval between two rounds of hellos, as a multiple of the first one.
pub(super) const BACKOFF_MAX: u32 = 50;
/// After this many doublings, the interval between two rounds of hellos has reached its maximum.
const DOUBLINGS_MAX: u32 = 6;

const _: () = assert!(BACKOFF_MAX <= 1 << DOUBLINGS_MAX);

/// While no seed answers, the node reports this in notices that become rarer and rarer: the pause after each notice is
/// this many times as long as the node has tried to join so far.
const SILENCE_FACTOR: u32 = 8;
/// The longest time between two notices that no seed answers.
const SILENCE_MAX: Span = Span::secs(3_600);

impl Members {
    /// Sends a hello to an address, if it is a join target: the address of a seed, of another joining node or of a lost
    /// member. All hellos to an address have the same nonce until one of them is answered, because an answer may take
    /// longer than the interval between two hellos.
    pub(in crate::node) fn send_hello(&mut self, cx: &mut Context, addr: SocketAddr) {
        let drawn = cx.rng.next_u64().max(1);
        let Some(target) = self.join.targets.iter_mut().find(|target| target.addr == addr) else { return };
        if target.nonce == 0 {
            target.nonce = drawn;
        }
        let message = Message::Hello { nonce: target.nonce };
        cx.push(Outgoing { to: addr, receiver: Receiver::Stranger(None), message });
    }

    /// Marks a seed as wanted, unless its address leads back to this node. While this node is a member, it sends hellos
    /// to the wanted seeds until a member that is up in its table answers from there.
    fn mark_wanted(&mut self, seed: SocketAddr) {
        self.join
            .targets
            .iter_mut()
            .filter(|target| target.addr == seed)
            .for_each(|target| target.wanted = !target.leads_back_directly());
    }

    /// Sends hellos to the wanted seeds, while this node is a member. A seed is wanted if it is new, and no member that
    /// this node knows has answered there yet. After `EAGER_ROUNDS` rounds, no seed is wanted any more. All seeds are
    /// still tried in turn, but less often (`reconnect.rs`).
    pub(in crate::node) fn send_hellos_to_wanted(&mut self, cx: &mut Context) {
        let now = cx.now;
        if self.join.walk().is_some() || !self.join.targets.iter().any(|target| target.wanted) {
            return;
        }
        if self.join.hello_rounds >= EAGER_ROUNDS {
            self.join.targets.iter_mut().for_each(|target| target.wanted = false);
            return;
        }
        self.join.hello_rounds += 1;
        for index in 0..cx.params.limits.seeds as usize {
            let addr = self.join.targets.get_mut(index).filter(|target| target.wanted).map(|target| target.addr);
            addr.into_iter().for_each(|addr| self.send_hello(cx, addr));
        }
        cx.arm(Timer::Join, now + cx.params.hello_interval);
    }

    /// Marks the address of a member as wanted again, so that it gets another hello. The member has sent its list of
    /// members, but could not be added to this node's own table.
    ///
    /// The usual reason is that the table holds another instance with the same name and the same generation. This node
    /// has sent the profile of that instance to the member, which then takes a higher generation. So another hello can
    /// succeed.
    pub(in crate::node) fn want_again(&mut self, addr: SocketAddr) {
        if self.join.hello_rounds < EAGER_ROUNDS {
            self.mark_wanted(addr);
        }
    }

    /// Permits at least two more rounds of hellos to wanted seeds. This is called at each attempt to reconnect.
    pub(in crate::node) fn allow_more_hellos(&mut self) {
        self.join.hello_rounds = self.join.hello_rounds.min(EAGER_ROUNDS - 2);
    }

    /// Reports that no join target has answered. The first report comes after about 30 times `hello_interval`, and the
    /// others at growing intervals.
    fn report_silent_seeds(&mut self, cx: &mut Context) {
        let now = cx.now;
        if self.join.targets.iter().any(|target| target.answer.is_some()) {
            return;
        }
        let first = self.join.started_at + cx.params.hello_interval * (3 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        if now >= self.join.silence_notice_at.unwrap_or(first) {
            let waited = now.since(self.join.started_at);
            let is_first = self.join.silence_notice_at.is_none();
            self.join.silence_notice_at = Some(now + (waited * SILENCE_FACTOR).min(SILENCE_MAX));
            if self.join.targets.iter().any(|target| target.other_cluster) {
                if !is_first {
                    // A node of another cluster has answered. This was reported when its datagram arrived, and the flag
                    // prevents further reports. Clear it, so that the next datagram from there is reported again. The
                    // first time, the report is still recent, so the flag stays.
                    self.join.targets.iter_mut().for_each(|target| target.other_cluster = false);
                }
                return;
            }
            cx.notify(Notice::NoSeedAnswers { asked: self.join.targets.len(), waited });
        }
    }

    /// Handles a datagram with the label of another cluster.
    ///
    /// If its sender wants to join, this node answers with the label of its own cluster. The sender cannot decode the
    /// answer. But it sees that a node of another cluster has answered at this address, and reports that its own label
    /// is probably wrong.
    pub(in crate::node) fn on_other_cluster(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        const ANSWER: usize = OVERHEAD + SECTION_HEADER + size_of::<RawWhois>();
        let header = &datagram.header;
        match cx.phase {
            Phase::Joining => {
                let Some(index) = self.join.targets.index_of(from) else { return };
                let is_new = self
                    .join
                    .targets
                    .get_mut(index)
                    .is_some_and(|target| !core::mem::replace(&mut target.other_cluster, true));
                if is_new {
                    cx.notify(Notice::OtherCluster { at: from });
                }
            }
            // The answer contains no introduction, so two nodes never go on answering each other.
            Phase::Joined
                if header.intro.is_some() && header.receiver.is_none() && datagram.len() >= ANSWER + cx.seal_len() =>
            {
                if cx.admit_stranger(from) {
                    let message = Message::Whois { counter: header.counter };
                    cx.push_answer(Outgoing { to: from, receiver: Receiver::Stranger(None), message });
                }
            }
            Phase::Idle | Phase::Joined | Phase::Leaving | Phase::Left => {}
        }
    }

    /// Sends a hello to the other instance with this node's name.
    fn send_hello_to_namesake(&mut self, cx: &mut Context) {
        if let Some((addr, _)) = self.join.namesake {
            self.send_hello(cx, addr);
        }
    }

    /// Makes a joining node send its next hellos after the shortest interval, and begins to count the rounds again.
    pub(in crate::node) fn send_hellos_soon(&mut self, cx: &mut Context) {
        let now = cx.now;
        self.join.hello_rounds = 0;
        if matches!(self.join.step, JoinStep::Hellos { .. }) {
            cx.arm_earlier(Timer::Join, now + cx.params.hello_interval);
        }
    }

    /// Makes this node wait for the longest interval before it sends the next hellos, for instance because a member has
    /// refused it.
    ///
    /// This node also forgets that other nodes are joining. It founds a cluster with them only after one of them has
    /// answered another hello.
    pub(in crate::node) fn send_hellos_rarely(&mut self, cx: &mut Context) {
        let now = cx.now;
        self.join.note_other_joiner(None);
        self.recall.may_found = false;
        self.join.hello_rounds = EAGER_ROUNDS + DOUBLINGS_MAX;
        cx.arm(Timer::Join, now + cx.params.hello_interval * BACKOFF_MAX);
    }

    /// Whether this node may found a cluster.
    ///
    /// If this node has no seeds, or if all seeds lead directly back to it, it may do so at once. If some of them lead
    /// back through address translation, it must first have waited for `cold_start_wait`.
    ///
    /// Otherwise it must know of other joining nodes, and its id must be the smallest of all. If a seed has answered
    /// that it is a member already, this node may not found a cluster. If some seeds are silent, this node must have
    /// waited for `cold_start_wait`. While any seed leads to other nodes, this node never founds a cluster alone. It
    /// founds none either if members have answered with datagrams for which it has no key, because the cluster exists
    /// then.
    ///
    /// A node that was restored from a snapshot holds the state of its cluster. So it also founds one alone, if no member
    /// answers for a while.
    fn may_found(&self, cx: &Context) -> bool {
        let now = cx.now;
        let answers_count_for = cx.params.hello_interval * (2 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        let mut others = self.join.targets.iter().filter(|target| !target.leads_back_directly()).peekable();
        if others.peek().is_none() {
            return true;
        }
        let waited = now.since(self.join.started_at);
        let long_enough = waited >= cx.params.cold_start_wait;
        let (mut joiners, mut silent, mut translated, mut is_smallest, mut any_member) = (0, 0, 0, true, false);
        for target in others {
            if answers_unreadably(cx, target) {
                return false;
            }
            match target.answer.filter(|(_, at, _)| now.since(*at) <= answers_count_for) {
                Some((id, _, SeedStatus::Joining)) => {
                    joiners += 1;
                    is_smallest &= cx.me.id < id;
                }
                Some((_, _, SeedStatus::Joined | SeedStatus::Full | SeedStatus::Taken)) => any_member = true,
                None if target.kind != TargetKind::Seed => {}
                None if target.leads_back == LeadsBack::No => silent += 1,
                None => translated += 1,
            }
        }
        if !any_member
            && self.founding_wait(cx, silent + translated > 0, is_smallest).is_some_and(|wait| waited >= wait)
        {
            return true;
        }
        if translated > 0 && joiners == 0 && !any_member && silent == 0 {
            // The addresses of all seeds are translated, for instance by a load balancer, and lead back to this node
            // for now. They may lead other joining nodes to this one, so wait for these nodes first.
            return long_enough;
        }
        // Another joining node may become a member of an existing cluster at any moment. So it has to answer another
        // hello before this node founds a cluster with it.
        let has_lasted =
            self.join.other_joiner_since().is_some_and(|since| now.since(since) >= cx.params.hello_interval * 2);
        joiners > 0 && is_smallest && !any_member && has_lasted && (silent == 0 || long_enough)
    }

    /// Notes that another node is joining too, and sends the next hellos soon. This node may found a cluster with it,
    /// or join the cluster that the other node founds.
    fn note_other_joiner(&mut self, cx: &mut Context) {
        let now = cx.now;
        if cx.phase != Phase::Joining || self.join.other_joiner_since().is_some() {
            return;
        }
        self.join.note_other_joiner(Some(now));
        self.send_hellos_soon(cx);
    }

    /// Notes that another node's table contains this node's name with the incarnation `held`. When this node becomes a
    /// member, it takes a higher generation.
    pub(in crate::node) fn note_held(&mut self, cx: &mut Context, held: Incarnation) {
        if !held.plausible_after(Incarnation::default()) {
            cx.counters.claims_implausible += 1;
            return;
        }
        self.join.highest_held = Some(self.join.highest_held.map_or(held, |h| h.max(held)));
    }

    /// Handles a datagram of this node that has come back to it. The nonce of a hello shows which seed leads back to
    /// this node. If the datagram comes from another address than the seed's, a NAT or a load balancer translates the
    /// seed's address.
    pub(in crate::node) fn on_own_datagram(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let now = cx.now;
        let Some((_, counter_high)) = datagram.header.intro else { return };
        let Some(cluster) = cx.me.accepted(datagram.header.cluster) else { return };
        let binding = Binding { cluster, sender: cx.me.boot, receiver: None, counter_high };
        cx.read_sections(datagram, &binding, |sections| {
            for section in sections {
                let Section::Hello(raw) = section else { continue };
                if let Some(target) = self.join.targets.by_nonce(raw.get().nonce) {
                    target.nonce = 0;
                    target.wanted = false;
                    target.leads_back =
                        if target.addr == from { LeadsBack::Directly(now) } else { LeadsBack::Translated(now) };
                }
            }
        });
    }

    /// If this node's member table has no room for the sender of a hello, returns the capacity that is used up. Returns
    /// `None` if there is room, or if a member that is down could be evicted. The sender's name, zone and tags are not
    /// known yet, so they are assumed to be as long as this node's own.
    fn missing_capacity_for(&self, sender: Sender) -> Option<Capacity> {
        let own = self.table.profile(LOCAL_SLOT, self.table.get(LOCAL_SLOT).claim()).text_len();
        let has_room = self.table.find(sender.id).is_some() || self.roster.down_len() > 0;
        self.table.missing_capacity(own).filter(|_| !has_room)
    }

    /// Notes which instance with this node's name is in the member table of a cookie's sender, and with which
    /// incarnation. This only matters while this node is joining.
    fn note_held_by(&mut self, cx: &mut Context, cookie: &Cookie) {
        let Some(held) = cookie.held.filter(|_| cx.phase == Phase::Joining) else { return };
        self.note_held(cx, held.incarnation);
        if held.boot != Held::NO_BOOT {
            self.join.predecessors.note(cx, held.boot.short());
        }
        let elsewhere = held.addr.filter(|addr| held.state.is_up() && *addr != self.table.addr(LOCAL_SLOT));
        if let Some(addr) = elsewhere.filter(|_| held.boot != cx.me.boot) {
            self.join.namesake = Some((addr, held.boot));
        }
    }

    /// Sends this node's profile to the address `addr` of a member, if the member advertises another address.
    ///
    /// Gossip goes to the advertised address. If that address is wrong, no gossip from this node ever reaches the
    /// member. Once it has the profile, it can ask this node to check its address (`reachability.rs`).
    fn send_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        let elsewhere = self.table.find(id).is_some_and(|slot| slot != LOCAL_SLOT && self.table.addr(slot) != addr);
        if elsewhere && cx.phase == Phase::Joined {
            cx.push(Outgoing { to: addr, receiver: Receiver::Stranger(None), message: Message::Introduction });
        }
    }
}

impl Node {
    /// Adds seeds. An idle node begins to join, and a member looks for other parts of the cluster at the new seeds.
    pub(in crate::node) fn on_join(&mut self, seeds: &[SocketAddr]) -> Result<(), Refusal> {
        let now = self.cx.now;
        match self.cx.phase {
            Phase::Idle | Phase::Joining | Phase::Joined => {}
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        let own_addr = self.members.table.addr(LOCAL_SLOT);
        let max = self.cx.params.limits.seeds;
        let patience = self.cx.params.cold_start_wait;
        let mut any_new = false;
        for seed in seeds.iter().filter(|seed| **seed != own_addr) {
            let is_new =
                self.members.join.targets.name_seed(*seed, now, patience).ok_or(Refusal::TooManySeeds { max })?;
            any_new |= is_new;
            match self.cx.phase {
                Phase::Joined => self.members.mark_wanted(*seed),
                Phase::Joining if is_new => self.members.send_hello(&mut self.cx, *seed),
                Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
            }
        }
        match self.cx.phase {
            Phase::Joined => {
                self.members.join.hello_rounds = 0;
                self.members.send_hellos_to_wanted(&mut self.cx);
            }
            // The hello to the new seed may be lost, and the next one may be due only after a long interval.
            Phase::Joining if any_new => self.members.send_hellos_soon(&mut self.cx),
            Phase::Idle | Phase::Joining | Phase::Leaving | Phase::Left => {}
        }
        if self.cx.phase == Phase::Idle {
            self.cx.phase = Phase::Joining;
            self.start_joining();
        }
        Ok(())
    }

    /// Removes the seeds that have not answered for `cold_start_wait`. If no other seed is left, a node that is still
    /// joining then founds a cluster.
    ///
    /// Call this when the host names of the seeds resolve only to this node. The addresses to which they resolved
    /// earlier will never answer.
    pub fn forget_silent_seeds(&mut self, now: Instant) {
        self.cx.now = now;
        let patience = self.cx.params.cold_start_wait;
        self.members.join.targets.retain(|target| {
            target.kind != TargetKind::Seed || answers_unreadably(&self.cx, target) || !target.is_silent(now, patience)
        });
        if self.cx.phase == Phase::Joining {
            self.members.send_hellos_soon(&mut self.cx);
        }
    }

    /// Stops treating these addresses as seeds, for example because the name of a seed does not resolve to them any more.
    /// A seed leads into whichever cluster with this label answers there, so a stale one can merge two clusters.
    ///
    /// A joining node keeps its seeds, because it would found a cluster without any. Returns whether they are forgotten.
    pub fn forget_seeds(&mut self, seeds: &[SocketAddr]) -> bool {
        let is_member = self.cx.is_member();
        if is_member {
            self.members.join.targets.retain(|target| target.kind != TargetKind::Seed || !seeds.contains(&target.addr));
        }
        is_member
    }

    /// Founds a cluster if this is permitted at once, and otherwise sends the first hellos.
    pub(in crate::node) fn start_joining(&mut self) {
        debug_assert_eq!(self.cx.phase, Phase::Joining);
        let now = self.cx.now;
        self.members.join.started_at = now;
        self.members.join.silence_notice_at = None;
        self.members.join.step = JoinStep::HELLOS;
        self.members.join.hello_rounds = 0;
        self.cx.arm(Timer::Join, now);
        self.members.restart_recall(&mut self.cx);
        if self.members.may_found(&self.cx) {
            self.found_cluster();
        } else {
            self.send_hellos();
        }
    }

    /// Takes the next step of joining. If this node is a member already, sends hellos to the seeds at which it knows no
    /// member yet. They may belong to another part of the cluster.
    pub(in crate::node) fn on_join_timer(&mut self) {
        let now = self.cx.now;
        if let Some(walk) = self.members.join.take_walk() {
            self.members.retry_walk(&mut self.cx, walk);
            return;
        }
        if self.cx.phase == Phase::Joined {
            self.members.send_hellos_to_wanted(&mut self.cx);
            return;
        }
        if self.cx.phase != Phase::Joining || self.states.walks_state() {
            return;
        }
        match self.members.join.step {
            JoinStep::CheckNamesake { until } if now >= until => self.become_member(),
            JoinStep::CheckNamesake { until } => {
                self.members.send_hello_to_namesake(&mut self.cx);
                self.cx.arm(Timer::Join, until.min(now + self.cx.params.hello_interval));
            }
            JoinStep::Hellos { .. } | JoinStep::Walk(_) => self.send_hellos(),
        }
    }

    /// Founds a cluster if this is permitted, and otherwise sends hellos to the join targets.
    fn send_hellos(&mut self) {
        let now = self.cx.now;
        let answers_count_for = self.cx.params.hello_interval * (2 * EAGER_ROUNDS) + self.cx.params.ack_ceiling;
        self.members.join.targets.retain(|target| match target.kind {
            TargetKind::Seed | TargetKind::Recalled => true,
            TargetKind::Joiner => target.answer.is_some_and(|(_, at, _)| now.since(at) <= answers_count_for),
            // Each greeting permits one hello in return.
            TargetKind::Greeter => target.nonce == 0 && target.answer.is_none(),
            TargetKind::Namesake | TargetKind::Lost => false,
        });
        let is_joining = |target: &JoinTarget| {
            target
                .answer
                .is_some_and(|(_, at, status)| status == SeedStatus::Joining && now.since(at) <= answers_count_for)
        };
        if !self.members.join.targets.iter().any(is_joining) {
            self.members.join.note_other_joiner(None);
        }
        if self.members.may_found(&self.cx) {
            self.found_cluster();
            return;
        }
        self.members.report_silent_seeds(&mut self.cx);
        self.try_other_key();
        for index in 0..self.cx.params.limits.seeds as usize {
            // An address that is only known because a hello came from it gets no second hello before it has answered
            // the first. So a forged hello cannot make this node send many.
            let is_skipped = |target: &JoinTarget| {
                target.leads_back_directly() || target.kind == TargetKind::Joiner && target.nonce != 0
            };
            let addr =
                self.members.join.targets.get_mut(index).filter(|target| !is_skipped(target)).map(|target| target.addr);
            addr.into_iter().for_each(|addr| self.members.send_hello(&mut self.cx, addr));
        }
        let doubled = self.members.join.hello_rounds.saturating_sub(EAGER_ROUNDS).min(DOUBLINGS_MAX);
        let wait = self.cx.params.hello_interval * (1 << doubled).min(BACKOFF_MAX);
        self.members.join.hello_rounds = self.members.join.hello_rounds.saturating_add(1);
        // The jitter keeps nodes that were started together from sending their hellos together for ever.
        let jitter = wait.permille(u64::from(self.cx.rng.below(250)));
        self.cx.arm(Timer::Join, now + wait + jitter);
    }

    /// Answers a hello with a cookie, which says whether the sender can join through this node.
    pub(in crate::node) fn on_hello(&mut self, sender: Sender, hello: Hello) -> Result<(), DropReason> {
        let now = self.cx.now;
        self.note_greeting(sender, &hello);
        let missing = self.members.missing_capacity_for(sender);
        let status = match self.cx.phase {
            _ if sender.id == self.cx.me.id => match self.on_hello_of_namesake(sender, &hello) {
                Some(status) => status,
                None => return Ok(()),
            },
            Phase::Joining => SeedStatus::Joining,
            Phase::Joined if missing.is_none() => SeedStatus::Joined,
            Phase::Joined => SeedStatus::Full,
            Phase::Idle | Phase::Leaving | Phase::Left => return Err(DropReason::NotRunning),
        };
        // A restored node has a cluster, and does not follow any node that asks to join it.
        if status == SeedStatus::Joining && !hello.joined && !self.members.recall.may_found {
            // The sender is joining as well, so this node may found a cluster with it.
            let answer = Some((sender.id, now, SeedStatus::Joining));
            let index = self.members.join.targets.add(sender.addr, TargetKind::Joiner);
            let target = index.and_then(|index| self.members.join.targets.get_mut(index));
            if let Some(target) = target {
                (target.answer, target.joiner) = (answer, Some(sender.boot));
                // With the nonce 0, this node may send one more hello to this address. So each hello from there permits
                // one in return.
                target.nonce = 0;
            }
            self.members.note_other_joiner(&mut self.cx);
        } else if status == SeedStatus::Joining && hello.joined {
            self.members.note_greeter(&self.cx, sender.addr);
        }
        if !self.cx.admit_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        if let Some(capacity) = missing.filter(|_| status == SeedStatus::Full) {
            self.members.refuse_member(&mut self.cx, sender.id, capacity);
        }
        self.cx.counters.hellos_answered += 1;
        self.cx.answer(sender, Message::Cookie { nonce: hello.nonce, asker: sender.id, status })
    }

    /// Handles the answer to a hello. Its nonce shows why this node has sent the hello.
    pub(in crate::node) fn on_cookie(&mut self, sender: Sender, raw: &RawCookie) {
        let now = self.cx.now;
        let Some(cookie) = raw.get() else { return };
        let id = sender.id;
        if self.members.reachability.note_cookie(sender, &cookie) {
            self.members.conclude_reachability(&mut self.cx, false);
            return;
        }
        if self.members.join.walk().is_some_and(|walk| walk.next_nonce == Some(cookie.nonce)) {
            if sender.slot.is_some() {
                self.members.note_held_by(&mut self.cx, &cookie);
            }
            self.members.continue_walk_at(&mut self.cx, sender, &cookie);
            return;
        }
        if self.members.admission.take_answer(&cookie, sender.addr, self.cx.params.limits.members) {
            return;
        }
        let Some(target) = self.members.join.targets.by_nonce(cookie.nonce) else {
            self.cx.counters.late_answers += 1;
            return;
        };
        target.nonce = 0;
        target.answer = Some((id, now, cookie.status));
        target.unopened_at = None;
        target.leads_back = LeadsBack::No;
        let is_up = sender.slot.is_some_and(|slot| self.members.table.get(slot).state.is_up());
        if is_up {
            self.members.greetings.end(id, target.addr);
        }
        target.wanted &= match cookie.status {
            SeedStatus::Joined => !is_up,
            SeedStatus::Joining => true,
            SeedStatus::Full | SeedStatus::Taken => false,
        };
        self.hurry_handover();
        if self.cx.phase == Phase::Joining {
            if cookie.status == SeedStatus::Joining {
                self.note_uptime_of_seed(0);
            }
            self.members.reachability.note_observed_addr(self.members.table.addr(LOCAL_SLOT), cookie.observed);
        }
        if id == self.cx.me.id {
            self.on_answer_of_namesake(sender, cookie.status);
            return;
        }
        self.members.note_held_by(&mut self.cx, &cookie);
        match cookie.status {
            SeedStatus::Joined => {
                self.members.send_introduction(&mut self.cx, id, sender.addr);
                self.begin_walk(sender, &cookie);
            }
            SeedStatus::Full if self.cx.phase == Phase::Joining => {
                self.cx.emit(Event::JoinRefused { reason: JoinRefusal::Full, by: sender.addr });
                self.members.send_hellos_rarely(&mut self.cx);
            }
            SeedStatus::Joining => self.members.note_other_joiner(&mut self.cx),
            SeedStatus::Full | SeedStatus::Taken => {}
        }
    }

    /// Makes this node the first member of a cluster.
    fn found_cluster(&mut self) {
        self.readiness.witness = None;
        self.become_member();
    }

    /// Makes this node a member, and announces it to the others. Its new generation is one above the highest generation
    /// of its name that is known, from the member tables of others or from the replicated state.
    pub(in crate::node) fn become_member(&mut self) {
        debug_assert_eq!(self.cx.phase, Phase::Joining, "only a joining node becomes a member");
        let now = self.cx.now;
        let own = self.members.table.get(LOCAL_SLOT).incarnation;
        let held = self.members.join.highest_held.map_or(own, |held| held.max(own));
        let Some(incarnation) = held.max(self.states.last_written_life(&self.cx, held)).next_life() else { return };
        debug_assert!(incarnation > held, "no other instance of this name may seem newer");
        self.cx.phase = Phase::Joined;
        self.rumors.begin_receiving_rumors(&mut self.cx, &self.members);
        self.states.end_first_transfer(&mut self.cx);
        self.members.join.step = JoinStep::HELLOS;
        self.members.join.namesake = None;
        self.cx.disarm(Timer::Join);
        self.members.join.targets.retain(|target| target.kind == TargetKind::Seed);
        let member = self.members.table.get_mut(LOCAL_SLOT);
        member.incarnation = incarnation;
        member.state = crate::wire::State::Alive;
        self.states.on_owner_up(&self.members, LOCAL_SLOT);
        self.members.update_fingerprint(&mut self.cx, LOCAL_SLOT);
        self.members.note_changed(LOCAL_SLOT);
        self.members.announce(&mut self.cx, LOCAL_SLOT, Form::Profile, None);
        self.members.join.known_from = now + self.members.settle_time();
        self.members.schedule_admission_check(&mut self.cx);
        // Begin the first probe interval after a random time, so that the nodes of a cluster do not all probe at the
        // same time.
        let offset = Span::nanos(self.cx.rng.next_u64() % self.cx.params.probe_interval.as_nanos().max(1));
        self.cx.arm(Timer::Probe, self.probe_round(now + offset));
        if self.cx.params.ring_watch {
            let first = self.members.next_on_grid(now + self.cx.params.probe_interval);
            self.cx.arm(Timer::Predecessor, first);
        }
        self.cx.arm(Timer::Reconnect, now + self.cx.params.revive_interval + offset);
        if self.members.zones.uses_bridges() {
            self.cx.arm_earlier(Timer::Zones, now);
        }
        let known_at = self.members.join.known_from;
        self.members.reachability.begin(now, known_at);
        if let Some(fences) = &mut self.fences {
            fences.begin(&mut self.cx, known_at);
        }
        for index in 0..self.cx.params.limits.seeds as usize {
            let answered =
                self.members.join.targets.get_mut(index).and_then(|target| Some((target.answer?.0, target.addr)));
            answered.into_iter().for_each(|(id, addr)| self.members.send_introduction(&mut self.cx, id, addr));
        }
        self.members.restart_recall(&mut self.cx);
        self.begin_getting_ready();
        self.cx.emit(Event::Joined { members: self.members.up_count() });
    }
}

impl Hello {
    /// Whether the sender of this hello keeps a name that the sender of `other` claims too. A member takes precedence
    /// over a joining node, then the one that has run for longer, then the one with the smaller boot id.
    pub(in crate::node) fn outranks(&self, boot: u64, other: &Self, other_boot: u64) -> bool {
        let rank = |hello: &Self, boot: u64| (hello.joined, hello.uptime_ms, core::cmp::Reverse(boot));
        rank(self, boot) > rank(other, other_boot)
    }
}
