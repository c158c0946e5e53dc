//! The compacted topic that names the tables of the built-in catalog.
//!
//! A table's record has its location as the key, and is never rewritten. Of several records with one
//! table name the oldest counts, which compaction cannot change.
//!
//! The topic's ID is also the identity of the cluster: a restored or mirrored topic has another one,
//! even in a cluster with the same cluster ID.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{Cluster, ErrorCode, StateTopic, Str, check};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use system_topics::ICEBERG_CATALOG;

use crate::{Call, Error, TableName};

const TIMEOUT: Duration = Duration::from_secs(20);
const REPLICATION_FACTOR: i16 = 3;
/// Followed by a table's location.
const TABLE_KEY: &str = "table/";
const SECRET_KEY: &str = "token-key";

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
    /// What the servers of all nodes seal their tokens with.
    pub(crate) secret: Option<Bytes>,
    /// The cluster's identity, the leader epoch and the end offset at which they were read.
    position: (String, i32, i64),
}

impl Entries {
    pub(crate) fn find(&self, name: &TableName) -> Option<&Entry> {
        self.all.iter().find(|entry| entry.table == *name)
    }

    /// One entry for each name, sorted.
    pub(crate) fn tables(&self) -> Vec<&Entry> {
        let mut tables = Vec::from_iter(&self.all);
        tables.sort_by(|a, b| a.table.cmp(&b.table));
        tables.dedup_by(|a, b| a.table == b.table);
        tables
    }

    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()> {
        if key == SECRET_KEY.as_bytes() {
            self.secret = value.map(Bytes::copy_from_slice);
            return Some(());
        }
        let location = str::from_utf8(key).ok()?.strip_prefix(TABLE_KEY)?.to_owned();
        match value {
            Some(value) => self.all.push(Entry { location, ..serde_json::from_slice(value).ok()? }),
            None => self.all.retain(|entry| entry.location != location),
        }
        Some(())
    }
}

/// Reads on demand: there is no task, and no timer.
pub(crate) struct CatalogTopic {
    topic: StateTopic,
    /// Empty while the topic does not exist.
    identity: Mutex<String>,
    entries: tokio::sync::Mutex<Arc<Entries>>,
}

impl CatalogTopic {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        // A broker responds in order, so the long polls of other clients need other connections.
        let topic = StateTopic::new(&cluster.separate(), Str::from_static(ICEBERG_CATALOG));
        Self { topic, identity: Mutex::default(), entries: tokio::sync::Mutex::default() }
    }

    /// The identity of the cluster, as of the last call.
    pub(crate) fn identity(&self) -> String {
        self.identity.lock().clone()
    }

    /// Updates the identity. Returns the leader epoch, if the topic exists.
    pub(crate) fn identify(&self) -> Call<'_, Option<i32>> {
        Box::pin(within_timeout(async {
            let (cluster, names) = (self.topic.cluster(), std::slice::from_ref(self.topic.name()));
            let response = cluster.retrying(|| cluster.metadata(Some(names))).await?;
            let unknown = ErrorCode::UnknownTopicOrPartition.code();
            let Some(topic) = response.topics.first().filter(|it| it.error_code != unknown) else {
                self.identity.lock().clear();
                return Ok(None);
            };
            check(topic.error_code, None)?;
            let cluster_id = response.cluster_id.as_deref().unwrap_or_default();
            *self.identity.lock() = format!("{cluster_id}/{}", topic.topic_id);
            Ok(Some(topic.partitions.first().map_or(0, |it| it.leader_epoch)))
        }))
    }

    /// Creates the topic unless it exists, and returns the identity.
    pub(crate) async fn create(&self) -> Result<String, Error> {
        self.topic.ensure_compacted(REPLICATION_FACTOR).await?;
        within_timeout(async {
            // The broker learns of a new topic after the controller has responded.
            while self.identify().await?.is_none() {
                self.topic.cluster().env().sleep(Duration::from_millis(20)).await;
            }
            Ok(self.identity())
        })
        .await
    }

    /// Returns all records that were acknowledged before the call. Since only creating and dropping a
    /// table change the topic, each change replays it whole.
    pub(crate) fn read(&self) -> Call<'_, Arc<Entries>> {
        Box::pin(within_timeout(async {
            let Some(epoch) = self.identify().await? else { return Ok(Arc::default()) };
            let cluster = self.topic.cluster();
            let ends = cluster.retrying(|| self.topic.end_offsets(vec![0], false)).await?;
            let end = ends.get(&0).copied().unwrap_or_default();
            let position = (self.identity(), epoch, end);
            let mut known = self.entries.lock().await;
            if known.position != position {
                let mut entries = Entries { position, ..Entries::default() };
                let mut replay =
                    StateTopic::new(&cluster.separate(), self.topic.name().clone()).replay();
                while let Some(records) = replay.next(end).await? {
                    for record in records {
                        let key = record.key.as_deref().unwrap_or_default();
                        if entries.apply(key, record.value.as_deref()).is_none() {
                            tracing::warn!(
                                "ignoring the invalid record at offset {} of {ICEBERG_CATALOG}",
                                record.offset
                            );
                        }
                    }
                }
                *known = Arc::new(entries);
            }
            Ok(Arc::clone(&known))
        }))
    }

    pub(crate) async fn add(&self, entry: &Entry) -> Result<(), Error> {
        let value = serde_json::json!(entry).to_string();
        self.append(format!("{TABLE_KEY}{}", entry.location), Some(value.into())).await
    }

    pub(crate) async fn remove(&self, entry: &Entry) -> Result<(), Error> {
        self.append(format!("{TABLE_KEY}{}", entry.location), None).await
    }

    pub(crate) async fn add_secret(&self) -> Result<(), Error> {
        let mut secret = [0; 32];
        self.topic.cluster().env().random().fill(&mut secret);
        self.append(SECRET_KEY.to_owned(), Some(hex::encode(secret).into())).await
    }

    async fn append(&self, key: String, value: Option<Bytes>) -> Result<(), Error> {
        self.topic.append(key.into(), value, TIMEOUT).await?;
        Ok(())
    }
}

async fn within_timeout<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::time::timeout(TIMEOUT, work).await.unwrap_or_else(|_| {
        Err(Error::Unavailable(format!("cannot read topic {ICEBERG_CATALOG} within {TIMEOUT:?}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
