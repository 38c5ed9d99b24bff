//! Writes deliveries for subscribers, in either framing. A rumor takes no allocation.

use std::fmt::Write as _;
use std::io::Write as _;
use std::time::SystemTime;

use bruit::net::{Delivery, Rumor};
use bruit::{Event, NodeId, Topic};
use serde_json::Value;

use super::compact::{self, Frame};
use super::event::{self, headed};
use super::framing::append_json;
use super::hex::append_hex;
use super::names::Names;
use super::request::Framing;
use crate::terminal::output;

/// Keeps the parts that successive rumors of one origin and topic have in common.
#[derive(Debug, Default)]
pub struct Encoder {
    /// The origin, its boot id and the topic that the other fields describe.
    source: Option<(NodeId, u32, Topic)>,
    origin: String,
    topic: String,
    /// The time that the lines show. It is empty until a line needs it.
    time: String,
    /// The beginning of a line, up to the sequence number. It is empty until a line needs it.
    head: Vec<u8>,
}

impl Encoder {
    /// Makes the next rumor read the clock and the names again.
    pub fn refresh(&mut self) {
        self.source = None;
        self.time.clear();
    }

    /// Appends a delivery.
    pub fn write(&mut self, delivery: &Delivery<&[u8]>, framing: Framing, names: &Names, out: &mut Vec<u8>) {
        let report = match *delivery {
            Delivery::Rumor(ref rumor) => {
                self.look_up(rumor, names);
                return match framing {
                    Framing::Json => self.line(rumor, out),
                    Framing::Compact => self.frame(rumor).write(out),
                };
            }
            Delivery::Lost { origin, boot, from, to } => {
                let lost = [("from", from.into()), ("to", to.into())];
                headed("rumors_lost", of_origin(origin, boot, names).into_iter().chain(lost))
            }
            Delivery::Resync { lost } => event::document(&Event::Resync { lost }),
            Delivery::Reread { origin, boot, to } => {
                headed("reread", of_origin(origin, boot, names).into_iter().chain([("to", to.into())]))
            }
        };
        write_document(&output::json(&report), framing, out);
    }

    fn look_up(&mut self, rumor: &Rumor<&[u8]>, names: &Names) {
        let source = Some((rumor.id.origin, rumor.id.boot, rumor.topic));
        if self.source != source {
            self.source = source;
            names.copy_member(rumor.id.origin, &mut self.origin);
            names.copy_topic(rumor.topic, &mut self.topic);
            self.head.clear();
        }
    }

    fn frame<'a>(&'a self, rumor: &Rumor<&'a [u8]>) -> Frame<'a> {
        Frame::Rumor(compact::Rumor {
            id: rumor.id,
            origin: &self.origin,
            topic_id: rumor.topic,
            topic: &self.topic,
            class: rumor.class,
            age_us: u32::try_from(rumor.age.as_micros()).unwrap_or(u32::MAX),
            hops: rumor.hops,
            payload: rumor.payload,
        })
    }

