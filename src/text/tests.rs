//! Tests that texts are read back as the values that were printed, and that wrong texts are refused.

use core::fmt;
use core::str::FromStr;

use super::events::Severity;
use super::values::NameError;
use crate::config::{Rule, RumorStart, Sends};
use crate::events::Key;
use crate::proposals::ProposalOutcome;
use crate::rumors::Order;
use crate::seal::{Cipher, KeyId, SealDrop};
use crate::state::Stamp;
use crate::types::{BootId, Class, ClusterKey, Incarnation, NAME_MAX, Name, NodeId, Phase, RumorId, Span, Topic};
use crate::wire::KEY_MAX;

/// Checks that `value` is printed as `text`, and that reading `text` returns `value` again.
fn returns<T: fmt::Display + FromStr<Err: fmt::Debug> + PartialEq + fmt::Debug>(value: T, text: &str) {
    assert_eq!(value.to_string(), text);
    assert_eq!(text.parse::<T>().expect(text), value);
}

#[test]
fn texts_are_read_back() {
    returns(Name::new("web-1").expect("a name"), "web-1");
    returns(NodeId::from_u64(0x1f), "000000000000001f");
    returns(BootId::from_u64(u64::MAX), "ffffffffffffffff");
    returns(Topic::from_u64(1), "0000000000000001");
    returns(Incarnation::new(3, 1), "3.1");
    returns(RumorId { origin: NodeId::from_u64(2), boot: 0x5eed, sequence: 17 }, "0000000000000002.00005eed.17");
    returns(Stamp { owner: NodeId::from_u64(2), life: 1, version: 17 }, "0000000000000002.1.17");
    returns(Class::Urgent, "urgent");
    returns(Phase::Joined, "joined");
    returns(Order::Origin, "origin");
    returns(ClusterKey::from_u64(0x1f), "000000000000001f");
    returns(KeyId::new(0x0a).expect("not 0"), "0a");
    returns(Severity::Warn, "warn");
    returns(Cipher::Aes256Gcm, "aes-256-gcm");
    returns(SealDrop::Forged, "seal_forged");
    returns(ProposalOutcome::GivenUp, "given_up");
    let spans = [(0, "0ns"), (1, "1ns"), (40_000, "40µs"), (1_500_000_000, "1.5s"), (1_000_000_001, "1.000000001s")];
    for (nanos, text) in spans {
        returns(Span::nanos(nanos), text);
    }
}

#[test]
fn errors_show_the_text_and_the_form() {
    let error = "fast".parse::<Class>().expect_err("no class");
    assert_eq!(error.to_string(), r#""fast" is no class; write urgent or normal or bulk"#);
    let advice = "write 16 hexadecimal digits, or call Topic::new to get the topic with this name";
    let error = "prices".parse::<Topic>().expect_err("a name, and no number");
    assert_eq!(error.to_string(), format!(r#""prices" is no hash of a topic; {advice}"#));
    let cases = [
        (String::new(), NameError::Empty),
        ("x".repeat(65), NameError::TooLong { got: 65, max: NAME_MAX }),
        ("a\nb".to_owned(), NameError::ControlCharacter { found: '\n', at: 1 }),
    ];
    for (text, error) in cases {
        assert_eq!(text.parse::<Name>(), Err(error));
    }
}

#[test]
fn almost_right_texts_are_refused() {
    for text in ["", "1f", "+00000000000001f", "000000000000001g", "0000000000000001f"] {
        assert!(text.parse::<NodeId>().is_err(), "{text}");
    }
    for text in ["3", "3.", "+3.0", "3.0.1", "4294967296.0"] {
        assert!(text.parse::<Incarnation>().is_err(), "{text}");
    }
    for text in ["5", "s", "1.5ns", "-1s", "1.s", "1.0000000001s", "99999999999999s", "1 s"] {
        assert!(text.parse::<Span>().is_err(), "{text}");
    }
    assert!("0000000000000002.5eed.17".parse::<RumorId>().is_err(), "the boot id has eight digits");
}

#[test]
fn settings_are_read_back() {
    returns(Sends::Derived, "derived");
    returns(Sends::Endless, "endless");
    returns(Sends::Times(7), "7");
    returns(Rule { feedback: false, coin: false, k: 6 }, "blind-counter-6");
    returns(Rule { feedback: true, coin: false, k: 2 }, "feedback-counter-2");
    returns(Rule { feedback: false, coin: true, k: 1 }, "blind-coin-1");
    returns(RumorStart::Retained, "retained");
    for text in ["", "blind-coin", "coin-blind-1", "blind-coin-1-1", "blind-coin--1"] {
        assert!(text.parse::<Rule>().is_err(), "{text}");
    }
    for (text, seconds) in [("10min", 600), ("10m", 600), ("1.5h", 5_400), ("365d", 31_536_000)] {
        assert_eq!(text.parse(), Ok(Span::secs(seconds)), "{text}");
    }
}

#[test]
fn every_byte_of_a_key_is_read_back() {
    for byte in 0..=u8::MAX {
        let key = Key::new(&[b'\\', byte, b'x']).expect("short");
        assert_eq!(key.to_string().parse(), Ok(key));
    }
    returns(Key::new(&[0xff; KEY_MAX]).expect("just short enough"), &r"\xff".repeat(KEY_MAX));
    assert_eq!("größe".parse().ok(), Key::new("größe".as_bytes()));
    for text in [r"a\", r"\x", r"\xf", r"\xfö", r"\x+f", r"\ö", r"\q", &"k".repeat(KEY_MAX + 1)] {
        assert!(text.parse::<Key>().is_err(), "{text}");
    }
}

#[test]
fn the_error_for_a_key_id_shows_no_key() {
    assert_eq!("00".parse::<KeyId>().expect_err("it stands for no key").got(), "00");
    assert_eq!("5e".repeat(32).parse::<KeyId>().expect_err("a whole key").got(), "…");
}
