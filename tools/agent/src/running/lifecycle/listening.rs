//! Opens the control sockets and the HTTP port, and starts the threads that accept clients.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bruit_config::Resolved;
use bruit_terminal::failure::Failure;

use crate::protocol::sockets;
use crate::running::log::Log;
use crate::running::server::gate::Gate;
use crate::running::server::socket::Sockets;
use crate::running::server::{accept, http};
use crate::running::system::children::{self, Children};
use crate::running::system::systemd;
use crate::running::threads::{no_thread, thread};

/// The control sockets and the HTTP address at which the agent answers. Dropping this value removes the files of the
/// sockets. The thread that accepts clients never ends by itself, so that thread cannot remove them.
pub struct Listening {
    pub sockets: Arc<Sockets>,
    pub http: Option<SocketAddr>,
    pub gate: Arc<Gate>,
    pub children: Arc<Mutex<Children>>,
}

impl Listening {
    /// Begins to accept clients. Their requests reach the node through `gate`.
    pub fn begin(resolved: &Resolved, gate: Arc<Gate>, log: &Log) -> Result<Self, Failure> {
        let settings = &resolved.settings;
        let paths = settings.control.clone().map_or_else(|| sockets::default_paths(&settings.name), |path| vec![path]);
        let sockets = Arc::new(Sockets::claim(paths, resolved.origin("control"), log)?);
        let mut listening =
            Self { sockets: Arc::clone(&sockets), http: None, gate: Arc::clone(&gate), children: Arc::default() };
        children::reap_orphans(&listening.children).map_err(no_thread)?;
        if let Some(addr) = settings.http {
            let (listener, gate, log) = (http::listen(addr.0)?, Arc::clone(&gate), log.clone());
            listening.http = listener.local_addr().ok();
            thread("http", move || http::serve(&listener, gate, &log)).map_err(no_thread)?;
        }
        systemd::start(&gate).map_err(no_thread)?;
        let log = log.clone();
        thread("accept", move || accept::serve(&sockets, &gate, &log)).map_err(no_thread)?;
        Ok(listening)
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.sockets.close();
    }
}
