//! The world around the real [`Agreement`]: hosts, their disks, a network, restarts and resignations.
//!
//! A voter without a folder never restarts: its next process is another voter, as on the host [`NAMESAKE`](crate::network::NAMESAKE).

use arrayvec::ArrayVec;
use stateright::{Model, Property};

use crate::network::{Hosts, Message, Packed, seat};
use crate::promises;
use crate::seats::agreement::{Agreement, Received, Restraints, quorum_until};
use crate::seats::seating::{Seat, Seating};
use crate::types::Instant;

/// The expiry of all votes. The clock stands still before it.
const LATER: Instant = Instant::from_nanos(1);
/// The random half of the first ballot number. Later ones lie above or below all earlier ones.
const FIRST_DRAW: u8 = 8;
/// The sender of a seating whose real sender is forgotten.
const NOBODY: u8 = 7;

/// The bounds and the assumptions of one search.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    pub hosts: Hosts,
    /// The hosts that have seats at the start, which all hosts know. Without any, they are a new cluster.
    pub seated: Hosts,
    pub with_folders: Hosts,
    /// The least and the most seats that a leader may propose.
    pub sizes: [usize; 2],
    pub ballots: u8,
    /// How often hosts with folders restart, and how many of the others resign.
    pub restarts: u8,
    pub resignations: usize,
    pub has_releases: bool,
    /// Whether the network forgets who has sent a seating, unless it names an open ballot. That merges many states. The
    /// searches without it check that such a seating is never counted.
    pub forgets_senders: bool,
    pub flaw: Option<Flaw>,
}

/// A wrong input to the machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// All leaders draw the same random number.
    SameDraws,
    /// A vote counts whichever seating it names.
    AnyVoteCounts,
    /// A voter does not tell the agreement of its votes for releases.
    HidesReleases,
    /// An answer does not wait for the disk.
    AnswersBeforeStoring,
    /// A voter restarts from a backup of its first folder, under the same id.
    KeepsIdOfBackup,
    /// A vote counts for the seat of its sender's name.
    VotesCountByName,
    /// A leader does not wait until the votes of a voter that has resigned have expired.
    HeedsResignationsAtOnce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The host begins a ballot, and gives up its last one.
    Lead {
        draw: u8,
        wanted: Option<Hosts>,
    },
    /// The timer of a leader fires.
    Retry {
        wanted: Option<Hosts>,
    },
    Receive {
        message: Message,
        wanted: Option<Hosts>,
    },
    /// The present seating reaches the disk.
    Store,
    Restart,
    Resign,
    VoteForRelease,
    EndRelease,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Host {
    number: u8,
    pub agreement: Agreement,
    /// The seating in the folder, if there is one.
    stored: Option<Packed>,
    pub has_resigned: bool,
    /// The epoch in which the host has voted for a release, while that vote counts. A later process waits as long.
    pub release: Option<u8>,
}

impl Host {
    fn seating(&self) -> Packed {
        Packed::new(self.agreement.seating())
    }

    fn is_stored(&self) -> bool {
        self.stored.is_none_or(|stored| stored == self.seating())
    }
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Cluster {
    pub hosts: Vec<Host>,
    /// Sorted. No seating is ever removed.
    pub network: Vec<Message>,
    ballots: u8,
    pub restarts: u8,
}

impl Cluster {
    pub fn those(&self, is_in: impl Fn(&Host) -> bool) -> Hosts {
        self.hosts.iter().filter(|host| is_in(host)).map(|host| host.number).collect()
    }

    fn forget_senders(&mut self) {
        let leaders = self.hosts.iter().filter(|host| host.agreement.is_leading());
        let open: ArrayVec<u8, 8> = leaders.map(|leader| leader.seating().promised).collect();
        for message in self.network.iter_mut().filter(|it| !it.resigns && !open.contains(&it.seating.promised)) {
            (message.from, message.is_binding) = (NOBODY, false);
        }
        self.network.sort_unstable();
        self.network.dedup();
    }
}

impl Design {
    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    fn restraints(&self, cluster: &Cluster, host: &Host) -> Restraints {
        let releasing = cluster.those(|other| other.release.is_some());
        Restraints {
            me: seat(host.number),
            is_stored: host.is_stored() || self.has(Flaw::AnswersBeforeStoring),
            is_bound_by_a_release: host.release.is_some() && !self.has(Flaw::HidesReleases),
            heeds_resignations: host.seating().resigned.0 & releasing.0 == 0 || self.has(Flaw::HeedsResignationsAtOnce),
        }
    }

