//! Measures the processor time of threads by the scheduler's statistics, and reads the memory of processes.

use std::fs;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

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
