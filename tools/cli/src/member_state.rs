//! The states of members as commands show them, each with its colour.

use bruit::wire::State;
use bruit_agent::terminal::output::{BAD, Cell, DIM, DOUBTFUL, GOOD};

/// The state that is shown for the members of an unreachable zone.
pub const UNREACHABLE: &str = "unreachable";
/// The state that is shown for members that have announced their departure, and still run.
pub const LEAVING: &str = "leaving";

/// Returns the state that is shown for a member in the state `state`. It differs from `state` only if the member is
/// alive but has announced its departure (`leaves`).
pub fn shown(state: &str, leaves: bool) -> &str {
    if leaves && state == State::Alive.name() { LEAVING } else { state }
}

/// Returns a table cell with this text, in the colour of a state that [`shown`] has returned.
pub fn cell(shown: &str, text: impl Into<String>) -> Cell {
    let style = match shown {
        "alive" => GOOD,
        "suspect" | LEAVING => DOUBTFUL,
        "dead" | UNREACHABLE => BAD,
        _ => DIM,
    };
    Cell::new(style, text)
}
