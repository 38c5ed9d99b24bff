//! Collects the repeated `KEY=VALUE` arguments by which a command selects members.

use std::collections::BTreeMap;

use bruit_agent::terminal::failure::{Code, Failure};

/// Returns the pairs of the option `flag` by key. No member could match a key with two values, so that is an error.
pub fn by_key(flag: &str, pairs: Vec<(String, String)>) -> Result<BTreeMap<String, String>, Failure> {
    let mut all = BTreeMap::new();
    for (key, value) in pairs {
        if all.get(&key).is_some_and(|other| *other != value) {
            return Err(Failure::new(Code::Usage, format_args!("{flag} has two values for {key:?}"))
                .advise("give one: a member must match all that are given"));
        }
        all.insert(key, value);
    }
    Ok(all)
}
