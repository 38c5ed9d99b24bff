//! Encodes and decodes [contributions](crate::state::shared) to shared keys. A contribution is the value of an entry.
//!
//! ```text
//!  0  merge rule u8      1  flags u8      2  number of stamps u8      3  length of the steps u8      4  hybrid clock u64
//! 12  stamps, 18 bytes each: id of a member u64, its generation u32, version of a write in 6 bytes
//! ..  content: a value, the amounts of a counter, or the elements of a set
//! ..  the [steps](crate::state::encoding::extremes) of a maximum or a minimum
//! ```
//!
//! Flag 1 means that the writer has unset the key. Flag 2 occurs only with flag 1, and makes the contribution a
//! *retraction*: it supersedes its [targets](crate::state::shared), but neither sets nor unsets the key.
//!
//! An entry from an old data folder may have taken over the [accounts](crate::state::shared) of departed writers, and has
//! an [`AccountCopy`] of each. The content of a counter is then the total in 8 bytes,
//! followed by the amount of each copy in 8 bytes. The total includes these amounts.
//!
//! A stamp with version 0 is a *mark*: it identifies no write, and carries other data. The stamps have this order:
//!
//! - For each copied account, the last write that the copy includes.
//! - One mark, if there are copies. Its first byte is 1 if the contribution contains nothing but copies. The writer's
//!   own account is then one of them.
//! - Further marks with the ages of the copies: six ages of 2 bytes in each mark. The age says how many versions ago
//!   the writer first included the copy. Missing ages are 0.
//! - The writes that this contribution has overwritten.
//!
//! In a writer log, the content of a counter is the total and then the first version of the account, 8 bytes each. An
//! unset of such an account puts a mark before its stamp: byte 0 is 2, and bytes 4 to 11 are the total. After a *cut*,
//! which is an unset of its earlier part, the account begins behind the cut, and 8 more bytes have the total at the cut.
//!
//! Flag 16 marks a value with the rule `Conflict` whose writer has named no rule.
//!
//! Flag 4 means that the entry is only its writer's [cleaned](crate::state::shared::cleaning) copy of an account. The
//! content is then followed by the version of the program's last write, in 8 bytes.
//!
//! Flag 8 means that the entry is a checkpoint's total, and has its checksum in place of the clock. An unset of it has that
//! checksum in the mark before its stamp.
//!
//! If another member took over the copies while the writer was paused, the ages show that the writer's copies are out
//! of date.

use core::num::NonZeroU64;

use arrayvec::ArrayVec;

use super::ids::Stamp;
use crate::types::MergeRule;
use crate::wire::RawSequence;

pub(super) const HEAD: usize = 12;
/// The offset of the byte that says how many write ids (stamps) an entry of a shared key lists.
const STAMP_COUNT_AT: usize = 2;
const STEPS_LEN_AT: usize = 3;
const ABSENT: u8 = 1;
const RETRACTS: u8 = 2;
const CLEANED: u8 = 4;
const CHECKSUM: u8 = 8;
const LEAVES_RULE_OPEN: u8 = 16;
/// The first byte of a pseudo-stamp that carries the counter's sum at the write listed after it. The value is even,
/// because the lowest bit means [`Contribution::has_only_copies`].
const TOTAL_MARK: u8 = 2;
/// The length of a counter's sum or amount on the wire, in bytes.
const AMOUNT: usize = size_of::<i64>();
/// The number of 16-bit [ages](Contribution::ages) that are packed into the place of one write id (stamp).
const AGES_IN_A_MARK: usize = 6;
/// The length of an [age](Contribution::ages) in bytes.
const AGE: usize = size_of::<u16>();

const _: () = {
    assert!(HEAD == 4 + size_of::<u64>());
    assert!(AGES_IN_A_MARK * AGE + size_of::<RawSequence>() == Stamp::LEN, "ages leave the version of a mark at 0");
};

/// The fixed fields at the beginning of one writer's entry for a shared key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContributionHead {
    /// The rule by which the values of concurrent writes to the key are merged.
    pub rule: MergeRule,
    /// Whether the writer has unset the key.
    pub absent: bool,
    /// Whether this is a *retraction*: it overwrites the writes that it lists, but neither sets nor unsets the key.
    pub retracts: bool,
    /// Whether this is a value whose writer has named no rule, and knew none but [`MergeRule::Conflict`]. It follows the
    /// rule that a concurrent write has given to the key, if that [can adopt it](MergeRule::adopts_plain_values).
    pub leaves_rule_open: bool,
    /// The time of the write by a hybrid logical clock: milliseconds since 1970 in the upper 48 bits, and a counter in
    /// the lower 16. 0 for counters, sets, maxima and minima.
    pub clock: u64,
}

