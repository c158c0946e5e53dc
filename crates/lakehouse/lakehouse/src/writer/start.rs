//! Loads a table, carries out the user's request, and finds where to go on reading.

use std::collections::BTreeMap;
use std::ops::Range;

use checkpoint::{Fingerprint, Position, Verdict};
use config::iceberg::{declared_columns, partition_terms};
use iceberg_catalog::TableName;
use iceberg_files::Layout;
use iceberg_rows::{Format, Mapper, Mode, Options};
use table_admin::Cause;

use super::batch::Batch;
use super::errors_table::ErrorsTable;
use super::target::{Target, adopt};
use super::{Job, Retained, rollback};
use crate::error::Error;
use crate::log::{Continuity, Group, SKIP_OR_REBUILD, last_common};
use crate::progress::Progress;
use crate::settings::Request;
use crate::table::Table;

/// Returns an empty batch at the table's offsets, and what the log has there.
pub(super) async fn start<'a>(
    job: &'a Job,
    retained: &'a mut Retained,
) -> Result<(Batch<'a>, Continuity), Error> {
    let (request, catalog) = (retained.request, &job.shared.catalog);
    let mut mapper = mapper(job);
    let (mut target, mut source) = (None, job.source());
    if let Some(loaded) = load(job, &job.name, request.take_over).await? {
        catalog.check_writer(&job.name, &loaded, &source.topic)?;
        source = loaded.source().unwrap_or_default();
        let mut table = Table::open(&job.shared.lake(), job.name.clone(), loaded).await?;
        if request.roll_back && request.take_over {
            Box::pin(rollback::to_log(job, &mut table)).await?;
        }
        target = Some(Target::new(job, table, &mut mapper)?);
    }
    let errors =
        load(job, &job.name.errors(), request.take_over).await?.filter(|it| is_of_topic(job, it));
    let stored = match &target {
        Some(target) => target.stored.clone(),
        None => first_progress(job, request).await?,
    };
    let (mut progress, continuity, has_skipped) =
        continue_at(job, &stored, target.as_ref(), errors.as_ref(), request.skips(Cause::Gap))
            .await?;
    if request.skips(Cause::Gap) {
        // Whoever asks for a rollback expects a table that equals its topic. A plain skip accepts
        // one that does not.
        progress.may_differ = request.roll_back && (has_skipped || stored.may_differ);
    }
    let is_unlinked = match &target {
        Some(target) => check_lineage(job, target, request).await?,
        None => false,
    };
    if request.skip && (request.only.is_some() || !has_skipped && !is_unlinked) {
        retained.skip_before.clone_from(&continuity.ends);
    }
    let is_changed =
        progress.topic_id != stored.topic_id || progress.may_differ != stored.may_differ;
    if let Some(target) = &mut target {
        if source != job.source() {
            adopt(job, &mut target.table, request).await?;
        }
        if Box::pin(target.rewrite(job, &progress)).await? {
            retained.index.clear();
        } else if has_skipped || is_unlinked || is_changed {
            target.commit_offsets(&progress).await?;
        }
    } else if job.settings.config.start == "latest" {
        Group(job.log()).commit(&progress, false).await?;
    }

    let errors = match errors {
        Some(loaded) => Some(ErrorsTable::open(job, loaded, &progress, request).await?),
        None => None,
    };
    retained.request = Request { replay: request.replay, ..Request::default() };
    if retained.positions != progress.positions {
        // The index lacks the deletes of the commits in between.
        retained.index.horizon = None;
        retained.positions.clone_from(&progress.positions);
    }
    Ok((Batch::new(job, retained, mapper, target, errors, progress), continuity))
}

/// Returns whether the snapshots that lead to the table's offsets have expired.
async fn check_lineage(job: &Job, target: &Target, request: Request) -> Result<bool, Error> {
    if !crate::progress::is_unlinked(&target.table.metadata) {
        return Ok(false);
    }
    if !request.skips(Cause::Gap) {
        Box::pin(rollback::check(job, target)).await?;
    }
    Ok(true)
}

pub(super) fn mapper(job: &Job) -> Mapper {
    let config = &job.settings.config;
    // The settings were validated when they were set.
    let terms = partition_terms(&config.partition_by).unwrap_or_default();
    Mapper::new(Options {
        topic: job.settings.local_topic.clone(),
        key_format: Format::parse(&config.key_format).unwrap_or_default(),
        value_format: Format::parse(&config.value_format).unwrap_or_default(),
        mode: Mode::parse(&config.mode).unwrap_or_default(),
        compacted: job.settings.is_compacted,
        columns: declared_columns(&config.columns).unwrap_or_default(),
        times: terms.into_iter().filter(|it| it.is_time()).map(|it| it.column).collect(),
    })
}

pub(super) fn is_of_topic(job: &Job, table: &iceberg_catalog::Table) -> bool {
    table.source().is_some_and(|source| source.topic == *job.settings.topic)
}

