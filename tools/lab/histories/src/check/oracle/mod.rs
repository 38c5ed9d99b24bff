//! The oracle for shared keys. It compares each key with the operations that nodes have acknowledged.
//!
//! It knows nothing of how nodes store and spread keys. It reads values as a program does, whenever the store of a node
//! has changed. From these values it learns which writes have reached a process, and which ones an operation has seen.
//! "Invariants" in `CONTRIBUTING.md` lists what it demands.

mod accidents;
mod ledger;
mod shown;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use shown::Value;

use std::collections::BTreeMap;

use bruit::internals::NodeHooks;
use bruit::{Instant, MergeRule, Node, NodeId, Phase, SharedOp, SharedWrite, Span};
use bruit_sim::{FolderEvent, HostId};

use super::disturbance::Disturbance;
use super::excuses::{Excuse, Judgements, first_of};
use super::folders::Folders;
use accidents::Accidents;
use ledger::{Knowledge, Ledger, Op, Reading};
use shown::Shown;
use verdict::Verdict;

/// For each key, the writes that a process or a data folder is known to have received.
type Replica = BTreeMap<Vec<u8>, Knowledge>;

/// Numbers of which at least one changes with the store of a node.
type StoreMark = (u64, u64, (u32, u32, usize));

/// The operations on all shared keys, and what each process has shown of them.
#[derive(Debug, Default)]
pub(super) struct Oracle {
    keys: BTreeMap<Vec<u8>, Key>,
    processes: BTreeMap<HostId, Process>,
    folders: Folders<Replica>,
    accidents: Accidents,
    /// Whether processes have been apart, and do not hold the same state again yet.
    is_divided: bool,
    /// The time until which the removals of the last division may still be reported.
    reports_until: Option<Instant>,
    /// The time since which the processes of a divided cluster are together again.
    together_since: Option<Instant>,
    requested: Option<Request>,
}

#[derive(Debug, Default)]
struct Key {
    ledger: Ledger,
    /// Whether the key was written with several rules. Members must then only agree.
    has_several_rules: bool,
}

#[derive(Debug, Default)]
struct Process {
    replica: Replica,
    /// The state of its store when its keys were last read.
    read_at: StoreMark,
    /// The fingerprint of its state. `None` once it has ended, and in another cluster.
    root: Option<u64>,
    /// Whether it may fold with no more than it knows: it is ready, is alone, or has started from a snapshot.
    stands_alone: bool,
    /// Whether the process has ever been a member.
    was_member: bool,
    /// Whether it belongs to another cluster.
    is_foreign: bool,
    /// Whether it is handling a write, which is not in the ledger yet.
    is_writing: bool,
    /// The key of its last operation, and what this operation has written or removed.
    last_op: Option<(Vec<u8>, Knowledge)>,
}

/// An operation that a node has not acknowledged yet.
#[derive(Debug)]
struct Request {
    key: Vec<u8>,
    rule: Option<MergeRule>,
    op: Op,
}

