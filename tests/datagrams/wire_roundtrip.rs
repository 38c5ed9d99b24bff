//! Tests that sections of every kind are read as they were written. Damaged and malformed datagrams must be refused
//! with the right reason.

use arbitrary::Unstructured;
use bruit::DropReason;
use bruit::internals::wire::{
    FLAG_BOUND, Kind, MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM, OVERHEAD, OVERHEAD_INTRO, SECTION_HEADER, StateHead,
    StatePoint,
};
use bruit_sim::Envelope;
use bruit_sim::passing::CHECKSUM_BYTES;
use quickcheck::{Gen, QuickCheck, Testable};

use super::golden;
use crate::common::cast::{self, CAST};
use crate::common::generate;
use crate::common::open::open;
use crate::common::record::{Record, Written};

/// The seed of all generated inputs. It is fixed, so that a failure can be reproduced.
const SEED: u64 = 2002;

fn check(tests: u64, property: impl Testable) {
    QuickCheck::new().rng(Gen::from_size_and_seed(3_000, SEED)).tests(tests).quickcheck(property);
}

/// Returns the four forms of a header: with or without the sender's full boot id, and bound to a receiver or not.
fn envelopes() -> [Envelope; 4] {
    let known = Envelope { introduces: false, membership: 0xfeed, ..CAST[1].envelope(77) };
    let stranger = Envelope { membership: 0xfeed, ..CAST[5].envelope(0x0000_0005_ffff_fff0) };
    [known, stranger, Envelope { to: None, ..known }, Envelope { to: None, ..stranger }]
}

/// Returns a datagram with a valid checksum that has these bytes in the place of its sections.
fn frame(envelope: &Envelope, sections: &[u8]) -> Vec<u8> {
    let mut bytes = envelope.write(MIN_MAX_DATAGRAM, |_| ());
    envelope.append(&mut bytes, sections);
    bytes
}

/// Returns the sections for these records as bytes.
fn sections_of(envelope: &Envelope, records: &[Record]) -> Vec<u8> {
    let (bytes, fitting) = envelope.seal(records, MAX_MAX_DATAGRAM);
    assert_eq!(fitting, records.len());
    let overhead = if envelope.introduces { OVERHEAD_INTRO } else { OVERHEAD };
    bytes[overhead - CHECKSUM_BYTES..bytes.len() - CHECKSUM_BYTES].to_vec()
}

#[test]
fn every_kind_survives_a_round_trip() {
    fn there_and_back(bytes: Vec<u8>) {
        for &kind in Kind::ALL {
            let record = generate::record(&mut Unstructured::new(&bytes), &CAST, kind).expect("any bytes will do");
            for envelope in envelopes() {
                let records = [record.clone()];
                let (datagram, fitting) = envelope.seal(&records, MAX_MAX_DATAGRAM);
                assert_eq!(fitting, 1);
                assert_eq!(open(&datagram), Ok((envelope.header(), records.to_vec())), "{}", kind.name());
            }
        }
    }
    check(300, there_and_back as fn(Vec<u8>));
}

#[test]
fn mixed_datagrams_survive_a_round_trip() {
    fn there_and_back(bytes: Vec<u8>) {
        let records = generate::records(&mut Unstructured::new(&bytes), &CAST, 40).expect("any bytes will do");
        for max in [MIN_MAX_DATAGRAM, 1_472, MAX_MAX_DATAGRAM] {
            let envelope = envelopes()[bytes.len() % 4];
            let (datagram, fitting) = envelope.seal(&records, max);
            assert!(datagram.len() <= max);
            assert_eq!(open(&datagram), Ok((envelope.header(), records[..fitting].to_vec())));
        }
    }
    check(500, there_and_back as fn(Vec<u8>));
}

#[test]
fn overfull_sections_are_split() {
    let records: Vec<Record> = (0..600).map(|nonce| Record::Ack { nonce }).collect();
    let [envelope, ..] = envelopes();
    let (datagram, fitting) = envelope.seal(&records, MAX_MAX_DATAGRAM);
    assert_eq!(fitting, 600);
    assert_eq!(datagram.len(), OVERHEAD + 3 * SECTION_HEADER + 600 * 4);
    assert_eq!(open(&datagram), Ok((envelope.header(), records)));
}

