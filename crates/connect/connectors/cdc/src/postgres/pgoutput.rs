//! The messages of PostgreSQL's output plug-in `pgoutput`, protocol version 1.

use bytes::{Buf, Bytes};

use super::error::PgError;

/// A table has at most 1,600 columns, so more is no message.
const COLUMNS_MAX: u16 = 1600;

/// A change, or what surrounds changes.
#[derive(Debug, PartialEq)]
pub(crate) enum Change {
    Begin {
        /// The record of the commit in the log.
        commit_lsn: u64,
        /// Microseconds since 2000.
        committed_at: i64,
        xid: u32,
    },
    Commit {
        /// Where the log goes on after the transaction.
        end_lsn: u64,
    },
    Origin {
        lsn: u64,
        name: Bytes,
    },
    Relation(Relation),
    Insert {
        relation: u32,
        new: Vec<Cell>,
    },
    Update {
        relation: u32,
        old: Option<OldRow>,
        new: Vec<Cell>,
    },
    Delete {
        relation: u32,
        old: OldRow,
    },
    Truncate {
        relations: Vec<u32>,
    },
    /// What `pg_logical_emit_message` wrote.
    Message {
        transactional: bool,
        prefix: Bytes,
        content: Bytes,
    },
    /// The name that a type had at this time. For a domain, it is that of the base type.
    Type {
        oid: u32,
        schema: String,
        name: String,
    },
    /// A message of no use here.
    Other,
}

/// The row before a change.
#[derive(Debug, PartialEq)]
pub(crate) struct OldRow {
    /// Whether all columns are there, or only those that identify the row.
    pub(crate) complete: bool,
    pub(crate) cells: Vec<Cell>,
}

/// The value of one column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    Null,
    /// A large value that did not change, and so was not logged.
    Unchanged,
    Text(Bytes),
}

/// What a table looks like from here on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Relation {
    pub(crate) id: u32,
    pub(crate) schema: String,
    pub(crate) table: String,
    /// Whether the columns that identify a row are those of the primary key.
    pub(crate) has_default_identity: bool,
    pub(crate) columns: Vec<RelationColumn>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RelationColumn {
    pub(crate) name: String,
    /// Whether it identifies the row.
    pub(crate) is_key: bool,
    pub(crate) type_oid: u32,
    pub(crate) type_modifier: i32,
}

/// Reads one message.
pub(crate) fn read(body: Bytes) -> Result<Change, PgError> {
    Reader(body).change().ok_or_else(|| PgError::malformed("change"))
}

/// Takes values off the front; `None` when there are too few bytes.
struct Reader(Bytes);

impl Reader {
    fn change(&mut self) -> Option<Change> {
        Some(match self.u8()? {
            b'B' => {
                let commit_lsn = self.u64()?;
                let committed_at = self.u64()?.cast_signed();
                Change::Begin { commit_lsn, committed_at, xid: self.u32()? }
            }
            b'C' => {
                self.u8()?;
                self.u64()?;
                Change::Commit { end_lsn: self.u64()? }
            }
            b'O' => Change::Origin { lsn: self.u64()?, name: self.zero_ended()? },
            b'R' => Change::Relation(self.relation()?),
            b'I' => {
                let relation = self.u32()?;
                (self.u8()? == b'N').then_some(())?;
                Change::Insert { relation, new: self.cells()? }
            }
            b'Y' => Change::Type { oid: self.u32()?, schema: self.text()?, name: self.text()? },
            b'U' => self.update()?,
            b'D' => {
                let relation = self.u32()?;
                let kind = self.u8()?;
                Change::Delete { relation, old: self.old(kind)? }
            }
            b'T' => {
                let count = self.u32()? as usize;
                self.u8()?;
                (count <= self.0.len() / 4).then_some(())?;
                Change::Truncate {
                    relations: (0..count).map(|_| self.u32()).collect::<Option<_>>()?,
                }
            }
            b'M' => {
                let transactional = self.u8()? & 1 == 1;
                self.u64()?;
                let prefix = self.zero_ended()?;
                let length = self.u32()? as usize;
                Change::Message { transactional, prefix, content: self.take(length)? }
            }
            _ => Change::Other,
        })
    }

