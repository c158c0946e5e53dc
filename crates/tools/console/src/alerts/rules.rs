//! The same alerts as rules for Prometheus, which asks Ottla's own metrics.

use std::fmt::Write;

use super::settings::Settings;
use crate::survey::storage::{BACKUP_GRACE_MS, UPLOAD_LAG_MAX_MS};

/// A rule: its name, how long it must hold, how bad it is, what it asks, and what it says.
type Rule = (&'static str, &'static str, &'static str, String, &'static str);

/// A file of rules with what the settings ask for.
pub(super) fn text(settings: &Settings) -> String {
    let mut rules: Vec<Rule> = Vec::new();
    if settings.lag_seconds > 0 {
        let limit = settings.lag_seconds.saturating_mul(1_000);
        let lag = format!("kafka_consumergroup_lag_ms_max{}", others(&settings.except_groups));
        let expression = format!("max by (consumergroup) ({lag}) > {limit}");
        rules.push((
            "GroupLate",
            "1m",
            "warning",
            expression,
            "Consumer group {{ $labels.consumergroup }} is lagging",
        ));
    }
    if settings.connectors {
        let failed = "sum by (connector) (kafka_connect_worker_connector_failed_task_count) > 0";
        let says = "Connector {{ $labels.connector }} has failed";
        rules.push(("ConnectorFailed", "1m", "critical", failed.to_owned(), says));
    }
    if settings.disk_percent > 0 {
        let room = f64::from(settings.disk_percent) / 100.0;
        let free = "ottla_log_directory_free_bytes / ottla_log_directory_total_bytes";
        let says = "The disk {{ $labels.logDirectory }} of {{ $labels.instance }} is almost full";
        rules.push(("DiskAlmostFull", "5m", "warning", format!("{free} < {room}"), says));
        let lost = "kafka_log_logmanager_offlinelogdirectorycount > 0".to_owned();
        rules.push((
            "DiskLost",
            "0m",
            "critical",
            lost,
            "{{ $labels.instance }} has an offline log directory",
        ));
    }
    if settings.partitions {
        let offline = "sum(kafka_controller_kafkacontroller_offlinepartitionscount) > 0".to_owned();
        let says = "{{ $value }} partitions have no leader";
        rules.push(("PartitionsWithoutLeader", "1m", "critical", offline, says));
        let lack = "sum(kafka_server_replicamanager_underreplicatedpartitions) > 0".to_owned();
        rules.push((
            "PartitionsLackCopies",
            "5m",
            "warning",
            lack,
            "{{ $value }} partitions are under-replicated",
        ));
    }
    rules.push(balancer());
    rules.extend(storage());
    rules.extend(mirrors());
    rules.extend(jobs());
    let mut text = "groups:\n  - name: ottla-console\n    rules:\n".to_owned();
    for (name, time, severity, expression, says) in rules {
        // What JSON quotes, YAML reads.
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        // Writing to a string does not fail.
        let _ = write!(
            text,
            "      - alert: {name}\n        expr: {}\n        for: {time}\n        labels: \
             {{severity: {severity}}}\n        annotations: {{summary: {}}}\n",
            quoted(&expression),
            quoted(says),
        );
    }
    text
}

/// They have no setting: without tiered storage or a schedule, their metrics do not exist.
fn storage() -> [Rule; 4] {
    let damaged = "max by (topic) (ottla_remote_damaged_ranges) > 0".to_owned();
    let failed = "max by (topic) (ottla_backup_topic_failed) > 0".to_owned();
    let uploads =
        format!("max by (topic) (ottla_remote_copy_lag_seconds) > {}", UPLOAD_LAG_MAX_MS / 1_000);
    let backups = format!(
        "min(ottla_backup_age_seconds) > 2 * max(ottla_backup_interval_seconds) + {}",
        BACKUP_GRACE_MS / 1_000
    );
    let says = "Uploads of {{ $labels.topic }} to tiered storage are behind";
    [
        ("UploadsBehind", "1m", "warning", uploads, says),
        (
            "RemoteRecordsDamaged",
            "1m",
            "critical",
            damaged,
            "Remote records of {{ $labels.topic }} cannot be read",
        ),
        ("BackupsBehind", "1m", "critical", backups, "Scheduled backups are behind"),
        ("BackupLacksTopic", "1m", "critical", failed, "The backup of {{ $labels.topic }} failed"),
    ]
}

fn jobs() -> [Rule; 2] {
    [
        (
            "PushFailing",
            "2m",
            "critical",
            "max by (group) (ottla_push_failing) > 0".to_owned(),
            "The push subscription of queue {{ $labels.group }} is failing or blocked",
        ),
        (
            "IcebergTableFailing",
            "2m",
            "critical",
            "max by (topic) (ottla_iceberg_failing) > 0".to_owned(),
            "The Iceberg table of topic {{ $labels.topic }} is not being written",
        ),
    ]
}

fn balancer() -> Rule {
    let problems = "max by (kind) (ottla_balancer_problems) > 0".to_owned();
    let says = "Self-balancing cannot solve a problem: {{ $labels.kind }}";
    ("BalancerProblem", "5m", "warning", problems, says)
}

fn mirrors() -> [Rule; 2] {
    let seconds = crate::survey::mirrors::LAG_MAX_MS / 1_000;
    let behind = format!("max by (link) (ottla_mirror_lag_seconds) > {seconds}");
    let problems = "max by (link) (ottla_mirror_problems) > 0".to_owned();
    [
        ("MirrorBehind", "1m", "warning", behind, "Mirror link {{ $labels.link }} is behind"),
        (
            "MirrorProblem",
            "2m",
            "critical",
            problems,
            "Mirror link {{ $labels.link }} has a problem",
        ),
    ]
}

/// What leaves groups out, with their names as a regular expression.
fn others(names: &[String]) -> String {
    if names.is_empty() {
        return String::new();
    }
    let pattern = |name: &String| {
        let (name, end) = name.strip_suffix('*').map_or((name.as_str(), ""), |name| (name, ".*"));
        let mut pattern = String::new();
        for sign in name.chars() {
            if r"\.+*?()|[]{}^$".contains(sign) {
                pattern.push('\\');
            }
            pattern.push(sign);
        }
        pattern + end
    };
    let patterns: Vec<String> = names.iter().map(pattern).collect();
    format!("{{consumergroup!~{}}}", serde_json::Value::from(patterns.join("|")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_ask_what_the_settings_say() {
        let except_groups = vec!["test-*".to_owned(), "a.b".to_owned()];
        let settings =
            Settings { lag_seconds: 60, except_groups, disk_percent: 0, ..Settings::default() };
        let text = text(&settings);
        let expected = r#"        expr: "max by (consumergroup) (kafka_consumergroup_lag_ms_max{consumergroup!~\"test-.*|a\\\\.b\"}) > 60000""#;
        assert!(text.lines().any(|line| line == expected), "{text}");
        assert!(!text.contains("Disk") && text.contains("PartitionsWithoutLeader"));
    }
}
