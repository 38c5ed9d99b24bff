//! Batches of received datagrams and of datagrams to send. One system call handles a whole batch. The buffers are
//! allocated once.

use core::net::SocketAddr;
use std::io;

use super::Transport;
use crate::net::system::address::Family;
use crate::net::system::counters::IoCounters;
use crate::net::system::{Arrived, Calls, Departing, Messages, SendError, refuses_calls, refuses_segments};
use crate::wire::EVENT_LOOP_AT;

/// The number of datagrams that the first receiving system call after a quiet time asks for. The caches are cold then,
/// so preparing the headers of a whole batch would cost more than receiving the datagram.
const FIRST_BATCH: usize = 4;

/// The number of batches for which segmentation offload (GSO, `UDP_SEGMENT`) stays off after the kernel has refused it.
/// By then the cause may have gone: often the path MTU to one peer has become too small for its datagrams.
const GSO_PAUSE_BATCHES: u32 = 1_000;

/// A placeholder for the destination in entries that are not in use.
const NOWHERE: SocketAddr = SocketAddr::new(core::net::IpAddr::V4(core::net::Ipv4Addr::UNSPECIFIED), 0);

/// The datagrams that one system call has received. The next call overwrites them.
pub(crate) struct Inbound {
    messages: Messages,
    /// The number of messages that the next call asks for: [`FIRST_BATCH`], or a whole batch if the last call received
    /// as many as it asked for.
    ask: usize,
    arrived: Box<[Arrived]>,
    bytes: Box<[u8]>,
    stride: usize,
    /// The number of messages that the last call received.
    len: usize,
    /// The next datagram: the index of its message, and its offset in that message in bytes.
    next: (usize, usize),
}

/// The outcome of a receiving call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// The call got as many messages as it asked for; more may wait.
    More,
    /// The batch has all datagrams that waited.
    Drained,
    /// The call returned an error and no datagram. A datagram that was sent earlier may have caused the error. More
    /// datagrams may wait.
    Error,
}

impl Inbound {
    /// Makes room for `batch` messages of up to `stride` bytes. Bytes beyond that are cut off.
    pub(crate) fn new(batch: usize, stride: usize) -> Self {
        Self {
            messages: Messages::new(batch),
            arrived: vec![Arrived::BLANK; batch].into_boxed_slice(),
            bytes: vec![0; batch * stride].into_boxed_slice(),
            ask: batch.min(FIRST_BATCH),
            stride,
            len: 0,
            next: (0, 0),
        }
    }

    pub(crate) const fn memory_bytes(batch: usize, stride: usize) -> usize {
        Messages::memory_bytes(batch) + batch * (size_of::<Arrived>() + stride)
    }

    /// Whether the kernel permits system calls that receive or send several datagrams; see
    /// [`Messages::many_permitted`].
    pub(crate) fn many_permitted(&mut self, socket: &Transport) -> bool {
        socket.many_permitted(&mut self.messages)
    }

    /// Receives the datagrams that wait. They replace the contents of the batch.
    pub(crate) fn receive(&mut self, socket: &Transport, calls: &mut Calls, io: &mut IoCounters) -> Received {
        debug_assert!(!self.has_rest(), "no datagram is overwritten before it is handled");
        io.receive_calls += 1;
        self.clear();
        let asked = self.ask;
        self.ask = self.arrived.len().min(FIRST_BATCH);
        match socket.receive(&mut self.messages, *calls, &mut self.arrived[..asked], &mut self.bytes, self.stride) {
            Ok(len) => {
                self.len = len;
                if len < asked {
                    return Received::Drained;
                }
                self.ask = self.arrived.len();
                Received::More
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Received::Drained,
            Err(error) => {
                io.receive_errors += 1;
                if calls.are_batched() && refuses_calls(&error) {
                    *calls = Calls::One;
                    io.batches_refused += 1;
                }
                Received::Error
            }
        }
    }

    /// Whether the batch has datagrams that [`Inbound::next`] has not returned yet.
    pub(crate) const fn has_rest(&self) -> bool {
        self.next.0 < self.len
    }

    /// Discards the rest of the batch, as closing the socket does with the datagrams that wait there.
    pub(crate) const fn clear(&mut self) {
        (self.len, self.next) = (0, (0, 0));
    }

    /// Returns the sender and the payload of the next datagram. Skips datagrams whose sender's address cannot be read.
    /// Counts each datagram, and the drops that the kernel reports. Datagrams of more than `max` bytes are returned
    /// too, but also counted as too long.
    pub(crate) fn next(&mut self, max: usize, io: &mut IoCounters) -> Option<(SocketAddr, &[u8])> {
        loop {
            let (i, from) = self.next;
            let message = self.arrived[..self.len].get(i)?;
            if let (Some(drops), 0) = (message.drops, from) {
                io.kernel_drops = io.kernel_drops.max(u64::from(drops));
            }
            let end = message.len.min(self.stride);
            let to = message.segment.map_or(end, |segment| end.min(from + segment));
            self.next = if to < end { (i, to) } else { (i + 1, 0) };
            io.received += 1;
            io.received_joined += u64::from(message.segment.is_some());
            io.received_too_long += u64::from(to - from > max);
            match message.from {
                Some(sender) => return Some((sender, &self.bytes[i * self.stride..][from..to])),
                None => io.received_nameless += 1,
            }
        }
    }
}

/// Datagrams to send. They are written in place, then flushed.
pub(crate) struct Outbound {
    messages: Messages,
    datagrams: Box<[Departing]>,
    bytes: Box<[u8]>,
    stride: usize,
    len: usize,
    /// The number of further batches that are sent without segmentation offload (GSO).
    gso_pause: u32,
}

impl Outbound {
    pub(crate) fn new(batch: usize, max: usize) -> Self {
        Self {
            messages: Messages::new(batch),
            datagrams: vec![Departing { to: NOWHERE, len: 0, event_loop: 0 }; batch].into_boxed_slice(),
            bytes: vec![0; batch * max].into_boxed_slice(),
            stride: max,
            len: 0,
            gso_pause: 0,
        }
    }

