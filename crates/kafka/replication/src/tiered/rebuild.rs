//! Starts a follower whose next offset the leader has only in remote storage (kafka-semantics 232).
//!
//! The follower continues at the end of a remote segment, with that segment's leader epochs and
//! producer snapshot. It downloads no records.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use log::{TieredState, checkpoint, producer_snapshot};
use replica::EpochEntry;
use sorting::SharedSort as _;
use tier::{ObjectKind, RemoteSegment};
use wire::messages::OffsetForLeaderEpochRequest;
use wire::messages::list_offsets_request::ListOffsetsPartition;
use wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wire::{ErrorCode, Response};

use super::{Failure, Tiering, id_of};
use crate::partition::{Cut, Following, Partition};

const EARLIEST_LOCAL: i64 = -4;

impl Tiering {
    /// Rebuilds a follower in the background, and calls `done` with whether that succeeded.
    pub(crate) fn rebuild(
        self: &Arc<Self>,
        following: Following,
        leader_log_start: i64,
        done: impl FnOnce(bool) + Send + 'static,
    ) {
        let tiering = Arc::clone(self);
        self.spawn("rebuild a follower", async move {
            let result = tiering.start_from_remote(&following, leader_log_start).await;
            let partition = following.partition();
            tiering.counters.add(partition.topic(), |counts| {
                counts.rebuild_requests += 1;
                counts.rebuild_errors += u64::from(result.is_err());
            });
            if let Err(failure) = &result {
                failure.report(format_args!("rebuild {partition:?} from remote storage"));
            } else if partition.restored_epoch(&partition.lock()).is_some() {
                // The snapshot may lack the producers of restored records.
                tiering.start_pass();
            }
            done(result.is_ok());
        });
    }

    async fn start_from_remote(
        &self,
        following: &Following,
        log_start_offset: i64,
    ) -> Result<(), Failure> {
        let segment = self.choose_segment(following).await?;
        let state = self.state_after(&segment, log_start_offset).await?;
        let (following, now_ms) = (following.clone(), self.now_ms());
        let cut = move || following.cut(&Cut::FromTiered(Box::new(state)), now_ms);
        self.env.blocking(cut).await.map_err(|error| match error {
            crate::AppendError::Log(error) => Failure::Log(error),
            _ => Failure::Superseded,
        })
    }

    /// The leader epochs and producers at the end of a segment.
    pub(super) async fn state_after(
        &self,
        segment: &RemoteSegment,
        log_start_offset: i64,
    ) -> Result<TieredState, Failure> {
        let (indexes, _) = {
            let _permit = self.loads.downloads.acquire().await;
            Box::pin(self.bucket.get_indexes(segment)).await?
        };
        let corrupt = |reason: String| {
            self.bucket.invalid(segment, ObjectKind::Log, tier::Error::Corrupt(reason))
        };
        let producers = producer_snapshot::decode(&indexes.producer_snapshot)
            .map_err(|reason| corrupt(format!("its producer snapshot is corrupt: {reason}")))?;
        let epochs = checkpoint::decode_leader_epochs(&indexes.leader_epochs)
            .map_err(|reason| corrupt(format!("its leader epochs are corrupt: {reason}")))?;
        let epochs: Vec<EpochEntry> = epochs
            .into_iter()
            .map(|(epoch, start_offset)| EpochEntry { epoch, start_offset })
            .collect();
        if segment.matching_end(&epochs) != Some(segment.next_offset) {
            return Err(corrupt("its leader epochs do not match its metadata".to_owned()));
        }
        Ok(TieredState { log_start_offset, offset: segment.next_offset, epochs, producers })
    }

    /// A segment that is in the leader's log up to its end, and ends where the leader has the next
    /// record locally: the first one, or with KIP-1023 the last.
    async fn choose_segment(&self, following: &Following) -> Result<Arc<RemoteSegment>, Failure> {
        let partition = following.partition();
        let local_start = self
            .local_start_of_leader(partition, following.leader(), following.leader_epoch())
            .await?;
        if local_start <= partition.log_end_offset() {
            return Err(Failure::Superseded);
        }
        let segments = self.sync(id_of(partition)).await?;
        let mut candidates: Vec<_> =
            segments.finished().filter(|it| it.next_offset >= local_start).collect();
        let starts_late = self.config.load().remote_log.follower_fetch_last_tiered_offset_enable;
        if starts_late && following.is_empty() {
            candidates.shared_sort_by_key(|segment| Reverse(segment.next_offset))
        } else {
            candidates.shared_sort_by_key(|segment| segment.next_offset)
        }
        let mut epoch_ends = BTreeMap::new();
        for segment in candidates {
            let Some(epoch) = segment.epoch_at(segment.next_offset - 1) else { continue };
            let end = match epoch_ends.get(&epoch) {
                Some(end) => *end,
                None => self.epoch_end(following, epoch).await?,
            };
            if end >= segment.next_offset {
                return Ok(Arc::clone(segment));
            }
            epoch_ends.insert(epoch, end);
        }
        Err(Failure::NoSegment(local_start - 1))
    }

    pub(super) async fn local_start_of_leader(
        &self,
        partition: &Partition,
        leader: i32,
        leader_epoch: i32,
    ) -> Result<i64, Failure> {
        let request = ListOffsetsPartition {
            partition_index: partition.index(),
            current_leader_epoch: leader_epoch,
            timestamp: EARLIEST_LOCAL,
            ..Default::default()
        };
        let offset = self.list_offset((leader, self.node_id), partition.topic().clone(), request);
        told(offset.await.ok().flatten(), "its local log start offset")
    }

    /// Where an epoch ends in the leader's log; -1 if that has no records of it.
    async fn epoch_end(&self, following: &Following, epoch: i32) -> Result<i64, Failure> {
        let partition = OffsetForLeaderPartition {
            partition: following.partition().index(),
            current_leader_epoch: following.leader_epoch(),
            leader_epoch: epoch,
            ..Default::default()
        };
        let topic = following.partition().topic().clone();
        let topics =
            vec![OffsetForLeaderTopic { topic, partitions: vec![partition], ..Default::default() }];
        let request =
            OffsetForLeaderEpochRequest { replica_id: self.node_id, topics, ..Default::default() };
        let found = match self.call(following.leader(), request.into()).await {
            Ok(Response::OffsetForLeaderEpoch(response)) => {
                response.topics.into_iter().flat_map(|topic| topic.partitions).next()
            }
            _ => None,
        };
        let found = told(found.map(|found| (found.error_code, found)), "where an epoch ends")?;
        Ok(if found.leader_epoch == epoch { found.end_offset } else { -1 })
    }
}

/// What a leader has answered, with its error code. A change of the leader is no fault.
fn told<T>(answer: Option<(i16, T)>, what: &'static str) -> Result<T, Failure> {
    use ErrorCode::{FencedLeaderEpoch, NotLeaderOrFollower, UnknownLeaderEpoch};
    let (code, value) = answer.ok_or(Failure::Leader(what))?;
    match ErrorCode::from_code(code) {
        _ if code == 0 => Ok(value),
        Some(FencedLeaderEpoch | NotLeaderOrFollower | UnknownLeaderEpoch) => {
            Err(Failure::Superseded)
        }
        _ => Err(Failure::Leader(what)),
    }
}
