//! The entries of one writer, and how a page brings them to another member.

use std::array;
use std::collections::BTreeMap;
use std::ops::{Add, RangeInclusive, Sub};
use std::rc::Rc;

use crate::rule::{Rule, Rules};

pub type Tick = u32;
pub type Version = u32;
/// The index of a counter.
pub type Key = usize;

pub const COUNTERS: usize = 2;
/// The most additions in one history.
pub const ADDITIONS: usize = 64;

/// Mixes the bits of a number, in the same way with every compiler.
pub fn hash(value: u64) -> u64 {
    (0..3)
        .fold(value, |bits, _| (bits ^ bits >> 29).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
        .rotate_left(32)
}

/// An amount that shows how often each addition is in it. Members add and subtract amounts, but never compare them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Amount(pub [i8; ADDITIONS]);

impl Amount {
    pub const ZERO: Self = Self([0; ADDITIONS]);

    /// Returns a bit for each addition that is in the amount.
    pub fn additions(self) -> u64 {
        self.0.iter().rev().fold(0, |bits, &times| bits << 1 | u64::from(times > 0))
    }
}

impl Add for Amount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self(array::from_fn(|index| self.0[index].saturating_add(other.0[index])))
    }
}

impl Sub for Amount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(array::from_fn(|index| self.0[index].saturating_sub(other.0[index])))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId {
    pub era: Tick,
    pub process: usize,
}

/// A write to an account, with the running total after it.
#[derive(Clone, Copy)]
pub struct Mark {
    pub version: Version,
    pub total: Amount,
}

/// All that one log has added to a counter since the version `first`.
#[derive(Clone, Copy)]
pub struct Account {
    pub key: Key,
    pub first: Version,
    pub last: Mark,
    /// The last write that its writer knows to be unset.
    pub cut: Mark,
}

/// The part of an account that counts. An unset names it in this form.
#[derive(Clone, Copy)]
pub struct Share {
    pub log: LogId,
    pub first: Version,
    pub last: Mark,
    pub amount: Amount,
}

impl Share {
    /// Returns the hash of the last write. Naming that write removes the whole account, wherever its cut is.
    pub fn checksum(&self) -> u64 {
        hash(hash(self.log.process as u64) ^ u64::from(self.log.era) << 32 ^ u64::from(self.last.version))
    }
}

/// The target of one part of an unset.
#[derive(Clone, Copy)]
pub enum Target {
    /// The checkpoint's total with this checksum.
    Total(u64),
    Account(Share),
}

/// One entry of an unset. Each has one target, so most unsets have several parts.
pub struct Part {
    pub key: Key,
    /// The versions of all parts.
    pub versions: RangeInclusive<Version>,
    pub target: Target,
    pub written: Tick,
    /// The additions that the whole unset removes. Only the verdict looks at this.
    pub removes: u64,
}

impl Part {
    pub fn share(&self) -> Option<Share> {
        match self.target {
            Target::Total(_) => None,
            Target::Account(share) => Some(share),
        }
    }
}

#[derive(Clone)]
pub enum Entry {
    Account(Rc<Account>),
    Part(Rc<Part>),
    Element,
}

/// One member's copy of a log.
#[derive(Clone, Default)]
pub struct Log {
    pub entries: BTreeMap<Version, Entry>,
    /// The version up to which pages have arrived.
    pub version: Version,
    /// The last version at which the copy had all of the log. Above it, the copy may lack an account whose successor
    /// is in a later page.
    pub whole: Version,
    /// The version of each cleaning, with the additions that it has removed. The last version is the log's floor.
    pub floors: Vec<(Version, u64)>,
    /// When this copy last changed.
    pub changed: Tick,
}

impl Log {
    /// Appends an entry to the writer's own copy.
    pub fn write(&mut self, now: Tick, entry: Option<Entry>) {
        self.version += 1;
        self.whole = self.version;
        self.changed = now;
        self.entries.extend(entry.map(|entry| (self.version, entry)));
    }

    pub fn accounts(&self) -> impl Iterator<Item = (Version, &Account)> {
        self.entries.iter().filter_map(|(&version, entry)| match entry {
            Entry::Account(account) => Some((version, &**account)),
            Entry::Part(_) | Entry::Element => None,
        })
    }

    pub fn parts(&self) -> impl Iterator<Item = (Version, &Part)> {
        self.entries.iter().filter_map(|(&version, entry)| match entry {
            Entry::Part(part) => Some((version, &**part)),
            Entry::Account(_) | Entry::Element => None,
        })
    }

    pub fn elements(&self) -> impl Iterator<Item = Version> {
        self.entries.iter().filter(|(_, entry)| matches!(entry, Entry::Element)).map(|(&version, _)| version)
    }

    /// Takes a page with the versions of `theirs` up to `upto`.
    pub fn take_page(&mut self, rules: Rules, now: Tick, theirs: &Self, upto: Version) {
        let whole = if upto == theirs.version { theirs.whole } else { 0 };
        self.entries.retain(|version, entry| {
            let omissions_count_to = match entry {
                Entry::Account(_) => whole,
                Entry::Element if rules.has(Rule::AnyMemberDropsElements) => upto,
                Entry::Part(_) if !rules.has(Rule::OwnCopyShowsEffect) => upto,
                Entry::Element | Entry::Part(_) => 0,
            };
            *version > omissions_count_to || theirs.entries.contains_key(version)
        });
        for (&version, entry) in theirs.entries.range(..=upto) {
            let is_new = match entry {
                Entry::Account(account) => version > self.whole && self.make_way_for(version, account, now),
                Entry::Part(_) => rules.has(Rule::OwnCopyShowsEffect) || version > self.version,
                Entry::Element => version > self.version,
            };
            if is_new {
                self.entries.insert(version, entry.clone());
            }
        }
        if upto > self.version || whole > self.whole {
            self.changed = now;
        }
        self.version = self.version.max(upto);
        if whole > self.whole {
            (self.whole, self.floors) = (whole, theirs.floors.clone());
        }
    }

    /// Drops the predecessor of an account. Returns false if the copy has that account or a successor.
    fn make_way_for(&mut self, version: Version, account: &Account, now: Tick) -> bool {
        let held = self.accounts().find(|(_, held)| held.key == account.key).map_or(0, |(version, _)| version);
        if held < version {
            self.entries.remove(&held);
            self.changed = now;
        }
        held < version
    }
}
