//! The memory of this process, as the kernel reports it in `/proc/self/status`.

/// Returns the memory of this process that is in RAM now, in bytes. Returns `None` if the kernel does not report it.
#[must_use]
pub fn resident() -> Option<u64> {
    figure("VmRSS:")
}

/// Returns the highest value of [`resident`] so far.
#[must_use]
pub fn resident_at_most() -> Option<u64> {
    figure("VmHWM:")
}

fn figure(name: &str) -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1_024)
}
