//! The changes that were streamed since a chunk was asked for, which may be newer than its rows.

use std::collections::HashSet;
use std::mem::discriminant;
use std::sync::Arc;

use connector::{Schema, Value};

use crate::records::RowValues;
use crate::table::Table;

/// After more changed keys the chunk is read again. They take about 15 MB.
const CHANGED_MAX: usize = 1 << 18;

#[derive(Debug, Default)]
pub(super) struct Window {
    /// The column that tells rows apart, instead of the table's own key.
    column: Option<String>,
    changed: HashSet<String>,
    /// The envelope of the last change, and the layout of all changes.
    layout: Option<(Arc<Schema>, String)>,
    is_spoiled: bool,
}

/// The key, and the names and types of the columns. The stream and a query differ in other details.
fn layout(table: &Table) -> String {
    let row = table.envelope.field("after").map(|it| it.1.schema.fields()).unwrap_or_default();
    let columns = row.iter().map(|it| (&it.name, discriminant(&it.schema.kind), &it.schema.name));
    format!("{:?} {:?}", table.identity_names(), Vec::from_iter(columns))
}

impl Window {
    pub(super) fn by_column(name: &str) -> Self {
        Self { column: Some(name.to_owned()), ..Self::default() }
    }

    /// Returns a text that is the same for equal keys.
    fn key_text(&self, table: &Table, row: &RowValues) -> String {
        let key: Vec<&Value> = match self.column.as_ref().and_then(|name| table.place(name)) {
            Some(place) => vec![&row[place]],
            None => table.identity.iter().map(|place| &row[*place]).collect(),
        };
        format!("{key:?}")
    }

    pub(super) fn note(&mut self, table: &Table, row: &RowValues) {
        if self.is_spoiled {
            return;
        }
        if self.layout.as_ref().is_none_or(|it| !Arc::ptr_eq(&it.0, &table.envelope)) {
            let layout = layout(table);
            self.is_spoiled = self.layout.as_ref().is_some_and(|it| it.1 != layout);
            self.layout = Some((Arc::clone(&table.envelope), layout));
        }
        self.changed.insert(self.key_text(table, row));
        if self.changed.len() > CHANGED_MAX {
            self.spoil();
        }
    }

    /// Has the chunk read again.
    pub(super) fn spoil(&mut self) {
        *self = Self { is_spoiled: true, ..Self::default() };
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Returns whether rows of this table can be told from the changed ones, and may follow them.
    pub(super) fn fits(&self, table: &Table) -> bool {
        !self.is_spoiled && self.layout.as_ref().is_none_or(|it| it.1 == layout(table))
    }

    /// Leaves out the rows whose changes are in the topic already.
    pub(super) fn filter(&self, table: &Table, rows: &mut Vec<RowValues>) {
        if self.has_changes() {
            rows.retain(|row| !self.changed.contains(&self.key_text(table, row)));
        }
    }
}

#[cfg(test)]
mod tests {
    use connector::{Kind, Settings};

    use super::*;
    use crate::options::Options;
    use crate::table::{Column, SourceType};

    fn table(kind: Kind) -> Table {
        let settings = Settings::from_iter([("topic.prefix", "p")]);
        let options = Options::read(&env::Env::sim(1), &settings, "postgresql").unwrap();
        let schema = Schema::new(kind);
        let column = Column { name: "id".to_owned(), schema, source: SourceType::default() };
        let source = Schema::new(Kind::String).into();
        Table::new(&options, &source, ["s", "t"], vec![column], &["id".to_owned()]).unwrap()
    }

    #[test]
    fn a_changed_row_is_left_out_and_another_type_of_key_spoils_the_chunk() {
        let mut window = Window::default();
        let streamed = table(Kind::Int32);
        window.note(&streamed, &vec![Value::Int32(2)]);
        let mut rows = Vec::from_iter((1..=3).map(|id| vec![Value::Int32(id)]));
        window.filter(&table(Kind::Int32), &mut rows);
        assert_eq!(rows, [[Value::Int32(1)], [Value::Int32(3)]]);
        assert!(window.fits(&table(Kind::Int32)));
        assert!(!window.fits(&table(Kind::Int64)));
        window.note(&table(Kind::Int64), &vec![Value::Int64(1)]);
        assert!(!window.fits(&table(Kind::Int64)));
    }
}
