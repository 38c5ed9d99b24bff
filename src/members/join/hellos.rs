//! Joins a cluster or founds one, and answers other nodes that want to join.
//!
//! A joining node sends hellos to its seeds. A member answers with a cookie, with which the node fetches the [member
//! list](super::walk). Only then does the node become visible to the others.

use core::net::SocketAddr;

use super::progress::JoinStep;
use super::targets::{BACKOFF_MAX, LeadsBack, TargetKind};
use crate::context::{Context, Message, Sender, Timer};
use crate::events::{Capacity, Notice};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, to_stranger};
use crate::members::whois::refuse_hello;
use crate::types::{Incarnation, NodeId, Phase, Span};
use crate::wire::{Binding, Cookie, Datagram, Held, Hello, Section, SeedStatus};

/// The number of rounds of hellos before exponential backoff begins. A member sends about as many to new seeds.
pub(super) const EAGER_ROUNDS: u32 = 10;
/// The interval between two rounds of hellos (join requests) has reached its maximum after this many doublings.
pub(super) const DOUBLINGS_MAX: u32 = 6;

const _: () = assert!(BACKOFF_MAX <= 1 << DOUBLINGS_MAX);

/// The backoff of the notice that no seed answers: the pause is this many times the time spent joining so far.
const SILENCE_FACTOR: u32 = 8;
/// The longest time between two notices that no seed answers.
const SILENCE_MAX: Span = Span::secs(3_600);

impl Members {
    /// Sends a hello to `addr`, if it is a [join target](super::targets). All hellos to an address have the same nonce
    /// until one is answered, because an answer may take longer than the interval between two hellos.
    pub(in crate::members) fn send_hello(&mut self, cx: &mut Context, addr: SocketAddr) {
        let drawn = cx.rng.next_u64().max(1);
        let Some(target) = self.join.targets.iter_mut().find(|target| target.addr == addr) else { return };
        if target.nonce == 0 {
            target.nonce = drawn;
        }
        let message = Message::Hello { nonce: target.nonce };
        cx.push(to_stranger(addr, message));
    }

    /// Marks a seed for frequent hellos although this node is a member, unless the address is one of this node's own.
    pub(super) fn mark_wanted(&mut self, seed: SocketAddr) {
        self.join
            .targets
            .iter_mut()
            .filter(|target| target.addr == seed)
            .for_each(|target| target.wanted = !target.leads_back_directly());
    }

    /// While this node is a member, sends a round of hellos to the addresses marked `wanted`, such as new seeds. After
    /// [`EAGER_ROUNDS`] rounds, clears all marks, and leaves the seeds to [`Self::on_reconnect_timer`].
    pub(crate) fn send_hellos_to_wanted(&mut self, cx: &mut Context) {
        let now = cx.now();
        if self.join.walk().is_some() || !self.join.targets.iter().any(|target| target.wanted) {
            return;
        }
        if self.join.hello_rounds >= EAGER_ROUNDS {
            self.join.targets.iter_mut().for_each(|target| target.wanted = false);
            return;
        }
        self.join.hello_rounds += 1;
        for index in 0..self.join.targets.capacity() {
            let addr = self.join.targets.get_mut(index).filter(|target| target.wanted).map(|target| target.addr);
            addr.into_iter().for_each(|addr| self.send_hello(cx, addr));
        }
        cx.arm(Timer::Join, now + cx.params.hello_interval);
    }

    /// Schedules another hello to a member that has sent its member list, but could not be added to this node's table.
    ///
    /// The usual reason is that the table holds another instance with the same name and the same generation. This node
    /// has sent the profile of that instance to the member, which then takes a higher generation. So another hello can
    /// succeed.
    pub(crate) fn want_again(&mut self, addr: SocketAddr) {
        if self.join.hello_rounds < EAGER_ROUNDS {
            self.mark_wanted(addr);
        }
    }

    /// Permits at least two more rounds of hellos to the seeds marked `wanted`. Called at each attempt to reconnect.
    pub(in crate::members) fn allow_more_hellos(&mut self) {
        self.join.hello_rounds = self.join.hello_rounds.min(EAGER_ROUNDS - 2);
    }

