//! Averages numbers over all members by gossip, so that no node has to hold all of them.
//!
//! The method is flow updating, see [`Flow`]. Each node has a *share*, which starts as its own contribution. In each
//! round, it sends a request to one of a few random neighbours, round-robin. The neighbour adjusts their flow so that
//! both shares become equal, and answers with the new flow. So all shares approach the average.
//!
//! If an answer is lost, only the neighbour has changed its share, and the total over all nodes is wrong until a later
//! answer arrives. So before a node turns to the next neighbour, it repeats its request: twice in the same round, and
//! again in the next two rounds. With only one request in a round, 30 % packet loss would double the number of rounds
//! that are needed.
//!
//! All members take part once one of them contributes a number. Each of them announces the average to a random member:
//! at first in every round, later in one of 16 rounds. The requests alone would not reach all members, because not
//! every member is picked as a neighbour.
//!
//! When a neighbour is gone, a node resets the flow to it. This removes the neighbour's contribution from the result
//! without restarting the computation.
//!
//! Members that contribute nothing count as zero. So a node gets the sum over all members when it multiplies the
//! average by the number of members that are up. If a member has no room for another number, its contribution is
//! missing from the sum.

use xxhash_rust::xxh3::xxh3_64;

use super::averages::{Averages, AveragingLink, Exchange, LINKS, PICKS};
use crate::bounded::MemberSlot;
use crate::config::Limits;
use crate::context::{Context, Message, Outgoing, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Flow, FlowReport, Instant, Phase, Refusal, Span};
use crate::wire::{
    Flows, KEY_MAX, Kind, MIN_MAX_DATAGRAM, OVERHEAD_INTRO, RawAverages, RawFlow, SECTION_HEADER, Writer,
};

/// The largest magnitude of a number that a node may contribute to an average.
const VALUE_MAX: f64 = 1e30;
/// The maximum number of requests that a node sends to its neighbour in one round of averaging.
const TRIES_PER_ROUND: u32 = 3;
/// After this many unanswered requests to one neighbour, a node turns to the next one.
const TRIES_IN_A_ROW: u8 = 9;
/// After this many unanswered requests, a node no longer averages with a neighbour, even if the neighbour counts as up.
const TRIES_MAX: u8 = 63;

/// When a node begins to average a new number, it informs one random member in each of this many rounds. After these
/// rounds, only about one member in 100,000 has not heard of the number.
const ANNOUNCED_ROUNDS: u32 = 12;
/// After the first [`ANNOUNCED_ROUNDS`] rounds, a node informs a random member in only one of this many rounds. So
/// members that join later learn of the numbers too.
const THEN_ONE_ROUND_IN: u32 = 16;
/// Requests take about this node's share of a limited link, divided by this number. Answers take as much again.
const LINK_PART: u32 = 8;

/// A request across a limited link is repeated this often without drawing lots.
const REPEATS_WITHOUT_LOTS: u8 = 2;

const _: () = {
    assert!((TRIES_IN_A_ROW as u32).is_multiple_of(TRIES_PER_ROUND), "a round has one neighbour");
    assert!(TRIES_MAX.is_multiple_of(TRIES_IN_A_ROW), "a silent neighbour is dropped at the end of its turn");
};

/// The result of an average by gossip, as far as this node knows it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    /// The mean of all contributions. Members that contribute nothing do not count.
    pub mean: f64,
    /// The sum of all contributions. It is estimated as the mean over all members, including those that contribute
    /// nothing, times the number of members that are up.
    pub sum: f64,
    /// The number of members that contribute. This is an estimate by gossip too, so it need not be a whole number.
    pub count: f64,
    /// The number of rounds for which this node has averaged this number. A round takes one gossip interval. After some
    /// 20 rounds the result is right within 1 %, even at 30 % loss.
    pub rounds: u32,
}

/// The averages in which this node takes part, and the state of the present round.
#[derive(Debug)]
pub(crate) struct Averaging {
    pub(super) averages: Averages,
    /// The index of the present neighbour, with which this node averages in this round.
    current_link: usize,
    /// The number of rounds since this node last began to average a new number.
    rounds_since_new: u32,
    /// The number of requests sent to the neighbour in this round. 0 once the neighbour has answered.
    tries: u32,
    round_began_at: Instant,
}

