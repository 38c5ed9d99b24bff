//! A node with its event loop, for C programs: each function calls the method of [`Handle`] that does the same.

use std::ffi::{c_char, c_int, c_void};
use std::os::fd::AsRawFd;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use engine::net::{Builder, CommandError, Delivery, Handle, Incoming, Readiness, Shutdown};
use engine::{Class, Order, Phase, Refusal, Topic};

use crate::arguments::{bytes, class, optional_text, store, text, value};
use crate::config::{bruit_config, settings};
use crate::event::{bruit_event, bruit_member};
use crate::failure::{bruit_status, caught, fail, not_done, refused, status};
use crate::keys::with_default_key;
use crate::room::Room;
use bruit_status::{BRUIT_ENDED, BRUIT_INTERRUPTED, BRUIT_INVALID, BRUIT_SYSTEM, BRUIT_TIMEOUT};

/// How urgently a message spreads.
#[repr(C)]
pub enum bruit_urgency {
    /// Each member forwards the message as soon as it arrives.
    BRUIT_URGENT = 0,
    /// The message is sent in gossip rounds.
    BRUIT_NORMAL = 1,
    /// The message is sent in gossip rounds, after all others.
    BRUIT_BULK = 2,
}

const _: () = assert!(
    bruit_urgency::BRUIT_URGENT as usize == Class::Urgent as usize
        && bruit_urgency::BRUIT_NORMAL as usize == Class::Normal as usize
        && bruit_urgency::BRUIT_BULK as usize == Class::Bulk as usize
);

/// A node that runs on a thread of its own.
pub struct bruit_node {
    pub(crate) handle: Handle,
    readiness: Readiness,
    /// The memory for the payload of the next rumor. It is reused, so that reading events allocates nothing.
    spare: Mutex<Vec<u8>>,
}

impl bruit_node {
    /// Takes the next event, if one is waiting, and converts it to the form for C programs.
    fn take(&self, data: &mut Room) -> Option<bruit_event> {
        let mut spare = self.spare.lock().unwrap_or_else(PoisonError::into_inner);
        let incoming = self.handle.next_reusing(Duration::ZERO, &mut spare)?;
        let event = bruit_event::of_incoming(&incoming, data);
        if let Incoming::Delivery(Delivery::Rumor(rumor)) = incoming {
            *spare = rumor.payload;
        }
        Some(event)
    }

    /// Waits for the next event until the deadline.
    fn next(&self, deadline: Option<Instant>, data: &mut Room) -> Result<bruit_event, bruit_status> {
        loop {
            if let Some(event) = self.take(data) {
                return Ok(event);
            }
            if self.handle.wait_stopped(Duration::ZERO) {
                // An event may have arrived just before the node ended.
                return self.take(data).ok_or_else(|| fail(BRUIT_ENDED, "the node has ended"));
            }
            sleep(&self.readiness, deadline)?;
        }
    }
}

