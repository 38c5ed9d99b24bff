//! Measures the least processor time that a node can take on this machine. Bare sockets ping each other and answer,
//! without any protocol. They only wake up and send datagrams of 52 bytes, so no event loop that pings as often can
//! cost less. The sockets are distributed among as many threads as the measured cluster has event loops.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};

use crate::interrupt;
use crate::usage::Usage;

/// The length of a ping in bruit when nothing else is sent with it.
const BYTES: usize = 52;
const PING: u8 = 1;
const ACK: u8 = 2;
/// The longest sleep of a thread. It bounds how late the thread notices that it must end.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// Returns the processor time of one node in microseconds per second, measured over `seconds`. Each of the `nodes`
/// sends one ping per `interval` and answers the pings that it receives. The nodes are distributed among `threads`.
///
/// # Errors
/// If sockets or threads cannot be created, or on Ctrl-C.
pub fn cpu_us(nodes: usize, threads: usize, interval: Duration, seconds: u64) -> Result<f64, Failure> {
    let bind = |_| UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.set_nonblocking(true).map(|()| socket));
    let sockets = (0..nodes).map(bind).collect::<Result<Vec<_>, _>>().map_err(Failure::doing("binding"))?;
    let addrs = sockets.iter().map(UdpSocket::local_addr).collect::<Result<Vec<_>, _>>();
    let addrs: Arc<[SocketAddr]> = addrs.map_err(Failure::doing("asking for an address"))?.into();
    let began = Instant::now();
    let mut by_thread: Vec<Vec<Bare>> = (0..threads).map(|_| Vec::new()).collect();
    for (own, socket) in sockets.into_iter().enumerate() {
        let phase = interval * u32::try_from(own).unwrap_or(0) / u32::try_from(nodes).unwrap_or(1);
        by_thread[own % threads].push(Bare { socket, target: own, next: began + phase });
    }
    let stop = Arc::new(AtomicBool::new(false));
    let mut running = Vec::with_capacity(threads);
    for bare in by_thread {
        let (addrs, stop) = (Arc::clone(&addrs), Arc::clone(&stop));
        let run = move || ping_and_answer(bare, &addrs, interval, &stop);
        running.push(thread::Builder::new().spawn(run).map_err(Failure::doing("starting a thread"))?);
    }
    let measured = measure(nodes, interval, seconds);
    stop.store(true, Ordering::Relaxed);
    // Wait until all threads have ended. Each one ends when it wakes up the next time.
    let ended: Vec<_> = running.into_iter().map(thread::JoinHandle::join).collect();
    for thread in ended.into_iter().flatten() {
        thread?;
    }
    measured
}

fn measure(nodes: usize, interval: Duration, seconds: u64) -> Result<f64, Failure> {
    interrupt::sleep(interval * 2, |_| {})?;
    let start = Usage::now()?;
    interrupt::sleep(Duration::from_secs(seconds), |_| {})?;
    let used = Usage::now()?.since(&start);
    Ok((used.user + used.system).as_secs_f64() * 1e6 / nodes as f64 / used.time.as_secs_f64())
}

/// A socket that pings and answers like a node, but without any protocol.
#[derive(Debug)]
struct Bare {
    socket: UdpSocket,
    /// The index of the socket that this one pinged last.
    target: usize,
    /// The time at which this socket sends its next ping.
    next: Instant,
}

impl Bare {
    /// Pings the socket that follows the one that was pinged last.
    fn ping(&mut self, addrs: &[SocketAddr], interval: Duration) {
        self.next += interval;
        self.target = (self.target + 1) % addrs.len();
        self.send(PING, addrs[self.target]);
    }

    /// Reads one datagram and answers it if it is a ping.
    fn answer(&self) -> Result<(), Failure> {
        let mut buf = [0; BYTES];
        match self.socket.recv_from(&mut buf) {
            Ok((_, from)) if buf[0] == PING => self.send(ACK, from),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(Failure::doing("receiving")(error)),
        }
        Ok(())
    }

    fn send(&self, kind: u8, to: SocketAddr) {
        let mut buf = [0; BYTES];
        buf[0] = kind;
        // Ignore errors: no socket waits for this ack.
        let _ = self.socket.send_to(&buf, to);
    }
}

/// Runs the sockets of one thread. Each of them sends a ping in every interval, and answers the pings that it receives.
fn ping_and_answer(
    mut bare: Vec<Bare>,
    addrs: &[SocketAddr],
    interval: Duration,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    let epoll = Epoll::new(EpollCreateFlags::empty()).map_err(Failure::doing("making a selector"))?;
    for (node, at) in bare.iter().zip(0..) {
        let readable = EpollEvent::new(EpollFlags::EPOLLIN, at);
        epoll.add(&node.socket, readable).map_err(Failure::doing("watching a socket"))?;
    }
    let mut ready = vec![EpollEvent::empty(); bare.len()];
    while !stop.load(Ordering::Relaxed) {
        let now = Instant::now();
        let mut wait = SLEEP_MAX;
        for node in &mut bare {
            if node.next <= now {
                node.ping(addrs, interval);
            }
            wait = wait.min(node.next.saturating_duration_since(now));
        }
        // Bruit's event loop also sleeps for whole milliseconds. Add one millisecond, because the timeout is rounded
        // down.
        let timeout = EpollTimeout::try_from(wait + Duration::from_millis(1)).map_err(Failure::doing("waiting"))?;
        let found = match epoll.wait(&mut ready, timeout) {
            Ok(found) => found,
            Err(nix::errno::Errno::EINTR) => 0,
            Err(error) => return Err(Failure::doing("waiting")(error)),
        };
        for event in &ready[..found] {
            bare[event.data() as usize].answer()?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_nodes_use_processor_time() {
        for threads in [3, 2] {
            let used = cpu_us(3, threads, Duration::from_millis(50), 1).expect("loopback");
            assert!(used > 0.0);
        }
    }
}