impl Averaging {
    pub(crate) fn new(limits: &Limits, now: Instant) -> Self {
        const ROOM: usize = MIN_MAX_DATAGRAM - OVERHEAD_INTRO - SECTION_HEADER - size_of::<RawAverages>();
        assert!(limits.averages as usize * size_of::<RawFlow>() <= ROOM, "one datagram has room for all numbers");
        Self {
            averages: Averages::new(limits.averages as usize),
            current_link: 0,
            rounds_since_new: 0,
            tries: 0,
            round_began_at: now,
        }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        Averages::memory_bytes(limits.averages as usize)
    }
}

/// Returns the id by which messages refer to an averaged number: the hash of its name.
fn id_of(name: &[u8]) -> u64 {
    xxh3_64(name)
}

/// Whether a neighbour's answer seems lost. All estimates are wrong until it is repeated, and on a limited link the next
/// lot for that neighbour can be minutes away.
fn is_overdue(cx: &Context, members: &Members, link: &AveragingLink) -> bool {
    (1..=REPEATS_WITHOUT_LOTS).contains(&link.missed)
        && cx.now().since(link.asked_at) > members.ack_timeout(cx, link.slot) * 2
}

impl Averaging {
    /// Returns how many numbers this node averages with the other members.
    pub(crate) fn averages_used(&self) -> u32 {
        self.averages.len()
    }

    /// Sets or withdraws the number that this node contributes to an average.
    pub(crate) fn on_contribute(&mut self, cx: &mut Context, name: &[u8], value: Option<f64>) -> Result<(), Refusal> {
        match cx.phase() {
            Phase::Joined => {}
            Phase::Idle | Phase::Joining => return Err(Refusal::NotJoined),
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        if !(1..=KEY_MAX).contains(&name.len()) {
            return Err(Refusal::KeyLength { got: name.len(), max: KEY_MAX });
        }
        if value.is_some_and(|value| value.is_nan() || value.abs() > VALUE_MAX) {
            return Err(Refusal::NotANumber);
        }
        let averages = &mut self.averages;
        let (was_off, known) = (averages.is_off(), averages.find(id_of(name)));
        let Some(at) = known.or_else(|| value.and_then(|_| averages.join(id_of(name)))) else {
            // The average is unknown, and was not added: either this is a withdrawal, or the table is full.
            let max = cx.params.limits.averages;
            return if value.is_none() { Ok(()) } else { Err(Refusal::TooManyAverages { max }) };
        };
        averages.contribute(at, value);
        if known.is_none() {
            self.rounds_since_new = 0;
        }
        if was_off {
            self.begin_averaging(cx);
        }
        Ok(())
    }

    /// Starts the rounds of averaging. The first one comes after a random time, so that not all nodes begin at once.
    fn begin_averaging(&mut self, cx: &mut Context) {
        debug_assert!(!self.averages.is_off());
        let now = cx.now();
        let interval = cx.params.gossip_interval.as_nanos().min(u64::from(u32::MAX)) as u32;
        let wait = Span::nanos(u64::from(cx.rng.below(interval)));
        (self.tries, self.round_began_at) = (0, now + wait);
        cx.arm(Timer::Averages, now + wait);
    }

    /// Begins a round of averaging, or repeats the request to the neighbour that has not answered in the present round.
    pub(crate) fn on_averages_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        match cx.phase() {
            Phase::Joined => {}
            // Keep the timer armed: this node may join again, for example after a lost name conflict.
            Phase::Idle | Phase::Joining | Phase::Leaving => return self.end_round(cx),
            Phase::Left => return,
        }
        if (1..TRIES_PER_ROUND).contains(&self.tries) {
            self.ask_neighbour(cx, members);
            return;
        }
        self.drop_lost_neighbours(members);
        self.averages.count_round(members.roster.up_count(), self.slowdown(cx, members));
        if self.averages.is_off() {
            (0..LINKS).for_each(|at| self.averages.drop_link(at));
            return;
        }
        if self.averages.rests() {
            self.round_began_at = now;
            self.end_round(cx);
            return;
        }
        self.pick_neighbours(cx, members);
        let unanswered = self.tries > 0;
        (self.tries, self.round_began_at) = (0, now);
        self.select_next_neighbour(unanswered);
        self.ask_neighbour(cx, members);
        self.announce_averages(cx, members);
    }

