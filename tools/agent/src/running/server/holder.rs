//! A connection to which attributes may be bound.

use std::sync::Arc;

use crate::protocol::sockets::Stream;
use crate::running::clients::asker::{Asker, ClientId};
use crate::running::shared::Shared;

/// Ends the holds on attributes of a connection when it is dropped.
pub struct Holder {
    shared: Arc<Shared>,
    client: ClientId,
}

impl Holder {
    pub fn new(shared: &Arc<Shared>, stream: &Stream) -> Self {
        Self { shared: Arc::clone(shared), client: Asker::new(stream).id() }
    }

    /// Whether the attributes have ended with the node. The client learns that from the end of its connection.
    pub fn has_ended(&self) -> bool {
        self.shared.cx.has_ended()
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let replica = &self.shared.replica;
        replica.bindings.release(&replica.handle, self.client, &replica.log);
    }
}
