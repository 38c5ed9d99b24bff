//! The *floor* of the race: the least that a stream of encrypted messages costs on this machine.
//!
//! It has the threads of a program with a `Handle`: one publishes and one sends, and at each receiver one receives and one
//! reads. Messages fill datagrams of 1,200 bytes, which are sealed for each receiver with AEGIS-128L, and pass the kernel in
//! *trains* (UDP segmentation and receive offload). Receivers acknowledge them only so that no socket overflows. There is
//! one publisher, and no membership, forwarding, store or repair.
#![forbid(unsafe_code)]

// The floor has only one publisher.
#[allow(dead_code)]
#[path = "bruit-client/flood.rs"]
mod flood;

use std::io::{IoSlice, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use aegis::aegis128l::Aegis128L;
use flood::{Counter, Publisher, Result, Setup};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt,
};

const DATAGRAM_MAX: usize = 1_200;
/// The datagrams of a train. With 1,200 bytes each, they fill the longest message of UDP.
const TRAIN: usize = 54;
/// A datagram has its number, which is the nonce, then each message after its length `u16`, and then the tag.
const NUMBER: usize = 8;
const LENGTH: usize = 2;
const TAG: usize = 16;
/// The datagrams that may be on their way to a receiver, and the number after which it acknowledges them.
const WINDOW: u64 = 32 * TRAIN as u64;
const ACK_EVERY: u64 = WINDOW / 4;
const RECEIVE_BUFFER: usize = 8 << 20;
/// The trains that may wait between two threads.
const QUEUE: usize = 32;
/// The messages are no secret.
const KEY: [u8; 16] = *b"the race's floor";

/// Datagrams of one length, one behind the other. The last one may be shorter.
#[derive(Default)]
struct Train {
    bytes: Vec<u8>,
    datagram_len: usize,
}

fn main() -> Result<()> {
    let Some(setup) = Setup::of_process()?.filter(|setup| setup.publishers == 1) else {
        println!("floor {}: a program of `bruit-lab race`, for floods of one publisher", env!("CARGO_PKG_VERSION"));
        return Ok(());
    };
    let (socket, counter) = (UdpSocket::bind(setup.own())?, Arc::new(Counter::new(&setup)));
    let (queue, trains) = sync_channel(QUEUE);
    if setup.publishes() {
        let receivers = setup.addrs[1..].to_vec();
        spawn(move || send(&socket, &receivers, &trains));
        return flood::serve(&setup, &counter, Packer { train: Train::default(), datagram_at: 0, queue });
    }
    setsockopt(&socket, sockopt::RcvBufForce, &RECEIVE_BUFFER)?;
    setsockopt(&socket, sockopt::UdpGroSegment, &true)?;
    let (publisher, reader) = (setup.addrs[0], Arc::clone(&counter));
    spawn(move || receive(&socket, publisher, &queue));
    std::thread::spawn(move || trains.iter().for_each(|train| read(&train, &reader)));
    flood::serve(&setup, &counter, |_: &[u8]| -> Result<()> { Err("only the first process publishes".into()) })
}

/// Starts a thread whose failure ends the process.
fn spawn(work: impl FnOnce() -> Result<()> + Send + 'static) {
    std::thread::spawn(|| {
        if let Err(error) = work() {
            eprintln!("{error}");
            std::process::exit(1);
        }
    });
}

/// Packs messages into trains. All messages between two flushes have one length.
struct Packer {
    train: Train,
    /// The offset of the datagram that is being filled.
    datagram_at: usize,
    queue: SyncSender<Train>,
}

impl Packer {
    fn end_datagram(&mut self) {
        self.train.bytes.extend_from_slice(&[0; TAG]);
        if self.datagram_at == 0 {
            self.train.datagram_len = self.train.bytes.len();
        }
        self.datagram_at = self.train.bytes.len();
    }
}

