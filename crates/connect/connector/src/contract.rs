//! The contract between connectors and the runtime.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;

use crate::distortion::{Distortion, Placeholders, Policy, Unaccepted};
use crate::{
    Compat, Effects, Error, JsonObject, Record, Report, Setting, SettingError, Settings,
    SinkRecord, SourceRecord, TopicPartition,
};

/// What a connector declares, for the catalogue and the runtime.
#[derive(Clone, Copy, Debug)]
pub struct Description {
    /// The class name that people have in their JSON.
    pub class: &'static str,
    /// Other classes with the same settings and records.
    pub aliases: &'static [&'static str],
    /// The version that the REST interface shows.
    pub version: &'static str,
    pub title: &'static str,
    /// One sentence.
    pub summary: &'static str,
    /// Settings of an example that works after names and passwords are changed.
    pub example: &'static [(&'static str, &'static str)],
    /// Servers and versions with which it was tested.
    pub tested_with: &'static str,
    /// Its own settings. Those of every connector, such as `tasks.max`, are the runtime's.
    pub settings: &'static [Setting],
    /// Every setting of the original connector that `settings` does not define. The runtime
    /// enforces the list at validation and before a task starts.
    pub compat: &'static [Compat],
    pub effects: Effects,
}

impl Description {
    /// Has Ottla's version, and is otherwise empty.
    pub const DEFAULT: Description = Description {
        class: "",
        aliases: &[],
        version: env!("CARGO_PKG_VERSION"),
        title: "",
        summary: "",
        example: &[],
        tested_with: "",
        settings: &[],
        compat: &[],
        effects: Effects::on(&[]),
    };
}

/// What sources and sinks have in common.
#[async_trait]
pub trait Connector: Send + Sync {
    fn description(&self) -> &Description;

    fn settings(&self) -> &'static [Setting] {
        self.description().settings
    }

    /// Checks what one setting's definition cannot say, without a connection.
    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        let _ = settings;
        Vec::new()
    }

    /// Connects and logs in, if the original connector's validation does. The runtime calls it when
    /// nothing else is wrong, and an error prevents the connector's creation. It ends within ten
    /// seconds.
    async fn validate_connection(&self, settings: &Settings) -> Vec<SettingError> {
        let _ = settings;
        Vec::new()
    }

    /// Shares the work among at most `tasks_max` tasks, each with its settings. Sinks share
    /// partitions, so each of their tasks has the connector's settings.
    ///
    /// # Errors
    /// A setting is wrong.
    fn tasks(&self, settings: &Settings, tasks_max: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone(); tasks_max])
    }

    /// Looks step by step whether the connector could work with these settings. It changes
    /// nothing on the other side, and ends within ten seconds.
    async fn test(&self, settings: &Settings) -> Report;

    /// Returns values that a form can offer for a setting, such as the tables of a database.
    async fn recommend(&self, setting: &str, settings: &Settings) -> Result<Vec<String>, Error> {
        let _ = (setting, settings);
        Ok(Vec::new())
    }
}

/// Brings records into topics.
#[async_trait]
pub trait Source: Connector {
    /// Its side of a verification, if it has one.
    fn source_tables(&self) -> Option<&dyn crate::verify::SourceTables> {
        None
    }

    /// Whether a new task gets the records after the stored offsets again. If not, an aborted
    /// transaction would lose records, so the runtime uses none unless its settings demand them.
    fn can_replay(&self) -> bool {
        true
    }

    /// Starts a task with the settings that [`Connector::tasks`] gave it.
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error>;

    /// What the runtime calls. `cluster` is the task's own `client_core::Cluster`, which this layer
    /// cannot name, for a source that keeps a topic of its own.
    async fn start_in(
        &self,
        cluster: Box<dyn std::any::Any + Send>,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        drop(cluster);
        self.start(settings, offsets).await
    }

    /// Describes the tables that the settings select. It changes nothing in the database.
    async fn find_tables(&self, settings: &Settings) -> Result<Vec<crate::FoundTable>, Error> {
        let _ = settings;
        Ok(Vec::new())
    }

    /// Reads how much log the database keeps for this source; `None` if it keeps none. The runtime asks
    /// twice a minute, also while the source is paused, stopped or has failed.
    async fn retained_log(&self, settings: &Settings) -> Result<Option<crate::RetainedLog>, Error> {
        let _ = settings;
        Ok(None)
    }

