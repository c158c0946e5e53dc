//! Tells SQL how the database compares a table's texts. A copy has that in its schemas. Those of any
//! other source stay Debezium's, so its events have a header.

use connector::fidelity::{COLLATION, COLLATIONS, TableCollations};
use connector::{Data, Header, Kind, Schema, Value};

use super::{Column, Table};
use crate::options::Options;

/// Moves the collations out of the columns' schemas, unless the source is a copy's.
pub(super) fn take(options: &Options, columns: &mut [Column]) -> Vec<Option<String>> {
    let taken = columns.iter_mut().filter(|_| !options.is_copy);
    taken.map(|it| it.schema.parameters.shift_remove(COLLATION)).collect()
}

impl Table {
    /// Takes the default collation of the table's database.
    pub(crate) fn collated(mut self, options: &Options, database: Option<String>) -> Self {
        if options.is_copy {
            return match database {
                Some(name) => self.with_row_parameter(COLLATION, name),
                None => self,
            };
        }
        // With `extended.headers.enabled=false`, consumers expect no further header.
        if options.headers.is_empty() {
            return self;
        }
        let mut all = TableCollations { database, ..TableCollations::default() };
        for (place, (column, collation)) in self.columns.iter().zip(&self.collations).enumerate() {
            if self.excluded.contains(&place) {
                continue;
            }
            let name = options.field_names.field_name(&column.name);
            if let Some(collation) = collation {
                all.columns.entry(collation.clone()).or_default().push(name.clone());
            }
            if column.source.base == "citext" {
                all.citext.push(name);
            } else if column.source.base == "bpchar" {
                all.padded.push(name);
            } else if ["Enum", "EnumSet"].iter().any(|it| is_debezium_type(column, it)) {
                all.enums.push(name);
            }
        }
        let text = Value::text(serde_json::json!(all).to_string());
        let data = Data::new(Schema::new(Kind::String).into(), text);
        self.header = Some(Header { name: COLLATIONS.into(), data });
        self
    }
}

fn is_debezium_type(column: &Column, name: &str) -> bool {
    column.schema.name.as_deref().and_then(|it| it.strip_prefix("io.debezium.data.")) == Some(name)
}
