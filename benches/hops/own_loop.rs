//! Players that have their socket in their own loop, on one thread.

use std::io::ErrorKind::{Interrupted, WouldBlock};
use std::net::SocketAddr;
use std::time::{Duration, Instant as Clock};

use bruit::{BootId, Class, Event, Identity, Input, Instant, Name, Node, Order, Publication, Topic};
use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token};

use super::game::{Game, PATIENCE, Player};
use super::{LEN, LOOPBACK, message, number, params, topic};

/// A socket, and the way to wait for it.
struct Port {
    socket: UdpSocket,
    poll: Poll,
    events: Events,
    /// Whether to ask the socket again and again, and never sleep.
    spins: bool,
}

impl Port {
    fn new(spins: bool) -> Self {
        let mut socket = UdpSocket::bind(LOOPBACK).expect("a free port");
        let poll = Poll::new().expect("a selector");
        poll.registry().register(&mut socket, Token(0), Interest::READABLE).expect("the socket is watched");
        Self { socket, poll, events: Events::with_capacity(1), spins }
    }

    fn addr(&self) -> SocketAddr {
        self.socket.local_addr().expect("it is bound")
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) {
        self.socket.send_to(datagram, to).expect("loopback takes it");
    }

    /// Returns the next datagram, or `None` if none arrives before `until`.
    fn receive(&mut self, datagram: &mut [u8], until: Clock) -> Option<(usize, SocketAddr)> {
        loop {
            match self.socket.recv_from(datagram) {
                Ok(received) => return Some(received),
                Err(error) if error.kind() == WouldBlock => {}
                Err(error) => panic!("receiving: {error}"),
            }
            let left = until.saturating_duration_since(Clock::now());
            if left == Duration::ZERO {
                return None;
            }
            if self.spins {
                std::thread::yield_now();
            } else if let Err(error) = self.poll.poll(&mut self.events, Some(left)) {
                assert_eq!(error.kind(), Interrupted, "{error}");
            }
        }
    }
}

/// Starts two plain sockets.
pub fn plain(spins: bool) -> Game {
    let [near, far] = [(); 2].map(|()| Port::new(spins));
    let [near_addr, far_addr] = [near.addr(), far.addr()];
    Game::new(Plain { port: near, peer: far_addr }, Plain { port: far, peer: near_addr })
}

struct Plain {
    port: Port,
    peer: SocketAddr,
}

impl Player for Plain {
    fn send(&mut self, number: u64) {
        self.port.send(&message(number), self.peer);
    }

    fn receive(&mut self) -> Option<u64> {
        let mut message = [0; LEN];
        self.port.receive(&mut message, Clock::now() + PATIENCE).map(|_| number(&message))
    }
}

/// Starts two nodes, each driven by its application.
pub fn bruit(spins: bool) -> Game {
    let near = Application::new("near", 1, &[], spins);
    let far = Application::new("far", 2, &[near.port.addr()], spins);
    Game::new(near, far)
}

/// An application that drives a node, as `examples/own_loop.rs` shows it.
struct Application {
    node: Node,
    topic: Topic,
    port: Port,
    started: Clock,
    buf: Vec<u8>,
    datagram: Vec<u8>,
    /// The number of the last message that has arrived, until the player reads it.
    arrived: Option<u64>,
}

impl Application {
    fn new(name: &str, seed: u64, seeds: &[SocketAddr], spins: bool) -> Self {
        let (port, params) = (Port::new(spins), params());
        let (buf, datagram) = (vec![0; params.max_datagram()], vec![0; params.max_datagram() + 1]);
        let name = Name::new(name).expect("a short name");
        let boot = BootId::from_u64(seed);
        let identity = Identity { name, cluster: "hop", addr: port.addr(), boot, zone: "", tags: &[] };
        let node = Node::new(params, &identity, seed, Instant::ZERO).expect("a valid identity");
        let mut application = Self { node, topic: topic(), port, started: Clock::now(), buf, datagram, arrived: None };
        application.step(Input::Subscribe { topic: Some(topic()), order: Order::Arrival });
        application.step(Input::Join(seeds));
        application
    }

    /// Hands one input to the node, then takes out the datagrams and rumors that it causes.
    fn step(&mut self, input: Input<'_>) {
        let now = Instant::ZERO + self.started.elapsed().into();
        // A rumor that is refused has no answer, and the game notices that.
        let _ = self.node.handle_input(now, input);
        self.drain(now);
    }

    fn drain(&mut self, now: Instant) {
        while let Some(transmit) = self.node.poll_transmit(now, &mut self.buf) {
            self.port.send(&self.buf[..transmit.len], transmit.to);
        }
        while let Some(event) = self.node.poll_event() {
            if let Event::Rumor(rumor) = event {
                self.arrived = self.node.rumor(&rumor).map(number);
            }
        }
    }
}

impl Player for Application {
    fn send(&mut self, number: u64) {
        self.step(Input::Publish(Publication { topic: self.topic, class: Class::Urgent, payload: &message(number) }));
    }

    fn receive(&mut self) -> Option<u64> {
        let end = Clock::now() + PATIENCE;
        while self.arrived.is_none() {
            let tick = self.node.poll_timeout().map(|at| self.started + Duration::from(at.since(Instant::ZERO)));
            let received = self.port.receive(&mut self.datagram, tick.map_or(end, |at| at.min(end)));
            let now = Instant::ZERO + self.started.elapsed().into();
            let input = match received {
                Some((len, from)) => Input::Datagram { from, bytes: &self.datagram[..len] },
                None => Input::Tick,
            };
            let _ = self.node.handle_input(now, input);
            self.drain(now);
            if received.is_none() && Clock::now() >= end {
                break;
            }
        }
        self.arrived.take()
    }
}