    /// Drops what a stopped connector has in the database, such as its replication slot.
    async fn release(&self, settings: &Settings) -> Result<(), Error> {
        let _ = settings;
        Ok(())
    }
}

/// Where a connector stands: by source partition, the offset of the last record that is safe.
#[derive(Clone, Debug, Default)]
pub struct SourceOffsets {
    offsets: Vec<(JsonObject, JsonObject)>,
}

impl SourceOffsets {
    /// The key in an offset for a fingerprint of the file or table that it refers to. The REST API leaves
    /// it out, so an offset that a user sets is trusted.
    pub const ORIGIN: &'static str = "ottla_origin";

    pub fn new(offsets: Vec<(JsonObject, JsonObject)>) -> Self {
        SourceOffsets { offsets }
    }

    /// Returns where to go on in a source partition; `None` starts from the beginning.
    pub fn get(&self, source_partition: &JsonObject) -> Option<&JsonObject> {
        let mut offsets = self.offsets.iter().rev();
        offsets.find(|(partition, _)| partition == source_partition).map(|(_, offset)| offset)
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = (&JsonObject, &JsonObject)> {
        self.offsets.iter().map(|(partition, offset)| (partition, offset))
    }
}

/// A running part of a source.
#[async_trait]
pub trait SourceTask: Send {
    /// Waits until there are records, and returns some. The runtime writes them in this order.
    ///
    /// The runtime drops the future when the task has to stop, to pause, or to hear of committed
    /// offsets; no record may be lost by that: what is taken from the other side is kept in `self`
    /// until it is returned.
    ///
    /// # Errors
    /// After [`Error::Retry`] it is called again; after any other the task has failed.
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error>;

    /// Returns whether the source can hardly go on before it hears that its records are safe. The
    /// runtime asks after each [`SourceTask::poll`], which may also return no records, and then
    /// waits for the records and commits at once, not only after `offset.flush.interval.ms`.
    fn wants_commit(&self) -> bool {
        false
    }

    /// Gets the account for what the task reads ahead, once it has started. The runtime reserves
    /// the records of a poll.
    fn use_memory(&mut self, account: &budget::Account) {
        let _ = account;
    }

    /// For a source that can keep topics equal to tables. The caller has to run its steps.
    fn converge(&self) -> Option<Arc<dyn crate::converge::Converge>> {
        None
    }

    /// What the task counts for Debezium's metrics.
    fn meter(&self) -> Option<Arc<crate::CaptureMeter>> {
        None
    }

    /// What the task's status warns of. The runtime asks once, when the task has started.
    fn warnings(&self) -> Option<crate::Warnings> {
        None
    }

    /// Returns the tables that are new or have changed. The runtime asks after each
    /// [`SourceTask::poll`], before it writes the records.
    fn take_tables(&mut self) -> Vec<crate::SourceTable> {
        Vec::new()
    }

    /// Hears at which offset of its partition a record was written, in the order of the records.
    /// In a transaction, the record may still be aborted.
    fn delivered(&mut self, partition: &Arc<JsonObject>, offset: &JsonObject, written_at: i64) {
        let _ = (partition, offset, written_at);
    }

    /// Hears that all records up to these offsets are safe: the source may forget them.
    ///
    /// # Errors
    /// As [`SourceTask::poll`].
    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        let _ = offsets;
        Ok(())
    }

    /// Ends connections. It is called once, also after a failure.
    async fn stop(&mut self) {}
}

/// Takes records out of topics.
#[async_trait]
pub trait Sink: Connector {
    /// There is no default, so that no sink is left with the lease by oversight.
    fn fencing(&self) -> crate::Fencing;

    /// Its side of a verification, if it has one.
    fn sink_tables(&self) -> Option<&dyn crate::verify::SinkTables> {
        None
    }

