//! A switch that delays every frame by the same time, for kernels without `netem`.
//!
//! One thread reads the frames of all hosts from packet sockets in the switch's network namespace, keeps them in a
//! queue, and writes them when their time has come. Like a bridge, it learns the address of each host from the frames
//! that the host sends.
//!
//! The thread asks for a real-time priority, because a real network does not get slower when its hosts are busy. If the
//! thread loses frames nevertheless, it counts them.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::errno::Errno;
use nix::ifaddrs::getifaddrs;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sched::{CloneFlags, setns};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, send, setsockopt, socket, sockopt,
};

use crate::tool::run;

/// The receive buffer of each packet socket in bytes. It holds the frames that arrive while the thread does not get to
/// run.
const RECEIVE_BUFFER: usize = 8 << 20;
/// How long the thread sleeps at most. After each sleep, it checks whether it must end.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The most frames to read from one host before the others have their turn.
const FRAMES_AT_ONCE: usize = 64;

/// The thread of the switch. Dropping this value ends it.
#[derive(Debug)]
pub struct Switch {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    is_over: AtomicBool,
    /// How many frames were lost because the thread did not read them in time.
    missed: AtomicU64,
}

type Address = [u8; 6];

#[derive(Debug)]
struct Frame {
    due: Instant,
    from: usize,
    bytes: Vec<u8>,
}

impl Switch {
    /// Starts a switch that connects all interfaces in `namespace` whose names begin with `prefix`.
    ///
    /// # Errors
    /// If the kernel has no packet sockets.
    pub fn start(namespace: PathBuf, prefix: &'static str, delay: Duration) -> Result<Self, Failure> {
        let (shared, (ready, started)) = (Arc::<Shared>::default(), sync_channel(1));
        let own_shared = Arc::clone(&shared);
        let run_switch = move || run_switch(&namespace, prefix, delay, &ready, &own_shared);
        let thread = std::thread::Builder::new().name("delay".to_owned()).spawn(run_switch);
        let thread = thread.map_err(Failure::doing("starting a thread"))?;
        let switch = Self { shared, thread: Some(thread) };
        started.recv().unwrap_or_else(|_| Err(Failure::because("the thread that delays datagrams has ended")))?;
        Ok(switch)
    }

    /// Returns how many frames were lost because this machine was too busy.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.shared.missed.load(Ordering::Relaxed)
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        // Wait until the thread has ended. An error only means that it has ended by a panic.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn run_switch(
    namespace: &PathBuf,
    prefix: &str,
    delay: Duration,
    ready: &SyncSender<Result<(), Failure>>,
    shared: &Shared,
) {
    let entered = File::open(namespace)
        .map_err(Failure::doing(namespace.display()))
        .and_then(|file| setns(file, CloneFlags::CLONE_NEWNET).map_err(Failure::doing("entering a network namespace")));
    match entered.and_then(|()| sockets(prefix)) {
        Ok(ports) => {
            // Sending cannot fail, because `Switch::start` waits for this message.
            let _ = ready.send(Ok(()));
            // Ask for a real-time priority. If this is refused, more frames are lost when all cores are busy.
            let thread = nix::unistd::gettid().to_string();
            let _ = run("chrt", &["--fifo", "--pid", "1", &thread], "");
            forward(&ports, (prefix, delay), shared);
        }
        Err(failure) => drop(ready.send(Err(failure))),
    }
}

/// Opens a packet socket for each interface whose name begins with `prefix`.
fn sockets(prefix: &str) -> Result<Vec<OwnedFd>, Failure> {
    let doing = || Failure::doing::<Errno>("opening a packet socket, to delay datagrams");
    let interfaces = getifaddrs().map_err(Failure::doing("listing interfaces"))?;
    let mut ports = Vec::new();
    for interface in interfaces.filter(|interface| interface.interface_name.starts_with(prefix)) {
        let Some(link) = interface.address.as_ref().and_then(|address| address.as_link_addr()) else { continue };
        let port = socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::EthAll);
        let port = port.map_err(doing())?;
        setsockopt(&port, sockopt::RcvBufForce, &RECEIVE_BUFFER).map_err(doing())?;
        bind(port.as_raw_fd(), link).map_err(doing())?;
        ports.push(port);
    }
    Ok(ports)
}

