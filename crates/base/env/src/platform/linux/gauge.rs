//! Measures how far the process is from being killed for its memory.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use super::cgroup;
use super::memory::meminfo_bytes;

/// For each version of control groups: the controller, the file with the limit, and the lines of
/// `memory.stat` that the kernel cannot reclaim.
const VERSIONS: [(&str, &str, &[&str]); 2] = [
    (
        "",
        "memory.max",
        &["anon", "shmem", "sock", "kernel_stack", "pagetables", "slab_unreclaimable"],
    ),
    ("memory", "memory.limit_in_bytes", &["total_rss", "total_shmem"]),
];
/// Version 1 has a number near 2^63 for no limit.
const UNLIMITED: u64 = 1 << 60;

/// Its files stay open, since memory and file descriptors may run out together.
pub(crate) struct Gauge {
    memory: u64,
    meminfo: Option<File>,
    statm: Option<File>,
    groups: Vec<Group>,
}

/// A control group with a limit. Its usage includes that of other processes, such as Java workers.
struct Group {
    limit: File,
    stat: File,
    unreclaimable: &'static [&'static str],
}

fn read(file: &File) -> Option<String> {
    let mut buffer = vec![0; 8_192];
    let length = file.read_at(&mut buffer, 0).ok()?;
    buffer.truncate(length);
    String::from_utf8(buffer).ok()
}

fn sum_of_lines(stat: &str, names: &[&str]) -> Option<u64> {
    let lines = stat.lines().filter_map(|line| line.split_once(' '));
    let values = lines.filter(|(name, _)| names.contains(name));
    values.filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).reduce(u64::saturating_add)
}

impl Group {
    fn left(&self) -> Option<i64> {
        let limit = read(&self.limit)?.trim().parse::<u64>().ok().filter(|it| *it < UNLIMITED)?;
        Some(limit as i64 - sum_of_lines(&read(&self.stat)?, self.unreclaimable)? as i64)
    }
}

impl Gauge {
    /// `memory` is the limit of the process, for a system that does not report the usage of its group.
    pub(crate) fn open(memory: u64) -> Self {
        let own = cgroup::read("/proc/self/cgroup");
        let mut groups = Vec::new();
        for (controller, limit, unreclaimable) in VERSIONS {
            for directory in cgroup::directories(&own, controller) {
                let open = |name: &str| File::open(format!("{directory}/{name}")).ok();
                let files = open(limit).zip(open("memory.stat"));
                let group = files.map(|(limit, stat)| Group { limit, stat, unreclaimable });
                groups.extend(group.filter(|group| group.left().is_some()));
            }
        }
        let meminfo = File::open("/proc/meminfo").ok();
        Self { memory, meminfo, statm: File::open("/proc/self/statm").ok(), groups }
    }

    /// Returns the bytes that the process can still take: the least that the host or a group has.
    pub(crate) fn left(&self) -> i64 {
        let of_groups = self.groups.iter().filter_map(Group::left).min();
        let own = of_groups.unwrap_or_else(|| self.memory as i64 - self.anonymous().unwrap_or(0));
        self.left_on_host().map_or(own, |on_host| on_host.min(own))
    }

    fn left_on_host(&self) -> Option<i64> {
        let text = read(self.meminfo.as_ref()?)?;
        let swap = meminfo_bytes(&text, "SwapFree:").unwrap_or(0);
        Some((meminfo_bytes(&text, "MemAvailable:")? + swap) as i64)
    }

    fn anonymous(&self) -> Option<i64> {
        let text = read(self.statm.as_ref()?)?;
        let mut pages = text.split(' ').skip(1).map(|field| field.parse::<i64>().ok());
        let resident = pages.next()??;
        let of_files = pages.next()??;
        Some((resident - of_files) * rustix::param::page_size() as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_cache_does_not_count() {
        let [(.., second), (.., first)] = VERSIONS;
        assert_eq!(sum_of_lines("anon 5\nfile 900\nshmem 2\nanon_thp 4\n", second), Some(7));
        assert_eq!(sum_of_lines("rss 1\ntotal_cache 900\ntotal_rss 3\n", first), Some(3));
        assert_eq!(sum_of_lines("", first), None);
    }

    #[test]
    fn without_a_group_the_process_itself_counts() {
        let gauge = Gauge { groups: Vec::new(), meminfo: None, ..Gauge::open(1 << 40) };
        assert!((1 << 39..1 << 40).contains(&gauge.left()));
    }
}
