//! Gives messages their priority in the journal of systemd, which reads it from a prefix such as `<4>` in each line.

use std::fs::File;
use std::io;

use crate::terminal::plain_file;
use crate::terminal::screen::indented;

/// The most bytes of text in one line. The journal splits lines after 48 KiB, and would read a prefix from the rest.
const LINE_MAX: usize = 32 << 10;

/// The priorities of syslog that messages have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Something has failed.
    Error = 3,
    /// Something needs attention.
    Warning = 4,
    /// All other messages.
    Info = 6,
}

/// Whether a stream leads to the journal. The variable alone does not tell, since programs inherit it even if their
/// output is redirected.
#[cfg(unix)]
pub fn is_behind(stream: &File) -> bool {
    use std::os::unix::fs::MetadataExt;

    let Some(journal) = std::env::var_os("JOURNAL_STREAM") else { return false };
    stream.metadata().is_ok_and(|file| journal == *format!("{}:{}", file.dev(), file.ino()))
}

/// Returns `false`, since this system has no journal.
#[cfg(not(unix))]
pub const fn is_behind(_stream: &File) -> bool {
    false
}

/// Returns an error message as the journal needs it, if standard error leads there.
pub fn error(message: &str) -> Option<String> {
    let is_journal = plain_file::of(&io::stderr()).is_ok_and(|stream| is_behind(&stream));
    is_journal.then(|| prefixed(Priority::Error, &indented(message)))
}

/// Puts the priority before each line of a text, which must have no other control characters than line feeds.
pub fn prefixed(priority: Priority, text: &str) -> String {
    let prefix = format!("<{}>", priority as u8);
    let (mut out, mut length) = (prefix.clone(), 0);
    for c in text.chars() {
        if c == '\n' {
            out.extend(["\n", &prefix]);
            length = 0;
            continue;
        }
        if length >= LINE_MAX {
            out.extend(["\n", &prefix, "  "]);
            length = 0;
        }
        out.push(c);
        length += c.len_utf8();
    }
    out
}
