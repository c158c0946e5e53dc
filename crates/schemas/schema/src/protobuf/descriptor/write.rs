//! Writes a schema as a descriptor, for clients that have no parser of `.proto` files.

use super::options::{self, Table};
use super::{TYPES, options::Form};
use crate::protobuf::binary::{WireType, write_bytes, write_key, write_number};
use crate::protobuf::elements::{
    Definition, Enum, Extend, Field, File, Group, Kind, Label, Message, Reserved, Service, Setting,
    Syntax, Value,
};
use crate::protobuf::names::{Names, join};

const GROUP: i32 = 10;
const MESSAGE: i32 = 11;
const ENUM: i32 = 14;

/// A message that is being encoded.
#[derive(Default)]
pub(super) struct Bytes(Vec<u8>);

impl Bytes {
    pub(super) fn text(&mut self, field: u32, text: &str) {
        write_bytes(&mut self.0, field, text.as_bytes());
    }

    pub(super) fn message(&mut self, field: u32, message: &Bytes) {
        write_bytes(&mut self.0, field, &message.0);
    }

    /// Negative numbers take 64 bits, whatever their type.
    pub(super) fn number(&mut self, field: u32, value: i32) {
        write_key(&mut self.0, field, WireType::Number);
        write_number(&mut self.0, i64::from(value).cast_unsigned());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Options, if there are any that descriptors know.
    fn options(&mut self, field: u32, settings: &[Setting], table: Table, meta: &str) {
        let options = options::write(settings, table, meta);
        if !options.is_empty() {
            self.message(field, &options);
        }
    }
}

pub(in crate::protobuf) fn write(file: &File, names: &Names) -> Vec<u8> {
    let writer = Writer { names, is_proto3: file.syntax == Some(Syntax::Proto3) };
    let scope = file.package.as_deref().unwrap_or_default();
    let mut out = Bytes::default();
    if !scope.is_empty() {
        out.text(2, scope);
    }
    file.imports.iter().chain(&file.public_imports).for_each(|path| out.text(3, path));
    for at in file.imports.len()..file.imports.len() + file.public_imports.len() {
        out.number(10, number(at));
    }
    writer.types(&mut out, (4, 5), &file.types, scope);
    file.services.iter().for_each(|service| out.message(6, &writer.service(service, scope)));
    writer.extends(&mut out, (7, 4), &file.extends, scope);
    out.options(8, &file.options, options::FILE, "file_meta");
    match file.syntax {
        Some(Syntax::Proto3) => out.text(12, "proto3"),
        Some(Syntax::Proto2) => out.text(12, "proto2"),
        None => {}
    }
    out.0
}

/// A schema's size bounds all indexes in it.
fn number(place: usize) -> i32 {
    i32::try_from(place).unwrap_or(i32::MAX)
}

struct Writer<'a> {
    names: &'a Names,
    is_proto3: bool,
}

