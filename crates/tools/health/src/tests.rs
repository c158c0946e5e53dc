//! Observations in, lists out.

use client_core::lag::{GroupLag, Position, TimeLag};
use job_status::{Endpoint, JobState, JobStatus};

use crate::evaluate::evaluate;
use crate::kinds::KINDS;
use crate::observe::{Disk, Group, Observations, Partition};
use crate::{Absence, ProblemList, Resource, Thresholds, Viewer, add_external_jobs, prometheus};

const NONE: [&str; 0] = [];

#[derive(Default)]
struct Site {
    seen: Observations,
    list: ProblemList,
    thresholds: Thresholds,
}

impl Site {
    /// Evaluates, and returns a line for each raised problem.
    fn at(&mut self, seconds: i64) -> Vec<String> {
        let list = evaluate(&self.seen, Some(&self.thresholds), &self.list, seconds * 1_000);
        // Any evaluation may be another node's.
        self.list = serde_json::from_slice(&serde_json::to_vec(&list).unwrap()).unwrap();
        lines(&self.list)
    }

    fn job(&mut self, kind: &str, name: &str, state: JobState, input: &str) {
        self.seen.jobs.all.push(JobStatus {
            kind: kind.into(),
            name: name.into(),
            state,
            reason: Some("secret".into()),
            since_ms: Some(0),
            reads: vec![Endpoint::Topic(input.into()), Endpoint::Group(name.into())],
            writes: vec![Endpoint::Topic(name.into())],
            ..JobStatus::default()
        });
    }

    fn group(&mut self, name: &str, lag: TimeLag) {
        let group = Group { lag, topics: ["t".to_owned()].into(), ..Group::default() };
        self.seen.consumers.groups.insert(name.into(), group);
    }

    /// Broker 2 has the only replica of `t`, and one of `u`.
    fn lose_broker(&mut self, seconds: i64, is_planned: bool) {
        self.seen.hosts.insert(2);
        self.seen.absent.insert(2);
        self.seen.absences.insert(2, Absence { since_ms: seconds * 1_000, is_planned });
        for topic in ["t", "u"] {
            self.seen.partitions.push(Partition {
                topic: topic.into(),
                index: 0,
                is_offline: topic == "t",
                missing: vec![2],
            });
        }
    }

    fn repair_broker(&mut self) {
        self.seen.absent.clear();
        self.seen.partitions.retain(|it| !it.is_offline);
    }
}

fn lines(list: &ProblemList) -> Vec<String> {
    let lines = list.raised().map(|it| {
        let affects: Vec<_> = it.affects.iter().filter_map(Resource::name).collect();
        format!("{} {:?} [{}]", it.id(), it.state, affects.join(" "))
    });
    lines.collect()
}

#[test]
fn a_lost_broker_is_one_problem_and_its_consequences_get_time_to_pass() {
    let mut site = Site::default();
    site.lose_broker(0, false);
    site.job("view", "v", JobState::Retrying, "t");
    site.job("sink", "s", JobState::Running, "v");
    site.group("g", TimeLag::UNKNOWN);
    assert_eq!(site.at(9), NONE);
    for seconds in [10, 900] {
        assert_eq!(site.at(seconds), ["broker/2 Firing [t g s v]"]);
    }
    site.repair_broker();
    site.group("g", TimeLag::since(0));
    for seconds in [910, 920, 1_000] {
        assert_eq!(site.at(seconds), NONE);
    }
    assert_eq!(site.at(1_030), ["query/v Firing [s]", "lag/g Firing []"]);
}

#[test]
fn lag_is_judged_at_the_time_of_its_measurement() {
    let mut site = Site::default();
    site.group("g", TimeLag::since(0));
    site.seen.consumers.measured_ms = Some(1_000);
    for seconds in [1, 1_000, 2_000] {
        assert_eq!(site.at(seconds), NONE);
    }
    site.seen.consumers.measured_ms = Some(2_000_000);
    site.at(2_001);
    assert_eq!(site.at(3_000), ["lag/g Firing []"]);
}

#[test]
fn a_job_that_stops_after_an_outage_of_its_topic_gets_no_time_to_recover() {
    let mut site = Site::default();
    site.lose_broker(0, false);
    site.job("table", "a", JobState::Running, "t");
    assert_eq!(site.at(1), NONE);
    site.repair_broker();
    site.seen.jobs.all[0].state = JobState::Failed;
    assert_eq!(site.at(20), ["table/a Firing []"]);
}

