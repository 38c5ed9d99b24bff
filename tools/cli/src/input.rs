//! Reads the payload or value that a person gives, either as an argument or on standard input.

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::input::{Input, STANDARD};

use bruit_agent::protocol::REQUEST_MAX;

/// The most bytes of a payload or value that fit into a request. In a request, each byte may take two hexadecimal
/// digits, and the other fields need some room.
pub const MAX: usize = REQUEST_MAX as usize / 2 - 1_024;

/// Returns the bytes of an argument, or of standard input if the argument is `-`. `what` is the name of these bytes in
/// error messages, such as `value`.
pub fn given(argument: String, what: &str) -> Result<Vec<u8>, Failure> {
    if argument != "-" {
        return Ok(argument.into_bytes());
    }
    let mut bytes = Vec::new();
    let advice = "send only the location of the data, and let the receivers fetch it";
    Input { what, max: MAX, advice, code: Code::Failed }.read_into(std::io::stdin().lock(), STANDARD, &mut bytes)?;
    Ok(bytes)
}
