//! The topics of new streams and tables.

use sql_syntax::SourceKind;

use super::properties::Properties;
use crate::error::{Result, reject};
use crate::planner::Context;
use crate::{NewTopic, Source, TopicFacts};

pub(super) const VALID_NAME: &str =
    "a topic name of 1 to 249 ASCII letters, digits, '.', '_' and '-'";

pub(crate) fn is_valid_name(name: &str) -> bool {
    (1..=249).contains(&name.len())
        && !matches!(name, "." | "..")
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Returns the source's topic if it has to be created. A sink passes what it inherits.
pub(super) fn plan(
    context: &Context<'_>,
    source: &Source,
    properties: &Properties,
    inherited: Option<TopicFacts>,
) -> Result<Option<NewTopic>> {
    let name = &source.topic;
    if !is_valid_name(name) {
        reject!(
            "Invalid topic name '{name}': expected {VALID_NAME}. Set KAFKA_TOPIC in the WITH clause."
        );
    }
    let partitions =
        properties.integer("PARTITIONS", 1)?.or_else(|| inherited.map(|topic| topic.partitions));
    let replicas: Option<i16> =
        properties.integer("REPLICAS", -1)?.filter(|replicas| *replicas > 0);
    let retention_ms: Option<i64> = properties.integer("RETENTION_MS", -1)?;
    let policy = match (source.kind, source.window) {
        (SourceKind::Stream, _) => "delete",
        (SourceKind::Table, Some(_)) => "compact,delete",
        (SourceKind::Table, None) if retention_ms.is_some() => reject!(
            "Invalid config variable in the WITH clause: RETENTION_MS. Non-windowed tables do not support \
             retention. Use TTL to expire their rows."
        ),
        (SourceKind::Table, None) => "compact",
    };
    if let Some(existing) = context.facts.topic(name)? {
        let partitions = partitions.unwrap_or(existing.partitions);
        let replicas = replicas.unwrap_or(existing.replicas);
        let has_other_retention =
            retention_ms.zip(existing.retention_ms).is_some_and(|(a, b)| a != b);
        if partitions != existing.partitions || replicas > existing.replicas || has_other_retention
        {
            let shown =
                |ms: Option<i64>| ms.map_or_else(|| "the default".to_owned(), |ms| ms.to_string());
            reject!(
                "A Kafka topic with the name '{name}' already exists, with different \
                 partition/replica/retention configuration than required. KSQL expects {partitions} \
                 partitions (topic has {}), {replicas} replication factor (topic has {}), and {} retention \
                 (topic has {}).",
                existing.partitions,
                existing.replicas,
                shown(retention_ms.or(existing.retention_ms)),
                shown(existing.retention_ms),
            );
        }
        return Ok(None);
    }
    let Some(partitions) = partitions else {
        reject!(
            "Topic '{name}' does not exist. If you want to create a new topic for the stream/table please \
             re-run the statement providing the required 'PARTITIONS' configuration in the WITH clause (and \
             optionally 'REPLICAS')."
        );
    };
    let mut configs = vec![("cleanup.policy".to_owned(), policy.to_owned())];
    let retention_ms =
        retention_ms.or_else(|| inherited?.retention_ms).filter(|_| policy != "compact");
    configs.extend(retention_ms.map(|ms| ("retention.ms".to_owned(), ms.to_string())));
    let replicas = replicas.or_else(|| inherited.map(|topic| topic.replicas));
    Ok(Some(NewTopic { name: name.clone(), partitions, replicas, configs }))
}
