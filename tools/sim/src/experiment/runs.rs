//! Plays several runs of an experiment, each with its own seed. Several runs are played at the same time, on all
//! processors. The results do not depend on the order in which they end.

use std::num::NonZero;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use xxhash_rust::xxh3::Xxh3;

use super::{SetupError, check_range};

/// The most bytes that several clusters may need together if they are simulated at the same time. A single cluster may
/// need more.
const BYTES_AT_ONCE: u64 = 16 << 30;

/// A function that reports progress. Its arguments are the number of finished runs and the number of all runs. Several
/// threads call it.
pub type Progress<'a> = &'a (dyn Fn(u32, u32) + Sync);

/// A function that must be called at the end of each run, if several runs are played in one cluster.
pub(super) type RunEnded<'a> = &'a (dyn Fn() + Sync);

/// The memory that a simulated cluster needs, and the limit on the memory of all clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryNeed {
    /// The bytes that one cluster needs.
    pub cluster_bytes: u64,
    /// The most bytes that several clusters may need together if they are simulated at the same time. At least
    /// `cluster_bytes`.
    pub limit_bytes: u64,
}

impl MemoryNeed {
    /// The memory need of clusters that are so small that it does not limit their number.
    pub const NEGLIGIBLE: Self = Self { cluster_bytes: 0, limit_bytes: u64::MAX };

    /// Returns how many clusters may be simulated at the same time.
    fn clusters_at_once(self) -> usize {
        usize::try_from(self.limit_bytes.min(BYTES_AT_ONCE) / self.cluster_bytes.max(1)).unwrap_or(usize::MAX).max(1)
    }
}

/// The number of runs, and their seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Runs {
    /// The number of runs.
    pub count: u32,
    /// The random seed of the first run. Each further run uses the next number. So a single run can be repeated with
    /// its own seed.
    pub seed: u64,
}

impl Runs {
    /// Checks the number of runs.
    ///
    /// # Errors
    /// If there are no runs, or more than 1,000,000.
    pub fn check(self) -> Result<(), SetupError> {
        check_range("runs", self.count, 1..=1_000_000)
    }

    /// Calls `run` with the seed of each run. Returns the results in the order of the seeds.
    pub fn play<T: Send>(self, progress: Progress<'_>, run: impl Fn(u64) -> T + Sync) -> Vec<T> {
        self.play_within_memory(MemoryNeed::NEGLIGIBLE, progress, run)
    }

    /// Like [`Runs::play_within_memory`], for runs that can fail. Returns the error of the first seed that has one.
    pub(super) fn try_play<T: Send>(
        self,
        need: MemoryNeed,
        progress: Progress<'_>,
        run: impl Fn(u64) -> Result<T, SetupError> + Sync,
    ) -> Result<Vec<T>, SetupError> {
        self.play_within_memory(need, progress, run).into_iter().collect()
    }

    /// Plays all runs for each case, with the same seeds. The results of one case follow each other.
    pub(super) fn play_cases<C: Copy + Sync, T: Send>(
        self,
        cases: &[C],
        need: MemoryNeed,
        progress: Progress<'_>,
        run: impl Fn(C, u64) -> Result<T, SetupError> + Sync,
    ) -> Result<Vec<T>, SetupError> {
        let (all, each) = (Self { count: self.count * cases.len() as u32, seed: 0 }, u64::from(self.count));
        all.try_play(need, progress, |nth| run(cases[(nth / each) as usize], self.seed.wrapping_add(nth % each)))
    }

    /// Calls `run` with the seed of each run, but for no more runs at the same time than the memory allows. Returns the
    /// results in the order of the seeds.
    fn play_within_memory<T: Send>(
        self,
        need: MemoryNeed,
        progress: Progress<'_>,
        run: impl Fn(u64) -> T + Sync,
    ) -> Vec<T> {
        let results = Mutex::new(Vec::from_iter((0..self.count).map(|_| None)));
        self.in_parallel(need, progress, &|nth, seed| {
            let result = run(seed);
            if let Ok(mut results) = results.lock() {
                results[nth as usize] = Some(result);
            }
        });
        results.into_inner().unwrap_or_default().into_iter().flatten().collect()
    }

