//! Compares the logs of two nodes by their digests.
//!
//! A node sends a peer a *listing* with a digest of each log in the [buckets](crate::state) that differ. The peer
//! requests the versions that it lacks, and sends those that the node lacks. A digest has only some bits of the owner
//! id and the generation, because full ids would be most of a repair's traffic. If these bits collide, its hash tells
//! the logs apart.
//!
//! The [modes](crate::Config::state_mode) of the two nodes decide which of them starts the transfer of a difference.

use core::cmp::Ordering;

use arrayvec::ArrayVec;

use super::missing_versions::{Gaps, LOGS_MAX};
use crate::bounded::{LogSlot, Marks};
use crate::state::chores::{Chore, Chores};
use crate::state::store::{EntryStage, LogId, Store};
use crate::types::{Instant, NodeId, Rng, Span};
use crate::wire::{
    Kind, LogDigest, Mode, RawStateListing, StateBuckets, StateListing, StateWant, Writer, state_bucket_of,
    state_bucket_range,
};

/// A listing has this in place of the sum of a log that has entries after a gap.
const SUM_WITH_GAP: u64 = u64::MAX;

/// The maximum number of logs that this node requests because of one listing, and also the maximum number that it
/// sends.
const RESPONSE_LOGS_MAX: usize = 128;

/// A log counts as being written for this many settle times after its last write.
const FOLLOWED_SETTLE_TIMES: u32 = 2;
/// The search for logs that the peer has not listed gives up after about this many empty ones.
const SKIPPED_MAX: usize = 256;
/// The maximum number of logs in a listing.
const LISTED_MAX: usize = u8::MAX as usize - 1;
/// The slots of the logs in a [listing](crate::state).
type Listed = ArrayVec<LogSlot, LISTED_MAX>;
/// The records of a listing.
type Digests = ArrayVec<LogDigest, LISTED_MAX>;

const _: () = assert!(RESPONSE_LOGS_MAX <= LOGS_MAX, "the table of gaps has room for the logs of one listing");

/// The logs that this node requests and sends because of a peer's listing. If the lists here are full, the next
/// comparison finds the rest.
pub(super) struct ListingResponse<'a> {
    directions: Directions,
    /// Whether the peer has to request or send some of the entries, because this node is configured only to push or
    /// only to pull. The peer then needs a listing of this node.
    pub needs_listing_back: bool,
    /// For each log of this node, one bit that says whether the peer has listed the log.
    listed_logs: &'a mut Marks<LogSlot>,
    /// The number of bits that are set in `listed_logs`.
    listed_count: u32,
    /// The versions that are missing here. Each item has a log, the version after which the missing ones begin, and the
    /// last missing version. They are requested until they have arrived (see `fetch`).
    pub missing: ArrayVec<(StateWant, u64), RESPONSE_LOGS_MAX>,
    /// Requests that are sent only once, because this node cannot tell when they are fulfilled. It knows only a part of
    /// the owner's id, so several logs may match, or the log may be this node's own.
    pub requests: ArrayVec<StateWant, RESPONSE_LOGS_MAX>,
    /// The versions that this node sends to the peer.
    pub pages: ArrayVec<StateWant, RESPONSE_LOGS_MAX>,
    /// The owners of the logs that differ although both sides hold them up to the same version.
    pub diverged: ArrayVec<NodeId, LISTED_MAX>,
    /// Whether the listing may have writes of another process with this node's name.
    pub may_show_namesake: bool,
    /// Whether the listed logs differ only in writes that this node is receiving anyway.
    pub lacks_nothing: bool,
    /// Whether, in addition, the peer has all versions that have settled here.
    pub neither_lacks: bool,
}

impl<'a> ListingResponse<'a> {
    pub fn new(directions: Directions, listed_logs: &'a mut Marks<LogSlot>) -> Self {
        listed_logs.clear();
        Self {
            directions,
            needs_listing_back: false,
            listed_logs,
            listed_count: 0,
            missing: ArrayVec::new(),
            requests: ArrayVec::new(),
            pages: ArrayVec::new(),
            diverged: ArrayVec::new(),
            may_show_namesake: false,
            lacks_nothing: false,
            neither_lacks: false,
        }
    }

