//! The numbered files `versions/N` of a table's directory. The highest names the current metadata.
//!
//! A commit creates the next file with a conditional write. So the store decides between two nodes,
//! and also between two clusters, which share no topic and no transaction coordinator.

use futures_util::future::try_join_all;
use object_storage::{ErrorKind, Store};
use serde::{Deserialize, Serialize};

use crate::purge::CONCURRENT_DELETES;
use crate::{CommitError, Error, Source, Table, Warehouse};

pub(super) const DIRECTORY: &str = "versions";
/// Version N is deleted only after version N + `KEPT` was created.
pub(super) const KEPT: u64 = 4;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Version {
    /// `None` while the table's files are being deleted.
    pub(crate) metadata_location: Option<String>,
    /// As in the metadata, so that authorizing a reader parses none.
    pub(crate) source: Source,
}

impl Version {
    pub(super) fn of(table: &Table) -> Self {
        Self {
            metadata_location: Some(table.metadata_location.clone()),
            source: table.source().unwrap_or_default(),
        }
    }
}

pub(crate) struct Versions {
    /// The table's directory.
    store: Store,
}

pub(super) fn key(number: u64) -> String {
    format!("{DIRECTORY}/{number:020}")
}

impl Versions {
    pub(crate) fn at(warehouse: &Warehouse, location: &str) -> Result<Self, Error> {
        let (store, directory) = warehouse.resolve(location)?;
        Ok(Self { store: store.child(&directory) })
    }

    /// In ascending order.
    pub(super) async fn numbers(&self) -> Result<Vec<u64>, object_storage::Error> {
        let files = self.store.child(DIRECTORY).list("").await?;
        Ok(files.iter().filter_map(|file| file.key.parse().ok()).collect())
    }

    /// Returns `None` if the directory is gone.
    pub(crate) async fn newest(&self) -> Result<Option<(u64, Version)>, Error> {
        let Some(number) = self.numbers().await?.pop() else { return Ok(None) };
        let bytes = match self.store.get(&key(number)).await {
            // Later commits have deleted it.
            Err(error) if error.is_not_found() => return Err(Error::Unavailable(error.message)),
            bytes => bytes?,
        };
        let corrupt =
            |error| Error::Rejected(format!("{}/{} is corrupt: {error}", self.store, key(number)));
        Ok(Some((number, serde_json::from_slice(&bytes).map_err(corrupt)?)))
    }

    /// Some servers with S3's API ignore the condition of a write.
    pub(super) async fn check_conditional_writes(&self) -> Result<(), Error> {
        let probe = format!("{DIRECTORY}/probe");
        self.store.put(&probe, "first".into()).await?;
        let second = self.store.create(&probe, "second".into()).await;
        self.store.delete(&probe).await?;
        match second {
            Err(error) if error.kind == ErrorKind::AlreadyExists => Ok(()),
            Err(error) => Err(error.into()),
            Ok(()) => Err(Error::Rejected(
                "the warehouse ignores conditional writes (If-None-Match), which the built-in catalog \
                 needs; use another store, or set iceberg.catalog.uri".to_owned(),
            )),
        }
    }

    /// Commits a version, unless another writer has used its number.
    pub(super) async fn append(&self, number: u64, version: &Version) -> Result<(), CommitError> {
        let failed = |error: object_storage::Error| match error.kind {
            ErrorKind::AlreadyExists => {
                CommitError::Conflict("another writer has committed first".to_owned())
            }
            // Whatever the last attempt says, an earlier one may have arrived.
            _ => CommitError::Unknown(error.message),
        };
        let body = serde_json::json!(version).to_string();
        self.store.create(&key(number), body.into()).await.map_err(failed)?;
        // A writer that was paused may have created a number that was used and deleted meanwhile.
        let numbers = self.numbers().await.map_err(failed)?;
        let follows = number == 0 || numbers.contains(&(number - 1));
        if !follows || numbers.last().is_some_and(|last| last.saturating_sub(number) >= KEPT) {
            return Err(CommitError::Unknown("another writer has overtaken the commit".to_owned()));
        }
        for old in numbers.into_iter().filter(|old| number.saturating_sub(*old) >= KEPT) {
            // The next commit tries again.
            _ = self.store.clone().with_attempts(1).delete(&key(old)).await;
        }
        Ok(())
    }

    /// Deletes the table's directory. The newest version goes last, so that a second call can finish.
    pub(super) async fn delete_all(&self) -> Result<(), Error> {
        let (versions, files): (Vec<_>, Vec<_>) =
            self.store.list("").await?.into_iter().partition(|it| it.key.starts_with(DIRECTORY));
        for some in files.chunks(CONCURRENT_DELETES).chain(versions.chunks(1)) {
            let deletes: Vec<_> = some.iter().map(|file| self.store.delete(&file.key)).collect();
            try_join_all(deletes).await?;
        }
        Ok(self.store.remove_empty_directories().await?)
    }
}
