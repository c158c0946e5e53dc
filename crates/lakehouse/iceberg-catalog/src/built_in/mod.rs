//! The built-in catalog: a topic maps names to directories, and each directory has its commits.
//!
//! An entry does not change when its table does, so a backup's or a standby's copy is never stale.

mod directories;
pub(crate) mod files;
pub(crate) mod moving;
#[cfg(test)]
mod tests;
pub(crate) mod versions;

use client_core::Cluster;
use iceberg::Commit;

use self::directories::Directories;
use crate::catalog_topic::{CatalogTopic, Entry};
use crate::{Call, Catalog, CommitError, Error, NewTable, Source, Table, TableName, Warehouse};

pub struct BuiltInCatalog {
    topic: CatalogTopic,
    directories: Directories,
}

impl BuiltInCatalog {
    /// Sends no request yet.
    pub fn new(cluster: &Cluster, warehouse: Warehouse) -> Self {
        Self {
            topic: CatalogTopic::new(cluster),
            directories: Directories::new(cluster.env(), warehouse),
        }
    }

    async fn find(&self, name: &TableName) -> Result<Option<Entry>, Error> {
        Ok(self.topic.read().await?.find(name).cloned())
    }

    async fn remove(&self, entry: &Entry, purge: bool) -> Result<(), Error> {
        if purge {
            self.directories.purge(entry, &self.cluster()).await?;
        }
        self.topic.remove(entry).await
    }
}

impl Catalog for BuiltInCatalog {
    fn load<'a>(&'a self, name: &'a TableName) -> Call<'a, Option<Table>> {
        Box::pin(async move {
            let Some(entry) = self.find(name).await? else { return Ok(None) };
            Ok(Some(self.directories.load(&entry).await?.1))
        })
    }

    fn create<'a>(&'a self, name: &'a TableName, new: &'a NewTable) -> Call<'a, Table> {
        Box::pin(async move {
            let cluster = self.topic.create().await?;
            if self.find(name).await?.is_some() {
                return Err(Error::Exists(name.clone()));
            }
            let is_direct = |it: &Entry| self.directories.is_read_directly(it);
            let vends_keys = !self.topic.read().await?.all.iter().any(is_direct);
            let (entry, table) = self.directories.create(name, new, &cluster).await?;
            let entry = Entry { vends_keys, ..entry };
            self.topic.add(&entry).await?;
            if self.find(name).await?.is_some_and(|first| first.location != entry.location) {
                self.remove(&entry, true).await?;
                return Err(Error::Exists(name.clone()));
            }
            Ok(table)
        })
    }

    fn commit<'a>(
        &'a self,
        name: &'a TableName,
        commit: &'a Commit,
    ) -> Call<'a, Table, CommitError> {
        Box::pin(async move {
            let entry = self.find(name).await?.ok_or_else(|| CommitError::dropped(name))?;
            self.directories.commit(&entry, commit, &self.cluster()).await
        })
    }

    fn take_over<'a>(&'a self, name: &'a TableName, source: &'a Source) -> Call<'a, Table> {
        Box::pin(async move {
            let entry = self.find(name).await?.ok_or_else(|| CommitError::dropped(name))?;
            self.directories.take_over(&entry, source, &self.cluster()).await
        })
    }

    fn drop_table<'a>(&'a self, name: &'a TableName, purge: bool) -> Call<'a, bool> {
        Box::pin(async move {
            let entries = self.topic.read().await?;
            // The entry that counts goes last, so that no loser of a race takes its place.
            for entry in entries.all.iter().rev() {
                if entry.table == *name {
                    self.remove(entry, purge).await?;
                }
            }
            Ok(entries.find(name).is_some())
        })
    }

    fn replace<'a>(&'a self, name: &'a TableName, staged: &'a TableName) -> Call<'a, bool> {
        Box::pin(async move {
            let entries = self.topic.read().await?;
            if let Some(entry) = entries.find(staged).cloned() {
                let replaces = entries.find(name).map(|it| it.location.clone());
                self.topic.add(&Entry { table: name.clone(), replaces, ..entry }).await?;
            }
            let mut entries = self.topic.read().await?.all.clone();
            entries.retain(|it| it.table == *name);
            for entry in entries.iter().skip(1).rev() {
                self.remove(entry, true).await?;
            }
            Ok(true)
        })
    }

    fn cluster(&self) -> String {
        self.topic.identity()
    }

    fn list(&self) -> Call<'_, Vec<(TableName, String)>> {
        Box::pin(async move {
            let entries = self.topic.read().await?;
            Ok(entries.tables().iter().map(|it| (it.table.clone(), it.topic.clone())).collect())
        })
    }
}
