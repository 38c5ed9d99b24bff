//! Sends the rumors of a subscription to its client.

use std::io::{self, BufReader, ErrorKind, Write};
use std::time::Duration;

use bruit::Event;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_send_buffer_size;

use super::answers;
use super::duplex::{self, Lines};
use crate::protocol::encoder::write_document;
use crate::protocol::framing::{Line, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::{Subscribe, event};
use crate::running::clients::backlog::Backlog;
use crate::running::clients::lines::Taken;
use crate::running::clients::stream::{send, send_document};
use crate::running::shared::Shared;
use crate::terminal::output;

/// The size of the socket's send buffer. Linux doubles it.
const SEND_BUFFER: usize = 96 << 10;
/// Its size when the agent ends. The difference is room for the last lines to a client that does not read.
const LAST_SEND_BUFFER: usize = 256 << 10;
/// How often a thread whose client does not read checks whether the agent ends.
const LOOK_FOR_CUT: Duration = Duration::from_millis(100);
/// The text in the only request that may follow a subscription.
const UNSUBSCRIBE: &str = "\"unsubscribe\"";

/// Sends each rumor of the topic, until the client unsubscribes or closes the connection.
pub fn rumors(reader: &mut BufReader<&Stream>, shared: &Shared, asked: &Subscribe) -> io::Result<()> {
    let mut stream = *reader.get_ref();
    let subscription = match answers::subscribe(shared, asked) {
        Ok(subscription) => subscription,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let (topic, order) = (asked.topic.as_deref().into(), output::json(&asked.order).trim_matches('"').into());
    let what = vec![("topic", topic), ("order", order), ("buffer", shared.subscriptions.bytes_max.into())];
    let (backlog, farewell) = (&*subscription.backlog, shared.connections.farewells.owe(&shared.cx.handle));
    send_document(&mut stream, &answers::subscribed(shared, what))?;
    stream.set_nonblocking(true)?;
    // If the system refuses, a client that does not read may miss its last lines.
    let _ = set_socket_send_buffer_size(stream, SEND_BUFFER);
    let read = |lines: Lines<'_>| {
        lines.take_while(|line| matches!(line, Line::Text(text) if !text.contains(UNSUBSCRIBE))).for_each(drop);
        backlog.close();
    };
    duplex::run(reader, read, || {
        let mut spare = Vec::new();
        while let Some(taken) = backlog.take(std::mem::take(&mut spare)) {
            match taken {
                Taken::One(chunk) => spare = chunk,
                Taken::Lost(lost) => {
                    write_document(&output::json(&event::document(&Event::Resync { lost })), asked.framing, &mut spare);
                }
            }
            write(stream, backlog, &spare)?;
        }
        write(stream, backlog, &farewell.encoded(asked.framing))
    })
}

/// Writes all bytes, however long the client takes. It never blocks in the kernel, so that the end of the agent can
/// reach it.
fn write(mut stream: &Stream, backlog: &Backlog, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.write(bytes) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => bytes = &bytes[written..],
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                // After an error of either call, the next write will tell.
                let _ =
                    poll(&mut [PollFd::new(stream, PollFlags::OUT)], Timespec::try_from(LOOK_FOR_CUT).ok().as_ref());
                if backlog.is_cut() {
                    let _ = set_socket_send_buffer_size(stream, LAST_SEND_BUFFER);
                }
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
