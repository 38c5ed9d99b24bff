//! Finds what a shell would have removed from a value, or replaced in it. Environment files, service managers and TOML
//! pass such characters on.

use std::path::Path;

use crate::terminal::failure::{Code, Failure};

/// The pairs of characters that people write around a value.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];
/// The most characters of a value that a message repeats.
const SHOWN_MAX: usize = 200;

/// A sign that a value is not what its writer has meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    /// The rest of a line end of Windows.
    CarriageReturn,
    /// Another control character, as TOML makes of `"C:\temp"`.
    Control,
    /// Bytes of another encoding, which have been replaced.
    Encoding,
    /// Quotes around the value.
    Quotes,
    /// White space around the value.
    Blanks,
    /// A comment after the value. Only a variable can have one, so [`Slip::in_text`] does not look for it.
    Comment,
    /// A variable, as in `$HOME`.
    Variable,
    /// A `~` at the beginning of a path.
    Home,
}

impl Slip {
    /// Returns the first slip in a text.
    pub fn in_text(text: &str) -> Option<Self> {
        let begins_name = |c: char| c.is_ascii_alphabetic() || "_{(".contains(c);
        let has_variable = text.split('$').skip(1).any(|rest| rest.starts_with(begins_name))
            || text.strip_prefix('%').is_some_and(|rest| rest.contains('%'));
        let signs = [
            (text.ends_with('\r'), Self::CarriageReturn),
            (text.contains(char::is_control), Self::Control),
            (text.contains(char::REPLACEMENT_CHARACTER), Self::Encoding),
            (unquoted(text).is_some(), Self::Quotes),
            (text.trim() != text, Self::Blanks),
            (has_variable, Self::Variable),
        ];
        signs.into_iter().find_map(|(is_found, slip)| is_found.then_some(slip))
    }

    /// Returns the first slip in a path.
    pub fn in_path(path: &Path) -> Option<Self> {
        // Bytes that are not UTF-8 are a valid part of a path.
        let text: String = path.as_os_str().as_encoded_bytes().utf8_chunks().map(|chunk| chunk.valid()).collect();
        let has_quotes = text.contains('"') || text.starts_with('\'');
        Self::in_text(&text).or(has_quotes.then_some(Self::Quotes)).or(text.starts_with('~').then_some(Self::Home))
    }

    /// Returns a sentence with the cause and the remedy. `what` is the name of the value `text`.
    pub fn message(self, what: &str, text: &str) -> String {
        let (cause, remedy) = match self {
            Self::CarriageReturn => {
                ("ends with a control character, the carriage return", "save the file that sets it with Unix line ends")
            }
            Self::Control => (
                "has a control character",
                "remove it, or write the value in single quotes if a backslash has become that character",
            ),
            Self::Encoding => ("is not UTF-8", "save the file that sets it as UTF-8"),
            Self::Quotes => ("has quotes in its value", "remove them, since no shell has done so"),
            Self::Blanks => ("begins or ends with a blank", "remove it"),
            Self::Comment => ("has a comment in its value", "put the comment on a line of its own"),
            Self::Variable => ("has a variable that no shell has replaced", "write its value"),
            Self::Home => ("begins with a `~` that no shell has replaced", "write the full path"),
        };
        let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
        let shown: String = text.chars().take(SHOWN_MAX).map(escaped).collect();
        format!("{what} {cause}: `{shown}`; {remedy}")
    }
}

/// Returns the text between the quotes, if there are quotes around it.
pub fn unquoted(text: &str) -> Option<&str> {
    QUOTES.into_iter().find_map(|(open, close)| text.trim().strip_prefix(open)?.strip_suffix(close))
}

/// Returns the value of a variable without the carriage return and the quotes that its environment file has left.
pub fn cleaned(value: &str) -> &str {
    let value = value.trim_end_matches('\r');
    let is_one_word = |inner: &&str| !inner.contains(|quote| value.trim().ends_with(quote));
    unquoted(value).filter(is_one_word).unwrap_or(value)
}

/// Like [`cleaned`], but keeps the path of a file that exists: an empty data folder must not take the place of a full one.
pub fn cleaned_path(path: &Path) -> &Path {
    path.to_str().filter(|_| !path.exists()).map_or(path, |text| Path::new(cleaned(text)))
}

/// Returns the end of a path that does not exist yet. A file that exists can be used, whatever its name is.
pub fn missing_part(path: &Path) -> &Path {
    path.ancestors().find(|part| part.exists()).and_then(|part| path.strip_prefix(part).ok()).unwrap_or(path)
}

/// Checks a path that the user has given.
///
/// # Errors
/// A failure with this code, if the [`missing_part`] of the path has a slip.
pub fn check_path(path: &Path, code: Code) -> Result<(), Failure> {
    match Slip::in_path(path).and(Slip::in_path(missing_part(path))) {
        Some(slip) => Err(Failure::new(code, slip.message("the path", &path.to_string_lossy()))),
        None => Ok(()),
    }
}
