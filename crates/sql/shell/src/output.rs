//! Writes lines and tables to standard output, and to the file of SPOOL.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use env::{Env, OpenOptions};

use crate::Error;
use crate::arguments::OutputFormat;
use crate::grid::{Grid, GridOptions};

pub(crate) struct Output {
    pub(crate) format: OutputFormat,
    /// `SET CLI WRAP`: whether a long value continues on the next line instead of being cut.
    pub(crate) wraps: bool,
    /// `SET CLI COLUMN-WIDTH`; 0 fits the columns to their values.
    pub(crate) column_width: usize,
    /// Set while the shell runs a statement of its own.
    pub(crate) is_muted: bool,
    grid: Option<Grid>,
    env: Env,
    spool: Option<(PathBuf, env::File, u64)>,
}

impl Output {
    pub(crate) fn new(env: &Env, format: OutputFormat) -> Self {
        Output {
            format,
            wraps: true,
            column_width: 0,
            is_muted: false,
            grid: None,
            env: env.clone(),
            spool: None,
        }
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
        if self.is_muted {
            return Ok(());
        }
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

    /// Starts the table of a query's rows.
    pub(crate) fn begin_table(&mut self, names: &[String]) -> Result<(), Error> {
        let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok();
        let terminal = size.filter(|size| size.ws_col > 0 && std::io::stdout().is_terminal());
        let options = GridOptions {
            terminal_width: terminal.map(|size| usize::from(size.ws_col)),
            column_width: Some(self.column_width).filter(|width| *width > 0),
            wraps: self.wraps,
        };
        let text = self.grid.insert(Grid::new(names, options)).begin();
        self.write(&text)
    }

    pub(crate) fn add_row(&mut self, cells: &[String]) -> Result<(), Error> {
        let text = self.grid.as_mut().map(|grid| grid.add(cells));
        self.write(&text.unwrap_or_default())
    }

    /// Whether the table waits for more rows, to fit its columns to them.
    pub(crate) fn is_holding_rows(&self) -> bool {
        self.grid.as_ref().is_some_and(Grid::is_holding)
    }

    pub(crate) fn release_rows(&mut self) -> Result<(), Error> {
        let text = self.grid.as_mut().map(Grid::release);
        self.write(&text.unwrap_or_default())
    }

    /// Writes the rest of the table, if one has begun.
    pub(crate) fn end_table(&mut self) -> Result<(), Error> {
        let text = self.grid.take().map(Grid::end);
        self.write(&text.unwrap_or_default())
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
