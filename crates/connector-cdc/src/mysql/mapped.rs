//! A table of MySQL: which column goes where in a record, and how its values are read.

use std::sync::Arc;

use connector::{Schema, SettingError, Value};
use mysql_async::Value as Raw;

use super::connection::MySqlError;
use super::definition::{Column as Defined, Definition};
use super::form::{ColumnFormat, ColumnFormats, From};
use crate::options::Options;
use crate::records::RowValues;
use crate::table::{Column, SourceType, Table};

#[derive(Debug)]
pub(crate) struct Mapped {
    pub(crate) table: Table,
    /// For each column of the table, its place in the record and its form.
    columns: Vec<Option<(usize, ColumnFormat)>>,
    /// The names of the columns that are wanted, as the database has them.
    pub(crate) names: Vec<String>,
}

impl AsRef<Table> for Mapped {
    fn as_ref(&self) -> &Table {
        &self.table
    }
}

impl Mapped {
    pub(crate) fn new(
        options: &Options,
        forms: &ColumnFormats,
        source: &Arc<Schema>,
        path: [&str; 2],
        definition: &Definition,
    ) -> Result<Self, SettingError> {
        let (mut columns, mut described, mut names) = (Vec::new(), Vec::new(), Vec::new());
        for column in &definition.columns {
            let is_read = options.columns.is_read(path, &column.name, definition.key())?;
            let form = is_read.then(|| forms.of(column)).flatten();
            let Some((form, mut schema)) = form else {
                columns.push(None);
                continue;
            };
            schema.optional = column.optional;
            schema.default = default(forms, &form, column);
            columns.push(Some((described.len(), form)));
            names.push(column.name.clone());
            let (length, scale) = (column.length.map(i64::from), column.scale.map(i64::from));
            let source = SourceType { name: column.type_name.clone(), length, scale };
            described.push(Column { name: column.name.clone(), schema, source });
        }
        let table = Table::new(options, source, path, described, definition.key())?;
        Ok(Mapped { table, columns, names })
    }

    /// Reads the rows of a query that selects [`names`](Self::names) in this order.
    pub(crate) fn selected(
        &self,
        forms: &ColumnFormats,
        row: &[Raw],
    ) -> Result<RowValues, MySqlError> {
        let columns = self.columns.iter().flatten();
        columns
            .zip(row)
            .map(|((at, form), raw)| self.value(forms, *at, form, raw, From::Query))
            .collect()
    }

    /// Reads a row of the log, which has all columns.
    pub(crate) fn logged(
        &self,
        forms: &ColumnFormats,
        row: &[Option<Raw>],
    ) -> Result<RowValues, MySqlError> {
        if row.len() != self.columns.len() {
            return Err(MySqlError::Wrong(format!(
                "{} has {} columns in the binlog, but {} in the schema history. The table was \
                 altered while the connector was stopped, or the history was lost. Restart the \
                 connector once with snapshot.mode=recovery",
                self.table.name(),
                row.len(),
                self.columns.len()
            )));
        }
        let columns = self.columns.iter().zip(row);
        let wanted = columns.filter_map(|(column, raw)| Some((column.as_ref()?, raw)));
        let read = wanted.map(|((at, form), raw)| match raw {
            Some(raw) => self.value(forms, *at, form, raw, From::Log),
            // binlog_row_image is not FULL.
            None => Ok(self.table.missing(*at)),
        });
        read.collect()
    }

    fn value(
        &self,
        forms: &ColumnFormats,
        at: usize,
        form: &ColumnFormat,
        raw: &Raw,
        from: From,
    ) -> Result<Value, MySqlError> {
        if *raw == Raw::NULL {
            return Ok(self.table.missing(at));
        }
        match forms.value(form, raw, from) {
            Ok(value) => {
                Ok(value.filter(|value| !value.is_null()).unwrap_or_else(|| self.table.missing(at)))
            }
            Err(()) => Err(MySqlError::Wrong(format!(
                "{}: cannot decode a value of column {} as {form:?}; exclude the column with \
                 column.exclude.list",
                self.table.name(),
                self.names[at]
            ))),
        }
    }
}

/// Returns the default that a schema can have.
fn default(forms: &ColumnFormats, form: &ColumnFormat, column: &Defined) -> Option<Value> {
    let text = column.default.as_deref()?;
    let raw = match (form, text) {
        (ColumnFormat::Timestamp(digits), "now") => {
            let zero = crate::modes::iso_timestamp(0, Some(*digits));
            return (!column.optional).then(|| Value::text(zero));
        }
        (_, "now") => return None,
        (ColumnFormat::Bit | ColumnFormat::Bits(_), text) => {
            let bits = text.strip_prefix("b'").and_then(|text| text.strip_suffix('\''));
            let number = match bits {
                Some(bits) => u64::from_str_radix(bits, 2).ok()?,
                None => text.parse().ok()?,
            };
            Raw::Bytes(number.to_be_bytes().to_vec())
        }
        (_, text) => Raw::Bytes(text.as_bytes().to_vec()),
    };
    forms.value(form, &raw, From::Query).ok()?
}