/// Sleeps until the descriptor may be readable. Fails if the deadline is over. Unlike [`Handle::next`], this allocates
/// nothing, and returns when a signal handler has run.
pub(crate) fn sleep(readiness: &Readiness, deadline: Option<Instant>) -> Result<(), bruit_status> {
    let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    if left == Some(Duration::ZERO) {
        return Err(fail(BRUIT_TIMEOUT, "nothing has come in time"));
    }
    // Round up, so that the last millisecond is no busy loop.
    let left = left.map_or(-1, |left| c_int::try_from(left.as_millis() + 1).unwrap_or(c_int::MAX));
    let mut watched = libc::pollfd { fd: readiness.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one `pollfd`, which outlives the call.
    if unsafe { libc::poll(&raw mut watched, 1, left) } >= 0 {
        return Ok(());
    }
    let error = std::io::Error::last_os_error();
    let interrupted = error.kind() == std::io::ErrorKind::Interrupted;
    Err(fail(if interrupted { BRUIT_INTERRUPTED } else { BRUIT_SYSTEM }, error))
}

/// Returns the duration for a number of milliseconds. A negative number means that there is no limit.
pub(crate) fn duration(timeout_ms: c_int) -> Duration {
    u64::try_from(timeout_ms).map_or(Duration::MAX, Duration::from_millis)
}

/// Starts a node. Returns before the node has joined: the event BRUIT_JOINED reports that. Returns null if the node
/// cannot start; bruit_error says why. End the node with bruit_free.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_start(config: *const bruit_config) -> *mut bruit_node {
    let started = caught(|| {
        // SAFETY: the caller passes null or a config.
        let settings = unsafe { settings(config) }?;
        let payload = settings.params.limits().rumor_payload as usize;
        let named = Builder::new(settings.name).map_err(|error| fail(BRUIT_INVALID, error))?.views_from_start(false);
        let params = with_default_key(settings.params, &settings.seeds)?;
        let mut builder = named.cluster(settings.cluster).zone(settings.zone).seeds(settings.seeds).params(params);
        for (key, value) in settings.tags {
            builder = builder.tag(key, value);
        }
        if let Some(addr) = settings.bind {
            builder = builder.bind(addr);
        }
        if let Some(addr) = settings.advertise {
            builder = builder.advertise(addr);
        }
        if let Some(dir) = settings.data_dir {
            builder = builder.data_dir(dir);
        }
        let handle = builder.start().map_err(|error| fail(BRUIT_SYSTEM, error))?;
        let readiness = handle.readiness().map_err(|error| fail(BRUIT_SYSTEM, error))?;
        Ok(Box::new(bruit_node { handle, readiness, spare: Mutex::new(Vec::with_capacity(payload)) }))
    });
    started.map_or(std::ptr::null_mut(), Box::into_raw)
}

/// Waits until the node is a member of the cluster, and ready as for bruit_wait_ready. When the time is over, being a
/// member is enough. Before the node is a member, it refuses to publish and to write.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_wait_joined(node: *const bruit_node, timeout_ms: c_int) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        if node.handle.wait_joined(duration(timeout_ms)) { Ok(()) } else { Err(waited_in_vain(node)) }
    })
}

/// Waits until the node is a member that holds the keys of its cluster. A founder on a fixed port is ready after 1.25 s
/// with the default settings.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_wait_ready(node: *const bruit_node, timeout_ms: c_int) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        if node.handle.wait_ready(duration(timeout_ms)) { Ok(()) } else { Err(waited_in_vain(node)) }
    })
}

/// Reports why a node has not joined, or is not ready.
pub(crate) fn waited_in_vain(node: &bruit_node) -> bruit_status {
    match node.handle.phase() {
        Phase::Leaving | Phase::Left => fail(BRUIT_ENDED, "the node has left the cluster"),
        _ if node.handle.wait_stopped(Duration::ZERO) => fail(BRUIT_ENDED, "the node has ended"),
        Phase::Idle | Phase::Joining => fail(BRUIT_TIMEOUT, "the node has not joined in time"),
        Phase::Joined => fail(BRUIT_TIMEOUT, "the node is a member, but has not become ready in time"),
    }
}

/// Makes the node send with this cluster label, and also accept a second one unless that is null. To change the label
/// of a running cluster, take each step at all members: (old, new), (new, old), (new, null).
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_set_cluster(
    node: *const bruit_node,
    label: *const c_char,
    also_accepted: *const c_char,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string for each label.
        let (node, label, second) = unsafe {
            (value("the node", node)?, text("the label", label)?, optional_text("the second label", also_accepted)?)
        };
        node.handle.set_cluster(label, second).map_err(not_done)
    })
}

/// Stores the next event, and its data with a zero byte at the end. Waits for it: a timeout of 0 does not wait, and a
/// negative one has no limit. The data may be null with size 0, and is then left out. Allocates no memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_next(
    node: *const bruit_node,
    timeout_ms: c_int,
    event: *mut bruit_event,
    data: *mut c_void,
    size: usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        if event.is_null() {
            return Err(fail(BRUIT_INVALID, "the event is missing: the pointer is null"));
        }
        // SAFETY: the caller passes null or a buffer of this size.
        let mut room = unsafe { Room::new(data, size) };
        let next = node.next(Instant::now().checked_add(duration(timeout_ms)), &mut room)?;
        // SAFETY: the pointer is valid for writes, since it is not null.
        unsafe { store("the event", event, next) }
    })
}

