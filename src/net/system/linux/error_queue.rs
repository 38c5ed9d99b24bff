//! Reads the socket's error queue, where the kernel puts what ICMP reports about sent datagrams.

use std::io;
use std::os::fd::AsFd;

use mio::net::UdpSocket;

use super::Failure;
use super::calls;
use super::control::{self, ErrorControl};
use super::name::RawName;
use crate::net::system::counters::IoCounters;

/// The buffers for one entry of the error queue.
pub(crate) struct ErrorQueue {
    name: RawName,
    control: ErrorControl,
}

impl ErrorQueue {
    pub(crate) const fn new() -> Self {
        Self { name: RawName::BLANK, control: [0; 32] }
    }

    /// Takes one entry off the error queue of the socket. Returns `None` when the queue is empty.
    pub(crate) fn next(&mut self, socket: &UdpSocket, io: &mut IoCounters) -> Option<Failure> {
        match calls::receive_error(socket.as_fd(), &mut self.name, &mut self.control) {
            Ok((name_len, control_len)) => {
                let failure = control::failure(&self.name, name_len, &self.control, control_len);
                match failure {
                    Failure::NobodyListens(_) => io.port_unreachable += 1,
                    Failure::TooLong(..) => io.path_limits += 1,
                    Failure::Other => io.errors_other += 1,
                }
                Some(failure)
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => None,
            Err(_) => {
                io.errors_other += 1;
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Calls;
    use super::*;
    use crate::net::options::Options;
    use crate::net::socket::BoundSocket;
    use crate::net::socket::batch::Outbound;
    use core::net::SocketAddr;

    fn port(bind: &str) -> BoundSocket {
        BoundSocket::open(&Options { bind: bind.parse().expect("an address"), ..Options::default() })
            .expect("a free port")
    }

    fn nobody_listens_at(bind: &str, calls: Calls) {
        // No other test uses this address. A port that was just free could belong to another test by now.
        let closed: SocketAddr = "127.0.13.1:9".parse().expect("an address");
        let port = port(bind);
        let mut io = IoCounters::default();
        let mut calls = calls;
        let mut outbound = Outbound::new(2, 100);
        // The second send fails with the error that the first datagram has caused. The node then repeats the second
        // send, which succeeds.
        for _ in 0..2 {
            assert!(outbound.next(100).is_some());
            outbound.push((closed, port.family), 10, &mut io);
            outbound.flush(&port.socket, &mut calls, &mut io);
        }
        assert_eq!((io.sent, io.send_repeated, io.lost_refused), (2, 1, 0), "{bind} {calls:?}");
        let mut queue = ErrorQueue::new();
        let mut found = [None; 3];
        found.fill_with(|| port.socket.next_failure(&mut queue, &mut io));
        let nobody = Some(Failure::NobodyListens(closed));
        assert_eq!(found, [nobody, nobody, None], "{bind} {calls:?}");
        assert_eq!((io.port_unreachable, io.errors_other), (2, 0));
    }

    #[test]
    fn closed_loopback_ports_are_reported() {
        for calls in [Calls::Segments, Calls::Many, Calls::One, Calls::Portable] {
            nobody_listens_at("127.0.0.1:0", calls);
            if BoundSocket::open(&Options { bind: "[::]:0".parse().expect("an address"), ..Options::default() }).is_ok()
            {
                nobody_listens_at("[::]:0", calls);
            }
        }
    }
}
