//! The collations of a copy's columns, with which SQL compares them as the database does.
//!
//! A name does not tell the order: `en_US.UTF-8` differs between glibc's releases, musl and macOS.
//! So the database sorts a list of texts, and the digest of the result names the collation.

use std::collections::HashMap;

use connector::fidelity::pg_collation::{C, DETERMINISTIC, GLIBC, ICU};

use super::catalog::{is_true, text};
use super::connection::Connection;
use super::error::PgError;

/// The OID of the collation that stands for the database's.
pub(super) const DEFAULT: u32 = 100;

const DESCRIBE: &str = "SELECT c.collnamespace::regnamespace::text || '.' || \
    quote_ident(c.collname), c.collisdeterministic, \
    CASE WHEN c.collprovider = 'd' THEN d.datcollate::text ELSE c.collname::text END, \
    pg_encoding_to_char(d.encoding) FROM pg_collation c, pg_database d \
    WHERE c.oid = $1::oid AND d.datname = current_database()";
/// Letters of several scripts, the pairs that some languages take for one letter, and texts that
/// show how punctuation, letter case and accents count.
const TEXTS: &str = "SELECT chr(i) FROM (VALUES (32, 126), (192, 383), (945, 969), (1040, 1119), \
    (12353, 12435), (19968, 20031)) r (low, high), generate_series(low, high) i \
    UNION ALL SELECT chr(97 + i / 26) || chr(97 + i % 26) FROM generate_series(0, 675) i \
    UNION ALL SELECT unnest(string_to_array('1-1|11|10|2 A|2a|a b|Ab|aB|aaa|cote|côte|coté|côté', '|'))";
/// The first half of each.
const DIGESTS: [(&str, &str); 3] = [
    ("8451c5cca26efcbdd74886101c3aa32a", C),
    ("222bf4f54099f0e213865eecaf9f3087", GLIBC),
    ("1a6f72160b2401d380c9584712e4839d", ICU),
];

/// The names that events have for the collations that were looked up.
#[derive(Debug, Default)]
pub(crate) struct Collations {
    names: HashMap<u32, Option<String>>,
}

impl Collations {
    /// Returns `None` for a collation that was dropped.
    pub(super) async fn name(
        &mut self,
        connection: &mut Connection,
        oid: u32,
    ) -> Result<Option<String>, PgError> {
        if let Some(known) = self.names.get(&oid) {
            return Ok(known.clone());
        }
        let name = Box::pin(identify(connection, oid)).await?;
        self.names.insert(oid, name.clone());
        Ok(name)
    }
}

async fn identify(connection: &mut Connection, oid: u32) -> Result<Option<String>, PgError> {
    let rows = connection.query(DESCRIBE, &[&oid.to_string()]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let [quoted, name, encoding] = [0, 2, 3].map(|at| text(row, at).unwrap_or_default());
    if !is_true(row, 1) {
        return Ok(Some(format!("{name} (nondeterministic)")));
    }
    let known = match encoding.as_str() {
        "UTF8" => {
            let query = format!(
                "SELECT encode(sha256(convert_to(string_agg(it, '' ORDER BY it COLLATE {quoted}), \
                 'UTF8')), 'hex') FROM ({TEXTS}) texts (it)"
            );
            let digest = connection.query(&query, &[]).await?.first().and_then(|it| text(it, 0));
            let digest = digest.unwrap_or_default();
            DIGESTS.iter().find(|(start, _)| digest.starts_with(start)).map(|(_, name)| *name)
        }
        // Their bytes have the order of their code points.
        "SQL_ASCII" | "LATIN1" if matches!(name.as_str(), "C" | "POSIX") => Some(C),
        _ => None,
    };
    Ok(Some(known.map_or_else(|| format!("{DETERMINISTIC}{name}"), str::to_owned)))
}
