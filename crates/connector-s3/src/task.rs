//! A task: objects that are open, and when they end.
//!
//! All objects of a partition end together. The next ones begin with the next offset, so a new task
//! that starts from the committed offset makes the same objects again, under the same names.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Error, Errors, Refused, Schema, SinkRecord, SinkTask, TopicPartition};
use env::Env;

use crate::names::{Clock, Group, Naming, Partitioner};
use crate::object::Object;
use crate::settings::{Config, Nulls};
use crate::store::Store;

/// Objects of a partition that are open at the same time; with more, all of them end.
const OPEN_MAX: usize = 500;
/// Bytes of a partition in memory; with more, its objects end.
const BYTES_MAX: usize = 256 << 20;

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    store: Store,
    partitions: HashMap<TopicPartition, Partition>,
}

#[derive(Default)]
struct Partition {
    /// The offset after the last record that was taken.
    next: i64,
    open: BTreeMap<Group, Object>,
    /// Objects that have ended, and that the server does not have yet.
    ended: VecDeque<Object>,
    /// The first record that is in no object of the bucket.
    first: Option<i64>,
    records: u64,
    /// The schema of the objects that are open.
    schema: Option<Arc<Schema>>,
    /// When the first record of the objects was made, and when it was taken.
    began: Option<(i64, i64)>,
    last_group: Option<Group>,
}

impl Partition {
    fn end(&mut self) {
        self.ended.extend(std::mem::take(&mut self.open).into_values());
        self.records = 0;
        self.began = None;
        self.schema = None;
        self.last_group = None;
    }

    fn bytes(&mut self) -> usize {
        self.open.values_mut().map(|object| object.writer().ready()).sum()
    }

    /// Sends what has ended, and parts of what is open.
    async fn settle(&mut self, store: &mut Store, config: &Config) -> Result<(), Error> {
        while let Some(object) = self.ended.front_mut() {
            object.finish(store, config).await?;
            self.ended.pop_front();
            if self.ended.is_empty() && self.open.is_empty() {
                self.first = None;
            }
        }
        for object in self.open.values_mut() {
            object.advance(store, config).await?;
        }
        Ok(())
    }

    async fn abandon(&mut self, store: &mut Store) {
        let open = std::mem::take(&mut self.open).into_values();
        for mut object in open.chain(std::mem::take(&mut self.ended)) {
            // Nobody waits for a server that is away.
            if !object.abandon(store).await {
                break;
            }
        }
    }
}

impl Task {
    pub(crate) fn new(env: Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        let store = Store::new(&env, config.location.clone(), config.credentials.clone())?;
        Ok(Task { env, config, errors, store, partitions: HashMap::new() })
    }

    /// Takes a record into an object. One that was taken before a failure is known by its offset.
    async fn take(&mut self, record: &SinkRecord, now: i64) -> Result<(), Error> {
        let Task { config, store, errors, partitions, .. } = self;
        let partition = partitions.entry(record.origin.clone()).or_default();
        if record.offset < partition.next {
            return Ok(());
        }
        let added = match record.record.value.value.is_null() {
            true if config.nulls == Nulls::Ignore => Ok(()),
            true if config.nulls == Nulls::Refuse => {
                let reason = "the record value is null; set behavior.on.null.values to ignore or \
                              write tombstones";
                Err(Refused(reason.to_owned()))
            }
            _ => {
                if ends_before(config, partition, record, now) {
                    partition.end();
                    partition.settle(store, config).await?;
                }
                add(config, partition, record, now)
            }
        };
        if let Err(reason) = added {
            errors.report(record, reason).await?;
        }
        partition.next = record.offset + 1;
        let is_full = config.rotation.records.is_some_and(|most| partition.records >= most)
            || partition.open.len() >= OPEN_MAX
            || partition.records % 1024 == 1023 && partition.bytes() >= BYTES_MAX;
        if is_full {
            partition.end();
            return partition.settle(store, config).await;
        }
        let grown = partition.last_group.as_ref().and_then(|group| partition.open.get_mut(group));
        match grown {
            Some(object) => object.advance(store, config).await,
            None => Ok(()),
        }
    }
}

/// The time that counts for names counts for their end too.
fn made_at(config: &Config, record: &SinkRecord, now: i64) -> i64 {
    let by_name = match &config.naming {
        Naming::Folders { by: Partitioner::Time { clock, .. }, .. } if *clock != Clock::Wall => {
            clock.of(record, now).ok()
        }
        _ => None,
    };
    by_name.or(record.record.timestamp).unwrap_or(now)
}

/// Returns whether the objects end before this record.
fn ends_before(config: &Config, partition: &Partition, record: &SinkRecord, now: i64) -> bool {
    let Some((began, _)) = partition.began else { return false };
    let schema = &record.record.value.schema;
    let same_schema = match (&partition.schema, schema) {
        (Some(known), Some(schema)) => Arc::ptr_eq(known, schema) || known == schema,
        (known, schema) => known.is_none() && schema.is_none(),
    };
    if config.format.has_schema() && !same_schema {
        return true;
    }
    let Some(interval) = config.rotation.interval else { return false };
    let group = config.naming.group(record, now).ok();
    made_at(config, record, now).saturating_sub(began) >= interval
        || group.is_some() && group != partition.last_group
}

fn add(
    config: &Config,
    partition: &mut Partition,
    record: &SinkRecord,
    now: i64,
) -> Result<(), Refused> {
    let group = config.naming.group(record, now)?;
    if config.naming.keeps_last() {
        partition.open.remove(&group);
    }
    match partition.open.get_mut(&group) {
        Some(object) => object.writer().add(record)?,
        None => {
            let mut writer = config.format.begin(record)?;
            writer.add(record)?;
            let name = config.naming.name(&group, record.offset, &config.extension);
            partition.open.insert(group.clone(), Object::new(name, writer));
        }
    }
    partition.last_group = Some(group);
    partition.first.get_or_insert(record.offset);
    partition.began.get_or_insert_with(|| (made_at(config, record, now), now));
    partition.schema.clone_from(&record.record.value.schema);
    partition.records += 1;
    Ok(())
}

#[async_trait]
impl SinkTask for Task {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let now = self.env.clock().wall_ms();
        for partition in self.partitions.values_mut() {
            partition.settle(&mut self.store, &self.config).await?;
        }
        for record in records {
            self.take(record, now).await?;
        }
        if let Some(schedule) = self.config.rotation.schedule {
            for partition in self.partitions.values_mut() {
                if partition.began.is_some_and(|(_, taken)| now - taken >= schedule) {
                    partition.end();
                    partition.settle(&mut self.store, &self.config).await?;
                }
            }
        }
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let mut safe = read.clone();
        for (location, offset) in &mut safe {
            let Some(partition) = self.partitions.get_mut(location) else { continue };
            if self.config.rotation.at_flush {
                partition.end();
            }
            partition.settle(&mut self.store, &self.config).await?;
            *offset = partition.first.unwrap_or(*offset).min(*offset);
        }
        Ok(safe)
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        for location in partitions {
            if let Some(mut partition) = self.partitions.remove(location) {
                partition.abandon(&mut self.store).await;
            }
        }
    }

    async fn stop(&mut self) {
        for (_, mut partition) in std::mem::take(&mut self.partitions) {
            partition.abandon(&mut self.store).await;
        }
    }
}
