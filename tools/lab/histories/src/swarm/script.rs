//! Writes a run as a script in the language of `tests/scenarios`, with one command per line. The script repeats the run
//! exactly.

use core::fmt::Write as _;
use core::time::Duration;
use std::collections::BTreeMap;

use bruit::{Config, Limits, RumorStart, Span};
use bruit_sim::{Build, Latency, Link};

use super::history::History;

/// A script, to which commands are appended while a plan is played.
#[derive(Debug, Default)]
pub(super) struct Script {
    text: String,
    /// The virtual time that a replay has reached after all commands so far.
    at: Span,
    /// The virtual time of the next command.
    next_at: Span,
    /// The last arguments of the commands that set something for all nodes that start later.
    settings: BTreeMap<&'static str, String>,
}

impl Script {
    /// Creates a script with the parameters of a history.
    pub fn of(history: &History) -> Self {
        let (plan, mut script) = (&history.setting, Self::default());
        script.text += &format!("# The history of seed {} of the swarm, or a part of it.\n", plan.seed);
        script.push_command(&format!("seed {}", plan.seed));
        script.push_command(&format!("profile {}", plan.profile.name()));
        let settings = changed_settings(&plan.config, &Config::new(plan.profile));
        if !settings.is_empty() {
            script.push_command(&format!("set{settings}"));
        }
        let Limits { members, probes, relays, book, origins, rumors, rumor_window, rumor_bytes, .. } = plan.limits;
        let Limits { state_owners, state_keys, state_value, state_bytes, .. } = plan.limits;
        script.push_command(&format!("limits members={members} probes={probes} relays={relays} book={book}"));
        script.push_command(&format!(
            "limits origins={origins} rumors={rumors} rumor_window={rumor_window} rumor_bytes={rumor_bytes} \
             state_owners={state_owners} state_keys={state_keys}"
        ));
        if history.features.has_tiny_limits {
            let Limits { suspects, outbox, events, seeds, .. } = plan.limits;
            script.push_command(&format!("limits suspects={suspects} outbox={outbox} events={events} seeds={seeds}"));
        }
        if (state_value, state_bytes) != (Limits::default().state_value, Limits::default().state_bytes) {
            script.push_command(&format!("limits state_value={state_value} state_bytes={state_bytes}"));
        }
        if let Some(after) = history.features.down_after {
            script.push_command(&format!("down-after {}", time(after)));
        }
        script
    }

    /// Appends a command that sets something for all nodes that start later, unless it is set like this already.
    pub fn set(&mut self, verb: &'static str, arguments: String) {
        if self.settings.get(verb) != Some(&arguments) {
            self.push_command(&format!("{verb} {arguments}"));
            self.settings.insert(verb, arguments);
        }
    }

    /// Appends a command.
    pub fn push_command(&mut self, command: &str) {
        self.flush();
        self.text += &format!("> {command}\n");
    }

    /// Lets time pass until `at`, unless it is already that time.
    pub fn run_to(&mut self, at: Span) {
        self.next_at = self.next_at.max(at);
    }

    /// Writes one command for all the time that has passed since the last one.
    fn flush(&mut self) {
        if self.next_at > self.at {
            self.text += &format!("> run {}\n", time(self.next_at.saturating_sub(self.at)));
            self.at = self.next_at;
        }
    }

    pub fn into_text(mut self) -> String {
        self.flush();
        self.text
    }
}

/// A function that returns one numeric setting of a configuration.
type NumberOf = fn(&Config) -> u32;

/// Returns the settings of `config` that differ from those of `default`, as options of the script command `set`.
fn changed_settings(config: &Config, default: &Config) -> String {
    let mut settings = String::new();
    let mut put = |name: &str, value: String, default: String| {
        if value != default {
            write!(settings, " {name}={value}").expect("a string has room for everything");
        }
    };
    let span = |duration: Duration| time(duration.into());
    put("down_retention", span(config.down_retention), span(default.down_retention));
    put("rumor_retention", span(config.rumor_retention), span(default.rumor_retention));
    put("tombstone_retention", span(config.tombstone_retention), span(default.tombstone_retention));
    let start = |config: &Config| match config.rumor_start {
        RumorStart::Now => "now".to_owned(),
        RumorStart::Retained => "retained".to_owned(),
    };
    put("rumor_start", start(config), start(default));
    put("kernel_evidence", config.kernel_evidence.to_string(), default.kernel_evidence.to_string());
    put("max_datagram", config.max_datagram.to_string(), default.max_datagram.to_string());
    let numbers: [(&str, NumberOf); 8] = [
        ("fanout", |c| c.fanout),
        ("helpers", |c| c.helpers),
        ("confirmations", |c| c.confirmations),
        ("datagrams_per_second", |c| c.datagrams_per_second),
        ("bytes_per_second", |c| c.bytes_per_second),
        ("eager_per_second", |c| c.eager_per_second),
        ("strangers_per_second", |c| c.strangers_per_second),
        ("repair_per_second", |c| c.repair_per_second),
    ];
    for (name, of) in numbers {
        put(name, of(config).to_string(), of(default).to_string());
    }
    settings
}

/// Returns the properties of a link, as options of the script commands `link` and `zones`.
pub(super) fn link_options(link: &Link) -> String {
    let Link { latency, loss_permille, duplicate_permille, reorder_permille, reorder_by } = link;
    format!(
        "latency={} loss={loss_permille} duplicate={duplicate_permille} reorder={reorder_permille} reorder_by={}",
        latency_option(latency),
        time(*reorder_by)
    )
}

/// Returns the options of the script commands `start` and `install` for a program, each after a space.
pub(super) fn build_options(build: Build) -> String {
    let loops = (build.loops() > 1).then(|| format!(" loops {}", build.loops()));
    let folder = build.has_folder().then(|| " folder".to_owned());
    let fast = build.fast_interval().map(|interval| format!(" fast {}", time(interval)));
    let step = build.slow_step().map(|entries| format!(" step {entries}"));
    let sent = (build.packets_sent() > 0).then(|| format!(" sent {}", build.packets_sent()));
    [loops, folder, fast, step, sent].into_iter().flatten().collect()
}

/// Returns a list of numbers as a script writes it.
pub(super) fn numbers(list: &[u8]) -> String {
    list.iter().map(u8::to_string).collect::<Vec<_>>().join(",")
}

/// Returns a latency as a script writes it.
fn latency_option(latency: &Latency) -> String {
    match latency {
        Latency::Constant(span) => time(*span),
        Latency::Uniform(least, most) => format!("{}..{}", time(*least), time(*most)),
        Latency::LogNormal { median, sigma_permille } => format!("{}~{sigma_permille}", time(*median)),
    }
}

/// Returns a time in the largest unit in which it is a whole number.
pub(super) fn time(span: Span) -> String {
    let units = [(1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "us")];
    let exact = units.into_iter().find(|(nanos, _)| span.as_nanos().is_multiple_of(*nanos));
    let (nanos, unit) = exact.unwrap_or((1, "ns"));
    format!("{}{unit}", span.as_nanos() / nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_use_the_largest_exact_unit() {
        let spans = [Span::secs(90), Span::millis(1_500), Span::micros(2_500), Span::nanos(7), Span::ZERO];
        assert_eq!(spans.map(time), ["90s", "1500ms", "2500us", "7ns", "0s"]);
    }
}
