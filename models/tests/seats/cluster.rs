//! The world around the real [`Agreement`]: hosts, a network, restarts, and the votes that inform a process.

use arrayvec::ArrayVec;
use stateright::{Model, Property};

use crate::network::{Hosts, Message, Packed, id};
use crate::promises;
use crate::seats::agreement::{Agreement, Received, Voting};
use crate::seats::majority::{ReceivedVote, quorum_until, until};
use crate::seats::seating::{Seating, majority_of};
use crate::types::Instant;

/// The clock stands still at `NOW`, and shows `LATER` only to a ballot that is to end.
const NOW: Instant = Instant::ZERO;
const LATER: Instant = Instant::from_nanos(1);
/// The random half of the first ballot number. Later ones lie above or below all earlier ones.
pub const FIRST_DRAW: u8 = 8;
/// The sender of a seating whose real sender is forgotten.
const NOBODY: u8 = u8::MAX;

/// The bounds and the assumptions of one search.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    pub hosts: u8,
    /// Whether all hosts begin informed and with a seat. Otherwise they are a new cluster.
    pub is_seated: bool,
    /// The least and the most seats that a leader may propose.
    pub sizes: [usize; 2],
    pub ballots: u8,
    pub restarts: u8,
    /// Whether a host may restart with any seating that it has held. It may always restart without one.
    pub has_folders: bool,
    pub has_releases: bool,
    /// Whether votes of processes that are not informed count, as in the engine. The proof by seats assumes that they do not.
    pub has_plain_votes: bool,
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
    /// A restarted process is informed at once.
    InformedAtStart,
    /// A process is informed by votes from before the end of its wait.
    InformedDuringWait,
    /// Each host takes itself for the only voter.
    CountsOneVoter,
    /// A vote counts whichever seating it names.
    AnyVoteCounts,
    /// A voter does not tell the agreement of its votes for releases.
    HidesReleases,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The host begins a ballot, after its last one has ended.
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
    Restart {
        folder: Option<Packed>,
    },
    /// The wait after the start ends. The ballots and votes from before the start have ended by then.
    EndWait,
    /// A process that is not informed gets a vote for its fence.
    CountVote {
        voter: u8,
    },
    VoteForRelease,
    EndRelease,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub struct Host {
    pub agreement: Agreement,
    /// During the wait after a start: the hosts that still lead a ballot from before it.
    waits_for: Option<Hosts>,
    /// The voters whose votes this process has counted on its way to being informed, and the informed ones among them.
    voters: Hosts,
    informed_voters: Hosts,
    /// The epoch in which the host has voted for a release, while that vote counts.
    pub release: Option<u8>,
}

impl Host {
    fn new(waits_for: Option<Hosts>) -> Self {
        let none = Hosts::default();
        Self { agreement: Agreement::new(), waits_for, voters: none, informed_voters: none, release: None }
    }

    pub const fn may_vote(&self) -> bool {
        self.waits_for.is_none()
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
        (0..).zip(&self.hosts).filter(|(_, host)| is_in(host)).map(|(me, _)| me).collect()
    }

    fn forget_senders(&mut self) {
        let leaders = self.hosts.iter().map(|host| &host.agreement).filter(|agreement| agreement.is_leading());
        let open: ArrayVec<u8, 8> = leaders.map(|leader| Packed::new(leader.seating()).promised).collect();
        for message in self.network.iter_mut().filter(|message| !open.contains(&message.seating.promised)) {
            (message.from, message.is_binding) = (NOBODY, false);
        }
        self.network.dedup();
    }
}

impl Design {
    fn all(&self) -> Hosts {
        (0..self.hosts).collect()
    }

    /// Returns the number of voters. All hosts know each other.
    fn counted(&self) -> usize {
        if self.flaw == Some(Flaw::CountsOneVoter) { 1 } else { self.hosts.into() }
    }

    fn voting(&self, host: &Host) -> Option<Voting> {
        let is_bound_by_a_release = host.release.is_some() && self.flaw != Some(Flaw::HidesReleases);
        Some(Voting { may_vote: host.may_vote(), is_bound_by_a_release })
    }

