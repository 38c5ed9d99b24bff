//! Finds members that have no zone, in a cluster whose other members have one.

use bruit_agent::protocol::status::Status;
use bruit_agent::terminal::output::named;

use super::Check;

/// Returns a warning if only some of the members that are up have a zone.
pub fn check(status: &Status) -> Option<Check> {
    let up = || status.members.iter().filter(|member| matches!(member.state.as_str(), "alive" | "suspect"));
    let without: Vec<String> = up().filter(|member| member.zone.is_empty()).map(|member| member.name.clone()).collect();
    (!without.is_empty() && without.len() < up().count()).then(|| {
        Check::warning(
            "zones",
            format!("other members have zones, but these have none: {}", named(&without)),
            "Start them with --zone. Owners of keys are spread over zones, so these may get far more than their share",
        )
    })
}