#[test]
fn datagrams_are_filled_completely() {
    let records: Vec<Record> = (0..600).map(|nonce| Record::Ack { nonce }).collect();
    let [envelope, ..] = envelopes();
    // A record has 4 bytes. Four successive maximum lengths test every number of bytes that can be left over.
    for max in MIN_MAX_DATAGRAM..MIN_MAX_DATAGRAM + 4 {
        let (datagram, fitting) = envelope.seal(&records, max);
        let body = max - OVERHEAD;
        // A section has at most 255 acks, so there are two sections.
        assert_eq!(fitting, (body - 2 * SECTION_HEADER) / 4);
        assert!(datagram.len() <= max && datagram.len() + 4 > max);
    }
}

#[test]
fn flipped_bits_are_detected() {
    for &kind in Kind::ALL {
        for envelope in envelopes() {
            let records = golden::records(kind);
            let (mut datagram, fitting) = envelope.seal(&records, MAX_MAX_DATAGRAM);
            assert_eq!((open(&datagram).map(|(_, records)| records), fitting), (Ok(records.clone()), records.len()));
            for bit in 0..datagram.len() * 8 {
                datagram[bit / 8] ^= 1 << (bit % 8);
                assert!(open(&datagram).is_err(), "{} with bit {bit} flipped opens", kind.name());
                datagram[bit / 8] ^= 1 << (bit % 8);
            }
        }
    }
}

#[test]
fn truncated_or_extended_datagrams_are_refused() {
    for &kind in Kind::ALL {
        for envelope in envelopes() {
            let (mut datagram, _) = envelope.seal(&golden::records(kind), MAX_MAX_DATAGRAM);
            for len in 0..datagram.len() {
                assert!(open(&datagram[..len]).is_err(), "{} cut to {len} bytes opens", kind.name());
            }
            datagram.push(0);
            assert_eq!(open(&datagram), Err(DropReason::Corrupt));
        }
    }
}

#[test]
fn unknown_sections_are_skipped() {
    let [envelope, ..] = envelopes();
    for code in [0, Kind::ALL.len() as u8 + 1, 200, 255] {
        for body in [&[][..], &[1, 2, 3], &[0xff; 500]] {
            // A section of an unknown kind may have any count and any body.
            let len = (body.len() as u16).to_le_bytes();
            let unknown = [&[code, 9, len[0], len[1]], body].concat();
            let [before, after] = [Kind::Claims, Kind::Ping].map(|kind| sections_of(&envelope, &golden::records(kind)));
            let expected =
                [golden::records(Kind::Claims), vec![Record::Unknown(code)], golden::records(Kind::Ping)].concat();
            let (_, records) = open(&frame(&envelope, &[before, unknown, after].concat())).expect("to be stepped over");
            assert_eq!(records, expected);
        }
    }
}

#[test]
fn malformed_headers_are_dropped() {
    let [known, introduced, unbound, _] = envelopes().map(|e| e.seal(&golden::records(Kind::Ping), MIN_MAX_DATAGRAM).0);
    let header_only = OVERHEAD - CHECKSUM_BYTES;
    let cases: [(&[u8], usize, u8, DropReason); 14] = [
        //  datagram    byte  new value  reason to drop it
        (&known[..header_only - 1], 0, known[0], DropReason::Short),
        (&known[..OVERHEAD - 1], 0, known[0], DropReason::Short),
        (&introduced[..OVERHEAD_INTRO - CHECKSUM_BYTES - 1], 0, known[0], DropReason::Short),
        (&introduced[..OVERHEAD_INTRO - 1], 0, known[0], DropReason::Short),
        (&known, 0, b'{', DropReason::NotBruit),
        (&known, 1, 0, DropReason::UnknownVersion),
        (&known, 1, 2, DropReason::UnknownVersion),
        (&known, 2, 1, DropReason::UnknownSuite),
        (&known, 3, 1, DropReason::UnknownSuite),
        (&known, 4, FLAG_BOUND | 4, DropReason::ReservedBits),
        (&known, 4, FLAG_BOUND | 128, DropReason::ReservedBits),
        (&known, 5, 1, DropReason::ReservedBits),
        (&unbound, 6, 1, DropReason::ReservedBits),
        (&known, OVERHEAD - CHECKSUM_BYTES, 0xff, DropReason::Corrupt),
    ];
    for (datagram, at, becomes, reason) in cases {
        let mut bytes = datagram.to_vec();
        bytes[at] = becomes;
        assert_eq!(open(&bytes), Err(reason), "byte {at} = {becomes} of {} bytes", bytes.len());
    }
    assert_eq!(open(&[]), Err(DropReason::Short));
}

