//! Compares one table with its copy while both change.
//!
//! Checksums of a range of key hashes give the suspects. Those are read from the source, then the
//! target catches up, and then they are read from the target. A right row now equals what the source
//! had, or a version that the task has written since. Any other row differs.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use connector::Error;
use connector::verify::{
    Difference, DifferenceKind, Scan, Scanned, Shape, TableReport, Verdict, Wanted,
};
use sorting::CollectMap as _;

use super::versions::Versions;

/// No further range is compared after so many differences.
const DIFFERENCES_MAX: usize = 10_000;
/// Each range takes a scan of both tables.
const RANGES_MAX: usize = 100;
/// A range with more suspects than its checksums can name is split into so many.
const SPLIT: u64 = 8;
/// In a narrower range, only a row that the target has three times explains full checksums.
const WIDTH_MIN: u64 = u64::MAX >> 18;
/// Of a table that is altered or cannot be reached.
const ATTEMPTS: usize = 3;
const REPAIR_ROUNDS: usize = 50;

/// One captured table and its copy. After [`Error::Retry`] the comparison starts again.
#[async_trait]
pub(super) trait Ends: Sync {
    fn has_null_arrays(&self) -> bool;

    /// Waits before another attempt.
    async fn pause(&self);

    async fn shape(&self) -> Result<Shape, Error>;

    async fn scan_source(&self, scan: Scan) -> Result<Scanned, Error>;

    async fn scan_target(&self, shape: &Shape, scan: Scan) -> Result<Scanned, Error>;

    /// Returns when the target has all that the source had committed at the call.
    async fn catch_up(&self, shape: &Shape) -> Result<(), Error>;

    /// Has the source write these rows again, or deletes for them; with `reads_all`, all others too.
    async fn repair(
        &self,
        shape: &Shape,
        rows: &[Difference],
        reads_all: bool,
    ) -> Result<(), Error>;
}

/// The result has no table name.
pub(super) async fn verify(ends: &dyn Ends, versions: &Versions, repairs: bool) -> TableReport {
    let mut last = Comparison::run(ends, versions).await;
    let mut repaired_rows = 0;
    // The whole table is read at most once: if there are many rows, or if their keys did not help.
    let (mut reads_all, mut has_read_all) = (last.is_partial, false);
    for _ in 0..REPAIR_ROUNDS {
        if !repairs || last.report.differences.is_empty() {
            break;
        }
        let rows = &last.report.differences;
        if let Err(error) = ends.repair(&last.shape, rows, reads_all).await {
            last.report.notes.push(format!("cannot repair: {error}"));
            break;
        }
        let before = std::mem::replace(&mut last, Comparison::run(ends, versions).await);
        if last.report.verdict == Verdict::Unknown {
            break;
        }
        let remaining = before.keys.intersection(&last.keys).count();
        repaired_rows += (before.keys.len() - remaining) as u64;
        has_read_all |= reads_all;
        reads_all = remaining > 0;
        if reads_all && has_read_all {
            last.report.notes.push("writing the rows again did not repair all of them".to_owned());
            break;
        }
    }
    TableReport { repaired_rows, ..last.report }
}

#[derive(Default)]
struct Comparison {
    shape: Shape,
    report: TableReport,
    /// The hashes of the differences' keys.
    keys: BTreeSet<u64>,
    absent_columns: Vec<String>,
    lossy_columns: BTreeSet<String>,
    is_partial: bool,
}

