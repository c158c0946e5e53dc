//! Kafka records as the rows of Iceberg tables.
//!
//! A [`Mapper`] decodes a record and says what it does to the table, or what has to happen first: a
//! lookup in Schema Registry, or a change of the table's schema. All that it has decided is in the
//! table's schema and properties, so another writer continues with the same columns.
//!
//! `docs/guide/iceberg/columns.md` has the rules.

mod cell;
mod change;
mod columns;
mod conversion;
mod decode;
mod formats;
mod json;
mod kafka;
mod key;
mod lineage;
mod mapper;
mod options;
mod plan;
mod planner;
mod row;
mod sample;
mod scalar;
mod table;
mod window;

pub use change::{Change, Evolution, Record, Unmapped};
pub use columns::is_legacy;
pub use conversion::Conversion;
pub use convert::{SchemaRequest, SchemaResponse, SchemaType};
pub use formats::{fractions_column, is_upsert, may_hide_fractions};
pub use json::MISFIT;
pub use kafka::{error_row, errors_schema};
pub use key::encode_key;
pub use mapper::{Mapper, SKIP_TOMBSTONES};
pub use options::{Format, Mode, Options};
pub use sample::SAMPLE_RECORDS;
