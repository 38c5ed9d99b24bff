//! Single values about a node, such as its phase and its address. The event loop stores them, and handles read them
//! without a lock and without its help.

use core::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use core::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};
use core::time::Duration;

use crate::config::SeenVoters;
use crate::events::Stranded;
use crate::net::error::SetAddrError;
use crate::net::lock_free::seqlock;
use crate::net::system::Calls;
use crate::net::system::address::reaches;
use crate::net::values::IoMode;
use crate::net::wakeups::doorbell::{Doorbell, Source, sleep_until};
use crate::node::Node;
use crate::seal::KeyId;
use crate::types::{Instant, Phase};
use crate::wire::usable;

/// The values that the event loop stores at the end of each round, so that handles can read them even while the loop
/// hangs. Each value is consistent in itself, but two values that are read together may be from different rounds.
#[derive(Debug, Default)]
pub(crate) struct Vitals {
    round_at: AtomicU64,
    fence_deadline: AtomicU64,
    pub voters: VoterCount,
    /// [`Node::stranded`]: `of` in the upper half, then `up`, and `counts_voters` in the lowest bit. 0 for `None`.
    stranded: AtomicU64,
    fingerprint: AtomicU64,
    state_fingerprint: AtomicU64,
    health: AtomicU32,
    /// Unlike the other values, the phase is also stored within a round, before an event is queued.
    phase: AtomicU8,
    phase_after_round: AtomicU8,
    is_ready: AtomicBool,
    knows_where_rumors_begin: AtomicBool,
    /// Whether calls about the shared keys need not wait for the node to get ready.
    is_past_getting_ready: AtomicBool,
    single: AtomicBool,
    /// The ids of the encryption key that the node has switched to by itself, and of the one that it lacks. 0 for none.
    adopted_key: AtomicU8,
    missing_key: AtomicU8,
}

const PHASES: [Phase; 5] = [Phase::Idle, Phase::Joining, Phase::Joined, Phase::Leaving, Phase::Left];

const _: () = {
    let mut code = 0;
    while code < PHASES.len() {
        assert!(PHASES[code] as usize == code, "phases are stored as their position in the list");
        code += 1;
    }
};

fn load_phase(stored: &AtomicU8) -> Phase {
    PHASES.get(usize::from(stored.load(Acquire))).copied().unwrap_or(Phase::Idle)
}

impl Vitals {
    pub(crate) fn store(&self, now: Instant, node: &Node, calls: Calls) {
        self.fingerprint.store(node.membership_fingerprint(), Relaxed);
        self.state_fingerprint.store(node.state_root(), Relaxed);
        self.health.store(node.health(), Relaxed);
        self.store_keys(node);
        self.store_phase(node.phase());
        self.phase_after_round.store(node.phase() as u8, Release);
        self.is_ready.store(node.is_ready() && node.knows_where_rumors_begin(), Release);
        self.knows_where_rumors_begin.store(node.knows_where_rumors_begin(), Release);
        self.single.store(!calls.are_batched(), Relaxed);
        self.fence_deadline.store(node.fence_deadline().as_nanos(), Relaxed);
        self.voters.store(node);
        self.store_stranded(node);
        self.round_at.store(now.as_nanos(), Release);
    }

    pub(crate) fn store_stranded(&self, node: &Node) {
        let word = |it: Stranded| u64::from(it.of) << 32 | u64::from(it.up) << 1 | u64::from(it.counts_voters);
        self.stranded.store(node.stranded().map_or(0, word), Relaxed);
    }

    pub(crate) fn stranded(&self) -> Option<Stranded> {
        let word = self.stranded.load(Relaxed);
        (word != 0).then_some(Stranded { up: word as u32 >> 1, of: (word >> 32) as u32, counts_voters: word & 1 == 1 })
    }

    pub(crate) fn store_keys(&self, node: &Node) {
        self.adopted_key.store(node.adopted_key().map_or(0, KeyId::get), Relaxed);
        self.missing_key.store(node.missing_key().map_or(0, KeyId::get), Relaxed);
    }

