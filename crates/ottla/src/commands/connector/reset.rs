//! `ottla connector reset-offsets`.

use connect_client::{ConnectorStatus, State, connector_path};
use env::Env;
use serde_json::Value;
use web::Method;

use super::moving::Side;
use super::{Worker, array};

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NotReset(String);

/// The options of `ottla connector reset-offsets`.
#[derive(Debug, clap::Args)]
pub(crate) struct ResetArguments {
    name: String,
    /// Only moves a sink past records that were deleted before it had read them.
    #[arg(long)]
    skip_deleted: bool,
    /// Resets the offsets. Without it, the command only shows them.
    #[arg(long)]
    execute: bool,
}

/// Resets the offsets of a connector, which may have been deleted. Returns what to print.
pub(super) async fn run(worker: &Worker, arguments: &ResetArguments) -> Result<String, NotReset> {
    let &ResetArguments { ref name, skip_deleted, execute } = arguments;
    let path = connector_path(name, "/status");
    let status = worker.request(Method::GET, &path, None).await.and_then(|it| it.parse());
    let state = match status {
        Ok(ConnectorStatus { kind, .. }) if skip_deleted && kind != "sink" => {
            return Err(NotReset(format!("--skip-deleted is for sinks, and {name} is a {kind}")));
        }
        Ok(ConnectorStatus { connector, .. }) => Some(connector.state),
        Err(error) if error.status() == Some(404) && !skip_deleted => None,
        Err(error) => return Err(NotReset(worker.explain(&error, &path))),
    };
    let offsets = connector_path(name, "/offsets");
    let Some(state) = state else {
        if !execute {
            return Ok(format!(
                "connector {name} does not exist; --execute removes any offsets that it has left\n"
            ));
        }
        worker.change(Method::DELETE, offsets).await.map_err(NotReset)?;
        return Ok(format!("removed the offsets of deleted connector {name}\n"));
    };
    if !execute {
        let stored: Value = worker.get(&offsets).await.map_err(NotReset)?;
        let effect = if skip_deleted {
            "move those of these offsets that are below their log start to that start"
        } else {
            "lose these offsets, and start over"
        };
        let mut text = format!("connector {name} would {effect}:\n");
        for it in array(&stored["offsets"]) {
            text.push_str(&format!("  {} {}\n", it["partition"], it["offset"]));
        }
        return Ok(text + "run again with --execute to reset them\n");
    }
    let (env, side) = (&worker.env, Side::new(worker, name));
    side.insist(env, Method::PUT, "/stop", None).await.map_err(NotReset)?;
    let mut reset = side.until_stopped(env).await.map_err(NotReset);
    if reset.is_ok() && skip_deleted {
        reset = set_again(&side, env).await;
    } else if reset.is_ok() {
        reset =
            side.insist(env, Method::DELETE, "/offsets", None).await.map(drop).map_err(NotReset);
    }
    reset.map_err(|error| NotReset(format!("{error}; connector {name} is stopped")))?;
    if state != State::Stopped {
        let action = if state == State::Paused { "/pause" } else { "/resume" };
        side.insist(env, Method::PUT, action, None).await.map_err(NotReset)?;
    }
    if skip_deleted {
        return Ok(format!("connector {name} continues after the deleted records\n"));
    }
    Ok(format!("reset the offsets of connector {name}\n"))
}

/// Sets the offsets that a stopped sink has. The worker raises each to its partition's log start.
async fn set_again(side: &Side<'_>, env: &Env) -> Result<(), NotReset> {
    let stored = side.insist(env, Method::GET, "/offsets", None).await.map_err(NotReset)?;
    if array(&stored["offsets"]).is_empty() {
        return Ok(());
    }
    side.insist(env, Method::PATCH, "/offsets", Some(&stored)).await.map(drop).map_err(NotReset)
}