    pub(crate) const fn memory_bytes(batch: usize, max: usize) -> usize {
        Messages::memory_bytes(batch) + batch * (size_of::<Departing>() + max)
    }

    /// Returns the buffer of the next datagram, which has `max` bytes, or `None` when the batch is full and must be
    /// flushed.
    pub(crate) fn next(&mut self, max: usize) -> Option<&mut [u8]> {
        debug_assert!(max <= self.stride, "a datagram stays within its own buffer");
        self.has_room().then(|| &mut self.bytes[self.len * self.stride..][..max])
    }

    /// Adds the datagram that was written into [`Outbound::next`]. `family` is the address family of the socket. If
    /// such a socket cannot reach the destination, the datagram is lost and counted.
    pub(crate) fn push(&mut self, to: SocketAddr, family: Family, len: usize, io: &mut IoCounters) {
        debug_assert!(len <= self.stride);
        match family.reach(to) {
            Some(to) => {
                let event_loop = self.event_loop(len);
                self.datagrams[self.len] = Departing { to, len, event_loop };
                self.len += 1;
            }
            None => io.lost_family += 1,
        }
    }

    /// Returns the index of the receiver's event loop from the header of the last written datagram, which has `len`
    /// bytes.
    fn event_loop(&self, len: usize) -> u8 {
        let datagram = &self.bytes[self.len * self.stride..][..len];
        datagram.get(EVENT_LOOP_AT).copied().unwrap_or(0)
    }

    /// Whether the batch has no datagram.
    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether the batch has room for another datagram.
    pub(crate) fn has_room(&self) -> bool {
        self.len < self.datagrams.len()
    }

    /// Empties the batch and returns its destinations and payloads.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        let datagrams = &self.datagrams[..core::mem::take(&mut self.len)];
        let bytes = self.bytes.chunks_exact(self.stride.max(1));
        datagrams.iter().zip(bytes).map(|(datagram, bytes)| (datagram.to, &bytes[..datagram.len]))
    }

    /// Removes the last datagram from the batch for a moment, so that the others can be sent without it. Its bytes stay
    /// in the buffer, and [`Outbound::take_back`] can restore it. Returns its index, or `None` when the batch is empty.
    pub(crate) fn set_aside(&mut self) -> Option<usize> {
        self.len = self.len.checked_sub(1)?;
        Some(self.len)
    }

    /// Puts the datagram that was set aside back into the batch, if the batch is empty. Returns whether it was empty.
    pub(crate) fn take_back(&mut self, at: usize) -> bool {
        if self.len > 0 {
            return false;
        }
        self.len = at + 1;
        self.keep_from(at);
        true
    }

    /// Removes the first datagram from the batch without sending it.
    pub(crate) fn drop_first(&mut self) {
        if self.len > 0 {
            self.keep_from(1);
        }
    }

    /// Removes the datagrams before index `at`.
    fn keep_from(&mut self, at: usize) {
        if 0 < at && at < self.len {
            self.datagrams.copy_within(at..self.len, 0);
            self.bytes.copy_within(at * self.stride..self.len * self.stride, 0);
        }
        self.len -= at;
    }

