//! The compact framing of rumors on the control socket. All numbers are big-endian.
//!
//! ```text
//!   frame           u32 length of the rest | u8 kind | body
//!   0 document      a JSON object
//!   1 rumor         u64 origin | u32 boot | u64 sequence | u64 topic | u32 age in µs | u8 class | u8 hops |
//!                   u8 length of the origin's name | u16 length of the topic's name | both names | payload
//!   2 publish       u8 class | u16 length of the topic's name | that name | payload
//!   3 published     u64 first sequence | u32 count
//! ```

use bruit::{Class, NodeId, RumorId, Topic};

use super::request::REQUEST_MAX;
use crate::terminal::failure::{Code, Failure};

const DOCUMENT: u8 = 0;
const RUMOR: u8 = 1;
const PUBLISH: u8 = 2;
const PUBLISHED: u8 = 3;

/// The classes, in the order of their codes.
const CLASSES: [Class; 3] = [Class::Urgent, Class::Normal, Class::Bulk];
/// The longest name of a topic in a frame, in bytes.
pub const TOPIC_MAX: usize = u16::MAX as usize;

/// One frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame<'a> {
    /// A report or a refusal, as the JSON framing has it in a line.
    Document(&'a str),
    /// A rumor for a subscriber.
    Rumor(Rumor<'a>),
    /// A request to publish a rumor.
    Publish {
        /// The name of the topic, of at most [`TOPIC_MAX`] bytes.
        topic: &'a str,
        /// The class of the rumor.
        class: Class,
        /// The payload.
        payload: &'a [u8],
    },
    /// The answer to successive requests, whose rumors have got successive sequence numbers.
    Published {
        /// The sequence number of the first rumor.
        first: u64,
        /// The number of requests.
        count: u32,
    },
    /// A frame of this kind, which a later version has added. Clients skip it.
    Unknown(u8),
}

/// A rumor as a subscriber gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rumor<'a> {
    /// The id of the rumor.
    pub id: RumorId,
    /// The name of the origin, of at most 255 bytes.
    pub origin: &'a str,
    /// The hash of the topic's name.
    pub topic_id: Topic,
    /// The name of the topic, of at most [`TOPIC_MAX`] bytes.
    pub topic: &'a str,
    /// The class of the rumor.
    pub class: Class,
    /// The least time since the publication, or 0 if it is not known.
    pub age_us: u32,
    /// The number of hops that the rumor took.
    pub hops: u8,
    /// The payload.
    pub payload: &'a [u8],
}

/// Removes the first frame from `bytes`, and returns its kind and body. Returns `None` if the frame is not complete.
///
/// # Errors
/// [`Code::Usage`] if its length is not valid. Nobody can then tell where the next frame begins.
pub fn take<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Failure> {
    let Some((len, rest)) = bytes.split_first_chunk() else { return Ok(None) };
    let len = u32::from_be_bytes(*len);
    if !(1..=REQUEST_MAX).contains(&u64::from(len)) {
        return Err(Failure::new(Code::Usage, format_args!("a frame has 1 to {REQUEST_MAX} bytes, not {len}"))
            .advise("begin each frame with its length, as four bytes in big-endian order"));
    }
    let Some((frame, later)) = rest.split_at_checked(len as usize) else { return Ok(None) };
    *bytes = later;
    Ok(Some(frame))
}

impl<'a> Frame<'a> {
    /// Parses a frame that [`take`] has returned.
    ///
    /// # Errors
    /// [`Code::Usage`] if the body does not fit the kind.
    pub fn parse(frame: &'a [u8]) -> Result<Self, Failure> {
        Fields(frame).frame().ok_or_else(|| {
            let cause = "not a frame: it is too short for its fields, a name is not UTF-8, or the class is not 0 to 2";
            Failure::new(Code::Usage, cause).advise("docs/control.md has the layout of frames")
        })
    }

    /// Appends the frame with its length. A name that is too long for its field is left empty.
    pub fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        match *self {
            Self::Document(text) => append(out, [&[DOCUMENT], text.as_bytes()]),
            Self::Rumor(Rumor { id, origin, topic_id, topic, class, age_us, hops, payload }) => {
                let (origin, topic) = (fitting(origin, u8::MAX.into()), fitting(topic, TOPIC_MAX));
                out.push(RUMOR);
                out.extend_from_slice(&id.origin.as_u64().to_be_bytes());
                out.extend_from_slice(&id.boot.to_be_bytes());
                out.extend_from_slice(&id.sequence.to_be_bytes());
                out.extend_from_slice(&topic_id.as_u64().to_be_bytes());
                out.extend_from_slice(&age_us.to_be_bytes());
                out.extend_from_slice(&[code(class), hops, origin.len() as u8]);
                out.extend_from_slice(&(topic.len() as u16).to_be_bytes());
                append(out, [origin, topic, payload]);
            }
            Self::Publish { topic, class, payload } => {
                let topic = fitting(topic, TOPIC_MAX);
                append(out, [&[PUBLISH, code(class)], &(topic.len() as u16).to_be_bytes(), topic, payload]);
            }
            Self::Published { first, count } => append(out, [&[PUBLISHED], &first.to_be_bytes(), &count.to_be_bytes()]),
            Self::Unknown(kind) => out.push(kind),
        }
        let len = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&len.to_be_bytes());
    }
}

