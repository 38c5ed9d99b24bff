//! A copy of the member table for readers outside the event loop. The loop keeps it up to date. Anyone can read it
//! without a lock and without stopping the loop, even while the loop hangs.
//!
//! ```text
//!  a slot, in words of 64 bits
//!  0 version   1 id   2 boot   3 incarnation   4-5 IP address, as IPv6   6 port, state, flags, lengths
//!  7 bits 0-33: rtt, ns; bits 34-63: high half of the packet counter   8.. name, zone, and tags in the wire format
//! ```
//! A slot has room for texts as long as this node's own may be. Longer ones continue in a second array, which takes no
//! physical memory until a member needs it.
//!
//! Each slot has a seqlock of its own, so no record is torn. The whole table has one too, which shows
//! whether all records of a copy are from the same moment. The writer stores only records that have changed, and never
//! waits.

use core::net::{IpAddr, Ipv6Addr, SocketAddr};
use core::ops::Range;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::{Acquire, Relaxed};
use core::time::Duration;

use crate::config::{Limits, PROFILE_BYTES_MAX};
use crate::members::MemberView;
use crate::members::table::MemberEntry;
use crate::net::lock_free::atomic::zeroed_words;
use crate::net::lock_free::seqlock;
use crate::net::values::Member;
use crate::types::{BootId, Incarnation, NAME_MAX, Name, NodeId, Span};
use crate::wire::State;

/// The number of words in the record of a member, without the version and the texts (name, zone and tags).
const FIXED: usize = 7;
/// The index of the word that holds the port, the state, the flags and the text lengths in the record of a member. The
/// record does not include the version.
const PACKED: usize = 5;
/// The length of the longest record in words, without its version.
const RECORD_MAX: usize = FIXED + TEXT_MAX / 8;
/// The maximum length of a member's texts in bytes.
const TEXT_MAX: usize = (PROFILE_BYTES_MAX as usize).next_multiple_of(8);
/// The number of attempts to copy the whole table without a change in between. If all fail, the reader gets the last
/// copy, whose records may be from different moments.
const TRIES: usize = 4;
/// The number of unchanged slots in a step of [`Snapshot::visit_changed`], and how many of them a changed one stands for.
const STEP: usize = 2_048;
const COPY_COST: usize = 15;

/// The number of bits for the round-trip time to a member, which is at most 16.8 s. The other bits of the same word
/// hold the high half of the member's packet counter.
const RTT_BITS: u32 = 34;

const PRESENT: u64 = 1;
const VERIFIED: u64 = 1 << 1;
const IS_SELF: u64 = 1 << 2;
const HAS_RTT: u64 = 1 << 3;
/// The flag for a member of an unreachable zone. It follows the four bits of the state. Handles see such a member as
/// dead, while other event loops copy the state that it has in the protocol.
pub(crate) const UNREACHABLE: u64 = 1 << 8;

const _: () = {
    assert!(HAS_RTT < 1 << 4 && State::ALL.len() <= 1 << 4, "the flags and the state take four bits each");
    assert!(NAME_MAX <= u8::MAX as usize && PROFILE_BYTES_MAX <= u16::MAX as u32, "the lengths fit into the word");
};

/// The copy of the member table that the event loop writes and the handles read.
#[derive(Debug)]
pub(crate) struct Snapshot {
    version: AtomicU64,
    /// The number of slots up to the highest one that has ever held a member. Readers skip the slots after it.
    used: AtomicU64,
    slots: Box<[AtomicU64]>,
    /// The length of a member's slot in words, including its version.
    stride: usize,
    /// For each slot, the words of a record that do not fit into it. The seqlock of the slot covers them too.
    overflow: Box<[AtomicU64]>,
}

/// Returns the length of a member's slot in words, for the longest profile that the limits permit.
const fn stride(limits: &Limits) -> usize {
    1 + FIXED + (limits.profile_bytes as usize).div_ceil(8)
}

