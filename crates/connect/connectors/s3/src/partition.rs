//! The open objects of one partition, and when they end.
//!
//! All objects of a partition end together. The next ones begin with the next offset, so a new task
//! that starts from the committed offset makes the same objects again, under the same names.
//!
//! An end by the clock cannot be repeated. So its offset is committed before the next record is
//! taken; after a crash before that, a longer object replaces the one of the same name.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use connector::{Data, Error, Refused, Schema, SinkRecord};
use object_storage::cloud::Bucket;

use crate::evolution::{Compatibility, lost_field, project};
use crate::names::Group;
use crate::object::Object;
use crate::settings::{Config, Output};
use crate::view::View;

/// Groups of a partition that are open at the same time; with more, all objects end.
const OPEN_MAX: usize = 500;
/// Bytes of a partition in memory; with more, its objects end.
const BYTES_MAX: usize = 256 << 20;

type OptionalSchema = Option<Arc<Schema>>;

#[derive(Default)]
pub(crate) struct Partition {
    /// When the task got the partition.
    assigned_ms: i64,
    /// The offset after the last record that was taken.
    pub(crate) next: i64,
    /// The first record that is in no object of the bucket.
    pub(crate) first: Option<i64>,
    /// When the first record of the open objects was made, and when it was taken.
    began: Option<(i64, i64)>,
    /// Whether objects were ended by the clock, and their offset is not committed yet.
    pub(crate) awaits_commit: bool,
    /// An object for each output.
    open: BTreeMap<Group, Vec<Object>>,
    /// Objects that have ended, and that the server does not have yet.
    ended: VecDeque<Object>,
    records: u64,
    /// The schemas of the open objects, once they have a value or a key.
    value_schema: Option<OptionalSchema>,
    key_schema: Option<OptionalSchema>,
    last_group: Option<Group>,
    /// A topic and the group of its records, if no other part of a record decides that.
    fixed_group: Option<(Arc<str>, Group)>,
    /// Whether the open objects have to end because the memory pool has no room for them.
    pub(crate) is_evicted: bool,
}

fn same(left: &OptionalSchema, right: &OptionalSchema) -> bool {
    matches!((left, right), (Some(left), Some(right)) if Arc::ptr_eq(left, right)) || left == right
}

impl Partition {
    pub(crate) fn new(assigned_ms: i64) -> Self {
        Self { assigned_ms, ..Self::default() }
    }

    pub(crate) fn end(&mut self) {
        self.ended.extend(std::mem::take(&mut self.open).into_values().flatten());
        self.records = 0;
        self.is_evicted = false;
        (self.began, self.last_group) = (None, None);
        (self.value_schema, self.key_schema) = (None, None);
    }

    /// Finds the group of a record that is not a tombstone with a directory of its own.
    pub(crate) fn group(
        &mut self,
        config: &Config,
        record: &SinkRecord,
        now: i64,
    ) -> Result<Group, Refused> {
        let topic = &record.record.topic;
        if let Some((_, group)) = self.fixed_group.as_ref().filter(|it| it.0 == *topic) {
            return Ok(group.clone());
        }
        let group = config.naming.group(record, now, None)?;
        if config.naming.is_by_partition() {
            self.fixed_group = Some((Arc::clone(topic), group.clone()));
        }
        Ok(group)
    }

    /// Returns whether the open objects have waited for as long as the schedule or the memory allows.
    pub(crate) fn is_due(&self, config: &Config, now: i64) -> bool {
        let schedule = self.began.zip(config.rotation.schedule);
        self.is_evicted || schedule.is_some_and(|((_, taken), schedule)| now - taken >= schedule)
    }

    /// Starts the wait of the open objects again.
    pub(crate) fn postpone(&mut self, now: i64) {
        self.is_evicted = false;
        if let Some((_, taken)) = &mut self.began {
            *taken = now;
        }
    }

    /// Ends the objects at a record that a later task would not choose again.
    pub(crate) fn end_by_clock(&mut self) {
        self.awaits_commit |= !self.open.is_empty();
        self.end();
    }

    /// Returns whether the objects end before this record.
    pub(crate) fn ends_before(
        &self,
        config: &Config,
        record: &SinkRecord,
        group: &Group,
        now: i64,
    ) -> bool {
        let (Some((began, _)), Some(last)) = (self.began, &self.last_group) else { return false };
        let rotation = &config.rotation;
        let is_crowded = rotation.open_max.is_some_and(|most| self.open.len() >= most);
        let changes_directory = group != last && !group.has_tombstones && !last.has_tombstones;
        self.changes_schema(config, record, group)
            || is_crowded && !self.open.contains_key(group)
            || rotation.interval.is_some_and(|interval| {
                config.naming.time(record, now).saturating_sub(began) >= interval
                    || rotation.on_directory_change && changes_directory
            })
    }

