//! The names of a table's files: `ottla-TABLE-MILLIS-RANDOM`, where `TABLE` is the start of the
//! table's UUID. A name alone thus tells whether Ottla wrote a file for this table, and when.

use crate::TableMetadata;

/// Decides the directory and the extension of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Data,
    Deletes,
    Manifest,
    ManifestList,
    Metadata,
}

/// Formats random bits as a UUID of version 4.
pub fn uuid(random: u128) -> String {
    let bits = (random & !((0xF << 76) | (3 << 62))) | (4 << 76) | (2 << 62);
    let hex = format!("{bits:032x}");
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

pub(crate) fn file_name(location: &str) -> &str {
    location.rsplit('/').next().unwrap_or(location)
}

/// Splits the name of a metadata file into its version and the rest.
pub(crate) fn split_version(location: &str) -> Option<(u64, &str)> {
    let (version, rest) = file_name(location).split_once('-')?;
    Some((version.parse().ok()?, rest))
}

impl TableMetadata {
    /// Returns the location for a new file. A metadata file is named by the metadata that it holds.
    pub fn new_location(&self, kind: FileKind, now_ms: i64, random: u64) -> String {
        let root = self.location.trim_end_matches('/');
        let name = format!("ottla-{}-{now_ms}-{random:016x}", self.short_uuid());
        match kind {
            FileKind::Data => format!("{root}/data/{name}.parquet"),
            FileKind::Deletes => format!("{root}/data/{name}-deletes.parquet"),
            FileKind::Manifest => format!("{root}/metadata/{name}-manifest.avro"),
            FileKind::ManifestList => format!("{root}/metadata/{name}-snapshot.avro"),
            FileKind::Metadata => {
                format!("{root}/metadata/{:05}-{name}.metadata.json", self.version())
            }
        }
    }

    /// The number of metadata files before this one.
    pub fn version(&self) -> u64 {
        let previous = self.metadata_log.last().and_then(|it| split_version(&it.metadata_file));
        previous.map_or(0, |(version, _)| version.saturating_add(1))
    }

    /// Returns when a file was named by [`Self::new_location`]; `None` for any other file.
    pub fn created_ms(&self, location: &str) -> Option<i64> {
        let name = split_version(location).map_or_else(|| file_name(location), |(_, rest)| rest);
        let rest = name.strip_prefix("ottla-")?.strip_prefix(self.short_uuid())?;
        rest.strip_prefix('-')?.split_once('-')?.0.parse().ok()
    }

    fn short_uuid(&self) -> &str {
        self.table_uuid.get(..8).unwrap_or(&self.table_uuid)
    }
}
