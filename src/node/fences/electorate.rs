//! Finds the voters among the members, and the number of them that makes a majority.

use crate::config::Params;
use crate::membership::Tags;
use crate::node::members::Members;
use crate::voters::SeenVoters;
use crate::wire::State;

/// The members that vote on fences, as this node knows them. A fence is the proof that a member belongs to the
/// majority.
#[derive(Debug)]
pub(super) struct Electorate {
    /// The slots of the voters that are up.
    up: Vec<u32>,
    /// The highest number of voters that were up at the same time. It keeps the majority from shrinking when dead
    /// voters are forgotten.
    most_up: u32,
    /// The result of the last count of the voters; `None` until they are counted.
    seen: Option<SeenVoters>,
    /// Whether members have changed since the voters were last counted.
    is_outdated: bool,
}

impl Electorate {
    pub fn new(members: usize) -> Self {
        Self { up: Vec::with_capacity(members), most_up: 0, seen: None, is_outdated: true }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<u32>()
    }

    /// Notes that a member has changed, so that the next call of [`Electorate::update`] counts the voters again.
    pub const fn note_member_change(&mut self) {
        self.is_outdated = true;
    }

    /// Counts the voters again if members have changed.
    pub fn update(&mut self, params: &Params, members: &Members) {
        let Some(fence) = params.fence.as_ref().filter(|_| self.is_outdated) else { return };
        self.is_outdated = false;
        self.up.clear();
        let mut known = 0;
        for slot in members.table.slots() {
            let state = members.shown_state(slot);
            if state == State::Left || !fence.voters.include(Tags::new(members.table.texts(slot).2)) {
                continue;
            }
            known += 1;
            if state.is_up() {
                self.up.push(slot);
            }
        }
        let up = self.up.len() as u32;
        self.most_up = self.most_up.max(up);
        self.seen = Some(SeenVoters { declared: fence.voters.count(), up, known: self.most_up.max(known) });
    }

    /// Returns the slots of the voters that are up.
    pub fn up(&self) -> &[u32] {
        &self.up
    }

    /// Returns the number of votes that make a majority. Until the voters are counted, returns a number that the votes
    /// cannot reach.
    pub fn majority(&self) -> u32 {
        self.seen.map_or(u32::MAX, |seen| seen.majority())
    }

    /// Returns the declared number of voters, and how many of them this node saw at the last count.
    #[cfg(all(feature = "net", feature = "tracing"))]
    pub const fn seen(&self) -> Option<SeenVoters> {
        self.seen
    }
}