    /// Starts a task with the settings that [`Connector::tasks`] gave it.
    async fn start(
        &self,
        settings: Settings,
        errors: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error>;

    /// Returns the tables of these topics that have rows.
    async fn occupied_tables(
        &self,
        settings: &Settings,
        topics: &[String],
    ) -> Result<Vec<String>, Error> {
        let _ = (settings, topics);
        Ok(Vec::new())
    }

    /// Names the columns of these records for which the target lacks the source's type.
    async fn untyped_columns(
        &self,
        settings: &Settings,
        examples: &[Record],
    ) -> Result<Vec<String>, Error> {
        let _ = (settings, examples);
        Ok(Vec::new())
    }

    /// Creates the tables that a task would create for these records, without writing the records.
    async fn create_tables(
        &self,
        settings: &Settings,
        examples: &[SinkRecord],
    ) -> Result<(), Error> {
        let _ = (settings, examples);
        Ok(())
    }

    /// Drops the tables of these topics, with their rows. One that does not exist is no error.
    async fn drop_tables(&self, settings: &Settings, topics: &[String]) -> Result<(), Error> {
        let _ = (settings, topics);
        Err(Error::Failed("this sink cannot drop tables".to_owned()))
    }
}

/// Where a sink reports single records that cannot be written.
#[async_trait]
pub trait Errors: Send + Sync {
    /// Sends the record to the dead letters, or logs it, as the connector's settings say.
    ///
    /// # Errors
    /// The settings tolerate no errors: return this from [`SinkTask::put`].
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error>;

    /// Counts a record that the sink drops by a setting of its own, whatever `errors.tolerance` says.
    fn dropped(&self, reason: &str) {
        let _ = reason;
    }

    /// Logs a [warning](crate::Warnings::set_lasting) once, and shows it until it is dismissed.
    fn warning(&self, key: &str, text: &str) {
        let _ = (key, text);
    }

    /// What the connector's config accepts.
    fn policy(&self) -> Policy {
        Policy::default()
    }

    /// Applies the policy to a distortion that the sink is about to write. `subject` is its table or
    /// column, and `text` says what is wrong and what to do.
    ///
    /// # Errors
    /// The record must not be written: [report](Errors::report) it, or return this from
    /// [`SinkTask::put`].
    fn distort(&self, distortion: Distortion, subject: &str, text: &str) -> Result<(), Unaccepted> {
        self.policy().check(distortion, text)?;
        self.count(distortion, subject, text);
        Ok(())
    }

    /// Counts a loss that one of the connector's own settings asks for.
    fn count(&self, distortion: Distortion, subject: &str, text: &str) {
        self.warning(&distortion.key(subject), text);
    }

    /// Whether the sink has written under Ottla 0.3.0 or earlier, or under Kafka Connect. It then keeps
    /// the layout of its target, and asks before it deletes what it used to keep.
    fn is_upgraded(&self) -> bool {
        false
    }

    /// Names the topic whose table alone causes the [`Error::Failed`] that the sink returns next. A
    /// database copy then parks that table. An error of the connection names none.
    fn blame(&self, topic: &str) {
        let _ = topic;
    }

    /// Precedes the creation of a topic's table.
    ///
    /// # Errors
    /// The table of a database copy would lack the topic's earlier records: return this from
    /// [`SinkTask::put`], and they come again.
    fn may_create(&self, topic: &str) -> Result<(), Error> {
        let _ = topic;
        Ok(())
    }

    /// Ends a warning earlier.
    fn clear_warning(&self, key: &str) {
        let _ = key;
    }

    /// Writes the response to some records to the [reporter's](crate::reporter) topic, if one is set.
    ///
    /// # Errors
    /// The topic cannot be written: return this from [`SinkTask::put`].
    async fn reply(
        &self,
        records: &[SinkRecord],
        reply: crate::reporter::Reply<'_>,
    ) -> Result<(), Error> {
        let _ = (records, reply);
        Ok(())
    }
}

/// Why a record cannot be written.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub String);

/// Partitions that a task got; by partition, the offset from which it wants to read, if the other
/// side knows better than the committed offset.
pub type Assigned = BTreeMap<TopicPartition, Option<i64>>;

/// A running part of a sink.
#[async_trait]
pub trait SinkTask: Send {
    /// Hears which partitions it has now got in addition. It may change where reading begins.
    ///
    /// # Errors
    /// As [`SinkTask::put`].
    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        let _ = partitions;
        Ok(())
    }

    /// Gets the account for what the task keeps between two calls, once it has started. The runtime
    /// reserves the records of a batch.
    fn use_memory(&mut self, account: &budget::Account) {
        let _ = account;
    }

    /// Takes records, in order within each partition. It may keep them until
    /// [`SinkTask::flush`]. It is also called without records from time to time, so that a task
    /// can finish what only waits for time.
    ///
    /// # Errors
    /// After [`Error::Retry`] it is called again with the same records; after any other the task
    /// has failed.
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error>;

