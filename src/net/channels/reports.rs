//! The statistics that the event loop publishes on request: counters, histograms, and when each member was last heard
//! from. Each kind is an [`OnDemand`] list of its own, so that a request for one does not cost the work of the others.

use core::sync::atomic::AtomicUsize;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;

use crate::bounded::MemberSlot;
use crate::measure;
use crate::measure::{BOUNDS, Counters, Histogram, NodeHistograms, Refused, Summary};
use crate::net::lock_free::on_demand::OnDemand;
use crate::net::system::counters::IoCounters;
use crate::net::values::{Figure, Ranges, Stats, Usage};
use crate::node::Node;
use crate::seal::SealDrops;
use crate::types::{DropReason, Instant, NodeId};
use crate::wire::Kind;

/// The names of the histograms, in the order in which they are written.
const HISTOGRAMS: [&str; 9] = [
    "probe_rtt",
    "timer_lateness",
    "round",
    "encode",
    "wake_lateness",
    "rumor_age_urgent",
    "rumor_age_normal",
    "rumor_age_bulk",
    "change_age",
];
/// The number of members whose times one round publishes.
const PAGE: usize = 256;
/// The number of words that one [`Summary`] takes.
const SUMMARY: usize = 7;

const _: () = {
    assert!(SUMMARY * size_of::<u64>() == size_of::<Summary>());
    assert!(LoopHistograms::COUNT * size_of::<Histogram>() == size_of::<LoopHistograms>());
    // The 1 stands for the histogram of the age of changes, which the node keeps outside of `NodeHistograms`.
    assert!(HISTOGRAMS.len() == NodeHistograms::COUNT + LoopHistograms::COUNT + 1, "each histogram has a name");
};

/// The histograms of the values that the event loop measures, in addition to those of the node.
#[derive(Debug, Default)]
pub(crate) struct LoopHistograms {
    /// The time that the event loop needs for one round of the node.
    pub round: Histogram,
    /// The time to write one datagram.
    pub encode: Histogram,
    /// The time from a deadline until the operating system woke the event loop for it.
    pub wake_lateness: Histogram,
}

impl LoopHistograms {
    const COUNT: usize = 3;

    pub(crate) fn memory_bytes() -> usize {
        Self::COUNT * Histogram::memory_bytes()
    }

    /// Returns the histograms of the event loop and those of the node, in the order of [`HISTOGRAMS`].
    fn with_those_of<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a Histogram> {
        let measured = node.histograms();
        let loops = [&self.round, &self.encode, &self.wake_lateness];
        let ages = measured.rumor_age.iter().chain([node.change_age()]);
        [&measured.probe_rtt, &measured.lateness].into_iter().chain(loops).chain(ages)
    }
}

/// The counters and histograms of a node, and how full its tables are, as they were last published.
#[derive(Clone, Debug)]
pub(crate) struct Figures {
    /// The time of publication, by the clock that all event loops of the process share.
    pub at: Instant,
    pub usage: Vec<Usage>,
    pub stats: Stats,
}

impl Figures {
    /// Adds the figures of another event loop that works for the same node.
    pub(crate) fn add(&mut self, other: &Self) {
        let (all, some) = (&mut self.stats, &other.stats);
        all.age = all.age.max(some.age);
        add_counts(&mut all.counters, &some.counters);
        add_counts(&mut all.drops, &some.drops);
        add_counts(&mut all.received, &some.received);
        add_counts(&mut all.sent, &some.sent);
        add_counts(&mut all.io, &some.io);
        all.histograms.iter_mut().zip(&some.histograms).for_each(|(all, some)| all.summary.add(&some.summary));
        for (all, some) in self.usage.iter_mut().zip(&other.usage) {
            // Each event loop has its own tables for rumors. Only the first loop uses the other tables.
            if matches!(all.name, "origins" | "rumors" | "rumor_bytes") {
                (all.used, all.max) = (all.used + some.used, all.max.saturating_add(some.max));
            }
        }
    }
}

/// Adds each counter of `some` to the counter at the same index of `all`.
fn add_counts<T>(all: &mut [(T, u64)], some: &[(T, u64)]) {
    all.iter_mut().zip(some).for_each(|((_, all), (_, some))| *all = all.saturating_add(*some));
}

fn summary(next: &mut impl FnMut() -> u64) -> Summary {
    let (count, min, p50, p90, p99, p999, max) = (next(), next(), next(), next(), next(), next(), next());
    Summary { count, min, p50, p90, p99, p999, max }
}

/// The number of words that one histogram takes: the number of durations in each range, and the sum of all durations.
const RANGES_WORDS: usize = size_of::<measure::Ranges>() / size_of::<u64>() + 1;

