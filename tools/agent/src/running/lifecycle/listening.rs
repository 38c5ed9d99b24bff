//! Starts and stops the threads that accept clients at the control sockets and the HTTP port.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::config::Settings;
use crate::protocol::sockets;
use crate::running::log::Log;
use crate::running::server::gate::Gate;
use crate::running::server::socket::Sockets;
use crate::running::server::{accept, http};
use crate::running::threads::thread;

/// The time limit for the connection that wakes the thread of the HTTP port.
const WOKEN_WITHIN: Duration = Duration::from_secs(1);

/// The control sockets and the HTTP address at which the agent answers. Dropping this value removes the files of the
/// sockets, and frees the port.
pub struct Listening {
    pub sockets: Arc<Sockets>,
    pub http: Option<SocketAddr>,
    pub gate: Arc<Gate>,
    control_thread: Option<JoinHandle<()>>,
    http_thread: Option<JoinHandle<()>>,
}

/// Returns the paths at which an agent with these settings listens.
pub fn control_paths(settings: &Settings) -> Vec<PathBuf> {
    settings.control.clone().map_or_else(|| sockets::default_paths(&settings.name), |path| vec![path])
}

impl Listening {
    /// Creates the state of an agent that accepts no clients yet. Their requests will reach the node through `gate`.
    pub fn new(sockets: Sockets, http: Option<&TcpListener>, gate: Gate) -> Self {
        let http = http.and_then(|listener| listener.local_addr().ok());
        Self { sockets: Arc::new(sockets), http, gate: Arc::new(gate), control_thread: None, http_thread: None }
    }

    /// Begins to accept clients.
    pub fn begin(&mut self, http: Option<TcpListener>, log: &Log) -> io::Result<()> {
        if let Some(listener) = http {
            let (gate, log) = (Arc::clone(&self.gate), log.clone());
            self.http_thread = Some(thread("http", move || http::serve(&listener, gate, &log))?);
        }
        if !self.sockets.listeners().is_empty() {
            let (sockets, gate, log) = (Arc::clone(&self.sockets), Arc::clone(&self.gate), log.clone());
            self.control_thread = Some(thread("accept", move || accept::serve(&sockets, &gate, &log))?);
        }
        Ok(())
    }

    /// Stops accepting clients, closes their connections, and waits for the threads.
    pub fn stop(&mut self) {
        self.stop_http();
        self.sockets.wake();
        // A panic has been reported already.
        let _ = self.control_thread.take().map(JoinHandle::join);
    }

    fn stop_http(&mut self) {
        self.gate.close();
        // Without a connection, the thread of the HTTP port ends only after its next client.
        let is_awake = |thread: &JoinHandle<()>| self.http.is_some_and(knock) || thread.is_finished();
        let _ = self.http_thread.take().filter(is_awake).map(JoinHandle::join);
    }
}

/// Connects to a port of this process. Returns whether that has succeeded.
fn knock(mut addr: SocketAddr) -> bool {
    if addr.ip().is_unspecified() {
        addr.set_ip(if addr.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    TcpStream::connect_timeout(&addr, WOKEN_WITHIN).is_ok()
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.sockets.close();
        // The successor of a private agent may take the port before this process has ended.
        self.stop_http();
    }
}
