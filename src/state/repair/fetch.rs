//! Requests missing versions of replicated state, one window at a time: each request asks for a limited number of
//! datagrams, and the next request follows when these have arrived.
//!
//! A [listing](crate::state), or a page that begins after a gap, shows that versions are missing. The node asks its
//! sender (the *supplier*), and only one member at a time, so at most one window of datagrams is in flight. The window
//! grows while most of it arrives, and shrinks when most of it is lost. If requests bring nothing new, the node changes
//! the supplier, and in the end gives up. The next comparison then finds the gaps again, or else a [`GapSearch`].
//!
//! # Forgotten gaps
//! A search finds the gaps in the logs of attributes for which no request is planned any more.
//!
//! A node gives a gap up if no member answers. Usually the next comparison finds it again. But if the missing writes are
//! superseded or expire meanwhile, the fingerprints are equal, and no comparison follows. The watermark would then stay
//! below entries that the node holds, and views would wait for ever before they show them.
//!
//! A comparison also misses the gap if the peer has none of these versions either. If only the owner has them, the node may
//! not compare with it for minutes. So the search goes on with equal fingerprints, and after fruitless comparisons.

use super::missing_versions::Gaps;
use super::serve::WINDOW_MAX;
use super::sync::{GRAIN_PART, answer_timeout};
use crate::bounded::{LogSlot, MemberSlot, TRANSMISSIONS_MAX};
use crate::context::{Context, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::messages::state_fetch::{MissingState, StateFetch};
use crate::state::store::{LogKind, MAYBE_REMOVED, Store};
use crate::types::{BootId, Instant, Phase, Rng, Span};
use crate::wire::Writer;

/// The number of datagrams that the first request for missing versions asks for.
const WINDOW_FIRST: u8 = 16;
/// The minimum number of datagrams that a request for missing versions asks for.
const WINDOW_MIN: u8 = 4;
/// After this many requests in succession to one member that have brought nothing new, another member is asked.
const FRUITLESS_PER_SUPPLIER: u8 = 3;
/// After this many requests in succession, to any members, that have brought nothing new, this node stops asking. The
/// next comparison finds the missing versions again.
const FRUITLESS_MAX: u8 = 12;
/// The timeout for the next datagram, as a multiple of the longest recent pause between two datagrams.
const WAIT_FACTOR: u32 = 4;

/// The number of logs that one step of the search looks at.
const LOGS_PER_STEP: usize = 256;
/// After a gap was found, the next step waits so many times as long. The owner may be out of reach for long.
const PAUSE_FACTOR: u32 = 8;

const _: () = {
    assert!(TRANSMISSIONS_MAX < MAYBE_REMOVED as u32, "a count must not look like the mark");
    assert!(WINDOW_MIN <= WINDOW_FIRST && WINDOW_FIRST <= WINDOW_MAX);
    assert!(FRUITLESS_PER_SUPPLIER < FRUITLESS_MAX, "several members are asked");
};

/// The request for missing versions that is not fully answered yet.
#[derive(Debug)]
pub(crate) struct Fetching {
    /// The last request, until it is answered or given up.
    request: Option<Request>,
    /// The number of datagrams that the next request asks for.
    window: u8,
    /// The value of [`Gaps::fills`] after the last datagram. It shows whether the present one has filled a gap.
    fills_seen: u32,
    /// Whether the datagram that is being read has a piece of a long page that this node still needs.
    has_missing_piece: bool,
}

/// A request for missing versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Request {
    /// The slot of the member that was asked.
    supplier: MemberSlot,
    /// The instance of that member.
    boot: BootId,
    nonce: u32,
    /// The number of datagrams that were requested. 0 before the first request to a member.
    requested: u8,
    /// The number of requested datagrams that have not arrived yet.
    outstanding: u8,
    /// The number of requests in succession that have brought nothing new.
    fruitless: u8,
    /// The value of [`Gaps::fills`] when the request was sent. It shows whether the request has brought anything new.
    fills: u32,
    /// Whether the datagram that is being read has a page from the member that was asked.
    has_new_page: bool,
    /// The time at which the last request to the member was sent, or its last page arrived.
    active_at: Instant,
    /// The longest recent pause before a datagram of the member arrived. `None` until the first datagram arrives.
    longest_pause: Option<Span>,
}

impl Request {
    /// Returns the state before the first request to a member: nothing is requested, and nothing has failed.
    const fn none(now: Instant, (supplier, boot): (MemberSlot, BootId), fills: u32) -> Self {
        Self {
            supplier,
            boot,
            nonce: 0,
            requested: 0,
            outstanding: 0,
            fruitless: 0,
            fills,
            has_new_page: false,
            active_at: now,
            longest_pause: None,
        }
    }

