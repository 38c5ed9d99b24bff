//! Sockets and clocks of all systems but Linux, as far as the event loop needs them.
#![allow(unsafe_code)] // for one call, which reads a clock

use core::time::Duration;
use std::io;

use mio::net::UdpSocket;
use socket2::Socket;

use super::address::Family;
use super::counters::IoCounters;
use super::{Arrived, Calls, Departing, Failure, one_by_one};

/// Receives and sends one datagram with each call. Unlike on Linux, this needs no buffers.
pub(crate) struct Messages;

impl Messages {
    pub(crate) const fn new(_batch: usize) -> Self {
        Self
    }

    pub(crate) const fn memory_bytes(_batch: usize) -> usize {
        0
    }

    pub(crate) const fn many_permitted(&self, _socket: &UdpSocket) -> bool {
        false
    }

    pub(crate) fn receive(
        &mut self,
        socket: &UdpSocket,
        _calls: Calls,
        arrived: &mut [Arrived],
        bytes: &mut [u8],
        stride: usize,
    ) -> io::Result<usize> {
        one_by_one::receive(socket, arrived, bytes, stride)
    }

    pub(crate) fn send(
        &mut self,
        socket: &UdpSocket,
        _calls: Calls,
        datagrams: &[Departing],
        bytes: &[u8],
        _stride: usize,
    ) -> io::Result<usize> {
        one_by_one::send(socket, datagrams, bytes)
    }
}

/// An error queue that is always empty, since these systems do not report which datagram has failed.
pub(crate) struct ErrorQueue;

impl ErrorQueue {
    pub(crate) const fn new() -> Self {
        Self
    }

    pub(crate) const fn next(&mut self, _socket: &UdpSocket, _io: &mut IoCounters) -> Option<Failure> {
        None
    }
}

/// Sets no options: the event loop needs none here.
pub(crate) const fn prepare(_socket: &Socket, _family: Family, _joins: bool) {}

/// Returns the time since 1970 at which a file was created, or `None` if the file system does not tell it.
pub(crate) fn created_at(path: &std::path::Path) -> io::Result<Option<core::time::Duration>> {
    Ok(path.metadata()?.created().ok().and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok()))
}

/// Sets the traffic class of all further datagrams. These systems have no option for the datagrams of an IPv6 socket to
/// IPv4 addresses.
#[cfg(any(target_os = "macos", target_os = "freebsd"))]
pub(crate) fn set_traffic_class(socket: &UdpSocket, family: Family, class: u8) -> io::Result<()> {
    let socket = socket2::SockRef::from(socket);
    if family == Family::V6 { socket.set_tclass_v6(class.into()) } else { socket.set_tos_v4(class.into()) }
}

/// Refuses a traffic class. Windows would accept the option and ignore it.
#[cfg(not(any(target_os = "macos", target_os = "freebsd")))]
pub(crate) fn set_traffic_class(_socket: &UdpSocket, _family: Family, _class: u8) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses to forbid fragments. The node then finds no length above 1,200 bytes that arrives in one piece.
pub(crate) fn forbid_fragments(_socket: &UdpSocket, _family: Family, forbid: bool) -> io::Result<()> {
    if forbid { Err(io::ErrorKind::Unsupported.into()) } else { Ok(()) }
}

/// Returns `false`: these systems cannot send several datagrams as one message (segmentation offload).
pub(crate) const fn knows_segments(_socket: &UdpSocket) -> bool {
    false
}

/// Returns `false`: each datagram is sent by itself here, so no error can mean that a message of several datagrams was
/// refused.
pub(crate) const fn refuses_segments(_error: &io::Error) -> bool {
    false
}

/// Returns the time since a fixed moment. On macOS this includes the time for which the machine was suspended, during
/// which the clock of the standard library stands still. Not every BSD includes it.
#[cfg(unix)]
pub(crate) fn since_boot() -> Duration {
    read_clock(libc::CLOCK_MONOTONIC)
}

/// Returns the processor time that this thread has used.
#[cfg(any(target_os = "macos", target_os = "freebsd"))]
pub(crate) fn processor_time() -> Duration {
    read_clock(libc::CLOCK_THREAD_CPUTIME_ID)
}

/// Returns the time by the clock, in place of the processor time of this thread.
#[cfg(not(any(target_os = "macos", target_os = "freebsd")))]
pub(crate) fn processor_time() -> Duration {
    since_boot()
}

#[cfg(unix)]
fn read_clock(clock: libc::clockid_t) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is to `time`, which lives until the call returns.
    let done = unsafe { libc::clock_gettime(clock, &raw mut time) };
    assert_eq!(done, 0, "the system has this clock: {}", io::Error::last_os_error());
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Returns the time since the first call, including the time for which the machine was suspended.
#[cfg(not(unix))]
pub(crate) fn since_boot() -> Duration {
    static FIRST: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    FIRST.get_or_init(std::time::Instant::now).elapsed()
}

/// Refuses to let several event loops share a port.
pub(crate) fn share_port<T>(_socket: &T) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses to deliver datagrams by their content.
pub(crate) fn deliver_by(_socket: &UdpSocket, _at: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses to choose a processor core for this thread.
pub(crate) fn pin(_core: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses to give this thread a real-time priority.
pub(crate) fn set_realtime_priority(_priority: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses to lock the memory of this process.
pub(crate) fn lock_memory() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