    /// Whether a vote that `voter` gives now counts for a member that holds `seating`. An informed vote names a seating
    /// that the member must have held. A plain vote brings its seating along, unless that is void.
    pub fn vote_counts(&self, voter: &Host, seating: &Seating) -> bool {
        let theirs = voter.agreement.seating();
        let is_known = || seating.merged(theirs) == *seating || self.flaw == Some(Flaw::AnyVoteCounts);
        let is_informed = voter.agreement.is_informed();
        voter.may_vote()
            && if is_informed { is_known() } else { self.has_plain_votes && (theirs.is_void || is_known()) }
    }

    /// Whether the votes of `voters` give a fence to a member that holds `seating`.
    pub fn is_quorum(&self, seating: &Seating, voters: Hosts, informed: Hosts) -> bool {
        let vote = |voter| ReceivedVote { voter: id(voter), until: LATER, is_informed: informed.has(voter) };
        let votes: ArrayVec<_, 8> = voters.iter().map(vote).collect();
        NOW < quorum_until(seating, &votes, until(votes.iter(), majority_of(self.counted())))
    }

    /// Returns the section `seating` that a host would send now.
    pub fn message(&self, from: u8, host: &Host) -> Message {
        let is_binding = host.agreement.is_binding(self.voting(host));
        Message { seating: Packed::new(host.agreement.seating()), from, is_binding }
    }

    pub fn start(&self) -> Cluster {
        let mut host = Host::new(None);
        if self.is_seated {
            host.agreement.restore(&Seating::new(1, false, self.all().seats()));
            host.agreement.note_fence();
        }
        let network = (0..self.hosts).map(|me| self.message(me, &host)).collect();
        Cluster { hosts: vec![host; self.hosts.into()], network, ballots: 0, restarts: 0 }
    }

    /// Returns the lists that a host may want in its next step. They matter only if it may come to propose one.
    fn wishes(&self, host: &Host, is_leading: bool) -> Vec<Option<Hosts>> {
        let seating = host.agreement.seating();
        if !is_leading || seating.has_proposal() {
            return vec![None];
        }
        let is_wanted = |list: &Hosts| (self.sizes[0]..=self.sizes[1]).contains(&list.len());
        self.all().subsets().filter(is_wanted).map(Some).collect()
    }

    fn steps(&self, cluster: &Cluster, me: u8, mut add: impl FnMut(Step)) {
        let host = &cluster.hosts[usize::from(me)];
        let (agreement, seating) = (&host.agreement, host.agreement.seating());
        for wanted in self.wishes(host, agreement.is_leading()) {
            let others = cluster.network.iter().filter(|message| message.from != me);
            others.for_each(|&message| add(Step::Receive { message, wanted }));
            if agreement.is_leading() {
                add(Step::Retry { wanted });
            }
        }
        // All hosts are alike until the first ballot, so the first host leads it.
        let has_turn = cluster.ballots < self.ballots && (cluster.ballots > 0 || me == 0);
        let is_able = agreement.is_informed() && host.may_vote();
        if has_turn && is_able && seating.is_decider(id(me), true) {
            self.ballots_to_lead(cluster, host, &mut add);
        }
        if cluster.restarts < self.restarts {
            add(Step::Restart { folder: None });
            let stored =
                cluster.network.iter().filter(|message| self.has_folders && [me, NOBODY].contains(&message.from));
            stored.for_each(|message| add(Step::Restart { folder: Some(message.seating) }));
        }
        if !agreement.is_informed() && (host.may_vote() || self.flaw == Some(Flaw::InformedDuringWait)) {
            cluster
                .those(|voter| self.vote_counts(voter, seating))
                .iter()
                .for_each(|voter| add(Step::CountVote { voter }));
        }
        if !host.may_vote() {
            add(Step::EndWait);
        } else if host.release.is_some() {
            add(Step::EndRelease);
        } else if self.has_releases && is_able && agreement.may_release() {
            add(Step::VoteForRelease);
        }
    }

    fn ballots_to_lead(&self, cluster: &Cluster, host: &Host, add: &mut impl FnMut(Step)) {
        let own = Packed::new(host.agreement.seating());
        let has_rival = cluster
            .network
            .iter()
            .any(|other| other.seating.epoch == own.epoch && other.seating.promised > own.promised);
        let step = if self.flaw == Some(Flaw::SameDraws) { 0 } else { cluster.ballots };
        for wanted in self.wishes(host, true) {
            add(Step::Lead { draw: FIRST_DRAW + step, wanted });
            // The draw matters only beside a ballot that the leader has not heard of.
            if has_rival {
                add(Step::Lead { draw: FIRST_DRAW - step, wanted });
            }
        }
    }

