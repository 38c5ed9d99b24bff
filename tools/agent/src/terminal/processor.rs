//! The processor time of this process and of its threads. Windows and NetBSD do not report it through the
//! functions used here.

use std::time::Duration;

/// Returns the processor time that this process has used, or `None` if the system does not report it.
#[must_use]
pub fn process_time() -> Option<Duration> {
    #[cfg(all(unix, not(target_os = "netbsd")))]
    return time_of(rustix::time::ClockId::ProcessCPUTime);
    #[cfg(any(not(unix), target_os = "netbsd"))]
    None
}

/// Returns the processor time that this thread has used, or `None` if the system does not report it.
#[must_use]
pub fn thread_time() -> Option<Duration> {
    #[cfg(all(unix, not(target_os = "netbsd")))]
    return time_of(rustix::time::ClockId::ThreadCPUTime);
    #[cfg(any(not(unix), target_os = "netbsd"))]
    None
}

#[cfg(all(unix, not(target_os = "netbsd")))]
fn time_of(clock: rustix::time::ClockId) -> Option<Duration> {
    let time = rustix::time::clock_gettime(clock);
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}