impl Writer<'_> {
    fn types(&self, out: &mut Bytes, fields: (u32, u32), types: &[Definition], scope: &str) {
        for definition in types {
            match definition {
                Definition::Message(message) => {
                    out.message(fields.0, &self.message(message, scope))
                }
                Definition::Enum(of) => out.message(fields.1, &enumeration(of)),
            }
        }
    }

    /// The fully qualified name of a type, with a leading dot. An unresolved name is unchanged.
    fn full(&self, written: &str, scope: &str) -> (String, Option<i32>) {
        match self.names.resolve(written, scope) {
            Some((name, known)) => {
                let is_message = known.definition.message().is_some();
                (format!(".{name}"), Some(if is_message { MESSAGE } else { ENUM }))
            }
            None => (written.to_owned(), None),
        }
    }

    fn message(&self, message: &Message, scope: &str) -> Bytes {
        let scope = &join(Some(scope), &message.name);
        let (mut out, mut oneofs, mut added) = (Bytes::default(), Vec::new(), Vec::new());
        out.text(1, &message.name);
        let plain = message.fields.iter().map(|field| (None, field));
        let in_oneofs = message.oneofs.iter().enumerate();
        let in_oneofs = in_oneofs
            .flat_map(|(at, oneof)| oneof.fields.iter().map(move |field| (Some(at), field)));
        for (oneof, field) in plain.chain(in_oneofs) {
            let mut written = self.field(field, scope);
            if let Some(at) = oneof {
                written.number(9, number(at));
            } else if self.is_proto3 && field.label == Some(Label::Optional) {
                // Such a field is alone in a synthetic oneof, after the declared ones.
                written.number(9, number(message.oneofs.len() + oneofs.len()));
                written.number(17, 1);
                oneofs.push(format!("_{}", field.name));
            }
            out.message(2, &written);
            if let Kind::Map(key, value) = &field.kind {
                added.push(self.entry(field, key, value, scope));
            }
        }
        let groups = message.groups.iter().map(|group| (None, group));
        let in_oneofs = message.oneofs.iter().enumerate();
        let in_oneofs = in_oneofs
            .flat_map(|(at, oneof)| oneof.groups.iter().map(move |group| (Some(at), group)));
        for (oneof, group) in groups.chain(in_oneofs) {
            out.message(2, &group_field(group, oneof, scope));
            added.push(self.message(&group.message, scope));
        }
        self.types(&mut out, (3, 4), &message.types, scope);
        added.iter().for_each(|message| out.message(3, message));
        for numbers in message.extensions.iter().flat_map(|extensions| &extensions.numbers) {
            ranges(&mut out, (5, 0), numbers, 1);
        }
        self.extends(&mut out, (6, 3), &message.extends, scope);
        out.options(7, &message.options, options::MESSAGE, "message_meta");
        for name in message.oneofs.iter().map(|oneof| &oneof.name).chain(&oneofs) {
            let mut oneof = Bytes::default();
            oneof.text(1, name);
            out.message(8, &oneof);
        }
        message.reserved.iter().flatten().for_each(|of| ranges(&mut out, (9, 10), of, 1));
        out
    }

    fn field(&self, field: &Field, scope: &str) -> Bytes {
        let mut out = Bytes::default();
        out.text(1, &field.name);
        out.number(3, field.number);
        let is_map = matches!(field.kind, Kind::Map(..));
        out.number(4, if is_map { 3 } else { label(field.label) });
        match &field.kind {
            Kind::Map(..) => {
                out.number(5, MESSAGE);
                out.text(6, &format!(".{scope}.{}", entry_name(&field.name)));
            }
            Kind::Named(kind) => self.kind(&mut out, kind, scope),
        }
        if let Some(default) = &field.default {
            out.text(7, default);
        }
        out.options(8, &field.options, options::FIELD, "field_meta");
        if let Some(name) = &field.json_name {
            out.text(10, name);
        }
        out
    }

    fn kind(&self, out: &mut Bytes, kind: &str, scope: &str) {
        if let Some(scalar) = TYPES.iter().skip(1).position(|word| *word == kind) {
            out.number(5, number(scalar + 1));
        } else {
            let (name, number) = self.full(kind, scope);
            if let Some(number) = number {
                out.number(5, number);
            }
            out.text(6, &name);
        }
    }

    /// The synthetic message of a map entry.
    fn entry(&self, field: &Field, key: &str, value: &str, scope: &str) -> Bytes {
        let mut out = Bytes::default();
        out.text(1, &entry_name(&field.name));
        for (at, name, kind) in [(1, "key", key), (2, "value", value)] {
            let mut part = Bytes::default();
            part.text(1, name);
            part.number(3, at);
            part.number(4, label(None));
            self.kind(&mut part, kind, scope);
            out.message(2, &part);
        }
        let mut options = Bytes::default();
        options.number(7, 1);
        out.message(7, &options);
        out
    }

    /// The messages of groups go to the field `messages`.
    fn extends(
        &self,
        out: &mut Bytes,
        (number, messages): (u32, u32),
        extends: &[Extend],
        scope: &str,
    ) {
        for extend in extends {
            for group in &extend.groups {
                out.message(messages, &self.message(&group.message, scope));
            }
            let fields = extend.fields.iter().map(|field| self.field(field, scope));
            let groups = extend.groups.iter().map(|group| group_field(group, None, scope));
            for mut written in fields.chain(groups) {
                written.text(2, &self.full(&extend.name, scope).0);
                out.message(number, &written);
            }
        }
    }

    fn service(&self, service: &Service, scope: &str) -> Bytes {
        let mut out = Bytes::default();
        out.text(1, &service.name);
        for call in &service.calls {
            let mut written = Bytes::default();
            written.text(1, &call.name);
            written.text(2, &self.full(&call.request, scope).0);
            written.text(3, &self.full(&call.response, scope).0);
            written.options(4, &call.options, options::CALL, "");
            for (number, streams) in [(5, call.request_streams), (6, call.response_streams)] {
                if streams {
                    written.number(number, 1);
                }
            }
            out.message(2, &written);
        }
        out.options(3, &service.options, options::SERVICE, "");
        out
    }
}