impl Comparison {
    async fn run(ends: &dyn Ends, versions: &Versions) -> Self {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let mut comparison = Comparison::default();
            let error = comparison.compare(ends, versions).await.err();
            if attempts == ATTEMPTS || !matches!(error, Some(Error::Retry(_))) {
                comparison.conclude(error);
                return comparison;
            }
            ends.pause().await;
        }
    }

    fn conclude(&mut self, error: Option<Error>) {
        let Comparison { shape, report, .. } = self;
        report.differing_rows = report.differences.len() as u64;
        report.verdict = match error {
            _ if report.differing_rows > 0 => Verdict::Differs,
            Some(_) => Verdict::Unknown,
            None if shape.unsupported.is_some() || !shape.skipped.is_empty() => Verdict::Incomplete,
            None if !self.lossy_columns.is_empty() => Verdict::Incomplete,
            None => Verdict::Equal,
        };
        report.notes.extend(error.map(|it| it.to_string()));
        report.notes.extend(shape.unsupported.map(|it| format!("not compared: {it}")));
        if !shape.skipped.is_empty() {
            report.notes.push(format!("columns not compared: {}", shape.skipped.join(", ")));
        }
        for column in &self.lossy_columns {
            report.notes.push(format!("column {column} has values that records cannot represent"));
        }
        if !self.absent_columns.is_empty() {
            report.notes.push(format!(
                "missing in the target, and compared as null: {}",
                self.absent_columns.join(", ")
            ));
        }
        if self.is_partial {
            report.notes.push("the comparison stopped early, so more rows may differ".to_owned());
        }
    }

    fn scan(&self, ends: &dyn Ends, wanted: Wanted) -> Scan {
        Scan {
            columns: self.shape.columns.clone(),
            has_null_arrays: ends.has_null_arrays(),
            wanted,
        }
    }

    async fn compare(&mut self, ends: &dyn Ends, versions: &Versions) -> Result<(), Error> {
        self.shape = ends.shape().await?;
        if self.shape.unsupported.is_some() {
            return Ok(());
        }
        let (mut ranges, mut count) = (vec![(0, u64::MAX)], 0);
        while let Some((first, last)) = ranges.pop() {
            count += 1;
            if self.keys.len() >= DIFFERENCES_MAX {
                self.is_partial = true;
                break;
            }
            if count > RANGES_MAX || last - first < WIDTH_MIN {
                self.is_partial = true;
                return Err(super::failed(
                    "too many rows change during a scan, or the target repeats rows",
                ));
            }
            let scan = self.scan(ends, Wanted::Range(first, last));
            // At the same time, so that few rows change between the two.
            let (source, target) = tokio::try_join!(biased; ends.scan_source(scan.clone()), ends.scan_target(&self.shape, scan))?;
            self.report.rows = Some(source.rows);
            self.lossy_columns.extend(source.lossy_columns);
            self.absent_columns = target.absent_columns;
            let (suspects, are_all) = source.checksums.differences(&target.checksums);
            if !are_all {
                let width = (last - first) / SPLIT + 1;
                ranges.extend(
                    (0..SPLIT).map(|at| first + at * width).map(|it| (it, it + (width - 1))),
                );
                // A backlog may be the only cause.
                ends.catch_up(&self.shape).await?;
            } else if !suspects.is_empty() {
                self.confirm(ends, versions, suspects).await?;
            }
        }
        Ok(())
    }

    async fn confirm(
        &mut self,
        ends: &dyn Ends,
        versions: &Versions,
        mut suspects: BTreeSet<u64>,
    ) -> Result<(), Error> {
        let scan = self.scan(ends, Wanted::Rows(suspects.clone()));
        let watching = versions.watch(Arc::clone(&self.shape.topic), scan.clone());
        let mut source = ends.scan_source(scan).await?.found;
        let mut target = Scanned::default();
        // A target is usually ahead of its committed offsets, so most runs need not wait for those.
        for is_final in [false, false, true] {
            if is_final {
                ends.catch_up(&self.shape).await?;
            }
            target = ends
                .scan_target(&self.shape, self.scan(ends, Wanted::Rows(suspects.clone())))
                .await?;
            suspects.retain(|key| {
                let row = target.found.get(key).map(|it| it.hash);
                row != source.get(key).map(|it| it.hash) && !watching.has_seen(*key, row)
            });
            if suspects.is_empty() {
                return Ok(());
            }
        }
        if ends.shape().await? != self.shape {
            return Err(Error::Retry("the table was altered during the comparison".to_owned()));
        }
        let count = suspects.len();
        suspects.retain(|key| watching.has_seen_all(*key));
        for key in &suspects {
            let (kind, row) = match (source.remove(key), target.found.remove(key)) {
                (Some(row), Some(_)) => (DifferenceKind::Changed, row),
                (Some(row), None) => (DifferenceKind::Missing, row),
                (None, Some(row)) => (DifferenceKind::Extra, row),
                (None, None) => continue,
            };
            let names = self.shape.columns.iter().filter(|it| it.is_key).map(|it| it.name.clone());
            self.report
                .differences
                .push(Difference { kind, key: names.zip(row.key).collect_map() });
            self.keys.insert(*key);
        }
        match count - suspects.len() {
            0 => Ok(()),
            open => Err(Error::Retry(format!("the changes of {open} rows could not be followed"))),
        }
    }
}
