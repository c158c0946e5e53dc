//! Reads commands from the user at the terminal.

use std::io::{BufRead as _, Read as _};

use super::commands::{Person, Shell, Step};
use crate::error::Error;
use crate::terminal::Terminal;

/// The width of a terminal that does not report one.
const WIDTH: usize = 80;
/// The maximum length of a line in bytes.
const LINE_MAX: u64 = 64 << 10;
/// The maximum number of remembered lines.
const HISTORY_MAX: usize = 1000;

/// Reads commands until the input ends.
///
/// # Errors
/// The terminal is closed.
pub(super) fn run(shell: &mut Shell, terminal: &mut Terminal) -> Result<(), Error> {
    terminal.print("[ Kafka Metadata Shell ]")?;
    let width = std::env::var("COLUMNS").ok().and_then(|width| width.parse().ok());
    let width = width.unwrap_or(WIDTH);
    let mut history: Vec<String> = Vec::new();
    loop {
        write!(terminal.out(), ">> ")?;
        terminal.flush()?;
        let mut line = String::new();
        if std::io::stdin().lock().take(LINE_MAX).read_line(&mut line)? == 0 {
            terminal.print("")?;
            return Ok(());
        }
        let line = line.trim();
        if line.is_empty() {
            continue;
        }
        if history.len() >= HISTORY_MAX {
            history.remove(0);
        }
        history.push(line.to_owned());
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        if shell.run(&words, Some(&Person { history: &history, width }), terminal)? == Step::Exit {
            return Ok(());
        }
    }
}
