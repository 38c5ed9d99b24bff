//! Shows random views of the members to [`bruit::Proposals`], and checks each proposal against the recorded views. The
//! checks are tested with planted bugs.

use core::time::Duration;

use bruit::internals::Rng;
use bruit::wire::State;
use bruit::{ConsensusGroup, Incarnation, Instant, NodeId, Span, Standing};
use bruit::{Proposal, ProposalOutcome, ProposalRules, Proposals};

use crate::common::allocations::counted;

const MEMBERS: usize = 7;
const VOTERS: u32 = 3;
const STABLE: Span = Span::secs(5);
const GONE: Span = Span::secs(20);

/// A bug that a test plants to see whether the checks find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// Members count as stable too early.
    Hasty,
    /// Members count as gone too early.
    Impatient,
    /// The node never notices that it is in the minority.
    NeverInMinority,
    /// The next proposal does not wait for the outcome of the last one.
    TwoAtOnce,
    /// The group gets fewer voters than declared.
    TooFewVoters,
}

/// The members as the node saw them at one moment. Members that were not in the list are `None`.
struct View {
    at: Instant,
    members: [Option<(State, Incarnation)>; MEMBERS],
    majority: bool,
}

/// The number of proposals of each kind.
#[derive(Debug, Default)]
struct Made {
    added: u32,
    promoted: u32,
    replaced: u32,
    removed: u32,
}

fn id(member: usize) -> NodeId {
    NodeId::from_u64(member as u64)
}

struct Run {
    rng: Rng,
    bug: Bug,
    proposals: Proposals,
    views: Vec<View>,
    members: [(State, Incarnation); MEMBERS],
    listed: [bool; MEMBERS],
    standing: Standing,
    voters: Vec<NodeId>,
    learners: Vec<NodeId>,
    open: bool,
    made: Made,
}

impl Run {
    fn new(seed: u64, bug: Bug) -> Self {
        let rules = ProposalRules {
            voters: if bug == Bug::TooFewVoters { VOTERS - 1 } else { VOTERS },
            stable_for: Duration::from(if bug == Bug::Hasty { STABLE / 2 } else { STABLE }),
            gone_for: Duration::from(if bug == Bug::Impatient { GONE / 2 } else { GONE }),
            members: MEMBERS as u32,
        };
        let mut rng = Rng::from_seed(seed);
        let founders = 1 + rng.below(4) as usize;
        Self {
            rng,
            bug,
            proposals: Proposals::new(&rules).expect("valid rules"),
            views: Vec::new(),
            members: [(State::Alive, Incarnation::FIRST); MEMBERS],
            listed: [true; MEMBERS],
            standing: Standing::Majority,
            voters: (0..founders).map(id).collect(),
            learners: Vec::new(),
            open: false,
            made: Made::default(),
        }
    }

    /// Changes a random member, or the standing of the node.
    fn change(&mut self) {
        let member = self.rng.below(MEMBERS as u32) as usize;
        let (_, incarnation) = self.members[member];
        let next_life = incarnation.next_life().expect("far from the end");
        self.listed[member] = true;
        match self.rng.below(9) {
            0 | 1 => self.members[member].0 = State::Dead,
            2 => self.members[member].0 = State::Left,
            3 => self.members[member].0 = State::Suspect,
            4 | 5 => self.members[member] = (State::Alive, next_life),
            6 => self.members[member] = (State::Alive, incarnation.above().expect("far from the end")),
            // The member was up and failed again, and the node did not look in the meantime.
            7 => self.members[member] = (State::Dead, next_life),
            _ => self.listed[member] = false,
        }
        let standings = [Standing::Majority, Standing::Majority, Standing::Undeclared, Standing::Minority];
        self.standing = standings[self.rng.below(4) as usize];
    }

    /// Shows the present members to the node. Checks the proposal that follows, if there is one.
    fn look(&mut self, at: Instant) -> Result<(), String> {
        let standing = if self.bug == Bug::NeverInMinority { Standing::Majority } else { self.standing };
        let members: [_; MEMBERS] = std::array::from_fn(|n| self.listed[n].then_some(self.members[n]));
        let listed = members.iter().enumerate();
        let listed = listed.filter_map(|(n, member)| member.map(|(state, incarnation)| (id(n), state, incarnation)));
        let group = ConsensusGroup { voters: &self.voters, learners: &self.learners };
        let proposals = &mut self.proposals;
        let (spent, proposal) = counted(|| {
            proposals.observe(at, standing, listed, group);
            proposals.take()
        });
        if spent.allocations > 0 {
            return Err(format!("{spent:?}"));
        }
        let up = self.voters.iter().filter(|id| members[id.as_u64() as usize].is_some_and(|(s, _)| s.is_up()));
        let majority = self.standing != Standing::Minority && up.count() * 2 > self.voters.len();
        self.views.push(View { at, members, majority });
        let Some(proposal) = proposal else { return Ok(()) };
        self.check(proposal).map_err(|why| format!("{proposal:?}, but {why}"))?;
        self.open = true;
        if self.bug == Bug::TwoAtOnce {
            self.proposals.finish(ProposalOutcome::GivenUp);
        }
        Ok(())
    }

