//! Tests of sealing: what strangers can do to a sealed cluster, and how a running cluster begins to seal, changes its
//! keys and stops.

mod away;
mod golden;
mod long_rumors;
mod own_loop;
mod replays;
mod rollout;
mod secrets;
mod strangers;

use core::net::SocketAddr;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::LazyLock;

use bruit::seal::{Cipher, Key, Keyring, Sealing};
use bruit::{Config, Limits, Params};
use bruit_sim::{Fate, World};

use crate::common::params::params_with;

/// Returns one of several keys, all with different ids. They are for both ciphers in turn.
pub fn key(nth: u8) -> Key {
    static KEYS: LazyLock<Vec<Key>> = LazyLock::new(distinct_keys);
    KEYS[usize::from(nth)].clone()
}

fn distinct_keys() -> Vec<Key> {
    let ciphers = [Cipher::Aegis128L, Cipher::Aes256Gcm];
    let keys = (0..=u8::MAX).map(|n| {
        let cipher = ciphers[usize::from(n % 2)];
        Key::for_cipher(cipher, &core::array::from_fn(|i| n.wrapping_mul(31) ^ i as u8)).expect("both are there")
    });
    let mut distinct: Vec<Key> = Vec::new();
    for key in keys {
        if distinct.iter().all(|other| other.id() != key.id()) {
            distinct.push(key);
        }
    }
    distinct
}

/// Returns the settings of a node with these keys that seals and demands seals.
pub fn sealing(keys: &[u8]) -> Sealing {
    Sealing::new(Keyring::new(keys.iter().map(|nth| key(*nth))).expect("one to four keys"))
}

/// Returns the parameters of a node without keys.
pub fn plain_params() -> Params {
    params_with(&Config::default(), &Limits::for_members(16))
}

/// Returns the parameters of a node with keys.
pub fn params(sealing: Sealing) -> Params {
    plain_params().with_sealing(sealing).expect("rumors are short enough")
}

/// A datagram that an attacker has seen.
pub struct Recorded {
    /// The address of the sender.
    pub from: SocketAddr,
    /// The address of the receiver.
    pub to: SocketAddr,
    /// The UDP payload.
    pub bytes: Vec<u8>,
}

/// Returns a list that gets every datagram that a node sends from now on.
pub fn record_all(world: &mut World) -> Rc<RefCell<Vec<Recorded>>> {
    let recorded = Rc::new(RefCell::new(Vec::new()));
    let list = Rc::clone(&recorded);
    world.meddle(Some(Box::new(move |sent| {
        list.borrow_mut().push(Recorded { from: sent.from_addr, to: sent.to_addr, bytes: sent.bytes.to_vec() });
        Fate::Pass
    })));
    recorded
}
