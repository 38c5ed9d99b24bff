//! Keys that all members share and may write.

use std::ffi::{c_char, c_int, c_void};
use std::fmt::Write;

use engine::net::Merged;
use engine::{Class, MergeRule, Node, SharedOp, SharedValue, SharedWrite};

use crate::arguments::{bytes, finish, optional_text, text, value};
use crate::failure::{bruit_status, fail, not_done, refused, status};
use crate::node::bruit_node;
use crate::room::Room;
use crate::sans_io::{bruit_core, with};
use bruit_status::{BRUIT_CONFLICT, BRUIT_INVALID, BRUIT_NOT_FOUND};
use engine::Span;

/// The operation that a write applies to a shared key.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum bruit_op {
    /// Sets the value to the data.
    BRUIT_OP_SET = 0,
    /// Removes the value. There is no data.
    BRUIT_OP_UNSET = 1,
    /// Adds an amount to a counter. The data is the amount as decimal text, such as "-3".
    BRUIT_OP_ADD = 2,
    /// Adds the data to a set as an element. It has at most 255 bytes.
    BRUIT_OP_INSERT = 3,
    /// Removes the element that equals the data from a set.
    BRUIT_OP_REMOVE = 4,
}

/// The rule that decides the value of a key when several members write it at the same time. The first write chooses it.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum bruit_rule {
    /// The rule that the key has. For a new key, this is the rule that fits the operation: BRUIT_RULE_CONFLICT,
    /// BRUIT_RULE_COUNTER or BRUIT_RULE_SET.
    BRUIT_RULE_KEEP = 0,
    /// All values remain, and BRUIT_KEY_CONFLICT reports them, until a member writes the key again.
    BRUIT_RULE_CONFLICT = 1,
    /// The last write wins, by the wall clocks of the writers.
    BRUIT_RULE_LATEST = 2,
    /// The highest value wins.
    BRUIT_RULE_MAX = 3,
    /// The lowest value wins.
    BRUIT_RULE_MIN = 4,
    /// The value is the sum of everything that members have added.
    BRUIT_RULE_COUNTER = 5,
    /// The value is a set.
    BRUIT_RULE_SET = 6,
}

const _: () = assert!(
    MergeRule::ALL.len() == 6
        && bruit_rule::BRUIT_RULE_CONFLICT as usize == MergeRule::Conflict as usize + 1
        && bruit_rule::BRUIT_RULE_LATEST as usize == MergeRule::Latest as usize + 1
        && bruit_rule::BRUIT_RULE_MAX as usize == MergeRule::Max as usize + 1
        && bruit_rule::BRUIT_RULE_MIN as usize == MergeRule::Min as usize + 1
        && bruit_rule::BRUIT_RULE_COUNTER as usize == MergeRule::Counter as usize + 1
        && bruit_rule::BRUIT_RULE_SET as usize == MergeRule::Set as usize + 1
);

/// Converts a value of `bruit_op` and its data.
fn operation(op: c_int, data: &[u8]) -> Result<SharedOp<'_>, bruit_status> {
    use bruit_op::*;

    let is = |known: bruit_op| op == known as c_int;
    if is(BRUIT_OP_ADD) {
        let amount = std::str::from_utf8(data).ok().and_then(|text| text.parse().ok());
        return amount.map(SharedOp::Add).ok_or_else(|| fail(BRUIT_INVALID, "the amount is no whole number"));
    }
    Ok(match op {
        _ if is(BRUIT_OP_SET) => SharedOp::Set(data),
        _ if is(BRUIT_OP_UNSET) => SharedOp::Unset,
        _ if is(BRUIT_OP_INSERT) => SharedOp::Insert(data),
        _ if is(BRUIT_OP_REMOVE) => SharedOp::Remove(data),
        _ => return Err(fail(BRUIT_INVALID, format_args!("{op} is no bruit_op"))),
    })
}

/// Converts the arguments of a write.
fn write<'a>(
    key: &'a str,
    (op, data): (c_int, &'a [u8]),
    rule: c_int,
    wall_ms: u64,
) -> Result<SharedWrite<'a>, bruit_status> {
    let unknown = || fail(BRUIT_INVALID, format_args!("{rule} is no bruit_rule"));
    let rule = match usize::try_from(rule).map_err(|_| unknown())?.checked_sub(1) {
        None => None,
        Some(nth) => Some(*MergeRule::ALL.get(nth).ok_or_else(unknown)?),
    };
    Ok(SharedWrite { key: key.as_bytes(), op: operation(op, data)?, rule, class: Class::Urgent, wall_ms })
}

fn absent(key: &str) -> bruit_status {
    fail(BRUIT_NOT_FOUND, format_args!("the key {key:?} has no value"))
}

