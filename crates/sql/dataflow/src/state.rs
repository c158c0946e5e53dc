//! Rows in a store. A row that a changelog record could not hold is stored in pieces.

use bytes::Bytes;
use sql_scalar::{Datum, Error, Result};
use sql_types::{Value, binary};

use crate::batch::BATCH_BYTES;
use crate::time::Time;
use crate::{Change, Row, Store, keys};

/// Stands for a value in pieces. No encoded row begins with this byte.
const IN_PIECES: &[u8] = &[0xff];
/// The most entries that a cursor reads at once.
const CHUNK_MAX: usize = 128;
/// What the host needs for a write beside its key and value.
const WRITE_BYTES: usize = 64;

/// What a task remembers about its store.
#[derive(Default)]
pub(crate) struct Bookkeeping {
    /// The largest value; `None` in memory, where keys have no limit either.
    pub(crate) value_bytes_max: Option<usize>,
    /// Whether any value was ever stored in pieces. Until then, a write needs no read.
    pub(crate) has_pieces: bool,
    pub(crate) last_id: i64,
    /// What the task has written since its last flush, to the store or to its topics.
    pub(crate) written_bytes: usize,
    pub(crate) time: Time,
    /// The warning about the first key whose older row remains in another partition. Not stored.
    pub(crate) split_key: Option<String>,
    buffer: Vec<u8>,
}

pub(crate) struct State<'a> {
    pub(crate) store: &'a mut dyn Store,
    pub(crate) books: &'a mut Bookkeeping,
}

pub(crate) fn corrupt() -> Error {
    Error::new("XX001", "the state of the view is corrupt")
}

/// Removes the number at the end of a stored row.
pub(crate) fn pop_number(row: &mut Row) -> i64 {
    row.pop().map_or(0, |value| value.int())
}

/// Returns changes as one stored row.
pub(crate) fn encode_changes(changes: &[Change]) -> Row {
    changes.iter().flat_map(|it| [Value::Struct(it.0[..].into()), Value::Bigint(it.1)]).collect()
}

pub(crate) fn decode_changes(stored: &[Value]) -> Vec<Change> {
    stored.as_chunks().0.iter().map(|[row, count]| (row.items().to_vec(), count.int())).collect()
}

/// Returns the copies of a row after a change.
pub(crate) fn add_copies(copies: i64, weight: i64) -> Result<i64> {
    copies
        .checked_add(weight)
        .filter(|sum| *sum >= 0)
        .ok_or_else(|| Error::new("XX001", "a row was retracted that had not been inserted"))
}

fn piece_key(key: &[u8], index: u32) -> Vec<u8> {
    [keys::PIECES, &keys::digest(key), &index.to_be_bytes()].concat()
}

impl State<'_> {
    /// Returns a number that is greater than all before it in this task.
    pub(crate) fn next_id(&mut self) -> i64 {
        self.books.last_id += 1;
        self.books.last_id
    }

    pub(crate) fn get(&mut self, key: &[u8]) -> Result<Option<Row>> {
        self.store.get(key)?.map(|value| self.decode(key, &value)).transpose()
    }

    fn decode(&mut self, key: &[u8], value: &[u8]) -> Result<Row> {
        let (mut whole, mut rest) = (Vec::new(), value);
        if value == IN_PIECES {
            for index in 0..u32::MAX {
                let Some(piece) = self.store.get(&piece_key(key, index))? else { break };
                whole.extend_from_slice(&piece);
            }
            rest = &whole;
        }
        let mut row = Vec::with_capacity(8);
        while !rest.is_empty() {
            row.push(binary::read(&mut rest).ok_or_else(corrupt)?);
        }
        Ok(row)
    }

    /// Stores the parts as one row.
    pub(crate) fn put(&mut self, key: &[u8], parts: &[&[Value]]) -> Result<()> {
        self.delete_pieces(key)?;
        let Bookkeeping { buffer, has_pieces, value_bytes_max, written_bytes, .. } =
            &mut *self.books;
        buffer.clear();
        parts.iter().for_each(|part| binary::write(part, buffer));
        *written_bytes += WRITE_BYTES + key.len() + buffer.len();
        let Some(size) = value_bytes_max.filter(|size| buffer.len() > *size) else {
            return self.store.put(key, Some(buffer));
        };
        *has_pieces = true;
        for (piece, index) in std::mem::take(buffer).chunks(size).zip(0..) {
            self.store.put(&piece_key(key, index), Some(piece))?;
        }
        self.store.put(key, Some(IN_PIECES))
    }

    pub(crate) fn delete(&mut self, key: &[u8]) -> Result<()> {
        self.delete_pieces(key)?;
        self.books.written_bytes += WRITE_BYTES + key.len();
        self.store.put(key, None)
    }

    fn delete_pieces(&mut self, key: &[u8]) -> Result<()> {
        let mut index = 0;
        while self.books.has_pieces && self.store.get(&piece_key(key, index))?.is_some() {
            self.store.put(&piece_key(key, index), None)?;
            index += 1;
        }
        Ok(())
    }

    /// Stores a row followed by the number of its copies, or deletes it if there are none.
    pub(crate) fn put_copies(&mut self, key: &[u8], row: &[Value], copies: i64) -> Result<()> {
        if copies == 0 { self.delete(key) } else { self.put(key, &[row, &[Value::Bigint(copies)]]) }
    }

    /// Changes the copies of a row, and returns their number before and after.
    pub(crate) fn add(&mut self, key: &[u8], row: &[Value], weight: i64) -> Result<(i64, i64)> {
        let old = self.get(key)?.as_mut().map_or(0, pop_number);
        let new = add_copies(old, weight)?;
        self.put_copies(key, row, new)?;
        Ok((old, new))
    }

    /// Returns what tells a row from the others with the same sort key.
    pub(crate) fn identity(&mut self, row: &[Value]) -> keys::Digest {
        self.books.buffer.clear();
        binary::write(row, &mut self.books.buffer);
        keys::digest(&self.books.buffer)
    }
}

