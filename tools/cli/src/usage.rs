//! Reports a command line that is not valid. clap's own suggestions need only share some letters with the given word,
//! as `alive` does with `failed`, so they are replaced.

use std::io::Write;

use bruit_config::meant;
use bruit_terminal::journal;
use bruit_terminal::secrets::hidden;
use clap::Error;
use clap::error::{ContextKind, ContextValue};

/// Prints the error, or the help that was asked for, and ends the process.
pub fn exit(mut error: Error) -> ! {
    suggest(&mut error, [ContextKind::InvalidValue, ContextKind::ValidValue, ContextKind::SuggestedValue]);
    // The error does not list all commands, so one of clap's suggestions is chosen.
    let commands = ContextKind::SuggestedSubcommand;
    suggest(&mut error, [ContextKind::InvalidSubcommand, commands, commands]);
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

/// Replaces the suggestion of an error by the known word that the given one stands for, if there is one.
fn suggest(error: &mut Error, [given, known, suggested]: [ContextKind; 3]) {
    let (Some(ContextValue::String(given)), Some(ContextValue::Strings(known))) = (error.get(given), error.get(known))
    else {
        return;
    };
    match meant(given, known).map(str::to_owned) {
        Some(word) => error.insert(suggested, ContextValue::String(word)),
        None => error.remove(suggested),
    };
}
