//! Tests single decisions: which proposal follows from which members, and which rules are refused.

use core::time::Duration;

use bruit::wire::State::{self, Alive, Dead, Left, Suspect};
use bruit::{ConfigError, ConsensusGroup, Incarnation, Instant, NodeId, Span, Standing};
use bruit::{Proposal, ProposalOutcome, ProposalRules, Proposals};

/// Returns the id of the member with this number.
fn id(n: u64) -> NodeId {
    NodeId::from_u64(n)
}

fn ids(numbers: &[u64]) -> Vec<NodeId> {
    numbers.iter().copied().map(id).collect()
}

/// Rules with which a member is stable after 30 s and gone after 10 min.
fn proposals(voters: u32) -> Proposals {
    Proposals::new(&ProposalRules::new(voters)).expect("valid rules")
}

/// Calls [`Proposals::observe`] once a second for `seconds`, or until there is a proposal. Member 1 is the first in
/// `states`. Returns the proposal and the number of seconds after which it came.
fn watch(
    proposals: &mut Proposals,
    now: &mut Instant,
    seconds: u32,
    states: &[State],
    (voters, learners): (&[u64], &[u64]),
) -> Option<(Proposal, u32)> {
    let (voters, learners) = (ids(voters), ids(learners));
    let group = ConsensusGroup { voters: &voters, learners: &learners };
    (0..seconds).find_map(|second| {
        *now += Span::secs(1);
        let members = (1..).zip(states).map(|(n, state)| (id(n), *state, Incarnation::FIRST));
        proposals.observe(*now, Standing::Majority, members, group);
        Some((proposals.take()?, second))
    })
}

#[test]
fn each_situation_has_one_proposal() {
    let (add, remove) = (|n| Proposal::AddLearner { member: id(n) }, |n| Proposal::Remove { member: id(n) });
    let (promote, replace) =
        (|n| Proposal::Promote { member: id(n) }, |n, gone| Proposal::Replace { member: id(n), gone: id(gone) });
    type Case<'a> = (u32, &'a [State], (&'a [u64], &'a [u64]), Option<(Proposal, u32)>, &'a str);
    let cases: &[Case<'_>] = &[
        (3, &[Alive; 3], (&[1, 2, 3], &[]), None, "all are up"),
        (3, &[Alive; 4], (&[1, 2, 3], &[]), None, "a fourth member is not needed"),
        (3, &[Alive; 3], (&[1], &[]), Some((add(2), 30)), "too few voters"),
        (3, &[Alive; 3], (&[1], &[2]), Some((add(3), 30)), "one learner would make two voters, no better than one"),
        (3, &[Alive; 3], (&[1], &[2, 3]), Some((promote(2), 30)), "both learners are ready"),
        (3, &[Alive; 3], (&[1, 2], &[3]), Some((promote(3), 30)), "the last voter is missing"),
        (3, &[Alive, Alive, Suspect], (&[1, 2], &[3]), None, "the learner is suspected"),
        (2, &[Alive; 2], (&[1], &[2]), Some((promote(2), 30)), "two voters are declared"),
        (
            5,
            &[Alive, Alive, Dead, Alive, Alive],
            (&[1, 2, 3], &[4, 5]),
            Some((replace(4, 3), 600)),
            "grow when all are up",
        ),
        (3, &[Alive, Alive, Dead], (&[1, 2, 3], &[]), None, "nobody can take the place of the third"),
        (3, &[Alive, Alive, Dead, Alive], (&[1, 2, 3], &[]), Some((add(4), 600)), "first the new one"),
        (3, &[Alive, Alive, Left, Alive], (&[1, 2, 3], &[4]), Some((replace(4, 3), 600)), "then the old one"),
        (3, &[Alive, Alive], (&[1, 2, 3], &[4]), Some((remove(4), 600)), "forgotten members are down"),
        (3, &[Alive, Dead, Dead, Alive], (&[1, 2, 3], &[4]), None, "most voters are down"),
        (3, &[Alive, Dead, Alive, Alive], (&[1, 2, 3, 4], &[]), Some((remove(2), 600)), "more voters than declared"),
        (3, &[Alive; 4], (&[1, 2, 3, 4], &[]), None, "nobody who is up is removed"),
        (3, &[Alive], (&[], &[]), None, "there is no group yet"),
    ];
    for (voters, states, group, expected, why) in cases {
        let found = watch(&mut proposals(*voters), &mut Instant::ZERO.clone(), 700, states, *group);
        assert_eq!(found, *expected, "{why}");
    }
}

