//! Path MTU discovery: finds the longest datagram that reaches a member, by binary search with padded pings.
//!
//! The network does not report this length reliably. Routers drop datagrams that are too long for the next link,
//! firewalls drop fragments, and the ICMP messages about it are often dropped as well. So this node only assumes that
//! datagrams of up to [`MIN_MAX_DATAGRAM`] bytes arrive. Each greater length has to be proven first (as in RFC 8899): a
//! ping is padded to that length, and its ack proves that the length arrives. Only nodes that are configured for longer
//! datagrams send such pings, and only to members for which they have longer datagrams.
//!
//! The search is in one of three states:
//! - `Searching`: another length has to be tried. The first one is the longest that both nodes accept. Each further one
//!   is halfway between the longest proven length and the shortest lost one. If the kernel reports a limit, that length
//!   is tried next.
//! - `Pinging`: a padded ping was sent, and its ack is awaited.
//! - `Settled`: the longest proven length and the shortest lost one are close enough. Since paths change, the proven
//!   length is tried again every minute, and the search begins again after 10 minutes. If a longer datagram is needed,
//!   one padded ping tests whether fragments arrive.
//!
//! The search has no timer. Each step is taken when a datagram to the member is full or would have to be longer, so a
//! quiet node sends no padded pings.

use crate::bounded::{MemberSlot, boxed_slice};
use crate::context::{Context, Message, PaddedPing};
use crate::events::Notice;
use crate::members::table::Table;
use crate::types::{Instant, Span};
use crate::wire::{MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM};

/// A length counts as lost after this many unacked padded pings, if other datagrams came from the member meanwhile.
const LOST_PINGS_MAX: u8 = 3;
/// The path MTU search ends when the longest length that arrived and the shortest lost one are within this many bytes.
const PRECISION: u16 = 64;
/// After this time, a padded ping checks again whether datagrams of the longest known length still arrive.
const PROVEN_FOR: Span = Span::secs(60);
/// After this time, the path MTU search begins again, because the path may have changed (RFC 8899, §5.1.1).
const SETTLED_FOR: Span = Span::secs(600);

/// The minimum time between two notices about a small path MTU, so that one bad link causes no notice for each member.
const REPORTS_APART: Span = Span::secs(60);

/// The sequence numbers of padded pings wrap from this number to 1. The nonce has 7 bits for them.
const PING_NUMBER_MAX: u8 = 127;

const MIN_LEN: u16 = MIN_MAX_DATAGRAM as u16;

const _: () = assert!(MAX_MAX_DATAGRAM < u16::MAX as usize, "`u16::MAX` stands for no lost length");

/// The inputs about a member that the path MTU search needs.
#[derive(Clone, Copy, Debug)]
pub struct PathPeer {
    /// A part of the member's boot id. The search for the maximum length begins again for each instance of the member.
    pub boot: u32,
    /// The length in bytes of the longest datagram that this node may send and the member accepts.
    pub max_len: u16,
    /// The last time at which the member was known to be alive.
    pub heard_at: Instant,
    /// The longest time that an ack may take.
    pub ack_timeout: Span,
}

/// The next step of the search for the longest datagram that reaches a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathStep {
    /// Send this ping. Its ack proves that datagrams of the same length arrive.
    Ping(PaddedPing),
    /// Do nothing. Either an ack may still arrive, or datagrams of the needed length are known to arrive.
    Wait,
    /// Datagrams of the needed length are known not to arrive.
    TooLong,
}

/// The path MTU search for one member, and its results so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    boot: u32,
    /// The length of the longest datagram that is known to reach the member in one piece, not in fragments.
    proven: u16,
    /// The shortest datagram length that is known not to reach the member; `u16::MAX` if there is none.
    lost: u16,
    /// The maximum length of datagrams to the member according to the kernel; 0 if the kernel has reported nothing.
    kernel_limit: u16,
    fragments: Fragments,
    /// The sequence number of the last ping that was padded to test a datagram length.
    number: u8,
    /// Which reports about the path were made since the last search, indexed by [`PathReport`].
    reported: [bool; 2],
    stage: SearchStage,
    /// The time at which the search for the maximum datagram length ended.
    settled_at: Instant,
}

