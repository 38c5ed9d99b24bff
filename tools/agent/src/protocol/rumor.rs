//! Formats rumors as lines for people.

use serde_json::Value;

use crate::terminal::output::{DIM, DOUBTFUL, PLAIN, Paint, micros};
use crate::terminal::screen::is_unprintable;

/// Turns a document that a subscriber has received into a line for people. A document of an unknown kind stays JSON.
pub fn line(doc: &Value, paint: Paint) -> String {
    let text = |key: &str| doc[key].as_str().unwrap_or_default();
    let number = |key: &str| doc[key].as_u64().unwrap_or_default();
    match text("event") {
        "rumor" => {
            let payload = doc["payload"].as_str().map_or_else(|| format!("0x{}", text("payload_hex")), printable);
            // An age of zero means that the age is unknown, because the node has not measured the round trip to the
            // sender yet. A known age is never zero: every datagram takes longer than a microsecond.
            let age = match number("age_us") {
                0 => "age unknown".to_owned(),
                age => micros(age),
            };
            let hops = number("hops");
            let way = format!("#{}  {age}  {hops} {}", number("sequence"), if hops == 1 { "hop" } else { "hops" });
            format!(
                "{}  {}  {}  {payload}",
                printable(text("origin")),
                printable(text("topic")),
                paint.paint(DIM, &way)
            )
        }
        "rumors_lost" => {
            let (from, to, origin) = (number("from"), number("to"), printable(text("origin")));
            paint.paint(DOUBTFUL, &format!("rumors {from} to {to} of {origin} are lost: no member has them any more"))
        }
        "resync" => {
            let said = match number("lost") {
                1 => "1 line was lost because it was not read in time".to_owned(),
                lost => format!("{lost} lines were lost because they were not read in time"),
            };
            paint.paint(DOUBTFUL, &said)
        }
        _ => paint.paint(PLAIN, &doc.to_string()),
    }
}

/// Returns a text with its control characters escaped, so that the terminal does not interpret them.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if is_unprintable(c) { c.escape_default().to_string() } else { c.to_string() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::encoder::Encoder;
    use crate::protocol::names::Names;
    use crate::protocol::request::Framing;
    use bruit::net::{Delivery, Rumor};
    use bruit::{Class, NodeId, RumorId, Topic};
    use std::time::Duration;

    fn shown(payload: &[u8]) -> (Value, String) {
        shown_of_age(payload, Duration::from_micros(1_500))
    }

    fn shown_of_age(payload: &[u8], age: Duration) -> (Value, String) {
        let names = Names::default();
        let id = RumorId { origin: NodeId::from_u64(0xa), boot: 0xb, sequence: 3 };
        let topic = names.topic("prices");
        let rumor = Rumor { id, topic, class: Class::Urgent, age, hops: 1, payload };
        let mut written = Vec::new();
        Encoder::default().write(&Delivery::Rumor(rumor), Framing::Json, &names, &mut written);
        let doc: Value = serde_json::from_slice(&written).expect("what was just written");
        let line = line(&doc, Paint::stdout());
        (doc, line)
    }

    #[test]
    fn payloads_are_escaped_text_or_hex() {
        let (doc, line) = shown(b"up 3\n\x1b[2J");
        assert_eq!((doc["payload"].as_str(), doc["payload_hex"].as_str()), (Some("up 3\n\u{1b}[2J"), None));
        assert_eq!(line, "000000000000000a  prices  #3  1.50 ms  1 hop  up 3\\n\\u{1b}[2J");
        let (doc, line) = shown(&[0xff, 0]);
        assert_eq!((doc["payload"].as_str(), doc["payload_hex"].as_str()), (None, Some("ff00")));
        assert!(line.ends_with("  0xff00"), "{line}");
        assert_eq!((doc["topic"].as_str(), doc["boot"].as_str()), (Some("prices"), Some("0000000b")));
        assert_eq!(doc["topic_id"].as_str(), Some(Topic::new("prices").to_string().as_str()));
    }

    #[test]
    fn zero_age_is_shown_as_unknown() {
        let (doc, line) = shown_of_age(b"up", Duration::ZERO);
        assert_eq!((doc["age_us"].as_u64(), &*line), (Some(0), "000000000000000a  prices  #3  age unknown  1 hop  up"));
    }
}
