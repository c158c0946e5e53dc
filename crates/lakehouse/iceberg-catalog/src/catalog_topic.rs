//! The compacted topic that names the tables of the built-in catalog.
//!
//! A table's record has its location as the key, and is never rewritten. Of several records with one
//! table name the oldest counts, which compaction cannot change.
//!
//! The topic's ID is also the identity of the cluster: a restored or mirrored topic has another one,
//! even in a cluster with the same cluster ID.

use serde::{Deserialize, Serialize};
use sorting::SharedSort as _;

use crate::small_topic::{Contents, SmallTopic};
use crate::{Error, TableName};

/// Followed by a table's location.
const TABLE_KEY: &str = "table/";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) table: TableName,
    pub(crate) topic: String,
    #[serde(skip)]
    pub(crate) location: String,
}

/// The records of the topic.
#[derive(Default)]
pub(crate) struct Entries {
    /// The oldest first.
    pub(crate) all: Vec<Entry>,
}

impl Entries {
    pub(crate) fn find(&self, name: &TableName) -> Option<&Entry> {
        self.all.iter().find(|entry| entry.table == *name)
    }

    /// One entry for each name, sorted.
    pub(crate) fn tables(&self) -> Vec<&Entry> {
        let mut tables = Vec::from_iter(&self.all);
        tables.shared_sort_by(|a, b| a.table.cmp(&b.table));
        tables.dedup_by(|a, b| a.table == b.table);
        tables
    }
}

impl Contents for Entries {
    const TOPIC: &'static str = system_topics::ICEBERG_CATALOG;

    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()> {
        let location = str::from_utf8(key).ok()?.strip_prefix(TABLE_KEY)?.to_owned();
        match value {
            Some(value) => self.all.push(Entry { location, ..serde_json::from_slice(value).ok()? }),
            None => self.all.retain(|entry| entry.location != location),
        }
        Some(())
    }
}

pub(crate) type CatalogTopic = SmallTopic<Entries>;

impl CatalogTopic {
    pub(crate) async fn add(&self, entry: &Entry) -> Result<(), Error> {
        let value = serde_json::json!(entry).to_string();
        self.append(format!("{TABLE_KEY}{}", entry.location), Some(value.into())).await
    }

    pub(crate) async fn remove(&self, entry: &Entry) -> Result<(), Error> {
        self.append(format!("{TABLE_KEY}{}", entry.location), None).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::built_in::versions::Version;

    #[test]
    fn the_oldest_record_of_a_name_counts() {
        let value = br#"{"table": {"namespace": "kafka", "name": "t"}, "topic": "t"}"#;
        let mut entries = Entries::default();
        for key in [b"table/b", b"table/a", b"table/c"] {
            entries.apply(key, Some(value)).unwrap();
        }
        entries.apply(b"table/a", None).unwrap();
        assert_eq!(entries.apply(b"table/b", Some(b"{")), None);
        assert_eq!(entries.find(&TableName::new("kafka", "t")).unwrap().location, "b");
        assert_eq!(Vec::from_iter(entries.tables().iter().map(|it| &it.location)), ["b"]);
    }

    #[test]
    fn the_catalog_of_format_13_is_read() {
        let mut entries = Entries::default();
        let entry = r#"{"table":{"namespace":"kafka","name":"t"},"topic":"t"}"#;
        entries.apply(b"table/s3://ottla/t", Some(entry.as_bytes())).unwrap();
        assert_eq!(entries.find(&TableName::new("kafka", "t")).unwrap().location, "s3://ottla/t");
        let version =
            r#"{"metadata_location":"s3://ottla/t/m","source":{"topic":"t","topic_id":"a"}}"#;
        let read: Version = serde_json::from_str(version).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), version);
    }
}
