//! Protobuf with the registry of schemas, as Confluent's converter writes and reads it: a zero, the id
//! of the schema in four bytes, which of its messages it is, and the message.

mod payload;
mod read;
mod read_schema;
mod scalar;
mod special;
mod write;
mod write_schema;

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::protobuf::Schema as ProtobufSchema;
use ::schema::{Checks, ReferencedSchema};
use bytes::{BufMut, Bytes};
use connector::{Data, Setting, SettingError, Settings};

use crate::payload::Purpose;
use crate::registered::{
    Compiled, GENERALIZED, IGNORE_DEFAULTS, NORMALIZE, REGISTER, Registered, URL, head, remember,
};
use crate::subject::{KEY_STRATEGY, VALUE_STRATEGY};
use crate::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};
pub(crate) use payload::payload;
pub use payload::protobuf_text;
use read_schema::Record;
pub(crate) use read_schema::{TAG, TYPE};
use write_schema::Written;

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.confluent.connect.protobuf.ProtobufConverter",
    settings: &[
        URL,
        REGISTER,
        NORMALIZE,
        KEY_STRATEGY,
        VALUE_STRATEGY,
        FULL_NAMES,
        SCRUB,
        INT_ENUMS,
        OPTIONAL,
        OPTIONAL_2,
        WRAPPERS,
        RAW_WRAPPERS,
        STRUCT_FOR_NULL,
        UNION_INDEX,
        FLATTEN,
        IGNORE_DEFAULTS,
        GENERALIZED,
    ],
    compat: crate::registry_compat::REGISTRY,
    make,
};

const FULL_NAMES: Setting = Setting::boolean(
    "enhanced.protobuf.schema.support",
    "Whether struct names are fully qualified with the package and enclosing messages.",
)
.default("false");
const SCRUB: Setting = Setting::boolean(
    "scrub.invalid.names",
    "Whether to replace characters that are invalid in Protobuf names with an underscore.",
)
.default("false");
const INT_ENUMS: Setting =
    Setting::boolean("int.for.enums", "Whether to read enums as integers.").default("false");
const OPTIONAL: Setting = Setting::boolean(
    "optional.for.nullables",
    "Whether nullable fields, and only those, map to Protobuf's optional fields. If neither this nor \
     wrapper.for.nullables is set, the nullable fields of a value are written as optional, and all \
     fields are read as nullable.",
)
.or_nothing();
const OPTIONAL_2: Setting = Setting::boolean(
    "optional.for.proto2",
    "Whether a missing optional proto2 field is null instead of its default value.",
)
.default("true");
const WRAPPERS: Setting = Setting::boolean(
    "wrapper.for.nullables",
    "Whether nullable fields map to wrapper messages such as google.protobuf.StringValue.",
)
.default("false");
const RAW_WRAPPERS: Setting = Setting::boolean(
    "wrapper.for.raw.primitives",
    "Whether wrapper messages such as google.protobuf.StringValue are read as the primitive they \
     wrap.",
)
.default("true");
const STRUCT_FOR_NULL: Setting = Setting::boolean(
    "generate.struct.for.nulls",
    "Whether a missing message is read as an empty struct.",
)
.default("false");
const UNION_INDEX: Setting = Setting::boolean(
    "generate.index.for.unions",
    "Whether the field name of a oneof ends with its index in the message.",
)
.default("true");
const FLATTEN: Setting = Setting::boolean(
    "flatten.unions",
    "Whether the fields of a oneof are flattened into the enclosing struct.",
)
.default("false");

/// How a null is written in a scalar field that has no wrapper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nulls {
    /// The field is `optional`, so that readers can tell null from zero.
    Optional,
    Zero,
    /// For keys. Another schema has another ID, which would give every row a new key and partition.
    Rejected,
}

/// A repeated field cannot be absent, so a message lists the numbers of its null ones in this field.
/// Protobuf reserves the number: no schema has it, and other readers skip it.
const NULL_FIELDS: u32 = 19_000;

/// How schemas and data are written and read.
#[derive(Clone, Copy, Debug)]
struct Options {
    full_names: bool,
    scrub: bool,
    int_enums: bool,
    /// Whether only `optional` fields are read as nullable.
    optional: bool,
    nulls: Nulls,
    /// Whether messages have [`NULL_FIELDS`]. A setting for nulls asks for Confluent's bytes.
    marks_nulls: bool,
    optional_in_proto2: bool,
    wrappers: bool,
    raw_wrappers: bool,
    struct_for_null: bool,
    union_index: bool,
    flatten: bool,
    replace_null: bool,
    generalized: bool,
}

