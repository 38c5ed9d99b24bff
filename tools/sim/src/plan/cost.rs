//! Computes the cost of a cluster: datagrams, bytes and memory, from the sizes of the wire format and of the node
//! itself.
//!
//! Bytes are UDP payload. The IP and UDP headers of each datagram (28 bytes with IPv4, 48 with IPv6) are not included;
//! callers add [`IPV4_UDP`].

use core::time::Duration;

use bruit::Node;
use bruit::internals::wire::{
    BUCKETS, OVERHEAD, OVERHEAD_INTRO, RawAck, RawClaim, RawListing, RawNack, RawPing, RawPingRequest, RawProfile,
    RawSums, RawWant, SECTION_HEADER,
};
use libm::expm1;

use super::detection::Detection;
use super::error::{PlanError, within};
use super::model::Model;
use super::probe::Probe;

/// The bytes that IPv4 and UDP headers add to each datagram.
pub const IPV4_UDP: u32 = 28;
/// The assumed length of the text in a member's profile (name, zone, tags), in bytes.
const PROFILE_TEXT: usize = 32;

/// An amount of traffic, in datagrams and bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Traffic {
    /// The number of datagrams.
    pub datagrams: f64,
    /// The UDP payload of all these datagrams, in bytes.
    pub bytes: f64,
}

impl Traffic {
    fn add(&mut self, datagrams: f64, bytes: usize) {
        self.datagrams += datagrams;
        self.bytes += datagrams * bytes as f64;
    }

    /// Returns the sum of both amounts.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { datagrams: self.datagrams + other.datagrams, bytes: self.bytes + other.bytes }
    }

    /// Returns by how much this amount exceeds another, separately for datagrams and bytes; 0 where it does not.
    fn excess_over(self, other: Self) -> Self {
        Self { datagrams: (self.datagrams - other.datagrams).max(0.0), bytes: (self.bytes - other.bytes).max(0.0) }
    }

    /// Returns `n` times this amount.
    #[must_use]
    pub fn times(self, n: f64) -> Self {
        Self { datagrams: self.datagrams * n, bytes: self.bytes * n }
    }
}

/// Returns the size of a datagram with one section that holds `content` bytes.
const fn datagram_len(content: usize) -> usize {
    OVERHEAD + SECTION_HEADER + content
}

/// The traffic that each member sends.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rates {
    /// The traffic per second while nothing happens: probes, and the requests for updates if the mode pulls.
    pub quiet: Traffic,
    /// The traffic per second of gossip rounds while updates are waiting to be sent. It comes in addition to `quiet`.
    pub rounds: Traffic,
    /// The traffic that each member sends for one update in total, not per second.
    pub piece: Traffic,
    /// The average traffic per second for all updates, at the expected number of updates per second.
    pub news: Traffic,
}

impl Rates {
    /// Computes the traffic of a cluster. `detection` describes its probes. `model` describes how updates of `payload`
    /// bytes spread, in gossip rounds that are `interval` apart.
    #[must_use]
    pub fn of(model: &Model, detection: &Detection, interval: Duration, payload: u32, news_per_second: f64) -> Self {
        let max_datagram = detection.watch().config.max_datagram;
        let rounds_per_second = 1.0 / interval.as_secs_f64();
        let piece = one_piece(model, detection.sends(), payload, max_datagram);
        let calls_per_second = f64::from(model.scenario().fanout) * rounds_per_second;
        Self {
            quiet: quiet(detection).plus(one_poll(model).times(rounds_per_second)),
            rounds: one_round(model, payload, max_datagram).times(rounds_per_second),
            piece,
            news: news(piece, news_per_second, calls_per_second, max_datagram),
        }
    }
}

/// Returns the traffic of probes and their answers that each member sends per second. Lost datagrams are taken into
/// account, since they lead to more pings.
#[must_use]
pub fn quiet(detection: &Detection) -> Traffic {
    one_probe(detection.probe()).times(detection.watch().probes_per_second())
}

/// Returns the traffic that one probe of a living member causes at all nodes together: the prober, its target and the
/// helpers. On average each member probes as often as it is probed, so this is also the traffic that each member sends
/// per probe that it begins.
#[must_use]
pub fn one_probe(probe: &Probe) -> Traffic {
    let sent = probe.sent;
    let mut all = Traffic::default();
    all.add(sent.pings, datagram_len(size_of::<RawPing>()));
    all.add(sent.acks, datagram_len(size_of::<RawAck>()));
    all.add(sent.requests, datagram_len(size_of::<RawPingRequest>()));
    all.add(sent.nacks, datagram_len(size_of::<RawNack>()));
    all
}

