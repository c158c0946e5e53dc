//! Checks who may read what from a replica (kafka-semantics E, F).

use crate::{EpochEndOffset, LeaderEpochs, LogOffsets, Refusal, ReplicaState};

impl ReplicaState {
    /// Checks whether this replica may serve a request at all. First it compares the leader epoch
    /// that the client knows (KIP-320, kafka-apis 39), then it checks leadership if the request is
    /// for leaders only. Followers, and consumers that did not name their rack, read from leaders
    /// only (kafka-semantics 72, 73).
    ///
    /// # Errors
    /// [`Refusal::FencedLeaderEpoch`], [`Refusal::UnknownLeaderEpoch`],
    /// [`Refusal::NotLeaderOrFollower`].
    pub fn fence(
        &self,
        current_leader_epoch: Option<i32>,
        leader_only: bool,
    ) -> Result<(), Refusal> {
        if let Some(epoch) = current_leader_epoch {
            if epoch < self.leader_epoch() {
                return Err(Refusal::FencedLeaderEpoch);
            }
            if epoch > self.leader_epoch() {
                return Err(Refusal::UnknownLeaderEpoch);
            }
        }
        if leader_only { self.leading().map(|_| ()) } else { Ok(()) }
    }

    /// Checks whether a client may fetch. For consumers the rules of [`ReplicaState::fence`] apply.
    /// A follower, named by its broker id, must also be a replica that the leader knows
    /// (kafka-semantics 70).
    ///
    /// # Errors
    /// The same as [`ReplicaState::fence`].
    pub fn admit_fetch(
        &self,
        follower: Option<i32>,
        current_leader_epoch: Option<i32>,
        leader_only: bool,
    ) -> Result<(), Refusal> {
        let Some(replica_id) = follower else {
            return self.fence(current_leader_epoch, leader_only);
        };
        self.fence(current_leader_epoch, true)?;
        let is_known = self.remote_replicas().iter().any(|remote| remote.broker_id == replica_id);
        match current_leader_epoch {
            _ if is_known => Ok(()),
            // The follower may know a newer assignment than this leader does: this error makes it
            // retry.
            Some(_) => Err(Refusal::UnknownLeaderEpoch),
            None => Err(Refusal::NotLeaderOrFollower),
        }
    }

    /// Checks whether a leader may serve a consumer's `ListOffsets` for the latest offset or by
    /// timestamp. It may not while its high watermark is below the start of its epoch: consumers
    /// may have seen higher offsets from the previous leader (kafka-semantics 46).
    ///
    /// # Errors
    /// [`Refusal::OffsetNotAvailable`].
    pub fn admit_list_offsets(&self) -> Result<(), Refusal> {
        match self.leading() {
            Ok(leader) if leader.epoch_start_offset > self.high_watermark() => {
                Err(Refusal::OffsetNotAvailable)
            }
            _ => Ok(()),
        }
    }
}

impl LogOffsets {
    /// Finds the offset where the fetcher's log differs from this one, if they differ
    /// (kafka-semantics 64). `last_fetched_epoch` is the epoch of the fetcher's last record. If the
    /// logs differ, the fetcher gets only this offset and no records. An epoch of -1 means that the
    /// fetcher did not send one: then nothing is compared.
    ///
    /// # Errors
    /// [`Refusal::OffsetOutOfRange`] if this log does not know the epoch, or no longer has the
    /// offset.
    pub fn divergence(
        &self,
        epochs: &LeaderEpochs,
        last_fetched_epoch: i32,
        fetch_offset: i64,
    ) -> Result<Option<EpochEndOffset>, Refusal> {
        if last_fetched_epoch < 0 {
            return Ok(None);
        }
        let end = epochs.end_offset_for(last_fetched_epoch, self.log_end_offset);
        if end == EpochEndOffset::UNDEFINED || fetch_offset < self.log_start_offset {
            return Err(Refusal::OffsetOutOfRange);
        }
        let diverges = end.epoch < last_fetched_epoch || end.end_offset < fetch_offset;
        Ok(diverges.then_some(end))
    }
}
