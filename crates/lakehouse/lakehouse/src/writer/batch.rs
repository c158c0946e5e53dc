//! The records since the last commit.

use checkpoint::{Fingerprint, Position};
use client_core::{BoxFuture, PartitionRecords, Record};
use env::Instant;
use iceberg_rows::{Change, Evolution, Mapper, SAMPLE_RECORDS, Unmapped};
use table_admin::Cause;

use super::deleted_keys::DeletedKeys;
use super::errors_table::ErrorsTable;
use super::read_rules::{Outcome, Rules};
use super::target::Target;
use super::{Job, Retained, registry, tombstones};
use crate::error::Error;
use crate::log::{Group, SKIP_OR_REBUILD, size_of_record};
use crate::progress::Progress;
use crate::status::State;
use crate::upsert::{Changes, Origin, Truncate, unordered};

/// The bytes of records that are mapped without yielding.
const BYTES_PER_TURN: usize = 128 << 10;
/// One record needs at most a few lookups and schema changes.
pub(super) const DETOURS_MAX: usize = 32;
/// Older files are not committed, because orphan removal may soon delete them.
const AGE_MAX_MS: i64 = 24 * 3_600_000;

/// Why a record cannot be added without I/O.
enum Detour {
    Unmapped(Unmapped),
    Truncate,
    /// It has the timestamp of a TRUNCATE in another partition.
    Unordered,
    /// Its rules for readers cannot be applied.
    Failed(Error),
}

pub(super) struct Batch<'a> {
    job: &'a Job,
    pub(super) retained: &'a mut Retained,
    mapper: Mapper,
    rules: Rules,
    /// `None` until a record or a declaration has given the table its schema.
    pub(super) target: Option<Target>,
    pub(super) errors: Option<ErrorsTable>,
    deleted_keys: DeletedKeys,
    changes: Changes,
    /// Where `changes` begin. The deletes before a table has key columns are not among them.
    pub(super) changes_start: Vec<Position>,
    /// Before the batch's records.
    pub(super) committed: Progress,
    /// After them.
    pub(super) progress: Progress,
    records: u64,
    /// Of these: those that went to the errors table, and those with values in `_rest`.
    bad_records: u64,
    rest_records: u64,
    /// When the first record was added, in monotonic and in wall time.
    pub(super) began: Option<(Instant, i64)>,
    pub(super) last_commit: Option<Instant>,
}

pub(super) fn view(partition: i32, record: &Record) -> iceberg_rows::Record<'_> {
    let Record { offset, timestamp, key, value, headers, .. } = record;
    iceberg_rows::Record {
        partition,
        offset: *offset,
        timestamp: *timestamp,
        key: key.as_ref(),
        value: value.as_ref(),
        headers,
    }
}

fn stopped_at(partition: i32, record: &Record, reason: &str) -> Error {
    Error::Skippable(
        Cause::BadRecord,
        format!(
            "partition {partition}, offset {}: {reason} (`ottla table resume --skip` moves such records \
         to the errors table)",
            record.offset
        ),
    )
}

impl<'a> Batch<'a> {
    pub(super) fn new(
        job: &'a Job,
        retained: &'a mut Retained,
        mapper: Mapper,
        target: Option<Target>,
        errors: Option<ErrorsTable>,
        progress: Progress,
    ) -> Self {
        let (changes, committed) = (Changes::new(&job.shared.changes), progress.clone());
        Batch {
            job,
            retained,
            mapper,
            rules: Rules::new(job),
            target,
            errors,
            deleted_keys: DeletedKeys::default(),
            changes,
            changes_start: progress.positions.clone(),
            committed,
            progress,
            records: 0,
            bad_records: 0,
            rest_records: 0,
            began: None,
            last_commit: None,
        }
    }

    /// Shows the mapper the first records of each partition, before any is added.
    pub(super) fn preview(&mut self, polled: &[PartitionRecords]) {
        let (each, mut sample) = (SAMPLE_RECORDS.div_ceil(polled.len().max(1)), Vec::new());
        for fetched in polled.iter().take(SAMPLE_RECORDS) {
            sample
                .extend(fetched.records.iter().take(each).map(|it| view(fetched.partition.1, it)));
        }
        self.mapper.preview(&sample);
    }

