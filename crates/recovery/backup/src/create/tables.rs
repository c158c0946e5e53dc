//! Copies the Iceberg tables of the default warehouse into packs, before the cut is taken.
//!
//! Their files are immutable, so only the new ones are read. Nothing holds the tables' maintenance:
//! if it deletes a listed file, the table is listed again.

use std::collections::BTreeMap;
use std::time::Duration;

use sorting::CollectMap as _;
use system_topics::ICEBERG_CATALOG;
use table_admin::{PIECE_BYTES_MAX, StoredTable, TableFile, WarehouseClient};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str};

use super::CreateOptions;
use super::base::Base;
use super::upload::Uploader;
use crate::brokers::{self, retrying};
use crate::fetch::Run;
use crate::manifest::{Chunk, Contents, Manifest, Secrets, format_time};
use crate::secrets::Key;
use crate::selection::matches_any;
use crate::warehouse::{File, Table, Warehouse};
use crate::{Error, sealed, topics};

/// How often one table is listed. Each listing has only the files of the last moments to add.
const LISTINGS_MAX: usize = 8;
/// After a longer round, another one adds what the tables have committed meanwhile. Retention may
/// delete those records before the cut.
const ROUND_TIME_MAX: Duration = Duration::from_secs(5);
const ROUNDS_MAX: usize = 3;
const OLD_BROKER: &str = "a broker is Apache Kafka, or needs an upgrade";

/// A table in an earlier backup.
pub(super) struct EarlierTable {
    pub(super) table: Table,
    pub(super) secrets: Option<Secrets>,
}

/// What a backup has of the warehouse, and what it lacks.
#[derive(Default)]
pub(super) struct Copied {
    warehouse: Option<Warehouse>,
    /// The size of the chunks that no earlier backup had.
    new_bytes: u64,
    /// The names of the tables that need a passphrase.
    secret: Vec<String>,
    /// Why tables were not backed up, by a key for each.
    pub(super) failures: BTreeMap<String, String>,
}

/// Copies the selected tables. One that cannot be read is no error, and keeps its last copy.
pub(super) async fn copy(
    uploader: &mut Uploader<'_>,
    base: &Base,
    options: &CreateOptions,
    full: bool,
) -> Result<Copied, Error> {
    if !options.selection.includes(ICEBERG_CATALOG) {
        return Ok(Copied::default());
    }
    let mut copier = Copier { uploader, base, options, files: BTreeMap::new() };
    for earlier in base.tables.values().filter(|_| !full) {
        let Some(table) = copier.last_copy(&earlier.table.location) else { continue };
        if table.is_encrypted == copier.uploader.key.is_some() {
            let files = table.files.iter().filter(|it| it.chunks.iter().all(|it| base.has(it)));
            let files = files.map(|it| (it.listed.clone(), it.chunks.clone())).collect_map();
            copier.files.insert(table.location.clone(), files);
        }
    }
    let env = copier.uploader.cluster.env();
    let mut rounds = 1;
    loop {
        let began = env.now();
        let copied = match Box::pin(copier.round()).await {
            Err(Error::Cluster(error)) => copier.fail_all(&error.to_string()),
            copied => copied?,
        };
        let is_recent = env.now() - began <= ROUND_TIME_MAX;
        if is_recent || rounds == ROUNDS_MAX || !copied.failures.is_empty() {
            // Records get packs of their own, since they are deleted at other times.
            copier.uploader.upload_all().await?;
            let chunks = copied.warehouse.iter().flat_map(|it| &it.tables).flat_map(Table::chunks);
            let new_bytes = chunks.filter(|it| !base.has(it)).map(|it| u64::from(it.size)).sum();
            return Ok(Copied { new_bytes, ..copied });
        }
        rounds += 1;
    }
}

struct Copier<'a, 'b> {
    uploader: &'a mut Uploader<'b>,
    base: &'a Base,
    options: &'a CreateOptions,
    /// The files that are in packs, by the location of their table.
    files: BTreeMap<String, BTreeMap<TableFile, Vec<Chunk>>>,
}

