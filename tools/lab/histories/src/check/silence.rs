//! Checks that a node has no timer after it has left the cluster. With a timer it could go on probing and accusing
//! members, and members that receive its datagrams would consider it alive.

use bruit::{Instant, Phase};

/// Returns an error message if a node has left the cluster but still has a timer.
pub(super) fn broken(phase: Phase, timeout: Option<Instant>) -> Option<String> {
    (phase == Phase::Left && timeout.is_some()).then(|| "has left, but still has a timer".to_owned())
}
