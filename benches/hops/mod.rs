//! The players of the bench `hop`: pairs that send a message back and forth.

pub mod game;
pub mod own_loop;
pub mod threads;

use std::net::{Ipv4Addr, SocketAddr};

use bruit::{Config, Limits, Params, Profile, RumorStart, Topic};

/// The length of a message in bytes.
const LEN: usize = 64;
/// An address of the loopback interface, with any free port.
const LOOPBACK: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// The highest number of messages that wait in a queue between two threads.
const QUEUE: usize = 256;

/// Writes the number of a round trip into a message.
fn message(number: u64) -> [u8; LEN] {
    let mut message = [0; LEN];
    message[..8].copy_from_slice(&number.to_le_bytes());
    message
}

/// Reads the number of the round trip.
fn number(message: &[u8]) -> u64 {
    u64::from_le_bytes(*message.first_chunk().expect("a message has a number"))
}

fn topic() -> Topic {
    Topic::new("hop")
}

/// Returns parameters whose limits are higher than what a machine can send, as `bruit load` has them. Probes are as
/// rare as in a WAN, since criterion keeps one side of a pair from running while it evaluates its samples.
fn params() -> Params {
    let limits = Limits { rumors: 65_536, rumor_bytes: 16 << 20, rumor_window: 65_536, ..Limits::for_members(2) };
    let config = Config {
        datagrams_per_second: 1_000_000,
        bytes_per_second: 1_000_000_000,
        rumor_start: RumorStart::Retained,
        ..Config::new(Profile::Wan)
    };
    Params::new(&config, &limits).expect("valid settings").unsealed()
}
