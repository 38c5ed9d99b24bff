//! Acts on the control keys, which the agent watches for itself. Other agents write them to begin a load test, to
//! announce a departure, to change the encryption keys of the cluster, and to ask for settings.

use bruit::StateRef;

use crate::protocol::keyring::WANTED;
use crate::protocol::load::{REPLY_KEY, RUN_KEY};
use crate::running::examine::{self, QUESTION_KEY};
use crate::running::load;
use crate::running::membership::departures;
use crate::running::shared::Shared;

/// The prefixes of the keys.
const PREFIXES: &[&str] = &[RUN_KEY, departures::KEY, WANTED, QUESTION_KEY];

/// The number of watches that the agent reserves in addition to `limits.watches`: those of the control keys, and one
/// for the replies in a load test.
pub const OWN_WATCHES: u32 = PREFIXES.len() as u32 + 1;

/// Returns the prefixes that the agent watches. Only an agent with a key file watches the one for encryption keys.
pub fn prefixes(has_keys: bool) -> Vec<Vec<u8>> {
    PREFIXES.iter().filter(|key| **key != WANTED || has_keys).map(|key| key.as_bytes().to_vec()).collect()
}

/// Whether a prefix is one of the [`OWN_WATCHES`], so that it does not count towards `limits.watches`.
pub fn is_own(prefix: &[u8]) -> bool {
    PREFIXES.iter().chain([&REPLY_KEY]).any(|own| own.as_bytes() == prefix)
}

/// Handles the change of a key. Does nothing if it is not a control key.
pub fn on_change(shared: &Shared, changed: &StateRef) {
    let key = changed.key.as_bytes();
    if key == RUN_KEY.as_bytes() && !changed.shared {
        load::on_change(&shared.loads, Some(changed.owner));
    } else if key == QUESTION_KEY.as_bytes() && !changed.shared {
        examine::on_question(&shared.examiner, changed.owner);
    } else if key == departures::KEY.as_bytes() {
        departures::refresh(&shared.departures, &shared.cx);
    } else if key.starts_with(WANTED.as_bytes()) {
        shared.following.wake(false);
    }
}

/// Acts on the values that the keys have now. The agent must call this whenever it may have missed changes: after it
/// has begun to watch a key, and after the node has reported lost changes.
pub fn catch_up(shared: &Shared) {
    load::on_change(&shared.loads, None);
    departures::refresh(&shared.departures, &shared.cx);
    shared.following.wake(false);
    // If the event loop does not answer, the askers report that this agent has not replied.
    let questions = shared.cx.handle.values(QUESTION_KEY.as_bytes()).unwrap_or_default();
    for question in questions.iter().filter(|value| value.key == QUESTION_KEY.as_bytes() && !value.shared) {
        examine::on_question(&shared.examiner, question.owner);
    }
}
