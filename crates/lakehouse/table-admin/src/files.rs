//! Copies the files of the built-in catalog's tables out of a broker and into one, for backups and
//! restores. A table is known by its location, and a file by its key below that.

use std::ops::Range;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client_core::{Cluster, Error};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use wire::{Bytes, ErrorCode};

use crate::Command;
use crate::client::{encode, reply, unsupported};

/// The most of a file that one request reads or writes.
pub const PIECE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FileCommand {
    /// The reply is a [`WarehouseSite`].
    Locate,
    /// The reply has a [`StoredTable`] for each table that was created in a directory.
    Tables,
    /// The reply has a table's [`TableFile`]s. The last is its current version, if it has one.
    List { location: String },
    /// The reply is a [`Piece`], or null if the file was deleted.
    Read { location: String, key: String, range: Range<u64> },
    /// Adds to a file of a table that has no version. The file exists after its last piece.
    Write { location: String, key: String, position: u64, piece: Piece, is_last: bool },
}

/// Where a cluster keeps its tables.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WarehouseSite {
    /// The broker that takes the other commands.
    pub broker: i32,
    /// Whether the warehouse is in that broker's data directory.
    pub is_default: bool,
    pub has_catalog: bool,
}

/// An entry of the built-in catalog.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredTable {
    /// `NAMESPACE.TABLE`.
    pub name: String,
    pub topic: String,
    pub location: String,
    /// False if the warehouse has no version of it.
    pub is_present: bool,
    /// Whether its topic is encrypted at rest, which its files are not.
    pub has_encrypted_topic: bool,
    /// Partitions with the offsets up to which it has their records, if the topic is written to it.
    pub offsets: Vec<(i32, i64)>,
}

/// No file is changed after it was written, so equal values mean equal contents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableFile {
    pub key: String,
    pub size: u64,
    pub modified_ms: i64,
}

/// A part of a file. It is Base64 in JSON.
#[derive(Debug)]
pub struct Piece(pub Bytes);

impl Serialize for Piece {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(bytes) = self;
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }
}

impl<'de> Deserialize<'de> for Piece {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = BASE64_STANDARD.decode(String::deserialize(deserializer)?);
        bytes.map(|bytes| Self(bytes.into())).map_err(serde::de::Error::custom)
    }
}

/// Sends [`FileCommand`]s to the broker that has the warehouse. Its methods fail if that broker
/// refuses, or does not respond.
pub struct WarehouseClient {
    cluster: Cluster,
    pub site: WarehouseSite,
}

impl WarehouseClient {
    /// Returns `None` if the broker is Apache Kafka, or a release without these commands.
    pub async fn locate(cluster: &Cluster) -> Result<Option<Self>, Error> {
        let response = match cluster.call(&encode(&Command::Files(FileCommand::Locate))).await {
            // An old release of Apache Kafka lacks the request that carries the command.
            Err(error) if !error.may_pass() => return Ok(None),
            response => response?,
        };
        match reply(&response) {
            Err(Error::Refused {
                code: ErrorCode::InvalidRequest | ErrorCode::UnsupportedVersion,
                ..
            }) => Ok(None),
            // No other request waits behind a piece.
            site => Ok(site?.map(|site| Self { cluster: cluster.separate(), site })),
        }
    }

    pub async fn tables(&self) -> Result<Vec<StoredTable>, Error> {
        self.call(FileCommand::Tables).await
    }

    pub async fn list(&self, location: &str) -> Result<Vec<TableFile>, Error> {
        self.call(FileCommand::List { location: location.to_owned() }).await
    }

    /// Returns `None` if the file was deleted.
    pub async fn read(
        &self,
        location: &str,
        key: &str,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, Error> {
        let read = FileCommand::Read { location: location.to_owned(), key: key.to_owned(), range };
        Ok(self.call::<Option<Piece>>(read).await?.map(|Piece(bytes)| bytes))
    }

    /// Writes the part of `file` that begins at `position`. A broker takes one file at a time.
    pub async fn write(
        &self,
        location: &str,
        file: &TableFile,
        position: u64,
        bytes: Bytes,
    ) -> Result<(), Error> {
        let write = FileCommand::Write {
            location: location.to_owned(),
            key: file.key.clone(),
            position,
            is_last: position + bytes.len() as u64 == file.size,
            piece: Piece(bytes),
        };
        self.call(write).await
    }

    async fn call<T: DeserializeOwned>(&self, command: FileCommand) -> Result<T, Error> {
        let request = encode(&Command::Files(command));
        let response = self.cluster.broker(self.site.broker).await?.call(&request).await?;
        reply(&response)?.ok_or_else(unsupported)
    }
}
