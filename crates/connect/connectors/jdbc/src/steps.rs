//! The order in which the changes of a batch become statements.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use connector::Value;

use crate::change::{Action, Change, Shape};
use crate::database::Operation;
use crate::row_key::{RowKey, last_of_each_key};
use crate::settings::InsertMode;
use crate::table::TableName;

/// Rows of one table that can be written together.
#[derive(Debug, PartialEq)]
pub(crate) struct Step<'a> {
    pub(crate) shape: &'a Shape,
    /// `None` empties the table.
    pub(crate) verb: Option<Operation>,
    pub(crate) rows: Vec<&'a [Value]>,
    /// The columns for which every row has a placeholder.
    pub(crate) unchanged: &'a [usize],
    /// Whether all are [new](Change::is_new), and none follows a deletion that was left out.
    pub(crate) are_new: bool,
}

/// Puts changes together. The tables look afterwards as if every change had been made alone and in
/// order; the order between tables is that of their first changes.
///
/// Upserts keep only the last change of each key, unless `needs_all` says so of their table: MySQL
/// would update the wrong row if a skipped change had freed a unique value.
pub(crate) fn steps<'a>(
    changes: &[&'a Change],
    insert: InsertMode,
    needs_all: impl Fn(&TableName) -> bool,
) -> Vec<Step<'a>> {
    let mut places: HashMap<&TableName, usize> = HashMap::new();
    let mut tables: Vec<Vec<&Change>> = Vec::new();
    for alike in changes.chunk_by(|one, next| one.is_like(next)) {
        let place = *places.entry(&alike[0].shape.table).or_insert_with(|| {
            tables.push(Vec::new());
            tables.len() - 1
        });
        tables[place].extend_from_slice(alike);
    }
    let mut steps = Vec::new();
    for table in tables {
        let reduces = insert == InsertMode::Upsert && !needs_all(&table[0].shape.table);
        for stage in table.chunk_by(|before, after| in_one_stage(before, after, reduces)) {
            if reduces { reduced(stage, &mut steps) } else { as_it_came(stage, insert, &mut steps) }
        }
    }
    steps
}

/// With upserts, deletions and rows mix as long as the rows have the same columns.
fn in_one_stage(before: &Change, after: &Change, reduces: bool) -> bool {
    match (before.action, after.action) {
        // A row with a placeholder needs the value that the row before it writes.
        _ if before.unchanged != after.unchanged => false,
        (Action::Truncate, _) | (_, Action::Truncate) => false,
        (Action::Delete, Action::Write) | (Action::Write, Action::Delete) => {
            reduces && before.shape.has_key_of(&after.shape)
        }
        _ => before.shape.is_identical(&after.shape),
    }
}

/// Only the last change of each key counts. Deletions go first: a new row may need a value that
/// has to be unique, and that a deleted one had.
fn reduced<'a>(stage: &[&'a Change], steps: &mut Vec<Step<'a>>) {
    // Rows before and after a deletion may still have different columns.
    let mut runs: Vec<Vec<&'a Change>> = Vec::new();
    let mut shape: Option<&Arc<Shape>> = None;
    for change in stage {
        let is_other = change.action == Action::Write
            && shape.is_some_and(|shape| !shape.is_identical(&change.shape));
        if runs.is_empty() || is_other {
            runs.push(Vec::new());
        }
        if change.action == Action::Write {
            shape = Some(&change.shape);
        }
        if let Some(run) = runs.last_mut() {
            run.push(change);
        }
    }
    for run in runs {
        // The last change of each key, in the order of their first ones.
        let mut last: Vec<&Change> = Vec::with_capacity(run.len());
        let mut places: HashMap<RowKey<'_>, usize> = HashMap::with_capacity(run.len());
        let are_new = run.iter().all(|it| it.is_new);
        for change in run {
            if change.action == Action::Truncate {
                steps.push(Step {
                    shape: &change.shape,
                    verb: None,
                    rows: Vec::new(),
                    unchanged: &[],
                    are_new,
                });
                continue;
            }
            match places.entry(RowKey(&change.values[..change.shape.keys])) {
                Entry::Occupied(place) => last[*place.get()] = change,
                Entry::Vacant(place) => {
                    place.insert(last.len());
                    last.push(change);
                }
            }
        }
        for (action, verb) in
            [(Action::Delete, Operation::Delete), (Action::Write, Operation::Upsert)]
        {
            let rows: Vec<&Change> =
                last.iter().copied().filter(|change| change.action == action).collect();
            if let Some(&first) = rows.first() {
                let shape = &*first.shape;
                let rows = rows.iter().map(|change| change.values.as_slice()).collect();
                steps.push(Step {
                    shape,
                    verb: Some(verb),
                    rows,
                    unchanged: &first.unchanged,
                    are_new,
                });
            }
        }
    }
}

