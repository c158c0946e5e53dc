//! The table of bad records. It is committed before the main table, with offsets of its own, so that
//! a crash between the two commits neither loses nor repeats a bad record.

use checkpoint::{Position, Verdict};
use iceberg::{Commit, PartitionSpec, Properties, Schema};
use iceberg_catalog::NewTable;

use super::{Job, target};
use crate::error::Error;
use crate::log::Continuity;
use crate::output::Output;
use crate::progress::Progress;
use crate::settings::Request;
use crate::table::Table;

pub(super) struct ErrorsTable {
    pub(super) table: Table,
    pub(super) output: Output,
    /// Of `output`.
    schema: Schema,
    stored: Progress,
    /// By partition: the table has the bad records before this position of the present log.
    covered: Vec<Position>,
}

impl ErrorsTable {
    fn new(job: &Job, table: Table) -> Result<Self, Error> {
        let metadata = &table.metadata;
        let (output, stored) = (Output::new(metadata, &job.shared.files)?, Progress::of(metadata)?);
        Ok(ErrorsTable {
            schema: metadata.schema().clone(),
            table,
            output,
            stored,
            covered: Vec::new(),
        })
    }

    pub(super) async fn create(job: &Job, start: &Progress) -> Result<Self, Error> {
        let new = NewTable {
            source: job.source(),
            schema: iceberg_rows::errors_schema(),
            spec: PartitionSpec::default(),
            properties: Properties::new(),
        };
        ErrorsTable::new(job, target::create(job, job.name.errors(), new, start).await?)
    }

    /// `main` is where reading goes on.
    pub(super) async fn open(
        job: &Job,
        loaded: iceberg_catalog::Table,
        main: &Progress,
        request: Request,
    ) -> Result<Self, Error> {
        let has_other_id = loaded.source() != Some(job.source());
        let mut errors = ErrorsTable::new(
            job,
            Table::open(&job.shared.lake(), job.name.errors(), loaded).await?,
        )?;
        let mut own = errors.stored.clone();
        own.positions.resize(main.positions.len(), Position::default());
        if own.positions.iter().zip(&main.positions).any(|(own, main)| own.next > main.next) {
            let continuity = Continuity::check(job.log(), &own).await?;

            let covered = |(position, verdict): (Position, Verdict)| match position.last {
                Some(last) if verdict.continues() || verdict == Verdict::Expired => {
                    Position::after(last)
                }
                _ => Position::default(),
            };
            errors.covered =
                own.positions.into_iter().zip(continuity.verdicts).map(covered).collect();
        }
        if has_other_id {
            target::adopt(job, &mut errors.table, request).await?;
        }
        Ok(errors)
    }

    pub(super) async fn push(
        &mut self,
        record: &iceberg_rows::Record<'_>,
        reason: &str,
    ) -> Result<(), Error> {
        if self.covered.get(record.partition as usize).is_none_or(|it| it.next <= record.offset) {
            self.output
                .write(&self.table, &iceberg_rows::error_row(&self.schema, record, reason))
                .await?;
        }
        Ok(())
    }

    /// Returns the number of new rows.
    pub(super) async fn commit(&mut self, main: &Progress) -> Result<u64, Error> {
        if self.output.is_empty() {
            return Ok(0);
        }
        let mut progress = main.clone();
        for (partition, (position, covered)) in
            (0..).zip(progress.positions.iter_mut().zip(&self.covered))
        {
            if covered.next > position.next {
                *position = *covered;
                progress.epochs.remove(&partition);
            }
        }
        let (files, commit) = (self.output.finish().await?, Commit::new(&self.table.metadata));
        let rows = files.iter().map(|file| file.record_count).sum();
        target::append(&mut self.table, &commit, files, &mut self.stored, &progress).await?;
        Ok(rows)
    }
}
