//! A topic by name and ID, and the requests about it.

use std::slice::from_ref;
use std::time::Duration;

use client_core::{Admin, ConfigEntry, Error as ClientError, TOPIC_RESOURCE, check};
use futures_util::future::join_all;
use wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wire::messages::{CreateTopicsRequest, DescribeClusterRequest, DescribeClusterResponse};
use wire::topic_change::{Action, CONFIG, LastBatches, Replace, Request, Status, TopicMark, tag};
use wire::{Bytes, ErrorCode, Str, Uuid};

use crate::Error;

/// Long enough for the election of a controller, and for a broker to be fenced.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(200);
const REQUEST_TIMEOUT_MS: i32 = 30_000;

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub(crate) name: Str,
    pub(crate) id: Uuid,
    /// The leader of each partition; -1 if it has none.
    pub(crate) leaders: Vec<i32>,
    pub(crate) replication_factor: usize,
}

/// What a broker adds to a topic's [`Status`].
#[derive(Clone, Copy)]
pub(crate) enum Detail {
    None,
    /// Of this many partitions.
    LastBatches {
        partitions: usize,
    },
    HiddenGroups,
    Producers,
}

/// The settings in effect.
pub(crate) struct Settings(Vec<ConfigEntry>);

impl Settings {
    pub(crate) fn text(&self, key: &str) -> &str {
        let entry = self.0.iter().find(|it| it.name.as_str() == key);
        entry.and_then(|it| it.value.as_deref()).unwrap_or_default().trim()
    }

    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        self.text(key).parse().ok()
    }
}

impl Topic {
    pub(crate) async fn find(admin: &Admin, name: &Str) -> Result<Option<Self>, Error> {
        let cluster = admin.cluster();
        let mut snapshot = cluster.retrying(|| cluster.snapshot(Some(from_ref(name)))).await?;
        if let Some((_, error)) = snapshot.errors.pop_first() {
            return Err(error.into());
        }
        Ok(snapshot.topics.get(name).map(|found| Self {
            name: name.clone(),
            id: found.id,
            leaders: found.partitions.iter().map(|it| it.leader_id).collect(),
            replication_factor: found.partitions.first().map_or(1, |it| it.replica_nodes.len()),
        }))
    }

    pub(crate) async fn get(admin: &Admin, name: &Str) -> Result<Self, Error> {
        Self::find(admin, name).await?.ok_or_else(|| Error::UnknownTopic(name.to_string()))
    }

    /// Waits for a topic that has just got this name, since a broker may not know yet.
    pub(crate) async fn expect(admin: &Admin, name: &Str, id: Uuid) -> Result<Self, Error> {
        let env = admin.cluster().env();
        let deadline = env.now() + RETRY_TIMEOUT;
        while env.now() < deadline {
            if let Some(topic) = Self::find(admin, name).await?.filter(|it| it.id == id) {
                return Ok(topic);
            }
            env.sleep(RETRY_BACKOFF).await;
        }
        Err(Error::UnknownTopic(name.to_string()))
    }

    pub(crate) fn count(&self) -> usize {
        self.leaders.len()
    }

    pub(crate) fn partitions(&self) -> Vec<(Str, i32)> {
        (0..self.count() as i32).map(|index| (self.name.clone(), index)).collect()
    }

    pub(crate) fn copy_name(&self) -> Str {
        copy_name(&self.name)
    }

    /// Looks up a timestamp or a value of `wire::offset_spec`, by partition index. The end of a
    /// partition is its last stable offset.
    pub(crate) async fn offsets(&self, admin: &Admin, spec: i64) -> Result<Vec<i64>, Error> {
        let lookup = || async move {
            let found = admin.offsets(self.partitions(), spec, true).await?;
            found.into_values().collect::<Result<Vec<i64>, ClientError>>()
        };
        let offsets = admin.cluster().retrying(lookup).await?;
        if offsets.len() != self.count() {
            return Err(Error::Unsettled(format!("cannot read the offsets of {}", self.name)));
        }
        Ok(offsets)
    }

    pub(crate) async fn settings(&self, admin: &Admin) -> Result<Settings, Error> {
        Ok(Settings(admin.describe_config_synonyms(TOPIC_RESOURCE, &self.name).await?))
    }

    fn status_request(&self, detail: Detail) -> DescribeClusterRequest {
        let mut request = DescribeClusterRequest::default();
        let mut value = self.id.0.to_vec();
        match detail {
            Detail::None => {}
            Detail::LastBatches { partitions } => value.extend((partitions as u32).to_be_bytes()),
            Detail::HiddenGroups => value.extend([0, 0, 0, 0, 1]),
            Detail::Producers => value.extend([0, 0, 0, 0, 2]),
        }
        request.unknown_tagged_fields.push(tag::STATUS, Bytes::from(value));
        request
    }