/// Reads a range in growing chunks. Entries that it has returned may be changed meanwhile.
pub(crate) struct Cursor {
    from: Vec<u8>,
    to: Vec<u8>,
    reverse: bool,
    /// The size of the next chunk; zero after the last.
    limit: usize,
    chunk: std::vec::IntoIter<(Bytes, Bytes)>,
}

impl Cursor {
    /// Reads `from <= key < to`. Looking for one entry reads no further than that.
    pub(crate) fn range(from: Vec<u8>, to: Vec<u8>, reverse: bool) -> Self {
        Self { from, to, reverse, limit: 1, chunk: Vec::new().into_iter() }
    }

    /// Reads all entries with a prefix.
    pub(crate) fn all(prefix: Vec<u8>) -> Self {
        let to = keys::after(&prefix);
        Self { limit: 16, ..Self::range(prefix, to, false) }
    }

    /// Reads the entries with a prefix whose remaining key is at least `suffix`.
    pub(crate) fn starting(prefix: &[u8], suffix: &[u8]) -> Self {
        Self::range([prefix, suffix].concat(), keys::after(prefix), false)
    }

    /// Reads backwards the entries with a prefix whose remaining key is less than `suffix`.
    pub(crate) fn before(prefix: &[u8], suffix: &[u8]) -> Self {
        Self::range(prefix.to_vec(), [prefix, suffix].concat(), true)
    }

    /// Returns the range that a cursor in ascending order has yet to read.
    pub(crate) fn rest(&self) -> [Value; 2] {
        let from = match self.chunk.as_slice().first() {
            Some((key, _)) => &key[..],
            None if self.limit == 0 => &self.to[..],
            None => &self.from[..],
        };
        [from, &self.to[..]].map(|key| Value::Bytes(key.into()))
    }

    /// The inverse of [`Self::rest`].
    pub(crate) fn of_rest(from: &Value, to: &Value) -> Self {
        Self::range(from.bytes().to_vec(), to.bytes().to_vec(), false)
    }

    pub(crate) fn next(&mut self, state: &mut State<'_>) -> Result<Option<(Bytes, Row)>> {
        if self.chunk.len() == 0 && self.limit > 0 && self.from < self.to {
            let limit = std::mem::take(&mut self.limit);
            let chunk = state.store.scan((&self.from, &self.to), self.reverse, limit)?;
            if let Some((last, _)) = chunk.get(limit - 1) {
                let bytes: usize = chunk.iter().map(|(_, value)| value.len()).sum();
                let fitting = BATCH_BYTES / (bytes / limit + 1);
                self.limit = (limit * 2).min(fitting).clamp(1, CHUNK_MAX);
                if self.reverse {
                    self.to = last.to_vec();
                } else {
                    self.from = keys::successor(last);
                }
            }
            self.chunk = chunk.into_iter();
        }
        let Some((key, value)) = self.chunk.next() else { return Ok(None) };
        let row = state.decode(&key, &value)?;
        Ok(Some((key, row)))
    }
}