/// The published statistics of one event loop of a node. Only that event loop calls the methods that publish.
#[derive(Debug)]
pub(crate) struct Reports {
    /// The time, the use of each limit, all counters, and a summary of each histogram.
    pub figures: OnDemand,
    /// The buckets and the sum of each histogram.
    pub ranges: OnDemand,
    /// Has no words. A request is answered when all `heard_pages` have been published, one in each round. If it comes
    /// amid them, the first pages are from the rounds before it.
    pub last_heard: OnDemand,
    /// When each member was last heard from, as an id and a time. These times change with every datagram, so the
    /// handles' copy of the member table omits them.
    heard_pages: Box<[OnDemand]>,
    next_page: AtomicUsize,
    /// The names of the limits.
    usage: Box<[&'static str]>,
}

impl Reports {
    pub(crate) fn new(node: &Node) -> Self {
        let usage: Box<[&'static str]> = node.usage().iter().map(|(name, ..)| *name).collect();
        let counters = counts(node, &IoCounters::default()).count();
        let members = node.params().limits().members as usize;
        Self {
            figures: OnDemand::new(1 + 2 * usage.len() + counters + HISTOGRAMS.len() * SUMMARY),
            ranges: OnDemand::new(HISTOGRAMS.len() * RANGES_WORDS),
            last_heard: OnDemand::new(0),
            heard_pages: (0..members).step_by(PAGE).map(|first| OnDemand::new(2 * PAGE.min(members - first))).collect(),
            next_page: AtomicUsize::new(0),
            usage,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let pages: usize = self.heard_pages.iter().map(|page| size_of::<OnDemand>() + page.memory_bytes()).sum();
        self.figures.memory_bytes() + self.ranges.memory_bytes() + pages
    }

    /// Publishes the statistics that a reader has requested, or with `all` every kind. Returns whether there were any.
    pub(crate) fn publish(
        &self,
        all: bool,
        now: Instant,
        node: &Node,
        io: &mut IoCounters,
        own: &LoopHistograms,
    ) -> bool {
        let [figures, last_heard, ranges] =
            [&self.figures, &self.last_heard, &self.ranges].map(|it| all || it.is_requested());
        if figures {
            io.publications += 1;
            let usage = node.usage().into_iter().flat_map(|(_, used, max)| [used, max]).map(u64::from);
            let summaries = own.with_those_of(node).map(Histogram::summary);
            let summaries = summaries.flat_map(|s| [s.count, s.min, s.p50, s.p90, s.p99, s.p999, s.max]);
            self.figures.publish([now.as_nanos()].into_iter().chain(usage).chain(counts(node, io)).chain(summaries));
        }
        if all {
            self.next_page.store(0, Relaxed);
            while !self.publish_heard_page(node) {}
        } else if last_heard {
            self.publish_heard_page(node);
        }
        if ranges {
            let ranges = own.with_those_of(node).map(Histogram::ranges);
            self.ranges.publish(ranges.flat_map(|(counts, sum)| counts.into_iter().chain([sum])));
        }
        figures || last_heard || ranges
    }

    /// Publishes the next page of times. Returns whether it was the last, which answers the request.
    fn publish_heard_page(&self, node: &Node) -> bool {
        let (page, end) = (self.next_page.load(Relaxed), node.member_slots_used() as usize);
        let members = (page * PAGE..end).take(PAGE).filter_map(|slot| node.member_at(MemberSlot::new(slot as u32)));
        let heard = members.filter_map(|it| Some([it.id.as_u64(), node.last_heard(it.id)?.as_nanos()]));
        self.heard_pages[page].publish(heard.flatten());
        let is_last = (page + 1) * PAGE >= end;
        self.next_page.store(if is_last { 0 } else { page + 1 }, Relaxed);
        if is_last {
            self.last_heard.publish(core::iter::empty());
        }
        is_last
    }

    /// Returns the counters and summaries that were published last, or zeros if there are none.
    pub(crate) fn read_figures(&self) -> Figures {
        let mut words = self.figures.read().into_iter();
        let mut next = || words.next().unwrap_or_default();
        let at = Instant::from_nanos(next());
        let usage = self.usage.iter().map(|name| Usage { name, used: next() as u32, max: next() as u32 }).collect();
        let names = Counters::default();
        let names = names.named().chain(SealDrops::default().named()).chain(Refused::default().named());
        let counters = names.map(|(name, _)| (name, next())).collect();
        let drops = DropReason::ALL.iter().map(|reason| (*reason, next())).collect();
        let received = Kind::ALL.iter().map(|kind| (*kind, next())).collect();
        let sent = Kind::ALL.iter().map(|kind| (*kind, next())).collect();
        let io = IoCounters::NAMES.iter().map(|name| (*name, next())).collect();
        let histograms =
            HISTOGRAMS.iter().map(|name| Figure { name, unit: "us", summary: summary(&mut next) }).collect();
        Figures { at, usage, stats: Stats { age: Duration::ZERO, counters, drops, received, sent, io, histograms } }
    }

    /// Returns the histograms that were published last, or empty ones if there are none.
    pub(crate) fn read_ranges(&self) -> Vec<Ranges> {
        let mut words = self.ranges.read();
        words.resize(HISTOGRAMS.len() * RANGES_WORDS, 0);
        let bounds = || BOUNDS.iter().map(|micros| Duration::from_micros(*micros));
        let of = |(name, words): (&&'static str, &[u64; RANGES_WORDS])| Ranges {
            name,
            counts: bounds().zip(words.iter().copied()).collect(),
            longer: words[BOUNDS.len()],
            sum: Duration::from_micros(words[RANGES_WORDS - 1]),
        };
        HISTOGRAMS.iter().zip(words.as_chunks().0).map(of).collect()
    }

    /// Returns the members that the node has heard from, with the times that were published last.
    pub(crate) fn read_last_heard(&self) -> Vec<(NodeId, Instant)> {
        let words: Vec<_> = self.heard_pages.iter().flat_map(OnDemand::read).collect();
        words.as_chunks().0.iter().map(|[id, until]| (NodeId::from_u64(*id), Instant::from_nanos(*until))).collect()
    }
}

/// Returns the values of all counters, in the order in which [`Reports::read_figures`] names them.
fn counts(node: &Node, io: &IoCounters) -> impl Iterator<Item = u64> {
    let counters = node.counters();
    let named = counters.named().chain(node.seal_drops().named()).chain(node.refused().named());
    named
        .map(|(_, value)| value)
        .chain(DropReason::ALL.iter().map(|reason| counters.dropped(*reason)))
        .chain(Kind::ALL.iter().map(|kind| counters.received(*kind)))
        .chain(Kind::ALL.iter().map(|kind| counters.sent(*kind)))
        .chain(io.values())
}
