//! Judges the test of who hears whom.

use bruit_agent::protocol::examination::{Examination, TestedLinks};
use bruit_agent::terminal::output::count;

use super::Check;

const CHECK: &str = "links";
/// The most findings that get a line.
const FINDINGS_MAX: usize = 6;

/// Returns a line for each fault, or one that says how many links work.
pub fn checks(found: &Examination) -> Vec<Check> {
    match &found.links {
        Some(links) if links.findings.is_empty() => vec![without_fault(links, found.others + 1)],
        Some(links) => faults(links),
        None if found.skipped.is_some() => vec![Check::skipped(CHECK, "the links were not tested", found)],
        None => vec![Check::warning(
            CHECK,
            "the test of the links has not ended in time".to_owned(),
            "It is slow if many datagrams are lost. Run `bruit doctor --timeout 6s`",
        )],
    }
}

fn faults(links: &TestedLinks) -> Vec<Check> {
    // The links of a member that is suspected or dead fail anyway, and the check `members` judges that.
    let (check, advice): (fn(_, _, _) -> _, _) = if links.broken > 0 {
        (Check::critical, "Check the firewalls and routes between them, for UDP in both directions")
    } else {
        (
            Check::warning,
            "If these members run, check their load, and the network and firewalls on the way, for UDP in both directions",
        )
    };
    let rest = links.findings.len().saturating_sub(FINDINGS_MAX);
    let more = (rest > 0).then(|| format!("and {}, which --json lists", count(rest, "further fault")));
    links.findings.iter().take(FINDINGS_MAX).cloned().chain(more).map(|text| check(CHECK, text, advice)).collect()
}

/// Says how many links work, among the sample of a cluster in which `up` members are up.
fn without_fault(&TestedLinks { members, working, .. }: &TestedLinks, up: u32) -> Check {
    let all = members * members.saturating_sub(1);
    let between = if members < up { format!("{members} of {up} members") } else { count(members, "member") };
    if working == all {
        return Check::ok(CHECK, format!("all {all} links between {between} work"));
    }
    let text = format!("{working} of {all} links between {between} work; the others could not be tested");
    Check::untested(CHECK, text, "A link can be tested if an agent at one of its ends answers")
}
