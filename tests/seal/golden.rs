//! Checks that the sealed datagrams in docs/spec/wire.md are what this build writes and reads.

use bruit::internals::wire::{Datagram, MIN_MAX_DATAGRAM, Sections, Writer};
use bruit::seal::{Key, Salt};
use bruit_sim::{Envelope, Writable};

use crate::common::cast::CAST;
use crate::common::record::Record;

/// The keys in the document, in the order of their examples.
const KEYS: [&str; 2] = [
    "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
    "aes-256-gcm 000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
];

/// Returns the ping of the document: the same as in the example `whole_ping`, but sealed.
fn envelope() -> Envelope {
    Envelope { introduces: false, membership: 0x5eed_f00d, state: 0xaaaa_bbbb, ..CAST[1].envelope(0x0102) }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_documented_datagrams_are_what_is_written() {
    let document = include_str!("../../docs/spec/wire.md");
    let examples: Vec<&str> = document.split("```sealed\n").skip(1).collect();
    assert_eq!(examples.len(), KEYS.len());
    for (key, example) in KEYS.into_iter().zip(examples) {
        check(&key.parse().expect("a key"), example);
    }
}

/// Checks that the ping, sealed with this key, is the one at the beginning of this text.
fn check(key: &Key, example: &str) {
    let (envelope, ping) = (envelope(), Record::Ping { nonce: 0x0000_2a04 });
    let mut bytes = [0; MIN_MAX_DATAGRAM];
    let mut writer =
        Writer::sealed_by(Some(key.id()), &mut bytes, MIN_MAX_DATAGRAM, &envelope.header()).expect("room for it");
    assert!(ping.push(&mut writer));
    let len = writer.seal(&envelope.binding(), key, Salt::from_u64(0x0807_0605_0403_0201));
    let lines: Vec<String> = [0..16, 16..32, 32..36, 36..44, 44..52, 52..len].map(|part| hex(&bytes[part])).into();
    let (block, _) = example.split_once("```").expect("a closed fence");
    let documented: Vec<&str> = block.lines().map(|line| line.split("  ").next().unwrap_or_default()).collect();
    assert_eq!(documented, lines, "key id {}", key.id());

    let datagram = Datagram::parse(&bytes[..len]).expect("a header");
    assert_eq!((datagram.header, datagram.sealed_by()), (envelope.header(), Some(key.id())));
    let mut room = [0; MIN_MAX_DATAGRAM];
    let sections = datagram.unseal(&envelope.binding(), key, &mut room).expect("it is authentic");
    assert_eq!(Record::all(Sections::check(sections).expect("one section")), [ping]);
}