    pub(crate) fn adopted_key(&self) -> Option<KeyId> {
        KeyId::new(self.adopted_key.load(Relaxed))
    }

    pub(crate) fn missing_key(&self) -> Option<KeyId> {
        KeyId::new(self.missing_key.load(Relaxed))
    }

    pub(crate) fn store_phase(&self, phase: Phase) {
        self.phase.store(phase as u8, Release);
    }

    pub(crate) fn round_at(&self) -> Instant {
        Instant::from_nanos(self.round_at.load(Acquire))
    }

    pub(crate) fn fence_deadline(&self) -> Instant {
        Instant::from_nanos(self.fence_deadline.load(Relaxed))
    }

    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint.load(Relaxed)
    }

    pub(crate) fn state_fingerprint(&self) -> u64 {
        self.state_fingerprint.load(Relaxed)
    }

    pub(crate) fn health(&self) -> u32 {
        self.health.load(Relaxed)
    }

    pub(crate) fn phase(&self) -> Phase {
        load_phase(&self.phase)
    }

    /// Returns the phase at the end of the last round. The events of that round are queued, and its datagrams are sent.
    pub(crate) fn phase_after_round(&self) -> Phase {
        load_phase(&self.phase_after_round)
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready.load(Acquire)
    }

    pub(crate) fn knows_where_rumors_begin(&self) -> bool {
        self.knows_where_rumors_begin.load(Acquire)
    }

    /// Stores whether calls should still wait for the node to get ready. Before its first round they do, since it is about to join.
    pub(crate) fn store_getting_ready(&self, node: &Node) {
        self.is_past_getting_ready.store(!node.is_getting_ready(), Release);
    }

    pub(crate) fn is_getting_ready(&self) -> bool {
        !self.is_past_getting_ready.load(Acquire)
    }

    pub(crate) fn io(&self) -> IoMode {
        if self.single.load(Relaxed) { IoMode::Single } else { IoMode::Mmsg }
    }
}

/// The bits for each of the three numbers in a [`VoterCount`].
const BITS: u32 = 21;

const COUNT_MAX: u32 = (1 << BITS) - 1;

/// The node's latest count of the voters, in one word so that its numbers belong together. 0 stands for none.
#[derive(Debug, Default)]
pub(crate) struct VoterCount(AtomicU64);

impl VoterCount {
    pub(crate) fn store(&self, node: &Node) {
        if let Some(SeenVoters { declared, up, known }) = node.seen_voters() {
            let word =
                [declared, up, known].into_iter().fold(0, |word, n| (word << BITS) | u64::from(n.min(COUNT_MAX)));
            self.0.store(word, Relaxed);
        }
    }

    pub(crate) fn load(&self) -> Option<SeenVoters> {
        let word = self.0.load(Relaxed);
        let [declared, up, known] = [2, 1, 0].map(|nth| (word >> (nth * BITS)) as u32 & COUNT_MAX);
        (word != 0).then_some(SeenVoters { declared, up, known })
    }
}

/// The number of 64-bit words that an address takes: two for the IP address, and one for the port, the IPv4 flag and
/// the scope.
const WORDS: usize = 3;
const IS_V4: u64 = 1 << 16;

/// The address that this node advertises to other nodes at present.
#[derive(Debug)]
pub(crate) struct Advertised {
    version: AtomicU64,
    words: [AtomicU64; WORDS],
}

impl Advertised {
    pub(crate) fn new(addr: SocketAddr) -> Self {
        let advertised = Self { version: AtomicU64::new(0), words: Default::default() };
        advertised.set(addr);
        advertised
    }

    /// Sets the address. Only the event loop may call this: there must be one writer.
    pub(crate) fn set(&self, addr: SocketAddr) {
        let (ip, scope) = match addr {
            SocketAddr::V4(v4) => (v4.ip().to_ipv6_mapped(), 0),
            SocketAddr::V6(v6) => (*v6.ip(), v6.scope_id()),
        };
        let ip = u128::from(ip);
        let rest = u64::from(addr.port()) | if addr.is_ipv4() { IS_V4 } else { 0 } | u64::from(scope) << 32;
        seqlock::begin(&self.version);
        seqlock::store(&self.words, &[(ip >> 64) as u64, ip as u64, rest]);
        seqlock::end(&self.version);
    }