#[test]
fn failed_coordinators_are_one_problem_and_their_groups_are_unknown() {
    let mut site = Site::default();
    site.group("g", TimeLag::since(0));
    site.at(400);
    site.seen = Observations::default();
    for value in ["1 2", "2 4"] {
        site.seen.reports.storage.add([("coordinator.__consumer_offsets", value)].into_iter());
    }
    assert_eq!(site.at(410), ["lag/g Unknown []"]);
    assert_eq!(
        site.at(455),
        ["leader/coordinators Firing [__consumer_offsets]", "lag/g Unknown []"]
    );
    site.seen = Observations::default();
    site.seen.reports.is_partial = true;
    assert_eq!(site.at(460), ["leader/coordinators Unknown [__consumer_offsets]"]);
    site.seen.reports.is_partial = false;
    assert_eq!(site.at(470), NONE);
}

#[test]
fn a_backup_that_missed_a_topic_gets_time_for_its_retry() {
    let mut site = Site::default();
    let entries = [("backups", "1000 20 2 false file:///b"), ("backups.failed.t", "refused")];
    site.seen.reports.storage.add(entries.into_iter());
    for seconds in [0, 119] {
        assert_eq!(site.at(seconds), NONE);
    }
    assert_eq!(site.at(120), ["storage/backup/t Firing []"]);
}

#[test]
fn a_team_has_its_own_lag_threshold() {
    let teams = r#"{"teams": [
        {"name": "all", "match": {"subjects": ["*"]}},
        {"name": "batch", "match": {"subjects": ["batch-*"]}, "lag_seconds": 0},
        {"name": "acme", "match": {"tenants": ["acme"]}, "lag_seconds": 10},
        {"name": "ann", "match": {"owners": ["ann"]}, "lag_seconds": 10}]}"#;
    let mut site = Site { thresholds: serde_json::from_str(teams).unwrap(), ..Site::default() };
    site.seen.tenants.push("acme".into());
    site.job("sink", "s", JobState::Running, "t");
    site.seen.jobs.all[0].owner = Some("User:ann".into());
    for group in ["batch-1", "acme.g", "other", "s"] {
        site.group(group, TimeLag::since(0));
    }
    assert_eq!(site.at(11), ["connector/s Firing []", "lag/acme.g Firing []"]);
    assert_eq!(site.at(301)[2..], ["lag/other Firing []"]);
}

#[test]
fn the_backlog_of_a_failure_is_the_same_alert() {
    let mut site = Site::default();
    site.job("sink", "s", JobState::Failed, "t");
    site.group("s", TimeLag::since(0));
    site.at(400);
    site.seen.jobs.all[0].state = JobState::Running;
    assert_eq!(site.at(410), ["connector/s Firing []"]);
    assert_eq!(site.list.problems[0].kind, crate::Kind::ConnectorFailed);
    site.group("s", TimeLag::NONE);
    assert_eq!(site.at(420), NONE);
}

#[test]
fn a_query_that_restarts_is_not_repaired_until_it_passes_its_record() {
    let mut site = Site::default();
    site.job("query", "q", JobState::Failed, "t");
    site.group("q", TimeLag::since(-1));
    site.at(0);
    site.seen.jobs.all[0].state = JobState::Running;
    assert_eq!(site.at(10), ["query/q Firing []"]);
    site.group("q", TimeLag::since(15_000));
    assert_eq!(site.at(20), NONE);
}

#[test]
fn a_restart_wakes_nobody() {
    let mut site = Site::default();
    for start in [0, 150] {
        site.lose_broker(start, true);
        assert_eq!(site.at(start + 100), NONE);
    }
    assert_eq!(site.at(270), ["broker/2 Firing [t]"]);
    let mut site = Site::default();
    for (seconds, is_down, raised) in [(0, true, 0), (30, false, 0), (60, true, 0), (120, true, 1)]
    {
        site.seen.failure = is_down.then(|| "refused".to_owned());
        assert_eq!(site.at(seconds).len(), raised);
    }
}

