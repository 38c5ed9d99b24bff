//! Attaches the control socket, the page and the metrics to a node that a program has started.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread::JoinHandle;
use std::{error, fmt};

use bruit::internals::net::Tap;
use bruit::internals::net::seeds::{Resolver, Seeds};
use bruit::net::Handle;

use super::listening::{Listening, control_paths};
use super::start::{assemble, start_dispatch};
use crate::config::{LogFormat, Origin, Settings};
use crate::running::context::Context;
use crate::running::log::Log;
use crate::running::monitor::Metrics;
use crate::running::network::address::Advertised;
use crate::running::network::advertising::Advertising;
use crate::running::responder::{self, Responder};
use crate::running::server::gate::Gate;
use crate::running::server::socket::Sockets;
use crate::running::server::{self, http};
use crate::running::shared::Shared;
use crate::running::threads::no_thread;
use crate::terminal::failure::Failure;

/// The most prefixes that clients may watch. A tap has room for more.
const WATCHES_MAX: u32 = 32;

/// Gives a node a control socket, at the path where `bruit` looks for an agent of its name. [`Attach`] has more choices.
///
/// # Errors
/// As [`Attach::to`].
pub fn attach(node: &Handle) -> Result<Attached, AttachError> {
    Attach::new().to(node)
}

/// Chooses which parts of the agent to attach to a node. The default is the control socket alone, and no log.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Attach {
    control: Control,
    http: Option<SocketAddr>,
    http_values: bool,
    logs: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Control {
    #[default]
    ByName,
    At(PathBuf),
    Nowhere,
}

impl Attach {
    /// Returns the default choices.
    pub fn new() -> Self {
        Self::default()
    }

    /// Puts the control socket at this path, which commands then need as `--control`.
    pub fn control(self, path: impl Into<PathBuf>) -> Self {
        Self { control: Control::At(path.into()), ..self }
    }

    /// Opens no control socket, for a program that wants only HTTP or [`Attached::metrics`].
    pub fn without_control(self) -> Self {
        Self { control: Control::Nowhere, ..self }
    }

    /// Serves the page, `/status.json`, `/metrics`, `/targets.json`, `/healthz` and `/readyz` at this address.
    pub fn http(self, addr: SocketAddr) -> Self {
        Self { http: Some(addr), ..self }
    }

    /// Shows the values of attributes and shared keys on the page. It has no password, so everybody who reaches its
    /// address can then read them.
    pub fn http_values(self) -> Self {
        Self { http_values: true, ..self }
    }

    /// Writes the log of an agent to standard error.
    pub fn log_to_stderr(self) -> Self {
        Self { logs: true, ..self }
    }

    /// Attaches the parts to a node. The program keeps all its events, notices, changes and rumors.
    ///
    /// # Errors
    /// If the socket or the port cannot be opened, a thread cannot be started, or the node has attached parts already.
    pub fn to(&self, node: &Handle) -> Result<Attached, AttachError> {
        self.start(node).map_err(AttachError)
    }

    fn start(&self, node: &Handle) -> Result<Attached, Failure> {
        let tap = Arc::new(Tap::open(node).ok_or_else(|| {
            Failure::because(format_args!("the parts of the agent are attached to the node {} already", node.name()))
                .advise("drop the first `Attached`, or ask for all parts in one call")
        })?);
        let settings = self.settings(node);
        let name = &settings.name;
        let log = if self.logs { Log::start(name, LogFormat::Text).map_err(no_thread)? } else { Log::silent(name) };
        let sockets = self.sockets(&settings, &log)?;
        let http =
            self.http.map(http::listen).transpose().map_err(|no| no.advise("give `Attach::http` another address"))?;

        // There is no main thread, and no thread that resolves seeds or changes the address. The program does all that.
        let (main, resolver) = (channel().0, Resolver::of_system());
        let gate = Gate::new(&settings, resolver.clone(), log.recent(), main.clone());
        let listening = Listening::new(sockets, http.as_ref(), gate);
        let seeds = Seeds::new(resolver, Vec::new()).0;
        let advertising = Advertising::new(&settings, &Advertised { addr: node.addr(), is_makeshift: false }, &[]);
        let cx = Context {
            handle: tap.handle().clone(),
            log: log.clone(),
            subscribers: Arc::default(),
            ended: Arc::default(),
            tap: Some(Arc::clone(&tap)),
        };
        let shared = Arc::new(assemble(cx, &settings, (seeds, advertising), &listening, main));
        let responder = responder::start(&shared).map_err(Failure::doing("cannot answer `bruit doctor`"))?;
        listening.gate.open(Arc::clone(&shared));
        // If a thread cannot start, dropping this value stops the others.
        let mut attached = Attached { shared, listening, threads: Vec::new(), tap, _responder: responder };
        start_dispatch(&attached.shared, &attached.listening.gate.monitor, &mut attached.threads).map_err(no_thread)?;
        attached.listening.begin(http, &log).map_err(no_thread)?;
        Ok(attached)
    }

