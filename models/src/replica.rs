//! The store of one member, and how it reads, writes and cleans.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::fold::{Checkpoint, Total};
use crate::log::{Account, Amount, Entry, Key, Log, LogId, Mark, Part, Share, Target, Tick, Version};
use crate::rule::{Rule, Rules};

/// The data that all members have in common.
pub struct Context {
    pub rules: Rules,
    pub now: Tick,
    pub reports: Reports,
}

/// The reports of all members. The engine names only a key, but here a report excuses only the writes that caused it.
#[derive(Default, PartialEq, Eq)]
pub struct Reports {
    pub additions: u64,
    pub elements: BTreeSet<Element>,
    /// Whether a checkpoint has lost to a rival that lacks something. This excuses all writes.
    pub is_rival_lost: bool,
}

/// An element of the set: the log and the version that inserted it.
pub type Element = (LogId, Version);

/// The parts of one unset that a member holds.
pub struct Unset<'a> {
    pub log: LogId,
    pub parts: Vec<&'a Part>,
}

/// All that has ever reached a member. Only the verdict looks at this.
#[derive(Clone, Default)]
pub struct Seen {
    pub added: u64,
    pub unset: u64,
    pub inserted: BTreeSet<Element>,
    pub removed: BTreeSet<Element>,
}

/// The state of a member, in memory or in a data folder.
#[derive(Clone, Default)]
pub struct Replica {
    pub logs: BTreeMap<LogId, Log>,
    pub checkpoint: Rc<Checkpoint>,
    /// The number of the process. It writes only logs of its own.
    pub process: usize,
    /// The log that it writes. It never returns to one that it has dropped, even if a rival checkpoint keeps that.
    pub open: Option<LogId>,
    pub seen: Seen,
}

impl Replica {
    pub fn elements(&self) -> BTreeSet<Element> {
        self.logs.iter().flat_map(|(&id, log)| log.elements().map(move |version| (id, version))).collect()
    }

