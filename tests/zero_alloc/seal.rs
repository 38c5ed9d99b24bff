//! Tests that sealed nodes allocate no memory after their start, the C code of the cipher included as far as it uses the
//! allocator of the program.

use bruit::seal::{Cipher, Key, Keyring, Sealing};
use bruit::wire::MAX_MAX_DATAGRAM;
use bruit::{Input, Instant, Profile, Span};

use crate::common::allocations::counted;
use crate::common::bare::addr;
use crate::common::pair::joined_pair;
use crate::common::params::params;

#[test]
fn sealed_datagrams_allocate_nothing() {
    let _cores = crate::CORES.read();
    Cipher::ALL.iter().copied().for_each(check);
}

fn check(cipher: Cipher) {
    let key = Key::for_cipher(cipher, &core::array::from_fn(|i| i as u8)).expect("a key");
    let sealing = Sealing::new(Keyring::new([key]).expect("a key"));
    let params = params(Profile::Lan, 16);
    let params = params.with_sealing(sealing.clone()).expect("rumors are short enough");
    let mut pair = joined_pair(&params, 7, Instant::ZERO + Span::secs(1), |_| ());
    let (mut kept, mut kept_len, mut buf) = ([0; MAX_MAX_DATAGRAM], 0, [0; MAX_MAX_DATAGRAM]);
    let (spent, ()) = counted(|| {
        for _ in 0..1_000 {
            let now = pair.nodes.iter().filter_map(|node| node.poll_timeout()).min().expect("members probe");
            for from in [0, 1] {
                pair.nodes[from].handle_input(now, Input::Tick).expect("a tick");
            }
            while let Some((from, sent)) =
                (0..2).find_map(|from| Some((from, pair.nodes[from].poll_transmit(now, &mut buf)?)))
            {
                let to = &mut pair.nodes[1 - from];
                let mut give = |bytes: &[u8]| {
                    to.handle_input(now, Input::Datagram { from: addr(from), bytes }).expect("a datagram");
                };
                // The datagram itself, a forged one, and an old one.
                give(&buf[..sent.len]);
                buf[sent.len - 1] ^= 1;
                give(&buf[..sent.len]);
                give(&kept[..kept_len]);
                kept[..sent.len].copy_from_slice(&buf[..sent.len]);
                kept[sent.len - 1] ^= 1;
                kept_len = sent.len;
            }
        }
    });
    assert_eq!((spent.allocations, spent.returned), (0, 0), "{cipher:?}");
    let drops = pair.nodes[0].seal_drops();
    assert!(drops.named().filter(|(_, n)| *n > 100).count() >= 2, "{drops:?}");
    let (spent, ()) = counted(|| assert!(pair.nodes[0].set_sealing(pair.now, sealing.clone())));
    assert_eq!(spent.allocations, 0, "{cipher:?}");
}
