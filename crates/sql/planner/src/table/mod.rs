//! Topics as relations of standard SQL: their columns, and their records as rows.

mod captured;
mod collations;
mod comparisons;
mod decode;
mod define;
mod encode;
mod evolution;
mod existing;
mod filter;
mod headers;
mod iceberg;
mod ksql;
mod options;
mod record_keys;
mod shape;
mod shortcut;
mod stored;
mod topic;
mod watermark;

pub use sql_format::standard::{ksql_type, standard_type, to_ksql, to_standard};

pub(crate) use self::collations::{Collations, has_text};
pub use self::comparisons::LabelCheck;
pub(crate) use self::comparisons::ordered_enums;
pub use self::decode::{BatchDecoder, Change, Decoded, Decoder, KeyDecoder, RecordRef};
pub(crate) use self::define::{
    Defined, Definition, add_column, define, finish, has_same_records, inherit_options,
};
pub(crate) use self::encode::Encoder;
pub use self::encode::WritePlan;
pub(crate) use self::evolution::SchemaCheck;
pub use self::filter::{RecordBounds, RecordFilter};
pub(crate) use self::headers::{HEADERS, with_headers};
pub(crate) use self::record_keys::record_keys;
pub use self::shape::{Attribute, Observed, Shape};
pub use self::shortcut::{Counting, Shortcut, Top, TopKey};
pub use self::stored::StoredShape;
pub(crate) use self::topic::topic;

fn error(code: &'static str, message: impl Into<String>) -> crate::Error {
    sql_scalar::Error::new(code, message).into()
}