fn label(label: Option<Label>) -> i32 {
    match label {
        None | Some(Label::Optional) => 1,
        Some(Label::Required) => 2,
        Some(Label::Repeated) => 3,
    }
}

/// `by_name` has entries named `ByNameEntry`.
fn entry_name(field: &str) -> String {
    let parts = field.split('_').map(|part| {
        let mut letters = part.chars();
        let first = letters.next().map(|letter| letter.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    });
    parts.chain(["Entry".to_owned()]).collect()
}

fn group_field(group: &Group, oneof: Option<usize>, scope: &str) -> Bytes {
    let mut out = Bytes::default();
    out.text(1, &group.message.name.to_lowercase());
    out.number(3, group.number);
    out.number(4, label(group.label));
    out.number(5, GROUP);
    out.text(6, &format!(".{}", join(Some(scope), &group.message.name)));
    out.options(8, &group.options, options::FIELD, "field_meta");
    if let Some(at) = oneof {
        out.number(9, number(at));
    }
    out
}

/// A range ends `beyond` its last number.
fn ranges(out: &mut Bytes, (ranges, names): (u32, u32), reserved: &Reserved, beyond: i32) {
    let (first, last) = match reserved {
        Reserved::Name(name) => return out.text(names, name),
        Reserved::Number(number) => (*number, *number),
        Reserved::Range(first, last) => (*first, *last),
    };
    let mut range = Bytes::default();
    range.number(1, first);
    range.number(2, last.saturating_add(beyond));
    out.message(ranges, &range);
}

fn enumeration(of: &Enum) -> Bytes {
    let mut out = Bytes::default();
    out.text(1, &of.name);
    for constant in &of.constants {
        let mut written = Bytes::default();
        written.text(1, &constant.name);
        written.number(2, constant.number);
        written.options(3, &constant.options, options::CONSTANT, "enum_value_meta");
        out.message(2, &written);
    }
    out.options(3, &of.options, options::ENUM, "enum_meta");
    of.reserved.iter().flatten().for_each(|of| ranges(&mut out, (4, 5), of, 0));
    out
}

/// Tags and documentation as `confluent/meta.proto` defines them.
pub(super) fn meta(out: &mut Bytes, value: &Value) {
    let Value::Map(fields) = value else { return };
    for (name, value) in fields {
        let parts = match value {
            Value::List(parts) => parts.as_slice(),
            one => std::slice::from_ref(one),
        };
        for part in parts {
            match (name.as_str(), part) {
                ("doc", Value::Text(text)) => out.text(1, text),
                ("tags", Value::Text(text)) => out.text(3, text),
                ("params", Value::Map(fields)) => {
                    out.message(2, &texts(fields, &["key", "value"]));
                }
                ("rules", Value::Map(fields)) => {
                    out.message(4, &texts(fields, &["name", "doc", "expr", "sql"]));
                }
                _ => {}
            }
        }
    }
}

/// String fields, numbered from 1.
fn texts(fields: &indexmap::IndexMap<String, Value>, names: &[&str]) -> Bytes {
    let mut out = Bytes::default();
    for (number, name) in (1..).zip(names) {
        if let Some(Value::Text(text)) = fields.get(*name) {
            out.text(number, text);
        }
    }
    out
}

/// The value of an option in the form that descriptors give it.
pub(super) fn option(out: &mut Bytes, field: u32, form: &Form, value: &Value) {
    match (form, value) {
        (Form::Text, Value::Text(text)) => out.text(field, text),
        (Form::Bool, Value::Word(word)) => out.number(field, i32::from(word == "true")),
        (Form::Constant(words), Value::Word(word)) => {
            if let Some(at) = words.iter().position(|known| known == word) {
                out.number(field, number(at));
            }
        }
        _ => {}
    }
}
