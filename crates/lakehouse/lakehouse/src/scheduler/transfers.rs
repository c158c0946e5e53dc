//! The parts of commands that read whole tables: the check before a rebuild, a move, and the
//! adoption of a sink's table.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use config::iceberg::TableConfig;
use iceberg_catalog::{Moved, TableName, Warehouse};
use metadata::Image;
use table_admin::{Refusal, Reply, Sink, TableStatus};
use wire::ErrorCode;

use super::commands::{refusal, rejected};
use crate::error::Error;
use crate::log::lost_rows;
use crate::settings::TableSettings;
use crate::shared::Shared;
use crate::writer::Adoption;

/// Below the client's timeout for the whole command.
const CHECK_TIMEOUT: Duration = Duration::from_secs(240);

/// Refuses a rebuild unless the topic is known to have the record of every row.
pub(super) async fn check_loss(
    shared: Arc<Shared>,
    settings: TableSettings,
    take_over: bool,
) -> Result<(), Refusal> {
    let lost = tokio::select! {
        biased;
        lost = Box::pin(lost_rows(&shared, &settings, take_over)) => lost,
        () = shared.env.sleep(CHECK_TIMEOUT) => Err(Error::Retry("timed out".to_owned())),
    };
    let problem = match lost {
        Ok(0) => return Ok(()),
        _ if settings.config.start == "latest" => {
            return Err(rejected(
                "with iceberg.start=latest, a rebuild would lose all rows; set \
                 iceberg.start=earliest first, or use --accept-data-loss for an empty table",
            ));
        }
        Ok(rows) => format!("would lose {rows} of the rows, whose records it cannot read again"),
        Err(error) => format!("may lose rows, which cannot be counted ({error})"),
    };
    Err(rejected(format!(
        "a rebuild {problem}; set iceberg.table to a new name to keep them, or use \
         --accept-data-loss"
    )))
}

pub(super) async fn move_tables(shared: Arc<Shared>, from: PathBuf) -> Reply {
    let url = format!("file://{}", std::path::absolute(from).map_err(rejected)?.display());
    let from = Warehouse::built_in(&shared.env, &url).map_err(rejected)?;
    let _scanning = shared.scanning.lock().await;
    let moved = iceberg_catalog::move_tables(&shared.cluster, &from, &shared.warehouse).await;
    let status = |it: Moved| {
        let ((files, bytes), location) = (it.copied.unzip(), Some(url.clone()));
        let (table, topic) = (it.table.to_string(), it.topic);
        TableStatus { table, topic, files, bytes, location, ..TableStatus::default() }
    };
    Ok(moved.map_err(rejected)?.into_iter().map(status).collect())
}

pub(super) async fn adopt(
    shared: Arc<Shared>,
    image: Arc<Image>,
    sink: Sink,
    execute: bool,
) -> Result<String, Refusal> {
    let (settings, control) =
        (of_sink(&image, &sink, &sink.topic)?, of_sink(&image, &sink, &sink.control_topic)?);
    let adoption = Box::new(Adoption::new(shared, settings, control, sink.group));
    let partition_by = Box::pin(adoption.check()).await.map_err(rejected)?;
    if execute {
        let (commit, progress) = Box::pin(adoption.prepare()).await.map_err(rejected)?;
        let committed = Box::pin(adoption.commit(commit, &progress)).await;
        committed.map_err(|error| refusal(ErrorCode::UnknownServerError, error.to_string()))?;
    }
    Ok(partition_by)
}

/// The settings with which one of a sink's topics is read.
fn of_sink(image: &Image, sink: &Sink, topic: &str) -> Result<TableSettings, Refusal> {
    let config =
        TableConfig::of(sink.settings.iter().map(|it| (&*it.0, &*it.1))).map_err(rejected)?;
    let TableName { namespace, name } = TableName::parse(&config.table)
        .ok_or_else(|| rejected("iceberg.tables: the table has no namespace"))?;
    let found = image.topics.by_name(topic).filter(|_| image.tenants.local_name(topic) == topic);
    let found =
        found.ok_or_else(|| rejected(format!("there is no topic {topic} outside of tenants")))?;
    Ok(TableSettings {
        topic: found.name.clone(),
        topic_id: found.id,
        partitions: found.partition_count() as i32,
        tenant: None,
        local_topic: topic.to_owned(),
        namespace,
        name,
        is_compacted: false,
        delete_retention_ms: i64::MAX,
        is_unshared: false,
        config,
    })
}
