//! Writes HTTP responses. Each response ends its connection, so that no client keeps a connection open without a
//! request.

use std::io::{ErrorKind, Write};
use std::net::TcpStream;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use super::request::Method;

/// The `Content-Security-Policy` of all answers except the page. A browser that shows such an answer loads and runs
/// nothing.
const NOTHING: &str = "default-src 'none'; frame-ancestors 'none'";

/// The answer to a request.
#[derive(Debug)]
pub struct Response {
    status: u16,
    media_type: &'static str,
    policy: String,
    is_negotiated: bool,
    body: String,
}

impl Response {
    /// Creates a response.
    pub fn new(status: u16, media_type: &'static str, body: String) -> Self {
        Self { status, media_type, policy: NOTHING.to_owned(), is_negotiated: false, body }
    }

    /// Creates a response with a line of text.
    pub fn text(status: u16, line: &str) -> Self {
        Self::new(status, "text/plain; charset=utf-8", format!("{line}\n"))
    }

    /// Sets what a browser may load and run for this page: the `Content-Security-Policy`.
    pub fn with_policy(mut self, policy: String) -> Self {
        self.policy = policy;
        self
    }

    /// Tells caches that the content depends on the `Accept` header of the request.
    pub const fn negotiated(mut self) -> Self {
        self.is_negotiated = true;
        self
    }

    /// Returns the response as it is sent, but without its date.
    pub fn bytes(&self, method: Method) -> Vec<u8> {
        self.bytes_at(method, None)
    }

    fn bytes_at(&self, method: Method, now: Option<SystemTime>) -> Vec<u8> {
        let date = now.and_then(date).map(|date| format!("Date: {date}\r\n")).unwrap_or_default();
        let (status, reason, len) = (self.status, reason(self.status), self.body.len());
        let more = match status {
            405 => "Allow: GET, HEAD\r\n",
            503 => "Retry-After: 1\r\n",
            _ if self.is_negotiated => "Vary: Accept\r\n",
            _ => "",
        };
        let mut all = format!(
            "HTTP/1.1 {status} {reason}\r\n{date}Content-Type: {}\r\nContent-Length: {len}\r\nConnection: close\r\n\
             Cache-Control: no-store\r\nContent-Security-Policy: {}\r\nX-Content-Type-Options: nosniff\r\n\
             Referrer-Policy: no-referrer\r\nCross-Origin-Resource-Policy: same-origin\r\n{more}\r\n",
            self.media_type, self.policy
        );
        if method == Method::Get {
            all.push_str(&self.body);
        }
        all.into_bytes()
    }

    /// Sends the response, until `end` at most. A client that reads too slowly loses the rest.
    pub fn send(&self, mut stream: &TcpStream, method: Method, end: Instant) {
        let bytes = self.bytes_at(method, Some(SystemTime::now()));
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            // When the time is over, the timeout is zero. `set_write_timeout` refuses this value, so the function
            // returns.
            if stream.set_write_timeout(Some(end.saturating_duration_since(Instant::now()))).is_err() {
                return;
            }
            match stream.write(rest) {
                Ok(written) if written > 0 => rest = &rest[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Ok(_) | Err(_) => return,
            }
        }
    }
}

/// Returns a time as HTTP writes it (RFC 9110, 5.6.7). Returns `None` before 1970 and after 9999.
fn date(time: SystemTime) -> Option<String> {
    /// The days of the week, beginning with that of 1 January 1970.
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let seconds = time.duration_since(UNIX_EPOCH).ok()?.as_secs();
    // This has the form 1994-11-06T08:49:37Z.
    let text = (seconds < 253_402_300_800).then(|| humantime::format_rfc3339_seconds(time).to_string())?;
    let (weekday, month) = (DAYS[(seconds / 86_400 % 7) as usize], MONTHS[text[5..7].parse::<usize>().ok()? - 1]);
    Some(format!("{weekday}, {} {month} {} {} GMT", &text[8..10], &text[..4], &text[11..19]))
}

const fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        414 => "URI Too Long",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        _ => "Service Unavailable",
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn dates_have_the_form_of_http() {
        let at = |seconds| date(UNIX_EPOCH + Duration::from_secs(seconds));
        assert_eq!(at(0).as_deref(), Some("Thu, 01 Jan 1970 00:00:00 GMT"));
        assert_eq!(at(1_709_251_199).as_deref(), Some("Thu, 29 Feb 2024 23:59:59 GMT"));
        assert_eq!(at(253_402_300_799).as_deref(), Some("Fri, 31 Dec 9999 23:59:59 GMT"));
        assert_eq!((at(253_402_300_800), date(UNIX_EPOCH - Duration::from_secs(1))), (None, None));
    }
}
