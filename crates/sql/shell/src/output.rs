//! Writes lines and tables to standard output, and to the file of SPOOL.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use env::{Env, OpenOptions};

use crate::Error;
use crate::arguments::OutputFormat;

const COLUMN_WIDTH_MIN: usize = 5;
/// Without a terminal a longer value widens its own line, and nothing is wrapped or cut.
const COLUMN_WIDTH_PIPED: usize = 20;

pub(crate) struct Output {
    pub(crate) format: OutputFormat,
    /// `SET CLI WRAP`: whether a long value continues on the next line instead of being cut.
    pub(crate) wraps: bool,
    /// `SET CLI COLUMN-WIDTH`; 0 divides the terminal among the columns.
    pub(crate) column_width: usize,
    env: Env,
    spool: Option<(PathBuf, env::File, u64)>,
}

impl Output {
    pub(crate) fn new(env: &Env, format: OutputFormat) -> Self {
        Output { format, wraps: true, column_width: 0, env: env.clone(), spool: None }
    }

    /// Copies all further output to a file, or stops that.
    pub(crate) fn spool(&mut self, path: Option<PathBuf>) -> Result<(), Error> {
        self.spool = None;
        if let Some(path) = path {
            let file = self
                .env
                .files()
                .open(&path, OpenOptions::truncate())
                .map_err(|error| Error::file(path.display(), &error))?;
            self.spool = Some((path, file, 0));
        }
        Ok(())
    }

    /// Writes text that ends with a line break, and is safe for a terminal.
    pub(crate) fn write(&mut self, text: &str) -> Result<(), Error> {
        if let Some((path, file, length)) = &mut self.spool {
            file.write_all_at(text.as_bytes(), *length)
                .map_err(|error| Error::file(path.display(), &error))?;
            *length += text.len() as u64;
        }
        std::io::stdout().write_all(text.as_bytes()).map_err(|error| match error.kind() {
            std::io::ErrorKind::BrokenPipe => Error::OutputClosed,
            _ => Error::file("standard output", &error),
        })
    }

    /// Writes any text.
    pub(crate) fn lines(&mut self, text: &str) -> Result<(), Error> {
        self.write(&text.lines().map(|line| printable(line) + "\n").collect::<String>())
    }

    /// Returns the layout of a query's rows, whose values are not known yet.
    pub(crate) fn grid(&self, columns: usize) -> Grid {
        let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok();
        let terminal = size.filter(|size| size.ws_col > 0 && std::io::stdout().is_terminal());
        let share =
            terminal.map(|size| (usize::from(size.ws_col - 1) / columns.max(1)).saturating_sub(1));
        let width = Some(self.column_width).filter(|width| *width > 0).or(share);
        let overflow = width
            .map_or(Overflow::Widen, |_| if self.wraps { Overflow::Wrap } else { Overflow::Cut });
        Grid { columns, width: width.unwrap_or(COLUMN_WIDTH_PIPED).max(COLUMN_WIDTH_MIN), overflow }
    }
}

/// Rows in columns of equal width, as ksqlDB's CLI shows them.
pub(crate) struct Grid {
    columns: usize,
    width: usize,
    overflow: Overflow,
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Cut,
    Widen,
}

impl Grid {
    pub(crate) fn header(&self, names: &[String]) -> String {
        let rule = format!("+{}", "-".repeat(self.width)).repeat(self.columns) + "+\n";
        format!("{rule}{}{rule}", self.row(names))
    }

    pub(crate) fn row(&self, cells: &[String]) -> String {
        let cells: Vec<Vec<String>> =
            cells.iter().map(|cell| self.pieces(&printable(cell))).collect();
        let mut text = String::new();
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            for cell in &cells {
                text += &format!("|{:1$}", cell.get(line).map_or("", String::as_str), self.width);
            }
            text += "|\n";
        }
        text
    }

    fn pieces(&self, cell: &str) -> Vec<String> {
        let characters: Vec<char> = cell.chars().collect();
        match self.overflow {
            Overflow::Wrap if characters.len() > self.width => {
                characters.chunks(self.width).map(String::from_iter).collect()
            }
            Overflow::Cut if characters.len() > self.width => {
                vec![String::from_iter(&characters[..self.width - 3]) + "..."]
            }
            _ => vec![cell.to_owned()],
        }
    }
}

/// Returns a table whose columns are as wide as their values.
pub(crate) fn table(header: &[&str], rows: &[Vec<String>]) -> String {
    let header: Vec<String> = header.iter().map(|name| (*name).to_owned()).collect();
    let all: Vec<Vec<String>> = [&header]
        .into_iter()
        .chain(rows)
        .map(|row| row.iter().map(|cell| printable(cell)).collect())
        .collect();
    let width = |column: usize| {
        all.iter()
            .filter_map(|row| row.get(column))
            .map(|cell| cell.chars().count())
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..header.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.chars().count()));
        format!(" {}\n", cells.collect::<Vec<_>>().join(" | ").trim_end())
    };
    let rule =
        "-".repeat(widths.iter().map(|width| width + 3).sum::<usize>().saturating_sub(1)) + "\n";
    format!("\n{}{rule}{}{rule}", line(&all[0]), all[1..].iter().map(line).collect::<String>())
}

/// Escapes the characters that a terminal would take for a command.
pub(crate) fn printable(text: &str) -> String {
    let escaped = |next: char| {
        if next.is_control() { next.escape_default().to_string() } else { next.into() }
    };
    if text.contains(char::is_control) {
        text.chars().map(escaped).collect()
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_wrap_or_are_cut_and_control_characters_are_escaped() {
        let cells = ["abcdefgh".to_owned(), "é\n".to_owned()];
        let row = |overflow| Grid { columns: 2, width: 5, overflow }.row(&cells);
        assert_eq!(row(Overflow::Wrap), "|abcde|é\\n  |\n|fgh  |     |\n");
        assert_eq!(row(Overflow::Cut), "|ab...|é\\n  |\n");
        assert_eq!(row(Overflow::Widen), "|abcdefgh|é\\n  |\n");
    }
}
