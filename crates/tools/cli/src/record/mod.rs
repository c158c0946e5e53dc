//! `ottla record`.

pub(super) mod begin;
mod file;
mod find;
mod json;
mod key;
mod last;
mod lost;
pub(super) mod read;
pub(super) mod schemas;
mod warnings;
pub(super) mod write;

use clap::Subcommand;
use kafka_tools::error::Error;

use super::Context;

/// The commands for records.
#[derive(Debug, Subcommand)]
pub enum RecordCommand {
    /// Prints the records of a topic. With --follow, keeps waiting for new ones.
    ///
    /// Example: ottla record read orders --from 10m --follow
    Read(read::ReadArguments),
    /// Produces records to a topic: one per value or file, or one per line of standard input.
    ///
    /// Example: ottla record write orders --key anna apples
    Write(write::WriteArguments),
}

pub(super) async fn run(command: RecordCommand, context: &mut Context<'_>) -> Result<(), Error> {
    match command {
        RecordCommand::Read(arguments) => read::run(arguments, context).await,
        RecordCommand::Write(arguments) => write::run(arguments, context).await,
    }
}
