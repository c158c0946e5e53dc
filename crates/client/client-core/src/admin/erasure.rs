//! Erases removed records from all replicas, and waits until the brokers' disks no longer have them.

use std::collections::BTreeMap;
use std::time::Duration;

use system_topics::origin::{KEY, TopicOrigin};
use wire::extension::trashed_records::{CHECK_ERASURE, ERASE, WHOLE_TOPIC};
use wire::extensions::TrashedRecordsRequest;
use wire::extensions::trashed_records_request::TrashAction;
use wire::{ErrorCode, Str, Uuid};

use super::{Admin, TOPIC_RESOURCE};
use crate::CallFuture;
use crate::error::Error;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than an election takes.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// A broker rewrites a segment of 1 GiB for each partition.
const ERASURE_TIMEOUT: Duration = Duration::from_mins(5);
const TOPICS_PER_REQUEST: usize = 1_000;

/// The brokers that an erasure does not wait for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LateBrokers {
    /// They erase their copies when they return.
    pub down: Vec<i32>,
    /// They run an older release.
    pub older: Vec<i32>,
}

impl Admin {
    /// Erases the records below the log start offsets of a topic: from the trash, and from the files of
    /// all replicas. What an earlier change of its retention has yet to remove then bypasses the trash.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID, or the client may not delete the topic. POLICY_VIOLATION if a partition has no
    /// leader, or a running broker does not finish in time.
    pub fn erase_trashed_records(&self, topic_id: Uuid) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let env = self.cluster.env();
            let deadline = env.now() + LEADER_TIMEOUT;
            let mut offsets = BTreeMap::new();
            loop {
                self.erase_at_leaders(topic_id, &mut offsets).await?;
                let leaderless = offsets.iter().find(|(_, offset)| offset.is_none());
                let Some((partition, _)) = leaderless else { break };
                if env.now() >= deadline {
                    return Err(unfinished(&format!(
                        "the trash is erased, but not the segments of partition {partition}: it is \
                         offline, or its leader runs an older release; repeat the erasure later"
                    )));
                }
                env.sleep(POLL_INTERVAL).await;
            }
            let actions = offsets.into_iter().map(|(partition, offset)| TrashAction {
                topic_id,
                partition,
                start_offset: offset.unwrap_or_default(),
                ..TrashAction::default()
            });
            self.await_erasure(actions.collect()).await
        })
    }

    /// Asks all brokers, since each knows the log start offsets only of the partitions that it leads.
    /// Adds the partitions to `offsets`, each with the offset below which it is erased.
    async fn erase_at_leaders(
        &self,
        topic_id: Uuid,
        offsets: &mut BTreeMap<i32, Option<i64>>,
    ) -> Result<(), Error> {
        let partitions = vec![TrashAction { topic_id, ..TrashAction::default() }];
        let request = TrashedRecordsRequest { action: ERASE, partitions, ..Default::default() };
        let mut has_response = false;
        let mut failure = None;
        for broker in self.cluster.metadata(Some(&[])).await?.brokers {
            match self.call_trash(Some(broker.node_id), &request).await {
                Ok(ranges) => {
                    has_response = true;
                    for range in ranges {
                        let known = offsets.entry(range.partition).or_default();
                        *known = range.is_leader.then_some(range.start_offset).or(*known);
                    }
                }
                Err(error) if error.is_retriable() => failure = Some(error),
                Err(error) => return Err(error),
            }
        }
        failure.filter(|_| !has_response).map_or(Ok(()), Err)
    }

    /// Waits until no running broker, and no remote store, has a file of a topic that was erased.
    ///
    /// # Errors
    /// POLICY_VIOLATION if a running broker does not finish in time.
    pub fn await_erased_topic(&self, topic_id: Uuid) -> CallFuture<'_, ()> {
        let action = TrashAction { topic_id, partition: WHOLE_TOPIC, ..TrashAction::default() };
        Box::pin(self.await_erasure(vec![action]))
    }

    async fn await_erasure(&self, partitions: Vec<TrashAction>) -> Result<(), Error> {
        let request =
            TrashedRecordsRequest { action: CHECK_ERASURE, partitions, ..Default::default() };
        let env = self.cluster.env();
        let deadline = env.now() + ERASURE_TIMEOUT;
        loop {
            // A broker that has failed leaves the metadata once it is fenced.
            let mut busy = Vec::new();
            for broker in self.cluster.metadata(Some(&[])).await?.brokers {
                match self.call_trash(Some(broker.node_id), &request).await {
                    Ok(ranges) if ranges.is_empty() => {}
                    Err(error) if is_of_older_broker(&error) => {}
                    Err(error) if !error.is_retriable() => return Err(error),
                    _ => busy.push(broker.node_id.to_string()),
                }
            }
            if busy.is_empty() {
                return Ok(());
            }
            if env.now() >= deadline {
                return Err(unfinished(&format!(
                    "the erasure goes on, but these brokers still have records: {}; their logs name \
                     any obstacle",
                    busy.join(", ")
                )));
            }
            env.sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the brokers that may keep erased records for now.
    ///
    /// # Errors
    /// No broker responds.
    pub fn brokers_late_to_erase(&self) -> CallFuture<'_, LateBrokers> {
        Box::pin(async move {
            let probe = TrashedRecordsRequest { action: CHECK_ERASURE, ..Default::default() };
            let mut late = LateBrokers::default();
            for broker in self.describe_cluster(true).await?.brokers {
                let id = broker.broker_id;
                if broker.is_fenced {
                    late.down.push(id);
                } else if let Err(error) = self.call_trash(Some(id), &probe).await
                    && is_of_older_broker(&error)
                {
                    late.older.push(id);
                }
            }
            Ok(late)
        })
    }

    /// Returns the branches of these topics, and the topics that were restored from their backups, as
    /// far as the client may describe them. A branch of a branch counts too.
    ///
    /// # Errors
    /// A request failed.
    pub fn copies_of_topics<'a>(&'a self, topic_ids: &'a [Uuid]) -> CallFuture<'a, Vec<Str>> {
        Box::pin(async move {
            let topics = self.cluster.metadata(None).await?.topics;
            let names = Vec::from_iter(topics.into_iter().filter_map(|it| it.name));
            let keys = [Str::from_static(KEY)];
            let mut origins = Vec::new();
            for some in names.chunks(TOPICS_PER_REQUEST) {
                let found = self.describe_named_configs(None, TOPIC_RESOURCE, some, &keys).await?;
                for (name, entries) in found {
                    let entry = entries.into_iter().flatten().find(|it| it.name == KEY);
                    let origin = entry.and_then(|it| TopicOrigin::parse(it.value.as_deref()?));
                    origins.extend(origin.map(|origin| (name, origin)));
                }
            }
            let mut parents = Vec::from_iter(topic_ids.iter().map(Uuid::to_string));
            let mut copies = Vec::new();
            while let Some(parent) = parents.pop() {
                for (name, origin) in origins.extract_if(.., |(_, it)| it.continues == parent) {
                    parents.push(origin.topic_id);
                    copies.push(name);
                }
            }
            Ok(copies)
        })
    }
}

fn is_of_older_broker(error: &Error) -> bool {
    matches!(error, Error::Refused { code: ErrorCode::InvalidRequest, .. })
}

fn unfinished(text: &str) -> Error {
    Error::refused(ErrorCode::PolicyViolation.code(), Some(text))
}