/// A copy of all that a departed writer has added to a shared key. Only old data folders bring such copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccountCopy {
    /// The last write that the copy includes.
    pub stamp: Stamp,
    /// If the key is a counter: the sum of what the copied generation had added to it. Otherwise 0.
    pub amount: i64,
    /// The version of the first write in which the member that keeps the copy included it.
    pub since: u64,
}

/// An earlier write to a shared key that a new write lists as overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    pub stamp: Stamp,
    /// For a counter: the running total of the overwritten write's log at that write. If its writer has added more
    /// concurrently, only this amount is subtracted. For a checkpoint's total: its checksum.
    pub total: Option<i64>,
}

impl ContributionHead {
    /// Returns the head of a value that has no time.
    pub const fn of_value(rule: MergeRule) -> Self {
        Self { rule, absent: false, retracts: false, leaves_rule_open: false, clock: 0 }
    }
}

/// One writer's entry for a shared key, decoded: its value, and the writes that it overwrites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contribution<'a> {
    pub head: ContributionHead,
    /// The whole contribution, without the version of a cleaned copy.
    raw: &'a [u8],
    /// The value, the amounts of a counter, or the elements of a set, depending on the merge rule.
    pub content: &'a [u8],
    /// In a cleaned copy of an account, the version of the write that it stands for.
    pub cleaned_from: Option<NonZeroU64>,
}

/// Encodes the content of a counter's account: its running total, its first version, and the total at a cut.
pub fn counter_content(total: i64, since: u64, cut: Option<i64>) -> ArrayVec<u8, { 3 * AMOUNT }> {
    [total.to_le_bytes(), since.to_le_bytes()].into_iter().chain(cut.map(i64::to_le_bytes)).flatten().collect()
}

impl<'a> Contribution<'a> {
    /// Decodes the value of an entry. Returns `None` if it is no valid contribution.
    #[must_use]
    pub fn read(value: &'a [u8]) -> Option<Self> {
        let ([rule, flags, stamps, steps, clock @ ..], rest) = value.split_first_chunk::<HEAD>()?;
        let (mut content, mut raw) = (rest.get(usize::from(*stamps) * Stamp::LEN..)?, value);
        let mut cleaned_from = None;
        if flags & CLEANED != 0 {
            let (before, version) = content.split_last_chunk()?;
            (content, cleaned_from) = (before, Some(NonZeroU64::new(u64::from_le_bytes(*version))?));
            raw = &value[..value.len() - version.len()];
        }
        let content = &content[..content.len().checked_sub((*steps).into())?];
        let head = ContributionHead {
            rule: MergeRule::from_code(*rule)?,
            absent: flags & ABSENT != 0,
            retracts: flags & RETRACTS != 0,
            leaves_rule_open: flags & LEAVES_RULE_OPEN != 0,
            clock: if flags & CHECKSUM == 0 { u64::from_le_bytes(*clock) } else { 0 },
        };
        let is_valid = flags & !(ABSENT | RETRACTS | CLEANED | CHECKSUM | LEAVES_RULE_OPEN) == 0
            && (*steps == 0 || matches!(head.rule, MergeRule::Max | MergeRule::Min) && !head.absent)
            && (!head.leaves_rule_open || head.rule == MergeRule::Conflict && !head.absent)
            && (head.absent || !head.retracts)
            && (content.is_empty() || !head.absent);
        is_valid.then_some(Self { head, raw, content, cleaned_from })
    }

    /// Returns the checksum of a checkpoint's total. Those of old data folders have none.
    pub fn checksum(&self) -> Option<u64> {
        let [_, flags, _, _, checksum @ ..] = *self.raw.first_chunk::<HEAD>()?;
        (flags & CHECKSUM != 0).then_some(u64::from_le_bytes(checksum))
    }

