//! The rows of a table as a query reads them: from its store, and from the open transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use security::Operation;
use sql::table::Shape;
use sql::{InputRecord, Source};
use sql_dataflow::{Batch, SplitKey};

use super::entry::{Kind, Newest, Projection, Version, corrupt, newest};
use super::layer::{self, Layer, LayerCursor};
use super::lookup::Lookup;
use super::map::{Cursor, short};
use super::store::Use;
use super::{Change, Identity, Row, on_workers};
use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::standard::{Notices, Severity};

/// The entries that one batch passes, also if it takes none of them.
const VISITED_MAX: usize = 4_096;
const RECORDS_MAX: usize = 256;
const RECORD_BYTES_MAX: usize = 1 << 20;
/// More keys are looked up on the queries' threads.
const INLINE_KEYS_MAX: usize = 64;
/// For this long after there was no room for a store, queries do not try to build it.
const REFUSAL_TIME: Duration = Duration::from_mins(1);

pub(crate) struct TableBatch {
    /// Current rows, with the wanted columns.
    pub(crate) rows: Batch,
    /// For the query to decode. No key of them is among the rows of any batch.
    pub(crate) records: Vec<InputRecord>,
}

/// The parts are read in this order.
#[derive(Default)]
pub(crate) struct TableRows {
    stored: Option<(Entries, Selection)>,
    records: Vec<InputRecord>,
    staged: Option<LayerCursor>,
    /// About the number of its records.
    size: i64,
}

enum Entries {
    Copied(std::vec::IntoIter<(Identity, Bytes)>),
    All(Cursor),
}

/// Turns the entries of a store into rows.
struct Selection {
    lookup: Lookup,
    starts: Vec<i64>,
    /// Made for the first batch.
    projection: Option<Projection>,
    /// If present, other keys are left out.
    keys: Option<BTreeSet<Identity>>,
    /// The open transaction's, which replace stored rows.
    layers: Vec<Arc<Layer>>,
    /// The records since the snapshot, which do too.
    changes: BTreeMap<Identity, Vec<InputRecord>>,
    /// Until it has warned of a split key.
    notices: Option<Arc<Notices>>,
}

/// Returns the rows of these keys, or all, and their memory, which is at most `room`. `None` tells the
/// caller to scan the topic.
pub(crate) async fn open(
    session: &Session,
    source: &Arc<Source>,
    keys: Option<&[Row]>,
    room: usize,
) -> Result<Option<(Box<TableRows>, usize)>> {
    let shape = Shape::of(source);
    // A scan of any compacted topic should not copy it to the disk.
    if shape.key.is_none() || keys.is_none() && source.read_only && !shape.is_captured() {
        return Ok(None);
    }
    session.user.require(Operation::Read, &source.topic).await?;
    let own = session.pending.as_ref().and_then(|it| it.lock().tables.get(&source.topic).cloned());
    let lookup = Lookup::new(&session.server, source).await?;
    if keys.is_none() && lookup.stored.columns.is_none()
        || own.as_ref().is_some_and(|it| !it.has_keys_of(source))
    {
        return Ok(None);
    }
    let keys =
        keys.map(|keys| keys.iter().map(|it| short(&shape.identity(it)).into_owned()).collect());
    let selection = Selection {
        lookup: lookup.clone(),
        starts: Vec::new(),
        projection: None,
        keys,
        layers: own.map(|it| it.layers).unwrap_or_default(),
        changes: BTreeMap::new(),
        notices: Some(Arc::clone(&session.notices)),
    };
    let refusal = || {
        let (at, error) = lookup.slot.refusal.lock().clone()?;
        (session.server.env.now() < at + REFUSAL_TIME).then_some(error)
    };
    let error = match refusal() {
        Some(error) => error,
        None => {
            let is_large = selection.keys.as_ref().is_some_and(|it| it.len() > INLINE_KEYS_MAX);
            let fixing = Box::pin(selection.fix(room));
            let fixed =
                if is_large { on_workers(&session.server, fixing).await } else { fixing.await };
            let Err(error) = fixed else { return fixed };
            refusal().ok_or(error)?
        }
    };
    let cause = ApiError::into_sql(error).message.clone();
    let message =
        format!("topic {} is scanned, because its rows cannot be stored: {cause}", source.topic);
    session.notices.push(Severity::Warning, message);
    Ok(None)
}

impl Selection {
    /// Takes the present entries of the store, unless only a scan of the topic gives the right rows.
    async fn fix(mut self, room: usize) -> Result<Option<(Box<TableRows>, usize)>> {
        let store = self.lookup.lock(self.lookup.ticket(), Use::Rows).await?;
        self.starts = store.starts();
        // A change event without a key, such as a truncation, can concern any row.
        if store.has_keyless() && (self.keys.is_none() || self.lookup.source.read_only) {
            return Ok(None);
        }
        let mut copied = Vec::new();
        let mut bytes = 0;
        for identity in self.keys.iter().flatten() {
            let Some(entry) = store.map.get(identity)? else { continue };
            if newest(&entry, &self.starts)?.is_some_and(|it| it.version.kind == Kind::Partial) {
                return Ok(None);
            }
            bytes += 64 + identity.len() + entry.len();
            if bytes > room {
                break;
            }
            // It would keep its whole block in memory.
            copied.push((identity.clone(), Bytes::copy_from_slice(&entry)));
        }
        let mut rows = Box::<TableRows>::default();
        if self.keys.is_some() && bytes <= room {
            self.keys = None;
            rows.size = copied.len() as i64;
            rows.stored = Some((Entries::Copied(copied.into_iter()), self));
            return Ok(Some((rows, bytes)));
        }
        if store.has_partials() {
            return Ok(None);
        }
        rows.size =
            store.seen().ends.iter().zip(&self.starts).map(|(end, start)| end - start).sum();
        rows.stored = Some((Entries::All(store.map.cursor()), self));
        Ok(Some((rows, 0)))
    }

