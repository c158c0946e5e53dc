//! Loads the quorum node's state from disk and starts its task.

use std::sync::Arc;

use env::{Env, Executor, Task, watch};
use log::{LogDir, LogDirs};
use quorum::{BOOTSTRAP_SNAPSHOT, LogView, Machine, Membership, Now, Stored};
use tokio::sync::mpsc;

use crate::error::Error;
use crate::handle::Handle;
use crate::input::INPUTS_MAX;
use crate::log_id;
use crate::metadata_log::MetadataLog;
use crate::node::{EnvRandom, Node, Waiting};
use crate::quorum_state;
use crate::rpc::RpcSender;
use crate::settings::Settings;
use crate::snapshot::SnapshotStore;
use crate::snapshot_cycle::SnapshotCycle;
use crate::statistics::{Recorder, Statistics};
use crate::status::Status;
use crate::subscription::SubscriptionSource;
use crate::voter_checkpoint::VoterCheckpoint;
use crate::voter_state::{self, Found};

/// A running quorum node.
pub struct QuorumNode {
    handle: Handle,
    task: Task<Result<(), Error>>,
    is_copy: bool,
    statistics: Arc<Statistics>,
}

impl QuorumNode {
    /// Loads the metadata log from `dir` (one of `dirs`), and starts the node's task. A quorum of
    /// one has elected itself when [`Status::is_leader`] says so, a few disk writes later.
    ///
    /// # Errors
    /// The log, `quorum-state` or a snapshot cannot be read, or is corrupt.
    pub async fn start(
        env: &Env,
        dirs: Arc<LogDirs>,
        dir: &LogDir,
        settings: Settings,
        sender: Arc<dyn RpcSender>,
    ) -> Result<Self, Error> {
        Self::start_on(env, None, dirs, dir, settings, sender).await
    }

    /// As [`start`](Self::start), on a dedicated thread, where neither clients nor other tasks can
    /// delay elections.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub async fn start_on(
        env: &Env,
        thread: Option<Executor>,
        dirs: Arc<LogDirs>,
        dir: &LogDir,
        settings: Settings,
        sender: Arc<dyn RpcSender>,
    ) -> Result<Self, Error> {
        let (loading_env, dir, loading_settings) = (env.clone(), dir.clone(), settings.clone());
        let load = move || load(&loading_env, &dirs, &dir, &loading_settings);
        let Loaded { log, store, stored, new_bytes, found } = env.blocking(load).await?;
        let is_copy = found.state.status.is_unverified && found.state.committed > 0;
        let checkpoint = VoterCheckpoint::new(found.state);
        let started = env.now();
        let now = Now { ms: 0, wall_ms: env.clock().wall_ms() };
        let config = settings.machine_config();
        let random = env.random().clone();
        let machine = Machine::new(config, stored, now, &mut EnvRandom(&random));

        let (input_sender, inputs) = mpsc::channel(INPUTS_MAX);
        let (status, seen_status) = watch::channel(Status::default());
        let (leader_address, seen_address) = watch::channel(None);
        let (voters, seen_voters) = watch::channel(machine.voters().clone());
        let source =
            SubscriptionSource { env: env.clone(), reader: log.reader(), snapshots: store.clone() };
        let handle = Handle::new(
            input_sender.clone(),
            seen_status,
            seen_address,
            seen_voters,
            source,
            &settings.cluster_id,
            Arc::clone(&checkpoint.log_id),
        );
        let node = Node {
            recorder: Recorder::new(sender.traffic()),
            env: env.clone(),
            cycle: SnapshotCycle::new(settings.snapshots, new_bytes),
            checkpoint,
            settings,
            machine,
            log,
            store,
            sender,
            inputs,
            input_sender,
            status,
            leader_address,
            voters,
            thread: thread.clone(),
            started,
            waiting: Waiting::default(),
            download: None,
        };
        node.publish();
        let statistics = Arc::clone(&node.recorder.statistics);
        let task = match thread {
            Some(thread) => thread.spawn("quorum", node.run()),
            None => env.spawn("quorum", node.run()),
        };
        Ok(Self { handle, task, is_copy, statistics })
    }

    pub fn statistics(&self) -> Arc<Statistics> {
        Arc::clone(&self.statistics)
    }

    /// Whether the directory was copied or restored, and not verified before this start.
    pub fn is_copy(&self) -> bool {
        self.is_copy
    }

    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Waits until the node has stopped: after [`Handle::shutdown`], or after a fatal error.
    ///
    /// # Errors
    /// The fatal error. The process must then exit.
    pub async fn stopped(&mut self) -> Result<(), Error> {
        match (&mut self.task).await {
            Ok(result) => result,
            Err(error) => Err(Error::Task(error)),
        }
    }
}

