//! The offset commits of a consumer.

use std::collections::BTreeMap;

use sorting::CollectMap as _;
use wire::{ErrorCode, Str};

use super::Consumer;
use super::offsets::{self, CommittedOffset, CommittedOffsets, GroupMetadata, TopicPartition};
use super::rebalance::GroupState;
use crate::CallFuture;
use crate::cluster::Cluster;
use crate::error::Error;

/// Returns the offsets of a group, after pending transactions have ended. Omits partitions without
/// one.
///
/// # Errors
/// The coordinator rejects the request, or does not respond within `default.api.timeout.ms`.
pub fn committed_offsets<'a>(
    cluster: &'a Cluster,
    group_id: &'a Str,
    partitions: &'a [TopicPartition],
) -> CallFuture<'a, CommittedOffsets> {
    Box::pin(cluster.retrying(move || offsets::committed(cluster, group_id, partitions)))
}

/// Commits offsets for a group.
///
/// # Errors
/// The same as [`committed_offsets`]; see also [`Error::is_fenced`].
pub fn commit_offsets<'a>(
    cluster: &'a Cluster,
    member: &'a GroupMetadata,
    offsets: &'a CommittedOffsets,
) -> CallFuture<'a, ()> {
    Box::pin(cluster.retrying(move || offsets::commit(cluster, member, offsets)))
}

impl Consumer {
    /// Returns what identifies this member in
    /// [`send_offsets_to_transaction`](crate::Producer::send_offsets_to_transaction).
    ///
    /// # Errors
    /// The consumer has no group, or is between two generations.
    pub fn group_metadata(&self) -> Result<GroupMetadata, Error> {
        let member = self.committer()?;
        // In a transaction, the coordinator would accept offsets without a member unchecked.
        if self.subscription.is_shared() && member.member_id.is_empty() {
            return Err(Error::refused(ErrorCode::IllegalGeneration.code(), None));
        }
        Ok(member)
    }

    fn committer(&self) -> Result<GroupMetadata, Error> {
        Ok(self.group_state.metadata(self.config.group_id.clone().ok_or(Error::NoGroup)?))
    }

    /// Returns the known positions of all partitions.
    pub fn positions(&self) -> CommittedOffsets {
        let positions = self.assigned.iter().filter_map(|(at, state)| {
            let mut offset = CommittedOffset::new(state.position?);
            if let Some(epoch) = state.epoch.filter(|_| self.is_long_lived) {
                offset.leader_epoch = epoch;
            }
            Some((at.clone(), offset))
        });
        positions.collect_map()
    }

    /// Returns the group's offsets. Omits partitions without one.
    ///
    /// # Errors
    /// The consumer has no group, or the coordinator rejects the request.
    pub fn committed<'a>(
        &'a self,
        partitions: &'a [TopicPartition],
    ) -> CallFuture<'a, CommittedOffsets> {
        Box::pin(async move {
            let group_id = self.config.group_id.as_ref().ok_or(Error::NoGroup)?;
            committed_offsets(&self.cluster, group_id, partitions).await
        })
    }

    /// Commits the positions of all partitions.
    ///
    /// # Errors
    /// The consumer has no group, or the coordinator rejects the request. A retriable error means
    /// that the group rebalances.
    pub fn commit(&mut self) -> CallFuture<'_, ()> {
        self.commit_exactly(self.positions())
    }

    /// Commits these offsets.
    ///
    /// # Errors
    /// The same as [`commit`](Self::commit).
    pub fn commit_offsets<'a>(
        &'a mut self,
        offsets: &'a BTreeMap<TopicPartition, i64>,
    ) -> CallFuture<'a, ()> {
        self.commit_with_metadata(offsets, BTreeMap::new())
    }

    /// Commits these offsets, some of them with a metadata string.
    ///
    /// # Errors
    /// The same as [`commit`](Self::commit).
    pub fn commit_with_metadata<'a>(
        &'a mut self,
        offsets: &'a BTreeMap<TopicPartition, i64>,
        mut metadata: BTreeMap<TopicPartition, Str>,
    ) -> CallFuture<'a, ()> {
        let offsets = offsets.iter().map(|(at, offset)| {
            let metadata = metadata.remove(at).unwrap_or_default();
            (at.clone(), CommittedOffset { metadata, ..CommittedOffset::new(*offset) })
        });
        self.commit_exactly(offsets.collect())
    }

    /// Commits these offsets with their leader epochs and metadata.
    ///
    /// # Errors
    /// The same as [`commit`](Self::commit).
    pub fn commit_exactly(&mut self, offsets: CommittedOffsets) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let (cluster, offsets) = (&self.cluster, &offsets);
            let retries = self.is_long_lived;
            let commit = |member| async move {
                if retries {
                    commit_offsets(cluster, &member, offsets).await
                } else {
                    offsets::commit(cluster, &member, offsets).await
                }
            };
            match &self.group_state {
                GroupState::Reconciling(session) => session.as_member(commit).await,
                _ => commit(self.committer()?).await,
            }
        })
    }

    pub(super) async fn commit_if_due(&mut self) {
        let now = self.cluster.env().now();
        if let (Some(due), Some(interval)) = (self.commit_due, self.config.auto_commit_interval)
            && due <= now
        {
            self.commit_due = Some(now + interval);
            self.commit_or_warn().await;
        }
    }

    pub(super) async fn commit_or_warn(&mut self) {
        if self.commit_due.is_some()
            && let Err(error) = self.commit().await
        {
            tracing::warn!("offset commit failed: {error}");
        }
    }
}
