//! Runs measurements that disturb one random member after another, for example by a crash. The next disturbance comes
//! when all members see all others alive again.

use std::time::Duration;

use bruit::internals::Rng;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;

use super::{join_all, settling};
use crate::cluster::Cluster;
use crate::views::ViewErrors;
use crate::watch::Watch;

/// The parameters of a measurement that disturbs one member after another.
#[derive(Debug)]
pub(super) struct Plan {
    /// The name of the disturbance, such as `crash`, for the progress line.
    pub what: &'static str,
    pub runs: usize,
    pub seed: u64,
    pub probe_interval: Duration,
}

/// The results of all runs, and how often members wrongly saw others as dead or suspected.
#[derive(Debug)]
pub(super) struct Measured<R> {
    pub runs: Vec<R>,
    pub view_errors: ViewErrors,
}

impl Plan {
    /// Starts to observe the cluster, and calls `each` once for every run. `each` disturbs one member, and must return
    /// only when all members see all others alive again.
    pub(super) fn carry_out<C: Cluster, R>(
        &self,
        cluster: C,
        progress: &Line,
        mut each: impl FnMut(&mut Watch<C>, &mut Rng) -> Result<R, Failure>,
    ) -> Result<Measured<R>, Failure> {
        let mut watch = Watch::new(cluster);
        join_all(&mut watch, settling(self.probe_interval), progress)?;
        let mut rng = Rng::from_seed(self.seed);
        let mut runs = Vec::new();
        for number in 1..=self.runs {
            progress.show(format_args!("{} {number} of {}", self.what, self.runs));
            runs.push(each(&mut watch, &mut rng)?);
        }
        Ok(Measured { runs, view_errors: watch.view_errors()? })
    }
}

/// Returns a random member.
pub(super) fn random_member<C: Cluster>(watch: &Watch<C>, rng: &mut Rng) -> usize {
    rng.below(u32::try_from(watch.cluster.members()).unwrap_or(u32::MAX)) as usize
}
