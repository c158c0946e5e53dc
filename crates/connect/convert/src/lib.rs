//! Converters, transforms and predicates of Kafka Connect.
//!
//! A [`Converter`] turns the data of a record into bytes and back. A [`Transform`] changes records
//! on their way, and a [`Predicate`] says which. All of them are found by the class names that
//! people have in their JSON, in tables: [`CONVERTERS`], [`TRANSFORMS`] and [`PREDICATES`]. Nothing
//! here waits or connects: a converter that needs a schema from a registry says which one.

mod allowance;
mod avro;
mod binary_data;
mod bytes_and_text;
mod cloud_events;
mod converter;
mod date_format;
mod header_value;
mod java_order;
mod json;
mod json_schema;
mod numbers;
mod payload;
mod predicates;
mod projection;
mod protobuf;
mod registered;
mod registry_compat;
mod subject;
pub mod table;
mod text;
mod transform;
mod transforms;

pub use allowance::Allowance;
pub use avro::{AvroEncoder, Template};
pub use converter::{
    CONVERTERS, Converter, ConverterPlugin, Error, MakeConverter, SchemaRequest, SchemaResponse,
    SchemaType, Side, names_class, registry_settings,
};
pub use date_format::{DateFormat, PatternError};
pub use json::{JsonCodec, JsonPayload};
pub use json_schema::json_schema_text;
pub use payload::{Payload, finite_payload, payload};
pub use predicates::PREDICATES;
pub use projection::{Item, Projection};
pub use protobuf::protobuf_text;
pub use text::java_text;
pub use transform::{
    MakeTransform, Part, Predicate, PredicatePlugin, Transform, TransformError, TransformPlugin,
};
pub use transforms::{
    FieldPath, SchemaCache, TRANSFORMS, data_of, data_of_mut, or_default, schema_like,
};
