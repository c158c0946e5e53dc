//! The brokers' conditions and the risks: observations in, lists out.

use cluster_settings::{Note, NoteKind};
use job_status::{JobState, JobStatus};

use crate::evaluate::evaluate;
use crate::observe::{Disk, Group, Observations, Partition};
use crate::thresholds::Receivers;
use crate::{
    Absence, Certificate, Condition, DiskGrowth, Dismissal, Impact, Kind, LoggedFault, Problem,
    ProblemList, Resource, Thresholds, Usage, Viewer, prometheus,
};

const NONE: [&str; 0] = [];
const DAY: i64 = 86_400;

struct Site {
    seen: Observations,
    list: ProblemList,
}

impl Site {
    /// Three brokers on the loopback interface, so that they need neither backups nor receivers.
    fn new() -> Self {
        let mut seen = Observations::default();
        for id in 1..=3 {
            seen.addresses.insert(id, "localhost".to_owned());
            seen.layout.leaders.insert(id, 30);
            seen.conditions
                .known
                .insert(id, Condition { has_console: true, ..Condition::default() });
        }
        seen.receivers = Some(Receivers::default());
        Self { seen, list: ProblemList::default() }
    }

    fn broker(&mut self, id: i32) -> &mut Condition {
        self.seen.conditions.known.get_mut(&id).unwrap()
    }

    /// Evaluates, and returns the raised problems and then the open risks.
    fn at(&mut self, seconds: i64) -> Vec<String> {
        let list = evaluate(&self.seen, Some(&Thresholds::default()), &self.list, seconds * 1_000);
        self.list = serde_json::from_slice(&serde_json::to_vec(&list).unwrap()).unwrap();
        let problems = list.raised().map(|it| format!("{} {}", it.kind.name(), it.id()));
        problems.chain(list.open_risks().map(|it| format!("risk {}", it.id()))).collect()
    }

    /// Evaluates every minute from `from` on, so that delays pass.
    fn until(&mut self, from: i64, seconds: i64) -> Vec<String> {
        (from..seconds).step_by(60).for_each(|it| drop(self.at(it)));
        self.at(seconds)
    }

    fn dismiss(&mut self, id: &str, until_ms: Option<i64>) {
        let dismissal =
            Dismissal { id: id.into(), by: "User:ann".into(), until_ms, ..Dismissal::default() };
        self.seen.dismissals.insert(id.into(), dismissal);
    }

    fn back_up(&mut self, more: &[(&str, &str)]) {
        self.seen.reports.storage = Default::default();
        let schedule = [("backups", "3600000 20 1 false file:///b")];
        self.seen.reports.storage.add(schedule.iter().chain(more).copied());
    }
}

fn certificate(is_ca: bool, from: i64, until: i64) -> Certificate {
    Certificate {
        listener: "CLIENTS".into(),
        is_ca,
        subject: "CN=a".into(),
        not_before_ms: from * 1_000,
        not_after_ms: until * 1_000,
    }
}

#[test]
fn a_certificate_is_a_risk_then_a_warning_and_then_an_error() {
    let mut site = Site::new();
    site.broker(2).certificates = vec![certificate(false, 0, 365 * DAY)];
    assert_eq!(site.at(334 * DAY), NONE);
    assert_eq!(site.at(335 * DAY), ["risk node/2/certificate"]);
    assert_eq!(site.list.risks[0].deadline_ms, Some(365 * DAY * 1_000));
    assert!(site.list.problems.is_empty() && site.list.is_resolved("node/2/certificate"));
    site.dismiss("node/2/certificate", Some(365 * DAY * 1_000));
    assert_eq!(site.at(357 * DAY), NONE);
    assert_eq!(site.at(358 * DAY), ["CertificateExpiring node/2/certificate"]);
    assert_eq!(site.at(365 * DAY + 1), ["CertificateExpired node/2/certificate"]);
    assert!(site.list.problems[0].is_error());
    // The dismissal has ended with that certificate.
    site.broker(2).certificates = vec![certificate(false, 365 * DAY, 730 * DAY)];
    assert_eq!(site.at(366 * DAY), NONE);
    assert_eq!(site.at(701 * DAY), ["risk node/2/certificate"]);
}

#[test]
fn lost_records_are_a_problem_until_a_later_dismissal() {
    let mut site = Site::new();
    let lose = |site: &mut Site, partition, found_ms| {
        let end = crate::LostEnd { partition, first_offset: 5, count: 100, found_ms };
        site.broker(partition).lost_ends.insert("t".into(), vec![end]);
    };
    lose(&mut site, 2, 0);
    assert_eq!(site.at(0), ["RecordsLost lost/t"]);
    let cause = site.list.problems[0].cause.as_deref();
    assert_eq!(cause, Some("partition 2 lacks at least 100 records from offset 5"));
    site.dismiss("lost/t", None);
    assert_eq!(site.at(10), NONE);
    lose(&mut site, 3, 20_000);
    assert_eq!(site.at(20), ["RecordsLost lost/t"]);
}