    /// Whether entries are missing on either side.
    pub fn differs(&self) -> bool {
        self.needs_listing_back || !self.missing.is_empty() || !self.requests.is_empty() || !self.pages.is_empty()
    }

    /// Records that the peer has listed a log of this node. Returns `false` if that was recorded before.
    fn mark_listed(&mut self, log: LogSlot) -> bool {
        let is_new = !self.is_listed(log);
        self.listed_logs.insert(log);
        self.listed_count += u32::from(is_new);
        is_new
    }

    fn is_listed(&self, log: LogSlot) -> bool {
        self.listed_logs.contains(log)
    }

    /// Requests the versions after the one in `want` and up to `upto`, if `directions` says that this node requests
    /// entries.
    fn add_missing(&mut self, want: StateWant, upto: u64) {
        self.needs_listing_back |= !self.directions.requests;
        if self.directions.requests && !self.missing.contains(&(want, upto)) {
            let _full = self.missing.try_push((want, upto));
        }
    }

    /// Requests a whole log that both sides hold up to the same version, but with different entries. This node does so
    /// even if it is configured only to push: a peer that pushes sends only the end of a long log.
    fn add_whole_log(&mut self, all: StateWant, complete: u64) {
        let _full = self.missing.try_push((all, complete));
    }

    /// Sends the versions after the one in `want` to the peer, if `directions` says that this node sends entries.
    fn send(&mut self, want: StateWant) {
        self.needs_listing_back |= !self.directions.sends;
        if self.directions.sends {
            let _full = self.pages.try_push(want);
        }
    }

    /// Adds a request to `requests`, unless another record of the listing has led to the same one.
    fn request_once(&mut self, want: StateWant) {
        self.needs_listing_back |= !self.directions.requests;
        if self.directions.requests && !self.requests.contains(&want) {
            let _full = self.requests.try_push(want);
        }
    }

    /// Like [`Self::send`], but does nothing if another record of the listing has led to the same pages.
    fn send_once(&mut self, want: StateWant) {
        if !self.pages.contains(&want) {
            self.send(want);
        }
    }
}

/// Returns a request for all logs that match a record of a listing. There may be several, because the record has only a
/// part of the owner's id.
const fn request_matching(theirs: &LogDigest) -> StateWant {
    StateWant { owner: theirs.owner, life: theirs.life as u32, after: 0 }
}

/// The logs of this node, as a listing is compared with them.
pub(super) struct OwnLogs<'a> {
    pub store: &'a Store,
    pub gaps: &'a Gaps,
    pub chores: &'a Chores,
    /// The log of this node's name and present generation.
    pub named: LogId,
    pub now: Instant,
    /// The time since this node has joined.
    pub member_for: Span,
    pub settle: Span,
}

