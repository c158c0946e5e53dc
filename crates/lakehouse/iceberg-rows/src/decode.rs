//! Decodes the key or the value of a record.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, Value};
use convert::{JsonCodec, Payload, SchemaRequest, SchemaResponse, SchemaType, table};
use schema::framing::{Frame, Part, SchemaId};
use schema::json::{Dialect, Json, Value as JsonValue};

use crate::{Format, Record, Unmapped};

/// Beyond this many, all schemas are looked up and compiled again.
pub(crate) const SCHEMAS_MAX: usize = 256;
/// A parsed JSON value takes up to about 256 bytes.
const JSON_VALUES_MAX: usize = 1_000_000;

pub(crate) enum Decoded {
    Null,
    /// With the JSON of the properties that a JSON Schema does not declare.
    Typed(Arc<Schema>, Value, Option<String>),
    Schemaless(Json),
}

pub(crate) struct Decoder {
    part: Part,
    subject: String,
    has_subject: bool,
    known: HashMap<SchemaId, Registered>,
    /// What the registry does not have. This holds for one record only: it may be registered next.
    missing: Vec<SchemaRequest>,
    json: JsonCodec,
    pub(crate) string: Arc<Schema>,
    pub(crate) bytes: Arc<Schema>,
}

struct Registered {
    schema: SchemaResponse,
    /// By Protobuf's message indexes.
    payloads: Vec<(Vec<usize>, Box<dyn Payload>)>,
}

impl Decoder {
    pub(crate) fn new(part: Part, topic: &str) -> Self {
        Decoder {
            part,
            subject: part.subject(topic),
            has_subject: false,
            known: HashMap::new(),
            missing: Vec::new(),
            json: JsonCodec::new(true),
            string: Schema::new(Kind::String).into(),
            bytes: Schema::new(Kind::Bytes).into(),
        }
    }

    pub(crate) fn has_asked(&self, request: &SchemaRequest) -> bool {
        matches!(request, SchemaRequest::Schema { subject: Some(subject), .. }
            | SchemaRequest::Latest { subject } if *subject == self.subject)
    }

    pub(crate) fn learn(&mut self, request: SchemaRequest, response: Option<SchemaResponse>) {
        match (request, response) {
            (request, None) => self.missing.push(request),
            (SchemaRequest::Schema { id, .. }, Some(schema)) => {
                if self.known.len() >= SCHEMAS_MAX {
                    self.known.clear();
                }
                self.known.insert(id, Registered { schema, payloads: Vec::new() });
            }
            (_, Some(_)) => self.has_subject = true,
        }
    }

    pub(crate) fn end_record(&mut self) {
        self.missing.clear();
    }

    pub(crate) fn has_subject(&self) -> Result<bool, Unmapped> {
        if !self.has_subject {
            self.ask(SchemaRequest::Latest { subject: self.subject.clone() })?;
        }
        Ok(self.has_subject)
    }

    /// Returns only if the registry has responded that it has no such thing.
    fn ask(&self, request: SchemaRequest) -> Result<(), Unmapped> {
        if self.missing.contains(&request) {
            Ok(())
        } else {
            Err(Unmapped::NeedsSchema(request.into()))
        }
    }

    pub(crate) fn decode(
        &mut self,
        format: Format,
        record: &Record<'_>,
    ) -> Result<Decoded, Unmapped> {
        let bytes = if self.part == Part::Key { record.key } else { record.value };
        let Some(bytes) = bytes else { return Ok(Decoded::Null) };
        let decoded = match format {
            Format::Registry => self.registered(bytes, record)?,
            Format::Json => self.json(bytes)?,
            Format::String => {
                let text =
                    str::from_utf8(bytes).map_err(|_| bad(self.part, &"it is not valid UTF-8"))?;
                Decoded::Typed(Arc::clone(&self.string), Value::text(text), None)
            }
            Format::Bytes | Format::Auto => {
                Decoded::Typed(Arc::clone(&self.bytes), Value::Bytes(bytes.clone()), None)
            }
        };
        Ok(match decoded {
            Decoded::Typed(_, Value::Null, _)
            | Decoded::Schemaless(Json { value: JsonValue::Null, .. }) => Decoded::Null,
            other => other,
        })
    }

