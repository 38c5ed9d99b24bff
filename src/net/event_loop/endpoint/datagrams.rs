//! Moves datagrams between the socket and the node, in batches. Also passes on the errors of the socket, and handles
//! backpressure from the kernel.
//!
//! One system call can return more than a thousand datagrams, since the kernel joins them (GRO), and each may hold dozens of
//! keys. So a round stops amid a batch when its time is over. The next rounds of the node handle the rest.

use mio::{Interest, Registry, Token};

use super::Endpoint;
use crate::net::socket::Transport;
use crate::net::socket::batch::{Full, Received};
use crate::net::socket::buffers::Buffers;
use crate::net::system::Failure;
use crate::node::Input;
use crate::types::{Instant, Span};
use crate::wire::MAX_MAX_DATAGRAM;

/// The highest number of batches of datagrams that a node reads in one round of the event loop.
const BATCHES_PER_ROUND: usize = 8;
/// A round stops receiving after this time. It reads the clock once in [`FORWARDED_TOGETHER`] datagrams.
pub(super) const RECEIVING_TIME: Span = Span::millis(1);
/// The timers wait for this many datagrams and the rest of their batch, since an ack may be among them.
const DATAGRAMS_BEFORE_TIMERS: usize = 256;
/// The rumors of up to this many datagrams of one batch are forwarded together. So they fill datagrams, and those to one
/// peer follow each other, which segmentation offload needs.
const FORWARDED_TOGETHER: usize = 16;
/// The highest number of entries of the socket's error queue that a node reads in one round of the event loop.
const ERRORS_PER_ROUND: usize = 64;
/// A round writes up to this many datagrams, and [`WRITTEN_PER_INPUT`] more for each input and publication. The budgets
/// of the node do not bound a round: without them, one request could be answered with the whole store.
pub(super) const WRITTEN_PER_ROUND: u32 = 256;
/// This is more than an input usually causes, so the node's output does not pile up.
pub(super) const WRITTEN_PER_INPUT: u32 = 8;

impl Endpoint {
    /// Handles the rest of the last batch if there is one, or else reads the socket, up to a bound. Returns the time at
    /// which it has read the last batch, or else `now`.
    pub(super) fn read_datagrams(&mut self, mut now: Instant, buffers: &mut Buffers) -> Instant {
        let (has_rest, mut until) = (buffers.inbound.has_rest(), None);
        for _ in 0..BATCHES_PER_ROUND {
            let received = if has_rest {
                Received::More
            } else {
                buffers.inbound.receive(&self.port.socket, &mut self.calls, &mut self.io)
            };
            // Read the clock after the socket. A datagram may ask this node to vote for a fence, and the vote binds the
            // node for a certain time from `now` on. If the process was paused, the datagram may have been sent after
            // the old `now`. The vote would then end too early.
            let clock = self.shared.now();
            if !has_rest {
                now = now.max(clock);
            }
            let has_time = self.handle_batch(now, *until.get_or_insert(clock + self.receiving_time), buffers);
            self.pending.errors |= received == Received::Error;
            if buffers.inbound.has_rest() {
                return now;
            }
            if received == Received::Drained {
                self.pending.datagrams = false;
                break;
            }
            if self.read_before_timers >= DATAGRAMS_BEFORE_TIMERS {
                break;
            }
            // After the rest of a batch, the other nodes of the event loop have their turn.
            if has_rest || !has_time {
                return now;
            }
        }
        self.read_before_timers = 0;
        now
    }

    /// Whether the timers wait for datagrams that earlier rounds had no time for.
    pub(super) const fn do_timers_wait(&self) -> bool {
        self.read_before_timers > 0
    }

    /// Hands the node the datagrams of the batch. Stops and returns `false` if it sees that `until` has passed.
    fn handle_batch(&mut self, now: Instant, until: Instant, buffers: &mut Buffers) -> bool {
        let (mut is_deferred, mut has_time) = (false, true);
        while let Some((from, bytes)) = buffers.inbound.next(MAX_MAX_DATAGRAM, &mut self.io) {
            let taken = self.node.handle_input(now, Input::Datagram { from, bytes });
            debug_assert!(taken.is_ok(), "a datagram is dropped and counted, never refused");
            self.pass_on(from, bytes);
            self.read_before_timers += 1;
            let ends_group = self.read_before_timers.is_multiple_of(FORWARDED_TOGETHER);
            // The outbox has little room, so its messages do not wait.
            is_deferred = !ends_group && !self.node.has_messages();
            if is_deferred {
                self.may_write += WRITTEN_PER_INPUT;
                self.take_reports(now);
            } else {
                self.take_output(now, buffers);
            }
            if ends_group && self.shared.now() > until {
                has_time = false;
                break;
            }
        }
        if is_deferred {
            self.take_output(now, buffers);
        }
        self.deliveries.wake_readers();
        has_time
    }