    /// Calls the machine of one host, in the order of `src/fences/reseating.rs`.
    fn run(&self, cluster: &Cluster, me: u8, step: Step) -> Host {
        let mut host = cluster.hosts[usize::from(me)].clone();
        match step {
            Step::Lead { draw, wanted } => {
                host.agreement.end_lost_ballot(LATER);
                host.agreement.lead(draw.into(), LATER);
                self.advance(me, &mut host, wanted);
            }
            Step::Retry { wanted } => self.advance(me, &mut host, wanted),
            Step::Receive { message: Message { seating, from, is_binding }, wanted } => {
                let seating = &seating.unpack();
                let received = Received { from: id(from), is_voter: true, is_binding, asks: false, seating };
                if host.agreement.on_seating(NOW, received).has_agreed {
                    self.advance(me, &mut host, wanted);
                }
            }
            Step::Restart { folder } => {
                host = Host {
                    release: host.release,
                    ..Host::new(Some(cluster.those(|host| host.agreement.is_leading())))
                };
                if let Some(stored) = folder {
                    host.agreement.restore(&stored.unpack());
                }
                if self.flaw == Some(Flaw::InformedAtStart) {
                    host.agreement.note_fence();
                }
            }
            Step::EndWait => (host.waits_for, host.release) = (None, None),
            Step::CountVote { voter } => {
                host.voters.set(voter, true);
                host.informed_voters.set(voter, cluster.hosts[usize::from(voter)].agreement.is_informed());
                if self.is_quorum(host.agreement.seating(), host.voters, host.informed_voters) {
                    host.agreement.note_fence();
                    (host.voters, host.informed_voters) = Default::default();
                }
            }
            Step::VoteForRelease => host.release = Some(host.agreement.seating().epoch as u8),
            Step::EndRelease => host.release = None,
        }
        host
    }

    fn advance(&self, me: u8, host: &mut Host, wanted: Option<Hosts>) {
        let (voting, wanted) = (self.voting(host), wanted.map(Hosts::seats));
        while host.agreement.advance(id(me), voting, self.counted(), wanted.as_ref()).is_some() {}
    }

    /// Returns the cluster after a step of the host `me`, or `None` if the step changes nothing.
    pub fn after(&self, cluster: &Cluster, me: u8, step: Step) -> Option<Cluster> {
        let (former, host) = (&cluster.hosts[usize::from(me)], self.run(cluster, me, step));
        if host == *former {
            return None;
        }
        let (mut next, message) = (cluster.clone(), self.message(me, &host));
        next.hosts[usize::from(me)] = host;
        if let Err(at) = next.network.binary_search(&message) {
            next.network.insert(at, message);
        }
        if step == Step::EndWait {
            for leader in former.waits_for.unwrap_or_default().iter() {
                next.hosts[usize::from(leader)].agreement.end_lost_ballot(LATER);
            }
        }
        let is_new_ballot = matches!(step, Step::Lead { .. });
        next.ballots += u8::from(is_new_ballot);
        next.restarts += u8::from(matches!(step, Step::Restart { .. }));
        let mut still_leading = next.those(|host| host.agreement.is_leading());
        if is_new_ballot {
            still_leading.set(me, false);
        }
        for leaders in next.hosts.iter_mut().filter_map(|host| host.waits_for.as_mut()) {
            leaders.0 &= still_leading.0;
        }
        if self.forgets_senders {
            next.forget_senders();
        }
        Some(next)
    }
}

/// A design, and the state from which it is searched.
pub struct Search {
    pub design: Design,
    pub start: Cluster,
}

impl Model for Search {
    type State = Cluster;
    /// A host, and its step.
    type Action = (u8, Step);

    fn init_states(&self) -> Vec<Cluster> {
        vec![self.start.clone()]
    }

    fn actions(&self, cluster: &Cluster, actions: &mut Vec<Self::Action>) {
        for me in 0..self.design.hosts {
            self.design.steps(cluster, me, |step| actions.push((me, step)));
        }
    }

    fn next_state(&self, cluster: &Cluster, (me, step): Self::Action) -> Option<Cluster> {
        self.design.after(cluster, me, step)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        promises::all()
    }
}