    fn relation(&mut self) -> Option<Relation> {
        let id = self.u32()?;
        let (schema, table) = (self.text()?, self.text()?);
        let has_default_identity = self.u8()? == b'd';
        let count = self.u16().filter(|count| *count <= COLUMNS_MAX)?;
        let column = |_| {
            Some(RelationColumn {
                is_key: self.u8()? & 1 == 1,
                name: self.text()?,
                type_oid: self.u32()?,
                type_modifier: self.u32()?.cast_signed(),
            })
        };
        let columns = (0..count).map(column).collect::<Option<_>>()?;
        // The server calls the system's own schema by an empty name.
        let schema = if schema.is_empty() { "pg_catalog".to_owned() } else { schema };
        Some(Relation { id, schema, table, has_default_identity, columns })
    }

    fn update(&mut self) -> Option<Change> {
        let relation = self.u32()?;
        let mut kind = self.u8()?;
        let mut old = None;
        if kind != b'N' {
            old = Some(self.old(kind)?);
            kind = self.u8()?;
        }
        (kind == b'N').then_some(())?;
        Some(Change::Update { relation, old, new: self.cells()? })
    }

    fn old(&mut self, kind: u8) -> Option<OldRow> {
        matches!(kind, b'O' | b'K').then_some(())?;
        Some(OldRow { complete: kind == b'O', cells: self.cells()? })
    }

    fn cells(&mut self) -> Option<Vec<Cell>> {
        let count = self.u16().filter(|count| *count <= COLUMNS_MAX)?;
        let cell = |_| {
            Some(match self.u8()? {
                b'n' => Cell::Null,
                b'u' => Cell::Unchanged,
                b't' => {
                    let length = self.u32()? as usize;
                    Cell::Text(self.take(length)?)
                }
                _ => return None,
            })
        };
        (0..count).map(cell).collect()
    }

    fn take(&mut self, length: usize) -> Option<Bytes> {
        (length <= self.0.len()).then(|| self.0.split_to(length))
    }

    fn zero_ended(&mut self) -> Option<Bytes> {
        let end = self.0.iter().position(|byte| *byte == 0)?;
        let text = self.0.split_to(end);
        self.0.advance(1);
        Some(text)
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.zero_ended()?.into()).ok()
    }

    fn u8(&mut self) -> Option<u8> {
        self.0.try_get_u8().ok()
    }

    fn u16(&mut self) -> Option<u16> {
        self.0.try_get_u16().ok()
    }

    fn u32(&mut self) -> Option<u32> {
        self.0.try_get_u32().ok()
    }

    fn u64(&mut self) -> Option<u64> {
        self.0.try_get_u64().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update() -> Vec<u8> {
        let mut bytes = b"U\0\0\0\x07K\0\x02t\0\0\0\x011n".to_vec();
        bytes.extend_from_slice(b"N\0\x02t\0\0\0\x012u");
        bytes
    }

    #[test]
    fn an_update_has_the_old_key_and_unchanged_values() {
        let text = |text: &'static str| Cell::Text(Bytes::from_static(text.as_bytes()));
        let old = OldRow { complete: false, cells: vec![text("1"), Cell::Null] };
        let new = vec![text("2"), Cell::Unchanged];
        let change = Change::Update { relation: 7, old: Some(old), new };
        assert_eq!(read(update().into()).expect("well formed"), change);
    }

    #[test]
    fn a_message_that_ends_too_early_is_refused() {
        for length in 1..update().len() {
            let error = read(update()[..length].to_vec().into()).expect_err("too short");
            assert_eq!(error.to_string(), "PostgreSQL sent a malformed change");
        }
    }
}
