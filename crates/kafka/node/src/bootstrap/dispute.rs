//! Stops a single node when it turns out to sit at the address of another cluster's controller.
//!
//! The node may have formed its cluster while all members of the real one were down. Clients of the
//! real cluster would then write to this one.

use std::path::PathBuf;
use std::time::Duration;

use config::ServerConfig;
use env::{Env, Executor};
use quorum_node::Handle;

use super::{can_be_joined, listener};
use crate::error::StartError;
use crate::progress::Progress;
use crate::settings;

/// While this file exists, a start listens for the other cluster before it serves clients.
const DISPUTED_FILE: &str = ".ottla_disputed";
const LOG_INTERVAL: Duration = Duration::from_secs(60);

fn marker(config: &ServerConfig) -> PathBuf {
    settings::metadata_dir(config).join(DISPUTED_FILE)
}

/// Returns when the node must stop.
pub(crate) async fn watch(env: &Env, config: &ServerConfig, quorum: &Handle) -> StartError {
    let mut callers = quorum.foreign_caller();
    callers.mark_changed();
    let mut log_at = env.now();
    // The handle has the sender, so this does not end.
    while callers.changed().await.is_ok() {
        let Some(caller) = callers.borrow_and_update().clone() else { continue };
        // A broker with a wrong cluster id must not stop a controller that a file has configured.
        let is_claimed = caller.is_voter || can_be_joined(config);
        let status = *quorum.status().borrow();
        if is_claimed && status.is_leader && status.voters == 1 {
            let (files, path) = (env.files().clone(), marker(config));
            if let Err(error) = env.blocking(move || files.write_atomically(path, b"")).await {
                tracing::warn!("cannot write {DISPUTED_FILE}: {error}");
            }
            return StartError::AddressOfMember { caller: caller.to_string() };
        }
        if env.now() >= log_at {
            log_at = env.now() + LOG_INTERVAL;
            tracing::error!(
                "rejected a quorum request from {caller}: its metadata log is not this \
                 cluster's. Check the controller addresses, and whether nodes have started \
                 without their disks"
            );
        }
    }
    std::future::pending().await
}

/// Lets a node that was stopped by [`watch`] start again if the other cluster is gone.
pub(super) async fn settle(
    env: &Env,
    config: &ServerConfig,
    thread: &Executor,
    progress: &Progress,
) -> Result<(), StartError> {
    let path = marker(config);
    if env.files().exists(&path).unwrap_or(false) {
        listener::expect_no_cluster(env, config, thread, progress).await?;
        _ = env.files().remove_file(&path);
    }
    Ok(())
}