#[test]
fn unknown_resolves_nothing() {
    let blind: [fn(&mut Site); 4] = [
        |site| site.group("g", TimeLag::UNKNOWN),
        |site| site.seen.consumers.is_partial = true,
        |site| site.seen.failure = Some("refused".into()),
        |site| {
            site.group("g", TimeLag::UNKNOWN);
            site.lose_broker(400, true);
        },
    ];
    for hide in blind {
        let mut site = Site::default();
        site.group("g", TimeLag::since(0));
        assert_eq!(site.at(400), ["lag/g Firing []"]);
        site.seen = Observations::default();
        hide(&mut site);
        assert_eq!(site.at(410), ["lag/g Unknown []"]);
        site.list = ProblemList::default();
        site.at(420);
        assert!(!site.list.is_resolved("lag/g"), "also for an evaluator without a past");
        site.seen = Observations::default();
        site.at(430);
        assert!(site.list.is_resolved("lag/g"));
    }
}

#[test]
fn a_failed_job_covers_its_group_and_a_cycle_downstream_until_it_runs() {
    let mut site = Site::default();
    site.job("view", "a", JobState::Failed, "c");
    site.job("view", "b", JobState::Running, "a");
    site.job("view", "c", JobState::Running, "b");
    site.group("a", TimeLag::since(0));
    assert_eq!(site.at(400), ["query/a Firing [b c]"]);
    site.group("a", TimeLag::NONE);
    for state in [JobState::Unknown, JobState::Starting] {
        site.seen.jobs.all[0].state = state;
        assert_eq!(site.at(410), ["query/a Unknown [b c]"]);
    }
    site.seen.jobs.all[0].state = JobState::Running;
    assert_eq!(site.at(420), NONE);
}

#[test]
fn an_overdue_erasure_is_a_problem() {
    let mut site = Site::default();
    site.job("table", "a", JobState::Running, "t");
    site.seen.jobs.all[0].warnings.insert(JobStatus::ERASURE_OVERDUE.to_owned(), "tag".to_owned());
    for seconds in (1..600).step_by(30) {
        assert_eq!(site.at(seconds), NONE);
    }
    assert_eq!(site.at(601), ["table/a Firing []"]);
    assert_eq!(site.list.problems[0].kind.row().title, crate::Kind::ErasureOverdue.row().title);
    assert_eq!(site.list.problems[0].cause.as_deref(), Some("tag"));
}

#[test]
fn a_failure_does_not_hide_an_overdue_erasure() {
    let mut site = Site::default();
    site.job("table", "a", JobState::Failed, "t");
    site.seen.jobs.all[0].warnings.insert(JobStatus::ERASURE_OVERDUE.to_owned(), "tag".to_owned());
    // A failed table cannot catch up, so there is no grace period.
    for seconds in (1..=601).step_by(30) {
        assert_eq!(site.at(seconds), ["table/a Firing []", "table/a/erasure Firing []"]);
    }
    site.seen.jobs.all[0].state = JobState::Running;
    assert_eq!(site.at(610), ["table/a/erasure Firing []"]);
    site.seen.jobs.all[0].warnings.clear();
    assert_eq!(site.at(620), NONE);
}

#[test]
fn a_copy_that_differs_is_a_problem_until_it_is_equal() {
    let mut site = Site::default();
    site.job("source", "a", JobState::Running, "t");
    site.seen.jobs.all[0].warnings.insert(JobStatus::COPY_DIFFERS.to_owned(), "2 rows".to_owned());
    assert_eq!(site.at(1), ["connector/a Firing []"]);
    assert_eq!(site.list.problems[0].cause.as_deref(), Some("2 rows"));
    site.seen.jobs.all[0].warnings.clear();
    assert_eq!(site.at(2), NONE);
}

#[test]
fn a_paused_job_is_listed_only_if_it_feeds_others_and_alerts_nobody() {
    let mut site = Site::default();
    site.job("view", "a", JobState::Paused, "t");
    site.group("a", TimeLag::since(-400_000));
    assert_eq!(site.at(0), NONE);
    site.job("view", "b", JobState::Running, "a");
    assert_eq!(site.at(10), ["query/a Firing [b]"]);
    assert!(!site.list.problems[0].kind.alerts());
    site.seen.jobs.all[0].state = JobState::Running;
    assert_eq!(site.at(20), NONE, "it gets time to catch up");
}

#[test]
fn every_late_group_and_queue_with_dead_letters_is_named() {
    let mut site = Site::default();
    (0..600).for_each(|it| site.group(&format!("g{it}"), TimeLag::since(0)));
    site.group(&format!("{}t", system_topics::ICEBERG_GROUP_PREFIX), TimeLag::since(0));
    site.seen.consumers.dead_letters = vec![("q".into(), Some(1)), ("r".into(), Some(0))];
    assert_eq!(site.at(299), ["queue/q Firing []"]);
    assert_eq!(site.at(301).len(), 601);
}

