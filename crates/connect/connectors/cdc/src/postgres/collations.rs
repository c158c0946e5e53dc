//! The collations of a table's columns, with which SQL compares them as the database does.
//!
//! A name does not tell the order: `en_US.UTF-8` differs between glibc's releases, musl and macOS.
//! So the database sorts a list of texts, and the digest of the result names the collation.

use std::collections::HashMap;

use connector::fidelity::pg_collation::{
    ASCII_CASE, C, DETERMINISTIC, GLIBC, ICU, ICU_CASE, OWN_CASE,
};

use super::catalog::{is_true, text};
use super::connection::Connection;
use super::error::PgError;

/// The OID of the collation that stands for the database's.
pub(super) const DEFAULT: u32 = 100;

/// A collation in a schema that the user may not use cannot be named in a query.
const DESCRIBE: &str = "SELECT c.collnamespace::regnamespace::text || '.' || \
    quote_ident(c.collname), c.collisdeterministic, \
    CASE WHEN c.collprovider = 'd' THEN d.datcollate::text ELSE c.collname::text END, \
    CASE WHEN has_schema_privilege(c.collnamespace, 'USAGE') \
    THEN pg_encoding_to_char(d.encoding) END FROM pg_collation c, pg_database d \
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

/// What `lower('IÄÌ') || upper('iäßά')` gives. Turkish, Lithuanian and Greek rules change it.
const ONE_LETTER_EACH: &str = "iäìIÄßΆ";
const ONLY_ASCII: &str = "iÄÌIäßά";
const ICU_ROOT: &str = "iäìIÄSSΆ";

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
    let is_unicode = encoding == "UTF8";
    let is_posix = matches!(name.as_str(), "C" | "POSIX");
    let order = if !is_true(row, 1) {
        format!("{name} (nondeterministic)")
    } else if is_unicode && let Some(known) = known_order(connection, &quoted).await? {
        known.to_owned()
    } else if is_posix && matches!(encoding.as_str(), "SQL_ASCII" | "LATIN1") {
        // Their bytes have the order of their code points.
        C.to_owned()
    } else {
        format!("{DETERMINISTIC}{name}")
    };
    if !is_unicode {
        return Ok(Some(order + if is_posix { ASCII_CASE } else { OWN_CASE }));
    }
    let query = format!("SELECT lower('IÄÌ' COLLATE {quoted}) || upper('iäßά' COLLATE {quoted})");
    let case = match (first_text(connection, &query).await?.as_str(), order == ICU) {
        (ONE_LETTER_EACH, false) | (ICU_ROOT, true) => "",
        (ONLY_ASCII, _) => ASCII_CASE,
        (ICU_ROOT, false) => ICU_CASE,
        _ => OWN_CASE,
    };
    Ok(Some(order + case))
}

async fn known_order(
    connection: &mut Connection,
    quoted: &str,
) -> Result<Option<&'static str>, PgError> {
    let query = format!(
        "SELECT encode(sha256(convert_to(string_agg(it, '' ORDER BY it COLLATE {quoted}), \
         'UTF8')), 'hex') FROM ({TEXTS}) texts (it)"
    );
    let digest = first_text(connection, &query).await?;
    Ok(DIGESTS.iter().find(|(start, _)| digest.starts_with(start)).map(|(_, name)| *name))
}

async fn first_text(connection: &mut Connection, query: &str) -> Result<String, PgError> {
    let rows = connection.query(query, &[]).await?;
    Ok(rows.first().and_then(|it| text(it, 0)).unwrap_or_default())
}