    /// Reads up to [`ERRORS_PER_ROUND`] entries of the socket's error queue, and tells the node about them.
    pub(super) fn read_errors(&mut self, now: Instant, buffers: &mut Buffers) {
        for _ in 0..ERRORS_PER_ROUND {
            match self.port.socket.next_failure(&mut buffers.errors, &mut self.io) {
                Some(Failure::NobodyListens(to)) => {
                    let taken = self.node.handle_input(now, Input::Unreachable { to });
                    debug_assert!(taken.is_ok(), "evidence is weighed, never refused");
                    self.take_output(now, buffers);
                }
                Some(Failure::TooLong(to, bytes)) => {
                    self.node.set_path_limit(now, to, bytes);
                    self.take_output(now, buffers);
                }
                Some(Failure::Other) => {}
                None => {
                    self.pending.errors = false;
                    return;
                }
            }
        }
    }

    /// Lets the node write its datagrams straight into the outgoing batch. Returns the number written since the batch
    /// was last flushed.
    pub(super) fn write_datagrams(&mut self, now: Instant, buffers: &mut Buffers) -> u32 {
        let mut written = 0;
        (self.may_write, self.has_output_left) = (self.may_write + WRITTEN_PER_INPUT, false);
        loop {
            if self.may_write == 0 {
                self.has_output_left = true;
                return written;
            }
            let Some(buf) = buffers.outbound.next(self.max_datagram) else {
                self.flush(now, buffers);
                if !buffers.outbound.has_room() {
                    // The rest of the output stays in the node until the kernel takes some of this batch.
                    return written;
                }
                if self.node.has_bulk_to_send() && self.may_publish_again() {
                    // The next publication may be urgent.
                    self.has_output_left = true;
                    return written;
                }
                written = 0;
                continue;
            };
            self.limit_lead();
            if !self.has_fresh_salt && self.node.needs_salt() {
                self.node.set_salt(crate::seal::Salt::random());
                self.has_fresh_salt = true;
            }
            let Some(transmit) = self.node.poll_transmit(now, buf) else { return written };
            buffers.outbound.push(transmit.to, self.port.family, transmit.len, &mut self.io);
            (written, self.may_write) = (written + 1, self.may_write - 1);
            if self.node.must_stay_whole() {
                self.send_whole(now, buffers);
                written = 0;
            }
        }
    }

    /// Sends the datagrams of the batch. The last one is a path MTU probe, so it is sent by itself,
    /// with fragmentation forbidden. If the others cannot all be sent now, the last one is dropped.
    fn send_whole(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(last) = buffers.outbound.set_aside() else { return };
        self.flush(now, buffers);
        if buffers.outbound.take_back(last) {
            if self.port.forbid_fragments(true).is_ok() {
                self.flush(now, buffers);
            }
            // If the datagram is still in the batch, it could only leave in fragments. Then it would prove nothing
            // about the path MTU. So drop it; the node sends another one.
            buffers.outbound.drop_first();
        }
        // Ignore the result: a socket option that could be set can also be reset.
        let _ = self.port.forbid_fragments(false);
    }

    pub(super) fn flush(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.backlog.again_at().is_some_and(|at| now < at) {
            return;
        }
        let flushed = buffers.outbound.flush(&self.port.socket, &mut self.calls, &mut self.io);
        self.pending.errors |= flushed.errors;
        if let Some(full) = flushed.full {
            self.io.send_waits += u64::from(self.backlog.full().is_none());
            self.backlog.close(now, full);
            self.node.set_congested(true);
            if full == Full::Device && self.backlog.refuse(flushed.moved) {
                buffers.outbound.drop_first();
                self.io.lost_no_buffers += 1;
            }
        } else {
            self.backlog.note_all_sent();
            self.release_lead();
        }
    }

    /// Sends the datagrams that have waited because the kernel had no room. Once all of them are sent, lets the node
    /// write datagrams of every kind again.
    pub(super) fn go_on_sending(&mut self, now: Instant, buffers: &mut Buffers) {
        let has_room = core::mem::take(&mut self.pending.room) || self.backlog.again_at().is_some_and(|at| at <= now);
        self.backlog.give_back(&mut buffers.outbound);
        if self.backlog.full().is_none() || !has_room {
            return;
        }
        self.backlog.open();
        self.flush(now, buffers);
        if self.backlog.full().is_none() {
            self.node.set_congested(false);
            self.take_output(now, buffers);
        }
    }