    /// Returns how long to wait for the next datagram of the supplier. This is a multiple of the longest recent pause
    /// between its datagrams, because it may be slow or may serve many others.
    fn timeout(&self, cx: &Context, members: &Members) -> Span {
        let grain = cx.params.gossip_interval / GRAIN_PART;
        let measured = self.longest_pause.map(|pause| (pause * WAIT_FACTOR).min(cx.params.ack_ceiling) + grain);
        measured.unwrap_or_else(|| answer_timeout(cx, members, self.supplier))
    }

    /// Updates the decaying maximum of the pauses between datagrams, because one has just arrived from the supplier.
    fn note_datagram(&mut self, now: Instant) {
        let pause = now.since(self.active_at);
        self.longest_pause = Some(self.longest_pause.map_or(pause, |longest| pause.max(longest / 8 * 7)));
        self.active_at = now;
    }
}

/// The next step of fetching.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing has changed.
    Rest,
    /// Wait for the next datagram of the answer to this request.
    Wait(Request),
    /// Send the next request after this one to the same member.
    AskAgain(Request),
    /// Send the next request after this one to another member.
    AskAnother(Request),
    /// Turn to the member that should supply the first incomplete log.
    NextSupplier,
}

impl Fetching {
    pub const fn new() -> Self {
        Self { request: None, window: WINDOW_FIRST, fills_seen: 0, has_missing_piece: false }
    }

    /// Notes that the datagram that is being read has a piece of a long page that this node still needs.
    pub const fn note_missing_piece(&mut self) {
        self.has_missing_piece = true;
    }

    /// Notes that the datagram that is being read has a page from `peer`.
    pub fn note_page_from(&mut self, peer: Option<MemberSlot>) {
        if let Some(request) = self.request.as_mut().filter(|request| peer == Some(request.supplier)) {
            request.has_new_page = true;
        }
    }

    /// Notes that the page from `peer` ends its answer, so that the next request follows without a timeout.
    pub fn note_last_page(&mut self, peer: Option<MemberSlot>) {
        if let Some(request) = self.request.as_mut().filter(|request| peer == Some(request.supplier)) {
            request.outstanding = request.outstanding.min(1);
        }
    }

    /// Widens the window, because all versions of a requested page were superseded. Their successors follow in the same
    /// answer, and are superseded in turn unless it has room for all of them.
    pub fn note_empty_page(&mut self, peer: Option<MemberSlot>) {
        if let Some(request) = self.request.filter(|request| peer == Some(request.supplier)) {
            self.adapt_window(request.requested, 0);
        }
    }

    /// Doubles the number of datagrams in the next request if at least three quarters of the last answer have arrived,
    /// and halves it if less than half has.
    fn adapt_window(&mut self, requested: u8, outstanding: u8) {
        let (requested, arrived) = (u32::from(requested), u32::from(requested - outstanding));
        if arrived * 4 >= requested * 3 {
            self.window = self.window.saturating_mul(2).min(WINDOW_MAX);
        } else if arrived * 2 < requested {
            self.window = (self.window / 2).max(WINDOW_MIN);
        }
        debug_assert!(WINDOW_MIN <= self.window && self.window <= WINDOW_MAX);
    }

    /// Returns the step after a datagram was read. If the datagram was part of an answer, this node waits for the rest
    /// of the answer, or sends the next request. If there is no request, it sends one for the versions that the
    /// datagram has shown to be missing.
    fn step_after_datagram(&mut self, now: Instant, gaps: &Gaps) -> Step {
        let has_filled = core::mem::replace(&mut self.fills_seen, gaps.fills()) != gaps.fills();
        let has_missing_part = core::mem::take(&mut self.has_missing_piece) || has_filled;
        let Some(request) = &mut self.request else { return Step::NextSupplier };
        // The member also sends pages unasked, for instance urgent ones. A page outside the gaps is no part of the
        // answer.
        let is_unasked = !has_missing_part && gaps.has_any_from(request.supplier);
        if !core::mem::take(&mut request.has_new_page) || is_unasked {
            return Step::Rest;
        }
        request.outstanding = request.outstanding.saturating_sub(1);
        request.note_datagram(now);
        let request = *request;
        let is_worth_repeating = gaps.fills() != request.fills || request.fruitless < FRUITLESS_MAX;
        if !gaps.has_any_from(request.supplier) {
            self.request = None;
            Step::NextSupplier
        } else if request.outstanding == 0 && is_worth_repeating {
            self.adapt_window(request.requested, 0);
            Step::AskAgain(request)
        } else {
            Step::Wait(request)
        }
    }

