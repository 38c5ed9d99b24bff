//! Fast suspicion: pings the two neighbours in the [ring](crate::members::table::ring) every few milliseconds, and
//! suspects one that falls silent. [Eager push](crate::members::updates::eager_push) then tells the other members.
//!
//! A fast suspicion names no accuser, so it is no step towards a death. That takes ordinary probes, with their timeouts.
//!
//! Three rules keep a busy host or a bad network from causing many suspicions:
//! - Silence counts only while this node's own timer is punctual, and only if a helper reports silence too.
//! - The [`Patience`] with a neighbour doubles after each false alarm.
//! - A suspect stays the neighbour until it is dead, and a new neighbour is watched only once it has answered. So a node
//!   that is cut off does not suspect one member after the other.
//!
//! Fast pings and their acks carry nothing else. Each update and rumor is sent only a few times, and would otherwise
//! spend all of these on the same two neighbours.

use super::nonce;
use crate::bounded::MemberSlot;
use crate::config::{FastParams, HELPERS_MAX};
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::members::table::{Direction, Introduction, LOCAL_SLOT, Roster, Table};
use crate::types::{BootId, Instant, Phase, Span};
use crate::wire::{Claim, NackReason, State};

/// The successor is pinged in every interval. The predecessor usually pings this node, and is pinged only if it does not.
const DIRECTIONS: [Direction; 2] = [Direction::Forward, Direction::Backward];
/// The predecessor is pinged after a silence of this many thousandths of an interval.
const PREDECESSOR_AFTER_PERMILLE: u64 = 1_500;
/// The pings of an interval may leave this many thousandths of it early, if the node is awake anyway. So two pings are
/// less than two intervals apart, and the rate stays the same.
const EARLY_PERMILLE: u64 = 750;

/// The progress of watching one neighbour.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The neighbour has not yet answered a ping within an interval.
    Testing(Request),
    /// The neighbour answers. Silence before `since` does not count.
    Watching { since: Instant },
    /// The neighbour is silent, and helpers were asked to ping it.
    Asking(Request),
    /// The neighbour is suspected. This node may probe it again at `probe_at`.
    Suspected { probe_at: Instant },
}

/// A ping or a ping request that waits for its answer.
#[derive(Clone, Copy, Debug)]
struct Request {
    nonce: u32,
    sent_at: Instant,
    /// The time after which the request is repeated. It doubles each time.
    wait: Span,
}

impl Request {
    fn repeat_at(&self) -> Instant {
        self.sent_at + self.wait
    }
}

/// One neighbour that this node watches closely.
#[derive(Clone, Copy, Debug)]
struct Neighbour {
    slot: MemberSlot,
    boot: BootId,
    stage: Stage,
    patience: Patience,
}

impl Neighbour {
    /// Whether an ack from `sender` answers the last ping in time, or the request to a helper.
    fn is_answered_by(&self, now: Instant, params: FastParams, sender: MemberSlot, nonce: u32) -> bool {
        match self.stage {
            Stage::Testing(ping) => {
                ping.nonce == nonce && self.slot == sender && now.since(ping.sent_at) <= params.interval
            }
            Stage::Asking(request) => request.nonce == nonce,
            Stage::Watching { .. } | Stage::Suspected { .. } => false,
        }
    }

    /// Whether the neighbour has been silent since the request with this nonce, and is not suspected yet.
    fn is_silent_since_request(&self, table: &Table, nonce: u32) -> bool {
        let Stage::Asking(request) = self.stage else { return false };
        let member = table.get(self.slot);
        request.nonce == nonce && member.heard_at < request.sent_at && member.state == State::Alive
    }
}

/// The state of fast suspicion. It stays empty if the parameters have none.
#[derive(Debug, Default)]
pub(crate) struct FastWatch {
    /// The neighbours in [`DIRECTIONS`].
    neighbours: [Option<Neighbour>; 2],
    /// The version of the membership for which the neighbours were chosen, and the time at which they are chosen anew.
    chosen: (u32, Instant),
    /// The time at which the next pings are due.
    pings_at: Instant,
    /// The number in the nonce of the last [`Request`].
    number: u8,
}

impl FastWatch {
    fn request(&mut self, cx: &Context, wait: Span) -> Request {
        self.number = self.number % nonce::FAST_NUMBER_MAX + 1;
        Request { nonce: nonce::fast(self.number), sent_at: cx.now(), wait: wait.min(cx.params.probe_interval) }
    }

    /// Starts fast suspicion, if the parameters have it.
    pub(crate) fn begin(&mut self, cx: &mut Context) {
        if let Some(params) = cx.params.fast {
            *self = Self { pings_at: cx.now() + params.interval, ..Self::default() };
            cx.arm(Timer::FastWatch, self.pings_at);
        }
    }