    fn changes_schema(&self, config: &Config, record: &SinkRecord, group: &Group) -> bool {
        let has_schema = |view| {
            config.outputs.iter().any(|output| output.view == view && output.format.has_schema())
        };
        let (key, value) = (&record.record.key.schema, &record.record.value.schema);
        if has_schema(View::Key) && self.key_schema.as_ref().is_some_and(|it| !same(it, key)) {
            return true;
        }
        let Some(open) = &self.value_schema else { return false };
        match (config.compatibility, value, open) {
            _ if group.has_tombstones || same(open, value) => false,
            (Compatibility::None, ..) => has_schema(View::Value),
            (mode, Some(from), Some(to)) => !mode.projects(from, to),
            _ => true,
        }
    }

    /// The value in the schema of the open objects.
    fn projected<'a>(&self, config: &Config, value: &'a Data) -> Cow<'a, Data> {
        match (&value.schema, &self.value_schema) {
            (Some(from), Some(Some(to))) if config.compatibility.projects(from, to) => {
                Cow::Owned(Data::new(Arc::clone(to), project(&value.value, from, to)))
            }
            _ => Cow::Borrowed(value),
        }
    }

    /// Returns a field of the value that the schema of the open objects lacks.
    pub(crate) fn lost_field<'a>(&self, config: &Config, value: &'a Data) -> Option<&'a str> {
        let (from, to) = (value.schema.as_ref()?, self.value_schema.as_ref()?.as_ref()?);
        config.compatibility.projects(from, to).then(|| lost_field(&value.value, from, to))?
    }

    /// Offers a record to each object of its group. If one refuses it, none has it.
    ///
    /// Returns the group's objects if they are new.
    pub(crate) fn stage(
        &mut self,
        config: &Config,
        record: &SinkRecord,
        group: &Group,
    ) -> Result<Option<Vec<Object>>, Refused> {
        let value = self.projected(config, &record.record.value);
        let is_written = |output: &&Output| !(group.has_tombstones && output.view == View::Value);
        let mut open = self.open.get_mut(group).filter(|_| !config.naming.keeps_last());
        let mut new = Vec::new();
        for (at, output) in config.outputs.iter().filter(is_written).enumerate() {
            let data = output.view.of(&record.record, &value, &output.format)?;
            match open.as_mut().and_then(|objects| objects.get_mut(at)) {
                Some(object) => object.writer.stage(record, &data)?,
                None => {
                    let mut writer = output.format.begin(&data)?;
                    writer.stage(record, &data)?;
                    new.push(Object::new(group, record, writer, output, config)?);
                }
            }
        }
        Ok(open.is_none().then_some(new))
    }

    /// Adds the record that was staged last.
    pub(crate) fn commit(
        &mut self,
        config: &Config,
        (record, now): (&SinkRecord, i64),
        group: Group,
        new: Option<Vec<Object>>,
    ) -> Result<(), Error> {
        if let Some(objects) = new {
            self.open.insert(group.clone(), objects);
        }
        for object in self.open.get_mut(&group).into_iter().flatten() {
            object.writer.commit().map_err(Error::Failed)?;
        }
        if !group.has_tombstones {
            self.value_schema.get_or_insert_with(|| record.record.value.schema.clone());
        }
        self.key_schema.get_or_insert_with(|| record.record.key.schema.clone());
        self.last_group = Some(group);
        self.first.get_or_insert(record.offset);
        self.began.get_or_insert_with(|| (config.naming.time(record, now), now));
        self.records += 1;
        Ok(())
    }

    /// Ends the objects if they are full, or else sends the parts that the last record completed.
    pub(crate) async fn advance(&mut self, store: &Bucket, config: &Config) -> Result<(), Error> {
        let is_full = config.rotation.records.is_some_and(|most| self.records >= most)
            || self.open.len() >= OPEN_MAX
            || self.records % 1024 == 1023 && self.buffered() >= BYTES_MAX;
        if is_full {
            self.end();
            return self.settle(store, config).await;
        }
        let grown = self.last_group.as_ref().and_then(|group| self.open.get_mut(group));
        for object in grown.into_iter().flatten() {
            object.advance(store, config).await?;
        }
        Ok(())
    }

    fn buffered(&mut self) -> usize {
        self.open.values_mut().flatten().map(Object::buffered).sum()
    }

    /// The memory of the open objects.
    pub(crate) fn memory(&mut self) -> usize {
        self.open.values_mut().flatten().map(Object::memory).sum()
    }

    /// Sends what has ended, and parts of what is open.
    pub(crate) async fn settle(&mut self, store: &Bucket, config: &Config) -> Result<(), Error> {
        while let Some(object) = self.ended.front_mut() {
            object.finish(store, config, self.assigned_ms).await?;
            self.ended.pop_front();
            if self.ended.is_empty() && self.open.is_empty() {
                self.first = None;
            }
        }
        for objects in self.open.values_mut() {
            for object in objects {
                object.advance(store, config).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn abandon(&mut self, store: &Bucket) {
        self.end();
        while let Some(mut object) = self.ended.pop_front() {
            // A rebalance must not wait for a store that is unavailable.
            if !object.abandon(store).await {
                break;
            }
        }
    }
}