    /// Whether it writes [`SinkRecord::rows`]. None of them has a placeholder for a TOAST value.
    fn takes_rows(&self) -> bool {
        false
    }

    /// Makes records safe, and returns for each partition the offset from which a new task would
    /// have to read. `read` has the offsets below which all records were put. What is
    /// returned may be less, if records have to wait for others.
    ///
    /// # Errors
    /// As [`SinkTask::put`]; no offset is committed.
    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error>;

    /// Returns whether it needs a flush and a commit before more records. The runtime repeats both
    /// until this is false.
    fn wants_commit(&self) -> bool {
        false
    }

    /// Hears that the offsets which the last [`SinkTask::flush`] has returned are committed.
    fn committed(&mut self) {}

    /// Asks it to write all records between two calls of [`SinkTask::flush`] in one transaction, and
    /// returns whether it will. The runtime then flushes only at the commits of a copy's source. After
    /// [`Error::Retry`] from any call but the first `put` of a transaction, it starts a new task.
    fn hold_transactions(&mut self) -> bool {
        false
    }

    /// Tells a new instance that it writes the backlog of a copy's parked table, which holds up no other
    /// table. It may write all records between two flushes in one transaction, and gets no call after an
    /// error.
    fn catch_up(&mut self) {}

    /// After [`SinkTask::catch_up`], returns false if a flush would fail for a deferred constraint, which
    /// later records may still satisfy.
    ///
    /// # Errors
    /// As [`SinkTask::put`].
    async fn can_flush(&mut self) -> Result<bool, Error> {
        Ok(true)
    }

    /// Declares what it makes of a topic's offsets. The runtime stops it before it gets an offset
    /// again that would make it lose a record.
    fn offset_use(&self, topic: &str) -> OffsetUse {
        let _ = topic;
        OffsetUse::None
    }

    /// Declares what it does with the placeholder for an unchanged TOAST value in a topic's records.
    /// The runtime keeps those from it that would replace a real value.
    fn placeholders(&self, topic: &str) -> Placeholders {
        let _ = topic;
        Placeholders::Overwrite
    }

    /// Moves the rows of a topic's table whose key, which is one text, is lost to a place from which
    /// the user can get them back. The runtime calls this for a sink of `CREATE SINK` after a restore.
    ///
    /// # Errors
    /// After [`Error::Retry`] it is called again; after any other the sink gets a warning.
    async fn remove_rows(
        &mut self,
        topic: &str,
        topic_id: crate::TopicId,
        is_lost: &(dyn for<'k> Fn(&'k str) -> bool + Sync),
    ) -> Result<RemovedRows, Error> {
        let _ = (topic, topic_id, is_lost);
        Err(Error::Failed("this connector cannot remove rows".to_owned()))
    }

    /// Hears that others have these partitions now; what was not flushed is read again by them.
    async fn close(&mut self, partitions: &[TopicPartition]) {
        let _ = partitions;
    }

    /// Ends connections. It is called once, also after a failure.
    async fn stop(&mut self) {}
}

/// What a sink makes of the offsets of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetUse {
    None,
    /// It skips records below the last offset that it has taken from a topic with the same ID.
    Position,
    /// It makes IDs of the topic's name, the partition and the offset.
    Identity,
}

/// What [`SinkTask::remove_rows`] has moved for a topic ID, also in calls that were interrupted.
#[derive(Clone, Debug, Default)]
pub struct RemovedRows {
    pub count: u64,
    /// The table that has them now.
    pub kept_in: String,
}

/// A connector that a runtime can start.
pub enum Plugin {
    Source(Box<dyn Source>),
    Sink(Box<dyn Sink>),
}

impl Plugin {
    /// What both kinds have in common.
    pub fn connector(&self) -> &dyn Connector {
        match self {
            Plugin::Source(source) => source.as_ref(),
            Plugin::Sink(sink) => sink.as_ref(),
        }
    }

    pub fn into_source(self) -> Option<Box<dyn Source>> {
        match self {
            Plugin::Source(source) => Some(source),
            Plugin::Sink(_) => None,
        }
    }

    pub fn into_sink(self) -> Option<Box<dyn Sink>> {
        match self {
            Plugin::Source(_) => None,
            Plugin::Sink(sink) => Some(sink),
        }
    }
}