    /// Whether a later record than that of the store counts.
    #[cold]
    fn is_replaced(&mut self, identity: &[u8], stored: &Version<'_>) -> Result<bool> {
        if layer::has(&self.layers, identity)? {
            return Ok(true);
        }
        let Some(changes) = self.changes.get(identity) else { return Ok(false) };
        let is_replaced = changes.iter().any(|it| {
            it.partition == stored.partition
                || (it.timestamp, it.partition) > (stored.timestamp, stored.partition)
        });
        if !is_replaced {
            self.changes.remove(identity);
        }
        Ok(is_replaced)
    }

    #[cold]
    fn warn(&mut self, newest: &Version<'_>, hidden: &Version<'_>) {
        let Some(notices) = self.notices.take() else { return };
        let split = SplitKey {
            relation: &self.lookup.topic,
            newest_partition: newest.partition.into(),
            newest_offset: newest.offset,
            hidden_partition: hidden.partition.into(),
            hidden_offset: hidden.offset,
        };
        notices.push(Severity::Warning, split.to_string());
    }

    /// Returns the bytes of a record that it has added.
    #[inline]
    fn add(&mut self, identity: &[u8], entry: &[u8], batch: &mut TableBatch) -> Result<usize> {
        if self.keys.as_ref().is_some_and(|keys| !keys.contains(identity)) {
            return Ok(0);
        }
        let Some(Newest { version, hidden }) = newest(entry, &self.starts)? else { return Ok(0) };
        if let Some(hidden) = &hidden {
            self.warn(&version, hidden);
        }
        let may_be_replaced = !self.layers.is_empty() || !self.changes.is_empty();
        if version.kind == Kind::Deleted && !may_be_replaced
            || may_be_replaced && self.is_replaced(identity, &version)?
        {
            return Ok(0);
        }
        match (version.kind, &self.projection) {
            (Kind::Deleted, _) => Ok(0),
            (Kind::Row, Some(projection)) => {
                let read = |row: &mut [_]| {
                    projection.read(&version, row).map(|()| true).ok_or_else(corrupt)
                };
                batch.rows.push_with(read).map(|_| 0)
            }
            (Kind::Row, None) => Err(corrupt()),
            (Kind::Raw | Kind::Partial, _) => {
                batch.records.push(version.record(&self.lookup.topic).ok_or_else(corrupt)?);
                Ok(entry.len())
            }
        }
    }

    /// Returns false after the last entry.
    fn fill(
        &mut self,
        entries: &mut Entries,
        wanted: &[usize],
        batch: &mut TableBatch,
    ) -> Result<bool> {
        if let (None, Some(stored)) = (&self.projection, &self.lookup.stored.columns) {
            self.projection = Some(Projection::new(&self.lookup.shape, stored, wanted));
        }
        let mut count = 0;
        let mut bytes = 0;
        let mut visit = |identity: &[u8], entry: &[u8]| {
            bytes += self.add(identity, entry, batch)?;
            count += 1;
            let has_room = batch.records.len() < RECORDS_MAX && bytes < RECORD_BYTES_MAX;
            Ok(has_room && count < VISITED_MAX && !batch.rows.is_full())
        };
        match entries {
            Entries::All(cursor) => cursor.visit(visit),
            Entries::Copied(copied) => {
                while let Some((identity, entry)) = copied.next()
                    && visit(&identity, &entry)?
                {}
                Ok(!copied.as_slice().is_empty())
            }
        }
    }
}

impl TableRows {
    pub(crate) fn empty() -> Box<Self> {
        Box::default()
    }

    pub(super) fn of_records(records: Vec<InputRecord>) -> Box<Self> {
        Box::new(Self { size: records.len() as i64, records, ..Self::default() })
    }

    pub(super) fn of_layers(cursor: LayerCursor) -> Box<Self> {
        Box::new(Self { staged: Some(cursor), ..Self::default() })
    }

    pub(crate) fn size(&self) -> i64 {
        self.size
    }

    /// Rolls the rows of a store forward. No batch may have been read.
    pub(crate) fn apply(&mut self, changes: Vec<Change>) {
        let Some((_, selection)) = &mut self.stored else { return };
        for Change { identity, record, .. } in changes {
            selection.changes.entry(short(&identity).into_owned()).or_default().push(record);
        }
    }

    /// Returns `None` at the end. A batch may be empty. `wanted` are the same columns in each call.
    pub(crate) fn next(&mut self, wanted: &[usize]) -> Result<Option<TableBatch>> {
        let mut batch = TableBatch { rows: Batch::new(wanted.len()), records: Vec::new() };
        if let Some((entries, selection)) = &mut self.stored {
            if !selection.fill(entries, wanted, &mut batch)? {
                self.records =
                    std::mem::take(&mut selection.changes).into_values().flatten().collect();
                self.stored = None;
            }
        } else if !self.records.is_empty() {
            batch.records = std::mem::take(&mut self.records);
        } else if let Some(chunk) =
            self.staged.as_mut().map(LayerCursor::next).transpose()?.flatten()
        {
            batch.records = chunk.into_iter().map(|(_, staged)| staged.record).collect();
        } else {
            return Ok(None);
        }
        Ok(Some(batch))
    }
}
