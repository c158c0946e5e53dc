//! The Parquet schema of an Iceberg schema, as in appendix A of Iceberg's specification.

use std::collections::BTreeSet;
use std::sync::Arc;

use file_formats::parquet::{Format, list_type, map_type};
use iceberg::{DELETE_FILE_PATH_ID, DELETE_POS_ID, Field, Schema, Type};
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::{PrimitiveTypeBuilder, Type as ParquetType, TypePtr};

use crate::Error;

/// A column with more distinct values gains little from a dictionary, and pays for the hashing.
const DICTIONARY_BYTES: usize = 64 << 10;
/// A reader holds one page of each column.
const PAGE_BYTES: usize = 256 << 10;

/// The columns that are written or read. Clones share them.
#[derive(Clone, Debug)]
pub struct Layout {
    pub(crate) fields: Arc<[Field]>,
    pub(crate) format: Arc<Format>,
}

impl Layout {
    pub fn new(schema: &Schema) -> Result<Self, Error> {
        Self::of(schema.fields.clone())
    }

    /// For reading some columns: a row has one value for each ID, also for a field of a struct.
    pub fn select(schema: &Schema, ids: &[i32]) -> Result<Self, Error> {
        let field = |id: &i32| {
            let found = schema.position(*id).and_then(|_| schema.field(*id)).cloned();
            found.ok_or_else(|| Error::Column(format!("the table has no column with the ID {id}")))
        };
        Self::of(ids.iter().map(field).collect::<Result<_, _>>()?)
    }

    /// The columns `file_path` and `pos` of a position delete file.
    pub fn position_deletes() -> Result<Self, Error> {
        Self::of(vec![
            Field::required(DELETE_FILE_PATH_ID, "file_path", Type::String),
            Field::required(DELETE_POS_ID, "pos", Type::Long),
        ])
    }

    fn of(fields: Vec<Field>) -> Result<Self, Error> {
        let properties = WriterProperties::builder()
            .set_compression(Compression::ZSTD(ZstdLevel::default()))
            // Parquet for Java expects this form.
            .set_created_by(concat!("ottla version ", env!("CARGO_PKG_VERSION")).to_owned())
            .set_dictionary_page_size_limit(DICTIONARY_BYTES)
            .set_data_page_size_limit(PAGE_BYTES)
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_offset_index_disabled(true)
            .build();
        let format = Format::new("table", struct_fields(&fields)?, properties)?;
        Ok(Layout { fields: fields.into(), format: Arc::new(format.without_bounds_beside_nan()) })
    }
}

fn struct_fields(fields: &[Field]) -> Result<Vec<TypePtr>, Error> {
    let (mut names, mut types) = (BTreeSet::new(), Vec::new());
    for field in fields {
        let mut name = escape(&field.name);
        while !names.insert(name.to_lowercase()) {
            name = format!("{name}_{}", field.id);
        }
        types.push(field_type(&name, field)?);
    }
    Ok(types)
}

/// Escapes a name as Iceberg for Java does. Readers find a column by its ID, but then pass its
/// name to libraries in which a dot or a space has a meaning.
fn escape(name: &str) -> String {
    let escaped = name.char_indices().map(|(index, character)| match character {
        '0'..='9' if index == 0 => format!("_{character}"),
        _ if character == '_' || character.is_alphanumeric() => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    });
    escaped.collect()
}

fn field_type(name: &str, field: &Field) -> Result<TypePtr, Error> {
    let repetition = if field.required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let group = match &field.ty {
        Type::Struct(fields) => {
            ParquetType::group_type_builder(name).with_fields(struct_fields(fields)?)
        }
        Type::List(element) => list_type(name, field_type("element", element)?)?,
        Type::Map(key, value) => {
            map_type(name, field_type("key", key)?, field_type("value", value)?)?
        }
        ty => {
            let column = primitive(name, ty).with_repetition(repetition);
            return Ok(Arc::new(column.with_id(Some(field.id)).build()?));
        }
    };
    Ok(Arc::new(group.with_repetition(repetition).with_id(Some(field.id)).build()?))
}

fn primitive<'a>(name: &'a str, ty: &Type) -> PrimitiveTypeBuilder<'a> {
    let plain = |physical| ParquetType::primitive_type_builder(name, physical);
    let annotated = |physical, logical| plain(physical).with_logical_type(Some(logical));
    // The builder rejects a negative length.
    let fixed = |length: usize| {
        plain(Physical::FIXED_LEN_BYTE_ARRAY).with_length(i32::try_from(length).unwrap_or(-1))
    };
    match *ty {
        Type::Boolean => plain(Physical::BOOLEAN),
        Type::Int => plain(Physical::INT32),
        Type::Long => plain(Physical::INT64),
        Type::Float => plain(Physical::FLOAT),
        Type::Double => plain(Physical::DOUBLE),
        Type::Decimal { precision, scale } => {
            let column = match precision {
                ..=9 => plain(Physical::INT32),
                10..=18 => plain(Physical::INT64),
                _ => fixed(iceberg::value::decimal_size(precision)),
            };
            let (precision, scale) = (precision.into(), scale.into());
            let column = column.with_logical_type(Some(LogicalType::decimal(scale, precision)));
            column.with_precision(precision).with_scale(scale)
        }
        Type::Date => annotated(Physical::INT32, LogicalType::Date),
        Type::Time => annotated(Physical::INT64, LogicalType::time(false, TimeUnit::MICROS)),
        Type::Timestamp | Type::Timestamptz => {
            let is_instant = *ty == Type::Timestamptz;
            annotated(Physical::INT64, LogicalType::timestamp(is_instant, TimeUnit::MICROS))
        }
        Type::String => annotated(Physical::BYTE_ARRAY, LogicalType::String),
        Type::Uuid => fixed(16).with_logical_type(Some(LogicalType::Uuid)),
        Type::Fixed(length) => fixed(length as usize),
        Type::Binary | Type::Struct(_) | Type::List(_) | Type::Map(..) => {
            plain(Physical::BYTE_ARRAY)
        }
    }
}
