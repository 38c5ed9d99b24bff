//! Writes this node's [contributions](super) to shared keys.

use super::unsets::Unsets;
use super::values::Held;
use super::writer_logs::Role;
use super::{SharedOp, SharedWrite};
use crate::context::Context;
use crate::members::Members;
use crate::state::chains::Descent;
use crate::state::encoding::extremes::{encode_steps, steps_with};
use crate::state::encoding::{
    ContributionHead, ContributionWriter, Decimal, Dot, LOGICAL_BITS, SET_GROWTH, counter_content, element_len_max,
};
use crate::state::keys::write::{NewEntry, Room, check_key, check_phase, value_len_max};
use crate::state::store::{FEW, LogId, Rules, Shape, Stamp, Time};
use crate::state::{Reader, States};
use crate::types::{MergeRule, Refusal, Span};
use crate::wire::Nature;

/// The hybrid clock ignores writes that are further ahead of this node's wall clock than this.
const CLOCK_AHEAD_MAX_MS: u64 = 60_000;

/// A write, or the part of it that one entry carries out.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub write: &'a SharedWrite<'a>,
    /// For the removal of an element: the additions that it removes.
    pub additions: &'a [Dot],
}

/// The result of encoding this node's next entry for a shared key.
pub(super) struct Encoded {
    len: usize,
    /// `false` if some overwritten writes or removed elements could not be listed, so that a further entry is needed.
    is_whole: bool,
    /// `false` if the entry may lack a [chain](crate::state::chains) that its predecessor lists.
    has_chains: bool,
    /// Whether it has room to name all values that it replaces, or any of them. It replaces the others by its time alone.
    names_all: bool,
    names_any: bool,
}

/// Returns the refusal of a write whose entry of at most `max` bytes has no room for this many stamps.
fn too_long(op: SharedOp<'_>, max: usize, stamps: usize) -> Refusal {
    let content_max = ContributionWriter::content_len_max(max, stamps);
    match op {
        SharedOp::Set(value) => Refusal::ValueTooLong { got: value.len(), max: content_max },
        SharedOp::Insert(element) => Refusal::ValueTooLong { got: element.len(), max: element_len_max(content_max) },
        SharedOp::Unset | SharedOp::Add(_) | SharedOp::Remove(_) => Refusal::ValueTooLong { got: max + 1, max },
    }
}

/// Returns the first time of the hybrid clock in a millisecond.
fn clock_at(wall_ms: u64) -> u64 {
    wall_ms.min(u64::MAX >> LOGICAL_BITS) << LOGICAL_BITS
}

/// Checks that this node may write a shared key. A write replaces only the values that its node holds, so the node must be
/// ready. But any member may unset a key or remove an element, since that cures a store which is too full to become ready.
fn check_writer(cx: &Context, members: &Members, op: SharedOp<'_>) -> Result<(), Refusal> {
    check_phase(cx)?;
    (matches!(op, SharedOp::Unset | SharedOp::Remove(_)) || crate::state::join::is_ready(cx, members))
        .ok_or(Refusal::NotReady)
}

impl<'a> Reader<'a> {
    /// Returns the merge rule for a write, or refuses the write if the key has a different rule.
    fn rule_for(self, write: &SharedWrite<'_>) -> Result<MergeRule, Refusal> {
        let default = match write.op {
            SharedOp::Set(_) | SharedOp::Unset => MergeRule::Conflict,
            SharedOp::Add(_) => MergeRule::Counter,
            SharedOp::Insert(_) | SharedOp::Remove(_) => MergeRule::Set,
        };
        let wanted = write.rule.unwrap_or(default);
        let rule = match self.store.rules_of(write.key) {
            Rules::None => wanted,
            Rules::Only(only) if only == wanted => wanted,
            Rules::Only(_) | Rules::Several => {
                // If concurrent writes have declared different rules, the next writer may choose.
                let mut rules = self.counting_rules(write.key);
                rules.next().filter(|_| rules.next().is_none()).unwrap_or(wanted)
            }
        };
        let fits = match write.op {
            SharedOp::Set(_) => !matches!(rule, MergeRule::Counter | MergeRule::Set),
            SharedOp::Unset => true,
            SharedOp::Add(_) => rule == MergeRule::Counter,
            SharedOp::Insert(_) | SharedOp::Remove(_) => rule == MergeRule::Set,
        };
        if fits && write.rule.is_none_or(|asked| asked == rule) { Ok(rule) } else { Err(Refusal::OtherRule { rule }) }
    }

