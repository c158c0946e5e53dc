//! The setting of the memory pool.

use config::setting::{Setting, long};
use config::{Error, Value};

const POOL_BYTES: Setting = long("services.memory.bytes", 0).at_least(0).own().works().doc(
    "Memory that all queries, views, connectors, Iceberg tables, backups, mirror links, queues \
         and HTTP requests of a node share. 0 means 40% of the node's memory. A service \
         that runs apart from a broker has the same setting.",
);

pub(crate) const ROWS: &[Setting] = &[POOL_BYTES];

/// Reads the size of the pool; `None` stands for the default.
///
/// # Errors
/// The value is not a valid size.
pub fn pool_bytes(value: Option<&str>) -> Result<Option<usize>, Error> {
    match value.map(|text| POOL_BYTES.parse(text)).transpose()? {
        Some(Value::Long(bytes @ 1..)) => Ok(usize::try_from(bytes).ok()),
        _ => Ok(None),
    }
}
