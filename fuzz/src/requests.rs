//! Reads arbitrary bytes as a program may write them into the control socket of an agent.
//!
//! Each line that is not blank is either a valid request or is refused with exactly one line. That line is a JSON object
//! with the documented fields and no others, whatever the request contains. A valid request means the same after it has
//! been written again, and the shortcut for publications reads nothing else than the parser. The input is also read as
//! compact frames.

use std::io::BufReader;

use bruit_agent::protocol::compact::{self, Frame};
use bruit_agent::protocol::framing::{Line, next_line, parse, peek_publish, refusal};
use bruit_agent::protocol::hex::text_or_hex;
use bruit_agent::protocol::questions::check_topic;
use bruit_agent::protocol::{self, NOT_A_REQUEST, REQUEST_MAX, Request};
use bruit_agent::terminal::failure::Failure;
use serde_json::Value;

/// Reads the input as the requests of one client. Returns how many of its lines are valid, and how many are refused.
pub fn run(input: &[u8]) -> (usize, usize) {
    check_frames(input);
    input.split_inclusive(|byte| *byte == b'\n').for_each(check_shortcut);
    let mut reader = BufReader::with_capacity(64, input);
    let (mut valid, mut refused, mut blank) = (0, 0, 0);
    while let Some(line) = next_line(&mut reader, |_| Some(())) {
        let Line::Text(line) = line else {
            assert!(input.len() as u64 > REQUEST_MAX, "no line is so long");
            return (valid, refused);
        };
        assert!(line.len() as u64 <= REQUEST_MAX);
        if line.trim().is_empty() {
            blank += 1;
            continue;
        }
        match parse(&line) {
            Ok(request) => {
                valid += 1;
                check_valid(&request);
            }
            Err(no) => {
                refused += 1;
                assert!(no.cause.starts_with(NOT_A_REQUEST), "{}", no.cause);
                check_refusal(&no);
            }
        }
    }
    let lines = input.split(|byte| *byte == b'\n').count() - usize::from(input.is_empty() || input.ends_with(b"\n"));
    assert_eq!(valid + refused + blank, lines, "each line has one answer");
    (valid, refused)
}

/// Checks that each frame is either refused, or means the same after it has been written again.
fn check_frames(mut input: &[u8]) {
    while let Some(bytes) = compact::take(&mut input).inspect_err(check_refusal).unwrap_or(None) {
        let Ok(frame) = Frame::parse(bytes).inspect_err(check_refusal) else { continue };
        let mut written = Vec::new();
        frame.write(&mut written);
        let again = compact::take(&mut &written[..]).expect("a valid length").expect("a whole frame");
        assert!(bytes.starts_with(again) && Frame::parse(again).ok() == Some(frame), "{frame:?}");
    }
}

/// Checks that the parser finds the same publication in a line as the shortcut.
fn check_shortcut(line: &[u8]) {
    let Some((quick, len)) = peek_publish(line) else { return };
    let Ok(Request::Publish(asked)) = parse(&String::from_utf8_lossy(line)) else { panic!("{quick:?}") };
    assert_eq!((len, quick.topic(), quick.class()), (line.len(), asked.topic.as_str(), asked.class.into()));
    let payload = text_or_hex("payload", asked.payload.as_deref(), asked.payload_hex.as_deref()).ok();
    assert_eq!(quick.payload(&mut Vec::new()), payload.as_deref());
}

/// Writes a valid request again, and reads the bytes in it as the agent does before it looks up a key.
fn check_valid(request: &Request) {
    let written = protocol::line(request);
    assert_eq!(written.find('\n'), Some(written.len() - 1), "a request is one line");
    assert_eq!(parse(&written).as_ref().ok(), Some(request), "{written}");
    let bytes = match request {
        Request::Set(asked) => asked.key(),
        Request::Get(asked) | Request::Trace(asked) => asked.key(),
        Request::Unset(asked) => asked.named().key(),
        Request::Contains(asked) => asked.key().and_then(|_| asked.element()),
        Request::Agg(asked) => asked.key(),
        Request::Estimate(asked) | Request::Withdraw(asked) => asked.key(),
        Request::Contribute(asked) => asked.key(),
        Request::Keys(asked) => asked.prefix(),
        Request::Watch(asked) => asked.prefix(),
        Request::Owner(asked) => asked.key(),
        Request::Ask(asked) => check_topic(&asked.topic).and_then(|()| asked.payload()),
        Request::Answer(asked) => check_topic(&asked.topic).map(|()| Vec::new()),
        Request::Reply(asked) => asked.payload(),
        _ => return,
    };
    match bytes {
        Ok(bytes) => assert!(bytes.len() <= written.len()),
        Err(no) => check_refusal(&no),
    }
}

/// Checks that the text of a request cannot add a line or a field to the answer.
fn check_refusal(no: &Failure) {
    let line = refusal(no);
    assert!(!line.contains('\n'), "{line}");
    let Ok(Value::Object(fields)) = serde_json::from_str(&line) else { panic!("no object: {line}") };
    assert!(fields.keys().all(|name| ["schema", "error", "advice", "code"].contains(&name.as_str())), "{line}");
    assert_eq!(fields["error"].as_str(), Some(&no.cause[..]));
    assert_eq!(fields["code"].as_u64(), Some(no.code as u64));
}