    fn stamps(&self) -> &'a [u8] {
        &self.raw[HEAD..HEAD + usize::from(self.raw[STAMP_COUNT_AT]) * Stamp::LEN]
    }

    /// Returns the [steps](crate::state::encoding::extremes) of a maximum or a minimum.
    pub fn encoded_steps(&self) -> &'a [u8] {
        &self.raw[self.raw.len() - usize::from(self.raw[STEPS_LEN_AT])..]
    }

    /// Returns the causal context: the stamps of the overwritten writes, and of the last write in each [`AccountCopy`].
    pub fn named_stamps(&self) -> impl DoubleEndedIterator<Item = Stamp> + use<'a> {
        self.all_stamps().filter(|stamp| stamp.version > 0)
    }

    /// Whether the entry lists any stamps: ids of other writes, or pseudo-stamps that carry other data.
    #[must_use]
    pub const fn has_stamps(&self) -> bool {
        self.raw[STAMP_COUNT_AT] != 0
    }

    /// Returns all stamps, including the marks: stamps with version 0, which identify no write.
    fn all_stamps(&self) -> impl DoubleEndedIterator<Item = Stamp> + use<'a> {
        self.stamps().as_chunks().0.iter().map(Stamp::from_bytes)
    }

    /// Returns one of all stamps, which may be a mark.
    pub fn stamp_at(&self, nth: usize) -> Option<Stamp> {
        self.stamps().get(nth * Stamp::LEN..)?.first_chunk().map(Stamp::from_bytes)
    }

    /// Returns the first mark (a stamp with version 0) with its index.
    fn first_mark(&self) -> Option<(usize, Stamp)> {
        self.all_stamps().enumerate().find(|(_, stamp)| stamp.version == 0)
    }

    /// Returns the stamp of the last write in each [`AccountCopy`].
    pub fn copied_stamps(&self) -> impl Iterator<Item = Stamp> + use<'a> {
        self.all_stamps().take(self.first_mark().map_or(0, |(at, _)| at))
    }

    /// Whether a write is the last one in an [`AccountCopy`].
    #[must_use]
    pub fn has_copied(&self, write: &Stamp) -> bool {
        self.copied_stamps().any(|copied| copied == *write)
    }

    /// Whether the entry has nothing but copies of what writers have added to the key ([`AccountCopy`]). A copy may be
    /// of its own writer's additions.
    #[must_use]
    pub fn has_only_copies(&self) -> bool {
        self.first_mark().is_some_and(|(_, mark)| mark.owner.as_u64() & 1 != 0)
    }

    /// Returns the copies of departed writers' additions that this entry keeps. `by` is the stamp of this entry.
    pub fn copies(&self, by: &Stamp) -> impl Iterator<Item = AccountCopy> + use<'a> {
        let version = by.version;
        let content = if self.head.rule == MergeRule::Counter { self.content } else { &[] };
        let amounts = content.get(AMOUNT..).unwrap_or(&[]).as_chunks().0;
        let amounts = amounts.iter().map(|bytes| i64::from_le_bytes(*bytes));
        let copies = self.copied_stamps().zip(amounts.chain(core::iter::repeat(0))).zip(self.ages());
        copies.map(move |((stamp, amount), age)| AccountCopy { stamp, amount, since: version.saturating_sub(age) })
    }

    /// Returns the *age* of each [`AccountCopy`]: how many versions ago the writer first included it, or 0 if unknown.
    fn ages(&self) -> impl Iterator<Item = u64> + use<'a> {
        let marks = self
            .stamps()
            .as_chunks::<{ Stamp::LEN }>()
            .0
            .iter()
            .skip(self.first_mark().map_or(usize::MAX, |(at, _)| at + 1));
        let marks = marks.take_while(|mark| mark[AGES_IN_A_MARK * AGE..].iter().all(|byte| *byte == 0));
        let ages = marks.flat_map(|mark| mark[..AGES_IN_A_MARK * AGE].as_chunks().0);
        let ages = ages.map(|bytes| u16::from_le_bytes(*bytes).into());
        ages.chain(core::iter::repeat(0))
    }

    /// Whether the causal context of this contribution covers a write: it has that stamp or a later one of the same
    /// log.
    #[must_use]
    pub fn supersedes(&self, stamp: &Stamp) -> bool {
        self.named_stamps().any(|seen| seen.covers(stamp))
    }

    /// Returns the same writes as [`Self::named_stamps`], each with its counter total if one is encoded.
    pub fn targets(&self) -> impl Iterator<Item = Target> + use<'a> {
        let mut total = None;
        self.stamps().as_chunks().0.iter().filter_map(move |raw| {
            let stamp = Stamp::from_bytes(raw);
            let marked = if stamp.version == 0 && raw[0] == TOTAL_MARK { raw[4..].first_chunk() } else { None };
            let total = core::mem::replace(&mut total, marked.map(|bytes| i64::from_le_bytes(*bytes)));
            (stamp.version > 0).then_some(Target { stamp, total })
        })
    }

    /// For a counter: returns the version of the first write in this running total. Only writer logs record it.
    #[must_use]
    pub fn since(&self) -> Option<u64> {
        let since = u64::from_le_bytes(*self.content.get(AMOUNT..)?.first_chunk()?);
        (self.head.rule == MergeRule::Counter && !self.has_stamps()).then_some(since)
    }

    /// For a counter: returns the last version that was unset, and the running total at it, if the writer has recorded a cut.
    #[must_use]
    pub fn cut(&self) -> Option<(u64, i64)> {
        let total = i64::from_le_bytes(self.content.get(2 * AMOUNT..)?.try_into().ok()?);
        Some((self.since()?.checked_sub(1)?, total))
    }

    /// If the key is a counter: returns the sum of what the writer has added and of the amounts in all copies.
    #[must_use]
    pub fn total(&self) -> i64 {
        self.content.first_chunk().map_or(0, |bytes| i64::from_le_bytes(*bytes))
    }
}

