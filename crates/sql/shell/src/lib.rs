//! The SQL shell, `ottla sql`. It runs `standard` SQL in a session, as psql does, and ksqlDB's
//! language through the REST API. It also takes the flags of ksqlDB's CLI.

mod access;
mod arguments;
mod editor;
mod entities;
mod error;
mod grid;
mod output;
mod relations;
mod rows;
mod session;
mod standard;

use std::io::{IsTerminal, Read};
use std::process::ExitCode;

pub use arguments::Arguments;
use arguments::Dialect;
use env::{Env, OsOptions};
use error::Error;
use session::Session;

/// The name of ksqlDB's CLI, under which the shell also runs.
pub const TOOL_NAME: &str = "ksql";

/// Runs the shell as the tool `ksql`.
pub fn run_tool(words: &[String]) -> ExitCode {
    let words = [TOOL_NAME].into_iter().chain(words.iter().map(String::as_str));
    let mut arguments = <Arguments as clap::Parser>::parse_from(words);
    arguments.dialect.get_or_insert(Dialect::Ksql);
    run(&arguments)
}

/// Runs the shell. A script stops at its first error, with exit status 1.
pub fn run(arguments: &Arguments) -> ExitCode {
    match run_session(arguments) {
        Ok(()) | Err(Error::OutputClosed) => ExitCode::SUCCESS,
        Err(error) => {
            error.report();
            ExitCode::FAILURE
        }
    }
}

fn run_session(arguments: &Arguments) -> Result<(), Error> {
    let env = Env::os(&OsOptions::default()).map_err(|error| Error::Usage(error.to_string()))?;
    let mut session = Session::new(&env, arguments)?;
    if let Some(text) = &arguments.execute {
        session.groups_writes = true;
        session.run_script(text)?;
    } else if let Some(path) = &arguments.file {
        session.run_file(path)?;
    } else if std::io::stdin().is_terminal() {
        editor::run(&mut session)?;
    } else {
        let mut bytes = Vec::new();
        std::io::stdin()
            .read_to_end(&mut bytes)
            .map_err(|error| Error::file("standard input", &error))?;
        session.run_script(&session::decode(bytes, "standard input")?)?;
    }
    if session.standard.is_in_block() {
        let message = "the input ends in a transaction block, which is rolled back; add COMMIT";
        return Err(Error::Usage(message.to_owned()));
    }
    Ok(())
}
