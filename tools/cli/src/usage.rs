//! Reports a command line that is not valid.

use std::io::Write;

use bruit_agent::terminal::journal;
use bruit_agent::terminal::secrets::hidden;
use clap::Error;
use clap::error::ContextKind;

/// Prints the error, or the help that was asked for, and ends the process.
pub fn exit(mut error: Error) -> ! {
    // The error lists all values. The one with the most similar letters can be the opposite: `alive` for `failed`.
    error.remove(ContextKind::SuggestedValue);
    let text = hidden(&error.to_string());
    let in_journal = journal::error(&text);
    if !error.use_stderr() || in_journal.is_none() && text == error.to_string() {
        error.exit()
    }
    let text = in_journal.unwrap_or(text);
    // Ignore an error: it must not change the exit code.
    let _ = writeln!(std::io::stderr(), "{text}");
    std::process::exit(error.exit_code())
}
