//! Measures the processor time of this process by `getrusage`, and of single threads by the scheduler's statistics.
//! Also reads the memory of processes.

use std::fs;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::{TimeVal, TimeValLike};

/// The processor time that the threads of this process have used so far, and the number of their context switches. The
/// calling thread is not included, because it only observes.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    at: Instant,
    user: Duration,
    system: Duration,
    switches: u64,
}

/// The processor time that the threads of this process used in a period, and the number of their context switches.
#[derive(Clone, Copy, Debug)]
pub struct Used {
    /// The length of the period in which the processor time was measured.
    pub time: Duration,
    /// Processor time in the code of this process.
    pub user: Duration,
    /// Processor time in the kernel for this process, including the delivery on loopback.
    pub system: Duration,
    /// How often a thread gave up its core or lost it.
    pub switches: u64,
}

impl Usage {
    /// Reads the processor time and the number of context switches so far.
    ///
    /// # Errors
    /// If the kernel does not report them.
    pub fn now() -> Result<Self, Failure> {
        let usage = |who| getrusage(who).map_err(Failure::doing("asking what was used"));
        let (all, own) = (usage(UsageWho::RUSAGE_SELF)?, usage(UsageWho::RUSAGE_THREAD)?);
        let micros = |time: TimeVal| Duration::from_micros(u64::try_from(time.num_microseconds()).unwrap_or_default());
        let switches = |usage: &nix::sys::resource::Usage| {
            let switches = usage.voluntary_context_switches() + usage.involuntary_context_switches();
            u64::try_from(switches).unwrap_or_default()
        };
        Ok(Self {
            at: Instant::now(),
            user: micros(all.user_time()).saturating_sub(micros(own.user_time())),
            system: micros(all.system_time()).saturating_sub(micros(own.system_time())),
            switches: switches(&all).saturating_sub(switches(&own)),
        })
    }

    /// Returns how much the threads have used since an earlier moment.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Used {
        Used {
            time: self.at - earlier.at,
            user: self.user.saturating_sub(earlier.user),
            system: self.system.saturating_sub(earlier.system),
            switches: self.switches.saturating_sub(earlier.switches),
        }
    }
}

/// Returns how many nanoseconds each thread of this process has run, by thread id, for threads whose name has the given
/// prefix. The result is empty if the kernel keeps no such statistics (`/proc/PID/task/TID/schedstat`).
#[must_use]
pub fn threads(name_begins: &str) -> Vec<(u32, u64)> {
    threads_of("self", name_begins)
}

/// Returns how long the present threads of a process have run, or zero if the kernel keeps no such statistics.
#[must_use]
pub fn of_process(pid: u32) -> Duration {
    Duration::from_nanos(threads_of(&pid.to_string(), "").iter().map(|(_, ran)| ran).sum())
}

/// The file `/proc/PID/status` of a process, as it was at one moment.
#[derive(Debug)]
pub(crate) struct Status(String);

impl Status {
    pub(crate) fn of(pid: u32) -> Result<Self, Failure> {
        let path = format!("/proc/{pid}/status");
        fs::read_to_string(&path).map(Self).map_err(Failure::doing(path))
    }

    /// Returns the number of one line. Sizes are in KiB.
    pub(crate) fn figure(&self, key: &str) -> Result<u64, Failure> {
        let rest = self.0.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'));
        let number = rest.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
        number.ok_or_else(|| Failure::because(format_args!("the kernel does not report {key}")))
    }
}

/// The memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The allocated memory, whether used or not: the data of the process and the stacks of its threads.
    pub allocated: u64,
    /// The memory that is resident. An agent allocates at its start all that it will ever need, and each page becomes
    /// resident when it is first used.
    pub resident: u64,
}

impl Memory {
    pub(crate) fn of(pid: u32) -> Result<Self, Failure> {
        let status = Status::of(pid)?;
        Ok(Self { allocated: status.figure("VmData")? << 10, resident: status.figure("VmRSS")? << 10 })
    }
}

fn threads_of(process: &str, name_begins: &str) -> Vec<(u32, u64)> {
    let Ok(tasks) = fs::read_dir(format!("/proc/{process}/task")) else { return Vec::new() };
    let one = |task: std::io::Result<fs::DirEntry>| {
        let path = task.ok()?.path();
        let tid = path.file_name()?.to_str()?.parse().ok()?;
        if !fs::read_to_string(path.join("comm")).ok()?.starts_with(name_begins) {
            return None;
        }
        let ran = fs::read_to_string(path.join("schedstat")).ok()?.split_whitespace().next()?.parse().ok()?;
        Some((tid, ran))
    };
    tasks.filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_includes_other_threads() {
        let before = Usage::now().expect("getrusage");
        let (done, end) = std::sync::mpsc::channel::<()>();
        let work = std::thread::spawn(move || {
            while end.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty) {
                std::hint::spin_loop();
            }
        });
        let began = Instant::now();
        let used = |used: Used| used.user + used.system;
        while used(Usage::now().expect("getrusage").since(&before)) == Duration::ZERO {
            assert!(began.elapsed() < Duration::from_secs(20), "no processor time was counted");
            std::thread::sleep(Duration::from_millis(1));
        }
        drop(done);
        work.join().expect("no panic");
    }
}
