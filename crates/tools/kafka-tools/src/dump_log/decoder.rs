//! Decodes keys and values.

use records::RecordView;
use wire::consumer_protocol::shapes::{
    CONSUMER_PROTOCOL_ASSIGNMENT, CONSUMER_PROTOCOL_SUBSCRIPTION,
};
use wire::shape::{Pair, Shape, UnknownType, base64, framed_json, key_json};
use wire::stored::group::GroupMetadataValue;
use wire::stored::{group, metadata, share, txn};
use wire::{Bytes, DecodeError, Reader};

use super::{Error, remote};
use crate::options::Given;
use crate::transactions::with_status_name;

/// The format of keys and values.
#[derive(Debug, Clone, Copy)]
pub(super) enum Decoder {
    /// Text.
    Text,
    /// Records of a coordinator.
    Coordinator(&'static [Pair]),
    /// Records of the cluster's metadata.
    Metadata,
    /// Records about segments in tiered storage.
    Remote,
}

/// The record type for the metadata of classic groups.
const GROUP_METADATA: u16 = 2;

impl Decoder {
    /// Reads the decoder from the options.
    ///
    /// # Errors
    /// The decoder is unknown.
    pub(super) fn of(given: &Given) -> Result<Self, Error> {
        let decoders = [
            ("offsets-decoder", Self::Coordinator(group::SHAPES)),
            ("transaction-log-decoder", Self::Coordinator(txn::SHAPES)),
            ("cluster-metadata-decoder", Self::Metadata),
            ("remote-log-metadata-decoder", Self::Remote),
            ("share-group-state-decoder", Self::Coordinator(share::SHAPES)),
        ];
        if let Some((_, decoder)) = decoders.into_iter().find(|(name, _)| given.has(name)) {
            return Ok(decoder);
        }
        for option in ["key-decoder-class", "value-decoder-class"] {
            if let Some(class) =
                given.one(option)?.filter(|class| !class.ends_with("StringDecoder"))
            {
                return Err(Error::Refused(format!(
                    "cannot load the Java class {class}; only \
                     org.apache.kafka.tools.api.StringDecoder is supported"
                )));
            }
        }
        Ok(Self::Text)
    }

    /// Tells whether the user has chosen a decoder, which also means that records are shown.
    pub(super) fn is_asked_for(self) -> bool {
        !matches!(self, Self::Text)
    }

    /// Tells whether keys and values are shown.
    pub(super) fn is_printing(self, given: &Given) -> bool {
        let implied = ["print-data-log", "key-decoder-class", "value-decoder-class"];
        self.is_asked_for() || implied.iter().any(|name| given.has(name))
    }

    /// Formats key and value.
    pub(super) fn decode(
        self,
        record: &RecordView<'_>,
    ) -> Result<(Option<String>, Option<String>), Error> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let offset = record.offset;
        let value = record.value.map(Bytes::copy_from_slice);
        match self {
            Self::Text => Ok((record.key.map(text), record.value.map(text))),
            Self::Coordinator(table) => {
                let Some(key) = record.key.map(Bytes::copy_from_slice) else {
                    return Err(Error::Refused(format!(
                        "Failed to decode message at offset {offset} using the specified decoder \
                         (message had a missing key)"
                    )));
                };
                Ok(coordinator(table, &key, value.as_ref()).unwrap_or_else(|error| match error {
                    Skipped::Unknown(UnknownType(kind)) => {
                        let text =
                            format!("Unknown record type {kind} at offset {offset}, skipping.");
                        (Some(text), None)
                    }
                    Skipped::Unreadable(error) => {
                        (Some(format!("Error at offset {offset}, skipping. {error}")), None)
                    }
                }))
            }
            Self::Metadata => {
                let read = framed_json(metadata::SHAPES, &value.unwrap_or_default());
                let shown = match read {
                    Ok(Ok((row, version, data))) => {
                        let name = row.name;
                        format!("{{\"type\":\"{name}\",\"version\":{version},\"data\":{data}}}")
                    }
                    Ok(Err(UnknownType(kind))) => {
                        format!("Error at {offset}, skipping. Unknown metadata id {kind}")
                    }
                    Err(error) => format!("Error at {offset}, skipping. {error}"),
                };
                Ok((None, Some(shown)))
            }
            Self::Remote => {
                let shown = remote::show(value.unwrap_or_default())
                    .unwrap_or_else(|error| format!("Error at offset {offset}, skipping. {error}"));
                Ok((None, Some(shown)))
            }
        }
    }
}