    fn check(&mut self, proposal: Proposal) -> Result<(), &'static str> {
        let must = |holds: bool, otherwise| if holds { Ok(()) } else { Err(otherwise) };
        must(!self.open, "the last proposal is still open")?;
        must(self.views.last().is_some_and(|view| view.majority), "the node sees no majority")?;
        let (voters, learners) = (&self.voters, &self.learners);
        let is_learner = |id| must(learners.contains(&id), "this is no learner");
        match proposal {
            Proposal::AddLearner { member } => {
                self.made.added += 1;
                must(!voters.contains(&member) && !learners.contains(&member), "this is a member already")?;
                must(self.was_stable(member), "the new member is not stable")
            }
            Proposal::Promote { member } => {
                self.made.promoted += 1;
                is_learner(member)?;
                must(voters.len() < VOTERS as usize, "there are enough voters")?;
                must(self.was_stable(member), "the learner is not stable")
            }
            Proposal::Replace { member, gone } => {
                self.made.replaced += 1;
                is_learner(member)?;
                must(voters.contains(&gone), "the old member is no voter")?;
                must(self.was_stable(member), "the learner is not stable")?;
                must(self.was_gone(gone), "the voter is not gone")
            }
            Proposal::Remove { member } => {
                self.made.removed += 1;
                must(learners.contains(&member) || voters.len() > VOTERS as usize, "too few voters would be left")?;
                must(self.was_gone(member), "the member is not gone")
            }
        }
    }

    /// Whether a member was up without any change for the whole stability time.
    fn was_stable(&self, member: NodeId) -> bool {
        let now = self.views.last().expect("just seen");
        let of = |view: &View| view.members[member.as_u64() as usize];
        let same = self.views.iter().rev().take_while(|view| of(view) == of(now));
        let since = same.last().expect("the last one").at;
        of(now).is_some_and(|(state, _)| state == State::Alive) && now.at.since(since) >= STABLE
    }

    /// Whether a member was down for the whole time after which it counts as gone, and this node saw a majority.
    fn was_gone(&self, member: NodeId) -> bool {
        let now = self.views.last().expect("just seen").at;
        let (_, last) = self.members[member.as_u64() as usize];
        let (mut since, mut in_majority) = (now, true);
        for view in self.views.iter().rev() {
            let down = match view.members[member.as_u64() as usize] {
                Some((state, incarnation)) => !state.is_up() && incarnation == last,
                None => true,
            };
            if !down || !in_majority {
                break;
            }
            (since, in_majority) = (view.at, view.majority);
        }
        now.since(since) >= GONE
    }

    /// Tells the outcome of the open proposal. If the proposal was carried out, changes the group.
    fn finish(&mut self) {
        let outcomes = [ProposalOutcome::CarriedOut, ProposalOutcome::Refused, ProposalOutcome::GivenUp];
        let outcome = outcomes[(self.rng.below(6) as usize).saturating_sub(3)];
        if let (Some(proposal), ProposalOutcome::CarriedOut) = (self.proposals.open(), outcome) {
            super::group::apply(proposal, &mut self.voters, &mut self.learners);
        }
        self.proposals.finish(outcome);
        self.open = false;
    }

    fn play(&mut self) -> Result<(), String> {
        let mut now = Instant::ZERO;
        for _ in 0..60 {
            if self.rng.below(2) == 0 {
                self.change();
            }
            // Sometimes nobody looks for a while.
            if self.rng.below(8) == 0 {
                now += Span::secs(self.rng.below(60).into());
            }
            for _ in 0..self.rng.below(25) {
                now += Span::millis(500 + u64::from(self.rng.below(1_000)));
                self.look(now)?;
                if self.open && self.rng.below(4) == 0 {
                    self.finish();
                }
            }
        }
        Ok(())
    }
}

/// Returns the first error that the checks find in many random runs, and the number of proposals.
fn find(bug: Bug) -> (Option<String>, Made) {
    let mut made = Made::default();
    for seed in 0..2_000 {
        let mut run = Run::new(seed, bug);
        if let Err(error) = run.play() {
            return (Some(format!("seed {seed}: {error}")), made);
        }
        made.added += run.made.added;
        made.promoted += run.made.promoted;
        made.replaced += run.made.replaced;
        made.removed += run.made.removed;
    }
    (None, made)
}

#[test]
fn proposals_follow_from_what_was_seen() {
    let (error, made) = find(Bug::None);
    assert_eq!(error, None);
    println!("{made:?}");
    assert!([made.added, made.promoted, made.replaced, made.removed].iter().all(|count| *count > 100), "{made:?}");
}

#[test]
fn planted_bugs_are_found() {
    let cases = [
        (Bug::Hasty, "is not stable"),
        (Bug::Impatient, "is not gone"),
        (Bug::NeverInMinority, "the voter is not gone"),
        (Bug::TwoAtOnce, "still open"),
        (Bug::TooFewVoters, "too few voters would be left"),
    ];
    for (bug, expected) in cases {
        let (error, _) = find(bug);
        assert!(error.as_ref().is_some_and(|error| error.contains(expected)), "{bug:?}: {error:?}");
    }
}
