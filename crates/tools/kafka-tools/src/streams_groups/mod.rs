//! `kafka-streams-groups`: lists, describes and deletes groups of Kafka Streams, and resets their
//! offsets.

mod delete;
mod describe;
pub(crate) mod internal_topics;
mod options;
mod reset;
mod topology;

use env::Env;

use crate::error::Error;
use crate::group_tool::{Context, Kind};
use crate::options::Given;
use crate::terminal::Terminal;

pub(crate) use options::OPTIONS;

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = options::check(given)?;
    let mut context = Context::open(env, Kind::Streams, given, terminal).await?;
    let result = match action {
        "list" => context.list().await,
        "describe" if given.has("topology") => Box::pin(topology::run(&mut context)).await,
        "describe" => Box::pin(describe::run(&mut context)).await,
        "delete" => Box::pin(delete::groups(&mut context)).await,
        "delete-offsets" => delete::offsets(&mut context).await,
        _ => Box::pin(reset::run(&mut context)).await,
    };
    let reason = match result {
        Err(Error::Client(error)) => crate::exception::shown(&error),
        Err(Error::Refused(reason)) => reason,
        other => return other,
    };
    terminal.print(format!("\nError: Executing streams group command failed due to {reason}"))?;
    terminal.print_error(reason);
    Err(Error::AlreadyReported)
}
