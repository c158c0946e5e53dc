//! Schemas that come as a serialised `FileDescriptorProto`, as some clients send them.

mod options;
mod values;
mod write;

use std::sync::Arc;

use super::elements::{
    Call, Constant, Definition, Enum, Extend, Extensions, Field, File, Kind, Label, Message, Oneof,
    Reserved, Service, Syntax,
};
use super::parse::NO_EDITIONS;
use crate::error::Problem;
use crate::limits::MAX_NESTING;
use crate::{Error, base64};

use values::Values;
pub(super) use write::write;

/// Decodes a text if all of it is Base64.
pub(super) fn from_base64(text: &str) -> Option<Vec<u8>> {
    let text = text.trim();
    let is_whole = !text.is_empty() && text.len().is_multiple_of(4);
    if is_whole { base64::decode(text) } else { None }
}

pub(super) fn read(bytes: &[u8]) -> Result<File, Error> {
    let values = Values::read(bytes);
    values.as_ref().and_then(file).ok_or_else(|| {
        let what = match values.and_then(|values| values.text(12)?) {
            Some("editions") => NO_EDITIONS,
            _ => "the schema is neither a .proto file nor a base64-encoded file descriptor",
        };
        let (path, what) = (String::new(), what.to_owned());
        Error::Invalid(Box::new(Problem { reference: None, position: None, path, what }))
    })
}

fn file(file: &Values<'_>) -> Option<File> {
    let syntax = match file.text(12)?.unwrap_or_default() {
        "" => None,
        "proto2" => Some(Syntax::Proto2),
        "proto3" => Some(Syntax::Proto3),
        _ => return None,
    };
    let is_proto3 = syntax == Some(Syntax::Proto3);
    let (public, weak) = (file.numbers(10)?, file.numbers(11)?);
    let (mut imports, mut public_imports) = (Vec::new(), Vec::new());
    for (at, path) in file.plain_texts(3)?.into_iter().enumerate() {
        let is_in = |places: &[i32]| places.iter().any(|&place| usize::try_from(place) == Ok(at));
        if is_in(&public) {
            public_imports.push(path.to_owned());
        } else if !is_in(&weak) {
            imports.push(path.to_owned());
        }
    }
    let package = file.word(2)?.map(str::to_owned);
    Some(File {
        syntax,
        package,
        imports,
        public_imports,
        options: options::read(file, 8, options::FILE, "file_meta")?,
        types: types(file, (4, 5), is_proto3, 0)?,
        extends: extends(file, 7, is_proto3)?,
        services: file.messages(6)?.iter().map(service).collect::<Option<_>>()?,
    })
}

/// Messages and enums in the fields with these numbers.
fn types(
    around: &Values<'_>,
    (messages, enums): (u32, u32),
    is_proto3: bool,
    depth: usize,
) -> Option<Vec<Definition>> {
    if depth > MAX_NESTING {
        return None;
    }
    let mut types = Vec::new();
    for values in around.messages(messages)? {
        types.push(Definition::Message(Arc::new(message(&values, is_proto3, depth)?)));
    }
    for values in around.messages(enums)? {
        types.push(Definition::Enum(Arc::new(enumeration(&values)?)));
    }
    Some(types)
}

fn message(values: &Values<'_>, is_proto3: bool, depth: usize) -> Option<Message> {
    let mut oneofs = Vec::new();
    for oneof in values.messages(8)? {
        let (name, options) = (oneof.name()?, Vec::new());
        oneofs.push(Oneof { name, options, fields: Vec::new(), groups: Vec::new() });
    }
    let mut fields = Vec::new();
    for of in values.messages(2)? {
        let mut field = field(&of, is_proto3)?;
        // An optional field of proto3 is alone in a synthetic oneof.
        match of.number(9)? {
            Some(at) if !of.flag(17)? => {
                field.label = None;
                oneofs.get_mut(usize::try_from(at).ok()?)?.fields.push(field);
            }
            _ => fields.push(field),
        }
    }
    oneofs.retain(|oneof| !oneof.fields.is_empty());
    let extension = |range: &Values<'_>| {
        let numbers = vec![self::range(range, 1)?];
        Some(Extensions { numbers, options: Vec::new() })
    };
    Some(Message {
        name: values.name()?,
        reserved: reserved(values, (9, 10), 1)?,
        options: options::read(values, 7, options::MESSAGE, "message_meta")?,
        fields,
        oneofs,
        groups: Vec::new(),
        extensions: values.messages(5)?.iter().map(extension).collect::<Option<_>>()?,
        extends: extends(values, 6, is_proto3)?,
        types: types(values, (3, 4), is_proto3, depth + 1)?,
    })
}

