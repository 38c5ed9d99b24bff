//! A world in which all rules and promises are checked, and in which nodes publish and write in the background. Random
//! histories are played on it, and so are the scripts that they print.

use bruit::{
    Class, Input, Instant, MergeRule, Node, Phase, Publication, Refusal, SharedOp, SharedWrite, Span, Stamp, Topic,
    Voters, Write,
};
use bruit_sim::{Bounds, HostId, World};

use super::churn::{Chore, Churn};
use super::quiz::{PATIENCE, Quiz};
use crate::check::{
    Check, CheckedWorld, Checks, Coverage, Excuse, Judgements, Promise, Promises, Violation, judge_agreement,
    judge_watchers, unfolded,
};

/// The tag of the voters in random histories and in their scripts.
pub const VOTER_TAG: (&str, &str) = ("role", "voter");

/// The background traffic of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Load {
    /// Rumors of this class.
    Rumors(Class),
    /// New values of one of its own keys, with this class.
    Writes(Class),
    /// Random questions. From the first one on, most hosts answer.
    Questions,
    /// New values of 64 of its own keys in turn, with this class. So each value lasts long enough to enter the digests.
    ManyWrites(Class),
    /// Writes of shared keys that come and go.
    Churn(Chore),
}

/// The background traffic of one host.
#[derive(Clone, Copy, Debug)]
struct Stream {
    host: HostId,
    load: Load,
    every: Span,
    next_at: Instant,
    left: u32,
}

/// A simulated cluster with background traffic, in which the rules of [`check`](crate::check) are checked.
#[derive(Debug)]
pub struct Stage {
    /// The world. If time passes through its own methods, there is no background traffic, and no promise is checked.
    pub world: CheckedWorld,
    promises: Option<Promises>,
    streams: Vec<Stream>,
    /// `None` until the first question.
    quiz: Option<Quiz>,
    churn: Churn,
    /// The version of the write that [`Stage::ask_disks`] has last asked about.
    asked_version: u64,
}

impl Stage {
    /// Creates an empty world with these checks. All randomness comes from `seed`.
    #[must_use]
    pub fn new(seed: u64, checks: Checks) -> Self {
        let mut world = World::watched(seed, Bounds::default(), (checks, Coverage::default()));
        world.check_calls();
        let world = world.with_views();
        Self { world, promises: None, streams: Vec::new(), quiz: None, churn: Churn::default(), asked_version: 0 }
    }

    /// Checks each [`Promise`] too. Call this before time passes.
    pub fn check_promises(&mut self) {
        self.promises.get_or_insert_default();
    }

    /// Notes that a host belongs to another cluster, although it has the same label and the same keys.
    pub fn note_foreign(&mut self, host: HostId) {
        self.promises.iter_mut().for_each(|promises| promises.note_foreign(host));
        let now = self.world.now();
        self.world.observer.0.note_foreign(now, host);
    }

    /// Lets a host send `count` rumors or writes, the first one at once. Those that are due while it does not run
    /// normally, or that its node refuses, are left out.
    pub fn add_traffic(&mut self, host: HostId, load: Load, every: Span, count: u32) {
        self.streams.extend((count > 0).then_some(Stream {
            host,
            load,
            every,
            next_at: self.world.now(),
            left: count,
        }));
    }

    /// Lets a node write `count` shared keys, numbered from `first` on. They must not have been written before. Returns
    /// how many the node has accepted.
    ///
    /// # Panics
    /// If the process does not run.
    pub fn fill(&mut self, host: HostId, first: u32, count: u32) -> u32 {
        let (now, wall_ms, mut accepted) = (self.world.now(), self.world.wall_clock_ms(host), 0);
        for key in (first..first + count).map(|n| format!("once{n}")) {
            let (op, rule) = (SharedOp::Set(&[b'.'; 40]), Some(MergeRule::Conflict));
            let write = SharedWrite { key: key.as_bytes(), op, rule, class: Class::Normal, wall_ms };
            // The model of all replicas is slow with many keys, so it does not learn of these.
            if self.world.input(host, Input::WriteShared(write)).is_ok() {
                self.promises.iter_mut().for_each(|promises| promises.note_written(now, host, &key));
                accepted += 1;
            }
        }
        accepted
    }

