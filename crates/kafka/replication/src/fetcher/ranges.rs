//! Handles followers whose fetch offset is out of the leader's range (kafka-semantics 67).

use std::collections::HashMap;

use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::{ListOffsetsRequest, ListOffsetsResponse};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Response, Str};

use super::run::{Fetcher, range};
use super::{FetcherSettings, Key};
use crate::partition::{Cut, Following};

type Offsets = HashMap<(Str, i32), i64>;

impl Fetcher {
    /// Requests the leader's log start and end offsets, and resets the replicas into that range.
    pub(super) async fn enter_ranges(
        &mut self,
        partitions: Vec<(Key, Following)>,
        settings: &FetcherSettings,
    ) {
        let starts = self.ask_offsets(&partitions, EARLIEST, settings).await;
        let ends = self.ask_offsets(&partitions, LATEST, settings).await;
        for (key, following) in partitions {
            let name = (following.partition().topic().clone(), key.1);
            let known = starts.get(&name).copied().zip(ends.get(&name).copied());
            let own_end = following.partition().log_end_offset();
            match known {
                Some((start, end)) if own_end < start || own_end > end => {
                    self.cut(key, following, Cut::IntoRange(range(start, end)));
                }
                // The leader's range is unknown, or has changed since the fetch.
                _ => {
                    self.pause(key, settings);
                }
            }
        }
    }

    async fn ask_offsets(
        &self,
        partitions: &[(Key, Following)],
        timestamp: i64,
        settings: &FetcherSettings,
    ) -> Offsets {
        let topics = partitions.iter().map(|((_, partition_index), following)| ListOffsetsTopic {
            name: following.partition().topic().clone(),
            partitions: vec![ListOffsetsPartition {
                partition_index: *partition_index,
                current_leader_epoch: following.leader_epoch(),
                timestamp,
                ..ListOffsetsPartition::default()
            }],
            ..ListOffsetsTopic::default()
        });
        let request = ListOffsetsRequest {
            replica_id: self.node_id,
            topics: topics.collect(),
            ..ListOffsetsRequest::default()
        };
        match self.leaders.send(self.id, request.into(), settings.timeout).await {
            Ok(Response::ListOffsets(response)) => offsets(response),
            // The partitions are fetched again after a backoff, which surfaces the error.
            _ => Offsets::new(),
        }
    }
}

fn offsets(response: ListOffsetsResponse) -> Offsets {
    let mut offsets = Offsets::new();
    for topic in response.topics {
        let found = topic.partitions.iter().filter(|p| p.error_code == ErrorCode::None.code());
        offsets.extend(found.map(|p| ((topic.name.clone(), p.partition_index), p.offset)));
    }
    offsets
}