impl Publisher for Packer {
    fn send(&mut self, payload: &[u8]) -> Result<()> {
        if self.train.bytes.len() == self.datagram_at {
            self.train.bytes.reserve(TRAIN * DATAGRAM_MAX - self.datagram_at);
            self.train.bytes.extend_from_slice(&[0; NUMBER]);
        }
        self.train.bytes.extend_from_slice(&u16::try_from(payload.len())?.to_le_bytes());
        self.train.bytes.extend_from_slice(payload);
        if self.train.bytes.len() - self.datagram_at + LENGTH + payload.len() + TAG > DATAGRAM_MAX {
            self.end_datagram();
            if self.datagram_at >= TRAIN * self.train.datagram_len {
                return self.flush();
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.train.bytes.len() > self.datagram_at {
            self.end_datagram();
        }
        if std::mem::take(&mut self.datagram_at) > 0 {
            self.queue.send(std::mem::take(&mut self.train)).map_err(|_| "the thread that sends has ended")?;
        }
        Ok(())
    }
}

/// Returns the number, the messages and the tag of a datagram.
fn parts(datagram: &mut [u8]) -> Result<(&mut [u8; NUMBER], &mut [u8], &mut [u8; TAG])> {
    let (number, rest) = datagram.split_first_chunk_mut().ok_or("a datagram lacks its number")?;
    let (messages, tag) = rest.split_last_chunk_mut().ok_or("a datagram lacks its tag")?;
    Ok((number, messages, tag))
}

fn cipher(number: u64, receiver: SocketAddr) -> Aegis128L<TAG> {
    Aegis128L::new(&KEY, &(u128::from(receiver.port()) << 64 | u128::from(number)).to_le_bytes())
}

/// Seals each train for each receiver, and sends it when that has room.
fn send(socket: &UdpSocket, receivers: &[SocketAddr], trains: &Receiver<Train>) -> Result<()> {
    let (mut sent, mut acknowledged, mut sealed) = (0, vec![0; receivers.len()], Vec::new());
    for train in trains {
        let count = train.bytes.len().div_ceil(train.datagram_len) as u64;
        for (nth, receiver) in receivers.iter().enumerate() {
            while sent + count > acknowledged[nth] + WINDOW {
                let mut ack = [0; NUMBER];
                let (_, from) = socket.recv_from(&mut ack)?;
                let sender = receivers.iter().position(|receiver| *receiver == from).ok_or("an ack of a stranger")?;
                acknowledged[sender] = u64::from_le_bytes(ack);
            }
            sealed.clone_from(&train.bytes);
            for (next, datagram) in (sent..).zip(sealed.chunks_mut(train.datagram_len)) {
                let (number, messages, tag) = parts(datagram)?;
                *number = next.to_le_bytes();
                *tag = cipher(next, *receiver).encrypt_in_place(messages, &[]);
            }
            let (len, to) = (u16::try_from(train.datagram_len)?, SockaddrStorage::from(*receiver));
            let control = [ControlMessage::UdpGsoSegments(&len)];
            sendmsg(socket.as_raw_fd(), &[IoSlice::new(&sealed)], &control, MsgFlags::empty(), Some(&to))?;
        }
        sent += count;
    }
    Ok(())
}

/// Receives trains, opens them in place, and passes them to the reader.
fn receive(socket: &UdpSocket, publisher: SocketAddr, queue: &SyncSender<Train>) -> Result<()> {
    let (own, mut received, mut acknowledged) = (socket.local_addr()?, 0, 0);
    let (mut buffer, mut control) = (vec![0; 1 << 16], nix::cmsg_space!(i32));
    loop {
        let mut slices = [IoSliceMut::new(&mut buffer)];
        let message = recvmsg::<()>(socket.as_raw_fd(), &mut slices, Some(&mut control), MsgFlags::empty())?;
        let datagram_len = match message.cmsgs()?.next() {
            Some(ControlMessageOwned::UdpGroSegments(len)) => usize::try_from(len)?,
            _ => message.bytes.max(1),
        };
        let len = message.bytes;
        let mut bytes = buffer[..len].to_vec();
        for datagram in bytes.chunks_mut(datagram_len) {
            let (number, messages, tag) = parts(datagram)?;
            let number = u64::from_le_bytes(*number);
            cipher(number, own).decrypt_in_place(messages, tag, &[]).map_err(|_| "a datagram is not authentic")?;
            received = number + 1;
        }
        queue.send(Train { bytes, datagram_len }).map_err(|_| "the thread that reads has ended")?;
        if received >= acknowledged + ACK_EVERY {
            socket.send_to(&received.to_le_bytes(), publisher)?;
            acknowledged = received;
        }
    }
}

/// Counts the messages of a train that has been opened.
fn read(train: &Train, counter: &Counter) {
    for datagram in train.bytes.chunks(train.datagram_len) {
        let mut rest = &datagram[NUMBER..datagram.len() - TAG];
        while let Some((len, after)) = rest.split_first_chunk()
            && let Some((payload, after)) = after.split_at_checked(u16::from_le_bytes(*len).into())
        {
            counter.count(payload);
            rest = after;
        }
    }
}