    /// Refuses to compare a value that is no number with the number of a maximum or a minimum. It would never count.
    fn check_comparable(self, write: &SharedWrite<'_>, rule: MergeRule) -> Result<(), Refusal> {
        let (SharedOp::Set(value), MergeRule::Max | MergeRule::Min) = (write.op, rule) else { return Ok(()) };
        let is_number = |bytes: &[u8]| Decimal::parse(bytes).is_some();
        let has_number =
            || self.each_counting(write.key, Shape::has_value).take(FEW).any(|held| is_number(held.content));
        if !is_number(value) && has_number() { Err(Refusal::NotANumber) } else { Ok(()) }
    }

    /// Encodes a log's next entry for a shared key into `buf`. Returns `None` if the write needs none.
    pub(super) fn encode_write(
        self,
        cx: &Context,
        members: &Members,
        log: LogId,
        change: Change<'_>,
        head: ContributionHead,
        buf: &mut [u8],
    ) -> Result<Option<Encoded>, Refusal> {
        let Change { write, additions } = change;
        let (key, rule, max) = (write.key, head.rule, buf.len());
        let too_long = |stamps| too_long(write.op, max, stamps);
        let mut is_whole = true;
        let mut writer = match write.op {
            SharedOp::Unset => ContributionWriter::with(&head, buf, &[]),
            SharedOp::Set(value) if rule.replaces() => ContributionWriter::with(&head, buf, value),
            SharedOp::Set(value) => match self.account(log, key, rule).filter(|held| rule.prefers(held.content, value))
            {
                Some(held) => {
                    let steps = steps_with(rule, held.steps_left(), value, held.last_write().version);
                    let room = ContributionWriter::content_len_max(max, held.named_stamps().count());
                    // Without its step, the write would carry the earlier extreme past a concurrent unset.
                    let Some(steps) = encode_steps(steps, room.saturating_sub(held.content.len())) else {
                        return Ok(None);
                    };
                    ContributionWriter::with_steps(&head, buf, held.content, &steps)
                }
                None => ContributionWriter::with(&head, buf, value),
            },
            SharedOp::Add(delta) => {
                let account = self.account(log, key, rule);
                let amount =
                    account.map_or(0, |held| held.total()).checked_add(delta).ok_or(Refusal::CounterOverflow)?;
                let since = account.and_then(|held| held.since()).unwrap_or(self.next_stamp(log).version);
                let recorded = counter_content(amount, since, account.and_then(|held| Some(held.cut()?.1)));
                // Without room for a new cut, its unset stays.
                let cut = account.and_then(|held| held.unset_upto);
                let cut = cut.map(|cut| counter_content(amount, cut.version + 1, cut.total));
                let content = cut.filter(|content| content.len() <= ContributionWriter::content_len_max(max, 0));
                ContributionWriter::with(&head, buf, &content.unwrap_or(recorded))
            }
            SharedOp::Insert(_) | SharedOp::Remove(_) => ContributionWriter::new(&head, buf, |rest| {
                let next = self.next_stamp(log);
                let (duplicates, len);
                let additions = if let SharedOp::Insert(element) = write.op {
                    duplicates = self.duplicates(members, key, element, next);
                    &duplicates
                } else {
                    additions
                };
                (len, is_whole) = self.encode_set(cx, members, next, write, additions, rest)?;
                Some(len)
            }),
        }
        .ok_or(too_long(0))?;
        if !head.absent && !rule.replaces() {
            if !self.name_former_targets(log, key, &mut writer) {
                return Err(too_long(1));
            }
            return Ok(Some(Encoded {
                len: writer.len(),
                is_whole,
                has_chains: false,
                names_all: true,
                names_any: true,
            }));
        }
        let overwritten = self.name_overwritten(members, log, key, &head, &mut writer);
        // A value with the rule `Conflict` replaces others only by their names.
        let needs_names = rule == MergeRule::Conflict && !head.absent;
        let has_no_name = !overwritten.has_all && writer.stamp_count() == 0;
        if needs_names && has_no_name {
            return Err(too_long(1));
        }
        Ok(Some(Encoded {
            len: writer.len(),
            is_whole: overwritten.is_whole,
            has_chains: overwritten.has_chains,
            names_all: overwritten.has_all,
            names_any: !has_no_name,
        }))
    }

    /// Returns the time of a write by a hybrid logical clock (Kulkarni et al. 2014). It is later than the times of all
    /// contributions to the key that are held here, and are at most a minute ahead of the writer's wall clock.
    ///
    /// If a contribution is further ahead, one of the two clocks is wrong. The write still supersedes it by its stamp,
    /// so one wrong clock blocks nobody. Following that clock would pass the error on to all later writes of the key.
    fn next_clock(self, write: &SharedWrite<'_>) -> u64 {
        let is_ahead = |(clock, _): Time| (clock >> LOGICAL_BITS).saturating_sub(write.wall_ms) > CLOCK_AHEAD_MAX_MS;
        let lists = self.store.by_time(write.key, |_, _| true, is_ahead);
        let clocks = lists.filter_map(|mut list| list.find_map(|(slot, _)| Some(self.held_at(slot)?.head.clock)));
        clock_at(write.wall_ms).max(clocks.max().unwrap_or(0).saturating_add(1))
    }

