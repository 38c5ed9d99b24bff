//! Checks that every process receives each rumor exactly once, or exactly one report that the rumor is lost. All
//! processes must subscribe to all topics.
//!
//! The rule holds for rumors that are published after the process is ready to receive them ([`Node::hears_rumors`]).
//! Each rumor must arrive unchanged and in the requested order. Rumors that were published before the process became a
//! member must not be reported as lost. If clocks have been fast or slow, nodes cannot tell on which side of the join a
//! rumor lies that is closer to it than the clocks have drifted apart. Neither rule holds for such a rumor.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::{NodeHooks, ParamsFields, ParamsHooks};
use bruit::{Event, Instant, Limits, Node, NodeId, Order, Params, Phase, RumorId, RumorRef, RumorStart, Span};
use bruit_sim::{HostId, Observer, World};
use xxhash_rust::xxh3::xxh3_64;

use super::census::{Census, ProcessView};
use super::disturbance::Disturbance;
use super::excuses::{Excuse, Judgements, first_of};
use super::promises::Promise;
use super::quiet::spreading_time;

/// A process that publishes rumors: the id of its node, and the lower half of its boot id.
type Publisher = (NodeId, u32);

/// All published rumors, and what each process has received: rumors, and reports of lost ones.
#[derive(Debug, Default)]
pub(super) struct ExactlyOnce {
    /// The rumors of each publisher, in the order of their sequence numbers.
    published: BTreeMap<Publisher, Vec<Published>>,
    subscribers: BTreeMap<HostId, Subscriber>,
    /// The processes that are members of the cluster now.
    members: BTreeSet<Publisher>,
    /// Whether the test promises that no process is ever cut off, paused or slow, so that stricter rules apply.
    undisturbed: bool,
    /// The number of rumors of each publisher that [`ExactlyOnce::overdue`] has dealt with.
    judged: BTreeMap<Publisher, usize>,
    /// The most that the rate of any clock has been wrong, in thousandths.
    pub drift_permille: u64,
    clocks: Clocks,
    pub disturbance: Disturbance,
}

/// Adds up how far the clocks of the hosts drift apart.
#[derive(Debug, Default)]
struct Clocks {
    /// The microseconds that each clock gains in a second, if its rate was ever set.
    gains_ppm: BTreeMap<HostId, i32>,
    /// The time that the fastest clock of each moment has gained on the slowest, until `at`.
    apart: Span,
    at: Instant,
}

impl Clocks {
    fn advance(&mut self, to: Instant) {
        let (slowest, fastest) = self.gains_ppm.values().fold((0, 0), |(min, max), ppm| (min.min(*ppm), max.max(*ppm)));
        self.apart = self.apart + to.since(self.at).permille(u64::from(fastest.abs_diff(slowest)).div_ceil(1_000));
        self.at = self.at.max(to);
    }
}

/// A published rumor.
#[derive(Clone, Copy, Debug)]
struct Published {
    /// The virtual time of the publication.
    at: Instant,
    /// The hash of the payload.
    hash: u64,
}

/// A process, and the events about rumors that it has reported.
#[derive(Debug, Default)]
struct Subscriber {
    started_at: Instant,
    /// The identity of the process as a publisher.
    publisher: Option<Publisher>,
    /// The event loops that do not hear rumors yet, with one bit for each.
    deaf_loops: u32,
    /// The last time at which the process reported a loss.
    last_loss_at: Instant,
    /// The time at which the process became a member.
    joined_at: Option<Instant>,
    /// The value of [`Clocks::apart`] at that time.
    apart_at_join: Span,
    /// From this time on, the process must receive each newly published rumor, or a report that the rumor is lost.
    complete_since: Option<Instant>,
    /// The time after `complete_since` for which a process that has founded a cluster apart cannot place rumors.
    founder_margin: Span,
    /// The last time at which its small queue of events has overflowed.
    overflowed_at: Option<Instant>,
    /// The rumors of each publisher that the process has received or reported as lost.
    received: BTreeMap<Publisher, Received>,
    /// The events about rumors that the check has not processed yet.
    events: Vec<Event>,
}

