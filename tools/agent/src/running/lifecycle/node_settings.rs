//! Derives the parameters and the identity of the node from the agent's settings.

use std::net::SocketAddr;

use bruit::internals::net::{data_dir, reaches};
use bruit::net::{DefaultKeyError, Loop, Options, StartError};
use bruit::seal::{Key, Sealing};
use bruit::{BootId, Identity, Instant, Node, Params};

use super::default_key;
use crate::config::Settings;
use crate::keys::key_file;
use crate::running::network::address;
use crate::running::network::interfaces::Interfaces;
use crate::terminal::failure::{Code, Failure};

/// Checks whether a node could start with these settings. This includes the settings of its event loop, its name, tags
/// and address, and the protocol's parameters.
///
/// # Errors
/// [`Code::Invalid`], with the reason.
pub fn check(settings: &Settings) -> Result<(), Failure> {
    settings.net.check().map_err(|error| crate::config::invalid(&error))?;
    let mut addr = address::choose(&Interfaces::now(), settings.bind, settings.advertise, &[]).addr;
    // The default address gives way to `[::]` if that is needed.
    if settings.advertise.is_some() && !settings.bind.ip().is_unspecified() && !reaches(settings.bind, addr) {
        return Err(Failure::new(Code::Invalid, StartError::FamiliesDiffer { bind: settings.bind, advertised: addr }));
    }
    if addr.port() == 0 {
        // The kernel will choose the port. Any number stands for it in this check.
        addr.set_port(1);
    }
    let tags = tags(settings);
    let identity = identity(settings, &tags, addr, BootId::from_u64(1))?;
    Node::new(trial_params(settings)?, &identity, 0, Instant::ZERO)
        .map_err(|error| crate::config::invalid(&error))
        .map(drop)
}

/// Returns the parameters of the node, with the keys of the key file.
///
/// # Errors
/// [`Code::Invalid`] if a setting or the key file is not valid.
pub fn params(settings: &Settings) -> Result<Params, Failure> {
    if settings.key_file.is_none() && !settings.unsealed {
        return Err(default_key::failure(DefaultKeyError::NoHome));
    }
    let params = params_with(settings, key_file::sealing(settings)?)?;
    Ok(if settings.key_file.as_deref().is_some_and(key_file::is_default) { params.with_common_key() } else { params })
}

/// Like [`params`], for a node that never runs. Any key stands for a default key that does not exist yet.
fn trial_params(settings: &Settings) -> Result<Params, Failure> {
    let is_missing = settings.key_file.as_deref().is_none_or(|path| key_file::is_default(path) && !path.exists());
    if is_missing && !settings.unsealed {
        return params_with(settings, Some(Key::random().map_err(Failure::doing("making a key"))?.into()));
    }
    params(settings)
}

fn params_with(settings: &Settings, sealing: Option<Sealing>) -> Result<Params, Failure> {
    // A burst then needs no second copy in the queue from the event loop, which has room for the longest payloads.
    let mut params = settings.params()?;
    if let Some(label) = &settings.accept_cluster {
        params = params.with_accepted_cluster(label);
    }
    match sealing {
        Some(sealing) => params.with_sealing(sealing).map_err(|error| crate::config::invalid(&error)),
        None => Ok(params.unsealed()),
    }
}

/// Returns the memory that `bruit info` would show for these settings. It is taken from event loops on loopback that
/// never run. Without such a socket, it is that of the node and its data folder alone.
///
/// # Errors
/// As [`params`], and if the system refuses that memory.
pub fn memory_bytes(settings: &Settings) -> Result<usize, Failure> {
    let (params, tags, bind) = (trial_params(settings)?, tags(settings), ([127, 0, 0, 1], 0).into());
    let of_folder = settings.data_dir().map_or(0, |_| data_dir::memory_bytes(&params));
    let (of_node, identity) = (Node::memory_bytes(&params), identity(settings, &tags, bind, BootId::from_u64(1))?);
    let loops = Loop::divided(settings.loops, params, &identity, &[], &Options { bind, ..settings.net.clone() });
    if let Err(StartError::Config(error)) = &loops {
        return Err(crate::config::invalid(error));
    }
    Ok(of_folder + loops.map_or(of_node, |(_loops, handle)| handle.info().memory_bytes))
}

/// Returns the tags as pairs of key and value.
pub fn tags(settings: &Settings) -> Vec<(&str, &str)> {
    settings.tags.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect()
}

/// Returns the identity with which the node starts, such as its name and its tags.
///
/// # Errors
/// [`Code::Invalid`] if the name is not valid.
pub fn identity<'a>(
    settings: &'a Settings,
    tags: &'a [(&'a str, &'a str)],
    addr: SocketAddr,
    boot: BootId,
) -> Result<Identity<'a>, Failure> {
    let name = bruit::Name::new(&settings.name).ok_or_else(|| {
        let max = bruit::NAME_MAX;
        Failure::new(
            Code::Invalid,
            format_args!(
                "{:?} is not a valid name: a name has 1 to {max} bytes and no control characters",
                settings.name
            ),
        )
        .advise("give one with --name")
    })?;
    Ok(Identity { name, cluster: &settings.cluster, addr, boot, zone: &settings.zone, tags })
}