    fn registered(&mut self, bytes: &Bytes, record: &Record<'_>) -> Result<Decoded, Unmapped> {
        let part = self.part;
        let header = record.headers.iter().rfind(|it| it.key == part.header().as_bytes());
        let frame = Frame::read(bytes, header.and_then(|it| it.value.as_deref()))
            .filter(|frame| !matches!(frame.id, SchemaId::Id(..=0)))
            .ok_or_else(|| bad(part, &"it does not start with the magic byte and a schema ID"))?;
        let Some(known) = self.known.get_mut(&frame.id) else {
            self.ask(SchemaRequest::Schema { id: frame.id, subject: Some(self.subject.clone()) })?;
            return Err(bad(part, &format!("Schema Registry has no schema {}", frame.id)));
        };
        let (message, content) = match known.schema.schema_type {
            SchemaType::Protobuf => frame
                .protobuf_payload()
                .ok_or_else(|| bad(part, &"it has no valid Protobuf message indexes"))?,
            _ => (Vec::new(), frame.payload()),
        };
        if matches!(known.schema.schema_type, SchemaType::Json) {
            reject_window(part, content)?;
            limit_values(part, content)?;
        }
        let payload = known.payload(part, message)?;
        let (value, rest) =
            payload.read_with_rest(&bytes.slice_ref(content)).map_err(|it| bad(part, &it))?;
        Ok(Decoded::Typed(Arc::clone(payload.schema()), value, rest))
    }

    /// Reads JSON, which may be in `JsonConverter`'s envelope.
    fn json(&mut self, bytes: &Bytes) -> Result<Decoded, Unmapped> {
        let part = self.part;
        reject_window(part, bytes)?;
        limit_values(part, bytes)?;
        let mut enveloped = || {
            let data = self.json.read(bytes)?;
            let schema = data.schema.ok_or("the schema is null")?;
            Ok::<_, String>(Decoded::Typed(schema, data.value, None))
        };
        // The codec does not parse a schema that it has just seen.
        if bytes.starts_with(b"{\"schema\":{")
            && let Ok(decoded) = enveloped()
        {
            return Ok(decoded);
        }
        let json = table::parse_json(bytes, Dialect::Verbatim).map_err(|it| bad(part, &it))?;
        let is_pair = json.as_object().is_some_and(|object| object.len() == 2);
        match json.get("schema").zip(json.get("payload")).filter(|_| is_pair) {
            Some((schema, payload)) if schema.value == JsonValue::Null => {
                Ok(Decoded::Schemaless(payload.clone()))
            }
            Some((schema, _)) if schema.get("type").is_some() => {
                enveloped().map_err(|it| bad(part, &it))
            }
            _ => Ok(Decoded::Schemaless(json)),
        }
    }
}

impl Registered {
    fn payload(&mut self, part: Part, message: Vec<usize>) -> Result<&dyn Payload, Unmapped> {
        let found = self.payloads.iter().position(|(known, _)| *known == message);
        let at = found.unwrap_or(self.payloads.len());
        if found.is_none() {
            let payload = table::payload(&self.schema, &message).map_err(|error| {
                // If the first message compiles, the record has named one that does not exist.
                match table::payload(&self.schema, &[0]) {
                    Ok(_) => bad(part, &error),
                    Err(_) => {
                        Unmapped::Stop(format!("schema {} cannot be used: {error}", self.schema.id))
                    }
                }
            })?;
            self.payloads.push((message, payload));
        }
        Ok(&*self.payloads[at].1)
    }
}

/// The JSON parser ignores control characters at the end, and a window in 1970 may have only those.
fn reject_window(part: Part, json: &[u8]) -> Result<(), Unmapped> {
    if part == Part::Key && matches!(json.last_chunk::<8>(), Some([0, 0, ..])) {
        return Err(bad(part, &"it ends with bytes that are not JSON"));
    }
    Ok(())
}

/// Counts the values of a large JSON text, before the parser allocates them.
fn limit_values(part: Part, json: &[u8]) -> Result<(), Unmapped> {
    if json.len() <= JSON_VALUES_MAX {
        return Ok(());
    }
    let (mut bytes, mut is_in_string, mut count) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    if count > JSON_VALUES_MAX {
        return Err(bad(part, &format!("it has more than {JSON_VALUES_MAX} JSON values")));
    }
    Ok(())
}

fn bad(part: Part, reason: &dyn Display) -> Unmapped {
    Unmapped::Bad(format!("the {} cannot be decoded: {reason}", part.name()))
}
