//! Lists of records for a topic or a partition.
//!
//! All records have to be valid before the first is sent, and a schema may follow them in the body.
//! So they pass through two [`Spool`]s: as JSON texts, and encoded. At most two of the body and these
//! exist at a time.

mod offsets;
mod send;
mod spool;

use std::sync::Arc;

use schema_client::{Format, ParsedSchema, Part, SchemaSelector, Style};
use serde::Deserialize;
use web::{RequestMemory, Response};
use wire::Str;

use super::{JSON, media};
use crate::call::{Call, read_flat};
use crate::data;
use crate::error::Error;
use offsets::Offsets;
use send::Destination;
use spool::{Pushed, Spool};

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
    records: Option<Spool>,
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

    /// `json` is valid, and not `null`.
    fn write(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let json = str::from_utf8(json).map_err(|error| Error::bad_request(error.to_string()))?;
        match self {
            Self::Plain(format) => data::write_plain(*format, json, out),
            Self::Schema(known) => {
                Ok(known.encode_into(json, Style::Standard, None, out).map(drop)?)
            }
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
    let memory = call.body.memory();
    let list: List = web::api::parse_json(&read_flat(&mut call).await?)?;
    let texts = list.records.ok_or_else(|| Error::payload("records must not be empty"))?;
    let keys = (list.key_schema, list.key_schema_id);
    let values = (list.value_schema, list.value_schema_id);
    let keys = Side::of(&call, Part::Key, format, keys, texts.has_keys()).await?;
    let values = Side::of(&call, Part::Value, format, values, texts.has_values()).await?;
    let records = encode(texts, &keys, &values, &memory).await?;
    let needed = records.bytes() + send::bytes_for(&records);
    memory.reserve(needed).await?;
    memory.release_above(needed);
    let destination = Destination {
        producer: call.proxy.producer(),
        topic: Str::copy_from(call.argument(0)),
        partition,
        timestamp: call.proxy.cluster().env().clock().wall_ms(),
    };
    let offsets = destination.send(records).await;
    memory.release_above(Offsets::bytes_for(offsets.len()));
    Ok(Response::new(200, JSON, offsets.into_body(keys.id(), values.id())))
}

/// Turns the JSON of keys and values into their bytes.
async fn encode(
    mut texts: Spool,
    keys: &Side,
    values: &Side,
    memory: &RequestMemory,
) -> Result<Spool, Error> {
    let key = |json: &[u8], out: &mut Vec<u8>| keys.write(json, out);
    let value = |json: &[u8], out: &mut Vec<u8>| values.write(json, out);
    let mut records = Spool::default();
    while let Some(chunk) = texts.pop() {
        for record in chunk.records() {
            // A schema's defaults can make a record any size.
            if records.push(record, &key, &value)? == Pushed::FilledChunk {
                memory.try_reserve(texts.bytes() + records.bytes())?;
            }
        }
        if texts.bytes() > 0 {
            tokio::task::yield_now().await;
        }
    }
    Ok(records)
}
