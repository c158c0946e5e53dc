//! Decides which records a statement writes, a chunk of its rows at a time, and enforces the table's
//! constraints.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::Reservation;
use bytes::Bytes;
use client_core::partition_of_key;
use schema_client::Part;
use sql::table::{Shape, WritePlan};
use sql::{InputRecord, OutputRecord};
use sql_binder::{OnConflict, Table, Target};
use sql_scalar::{Env, Error, code, to_text};
use sql_types::Value;

use super::commit::conflict;
use super::layer::{Layer, LayerCursor, Staged};
use super::lookup::Existing;
use super::{Identity, Row};
use crate::error::Result;
use crate::schema_rules::RecordRules;

/// The part of a value that an error repeats, as in PostgreSQL.
const SHOWN_BYTES_MAX: usize = 64;
/// The rows of an append-only table go to the next partition after so many.
const PARTITION_ROWS: i64 = 4_096;
/// The reservation for `RETURNING` grows in these steps.
const STEP_BYTES: usize = 64 << 10;

/// What a statement has decided so far.
pub(super) struct Effect {
    pub(super) layer: Layer,
    /// Of the rows that it has changed.
    pub(super) count: u64,
    /// The positions that its records have taken.
    pub(super) positions: i64,
    pub(super) returned: Vec<Row>,
    returned_bytes: usize,
    memory: Reservation,
    /// The keys with a [`Staged::collision`].
    pub(super) collisions: u64,
}

/// Where the new records of a statement go.
pub(super) struct Destination {
    pub(super) topic: Arc<str>,
    /// By partition, the offset after the rows that the statement may have read.
    pub(super) ends: Vec<i64>,
    /// Whether it holds no lock, so that a row from there on is a conflict.
    pub(super) is_in_block: bool,
    /// For the first row without a key.
    pub(super) first_partition: usize,
}

pub(super) struct Changes<'a> {
    pub(super) shape: &'a Shape,
    pub(super) plan: &'a WritePlan,
    pub(super) rules: &'a RecordRules,
    pub(super) env: &'a Env,
    pub(super) destination: &'a Destination,
    pub(super) now_ms: i64,
    /// The records of the keys that the chunk touches, from before the statement.
    pub(super) existing: BTreeMap<Identity, Existing>,
    pub(super) effect: &'a mut Effect,
}

pub(super) fn identity(shape: &Shape, row: &[Value]) -> Identity {
    shape.identity(shape.key.iter().flatten().map(|at| &row[*at]))
}

pub(super) fn unique_violation(table: &Table) -> Error {
    let name = table.primary_key_name.clone();
    let name = name.unwrap_or_else(|| format!("{}_pkey", table.relation.name));
    let message = format!("duplicate key value violates unique constraint \"{name}\"");
    Error::new(code::UNIQUE_VIOLATION, message)
}

fn duplicate(target: &Target, key: &str) -> Error {
    unique_violation(&target.table).with_detail(format!("Key {key} already exists."))
}

/// Returns the error of an UPDATE whose layer has a collision that no later row has resolved.
pub(super) async fn first_collision(target: &Target, layer: Arc<Layer>) -> Result<Error> {
    let mut cursor = LayerCursor::new(vec![layer]);
    while let Some(chunk) = cursor.next()? {
        if let Some(key) = chunk.into_iter().find_map(|(_, staged)| staged.collision) {
            return Ok(duplicate(target, &key));
        }
        tokio::task::yield_now().await;
    }
    Ok(unique_violation(&target.table))
}

impl Effect {
    pub(super) fn new(layer: Layer, memory: Reservation) -> Self {
        let returned = Vec::new();
        Self { layer, count: 0, positions: 0, returned, returned_bytes: 0, memory, collisions: 0 }
    }

    fn next_position(&mut self) -> i64 {
        self.positions += 1;
        self.layer.first + self.positions - 1
    }
}

