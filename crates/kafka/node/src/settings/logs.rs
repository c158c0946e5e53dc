//! The settings of the log directories, and of the tasks that maintain their logs.

use std::path::PathBuf;
use std::time::Duration;

use config::ServerConfig;
use env::Env;
use log::LogDirsOptions;
use replication::{CleanerSettings, Cordoned, DirectorySettings, ExpiryIntervals, UpkeepIntervals};

use super::{NEVER, ms, non_negative, open_files};

/// The settings of log directories. The cluster id is only told where it was given from outside.
pub(crate) fn log_dirs(
    env: &Env,
    config: &ServerConfig,
    cluster_id: Option<String>,
) -> LogDirsOptions {
    let mut dirs: Vec<PathBuf> = config.log_manager.dirs().iter().map(PathBuf::from).collect();
    dirs.extend(metadata_only_dir(config));
    let threads = config.log_manager.num_recovery_threads_per_data_dir;
    LogDirsOptions {
        dirs,
        node_id: config.node.node_id,
        cluster_id,
        // A file that is opened anew for each record costs as much as the record. The other half
        // is for connections.
        open_files_max: open_files(env).logs,
        min_free_bytes: u64::try_from(config.log_manager.dirs_min_free_bytes).ok(),
        recovery_threads_per_dir: usize::try_from(threads).unwrap_or(1),
    }
}

fn metadata_only_dir(config: &ServerConfig) -> Option<PathBuf> {
    let dir = PathBuf::from(config.metadata_log.dir.as_ref()?);
    config.log_manager.dirs().iter().all(|it| dir != std::path::Path::new(it)).then_some(dir)
}

/// Where the metadata log is.
pub fn metadata_dir(config: &ServerConfig) -> PathBuf {
    match &config.metadata_log.dir {
        Some(dir) => PathBuf::from(dir),
        None => config.log_manager.dirs().first().map(PathBuf::from).unwrap_or_default(),
    }
}

/// Settings of log directories and of moves between them.
pub(crate) fn directories(config: &ServerConfig) -> DirectorySettings {
    let replication = &config.replication;
    let limit = config.throttle.replica_alter_log_dirs_io_max_bytes_per_second;
    let sample_seconds =
        non_negative(replication.alter_log_dirs_replication_quota_window_size_seconds);
    DirectorySettings {
        cordoned: Cordoned::of_setting(&config.log_manager.cordoned_log_dirs),
        metadata_only: metadata_only_dir(config).map(Into::into),
        lost: config.log_manager.lost_log_dirs.iter().filter_map(|id| id.parse().ok()).collect(),
        deletes_replaced: config.is_self_balancing(),
        trash_retention_ms: config.log_manager.trash_retention_ms,
        trash_max_disk_percent: non_negative(config.log_manager.trash_max_disk_percent),
        move_bytes_per_second_max: non_negative(limit),
        rate_samples: u32::try_from(replication.alter_log_dirs_replication_quota_window_num)
            .unwrap_or(1),
        rate_sample_ms: sample_seconds.saturating_mul(1_000),
        copy_bytes_max: u32::try_from(replication.replica_fetch_max_bytes).unwrap_or(1 << 20),
    }
}

/// How many replicas move between directories at a time: as many as there are directories, unless
/// something else is said.
pub(crate) fn moves_max(config: &ServerConfig, directories: usize) -> usize {
    let threads = config.replication.num_replica_alter_log_dirs_threads;
    threads.and_then(|threads| usize::try_from(threads).ok()).unwrap_or(directories).max(1)
}

/// How often something is done; as in Kafka not at all if the setting is not above 0.
fn every_ms(value: impl TryInto<u64>) -> Duration {
    match ms(value) {
        Duration::ZERO => NEVER,
        every => every,
    }
}

/// How often checkpoints are written.
pub(crate) fn upkeep(config: &ServerConfig) -> UpkeepIntervals {
    let log = &config.log_manager;
    UpkeepIntervals {
        high_watermarks: every_ms(config.replication.replica_high_watermark_checkpoint_interval_ms),
        recovery_points: every_ms(log.flush_offset_checkpoint_interval_ms),
        log_start_offsets: every_ms(log.flush_start_offset_checkpoint_interval_ms),
    }
}

/// How often producers not heard of are looked for.
pub(crate) fn producer_expiry(config: &ServerConfig) -> Duration {
    ms(config.log_manager.producer_id_expiration_check_interval_ms)
}

/// When retention looks at the logs.
pub(crate) fn expiry(config: &ServerConfig) -> ExpiryIntervals {
    let log = &config.log_manager;
    ExpiryIntervals {
        first: ms(log.initial_task_delay_ms),
        every: ms(log.retention_check_interval_ms),
    }
}

/// How compaction is done.
pub(crate) fn cleaner(env: &Env, config: &ServerConfig) -> CleanerSettings {
    let log = &config.log_manager;
    let threads = if log.cleaner_enable { log.cleaner_threads } else { 0 };
    CleanerSettings {
        threads: usize::try_from(threads).unwrap_or(0),
        dedupe_buffer_bytes: replication::dedupe_buffer_bytes(env, config),
        load_factor: log.cleaner_io_buffer_load_factor,
        io_buffer_bytes: usize::try_from(log.cleaner_io_buffer_size).unwrap_or(0),
        bytes_per_second: log.cleaner_io_max_bytes_per_second,
        backoff: ms(log.cleaner_backoff_ms),
    }
}

/// Bytes per second that are read in search of bit rot; none with 0.
pub(crate) fn scrubber(config: &ServerConfig) -> f64 {
    config.log_manager.scrub_bytes_per_second
}