/// Encodes one writer's entry for a shared key: its content, and the ids (stamps) of the writes that it overwrites.
/// The caller supplies the content first. Stamps precede it in the buffer, so each added stamp shifts the content.
#[derive(Debug)]
pub struct ContributionWriter<'b> {
    buf: &'b mut [u8],
    /// Where the content begins and ends in `buf`.
    content: (usize, usize),
}

impl<'b> ContributionWriter<'b> {
    /// Writes the head and the content of a contribution into `buf`, whose length limits the whole contribution.
    /// `write_content` writes the content, such as a value, and returns its length. Returns `None` if it does not fit.
    pub fn new(
        head: &ContributionHead,
        buf: &'b mut [u8],
        write_content: impl FnOnce(&mut [u8]) -> Option<usize>,
    ) -> Option<Self> {
        let (raw, rest) = buf.split_first_chunk_mut::<HEAD>()?;
        let flags = (u8::from(head.absent) * ABSENT)
            | (u8::from(head.retracts) * RETRACTS)
            | (u8::from(head.leaves_rule_open) * LEAVES_RULE_OPEN);
        raw[..4].copy_from_slice(&[head.rule as u8, flags, 0, 0]);
        raw[4..].copy_from_slice(&head.clock.to_le_bytes());
        let len = write_content(rest)?;
        debug_assert!(HEAD + len <= buf.len());
        debug_assert!(len == 0 || !head.absent, "a key without a value has no content");
        Some(Self { buf, content: (HEAD, HEAD + len) })
    }

    /// Like [`Self::new`], but copies the content from a slice.
    pub fn with(head: &ContributionHead, buf: &'b mut [u8], content: &[u8]) -> Option<Self> {
        Self::new(head, buf, |rest| {
            rest.get_mut(..content.len())?.copy_from_slice(content);
            Some(content.len())
        })
    }

    /// Like [`Self::with`], for a maximum or a minimum with encoded [steps](crate::state::encoding::extremes).
    pub fn with_steps(head: &ContributionHead, buf: &'b mut [u8], value: &[u8], steps: &[u8]) -> Option<Self> {
        let writer = Self::new(head, buf, |rest| {
            let (first, second) = rest.get_mut(..value.len() + steps.len())?.split_at_mut(value.len());
            first.copy_from_slice(value);
            second.copy_from_slice(steps);
            Some(value.len() + steps.len())
        })?;
        writer.buf[STEPS_LEN_AT] = steps.len().try_into().ok()?;
        Some(writer)
    }

    /// Returns the room for the value in an entry of `len` bytes that lists `stamps` other writes.
    pub const fn content_len_max(len: usize, stamps: usize) -> usize {
        len.saturating_sub(HEAD + stamps * Stamp::LEN)
    }

    /// Returns the number of stamps that an entry of `len` bytes without content can list.
    pub fn stamps_max(len: usize) -> usize {
        (len.saturating_sub(HEAD) / Stamp::LEN).min(u8::MAX.into())
    }

