//! The two ends of the network that `net` sees: the host on which a builder starts its node, and that node's socket.

use core::fmt;
use core::net::SocketAddr;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use super::switch::{Activity, Inbox, Instance, State, Switch, addr_of};
use crate::config::{Identity, Params};
use crate::net::{Arrived, Handle, Host, Loop, MemorySocket, Options, Shared, StartError};
use crate::seal::Key;
use crate::types::{BootId, Instant, in_range};

/// One host of a network.
#[derive(Clone)]
pub(super) struct HostRef {
    pub switch: Arc<Switch>,
    pub index: usize,
}

/// Prints the address only, and not the whole network.
impl fmt::Debug for HostRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Host").field(&addr_of(self.index)).finish()
    }
}

impl HostRef {
    /// Returns an error if no node can start on this host.
    fn check_free(&self, state: &State, identity: &Identity<'_>) -> Result<(), StartError> {
        let (kind, text) = if state.is_closed {
            (
                io::ErrorKind::NetworkDown,
                "the `Network` was dropped; keep it in a variable until the test ends".to_owned(),
            )
        } else if state.hosts[self.index].instance.is_some() {
            (
                io::ErrorKind::AddrInUse,
                format!("`{}` is running already; crash it or shut it down first", identity.name),
            )
        } else {
            return Ok(());
        };
        Err(StartError::Os { doing: "starting a node on the test network", error: io::Error::new(kind, text) })
    }

    /// Returns the seeds of a new node: those of `named` that are in this network, or else the running nodes.
    fn seeds(
        &self,
        state: &State,
        cluster: &str,
        named: &[SocketAddr],
        max: u32,
    ) -> Result<Vec<SocketAddr>, StartError> {
        let mut seeds: Vec<_> = named.iter().copied().filter(|seed| state.host_at(*seed).is_some()).collect();
        if seeds.is_empty() {
            // The node needs the rest of its table for the addresses of lost members.
            return Ok(state.seeds_for(self.index, cluster, max.div_ceil(2) as usize));
        }
        in_range("seeds", seeds.len() as u64, 0, u64::from(max))?;
        seeds.retain(|seed| *seed != self.addr());
        Ok(seeds)
    }
}

impl Host for HostRef {
    fn addr(&self) -> SocketAddr {
        addr_of(self.index)
    }

    fn key(&self) -> Key {
        self.switch.key.clone()
    }

    fn event_loop(
        &self,
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
        is_driven: bool,
    ) -> Result<(Loop, Handle), StartError> {
        options.check()?;
        self.switch.finish_ending(self.index);
        let seeds_max = params.limits().seeds;
        let socket = Box::new(Socket { host: self.clone(), boot: identity.boot });
        let (mut event_loop, handle) = Loop::in_memory(socket, params, identity, options, is_driven)?;
        let node: Arc<Shared> = Arc::clone(&handle.0.shared);
        let inbox = Inbox::new(options.recv_buffer);
        // Choose the seeds and add the node under one lock. Of two nodes that start together, one then knows the other.
        // After an error the lock is released before the socket is dropped, because it is declared later.
        let mut state = self.switch.lock();
        self.check_free(&state, identity)?;
        event_loop.set_seeds(self.seeds(&state, identity.cluster, seeds, seeds_max)?);
        let host = &mut state.hosts[self.index];
        host.instance = Some(Instance {
            node,
            cluster: identity.cluster.to_owned(),
            inbox,
            activity: Activity::Running,
            is_driven,
        });
        host.is_on = true;
        Ok((event_loop, handle))
    }

    fn adopt(&self, thread: JoinHandle<()>) {
        self.switch.lock().threads.push(thread);
    }
}

/// The socket of one instance. After a crash it sends and receives nothing.
#[derive(Debug)]
struct Socket {
    host: HostRef,
    boot: BootId,
}

impl Socket {
    /// Calls `read` with the instance, unless it has crashed.
    fn with<T>(&self, read: impl FnOnce(&mut Instance) -> Option<T>) -> Option<T> {
        self.host.switch.lock().instance(self.host.index, self.boot).and_then(read)
    }
}

impl MemorySocket for Socket {
    fn send(&self, to: SocketAddr, datagram: &[u8]) {
        self.host.switch.lock().deliver(self.host.index, self.boot, to, datagram);
    }

    fn receive(&self, buffer: &mut [u8]) -> Option<Arrived> {
        self.with(|instance| instance.inbox.pop(instance.node.now(), buffer))
    }

    fn next_closed_port(&self) -> Option<SocketAddr> {
        self.with(|instance| instance.inbox.pop_closed_port())
    }

    fn next_arrival(&self) -> Option<Instant> {
        self.with(|instance| instance.inbox.next_arrival())
    }

    fn wait_while_paused(&self) {
        let switch = &self.host.switch;
        let mut state = switch.lock();
        while let Some(instance) = state.instance(self.host.index, self.boot).filter(|it| !it.is_driven) {
            match instance.activity {
                Activity::Running => return,
                Activity::Pausing => {
                    instance.activity = Activity::Paused;
                    switch.changed.notify_all();
                }
                Activity::Paused => state = switch.wait(state),
            }
        }
    }

    fn is_paused(&self) -> bool {
        self.with(|instance| Some(instance.activity != Activity::Running)).unwrap_or(false)
    }

    fn has_crashed(&self) -> bool {
        self.with(|_| Some(())).is_none()
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let mut state = self.host.switch.lock();
        state.hosts[self.host.index].instance.take_if(|instance| instance.node.fixed.boot == self.boot);
        self.host.switch.changed.notify_all();
    }
}