    fn line(&mut self, rumor: &Rumor<&[u8]>, out: &mut Vec<u8>) {
        if self.head.is_empty() {
            self.write_head(rumor);
        }
        out.extend_from_slice(&self.head);
        append_json(out, &rumor.id.sequence);
        out.extend_from_slice(br#","class":""#);
        out.extend_from_slice(rumor.class.name().as_bytes());
        out.extend_from_slice(br#"","age_us":"#);
        append_json(out, &u64::try_from(rumor.age.as_micros()).unwrap_or(u64::MAX));
        out.extend_from_slice(br#","hops":"#);
        append_json(out, &rumor.hops);
        out.extend_from_slice(br#","bytes":"#);
        append_json(out, &rumor.payload.len());
        if is_plain(rumor.payload) {
            out.extend_from_slice(br#","payload":""#);
            out.extend_from_slice(rumor.payload);
            out.push(b'"');
        } else if let Ok(text) = std::str::from_utf8(rumor.payload) {
            out.extend_from_slice(br#","payload":"#);
            append_json(out, text);
        } else {
            out.extend_from_slice(br#","payload_hex":""#);
            append_hex(out, rumor.payload);
            out.push(b'"');
        }
        out.extend_from_slice(b"}\n");
    }

    fn write_head(&mut self, rumor: &Rumor<&[u8]>) {
        let Self { origin, topic, time, head, .. } = self;
        // Writing into memory cannot fail.
        if time.is_empty() {
            let _ = write!(time, "{}", event::printable(SystemTime::now()));
        }
        let _ = write!(head, r#"{{"schema":1,"time":"{time}","event":"rumor","origin":"#);
        append_json(head, origin.as_str());
        let _ = write!(head, r#","origin_id":"{}","boot":"{:08x}","topic":"#, rumor.id.origin, rumor.id.boot);
        append_json(head, topic.as_str());
        let _ = write!(head, r#","topic_id":"{}","sequence":"#, rumor.topic);
    }
}

/// Whether the bytes are ASCII that needs no escape in JSON. Without an early exit, the compiler tests many at once.
fn is_plain(bytes: &[u8]) -> bool {
    bytes.iter().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~') & !matches!(byte, b'"' | b'\\'))
}

/// Appends a JSON document, as a line or as a frame.
pub fn write_document(document: &str, framing: Framing, out: &mut Vec<u8>) {
    match framing {
        Framing::Json => {
            out.extend_from_slice(document.as_bytes());
            out.push(b'\n');
        }
        Framing::Compact => Frame::Document(document).write(out),
    }
}

/// Returns the fields that name the origin of a rumor: the member, its id, and the boot id of the instance that
/// published it.
fn of_origin(origin: NodeId, boot: u32, names: &Names) -> [(&'static str, Value); 3] {
    let mut name = String::new();
    names.copy_member(origin, &mut name);
    [("origin", name.into()), ("origin_id", origin.to_string().into()), ("boot", format!("{boot:08x}").into())]
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bruit::{Class, RumorId};

    use super::*;

    #[test]
    fn lines_have_the_documented_fields_in_order() {
        let (names, mut encoder) = (Names::default(), Encoder::default());
        let (quoted, unknown) = (names.topic("a\"b"), Topic::from_u64(0xd));
        let cases: [(Topic, &str, &[u8], &str); 7] = [
            (quoted, r#"a\"b"#, b"up ~", r#""payload":"up ~""#),
            (quoted, r#"a\"b"#, b"\\", r#""payload":"\\""#),
            (quoted, r#"a\"b"#, b"\"", r#""payload":"\"""#),
            (quoted, r#"a\"b"#, b"up\n\x1b\"", r#""payload":"up\n\u001b\"""#),
            (quoted, r#"a\"b"#, b"", r#""payload":"""#),
            (unknown, "000000000000000d", &[0xff, 0], r#""payload_hex":"ff00""#),
            (quoted, r#"a\"b"#, "é".as_bytes(), r#""payload":"é""#),
        ];
        for ((topic, name, payload, field), sequence) in cases.into_iter().zip(1..) {
            let id = RumorId { origin: NodeId::from_u64(0xa), boot: 0xb, sequence };
            let age = Duration::from_micros(1_500);
            let rumor = Rumor { id, topic, class: Class::Urgent, age, hops: 2, payload };
            let mut line = Vec::new();
            encoder.write(&Delivery::Rumor(rumor), Framing::Json, &names, &mut line);
            let (time, bytes) = (&encoder.time, payload.len());
            assert!(humantime::parse_rfc3339(time).is_ok(), "{time}");
            let expected = [
                format!(r#"{{"schema":1,"time":"{time}","event":"rumor","origin":"000000000000000a","#),
                format!(r#""origin_id":"000000000000000a","boot":"0000000b","topic":"{name}","topic_id":"{topic}","#),
                format!(r#""sequence":{sequence},"class":"urgent","age_us":1500,"hops":2,"bytes":{bytes},{field}}}"#),
            ];
            assert_eq!(String::from_utf8_lossy(&line), expected.concat() + "\n");
        }
    }

    #[test]
    fn reports_are_documents_in_frames() {
        let lost = Delivery::Lost { origin: NodeId::from_u64(0xa), boot: 0xb, from: 3, to: 5 };
        let mut bytes = Vec::new();
        Encoder::default().write(&lost, Framing::Compact, &Names::default(), &mut bytes);
        let frame = compact::take(&mut &bytes[..]).expect("a length").expect("a frame");
        let Ok(Frame::Document(text)) = Frame::parse(frame) else { panic!("{bytes:?}") };
        assert!(text.contains(r#""event":"rumors_lost""#) && text.ends_with(r#""boot":"0000000b","from":3,"to":5}"#));
    }
}
