//! Tells the clients of subscriptions that the node has left, so that they can tell this from a crash.

use std::io::{self, Write};
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use bruit::Phase;
use bruit::net::Handle;

use crate::protocol::encoder::write_document;
use crate::protocol::sockets::Stream;
use crate::protocol::{Framing, event};
use crate::running::threads::locked;
use crate::terminal::output;

/// Counts the subscriptions that have not sent their last line.
#[derive(Debug, Default)]
pub struct Farewells {
    owed: Mutex<usize>,
    sent: Condvar,
}

/// The last line of one subscription. The agent waits briefly for it before it ends.
#[derive(Debug)]
pub struct Farewell<'a>(&'a Farewells, &'a Handle);

/// Whether a node that has ended has left the cluster first, or has tried to.
pub fn has_left(handle: &Handle) -> bool {
    matches!(handle.phase(), Phase::Leaving | Phase::Left)
}

impl Farewells {
    /// Counts a subscription until the result is dropped.
    pub fn owe<'a>(&'a self, handle: &'a Handle) -> Farewell<'a> {
        *locked(&self.owed) += 1;
        Farewell(self, handle)
    }

    /// Waits until all subscriptions have ended, but not longer than `patience`: a client may not be reading.
    pub fn wait(&self, patience: Duration) {
        drop(self.sent.wait_timeout_while(locked(&self.owed), patience, |owed| *owed > 0));
    }
}

impl Farewell<'_> {
    /// Sends the last line, if the node has left.
    pub fn send(self, mut out: &Stream) -> io::Result<()> {
        out.write_all(&self.encoded(Framing::Json))
    }

    /// Returns the last line for a client with this framing. It is empty unless the node has left.
    pub fn encoded(&self, framing: Framing) -> Vec<u8> {
        let mut last = Vec::new();
        if has_left(self.1) {
            write_document(&output::json(&event::headed(event::ENDED, [])), framing, &mut last);
        }
        last
    }
}

impl Drop for Farewell<'_> {
    fn drop(&mut self) {
        *locked(&self.0.owed) -= 1;
        self.0.sent.notify_all();
    }
}
