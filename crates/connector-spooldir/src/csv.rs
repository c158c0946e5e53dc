//! Tables as text, as spreadsheets and databases save them.

use std::io::BufRead as _;
use std::sync::Arc;

use connector::{Data, Kind, Schema, Value};
use csv::{ByteRecord, Reader, ReaderBuilder};

use crate::config::Config;
use crate::records::{Records, reason};
use crate::text::{ByteCounter, Text};

/// Signs between fields that are looked for, the most likely first.
const SEPARATORS: [u8; 4] = [b',', b';', b'\t', b'|'];
/// Rows by which a file is judged.
const SAMPLE_ROWS: usize = 50;

/// The signs of `csv.…` settings.
#[derive(Clone, Debug)]
pub(crate) struct CsvDialect {
    /// `None` is found out.
    pub(crate) separator: Option<u8>,
    pub(crate) quote: u8,
    pub(crate) escape: Option<u8>,
    pub(crate) has_header: bool,
    /// `None`: titles above the header are left out.
    pub(crate) skip: Option<usize>,
    pub(crate) exact_names: bool,
}

pub(crate) struct Csv {
    reader: Reader<Text>,
    meter: ByteCounter,
    row: ByteRecord,
    schema: Arc<Schema>,
    /// For each field of the schema its column, if the file has one.
    columns: Vec<Option<usize>>,
    /// The number of columns with a name.
    width: usize,
    config: Arc<Config>,
}

impl Csv {
    pub(crate) fn open(mut text: Text, config: &Arc<Config>) -> Result<Self, String> {
        let signs = &config.signs;
        let meter = text.meter();
        let declared = declared_separator(&mut text)?;
        let sample = text.fill_buf().map_err(|error| reason(&error))?;
        let separator = signs.separator.or(declared).unwrap_or_else(|| {
            let fit = |separator: &u8| fit(sample, *separator, signs);
            // Of equals the last one counts, so the most likely comes last.
            SEPARATORS.into_iter().rev().max_by_key(fit).unwrap_or(b',')
        });
        let skip = signs.skip.unwrap_or_else(|| match signs.has_header {
            true => titles(&rows(sample, separator, signs)),
            false => 0,
        });
        let mut csv = Csv {
            reader: reader(separator, signs).from_reader(text),
            meter,
            row: ByteRecord::new(),
            schema: Arc::new(Schema::new(Kind::String)),
            columns: Vec::new(),
            width: 0,
            config: Arc::clone(config),
        };
        for _ in 0..skip {
            csv.read()?;
        }
        let names = match signs.has_header {
            true if !csv.read()? => Vec::new(),
            true => names(&csv.row)?,
            false => Vec::new(),
        };
        csv.shape(names)?;
        Ok(csv)
    }

    /// Reads the next row; false at the end.
    fn read(&mut self) -> Result<bool, String> {
        self.meter.restart();
        self.reader.read_byte_record(&mut self.row).map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) => reason(&error),
            other => format!("{other:?}"),
        })
    }

    /// Finds the schema, and the columns of its fields.
    fn shape(&mut self, names: Vec<String>) -> Result<(), String> {
        self.width = names.len();
        if let Some(schema) = &self.config.schema {
            let same = |one: &str, other: &str| match self.config.signs.exact_names {
                true => one == other,
                false => one.eq_ignore_ascii_case(other),
            };
            let fields = schema.fields().iter().enumerate();
            let column =
                |(at, field): (usize, &connector::Field)| match self.config.signs.has_header {
                    true => names.iter().position(|name| same(name, &field.name)),
                    false => Some(at),
                };
            self.columns = fields.map(column).collect();
            if self.width == 0 {
                self.width = self.columns.len();
            } else if self.columns.iter().all(Option::is_none) {
                return Err(format!(
                    "the header has none of the schema's fields: {}",
                    names.join(", ")
                ));
            }
            self.schema = Arc::clone(schema);
            return Ok(());
        }
        if self.config.signs.has_header {
            self.name_fields(names);
        }
        Ok(())
    }

    fn name_fields(&mut self, names: Vec<String>) {
        let fields = names.iter().map(|name| (&**name, Schema::new(Kind::String).optional()));
        let schema = Schema::of_fields(fields).named(&*self.config.value_name);
        (self.width, self.schema) = (names.len(), Arc::new(schema));
        self.columns = (0..names.len()).map(Some).collect();
    }

    fn field(&self, at: usize) -> Result<Value, String> {
        match self.row.get(at) {
            None | Some([]) => Ok(Value::Null),
            Some(bytes) => {
                std::str::from_utf8(bytes).map(Value::text).map_err(|error| error.to_string())
            }
        }
    }
}

