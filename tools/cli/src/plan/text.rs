//! Formats a plan for people: first the answer, then the cost, then the assumptions.

use bruit_agent::terminal::output::{Cell, DIM, Paint, Table, bytes, three_digits};
use bruit_sim::plan::Milestone;
use bruit_sim::plan::cost::{self, Traffic, UDP_MAX};
use libm::pow;

use super::figures::{Figures, Times};
use super::inputs::{Inputs, Timing};
use std::time::Duration;

/// The smallest share that is printed as 100 %, because printed percentages are rounded.
const SHOWN_AS_ALL: f64 = 0.999_95;

/// Formats the number of rounds until enough nodes know an update, or returns `-` if that never happens.
pub fn rounds(x: Option<f64>, timing: Timing) -> String {
    match (x, timing) {
        (None, Timing::Rounds | Timing::Event) => "-".to_owned(),
        (Some(x), Timing::Rounds) => format!("{x:.0}"),
        (Some(x), Timing::Event) => format!("{x:.1}"),
    }
}

/// Formats a time in seconds, or returns `-` if there is none.
pub fn time(x: Option<f64>) -> String {
    x.map_or_else(|| "-".to_owned(), seconds)
}

/// Returns the whole text that `bruit plan` prints.
pub fn plan(inputs: &Inputs, figures: &Figures, paint: Paint) -> String {
    let parts = [
        headline(inputs, figures),
        spread(inputs, figures).render(paint),
        coverage(inputs, figures).render(paint),
        detection(figures).render(paint),
        too_slow_for_fast_suspicion(inputs, figures),
        traffic(inputs, figures).render(paint),
        payload(inputs, figures),
        assumptions(inputs, figures, paint),
    ];
    parts.iter().filter(|part| !part.is_empty()).cloned().collect::<Vec<_>>().join("\n")
}

fn headline(inputs: &Inputs, figures: &Figures) -> String {
    let all = figures.spread.rounds[2];
    let in_time = figures.spread.seconds[2];
    let unit = inputs.timing.unit();
    let (mid, late) = (rounds(all.p50, inputs.timing), rounds(all.p99, inputs.timing));
    match all.p99 {
        Some(_) => format!(
            "All {} living members know after {mid} {unit} (p50) or {late} (p99): {} or {}.\n",
            figures.members,
            time(in_time.p50),
            time(in_time.p99)
        ),
        None => format!(
            "The {} living members do not all know within {} {unit}.\n",
            figures.members,
            bruit_sim::plan::ROUNDS_MAX
        ),
    }
}

fn spread(inputs: &Inputs, figures: &Figures) -> Table {
    let title = match inputs.timing {
        Timing::Rounds => "rounds, all at once, until",
        Timing::Event => "intervals, each in its own phase, until",
    };
    let mut table = Table::new(&[title, ">p50", ">p99", ">mean", ">time p50", ">time p99"]);
    let names = ["99 % know", "99.9 % know", "all know"];
    for ((name, r), s) in names.into_iter().zip(figures.spread.rounds).zip(figures.spread.seconds) {
        let Times { mean, p50, p99 } = r;
        table.row([
            name.into(),
            rounds(p50, inputs.timing).into(),
            rounds(p99, inputs.timing).into(),
            mean.map_or_else(|| "-".to_owned(), |m| format!("{m:.1}")).into(),
            time(s.p50).into(),
            time(s.p99).into(),
        ]);
    }
    table
}

fn coverage(inputs: &Inputs, figures: &Figures) -> Table {
    let title = match inputs.timing {
        Timing::Rounds => ">round",
        Timing::Event => ">interval",
    };
    let mut table = Table::new(&[title, ">informed", ">p5", ">p95"]);
    let share = |x: f64| Cell::from(format!("{:.2} %", x * 100.0));
    for (round, c) in figures.spread.coverage.iter().filter(|(round, _)| round.fract() == 0.0) {
        table.row([round.to_string().into(), share(c.mean), share(c.p5), share(c.p95)]);
        if c.p5 >= SHOWN_AS_ALL {
            break;
        }
    }
    table
}

fn detection(figures: &Figures) -> Table {
    let mut table = Table::new(&["a host that falls silent is", ">p50", ">p99"]);
    if let Some(fast) = &figures.fast {
        let [p50, p99] = [fast.all_suspect_p50_s, fast.all_suspect_p99_s].map(|time| Cell::from(seconds(time)));
        table.row(["suspected by all, without loss".into(), p50, p99]);
    }
    let first = if figures.fast.is_some() { "accused by an ordinary probe" } else { "suspected by a member" };
    let names = [first, "declared dead by a member", "known to be dead by all"];
    for (name, milestone) in names.into_iter().zip(Milestone::ALL) {
        let at = |chance| Cell::from(seconds(figures.detection.quantile(milestone, chance)));
        table.row([name.into(), at(0.5), at(0.99)]);
    }
    table
}

fn too_slow_for_fast_suspicion(inputs: &Inputs, figures: &Figures) -> String {
    if !inputs.agent.fast_suspicion || figures.fast.is_some() {
        return String::new();
    }
    "Fast suspicion has no effect, because a round trip takes longer than its interval. Raise fast_interval.\n"
        .to_owned()
}

fn traffic(inputs: &Inputs, figures: &Figures) -> Table {
    let mut table = Table::new(&["each node sends", ">datagrams", ">bytes", ">with IP and UDP", ">all nodes"]);
    let rates = &figures.rates;
    let mut rows = vec![
        ("in a quiet second", rates.quiet),
        ("in a second while updates spread", figures.busy()),
        ("for one update, in total", rates.piece),
    ];
    let average = format!("in a second with {} updates, on average", small(inputs.news_per_second));
    if inputs.news_per_second > 0.0 {
        rows.push((&average, figures.traffic()));
    }
    for (name, Traffic { datagrams, bytes: payload }) in rows {
        let with_headers = payload + datagrams * f64::from(cost::IPV4_UDP);
        table.row([
            name.into(),
            format!("{datagrams:.2}").into(),
            three_digits(payload).into(),
            three_digits(with_headers).into(),
            bytes((payload * f64::from(figures.members)) as u64).into(),
        ]);
    }
    table
}

