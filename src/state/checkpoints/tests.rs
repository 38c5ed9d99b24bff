//! Tests the rules of the votes one by one. `models/tests/folds` checks how they work together.

use super::votes::{Disk, Input, Output, Pledge, Process, Request, Tally, View, Vote, Votes};
use crate::bounded::{LogSlot, MemberSlot, marked};
use crate::state::installed::Installed;
use crate::state::manifest::{Checkpoint, Seal};
use crate::state::store::LogId;
use crate::types::{Instant, NodeId, Span};

const PEER: MemberSlot = MemberSlot::new(1);
const UP: &[u64] = &[1 << PEER.number()];
const ABSENT: NodeId = NodeId::from_u64(9);

/// One other member, with the id 1. All digests of logs are `logs`.
struct Facts {
    logs: u64,
    absent_since: Option<Instant>,
}

impl View for Facts {
    fn up(&self) -> &[u64] {
        UP
    }
    fn ids_below(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        [self.id_at(PEER)].into_iter().filter(move |other| *other < id)
    }
    fn id_at(&self, _: MemberSlot) -> NodeId {
        process(1).id
    }
    fn absent_before(&self, cutoff: Instant) -> Option<NodeId> {
        self.absent_since.is_some_and(|since| since <= cutoff).then_some(ABSENT)
    }
    fn members_digest(&self) -> u64 {
        0
    }
    fn versions_digest(&self, _: u32) -> Option<u64> {
        Some(self.logs)
    }
    fn logs_digest(&self, _: u32) -> Option<u64> {
        Some(self.logs)
    }
    fn totals_digest(&self, _: LogId) -> u64 {
        self.logs
    }
}

fn at(secs: u64) -> Instant {
    Instant::ZERO + Span::secs(secs)
}

fn id(era: u32, random: u32) -> LogId {
    LogId::of_checkpoint(era, 2, random)
}

fn process(boot: u32) -> Process {
    Process { id: NodeId::from_u64(boot.into()), boot }
}

fn input(secs: u64) -> Input<Facts> {
    let view = Facts { logs: 0, absent_since: None };
    Input { now: at(secs), settle_time: Span::secs(1), me: process(2), installed: None, disk: Disk::None, view }
}

fn request() -> Request {
    Request { proposal: id(5, 0), parent: None, number: 1, logs: 0, totals: 0, members: 0, waits_for: None }
}

/// Fires the timer, and asks all members. A new proposal gets the id `id(5, random)`.
fn round(votes: &mut Votes, input: &Input<Facts>, random: u32) -> Output {
    let output = votes.on_timer(input, Some(5), |era| id(era, random));
    votes.on_asked(None, input.settle_time, Span::ZERO);
    output
}

fn asks_peer(votes: &Votes) -> bool {
    votes.asked(UP).eq(UP.iter().copied())
}

/// Returns a leader whose peer has confirmed `id(5, 0)`.
fn confirmed_leader() -> Votes {
    let mut votes = Votes::new(2, at(0));
    assert!(round(&mut votes, &input(0), 0).store && asks_peer(&votes));
    assert_eq!(votes.on_vote(PEER, Vote { proposal: id(5, 1), waits_for: None }), Tally::Late);
    assert_eq!(votes.on_vote(PEER, Vote { proposal: id(5, 0), waits_for: None }), Tally::Complete);
    votes
}

#[test]
fn a_voter_needs_the_leaders_input() {
    let cases = [
        (request(), None, true, true, "all is the same"),
        (Request { logs: 1, ..request() }, None, true, false, "the logs differ"),
        (Request { totals: 1, ..request() }, None, true, false, "the totals differ"),
        (Request { members: 1, ..request() }, None, true, false, "the members differ"),
        (request(), Some(id(4, 0)), true, false, "the parent differs"),
        (Request { parent: Some(id(4, 0)), ..request() }, Some(id(4, 0)), true, true, "the parent is older"),
        (Request { parent: Some(id(5, 0)), ..request() }, Some(id(5, 0)), false, false, "the era is folded"),
    ];
    for (request, installed, ends_era, has_vote, reason) in cases {
        let output = Votes::new(2, at(0)).on_request(&Input { installed, ..input(0) }, process(1), &request);
        assert_eq!((output.end_era.is_some(), output.vote.is_some()), (ends_era, has_vote), "{reason}");
    }
}

#[test]
fn a_vote_waits_for_the_disk() {
    let mut votes = Votes::new(2, at(0));
    for (disk, stores, has_vote, reason) in [
        (Disk::Stored, true, false, "the snapshot is older than the pledge"),
        (Disk::Writing, false, false, "the pledge is being written"),
        (Disk::Stored, false, true, "the pledge is stored"),
        (Disk::None, false, true, "the disk has failed"),
    ] {
        let output = votes.on_request(&Input { disk, ..input(0) }, process(1), &request());
        assert_eq!((output.store, output.vote.is_some()), (stores, has_vote), "{reason}");
    }
}

#[test]
fn a_confirmed_proposal_is_made_unless_something_has_changed() {
    let cases = [
        (0, None, Disk::Stored, Some(id(5, 0)), None, "nothing has changed"),
        (0, None, Disk::Writing, None, None, "the leader's pledge is not stored"),
        (1, None, Disk::None, None, Some(id(5, 1)), "a further write has arrived"),
        (0, Some(at(2)), Disk::None, None, None, "a member went at the cutoff"),
        (0, Some(at(3)), Disk::None, Some(id(5, 0)), None, "a member went after the cutoff"),
    ];
    for (logs, absent_since, disk, made, proposed, reason) in cases {
        let output = round(&mut confirmed_leader(), &Input { disk, view: Facts { logs, absent_since }, ..input(2) }, 1);
        assert_eq!((output.make, output.end_era), (made, proposed), "{reason}");
    }
}