    /// Announces the averages to a random member, so that it takes part: in each of the first rounds, then rarely.
    fn announce_averages(&mut self, cx: &mut Context, members: &Members) {
        self.rounds_since_new = self.rounds_since_new.saturating_add(1);
        if self.rounds_since_new > ANNOUNCED_ROUNDS && cx.rng.below(THEN_ONE_ROUND_IN) > 0 {
            return;
        }
        let mut drawn = [MemberSlot::NONE];
        if members.roster.sample_all(&mut cx.rng, &mut drawn, |slot| members.is_reachable(slot)) > 0
            && self.may_send(cx, members, drawn[0])
        {
            cx.push(members.table.outgoing(drawn[0], Message::AveragesNotice));
        }
    }

    /// Writes the announcement of the averages that have contributors, with this node's present value of each.
    pub(crate) fn write_averages_notice(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        let averages = &self.averages;
        if averages.numbers(false).next().is_none() {
            return;
        }
        let mut wrote = writer.push(Kind::Averages, &RawAverages::notice());
        for (at, id) in averages.numbers(false) {
            let report = FlowReport { flow: Flow::default(), share: averages.share(at) };
            wrote &= writer.extend(Kind::Averages, &RawFlow::new(id, &report));
        }
        debug_assert!(wrote, "a datagram has room for as many numbers as there may be");
        cx.counters.sent_one(Kind::Averages);
    }

    /// Stops averaging with the neighbours that are down, have restarted or do not answer.
    fn drop_lost_neighbours(&mut self, members: &Members) {
        for at in 0..LINKS {
            let Some(link) = self.averages.link(at) else { continue };
            let is_same = members.table.at(link.slot).is_some_and(|member| member.boot == link.boot);
            let is_up = is_same && members.is_reachable(link.slot);
            if !is_up || link.missed >= TRIES_MAX {
                self.averages.drop_link(at);
            }
        }
    }

    /// Picks random members as neighbours until this node has picked [`PICKS`]. They can be in other zones, because the
    /// average covers all members of the cluster.
    fn pick_neighbours(&mut self, cx: &mut Context, members: &Members) {
        let missing = PICKS.saturating_sub(self.averages.picks());
        let mut found = [MemberSlot::NONE; PICKS];
        let averages = &self.averages;
        let is_new = |slot: MemberSlot| !averages.links().any(|(_, link)| link.slot == slot && link.picked);
        let found_len = members
            .roster
            .sample_all(&mut cx.rng, &mut found[..missing], |slot| is_new(slot) && members.is_reachable(slot));
        for slot in &found[..found_len] {
            self.pick(members, *slot);
        }
    }

    /// Makes a member one of the neighbours that this node has picked, if there is room.
    fn pick(&mut self, members: &Members, slot: MemberSlot) {
        let boot = members.table.get(slot).boot;
        let averages = &mut self.averages;
        let at = averages.link_to(slot, boot).or_else(|| averages.add_link(slot, boot));
        if let Some(link) = at.and_then(|at| averages.link_mut(at)) {
            link.picked = true;
        }
        debug_assert!(averages.picks() <= PICKS);
    }

    /// Decides whether a member that has just come up becomes a neighbour of this node, in place of a present
    /// neighbour. The decision is random, so that all members are picked equally often. If each node kept its
    /// neighbours, members from the other side of a healed partition would not be picked.
    pub(crate) fn neighbour_up(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot) {
        if self.averages.is_off() || slot == LOCAL_SLOT {
            return;
        }
        let nth = cx.rng.below(members.roster.up_count()) as usize;
        let averages = &mut self.averages;
        if nth >= PICKS || averages.links().any(|(_, link)| link.slot == slot) {
            return;
        }
        let replaced = averages.links().filter(|(_, link)| link.picked).nth(nth).map(|(at, _)| at);
        if let Some(link) = replaced.and_then(|at| averages.link_mut(at)) {
            link.picked = false;
        }
        self.pick(members, slot);
    }

