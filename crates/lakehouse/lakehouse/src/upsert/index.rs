//! Finds the row of a key. It follows the table's files, whoever has changed them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use iceberg::{DataFile, FileChanges, FileKind, Schema};
use iceberg_files::{Layout, Positions};

use super::keys::{Key, KeyStore, Keys, Slot};
use super::{Origin, Written};
use crate::error::Error;
use crate::table::{ROWS_PER_TURN, Table};

/// An index with fewer deleted keys is not worth rebuilding.
const DELETED_KEYS_MIN: u64 = 1_000_000;
/// Delete files are uploaded together, up to this number or size, since each is mostly latency.
const UPLOADS_MAX: usize = 16;
const UPLOAD_BYTES_MAX: usize = 1 << 20;

/// A live data file.
pub(super) struct IndexedFile {
    pub(super) data: DataFile,
    pub(super) deleted: Positions,
    /// The delete files behind `deleted`, each with whether it is for this data file alone.
    delete_files: BTreeMap<Arc<str>, bool>,
    /// Whether the index has the keys of all its rows.
    is_complete: bool,
}

/// The data files that lose rows in a commit, by number, with all their deleted positions.
#[derive(Default)]
pub(crate) struct Deletes {
    positions: BTreeMap<u64, Positions>,
    written: BTreeMap<u64, Arc<str>>,
}

/// How far back an index knows the deletes.
#[derive(Clone)]
pub(crate) struct Horizon {
    /// It has all with a later timestamp.
    pub(crate) timestamp: i64,
    /// By partition: it has all from this offset on.
    pub(crate) offsets: Vec<i64>,
}

pub(crate) struct Index {
    store: Arc<KeyStore>,
    /// The field IDs of `_kafka.partition`, `_kafka.timestamp` and the key columns.
    pub(super) columns: Vec<i32>,
    keys: Keys,
    /// Numbers are not reused, so a slot in a file that is gone finds nothing here.
    pub(super) files: BTreeMap<u64, IndexedFile>,
    next_number: u64,
    /// About how many slots have no row.
    deleted_keys: u64,
    /// `None` if it may lack any delete that is committed.
    pub(crate) horizon: Option<Horizon>,
}

