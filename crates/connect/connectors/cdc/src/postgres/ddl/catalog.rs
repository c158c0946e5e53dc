//! Reads what tells how DDL has changed a table: its columns by number, and its files.

use std::collections::BTreeMap;

use connector::Value;
use serde_json::{Value as Json, json};

use crate::definitions::FILL_BYTES_MAX;
use crate::postgres::capture::CapturedTable;
use crate::postgres::catalog::{self, CatalogColumn};
use crate::postgres::connection::{Connection, Row};
use crate::postgres::error::PgError;
use crate::postgres::exact;
use crate::postgres::relation::Describer;
use crate::progress::fingerprint;

/// One statement, so that columns and files are of one moment. It takes no lock on the tables.
/// `ATTACH PARTITION` updates all user columns in the catalog, so one that is as old as `ctid` proves
/// `PARTITION OF`.
const FACTS: &str = "WITH RECURSIVE tree (root, member, attached) AS ( \
    SELECT o, o, false FROM unnest($1::oid[]) o UNION ALL \
    SELECT root, inhrelid, attached OR NOT EXISTS (SELECT FROM pg_attribute a, pg_attribute s \
    WHERE a.attrelid = inhrelid AND s.attrelid = inhrelid AND a.attnum > 0 AND s.attnum = -1 \
    AND a.xmin = s.xmin AND a.cmin = s.cmin) FROM tree JOIN pg_inherits ON inhparent = member \
    JOIN pg_class c ON c.oid = inhrelid AND c.relispartition) \
    SELECT attrelid, 'column', attnum::int8, json_build_array(attname, atttypid::int8, atttypmod, \
    attisdropped, attgenerated, atthasdef OR attidentity <> '' OR t.typdefault IS NOT NULL, \
    a.xmin::text, (SELECT json_agg(json_build_array(e.oid::int8, enumlabel) ORDER BY e.oid) \
    FROM pg_enum e WHERE enumtypid = coalesce(nullif(typelem, 0), nullif(typbasetype, 0), t.oid)))::text \
    FROM pg_attribute a LEFT JOIN pg_type t ON t.oid = atttypid \
    WHERE attrelid = ANY ($1::oid[]) AND attnum > 0 \
    UNION ALL SELECT root, 'file', member::int8, json_build_array(relfilenode::int8, attached)::text \
    FROM tree JOIN pg_class c ON c.oid = member WHERE relkind <> 'p' \
    UNION ALL SELECT root, 'missing', member::int8, \
    json_build_array(attname, array_to_string(attmissingval, ''))::text \
    FROM tree JOIN pg_attribute ON attrelid = member WHERE atthasmissing AND NOT attisdropped \
    UNION ALL SELECT o, 'key', 0, to_json((SELECT indkey::text FROM pg_index WHERE indrelid = o \
    AND (indisprimary OR indisreplident) ORDER BY indisprimary DESC LIMIT 1))::text \
    FROM unnest($1::oid[]) o ORDER BY 1, 2, 3";

/// A table as the catalog has it.
#[derive(Clone, Debug, Default)]
pub(super) struct Facts {
    pub(super) oid: u32,
    /// The published ones.
    pub(super) columns: Vec<Column>,
    pub(super) dropped: Vec<u32>,
    pub(super) last_number: u32,
    /// The numbers of the columns of the primary key or the replica identity.
    pub(super) key: Vec<u32>,
    /// By the OID of the table or its partition.
    pub(super) files: BTreeMap<u32, File>,
    /// The transactions that last altered the columns.
    versions: Vec<Json>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Column {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) type_oid: u32,
    pub(super) modifier: i32,
    pub(super) has_default: bool,
    /// The OIDs and labels of its enum.
    labels: Vec<Json>,
    /// `attmissingval`, which the rows have that are older than the column, by table or partition.
    pub(super) missing: BTreeMap<u32, Missing>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Missing {
    text: String,
    /// `None` if an event cannot carry it, or until [`Describer::decode_missing`].
    pub(super) value: Option<Value>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct File {
    pub(super) node: u32,
    /// Whether it may have had rows before it became a partition.
    pub(super) is_attached: bool,
}

/// What is stored of [`Facts`] beside the columns.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Storage {
    pub(super) oid: u32,
    pub(super) key: Vec<u32>,
    pub(super) versions: String,
    pub(super) files: BTreeMap<u32, u32>,
    /// By column: how many labels its enum had, and their fingerprint.
    labels: BTreeMap<u32, (usize, String)>,
}

impl Storage {
    pub(super) fn read(json: &Json) -> Self {
        let parts = serde_json::from_value(json.clone());
        let Ok((oid, key, versions, files, labels)) = parts else { return Self::default() };
        Storage { oid, key, versions, files, labels }
    }

    pub(super) fn json(&self) -> Json {
        json!([self.oid, self.key, self.versions, self.files, self.labels])
    }

