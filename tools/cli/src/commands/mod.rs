//! The commands of `bruit`, except `agent`, which has a crate, and `plan` and `sim`, which have folders. Most files
//! hold the arguments of one command, its request to the agent and the format of the answer.

pub mod agg;
pub mod answer;
pub mod ask;
pub mod completions;
pub mod config_check;
pub mod conflicts;
pub mod decode;
pub mod demo;
pub mod doctor;
pub mod events;
pub mod export;
pub mod force_voters_gone;
pub mod get;
pub mod import;
pub mod info;
pub mod join;
pub mod keygen;
pub mod keyring;
pub mod keys;
pub mod leave;
pub mod load;
pub mod man;
pub mod members;
pub mod owner;
pub mod publish;
pub mod reload;
pub mod remove;
pub mod reset_state;
pub mod set;
pub mod stat;
pub mod subscribe;
pub mod tags;
pub mod top;
pub mod trace;
pub mod unset;
pub mod views;
pub mod wait;
pub mod watch;
pub mod zones;

use bruit_agent::command as agent;
use bruit_agent::terminal::failure::Failure;

use crate::args::{Command, Config};
use crate::deferred::Deferred;
use crate::{plan, sim};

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
        Command::Completions(args) => completions::run(&args),
        Command::Man(args) => man::run(&args),
    }
}
