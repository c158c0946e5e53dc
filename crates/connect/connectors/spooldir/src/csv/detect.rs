//! Finds from the start of a file what the settings leave open: separator, escape and title lines.

use super::CsvDialect;
use super::rows::{Row, RowError, Rows, Syntax};

/// The separators that are tried, the most likely first.
const SEPARATORS: [u8; 4] = *b",;\t|";
const SAMPLE_ROWS: usize = 50;

/// The start of a file, read with one separator.
struct Reading {
    syntax: Syntax,
    titles: u64,
    /// The number of fields in the header or first row.
    width: usize,
    /// How many rows have that number, and how many another.
    fitting: usize,
    others: usize,
}

/// Returns the syntax, and the number of lines above the header.
pub(super) fn detect(
    sample: &[u8],
    dialect: &CsvDialect,
    declared: Option<u8>,
) -> Result<(Syntax, u64), String> {
    let given = dialect.separator.or(declared).map(|separator| vec![separator]);
    let separators = given.unwrap_or_else(|| SEPARATORS.to_vec());
    let readings: Vec<_> = separators.iter().map(|it| Reading::new(sample, *it, dialect)).collect();
    let mut clean = readings.iter().filter(|reading| reading.width > 1 && reading.others == 0);
    let first = clean.next();
    // `1,5;2,5` has three fields, or two with decimal commas.
    if first.is_some_and(|first| first.syntax.separator == b',')
        && clean.any(|other| other.syntax.separator == b';')
    {
        return Err("line 1: the separator may be a comma or a semicolon; set csv.separator.char"
            .to_owned());
    }
    let tables = readings.iter().rev().filter(|reading| reading.width > 1);
    let best = first.or_else(|| tables.max_by_key(|reading| reading.fitting));
    // If only the rows have a separator, reading with it reports the line that does not fit.
    let titled = || readings.iter().find(|reading| reading.others > 0 && reading.fitting == 1);
    let best = best.or_else(titled).unwrap_or(&readings[0]);
    Ok((best.syntax, best.titles))
}

impl Reading {
    fn new(sample: &[u8], separator: u8, dialect: &CsvDialect) -> Self {
        let mut syntax = Syntax { separator, quote: dialect.quote, escape: dialect.escape };
        let (mut rows, mut error) = first_rows(sample, syntax);
        // The original's default escape is a backslash; RFC 4180 has none. The file decides.
        if matches!(error, Some(RowError::Backslash(_))) && !dialect.is_rfc_4180 {
            syntax.escape = Some(b'\\');
            (rows, error) = first_rows(sample, syntax);
        }
        let header = if dialect.has_header && dialect.skip.is_none() { header(&rows) } else { 0 };
        let titles = rows.get(header).map_or(0, |row| row.line - 1);
        let table: Vec<_> = rows.iter().skip(header).filter(|row| !row.is_blank()).collect();
        let width = table.first().map_or(0, |row| row.len());
        let fitting = table.iter().filter(|row| row.len() == width).count();
        let is_broken = error.is_some_and(|error| !matches!(error, RowError::Unclosed(_)));
        let others = table.len() - fitting + usize::from(is_broken);
        Reading { syntax, titles, width, fitting, others }
    }
}

/// Returns the first rows, and the first error in the whole sample.
fn first_rows(sample: &[u8], syntax: Syntax) -> (Vec<Row>, Option<RowError>) {
    let (mut reader, mut row, mut rows) = (Rows::new(sample, syntax), Row::default(), Vec::new());
    loop {
        match reader.read(&mut row) {
            Ok(true) if rows.len() < SAMPLE_ROWS => rows.push(row.clone()),
            Ok(true) => {}
            other => return (rows, other.err()),
        }
    }
}

/// Finds the header below titles, which have one text at most. A title must be set apart by an empty
/// row, or be padded to the table's width as spreadsheets do; else it may be a header of one column.
fn header(rows: &[Row]) -> usize {
    let Some(at) = rows.iter().position(|row| row.filled() > 1) else { return 0 };
    let is_apart = at > 0 && rows[at - 1].is_blank();
    let is_padded = rows[..at].iter().all(|row| row.len() == rows[at].len());
    if is_apart || is_padded { at } else { 0 }
}