    /// Returns the member at a slot as a neighbour. One that is watched already keeps its progress.
    fn neighbour_at(&self, now: Instant, table: &Table, params: FastParams, slot: MemberSlot) -> Neighbour {
        let boot = table.get(slot).boot;
        let known = self.neighbours.into_iter().flatten().find(|known| (known.slot, known.boot) == (slot, boot));
        known.unwrap_or(Neighbour { slot, boot, stage: untested(now), patience: Patience::new(now, params.silence) })
    }

    fn may_ping_neighbours(&self, cx: &Context, params: FastParams) -> bool {
        self.pings_at <= cx.now() + params.interval.permille(EARLY_PERMILLE)
    }

    /// Notes a fast ping of another member. This node's own pings leave together with the ack if they are due soon. That
    /// saves a wake-up and a system call, which cost far more than the datagrams.
    pub(super) fn note_fast_ping(&mut self, cx: &mut Context) {
        if cx.phase() == Phase::Joined && cx.params.fast.is_some_and(|params| self.may_ping_neighbours(cx, params)) {
            cx.arm_earlier(Timer::FastWatch, cx.now());
        }
    }

    /// Whether this node has missed a whole interval, so that a silence may be its own fault.
    fn is_late(&self, cx: &Context, params: FastParams) -> bool {
        cx.now().since(self.pings_at) > params.interval
    }

    /// Sends a neighbour the ping of this interval, if it needs one.
    fn ping_neighbour(
        &mut self,
        cx: &mut Context,
        table: &Table,
        neighbour: &mut Neighbour,
        direction: Direction,
        params: FastParams,
    ) {
        let now = cx.now();
        let silence = now.since(table.get(neighbour.slot).heard_at);
        let is_quiet = silence >= params.interval.permille(PREDECESSOR_AFTER_PERMILLE);
        let nonce = match neighbour.stage {
            Stage::Testing(last) if now < last.repeat_at() => return,
            Stage::Testing(last) => {
                let request = self.request(cx, last.wait.max(params.interval) * 2);
                neighbour.stage = Stage::Testing(request);
                request.nonce
            }
            Stage::Watching { .. } if direction == Direction::Backward && !is_quiet => return,
            Stage::Watching { .. } | Stage::Asking(_) | Stage::Suspected { .. } => nonce::fast(0),
        };
        if cx.has_spare_outbox() {
            cx.counters.fast_pings += 1;
            cx.charge_fast_ping();
            cx.push(table.outgoing(neighbour.slot, Message::FastPing { nonce }));
        }
    }

    /// Returns the neighbour for which `wanted` holds, with its index, unless it has gone or restarted.
    fn find_neighbour(
        &self,
        cx: &Context,
        table: &Table,
        wanted: impl Fn(&Neighbour) -> bool,
    ) -> Option<(usize, Neighbour)> {
        let is_present = |it: &Neighbour| table.at(it.slot).is_some_and(|member| member.boot == it.boot);
        let mut all = (0..DIRECTIONS.len()).filter_map(|at| Some((at, self.neighbours[at]?)));
        all.find(|(_, neighbour)| cx.phase() == Phase::Joined && is_present(neighbour) && wanted(neighbour))
    }

    /// Doubles the patience with a member that has turned out to be alive, if it is a neighbour.
    pub(crate) fn note_false_alarm(&mut self, cx: &mut Context, table: &Table, slot: MemberSlot) {
        let Some((at, mut neighbour)) = self.find_neighbour(cx, table, |neighbour| neighbour.slot == slot) else {
            return;
        };
        // A member that pauses for longer is suspected by the ordinary probes anyway.
        neighbour.patience.double(cx.now(), cx.params.pause_to_forgive * 2);
        cx.counters.fast_false_alarms += 1;
        self.neighbours[at] = Some(neighbour);
    }
}

/// Returns the stage of a neighbour, after all that has happened since the last call.
fn current_stage(cx: &Context, table: &Table, neighbour: &Neighbour, is_late: bool) -> Stage {
    let (now, member) = (cx.now(), table.get(neighbour.slot));
    match neighbour.stage {
        Stage::Testing(_) => neighbour.stage,
        // The neighbour has forgotten this node, and answers it only within its budget for strangers.
        Stage::Watching { .. } if member.needs_introduction() => untested(now),
        Stage::Suspected { .. } if member.state == State::Suspect => neighbour.stage,
        Stage::Watching { .. } | Stage::Asking(_) if member.state == State::Suspect => {
            Stage::Suspected { probe_at: now }
        }
        Stage::Suspected { .. } => Stage::Watching { since: now },
        Stage::Watching { .. } | Stage::Asking(_) if is_late => Stage::Watching { since: now },
        Stage::Asking(request) if member.heard_at >= request.sent_at => Stage::Watching { since: member.heard_at },
        Stage::Watching { .. } | Stage::Asking(_) => neighbour.stage,
    }
}

