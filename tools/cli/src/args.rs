//! The list of commands. Most commands have a file in [`commands`](crate::commands), which also holds their arguments.

use bruit_agent::command as agent;
use clap::{Parser, Subcommand};

use crate::commands::{
    agg, answer, ask, completions, config_check, conflicts, decode, demo, doctor, events, export, force_voters_gone,
    get, import, info, join, keygen, keyring, keys, leave, load, man, members, owner, publish, reload, remove,
    reset_state, set, stat, subscribe, tags, top, trace, unset, views, wait, watch, zones,
};
use crate::deferred::Deferred;
use crate::{plan, sim};
use bruit_agent::terminal::failure::Failure;
use clap::CommandFactory;

/// The whole command line.
#[derive(Debug, Parser)]
#[command(
    name = "bruit",
    version,
    about = "Run, observe and test gossip clusters on plain UDP",
    max_term_width = agent::HELP_WIDTH_MAX
)]
#[command(
    after_help = "Exit codes: 0 success, 1 failure, 2 wrong usage, 3 agent or peer unreachable, 4 condition not met, \
                  5 invalid configuration."
)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a cluster on loopback and show what happens: join, rumor, shared key, crash, restart, leave, name conflict
    Demo(Deferred<demo::Args>),
    Agent(agent::Args),
    Members(members::Args),
    Zones(zones::Args),
    Info(info::Args),
    Stat(stat::Args),
    Top(top::Args),
    Doctor(doctor::Args),
    Events(events::Args),
    Wait(wait::Args),
    Publish(publish::Args),
    Subscribe(subscribe::Args),
    Ask(ask::Args),
    Answer(answer::Args),
    Owner(owner::Args),
    Set(set::Args),
    Get(get::Args),
    Unset(unset::Args),
    Keys(keys::Args),
    Watch(watch::Args),
    Conflicts(conflicts::Args),
    Export(export::Args),
    Import(import::Args),
    Agg(agg::Args),
    Trace(trace::Args),
    Views(views::Args),
    ResetState(reset_state::Args),
    Join(join::Args),
    Leave(leave::Args),
    Remove(remove::Args),
    ForceVotersGone(force_voters_gone::Args),
    Tags(tags::Args),
    Reload(reload::Args),
    Keygen(keygen::Args),
    /// Show the keys with which the members of a cluster encrypt, and replace them while the cluster runs
    #[command(subcommand)]
    Keyring(keyring::Command),
    /// Publish rumors at a given rate, and measure their age when they are read
    Load(Deferred<load::Args>),
    /// Calculate how fast updates spread, how soon a failure is detected, and what both cost
    Plan(Deferred<plan::Args>),
    /// Dissect datagrams from hexadecimal text (one per line) or a packet capture (pcap or pcapng)
    Decode(Deferred<decode::Args>),
    /// Run an experiment with real nodes in virtual time, repeatable by its seed
    Sim(Deferred<sim::Args>),
    /// Check the configuration
    #[command(subcommand)]
    Config(Config),
    Completions(completions::Args),
    Man(man::Args),
}

/// The commands about configuration.
#[derive(Debug, Subcommand)]
pub enum Config {
    Check(config_check::Args),
}

/// Runs one command.
pub fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Demo(Deferred(args)) => demo::run(&args),
        Command::Agent(args) => agent::run(args),
        Command::Members(args) => members::run(&args),
        Command::Zones(args) => zones::run(&args),
        Command::Info(args) => info::run(&args),
        Command::Stat(args) => stat::run(&args),
        Command::Top(args) => top::run(&args),
        Command::Doctor(args) => doctor::run(&args),
        Command::Events(args) => events::run(&args),
        Command::Wait(args) => wait::run(&args),
        Command::Publish(args) => publish::run(args),
        Command::Subscribe(args) => subscribe::run(&args),
        Command::Ask(args) => ask::run(args),
        Command::Answer(args) => answer::run(args),
        Command::Owner(args) => owner::run(args),
        Command::Set(args) => set::run(args),
        Command::Get(args) => get::run(&args),
        Command::Unset(args) => unset::run(args),
        Command::Keys(args) => keys::run(args),
        Command::Watch(args) => watch::run(&args),
        Command::Conflicts(args) => conflicts::run(&args),
        Command::Export(args) => export::run(&args),
        Command::Import(args) => import::run(&args),
        Command::Agg(args) => agg::run(&args),
        Command::Trace(args) => trace::run(&args),
        Command::Views(args) => views::run(&args),
        Command::ResetState(args) => reset_state::run(&args),
        Command::Join(args) => join::run(args),
        Command::Leave(args) => leave::run(&args),
        Command::Remove(args) => remove::run(args),
        Command::ForceVotersGone(args) => force_voters_gone::run(&args),
        Command::Tags(args) => tags::run(args),
        Command::Reload(args) => reload::run(&args),
        Command::Keygen(args) => keygen::run(&args),
        Command::Keyring(command) => keyring::run(&command),
        Command::Load(Deferred(args)) => load::run(&args),
        Command::Plan(Deferred(args)) => plan::run(&args),
        Command::Decode(Deferred(args)) => decode::run(&args),
        Command::Sim(Deferred(args)) => sim::run(&args),
        Command::Config(Config::Check(args)) => config_check::run(&args),
        Command::Completions(args) => completions::run(&args, Cli::command()),
        Command::Man(args) => man::run(&args, Cli::command()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn command_definitions_are_valid() {
        super::Cli::command().debug_assert();
    }

    #[test]
    fn agent_help_matches_the_full_parser() {
        let mut built = super::Cli::command();
        built.build();
        let listed = built.find_subcommand_mut("agent").expect("it is there");
        let mut alone = super::agent::command();
        alone.build();
        assert_eq!(alone.render_long_help().to_string(), listed.render_long_help().to_string());
    }

    #[test]
    fn command_list_matches_each_description() {
        let listed = super::Cli::command();
        let mut built = listed.clone();
        built.build();
        for command in listed.get_subcommands() {
            let about = |command: &clap::Command| command.get_about().expect("all say what they do").to_string();
            let itself = built.find_subcommand(command.get_name()).expect("it is there still");
            assert_eq!(about(command), about(itself));
        }
    }
}
