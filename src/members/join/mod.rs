//! Joins a cluster or founds one, and lets other nodes join.
//!
//! [`Joining`] has the state, and most files in this folder add its rules. The methods of [`Members`] here call them
//! for the other mechanisms. The steps that also change other components are in `src/node/lifecycle`.

pub(crate) mod hellos;
mod other_clusters;
pub(crate) mod pages;
pub(crate) mod recall;
mod seeds;
pub(crate) mod targets;
pub(crate) mod walk;

use core::net::SocketAddr;

use crate::config::Params;
use crate::context::{Context, Message, Sender, Timer};
use crate::events::{Capacity, Event, JoinRefusal, Notice};
use crate::members::Members;
use crate::members::away::former::{FormerMembers, Known};
use crate::members::introductions::refuse_hello;
use crate::members::names::Names;
use crate::members::table::{LOCAL_SLOT, to_stranger};
use crate::members::updates::queue::Form;
use crate::types::{DropReason, HashKey, Incarnation, Instant, NodeId, Phase, Span};
use crate::wire::{Binding, Cookie, Datagram, Hello, Section, Sections, SeedStatus, State};
use hellos::CookieIssuer;
use other_clusters::Trust;
use recall::Recall;
use targets::JoinTargets;
use walk::MemberListWalk;

/// The data for joining, and for letting others join.
#[derive(Debug)]
pub(crate) struct Joining {
    step: JoinStep,
    pub targets: JoinTargets,
    /// Makes and checks the cookies of nodes that join through this one.
    pub cookies: CookieIssuer,
    pub names: Names,
    /// The time at which this node last began to join.
    started_at: Instant,
    /// The time of the next notice that no seed answers; `None` before the first one.
    silence_notice_at: Option<Instant>,
    /// The number of rounds of hellos since their backoff was last reset.
    hello_rounds: u32,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub cluster_has_state: bool,
    /// The time from which on all members should know that this node is a member.
    pub known_from: Instant,
    /// The search for the members of the restored snapshot.
    pub recall: Recall,
    /// Whether this node has founded its cluster, alone or with other joining nodes, and had no snapshot.
    pub is_founder: bool,
}

impl Joining {
    pub(crate) const fn step(&self) -> &JoinStep {
        &self.step
    }

    /// Returns the progress of fetching the member list, if this node is fetching it.
    pub(crate) const fn walk(&self) -> Option<&MemberListWalk> {
        if let JoinStep::Walk(walk) = &self.step { Some(walk) } else { None }
    }

    /// Ends the fetch of the member list and returns its progress, or `None` if no fetch is running.
    pub(crate) fn take_walk(&mut self) -> Option<MemberListWalk> {
        let walk = *self.walk()?;
        self.step = JoinStep::HELLOS;
        Some(walk)
    }

    /// Returns the time since which this node has known that other nodes are joining too.
    const fn other_joiner_since(&self) -> Option<Instant> {
        if let JoinStep::Hellos { other_joiner_since } = self.step { other_joiner_since } else { None }
    }

    /// Sets since when other nodes are known to be joining too. Only has an effect in [`JoinStep::Hellos`].
    const fn set_other_joiner(&mut self, since: Option<Instant>) {
        if let JoinStep::Hellos { other_joiner_since } = &mut self.step {
            *other_joiner_since = since;
        }
    }

    pub(crate) fn new(params: &Params, secret: HashKey, now: Instant) -> Self {
        Self {
            targets: JoinTargets::new(params.limits.seeds as usize),
            cookies: CookieIssuer::new(secret),
            step: JoinStep::HELLOS,
            names: Names::new(params),
            started_at: now,
            silence_notice_at: None,
            hello_rounds: 0,
            known_from: now,
            cluster_has_state: false,
            recall: Recall::default(),
            is_founder: false,
        }
    }

    /// Emits a notice if a member already knows this node's boot id before its first join: the boot id was reused.
    pub(super) fn look_for_reused_boot_id(&self, cx: &mut Context, cookie: &Cookie) {
        let (boot, is_new) = (cx.me.boot, self.known_from == cx.me.started_at);
        if is_new && cx.phase() == Phase::Joining && cookie.held.is_some_and(|held| held.boot == boot) {
            cx.notify(Notice::UnsafeBootId { boot, reused: true });
        }
    }
}

/// The present step of joining. A node that is a member already takes the same steps to find the other half of a
/// partitioned cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum JoinStep {
    /// Sends hellos to the seeds and to other joining nodes, and waits for a member to answer.
    Hellos {
        /// The time since which this node has known that other nodes are joining too.
        other_joiner_since: Option<Instant>,
    },
    /// Fetches the list of all members, page by page.
    Walk(MemberListWalk),
    /// Sends hellos to another instance with this node's name. If that instance has not answered by the time `until`,
    /// this node becomes a member under the name.
    CheckNamesake { until: Instant },
}

impl JoinStep {
    /// The first step of joining, while this node knows of no other joining node.
    pub const HELLOS: Self = Self::Hellos { other_joiner_since: None };
}

