//! Converts the defaults of the reader's fields, whose unions are untagged, to record values.

use super::{Translation, write_bytes};
use crate::Error;
use crate::avro::{Field, Kind, TypeId, defaults};
use crate::json::{Json, Value, write_f32, write_f64, write_text};
use crate::limits::{MAX_NESTING, MAX_RECORD_BYTES};

impl Translation<'_> {
    pub(super) fn default(&mut self, field: &Field, out: &mut String) -> Result<(), Error> {
        let key = std::ptr::from_ref(field);
        if let Some(known) = self.defaults.get(&key) {
            out.push_str(known);
            return Ok(());
        }
        let mut text = String::new();
        self.default_value(field.kind, self.default_of(field)?, 0, &mut text)?;
        out.push_str(&text);
        self.defaults.insert(key, text);
        Ok(())
    }

    pub(super) fn default_of<'f>(&self, field: &'f Field) -> Result<&'f Json, Error> {
        let name = &field.name;
        let Some(default) = &field.default else {
            let what =
                format!("field '{name}' is missing from the writer schema and has no default");
            return Err(self.error(what));
        };
        if !defaults::fits(self.reader, field.kind, default)? {
            return Err(
                self.error(format!("the default of field '{name}' does not match its type"))
            );
        }
        Ok(default)
    }

    /// Writes a default that fits its type.
    fn default_value(
        &self,
        id: TypeId,
        json: &Json,
        depth: usize,
        out: &mut String,
    ) -> Result<(), Error> {
        if depth > MAX_NESTING || out.len() > MAX_RECORD_BYTES {
            let what = "bytes of a record as JSON";
            return Err(Error::TooLarge { what, limit: MAX_RECORD_BYTES });
        }
        match (&self.reader[id].kind, &json.value) {
            // The type is a 32-bit float, so the narrowing is intended.
            #[allow(clippy::cast_possible_truncation)]
            (Kind::Float, Value::Number(number)) => write_f32(out, number.as_f64() as f32),
            (Kind::Double, Value::Number(number)) => write_f64(out, number.as_f64()),
            (Kind::Bytes | Kind::Fixed(_), Value::Text(text)) => {
                let byte = |c| u8::try_from(c).unwrap_or(b'?');
                write_bytes(out, &text.chars().map(byte).collect::<Vec<_>>());
            }
            (Kind::Union(branches), _) => {
                for branch in branches {
                    if !defaults::fits(self.reader, *branch, json)? {
                        continue;
                    }
                    let kind = &self.reader[*branch].kind;
                    if matches!(kind, Kind::Null) {
                        out.push_str("null");
                        return Ok(());
                    }
                    out.push('{');
                    write_text(out, &kind.branch_name());
                    out.push(':');
                    self.default_value(*branch, json, depth + 1, out)?;
                    out.push('}');
                    return Ok(());
                }
            }
            (Kind::Array(items), Value::Array(values)) => {
                out.push('[');
                for (at, value) in values.iter().enumerate() {
                    if at > 0 {
                        out.push(',');
                    }
                    self.default_value(*items, value, depth + 1, out)?;
                }
                out.push(']');
            }
            (Kind::Map(values), Value::Object(object)) => {
                let fields = object.iter().map(|(name, value)| (name.as_str(), *values, value));
                self.default_fields(fields, depth, out)?;
            }
            (Kind::Record(record), Value::Object(object)) => {
                let fields = record.fields.iter().filter_map(|field| {
                    let value = object.get(&field.name).or(field.default.as_ref())?;
                    Some((field.name.as_str(), field.kind, value))
                });
                self.default_fields(fields, depth, out)?;
            }
            _ => json.write(out),
        }
        Ok(())
    }

    fn default_fields<'a>(
        &self,
        fields: impl Iterator<Item = (&'a str, TypeId, &'a Json)>,
        depth: usize,
        out: &mut String,
    ) -> Result<(), Error> {
        out.push('{');
        for (at, (name, id, value)) in fields.enumerate() {
            if at > 0 {
                out.push(',');
            }
            write_text(out, name);
            out.push(':');
            self.default_value(id, value, depth + 1, out)?;
        }
        out.push('}');
        Ok(())
    }
}
