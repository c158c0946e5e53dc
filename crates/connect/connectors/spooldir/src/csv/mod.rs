//! CSV files as records: the header, and the fields of each row by name and type.

mod detect;
mod rows;

use std::sync::Arc;

use connector::{Data, Field, Kind, Refused, Schema, Value};

use self::rows::{Row, Rows, Syntax};
use crate::config::Config;
use crate::records::Records;
use crate::text::Text;

/// The `csv.` settings.
#[derive(Clone, Debug)]
pub(crate) struct CsvDialect {
    /// Detected if `None`.
    pub(crate) separator: Option<u8>,
    pub(crate) quote: u8,
    pub(crate) escape: Option<u8>,
    pub(crate) is_rfc_4180: bool,
    pub(crate) has_header: bool,
    /// If `None`, titles above the header are detected.
    pub(crate) skip: Option<u64>,
    pub(crate) exact_names: bool,
    /// Whether an empty field is null, without quotes and with them.
    pub(crate) nulls: (bool, bool),
}

pub(crate) struct Csv {
    rows: Rows<Text>,
    row: Row,
    schema: Arc<Schema>,
    /// For each field of the schema its column, if the file has one.
    columns: Vec<Option<usize>>,
    /// The number of fields that a row must have.
    width: usize,
    /// Whether the header has a space after each separator, which is then no part of a field.
    is_spaced: bool,
    config: Arc<Config>,
}

impl Csv {
    pub(crate) fn open(text: Text, config: &Arc<Config>) -> Result<Self, String> {
        let dialect = &config.dialect;
        let mut rows = Rows::new(text, Syntax { separator: b',', quote: b'"', escape: None });
        let io = |error: rows::RowError| error.to_string();
        // Spreadsheets may name the separator in a first line of its own.
        let declared = match rows.peek().map_err(io)? {
            [b's', b'e', b'p', b'=', separator, b'\r' | b'\n', ..] => Some(*separator),
            _ => None,
        };
        rows.skip_lines(dialect.skip.unwrap_or(0).max(declared.is_some().into())).map_err(io)?;
        let titles;
        (rows.syntax, titles) = detect::detect(rows.sample().map_err(io)?, dialect, declared)?;
        rows.skip_lines(titles).map_err(io)?;
        let mut csv = Csv {
            rows,
            row: Row::default(),
            schema: Arc::new(Schema::new(Kind::String)),
            columns: Vec::new(),
            width: 0,
            is_spaced: false,
            config: Arc::clone(config),
        };
        match (dialect.has_header && csv.read()?, &config.schema) {
            (true, None) => csv.name_fields(&names(&csv.row)?),
            (true, Some(schema)) => csv.match_fields(schema, &names(&csv.row)?)?,
            (false, Some(schema)) => csv.use_schema(Arc::clone(schema)),
            (false, None) => {}
        }
        csv.is_spaced =
            csv.row.iter().skip(1).all(|name| name.starts_with(b" ")) && csv.row.len() > 1;
        Ok(csv)
    }

