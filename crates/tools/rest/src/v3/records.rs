//! Makes records of what requests say, and sends them.

use std::sync::Arc;

use client_core::{Delivered, Delivery, ProducerRecord};
use records::Header;
use schema_client::{Format, Part, SchemaSelector, Style, SubjectVersion};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use wire::{Bytes, Str};

use crate::error::Error;
use crate::proxy::Proxy;
use crate::{data, time};

/// A record as a request has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewRecord {
    #[serde(default)]
    pub(super) id: Option<String>,
    #[serde(default)]
    partition_id: Option<i32>,
    #[serde(default)]
    headers: Option<Vec<NewHeader>>,
    #[serde(default)]
    key: Option<NewData>,
    #[serde(default)]
    value: Option<NewData>,
    #[serde(default)]
    timestamp: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    name: String,
    /// In Base64.
    #[serde(default)]
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewData {
    #[serde(default)]
    r#type: Option<String>,
    #[serde(default)]
    subject: Option<String>,
    #[serde(default)]
    subject_name_strategy: Option<String>,
    #[serde(default)]
    schema_id: Option<i32>,
    #[serde(default)]
    schema_version: Option<Value>,
    #[serde(default)]
    schema: Option<String>,
    /// `null` is no value.
    #[serde(default)]
    data: Option<Box<RawValue>>,
}

/// A record on its way.
pub(super) struct Sent {
    delivery: Delivery,
    size: usize,
    timestamp: i64,
    key: Option<Serialized>,
    value: Option<Serialized>,
}

/// How a key or value was written.
#[derive(Debug)]
struct Serialized {
    format: Format,
    schema_id: Option<i32>,
    place: Option<Arc<SubjectVersion>>,
    size: usize,
}

/// What is told of a record when it is stored.
#[derive(Serialize)]
pub(super) struct ProduceResponse<'a> {
    /// Names the record in a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<u16>,
    cluster_id: &'a str,
    topic_name: &'a str,
    partition_id: i32,
    offset: Option<i64>,
    timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<ProduceResponseData<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<ProduceResponseData<'a>>,
}

#[derive(Serialize)]
struct ProduceResponseData<'a> {
    r#type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_version: Option<i32>,
    size: usize,
}

impl Serialized {
    fn told(&self) -> ProduceResponseData<'_> {
        let place = self.place.as_deref();
        ProduceResponseData {
            r#type: self.format.name(),
            subject: place.map(|place| place.subject.as_str()),
            schema_id: self.schema_id,
            schema_version: place.and_then(|place| place.version),
            size: self.size,
        }
    }
}

/// The bytes of a key or value, and what is told of them.
async fn made(
    proxy: &Proxy,
    (topic, part): (&str, Part),
    data: Option<NewData>,
) -> Result<(Option<Bytes>, Option<Serialized>), Error> {
    let Some(new) = data else { return Ok((None, None)) };
    let unknown = |name: &String| {
        Error::bad_request(format!(
            "Unsupported data type {name}. Use BINARY, JSON or STRING, or \
                                    AVRO, JSONSCHEMA or PROTOBUF with a schema"
        ))
    };
    let named = |name: &String| Format::named(name).ok_or_else(|| unknown(name));
    let format = new.r#type.as_ref().map(named).transpose()?;
    let names_schema = new.schema_id.is_some()
        || new.schema_version.is_some()
        || new.schema.is_some()
        || new.subject.is_some();
    let (bytes, format, schema_id, place) = match format {
        Some(format) if !format.has_schema() && names_schema => {
            let what = format!("type {} cannot be used with a schema or a subject", format.name());
            return Err(Error::bad_request(what));
        }
        Some(format) if !format.has_schema() => {
            let write = |json: &RawValue| {
                let mut bytes = Vec::with_capacity(json.get().len());
                data::write_plain(format, json.get(), &mut bytes).map(|()| Bytes::from(bytes))
            };
            (new.data.as_deref().map(write).transpose()?, format, None, None)
        }
        // Without a type or a schema, as in Confluent's, the subject's latest schema applies.
        _ => {
            let wanted = SchemaSelector {
                format,
                subject: new.subject,
                subject_name_strategy: new.subject_name_strategy,
                schema_id: new.schema_id,
                schema_version: new.schema_version,
                schema: new.schema,
            };
            let (schema, place) = proxy.registry().select((topic, part), &wanted).await?;
            let json = new.data.as_deref().map_or("null", RawValue::get);
            let bytes = schema.encode(json, Style::Standard, None)?;
            (bytes, schema.format(), Some(schema.id), Some(place))
        }
    };
    let size = bytes.as_ref().map_or(0, Bytes::len);
    Ok((bytes, Some(Serialized { format, schema_id, place, size })))
}

/// Sends a record; it keeps its place among those that are sent before and after.
pub(super) async fn send(proxy: &Proxy, topic: &Str, new: NewRecord) -> Result<Sent, Error> {
    let (key, made_key) = made(proxy, (topic, Part::Key), new.key).await?;
    let (value, made_value) = made(proxy, (topic, Part::Value), new.value).await?;
    let headers = new.headers.into_iter().flatten().map(|header| {
        let value = header.value.map(|value| data::from_base64(&value)).transpose()?;
        Ok(Header { key: Bytes::from(header.name), value })
    });
    let timestamp = match &new.timestamp {
        Some(text) => time::read(text)?,
        None => proxy.cluster().env().clock().wall_ms(),
    };
    let record = ProducerRecord {
        topic: topic.clone(),
        partition: new.partition_id,
        timestamp: Some(timestamp),
        key,
        value,
        headers: headers.collect::<Result<_, Error>>()?,
    };
    let len = |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len);
    let of_headers: usize = record.headers.iter().map(|it| it.key.len() + len(&it.value)).sum();
    let size = len(&record.key) + len(&record.value) + of_headers;
    let delivery = proxy.producer().send(record).await?;
    Ok(Sent { delivery, size, timestamp, key: made_key, value: made_value })
}

impl Sent {
    /// The bytes of the record in its batch.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Waits until the record is stored, and tells of it. `code` is that of an answer of its own.
    pub(super) async fn told<T>(
        self,
        cluster_id: &str,
        code: Option<u16>,
        tell: impl FnOnce(ProduceResponse<'_>) -> T,
    ) -> Result<T, Error> {
        let Delivered { topic, partition, offset } = self.delivery.settled().await?;
        Ok(tell(ProduceResponse {
            id: None,
            error_code: code,
            cluster_id,
            topic_name: &topic,
            partition_id: partition,
            offset,
            timestamp: time::write(self.timestamp),
            key: self.key.as_ref().map(Serialized::told),
            value: self.value.as_ref().map(Serialized::told),
        }))
    }
}
