//! Reloads the configuration of a running agent. Only a few settings can change without a restart. Most others
//! determine the identity of the node, or how much memory it allocates at its start. The log names each changed setting
//! that needs a restart.

use super::agent::Agent;
use super::args::Args;
use crate::config::{KEYS, Origin, Resolved, Settings};
use crate::keys::key_file;
use crate::protocol::event::Level;
use crate::protocol::reloaded::Reloaded;
use crate::running::encryption::following;
use crate::running::log::Log;
use crate::running::membership::tags;
use crate::running::network::seeds;
use crate::running::server::gate::Gate;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};

/// The configuration keys that a running agent can change without a restart.
const RELOADABLE: [&str; 6] = ["join", "tags", "log_format", "leave_timeout", "leave_delay", "leave_on_term"];
/// The configuration keys of the cluster's labels, which change together.
const LABELS: [&str; 2] = ["cluster", "accept_cluster"];
/// The configuration keys that only an agent with a key file can change without a restart.
const WITH_KEYS: [&str; 3] = ["key_file", "accept_unsealed", "send_unsealed"];
/// The configuration keys that only an agent with voters can change without a restart.
const WITH_VOTERS: [&str; 2] = ["voters", "voter_tag"];

/// Reads the configuration (arguments, environment and file) and the key file again, applies the settings that can
/// change, and logs the result.
///
/// # Errors
/// If the configuration is refused, which changes nothing. Also if the running node refuses some of its settings. The
/// others are applied then, and the next reload tries the refused ones again.
pub fn reload(agent: &mut Agent) -> Result<Reloaded, Failure> {
    let (settings, keys_changed) = accept(agent).map_err(|why| not_reloaded(&agent.log, why))?;
    let before = agent.settings.clone();
    let needs_restart = changed(&before, &settings).filter(|path| !can_change(path, &before, &settings)).collect();
    let refusals = apply(agent, settings);
    let applied = changed(&before, &agent.settings).collect();
    let done = Reloaded { schema: 1, applied, needs_restart, keys_changed, waiting: false };
    refusals.iter().for_each(|why| agent.log.say(Level::Error, why));
    let has_news = !done.applied.is_empty() || !done.needs_restart.is_empty();
    if has_news || refusals.is_empty() && !keys_changed {
        agent.log.say(if done.needs_restart.is_empty() { Level::Info } else { Level::Warn }, &done.to_string());
    }
    if refusals.is_empty() {
        return Ok(done);
    }
    let failure = Failure::new(Code::Invalid, refusals.join("\n"));
    Err(Failure { advice: has_news.then(|| done.to_string()), ..failure })
}

/// Reloads the seeds of an agent that has not started its node, because none of them has an address. Logs the result.
///
/// # Errors
/// If the configuration is refused, which changes nothing.
pub fn reload_seeds(args: &Args, settings: &mut Settings, gate: &Gate, log: &Log) -> Result<Reloaded, Failure> {
    let new = read(args, log).map_err(|why| not_reloaded(log, why))?.settings;
    if has_keys(settings, &new) {
        key_file::sealing(&new).map_err(|why| not_reloaded(log, why))?;
    }
    gate.wait_for(seeds::of(&new));
    settings.join = new.join;
    let applied = vec!["join".to_owned()];
    let done = Reloaded { schema: 1, applied, needs_restart: Vec::new(), keys_changed: false, waiting: true };
    log.say(Level::Info, &done.to_string());
    Ok(done)
}

/// Reads the configuration, and logs the same warnings as at the start.
fn read(args: &Args, log: &Log) -> Result<Resolved, Failure> {
    let resolved = args.resolve()?;
    resolved.warnings.iter().for_each(|why| log.say(Level::Warn, why));
    seeds::check(&resolved.settings)?;
    Ok(resolved)
}

/// Logs why a configuration is refused, and returns that for the client.
fn not_reloaded(log: &Log, why: Failure) -> Failure {
    let failure = Failure { cause: format!("the configuration is not reloaded: {}", why.cause), ..why };
    log.say(Level::Error, &failure.to_string());
    failure
}

/// Reads and checks the configuration, and then takes the keys of its key file. Also returns whether those have changed.
fn accept(agent: &Agent) -> Result<(Settings, bool), Failure> {
    let resolved = read(&agent.args, &agent.log)?;
    let keeps_default_folder = *resolved.origin("data_dir") == Origin::Default && !resolved.settings.in_memory;
    let mut new = resolved.settings;
    let invalid = |why| Failure::new(Code::Invalid, why);
    if let Some(folders) = &agent.default_folders {
        folders.check_label(&agent.settings, &new.cluster).map_err(invalid)?;
        if keeps_default_folder && new.name == agent.settings.name {
            // The folder follows a new label by itself, so that needs no restart.
            new.data_dir.clone_from(&agent.settings.data_dir);
        }
    }
    check_labels(agent, &new).map_err(invalid)?;
    let keys_changed = has_keys(&agent.settings, &new) && reload_keys(agent, &new).map_err(invalid)?;
    Ok((new, keys_changed))
}

/// Returns the keys of the settings that differ.
fn changed<'a>(old: &'a Settings, new: &'a Settings) -> impl Iterator<Item = String> + 'a {
    KEYS.iter().filter(|key| (key.show)(old) != (key.show)(new)).map(|key| key.path.to_owned())
}

