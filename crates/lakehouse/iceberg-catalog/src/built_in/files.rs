//! Lists, reads and writes the files of tables, for backups and restores.
//!
//! Only a table that was created in a directory is reached: its locations do not name the
//! warehouse, so its files are valid in any other.

use std::ops::Range;

use bytes::Bytes;
use client_core::Cluster;
use object_storage::{Object, Store, Upload};
use tokio::sync::Mutex;

use super::versions::{self, DIRECTORY, Versions};
use crate::catalog_topic::{CatalogTopic, Entry};
use crate::{Error, TableName, Warehouse};

/// How often a listing is repeated because a commit has come between.
const LISTINGS_MAX: usize = 8;

pub struct TableFiles {
    topic: CatalogTopic,
    warehouse: Warehouse,
    /// The one file that is being written.
    unfinished: Mutex<Option<Unfinished>>,
}

struct Unfinished {
    location: String,
    size: u64,
    upload: Upload,
}

/// The directory of a table in the catalog.
pub struct TableDirectory {
    pub table: TableName,
    pub topic: String,
    pub location: String,
    store: Store,
    versions: Versions,
}

impl TableFiles {
    /// Sends no request yet.
    pub fn new(cluster: &Cluster, warehouse: Warehouse) -> Self {
        Self { topic: CatalogTopic::new(cluster), warehouse, unfinished: Mutex::default() }
    }

    /// # Errors
    /// The catalog cannot be read.
    pub async fn directories(&self) -> Result<Vec<TableDirectory>, Error> {
        let entries = self.topic.read().await?;
        let served = entries.tables().into_iter().filter(|it| self.is_served(it));
        served.map(|entry| TableDirectory::of(&self.warehouse, entry)).collect()
    }

    /// Returns `None` if no table is at `location`.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub async fn directory(&self, location: &str) -> Result<Option<TableDirectory>, Error> {
        let entries = self.topic.read().await?;
        let entry = entries.all.iter().find(|it| it.location == location && self.is_served(it));
        entry.map(|entry| TableDirectory::of(&self.warehouse, entry)).transpose()
    }

    fn is_served(&self, entry: &Entry) -> bool {
        self.warehouse.is_served(&entry.location)
    }

    /// Adds a piece to a file. One at position 0 discards any other unfinished file.
    ///
    /// # Errors
    /// The table has a version, the piece does not follow the last one, or the store fails.
    pub async fn write(
        &self,
        directory: &TableDirectory,
        key: &str,
        position: u64,
        piece: &[u8],
        is_last: bool,
    ) -> Result<(), Error> {
        if directory.is_present().await? {
            return Err(Error::Exists(directory.table.clone()));
        }
        let location = format!("{}/{key}", directory.location);
        let mut unfinished = self.unfinished.lock().await;
        let mut upload = match unfinished.take_if(|it| position == 0 || it.location == location) {
            Some(file) if position > 0 && file.size == position => file.upload,
            other => {
                if let Some(file) = other {
                    file.upload.abort().await;
                }
                if position > 0 {
                    return Err(Error::Unavailable(format!(
                        "a restart or another restore has interrupted the upload of {location}"
                    )));
                }
                directory.store.upload(key)
            }
        };
        if let Err(error) = upload.write(piece).await {
            upload.abort().await;
            return Err(error.into());
        }
        if is_last {
            upload.finish().await?;
        } else {
            let size = position + piece.len() as u64;
            *unfinished = Some(Unfinished { location, size, upload });
        }
        Ok(())
    }
}

impl TableDirectory {
    fn of(warehouse: &Warehouse, entry: &Entry) -> Result<Self, Error> {
        let (store, key) = warehouse.resolve(&entry.location)?;
        Ok(Self {
            table: entry.table.clone(),
            topic: entry.topic.clone(),
            location: entry.location.clone(),
            store: store.child(&key),
            versions: Versions::at(warehouse, &entry.location)?,
        })
    }

    /// Whether the warehouse has a version of the table.
    ///
    /// # Errors
    /// The store fails.
    pub async fn is_present(&self) -> Result<bool, Error> {
        Ok(!self.versions.numbers().await?.is_empty())
    }

    /// Lists all that the current version names, and perhaps more, and then the version itself.
    ///
    /// # Errors
    /// The store fails, or the table commits faster than it can be listed.
    pub async fn list(&self) -> Result<Vec<Object>, Error> {
        for _ in 0..LISTINGS_MAX {
            let number = self.versions.numbers().await?.pop();
            let mut files = self.store.list("").await?;
            // Maintenance deletes a file only after a commit that no longer names it.
            if self.versions.numbers().await?.pop() != number {
                continue;
            }
            let current = number.map(versions::key);
            let version = files.iter().find(|it| Some(&it.key) == current.as_ref()).cloned();
            files.retain(|it| !it.key.starts_with(DIRECTORY));
            files.extend(version);
            return Ok(files);
        }
        Err(Error::Unavailable(format!("table {} changes faster than it is listed", self.table)))
    }

    /// Returns `None` if the file was deleted.
    ///
    /// # Errors
    /// The store fails, or the file ends before the range does.
    pub async fn read(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>, Error> {
        match self.store.get_range(key, range).await {
            Err(error) if error.is_not_found() => Ok(None),
            bytes => Ok(Some(bytes?)),
        }
    }
}

#[cfg(test)]
mod tests {
    use client_core::ClientConfig;
    use object_storage::SimStore;

    use super::*;

    #[test]
    fn a_table_takes_whole_files_until_it_has_a_version() {
        let sim = env::Sim::new(1);
        let env = sim.node("node").start();
        let warehouse = Warehouse::of_store(SimStore::new().store(&env));
        let entry = Entry {
            table: TableName::new("kafka", "t"),
            topic: "t".to_owned(),
            replaces: None,
            vends_keys: false,
            location: "s3://ottla/kafka/t".to_owned(),
        };
        let table = TableDirectory::of(&warehouse, &entry).unwrap();
        let cluster = Cluster::new(&env, ClientConfig::new("broker:9092", "test").unwrap());
        let files = TableFiles::new(&cluster, warehouse);
        let version = versions::key(7);
        sim.block_on(Box::pin(async {
            files.write(&table, "data/lost", 0, b"ha", false).await.unwrap();
            files.write(&table, "x", 0, b"who", false).await.unwrap();
            let resumed = files.write(&table, "data/lost", 2, b"lf", true).await;
            assert!(resumed.unwrap_err().is_transient());
            files.write(&table, "x", 3, b"le", true).await.unwrap();
            assert!(files.write(&table, "../other/x", 0, b"", true).await.is_err());
            assert!(!table.is_present().await.unwrap());

            files.write(&table, &version, 0, b"{}", true).await.unwrap();
            let again = files.write(&table, "x", 0, b"other", true).await;
            assert_eq!(again, Err(Error::Exists(entry.table.clone())));
            let keys = Vec::from_iter(table.list().await.unwrap().into_iter().map(|it| it.key));
            assert_eq!(keys, ["x", &version]);
            assert_eq!(table.read("x", 0..5).await.unwrap().unwrap(), "whole");
            assert_eq!(table.read("data/lost", 0..2).await, Ok(None));
        }));
    }
}