    pub fn unsets(&self) -> Vec<Unset<'_>> {
        let mut unsets = Vec::new();
        for (&id, log) in &self.logs {
            let parts: Vec<_> = log.parts().map(|(_, part)| part).collect();
            let groups = parts.chunk_by(|a, b| a.versions == b.versions);
            unsets.extend(groups.map(|parts| Unset { log: id, parts: parts.to_vec() }));
        }
        unsets
    }

    /// Returns all shares that the member's unsets name.
    fn named(&self) -> Vec<Share> {
        self.logs.values().flat_map(Log::parts).filter_map(|(_, part)| part.share()).collect()
    }

    /// Returns the checkpoint's total unless it is cancelled, and the shares of the accounts that count.
    pub fn read(&self, rules: Rules, key: Key) -> (Total, Vec<Share>) {
        let named = self.named();
        let mut shares = Vec::new();
        for (&log, copy) in &self.logs {
            for (_, account) in copy.accounts().filter(|(_, account)| account.key == key) {
                let (Account { first, last, .. }, cut) = (*account, cut_of(log, account, &named));
                if cut.version < last.version {
                    shares.push(Share { log, first, last, amount: last.total - cut.total });
                }
            }
        }
        let cancels = |unset: &Unset| unset.parts[0].key == key && self.checkpoint.is_cancelled(rules, unset);
        (if self.unsets().iter().any(cancels) { Total::default() } else { self.checkpoint.totals[key] }, shares)
    }

    pub fn value(&self, rules: Rules, key: Key) -> Amount {
        let (total, shares) = self.read(rules, key);
        shares.iter().fold(total, Total::with).amount
    }

    /// Returns the log that this process writes. It opens one if it has none, or a fold has taken it.
    fn own_log(&mut self, now: Tick) -> &mut Log {
        self.logs.entry(*self.open.get_or_insert(LogId { era: now, process: self.process })).or_default()
    }

    pub fn add(&mut self, cx: &mut Context, key: Key, amount: Amount) {
        let log = self.own_log(cx.now);
        let version = log.version + 1;
        let cut = Mark { version: version - 1, total: Amount::ZERO };
        let held = log.accounts().find(|(_, account)| account.key == key).map(|(at, account)| (at, *account));
        let (replaced, mut account) = held.unwrap_or((0, Account { key, first: version, last: cut, cut }));
        account.last = Mark { version, total: account.last.total + amount };
        log.entries.remove(&replaced);
        log.write(cx.now, Some(Entry::Account(Rc::new(account))));
        self.clean(cx);
    }

    /// Unsets a counter, and returns the additions that this removes.
    pub fn unset(&mut self, cx: &mut Context, key: Key) -> u64 {
        let removes = self.value(cx.rules, key).additions();
        let (total, shares) = self.read(cx.rules, key);
        let total = (total.checksum != 0).then_some(Target::Total(total.checksum));
        let targets: Vec<_> = total.into_iter().chain(shares.into_iter().map(Target::Account)).collect();
        let log = self.own_log(cx.now);
        let versions = log.version + 1..=targets.iter().fold(log.version, |version, _| version + 1);
        for target in targets {
            log.write(
                cx.now,
                Some(Entry::Part(Rc::new(Part { key, versions: versions.clone(), target, written: cx.now, removes }))),
            );
        }
        self.clean(cx);
        removes
    }

    pub fn insert(&mut self, cx: &mut Context) {
        self.own_log(cx.now).write(cx.now, Some(Entry::Element));
        self.clean(cx);
    }

    /// Removes an element. The pages of this member omit it from now on.
    pub fn remove(&mut self, element @ (log, version): Element) {
        self.logs.get_mut(&log).expect("the element is held").entries.remove(&version);
        self.seen.removed.insert(element);
    }

    /// Takes the other member's checkpoint, and a page of each log. `upto` says where a page ends, if it arrives.
    pub fn pull(&mut self, cx: &mut Context, other: &Self, mut upto: impl FnMut(Version) -> Option<Version>) {
        if other.checkpoint.rank > self.checkpoint.rank {
            self.install(cx, other.checkpoint.clone());
        }
        let elements = self.elements();
        for (&id, theirs) in &other.logs {
            if self.checkpoint.is_void(id) && cx.rules.has(Rule::FoldedLogsAreVoid) {
                continue;
            }
            if let Some(upto) = upto(theirs.version) {
                self.logs.entry(id).or_default().take_page(cx.rules, cx.now, theirs, upto);
            }
        }
        self.seen.removed.extend(elements.difference(&self.elements()));
        self.clean(cx);
    }

    /// Returns whether this member's copy shows that the writer has cleaned the named account.
    pub fn shows_effect(&self, share: &Share) -> bool {
        self.logs.get(&share.log).is_some_and(|log| {
            let is_named = |account: &Account| account.first == share.first && account.cut.version < share.last.version;
            log.whole >= share.last.version && !log.accounts().any(|(_, account)| is_named(account))
        })
    }

    /// Reports late unsets, and drops all that no longer has an effect. It runs after each change.
    pub fn clean(&mut self, cx: &mut Context) {
        self.seen.inserted.extend(self.elements());
        let mut removed = 0;
        let unsets = self.unsets();
        for unset in &unsets {
            let Part { key, versions, removes, .. } = unset.parts[0];
            if unset.parts.len() == versions.clone().count() {
                removed |= removes;
            }
            let has_all = self.logs[&unset.log].version >= *versions.end() || !cx.rules.has(Rule::LateOnlyWithAllParts);
            let cancels = |any: &Unset| any.parts[0].key == *key && self.checkpoint.is_cancelled(cx.rules, any);
            let is_late = has_all && self.checkpoint.is_late(unset) && !unsets.iter().any(cancels);
            if is_late && cx.rules.has(Rule::TellLateUnsets) {
                cx.reports.additions |= removes;
            }
        }
        self.seen.unset |= removed;
        let named = self.named();
        for (&id, log) in &mut self.logs {
            self.seen.added |= log.accounts().fold(0, |all, (_, account)| all | account.last.total.additions());
            if Some(id) == self.open && cx.rules.has(Rule::WritersClean) {
                clean_own_log(cx, id, log, &named);
            } else if !cx.rules.has(Rule::OnlyWritersClean) {
                let is_unset = |account: &Account| cut_of(id, account, &named).version >= account.last.version;
                log.entries.retain(|_, entry| !matches!(entry, Entry::Account(account) if is_unset(account)));
            }
        }
        let parts = self.logs.iter().flat_map(|(&id, log)| log.parts().map(move |(version, part)| (id, version, part)));
        let spent: Vec<_> = parts
            .filter(|&(id, _, part)| self.is_spent(cx.rules, id, part))
            .map(|(id, version, _)| (id, version))
            .collect();
        for (id, version) in spent {
            self.logs.get_mut(&id).expect("the part is held").entries.remove(&version);
        }
    }

    /// Returns whether a part can go before its log does.
    fn is_spent(&self, rules: Rules, log: LogId, part: &Part) -> bool {
        if let Some(share) = part.share().filter(|share| !self.checkpoint.is_void(share.log)) {
            return self.shows_effect(&share);
        }
        let is_passed = part.written <= self.checkpoint.era() || !rules.has(Rule::AppliedUnsetsStay);
        is_passed && self.checkpoint.has_applied(log, part)
    }
}

/// Returns the last write to an account that is unset.
fn cut_of(log: LogId, account: &Account, named: &[Share]) -> Mark {
    let shares = named.iter().filter(|share| (share.log, share.first) == (log, account.first));
    shares.fold(account.cut, |cut, share| if share.last.version > cut.version { share.last } else { cut })
}

/// Drops the accounts that are wholly unset, and records the cut in those that have grown since.
fn clean_own_log(cx: &Context, id: LogId, log: &mut Log, named: &[Share]) {
    let accounts: Vec<_> = log.accounts().map(|(version, account)| (version, *account)).collect();
    for (version, mut account) in accounts {
        let cut = cut_of(id, &account, named);
        if cut.version == account.cut.version {
            continue;
        }
        account.cut = cut;
        if !cx.rules.has(Rule::CutIsRecorded) {
            (account.last.total, account.cut.total) = (account.last.total - cut.total, Amount::ZERO);
        }
        log.entries.remove(&version);
        log.write(cx.now, (cut.version < account.last.version).then(|| Entry::Account(Rc::new(account))));
        log.floors.push((log.version, cut.total.additions()));
    }
}
