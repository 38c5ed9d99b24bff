//! Remembers how many event loops the peers have.

use crate::types::BootId;

/// The number of peers that are remembered. A node forwards rumors to fewer peers than this.
const PEERS: usize = 128;

/// The peers that have said how many event loops they have.
///
/// This is a direct-mapped cache, indexed by boot id. After a collision, rumors for the displaced peer go to its first
/// event loop, which passes them on and announces the number of loops again.
#[derive(Debug)]
pub struct PeerLoops {
    peers: [(BootId, u8); PEERS],
}

impl PeerLoops {
    /// Creates an empty list: all peers count as having one event loop.
    pub const fn new() -> Self {
        Self { peers: [(BootId::from_u64(0), 1); PEERS] }
    }

    /// Notes how many event loops an instance of a peer has.
    pub fn note(&mut self, boot: BootId, loops: u8) {
        self.peers[boot.as_u64() as usize % PEERS] = (boot, loops);
    }

    /// Returns the number of event loops of a peer, as far as it is known.
    pub fn get(&self, boot: BootId) -> u8 {
        let (peer, loops) = self.peers[boot.as_u64() as usize % PEERS];
        if peer == boot { loops } else { 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_peer_may_replace_an_earlier_one() {
        let [a, b, c] = [5, 5 + PEERS as u64, 6].map(BootId::from_u64);
        let mut loops = PeerLoops::new();
        loops.note(a, 1);
        loops.note(a, 4);
        loops.note(c, 2);
        assert_eq!((loops.get(a), loops.get(b), loops.get(c)), (4, 1, 2));
        loops.note(b, 3);
        assert_eq!((loops.get(a), loops.get(b), loops.get(c)), (1, 3, 2));
    }
}
