//! Finds the lasting faults in a node's log that no other kind of problem covers.
//!
//! An error of the cluster's own modules counts unless it is excepted, so a new one needs no entry
//! here. A warning counts only if it is listed, since most are about a client or a restart.

use std::collections::BTreeMap;

use health::{Kind, LoggedFault};
use tracing::Level;

/// A line that repeats is a fault once it has done so for this long.
const DURATION_MIN_MS: i64 = 600_000;
const FAULTS_MAX: usize = 10;
const TEXT_BYTES_MAX: usize = 300;

/// The modules whose errors count. Jobs have problems of their own.
const OWN_MODULES: &[&str] = &[
    "broker",
    "controller",
    "coordination",
    "ldap",
    "log",
    "net",
    "node",
    "ottla",
    "peers",
    "quorum_node",
    "replication",
    "requests",
    "service",
];

const EXCEPTED_MODULES: &[&str] = &[
    // A client can cause these.
    "broker::share",
    "controller::handlers",
    "replication::delete_records",
    "replication::moves",
    "requests::received",
    "service::tenant_instances",
    // `CoordinatorsFailed`
    "broker::coordinators",
    "coordination::task",
    // `CorruptBatches`, `IncompleteReplicas` and `RecordsDamaged`
    "log::log",
    "log::segment",
    "replication::damage",
    "replication::refill",
    // `RequestsPanic` and `FewFilesLeft`
    "net::accept",
    "net::end",
    // `CertificateExpiring` and `CertificateNotReloaded`
    "node::settings",
    "ottla::launch::secure",
    // `DiskOffline`, `PartitionsOffline` and `PartitionsUnderReplicated`
    "log::dirs",
    "replication::fetcher",
    "replication::replicas",
    // `RemoteRecordsDamaged` and `TieredStoreRefused`
    "replication::tiered::damage",
    "replication::tiered::gaps",
    "replication::tiered::owner",
];

/// How the warnings begin that count if they repeat.
pub(crate) const WARNINGS: &[&str] = &[
    "cannot flush the change history",
    "cannot load the LDAP groups",
    "cannot rebuild the indexes of",
    "cannot record the sent alerts",
    "cannot refresh the JWKS",
    "cannot remove files scheduled for deletion",
    "cannot remove the lost voter",
    "cannot rewrap the key of",
    "cannot roll the active segment of",
    "cannot store the high watermark of the metadata log",
    "cannot write to audit topic",
    "the controller rejected the log directory assignments",
];

/// How the errors begin that are logged once, after which a part of the node is missing until a restart.
pub(crate) const FINAL_ERRORS: &[&str] = &[
    "cannot start a log cleaner thread",
    "cannot start the log scrubber thread",
    "schema validation is unavailable",
    "the health checks have stopped",
];

