//! Reads datagrams to their last record, as a node does for each datagram of a known member.

use std::hint::black_box;

use bruit::internals::wire::{Binding, Datagram, Section};

/// Checks and reads a datagram. Returns the number of its records, such as claims.
pub fn read(bytes: &[u8], binding: &Binding) -> usize {
    let datagram = Datagram::parse(black_box(bytes)).expect("a whole header");
    let mut records = 0;
    for section in datagram.open(binding).expect("a whole datagram") {
        match section {
            Section::Claims(claims) => {
                for claim in claims {
                    black_box(claim.get());
                    records += 1;
                }
            }
            Section::Profiles(profiles) => {
                for profile in profiles {
                    black_box(profile);
                    records += 1;
                }
            }
            Section::Ping(ping) => {
                black_box(ping.nonce);
                records += 1;
            }
            other => panic!("no such section in the benchmarks: {other:?}"),
        }
    }
    records
}