    fn settings(&self, node: &Handle) -> Settings {
        let mut settings = Settings::of_node(node);
        settings.limits.watches = WATCHES_MAX;
        settings.http_values = self.http_values;
        if let Control::At(path) = &self.control {
            settings.control = Some(path.clone());
        }
        settings
    }

    fn sockets(&self, settings: &Settings, log: &Log) -> Result<Sockets, Failure> {
        if self.control == Control::Nowhere {
            return Ok(Sockets::default());
        }
        Sockets::claim(control_paths(settings), &Origin::Default, log)
            .map_err(|no| no.advise("choose another path with `Attach::control`"))
    }
}

/// The parts of the agent that are attached to a node. They do not keep the node alive.
///
/// Dropping this value closes all connections, stops the threads and removes the control socket. The node goes on.
#[must_use = "dropping this value detaches the parts"]
pub struct Attached {
    shared: Arc<Shared>,
    listening: Listening,
    threads: Vec<JoinHandle<()>>,
    tap: Arc<Tap>,
    _responder: Responder,
}

impl Attached {
    /// Returns the path of the control socket, if there is one.
    #[must_use]
    pub fn control(&self) -> Option<&Path> {
        Some(self.shared.control.as_path()).filter(|path| !path.as_os_str().is_empty())
    }

    /// Returns the address of the page, if there is one. If port 0 was asked for, it has the port that the kernel chose.
    #[must_use]
    pub const fn http(&self) -> Option<SocketAddr> {
        self.listening.http
    }

    /// Returns the metrics of the node, for the program's own registry.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        Metrics::new(&self.shared, &self.listening.gate.monitor)
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        server::end_subscriptions(&self.shared);
        self.tap.interrupt();
        self.shared.cx.subscribers.close();
        self.shared.replica.watchers.close();
        self.listening.stop();
        for thread in self.threads.drain(..) {
            // A panic has been reported already.
            let _ = thread.join();
        }
        self.tap.close();
    }
}

impl fmt::Debug for Attached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attached").field("control", &self.control()).field("http", &self.http()).finish_non_exhaustive()
    }
}

/// The reason why the parts could not be attached. Its text has the cause and a remedy.
#[derive(Debug)]
pub struct AttachError(Failure);

impl fmt::Display for AttachError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl error::Error for AttachError {}

#[cfg(all(test, unix))]
mod tests {
    use std::io::{BufRead, BufReader, Write};

    use bruit::net::Builder;

    use super::*;
    use crate::protocol::sockets::Stream;
    use crate::running::server::connection;

    #[test]
    fn no_client_has_a_time_limit() {
        let node = Builder::new("a")
            .expect("a name")
            .unsealed()
            .bind(([127, 0, 0, 1], 0).into())
            .start()
            .expect("a free port");
        let attached = Attach::new().without_control().to(&node).expect("the first");
        let gate = &attached.listening.gate;
        for cmd in [r#""keys""#, r#""events""#, r#""watch""#, r#""view","follow":true"#, r#""answer","topic":"t""#] {
            let (agent, mut client) = Stream::pair().expect("sockets");
            let slot = gate.connections.slots.take(|_| {}).expect("a slot");
            let limits = std::thread::scope(|scope| {
                scope.spawn(|| connection::answer(&agent, gate, &slot));
                writeln!(client, r#"{{"cmd":{cmd}}}"#).expect("it is read");
                BufReader::new(client).read_line(&mut String::new()).expect("the first line");
                [agent.read_timeout().ok(), agent.write_timeout().ok()]
            });
            assert_eq!(limits, [Some(None); 2], "{cmd}");
        }
    }
}
