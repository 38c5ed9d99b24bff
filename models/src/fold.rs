//! How a checkpoint is made and installed.

use std::array;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::log::{Amount, COUNTERS, Entry, Log, LogId, Part, Share, Target, Tick, Version};
use crate::replica::{Context, Replica, Unset};
use crate::rule::{Rule, Rules};

/// The folded part of a counter.
#[derive(Clone, Copy)]
pub struct Total {
    pub amount: Amount,
    /// The sum of the checksums of its shares.
    pub checksum: u64,
}

impl Default for Total {
    fn default() -> Self {
        Self { amount: Amount::ZERO, checksum: 0 }
    }
}

impl Total {
    pub fn with(self, share: &Share) -> Self {
        Self { amount: self.amount + share.amount, checksum: self.checksum.wrapping_add(share.checksum()) }
    }
}

/// How much of a log a leader had.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Line {
    version: Version,
    whole: Version,
}

impl Line {
    fn of(log: &Log) -> Self {
        Self { version: log.version, whole: log.whole }
    }
}

#[derive(Default)]
pub struct Checkpoint {
    /// The era and a random id. The higher checkpoint wins.
    pub rank: (Tick, u64),
    pub totals: [Total; COUNTERS],
    /// The logs that the leader had, and those that the ancestors have folded.
    manifest: BTreeMap<LogId, Line>,
    /// The logs of covered eras that are not folded.
    kept: BTreeSet<LogId>,
    ancestors: BTreeSet<(Tick, u64)>,
    /// For each log, the last unset that members may have dropped because of this checkpoint or an ancestor.
    spent: BTreeMap<LogId, Version>,
}

impl Checkpoint {
    pub fn era(&self) -> Tick {
        self.rank.0
    }

    pub fn is_void(&self, log: LogId) -> bool {
        log.era <= self.era() && !self.kept.contains(&log)
    }

    fn line(&self, log: LogId) -> Line {
        self.manifest.get(&log).copied().unwrap_or_default()
    }

    /// Returns whether the leader had all parts of this part's unset.
    pub fn has_applied(&self, log: LogId, part: &Part) -> bool {
        self.line(log).version >= *part.versions.end()
    }

    /// Returns the checksums of the unset's targets that a total may contain.
    fn void_targets(&self, unset: &Unset) -> Vec<u64> {
        let checksum = |part: &&Part| match part.target {
            Target::Total(checksum) => Some(checksum),
            Target::Account(share) => self.is_void(share.log).then(|| share.checksum()),
        };
        unset.parts.iter().filter_map(checksum).collect()
    }

    /// Returns whether the unset names all that is in its key's total. Any targets that add up prove it. It is enough to
    /// try the first and the last ones, since the leader may have applied the first parts of a concurrent unset.
    pub fn is_cancelled(&self, rules: Rules, unset: &Unset) -> bool {
        let targets = self.void_targets(unset);
        let total = self.totals[unset.parts[0].key].checksum;
        let adds_up = |targets: &[u64]| targets.iter().fold(0, |sum, &target| target.wrapping_add(sum)) == total;
        let some_add_up = || (0..targets.len()).any(|at| adds_up(&targets[..at]) || adds_up(&targets[at..]));
        if !rules.has(Rule::ChecksumMustMatch) {
            !targets.is_empty()
        } else if !rules.has(Rule::PartsCountTogether) {
            targets.contains(&total)
        } else if rules.has(Rule::SomeTargetsSuffice) {
            some_add_up()
        } else {
            adds_up(&targets)
        }
    }

    /// Returns whether the total may contain additions that the unset has named.
    pub fn is_late(&self, unset: &Unset) -> bool {
        !self.has_applied(unset.log, unset.parts[0])
            && !self.void_targets(unset).is_empty()
            && self.totals[unset.parts[0].key].checksum != 0
    }