/// Asks random helpers to ping a silent neighbour, and to answer within `budget`. Returns whether there are any.
fn ask_fast_helpers(
    cx: &mut Context,
    table: &Table,
    roster: &Roster,
    target: MemberSlot,
    nonce: u32,
    budget: Span,
) -> bool {
    let mut helpers = [MemberSlot::NONE; HELPERS_MAX];
    let wanted = cx.params.helpers;
    let found = roster.sample(&mut cx.rng, &mut helpers[..wanted], |slot| table.can_help(slot, target));
    cx.counters.fast_silences += 1;
    for helper in &helpers[..found] {
        cx.counters.ping_requests += 1;
        cx.push(table.outgoing(*helper, Message::PingRequest { target, nonce, budget }));
    }
    found > 0
}

impl Members {
    /// Pings the neighbours if that is due, acts on their silence, and forwards new suspicions and refutations.
    pub(crate) fn on_fast_timer(&mut self, cx: &mut Context) {
        if cx.phase() != Phase::Joined {
            return;
        }
        let Some(params) = cx.params.fast else { return };
        let (now, due, is_late) = (cx.now(), self.fast_watch.pings_at, self.fast_watch.is_late(cx, params));
        let pings = self.fast_watch.may_ping_neighbours(cx, params);
        if pings {
            self.fast_watch.pings_at = if now < due + params.interval { due } else { now } + params.interval;
        }
        self.choose_fast_neighbours(cx, params);
        cx.arm(Timer::FastWatch, self.fast_watch.pings_at);
        for (at, direction) in DIRECTIONS.into_iter().enumerate() {
            let Some(mut neighbour) = self.fast_watch.neighbours[at] else { continue };
            neighbour.stage = current_stage(cx, &self.table, &neighbour, is_late);
            if pings {
                self.fast_watch.ping_neighbour(cx, &self.table, &mut neighbour, direction, params);
            }
            let lacks_helpers = self.watch_silence(cx, &mut neighbour, params);
            self.fast_watch.neighbours[at] = Some(neighbour);
            if lacks_helpers {
                self.suspect_neighbour(cx, neighbour.slot);
            }
        }
        self.push_changed_members(cx);
    }

    /// Finds the neighbours again if the membership has changed, and otherwise once in a probe interval.
    fn choose_fast_neighbours(&mut self, cx: &Context, params: FastParams) {
        let (now, (version, until)) = (cx.now(), self.fast_watch.chosen);
        if version == self.graph.version() && now < until {
            return;
        }
        self.fast_watch.chosen = (self.graph.version(), now + cx.params.probe_interval);
        let ring = self.zones.ring();
        let can_watch =
            |slot: MemberSlot| slot != LOCAL_SLOT && self.table.get(slot).introduction != Introduction::InVain;
        let groups = self.topology().watched_groups();
        let [successor, predecessor] =
            DIRECTIONS.map(|direction| ring.neighbour(&self.table, cx.me.id, direction, groups, can_watch));
        let predecessor = if predecessor == successor { None } else { predecessor };
        self.fast_watch.neighbours =
            [successor, predecessor].map(|slot| Some(self.fast_watch.neighbour_at(now, &self.table, params, slot?)));
    }

    /// Asks helpers if a neighbour has been silent for too long, and probes it if it is suspected. Returns `true` if
    /// helpers are needed, and there are none.
    fn watch_silence(&mut self, cx: &mut Context, neighbour: &mut Neighbour, params: FastParams) -> bool {
        let (now, slot) = (cx.now(), neighbour.slot);
        let heard_at = self.table.get(slot).heard_at;
        let wait = match neighbour.stage {
            Stage::Watching { since } => {
                let since = since.max(heard_at);
                neighbour.patience.note_silence(now, now.since(since), params.silence);
                let deadline = since + neighbour.patience.get();
                if now < deadline {
                    cx.arm_earlier(Timer::FastWatch, deadline);
                    return false;
                }
                params.silence
            }
            Stage::Asking(last) if now >= last.repeat_at() => last.wait * 2,
            Stage::Suspected { probe_at } if now >= probe_at => {
                neighbour.stage = Stage::Suspected { probe_at: now + params.silence };
                self.probe_suspected_neighbour(cx, slot, heard_at + params.silence > now);
                return false;
            }
            Stage::Testing(_) | Stage::Asking(_) | Stage::Suspected { .. } => return false,
        };
        let request = self.fast_watch.request(cx, wait);
        neighbour.stage = Stage::Asking(request);
        !ask_fast_helpers(cx, &self.table, &self.roster, slot, request.nonce, params.interval)
    }