impl OwnLogs<'_> {
    /// Compares a peer's listing with these logs. `response` is empty, and gets the result.
    pub fn compare(&self, listing: &StateListing<'_>, response: &mut ListingResponse<'_>) {
        let (theirs, salt): (Digests, _) = (listing.logs().collect(), listing.head.salt());
        (response.lacks_nothing, response.neither_lacks) = (true, true);
        // First match the logs that are equal on both sides. A record has only a part of the owner's id and of the
        // generation, so it may match several logs. The fewer logs are left, the rarer this is.
        let differing: Digests =
            theirs.into_iter().filter(|theirs| !self.match_equal_log(response, salt, theirs)).collect();
        for theirs in &differing {
            response.lacks_nothing =
                response.lacks_nothing && self.logs_matching(theirs).any(|log| self.is_following(log, theirs));
            response.neither_lacks = response.neither_lacks && response.lacks_nothing && self.covers_settled(theirs);
            self.compare_log(response, salt, theirs);
        }
        self.send_unlisted(response, listing.head);
    }

    /// Sends the logs that this node holds and the peer has not listed. If the peer has listed as many of this node's
    /// logs as this node has in the id ranges of the listing, nothing is left to send.
    fn send_unlisted(&self, response: &mut ListingResponse<'_>, head: &RawStateListing) {
        let held = head.buckets().from(0).map(|bucket| self.store.bucket_log_count(bucket)).sum::<u32>();
        debug_assert!(response.listed_count <= held);
        if response.listed_count == held {
            return;
        }
        let Some(reached) = self.send_unlisted_from(response, head, NodeId::from_u64(0)) else { return };
        // The same empty logs may be in the way in each comparison. So also try a point behind them that the salt selects.
        let (mut rng, left) = (Rng::from_seed(head.salt().into()), || head.buckets().from(state_bucket_of(reached)));
        if let Some(bucket) = left().nth(rng.below(left().count().max(1) as u32) as usize) {
            let [first, last] = <[NodeId; 2]>::from(state_bucket_range(bucket)).map(NodeId::as_u64);
            let point = NodeId::from_u64(first | rng.next_u64() & (last - first));
            self.send_unlisted_from(response, head, LogDigest::alike(point).0.max(reached));
        }
    }

    /// Sends the unlisted logs from the owner `from` on. If too many have nothing to send, returns the id that it has reached.
    fn send_unlisted_from(
        &self,
        response: &mut ListingResponse<'_>,
        head: &RawStateListing,
        from: NodeId,
    ) -> Option<NodeId> {
        let mut skipped = 0;
        for bucket in head.buckets().from(state_bucket_of(from)) {
            let (first, last) = ids_covered(head, bucket);
            for log in self.store.logs_in(first.max(from), last) {
                let record = self.store.log(log);
                if response.is_listed(log) {
                    continue;
                }
                if record.is_empty() || record.complete == 0 || !self.store.is_offered(log) {
                    skipped += 1;
                } else {
                    response.neither_lacks = false;
                    response.send(StateWant { owner: record.owner, life: record.generation, after: 0 });
                }
                if response.pages.is_full() || response.needs_listing_back && !response.directions.sends {
                    response.neither_lacks = false;
                    return None;
                }
                if skipped >= SKIPPED_MAX {
                    response.neither_lacks = false;
                    return Some(record.owner);
                }
            }
        }
        None
    }

    /// Finds an unmatched local log with the same digest as `theirs`, and marks it as listed. Returns whether there is
    /// one.
    fn match_equal_log(&self, response: &mut ListingResponse<'_>, salt: u32, theirs: &LogDigest) -> bool {
        let is_equal = |log: &LogSlot| !response.is_listed(*log) && log_digest(self.store, *log, salt) == *theirs;
        let log = self.logs_matching(theirs).find(is_equal);
        log.is_some_and(|log| response.mark_listed(log))
    }

    /// Handles a peer's digest that equals no local one: finds its log, and exchanges the versions that one side lacks.
    fn compare_log(&self, response: &mut ListingResponse<'_>, salt: u32, theirs: &LogDigest) {
        let mut candidates = self.logs_matching(theirs).filter(|log| !response.is_listed(*log));
        let (log, other) = (candidates.next(), candidates.next());
        drop(candidates);
        let Some(log) = log else {
            // If the log is of this node's name, another process has written it. Only its pages tell whether that had a
            // later generation, since the bits in the record wrap around.
            let may_be_own = theirs.owner == LogDigest::alike(self.named.owner).0;
            response.may_show_namesake |= may_be_own;
            // This node does not hold the log, and knows only a part of the owner's id. So request the log by this
            // part. The peer knows the whole id.
            if may_be_own {
                response.request_once(request_matching(theirs));
            } else {
                response.add_missing(request_matching(theirs), theirs.complete);
            }
            return;
        };
        if other.is_some() {
            self.exchange_matching(response, theirs);
            return;
        }
        response.mark_listed(log);
        let record = self.store.log(log);
        let (owner, generation, complete) = (record.owner, record.generation, record.complete);
        let is_own = owner == self.named.owner && generation >= self.named.generation;
        // Request or send only the versions above the lower watermark. If the sender of a page has forgotten
        // tombstones, its floor shows this, and the receiver requests earlier versions too.
        match theirs.complete.cmp(&complete) {
            Ordering::Greater if is_own => {
                response.may_show_namesake = true;
                response.request_once(request_matching(theirs));
            }
            Ordering::Greater => {
                response.add_missing(StateWant { owner, life: generation, after: complete }, theirs.complete)
            }
            Ordering::Less => response.send(StateWant { owner, life: generation, after: theirs.complete }),
            // The entries after a gap explain the difference. An exchange of the whole log would only delay its repair.
            Ordering::Equal
                if has_gap(self.store, self.named.owner, log) || digest_with_gap(self.store, log, salt) == *theirs => {}
            // This node knows what it has too much, and drops it in steps. A new request would make it begin again.
            Ordering::Equal if self.chores.has(log, Chore::DropOmitted) => {
                response.send(StateWant { owner, life: generation, after: complete });
            }
            Ordering::Equal if complete > 0 => {
                // Both logs are complete up to the same version, but differ. So an entry that only one of them has was
                // superseded or removed. Exchange the whole log, so that both nodes drop such entries.
                response.diverged.push(owner);
                let all = StateWant { owner, life: generation, after: 0 };
                response.send(all);
                response.add_whole_log(all, complete);
                // The peer gets only the end of a long log, so it has to request the log too. A log that is being
                // written usually differs only in what has settled.
                response.needs_listing_back |= !self.is_following(log, theirs);
            }
            Ordering::Equal => {}
        }
    }

    /// Whether a log is being written, and this node has it without a gap up to a write that was made since its join.
    /// The digests of such a log differ among healthy members, since they are computed at different moments.
    fn is_following(&self, log: LogSlot, theirs: &LogDigest) -> bool {
        let record = self.store.log(log);
        let Some(last) = self.store.last_up_to(log, record.complete).map(|slot| self.store.get(slot)) else {
            return false;
        };
        let recent = self.member_for.min(self.settle * FOLLOWED_SETTLE_TIMES);
        // An old entry arrives without its age, and then looks as if it had just settled.
        let is_current = last.stage() == EntryStage::Settling || theirs.complete <= record.complete;
        last.born.age(self.now) < recent && is_current && !self.gaps.has(record.id())
    }

    /// Whether a digest matches only one log, and its watermark covers the entries that have settled here.
    fn covers_settled(&self, theirs: &LogDigest) -> bool {
        let mut logs = self.logs_matching(theirs);
        let (Some(log), None) = (logs.next(), logs.next()) else { return false };
        let (store, record) = (self.store, self.store.log(log));
        let is_young = |slot| store.get(slot).stage() == EntryStage::Settling;
        match theirs.complete.cmp(&record.complete) {
            Ordering::Greater => true,
            // Without young entries, the difference may be a lost one.
            Ordering::Equal => store.last_up_to(log, record.complete).is_some_and(is_young),
            // A young entry may have replaced a settled one that the peer lacks.
            Ordering::Less => store.first_after(log, theirs.complete).is_some_and(|slot| {
                is_young(slot) && (record.stubs == 0 || store.get(slot).version() == theirs.complete + 1)
            }),
        }
    }

    fn logs_matching(&self, theirs: &LogDigest) -> impl Iterator<Item = LogSlot> + use<'_> {
        logs_alike(self.store, theirs.owner, theirs.life)
    }

    /// Handles a peer's digest that matches several logs, by exchanging all of them in full.
    fn exchange_matching(&self, response: &mut ListingResponse<'_>, theirs: &LogDigest) {
        response.request_once(request_matching(theirs));
        for log in self.logs_matching(theirs) {
            let record = self.store.log(log);
            if theirs.complete > record.complete {
                response.add_missing(
                    StateWant { owner: record.owner, life: record.generation, after: record.complete },
                    theirs.complete,
                );
            }
            if record.complete > 0 {
                response.mark_listed(log);
                response.send_once(StateWant { owner: record.owner, life: record.generation, after: 0 });
            }
        }
    }
}