/// The rumors of one publisher at one process: the sequence numbers of those that the process has delivered, and of
/// those that it has reported as lost.
#[derive(Debug, Default)]
struct Received {
    delivered: BTreeSet<u64>,
    lost: BTreeSet<u64>,
}

impl ExactlyOnce {
    /// From now on, also checks the rules that hold only if no process is ever cut off, paused or slow.
    pub fn undisturbed(&mut self) {
        self.undisturbed = true;
    }

    /// Notes a new process.
    pub fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        let publisher = Some(publisher_of(node));
        let subscriber = Subscriber { started_at: at, publisher, deaf_loops: 1, ..Subscriber::default() };
        self.subscribers.insert(host, subscriber);
    }

    /// Notes the number of event loops of a new process.
    pub fn set_loops(&mut self, host: HostId, loops: u8) {
        if let Some(subscriber) = self.subscribers.get_mut(&host) {
            subscriber.deaf_loops = u32::MAX >> (u32::BITS - u32::from(loops));
        }
    }

    /// Notes that a clock is fast or slow, so that nodes misjudge the ages of rumors.
    pub fn clock_rate_changed(&mut self, host: HostId, gains_ppm: i32) {
        self.clocks.gains_ppm.insert(host, gains_ppm);
        self.drift_permille = self.drift_permille.max(u64::from(gains_ppm.unsigned_abs()).div_ceil(1_000));
    }

    /// Notes that a process has died.
    pub fn crashed(&mut self, node: &Node) {
        self.members.remove(&publisher_of(node));
    }

    /// Notes an event of a node. [`ExactlyOnce::stepped`] checks those about rumors.
    pub fn event(&mut self, host: HostId, event: &Event) {
        let Some(subscriber) = self.subscribers.get_mut(&host) else { return };
        if matches!(event, Event::Rumor(_) | Event::RumorsLost { .. } | Event::Resync { .. }) {
            subscriber.events.push(*event);
        }
    }

    /// Processes the latest events of one event loop of a node. Returns an error message if one of them breaks a rule.
    pub fn stepped(
        &mut self,
        at: Instant,
        host: HostId,
        event_loop: u8,
        node: &Node,
        judgements: &mut Judgements,
    ) -> Option<String> {
        self.clocks.advance(at);
        if event_loop == 0 {
            self.note_published(at, node);
            if node.phase() == Phase::Joined {
                self.members.insert(publisher_of(node));
            } else {
                self.members.remove(&publisher_of(node));
            }
        }
        let (subscriber, limits) = (self.subscribers.get_mut(&host)?, node.params().limits());
        if subscriber.events.iter().any(|event| matches!(event, Event::Resync { .. }))
            && limits.events < Limits::default().events
        {
            subscriber.overflowed_at = Some(at);
        }
        if node.phase() == Phase::Joined {
            if subscriber.joined_at.is_none() {
                (subscriber.joined_at, subscriber.apart_at_join) = (Some(at), self.clocks.apart);
            }
            subscriber.deaf_loops &= !(u32::from(node.hears_rumors()) << event_loop);
            if subscriber.deaf_loops == 0 && subscriber.complete_since.is_none() {
                // A node that is alone can only estimate later which rumors of another cluster are older than it.
                let is_apart = node.members_up() == 1 && (self.members.len() > 1 || !self.published.is_empty());
                subscriber.founder_margin = if is_apart { node.params().gossip_interval() * 2 } else { Span::ZERO };
                subscriber.complete_since = Some(at);
            }
        }
        let mut wrong = None;
        for event in core::mem::take(&mut subscriber.events) {
            let found = match event {
                Event::Rumor(rumor) => self.on_delivered(host, node, &rumor, judgements),
                Event::RumorsLost { origin, boot, from, to } => {
                    self.on_lost(at, host, node, (origin, boot), (from, to), judgements)
                }
                _ => None,
            };
            wrong = wrong.or(found);
        }
        if node.phase() == Phase::Left {
            wrong = wrong.or(self.missing_after_leave(at, host, node, judgements));
        }
        wrong
    }

    /// Returns an error message if an event loop of a process that has left retains a rumor, and has neither delivered
    /// nor reported that rumor or an earlier one.
    fn missing_after_leave(
        &self,
        at: Instant,
        host: HostId,
        node: &Node,
        judgements: &mut Judgements,
    ) -> Option<String> {
        let subscriber = self.subscribers.get(&host)?;
        let since = subscriber.answerable_since(&self.clocks)?;
        self.published.iter().filter(|(publisher, _)| **publisher != publisher_of(node)).find_map(|(publisher, all)| {
            let id = |sequence| RumorId { origin: publisher.0, boot: publisher.1, sequence };
            let last = (1..=all.len() as u64).rev().find(|n| node.retained(at, id(*n)).is_some())?;
            let rumor = |n: u64| &all[n as usize - 1];
            let missing = (1..=last).rev().find(|n| rumor(*n).at >= since && !subscriber.knows(*publisher, *n));
            let is_overflowed = missing.is_some_and(|n| subscriber.overflowed_at >= Some(rumor(n).at));
            let excuse = is_overflowed.then_some(Excuse::FULL_EVENT_QUEUE);
            let wrong = missing.map(|n| format!("has left with neither {} nor a report that it is lost", id(n)));
            judgements.judge("rumor_arrival", wrong, excuse)
        })
    }

    /// Notes the rumors that a node has published since the last call.
    fn note_published(&mut self, at: Instant, node: &Node) {
        let Some(last) = node.published() else { return };
        let all = self.published.entry((last.origin, last.boot)).or_default();
        for sequence in all.len() as u64 + 1..=last.sequence {
            let payload = node.retained(at, RumorId { sequence, ..last }).map_or(&[][..], |(_, payload)| payload);
            all.push(Published { at, hash: xxh3_64(payload) });
        }
    }

    /// Notes that a process has delivered a rumor. Returns an error message if this breaks a rule.
    fn on_delivered(
        &mut self,
        host: HostId,
        node: &Node,
        rumor: &RumorRef,
        judgements: &mut Judgements,
    ) -> Option<String> {
        let (id, n) = (rumor.id, rumor.id.sequence);
        let publisher = (id.origin, id.boot);
        let Some(published) = self.published.get(&publisher).and_then(|all| all.get(n as usize - 1)) else {
            return Some(format!("received {id}, which nobody has published"));
        };
        let payload = node.rumor(rumor);
        if payload.is_some_and(|payload| xxh3_64(payload) != published.hash) {
            return Some(format!("received {id} with another payload"));
        }
        let unreadable = payload.is_none().then(|| format!("received {id}, but cannot read it"));
        let excuse = (!are_ample(node.params(), self.published.len())).then_some(Excuse::EVICTED_BEFORE_READ);
        if let Some(wrong) = judgements.judge("rumor_payload", unreadable, excuse) {
            return Some(wrong);
        }
        let subscriber = self.subscribers.get_mut(&host)?;
        let is_too_old = self.undisturbed && subscriber.is_older_than_membership(published, node);
        let received = subscriber.received.entry(publisher).or_default();
        let last = received.delivered.last().copied();
        if !received.delivered.insert(n) {
            return Some(format!("received {id} twice"));
        }
        if received.lost.contains(&n) {
            return Some(format!("received {id} and a report that it is lost"));
        }
        if is_too_old && node.params().rumor_start() == RumorStart::Now {
            return Some(format!("received {id}, which was published before it joined"));
        }
        let in_order = node.order_of(rumor.topic) == Some(Order::Origin);
        last.filter(|last| in_order && *last > n).map(|last| format!("received {id} behind rumor {last}"))
    }

    /// Notes that a process has reported the rumors `from` to `to` of a publisher as lost. Returns an error message if
    /// this breaks a rule.
    fn on_lost(
        &mut self,
        at: Instant,
        host: HostId,
        node: &Node,
        publisher: Publisher,
        (from, to): (u64, u64),
        judgements: &mut Judgements,
    ) -> Option<String> {
        let what = |n: u64| RumorId { origin: publisher.0, boot: publisher.1, sequence: n };
        let all = self.published.get(&publisher).map(Vec::as_slice).unwrap_or_default();
        if from == 0 || from > to || to > all.len() as u64 {
            let count = all.len();
            return Some(format!(
                "received a report that {} to {to} are lost, of {count} that were published",
                what(from)
            ));
        }
        let retention = node.params().rumor_retention().permille(1_000_u64.saturating_sub(self.drift_permille));
        let retained = at.since(all[to as usize - 1].at) < retention;
        let has_newcomer = self.subscribers.values().any(|other| other.joined_at > Some(all[from as usize - 1].at));
        let are_too_many = self.subscribers.len() > node.params().limits().members as usize;
        let subscriber = self.subscribers.get_mut(&host)?;
        subscriber.last_loss_at = at;
        // A node allows for clocks that are one thousandth apart, and rather reports too much.
        let is_early_by = |permille: u64| {
            let published_at = all[from as usize - 1].at;
            published_at + node.params().ack_ceiling() * 2 + at.since(published_at).permille(permille)
                < subscriber.started_at
        };
        // Only the origin knows the age of rumors that no member has received. A node cannot tell an origin that it does
        // not hold as up from one that has crashed, whose losses it must report without an answer.
        let is_held_up =
            node.member(publisher.0).is_some_and(|held| held.boot.tag() == publisher.1 && held.state.is_up());
        let seems_dead = !is_held_up && self.disturbance.lasts_at(at);
        let has_asked_in_vain = at.since(subscriber.started_at) >= node.settle_time() * u32::from(u8::MAX)
            && (are_too_many || node.counters().late_answers > 0 && self.disturbance.lasts_at(at));
        let has_earlier = subscriber.received.get(&publisher).is_some_and(|it| it.delivered.iter().any(|n| *n < from));
        let excuse = first_of([
            (Excuse::EARLY_LOSS_WITH_DRIFT, !is_early_by(2 * self.drift_permille + 1)),
            (Excuse::EARLY_LOSS_OF_GONE_ORIGIN, !self.members.contains(&publisher)),
            (Excuse::EARLY_LOSS_OF_CUT_OFF_ORIGIN, seems_dead),
            (Excuse::EARLY_LOSS_WITHOUT_ANSWER, has_asked_in_vain),
            (Excuse::EARLY_LOSS_AFTER_STALE_RUMOR, has_earlier && self.disturbance.lasts_at(at)),
            (Excuse::EARLY_LOSS_AT_LEAVE, node.phase() == Phase::Left),
        ]);
        let is_early = is_early_by(1) && node.params().rumor_start() == RumorStart::Now;
        let early = is_early.then(|| Promise::NoEarlyLoss.describe(format!("reports {} as lost", what(from))));
        let early = judgements.unless(early, excuse);
        let (mut needless, mut repeated) = (None, None);
        // A crash disturbs nothing, but `early` has judged the reports about an origin that is gone.
        let has_origin = self.members.contains(&publisher);
        for n in from..=to {
            if self.undisturbed && has_origin && subscriber.is_older_than_membership(&all[n as usize - 1], node) {
                needless.get_or_insert_with(|| {
                    format!("received a report that {} is lost, which was published before it joined", what(n))
                });
            }
            let received = subscriber.received.entry(publisher).or_default();
            let why = if !received.lost.insert(n) {
                "twice"
            } else if received.delivered.contains(&n) {
                "which it has received"
            } else {
                continue;
            };
            repeated.get_or_insert_with(|| format!("received a report that {} is lost, {why}", what(n)));
        }
        let wrong = early.or(judgements.judge("one_outcome", repeated, None));
        // If the origin seems dead, a node believes the members that cannot supply a rumor. A newcomer is one of them.
        let is_misled = has_newcomer && seems_dead && needless.is_none();
        if retained && self.members.contains(&publisher) {
            needless.get_or_insert_with(|| {
                format!("received a report that {} is lost, which its origin retains", what(to))
            });
        }
        let excuse = first_of([
            (Excuse::SMALL_RUMOR_STORE, !are_ample(node.params(), self.published.len())),
            (Excuse::ORIGIN_SEEMS_DEAD, is_misled),
            (Excuse::LOSS_AT_LEAVE, node.phase() == Phase::Left),
        ]);
        wrong.or(judgements.judge("loss_report", needless, excuse))
    }

    /// Returns the processes that lack a published rumor and have not reported it as lost, each with an error message.
    /// A rumor of a publisher that has gone is demanded only if some member has received it.
    pub fn missing<O: Observer>(&self, world: &World<O>, judgements: &mut Judgements) -> Vec<(HostId, String)> {
        let census = Census::take(world);
        let mut all = Vec::new();
        for process in census.members() {
            let Some(subscriber) = self.subscribers.get(&process.host) else { continue };
            let (Some(since), Some(undrifted)) = (subscriber.complete_since, subscriber.answerable_since(&self.clocks))
            else {
                continue;
            };
            let own = (process.id, process.boot.tag());
            for (publisher, published) in self.published.iter().filter(|(publisher, _)| **publisher != own) {
                let is_origin =
                    |other: &ProcessView| (other.id, other.boot.tag()) == *publisher && other.side == process.side;
                let runs = census.members().any(is_origin);
                let is_missing = |(n, rumor): &(u64, &Published)| {
                    rumor.at >= since
                        && !subscriber.knows(*publisher, *n)
                        && (runs || census.members().any(|other| self.has_delivered(other.host, *publisher, *n)))
                };
                let excuse = |(_, rumor): (u64, &Published)| {
                    first_of([
                        (Excuse::RUMOR_AT_FOUNDING, rumor.at < since + subscriber.founder_margin),
                        (Excuse::RUMOR_AT_JOIN_WITH_DRIFT, rumor.at < undrifted),
                        (Excuse::FULL_EVENT_QUEUE, subscriber.overflowed_at >= Some(rumor.at)),
                    ])
                };
                // An excuse for a later rumor holds for the earlier ones too.
                let last = (1..).zip(published).filter(is_missing).last();
                let wrong = last.map(|(n, _)| {
                    let id = RumorId { origin: publisher.0, boot: publisher.1, sequence: n };
                    (process.host, format!("has received neither {id} nor a report that it is lost"))
                });
                all.extend(judgements.judge("rumor_arrival", wrong, last.and_then(excuse)));
            }
        }
        all
    }

    /// Judges the rumors whose time for repair has ended since the last call. `members` have been able to reach each
    /// other since `together_since`. If one of them holds such a rumor, all others must have it too, unless they gave it
    /// up before. Returns the members that are judged, each with an error message if it lacks a rumor, and its excuse.
    pub fn overdue(
        &mut self,
        now: Instant,
        together_since: Instant,
        members: &[HostId],
        params: &Params,
    ) -> Vec<(HostId, Option<String>, Option<Excuse>)> {
        let within = repaired_within(params, members.len() as u32);
        let mut verdicts = Vec::new();
        if now.since(together_since) < within {
            return verdicts;
        }
        let retention = params.rumor_retention().permille(1_000_u64.saturating_sub(self.drift_permille));
        let subscribers = || members.iter().filter_map(|host| Some((*host, self.subscribers.get(host)?)));
        for (publisher, published) in &self.published {
            let judged = self.judged.entry(*publisher).or_default();
            let due = published[*judged..].iter().take_while(|rumor| now.since(rumor.at) >= within);
            for (n, rumor) in (*judged as u64 + 1..).zip(due) {
                *judged += 1;
                let holds = |one: &Subscriber| one.publisher == Some(*publisher) || one.has_delivered(*publisher, n);
                if now.since(rumor.at) >= retention || !subscribers().any(|(_, one)| holds(one)) {
                    continue;
                }
                let is_answerable =
                    |one: &Subscriber| one.answerable_since(&self.clocks).is_some_and(|at| at <= rumor.at);
                for (host, one) in subscribers().filter(|(_, one)| is_answerable(one)) {
                    // A subscriber may hold rumors back behind an earlier one that it lacks, and that is judged by itself.
                    let earlier = (n as usize).checked_sub(2).map(|index| &published[index]);
                    let may_wait =
                        earlier.is_some_and(|earlier| earlier.at >= one.started_at) && !one.knows(*publisher, n - 1);
                    let excuse = first_of([
                        (Excuse::HELD_BACK_FOR_ORDER, may_wait),
                        (Excuse::EVICTED_BEFORE_REPAIR, !are_ample(params, self.published.len())),
                        (Excuse::REPAIRED_INTO_FULL_QUEUE, one.overflowed_at >= Some(rumor.at)),
                    ]);
                    let is_fine = holds(one) || one.knows(*publisher, n) && one.last_loss_at < together_since;
                    let id = RumorId { origin: publisher.0, boot: publisher.1, sequence: n };
                    verdicts.push((
                        host,
                        (!is_fine).then(|| format!("lacks {id}, which another member holds")),
                        excuse,
                    ));
                }
            }
        }
        verdicts
    }

    /// Returns whether the process on a host has delivered a rumor.
    fn has_delivered(&self, host: HostId, publisher: Publisher, n: u64) -> bool {
        self.subscribers.get(&host).is_some_and(|subscriber| subscriber.has_delivered(publisher, n))
    }
}

