//! Chooses the processor cores on which threads run.

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;

use crate::failure::Failure;

/// Limits this thread, and all threads that it will start, to one core: the `nth` of those that it may use. After the
/// last core, the count begins again.
pub(crate) fn pin(nth: usize) -> Result<(), Failure> {
    let own = Pid::from_raw(0);
    let may = sched_getaffinity(own).map_err(Failure::doing("asking for the cores"))?;
    let mut cores = (0..CpuSet::count()).filter(|&core| may.is_set(core) == Ok(true)).cycle();
    let core = cores.nth(nth).ok_or_else(|| Failure::new("no core is available"))?;
    let mut one = CpuSet::new();
    one.set(core).and_then(|()| sched_setaffinity(own, &one)).map_err(Failure::doing("pinning to one core"))
}