    /// Gives the table its declared columns. The batch must be empty.
    pub(super) async fn declare(&mut self, ends: &[i64]) -> Result<(), Error> {
        // Records tell more than a declaration, and rejected ones may be read again in another format.
        if self.target.is_none() && (self.progress.lag(ends) > 0 || self.errors.is_some()) {
            return Ok(());
        }
        for _ in 0..DETOURS_MAX {
            let Err(unmapped) = self.mapper.declare() else { break };
            match unmapped {
                Unmapped::NeedsSchema(request) => {
                    let response = registry::look_up(self.job, &request).await?;
                    self.mapper.learn(*request, response);
                }
                Unmapped::Evolve(evolution) => self.evolve(*evolution).await?,
                // The records may have another schema.
                Unmapped::Bad(reason) | Unmapped::Stop(reason) => {
                    self.job.report(&reason);
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn unapplied_columns(&self) -> Option<String> {
        self.mapper.unapplied_columns()
    }

    /// Adds the records that follow the partition's last one. This may commit.
    pub(super) async fn add(&mut self, fetched: &PartitionRecords) -> Result<(), Error> {
        let (partition, at) = (fetched.partition.1, fetched.partition.1 as usize);
        let last = self.progress.positions[at].last.map_or(-1, |last| last.offset);
        let mut records =
            &fetched.records[fetched.records.partition_point(|it| it.offset <= last)..];
        if fetched.has_holes
            && self.progress.positions[at].next + (records.len() as i64) < fetched.next_offset
        {
            self.check_tombstones(partition)?;
        }
        if fetched.leader_epoch >= 0 {
            self.progress.epochs.insert(partition, fetched.leader_epoch);
        }
        Box::pin(self.rules.apply(self.job, records)).await;
        let (lake, mut detours) = (self.job.shared.lake(), 0);
        while !records.is_empty() {
            let (count, detour) = self.add_some(partition, records)?;
            self.advance(partition, &records[..count]);
            records = &records[count..];
            detours = if count > 0 { 0 } else { detours + 1 };
            if detours > DETOURS_MAX {
                return Err(Error::Stop(format!(
                    "partition {partition}, offset {}: no schema of the table fits the record",
                    records[0].offset
                )));
            }
            if let Some(detour) = detour
                && Box::pin(self.take_detour(partition, &records[0], detour)).await?
            {
                (records, detours) = (&records[1..], 0);
            }
            self.free_memory().await?;
            lake.give_way().await;
        }
        // Markers count too, or their expiry would look like a gap.
        if self.progress.positions[at].next < fetched.next_offset {
            self.progress.positions[at].next = fetched.next_offset;
            self.begin();
        }
        Ok(())
    }

    /// Compaction has removed records at the position. A tombstone stays for `delete.retention.ms`.
    fn check_tombstones(&self, partition: i32) -> Result<(), Error> {
        let (at, retention_ms) = (partition as usize, self.job.settings.delete_retention_ms);
        let next = self.progress.positions[at].next;
        let has_rows = self.mapper.is_upsert() && self.progress.positions[at].last.is_some();
        if has_rows
            && self.job.settings.is_compacted
            && self.job.now_ms().saturating_sub(self.progress.complete_ms) > retention_ms
            && !self.retained.skips(Cause::Gap, partition, next)
        {
            return Err(Error::Skippable(
                Cause::Gap,
                format!(
                    "compaction has removed records of partition {partition} after offset {next}, and the \
                 table is behind by more than delete.retention.ms ({retention_ms}), so it may have \
                 missed tombstones; {SKIP_OR_REBUILD}"
                ),
            ));
        }
        Ok(())
    }

    fn begin(&mut self) {
        self.began.get_or_insert_with(|| (self.job.shared.env.now(), self.job.now_ms()));
    }

    fn advance(&mut self, partition: i32, records: &[Record]) {
        if let Some(last) = records.last() {
            self.progress.positions[partition as usize] = Position::after(Fingerprint::of(last));
            self.records += records.len() as u64;
            self.begin();
        }
    }

    /// The hot path. Returns how many records it has added, and what the next one needs.
    fn add_some(
        &mut self,
        partition: i32,
        records: &[Record],
    ) -> Result<(usize, Option<Detour>), Error> {
        let mut bytes = 0;
        for (count, record) in records.iter().enumerate() {
            if let Some(detour) = self.add_one(partition, record)? {
                return Ok((count, Some(detour)));
            }
            bytes += size_of_record(record);
            if bytes >= BYTES_PER_TURN
                || self.changes.account.must_free()
                || self.target.as_ref().is_some_and(|it| it.output.needs_upload())
            {
                return Ok((count + 1, None));
            }
        }
        Ok((records.len(), None))
    }

    fn add_one(&mut self, partition: i32, record: &Record) -> Result<Option<Detour>, Error> {
        let mapped = match self.rules.outcome(record) {
            Some(Outcome::Failed(error)) => return Ok(Some(Detour::Failed(error.clone()))),
            Some(Outcome::Rejected(_, reason)) => Err(Unmapped::Bad(reason.clone())),
            Some(Outcome::Changed(visible)) => self.mapper.map(&view(partition, visible)),
            None => self.mapper.map(&view(partition, record)),
        };
        // A tombstone is skipped until the table has key columns.
        let is_tombstone = record.value.is_none() && self.mapper.is_upsert();
        if (is_tombstone || matches!(mapped, Ok(Change::Delete { .. }))) && self.job.erases() {
            self.changes.account.add(self.deleted_keys.add(partition, record));
        }
        let (change, target) = match (mapped, &mut self.target) {
            (Err(unmapped), _) => return Ok(Some(Detour::Unmapped(unmapped))),
            (Ok(Change::Truncate), _) => return Ok(Some(Detour::Truncate)),
            (Ok(change), Some(target)) => (change, target),
            // The mapper makes no row before it has a table, so there is none to delete.
            (Ok(_), None) => return Ok(None),
        };
        if let Change::Append(row) | Change::Upsert { row, .. } = &change {
            if let Err(error) = target.output.route(row) {
                return Ok(Some(Detour::Unmapped(Unmapped::Bad(error.to_string()))));
            }
            self.rest_records += u64::from(self.mapper.has_rest(row));
        }
        match change {
            Change::Append(row) => _ = target.output.push(&target.table, &row)?,
            Change::Upsert { key, row, unavailable } => {
                if let Some(&truncated) = self.progress.truncated.get(&partition) {
                    if record.timestamp < truncated {
                        return Ok(None);
                    } else if record.timestamp == truncated
                        && !self.retained.skips(Cause::Order, partition, record.offset)
                    {
                        return Ok(Some(Detour::Unordered));
                    }
                    self.progress.truncated.remove(&partition);
                }
                self.changes.push(partition, record, &key, Some(row), unavailable);
            }
            Change::Delete { key } => self.changes.push(partition, record, &key, None, Vec::new()),
            Change::Truncate | Change::Skip => {}
        }
        Ok(None)
    }

    /// Returns whether the record is dealt with; otherwise it is mapped again.
    async fn take_detour(
        &mut self,
        partition: i32,
        record: &Record,
        detour: Detour,
    ) -> Result<bool, Error> {
        let origin = Origin { partition, timestamp: record.timestamp };
        let is_bad = matches!(detour, Detour::Unmapped(Unmapped::Bad(_)));
        let error = match detour {
            Detour::Unmapped(Unmapped::NeedsSchema(request)) => {
                match registry::look_up(self.job, &request).await {
                    Ok(response) => {
                        self.mapper.learn(*request, response);
                        return Ok(false);
                    }
                    Err(error) => error,
                }
            }
            Detour::Unmapped(Unmapped::Evolve(evolution)) => match &evolution.type_change {
                Some(reason)
                    if !self.retained.skips(Cause::TypeChange, partition, record.offset) =>
                {
                    Error::Skippable(
                        Cause::TypeChange,
                        format!("partition {partition}, offset {}: {reason}", record.offset),
                    )
                }
                _ => return self.evolve(*evolution).await.map(|()| false),
            },
            Detour::Unmapped(Unmapped::Bad(reason) | Unmapped::Stop(reason)) => {
                if self.reject(partition, record, &reason, is_bad).await? {
                    self.bad_records += 1;
                    self.advance(partition, std::slice::from_ref(record));
                    return Ok(true);
                }
                stopped_at(partition, record, &reason)
            }
            Detour::Truncate => return self.truncate(origin, record).await.map(|()| true),
            Detour::Unordered => unordered(origin),
            Detour::Failed(error) => error,
        };
        // The records before this one do not wait for it.
        self.commit().await?;
        Err(error)
    }

    /// Maps a record from before the position. Returns `None` if it does not fit the table.
    pub(super) async fn map_again(
        &mut self,
        partition: i32,
        record: &Record,
        may_evolve: bool,
    ) -> Result<Option<Change>, Error> {
        Box::pin(self.rules.apply(self.job, std::slice::from_ref(record))).await;
        match self.rules.outcome(record) {
            Some(Outcome::Failed(error)) => return Err(error.clone()),
            Some(Outcome::Rejected(..)) => return Ok(None),
            Some(Outcome::Changed(_)) | None => {}
        }
        for _ in 0..DETOURS_MAX {
            let unmapped = match self.mapper.map(&view(partition, self.rules.visible(record))) {
                Ok(change) => return Ok(Some(change)),
                Err(Unmapped::Bad(_) | Unmapped::Stop(_)) => break,
                Err(Unmapped::Evolve(it)) if !may_evolve || it.type_change.is_some() => break,
                Err(unmapped) => unmapped,
            };
            Box::pin(self.take_detour(partition, record, Detour::Unmapped(unmapped))).await?;
        }
        Ok(None)
    }

    /// Adds a record from before the position, and returns whether it fits. This may commit.
    pub(super) async fn add_again(
        &mut self,
        partition: i32,
        record: &Record,
    ) -> Result<bool, Error> {
        Box::pin(self.rules.apply(self.job, std::slice::from_ref(record))).await;
        let fits = self.add_one(partition, record)?.is_none();
        // The replay refers to rows of the errors table by their positions.
        self.deleted_keys.clear();
        if !fits {
            return Ok(false);
        }
        // The offsets stay, so only this shows the next writer that a delayed commit has arrived.
        self.progress.complete_ms += i64::from(self.began.is_none());
        self.records += 1;
        self.begin();
        self.free_memory().await.map(|()| true)
    }

    /// Adds a record to the errors table, unless it has to stop the table.
    async fn reject(
        &mut self,
        partition: i32,
        record: &Record,
        reason: &str,
        is_bad: bool,
    ) -> Result<bool, Error> {
        let is_tolerated = is_bad
            && match self.job.settings.config.errors.as_str() {
                "stop" => false,
                "table" => true,
                // Without the record, the row of its key would be outdated.
                _ => !self.mapper.is_upsert() || record.key.is_none(),
            };
        if !is_tolerated && !self.retained.skips(Cause::BadRecord, partition, record.offset) {
            return Ok(false);
        }
        let errors = match &mut self.errors {
            Some(errors) => errors,
            none => none.insert(Box::pin(ErrorsTable::create(self.job, &self.committed)).await?),
        };
        self.job.status.lock().last_rejection = Some(reason.to_owned());
        self.deleted_keys.note_rejected(record);
        errors.push(&view(partition, self.rules.visible(record)), reason).await.map(|()| true)
    }

    async fn evolve(&mut self, evolution: Evolution) -> Result<(), Error> {
        if self.mapper.key_columns().is_empty() {
            self.retained.index.horizon = None;
            self.changes_start.clone_from(&self.progress.positions);
        }
        match &mut self.target {
            None => {
                self.target = Some(
                    Box::pin(Target::create(
                        self.job,
                        evolution,
                        &self.committed,
                        &mut self.mapper,
                    ))
                    .await?,
                )
            }
            Some(target) if target.output.is_empty() && self.changes.is_empty() => {
                let removes_rows = evolution.removes_rows;
                target.evolve(self.job, evolution, &mut self.mapper)?;
                // The batch may have bad records, which are not committed yet.
                let stored = target.stored.clone();
                if removes_rows {
                    Box::pin(target.commit_empty(&stored)).await?;
                    self.retained.index.horizon = None;
                    self.changes_start.clone_from(&self.progress.positions);
                }
                if removes_rows || Box::pin(target.rewrite(self.job, &stored)).await? {
                    self.retained.index.clear();
                    self.follow_table()?;
                }
            }
            // A commit has rows of one schema. The record then asks again.
            Some(_) => self.commit().await?,
        }
        Ok(())
    }

    async fn truncate(&mut self, origin: Origin, record: &Record) -> Result<(), Error> {
        self.commit().await?;
        self.advance(origin.partition, std::slice::from_ref(record));
        for partition in (0..self.job.settings.partitions).filter(|it| *it != origin.partition) {
            let timestamp = self.progress.truncated.entry(partition).or_insert(origin.timestamp);
            *timestamp = origin.timestamp.max(*timestamp);
        }
        let Some(target) = &mut self.target else { return Ok(()) };
        let truncate = Truncate {
            origin,
            keeps_ties: self.retained.skips(Cause::Order, origin.partition, record.offset),
        };
        Box::pin(target.commit_truncate(&self.progress, &mut self.retained.index, truncate))
            .await?;
        self.end().await
    }

    /// Uploads, spills or commits, as far as the budget requires.
    pub(super) async fn free_memory(&mut self) -> Result<(), Error> {
        let mut is_full = self.changes.account.must_free();
        for output in [
            self.target.as_mut().map(|it| &mut it.output),
            self.errors.as_mut().map(|it| &mut it.output),
        ] {
            let Some(output) = output else { continue };
            output.upload().await?;
            is_full |= output.is_full();
        }
        self.retained.index.free_memory().await?;
        if is_full { self.commit().await } else { Ok(()) }
    }

    /// Commits the errors table, the table and the group's offsets, in this order.
    pub(super) fn commit(&mut self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let Some((_, began_ms)) = self.began else { return Ok(()) };
            let mut upserts = None;
            if let Some(target) = &mut self.target
                && !self.changes.is_empty()
            {
                let (mapper, index) = (&mut self.mapper, &mut self.retained.index);
                target.sync(index).await?;
                Box::pin(tombstones::recall(
                    self.job,
                    mapper,
                    index,
                    &self.changes,
                    &self.changes_start,
                ))
                .await?;
                let outcome = target.write(&mut self.changes, index).await?;
                outcome.copies.check(target.schema(), &mut self.progress.copied, |partition| {
                    self.retained.skips(
                        Cause::Order,
                        partition,
                        self.committed.positions[partition as usize].next,
                    )
                })?;
                for (partition, record, reason) in outcome.incomplete {
                    if !self.reject(partition, &record, &reason, true).await? {
                        return Err(stopped_at(partition, &record, &reason));
                    }
                }
                upserts = Some((outcome.written, outcome.deletes));
            }
            if self.job.now_ms() - began_ms > AGE_MAX_MS {
                return Err(Error::Retry("the uncommitted files are older than a day".to_owned()));
            }
            Box::pin(self.commit_errors()).await?;
            match (&mut self.target, upserts) {
                (Some(target), Some((written, deletes))) => {
                    target
                        .commit_upserts(&self.progress, &mut self.retained.index, written, deletes)
                        .await?
                }
                (Some(target), None) => target.commit_appends(&self.progress).await?,
                (None, _) => {}
            }
            self.end().await
        })
    }

    async fn commit_errors(&mut self) -> Result<(), Error> {
        let Some(errors) = &mut self.errors else { return Ok(()) };
        let rows = errors.commit(&self.progress).await?;
        self.job.status.lock().bad_records += rows;
        match self.deleted_keys.apply(&mut errors.table).await {
            // A damaged errors table must not keep the deletes from the main table.
            Err(Error::Stop(reason)) => {
                self.job.report(&format!("deleted keys stay in the errors table: {reason}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Begins the next batch, after a commit.
    async fn end(&mut self) -> Result<(), Error> {
        self.deleted_keys.clear();
        self.changes.account.set(0);
        self.committed.clone_from(&self.progress);
        self.changes_start.clone_from(&self.progress.positions);
        self.retained.positions.clone_from(&self.progress.positions);
        self.began = None;
        self.last_commit = self.target.is_some().then(|| self.job.shared.env.now());
        self.retained.backoff.reset();
        {
            let mut status = self.job.status.lock();
            status.state = State::Running;
            status.count(std::mem::take(&mut self.records), std::mem::take(&mut self.bad_records));
            status.rest_records += std::mem::take(&mut self.rest_records);
            status.commits += u64::from(self.target.is_some());
        }
        self.follow_table()?;
        self.commit_group().await;
        Ok(())
    }

    /// Adapts an empty batch to the table as it was last loaded.
    pub(super) fn follow_table(&mut self) -> Result<(), Error> {
        self.target.as_mut().map_or(Ok(()), |target| target.follow(self.job, &mut self.mapper))
    }

    pub(super) async fn commit_group(&mut self) {
        if let Err(error) =
            Group(self.job.log()).commit(&self.committed, self.target.is_some()).await
        {
            self.job.report(&error.to_string());
        }
    }
}