#[test]
fn a_short_lived_certificate_alerts_only_if_its_renewal_is_late() {
    let mut site = Site::new();
    site.broker(1).certificates = vec![certificate(false, 0, 3_600)];
    assert_eq!(site.at(2_400), ["risk node/1/certificate"]);
    // Nor does it while its broker is silent.
    let condition = site.seen.conditions.known.remove(&1).unwrap();
    site.seen.conditions.errors.insert(1, "timed out".into());
    assert_eq!(site.at(2_410), ["risk node/1/certificate"]);
    site.seen.conditions.errors.clear();
    site.seen.conditions.known.insert(1, condition);
    assert_eq!(site.at(2_701), ["CertificateExpiring node/1/certificate"]);
}

#[test]
fn the_ca_of_all_brokers_is_one_risk() {
    let mut site = Site::new();
    for id in 1..=3 {
        site.broker(id).certificates = vec![certificate(true, -900 * DAY, 20 * DAY)];
    }
    assert_eq!(site.at(0), ["risk node/ca"]);
    assert_eq!(site.list.risks[0].title, "A TLS certificate of the CA expires soon");
}

#[test]
fn a_disk_alerts_two_hours_before_it_is_full_and_does_not_flap() {
    let mut site = Site::new();
    let mut with = |hours: u64, is_established| {
        let growth = DiskGrowth { bytes_per_hour: 9, available_bytes: 9 * hours, is_established };
        site.broker(1).disks.insert("/d".into(), growth);
        site.at(0)
    };
    assert_eq!(with(25, true), NONE);
    assert_eq!(with(1, false), ["risk node/1/disk:/d"]);
    assert_eq!(with(3, true), ["risk node/1/disk:/d"]);
    for hours in [2, 3, 4] {
        assert_eq!(with(hours, true), ["DiskFillingUp node/1/disk:/d"]);
    }
    assert_eq!(with(5, true), ["risk node/1/disk:/d"]);
}

#[test]
fn topics_that_cannot_grow_are_a_problem_after_several_attempts() {
    let mut site = Site::new();
    site.broker(1).growth_failure = Some("not authorized".to_owned());
    assert!(site.at(0).is_empty() && site.at(120).is_empty());
    assert_eq!(site.at(150), ["TopicsCannotGrow node/1/growth"]);
    site.broker(1).growth_failure = None;
    assert!(site.at(160).is_empty());
}

#[test]
fn work_that_the_memory_guard_has_stopped_is_a_problem() {
    let mut site = Site::new();
    site.broker(2).memory_stops = 3;
    assert_eq!(site.at(0), ["MemoryGuardStopsWork node/2/memory"]);
    site.broker(2).memory_stops = 0;
    assert!(site.at(600).is_empty());
}

#[test]
fn unchecked_ldap_accounts_are_a_problem_until_the_directory_confirms_them() {
    let mut site = Site::new();
    site.broker(2).unchecked_accounts = Some((3, "the directory has failed".to_owned()));
    assert!(site.at(0).is_empty());
    assert_eq!(site.at(30), ["DirectoryAccountsUnchecked node/2/directory"]);
    site.broker(2).unchecked_accounts = None;
    assert!(site.at(40).is_empty());
}

#[test]
fn what_the_node_rules_know_is_in_the_list_after_the_same_delays() {
    let mut site = Site::new();
    *site.broker(1) = Condition {
        unclean_topics: ["t".to_owned()].into(),
        corrupt_batches: 2,
        panics: 1,
        incomplete_replicas: 1,
        uncleanable: [("t".to_owned(), "a key is missing".to_owned())].into(),
        producer_ids: Usage { used: 81, limit: 100 },
        open_files: Usage { used: 81, limit: 100 },
        busy_percent: 91,
        ..Condition::default()
    };
    *site.broker(2) = Condition {
        unclean_topics: ["t".to_owned()].into(),
        producer_ids: Usage { used: 80, limit: 100 },
        open_files: Usage { used: 81, limit: 0 },
        busy_percent: 90,
        ..Condition::default()
    };
    let at_once = [
        "UncleanLeaderElection leader/unclean",
        "RequestsPanic node/1/panics",
        "CorruptBatches node/1/corruption",
    ];
    assert_eq!(site.at(0), at_once);
    assert_eq!([site.at(60).len(), site.until(60, 300).len()], [4, 6]);
    assert_eq!(site.until(300, 600).len(), 8);
    site.seen.conditions.known.clear();
    site.seen.conditions.errors.insert(1, "timed out".into());
    assert_eq!(site.at(610).len(), 8);
    // A broker of an earlier release has no report, which is no problem.
    site.seen.conditions.errors.clear();
    site.seen.conditions.lacking = vec![1, 2, 3];
    assert!(site.at(620).is_empty() && site.list.problems.is_empty());
}