    /// Begins an ordinary probe of a suspected neighbour if that can achieve something. Its ping tells a suspect that
    /// answers again of the suspicion. Its failure is the evidence for a death, which nobody else collects: the ordinary
    /// ring skips suspects.
    fn probe_suspected_neighbour(&mut self, cx: &mut Context, slot: MemberSlot, answers: bool) {
        if answers {
            self.note_proof_of_life(cx, slot);
        }
        let lacks_evidence = !self.accuses(cx, slot) && !self.has_enough_accusers(cx, slot);
        if answers || lacks_evidence {
            self.probe(cx, slot);
        }
    }

    /// Suspects a neighbour, without an accuser.
    fn suspect_neighbour(&mut self, cx: &mut Context, slot: MemberSlot) {
        debug_assert_eq!(self.table.get(slot).state, State::Alive);
        let claim = Claim { state: State::Suspect, ..self.table.get(slot).claim() };
        cx.counters.fast_suspicions += 1;
        cx.counters.claims_news += 1;
        self.apply_member_state(cx, slot, &claim, cx.now());
        self.announce_suspicion(cx, slot, None);
    }

    /// Handles the ack to a fast ping, or the ack of a helper that has reached a silent neighbour.
    pub(crate) fn on_fast_ack(&mut self, cx: &mut Context, sender: MemberSlot, nonce: u32) {
        let now = cx.now();
        let Some(params) = cx.params.fast else { return };
        let is_answered = |neighbour: &Neighbour| neighbour.is_answered_by(now, params, sender, nonce);
        let Some((at, neighbour)) = self.fast_watch.find_neighbour(cx, &self.table, is_answered) else { return };
        self.fast_watch.neighbours[at] = Some(Neighbour { stage: Stage::Watching { since: now }, ..neighbour });
        if neighbour.slot == sender {
            self.note_ack(cx, sender, None);
        } else {
            self.fast_watch.note_false_alarm(cx, &self.table, neighbour.slot);
        }
    }

    /// Handles the nack of a helper. It shows that this node's network works, and that the neighbour is silent
    /// towards a second member.
    pub(crate) fn on_fast_nack(&mut self, cx: &mut Context, nonce: u32, reason: NackReason) {
        let Some(params) = cx.params.fast else { return };
        let is_silent = |neighbour: &Neighbour| neighbour.is_silent_since_request(&self.table, nonce);
        let Some((_, neighbour)) = self.fast_watch.find_neighbour(cx, &self.table, is_silent) else { return };
        // If this node is late, an ack of the neighbour may wait in the socket behind this nack.
        if reason != NackReason::Unknown && !self.fast_watch.is_late(cx, params) {
            self.suspect_neighbour(cx, neighbour.slot);
        }
    }
}

/// Returns the stage of a neighbour that was not pinged yet.
const fn untested(now: Instant) -> Stage {
    Stage::Testing(Request { nonce: nonce::FOR_UPDATES, sent_at: now, wait: Span::ZERO })
}

#[cfg(test)]
mod tests {}

/// The patience halves after this time without a silence that would then have been too long.
const CALM: Span = Span::secs(60);

/// The permitted silence of one neighbour. It doubles at once, and shrinks slowly.
#[derive(Clone, Copy, Debug)]
struct Patience {
    permitted: Span,
    /// The time since which no silence has reached half of `permitted`.
    calm_since: Instant,
}

impl Patience {
    pub const fn new(now: Instant, permitted: Span) -> Self {
        Self { permitted, calm_since: now }
    }

    /// Returns the permitted silence.
    pub const fn get(&self) -> Span {
        self.permitted
    }

    /// Doubles the permitted silence, up to `max`.
    pub fn double(&mut self, now: Instant, max: Span) {
        *self = Self::new(now, (self.permitted * 2).min(max));
    }

    /// Notes how long the neighbour has been silent. After a calm time, halves the permitted silence, down to `min`.
    pub fn note_silence(&mut self, now: Instant, silence: Span, min: Span) {
        if silence >= self.permitted / 2 {
            self.calm_since = now;
        } else if now.since(self.calm_since) >= CALM {
            *self = Self::new(now, (self.permitted / 2).max(min));
        }
    }
}