/// The reason why a record is skipped.
enum Skipped {
    Unknown(UnknownType),
    Unreadable(String),
}

/// Returns Apache Kafka's message for an invalid key or value. Both begin with two bytes that have
/// their type or version.
fn unreadable(name: &str, bytes: &[u8], error: &DecodeError) -> Skipped {
    let Some(version) = bytes.first_chunk().map(|bytes| i16::from_be_bytes(*bytes)) else {
        return Skipped::Unreadable(format!("Could not read version from {name}'s buffer."));
    };
    let reason = match error {
        // Java's buffer exceptions have no message.
        DecodeError::Truncated { .. } => "null".to_owned(),
        error => error.to_string(),
    };
    Skipped::Unreadable(format!(
        "Could not read record with version {version} from {name}'s buffer due to: {reason}."
    ))
}

fn coordinator(
    table: &'static [Pair],
    key: &Bytes,
    value: Option<&Bytes>,
) -> Result<(Option<String>, Option<String>), Skipped> {
    let read = key_json(table, key).map_err(|error| unreadable("key", key, &error))?;
    let (pair, data) = read.map_err(Skipped::Unknown)?;
    let kind = pair.record_type;
    let key = format!("{{\"type\":\"{kind}\",\"data\":{data}}}");
    let Some(value) = value else { return Ok((Some(key), Some("<DELETE>".to_owned()))) };
    let of_value = |error| unreadable("value", value, &error);
    let (version, mut data) = pair.value_json(value).map_err(of_value)?;
    if std::ptr::eq(table, group::SHAPES) && kind == GROUP_METADATA {
        data = with_members(data, value).map_err(of_value)?;
    }
    if std::ptr::eq(table, txn::SHAPES) {
        data = with_status_name(data);
    }
    Ok((Some(key), Some(format!("{{\"version\":\"{version}\",\"data\":{data}}}"))))
}

/// Replaces the bytes of the members' subscriptions and assignments in `data` by their content.
fn with_members(data: String, value: &Bytes) -> Result<String, DecodeError> {
    let mut reader = Reader::new(value.clone());
    let version = reader.i16()?;
    let value = GroupMetadataValue::decode(&mut reader, version)?;
    if &*value.protocol_type != "consumer" {
        return Ok(data);
    }
    let (mut shown, mut rest) = (String::with_capacity(data.len()), data.as_str());
    for member in value.members {
        let parts = [
            ("subscription", member.subscription, &CONSUMER_PROTOCOL_SUBSCRIPTION),
            ("assignment", member.assignment, &CONSUMER_PROTOCOL_ASSIGNMENT),
        ];
        for (name, bytes, shape) in parts {
            // No text can contain such quotes, so this is the field.
            let field = format!("\"{name}\":");
            let raw = format!("\"{}\"", base64(&bytes));
            let Some(at) = rest.find(&format!("{field}{raw}")) else { continue };
            shown += &rest[..at + field.len()];
            shown += &versioned(shape, bytes).unwrap_or_else(|_| raw.clone());
            rest = &rest[at + field.len() + raw.len()..];
        }
    }
    Ok(shown + rest)
}

fn versioned(shape: &Shape, bytes: Bytes) -> Result<String, DecodeError> {
    let mut reader = Reader::new(bytes);
    let version = reader.i16()?;
    shape.json(&mut reader, version)
}
