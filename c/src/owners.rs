//! The owners of a key.

use std::ffi::{c_char, c_void};

use engine::owners::{Among, Owner};

use crate::arguments::{bytes, optional_text, store, value};
use crate::failure::{bruit_status, fail, status};
use crate::node::bruit_node;
use crate::sans_io::{bruit_core, with};
use bruit_status::BRUIT_INVALID;

/// The highest number of owners that one call returns.
pub const BRUIT_OWNERS_MAX: usize = 64;

/// A flag for bruit_owners: skips the members that are suspected.
pub const BRUIT_WITHOUT_SUSPECTS: u32 = 1;

/// The arguments that both functions share, after they were checked.
struct Query<'a> {
    key: &'a [u8],
    tag: Option<(&'a str, &'a str)>,
    skips_suspects: bool,
}

impl Query<'_> {
    unsafe fn new(
        (key, len): (*const c_void, usize),
        tag: *const c_char,
        flags: u32,
        room: usize,
    ) -> Result<Self, bruit_status> {
        // SAFETY: the caller passes null or `len` bytes, and null or a string.
        let (key, tag) = unsafe { (bytes("the key", key, len)?, optional_text("the tag", tag)?) };
        let malformed = |tag: &str| fail(BRUIT_INVALID, format_args!("the tag {tag:?} is not of the form KEY=VALUE"));
        let tag = tag.map(|tag| tag.split_once('=').ok_or_else(|| malformed(tag))).transpose()?;
        if flags & !BRUIT_WITHOUT_SUSPECTS != 0 {
            return Err(fail(BRUIT_INVALID, format_args!("the flags are {flags}; give 0 or BRUIT_WITHOUT_SUSPECTS")));
        }
        if room > BRUIT_OWNERS_MAX {
            return Err(fail(
                BRUIT_INVALID,
                format_args!("{room} owners are too many; the limit is {BRUIT_OWNERS_MAX}"),
            ));
        }
        Ok(Self { key, tag, skips_suspects: flags != 0 })
    }
}

/// Stores the ids of the owners, and their number.
unsafe fn put(found: impl Iterator<Item = u64>, owners: *mut u64, count: *mut usize) -> Result<(), bruit_status> {
    let mut stored = 0;
    for id in found {
        // SAFETY: the caller passes null or an array with room for all. If it is null, this fails for the first id.
        unsafe { store("the array of owners", owners.wrapping_add(stored), id) }?;
        stored += 1;
    }
    // SAFETY: the pointer is null or valid for writes.
    unsafe { store("the count", count, stored) }
}

/// Stores the ids of the members that own a key, the first owner first, and their number: `room`, or fewer if there are
/// not so many. `room` is at most BRUIT_OWNERS_MAX. The owners are in different zones while there are any. Members that
/// are down, unreachable or about to leave own nothing. `tag` is null, or KEY=VALUE to choose only among the members
/// with this tag. `flags` is 0 or BRUIT_WITHOUT_SUSPECTS.
///
/// Nodes that know the same members give the same answer. Two members can own a key for a moment: see docs/owners.md.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_owners(
    node: *const bruit_node,
    key: *const c_void,
    len: usize,
    tag: *const c_char,
    flags: u32,
    owners: *mut u64,
    room: usize,
    count: *mut usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, null or `len` bytes, and null or a string.
        let (node, query) = unsafe { (value("the node", node)?, Query::new((key, len), tag, flags, room)?) };
        let view = node.handle.view();
        let among = query.tag.map_or_else(|| view.select(), |(key, value)| view.select().with_tag(key, value));
        let among = if query.skips_suspects { among.without_suspects() } else { among };
        let found = among.owners(query.key, room);
        // SAFETY: the caller passes null or an array of `room` ids, and a pointer that is null or valid for writes.
        unsafe { put(found.iter().map(|owner| owner.id().as_u64()), owners, count) }
    })
}

/// Like bruit_owners.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_owners(
    core: *mut bruit_core,
    key: *const c_void,
    len: usize,
    tag: *const c_char,
    flags: u32,
    owners: *mut u64,
    room: usize,
    count: *mut usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, null or `len` bytes, null or a string, null or an array of `room` ids,
    // and a pointer that is null or valid for writes.
    status(|| unsafe {
        let query = Query::new((key, len), tag, flags, room)?;
        let among = query.tag.map_or(Among::ALL, |(key, value)| Among::ALL.with_tag(key, value));
        let among = if query.skips_suspects { among.without_suspects() } else { among };
        let mut found = [Owner::default(); BRUIT_OWNERS_MAX];
        with(core, 0, |node, _, _| {
            let found = node.owners(query.key, among, &mut found[..room]);
            put(found.iter().map(|owner| owner.id().as_u64()), owners, count)
        })
    })
}
