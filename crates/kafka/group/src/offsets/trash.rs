//! The offsets of topics in the trash. They are stored by topic ID, in a record type that Apache Kafka
//! and older releases skip, and do not keep their group from expiring.

use std::collections::BTreeMap;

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
    /// Whether it is known that no offset has to move into or out of the trash.
    pub(crate) is_reconciled: bool,
}

impl Trash {
    /// Returns the previous value.
    pub(crate) fn set(
        &mut self,
        key: TrashKey,
        value: Option<TrashedOffset>,
    ) -> Option<TrashedOffset> {
        self.is_reconciled = false;
        match value {
            Some(value) => self.offsets.insert(key, value),
            None => self.offsets.remove(&key),
        }
    }

    /// The offsets of a group; those of transactions come last.
    pub(crate) fn of_group(&self, group_id: &Str) -> Vec<TrashEntry<'_>> {
        let plain = self.offsets.range(TrashKey::first(None, group_id.clone())..);
        let plain = plain.take_while(|it| it.0.producer_id.is_none() && it.0.group_id == *group_id);
        let transactional = self.offsets.range(TrashKey::first(Some(0), Str::new())..);
        plain.chain(transactional.filter(|it| it.0.group_id == *group_id)).collect()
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