/// Whether IP-fragmented datagrams reach the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fragments {
    Untried,
    Arrive,
    Lost,
}

/// A report to the operator about the path to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathReport {
    /// Only datagrams that are shorter than configured reach the member.
    Narrow = 0,
    /// Some content was too long to be sent to the member at all.
    Undeliverable = 1,
}

/// The state of the path MTU search. See the [module](self).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchStage {
    Searching,
    /// Waits for the ack of a padded ping sent at `at`. `lost` earlier pings of the same length were lost.
    Pinging {
        ping: PaddedPing,
        lost: u8,
        at: Instant,
    },
    /// The search has ended. The last padded ping was acked or timed out at `at`.
    Settled {
        at: Instant,
    },
}

impl Path {
    const fn unknown(boot: u32) -> Self {
        Self {
            boot,
            proven: MIN_LEN,
            lost: u16::MAX,
            kernel_limit: 0,
            fragments: Fragments::Untried,
            number: 0,
            reported: [false; 2],
            stage: SearchStage::Searching,
            settled_at: Instant::ZERO,
        }
    }

    /// Returns the length of the longest datagram that is known to arrive. `max_len` is the longest that both nodes
    /// accept.
    const fn limit(&self, max_len: u16) -> u16 {
        match self.fragments {
            Fragments::Arrive => max_len,
            Fragments::Untried | Fragments::Lost => self.proven,
        }
    }

    /// Returns the length of the next padded ping, or `None` if the path MTU is known precisely enough.
    fn next_len(&self, max_len: u16) -> Option<u16> {
        debug_assert!(self.proven < self.lost, "a length that has arrived is not lost");
        let lost = self.lost.min(max_len + 1);
        if (self.proven + 1..lost).contains(&self.kernel_limit) {
            Some(self.kernel_limit)
        } else if self.proven < max_len && max_len < lost {
            Some(max_len)
        } else if lost > self.proven + PRECISION {
            Some(self.proven + (lost - self.proven) / 2)
        } else {
            None
        }
    }

    /// Returns a new padded ping, and notes that its ack is awaited. `lost` is the number of lost pings of the same
    /// length before it.
    fn begin_ping(&mut self, now: Instant, len: u16, unfragmented: bool, lost: u8) -> PaddedPing {
        debug_assert!(len > MIN_LEN, "every path takes the shortest permitted length");
        self.number = self.number % PING_NUMBER_MAX + 1;
        let ping = PaddedPing { len, unfragmented, number: self.number };
        self.stage = SearchStage::Pinging { ping, lost, at: now };
        ping
    }

    /// Returns the next ping that tests a datagram length. Returns `None` and ends the search if none is needed.
    fn search(&mut self, now: Instant, max_len: u16) -> Option<PaddedPing> {
        let next = self.next_len(max_len);
        debug_assert!(
            next.is_none_or(|len| self.proven < len && len <= max_len),
            "each length tried narrows the range"
        );
        if next.is_none() {
            (self.stage, self.settled_at) = (SearchStage::Settled { at: now }, now);
        }
        next.map(|len| self.begin_ping(now, len, true, 0))
    }

    /// Notes that [`LOST_PINGS_MAX`] padded pings of one length were lost.
    fn note_loss(&mut self, now: Instant, ping: PaddedPing) {
        self.stage = SearchStage::Searching;
        if !ping.unfragmented {
            self.fragments = Fragments::Lost;
            self.stage = SearchStage::Settled { at: now };
        } else if ping.len <= self.proven {
            // This length arrived before, so the path has changed. Begin the search again.
            *self = Self { number: self.number, ..Self::unknown(self.boot) };
        } else {
            self.lost = self.lost.min(ping.len);
        }
    }

