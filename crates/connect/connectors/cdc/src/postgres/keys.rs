//! Finds the changes whose record keys make a target lose a live row, or keep a deleted one.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use connector::{Distortion, Value};

use super::connection::Connection;
use super::error::PgError;
use super::pgoutput::Relation;
use super::relation::Mapped;
use super::replicated_key::identity_index_lacks;
use crate::options::Options;
use crate::records::RowValues;
use crate::table::Table;
use crate::{converge, repair};

const DEFERRABLE: &str =
    "SELECT FROM pg_constraint WHERE conrelid = $1::oid AND contype = 'p' AND condeferrable";
/// A transaction that writes more keys counts as having written every key.
const WRITTEN_MAX: usize = 1_000_000;
const UNLOGGED: &str = "its replica identity lacks a key column, so deletes have a wrong key; set \
                        REPLICA IDENTITY to DEFAULT or FULL";
const REUSED: &str = "it has a deferrable primary key, and a transaction has removed a key that it had \
                      also written, so consumers may delete another row with that key";

/// What a stream knows of the tables whose keys are not safe.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    /// The tables whose replica identity is an index without the key.
    unlogged: HashSet<u32>,
    /// The tables in which two rows can have one key until their transaction commits.
    deferrable: HashSet<u32>,
    /// Hashes of the keys that the open transaction has given to rows of those.
    written: HashSet<u64>,
}

impl Keys {
    /// Takes the description of a table that precedes its changes.
    pub(super) async fn describe(
        &mut self,
        connection: &mut Connection,
        options: &Options,
        relation: &Relation,
        mapped: &Mapped,
    ) -> Result<(), PgError> {
        self.unlogged.remove(&relation.id);
        self.deferrable.remove(&relation.id);
        let mut places = mapped.table.key.iter().flat_map(|key| &key.places);
        if places.any(|place| identity_index_lacks(relation, &mapped.names[*place])) {
            self.unlogged.insert(relation.id);
            // An update of the key alone has no old row, so no change shows it.
            converge::report_difference(options, &mapped.table.name(), UNLOGGED);
        } else if !connection.query(DEFERRABLE, &[&relation.id.to_string()]).await?.is_empty() {
            self.deferrable.insert(relation.id);
        }
        Ok(())
    }

    pub(super) fn begin_transaction(&mut self) {
        if !self.written.is_empty() {
            self.written = HashSet::new();
        }
    }

    /// An update without an old row may have changed the key, and left the former one in the target.
    pub(super) fn check_update(&self, options: &Options, relation: u32, table: &Table) {
        if self.unlogged.contains(&relation) {
            let name = table.name();
            if !repair::queue(options, Distortion::UnloggedKey, &name, UNLOGGED) {
                converge::report_difference(options, &name, UNLOGGED);
            }
        }
    }

    /// Checks a change before it is published.
    pub(super) fn check(
        &mut self,
        options: &Options,
        relation: u32,
        table: &Table,
        before: Option<&RowValues>,
        after: Option<&RowValues>,
    ) -> Result<(), PgError> {
        let report = |distortion, cause| {
            repair::report(options, distortion, &table.name(), cause).map_err(PgError::from)
        };
        // Without deletes, no wrong key removes a row.
        if options.skipped.deletes || table.key.is_none() {
            return Ok(());
        }
        if before.is_some() && self.unlogged.contains(&relation) {
            return report(Distortion::UnloggedKey, UNLOGGED);
        }
        if !self.deferrable.contains(&relation) {
            return Ok(());
        }
        let old = before.map(|row| hash(relation, table, row));
        let new = after.map(|row| hash(relation, table, row));
        if old == new {
            return Ok(());
        }
        let is_full = self.written.len() >= WRITTEN_MAX;
        if old.is_some_and(|old| is_full || self.written.contains(&old)) {
            report(Distortion::DeferrableKey, REUSED)?;
        }
        self.written.extend(new.filter(|_| !is_full));
        Ok(())
    }
}

fn hash(relation: u32, table: &Table, row: &RowValues) -> u64 {
    let places = table.key.iter().flat_map(|key| &key.places);
    let key: Vec<&Value> = places.map(|place| &row[*place]).collect();
    let mut hasher = DefaultHasher::new();
    // A value has no hash of its own, because it may be a float.
    format!("{relation} {key:?}").hash(&mut hasher);
    hasher.finish()
}