#[test]
fn parked_records_are_dead_letters_also_while_they_cannot_be_counted() {
    let mut site = Site::default();
    site.seen.consumers.dead_letters = vec![("q".into(), Some(0))];
    let mut at = |seconds, parked, is_parked_unknown| {
        let group = Group { is_queue: true, parked, is_parked_unknown, ..Group::default() };
        site.seen.consumers.groups.insert("q".into(), group);
        site.at(seconds)
    };
    assert_eq!(at(0, 3, false), ["queue/q Firing []"]);
    assert_eq!(at(600, 0, true).len(), 1);
    at(1_200, 0, false);
    assert!(at(1_800, 0, false).is_empty());
}

#[test]
fn a_lost_quorum_covers_the_brokers_that_nothing_can_fence() {
    let mut site = Site::default();
    site.seen.nodes.lacks_controller = true;
    site.seen.jobs.silent.extend([2, 3]);
    site.seen.jobs.is_partial = true;
    site.at(0);
    assert_eq!(site.at(150), ["broker/quorum Firing []"]);
}

#[test]
fn a_connector_outside_the_brokers_is_unknown_while_connect_is_silent() {
    let (mut site, mut state) = (Site::default(), ProblemList::default());
    site.job("sink", "s", JobState::Failed, "t");
    site.group("s", TimeLag::since(0));
    let jobs = std::mem::take(&mut site.seen.jobs.all);
    site.at(400);
    add_external_jobs(&mut site.list, Some(jobs), &mut state);
    assert_eq!(lines(&site.list), ["connector/s Firing []"]);
    let mut list = ProblemList::default();
    add_external_jobs(&mut list, None, &mut state);
    assert_eq!(lines(&list), ["connector/s Unknown []"]);
}

#[test]
fn a_hidden_cause_is_not_named_but_its_consequence_is() {
    struct Only(&'static str);
    impl Viewer for Only {
        fn sees_transactional_id(&self, _: &str) -> bool {
            false
        }

        fn local(&self, resource: &Resource) -> Option<Resource> {
            (resource.name()? == self.0).then(|| resource.clone())
        }

        fn sees_details(&self, _: &Resource) -> bool {
            false
        }
    }
    let mut site = Site::default();
    site.job("source", "theirs", JobState::Failed, "t");
    site.job("view", "mine", JobState::Running, "theirs");
    site.at(0);
    for (own, other) in [("mine", "theirs"), ("theirs", "mine")] {
        let text = serde_json::to_string(&site.list.visible_to(&Only(own))).unwrap();
        assert!(text.contains(own) && !text.contains(other) && !text.contains("secret"), "{text}");
    }
}

#[test]
fn an_almost_full_disk_shows_the_bytes_of_its_trash() {
    let mut site = Site::default();
    for (broker, trash_bytes) in [(1, 0), (2, 3 << 29)] {
        let path = "/data".to_owned();
        let disk = Disk { broker, path, is_offline: false, free_percent: Some(7), trash_bytes };
        site.seen.nodes.disks.push(disk);
    }
    site.at(0);
    let causes: Vec<_> = site.list.raised().filter_map(|it| it.cause.as_deref()).collect();
    assert_eq!(causes, ["7 % is free", "7 % is free, and the trash holds 1.5 GiB"]);
}

#[test]
fn the_rule_files_and_the_guide_are_current() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let rules = prometheus::deployed_rules();
    for path in ["deploy/prometheus/rules.yml", "deploy/helm/ottla/files/rules.yml"] {
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(root.join(path), &rules).unwrap();
        }
        assert!(read(path) == rules, "{path}: run UPDATE=1 cargo test -p ottla-health");
    }
    let guide = read("docs/guide/monitoring/problems.md");
    for row in KINDS {
        assert!(guide.contains(&format!("`{}`", row.name)), "the guide lacks {}", row.name);
    }
}

/// The group `g`, with the committed offset and the lag of each partition.
fn measured(site: &mut Site, positions: &[(Option<i64>, TimeLag)]) {
    let mut group = GroupLag { has_members: true, ..GroupLag::default() };
    for (index, it) in (0..).zip(positions) {
        let position =
            Position { offset: it.0, end: Some(2_000), time: it.1, ..Position::default() };
        group.partitions.insert(("t".into(), index), position);
    }
    site.seen.consumers.groups.insert("g".into(), Group::new(&group));
}