/// Returns the logs that match the shortened owner and generation of a digest, the latest first.
pub(super) fn logs_alike(store: &Store, owner: NodeId, generation_bits: u8) -> impl Iterator<Item = LogSlot> + '_ {
    let (first, last) = LogDigest::alike(owner);
    let latest = store.logs_back_from(LogId { owner: last, generation: u32::MAX }, first).take(LISTED_MAX);
    latest.filter(move |log| LogDigest::life_of(store.log(*log).generation) == generation_bits)
}

/// Writes a listing of the logs in the [buckets](crate::state) `differing`, from the first owner id in `head` on. If
/// they do not all fit, returns the id at which the next listing must begin.
pub(super) fn write_listing(
    store: &Store,
    me: NodeId,
    differing: &StateBuckets,
    head: &mut RawStateListing,
    writer: &mut Writer<'_>,
) -> Option<NodeId> {
    let mut logs = Listed::new();
    let rest = add_buckets(store, differing, head, &mut logs, writer.room(Kind::StateListing));
    // The ranges of successive listings adjoin, so the receiver can tell whether it has all of them.
    head.end_at(NodeId::from_u64(rest.map_or(u64::MAX, |rest| rest.as_u64() - 1)));
    logs.retain(|log| store.is_offered(*log));
    let digest_of = |log| if has_gap(store, me, log) { digest_with_gap } else { log_digest };
    let digests: Digests = logs.iter().map(|log| digest_of(*log)(store, *log, head.salt())).collect();
    let written = head.write(&digests, writer);
    debug_assert!(written, "room was counted");
    rest
}

