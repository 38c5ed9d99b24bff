//! Measures how often slow members declare healthy ones dead. Compares SWIM, each part of Lifeguard, and bruit.
//!
//! This is the *Interval* experiment of the Lifeguard paper (Dadgar, Phillips, Currey 2018, §V). Of 128 members, C are
//! slow. For about two minutes they are blocked for a time D, run normally for a time I, are blocked again, and so on,
//! all at the same moments. A blocked member neither sends nor receives datagrams, but its timers run. So it suspects
//! healthy members, receives no refutations, and declares these members dead at the end of the suspicions.
//!
//! - A *verdict* is the conclusion of one member that another one is dead. It is a *false positive* if the other member
//!   is never blocked. It is a *false positive at a healthy member* if neither of the two is ever blocked.
//! - *Messages* and *bytes* count all datagrams of all members, and their UDP payload, until the end of the run.
//! - *Detection* is the time until a blocked member is considered dead. It is counted from the moment at which the
//!   member last became blocked before it was first suspected. There are two such times: until the first healthy member
//!   considers it dead, and until all healthy members do. There is no second time if the member refutes the suspicion
//!   before all healthy members consider it dead. So the median of the second times can be lower than that of the
//!   first. Suspicions that begin while the member runs normally do not count.
//!
//! Differences from the paper:
//!
//! - The detectors run on bruit's nodes, with parts switched off. These nodes find missed updates by comparing
//!   fingerprints. Memberlist exchanges whole member lists over TCP instead, which the paper does not count.
//! - A probe through helpers may last one ack time-out longer than in memberlist, where it ends with the probe period.
//! - Only some of the paper's combinations of C, D and I are run, unless the caller asks for all of them.
//! - Up to 65,536 datagrams wait in the socket of a blocked member. When the member runs again, it reads all of them
//!   before it sends.
//! - A blocked member continues to begin probes here, because its timers run. In the paper it begins fewer, because
//!   each of its threads stops at the next message that it sends or receives.

mod rows;
mod watch;

pub use rows::Row;

use bruit::{Profile, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::{Base, SetupError, check_range};
use crate::{Bounds, HostId, World};
use watch::DetectionWatch;

/// The time for which the cluster runs before members are first blocked.
const RUN_BEFORE: Span = Span::secs(15);
/// The time for which the cluster is observed after members were last blocked. Members then read delayed datagrams and
/// refute old suspicions.
const RUN_AFTER: Span = Span::secs(20);

/// The number of datagrams that can wait for a blocked member. Fewer arrive even during the longest time for which a
/// member is blocked.
const INBOX_DATAGRAMS: u32 = 1 << 16;

/// A way of blocking members: how many, for how long, and how often. A blocked member neither sends nor receives
/// datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blocks {
    /// The number of blocked members (C in the Lifeguard paper).
    pub members: u32,
    /// The time for which these members are blocked (D in the Lifeguard paper).
    pub pause: Span,
    /// The time for which they run normally before they are blocked again (I in the Lifeguard paper).
    pub interval: Span,
}

/// The parameters of the experiment, which compares detectors in a cluster with slow members.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration and their links. Bruit runs with this configuration. For the other
    /// detectors, parts of it are switched off.
    pub base: Base,
    /// The failure detectors to compare, such as SWIM and bruit.
    pub rows: Vec<Row>,
    /// The ways of blocking members with which each detector runs: how many members, for how long, and how often.
    pub cells: Vec<Blocks>,
    /// The time for which slow members are blocked again and again.
    pub watch: Span,
    /// The number of runs for each detector and each way of blocking members, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// The numbers of blocked members in the Lifeguard paper (C).
    pub const MEMBERS: [u32; 9] = [1, 4, 8, 12, 16, 20, 24, 28, 32];
    /// The times for which members are blocked in the Lifeguard paper (D).
    pub const PAUSES: [Span; 6] = [
        Span::millis(128),
        Span::millis(512),
        Span::millis(2_048),
        Span::millis(8_192),
        Span::millis(16_384),
        Span::millis(32_768),
    ];
    /// The times for which members run normally before they are blocked again, in the Lifeguard paper (I).
    pub const INTERVALS: [Span; 8] = [
        Span::millis(1),
        Span::millis(4),
        Span::millis(16),
        Span::millis(64),
        Span::millis(256),
        Span::millis(1_024),
        Span::millis(4_096),
        Span::millis(16_384),
    ];

    /// Returns a setup of 128 nodes with all detectors and nine ways of blocking members, and one run of two minutes
    /// for each combination.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        let pauses = [Span::millis(2_048), Span::millis(8_192), Span::millis(32_768)];
        Self {
            base: Base::new(128, profile),
            rows: Row::ALL.to_vec(),
            cells: Self::grid(&[4, 16, 32], &pauses, &[Span::millis(1_024)]),
            watch: Span::secs(120),
            runs: Runs { count: 1, seed: 1 },
        }
    }

    /// Returns all combinations of these numbers of blocked members, times for which they are blocked (`pauses`), and
    /// times for which they run normally in between (`intervals`).
    #[must_use]
    pub fn grid(members: &[u32], pauses: &[Span], intervals: &[Span]) -> Vec<Blocks> {
        let of = |&members: &u32| {
            let of = move |&pause: &Span| intervals.iter().map(move |&interval| Blocks { members, pause, interval });
            pauses.iter().flat_map(of)
        };
        members.iter().flat_map(of).collect()
    }

    /// Checks the setup.
    fn check(&self) -> Result<(), SetupError> {
        self.base.check_watched(8, self.runs, self.watch)?;
        for cell in &self.cells {
            check_range("blocked members", cell.members, 1..=self.base.nodes / 2)?;
            check_range("the block in ms", cell.pause.as_millis() as f64, 1.0..=600_000.0)?;
            check_range("the interval in ms", cell.interval.as_millis() as f64, 1.0..=600_000.0)?;
        }
        Ok(())
    }
}

