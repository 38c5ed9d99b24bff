//! Short forms of names and values for people.

/// The most characters of a value that the table shows. Longer values are cut off.
const SHOWN: usize = 40;

/// Returns the text, cut off if it is too long for the table.
pub fn shortened(text: &str) -> String {
    if text.chars().count() <= SHOWN {
        return text.to_owned();
    }
    let begin: String = text.chars().take(SHOWN - 1).collect();
    format!("{begin}…")
}

/// Returns the name of a zone, or `no zone` if it is empty.
pub fn zone(name: &str) -> &str {
    if name.is_empty() { "no zone" } else { name }
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_are_shortened() {
        let long = "x".repeat(SHOWN + 1);
        assert_eq!(shortened(&long[1..]), long[1..]);
        assert_eq!(shortened(&long).chars().count(), SHOWN);
    }
}