/// Adds as many [buckets](crate::state) with their logs to a listing as fit into `room` bytes, from the first id in
/// `head` on. Returns the id at which the next listing must begin, if any.
fn add_buckets(
    store: &Store,
    differing: &StateBuckets,
    head: &mut RawStateListing,
    logs: &mut Listed,
    room: usize,
) -> Option<NodeId> {
    let first = head.first();
    let (mut buckets, mut highest) = (0, 0);
    for bucket in differing.from(state_bucket_of(first)) {
        let (begin, end) = state_bucket_range(bucket);
        let (begin, before) = (begin.max(first), logs.len());
        let mut of_bucket = store.logs_in(begin, end);
        logs.extend(of_bucket.by_ref().take(logs.remaining_capacity()));
        let complete = logs[before..].iter().map(|log| store.log(*log).complete);
        let with = complete.fold(highest, u64::max);
        buckets += 1;
        if of_bucket.next().is_none() && RawStateListing::len_of(buckets, logs.len(), with) <= room {
            head.add(bucket);
            highest = with;
            continue;
        }
        logs.truncate(before);
        if before > 0 {
            return Some(begin);
        }
        // This bucket alone is too large, so list as much of it as fits. A listing has only the first bits of each
        // id. Owners whose ids begin with the same bits must be in the same listing.
        let room = RawStateListing::logs_within(room, buckets).min(LISTED_MAX);
        let last = match store.logs_in(begin, end).nth(room).map(|log| LogDigest::alike(store.log(log).owner)) {
            Some((first, _)) if first > begin => NodeId::from_u64(first.as_u64() - 1),
            Some((_, last)) => last,
            None => end,
        };
        head.add(bucket);
        // If the logs of one owner do not fit, its latest ones matter.
        logs.extend(store.logs_back_from(LogId { owner: last, generation: u32::MAX }, begin).take(room));
        logs.reverse();
        return last.as_u64().checked_add(1).map(NodeId::from_u64);
    }
    None
}

/// Returns the digest of a log: shortened owner id and generation, watermark, and salted hash.
fn log_digest(store: &Store, log: LogSlot, salt: u32) -> LogDigest {
    let log = store.log(log);
    LogDigest::of(log.owner, log.generation, (log.complete, log.sum()), salt)
}

/// Returns the digest that a listing has for a log with entries after a gap. No peer can have these from this node.
fn digest_with_gap(store: &Store, log: LogSlot, salt: u32) -> LogDigest {
    let log = store.log(log);
    LogDigest::of(log.owner, log.generation, (log.complete, SUM_WITH_GAP), salt)
}

fn has_gap(store: &Store, me: NodeId, log: LogSlot) -> bool {
    store.last_up_to(log, u64::MAX).is_some_and(|last| store.is_after_gap(me, last))
}

/// Returns the first and the last id of a [bucket](crate::state) that a listing covers.
fn ids_covered(head: &RawStateListing, bucket: usize) -> (NodeId, NodeId) {
    let (first, last) = state_bucket_range(bucket);
    (first.max(head.first()), last.min(head.last()))
}

/// Says whether this node requests entries, sends them, or both, if a peer's [listing](crate::state) shows a
/// difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Directions {
    /// Whether this node requests the entries that it lacks.
    pub requests: bool,
    /// Whether this node sends the entries that the peer lacks, without a request.
    pub sends: bool,
}

impl Directions {
    /// Decides by the modes of both nodes what this node does. It requests entries if it pulls or the peer does not
    /// push. It sends entries if it pushes or the peer does not pull. So any mixture of modes converges, even a node
    /// that only pulls with one that only pushes.
    pub(super) const fn between(ours: Mode, theirs: Mode) -> Self {
        Self { requests: ours.pulls() || !theirs.pushes(), sends: ours.pushes() || !theirs.pulls() }
    }
}