    fn next_step(&mut self, now: Instant, len: usize, peer: &PathPeer) -> PathStep {
        debug_assert!(peer.max_len >= MIN_LEN, "every member accepts the shortest permitted length");
        if let SearchStage::Pinging { ping, lost, at } = self.stage {
            if now.since(at) < peer.ack_timeout {
                return PathStep::Wait;
            }
            // The ping counts as lost only if the member was heard since. Otherwise its length may not be the cause.
            let lost = lost + u8::from(peer.heard_at > at);
            if lost < LOST_PINGS_MAX {
                return PathStep::Ping(self.begin_ping(now, ping.len, ping.unfragmented, lost));
            }
            self.note_loss(now, ping);
        }
        if matches!(self.stage, SearchStage::Settled { .. }) && now.since(self.settled_at) >= SETTLED_FOR {
            (self.lost, self.kernel_limit, self.fragments) = (u16::MAX, 0, Fragments::Untried);
            (self.stage, self.reported) = (SearchStage::Searching, [false; 2]);
        }
        if self.stage == SearchStage::Searching
            && let Some(ping) = self.search(now, peer.max_len)
        {
            return PathStep::Ping(ping);
        }
        let SearchStage::Settled { at } = self.stage else { return PathStep::Wait };
        let limit = self.limit(peer.max_len);
        if len > usize::from(limit) {
            if self.fragments == Fragments::Untried && len <= usize::from(peer.max_len) {
                return PathStep::Ping(self.begin_ping(now, peer.max_len, false, 0));
            }
            return PathStep::TooLong;
        }
        if limit > MIN_LEN && now.since(at) >= PROVEN_FOR {
            let unfragmented = self.fragments != Fragments::Arrive;
            return PathStep::Ping(self.begin_ping(now, limit, unfragmented, 0));
        }
        PathStep::Wait
    }

    fn note_ack(&mut self, now: Instant, number: u8, max_len: u16) -> Option<PaddedPing> {
        let SearchStage::Pinging { ping, .. } = self.stage else { return None };
        if ping.number != number {
            // The ack belongs to an earlier ping, which may have had another length.
            return None;
        }
        if !ping.unfragmented {
            self.fragments = Fragments::Arrive;
        } else if ping.len > self.proven {
            self.proven = ping.len;
            return self.search(now, max_len);
        }
        self.stage = SearchStage::Settled { at: now };
        None
    }

    /// Handles a report of the kernel that only datagrams of up to `len` bytes fit through this path. Returns a padded
    /// ping that checks this length, or `None` if the report changes nothing.
    fn on_kernel_limit(&mut self, now: Instant, len: u16, max_len: u16) -> Option<PaddedPing> {
        let len = len.max(MIN_LEN);
        let is_new = len < self.lost.min(max_len + 1) - 1;
        if !is_new {
            return None;
        }
        if len < self.proven {
            self.proven = MIN_LEN;
        }
        (self.kernel_limit, self.lost) = (len, len + 1);
        self.search(now, max_len)
    }
}

/// The maximum datagram lengths to all members, as far as they are known.
#[derive(Debug)]
pub struct Paths {
    /// One entry for each slot of the member table. Empty if `max_datagram` is at most [`MIN_MAX_DATAGRAM`].
    paths: Box<[Path]>,
    /// The time of the last report about any path, indexed by [`PathReport`].
    reported_at: [Option<Instant>; 2],
}

impl Paths {
    /// Creates the entries for `members` slots, or none if `max_datagram` is at most [`MIN_MAX_DATAGRAM`].
    #[must_use]
    pub fn new(members: usize, max_datagram: usize) -> Self {
        Self { paths: boxed_slice(Self::entry_count(members, max_datagram), Path::unknown(0)), reported_at: [None; 2] }
    }

    const fn entry_count(members: usize, max_datagram: usize) -> usize {
        if max_datagram > MIN_MAX_DATAGRAM { members } else { 0 }
    }

