//! Runs the commands by which a backup reads the files of tables, and a restore writes them.

use std::sync::Arc;

use client_core::Admin;
use iceberg_catalog::{Error, TableDirectory};
use jobs::Scheduler;
use metadata::{Image, ResourceType};
use requests::RequestContext;
use security::Operation;
use serde_json::{Value, json};
use sorting::CollectMap as _;
use table_admin::{
    FileCommand, PIECE_BYTES_MAX, Piece, Refusal, StoredTable, TableFile, WarehouseSite,
};
use wire::ErrorCode;

use super::commands::{group_of, name_of, refusal, rejected, require};
use super::{Tables, tables};
use crate::local_warehouse;
use crate::shared::Shared;

pub(super) async fn run(
    scheduler: &Scheduler<Tables>,
    sender: RequestContext,
    command: FileCommand,
) -> Result<Value, Refusal> {
    let (image, config) = scheduler.host.state().ok_or_else(|| unavailable("it is stopping"))?;
    let is_built_in = config.iceberg.catalog_uri.is_empty();
    let is_default = is_built_in && config.iceberg.warehouse_url.is_empty();
    let first = local_warehouse::broker(&image);
    let site = WarehouseSite {
        broker: first.filter(|_| is_default).unwrap_or(config.node.node_id),
        is_default,
        has_catalog: first.is_some(),
    };
    match command {
        // Most clusters have no tables, and their backups must not start the writers' thread.
        FileCommand::Locate => return Ok(json!(site)),
        _ if !is_built_in => {
            return Err(rejected("this cluster has iceberg.catalog.uri, not the built-in catalog"));
        }
        _ if !site.has_catalog || site.broker != config.node.node_id => {
            return Err(unavailable("the catalog is new, or has moved to another broker"));
        }
        _ => {}
    }
    let Tables(shared) = scheduler.runner().await.map_err(unavailable)?;
    let transfer = Transfer { shared: Arc::clone(shared), sender, site, image };
    let task = shared.env.spawn("table files", Box::pin(transfer.run(command)));
    task.await.map_err(unavailable)?
}

/// One command, on the writers' thread.
struct Transfer {
    shared: Arc<Shared>,
    sender: RequestContext,
    site: WarehouseSite,
    image: Arc<Image>,
}

impl Transfer {
    async fn run(self, command: FileCommand) -> Result<Value, Refusal> {
        Ok(match command {
            FileCommand::Locate => json!(self.site),
            FileCommand::Tables => json!(self.tables().await.map_err(failed)?),
            FileCommand::List { location } => {
                let directory = self.directory(&location, Operation::Describe).await?;
                let files = directory.list().await.map_err(failed)?.into_iter();
                json!(Vec::from_iter(files.map(|it| TableFile {
                    key: it.key,
                    size: it.size,
                    modified_ms: it.modified_ms,
                })))
            }
            FileCommand::Read { location, key, range } => {
                if range.end.saturating_sub(range.start) > PIECE_BYTES_MAX {
                    return Err(rejected(format!("a read has at most {PIECE_BYTES_MAX} bytes")));
                }
                let directory = self.directory(&location, Operation::Read).await?;
                json!(directory.read(&key, range).await.map_err(failed)?.map(Piece))
            }
            FileCommand::Write { location, key, position, piece: Piece(bytes), is_last } => {
                let directory = self.directory(&location, Operation::Write).await?;
                let files = self.shared.table_files();
                files.write(&directory, &key, position, &bytes, is_last).await.map_err(failed)?;
                Value::Null
            }
        })
    }

    async fn tables(&self) -> Result<Vec<StoredTable>, Error> {
        let admin = Admin::new(&self.shared.cluster);
        let enabled = tables(&self.image).into_iter();
        let written = enabled.map(|it| (name_of(&it), it.topic.to_string())).collect_map();
        let mut stored = Vec::new();
        for directory in self.shared.table_files().directories().await? {
            let mut offsets = Vec::new();
            if written.get(&directory.table) == Some(&directory.topic) {
                let committed = admin.group_offsets(&group_of(&directory.topic), None).await?;
                offsets.extend(committed.iter().map(|((_, index), it)| (*index, it.offset)));
            }
            let settings = self.image.configs.of(ResourceType::Topic, &directory.topic);
            let key = settings.and_then(|it| it.get("encryption.key"));
            let has_encrypted_topic = key.is_some_and(|it| !it.trim().is_empty());
            stored.push(StoredTable {
                has_encrypted_topic,
                is_present: directory.is_present().await?,
                name: directory.table.to_string(),
                topic: directory.topic,
                location: directory.location,
                offsets,
            });
        }
        Ok(stored)
    }

    /// Finds a table on whose topic the sender has the permission.
    async fn directory(
        &self,
        location: &str,
        operation: Operation,
    ) -> Result<TableDirectory, Refusal> {
        let found = self.shared.table_files().directory(location).await.map_err(failed)?;
        let directory = found.ok_or_else(|| {
            refusal(ErrorCode::ResourceNotFound, format!("there is no table at {location}"))
        })?;
        require(&self.sender, operation, &directory.topic)?;
        Ok(directory)
    }
}

fn failed(error: Error) -> Refusal {
    if error.is_transient() { unavailable(error) } else { rejected(error) }
}

/// The client tries again.
fn unavailable(reason: impl std::fmt::Display) -> Refusal {
    refusal(ErrorCode::BrokerNotAvailable, format!("the warehouse is not available: {reason}"))
}
