//! Adds the default values of an experiment to the help texts of its flags.

use std::fmt::Display;
use std::time::Duration;

use bruit::Span;
use bruit_sim::experiment::{Base, Runs};
use clap::{Arg, Command};

/// Adds the default values of an experiment to the help texts of its flags.
pub trait HelpDefaults: Sized {
    /// Adds the default value of one flag to its help text.
    fn flag_default(self, flag: &'static str, default: impl Display) -> Self;

    /// Adds the default values of the flags that all experiments have.
    fn common_defaults(self, base: &Base, runs: Runs) -> Self {
        self.flag_default("nodes", base.nodes)
            .flag_default("loss", f64::from(base.link.loss_permille) / 1e3)
            .flag_default("runs", runs.count)
    }
}

impl HelpDefaults for Command {
    fn flag_default(self, flag: &'static str, default: impl Display) -> Self {
        let with_default = |arg: Arg| {
            let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
            arg.help(format!("{help} [default: {default}]"))
        };
        self.mut_arg(flag, with_default)
    }
}

/// Formats a time in the form that flags take.
pub fn as_typed(span: Span) -> String {
    humantime::format_duration(Duration::from_nanos(span.as_nanos())).to_string().replace(' ', "")
}

/// Formats several values in the form that flags take.
pub fn list<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use clap::Subcommand;

    use crate::sim::Experiment;

    #[test]
    fn experiment_help_states_all_defaults() {
        let all = Experiment::augment_subcommands(clap::Command::new("sim"));
        let mut seen = 0;
        for experiment in all.get_subcommands() {
            let flags = ["nodes", "runs", "loss", "rate", "survivors", "split", "held", "over", "retained", "starved"];
            for flag in experiment.get_arguments().filter(|arg| flags.contains(&arg.get_id().as_str())) {
                let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
                let has_default = help.contains("[default: ") || !flag.get_default_values().is_empty();
                assert!(has_default, "{}: {}", experiment.get_name(), flag.get_id());
                seen += 1;
            }
        }
        assert!(seen > 40, "{seen}");
        let detect = all.get_subcommands().find(|experiment| experiment.get_name() == "detect").expect("it is one");
        let help = detect.get_arguments().find(|arg| arg.get_id() == "runs").and_then(|arg| arg.get_help());
        assert!(help.expect("it has one").to_string().ends_with(", each with the next seed [default: 200]"));
    }
}
