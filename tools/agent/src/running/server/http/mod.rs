//! Answers HTTP requests of browsers and monitoring systems, if the agent is started with `--http`.
//!
//! One thread accepts connections, and each connection gets a small thread of its own, up to a limit. The node's event
//! loop does not serve these requests, so the agent answers even while the loop hangs. All times and sizes are bounded,
//! and every refusal gives its reason.
//!
//! The agent uses no HTTP framework. It has a few fixed paths and no uploads, and a framework would bring an
//! asynchronous runtime into every agent.

mod accept;
mod page;
pub mod request;
pub mod response;
mod targets;

use std::io::{ErrorKind, Read};
use std::net::{IpAddr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::gate::Gate;
use crate::protocol::event::Level;
use crate::running::clients::slots::{Slot, Slots};
use crate::running::log::Log;
use crate::running::monitor;
use crate::running::threads::thread;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;
use request::{Refusal, Request};
use response::Response;

/// The most connections at the same time. A further one displaces the oldest, so health checks always have room.
const CONNECTIONS_MAX: usize = 128;
/// How long a new connection cannot be displaced.
const GRACE: Duration = Duration::from_millis(100);
/// How long a client may take to send its request.
const ASKS_WITHIN: Duration = Duration::from_secs(5);
/// How long a client may take to read the answer.
const READS_WITHIN: Duration = Duration::from_secs(10);
/// How long the agent goes on reading after its answer. If it closed the connection at once, a client that is still
/// sending would lose the answer.
const LINGERS: Duration = Duration::from_millis(200);
/// How long the agent goes on reading after it has refused a client for which it has no thread. It accepts no other
/// client during this time.
const LINGERS_SHORTLY: Duration = Duration::from_millis(20);

/// Listens on the address that `--http` names.
///
/// # Errors
/// If the agent cannot listen on this address. The error says what to do about it.
pub fn listen(addr: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(addr).map_err(|error| {
        let port = addr.port();
        let advice = match error.kind() {
            ErrorKind::AddrInUse => format!(
                "another program uses this port: `ss -ltnp sport = :{port}` shows it; end it, or choose another port \
                 with --http"
            ),
            ErrorKind::AddrNotAvailable => {
                format!("this host does not have this address; use one of its own, or 0.0.0.0:{port} for all of them")
            }
            ErrorKind::PermissionDenied => {
                "ports below 1024 need special rights; choose a higher one with --http".into()
            }
            _ => "choose another address or port with --http".into(),
        };
        Failure::new(Code::Failed, format_args!("cannot listen on {addr} for HTTP: {error}")).advise(advice)
    })
}

/// The data that the threads of all connections need.
struct Server {
    gate: Arc<Gate>,
    /// Whether the agent accepts HTTP connections only from this host.
    is_local: bool,
    slots: Arc<Slots>,
}

/// Accepts clients until the gate is closed, and then closes their connections.
pub fn serve(listener: &TcpListener, gate: Arc<Gate>, log: &Log) {
    let is_local = listener.local_addr().is_ok_and(|addr| addr.ip().to_canonical().is_loopback());
    let server = Arc::new(Server { gate, is_local, slots: Slots::new(CONNECTIONS_MAX, GRACE) });
    while !server.gate.is_closed() {
        match listener.accept() {
            Ok((stream, _)) => begin(stream, &server, log),
            // The process has run out of file descriptors or memory. The client stays in the queue, so `accept` would
            // fail again at once.
            Err(error) if !matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {
                log.say(Level::Warn, &format!("cannot accept an HTTP connection: {error}"));
                std::thread::sleep(Duration::from_millis(500));
            }
            Err(_) => {}
        }
    }
    server.slots.close_all();
}

/// Answers a client on a separate thread, or tells it why this is not possible.
fn begin(stream: TcpStream, server: &Arc<Server>, log: &Log) {
    let stream = Arc::new(stream);
    let (answered, shut, serving) = (Arc::clone(&stream), Arc::clone(&stream), Arc::clone(server));
    // Ignore an error of `shutdown`: the client has gone.
    let slot = server.slots.take(move |how| drop(shut.shutdown(how)));
    if slot.as_ref().is_some_and(|slot| slot.has_displaced) {
        log.say(Level::Warn, &displaced());
    }
    if slot.is_none_or(|slot| thread("http-client", move || answer(&answered, &serving, &slot)).is_err()) {
        let why = "the agent cannot start a thread for an HTTP connection; try again soon";
        log.say(Level::Warn, why);
        // This is the thread that accepts clients, so it hardly waits for the client.
        let (method, _) = request::read(&stream, Instant::now() + LINGERS_SHORTLY);
        Response::text(503, why).send(&stream, method, Instant::now() + LINGERS_SHORTLY);
        linger(&stream, LINGERS_SHORTLY);
    }
}

/// Returns the reason why a connection is closed to make room for a new one.
fn displaced() -> String {
    format!(
        "{CONNECTIONS_MAX} HTTP connections are open, so the agent closes the oldest; send the request right after connecting"
    )
}

fn answer(stream: &TcpStream, server: &Server, slot: &Slot) {
    let (method, request) = request::read(stream, Instant::now() + ASKS_WITHIN);
    let response = match request {
        Ok(Some(request)) => {
            slot.touch();
            respond(&request, server, stream)
        }
        Ok(None) | Err(_) if slot.is_displaced() => Response::text(503, &displaced()),
        Ok(None) => return,
        Err(Refusal { status, why }) => Response::text(status, &why),
    };
    response.send(stream, method, Instant::now() + READS_WITHIN);
    linger(stream, LINGERS);
}

/// Closes the sending side of the connection, which ends the answer. Then reads and discards what the client is still
/// sending, for at most `patience`.
fn linger(stream: &TcpStream, patience: Duration) {
    let end = Instant::now() + patience;
    let mut stream = stream;
    let mut unread = [0; 1 << 10];
    let _ = stream.shutdown(Shutdown::Write);
    loop {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() || stream.set_read_timeout(Some(left)).is_err() {
            return;
        }
        match stream.read(&mut unread) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    }
}

fn respond(request: &Request, server: &Server, stream: &TcpStream) -> Response {
    let Request { query, is_from_other_site, .. } = request;
    // These documents have values, or make the agent ask other members.
    let is_for_page = page::Route::of(&request.path).is_some();
    if (is_for_page || request.path == targets::PATH) && *is_from_other_site {
        return Response::text(403, "only the agent's own page may request this document; open / instead");
    }
    // A forwarded port arrives over loopback, whatever address the agent listens on.
    let is_forwarded = || stream.peer_addr().is_ok_and(|addr| addr.ip().to_canonical().is_loopback());
    let is_public = ["/healthz", "/readyz", "/metrics"].contains(&request.path.as_str());
    let is_kept_local = server.gate.has_local_page && !is_public;
    if is_kept_local && !is_forwarded() {
        return Response::text(
            403,
            "other hosts get only /healthz, /readyz and /metrics; forward the port to see the page",
        );
    }
    if (server.is_local || is_kept_local || is_for_page && is_forwarded())
        && !request.host.as_deref().is_none_or(is_this_host)
    {
        let host = request.host.as_deref().unwrap_or_default();
        // Without this check, a web page of another site could read these answers: the name of the site would only have
        // to resolve to the address of this host (DNS rebinding).
        let why = format!(
            "this agent answers only requests to localhost, not to {host}; a proxy must send `Host: localhost`"
        );
        return Response::text(403, &why);
    }
    let agent = server.gate.pass();
    match request.path.as_str() {
        "/" => page::html(),
        "/status.json" => {
            let status = match &agent {
                Ok(shared) => monitor::status(shared, &server.gate.monitor),
                Err(waiting) => waiting.status(),
            };
            Response::new(200, "application/json", output::json(&status) + "\n")
        }
        "/metrics" => {
            let text = agent.map_or_else(
                |_| monitor::metrics_without_node(),
                |shared| monitor::metrics(&shared, &server.gate.monitor),
            );
            if request.prefers_open_metrics {
                Response::new(200, monitor::OPEN_METRICS, text).negotiated()
            } else {
                Response::new(200, monitor::CLASSIC, monitor::classic(&text)).negotiated()
            }
        }
        // An agent that waits for the resolver is healthy, because a restart would not help it.
        "/healthz" => state(agent.map_or(Ok(()), |shared| monitor::healthy(&shared))),
        "/readyz" => state(agent.map_err(|waiting| waiting.refusal().cause).and_then(|shared| monitor::ready(&shared))),
        targets::PATH => match (agent, stream.local_addr()) {
            (Ok(shared), Ok(own)) => targets::respond(&shared, query, own.port()),
            (Err(waiting), _) => Response::text(503, &waiting.refusal().cause),
            (_, Err(error)) => Response::text(500, &format!("the agent cannot find its own HTTP port: {error}")),
        },
        path => match (page::Route::of(path), agent) {
            (Some(route), Ok(shared)) => route.respond(&shared),
            (Some(_), Err(waiting)) => Response::text(503, &waiting.refusal().cause),
            (None, _) => Response::text(
                404,
                "not found; there are /, /status.json, /metrics, /targets.json, /healthz and /readyz",
            ),
        },
    }
}

fn state(state: Result<(), String>) -> Response {
    match state {
        Ok(()) => Response::text(200, "ok"),
        Err(why) => Response::text(503, &why),
    }
}

/// Whether the value of a `Host` header names this host: as `localhost`, or by a loopback address.
fn is_this_host(host: &str) -> bool {
    let name = match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((name, _)) => name,
        None => host.split_once(':').map_or(host, |(name, _)| name),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok_and(|ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_this_host_are_accepted() {
        for host in ["localhost", "LocalHost:9464", "127.0.0.1", "127.0.0.1:80", "127.8.8.8:1", "[::1]", "[::1]:9464"] {
            assert!(is_this_host(host), "{host}");
        }
        for host in ["", "example.com", "localhost.example.com", "10.0.0.1:80", "[2001:db8::1]:80", "127.0.0.1.nip.io"]
        {
            assert!(!is_this_host(host), "{host}");
        }
    }
}
