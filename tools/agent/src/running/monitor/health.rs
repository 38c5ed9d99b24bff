//! Decides whether the agent is healthy and ready, for load balancers and orchestrators.

use std::time::Duration;

use bruit::{Phase, Standing};

use super::snapshot::STILL_AFTER;
use crate::running::shared::Shared;

/// Checks that the event loop runs.
///
/// # Errors
/// The reason, as text for people.
pub fn healthy(shared: &Shared) -> Result<(), String> {
    runs(shared.cx.handle.info().since_last_round)
}

/// Checks that the last round of the event loop was not too long ago.
fn runs(since_last_round: Duration) -> Result<(), String> {
    if since_last_round < STILL_AFTER {
        return Ok(());
    }
    let seconds = since_last_round.as_secs_f64();
    Err(format!("the event loop has not run for {seconds:.1} s; it is stuck, or gets no processor time"))
}

/// Checks that the agent is a member of a cluster, holds its keys, and has not announced its departure. If its
/// configuration declares voters, the agent must also see a majority of them.
///
/// # Errors
/// The reason, as text for people.
pub fn ready(shared: &Shared) -> Result<(), String> {
    healthy(shared)?;
    if let Some(key) = shared.cx.handle.missing_key() {
        return Err(format!("the agent is locked out: the other members encrypt with the key {key}, which it lacks"));
    }
    let why = match shared.cx.handle.info().phase {
        Phase::Joined if shared.cx.handle.own_view().me().is_leaving() => Some("the agent will leave the cluster soon"),
        Phase::Joined if shared.cx.handle.is_ready() => None,
        Phase::Joined => Some("the agent is a member, but does not know yet whether it holds all keys of its cluster"),
        Phase::Idle | Phase::Joining => Some("the agent is still joining; no member has admitted it yet"),
        Phase::Leaving => Some("the agent is leaving the cluster"),
        Phase::Left => Some("the agent has left the cluster"),
    };
    if let Some(why) = why {
        return Err(why.to_owned());
    }
    match shared.standings.seen(&shared.cx.handle) {
        Some(seen) if seen.standing() == Standing::Minority => Err(format!(
            "the agent is in the minority: it sees {} of {} voters",
            seen.up,
            seen.known.max(seen.declared)
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_stands_still_is_not_healthy() {
        assert_eq!(runs(Duration::from_millis(4_999)), Ok(()));
        let why = runs(Duration::from_millis(12_300)).expect_err("it is stuck");
        assert!(why.contains("has not run for 12.3 s"), "{why}");
    }
}
