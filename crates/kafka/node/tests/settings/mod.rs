//! What settings do, shown by a whole node in a simulation. `cargo xtask tidy` wants a test for
//! each setting that `docs/reference/config.md` marks as working.

mod cluster;
mod groups;
mod logs;
mod node;

use std::time::Duration;

use crate::support::*;
use client_core::Cluster;
use env::Env;
use wire::messages::FindCoordinatorRequest;
use wire::{ApiRequest, ErrorCode, Str};

/// Replication factors that one node can have, and no delays.
const ALONE: [(&str, &str); 10] = [
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

/// A node with a topic `t`, and a client of it.
struct World {
    /// The environment of the node.
    broker: Env,
    /// The environment of the client.
    env: Env,
    cluster: Cluster,
}

/// Runs a test against a node with these settings.
fn with(settings: &[(&str, &str)], test: impl AsyncFnOnce(&World)) {
    on_a_node(1, async |broker, user| {
        let (broker, env) = (broker.start(), user.start());
        let _node = start_with(&broker, &[&ALONE, settings].concat()).await;
        let cluster = client(&env);
        create_topic(&cluster, "9223372036854775807").await;
        test(&World { broker, env, cluster }).await;
    });
}

impl World {
    async fn sleep(&self, seconds: u64) {
        self.env.sleep(Duration::from_secs(seconds)).await;
    }

    /// Sends a request until the coordinator for `key` serves. Types of keys are those of
    /// FindCoordinator: 0 for groups, 1 for transactions.
    async fn ask<R: ApiRequest + Sync>(
        &self,
        key: &str,
        key_type: i8,
        request: &R,
        error: impl Fn(&R::Response) -> i16,
    ) -> R::Response {
        let find = FindCoordinatorRequest {
            key_type,
            coordinator_keys: vec![Str::copy_from(key)],
            ..FindCoordinatorRequest::default()
        };
        let early = [
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::NotCoordinator,
        ];
        for _ in 0..100 {
            // It creates the coordinator's topic.
            let connection = self.cluster.any().await.expect("a connection");
            connection.call_version(&find, 6, LIMIT).await.expect("an answer");
            let answer = self.cluster.call(request).await.expect("an answer");
            if !early.iter().any(|early| early.code() == error(&answer)) {
                return answer;
            }
            self.env.sleep(Duration::from_millis(100)).await;
        }
        panic!("there is no coordinator for {key}");
    }
}