    /// Returns the entry with what a log has added to a shared key, unless it was unset.
    fn account(self, log: LogId, key: &'a [u8], rule: MergeRule) -> Option<Held<'a>> {
        let account = self.contribution_in(log, key).filter(|held| held.head.rule == rule && !held.head.absent);
        self.counted(account?)
    }

    /// Whether a log can tag a further element. A tag is the version of the write, in 32 bits.
    fn has_tags_left(self, log: LogId) -> bool {
        self.next_stamp(log).version <= u32::MAX.into()
    }

    /// Whether a log's entry for a set can take a further element or removal, and so grow by `growth` bytes.
    fn has_room_in_set(self, cx: &Context, log: LogId, key: &'a [u8], growth: usize) -> bool {
        let fits = self.contribution_in(log, key).is_none_or(|held| {
            // The content begins with the numbers of elements and of removals, in a byte each.
            held.content.iter().take(2).all(|count| *count < u8::MAX)
                && self.store.value(held.slot).len() + growth <= value_len_max(cx, key)
        });
        fits && self.has_tags_left(log)
    }

    /// Returns the stamp that the next write to a log of this node will have.
    pub(crate) fn next_stamp(self, log: LogId) -> Stamp {
        // The header of a writer's log has the version 1.
        log.at(self.watermark(log.owner, log.generation).max(u64::from(log.kind().is_of_writer())) + 1)
    }
}

impl SharedWrite<'_> {
    /// Carries out the write.
    pub(crate) fn apply(
        &self,
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        states.clean_before_write(cx, members);
        let SharedOp::Remove(element) = self.op else { return states.on_write_shared(cx, members, self, &[], ttl) };
        // The loop ends, because each chunk is removed or refused.
        let (mut position, mut is_last) = (None, false);
        while !is_last {
            let chunk;
            (chunk, is_last) = states.reader().additions_from(self.key, element, &mut position, states.jobs.step());
            states.on_write_shared(cx, members, self, &chunk, ttl)?;
        }
        Ok(())
    }
}

impl States {
    /// Writes a shared key. The removal of an element affects only one log of this process and `additions`, which are at most a
    /// [chunk](super::set_elements::CHUNK).
    pub(crate) fn on_write_shared(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        additions: &[Dot],
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        check_key(write.key)?;
        check_writer(cx, members, write.op)?;
        let rule = self.reader().rule_for(write)?;
        self.reader().check_comparable(write, rule)?;
        // The later entries of a set, a maximum or a minimum include this one's content, and would keep it after its time to live.
        let can_expire = match write.op {
            SharedOp::Set(_) => rule.replaces(),
            SharedOp::Add(_) => true,
            SharedOp::Unset | SharedOp::Insert(_) | SharedOp::Remove(_) => false,
        };
        if ttl.is_some() && !can_expire {
            return Err(Refusal::OtherRule { rule });
        }
        self.writers.note_clock(write.wall_ms);
        let role = Role::of(write.op, rule, ttl.is_some());
        if role == Role::Unsets && self.folds.is_behind(cx, &self.installed) {
            return Err(Refusal::BehindFold);
        }
        if let SharedOp::Insert(element) | SharedOp::Remove(element) = write.op {
            return self.write_set(cx, members, write, element, additions);
        }
        let log = self.writers.log_to_write(cx, &self.store, role);
        let is_whole = self.write_contribution(cx, members, log, Change { write, additions }, rule, ttl)?;
        if is_whole { Ok(()) } else { self.retract_the_rest(cx, members, write) }
    }

    /// Inserts or removes an element: in the entry of this process that has it, or else in one that has room.
    fn write_set(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        element: &[u8],
        additions: &[Dot],
    ) -> Result<(), Refusal> {
        let (key, change) = (write.key, Change { write, additions });
        let is_usable = |log| self.writers.is_writable(&self.store, log) && self.reader().has_tags_left(log);
        if let Some(log) = self.reader().own_holder(key, element, additions, is_usable) {
            match self.write_contribution(cx, members, log, change, MergeRule::Set, None) {
                Ok(false) | Err(Refusal::ValueTooLong { .. }) => {}
                written => return written.map(|_| ()),
            }
        }
        let growth = SET_GROWTH + if matches!(write.op, SharedOp::Insert(_)) { element.len() } else { 0 };
        // The loop ends, because each iteration removes something or fails.
        loop {
            let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
            let log = self.writers.log_with_room(cx, &self.store, |log| keys.has_room_in_set(cx, log, key, growth));
            if self.write_contribution(cx, members, log, change, MergeRule::Set, None)? {
                return Ok(());
            }
        }
    }