impl Records for Csv {
    fn next(&mut self) -> Result<Option<Data>, String> {
        // Spreadsheets save empty rows with all their separators.
        while self.read()? {
            if self.row.iter().all(<[u8]>::is_empty) {
                continue;
            }
            if self.columns.is_empty() {
                // Without a header and a schema, columns are numbered.
                let names = (1..=self.row.len()).map(|number| format!("column{number:02}"));
                self.name_fields(names.collect());
            }
            let line = self.row.position().map_or(0, csv::Position::line);
            if self.row.iter().skip(self.width).any(|field| !field.is_empty()) {
                let (found, width) = (self.row.len(), self.width);
                return Err(format!("line {line} has {found} fields, but the header has {width}"));
            }
            let mut values = Vec::with_capacity(self.columns.len());
            for (field, column) in self.schema.fields().iter().zip(&self.columns) {
                let value = column.map_or(Ok(Value::Null), |at| self.field(at))?;
                values.push(match (value, &field.schema.kind, field.schema.optional) {
                    (text @ Value::String(_), Kind::String, _) => text,
                    // An empty text is one, if there has to be something.
                    (Value::Null, Kind::String, false) => Value::text(""),
                    (value, ..) => {
                        let fitted = self.config.times.fit(value, &field.schema);
                        fitted.map_err(|why| format!("line {line}: {} {why}", field.name))?
                    }
                });
            }
            return Ok(Some(Data::new(Arc::clone(&self.schema), Value::Struct(values))));
        }
        Ok(None)
    }
}

fn reader(separator: u8, signs: &CsvDialect) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(separator).quote(signs.quote).escape(signs.escape);
    builder.has_headers(false).flexible(true).buffer_capacity(64 << 10);
    builder
}

/// Takes away the line with which spreadsheets name the separator, such as `sep=;`.
fn declared_separator(text: &mut Text) -> Result<Option<u8>, String> {
    let first = text.fill_buf().map_err(|error| reason(&error))?;
    let Some(rest) = first.strip_prefix(b"sep=") else { return Ok(None) };
    let (Some(separator), Some(end)) =
        (rest.first().copied(), rest.iter().position(|b| *b == b'\n'))
    else {
        return Ok(None);
    };
    text.consume(4 + end + 1);
    Ok(Some(separator))
}

/// The first rows, without one that may be cut off.
fn rows(sample: &[u8], separator: u8, signs: &CsvDialect) -> Vec<ByteRecord> {
    let reader = reader(separator, signs).from_reader(sample);
    let mut rows: Vec<ByteRecord> =
        reader.into_byte_records().take(SAMPLE_ROWS + 1).map_while(Result::ok).collect();
    if rows.len() > 1 {
        rows.pop();
    }
    rows
}

/// How well a separator fits: how many rows have the most frequent number of fields, if it is more
/// than one, and that number.
fn fit(sample: &[u8], separator: u8, signs: &CsvDialect) -> (usize, usize) {
    let widths: Vec<usize> = rows(sample, separator, signs).iter().map(ByteRecord::len).collect();
    let count = |width: usize| widths.iter().filter(|other| **other == width).count();
    let several = widths.iter().filter(|width| **width > 1);
    several.map(|width| (count(*width), *width)).max().unwrap_or_default()
}

/// Counts the rows above the header: in a table of several columns they have one text at most.
fn titles(rows: &[ByteRecord]) -> usize {
    let filled = |row: &ByteRecord| row.iter().filter(|field| !field.is_empty()).count();
    match rows.iter().map(filled).max() {
        Some(2..) => rows.iter().take_while(|row| filled(row) < 2).count(),
        _ => 0,
    }
}

/// The names in a header. Empty columns at its end have none.
fn names(row: &ByteRecord) -> Result<Vec<String>, String> {
    let names = row.iter().map(|name| String::from_utf8_lossy(name).trim().to_owned());
    let mut names: Vec<String> = names.collect();
    while names.last().is_some_and(String::is_empty) {
        names.pop();
    }
    let line = row.position().map_or(0, csv::Position::line);
    for (at, name) in names.iter().enumerate() {
        let wrong = match name.is_empty() {
            true => format!("column {} has no name", at + 1),
            false if names[..at].contains(name) => format!("two columns are named {name}"),
            false => continue,
        };
        return Err(format!(
            "line {line} is not a valid header: {wrong}; set csv.skip.lines to skip lines before \
             the header"
        ));
    }
    Ok(names)
}
