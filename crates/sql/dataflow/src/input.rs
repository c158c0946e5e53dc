//! The relations that a plan reads, and how their records enter it.

use sql_algebra::{Rel, Scan};
use sql_types::{Value, binary};

use crate::graph::Graph;
use crate::{Row, keys};

/// A relation that a plan reads, however often it is scanned.
#[derive(Clone, Debug)]
pub struct Input {
    /// The first of its scans.
    pub scan: Scan,
    /// For each column of the relation, whether a scan needs it.
    pub wanted: Vec<bool>,
    /// The positions of those columns.
    pub columns: Vec<usize>,
    /// If set, only the rows with these keys are needed.
    pub keys: Option<Vec<Row>>,
    /// Whether it needs every record, and not only the current rows.
    pub has_versions: bool,
    /// The operator that takes inserted rows.
    pub(crate) rows: Option<usize>,
    /// The operator that takes records: the wanted columns, then the time, the offset, whether it
    /// is a deletion, the partition, and the key as bytes.
    pub(crate) records: Option<usize>,
}

/// A record of a relation. Of the records of a table's key, the last of each partition counts, and
/// among those the one with the latest time.
#[derive(Clone, Debug)]
pub struct Upsert {
    /// The values of the relation's unique key. If it declares none, any that identify the row.
    pub key: Row,
    /// `None` deletes.
    pub row: Option<Row>,
    pub time_ms: i64,
    pub partition: i32,
    pub offset: i64,
}

impl Input {
    pub(crate) fn all(rel: &Rel) -> Vec<Self> {
        let (scans, mut inputs) = (rel.scans(), Vec::<Self>::new());
        for &first in &scans {
            if inputs.iter().any(|input| input.scan.relation.id == first.relation.id) {
                continue;
            }
            let own = || scans.iter().filter(|scan| scan.relation.id == first.relation.id);
            let mut wanted = vec![false; first.relation.types.len()];
            own().flat_map(|scan| &scan.columns).for_each(|column| wanted[*column] = true);
            let mut input = Self {
                scan: first.clone(),
                columns: (0..wanted.len()).filter(|column| wanted[*column]).collect(),
                wanted,
                keys: None,
                has_versions: own().any(|scan| scan.versions),
                rows: None,
                records: None,
            };
            if own().all(|scan| scan.keys.is_some()) {
                let mut seen = hashbrown::HashSet::new();
                let keys = own().flat_map(|scan| scan.keys.iter().flatten());
                input.keys =
                    Some(keys.filter(|key| seen.insert(input.key_bytes(key))).cloned().collect());
            }
            inputs.push(input);
        }
        inputs
    }

    /// Reduces a whole row to the wanted columns.
    pub(crate) fn narrow(&self, mut row: Row) -> Row {
        let mut wanted = self.wanted.iter();
        row.retain(|_| wanted.next() == Some(&true));
        row.resize(self.columns.len(), Value::Null);
        row
    }

    fn key_bytes(&self, key: &[Value]) -> Vec<u8> {
        let (relation, mut bytes) = (&self.scan.relation, Vec::new());
        if let Some(columns) = &relation.unique_key {
            let types = columns.iter().map(|column| &relation.types[*column]);
            keys::append_values(key.iter().zip(types), &mut bytes);
        } else {
            binary::write(key, &mut bytes);
            keys::shorten(&mut bytes, 0);
        }
        bytes
    }

    /// Queues a record whose row has only the wanted columns.
    pub(crate) fn push(&self, mut record: Upsert, graph: &mut Graph) {
        let relation = &self.scan.relation;
        if let Some(rows) = self.rows.filter(|_| relation.append_only) {
            let row = if self.has_versions { record.row.clone() } else { record.row.take() };
            row.into_iter().for_each(|row| graph.push(rows, (row, 1)));
        }
        let Some(records) = self.records else { return };
        let of_key = |column: &usize| {
            let index = relation.unique_key.as_ref()?.iter().position(|it| it == column)?;
            record.key.get(index).cloned()
        };
        let is_deleted = record.row.is_none();
        let only_key = || self.columns.iter().map(|it| of_key(it).unwrap_or_default()).collect();
        let mut row = record.row.unwrap_or_else(only_key);
        row.extend([
            Value::Bigint(record.time_ms.saturating_mul(1_000)),
            Value::Bigint(record.offset),
            Value::Boolean(is_deleted),
            Value::Integer(record.partition),
            Value::Bytes(self.key_bytes(&record.key).into()),
        ]);
        graph.push(records, (row, 1));
    }
}