/// Whether a setting can change without a restart.
fn can_change(path: &str, old: &Settings, new: &Settings) -> bool {
    RELOADABLE.contains(&path)
        || LABELS.contains(&path)
        || has_keys(old, new) && WITH_KEYS.contains(&path)
        || has_voters(old, new) && WITH_VOTERS.contains(&path)
}

const fn has_keys(old: &Settings, new: &Settings) -> bool {
    old.key_file.is_some() && new.key_file.is_some()
}

fn has_voters(old: &Settings, new: &Settings) -> bool {
    old.voters.is_some() && new.voters().is_some()
}

/// Applies the settings that can change, and notes them in those of the agent. Returns the refusals of the node.
fn apply(agent: &mut Agent, new: Settings) -> Vec<String> {
    let results = [
        reload_labels(agent, &new).map_err(|why| format!("the label is not changed: {why}")),
        reload_voters(agent, &new).map_err(|why| format!("the voters are not changed: {why}")),
        reload_tags(agent, &new).map_err(|why| format!("the tags are not changed: {why}")),
    ];
    // Set all seeds, even if the list is the same: their names may resolve to other addresses by now.
    agent.shared.seeds.set(seeds::of(&new));
    agent.log.set_format(new.log_format);
    let old = &mut agent.settings;
    if has_keys(old, &new) {
        old.key_file = new.key_file;
        old.accept_unsealed = new.accept_unsealed;
        old.send_unsealed = new.send_unsealed;
    }
    old.join = new.join;
    old.log_format = new.log_format;
    old.leave_timeout = new.leave_timeout;
    old.leave_delay = new.leave_delay;
    old.leave_on_term = new.leave_on_term;
    results.into_iter().filter_map(Result::err).collect()
}

/// Refuses labels that would cut the agent off from the other members at once.
fn check_labels(agent: &Agent, new: &Settings) -> Result<(), String> {
    let (old, handle) = (&agent.settings, &agent.shared.cx.handle);
    let has_company = handle.members().iter().any(|member| member.state.is_up() && !member.is_self);
    let is_accepted = |label: &String, by: &Settings| by.cluster == *label || by.accept_cluster.as_ref() == Some(label);
    if !has_company || is_accepted(&new.cluster, old) && is_accepted(&old.cluster, new) {
        return Ok(());
    }
    let (from, to) = (&old.cluster, &new.cluster);
    Err(format!(
        "this would split the cluster; reload all agents with accept_cluster = {to:?} first, and then with \
         cluster = {to:?} and accept_cluster = {from:?}; to move only this agent to another cluster, restart it"
    ))
}

/// Passes changed labels to the node.
fn reload_labels(agent: &mut Agent, new: &Settings) -> Result<(), String> {
    let (old, handle) = (&mut agent.settings, &agent.shared.cx.handle);
    if let Some(folders) = &agent.default_folders {
        folders.note_label(old, &new.cluster).map_err(|error| format!("the data folder cannot note it: {error}"))?;
    }
    if (&old.cluster, &old.accept_cluster) == (&new.cluster, &new.accept_cluster) {
        return Ok(());
    }
    handle
        .set_cluster(&new.cluster, new.accept_cluster.as_deref())
        .map_err(|error| format!("{error}; reload again"))?;
    old.cluster.clone_from(&new.cluster);
    old.accept_cluster.clone_from(&new.accept_cluster);
    locked(&agent.shared.accept_cluster).clone_from(&new.accept_cluster);
    Ok(())
}

/// Passes a changed number or tag of the voters to the node.
fn reload_voters(agent: &mut Agent, new: &Settings) -> Result<(), Failure> {
    let (old, shared) = (&mut agent.settings, &agent.shared);
    let is_change = has_voters(old, new) && new.voters() != old.voters();
    let Some(voters) = new.voters().filter(|_| is_change) else { return Ok(()) };
    shared.standings.declare(&shared.cx.handle, voters)?;
    old.voters = new.voters;
    old.voter_tag.clone_from(&new.voter_tag);
    shared.examiner.note_settings(old);
    shared.standings.report(&shared.cx);
    Ok(())
}

fn reload_tags(agent: &mut Agent, new: &Settings) -> Result<(), Failure> {
    tags::follow(&agent.shared.tags, &agent.settings.tags, &new.tags)?;
    agent.settings.tags.clone_from(&new.tags);
    Ok(())
}

/// Reads the key file again, and passes the keys to the node. Returns whether the keys have changed.
pub fn reload_keys(agent: &Agent, settings: &Settings) -> Result<bool, String> {
    let sealing = key_file::sealing(settings).map_err(|failure| failure.to_string())?;
    let (Some(path), Some(sealing)) = (&settings.key_file, sealing) else { return Ok(false) };
    following::on_file_read(&agent.shared.following, path, &sealing).map_err(|error| error.to_string())
}

/// Reads only the key file again, because a client has changed it.
pub fn reload_key_file(agent: &Agent) -> Result<(), Failure> {
    reload_keys(agent, &agent.settings).map(drop).map_err(|why| Failure::new(Code::Invalid, why))
}
