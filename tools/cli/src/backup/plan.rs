//! Compares a file with the keys of an agent, and finds the writes that make up the difference.

use std::collections::BTreeSet;

use bruit_agent::protocol::hex::payload_fields;
use bruit_agent::protocol::state::asked::{Rule, Set};
use bruit_agent::protocol::state::spelling::spelled;
use bruit_agent::protocol::view::Info;
use bruit_agent::terminal::failure::Failure;
use serde::Serialize;

use super::held::{Held, HeldKey};
use super::line::TTL_MAX_MS;
use super::read::{Entry, File};
use super::room::{self, ELEMENTS_MAX, HEAD, PER_ELEMENT, SET_HEAD, STAMP, Size};
use super::{Content, Counter, Expiry, Mistakes, Value, rule_name};

/// Two times of expiry count as equal if they differ by at most this many milliseconds. An export rounds them, and
/// members know the age of a write only roughly.
const EXPIRY_TOLERANCE_MS: u64 = 5_000;

/// How many keys of a file an import treats in which way.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Counts {
    /// The cluster does not have the key.
    pub created: usize,
    /// The cluster has another value.
    pub changed: usize,
    /// The cluster has this value, or one that includes it: a higher maximum, a lower minimum, or a larger set.
    pub unchanged: usize,
    /// The time to live of the value is over.
    pub expired: usize,
}

/// One write.
#[derive(Debug)]
pub struct Step<'a> {
    pub entry: &'a Entry,
    op: Op<'a>,
    /// The write must follow all writes of lower rounds. After round 0, a value stands beside the earlier ones.
    round: usize,
    is_new_key: bool,
}

#[derive(Clone, Copy, Debug)]
enum Op<'a> {
    Value(&'a Value),
    Total(i64, Expiry),
    Insert(&'a [u8]),
    Remove(&'a [u8]),
}

/// The writes of an import, in their order.
#[derive(Debug, Default)]
pub struct Plan<'a> {
    pub steps: Vec<Step<'a>>,
    pub counts: Counts,
}

/// Finds the writes for one key after the other.
struct Planner<'a> {
    info: &'a Info,
    now: u64,
}

/// The writes for one key, each with its round.
type Ops<'a> = Vec<(usize, Op<'a>)>;

/// Returns the writes that an import needs at the time `now`. Fails if the agent would refuse any of them, as far as
/// that can be known.
pub fn plan<'a>(file: &'a File, held: &Held, info: &Info, now: u64) -> Result<Plan<'a>, Failure> {
    let planner = Planner { info, now };
    let (mut plan, mut mistakes, mut needed) = (Plan::default(), Mistakes::new(&file.name), Size::default());
    plan.counts.expired = file.expired;
    for entry in &file.entries {
        if entry.content.is_over(now) {
            plan.counts.expired += 1;
            continue;
        }
        let present = held.keys.get(&entry.key);
        let ops = match planner.ops(entry, present) {
            Ok(ops) => ops,
            Err(cause) => {
                mistakes.add(entry.line, &format!("`{}` {cause}", spelled(&entry.key)));
                continue;
            }
        };
        let Some((last_round, _)) = ops.last() else {
            plan.counts.unchanged += 1;
            continue;
        };
        let entries = if matches!(ops[..], [.., (_, Op::Remove(_))]) { 1 } else { last_round + 1 };
        let size = Size::of(&entry.key, &entry.content, entries);
        let freed = present.map_or_else(Size::default, |present| Size::of(&entry.key, &present.content, 1));
        // A write to a counter, a set, a maximum or a minimum stays beside those of other writers.
        let is_kept = |present: &HeldKey| {
            !present.is_own && !matches!(present.content.rule(), Some(Rule::Conflict | Rule::Latest))
        };
        let (keys, entries) =
            (size.keys - freed.keys, size.entries - freed.entries + usize::from(present.is_some_and(is_kept)));
        needed += Size { keys, entries, bytes: size.bytes.saturating_sub(freed.bytes) };
        let is_new_key = present.is_none();
        *if is_new_key { &mut plan.counts.created } else { &mut plan.counts.changed } += 1;
        plan.steps.extend(ops.into_iter().map(|(round, op)| Step { entry, op, round, is_new_key }));
    }
    mistakes.check()?;
    // A log has one entry for each key, so each further round of values opens another log, whose header is an entry too.
    let of_values = plan.steps.iter().filter(|step| matches!(step.op, Op::Value(_)));
    needed.entries += of_values.map(|step| step.round).max().unwrap_or(0);
    room::check(info, held.size, needed)?;
    plan.steps.sort_by_key(Step::turn);
    Ok(plan)
}