#[test]
fn checksums_bind_sender_and_receiver() {
    let records = golden::records(Kind::Ping);
    let [known, introduced, ..] = envelopes();
    let misdirected = [
        ("another life of the receiver, same tag", Envelope { to: Some(other_life(CAST[0].boot)), ..known }),
        ("another life of the sender, same tag", Envelope { from: with_other_life(CAST[1]).sender(), ..known }),
        ("a counter whose high half the receiver does not expect", Envelope { counter: 1 << 32, ..known }),
        ("another life of the receiver, introduced", Envelope { to: Some(other_life(CAST[0].boot)), ..introduced }),
    ];
    for (what, envelope) in misdirected {
        assert_eq!(open(&envelope.seal(&records, MIN_MAX_DATAGRAM).0), Err(DropReason::Corrupt), "{what}");
    }
}

/// Returns another boot id with the same low half. Only datagrams that introduce their sender contain the high half.
fn other_life(boot: bruit::BootId) -> bruit::BootId {
    bruit::BootId::from_u64(boot.as_u64() ^ (1 << 63))
}

fn with_other_life(actor: cast::Actor) -> cast::Actor {
    cast::Actor { boot: other_life(actor.boot), ..actor }
}

#[test]
fn wrong_counts_or_lengths_are_refused() {
    let [envelope, ..] = envelopes();
    for &kind in Kind::ALL {
        let good = sections_of(&envelope, &golden::records(kind));
        assert!(open(&frame(&envelope, &good)).is_ok());
        let mut refused = vec![("cut inside the header", good[..SECTION_HEADER - 1].to_vec())];
        refused.push(("longer than the datagram", good[..good.len() - 1].to_vec()));
        let recount = |count: u8| [&[good[0], count], &good[2..]].concat();
        refused.push(("a count of none", recount(0)));
        if !matches!(kind, Kind::Profiles | Kind::Rumors | Kind::StatePage) {
            // Leave out profiles, rumors and state pages, because their records contain their own lengths. A wrong
            // count or length is then reported as a bad record, not as a bad section.
            refused.push(("a count of one more", recount(good[1] + 1)));
            let longer = u16::from_le_bytes([good[2], good[3]]) + 1;
            let [low, high] = longer.to_le_bytes();
            refused.push(("a body of one byte more", [&[good[0], good[1], low, high], &good[4..], &[0]].concat()));
        }
        for (what, sections) in refused {
            assert_eq!(open(&frame(&envelope, &sections)), Err(DropReason::BadSection), "{}: {what}", kind.name());
        }
    }
}

#[test]
fn repeated_kinds_survive_a_round_trip() {
    let [envelope, ..] = envelopes();
    for &kind in Kind::ALL {
        let twice = [golden::records(kind), golden::records(kind)].concat();
        let (datagram, fitting) = envelope.seal(&twice, MAX_MAX_DATAGRAM);
        assert_eq!(fitting, twice.len());
        assert_eq!(open(&datagram), Ok((envelope.header(), twice)), "{}", kind.name());
    }
}

/// The length in bytes of the fixed part of a state page. Its entries follow.
const PAGE: usize = 40;

