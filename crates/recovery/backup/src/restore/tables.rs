//! Writes the files of Iceberg tables into the cluster's warehouse, while their catalog is closed.
//!
//! The restored catalog decides which tables exist. A table that the warehouse has is left as it is,
//! and one that it lacks gets its version last. So the warehouse says how far a restore is.

use std::collections::BTreeSet;

use bytes::Bytes;
use system_topics::ICEBERG_CATALOG;
use table_admin::{StoredTable, WarehouseClient};

use super::Plan;
use super::source::Source;
use crate::brokers::retrying;
use crate::manifest::{Chunk, Topic};
use crate::repository::damaged;
use crate::warehouse::Table;
use crate::{Error, Progress};

impl Plan {
    /// The size of the tables, without those of excluded topics.
    pub(super) fn table_bytes(&self) -> u64 {
        let tables = self.sources[0].contents.tables().iter();
        let wanted = tables.filter(|it| self.restores_table_of(&it.topic));
        wanted.flat_map(Table::chunks).map(|it| u64::from(it.size)).sum()
    }

    fn restores_table_of(&self, topic: &str) -> bool {
        let is_secret = self.latest().contents.topic(topic).is_some_and(Topic::holds_secrets);
        self.restores_catalog()
            && !self.options.excluded.iter().any(|it| it == topic)
            && !(is_secret && self.options.without_secrets)
    }

    fn restores_catalog(&self) -> bool {
        self.topics.iter().any(|it| *it.name == *ICEBERG_CATALOG && it.failure.is_none())
    }

    /// Restores the tables that the warehouse lacks, and returns why some could not be.
    pub(super) async fn restore_tables(
        &self,
        progress: &Progress,
        warnings: &mut BTreeSet<String>,
    ) -> Result<Vec<String>, Error> {
        let has_tables = self.sources.iter().any(|it| !it.contents.tables().is_empty());
        if !has_tables || !self.restores_catalog() {
            return Ok(Vec::new());
        }
        let found = retrying(self.cluster.env(), &|| Box::pin(self.missing_tables())).await;
        let (client, missing) = match found {
            Err(error) if is_of_tables(&error) => {
                return Ok(vec![format!("{error}; --exclude {ICEBERG_CATALOG} leaves them out")]);
            }
            found => found?,
        };
        let mut failures = Vec::new();
        for StoredTable { name, location, topic, .. } in missing {
            // With `--at`, the earlier backup's copy is the one that the restored topic continues.
            let copy = self.sources.iter().find_map(|source| {
                let table = source.contents.tables().iter().find(|it| it.location == location)?;
                Some((source, table))
            });
            let Some((source, table)) = copy else {
                warnings.insert(format!(
                    "the backup has no copy of table {name}; `ottla table rebuild {topic} \
                     --accept-data-loss` writes it again from its topic"
                ));
                continue;
            };
            match Box::pin(self.restore_table(&client, source, table, progress)).await {
                Err(error) if is_of_tables(&error) => failures.push(format!("{name}: {error}")),
                result => result?,
            }
        }
        Ok(failures)
    }

    async fn missing_tables(&self) -> Result<(WarehouseClient, Vec<StoredTable>), Error> {
        let client = WarehouseClient::locate(&self.cluster).await?.ok_or_else(|| {
            Error::Rejected("a broker is Apache Kafka, or needs an upgrade".to_owned())
        })?;
        let mut tables = client.tables().await?;
        tables.retain(|it| !it.is_present && self.restores_table_of(&it.topic));
        Ok((client, tables))
    }

    async fn restore_table(
        &self,
        client: &WarehouseClient,
        source: &Source,
        table: &Table,
        progress: &Progress,
    ) -> Result<(), Error> {
        let present = client.list(&table.location).await?;
        let present = BTreeSet::from_iter(present.iter().map(|it| (&it.key, it.size)));
        for file in &table.files {
            if present.contains(&(&file.listed.key, file.listed.size)) {
                progress.add(file.chunks.iter().map(|it| u64::from(it.size)).sum(), 0);
                continue;
            }
            let mut position = 0;
            for chunk in &file.chunks {
                let bytes = self.read_piece(source, table, chunk).await?;
                let size = bytes.len() as u64;
                client.write(&table.location, &file.listed, position, bytes).await?;
                position += size;
                progress.add(chunk.size.into(), chunk.size.into());
            }
            if position != file.listed.size {
                return Err(damaged(&self.store, &file.listed.key, "its chunks have another size"));
            }
        }
        Ok(())
    }

    async fn read_piece(
        &self,
        source: &Source,
        table: &Table,
        chunk: &Chunk,
    ) -> Result<Bytes, Error> {
        let stored = chunk.read(&self.store).await?;
        if !table.is_encrypted {
            return Ok(stored);
        }
        let key = source.key.as_ref().ok_or_else(|| {
            Error::Rejected(format!("it needs the passphrase of backup {}", source.summary.id))
        })?;
        key.decrypt(&stored)
            .ok_or_else(|| damaged(&self.store, &chunk.key(), "it cannot be decrypted"))
    }

    /// Fails if tables could not be restored, once everything else is.
    pub(super) fn check_tables(&self, failures: &[String]) -> Result<(), Error> {
        if failures.is_empty() {
            return Ok(());
        }
        let topics = self.check_topics().err().map(|error| format!(". {error}"));
        Err(Error::Rejected(format!(
            "Iceberg tables cannot be restored ({}). Remove the cause and run the same command \
             again, or write them again from their topics with `ottla table rebuild`{}",
            failures.join("; "),
            topics.unwrap_or_default()
        )))
    }
}

/// Whether the rest of the restore can go on after this error.
fn is_of_tables(error: &Error) -> bool {
    !error.is_transient() && !matches!(error, Error::Store(_))
}