    pub(crate) async fn mark(&self, admin: &Admin) -> Result<TopicMark, Error> {
        let request = self.status_request(Detail::None);
        let cluster = admin.cluster();
        let response = cluster.retrying(|| cluster.call(&request)).await?;
        Ok(status_in(&response)?.mark)
    }

    pub(crate) async fn status_at(
        &self,
        admin: &Admin,
        broker: i32,
        detail: Detail,
    ) -> Result<Status, Error> {
        let connection = admin.cluster().broker(broker).await?;
        status_in(&connection.call(&self.status_request(detail)).await?)
    }

    /// The status at each broker. Fails unless all respond.
    pub(crate) async fn statuses(
        &self,
        admin: &Admin,
        detail: Detail,
    ) -> Result<Vec<Status>, Error> {
        let brokers = admin.cluster().metadata(Some(&[])).await?.brokers;
        let statuses = brokers.iter().map(|it| self.status_at(admin, it.node_id, detail));
        join_all(statuses).await.into_iter().collect()
    }

    /// Has the controller take a step. Every step may be repeated.
    pub(crate) async fn change(
        &self,
        admin: &Admin,
        name: &Str,
        action: Action,
    ) -> Result<(), Error> {
        self.send(admin, name, Request { topic_id: self.id, action }.to_string(), false).await
    }

    /// Gives the topic's name to the topic `name`.
    pub(crate) async fn replace(
        &self,
        admin: &Admin,
        name: &Str,
        replace: Replace,
        last_batches: &LastBatches,
    ) -> Result<(), Error> {
        let request = Request { topic_id: self.id, action: Action::Replace(replace) };
        self.send(admin, name, format!("{request} {last_batches}"), false).await
    }

    pub(crate) async fn validate(
        &self,
        admin: &Admin,
        name: &Str,
        action: Action,
    ) -> Result<(), Error> {
        self.send(admin, name, Request { topic_id: self.id, action }.to_string(), true).await
    }

    async fn send(
        &self,
        admin: &Admin,
        name: &Str,
        step: String,
        validate_only: bool,
    ) -> Result<(), Error> {
        let value = Some(Str::from(step));
        let config =
            CreatableTopicConfig { name: Str::from_static(CONFIG), value, ..Default::default() };
        let topic = CreatableTopic {
            name: name.clone(),
            num_partitions: -1,
            replication_factor: -1,
            configs: vec![config],
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest {
            topics: vec![topic],
            timeout_ms: REQUEST_TIMEOUT_MS,
            validate_only,
            ..CreateTopicsRequest::default()
        };
        let env = admin.cluster().env();
        let deadline = env.now() + RETRY_TIMEOUT;
        let response = loop {
            match admin.cluster().call(&request).await {
                Err(error) if error.may_pass() && env.now() < deadline => {
                    env.sleep(RETRY_BACKOFF).await
                }
                response => break response?,
            }
        };
        let mut results = response.topics.iter();
        match results.try_for_each(|it| check(it.error_code, it.error_message.as_deref())) {
            Ok(()) => Ok(()),
            Err(ClientError::Refused { code: ErrorCode::UnknownTopicId, .. }) => {
                Err(Error::UnknownTopic(self.name.to_string()))
            }
            Err(ClientError::Refused { message, .. }) if message.contains(CONFIG) => {
                Err(unsupported())
            }
            Err(error) if error.is_retriable() => Err(Error::Unsettled(error.to_string())),
            Err(error) => Err(Error::Rejected(error.to_string())),
        }
    }
}

/// Repeats an attempt while brokers or coordinators are failing over.
pub(crate) async fn until_settled<T, F>(admin: &Admin, attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let env = admin.cluster().env();
    let deadline = env.now() + RETRY_TIMEOUT;
    loop {
        match attempt().await {
            Err(error) if error.may_pass() && env.now() < deadline => {}
            result => return result,
        }
        env.sleep(RETRY_BACKOFF).await;
    }
}

/// The name of a topic's copy, and of the group with its progress.
pub(crate) fn copy_name(name: &str) -> Str {
    Str::from([name, system_topics::appending::NEW].concat())
}

fn status_in(response: &DescribeClusterResponse) -> Result<Status, Error> {
    check(response.error_code, response.error_message.as_deref())?;
    let mut fields = response.unknown_tagged_fields.as_slice().iter();
    let (_, text) = fields.find(|it| it.0 == tag::STATUS).ok_or_else(unsupported)?;
    Ok(Status::parse(&String::from_utf8_lossy(text)))
}

fn unsupported() -> Error {
    let text = "a node runs Apache Kafka or an older Ottla, which cannot rename or repartition a \
                topic; upgrade all nodes first";
    Error::Rejected(text.to_owned())
}
