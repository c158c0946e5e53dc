//! The rules that must always hold.

use std::collections::BTreeMap;

use quorum::{LeaderEpoch, NodeId, Offset};

use super::disk::{Batch, Disk};

/// Observes all replicas at once.
#[derive(Debug, Default)]
pub(crate) struct Invariants {
    leaders: BTreeMap<LeaderEpoch, NodeId>,
    /// Every batch ever written, by offset and epoch.
    written: BTreeMap<(Offset, LeaderEpoch), Batch>,
    /// Every batch ever committed, by offset, with the epoch of the leader that committed it.
    committed: BTreeMap<Offset, (Batch, LeaderEpoch)>,
    /// The high watermark of each replica since its last start.
    high_watermarks: BTreeMap<NodeId, Offset>,
    committed_end: Offset,
}

impl Invariants {
    /// Returns the highest high watermark that any replica has known.
    pub(crate) fn committed_end(&self) -> Offset {
        self.committed_end
    }

    /// Checks that an epoch has only one leader, and that a new leader has all records that earlier
    /// leaders committed. (A late vote can still elect a leader for an epoch that is over.)
    pub(crate) fn leads(&mut self, node: NodeId, epoch: LeaderEpoch, disk: &Disk) {
        if let Some(leader) = self.leaders.get(&epoch) {
            assert_eq!(*leader, node, "two leaders in epoch {epoch}");
            return;
        }
        self.leaders.insert(epoch, node);
        let own: BTreeMap<Offset, &Batch> =
            disk.batches.iter().map(|batch| (batch.base_offset, batch)).collect();
        let committed = self.committed.range(disk.start_offset..);
        for (offset, (batch, _)) in committed.filter(|(_, (_, before))| *before < epoch) {
            let own = own.get(offset).copied();
            assert_eq!(own, Some(batch), "leader {node} of epoch {epoch} misses a committed batch");
        }
    }

    /// Checks log matching: an offset and an epoch always stand for the same batch.
    pub(crate) fn wrote(&mut self, batch: &Batch) {
        let key = (batch.base_offset, batch.epoch);
        let known = self.written.entry(key).or_insert_with(|| batch.clone());
        assert_eq!(known, batch, "two batches at {} in epoch {}", key.0, key.1);
    }

    /// Checks that the high watermark only rises, and that committed batches are the same on all
    /// replicas forever.
    pub(crate) fn committed(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        high_watermark: Offset,
        disk: &Disk,
    ) {
        let known = self.high_watermarks.insert(node, high_watermark).unwrap_or(0);
        assert!(known < high_watermark, "node {node} goes from {known} back to {high_watermark}");
        assert!(high_watermark <= disk.end_offset(), "node {node} commits what it does not have");
        for batch in &disk.batches {
            if batch.next_offset() > high_watermark {
                break;
            }
            if batch.base_offset >= known {
                // The first replica to know is the leader that commits.
                let first = self.committed.entry(batch.base_offset);
                let (first, _) = first.or_insert_with(|| (batch.clone(), epoch));
                assert_eq!(first, batch, "a commit was undone");
            }
        }
        self.committed_end = self.committed_end.max(high_watermark);
    }

    /// Checks that no committed record is truncated.
    pub(crate) fn truncates(&self, node: NodeId, end_offset: Offset) {
        let known = self.high_watermarks.get(&node).copied().unwrap_or(0);
        assert!(end_offset >= known, "node {node} cuts committed records off");
    }

    /// A restarted replica does not know its old high watermark.
    pub(crate) fn restarts(&mut self, node: NodeId) {
        self.high_watermarks.remove(&node);
    }
}
