//! A task that applies its changelogs: a standby, or an active task before its first record.

use client_core::{Consumer, PartitionRecords, TopicPartition};
use streams_core::StateStore;

use super::{Start, TaskStores, raw_record};
use crate::epochs::Extent;
use crate::error::Fault;
use crate::offsets::Offsets;
use crate::{PartitionLag, TaskRole};

pub(crate) struct RestoringTask {
    pub(crate) stores: TaskStores,
    writers: Vec<StateStore>,
    changelogs: Vec<Changelog>,
    /// Where the task starts once it is restored; `None` for a standby.
    pub(crate) start: Option<Start>,
}

struct Changelog {
    store: usize,
    partition: TopicPartition,
    position: i64,
    /// The high watermark after the previous owner could commit nothing more. Reading committed
    /// records up to it waits for its last transaction.
    end: i64,
}

impl RestoringTask {
    /// `positions` are those of [`TaskStores::resume`].
    pub(crate) fn new(
        stores: TaskStores,
        start: Option<Start>,
        (positions, ends): (&Offsets, &Offsets),
    ) -> Result<Self, Fault> {
        let changelog = |(store, partition)| Changelog {
            store,
            position: positions[&partition],
            end: ends[&partition],
            partition,
        };
        let changelogs = stores.changelogs().map(changelog).collect();
        Ok(Self { writers: stores.writers()?, stores, changelogs, start })
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.changelogs.iter().map(|changelog| (&changelog.partition, changelog.position))
    }

    /// Tells whether an active task can start.
    pub(crate) fn is_restored(&self) -> bool {
        self.start.is_some() && self.changelogs.iter().all(|log| log.position >= log.end)
    }

    pub(crate) fn apply(&mut self, fetched: PartitionRecords) -> Result<(), Fault> {
        let found = self.changelogs.iter_mut().find(|own| own.partition == fetched.partition);
        let Some(changelog) = found else { return Ok(()) };
        let writer = &mut self.writers[changelog.store];
        for record in fetched.records {
            writer.restore(&raw_record(record))?;
        }
        writer.checkpoint()?;
        changelog.position = fetched.next_offset;
        let local = &self.stores.local[changelog.store];
        local.extend(
            fetched.partition.1,
            Extent { epoch: fetched.leader_epoch, end: fetched.next_offset },
        );
        local.commit(Some((fetched.partition.1, fetched.next_offset)));
        Ok(())
    }

    pub(crate) fn publish(&self, consumer: Option<&Consumer>) {
        let lag = |changelog: &Changelog| {
            let fetched = consumer.and_then(|consumer| consumer.end_offset(&changelog.partition));
            PartitionLag {
                position: Some(changelog.position),
                end_offset: fetched.max(Some(changelog.end)),
                ..PartitionLag::new(&changelog.partition)
            }
        };
        let role = if self.start.is_some() { TaskRole::Restoring } else { TaskRole::Standby };
        self.stores.publish(role, self.changelogs.iter().map(lag).collect());
    }
}