    /// Returns the number of bytes that [`Paths::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize, max_datagram: usize) -> usize {
        Self::entry_count(members, max_datagram) * size_of::<Path>()
    }

    /// Returns the length of the longest datagram that is known to reach the member at a slot.
    #[must_use]
    pub fn limit(&self, slot: MemberSlot, boot: u32, max_len: u16) -> usize {
        let path = self.paths.get(slot.index()).filter(|path| path.boot == boot);
        usize::from(path.map_or(MIN_LEN, |path| path.limit(max_len)))
    }

    /// Returns the next step of the search for the member at a slot, given that this node has datagrams of `len` bytes
    /// for it.
    pub fn next_step(&mut self, now: Instant, slot: MemberSlot, len: usize, peer: &PathPeer) -> PathStep {
        match self.entry_mut(slot, peer.boot) {
            Some(path) => path.next_step(now, len, peer),
            None if len > MIN_MAX_DATAGRAM => PathStep::TooLong,
            None => PathStep::Wait,
        }
    }

    /// Notes that the member at a slot has acked a padded ping, so datagrams of that length arrive. Returns the next
    /// padded ping if another length has to be tried.
    pub fn note_ack(&mut self, now: Instant, slot: MemberSlot, number: u8, peer: &PathPeer) -> Option<PaddedPing> {
        self.entry_mut(slot, peer.boot)?.note_ack(now, number, peer.max_len)
    }

    /// Handles a report of the kernel that only datagrams of up to `len` bytes fit through the path to a member.
    /// Returns a padded ping that checks this length, or `None` if the report changes nothing.
    pub fn on_kernel_limit(&mut self, now: Instant, slot: MemberSlot, len: u16, peer: &PathPeer) -> Option<PaddedPing> {
        self.entry_mut(slot, peer.boot)?.on_kernel_limit(now, len, peer.max_len)
    }

    /// Notes that a padded ping could not be sent, so that its missing ack is not counted as a loss.
    pub fn withdraw(&mut self, slot: MemberSlot, boot: u32) {
        if let Some(path) = self.entry_mut(slot, boot).filter(|path| matches!(path.stage, SearchStage::Pinging { .. }))
        {
            path.stage = SearchStage::Searching;
        }
    }

    /// Returns whether a report about the path to a member is due, and if so, notes that it is made now. Each report is
    /// repeated only after the maximum datagram length was determined again.
    pub fn take_report(&mut self, now: Instant, slot: MemberSlot, boot: u32, report: PathReport) -> bool {
        if self.reported_at[report as usize].is_some_and(|at| now.since(at) < REPORTS_APART) {
            return false;
        }
        let Some(path) = self.entry_mut(slot, boot) else { return false };
        let is_new = matches!(path.stage, SearchStage::Settled { .. }) && !path.reported[report as usize];
        if is_new {
            path.reported[report as usize] = true;
            // A report that content was too long to send implies that the path MTU is small. So skip the report on
            // that.
            path.reported[PathReport::Narrow as usize] = true;
            self.reported_at[report as usize] = Some(now);
        }
        is_new
    }

    /// Returns the entry of the member at a slot. If the slot belonged to another member or to an earlier instance of
    /// this one, resets the entry first.
    fn entry_mut(&mut self, slot: MemberSlot, boot: u32) -> Option<&mut Path> {
        let path = self.paths.get_mut(slot.index())?;
        if path.boot != boot {
            *path = Path::unknown(boot);
        }
        Some(path)
    }
}

/// A datagram counts as full if less than `1 / EMPTY_PART` of its permitted length is free.
const EMPTY_PART: usize = 8;

/// Whether a datagram of `len` bytes has used its `room` so well that a longer one would help.
pub(super) fn wants_more_room(message: Message, len: usize, room: usize) -> bool {
    room - len < room / EMPTY_PART && !message.is_immediate() && !matches!(message, Message::PaddedPing { .. })
}

