//! Initializes and deletes the states of a group's share partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use group::{BeginStates, Partitions, StatesBegun};
use share::ShareKey;
use share::coordinator::{Delete, Initialize};
use sorting::CollectMap as _;
use wire::{ErrorCode, Str, Uuid};

use super::persister::{Attempts, ask_coordinators};
use super::state::StateRefusal;
use crate::state::Broker;

/// With this start offset, the partition's leader chooses one.
const FROM_LEADER: i64 = -1;

impl Broker {
    /// Initializes states in the background.
    pub(crate) fn begin_states_later(self: &Arc<Self>, begin: BeginStates) {
        let broker = Arc::clone(self);
        let work = async move {
            if broker.begin_states(&begin).await.is_empty() {
                broker.shares.unattended.group_changed(&begin.group_id);
            }
        };
        drop(self.env.spawn("begin share states", work));
    }

    /// Initializes share state and reports to the group coordinator. Returns the failed partitions.
    pub(crate) async fn begin_states(
        self: &Arc<Self>,
        begin: &BeginStates,
    ) -> BTreeMap<(Uuid, i32), StateRefusal> {
        let BeginStates { group_id, state_epoch, partitions, is_reset } = begin;
        if *is_reset {
            self.forget_shares(group_id);
        }
        let start_offsets: BTreeMap<ShareKey, i64> = partitions
            .iter()
            .map(|(topic_id, index, offset)| (key(group_id, *topic_id, *index), *offset))
            .collect_map();
        let initialize = |key: &ShareKey| Initialize {
            key: key.clone(),
            state_epoch: *state_epoch,
            start_offset: start_offsets.get(key).copied().unwrap_or(FROM_LEADER),
            exists: self.exists(key),
        };
        let keys = start_offsets.keys().cloned().collect();
        let mut told = StatesBegun {
            group_id: group_id.clone(),
            begun: Partitions::new(),
            failed: Partitions::new(),
            lost: Partitions::new(),
        };
        let mut failed = BTreeMap::new();
        for (key, result) in ask_coordinators(self, keys, initialize, Attempts::LONG).await {
            let ShareKey { topic_id, partition, .. } = key;
            let partitions = if result.is_ok() { &mut told.begun } else { &mut told.failed };
            partitions.entry(topic_id).or_default().insert(partition);
            if let Err((error, text)) = result {
                let (group, index) = (&**group_id, partition);
                tracing::warn!(
                    group,
                    %topic_id,
                    index,
                    %error,
                    "cannot initialize the share partition state: {text}"
                );
                failed.insert((topic_id, partition), (error, text));
            }
        }
        // A queue reloads immediately, so it may have read its old state.
        if *is_reset && self.share_settings(group_id).is_queue {
            self.forget_shares(group_id);
        }
        // If the group has moved, its new coordinator retries.
        let _ = self.groups.call(group_id, told).await;
        failed
    }

    /// Deletes states, and returns the first error.
    pub(crate) async fn end_states(
        self: &Arc<Self>,
        group_id: &Str,
        partitions: impl Iterator<Item = (Uuid, i32)>,
    ) -> Option<ErrorCode> {
        self.forget_shares(group_id);
        let delete = |key: &ShareKey| Delete { key: key.clone(), exists: self.exists(key) };
        let keys = partitions.map(|(topic_id, index)| key(group_id, topic_id, index)).collect();
        let results = ask_coordinators(self, keys, delete, Attempts::LONG).await;
        self.shares.unattended.recheck(&self.image(), group_id);
        results.into_iter().find_map(|(_, result)| result.err().map(|(error, _)| error))
    }
}

fn key(group_id: &Str, topic_id: Uuid, partition: i32) -> ShareKey {
    ShareKey { group_id: group_id.clone(), topic_id, partition }
}
