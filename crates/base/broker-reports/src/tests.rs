//! Compares each report with the text that release 0.2.0 sends and reads.

use std::collections::BTreeMap;
use std::fmt::Debug;

use client_core::ClusterHealth;
use wire::{Str, Uuid};

use crate::*;

fn decode<R: Report>(text: &[(&str, &str)]) -> Result<Option<R>, InvalidEntry> {
    let entry = |(name, value): &(&str, &str)| (Str::copy_from(name), Str::copy_from(value));
    R::decode(&Vec::from_iter(text.iter().map(entry)))
}

#[track_caller]
fn assert_text<R: Report + Debug + PartialEq>(report: R, text: &[(&str, &str)]) {
    let entries = report.encode();
    let written = entries.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    assert_eq!(Vec::from_iter(written), text);
    let of_later_release = [text, &[("later", "any thing")]].concat();
    assert_eq!(decode(&of_later_release), Ok(Some(report)));
    assert_eq!(decode::<R>(&[]), Ok(None), "Apache Kafka returns no entries");
}

fn text(value: &str) -> Option<String> {
    Some(value.to_owned())
}

#[test]
fn writers() {
    let writer = |records, client: &str| WriterCount {
        records,
        topic: "orders".to_owned(),
        client: client.to_owned(),
    };
    let report = WritersReport { since_ms: 5, writers: vec![writer(7, "the shop"), writer(1, "")] };
    assert_text(report, &[("ottla.writers", "since 5\n7 orders the shop\n1 orders \n")]);
}

#[test]
fn traffic() {
    let report = TrafficReport {
        version: "0.2.0".to_owned(),
        produce: Histogram([(500, 98), (4_000, 2)].into()),
        fetch: Histogram::default(),
        cold_read_bytes: None,
        flush: Histogram::default(),
        journal_bytes: None,
        since: text("ab-1"),
        cursor: text("ab-2"),
        topics: vec![TopicTraffic { name: "a.b".to_owned(), bytes_in: 3, bytes_out: 4 }],
    };
    let released = [
        ("ottla.traffic", "0.2.0"),
        ("produce", "500:98 4000:2"),
        ("fetch", ""),
        ("since", "ab-1"),
        ("version", "ab-2"),
        ("topic.a.b", "3 4"),
    ];
    assert_text(report.clone(), &released);
    let of_disks = [("cold.read", "7"), ("flush", "90:3"), ("journal", "8192")];
    let current = [&released[..3], &of_disks, &released[3..]].concat();
    let flush = Histogram([(90, 3)].into());
    let report = TrafficReport { cold_read_bytes: Some(7), flush, ..report };
    assert_text(TrafficReport { journal_bytes: Some(8192), ..report }, &current);
    let with = |name, value| decode::<TrafficReport>(&[released[0], (name, value)]);
    assert!(with("topic.a", "3 4 5").is_ok(), "a later release may add a word");
    for (name, value) in [("topic.a", "3"), ("topic.a", "x 4"), ("fetch", "1"), ("fetch", "1:-1")] {
        assert_eq!(with(name, value), Err(InvalidEntry::new(name)), "{value}");
    }
}

#[test]
fn load() {
    let topic_id: Uuid = "AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap();
    let replica = ReplicaLoad { topic_id, partition: 2, size: 30, bytes_in: 4, bytes_out: 5 };
    let report = LoadReport { produce: Histogram([(9, 1)].into()), replicas: vec![replica; 257] };
    let row = "AAAAAAAAAAAAAAAAAAAAAQ 2 30 4 5";
    let rows = [row; 256].join(",");
    assert_text(report, &[("produce", "9:1"), ("replicas.0", &rows), ("replicas.1", row)]);
}

#[test]
fn local_damage() {
    let local_damage = vec![LocalDamage {
        broker: 2,
        topic: "a.b".to_owned(),
        partition: 1,
        start_offset: 10,
        end_offset: 20,
        reason: "it is gone".to_owned(),
    }];
    let report = StorageReport { local_damage, ..StorageReport::default() };
    assert_text(report, &[("unreadable.a.b:1:10", "2 20 it is gone")]);
}

