//! Players whose socket belongs to another thread, with a queue in each direction.

use std::io::ErrorKind::WouldBlock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bruit::internals::net::fresh_boot;
use bruit::net::{self, Delivery, Handle, Options};
use bruit::{Class, Identity, Name, Order};
use crossbeam_channel::{Receiver, Sender, TryRecvError};
use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token, Waker};

use super::game::{Game, PATIENCE, Player};
use super::{LEN, LOOPBACK, QUEUE, message, number, params, topic};

const SOCKET: Token = Token(0);
const WAKER: Token = Token(1);

/// Starts two nodes whose event loops spin for this time before they sleep.
pub fn bruit(spin: Duration) -> Game {
    let near = node("near", &[], spin);
    let far = node("far", &[near.addr()], spin);
    Game::new(near, far)
}

fn node(name: &str, seeds: &[SocketAddr], spin: Duration) -> Handle {
    let name = Name::new(name).expect("a short name");
    let boot = fresh_boot().expect("random bits");
    let identity = Identity { name, cluster: "hop", addr: LOOPBACK, boot, zone: "", tags: &[] };
    let options = Options { bind: LOOPBACK, spin, publications: QUEUE, ..Options::default() };
    let handle = net::start(params(), &identity, seeds, &options).expect("a node on a free port");
    handle.subscribe(Some(topic()), Order::Arrival).expect("a node takes a subscription");
    handle
}

impl Player for Handle {
    fn send(&mut self, number: u64) {
        // A rumor that is refused has no answer, and the game notices that.
        let _ = self.publish(topic(), Class::Urgent, &message(number));
    }

    fn receive(&mut self) -> Option<u64> {
        match self.next_rumor(PATIENCE)? {
            Delivery::Rumor(rumor) => Some(number(&rumor.payload)),
            Delivery::Lost { .. } | Delivery::Resync { .. } | Delivery::Reread { .. } => None,
        }
    }
}

/// Starts two plain sockets, each with a thread that spins for this time before it sleeps.
pub fn plain(spin: Duration) -> Game {
    let sockets = [(); 2].map(|()| UdpSocket::bind(LOOPBACK).expect("a free port"));
    let [near, far] = sockets.each_ref().map(|socket| socket.local_addr().expect("it is bound"));
    let [one, other] = sockets;
    Game::new(Remote::new(one, far, spin), Remote::new(other, near, spin))
}

/// A player with a plain socket on another thread.
struct Remote {
    sent: Sender<[u8; LEN]>,
    waker: Arc<Waker>,
    received: Receiver<[u8; LEN]>,
}

impl Remote {
    fn new(mut socket: UdpSocket, peer: SocketAddr, spin: Duration) -> Self {
        let poll = Poll::new().expect("a selector");
        poll.registry().register(&mut socket, SOCKET, Interest::READABLE).expect("the socket is watched");
        let waker = Arc::new(Waker::new(poll.registry(), WAKER).expect("a waker"));
        let (sent, to_send) = crossbeam_channel::bounded(QUEUE);
        let (arrived, received) = crossbeam_channel::bounded(QUEUE);
        let keeps_waker = Arc::clone(&waker);
        // The thread ends when its player is dropped. Until then it needs the waker, which the player drops first.
        std::thread::spawn(move || {
            carry(poll, &socket, peer, spin, &to_send, &arrived);
            drop(keeps_waker);
        });
        Self { sent, waker, received }
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        // Disconnect the queue before the thread wakes up and looks at it.
        self.sent = crossbeam_channel::bounded(0).0;
        let _ = self.waker.wake();
    }
}

impl Player for Remote {
    fn send(&mut self, number: u64) {
        self.sent.try_send(message(number)).expect("one message at a time is under way");
        self.waker.wake().expect("the thread runs");
    }

    fn receive(&mut self) -> Option<u64> {
        self.received.recv_timeout(PATIENCE).ok().map(|message| number(&message))
    }
}

/// Carries messages between the socket and the two queues, until the player is gone.
fn carry(
    mut poll: Poll,
    socket: &UdpSocket,
    peer: SocketAddr,
    spin: Duration,
    to_send: &Receiver<[u8; LEN]>,
    arrived: &Sender<[u8; LEN]>,
) {
    let mut events = Events::with_capacity(2);
    loop {
        let began = Instant::now();
        poll.poll(&mut events, Some(Duration::ZERO)).expect("the selector works");
        while events.is_empty() {
            let spins = began.elapsed() < spin;
            if spins {
                std::thread::yield_now();
            }
            poll.poll(&mut events, spins.then_some(Duration::ZERO)).expect("the selector works");
        }
        for event in &events {
            if event.token() == SOCKET {
                let mut message = [0; LEN];
                loop {
                    match socket.recv_from(&mut message) {
                        Ok(_) => drop(arrived.try_send(message)),
                        Err(error) if error.kind() == WouldBlock => break,
                        Err(error) => panic!("receiving: {error}"),
                    }
                }
                continue;
            }
            loop {
                match to_send.try_recv() {
                    Ok(message) => drop(socket.send_to(&message, peer).expect("loopback takes it")),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return,
                }
            }
        }
    }
}