/// A range whose end is `beyond` its last number.
fn range(values: &Values<'_>, beyond: i32) -> Option<Reserved> {
    let first = values.number(1)?.unwrap_or_default();
    let last = values.number(2)?.unwrap_or_default().checked_sub(beyond)?;
    Some(if first == last { Reserved::Number(first) } else { Reserved::Range(first, last) })
}

fn reserved(
    values: &Values<'_>,
    (ranges, names): (u32, u32),
    beyond: i32,
) -> Option<Vec<Vec<Reserved>>> {
    let ranges = values.messages(ranges)?;
    let mut reserved: Vec<_> =
        ranges.iter().map(|values| Some(vec![range(values, beyond)?])).collect::<Option<_>>()?;
    let names = values.plain_texts(names)?;
    reserved.extend(names.into_iter().map(|name| vec![Reserved::Name(name.to_owned())]));
    Some(reserved)
}

fn extends(values: &Values<'_>, number: u32, is_proto3: bool) -> Option<Vec<Extend>> {
    let mut extends: Vec<Extend> = Vec::new();
    for of in values.messages(number)? {
        let (name, field) = (of.word(2)??, field(&of, is_proto3)?);
        match extends.iter_mut().find(|extend| extend.name == name) {
            Some(extend) => extend.fields.push(field),
            None => extends.push(Extend {
                name: name.to_owned(),
                fields: vec![field],
                groups: Vec::new(),
            }),
        }
    }
    Some(extends)
}

/// The keywords of types by their numbers in a descriptor; groups, messages and enums have names.
const TYPES: [&str; 19] = [
    "", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "",
    "", "bytes", "uint32", "", "sfixed32", "sfixed64", "sint32", "sint64",
];

fn field(values: &Values<'_>, is_proto3: bool) -> Option<Field> {
    let kind = match values.word(6)? {
        Some(name) => name,
        None => {
            let number = usize::try_from(values.number(5)?.unwrap_or_default()).ok()?;
            TYPES.get(number).filter(|word| !word.is_empty())?
        }
    };
    let label = match values.number(4)?.unwrap_or(1) {
        3 => Some(Label::Repeated),
        _ if values.flag(17)? => Some(Label::Optional),
        1 | 2 if is_proto3 => None,
        1 => Some(Label::Optional),
        2 => Some(Label::Required),
        _ => return None,
    };
    Some(Field {
        label,
        kind: Kind::Named(kind.to_owned()),
        name: values.name()?,
        number: values.number(3)?.unwrap_or_default(),
        options: options::read(values, 8, options::FIELD, "field_meta")?,
        default: values.text(7)?.filter(|_| !is_proto3).map(str::to_owned),
        json_name: values.text(10)?.map(str::to_owned),
        offset: 0,
    })
}

fn enumeration(values: &Values<'_>) -> Option<Enum> {
    let constant = |of: &Values<'_>| {
        let number = of.number(2)?.unwrap_or_default();
        let options = options::read(of, 3, options::CONSTANT, "enum_value_meta")?;
        Some(Constant { name: of.name()?, number, options })
    };
    Some(Enum {
        name: values.name()?,
        reserved: reserved(values, (4, 5), 0)?,
        options: options::read(values, 3, options::ENUM, "enum_meta")?,
        constants: values.messages(2)?.iter().map(constant).collect::<Option<_>>()?,
    })
}

fn service(values: &Values<'_>) -> Option<Service> {
    let call = |of: &Values<'_>| {
        Some(Call {
            name: of.name()?,
            request: of.word(2)??.to_owned(),
            request_streams: of.flag(5)?,
            response: of.word(3)??.to_owned(),
            response_streams: of.flag(6)?,
            options: options::read(of, 4, options::CALL, "")?,
        })
    };
    Some(Service {
        name: values.name()?,
        options: options::read(values, 3, options::SERVICE, "")?,
        calls: values.messages(2)?.iter().map(call).collect::<Option<_>>()?,
    })
}
