//! Fetches what planning needs to know about topics and schemas, with the user's permissions.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, TOPIC_RESOURCE, check};
use schema_client::{RequestError, Schema, SchemaId};
use sql::{Facts, Need, TopicFacts};
use sql_format::RegistrySchema;
use system_topics::origin::{self, Gaps};
use wire::{ErrorCode, Str, Uuid};

use crate::error::{ApiError, Result};
use crate::layout::{Layout, Offsets};
use crate::schema_rules::RecordRules;
use crate::session::Session;
use crate::user::User;

/// The topics and schemas that one request may refer to.
const FACTS_MAX: usize = 10_000;
/// Those of [`TopicConfigs`]. A broker takes several times as long to describe all.
const CONFIGS: [&str; 5] =
    ["cleanup.policy", "retention.ms", "delete.retention.ms", ENCRYPTION_KEY, origin::KEY];
const ENCRYPTION_KEY: &str = "encryption.key";

pub(crate) fn empty(user: &User) -> Facts {
    Facts { has_registry: user.registry.is_some(), ..Facts::default() }
}

pub(crate) async fn fetch(session: &Session, need: Need, facts: &mut Facts) -> Result<()> {
    let user = &*session.user;
    if facts.topics.len() + facts.subjects.len() + facts.schemas.len() > FACTS_MAX {
        return Err(ApiError::statement(format!("More than {FACTS_MAX} topics and schemas")));
    }
    if session.pending.as_ref().is_some_and(|it| it.lock().draft.supply(&need, facts)) {
        return Ok(());
    }
    match need {
        Need::Topic(name) => {
            let found = topic(user, &name).await?;
            facts.topics.insert(name, found);
        }
        Need::Subject(subject) => {
            let registry = user.registry()?;
            let found = registry.version(&subject, "latest").await;
            facts.subjects.insert(subject, with_references(registry, found).await?);
        }
        Need::SchemaId(id) => {
            let registry = user.registry()?;
            let found = registry.schema(SchemaId::Id(id), None).await;
            facts.schemas.insert(id, with_references(registry, found).await?);
        }
        Need::Failure(id) => {
            let has_failed = Box::pin(session.has_failed(&id)).await;
            facts.failures.insert(id, has_failed);
        }
        Need::Sample(topic) => {
            let sample = Box::pin(session.sample(&topic)).await?;
            facts.samples.insert(topic, sample);
        }
    }
    Ok(())
}

/// Turns the registry's 404 into `None`.
pub(crate) fn optional<T>(result: Result<T, RequestError>) -> Result<Option<T>> {
    match result {
        Err(error) if error.status() == Some(404) => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Returns the rules of a key and a value schema, and fails if one of them cannot be applied. A
/// schema with a negative ID is checked when it is registered.
pub(crate) async fn check_rules(session: &Session, ids: [Option<i32>; 2]) -> Result<RecordRules> {
    let Session { server, user, .. } = session;
    let mut rules = RecordRules::default();
    for (part, id) in rules.0.iter_mut().zip(ids) {
        if let Some(id @ 0..) = id {
            let (registry, own) = (user.registry()?, server.own.registry()?);
            let schemas = &server.writable_schemas;
            *part = Box::pin(schemas.check(id, registry, own, server.env.now())).await?;
        }
    }
    Ok(rules)
}

pub(crate) async fn with_references(
    registry: &schema_client::Client,
    found: Result<Schema, RequestError>,
) -> Result<Option<RegistrySchema>> {
    let Some(schema) = optional(found)? else { return Ok(None) };
    let references = registry.references(&schema).await?;
    let schema_type = schema.schema_type.unwrap_or_else(|| "AVRO".to_owned());
    Ok(Some(RegistrySchema { id: schema.id, schema_type, schema: schema.schema, references }))
}

/// Returns the partitions and the replication factor of a topic, if it exists.
pub(crate) async fn layout(cluster: &Cluster, name: &str) -> Result<Option<(i32, i16)>> {
    Ok(Layout::fetch(cluster, name).await?.map(|it| (it.partitions(), it.replicas)))
}

/// Returns the IDs of the topics that exist.
pub(crate) async fn topic_ids(cluster: &Cluster, names: &[Str]) -> Result<BTreeMap<String, Uuid>> {
    let mut ids = BTreeMap::new();
    for topic in cluster.metadata(Some(names)).await?.topics {
        if topic.error_code != ErrorCode::UnknownTopicOrPartition.code() {
            check(topic.error_code, None)?;
            ids.insert(topic.name.unwrap_or_default().to_string(), topic.topic_id);
        }
    }
    Ok(ids)
}

async fn topic(user: &User, name: &str) -> Result<Option<TopicFacts>> {
    let Some((partitions, replicas)) = layout(&user.cluster, name).await? else { return Ok(None) };
    // Reading a topic does not need DescribeConfigs; a sink then has the default retention.
    let retention_ms = TopicConfigs::fetch(&user.cluster, name).await?.number("retention.ms");
    Ok(Some(TopicFacts { partitions, replicas, retention_ms }))
}

/// The names and values of a topic's [`CONFIGS`]; none if the client may not describe them.
pub(crate) struct TopicConfigs(Vec<(Str, Str)>);

impl TopicConfigs {
    pub(crate) async fn fetch(cluster: &Cluster, topic: &str) -> Result<Self> {
        let (admin, names) = (Admin::new(cluster), [Str::copy_from(topic)]);
        let keys = CONFIGS.map(Str::from_static);
        let mut described =
            admin.describe_named_configs(None, TOPIC_RESOURCE, &names, &keys).await?;
        let configs = match described.pop().map(|(_, it)| it) {
            None
            | Some(Err(client_core::Error::Refused {
                code: ErrorCode::TopicAuthorizationFailed,
                ..
            })) => Vec::new(),
            Some(configs) => configs?,
        };
        Ok(Self(configs.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect()))
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| &**known == name).map(|(_, value)| &**value)
    }

    pub(crate) fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    pub(crate) fn has_policy(&self, policy: &str) -> bool {
        self.text("cleanup.policy").is_some_and(|policies| policies.contains(policy))
    }

    /// Also true if the client may not know.
    pub(crate) fn may_be_encrypted(&self) -> bool {
        self.0.is_empty() || self.text(ENCRYPTION_KEY).is_some_and(|key| !key.is_empty())
    }

    /// Returns whether the topic's first records were deleted. One that is only compacted may begin
    /// later and still have every key.
    pub(crate) fn is_trimmed(&self, offsets: &[Offsets]) -> bool {
        if self.has_policy("compact") && !self.has_policy("delete") {
            return false;
        }
        let gaps = Gaps::of(self.text(origin::KEY).unwrap_or_default());
        (0..)
            .zip(offsets)
            .any(|(index, it)| it.start > 0 && !gaps.lead_to_start(index, 0, it.start))
    }
}
