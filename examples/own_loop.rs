//! Drives a node from the event loop of an application: `cargo run --example own_loop -- NAME BIND [SEED]...`.
//!
//! An application that has a mio event loop does not need a second one. It owns the socket and the clock, and calls the
//! `Node` itself: it hands in each datagram that arrives, sends the datagrams that the node returns, reads the events
//! and notices, and sleeps until the node's next time-out. This example prints its members once a second, and
//! leaves the cluster when you type `leave`.
//!
//! `bruit::net` does more: it sends and receives batches of datagrams per system call, uses ICMP errors that the kernel
//! reports, and gives other threads access to the members and the counters.

use std::io::ErrorKind::WouldBlock;
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant as Clock};

use bruit::wire::MAX_MAX_DATAGRAM;
use bruit::{BootId, Config, Event, Identity, Instant, Name, Node, Order, Params, Phase, Profile};
use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token, Waker};

/// The maximum number of datagrams that are handed in before the timers run, so that a flood of datagrams cannot delay
/// the timers.
const AT_ONCE: usize = 256;

struct Application {
    node: Node,
    socket: UdpSocket,
    started: Clock,
    buf: Vec<u8>,
}

impl Application {
    /// Returns the time for the node. It is monotonic and begins at 0 when the application starts.
    fn now(&self) -> Instant {
        Instant::ZERO + self.started.elapsed().into()
    }

    /// Takes out the datagrams, events and notices that the last call of the node has caused.
    fn drain(&mut self) {
        let now = self.now();
        // With fresh random bits, a restored virtual machine repeats no nonce of the cipher.
        self.node.set_salt(bruit::seal::Salt::random());
        while let Some(transmit) = self.node.poll_transmit(now, &mut self.buf) {
            // A datagram may be lost here as well as on the network. The node handles both.
            if let Err(error) = self.socket.send_to(&self.buf[..transmit.len], transmit.to) {
                eprintln!("lost on the way to {}: {error}", transmit.to);
            }
        }
        while let Some(event) = self.node.poll_event() {
            // The payload of a rumor stays in the node, until the next input.
            match event {
                Event::Rumor(rumor) => {
                    println!("{event}: {}", self.node.rumor(&rumor).unwrap_or_default().escape_ascii());
                }
                _ => println!("{event}"),
            }
        }
        // A notice names something that an operator must know, such as a write that was dropped.
        while let Some(notice) = self.node.poll_notice() {
            eprintln!("{notice}");
        }
    }

    /// Reads the datagrams that wait. Returns whether some may be left.
    fn receive(&mut self, datagram: &mut [u8]) -> bool {
        for _ in 0..AT_ONCE {
            match self.socket.recv_from(datagram) {
                Ok((len, from)) => {
                    self.node.receive(self.now(), from, &datagram[..len]);
                    self.drain();
                }
                Err(error) if error.kind() == WouldBlock => return false,
                Err(error) => eprintln!("receiving: {error}"),
            }
        }
        true
    }
}

/// Returns a channel that gets a message, and wakes the loop, when the user types `leave`.
fn requests_to_leave(poll: &Poll) -> std::io::Result<(mpsc::Receiver<()>, Arc<Waker>)> {
    let (waker, (sender, requests)) = (Arc::new(Waker::new(poll.registry(), Token(1))?), mpsc::channel());
    let of_thread = Arc::clone(&waker);
    std::thread::spawn(move || {
        if std::io::stdin().lines().map_while(Result::ok).any(|line| line.trim() == "leave") && sender.send(()).is_ok()
        {
            of_thread.wake().expect("the selector is open");
        }
    });
    Ok((requests, waker))
}

fn main() -> Result<(), Box<dyn core::error::Error>> {
    let mut args = std::env::args().skip(1);
    let name: Name = args.next().ok_or("usage: own_loop NAME BIND [SEED]...")?.parse()?;
    let bind = args.next().unwrap_or_else(|| "127.0.0.1:4100".into()).parse()?;
    let seeds = args.map(|seed| seed.parse()).collect::<Result<Vec<SocketAddr>, _>>()?;

    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(16);
    let mut socket = UdpSocket::bind(bind)?;
    poll.registry().register(&mut socket, Token(0), Interest::READABLE)?;

    // The node reads no file, so give it the key. `with_sealing` takes another one than the user's default key.
    let params = Params::try_from(Config::new(Profile::Lan))?.with_default_key(&seeds)?;
    let (boot, seed) = (BootId::random(), getrandom::u64()?);
    let identity = Identity { name, cluster: "embed", addr: socket.local_addr()?, boot, zone: "", tags: &[] };
    let buf = vec![0; params.max_datagram()];
    // Other members may send longer datagrams than this node. With one byte more than any node accepts, a datagram that
    // is too long is not truncated to a valid length.
    let mut datagram = vec![0; MAX_MAX_DATAGRAM + 1];
    let node = Node::new(params, &identity, seed, Instant::ZERO)?;
    let mut app = Application { node, socket, started: Clock::now(), buf };
    app.node.subscribe(app.now(), None, Order::Arrival)?;
    // A node without seeds needs this call too: it then founds a cluster.
    app.node.join(app.now(), &seeds)?;
    app.drain();

    let (requests, _waker) = requests_to_leave(&poll)?;
    let (mut print_at, mut more) = (Clock::now(), false);
    // Go on until the node has left. It hands its keys and rumors over, and then tells the others.
    while app.node.phase() != Phase::Left {
        let until_print = print_at.saturating_duration_since(Clock::now());
        let until_tick = app.node.poll_timeout().map_or(Duration::MAX, |at| at.since(app.now()).into());
        let sleep = if more { Duration::ZERO } else { until_tick.min(until_print) };
        if let Err(error) = poll.poll(&mut events, Some(sleep))
            && error.kind() != std::io::ErrorKind::Interrupted
        {
            return Err(error.into());
        }
        // Read the socket before the tick, even if the selector has reported nothing. Otherwise a probe could time out
        // although its answer has already arrived.
        more = app.receive(&mut datagram);
        if requests.try_recv().is_ok() {
            app.node.leave(app.now())?;
        }
        app.node.tick(app.now());
        app.drain();
        if Clock::now() >= print_at {
            print_at += Duration::from_secs(1);
            let members: Vec<_> = app.node.members().map(|m| format!("{} {}", m.name, m.state.name())).collect();
            println!("{}: {}", app.node.phase().name(), members.join(", "));
        }
    }
    Ok(())
}
