//! The loaded share partitions of a broker, by group and by topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use share::ShareKey;
use wire::{Str, Uuid};

use super::partition::SharedPartition;

#[derive(Default)]
pub(super) struct Loaded {
    by_group: BTreeMap<ShareKey, Arc<SharedPartition>>,
    by_topic: BTreeSet<(Uuid, ShareKey)>,
}

impl Loaded {
    pub(super) fn len(&self) -> usize {
        self.by_group.len()
    }

    pub(super) fn get(&self, key: &ShareKey) -> Option<&Arc<SharedPartition>> {
        self.by_group.get(key)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &Arc<SharedPartition>> {
        self.by_group.values()
    }

    /// The share partitions of all groups or of one.
    pub(super) fn of_group<'a>(
        &'a self,
        group_id: Option<&Str>,
    ) -> impl Iterator<Item = &'a Arc<SharedPartition>> {
        let first = first_key(group_id.cloned().unwrap_or_default());
        let all = self.by_group.range(first..).map(|(_, shared)| shared);
        all.take_while(move |shared| group_id.is_none_or(|id| shared.key.group_id == *id))
    }

    pub(super) fn of_topic(&self, topic_id: Uuid) -> impl Iterator<Item = &Arc<SharedPartition>> {
        let keys = self.by_topic.range((topic_id, first_key(Str::new()))..);
        keys.take_while(move |(id, _)| *id == topic_id).filter_map(|(_, key)| self.get(key))
    }

    pub(super) fn insert(&mut self, shared: &Arc<SharedPartition>) {
        self.by_topic.insert((shared.key.topic_id, shared.key.clone()));
        self.by_group.insert(shared.key.clone(), Arc::clone(shared));
    }

    /// Removes a share partition, unless another has replaced it.
    pub(super) fn remove(&mut self, shared: &SharedPartition) {
        if self.get(&shared.key).is_some_and(|here| std::ptr::eq(&**here, shared)) {
            self.by_topic.remove(&(shared.key.topic_id, shared.key.clone()));
            self.by_group.remove(&shared.key);
        }
    }
}

fn first_key(group_id: Str) -> ShareKey {
    ShareKey { group_id, topic_id: Uuid::ZERO, partition: i32::MIN }
}