impl Changes<'_> {
    fn live(&self, identity: &Identity) -> Option<&Existing> {
        self.existing.get(identity).filter(|it| it.is_live)
    }

    /// `identities` are those of the rows, unless the table has no key.
    pub(super) fn insert(
        &mut self,
        target: &Target,
        rows: Vec<Row>,
        identities: Vec<Identity>,
        on_conflict: Option<&OnConflict>,
    ) -> Result<()> {
        let mut identities = identities.into_iter();
        for row in rows {
            self.check(target, &row)?;
            let Some(key) = identities.next() else {
                let staged = self.write(target, None, &row)?;
                self.effect.layer.put(&staged.record.offset.to_be_bytes(), &staged);
                continue;
            };
            let is_written = self.effect.layer.has(&key)?;
            let row = match (on_conflict, self.live(&key)) {
                (_, None) if !is_written => row,
                (None, _) => return Err(duplicate(target, &self.key_text(&row)).into()),
                (Some(OnConflict::Nothing), _) => continue,
                // A record that queries leave out is replaced, or nothing could repair its key.
                (Some(OnConflict::Update { .. }), Some(Existing { row: None, .. }))
                    if !is_written =>
                {
                    row
                }
                (
                    Some(OnConflict::Update { row: new, condition }),
                    Some(Existing { row: Some(old), .. }),
                ) if !is_written => {
                    let both = Vec::from_iter(old.iter().cloned().chain(row));
                    if !condition.as_ref().map_or(Ok(true), |it| it.test(&both, self.env))? {
                        continue;
                    }
                    let new = new.iter().map(|it| it.eval(&both, self.env));
                    let new = new.collect::<Result<Row, Error>>()?;
                    self.check(target, &new)?;
                    if identity(self.shape, &new) != key {
                        let what = "changing the primary key in ON CONFLICT DO UPDATE";
                        return Err(Error::unsupported(what).into());
                    }
                    new
                }
                _ => {
                    let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
                    return Err(Error::new(code::CARDINALITY_VIOLATION, message).into());
                }
            };
            let staged = self.write(target, Some(&key), &row)?;
            self.effect.layer.put(&key, &staged);
        }
        Ok(())
    }

    /// Each row is an old one followed by its replacement, and has two `identities`. Keys must be unique
    /// only when all rows are replaced, so one that another row still has counts as a collision until
    /// that row follows.
    pub(super) fn update(
        &mut self,
        target: &Target,
        rows: &[Row],
        identities: &[Identity],
    ) -> Result<()> {
        for (row, [old_key, new_key]) in rows.iter().zip(identities.as_chunks::<2>().0) {
            if self.destination.is_in_block && self.live(old_key).is_none() {
                return Err(conflict().into());
            }
            let of_old = self.effect.layer.get(old_key)?;
            // A join can have a row several times.
            if of_old.as_ref().is_some_and(|it| it.is_updated) {
                continue;
            }
            let new = &row[self.shape.columns.len()..];
            self.check(target, new)?;
            let of_new =
                if old_key == new_key { of_old } else { self.vacate(old_key, of_old, new_key)? };
            if of_new.as_ref().is_some_and(|it| it.record.value.is_some()) {
                return Err(duplicate(target, &self.key_text(new)).into());
            }
            let mut staged = self.write(target, Some(new_key), new)?;
            staged.is_updated = old_key == new_key || of_new.is_some();
            if !staged.is_updated && self.live(new_key).is_some() {
                staged.collision = Some(self.key_text(new));
                self.effect.collisions += 1;
            }
            self.effect.layer.put(new_key, &staged);
        }
        Ok(())
    }

    /// Frees the key of a row that gets another, and returns what the statement has for that one.
    fn vacate(
        &mut self,
        key: &Identity,
        own: Option<Staged>,
        new_key: &Identity,
    ) -> Result<Option<Staged>> {
        // The deletions come before the rows that may take their place in a sink.
        let mut staged = match own {
            Some(staged) => staged,
            None => self.stage(Some(key), None, None, self.effect.layer.first)?,
        };
        staged.is_updated = true;
        self.effect.collisions -= u64::from(staged.collision.take().is_some());
        self.effect.layer.put(key, &staged);
        self.effect.layer.get(new_key)
    }

    /// Deletes a row, unless it is gone. Returns whether it has.
    pub(super) fn delete(&mut self, key: &Identity) -> Result<bool> {
        if self.live(key).is_none() || self.effect.layer.has(key)? {
            return Ok(false);
        }
        let position = self.effect.next_position();
        let staged = self.stage(Some(key), None, None, position)?;
        self.effect.layer.put(key, &staged);
        Ok(true)
    }

    /// Returns the record of a new row, and counts it.
    fn write(
        &mut self,
        target: &Target,
        identity: Option<&Identity>,
        row: &[Value],
    ) -> Result<Staged> {
        let record = self.plan.record(row).map_err(sql::Error::into_sql)?;
        let record = self.rules.apply(record);
        let OutputRecord { key, value, .. } =
            record.map_err(|error| Error::new(code::CHECK_VIOLATION, error.to_string()))?;
        self.count(target, row)?;
        let position = self.effect.next_position();
        self.stage(identity, key, value, position)
    }

    /// A key that has a record keeps its bytes and its partition, whoever chose them. Compaction needs
    /// both.
    fn stage(
        &self,
        identity: Option<&Identity>,
        key: Option<Bytes>,
        value: Option<Bytes>,
        position: i64,
    ) -> Result<Staged> {
        let Destination { topic, ends, is_in_block, first_partition } = self.destination;
        let old = identity.and_then(|it| self.existing.get(it));
        let mut record = InputRecord {
            topic: Arc::clone(topic),
            partition: 0,
            offset: position,
            timestamp: self.now_ms,
            key,
            value,
            headers: Vec::new(),
        };
        let count = ends.len().max(1);
        if let Some(Existing { record: old, .. }) = old {
            // The statement's query may have read the row before this version of it.
            let is_later = Some(&old.offset) >= ends.get(old.partition as usize);
            if *is_in_block && is_later && old.offset < super::pending::FIRST_OFFSET {
                return Err(conflict().into());
            }
            record.partition = old.partition;
            record.key.clone_from(&old.key);
            let schema_id = old.headers.iter().filter(|(name, _)| name == Part::Key.header());
            record.headers.extend(schema_id.cloned());
        } else if let Some(key) = &record.key {
            record.partition = partition_of_key(key, count);
        } else {
            let turn = ((position - self.effect.layer.first) / PARTITION_ROWS) as usize;
            record.partition = ((first_partition + turn) % count) as i32;
        }
        Ok(Staged { record, base: old.and_then(|it| it.base), is_updated: false, collision: None })
    }

    /// Counts a changed row, and adds it to those of `RETURNING`.
    pub(super) fn count(&mut self, target: &Target, row: &[Value]) -> Result<()> {
        let effect = &mut *self.effect;
        effect.count += 1;
        if !target.returning.is_empty() {
            let values = target.returning.iter().map(|(_, it)| it.eval(row, self.env));
            let values = values.collect::<Result<Row, Error>>()?;
            self.plan.charge(&mut effect.returned_bytes, &values)?;
            let bytes = effect.returned_bytes / STEP_BYTES * STEP_BYTES;
            effect.memory.try_resize(bytes).map_err(Error::from)?;
            effect.returned.push(values);
        }
        Ok(())
    }

    fn check(&self, target: &Target, row: &[Value]) -> Result<(), Error> {
        let table = &target.table.relation.name;
        let columns = &self.shape.columns;
        let violation = |code, message: String| {
            let visible: Vec<_> = (0..columns.len()).filter(|at| !columns[*at].is_hidden).collect();
            Error::new(code, message)
                .with_detail(format!("Failing row contains ({}).", self.show(row, &visible)))
        };
        if let Some((column, _)) =
            columns.iter().zip(row).find(|(column, value)| column.not_null && value.is_null())
        {
            let name = &column.name;
            let message = format!(
                "null value in column \"{name}\" of relation \"{table}\" violates not-null constraint"
            );
            return Err(violation(code::NOT_NULL_VIOLATION, message));
        }
        for (name, condition) in &target.checks {
            if condition.eval(row, self.env)? == Value::Boolean(false) {
                let message = format!(
                    "new row for relation \"{table}\" violates check constraint \"{name}\""
                );
                return Err(violation(code::CHECK_VIOLATION, message));
            }
        }
        Ok(())
    }

    fn key_text(&self, row: &[Value]) -> String {
        let key = self.shape.key.as_deref().unwrap_or_default();
        let names: Vec<_> = key.iter().map(|at| &*self.shape.columns[*at].name).collect();
        format!("({})=({})", names.join(", "), self.show(row, key))
    }

    fn show(&self, row: &[Value], columns: &[usize]) -> String {
        let show = |at: &usize| match to_text(&row[*at], &self.shape.columns[*at].ty, self.env) {
            _ if row[*at].is_null() => "null".to_owned(),
            text if text.len() <= SHOWN_BYTES_MAX => text,
            text => format!("{}...", &text[..text.floor_char_boundary(SHOWN_BYTES_MAX)]),
        };
        columns.iter().map(show).collect::<Vec<_>>().join(", ")
    }
}
