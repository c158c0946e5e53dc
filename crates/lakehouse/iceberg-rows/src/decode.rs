//! Decodes the key or the value of a record.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, Value};
use convert::{JsonCodec, Payload, SchemaRequest, SchemaResponse, SchemaType, table};
use schema::framing::{Part, SchemaId};
use schema::json::View;
use topic_rows::decoded::{Decoded, check_json, read_json};
use topic_rows::decoders::Decoders;
use topic_rows::detect::{Detected, detect, is_unframed};
use topic_rows::infer::Found;

use crate::sample::Sample;
use crate::{Format, Record, Unmapped};

pub(crate) struct Decoder {
    part: Part,
    subject: String,
    /// Whether the topic's setting leaves the format open.
    is_auto: bool,
    /// See [`crate::is_legacy`].
    pub(crate) is_legacy: bool,
    /// Whether binary records without a schema ID have the subject's newest schema.
    pub(crate) is_unframed: bool,
    newest: Option<(SchemaResponse, Compiled)>,
    /// Whether `newest` was looked up after the present records were read.
    is_current: bool,
    /// The schema that was last looked up by its ID.
    last: Option<(SchemaId, SchemaResponse)>,
    /// Of the present sample.
    pub(crate) sniffed: Option<Sniffed>,
    known: Decoders<SchemaResponse, Compiled>,
    /// What the registry does not have. This holds for one record only: it may be registered next.
    missing: Vec<SchemaRequest>,
    json: JsonCodec,
    pub(crate) string: Arc<Schema>,
    pub(crate) bytes: Arc<Schema>,
}

/// [`Detected`] without its details.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sniffed {
    Format(Format),
    /// Avro or Protobuf without schema IDs.
    Unframed,
    /// JSON objects without a schema.
    Objects,
}

struct Compiled {
    /// The error says whether the record or the schema is at fault.
    payload: Result<Box<dyn Payload>, Unmapped>,
    is_json: bool,
}

impl Compiled {
    fn read(&self, part: Part, content: &Bytes) -> Result<Decoded<'static>, Unmapped> {
        if self.is_json {
            check_json(part, content).map_err(|it| bad(part, &it))?;
        }
        let payload = self.payload.as_ref().map_err(Unmapped::clone)?;
        let (value, rest) = payload.read_with_rest(content).map_err(|it| bad(part, &it))?;
        Ok(Decoded::Typed(Arc::clone(payload.schema()), value, rest))
    }
}

impl Decoder {
    pub(crate) fn new(part: Part, topic: &str, setting: Format) -> Self {
        Decoder {
            part,
            subject: part.subject(topic),
            is_auto: setting == Format::Auto,
            is_legacy: false,
            is_unframed: false,
            newest: None,
            is_current: false,
            last: None,
            sniffed: None,
            known: Decoders::new(|it: &SchemaResponse| it.schema_type == SchemaType::Protobuf),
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
            (SchemaRequest::Schema { id, .. }, Some(schema)) => {
                self.known.learn(id, schema.clone());
                self.last = Some((id, schema));
            }
            (request @ SchemaRequest::Schema { .. }, None) => self.missing.push(request),
            (_, newest) => {
                if self.newest.as_ref().map(|it| &it.0) != newest.as_ref() {
                    let compiled = newest.as_ref().map(|it| compile(self.part, it, &[0]));
                    self.newest = newest.zip(compiled);
                }
                self.is_current = true;
            }
        }
    }

    pub(crate) fn end_record(&mut self) {
        self.missing.clear();
    }

    /// New records may have been written with a newer schema.
    pub(crate) fn expire(&mut self) {
        (self.is_current, self.sniffed) = (false, None);
    }

    fn newest(&self) -> Result<Option<&(SchemaResponse, Compiled)>, Unmapped> {
        if self.is_current {
            return Ok(self.newest.as_ref());
        }
        Err(Unmapped::NeedsSchema(SchemaRequest::Latest { subject: self.subject.clone() }.into()))
    }

    /// The subject's newest schema. Only a record tells which of several Protobuf messages counts.
    pub(crate) fn declared(
        &self,
        record: Option<&Record<'_>>,
    ) -> Result<Option<Arc<Schema>>, Unmapped> {
        let Some((response, _)) = self.newest()? else { return Ok(None) };
        let is_protobuf = response.schema_type == SchemaType::Protobuf;
        if is_protobuf && record.is_none() && table::payload(response, &[1]).is_ok() {
            return Ok(None);
        }
        let framed =
            record.filter(|_| is_protobuf).and_then(|it| it.frame(self.part)?.protobuf_payload());
        let message = framed.map_or_else(|| vec![0], |it| it.0);
        // A schema that cannot be used stops the table at the first record that has it.
        Ok(table::payload(response, &message).ok().map(|it| Arc::clone(it.schema())))
    }

    /// With `any_subject`, a schema under another subject name strategy counts too.
    pub(crate) fn sniff(
        &mut self,
        sample: &Sample,
        any_subject: bool,
    ) -> Result<Sniffed, Unmapped> {
        let sniffed = self.sniffed.map_or_else(|| self.detect(sample, any_subject), Ok)?;
        self.sniffed = Some(sniffed);
        Ok(sniffed)
    }