#[test]
fn invalid_values_are_refused() {
    let [envelope, ..] = envelopes();
    let cases: &[(Kind, usize, u8, &str)] = &[
        //  kind          byte of the body, its new value, why this is invalid
        (Kind::PingRequest, 20, 1, "reserved"),
        (Kind::Nack, 4, 3, "no such reason"),
        (Kind::Nack, 7, 1, "reserved"),
        (Kind::Claims, 22, 4, "no such state"),
        (Kind::Claims, 23, 1, "reserved"),
        (Kind::Profiles, 22, 4, "no such state"),
        (Kind::Profiles, 0, 0xee, "an id that is not the name's hash"),
        (Kind::Profiles, 20, 0xee, "a claim about another start"),
        (Kind::Profiles, 52, 0, "no name"),
        (Kind::Profiles, 53, 255, "a zone that goes on beyond the section"),
        (Kind::Leave, 12, 1, "reserved"),
        (Kind::Hello, 24, 2, "no such phase"),
        (Kind::Hello, 87, 1, "reserved"),
        (Kind::Cookie, 84, 4, "no such status"),
        (Kind::Cookie, 85, 4, "no such state"),
        (Kind::Cookie, 85, 255, "nothing held, and yet a number"),
        (Kind::Cookie, 86, 4, "no such flag"),
        (Kind::Cookie, 87, 2, "neither imported nor not"),
        (Kind::PageRequest, 20, 0, "no page wanted"),
        (Kind::PageRequest, 21, 1, "reserved"),
        (Kind::Page, 20, 1, "reserved"),
        (Kind::Page, 19, 0, "a page that ends behind the end"),
        (Kind::Listing, 7, 0xff, "a first id above the last"),
        (Kind::Rumors, 33, 0x7f, "a payload that goes on beyond the section"),
        (Kind::Rumors, 31, 0xc0, "no such class"),
        (Kind::Rumors, 80, 0x43, "more rumors than the section has"),
        (Kind::RumorWants, 22, 2, "neither with nor without a graft"),
        (Kind::RumorFeedback, 18, 0, "no rumor"),
        (Kind::RumorWants, 18, 0, "no rumor"),
        (Kind::RumorPage, 19, 0, "a digest beyond the last id"),
        (Kind::StateListing, 7, 0xff, "a first id above the last"),
        (Kind::StateListing, 84, 0, "neither GIVES nor ASKS"),
        (Kind::StateListing, 84, 9, "a flag that nobody knows"),
        (Kind::StateListing, 98, 0, "versions in more bytes than they take"),
        (Kind::StateListing, 15, 0, "a last id below the first"),
        (Kind::StatePage, 8, 0, "no life"),
        (Kind::StatePage, 17, 1, "a base above the end"),
        (Kind::StatePage, 20, 0, "an entry beyond the end"),
        (Kind::StatePage, PAGE, 0x23, "no such class"),
        (Kind::StatePage, PAGE, 0x31, "removed, and yet a value"),
        (Kind::StatePage, PAGE, 0x01, "an age without its flag"),
        (Kind::StatePage, PAGE + 1, 0, "no key"),
        (Kind::StatePage, PAGE + 1, 75, "a key beyond the longest"),
        (Kind::StatePage, PAGE + 2, 0xff, "a value that goes on into the others"),
        (Kind::StatePage, PAGE + 4, 0, "a step of none: not above the base"),
        (Kind::StateWalk, 34, 0, "no datagram wanted"),
        (Kind::StateWalk, 35, 1, "reserved"),
        (Kind::StateSpan, 44, 0, "no part"),
        (Kind::StateSpan, 45, 1, "the second part of one"),
        (Kind::StateSpan, 33, 0, "an end before the beginning"),
        (Kind::Surveyed, 10, 4, "readiness"),
        (Kind::Surveyed, 11, 1, "reserved"),
        (Kind::Averages, 0, 16, "no such flag"),
        (Kind::Averages, 0, 5, "the end of a link, and yet a number"),
        (Kind::Averages, 0, 9, "a notice that answers"),
        (Kind::Averages, 1, 1, "reserved"),
        (Kind::Averages, 27, 0x7f, "more than anybody can have given"),
    ];
    for (kind, at, becomes, because) in cases {
        let mut sections = sections_of(&envelope, &golden::records(*kind));
        assert!(open(&frame(&envelope, &sections)).is_ok());
        sections[SECTION_HEADER + at] = *becomes;
        assert_eq!(open(&frame(&envelope, &sections)), Err(DropReason::BadRecord), "{}: {because}", kind.name());
    }
}

#[test]
fn inconsistent_listings_are_refused() {
    let [envelope, ..] = envelopes();
    let cases = [
        (27, 1, "a bucket without a number of logs"),
        (85, 2, "versions in fewer bytes than its logs have"),
        (85, 7, "versions in more bytes than any takes"),
        (86, 1, "fewer logs in the buckets than there are"),
    ];
    for (at, becomes, because) in cases {
        let mut sections = sections_of(&envelope, &golden::records(Kind::StateListing));
        sections[SECTION_HEADER + at] = becomes;
        assert_eq!(open(&frame(&envelope, &sections)), Err(DropReason::BadSection), "{because}");
    }
}

