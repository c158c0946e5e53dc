//! A task: one transaction for each batch of records.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::fidelity::TYPE;
use connector::{
    Error, Errors, OffsetUse, Placeholders, Refused, SinkRecord, SinkTask, TopicPartition,
};
use connector_io::{Error as RemoteError, Retries};
use env::Env;

use crate::bulk;
use crate::catalog::{Catalog, find};
use crate::change::{Action, Change, Reader};
use crate::database::{Operation, Rows, Session, connect};
use crate::dialect::Dialect;
use crate::foreign_keys::{self, Role};
use crate::migration::{is_retyped_delete, stable_prefix};
use crate::placeholder::{IncompleteRows, explained};
use crate::postgres::sql_state;
use crate::schemaless::is_untyped;
use crate::settings::{Config, InsertMode, KeyMode};
use crate::statement::{cells, statement_rows, written_columns};
use crate::steps::{Step, steps};
use crate::table::{ExistingColumn, TableName};
use crate::{deferred, locks, triggers};

pub(crate) struct Task {
    env: Env,
    config: Arc<Config>,
    errors: Arc<dyn Errors>,
    reader: Reader,
    session: Option<Session>,
    catalog: Catalog,
    retries: Retries,
    /// Records of the current batch that were reported: they are not reported again when the
    /// batch is tried again.
    reported: HashSet<(TopicPartition, i64)>,
    /// The topic whose schema each table follows.
    topics: HashMap<TableName, Arc<str>>,
    incomplete: IncompleteRows,
    /// The table of the statement that is running, or has failed.
    culprit: Option<TableName>,
    /// Whether only a flush commits.
    holds_transactions: bool,
    /// Whether the session has a transaction that a flush has to commit.
    is_open: bool,
    /// How long a copy waits for a lock.
    lock_wait: Duration,
    bulk: bulk::Support,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        let config = Arc::new(config);
        Task {
            env: env.clone(),
            reader: Reader::new(Arc::clone(&config)),
            catalog: Catalog::new(env, Arc::clone(&config)),
            retries: Retries::new(env, config.retries),
            incomplete: IncompleteRows::new(config.insert, Arc::clone(&errors)),
            config,
            errors,
            session: None,
            reported: HashSet::new(),
            topics: HashMap::new(),
            culprit: None,
            holds_transactions: false,
            is_open: false,
            lock_wait: locks::WAIT_MAX,
            bulk: bulk::Support::default(),
        }
    }

    async fn report(&mut self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let place = (record.origin.clone(), record.offset);
        if !self.reported.contains(&place) {
            self.errors.report(record, reason).await?;
            self.reported.insert(place);
        }
        Ok(())
    }

    /// Turns records into changes, and reports those that cannot become a row.
    async fn read(&mut self, records: &[SinkRecord]) -> Result<Vec<Change>, Error> {
        let mut changes: Vec<Change> =
            Vec::with_capacity(records.iter().map(SinkRecord::count).sum());
        for (at, record) in records.iter().enumerate() {
            for row in 0..record.count() {
                let earlier = changes.last().filter(|it| it.record == at);
                let read = match earlier {
                    Some(earlier) => {
                        self.reader.read_row(earlier, record, &record.rows[row - 1]).map(Some)
                    }
                    None => self.reader.read(&record.nth(row), at),
                };
                match read {
                    Ok(change) => changes.extend(change.map(|change| Change { row, ..change })),
                    Err(reason) => self.report(&record.nth(row), reason).await?,
                }
            }
        }
        Ok(changes)
    }

    /// Returns how many changes the next transaction takes.
    fn next_run(&mut self, records: &[SinkRecord], changes: &[Change]) -> Result<usize, Error> {
        if !self.config.migrates {
            return Ok(changes.len());
        }
        for of_record in changes.chunk_by(|one, next| one.record == next.record) {
            let table = &of_record[0].shape.table;
            let origin = &records[of_record[0].record].origin;
            let topic =
                self.topics.entry(table.clone()).or_insert_with(|| Arc::clone(&origin.topic));
            if origin.partition != 0 || *topic != origin.topic {
                return Err(Error::Failed(format!(
                    "schema.evolution=full needs one topic with one partition for table {table}, \
                     but a record is from {}-{}",
                    origin.topic, origin.partition
                )));
            }
        }
        Ok(stable_prefix(changes))
    }

    /// Writes a batch. A failure may come from columns that changed since they were read, so only
    /// a second try with current ones blames a record or stops the task.
    async fn write(&mut self, records: &[SinkRecord], changes: &[Change]) -> Result<(), Failed> {
        let support = self.bulk;
        let mut written = self.transact(None, changes).await;
        // To learn that the target lacks `COPY` is no outage, which would count as a retry.
        if self.bulk != support && !self.holds_transactions {
            written = Box::pin(self.transact(None, changes)).await;
        }
        match written {
            Err(Failed::Remote(RemoteError::Rejected(_) | RemoteError::Fatal(_))) => {
                self.catalog.clear();
                self.transact(Some(records), changes).await
            }
            written => written,
        }
    }

    /// Writes changes in one transaction. With their `records`, it reports those that are rejected.
    async fn transact(
        &mut self,
        records: Option<&[SinkRecord]>,
        changes: &[Change],
    ) -> Result<(), Failed> {
        self.culprit = None;
        let Config { address, zone, .. } = &*self.config;
        let begin = if address.dialect() == Dialect::Sqlite { "BEGIN IMMEDIATE" } else { "BEGIN" };
        let mut session = match self.session.take() {
            Some(session) => session,
            None => {
                let mut database = connect(&self.env, address, zone).await?;
                if self.config.is_copy {
                    database.limit_lock_wait(self.lock_wait);
                }
                Session { database, limit: address.timeout() }
            }
        };
        if self.holds_transactions {
            let applied = self.extend(&mut session, records, changes).await;
            self.session = Some(session);
            return applied;
        }
        let kept = self.prepare_all(&mut session, changes).await?;
        session.execute(begin).await?;
        let applied = match records {
            Some(records) => self.find_refused(&mut session, records, &kept).await,
            None => self.apply(&mut session, &kept).await.map_err(Failed::Remote),
        };
        match applied {
            Ok(()) => session.execute("COMMIT").await?,
            Err(Failed::Remote(RemoteError::Rejected(_))) => session.execute("ROLLBACK").await?,
            // The connection is not used again: its state is unknown.
            Err(_) => return applied,
        }
        self.session = Some(session);
        applied
    }

    /// Writes changes and their migrations into the open transaction. If the database refuses them, the
    /// transaction stays as it was.
    async fn extend(
        &mut self,
        session: &mut Session,
        records: Option<&[SinkRecord]>,
        changes: &[Change],
    ) -> Result<(), Failed> {
        let was_open = std::mem::replace(&mut self.is_open, true);
        // Types are created on another connection, which a snapshot would hide.
        let begin = "BEGIN ISOLATION LEVEL READ COMMITTED";
        session.execute(if was_open { "SAVEPOINT batch" } else { begin }).await?;
        session.database.guard_statements(true);
        let kept = self.prepare_all(session, changes).await;
        session.database.guard_statements(false);
        let applied = match (kept, records) {
            (Ok(kept), Some(records)) => self.find_refused(session, records, &kept).await,
            (Ok(kept), None) => self.apply(session, &kept).await.map_err(Failed::Remote),
            (Err(failed), _) => Err(failed),
        };
        match applied {
            Ok(()) if was_open => session.execute("RELEASE batch").await?,
            Err(Failed::Remote(RemoteError::Rejected(_) | RemoteError::Fatal(_))) => {
                self.is_open = was_open;
                let undo = if was_open { "ROLLBACK TO batch; RELEASE batch" } else { "ROLLBACK" };
                session.execute(undo).await.map_err(|it| RemoteError::Retriable(it.to_string()))?;
            }
            _ => {}
        }
        applied
    }

    /// Returns the changes that have an effect.
    async fn prepare_all<'c>(
        &mut self,
        session: &mut Session,
        changes: &'c [Change],
    ) -> Result<Vec<Cow<'c, Change>>, Failed> {
        let mut kept = Vec::with_capacity(changes.len());
        for alike in changes.chunk_by(Change::is_like) {
            if !self.prepare(session, &alike[0]).await? {
                continue;
            }
            let layout = self.catalog.layout(&alike[0].shape);
            kept.extend(alike.iter().filter(|it| !it.is_announcement()).map(|change| {
                layout.map_or(Cow::Borrowed(change), |layout| Cow::Owned(layout.apply(change)))
            }));
        }
        Ok(kept)
    }

    /// As [`Catalog::prepare`]. A table that a copy has lost is not created for its later rows alone.
    async fn prepare(&mut self, session: &mut Session, change: &Change) -> Result<bool, Failed> {
        let table = &change.shape.table;
        if self.catalog.has_checked(&change.shape) {
            return Ok(true);
        }
        self.culprit = Some(table.clone());
        if let Some(topic) = self.topics.get(table).filter(|_| self.config.is_copy)
            && session.columns(table).await?.is_empty()
        {
            self.errors.may_create(topic)?;
        }
        let is_kept = self.catalog.prepare(session, change).await?;
        self.culprit = None;
        Ok(is_kept)
    }

    /// Halves a batch until what the database refuses is alone, and reports it. The others are
    /// written, all in the transaction that is open.
    async fn find_refused(
        &mut self,
        session: &mut Session,
        records: &[SinkRecord],
        changes: &[Cow<'_, Change>],
    ) -> Result<(), Failed> {
        let mut waiting = vec![changes];
        while let Some(part) = waiting.pop() {
            session.execute("SAVEPOINT part").await?;
            let refused = match self.apply(session, part).await {
                Ok(()) => {
                    session.execute("RELEASE SAVEPOINT part").await?;
                    continue;
                }
                Err(RemoteError::Rejected(reason)) => reason,
                Err(other) => return Err(other.into()),
            };
            session.execute("ROLLBACK TO SAVEPOINT part").await?;
            match part {
                [only]
                    if self.config.migrates
                        && !sql_state(&refused).is_some_and(|it| it.starts_with("23"))
                        && is_retyped_delete(
                            &self.config,
                            only,
                            self.catalog.columns(&only.shape.table),
                        ) =>
                {
                    tracing::info!("ignoring a delete by a key of an earlier type: {refused}");
                }
                [only] => {
                    let refused = foreign_keys::explained(&self.config, refused);
                    let record = records[only.record].nth(only.row);
                    self.report(&record, explained(refused, &only.values)).await?
                }
                _ => {
                    let (first, second) = part.split_at(part.len() / 2);
                    waiting.extend([second, first]);
                }
            }
        }
        Ok(())
    }

    async fn apply(
        &mut self,
        session: &mut Session,
        changes: &[Cow<'_, Change>],
    ) -> Result<(), RemoteError> {
        let changes: Vec<&Change> = changes.iter().map(|it| &**it).collect();
        let (config, catalog) = (&*self.config, &self.catalog);
        let errors = &*self.errors;
        let needs_all = |table: &TableName| catalog.columns(table).iter().any(|it| it.may_conflict);
        let mut role = Role::default();
        let triggers = read_triggers(session, config, &changes).await?;
        for step in steps(&changes, config.insert, needs_all) {
            let Step { shape, verb, rows, unchanged, are_new } = step;
            self.culprit = Some(shape.table.clone());
            let names = triggers.get(&shape.table);
            let is_replica = self.is_replica(&shape.table, names.is_some());
            role.set(session, is_replica).await?;
            if let Some(names) = names {
                triggers::check_off(session, &shape.table, names, is_replica).await?;
            }
            let Some(verb) = verb else {
                session.execute(&truncation(config.address.dialect(), &shape.table)).await?;
                continue;
            };
            // An upsert parses the placeholder, which is no value of such a type.
            let is_typed = |at: &usize| shape.columns[*at].schema.parameters.contains_key(TYPE);
            let verb = if config.is_copy && unchanged.iter().any(is_typed) {
                Operation::Update
            } else {
                verb
            };
            let count = if verb == Operation::Delete { shape.keys } else { shape.columns.len() };
            let columns = shape.columns[..count].iter().map(|column| {
                find(catalog.columns(&shape.table), shape, column).ok_or_else(|| {
                    let reason = format!("table {} has no column {}", shape.table, column.name);
                    if is_untyped(&column.schema) {
                        RemoteError::Rejected(reason)
                    } else {
                        RemoteError::Fatal(reason)
                    }
                })
            });
            let columns = columns.collect::<Result<Vec<_>, _>>()?;
            let (order, kept) = written_columns(verb, &columns, shape.keys, unchanged);
            if verb == Operation::Update && order.len() == shape.keys {
                continue;
            }
            let columns: Vec<&ExistingColumn> = order.iter().map(|at| columns[*at]).collect();
            let rows = rows.iter().map(|row| cells(config, errors, shape, &order, &columns, row));
            let rows = rows.collect::<Result<Vec<_>, _>>()?;
            let mut rest = rows.as_slice();
            while !rest.is_empty() {
                let (cells, later) = rest.split_at(statement_rows(config, rest));
                rest = later;
                let (table, keys) = (&shape.table, shape.keys);
                let rows = Rows { verb, table, columns: &columns, keys, kept, cells };
                if verb == Operation::Insert
                    || (are_new && verb == Operation::Upsert && config.is_copy)
                {
                    session.write_new(&rows, &mut self.bulk).await?;
                } else {
                    session.write(&rows).await?;
                }
            }
        }
        self.culprit = None;
        role.set(session, false).await
    }

    /// Whether a table is written without its foreign keys and triggers.
    fn is_replica(&self, table: &TableName, has_triggers: bool) -> bool {
        let is_linked = self.catalog.columns(table).iter().any(|it| it.is_linked);
        (self.config.is_replica && is_linked) || (has_triggers && !self.errors.is_upgraded())
    }

    async fn failed(&mut self, mut failed: Failed) -> Error {
        self.catalog.clear();
        if self.holds_transactions {
            // This rolls back, so that no flush commits a part of a batch.
            self.session = None;
            self.is_open = false;
        }
        if let (Failed::Remote(RemoteError::Retriable(reason)), Some(table)) =
            (&failed, &self.culprit)
            && self.config.is_copy
            && locks::is_timeout(reason)
        {
            let error = Box::pin(locks::explain(&self.env, &self.config, table, reason)).await;
            failed = error.into();
        }
        match failed {
            Failed::Reported(error) => error,
            Failed::Remote(RemoteError::Retriable(reason)) => self.retries.failed(reason),
            Failed::Remote(error @ (RemoteError::Rejected(_) | RemoteError::Fatal(_))) => {
                if let Some(topic) = self.culprit.take().and_then(|it| self.topics.get(&it)) {
                    self.errors.blame(topic);
                }
                error.into()
            }
            Failed::Remote(other) => other.into(),
        }
    }
}

fn truncation(dialect: Dialect, table: &TableName) -> String {
    let verb = match dialect {
        Dialect::Postgres => "TRUNCATE TABLE",
        // What MySQL truncates is gone even if the transaction is not.
        Dialect::Mysql | Dialect::Sqlite => "DELETE FROM",
    };
    format!("{verb} {}", dialect.table(table))
}

/// Returns the ordinary triggers of a copy's tables that have changes.
async fn read_triggers<'a>(
    session: &mut Session,
    config: &Config,
    changes: &[&'a Change],
) -> Result<triggers::Names<'a>, RemoteError> {
    if !config.is_copy || changes.is_empty() {
        return Ok(HashMap::new());
    }
    let mut tables: Vec<&TableName> = Vec::new();
    for alike in changes.chunk_by(|one, next| one.is_like(next)) {
        let table = &alike[0].shape.table;
        if !tables.iter().rev().any(|it| *it == table) {
            tables.push(table);
        }
    }
    triggers::ordinary(session, &tables).await
}