    /// Writes a value to a shared key without overwriting the present values, so that it is concurrent with them. Any
    /// write other than a `Set` with the rule `Conflict` is handled as usual.
    pub(crate) fn on_write_beside(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        check_key(write.key)?;
        check_writer(cx, members, write.op)?;
        let (SharedOp::Set(value), MergeRule::Conflict) = (write.op, self.reader().rule_for(write)?) else {
            return write.apply(self, cx, members, ttl);
        };
        self.writers.note_clock(write.wall_ms);
        let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
        let log = self.writers.log_with_room(cx, &self.store, |log| keys.contribution_in(log, write.key).is_none());
        // The conflict reads as this value, also if the previous one was written in the same millisecond.
        let latest =
            self.reader().each_counting(write.key, Shape::has_value).take(FEW).map(|held| held.head.clock).max();
        let after_ms = latest.map_or(0, |clock| (clock >> LOGICAL_BITS) + 1);
        let clock = clock_at(after_ms.clamp(write.wall_ms, write.wall_ms.saturating_add(CLOCK_AHEAD_MAX_MS)));
        let head = ContributionHead { clock, ..ContributionHead::of_value(MergeRule::Conflict) };
        self.write_encoded(cx, members, log, write, ttl, |_, _, buf| {
            let max = ContributionWriter::content_len_max(buf.len(), 0);
            let writer =
                ContributionWriter::with(&head, buf, value).ok_or(Refusal::ValueTooLong { got: value.len(), max })?;
            Ok(Some(Encoded { len: writer.len(), is_whole: true, has_chains: false, names_all: true, names_any: true }))
        })
        .map(|_| ())
    }

    /// Writes an entry for a shared key to a log of this node. Returns `false` if the write needs a further entry.
    fn write_contribution(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogId,
        change: Change<'_>,
        rule: MergeRule,
        ttl: Option<Span>,
    ) -> Result<bool, Refusal> {
        let write = change.write;
        let absent = write.op == SharedOp::Unset;
        let is_plain = rule == MergeRule::Conflict && !absent;
        let clock = if rule == MergeRule::Latest {
            self.reader().next_clock(write)
        } else {
            clock_at(if is_plain { write.wall_ms } else { 0 })
        };
        let leaves_rule_open = is_plain && write.rule.is_none();
        let head = ContributionHead { rule, absent, retracts: false, leaves_rule_open, clock };
        self.write_encoded(cx, members, log, write, ttl, |states, cx, buf| {
            states.reader().encode_write(cx, members, log, change, head, buf)
        })
    }

    /// Writes the entry for a shared key that `encode` returns.
    pub(super) fn write_encoded(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogId,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
        encode: impl FnOnce(&Self, &Context, &mut [u8]) -> Result<Option<Encoded>, Refusal>,
    ) -> Result<bool, Refusal> {
        let mut scratch = self.take_scratch();
        let room = value_len_max(cx, write.key);
        let encoded = encode(self, cx, &mut scratch[..room]);
        let result = encoded.and_then(|encoded| {
            let Some(Encoded { len, is_whole, has_chains, names_all, names_any }) = encoded else { return Ok(true) };
            // The time of a value ends with it, so one that expires needs the names of the former values.
            if !names_any && ttl.is_some() {
                return Err(too_long(write.op, room, 1));
            }
            let is_whole = is_whole && (names_all || ttl.is_none());
            if !is_whole && matches!(write.op, SharedOp::Set(_) | SharedOp::Unset) {
                Unsets::make_room(self, cx, members, log, write.key, &scratch[..len], ttl.is_some())?;
            }
            if !has_chains && len + Stamp::LEN > room {
                Descent::prepare_own_entry(self, cx, log, write.key, &scratch[..len])
                    .map_err(|stamps| too_long(write.op, room, stamps))?;
            }
            let nature = Nature { class: write.class, durable: true, shared: true, removed: false };
            // The removal of an element frees more than it takes.
            let frees = matches!(write.op, SharedOp::Remove(_)) && self.reader().has_shared_value(write.key);
            let room = if frees { Room::ToHold } else { Room::ToWrite };
            let entry = NewEntry { key: write.key, value: &scratch[..len], nature, ttl };
            self.write_to_log(cx, members, log, entry, room)?;
            self.writers.last_contribution = Some(log);
            self.writers.keep_log_open(&self.store, log, write.key, write.op == SharedOp::Unset);
            Ok(is_whole)
        });
        self.scratch = scratch;
        result
    }
}
