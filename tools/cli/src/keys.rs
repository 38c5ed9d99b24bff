//! Parses keys on the command line.

use bruit_agent::protocol::state::spelling::Spelled;

/// Parses an argument that names a key. An empty key is an error.
pub fn key(text: &str) -> Result<Spelled, String> {
    if text.is_empty() { Err("the key is empty; a key has at least 1 byte".to_owned()) } else { text.parse() }
}
