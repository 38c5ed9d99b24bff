//! A connection to which attributes may be bound.

use std::io::BufReader;
use std::sync::Arc;
use std::time::Duration;

use crate::protocol::sockets::Stream;
use crate::running::clients::asker::{Asker, ClientId};
use crate::running::clients::stream::is_readable;
use crate::running::shared::Shared;

/// How often a silent connection checks whether the node has ended.
const LOOK_AFTER: Duration = Duration::from_secs(1);

/// Removes the bound attributes of a connection when it is dropped.
pub struct Holder {
    shared: Arc<Shared>,
    client: ClientId,
}

impl Holder {
    pub fn new(shared: &Arc<Shared>, stream: &Stream) -> Self {
        Self { shared: Arc::clone(shared), client: Asker::new(stream).id() }
    }

    /// Waits until the client sends something or goes. It may stay silent for as long as the node runs.
    pub fn wait_for_request(&self, reader: &BufReader<&Stream>) {
        while reader.buffer().is_empty() && !is_readable(reader.get_ref(), LOOK_AFTER) && !self.shared.cx.has_ended() {}
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let replica = &self.shared.replica;
        replica.bindings.release(&replica.handle, self.client, &replica.log);
    }
}
