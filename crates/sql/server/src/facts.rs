//! Fetches what planning needs to know about topics and schemas, with the user's permissions.

use std::collections::BTreeMap;

use client_core::{Admin, Cluster, Isolation, TOPIC_RESOURCE, check, partition_of_key};
use schema_client::{RequestError, Schema, SchemaId};
use security::Operation;
use sorting::CollectMap as _;
use sql::{Facts, Need, TopicFacts};
use sql_format::RegistrySchema;
use system_topics::origin::{self, Gaps};
use wire::offset_spec::EARLIEST;
use wire::{ErrorCode, Str, Uuid};

use crate::error::{ApiError, Result};
use crate::queries::{offsets, sample};
use crate::schema_rules::RecordRules;
use crate::session::Session;
use crate::statements::example_of_copy;
use crate::user::User;

/// The topics and schemas that one request may refer to.
const FACTS_MAX: usize = 10_000;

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
            user.check_secrets(&topic)?;
            // A script is checked before its topics are created.
            let partitions = layout(&user.cluster, &topic)
                .await?
                .map_or(0, |(count, _)| count.unsigned_abs() as usize);
            let records =
                if partitions == 0 { Ok(Vec::new()) } else { sample(&user.cluster, &topic).await };
            if records.is_err() {
                // The brokers' denial names neither the topic nor the operation.
                user.require_by_name(Operation::Read, &topic).await?;
            }
            let mut records = records?;
            let mut keys =
                records.iter().filter_map(|record| Some((record.key.as_ref()?, record.partition)));
            if keys.any(|(key, partition)| partition_of_key(key, partitions) != partition) {
                facts.misplaced.insert(topic.clone());
            }
            // A topic must be the same relation for a user without DescribeConfigs.
            if partitions > 0 {
                let configs = TopicConfigs::fetch(&session.server.own.cluster, &topic).await?;
                if configs.has_policy("compact") {
                    facts.compacted.insert(topic.clone());
                }
                if Box::pin(is_trimmed(&user.cluster, &topic, &configs)).await? {
                    facts.trimmed.insert(topic.clone());
                }
                let keeps_rows =
                    configs.has_policy("compact") || configs.text("retention.ms") == Some("-1");
                if records.is_empty() && keeps_rows {
                    records.extend(Box::pin(example_of_copy(session, &topic)).await);
                }
            }
            facts.samples.insert(topic, records);
        }
    }
    Ok(())
}

/// Returns whether a topic's first records were deleted. One that is only compacted may begin later
/// and still have every key.
pub(crate) async fn is_trimmed(
    cluster: &Cluster,
    topic: &str,
    configs: &TopicConfigs,
) -> Result<bool> {
    if configs.has_policy("compact") && !configs.has_policy("delete") {
        return Ok(false);
    }
    let Some((count, _)) = layout(cluster, topic).await? else { return Ok(false) };
    let partitions: BTreeMap<_, _> =
        (0..count).map(|index| ((Str::copy_from(topic), index), ())).collect_map();
    let firsts = offsets(cluster, &partitions, (EARLIEST, Isolation::ReadCommitted)).await?;
    let gaps = Gaps::of(configs.text(origin::KEY).unwrap_or_default());
    Ok((0..).zip(firsts).any(|(index, first)| first > 0 && !gaps.lead_to_start(index, 0, first)))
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
    let names = [Str::copy_from(name)];
    let response = cluster.metadata(Some(&names)).await?;
    let Some(topic) = response.topics.first() else { return Ok(None) };
    match ErrorCode::from_code(topic.error_code) {
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException) => {
            return Ok(None);
        }
        Some(ErrorCode::TopicAuthorizationFailed) => {
            return Err(ApiError::hidden_topic(name));
        }
        _ => check(topic.error_code, None)?,
    }
    let replicas = topic.partitions.first().map_or(1, |partition| partition.replica_nodes.len());
    let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    Ok(Some((partitions, i16::try_from(replicas).unwrap_or(i16::MAX))))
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

/// The names and values of a topic's configs; none if the client may not describe them.
pub(crate) struct TopicConfigs(Vec<(Str, Str)>);

impl TopicConfigs {
    pub(crate) async fn fetch(cluster: &Cluster, topic: &str) -> Result<Self> {
        let (admin, names) = (Admin::new(cluster), [Str::copy_from(topic)]);
        let configs =
            match admin.describe_configs(TOPIC_RESOURCE, &names).await?.pop().map(|(_, it)| it) {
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
}