fn as_it_came<'a>(stage: &[&'a Change], insert: InsertMode, steps: &mut Vec<Step<'a>>) {
    let Some(first) = stage.first() else { return };
    let verb = match (first.action, insert) {
        (Action::Truncate, _) => None,
        (Action::Delete, _) => Some(Operation::Delete),
        (Action::Write, InsertMode::Update) => Some(Operation::Update),
        (Action::Write, InsertMode::Upsert) => Some(Operation::Upsert),
        (Action::Write, InsertMode::Insert) => Some(Operation::Insert),
    };
    let rows: Vec<&[Value]> = stage.iter().map(|change| change.values.as_slice()).collect();
    let rows = match verb {
        Some(Operation::Update | Operation::Delete) => last_of_each_key(rows, first.shape.keys),
        Some(_) => rows,
        None => Vec::new(),
    };
    steps.push(Step {
        shape: &first.shape,
        verb,
        rows,
        unchanged: &first.unchanged,
        are_new: false,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(name: &str) -> Arc<Shape> {
        Arc::new(Shape::for_tests(name, &["id", "x"], 1))
    }

    fn change(shape: &Arc<Shape>, action: Action, id: i64, x: i64) -> Change {
        let values = match action {
            Action::Write => vec![Value::Int64(id), Value::Int64(x)],
            Action::Delete => vec![Value::Int64(id)],
            Action::Truncate => Vec::new(),
        };
        Change {
            shape: Arc::clone(shape),
            action,
            values,
            unchanged: Vec::new(),
            is_new: false,
            record: 0,
            row: 0,
        }
    }

    fn shown(changes: &[Change], insert: InsertMode) -> Vec<String> {
        let numbers = |row: &&[Value]| {
            let each = row.iter().map(|cell| match cell {
                Value::Int64(number) => number.to_string(),
                other => format!("{other:?}"),
            });
            each.collect::<Vec<_>>().join("=")
        };
        let shown = |step: &Step<'_>| {
            let rows = step.rows.iter().map(numbers).collect::<Vec<_>>().join(" ");
            let verb = step.verb.map_or_else(|| "Truncate".to_owned(), |verb| format!("{verb:?}"));
            format!("{} {verb} {rows}", step.shape.table)
        };
        steps(&changes.iter().collect::<Vec<_>>(), insert, |table| table.name == "unique")
            .iter()
            .map(shown)
            .collect()
    }

    #[test]
    fn upserts_keep_the_last_change_of_each_key() {
        let (a, b) = (shape("a"), shape("b"));
        let changes = [
            change(&a, Action::Write, 1, 1),
            change(&b, Action::Write, 1, 1),
            change(&a, Action::Delete, 1, 0),
            change(&a, Action::Write, 2, 1),
            change(&a, Action::Write, 2, 2),
            change(&a, Action::Delete, 3, 0),
            change(&a, Action::Write, 3, 3),
        ];
        let expected = ["a Delete 1", "a Upsert 2=2 3=3", "b Upsert 1=1"];
        assert_eq!(shown(&changes, InsertMode::Upsert), expected);
    }

    #[test]
    fn a_table_with_unique_columns_gets_every_change() {
        let table = shape("unique");
        let changes = [(1, 2), (2, 1), (1, 3)].map(|(id, x)| change(&table, Action::Write, id, x));
        assert_eq!(shown(&changes, InsertMode::Upsert), ["unique Upsert 1=2 2=1 1=3"]);
    }

    #[test]
    fn rows_with_other_columns_wait_for_those_before() {
        let old = shape("a");
        let new = Arc::new(Shape::for_tests("a", &["id", "other"], 1));
        let changes = [
            change(&old, Action::Write, 1, 1),
            change(&new, Action::Write, 1, 2),
            change(&new, Action::Truncate, 0, 0),
            change(&new, Action::Write, 1, 3),
        ];
        let expected = ["a Upsert 1=1", "a Upsert 1=2", "a Truncate ", "a Upsert 1=3"];
        assert_eq!(shown(&changes, InsertMode::Upsert), expected);
    }

    #[test]
    fn inserts_and_updates_keep_their_order_around_deletions() {
        let a = shape("a");
        let changes = [
            change(&a, Action::Write, 1, 1),
            change(&a, Action::Write, 1, 2),
            change(&a, Action::Delete, 1, 0),
            change(&a, Action::Write, 1, 3),
        ];
        let inserted = ["a Insert 1=1 1=2", "a Delete 1", "a Insert 1=3"];
        assert_eq!(shown(&changes, InsertMode::Insert), inserted);
        let updated = ["a Update 1=2", "a Delete 1", "a Update 1=3"];
        assert_eq!(shown(&changes, InsertMode::Update), updated);
    }
}