fn in_conflict(key: &str) -> bruit_status {
    fail(BRUIT_CONFLICT, format_args!("the key {key:?} has several values; write it again to settle that"))
}

/// Stores a value, but not the elements of a set.
fn put_value(key: &str, value: SharedValue<'_>, room: &mut Room) -> Result<(), bruit_status> {
    match value {
        SharedValue::Absent => return Err(absent(key)),
        SharedValue::Bytes(bytes) => room.put(bytes),
        // Writing to a `Room` never fails.
        SharedValue::Number(number) => _ = write!(room, "{number}"),
        SharedValue::Set => {}
        SharedValue::Conflict => return Err(in_conflict(key)),
    }
    Ok(())
}

fn put_element(element: &[u8], room: &mut Room) {
    // An element has at most 255 bytes.
    room.put(&[element.len() as u8]);
    room.put(element);
}

/// Writes a key that all members share.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_set(
    node: *const bruit_node,
    key: *const c_char,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes the arguments of `bruit_write`.
    unsafe { bruit_write(node, key, bruit_op::BRUIT_OP_SET as c_int, bruit_rule::BRUIT_RULE_KEEP as c_int, data, len) }
}

/// Removes the value of a shared key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_unset(node: *const bruit_node, key: *const c_char) -> bruit_status {
    let (op, rule) = (bruit_op::BRUIT_OP_UNSET as c_int, bruit_rule::BRUIT_RULE_KEEP as c_int);
    // SAFETY: the caller passes null or a node, and a string. No data is passed.
    unsafe { bruit_write(node, key, op, rule, std::ptr::null(), 0) }
}

/// Writes a shared key: `op` is one of bruit_op, and `rule` one of bruit_rule. Refused if the key has another rule.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_write(
    node: *const bruit_node,
    key: *const c_char,
    op: c_int,
    rule: c_int,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes the arguments of `bruit_write_with_ttl`.
    unsafe { bruit_write_with_ttl(node, key, op, rule, data, len, 0) }
}

/// Like bruit_write, but a value or an addition to a counter expires after `ttl_ms` milliseconds, unless that is 0. The
/// additions of this node that have a time to live end together, `ttl_ms` after the last one.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_write_with_ttl(
    node: *const bruit_node,
    key: *const c_char,
    op: c_int,
    rule: c_int,
    data: *const c_void,
    len: usize,
    ttl_ms: u32,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, a string and a value.
        let (node, key, data) =
            unsafe { (value("the node", node)?, text("the key", key)?, bytes("the value", data, len)?) };
        node.handle.write_shared_with(&write(key, (op, data), rule, 0)?, time_to_live(ttl_ms), false).map_err(not_done)
    })
}

fn time_to_live(ms: u32) -> Option<Span> {
    (ms > 0).then(|| Span::millis(ms.into()))
}

/// Stores the value of a shared key with a zero byte at the end, and its length without that byte. If the length is not
/// below `size`, the value was cut off: call again with a larger buffer. If `len` is null, that returns BRUIT_TOO_SMALL and
/// an empty text. Data may be null. With BRUIT_CONFLICT, the value that was written last is stored. A counter is stored
/// as decimal text. A set is stored as its elements, each after one byte with its length:
/// `if (len < size) for (unsigned char *at = data; at < data + len; at += 1 + *at) use(at + 1, *at);`
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_get(
    node: *const bruit_node,
    key: *const c_char,
    data: *mut c_void,
    size: usize,
    len: *mut usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, a string, and null or a buffer of this size.
        let (node, key, mut room) = unsafe { (value("the node", node)?, text("the key", key)?, Room::new(data, size)) };
        let put = |value: SharedValue<'_>, is_conflict| put_value(key, value, &mut room).map(|()| is_conflict);
        let is_conflict = match node.handle.read_plain(key.as_bytes(), put).map_err(not_done)? {
            Some(result) => result?,
            None => put_large(node, key, &mut room)?,
        };
        // SAFETY: the pointer is null or valid for writes.
        unsafe { finish(room, len) }?;
        if is_conflict { Err(in_conflict(key)) } else { Ok(()) }
    })
}

/// Stores a set, or a key with many writers. Returns whether it is in conflict.
fn put_large(node: &bruit_node, key: &str, room: &mut Room) -> Result<bool, bruit_status> {
    match node.handle.shared(key.as_bytes()).map_err(not_done)?.map_or(Merged::Absent, |it| it.value) {
        Merged::Absent => return Err(absent(key)),
        Merged::Bytes(bytes) => room.put(&bytes),
        Merged::Number(number) => put_value(key, SharedValue::Number(number), room)?,
        Merged::Set(elements) => elements.iter().for_each(|element| put_element(element, room)),
        Merged::Conflict => {
            room.put(node.handle.get(key).ok_or_else(|| absent(key))?.as_bytes());
            return Ok(true);
        }
    }
    Ok(false)
}