    /// Adds a datagram that [`Outbound::drain`] has returned before.
    pub(crate) fn put_back(&mut self, to: SocketAddr, datagram: &[u8]) {
        let Some(buf) = self.next(datagram.len()) else {
            debug_assert!(false, "it had room before");
            return;
        };
        buf.copy_from_slice(datagram);
        let event_loop = self.event_loop(datagram.len());
        self.datagrams[self.len] = Departing { to, len: datagram.len(), event_loop };
        self.len += 1;
    }

    /// Sends the datagrams of the batch. If the kernel has no room for now, the rest stays in the batch. A datagram
    /// that the kernel refuses is lost and counted.
    ///
    /// With `IP_RECVERR`, an error that ICMP has reported makes the next call on the socket fail, whichever datagram
    /// caused the error. That call then sends nothing. So after an error the same datagram is tried once more. Only a
    /// second error in a row counts as an error of that datagram.
    pub(crate) fn flush(&mut self, socket: &Transport, calls: &mut Calls, io: &mut IoCounters) -> Flushed {
        let mut at = 0;
        let mut tried = false;
        // Whether the last call may have failed because it used GSO.
        let mut segments_refused = false;
        let mut errors = false;
        let mut full = None;
        while at < self.len {
            io.send_calls += 1;
            let bytes = &self.bytes[at * self.stride..];
            let uses_gso = *calls == Calls::Segments && !segments_refused && self.gso_pause == 0;
            let how = if *calls == Calls::Segments && !uses_gso { Calls::Many } else { *calls };
            match socket.send(&mut self.messages, how, &self.datagrams[at..self.len], bytes, self.stride) {
                Ok(sent) => {
                    io.sent += sent as u64;
                    at += sent;
                    tried = false;
                    if core::mem::take(&mut segments_refused) {
                        self.gso_pause = GSO_PAUSE_BATCHES;
                        io.segments_refused += 1;
                    }
                    if sent == 0 {
                        at += 1;
                        io.lost_other += 1;
                    }
                }
                Err(error) => match SendError::of(&error) {
                    SendError::SocketFull => {
                        full = Some(Full::Socket);
                        break;
                    }
                    // The queue of the device has no room for a whole message, but may have room for some of its
                    // datagrams. So turn GSO off for good. This costs little speed,
                    // because the device is slower than this node anyway. Besides, some queues lose a part of a message
                    // silently.
                    SendError::DeviceFull if uses_gso => {
                        *calls = Calls::Many;
                        io.segments_refused += 1;
                    }
                    SendError::DeviceFull => {
                        full = Some(Full::Device);
                        break;
                    }
                    _ if calls.are_batched() && refuses_calls(&error) && !socket.many_permitted(&mut self.messages) => {
                        errors = true;
                        *calls = Calls::One;
                        io.batches_refused += 1;
                    }
                    // The first error may belong to an earlier datagram. So only a second one shows that the kernel or
                    // the network device does not support GSO.
                    _ if tried && uses_gso && refuses_segments(&error) => {
                        errors = true;
                        io.send_repeated += 1;
                        segments_refused = true;
                    }
                    reason if tried => {
                        errors = true;
                        *lost(io, reason) += 1;
                        at += 1;
                        (tried, segments_refused) = (false, false);
                    }
                    _ => {
                        errors = true;
                        io.send_repeated += 1;
                        tried = true;
                    }
                },
            }
        }
        self.keep_from(at);
        self.gso_pause = self.gso_pause.saturating_sub(u32::from(at > 0));
        Flushed { errors, full, moved: at > 0 }
    }
}

/// The outcome of [`Outbound::flush`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flushed {
    /// Whether the kernel reported errors about datagrams. The error queue of the socket has the details.
    pub errors: bool,
    /// The buffer or queue that was full, if the whole batch did not fit.
    pub full: Option<Full>,
    /// Whether the first datagram of the batch has left, or was refused for good.
    pub moved: bool,
}

/// Returns the counter for a datagram that was lost for this reason.
const fn lost(io: &mut IoCounters, reason: SendError) -> &mut u64 {
    match reason {
        SendError::Forbidden => &mut io.lost_forbidden,
        SendError::NoMemory | SendError::DeviceFull => &mut io.lost_no_buffers,
        SendError::SocketFull => &mut io.lost_full,
        SendError::TooLong => &mut io.lost_too_long,
        SendError::NoRoute => &mut io.lost_no_route,
        SendError::NobodyListens => &mut io.lost_refused,
        SendError::Other => &mut io.lost_other,
    }
}

