//! Deletes remote segments: obsolete ones, and those of deleted topics.

use std::sync::Arc;

use metadata::{Image, features};
use tier::{Event, PartitionId, RemoteSegment, SegmentState, Segments};

use super::trashed_records::expired_end;
use super::{EVENTS_PER_BATCH, Failure, PARALLEL_REQUESTS, Tiering};
use crate::replicas::Replicas;

impl Tiering {
    /// Marks all segments, then deletes the objects of some. Returns whether it changed anything.
    pub(super) async fn delete(
        self: &Arc<Self>,
        id: PartitionId,
        mut segments: Vec<Arc<RemoteSegment>>,
        log_start: Option<i64>,
    ) -> Result<bool, Failure> {
        if self.ownership.is_disputed() {
            return Ok(false);
        }
        let events = |segments: &[Arc<RemoteSegment>], state| -> Vec<Event> {
            segments
                .iter()
                .map(|it| {
                    Event::update(it, state, self.node_id, self.now_ms()).with_log_start(log_start)
                })
                .collect()
        };
        let unmarked = segments.iter().filter(|it| it.state != SegmentState::DeleteStarted);
        let unmarked: Vec<_> = unmarked.cloned().collect();
        for some in unmarked.chunks(EVENTS_PER_BATCH) {
            self.append(id, &events(some, SegmentState::DeleteStarted)).await?;
        }
        // An upload may have finished before its mark.
        let current = self.metadata.segments(id);
        segments.retain(|it| {
            current.get(it.id).is_some_and(|it| it.state == SegmentState::DeleteStarted)
        });
        segments.truncate(EVENTS_PER_BATCH);
        let Some(_permit) = self.transfer_permit().await else { return Ok(false) };
        for some in segments.chunks(PARALLEL_REQUESTS) {
            let tasks = some.iter().map(|segment| {
                self.spawn(
                    "delete a remote segment",
                    Arc::clone(self).delete_objects(Arc::clone(segment)),
                )
            });
            let (mut deleted, mut result) = (Vec::new(), Ok(()));
            for (task, segment) in tasks.collect::<Vec<_>>().into_iter().zip(some) {
                match task.await.ok().flatten().unwrap_or(Err(Failure::Superseded)) {
                    Ok(()) => deleted.push(Arc::clone(segment)),
                    Err(failure) => result = Err(failure),
                }
            }
            if !deleted.is_empty() {
                self.append(id, &events(&deleted, SegmentState::DeleteFinished)).await?;
            }
            result?;
        }
        Ok(!segments.is_empty() || !unmarked.is_empty())
    }

    async fn delete_objects(self: Arc<Self>, segment: Arc<RemoteSegment>) -> Result<(), Failure> {
        let result = self.bucket.delete(&segment).await;
        self.counters.add(&segment.topic, |counts| {
            counts.delete_requests += 1;
            counts.delete_errors += u64::from(result.is_err());
        });
        result
    }

    /// Starts to delete the segments of topics that were erased or are no longer tiered. For a
    /// deleted topic that is the job of the leader of its partition of the metadata topic, so it
    /// does not depend on the topic's former replicas.
    pub(super) fn purge_dropped(self: &Arc<Self>, replicas: &Replicas) {
        let image = self.image.load_full();
        let (offset, time_ms) =
            (image.provenance.last_contained_offset, image.provenance.last_contained_log_time_ms);
        let margin_ms = self.config.load().remote_log.sweep_grace_ms;
        for (id, segments) in self.metadata.all() {
            let is_purger =
                || self.source_of(id).is_ok_and(|it| purger(&image, it.leader) == self.node_id);
            let is_dropped = match image.topics.by_id(id.0) {
                None if image.trash.contains(id.0) => {
                    if is_purger() {
                        self.expire_deleted(replicas, &image, id, &segments);
                    }
                    false
                }
                None => is_purger(),
                Some(topic) => replicas.get(&topic.name, id.1).is_ok_and(|partition| {
                    partition.topic_id() == id.0 && !partition.is_tiered() && partition.is_leader()
                }),
            };
            let dropped =
                segments.iter().filter(|it| it.precedes_image(offset, time_ms, margin_ms));
            let dropped: Vec<_> = if is_dropped { dropped.cloned().collect() } else { Vec::new() };
            self.start_purge(id, dropped, None);
        }
    }

    /// Starts to delete the segments of a topic in the trash whose retention has passed. Their events
    /// have the new log start, which the leader adopts after a restore.
    fn expire_deleted(
        self: &Arc<Self>,
        replicas: &Replicas,
        image: &Image,
        id: PartitionId,
        segments: &Segments,
    ) {
        let Some(retention) = replicas.retention_in_trash(image, id.0) else { return };
        let end = expired_end(&retention.cleanup, segments, replicas.context.expiry_ms());
        let finished = segments.finished().take_while(|it| it.next_offset <= end);
        let marked = segments.pending().filter(|it| it.state == SegmentState::DeleteStarted);
        let expired = finished.chain(marked).cloned().collect();
        self.start_purge(id, expired, Some(end));
    }

    fn start_purge(
        self: &Arc<Self>,
        id: PartitionId,
        segments: Vec<Arc<RemoteSegment>>,
        log_start: Option<i64>,
    ) {
        let Some(topic) = segments.first().map(|segment| segment.topic.clone()) else { return };
        let tiering = Arc::clone(self);
        self.start_task(id, async move {
            let purge = async {
                tiering.confirm_ownership().await?;
                tiering.delete(id, segments, log_start).await
            };
            if let Err(failure) = purge.await {
                failure.report(format_args!("delete the remote segments of {topic}-{}", id.1));
            }
        });
    }
}

/// Returns the broker that purges for the leader of a metadata partition. An Apache Kafka leader
/// does not purge, so the Ottla broker with the lowest ID does it instead.
fn purger(image: &Image, leader: i32) -> i32 {
    let brokers = image.cluster.unfenced().filter(|it| it.features.contains_key(features::TENANTS));
    brokers.map(|it| it.id).min_by_key(|id| (*id != leader, *id)).unwrap_or(leader)
}
