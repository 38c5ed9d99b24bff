//! Reads the document [`Keys`](super::state::documents::Keys) one key at a time, so that it is never in memory as a whole.

use std::fmt;
use std::io::{BufReader, Read};

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::state::documents::Key;
use crate::terminal::failure::{Code, Failure};

/// Calls `each` with the name of the agent and each key of the answer. Returns that name, and whether the agent was ready.
///
/// # Errors
/// The first failure of `each`, or the reason why the answer cannot be read.
pub fn read_keys(
    answer: impl Read,
    each: impl FnMut(&str, Key) -> Result<(), Failure>,
) -> Result<(String, bool), Failure> {
    let mut listing = Listing { own: String::new(), is_ready: false, each, failure: None };
    let mut json = serde_json::Deserializer::from_reader(BufReader::new(answer));
    match (json.deserialize_map(&mut listing).and_then(|()| json.end()), listing.failure) {
        (_, Some(failure)) => Err(failure),
        (Ok(()), None) => Ok((listing.own, listing.is_ready)),
        (Err(error), None) if error.is_io() => Err(Failure::new(Code::Unreachable, std::io::Error::from(error))),
        (Err(error), None) => Err(Failure::because(format_args!("cannot read the keys of the agent: {error}"))
            .advise("use the `bruit` of the agent's version")),
    }
}

struct Listing<F> {
    own: String,
    is_ready: bool,
    each: F,
    failure: Option<Failure>,
}

impl<'de, F: FnMut(&str, Key) -> Result<(), Failure>> Visitor<'de> for &mut Listing<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of keys")
    }

    /// Reads the document. Agents of all releases write their name before the keys.
    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut has_keys = false;
        while let Some(name) = fields.next_key::<String>()? {
            match name.as_str() {
                "self" => self.own = fields.next_value()?,
                "ready" => self.is_ready = fields.next_value()?,
                "keys" => has_keys = fields.next_value_seed(&mut *self).map(|()| true)?,
                _ => drop(fields.next_value::<IgnoredAny>()?),
            }
        }
        if has_keys { Ok(()) } else { Err(A::Error::missing_field("keys")) }
    }

    /// Reads the field `keys`.
    fn visit_seq<A: SeqAccess<'de>>(self, mut keys: A) -> Result<(), A::Error> {
        while let Some(key) = keys.next_element()? {
            if let Err(failure) = (self.each)(&self.own, key) {
                self.failure = Some(failure);
                return Err(A::Error::custom("the reader has failed"));
            }
        }
        Ok(())
    }
}

impl<'de, F: FnMut(&str, Key) -> Result<(), Failure>> DeserializeSeed<'de> for &mut Listing<F> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, keys: D) -> Result<(), D::Error> {
        keys.deserialize_seq(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_one_by_one_and_a_cut_is_an_error() {
        let key = r#"{"key":"k","shared":true,"conflict":false,"durable":true,"writers":[]}"#;
        let whole = format!(r#"{{"schema":1,"self":"a","keys":[{key},{key}],"later":[1]}}"#);
        let mut seen = Vec::new();
        let own = read_keys(whole.as_bytes(), |own, key| {
            seen.push(format!("{own} {}", key.key));
            Ok(())
        });
        assert_eq!((own.ok().map(|(own, _)| own), seen), (Some("a".to_owned()), vec!["a k".to_owned(); 2]));
        for wrong in [&whole[..whole.len() - 1], r#"{"schema":1}"#] {
            assert!(read_keys(wrong.as_bytes(), |_, _| Ok(())).is_err(), "{wrong}");
        }
    }
}