/// The results of one run. A *healthy* member is one that is never blocked.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of times that any member concluded that a healthy member was dead.
    pub false_positives: u64,
    /// The number of times that a healthy member concluded that another healthy member was dead.
    pub false_positives_at_healthy: u64,
    /// Datagrams sent by all members.
    pub messages: u64,
    /// Bytes of UDP payload sent by all members.
    pub bytes: u64,
    /// Milliseconds until the first healthy member considered a blocked member dead. They are counted from the moment
    /// at which the member last became blocked before it was first suspected. There is one value for each detection.
    pub first_detected_ms: Vec<f64>,
    /// Milliseconds until all healthy members considered a blocked member dead. They are counted from the moment at
    /// which the member last became blocked before it was first suspected. There is no value if the member refuted the
    /// suspicion before all healthy members considered it dead.
    pub all_detected_ms: Vec<f64>,
}

/// The results of one detector for one way of blocking members.
#[derive(Clone, Debug, PartialEq)]
pub struct Cell {
    /// The number of blocked members, and how long and how often they are blocked.
    pub blocks: Blocks,
    /// The results of each run.
    pub runs: Vec<Figures>,
}

/// The results of one detector.
#[derive(Clone, Debug, PartialEq)]
pub struct RowReport {
    /// The detector.
    pub row: Row,
    /// The results for each way of blocking members, in the order of [`Setup::cells`].
    pub cells: Vec<Cell>,
}

impl RowReport {
    /// Returns one of the counts in [`Figures`], such as the number of false positives, summed over all runs.
    pub fn total(&self, figure: fn(&Figures) -> u64) -> u64 {
        self.runs().map(figure).sum()
    }

    /// Returns the distribution over all runs of one of the counts in [`Figures`].
    pub fn spread(&self, figure: fn(&Figures) -> u64) -> Distribution {
        self.runs().map(|run| figure(run) as f64).collect()
    }

    /// Returns the distribution of one of the lists of times in [`Figures`], with the values of all runs.
    pub fn times(&self, times: fn(&Figures) -> &Vec<f64>) -> Distribution {
        self.runs().flat_map(times).copied().collect()
    }

    /// Returns the results of all runs.
    fn runs(&self) -> impl Iterator<Item = &Figures> {
        self.cells.iter().flat_map(|cell| &cell.runs)
    }
}

/// The results of all detectors.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The results of each detector, in the order of [`Setup::rows`].
    pub rows: Vec<RowReport>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Measures how often slow members declare healthy ones dead, with each detector. All detectors use the same random
/// seeds.
///
/// # Errors
/// If the setup is not valid.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.check()?;
    let seeds = setup.runs.count as usize;
    let cases: Vec<_> = setup.rows.iter().flat_map(|row| setup.cells.iter().map(|cell| (*row, *cell))).collect();
    // The memory that a cluster needs limits how many runs can be played at the same time. It is computed for bruit
    // only, because it is about the same for all detectors.
    let need = setup.base.memory_need(&setup.base.params(0)?)?;
    let played = setup.runs.play_cases(&cases, need, progress, |(row, cell), seed| play(setup, row, cell, seed))?;
    let trace_hash = trace_of(played.iter().map(|(_, trace)| *trace));
    let mut figures = played.into_iter().map(|(figures, _)| figures);
    let mut cell = |blocks: &Blocks| Cell { blocks: *blocks, runs: figures.by_ref().take(seeds).collect() };
    let rows = setup.rows.iter().map(|row| RowReport { row: *row, cells: setup.cells.iter().map(&mut cell).collect() });
    Ok(Report { rows: rows.collect(), trace_hash })
}

/// Plays one run. Returns its results, and a hash over all datagrams.
fn play(setup: &Setup, row: Row, cell: Blocks, seed: u64) -> Result<(Figures, u64), SetupError> {
    let base = Base { config: row.config(&setup.base.config, setup.base.nodes), ..setup.base.clone() };
    let bounds = Bounds { hosts: base.nodes, events: 0, inbox: INBOX_DATAGRAMS, in_flight: 1 << 20 };
    let specs = base.specs(&base.params(0)?);
    let watch = DetectionWatch::new(specs.iter().map(|spec| spec.name.as_str()), cell.members);
    let mut world = World::watched(seed, bounds, watch);
    world.network.set_all(base.link);
    let hosts = world.form(&specs)?;
    let blocked = &hosts[..cell.members as usize];
    world.run_for(RUN_BEFORE);
    world.observer.figures = Figures::default();
    let end = world.now() + setup.watch;
    while world.now() < end {
        block(&mut world, blocked);
        world.run_for(cell.pause);
        free(&mut world, blocked);
        world.run_for(cell.interval);
    }
    world.run_for(RUN_AFTER);
    Ok((core::mem::take(&mut world.observer.figures), world.trace()))
}

/// Blocks these hosts, and tells the observer.
fn block(world: &mut World<DetectionWatch>, blocked: &[HostId]) {
    world.observer.on_block(world.now());
    blocked.iter().for_each(|host| world.block(*host));
}

/// Lets these blocked hosts run normally again, and tells the observer.
fn free(world: &mut World<DetectionWatch>, blocked: &[HostId]) {
    world.observer.on_free();
    blocked.iter().for_each(|host| world.resume(*host));
}
