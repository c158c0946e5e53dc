//! Produces a record, and generates examples to start from.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client_core::{ProducerRecord, Tombstones};
use records::Header;
use schema_client::{Part, SchemaId, Style};
use serde::Deserialize;
use serde_json::{Value, json};
use web::Response;
use wire::Str;

use crate::call::{Call, json as answer};
use crate::console::Console;
use crate::error::Error;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    #[serde(default)]
    partition: Option<i32>,
    #[serde(default)]
    key: Option<Data>,
    #[serde(default)]
    value: Option<Data>,
    #[serde(default)]
    headers: Vec<(String, String)>,
    /// In ms since 1970; now if it is left out.
    #[serde(default)]
    time_ms: Option<i64>,
}

/// Text, bytes, or JSON that a schema turns into bytes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "snake_case")]
enum Data {
    Text(String),
    Base64(String),
    /// In the JSON of the REST Proxy. The ID is looked for in the context of the topic's subject.
    Schema {
        id: i32,
        json: String,
    },
    /// In the JSON that the console shows.
    Subject {
        /// By default `<topic>-key` or `<topic>-value`.
        #[serde(default)]
        subject: Option<String>,
        /// By default the latest.
        #[serde(default)]
        version: Option<i32>,
        /// The full name of a Protobuf message; by default the first.
        #[serde(default)]
        message: Option<String>,
        json: String,
    },
}

async fn bytes(
    console: &Console,
    (topic, part): (&str, Part),
    data: Option<Data>,
) -> Result<Option<Bytes>, Error> {
    let (registry, of_topic) = (console.registry(), part.subject(topic));
    let refused = |error: schema_client::Error| {
        let error = Error::from(error);
        Error::new(error.status, format!("{}: {error}", part.name()))
    };
    Ok(match data {
        None => None,
        Some(Data::Text(text)) => Some(text.into()),
        Some(Data::Base64(text)) => {
            let decoded = STANDARD.decode(text);
            Some(decoded.map_err(|error| Error::bad_request(format!("base64: {error}")))?.into())
        }
        Some(Data::Schema { id, json }) => {
            let schema = registry.by_id(SchemaId::Id(id), Some(&of_topic)).await;
            schema.and_then(|it| it.encode(&json, Style::Standard, None)).map_err(refused)?
        }
        Some(Data::Subject { subject, version, message, json }) => {
            let subject = subject.unwrap_or(of_topic);
            let schema = registry.by_subject(&subject, version).await.map_err(refused)?;
            let schema = schema.ok_or_else(|| {
                Error::bad_request(format!("subject '{subject}' or its version does not exist"))
            })?;
            schema.encode(&json, Style::Readable, message.as_deref()).map_err(refused)?
        }
    })
}

pub(crate) async fn send(mut call: Call) -> Result<Response, Error> {
    let new: NewRecord = call.json().await?;
    let header =
        |(name, value): (String, String)| Header { key: name.into(), value: Some(value.into()) };
    let record = ProducerRecord {
        topic: Str::copy_from(call.argument(0)),
        partition: new.partition,
        timestamp: new.time_ms,
        key: bytes(&call.console, (call.argument(0), Part::Key), new.key).await?,
        value: bytes(&call.console, (call.argument(0), Part::Value), new.value).await?,
        headers: new.headers.into_iter().map(header).collect(),
    };
    let is_routed = record.partition.is_none();
    answer(&deliver(&call.console, record, is_routed).await?)
}

/// Produces a record, and returns its position. If `is_routed`, a tombstone goes to each partition
/// that has its key: `also` lists the further positions, and `warning` says if the key may remain.
pub(super) async fn deliver(
    console: &Console,
    record: ProducerRecord,
    is_routed: bool,
) -> Result<Value, Error> {
    let named = record.partition;
    let Tombstones { records, warning } = if is_routed {
        client_core::Admin::new(console.cluster()).route_tombstone(record).await?
    } else {
        Tombstones { records: vec![record], warning: None }
    };
    let producer = console.producer();
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await?);
    }
    let mut positions = Vec::new();
    for delivery in deliveries {
        let delivered = delivery.settled().await?;
        let index = if named == Some(delivered.partition) { 0 } else { positions.len() };
        positions
            .insert(index, json!({"partition": delivered.partition, "offset": delivered.offset}));
    }
    let mut positions = positions.into_iter();
    let mut response = positions.next().unwrap_or_default();
    if !positions.as_slice().is_empty() {
        response["also"] = positions.collect();
    }
    if let Some(warning) = warning {
        response["warning"] = warning.into();
    }
    Ok(response)
}

/// An example value of a subject's schema, in the JSON that [`send`] takes.
pub(crate) async fn example(call: Call) -> Result<Response, Error> {
    let subject = call.argument(0);
    let schema = call.console.registry().by_subject(subject, call.query_number("version")?).await;
    let schema = schema?.ok_or_else(|| {
        Error::not_found(format!("subject '{subject}' or its version does not exist"))
    })?;
    let (message, messages) = (call.query.get("message"), schema.messages());
    if let Some(name) = message.filter(|name| !messages.iter().any(|known| known == name)) {
        return Err(Error::bad_request(format!("subject '{subject}' has no message '{name}'")));
    }
    answer(&json!({
        "subject": subject,
        "version": schema.subject.as_ref().map(|(_, version)| version),
        "id": schema.id,
        "language": schema.language(),
        "messages": messages,
        // Null for a schema that has no finite value.
        "example": schema.example(message).ok(),
    }))
}
