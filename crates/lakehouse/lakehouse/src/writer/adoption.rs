//! Makes the table of Apache Iceberg's sink connector the table of its topic.
//!
//! It gets no `ottla.layout`, so JSON never changes the type of one of the sink's columns.

use std::collections::BTreeMap;
use std::sync::Arc;

use checkpoint::Position;
use iceberg::{
    Commit, Field, FileChanges, MAIN, Properties, Schema, TableMetadata, Transform, Type,
};
use iceberg_catalog::TableName;
use iceberg_rows::{Change, Evolution, SKIP_TOMBSTONES, Unmapped};

use super::batch::view;
use super::{Job, registry, start};
use crate::error::Error;
use crate::log::{Log, sink};
use crate::progress::{OFFSETS, Progress};
use crate::settings::TableSettings;
use crate::shared::Shared;
use crate::status::SharedStatus;
use crate::table::Table;

/// The last offsets of this many partitions are tried against the table's columns.
const TRIAL_PARTITIONS: usize = 4;
const TRIAL_OFFSETS: i64 = 10;
/// The lookups and schema changes that one record can need.
const TRIAL_STEPS: usize = 16;

pub(crate) struct Adoption {
    job: Job,
    control: TableSettings,
    group: String,
}

impl Adoption {
    pub(crate) fn new(
        shared: Arc<Shared>,
        settings: TableSettings,
        control: TableSettings,
        group: String,
    ) -> Self {
        let name = TableName::new(&settings.namespace, &settings.name);
        Adoption {
            job: Job {
                shared,
                settings,
                name,
                status: SharedStatus::default(),
                accepts_loss: false,
            },
            control,
            group,
        }
    }

    /// Returns the table, and the offsets of the control topic that it has.
    async fn load(&self) -> Result<(Arc<TableMetadata>, BTreeMap<i32, i64>), Error> {
        let Job { shared, settings, name, .. } = &self.job;
        let Some(loaded) = shared.catalog.load(name).await? else {
            return Err(Error::Stop(format!(
                "iceberg.catalog: the brokers' catalog has no table {name}; set their \
                 iceberg.catalog.uri to the REST API of the sink's catalog"
            )));
        };
        let metadata = Arc::clone(&loaded.metadata);
        // An interrupted move may be repeated, until the brokers have written rows.
        if loaded.source().is_some() {
            shared.catalog.check_writer(name, &loaded, &settings.topic)?;
            if metadata.schema().find("_kafka").is_some() {
                return Err(Error::Stop(format!(
                    "iceberg.tables: the brokers have already written to {name}"
                )));
            }
        }
        let key = format!("kafka.connect.offsets.{}.{}", self.control.topic, self.group);
        let current = metadata.current_snapshot().map(|it| it.snapshot_id);
        let json = metadata.ancestors(current).find_map(|it| it.summary.get(&key));
        let Some(applied) = json.and_then(|it| serde_json::from_str(it).ok()) else {
            return Err(Error::Stop(format!(
                "iceberg.tables: {name} in the brokers' catalog has no snapshot of this sink; move \
                 it after its next commit"
            )));
        };
        Ok((metadata, applied))
    }

    /// Checks that the brokers can write the table, and returns its `iceberg.partition.by`.
    pub(crate) async fn check(&self) -> Result<String, Error> {
        let (metadata, _) = self.load().await?;
        if let Some(snapshot) = metadata.current_snapshot() {
            self.job.shared.lake().warehouse.get(&snapshot.manifest_list).await?;
        }
        Box::pin(try_records(&self.job, &metadata)).await?;
        partition_by(&metadata)
    }

    /// Finds where the stopped sink has left off. It changes nothing.
    pub(crate) async fn prepare(&self) -> Result<(Commit, Progress), Error> {
        let job = &self.job;
        let offsets = sink::final_offsets(job.log(), &self.group).await?;
        let (metadata, applied) = self.load().await?;
        sink::check_committed(Log::new(&job.shared, &self.control), &self.group, &applied).await?;
        let mut commit = Commit::new(&metadata);
        commit.assert_ref(&metadata, MAIN);
        commit.set_schema(&metadata, all_optional(&metadata));
        commit.set_properties(&metadata, [(SKIP_TOMBSTONES.to_owned(), "true".to_owned())].into());
        let progress = Progress {
            topic_id: job.source().topic_id,
            positions: offsets.into_iter().map(Position::at).collect(),
            complete_ms: job.now_ms(),
            ..Progress::default()
        };
        Ok((commit, progress))
    }