fn forward(ports: &[OwnedFd], (prefix, delay): (&str, Duration), shared: &Shared) {
    let (mut waiting, mut port_of_address) = (VecDeque::<Frame>::new(), HashMap::<Address, usize>::new());
    let mut buf = vec![0; 64 << 10];
    let (mut read, before, mut checked_at) = (0, arrived_frames(prefix), Instant::now());
    while !shared.is_over.load(Ordering::Relaxed) {
        let left = waiting.front().map_or(CHECK_EVERY, |frame| frame.due.saturating_duration_since(Instant::now()));
        let mut ready: Vec<PollFd<'_>> =
            ports.iter().map(|port| PollFd::new(port.as_fd(), PollFlags::POLLIN)).collect();
        // Ignore an error: if a signal has interrupted the wait, the loop waits again.
        let _ = ppoll(&mut ready, Some(left.min(CHECK_EVERY).into()), None);
        for (from, port) in ports.iter().enumerate().filter(|(from, _)| ready[*from].any().unwrap_or_default()) {
            for _ in 0..FRAMES_AT_ONCE {
                let Ok(len) = recv(port.as_raw_fd(), &mut buf, MsgFlags::MSG_DONTWAIT) else { break };
                read += 1;
                let mut bytes = buf[..len].to_vec();
                drop_unfinished_checksum(&mut bytes);
                if let Some(source) = address(&bytes, 6) {
                    port_of_address.insert(source, from);
                }
                waiting.push_back(Frame { due: Instant::now() + delay, from, bytes });
            }
        }
        while waiting.front().is_some_and(|frame| frame.due <= Instant::now()) {
            let Some(frame) = waiting.pop_front() else { break };
            let destination = address(&frame.bytes, 0).and_then(|to| port_of_address.get(&to).copied());
            for (to, port) in ports.iter().enumerate() {
                if to != frame.from && destination.is_none_or(|destination| destination == to) {
                    // Like on a cable, a frame is lost if the other end is down or has no room.
                    let _ = send(port.as_raw_fd(), &frame.bytes, MsgFlags::MSG_DONTWAIT);
                }
            }
        }
        if checked_at.elapsed() >= CHECK_EVERY {
            checked_at = Instant::now();
            shared.missed.store((arrived_frames(prefix) - before).saturating_sub(read), Ordering::Relaxed);
        }
    }
}

/// Returns how many frames have arrived at the interfaces of this thread's network namespace whose names begin with
/// `prefix`.
fn arrived_frames(prefix: &str) -> u64 {
    let interfaces = std::fs::read_to_string("/proc/thread-self/net/dev").unwrap_or_default();
    let counters = interfaces.lines().filter_map(|line| line.trim_start().split_once(':'));
    // In the line of an interface, the first number counts received bytes, and the second one received frames.
    let frames = |(_, counters): (&str, &str)| counters.split_whitespace().nth(1)?.parse::<u64>().ok();
    counters.filter(|(name, _)| name.starts_with(prefix)).filter_map(frames).sum()
}

/// Returns the Ethernet address at this offset in a frame.
fn address(frame: &[u8], at: usize) -> Option<Address> {
    frame.get(at..at + 6)?.try_into().ok()
}

/// Sets the checksum of a UDP datagram to 0, which means that it has none. The kernel leaves the checksum to the
/// network card, but a virtual interface does not calculate it, and the receiver would drop the datagram. Leaves
/// fragments unchanged, because the kernel calculates the checksum before it divides a datagram.
fn drop_unfinished_checksum(frame: &mut [u8]) {
    const IP: usize = 14;
    let Some((&[0x08, 0x00, first, ..], fragment)) = frame.get(12..).zip(frame.get(IP + 6..IP + 8)) else { return };
    let is_whole = fragment[0] & 0x3f == 0 && fragment[1] == 0;
    let is_udp = frame.get(IP + 9) == Some(&17);
    let checksum = IP + usize::from(first & 0x0f) * 4 + 6;
    if let Some(checksum) = frame.get_mut(checksum..checksum + 2).filter(|_| first >> 4 == 4 && is_udp && is_whole) {
        checksum.fill(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_udp_datagrams_lose_their_checksum() {
        let frame = |kind: u8, first: u8, fragment: u8, protocol: u8| {
            let mut frame = vec![0xaa; 60];
            frame[12..15].copy_from_slice(&[0x08, kind, first]);
            frame[20..22].copy_from_slice(&[fragment, 0]);
            frame[23] = protocol;
            frame
        };
        let cases = [
            (frame(0x00, 0x45, 0x40, 17), Some(40), "a datagram that must not be fragmented"),
            (frame(0x00, 0x46, 0x00, 17), Some(44), "IP options"),
            (frame(0x00, 0x45, 0x20, 17), None, "a first fragment"),
            (frame(0x00, 0x45, 0x01, 17), None, "a later fragment"),
            (frame(0x00, 0x45, 0x00, 6), None, "TCP"),
            (frame(0x06, 0x45, 0x00, 17), None, "ARP"),
            (vec![8, 0], None, "too short"),
        ];
        for (frame, at, because) in cases {
            let mut changed = frame.clone();
            drop_unfinished_checksum(&mut changed);
            let mut expected = frame;
            if let Some(at) = at {
                expected[at..at + 2].fill(0);
            }
            assert_eq!(changed, expected, "{because}");
        }
    }
}
