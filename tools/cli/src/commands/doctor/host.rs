//! Checks the settings of the host on which the agent runs.

use std::fs;

use bruit_agent::protocol::view::Info;
use bruit_agent::terminal::output::bytes;

use super::Check;

/// Checks the settings of the host on which the agent runs. Leaves out checks whose figures this system does not
/// provide. `pid` is the agent's process, if this container sees it.
pub fn checks(info: &Info, pid: Option<u32>) -> Vec<Check> {
    let read = |path: &str| fs::read_to_string(path).ok();
    let most = read("/proc/sys/net/core/rmem_max").and_then(|text| text.trim().parse().ok());
    let wanted = info.socket.receive_buffer_wanted_bytes;
    let clients = u64::from(info.clients.connections.max);
    let limits = pid.and_then(|pid| read(&format!("/proc/{pid}/limits")));
    let clock = read("/sys/devices/system/clocksource/clocksource0/current_clocksource");
    [
        most.map(|most| receive_buffer(wanted, info.socket.receive_buffer_bytes, most)),
        limits.as_deref().and_then(open_files_max).map(|max| open_files(max, clients)),
        clock.map(|source| clock_source(source.trim())),
        info.seal.as_ref().map(|seal| cipher(&seal.suite, seal.processor_lacks.as_deref())),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Checks whether the socket has the receive buffer that `net.recv_buffer` asks for. `most` is the present limit
/// `net.core.rmem_max`. Linux reports twice the size that it has granted.
fn receive_buffer(wanted: u64, reported: u64, most: u64) -> Check {
    let granted = reported / 2;
    if granted >= wanted {
        return Check::ok("buffer", format!("the socket has the receive buffer of {} that it asks for", bytes(wanted)));
    }
    let (granted, asked) = (bytes(granted), bytes(wanted));
    Check::warning(
        "buffer",
        format!("net.recv_buffer is {asked}, but the kernel has granted only {granted}, so bursts may be lost"),
        if most >= wanted {
            "net.core.rmem_max is high enough by now; restart the agent".to_owned()
        } else {
            format!("sysctl -w net.core.rmem_max={wanted}, then restart the agent")
        },
    )
}

/// Returns the number of files that a process may open, from the text of `/proc/PID/limits`.
fn open_files_max(limits: &str) -> Option<u64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    match line.split_whitespace().next()? {
        "unlimited" => Some(u64::MAX),
        number => number.parse().ok(),
    }
}

/// Checks whether the agent may open enough files to serve as many clients as it accepts.
fn open_files(max: u64, clients: u64) -> Check {
    // Each control client takes one file, and so does each HTTP client, of which there can be nearly as many. The agent itself
    // has about 20 files open, and gets 32 here to be safe.
    let needed = 2 * clients + 32;
    if max >= needed {
        return Check::ok("files", "the agent may open enough files for all its clients");
    }
    Check::warning(
        "files",
        format!("the agent may open only {max} files, too few for {clients} clients"),
        format!("ulimit -n {needed}, or LimitNOFILE={needed} in its systemd unit"),
    )
}

/// Checks whether the kernel can read its clock source quickly, because the event loop asks for the time very often.
fn clock_source(source: &str) -> Check {
    if !["hpet", "acpi_pm", "jiffies", "refined-jiffies"].contains(&source) {
        return Check::ok("clock", format!("the kernel reads the time from {source}, which is fast"));
    }
    Check::warning(
        "clock",
        format!("the kernel reads the time from {source}, which takes a microsecond or more each time"),
        "see /sys/devices/system/clocksource/clocksource0/available_clocksource for a better one, such as tsc",
    )
}

/// Checks whether the agent's processor has the instructions for its cipher.
fn cipher(suite: &str, lacks: Option<&str>) -> Check {
    let Some(lacks) = lacks else {
        return Check::ok("cipher", format!("the processor has the instructions for {suite}"));
    };
    let or_other_key =
        if lacks == "AVX" { ", or change to a key from `bruit keygen --cipher aes-256-gcm`" } else { "" };
    Check::warning(
        "cipher",
        format!("the processor has no {lacks} instructions, so {suite} is many times slower"),
        format!("give a virtual machine the processor type `host` or `x86-64-v3`{or_other_key}"),
    )
}

#[cfg(test)]
mod tests {
    use bruit_agent::protocol::status::Severity;

    use super::*;

    #[test]
    fn host_settings_are_judged() {
        let severity = |check: Check| (check.severity, check.check);
        let buffers = [
            (4 << 20, 425_984, 212_992, Severity::Warning, "the default is above the limit"),
            (4 << 20, 8 << 20, 4 << 20, Severity::Ok, "as much as it wants"),
            (16 << 20, 8 << 20, 4 << 20, Severity::Warning, "it wants more than the default"),
            (212_992, 425_984, 212_992, Severity::Ok, "it wants less than the default"),
            (4 << 20, 425_984, 4 << 20, Severity::Warning, "the limit was raised after its start"),
        ];
        for (wanted, reported, most, expected, why) in buffers {
            assert_eq!(severity(receive_buffer(wanted, reported, most)), (expected, "buffer"), "{why}");
        }
        assert_eq!(severity(open_files(1_024, 64)), (Severity::Ok, "files"));
        assert_eq!(severity(open_files(100, 64)), (Severity::Warning, "files"));
        assert_eq!(severity(clock_source("tsc")), (Severity::Ok, "clock"));
        assert_eq!(severity(clock_source("hpet")), (Severity::Warning, "clock"));
        assert_eq!(severity(cipher("AEGIS-128L", None)), (Severity::Ok, "cipher"));
        assert_eq!(severity(cipher("AEGIS-128L", Some("AVX"))), (Severity::Warning, "cipher"));
    }

    #[test]
    fn the_limit_on_files_is_read() {
        let limits = "Limit                     Soft Limit           Hard Limit           Units\n\
                      Max processes             63390                63390                processes\n\
                      Max open files            1024                 524288               files\n";
        assert_eq!(open_files_max(limits), Some(1_024));
        assert_eq!(
            open_files_max("Max open files            unlimited            unlimited            files"),
            Some(u64::MAX)
        );
        assert_eq!(open_files_max(""), None);
    }
}