#[test]
fn backups_that_no_broker_can_take_are_behind() {
    let mut site = Site::new();
    let behind = "BackupsBehind storage/backups".to_owned();
    let text = "it cannot take backups: its data directory is a copy".to_owned();
    site.broker(1).settings.push(Note { kind: NoteKind::Lacks, text, stops_backups: true });
    assert!(site.at(0).contains(&behind));
    site.back_up(&[]);
    assert!(!site.until(60, 600).contains(&behind));
}

#[test]
fn a_lost_broker_affects_clients_only_below_the_minimum_isr() {
    let mut site = Site::new();
    site.seen.addresses.insert(3, "127.0.0.3".into());
    site.seen.hosts.insert(3);
    site.seen.absent.insert(3);
    site.seen.absences.insert(3, Absence { since_ms: 0, is_planned: false });
    let topic = "t".to_owned();
    site.seen.partitions.push(Partition { topic, index: 0, is_offline: false, missing: vec![3] });
    assert_eq!(site.at(10), ["BrokerDown broker/3"]);
    let lost = &site.list.problems[0];
    assert_eq!((lost.impact, lost.affects.len()), (Impact::Unaffected, 0));
    assert_eq!(lost.hosts, ["127.0.0.3"]);
    site.broker(1).topics_below_min_isr.insert("t".into());
    assert_eq!(site.at(100), ["BrokerDown broker/3"]);
    let lost = &site.list.problems[0];
    assert_eq!((lost.impact, lost.affects.len()), (Impact::Affected, 1));
    site.seen.absent.clear();
    assert_eq!(site.until(110, 240), ["PartitionsBelowMinIsr replica/min-isr"]);
}

#[test]
fn only_a_cluster_for_other_hosts_needs_backups_drills_and_receivers() {
    let mut site = Site::new();
    assert_eq!(site.at(0), NONE);
    site.seen.addresses.insert(1, "kafka1".into());
    assert_eq!(site.at(1), ["risk alert/receivers", "risk storage/backup-schedule"]);
    site.dismiss("alert/receivers", None);
    site.seen.receivers = Some(Receivers { all: [1, 2].into(), failing: [1].into() });
    site.back_up(&[]);
    assert_eq!(site.at(2), ["risk storage/backup-first-drill"]);
    site.back_up(&[("backups.drill", "{}")]);
    site.seen.receivers = Some(Receivers { all: [1, 2].into(), failing: [1, 2].into() });
    assert_eq!(site.at(3), ["risk alert/deliveries"]);
}

#[test]
fn backups_without_secrets_are_a_problem_until_that_is_accepted() {
    let mut site = Site::new();
    site.back_up(&[("backup.new", "9 9 9 false"), ("backup.old", "1 9 9 true")]);
    assert_eq!(site.at(0), NONE);
    site.back_up(&[("backup.new", "9 9 9 true")]);
    assert_eq!(site.at(1), ["BackupsLackSecrets storage/backup-secrets"]);
    site.dismiss("storage/backup-secrets", None);
    assert_eq!(site.at(2), NONE);
    assert!(site.list.risks[0].dismissal.is_some());
}

#[test]
fn a_backup_job_fails_like_any_other_but_may_wait_for_its_first_topic() {
    let mut site = Site::new();
    site.back_up(&[]);
    let (kind, name) = ("backup".to_owned(), "scheduled".to_owned());
    site.seen.jobs.all.push(JobStatus {
        kind,
        name,
        state: JobState::Starting,
        ..Default::default()
    });
    assert_eq!(site.until(0, 600), NONE);
    site.back_up(&[("backups.error", "the secret access key is incorrect")]);
    site.seen.jobs.all[0].state = JobState::Retrying;
    site.seen.jobs.all[0].reason = Some("the secret access key is incorrect".into());
    assert_eq!(site.until(610, 729), NONE);
    assert_eq!(site.at(730), ["JobFailed job/scheduled"]);
    let problem = &site.list.problems[0];
    assert_eq!(problem.title, "The scheduled backup is retrying");
    assert_eq!(problem.cause.as_deref(), Some("the secret access key is incorrect"));
}