    /// Selects this round's neighbour, round-robin. Stays with a neighbour that has not answered, for up to
    /// [`TRIES_IN_A_ROW`] requests.
    fn select_next_neighbour(&mut self, unanswered: bool) {
        let missed = self.averages.link(self.current_link).map(|link| link.missed);
        if unanswered && missed.is_some_and(|missed| missed % TRIES_IN_A_ROW != 0) {
            return;
        }
        let after = |nth: usize| (self.current_link + nth) % LINKS;
        let next = (1..=LINKS).map(after).find(|at| self.averages.link(*at).is_some());
        self.current_link = next.unwrap_or(0);
    }

    /// Sends a request to the present neighbour, and schedules the time at which the request is repeated or the next
    /// round begins.
    fn ask_neighbour(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let link = self.averages.link(self.current_link);
        if link.is_some_and(|link| !is_overdue(cx, members, link) && !self.may_send(cx, members, link.slot)) {
            return self.end_round(cx);
        }
        self.tries += 1;
        debug_assert!(self.tries <= TRIES_PER_ROUND);
        let interval = cx.params.gossip_interval;
        let next = self.round_began_at + interval * self.tries / TRIES_PER_ROUND;
        let neighbour = self.averages.link_mut(self.current_link).map(|link| {
            (link.missed, link.asked_at) = (link.missed.saturating_add(1), now);
            link.slot
        });
        match neighbour {
            Some(slot) => {
                cx.push(members.table.outgoing(slot, Message::Averages { answer: false }));
                cx.arm(Timer::Averages, next.max(now + Span::nanos(1)));
            }
            // This node has no neighbour.
            None => self.end_round(cx),
        }
    }

    /// Draws lots for a message to a member behind a link of limited bandwidth. Averaging never ends, so it would
    /// otherwise leave nothing for keys, rumors and questions.
    fn may_send(&self, cx: &mut Context, members: &Members, slot: MemberSlot) -> bool {
        let pause = members.zones.time_to(slot, self.message_bytes()) * LINK_PART;
        let interval = cx.params.gossip_interval;
        pause <= interval || cx.rng.next_u64() % pause.as_nanos() < interval.as_nanos()
    }

    /// Returns about how many times slower averages converge because of limited links.
    fn slowdown(&self, cx: &Context, members: &Members) -> u32 {
        let time = members.zones.time_on_slowest_link(self.message_bytes());
        u32::try_from(time.as_nanos() / cx.params.gossip_interval.as_nanos()).unwrap_or(u32::MAX).max(1)
    }

    fn message_bytes(&self) -> u64 {
        (OVERHEAD_INTRO + self.averages.len() as usize * size_of::<RawFlow>()) as u64
    }

    /// Ends the round, and schedules the next one.
    fn end_round(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.tries = 0;
        let interval = cx.params.gossip_interval;
        let next = self.round_began_at + interval;
        cx.arm(Timer::Averages, if next > now { next } else { now + interval });
    }

    /// Writes, for each average, what this node holds now and what it has given to the receiver so far (the [`Flow`]).
    /// Writes nothing if the receiver is no longer a neighbour.
    pub(crate) fn write_averages(
        &mut self,
        cx: &mut Context,
        members: &Members,
        outgoing: &Outgoing,
        answer: bool,
        writer: &mut Writer<'_>,
    ) {
        let averages = &self.averages;
        let (slot, boot) = members.table.resolve(outgoing.receiver);
        let Some(link) = slot.zip(boot).and_then(|(slot, boot)| averages.link_to(slot, boot)) else { return };
        // The last average may have ended while the message waited. A section without any would be malformed.
        if averages.numbers(answer).next().is_none() {
            return;
        }
        let picked = averages.link(link).is_some_and(|link| link.picked);
        let mut wrote = writer.push(Kind::Averages, &RawAverages::new(answer, picked));
        for (at, id) in averages.numbers(answer) {
            let report = FlowReport { flow: averages.flow(at, link), share: averages.share(at) };
            wrote &= writer.extend(Kind::Averages, &RawFlow::new(id, &report));
        }
        debug_assert!(wrote, "a datagram has room for as many numbers as there may be");
        cx.counters.sent_one(Kind::Averages);
    }

