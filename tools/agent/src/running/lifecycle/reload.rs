//! Reloads the configuration of a running agent. Only a few settings can change without a restart. Most others
//! determine the identity of the node, or how much memory it allocates at its start. The log names each changed setting
//! that needs a restart.

use bruit_config::{KEYS, Resolved, Settings};
use bruit_terminal::failure::{Code, Failure};

use super::agent::Agent;
use crate::keys::key_file;
use crate::protocol::event::Level;
use crate::running::encryption::following;
use crate::running::membership::tags;
use crate::running::network::seeds;
use crate::running::threads::locked;

/// The configuration keys that a running agent can change without a restart.
const RELOADABLE: [&str; 6] = ["join", "tags", "log_format", "leave_timeout", "leave_delay", "leave_on_term"];
/// The configuration keys of the cluster's labels, which change together.
const LABELS: [&str; 2] = ["cluster", "accept_cluster"];
/// The configuration keys that only an agent with a key file can change without a restart.
const WITH_KEYS: [&str; 3] = ["key_file", "accept_unsealed", "send_unsealed"];
/// The configuration keys that only an agent with voters can change without a restart.
const WITH_VOTERS: [&str; 2] = ["voters", "voter_tag"];

/// Reads the configuration (arguments, environment and file) and the key file again, and applies the settings that can
/// change.
pub fn reload(agent: &mut Agent) {
    let Resolved { settings, .. } = match agent.args.resolve() {
        Ok(resolved) => resolved,
        Err(failure) => return agent.log.say(Level::Error, &format!("the configuration is not reloaded: {failure}")),
    };
    let had_keys = agent.settings.key_file.is_some() && settings.key_file.is_some();
    let keys_changed = match if had_keys { reload_keys(agent, &settings) } else { Ok(false) } {
        Ok(changed) => changed,
        Err(why) => return agent.log.say(Level::Error, &format!("the configuration is not reloaded: {why}")),
    };
    let voters = agent.settings.voters.and(settings.voters());
    let changed = KEYS.iter().filter(|key| (key.show)(&agent.settings) != (key.show)(&settings));
    let (mut taken, refused): (Vec<&str>, Vec<&str>) = changed.map(|key| key.path).partition(|path| {
        RELOADABLE.contains(path)
            || LABELS.contains(path)
            || had_keys && WITH_KEYS.contains(path)
            || voters.is_some() && WITH_VOTERS.contains(path)
    });
    let labels_taken = reload_labels(agent, &settings);
    if let Err(why) = &labels_taken {
        taken.retain(|path| !LABELS.contains(path));
        agent.log.say(Level::Error, &format!("the label is not changed: {why}"));
    }
    let voters_taken = voters.is_none() || reload_voters(agent, &settings);
    taken.retain(|path| voters_taken || !WITH_VOTERS.contains(path));
    let tags_taken = tags::follow(&agent.shared.tags, &agent.settings.tags, &settings.tags);
    match &tags_taken {
        Ok(()) => agent.settings.tags.clone_from(&settings.tags),
        Err(failure) => {
            // The agent still has its former tags. Keep them in the settings too, so that the next reload tries again.
            taken.retain(|path| *path != "tags");
            agent.log.say(Level::Error, &format!("the tags are not changed: {failure}"));
        }
    }
    // Set all seeds, even if the list is the same: their names may resolve to other addresses by now.
    agent.shared.seeds.set(seeds::of(&settings));
    agent.settings.join = settings.join;
    agent.settings.log_format = settings.log_format;
    agent.settings.leave_timeout = settings.leave_timeout;
    agent.settings.leave_delay = settings.leave_delay;
    agent.settings.leave_on_term = settings.leave_on_term;
    if had_keys {
        agent.settings.key_file = settings.key_file;
        agent.settings.accept_unsealed = settings.accept_unsealed;
        agent.settings.send_unsealed = settings.send_unsealed;
    }
    agent.log.set_format(settings.log_format);

    match (&taken[..], &refused[..]) {
        ([], []) if tags_taken.is_err() || labels_taken.is_err() || !voters_taken || keys_changed => {}
        ([], []) => agent.log.say(Level::Info, "reloaded; nothing has changed"),
        (taken, []) => agent.log.say(Level::Info, &format!("reloaded: {}", taken.join(", "))),
        ([], refused) => agent.log.say(Level::Warn, &needs_restart(refused)),
        (taken, refused) => {
            agent.log.say(Level::Warn, &format!("reloaded: {}; {}", taken.join(", "), needs_restart(refused)));
        }
    }
}

/// Passes changed labels to the node. Refuses a step that would cut the agent off from the other members at once.
fn reload_labels(agent: &mut Agent, new: &Settings) -> Result<(), String> {
    let (old, handle) = (&mut agent.settings, &agent.shared.cx.handle);
    if (&old.cluster, &old.accept_cluster) == (&new.cluster, &new.accept_cluster) {
        return Ok(());
    }
    let has_company = handle.members().iter().any(|member| member.state.is_up() && !member.is_self);
    let is_accepted = |label: &String, by: &Settings| by.cluster == *label || by.accept_cluster.as_ref() == Some(label);
    if has_company && !(is_accepted(&new.cluster, old) && is_accepted(&old.cluster, new)) {
        let (from, to) = (&old.cluster, &new.cluster);
        return Err(format!(
            "this would split the cluster; reload all agents with accept_cluster = {to:?} first, and then with \
             cluster = {to:?} and accept_cluster = {from:?}; to move only this agent to another cluster, restart it"
        ));
    }
    handle
        .set_cluster(&new.cluster, new.accept_cluster.as_deref())
        .map_err(|error| format!("{error}; reload again"))?;
    old.cluster.clone_from(&new.cluster);
    old.accept_cluster.clone_from(&new.accept_cluster);
    locked(&agent.shared.accept_cluster).clone_from(&new.accept_cluster);
    Ok(())
}

/// Passes the number and the tag of the voters to the node. Returns `false` if the node has kept other ones.
fn reload_voters(agent: &mut Agent, settings: &Settings) -> bool {
    let shared = &agent.shared;
    let Some(voters) = settings.voters().filter(|_| settings.voters() != agent.settings.voters()) else { return true };
    if let Err(failure) = shared.standings.declare(&shared.cx.handle, voters) {
        agent.log.say(Level::Error, &format!("the voters are not changed: {failure}"));
        return false;
    }
    agent.settings.voters = settings.voters;
    agent.settings.voter_tag.clone_from(&settings.voter_tag);
    shared.examiner.note_settings(&agent.settings);
    shared.standings.report(&shared.cx);
    true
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

fn needs_restart(keys: &[&str]) -> String {
    format!("these changes need a restart: {}", keys.join(", "))
}