#[test]
fn one_replica_is_a_risk_from_three_brokers_on_and_can_be_dismissed_by_type() {
    let mut site = Site::new();
    site.seen.layout.single_replica = vec!["a".into(), "b".into()];
    assert_eq!(site.at(0), ["risk topic/a", "risk topic/b"]);
    let text = String::from_utf8(prometheus::metrics(&site.list).take()).unwrap();
    assert_eq!(text.matches("SingleReplica").count(), 1);
    assert!(text.contains("ottla_risks{type=\"SingleReplica\"} 2"), "{text}");
    site.dismiss("topic/a", None);
    assert_eq!(site.at(1), ["risk topic/b"]);
    site.dismiss("SingleReplica", None);
    assert_eq!(site.at(2), NONE);
    site.seen.layout.leaders.remove(&3);
    site.at(3);
    assert!(site.list.risks.is_empty());
}

#[test]
fn leaders_get_time_to_return_and_a_demoted_broker_has_none_on_purpose() {
    let mut site = Site::new();
    site.seen.layout.leaders = [(1, 45), (2, 45), (3, 0)].into();
    assert_eq!(site.until(0, 599), NONE);
    assert_eq!(site.at(600), ["risk leader/balance"]);
    site.seen.reports.health.demoted.insert(3, "maintenance".into());
    assert_eq!(site.at(610), ["BrokerDemoted broker/health/3"]);
}

#[test]
fn a_long_rebalance_and_a_large_backlog_alert_nobody() {
    let mut site = Site::new();
    let group = Group { is_rebalancing: true, records: 100_001, ..Group::default() };
    site.seen.consumers.groups.insert("g".into(), group);
    assert_eq!(site.until(0, 299), NONE);
    assert_eq!(site.until(300, 360), ["risk backlog/g", "risk rebalance/g"]);
}

#[test]
fn a_user_sees_only_the_risks_of_visible_resources_and_no_administrators_words() {
    struct OfTopic;
    impl Viewer for OfTopic {
        fn sees_transactional_id(&self, _: &str) -> bool {
            false
        }

        fn local(&self, resource: &Resource) -> Option<Resource> {
            (*resource == Resource::topic("acme.a")).then(|| Resource::topic("a"))
        }
        fn sees_details(&self, _: &Resource) -> bool {
            true
        }
    }
    let mut site = Site::new();
    site.seen.layout.single_replica = vec!["acme.a".into(), "b".into()];
    site.broker(1).certificates = vec![certificate(false, -900 * DAY, 20 * DAY)];
    site.dismiss("topic/acme.a", None);
    site.at(0);
    let shown = site.list.visible_to(&OfTopic);
    assert!(shown.risks.iter().map(Problem::id).eq(["topic/a"]) && shown.problems.is_empty());
    assert!(shown.knows_risks);
    assert_eq!(shown.risks[0].dismissal, Some(Dismissal::default()));
}

#[test]
fn a_command_quotes_the_name_that_a_client_has_chosen() {
    let command = |name| Problem::new(Kind::GroupLate, name, Resource::Cluster, 0).command.unwrap();
    assert_eq!(command("billing"), "ottla group show billing");
    assert_eq!(command("it's $(x)"), r"ottla group show 'it'\''s $(x)'");
    assert_eq!(command("--all"), "ottla group show -- --all");
}

#[test]
fn the_list_of_an_earlier_release_is_read() {
    let old = r#"{"problems": [{"kind": "broker", "subject": "1", "type": "BrokerDown",
        "level": "error", "state": "firing", "resource": {"type": "cluster"}, "title": "",
        "advice": "", "since_ms": 0, "due_ms": 0, "affects": [], "link": ""}]}"#;
    let list: ProblemList = serde_json::from_str(old).unwrap();
    assert!(list.problems[0].impact == Impact::Unknown && list.risks.is_empty());
    let list = list.with_unchecked_as_unknown();
    assert!(list.risks_gap().is_some() && !list.is_resolved("node/1/certificate"));
    assert!(list.is_resolved("broker/2"));
    let mut site = Site::new();
    site.at(0);
    let list = site.list.with_unchecked_as_unknown();
    assert!(list.risks_gap().is_none() && list.is_resolved("node/1/certificate"));
}

#[test]
fn the_command_of_an_alert_is_harmless() {
    let command = |kind| Problem::new(kind, "1", Resource::Cluster, 0).command.unwrap();
    assert_eq!([Kind::BrokerDown, Kind::BrokerFenced].map(command), ["ottla cluster"; 2]);
    let others = [Kind::TransactionBlocking, Kind::CertificateExpiring, Kind::CertificateExpired];
    assert_eq!(others.map(command), ["ottla doctor"; 3]);
}