#[test]
fn a_new_process_votes_on_the_same_proposal() {
    let mut votes = confirmed_leader();
    assert!(!asks_peer(&votes));
    votes.on_member_change(Some(PEER));
    assert_eq!(round(&mut votes, &input(1), 1).make, None);
    assert_eq!((asks_peer(&votes), votes.request(None)), (true, Some(request())));
}

#[test]
fn a_proposal_is_repeated_twice_if_processes_end_without_a_vote() {
    let mut votes = Votes::new(2, at(0));
    round(&mut votes, &input(0), 0);
    let made = [0, 1, 2].map(|nth| {
        votes.on_member_change(Some(PEER));
        votes.on_vote(PEER, Vote { proposal: id(5, nth), waits_for: None });
        round(&mut votes, &input(1), nth + 1).make
    });
    assert_eq!(made, [None, None, Some(id(5, 2))]);
}

#[test]
fn a_leader_finds_the_silent_among_many_members() {
    /// All of 6,400 slots but the first have a member, whose id is its slot.
    struct Many([u64; 100]);
    impl View for Many {
        fn up(&self) -> &[u64] {
            &self.0
        }
        fn ids_below(&self, _: NodeId) -> impl Iterator<Item = NodeId> {
            core::iter::empty()
        }
        fn id_at(&self, slot: MemberSlot) -> NodeId {
            process(slot.number()).id
        }
        fn absent_before(&self, _: Instant) -> Option<NodeId> {
            None
        }
        fn members_digest(&self) -> u64 {
            0
        }
        fn versions_digest(&self, _: u32) -> Option<u64> {
            Some(0)
        }
        fn logs_digest(&self, _: u32) -> Option<u64> {
            Some(0)
        }
        fn totals_digest(&self, _: LogId) -> u64 {
            0
        }
    }
    let view = Many(core::array::from_fn(|nth| u64::MAX << u32::from(nth == 0)));
    let input =
        Input { now: at(0), settle_time: Span::secs(1), me: process(0), installed: None, disk: Disk::None, view };
    let round = |votes: &mut Votes| {
        let made = votes.on_timer(&input, Some(5), |era| id(era, 0)).make;
        votes.on_asked(None, input.settle_time, Span::ZERO);
        made
    };
    let (mut votes, vote) = (Votes::new(6_400, at(0)), Vote { proposal: id(5, 0), waits_for: None });
    let silent = [191, 6_399].map(MemberSlot::new);
    round(&mut votes);
    for slot in (1..6_400).map(MemberSlot::new).filter(|slot| !silent.contains(slot)) {
        assert_eq!(votes.on_vote(slot, vote), Tally::Recorded);
    }
    assert!((0..40).all(|_| round(&mut votes).is_none()));
    assert!(marked::<MemberSlot>(votes.asked(input.view.up())).eq(silent));
    assert_eq!(votes.waits_for(), Some(process(191).id));
    assert_eq!(silent.map(|slot| votes.on_vote(slot, vote)), [Tally::Recorded, Tally::Complete]);
    assert_eq!(round(&mut votes), Some(id(5, 0)));
}

#[test]
fn the_lower_id_keeps_the_lead() {
    for (rival, is_leading) in [(1, false), (3, true)] {
        let mut votes = confirmed_leader();
        votes.on_request(&input(1), process(rival), &Request { proposal: id(5, 1), ..request() });
        assert_eq!(votes.is_leading(), is_leading, "against {rival}");
    }
}

#[test]
fn a_return_resets_the_later_cutoffs() {
    for (since, cutoff) in [(2, None), (3, Some(at(2)))] {
        let mut votes = Votes::new(2, at(0));
        votes.on_request(&input(2), process(1), &request());
        votes.on_member_return(at(since));
        assert_eq!(votes.pledges()[0].cutoff, cutoff, "absent since {since}");
    }
}

#[test]
fn the_latest_pledges_of_three_leaders_stay() {
    let mut votes = Votes::new(2, at(0));
    let cases: [(u32, u32, u32, &[u32], &str); 7] = [
        (1, 1, 5, &[5], "it is the first"),
        (1, 1, 6, &[5], "the number is known"),
        (1, 2, 6, &[6], "a later number replaces it"),
        (2, 1, 3, &[6], "the installed checkpoint outranks it"),
        (2, 1, 7, &[6, 7], "it has another leader"),
        (3, 1, 8, &[6, 7, 8], "three fit"),
        (4, 1, 9, &[7, 8, 9], "the oldest goes"),
    ];
    for (leader, number, era, eras, reason) in cases {
        votes.inherit(Pledge { proposal: id(era, 0), leader, number, cutoff: None, is_checked: false }, Some(id(4, 0)));
        assert!(votes.pledges().iter().map(|pledge| pledge.proposal.era()).eq(eras.iter().copied()), "{reason}");
    }
    votes.on_installed(id(8, 0));
    assert!(votes.pledges().iter().map(|pledge| pledge.proposal.era()).eq([8, 9]));
}

#[test]
fn only_a_higher_checkpoint_is_awaited() {
    let (mut installed, seal) =
        (Installed::default(), Seal { parent: None, lines: 0, named_lines: 0, lines_in_entry: 1 });
    installed.set(Checkpoint { id: id(5, 1), log: LogSlot::FIRST, seal });
    for (log, is_closed, is_awaited, reason) in [
        (id(5, 0), true, false, "a rival that loses"),
        (id(5, 1), true, false, "the installed one"),
        (id(5, 2), true, true, "a rival that wins"),
        (id(6, 0), false, true, "a later era"),
    ] {
        assert_eq!((installed.closes(log), installed.awaits(log)), (is_closed, is_awaited), "{reason}");
    }
}