    /// Returns the step after the next datagram of the answer has not arrived in time. `is_up` says whether the
    /// instance that was asked is still up.
    fn step_after_timeout(&mut self, gaps: &mut Gaps, is_up: bool) -> Step {
        // Everything that was requested from this member may have arrived from others, or is now requested from others.
        let Some(request) = self.request.take().filter(|request| gaps.has_any_from(request.supplier)) else {
            return Step::NextSupplier;
        };
        let has_progress = gaps.fills() != request.fills;
        if request.outstanding < request.requested || request.fruitless > 0 {
            self.adapt_window(request.requested, request.outstanding);
        }
        let keeps_supplier = has_progress || (request.fruitless + 1) % FRUITLESS_PER_SUPPLIER != 0;
        if !has_progress && request.fruitless >= FRUITLESS_MAX {
            gaps.forget_all_from(request.supplier);
            Step::NextSupplier
        } else if is_up && keeps_supplier {
            Step::AskAgain(request)
        } else {
            Step::AskAnother(request)
        }
    }

    /// Makes the next request after `last`. If nothing of the last answer has arrived, the request has the same nonce
    /// as the last one. A member that receives both at once then answers only one.
    fn next_request(&mut self, now: Instant, rng: &mut Rng, gaps: &Gaps, last: Request) -> Request {
        debug_assert!(gaps.has_any_from(last.supplier), "a request asks for something");
        let (window, fills) = (self.window, gaps.fills());
        let fruitless = if fills != last.fills || last.requested == 0 { 0 } else { last.fruitless + 1 };
        let is_repeated = last.requested > 0 && last.outstanding == last.requested;
        let nonce = if is_repeated { last.nonce } else { rng.next_u32() };
        let fresh = Request { nonce, fruitless, fills, has_new_page: false, active_at: now, ..last };
        *self.request.insert(Request { requested: window, outstanding: window, ..fresh })
    }

    /// Takes the next step after a datagram was read. Returns whether fetching has just ended.
    pub(super) fn on_datagram(&mut self, cx: &mut Context, members: &Members, store: &Store, gaps: &mut Gaps) -> bool {
        if self.request.is_none() && gaps.is_empty() {
            return false;
        }
        debug_assert!(self.request.is_none() || cx.is_armed(Timer::StateFetch), "no request waits for ever");
        let step = self.step_after_datagram(cx.now(), gaps);
        self.take_step(cx, members, store, gaps, step)
    }

    /// Requests the missing versions again after a timeout. Returns whether fetching has just ended.
    pub(super) fn on_timeout(&mut self, cx: &mut Context, members: &Members, store: &Store, gaps: &mut Gaps) -> bool {
        if let Some(request) = self.request.filter(|request| request.outstanding == request.requested) {
            // The supplier has not answered, and may lack the versions before an urgent write too. An owner in another
            // zone is not asked.
            let may_ask = |slot: &MemberSlot| can_supply(members, *slot) && !members.zones.is_far(*slot);
            gaps.ask_owners(request.supplier, |owner| members.table.find(store.member_behind(owner)).filter(may_ask));
        }
        let is_up =
            |Request { supplier, boot, .. }| can_supply(members, supplier) && members.table.get(supplier).boot == boot;
        let is_up = self.request.is_some_and(is_up);
        let step = self.step_after_timeout(gaps, is_up);
        self.take_step(cx, members, store, gaps, step)
    }

    /// Carries out a step. Returns whether fetching has ended, because nothing is left to request.
    fn take_step(&mut self, cx: &mut Context, members: &Members, store: &Store, gaps: &mut Gaps, step: Step) -> bool {
        let now = cx.now();
        let last = match step {
            Step::Rest => return false,
            Step::Wait(request) => {
                cx.arm(Timer::StateFetch, now + request.timeout(cx, members));
                return false;
            }
            Step::AskAgain(last) => last,
            Step::AskAnother(last) => {
                let Some(supplier) = replace_supplier(&mut cx.rng, members, store, gaps, last.supplier) else {
                    return false;
                };
                Request { supplier, boot: members.table.get(supplier).boot, longest_pause: None, ..last }
            }
            Step::NextSupplier if cx.phase() != Phase::Joined => return false,
            Step::NextSupplier => {
                let supplier = match gaps.first().map(|log| log.supplier) {
                    Some(gone) if !can_supply(members, gone) => {
                        replace_supplier(&mut cx.rng, members, store, gaps, gone)
                    }
                    supplier => supplier,
                };
                let Some(supplier) = supplier else {
                    cx.disarm(Timer::StateFetch);
                    return true;
                };
                Request::none(now, members.table.peer_at(supplier), gaps.fills())
            }
        };
        let request = self.next_request(now, &mut cx.rng, gaps, last);
        gaps.note_request(request.supplier);
        cx.counters.state_fetches += 1;
        cx.push(members.table.outgoing(request.supplier, MissingState.into()));
        let wait = request.timeout(cx, members).max(members.zones.far_timeout(request.supplier));
        let longest = wait.max(cx.params.gossip_interval / 8);
        cx.arm(Timer::StateFetch, now + (wait * (1 << request.fruitless.min(8))).min(longest));
        false
    }