/// Applies the results of [path MTU discovery](self) to messages, and reports narrow paths.
impl Paths {
    /// Returns the length of the longest datagram that is known to reach a member, in bytes.
    pub(crate) fn datagram_max(&self, cx: &Context, table: &Table, slot: MemberSlot) -> usize {
        let boot = table.get(slot).boot.tag();
        let max = self.limit(slot, boot, cx.params.max_datagram as u16);
        debug_assert!((MIN_MAX_DATAGRAM..=cx.params.max_datagram).contains(&max), "it fits the buffer of the driver");
        max
    }

    /// Returns the maximum length of the datagram for a message, in bytes. Probes and their answers are short enough
    /// for every path. So a path that drops long datagrams never makes a member look dead.
    pub(crate) fn datagram_room(
        &self,
        cx: &Context,
        table: &Table,
        slot: Option<MemberSlot>,
        message: Message,
    ) -> usize {
        match (message, slot) {
            (Message::PaddedPing { ping }, _) => usize::from(ping.len),
            (message, Some(slot)) if !message.is_immediate() => self.datagram_max(cx, table, slot),
            (_, Some(_) | None) => MIN_MAX_DATAGRAM,
        }
    }

    /// Reports to the operator that datagrams to a member must be shorter than configured. If something is too long to
    /// be sent at all, `needed` is the length of the datagram that it requires, in bytes.
    pub(super) fn report(&mut self, cx: &mut Context, table: &Table, slot: MemberSlot, needed: Option<usize>) {
        let now = cx.now();
        let (arrives, configured) = (self.datagram_max(cx, table, slot), cx.params.max_datagram);
        let boot = table.get(slot).boot.tag();
        let report = if needed.is_some() { PathReport::Undeliverable } else { PathReport::Narrow };
        if arrives < configured && self.take_report(now, slot, boot, report) {
            let member = table.member_ref(cx, slot);
            let [arrives, configured] = [arrives, configured].map(|bytes| bytes as u32);
            let needed = needed.map(|bytes| bytes as u32);
            cx.notify(Notice::NarrowPath { name: member.name, addr: member.addr, arrives, configured, needed });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: u16 = 8_900;
    const RTT: Span = Span::millis(10);

    /// A network that delivers datagrams of up to `mtu` bytes in one piece. Longer ones arrive in fragments or not at
    /// all.
    struct Net {
        mtu: u16,
        fragments: bool,
        /// Whether the kernel reports that a datagram is too long.
        reports: bool,
        now: Instant,
        path: Path,
        pings: u32,
    }

    impl Net {
        fn new(mtu: u16, fragments: bool, reports: bool) -> Self {
            Self { mtu, fragments, reports, now: Instant::ZERO, path: Path::unknown(1), pings: 0 }
        }

        /// Asks to send a datagram of `len` bytes, and repeats this until no more pings are needed.
        fn need(&mut self, len: usize) -> PathStep {
            for _ in 0..100 {
                self.now += RTT * 2;
                let peer = PathPeer { boot: 1, max_len: LONGEST, heard_at: self.now, ack_timeout: RTT };
                match self.path.next_step(self.now, len, &peer) {
                    PathStep::Ping(ping) => self.carry(ping),
                    last => return last,
                }
            }
            panic!("the search does not end: {:?}", self.path)
        }

        fn carry(&mut self, ping: PaddedPing) {
            let mut next = Some(ping);
            while let Some(ping) = next.take() {
                self.pings += 1;
                if ping.len <= self.mtu || !ping.unfragmented && self.fragments {
                    next = self.path.note_ack(self.now, ping.number, LONGEST);
                } else if self.reports && ping.unfragmented {
                    next = self.path.on_kernel_limit(self.now, self.mtu, LONGEST);
                }
            }
        }

        fn limit(&self) -> u16 {
            self.path.limit(LONGEST)
        }
    }

    #[test]
    fn the_search_finds_the_path_mtu() {
        for mtu in [1_200, 1_232, 1_372, 1_452, 1_472, 3_000, 8_000, 8_868, LONGEST] {
            for reports in [false, true] {
                let mut net = Net::new(mtu, false, reports);
                assert_eq!(net.need(0), PathStep::Wait);
                let found = net.limit();
                let enough = if reports { mtu } else { mtu.saturating_sub(PRECISION) };
                assert!((enough..=mtu).contains(&found), "{found} of {mtu}, told: {reports}");
                assert!(net.pings <= if reports { 3 } else { 3 * 9 }, "{} padded pings for {mtu}", net.pings);
            }
        }
    }

    #[test]
    fn longer_datagrams_need_working_fragmentation() {
        let mut net = Net::new(1_472, true, true);
        assert_eq!((net.need(0), net.limit()), (PathStep::Wait, 1_472));
        assert_eq!((net.need(3_000), net.limit()), (PathStep::Wait, LONGEST));
        let mut net = Net::new(1_472, false, true);
        assert_eq!((net.need(3_000), net.limit()), (PathStep::TooLong, 1_472));
        let before = net.pings;
        assert_eq!((net.need(3_000), net.pings), (PathStep::TooLong, before), "it is not asked every time");
    }

    #[test]
    fn path_mtu_changes_are_noticed() {
        let mut net = Net::new(8_000, false, false);
        net.need(0);
        net.mtu = 1_400;
        net.now += PROVEN_FOR;
        net.need(0);
        assert!((1_336..=1_400).contains(&net.limit()), "{}", net.limit());
        net.mtu = LONGEST;
        net.now += SETTLED_FOR;
        net.need(0);
        assert_eq!(net.limit(), LONGEST);
    }

    #[test]
    fn silent_peers_do_not_shorten_pings() {
        let mut path = Path::unknown(1);
        let mut now = Instant::ZERO;
        for _ in 0..100 {
            now += RTT * 2;
            let peer = PathPeer { boot: 1, max_len: LONGEST, heard_at: Instant::ZERO, ack_timeout: RTT };
            let step = path.next_step(now, 0, &peer);
            assert!(matches!(step, PathStep::Ping(PaddedPing { len: LONGEST, .. })), "{step:?}");
        }
    }

    #[test]
    fn late_acks_prove_nothing() {
        let mut path = Path::unknown(1);
        let peer = |heard_at| PathPeer { boot: 1, max_len: LONGEST, heard_at, ack_timeout: RTT };
        let mut now = Instant::ZERO;
        let PathStep::Ping(first) = path.next_step(now, 0, &peer(now)) else {
            panic!("there is something to be found out")
        };
        for _ in 0..LOST_PINGS_MAX {
            now += RTT * 2;
            path.next_step(now, 0, &peer(now));
        }
        assert_eq!(path.note_ack(now, first.number, LONGEST), None);
        assert_eq!(path.limit(LONGEST), MIN_LEN);
    }

    #[test]
    fn short_datagrams_need_no_path_state() {
        let mut paths = Paths::new(10, MIN_MAX_DATAGRAM);
        assert_eq!(Paths::memory_bytes(10, MIN_MAX_DATAGRAM), 0);
        let peer = PathPeer { boot: 1, max_len: MIN_LEN, heard_at: Instant::ZERO, ack_timeout: RTT };
        assert_eq!(paths.next_step(Instant::ZERO, MemberSlot::new(3), MIN_MAX_DATAGRAM, &peer), PathStep::Wait);
        assert_eq!(paths.next_step(Instant::ZERO, MemberSlot::new(3), MIN_MAX_DATAGRAM + 1, &peer), PathStep::TooLong);
        assert_eq!(paths.limit(MemberSlot::new(3), 1, MIN_LEN), MIN_MAX_DATAGRAM);
    }

    #[test]
    fn only_full_datagrams_with_gossip_ask_for_more_room() {
        let gossip = Message::Gossip { continues: false };
        let cases = [
            (gossip, 1_050, false, "an eighth is free"),
            (gossip, 1_051, true, "less than an eighth is free"),
            (Message::Ping { nonce: 1 }, 1_200, false, "probes must fit every path"),
        ];
        for (message, len, wants, why) in cases {
            assert_eq!(wants_more_room(message, len, 1_200), wants, "{why}");
        }
    }
}
