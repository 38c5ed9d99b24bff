//! Sends the rumors of a subscription to its client. The client's own thread reads its subscriber, and encodes what waits
//! for one write. While the socket is full, it reads nothing, so the node treats the client like any slow subscriber.

use std::io::{self, BufReader, ErrorKind, Write};
use std::time::{Duration, Instant};

use bruit::Class;
use bruit::net::Delivery;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_send_buffer_size;

use super::answers;
use super::duplex::{self, Lines};
use crate::protocol::encoder::Encoder;
use crate::protocol::framing::{Line, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::{Framing, Subscribe};
use crate::running::clients::rumor_subscriptions::RumorSubscription;
use crate::running::clients::stream::{send, send_document};
use crate::running::heap;
use crate::running::shared::Shared;
use crate::terminal::output;

/// The pace of most rumors.
const DEEP: Pace = Pace { write_after: 60 << 10, send_buffer: 96 << 10 };
/// The pace of bulk rumors. They wait in the subscriber's queue, where others can pass them, and not in the socket.
const SHALLOW: Pace = Pace { write_after: 8 << 10, send_buffer: 8 << 10 };
/// The size of the socket's send buffer when the agent ends. The difference is room for the last lines to a client that does not read.
const LAST_SEND_BUFFER: usize = 256 << 10;
/// How often a thread whose client does not read checks the limit of all subscribers, and whether the agent ends.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// The text in the only request that may follow a subscription.
const UNSUBSCRIBE: &str = "\"unsubscribe\"";

/// How far the agent may be ahead of a client.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Pace {
    /// Rumors are written as soon as they take this many bytes.
    write_after: usize,
    /// The size of the socket's send buffer. Linux doubles it.
    send_buffer: usize,
}

/// Sends each rumor of the topic, until the client unsubscribes or closes the connection.
pub fn rumors(reader: &mut BufReader<&Stream>, shared: &Shared, asked: &Subscribe) -> io::Result<()> {
    let mut stream = *reader.get_ref();
    let subscription = match answers::subscribe(shared, asked) {
        Ok(subscription) => subscription,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let (topic, order) = (asked.topic.as_deref().into(), output::json(&asked.order).trim_matches('"').into());
    let what = vec![("topic", topic), ("order", order), ("buffer", shared.subscriptions.bytes_max.into())];
    let farewell = shared.connections.farewells.owe(&shared.cx.handle);
    send_document(&mut stream, &answers::subscribed(shared, what))?;
    stream.set_nonblocking(true)?;
    // If the system refuses, a client that does not read may miss its last lines.
    let _ = set_socket_send_buffer_size(stream, DEEP.send_buffer);
    let closer = subscription.subscriber.closer();
    let read = |lines: Lines<'_>| {
        lines.take_while(|line| matches!(line, Line::Text(text) if !text.contains(UNSUBSCRIBE))).for_each(drop);
        closer.close();
    };
    let mut client = Client { stream, shared, subscription, framing: asked.framing, pace: DEEP, has_made_room: None };
    duplex::run(reader, read, || {
        let (mut encoder, mut bytes) = (Encoder::default(), Vec::new());
        while client.has_made_room.is_some() || client.subscription.subscriber.wait(Duration::MAX) {
            bytes.clear();
            client.encode(&mut encoder, &mut bytes);
            client.write(&bytes)?;
        }
        client.write(&farewell.encoded(asked.framing))
    })
}

/// A client that has subscribed.
struct Client<'a> {
    stream: &'a Stream,
    shared: &'a Shared,
    subscription: RumorSubscription<'a>,
    framing: Framing,
    pace: Pace,
    /// The number of rumors that it has lost with its queue, while it has only the smallest one.
    has_made_room: Option<u64>,
}

impl Client<'_> {
    /// Appends the deliveries that wait, or the report of their loss.
    fn encode(&mut self, encoder: &mut Encoder, bytes: &mut Vec<u8>) {
        let (Shared { names, cx, subscriptions, .. }, subscriber) = (self.shared, &mut self.subscription.subscriber);
        if self.has_made_room.is_some() || subscriptions.is_cut() {
            let earlier = self.has_made_room.take().unwrap_or(0);
            if let lost @ 1.. = subscriber.discard(subscriptions.bytes_max).saturating_add(earlier) {
                encoder.write(&Delivery::Resync { lost }, self.framing, names, bytes);
            }
        }
        encoder.refresh();
        let (mut looked_for, mut pace) = (None, DEEP);
        while bytes.len() < pace.write_after
            && let Some(delivery) = subscriber.try_next()
        {
            let origin = match &delivery {
                Delivery::Rumor(rumor) => {
                    pace = if rumor.class == Class::Bulk { SHALLOW } else { pace };
                    Some(rumor.id.origin)
                }
                Delivery::Lost { origin, .. } | Delivery::Reread { origin, .. } => Some(*origin),
                Delivery::Resync { .. } => None,
            };
            if let Some(origin) = origin
                && looked_for.replace(origin) != Some(origin)
            {
                names.look_for(origin, &cx.handle);
            }
            encoder.write(&delivery, self.framing, names, bytes);
        }
        if std::mem::replace(&mut self.pace, pace) != pace && !subscriptions.is_cut() {
            let _ = set_socket_send_buffer_size(self.stream, pace.send_buffer);
        }
    }

    /// Writes all bytes, however long the client takes. It never blocks in the kernel, so that the end of the agent can
    /// reach it.
    fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let read_at = Instant::now();
            self.subscription.share.note(self.subscription.subscriber.unread_bytes(), read_at);
            bytes = &bytes[self.write_some(bytes, read_at)?..];
        }
        Ok(())
    }

    /// Writes at least one byte to a client that has last read at the time `read_at`.
    fn write_some(&mut self, bytes: &[u8], read_at: Instant) -> io::Result<usize> {
        let mut stream = self.stream;
        loop {
            match stream.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                written => return written,
            }
            // After an error of a call, the next write will tell.
            if poll(&mut [PollFd::new(stream, PollFlags::OUT)], Timespec::try_from(LOOK_EVERY).ok().as_ref()) == Ok(0) {
                self.on_stall(read_at);
            }
            if self.shared.subscriptions.is_cut() {
                let _ = set_socket_send_buffer_size(stream, LAST_SEND_BUFFER);
            }
        }
    }

    /// Frees the queue if the other subscribers need the memory.
    fn on_stall(&mut self, read_at: Instant) {
        let RumorSubscription { subscriber, share } = &mut self.subscription;
        if self.has_made_room.is_none() {
            share.note(subscriber.unread_bytes(), read_at);
            if share.must_make_room() {
                self.has_made_room = Some(subscriber.discard(0));
                share.note(0, read_at);
                heap::give_back();
            }
        }
    }
}
