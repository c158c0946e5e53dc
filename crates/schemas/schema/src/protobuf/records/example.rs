//! An example message in readable JSON.

use std::collections::HashSet;

use super::layout::{Form, Layouts, Type};
use crate::Error;
use crate::error::Path;
use crate::json::write_text;
use crate::limits::{EXAMPLE_BYTES, MAX_RECORD_LEVELS, MAX_SCHEMA_BYTES};

pub(super) struct Example<'a> {
    pub(super) layouts: Layouts<'a>,
    /// The messages that enclose the current value.
    pub(super) open: Vec<String>,
    pub(super) out: String,
}

/// The example of a message whose JSON is not its fields.
fn special(name: &str) -> Option<&'static str> {
    Some(match name.strip_prefix("google.protobuf.").unwrap_or(name) {
        "confluent.type.Decimal" => "0.5",
        "google.type.Date" => r#""2026-01-31""#,
        "google.type.TimeOfDay" => r#""12:30:00""#,
        _ if !name.starts_with("google.protobuf.") => return None,
        "Timestamp" => r#""2026-01-31T12:30:00Z""#,
        "Duration" => r#""1.500s""#,
        "FieldMask" => r#""path""#,
        "Any" => r#"{"@type":"type.googleapis.com/google.protobuf.StringValue","value":"string"}"#,
        "Struct" => r#"{"key":"string"}"#,
        "ListValue" => r#"["string"]"#,
        "Value" | "StringValue" => scalar("string"),
        "BytesValue" => scalar("bytes"),
        "BoolValue" => scalar("bool"),
        "DoubleValue" | "FloatValue" => scalar("double"),
        "Int32Value" | "UInt32Value" => scalar("int32"),
        "Int64Value" | "UInt64Value" => scalar("int64"),
        _ => return None,
    })
}

fn scalar(word: &str) -> &'static str {
    match word {
        "string" => r#""string""#,
        "bytes" => r#""Ynl0ZXM=""#,
        "bool" => "true",
        "float" | "double" => "1.5",
        _ if word.ends_with("64") => r#""1""#,
        _ => "1",
    }
}

impl Example<'_> {
    pub(super) fn message(&mut self, name: &str) -> Result<(), Error> {
        if self.open.len() > MAX_RECORD_LEVELS || self.out.len() > MAX_SCHEMA_BYTES {
            return Err(Error::TooLarge { what: "bytes of an example", limit: MAX_SCHEMA_BYTES });
        }
        let layout = self.layouts.usable(name, &Path::default())?;
        if let Some(example) = special(name).filter(|_| layout.is_well_known) {
            self.out.push_str(example);
            return Ok(());
        }
        self.open.push(name.to_owned());
        self.out.push('{');
        let (mut oneofs, mut separator) = (HashSet::new(), "");
        for slot in &layout.slots {
            let (Form::One(of) | Form::Many(of) | Form::Map(_, of)) = &slot.form;
            let recurs = of.message().is_some_and(|name| self.open.iter().any(|it| it == name));
            let is_left_out = !slot.is_required && (recurs || self.out.len() > EXAMPLE_BYTES);
            if is_left_out || slot.oneof.as_ref().is_some_and(|oneof| !oneofs.insert(oneof)) {
                continue;
            }
            self.out.push_str(std::mem::replace(&mut separator, ","));
            write_text(&mut self.out, &slot.json_name);
            let (open, close) = match &slot.form {
                Form::One(_) => (":", ""),
                Form::Many(_) => (":[", "]"),
                Form::Map(Type::Scalar(key), _) if key == "string" => (r#":{"key":"#, "}"),
                Form::Map(Type::Scalar(key), _) if key == "bool" => (r#":{"true":"#, "}"),
                Form::Map(..) => (r#":{"1":"#, "}"),
            };
            self.out.push_str(open);
            self.value(of)?;
            self.out.push_str(close);
        }
        self.out.push('}');
        self.open.pop();
        Ok(())
    }

    fn value(&mut self, of: &Type) -> Result<(), Error> {
        match of {
            Type::Scalar(word) => self.out.push_str(scalar(word)),
            Type::Enum(of) => {
                // By convention the value 0 means "unspecified".
                let set = of.constants.iter().find(|constant| constant.number != 0);
                let constant = set.or_else(|| of.constants.first());
                write_text(&mut self.out, constant.map_or("", |constant| &constant.name));
            }
            Type::Message(name) | Type::Group(name) => self.message(name)?,
        }
        Ok(())
    }
}