    fn detect(&self, sample: &Sample, any_subject: bool) -> Result<Sniffed, Unmapped> {
        let newest = self.newest()?.map(|it| &it.0);
        let last = self.last.as_ref();
        let look_up = |id: Option<SchemaId>| match (id, last) {
            (None, _) => Ok(newest),
            _ if newest.is_none() && !any_subject => Ok(None),
            (Some(id), Some((known, schema))) if id == *known => Ok(Some(schema)),
            (Some(id), _) => self.ask(id).map(|()| None),
        };
        let detected = detect::<&SchemaResponse, Unmapped>(
            self.part,
            &sample.of(self.part),
            &look_up,
            |it| table::payload(it, &[0]).ok(),
        )?;
        Ok(match detected {
            Detected::Unframed(it) if it.schema_type != SchemaType::Json => Sniffed::Unframed,
            Detected::Json(Found::Described(_)) => Sniffed::Format(Format::Json),
            Detected::Json(_) => Sniffed::Objects,
            // Beside a subject, such records are bad ones, and fix no format.
            Detected::Text if newest.is_none() => Sniffed::Format(Format::String),
            Detected::Binary if newest.is_none() => Sniffed::Format(Format::Bytes),
            _ => Sniffed::Format(Format::Registry),
        })
    }

    /// Returns only if the registry has responded that it has no such thing.
    fn ask(&self, id: SchemaId) -> Result<(), Unmapped> {
        let request = SchemaRequest::Schema { id, subject: Some(self.subject.clone()) };
        if self.missing.contains(&request) {
            Ok(())
        } else {
            Err(Unmapped::NeedsSchema(request.into()))
        }
    }

    pub(crate) fn decode<'a>(
        &mut self,
        format: Format,
        record: &Record<'a>,
    ) -> Result<Decoded<'a>, Unmapped> {
        let Some(bytes) = record.part(self.part) else { return Ok(Decoded::Null) };
        let is_open = self.is_auto && !self.is_legacy;
        let decoded = match format {
            Format::Registry => self.registered(bytes, record)?,
            // The topic's producers are moving to a schema.
            Format::Json
                if is_open && record.frame(self.part).is_some() && self.newest()?.is_some() =>
            {
                self.registered(bytes, record)?
            }
            Format::Json => self.plain(bytes)?,
            Format::String => match str::from_utf8(bytes) {
                Ok(text) => Decoded::Typed(Arc::clone(&self.string), Value::text(text), None),
                Err(_) if is_open => return self.decode(Format::Bytes, record),
                Err(_) => return Err(bad(self.part, &"it is not valid UTF-8")),
            },
            Format::Bytes | Format::Auto => {
                Decoded::Typed(Arc::clone(&self.bytes), Value::Bytes(bytes.clone()), None)
            }
        };
        Ok(match decoded {
            Decoded::Typed(_, Value::Null, _) | Decoded::Schemaless(View::Null) => Decoded::Null,
            other => other,
        })
    }

    fn plain<'a>(&mut self, bytes: &'a Bytes) -> Result<Decoded<'a>, Unmapped> {
        read_json(&mut self.json, self.part, bytes).map_err(|it| bad(self.part, &it))
    }

    fn registered<'a>(
        &mut self,
        bytes: &'a Bytes,
        record: &Record<'_>,
    ) -> Result<Decoded<'a>, Unmapped> {
        let part = self.part;
        if self.is_unframed
            && let Some((_, compiled)) = self.newest()?
        {
            let payload = compiled.payload.as_ref().map_err(Unmapped::clone)?;
            if is_unframed(&**payload, bytes, record.schema_header(part).map(|it| &it[..])) {
                return compiled.read(part, bytes);
            }
        }
        let Some(frame) = record.frame(part) else { return self.without_id(bytes) };
        let found = self.known.learned(&frame, |it, at| compile(part, it, at));
        let Some((compiled, content)) = found.map_err(|it| bad(part, &it))? else {
            self.ask(frame.id)?;
            return Err(bad(part, &format!("Schema Registry has no schema {}", frame.id)));
        };
        compiled.read(part, &bytes.slice_ref(content))
    }

    /// A JSON object fills the columns of any kind of subject.
    fn without_id<'a>(&mut self, bytes: &'a Bytes) -> Result<Decoded<'a>, Unmapped> {
        if !self.is_legacy
            && self.part == Part::Value
            && bytes.trim_ascii_start().starts_with(b"{")
            && let Some((_, compiled)) = self.newest()?
        {
            return if compiled.is_json {
                compiled.read(self.part, bytes)
            } else {
                self.plain(bytes)
            };
        }
        Err(bad(self.part, &"it does not start with the magic byte and a schema ID"))
    }
}

fn compile(part: Part, schema: &SchemaResponse, message: &[usize]) -> Compiled {
    let blame = |error: convert::Error| match table::payload(schema, &[0]) {
        // If the first message compiles, the record has named one that does not exist.
        Ok(_) => bad(part, &error),
        Err(_) => Unmapped::Stop(format!("schema {} cannot be used: {error}", schema.id)),
    };
    let is_json = schema.schema_type == SchemaType::Json;
    Compiled { payload: table::payload(schema, message).map_err(blame), is_json }
}

fn bad(part: Part, reason: &dyn Display) -> Unmapped {
    Unmapped::Bad(format!("the {} cannot be decoded: {reason}", part.name()))
}
