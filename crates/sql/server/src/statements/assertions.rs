//! `ASSERT TOPIC` and `ASSERT SCHEMA`, which wait until something exists or is gone.

use std::time::Duration;

use schema_client::SchemaId;
use serde_json::{Value as Json, json};
use sql_syntax::Property;
use sql_types::Value;
use web::Method;
use web::url::encode;

use super::entity;
use crate::error::{ApiError, Code, Result};
use crate::facts;
use crate::session::Session;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// Repeats `problem` until it finds none.
async fn until_true<F>(session: &Session, timeout: Duration, problem: impl Fn() -> F) -> Result<()>
where
    F: Future<Output = Result<Option<String>>>,
{
    let env = &session.server.env;
    if timeout > TIMEOUT_MAX {
        return Err(ApiError::statement("The TIMEOUT of an assertion is at most 1 hour"));
    }
    let deadline = env.now() + timeout;
    while let Some(problem) = problem().await? {
        if env.now() >= deadline {
            return Err(ApiError::new(Code::AssertionFailed, problem));
        }
        env.sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

pub(super) async fn topic(
    session: &Session,
    (name, exists): (&str, bool),
    properties: &[Property],
    timeout: Option<Duration>,
) -> Result<Json> {
    let (mut partitions, mut replicas) = (None, None);
    for property in properties {
        match (property.name.to_uppercase().as_str(), &property.value) {
            ("PARTITIONS", Value::Integer(count)) => partitions = Some(*count),
            ("REPLICAS", Value::Integer(count)) => replicas = Some(*count),
            (name, _) => {
                return Err(ApiError::statement(format!(
                    "Cannot assert topic property {name}: only PARTITIONS and REPLICAS with an \
                     integer are supported"
                )));
            }
        }
    }
    let problem = || async {
        let found = match facts::layout(&session.user.cluster, name).await? {
            Some(_) if !exists => return Ok(Some(format!("Topic {name} exists"))),
            None => return Ok(exists.then(|| format!("Topic {name} does not exist"))),
            Some(found) => found,
        };
        let counts = [("partitions", partitions, found.0), ("replicas", replicas, found.1.into())];
        Ok(counts.into_iter().find_map(|(what, expected, actual)| {
            let expected = expected.filter(|expected| *expected != actual)?;
            Some(format!(
                "Mismatched configuration for topic {name}: For config {what}, expected {expected} \
                 got {actual}"
            ))
        }))
    };
    let timeout = timeout.unwrap_or(session.server.config.assert_topic_timeout);
    until_true(session, timeout, problem).await?;
    Ok(entity("assert_topic", json!({"topicName": name, "exists": exists})))
}

pub(super) async fn schema(
    session: &Session,
    (subject, id): (Option<&str>, Option<i32>),
    exists: bool,
    timeout: Option<Duration>,
) -> Result<Json> {
    let registry = session.user.registry()?;
    let is_there = || async {
        let found = match (subject, id) {
            (Some(subject), Some(id)) => {
                let path = format!("/schemas/ids/{id}/subjects?subject={}", encode(subject));
                registry.send(Method::GET, &path, String::new()).await.map(|body| {
                    let subjects: Vec<String> = serde_json::from_slice(&body).unwrap_or_default();
                    subjects.iter().any(|known| known == subject)
                })
            }
            (Some(subject), None) => registry.version(subject, "latest").await.map(|_| true),
            (None, Some(id)) => registry.schema(SchemaId::Id(id), None).await.map(|_| true),
            (None, None) => {
                return Err(ApiError::statement("ASSERT SCHEMA needs a SUBJECT or an ID"));
            }
        };
        Ok(facts::optional(found)?.unwrap_or(false))
    };
    let problem = || async {
        let subject = subject.map(|subject| format!(" subject name {subject}")).unwrap_or_default();
        let id = id.map(|id| format!(" id {id}")).unwrap_or_default();
        let state = if exists { "does not exist" } else { "exists" };
        Ok((is_there().await? != exists).then(|| format!("Schema with{subject}{id} {state}")))
    };
    let timeout = timeout.unwrap_or(session.server.config.assert_schema_timeout);
    until_true(session, timeout, problem).await?;
    Ok(entity("assert_schema", json!({"subject": subject, "id": id, "exists": exists})))
}
