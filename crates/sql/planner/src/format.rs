//! How a source's keys or values are serialized: the options of WITH, their defaults, and checks.

use std::sync::Arc;

use sql_format::{
    Format, FormatKind, Layout, ProtobufNulls, RegistrySchema, SchemaId, Schemas, Strictness,
};
use sql_types::{Field, SqlType, Value};

use crate::error::{Error, Result, list, reject};
use crate::planner::Context;
use crate::settings::{KEY_FORMAT, VALUE_FORMAT, WRAP_SINGLE_VALUES};
use crate::{Column, Role, Settings};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Key,
    Value,
}

/// What a WITH clause says about one part.
#[derive(Default)]
pub(crate) struct FormatOptions {
    pub(crate) format: Option<FormatKind>,
    pub(crate) delimiter: Option<char>,
    pub(crate) full_name: Option<String>,
    pub(crate) nulls: Option<ProtobufNulls>,
    pub(crate) schema_id: Option<i32>,
    pub(crate) wrap: Option<bool>,
}

#[derive(Clone, Debug)]
pub(crate) struct Encoding {
    pub(crate) part: Part,
    pub(crate) format: Format,
    pub(crate) fields: Arc<[Field]>,
    /// WRAP_SINGLE_VALUE, or its default once the fields are known.
    pub(crate) wrap: Option<bool>,
    /// The schema that KEY_SCHEMA_ID or VALUE_SCHEMA_ID names.
    pub(crate) pinned: Option<Arc<RegistrySchema>>,
    /// The topic is undeclared. A record that does not fit then disproves the fields.
    pub(crate) is_guessed: bool,
}

#[derive(Clone)]
pub(crate) struct Reader {
    reader: Arc<sql_format::Reader>,
}

#[derive(Clone)]
pub(crate) struct Writer {
    writer: Arc<sql_format::Writer>,
    /// The only column is the whole key or value, so its null is Kafka's null.
    is_bare: bool,
}

pub(crate) struct NoSchemas;

impl Schemas for NoSchemas {
    fn by_id(&self, _: SchemaId) -> Result<RegistrySchema, sql_format::Error> {
        Err(sql_format::Error::Unavailable("no Schema Registry is configured".to_owned()))
    }
}

impl From<sql_format::Error> for Error {
    fn from(error: sql_format::Error) -> Self {
        Error::Rejected(error.to_string())
    }
}

impl Part {
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Part::Key => "KEY",
            Part::Value => "VALUE",
        }
    }

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }
}

pub(crate) fn delimiter(property: &str, text: &str) -> Result<char> {
    Format::parse_delimiter(text).map_err(|error| {
        Error::Rejected(format!(
            "Failed to prepare statement: Configuration {property} is invalid: {error}"
        ))
    })
}

pub(crate) fn nulls(text: &str) -> Option<ProtobufNulls> {
    match text.to_ascii_uppercase().as_str() {
        "OPTIONAL" => Some(ProtobufNulls::Optional),
        "WRAPPER" => Some(ProtobufNulls::Wrapper),
        _ => None,
    }
}

pub(crate) fn check_no_map(name: &str, ty: &SqlType) -> Result<()> {
    if ty.contains(&|ty| matches!(ty, SqlType::Map(..))) {
        reject!(
            "Map keys, including types that contain maps, are not supported as they may lead to unexpected \
             behavior due to inconsistent serialization. Key column name: `{name}`. Column type: {ty}."
        );
    }
    Ok(())
}

