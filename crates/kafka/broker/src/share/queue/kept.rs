//! The `queue.topics` of all groups. A change of one group or topic costs the same among any number.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use metadata::{ConfigMap, Image, ResourceType};
use wire::{Str, Uuid, queue};

use super::settings::{is_on, topics};
use crate::share::settings::is_enabled;

/// A topic in the `queue.topics` of a group.
pub(super) struct Kept {
    pub(super) group_id: Str,
    pub(super) topic: Str,
    pub(super) topic_id: Uuid,
    pub(super) partitions: i32,
    pub(super) trims: bool,
    /// Its share state is known to exist.
    pub(super) is_initialized: bool,
}

/// Reads the queues of all groups.
pub(super) fn kept(image: &Image) -> Vec<Kept> {
    let groups = image.configs.of_type(ResourceType::Group).into_iter();
    groups.flat_map(|(group_id, own)| of_group(image, group_id, own)).collect()
}

fn of_group(image: &Image, group_id: &Str, own: &ConfigMap) -> Vec<Kept> {
    // The records of a copy expire only once it is complete and writable.
    let names = topics(own).into_iter().filter(|name| !image.configs.is_being_copied(name));
    let found = names.filter_map(|name| image.topics.by_name(&name));
    let kept = found.map(|topic| Kept {
        group_id: group_id.clone(),
        topic: topic.name.clone(),
        topic_id: topic.id,
        partitions: topic.partition_count() as i32,
        trims: is_on(own, queue::TRIM),
        is_initialized: false,
    });
    kept.collect()
}

#[derive(Default)]
struct Group {
    /// Also those of missing topics.
    names: Vec<Str>,
    kept: Vec<Kept>,
}

#[derive(Default)]
pub(super) struct KeptQueues {
    groups: BTreeMap<Str, Group>,
    /// Each name of a topic with each group that lists it.
    readers: BTreeSet<(Str, Str)>,
    /// The group at which the last [turn](Self::next_turn) has ended.
    last_turn: Str,
}

impl KeptQueues {
    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(super) fn all(&self) -> Vec<&Kept> {
        self.groups.values().flat_map(|group| &group.kept).collect()
    }

    /// The groups that it knows, and those that `image` has settings for.
    pub(super) fn all_groups(&self, image: &Image) -> BTreeSet<Str> {
        let configured = image.configs.of_type(ResourceType::Group).into_iter();
        configured.map(|(group_id, _)| group_id).chain(self.groups.keys()).cloned().collect()
    }

    pub(super) fn readers_of<'a>(&'a self, topic: &'a Str) -> impl Iterator<Item = &'a Str> {
        let readers = self.readers.range((topic.clone(), Str::new())..);
        readers.take_while(move |(name, _)| name == topic).map(|(_, group_id)| group_id)
    }

    pub(super) fn of_group(&mut self, group_id: &Str) -> &mut [Kept] {
        self.groups.get_mut(group_id).map(|group| &mut group.kept[..]).unwrap_or_default()
    }

    /// Returns the next `count` groups, so that all get their turn.
    pub(super) fn next_turn(&mut self, count: usize) -> Vec<Str> {
        let later = self.groups.range::<Str, _>((Excluded(&self.last_turn), Unbounded));
        let in_turn = later.chain(&self.groups).take(count.min(self.groups.len()));
        let groups: Vec<Str> = in_turn.map(|(group_id, _)| group_id.clone()).collect();
        self.last_turn = groups.last().cloned().unwrap_or_default();
        groups
    }

    /// Reads a group again.
    pub(super) fn update(&mut self, image: &Image, group_id: &Str) {
        let before = self.groups.remove(group_id).unwrap_or_default();
        for name in before.names {
            self.readers.remove(&(name, group_id.clone()));
        }
        let own = image.configs.of(ResourceType::Group, group_id).filter(|_| is_enabled(image));
        let Some(own) = own else { return };
        let mut group = Group { names: topics(own), kept: of_group(image, group_id, own) };
        for kept in &mut group.kept {
            let is_same =
                |old: &Kept| old.topic_id == kept.topic_id && old.partitions == kept.partitions;
            kept.is_initialized = before.kept.iter().any(|old| old.is_initialized && is_same(old));
        }
        if !group.names.is_empty() {
            self.readers.extend(group.names.iter().map(|name| (name.clone(), group_id.clone())));
            self.groups.insert(group_id.clone(), group);
        }
    }
}