    /// Reports what a member's copy of a void log has beyond the manifest.
    fn report_dropped(&self, cx: &mut Context, id: LogId, log: &Log) {
        let line = self.line(id);
        if cx.rules.has(Rule::TellBeyondManifest) && Line::of(log) != line {
            for (&version, entry) in &log.entries {
                match entry {
                    Entry::Account(account) if version > line.whole => {
                        cx.reports.additions |= account.last.total.additions();
                    }
                    Entry::Part(part) if version > line.version => cx.reports.additions |= part.removes,
                    Entry::Element if version > line.version => cx.reports.elements.extend([(id, version)]),
                    Entry::Account(_) | Entry::Part(_) | Entry::Element => {}
                }
            }
        }
        for &(floor, cleaned) in &log.floors {
            if floor > line.whole && cx.rules.has(Rule::TellFloor) {
                cx.reports.additions |= cleaned;
            }
        }
    }

    /// Returns whether members that had `former` lack nothing when they install this checkpoint.
    fn covers(&self, former: &Self) -> bool {
        let mut folded = former.manifest.iter().filter(|(log, _)| former.is_void(**log));
        let revives_a_log = self.kept.iter().any(|&log| former.is_void(log));
        self.ancestors.contains(&former.rank)
            || !revives_a_log
                && former.spent.iter().all(|(&log, &version)| self.line(log).version >= version)
                && folded.all(|(&log, &line)| self.line(log) == line)
    }
}

impl Replica {
    pub fn install(&mut self, cx: &mut Context, checkpoint: Rc<Checkpoint>) {
        if !checkpoint.covers(&self.checkpoint) && cx.rules.has(Rule::TellRivals) {
            cx.reports.is_rival_lost = true;
        }
        for (id, log) in self.logs.extract_if(.., |&id, _| checkpoint.is_void(id)) {
            checkpoint.report_dropped(cx, id, &log);
        }
        self.open.take_if(|id| checkpoint.is_void(*id));
        self.checkpoint = checkpoint;
    }

    /// Returns the logs that a fold up to the horizon `era` replaces.
    fn foldable(&self, rules: Rules, era: Tick, has_ended: impl Fn(LogId) -> bool) -> BTreeSet<LogId> {
        let is_foldable = |id: LogId, log: &Log| {
            (id.era <= era && has_ended(id))
                && (log.changed <= era || !rules.has(Rule::OnlyQuietLogs))
                && (log.elements().next().is_none() || !rules.has(Rule::ElementsKeepTheirLog))
                && (!log.entries.is_empty() || rules.has(Rule::EmptyLogsRetire))
        };
        let mut folded: BTreeSet<_> =
            self.logs.iter().filter(|(id, log)| is_foldable(**id, log)).map(|(&id, _)| id).collect();
        while rules.has(Rule::NeededUnsetsKeepTheirLog) {
            let is_needed = |share: Share| {
                !(folded.contains(&share.log) || self.checkpoint.is_void(share.log) || self.shows_effect(&share))
            };
            let stays =
                folded.iter().find(|id| self.logs[id].parts().filter_map(|(_, part)| part.share()).any(is_needed));
            let Some(&stays) = stays else { break };
            folded.remove(&stays);
        }
        folded
    }

    /// Makes and installs a checkpoint of this rank, if its era is new.
    pub fn fold(&mut self, cx: &mut Context, rank @ (era, _): (Tick, u64), has_ended: impl Fn(LogId) -> bool) {
        let parent = &self.checkpoint;
        if era <= parent.era() {
            return;
        }
        let folded = self.foldable(cx.rules, era, has_ended);
        let totals = array::from_fn(|key| {
            let (total, shares) = self.read(cx.rules, key);
            shares.iter().filter(|share| folded.contains(&share.log)).fold(total, Total::with)
        });
        let mut manifest = parent.manifest.clone();
        manifest.retain(|&id, _| parent.is_void(id) || !cx.rules.has(Rule::OnlyFoldedLinesAreInherited));
        manifest.extend(self.logs.iter().map(|(&id, log)| (id, Line::of(log))));
        let kept =
            self.logs.keys().chain(&parent.kept).filter(|id| id.era <= era && !folded.contains(id)).copied().collect();
        let mut spent = parent.spent.clone();
        for (&id, log) in &self.logs {
            spent.extend(log.parts().filter(|(_, part)| part.written <= era).map(|(version, _)| (id, version)));
        }
        let ancestors = parent.ancestors.iter().copied().chain([parent.rank]).collect();
        self.install(cx, Rc::new(Checkpoint { rank, totals, manifest, kept, ancestors, spent }));
        self.clean(cx);
    }
}
