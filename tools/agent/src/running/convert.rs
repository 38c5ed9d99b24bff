//! Converts values and errors of the library into the forms that the agent's answers have.

use std::time::Duration;

use bruit::net::{CommandError, Links};
use bruit::{NodeId, Phase, Refusal};

use crate::protocol::view::{Fence, Link, Route, Zone};
use crate::terminal::failure::{Code, Failure};

/// Turns the error of a command that the node has refused into an error message with an exit code.
pub fn refused(error: CommandError) -> Failure {
    let code = match error {
        CommandError::Refused(
            Refusal::NotRunning
            | Refusal::UnknownMember
            | Refusal::StillAlive
            | Refusal::NotDeadYet
            | Refusal::NoneMissing
            | Refusal::SeatsNotLost
            | Refusal::NoVoterIsUp
            | Refusal::TooManySeeds { .. }
            | Refusal::NotJoined
            | Refusal::BehindFold
            | Refusal::PayloadTooLong { .. }
            | Refusal::RumorsWait { .. }
            | Refusal::TooManySubscribers { .. }
            | Refusal::TooManyWorkers { .. }
            | Refusal::TooManyTopics { .. }
            | Refusal::NotANumber
            | Refusal::TooManyAverages { .. }
            | Refusal::KeyLength { .. }
            | Refusal::ReservedKey
            | Refusal::BadLabel
            | Refusal::ValueTooLong { .. }
            | Refusal::NoSuchKey
            | Refusal::StateFull { .. }
            | Refusal::OtherRule { .. }
            | Refusal::CounterOverflow
            | Refusal::TooManyWatches { .. },
        ) => Code::Failed,
        CommandError::Refused(Refusal::NotReady) => Code::NotMet,
        CommandError::QueueFull
        | CommandError::TooManyRereads
        | CommandError::SurveyInUse
        | CommandError::Stranded
        | CommandError::NoAnswer
        | CommandError::Stopped => Code::Unreachable,
    };
    Failure::new(code, error)
}

/// Converts a duration to milliseconds.
pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the name of the phase that a node is in, such as `joining`.
pub const fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Idle => "idle",
        Phase::Joining => "joining",
        Phase::Joined => "joined",
        Phase::Leaving => "leaving",
        Phase::Left => "left",
    }
}

/// Returns the description of a zone.
pub fn zone(zone: bruit::internals::net::Zone) -> Zone {
    Zone {
        zone: zone.name,
        alive: zone.alive,
        suspect: zone.suspect,
        dead: zone.dead,
        unreachable: zone.unreachable,
        unreachable_ms: zone.unreachable_for.map(millis),
        through: zone.through.map(|name| name.to_string()),
        bridges: zone.bridges.iter().map(ToString::to_string).collect(),
        sent_datagrams: zone.traffic.sent_datagrams,
        sent_bytes: zone.traffic.sent_bytes,
        received_datagrams: zone.traffic.received_datagrams,
        received_bytes: zone.traffic.received_bytes,
    }
}

/// Returns the JSON document for a fence, which is valid while a majority of the voters answers this node.
pub fn fence(fence: bruit::net::Fence) -> Fence {
    let remaining = fence.remaining();
    // Round up, so that a valid fence has at least a millisecond left.
    Fence { valid: !remaining.is_zero(), remaining_ms: remaining.as_nanos().div_ceil(1_000_000) as u64 }
}

/// Returns what the node has measured on the way to a member.
pub fn route(links: &Links, member: NodeId) -> Route {
    let link = links.to.get(&member).map(|link| Link {
        loss: link.loss().map(|loss| (loss * 1e4).round() / 1e4),
        lossy: link.is_lossy(),
        rtt_us: link.round_trip.map(|rtt| rtt.as_micros()),
        sent_bytes_s: link.bytes_per_second,
        congested_ms: link.congested_ago.map(|ago| ago.as_millis()),
    });
    Route { link, left_behind_ms: links.left_behind.get(&member).copied().map(millis) }
}
