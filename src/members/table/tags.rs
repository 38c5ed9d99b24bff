//! Reads and writes the tags of a member's profile.

use core::fmt;

use arrayvec::{ArrayString, ArrayVec};

use crate::config::PROFILE_BYTES_MAX;

/// The maximum length in bytes of the key and of the value of a tag.
const TAG_TEXT_MAX: usize = u8::MAX as usize;

/// The tags of a profile as pairs of key and value, read from their wire form.
#[derive(Clone, Copy, Debug)]
pub struct Tags<'a>(&'a [u8]);

impl<'a> Tags<'a> {
    /// Reads tags from their wire form. The iteration ends at the first tag that is not valid.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }
}

impl<'a> Iterator for Tags<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let (key, rest) = text(self.0)?;
        let (value, rest) = text(rest)?;
        self.0 = rest;
        Some((key, value))
    }
}

/// Returns the keys and values of encoded tags as bytes, which is enough to compare them.
pub fn raw_tags(mut encoded: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    core::iter::from_fn(move || {
        let (key, rest) = raw_text(encoded)?;
        let (value, rest) = raw_text(rest)?;
        encoded = rest;
        Some((key, value))
    })
}

fn raw_text(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&len, rest) = bytes.split_first()?;
    rest.split_at_checked(usize::from(len))
}

fn text(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (part, rest) = raw_text(bytes)?;
    Some((core::str::from_utf8(part).ok()?, rest))
}

/// Encodes tags for the wire. `others` is the length of name and zone, and `max` the limit for all three together.
pub fn encode_tags<'a>(
    tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    others: usize,
    max: usize,
) -> Result<ArrayVec<u8, { PROFILE_BYTES_MAX as usize }>, TagsError> {
    let (mut encoded, mut len, mut first_without_room) = (ArrayVec::new(), others, None);
    for (key, value) in tags {
        for text in [key, value] {
            if text.chars().any(char::is_control) {
                return Err(TagsError::ControlCharacter { tag: TagKey::new(key) });
            }
            let too_long = TagsError::TextTooLong { tag: TagKey::new(key), got: text.len(), max: TAG_TEXT_MAX };
            let text_len = u8::try_from(text.len()).map_err(|_| too_long)?;
            len += 1 + text.len();
            let is_written = len <= max
                && encoded.try_push(text_len).is_ok()
                && encoded.try_extend_from_slice(text.as_bytes()).is_ok();
            if !is_written {
                first_without_room.get_or_insert(key);
            }
        }
    }
    match first_without_room {
        None => Ok(encoded),
        Some(key) => Err(TagsError::ProfileTooLong { tag: TagKey::new(key), got: len, max }),
    }
}

/// The key of the tag that an error is about. A key of more than 64 bytes is cut off.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TagKey(ArrayString<64>);

impl TagKey {
    pub(crate) fn new(key: &str) -> Self {
        let mut beginning = ArrayString::new();
        for character in key.chars() {
            if beginning.try_push(character).is_err() {
                break;
            }
        }
        Self(beginning)
    }

    /// Returns the key as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Prints the key in quotes, with control characters escaped.
impl fmt::Display for TagKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for TagKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

/// The reason why a running node did not change its tags. The node has kept its former tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum TagsError {
    /// The key or the value of a tag is too long.
    TextTooLong {
        /// The key of the tag.
        tag: TagKey,
        /// The length of the key or the value in bytes.
        got: usize,
        /// The maximum length of a key and of a value in bytes.
        max: usize,
    },
    /// The key or the value of a tag contains a control character.
    ControlCharacter {
        /// The key of the tag.
        tag: TagKey,
    },
    /// Name, zone and tags together are longer than a profile may be.
    ProfileTooLong {
        /// The key of the first tag that does not fit.
        tag: TagKey,
        /// The length of name, zone and all tags in bytes.
        got: usize,
        /// The limit in bytes: [`Limits::profile_bytes`](crate::Limits::profile_bytes).
        max: usize,
    },
    /// The member table has no room for longer tags, because other members have long ones.
    TableFull {
        /// The length of name, zone and all tags in bytes.
        got: usize,
        /// The number of bytes that the member table has left for the name, zone and tags of this node.
        left: usize,
    },
}

impl fmt::Display for TagsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TextTooLong { tag, got, max } => {
                write!(f, "the key or value of the tag {tag} has {got} bytes, and the limit is {max}; shorten it")
            }
            Self::ControlCharacter { tag } => write!(f, "the tag {tag} contains a control character; leave it out"),
            Self::ProfileTooLong { tag, got, max } => write!(
                f,
                "there is no room for the tag {tag}: name, zone and tags would have {got} bytes together, and the limit \
                 is {max}; shorten the tags, or raise limits.profile_bytes"
            ),
            Self::TableFull { got, left } => write!(
                f,
                "name, zone and tags would have {got} bytes together, and the member table has {left} left for them; \
                 shorten the tags, or raise limits.text_bytes"
            ),
        }
    }
}

impl core::error::Error for TagsError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_tag_and_the_limit() {
        let (long, longer) = (&*"v".repeat(255), &*"é".repeat(128));
        let encoded = |key, value| encode_tags([("role", "db"), (key, value)], 10, 270);
        let cases = [
            (("k", long), "there is no room for the tag \"k\": name, zone and tags would have 276 bytes"),
            (("k", longer), "the key or value of the tag \"k\" has 256 bytes, and the limit is 255"),
            ((longer, ""), "the key or value of the tag \"éééééééééééééééééééééééééééééééé\" has 256 bytes"),
            (("a\nb", ""), "the tag \"a\\nb\" contains a control character"),
        ];
        for ((key, value), message) in cases {
            let error = encoded(key, value).expect_err("it must be refused").to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }

    #[test]
    fn tags_fill_the_room_to_the_last_byte() {
        let tags = [("role", "db"), ("rack", "7")];
        let encoded = encode_tags(tags, 10, 25).expect("15 bytes");
        assert_eq!(Tags::new(&encoded).collect::<Vec<_>>(), tags);
        let error = TagsError::ProfileTooLong { tag: TagKey::new("rack"), got: 25, max: 24 };
        assert_eq!(encode_tags(tags, 10, 24), Err(error));
    }
}
