//! The [`Node`] itself, for C programs that have sockets, a clock and an event loop of their own.

use std::ffi::{c_char, c_int, c_void};

use engine::wire::MIN_MAX_DATAGRAM;
use engine::{BootId, ConfigError, Event, Identity, Instant, Node, Order, Publication, Topic};
use libc::{sockaddr, sockaddr_storage, socklen_t};
use socket2::SockAddr;

use crate::arguments::{address, bytes, class, optional_text, store, text, value, value_mut};
use crate::config::{bruit_config, settings};
use crate::event::{bruit_event, bruit_member};
use crate::failure::{bruit_status, caught, fail, refused, status};
use crate::keys::with_default_key;
use crate::room::Room;
use bruit_status::{BRUIT_BUG, BRUIT_INVALID, BRUIT_TIMEOUT};

/// The maximum length of a datagram in bytes. Receive into a buffer with one byte more, so that a datagram that is too
/// long is not cut to a valid length.
pub const BRUIT_DATAGRAM_SIZE: usize = 1200;
const _: () = assert!(BRUIT_DATAGRAM_SIZE == MIN_MAX_DATAGRAM);

/// A node without sockets, clock and thread. Its program hands in datagrams and the time, and sends what it returns.
/// Times are nanoseconds on a monotonic clock. If a time is before the last one, the last one counts. After
/// bruit_core_new, no function allocates memory.
pub struct bruit_core {
    node: Node,
    /// The latest time that the program has given.
    now: Instant,
    datagram: [u8; BRUIT_DATAGRAM_SIZE],
    /// Whether a panic may have left the node in the middle of a change.
    broken: bool,
}

/// A datagram to send: `sendto(fd, out.data, out.len, 0, (struct sockaddr *)&out.to, out.to_len)`.
#[repr(C)]
pub struct bruit_datagram {
    /// The address of the receiver.
    pub to: sockaddr_storage,
    /// The length of that address.
    pub to_len: socklen_t,
    /// The length of the datagram.
    pub len: u32,
    /// The datagram.
    pub data: [u8; BRUIT_DATAGRAM_SIZE],
}

/// The latest time that is accepted, in nanoseconds: 146 years. Beyond it, the node could not add a timeout to the
/// time.
const LATEST: u64 = 1 << 62;

/// Checks and converts a time that the program has given.
fn instant(now: u64) -> Result<Instant, bruit_status> {
    if now > LATEST {
        return Err(fail(BRUIT_INVALID, format_args!("the time {now} is too late: give the nanoseconds of a clock")));
    }
    Ok(Instant::from_nanos(now))
}

/// Calls `work` with the node, the time and a buffer for one datagram. After a panic in `work`, the node is not used
/// any more.
pub(crate) unsafe fn with<T>(
    core: *mut bruit_core,
    now: u64,
    work: impl FnOnce(&mut Node, Instant, &mut [u8]) -> Result<T, bruit_status>,
) -> Result<T, bruit_status> {
    caught(|| {
        // SAFETY: the caller passes null or a core, which no other thread uses now.
        let core = unsafe { value_mut("the core", core) }?;
        core.now = core.now.max(instant(now)?);
        if core.broken {
            return Err(fail(BRUIT_BUG, "an earlier call has found a bug in bruit; free this core, and start another"));
        }
        core.broken = true;
        let result = work(&mut core.node, core.now, &mut core.datagram);
        core.broken = false;
        result
    })
}

/// Creates a node that joins through the seeds of the config. `boot` and `seed` are fresh random bits. The config must
/// have the address at which others reach the node: `advertise`, or else `bind`. It must also have `default_key`,
/// `key_file`, `key` or `unsealed`. Returns null if something is wrong; bruit_error says what. Then drain the datagrams
/// and the events, as after each call that takes a time.
///
/// Take `boot` from getentropy for each node, and never use a value twice, not even after a restart. The members would
/// take the new node for the old one. Where datagrams are encrypted, the boot id is also the nonce of the cipher.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_new(
    config: *const bruit_config,
    boot: u64,
    seed: u64,
    now: u64,
) -> *mut bruit_core {
    // SAFETY: the caller passes null or a config.
    unsafe { create(config, (boot, seed), now, |_, _| Ok(())) }
}

