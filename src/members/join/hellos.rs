//! Sends hellos and handles their answers, decides whether to found a cluster, and answers the hellos of other nodes.
//!
//! A joining node sends hellos to its seeds. A member answers with a cookie, with which the node fetches the [member
//! list](super::walk). Only then does the node become visible to the others.

use core::hash::Hasher;
use core::net::{IpAddr, SocketAddr};

use super::targets::{Answer, BACKOFF_MAX, LeadsBack, TargetKind};
use super::{JoinStep, Joining};
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, HashKey, Incarnation, Instant, Phase, Span};
use crate::wire::{Cookie, Hello, SeedStatus};

/// The number of rounds of hellos before exponential backoff begins. A member sends about as many to new seeds.
pub(super) const EAGER_ROUNDS: u32 = 10;
/// The interval between two rounds of hellos (join requests) has reached its maximum after this many doublings.
pub(super) const DOUBLINGS_MAX: u32 = 6;

const _: () = assert!(BACKOFF_MAX <= 1 << DOUBLINGS_MAX);

/// The backoff of the notice that no seed answers: the pause is this many times the time spent joining so far.
const SILENCE_FACTOR: u32 = 8;
/// The longest time between two notices that no seed answers.
const SILENCE_MAX: Span = Span::secs(3_600);

/// Returns for how long the answer to a hello counts for the decision to found a cluster.
pub(super) fn answer_lifetime(cx: &Context) -> Span {
    cx.params.hello_interval * (2 * EAGER_ROUNDS) + cx.params.ack_ceiling
}

impl Joining {
    /// Sends a hello to `addr`, if it is a [join target](super::targets).
    pub(crate) fn send_hello(&mut self, cx: &mut Context, addr: SocketAddr) {
        match self.targets.by_addr(addr) {
            Some(target) => target.send_hello(cx),
            // The same random numbers are drawn in both cases.
            None => _ = cx.rng.next_u64(),
        }
    }

    /// Marks a seed for frequent hellos although this node is a member, unless the address is one of this node's own.
    pub(super) fn mark_wanted(&mut self, seed: SocketAddr) {
        self.targets
            .iter_mut()
            .filter(|target| target.addr == seed)
            .for_each(|target| target.wanted = !target.leads_back_directly());
    }

    /// After this node has founded a cluster, goes on greeting the seeds that were joining. They may join another founder,
    /// of which this node knows nothing.
    pub(crate) fn follow_joining_seeds(&mut self, cx: &mut Context) {
        for seed in self.targets.iter_mut().filter(|seed| seed.was_joining()) {
            (seed.wanted, self.hello_rounds) = (true, 0);
            cx.arm(Timer::Join, cx.now() + cx.params.hello_interval);
        }
    }

    /// While this node is a member, sends a round of hellos to the addresses marked `wanted`, such as new seeds. After
    /// [`EAGER_ROUNDS`] rounds, clears all marks, and leaves the seeds to the attempts to reconnect.
    pub(crate) fn send_hellos_to_wanted(&mut self, cx: &mut Context) {
        let now = cx.now();
        if self.walk().is_some() || !self.targets.iter().any(|target| target.wanted) {
            return;
        }
        if self.hello_rounds >= EAGER_ROUNDS {
            self.targets.iter_mut().for_each(|target| target.wanted = false);
            return;
        }
        self.hello_rounds += 1;
        for target in self.targets.iter_mut().filter(|target| target.wanted) {
            target.send_hello(cx);
        }
        cx.arm(Timer::Join, now + cx.params.hello_interval);
    }

    /// Schedules another hello to a member that has sent its member list, but could not be added to this node's table.
    ///
    /// The usual reason is that the table holds another instance with the same name and the same generation. This node
    /// has sent the profile of that instance to the member, which then takes a higher generation. So another hello can
    /// succeed.
    pub(crate) fn want_again(&mut self, addr: SocketAddr) {
        if self.hello_rounds < EAGER_ROUNDS {
            self.mark_wanted(addr);
        }
    }

    /// Permits at least two more rounds of hellos to the seeds marked `wanted`. Called at each attempt to reconnect.
    pub(crate) fn allow_more_hellos(&mut self) {
        self.hello_rounds = self.hello_rounds.min(EAGER_ROUNDS - 2);
    }