#[test]
fn a_consumer_stuck_at_its_first_record_alerts_unless_it_is_ignored() {
    for lag in [TimeLag::UNKNOWN, TimeLag::since(0)] {
        let mut site = Site::default();
        measured(&mut site, &[(None, lag)]);
        for seconds in [0, 150, 299] {
            assert_eq!(site.at(seconds), NONE);
        }
        assert_eq!(site.at(301), ["lag/g Firing []"]);
        let kind = site.list.problems[0].kind;
        assert!(kind == crate::Kind::GroupNotCommitting && kind.alerts());
        site.thresholds.except_groups.push("g".into());
        site.at(310);
        assert!(site.list.is_resolved("lag/g"));
    }
}

#[test]
fn an_idle_partition_without_an_offset_keeps_no_alert_open() {
    let mut site = Site::default();
    measured(&mut site, &[(Some(1), TimeLag::since(0)), (None, TimeLag::UNKNOWN)]);
    site.at(390);
    assert_eq!(site.at(400), ["lag/g Firing []"]);
    measured(&mut site, &[(Some(2_000), TimeLag::NONE), (None, TimeLag::UNKNOWN)]);
    site.at(410);
    assert!(site.list.is_resolved("lag/g"));
}

#[test]
fn lag_that_stays_unknown_alerts_also_for_a_running_job() {
    let mut site = Site::default();
    measured(&mut site, &[(Some(1), TimeLag::UNKNOWN)]);
    for (name, state) in [("paused", JobState::Paused), ("running", JobState::Running)] {
        site.job("sink", name, state, "t");
        site.group(name, TimeLag::UNKNOWN);
    }
    for seconds in [0, 150, 300, 450, 599] {
        assert_eq!(site.at(seconds), NONE);
    }
    assert_eq!(site.at(600), ["lag/g Firing []", "lag/running Firing []"]);
    site.group("g", TimeLag::NONE);
    assert_eq!(site.at(610), ["lag/running Firing []"]);
}

#[test]
fn a_long_reassignment_is_not_under_replication() {
    let mut site = Site::default();
    for (topic, missing) in [("t", vec![3]), ("u", vec![2, 3])] {
        site.seen.adding.insert((topic.into(), 0), vec![3]);
        site.seen.partitions.push(Partition {
            topic: topic.into(),
            index: 0,
            is_offline: false,
            missing,
        });
    }
    site.at(0);
    site.at(150);
    assert_eq!(site.at(300), ["replica/partitions Firing [u]"]);
}

#[test]
fn records_that_were_deleted_unread_alert_until_the_group_is_past_them() {
    let mut site = Site::default();
    let mut at = |seconds, deleted| {
        let mut group = GroupLag::default();
        let position = Position { offset: Some(5), deleted, ..Position::default() };
        group.partitions.insert(("t".into(), 0), position);
        site.seen.consumers.groups.insert("g".into(), Group::new(&group));
        site.at(seconds)
    };
    for (seconds, deleted) in [(0, 1), (60, 1), (70, 9)] {
        assert_eq!(at(seconds, Some(deleted)), NONE);
    }
    assert_eq!(at(100, Some(9)), ["retention/g Firing []"]);
    assert_eq!(at(110, None), ["retention/g Unknown []"]);
    assert_eq!(at(120, Some(0)), NONE);
}

#[test]
fn stray_records_and_ignored_settings_are_problems_of_their_broker() {
    let mut site = Site::default();
    let entries = [
        ("stray.t", "2 /my data/t-0.1-stray"),
        ("stray.u", "2 /my data/u-0.2-stray"),
        ("unenforced.0", "2 principal.builder.class is not enforced."),
        ("zookeeper.ignored", "2"),
    ];
    site.seen.reports.storage.add(entries.into_iter());
    assert_eq!(
        site.at(0),
        [
            "broker/classes/2 Firing []",
            "broker/zookeeper/2 Firing []",
            "storage/stray/2 Firing [t u]"
        ]
    );
    assert!(site.list.problems[0].description().contains("principal.builder.class"));
    assert!(site.list.problems[2].description().contains("/my data/t-0.1-stray"));
}
