//! AlterReplicaLogDirs: starts and cancels replica moves (kafka-semantics 206).

use std::path::Path;
use std::sync::Arc;

use log::{Log, LogDir, ReplicaDirName, TopicPartition};
use wire::{Str, Uuid};

use super::{Cordoned, Move};
use crate::error::LookupError;
use crate::partition::Partition;
use crate::replicas::Replicas;

/// The most preferred directories that are kept for partitions not yet on this broker.
const PREFERRED_MAX: usize = 100_000;

/// Why a replica does not move.
#[derive(Debug, thiserror::Error)]
pub enum AlterError {
    /// The name of the topic does not fit into that of a future directory.
    #[error("the topic name is too long for the directory name of a future replica")]
    TopicNameTooLong,
    #[error("the directory is not in log.dirs")]
    NoSuchDirectory,
    #[error("the log directory is offline")]
    DirectoryOffline,
    /// The directory is cordoned. This also applies to a replica that is already in it.
    #[error("the log directory is in cordoned.log.dirs")]
    DirectoryCordoned,
    /// The replica is offline, or not on this broker. In the latter case the requested directory is
    /// used when the replica is created.
    #[error(transparent)]
    Lookup(#[from] LookupError),
    /// The future log cannot be created, or the previous one cannot be removed.
    #[error(transparent)]
    Log(#[from] log::Error),
}

impl Replicas {
    /// Starts moving a replica to the absolute `path`, and cancels any move to another directory.
    /// No move starts if the replica is already there or moving there. Blocks on disk I/O.
    ///
    /// # Errors
    /// See [`AlterError`].
    pub fn alter_log_dir(&self, topic: &Str, index: i32, path: &str) -> Result<(), AlterError> {
        let _one_at_a_time = self.change();
        let name = TopicPartition::new(&**topic, index);
        if !ReplicaDirName::fits_future(&name) {
            return Err(AlterError::TopicNameTooLong);
        }
        let dir = self.directory_at(path).ok_or(AlterError::NoSuchDirectory)?;
        if dir.is_offline() {
            return Err(AlterError::DirectoryOffline);
        }
        if self.directory_settings().cordoned.contains(&dir) {
            return Err(AlterError::DirectoryCordoned);
        }
        match self.get(topic, index) {
            Ok(partition) => {
                self.end_move_elsewhere(&partition, &dir)?;
                self.begin_move(&partition, dir)
            }
            Err(LookupError::Offline) => Err(LookupError::Offline.into()),
            Err(error) => {
                self.prefer(name, dir.id());
                Err(error.into())
            }
        }
    }

    fn directory_at(&self, path: &str) -> Option<LogDir> {
        let is_meant = |dir: &&LogDir| {
            let absolute = std::path::absolute(dir.path());
            absolute.is_ok_and(|absolute| absolute.to_str() == Some(path))
        };
        self.dirs().dirs().iter().find(is_meant).cloned()
    }

    fn end_move_elsewhere(&self, partition: &Partition, dir: &LogDir) -> Result<(), AlterError> {
        match partition.future.view() {
            Some(view) if view.dir.id() != dir.id() => Ok(self.end_move(partition)?),
            _ => Ok(()),
        }
    }

    /// Cancels a move: deletes the future log and reverts its directory assignment.
    pub(crate) fn end_move(&self, partition: &Partition) -> Result<(), log::Error> {
        let guard = partition.future.lock();
        let Some(copy) = partition.future.detach(guard) else { return Ok(()) };
        tracing::info!(
            "cancelled the move of {partition:?} to {}",
            copy.log.dir().path().display()
        );
        partition.waiters.wake_all();
        if copy.is_assigned {
            partition.context.assign_directory(partition, partition.dir().id(), None);
        }
        if copy.log.dir().is_offline() {
            // The future log cannot be deleted now; the next startup handles it.
            return Ok(());
        }
        let deleted = self.dirs().delete(&copy.log);
        self.has_left(copy.log.dir(), copy.log.topic_partition());
        deleted
    }

    fn begin_move(&self, partition: &Arc<Partition>, dir: LogDir) -> Result<(), AlterError> {
        let (current, topic_id) = (partition.dir(), partition.topic_id());
        if current.is_offline() {
            return Err(LookupError::Offline.into());
        }
        if current.id() == dir.id() {
            return Ok(());
        }
        let existing = partition.future.lock().as_mut().map(|copy| {
            let was_given_up = !copy.is_carried_out;
            copy.is_carried_out = true;
            (copy.number, was_given_up)
        });
        match existing {
            Some((_, false)) => {}
            // Retry an abandoned move: the cause of its failure may be gone.
            Some((number, true)) => {
                self.moves.add(Move { partition: partition.clone(), number, target: dir })
            }
            None => {
                let name = TopicPartition::new(&**partition.topic(), partition.index());
                let settings = Arc::clone(partition.lock().log.settings());
                self.forget_checkpoints(&dir, &name);
                let log = self.dirs().create_future(&dir, &name, topic_id, settings)?;
                tracing::info!(
                    "moving {partition:?} from {} to {}",
                    current.path().display(),
                    dir.path().display()
                );
                self.start_move(partition, log, false);
            }
        }
        Ok(())
    }

    /// Attaches a future log and queues the move. `is_assigned` is whether the controller has
    /// already assigned the replica to that directory.
    pub(crate) fn start_move(&self, partition: &Arc<Partition>, log: Log, is_assigned: bool) {
        let number = self.moves.number();
        let target = log.dir().clone();
        partition.future.attach(log, number, is_assigned);
        self.moves.add(Move { partition: partition.clone(), number, target });
    }

    fn prefer(&self, name: TopicPartition, directory: Uuid) {
        let mut preferred = self.placement.preferred();
        if preferred.len() < PREFERRED_MAX || preferred.contains_key(&name) {
            preferred.insert(name, directory);
        } else {
            tracing::warn!("ignoring the preferred log directory for {name}: too many are pending");
        }
    }
}

impl Cordoned {
    /// Parses `cordoned.log.dirs`, in which an entry `*` means all directories.
    pub fn of_setting(dirs: &[String]) -> Self {
        if dirs.iter().any(|dir| dir == "*") {
            return Self::All;
        }
        Self::These(dirs.iter().map(|dir| Path::new(dir).into()).collect())
    }
}