    /// Adds the stamp of an overwritten write. Only the latest stamp of each log is kept. Returns `None` if there is no
    /// room.
    pub fn add_stamp(&mut self, stamp: Stamp) -> Option<()> {
        debug_assert!(stamp.version > 0, "version 0 identifies a mark");
        let (begin, _) = self.content;
        let known = self.buf[HEAD..begin].as_chunks_mut().0.iter_mut().find_map(|raw| {
            let known = Stamp::from_bytes(raw);
            (known.version > 0 && known.has_same_generation(&stamp)).then_some((known, raw))
        });
        if let Some((known, raw)) = known {
            *raw = known.max(stamp).to_bytes();
            return Some(());
        }
        self.append(stamp)
    }

    /// Like [`Self::add_stamp`], with a counter total. Returns `None` and changes nothing if there is no room.
    pub fn add_target(&mut self, Target { stamp, total }: Target) -> Option<()> {
        let Some(total) = total else { return self.add_stamp(stamp) };
        let mut known = self.buf[HEAD..self.content.0].as_chunks().0.iter().map(Stamp::from_bytes);
        if known.any(|known| known.version > 0 && known.has_same_generation(&stamp)) {
            // The caller adds the latest write of each log first.
            return Some(());
        }
        (self.len() + 2 * Stamp::LEN <= self.buf.len() && self.stamp_count() + 2 <= u8::MAX.into()).then_some(())?;
        let mut mark = [0; Stamp::LEN];
        mark[0] = TOTAL_MARK;
        mark[4..4 + AMOUNT].copy_from_slice(&total.to_le_bytes());
        self.append(Stamp::from_bytes(&mark))?;
        self.append(stamp)?;
        // The pseudo-stamp with the sum goes first, because any stamps before it would be read as copies.
        self.buf[HEAD..self.content.0].rotate_right(2 * Stamp::LEN);
        Some(())
    }

    /// Inserts a stamp before the content. The stamp identifies a write, or has version 0 and contains other data.
    fn append(&mut self, stamp: Stamp) -> Option<()> {
        let (begin, end) = self.content;
        let stamps = self.buf[STAMP_COUNT_AT].checked_add(1)?;
        (end + Stamp::LEN <= self.buf.len()).then_some(())?;
        self.buf.copy_within(begin..end, begin + Stamp::LEN);
        self.buf[begin..begin + Stamp::LEN].copy_from_slice(&stamp.to_bytes());
        self.buf[STAMP_COUNT_AT] = stamps;
        self.content = (begin + Stamp::LEN, end + Stamp::LEN);
        Some(())
    }

    /// Returns the number of stamps, including those with version 0, which identify no write.
    #[must_use]
    pub const fn stamp_count(&self) -> usize {
        self.buf[STAMP_COUNT_AT] as usize
    }

    /// Returns the number of further stamps for which there is room.
    pub fn stamps_left(&self) -> usize {
        ((self.buf.len() - self.len()) / Stamp::LEN).min(usize::from(u8::MAX) - self.stamp_count())
    }

    /// Returns the content.
    pub fn content(&self) -> &[u8] {
        &self.buf[self.content.0..self.content.1]
    }

    /// Ends a cleaned copy of the write with this version, and returns its length. Returns `None` if there is no room.
    pub fn finish_cleaned(self, version: u64) -> Option<usize> {
        let (len, version) = (self.len(), version.to_le_bytes());
        *self.buf[len..].first_chunk_mut()? = version;
        self.buf[1] |= CLEANED;
        Some(len + version.len())
    }

    /// Marks the contribution as a checkpoint's total with this checksum. Returns its length.
    pub fn finish_total(self, checksum: u64) -> usize {
        self.buf[1] |= CHECKSUM;
        self.buf[4..HEAD].copy_from_slice(&checksum.to_le_bytes());
        self.len()
    }

    /// Returns the number of bytes written.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.content.1
    }
}

