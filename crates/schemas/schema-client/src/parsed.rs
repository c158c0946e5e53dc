//! A schema of the registry, with which records are encoded and decoded.

use bytes::Bytes;
use env::Clock;
use schema::framing::{self, Frame};
use schema::json::{Reader, compact_into};
use schema::{Checks, ReferencedSchema, Style, avro, json_schema, protobuf};

use crate::client::Schema;
use crate::error::Error;
use crate::rules::{Coverage, Role, RuleError, Rules, Tally};
use crate::{Format, UnappliedRule};

#[derive(Debug)]
pub(crate) enum Language {
    Avro(avro::Schema),
    Json(json_schema::Schema),
    Protobuf(Box<protobuf::Schema>),
}

/// A registered schema.
#[derive(Debug)]
pub struct ParsedSchema {
    /// Its ID in its context.
    pub id: i32,
    /// A subject that has it, with its context, and its version there; if the registry says so.
    pub subject: Option<(String, i32)>,
    pub(crate) language: Language,
    pub(crate) rules: Option<Box<Rules>>,
}

impl ParsedSchema {
    /// Parses a schema; `references` come in an order in which each needs only earlier ones.
    pub(crate) fn parse(
        found: &Schema,
        references: &[(String, String)],
        clock: &Clock,
    ) -> Result<Self, Error> {
        let references: Vec<ReferencedSchema<'_>> =
            references.iter().map(|(name, schema)| ReferencedSchema { name, schema }).collect();
        let (id, text, checks) = (found.id, &found.schema, Checks::Stored);
        let invalid = |error: schema::Error| Error::new(42205, format!("schema {id}: {error}"));
        let language = match found.schema_type.as_deref() {
            Some("JSON") => {
                let schema = json_schema::Schema::parse(text, &references, checks);
                Language::Json(schema.map_err(invalid)?)
            }
            Some("PROTOBUF") => {
                let schema = protobuf::Schema::parse(text, &references, checks);
                Language::Protobuf(Box::new(schema.map_err(invalid)?))
            }
            None | Some("AVRO") => {
                Language::Avro(avro::Schema::parse(text, &references, checks).map_err(invalid)?)
            }
            Some(other) => {
                return Err(Error::new(42205, format!("schema {id} has the unknown type {other}")));
            }
        };
        let subject = found.subject.clone().filter(|_| found.version > 0);
        let subject = subject.map(|subject| (subject, found.version));
        Ok(Self { id, subject, language, rules: Rules::of(found, clock).map(Box::new) })
    }

    /// Begins a key or value, unless the schema's rules forbid writing it.
    pub(crate) fn write_prefix(&self, out: &mut Vec<u8>) -> Result<(), UnappliedRule> {
        if let Some(rule) = self.rules.as_ref().and_then(|rules| rules.unapplied.as_ref()) {
            return Err(rule.clone());
        }
        out.extend(framing::prefix(self.id));
        Ok(())
    }

    /// Applies the rules to a key or value that starts with this schema's ID. Returns its
    /// replacement, if a transform has changed it.
    ///
    /// # Errors
    /// A rule rejects it.
    pub fn apply_rules(&self, record: &[u8]) -> Result<Option<Vec<u8>>, RuleError> {
        self.run_rules(Role::Writer, record)
    }

    /// As [`ParsedSchema::apply_rules`], for a writer that cannot store a replacement.
    ///
    /// # Errors
    /// A rule rejects the record, or a required transform applies to one of its fields.
    pub fn verify_rules(&self, record: &[u8]) -> Result<(), RuleError> {
        self.run_rules(Role::Verifier, record).map(drop)
    }

    fn run_rules(&self, role: Role, record: &[u8]) -> Result<Option<Vec<u8>>, RuleError> {
        let Some(rules) = &self.rules else { return Ok(None) };
        let frame = Frame::read(record, None).ok_or(RuleError::Framing)?;
        let prefix = &record[..record.len() - frame.payload().len()];
        let payload = rules.apply(role, &self.language, &frame, &Tally::new(&frame))?;
        Ok(payload.map(|payload| [prefix, &payload].concat()))
    }

    /// Returns a strict topic's verdict on the conditions, and what that has cost.
    pub(crate) fn check_conditions(
        &self,
        frame: &Frame<'_>,
    ) -> (Result<Coverage, RuleError>, usize) {
        let Some(rules) = &self.rules else { return (Ok(Coverage::Full), 0) };
        let tally = Tally::new(frame);
        let verdict = rules.apply(Role::Broker, &self.language, frame, &tally);
        (verdict.map(|_| tally.coverage.get()), tally.budget.spent())
    }

