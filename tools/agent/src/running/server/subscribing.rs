//! Sends the rumors of a subscription to its client.

use std::io::{self, Write};
use std::sync::mpsc::RecvTimeoutError;

use bruit::Event;
use bruit_terminal::output;

use super::answers;
use crate::protocol::encoder::write_document;
use crate::protocol::framing::refusal;
use crate::protocol::sockets::Stream;
use crate::protocol::{Framing, RumorOrder, event};
use crate::running::clients::lines::Taken;
use crate::running::clients::stream::{IDLE_MAX, LOOK_FOR_END, has_gone, send, send_document};
use crate::running::shared::Shared;

/// Sends each rumor of the topic, until the client closes the connection.
pub fn rumors(
    mut stream: &Stream,
    shared: &Shared,
    topic: Option<&str>,
    order: RumorOrder,
    framing: Framing,
) -> io::Result<()> {
    let subscription = match answers::subscribe(shared, topic, order, framing) {
        Ok(subscription) => subscription,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let what = vec![("topic", topic.into()), ("order", output::json(&order).trim_matches('"').into())];
    let farewell = shared.connections.farewells.owe(&shared.cx.handle);
    send_document(&mut stream, &answers::subscribed(shared, what))?;
    stream.set_write_timeout(Some(IDLE_MAX))?;
    let mut spare = Vec::new();
    loop {
        match subscription.backlog.take(std::mem::take(&mut spare), LOOK_FOR_END) {
            Ok(Taken::One(chunk)) => {
                stream.write_all(&chunk)?;
                spare = chunk;
            }
            Ok(Taken::Lost(lost)) => {
                let mut report = Vec::new();
                write_document(&output::json(&event::document(&Event::Resync { lost })), framing, &mut report);
                stream.write_all(&report)?;
            }
            Err(RecvTimeoutError::Timeout) if !has_gone(stream)? => {}
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                return farewell.send_as(stream, framing);
            }
        }
    }
}