impl Expiry {
    /// Returns the time to live of a write at the time `now`.
    fn ttl_ms(self, now: u64) -> Option<u64> {
        match self {
            Self::After(ms) => Some(ms),
            Self::At(at) => Some(at.saturating_sub(now).clamp(1, TTL_MAX_MS)),
            Self::Never => None,
        }
    }
}

impl Value {
    pub(super) fn is_over(&self, now: u64) -> bool {
        matches!(self.expiry, Expiry::At(at) if at <= now)
    }

    /// Whether an agent holds this value already. `ttl_ms` is the time to live of the key's last write.
    fn is_held_as(&self, held: &Self, ttl_ms: Option<u64>) -> bool {
        self.bytes == held.bytes && self.expiry.is_held_as(held.expiry, ttl_ms)
    }
}

impl Expiry {
    fn is_held_as(self, held: Self, ttl_ms: Option<u64>) -> bool {
        match (self, held) {
            (Self::At(one), Self::At(other)) => one.abs_diff(other) <= EXPIRY_TOLERANCE_MS,
            (Self::After(ms), Self::At(_)) => ttl_ms == Some(ms),
            (one, other) => one == other,
        }
    }
}

impl Planner<'_> {
    const fn value_max(&self) -> usize {
        self.info.state_value_max as usize
    }

    /// Says what the limit of a value is, and how to raise it to `needed`.
    fn raise(&self, needed: usize) -> String {
        format!("limits.state_value is {}; raise it to {needed} at every agent", self.value_max())
    }

    fn ops<'a>(&self, entry: &'a Entry, present: Option<&HeldKey>) -> Result<Ops<'a>, String> {
        let (wanted, held) = (entry.content.rule(), present.and_then(|present| present.content.rule()));
        match (&entry.content, present.map(|present| &present.content)) {
            (Content::Counter(wanted), None) => self.counter(*wanted, None, None),
            (Content::Counter(wanted), Some(Content::Counter(held))) => self.counter(*wanted, Some(*held), present.and_then(|key| key.ttl_ms)),
            (Content::Set(elements), None) => self.set(elements, None),
            (Content::Set(elements), Some(Content::Set(now))) => self.set(elements, Some(now)),
            (Content::Values { values, .. }, None | Some(Content::Values { .. }))
                if wanted.is_none() || held.is_none() || wanted == held =>
            {
                self.values(&entry.content, values, present)
            }
            (_, Some(Content::Counter(_))) if wanted.is_none() => Err(
                "has the rule counter in the cluster, which takes one whole number of 64 bits, and a time to live only with \"rule\"; \
                 change the line, or `bruit unset` the key first"
                    .to_owned(),
            ),
            _ => Err(format!(
                "has the rule {} in the cluster, but {} in the file; change the line, or `bruit unset` the key first",
                held.map_or("", rule_name),
                wanted.map_or("no rule", rule_name),
            )),
        }
    }

    fn counter<'a>(&self, wanted: Counter, present: Option<Counter>, ttl_ms: Option<u64>) -> Result<Ops<'a>, String> {
        let Some(wanted) = wanted.at(self.now) else { return Ok(Vec::new()) };
        self.check_expiry(wanted.expiry)?;
        let last = Op::Total(wanted.total, wanted.expiry);
        let Some(present) = present else {
            let lasting = wanted.lasting.map(|lasting| Op::Total(lasting, Expiry::Never));
            return Ok(lasting.into_iter().chain([last]).enumerate().collect());
        };
        // One addition changes either the amount that lasts, or the one that expires.
        let has_same_end = wanted.in_the_end() == present.in_the_end();
        // None changes the time at which the amounts of other writers expire.
        let has_same_time = present.expiry == Expiry::Never || wanted.expiry.is_held_as(present.expiry, ttl_ms);
        let is_reached = has_same_time && (wanted.expiry == Expiry::Never || has_same_end);
        if !is_reached {
            return Err(
                "is a counter that expires otherwise in the cluster than in the file; `bruit unset` the key first"
                    .to_owned(),
            );
        }
        Ok(if wanted.total == present.total { Vec::new() } else { vec![(0, last)] })
    }

    fn check_expiry(&self, expiry: Expiry) -> Result<(), String> {
        if matches!(expiry, Expiry::At(at) if at - self.now > TTL_MAX_MS + EXPIRY_TOLERANCE_MS) {
            return Err("expires in more than 49 days; give an earlier time, or none".to_owned());
        }
        Ok(())
    }

    fn values<'a>(&self, content: &Content, values: &'a [Value], present: Option<&HeldKey>) -> Result<Ops<'a>, String> {
        let values: Vec<&Value> = values.iter().filter(|value| !value.is_over(self.now)).collect();
        let mut replaces = false;
        if let Some(HeldKey { content: Content::Values { rule, values: held, has_unset }, ttl_ms, .. }) = present {
            let (wanted, first) = (&values[0].bytes, &held[0].bytes);
            let is_same = values.len() == held.len()
                && values.iter().zip(held).all(|(value, held)| value.is_held_as(held, *ttl_ms))
                && (!has_unset || matches!(content, Content::Values { has_unset: true, .. }));
            let is_included = match rule {
                Some(Rule::Max | Rule::Min) if values[0].expiry != Expiry::Never => {
                    return Err("is a maximum or minimum in the cluster, which cannot expire".to_owned());
                }
                Some(rule @ (Rule::Max | Rule::Min)) => !bruit::MergeRule::from(*rule).prefers(wanted, first),
                _ => is_same,
            };
            if is_included {
                return Ok(Vec::new());
            }
            replaces = *rule == Some(Rule::Conflict);
        }
        for value in &values {
            let needed = value.bytes.len() + HEAD + if replaces { STAMP } else { 0 };
            if needed > self.value_max() {
                let or = if value.bytes.len() + HEAD <= self.value_max() { ", or unset the key first" } else { "" };
                return Err(format!("has a value of {} bytes, but {}{or}", value.bytes.len(), self.raise(needed)));
            }
            self.check_expiry(value.expiry)?;
        }
        Ok(values.into_iter().map(Op::Value).enumerate().collect())
    }

    fn set<'a>(&self, elements: &'a BTreeSet<Vec<u8>>, present: Option<&BTreeSet<Vec<u8>>>) -> Result<Ops<'a>, String> {
        if elements.is_empty() && present.is_none() {
            return Ok(vec![(0, Op::Insert(b"")), (1, Op::Remove(b""))]);
        }
        let mut ops = Vec::new();
        // The present elements may all be in the contribution of this agent.
        let held = present.into_iter().flatten();
        let (mut count, mut len) = held.fold((0, SET_HEAD), |(n, len), held| (n + 1, len + PER_ELEMENT + held.len()));
        let mut round = 0;
        for element in elements.iter().filter(|element| present.is_none_or(|present| !present.contains(*element))) {
            let size = PER_ELEMENT + element.len();
            if SET_HEAD + size > self.value_max() {
                return Err(format!("has an element of {} bytes, but {}", element.len(), self.raise(SET_HEAD + size)));
            }
            if count >= ELEMENTS_MAX || len + size > self.value_max() {
                (round, count, len) = (round + 1, 0, SET_HEAD);
            }
            (count, len) = (count + 1, len + size);
            ops.push((round, Op::Insert(element)));
        }
        Ok(ops)
    }
}