    /// Parses a schema without references that has no id yet. `schema_type` is `AVRO`, `JSON` or
    /// `PROTOBUF`.
    ///
    /// # Errors
    /// The schema is invalid.
    pub fn unregistered(schema_type: &str, text: &str) -> Result<Self, Error> {
        Self::parse(&Schema::unregistered(schema_type, text), &[], &Clock::os())
    }

    pub fn format(&self) -> Format {
        match self.language {
            Language::Avro(_) => Format::Avro,
            Language::Json(_) => Format::JsonSchema,
            Language::Protobuf(_) => Format::Protobuf,
        }
    }

    /// The language that it is written in: `avro`, `json schema` or `protobuf`.
    pub fn language(&self) -> &'static str {
        match self.language {
            Language::Avro(_) => "avro",
            Language::Json(_) => "json schema",
            Language::Protobuf(_) => "protobuf",
        }
    }

    /// The name of the record that it describes; for Protobuf, of the first message.
    pub fn record_name(&self) -> Option<String> {
        match &self.language {
            Language::Avro(schema) => schema.record_name(),
            Language::Json(schema) => schema.title().map(str::to_owned),
            Language::Protobuf(schema) => schema.record_name(),
        }
    }

    /// The name of the record or message that a key or value is.
    pub(crate) fn record_name_of(&self, frame: &Frame<'_>) -> Option<String> {
        match &self.language {
            Language::Protobuf(schema) => Some(message_of(schema, frame).ok()?.0),
            _ => self.record_name(),
        }
    }

    /// The full names of the messages of a Protobuf schema; none for other schemas.
    pub fn messages(&self) -> Vec<String> {
        let Language::Protobuf(schema) = &self.language else { return Vec::new() };
        schema.messages().into_iter().map(|(name, _)| name).collect()
    }

    /// An example for [`ParsedSchema::encode`] in [`Style::Readable`], without white space.
    ///
    /// # Errors
    /// There is no such message, or every value of the schema is infinite.
    pub fn example(&self, message: Option<&str>) -> Result<String, Error> {
        let example = match self.without_messages(message)? {
            Language::Avro(schema) => schema.example(),
            Language::Json(schema) => Ok(schema.example()),
            Language::Protobuf(schema) => schema.example(&named_message(schema, message)?.0),
        };
        example.map_err(|error| Error::payload(format!("schema {}: {error}", self.id)))
    }

    /// Serializes JSON in Confluent's wire format; `null` is no value. `message` is the full name of
    /// a Protobuf message, by default the first.
    ///
    /// # Errors
    /// The JSON is invalid or violates the schema or its rules, or there is an [`UnappliedRule`].
    pub fn encode(
        &self,
        json: &str,
        style: Style,
        message: Option<&str>,
    ) -> Result<Option<Bytes>, Error> {
        let mut bytes = Vec::with_capacity(json.len() + 8);
        Ok(self.encode_into(json, style, message, &mut bytes)?.then(|| bytes.into()))
    }

    /// As [`ParsedSchema::encode`], but appends to `out`. Returns false for `null`.
    ///
    /// # Errors
    /// As [`ParsedSchema::encode`]. Nothing has been appended then.
    pub fn encode_into(
        &self,
        json: &str,
        style: Style,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<bool, Error> {
        if json.trim_ascii() == "null" {
            return Ok(false);
        }
        let start = out.len();
        let changed = self.append(json, style, message, out).and_then(|()| {
            self.apply_rules(&out[start..]).map_err(|it| Error::payload(it.to_string()))
        });
        if let Some(changed) = changed.inspect_err(|_| out.truncate(start))? {
            out.truncate(start);
            out.extend(changed);
        }
        Ok(true)
    }

    fn append(
        &self,
        json: &str,
        style: Style,
        message: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let invalid = |error: schema::Error| Error::payload(format!("data: {error}"));
        self.write_prefix(out).map_err(|rule| Error::payload(rule.to_string()))?;
        match self.without_messages(message)? {
            Language::Avro(schema) => {
                let datum = schema.record_from_json(json, style).map_err(invalid)?;
                let is_bytes = schema.is_bytes();
                out.extend(if is_bytes { framing::without_avro_length(&datum) } else { &datum });
            }
            Language::Json(schema) => {
                schema.check_record(json).map_err(invalid)?;
                compact_into(json, out);
            }
            Language::Protobuf(schema) => {
                let (name, indexes) = named_message(schema, message)?;
                framing::write_indexes(out, &indexes);
                out.extend(schema.record_from_json(&name, json, style).map_err(invalid)?);
            }
        }
        Ok(())
    }

    /// All keys or values with this schema's ID that are decoded as one of these JSON texts, and
    /// perhaps more. `None` if producers can serialize a value in several ways.
    pub(crate) fn encodings(&self, texts: &[String], style: Style) -> Option<Vec<Bytes>> {
        let Language::Avro(schema) = &self.language else { return None };
        let encode = |text: &String| {
            let datum = schema.record_from_json(text, style).ok()?;
            Some(Bytes::from([&framing::prefix(self.id)[..], &datum].concat()))
        };
        let all: Vec<Bytes> = texts.iter().filter_map(encode).collect();
        let may_be_missed = all.is_empty() && schema.has_validated_strings();
        (schema.has_one_encoding() && !may_be_missed).then_some(all)
    }

    /// The language, after checking that only Protobuf is asked for a message.
    fn without_messages(&self, message: Option<&str>) -> Result<&Language, Error> {
        if message.is_some() && self.format() != Format::Protobuf {
            let what = format!("schema {} is not Protobuf, so it has no messages", self.id);
            return Err(Error::payload(what));
        }
        Ok(&self.language)
    }

    /// Says where a key or value violates the schema.
    pub(crate) fn check(&self, frame: &Frame<'_>) -> Result<(), String> {
        match &self.language {
            Language::Avro(schema) if schema.is_bytes() => Ok(()),
            Language::Avro(schema) => {
                schema.check_record(frame.payload()).map_err(|error| error.to_string())
            }
            Language::Json(schema) => {
                schema.check_record(utf8(frame)?).map_err(|error| error.to_string())
            }
            Language::Protobuf(schema) => {
                let (name, payload) = message_of(schema, frame)?;
                schema.check_record(&name, payload).map_err(|error| error.to_string())
            }
        }
    }

    /// The JSON of a key or value, or why it is invalid.
    pub(crate) fn decode(&self, frame: &Frame<'_>, style: Style) -> Result<String, String> {
        let json = match &self.language {
            Language::Avro(schema) if schema.is_bytes() => {
                schema.record_to_json(&framing::with_avro_length(frame.payload()), style)
            }
            Language::Avro(schema) => schema.record_to_json(frame.payload(), style),
            Language::Json(_) => {
                let text = utf8(frame)?;
                let mut reader = Reader::new(text);
                reader.skip().and_then(|()| reader.finish()).map_err(|error| {
                    let (line, column) = error.position(text);
                    format!("invalid JSON: {} at line {line} column {column}", error.cause())
                })?;
                Ok(text.to_owned())
            }
            Language::Protobuf(schema) => {
                let (name, payload) = message_of(schema, frame)?;
                schema.record_to_json(&name, payload, style)
            }
        };
        json.map_err(|error| error.to_string())
    }
}

