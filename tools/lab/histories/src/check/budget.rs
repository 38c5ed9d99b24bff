//! Checks that nodes keep to their limits on datagrams: the maximum length, and the maximum numbers of datagrams and
//! bytes per second.
//!
//! The limits per second ([`Config::datagrams_per_second`]) do not apply to probes, to answers to probes, to the
//! messages of fences (votes, requests for them, and seatings), to answers to old packet counters, and to messages in which a node announces that it
//! leaves. So datagrams with such a message are not counted. A node that was idle may first send a burst, as large as
//! the traffic that its limits allow in a fifth of a second. So within a second it may send at most six fifths of the
//! rate. This check counts the datagrams and bytes of each node in successive windows of one second.
//!
//! [`Config::datagrams_per_second`]: bruit::Config::datagrams_per_second

use std::collections::BTreeMap;

use bruit::internals::ParamsFields;
use bruit::internals::extensions::ExtensionKind;
use bruit::wire::Kind;
use bruit::{Instant, Params, Span};
use bruit_sim::passing::has_code;
use bruit_sim::{HostId, Passing};

/// The length of the windows in which datagrams and bytes are counted.
const WINDOW: Span = Span::secs(1);
/// So many pings in a window show that probes cause each other. Fast suspicion sends at most 2,000.
const PINGS_MAX: u32 = 3_000;
/// The kinds of messages that nodes send regardless of the limits per second.
const EXEMPT: [u8; 11] = [
    Kind::Ping.code(),
    Kind::Ack.code(),
    Kind::PingRequest.code(),
    Kind::Nack.code(),
    Kind::Leave.code(),
    ExtensionKind::VoteRequest.code(),
    ExtensionKind::Vote.code(),
    ExtensionKind::Seating.code(),
    ExtensionKind::CounterSeen.code(),
    ExtensionKind::Poll.code(),
    ExtensionKind::Report.code(),
];

/// The limits of each node, and the traffic that it has sent in the present window of one second.
#[derive(Debug, Default)]
pub(super) struct Budget(BTreeMap<HostId, NodeBudget>);

#[derive(Debug)]
struct NodeBudget {
    /// The maximum length of a datagram, in bytes.
    datagram_max: usize,
    /// The most datagrams and bytes that the node may send in a window of one second.
    max: Traffic,
    /// The virtual time in which the clock of the host advances by a second, if this is less than a second.
    window: Span,
    window_began: Instant,
    /// The traffic that the node has sent since the window began.
    sent: Traffic,
    /// The time from which pings are counted, and their number.
    pings: (Instant, u32),
}

impl NodeBudget {
    fn count_ping(&mut self, now: Instant) -> Option<String> {
        let (since, count) = self.pings;
        self.pings = if now.since(since) < WINDOW { (since, count + 1) } else { (now, 1) };
        (self.pings.1 == PINGS_MAX).then(|| format!("sent {PINGS_MAX} pings within a second"))
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    datagrams: u64,
    bytes: u64,
}

impl Budget {
    /// Notes the limits of a new node.
    pub fn started(&mut self, at: Instant, host: HostId, params: &Params) {
        let in_window = |rate: u32| u64::from(rate) + u64::from(rate / 5);
        let max = Traffic {
            datagrams: in_window(params.datagrams_per_second()),
            bytes: in_window(params.bytes_per_second()),
        };
        let window = self.0.get(&host).map_or(WINDOW, |before| before.window);
        let budget = NodeBudget {
            datagram_max: params.max_datagram(),
            max,
            window,
            window_began: at,
            sent: Traffic::default(),
            pings: (at, 0),
        };
        self.0.insert(host, budget);
    }

    /// Sets the limits of a node whose event loops each have a part of them.
    pub fn share_among_loops(&mut self, host: HostId, loops: u8) {
        if let Some(NodeBudget { max, .. }) = self.0.get_mut(&host) {
            *max = Traffic { datagrams: max.datagrams * u64::from(loops), bytes: max.bytes * u64::from(loops) };
        }
    }

    /// Notes that the clock of a host is fast, so that its seconds are shorter.
    pub fn clock_rate_changed(&mut self, host: HostId, gains_ppm: i32) {
        if let (Some(budget), Ok(gains)) = (self.0.get_mut(&host), u64::try_from(gains_ppm)) {
            budget.window = budget.window.min(Span::micros(1_000_000_000_000 / (1_000_000 + gains)));
        }
    }

    /// Returns an error message if a datagram is longer than its sender's limit.
    pub fn too_long(&self, passing: &Passing<'_>) -> Option<String> {
        let (len, max) = (passing.bytes.len(), self.0.get(&passing.from)?.datagram_max);
        (len > max).then(|| format!("sent {len} bytes to {}, but the limit is {max}", passing.to_addr))
    }

    /// Counts a datagram, whose sections are in `body`. Returns an error message if this datagram makes its sender
    /// exceed a limit per second.
    pub fn sent(&mut self, passing: &Passing<'_>, body: &[u8]) -> Option<String> {
        let budget = self.0.get_mut(&passing.from)?;
        if has_code(body, |code| EXEMPT.contains(&code)) {
            return has_code(body, |code| code == Kind::Ping.code()).then(|| budget.count_ping(passing.at)).flatten();
        }
        if passing.at.since(budget.window_began) >= budget.window {
            (budget.window_began, budget.sent) = (passing.at, Traffic::default());
        }
        budget.sent.datagrams += 1;
        budget.sent.bytes += passing.bytes.len() as u64;
        let (sent, max) = (budget.sent, budget.max);
        let exceeded = sent.datagrams > max.datagrams || sent.bytes > max.bytes;
        exceeded.then(|| format!("sent {sent:?} within a second, but the limit is {max:?}"))
    }
}
