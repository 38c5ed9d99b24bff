//! Explains in sentences whether any parameters meet the demands of the user, such as `--detect-within 20s`, and which
//! demand is the hardest to meet.

use std::time::Duration;

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{bytes, three_digits};
use bruit_sim::plan::{Answer, Binding, Demand, Milestone};

use super::text::{seconds, small};

/// A time limit that the user demands, and the time that the plan reaches.
struct TimeLimit {
    /// The event that must happen within the limit, as the beginning of a sentence.
    event: String,
    limit_s: f64,
    reached_s: f64,
}

fn time_limits(demand: &Demand, answer: &Answer) -> Vec<TimeLimit> {
    let members = match demand.coverage {
        1.0 => "all members".to_owned(),
        share => format!("{} % of the living members", percent(share)),
    };
    let detect = demand.detect.zip(answer.detected).map(|(detect, reached_s)| TimeLimit {
        event: match detect.milestone {
            Milestone::Suspected => "a member suspects a silent host".to_owned(),
            Milestone::Dead => "a member declares a silent host dead".to_owned(),
            Milestone::Known => format!("{members} know that a silent host is dead"),
        },
        limit_s: detect.within.as_secs_f64(),
        reached_s,
    });
    let know = demand.know_within.zip(answer.known).map(|(within, reached_s)| TimeLimit {
        event: format!("an update is known to {members}"),
        limit_s: within.as_secs_f64(),
        reached_s,
    });
    detect.into_iter().chain(know).collect()
}

/// Returns the text for a demand that can be met: the times that the recommended parameters reach, their cost, and the
/// reason why cheaper parameters do not suffice.
pub fn met(demand: &Demand, answer: &Answer) -> String {
    let cases = percent(demand.confidence);
    let mut text = String::new();
    for TimeLimit { event, limit_s, reached_s } in time_limits(demand, answer) {
        text += &format!(
            "{event} within {} in {cases} of 100 cases (demanded: {})\n",
            time_or_never(reached_s),
            seconds(limit_s)
        );
    }
    let time_of = |time: Option<Duration>| time.map_or_else(String::new, |t| seconds(t.as_secs_f64()));
    let too_slow = |time: String| format!("the limit is the time of {time}: cheaper parameters are too slow");
    let binding = match answer.binding {
        Binding::DetectWithin => too_slow(time_of(demand.detect.map(|d| d.within))),
        Binding::KnowWithin => too_slow(time_of(demand.know_within)),
        Binding::FalsePositives => format!(
            "the limit is {} false suspicions per node and hour: cheaper parameters cause more",
            small(demand.false_positives_max.unwrap_or(f64::INFINITY))
        ),
        Binding::Bytes | Binding::PauseToForgive(_) | Binding::Nothing => {
            "nothing limits the choice: the cheapest parameters meet the demand".to_owned()
        }
    };
    let average = match answer.news.bytes {
        0.0 => String::new(),
        _ => format!("; {} on average", three_digits(answer.traffic().bytes)),
    };
    text + &format!(
        "  with {}:\n  {} B/s per node when quiet, {} while updates spread, {} B per update{average}\n  {binding}\n",
        parameters(answer),
        three_digits(answer.quiet.bytes),
        three_digits(answer.busy().bytes),
        three_digits(answer.piece.bytes),
    )
}

fn parameters(answer: &Answer) -> String {
    let config = &answer.watch.config;
    format!(
        "a probe every {}, {}, gossip to {} every {}",
        seconds(config.probe_interval.as_secs_f64()),
        count(config.helpers, "helper"),
        count(config.fanout, "peer"),
        seconds(config.gossip_interval.as_secs_f64()),
    )
}

fn count(n: u32, what: &str) -> String {
    format!("{n} {what}{}", if n == 1 { "" } else { "s" })
}

/// Formats a time, or `never` if it is infinite.
fn time_or_never(s: f64) -> String {
    if s.is_finite() { seconds(s) } else { "never".to_owned() }
}

fn percent(share: f64) -> String {
    let text = format!("{:.6}", share * 100.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns the failure for a demand of the user, such as `--detect-within 1s`, that no parameters can meet. It has the
/// reason, and the nearest result that is possible.
pub fn not_met(demand: &Demand, answer: &Answer) -> Failure {
    let (reason, advice) = reason_and_advice(demand, answer);
    let limits = time_limits(demand, answer);
    let demanded: Vec<_> = limits.iter().map(|l| format!("{} within {}", l.event, seconds(l.limit_s))).collect();
    let reached: Vec<_> = limits.iter().map(|l| time_or_never(l.reached_s)).collect();
    let cause = format!(
        "{} in {} of 100 cases: {reason};\n  the nearest possible result: {} with {}, at {}/s per node while updates \
         spread",
        demanded.join(", and "),
        percent(demand.confidence),
        reached.join(" and "),
        parameters(answer),
        bytes(answer.busy().bytes as u64),
    );
    Failure::new(Code::NotMet, cause).advise(advice)
}

/// Rounds a number up to two significant digits.
fn rounded_up(x: f64) -> String {
    let digit = 10_f64.powf(x.log10().floor() - 1.0);
    format!("{:.1e}", (x / digit).ceil() * digit)
}

/// Returns why no parameters meet the demand, and what the user can do.
fn reason_and_advice(demand: &Demand, answer: &Answer) -> (String, String) {
    let accused_max = demand.false_positives_max.unwrap_or(f64::INFINITY);
    let pause = seconds(answer.watch.config.pause_to_forgive.as_secs_f64());
    let allowed = demand.bytes_max.map(|max| bytes(max as u64)).unwrap_or_default();
    match answer.binding {
        Binding::PauseToForgive(Some(longest)) => (
            format!(
                "no parameters are fast enough, because a suspicion alone lasts {}, of which {pause} are for pauses of \
                 a process",
                seconds(answer.detection.suspicion_min()),
            ),
            format!("lower --pause-to-forgive to {}, or allow more time", humantime::format_duration(longest)),
        ),
        Binding::PauseToForgive(None) => (
            format!(
                "no parameters are fast enough while pauses of {pause} are forgiven, and with shorter pauses none keep the \
                 other limits"
            ),
            "lower --pause-to-forgive and raise the other limits, or allow more time".to_owned(),
        ),
        // Even the parameters that come nearest to the demand send more than `--max-bytes-per-node` allows. So a longer
        // time limit would not help.
        Binding::Bytes if demand.bytes_max.is_some_and(|max| answer.busy().bytes > max) => (
            format!("no parameters cost as little as {allowed}/s per node"),
            format!("raise --max-bytes-per-node to at least {}", answer.busy().bytes.ceil()),
        ),
        Binding::Bytes => (
            format!("to be fast enough, probes and gossip rounds would take more than {allowed}/s per node"),
            "raise --max-bytes-per-node, or allow more time".to_owned(),
        ),
        Binding::FalsePositives if answer.false_positives > accused_max => (
            format!("no parameters cause as few as {} false suspicions per node and hour", small(accused_max)),
            format!("raise --max-false-positives to at least {}", rounded_up(answer.false_positives)),
        ),
        Binding::FalsePositives => (
            format!(
                "all parameters that are fast enough cause more than {} false suspicions per node and hour",
                small(accused_max)
            ),
            "raise --max-false-positives, or allow more time".to_owned(),
        ),
        Binding::DetectWithin | Binding::KnowWithin | Binding::Nothing => {
            ("no parameters are fast enough, at any cost".to_owned(), "allow more time".to_owned())
        }
    }
}