    /// Reports that no join target has answered. The first report comes after about 30 times `hello_interval`, and the
    /// others at growing intervals.
    pub(super) fn report_silent_seeds(&mut self, cx: &mut Context) {
        let now = cx.now();
        if self.targets.iter().any(|target| target.answer.is_some()) {
            return;
        }
        let first = self.started_at + cx.params.hello_interval * (3 * EAGER_ROUNDS) + cx.params.ack_ceiling;
        if now >= self.silence_notice_at.unwrap_or(first) {
            let waited = now.since(self.started_at);
            let is_first = self.silence_notice_at.is_none();
            self.silence_notice_at = Some(now + (waited * SILENCE_FACTOR).min(SILENCE_MAX));
            if self.targets.iter().any(|target| target.other_cluster) {
                if !is_first {
                    // Clear `other_cluster`, so that the next datagram of a foreign cluster from the address is
                    // reported again. At the first notice, the last such report is still recent, so the flag stays.
                    self.targets.iter_mut().for_each(|target| target.other_cluster = false);
                }
                return;
            }
            cx.notify(Notice::NoSeedAnswers { asked: self.targets.len(), waited });
        }
    }

    /// Makes a joining node send its next hellos after the shortest interval, and begins to count the rounds again.
    pub(crate) fn send_hellos_soon(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.hello_rounds = 0;
        if matches!(self.step, JoinStep::Hellos { .. }) {
            cx.arm_earlier(Timer::Join, now + cx.params.hello_interval);
        }
    }

    /// Backs off to the longest interval between hellos, for instance after a refusal.
    ///
    /// This node also forgets that other nodes are joining. It founds a cluster with them only after one of them has
    /// answered another hello.
    pub(crate) fn send_hellos_rarely(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.set_other_joiner(None);
        self.recall.forbid_founding();
        self.hello_rounds = EAGER_ROUNDS + DOUBLINGS_MAX;
        let pause = cx.params.hello_interval * BACKOFF_MAX;
        // The seeds are silent only if they leave the next hellos unanswered.
        self.silence_notice_at = Some(now + pause * 2);
        cx.arm(Timer::Join, now + pause);
    }

    /// Whether this node may found a cluster.
    ///
    /// - If it has no seeds but its own addresses, it may at once.
    /// - It may not if a seed has answered as a member, or with a key that this node lacks: the cluster exists.
    /// - If its other seeds all lead back to it through address translation, it may after `cold_start_wait`.
    /// - A node that was restored from a snapshot holds its cluster's state, and may after a short wait.
    /// - Otherwise it needs another joining node, and the lowest id among the joiners. If some seeds are silent, it
    ///   must also have waited for `cold_start_wait`.
    pub(crate) fn may_found(&self, cx: &Context) -> bool {
        let now = cx.now();
        let mut others = self.targets.iter().filter(|target| !target.leads_back_directly()).peekable();
        if others.peek().is_none() {
            return true;
        }
        let waited = now.since(self.started_at);
        let long_enough = waited >= cx.params.cold_start_wait;
        let (mut joiners, mut silent, mut translated, mut is_smallest, mut any_member) = (0, 0, 0, true, false);
        for target in others {
            if target.answers_unreadably(cx) {
                return false;
            }
            match target.answer_within(now, answer_lifetime(cx)) {
                Some(answer) if answer.is_joining() => {
                    joiners += 1;
                    is_smallest &= cx.me.id < answer.id;
                }
                Some(_) => any_member = true,
                None if target.kind != TargetKind::Seed => {}
                None if target.leads_back == LeadsBack::No => silent += 1,
                None => translated += 1,
            }
        }
        if any_member {
            return false;
        }
        if self.recall.founding_wait(cx, silent + translated > 0, is_smallest).is_some_and(|wait| waited >= wait) {
            return true;
        }
        let do_all_lead_back = translated > 0 && joiners == 0 && silent == 0;
        if do_all_lead_back {
            // The seeds are behind NAT or a load balancer, and may yet lead other joining nodes to this node. So wait
            // for them.
            return long_enough;
        }
        // Another joining node may become a member of an existing cluster at any moment. So it has to answer another
        // hello before this node founds a cluster with it.
        let has_lasted =
            self.other_joiner_since().is_some_and(|since| now.since(since) >= cx.params.hello_interval * 2);
        joiners > 0 && is_smallest && has_lasted && (silent == 0 || long_enough)
    }