struct Loaded {
    log: MetadataLog,
    store: SnapshotStore,
    stored: Stored,
    new_bytes: u64,
    found: Found,
}

fn load(env: &Env, dirs: &LogDirs, dir: &LogDir, settings: &Settings) -> Result<Loaded, Error> {
    let mut log = MetadataLog::open(env, dirs, dir, settings)?;
    let store = SnapshotStore::new(env.files().clone(), log.path());
    let snapshots = store.load()?;
    let mut membership = Membership::new(settings.static_voters.clone());
    let mut covered = 0;
    if let Some((id, _)) = snapshots.last() {
        covered = id.offset;
        if log.end_offset() < id.offset {
            // Power was lost after a snapshot download, before the log was restarted at its end
            // offset.
            log.restart_at(id.offset)?;
        }
        let contents = store.read(*id)?;
        membership.reset(id.offset, contents.kraft_version, contents.voters);
    }
    let scan = log.scan(covered)?;
    for (offset, record) in &scan.control {
        if *offset >= covered {
            membership.apply(*offset, record);
        }
    }
    check_reachable(settings, &membership)?;
    let election = quorum_state::read(env.files(), &log.path())?;
    let found = load_voter_state(env, &log)?;
    let is_new = snapshots.iter().all(|(id, _)| *id == BOOTSTRAP_SNAPSHOT) && log.end_offset() == 0;
    tracing::info!(
        log_start_offset = log.start_offset(),
        log_end_offset = log.end_offset(),
        snapshots = snapshots.len(),
        epoch = election.epoch,
        is_new,
        "loaded the metadata log"
    );
    let view = LogView::new(log.start_offset(), log.end_offset(), scan.epochs, snapshots);
    let (status, committed) = (found.state.status, found.state.committed);
    let stored = Stored {
        election,
        log: view,
        membership,
        status,
        committed,
        directories: found.state.directories.clone(),
    };
    Ok(Loaded { log, store, stored, new_bytes: scan.bytes_from, found })
}

fn load_voter_state(env: &Env, log: &MetadataLog) -> Result<Found, Error> {
    let mut found = voter_state::read(env.files(), &log.path())?;
    if found.state.log_id.is_none() && log.start_offset() > 0 {
        found.state.log_id = log_id::read(env.files(), &log.path());
    }
    let lost = if found.is_copy {
        "was copied or restored"
    } else if log.end_offset() < found.state.committed {
        "has lost committed records"
    } else {
        return Ok(found);
    };
    tracing::warn!(
        "{} {lost}; this node does not vote until it has caught up with the quorum",
        log.path().display()
    );
    found.state.status.is_unverified = true;
    found.state.committed = found.state.committed.min(log.end_offset());
    voter_state::write(env.files(), &log.path(), &found.state)?;
    Ok(found)
}

/// Rejects the default loopback address on a node whose cluster spans hosts.
fn check_reachable(settings: &Settings, membership: &Membership) -> Result<(), Error> {
    let is_stored = membership.voters_offset().is_some();
    let mut endpoints = membership.voters().iter().flat_map(|voter| &voter.endpoints);
    match endpoints.find(|endpoint| !config::endpoint::is_loopback(&endpoint.host)) {
        Some(endpoint) if settings.is_loopback_by_default && is_stored => {
            Err(Error::Loopback { host: endpoint.host.clone() })
        }
        _ => Ok(()),
    }
}