/// Connects joining and admission to the rest of [`Members`].
impl Members {
    /// Recalls the members of a snapshot, whose instances of this node are noted as predecessors already.
    pub(crate) fn begin_recall(&mut self, cx: &Context, stored: Vec<Known>) {
        self.join.recall = Recall::restored(&stored, self.join.names.predecessors.clone());
        self.former = FormerMembers::restored(cx.params.limits.book, cx.me.id, stored);
    }

    /// Restarts the rounds of hellos to recalled members, because this node begins to join or has become a member.
    pub(crate) fn restart_recall(&mut self, cx: &mut Context) {
        self.join.recall.restart(cx.now(), cx.phase());
        self.greet_recalled(cx);
    }

    /// See `Joining::greet_recalled`.
    pub(crate) fn greet_recalled(&mut self, cx: &mut Context) {
        self.join.greet_recalled(cx, &self.table, &mut self.former);
    }

    /// Resets the progress of joining.
    pub(crate) fn begin_joining(&mut self, cx: &mut Context) {
        self.join.begin(cx);
        self.restart_recall(cx);
    }

    /// Sends hellos to the join targets, and plans the next round.
    pub(crate) fn send_hello_round(&mut self, cx: &mut Context) {
        self.try_other_key(cx);
        self.join.send_round(cx, &self.table);
    }

    /// Handles a datagram with the label of another cluster.
    ///
    /// A hello is answered with this node's own label. The joiner cannot verify the answer, but sees the other label,
    /// and reports that its own is probably wrong.
    pub(crate) fn on_other_cluster(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let header = &datagram.header;
        match cx.phase() {
            Phase::Joining => {
                if self.join.targets.note_other_cluster(from) {
                    cx.notify(Notice::OtherCluster { at: from });
                }
            }
            Phase::Joined if header.is_first_contact() => refuse_hello(cx, from, datagram, self.seal_len()),
            Phase::Idle | Phase::Joined | Phase::Leaving | Phase::Left => {}
        }
    }