/// Creates a node, and calls `prepare` before it joins. Returns null after a failure.
pub(crate) unsafe fn create(
    config: *const bruit_config,
    (boot, seed): (u64, u64),
    now: u64,
    prepare: impl FnOnce(&mut Node, Instant) -> Result<(), bruit_status>,
) -> *mut bruit_core {
    let created = caught(|| {
        // SAFETY: the caller passes null or a config.
        let settings = unsafe { settings(config) }?;
        if settings.data_dir.is_some() {
            return Err(fail(
                BRUIT_INVALID,
                "a core opens no files: leave out config.data_dir, and see bruit_core_restore",
            ));
        }
        let addr = settings.advertise.or(settings.bind);
        let identity = Identity {
            name: settings.name.parse().map_err(|error| fail(BRUIT_INVALID, error))?,
            cluster: settings.cluster,
            addr: addr.ok_or_else(|| fail(BRUIT_INVALID, "config.advertise is missing"))?,
            boot: BootId::from_u64(boot),
            zone: settings.zone,
            tags: &settings.tags,
        };
        let now = instant(now)?;
        let mut params = settings.params;
        if settings.wants_default_key {
            params = with_default_key(params, &settings.seeds)?;
        }
        let mut node = Node::new(params, &identity, seed, now).map_err(not_created)?;
        let [high, low] = [BootId::random(), BootId::random()].map(|bits| u128::from(bits.as_u64()));
        node.set_secret(high << 64 | low);
        prepare(&mut node, now)?;
        node.join(now, &settings.seeds).map_err(refused)?;
        Ok(Box::new(bruit_core { node, now, datagram: [0; BRUIT_DATAGRAM_SIZE], broken: false }))
    });
    created.map_or(std::ptr::null_mut(), Box::into_raw)
}

fn not_created(error: ConfigError) -> bruit_status {
    if error == ConfigError::NoKey {
        return fail(
            BRUIT_INVALID,
            "the core has no key; set config.default_key = 1, or config.key_file, or config.key",
        );
    }
    fail(BRUIT_INVALID, error)
}

/// Replaces the 128 secret bits that bruit_core_new has drawn from the operating system. No program needs this call,
/// except to make a test repeatable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_set_secret(core: *mut bruit_core, high: u64, low: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe {
        with(core, 0, |node, _, _| {
            node.set_secret(u128::from(high) << 64 | u128::from(low));
            Ok(())
        })
    })
}

/// Takes a datagram that has arrived, exactly as received, with the address of its sender. A datagram that is invalid
/// for the protocol is no error: the node drops it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_receive(
    core: *mut bruit_core,
    now: u64,
    from: *const sockaddr,
    from_len: socklen_t,
    data: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, an address and a datagram, with their lengths.
    status(|| unsafe {
        let (from, data) = (address(from, from_len)?, bytes("the datagram", data, len)?);
        with(core, now, |node, now, _| {
            node.receive(now, from, data);
            Ok(())
        })
    })
}

/// Returns the time at which bruit_core_tick is due next; UINT64_MAX if there is none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_deadline(core: *const bruit_core) -> u64 {
    // SAFETY: the caller passes null or a core.
    let deadline = caught(|| Ok(unsafe { value("the core", core) }?.node.poll_timeout()));
    deadline.ok().flatten().map_or(u64::MAX, Instant::as_nanos)
}

/// Runs the timers that are due. First hand in all datagrams that have arrived: one of them may be the answer that a
/// timer waits for.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_tick(core: *mut bruit_core, now: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe {
        with(core, now, |node, now, _| {
            node.tick(now);
            Ok(())
        })
    })
}

/// Stores the next datagram to send. Returns BRUIT_TIMEOUT if there is none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_transmit(
    core: *mut bruit_core,
    now: u64,
    out: *mut bruit_datagram,
) -> bruit_status {
    let work = |node: &mut Node, now: Instant, buffer: &mut [u8]| {
        if out.is_null() {
            return Err(fail(BRUIT_INVALID, "the datagram is missing: the pointer is null"));
        }
        if node.needs_salt() {
            node.set_salt(engine::seal::Salt::random());
        }
        let transmit = node.poll_transmit(now, buffer);
        let transmit = transmit.ok_or_else(|| fail(BRUIT_TIMEOUT, "there is nothing to send"))?;
        let (to, len) = (SockAddr::from(transmit.to), transmit.len);
        // SAFETY: the pointer is valid for writes, since it is not null. The memory may be uninitialized, so no
        // reference to it is made. `to` has room for every address, and `data` for every datagram.
        unsafe {
            let storage = (&raw mut (*out).to).cast::<u8>();
            std::ptr::copy_nonoverlapping(to.as_ptr().cast::<u8>(), storage, to.len() as usize);
            (&raw mut (*out).to_len).write(to.len());
            (&raw mut (*out).len).write(len as u32);
            std::ptr::copy_nonoverlapping(buffer[..len].as_ptr(), (&raw mut (*out).data).cast::<u8>(), len);
        }
        Ok(())
    };
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, now, work) })
}

