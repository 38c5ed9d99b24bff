//! Checks that the example datagrams in docs/spec/wire.md are exactly what this build writes and reads.
//!
//! The document has one example for each kind of section. The test writes the same datagrams, and explains their bytes
//! with a second implementation of the format that does not use the library's views. Then it compares the text. With
//! `BRUIT_BLESS=1` in the environment it updates the examples in the document. Review the difference: a change there is
//! a change of the protocol.

mod layout;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use bruit::internals::wire::{Binding, Header, Kind, MIN_MAX_DATAGRAM};
use bruit::{ClusterKey, Incarnation};
use bruit_sim::Envelope;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::golden;
use crate::common::cast::{CAST, LABEL};
use crate::common::open::open;
use crate::common::record::Record;

/// An example in docs/spec/wire.md. Some examples show a whole datagram, the others only its sections.
struct Golden {
    name: &'static str,
    envelope: Envelope,
    records: Vec<Record>,
    is_whole: bool,
}

/// The length in bytes of a header without the sender's full boot id.
const HEADER: usize = 36;
const CHECKSUM: usize = 8;

impl Golden {
    fn datagram(&self) -> Vec<u8> {
        let (written, fitting) = self.envelope.seal(&self.records, MIN_MAX_DATAGRAM);
        assert_eq!(fitting, self.records.len(), "{} fits the smallest datagram", self.name);
        written
    }

    /// Returns the bytes that docs/spec/wire.md shows for this example.
    fn shown(&self) -> Vec<u8> {
        let datagram = self.datagram();
        if self.is_whole { datagram } else { datagram[HEADER..datagram.len() - CHECKSUM].to_vec() }
    }

    fn explained(&self) -> String {
        let seed = self.envelope.binding().seed();
        if self.is_whole { layout::explain(&self.shown(), seed) } else { layout::explain_sections(&self.shown()) }
    }

    /// Returns the example as a whole datagram. If docs/spec/wire.md shows only its sections, adds a header and a checksum.
    fn shown_whole(&self, shown: Vec<u8>) -> Vec<u8> {
        if self.is_whole {
            return shown;
        }
        let mut datagram = [&self.datagram()[..HEADER], &shown].concat();
        let checksum = xxh3_64_with_seed(&datagram, self.envelope.binding().seed());
        datagram.extend(checksum.to_le_bytes());
        datagram
    }
}

/// Returns all examples of docs/spec/wire.md.
fn goldens() -> Vec<Golden> {
    let known = Envelope { introduces: false, membership: 0x5eed_f00d, state: 0xaaaa_bbbb, ..CAST[1].envelope(0x0102) };
    let unknown = Envelope { to: None, ..CAST[1].envelope(1) };
    let whole = |name, envelope, kind| Golden { name, envelope, records: golden::records(kind), is_whole: true };
    let section =
        |&kind: &Kind| Golden { name: kind.name(), envelope: known, records: golden::records(kind), is_whole: false };
    let datagrams = [whole("whole_ping", known, Kind::Ping), whole("whole_hello", unknown, Kind::Hello)];
    datagrams.into_iter().chain(Kind::ALL.iter().map(section)).collect()
}

/// Returns the text of `docs/spec/wire.md`. Updates its examples first if `BRUIT_BLESS` is set.
fn document() -> &'static str {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/spec/wire.md");
        let text = std::fs::read_to_string(&path).expect("docs/spec/wire.md");
        if std::env::var_os("BRUIT_BLESS").is_none() {
            return text;
        }
        let text = blessed(text);
        std::fs::write(&path, &text).expect("docs/spec/wire.md to be writable");
        text
    })
}

/// Returns the text of `docs/spec/wire.md` with its examples and sizes replaced by those of this build.
fn blessed(mut text: String) -> String {
    for golden in goldens() {
        let (name, fresh) = (golden.name, golden.explained());
        let stale = blocks(&text).get(name).unwrap_or_else(|| panic!("no block ```golden {name}")).to_string();
        text = text.replace(&format!("```golden {name}\n{stale}```"), &format!("```golden {name}\n{fresh}```"));
    }
    let rows = numbers();
    let fresh = |line: &str| rows.iter().find(|(what, _)| line.starts_with(&format!("| {what} | `"))).map(row);
    text.lines().map(|line| fresh(line).unwrap_or_else(|| line.into()) + "\n").collect()
}

/// Returns the text of each example by its name. An example stands between "```golden NAME" and the closing fence.
fn blocks(text: &str) -> BTreeMap<&str, &str> {
    text.split("```golden ")
        .skip(1)
        .map(|rest| {
            let (name, rest) = rest.split_once('\n').expect("a name, then a line's end");
            let (block, _) = rest.split_once("```").expect("a closed fence");
            (name, block)
        })
        .collect()
}

