//! Replaces the encryption key, as `docs/encryption.md` says: installs a new one at every agent, and then asks the first
//! agent to use it and to remove the old one. A request that is refused is repeated.

use std::fs;
use std::path::PathBuf;

use bruit_agent::terminal::failure::Failure;
use serde_json::json;

use super::super::fleet::{FIRST, Fleet};
use super::{Fault, Scene};
use crate::process::{command, output};

#[derive(Debug)]
struct Rekeying {
    /// The file with the new key.
    file: PathBuf,
    /// The ids of the two keys.
    old: String,
    new: String,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// These agents have the new key.
    Install(Vec<String>),
    Use,
    Remove,
}

/// Returns the ids of an agent's keys, the one that encrypts first. Returns `None` if the agent is not running.
fn keys(fleet: &mut Fleet<'_>, seat: usize) -> Result<Option<Vec<String>>, Failure> {
    Ok(fleet.info(seat)?.and_then(|info| serde_json::from_value(info["seal"]["keys"].clone()).ok()))
}

/// Begins to replace the key.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    Ok(Some(Box::new(install_new_key(scene)?)))
}

/// Makes a key for a random cipher, and installs it at the first agent. Returns `None` if that agent cannot take it now.
fn install_new_key(scene: &mut Scene<'_, '_>) -> Result<Option<Rekeying>, Failure> {
    let cipher = ["aegis-128l", "aes-256-gcm"][scene.rng.below(2) as usize];
    let Some([old]) = keys(scene.fleet, FIRST)?.and_then(|keys| <[String; 1]>::try_from(keys).ok()) else {
        return Ok(None);
    };
    let file = scene.fleet.folder.path().join("new.key");
    // The file exists only if there was an earlier key.
    let _ = fs::remove_file(&file);
    let mut keygen = command(None, &scene.fleet.plan.binary);
    keygen.args(["keygen", "--cipher", cipher, "--beside"]).arg(scene.fleet.file(FIRST, "key")).arg(&file);
    output(&mut keygen).map_err(Failure::doing("making a key"))?;
    if let Err(message) = scene.fleet.client(FIRST, &["keyring", "install", &file.to_string_lossy()]) {
        // A key with the same id was removed lately.
        scene.record.refuse("install a key", &message);
        return Ok(None);
    }
    let new = keys(scene.fleet, FIRST)?.into_iter().flatten().find(|key| *key != old);
    let new =
        new.ok_or_else(|| Failure::because("`bruit keyring install` has succeeded, but the agent has no new key"))?;
    scene.record.note(format_args!("the key {new} is to replace {old}"));
    Ok(Some(Rekeying { file, old, new, stage: Stage::Install(Vec::new()) }))
}

/// The first step is repeated like all others, since the first agent may be restarting.
impl Fault for Option<Rekeying> {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        match self {
            Some(rekeying) => return rekeying.step(scene),
            None => *self = install_new_key(scene)?,
        }
        Ok(false)
    }
}

impl Rekeying {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        match &mut self.stage {
            Stage::Install(done) => {
                let lacking = scene.seats(|seat| !done.contains(&scene.fleet.agents[&seat].name));
                for &seat in &lacking {
                    let Some(keys) = keys(scene.fleet, seat)? else { continue };
                    if keys.contains(&self.new) {
                        done.push(scene.fleet.agents[&seat].name.clone());
                    } else if let Err(why) =
                        scene.fleet.client(seat, &["keyring", "install", &self.file.to_string_lossy()])
                    {
                        scene.record.refuse("install a key", &why);
                    }
                }
                if lacking.is_empty() {
                    self.stage = Stage::Use;
                }
            }
            Stage::Use => {
                if accepts(scene, "use_key", &self.new)? {
                    self.stage = Stage::Remove;
                }
            }
            Stage::Remove => {
                if accepts(scene, "remove_key", &self.old)? {
                    scene.record.act("replace the key", &self.new);
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

/// Sends a request about a key to the first agent. Returns whether it was accepted.
fn accepts(scene: &mut Scene<'_, '_>, cmd: &str, key: &str) -> Result<bool, Failure> {
    let Some(answer) = scene.fleet.ask(FIRST, &json!({ "cmd": cmd, "key": key }))? else { return Ok(false) };
    scene.record.note(format_args!("{cmd} {key}: {}", answer["error"].as_str().unwrap_or("accepted")));
    Ok(answer["error"].is_null())
}
