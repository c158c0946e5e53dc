//! Writes the records of a topic into its store.

use client_core::Record;
use schema_client::Part;
use sql::table::RecordRef;
use sql_format::standard::sql_error;

use super::Store;
use super::reader::{Content, Reader, Reading, UNREADABLE};
use crate::error::Result;
use crate::tables::entry::{Kind, Version, corrupt, put_envelope, put_row};

/// The buffers of one entry.
#[derive(Default)]
struct Scratch {
    envelope: Vec<u8>,
    row: Vec<u8>,
    entry: Vec<u8>,
}

impl Store {
    /// Applies the next records of a partition. Its position follows them, also if this fails or is
    /// cancelled.
    pub(super) async fn apply(
        &mut self,
        reader: &Reader,
        partition: i32,
        mut records: &[Record],
    ) -> Result<()> {
        let mut failure = None;
        let applying = || {
            let applied = self.apply_available(reader, partition, &mut records, &mut failure);
            reader.note_schemas(&mut self.state.schemas);
            applied
        };
        reader.schemas.decode(applying).await.map_err(sql_error)?;
        failure.map_or(Ok(()), Err)
    }

    /// Stops at a record whose schema is not known yet, or at a `failure` of the store.
    fn apply_available(
        &mut self,
        reader: &Reader,
        partition: i32,
        records: &mut &[Record],
        failure: &mut Option<crate::error::ApiError>,
    ) -> Result<(), sql_format::Error> {
        let starts = self.state.starts();
        let mut scratch = Scratch::default();
        let mut headers = Vec::new();
        while let Some((record, rest)) = records.split_first() {
            headers.clear();
            headers.extend(record.headers.iter().filter_map(|header| {
                Some((str::from_utf8(&header.key).ok()?, header.value.as_deref()))
            }));
            let view = RecordRef {
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                timestamp: record.timestamp,
                partition,
                offset: record.offset,
                headers: &headers,
            };
            match reader.read(record, &view)? {
                Reading::Nothing => {}
                Reading::Keyless => self.progress(partition).keyless = Some(record.offset),
                Reading::Keyed(identity, content) => {
                    let written =
                        self.put(reader, &identity, &content, &view, &starts, &mut scratch);
                    if let Err(error) = written {
                        *failure = Some(error);
                        break;
                    }
                }
            }
            let progress = self.progress(partition);
            progress.position.next = record.offset + 1;
            progress.oldest.get_or_insert(record.offset);
            self.state.has_changed = true;
            self.stamp = self.stamp.wrapping_add(1);
            *records = rest;
        }
        Ok(())
    }

    fn put(
        &mut self,
        reader: &Reader,
        identity: &[u8],
        content: &Content,
        record: &RecordRef<'_>,
        starts: &[i64],
        scratch: &mut Scratch,
    ) -> Result<()> {
        let Scratch { envelope, row, entry } = scratch;
        [&mut *envelope, &mut *row, &mut *entry].into_iter().for_each(Vec::clear);
        // In a single partition the last record is all that counts, so most writes need no read.
        let is_shared = starts.len() > 1;
        let needs_old =
            is_shared || self.state.partials > 0 || matches!(content, Content::Partial(_));
        let old = if needs_old { self.map.get(identity)? } else { None };
        let mut old = old.as_deref().unwrap_or_default();
        let mut before = None;
        while !old.is_empty() {
            let version = Version::take(&mut old).ok_or_else(corrupt)?;
            if version.partition != record.partition {
                version.put(entry);
            } else if version.kind == Kind::Partial {
                self.state.partials = self.state.partials.saturating_sub(1);
            } else if version.kind == Kind::Row && !version.is_expired(starts) {
                before = Some(version.payload);
            }
        }
        let kind = match (content, before) {
            (Content::Deleted, _) => Kind::Deleted,
            (Content::Row(values), _) | (Content::Partial(Some(values)), Some(_)) => {
                put_row(values, before.unwrap_or_default(), row);
                Kind::Row
            }
            (Content::Partial(_), _) => Kind::Partial,
            (Content::Raw, _) => Kind::Raw,
        };
        let headers = record.headers.iter().copied();
        let mut payload = &row[..];
        if matches!(kind, Kind::Raw | Kind::Partial) {
            put_envelope(record.key, headers, envelope);
            payload = record.value.unwrap_or_default();
            self.state.partials += u64::from(kind == Kind::Partial);
            if identity.starts_with(UNREADABLE) {
                self.state.unreadable = Some(identity.to_vec());
            }
        } else if kind == Kind::Row && reader.keeps_keys {
            let schema_id = headers.filter(|(name, _)| *name == Part::Key.header());
            put_envelope(record.key, schema_id, envelope);
        }
        // With several partitions a deletion stays, because an older row may yet be read from another.
        if kind != Kind::Deleted || is_shared {
            let RecordRef { partition, offset, timestamp, .. } = *record;
            Version { kind, partition, offset, timestamp, envelope, payload }.put(entry);
        }
        self.map.put(identity, (!entry.is_empty()).then_some(&entry[..]));
        Ok(())
    }
}