/// Returns the bytes that an example shows. Each line has an offset, some bytes in hex, and their meaning.
fn hex(block: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for line in block.lines() {
        let shown =
            line.split("  ").map(str::trim).filter(|part| !part.is_empty()).nth(1).expect("offset, bytes, meaning");
        for token in shown.split(' ') {
            let (byte, times) = token.split_once('*').unwrap_or((token, "1"));
            let byte = u8::from_str_radix(byte, 16).expect("two hex digits");
            bytes.resize(bytes.len() + times.parse::<usize>().expect("a number of times"), byte);
        }
    }
    bytes
}

#[test]
fn documented_bytes_match_the_writer() {
    let blocks = blocks(document());
    let goldens = goldens();
    assert_eq!(blocks.len(), goldens.len(), "a block for each of them and no other: {:?}", blocks.keys());
    for golden in goldens {
        let name = golden.name;
        let block = blocks.get(name).unwrap_or_else(|| panic!("no block ```golden {name}"));
        assert_eq!(hex(block), golden.shown(), "{name}: the bytes");
        assert_eq!(*block, golden.explained(), "{name}: the fields");
    }
}

#[test]
fn documented_datagrams_decode_correctly() {
    let blocks = blocks(document());
    for golden in goldens() {
        let datagram = golden.shown_whole(hex(blocks[golden.name]));
        assert_eq!(open(&datagram), Ok((golden.envelope.header(), golden.records)), "{}", golden.name);
    }
}

/// Returns the hashes that docs/spec/wire.md lists, so that authors of other implementations can compare theirs.
fn numbers() -> Vec<(String, u64)> {
    let [anna, berta, ..] = CAST;
    let cluster = ClusterKey::from_label(LABEL);
    let seed = |receiver, counter_high| Binding { cluster, sender: berta.boot, receiver, counter_high }.seed();
    let mut rows = vec![(format!("cluster key of `{LABEL}`"), cluster.as_u64())];
    rows.extend(CAST.iter().take(4).map(|a| (format!("node id of `{}`", a.name), a.id().as_u64())));
    rows.extend(CAST.iter().take(4).map(|a| (format!("boot id of `{}`", a.name), a.boot.as_u64())));
    rows.push(("seed, `berta` to `anna`, counter below 2^32".into(), seed(Some(anna.boot), 0)));
    rows.push(("the same, high half of the counter 7".into(), seed(Some(anna.boot), 7)));
    rows.push(("the same, bound to nobody".into(), seed(None, 7)));
    rows.push(("seed, `berta` to nobody, counter below 2^32".into(), seed(None, 0)));
    // Compute the fingerprint of a member as docs/spec/wire.md describes it, without the library. It is a hash of 16 bytes:
    // the node id and the incarnation.
    let entry = [anna.id().as_u64().to_le_bytes(), Incarnation::new(2, 1).as_u64().to_le_bytes()].concat();
    rows.push(("fingerprint of `anna` at 2.1".into(), xxh3_64(&entry)));
    let entry = [&anna.id().as_u64().to_le_bytes()[..], &anna.boot.tag().to_le_bytes(), &3_u64.to_le_bytes()].concat();
    rows.push(("what the rumor root counts for `anna`, complete 3".into(), xxh3_64(&entry)));
    rows.push(("mark of the sum 0x0102030405060708, salt 0x70717273".into(), mark(0x0102_0304_0506_0708, 0x7071_7273)));
    rows
}

/// Returns the short hash (*mark*) of a number, by the formula in docs/spec/wire.md.
fn mark(sum: u64, salt: u64) -> u64 {
    const P1: u64 = 0x9e37_79b1_85eb_ca87;
    const P2: u64 = 0xc2b2_ae3d_27d4_eb4f;
    let mixed = (sum ^ (salt + 1).wrapping_mul(P1)).wrapping_mul(P2);
    (mixed ^ (mixed >> 29)).wrapping_mul(P1) >> 48
}

fn row((what, number): &(String, u64)) -> String {
    format!("| {what} | `{number:016x}` |")
}

#[test]
fn documented_hashes_are_correct() {
    for number in numbers() {
        assert!(
            document().lines().any(|line| line == row(&number)),
            "docs/spec/wire.md lacks this row: {}",
            row(&number)
        );
    }
}

#[test]
fn ping_and_ack_fit_104_bytes() {
    let [anna, berta, ..] = CAST;
    let ping = Envelope { introduces: false, membership: 9, ..berta.envelope(1) };
    let ack = Envelope { from: anna.sender(), to: Some(berta.boot), ..ping };
    let len = |e: Envelope, r: Record| e.seal(&[r], MIN_MAX_DATAGRAM).0.len();
    assert!(len(ping, Record::Ping { nonce: 1 }) + len(ack, Record::Ack { nonce: 1 }) <= 104);
}

#[test]
fn only_introductions_carry_the_high_counter() {
    let [_, berta, ..] = CAST;
    let envelope = Envelope { to: None, ..berta.envelope(0xaaaa_bbbb_cccc_dddd) };
    let Header { intro, counter, boot_tag, .. } = envelope.header();
    assert_eq!((intro, counter, boot_tag), (Some((0x0b0b_4444, 0xaaaa_bbbb)), 0xcccc_dddd, 0x5555_6666));
    assert_eq!(Envelope { introduces: false, ..envelope }.header().intro, None);
}