    pub(crate) async fn commit(&self, commit: Commit, progress: &Progress) -> Result<(), Error> {
        let Job { shared, name, .. } = &self.job;
        let loaded = shared.catalog.adopt(name, &self.job.source(), commit).await?;
        let mut table = Table::open(&shared.lake(), name.clone(), loaded).await?;
        let summary = [(OFFSETS.to_owned(), progress.to_json())].into();
        let mut changes = FileChanges { summary, ..FileChanges::default() };
        table.commit_files(Commit::new(&table.metadata), &mut changes).await
    }
}

/// A later schema of the records may lack any field.
fn all_optional(metadata: &TableMetadata) -> Schema {
    fn relax(field: &mut Field) {
        field.required = false;
        let keys = usize::from(matches!(field.ty, Type::Map(..)));
        field.ty.children_mut().into_iter().skip(keys).for_each(relax);
    }
    let mut schema = Schema::new(metadata.schema().fields.clone());
    schema.fields.iter_mut().for_each(relax);
    schema
}

fn partition_by(metadata: &TableMetadata) -> Result<String, Error> {
    let mut terms = Vec::new();
    for field in metadata.spec().fields.iter().filter(|it| it.transform != Transform::Void) {
        let column = path(&metadata.schema().fields, field.source_id).unwrap_or_default();
        terms.push(match field.transform.to_string().split_once('[') {
            Some((name, width)) => format!("{name}({}, {column})", width.trim_end_matches(']')),
            None => format!("{}({column})", field.transform),
        });
    }
    let text = if terms.is_empty() { "none".to_owned() } else { terms.join(", ") };
    Commit::new(metadata).set_partitioning(metadata, &text.parse::<iceberg::PartitionBy>()?)?;
    Ok(text)
}

fn path(fields: &[Field], id: i32) -> Option<String> {
    fields.iter().find_map(|field| match &field.ty {
        _ if field.id == id => Some(field.name.clone()),
        Type::Struct(inner) => Some(format!("{}.{}", field.name, path(inner, id)?)),
        _ => None,
    })
}

/// Maps the newest records as the writer would, since the sink gives some fields other types.
async fn try_records(job: &Job, metadata: &TableMetadata) -> Result<(), Error> {
    let (starts, ends) = (job.log().starts().await?, job.log().ends().await?);
    let (mut ranges, mut records) = (BTreeMap::new(), Vec::new());
    for at in (0..ends.len()).filter(|at| starts[*at] < ends[*at]).take(TRIAL_PARTITIONS) {
        ranges.insert(at as i32, starts[at].max(ends[at] - TRIAL_OFFSETS)..ends[at]);
    }
    job.log().read(ranges, &mut |fetched| records.extend_from_slice(&fetched.records)).await?;
    let misfit = |reason: &str| {
        Error::Stop(format!(
            "value.converter: the records do not fit the table as the brokers read them: {reason}"
        ))
    };
    let (mut mapper, mut properties) = (start::mapper(job), Properties::new());
    mapper
        .bind(&all_optional(metadata), metadata.last_column_id, &properties)
        .map_err(Error::Stop)?;
    let (mut has_row, mut bad) = (false, None);
    for record in &records {
        for _ in 0..TRIAL_STEPS {
            match mapper.map(&view(0, record)) {
                Ok(Change::Append(row)) if mapper.has_rest(&row) => {
                    return Err(misfit("a value would be only in _rest"));
                }
                Ok(_) => has_row |= record.value.is_some(),
                Err(Unmapped::Bad(reason)) if reason.contains(iceberg_rows::MISFIT) => {
                    return Err(misfit(&reason));
                }
                Err(Unmapped::Bad(reason)) => bad = Some(reason),
                Err(Unmapped::Stop(reason)) => return Err(misfit(&reason)),
                Err(Unmapped::NeedsSchema(request)) => {
                    let response = registry::look_up(job, &request).await?;
                    mapper.learn(*request, response);
                    continue;
                }
                Err(Unmapped::Evolve(mut next)) => {
                    if let Some(reason) = type_change(metadata, &next) {
                        return Err(misfit(&reason));
                    }
                    properties.append(&mut next.properties);
                    mapper
                        .bind(&next.schema, next.last_column_id, &properties)
                        .map_err(Error::Stop)?;
                    continue;
                }
            }
            break;
        }
    }
    bad.filter(|_| !has_row).map_or(Ok(()), |reason| Err(misfit(&reason)))
}

fn type_change(metadata: &TableMetadata, next: &Evolution) -> Option<String> {
    let mut pending = Vec::from_iter(&metadata.schema().fields);
    while let Some(field) = pending.pop() {
        if next.schema.field(field.id).is_none() {
            return Some(format!("column {} would get another type", field.name));
        }
        pending.extend(field.ty.children());
    }
    next.type_change.clone()
}
