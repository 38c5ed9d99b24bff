//! Reads the head of an HTTP request, within a time limit and up to a length.

use std::io::{ErrorKind, Read};
use std::net::TcpStream;
use std::time::Instant;

use super::accept;

/// The longest head of a request, in bytes.
const HEAD_MAX: usize = 8 << 10;
/// The most headers of a request.
const HEADERS_MAX: usize = 64;

/// The HTTP methods that the agent answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Send the answer.
    Get,
    /// Send only the head of the answer.
    Head,
}

/// The parts of a request that matter here.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path, without the query.
    pub path: String,
    /// The host in the target, or else the value of the `Host` header. Only requests of HTTP/1.0 may be without one.
    pub host: Option<String>,
    /// Whether the `Accept` header asks for OpenMetrics.
    pub prefers_open_metrics: bool,
    /// The query, without the `?`. Empty if there is none.
    pub query: String,
    /// Whether a browser says that a page of another origin has caused the request.
    pub is_from_other_site: bool,
}

/// The reason why a request is not answered.
#[derive(Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The status code.
    pub status: u16,
    /// The reason for people.
    pub why: String,
}

fn refuse<T>(status: u16, why: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal { status, why: why.into() })
}

/// Reads a request. The result is `None` if the client has gone without sending one. It is an error if the request is
/// not complete at `end`, too long or malformed, or if its method is not answered.
///
/// Also returns the method that decides the form of the answer, since a refusal of `HEAD` has no content either.
pub fn read(stream: &TcpStream, end: Instant) -> (Method, Result<Option<Request>, Refusal>) {
    let mut head = vec![0; HEAD_MAX];
    let request = read_into(&mut head, stream, end);
    (if head.trim_ascii_start().starts_with(b"HEAD ") { Method::Head } else { Method::Get }, request)
}

fn read_into(head: &mut [u8], stream: &TcpStream, end: Instant) -> Result<Option<Request>, Refusal> {
    let (mut reader, mut len) = (stream, 0);
    loop {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() || stream.set_read_timeout(Some(left)).is_err() {
            return refuse(408, "the request did not arrive in time");
        }
        match reader.read(&mut head[len..]) {
            Ok(0) if len == 0 => return Ok(None),
            Ok(0) => return refuse(400, "the request ends in the middle of its head"),
            Ok(more) => len += more,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            // The time for the request is over, so the check at the start of the loop refuses it now.
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => continue,
            Err(_) => return Ok(None),
        }
        if let Some(request) = parse(&head[..len])? {
            return Ok(Some(request));
        }
        if len == HEAD_MAX {
            let status = if head.trim_ascii_start().contains(&b'\n') { 431 } else { 414 };
            return refuse(status, format!("the head of a request can have at most {HEAD_MAX} bytes"));
        }
    }
}

/// Parses the head of a request. Returns `None` if it is not complete yet.
///
/// # Errors
/// If the request is malformed, or if its method is not answered.
pub fn parse(head: &[u8]) -> Result<Option<Request>, Refusal> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    match parsed.parse(head) {
        Ok(httparse::Status::Complete(_)) => {}
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(httparse::Error::TooManyHeaders) => {
            return refuse(431, format!("a request can have at most {HEADERS_MAX} headers"));
        }
        Err(error) => return refuse(400, format!("this is not a valid HTTP request: {error}")),
    }
    let method = match parsed.method {
        Some("GET") => Method::Get,
        Some("HEAD") => Method::Head,
        _ => return refuse(405, "only GET and HEAD are answered; nothing can be changed over HTTP"),
    };
    let target = parsed.path.unwrap_or_default();
    let (target, query) = target.split_once('?').unwrap_or((target, ""));
    let Some((authority, path)) = split_target(target) else {
        return refuse(400, "the target must be a path such as /healthz, or a URL such as http://localhost/healthz");
    };
    let mut hosts = parsed.headers.iter().filter(|header| header.name.eq_ignore_ascii_case("host"));
    let host = hosts.next().map(|header| String::from_utf8_lossy(header.value).into_owned());
    if hosts.next().is_some() || (host.is_none() && parsed.version == Some(1)) {
        return refuse(400, "a request must have one `Host` header");
    }
    let is_of_host = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=%:[]".contains(&byte);
    if !authority.into_iter().chain(host.as_deref()).flat_map(str::bytes).all(is_of_host) {
        return refuse(400, "the host must be a name or an address, with or without a port");
    }
    let accepts = parsed.headers.iter().filter(|header| header.name.eq_ignore_ascii_case("accept"));
    let accepts: Vec<_> = accepts.map(|header| String::from_utf8_lossy(header.value)).collect();
    let prefers_open_metrics = accept::prefers_open_metrics(&accepts.join(","));
    let mut sites = parsed.headers.iter().filter(|header| header.name.eq_ignore_ascii_case("sec-fetch-site"));
    let host = authority.map(str::to_owned).or(host);
    Ok(Some(Request {
        is_from_other_site: sites.any(|header| matches!(header.value, b"cross-site" | b"same-site")),
        method,
        path: path.to_owned(),
        host,
        prefers_open_metrics,
        query: query.to_owned(),
    }))
}

