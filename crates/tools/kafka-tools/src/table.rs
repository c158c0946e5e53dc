//! Tables of text.

use crate::error::Error;
use crate::terminal::Terminal;

/// Prints a table with tabs between the columns. Each column is as wide as its widest cell.
///
/// # Errors
/// The output is closed.
pub(crate) fn tabbed(
    terminal: &mut Terminal,
    header: &[&str],
    rows: &[Vec<String>],
) -> Result<(), Error> {
    let width = |at: usize| {
        let cells = rows.iter().filter_map(|row| row.get(at)).map(|cell| cell.chars().count());
        cells.chain([header[at].len()]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..header.len()).map(width).collect();
    let line = |cells: &mut dyn Iterator<Item = &str>| -> String {
        cells.zip(&widths).map(|(cell, width)| pad(cell, *width) + "\t").collect()
    };
    terminal.print(line(&mut header.iter().copied()))?;
    for row in rows {
        terminal.print(line(&mut row.iter().map(String::as_str)))?;
    }
    Ok(())
}

/// Returns a line of cells with given widths, each followed by a space, like Java's `%-Ns %-Ns
/// ...`.
pub(crate) fn padded<'a>(cells: impl IntoIterator<Item = (&'a str, usize)>) -> String {
    let cells = cells.into_iter().map(|(cell, width)| pad(cell, width));
    cells.collect::<Vec<_>>().join(" ")
}

/// `format!` panics at a width above 65,535, which the partitions of one consumer can need.
fn pad(cell: &str, width: usize) -> String {
    format!("{cell}{}", " ".repeat(width.saturating_sub(cell.chars().count())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_can_have_any_width() {
        assert_eq!(padded([("é", 2), ("long", 1)]), "é  long");
        assert_eq!(padded([("a", 70_000)]).len(), 70_000);
    }
}