#[test]
fn a_dismissal_ends_with_its_topic() {
    let mut site = Site::new();
    site.seen.layout.single_replica = vec!["a".into()];
    site.seen.layout.topic_ids.insert("a".into(), "first".into());
    let dismissal = Dismissal { topic_id: Some("first".into()), ..Dismissal::default() };
    site.seen.dismissals.insert("topic/a".into(), dismissal);
    assert_eq!(site.at(0), NONE);
    site.seen.layout.topic_ids.insert("a".into(), "second".into());
    assert_eq!(site.at(1), ["risk topic/a"]);
}

#[test]
fn the_node_rules_keep_their_names_severities_and_delays() {
    let rules = prometheus::deployed_rules();
    for (alert, delay, severity) in [
        ("NodeDown", "1m", "critical"),
        ("UncleanLeaderElections", "", "critical"),
        ("UnderMinIsrPartitionCount", "60s", "critical"),
        ("CorruptBatches", "", "warning"),
        ("IncompleteReplicas", "600s", "critical"),
        ("MetricsLeftOut", "15m", "warning"),
        ("TooLargeConsumerGroupLag", "300s", "warning"),
        ("TooManyProducerIds", "60s", "warning"),
        ("LogsNotCompacted", "300s", "warning"),
        ("DataThreadsBusy", "600s", "warning"),
        ("RequestsPanic", "", "critical"),
        ("FewFilesLeft", "300s", "warning"),
    ] {
        let name = format!("{alert}\n");
        let rule = rules.split("- alert: ").find(|it| it.starts_with(&name)).expect(alert);
        let found = rule.lines().find_map(|it| it.trim().strip_prefix("for: "));
        assert_eq!(found.unwrap_or_default(), delay, "{alert}");
        assert!(rule.contains(&format!("labels: {{severity: {severity}}}")), "{alert}");
    }
}

fn audit_fault() -> Vec<LoggedFault> {
    let text = "cannot write to audit topic …".into();
    vec![LoggedFault { module: "node::audit_topic".into(), text, since_ms: 0 }]
}

#[test]
fn a_fault_in_a_log_is_a_risk_that_can_be_dismissed_and_never_alerts() {
    let mut site = Site::new();
    site.broker(1).logged_faults = audit_fault();
    assert_eq!(site.at(600), ["risk node/1/log:node::audit_topic"]);
    assert!(site.list.risks[0].description().contains("cannot write to audit topic"));
    site.dismiss("node/1/log:node::audit_topic", None);
    assert_eq!(site.until(600, 6_000), NONE);
    assert!(site.list.problems.is_empty() && !Kind::FaultInLog.alerts());
}

#[test]
fn a_fault_in_a_log_is_listed_only_if_it_outlasts_an_outage() {
    let mut site = Site::new();
    site.broker(1).logged_faults = audit_fault();
    site.seen.reports.health.degraded.insert(1, "its disk is slow".into());
    assert_eq!(site.until(600, 1_800), ["BrokerDegraded broker/health/1"]);
    site.seen.reports.health.degraded.clear();
    assert_eq!(site.until(1_860, 2_220), NONE, "the broker still reports its last line");
    assert_eq!(site.at(2_340), ["risk node/1/log:node::audit_topic"]);
}

#[test]
fn a_full_disk_explains_only_the_faults_of_the_storage() {
    let mut site = Site::new();
    let storage = LoggedFault { module: "replication::flush".into(), ..LoggedFault::default() };
    site.broker(1).logged_faults = [audit_fault(), vec![storage]].concat();
    let path = "/d".into();
    let disk = Disk { broker: 1, path, is_offline: false, free_percent: Some(1), trash_bytes: 0 };
    site.seen.nodes.disks.push(disk);
    assert_eq!(site.at(600), ["DiskAlmostFull disk/1:/d", "risk node/1/log:node::audit_topic"]);
}

#[test]
fn objects_without_an_owner_are_one_risk_until_they_are_adopted() {
    let mut site = Site::new();
    site.broker(1).ownerless = vec!["queue jobs".to_owned()];
    site.broker(2).ownerless = vec!["queue mails".to_owned()];
    assert_eq!(site.at(0), ["risk owner/missing"]);
    assert_eq!(site.list.risks[0].cause.as_deref(), Some("among them: queue jobs, queue mails"));
    [1, 2].into_iter().for_each(|id| site.broker(id).ownerless.clear());
    assert_eq!(site.at(60), NONE);
}