    /// Handles a datagram of this node that has come back to it. The nonce of a hello shows which seed leads back to
    /// this node.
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
                if let Section::Hello(raw) = section {
                    self.join.targets.note_own_hello(now, from, raw.get().nonce);
                }
            }
        }
    }

    /// Sends this node's profile to the address `addr` of a member, if the member advertises another address, or if
    /// this node [was refused](crate::members::admission) before.
    ///
    /// Gossip goes to the advertised address, so it never arrives if that address is wrong. With the profile, the
    /// member can ask this node for a [reachability check](crate::members::paths::reachability).
    pub(crate) fn send_introduction(&self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        let elsewhere = self.table.find(id).is_some_and(|slot| slot != LOCAL_SLOT && self.table.addr(slot) != addr);
        if (elsewhere || self.admission.was_refused()) && cx.phase() == Phase::Joined {
            cx.push(to_stranger(addr, Message::Introduction));
        }
    }

    /// Answers a hello with this status. `missing` is the capacity that the table lacks for the sender.
    pub(crate) fn answer_hello(
        &mut self,
        cx: &mut Context,
        sender: Sender,
        hello: Hello,
        status: SeedStatus,
        missing: Option<Capacity>,
    ) -> Result<(), DropReason> {
        if status == SeedStatus::Joining {
            self.join.note_hello(cx, &self.table, &sender, &hello);
        }
        if !cx.admit_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        if status == SeedStatus::Full
            && let Some(capacity) = missing
        {
            self.refuse_member(cx, sender.id, capacity);
        }
        cx.counters.hellos_answered += 1;
        cx.answer(sender, Message::Cookie { nonce: hello.nonce, asker: sender.id, status })
    }

    /// Passes the answer to a hello (a cookie) to the code that sent the hello, found by its nonce. Returns whether the
    /// answer comes from a join target, or from a member that searches for a lost one.
    pub(crate) fn note_cookie(&mut self, cx: &mut Context, sender: Sender, cookie: Cookie) -> bool {
        if self.reachability.on_cookie(cx, &self.table, sender, &cookie)
            || self.join.on_cookie_of_walk(cx, &self.table, sender, &cookie)
            || self.admission.take_answer(&cookie, sender.addr, cx.params.limits.members)
        {
            return false;
        }
        let awaited_seeds = self.join.awaits_seeds(cx, &self.table);
        let is_up = sender.slot.is_some_and(|slot| self.table.get(slot).state.is_up());
        let Some(addr) = self.join.note_answer(cx, &sender, is_up, &cookie) else {
            let is_from_searcher = self.join.is_from_searcher(cx, &sender, &cookie);
            cx.counters.late_answers += u64::from(!is_from_searcher);
            return is_from_searcher;
        };
        self.join.recall.note_answer(&self.former, &sender, addr, &cookie);
        self.greetings.note_answer(addr);
        if is_up {
            self.greetings.end(sender.id, addr);
        }
        if awaited_seeds && self.join.recall.is_confirmed() && cookie.status == SeedStatus::Joining {
            self.greet_recalled(cx);
        }
        true
    }

    /// Ends the joining, and makes this node alive in its own table.
    pub(crate) fn take_incarnation(&mut self, cx: &mut Context, incarnation: Incarnation) {
        self.join.end_joining(cx, incarnation, self.roster.up_len() == 0);
        self.join.review_seeds(&self.table);
        let member = self.table.get_mut(LOCAL_SLOT);
        member.incarnation = incarnation;
        member.state = State::Alive;
    }

    /// Announces this node, and starts the timers of a member. Returns the time at which all members should know it.
    pub(crate) fn begin_membership(&mut self, cx: &mut Context) -> Instant {
        let now = cx.now();
        self.update_fingerprint(cx, LOCAL_SLOT);
        self.note_changed(LOCAL_SLOT);
        self.announce(cx, LOCAL_SLOT, Form::Profile, None);
        self.join.known_from = now + self.settle_time();
        self.admission.schedule(cx, self.join.known_from);
        // A random offset keeps the nodes of a cluster from all probing at the same time.
        let offset = Span::nanos(cx.rng.next_u64() % cx.params.probe_interval.as_nanos().max(1));
        cx.arm(Timer::Probe, self.next_on_grid(now + offset));
        if cx.params.ring_watch {
            let first = self.next_on_grid(now + cx.params.probe_interval);
            cx.arm(Timer::Predecessor, first);
        }
        self.fast_watch.begin(cx);
        cx.arm(Timer::Reconnect, now + cx.params.revive_interval + offset);
        if self.zones.uses_bridges() {
            cx.arm_earlier(Timer::Zones, now);
        }
        let known_at = self.join.known_from;
        self.reachability.begin(now, known_at);
        known_at
    }

    /// Introduces this node to the seeds that have answered.
    pub(crate) fn introduce_to_seeds(&self, cx: &mut Context) {
        for target in self.join.targets.iter() {
            if let Some(answer) = target.answer {
                self.send_introduction(cx, answer.id, target.addr);
            }
        }
    }

    /// Resets this node's incarnation and stops the timers of a member.
    pub(crate) fn reset_own_entry(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.gossip.forget(LOCAL_SLOT);
        self.remove_from_fingerprint(now, LOCAL_SLOT);
        // Others may forget this generation and still hold its log, whose versions must not be used again.
        let last = core::mem::take(&mut self.table.get_mut(LOCAL_SLOT).incarnation);
        self.join.names.note_own(last);
        self.push.cancel();
        for timer in [Timer::Probe, Timer::Predecessor, Timer::Gossip, Timer::Settle, Timer::Reconnect] {
            cx.disarm(timer);
        }
        self.note_changed(LOCAL_SLOT);
    }

    /// Whether to drop a datagram from an unknown process, because another cluster may have taken over the address of a
    /// dead or forgotten member. `is_bound` says whether the datagram names this node as its receiver.
    pub(super) fn may_be_of_other_cluster(
        &mut self,
        cx: &mut Context,
        sender: &Sender,
        is_bound: bool,
        sections: Sections<'_>,
    ) -> bool {
        sections.into_iter().any(|section| match section {
            Section::Cookie(raw) => raw.get().is_some_and(|cookie| {
                let trust = self.join.judge_cookie(cx, &self.table, &self.former, sender, &cookie);
                if let Trust::OtherCluster(addr) = trust {
                    self.greetings.note_other_cluster(addr);
                    if self.join.targets.is_seed(addr) && self.join.targets.note_other_cluster(addr) {
                        cx.notify(Notice::OtherCluster { at: addr });
                    }
                }
                trust != Trust::ThisCluster
            }),
            Section::Profiles(profiles) if !is_bound => {
                profiles.into_iter().any(|own| self.refuses_introduction(cx, sender.id, own.addr))
            }
            _ => false,
        })
    }

    /// Whether to reject an introduction of `id` at `addr`, because this node knows of another instance at that address,
    /// even a forgotten one. The introduction then only answers a datagram for that instance. If the names match, sends
    /// a hello to check further.
    fn refuses_introduction(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) -> bool {
        if let Some(slot) = self.table.find_other(id).filter(|slot| self.table.addr(*slot) == addr) {
            self.greetings.greet_successor(cx, &self.table, &self.join.targets, slot);
        }
        self.former.last_addr(&self.table, id) == Some(addr) || self.table.has_addr(addr)
    }

    /// Begins to join again, after the member at `by` has refused this node.
    pub(crate) fn join_after_refusal(&mut self, cx: &mut Context, by: SocketAddr) {
        let now = cx.now();
        self.table.get_mut(LOCAL_SLOT).state = State::Alive;
        self.set_phase(cx, Phase::Joining);
        self.join.started_at = now;
        self.join.targets.iter_mut().for_each(|target| target.answer = None);
        cx.emit(Event::JoinRefused { reason: JoinRefusal::Full, by });
        self.join.send_hellos_rarely(cx);
    }

    /// Leaves if most of the asked members have no room for this node.
    pub(crate) fn check_admission(&mut self, cx: &mut Context) {
        if self.admission.evaluate(cx, &self.table, &self.roster) {
            let left = self.on_leave_command(cx);
            debug_assert!(left.is_ok(), "a member can leave");
        }
    }
}