/// A table that is taken over keeps its topic ID until the log is known to continue it.
pub(super) async fn load(
    job: &Job,
    name: &TableName,
    take_over: bool,
) -> Result<Option<iceberg_catalog::Table>, iceberg_catalog::Error> {
    let catalog = &job.shared.catalog;
    let Some(loaded) = catalog.load(name).await? else { return Ok(None) };
    match (catalog.check_writer(name, &loaded, &job.settings.topic), loaded.source()) {
        (Err(iceberg_catalog::Error::OtherCluster { .. }), Some(source)) if take_over => {
            Ok(Some(catalog.take_over(name, &source).await?))
        }
        _ => Ok(Some(loaded)),
    }
}

/// Where a table starts that does not exist yet.
async fn first_progress(job: &Job, request: Request) -> Result<Progress, Error> {
    let offsets = if job.settings.config.start != "latest" {
        job.log().starts().await?
    } else if !request.rebuild
        && let Some(chosen) = Group(job.log()).start().await?
    {
        chosen
    } else {
        job.log().ends().await?
    };
    let positions = offsets.into_iter().map(Position::at).collect();
    Ok(Progress {
        topic_id: job.source().topic_id,
        positions,
        complete_ms: job.now_ms(),
        ..Progress::default()
    })
}

/// Returns the progress to go on from, and whether it is past a gap.
async fn continue_at(
    job: &Job,
    stored: &Progress,
    target: Option<&Target>,
    errors: Option<&iceberg_catalog::Table>,
    skip: bool,
) -> Result<(Progress, Continuity, bool), Error> {
    let (mut progress, partitions, topic_id) =
        (stored.clone(), job.settings.partitions as usize, job.source().topic_id);
    if progress.positions.len() > partitions && progress.topic_id == topic_id {
        return Err(Error::Retry(
            "the table has partitions of the topic that this node does not know yet".to_owned(),
        ));
    }
    if !skip && progress.positions.iter().skip(partitions).any(|it| it.last.is_some()) {
        return Err(Error::Skippable(
            Cause::Gap,
            format!(
                "the table has records of partitions that the topic lacks: it was re-created, or restored \
             to an earlier state; {SKIP_OR_REBUILD}"
            ),
        ));
    }
    progress.positions.resize(partitions, Position::default());
    let continuity = Continuity::check(job.log(), &progress).await?;
    if progress.topic_id != topic_id {
        progress.topic_id = topic_id;
        progress.epochs.clear();
    }
    for (at, position) in progress.positions.iter_mut().enumerate() {
        if continuity.verdicts[at] == Verdict::Skipped {
            *position = Position::at(continuity.starts[at]);
        }
    }
    let Some(gap) = continuity.gap(&progress.positions) else {
        return Ok((progress, continuity, false));
    };
    if target.is_none() && job.settings.config.start != "latest" {
        return Err(Error::Retry(gap));
    } else if !skip {
        return Err(Error::Skippable(Cause::Gap, format!("{gap}; {SKIP_OR_REBUILD}")));
    }
    tracing::warn!("table {} skips a gap: {gap}", job.name);
    let mut diverged = BTreeMap::new();
    for (at, position) in progress.positions.iter_mut().enumerate() {
        if !continuity.verdicts[at].continues() {
            diverged
                .insert(at as i32, continuity.starts[at]..continuity.ends[at].min(position.next));
            *position = Position::at(continuity.starts[at]);
            progress.epochs.remove(&(at as i32));
        }
    }
    diverged.retain(|_, range| range.start < range.end);
    if let Some(target) = target.filter(|_| !diverged.is_empty()) {
        for (partition, last) in last_written(job, target, errors, diverged).await? {
            progress.positions[partition as usize] = Position::after(last);
        }
    }
    progress.complete_ms = job.now_ms();
    Ok((progress, continuity, true))
}

/// Finds the last record of each range that the table or its errors table has.
async fn last_written(
    job: &Job,
    target: &Target,
    errors: Option<&iceberg_catalog::Table>,
    mut ranges: BTreeMap<i32, Range<i64>>,
) -> Result<BTreeMap<i32, Fingerprint>, Error> {
    let columns = Layout::select(target.table.metadata.schema(), &target.kafka_columns()?)?;
    let mut found = last_common(job.log(), &target.table, &columns, ranges.clone()).await?;
    let Some(errors) = errors else { return Ok(found) };
    let errors = Table::open(&job.shared.lake(), job.name.errors(), errors.clone()).await?;
    let (schema, names) =
        (errors.metadata.schema(), ["_kafka.partition", "_kafka.timestamp", "_kafka.offset"]);
    let ids: Option<Vec<i32>> = names.iter().map(|name| Some(schema.find(name)?.id)).collect();
    if let Some(ids) = ids {
        for (partition, last) in &found {
            ranges.entry(*partition).and_modify(|range| range.start = last.offset + 1);
        }
        found
            .extend(last_common(job.log(), &errors, &Layout::select(schema, &ids)?, ranges).await?);
    }
    Ok(found)
}