    /// Whether a vote that `voter` gives now counts for a member that holds `seating`. It names a seating that the member
    /// must have held.
    pub fn vote_counts(&self, voter: &Host, seating: &Seating) -> bool {
        let theirs = voter.agreement.seating();
        let is_known = !seating.is_foreign_to(theirs) && seating.merged(theirs) == *seating;
        !voter.has_resigned && (is_known || self.has(Flaw::AnyVoteCounts))
    }

    /// Whether the votes of `voters` give a fence to a member that holds `seating`.
    pub fn is_quorum(&self, seating: &Seating, voters: Hosts) -> bool {
        let counts = |asked: Seat, voter: Seat| {
            asked.is_held_by(voter) || self.has(Flaw::VotesCountByName) && asked.member == voter.member
        };
        quorum_until(seating, |asked| voters.iter().any(|voter| counts(asked, seat(voter))).then_some(LATER)) == LATER
    }

    /// Returns the section `seating` that a host would send now.
    fn message(&self, cluster: &Cluster, host: &Host) -> Message {
        let is_binding = host.agreement.is_binding(self.restraints(cluster, host));
        Message { seating: host.seating(), from: host.number, is_binding, resigns: host.has_resigned }
    }

    fn first_seating(&self) -> Seating {
        if self.seated.len() > 0 { Seating::first(0, self.seated.seats()) } else { Seating::default() }
    }

    fn start(&self) -> Cluster {
        let mut agreement = Agreement::default();
        agreement.restore(&self.first_seating());
        let seating = Packed::new(agreement.seating());
        let host = |number| {
            let stored = self.with_folders.has(number).then_some(seating);
            Host { number, agreement: agreement.clone(), stored, has_resigned: false, release: None }
        };
        let network = vec![Message { seating, from: NOBODY, is_binding: false, resigns: false }];
        Cluster { hosts: self.hosts.iter().map(host).collect(), network, ballots: 0, restarts: 0 }
    }

    /// Returns the lists that a host may want in its next step. They matter only if it may come to propose one.
    fn wishes(&self, host: &Host, is_leading: bool) -> Vec<Option<Hosts>> {
        if !is_leading || host.agreement.seating().has_proposal() {
            return vec![None];
        }
        let is_wanted = |list: &Hosts| {
            (self.sizes[0]..=self.sizes[1]).contains(&list.len())
                && list.seats().is_sorted_by(|a, b| a.member < b.member)
        };
        self.hosts.subsets().filter(is_wanted).map(Some).collect()
    }

    fn steps(&self, cluster: &Cluster, host: &Host, mut add: impl FnMut(Step)) {
        let (agreement, seating) = (&host.agreement, host.agreement.seating());
        if host.release.is_some() {
            add(Step::EndRelease);
        }
        if host.has_resigned {
            return;
        }
        for wanted in self.wishes(host, agreement.is_leading()) {
            let others = cluster.network.iter().filter(|message| message.from != host.number);
            others.for_each(|&message| add(Step::Receive { message, wanted }));
            if agreement.is_leading() {
                add(Step::Retry { wanted });
            }
        }
        // Unless the hosts differ, it does not matter which one leads the first ballot.
        let are_alike = self.with_folders.len() == 0 || self.with_folders == self.hosts;
        let has_turn = cluster.ballots < self.ballots && (cluster.ballots > 0 || host.number == 0 || !are_alike);
        if has_turn && (seating.has(seat(host.number)) || !seating.has_seats()) {
            self.ballots_to_lead(cluster, host, &mut add);
        }
        if !host.is_stored() {
            add(Step::Store);
        }
        if host.stored.is_some() && cluster.restarts < self.restarts {
            add(Step::Restart);
        }
        if host.stored.is_none() && cluster.those(|other| other.has_resigned).len() < self.resignations {
            add(Step::Resign);
        }
        if self.has_releases && host.release.is_none() && agreement.may_release() {
            add(Step::VoteForRelease);
        }
    }

