//! Finds the DDL that changes existing rows, names or row filters, which logical replication does not
//! send, by comparing digests of the catalog.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::capture::Capture;
use super::catalog::{self, ReplicaIdentity};
use super::connection::Connection;
use super::error::PgError;
use crate::progress::fingerprint;

/// The key in offsets. Debezium neither writes nor minds it.
pub(super) const OFFSET: &str = "table_shapes";

/// The table's OID and the fields of each [`Part`]. It takes no lock on the tables. `ATTACH PARTITION`
/// updates all user columns in the catalog, so one that is as old as `ctid` proves `PARTITION OF`.
const PARTS: &str = "WITH RECURSIVE tree (root, member) AS (SELECT o, o FROM unnest($1::oid[]) o \
    UNION ALL SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = member \
    JOIN pg_class c ON c.oid = inhrelid AND c.relispartition), \
    filled AS (SELECT DISTINCT root, attname FROM tree JOIN pg_attribute ON attrelid = member \
    WHERE atthasmissing) \
    SELECT attrelid, true, attnum::int8, a.attname || ' ' || atttypid, a.xmin::text, \
    f.root IS NOT NULL FROM pg_attribute a LEFT JOIN filled f ON f.root = attrelid \
    AND f.attname = a.attname WHERE attrelid = ANY ($1::oid[]) AND attnum > 0 \
    UNION ALL SELECT root, false, member::int8, (SELECT indkey::text FROM pg_index \
    WHERE indrelid = root AND (indisprimary OR indisreplident) ORDER BY indisprimary DESC LIMIT 1), \
    relfilenode::text, NOT EXISTS (SELECT FROM pg_attribute a, pg_attribute s \
    WHERE a.attrelid = member AND s.attrelid = member AND a.attnum > 0 AND s.attnum = -1 \
    AND a.xmin = s.xmin AND a.cmin = s.cmin) FROM tree JOIN pg_class c ON c.oid = member \
    UNION ALL SELECT DISTINCT attrelid, false, e.oid::int8, enumlabel::text, '', false \
    FROM pg_attribute JOIN pg_type t ON t.oid = atttypid JOIN pg_enum e \
    ON enumtypid = coalesce(nullif(typelem, 0), nullif(typbasetype, 0), t.oid) \
    WHERE attrelid = ANY ($1::oid[]) ORDER BY 1, 2, 3";

/// A column; or else the table itself, one of its partitions, or a label of an enum.
#[derive(Debug)]
struct Part {
    is_column: bool,
    /// The column's number, or the OID. A new part usually has the highest.
    number: u64,
    /// What rows depend on: the name and type, the key, or the label.
    definition: String,
    /// The transaction that last altered the column, or the table's file.
    version: String,
    /// Whether adding it changed rows: a column with a default, or an attached partition.
    has_data: bool,
}

/// A table as the catalog has it.
#[derive(Debug, Default)]
struct Shape {
    parts: Vec<Part>,
    is_partitioned: bool,
    has_key: bool,
    /// The publication's, which the server applies only to later changes.
    row_filter: Option<String>,
}

/// Why a table's topic may differ from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShapeChange {
    Definition,
    RowFilter,
}

impl Shape {
    /// `[last column, last OID, definitions, files, column versions, row filter]`. Only the column
    /// versions include later parts.
    fn digest_up_to(&self, column: u64, oid: u64) -> Json {
        let (mut definitions, mut files, mut versions) = (Vec::new(), Vec::new(), Vec::new());
        for part in &self.parts {
            let is_old = part.number <= if part.is_column { column } else { oid };
            if is_old || part.has_data {
                definitions.push(json!([part.number, part.definition]));
            }
            if part.is_column {
                versions.push(json!(part.version));
            } else if is_old {
                files.push(json!(part.version));
            }
        }
        let [definitions, files, versions] =
            [definitions, files, versions].map(|it| fingerprint(&Json::Array(it)));
        json!([column, oid, definitions, files, versions, fingerprint(&json!(self.row_filter))])
    }

