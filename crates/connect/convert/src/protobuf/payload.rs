//! Protobuf data as one given message.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};

use super::read_schema::{self, Count, Record};
use super::write::{Field, Message, Of};
use super::{Nulls, Options, parse, read, write, write_schema};
use crate::payload::Purpose;
use crate::{Error, Item, Payload, Projection};

const OPTIONS: Options = Options {
    full_names: false,
    scrub: false,
    int_enums: false,
    optional: false,
    nulls: Nulls::Zero,
    optional_in_proto2: true,
    wrappers: false,
    raw_wrappers: true,
    struct_for_null: false,
    union_index: true,
    flatten: false,
    marks_nulls: false,
    replace_null: false,
    generalized: false,
};

/// Returns the Protobuf schema that Confluent's converter makes of a schema. Nullable fields may
/// become `optional` fields, or `wrappers` such as `google.protobuf.StringValue`.
///
/// # Errors
/// Protobuf cannot represent the schema.
pub fn protobuf_text(schema: &Schema, optional: bool, wrappers: bool) -> Result<String, Error> {
    let nulls = if optional { Nulls::Optional } else { Nulls::Zero };
    Ok(write_schema::write(schema, Options { nulls, wrappers, ..OPTIONS })?.text.to_string())
}

pub(crate) fn payload(
    text: &str,
    references: &[(String, String)],
    message: &[usize],
    purpose: Purpose,
) -> Result<Box<dyn Payload>, Error> {
    let options = Options { union_index: purpose != Purpose::Table, ..OPTIONS };
    let record = read_schema::read(&Arc::new(parse(text, references)?), message, options, purpose)?;
    Ok(Box::new(ProtobufPayload { writer: writer(&record.of, &mut Vec::new()), record }))
}

struct ProtobufPayload {
    record: Record,
    writer: Of,
}

impl Payload for ProtobufPayload {
    fn schema(&self) -> &Arc<Schema> {
        &self.record.schema
    }

    fn read(&self, bytes: &Bytes) -> Result<Value, Error> {
        read::record(&self.record, bytes)
    }

    fn project<'a>(
        &self,
        bytes: &'a [u8],
        projection: &Projection,
        items: &mut [Item<'a>],
    ) -> Result<(), Error> {
        let wanted = &projection.root;
        wanted.pick(read::part(&self.record, &Bytes::copy_from_slice(bytes), wanted)?, items);
        Ok(())
    }

    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), Error> {
        write::content(out, &self.writer, value)
    }
}

/// Messages that are already turned around, by the address of their reader.
type Turned = Vec<(usize, Arc<Message>)>;

/// Turns the way to read a value into the way to write it.
fn writer(of: &read_schema::Of, turned: &mut Turned) -> Of {
    match of {
        read_schema::Of::Scalar(scalar, _) => Of::Scalar(*scalar),
        read_schema::Of::Wrapper(scalar, _) => Of::Wrapper(*scalar),
        read_schema::Of::Enum(of, _) => Of::Enum(Arc::new(of.constants.clone())),
        read_schema::Of::Special(special, scale) => Of::Special(*special, *scale),
        // Only tables have these, and no value matches this writer.
        read_schema::Of::Exact(_) | read_schema::Of::Json(..) => {
            Of::Message(Arc::new(Message { size: 0, fields: Vec::new() }))
        }
        read_schema::Of::Message(read) => {
            let address = Arc::as_ptr(read).addr();
            if let Some((_, known)) = turned.iter().find(|(known, _)| *known == address) {
                return Of::Message(Arc::clone(known));
            }
            let fields = read.fields.iter().map(|field| Field {
                number: field.number,
                at: field.at,
                member: field.member.map(|(place, _)| place),
                default: None,
                has_presence: field.has_presence,
                rejects_null: false,
                marks_null: false,
                of: match (field.count, writer(&field.of, turned)) {
                    (Count::Map, Of::Message(entry)) => Of::Map(entry),
                    (Count::Many, item) => Of::List(item.into()),
                    (_, of) => of,
                },
            });
            let message = Arc::new(Message { size: read.empty.len(), fields: fields.collect() });
            turned.push((address, Arc::clone(&message)));
            Of::Message(message)
        }
    }
}
