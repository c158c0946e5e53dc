//! Has the controller note a partition's log start offset before a removal raises it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::{Image, OldRetention};
use replication::{AppendError, Partition};
use wire::extension::trashed_records::{BY_RETENTION, NOTE};
use wire::extensions::trashed_records_request::TrashAction;
use wire::{ErrorCode, Str, Uuid};

use super::ask_controller;
use crate::share::{queue_offset, sole_queues};
use crate::state::Broker;

/// The most partitions in one request to the controller.
const BATCH: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a deletion waits to see its entry, which may have been erased at once.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(2);

impl Broker {
    /// Notes the partitions that get a shorter retention, until the task is dropped.
    pub async fn note_retention_changes(self: Arc<Self>) {
        let of_file = OldRetention::of_static(&self.config());
        let mut has_failed = false;
        loop {
            let partitions = self.replicas.unnoted_partitions(of_file).await;
            let queues = sole_queues(&self.image());
            let notes: Vec<_> =
                partitions.into_iter().map(|it| note(&self, &queues, &it, BY_RETENTION)).collect();
            let result = Box::pin(send(&self, &notes)).await;
            if let Some(error) = result.err().filter(|_| !has_failed) {
                tracing::warn!("a shorter retention waits for the controller's trash: {error:?}");
            }
            has_failed = result.is_err();
            self.env.sleep(if has_failed { RETRY_PAUSE } else { PAUSE }).await;
        }
    }
}

fn note(
    broker: &Broker,
    queues: &BTreeMap<Uuid, Str>,
    replica: &Partition,
    end_offset: i64,
) -> TrashAction {
    let unfinished = queues.get(&replica.topic_id()).map(|it| queue_offset(broker, it, replica));
    let image = broker.image();
    let placed =
        image.topics.by_id(replica.topic_id()).and_then(|it| it.partition(replica.index()));
    TrashAction {
        leader_epoch: placed.map_or(-1, |it| it.leader_epoch),
        topic_id: replica.topic_id(),
        partition: replica.index(),
        start_offset: replica.log_start_offset(),
        end_offset,
        queue_offset: unfinished.filter(|it| end_offset < 0 || *it < end_offset).unwrap_or(-1),
        ..TrashAction::default()
    }
}

async fn send(broker: &Broker, notes: &[TrashAction]) -> Result<(), ErrorCode> {
    for some in notes.chunks(BATCH) {
        ask_controller(broker, NOTE, some.to_vec()).await.map_err(|it| it.0)?;
    }
    Ok(())
}

/// As [`replication::delete_records`], but the records go to the trash.
///
/// Without a controller they are deleted for good, as in Apache Kafka. But if the trash has earlier
/// records of the partition, the deletion times out: their restore would undo it unnoticed. For the
/// same reason, a deletion that is [`routine`](super::find_routine) is noted only after earlier records.
pub(crate) async fn delete_records(
    broker: &Broker,
    asked: Vec<(Arc<Partition>, i64)>,
    routine: &[Option<i64>],
) -> Vec<Result<i64, AppendError>> {
    let image = broker.image();
    let is_on = broker.config().log_manager.trash_retention_ms > 0
        && image.broker_without_trash().is_none();
    let mut results: Vec<_> = asked.iter().map(|it| it.0.deletable_before(it.1)).collect();
    let (mut notes, mut required, mut queues) = (Vec::new(), Vec::new(), None);
    for (nth, (replica, _)) in asked.iter().enumerate() {
        let Ok(&offset) = results[nth].as_ref() else { continue };
        let entry = image.trashed_records.get(replica.topic_id(), replica.index());
        let has_earlier = entry.and_then(|it| it.start_offset()).is_some_and(|it| it < offset);
        let is_kept = is_on
            && routine[nth].is_none()
            && offset > replica.log_start_offset()
            && image.trashes_records_of(replica.topic());
        if (has_earlier || is_kept)
            && !is_noted(&image, replica.topic_id(), replica.index(), offset)
        {
            let queues = queues.get_or_insert_with(|| sole_queues(&image));
            let routine_from = routine[nth].unwrap_or(-1);
            notes.push(TrashAction { routine_from, ..note(broker, queues, replica, offset) });
            required.extend(has_earlier.then_some(nth));
        }
    }
    let has_all = |image: &Image| notes.iter().all(|it| is_applied(image, it));
    match Box::pin(send(broker, &notes)).await {
        Ok(()) => tokio::select! {
            biased;
            () = broker.published_image.until(has_all) => {}
            () = broker.env.sleep(ENTRY_TIMEOUT) => tracing::warn!(
                "a deletion of records timed out waiting for its entry in the trash, and goes on"
            ),
        },
        Err(ErrorCode::UnsupportedVersion) => {}
        Err(error) => {
            tracing::warn!("the controller cannot add deleted records to the trash: {error:?}");
            for nth in required {
                results[nth] = Err(AppendError::TimedOut);
            }
        }
    }
    let mut admitted = Vec::new();
    for ((replica, _), result) in asked.into_iter().zip(&results) {
        admitted.extend(result.as_ref().ok().map(|offset| (replica, *offset)));
    }
    let deleted = replication::delete_records(&broker.env, admitted).await;
    for (result, deleted) in results.iter_mut().filter(|it| it.is_ok()).zip(deleted) {
        *result = deleted;
    }
    results
}

/// The note of a routine deletion may have emptied its entry instead of extending it.
fn is_applied(image: &Image, note: &TrashAction) -> bool {
    let entry = image.trashed_records.get(note.topic_id, note.partition);
    is_noted(image, note.topic_id, note.partition, note.end_offset)
        || (note.routine_from >= 0 && entry.is_none_or(|it| it.removals.is_empty()))
}

fn is_noted(image: &Image, topic_id: Uuid, index: i32, offset: i64) -> bool {
    image
        .trashed_records
        .get(topic_id, index)
        .is_some_and(|it| it.deleted_before(i64::MAX) >= offset)
}
