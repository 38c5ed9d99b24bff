//! Reads the requests of a client from a stream of bytes: one JSON object per line, of bounded length.

use std::io::{BufRead, BufReader, ErrorKind, Read};

use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

use super::request::{NOT_A_REQUEST, REQUEST_MAX, Refused, Request};

/// One line from a client.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    /// A whole line. Bytes that are not UTF-8 are replaced, because no valid request contains them.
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
            return Some(Line::Text(String::from_utf8_lossy(&line).into_owned()));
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
        Failure::new(Code::Usage, format_args!("{NOT_A_REQUEST}: {error}"))
            .advise("send one JSON object per line, such as {\"cmd\":\"members\"}")
    })
}

/// Returns the answer to a request that is refused, as one line without its end.
pub fn refusal(no: &Failure) -> String {
    output::json(&Refused::from(no))
}
