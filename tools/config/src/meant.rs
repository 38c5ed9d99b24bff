//! Finds the word that a user has meant, among the few that an argument can have.

/// Values of arguments, each with other words that people use for it.
const SYNONYMS: [(&str, &[&str]); 15] = [
    ("alive", &["up", "live", "living", "running", "healthy", "ok", "online", "active", "reachable", "joined"]),
    ("suspect", &["suspected", "suspicious", "unhealthy"]),
    ("dead", &["failed", "fail", "faulty", "down", "offline", "crashed", "died", "killed", "lost"]),
    ("left", &["gone", "departed", "removed"]),
    ("leaving", &["departing", "draining"]),
    ("unreachable", &["partitioned", "isolated"]),
    ("majority", &["quorum"]),
    ("accept", &["allow"]),
    ("refuse", &["reject", "deny"]),
    ("urgent", &["high"]),
    ("bulk", &["low"]),
    ("latest", &["last", "newest", "lww"]),
    ("max", &["maximum"]),
    ("min", &["minimum"]),
    ("local", &["loopback"]),
];

/// Returns the known word of which `given` is a synonym, the beginning or a misspelling. Returns `None` if there is no
/// such word, or several.
pub fn meant<'a>(given: &str, known: &'a [String]) -> Option<&'a str> {
    let given = given.to_lowercase();
    let rules: [fn(&str, &str) -> bool; 4] = [|given, word| given == word, is_synonym, is_beginning, is_misspelling];
    let matches = |rule: fn(&str, &str) -> bool| known.iter().filter(|word| rule(&given, word)).collect::<Vec<_>>();
    match rules.into_iter().map(matches).find(|words| !words.is_empty())?[..] {
        [word] => Some(word),
        _ => None,
    }
}

fn is_synonym(given: &str, word: &str) -> bool {
    SYNONYMS.iter().any(|(value, others)| *value == word && others.contains(&given))
}

/// Whether `given` is the word without its end, or with a short ending such as that of a plural.
fn is_beginning(given: &str, word: &str) -> bool {
    given.len() >= 3 && word.starts_with(given) || given.strip_prefix(word).is_some_and(|ending| ending.len() <= 2)
}

/// Whether the words differ by one typing error, or by two in a long word. Another first letter usually makes another
/// word, such as `top` of `stop`.
fn is_misspelling(given: &str, word: &str) -> bool {
    let most = if word.len() < 7 { 1 } else { 2 };
    given.chars().next() == word.chars().next() && strsim::damerau_levenshtein(given, word) <= most
}
