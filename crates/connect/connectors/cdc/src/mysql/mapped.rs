//! A table of MySQL: which column goes where in a record, and how its values are read.

use std::sync::Arc;

use connector::{Schema, Value};
use mysql_async::Value as Raw;

use super::connection::{MySqlError, name};
use super::definition::{Column as Defined, Definition, NOW};
use super::form::{ColumnFormat, ColumnFormats, From};
use crate::fidelity::Misfit;
use crate::modes::{NANOSECONDS_RANGE, TimePrecision};
use crate::options::Options;
use crate::records::RowValues;
use crate::table::{Column, SourceType, Table};
use crate::warning_log::WarningLog;

#[derive(Debug)]
pub(crate) struct Mapped {
    pub(crate) table: Table,
    /// For each column of the table, its place in the record and its form.
    columns: Vec<Option<(usize, ColumnFormat)>>,
    /// The names of the columns that are wanted, as the database has them.
    pub(crate) names: Vec<String>,
    /// Whether each of those is unsigned.
    unsigned: Vec<bool>,
    /// The places of the columns in whose labels a `?` may stand for another character.
    unsure_labels: Vec<usize>,
    log: WarningLog,
}

impl Mapped {
    pub(crate) fn new(
        options: &Options,
        forms: &ColumnFormats,
        source: &Arc<Schema>,
        path: [&str; 2],
        definition: &Definition,
    ) -> Result<Self, MySqlError> {
        let (mut columns, mut described, mut names) = (Vec::new(), Vec::new(), Vec::new());
        let mut unsigned = Vec::new();
        let all = Vec::from_iter(definition.columns.iter().map(|column| column.name.clone()));
        for column in &definition.columns {
            if !options.columns.is_read(path, &column.name, definition.key())? {
                columns.push(None);
                continue;
            }
            let (form, mut schema) = forms.of(column).ok_or_else(|| {
                MySqlError::Wrong(format!(
                    "{}: column {} has the unsupported type {}; exclude it with column.exclude.list",
                    path.join("."),
                    column.name,
                    column.type_name
                ))
            })?;
            // In Debezium, only points among the geometries can be required.
            schema.optional = column.optional || form == ColumnFormat::Geometry;
            schema.default = default(forms, &form, column);
            if column.has_charset() {
                let collation = column.collation.as_deref().unwrap_or("default_ci");
                schema = schema.parameter(connector::fidelity::COLLATION, collation);
            }
            columns.push(Some((described.len(), form)));
            names.push(column.name.clone());
            unsigned.push(column.is_unsigned());
            let (length, scale) = column.dimensions();
            let (length, scale) = (length.map(i64::from), scale.map(i64::from));
            let source =
                SourceType { name: column.type_name.clone(), length, scale, base: String::new() };
            described.push(Column { name: column.name.clone(), schema, source });
        }
        let table = Table::new(options, source, path, described, definition.key())?;
        let lineage = options.definitions.describe(options, path, &all);
        let table = table.defined(options, lineage).collated(options, None);
        let table = crate::declared::declare(options, table);
        Ok(Mapped {
            table,
            columns,
            names,
            unsigned,
            unsure_labels: Vec::new(),
            log: options.log.clone(),
        })
    }

    /// The select list of a snapshot.
    pub(crate) fn select_list(&self) -> Vec<String> {
        let columns = self.columns.iter().flatten().zip(&self.names);
        let item = |((_, form), column): (&(usize, ColumnFormat), &String)| match form {
            // The server prints a FLOAT with six digits, and a DOUBLE with all.
            ColumnFormat::Float32 => format!("{} * 1e0", name(column)),
            _ => name(column),
        };
        columns.map(item).collect()
    }

    /// Reads a row of a query with the [`select_list`](Self::select_list).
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

    /// Reads a row of the binlog, which has a value for each column of the definition.
    pub(crate) fn logged(
        &self,
        forms: &ColumnFormats,
        row: &[Raw],
    ) -> Result<RowValues, MySqlError> {
        let columns = self.columns.iter().zip(row);
        let wanted = columns.filter_map(|(column, raw)| Some((column.as_ref()?, raw)));
        wanted.map(|((at, form), raw)| self.value(forms, *at, form, raw, From::Log)).collect()
    }

    /// Notes an `ENUM` or `SET` whose labels are known only as the server prints them.
    pub(crate) fn doubt_labels(&mut self, column: &str) {
        self.unsure_labels.extend(self.names.iter().position(|name| name == column));
    }

