//! Fields that both schemas have: their types and labels.

use super::{Comparison, Placed, Scopes};
use crate::Error;
use crate::protobuf::elements::{Definition, Kind, Label, is_scalar};
use crate::protobuf::names::{Known, Names};

/// The wire representation of a value, as far as the registry distinguishes it.
#[derive(Debug, PartialEq, Eq)]
enum Form {
    Scalar(&'static str),
    Map(String, String),
    Message,
}

impl Comparison<'_> {
    pub(super) fn field(
        &mut self,
        (oneof, reader): Placed<'_>,
        (_, writer): Placed<'_>,
        scopes: &Scopes,
    ) -> Result<(), Error> {
        let depth = self.path.len();
        self.path.extend(oneof.map(str::to_owned));
        self.path.push(reader.number.to_string());
        let labels = reader.label.zip(writer.label);
        self.kinds(&reader.kind, &writer.kind, labels, scopes)?;
        self.path.truncate(depth);
        Ok(())
    }

    fn kinds(
        &mut self,
        reader: &Kind,
        writer: &Kind,
        labels: Option<(Label, Label)>,
        scopes: &Scopes,
    ) -> Result<(), Error> {
        self.step(1)?;
        let forms =
            (form(self.reader, reader, &scopes.reader), form(self.writer, writer, &scopes.writer));
        match forms {
            (Form::Scalar(read), Form::Scalar(written)) => {
                let changed = labels.is_some_and(|(read, written)| read != written);
                if read != written {
                    self.add("FIELD_SCALAR_KIND_CHANGED", &[]);
                } else if changed && read != "string" {
                    self.add("FIELD_NUMERIC_LABEL_CHANGED", &[]);
                }
            }
            (Form::Map(read_key, read), Form::Map(written_key, written)) => {
                let (read_key, written_key) = (Kind::Named(read_key), Kind::Named(written_key));
                self.kinds(&read_key, &written_key, None, scopes)?;
                self.kinds(&Kind::Named(read), &Kind::Named(written), None, scopes)?;
            }
            (Form::Message, Form::Message) => self.messages(reader, writer, scopes)?,
            _ => self.add("FIELD_KIND_CHANGED", &[]),
        }
        Ok(())
    }

    /// Compares the names of two message types, and the types if they come from other schemas.
    fn messages(&mut self, reader: &Kind, writer: &Kind, scopes: &Scopes) -> Result<(), Error> {
        let (Kind::Named(reader), Kind::Named(writer)) = (reader, writer) else { return Ok(()) };
        let read = self.reader.resolve(reader, &scopes.reader);
        let written = self.writer.resolve(writer, &scopes.writer);
        let (Some((read_name, read)), Some((written_name, written))) = (read, written) else {
            if reader != writer {
                self.add("FIELD_NAMED_TYPE_CHANGED", &[]);
            }
            return Ok(());
        };
        let local = without_package(&read_name, read).to_owned();
        if local != without_package(&written_name, written) {
            self.add("FIELD_NAMED_TYPE_CHANGED", &[]);
            return Ok(());
        }
        // Types of the schema itself are compared where they are defined.
        if read.origin.source == written.origin.source {
            return Ok(());
        }
        let definitions = (&read.definition, &written.definition);
        let (Definition::Message(read), Definition::Message(written)) = definitions else {
            return Ok(());
        };
        let before = self.reasons.len();
        let path = std::mem::replace(&mut self.path, local.split('.').map(str::to_owned).collect());
        let inside = Scopes { reader: read_name, writer: written_name };
        self.message(read, written, &inside)?;
        self.path = path;
        if self.reasons.len() > before {
            self.add("FIELD_NAMED_TYPE_CHANGED", &[]);
        }
        Ok(())
    }
}

fn without_package<'a>(full: &'a str, known: &Known) -> &'a str {
    let package = known.origin.package.as_deref().unwrap_or_default();
    let local = full.strip_prefix(package).and_then(|local| local.strip_prefix('.'));
    local.filter(|_| !package.is_empty()).unwrap_or(full)
}

fn form(names: &Names, kind: &Kind, scope: &str) -> Form {
    let word = match kind {
        Kind::Map(key, value) => return Form::Map(key.clone(), value.clone()),
        Kind::Named(word) => word.as_str(),
    };
    if is_scalar(word) {
        return Form::Scalar(match word {
            "sint32" | "sint64" => "signed",
            "string" | "bytes" => "string",
            "fixed32" | "sfixed32" => "fixed32",
            "fixed64" | "sfixed64" => "fixed64",
            "float" => "float",
            "double" => "double",
            _ => "number",
        });
    }
    match names.resolve(word, scope) {
        Some((_, Known { definition: Definition::Enum(_), .. })) => Form::Scalar("number"),
        Some((entry, Known { definition: Definition::Message(message), .. }))
            if message.is_map_entry() =>
        {
            // Names are resolved in the scope of the map entry.
            let part = |name: &str| {
                let field = message.fields.iter().find(|field| field.name == name);
                match field.map(|field| &field.kind) {
                    Some(Kind::Named(word)) => match names.resolve(word, &entry) {
                        Some((full, _)) if !is_scalar(word) => format!(".{full}"),
                        _ => word.clone(),
                    },
                    _ => String::new(),
                }
            };
            Form::Map(part("key"), part("value"))
        }
        _ => Form::Message,
    }
}