const _: () = {
    let mut pair = 0;
    while pair < Mode::ALL.len() * Mode::ALL.len() {
        let (ours, theirs) = (Mode::ALL[pair / Mode::ALL.len()], Mode::ALL[pair % Mode::ALL.len()]);
        let (here, there) = (Directions::between(ours, theirs), Directions::between(theirs, ours));
        assert!(here.requests || there.sends, "each missing entry is requested or sent");
        pair += 1;
    }
};

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(feature = "sim-hooks")]
    use crate::config::Limits;
    #[cfg(feature = "sim-hooks")]
    use crate::state::store::Born;
    #[cfg(feature = "sim-hooks")]
    use crate::types::Class;
    #[cfg(feature = "sim-hooks")]
    use crate::wire::{Draft, Nature};

    #[test]
    #[cfg(feature = "sim-hooks")]
    fn empty_logs_neither_take_long_nor_hide_an_unlisted_one() {
        const LOGS: u64 = 4_000;
        let (limits, now) = (Limits::default(), Instant::ZERO);
        let (mut store, slots) = (Store::new(&limits), Store::log_slots(&limits));
        // They fill the first two buckets.
        let owner = |nth: u64| NodeId::from_u64(state_bucket_range(1).1.as_u64() / LOGS * nth);
        let logs: Vec<_> = (1..=LOGS).filter_map(|nth| store.add_log(owner(nth), 1, now)).collect();
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
        let draft = Draft { version: 1, check: 1, nature, ttl_ms: 0, key: b"key", value: b"" };
        store.insert(logs[3_000], &draft, Born::ago(now, Span::ZERO)).expect("there is room");
        store.log_mut(logs[3_000]).complete = 1;
        let (gaps, chores, mut marks) = (Gaps::new(now), Chores::new(slots), Marks::new(slots));
        let (named, span) = (store.log(logs[0]).id(), Span::ZERO);
        let own = OwnLogs { store: &store, gaps: &gaps, chores: &chores, named, now, member_for: span, settle: span };
        let is_sent = |salt: &u32| {
            let mut head = RawStateListing::new(owner(0), NodeId::from_u64(u64::MAX), *salt, Mode::Push, false);
            (0..2).for_each(|bucket| head.add(bucket));
            let mut response = ListingResponse::new(Directions::between(Mode::Push, Mode::Push), &mut marks);
            let before = store.touched();
            own.send_unlisted(&mut response, &head);
            assert!(store.touched() - before < 5 * SKIPPED_MAX as u64, "{} logs", store.touched() - before);
            !response.pages.is_empty()
        };
        assert!((0..200).filter(is_sent).count() > 0);
    }

    #[test]
    fn every_pair_of_modes_exchanges_changes() {
        for (ours, theirs) in Mode::ALL.into_iter().flat_map(|ours| Mode::ALL.map(|theirs| (ours, theirs))) {
            let (here, there) = (Directions::between(ours, theirs), Directions::between(theirs, ours));
            assert!(here.requests || there.sends, "{ours:?} lacks what {theirs:?} has");
            assert!(here.sends || there.requests, "{theirs:?} lacks what {ours:?} has");
        }
    }

    #[test]
    fn modes_determine_requests_and_pushes() {
        let cases = [
            // This node's mode, the peer's mode, and two answers: whether this node requests entries, and whether it
            // sends them.
            (Mode::Push, Mode::Push, (false, true)),
            (Mode::Push, Mode::Pull, (true, true)),
            (Mode::Push, Mode::PushPull, (false, true)),
            (Mode::Pull, Mode::Push, (true, true)),
            (Mode::Pull, Mode::Pull, (true, false)),
            (Mode::Pull, Mode::PushPull, (true, false)),
            (Mode::PushPull, Mode::Push, (true, true)),
            (Mode::PushPull, Mode::Pull, (true, true)),
            (Mode::PushPull, Mode::PushPull, (true, true)),
        ];
        for (ours, theirs, (requests, sends)) in cases {
            assert_eq!(Directions::between(ours, theirs), Directions { requests, sends }, "{ours:?} with {theirs:?}");
        }
    }
}
