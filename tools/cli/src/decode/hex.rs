//! Reads datagrams from hexadecimal digits, one datagram per line. A line may begin with `0x`, and may contain white
//! space and colons anywhere. `#` begins a comment.

use std::io::{BufRead, Read};

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::input::Input;

/// A line. The longest datagram fits, with several separators for each byte.
const LINE: Input<'_> = Input {
    what: "datagram",
    max: 1 << 20,
    advice: "give a packet capture, or hexadecimal digits with one datagram a line",
    code: Code::Failed,
};

/// The lines of a text that is being read.
pub struct Lines {
    text: Box<dyn BufRead>,
    number: usize,
}

impl Lines {
    /// Reads a UTF-8 text.
    pub fn new(text: Box<dyn BufRead>) -> Self {
        Self { text, number: 0 }
    }

    /// Returns the datagram on the next line that has one, as soon as that line has ended.
    ///
    /// # Errors
    /// [`Code::Failed`] if a character is not a hexadecimal digit, with its line and column in the message.
    pub fn next(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        let mut line = Vec::new();
        loop {
            line.clear();
            self.number += 1;
            let read = self.text.by_ref().take(LINE.max as u64 + 1).read_until(b'\n', &mut line);
            if read.map_err(|error| super::unreadable(&error))? == 0 {
                return Ok(None);
            }
            LINE.check(&format!("line {}", self.number), line.len())?;
            // Bytes that are not UTF-8 become a replacement character. In a comment that is harmless, and elsewhere it
            // is reported as a wrong digit.
            if let Some(bytes) = datagram(self.number, &String::from_utf8_lossy(&line))? {
                return Ok(Some(bytes));
            }
        }
    }
}

/// Returns the datagram on one line, if the line has one.
fn datagram(number: usize, line: &str) -> Result<Option<Vec<u8>>, Failure> {
    let wrong = |column: usize, what: &str| {
        Failure::new(Code::Failed, format_args!("line {number}, column {column}: {what}")).advise(LINE.advice)
    };
    let content = line.split('#').next().unwrap_or_default().trim_end();
    let digits = content.trim_start();
    let digits = digits.strip_prefix("0x").unwrap_or(digits);
    let first = content.chars().count() - digits.chars().count() + 1;
    let is_separator = |c: char| c.is_whitespace() || c == ':';
    if let Some((column, c)) = (first..).zip(digits.chars()).find(|(_, c)| !c.is_ascii_hexdigit() && !is_separator(*c))
    {
        return Err(wrong(column, &format!("{c:?} is not a hexadecimal digit")));
    }
    let bytes = hex::decode(digits.replace(is_separator, ""))
        .map_err(|_| wrong(content.chars().count(), "the last byte has one digit only"))?;
    Ok((!bytes.is_empty()).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn datagrams(text: &'static str) -> Result<Vec<Vec<u8>>, String> {
        let mut lines = Lines::new(Box::new(text.as_bytes()));
        std::iter::from_fn(|| lines.next().map_err(|failure| failure.cause).transpose()).collect()
    }

    #[test]
    fn hex_allows_separators_and_comments() {
        let text = "0xb7 01\t0203 # a comment\n\n  0xB7:ff\r\n# nothing\n\u{a0}b7";
        assert_eq!(datagrams(text), Ok(vec![vec![0xb7, 1, 2, 3], vec![0xb7, 0xff], vec![0xb7]]));
    }

    #[test]
    fn invalid_hex_has_line_and_column() {
        let cases = [
            ("b701\nb7 0g", "line 2, column 5: 'g' is not a hexadecimal digit"),
            ("\u{a0}0x0\u{e9}", "line 1, column 5: 'é' is not a hexadecimal digit"),
            ("b7 0", "line 1, column 4: the last byte has one digit only"),
        ];
        for (text, said) in cases {
            assert_eq!(datagrams(text), Err(said.to_owned()), "{text}");
        }
    }
}
