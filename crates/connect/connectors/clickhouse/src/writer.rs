//! Inserts a batch of records, as one block for each table.

use std::borrow::Cow;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use connector::{Distortion, Error, Errors, Refused, SinkRecord, TopicPartition};
use connector_io::Error as RemoteError;
use env::Env;

use crate::error::IN_VIEW;
use crate::migration::{Plan, Replica};
use crate::row::Row;
use crate::server::{Server, literal};
use crate::settings::Config;
use crate::table::{Table, TableName, Tables};
use crate::value::ValueRules;
use crate::version::Versions;

pub(crate) struct Writer {
    env: Env,
    config: Arc<Config>,
    errors: Arc<dyn Errors>,
    pub(crate) server: Server,
    tables: Tables,
    versions: Versions,
    /// The tables of `schema.evolution=full`.
    pub(crate) replicas: HashMap<TableName, Replica>,
    /// For each table in which a change has missed its row, whether its engine replaces rows.
    is_replacing: HashMap<TableName, bool>,
    /// What is left of a batch that failed. A retry sends exactly these blocks, so that it repeats
    /// no finished insert, and ClickHouse recognizes one whose response was lost.
    unfinished: Option<Batch>,
    /// Records of the current batch that were reported, so that a retry does not report them again.
    reported: HashSet<(TopicPartition, i64)>,
    /// The topic whose table the writer works on, or has failed at.
    culprit: Option<Arc<str>>,
}

struct Batch {
    /// The records that it was made of.
    records: Vec<(TopicPartition, i64)>,
    token: String,
    /// The next one is the last.
    blocks: Vec<Block>,
}

struct Line {
    /// The position of its record in the batch, and among those that it [stands for](SinkRecord::nth).
    record: usize,
    row: usize,
    text: Vec<u8>,
}

/// The rows of one insert.
struct Block {
    table: TableName,
    lines: Vec<Line>,
    /// Where it starts among its table's lines, if it is part of a rejected block.
    start: Option<usize>,
}

impl Writer {
    pub(crate) fn new(
        env: &Env,
        config: Arc<Config>,
        errors: Arc<dyn Errors>,
    ) -> Result<Self, Error> {
        Ok(Writer {
            env: env.clone(),
            server: Server::new(env, &config).map_err(Error::Failed)?,
            tables: Tables::new(env, Arc::clone(&config)),
            config,
            errors,
            versions: Versions::default(),
            replicas: HashMap::new(),
            is_replacing: HashMap::new(),
            unfinished: None,
            reported: HashSet::new(),
            culprit: None,
        })
    }

    /// Names the table that has caused a failure, unless the server rejects any request.
    pub(crate) async fn blame(&mut self) {
        let Some(topic) = self.culprit.take().filter(|_| self.config.is_copy) else { return };
        match self.server.rows("SELECT 1").await {
            Ok(_) => self.errors.blame(&topic),
            Err(error) => tracing::warn!("the failure is not that of {topic} alone: {error}"),
        }
    }

