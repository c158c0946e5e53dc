//! Checks the limits of the system that matter for a node.

use env::{Env, OpenOptions};

use super::{Finding, Findings};

/// The number of open files that a broker with some thousand partitions and connections needs.
const OPEN_FILES: u64 = 65_536;
const RAISE_OPEN_FILES: &str = if cfg!(target_os = "linux") {
    "Raise it for many partitions or clients: run `ulimit -Hn 1048576` before starting, or set \
     LimitNOFILE=1048576 in the systemd unit."
} else {
    "Raise it for many partitions or clients: run `ulimit -n 65536` before starting, with \
     `sysctl kern.maxfilesperproc` at least as high."
};
/// Above this value, the kernel moves memory to the swap space too early.
const SWAPPINESS_MAX: u64 = 10;
/// A clock before this time (2025-01-01) was never set.
const CLOCK_MS_MIN: i64 = 1_735_689_600_000;

pub(super) fn look(env: &Env) -> Vec<Finding> {
    let mut findings = Findings::of("limits");
    let files = env.raise_open_files_limit();
    if files < OPEN_FILES {
        findings.warning(format!("the limit on open files is only {files}"), RAISE_OPEN_FILES);
    }
    if let Some(swappiness) = number(env, "/proc/sys/vm/swappiness")
        && swappiness > SWAPPINESS_MAX
        && has_swap(env)
    {
        findings.warning(
            format!("vm.swappiness is high ({swappiness})"),
            "Swapping increases latency: run `sysctl vm.swappiness=1`.",
        );
    }
    if env.clock().wall_ms() < CLOCK_MS_MIN {
        findings.bad(
            "the system clock is not set",
            "Record timestamps and retention depend on it: enable time synchronization (NTP).",
        );
    }
    if findings.all.is_empty() {
        findings.good(format!("the limit on open files is {files}"));
    }
    findings.all
}

/// Reads the start of a file in `/proc`, where files report a length of 0.
fn text(env: &Env, path: &str) -> Option<String> {
    let mut start = [0; 1024];
    let count = env.files().open(path, OpenOptions::read()).ok()?.read_at(&mut start, 0).ok()?;
    Some(String::from_utf8_lossy(&start[..count]).into_owned())
}

fn number(env: &Env, path: &str) -> Option<u64> {
    text(env, path)?.trim().parse().ok()
}

/// Tells whether there is swap space. The file has a line for each, after a header.
fn has_swap(env: &Env) -> bool {
    text(env, "/proc/swaps").is_some_and(|text| text.lines().count() > 1)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn kernel_settings_are_read() {
        let env = Env::os(&env::OsOptions::default()).unwrap();
        assert!(number(&env, "/proc/sys/vm/swappiness").is_some());
    }
}
