//! Has the controller note a partition's log start offset before a removal raises it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::{Image, StaticRetention};
use replication::Partition;
use wire::extension::trashed_records::{BY_RETENTION, ERASE, NOTE, STATIC_RETENTION};
use wire::extensions::trashed_records_request::TrashAction;
use wire::{ErrorCode, Str, Uuid};

use super::{Rejection, ask_controller};
use crate::error_map;
use crate::share::{queue_offset, sole_queues};
use crate::state::Broker;

/// The most partitions in one request to the controller.
pub(super) const BATCH: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a deletion waits to see its entry, which may have been erased at once.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest that retention waits for the record of a static retention, whatever the controller does.
const STATIC_RETENTION_TIMEOUT: Duration = Duration::from_hours(1);

impl Broker {
    /// Returns the task that tells the controller of changed retentions. Call it before any retention
    /// runs.
    pub fn note_retention_changes(self: Arc<Self>) -> impl Future<Output = ()> + Send + 'static {
        let of_file = StaticRetention::of(&self.config());
        self.replicas.set_static_retention(self.node_id, of_file);
        async move {
            let stop_waiting = async {
                self.env.sleep(STATIC_RETENTION_TIMEOUT).await;
                self.replicas.apply_static_retention_unrecorded();
            };
            let report = self.report_static_retention(of_file);
            tokio::join!(biased; report, stop_waiting, self.note_shorter_retentions());
        }
    }

    /// This broker's retention waits while the metadata has another static retention for it.
    async fn report_static_retention(&self, own: StaticRetention) {
        let differs = |image: &Image| image.trashed_records.static_retention(self.node_id) != own;
        loop {
            self.published_image.until(differs).await;
            let nodes = Arc::clone(&self.image().cluster);
            let actions = vec![own.to_action(self.node_id)];
            match Box::pin(ask_controller(self, STATIC_RETENTION, actions)).await {
                Ok(()) | Err(Rejection(ErrorCode::RequestTimedOut, _)) => {}
                // Apache Kafka's controller, or an older one. Its upgrade changes a registration.
                Err(Rejection(code, _)) => {
                    tracing::debug!(
                        "the controller does not record the static retention: {code:?}"
                    );
                    self.replicas.apply_static_retention_unrecorded();
                    self.published_image.until(|image| !Arc::ptr_eq(&image.cluster, &nodes)).await;
                }
            }
            self.env.sleep(RETRY_PAUSE).await;
        }
    }

    /// Notes the partitions that get a shorter retention.
    async fn note_shorter_retentions(&self) {
        let mut has_failed = false;
        loop {
            let partitions = self.replicas.unnoted_partitions().await;
            let queues = sole_queues(&self.image());
            let notes: Vec<_> =
                partitions.into_iter().map(|it| note(self, &queues, &it, BY_RETENTION)).collect();
            let result = Box::pin(send(self, NOTE, &notes)).await;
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

async fn send(broker: &Broker, action: i8, partitions: &[TrashAction]) -> Result<(), ErrorCode> {
    for some in partitions.chunks(BATCH) {
        ask_controller(broker, action, some.to_vec()).await.map_err(|it| it.0)?;
    }
    Ok(())
}

/// As [`replication::delete_records`], but the records go to the trash.
///
/// Without a controller they are deleted for good, as in Apache Kafka, unless the client `must_keep`
/// them: then the result is NOT_CONTROLLER. If the trash has earlier records of the partition, the
/// deletion times out instead, since their restore would undo it unnoticed. For the same reason, a
/// routine deletion erases the earlier records of its topic.
pub(crate) async fn delete_records(
    broker: &Broker,
    asked: Vec<(Arc<Partition>, i64)>,
    must_keep: bool,
) -> Vec<Result<i64, ErrorCode>> {
    let image = broker.image();
    let is_on = broker.config().log_manager.trash_retention_ms > 0;
    let is_supported = image.broker_without_trash().is_none();
    let mut notes = Pending::default();
    let mut erasures = Pending::default();
    let mut results = Vec::new();
    let mut queues = None;
    for (nth, (replica, offset)) in asked.iter().enumerate() {
        results.push(replica.deletable_before(*offset).map_err(|it| error_map::append(&it)));
        let Ok(offset) = results[nth] else { continue };
        let topic_id = replica.topic_id();
        let entry = image.trashed_records.get(topic_id, replica.index());
        let has_earlier = entry.and_then(|it| it.start_offset()).is_some_and(|it| it < offset);
        let is_wanted = is_on
            && offset > replica.log_start_offset()
            && image.trashes_records_of(replica.topic());
        if is_wanted && must_keep && !is_supported {
            results[nth] = Err(ErrorCode::NotController);
        } else if has_earlier && image.is_purged_routinely(replica.topic()) {
            erasures.actions.push(TrashAction { topic_id, ..TrashAction::default() });
            erasures.after_earlier.push(nth);
        } else if (has_earlier || (is_wanted && is_supported))
            && !is_noted(&image, topic_id, replica.index(), offset)
        {
            let queues = queues.get_or_insert_with(|| sole_queues(&image));
            notes.actions.push(note(broker, queues, replica, offset));
            notes.after_earlier.extend(has_earlier.then_some(nth));
            notes.promised.extend(must_keep.then_some(nth));
        }
    }
    erasures.actions.dedup_by_key(|it| it.topic_id);
    erasures.fail_unless(Box::pin(send(broker, ERASE, &erasures.actions)).await, &mut results);
    notes.fail_unless(Box::pin(note_deletions(broker, &notes.actions)).await, &mut results);
    let mut admitted = Vec::new();
    for ((replica, _), result) in asked.into_iter().zip(&results) {
        admitted.extend(result.as_ref().ok().map(|offset| (replica, *offset)));
    }
    let deleted = replication::delete_records(&broker.env, admitted).await;
    for (result, deleted) in results.iter_mut().filter(|it| it.is_ok()).zip(deleted) {
        *result = deleted.map_err(|it| error_map::append(&it));
    }
    results
}

/// What the controller is told before some deletions, and the positions of those that depend on it.
#[derive(Default)]
struct Pending {
    actions: Vec<TrashAction>,
    /// The trash has earlier records of their partitions.
    after_earlier: Vec<usize>,
    /// Their client wants them kept, or rejected.
    promised: Vec<usize>,
}

impl Pending {
    fn fail_unless(&self, sent: Result<(), ErrorCode>, results: &mut [Result<i64, ErrorCode>]) {
        let Err(error) = sent else { return };
        if error != ErrorCode::UnsupportedVersion {
            tracing::warn!("the controller cannot update the trash for a deletion: {error:?}");
            for nth in &self.after_earlier {
                results[*nth] = Err(ErrorCode::RequestTimedOut);
            }
        }
        for nth in &self.promised {
            results[*nth] = Err(ErrorCode::NotController);
        }
    }
}

/// Adds removals to the trash, and waits until this broker sees them.
async fn note_deletions(broker: &Broker, notes: &[TrashAction]) -> Result<(), ErrorCode> {
    send(broker, NOTE, notes).await?;
    let has_all = |image: &Image| {
        notes.iter().all(|it| is_noted(image, it.topic_id, it.partition, it.end_offset))
    };
    tokio::select! {
        biased;
        () = broker.published_image.until(has_all) => {}
        () = broker.env.sleep(ENTRY_TIMEOUT) => tracing::warn!(
            "a deletion of records timed out waiting for its entry in the trash, and goes on"
        ),
    }
    Ok(())
}

fn is_noted(image: &Image, topic_id: Uuid, index: i32, offset: i64) -> bool {
    image
        .trashed_records
        .get(topic_id, index)
        .is_some_and(|it| it.deleted_before(i64::MAX) >= offset)
}