fn append<const N: usize>(out: &mut Vec<u8>, parts: [&[u8]; N]) {
    for part in parts {
        out.extend_from_slice(part);
    }
}

fn fitting(name: &str, max: usize) -> &[u8] {
    if name.len() <= max { name.as_bytes() } else { &[] }
}

const fn code(class: Class) -> u8 {
    match class {
        Class::Urgent => 0,
        Class::Normal => 1,
        Class::Bulk => 2,
    }
}

/// The bytes of a frame that have not been read yet.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn frame(mut self) -> Option<Frame<'a>> {
        Some(match u8::from_be_bytes(self.number()?) {
            DOCUMENT => Frame::Document(self.text(self.0.len())?),
            RUMOR => Frame::Rumor(self.rumor()?),
            PUBLISH => {
                let (class, len) = (self.class()?, u16::from_be_bytes(self.number()?));
                Frame::Publish { topic: self.text(len.into())?, class, payload: self.0 }
            }
            PUBLISHED => Frame::Published {
                first: u64::from_be_bytes(self.number()?),
                count: u32::from_be_bytes(self.number()?),
            },
            kind => Frame::Unknown(kind),
        })
    }

    fn rumor(mut self) -> Option<Rumor<'a>> {
        let id = RumorId {
            origin: NodeId::from_u64(u64::from_be_bytes(self.number()?)),
            boot: u32::from_be_bytes(self.number()?),
            sequence: u64::from_be_bytes(self.number()?),
        };
        let topic_id = Topic::from_u64(u64::from_be_bytes(self.number()?));
        let (age_us, class) = (u32::from_be_bytes(self.number()?), self.class()?);
        let ([hops, origin_len], topic_len) = (self.number()?, u16::from_be_bytes(self.number()?));
        let (origin, topic) = (self.text(origin_len.into())?, self.text(topic_len.into())?);
        Some(Rumor { id, origin, topic_id, topic, class, age_us, hops, payload: self.0 })
    }

    fn number<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*number)
    }

    fn class(&mut self) -> Option<Class> {
        CLASSES.get(usize::from(u8::from_be_bytes(self.number()?))).copied()
    }

    fn text(&mut self, len: usize) -> Option<&'a str> {
        let (text, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        std::str::from_utf8(text).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::hex::from_hex;

    #[test]
    fn frames_have_their_documented_bytes() {
        let rumor = Rumor {
            id: RumorId { origin: NodeId::from_u64(0xa), boot: 0xb, sequence: 0xc },
            origin: "a",
            topic_id: Topic::from_u64(0xd),
            topic: "tt",
            class: Class::Bulk,
            age_us: 0xe,
            hops: 3,
            payload: &[0xff],
        };
        let cases = [
            (Frame::Document("{}"), "00000003 00 7b7d"),
            (
                Frame::Rumor(rumor),
                "0000002a 01 000000000000000a 0000000b 000000000000000c 000000000000000d 0000000e 02 03 01 0002 61 7474 ff",
            ),
            (Frame::Publish { topic: "t", class: Class::Urgent, payload: b"hi" }, "00000007 02 00 0001 74 6869"),
            (Frame::Publish { topic: "t", class: Class::Normal, payload: b"" }, "00000005 02 01 0001 74"),
            (Frame::Published { first: 5, count: 2 }, "0000000d 03 0000000000000005 00000002"),
            (Frame::Unknown(9), "00000001 09"),
        ];
        for (frame, hex) in cases {
            let (bytes, mut written) = (from_hex(&hex.replace(' ', "")).expect("digits"), Vec::new());
            frame.write(&mut written);
            assert_eq!(written, bytes, "{frame:?}");
            assert!((0..bytes.len()).all(|len| matches!(take(&mut &bytes[..len]), Ok(None))), "{frame:?}");
            let mut rest = &bytes[..];
            let taken = take(&mut rest).expect("a valid length").expect("a whole frame");
            assert_eq!((Frame::parse(taken).ok(), rest.len()), (Some(frame), 0));
        }
    }

    #[test]
    fn wrong_frames_are_refused() {
        let max = REQUEST_MAX as u32;
        for (len, is_valid) in [(0, false), (1, true), (max, true), (max + 1, false), (u32::MAX, false)] {
            assert_eq!(take(&mut &len.to_be_bytes()[..]).is_ok(), is_valid, "{len}");
        }
        for (hex, reason) in [
            ("020000", "half a length"),
            ("0200000274", "a topic beyond the end"),
            ("02000001ff", "a topic that is not text"),
            ("0203000174", "an unknown class"),
            ("0100", "a short rumor"),
        ] {
            assert!(Frame::parse(&from_hex(hex).expect("digits")).is_err(), "{reason}");
        }
    }
}
