//! `kafka-metadata-shell`: shows the cluster's metadata as a tree of files. It reads a snapshot, a
//! segment of the metadata log, or a log directory.

mod commands;
mod glob;
mod interactive;
mod load;
mod nodes;
mod tree;

use env::Env;

use crate::arguments::{Arguments, Takes, optional, required};
use crate::error::Error;
use crate::options::{Given, Refusal};
use crate::terminal::Terminal;
use commands::{Shell, Step};
pub use load::load as load_metadata;

pub(crate) const OPTIONS: Arguments = Arguments {
    name: "kafka-metadata-shell",
    about: "Shows the cluster's metadata as a tree of files. Example: kafka-metadata-shell --snapshot /var/lib/kafka/data/__cluster_metadata-0 ls /image/topics/byName",
    arguments: &[
        required(
            &["--snapshot", "-s"],
            Takes::Text,
            "A snapshot, a metadata log segment, or a log directory (the node may be running).",
        ),
        optional(
            &["command"],
            Takes::Texts,
            "The command to run: cat, find, ls or tree, with paths. Without it, the shell is \
             interactive.",
        ),
    ],
    commands: &[],
    example: "kafka-metadata-shell --snapshot data/__cluster_metadata-0/00000000000000000000.log ls /",
    help_fails: true,
    refusal: Refusal::WithHelp,
    empty_asks_for_help: false,
};

/// Runs the tool.
///
/// # Errors
/// The metadata cannot be read.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let path = given.one("snapshot")?.unwrap_or_default();
    let image = load::load(env.files(), path).map_err(|error| match error {
        Error::Io(_) => error,
        other => Error::Refused(format!("Unexpected error: {other}")),
    })?;
    let mut shell = Shell::new(nodes::root(&image));
    let words = given.all("command");
    if words.is_empty() {
        return interactive::run(&mut shell, terminal);
    }
    match shell.run(words, None, terminal)? {
        Step::Next | Step::Exit => Ok(()),
    }
}