    #[cold]
    fn check_misfit(
        &self,
        at: usize,
        [what, becomes, remedy]: [&str; 3],
        is_allowed: bool,
    ) -> Result<(), MySqlError> {
        let table = &self.table.name();
        let misfit = Misfit { table, column: &self.names[at], what, becomes, remedy };
        misfit.check(is_allowed, &self.log).map_err(|it| MySqlError::Wrong(it.to_string()))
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
        let column = || format!("{}.{}", self.table.name(), self.names[at]);
        match forms.value(form, raw, from) {
            Ok(Some(Value::Int64(number))) if number < 0 && self.unsigned[at] => {
                let texts = [
                    "a BIGINT UNSIGNED above 2^63-1",
                    "as a negative number",
                    "set bigint.unsigned.handling.mode=precise, which changes the type of the field",
                ];
                self.check_misfit(at, texts, forms.allows_misfits || forms.has_unsigned_mode)?;
                Ok(Value::Int64(number))
            }
            Ok(Some(Value::String(label)))
                if from == From::Log && self.unsure_labels.contains(&at) && label.contains('?') =>
            {
                let texts = [
                    "a label with a question mark, which the server also prints for an emoji,",
                    "with that question mark",
                    "set binlog_row_metadata=FULL on the server, which applies to later changes",
                ];
                self.check_misfit(at, texts, forms.allows_misfits)?;
                Ok(Value::String(label))
            }
            Ok(Some(value)) if !value.is_null() => Ok(value),
            Ok(Some(_)) => Ok(self.table.missing(at)),
            Ok(None) => {
                let texts = [
                    "a zero, partial or invalid date",
                    "as null, the column's default or 1970-01-01",
                    "correct the rows, and add NO_ZERO_DATE and NO_ZERO_IN_DATE to the server's \
                     sql_mode",
                ];
                self.check_misfit(at, texts, forms.allows_misfits)?;
                Ok(self.table.missing(at))
            }
            Err(())
                if matches!(form, ColumnFormat::DateTime(_))
                    && forms.modes.times == TimePrecision::Nanoseconds =>
            {
                let reason = format!("cannot convert a value of {}: {NANOSECONDS_RANGE}", column());
                Err(MySqlError::Wrong(reason))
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

/// Returns the default of a column's schema; `None` if it is no constant of that type.
pub(super) fn default(
    forms: &ColumnFormats,
    form: &ColumnFormat,
    column: &Defined,
) -> Option<Value> {
    let text = column.default.as_deref()?;
    let literal = |prefix: &str| text.strip_prefix(prefix)?.strip_suffix('\'');
    let is_zero = text == "0" || text.starts_with("0000-00-00");
    let raw = match form {
        // Earlier versions stored "now". Debezium stands the epoch in for what is no date.
        ColumnFormat::Timestamp(_) if text == "now" || text == NOW || is_zero => {
            (!column.optional).then(|| NOW.into())?
        }
        ColumnFormat::Date | ColumnFormat::DateTime(_) if is_zero => {
            (!column.optional).then(|| NOW.into())?
        }
        ColumnFormat::DateTime(_) if text == "now" => NOW.into(),
        // Debezium stores the digits alone.
        ColumnFormat::Bit | ColumnFormat::Bits(_) => {
            u64::from_str_radix(literal("b'").unwrap_or(text), 2).ok()?.to_be_bytes().to_vec()
        }
        ColumnFormat::Binary | ColumnFormat::PaddedBinary(_) if literal("x'").is_some() => {
            let pairs = literal("x'")?.as_bytes().chunks(2);
            let bytes =
                pairs.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok());
            bytes.collect::<Option<_>>()?
        }
        _ => text.as_bytes().to_vec(),
    };
    forms.value(form, &Raw::Bytes(raw), From::Query).ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_do_not_fit_are_logged_or_rejected() {
        let settings = connector::Settings::from_iter([
            ("event.converting.failure.handling.mode", "warn"),
            ("topic.prefix", "p"),
            ("time.precision.mode", "nanoseconds"),
        ]);
        let options = Options::read(&env::Env::sim(1), &settings, "mysql").unwrap();
        let forms = ColumnFormats::read(&settings, false).unwrap();
        let columns = [("signed", "BIGINT"), ("big", "BIGINT UNSIGNED"), ("at", "DATETIME")];
        let columns = columns.map(|(name, type_name)| Defined {
            name: name.into(),
            type_name: type_name.into(),
            ..Defined::default()
        });
        let definition = Definition { columns: columns.into(), ..Definition::default() };
        let source = Arc::new(Schema::new(connector::Kind::Struct(Vec::new())));
        let mapped = Mapped::new(&options, &forms, &source, ["d", "t"], &definition).unwrap();
        let read = |big, at: &str| {
            mapped.logged(&forms, &[Raw::Int(-1), Raw::UInt(big), Raw::Bytes(at.into())])
        };
        read(1, "1960-01-01 00:00:00").unwrap();
        assert!(options.log.logged().is_empty());
        assert_eq!(read(u64::MAX, "2026-02-00 00:00:00").unwrap(), [-1, -1, 0].map(Value::Int64));
        let logged = options.log.logged();
        assert!(logged[0].starts_with("d.t has a BIGINT UNSIGNED"));
        assert!(logged[1].starts_with("d.t has a zero, partial") && logged.len() == 2);
        read(u64::MAX, "1960-01-01 00:00:00").unwrap();
        let shown = options.log.status().entries_with_advice("c");
        assert!(shown["value at d.t"].contains("occurrences: 1)"), "{shown:?}");
        assert!(shown["value big d.t"].contains("occurrences: 2)"), "{shown:?}");
        let error = read(1, "9999-12-31 00:00:00").unwrap_err().to_string();
        assert!(error.contains("d.t.at: time.precision.mode=nanoseconds"), "{error}");
    }
}