    fn digest(&self) -> Json {
        let last = |is_column: bool| {
            let parts = self.parts.iter().filter(|it| it.is_column == is_column);
            parts.map(|it| it.number).max().unwrap_or_default()
        };
        self.digest_up_to(last(true), last(false))
    }

    /// A new file alone is `VACUUM FULL`, or a `TRUNCATE`, which is streamed unless it is of a partition.
    fn change(&self, then: &Json) -> Option<ShapeChange> {
        let number = |at: usize| then[at].as_u64().unwrap_or_default();
        let now = self.digest_up_to(number(0), number(1));
        if now[2] != then[2] || now[3] != then[3] && (self.is_partitioned || now[4] != then[4]) {
            return Some(ShapeChange::Definition);
        }
        // The digests of earlier releases have no row filter.
        (!then[5].is_null() && now[5] != then[5]).then_some(ShapeChange::RowFilter)
    }
}

/// The captured tables at one time.
#[derive(Debug)]
pub(super) struct Shapes(BTreeMap<[String; 2], Shape>);

/// What is stored of [`Shapes`].
#[derive(Debug, Default, PartialEq)]
pub(super) struct Digests(BTreeMap<[String; 2], Json>);

impl Shapes {
    pub(super) async fn read(
        connection: &mut Connection,
        capture: &Capture,
    ) -> Result<Self, PgError> {
        let oids: Vec<String> = capture.tables.iter().map(|it| it.table.oid.to_string()).collect();
        let oids = format!("{{{}}}", oids.join(","));
        let mut parts = BTreeMap::<u32, Vec<Part>>::new();
        for row in connection.query(PARTS, &[&oids]).await? {
            parts.entry(catalog::number(&row, 0)?).or_default().push(Part {
                is_column: catalog::is_true(&row, 1),
                number: catalog::number(&row, 2)?,
                definition: catalog::text(&row, 3).unwrap_or_default(),
                version: catalog::text(&row, 4).unwrap_or_default(),
                has_data: catalog::is_true(&row, 5),
            });
        }
        let mut shapes = BTreeMap::new();
        for captured in capture.tables.iter().filter(|it| !capture.lacks(it.table.oid)) {
            let table = &captured.table;
            let parts = parts.remove(&table.oid).unwrap_or_default();
            let has_key =
                table.has_primary_key || matches!(table.identity, ReplicaIdentity::Index(_));
            shapes.insert(
                table.path(),
                Shape {
                    parts,
                    is_partitioned: table.is_partitioned,
                    has_key,
                    row_filter: captured.row_filter.clone(),
                },
            );
        }
        Ok(Self(shapes))
    }

    pub(super) fn digests(&self) -> Digests {
        let mut digests = Digests::default();
        digests.0.extend(self.0.iter().map(|(path, shape)| (path.clone(), shape.digest())));
        digests
    }

    /// Lists the tables that have changed or are gone, and with `with_new` the new ones with a key.
    pub(super) fn changed_since(
        &self,
        then: &Digests,
        with_new: bool,
    ) -> Vec<([String; 2], ShapeChange)> {
        let mut changed = Vec::new();
        for (path, shape) in &self.0 {
            let change = match then.0.get(path) {
                Some(digest) => shape.change(digest),
                None => (with_new && shape.has_key).then_some(ShapeChange::Definition),
            };
            changed.extend(change.map(|change| (path.clone(), change)));
        }
        let gone = then.0.keys().filter(|path| !self.0.contains_key(*path));
        changed.extend(gone.map(|path| (path.clone(), ShapeChange::Definition)));
        changed
    }
}

impl Digests {
    pub(super) fn has(&self, path: &[String; 2]) -> bool {
        self.0.contains_key(path)
    }