/// The reason why the kernel takes no more datagrams for now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// The socket's send buffer is full (`EAGAIN`). The selector (epoll) reports when half of it is free.
    Socket,
    /// The queue of the network device is full (`ENOBUFS`). Only another attempt shows when it has room.
    Device,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::options::Options;
    use crate::net::socket::BoundSocket;
    #[cfg(target_os = "linux")]
    use crate::net::system::sandbox;

    const MAX: usize = 100;
    const MESSAGE: usize = 1 << 16;

    fn port() -> BoundSocket {
        let bind = "127.0.0.1:0".parse().expect("an address");
        BoundSocket::open(&Options { bind, ..Options::default() }).expect("a free port")
    }

    /// Sends datagrams of these lengths in one batch.
    fn send(port: &BoundSocket, to: SocketAddr, lens: &[usize], calls: &mut Calls, io: &mut IoCounters) {
        let mut outbound = Outbound::new(lens.len(), MAX * 20);
        for &len in lens {
            let datagram = &mut outbound.next(MAX * 20).expect("room")[..len];
            datagram.fill(len as u8);
            // All are for the first event loop of the receiver.
            datagram.iter_mut().skip(EVENT_LOOP_AT).take(1).for_each(|event_loop| *event_loop = 0);
            outbound.push(to, port.family, len, io);
        }
        assert!(outbound.next(MAX).is_none(), "a full batch has no next buffer");
        outbound.flush(&port.socket, calls, io);
        assert_eq!(outbound.next(MAX).map(|buf| buf.len()), Some(MAX), "a flushed batch has");
    }

    /// Receives all datagrams that wait, in batches of `size`. Returns the outcome of each call and the lengths of its
    /// datagrams.
    fn receive(port: &BoundSocket, size: usize, calls: &mut Calls, io: &mut IoCounters) -> Vec<(Received, Vec<usize>)> {
        let mut inbound = Inbound::new(size, MESSAGE);
        let mut batches = Vec::new();
        for _ in 0..10 {
            let received = inbound.receive(&port.socket, calls, io);
            let mut lens = Vec::new();
            while let Some((_, bytes)) = inbound.next(MAX, io) {
                let is_intact = |(at, byte): (usize, &u8)| at == EVENT_LOOP_AT || *byte == bytes.len() as u8;
                assert!(bytes.iter().enumerate().all(is_intact), "{} bytes", bytes.len());
                lens.push(bytes.len());
            }
            batches.push((received, lens));
            if received == Received::Drained {
                return batches;
            }
        }
        panic!("ten calls for a handful of datagrams: {batches:?}");
    }

    #[test]
    fn batches_arrive_in_order() {
        for calls in [Calls::Segments, Calls::Many, Calls::One, Calls::Portable] {
            let (from, to, mut io, mut calls) = (port(), port(), IoCounters::default(), calls);
            send(&from, to.local_addr, &[3, MAX, MAX + 1, 15 * MAX, 0], &mut calls, &mut io);
            let batches = receive(&to, 2, &mut calls, &mut io);
            let more = |lens: &[usize]| (Received::More, lens.to_vec());
            let expected = [more(&[3, MAX]), more(&[MAX + 1, 15 * MAX]), (Received::Drained, vec![0])];
            assert_eq!(batches, expected, "{calls:?}");
            assert_eq!((io.sent, io.received, io.received_too_long, io.receive_calls), (5, 5, 2, 3));
            assert_eq!(io.send_calls, if calls.are_batched() { 1 } else { 5 });
        }
    }

    #[test]
    fn equal_datagrams_to_one_peer_travel_together() {
        let (from, to, mut io, mut calls) = (port(), port(), IoCounters::default(), Calls::Segments);
        let lens = [90, 90, 90, 7, 90, 8, 8];
        send(&from, to.local_addr, &lens, &mut calls, &mut io);
        let batches = receive(&to, 8, &mut calls, &mut io);
        assert_eq!(batches, [(Received::Drained, lens.to_vec())], "each datagram arrives by itself, in order");
        assert_eq!((io.sent, io.received, io.lost_other, calls), (7, 7, 0, Calls::Segments));
        // A message ends with the first datagram that is shorter than the one before it. So the first six datagrams
        // travel as two messages, and the last one travels alone. A kernel that does not join datagrams delivers seven
        // messages.
        assert!([0, 6].contains(&io.received_joined), "{}", io.received_joined);
    }

    /// When the MTU of the path to one peer becomes too small for its datagrams, the node sends each datagram as a
    /// message of its own, but only for a while.
    #[test]
    #[cfg(target_os = "linux")]
    fn short_paths_stop_segments_only_for_a_while() {
        let test = || {
            let ip = |args: &str| {
                let done = std::process::Command::new("ip").args(args.split(' ')).status();
                done.is_ok_and(|status| status.success())
            };
            // Only this thread gets a new network, in which the longest packet has 1,000 bytes.
            let has_network = nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).is_ok();
            if !has_network || !ip("link set lo up mtu 1000") {
                crate::net::not_run::not_run("needs root and `ip`");
                return;
            }
            let (from, to, mut io, mut calls) = (port(), port(), IoCounters::default(), Calls::Segments);
            let mut outbound = Outbound::new(3, 1_200);
            let mut send = |io: &mut IoCounters| {
                for _ in 0..3 {
                    outbound.next(1_200).expect("room").fill(1);
                    outbound.push(to.local_addr, from.family, 1_200, io);
                }
                outbound.flush(&from.socket, &mut calls, io);
                assert_eq!(calls, Calls::Segments);
            };
            send(&mut io);
            assert_eq!((io.sent, io.segments_refused), (3, 1), "the datagrams leave in fragments");
            let repeated = io.send_repeated;
            (1..GSO_PAUSE_BATCHES).for_each(|_| send(&mut io));
            assert_eq!((io.segments_refused, io.send_repeated), (1, repeated), "the kernel is not asked again");
            send(&mut io);
            assert_eq!(io.segments_refused, 2, "then it is");
            assert!(ip("link set lo mtu 65536"));
            (0..=GSO_PAUSE_BATCHES).for_each(|_| send(&mut io));
            assert_eq!((io.segments_refused, io.lost_too_long, io.lost_other), (2, 0, 0));
        };
        std::thread::spawn(test).join().expect("the thread has not panicked");
    }

    #[test]
    fn refused_datagrams_cost_no_others() {
        let (from, to, mut io, mut calls) = (port(), port(), IoCounters::default(), Calls::Many);
        let mut outbound = Outbound::new(4, 70_000);
        for (at, len) in [(to.local_addr, 1), (to.local_addr, 66_000), (to.local_addr, 2)] {
            outbound.next(70_000).expect("room")[..len].fill(len as u8);
            outbound.push(at, from.family, len, &mut io);
        }
        outbound.push("[::1]:9".parse().expect("an address"), from.family, 3, &mut io);
        outbound.flush(&from.socket, &mut calls, &mut io);
        assert_eq!((io.sent, io.lost_too_long, io.lost_family, io.lost_other), (2, 1, 1, 0));
        assert_eq!(receive(&to, 8, &mut calls, &mut io), [(Received::Drained, vec![1, 2])]);
    }

    /// Runs a test on a thread of its own, on which the kernel refuses batches with `errno`; see
    /// `sandbox::forbid_batches`.
    fn sandboxed(errno: i32, firewall: bool, test: impl FnOnce() + Send) {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                sandbox::forbid_batches(errno, firewall);
                test();
            });
        });
    }

    #[test]
    fn forbidden_batches_fall_back_without_loss() {
        for errno in [libc::EPERM, libc::ENOSYS] {
            sandboxed(errno, false, || {
                let (from, to, mut io) = (port(), port(), IoCounters::default());
                assert!(!Inbound::new(1, MESSAGE).many_permitted(&from.socket), "seen at the start");
                // Both sockets begin with batches, as if the kernel had begun to forbid them after the node had
                // started.
                let (mut sending, mut receiving) = (Calls::Many, Calls::Many);
                send(&from, to.local_addr, &[1, 2, 3], &mut sending, &mut io);
                assert_eq!((sending, io.sent, io.batches_refused), (Calls::One, 3, 1));
                let batches = receive(&to, 8, &mut receiving, &mut io);
                assert_eq!(batches, [(Received::Error, vec![]), (Received::Drained, vec![1, 2, 3])]);
                assert_eq!((receiving, io.batches_refused), (Calls::One, 2));
            });
        }
    }

    #[test]
    fn forbidden_destinations_do_not_disable_batches() {
        sandboxed(libc::EPERM, true, || {
            let (from, to, mut io, mut calls) = (port(), port(), IoCounters::default(), Calls::Many);
            assert!(Inbound::new(1, MESSAGE).many_permitted(&from.socket));
            send(&from, to.local_addr, &[1, 2], &mut calls, &mut io);
            assert_eq!((calls, io.sent, io.lost_forbidden, io.batches_refused), (Calls::Many, 0, 2, 0));
        });
    }
}
