//! Finds the first row of MySQL that an open transaction has written, with only `SELECT`.
//!
//! The rows before the horizon are counted by their timestamp or ID twice: with `READ UNCOMMITTED`,
//! and then as committed. Where both agree, nothing was uncommitted. Neither read takes a lock.

use std::collections::BTreeSet;

use connector::Error;

use super::horizon::Limit;
use super::position::Scan;
use super::reading::{Reader, Row, text};
use crate::dialect::Dialect;

/// Timestamps or IDs that one poll compares.
const PAGE_KEYS: usize = 100_000;

/// The first timestamp or ID that is not known to be committed.
#[derive(Clone, Debug)]
pub(super) struct Uncommitted {
    pub(super) key: String,
    /// Whether it only begins the next page.
    pub(super) is_page_end: bool,
}

pub(super) async fn first_uncommitted(
    reader: &mut Reader,
    scan: &Scan<'_>,
    limit: &Limit,
) -> Result<Option<Uncommitted>, Error> {
    let key = scan.key();
    // A count alone misses it if one row leaves a timestamp while another joins it.
    let parts =
        scan.followed.identity.iter().map(|it| format!(", CRC32({})", Dialect::Mysql.quote(it)));
    let list =
        format!("{key}, COUNT(*), SUM(CRC32(CONCAT_WS(',', ''{})))", parts.collect::<String>());
    let select = scan.select(&list, &scan.conditions(limit));
    let query = format!("{select} GROUP BY 1 ORDER BY 1 LIMIT {PAGE_KEYS}");

    reader.all("SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED".to_owned()).await?;
    reader.all("START TRANSACTION READ ONLY".to_owned()).await?;
    let written = reader.all(query.clone()).await?;
    reader.all("COMMIT".to_owned()).await?;
    if written.is_empty() {
        return Ok(None);
    }
    let mut committed = BTreeSet::<Row>::new();
    for row in reader.all(query).await? {
        committed.insert(row);
    }
    let differing = written.iter().find(|row| !committed.contains(*row));
    let first = differing.or_else(|| written.get(PAGE_KEYS - 1));
    let key = first.and_then(|row| text(row, 0)).map(str::to_owned);
    Ok(key.map(|key| Uncommitted { key, is_page_end: differing.is_none() }))
}
