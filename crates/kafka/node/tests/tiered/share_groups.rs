//! Share groups read remote records.

use std::collections::BTreeSet;

use object_storage::{Fault, Operation};
use wire::messages::ShareFetchRequest;
use wire::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};

use super::*;

const GROUP_RESOURCE: i8 = 32;
const ACCEPT: i8 = 1;
const SMALL_TOPICS: Settings = &[
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
];

impl World {
    /// Acquires and accepts records up to the one with the number `last`, and returns their numbers.
    async fn share(&self, isolation: &'static str, more: Settings, last: i64) -> Vec<i64> {
        let settings =
            [("share.auto.offset.reset", "earliest"), ("share.isolation.level", isolation)];
        let changes = settings.iter().chain(more);
        let changes = changes.map(|&(name, value)| (name.into(), ConfigChange::Set(value.into())));
        self.admin.alter_configs(GROUP_RESOURCE, &"g".into(), changes.collect()).await.unwrap();
        let (topic_id, _) = crate::share_members::join(&self.cluster, &self.env, "m").await;
        let (connection, mut found) = (self.leader(0).await, Vec::new());
        let mut acknowledgement_batches = Vec::new();
        for share_session_epoch in 0..100 {
            let partitions = vec![FetchPartition { acknowledgement_batches, ..Default::default() }];
            let request = ShareFetchRequest {
                group_id: Some("g".into()),
                member_id: Some("m".into()),
                share_session_epoch,
                max_wait_ms: 500,
                min_bytes: 1,
                max_bytes: 1 << 20,
                max_records: 4,
                batch_size: 4,
                topics: vec![FetchTopic { topic_id, partitions, ..Default::default() }],
                ..Default::default()
            };
            let response = connection.call(&request).await.unwrap();
            assert_eq!(response.error_code, 0);
            acknowledgement_batches = Vec::new();
            for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
                assert_eq!((data.error_code, data.acknowledge_error_code), (0, 0));
                let mut acquired = BTreeSet::new();
                for range in &data.acquired_records {
                    acquired.extend(range.first_offset..=range.last_offset);
                    acknowledgement_batches.push(AcknowledgementBatch {
                        first_offset: range.first_offset,
                        last_offset: range.last_offset,
                        acknowledge_types: vec![ACCEPT],
                        ..Default::default()
                    });
                }
                let bytes = data.records.as_bytes().cloned().unwrap_or_default();
                for batch in records::batches(&bytes).map(Result::unwrap) {
                    if acquired.contains(&batch.base_offset()) && !batch.is_control() {
                        let records = batch.records(1 << 20).unwrap();
                        let value = records.iter().next().unwrap().unwrap().value.unwrap();
                        found.push(String::from_utf8_lossy(value).parse().unwrap());
                    }
                }
            }
            if found.last() == Some(&last) {
                return found;
            }
        }
        panic!("only {found:?} were acquired");
    }
}

#[test]
fn a_share_group_gets_each_record_of_both_tiers_once() {
    each_record_of_both_tiers_comes_once(&[]);
}

#[test]
fn a_queue_gets_each_record_of_both_tiers_once() {
    each_record_of_both_tiers_comes_once(&[("queue.order", "key")]);
}

fn each_record_of_both_tiers_comes_once(settings: Settings) {
    let committed = [vec![102], numbers(0..26)].concat();
    let all = [vec![101, 102], numbers(0..12), vec![103], numbers(12..26)].concat();
    for (isolation, expected) in [("read_committed", committed), ("read_uncommitted", all)] {
        on_cluster(1, SMALL_TOPICS, async |world| {
            world.create(&[&[1]], &[]).await;
            world.produce_as((1, 0), 101, true).await;
            world.produce_as((2, 0), 102, true).await;
            world.produce(0..12).await;
            world.end_transaction(1, false).await;
            world.end_transaction(2, true).await;
            world.produce_as((3, 0), 103, true).await;
            world.produce(12..25).await;
            world.end_transaction(3, false).await;
            world.produce(25..26).await;
            world.until(async || world.local_segments(1).len() == 1).await;
            world.store.inject(Operation::Read, Fault::Slow(Duration::from_millis(50)), 100);
            assert_eq!(world.share(isolation, settings, 25).await, expected);
        });
    }
}
