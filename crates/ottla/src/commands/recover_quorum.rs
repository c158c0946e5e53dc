//! `ottla recover-quorum`: brings a cluster back after a majority of its voters is lost.

use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;
use config::ServerConfig;
use env::Files;
use node::{StartError, settings};
use quorum_node::recovery;

use crate::launch::start::{self, StartArguments};

/// Recovers the metadata quorum from this node after a majority of the voters' disks is lost.
///
/// Run it on one stopped node that still has its data, then start that node. Metadata changes that
/// only the lost voters had are given up, so do not use it while their disks may come back. Without
/// --execute it only shows how far this node's metadata goes.
///
/// Example: ottla recover-quorum --execute
#[derive(Debug, Args)]
pub struct RecoverArguments {
    /// The server.properties of the node, if it is started with one.
    pub file: Option<PathBuf>,
    /// Overrides a property, as for `ottla start`.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    pub overrides: Vec<String>,
    /// Recovers the quorum at the next start of this node.
    #[arg(long)]
    pub execute: bool,
}

/// Runs the command.
///
/// # Errors
/// The node runs, is no controller, or has no metadata.
pub fn run(arguments: &RecoverArguments) -> Result<(), StartError> {
    let start = StartArguments {
        file: arguments.file.clone(),
        overrides: arguments.overrides.clone(),
        ..StartArguments::default()
    };
    let config = ServerConfig::new(start::begin(&start)?.settings)?;
    let (files, dir, node_id) = (Files::os(), settings::metadata_dir(&config), config.node.node_id);
    if !config.node.process_roles.controller {
        let reason = format!("node {node_id} is not a controller; run the command on a controller");
        return Err(StartError::Unsupported(reason));
    }
    let end = recovery::log_end(&files, &dir)?;
    let mut text = format!(
        "The metadata log of node {node_id} ends at epoch {}, offset {}.\n",
        end.epoch, end.offset
    );
    if arguments.execute {
        let _lock = files.lock(dir.join(".lock")).map_err(|error| {
            StartError::Unsupported(format!(
                "stop node {node_id} before you recover from it: {error}"
            ))
        })?;
        recovery::request(&files, &dir)?;
        text += "Start this node now: it recovers the quorum, unless it finds a leader. Then start \
                 the replacement nodes with empty directories.\n";
    } else {
        text += "If several nodes have survived, choose the highest epoch, then the highest offset. Nothing has \
                 changed; --execute recovers the quorum from this node.\n";
    }
    // A closed stdout does not undo it.
    _ = std::io::stdout().write_all(text.as_bytes());
    Ok(())
}
