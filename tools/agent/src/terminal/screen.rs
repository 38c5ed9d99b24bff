//! Shows a text that changes on a terminal, in place and without flicker.

use unicode_width::UnicodeWidthChar;

/// The escape sequence that moves the cursor to the upper left corner.
const HOME: &str = "\u{1b}[H";
/// The escape sequence that clears the rest of the line.
const LINE_END: &str = "\u{1b}[K";
/// The escape sequence that clears the rest of the screen.
const SCREEN_END: &str = "\u{1b}[J";
/// Ends all colours.
const PLAIN: &str = "\u{1b}[0m";

/// Returns what to print so that a terminal of this size shows the text. Lines that are too wide are cut off, and lines
/// that do not fit on the screen are left out. The line below the text stays free for the cursor.
pub fn frame(text: &str, (width, height): (usize, usize)) -> String {
    let mut out = HOME.to_owned();
    for line in text.lines().take(height.saturating_sub(1)) {
        out.push_str(&fit(line, width));
        out.push_str(LINE_END);
        out.push('\n');
    }
    out + SCREEN_END
}

/// Cuts off a line after `width` columns. Colours take no room.
fn fit(line: &str, width: usize) -> String {
    let (mut out, mut left, mut is_escape, mut is_coloured) = (String::new(), Some(width), false, false);
    for c in line.chars() {
        if c == '\u{1b}' {
            (is_escape, is_coloured) = (true, true);
        }
        if is_escape {
            out.push(c);
            is_escape = c != 'm';
        } else {
            left = left.and_then(|left| left.checked_sub(c.width().unwrap_or(0)));
            if left.is_some() {
                out.push(c);
            }
        }
    }
    if is_coloured { out + PLAIN } else { out }
}

/// Whether a character changes the direction of the text after it: the property `Bidi_Control` of Unicode.
const fn changes_direction(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether a terminal could take a character for a command, for the end of a line, or for a change of direction.
pub fn is_unprintable(c: char) -> bool {
    c.is_control() || changes_direction(c) || matches!(c, '\u{2028}' | '\u{2029}')
}

/// Returns the text with a replacement for each character that [`is_unprintable`].
pub fn printable(text: &str) -> String {
    text.replace(is_unprintable, "\u{fffd}")
}

/// Returns a message for a log: [`printable`], but with its line feeds. Later lines are indented, so that none of them
/// looks like another message.
pub fn indented(message: &str) -> String {
    let lines = message.lines().filter(|line| !line.trim().is_empty());
    lines.map(|line| printable(line.strip_prefix("  ").unwrap_or(line))).collect::<Vec<_>>().join("\n  ")
}

/// Like [`printable`], but keeps the ends of lines, and tabs.
pub fn printable_lines(text: &str) -> String {
    text.replace("\r\n", "\n").replace(|c| is_unprintable(c) && c != '\n' && c != '\t', "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_fit_the_terminal() {
        let shown = frame("123456\n\u{1b}[31m123456\u{1b}[0m\nthird", (4, 3));
        assert_eq!(shown, "\u{1b}[H1234\u{1b}[K\n\u{1b}[31m1234\u{1b}[0m\u{1b}[0m\u{1b}[K\n\u{1b}[J");
        assert_eq!((fit("東京都a", 5), fit("東京都a", 6)), ("東京".to_owned(), "東京都".to_owned()));
        assert_eq!(printable("a\u{202e}\u{2066}\u{200f}ש"), "a\u{fffd}\u{fffd}\u{fffd}ש");
        assert_eq!(printable("a\u{1b}[2Jb\n"), "a\u{fffd}[2Jb\u{fffd}");
    }
}
