//! `kafka-share-groups`: lists, describes and deletes share groups, and resets their start offsets.

mod delete;
mod describe;
mod options;
mod reset;

use env::Env;

use crate::error::Error;
use crate::group_tool::{Context, Kind};
use crate::options::Given;
use crate::terminal::Terminal;

pub(crate) use options::OPTIONS;

/// Runs the tool. It prints most errors of the cluster and still ends with success, like Apache
/// Kafka's tool.
///
/// # Errors
/// The options are invalid, or offsets are reset for a group with members.
pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = options::check(given)?;
    let mut context = Context::open(env, Kind::Share, given, terminal).await?;
    let result = match action {
        "list" => context.list().await,
        "describe" => describe::run(&mut context).await,
        "delete" => delete::groups(&mut context).await,
        "delete-offsets" => delete::offsets(&mut context).await,
        _ => {
            reset::check(&mut context).await?;
            Box::pin(reset::run(&mut context)).await
        }
    };
    match result {
        Ok(()) | Err(Error::AlreadyReported) => Ok(()),
        Err(error @ (Error::Usage(_) | Error::Io(_))) => Err(error),
        Err(error) => {
            let reason = match &error {
                Error::Client(error) if action == "reset-offsets" => {
                    crate::exception::message(error)
                }
                other => other.to_string(),
            };
            terminal
                .print(format!("\nError: Executing share group command failed due to {reason}"))?;
            terminal.print_error(error.to_string());
            Ok(())
        }
    }
}
