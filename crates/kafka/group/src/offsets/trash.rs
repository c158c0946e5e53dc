//! The offsets of topics in the trash. They are stored by topic ID, in a record type that Apache Kafka
//! and older releases skip, and do not keep their group from expiring.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use coordinator::RecordError;
use wire::{Reader, Str, Uuid, Writer};

use super::CommittedOffset;
use crate::record::Record;

/// The key of an offset of a deleted topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrashKey {
    /// Set if the offset was pending in this producer's transaction. Its next marker decides.
    pub producer_id: Option<i64>,
    pub group_id: Str,
    pub topic_id: Uuid,
    pub partition: i32,
}

impl TrashKey {
    pub(crate) fn encode(&self, key: &mut Writer) -> Result<(), RecordError> {
        key.str(&self.group_id, false)?;
        key.uuid(self.topic_id);
        key.i32(self.partition);
        key.i64(self.producer_id.unwrap_or(-1));
        Ok(())
    }

    pub(crate) fn decode(key: &mut Reader) -> Result<Self, RecordError> {
        let (group_id, topic_id, partition) = (key.str(false)?, key.uuid()?, key.i32()?);
        let producer_id = Some(key.i64()?).filter(|id| *id >= 0);
        Ok(Self { producer_id, group_id, topic_id, partition })
    }

    pub(super) fn record(&self, value: Option<CommittedOffset>) -> Record {
        Record::TrashedOffset { key: self.clone(), value }
    }

    /// The lowest key of a producer and group.
    fn first(producer_id: Option<i64>, group_id: Str) -> Self {
        Self { producer_id, group_id, topic_id: Uuid::ZERO, partition: i32::MIN }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TrashedOffset {
    pub(crate) offset: CommittedOffset,
    /// `None` while its transaction is open.
    pub(crate) is_committed: Option<bool>,
}

pub(crate) type TrashEntry<'a> = (&'a TrashKey, &'a TrashedOffset);

#[derive(Debug, Default)]
pub(crate) struct Trash {
    pub(crate) offsets: BTreeMap<TrashKey, TrashedOffset>,
    pub(crate) unchecked: Unchecked,
}

/// The offsets that may have to move into or out of the trash. All others are known to stay.
#[derive(Debug, Default)]
pub(crate) enum Unchecked {
    /// After a load or a failed write, what has changed is not known.
    #[default]
    All,
    /// The live offsets under these names, and those in the trash with these topic IDs.
    Topics { names: BTreeSet<Str>, ids: BTreeSet<Uuid> },
}

impl Unchecked {
    pub(crate) const NONE: Self = Self::Topics { names: BTreeSet::new(), ids: BTreeSet::new() };

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Topics { names, ids } if names.is_empty() && ids.is_empty())
    }

    pub(crate) fn add_name(&mut self, name: &Str) {
        if let Self::Topics { names, .. } = self {
            names.insert(name.clone());
        }
    }

    pub(crate) fn add_id(&mut self, id: Uuid) {
        if let Self::Topics { ids, .. } = self {
            ids.insert(id);
        }
    }
}

impl Trash {
    /// Returns the previous value.
    pub(crate) fn set(
        &mut self,
        key: TrashKey,
        value: Option<TrashedOffset>,
    ) -> Option<TrashedOffset> {
        self.unchecked.add_id(key.topic_id);
        match value {
            Some(value) => self.offsets.insert(key, value),
            None => self.offsets.remove(&key),
        }
    }

    /// The offsets of a group; those of transactions come last.
    pub(crate) fn of_group(&self, group_id: &Str) -> Vec<TrashEntry<'_>> {
        let plain = self.offsets.range(TrashKey::first(None, group_id.clone())..);
        let plain = plain.take_while(|it| it.0.producer_id.is_none() && it.0.group_id == *group_id);
        plain.chain(self.transactional().filter(|it| it.0.group_id == *group_id)).collect()
    }

    /// As [`of_group`](Self::of_group), but may leave out the committed offsets that are known to stay.
    pub(crate) fn unchecked_of(&self, group_id: &Str) -> Vec<TrashEntry<'_>> {
        let Unchecked::Topics { ids, .. } = &self.unchecked else { return self.of_group(group_id) };
        let own = self.offsets.range(TrashKey::first(None, group_id.clone())..);
        let own = own.take_while(|it| it.0.producer_id.is_none() && it.0.group_id == *group_id);
        if own.take(ids.len()).count() < ids.len() {
            // Its offsets are fewer than the lookups would be.
            return self.of_group(group_id);
        }
        let plain = ids.iter().flat_map(|&topic_id| {
            let first = TrashKey { topic_id, ..TrashKey::first(None, group_id.clone()) };
            let last = TrashKey { partition: i32::MAX, ..first.clone() };
            self.offsets.range(first..=last)
        });
        plain.chain(self.transactional().filter(|it| it.0.group_id == *group_id)).collect()
    }

    /// The groups that have offsets here, some more than once. Visits one committed offset of each.
    pub(crate) fn group_ids(&self) -> impl Iterator<Item = &Str> {
        let keys = std::iter::successors(self.offsets.keys().next(), |key| {
            let last =
                TrashKey { topic_id: Uuid([u8::MAX; 16]), partition: i32::MAX, ..(*key).clone() };
            Some(self.offsets.range((Bound::Excluded(last), Bound::Unbounded)).next()?.0)
        });
        keys.map(|key| &key.group_id)
    }

    fn transactional(&self) -> impl Iterator<Item = TrashEntry<'_>> {
        self.offsets.range(TrashKey::first(Some(0), Str::new())..)
    }

    /// The offsets of a producer's open transaction.
    pub(crate) fn pending(&self, producer_id: i64) -> Vec<(TrashKey, CommittedOffset)> {
        let from = self.offsets.range(TrashKey::first(Some(producer_id), Str::new())..);
        from.take_while(|it| it.0.producer_id == Some(producer_id))
            .filter(|it| it.1.is_committed.is_none())
            .map(|it| (it.0.clone(), it.1.offset.clone()))
            .collect()
    }
}