#[test]
fn storage() {
    let damage = DamagedRange {
        topic: "a.b".to_owned(),
        partition: 1,
        start_offset: 10,
        end_offset: 20,
        is_rebuildable: true,
        reason: "it is gone".to_owned(),
    };
    let report = StorageReport {
        version: text("0.2.0"),
        damage: vec![damage],
        local_damage: Vec::new(),
        remote: [("a.b".to_owned(), Remote { bytes: 10, lag_bytes: 1, lag_ms: 5 })].into(),
        tiering_error: text("it is foreign"),
        is_held: true,
        replaced: text("by cluster b"),
        failed_shards: vec![FailedShards { broker: 2, topic: "g".to_owned(), partitions: 4 }],
        strays: vec![Stray { broker: 2, topic: "t".to_owned(), path: "/my data".to_owned() }],
        mirrors: ["10.0.0.7".to_owned()].into(),
        unenforced: vec![Unenforced { broker: 2, reason: "no class".to_owned() }],
        ignores_zookeeper: Some(2),
        backups: None,
        invalid: Vec::new(),
    };
    let released = [
        ("ottla.storage", "0.2.0"),
        ("damaged.a.b:1:10", "20 true it is gone"),
        ("remote.a.b", "10 1 5"),
        ("tiering.error", "it is foreign"),
        ("recovery.hold", "true"),
        ("recovery.replaced", "by cluster b"),
        ("coordinator.g", "2 4"),
        ("stray.t", "2 /my data"),
        ("mirror.10.0.0.7", "true"),
        ("unenforced.0", "2 no class"),
        ("zookeeper.ignored", "2"),
    ];
    assert_text(report.clone(), &released);
    let with_malformed = [&[("remote.c", "x")], &released[..]].concat();
    let invalid = vec![InvalidEntry::new("remote.c")];
    assert_eq!(decode(&with_malformed), Ok(Some(StorageReport { invalid, ..report })));
}

#[test]
fn backups() {
    let newest = ListedBackup {
        id: "x".to_owned(),
        time_ms: 7,
        bytes: 9,
        new_bytes: 1,
        lacks_secrets: true,
    };
    let schedule = BackupSchedule {
        interval_ms: 1_000,
        age_ms: 20,
        count: 2,
        is_running: false,
        location: "file:///a b".to_owned(),
        error: text("it is full"),
        waiting: text("a prune"),
        selection: text("a.*"),
        foreign: 3,
        unerased_bytes: Some(4),
        cuts: Some(Cuts { interval_ms: 5_000, lag_ms: 6, stalled_ms: 7, count: 8 }),
        drill: text("{}"),
        cut_error: text("no leader"),
        failed: [("a.b".to_owned(), "denied".to_owned())].into(),
        newest: vec![newest],
    };
    let released = [
        ("backups", "1000 20 2 false file:///a b"),
        ("backups.error", "it is full"),
        ("backups.waiting", "a prune"),
        ("backups.selection", "a.*"),
        ("backups.foreign", "3"),
        ("backups.unerased", "4"),
        ("backups.cuts", "5000 6 7 8"),
        ("backups.drill", "{}"),
        ("backups.cuts.error", "no leader"),
        ("backups.failed.a.b", "denied"),
        ("backup.x", "7 9 1 true"),
    ];
    assert_text(StorageReport { backups: Some(schedule), ..StorageReport::default() }, &released);
}

#[test]
fn recovery() {
    let addresses = vec!["a:1".to_owned(), "b:2".to_owned()];
    let released =
        [("ottla.recovery", "a:1,b:2"), ("recovery.hold", "{}"), ("recovery.activated.ms", "7")];
    let report =
        RecoveryReport { addresses, hold: text("{}"), activated: text("7"), ..Default::default() };
    assert_text(report.clone(), &released);
    let of_fence = [("recovery.fence", "{}"), ("recovery.replaced", "[]")];
    let fenced = RecoveryReport { fence: text("{}"), replaced: text("[]"), ..report };
    assert_text(fenced, &[&released[..], &of_fence[..]].concat());
}

#[test]
fn services() {
    let setting = system_topics::all().find_map(|row| row.setting).unwrap();
    let report = ServicesReport {
        topic_settings: vec![(Str::from_static(setting), Str::from_static("mine"))],
        audit_topic: text("audit"),
        history: text("00000000000000ab"),
        backup_format: Some(5),
        running: [("a.b".to_owned(), "connect".to_owned())].into(),
    };
    let released = [
        (setting, "mine"),
        ("audit.log.topic", "audit"),
        ("history", "00000000000000ab"),
        ("backup.format", "5"),
        ("running.a.b", "connect"),
    ];
    assert_text(report, &released);
}

#[test]
fn health() {
    let report = ClusterHealth {
        demoted: BTreeMap::from([(1, Str::from_static("a repair"))]),
        degraded: BTreeMap::from([(2, Str::from_static("a slow disk"))]),
        in_effect: [1].into(),
        reporter: 0,
        metadata_offset: 42,
    };
    let released = [
        ("metadata.offset", "42"),
        ("broker.demoted.1", "a repair"),
        ("broker.degraded.2", "a slow disk"),
        ("in.effect.1", ""),
    ];
    assert_text(report, &released);
}

#[test]
fn push() {
    let report = PushReport {
        state: "failing".to_owned(),
        acknowledged: 5,
        failed: 2,
        error: text("status 500"),
        error_ms: Some(9),
    };
    let released = [
        ("state", "failing"),
        ("acknowledged", "5"),
        ("failed", "2"),
        ("error", "status 500"),
        ("error.ms", "9"),
    ];
    assert_text(report, &released);
}

#[test]
fn queue_records() {
    let range = StateRange { first: 3, last: 5, attempts: 1, state: "in flight".to_owned() };
    assert_text(QueueRecordsReport { ranges: vec![range] }, &[("states", "3 5 1 in flight\n")]);
}
