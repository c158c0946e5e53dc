//! Gives records and stored rows to the operators, and decides what an unreadable record means.

use std::sync::Arc;

use sql::InputRecord;
use sql::table::{Decoded, LabelCheck};
use sql_dataflow::{Unreadable, Upsert};
use sql_format::standard::is_schema_change;
use sql_scalar::{Error, Value, code};

use super::{Input, Runner, SLICE_RECORDS};
use crate::error::{ApiError, Result};
use crate::queries::Batches;
use crate::scan::{Context, InputReader, Item, Scan};
use crate::standard::Severity;
use crate::standard::reads::{OnCompaction, check_compaction};
use crate::tables::{TableBatch, TableRows};

const SKIP_HINT: &str =
    "Exclude it by _partition and _offset, or set ksql.fail.on.deserialization.error to false.";
/// How often a scan reads on past its bound, if the cleaner keeps overtaking it.
const EXTENSIONS_MAX: usize = 8;

impl Runner {
    /// Reads a topic up to its bound, and further if compaction may have displaced some of its rows.
    pub(super) async fn scan(
        &mut self,
        input: usize,
        scan: &mut Scan,
        policy: OnCompaction,
        out: &Batches,
    ) -> Result<()> {
        let mut extensions = if policy == OnCompaction::ReadOn { EXTENSIONS_MAX } else { 0 };
        let (index, reader) = (self.inputs[input].index, Arc::clone(&self.inputs[input].reader));
        while !self.is_done {
            let context = Context {
                reader: &reader,
                schemas: &*self.schemas,
                thread: &self.thread,
                account: self.scan_memory.account(),
                threads: self.session.server.config.threads,
            };
            let Some(items) = scan.next(&context).await? else {
                if extensions == 0 {
                    return Box::pin(check_compaction(&self.session, scan)).await;
                }
                if !Box::pin(scan.extend()).await? {
                    break;
                }
                extensions -= 1;
                continue;
            };
            if items.is_empty() {
                continue;
            }
            for item in items {
                match item {
                    Item::Rows(batch) => self.executor.push_batch(index, batch),
                    Item::Copies(row, count) => self.executor.push_copies(index, row, count),
                    Item::Change(upsert) => self.executor.push(index, upsert),
                    Item::Irregular(record) => {
                        // It may have to wait for its schema.
                        self.thread.leave().await;
                        self.push(input, &record)?;
                    }
                    Item::End(_) => {}
                }
            }
            self.work(out).await?;
            self.pause().await;
        }
        Ok(())
    }

    pub(super) async fn push_table(
        &mut self,
        input: usize,
        table: &mut TableRows,
        out: &Batches,
    ) -> Result<()> {
        let index = self.inputs[input].index;
        while !self.is_done
            && let Some(TableBatch { rows, records }) =
                table.next(&self.executor.inputs()[index].columns)?
        {
            self.executor.push_batch(index, rows);
            self.push_all(input, &records, out).await?;
            self.work(out).await?;
            self.pause().await;
        }
        Ok(())
    }

    async fn push_all(
        &mut self,
        input: usize,
        records: &[InputRecord],
        out: &Batches,
    ) -> Result<()> {
        for slice in records.chunks(SLICE_RECORDS) {
            if self.is_done {
                break;
            }
            for record in slice {
                if let Ok(decoded) = self.inputs[input].reader.decoder.decode_input(record) {
                    self.accept(input, record, Ok(decoded))?;
                    continue;
                }
                // It may have to wait for its schema.
                self.thread.leave().await;
                self.push(input, record)?;
            }
            self.work(out).await?;
            self.pause().await;
        }
        Ok(())
    }

    /// A view's store has whole rows.
    pub(super) fn check_stored_labels(&self, input: usize, rows: &[Vec<Value>]) -> Result<()> {
        let Some(first) = rows.first().filter(|_| !self.ordered_enums.is_empty()) else {
            return Ok(());
        };
        let columns = Vec::from_iter(0..first.len());
        let labels = LabelCheck::new(&self.inputs[input].source, &columns, &self.ordered_enums);
        let unknown = rows.iter().find_map(|row| labels.unknown(row));
        unknown.map_or(Ok(()), |column| Err(new_label(column)))
    }

    pub(super) fn push(&mut self, input: usize, record: &InputRecord) -> Result<()> {
        let decoded = self.inputs[input].reader.decoder.decode_input(record);
        self.accept(input, record, decoded)
    }

    fn accept(
        &mut self,
        input: usize,
        record: &InputRecord,
        decoded: Result<Option<Decoded>, sql_format::Error>,
    ) -> Result<()> {
        let Input { index, reader, filter, .. } = &self.inputs[input];
        let InputReader { decoder, labels, .. } = &**reader;
        let InputRecord { timestamp: time_ms, partition, offset, .. } = *record;
        let upsert = |key, row| Upsert { key, row, time_ms, partition, offset };
        let unavailable = |error| ApiError::server(unreadable(record, &error));
        match decoded {
            Ok(None) => {}
            Ok(Some(Decoded { key, row })) => {
                if let Some(column) = row.as_ref().and_then(|row| labels.unknown(row)) {
                    if !labels.is_history(time_ms) {
                        return Err(new_label(column));
                    }
                    self.session.notices.push(Severity::Warning, former_label(column));
                }
                self.executor.push(*index, upsert(key, row));
            }
            Err(error @ sql_format::Error::Unavailable(_)) => return Err(unavailable(error)),
            Err(_) if filter.as_ref().is_some_and(|it| it.excludes(record)) => {}
            // To skip it would leave out, or retract, every row that the database writes again.
            Err(error) if is_schema_change(&error) => {
                let reason = unreadable(record, &error);
                return Err(Error::new(code::DATA_EXCEPTION, reason).into());
            }
            Err(error) => {
                let what = decoder.identify_input(record).map_err(unavailable)?;
                let reason = unreadable(record, &error);
                let Some(count) = self.skipped.as_mut().filter(|_| !what.is_change()) else {
                    let rejected =
                        self.executor.reject(*index, &upsert(Vec::new(), None), &what, reason);
                    return rejected.map_err(|it| it.with_hint(SKIP_HINT).into());
                };
                *count += 1;
                if *count == 1 {
                    let message = format!("unreadable records are skipped: {reason}");
                    self.session.notices.push(Severity::Warning, message);
                }
                // The key's earlier row is no longer current.
                if let Unreadable::Value(key) = what {
                    self.executor.push(*index, upsert(key, None));
                }
            }
        }
        Ok(())
    }
}

fn new_label(column: &str) -> ApiError {
    let message = format!("column \"{column}\" has a label whose place in its enum is unknown");
    let hint = "Run the query again. If it reads a materialized view, first run its CREATE OR \
                REPLACE again, by which it learns new labels.";
    Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(hint).into()
}

/// A later record of its key may have replaced the row.
fn former_label(column: &str) -> String {
    format!("column \"{column}\" has a label that its enum no longer has, and which sorts last")
}

fn unreadable(record: &InputRecord, error: &sql_format::Error) -> String {
    let InputRecord { topic, partition, offset, .. } = record;
    format!(
        "cannot read the record at offset {offset} of partition {partition} of topic {topic}: {error}"
    )
}
