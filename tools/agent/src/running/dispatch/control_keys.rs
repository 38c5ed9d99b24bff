//! Acts on the control key that the agent watches for itself. Other agents write it to announce a departure.

use bruit::StateRef;

use crate::protocol::load::REPLY_KEY;
use crate::running::membership::departures;
use crate::running::shared::Shared;

/// The number of watches that the agent reserves in addition to `limits.watches`: that of the control key, and one
/// for the replies of older agents in a load test.
pub const OWN_WATCHES: u32 = 2;

/// Returns the prefixes that the agent watches.
pub fn prefixes() -> Vec<Vec<u8>> {
    vec![departures::KEY.into()]
}

/// Whether a prefix is one of the [`OWN_WATCHES`], so that it does not count towards `limits.watches`.
pub fn is_own(prefix: &[u8]) -> bool {
    [departures::KEY, REPLY_KEY].iter().any(|own| own.as_bytes() == prefix)
}

/// Handles the change of a key. Does nothing if it is not the control key.
pub fn on_change(shared: &Shared, changed: &StateRef) {
    if changed.key.as_bytes() == departures::KEY.as_bytes() {
        catch_up(shared);
    }
}

/// Acts on the values that the key has now. The agent must call this whenever it may have missed changes: after it
/// has begun to watch the key, and after the node has reported lost changes.
pub fn catch_up(shared: &Shared) {
    departures::refresh(&shared.departures, &shared.cx);
}
