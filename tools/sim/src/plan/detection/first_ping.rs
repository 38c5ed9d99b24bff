//! Computes when a host that falls silent is first pinged, and how often living members are probed.
//!
//! The members form a ring in the order of their ids. The predecessor of each member pings it in every probe interval.
//! The successor pings it if no ping has come from it for slightly more than an interval. All other members ping it at
//! random times, rarely. For most members, the two neighbours are due about half an interval apart. So the first ping
//! comes after 0.3 intervals on average, and after one interval at most.
//!
//! With [`accusers`](bruit::Config::accusers) at 0, members are probed in random order only, as in SWIM. With some
//! dozens of members, the time until the first ping is then exponentially distributed, with the probe interval as its
//! mean. (SWIM §3.1 has e/(e-1) intervals, for members whose probe intervals all begin at once.)

use bruit::internals::{FIXED_PHASE_ONE_IN, MARGIN_MIN_PART, RANDOM_ONE_IN, TOLERANCE_PART};

use super::Watch;

/// The largest number of other members for which `not_pinged_by` adds up the chances of all possible times between two
/// pings of one member. For more members it uses an approximate formula.
const SUMMED_MAX: u32 = 64;

/// The members that watch a host, and when they ping it.
#[derive(Clone, Copy, Debug)]
pub struct FirstPing {
    members: u32,
    /// The probe interval in seconds.
    interval: f64,
    /// Whether the members form a ring, in which the neighbours of a host ping it regularly.
    has_ring: bool,
}

impl FirstPing {
    /// Returns the watchers of a host in this cluster.
    pub fn of(watch: &Watch) -> Self {
        let interval = watch.config.probe_interval.as_secs_f64();
        Self { members: watch.members, interval, has_ring: watch.config.accusers > 0 }
    }

    /// Returns how many members each member probes per probe interval, on average and while nothing happens.
    pub fn probes_per_interval(&self) -> f64 {
        if self.has_ring { 1.0 + self.random_per_interval() } else { 1.0 }
    }

    /// Returns the chance that no member pings the silent host in the first `seconds` of its silence.
    pub fn unpinged(&self, seconds: f64) -> f64 {
        self.unpinged_by_each(&[(seconds, 1.0)])
    }

    /// Returns the chance that no member pings the silent host in time. A ping is in time if it comes before the
    /// deadline of its sender. The deadline of each member is drawn at random. `deadlines` lists the possible
    /// deadlines, in seconds from the beginning of the silence, with their chances.
    pub fn unpinged_by_each(&self, deadlines: &[(f64, f64)]) -> f64 {
        // Returns the chance that one member does not ping the host before the deadline of that member. `unpinged`
        // gives this chance for a known deadline, in intervals.
        let mean = |unpinged: &dyn Fn(f64) -> f64| -> f64 {
            deadlines.iter().map(|(seconds, chance)| chance * unpinged(seconds / self.interval)).sum()
        };
        let unpinged_in_random_order = |probes_per_interval: f64| {
            let others = self.members - 1;
            libm::pow(mean(&|intervals| not_pinged_by(others, intervals * probes_per_interval)), f64::from(others))
        };
        if !self.has_ring {
            return unpinged_in_random_order(1.0);
        }
        let by_neighbours = mean(&|predecessor| mean(&|successor| not_pinged_by_neighbours(predecessor, successor)));
        let random = self.random_per_interval();
        let unpinged_at_random = if random > 0.0 { unpinged_in_random_order(random) } else { 1.0 };
        by_neighbours * unpinged_at_random
    }

    /// Returns how many random members each member probes per probe interval, besides its neighbours.
    fn random_per_interval(&self) -> f64 {
        if self.members > 2 { 1.0 / f64::from(RANDOM_ONE_IN) } else { 0.0 }
    }
}

/// Returns the chance that neither neighbour pings a silent host before its deadline. The deadlines are in intervals.
///
/// The next ping of the predecessor is due at a random time in the first interval. The host's own next ping, which the
/// successor will miss, was due at an independent time if the host keeps its own phase. Otherwise it was due half an
/// interval before or after the predecessor's, within a tolerance.
///
/// The successor is assumed to wait for the shortest margin. With much jitter, it waits up to 0.045 intervals longer.
fn not_pinged_by_neighbours(predecessor: f64, successor: f64) -> f64 {
    // The predecessor's ping and the host's own are too late if they are due after these times.
    let (theirs, own) = (predecessor.clamp(0.0, 1.0), (successor - 1.0 / f64::from(MARGIN_MIN_PART)).clamp(0.0, 1.0));
    // Returns the chance that both pings are due too late, if the host's own comes `gap` intervals after the other.
    let both_late = |gap: f64| {
        let length = |from: f64, to: f64| (to.min(1.0) - from.max(theirs)).max(0.0);
        length(own - gap, 1.0 - gap) + length(1.0 + own - gap, 2.0 - gap)
    };
    // A host that had to move its probes has a gap of half an interval. The gaps of the others are anywhere in the
    // tolerance, so average over four sample points.
    let tolerance = 1.0 / f64::from(TOLERANCE_PART);
    let unmoved = [-0.75, -0.25, 0.25, 0.75].map(|part| both_late(0.5 + part * tolerance)).iter().sum::<f64>() / 4.0;
    let adjusted = 2.0 * tolerance * unmoved + (1.0 - 2.0 * tolerance) * both_late(0.5);
    let fixed = 1.0 / FIXED_PHASE_ONE_IN as f64;
    fixed * (1.0 - theirs) * (1.0 - own) + (1.0 - fixed) * adjusted
}

/// Returns the chance that a prober with `others` members to probe does not ping a given one of them during its next
/// `probes` probes.
///
/// The prober pings all members once, in random order, and then begins again with a new order. So the gap between two
/// pings of one member has a triangular distribution from 1 to 2·others - 1 probes. At a random moment, the next ping
/// is more than x probes away with this probability: the mean of max(gap - x, 0), divided by the mean gap, which is
/// `others`.
fn not_pinged_by(others: u32, probes: f64) -> f64 {
    let (n, x) = (f64::from(others), probes);
    if x <= 0.0 {
        return 1.0;
    }
    if others <= SUMMED_MAX {
        let gap = |d: i64| (n + d as f64 - x).max(0.0) * (n - d.abs() as f64) / (n * n);
        return (1 - i64::from(others)..i64::from(others)).map(gap).sum::<f64>() / n;
    }
    if x < n { 1.0 - x / n + (x / n).powi(3) / 6.0 } else { (2.0 - x / n).max(0.0).powi(3) / 6.0 }
}