    /// Notes that another node is joining too, and sends the next hellos soon. This node may found a cluster with it,
    /// or join the cluster that the other node founds.
    pub(crate) fn note_other_joiner(&mut self, cx: &mut Context) {
        let now = cx.now();
        if cx.phase() != Phase::Joining || self.other_joiner_since().is_some() {
            return;
        }
        self.set_other_joiner(Some(now));
        self.send_hellos_soon(cx);
    }

    /// Schedules an early repeat of the unanswered hello to `to`, which has sent a replay check (a challenge) instead
    /// of an answer.
    pub(crate) fn repeat_hello(&mut self, cx: &mut Context, to: SocketAddr) {
        if !self.targets.awaits_cookie_from(to) || !matches!(self.step, JoinStep::Hellos { .. }) {
            return;
        }
        if cx.phase() == Phase::Joined {
            self.allow_more_hellos();
            self.want_again(to);
        }
        cx.arm_earlier(Timer::Join, cx.now() + cx.params.hello_interval);
    }

    /// Begins frequent hellos to all seeds and to the addresses of these lost members, and to no others.
    pub(crate) fn want_seeds_and(&mut self, cx: &mut Context, lost: &[SocketAddr]) {
        for addr in lost {
            self.targets.add(*addr, TargetKind::Lost);
        }
        for target in self.targets.iter_mut() {
            target.wanted =
                !target.leads_back_directly() && (target.kind == TargetKind::Seed || lost.contains(&target.addr));
        }
        self.hello_rounds = 0;
        self.send_hellos_to_wanted(cx);
    }

    /// Makes the address of a lost member a join target, and sends it a hello. Returns `false` if there is no room.
    pub(crate) fn send_hello_to_lost(&mut self, cx: &mut Context, addr: SocketAddr) -> bool {
        let found = self.targets.add(addr, TargetKind::Lost).is_some();
        if found {
            self.send_hello(cx, addr);
        }
        found
    }
}

impl Hello {
    /// Whether the sender of this hello wins a name conflict against the sender of `other`. A member beats a joining
    /// node. Then the higher uptime or [rank](crate::members::names) wins, and then the smaller boot id.
    pub(crate) fn outranks(&self, boot: u64, other: &Self, other_boot: u64) -> bool {
        let rank = |hello: &Self, boot: u64| (hello.joined, hello.uptime_ms, core::cmp::Reverse(boot));
        rank(self, boot) > rank(other, other_boot)
    }
}

/// Notes the hellos of other joining nodes and the answers to the hellos of this one, and finally ends the joining.
impl Joining {
    /// Notes a hello that this node answers as a joining node.
    pub(super) fn note_hello(&mut self, cx: &mut Context, table: &Table, sender: &Sender, hello: &Hello) {
        if hello.joined {
            return self.note_greeter(cx, table, sender.addr);
        }
        // A node that was restored from a snapshot already has a cluster, and founds none with another joiner.
        if self.recall.may_found() {
            return;
        }
        // The sender is joining as well, so this node may found a cluster with it.
        let index = self.targets.add(sender.addr, TargetKind::Joiner);
        if let Some(target) = index.and_then(|index| self.targets.get_mut(index)) {
            target.answer = Some(Answer { id: sender.id, at: cx.now(), status: SeedStatus::Joining });
            target.joiner = Some(sender.boot);
            // Resetting the nonce permits one more hello to this address: one in return for each received.
            target.nonce = 0;
        }
        self.note_other_joiner(cx);
    }

    /// Notes the answer of a join target, and returns its address. `is_up` says whether the sender is up in the table.
    pub(super) fn note_answer(
        &mut self,
        cx: &Context,
        sender: &Sender,
        is_up: bool,
        cookie: &Cookie,
    ) -> Option<SocketAddr> {
        let target = self.targets.by_nonce(cookie.nonce)?;
        // The target has become a member since this node began to join.
        self.is_founder |= cx.phase() == Phase::Joining && target.was_joining() && cookie.status == SeedStatus::Joined;
        target.nonce = 0;
        target.answer = Some(Answer { id: sender.id, at: cx.now(), status: cookie.status });
        target.unopened_at = None;
        target.leads_back = LeadsBack::No;
        target.wanted &= match cookie.status {
            SeedStatus::Joined => !is_up,
            SeedStatus::Joining => true,
            SeedStatus::Full | SeedStatus::Taken => false,
        };
        let addr = target.addr;
        self.note_bearer(cx, cookie);
        Some(addr)
    }

