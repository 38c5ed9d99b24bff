//! Hands the datagrams and errors of the socket to the node.
//!
//! One system call can return more than a thousand datagrams, since the kernel joins them (GRO), and each may hold dozens of
//! keys. So a round stops amid a batch when its time is over. The next rounds of the node handle the rest.

use super::Endpoint;
use super::sending::WRITTEN_PER_INPUT;
use crate::net::socket::batch::Received;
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