#[test]
fn next_proposal_waits_for_the_outcome() {
    let (mut proposals, mut now) = (proposals(3), Instant::ZERO);
    let members = [Alive; 3];
    let mut next = |proposals: &mut Proposals| watch(proposals, &mut now, 100, &members, (&[1], &[]));
    let first = Proposal::AddLearner { member: id(2) };
    assert_eq!(next(&mut proposals), Some((first, 30)));
    assert_eq!((next(&mut proposals), proposals.open()), (None, Some(first)), "the first is open");
    proposals.finish(ProposalOutcome::GivenUp);
    assert_eq!(proposals.take(), None, "the group may have changed");
    assert_eq!(next(&mut proposals), Some((first, 0)), "still needed");
    proposals.finish(ProposalOutcome::Refused);
    let second = Proposal::AddLearner { member: id(3) };
    assert_eq!(next(&mut proposals), Some((second, 0)), "another member");
    proposals.finish(ProposalOutcome::Refused);
    assert_eq!(next(&mut proposals), Some((first, 28)), "stable for the whole time again");
}

#[test]
fn each_failure_doubles_the_wait() {
    let (mut proposals, mut now) = (proposals(2), Instant::ZERO);
    let mut waits = Vec::new();
    watch(&mut proposals, &mut now, 1, &[Alive, Alive], (&[1], &[]));
    for _ in 0..7 {
        watch(&mut proposals, &mut now, 5, &[Alive, Dead], (&[1], &[]));
        let (_, after) = watch(&mut proposals, &mut now, 1_000, &[Alive, Alive], (&[1], &[])).expect("it is stable");
        proposals.finish(ProposalOutcome::GivenUp);
        waits.push(after);
    }
    assert_eq!(waits, [60, 120, 240, 480, 600, 60, 120], "forgotten after 600 s");
}

#[test]
fn failing_learners_do_not_block_others() {
    let (mut proposals, mut now) = (proposals(3), Instant::ZERO);
    let group: (&[u64], &[u64]) = (&[1, 2, 3], &[4]);
    let found = (0..100).find_map(|_| {
        let down = watch(&mut proposals, &mut now, 5, &[Alive, Alive, Dead, Dead, Alive], group);
        down.or_else(|| watch(&mut proposals, &mut now, 20, &[Alive, Alive, Dead, Alive, Alive], group))
    });
    assert_eq!(found.map(|(proposal, _)| proposal), Some(Proposal::AddLearner { member: id(5) }));
}

#[test]
fn pauses_of_the_caller_do_not_count_in_full() {
    let cases = [
        (29, 94, "7.5 s of the pause count, a quarter of the stability time"),
        (3_600, 600, "the voter may have been back meanwhile"),
    ];
    for (pause, expected, why) in cases {
        let (mut proposals, mut now) = (proposals(3), Instant::ZERO);
        let members = [Alive, Alive, Dead, Alive];
        assert_eq!(watch(&mut proposals, &mut now, 500, &members, (&[1, 2, 3], &[4])), None);
        now += Span::secs(pause);
        let after = watch(&mut proposals, &mut now, 700, &members, (&[1, 2, 3], &[4])).map(|(_, after)| after);
        assert_eq!(after, Some(expected), "{why}");
    }
}

#[test]
fn bad_rules_are_refused_with_the_numbers() {
    let rules = ProposalRules::new(3);
    let cases = [
        (ProposalRules { voters: 0, ..rules.clone() }, "voters is 0; it can be 1 to 1024"),
        (ProposalRules { members: 2, ..rules.clone() }, "voters is 3; it can be 1 to 2"),
        (ProposalRules { members: 0, ..rules.clone() }, "members is 0; it can be 1 to 1048576"),
        (
            ProposalRules { stable_for: Duration::from_millis(99), ..rules.clone() },
            "stable_for is 99ms; it can be 100ms to 1d",
        ),
        (
            ProposalRules { gone_for: Duration::from_secs(20), ..rules.clone() },
            "stable_for (30s) is above gone_for (20s); lower the first or raise the second",
        ),
    ];
    for (rules, message) in cases {
        let error: ConfigError = Proposals::new(&rules).expect_err(message);
        assert_eq!(error.to_string(), message);
    }
}

#[test]
fn members_of_the_group_find_room() {
    let rules = ProposalRules { members: 4, ..ProposalRules::new(3) };
    let mut proposals = Proposals::new(&rules).expect("valid rules");
    let (mut now, states) = (Instant::ZERO, [Alive; 8]);
    assert_eq!(watch(&mut proposals, &mut now, 5, &states, (&[1], &[])), None, "the first four are watched");
    // The group's last voter is down, so member 1 becomes a learner.
    let states = [Alive, Alive, Alive, Alive, Alive, Alive, Alive, Dead];
    let found = watch(&mut proposals, &mut now, 700, &states, (&[6, 7, 8], &[]));
    assert_eq!(found.map(|(proposal, _)| proposal), Some(Proposal::AddLearner { member: id(1) }));
}
