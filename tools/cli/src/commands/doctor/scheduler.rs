//! Checks whether the host runs a process in time: measures the gaps of its scheduler, and looks for a CPU quota.
//!
//! Both are warnings only for the profile `realtime`. The other profiles forgive far longer pauses.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bruit::FastSuspicion;
use bruit_agent::config::AgentProfile;
use bruit_agent::protocol::view::Info;
use bruit_agent::terminal::output::micros;

use super::Check;

/// The length of each sleep whose end is measured.
const SLEEP: Duration = Duration::from_millis(1);

/// A limit on the processor time of a control group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Quota {
    permitted_us: u64,
    period_us: u64,
}

/// Measures the scheduler, and reads the quota of the agent's process, if this container sees it.
pub fn checks(info: &Info, pid: Option<u32>) -> Vec<Check> {
    let is_realtime = info.profile == AgentProfile::Realtime.name();
    let time = Duration::from_millis(if is_realtime { 2_000 } else { 200 });
    let groups = pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/cgroup")).ok());
    let quota = groups.map(|groups| quota(lowest_quota(Path::new("/sys/fs/cgroup"), &groups), is_realtime));
    [gaps(longest_gap(time), time, is_realtime)].into_iter().chain(quota).collect()
}

/// Sleeps briefly again and again for `time`, and returns the longest delay with which a sleep has ended.
fn longest_gap(time: Duration) -> Duration {
    let began = Instant::now();
    let (mut last, mut longest) = (began, Duration::ZERO);
    while last - began < time {
        sleep(SLEEP);
        let now = Instant::now();
        longest = longest.max((now - last).saturating_sub(SLEEP));
        last = now;
    }
    longest
}

/// Judges the longest gap. A short measurement misses the rare ones, so half of the permitted silence is too much.
fn gaps(longest: Duration, time: Duration, is_realtime: bool) -> Check {
    let shown = |time: Duration| micros(time.as_micros() as u64);
    let text = format!("within {}, the host woke an ordinary thread up to {} late", shown(time), shown(longest));
    if !is_realtime || longest < FastSuspicion::default().silence / 2 {
        return Check::ok("scheduler", text);
    }
    Check::warning(
        "scheduler",
        format!("{text}; longer gaps cause false suspicions, after which members suspect this agent later"),
        "give the agent --realtime-priority unless it has one, lower the load of the host, or raise fast_silence",
    )
}

fn quota(quota: Option<Quota>, is_realtime: bool) -> Check {
    let Some(Quota { permitted_us, period_us }) = quota else {
        return Check::ok("quota", "no CPU quota of the agent's control group was found");
    };
    let (permitted, period) = (micros(permitted_us), micros(period_us));
    let text =
        format!("a CPU quota of {permitted} in {period} stops the agent whenever its control group has used it up");
    if !is_realtime {
        return Check::ok("quota", format!("{text}, which matters only for the profile realtime"));
    }
    Check::warning("quota", text, "remove the quota: CPUQuota= of systemd, --cpus of Docker, limits.cpu of Kubernetes")
}

/// Returns the lowest quota of a process's control groups and of their ancestors. `groups` is the text of
/// `/proc/PID/cgroup`, and `root` the folder at which the groups are mounted.
fn lowest_quota(root: &Path, groups: &str) -> Option<Quota> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let has_quotas = controllers.is_empty() || controllers.split(',').any(|name| name == "cpu");
        let path = Path::new(path.trim_start_matches('/'));
        let quotas = path.ancestors().filter_map(|group| read_quota(&root.join(controllers).join(group)));
        has_quotas.then(|| quotas.collect::<Vec<_>>())
    };
    let share = |quota: &Quota| quota.permitted_us.saturating_mul(1_000) / quota.period_us.max(1);
    groups.lines().filter_map(of_line).flatten().min_by_key(share)
}

/// Reads the quota of one control group, of version 2 or 1. Without a quota, the first number is `max` or -1.
fn read_quota(group: &Path) -> Option<Quota> {
    let read = |name: &str| fs::read_to_string(group.join(name)).ok();
    let text = read("cpu.max").or_else(|| Some(read("cpu.cfs_quota_us")? + " " + &read("cpu.cfs_period_us")?))?;
    let mut numbers = text.split_whitespace().map(|number| number.parse().ok());
    Some(Quota { permitted_us: numbers.next()??, period_us: numbers.next()?? })
}

#[cfg(test)]
mod tests {
    use bruit_agent::protocol::status::Severity;

    use super::*;

    #[test]
    fn only_the_profile_realtime_is_warned() {
        let some = Some(Quota { permitted_us: 50_000, period_us: 100_000 });
        let gap = |ms, is_realtime| gaps(Duration::from_millis(ms), Duration::from_secs(2), is_realtime).severity;
        assert_eq!([gap(24, true), gap(25, true), gap(99, false)], [Severity::Ok, Severity::Warning, Severity::Ok]);
        let judged = [(None, true), (some, true), (some, false)].map(|(found, is)| quota(found, is).severity);
        assert_eq!(judged, [Severity::Ok, Severity::Warning, Severity::Ok]);
    }

    #[test]
    fn the_lowest_quota_of_all_ancestors_is_found() {
        let root = std::env::temp_dir().join(format!("bruit-quota-{}", std::process::id()));
        let files = [
            ("free/cpu.max", "max 100000\n"),
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/agent/cpu.max", "200000 100000\n"),
            ("cpu,cpuacct/cpu.cfs_quota_us", "-1\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            ("cpu,cpuacct/old/cpu.cfs_quota_us", "20000\n"),
            ("cpu,cpuacct/old/cpu.cfs_period_us", "100000\n"),
        ];
        for (name, text) in files {
            fs::create_dir_all(root.join(name).parent().expect("a folder")).expect("a folder of our own");
            fs::write(root.join(name), text).expect("a file of our own");
        }
        let groups = ["0::/free\n", "0::/pod/agent\n", "3:memory:/pod\n2:cpu,cpuacct:/old\n", "2:cpu,cpuacct:/\n", ""];
        let found = groups.map(|groups| lowest_quota(&root, groups).map(|quota| quota.permitted_us));
        fs::remove_dir_all(&root).expect("our own folder");
        assert_eq!(found, [None, Some(50_000), Some(20_000), None, None]);
    }
}