/// Returns the traffic that each living node sends per round while there are no updates. A node that pulls sends
/// requests for updates in every round. In push mode the result is 0.
#[must_use]
pub fn one_poll(model: &Model) -> Traffic {
    let scenario = model.scenario();
    let calls = if scenario.mode.pulls() { f64::from(scenario.fanout) } else { 0.0 };
    request().times(calls)
}

/// Returns the traffic that each living node sends per round while an update is spreading, in addition to that of
/// [`one_poll`]. Nodes send it only for a limited number of rounds. [`one_piece`] returns the total for one update.
///
/// A push sends the update, in as many datagrams as it needs. A pull sends a request, which may be answered with the
/// update. For push, the result assumes that all nodes are informed and push. For pull and push-pull, it assumes that
/// half of the nodes are informed.
#[must_use]
pub fn one_round(model: &Model, update_bytes: u32, max_datagram: u32) -> Traffic {
    let scenario = model.scenario();
    let calls = f64::from(scenario.fanout);
    let push = Pages::of(update_bytes, max_datagram).traffic();
    // A pull is answered if the request arrives at a living node that is informed.
    let living_share = f64::from(model.living()) / f64::from(scenario.nodes);
    let pull = request().plus(push.times(0.5 * model.push_success() * living_share));
    let all = match (scenario.mode.pushes(), scenario.mode.pulls()) {
        (true, false) => push.times(calls),
        (true, true) => push.times(0.5 * calls).plus(pull.times(0.5 * calls)),
        (false, true) => pull.times(0.5 * calls),
        (false, false) => Traffic::default(),
    };
    all.excess_over(one_poll(model))
}

/// Returns the traffic that each living node sends in total for one update, if each node pushes it `sends` times.
/// Requests for updates are not included, because nodes send them even without updates; [`one_poll`] returns their
/// traffic.
///
/// Fanout and gossip interval do not change the total: they only decide how soon it is sent. In a mode that pulls, the
/// requests of each node are answered with the update until one of these answers arrives.
#[must_use]
pub fn one_piece(model: &Model, sends: u32, update_bytes: u32, max_datagram: u32) -> Traffic {
    let mode = model.scenario().mode;
    let pushes = if mode.pushes() { f64::from(sends) } else { 0.0 };
    let answers = if mode.pulls() { 1.0 / model.push_success() } else { 0.0 };
    Pages::of(update_bytes, max_datagram).traffic().times(pushes + answers)
}

/// Returns what each node sends per second if the cluster has `per_second` new updates per second. `piece` is the
/// traffic of one update. While a node has updates to send, it makes `calls_per_second` calls per second, each to one
/// peer. Updates that wait at the same time share datagrams.
///
/// The number of updates that are waiting when a call is made has a Poisson distribution. If its mean is m, a call has
/// something to send with probability 1 - e^(-m).
#[must_use]
pub fn news(piece: Traffic, per_second: f64, calls_per_second: f64, max_datagram: u32) -> Traffic {
    let room = f64::from(max_datagram) - datagram_len(0) as f64;
    let unshared = piece.times(per_second);
    let content = unshared.bytes - unshared.datagrams * datagram_len(0) as f64;
    let waiting = unshared.datagrams / calls_per_second;
    let datagrams = (calls_per_second * -expm1(-waiting)).max(content / room);
    Traffic { datagrams, bytes: content + datagrams * datagram_len(0) as f64 }
}

/// Returns the traffic of one request for updates to one peer.
fn request() -> Traffic {
    Traffic { datagrams: 1.0, bytes: datagram_len(size_of::<RawPing>()) as f64 }
}

/// An update that is split into datagrams, each of which can be used without the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pages {
    /// The number of datagrams.
    pub datagrams: u32,
    update_bytes: u32,
}

impl Pages {
    /// Splits an update into datagrams of at most `max_datagram` bytes. There is always at least one.
    #[must_use]
    pub fn of(update_bytes: u32, max_datagram: u32) -> Self {
        let room = max_datagram.saturating_sub(datagram_len(0) as u32).max(1);
        Self { datagrams: update_bytes.div_ceil(room).max(1), update_bytes }
    }