/// Stores the next event, and its data with a zero byte at the end. Returns BRUIT_TIMEOUT if there is none. The data
/// may be null with size 0, and is then left out.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_event(
    core: *mut bruit_core,
    event: *mut bruit_event,
    data: *mut c_void,
    size: usize,
) -> bruit_status {
    let work = |node: &mut Node, _: Instant, _: &mut [u8]| {
        if event.is_null() {
            return Err(fail(BRUIT_INVALID, "the event is missing: the pointer is null"));
        }
        // SAFETY: the caller passes null or a buffer of this size.
        let mut room = unsafe { Room::new(data, size) };
        let next = match node.poll_event() {
            Some(Event::Rumor(rumor)) => match node.rumor(&rumor) {
                Some(payload) => {
                    bruit_event::rumor(rumor.id.origin, rumor.id.sequence, rumor.topic, payload, &mut room)
                }
                // The program has not read its events for so long that the node has dropped the rumor.
                None => bruit_event::of(&Event::Resync { lost: 1 }, &mut room),
            },
            Some(event) => bruit_event::of(&event, &mut room),
            None => {
                let notice = node.poll_notice().ok_or_else(|| fail(BRUIT_TIMEOUT, "no event is waiting"))?;
                bruit_event::of_notice(&notice, &mut room)
            }
        };
        // SAFETY: the pointer is valid for writes, since it is not null.
        unsafe { store("the event", event, next) }
    };
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, 0, work) })
}

/// Publishes a message to all members that have subscribed to the topic. `urgency` is one of bruit_urgency.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_publish(
    core: *mut bruit_core,
    now: u64,
    topic: *const c_char,
    urgency: c_int,
    payload: *const c_void,
    len: usize,
) -> bruit_status {
    // SAFETY: the caller passes null or a core, a string and a payload.
    status(|| unsafe {
        let (topic, payload) = (Topic::new(text("the topic", topic)?), bytes("the payload", payload, len)?);
        let publication = Publication { topic, class: class(urgency)?, payload };
        with(core, now, |node, now, _| node.publish(now, publication).map(|_| ()).map_err(refused))
    })
}

/// Subscribes to the messages on a topic, or on all topics if it is null. They arrive as BRUIT_RUMOR.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_subscribe(core: *mut bruit_core, now: u64, topic: *const c_char) -> bruit_status {
    // SAFETY: the caller passes null or a core, and null or a string.
    status(|| unsafe {
        let topic = optional_text("the topic", topic)?.map(Topic::new);
        with(core, now, |node, now, _| node.subscribe(now, topic, Order::Arrival).map_err(refused))
    })
}

/// Stores up to `room` members, the node itself first. Returns how many there are, which may be more; 0 is an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_members(core: *mut bruit_core, members: *mut bruit_member, room: usize) -> usize {
    let work = |node: &mut Node, _: Instant, _: &mut [u8]| {
        for (nth, member) in node.members().take(room).enumerate() {
            // SAFETY: the caller passes null or an array of `room` members.
            unsafe { store("the array of members", members.wrapping_add(nth), bruit_member::new(&member)) }?;
        }
        Ok(node.members().count())
    };
    // SAFETY: the caller passes null or a core.
    unsafe { with(core, 0, work) }.unwrap_or(0)
}

/// Begins to leave the cluster. Go on with the loop until BRUIT_LEAVE_DONE, so that the others do not take the end of
/// the node for a crash. It first hands its keys and messages over, and reports a BRUIT_NOTICE if that fails.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_leave(core: *mut bruit_core, now: u64) -> bruit_status {
    // SAFETY: the caller passes null or a core.
    status(|| unsafe { with(core, now, |node, now, _| node.leave(now).map_err(refused)) })
}

/// Frees a node. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn bruit_core_free(core: *mut bruit_core) {
    status(|| {
        if !core.is_null() {
            // SAFETY: the core is from `bruit_core_new`, and no thread uses it any more.
            drop(unsafe { Box::from_raw(core) });
        }
        Ok(())
    });
}