impl<'a> Copier<'a, '_> {
    async fn round(&mut self) -> Result<Copied, Error> {
        let cluster = self.uploader.cluster;
        let env = cluster.env();
        let locate = || async { Ok(WarehouseClient::locate(cluster).await?) };
        let client = match retrying(env, &|| Box::pin(locate())).await? {
            Some(client) if client.site.is_default => client,
            None if !self.base.tables.is_empty() => return Ok(self.fail_all(OLD_BROKER)),
            _ => return Ok(Copied::default()),
        };
        let mut warehouse = Warehouse { catalog_end: Some(0), tables: Vec::new() };
        let mut copied = Copied::default();
        if !client.site.has_catalog {
            return Ok(Copied { warehouse: Some(warehouse), ..copied });
        }
        // An earlier release could neither continue nor prune a backup with tables.
        if !retrying(env, &|| Box::pin(sealed::is_read_by_all_brokers(cluster))).await? {
            return Ok(self.fail_all(OLD_BROKER));
        }
        self.uploader.progress.doing("listing the Iceberg tables");
        let catalog = vec![(Str::from_static(ICEBERG_CATALOG), 0)];
        let ends = || brokers::offsets(cluster, catalog.clone(), LATEST);
        warehouse.catalog_end = retrying(env, &|| Box::pin(ends())).await?.into_values().next();
        let names = retrying(env, &|| Box::pin(topics::names(cluster))).await?;
        let mut all = retrying(env, &|| Box::pin(async { Ok(client.tables().await?) })).await?;
        all.retain(|it| self.options.selection.includes(&it.topic));
        for stored in all {
            let is_secret = names.holds_secrets(&stored.topic)
                || matches_any(&self.options.secret_topics, &stored.topic);
            if (is_secret || stored.has_encrypted_topic) && self.uploader.key.is_none() {
                if is_secret || self.options.without_secrets {
                    copied.secret.push(stored.name);
                } else {
                    let reason = "its topic is encrypted at rest, so it needs a passphrase";
                    self.fail(&mut copied, &stored.name, &stored.location, reason);
                }
                continue;
            }
            match Box::pin(self.copy_table(&client, &stored)).await {
                Ok(table) => warehouse.tables.push(table),
                // It was dropped meanwhile.
                Err(error) if error.has_code(ErrorCode::ResourceNotFound) => {}
                // The other tables would each wait for the broker too.
                Err(error) if error.is_transient() => return Err(error),
                Err(error @ (Error::Cluster(_) | Error::Damaged { .. })) => {
                    warehouse.tables.extend(self.last_copy(&stored.location).cloned());
                    self.fail(&mut copied, &stored.name, &stored.location, &error.to_string());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Copied { warehouse: Some(warehouse), ..copied })
    }

    async fn copy_table(
        &mut self,
        client: &WarehouseClient,
        stored: &StoredTable,
    ) -> Result<Table, Error> {
        let env = self.uploader.cluster.env();
        let unreadable = |reason: &str| Error::Damaged {
            object: stored.location.clone(),
            reason: reason.to_owned(),
        };
        if !stored.is_present {
            return Err(unreadable("its files are not in the warehouse"));
        }
        self.uploader.progress.doing(format!("copying table {}", stored.name));
        for _ in 0..LISTINGS_MAX {
            self.uploader.keep_lock().await?;
            let time_ms = env.clock().wall_ms();
            let list = || async { Ok(client.list(&stored.location).await?) };
            let listed = retrying(env, &|| Box::pin(list())).await?;
            let Some(files) = self.copy_files(client, &stored.location, listed).await? else {
                continue;
            };
            return Ok(Table {
                name: stored.name.clone(),
                topic: stored.topic.clone(),
                location: stored.location.clone(),
                time_ms,
                offsets: stored.offsets.clone(),
                is_encrypted: self.uploader.key.is_some(),
                files,
            });
        }
        Err(unreadable("its files are deleted faster than they can be read"))
    }

    /// Returns `None` if one of the files is gone.
    async fn copy_files(
        &mut self,
        client: &WarehouseClient,
        location: &str,
        all: Vec<TableFile>,
    ) -> Result<Option<Vec<File>>, Error> {
        let known = self.files.entry(location.to_owned()).or_default();
        let mut files = Vec::new();
        // The version and the metadata are last in the list, and the first to be deleted.
        for listed in all.into_iter().rev() {
            let chunks = match known.get(&listed) {
                Some(chunks) => chunks.clone(),
                None => match copy_file(self.uploader, client, location, &listed).await? {
                    Some(chunks) => known.entry(listed.clone()).or_insert(chunks).clone(),
                    None => return Ok(None),
                },
            };
            files.push(File { listed, chunks });
        }
        files.reverse();
        Ok(Some(files))
    }

    /// The table in the newest backup that has it, if this one's passphrase can decrypt that.
    fn last_copy(&self, location: &str) -> Option<&'a Table> {
        let EarlierTable { table, secrets } = self.base.tables.get(location)?;
        let both = self.uploader.key.as_ref().zip(secrets.as_ref());
        let is_readable = match both {
            // A passphrase encrypts all of a backup.
            Some((key, secrets)) => table.is_encrypted && key.is_of(secrets),
            None => !table.is_encrypted && self.uploader.key.is_none(),
        };
        is_readable.then_some(table)
    }

    fn fail(&self, copied: &mut Copied, name: &str, location: &str, reason: &str) {
        let mut text = format!("table {name} was not backed up: {reason}");
        if let Some(EarlierTable { table, .. }) = self.base.tables.get(location) {
            let holder = match self.last_copy(location) {
                Some(_) => "the backup has",
                None => "only an earlier backup has, until it is pruned,",
            };
            text = format!("{text}; {holder} its copy of {}", format_time(table.time_ms));
        }
        copied.failures.insert(format!("table {name}"), text);
    }

    fn fail_all(&self, reason: &str) -> Copied {
        let mut warehouse = Warehouse::default();
        let mut copied = Copied::default();
        for EarlierTable { table, .. } in self.base.tables.values() {
            if self.options.selection.includes(&table.topic) {
                warehouse.tables.extend(self.last_copy(&table.location).cloned());
                self.fail(&mut copied, &table.name, &table.location, reason);
            }
        }
        if copied.failures.is_empty() {
            let text = format!("the Iceberg tables were not backed up: {reason}");
            copied.failures.insert("tables".to_owned(), text);
        }
        Copied { warehouse: Some(warehouse), ..copied }
    }
}

