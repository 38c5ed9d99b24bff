//! Runs a node on threads of its own, as the library does, but also counts its allocations.

use std::io;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bruit::net::{Dscp, Handle, Loop, Loops, Options, Scheduling, StartError};
use bruit::{Identity, Params};

use super::default_folder::ADVICE;

/// Starts a node. `ended` is called on the thread of the node's first event loop when this loop has ended, for whatever
/// reason. The others end with it.
///
/// # Errors
/// If the node cannot start. The error says what to change.
pub fn start(
    (loops, scheduling): (Loops, Scheduling),
    params: Params,
    identity: &Identity<'_>,
    seeds: &[SocketAddr],
    (options, dscp, data_dir): (&Options, Dscp, Option<&Path>),
    ended: impl FnOnce(io::Result<()>) + Send + 'static,
) -> Result<Handle, StartError> {
    scheduling.check()?;
    let (mut all, handle) = Loop::divided(loops, params, identity, seeds, options)?;
    all.iter_mut().try_for_each(|event_loop| event_loop.set_dscp(dscp))?;
    if let (Some(dir), Some(first)) = (data_dir, all.first_mut()) {
        first.set_data_dir(dir)?;
        try_writing(dir).map_err(|error| StartError::Os {
            doing: "writing the data folder",
            error: io::Error::new(error.kind(), format!("{dir:?}: {error}; {ADVICE}")),
        })?;
    }
    let mut ended = Some(ended);
    for event_loop in all {
        // The first event loop takes it.
        let ended = ended.take();
        let work = move || {
            let run = AssertUnwindSafe(|| crate::allocations::count(|| event_loop.run()));
            // If the loop panics, the agent must end as well instead of going on without a node.
            let result =
                catch_unwind(run).unwrap_or_else(|_| Err(io::Error::other("it panicked; the message is above")));
            if let Some(ended) = ended {
                ended(result);
            }
        };
        scheduling.spawn(&identity.name.to_string(), work)?;
    }
    Ok(handle)
}

/// Fails if the folder is missing, read-only or full. The node would go on without it, and store nothing.
fn try_writing(dir: &Path) -> io::Result<()> {
    // The node does not say why it could not create the folder.
    std::fs::create_dir_all(dir)?;
    let path = dir.join("trial");
    std::fs::write(&path, [0]).and(std::fs::remove_file(&path))
}