impl Encoding {
    /// Returns an encoding without fields. What the options leave open is inherited or a default.
    pub(crate) fn new(
        context: &Context<'_>,
        part: Part,
        options: FormatOptions,
        inherited: Option<&Encoding>,
    ) -> Result<Self> {
        let setting = if part == Part::Key { &KEY_FORMAT } else { &VALUE_FORMAT };
        let default = context.settings.text(setting).map(FormatKind::parse).transpose()?;
        let Some(kind) = options.format.or_else(|| Some(inherited?.format.kind)).or(default) else {
            reject!(
                "Statement is missing the '{0}_FORMAT' property from the WITH clause. Either provide one or \
                 set a default via the '{1}' config.",
                part.prefix(),
                setting.name
            );
        };
        let inherited = inherited.map(|other| &other.format).filter(|other| other.kind == kind);
        let inherits_name = kind == FormatKind::Protobuf && options.schema_id.is_none();
        let format = Format {
            kind,
            delimiter: options.delimiter.or_else(|| inherited?.delimiter),
            full_name: options
                .full_name
                .or_else(|| inherited.filter(|_| inherits_name)?.full_name.clone()),
            nulls: options.nulls.or_else(|| inherited?.nulls),
        };
        format.check_options()?;
        if kind == FormatKind::Debezium {
            context.uses_version(2);
        }
        let mut encoding = Encoding {
            part,
            format,
            fields: Arc::new([]),
            wrap: options.wrap,
            pinned: None,
            is_guessed: false,
        };
        if let Some(id) = options.schema_id {
            let schema = crate::schemas::by_id(context, &encoding, id)?;
            if kind == FormatKind::Protobuf && encoding.format.full_name.is_none() {
                encoding.format.full_name = sql_format::infer(&schema, None, true)?.full_name;
            }
            encoding.pinned = Some(schema);
        }
        Ok(encoding)
    }

    /// Returns an encoding with no options, whose single column is unwrapped only in a key.
    pub(crate) fn plain(part: Part, kind: FormatKind, fields: Arc<[Field]>) -> Self {
        Encoding { part, format: kind.into(), fields, wrap: None, pinned: None, is_guessed: false }
    }

    /// Returns the KAFKA format, if it can hold these key columns.
    pub(crate) fn primitive_key(fields: &[Field]) -> Option<Self> {
        let encoding = Self::plain(Part::Key, FormatKind::Kafka, fields.into());
        encoding.layout().check(true).is_ok().then_some(encoding)
    }

    /// Sets the fields, and checks that the format can hold them.
    pub(crate) fn with_fields(mut self, fields: Arc<[Field]>, settings: &Settings) -> Result<Self> {
        let kind = self.format.kind;
        let supports = |wrap: &bool| {
            if *wrap { kind.can_wrap() } else { kind.can_unwrap() && kind != FormatKind::Debezium }
        };
        match self.wrap {
            Some(wrap) if !supports(&wrap) => {
                reject!(
                    "Format '{}' does not support 'WRAP_SINGLE_VALUE' set to '{wrap}'.",
                    kind.name()
                )
            }
            Some(_) if fields.len() != 1 => {
                reject!("'WRAP_SINGLE_VALUE' is only valid for single-field value schemas")
            }
            None if self.part == Part::Value && fields.len() == 1 => {
                self.wrap = settings.boolean(&WRAP_SINGLE_VALUES).filter(supports);
            }
            _ => {}
        }
        self.extended(fields)
    }

    /// Returns it with other fields, as for ALTER.
    pub(crate) fn extended(&self, fields: Arc<[Field]>) -> Result<Self> {
        if self.wrap == Some(false) && fields.len() > 1 {
            reject!(
                "Cannot add columns to a value that is a single column with WRAP_SINGLE_VALUE=false."
            );
        }
        let encoding = Encoding { fields, ..self.clone() };
        let is_key = self.part == Part::Key;
        if is_key {
            encoding.fields.iter().try_for_each(|field| check_no_map(&field.name, &field.ty))?;
        }
        // A given schema need not be one that could be generated.
        let checked =
            if encoding.pinned.is_some() { Ok(()) } else { encoding.layout().check(is_key) };
        if let Err(reason) = checked {
            let role = if is_key { Role::Key } else { Role::Value };
            let columns =
                list(encoding.fields.iter().map(|field| Column::new(field, role.clone())));
            reject!(
                "{} format does not support schema.\nformat: {}\nschema: Persistence{{columns=[{columns}], \
                 features=[]}}\nreason: {reason}",
                if is_key { "Key" } else { "Value" },
                encoding.format_name()
            );
        }
        Ok(encoding)
    }

