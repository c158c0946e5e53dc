//! The memory of the machine and of the control group.

use super::cgroup;

pub(crate) fn total() -> Option<u64> {
    limit(&cgroup::read)
}

fn limit(read: &dyn Fn(&str) -> String) -> Option<u64> {
    let mut bounds = Vec::from_iter(meminfo_bytes(&read("/proc/meminfo"), "MemTotal:"));
    let groups = read("/proc/self/cgroup");
    for (controller, file) in [("", "memory.max"), ("memory", "memory.limit_in_bytes")] {
        for directory in cgroup::directories(&groups, controller) {
            bounds.extend(read(&format!("{directory}/{file}")).trim().parse::<u64>().ok());
        }
    }
    bounds.into_iter().min()
}

/// Returns how much the page cache can grow before the kernel must evict something.
pub(crate) fn free() -> Option<u64> {
    headroom(&cgroup::read)
}

fn headroom(read: &dyn Fn(&str) -> String) -> Option<u64> {
    let mut bounds = Vec::from_iter(meminfo_bytes(&read("/proc/meminfo"), "MemFree:"));
    let groups = read("/proc/self/cgroup");
    for (controller, limit_file, usage_file) in [
        ("", "memory.max", "memory.current"),
        ("", "memory.high", "memory.current"),
        ("memory", "memory.limit_in_bytes", "memory.usage_in_bytes"),
    ] {
        for directory in cgroup::directories(&groups, controller) {
            let bytes =
                |file: &str| read(&format!("{directory}/{file}")).trim().parse::<u64>().ok();
            if let Some(limit) = bytes(limit_file) {
                bounds.extend(bytes(usage_file).map(|usage| limit.saturating_sub(usage)));
            }
        }
    }
    bounds.into_iter().min()
}

/// The counter includes the kills in control groups, and outlasts the group of a restarted container.
pub(crate) fn oom_kills() -> Option<(String, u64)> {
    let counters = cgroup::read("/proc/vmstat");
    let count = counters.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()?;
    Some((super::files::boot_id()?.trim().to_owned(), count))
}

/// Reads the line with this label, which is in KiB, and returns bytes.
pub(super) fn meminfo_bytes(meminfo: &str, label: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix(label))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        for (groups, file, expected) in [
            ("0::/", "memory.max", 500),
            ("0::/system.slice/ottla.service", "system.slice/ottla.service/memory.max", 500),
            ("0::/system.slice/ottla.service", "system.slice/memory.max", 500),
            ("0::/system.slice/ottla.service", "user.slice/memory.max", 1_024),
            ("5:cpu:/b\n4:memory:/docker/a\n0::/", "memory/memory.limit_in_bytes", 500),
            ("5:cpu:/b\n4:memory:/docker/a\n0::/", "memory/docker/a/memory.limit_in_bytes", 500),
        ] {
            let read = |path: &str| match path {
                "/proc/meminfo" => "MemTotal: 1 kB",
                "/proc/self/cgroup" => groups,
                _ if path.strip_prefix("/sys/fs/cgroup/") == Some(file) => "500\n",
                _ => "max\n",
            };
            assert_eq!(limit(&|path| read(path).to_owned()), Some(expected), "{file}");
        }
    }

    #[test]
    fn free_memory_is_the_least_that_the_host_or_a_group_has_left() {
        for (limit_file, usage_file, expected) in [
            ("pod/memory.max", "pod/memory.current", 200),
            ("pod/node/memory.high", "pod/node/memory.current", 200),
            ("memory/memory.limit_in_bytes", "memory/memory.usage_in_bytes", 200),
            ("other/memory.max", "other/memory.current", 1_024),
        ] {
            let read = |path: &str| match path.trim_start_matches("/sys/fs/cgroup/") {
                "/proc/meminfo" => "MemTotal: 9 kB\nMemFree: 1 kB",
                "/proc/self/cgroup" => "0::/pod/node",
                file if file == limit_file => "500\n",
                file if file == usage_file => "300\n",
                _ => "max\n",
            };
            assert_eq!(headroom(&|path| read(path).to_owned()), Some(expected), "{limit_file}");
        }
    }

    #[test]
    fn meminfo_is_in_kibibytes() {
        let text = "MemFree: 5 kB\nMemTotal:        2048 kB\n";
        assert_eq!(meminfo_bytes(text, "MemTotal:"), Some(2 << 20));
        assert_eq!(meminfo_bytes("MemTotal: many", "MemTotal:"), None);
    }
}
