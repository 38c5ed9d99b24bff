//! The tags of members: short texts under short names, which all members can read. C programs write several tags as one
//! text, with one `KEY=VALUE` in each line.

use std::ffi::{c_char, c_void};

use engine::net::SetTagsError;
use engine::{MemberView, NodeId};

use crate::arguments::{finish, optional_text, value};
use crate::config::pairs;
use crate::failure::{bruit_status, fail, not_done, status};
use crate::node::bruit_node;
use crate::room::Room;
use crate::sans_io::{bruit_core, with};
use bruit_status::{BRUIT_INVALID, BRUIT_NOT_FOUND};

/// Writes the value of one tag of a member, or the text with all of its tags.
fn put(member: &MemberView<'_>, key: Option<&str>, room: &mut Room) -> Result<(), bruit_status> {
    let Some(key) = key else {
        for (nth, (key, value)) in member.tags().enumerate() {
            let line_break = if nth == 0 { "" } else { "\n" };
            [line_break, key, "=", value].iter().for_each(|part| room.put(part.as_bytes()));
        }
        return Ok(());
    };
    let found = member.tags().find(|(known, _)| *known == key);
    let missing = || fail(BRUIT_NOT_FOUND, format_args!("{} has no tag {key:?}", member.name));
    room.put(found.ok_or_else(missing)?.1.as_bytes());
    Ok(())
}

fn unknown(member: u64) -> bruit_status {
    fail(BRUIT_NOT_FOUND, format_args!("no member has the id {member}"))
}

/// Replaces all tags of this node. They have the same form as in bruit_config; null removes all. The other members
/// report the node as BRUIT_UP again, so use tags for what changes a few times a day at most.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_set_tags(node: *const bruit_node, tags: *const c_char) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string.
        let (node, tags) = unsafe { (value("the node", node)?, optional_text("the text with the tags", tags)?) };
        node.handle.set_tags(pairs(tags.unwrap_or_default())?).map_err(|error| match error {
            SetTagsError::Command(error) => not_done(error),
            error => fail(BRUIT_INVALID, error),
        })
    })
}

/// Stores the value of a tag of the member with this id, with a zero byte at the end, and its length without that byte.
/// If the key is null, stores all tags, in the form that bruit_config has. Data and length may be null. Allocates no
/// memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_tag(
    node: *const bruit_node,
    member: u64,
    key: *const c_char,
    data: *mut c_void,
    size: usize,
    len: *mut usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, null or a string, and null or a buffer of this size.
        let (node, key, mut room) =
            unsafe { (value("the node", node)?, optional_text("the key", key)?, Room::new(data, size)) };
        let mut found = None;
        node.handle.visit_members(|seen| {
            if seen.id == NodeId::from_u64(member) && found.is_none() {
                found = Some(put(seen, key, &mut room));
            }
        });
        found.unwrap_or_else(|| Err(unknown(member)))?;
        // SAFETY: the pointer is null or valid for writes.
        unsafe { finish(room, len) }
    })
}

/// Like bruit_set_tags. Allocates memory, and frees it before it returns.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_set_tags(core: *mut bruit_core, now: u64, tags: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe {
        let tags = pairs(optional_text("the text with the tags", tags)?.unwrap_or_default())?;
        with(core, now, |node, now, _| node.set_tags(now, tags).map_err(|error| fail(BRUIT_INVALID, error)))
    })
}

/// Like bruit_tag.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_tag(
    core: *mut bruit_core,
    member: u64,
    key: *const c_char,
    data: *mut c_void,
    size: usize,
    len: *mut usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, null or a string, null or a buffer of this size, and a pointer that is
    // null or valid for writes.
    status(|| unsafe {
        let (key, mut room) = (optional_text("the key", key)?, Room::new(data, size));
        with(core, 0, |node, _, _| {
            let found = node.member(NodeId::from_u64(member)).ok_or_else(|| unknown(member))?;
            put(&found, key, &mut room)
        })?;
        finish(room, len)
    })
}