    /// Reports that no join target has answered. The first report comes after about 30 times `hello_interval`, and the
    /// others at growing intervals.
    pub(super) fn report_silent_seeds(&mut self, cx: &mut Context) {
        let now = cx.now();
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
                    // Clear `other_cluster`, so that the next datagram of a foreign cluster from the address is
                    // reported again. At the first notice, the last such report is still recent, so the flag stays.
                    self.join.targets.iter_mut().for_each(|target| target.other_cluster = false);
                }
                return;
            }
            cx.notify(Notice::NoSeedAnswers { asked: self.join.targets.len(), waited });
        }
    }

    /// Handles a datagram with the label of another cluster.
    ///
    /// A hello is answered with this node's own label. The joiner cannot verify the answer, but sees the other label,
    /// and reports that its own is probably wrong.
    pub(crate) fn on_other_cluster(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let header = &datagram.header;
        match cx.phase() {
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
            Phase::Joined if header.intro.is_some() && header.receiver.is_none() => {
                refuse_hello(cx, from, datagram, self.seal_len())
            }
            Phase::Idle | Phase::Joined | Phase::Leaving | Phase::Left => {}
        }
    }

    /// Sends a hello to the other instance with this node's name.
    pub(crate) fn send_hello_to_namesake(&mut self, cx: &mut Context) {
        if let Some((addr, _)) = self.join.namesake {
            self.send_hello(cx, addr);
        }
    }

    /// Makes a joining node send its next hellos after the shortest interval, and begins to count the rounds again.
    pub(crate) fn send_hellos_soon(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.join.hello_rounds = 0;
        if matches!(self.join.step, JoinStep::Hellos { .. }) {
            cx.arm_earlier(Timer::Join, now + cx.params.hello_interval);
        }
    }

    /// Backs off to the longest interval between hellos, for instance after a refusal.
    ///
    /// This node also forgets that other nodes are joining. It founds a cluster with them only after one of them has
    /// answered another hello.
    pub(crate) fn send_hellos_rarely(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.join.note_other_joiner(None);
        self.recall.may_found = false;
        self.join.hello_rounds = EAGER_ROUNDS + DOUBLINGS_MAX;
        let pause = cx.params.hello_interval * BACKOFF_MAX;
        // The seeds are silent only if they leave the next hellos unanswered.
        self.join.silence_notice_at = Some(now + pause * 2);
        cx.arm(Timer::Join, now + pause);
    }

    /// Whether this node may found a cluster.
    ///
    /// - If it has no seeds but its own addresses, it may at once.
    /// - It may not if a seed has answered as a member, or with a key that this node lacks: the cluster exists.
    /// - If its other seeds all lead back to it through address translation, it may after `cold_start_wait`.
    /// - A node that was restored from a snapshot holds its cluster's state, and may after [`Self::founding_wait`].
    /// - Otherwise it needs another joining node, and the lowest id among the joiners. If some seeds are silent, it
    ///   must also have waited for `cold_start_wait`.
    pub(crate) fn may_found(&self, cx: &Context) -> bool {
        let now = cx.now();
        let answers_count_for = cx.params.hello_interval * (2 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        let mut others = self.join.targets.iter().filter(|target| !target.leads_back_directly()).peekable();
        if others.peek().is_none() {
            return true;
        }
        let waited = now.since(self.join.started_at);
        let long_enough = waited >= cx.params.cold_start_wait;
        let (mut joiners, mut silent, mut translated, mut is_smallest, mut any_member) = (0, 0, 0, true, false);
        for target in others {
            if target.answers_unreadably(cx) {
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
            // The seeds are behind NAT or a load balancer, and may yet lead other joining nodes to this node. So wait
            // for them.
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
    pub(crate) fn note_other_joiner(&mut self, cx: &mut Context) {
        let now = cx.now();
        if cx.phase() != Phase::Joining || self.join.other_joiner_since().is_some() {
            return;
        }
        self.join.note_other_joiner(Some(now));
        self.send_hellos_soon(cx);
    }

    /// Notes that another node's table has this node's name with the incarnation `held`. This node will join with the
    /// next generation after the highest such value. So generations are counted, and depend on no clock.
    pub(in crate::members) fn note_held(&mut self, cx: &mut Context, held: Incarnation) {
        if !held.plausible_after(Incarnation::default()) {
            cx.counters.claims_implausible += 1;
            return;
        }
        self.join.highest_held = Some(self.join.highest_held.map_or(held, |h| h.max(held)));
    }

    /// Handles a datagram of this node that has come back to it. The nonce of a hello shows which seed leads back to
    /// this node. If the datagram comes from another address than the seed's, a NAT or a load balancer translates the
    /// seed's address.
    pub(crate) fn on_own_datagram(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        datagram: &Datagram<'_>,
        room: &mut [u8],
    ) {
        let now = cx.now();
        let Some((_, counter_high)) = datagram.header.intro else { return };
        let Some(cluster) = cx.me.accepted(datagram.header.cluster) else { return };
        let binding = Binding { cluster, sender: cx.me.boot, receiver: None, counter_high };
        if let Some(sections) = self.read_sections(datagram, &binding, room) {
            for section in sections {
                let Section::Hello(raw) = section else { continue };
                if let Some(target) = self.join.targets.by_nonce(raw.get().nonce) {
                    target.nonce = 0;
                    target.wanted = false;
                    target.leads_back =
                        if target.addr == from { LeadsBack::Directly(now) } else { LeadsBack::Translated(now) };
                }
            }
        }
    }

    /// Returns the capacity that is too small to admit the sender of a hello, or `None` if there is room or a down
    /// member can be evicted. The sender's name, zone and tags are assumed to be as long as this node's.
    pub(crate) fn missing_capacity_for(&self, sender: Sender) -> Option<Capacity> {
        let own = self.table.own_profile().text_len();
        let has_room = self.table.find(sender.id).is_some() || self.roster.down_len() > 0;
        self.table.missing_capacity(own).filter(|_| !has_room)
    }

    /// While joining, notes the instance and incarnation that the cookie's sender holds under this node's name.
    pub(crate) fn note_held_by(&mut self, cx: &mut Context, cookie: &Cookie) {
        let Some(held) = cookie.held.filter(|_| cx.phase() == Phase::Joining) else { return };
        self.note_held(cx, held.incarnation);
        if held.boot != Held::NO_BOOT {
            self.join.predecessors.note(cx, held.boot.short());
            self.join.seniority.replace_gone(cx.now(), held.boot.short(), held.incarnation.generation());
        }
        let elsewhere = held.addr.filter(|addr| held.state.is_up() && *addr != self.table.addr(LOCAL_SLOT));
        if let Some(addr) = elsewhere.filter(|_| held.boot != cx.me.boot) {
            self.join.namesake = Some((addr, held.boot));
        }
    }

    /// Sends this node's profile to the address `addr` of a member, if the member advertises another address, or if
    /// this node [was refused](super::applicants) before.
    ///
    /// Gossip goes to the advertised address, so it never arrives if that address is wrong. With the profile, the
    /// member can ask this node for a [reachability check](crate::members::paths::reachability).
    pub(crate) fn send_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        let elsewhere = self.table.find(id).is_some_and(|slot| slot != LOCAL_SLOT && self.table.addr(slot) != addr);
        if (elsewhere || self.refusals.was_refused) && cx.phase() == Phase::Joined {
            cx.push(to_stranger(addr, Message::Introduction));
        }
    }

    /// Schedules an early repeat of the unanswered hello to `to`, which has sent a replay check (a challenge) instead
    /// of an answer.
    pub(in crate::members) fn repeat_hello(&mut self, cx: &mut Context, to: SocketAddr) {
        if !self.join.targets.awaits_cookie_from(to) || !matches!(self.join.step, JoinStep::Hellos { .. }) {
            return;
        }
        if cx.phase() == Phase::Joined {
            self.allow_more_hellos();
            self.want_again(to);
        }
        cx.arm_earlier(Timer::Join, cx.now() + cx.params.hello_interval);
    }

    /// Begins frequent hellos to all seeds and to the addresses of these lost members, and to no others.
    pub(in crate::members) fn want_seeds_and(&mut self, cx: &mut Context, lost: &[SocketAddr]) {
        for addr in lost {
            self.join.targets.add(*addr, TargetKind::Lost);
        }
        for target in self.join.targets.iter_mut() {
            target.wanted =
                !target.leads_back_directly() && (target.kind == TargetKind::Seed || lost.contains(&target.addr));
        }
        self.join.hello_rounds = 0;
        self.send_hellos_to_wanted(cx);
    }

    /// Makes the address of a lost member a join target, and sends it a hello. Returns `false` if there is no room.
    pub(in crate::members) fn send_hello_to_lost(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let found = self.join.targets.add(addr, TargetKind::Lost).is_some();
        if found {
            self.send_hello(cx, addr);
        }
        found
    }
}

impl Hello {
    /// Whether the sender of this hello wins a name conflict against the sender of `other`. A member beats a joining
    /// node. Then the higher uptime or [rank](super::seniority) wins, and then the smaller boot id.
    pub(crate) fn outranks(&self, boot: u64, other: &Self, other_boot: u64) -> bool {
        let rank = |hello: &Self, boot: u64| (hello.joined, hello.uptime_ms, core::cmp::Reverse(boot));
        rank(self, boot) > rank(other, other_boot)
    }
}