    /// Processes a message of a member about averages: a notice, a request, an answer or a refusal.
    pub(crate) fn on_averages(&mut self, cx: &mut Context, members: &Members, sender: Sender, flows: &Flows<'_>) {
        let Some(slot) = sender.slot.filter(|slot| cx.phase() == Phase::Joined && members.roster.is_up(*slot)) else {
            return;
        };
        if flows.is_end() {
            if let Some(link) = self.averages.link_to(slot, sender.boot) {
                self.unlink(cx, link);
            }
            return;
        }
        let was_off = self.averages.is_off();
        debug_assert!(was_off || cx.is_armed(Timer::Averages), "the rounds go on while there is a number");
        let takes_part = self.join_averages(cx, members, flows);
        if takes_part && was_off {
            self.begin_averaging(cx);
        }
        if flows.is_notice() {
            return;
        }
        let link = if takes_part { self.link_for(cx, slot, sender, flows) } else { None };
        let Some(link) = link else {
            if !flows.is_answer() {
                self.answer_averages(cx, sender, Message::AveragesEnd);
            }
            return;
        };
        let exchange = Exchange { is_request: !flows.is_answer(), neighbour_decides: sender.id < cx.me.id };
        let averages = &mut self.averages;
        for record in flows.records {
            if let Some(number) = averages.find(record.id()) {
                averages.apply_report(number, link, &record.report(), exchange);
            }
        }
        if !flows.is_answer() {
            self.answer_averages(cx, sender, Message::Averages { answer: true });
        } else if link == self.current_link && self.tries > 0 {
            self.end_round(cx);
        }
    }

    fn answer_averages(&mut self, cx: &mut Context, sender: Sender, message: Message) {
        let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        cx.counters.budget_held += u64::from(!queued);
    }

    /// Returns the index of the link to a member that averages with this node. If there is no link yet, adds one, but
    /// only if the member has picked this node as a neighbour.
    fn link_for(&mut self, cx: &mut Context, slot: MemberSlot, sender: Sender, flows: &Flows<'_>) -> Option<usize> {
        let averages = &mut self.averages;
        let known = averages.link_to(slot, sender.boot);
        let may_add = flows.is_picked() && !flows.is_answer();
        let Some(at) = known.or_else(|| if may_add { averages.add_link(slot, sender.boot) } else { None }) else {
            cx.counters.averages_refused += u64::from(may_add);
            return None;
        };
        let link = averages.link_mut(at)?;
        (link.wanted, link.missed) = (flows.is_picked(), 0);
        if link.picked || link.wanted {
            return Some(at);
        }
        self.unlink(cx, at);
        None
    }

    /// Stops averaging with a neighbour. If this node waits for an answer of this neighbour, the round ends.
    fn unlink(&mut self, cx: &mut Context, link: usize) {
        self.averages.drop_link(link);
        if link == self.current_link && self.tries > 0 {
            self.end_round(cx);
        }
    }

    /// Begins to average the numbers to which other members contribute. Returns whether this node now averages any
    /// number.
    fn join_averages(&mut self, cx: &mut Context, members: &Members, flows: &Flows<'_>) -> bool {
        let members = members.reachable_count();
        for record in flows.records {
            let averages = &mut self.averages;
            let wanted = Averages::has_contributors(record.report().share, members);
            if !wanted || averages.find(record.id()).is_some() {
                continue;
            }
            match averages.join(record.id()) {
                Some(_) => self.rounds_since_new = 0,
                None => cx.counters.averages_refused += 1,
            }
        }
        !self.averages.is_off()
    }

    /// Returns the estimate of an averaged number.
    pub(crate) fn estimate(&self, members: &Members, name: &[u8]) -> Option<Estimate> {
        let averages = &self.averages;
        let at = averages.find(id_of(name))?;
        let (share, rounds) = (averages.share(at), averages.rounds(at));
        let has_contributors = Averages::has_contributors(share, members.reachable_count());
        let members = f64::from(members.reachable_count());
        has_contributors.then(|| Estimate {
            mean: share.sum / share.count,
            sum: share.sum * members,
            count: share.count * members,
            rounds,
        })
    }
}
