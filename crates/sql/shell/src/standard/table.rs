//! psql's aligned format.
//!
//! Rows are held back until the result ends, so that the columns fit them all. Those of a subscription
//! or of a very large result are released earlier, and a longer value then widens only its own line.

use unicode_width::UnicodeWidthStr as _;

const HELD_BYTES_MAX: usize = 64 << 20;
const TAB_WIDTH: usize = 8;

struct Column {
    name: String,
    is_number: bool,
    width: usize,
}

/// Its methods return the text to write.
pub(crate) struct Table {
    columns: Vec<Column>,
    /// `None` once the header is written.
    held: Option<Vec<Vec<String>>>,
    held_bytes: usize,
    count: u64,
}

impl Table {
    /// Each column has a name, and whether it is aligned to the right.
    pub(crate) fn new(columns: impl Iterator<Item = (String, bool)>) -> Self {
        let columns = columns.map(|(name, is_number)| {
            let name = escaped(&name);
            Column { width: width(&name), name, is_number }
        });
        Self { columns: columns.collect(), held: Some(Vec::new()), held_bytes: 0, count: 0 }
    }

    pub(crate) fn add(&mut self, values: impl Iterator<Item = String>) -> String {
        let cells: Vec<String> = values.map(|value| escaped(&value)).collect();
        self.count += 1;
        let Some(held) = &mut self.held else { return self.lines(&cells, false) };
        for (column, cell) in self.columns.iter_mut().zip(&cells) {
            column.width = column.width.max(width(cell));
            self.held_bytes += size_of::<String>() + cell.len();
        }
        self.held_bytes += size_of::<Vec<String>>();
        held.push(cells);
        if self.held_bytes > HELD_BYTES_MAX { self.release() } else { String::new() }
    }

    /// Returns the header and the rows that were held back. More rows may follow.
    pub(crate) fn release(&mut self) -> String {
        let Some(held) = self.held.take() else { return String::new() };
        let names = Vec::from_iter(self.columns.iter().map(|it| it.name.clone()));
        let rules = Vec::from_iter(self.columns.iter().map(|it| "-".repeat(it.width)));
        let mut text = format!("{}-{}-\n", self.lines(&names, true), rules.join("-+-"));
        text.extend(held.iter().map(|cells| self.lines(cells, false)));
        text
    }

    pub(crate) fn end(mut self) -> String {
        let noun = if self.count == 1 { "row" } else { "rows" };
        format!("{}({} {noun})\n\n", self.release(), self.count)
    }

    /// A plus sign marks a value that continues on the next line.
    fn lines(&self, cells: &[String], is_header: bool) -> String {
        let mut rests = Vec::from_iter(cells.iter().map(|cell| cell.split('\n').peekable()));
        let mut text = String::new();
        while rests.iter_mut().any(|rest| rest.peek().is_some()) {
            for (index, (column, rest)) in self.columns.iter().zip(&mut rests).enumerate() {
                let part = rest.next();
                let continues = rest.peek().is_some();
                let gap = column.width.saturating_sub(part.unwrap_or_default().width());
                let before = match part {
                    _ if is_header => gap / 2,
                    Some(_) if column.is_number => gap,
                    _ => 0,
                };
                text += if index == 0 { " " } else { "| " };
                text += &" ".repeat(before);
                text += part.unwrap_or_default();
                if is_header || continues || index + 1 < self.columns.len() {
                    text += &" ".repeat(gap - before);
                    text.push(if continues { '+' } else { ' ' });
                }
            }
            text.push('\n');
        }
        text
    }
}

fn width(cell: &str) -> usize {
    cell.split('\n').map(|line| line.width()).max().unwrap_or(0)
}

/// Leaves no control character but line breaks, so that a value cannot command the terminal.
fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    // The width of the current line up to this offset is a multiple of a tab's.
    let mut aligned = 0;
    for next in value.chars() {
        match next {
            '\n' => {
                text.push(next);
                aligned = text.len();
            }
            '\t' => {
                text += &" ".repeat(TAB_WIDTH - text[aligned..].width() % TAB_WIDTH);
                aligned = text.len();
            }
            '\r' => text += "\\r",
            _ if next.is_ascii_control() => text += &format!("\\x{:02X}", u32::from(next)),
            _ if next.is_control() => text += &format!("\\u{:04X}", u32::from(next)),
            _ => text.push(next),
        }
    }
    text
}