    /// Lets a node add 1 to each of the first `count` *tallies*: counters that get no other writes, so that they fall only
    /// if a write is lost. Returns how many additions the node has accepted.
    ///
    /// # Panics
    /// If the process does not run.
    pub fn tally(&mut self, host: HostId, count: u32) -> u32 {
        let (wall_ms, mut accepted) = (self.world.wall_clock_ms(host), 0);
        for key in (0..count).map(|n| format!("tally{n}")) {
            let (op, rule) = (SharedOp::Add(1), Some(MergeRule::Counter));
            let write = SharedWrite { key: key.as_bytes(), op, rule, class: Class::Normal, wall_ms };
            if self.world.input(host, Input::WriteShared(write)).is_ok() {
                self.promises.iter_mut().for_each(|promises| promises.note_tally(&key));
                accepted += 1;
            }
        }
        accepted
    }

    /// Lets a node ask all members whether its last write, which must be one of a shared key, is on their disks.
    ///
    /// # Errors
    /// If the node is not a member.
    pub fn ask_disks(&mut self, host: HostId) -> Result<(), bruit::Refusal> {
        let local = Instant::ZERO + self.world.clock(host);
        let node = self.world.node_mut(host).expect("the process is not down");
        let (owner, generation, version) = node.last_write();
        self.asked_version = version;
        node.survey_stored(local, Stamp { owner, life: generation, version })?;
        self.world.input(host, Input::Tick)
    }

    /// Returns the hosts that have said yes since [`Stage::ask_disks`], unless another one has the same name.
    #[must_use]
    pub fn confirming_disks(&self, host: HostId) -> Vec<HostId> {
        let only_host = |id| {
            let mut hosts = self.world.hosts().filter(|other| self.world.id(*other) == id);
            hosts.next().filter(|_| hosts.next().is_none())
        };
        let answers = self.world.node(host).into_iter().flat_map(Node::surveyed);
        let confirming = answers.filter(|(_, answer)| answer.is_some_and(|held| held.complete >= self.asked_version));
        confirming.filter_map(|(member, _)| only_host(member)).collect()
    }

    /// Ends the survey of [`Stage::ask_disks`]. From now on the checks demand the write from the confirming disks.
    pub fn trust_disks(&mut self, host: HostId) {
        for disk in self.confirming_disks(host) {
            self.world.observer.0.note_stored(host, disk);
            self.world.observer.1.count("shared", "confirmed_by_disk");
        }
        let _never_refused = self.world.end_survey(host);
    }

    /// Gives a node the tag `version` with this value, beside those with which its host starts it.
    ///
    /// # Panics
    /// If the process is down, or the value is too long for a tag.
    pub fn retag(&mut self, host: HostId, value: &str) {
        let configured = self.world.spec(host).tags.clone();
        let tags = configured.iter().map(|(key, value)| (key.as_str(), value.as_str())).chain([("version", value)]);
        self.world.set_tags(host, &tags.collect::<Vec<_>>()).expect("there is room for the tag");
    }

    /// Declares other voters at all hosts, for their present processes and for later ones.
    ///
    /// # Panics
    /// If a process is paused, or its node refuses the voters.
    pub fn declare_voters(&mut self, voters: &Voters) {
        for host in self.world.hosts() {
            self.world.configure_voters(host, voters.clone());
            if self.world.node(host).is_some_and(|node| node.phase() != Phase::Left) {
                self.world.set_voters(host, voters).expect("the node has voters");
            }
        }
    }

    /// Returns the violations of the rules for quiet worlds that [`disquiet`](crate::check::disquiet) leaves out.
    #[must_use]
    pub fn unsettled(&self) -> Vec<Violation> {
        self.judge_quiet(&mut Judgements::default())
    }

    /// Adds the counts of judgements and excuses to the coverage. Call this once, at the end. The rules for quiet worlds
    /// are checked again and again until they hold, but count only once.
    pub(super) fn count_judgements(&mut self) {
        let mut judgements = core::mem::take(&mut self.world.observer.0.judgements);
        judge_agreement(&self.world, &mut judgements);
        self.judge_quiet(&mut judgements);
        let (calls, coverage) = (self.world.checked_calls(), &mut self.world.observer.1);
        judgements.add_to(coverage);
        coverage.count_many("judged", Excuse::LEAVE_AMID_UNSET.rule, calls.all);
        coverage.count_many("excuse", Excuse::LEAVE_AMID_UNSET.name, calls.at_leave);
    }