/// The number of bits of a hybrid clock that count the writes within one millisecond.
pub const LOGICAL_BITS: u32 = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    const HEAD_OF_VALUE: ContributionHead =
        ContributionHead { clock: 7, ..ContributionHead::of_value(MergeRule::Conflict) };

    fn stamp(owner: u64, version: u64) -> Stamp {
        Stamp { owner: NodeId::from_u64(owner), life: 1, version }
    }

    #[test]
    fn contributions_survive_a_round_trip() {
        let mut buf = [0xff; 100];
        let mut writer = ContributionWriter::with(&HEAD_OF_VALUE, &mut buf, b"value").expect("room");
        for stamp in [stamp(1, 5), stamp(2, 1), stamp(1, 3)] {
            writer.add_stamp(stamp).expect("room");
        }
        assert_eq!(writer.stamp_count(), 2);
        let len = writer.len();
        let read = Contribution::read(&buf[..len]).expect("a contribution");
        assert_eq!((read.head, read.content, read.copied_stamps().count()), (HEAD_OF_VALUE, &b"value"[..], 0));
        assert_eq!(
            read.named_stamps().collect::<Vec<_>>(),
            [stamp(1, 5), stamp(2, 1)],
            "the latest of each generation"
        );
        assert!(read.supersedes(&stamp(1, 4)) && !read.supersedes(&stamp(1, 6)) && !read.supersedes(&stamp(3, 1)));
    }

    #[test]
    fn continued_and_overwritten_stamps_are_distinct() {
        // Two copies, the mark, the ages 0 and 2, and one overwritten write.
        let marks = [1, 2 << 16].map(|owner| Stamp { owner: NodeId::from_u64(owner), life: 0, version: 0 });
        let stamps = [stamp(4, 2), stamp(5, 1), marks[0], marks[1], stamp(6, 9)].map(Stamp::to_bytes);
        let head = [4, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        let bytes = [&head, stamps.as_flattened(), [15_i64, 3, 5].map(i64::to_le_bytes).as_flattened()].concat();
        let copies = [(stamp(4, 2), 3, 9), (stamp(5, 1), 5, 7)].map(|(stamp, amount, since)| AccountCopy {
            stamp,
            amount,
            since,
        });
        let read = Contribution::read(&bytes).expect("a contribution");
        assert_eq!(read.copies(&stamp(1, 9)).collect::<Vec<_>>(), copies);
        assert_eq!(read.named_stamps().collect::<Vec<_>>(), [stamp(4, 2), stamp(5, 1), stamp(6, 9)]);
        assert!(read.has_only_copies() && read.total() == 15);
    }

    #[test]
    fn targets_keep_their_totals_and_are_no_copies() {
        let mut buf = [0; 12 + 5 * Stamp::LEN];
        let mut writer = ContributionWriter::with(&HEAD_OF_VALUE, &mut buf, &[]).expect("room");
        let target = |owner, version, total| Target { stamp: stamp(owner, version), total };
        let targets = [target(1, 5, None), target(2, 7, Some(-3)), target(3, 1, Some(9))];
        targets.into_iter().chain([target(2, 4, Some(1))]).for_each(|target| writer.add_target(target).expect("room"));
        assert_eq!(writer.add_target(target(4, 1, Some(1))), None);
        let read = Contribution::read(&buf).expect("a contribution");
        assert_eq!(read.targets().collect::<Vec<_>>(), [targets[2], targets[1], targets[0]]);
        assert!(read.copied_stamps().next().is_none() && !read.has_only_copies());
    }

    #[test]
    fn a_cleaned_counter_keeps_its_cut_and_its_last_write() {
        let (head, mut buf) = (ContributionHead { rule: MergeRule::Counter, ..HEAD_OF_VALUE }, [0; 44]);
        let writer = ContributionWriter::with(&head, &mut buf, &counter_content(9, 6, Some(-4))).expect("room");
        assert_eq!(writer.finish_cleaned(7), Some(44));
        let read = Contribution::read(&buf).expect("a contribution");
        assert_eq!((read.total(), read.since(), read.cut()), (9, Some(6), Some((5, -4))));
        assert_eq!(read.cleaned_from, NonZeroU64::new(7));
    }

    #[test]
    fn stamps_fill_the_available_room() {
        for len in 17..100 {
            let mut buf = vec![0; len];
            let mut writer = ContributionWriter::with(&HEAD_OF_VALUE, &mut buf, b"value").expect("room");
            let written = (0..10).take_while(|n| writer.add_stamp(stamp(*n, 1)).is_some()).count();
            assert_eq!(written, (len - 17) / Stamp::LEN);
            let len = writer.len();
            let read = Contribution::read(&buf[..len]).expect("a contribution");
            assert_eq!((read.content, read.named_stamps().count()), (&b"value"[..], written));
        }
        assert!(ContributionWriter::with(&HEAD_OF_VALUE, &mut [0; 16], b"value").is_none());
    }
}