    /// Ends the joining, because this node becomes a member with this incarnation.
    pub(super) fn end_joining(&mut self, cx: &mut Context, incarnation: Incarnation, is_founder: bool) {
        self.step = JoinStep::HELLOS;
        self.is_founder = (self.is_founder || is_founder) && !self.recall.is_restored();
        self.names.take_name(cx.now(), incarnation, is_founder);
        cx.disarm(Timer::Join);
        self.targets.retain(|target| target.kind == TargetKind::Seed);
    }
}

/// Sends the hellos by which this node and a [namesake](crate::members::names) decide who keeps the name.
impl Joining {
    /// Builds this node's hello to `to`. A hello to a dead, forgotten or snapshot member has no incarnation, and so starts no
    /// name conflict: a namesake at that address may belong to another cluster.
    pub(crate) fn own_hello(&self, cx: &Context, table: &Table, nonce: u64, to: SocketAddr) -> Hello {
        let is_for = |kind| self.targets.iter().any(|target| target.nonce == nonce && target.kind == kind);
        let is_for_recalled = is_for(TargetKind::Recalled);
        let is_for_lost = is_for_recalled || is_for(TargetKind::Lost);
        Hello {
            nonce,
            incarnation: if is_for_lost { Incarnation::default() } else { table.get(LOCAL_SLOT).incarnation },
            uptime_ms: match self.names.namesake() {
                Some(namesake) if namesake.addr == to => self.names.own_rank(cx),
                Some(_) | None => cx.uptime().as_millis(),
            },
            joined: cx.phase() == Phase::Joined || is_for_recalled,
        }
    }

    /// Sends a hello to a namesake of this member. If it `is_new`, answers to earlier hellos do not count.
    pub(crate) fn challenge_namesake(&mut self, cx: &mut Context, addr: SocketAddr, is_new: bool) {
        let index = self.targets.add(addr, TargetKind::Namesake);
        let Some(target) = index.and_then(|index| self.targets.get_mut(index)) else { return };
        if is_new {
            target.nonce = 0;
        }
        if cx.admit_stranger(addr) {
            self.send_hello(cx, addr);
        }
    }

    /// Begins the last step of joining, if the member list shows a namesake as up. Returns whether it does.
    pub(crate) fn begin_checking_namesake(&mut self, cx: &mut Context) -> bool {
        let is_asked =
            self.names.namesake().is_some_and(|it| self.targets.add(it.addr, TargetKind::Namesake).is_some());
        if is_asked {
            self.step = JoinStep::CheckNamesake { until: cx.now() + cx.params.conflict_wait };
            cx.arm(Timer::Join, cx.now());
        }
        is_asked
    }

    /// Sends the next hello of that step, which ends at `until`.
    pub(crate) fn check_namesake(&mut self, cx: &mut Context, until: Instant) {
        if let Some(namesake) = self.names.namesake() {
            self.send_hello(cx, namesake.addr);
        }
        cx.arm(Timer::Join, until.min(cx.now() + cx.params.hello_interval));
    }

    /// Notes what a node that has answered a hello holds under this node's name.
    ///
    /// The cluster decides whether a name is free. The node that has refused this one may have been moved to another
    /// cluster, so it gets no more hellos once a member holds no instance of the name as up.
    fn note_bearer(&mut self, cx: &Context, cookie: &Cookie) {
        let is_free = cookie.status == SeedStatus::Joined && !cookie.held.is_some_and(|held| held.state.is_up());
        if cx.phase() == Phase::Joining && is_free {
            self.targets.retain(|target| !target.is_name_holder);
        }
    }

    /// Goes back to the first step, because the node at `by` keeps the name. `since` is set if this node was a member.
    pub(crate) fn give_up_name(&mut self, by: SocketAddr, since: Option<Instant>) {
        (self.step, self.started_at) = (JoinStep::HELLOS, since.unwrap_or(self.started_at));
        self.names.give_up_name();
        // The earlier answers of the seeds are outdated. With them, this node might found a cluster of its own.
        self.targets.iter_mut().for_each(|target| target.answer = None);
        self.targets.add_name_holder(by);
    }
}

/// Stateless address validation: a non-member echoes a cookie to prove that it receives datagrams at its address.
///
/// Makes cookies. A cookie is the SipHash-2-4 of a non-member's address, its boot id and the present epoch, keyed with
/// a secret of this node.
#[derive(Clone, Copy, Debug)]
pub struct CookieIssuer {
    secret: HashKey,
}

/// Time is divided into epochs of this length. A cookie is valid in the epoch in which it was made and in the next one.
const EPOCH: Span = Span::secs(60);