    fn ballots_to_lead(&self, cluster: &Cluster, host: &Host, add: &mut impl FnMut(Step)) {
        let own = host.seating();
        let has_rival = cluster
            .network
            .iter()
            .any(|other| other.seating.epoch == own.epoch && other.seating.promised > own.promised);
        let step = if self.has(Flaw::SameDraws) { 0 } else { cluster.ballots };
        for wanted in self.wishes(host, true) {
            add(Step::Lead { draw: FIRST_DRAW + step, wanted });
            // The draw matters only beside a ballot that the leader has not heard of.
            if has_rival {
                add(Step::Lead { draw: FIRST_DRAW - step, wanted });
            }
        }
    }

    /// Calls the machine of one host, in the order of `src/fences/reseating.rs`.
    fn run(&self, cluster: &Cluster, mut host: Host, step: Step) -> Host {
        match step {
            Step::Lead { draw, wanted } => {
                host.agreement.lead(draw.into());
                self.advance(cluster, &mut host, wanted);
            }
            Step::Retry { wanted } => self.advance(cluster, &mut host, wanted),
            Step::Receive { message: Message { seating, from, is_binding, resigns }, wanted } => {
                let received = Received { from: seat(from), is_binding, resigns, seating: &seating.unpack() };
                if host.agreement.on_seating(received).has_agreed {
                    self.advance(cluster, &mut host, wanted);
                }
            }
            Step::Store => host.stored = Some(host.seating()),
            Step::Restart => {
                let stored = host.stored.filter(|_| !self.has(Flaw::KeepsIdOfBackup));
                host.agreement = Agreement::default();
                host.agreement.restore(&stored.map_or_else(|| self.first_seating(), Packed::unpack));
                host.stored = Some(host.seating());
            }
            Step::Resign => {
                host.agreement.end_ballot();
                host.has_resigned = true;
            }
            Step::VoteForRelease => host.release = Some(host.seating().epoch),
            Step::EndRelease => host.release = None,
        }
        host
    }

    fn advance(&self, cluster: &Cluster, host: &mut Host, wanted: Option<Hosts>) {
        let wanted = wanted.map(Hosts::seats);
        while host.agreement.is_leading()
            && host.agreement.advance(self.restraints(cluster, host), wanted.as_ref()).is_some()
        {}
    }

    /// Returns the cluster after a step of the host `me`, or `None` if the step changes nothing.
    fn after(&self, cluster: &Cluster, me: u8, step: Step) -> Option<Cluster> {
        let at = cluster.hosts.iter().position(|host| host.number == me)?;
        let host = self.run(cluster, cluster.hosts[at].clone(), step);
        if host == cluster.hosts[at] {
            return None;
        }
        let (mut next, message) = (cluster.clone(), self.message(cluster, &host));
        let has_ended = cluster.hosts[at].has_resigned;
        next.hosts[at] = host;
        if let (Err(at), false) = (next.network.binary_search(&message), has_ended) {
            next.network.insert(at, message);
        }
        next.ballots += u8::from(matches!(step, Step::Lead { .. }));
        next.restarts += u8::from(step == Step::Restart);
        if self.forgets_senders {
            next.forget_senders();
        }
        Some(next)
    }
}

/// All histories of a design.
pub struct Search(pub Design);

impl Model for Search {
    type State = Cluster;
    /// A host, and its step.
    type Action = (u8, Step);

    fn init_states(&self) -> Vec<Cluster> {
        vec![self.0.start()]
    }

    fn actions(&self, cluster: &Cluster, actions: &mut Vec<Self::Action>) {
        for host in &cluster.hosts {
            self.0.steps(cluster, host, |step| actions.push((host.number, step)));
        }
    }

    fn next_state(&self, cluster: &Cluster, (me, step): Self::Action) -> Option<Cluster> {
        self.0.after(cluster, me, step)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        promises::all()
    }
}