    fn judge_quiet(&self, judgements: &mut Judgements) -> Vec<Violation> {
        let mut found = self.world.observer.0.judge_missing(&self.world, judgements);
        found.extend(crate::check::views::outdated(&self.world, judgements));
        if let Some(promises) = &self.promises {
            found.extend(promises.unsettled(&self.world, judgements));
            found.extend(judge_watchers(&self.world, judgements));
            found.extend(unfolded(&self.world, promises.lacks_seats(), judgements));
            let at = self.world.now();
            let miscounts = self.churn.miscounts(&self.world, promises).into_iter();
            found.extend(miscounts.map(|(host, what)| Violation {
                check: Check::Replicas,
                at,
                host: Some(host),
                what,
            }));
        }
        found
    }

    /// Lets `span` of virtual time pass.
    pub fn run_for(&mut self, span: Span) {
        let end = self.world.now() + span;
        loop {
            let next = (0..self.streams.len()).min_by_key(|nth| self.streams[*nth].next_at);
            let Some(nth) = next.filter(|nth| self.streams[*nth].next_at <= end) else { return self.run_to(end) };
            let stream = self.streams[nth];
            self.run_to(stream.next_at);
            self.send(stream);
            self.streams[nth] = Stream { next_at: stream.next_at + stream.every, left: stream.left - 1, ..stream };
            self.streams.retain(|stream| stream.left > 0);
        }
    }

    /// Returns the time until all background traffic has been sent.
    pub(super) fn traffic_left(&self) -> Span {
        let left = |stream: &Stream| (stream.next_at + stream.every * stream.left).since(self.world.now());
        let asks = self.quiz.is_some() || self.streams.iter().any(|stream| stream.load == Load::Questions);
        self.streams.iter().map(left).max().unwrap_or(Span::ZERO) + if asks { PATIENCE } else { Span::ZERO }
    }

    /// Returns whether there is background traffic left, or keys of [`Stage::fill`] still have to spread.
    pub(super) fn is_busy(&self) -> bool {
        !self.streams.is_empty()
            || self.quiz.as_ref().is_some_and(Quiz::is_busy)
            || self.promises.as_ref().is_some_and(Promises::are_keys_under_way)
    }

    /// Lets time pass until `end`, and the programs that answer questions run.
    fn run_to(&mut self, end: Instant) {
        while let Some(at) = self.quiz.as_ref().map(|quiz| quiz.next_at).filter(|at| *at <= end) {
            self.run_nodes_to(at);
            self.quiz.iter_mut().for_each(|quiz| quiz.look(&mut self.world));
        }
        self.run_nodes_to(end);
    }

    fn run_nodes_to(&mut self, end: Instant) {
        match &mut self.promises {
            Some(promises) => promises.run_to(&mut self.world, end),
            None => self.world.run_for(end.since(self.world.now())),
        }
    }

    /// Sends the next rumor or write of a stream.
    fn send(&mut self, Stream { host, load, left, .. }: Stream) {
        let Some((_, node)) = self.world.running().find(|(running, _)| *running == host) else { return };
        let (is_alone, bytes) = (node.members_up() == 1, left.to_le_bytes());
        match load {
            Load::Rumors(class) => {
                let published =
                    self.world.publish(host, Publication { topic: Topic::new("swarm"), class, payload: &bytes });
                if is_alone && self.promises.is_some() {
                    let now = self.world.now();
                    let (checks, coverage) = &mut self.world.observer;
                    coverage.count("promise", Promise::LonePublisher.name());
                    if let Err(refusal @ Refusal::RumorsWait { .. }) = published {
                        checks.add(Promise::LonePublisher.broken(now, host, refusal));
                    }
                }
            }
            Load::Churn(chore) => self.churn.work(&mut self.world, host, chore, left == 1),
            Load::Questions => self.quiz.get_or_insert_with(|| Quiz::new(&self.world)).ask(&mut self.world, host),
            Load::Writes(class) | Load::ManyWrites(class) => {
                let key = if load == Load::Writes(class) { "busy".to_owned() } else { format!("busy{}", left % 64) };
                let write = Write { key: key.as_bytes(), value: Some(&bytes), class, durable: false, ttl: None };
                let _accepted = self.world.write(host, write);
            }
        }
    }
}

/// Returns this many voters, which have [`VOTER_TAG`]. Returns `None` for 0.
#[must_use]
pub fn tagged_voters(count: u32) -> Option<Voters> {
    Some(Voters::new(count)?.with_tag(VOTER_TAG.0, VOTER_TAG.1))
}
