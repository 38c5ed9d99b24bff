//! Finds out how much memory an experiment may use, from what this machine and its limits allow.

/// The address space that the process needs in addition to the memory of the nodes, in bytes: for the program, its
/// threads with their allocation arenas, and the simulator's own data.
const OVERHEAD: u64 = 256 << 20;

/// Returns how many bytes the nodes may allocate, or `None` if that is not known. This is the available memory
/// including swap space. If this process has a limit on its address space, the result is at most what that limit
/// leaves.
pub fn memory_available() -> Option<u64> {
    let file = |name: &str| std::fs::read_to_string(format!("/proc/{name}")).unwrap_or_default();
    let left = left_in_address_space(&file("self/limits"), &file("self/status"));
    available(&file("meminfo")).into_iter().chain(left).min()
}

/// Returns the memory that the machine has available.
fn available(meminfo: &str) -> Option<u64> {
    Some(kibibytes(meminfo, "MemAvailable:")? + kibibytes(meminfo, "SwapFree:").unwrap_or(0))
}

/// Returns how many more bytes this process may allocate within the limit on its address space, or `None` if there is
/// no limit.
fn left_in_address_space(limits: &str, status: &str) -> Option<u64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max address space"))?;
    let limit = line.split_whitespace().next()?.parse::<u64>().ok()?;
    Some(limit.saturating_sub(kibibytes(status, "VmSize:").unwrap_or(0) + OVERHEAD))
}

fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_memory_includes_swap() {
        let meminfo =
            "MemTotal:       16384000 kB\nMemFree:          100 kB\nMemAvailable:    2000 kB\nSwapFree:   24 kB\n";
        assert_eq!(available(meminfo), Some(2_024 * 1_024));
        assert_eq!(available("MemAvailable:    2000 kB\n"), Some(2_000 * 1_024));
        assert_eq!([available(""), available("MemAvailable: much\n")], [None, None]);
    }

    #[test]
    fn address_space_limit_is_respected() {
        let limits = |limit: &str| {
            format!(
                "Limit                     Soft Limit           Hard Limit           Units     \nMax address space         {limit}           unlimited            bytes     \n"
            )
        };
        let status = "Name:\tbruit\nVmPeak:\t  300 kB\nVmSize:\t    100 kB\n";
        assert_eq!(left_in_address_space(&limits("1500000000"), status), Some(1_500_000_000 - 100 * 1_024 - OVERHEAD));
        assert_eq!(left_in_address_space(&limits("1000"), status), Some(0));
        assert_eq!(
            [left_in_address_space(&limits("unlimited"), status), left_in_address_space("", status)],
            [None, None]
        );
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn linux_reports_memory_and_limits() {
        assert!(available(&std::fs::read_to_string("/proc/meminfo").expect("it is there")).is_some());
        assert!(std::fs::read_to_string("/proc/self/limits").expect("it is there").contains("\nMax address space  "));
    }
}
