//! Writes the shared keys of a client. All requests that have arrived together go to the node together, and their
//! answers to the client in one write.

use std::io::{self, BufRead, BufReader, Write};

use crate::protocol::Request;
use crate::protocol::framing::{append_json, parse, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::state::asked::Set;
use crate::running::state::{self, replica::Replica};

/// The most requests that are answered together, and share one sync. A client waits for the first answer until all are
/// done.
const BATCH_MAX: usize = 1_024;

/// Whether a request needs nothing but the node: it writes a shared key, binds nothing and waits for no share of the members.
pub const fn is_plain(asked: &Set) -> bool {
    !asked.mine && !asked.bound && !asked.stored && asked.wait.is_none()
}

/// Answers `first`, and the [plain](is_plain) requests that wait behind it in the buffer of `reader`.
pub fn answer_all(reader: &mut BufReader<&Stream>, replica: &Replica, first: Set) -> io::Result<()> {
    let later = std::iter::from_fn(|| take_plain(reader));
    let requests: Vec<Set> = std::iter::once(first).chain(later).take(BATCH_MAX).collect();
    let mut answers = Vec::new();
    for answer in state::set_all(replica, &requests) {
        match answer {
            Ok(written) => append_json(&mut answers, &written),
            Err(no) => answers.extend_from_slice(refusal(&no).as_bytes()),
        }
        answers.push(b'\n');
    }
    reader.get_mut().write_all(&answers)
}

/// Takes the next line from the buffer if it is a plain request. Any other line stays there, and is answered as usual.
fn take_plain(reader: &mut BufReader<&Stream>) -> Option<Set> {
    let len = reader.buffer().iter().position(|byte| *byte == b'\n')? + 1;
    let Ok(Request::Set(asked)) = parse(std::str::from_utf8(&reader.buffer()[..len]).ok()?) else { return None };
    is_plain(&asked).then(|| {
        reader.consume(len);
        asked
    })
}