    /// Writes the request for the missing versions that the receiver should have.
    pub fn write(&self, gaps: &mut Gaps, writer: &mut Writer<'_>) {
        let Some(Request { supplier, nonce, requested, .. }) = self.request else { return };
        let _written = StateFetch::write(writer, (nonce, requested), gaps.ranges(supplier));
    }
}

/// Chooses another member for all logs that `former` should have supplied, or forgets them if there is none. It is the
/// owner of the first incomplete log, because that has all of it. If the owner is not up or is `former`, it is a random
/// member.
fn replace_supplier(
    rng: &mut Rng,
    members: &Members,
    store: &Store,
    gaps: &mut Gaps,
    former: MemberSlot,
) -> Option<MemberSlot> {
    let owner = members.table.find(store.member_behind(gaps.first()?.owner));
    let other = owner.filter(|slot| *slot != former && can_supply(members, *slot)).or_else(|| {
        let mut peer = [MemberSlot::NONE];
        (members.roster.sample(rng, &mut peer, |slot| slot != former) == 1).then_some(peer[0])
    });
    match other {
        Some(other) => gaps.change_supplier(former, other),
        None => gaps.forget_all_from(former),
    }
    other
}

/// Whether the slot is that of another member that is up.
fn can_supply(members: &Members, slot: MemberSlot) -> bool {
    slot != LOCAL_SLOT && slot != MemberSlot::NONE && members.table.at(slot).is_some_and(|member| member.state.is_up())
}

/// A search that goes round all logs, a few at a time.
#[derive(Debug)]
pub(crate) struct GapSearch {
    next_at: Instant,
    next_log: LogSlot,
}

impl GapSearch {
    pub const fn new(now: Instant) -> Self {
        Self { next_at: now, next_log: LogSlot::FIRST }
    }

    /// Whether the next step is due.
    pub fn is_due(&self, now: Instant) -> bool {
        now >= self.next_at
    }

    /// Looks at the next logs of other members that are up, and adds the gaps that `gaps` lacks, to be requested
    /// from `supplier`. Returns whether it has added any.
    pub fn step(&mut self, cx: &Context, store: &Store, supplier: MemberSlot, gaps: &mut Gaps) -> bool {
        let mut has_added = false;
        for _ in 0..LOGS_PER_STEP {
            let Some(slot) = store.first_log_from(self.next_log) else {
                self.next_log = LogSlot::FIRST;
                break;
            };
            self.next_log = slot.next();
            let log = store.log(slot);
            if !log.owner_is_up || log.owner == cx.me.id || log.id().kind() != LogKind::Named {
                continue;
            }
            has_added |= gaps.add_gap_of(store, slot, supplier);
        }
        self.next_at = cx.now() + cx.params.probe_interval * if has_added { PAUSE_FACTOR } else { 1 };
        has_added
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::store::LogId;
    use crate::types::NodeId;

    #[test]
    fn a_silent_supplier_is_asked_again_then_replaced_and_then_given_up() {
        let cases = [
            (FRUITLESS_PER_SUPPLIER - 2, true, Step::AskAgain as fn(Request) -> Step, "the request may be lost"),
            (FRUITLESS_PER_SUPPLIER - 1, true, Step::AskAnother, "it may lack the versions"),
            (0, false, Step::AskAnother, "it has gone"),
            (FRUITLESS_MAX - 1, true, Step::AskAnother, "one more member is asked"),
            (FRUITLESS_MAX, true, |_| Step::NextSupplier, "no member has the versions"),
        ];
        for (fruitless, is_up, step, reason) in cases {
            let (mut gaps, peer) = (Gaps::new(Instant::ZERO), (MemberSlot::FIRST, BootId::from_u64(1)));
            assert!(gaps.add_missing(LogId { owner: NodeId::from_u64(1), generation: 1 }, 0, 5, MemberSlot::FIRST));
            let request = Request { fruitless, requested: 4, outstanding: 4, ..Request::none(Instant::ZERO, peer, 0) };
            let mut fetching = Fetching { request: Some(request), ..Fetching::new() };
            assert_eq!(fetching.step_after_timeout(&mut gaps, is_up), step(request), "{reason}");
            assert_eq!(gaps.is_empty(), fruitless == FRUITLESS_MAX, "{reason}");
        }
    }

    #[test]
    fn the_window_follows_the_losses() {
        for (lost, window) in [(4, 32), (5, 16), (8, 16), (9, 8)] {
            let mut fetching = Fetching::new();
            fetching.adapt_window(WINDOW_FIRST, lost);
            assert_eq!(fetching.window, window, "{lost} of 16 were lost");
        }
    }
}
