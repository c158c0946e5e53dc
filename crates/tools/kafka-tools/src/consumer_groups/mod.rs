//! `kafka-consumer-groups`: lists, describes and deletes consumer groups, and resets their offsets.

mod delete;
mod describe;
mod description;
mod list;
mod options;
mod reset;

use env::Env;

use crate::error::Error;
use crate::group_tool::{Context, Kind};
use crate::options::Given;
use crate::terminal::Terminal;

pub(crate) use options::OPTIONS;

/// Runs the tool. It prints errors of the cluster and still ends with success, like Apache Kafka's
/// tool.
///
/// # Errors
/// The options are invalid.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = options::check(given, terminal)?;
    if action == "validate-regex" {
        return list::validate_regex(given, terminal);
    }
    let mut context = Context::open(env, Kind::Consumer, given, terminal).await?;
    let result = match action {
        "list" => list::run(&mut context).await,
        "describe" => Box::pin(describe::run(&mut context)).await,
        "delete" => delete::groups(&mut context).await,
        "delete-offsets" => delete::offsets(&mut context).await,
        _ => Box::pin(reset::run(&mut context)).await,
    };
    match result {
        Ok(()) | Err(Error::AlreadyReported) => Ok(()),
        Err(error @ (Error::Usage(_) | Error::Io(_))) => Err(error),
        Err(error) => {
            terminal.print(format!(
                "\nError: Executing consumer group command failed due to {error}"
            ))?;
            terminal.print_error(error.to_string());
            Ok(())
        }
    }
}