impl CookieIssuer {
    /// Creates a `CookieIssuer` that computes its cookies with this secret.
    #[must_use]
    pub const fn new(secret: HashKey) -> Self {
        Self { secret }
    }

    /// Returns the cookie with which a non-member proves that it receives datagrams at `addr`.
    #[must_use]
    pub fn make(&self, now: Instant, addr: SocketAddr, boot: BootId) -> u64 {
        self.cookie_of_epoch(now.as_nanos() / EPOCH.as_nanos(), addr, boot)
    }

    /// Whether `cookie` was made for this address and this boot id, in the present epoch or the one before.
    #[must_use]
    pub fn check(&self, now: Instant, addr: SocketAddr, boot: BootId, cookie: u64) -> bool {
        let epoch = now.as_nanos() / EPOCH.as_nanos();
        cookie == self.cookie_of_epoch(epoch, addr, boot)
            || epoch > 0 && cookie == self.cookie_of_epoch(epoch - 1, addr, boot)
    }

    fn cookie_of_epoch(&self, epoch: u64, addr: SocketAddr, boot: BootId) -> u64 {
        let mut hash = self.secret.hasher();
        hash.write_u64(epoch);
        match addr.ip() {
            IpAddr::V4(ip) => hash.write(&ip.to_ipv6_mapped().octets()),
            IpAddr::V6(ip) => hash.write(&ip.octets()),
        }
        hash.write_u16(addr.port());
        hash.write_u64(boot.as_u64());
        hash.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, id};
    use crate::types::NodeId;

    #[test]
    fn a_cluster_is_founded_only_if_none_can_exist() {
        use SeedStatus::{Full, Joined, Joining as Joiner};
        let params = Fixture::new(Phase::Joining, 0).cx.params.clone();
        let (twice, cold, tick) = (params.hello_interval * 2, params.cold_start_wait, Span::nanos(1));
        let (higher, lower) = (id(1), NodeId::from_u64(0));
        let cases = [
            (&[][..], Span::ZERO, true, "there are no seeds"),
            (&[None], cold, false, "the silent seed may be a member"),
            (&[Some((higher, Joiner))], twice.saturating_sub(tick), false, "the other joiner may have found a cluster"),
            (&[Some((higher, Joiner))], twice, true, "this node has the lowest id"),
            (&[Some((lower, Joiner))], cold, false, "the other joiner has the lowest id"),
            (&[Some((higher, Joiner)), None], cold.saturating_sub(tick), false, "the silent seed may still answer"),
            (&[Some((higher, Joiner)), None], cold, true, "the silent seed has had its time"),
            (&[Some((higher, Joiner)), Some((higher, Joined))], cold, false, "a member has answered"),
            (&[Some((higher, Joiner)), Some((higher, Full))], cold, false, "a full cluster exists too"),
        ];
        for (answers, waited, founds, why) in cases {
            let (mut fx, mut join) =
                (Fixture::new(Phase::Joining, 0), Joining::new(&params, HashKey(1 << 64 | 2), at(0)));
            join.note_other_joiner(&mut fx.cx);
            fx.set_now(at(0) + waited);
            for (n, answer) in (1..).zip(answers) {
                join.targets.add(addr(n), TargetKind::Seed);
                join.targets.by_addr(addr(n)).expect("a seed").answer =
                    answer.map(|(id, status)| Answer { id, at: fx.cx.now(), status });
            }
            assert_eq!(join.may_found(&fx.cx), founds, "{why}");
        }
    }

    #[test]
    fn cookies_expire_within_two_minutes() {
        let issuer = CookieIssuer::new(HashKey(1 << 64 | 2));
        let (a, b): (SocketAddr, SocketAddr) = (([10, 0, 0, 1], 7).into(), ([10, 0, 0, 1], 8).into());
        let boot = BootId::from_u64(9);
        let at = |s| Instant::ZERO + Span::secs(s);
        let cookie = issuer.make(at(30), a, boot);
        assert!(issuer.check(at(31), a, boot, cookie) && issuer.check(at(119), a, boot, cookie));
        assert!(!issuer.check(at(120), a, boot, cookie), "too old");
        assert!(!issuer.check(at(31), b, boot, cookie), "another address");
        assert!(!issuer.check(at(31), a, BootId::from_u64(8), cookie), "another instance");
        assert!(!CookieIssuer::new(HashKey(1 << 64 | 3)).check(at(31), a, boot, cookie), "another node's");
    }
}
