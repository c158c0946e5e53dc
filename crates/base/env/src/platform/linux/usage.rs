//! Reads the resource usage of this process from `/proc`.

use std::fs::{read_dir, read_to_string};
use std::time::Duration;

use crate::Usage;

pub(crate) fn measure() -> Usage {
    let page = rustix::param::page_size() as u64;
    let ticks = rustix::param::clock_ticks_per_second().max(1);
    let stat = Stat::parse(&read_to_string("/proc/self/stat").unwrap_or_default());
    let io = read_to_string("/proc/self/io").unwrap_or_default();
    let boot = read_to_string("/proc/stat").unwrap_or_default();
    let boot = field(&boot, "btime ").map_or(Duration::ZERO, Duration::from_secs);
    let of_ticks = |count: u64| Duration::from_millis(count.saturating_mul(1_000) / ticks);
    Usage {
        cpu: of_ticks(stat.cpu_ticks),
        resident_bytes: stat.resident_pages * page,
        virtual_bytes: stat.virtual_bytes,
        open_files: read_dir("/proc/self/fd").map_or(0, |files| files.count() as u64),
        threads: stat.threads,
        started: boot + of_ticks(stat.started_ticks),
        disk_read_bytes: field(&io, "read_bytes: ").unwrap_or(0),
        disk_write_bytes: field(&io, "write_bytes: ").unwrap_or(0),
        ..Usage::default()
    }
}

/// Returns the number on the line that begins with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()
}

/// The fields of `/proc/self/stat` that are needed.
#[derive(Debug, Default, PartialEq, Eq)]
struct Stat {
    cpu_ticks: u64,
    threads: u64,
    started_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(text: &str) -> Self {
        // The program's name, in brackets, may contain any characters.
        let after_name = text.rsplit_once(')').map_or("", |(_, rest)| rest);
        let fields: Vec<&str> = after_name.split_whitespace().collect();
        // proc(5) counts fields from 1, and the first one here is the third.
        let number = |field: usize| -> u64 {
            fields.get(field - 3).and_then(|text| text.parse().ok()).unwrap_or(0)
        };
        Self {
            cpu_ticks: number(14) + number(15),
            threads: number(20),
            started_ticks: number(22),
            virtual_bytes: number(23),
            resident_pages: number(24),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_is_read_whatever_the_program_is_called() {
        let text = "42 (a) b) c) S 1 2 3 4 5 6 7 8 9 10 100 23 12 13 14 15 7 0 5000 65536 16 99";
        let stat = Stat {
            cpu_ticks: 123,
            threads: 7,
            started_ticks: 5000,
            virtual_bytes: 65_536,
            resident_pages: 16,
        };
        assert_eq!(Stat::parse(text), stat);
        assert_eq!(Stat::parse("nothing"), Stat::default());
    }
}