    /// Counts as lost the datagrams that could not be sent before the node ended.
    pub(crate) fn give_up_backlog(&mut self) {
        let lost = self.backlog.len() as u64;
        match self.backlog.full() {
            Some(Full::Socket) | None => self.io.lost_full += lost,
            Some(Full::Device) => self.io.lost_no_buffers += lost,
        }
    }

    /// Makes the selector (epoll) report when the send buffer of the socket has room, but only while the buffer is
    /// full. Otherwise the selector would wake the event loop for each datagram that leaves.
    pub(crate) fn watch_for_room(&mut self, registry: &Registry, token: Token, now: Instant) {
        let wanted = self.backlog.full() == Some(Full::Socket);
        if wanted == self.watched_for_room {
            return;
        }
        let Transport::Udp(socket) = &mut self.port.socket else { return };
        let interest = if wanted { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        if registry.reregister(socket, token, interest).is_ok() {
            self.watched_for_room = wanted;
        } else if wanted {
            // The selector (epoll) refused the request, so it will not report when there is room. Try to send again
            // after a pause instead.
            self.backlog.close(now, Full::Device);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;
    use crate::config::{Config, Identity, Limits, Params, Profile};
    use crate::net::event_loop::Loop;
    use crate::net::handle::Handle;
    use crate::net::options::Options;
    use crate::types::{BootId, Name};

    /// Returns a loop with two nodes, their handles, and the time. The first node has no time for a second group of
    /// datagrams, and `waiting` datagrams wait in its socket.
    fn flooded(waiting: u64) -> (Loop, [Handle; 2], Instant) {
        let bind = ([127, 0, 0, 1], 0).into();
        let identity = |name| {
            let name = Name::new(name).expect("short");
            Identity { name, cluster: "flood", addr: bind, boot: BootId::from_u64(1), zone: "", tags: &[] }
        };
        let params =
            || Params::new(&Config::new(Profile::Local), &Limits::for_members(4)).expect("consistent").unsealed();
        let options = Options { bind, batch: 64, ..Options::default() };
        let (mut event_loop, first) = Loop::new(params(), &identity("a"), &[], &options).expect("a free port");
        let second = event_loop.add(params(), &identity("b"), &[], &options).expect("a free port");
        let now = event_loop.begin();
        event_loop.endpoints[0].as_mut().expect("it runs").receiving_time = Span::ZERO;
        send(&first, waiting);
        (event_loop, [first, second], now)
    }

    fn send(to: &Handle, count: u64) {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        (0..count).for_each(|_| assert_eq!(socket.send_to(b"?", to.local_addr()).ok(), Some(1)));
    }

    /// Gives both nodes a turn at the time `at`.
    fn turn(event_loop: &mut Loop, at: Instant) {
        (0..2).for_each(|slot| event_loop.wake(slot));
        event_loop.step(at).expect("nothing is waited for");
    }

    #[test]
    fn a_slow_batch_takes_several_rounds_of_its_own_node() {
        let (mut event_loop, _handles, now) = flooded(100);
        turn(&mut event_loop, now);
        let (received, rounds) = (event_loop.io(0, "received"), event_loop.io(0, "rounds"));
        assert!(received >= 16 && received <= 16 * rounds, "{received} datagrams in {rounds} rounds");
        (0..100 / 16).for_each(|_| turn(&mut event_loop, now));
        assert_eq!([0, 1].map(|slot| event_loop.io(slot, "received")), [100, 0]);
    }

    #[test]
    fn timers_wait_for_datagrams_but_not_for_a_flood() {
        for (is_flood, expected) in [(false, 100..101), (true, 256..256 + 64)] {
            let (mut event_loop, [first, _second], _) = flooded(100);
            let due = event_loop.node(0).poll_timeout().expect("a member has timers");
            for _ in 0..100 {
                let before = event_loop.io(0, "received");
                turn(&mut event_loop, due + Span::secs(60));
                if event_loop.node(0).poll_timeout() != Some(due) {
                    break;
                }
                if is_flood {
                    send(&first, event_loop.io(0, "received") - before);
                }
            }
            let received = event_loop.io(0, "received");
            assert!(expected.contains(&received), "the timers ran after {received} datagrams");
            assert_ne!(event_loop.node(0).poll_timeout(), Some(due));
        }
    }

    #[test]
    fn a_node_that_ends_amid_a_batch_leaves_no_datagrams_to_another() {
        let (mut event_loop, [first, _second], now) = flooded(100);
        first.stop();
        turn(&mut event_loop, now);
        assert!(event_loop.endpoints[0].is_none());
        assert_eq!(event_loop.io(1, "received"), 0);
    }
}
