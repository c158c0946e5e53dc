//! A compacted topic that rarely changes. It is read on demand: there is no task, and no timer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, Cluster, ConfigChange, ErrorCode, StateTopic, Str, TOPIC_RESOURCE, check,
};
use parking_lot::Mutex;

use crate::{Call, Error};

const TIMEOUT: Duration = Duration::from_secs(20);
const REPLICATION_FACTOR: i16 = 3;

/// The state that a topic's records add up to.
pub(crate) trait Contents: Default + Send + Sync + 'static {
    const TOPIC: &'static str;

    /// Returns `None` if the record is not valid.
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Option<()>;
}

/// The identity, the leader epoch and the end offset.
type Position = (String, i32, i64);

pub(crate) struct SmallTopic<T> {
    topic: StateTopic,
    /// Empty while the topic does not exist.
    identity: Mutex<String>,
    known: tokio::sync::Mutex<(Position, Arc<T>)>,
}

impl<T: Contents> SmallTopic<T> {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        // A broker responds in order, so the long polls of other clients need other connections.
        let topic = StateTopic::new(&cluster.separate(), Str::from_static(T::TOPIC));
        Self { topic, identity: Mutex::default(), known: tokio::sync::Mutex::default() }
    }

    /// The IDs of the cluster and the topic, as of the last call.
    pub(crate) fn identity(&self) -> String {
        self.identity.lock().clone()
    }

    /// Updates the identity. Returns the leader epoch, if the topic exists.
    pub(crate) fn identify(&self) -> Call<'_, Option<i32>> {
        Box::pin(self.within_timeout(async {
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
        if !self.topic.ensure_compacted(REPLICATION_FACTOR).await? {
            // A client's metadata request may have created it, with the default retention.
            let policy = (Str::from("cleanup.policy"), ConfigChange::Set(Str::from("compact")));
            let admin = Admin::new(self.topic.cluster());
            admin.alter_configs(TOPIC_RESOURCE, self.topic.name(), vec![policy]).await?;
        }
        self.within_timeout(async {
            // The broker learns of a new topic after the controller has responded.
            while self.identify().await?.is_none() {
                self.topic.cluster().env().sleep(Duration::from_millis(20)).await;
            }
            Ok(self.identity())
        })
        .await
    }

    /// Returns all that was acknowledged before the call. After a change, the topic is replayed whole.
    pub(crate) fn read(&self) -> Call<'_, Arc<T>> {
        Box::pin(self.within_timeout(async {
            let Some(epoch) = self.identify().await? else { return Ok(Arc::default()) };
            let cluster = self.topic.cluster();
            let ends = cluster.retrying(|| self.topic.end_offsets(vec![0], false)).await?;
            let end = ends.get(&0).copied().unwrap_or_default();
            let position = (self.identity(), epoch, end);
            let mut known = self.known.lock().await;
            if known.0 != position {
                *known = (position, Arc::new(self.replay(end).await?));
            }
            Ok(Arc::clone(&known.1))
        }))
    }

    async fn replay(&self, end: i64) -> Result<T, Error> {
        let (mut contents, name) = (T::default(), self.topic.name());
        let mut replay = StateTopic::new(&self.topic.cluster().separate(), name.clone()).replay();
        while let Some(records) = replay.next(end).await? {
            for record in records {
                let key = record.key.as_deref().unwrap_or_default();
                if contents.apply(key, record.value.as_deref()).is_none() {
                    let offset = record.offset;
                    tracing::warn!("ignoring the invalid record at offset {offset} of {name}");
                }
            }
        }
        Ok(contents)
    }

    pub(crate) async fn append(&self, key: String, value: Option<Bytes>) -> Result<(), Error> {
        self.topic.append(key.into(), value, TIMEOUT).await?;
        Ok(())
    }

    async fn within_timeout<R>(
        &self,
        work: impl Future<Output = Result<R, Error>>,
    ) -> Result<R, Error> {
        tokio::time::timeout(TIMEOUT, work).await.unwrap_or_else(|_| {
            let name = self.topic.name();
            Err(Error::Unavailable(format!("cannot read topic {name} within {TIMEOUT:?}")))
        })
    }
}
