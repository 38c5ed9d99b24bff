//! Sets and unsets the keys of a client. All requests that have arrived together share one wait until they are kept, and
//! their answers go to the client in one write.

use std::io::{self, BufRead, BufReader, Write};

use crate::protocol::Request;
use crate::protocol::framing::{append_json, parse, refusal};
use crate::protocol::sockets::Stream;
use crate::running::clients::asker::Asker;
use crate::running::state::{self, PlainWrite, replica::Replica};

/// The most requests that are answered together, and share one sync. A client waits for the first answer until all are
/// done.
const BATCH_MAX: usize = 1_024;

/// Answers `first`, and the plain writes that wait behind it in the buffer of `reader`.
pub fn answer_all(reader: &mut BufReader<&Stream>, replica: &Replica, first: PlainWrite) -> io::Result<()> {
    let asker = Asker::new(reader.get_ref());
    let later = std::iter::from_fn(|| take_plain(reader));
    let requests: Vec<PlainWrite> = std::iter::once(first).chain(later).take(BATCH_MAX).collect();
    let mut answers = Vec::new();
    for answer in state::write_together(replica, asker, &requests) {
        match answer {
            Ok(written) => append_json(&mut answers, &written),
            Err(no) => answers.extend_from_slice(refusal(&no).as_bytes()),
        }
        answers.push(b'\n');
    }
    reader.get_mut().write_all(&answers)
}

/// Takes the next line from the buffer if it is a plain write. Any other line stays there, and is answered as usual.
fn take_plain(reader: &mut BufReader<&Stream>) -> Option<PlainWrite> {
    let len = reader.buffer().iter().position(|byte| *byte == b'\n')? + 1;
    let request: Request = parse(std::str::from_utf8(&reader.buffer()[..len]).ok()?).ok()?;
    let write = PlainWrite::of(&request)?;
    reader.consume(len);
    Some(write)
}
