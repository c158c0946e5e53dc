//! Lists of records for a topic or a partition.

use std::sync::Arc;

use client_core::ProducerRecord;
use schema_client::{Format, ParsedSchema, Part, SchemaSelector, Style};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use web::Response;
use wire::{Bytes, Str};

use super::{json as answer, media};
use crate::call::Call;
use crate::data;
use crate::error::Error;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    #[serde(default)]
    key_schema: Option<String>,
    #[serde(default)]
    key_schema_id: Option<i32>,
    #[serde(default)]
    value_schema: Option<String>,
    #[serde(default)]
    value_schema_id: Option<i32>,
    #[serde(default)]
    records: Option<Vec<NewRecord>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    #[serde(default)]
    key: Option<Box<RawValue>>,
    #[serde(default)]
    value: Option<Box<RawValue>>,
    #[serde(default)]
    partition: Option<i32>,
}

/// How one side of all records is written.
enum Side {
    Plain(Format),
    Schema(Arc<ParsedSchema>),
}

impl Side {
    async fn of(
        call: &Call,
        part: Part,
        format: Format,
        (schema, schema_id): (Option<String>, Option<i32>),
        is_there: bool,
    ) -> Result<Self, Error> {
        if !format.has_schema() || !is_there {
            return Ok(Self::Plain(format));
        }
        if schema.is_none() && schema_id.is_none() {
            let (code, what) = match part {
                Part::Key => (42201, "Request includes keys but does not include key schema"),
                Part::Value => (42202, "Request includes values but does not include value schema"),
            };
            return Err(Error::new(code, what));
        }
        let format = Some(format);
        let wanted = SchemaSelector { format, schema, schema_id, ..SchemaSelector::default() };
        let meant = call.proxy.registry().select((call.argument(0), part), &wanted).await?;
        Ok(Self::Schema(meant.0))
    }

    fn write(&self, data: Option<&RawValue>) -> Result<Option<Bytes>, Error> {
        let Some(data) = data else { return Ok(None) };
        match self {
            Self::Plain(format) => data::plain(*format, data),
            Self::Schema(known) => Ok(known.encode(data.get(), Style::Standard, None)?),
        }
    }

    fn id(&self) -> Option<i32> {
        match self {
            Self::Plain(_) => None,
            Self::Schema(known) => Some(known.id),
        }
    }
}

pub(super) async fn to_topic(call: Call) -> Result<Response, Error> {
    produce(call, None).await
}

pub(super) async fn to_partition(call: Call) -> Result<Response, Error> {
    let partition = call.number::<i32>(1)?;
    produce(call, Some(partition)).await
}

async fn produce(mut call: Call, partition: Option<i32>) -> Result<Response, Error> {
    let format = media::of_request(&call.content_type)?;
    let list: List = call.json().await?;
    let entries = list.records.ok_or_else(|| Error::payload("records must not be empty"))?;
    let has_keys = entries.iter().any(|record| record.key.is_some());
    let has_values = entries.iter().any(|record| record.value.is_some());
    let keys = (list.key_schema, list.key_schema_id);
    let values = (list.value_schema, list.value_schema_id);
    let keys = Side::of(&call, Part::Key, format, keys, has_keys).await?;
    let values = Side::of(&call, Part::Value, format, values, has_values).await?;
    // All records have to be good before the first one is sent.
    let records = entries.into_iter().map(|record| {
        Ok(ProducerRecord {
            topic: Str::copy_from(call.argument(0)),
            partition: record.partition.or(partition),
            key: keys.write(record.key.as_deref())?,
            value: values.write(record.value.as_deref())?,
            ..ProducerRecord::default()
        })
    });
    let records = records.collect::<Result<Vec<_>, Error>>()?;
    let mut sent = Vec::with_capacity(records.len());
    for record in records {
        sent.push(call.proxy.producer().send(record).await);
    }
    let mut offsets = Vec::with_capacity(sent.len());
    for sent in sent {
        let delivered = match sent {
            Ok(delivery) => delivery.settled().await,
            Err(error) => Err(Arc::new(error)),
        };
        offsets.push(match delivered {
            Ok(delivered) => json!({
                "partition": delivered.partition,
                "offset": delivered.offset,
                "error_code": null,
                "error": null,
            }),
            // 2: the same record may be taken later.
            Err(error) => json!({
                "partition": null,
                "offset": null,
                "error_code": if error.is_retriable() { 2 } else { 1 },
                "error": error.to_string(),
            }),
        });
    }
    let offsets = Value::from(offsets);
    let (key_id, value_id) = (keys.id(), values.id());
    Ok(answer(&json!({"offsets": offsets, "key_schema_id": key_id, "value_schema_id": value_id})))
}
