//! Tries to reach dead members, forgotten members and seeds, in turn. The attempts never end, so that partitions heal
//! (rule R17 in `docs/rules.md`). Their rate is low and does not depend on the size of the cluster.
//!
//! The members that went down last also get [greetings](super::greetings). A seed that restarts and founds a cluster
//! relies on this: it gets several hellos a second, however long it has been away.

use crate::types::{Rng, Span};

/// The reconnection interval is multiplied by this while no node is missing, or the member table is full.
const IDLE_FACTOR: u32 = 8;

/// The kinds of missing nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lost {
    /// A dead member, but none that has left. It gets a ping with the claim that it is dead, so that it can refute. If
    /// it has restarted, it ignores the ping, which is for its former instance. So it gets a hello too.
    Dead,
    /// A forgotten member. It gets a hello at its last address.
    Forgotten,
    /// A seed whose address is not that of a member that is up. It gets a hello.
    Seed,
}

/// The turns of the attempts to reach missing nodes. One attempt at a time is enough, even in large clusters. As soon as
/// one reaches the other half of a partitioned cluster, the two halves exchange their member lists.
#[derive(Debug, Default)]
pub(crate) struct Reconnect {
    attempts: u32,
}

impl Reconnect {
    /// Begins an attempt. Returns the kinds of nodes in the order in which it looks for one to reach.
    pub(super) fn next_order(&mut self) -> [Lost; 3] {
        self.attempts = self.attempts.wrapping_add(1);
        let mut order = [Lost::Dead, Lost::Forgotten, Lost::Seed];
        order.rotate_left(self.attempts as usize % 3);
        order
    }

    /// Returns the time until the next attempt. It is long unless a node is missing for which the table has room
    /// (`is_useful`). When a member goes down, the timer is moved forward.
    pub(super) fn pause(rng: &mut Rng, interval: Span, is_useful: bool) -> Span {
        let jitter = interval.permille(u64::from(rng.below(100)));
        if is_useful { interval + jitter } else { interval * IDLE_FACTOR + jitter }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_comes_first_in_turn() {
        let mut reconnect = Reconnect::default();
        assert_eq!(
            [(); 4].map(|()| reconnect.next_order()[0]),
            [Lost::Forgotten, Lost::Seed, Lost::Dead, Lost::Forgotten]
        );
    }

    #[test]
    fn useless_attempts_are_rare() {
        for (is_useful, ms) in [(true, 1_000..1_100), (false, 8_000..8_100)] {
            assert!(ms.contains(&Reconnect::pause(&mut Rng::from_seed(1), Span::secs(1), is_useful).as_millis()));
        }
    }
}
