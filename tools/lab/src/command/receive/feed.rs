//! Writes and sends datagrams with rumors, in the name of a member that forwards them.

use std::io::IoSlice;
use std::net::UdpSocket;
use std::os::fd::AsRawFd;
use std::time::Duration;

use bruit::internals::wire::{Batch, Binding, Header, RUMOR_HEAD, Writer, contents_of};
use bruit::net::Handle;
use bruit::{Class, ClusterKey, NodeId, RumorId, Topic};
use bruit_agent::nodes::LOOPBACK;
use bruit_agent::terminal::failure::Failure;
use nix::sys::socket::{ControlMessage, MsgFlags, SockaddrStorage, sendmsg};

use super::{CLUSTER, PAYLOAD};

/// The number of rumors in a datagram of 1,200 bytes.
const IN_DATAGRAM: usize = 11;
/// The number of datagrams that the kernel gets as one message, as from a node.
const IN_MESSAGE: usize = 32;
/// The number of rumors that [`Feed::send`] sends.
pub(super) const RUMORS_IN_MESSAGE: u64 = (IN_MESSAGE * IN_DATAGRAM) as u64;
/// The topic of the rumors whose payload is a time.
pub(super) const TIMED: &str = "timed";

/// Sends the rumors for one event loop of the receiver.
pub(super) struct Feed {
    socket: UdpSocket,
    to: SockaddrStorage,
    header: Header,
    binding: Binding,
    event_loop: u8,
    /// The publishers whose rumors this event loop handles, with the number of their last rumor.
    publishers: Vec<(NodeId, u64)>,
    /// The index of the publisher of the last rumor.
    last: usize,
    message: Vec<u8>,
}

impl Feed {
    /// Returns a feed for each of the `loops` event loops of the receiver that handles any of the publishers.
    pub(super) fn all(receiver: &Handle, sender: &Handle, publishers: u64, loops: usize) -> Result<Vec<Self>, Failure> {
        let cluster = ClusterKey::from_label(CLUSTER);
        let header = Header {
            cluster: cluster.tag(),
            sender: sender.id(),
            boot_tag: sender.boot().tag(),
            intro: None,
            receiver: Some(receiver.boot().short()),
            counter: 0,
            membership: 0,
            rumors: 0,
            state: 0,
        };
        let binding = Binding { cluster, sender: sender.boot(), receiver: Some(receiver.boot()), counter_high: 0 };
        let mut by_loop = vec![Vec::new(); loops];
        for id in (0..publishers).map(|nth| NodeId::from_name(&format!("publisher-{nth}"))) {
            // As docs/spec/wire.md says: the ids from that of the receiver on are divided into equal parts.
            let distance = id.as_u64().wrapping_sub(receiver.id().as_u64());
            by_loop[((u128::from(distance) * loops as u128) >> 64) as usize].push((id, 0));
        }
        let to = SockaddrStorage::from(receiver.addr());
        let feed = |(publishers, event_loop)| {
            let socket = UdpSocket::bind(LOOPBACK).map_err(Failure::doing("binding a socket"))?;
            Ok(Self { socket, to, header, binding, event_loop, publishers, last: 0, message: Vec::new() })
        };
        by_loop.into_iter().zip(0..).filter(|(publishers, _)| !publishers.is_empty()).map(feed).collect()
    }

    /// Returns the index of the event loop that gets the rumors.
    pub(super) const fn event_loop(&self) -> usize {
        self.event_loop as usize
    }

    /// Sends one message. If there is a `time`, the last rumor has it as its payload, and the topic [`TIMED`].
    pub(super) fn send(&mut self, time: Option<Duration>) -> Result<(), Failure> {
        let (mut topic, mut payload) = (Topic::new("t"), [7; PAYLOAD]);
        self.message.clear();
        let mut len = 0;
        for datagrams_left in (0..IN_MESSAGE).rev() {
            self.header.counter += 1;
            let mut datagram = [0; 1_200];
            let mut writer = Writer::new(&mut datagram, 1_200, &self.header).expect("the length is permitted");
            writer.set_event_loop(self.event_loop);
            for rumors_left in (0..IN_DATAGRAM).rev() {
                if let (Some(time), 0, 0) = (time, datagrams_left, rumors_left) {
                    topic = Topic::new(TIMED);
                    payload[..size_of::<u128>()].copy_from_slice(&time.as_nanos().to_le_bytes());
                }
                self.last = if self.last + 1 == self.publishers.len() { 0 } else { self.last + 1 };
                let (origin, sequence) = &mut self.publishers[self.last];
                *sequence += 1;
                let id = RumorId { origin: *origin, boot: 1, sequence: *sequence };
                let mut room = [0; RUMOR_HEAD + PAYLOAD];
                let contents = contents_of(&mut room, [(topic, &payload[..])]);
                let rumor = Batch { id, class: Class::Urgent, age_us: 0, hops: 1, asks: false, contents };
                assert!(rumor.write(&mut writer), "so many fit");
            }
            len = writer.finish(&self.binding);
            self.message.extend_from_slice(&datagram[..len]);
        }
        let segment = u16::try_from(len).expect("a datagram is short");
        let control = [ControlMessage::UdpGsoSegments(&segment)];
        let message = [IoSlice::new(&self.message)];
        let sent = sendmsg(self.socket.as_raw_fd(), &message, &control, MsgFlags::empty(), Some(&self.to));
        sent.map(drop).map_err(Failure::doing("sending"))
    }
}

/// Returns the time in the payload of a rumor with the topic [`TIMED`].
pub(super) fn time_in(payload: &[u8]) -> Option<Duration> {
    let nanos = u128::from_le_bytes(*payload.first_chunk()?);
    u64::try_from(nanos).ok().map(Duration::from_nanos)
}