/// Returns the number of words by which the longest record exceeds a slot of `stride` words.
const fn excess(stride: usize) -> usize {
    1 + RECORD_MAX - stride
}

/// Returns the lengths of the name, the zone and the tags in the word at [`PACKED`].
fn text_lens(packed: u64) -> [usize; 3] {
    [packed >> 32 & 0xff, packed >> 40 & 0xff, packed >> 48].map(|len| len as usize)
}

impl Snapshot {
    pub(crate) fn new(limits: &Limits) -> Self {
        let stride = stride(limits);
        Self {
            version: AtomicU64::new(0),
            used: AtomicU64::new(0),
            slots: zeroed_words(stride * limits.members as usize),
            stride,
            overflow: zeroed_words(excess(stride) * limits.members as usize),
        }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        (1 + RECORD_MAX) * size_of::<u64>() * limits.members as usize
    }

    /// Returns the words in which the record of slot `at` continues.
    fn overflow(&self, at: usize) -> &[AtomicU64] {
        let len = excess(self.stride);
        &self.overflow[at * len..][..len]
    }

    /// Copies the record of slot `at`, which begins with `words`. The caller checks the seqlock of the slot.
    fn load(&self, at: usize, words: &[AtomicU64], record: &mut [u64; RECORD_MAX]) {
        seqlock::load(words, &mut record[..words.len()]);
        let len = FIXED + text_lens(record[PACKED]).iter().sum::<usize>().div_ceil(8);
        if let Some(rest) = record.get_mut(words.len()..len) {
            seqlock::load(self.overflow(at), rest);
        }
    }

    /// Copies every member into `members`, which is cleared first. Returns whether all records show the same moment.
    pub(crate) fn read(&self, members: &mut Vec<Member>) -> bool {
        for _ in 0..TRIES {
            let seen = seqlock::before(&self.version);
            members.clear();
            self.visit(|view| members.extend(owned(view)));
            if seen.is_some_and(|seen| seqlock::undisturbed(&self.version, seen)) {
                return true;
            }
            std::thread::yield_now();
        }
        false
    }