/// Watches all keys that begin with a prefix, or all keys if it is null. Their changes arrive as BRUIT_KEY_CHANGED and
/// BRUIT_KEY_REMOVED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_watch(node: *const bruit_node, prefix: *const c_char) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string.
        let (node, prefix) = unsafe { (value("the node", node)?, optional_text("the prefix", prefix)?) };
        node.handle.watch_prefix(prefix.unwrap_or_default().as_bytes()).map_err(not_done)
    })
}

/// Like bruit_write. `wall_ms` is the wall clock in milliseconds since 1970. Pass it with every rule: with 0, the writes
/// of a node that has started alone can seem older than the cluster's last fold, and are dropped when it joins.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_write(
    core: *mut bruit_core,
    now: u64,
    wall_ms: u64,
    key: *const c_char,
    op: c_int,
    rule: c_int,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes the arguments of `bruit_core_write_with_ttl`.
    unsafe { bruit_core_write_with_ttl(core, now, wall_ms, key, op, rule, data, len, 0) }
}

/// Like bruit_core_write, with the time to live of bruit_write_with_ttl.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_write_with_ttl(
    core: *mut bruit_core,
    now: u64,
    wall_ms: u64,
    key: *const c_char,
    op: c_int,
    rule: c_int,
    data: *const c_void,
    len: usize,
    ttl_ms: u32,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, a string and a value.
    status(|| unsafe {
        let write = write(text("the key", key)?, (op, bytes("the value", data, len)?), rule, wall_ms)?;
        with(core, now, |node, now, _| match time_to_live(ttl_ms) {
            Some(ttl) => node.write_shared_with_ttl(now, &write, ttl).map_err(refused),
            None => node.write_shared(now, write).map(|_| ()).map_err(refused),
        })
    })
}

/// Like bruit_get.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_get(
    core: *mut bruit_core,
    key: *const c_char,
    data: *mut c_void,
    size: usize,
    len: *mut usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, a string, null or a buffer of this size, and a pointer that is null or
    // valid for writes.
    status(|| unsafe {
        let (key, mut room) = (text("the key", key)?, Room::new(data, size));
        let is_conflict = with(core, 0, |node, _, _| put_from_core(node, key, &mut room))?;
        finish(room, len)?;
        if is_conflict { Err(in_conflict(key)) } else { Ok(()) }
    })
}

/// Stores the value of a key. Returns whether it is in conflict.
fn put_from_core(node: &Node, key: &str, room: &mut Room) -> Result<bool, bruit_status> {
    node.check_ready().map_err(refused)?;
    let merged = node.merged(key.as_bytes());
    let is_conflict = matches!(merged, Some((_, SharedValue::Conflict)));
    let shown = if is_conflict { node.shared(key.as_bytes()) } else { merged };
    match shown.map_or(SharedValue::Absent, |(_, value)| value) {
        SharedValue::Set => for_each_distinct(|| node.shared_elements(key.as_bytes()), |it| put_element(it, room)),
        value => put_value(key, value, room)?,
    }
    Ok(is_conflict)
}

/// Like bruit_watch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_watch(core: *mut bruit_core, now: u64, prefix: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe {
        let prefix = optional_text("the prefix", prefix)?.unwrap_or_default();
        with(core, now, |node, now, _| node.watch_prefix(now, prefix.as_bytes()).map_err(refused))
    })
}

/// Visits each element once, although several members may have added it. To allocate nothing, this sorts blocks of
/// elements on the stack, and passes over the earlier elements once for each block.
fn for_each_distinct<'a, I: Iterator<Item = &'a [u8]>>(elements: impl Fn() -> I, mut visit: impl FnMut(&'a [u8])) {
    const BLOCK: usize = 1_024;
    let (mut rest, mut block) = (elements(), [&[][..]; BLOCK]);
    for done in (0..).step_by(BLOCK) {
        let mut len = 0;
        for element in rest.by_ref().take(BLOCK) {
            block[len] = element;
            len += 1;
        }
        let block = &mut block[..len];
        block.sort_unstable();
        let mut is_known = [false; BLOCK];
        for earlier in elements().take(done) {
            let at = block.partition_point(|element| *element < earlier);
            if block.get(at) == Some(&earlier) {
                is_known[at] = true;
            }
        }
        (0..len)
            .filter(|at| !is_known[*at] && (*at == 0 || block[at - 1] != block[*at]))
            .for_each(|at| visit(block[at]));
        if len < BLOCK {
            return;
        }
    }
}