/// Explains how an update travels if it does not fit into one network frame. Returns an empty text if it fits.
fn payload(inputs: &Inputs, figures: &Figures) -> String {
    let size = bytes(u64::from(inputs.payload));
    let in_one = match figures.whole {
        Some(whole) if whole.fragments > 1 => format!(
            "{size} in one datagram are {} fragments at an MTU of {}. If one of them is lost ({:.2} % of the time), \
             the whole datagram must be sent again.",
            whole.fragments,
            inputs.mtu,
            whole.lost * 100.0
        ),
        None if inputs.payload > UDP_MAX => {
            format!("{size} do not fit into one datagram: the limit of UDP is {UDP_MAX} bytes.")
        }
        Some(_) | None => return String::new(),
    };
    let pages = figures.pages.datagrams;
    let any = 1.0 - pow(1.0 - inputs.loss, f64::from(pages));
    format!(
        "{in_one}\nIn {pages} independent datagrams ({}), one is missing {:.2} % of the time, and only that one is \
         sent again.\n",
        bytes(figures.pages.bytes() as u64),
        any * 100.0,
    )
}

fn timing(inputs: &Inputs, figures: &Figures) -> String {
    match (inputs.timing, figures.spread.growth) {
        (Timing::Event, Some(growth)) => {
            format!(
                "event time: each node calls in its own phase; the number of informed nodes grows by e^{growth:.2} an interval"
            )
        }
        (Timing::Rounds, _) | (Timing::Event, None) => {
            "rounds: all nodes call at the same time (--timing event: each in its own phase)".to_owned()
        }
    }
}

fn assumptions(inputs: &Inputs, figures: &Figures, paint: Paint) -> String {
    let mut table = Table::new(&["", ""]);
    for (name, value) in settings(inputs, figures).into_iter().chain(upkeep(figures)) {
        table.row([Cell::new(DIM, name), value.into()]);
    }
    table.render(paint)
}

/// Describes the settings for which the plan was calculated.
fn settings(inputs: &Inputs, figures: &Figures) -> [(&'static str, String); 4] {
    let detection = &figures.detection;
    let config = &detection.watch().config;
    [
        ("timing", timing(inputs, figures)),
        (
            "spread",
            format!(
                "{} nodes, {} to {} distinct peers every {}, updates of {} B, loss {} %, dead {} %",
                inputs.nodes,
                inputs.mode.name(),
                inputs.fanout(),
                inputs.interval(),
                inputs.payload,
                percent(inputs.loss),
                percent(inputs.dead)
            ),
        ),
        (
            "detection",
            format!(
                "profile {}, a probe every {}, {} helpers, gossip to {} every {}, one way {}{}",
                inputs.agent.profile.name(),
                seconds(config.probe_interval.as_secs_f64()),
                config.helpers,
                config.fanout,
                seconds(config.gossip_interval.as_secs_f64()),
                seconds(inputs.latency().as_secs_f64()),
                match inputs.dead {
                    0.0 => String::new(),
                    _ => format!("; among the {} living members, which have removed the dead ones", figures.members),
                }
            ),
        ),
        (
            "suspicion",
            format!(
                "lasts at least {}: {} for pauses of a process, the rest for the suspicion and its refutation to \
                 spread",
                seconds(detection.suspicion_min()),
                seconds(config.pause_to_forgive.as_secs_f64()),
            ),
        ),
    ]
}

/// Describes what membership costs: false suspicions, updates, repair and memory.
fn upkeep(figures: &Figures) -> [(&'static str, String); 4] {
    let detection = &figures.detection;
    [
        (
            "false suspicions",
            format!(
                "{} per node and hour from loss; each is refuted by its subject",
                small(detection.false_suspicions_per_hour())
            ),
        ),
        (
            "membership updates",
            format!(
                "sent {} times by each node; one update in {} misses a member, which fetches it later; on pings and acks alone, {}",
                detection.sends(),
                three_digits(1.0 / detection.misses_somebody().max(1e-12)),
                figures.piggyback_s.map_or_else(
                    || "hardly any datagram arrives".to_owned(),
                    |s| format!("99 % know after {}", seconds(s))
                )
            ),
        ),
        (
            "repair",
            format!(
                "nothing while the members agree, since fingerprints are in every header; {} for one difference",
                bytes(figures.repair.bytes as u64)
            ),
        ),
        (
            "memory",
            format!(
                "{} allocated by each node at its start, for {} members",
                bytes(figures.memory_bytes),
                figures.members
            ),
        ),
    ]
}

fn percent(share: f64) -> String {
    let text = format!("{:.3}", share * 100.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Formats a figure that may be very small.
pub fn small(x: f64) -> String {
    if x == 0.0 || x >= 0.01 { three_digits(x) } else { format!("{x:.1e}") }
}

/// Formats a time for people, with three digits and without trailing zeros after the point.
pub fn seconds(s: f64) -> String {
    if s >= 600.0 {
        return humantime::format_duration(Duration::from_secs(s as u64)).to_string();
    }
    let (number, unit) = match s {
        _ if s >= 1.0 => (s, "s"),
        _ if s >= 1e-3 || s == 0.0 => (s * 1e3, "ms"),
        _ => (s * 1e6, "µs"),
    };
    let digits = three_digits(number);
    let short = if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { &digits };
    format!("{short} {unit}")
}