/// Why a batch is not written.
enum Failed {
    Remote(RemoteError),
    /// A record was refused, and the settings tolerate none.
    Reported(Error),
}

impl From<RemoteError> for Failed {
    fn from(error: RemoteError) -> Self {
        Failed::Remote(error)
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Failed::Reported(error)
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, _: &str) -> Placeholders {
        match self.config.insert {
            InsertMode::Insert => Placeholders::Forward,
            _ => Placeholders::KeepColumn,
        }
    }

    fn takes_rows(&self) -> bool {
        true
    }

    fn hold_transactions(&mut self) -> bool {
        self.holds_transactions = self.config.address.dialect() == Dialect::Postgres;
        self.holds_transactions
    }

    fn catch_up(&mut self) {
        self.hold_transactions();
        self.lock_wait = locks::PARKED_WAIT_MAX;
    }

    async fn can_flush(&mut self) -> Result<bool, Error> {
        let Some(session) = self.session.as_mut().filter(|_| self.is_open) else { return Ok(true) };
        match deferred::are_satisfied(session).await {
            Ok(are_satisfied) => Ok(are_satisfied),
            Err(error) => Err(self.failed(error.into()).await),
        }
    }

    fn offset_use(&self, _: &str) -> OffsetUse {
        if self.config.key == KeyMode::Kafka { OffsetUse::Identity } else { OffsetUse::None }
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let changes = self.read(records).await?;
        let is_undecided = self.config.delete.is_none() && self.errors.is_upgraded();
        if is_undecided && changes.iter().any(|it| it.action == Action::Delete) {
            return Err(Error::undecided_delete("delete.enabled=true", "delete.enabled=false"));
        }
        for change in changes.iter().filter(|it| !it.is_announcement()) {
            if change.unchanged.is_empty() {
                self.incomplete.forget(change);
            } else {
                self.incomplete.check(&records[change.record], change);
            }
        }
        if !changes.is_empty() {
            self.retries.wait().await;
        }
        let mut rest = changes.as_slice();
        while !rest.is_empty() {
            let (run, later) = rest.split_at(self.next_run(records, rest)?);
            rest = later;
            if let Err(failed) = self.write(records, run).await {
                return Err(self.failed(failed).await);
            }
        }
        self.retries.reset();
        self.reported.clear();
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        if let Some(session) = self.session.as_mut().filter(|_| self.is_open) {
            if let Err(mut error) = deferred::commit(session).await {
                let tables = self.topics.keys().collect();
                self.culprit = Box::pin(deferred::culprit(session, tables, &error)).await;
                if let RemoteError::Rejected(reason) = error {
                    error = RemoteError::Rejected(foreign_keys::explained(&self.config, reason));
                }
                return Err(self.failed(error.into()).await);
            }
            self.is_open = false;
        }
        Ok(read.clone())
    }

    async fn remove_rows(
        &mut self,
        topic: &str,
        topic_id: connector::TopicId,
        is_lost: &(dyn for<'k> Fn(&'k str) -> bool + Sync),
    ) -> Result<connector::RemovedRows, Error> {
        Ok(crate::surplus::remove(&self.env, &self.config, topic, topic_id, is_lost).await?)
    }

    async fn stop(&mut self) {
        if let Some(mut session) = self.session.take() {
            session.database.close().await;
        }
    }
}
