//! A task: one transaction for each batch of records.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Error, Errors, Refused, SinkRecord, SinkTask, TopicPartition};
use connector_io::Error as RemoteError;
use env::Env;

use crate::change::{Action, Change, Reader, Shape};
use crate::database::{Database, Operation, Rows, connect};
use crate::dialect::Dialect;
use crate::logical_type::Cell;
use crate::settings::Config;
use crate::steps::{Step, steps};
use crate::table::{ExistingColumn, TableName};

/// The values of one statement take about as many bytes at most, unless one row has more.
const STATEMENT_BYTES_MAX: usize = 8 << 20;

pub(crate) struct Task {
    env: Env,
    config: Arc<Config>,
    errors: Arc<dyn Errors>,
    reader: Reader,
    database: Option<Box<dyn Database>>,
    /// Columns by table, as last seen.
    tables: HashMap<TableName, Vec<ExistingColumn>>,
    /// How often the same records failed because the database was away.
    failures: u32,
    /// Records of the current batch that were reported: they are not reported again when the
    /// batch is tried again.
    reported: HashSet<(TopicPartition, i64)>,
}

impl Task {
    pub(crate) fn new(env: Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        let config = Arc::new(config);
        Task {
            env,
            reader: Reader::new(Arc::clone(&config)),
            config,
            errors,
            database: None,
            tables: HashMap::new(),
            failures: 0,
            reported: HashSet::new(),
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

    async fn write(&mut self, records: &[SinkRecord], changes: Vec<Change>) -> Result<(), Failed> {
        let mut database = match self.database.take() {
            Some(database) => database,
            None => connect(&self.env, &self.config.address, &self.config.zone).await?,
        };
        let changes = self.with_tables(database.as_mut(), records, changes).await?;
        if !changes.is_empty() {
            self.transact(database.as_mut(), records, &changes).await?;
        }
        // After a failure the connection is not used again: nobody knows what state it has.
        self.database = Some(database);
        Ok(())
    }

    /// Creates and extends tables as the settings allow. Changes that have no table are reported
    /// and left out.
    async fn with_tables(
        &mut self,
        database: &mut dyn Database,
        records: &[SinkRecord],
        changes: Vec<Change>,
    ) -> Result<Vec<Change>, Failed> {
        let mut seen: Vec<(Arc<Shape>, Result<bool, String>)> = Vec::new();
        let mut kept = Vec::with_capacity(changes.len());
        for change in changes {
            let known = seen.iter().rev().find(|(shape, _)| Arc::ptr_eq(shape, &change.shape));
            let verdict = match known {
                Some((_, verdict)) => verdict.clone(),
                None => {
                    let verdict = match self.ensure(database, &change).await {
                        Ok(exists) => Ok(exists),
                        Err(RemoteError::Rejected(reason)) => Err(reason),
                        Err(other) => return Err(other.into()),
                    };
                    seen.push((Arc::clone(&change.shape), verdict.clone()));
                    verdict
                }
            };
            match verdict {
                Ok(true) => kept.push(change),
                Ok(false) => {}
                Err(reason) => self.report(&records[change.record], Refused(reason)).await?,
            }
        }
        Ok(kept)
    }

    /// Returns whether there is a table with the columns of the change; `false` if there is none,
    /// and none is needed.
    async fn ensure(
        &mut self,
        database: &mut dyn Database,
        change: &Change,
    ) -> Result<bool, RemoteError> {
        let shape = &change.shape;
        let dialect = self.config.address.dialect();
        let missing = |columns: &[ExistingColumn]| {
            let lacks = |name: &str| find(dialect, columns, name).is_none();
            let missing = shape.columns.iter().filter(|column| lacks(&column.name));
            missing.cloned().collect::<Vec<_>>()
        };
        if let Some(known) = self.tables.get(&shape.table)
            && missing(known).is_empty()
        {
            return Ok(true);
        }
        let mut columns = database.columns(&shape.table).await?;
        if columns.is_empty() {
            if !self.config.create {
                let reason = format!(
                    "table {} does not exist; create it, or set auto.create=true or \
                     schema.evolution=basic",
                    shape.table
                );
                return Err(RemoteError::Rejected(reason));
            }
            if change.action != Action::Write {
                return Ok(false);
            }
            let create = dialect.create(&self.config, &shape.table, &shape.columns, shape.keys);
            let created = database.execute(&create).await;
            columns = database.columns(&shape.table).await?;
            if columns.is_empty() {
                created?;
            }
            tracing::info!(table = %shape.table, "created a table");
        }
        for column in missing(&columns) {
            if !self.config.evolve {
                let reason = format!("table {} has no column {}", shape.table, column.name);
                return Err(RemoteError::Rejected(reason));
            }
            if !column.optional && column.default.is_none() {
                let reason = format!(
                    "cannot add column {} to {}: the field is required and has no default value \
                     for existing rows",
                    column.name, shape.table
                );
                return Err(RemoteError::Rejected(reason));
            }
            let added = database.execute(&dialect.add(&self.config, &shape.table, &column)).await;
            columns = database.columns(&shape.table).await?;
            if find(dialect, &columns, &column.name).is_none() {
                added?;
            }
            tracing::info!(table = %shape.table, column = column.name, "added a column");
        }
        self.tables.insert(shape.table.clone(), columns);
        Ok(true)
    }

    async fn transact(
        &mut self,
        database: &mut dyn Database,
        records: &[SinkRecord],
        changes: &[Change],
    ) -> Result<(), Failed> {
        let begin = match self.config.address.dialect() {
            Dialect::Sqlite => "BEGIN IMMEDIATE",
            _ => "BEGIN",
        };
        database.execute(begin).await?;
        match self.apply(database, changes).await {
            Err(RemoteError::Rejected(_)) => {
                database.execute("ROLLBACK").await?;
                // Somebody may have changed a table meanwhile.
                for (table, columns) in &mut self.tables {
                    *columns = database.columns(table).await?;
                }
                database.execute(begin).await?;
                self.find_refused(database, records, changes).await?;
            }
            applied => applied?,
        }
        database.execute("COMMIT").await?;
        Ok(())
    }

    /// Halves a batch until what the database refuses is alone, and reports it. The others are
    /// written, all in the transaction that is open.
    async fn find_refused(
        &mut self,
        database: &mut dyn Database,
        records: &[SinkRecord],
        changes: &[Change],
    ) -> Result<(), Failed> {
        let mut waiting = vec![changes];
        while let Some(part) = waiting.pop() {
            database.execute("SAVEPOINT part").await?;
            let refused = match self.apply(database, part).await {
                Ok(()) => {
                    database.execute("RELEASE SAVEPOINT part").await?;
                    continue;
                }
                Err(RemoteError::Rejected(reason)) => reason,
                Err(other) => return Err(other.into()),
            };
            database.execute("ROLLBACK TO SAVEPOINT part").await?;
            match part {
                [only] => self.report(&records[only.record], Refused(refused)).await?,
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
        database: &mut dyn Database,
        changes: &[Change],
    ) -> Result<(), RemoteError> {
        let dialect = self.config.address.dialect();
        for Step { shape, verb, rows } in steps(changes, self.config.insert) {
            let Some(verb) = verb else {
                let empty = match dialect {
                    Dialect::Postgres => "TRUNCATE TABLE",
                    // What MySQL truncates is gone even if the transaction is not.
                    Dialect::Mysql | Dialect::Sqlite => "DELETE FROM",
                };
                database.execute(&format!("{empty} {}", dialect.table(&shape.table))).await?;
                continue;
            };
            let known = self.tables.get(&shape.table).map_or(&[][..], Vec::as_slice);
            let count = if verb == Operation::Delete { shape.keys } else { shape.columns.len() };
            let columns = shape.columns[..count].iter().map(|column| {
                find(dialect, known, &column.name).ok_or_else(|| {
                    let reason = format!("table {} has no column {}", shape.table, column.name);
                    RemoteError::Rejected(reason)
                })
            });
            let columns = columns.collect::<Result<Vec<_>, _>>()?;
            let mut rest = rows.as_slice();
            while !rest.is_empty() {
                let (cells, later) = rest.split_at(self.statement_rows(rest));
                rest = later;
                let (table, keys) = (&shape.table, shape.keys);
                let rows = Rows { verb, table, columns: &columns, keys, cells };
                database.write(&rows).await?;
            }
        }
        Ok(())
    }

    /// How many rows fit into the next statement.
    fn statement_rows(&self, rows: &[&[Cell]]) -> usize {
        let mut bytes = 0;
        let fits = |row: &&&[Cell]| {
            bytes += row.iter().map(Cell::size).sum::<usize>();
            bytes <= STATEMENT_BYTES_MAX
        };
        rows.iter().take(self.config.batch).take_while(fits).count().max(1)
    }

    fn failed(&mut self, failed: Failed) -> Error {
        self.tables.clear();
        let unavailable = match failed {
            Failed::Reported(error) => return error,
            Failed::Remote(RemoteError::Retriable(reason)) => reason,
            Failed::Remote(other) => return Error::Failed(other.to_string()),
        };
        self.failures = self.failures.saturating_add(1);
        match self.config.tries {
            Some(tries) if self.failures > tries => Error::Failed(format!(
                "{unavailable}; giving up after the configured {tries} retries"
            )),
            _ => Error::Retry(unavailable),
        }
    }
}

/// PostgreSQL alone tells names apart by case.
fn find<'a>(
    dialect: Dialect,
    columns: &'a [ExistingColumn],
    name: &str,
) -> Option<&'a ExistingColumn> {
    columns.iter().find(|column| match dialect {
        Dialect::Postgres => column.name == name,
        Dialect::Mysql | Dialect::Sqlite => column.name.to_lowercase() == name.to_lowercase(),
    })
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
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let mut changes = Vec::with_capacity(records.len());
        for (at, record) in records.iter().enumerate() {
            match self.reader.read(record, at) {
                Ok(change) => changes.extend(change),
                Err(reason) => self.report(record, reason).await?,
            }
        }
        if !changes.is_empty() {
            let written = self.write(records, changes).await;
            written.map_err(|failed| self.failed(failed))?;
        }
        self.failures = 0;
        self.reported.clear();
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        // Whatever was put is committed.
        Ok(read.clone())
    }

    async fn stop(&mut self) {
        if let Some(mut database) = self.database.take() {
            database.close().await;
        }
    }
}
