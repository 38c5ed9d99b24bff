//! Reads the requests of a client from a stream of bytes: one JSON object per line, of bounded length.

use std::borrow::Cow;
use std::io::{BufRead, BufReader, ErrorKind, Read};

use bruit::Class;
use serde::{Deserialize, Serialize};

use super::hex::parse_hex;
use super::request::{NOT_A_REQUEST, REQUEST_MAX, Refused, Request};
use crate::config::RumorClass;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// One line from a client.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    /// A whole line. If it is not UTF-8, it is one zero byte instead, which [`parse`] refuses.
    Text(String),
    /// A line that is longer than a request may be.
    TooLong,
}

/// Returns the next line, or `None` at the end of the stream or after an error. Calls `prepare` each time before it reads
/// from the stream, and gives up if that returns `None`.
pub fn next_line<R: Read>(reader: &mut BufReader<R>, mut prepare: impl FnMut(&R) -> Option<()>) -> Option<Line> {
    let mut line = Vec::new();
    loop {
        if reader.buffer().is_empty() {
            prepare(reader.get_ref())?;
        }
        let come = match reader.fill_buf() {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            come => come.ok()?,
        };
        let newline = come.iter().position(|&byte| byte == b'\n');
        let taken = newline.map_or(come.len(), |at| at + 1);
        if (line.len() + taken) as u64 > REQUEST_MAX {
            return Some(Line::TooLong);
        }
        line.extend_from_slice(&come[..taken]);
        reader.consume(taken);
        // The last line before the end of the stream may lack its newline.
        let is_whole = newline.is_some() || taken == 0 && !line.is_empty();
        if is_whole {
            return Some(Line::Text(String::from_utf8(line).unwrap_or_else(|_| "\0".to_owned())));
        }
        if taken == 0 {
            return None;
        }
    }
}

/// Parses a line as a request.
///
/// # Errors
/// [`Code::Usage`] if the line is not a request that this agent knows.
pub fn parse(line: &str) -> Result<Request, Failure> {
    serde_json::from_str(line).map_err(|error| {
        if line.contains('\0') {
            return Failure::new(Code::Usage, format_args!("{NOT_A_REQUEST}: the line is not text in UTF-8"))
                .advise("convert the text, or give its bytes in a field such as value_hex or payload_hex");
        }
        Failure::new(Code::Usage, format_args!("{NOT_A_REQUEST}: {error}"))
            .advise("send one JSON object per line, such as {\"cmd\":\"members\"}")
    })
}

/// A request to publish, which borrows its texts from the line unless they have escapes.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublishRef<'a> {
    cmd: &'a str,
    #[serde(borrow)]
    topic: Text<'a>,
    #[serde(default)]
    class: RumorClass,
    #[serde(borrow)]
    payload: Option<Text<'a>>,
    payload_hex: Option<&'a str>,
}

/// A `Cow` in an `Option` would not borrow.
#[derive(Debug, Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl PublishRef<'_> {
    /// Returns the name of the topic.
    pub fn topic(&self) -> &str {
        &self.topic.0
    }

    /// Returns the class of the rumor.
    pub fn class(&self) -> Class {
        self.class.into()
    }

    /// Returns the payload, or `None` if it is not valid. Hexadecimal digits are parsed into `bytes`.
    pub fn payload<'b>(&'b self, bytes: &'b mut Vec<u8>) -> Option<&'b [u8]> {
        match (&self.payload, self.payload_hex) {
            (None, None) => Some(&[]),
            (Some(text), None) => Some(text.0.as_bytes()),
            (None, Some(hex)) => parse_hex(hex, bytes).map(|()| &bytes[..]),
            (Some(_), Some(_)) => None,
        }
    }
}

/// Returns the request to publish in the first line of `bytes`, and the length of that line. This is a shortcut for
/// [`parse`], which allocates for each field. It returns `None` for other requests, for a line without its end, and for
/// some unusual spellings.
pub fn peek_publish(bytes: &[u8]) -> Option<(PublishRef<'_>, usize)> {
    let line = &bytes[..{ bytes }.skip_until(b'\n').ok()?];
    if !line.starts_with(b"{") || !line.ends_with(b"\n") {
        return None;
    }
    let request: PublishRef<'_> = serde_json::from_str(std::str::from_utf8(line).ok()?).ok()?;
    (request.cmd == "publish").then_some((request, line.len()))
}

/// Appends a value as JSON.
pub(crate) fn append_json(out: &mut Vec<u8>, value: &(impl Serialize + ?Sized)) {
    // Writing into memory cannot fail, and our values have no failing `Serialize`.
    let _ = serde_json::to_writer(out, value);
}

/// Returns the answer to a request that is refused, as one line without its end.
pub fn refusal(no: &Failure) -> String {
    output::json(&Refused::from(no))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_publications_are_borrowed() {
        let line = b"{\"cmd\":\"publish\",\"topic\":\"t\",\"payload\":\"up\"}\n";
        let (request, len) = peek_publish(line).expect("a publication");
        assert!(matches!((request.topic.0, request.payload), (Cow::Borrowed("t"), Some(Text(Cow::Borrowed("up"))))));
        assert!(len == line.len() && peek_publish(&line[..len - 1]).is_none());
    }
}