    /// Reads the next row that is not blank; false at the end.
    fn read(&mut self) -> Result<bool, String> {
        self.rows.input.restart();
        while self.rows.read(&mut self.row).map_err(|error| error.to_string())? {
            // In a table of one column, `""` is a value.
            let is_empty_string = self.width == 1
                && self.row.len() == 1
                && matches!(self.row.get(0), Some((_, true)));
            if !self.row.is_blank() || is_empty_string {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the column of each field of a given schema.
    fn match_fields(&mut self, schema: &Arc<Schema>, names: &[String]) -> Result<(), String> {
        let line = self.row.line;
        let column = |field: &Field| {
            let exact = names.iter().position(|name| **name == *field.name);
            let alike = || names.iter().position(|name| name.eq_ignore_ascii_case(&field.name));
            match exact.or_else(|| alike().filter(|_| !self.config.dialect.exact_names)) {
                None if !field.schema.optional => Err(format!(
                    "line {line}: the header has no column {}, which the schema requires",
                    field.name
                )),
                found => Ok(found),
            }
        };
        self.columns = schema.fields().iter().map(column).collect::<Result<_, _>>()?;
        if self.columns.iter().all(Option::is_none) {
            let names = names.join(", ");
            return Err(format!(
                "line {line}: the header has none of the schema's fields: {names}"
            ));
        }
        (self.width, self.schema) = (names.len(), Arc::clone(schema));
        Ok(())
    }

    fn name_fields(&mut self, names: &[String]) {
        let fields = names.iter().map(|name| (&**name, Schema::new(Kind::String).optional()));
        self.use_schema(Arc::new(Schema::of_fields(fields).named(&*self.config.value_name)));
    }

    /// Takes the columns in the order of the schema's fields.
    fn use_schema(&mut self, schema: Arc<Schema>) {
        self.width = schema.fields().len();
        self.columns = (0..self.width).map(Some).collect();
        self.schema = schema;
    }

    fn field(&self, at: usize) -> Result<Value, String> {
        let (bare_is_null, quoted_is_null) = self.config.dialect.nulls;
        let field = match self.row.get(at) {
            Some(([b' ', rest @ ..], false)) if self.is_spaced && at > 0 => Some((rest, false)),
            field => field,
        };
        match field {
            None => Ok(Value::Null),
            Some(([], false)) if bare_is_null => Ok(Value::Null),
            Some(([], true)) if quoted_is_null => Ok(Value::Null),
            Some((bytes, _)) => {
                std::str::from_utf8(bytes).map(Value::text).map_err(|error| error.to_string())
            }
        }
    }

    /// Empty fields after the last column are padding. A short row may be a file that was cut off.
    fn check_width(&self) -> Result<(), String> {
        let (line, found, width) = (self.row.line, self.row.len(), self.width);
        if found >= width && self.row.iter().skip(width).all(|field| field.trim_ascii().is_empty())
        {
            return Ok(());
        }
        let first = match (self.config.dialect.has_header, &self.config.schema) {
            (true, _) => "the header",
            (false, Some(_)) => "the schema",
            (false, None) => "the first row",
        };
        let hint = match width {
            1 => {
                "; set csv.skip.lines to skip a title, or csv.separator.char if there is one column"
            }
            _ => "",
        };
        let plural = if found == 1 { "" } else { "s" };
        Err(format!("line {line} has {found} field{plural}, but {first} has {width}{hint}"))
    }
}

impl Records for Csv {
    fn check_next(&mut self) -> Result<bool, Refused> {
        // Without a given schema all fields are text, so only the width of a row can be wrong.
        let syntax = self.rows.syntax;
        let splits_characters =
            ![syntax.separator, syntax.quote, syntax.escape.unwrap_or(0)].is_ascii();
        if self.config.schema.is_some() || self.columns.is_empty() || splits_characters {
            return Ok(self.next().map_err(Refused)?.is_some());
        }
        let has_row = self.read().map_err(Refused)?;
        if has_row {
            self.check_width().map_err(Refused)?;
        }
        Ok(has_row)
    }

    fn next(&mut self) -> Result<Option<Data>, String> {
        if !self.read()? {
            return Ok(None);
        }
        if self.columns.is_empty() {
            // Without a header and a schema, columns are numbered.
            let names = (1..=self.row.len()).map(|number| format!("column{number:02}"));
            self.name_fields(&names.collect::<Vec<_>>());
        }
        self.check_width()?;
        let mut values = Vec::with_capacity(self.columns.len());
        for (field, column) in self.schema.fields().iter().zip(&self.columns) {
            let value = column.map_or(Ok(Value::Null), |at| self.field(at))?;
            values.push(match (value, &field.schema.kind, field.schema.optional) {
                (text @ Value::String(_), Kind::String, _) => text,
                // A required string that is empty is the empty string.
                (Value::Null, Kind::String, false) => Value::text(""),
                (value, ..) => {
                    let fitted = self.config.times.fit(value, &field.schema);
                    fitted.map_err(|why| format!("line {}: {} {why}", self.row.line, field.name))?
                }
            });
        }
        Ok(Some(Data::new(Arc::clone(&self.schema), Value::Struct(values))))
    }
}

/// The names in a header. Empty columns at its end have none.
fn names(row: &Row) -> Result<Vec<String>, String> {
    let names = row.iter().map(|name| String::from_utf8_lossy(name).trim().to_owned());
    let mut names: Vec<String> = names.collect();
    while names.last().is_some_and(String::is_empty) {
        names.pop();
    }
    let mut seen = std::collections::HashSet::new();
    for (at, name) in names.iter().enumerate() {
        let wrong = match name.is_empty() {
            true => format!("column {} has no name", at + 1),
            false if !seen.insert(name) => format!("two columns are named {name}"),
            false => continue,
        };
        return Err(format!(
            "line {} is not a valid header: {wrong}; set csv.skip.lines to skip lines before the \
             header",
            row.line
        ));
    }
    Ok(names)
}
