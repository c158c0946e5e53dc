//! Objects with one piece for each record: JSON, CSV, raw bytes.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use connector::{Data, Refused, SinkRecord, Value};
use convert::Converter;

use super::compress::{Compression, Compressor};
use super::{Writer, converter};

/// What a record looks like in an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// The value alone as JSON, or an object with some parts of the record.
    Json { parts: Option<Vec<Field>>, is_array: bool, base64_decimals: bool },
    /// The bytes of the value, with something after each.
    Bytes { separator: String, extension: String },
    /// Parts of the record between commas.
    Csv { parts: Vec<Field>, base64: bool },
}

/// A part of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    Key,
    Value,
    Offset,
    Timestamp,
    Headers,
}

impl Field {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "key" => Field::Key,
            "value" => Field::Value,
            "offset" => Field::Offset,
            "timestamp" => Field::Timestamp,
            "headers" => Field::Headers,
            _ => return None,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Field::Key => "key",
            Field::Value => "value",
            Field::Offset => "offset",
            Field::Timestamp => "timestamp",
            Field::Headers => "headers",
        }
    }
}

impl Layout {
    pub(super) fn extension(&self) -> &str {
        match self {
            Layout::Json { .. } => ".json",
            Layout::Bytes { extension, .. } => extension,
            Layout::Csv { .. } => "",
        }
    }
}

/// An object of lines.
pub(super) struct Lines {
    layout: Arc<Layout>,
    json: Box<dyn Converter>,
    staged: Bytes,
    output: Compressor,
    records: u64,
}

impl Lines {
    pub(super) fn begin(layout: &Layout, compression: Compression) -> Result<Self, String> {
        let is_base64 = matches!(layout, Layout::Json { base64_decimals: true, .. });
        let settings = [
            ("schemas.enable", "false"),
            ("decimal.format", if is_base64 { "BASE64" } else { "NUMERIC" }),
            // The connector's own converter has replaced nulls already, if that was wanted.
            ("replace.null.with.default", "false"),
        ];
        Ok(Lines {
            layout: Arc::new(layout.clone()),
            json: converter("org.apache.kafka.connect.json.JsonConverter", &settings)?,
            staged: Bytes::new(),
            output: Compressor::new(compression).map_err(|error| error.to_string())?,
            records: 0,
        })
    }

    fn json_bytes(&mut self, data: &Data) -> Result<Bytes, Refused> {
        let json = self.json.write("", data).map_err(|error| Refused(error.to_string()))?;
        Ok(json.unwrap_or_else(|| Bytes::from_static(b"null")))
    }

    fn json(&mut self, data: &Data) -> Result<String, Refused> {
        String::from_utf8(self.json_bytes(data)?.into()).map_err(|error| Refused(error.to_string()))
    }

    fn part(&mut self, record: &SinkRecord, field: Field) -> Result<String, Refused> {
        Ok(match field {
            Field::Key => self.json(&record.record.key)?,
            Field::Value => self.json(&record.record.value)?,
            Field::Offset => record.offset.to_string(),
            Field::Timestamp => match record.record.timestamp {
                Some(ms) => quoted(&iso(ms)),
                None => "null".to_owned(),
            },
            Field::Headers => {
                let mut parts = Vec::new();
                for header in &record.record.headers {
                    let value = self.json(&header.data)?;
                    parts.push(format!("{{\"key\":{},\"value\":{value}}}", quoted(&header.name)));
                }
                format!("[{}]", parts.join(","))
            }
        })
    }

    fn line(&mut self, record: &SinkRecord, data: &Data) -> Result<Bytes, Refused> {
        let layout = Arc::clone(&self.layout);
        match &*layout {
            Layout::Json { parts: None, .. } => self.json_bytes(data),
            Layout::Json { parts: Some(parts), .. } => {
                let mut written = Vec::new();
                for field in parts {
                    written.push(format!("\"{}\":{}", field.name(), self.part(record, *field)?));
                }
                Ok(format!("{{{}}}", written.join(",")).into())
            }
            Layout::Bytes { separator, .. } => {
                let mut line = bytes(&data.value)?;
                line.extend_from_slice(separator.as_bytes());
                Ok(line.into())
            }
            Layout::Csv { parts, base64 } => {
                let mut written = Vec::new();
                for field in parts {
                    written.push(self.csv(record, *field, *base64)?);
                }
                Ok(written.join(",").into())
            }
        }
    }

    fn csv(&mut self, record: &SinkRecord, field: Field, base64: bool) -> Result<String, Refused> {
        Ok(match field {
            // The key is always in base64.
            Field::Key if record.record.key.value.is_null() => String::new(),
            Field::Key => BASE64_STANDARD.encode(bytes(&record.record.key.value)?),
            Field::Value if record.record.value.value.is_null() => String::new(),
            Field::Value if base64 => BASE64_STANDARD.encode(bytes(&record.record.value.value)?),
            Field::Value => String::from_utf8(bytes(&record.record.value.value)?)
                .map_err(|_| Refused("the record value is not valid UTF-8".to_owned()))?,
            Field::Offset => record.offset.to_string(),
            Field::Timestamp => record.record.timestamp.map(iso).unwrap_or_default(),
            Field::Headers => {
                let mut parts = Vec::new();
                for header in &record.record.headers {
                    let name = BASE64_STANDARD.encode(header.name.as_bytes());
                    let value = BASE64_STANDARD.encode(self.json(&header.data)?);
                    parts.push(format!("{name}:{value}"));
                }
                parts.join(";")
            }
        })
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn iso(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).unwrap_or_default().to_string()
}

fn bytes(value: &Value) -> Result<Vec<u8>, Refused> {
    match value {
        Value::Bytes(bytes) => Ok(bytes.to_vec()),
        Value::String(text) => Ok(text.as_bytes().to_vec()),
        _ => {
            let reason =
                "this format requires bytes or a string; use ByteArrayConverter or StringConverter";
            Err(Refused(reason.to_owned()))
        }
    }
}

impl Writer for Lines {
    fn stage(&mut self, record: &SinkRecord, data: &Data) -> Result<(), Refused> {
        self.staged = self.line(record, data)?;
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        let line = std::mem::take(&mut self.staged);
        let before: &[u8] = match (&*self.layout, self.records) {
            (Layout::Json { is_array: true, .. }, 0) => b"[\n",
            (Layout::Json { is_array: true, .. }, _) => b",\n",
            (Layout::Csv { .. }, 1..) => b"\n",
            _ => b"",
        };
        let after: &[u8] = match *self.layout {
            Layout::Json { is_array: false, .. } => b"\n",
            _ => b"",
        };
        for part in [before, &line, after] {
            self.output.write(part).map_err(|error| error.to_string())?;
        }
        self.records += 1;
        Ok(())
    }

    fn ready(&mut self) -> usize {
        self.output.output().len()
    }

    fn working_memory(&self) -> usize {
        self.output.working_memory()
    }

    fn take(&mut self) -> Vec<u8> {
        std::mem::take(self.output.output())
    }

    fn end(&mut self) -> Result<(), String> {
        let end: &[u8] = match *self.layout {
            Layout::Json { is_array: true, .. } => b"\n]",
            _ => b"",
        };
        let ended = self.output.write(end).and_then(|()| self.output.end());
        ended.map_err(|error| error.to_string())
    }
}
