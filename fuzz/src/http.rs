//! Reads arbitrary bytes as the head of an HTTP request to an agent.
//!
//! The result does not depend on the pieces in which the head arrives. If the request is refused, the answer has the
//! length that it states, and nothing of the request reaches its head.

use bruit_agent::http_request::{Method, Refusal, parse};
use bruit_agent::http_response::Response;

/// The longest input whose every prefix is read. Of longer ones, only some are.
const SHORT: usize = 128;

/// Reads the input as a request. Returns the status code with which it is refused, 200 if it is valid, or `None` if it is
/// not complete.
pub fn run(input: &[u8]) -> Option<u16> {
    let whole = parse(input);
    let step = input.len().div_ceil(SHORT).max(1);
    for len in (0..input.len()).step_by(step) {
        let part = parse(&input[..len]);
        assert!(matches!(part, Ok(None)) || part == whole, "{len} bytes: {part:?}, all: {whole:?}");
    }
    match whole {
        Ok(None) => None,
        Ok(Some(request)) => {
            assert!(!request.path.contains(['?', ' ', '\r', '\n']), "{request:?}");
            let host = request.host.unwrap_or_default();
            check_answer(403, &host);
            Some(200)
        }
        Err(Refusal { status, why }) => {
            assert!((400..=499).contains(&status));
            check_answer(status, &why);
            Some(status)
        }
    }
}

/// Checks an answer with a text that may come from the client.
fn check_answer(status: u16, why: &str) {
    let head = Response::text(status, why).bytes(Method::Head);
    let all = Response::text(status, why).bytes(Method::Get);
    let end = all.windows(4).position(|part| part == b"\r\n\r\n").expect("a head") + 4;
    assert_eq!((&all[..end], &all[end..]), (&head[..], format!("{why}\n").as_bytes()));
    let head = std::str::from_utf8(&head).expect("text");
    assert!(head.contains(&format!("\r\nContent-Length: {}\r\n", why.len() + 1)), "{head}");
}
