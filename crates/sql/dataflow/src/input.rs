//! The relations that a plan reads, and how their records enter it.

use sql_algebra::{Rel, Scan, Watermark};
use sql_types::{Value, binary};

use crate::graph::Graph;
use crate::{Row, keys};

/// Sets the bytes of an unreadable key apart from the encodings of values.
const UNREADABLE_KEY: &[u8] = b"\xff\xff\0unreadable key";

const LACKS_VALUE: &str = "an update lacks an unchanged value, and so does the row before it; set \
                           REPLICA IDENTITY FULL on the table, and update the row again";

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
    /// Set if the plan relies on it. Its column is a position in `columns`.
    pub(crate) watermark: Option<Watermark>,
    /// The operator that takes inserted rows.
    pub(crate) rows: Option<usize>,
    /// The operator that takes records: the wanted columns, then the time, the offset, whether it
    /// is a deletion (or why it is unreadable), the partition, and the key as bytes.
    pub(crate) records: Option<usize>,
}

/// A record of a relation. Of the records of a table's key, the last of each partition counts, and
/// among those the one with the latest time.
#[derive(Clone, Debug)]
pub struct Upsert {
    /// The values of the relation's unique key.
    pub key: Row,
    /// `None` deletes.
    pub row: Option<Row>,
    pub time_ms: i64,
    pub partition: i32,
    pub offset: i64,
}

/// A row that only a record of another partition replaces. Compaction never removes that row, so it
/// becomes current again once the other record, a tombstone, has expired. Displays as a warning.
pub struct SplitKey<'a> {
    pub relation: &'a str,
    pub newest_partition: i64,
    pub newest_offset: i64,
    pub hidden_partition: i64,
    pub hidden_offset: i64,
}

impl std::fmt::Display for SplitKey<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { relation, newest_partition, newest_offset, hidden_partition, hidden_offset } =
            self;
        write!(
            f,
            "{relation} has one key in two partitions: the record at offset {newest_offset} of \
             partition {newest_partition} replaces the row at offset {hidden_offset} of partition \
             {hidden_partition} in this result. Compaction keeps that row, so it returns if the key \
             is deleted only in the other partition. Give all producers the same partitioner; \
             `ottla record write --tombstone` deletes a key in every partition"
        )
    }
}

/// What is known of a record that cannot be decoded as a whole row.
#[derive(Clone, Debug)]
pub enum Unreadable {
    /// It has this key.
    Value(Row),
    /// Its key is identified by its bytes, as in compaction.
    Key { bytes: Vec<u8>, is_tombstone: bool },
    /// No later record can replace it.
    Unkeyed,
    /// An update whose row has [`Value::unchanged`] for the values of the key's last row.
    Partial { key: Row, row: Row },
    /// An update or a deletion of one copy of a row, in a table without a key.
    Keyless { before: Row, after: Option<Row> },
}

impl Unreadable {
    /// Whether the operators apply it, unless the input needs every version.
    pub fn is_change(&self) -> bool {
        matches!(self, Self::Partial { .. } | Self::Keyless { .. })
    }
}

impl Upsert {
    /// Returns the fields that follow its columns in [`Input::records`].
    fn trailer(&self, is_deleted: Value, key: Vec<u8>) -> [Value; 5] {
        [
            Value::Bigint(self.time_ms.saturating_mul(1_000)),
            Value::Bigint(self.offset),
            is_deleted,
            Value::Integer(self.partition),
            Value::Bytes(key.into()),
        ]
    }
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
                watermark: None,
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

    /// Whether its records are only rows, so that [`crate::Executor::push_batch`] can take them.
    pub fn takes_batches(&self) -> bool {
        self.scan.relation.append_only && self.records.is_none() && self.watermark.is_none()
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
        let mut row = record.row.take().unwrap_or_else(only_key);
        let key = self.key_bytes(if relation.unique_key.is_some() { &record.key } else { &row });
        let trailer = record.trailer(Value::Boolean(is_deleted), key);
        row.reserve_exact(trailer.len());
        row.extend(trailer);
        graph.push(records, (row, 1));
    }

    /// Queues a record that makes its key's row fail until a later record replaces it, or a change.
    /// Returns false if it is neither. Only the time and the position of `at` count.
    pub(crate) fn reject(
        &self,
        at: &Upsert,
        what: &Unreadable,
        reason: &str,
        graph: &mut Graph,
    ) -> bool {
        let Some(records) = self.records.filter(|_| !self.has_versions) else { return false };
        let (key, is_tombstone) = match what {
            Unreadable::Value(key) => (self.key_bytes(key), false),
            Unreadable::Key { bytes, is_tombstone } => {
                let mut key = [UNREADABLE_KEY, bytes].concat();
                keys::shorten(&mut key, 0);
                (key, *is_tombstone)
            }
            Unreadable::Unkeyed => return false,
            Unreadable::Partial { key, row } => {
                // It is unreadable until it is complete, which is all that earlier releases see.
                let reason = Value::string(if reason.is_empty() { LACKS_VALUE } else { reason });
                let trailer = at.trailer(reason, self.key_bytes(key));
                graph.push(records, ([&row[..], &trailer[..]].concat(), 1));
                return true;
            }
            Unreadable::Keyless { before, after } => {
                for (row, is_deleted) in after.iter().map(|it| (it, false)).chain([(before, true)])
                {
                    let trailer = at.trailer(Value::Boolean(is_deleted), self.key_bytes(row));
                    graph.push(records, ([&row[..], &trailer[..]].concat(), 1));
                }
                return true;
            }
        };
        let is_deleted = if is_tombstone { Value::Boolean(true) } else { Value::string(reason) };
        let mut row = vec![Value::Null; self.columns.len()];
        row.extend(at.trailer(is_deleted, key));
        graph.push(records, (row, 1));
        true
    }
}
