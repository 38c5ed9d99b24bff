//! Judges the wall clocks of the members that have answered.

use std::time::Duration;

use bruit_agent::protocol::examination::{Clock, Examination};
use bruit_agent::terminal::output::{count, named};

use super::Check;

const CHECK: &str = "clock";
const ADVICE: &str = "Synchronize the clocks there and here, for example with NTP. They decide which value wins under the \
                      rule latest, and how long an agent with a data folder was down";

/// Returns a line for the clocks that are ahead and one for those that are behind, or else says that all agree.
pub fn checks(found: &Examination) -> Vec<Check> {
    let (Some(clocks), Some(settings)) = (&found.clocks, &found.settings) else {
        return vec![Check::skipped(CHECK, "the clocks of the members were not compared", found)];
    };
    if !clocks.is_empty() {
        let (ahead, behind): (Vec<_>, Vec<_>) = clocks.iter().partition(|clock| clock.ahead_ms > 0);
        return [of_group(&ahead, "ahead of"), of_group(&behind, "behind")].into_iter().flatten().collect();
    }
    vec![match settings.asked.saturating_sub(settings.silent.len() as u32) {
        0 => Check::untested(CHECK, "no member has told its clock".to_owned(), ""),
        told => Check::ok(CHECK, format!("the clocks of {} agree with this agent's", count(told, "other member"))),
    }]
}

fn of_group(clocks: &[&Clock], direction: &str) -> Option<Check> {
    let most = rounded(clocks.iter().map(|clock| clock.ahead_ms.unsigned_abs()).max()?);
    let names = named(&clocks.iter().map(|clock| clock.member.clone()).collect::<Vec<_>>());
    let subject =
        if clocks.len() == 1 { format!("clock of {names} is") } else { format!("clocks of {names} are up to") };
    Some(Check::warning(CHECK, format!("the {subject} {most} {direction} this agent's"), ADVICE))
}

/// Rounds to seconds, and from ten minutes on to minutes.
fn rounded(ms: u64) -> humantime::FormattedDuration {
    let unit = if ms < 600_000 { 1_000 } else { 60_000 };
    humantime::format_duration(Duration::from_millis(ms.saturating_add(unit / 2) / unit * unit))
}

#[cfg(test)]
mod tests {
    use bruit_agent::protocol::examination::Comparison;

    use super::*;

    #[test]
    fn clocks_are_grouped_by_direction() {
        let clocks = [("a", -7_199_990), ("b", 1_400), ("c", -3_000)];
        let clocks = clocks.map(|(member, ahead_ms)| Clock { member: member.to_owned(), ahead_ms }).to_vec();
        let found =
            Examination { clocks: Some(clocks), settings: Some(Comparison::default()), ..Examination::default() };
        let texts: Vec<String> = checks(&found).into_iter().map(|check| check.text).collect();
        assert_eq!(
            texts,
            ["the clock of b is 1s ahead of this agent's", "the clocks of a, c are up to 2h behind this agent's"]
        );
    }
}