    /// Inserts change events, and alters their tables between them.
    pub(crate) async fn replicate(&mut self, original: &[SinkRecord]) -> Result<(), Error> {
        // After a failure, the tables and their versions are read again.
        let mut replicas = std::mem::take(&mut self.replicas);
        self.unfinished = None;
        let (mut records, mut start) = (Cow::Borrowed(original), 0);
        let rules = self.rules().await?;
        for (at, record) in original.iter().enumerate() {
            self.culprit = Some(Arc::clone(&record.origin.topic));
            let name = self.config.table(&record.record.topic);
            let replica = match replicas.entry(name.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    self.tables.invalidate();
                    let (server, versions) = (&mut self.server, &mut self.versions);
                    let (origin, is_copy) = (&record.origin, self.config.is_copy);
                    new.insert(
                        Replica::open(server, name.clone(), origin, versions, is_copy).await?,
                    )
                }
            };
            replica.rules = rules;
            if !replica.exists() {
                self.errors.may_create(&record.origin.topic)?;
            }
            // The table is compared again after its statements, until it shows what they did.
            let mut last = Vec::new();
            loop {
                let (statements, next) = match replica.plan(record)? {
                    Plan::Insert => break,
                    Plan::Restate => {
                        replica.restate(&mut records.to_mut()[at]);
                        break;
                    }
                    Plan::Ignore => (Vec::new(), at + 1),
                    Plan::Truncate => (vec![format!("TRUNCATE TABLE {}", name.quoted())], at + 1),
                    Plan::Alter(statements) if last.contains(&statements) => {
                        return Err(Error::Retry(format!(
                            "table {name} does not show its last ALTER TABLE yet"
                        )));
                    }
                    Plan::Alter(statements) => (statements, at),
                };
                self.insert(&records[start..at], None).await?;
                start = next;
                if !statements.is_empty() {
                    self.culprit = Some(Arc::clone(&record.origin.topic));
                    self.tables.invalidate();
                    replica.run(&mut self.server, &statements).await?;
                }
                if next > at {
                    break;
                }
                last.push(statements);
            }
        }
        self.insert(&records[start..], None).await?;
        self.replicas = replicas;
        Ok(())
    }

    /// Inserts records. `token` identifies them to ClickHouse across restarts; without one, a
    /// random token identifies them across retries.
    pub(crate) async fn insert(
        &mut self,
        records: &[SinkRecord],
        token: Option<String>,
    ) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let ids: Vec<_> = records.iter().map(|it| (it.origin.clone(), it.offset)).collect();
        let mut batch = match self.unfinished.take().filter(|batch| batch.records == ids) {
            Some(batch) => batch,
            None => Batch {
                blocks: self.blocks(records).await?,
                token: token.unwrap_or_else(|| format!("{:016x}", self.env.random().u64())),
                records: ids,
            },
        };
        let sent = self.send(records, &mut batch).await;
        match sent {
            Ok(()) => self.reported.clear(),
            Err(_) => self.unfinished = Some(batch),
        }
        sent
    }

    async fn rules(&mut self) -> Result<ValueRules, Error> {
        Ok(ValueRules {
            is_wide: self.server.features().await?.has_wide_dates,
            saturates: self.config.saturates_dates,
            rounds: false,
            fills_nulls: self.config.null_as_default,
        })
    }

    async fn blocks(&mut self, records: &[SinkRecord]) -> Result<Vec<Block>, Error> {
        let rules = self.rules().await?;
        let mut tables: BTreeMap<TableName, Vec<Line>> = BTreeMap::new();
        let mut is_refreshed = false;
        self.tables.begin_batch();
        let mut positions = 0..;
        for run in records.chunk_by(has_same_table) {
            self.culprit = Some(Arc::clone(&run[0].origin.topic));
            let name = self.config.table(&run[0].record.topic);
            let mut lines = Vec::with_capacity(run.len());
            for (record, at) in run.iter().zip(&mut positions) {
                // The table that has taken an earlier row of this record.
                let mut table: Option<Arc<Table>> = None;
                for row in 0..record.count() {
                    let mut text =
                        table.as_deref().and_then(|it| self.carried_line(record, row, it, rules));
                    if text.is_none() {
                        text = self
                            .own_line(&name, &record.nth(row), rules, &mut is_refreshed)
                            .await?;
                        let has_more = text.is_some() && row < record.rows.len();
                        table = has_more.then(|| self.tables.last(&name)).flatten();
                    }
                    lines.extend(text.map(|text| Line { record: at, row, text }));
                }
            }
            if !lines.is_empty() {
                tables.entry(name).or_default().append(&mut lines);
            }
        }
        Ok(tables
            .into_iter()
            .rev()
            .map(|(table, lines)| Block { table, lines, start: None })
            .collect())
    }

    /// The line of a row that a record carries, if the table takes it as it is.
    fn carried_line(
        &mut self,
        record: &SinkRecord,
        row: usize,
        table: &Table,
        rules: ValueRules,
    ) -> Option<Vec<u8>> {
        let row = Row::carried(record, record.rows.get(row.checked_sub(1)?)?, &mut self.versions)?;
        row.unmatched(table).is_empty().then(|| row.line(table, &self.config, rules).ok())?
    }

    /// `None` if the record has no row, or was reported.
    async fn own_line(
        &mut self,
        name: &TableName,
        record: &SinkRecord,
        rules: ValueRules,
        is_refreshed: &mut bool,
    ) -> Result<Option<Vec<u8>>, Error> {
        let row = match Row::of(&self.config, record, &mut self.versions) {
            Ok(Some(row)) => row,
            Ok(None) => return Ok(None),
            Err(reason) => return self.report(record, reason).await.map(|()| None),
        };
        let mut line = self.line(name, record, &row, rules).await?;
        // A column may have been widened since the table was read.
        if matches!(line, Some(Err(_))) && !std::mem::replace(is_refreshed, true) {
            self.tables.invalidate();
            line = self.line(name, record, &row, rules).await?;
        }
        match line.transpose() {
            Ok(line) => Ok(line),
            Err(reason) => self.report(record, reason).await.map(|()| None),
        }
    }

    /// `None` if the table does not exist, and the settings say to skip its records.
    async fn line(
        &mut self,
        name: &TableName,
        record: &SinkRecord,
        row: &Row<'_>,
        rules: ValueRules,
    ) -> Result<Option<Result<Vec<u8>, Refused>>, Error> {
        let table = self.tables.get(&mut self.server, name, row).await?;
        if !table.exists() {
            return Ok(None);
        }
        if let Some(reason) = row.change.and_then(|it| table.unfit_for_changes(it.is_deleted)) {
            return Err(Error::Failed(format!("table {name} {reason}")));
        }
        if let Some(column) = row.missed_key(&table, record) {
            Box::pin(self.report_missed_row(name, column)).await?;
        }
        if !self.config.skips_unknown_fields
            && let Some(field) = row.lost_field(&table)
        {
            return Ok(Some(Err(Refused(format!(
                "table {name} has no column for the field {field}; add one, set auto.evolve=true, \
                 or to leave it out, add input_format_skip_unknown_fields=1 to clickhouseSettings"
            )))));
        }
        let line = row.line(&table, &self.config, rules).or_else(|Refused(reason)| {
            let rounded = row.line(&table, &self.config, ValueRules { rounds: true, ..rules })?;
            // The status keeps the text of an accepted distortion, so that one has no value.
            let cause = if self.errors.policy().accepts(Distortion::Rounding) {
                format!("table {name} rounds values that have more digits than their columns keep")
            } else {
                reason
            };
            match self.errors.distort(Distortion::Rounding, &name.to_string(), &cause) {
                Ok(()) => Ok(rounded),
                Err(stop) => Err(Refused(stop.to_string())),
            }
        });
        Ok(Some(line))
    }

    /// Reports a change that would be inserted beside the row that it should replace.
    async fn report_missed_row(&mut self, name: &TableName, column: &str) -> Result<(), Error> {
        let reason = format!(
            "table {name} keeps deleted or outdated rows, because its sorting or partition key has \
             the column {column}, which is not in the record key; use only the source's primary key"
        );
        if !self.is_replacing.contains_key(name) {
            let (database, table) = (literal(&name.database), literal(&name.name));
            let from = format!("FROM system.tables WHERE database = {database} AND name = {table}");
            let is_replacing = self.server.value("engine", &from).await?.contains("Replacing");
            self.is_replacing.insert(name.clone(), is_replacing);
        }
        if self.is_replacing.get(name) == Some(&true) {
            self.errors.distort(Distortion::SortingKey, &name.to_string(), &reason)?;
        }
        Ok(())
    }

    /// Inserts the blocks. One that the server cannot parse is halved until the bad row is alone.
    /// The halves are always the same, and so are their tokens.
    async fn send(&mut self, records: &[SinkRecord], batch: &mut Batch) -> Result<(), Error> {
        while let Some(block) = batch.blocks.last() {
            self.culprit =
                block.lines.first().map(|it| Arc::clone(&records[it.record].origin.topic));
            let rejection = match self.insert_block(block, &batch.token).await {
                Ok(()) => None,
                Err(RemoteError::Rejected(reason)) => Some(reason),
                Err(error) => return Err(self.failure(&block.table, error).await),
            };
            if let (Some(reason), [line]) = (&rejection, &block.lines[..]) {
                self.report(&records[line.record].nth(line.row), Refused(reason.clone())).await?;
            }
            let block = batch.blocks.pop().filter(|it| rejection.is_some() && it.lines.len() > 1);
            if let Some(Block { table, mut lines, start }) = block {
                let (start, second) = (start.unwrap_or(0), lines.split_off(lines.len() / 2));
                let middle = Some(start + lines.len());
                batch.blocks.push(Block { table: table.clone(), lines: second, start: middle });
                batch.blocks.push(Block { table, lines, start: Some(start) });
            }
        }
        Ok(())
    }

    async fn insert_block(&mut self, block: &Block, token: &str) -> Result<(), RemoteError> {
        let token = match block.start {
            None => token.to_owned(),
            Some(start) => format!("{token}-{start}-{}", start + block.lines.len()),
        };
        let mut settings = vec![("date_time_input_format", "best_effort")];
        if self.server.features().await?.has_tokens {
            settings.extend([
                ("insert_deduplication_token", token.as_str()),
                ("insert_deduplicate", "1"),
                ("async_insert", "0"),
                ("wait_for_async_insert", "1"),
            ]);
        }
        let given = &self.config.settings;
        settings.retain(|(name, _)| !given.iter().any(|(own, _)| own == name));
        settings.extend(given.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let statement = format!("INSERT INTO {} FORMAT JSONEachRow", block.table.quoted());
        let lines: Vec<&[u8]> = block.lines.iter().map(|line| line.text.as_slice()).collect();
        self.server.run(&statement, &settings, Bytes::from(lines.concat())).await.map(drop)
    }

    /// When a materialized view fails, its table has the rows: each retry would add them again,
    /// unless the table deduplicates inserts.
    async fn failure(&mut self, table: &TableName, error: RemoteError) -> Error {
        self.tables.invalidate();
        match error {
            RemoteError::Retriable(reason)
                if reason.contains(IN_VIEW)
                    && self.server.deduplicates(table).await == Ok(false) =>
            {
                Error::Failed(format!(
                    "{reason}; a retry would duplicate rows, because table {table} does not \
                     deduplicate inserts (see non_replicated_deduplication_window)"
                ))
            }
            error => error.into(),
        }
    }

    async fn report(&mut self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let id = (record.origin.clone(), record.offset);
        if !self.reported.contains(&id) {
            self.errors.report(record, reason).await?;
            self.reported.insert(id);
        }
        Ok(())
    }
}

fn has_same_table(one: &SinkRecord, other: &SinkRecord) -> bool {
    one.origin.topic == other.origin.topic && one.record.topic == other.record.topic
}

#[cfg(test)]
#[path = "writer_tests.rs"]
mod tests;
