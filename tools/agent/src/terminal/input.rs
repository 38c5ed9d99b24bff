//! Reads the files and streams that users name, each up to a limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::terminal::failure::{Code, Failure};
use crate::terminal::secrets::hidden;
use crate::terminal::slip;

/// The name of standard input in messages.
pub const STANDARD: &str = "standard input";

/// A kind of input, with its limit.
#[derive(Clone, Copy, Debug)]
pub struct Input<'a> {
    /// The name of this kind in messages, such as `key file`.
    pub what: &'a str,
    /// The greatest length in bytes.
    pub max: usize,
    /// The advice if the input is too long, missing or of the wrong type.
    pub advice: &'a str,
    /// The exit code of all failures.
    pub code: Code,
}

impl Input<'_> {
    /// Reads a file.
    ///
    /// # Errors
    /// If the file cannot be read, or is too long.
    pub fn read(&self, path: &Path) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        self.read_into(self.open(path)?, &path.display().to_string(), &mut bytes).map(|()| bytes)
    }

    /// Opens a file for [`Input::read_into`].
    ///
    /// # Errors
    /// If the file cannot be opened, or is a folder.
    pub fn open(&self, path: &Path) -> Result<File, Failure> {
        slip::check_path(path, self.code)?;
        let file = if path.is_dir() { Err(io::Error::other("it is a folder")) } else { File::open(path) };
        file.map_err(|error| self.unreadable(&path.display().to_string(), &error))
    }

    /// Reads a stream to its end, into an empty vector. The vector does not grow if it has room for one byte more than
    /// the limit. The stream is called `name` in messages.
    ///
    /// # Errors
    /// If the stream cannot be read, or is too long.
    pub fn read_into(&self, stream: impl Read, name: &str, bytes: &mut Vec<u8>) -> Result<(), Failure> {
        stream.take(self.max as u64 + 1).read_to_end(bytes).map_err(|error| self.unreadable(name, &error))?;
        self.check(name, bytes.len())
    }

    /// Checks the length of an input that is called `name` in messages.
    ///
    /// # Errors
    /// If it is above the limit.
    pub fn check(&self, name: &str, len: usize) -> Result<(), Failure> {
        let Self { what, max, advice, code } = *self;
        if len <= max {
            return Ok(());
        }
        let cause = format!("{name} has more than {max} bytes, which is too long for a {what}");
        Err(Failure::new(code, cause).advise(advice))
    }

    fn unreadable(&self, name: &str, error: &io::Error) -> Failure {
        if name == STANDARD {
            return Failure::new(self.code, format_args!("cannot read {name}: {error}"));
        }
        let advice = match error.kind() {
            ErrorKind::PermissionDenied => "run the command as root, or as the owner of the file",
            _ => self.advice,
        };
        // The name of a file that is missing may be a key that was given in its place.
        Failure::new(self.code, format_args!("cannot read the {} {}: {error}", self.what, hidden(name))).advise(advice)
    }
}

/// Whether a path leads to a pipe, whose content can be read only once.
#[cfg(unix)]
pub fn is_pipe(path: &Path) -> bool {
    use std::os::unix::fs::FileTypeExt;

    path.metadata().is_ok_and(|about| about.file_type().is_fifo())
}

/// Whether a path leads to a pipe of Unix.
#[cfg(windows)]
pub const fn is_pipe(_path: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_the_greatest_length() {
        let input = Input { what: "note", max: 4, advice: "shorten it", code: Code::Invalid };
        let read = |len| input.read_into(io::repeat(7).take(len), "it", &mut Vec::new()).map_err(|no| no.to_string());
        assert_eq!(read(4), Ok(()));
        for len in [5, u64::MAX] {
            assert_eq!(read(len), Err("it has more than 4 bytes, which is too long for a note\n  shorten it".into()));
        }
    }
}