pub(crate) fn utf8<'a>(frame: &Frame<'a>) -> Result<&'a str, String> {
    // The fast check does not say where the bytes are invalid.
    let slowly = || str::from_utf8(frame.payload()).map_err(|error| error.to_string());
    schema::json::utf8(frame.payload()).map_or_else(slowly, Ok)
}

/// The full name and the bytes of the message in a key or value.
pub(crate) fn message_of<'a>(
    schema: &protobuf::Schema,
    frame: &Frame<'a>,
) -> Result<(String, &'a [u8]), String> {
    let found = frame.protobuf_payload();
    let found =
        found.and_then(|(indexes, payload)| Some((schema.message_name(&indexes)?, payload)));
    found.ok_or_else(|| "the record has no valid Protobuf message indexes".to_owned())
}

/// The full name and the indexes of a message; of the first, without a name.
pub(crate) fn named_message(
    schema: &protobuf::Schema,
    name: Option<&str>,
) -> Result<(String, Vec<usize>), Error> {
    let Some(name) = name else {
        let first = schema.record_name().map(|name| (name, vec![0]));
        return first.ok_or_else(|| Error::payload("the schema has no message"));
    };
    let found = schema.messages().into_iter().find(|(known, _)| known == name);
    found.ok_or_else(|| Error::payload(format!("the schema has no message '{name}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(kind: &str, text: &str) -> ParsedSchema {
        ParsedSchema::parse(
            &Schema { id: 7, ..Schema::unregistered(kind, text) },
            &[],
            &Clock::os(),
        )
        .unwrap()
    }

    fn decoded(schema: &ParsedSchema, bytes: &[u8]) -> Result<String, String> {
        schema.decode(&Frame::read(bytes, None).unwrap(), Style::Standard)
    }

    #[test]
    fn records_go_through_each_language() {
        let message = "syntax = \"proto3\"; message A { string a = 1; }";
        let record = r#"{"type":"record","name":"A","fields":[{"name":"a","type":"string"}]}"#;
        for (kind, text) in [("AVRO", record), ("PROTOBUF", message), ("JSON", "{}")] {
            let schema = parsed(kind, text);
            let bytes = schema.encode(r#"{ "a": "b" }"#, Style::Standard, None).unwrap().unwrap();
            assert_eq!(bytes[..5], [0, 0, 0, 0, 7], "{kind}");
            assert_eq!(decoded(&schema, &bytes).unwrap(), r#"{"a":"b"}"#, "{kind}");
            assert_eq!(schema.encode("null", Style::Standard, None).unwrap(), None);
            let example = schema.example(None).unwrap();
            assert!(schema.encode(&example, Style::Readable, None).is_ok(), "{example}");
        }
        let error = parsed("AVRO", record).encode(r#"{"b":1}"#, Style::Standard, None).unwrap_err();
        assert_eq!(error.code, 422);
    }

    #[test]
    fn only_a_schema_with_one_encoding_tells_the_bytes_of_a_key() {
        let with_field = |ty: &str| {
            let text =
                format!(r#"{{"type":"record","name":"K","fields":[{{"name":"a","type":{ty}}}]}}"#);
            let texts = [r#"{"a":3}"#.to_owned(), "3".to_owned()];
            parsed("AVRO", &text).encodings(&texts, Style::Readable)
        };
        assert_eq!(with_field(r#""long""#).unwrap(), [&b"\0\0\0\0\x07\x06"[..]]);
        assert_eq!(with_field(r#"["null","int"]"#).unwrap(), [&b"\0\0\0\0\x07\x02\x06"[..]]);
        assert_eq!(with_field(r#""boolean""#), Some(Vec::new()));
        for ambiguous in [r#"["int","long"]"#, r#""double""#, r#"{"type":"map","values":"int"}"#] {
            assert_eq!(with_field(ambiguous), None, "{ambiguous}");
        }
        assert_eq!(parsed("JSON", "{}").encodings(&["3".to_owned()], Style::Readable), None);
    }

    #[test]
    fn a_key_that_is_not_the_uuid_that_its_schema_says_is_not_excluded() {
        let schema = parsed("AVRO", r#"{"type":"string","logicalType":"uuid"}"#);
        let stored = Frame::read(b"\0\0\0\0\x07\x02a", None).unwrap();
        let shown = schema.decode(&stored, Style::Readable).unwrap();
        assert_eq!(schema.encodings(&[shown], Style::Readable), None);
        let valid = r#""123e4567-e89b-42d3-a456-426614174000""#.to_owned();
        assert_eq!(schema.encodings(&[valid], Style::Readable).unwrap().len(), 1);
    }

    #[test]
    fn avro_bytes_at_the_top_have_no_length() {
        let schema = parsed("AVRO", r#""bytes""#);
        let bytes = schema.encode(r#""abc""#, Style::Standard, None).unwrap().unwrap();
        assert_eq!(&bytes[..], b"\0\0\0\0\x07abc");
        assert_eq!(decoded(&schema, b"\0\0\0\0\x07hello world").unwrap(), r#""hello world""#);
    }

    #[test]
    fn any_message_of_a_file_can_be_written() {
        let text = "syntax = \"proto3\"; package p; message A {} \
                    message B { message C { int32 n = 1; } }";
        let schema = parsed("PROTOBUF", text);
        assert_eq!(schema.messages(), ["p.A", "p.B", "p.B.C"]);
        let bytes = schema.encode(r#"{"n":3}"#, Style::Readable, Some("p.B.C")).unwrap().unwrap();
        assert_eq!(bytes[5..], [4, 2, 0, 8, 3]);
        let in_header = Frame::read(&bytes[8..], Some(&bytes[..8])).unwrap();
        assert_eq!(schema.record_name_of(&in_header).as_deref(), Some("p.B.C"));
        assert_eq!(schema.decode(&in_header, Style::Readable).unwrap(), r#"{"n":3}"#);
        assert!(schema.encode("{}", Style::Readable, Some("C")).is_err());
    }

    #[test]
    fn a_json_payload_is_never_repaired() {
        for payload in [&b"\0\0\0\0\x07\"\xFF\""[..], b"\0\0\0\0\x07oops"] {
            assert!(decoded(&parsed("JSON", "{}"), payload).is_err());
        }
    }
}
