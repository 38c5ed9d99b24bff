//! Writes the arguments of the commands that messages suggest, so that they can be pasted into a POSIX shell.

/// Returns a word that the shell passes on unchanged.
pub fn word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./:,+@%".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns a flag with its value, which is not taken for a flag itself.
pub fn option(flag: &str, value: &str) -> String {
    format!("{flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, word(value))
}

/// Returns the argument for a key that is spelled with escapes. It is not taken for a flag.
pub fn key(spelled: &str) -> String {
    spelled.strip_prefix('-').map_or_else(|| word(spelled), |rest| word(&format!(r"\x2d{rest}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_shell_reads_each_word_as_it_was() {
        for text in ["", "web-1", "a b", "$(echo x)", "`echo x`", "it's", "a;b", "*", "~", r"\x00", "#", "größe"] {
            let script = format!("printf '<%s>' {}", word(text));
            let printed = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell").stdout;
            assert_eq!(String::from_utf8_lossy(&printed), format!("<{text}>"));
        }
    }

    #[test]
    fn values_are_not_taken_for_flags() {
        assert_eq!([option("--of", "a"), option("--of", "-a"), key("-k")], ["--of a", "--of=-a", r"'\x2dk'"]);
    }
}
