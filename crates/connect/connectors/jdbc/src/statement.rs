//! The columns and the cells of a statement that writes rows.

use connector::{Distortion, Errors, Value};
use connector_io::Error as RemoteError;

use crate::cell::{Cell, replaces_infinity};
use crate::change::Shape;
use crate::database::Operation;
use crate::settings::Config;
use crate::table::ExistingColumn;

/// The values of one statement take about as many bytes at most, unless one row has more.
const STATEMENT_BYTES_MAX: usize = 3 << 20;

/// Returns the positions of a statement's columns, and [`Rows::kept`](crate::database::Rows::kept).
pub(crate) fn written_columns(
    verb: Operation,
    columns: &[&ExistingColumn],
    keys: usize,
    unchanged: &[usize],
) -> (Vec<usize>, usize) {
    let written = (0..columns.len()).filter(|at| *at < keys || !columns[*at].is_generated);
    let (kept, mut order) = written.partition::<Vec<usize>, _>(|at| {
        *at >= keys && (columns[*at].is_identity || unchanged.contains(at))
    });
    if verb == Operation::Update {
        return (order, 0);
    }
    order.extend(&kept);
    (order, kept.len())
}

/// Converts a row. A value that its column would change rejects it, unless the config accepts that.
pub(crate) fn cells(
    config: &Config,
    errors: &dyn Errors,
    shape: &Shape,
    order: &[usize],
    columns: &[&ExistingColumn],
    row: &[Value],
) -> Result<Vec<Cell>, RemoteError> {
    let cells = order.iter().zip(columns).map(|(at, column)| {
        let (value, field) = (&row[*at], &shape.columns[*at]);
        let cell = Cell::of(value, &field.schema, &column.class, config)
            .map(|cell| column.precision.fit(cell))
            .map_err(|reason| {
                RemoteError::Rejected(format!("field {} has {reason}", field.name))
            })?;
        let (distortion, change) = if column.precision.loses_digits(value, &field.schema, &cell) {
            (
                Distortion::Rounding,
                "round the value; use a wider type, or round it with a transform",
            )
        } else if replaces_infinity(&cell, value, &field.schema) {
            (Distortion::DateRange, "store the nearest date in place of infinity")
        } else {
            return Ok(cell);
        };
        let name = &column.name;
        let type_name = column.full_type_name.as_ref().unwrap_or(&column.type_name);
        let cause = format!("column {name} {type_name} of table {} would {change}", shape.table);
        match errors.distort(distortion, &format!("{}:{name}", shape.table), &cause) {
            Ok(()) => Ok(cell),
            Err(stop) => Err(RemoteError::Rejected(stop.to_string())),
        }
    });
    let mut all = Vec::with_capacity(order.len());
    for cell in cells {
        all.push(cell?);
    }
    Ok(all)
}

/// How many rows fit into the next statement.
pub(crate) fn statement_rows(config: &Config, rows: &[Vec<Cell>]) -> usize {
    let mut bytes = 0;
    let fits = |row: &&Vec<Cell>| {
        bytes += row.iter().map(Cell::size).sum::<usize>();
        bytes <= STATEMENT_BYTES_MAX
    };
    rows.iter().take(config.batch).take_while(fits).count().max(1)
}
