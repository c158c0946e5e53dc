//! The transforms of Apache Kafka.

mod add_op_field;
mod cast;
mod data;
mod expand_json;
mod extended_json;
mod field_path;
mod flatten;
mod headers;
mod insert_field;
mod logical_table_router;
mod mask_field;
mod outbox;
mod replace_field;
mod rewrite;
mod routers;
mod set_schema_metadata;
mod single_fields;
mod timestamp_converter;
mod unwrap;
mod unwrap_document;

use connector::Setting;

pub use data::{SchemaCache, data_of, data_of_mut, or_default, schema_like};
pub use field_path::FieldPath;

use crate::TransformPlugin;

/// The transforms of Apache Kafka, Debezium and StarRocks.
pub const TRANSFORMS: &[TransformPlugin] = &[
    cast::PLUGIN,
    headers::DROP_HEADERS,
    single_fields::EXTRACT_FIELD,
    single_fields::FILTER,
    flatten::PLUGIN,
    headers::HEADER_FROM,
    single_fields::HOIST_FIELD,
    insert_field::PLUGIN,
    headers::INSERT_HEADER,
    mask_field::PLUGIN,
    routers::REGEX_ROUTER,
    replace_field::PLUGIN,
    set_schema_metadata::PLUGIN,
    timestamp_converter::PLUGIN,
    routers::TIMESTAMP_ROUTER,
    single_fields::VALUE_TO_KEY,
    unwrap::PLUGIN,
    unwrap_document::PLUGIN,
    outbox::PLUGIN,
    logical_table_router::PLUGIN,
    add_op_field::PLUGIN,
];

/// Most transforms have it.
const REPLACE_NULL: Setting = Setting::boolean(
    "replace.null.with.default",
    "Whether to replace a null field with the default value of its schema.",
)
.default("false");

#[cfg(test)]
mod tests;
