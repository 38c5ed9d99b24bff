//! The mistakes of a program with its own event loop.

use bruit::seal::Salt;
use bruit::wire::MIN_MAX_DATAGRAM;
use bruit::{BootId, Config, ConfigError, Instant, Node, Notice, Params, Span};

use super::{params, plain_params, sealing};
use crate::common::bare::addr;
use crate::common::params::identity;

fn node(params: Params, nth: usize) -> Result<Node, ConfigError> {
    let boot = BootId::from_u64(0x5d1f_0a9b_e3c4_7268 + nth as u64);
    Node::new(params, &identity(["anna", "berta"][nth], "pair", addr(nth), boot), 7, Instant::ZERO)
}

fn notices(node: &mut Node) -> Vec<Notice> {
    std::iter::from_fn(|| node.poll_notice()).collect()
}

#[test]
fn a_node_needs_a_key_or_the_choice_of_none() {
    let bare = Params::try_from(Config::default()).expect("the defaults agree");
    assert_eq!(node(bare.clone(), 0).map(drop), Err(ConfigError::NoKey));
    assert!(node(bare.clone().unsealed(), 0).is_ok());
    let both = bare.with_sealing(sealing(&[0])).expect("it fits").unsealed();
    assert!(node(both, 0).is_ok_and(|node| node.params().sealing().is_some()));
}

#[test]
fn a_forgotten_join_is_reported_once() {
    let mut idle = node(params(sealing(&[0])), 0).expect("valid");
    let due = idle.poll_timeout().expect("the loop must not sleep for ever");
    idle.tick(due - Span::millis(1));
    assert_eq!(notices(&mut idle), []);
    idle.tick(due);
    assert_eq!((notices(&mut idle), idle.poll_timeout()), (vec![Notice::JoinMissing], None));

    let mut founder = node(params(sealing(&[0])), 0).expect("valid");
    founder.join(Instant::ZERO, &[]).expect("a first join");
    founder.tick(due);
    assert_eq!(notices(&mut founder), []);
}

#[test]
fn a_forgotten_secret_is_reported_without_a_key() {
    for (secret, expected) in [(None, vec![Notice::SecretMissing]), (Some(1), vec![])] {
        let mut node = node(plain_params(), 0).expect("valid");
        if let Some(secret) = secret {
            node.set_secret(secret);
        }
        (0..2).for_each(|_| node.join(Instant::ZERO, &[]).expect("there is room"));
        assert_eq!(notices(&mut node), expected);
    }
}

/// The nodes send unsealed, so that their datagrams differ only in the cookie.
#[test]
fn the_seed_does_not_reveal_the_cookies_of_a_node_with_a_key() {
    let answer = |key: u8| {
        let keys = sealing(&[key]).accept_unsealed(true).send_unsealed(true);
        let [mut anna, mut berta] = [0, 1].map(|nth| node(params(keys.clone()), nth).expect("valid"));
        anna.join(Instant::ZERO, &[]).expect("a first join");
        berta.join(Instant::ZERO, &[addr(0)]).expect("a first join");
        let mut buf = [0; MIN_MAX_DATAGRAM];
        let hello = berta.poll_transmit(Instant::ZERO, &mut buf).expect("a hello");
        anna.receive(Instant::ZERO, addr(1), &buf[..hello.len]);
        let cookie = anna.poll_transmit(Instant::ZERO, &mut buf).expect("a cookie");
        buf[..cookie.len].to_vec()
    };
    assert!(answer(0) == answer(0) && answer(0) != answer(1));
}

/// Two copies of a process have the same boot id, counter and time.
#[test]
fn copies_with_other_salts_share_no_key_stream() {
    for key in [0, 1] {
        let [first, same, other] = [1, 1, 2].map(|salt| {
            let [mut anna, mut berta] = [0, 1].map(|nth| node(params(sealing(&[key])), nth).expect("valid"));
            anna.join(Instant::ZERO, &[]).expect("a first join");
            assert!(!berta.needs_salt());
            berta.join(Instant::ZERO, &[addr(0)]).expect("a first join");
            assert!(berta.needs_salt());
            berta.set_salt(Salt::from_u64(salt));
            let mut buf = [0; MIN_MAX_DATAGRAM];
            let hello = berta.poll_transmit(Instant::ZERO, &mut buf).expect("a hello");
            anna.receive(Instant::ZERO, addr(1), &buf[..hello.len]);
            assert_eq!(anna.counters().hellos_answered, 1);
            buf[44..hello.len].to_vec()
        });
        assert_eq!(first, same);
        assert!(first.chunks(8).zip(other.chunks(8)).all(|(a, b)| a != b), "key {key}");
    }
}

/// Up to version 5, a seal had no salt. Neither side can decrypt the other's version.
#[test]
fn a_node_of_an_older_version_is_reported_on_both_sides_of_a_join() {
    let older = [Notice::OtherProtocol { at: addr(1), version: 0 }];
    let mut buf = [0; MIN_MAX_DATAGRAM];
    let [mut seed, mut joiner] = [0, 1].map(|nth| node(params(sealing(&[0])), nth).expect("valid"));
    seed.join(Instant::ZERO, &[]).expect("a first join");
    joiner.join(Instant::ZERO, &[addr(0)]).expect("a first join");
    let hello = joiner.poll_transmit(Instant::ZERO, &mut buf).expect("a hello").len;
    seed.receive(Instant::ZERO, addr(1), &buf[..hello - 8]);
    assert_eq!((notices(&mut seed), seed.poll_transmit(Instant::ZERO, &mut buf)), (older.to_vec(), None));

    // An older seed cannot open the hello, and answers with a whois.
    buf[hello - 1] ^= 1;
    let damaged = buf;
    seed.receive(Instant::ZERO, addr(1), &damaged[..hello]);
    let whois = seed.poll_transmit(Instant::ZERO, &mut buf).expect("a whois").len;
    joiner.receive(Instant::ZERO, addr(0), &buf[..whois - 8]);
    assert_eq!(notices(&mut joiner), [Notice::OtherProtocol { at: addr(0), version: 0 }]);
}