    pub(crate) fn get(&self) -> SocketAddr {
        let mut words = [0; WORDS];
        seqlock::read(&self.version, || seqlock::load(&self.words, &mut words));
        let [high, low, rest] = words;
        let (ip, port) = (Ipv6Addr::from(u128::from(high) << 64 | u128::from(low)), rest as u16);
        match ip.to_ipv4_mapped() {
            Some(v4) if rest & IS_V4 != 0 => SocketAddr::new(IpAddr::V4(v4), port),
            Some(_) | None => SocketAddrV6::new(ip, port, 0, (rest >> 32) as u32).into(),
        }
    }
}

/// Checks whether other nodes can send to `addr`, and whether these datagrams can arrive at a socket that is bound to
/// `bind`.
pub(crate) fn check(addr: SocketAddr, bind: SocketAddr) -> Result<(), SetAddrError> {
    usable(addr).ok_or(SetAddrError::Unusable(addr))?;
    if reaches(bind, addr) { Ok(()) } else { Err(SetAddrError::FamiliesDiffer { bind, advertised: addr }) }
}

/// The last value of [`Node::kept_writes`](crate::Node::kept_writes).
#[derive(Debug, Default)]
pub(crate) struct KeptWrites {
    number: AtomicU64,
    doorbell: Doorbell,
}

impl KeptWrites {
    /// Publishes the number. Only the event loop calls this.
    pub(crate) fn publish(&self, number: u64) {
        if self.number.load(Relaxed) != number {
            self.number.store(number, Release);
            self.doorbell.notify_all();
        }
    }

    /// Waits until the number has reached `wanted`, but not longer than `timeout`. Returns whether it has.
    pub(crate) fn wait(&self, wanted: u64, timeout: Duration) -> bool {
        sleep_until([self], timeout, || (self.number.load(Acquire) >= wanted).then_some(())).is_some()
    }
}

impl Source for KeptWrites {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    /// Each change wakes all threads, so none has to pass a notification on.
    fn is_ready(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn get_returns_the_latest_address() {
        let advertised = Advertised::new(at("10.0.0.1:4100"));
        for text in ["10.0.0.2:1", "[2001:db8::7]:65535", "[fe80::1%3]:9", "[::ffff:10.0.0.3]:2", "10.0.0.1:4100"] {
            advertised.set(at(text));
            assert_eq!(advertised.get(), at(text));
        }
    }

    #[test]
    fn unusable_addresses_are_refused() {
        let (v4, v6, mapped) = (at("0.0.0.0:4100"), at("[::]:4100"), at("[::ffff:10.0.0.1]:4100"));
        for (addr, bind, refused) in [
            ("10.0.0.1:4100", v4, None),
            ("10.0.0.1:4100", v6, None),
            ("[2001:db8::7]:4100", v6, None),
            ("[::ffff:10.0.0.1]:4100", v4, None),
            ("10.0.0.1:4100", mapped, None),
            (
                "[2001:db8::7]:4100",
                mapped,
                Some(SetAddrError::FamiliesDiffer { bind: mapped, advertised: at("[2001:db8::7]:4100") }),
            ),
            ("0.0.0.0:4100", v4, Some(SetAddrError::Unusable(v4))),
            ("10.0.0.1:0", v4, Some(SetAddrError::Unusable(at("10.0.0.1:0")))),
            (
                "[2001:db8::7]:4100",
                v4,
                Some(SetAddrError::FamiliesDiffer { bind: v4, advertised: at("[2001:db8::7]:4100") }),
            ),
        ] {
            assert_eq!(check(at(addr), bind).err(), refused, "{addr} at {bind}");
        }
    }
}
