//! A record that a failover or a failback removes, as a line of JSON with Base64 for bytes.

pub(crate) use backup::SavedState as State;
use backup::{SavedHeader, SavedLine};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use client_core::{ConsumedRecord, Header, ProducerRecord};
use serde::{Deserialize, Serialize};

use crate::Error;

pub(crate) type Save<'a> = &'a mut (dyn FnMut(Option<&SavedRecord>) -> std::io::Result<()> + Send);

pub(crate) fn unsaved(error: std::io::Error) -> Error {
    Error::Unavailable(format!("cannot save the records: {error}"))
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SavedRecord(SavedLine);

fn encode(bytes: Option<&Bytes>) -> Option<String> {
    bytes.map(|bytes| BASE64_STANDARD.encode(bytes))
}

fn decode(text: Option<String>) -> Result<Option<Bytes>, Error> {
    let bytes = text.map(|text| BASE64_STANDARD.decode(text).map(Bytes::from)).transpose();
    bytes.map_err(|error| Error::Rejected(format!("invalid Base64: {error}")))
}

impl SavedRecord {
    pub(crate) fn new(record: &ConsumedRecord, state: State) -> Self {
        let header = |it: &Header| SavedHeader {
            key: String::from_utf8_lossy(&it.key).into_owned(),
            value: encode(it.value.as_ref()),
        };
        Self(SavedLine {
            topic: record.topic.to_string(),
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key: encode(record.key.as_ref()),
            value: encode(record.value.as_ref()),
            headers: record.headers.iter().map(header).collect(),
            state,
            is_result: false,
            is_repeated: false,
            encrypted: None,
        })
    }

    /// For a [`backup::SavedCipher`].
    pub fn line_mut(&mut self) -> &mut SavedLine {
        &mut self.0
    }

    #[must_use]
    pub(crate) fn into_result(self, is_repeated: bool) -> Self {
        Self(SavedLine { is_result: true, is_repeated, ..self.0 })
    }

    /// Whether it is left out only because an exactly-once application has derived it from others.
    pub fn is_result(&self) -> bool {
        self.0.is_result && matches!(self.0.state, State::Committed | State::OtherProducer)
    }

    /// Whether it is a result that its application may not write again, so that the user has to decide.
    pub fn is_uncertain(&self) -> bool {
        self.is_result() && !self.0.is_repeated
    }

    pub(super) fn of_schema(key: &Bytes, value: &Bytes) -> Self {
        let (topic, key, value) =
            (system_topics::SCHEMAS.to_owned(), encode(Some(key)), encode(Some(value)));
        Self(SavedLine {
            topic,
            offset: -1,
            timestamp: -1,
            key,
            value,
            state: State::Internal,
            ..SavedLine::default()
        })
    }

    /// Whether it is left out only because a query or a source connector writes it again.
    pub fn is_job_output(&self) -> bool {
        self.0.state == State::JobOutput
    }

    /// What can go wrong in its topic if a replay follows [`skip_reason`](Self::skip_reason).
    pub fn warning(&self) -> Option<&'static str> {
        match self.0.state {
            State::JobOutput => Some(
                "if a client wrote some of the skipped records, no job writes those again; keep \
                 the file",
            ),
            State::OtherProducer if !self.0.is_result => Some(
                "records of unknown producers are written; if its query had just restarted, they \
                 repeat results",
            ),
            _ => None,
        }
    }

    /// Why a replay must leave the record out, if so.
    pub fn skip_reason(&self) -> Option<&'static str> {
        match self.0.state {
            _ if self.is_uncertain() => Some("its exactly-once application may not write it again"),
            _ if self.is_result() => Some(
                "an exactly-once application writes it again; to replay it, name it with --topic",
            ),
            State::Committed | State::OtherProducer => None,
            State::Aborted => Some("aborted"),
            State::Copied => Some("copied before the failover"),
            State::Internal => Some("state of a service or stream processor"),
            State::JobOutput => Some("a job writes it again; to replay it, name it with --topic"),
            State::SchemaDeleted => Some("its schema ID may mean another schema now"),
            State::Unknown => Some("saved by an older version, and possibly aborted"),
        }
    }

    /// # Errors
    /// A key or a value is not Base64.
    pub fn into_record(self) -> Result<ProducerRecord, Error> {
        let header = |it: SavedHeader| Ok(Header { key: it.key.into(), value: decode(it.value)? });
        Ok(ProducerRecord {
            topic: self.0.topic.into(),
            partition: Some(self.0.partition),
            timestamp: Some(self.0.timestamp).filter(|ms| *ms >= 0),
            key: decode(self.0.key)?,
            value: decode(self.0.value)?,
            headers: self.0.headers.into_iter().map(header).collect::<Result<_, Error>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_line_is_not_replayed_and_a_missing_value_is_rejected() {
        let line = r#"{"topic":"t","partition":0,"offset":1,"timestamp":2,"key":null,"value":"YQ==","headers":[]}"#;
        assert!(serde_json::from_str::<SavedRecord>(line).unwrap().skip_reason().is_some());
        assert!(serde_json::from_str::<SavedRecord>(&line.replace("value", "other")).is_err());
    }
}
