//! Takes a cluster through packet loss, a network partition and the end of the partition.
//! `tests/clusters/namespaces.rs` runs these steps.

use std::time::{Duration, Instant};

use bruit::Config;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;

use crate::cluster::Cluster;
use crate::network::Network;
use crate::views::{ViewErrors, Views};
use crate::watch::Watch;

/// How long the cluster may take to meet a condition, such as that all members see each other. This limit is long,
/// because it only has to end runs that cannot succeed.
const STEP_WITHIN: Duration = Duration::from_secs(180);

/// The parameters of a run in which datagrams are lost and one host is cut off for a while.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// How long the cluster runs while datagrams are lost, before one host is cut off.
    pub lossy: Duration,
    /// The host that is cut off.
    pub cut: usize,
}

/// The result of one step of the run. Most steps wait for a condition, such as that all members see each other.
#[derive(Clone, Debug)]
pub struct Step {
    /// The name of the step, such as `all see all`.
    pub name: &'static str,
    /// How long the step took, or `None` if its condition did not become true in time.
    pub took_ms: Option<f64>,
    /// A further result of the step, such as the number of false deaths. It is often empty.
    pub note: String,
}

/// The results of a run in which datagrams were lost and one host was cut off for a while.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The steps, in their order.
    pub steps: Vec<Step>,
    /// How often members wrongly saw others as dead or suspected, until the host was connected again. While a host was
    /// cut off, its views of the others and their views of it do not count.
    pub view_errors: ViewErrors,
    /// How often members wrongly saw others as dead or suspected after the host was connected again. The host that had
    /// been cut off had declared the others dead, and some members believed this until the others refuted it. These
    /// errors are expected. The last step checks that all members
    /// see each other alive again.
    pub carried_over: ViewErrors,
    /// How many datagrams were dropped on purpose, at all hosts together.
    pub lost: u64,
}

/// Lets all members join and run while datagrams are lost. Then cuts off one host until all others have declared it
/// dead, and connects it again until all members see all others.
///
/// # Errors
/// On Ctrl-C, or if a tool fails.
pub fn lose_cut_and_heal<C: Cluster>(
    watch: &mut Watch<C>,
    network: &Network,
    config: &Config,
    plan: &Plan,
    progress: &Line,
) -> Result<Outcome, Failure> {
    let began = Instant::now();
    let mut steps = vec![until(watch, "all see all", began, progress, Views::all_alive)?];
    let before = watch.views.view_errors(0).deaths;
    watch.during(plan.lossy, |_, _| progress.show(format_args!("running under loss")))?;
    let deaths = watch.views.view_errors(0).deaths - before;
    let took_ms = Some(plan.lossy.as_secs_f64() * 1e3);
    steps.push(Step { name: "ran under loss", took_ms, note: format!("{deaths} false deaths") });
    // Lost datagrams may have made some member suspected at this moment. Wait until all members see each other alive,
    // and only then cut off the host.
    steps.push(until(watch, "all see all before the cut", Instant::now(), progress, Views::all_alive)?);

    watch.views.on_pause(plan.cut);
    watch.views.set_cut_off(plan.cut, true);
    network.cut(plan.cut)?;
    let known = |views: &Views| views.all_see_down(plan.cut);
    steps.push(until(watch, "cut off, all others know", Instant::now(), progress, known)?);
    // Wait until the host that is cut off has declared the others dead as well, so that both sides have to find each
    // other again.
    watch.during(config.probe_interval * 5, |_, _| {})?;

    let view_errors = watch.views.view_errors(0);
    network.heal(plan.cut)?;
    steps.push(until(watch, "healed, all see all", Instant::now(), progress, Views::all_alive)?);
    watch.views.on_resume(plan.cut);
    watch.views.set_cut_off(plan.cut, false);
    // While it was cut off, the host declared the others dead, and these claims may still be spreading. Wait until the
    // others have refuted them.
    watch.during(config.probe_interval * 5, |_, _| progress.show(format_args!("settling")))?;
    steps.push(until(watch, "all see all at the end", Instant::now(), progress, Views::all_alive)?);
    let carried_over = watch.view_errors()?.beyond(&view_errors);
    Ok(Outcome { steps, view_errors, carried_over, lost: network.lost()? })
}

fn until<C: Cluster>(
    watch: &mut Watch<C>,
    name: &'static str,
    began: Instant,
    progress: &Line,
    mut is_true: impl FnMut(&Views) -> bool,
) -> Result<Step, Failure> {
    progress.show(format_args!("{name}?"));
    let at = watch.until(STEP_WITHIN, &mut is_true)?;
    let took_ms = at.map(|at| at.saturating_duration_since(began).as_secs_f64() * 1e3);
    Ok(Step { name, took_ms, note: String::new() })
}
