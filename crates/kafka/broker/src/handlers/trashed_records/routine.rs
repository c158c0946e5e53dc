//! Recognizes a program's routine DeleteRecords, which bypasses the trash and the history.
//!
//! A *series* is a run of deletions in one partition and leader epoch, each by a program and of
//! records that every group has committed. Any other deletion ends it. Its first deletion may be a
//! person's, so it goes to the trash. The later ones are routine, and take the first out again.
//! One whose commits are unknown goes to the trash too, but continues the series: the next routine
//! deletion shows that its records are committed.
//!
//! Series are kept in memory. After a restart or a leader change, the next deletion starts a new one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use group::{CheckedOffset, CommitStatus};
use parking_lot::Mutex;
use replication::Partition;
use wire::extension::tag::NOT_ROUTINE;
use wire::{TaggedFields, Uuid};

use crate::request::Request;

/// A pause that ends a series. A daily job stays within it.
const PAUSE_MAX: Duration = Duration::from_hours(25);
/// With more partitions than this, all series end.
const PARTITIONS_MAX: usize = 200_000;
/// The client ID of Kafka's tools, and the default of a program's first Java admin client.
const TOOL_CLIENT_ID: &str = "adminclient-1";

/// The deletions of each partition, by topic ID and index.
#[derive(Debug, Default)]
pub(crate) struct RoutineDeletions(Mutex<BTreeMap<(Uuid, i32), Deletions>>);

#[derive(Debug, Default)]
struct Deletions {
    leader_epoch: i32,
    /// The end of the last deletion outside a series. It may not be applied yet.
    kept_end: i64,
    series: Option<Series>,
}

#[derive(Clone, Copy, Debug)]
struct Series {
    start_offset: i64,
    connection: Option<u64>,
    last: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Deletion {
    leader_epoch: i32,
    start_offset: i64,
    end_offset: i64,
    /// Whether every group has committed its records. That of a person counts as behind.
    status: CommitStatus,
    /// Only for a client that may be a tool: a program keeps its connection, but a person who runs
    /// `kafka-delete-records` twice does not.
    connection: Option<u64>,
    /// The topic's name shows that the deletion will be repeated.
    is_expected: bool,
}

impl Deletions {
    /// Returns the start offset of the series if the deletion is routine.
    fn add(&mut self, deletion: &Deletion, now: Instant) -> Option<i64> {
        if self.leader_epoch != deletion.leader_epoch {
            *self = Self { leader_epoch: deletion.leader_epoch, ..Self::default() };
        }
        let earlier = self.series.take().filter(|it| {
            it.connection == deletion.connection
                && now.saturating_duration_since(it.last) <= PAUSE_MAX
        });
        if !matches!(deletion.status, CommitStatus::Committed | CommitStatus::Unknown) {
            self.kept_end = self.kept_end.max(deletion.end_offset);
            return None;
        }
        let own_start = deletion.start_offset.max(self.kept_end);
        let start_offset = earlier.map_or(own_start, |it| it.start_offset);
        self.series = Some(Series { start_offset, connection: deletion.connection, last: now });
        let is_repeated = earlier.is_some() || deletion.is_expected;
        (is_repeated && deletion.status == CommitStatus::Committed).then_some(start_offset)
    }
}

/// For each deletion that is routine, the log start offset before its series.
pub(crate) async fn find_routine(
    request: &Request,
    tags: &TaggedFields,
    asked: &[(Arc<Partition>, i64)],
) -> Vec<Option<i64>> {
    let broker = &request.broker;
    let (mut places, mut offsets) = (Vec::new(), Vec::new());
    for (nth, (replica, offset)) in asked.iter().enumerate() {
        if let Ok(offset) = replica.deletable_before(*offset)
            && offset > replica.log_start_offset()
            && request.image.trashes_records_of(replica.topic())
        {
            let (topic, topic_id) = (replica.topic().clone(), replica.topic_id());
            places.push(nth);
            offsets.push(CheckedOffset { topic, topic_id, partition: replica.index(), offset });
        }
    }
    let mut statuses = vec![CommitStatus::Behind; offsets.len()];
    if !offsets.is_empty() && !is_of_person(request, tags) {
        statuses = Box::pin(broker.commit_statuses(offsets.clone())).await;
    }
    let connection = (request.client_id == TOOL_CLIENT_ID).then(|| request.connection.id());
    let (image, now) = (broker.image(), broker.env.now());
    let mut deletions = Vec::new();
    for ((nth, checked), status) in places.into_iter().zip(offsets).zip(statuses) {
        let placed = image.topics.partition(&checked.topic, checked.partition);
        let deletion = Deletion {
            leader_epoch: placed.map_or(-1, |it| it.leader_epoch),
            start_offset: asked[nth].0.log_start_offset(),
            end_offset: checked.offset,
            status,
            connection,
            is_expected: system_topics::jobs::is_join_subscription(&checked.topic),
        };
        deletions.push((nth, (checked.topic_id, checked.partition), deletion));
    }
    let mut partitions = broker.routine_deletions.0.lock();
    if partitions.len() > PARTITIONS_MAX {
        partitions.clear();
    }
    let mut routine = vec![None; asked.len()];
    for (nth, key, deletion) in deletions {
        routine[nth] = partitions.entry(key).or_default().add(&deletion, now);
    }
    routine
}

/// The command line also tags its requests, since a properties file can change its client ID.
fn is_of_person(request: &Request, tags: &TaggedFields) -> bool {
    matches!(request.client_id.as_str(), "ottla" | "console")
        || tags.as_slice().iter().any(|it| it.0 == NOT_ROUTINE)
}
