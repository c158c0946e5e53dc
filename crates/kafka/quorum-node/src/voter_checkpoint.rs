//! Keeps `voter-state` up to date while the node runs.

use std::sync::{Arc, OnceLock};

use quorum::{Millis, VoterStatus};

use crate::error::Error;
use crate::log_id;
use crate::node::Node;
use crate::voter_state::{self, VoterState};

/// The high watermark is stored at most this often.
const INTERVAL: Millis = 5_000;

#[derive(Debug)]
pub(crate) struct VoterCheckpoint {
    stored: VoterState,
    due: Millis,
    /// Shared with the handle, which checks requests against it.
    pub(crate) log_id: Arc<OnceLock<u64>>,
}

impl VoterCheckpoint {
    pub(crate) fn new(stored: VoterState) -> Self {
        let log_id = Arc::new(stored.log_id.map_or_else(OnceLock::new, OnceLock::from));
        Self { stored, due: 0, log_id }
    }
}

impl Node {
    pub(crate) async fn persist_voter_status(&mut self, status: VoterStatus) -> Result<(), Error> {
        let before = self.checkpoint.stored.status;
        if before.is_recovering && !status.is_recovering {
            if self.machine.is_leader() {
                tracing::warn!("the quorum was recovered from this node's metadata log")
            } else {
                tracing::warn!(
                    "quorum recovery is cancelled: another voter has a leader or a longer \
                     metadata log. If the quorum stays down, run `ottla recover-quorum` there"
                )
            }
        }
        self.write_voter_state(VoterState { status, ..self.checkpoint.stored.clone() }).await
    }

    /// Stores the high watermark when that is due or the node stops, and the voters' directories
    /// when they change. A node that has no peers stores neither: no leader can make it truncate.
    pub(crate) async fn checkpoint_voter_state(&mut self, is_stopping: bool) -> Result<(), Error> {
        let durable = self.machine.log().durable_end_offset();
        let committed = self.machine.high_watermark().unwrap_or(0).min(durable);
        if committed > 0
            && self.checkpoint.log_id.get().is_none()
            && let Some(id) = self.log.first_batch_id()?
        {
            _ = self.checkpoint.log_id.set(id);
        }
        let (stored, now) = (&self.checkpoint.stored, self.now().ms);
        let has_peers =
            stored.committed > 0 || self.machine.leader().is_some() && !self.machine.is_alone();
        if !has_peers {
            self.keep_log_id().await;
            return Ok(());
        }
        let is_due = (is_stopping || now >= self.checkpoint.due) && committed > stored.committed;
        let directories = self.machine.voter_directories();
        if !is_due && directories == stored.directories {
            return Ok(());
        }
        let state = VoterState {
            status: stored.status,
            committed: committed.max(stored.committed),
            log_id: self.checkpoint.log_id.get().copied(),
            directories: directories.to_vec(),
        };
        if state.committed > 0 {
            self.checkpoint.due = now + INTERVAL;
        }
        // The checkpoint is a safeguard: on a full disk the node keeps running, and retries when
        // the next one is due.
        if let Err(error) = self.write_voter_state(state.clone()).await {
            tracing::warn!("cannot store the high watermark of the metadata log: {error}");
            self.checkpoint.stored = state;
        }
        Ok(())
    }

    /// Stores the log's ID once it cannot be derived from the log any more.
    pub(crate) async fn keep_log_id(&mut self) {
        if self.checkpoint.stored.log_id.is_none()
            && self.log.start_offset() > 0
            && let Some(id) = self.checkpoint.log_id.get().copied()
        {
            self.checkpoint.stored.log_id = Some(id);
            let (files, dir) = (self.env.files().clone(), self.log.path());
            if let Err(error) = self.env.blocking(move || log_id::write(&files, &dir, id)).await {
                tracing::warn!("cannot store the ID of the metadata log: {error}");
            }
        }
    }

    async fn write_voter_state(&mut self, state: VoterState) -> Result<(), Error> {
        let (files, dir) = (self.env.files().clone(), self.log.path());
        let write = move || voter_state::write(&files, &dir, &state).map(|()| state);
        self.checkpoint.stored = self.env.blocking(write).await?;
        Ok(())
    }
}