    /// Calls `run` with the number and the seed of each run, in several threads. This function has no type parameter,
    /// so it is compiled only once.
    fn in_parallel(self, need: MemoryNeed, progress: Progress<'_>, run: &(dyn Fn(u32, u64) + Sync)) {
        let count = self.count;
        let threads = std::thread::available_parallelism()
            .map_or(1, NonZero::get)
            .min(count as usize)
            .min(need.clusters_at_once());
        let (next, done) = (AtomicU32::new(0), AtomicU32::new(0));
        let work = || {
            loop {
                let nth = next.fetch_add(1, Ordering::Relaxed);
                if nth >= count {
                    return;
                }
                run(nth, self.seed.wrapping_add(u64::from(nth)));
                progress(done.fetch_add(1, Ordering::Relaxed) + 1, count);
            }
        };
        progress(0, count);
        // The scope panics if one of its threads has panicked. So no run is missing when it returns.
        std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    }

    /// Plays the runs in groups of up to `runs_a_cluster`. Each group is played in one simulated cluster, one run after
    /// the other. `play` gets the seed of the cluster and its number of runs, and must call the given function at the
    /// end of each run.
    pub(super) fn play_in_clusters<T: Send>(
        self,
        runs_a_cluster: u32,
        need: MemoryNeed,
        progress: Progress<'_>,
        play: impl Fn(u64, u32, RunEnded<'_>) -> Result<T, SetupError> + Sync,
    ) -> Result<Vec<T>, SetupError> {
        let count = self.count;
        let clusters = Self { count: count.div_ceil(runs_a_cluster), ..self };
        let done = AtomicU32::new(0);
        let ended = || progress(done.fetch_add(1, Ordering::Relaxed) + 1, count);
        progress(0, count);
        clusters.try_play(need, &|_, _| (), |seed| {
            let runs_before = (seed.wrapping_sub(self.seed) as u32) * runs_a_cluster;
            play(seed, (count - runs_before).min(runs_a_cluster), &ended)
        })
    }
}

/// Combines the hashes of several simulations into one. The result depends on their order.
#[must_use]
pub fn trace_of(traces: impl IntoIterator<Item = u64>) -> u64 {
    let mut hash = Xxh3::new();
    traces.into_iter().for_each(|trace| hash.update(&trace.to_le_bytes()));
    hash.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_runs_are_refused() {
        let error = Runs { count: 0, seed: 1 }.check().expect_err("no run");
        assert_eq!(error.to_string(), "runs is 0; it may be 1 to 1000000");
        assert!(Runs { count: 0, seed: 1 }.play(&|_, _| (), |seed| seed).is_empty());
        assert_eq!(Runs { count: 1_000_000, seed: 1 }.check(), Ok(()));
    }

    #[test]
    fn large_worlds_run_one_by_one() {
        for need in [
            MemoryNeed { cluster_bytes: BYTES_AT_ONCE / 2 + 1, limit_bytes: u64::MAX },
            MemoryNeed { cluster_bytes: 600, limit_bytes: 1_000 },
        ] {
            let (now, most) = (AtomicU32::new(0), AtomicU32::new(0));
            let run = |_| {
                most.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                std::thread::yield_now();
                now.fetch_sub(1, Ordering::SeqCst);
            };
            Runs { count: 200, seed: 1 }.play_within_memory(need, &|_, _| (), run);
            assert_eq!(most.into_inner(), 1, "{need:?}");
        }
    }

    #[test]
    fn worlds_report_each_finished_run() {
        let reported = Mutex::new(Vec::new());
        let progress = |done, of| reported.lock().expect("nobody panics").push((done, of));
        let world = |seed: u64, count, ended: RunEnded<'_>| {
            (0..count).for_each(|_| ended());
            Ok((seed, count))
        };
        let played = Runs { count: 25, seed: 7 }.play_in_clusters(10, MemoryNeed::NEGLIGIBLE, &progress, world);
        assert_eq!(played, Ok(vec![(7, 10), (8, 10), (9, 5)]));
        let mut reported = reported.into_inner().expect("nobody panics");
        reported.sort_unstable();
        assert_eq!(reported, (0..=25).map(|done| (done, 25)).collect::<Vec<_>>());
    }

    #[test]
    fn all_cases_get_the_same_seeds() {
        let run = |case, seed| Ok((case, seed));
        let played = Runs { count: 2, seed: 7 }.play_cases(&['a', 'b'], MemoryNeed::NEGLIGIBLE, &|_, _| (), run);
        assert_eq!(played, Ok(vec![('a', 7), ('a', 8), ('b', 7), ('b', 8)]));
    }

    #[test]
    fn results_are_ordered_by_seed() {
        let most = AtomicU32::new(0);
        let progress = |done, _| {
            most.fetch_max(done, Ordering::Relaxed);
        };
        let got = Runs { count: 50, seed: 7 }.play(&progress, |seed| seed * 2);
        assert_eq!(got, (7..57).map(|seed| seed * 2).collect::<Vec<_>>());
        assert_eq!(most.into_inner(), 50);
    }
}