    /// A new label changes no row, and has a higher OID.
    pub(super) fn has_other_labels(&self, column: &Column) -> bool {
        self.labels.get(&column.number).is_some_and(|(count, then)| {
            column.labels.get(..*count).is_none_or(|now| fingerprint(&json!(now)) != *then)
        })
    }
}

impl Facts {
    /// Returns those of these tables that exist, by OID.
    pub(super) async fn read(
        connection: &mut Connection,
        tables: &[&CapturedTable],
    ) -> Result<BTreeMap<u32, Facts>, PgError> {
        let mut all = BTreeMap::<u32, Facts>::new();
        if tables.is_empty() {
            return Ok(all);
        }
        let by_oid = BTreeMap::from_iter(tables.iter().map(|it| (it.table.oid, *it)));
        let oids = Vec::from_iter(by_oid.keys().map(u32::to_string)).join(",");
        for row in connection.query(FACTS, &[&format!("{{{oids}}}")]).await? {
            let oid = catalog::number(&row, 0)?;
            let facts = all.entry(oid).or_insert_with(|| Facts { oid, ..Facts::default() });
            let added = by_oid.get(&oid).and_then(|table| facts.add(table, &row));
            added.ok_or_else(|| PgError::malformed("catalog row"))?;
        }
        all.retain(|_, facts| facts.last_number > 0);
        Ok(all)
    }

    fn add(&mut self, table: &CapturedTable, row: &Row) -> Option<()> {
        let number: u32 = catalog::number(row, 2).ok()?;
        let text = catalog::text(row, 3).unwrap_or_else(|| "null".to_owned());
        let json: Json = serde_json::from_str(&text).ok()?;
        match catalog::text(row, 1)?.as_str() {
            "column" => return self.add_column(table, number, &json),
            "file" => {
                let node = json[0].as_u64()?.try_into().ok()?;
                self.files.insert(number, File { node, is_attached: json[1].as_bool()? });
            }
            "missing" => {
                let missing = Missing { text: json[1].as_str()?.to_owned(), value: None };
                if let Some(column) = self.columns.iter_mut().find(|it| json[0] == it.name) {
                    column.missing.insert(number, missing);
                }
            }
            _ => {
                let numbers = json.as_str().unwrap_or_default().split(' ');
                self.key = numbers.filter_map(|it| it.parse().ok()).collect();
            }
        }
        Some(())
    }

    fn add_column(&mut self, table: &CapturedTable, number: u32, json: &Json) -> Option<()> {
        self.last_number = number;
        self.versions.push(json[6].clone());
        let name = json[0].as_str()?.to_owned();
        let generated = json[4].as_str()?.chars().next();
        let listed = CatalogColumn { name, generated, ..CatalogColumn::default() };
        if json[3].as_bool()? {
            self.dropped.push(number);
        } else if table.columns.has(&listed) {
            self.columns.push(Column {
                number,
                name: listed.name,
                type_oid: json[1].as_u64()?.try_into().ok()?,
                modifier: json[2].as_i64()?.try_into().ok()?,
                has_default: json[5].as_bool()?,
                labels: json[7].as_array().cloned().unwrap_or_default(),
                missing: BTreeMap::new(),
            });
        }
        Some(())
    }

    pub(super) fn column(&self, number: u32) -> Option<&Column> {
        self.columns.iter().find(|it| it.number == number)
    }

    pub(super) fn storage(&self) -> Storage {
        let enums = self.columns.iter().filter(|it| !it.labels.is_empty());
        let labels = enums.map(|it| (it.number, (it.labels.len(), fingerprint(&json!(it.labels)))));
        Storage {
            oid: self.oid,
            key: self.key.clone(),
            versions: fingerprint(&json!(self.versions)),
            files: self.files.iter().map(|(oid, file)| (*oid, file.node)).collect(),
            labels: labels.collect(),
        }
    }
}

impl Describer<'_> {
    /// Turns each column's `attmissingval` into the value that its events would have.
    pub(super) async fn decode_missing(&mut self, facts: &mut Facts) -> Result<(), PgError> {
        let forms = &self.config.forms;
        for column in &mut facts.columns {
            if column.missing.is_empty() {
                continue;
            }
            let of = self.types.get(self.connection, column.type_oid).await?;
            let Some((form, _)) = forms.of(&of, column.modifier) else { continue };
            for Missing { text, value } in column.missing.values_mut() {
                // An event has the text of such a value only beside its row.
                let is_lossy =
                    forms.fidelity.keeps_types && exact::is_lossy(&form, text.as_bytes());
                // Only a read of the table decides on an array that does not fit its field.
                let has_shape = matches!(form, crate::postgres::form::ColumnFormat::Array(_))
                    && exact::has_shape(text.as_bytes());
                if text.len() <= FILL_BYTES_MAX && !is_lossy && !has_shape {
                    *value = forms.value(&form, text.as_bytes()).filter(|it| !it.is_null());
                }
            }
        }
        Ok(())
    }
}