    /// Takes a step of a pass over the slots, and returns whether the pass has ended. Calls `visit` with each slot that
    /// has changed since the last pass for the same copy: its number, and the member that it holds now, with the high
    /// half of the member's packet counter. A slot that is being written is left for the next pass, so this never waits.
    pub(crate) fn visit_changed(
        &self,
        copy: &mut Copied,
        mut visit: impl FnMut(usize, Option<(&MemberView<'_>, u32)>),
    ) -> bool {
        if !copy.is_amid_pass() {
            // While the table is being written, its version is odd. An odd version never matches a finished write, so
            // another pass follows.
            let version = self.version.load(Acquire);
            if core::mem::replace(&mut copy.version, version) == version {
                return true;
            }
            copy.rest = 0..self.used.load(Relaxed) as usize;
        }
        let (mut record, mut texts) = ([0; RECORD_MAX], [0; TEXT_MAX]);
        let mut cost = 0;
        while cost < STEP {
            let Some(at) = copy.rest.next() else { break };
            let (slot, copied) = (&self.slots[at * self.stride..][..self.stride], &mut copy.slots[at]);
            let Some((version, words)) = slot.split_first() else { continue };
            cost += 1;
            if version.load(Relaxed) == *copied {
                continue;
            }
            cost += COPY_COST;
            let read = seqlock::try_read(version, || {
                self.load(at, words, &mut record);
                version.load(Relaxed)
            });
            let Some(read) = read else { continue };
            *copied = read;
            let counter_high = (record[FIXED - 1] >> RTT_BITS) as u32;
            let member = decode(&record, &mut texts);
            visit(at, member.as_ref().map(|member| (member, counter_high)));
        }
        !copy.is_amid_pass()
    }

    /// Returns the number of members, without copying any.
    pub(crate) fn count(&self) -> usize {
        let slots = self.slots.chunks_exact(self.stride).take(self.used.load(Relaxed) as usize);
        slots.filter(|slot| slot[1 + PACKED].load(Relaxed) & PRESENT != 0).count()
    }

    /// Calls `visit` with every member. Allocates nothing.
    pub(crate) fn visit(&self, mut visit: impl FnMut(&MemberView<'_>)) {
        self.visit_with_flags(|view, _| visit(view));
    }

    /// Calls `visit` with every member, and with its flags, such as [`UNREACHABLE`].
    pub(crate) fn visit_with_flags(&self, mut visit: impl FnMut(&MemberView<'_>, u64)) {
        let (mut record, mut texts) = ([0; RECORD_MAX], [0; TEXT_MAX]);
        for (at, slot) in self.slots.chunks_exact(self.stride).take(self.used.load(Relaxed) as usize).enumerate() {
            let Some((version, words)) = slot.split_first() else { continue };
            seqlock::read(version, || self.load(at, words, &mut record));
            if let Some(view) = decode(&record, &mut texts) {
                let state = if record[PACKED] & UNREACHABLE != 0 { State::Dead } else { view.state };
                visit(&MemberView { state, ..view }, record[PACKED]);
            }
        }
    }
}

/// The versions of the slots that a reader has copied with [`Snapshot::visit_changed`].
#[derive(Debug)]
pub(crate) struct Copied {
    /// The version of the table when the last pass began.
    version: u64,
    slots: Box<[u64]>,
    /// The slots that this pass has yet to look at.
    rest: Range<usize>,
}

impl Copied {
    /// Makes the state of a reader that has copied nothing yet.
    pub(crate) fn new(limits: &Limits) -> Self {
        Self { version: 0, slots: vec![0; limits.members as usize].into_boxed_slice(), rest: 0..0 }
    }

    pub(crate) fn is_amid_pass(&self) -> bool {
        !self.rest.is_empty()
    }
}

/// Writes the copy of the member table that the handles read. Only the event loop has a writer.
pub(crate) struct Writer {
    record: Box<[u64]>,
    writing: bool,
}

impl Writer {
    pub(crate) fn new() -> Self {
        Self { record: vec![0; RECORD_MAX].into_boxed_slice(), writing: false }
    }

    /// Stores the record of the member in slot `at`, with the member's packet counter, or clears the slot. After the
    /// last of several calls, call [`Writer::finish`].
    pub(crate) fn put(&mut self, snapshot: &Snapshot, at: u32, member: Option<&MemberEntry<'_>>) {
        if !self.writing {
            self.writing = true;
            seqlock::begin(&snapshot.version);
        }
        let at = at as usize;
        let Some((version, words)) =
            snapshot.slots.chunks_exact(snapshot.stride).nth(at).and_then(<[AtomicU64]>::split_first)
        else {
            return; // the node has no such slot
        };
        let len = encode(member, &mut self.record);
        let (first, rest) = self.record[..len].split_at(len.min(words.len()));
        seqlock::begin(version);
        seqlock::store(words, first);
        seqlock::store(snapshot.overflow(at), rest);
        seqlock::end(version);
        if at as u64 >= snapshot.used.load(Relaxed) {
            snapshot.used.store(at as u64 + 1, Relaxed);
        }
    }

    /// Ends the write that [`Writer::put`] began.
    pub(crate) fn finish(&mut self, snapshot: &Snapshot) {
        if self.writing {
            self.writing = false;
            seqlock::end(&snapshot.version);
        }
    }
}

/// Writes the record of a member. Returns the number of words that it takes.
fn encode(member: Option<&MemberEntry<'_>>, record: &mut [u64]) -> usize {
    let (fixed, text) = record.split_at_mut(FIXED);
    let Some(&MemberEntry { member: ref m, counter, is_unreachable }) = member else {
        fixed[PACKED] = 0;
        return FIXED;
    };
    let (zone, tags) = (m.zone, m.raw_tags);
    let parts = [m.name.as_bytes(), zone.as_bytes(), tags];
    let len: usize = parts.iter().map(|part| part.len()).sum();
    debug_assert!(len <= 8 * text.len(), "the member table holds no longer texts");
    let ip = match m.addr.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let ip = u128::from(ip);
    let flags = PRESENT
        | if m.verified { VERIFIED } else { 0 }
        | if is_unreachable { UNREACHABLE } else { 0 }
        | if m.is_self { IS_SELF } else { 0 }
        | if m.rtt.is_some() { HAS_RTT } else { 0 };
    fixed.copy_from_slice(&[
        m.id.as_u64(),
        m.boot.as_u64(),
        m.incarnation.as_u64(),
        (ip >> 64) as u64,
        ip as u64,
        flags
            | ((m.state as u64) << 4)
            | (u64::from(m.addr.port()) << 16)
            | ((m.name.len() as u64) << 32)
            | ((zone.len() as u64) << 40)
            | ((tags.len() as u64) << 48),
        m.rtt.map_or(0, |rtt| rtt.as_nanos().min((1 << RTT_BITS) - 1)) | counter >> 32 << RTT_BITS,
    ]);
    let mut bytes = parts.into_iter().flatten().copied();
    let words = len.div_ceil(8);
    text[..words].fill_with(|| u64::from_le_bytes(core::array::from_fn(|_| bytes.next().unwrap_or(0))));
    FIXED + words
}

/// Reads the member from a record, and copies its texts into `texts`; returns `None` when the slot is free.
fn decode<'t>(record: &[u64], texts: &'t mut [u8; TEXT_MAX]) -> Option<MemberView<'t>> {
    let (&[id, boot, incarnation, ip_high, ip_low, packed, rtt], words) = record.split_first_chunk::<FIXED>()?;
    if packed & PRESENT == 0 {
        return None;
    }
    let lens = text_lens(packed);
    for (bytes, word) in texts.as_chunks_mut().0.iter_mut().zip(words).take(lens.iter().sum::<usize>().div_ceil(8)) {
        *bytes = word.to_le_bytes();
    }
    let (name, rest) = texts.split_at_checked(lens[0])?;
    let (zone, rest) = rest.split_at_checked(lens[1])?;
    let ip = Ipv6Addr::from(u128::from(ip_high) << 64 | u128::from(ip_low)).to_canonical();
    Some(MemberView {
        id: NodeId::from_u64(id),
        boot: BootId::from_u64(boot),
        incarnation: Incarnation::from_u64(incarnation),
        state: *State::ALL.get((packed >> 4 & 0xf) as usize)?,
        addr: SocketAddr::new(ip, (packed >> 16) as u16),
        name: core::str::from_utf8(name).ok()?,
        zone: core::str::from_utf8(zone).ok()?,
        raw_tags: rest.get(..lens[2])?,
        rtt: (packed & HAS_RTT != 0).then(|| Span::nanos(rtt & ((1 << RTT_BITS) - 1))),
        verified: packed & VERIFIED != 0,
        is_self: packed & IS_SELF != 0,
    })
}

/// Copies a member for a reader.
pub(crate) fn owned(view: &MemberView<'_>) -> Option<Member> {
    Some(Member {
        name: Name::new(view.name)?,
        id: view.id,
        boot: view.boot,
        addr: view.addr,
        state: view.state,
        incarnation: view.incarnation,
        zone: view.zone.to_owned(),
        tags: view.tags().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        rtt: view.rtt.map(Duration::from),
        verified: view.verified,
        is_self: view.is_self,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::sync::atomic::AtomicBool;

    const SLOTS: u32 = 8;

    fn limits() -> Limits {
        Limits { members: SLOTS, profile_bytes: 64, ..Limits::default() }
    }

    /// A record whose parts are all derived from two numbers, so that the test recognises a mix of two records.
    struct Parts {
        name: String,
        zone: String,
        tags: Vec<u8>,
        stamp: u64,
        addr: SocketAddr,
    }

    impl Parts {
        fn new(slot: u32, stamp: u64) -> Self {
            let letter = char::from(b'a' + (stamp % 26) as u8);
            let value: String = core::iter::repeat_n(letter, stamp as usize % 100).collect();
            let mut tags = vec![1, b'k', value.len() as u8];
            tags.extend(value.bytes());
            let ip = Ipv6Addr::from(u128::from(stamp + 1) << 64 | u128::from(stamp + 1));
            Self {
                name: format!("{slot}-{stamp}"),
                zone: letter.to_string(),
                tags,
                stamp,
                addr: SocketAddr::new(ip.into(), stamp as u16),
            }
        }

        fn view(&self) -> MemberView<'_> {
            MemberView {
                id: NodeId::from_u64(self.stamp),
                boot: BootId::from_u64(self.stamp),
                incarnation: Incarnation::from_u64(self.stamp),
                state: State::ALL[self.stamp as usize % State::ALL.len()],
                addr: self.addr,
                name: &self.name,
                zone: &self.zone,
                raw_tags: &self.tags,
                rtt: (!self.stamp.is_multiple_of(3)).then(|| Span::nanos(self.stamp)),
                verified: self.stamp.is_multiple_of(2),
                is_self: self.stamp.is_multiple_of(5),
            }
        }

        fn entry(&self) -> MemberEntry<'_> {
            MemberEntry { member: self.view(), counter: 0, is_unreachable: false }
        }

        fn member(&self) -> Member {
            let view = self.view();
            Member {
                name: Name::new(view.name).expect("a name"),
                id: view.id,
                boot: view.boot,
                addr: view.addr,
                state: view.state,
                incarnation: view.incarnation,
                zone: self.zone.clone(),
                tags: view.tags().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
                rtt: view.rtt.map(Duration::from),
                verified: view.verified,
                is_self: view.is_self,
            }
        }
    }

    #[test]
    fn reads_return_the_last_write() {
        let snapshot = Snapshot::new(&limits());
        let mut writer = Writer::new();
        let mut read = Vec::new();
        for stamp in 0..200 {
            let parts = Parts::new(3, stamp);
            writer.put(&snapshot, 3, Some(&parts.entry()));
            writer.finish(&snapshot);
            assert!(snapshot.read(&mut read));
            assert_eq!(read, [parts.member()], "{stamp}");
        }
        writer.put(&snapshot, 3, None);
        writer.finish(&snapshot);
        assert!(snapshot.read(&mut read) && read.is_empty());
    }

    #[test]
    fn only_handles_see_unreachable_members_as_dead() {
        let (snapshot, mut writer) = (Snapshot::new(&limits()), Writer::new());
        let parts = Parts::new(0, 0);
        writer.put(&snapshot, 0, Some(&MemberEntry { is_unreachable: true, ..parts.entry() }));
        writer.finish(&snapshot);
        let mut states = Vec::new();
        snapshot.visit(|member| states.push(member.state));
        snapshot.visit_changed(&mut Copied::new(&limits()), |_, member| states.extend(member.map(|it| it.0.state)));
        assert_eq!(states, [State::Dead, State::Alive]);
    }

    #[test]
    fn another_loop_copies_many_members_in_steps() {
        let (limits, count) = (Limits { members: 1_000, ..limits() }, if cfg!(miri) { 200 } else { 1_000 });
        let (snapshot, mut writer, mut copy) = (Snapshot::new(&limits), Writer::new(), Copied::new(&limits));
        let mut put = |slot, stamp| {
            writer.put(&snapshot, slot, Some(&Parts::new(slot, stamp).entry()));
            writer.finish(&snapshot);
        };
        (0..count).for_each(|slot| put(slot, 1));
        let (mut stamps, mut most) = (vec![0; count as usize], 0);
        let mut step = || {
            let mut visited = 0;
            let has_ended = snapshot.visit_changed(&mut copy, |at, member| {
                (stamps[at], visited) = (member.map_or(0, |(member, _)| member.id.as_u64()), visited + 1);
            });
            most = most.max(visited);
            has_ended
        };
        assert!(!step());
        // This pass has gone by the first slot, so the next one has to find the change.
        put(0, 2);
        assert!((0..10).any(|_| step()) && step());
        assert!(most == 128 && stamps[0] == 2 && stamps[1..].iter().all(|stamp| *stamp == 1));
    }

    #[test]
    fn texts_of_every_length_stay_whole() {
        for profile_bytes in [64, 256, 1_000] {
            let (snapshot, mut writer) = (Snapshot::new(&Limits { profile_bytes, ..limits() }), Writer::new());
            let mut read = Vec::new();
            // Name and zone have 4 bytes, and the shortest tag 3.
            for len in (3..=PROFILE_BYTES_MAX as usize - 4).rev().step_by(if cfg!(miri) { 199 } else { 1 }) {
                let parts = [SLOTS - 2, SLOTS - 1].map(|slot| {
                    let mut tags = [1, b'k', 1, b'0' + slot as u8].repeat((len - 3) / 4);
                    tags.extend([1, b'z', ((len - 3) % 4) as u8]);
                    tags.resize(len, b'v');
                    let parts = Parts { tags, ..Parts::new(slot, 1) };
                    writer.put(&snapshot, slot, Some(&parts.entry()));
                    parts.member()
                });
                writer.finish(&snapshot);
                assert!(snapshot.read(&mut read));
                assert_eq!(read, parts, "{len} bytes of tags, and a limit of {profile_bytes}");
            }
        }
    }

    #[test]
    fn no_member_is_missing_while_its_record_is_written() {
        let snapshot = Snapshot::new(&limits());
        let mut writer = Writer::new();
        for slot in 0..3 {
            writer.put(&snapshot, slot, Some(&Parts::new(slot, 7).entry()));
        }
        seqlock::begin(&snapshot.slots[snapshot.stride]);
        let mut read = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(!snapshot.read(&mut read), "not of one moment"));
            std::thread::sleep(core::time::Duration::from_millis(50));
            seqlock::end(&snapshot.slots[snapshot.stride]);
        });
        assert_eq!(read, [0, 1, 2].map(|slot| Parts::new(slot, 7).member()));
    }

    /// Readers copy the table while one thread rewrites it again and again. Every record that they get must equal one
    /// that was written. If a copy is reported to show a single moment, all its records must be from the same rewrite.
    #[test]
    fn readers_never_see_torn_records() {
        let rounds: u64 = if cfg!(miri) { 200 } else { 20_000 };
        let snapshot = Snapshot::new(&limits());
        let done = AtomicBool::new(false);
        let read_all = |reads: &mut u64, coherent: &mut u64| {
            let mut members = Vec::new();
            loop {
                let last = done.load(Relaxed);
                let whole = snapshot.read(&mut members);
                for member in &members {
                    let (slot, _) = member.name.as_str().split_once('-').expect("slot-stamp");
                    let slot = slot.parse().expect("a slot");
                    assert_eq!(*member, Parts::new(slot, member.id.as_u64()).member());
                }
                if whole {
                    assert!(members.windows(2).all(|pair| pair[0].id == pair[1].id), "{members:?}");
                    *coherent += 1;
                }
                *reads += 1;
                if last {
                    return;
                }
            }
        };
        std::thread::scope(|scope| {
            let readers: Vec<_> = (0..3)
                .map(|_| {
                    scope.spawn(|| {
                        let (mut reads, mut coherent) = (0, 0);
                        read_all(&mut reads, &mut coherent);
                        (reads, coherent)
                    })
                })
                .collect();
            let mut writer = Writer::new();
            for stamp in 0..rounds {
                for slot in 0..SLOTS {
                    writer.put(&snapshot, slot, Some(&Parts::new(slot, stamp).entry()));
                }
                writer.finish(&snapshot);
            }
            done.store(true, Relaxed);
            for reader in readers {
                let (reads, coherent) = reader.join().expect("no torn record");
                // The last read of each reader comes after the last write, and nothing disturbs it.
                assert!(reads >= 1 && coherent >= 1, "{coherent} of {reads}");
            }
        });
    }
}
