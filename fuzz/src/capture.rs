//! Reads arbitrary bytes as `bruit decode` does: as a packet capture, or as hexadecimal text.
//!
//! Every packet of a capture is shown or counted as left out. All datagrams together are no longer than the input.
//! Nothing of a datagram reaches the terminal as a control character, and the JSON document is valid.

use std::io::Cursor;

use bruit_agent::terminal::output;
use bruit_cli::decode::dissect::dissect;
use bruit_cli::decode::input::Datagrams;
use bruit_cli::decode::verify::Known;
use serde_json::Value;

/// Reads the input. Returns the number of datagrams in it, and whether all of it could be read.
pub fn run(input: &[u8]) -> (usize, bool) {
    let Ok(mut datagrams) = Datagrams::open(Box::new(Cursor::new(input.to_vec())), None) else { return (0, false) };
    let mut known = Known::new(None, &[], None);
    let (mut found, mut bytes) = (0, 0);
    let is_whole = loop {
        match datagrams.next_datagram() {
            Ok(Some(datagram)) => {
                found += 1;
                bytes += datagram.bytes.len();
                known.learn(&datagram.bytes);
                let dissection = dissect(found, &datagram, &known);
                let records = dissection.sections.iter().flat_map(|section| &section.records);
                for record in records.chain(&dissection.header) {
                    assert!(!record.text().contains(char::is_control), "{:?}", record.text());
                }
                let json = output::json(&dissection);
                assert!(serde_json::from_str::<Value>(&json).is_ok_and(|value| value.is_object()), "{json}");
            }
            Ok(None) => break true,
            Err(_) => break false,
        }
    };
    assert!(bytes <= input.len(), "{bytes} bytes in {}", input.len());
    if let Some(packets) = packets(input).filter(|_| is_whole) {
        let left_out = datagrams.skipped();
        assert!(left_out <= packets && found >= packets - left_out, "{found} and {left_out} of {packets}");
        assert!(found > 0 || left_out == packets, "{left_out} of {packets}");
    }
    (found, is_whole)
}

/// Counts the packets of a capture. Returns `None` for a text.
fn packets(input: &[u8]) -> Option<usize> {
    match input.first_chunk::<4>()? {
        [0xd4, 0xc3, 0xb2, 0xa1] | [0x4d, 0x3c, 0xb2, 0xa1] => pcap_packets(input, u32::from_le_bytes),
        [0xa1, 0xb2, 0xc3, 0xd4] | [0xa1, 0xb2, 0x3c, 0x4d] => pcap_packets(input, u32::from_be_bytes),
        [0x0a, 0x0d, 0x0d, 0x0a] => Some(pcapng_packets(input)),
        _ => None,
    }
}

/// Each packet of a pcap file has a head of 16 bytes, with its length in the file at the offset 8.
fn pcap_packets(input: &[u8], number: fn([u8; 4]) -> u32) -> Option<usize> {
    let (mut at, mut packets) = (24, 0);
    while let Some(len) = input.get(at + 8..).and_then(|rest| rest.first_chunk()) {
        at += 16 + number(*len) as usize;
        packets += 1;
    }
    Some(packets)
}

/// Each block of a pcapng file begins with its type and its length. A section header says in which byte order the blocks
/// after it are written.
fn pcapng_packets(input: &[u8]) -> usize {
    let (mut rest, mut packets, mut number) = (input, 0, u32::from_le_bytes as fn([u8; 4]) -> u32);
    while let Some([a, b, c, d, len @ .., e, f, g, h]) = rest.first_chunk::<12>() {
        if [*a, *b, *c, *d] == [0x0a, 0x0d, 0x0d, 0x0a] {
            number = if [*e, *f, *g, *h] == [0x4d, 0x3c, 0x2b, 0x1a] { u32::from_le_bytes } else { u32::from_be_bytes };
        }
        let len = number(*len) as usize;
        // Types 2, 3 and 6 are packets.
        packets += usize::from([2, 3, 6].contains(&number([*a, *b, *c, *d])));
        rest = rest.get(len.max(12)..).unwrap_or_default();
    }
    packets
}