struct ProtobufConverter {
    registered: Registered,
    options: Options,
    written: Compiled<Arc<Written>>,
    /// Schemas of the registry by their ids.
    known: HashMap<SchemaRequest, Parsed>,
    learned: usize,
    /// Messages by the number of their schema, and their place in it.
    records: HashMap<(usize, Vec<usize>), Arc<Record>>,
}

#[derive(Clone)]
struct Parsed {
    /// Counts the schemas that were learned. An ID has several, one in each context.
    number: usize,
    schema: Arc<ProtobufSchema>,
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    let optional =
        settings.given(OPTIONAL.name).map(|_| settings.boolean(&OPTIONAL)).transpose()?;
    let nulls = match optional {
        Some(true) => Nulls::Optional,
        Some(false) => Nulls::Zero,
        None if settings.boolean(&WRAPPERS)? => Nulls::Zero,
        None if side == Side::Key => Nulls::Rejected,
        None => Nulls::Optional,
    };
    let options = Options {
        full_names: settings.boolean(&FULL_NAMES)?,
        scrub: settings.boolean(&SCRUB)?,
        int_enums: settings.boolean(&INT_ENUMS)?,
        optional: optional == Some(true),
        nulls,
        marks_nulls: optional.is_none() && nulls == Nulls::Optional,
        optional_in_proto2: settings.boolean(&OPTIONAL_2)?,
        wrappers: settings.boolean(&WRAPPERS)?,
        raw_wrappers: settings.boolean(&RAW_WRAPPERS)?,
        struct_for_null: settings.boolean(&STRUCT_FOR_NULL)?,
        union_index: settings.boolean(&UNION_INDEX)?,
        flatten: settings.boolean(&FLATTEN)?,
        replace_null: !settings.boolean(&IGNORE_DEFAULTS)?,
        generalized: settings.boolean(&GENERALIZED)?,
    };
    Ok(Box::new(ProtobufConverter {
        registered: Registered::new(settings, side, SchemaType::Protobuf)?,
        options,
        written: Compiled::default(),
        known: HashMap::new(),
        learned: 0,
        records: HashMap::new(),
    }))
}

impl Converter for ProtobufConverter {
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        if data.value.is_null() {
            return Ok(None);
        }
        let schema = data.schema.as_ref();
        let schema =
            schema.ok_or_else(|| Error::data("ProtobufConverter requires data with a schema"))?;
        let options = self.options;
        let written =
            self.written.get(schema, || Ok(Arc::new(write_schema::write(schema, options)?)))?;
        let id = self.registered.id(topic, Some(&written.name), &written.text)?;
        let mut out = head(id);
        out.put_slice(&written.place);
        out.put_slice(&write::message(&written.message, &data.value)?);
        Ok(Some(out.freeze()))
    }

    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        self.read_with_header(topic, bytes, None)
    }

    fn read_with_header(
        &mut self,
        topic: &str,
        bytes: Option<&Bytes>,
        header: Option<&[u8]>,
    ) -> Result<Data, Error> {
        let Some(bytes) = bytes else { return Ok(Data::NULL) };
        let (Parsed { number, schema }, frame) =
            self.registered.known(&self.known, topic, (bytes, header))?;
        let (place, rest) = frame
            .protobuf_payload()
            .ok_or_else(|| Error::data("the record has no valid Protobuf message indexes"))?;
        let key = (number, place);
        let record = match self.records.get(&key) {
            Some(record) => Arc::clone(record),
            None => {
                let record =
                    Arc::new(read_schema::read(&schema, &key.1, self.options, Purpose::Connect)?);
                remember(&mut self.records, key, Arc::clone(&record));
                record
            }
        };
        let value = read::record(&record, &bytes.slice_ref(rest))?;
        Ok(Data::new(Arc::clone(&record.schema), value))
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        if let SchemaRequest::Id { subject, schema, .. } = response.request {
            self.registered.remember(subject, schema, response.id);
            return Ok(());
        }
        self.registered.check(&response)?;
        let schema = parse(&response.schema, &response.references)?;
        self.learned += 1;
        let parsed = Parsed { number: self.learned, schema: Arc::new(schema) };
        remember(&mut self.known, response.request, parsed);
        Ok(())
    }
}

fn parse(text: &str, references: &[(String, String)]) -> Result<ProtobufSchema, Error> {
    let references = references.iter().map(|(name, schema)| ReferencedSchema { name, schema });
    let references: Vec<_> = references.collect();
    ProtobufSchema::parse(text, &references, Checks::Stored)
        .map_err(|error| Error::Data(format!("invalid schema: {error}")))
}
