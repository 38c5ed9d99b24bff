//! Chooses the processor cores on which threads run.

use std::ops::Range;

use bruit_agent::terminal::failure::Failure;
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;

/// Limits this thread, and all threads that it will start, to some of the cores that it may use. These are counted from
/// 0, and after the last one the count begins again.
pub(crate) fn limit_to(cores: Range<usize>) -> Result<(), Failure> {
    let own = Pid::from_raw(0);
    let may = sched_getaffinity(own).map_err(Failure::doing("asking for the cores"))?;
    let permitted = (0..CpuSet::count()).filter(|&core| may.is_set(core) == Ok(true)).cycle();
    let mut chosen = CpuSet::new();
    let all_set = permitted.skip(cores.start).take(cores.len()).try_for_each(|core| chosen.set(core));
    all_set.and_then(|()| sched_setaffinity(own, &chosen)).map_err(Failure::doing("choosing the cores"))
}
