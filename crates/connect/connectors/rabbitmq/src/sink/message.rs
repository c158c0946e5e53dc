//! Makes a message of a record.

use std::sync::Arc;

use amqp_codec::SHORT_BYTES_MAX;
use connector::{Data, Refused, SinkRecord, Value};

use super::settings::Config;
use crate::properties::Properties;
use crate::values::typed;

/// The id of a record's message, by which a consumer knows one that comes twice.
pub(super) fn id(record: &SinkRecord) -> Arc<str> {
    let id = format!("{}-{}-{}", record.origin.topic, record.origin.partition, record.offset);
    // The longest topics leave too little room; the end of the text tells more than its beginning.
    let begin = id.len().saturating_sub(SHORT_BYTES_MAX);
    id.get(begin..).unwrap_or_default().into()
}

pub(super) fn properties(config: &Config, record: &SinkRecord) -> Result<Properties, Refused> {
    let mut headers = Vec::new();
    if config.has_metadata {
        headers
            .push(("KAFKA_TOPIC".into(), typed(Value::String(Arc::clone(&record.origin.topic)))));
        headers.push(("KAFKA_PARTITION".into(), typed(Value::Int32(record.origin.partition))));
        headers.push(("KAFKA_OFFSET".into(), typed(Value::Int64(record.offset))));
    }
    if config.has_headers {
        let own = record.record.headers.iter();
        headers.extend(own.map(|header| (Arc::clone(&header.name), header.data.clone())));
    }
    let correlation_id = if config.has_key { key(&record.record.key)? } else { None };
    Ok(Properties {
        headers,
        delivery_mode: Some(config.delivery_mode),
        correlation_id,
        message_id: Some(id(record)),
        ..Properties::default()
    })
}

/// The text of a key.
fn key(key: &Data) -> Result<Option<Arc<str>>, Refused> {
    let wrong = |what: &str| {
        Err(Refused(format!("cannot use the record key as the correlation ID: it {what}")))
    };
    let text: Arc<str> = match &key.value {
        Value::Null => return Ok(None),
        Value::String(text) => Arc::clone(text),
        Value::Boolean(value) => value.to_string().into(),
        Value::Bytes(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) => text.into(),
            Err(_) => return wrong("is not a string"),
        },
        value => match value.as_integer() {
            Some(number) => number.to_string().into(),
            None => return wrong("is not a string; set key.converter to StringConverter"),
        },
    };
    match text.len() {
        0..=SHORT_BYTES_MAX => Ok(Some(text)),
        _ => wrong("exceeds the AMQP limit of 255 bytes"),
    }
}

/// The body of a message; that of a tombstone is empty.
pub(super) fn body(record: &SinkRecord) -> Result<&[u8], Refused> {
    match &record.record.value.value {
        Value::Null => Ok(&[]),
        Value::String(text) => Ok(text.as_bytes()),
        Value::Bytes(bytes) => Ok(bytes),
        _ => Err(Refused(
            "the record value must be a string or bytes; set value.converter to \
             org.apache.kafka.connect.converters.ByteArrayConverter to pass it through unchanged"
                .to_owned(),
        )),
    }
}