    /// Returns the UDP payload of all datagrams, in bytes.
    #[must_use]
    pub fn bytes(&self) -> f64 {
        f64::from(self.update_bytes) + f64::from(self.datagrams) * datagram_len(0) as f64
    }

    fn traffic(&self) -> Traffic {
        Traffic { datagrams: f64::from(self.datagrams), bytes: self.bytes() }
    }
}

/// The largest payload of a UDP datagram over IPv4, in bytes.
pub const UDP_MAX: u32 = 65_507;

/// The cost of a UDP datagram that may be larger than the MTU. IP then splits it into fragments. If one fragment is
/// lost, the whole datagram is lost.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Fragmented {
    /// The number of fragments.
    pub fragments: u32,
    /// The chance that the datagram is lost.
    pub lost: f64,
    /// The bytes of all fragments, including the IPv4 and UDP headers.
    pub bytes: u32,
}

impl Fragmented {
    /// Computes the cost of a payload on a path with this MTU, in bytes. `loss` is the share of frames that is lost.
    ///
    /// # Errors
    /// If the payload is 0 or above 65,507 bytes, the most that UDP over IPv4 carries; if the MTU is below the
    /// 68 bytes of RFC 791 or above 65,535; or if `loss` is not between 0 and 1.
    pub fn of(payload: u32, mtu: u32, loss: f64) -> Result<Self, PlanError> {
        const IP: u32 = 20;
        const UDP: u32 = 8;
        within("payload", f64::from(payload), 1.0, f64::from(UDP_MAX))?;
        within("mtu", f64::from(mtu), 68.0, 65_535.0)?;
        within("loss", loss, 0.0, 1.0)?;
        // The payload of every fragment but the last is a multiple of 8 bytes.
        let (room, last_room) = ((mtu - IP) / 8 * 8, mtu - IP);
        let fragments = 1 + (payload + UDP).saturating_sub(last_room).div_ceil(room);
        let lost = 1.0 - (1.0 - loss).powi(fragments as i32);
        Ok(Self { fragments, lost, bytes: payload + UDP + fragments * IP })
    }
}

/// Returns the traffic, of both nodes together, that repairs one difference between two membership tables.
///
/// Two nodes notice a difference without extra datagrams, because every header contains a fingerprint of the table. To
/// repair it, they exchange four things: the fingerprints of all buckets (ranges of the id space), the listing of the
/// bucket that differs, the request for one profile, and the profile.
#[must_use]
pub fn one_repair(members: u32, max_datagram: u32) -> Traffic {
    let members_in_bucket = members.div_ceil(BUCKETS as u32);
    let listing_header = size_of::<RawListing>();
    let room = (max_datagram as usize - OVERHEAD_INTRO - SECTION_HEADER - listing_header) / size_of::<RawClaim>();
    let listings = members_in_bucket.div_ceil(room as u32);
    let mut all = Traffic::default();
    all.add(1.0, datagram_len(size_of::<RawSums>()));
    all.add(f64::from(listings), datagram_len(listing_header));
    all.bytes += f64::from(members_in_bucket) * size_of::<RawClaim>() as f64;
    all.add(1.0, datagram_len(size_of::<RawWant>()));
    all.add(1.0, datagram_len(size_of::<RawProfile>() + PROFILE_TEXT));
    all
}

/// Returns the size of a list of all members, in bytes. Without fingerprints, two nodes whose member tables differ
/// would have to send such a list to find the difference.
#[must_use]
pub fn full_listing(members: u32) -> f64 {
    f64::from(members) * size_of::<RawClaim>() as f64
}

/// Returns how many claims (updates about one member each) fit into one datagram.
#[must_use]
pub const fn claims_per_datagram(max_datagram: u32) -> u32 {
    let room = (max_datagram as usize).saturating_sub(datagram_len(0)) / size_of::<RawClaim>();
    room as u32
}

/// Returns the memory that a node of this cluster allocates at start, in bytes. The node never allocates more later.
#[must_use]
pub fn memory_bytes(detection: &Detection) -> u64 {
    Node::memory_bytes(detection.params()) as u64
}

#[cfg(test)]
mod tests {
    use bruit::internals::wire::Mode;

