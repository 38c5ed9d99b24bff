//! Prints a document of the agent once or repeatedly, for commands such as `members` and `stat`.

use std::io::IsTerminal;
use std::time::Duration;

use bruit_agent::protocol::{Client, Control, Request, parse};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, Paint};
use serde::de::DeserializeOwned;

use crate::time::Time;

/// How a document of the agent is shown.
#[derive(Debug, clap::Args)]
pub struct Show {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document; with --watch, one per line
    #[arg(long)]
    json: bool,
    /// Repeat the output every second, or at the given interval, as in --watch=200ms
    #[arg(long, value_name = "EVERY", num_args = 0..=1, require_equals = true, default_missing_value = "1s")]
    watch: Option<Time>,
}

/// The escape sequence that clears the screen and moves to its upper left corner.
const HOME: &str = "\u{1b}[H\u{1b}[2J";

/// Requests a document and prints it: unchanged for scripts, or formatted by `table` for people.
pub fn show<T: DeserializeOwned>(
    show: &Show,
    request: &Request,
    table: impl Fn(&T, Paint) -> String,
) -> Result<(), Failure> {
    repeat(show, request, |line, paint| match paint {
        None => Ok(format!("{line}\n")),
        Some(paint) => Ok(table(&parse(line)?, paint)),
    })
}

/// Requests a document, and prints the text that `format` returns for it. `format` gets the agent's answer, and a
/// `Paint` if the output is for people. Without a `Paint`, it must return a JSON document on one line.
pub fn repeat(
    show: &Show,
    request: &Request,
    format: impl Fn(&str, Option<Paint>) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let mut client = Client::connect(&show.control)?;
    let paint = (!show.json).then(Paint::stdout);
    let redraws = show.watch.is_some() && !show.json && std::io::stdout().is_terminal();
    loop {
        let line = client.ask_raw(request)?;
        let text = format(&line, paint)?;
        output::print(&if redraws { format!("{HOME}{text}") } else { text })?;
        let Some(every) = show.watch else { return Ok(()) };
        // Pause even if the user asks for an interval of 0, so that this loop keeps neither a core nor the agent busy.
        std::thread::sleep(Duration::max(*every, Duration::from_millis(20)));
        if !show.json && !redraws {
            output::print("\n")?;
        }
    }
}
