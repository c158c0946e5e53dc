//! The share coordinator of this broker.

use std::sync::{Arc, Weak};

use config::ServerConfig;
use coordination::{Coordinator, Origin};
use coordinator::Call;
use env::Env;
use metadata::{Image, Update};
use requests::{Operation, Resource};
use share::ShareKey;
use share::coordinator::{Effect, Error, Pruned, SHARE_TOPIC, Shard, TopicsDeleted};
use wire::{ErrorCode, Str, Uuid};

use crate::coordinators;
use crate::error_map;
use crate::request::Request;
use crate::state::Broker;

pub(crate) fn coordinator(
    env: &Env,
    config: &ServerConfig,
    broker: Weak<Broker>,
) -> Coordinator<Shard> {
    let share = &config.share;
    let settings = coordinators::settings(
        share.write_timeout_ms,
        share.append_linger_ms,
        share.load_buffer_size,
        share.state_topic_compression_codec,
    );
    let of_shards = share::coordinator::Settings {
        updates_per_snapshot: u32::try_from(share.snapshot_update_records_per_snapshot)
            .unwrap_or(0),
        prune_interval_ms: share.state_topic_prune_interval_ms.into(),
        cold_snapshot_interval_ms: share.cold_partition_snapshot_interval_ms.into(),
    };
    let partitions = share.state_topic_num_partitions;
    let perform = move |origin: Origin, effect| {
        // The broker may already have been dropped during shutdown.
        if let Some(broker) = broker.upgrade() {
            let performing = Arc::clone(&broker);
            let Effect::DeleteRecords { before_offset } = effect;
            let work = async move { performing.prune(origin.partition, before_offset).await };
            drop(broker.env.spawn("prune share states", work));
        }
    };
    Coordinator::new(env.clone(), settings, of_shards, partitions, perform)
}

/// Parses the key that FindCoordinator uses for share partitions: `group:topicId:partition`. The
/// group may have colons in it.
pub(crate) fn state_key(key: &str) -> Option<ShareKey> {
    let (rest, partition) = key.rsplit_once(':')?;
    let (group_id, topic_id) = rest.rsplit_once(':')?;
    let topic_id: Uuid = topic_id.trim().parse().ok()?;
    let partition = partition.trim().parse().ok()?;
    let group_id = Str::copy_from(group_id.trim());
    (!group_id.is_empty()).then_some(ShareKey { group_id, topic_id, partition })
}

/// A topic in the trash has states: their group may be deleted, and other brokers may already show it
/// as restored.
fn exists(image: &Image, key: &ShareKey) -> bool {
    let topic = image.topics.by_id(key.topic_id);
    topic.is_some_and(|topic| topic.partition(key.partition).is_some())
        || image.trash.contains(key.topic_id)
}

impl Broker {
    /// Whether a share partition's topic partition exists.
    pub(crate) fn exists(&self, key: &ShareKey) -> bool {
        exists(&self.image(), key)
    }

    /// Deletes a shard's records below `before_offset`, and notifies the shard.
    async fn prune(&self, partition: i32, before_offset: i64) {
        let Ok(replica) = self.replicas.get(SHARE_TOPIC, partition) else { return };
        let asked = vec![(replica, before_offset)];
        let deleted = replication::delete_records(&self.env, asked).await;
        match deleted.into_iter().next() {
            Some(Ok(_)) => {
                let pruned = Pruned { before_offset };
                // If the shard has moved, it repeats the request after loading.
                let _ = self.share_states.call_shard(partition, pruned).await;
            }
            Some(Err(error)) => {
                tracing::warn!("cannot prune {SHARE_TOPIC}-{partition}: {error}");
            }
            None => {}
        }
    }

    /// Applies a metadata update after the replicas have. Removes the state of erased topics.
    pub fn follow_share_states(&self, update: &Update) {
        self.follow_topic(&self.share_states, update);
        let topic_ids: Vec<_> = update.erased_topics().iter().map(|it| it.0).collect();
        if !topic_ids.is_empty() {
            self.share_states.tell_all(&TopicsDeleted { topic_ids });
        }
    }
}

/// The error code and message of a failed share state request.
pub(crate) type StateRefusal = (ErrorCode, Str);