/// Returns the host and the path in a target without its query (RFC 9112, 3.2), or `None` if the target is not valid.
fn split_target(target: &str) -> Option<(Option<&str>, &str)> {
    if target.starts_with('/') {
        return Some((None, target));
    }
    let (scheme, rest) = target.split_once("://")?;
    let (host, path) = rest.find('/').map_or((rest, "/"), |at| rest.split_at(at));
    let is_http = ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    (is_http && !host.is_empty()).then_some((Some(host), path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(head: &str) -> u16 {
        parse(head.as_bytes()).map_or_else(|refusal| refusal.status, |request| if request.is_some() { 200 } else { 0 })
    }

    fn get(host: &str, path: &str, query: &str) -> Request {
        let (path, host, query) = (path.into(), Some(host.into()), query.into());
        Request { method: Method::Get, path, host, prefers_open_metrics: false, query, is_from_other_site: false }
    }

    #[test]
    fn valid_requests_are_parsed() {
        let request = parse(b"GET /metrics?x=1 HTTP/1.1\r\nHost: a:1\r\n\r\n").expect("valid").expect("complete");
        assert_eq!(request, get("a:1", "/metrics", "x=1"));
        assert_eq!(status("HEAD / HTTP/1.0\r\n\r\n"), 200, "HTTP/1.0 needs no host");
    }

    #[test]
    fn a_url_as_the_target_names_the_host() {
        let cases = [("http://b:2/healthz?x", "b:2", "/healthz", "x"), ("HTTP://[::1]?a/b", "[::1]", "/", "a/b")];
        for (target, host, path, query) in cases {
            let request = parse(format!("GET {target} HTTP/1.1\r\nHost: a\r\n\r\n").as_bytes());
            assert_eq!(request, Ok(Some(get(host, path, query))));
        }
    }

    #[test]
    fn invalid_requests_are_refused() {
        let many = "a: b\r\n".repeat(HEADERS_MAX + 1);
        let cases = [
            ("GET / HTTP/1.1\r\nHost: a", 0, "not complete"),
            ("GET / HTTP/1.1\r\n\r\n", 400, "no host"),
            ("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", 400, "two hosts"),
            ("GET / HTTP/1.1\r\nHost: a b\r\n\r\n", 400, "not a host"),
            ("GET http://localhost:1@b/ HTTP/1.1\r\nHost: a\r\n\r\n", 400, "a user before the host"),
            ("GET http:///healthz HTTP/1.1\r\nHost: a\r\n\r\n", 400, "a URL without a host"),
            ("GET healthz HTTP/1.1\r\nHost: a\r\n\r\n", 400, "neither a path nor a URL"),
            ("POST / HTTP/1.1\r\nHost: a\r\n\r\n", 405, "changes something"),
            ("\u{16}\u{3}\u{1}", 400, "the start of a TLS connection"),
            (&format!("GET / HTTP/1.1\r\n{many}\r\n"), 431, "too many headers"),
        ];
        for (head, expected, why) in cases {
            assert_eq!(status(head), expected, "{why}");
        }
    }
}
