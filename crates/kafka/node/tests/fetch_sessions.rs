//! A consumer skips idle partitions, with or without a session, and misses none of their changes.

use std::time::Duration;

use client_core::Cluster;
use env::Env;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::PartitionData;
use wire::messages::{DeleteTopicsRequest, FetchRequest};
use wire::{Records, Str};

use crate::support::*;

/// Only the first has records.
const TOPICS: [&str; 5] = ["t", "a", "b", "c", "d"];
const PAUSE: Duration = Duration::from_millis(50);

struct Consumer {
    env: Env,
    cluster: Cluster,
    next: FetchRequest,
}

fn topic(name: &'static str, fetch_offset: i64) -> FetchTopic {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
    FetchTopic { topic: Str::from_static(name), partitions: vec![partition], ..Default::default() }
}

impl Consumer {
    /// Creates the topics and a session over them.
    async fn open(env: &Env, isolation_level: i8) -> Self {
        let cluster = client(env);
        for name in TOPICS {
            create_other_topic(&cluster, name).await;
        }
        let next = FetchRequest {
            isolation_level,
            min_bytes: 1,
            session_epoch: 0,
            topics: TOPICS.map(|name| topic(name, 0)).into(),
            ..Default::default()
        };
        let mut consumer = Self { env: env.clone(), cluster, next };
        assert_eq!(consumer.fetch(0).await.len(), TOPICS.len());
        consumer
    }

    /// Moves to the end of the log, after which all partitions are idle.
    async fn catch_up(&mut self, offset: i64) {
        self.next.topics = vec![topic("t", offset)];
        assert!(self.fetch(0).await.is_empty());
    }

    /// Fails if the response takes a second.
    async fn fetch(&mut self, max_wait_ms: i32) -> Vec<PartitionData> {
        let (next, began) = (&mut self.next, self.env.now());
        next.max_wait_ms = max_wait_ms;
        let connection = self.cluster.any().await.expect("a connection");
        let response = connection.call_version(&*next, FETCH, LIMIT).await.expect("an answer");
        assert!(self.env.now() - began < Duration::from_secs(1));
        assert_eq!(response.error_code, 0);
        (next.session_id, next.session_epoch) = (response.session_id, next.session_epoch + 1);
        next.topics.clear();
        response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    /// Makes the next fetch one without a session, of all topics from the `first` on.
    fn list_all(&mut self, offset: i64, first: usize) {
        self.next.session_epoch = -1;
        self.next.topics = TOPICS.map(|name| topic(name, 0)).into();
        self.next.topics[0] = topic("t", offset);
        self.next.topics.rotate_left(first);
    }

    async fn values(&mut self) -> Vec<String> {
        let partitions = self.fetch(10_000).await;
        let records = partitions.iter().filter_map(|data| data.records.as_ref());
        records.filter_map(Records::as_bytes).flat_map(decode).collect()
    }
}

#[test]
fn records_of_an_idle_partition_arrive_at_once() {
    for isolation_level in [0, 1] {
        on_a_node(1, async |broker, user| {
            let _node = start(&broker.start()).await;
            let env = user.start();
            let (mut consumer, cluster) =
                (Consumer::open(&env, isolation_level).await, client(&env));
            consumer.catch_up(0).await;
            // Two changes between fetches make the partition drop the subscription.
            produce(&cluster, "one").await;
            produce(&cluster, "two").await;
            assert_eq!(consumer.values().await, ["one", "two"]);
            assert_eq!(consumer.values().await, ["one", "two"], "the offset has not moved");
            consumer.catch_up(2).await;
            let producing = async {
                env.sleep(PAUSE).await;
                produce(&cluster, "three").await;
            };
            assert_eq!(tokio::join!(consumer.values(), producing).0, ["three"]);
        });
    }
}

#[test]
fn the_deletion_of_an_idle_partition_ends_the_wait() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let env = user.start();
        let (mut consumer, cluster) = (Consumer::open(&env, 0).await, client(&env));
        consumer.catch_up(0).await;
        let deleting = async {
            env.sleep(PAUSE).await;
            let topic_names = vec![TOPIC];
            let request =
                DeleteTopicsRequest { topic_names, timeout_ms: 5_000, ..Default::default() };
            let connection = cluster.any().await.expect("a connection");
            connection.call_version(&request, 5, LIMIT).await.expect("an answer");
        };
        let (partitions, ()) = tokio::join!(consumer.fetch(10_000), deleting);
        assert!(matches!(&partitions[..], [data] if data.error_code != 0), "{partitions:?}");
    });
}

#[test]
fn without_a_session_records_arrive_at_once_in_any_order_of_partitions() {
    for isolation_level in [0, 1] {
        on_a_node(1, async |broker, user| {
            let _node = start(&broker.start()).await;
            let env = user.start();
            let (mut consumer, cluster) =
                (Consumer::open(&env, isolation_level).await, client(&env));
            consumer.list_all(0, 0);
            assert_eq!(consumer.fetch(1).await.len(), TOPICS.len());
            // Two changes between fetches make the partition drop the subscription.
            produce(&cluster, "one").await;
            produce(&cluster, "two").await;
            consumer.list_all(0, 1);
            assert_eq!(consumer.values().await, ["one", "two"]);
            for first in 2..5 {
                consumer.list_all(first as i64, first);
                if first == 4 {
                    consumer.next.topics.swap_remove(0);
                }
                let producing = async {
                    env.sleep(PAUSE).await;
                    produce(&cluster, "more").await;
                };
                assert_eq!(tokio::join!(consumer.values(), producing).0, ["more"]);
            }
        });
    }
}

#[test]
fn without_a_session_a_skipped_read_changes_no_response() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let env = user.start();
        let (mut consumer, cluster) = (Consumer::open(&env, 0).await, client(&env));
        produce(&cluster, "one").await;
        let changes: [fn(&mut FetchRequest); 4] = [
            |next| next.topics[0] = topic("t", 0),
            |next| next.topics[1] = topic("a", 9),
            |next| next.topics[0].partitions[0].current_leader_epoch = 9,
            |next| (next.isolation_level, next.topics[1]) = (1, topic("a", 9)),
        ];
        for change in changes {
            consumer.list_all(1, 0);
            consumer.fetch(1).await;
            let mut responses = Vec::new();
            // A fetch that may not wait reads every partition.
            for max_wait_ms in [10_000, 0] {
                consumer.list_all(1, 0);
                change(&mut consumer.next);
                responses.push(consumer.fetch(max_wait_ms).await);
            }
            assert_eq!(responses[0], responses[1]);
        }
    });
}