impl Index {
    pub(crate) fn new(store: &Arc<KeyStore>) -> Self {
        Index {
            store: Arc::clone(store),
            columns: Vec::new(),
            keys: Keys::new(store),
            files: BTreeMap::new(),
            next_number: Slot::DELETED + 1,
            deleted_keys: 0,
            horizon: None,
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Index::new(&self.store);
    }

    pub(crate) async fn free_memory(&mut self) -> Result<(), Error> {
        self.keys.free_memory().await
    }

    /// Catches up with the table's current snapshot. After an error it goes on where it was.
    pub(crate) async fn sync(
        &mut self,
        table: &Table,
        schema: &Schema,
        columns: &[i32],
    ) -> Result<(), Error> {
        let rows: u64 = self.files.values().map(|file| file.data.record_count).sum();
        if self.columns != columns
            || self.keys.is_broken
            || self.deleted_keys > rows.max(DELETED_KEYS_MIN)
        {
            self.clear();
            self.columns = columns.to_vec();
        }
        self.sync_files(table).await?;
        let incomplete: Vec<u64> = self
            .files
            .iter()
            .filter(|(_, file)| !file.is_complete)
            .map(|(number, _)| *number)
            .collect();
        for number in incomplete {
            self.read_keys(table, &Layout::select(schema, columns)?, number).await?;
        }
        Ok(())
    }

    async fn sync_files(&mut self, table: &Table) -> Result<(), Error> {
        let live: Vec<_> = table.files.data_files().collect();
        let paths: BTreeSet<_> = live.iter().map(|entry| &entry.file.path).collect();
        self.files.retain(|_, file| paths.contains(&file.data.path));
        let numbers: BTreeMap<_, _> = self
            .files
            .iter()
            .map(|(number, file)| (Arc::clone(&file.data.path), *number))
            .collect();
        let all_deletes = table.files.deletes();
        for entry in live {
            let number = numbers
                .get(&entry.file.path)
                .copied()
                .unwrap_or_else(|| self.add_file(&entry.file, false));
            let deletes = all_deletes.of(entry);
            let delete_files = deletes
                .iter()
                .map(|it| (Arc::clone(&it.file.path), it.file.referenced_data_file.is_some()))
                .collect();
            if let Some(file) = self.files.get_mut(&number)
                && file.delete_files != delete_files
            {
                let deleted = table.deleted(&entry.file, &deletes).await?;
                // A rollback brings rows back.
                file.is_complete &= file.deleted.iter().all(|position| deleted.contains(position));
                (file.deleted, file.delete_files) = (deleted, delete_files);
            }
        }
        Ok(())
    }

    fn add_file(&mut self, data: &DataFile, is_complete: bool) -> u64 {
        let data = DataFile { columns: Vec::new(), ..data.clone() };
        let number = self.next_number;
        self.next_number += 1;
        self.files.insert(
            number,
            IndexedFile {
                data,
                deleted: Positions::default(),
                delete_files: BTreeMap::new(),
                is_complete,
            },
        );
        number
    }

    async fn read_keys(
        &mut self,
        table: &Table,
        layout: &Layout,
        number: u64,
    ) -> Result<(), Error> {
        let file = &self.files[&number];
        let mut scan = table.scan(&file.data, layout, file.deleted.clone())?;
        while let Some((position, row)) = scan.next().await? {
            let key = Key::new(&iceberg_rows::encode_key(&row[2..]));
            let slot = Slot { file: number, position, origin: Origin::of(&row) };
            if let Some(other) =
                self.find(&key)?.filter(|it| it.file != Slot::DELETED && *it != slot)
            {
                return Err(Error::Stop(format!(
                    "row {position} of {} and row {} of {} have the same key; delete the one that \
                     another program has added and run `ottla table resume`, or run `ottla table rebuild`",
                    self.files[&number].data.path,
                    other.position,
                    self.files[&other.file].data.path
                )));
            }
            self.keys.insert(key, slot).await?;
        }
        self.files.entry(number).and_modify(|file| file.is_complete = true);
        Ok(())
    }

    /// Returns a key's live row, or the change that deleted it.
    pub(super) fn find(&mut self, key: &Key) -> Result<Option<Slot>, Error> {
        Ok(self.keys.get(key)?.filter(|slot| {
            slot.file == Slot::DELETED
                || self
                    .files
                    .get(&slot.file)
                    .is_some_and(|file| !file.deleted.contains(slot.position))
        }))
    }

    /// Takes a delete that the table has already applied.
    pub(crate) async fn learn_delete(&mut self, key: &[u8], origin: Origin) -> Result<(), Error> {
        let key = Key::new(key);
        let known = self.find(&key)?;
        if known.is_none_or(|it| it.file == Slot::DELETED && it.origin.timestamp < origin.timestamp)
        {
            self.keys.insert(key, Slot { file: Slot::DELETED, position: 0, origin }).await?;
        }
        Ok(())
    }

    /// Adds a row to `deletes`. [`Slot::DELETED`] adds none.
    pub(super) fn delete(&self, deletes: &mut Deletes, number: u64, position: u64) {
        if let Some(file) = self.files.get(&number) {
            deletes
                .positions
                .entry(number)
                .or_insert_with(|| file.deleted.clone())
                .insert(position);
        }
    }

    /// Finds the rows that these changes replace, after the table has changed under them.
    pub(crate) async fn replaced_by(
        &mut self,
        table: &Table,
        written: &[Written],
    ) -> Result<Deletes, Error> {
        let mut deletes = Deletes::default();
        for turn in written.chunks(ROWS_PER_TURN) {
            for change in turn {
                if let Some(old) = self.find(&change.key)? {
                    self.delete(&mut deletes, old.file, old.position);
                }
            }
            table.lake.give_way().await;
        }
        Ok(deletes)
    }

    /// Replaces the delete file of each data file that loses rows, or removes one that loses all.
    pub(crate) async fn write_deletes(
        &self,
        table: &Table,
        deletes: &mut Deletes,
        changes: &mut FileChanges,
    ) -> Result<(), Error> {
        let (mut uploads, mut size) = (Vec::new(), 0);
        for (number, positions) in &deletes.positions {
            let file = &self.files[number];
            if positions.len() == file.data.record_count {
                changes.removed.insert(Arc::clone(&file.data.path));
                continue;
            }
            let (bytes, added) = iceberg_files::write_deletes(
                table.new_location(FileKind::Deletes),
                &file.data,
                positions,
            )?;
            size += bytes.len();
            let path = Arc::clone(&added.path);
            uploads.push(async move { table.put(&path, bytes.into()).await });
            if uploads.len() == UPLOADS_MAX || size >= UPLOAD_BYTES_MAX {
                try_join_all(std::mem::take(&mut uploads)).await?;
                size = 0;
            }
            deletes.written.insert(*number, Arc::clone(&added.path));
            changes.added.push(added);
            let own = file.delete_files.iter().filter(|(_, is_own)| **is_own);
            changes.removed.extend(own.map(|(path, _)| Arc::clone(path)));
        }
        try_join_all(uploads).await.map(drop)
    }

    /// Learns a commit, which saves [`Index::sync`] from reading its files.
    pub(crate) async fn committed(
        &mut self,
        table: &Table,
        files: &[DataFile],
        written: Vec<Written>,
        mut deletes: Deletes,
    ) -> Result<(), Error> {
        for (number, positions) in deletes.positions {
            let Some(file) = self.files.get_mut(&number) else { continue };
            self.deleted_keys += positions.len() - file.deleted.len();
            if let Some(path) = deletes.written.remove(&number) {
                file.delete_files.retain(|_, is_own| !*is_own);
                file.delete_files.insert(path, true);
                file.deleted = positions;
            } else {
                self.files.remove(&number);
            }
        }
        let numbers: Vec<u64> = files.iter().map(|file| self.add_file(file, true)).collect();
        for (count, Written { key, origin, place, had_row }) in written.into_iter().enumerate() {
            self.deleted_keys =
                (self.deleted_keys + u64::from(place.is_none())).saturating_sub(had_row.into());
            let (file, position) =
                place.map_or((Slot::DELETED, 0), |(file, position)| (numbers[file], position));
            self.keys.insert(key, Slot { file, position, origin }).await?;
            if count.is_multiple_of(ROWS_PER_TURN) {
                table.lake.give_way().await;
            }
        }
        Ok(())
    }
}
