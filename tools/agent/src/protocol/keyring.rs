//! The keys with which the agents of a cluster encrypt, as the commands `bruit keyring` show and change them.
//!
//! The members exchange only the ids of keys; [`bruit::net::ClusterKeys`] does that. The keys themselves come from a file
//! on each host.

use bruit::seal::KeyId;
use serde::{Deserialize, Serialize};

use crate::terminal::failure::{Code, Failure};

/// The prefix of the shared keys that carry the commands of operators.
pub const WANTED: &str = "bruit.keyring.";

/// The keys of one agent, by their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The keys that the agent has. It encrypts with the first one.
    pub keys: Vec<String>,
    /// Whether the agent does not encrypt yet.
    pub unsealed: bool,
    /// The keys in the agent's file. May be empty if they are the same.
    pub file: Vec<String>,
}

/// The answer to `bruit keyring list`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Keyring {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that answers.
    #[serde(rename = "self")]
    pub own: String,
    /// The key file of the agent.
    pub file: String,
    /// Whether that file is the default key of its user, which no command changes.
    pub file_is_default: bool,
    /// How many members are up.
    pub members: usize,
    /// All keys that a member or its file has, sorted by id.
    pub keys: Vec<Use>,
    /// The members that do not say which keys they have, because they have no key file, or have not answered.
    pub unknown: Vec<String>,
    /// The ids of the keys that an operator has removed. A later key may have one of them again.
    pub removed: Vec<String>,
    /// The fingerprints of those keys.
    pub removed_fingerprints: Vec<String>,
    /// The members that are dead or cannot be reached. No other field counts them.
    pub unreachable: Vec<String>,
}

/// The use of one key in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Use {
    /// The id of the key.
    pub key: String,
    /// The name of the cipher for which the key was made. `None` if the agent that answers does not have the key.
    pub cipher: Option<String>,
    /// How many members have the key, and so accept datagrams that are encrypted with it.
    pub held: usize,
    /// How many members encrypt with the key.
    pub encrypting: usize,
    /// The names of the members that are known not to have the key.
    pub missing: Vec<String>,
    /// The names of the members that do not encrypt with the key now, but will after a restart without a data folder,
    /// because their files begin with it.
    pub first_in_file: Vec<String>,
    /// The names of the members that have forgotten the key, but whose files still have it.
    pub only_in_file: Vec<String>,
}

/// Parses the id of a key, such as `7a`.
pub fn id(text: &str) -> Option<KeyId> {
    let digits = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if digits { KeyId::new(u8::from_str_radix(text, 16).ok()?) } else { None }
}

/// Parses the id of a key that a person has given.
///
/// # Errors
/// [`Code::Usage`] if it is no id. The error does not repeat the text, which may be the key itself.
pub fn given_id(text: &str) -> Result<KeyId, Failure> {
    id(text).ok_or_else(|| {
        Failure::new(Code::Usage, "the id of a key has two hexadecimal digits, from 01 to ff")
            .advise("`bruit keyring list` shows the ids")
    })
}

impl Keyring {
    /// Returns the document for these members, each with its name and the keys that it says it has. The ciphers of the
    /// keys are not known yet.
    pub fn new(own: String, file: String, members: &[(String, Option<Held>)], removed: Vec<String>) -> Self {
        let known = || members.iter().filter_map(|(name, held)| Some((name, held.as_ref()?)));
        let mut ids: Vec<&String> = known().flat_map(|(_, held)| held.keys.iter().chain(&held.file)).collect();
        ids.sort();
        ids.dedup();
        let names = |is: &dyn Fn(&Held) -> bool| {
            known().filter(|(_, held)| is(held)).map(|(name, _)| name.clone()).collect::<Vec<_>>()
        };
        let row = |key: &String| {
            let encrypts = |held: &Held| !held.unsealed && held.keys.first() == Some(key);
            Use {
                key: key.clone(),
                cipher: None,
                held: names(&|held| held.keys.contains(key)).len(),
                encrypting: names(&encrypts).len(),
                missing: names(&|held| !held.keys.contains(key)),
                first_in_file: names(&|held| held.file.first() == Some(key) && held.keys.first() != Some(key)),
                only_in_file: names(&|held| held.file.contains(key) && !held.keys.contains(key)),
            }
        };
        let unknown = members.iter().filter(|(_, held)| held.is_none()).map(|(name, _)| name.clone()).collect();
        let keys = ids.into_iter().map(row).collect();
        Self {
            schema: 1,
            own,
            file,
            file_is_default: false,
            members: members.len(),
            keys,
            unknown,
            removed,
            removed_fingerprints: Vec::new(),
            unreachable: Vec::new(),
        }
    }

    /// Returns the use of the key with this id, or `None` if no member has it.
    pub fn key(&self, id: &str) -> Option<&Use> {
        self.keys.iter().find(|key| key.key == id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_two_digits() {
        assert_eq!(id("7a").map(|id| id.to_string()), Some("7a".to_owned()));
        assert_eq!([id("00"), id("7"), id("07a"), id("+7"), id("é")], [None; 5]);
    }

    #[test]
    fn members_are_counted_for_each_key() {
        let held = |keys: &[&str], file: &[&str]| {
            let ids = |ids: &[&str]| ids.iter().map(ToString::to_string).collect();
            Some(Held { keys: ids(keys), unsealed: false, file: ids(file) })
        };
        let members = [
            ("a", held(&["02", "01"], &["01", "02"])),
            ("b", held(&["02"], &["02", "01"])),
            ("c", held(&["01"], &[])),
            ("d", None),
        ];
        let members = members.map(|(name, held)| (name.to_owned(), held));
        let doc = Keyring::new("a".to_owned(), "/k".to_owned(), &members, Vec::new());
        let one = |name: &str| vec![name.to_owned()];
        let old = Use {
            key: "01".to_owned(),
            cipher: None,
            held: 2,
            encrypting: 1,
            missing: one("b"),
            first_in_file: one("a"),
            only_in_file: one("b"),
        };
        let new = Use { key: "02".to_owned(), held: 2, encrypting: 2, missing: one("c"), ..Use::default() };
        assert_eq!((doc.members, doc.unknown, doc.keys), (4, one("d"), vec![old, new]));
    }
}
