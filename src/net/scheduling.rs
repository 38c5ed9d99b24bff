//! Protects an event loop from the delays of a busy host, by a real-time priority and by locked memory.

use core::time::Duration;
use std::io;
use std::thread::{self, JoinHandle};

use crate::net::error::{StartError, os};
use crate::net::system;
use crate::net::wakeups::mailbox::from_loop;
use crate::types::in_range;

const FOR_PRIORITY: &str = "grant CAP_SYS_NICE or raise RLIMIT_RTPRIO (`ulimit -r`; with systemd, LimitRTPRIO= and \
                            RestrictRealtime=no), give the control group time in cpu.rt_runtime_us if it has that file, \
                            or go without the priority";
const FOR_LOCKING: &str = "grant CAP_IPC_LOCK or lift RLIMIT_MEMLOCK (`ulimit -l unlimited`; with systemd, \
                           LimitMEMLOCK=infinity), or go without locked memory";

/// How the operating system treats the thread of an event loop. The default changes nothing. Both settings work only on
/// Linux, and need a permission.
///
/// [`Builder`](super::Builder) has a method for each. This type is for programs that run a [`Loop`](super::Loop).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Scheduling {
    /// The real-time priority (`SCHED_FIFO`), from 1 to 99, or 0 for none. With one, the thread runs before all
    /// ordinary threads. With [`Options::spin`](super::Options::spin) or under a flood, it can take a whole core from
    /// them.
    pub realtime_priority: u32,
    /// Whether to load and lock all memory that the **whole process** has when the thread starts (`mlockall`). That
    /// includes all memory of the node, so the event loop never waits for a page. Later allocations are not locked.
    pub lock_memory: bool,
}

impl Scheduling {
    /// The highest real-time priority.
    pub const PRIORITY_MAX: u32 = 99;

    /// Finds out whether the system permits these settings, on a thread that ends at once. Call this before you make a
    /// node, so that a refusal disturbs no cluster.
    ///
    /// # Errors
    /// If the priority is out of range, or the system refuses a setting. The error says what to change.
    pub fn check(self) -> Result<(), StartError> {
        in_range("realtime_priority", self.realtime_priority.into(), 0, Self::PRIORITY_MAX.into())?;
        if self != Self::default() {
            let _never_panics = self.spawn("bruit-check", || ())?.join();
        }
        Ok(())
    }

    /// Runs `work` on a new thread with this name and these settings.
    ///
    /// # Errors
    /// If there is no new thread, or the system refuses a setting. After a refusal `work` runs all the same, so that an
    /// event loop can end in good order when its handle is dropped.
    pub fn spawn(self, name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, StartError> {
        let (report, applied) = (self != Self::default()).then(|| from_loop(1)).unzip();
        let run = move || {
            if let Some(report) = report {
                report.put(self.apply());
            }
            work();
        };
        let thread = thread::Builder::new().name(name.to_owned());
        let thread = thread.spawn(run).map_err(os("starting the thread of the loop"))?;
        applied.and_then(|applied| applied.sleep_for(Duration::MAX).ok()).unwrap_or(Ok(())).map(|()| thread)
    }

    /// Applies the settings to the calling thread. Locking takes long, so it comes before the priority.
    fn apply(self) -> Result<(), StartError> {
        if self.lock_memory {
            system::lock_memory().map_err(refused("locking the memory", FOR_LOCKING))?;
        }
        if self.realtime_priority > 0 {
            system::set_realtime_priority(self.realtime_priority)
                .map_err(refused("setting the real-time priority", FOR_PRIORITY))?;
        }
        Ok(())
    }
}

/// Returns a function that adds the step and the remedy to an error of the system.
fn refused(doing: &'static str, remedy: &'static str) -> impl FnOnce(io::Error) -> StartError {
    move |error| {
        let remedy = if cfg!(target_os = "linux") { remedy } else { "this works only on Linux, so go without it" };
        StartError::Os { doing, error: io::Error::new(error.kind(), format!("{error}; {remedy}")) }
    }
}
