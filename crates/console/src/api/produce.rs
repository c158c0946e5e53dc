//! Writes a record.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::ProducerRecord;
use records::Header;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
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
    Schema { id: i32, json: String },
}

async fn bytes(console: &Console, data: Option<Data>) -> Result<Option<Bytes>, Error> {
    Ok(match data {
        None => None,
        Some(Data::Text(text)) => Some(text.into()),
        Some(Data::Base64(text)) => {
            let decoded = STANDARD.decode(text);
            Some(decoded.map_err(|error| Error::bad_request(format!("base64: {error}")))?.into())
        }
        Some(Data::Schema { id, json }) => {
            let refused = |error: schema_client::Error| Error::bad_request(error.to_string());
            let known = console.registry().by_id(id).await.map_err(refused)?;
            let json = RawValue::from_string(json);
            let json = json.map_err(|error| Error::bad_request(format!("no JSON: {error}")))?;
            known.write(&json).map_err(refused)?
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
        key: bytes(&call.console, new.key).await?,
        value: bytes(&call.console, new.value).await?,
        headers: new.headers.into_iter().map(header).collect(),
    };
    let delivered = call.console.producer().send(record).await?.settled().await?;
    answer(&json!({"partition": delivered.partition, "offset": delivered.offset}))
}