impl Step<'_> {
    /// Returns the place of this write in the order of an import. New keys come first in each round, because a store
    /// that is nearly full refuses them before it refuses changes.
    pub const fn turn(&self) -> (usize, bool) {
        (self.round, !self.is_new_key)
    }

    /// Whether this write would count twice if another agent made it too.
    pub const fn is_addition(&self) -> bool {
        matches!(self.op, Op::Total(..))
    }

    /// Returns the request for this write at the time `now`.
    pub fn request(&self, now: u64) -> Set {
        let (key, key_hex) = payload_fields(self.entry.key.clone());
        let mut set = Set { key: key.unwrap_or_default(), key_hex, rule: self.entry.content.rule(), ..Set::default() };
        // An import waits once, after its last write. Its keys share datagrams.
        (set.brief, set.quick, set.class) = (true, true, Some(bruit_agent::config::RumorClass::Normal));
        set.imported = true;
        match self.op {
            Op::Value(value) => {
                (set.value, set.value_hex) = payload_fields(value.bytes.clone());
                set.beside = self.round > 0;
                set.ttl_ms = value.expiry.ttl_ms(now);
            }
            Op::Total(total, expiry) => {
                set.total = Some(total);
                set.ttl_ms = expiry.ttl_ms(now);
            }
            Op::Insert(element) => (set.insert, set.insert_hex) = payload_fields(element.to_vec()),
            Op::Remove(element) => (set.remove, set.remove_hex) = payload_fields(element.to_vec()),
        }
        set
    }
}
