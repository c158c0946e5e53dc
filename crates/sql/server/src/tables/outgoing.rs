//! Turns the layers of a commit into its records, and checks them against the committed rows.

use std::collections::VecDeque;
use std::sync::Arc;

use client_core::{Header, ProducerRecord};
use env::Env;
use sql::InputRecord;
use sql_scalar::Error;
use wire::Str;

use super::layer::{LayerCursor, Staged};
use super::log::record_bytes;
use super::lookup::Lookup;
use super::pending::Table;
use super::send::Records;
use super::store::{Ticket, Use};
use super::{Identity, on_workers};
use crate::epochs::commit_header;
use crate::error::Result;
use crate::server::Server;

/// Layers up to this size are read on the statement's thread.
const INLINE_BYTES_MAX: usize = 64 << 10;
/// The records of layers up to this size are sent at once, and in the order of their statements.
const SORTED_BYTES_MAX: usize = if cfg!(test) { 8 << 10 } else { 8 << 20 };

/// Compares the rows that a transaction has replaced with the committed ones.
#[derive(Clone)]
pub(super) struct Check {
    pub(super) lookup: Lookup,
    pub(super) ticket: Ticket,
    /// For a row that has changed.
    pub(super) error: Error,
}

/// The records of a commit, before they are sent.
pub(super) struct Outgoing {
    tables: Vec<Table>,
    /// By table, the number of its records.
    counts: Vec<i64>,
    /// By table, its last records, if they are few.
    few: Option<Vec<Vec<(Identity, Staged)>>>,
    bytes: u64,
    pub(super) record_bytes_max: usize,
}

/// Reads the records of a large commit while they are sent.
pub(super) struct Stream {
    /// That of the queries' threads.
    pub(super) env: Env,
    pub(super) bytes: u64,
    header: Header,
    parts: VecDeque<(Str, LayerCursor, Option<Check>)>,
}

impl Check {
    async fn run(&self, chunk: &[(Identity, Staged)]) -> Result<()> {
        let identities = Vec::from_iter(chunk.iter().map(|(identity, _)| identity));
        let found = self.lookup.find(self.ticket, &identities, Use::Keys).await?;
        let base = |identity: &Identity| found.get(identity).and_then(|it| it.base);
        if chunk.iter().all(|(identity, staged)| staged.base == base(identity)) {
            return Ok(());
        }
        Err(self.error.clone().into())
    }

    pub(super) async fn run_on_all(&self, table: &Table) -> Result<()> {
        let mut cursor = LayerCursor::new(table.layers.clone());
        while let Some(chunk) = cursor.next()? {
            self.run(&chunk).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

/// Compaction needs a key's bytes in the same partition, whoever chose them.
fn producer_record(topic: &Str, record: InputRecord, commit: &Header) -> ProducerRecord {
    let headers =
        record.headers.into_iter().map(|(name, value)| Header { key: name.into(), value });
    ProducerRecord {
        topic: topic.clone(),
        partition: Some(record.partition),
        timestamp: None,
        key: record.key,
        value: record.value,
        headers: headers.chain([commit.clone()]).collect(),
    }
}

impl Outgoing {
    /// Counts the records, since each tells readers how many its commit has.
    pub(super) async fn survey(server: &Server, tables: Vec<Table>) -> Result<Self> {
        let layers = tables.iter().flat_map(|it| &it.layers);
        let in_memory: Option<usize> = layers.map(|it| it.bytes_in_memory()).sum();
        let are_few = in_memory.is_some_and(|bytes| bytes <= SORTED_BYTES_MAX);
        let is_inline = in_memory.is_some_and(|bytes| bytes <= INLINE_BYTES_MAX);
        let few = are_few.then(Vec::new);
        let outgoing = Self { tables, counts: Vec::new(), few, bytes: 0, record_bytes_max: 0 };
        let counting = Box::pin(outgoing.count());
        if is_inline { counting.await } else { on_workers(server, counting).await }
    }

    async fn count(mut self) -> Result<Self> {
        for table in &self.tables {
            let mut cursor = LayerCursor::new(table.layers.clone());
            let mut count = 0;
            let mut all = Vec::new();
            while let Some(chunk) = cursor.next()? {
                for (_, staged) in chunk.iter().filter(|(_, staged)| staged.is_written()) {
                    let bytes = record_bytes(&staged.record);
                    self.record_bytes_max = self.record_bytes_max.max(bytes);
                    self.bytes += bytes as u64;
                    count += 1;
                }
                if self.few.is_some() {
                    all.extend(chunk);
                } else {
                    tokio::task::yield_now().await;
                }
            }
            self.counts.push(count);
            if let Some(few) = &mut self.few {
                few.push(all);
            }
        }
        Ok(self)
    }

    pub(super) fn tables(&self) -> &[Table] {
        &self.tables
    }

    /// Returns the records of one attempt. `checks` are by table. Those of many records run as these are
    /// sent, since another server would take the ID from a transaction that does not begin.
    pub(super) async fn records(
        &self,
        server: &Arc<Server>,
        checks: Vec<Option<Check>>,
    ) -> Result<Records> {
        let topics = Vec::from_iter(self.tables.iter().map(|it| Str::copy_from(&it.source.topic)));
        if let Some(few) = &self.few {
            for (chunk, check) in few.iter().zip(&checks) {
                if let Some(check) = check {
                    check.run(chunk).await?;
                }
            }
        }
        let counts = topics.iter().map(|it| &**it).zip(self.counts.iter().copied());
        let header = commit_header(&server.env, counts.filter(|(_, count)| *count > 0));
        let Some(few) = &self.few else {
            let cursors = self.tables.iter().map(|it| LayerCursor::new(it.layers.clone()));
            let parts = topics.into_iter().zip(cursors).zip(checks);
            let parts = parts.map(|((topic, cursor), check)| (topic, cursor, check)).collect();
            let env = server.workers().await?.env.clone();
            return Ok(Records::Many(Box::new(Stream { env, bytes: self.bytes, header, parts })));
        };
        let mut all = Vec::new();
        for (topic, chunk) in topics.iter().zip(few) {
            let written = chunk.iter().filter(|(_, staged)| staged.is_written());
            all.extend(written.map(|(_, staged)| (topic, &staged.record)));
        }
        all.sort_by_key(|(_, record)| record.offset);
        let records =
            all.into_iter().map(|(topic, it)| producer_record(topic, it.clone(), &header));
        Ok(Records::Few(records.collect()))
    }
}

impl Stream {
    /// Returns `None` at the end. A chunk may be empty.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ProducerRecord>>> {
        while let Some((topic, cursor, check)) = self.parts.front_mut() {
            let Some(chunk) = cursor.next()? else {
                self.parts.pop_front();
                continue;
            };
            if let Some(check) = check {
                check.run(&chunk).await?;
            }
            tokio::task::yield_now().await;
            let written = chunk.into_iter().filter(|(_, staged)| staged.is_written());
            let records = written.map(|(_, it)| producer_record(topic, it.record, &self.header));
            return Ok(Some(records.collect()));
        }
        Ok(None)
    }
}
