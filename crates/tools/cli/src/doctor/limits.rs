//! Checks the limits of the system that matter for a node.

use env::Env;

use super::{Finding, Findings};

/// The number of open files that a broker with some thousand partitions and connections needs.
const OPEN_FILES: u64 = 65_536;
/// Above this value, the kernel moves memory to the swap space too early.
const SWAPPINESS_MAX: u64 = 10;
/// A clock before this time (2025-01-01) was never set.
const CLOCK_MS_MIN: i64 = 1_735_689_600_000;

pub(super) fn look(env: &Env) -> Vec<Finding> {
    let mut findings = Findings::of("limits");
    let files = env.raise_open_files_limit();
    if files < OPEN_FILES {
        findings.warning(
            format!("the limit on open files is only {files}"),
            "Raise it for many partitions or clients: run `ulimit -Hn 1048576` before starting, \
             or set LimitNOFILE=1048576 in the systemd unit.",
        );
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

fn text(env: &Env, path: &str) -> Option<String> {
    String::from_utf8(env.files().read(path).ok()?).ok()
}

fn number(env: &Env, path: &str) -> Option<u64> {
    text(env, path)?.trim().parse().ok()
}

/// Tells whether there is swap space. The file has a line for each, after a header.
fn has_swap(env: &Env) -> bool {
    text(env, "/proc/swaps").is_some_and(|text| text.lines().count() > 1)
}