/// Returns `None` if the file is gone.
async fn copy_file(
    uploader: &mut Uploader<'_>,
    client: &WarehouseClient,
    location: &str,
    file: &TableFile,
) -> Result<Option<Vec<Chunk>>, Error> {
    let env = uploader.cluster.env();
    let mut chunks = Vec::new();
    for start in (0..file.size).step_by(PIECE_BYTES_MAX as usize) {
        let end = file.size.min(start + PIECE_BYTES_MAX);
        let read = || async move { Ok(client.read(location, &file.key, start..end).await?) };
        let Some(bytes) = retrying(env, &|| Box::pin(read())).await? else { return Ok(None) };
        let run = Run { bytes, end: end as i64, max_timestamp: file.modified_ms, ..Run::default() };
        let keys: Vec<&Key> = uploader.key.iter().collect();
        chunks.push(uploader.packs.add(env, &run, &keys)?);
        uploader.packs.take_full().upload(uploader.store).await?;
        uploader.keep_lock().await?;
    }
    Ok(Some(chunks))
}

impl Copied {
    /// Moves the tables into the manifest of the cut.
    pub(super) fn add_to(&mut self, Manifest { summary, contents }: &mut Manifest) {
        summary.new_bytes += self.new_bytes;
        contents.warehouse = self.warehouse.take();
        let secret = self.secret.iter().map(|name| format!("table {name}, which holds secrets"));
        contents.omitted.extend(secret);
    }
}

/// Once the topics are read: describes the tables that they do not continue, by a key for each.
pub(super) fn gaps(contents: &mut Contents) -> BTreeMap<String, String> {
    let Contents { warehouse, topics, .. } = contents;
    let mut gaps = BTreeMap::new();
    for table in warehouse.iter_mut().flat_map(|it| &mut it.tables) {
        if topics.iter().any(|it| it.name == table.topic && table.is_overtaken_by(it)) {
            // Otherwise each cut would make another backup due.
            table.offsets.clear();
            let text = format!(
                "topic {} has lost records that the backup's copy of table {} lacks; raise its \
                 retention, or resume the table if it has stopped",
                table.topic, table.name
            );
            gaps.insert(format!("gap of table {}", table.name), text);
        }
    }
    gaps
}
