//! A task: takes records into the objects of their partitions, and reports which offsets are safe.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use budget::{Account, Reservation};
use connector::{
    Assigned, Distortion, Error, Errors, OffsetUse, Placeholders, Refused, SinkRecord, SinkTask,
    TopicPartition,
};
use env::Env;
use object_storage::cloud::Bucket;

use crate::names::Group;
use crate::partition::Partition;
use crate::settings::{Config, Nulls};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Objects that take no more memory than this together end early only if other work waits for it.
const SMALL_BYTES: usize = 4 << 20;

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    store: Bucket,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// For the open objects.
    reservation: Reservation,
}

impl Task {
    pub(crate) fn new(env: Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        let store = Bucket::new(&env, &config.location, REQUEST_TIMEOUT).map_err(Error::Failed)?;
        let reservation = Reservation::default();
        Ok(Task { env, config, errors, store, partitions: BTreeMap::new(), reservation })
    }

    /// Reserves the memory of the open objects. If the pool has none to spare, the largest end at the
    /// next flush, which the task then asks for.
    fn reserve(&mut self) {
        let bytes: usize = self.partitions.values_mut().map(Partition::memory).sum();
        let missing = bytes.saturating_sub(self.reservation.bytes());
        let is_refused = bytes > SMALL_BYTES && self.reservation.try_grow_spare(missing).is_err();
        let is_crowding = bytes > 0 && (is_refused || self.reservation.account().should_release());
        self.reservation.resize_anyway(bytes);
        if is_crowding {
            let open = self.partitions.values_mut().map(Partition::memory).filter(|it| *it > 0);
            let average = bytes / open.count();
            for partition in self.partitions.values_mut() {
                partition.is_evicted = partition.memory() >= average.max(1);
            }
        }
    }

    /// Takes records of one partition into objects. Those that were taken before a failure are known
    /// by their offsets.
    async fn take(&mut self, records: &[SinkRecord], now: i64) -> Result<(), Error> {
        let Task { config, store, errors, partitions, .. } = self;
        let Some(first) = records.first() else { return Ok(()) };
        let partition =
            partitions.entry(first.origin.clone()).or_insert_with(|| Partition::new(now));
        for record in records {
            if record.offset < partition.next {
                continue;
            }
            match group(config, partition, record, now) {
                Ok(None) => {}
                Ok(Some(group)) => {
                    if partition.ends_before(config, record, &group, now) {
                        partition.end();
                        partition.settle(store, config).await?;
                    }
                    if let Some(field) = partition.lost_field(config, &record.record.value) {
                        let topic = &record.record.topic;
                        let text = format!(
                            "records of topic {topic} lose their field {field}, because \
                         schema.compatibility projects them to another version; set it to NONE"
                        );
                        errors.count(Distortion::Projection, &format!("{topic}:{field}"), &text);
                    }
                    match partition.stage(config, record, &group) {
                        Ok(new) => partition.commit(config, (record, now), group, new)?,
                        Err(reason) => errors.report(record, reason).await?,
                    }
                }
                Err(reason) => errors.report(record, reason).await?,
            }
            partition.next = record.offset + 1;
            partition.advance(store, config).await?;
        }
        Ok(())
    }
}

/// Returns where a record goes; `None` if it is ignored.
fn group(
    config: &Config,
    partition: &mut Partition,
    record: &SinkRecord,
    now: i64,
) -> Result<Option<Group>, Refused> {
    match (record.record.value.value.is_null(), &config.nulls) {
        (true, Nulls::Ignore) => Ok(None),
        (true, Nulls::Refuse) => {
            let reason = "the record value is null; set behavior.on.null.values to ignore or \
                          write tombstones";
            Err(Refused(reason.to_owned()))
        }
        (true, Nulls::Separate(directory)) => {
            config.naming.group(record, now, Some(directory)).map(Some)
        }
        _ => partition.group(config, record, now).map(Some),
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, _: &str) -> Placeholders {
        Placeholders::Forward
    }

    fn offset_use(&self, _: &str) -> OffsetUse {
        OffsetUse::Position
    }

    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        let now = self.env.clock().wall_ms();
        for location in partitions.keys() {
            self.partitions.entry(location.clone()).or_insert_with(|| Partition::new(now));
        }
        Ok(())
    }

    fn use_memory(&mut self, account: &Account) {
        self.reservation = account.reservation();
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let now = self.env.clock().wall_ms();
        for partition in self.partitions.values_mut() {
            partition.settle(&self.store, &self.config).await?;
        }
        for run in records.chunk_by(|one, next| one.origin == next.origin) {
            self.take(run, now).await?;
        }
        self.reserve();
        Ok(())
    }

    fn wants_commit(&self) -> bool {
        let now = self.env.clock().wall_ms();
        self.partitions.values().any(|it| it.awaits_commit || it.is_due(&self.config, now))
    }

    fn committed(&mut self) {
        for partition in self.partitions.values_mut() {
            partition.awaits_commit = false;
        }
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let now = self.env.clock().wall_ms();
        for (location, partition) in &mut self.partitions {
            // Its objects cannot end before more records come, which `wants_commit` would prevent.
            let is_ahead = read.get(location).is_none_or(|offset| partition.next > *offset);
            if is_ahead && partition.is_due(&self.config, now) {
                partition.postpone(now);
            }
        }
        let mut safe = read.clone();
        for (location, &offset) in read {
            let Some(partition) = self.partitions.get_mut(location) else { continue };
            // While a batch is retried, `read` may be in the middle of an object that has ended.
            if partition.next > offset {
                safe.remove(location);
                continue;
            }
            if self.config.rotation.at_flush || partition.is_due(&self.config, now) {
                partition.end_by_clock();
            }
            partition.settle(&self.store, &self.config).await?;
            safe.insert(location.clone(), partition.first.unwrap_or(offset).min(offset));
        }
        self.reservation.resize_anyway(self.partitions.values_mut().map(Partition::memory).sum());
        Ok(safe)
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        for location in partitions {
            if let Some(mut partition) = self.partitions.remove(location) {
                partition.abandon(&self.store).await;
            }
        }
    }

    async fn stop(&mut self) {
        for (_, mut partition) in std::mem::take(&mut self.partitions) {
            partition.abandon(&self.store).await;
        }
    }
}