    /// Returns whether a table is new or invalidated.
    pub(super) fn lacks(&self, path: &[String; 2]) -> bool {
        self.0.get(path).is_none_or(Json::is_null)
    }

    /// Returns whether a table has the same digest in both.
    pub(super) fn agrees(&self, other: &Self, path: &[String; 2]) -> bool {
        self.0.get(path) == other.0.get(path)
    }

    /// Returns whether a table is new, invalidated or has another row filter, which its definition
    /// does not show.
    pub(super) fn needs_read(&self, then: &Self, path: &[String; 2]) -> bool {
        let filter = |digests: &Self| digests.0.get(path).map(|it| it[5].clone());
        filter(self) != filter(then)
    }

    /// If the text is invalid, all tables count as new.
    pub(super) fn parse(text: &str) -> Self {
        let mut digests = Self::default();
        digests
            .0
            .extend(serde_json::from_str::<Vec<([String; 2], Json)>>(text).unwrap_or_default());
        digests
    }

    pub(super) fn text(&self) -> Arc<str> {
        json!(Vec::from_iter(&self.0)).to_string().into()
    }

    /// Makes a table count as changed in the next comparison.
    pub(super) fn invalidate(&mut self, path: [String; 2]) {
        self.0.insert(path, Json::Null);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each part is `NUMBER:DEFINITION:VERSION`, and ends with `:` if it has data. Columns are below 10.
    fn shapes(parts: &str) -> Shapes {
        let part = |text: &str| {
            let fields: Vec<&str> = text.split(':').collect();
            let number: u64 = fields[0].parse().unwrap();
            let (definition, version) = (fields[1].to_owned(), fields[2].to_owned());
            Part { is_column: number < 10, number, definition, version, has_data: fields.len() > 3 }
        };
        let shape = Shape { parts: parts.split(' ').map(part).collect(), ..Shape::default() };
        Shapes(BTreeMap::from([(["s", "t"].map(str::to_owned), shape)]))
    }

    #[test]
    fn invalidated_digests_stay_so_in_an_offset() {
        let now = shapes("50:pk:f 1:id:x");
        let mut digests = now.digests();
        digests.invalidate(["s", "t"].map(str::to_owned));
        let then = Digests::parse(&digests.text());
        assert_eq!(now.changed_since(&then, false).len(), 1);
    }

    #[test]
    fn another_row_filter_counts_unless_the_digest_is_of_an_earlier_release() {
        let mut now = shapes("50:pk:f 1:id:x");
        let mut then = Digests::parse(&now.digests().text());
        now.0.values_mut().for_each(|shape| shape.row_filter = Some("id > 1".to_owned()));
        assert_eq!(now.changed_since(&then, true)[0].1, ShapeChange::RowFilter);
        then.0.values_mut().for_each(|digest| digest.as_array_mut().unwrap().truncate(5));
        assert!(now.changed_since(&then, true).is_empty());
    }

    #[test]
    fn only_ddl_that_changes_rows_or_names_counts() {
        let then = Digests::parse(&shapes("50:pk:f 1:id:x").digests().text());
        for (ddl, now, expected) in [
            ("VACUUM FULL", "50:pk:g 1:id:x", 0),
            ("SET NOT NULL", "50:pk:f 1:id:y", 0),
            ("ADD", "50:pk:f 1:id:x 2:a:y", 0),
            ("PARTITION OF", "50:pk:f 60:pk:g 1:id:x", 0),
            ("ADD with a default", "50:pk:f 1:id:x 2:a:y:", 1),
            ("ATTACH", "50:pk:f 60:pk:g: 1:id:x", 1),
            ("RENAME", "50:pk:f 1:no:y", 1),
            ("USING", "50:pk:g 1:id:y", 1),
            ("DROP and CREATE", "70:pk:g 1:id:y", 1),
        ] {
            assert_eq!(shapes(now).changed_since(&then, true).len(), expected, "{ddl}");
        }
    }
}
