//! Finds the jobs that a new version of a schema would break.
//!
//! Schema Registry only checks that one version can read the records of another. A view, a sink or a
//! table finds its fields by their names, so a compatible version can still take one away from it.

mod fields;

use std::fmt;

use client_core::Admin;
use job_status::{JobStatus, NoReport};
use schema_client::{Client, Part, RequestError, Schema, topic_of_subject};
use serde::Serialize;
use web::Method;

use self::fields::{BrokenField, Change};

/// The kinds of jobs that decode records.
const READERS: [&str; 4] = ["query", "sink", "table", "view"];

/// Why it is unknown what a version would break.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Schema Registry: {0}")]
    Registry(#[from] RequestError),
    #[error("the schema is invalid: {0}")]
    Body(#[from] serde_json::Error),
    #[error("the schema {fields}, and the jobs of topic {topic} cannot be listed: {reason}")]
    Jobs { fields: String, topic: String, reason: String },
}

/// A job, and a field that it would lose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Break {
    /// `view`, `query`, `sink` or `table`.
    pub kind: String,
    pub name: String,
    /// With the names of the records around it. Empty if the schema is not a record.
    pub field: String,
    /// What the new version does to the field, such as `removes field total`.
    pub change: String,
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: the schema {}", self.kind, self.name, self.change)
    }
}

/// Compares the body of a registration with the subject's latest version, and returns what it would
/// break of the jobs that the client may describe. Only `TOPIC-key` and `TOPIC-value` have jobs.
///
/// # Errors
/// The registry fails, or a field is broken and a broker cannot list its jobs.
pub async fn check(
    registry: &Client,
    admin: &Admin,
    subject: &str,
    body: &serde_json::Value,
) -> Result<Vec<Break>, Error> {
    let Some((topic, part)) = topic_of_subject(subject) else { return Ok(Vec::new()) };
    let broken = broken_fields(registry, subject, body).await?;
    if broken.is_empty() {
        return Ok(Vec::new());
    }
    let unknown = |reason: String| Error::Jobs {
        fields: Vec::from_iter(broken.iter().map(ToString::to_string)).join(", "),
        topic: topic.to_owned(),
        reason,
    };
    let mut list = job_status::list(admin).await.map_err(|error| unknown(error.to_string()))?;
    let views = job_status::list_plain_views(admin).await;
    let mut views = views.map_err(|error| unknown(error.to_string()))?;
    list.jobs.append(&mut views.jobs);
    list.unknown.append(&mut views.unknown);
    // A broker of Apache Kafka runs no jobs.
    let silent = list.unknown.iter().find(|(_, why)| !matches!(why, NoReport::Unsupported));
    if let Some((broker, why)) = silent {
        return Err(unknown(format!("broker {broker}: {why}")));
    }
    let mut breaks = Vec::new();
    for job in &list.jobs {
        for field in broken.iter().filter(|field| reads(job, topic, part, field)) {
            breaks.push(Break {
                kind: job.kind.clone(),
                name: job.display_name().to_owned(),
                field: field.path.join("."),
                change: field.to_string(),
            });
        }
    }
    Ok(breaks)
}

async fn broken_fields(
    registry: &Client,
    subject: &str,
    body: &serde_json::Value,
) -> Result<Vec<BrokenField>, Error> {
    let old = match registry.version(subject, "latest").await {
        Err(error) if error.status() == Some(404) => return Ok(Vec::new()),
        found => found?,
    };
    // A schema that the subject has does not become its latest version again. The registration
    // itself reports one that is invalid.
    let path = format!("/subjects/{}", web::url::encode(subject));
    match registry.send(Method::POST, &path, body.to_string()).await {
        Err(error) if error.status() == Some(404) => {}
        Err(error) if error.status() != Some(422) => return Err(error.into()),
        _ => return Ok(Vec::new()),
    }
    let new: Schema = serde_json::from_value(body.clone())?;
    let before = fields::Version::new(&old, registry.references(&old).await?);
    let references = match registry.references(&new).await {
        Err(error) if error.status() == Some(404) => return Ok(Vec::new()),
        found => found?,
    };
    Ok(fields::broken(&before, &fields::Version::new(&new, references)))
}

fn reads(job: &JobStatus, topic: &str, part: Part, field: &BrokenField) -> bool {
    let is_reader = READERS.contains(&job.kind.as_str())
        && job.reads.iter().any(|input| input.topic() == Some(topic));
    // An Iceberg table follows an alias and a field number.
    if !is_reader || (job.kind == "table" && matches!(field.change, Change::Renamed(_))) {
        return false;
    }
    match (job.columns.get(topic), field.column()) {
        // ksqlDB's language has the names in upper case.
        (Some(columns), Some(name)) if part == Part::Value => {
            columns.iter().any(|column| column.to_uppercase() == name.to_uppercase())
        }
        _ => true,
    }
}
