//! The fence of a node, which shows whether the node belongs to the majority of the voters, and changes of the voters.

use std::ffi::c_char;

use engine::internals::net::SetVotersError;
use engine::{NodeId, Voters};

use crate::arguments::{optional_text, text, value};
use crate::config::declared;
use crate::failure::{bruit_status, caught, fail, not_done, refused, status};
use crate::node::bruit_node;
use crate::sans_io::{bruit_core, with};
use bruit_status::{BRUIT_INVALID, BRUIT_TIMEOUT};

/// Like [`declared`], but refuses 0.
fn at_least_one(count: u32, tag: Option<&str>) -> Result<Voters, bruit_status> {
    declared(count, tag.unwrap_or_default())?.ok_or_else(|| fail(BRUIT_INVALID, "voters is 0; declare at least 1"))
}

/// Returns for how many nanoseconds this node may still act for the cluster; 0 if it may not, because no majority of the
/// voters answers it, or because its config has no voters. Call this before each step that must not happen on two sides
/// of a partition. BRUIT_RELEASED reports when others may take over the work of a dead member. Takes no lock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_fence(node: *const bruit_node) -> u64 {
    // SAFETY: the caller passes null or a node.
    let left = caught(|| Ok(unsafe { value("the node", node) }?.handle.fence().remaining()));
    left.map_or(0, |left| u64::try_from(left.as_nanos()).unwrap_or(u64::MAX))
}

/// Like bruit_fence. The clock of the program must include the time for which the machine is suspended, such as
/// CLOCK_BOOTTIME on Linux, and `now` must be read after the last datagram was received.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_fence(core: *mut bruit_core, now: u64) -> u64 {
    // SAFETY: the caller passes null or a core.
    let left = unsafe { with(core, now, |node, now, _| Ok(node.fence_deadline().since(now))) };
    left.map_or(0, |left| left.as_nanos())
}

/// Returns BRUIT_OK if a majority of the voters confirms that the member with this name holds no fence, so that its work
/// can be taken over. That also works for a member that has died before this node joined. Returns BRUIT_TIMEOUT if it may
/// hold one. Waits up to a second for the voters.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_released(node: *const bruit_node, name: *const c_char) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string.
        let (node, name) = unsafe { (value("the node", node)?, text("the name", name)?) };
        released(name, node.handle.may_hold_fence(name).map_err(not_done)?)
    })
}

/// Like bruit_released, but does not wait: if it returns BRUIT_TIMEOUT, call it again a round trip later.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_released(core: *mut bruit_core, now: u64, name: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe {
        let name = text("the name", name)?;
        with(core, now, |node, now, _| released(name, node.may_hold_fence(now, NodeId::from_name(name))))
    })
}

fn released(name: &str, may_hold_fence: bool) -> Result<(), bruit_status> {
    if may_hold_fence { Err(fail(BRUIT_TIMEOUT, format_args!("{name} may still hold a fence"))) } else { Ok(()) }
}

/// Declares another number and tag of the voters, as in bruit_config, while the node runs. Do so at every node, in any
/// order. The tag may be null: then all members vote. The node must have been started with voters.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_set_voters(node: *const bruit_node, voters: u32, tag: *const c_char) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string.
        let (node, tag) = unsafe { (value("the node", node)?, optional_text("the tag of the voters", tag)?) };
        node.handle.set_voters(at_least_one(voters, tag)?).map_err(|error| match error {
            SetVotersError::Command(error) => not_done(error),
            error => fail(BRUIT_INVALID, error),
        })
    })
}

/// Like bruit_set_voters. Allocates memory, and frees it before it returns.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_set_voters(
    core: *mut bruit_core,
    now: u64,
    voters: u32,
    tag: *const c_char,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe {
        let voters = at_least_one(voters, optional_text("the tag of the voters", tag)?)?;
        with(core, now, |node, now, _| node.set_voters(now, &voters).map_err(|error| fail(BRUIT_INVALID, error)))
    })
}

/// Goes on after the majority of the voters is lost: gives all seats to the voters that this node sees. The caller vouches
/// that the others are gone for good. If they still run behind a partition, both sides hold fences until it ends. Returns
/// BRUIT_REFUSED while the node sees a majority, or no voter at all.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_force_voters_gone(node: *const bruit_node) -> bruit_status {
    // SAFETY: the caller passes null or a node.
    status(|| unsafe { value("the node", node) }?.handle.force_voters_gone().map(drop).map_err(not_done))
}

/// Like bruit_force_voters_gone.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_force_voters_gone(core: *mut bruit_core, now: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, now, |node, now, _| node.force_voters_gone(now).map(drop).map_err(refused)) })
}