/// By module, so the program bounds its size, and a dismissal outlasts an upgrade.
#[derive(Default)]
pub(crate) struct Faults(BTreeMap<&'static str, Streak>);

#[derive(Default)]
struct Streak {
    text: String,
    is_final: bool,
    /// Whether a line has come since the previous sample.
    has_new_line: bool,
    /// The first and the last sample with a new line.
    first_ms: Option<i64>,
    last_ms: i64,
}

fn is_in(module: &str, parents: &[&str]) -> bool {
    let mut rests = parents.iter().filter_map(|it| module.strip_prefix(it));
    rests.any(|it| it.is_empty() || it.starts_with("::"))
}

impl Faults {
    /// `text` is that of a warning or an error, without its values.
    pub(crate) fn note(&mut self, module: &'static str, level: Level, text: &str) {
        let begins = |all: &[&str]| all.iter().any(|it| text.starts_with(it));
        let counts = if level == Level::ERROR {
            is_in(module, OWN_MODULES) && !is_in(module, EXCEPTED_MODULES)
        } else {
            begins(WARNINGS)
        };
        if !counts {
            return;
        }
        let streak = self.0.entry(module).or_default();
        if !streak.is_final {
            text[..text.floor_char_boundary(TEXT_BYTES_MAX)].clone_into(&mut streak.text);
            streak.is_final = begins(FINAL_ERRORS);
            streak.has_new_line = true;
        }
    }

    /// Dates the new lines, so that logging reads no clock. Returns the faults that last.
    pub(crate) fn sample(&mut self, now_ms: i64) -> Vec<LoggedFault> {
        let mut lasting = Vec::new();
        for (module, streak) in &mut self.0 {
            if !streak.is_final && now_ms - streak.last_ms > Kind::FaultInLog.window_ms() {
                streak.first_ms = None;
            }
            if std::mem::take(&mut streak.has_new_line) {
                streak.first_ms = streak.first_ms.or(Some(now_ms));
                streak.last_ms = now_ms;
            }
            let Some(since_ms) = streak.first_ms else { continue };
            let lasts = streak.is_final || streak.last_ms - since_ms >= DURATION_MIN_MS;
            if lasts && lasting.len() < FAULTS_MAX {
                let text = streak.text.clone();
                lasting.push(LoggedFault { module: (*module).to_owned(), text, since_ms });
            }
        }
        lasting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs a line in each of `minutes`, and returns the minutes of an hour with a lasting fault.
    fn listed(module: &'static str, level: Level, text: &str, minutes: &[i64]) -> Vec<i64> {
        let mut faults = Faults::default();
        let is_listed = |minute: &i64| {
            if minutes.contains(minute) {
                faults.note(module, level, text);
            }
            !faults.sample(minute * 60_000).is_empty()
        };
        (0..60).filter(is_listed).collect()
    }

    #[test]
    fn a_fault_is_listed_from_ten_minutes_on_until_it_is_silent() {
        let expected: Vec<i64> = (10..=21).collect();
        let minutes = [0, 5, 10, 15];
        let error = "cannot delete old segments of …";
        assert_eq!(listed("replication::retention", Level::ERROR, error, &minutes), expected);
        let warning = "cannot refresh the JWKS, …";
        assert_eq!(listed("requests::token_keys", Level::WARN, warning, &minutes), expected);
    }

    #[test]
    fn a_part_that_did_not_start_stays_listed() {
        let text = "cannot start a log cleaner thread: …";
        assert_eq!(listed("replication::cleaner", Level::ERROR, text, &[1]).len(), 59);
    }

    #[test]
    fn bursts_are_not_listed() {
        let minutes = [0, 1, 2, 3, 10, 11, 18, 25];
        assert!(listed("controller::task", Level::ERROR, "failed", &minutes).is_empty());
    }

    #[test]
    fn clients_restarts_jobs_and_other_problems_are_not_listed() {
        let always: Vec<i64> = (0..60).collect();
        for (module, level, text) in [
            ("net::end", Level::WARN, "closed a connection: …"),
            ("requests::received", Level::ERROR, "…"),
            ("replication::fetcher::run", Level::WARN, "cannot fetch from broker …"),
            ("controller::task", Level::WARN, "the controller stalled"),
            ("connect::task", Level::ERROR, "task … failed: …"),
            ("log::segment::rot", Level::ERROR, "… is corrupt at byte …"),
            ("logger", Level::ERROR, "only begins like a module of the cluster"),
        ] {
            assert!(listed(module, level, text, &always).is_empty(), "{module}");
        }
    }

    #[test]
    fn a_report_has_a_bound() {
        let mut faults = Faults::default();
        let text = format!("cannot start a log cleaner thread{}", "…".repeat(1_000));
        OWN_MODULES.iter().for_each(|it| faults.note(it, Level::ERROR, &text));
        let report = faults.sample(0);
        assert_eq!(report.len(), FAULTS_MAX);
        assert!(report.iter().all(|it| it.text.len() <= TEXT_BYTES_MAX));
    }
}