    pub(crate) fn layout(&self) -> Layout {
        Layout {
            format: self.format.clone(),
            columns: self.fields.to_vec(),
            is_wrapped: self.is_wrapped(),
        }
    }

    /// Returns whether a single column is a record of one field.
    pub(crate) fn is_wrapped(&self) -> bool {
        let kind = self.format.kind;
        kind.can_wrap() && (!kind.can_unwrap() || self.wrap.unwrap_or(self.part == Part::Value))
    }

    pub(crate) fn format_name(&self) -> &'static str {
        self.format.kind.name()
    }

    pub(crate) fn uses_registry(&self) -> bool {
        self.format.kind.schema_type().is_some()
    }

    pub(crate) fn is_primitive(&self) -> bool {
        self.format.kind == FormatKind::Kafka
    }

    pub(crate) fn is_debezium(&self) -> bool {
        self.format.kind == FormatKind::Debezium
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        if self.is_debezium() {
            reject!("The DEBEZIUM format can only be read: its records come from a CDC connector.");
        }
        Ok(())
    }

    pub(crate) fn subject(&self, topic: &str) -> String {
        format!("{topic}-{}", self.part.noun())
    }

    /// Returns whether the same columns are serialized alike.
    pub(crate) fn has_same_bytes(&self, other: &Encoding) -> bool {
        let traits = |this: &Encoding| {
            (
                this.format.kind,
                this.format.delimiter.unwrap_or(','),
                this.format.nulls,
                this.is_wrapped(),
            )
        };
        traits(self) == traits(other)
    }

    /// `is_whole` tells that the query claims to return all that a record or struct holds.
    pub(crate) fn reader(
        &self,
        wanted: &[bool],
        is_whole: bool,
        schemas: &Arc<dyn Schemas>,
    ) -> Result<Reader> {
        let strictness = match (self.is_guessed, is_whole) {
            (false, _) => Strictness::Lossless,
            (true, false) => Strictness::Exact,
            (true, true) => Strictness::Complete,
        };
        let reader = self.layout().reader(wanted, Arc::clone(schemas))?;
        Ok(Reader { reader: Arc::new(reader.with_strictness(strictness)) })
    }

    /// Returns a reader for which a column that a change event lacks is NULL.
    pub(crate) fn lenient_reader(
        &self,
        wanted: &[bool],
        schemas: &Arc<dyn Schemas>,
    ) -> Result<Reader> {
        Ok(Reader { reader: Arc::new(self.layout().reader(wanted, Arc::clone(schemas))?) })
    }

    /// For a format without a registry.
    pub(crate) fn plain_reader(&self) -> Result<Reader> {
        self.reader(&[], false, &(Arc::new(NoSchemas) as _))
    }

    pub(crate) fn writer(&self, schema: Option<&RegistrySchema>) -> Result<Writer> {
        let is_bare = self.fields.len() == 1
            && !self.is_wrapped()
            && self.format.kind != FormatKind::Delimited;
        Ok(Writer { writer: Arc::new(self.layout().writer(schema)?), is_bare })
    }
}

impl Reader {
    /// Returns false if the bytes stand for null. `schema_id` is the header that names their schema.
    pub(crate) fn read(
        &self,
        bytes: &[u8],
        schema_id: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool, sql_format::Error> {
        self.reader.read(bytes, schema_id, row)
    }
}

impl Writer {
    pub(crate) fn is_null(&self, row: &[Value]) -> bool {
        row.is_empty() || (self.is_bare && row[0].is_null())
    }

    pub(crate) fn write(&self, row: &[Value], out: &mut Vec<u8>) -> Result<(), sql_format::Error> {
        self.writer.write(row, out).map(drop)
    }
}