impl Subscriber {
    /// Returns the time from which on this process must deliver or report each published rumor.
    fn answerable_since(&self, clocks: &Clocks) -> Option<Instant> {
        Some(
            (self.complete_since? + self.founder_margin)
                .max(self.joined_at? + clocks.apart.saturating_sub(self.apart_at_join)),
        )
    }

    /// Returns whether a rumor was published clearly before this process became a member. The margin is needed because
    /// nodes can only estimate the age of a rumor.
    fn is_older_than_membership(&self, rumor: &Published, node: &Node) -> bool {
        let margin: Span = node.params().gossip_interval() * 2;
        self.joined_at.is_none_or(|joined_at| rumor.at + margin < joined_at)
    }

    fn has_delivered(&self, publisher: Publisher, n: u64) -> bool {
        self.received.get(&publisher).is_some_and(|received| received.delivered.contains(&n))
    }

    /// Returns whether this process has delivered a rumor or reported it as lost.
    fn knows(&self, publisher: Publisher, n: u64) -> bool {
        self.received
            .get(&publisher)
            .is_some_and(|received| received.delivered.contains(&n) || received.lost.contains(&n))
    }
}

/// Returns the identity of a node as a publisher.
fn publisher_of(node: &Node) -> Publisher {
    (node.me().id, node.me().boot.tag())
}

/// Returns the time within which a member gets a rumor that it has missed: it meets a member of each other zone, and
/// compares its rumors several times.
fn repaired_within(params: &Params, members: u32) -> Span {
    let contact = Span::from(params.zone_links().between("", "").interval).max(params.probe_interval());
    contact + params.probe_interval() * 4 + spreading_time(params, members) * 12
}

/// Returns whether a node has enough room for rumors: no test publishes so many that such a node drops one early.
fn are_ample(params: &Params, publishers: usize) -> bool {
    let limits = params.limits();
    limits.rumors >= 4_096
        && limits.rumor_window >= 4_096
        && limits.rumor_bytes >= 1 << 20
        && limits.origins as usize >= publishers
}