#[test]
fn rumors_need_a_sequence_number() {
    let [envelope, ..] = envelopes();
    let mut records = golden::records(Kind::Rumors);
    assert!(open(&envelope.seal(&records, MIN_MAX_DATAGRAM).0).is_ok());
    for record in &mut records {
        if let Record::Rumor(heard) = record {
            heard.id.sequence = 0;
        }
    }
    assert_eq!(open(&envelope.seal(&records, MIN_MAX_DATAGRAM).0), Err(DropReason::BadRecord));
}

/// Returns the state page of the example in docs/spec/wire.md after a change.
fn page(change: impl FnOnce(&mut StateHead, &mut Vec<Written>)) -> Vec<Record> {
    let Some(Record::StatePage { mut head, mut entries }) = golden::records(Kind::StatePage).pop() else {
        panic!("one page")
    };
    change(&mut head, &mut entries);
    vec![Record::StatePage { head, entries }]
}

#[test]
fn inconsistent_pages_are_refused() {
    let [envelope, ..] = envelopes();
    let opened = |records: &[Record]| open(&envelope.seal(records, MIN_MAX_DATAGRAM).0).map(|(_, records)| records);
    let whole = page(|_, _| {});
    assert_eq!(opened(&whole), Ok(whole));
    let refused = [
        ("no life", page(|head, _| head.life = 0)),
        (
            "an end at the base, and nothing between",
            page(|head, entries| {
                entries.clear();
                head.upto = head.base;
            }),
        ),
        ("an end below the last entry", page(|head, _| head.upto -= 1)),
        ("two entries of one version", page(|_, entries| entries[1].version = entries[0].version)),
        ("an entry at the base", page(|head, entries| entries[0].version = head.base)),
        ("no key", page(|_, entries| entries[0].key.clear())),
        ("a key of 75 bytes", page(|_, entries| entries[0].key = vec![b'k'; 75])),
        ("a lease without an age", page(|_, entries| entries[2].age_ms = None)),
        ("a removal without an age", page(|_, entries| entries[3].age_ms = None)),
        ("a removal with a value", page(|_, entries| entries[3].value.push(0))),
    ];
    for (what, records) in refused {
        assert_eq!(opened(&records), Err(DropReason::BadRecord), "{what}");
    }
    let taken = [
        ("everything between is gone", page(|_, entries| entries.clear())),
        ("a floor above all that is told", page(|head, _| head.floor = head.upto + 9)),
        ("the longest key", page(|_, entries| entries[0].key = vec![b'k'; 64])),
    ];
    for (what, records) in taken {
        assert_eq!(opened(&records), Ok(records.clone()), "{what}");
    }
}

#[test]
fn versions_have_one_encoding() {
    let [envelope, ..] = envelopes();
    let far = |step| {
        page(|head, entries| {
            entries[3].version = entries[2].version + step;
            head.upto = entries[3].version;
        })
    };
    // A datagram contains the difference between two successive versions in 16 bits. Test the largest difference that
    // fits, and the smallest that does not: the whole version then takes 6 bytes more.
    for (step, bytes) in [(65_535, 0), (65_536, 6)] {
        let near = sections_of(&envelope, &far(1)).len();
        let sections = sections_of(&envelope, &far(step));
        assert_eq!(sections.len(), near + bytes);
        assert!(open(&frame(&envelope, &sections)).is_ok());
    }
    // Write the last version in full although the difference from the previous version would fit into 16 bits. This is
    // invalid.
    let mut sections = sections_of(&envelope, &far(65_536));
    let version = SECTION_HEADER + PAGE + (6 + 4 + 4 + 3) + (6 + 4 + 2) + (6 + 4 + 4 + 5) + 6;
    assert_eq!(sections[version..version + 3], [8, 0, 1]);
    sections[version] = 7;
    assert_eq!(open(&frame(&envelope, &sections)), Err(DropReason::BadRecord));
    // An entry contains either its version or the difference from the previous version. This entry contains both.
    sections[version] = 8;
    sections[version - 2] = 1;
    assert_eq!(open(&frame(&envelope, &sections)), Err(DropReason::BadRecord));
}

#[test]
fn walks_cannot_start_at_the_end() {
    let [envelope, ..] = envelopes();
    let walk = |from| [Record::StateWalk { nonce: 1, cookie: 0, from, datagrams: 1 }];
    let opens = |from| open(&envelope.seal(&walk(from), MIN_MAX_DATAGRAM).0).is_ok();
    let end = StatePoint::END;
    assert!(opens(StatePoint::START) && opens(StatePoint { after: end.after - 1, ..end }) && !opens(end));
}