/// Requests about the states of one group's share partitions.
pub(crate) struct StateCall<'a> {
    pub(crate) request: &'a Request,
    pub(crate) group_id: &'a Str,
    /// The verb in messages, such as `read`.
    pub(crate) verb: &'static str,
}

impl StateCall<'_> {
    /// The key of a share partition, and whether the cluster has the partition.
    pub(crate) fn key(&self, topic_id: Uuid, partition: i32) -> (ShareKey, bool) {
        let key = ShareKey { group_id: self.group_id.clone(), topic_id, partition };
        let exists = exists(&self.request.image, &key);
        (key, exists)
    }

    /// Calls the coordinator for all partitions concurrently, and returns the results in request
    /// order. An empty group ID or a topic without partitions yields no calls and no results.
    pub(crate) async fn ask_topics<P, C, A, R>(
        &self,
        topics: Vec<(Uuid, Vec<P>)>,
        index: impl Fn(&P) -> i32,
        call: impl Fn(ShareKey, bool, P) -> C,
        result: impl Fn(i32, Result<A, StateRefusal>) -> R,
    ) -> Vec<(Uuid, Vec<R>)>
    where
        C: Call<Shard = Shard, Answer = Result<A, Error>>,
        A: Send + 'static,
    {
        let is_empty = topics.iter().any(|(_, partitions)| partitions.is_empty());
        if is_empty || self.group_id.trim().is_empty() {
            return Vec::new();
        }
        if !self.request.may(Operation::ClusterAction, Resource::Cluster) {
            let error = ErrorCode::ClusterAuthorizationFailed;
            let denied = |it: P| result(index(&it), Err((error, Str::from(error.text()))));
            let topics = topics.into_iter();
            return topics.map(|(id, its)| (id, its.into_iter().map(denied).collect())).collect();
        }
        let mut asked = Vec::with_capacity(topics.len());
        for (topic_id, partitions) in topics {
            let ask = |partition: P| {
                let index = index(&partition);
                let (key, exists) = self.key(topic_id, index);
                (index, self.ask(&key, call(key.clone(), exists, partition)))
            };
            asked.push((topic_id, partitions.into_iter().map(ask).collect::<Vec<_>>()));
        }
        let mut results = Vec::with_capacity(asked.len());
        for (topic_id, asked) in asked {
            let mut partitions = Vec::with_capacity(asked.len());
            for (index, answer) in asked {
                partitions.push(result(index, answer.await));
            }
            results.push((topic_id, partitions));
        }
        results
    }

    /// Calls the local share coordinator. The call is queued before this returns.
    pub(crate) fn ask<C, A>(
        &self,
        key: &ShareKey,
        call: C,
    ) -> impl Future<Output = Result<A, StateRefusal>> + Send + use<C, A>
    where
        C: Call<Shard = Shard, Answer = Result<A, Error>>,
        A: Send + 'static,
    {
        let answer = self.request.broker.share_states.call(&key.coordinator_key(), call);
        let verb = self.verb;
        async move {
            match answer.await {
                Ok(Ok(answer)) => Ok(answer),
                Ok(Err(error)) => Err(refused(error)),
                Err(error) => {
                    let code = error_map::coordination(error);
                    let text = format!("Unable to {verb} share group state: {}", code.text());
                    Err((code, Str::from(text)))
                }
            }
        }
    }
}

/// The code and the message for an error of the coordinator.
pub(super) fn refused(error: Error) -> StateRefusal {
    let code = error_map::share_state(error);
    let text = match code {
        ErrorCode::InvalidRequest => error.to_string(),
        _ => code.text().to_owned(),
    };
    (code, Str::from(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_name_group_topic_and_partition() {
        let id = "AAAAAAAAAAAAAAAAAAAAAg";
        for (key, group) in [
            (format!("g:{id}:3"), Some("g")),
            (format!("a:b:{id}:3"), Some("a:b")),
            (format!(":{id}:3"), None),
            (format!("g:{id}:x"), None),
            (format!("g:{id}"), None),
            ("g:not an id:3".to_owned(), None),
            (String::new(), None),
        ] {
            let read = state_key(&key);
            assert_eq!(read.as_ref().map(|key| &*key.group_id), group, "{key}");
            if let Some(read) = read {
                assert_eq!(read.coordinator_key(), key);
            }
        }
    }
}