    use super::*;
    use crate::plan::model::Scenario;

    #[test]
    fn fragments_and_pages_are_counted() {
        let whole = Fragmented::of(10_000, 1_500, 0.01).expect("makes sense");
        assert_eq!((whole.fragments, whole.bytes), (7, 10_148));
        assert!((whole.lost - (1.0 - 0.99_f64.powi(7))).abs() < 1e-12);
        assert_eq!(Pages::of(10_000, 1_200).datagrams, 9);
        // With the UDP header, the payload has 2,516 bytes. Each of two frames has room for 1,260. The first fragment
        // takes 1,256 bytes, a multiple of 8, and the second takes the rest.
        assert_eq!(Fragmented::of(2_508, 1_280, 0.0).expect("makes sense").fragments, 2);
        // A payload that fits into one frame is not split; one more byte needs two fragments.
        let pieces = |payload| Fragmented::of(payload, 1_500, 0.0).expect("makes sense").fragments;
        assert_eq!((pieces(1_472), pieces(1_473)), (1, 2));
        assert!(Fragmented::of(70_000, 1_500, 0.0).is_err() && Fragmented::of(100, 20, 0.0).is_err());
    }

    fn model(mode: Mode) -> Model {
        Model::try_from(Scenario { nodes: 1_000, mode, fanout: 4, loss: 0.0, dead: 0.0 }).expect("makes sense")
    }

    #[test]
    fn frequent_updates_share_datagrams() {
        let piece = one_piece(&model(Mode::Push), 16, 24, 1_200);
        assert_eq!(piece, Traffic { datagrams: 16.0, bytes: 16.0 * 72.0 });
        let rare = news(piece, 1e-4, 40.0, 1_200);
        assert!((rare.bytes / (1e-4 * piece.bytes) - 1.0).abs() < 1e-3, "{rare:?}");
        assert_eq!(news(piece, 0.0, 40.0, 1_200), Traffic::default());
        // Each update is sent 16 times, and a node contacts a peer 40 times per second. So at 100 updates per second,
        // each datagram contains 40 updates. At 10,000 updates per second, one datagram per contact is not enough.
        let many = news(piece, 100.0, 40.0, 1_200);
        assert!(
            (many.datagrams - 40.0).abs() < 1e-6 && (many.bytes - (1_600.0 * 24.0 + 40.0 * 48.0)).abs() < 1e-3,
            "{many:?}"
        );
        let flood = news(piece, 10_000.0, 40.0, 1_200);
        assert!((flood.datagrams - 160_000.0 * 24.0 / 1_152.0).abs() < 1e-6, "{flood:?}");
    }

    #[test]
    fn only_pulling_costs_traffic_without_updates() {
        assert_eq!(one_poll(&model(Mode::Push)), Traffic::default());
        for mode in [Mode::Pull, Mode::PushPull] {
            assert_eq!(one_poll(&model(mode)), Traffic { datagrams: 4.0, bytes: 4.0 * 52.0 });
        }
        assert_eq!(one_piece(&model(Mode::Pull), 16, 24, 1_200), Traffic { datagrams: 1.0, bytes: 72.0 });
        // The result is the difference from a round without updates. It is 0 for pull, although informed nodes send
        // answers, because they also stop sending requests, which saves more.
        assert_eq!(one_round(&model(Mode::Push), 24, 1_200), Traffic { datagrams: 4.0, bytes: 288.0 });
        assert_eq!(one_round(&model(Mode::Pull), 24, 1_200), Traffic::default());
        assert!((one_round(&model(Mode::PushPull), 24, 1_200).bytes - (4.0 * 0.75 * 72.0 - 2.0 * 52.0)).abs() < 1e-9);
    }

    #[test]
    fn empty_page_takes_one_datagram() {
        assert_eq!(Pages::of(0, 1_200).datagrams, 1);
        assert_eq!(Pages::of(24, 1_200).bytes(), 72.0);
        assert_eq!(claims_per_datagram(1_200), 48);
    }

    #[test]
    fn repair_is_cheaper_than_full_listing() {
        let repair = one_repair(10_000, 1_200);
        assert!(repair.datagrams >= 5.0 && repair.bytes < 4_000.0, "{repair:?}");
        assert!(full_listing(10_000) > 50.0 * repair.bytes);
    }
}
