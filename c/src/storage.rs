//! State that survives a restart: the data folder of a running node, and the snapshots of a core.

use std::ffi::{c_int, c_void};
use std::time::{Instant as Clock, UNIX_EPOCH};

use engine::{Instant, Node};

use crate::arguments::{bytes, store, value};
use crate::config::bruit_config;
use crate::failure::{bruit_status, fail, not_done, status};
use crate::node::{bruit_node, duration, waited_in_vain};
use crate::sans_io::{bruit_core, create, with};
use bruit_status::{BRUIT_INVALID, BRUIT_REFUSED, BRUIT_TIMEOUT};

/// The maximum length of a part of a snapshot in bytes.
pub const BRUIT_PART_SIZE: usize = 16384;

/// The status of a node's snapshots.
#[repr(C)]
pub struct bruit_storage {
    /// When the state was last stored, in milliseconds since 1970; 0 if it never was.
    pub stored_at_ms: u64,
    /// The size of the last snapshot.
    pub bytes: u64,
    /// How many snapshots were stored since the start.
    pub snapshots: u64,
    /// How many attempts have failed since the start.
    pub failures: u64,
    /// 1 if nothing has changed since the last snapshot, else 0.
    pub is_current: u32,
    /// 1 if the last attempt has failed, else 0.
    pub is_failing: u32,
}

/// A part of a snapshot. The snapshot is the data of all parts from a first one to the last one.
#[repr(C)]
pub struct bruit_part {
    /// 1 if a snapshot begins with this part. Discard the parts of an unfinished one.
    pub is_first: u32,
    /// 1 if the snapshot ends with this part.
    pub is_last: u32,
    /// 1 if the state changes faster than the parts are taken. Take all remaining ones before any other call.
    pub is_behind: u32,
    /// The length of the data.
    pub len: u32,
    /// The data.
    pub data: [u8; BRUIT_PART_SIZE],
}

/// Stores what the node has in its data folder. Returns BRUIT_REFUSED if it has none. Does not wait.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_stored(node: *const bruit_node, storage: *mut bruit_storage) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        let found = node.handle.storage().ok_or_else(|| fail(BRUIT_REFUSED, "the node has no config.data_dir"))?;
        let since_1970 = found.stored_at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        let found = bruit_storage {
            stored_at_ms: u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX),
            bytes: found.bytes,
            snapshots: found.stored,
            failures: found.failures,
            is_current: found.is_current.into(),
            is_failing: found.is_failing.into(),
        };
        // SAFETY: the caller passes null or room for the result.
        unsafe { store("the storage", storage, found) }
    })
}

/// Waits until the node is ready, and a share of the members, from 0 to 1, has all writes of this node on disk. Returns
/// BRUIT_TIMEOUT otherwise; the writes still spread. Several threads may wait at once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_wait_stored(node: *const bruit_node, share: f64, timeout_ms: c_int) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        if !(0.0..=1.0).contains(&share) {
            return Err(fail(BRUIT_INVALID, format_args!("the share is {share}; it can be 0 to 1")));
        }
        let (began, timeout) = (Clock::now(), duration(timeout_ms));
        if !node.handle.wait_ready(timeout) {
            return Err(waited_in_vain(node));
        }
        let coverage =
            node.handle.wait_stored(share, timeout.saturating_sub(began.elapsed())).map_err(not_done)?.coverage;
        let (held, of) = (coverage.held, coverage.of);
        if f64::from(held) >= (share * f64::from(of)).ceil() {
            return Ok(());
        }
        let unable = node.handle.unable_to_store().map_err(not_done)?.len();
        let why = "no data folder or a failing disk";
        Err(fail(BRUIT_TIMEOUT, format_args!("{held} of {of} members have the writes on disk; {unable} with {why}")))
    })
}

/// Creates a node as bruit_core_new does, but one that hands out snapshots of its state. `snapshot` is the last one that
/// the program has stored; at the first start, `len` is 0. `wall_ms` is the time in milliseconds since 1970. Returns null
/// if the snapshot is truncated, of a newer format, or of another name or cluster; bruit_error says which.
/// A file of 0 bytes is a snapshot that was lost. This call cannot tell it from a first start, so check for that before.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_restore(
    config: *const bruit_config,
    boot: u64,
    seed: u64,
    now: u64,
    wall_ms: u64,
    snapshot: *const c_void,
    len: usize,
) -> *mut bruit_core {
    let prepare = |node: &mut Node, now: Instant| {
        // SAFETY: the caller passes a snapshot of this length.
        let snapshot = unsafe { bytes("the snapshot", snapshot, len) }?;
        if snapshot.is_empty() {
            node.keep_snapshots();
            return Ok(());
        }
        node.restore(now, wall_ms, snapshot).map_err(|error| fail(BRUIT_INVALID, error))
    };
    // SAFETY: the caller passes null or a config.
    unsafe { create(config, (boot, seed), now, prepare) }
}

/// Returns the time from which bruit_core_snapshot has a part; UINT64_MAX if nothing has to be stored. Ask after each
/// call that takes a time, and sleep no longer than this.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_snapshot_due(core: *mut bruit_core) -> u64 {
    // SAFETY: the caller passes null or a core.
    unsafe { with(core, 0, |node, _, _| Ok(node.snapshot_due())) }.ok().flatten().map_or(u64::MAX, Instant::as_nanos)
}

/// Stores the next part of a snapshot. Returns BRUIT_TIMEOUT if none is due. Other calls may come between two parts.
/// After the last part, or if a write fails, call bruit_core_snapshot_done.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_snapshot(
    core: *mut bruit_core,
    now: u64,
    wall_ms: u64,
    part: *mut bruit_part,
) -> bruit_status {
    let work = |node: &mut Node, now: Instant, _: &mut [u8]| {
        if part.is_null() {
            return Err(fail(BRUIT_INVALID, "the part is missing: the pointer is null"));
        }
        let nothing = || fail(BRUIT_TIMEOUT, "there is nothing to store");
        if node.snapshot_due().is_none_or(|due| due > now) {
            return Err(nothing());
        }
        let mut data = [0; BRUIT_PART_SIZE];
        let taken = node.poll_snapshot(now, wall_ms, &mut data).ok_or_else(nothing)?;
        let [is_first, is_last, is_behind] = [taken.is_first, taken.is_last, taken.is_behind].map(u32::from);
        // SAFETY: the caller passes room for a part.
        unsafe { store("the part", part, bruit_part { is_first, is_last, is_behind, len: taken.len as u32, data }) }
    };
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, now, work) })
}

/// Ends a snapshot. `error` is 0 if the whole snapshot would survive a power cut from now on, and the node then tells
/// members that wait for this. Otherwise it is the errno of the failure, and the node tries again later.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_snapshot_done(core: *mut bruit_core, now: u64, error: c_int) -> bruit_status {
    let work = |node: &mut Node, now: Instant, _: &mut [u8]| {
        match error {
            0 => node.snapshot_stored(now),
            error => node.snapshot_failed(now, Some(error)),
        }
        Ok(())
    };
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, now, work) })
}

/// Makes a snapshot due at once. Call this and store the snapshot before bruit_core_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_last_snapshot(core: *mut bruit_core) -> bruit_status {
    let work = |node: &mut Node, _: Instant, _: &mut [u8]| {
        node.snapshot_status()
            .ok_or_else(|| fail(BRUIT_REFUSED, "only a core from bruit_core_restore has snapshots"))?;
        node.request_last_snapshot();
        Ok(())
    };
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, 0, work) })
}
