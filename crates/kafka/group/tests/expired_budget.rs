//! The budget of expired offsets.

use coordinator::Shard as _;
use group::{Cluster, ClusterView, CommittedOffset, Record, Settings, Shard, Timer, Topic};
use wire::{Str, Uuid};

#[derive(Debug)]
struct AnyTopic;

impl Cluster for AnyTopic {
    fn topic(&self, _name: &str) -> Option<Topic> {
        Some(Topic { id: Uuid::ZERO, partitions: 20_000 })
    }

    fn topic_name(&self, _id: Uuid) -> Option<Str> {
        None
    }

    fn topic_names(&self) -> Vec<Str> {
        Vec::new()
    }

    fn racks(&self, _topic_id: Uuid, _partition: i32) -> Vec<Str> {
        Vec::new()
    }

    fn version(&self) -> i64 {
        0
    }

    fn group_setting(&self, _group_id: &str, _name: &str) -> Option<Str> {
        None
    }
}

#[test]
fn the_oldest_groups_and_one_that_is_too_large_are_deleted() {
    let mut shard = Shard::new(Settings::default(), ClusterView::new(AnyTopic));
    let small = (0..1_000).map(|nth| (format!("g{nth:03}"), 0));
    let large = (0..20_000).map(|partition| ("large".to_owned(), partition));
    for (time_ms, (group_id, partition)) in (0..).zip(small.chain(large)) {
        let value = Some(CommittedOffset {
            offset: 1,
            leader_epoch: -1,
            metadata: Str::new(),
            commit_timestamp_ms: time_ms,
            expire_timestamp_ms: None,
            topic_id: Uuid::ZERO,
            skipped: None,
        });
        let record =
            Record::Offset { group_id: group_id.into(), topic: "t".into(), partition, value };
        shard.replay(time_ms, None, record, time_ms);
    }
    drop(shard.loaded(0));
    let records = shard.expire(&Timer::Retention, 8 * 86_400_000).records;
    let deleted = records.iter().filter_map(|record| match record {
        Record::Group { group_id, value: None } => Some(group_id.to_string()),
        _ => None,
    });
    // 2 MiB hold 961 groups of 2,180 bytes.
    let expected = (0..39).map(|nth| format!("g{nth:03}")).chain(["large".to_owned()]);
    assert_eq!(Vec::from_iter(deleted), Vec::from_iter(expected));
    assert_eq!(records.len(), 20_000 + 39 + 40);
}