/// Returns a file descriptor that is readable while events wait, for a poll or epoll of your own; -1 without a node.
/// When it is readable, call bruit_next with a timeout of 0 while it returns BRUIT_OK. After BRUIT_ENDED it stays
/// readable, so stop watching it. Do not read from it or close it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_fd(node: *const bruit_node) -> c_int {
    // SAFETY: the caller passes null or a node.
    caught(|| Ok(unsafe { value("the node", node) }?.readiness.as_raw_fd())).unwrap_or(-1)
}

/// Stores up to `room` members, the node itself included. Returns how many there are, which may be more; 0 is an
/// error. Allocates no memory.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_members(node: *const bruit_node, members: *mut bruit_member, room: usize) -> usize {
    let counted = caught(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        let mut count = 0;
        let mut stored = Ok(());
        node.handle.visit_members(|member| {
            if count < room && stored.is_ok() {
                // SAFETY: the caller passes null or an array of `room` members. If the array is null, `store` fails for
                // the first member, and no other member is stored.
                stored =
                    unsafe { store("the array of members", members.wrapping_add(count), bruit_member::new(member)) };
            }
            count += 1;
        });
        stored.map(|()| count)
    });
    counted.unwrap_or(0)
}

/// Publishes a message to all members that have subscribed to the topic. `urgency` is one of bruit_urgency. Does not
/// wait for the node, and allocates no memory. BRUIT_OK means that the message is queued, and will be sent. If messages
/// come faster than the node can send them, the result is BRUIT_BUSY.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_publish(
    node: *const bruit_node,
    topic: *const c_char,
    urgency: c_int,
    payload: *const c_void,
    len: usize,
) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, a string and a payload.
        let (node, topic, payload) =
            unsafe { (value("the node", node)?, text("the topic", topic)?, bytes("the payload", payload, len)?) };
        if matches!(node.handle.phase(), Phase::Idle | Phase::Joining) {
            return Err(refused(Refusal::NotJoined));
        }
        node.handle.try_publish(Topic::new(topic), class(urgency)?, payload).map(drop).map_err(not_done)
    })
}

/// Subscribes to the messages on a topic, or on all topics if it is null. They arrive as BRUIT_RUMOR.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_subscribe(node: *const bruit_node, topic: *const c_char) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node, and null or a string.
        let (node, topic) = unsafe { (value("the node", node)?, optional_text("the topic", topic)?) };
        node.handle.subscribe(topic.map(Topic::new), Order::Arrival).map_err(not_done)
    })
}

/// Hands the keys and messages of the node over, and returns BRUIT_UNCONFIRMED if no member confirms them. Then leaves the
/// cluster, waits until enough members know, and ends the node. If that takes longer than the timeout, the
/// node ends anyway, and the result is BRUIT_TIMEOUT. The node must still be freed. With a data folder, the last
/// snapshot can take 10 s more.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_leave(node: *const bruit_node, timeout_ms: c_int) -> bruit_status {
    status(|| {
        // SAFETY: the caller passes null or a node.
        let node = unsafe { value("the node", node) }?;
        match node.handle.shutdown(duration(timeout_ms)) {
            Shutdown::Left { .. } => Ok(()),
            end @ Shutdown::Unconfirmed { .. } => {
                Err(fail(bruit_status::BRUIT_UNCONFIRMED, format_args!("the node has {end}")))
            }
            Shutdown::Hangs => Err(not_done(CommandError::NoAnswer)),
            _ => Err(fail(BRUIT_TIMEOUT, "the node has ended, but the others may take that for a crash")),
        }
    })
}

/// Ends a node and frees it. If it has not left yet, it says farewell first, which takes at most 1 s. With a data
/// folder, it then waits up to 12 s for the last snapshot. A failed handover is reported on the standard error. Null is
/// ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_free(node: *mut bruit_node) {
    status(|| {
        if !node.is_null() {
            // SAFETY: the node is from `bruit_start`, and no thread uses it any more.
            drop(unsafe { Box::from_raw(node) });
        }
        Ok(())
    });
}