impl Oracle {
    pub fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        self.processes.insert(host, Process::default());
        self.accidents.started(at, host, node);
        self.note_division(at, node);
    }

    pub fn crashed(&mut self, at: Instant, host: HostId, node: &Node) {
        self.accidents.ended(at, host);
        let (since, value_max) = (at - node.settle_time(), node.params().limits().state_value as usize);
        self.keys.values_mut().for_each(|key| key.ledger.note_crash(node.me().boot, since, value_max));
        self.processes.entry(host).and_modify(|process| process.root = None);
    }

    /// Notes that a host belongs to another cluster.
    pub fn ignore(&mut self, at: Instant, host: HostId) {
        self.accidents.ignore(at, host);
        self.processes.entry(host).and_modify(|process| (process.root, process.is_foreign) = (None, true));
    }

    pub fn note_disturbance(&mut self, disturbance: Disturbance) {
        self.accidents.disturbance = disturbance;
    }

    pub fn removed(&mut self) {
        self.accidents.removed();
    }

    pub fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent) {
        self.accidents.folder(at, host, event);
        let process = self.processes.entry(host).or_default();
        if event == FolderEvent::OpenedLate {
            for (name, knowledge) in &mut process.replica {
                let ledger = &mut self.keys.get_mut(name).expect("a process knows only keys that were written").ledger;
                knowledge.age(ledger);
                ledger.aged_at_risk.extend(knowledge.aged.intersection(&ledger.at_risk.held));
            }
        }
        if let Some(replica) = self.folders.note(host, event, || process.replica.clone()) {
            process.replica = replica;
            if self.accidents.has_snapshot(host) {
                self.note_standing_alone(host);
            }
        }
    }

    /// Notes that the last operation of `writer` is on the disk of `host`, as a survey has confirmed.
    pub fn stored(&mut self, writer: HostId, host: HostId) {
        let Some((name, effect)) = self.processes.get(&writer).and_then(|process| process.last_op.as_ref()) else {
            return;
        };
        for replica in self.folders.newest_mut(host) {
            replica.entry(name.clone()).or_default().add(effect);
        }
    }

    /// Reads all keys of a node if its store has changed. Returns an error message for the first impossible value.
    pub fn stepped(&mut self, at: Instant, host: HostId, node: &Node, judgements: &mut Judgements) -> Option<String> {
        self.accidents.stepped(at, host, node);
        self.note_first_join(host, node);
        let wrong = self.read_all(host, node, judgements);
        let process = self.processes.entry(host).or_default();
        process.root = (node.phase() != Phase::Left && !process.is_foreign).then(|| node.state_root());
        if !process.stands_alone && (node.is_ready() || node.phase() == Phase::Joined && node.members_up() == 1) {
            self.note_standing_alone(host);
        }
        self.note_division(at, node);
        wrong
    }

    /// Lets a process without a snapshot answer only for the writes with which it becomes a member. A checkpoint may
    /// have replaced those that it had copied from another seed before.
    fn note_first_join(&mut self, host: HostId, node: &Node) {
        let process = self.processes.entry(host).or_default();
        let is_first = node.phase() == Phase::Joined && !core::mem::replace(&mut process.was_member, true);
        if is_first && node.folding().checkpoints > 0 && !self.accidents.has_snapshot(host) {
            (process.replica, process.read_at) = Default::default();
        }
    }

    fn read_all(&mut self, host: HostId, node: &Node, judgements: &mut Judgements) -> Option<String> {
        let process = self.processes.entry(host).or_default();
        let mark = (node.counters().state_new + node.counters().state_written, node.state_root(), node.state_used());
        if core::mem::take(&mut process.is_writing) || core::mem::replace(&mut process.read_at, mark) == mark {
            return None;
        }
        self.accidents.note_room(node);
        self.keys.iter().find_map(|(name, key)| {
            judgements.judge("shared_reading", key.read(name, node, &mut process.replica).err(), None)
        })
    }

    /// Notes that a process may fold from now on with no more than it knows.
    fn note_standing_alone(&mut self, host: HostId) {
        let process = self.processes.entry(host).or_default();
        process.stands_alone = true;
        if self.is_divided {
            put_at_risk(&mut self.keys, &process.replica);
        }
    }

    /// Notes whether the cluster is divided. When it divides, all operations are at risk that some process lacks. When it is
    /// whole again, none is. Fingerprints show that only once the entries from the time apart have settled.
    fn note_division(&mut self, at: Instant, node: &Node) {
        let running = || self.processes.values().filter(|process| process.root.is_some());
        if self.accidents.are_apart() {
            (self.together_since, self.reports_until) = (None, None);
            if !core::mem::replace(&mut self.is_divided, true) {
                running().filter(|one| one.stands_alone).for_each(|one| put_at_risk(&mut self.keys, &one.replica));
            }
        } else if self.is_divided
            && at.since(*self.together_since.get_or_insert(at)) > node.settle_time() * 2
            && running().zip(running().skip(1)).all(|(one, next)| one.root == next.root)
        {
            self.is_divided = false;
            self.keys.values_mut().for_each(|key| key.ledger.at_risk.held.clear());
            // A late unset is reported after eight settle times, since its other parts may still cancel the total.
            self.reports_until = Some(at + node.settle_time() * 9);
        } else if self.reports_until.take_if(|until| *until < at).is_some() {
            self.keys.values_mut().for_each(|key| key.ledger.at_risk = Knowledge::default());
        }
    }

    /// Notes that a program requests a write from a node.
    pub fn writing(&mut self, at: Instant, host: HostId, node: &Node, write: &SharedWrite<'_>) {
        let process = self.processes.entry(host).or_default();
        process.is_writing = true;
        let saw = self.keys.get(write.key).and_then(|key| key.read(write.key, node, &mut process.replica).ok());
        let knew = process.replica.get(write.key).map(|knowledge| knowledge.held.clone()).unwrap_or_default();
        let (change, by, saw) = (write.op.into(), node.me().boot, saw.unwrap_or_default());
        let held = node.merged(write.key).filter(|_| Value::at(node, write.key) != Value::Absent);
        let rule = match write.op {
            SharedOp::Unset => None,
            SharedOp::Add(_) => Some(MergeRule::Counter),
            SharedOp::Insert(_) | SharedOp::Remove(_) => Some(MergeRule::Set),
            SharedOp::Set(_) => write.rule.or(held.map(|(rule, _)| rule)).or(Some(MergeRule::Conflict)),
        };
        let op = Op { change, by, writer: node.me().id, at, wall_ms: write.wall_ms, ttl: None, saw, knew };
        self.requested = Some(Request { key: write.key.to_vec(), rule, op });
    }

    /// Notes the time to live of the requested write.
    pub fn expiring(&mut self, ttl: Span) {
        if let Some(request) = &mut self.requested {
            request.op.ttl = Some(ttl);
        }
    }

    /// Forgets a requested write, which the node has refused.
    pub fn forget_request(&mut self) {
        self.requested = None;
    }

    /// Adds the requested write to the ledger of its key, because the node has acknowledged it.
    pub fn wrote(&mut self, host: HostId, node: &Node, judgements: &mut Judgements) -> Option<String> {
        let Request { key: name, rule, op } = self.requested.take()?;
        let (key, process) = (self.keys.entry(name.clone()).or_default(), self.processes.entry(host).or_default());
        key.has_several_rules |= rule.is_some_and(|rule| *key.ledger.rule.get_or_insert(rule) != rule);
        let effect = key.ledger.add(op);
        if self.is_divided {
            key.ledger.note_last_at_risk();
        }
        process.replica.entry(name.clone()).or_default().add(&effect);
        process.last_op = Some((name.clone(), effect));
        self.accidents.note_room(node);
        judgements.judge("shared_reading", key.read(&name, node, &mut process.replica).err(), None)
    }

    /// Returns whether a second cluster was founded.
    pub fn has_second_founder(&self) -> bool {
        self.accidents.has_second_founder()
    }

    /// Notes that a node has reported a dropped write of a key. Returns an error message if nothing permits this.
    pub fn dropped(
        &mut self,
        at: Instant,
        host: HostId,
        name: &[u8],
        writer: Option<NodeId>,
        judgements: &mut Judgements,
    ) -> Option<String> {
        if let Some(key) = self.keys.get_mut(name) {
            key.ledger.note_report(writer);
        }
        let is_set = self.keys.get(name).is_some_and(|key| key.ledger.rule == Some(bruit::MergeRule::Set));
        let excuse = self.accidents.excuse_for_drop(at, host, writer, is_set);
        let what =
            format!("has dropped a write of {}, although {}", name.escape_ascii(), excuse.err().unwrap_or_default());
        judgements.judge("drop", Some(what), excuse.ok())
    }

    /// Like [`Self::dropped`], for a report without a key. A node gives it if it has forgotten the unset of a total, so it
    /// covers nothing else.
    pub fn dropped_unnamed(&mut self, at: Instant, host: HostId, judgements: &mut Judgements) -> Option<String> {
        self.keys.values_mut().for_each(|key| key.ledger.note_report_of_unsets());
        let excuse = self.accidents.excuse_for_drop(at, host, None, false);
        let what = format!("has dropped a write without a key, although {}", excuse.err().unwrap_or_default());
        judgements.judge("drop", Some(what), excuse.ok())
    }

    /// Returns the members with a wrong value, each with an error message. `members` are all that can exchange
    /// datagrams with each other. `is_full` says whether one of them has no room for another key.
    pub fn wrong(
        &self,
        now: Instant,
        members: &[(HostId, &Node)],
        is_full: bool,
        judgements: &mut Judgements,
    ) -> Vec<(HostId, String)> {
        let Some((_, first)) = members.first() else { return Vec::new() };
        let mut found = BTreeMap::new();
        for (name, key) in &self.keys {
            let mut survivors = Knowledge::default();
            let replicas = members.iter().filter_map(|(host, _)| self.processes.get(host)?.replica.get(name));
            replicas.for_each(|knowledge| survivors.add(knowledge));
            let (verdict, agreed) = (Verdict::new(&key.ledger, &survivors, now), Value::at(first, name));
            let full = is_full.then_some(Excuse::SHARED_KEY_IN_FULL_STORE);
            let unmodelled = key.has_several_rules.then_some(Excuse::SEVERAL_RULES);
            for (host, node) in members {
                let shown = Shown::at(node, name, key.ledger.chooses());
                let (wrong, excuse) = if shown.value == agreed {
                    let (wrong, excuse) = verdict.judge(&shown);
                    let is_aged =
                        wrong.is_some() && self.accidents.accident().is_some() && verdict.lacks_only_aged(&shown);
                    let timed = first_of([
                        (Excuse::TRUE_AGE_TOO_LATE, is_aged),
                        (Excuse::OVERWRITE_CUT_SHORT, wrong.is_some() && verdict.keeps_only_cut_short(&shown)),
                    ]);
                    (wrong, excuse.or(unmodelled).or(full).or(timed))
                } else {
                    (Some(format!("another member holds {agreed:?}")), full)
                };
                if let Some(what) = judgements.judge("shared_value", wrong, excuse) {
                    found.entry(*host).or_insert_with(|| describe(name, &shown, &what));
                }
            }
        }
        found.into_iter().collect()
    }
}

impl Key {
    /// Reads the key at a node, and adds the result to the knowledge of the node.
    fn read(&self, name: &[u8], node: &Node, replica: &mut Replica) -> Result<Reading, String> {
        if self.has_several_rules {
            return Ok(Reading::default());
        }
        let shown = Shown::at(node, name, self.ledger.chooses());
        let reading = self.ledger.read(&shown).map_err(|what| describe(name, &shown, &what))?;
        self.ledger.learn(&reading, replica.entry(name.to_vec()).or_default());
        Ok(reading)
    }
}

/// Notes for all keys that a part of a divided cluster knows no more than `replica`.
fn put_at_risk(keys: &mut BTreeMap<Vec<u8>, Key>, replica: &Replica) {
    for (name, key) in keys {
        key.ledger.note_part(replica.get(name).unwrap_or(&Knowledge::default()));
    }
}

fn describe(name: &[u8], shown: &Shown, what: &str) -> String {
    format!("holds {:?} as {}, but {what}", shown.value, name.escape_ascii())
}
