//! Acts on the control keys, which the agent watches for itself. Other agents write them to begin a load test, to
//! announce a departure, to change the encryption keys of the cluster, and to ask for settings.

use std::sync::Arc;

use bruit::StateRef;

use super::super::examine::{self, QUESTION_KEY};
use super::super::{Shared, departures, load};
use crate::keyring::WANTED;
use crate::load::RUN_KEY;

/// Returns the prefixes of the keys. If clients need more watches than the limit allows, the agent gives up these
/// prefixes, starting with the last.
///
/// Only an agent with a key file watches the prefix for encryption keys.
pub fn prefixes(shared: &Shared) -> Vec<Vec<u8>> {
    let all = [RUN_KEY, departures::KEY, WANTED, QUESTION_KEY];
    all.iter().filter(|key| **key != WANTED || shared.sealing().is_some()).map(|key| key.as_bytes().to_vec()).collect()
}

/// Handles the change of a key. Does nothing if it is not a control key.
pub fn on_change(shared: &Arc<Shared>, changed: &StateRef) {
    let key = changed.key.as_bytes();
    if key == RUN_KEY.as_bytes() && !changed.shared {
        load::on_change(shared, Some(changed.owner));
    } else if key == QUESTION_KEY.as_bytes() && !changed.shared {
        examine::on_question(shared, changed.owner);
    } else if key == departures::KEY.as_bytes() {
        departures::look(shared, &shared.log);
    } else if key.starts_with(WANTED.as_bytes()) {
        shared.following.wake(false);
    }
}

/// Acts on the values that the keys have now. The agent must call this whenever it may have missed changes: after it
/// has begun to watch a key, and after the node has reported lost changes.
pub fn catch_up(shared: &Arc<Shared>) {
    load::on_change(shared, None);
    departures::look(shared, &shared.log);
    shared.following.wake(false);
    // If the event loop does not answer, the askers report that this agent has not replied.
    let questions = shared.handle.values(QUESTION_KEY.as_bytes()).unwrap_or_default();
    for question in questions.iter().filter(|value| value.key == QUESTION_KEY.as_bytes() && !value.shared) {
        examine::on_question(shared, question.owner);
    }
}
