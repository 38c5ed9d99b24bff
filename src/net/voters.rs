//! Carries other voters from a handle to the event loop, and the count of the voters back.

use core::fmt;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use super::error::CommandError;
use super::handle::Handle;
use super::shared::Request;
use crate::node::Node;
use crate::time::Instant;
use crate::voters::{SeenVoters, Voters, VotersError};

/// Other voters for a node. The handle frees this memory, since it keeps a reference until it has the answer.
#[derive(Debug)]
pub(super) struct NewVoters {
    voters: Voters,
    refused: OnceLock<VotersError>,
}

impl NewVoters {
    /// Hands the voters to the node, and stores the reason if the node refuses them.
    pub(super) fn hand_to(&self, node: &mut Node, now: Instant) {
        if let Err(error) = node.set_voters(now, &self.voters) {
            // This cannot fail, because the request is carried out only once.
            let _ = self.refused.set(error);
        }
    }
}

/// The bits for each of the three numbers in a [`VoterCount`].
const BITS: u32 = 21;
const COUNT_MAX: u32 = (1 << BITS) - 1;

/// The node's latest count of the voters, in one word so that its numbers belong together. 0 stands for none.
#[derive(Debug, Default)]
pub(super) struct VoterCount(AtomicU64);

impl VoterCount {
    pub(super) fn store(&self, node: &Node) {
        if let Some(SeenVoters { declared, up, known }) = node.seen_voters() {
            let word =
                [declared, up, known].into_iter().fold(0, |word, n| (word << BITS) | u64::from(n.min(COUNT_MAX)));
            self.0.store(word, Relaxed);
        }
    }

    fn load(&self) -> Option<SeenVoters> {
        let word = self.0.load(Relaxed);
        let [declared, up, known] = [2, 1, 0].map(|nth| (word >> (nth * BITS)) as u32 & COUNT_MAX);
        (word != 0).then_some(SeenVoters { declared, up, known })
    }
}

impl Handle {
    /// Returns how many voters there are, and how many of them the node sees; see [`Node::seen_voters`]. `None` if its
    /// parameters declare no voters. Takes no lock.
    #[must_use]
    pub fn seen_voters(&self) -> Option<SeenVoters> {
        self.0.shared.vitals.voters.load()
    }

    /// Declares another number or tag of the voters while the node runs; see [`Node::set_voters`].
    ///
    /// # Errors
    /// When the node refuses the voters, or the event loop does not accept or answer the request.
    pub fn set_voters(&self, voters: Voters) -> Result<(), SetVotersError> {
        let new = Arc::new(NewVoters { voters, refused: OnceLock::new() });
        self.ask(Request::SetVoters(Arc::clone(&new))).map_err(SetVotersError::Command)?;
        new.refused.get().map_or(Ok(()), |error| Err(SetVotersError::Voters(*error)))
    }
}

/// The reason why a node did not take other voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SetVotersError {
    /// The node has refused the voters, and has kept the former ones.
    Voters(VotersError),
    /// The event loop of the node did not accept or answer the request.
    Command(CommandError),
}

impl fmt::Display for SetVotersError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voters(error) => error.fmt(f),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for SetVotersError {}
