//! Checks the log directories: their owner, whether they can be written, and their free space.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use config::ServerConfig;
use env::{Env, LockError, OpenOptions};
use log::check_identity;

use super::{Finding, Findings, Level, capitalized};

/// The results for all disks.
pub(super) struct Disks {
    pub(super) findings: Vec<Finding>,
    /// The process that uses the directories, if a node is running. The inner value is its id, if
    /// known.
    pub(super) node: Option<Option<u32>>,
}

/// Free space below this percentage causes a warning.
const FREE_PERCENT_MIN: u64 = 10;
/// By default, a node keeps a twentieth of the disk free, at most 1 GiB.
const KEPT_SHARE: u64 = 20;
const KEPT_MAX: u64 = 1 << 30;
/// The size of the test file.
const PROBE_BYTES: usize = 4096;
const MORE_ROOM: &str = "Lower retention.ms or set retention.bytes on large topics, or add a \
     disk. A running node evicts its trash until 11% is free. Writes are rejected below log.dirs.min.free.bytes.";
/// File systems in memory, or on which a log is not safe.
const UNFIT: &[(&str, &str)] = &[
    ("tmpfs", "is in memory: all records are lost on reboot"),
    ("nfs", "is network-mounted: file locks and fsync may be unreliable"),
    ("nfs4", "is network-mounted: file locks and fsync may be unreliable"),
    ("smbfs", "is network-mounted: file locks and fsync may be unreliable"),
    ("cifs", "is network-mounted: file locks and fsync may be unreliable"),
];

/// Checks all directories. `cluster_id` is the cluster in the node's configuration, if it has one.
pub(super) fn look(env: &Env, configuration: &ServerConfig, cluster_id: Option<&str>) -> Disks {
    let mut findings = Findings::of("disk");
    let mut node = None;
    let dirs = configuration.log_manager.dirs().iter().map(String::as_str);
    let metadata = configuration.static_config().get("metadata.log.dir");
    let dirs: BTreeSet<&str> = dirs.chain(metadata).filter(|dir| !dir.is_empty()).collect();
    let foreign = foreign(env, configuration, &dirs, cluster_id);
    for dir in dirs {
        let before = findings.all.len();
        match owner(env, dir) {
            Ok(Some(pid)) => node = Some(pid),
            Ok(None) => {}
            Err(error) => {
                findings.bad(format!("{dir} is not writable: {error}"), remedy(&error));
                continue;
            }
        }
        let kept = configuration.static_config().get("log.dirs.min.free.bytes");
        let kept = kept.and_then(|bytes| bytes.parse().ok());
        room(env, dir, kept, &mut findings);
        let is_well = findings.all[before..].iter().all(|finding| finding.level == Level::Good);
        super::flush::look(env, configuration, dir, &nearest(env, dir), &mut findings);
        match node {
            Some(Some(pid)) => findings.good(format!("{dir} is in use by process {pid}")),
            Some(None) => findings.good(format!("{dir} is in use by another process")),
            None if is_well && foreign.is_none() => findings.good(format!("{dir} is writable")),
            None => {}
        }
    }
    findings.all.extend(foreign);
    Disks { findings: findings.all, node }
}

/// Tells whether a directory belongs to another node or cluster.
fn foreign(
    env: &Env,
    configuration: &ServerConfig,
    dirs: &BTreeSet<&str>,
    cluster_id: Option<&str>,
) -> Option<Finding> {
    let dirs: Vec<PathBuf> = dirs.iter().map(PathBuf::from).collect();
    let node_id = configuration.node.node_id;
    let error = check_identity(env.files(), &dirs, node_id, cluster_id).err()?;
    let mut findings = Findings::of("disk");
    match &error {
        log::Error::Identity { path, key, found, expected, remedy } => findings.bad(
            format!("{}: {key} is {found}, expected {expected}", path.display()),
            capitalized(remedy),
        ),
        // Another check reports a directory that cannot be read.
        log::Error::Io { .. } => {}
        other => findings.bad(
            other.to_string(),
            "The node cannot start: fix the file, or set another directory in log.dirs.",
        ),
    }
    findings.all.pop()
}

/// Returns what the user can do about a directory that cannot be written.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "Make the user that runs the node its owner (`chown`), or set another directory in \
             log.dirs."
        }
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => MORE_ROOM,
        io::ErrorKind::ReadOnlyFilesystem => {
            "The file system is read-only, possibly after a disk error (see `dmesg`). Remount it \
             read-write, or set another directory in log.dirs."
        }
        _ => "Set another directory in log.dirs.",
    }
}

/// Returns the process that uses a directory: none, one with a known id, or an unknown one. Does
/// not take the lock, since a node may be about to start.
fn owner(env: &Env, dir: &str) -> io::Result<Option<Option<u32>>> {
    let files = env.files();
    let path = nearest(env, dir);
    if path == Path::new(dir) {
        match files.unlocked(path.join(".lock")) {
            Ok(()) => {}
            Err(LockError::Held { pid, .. }) => return Ok(Some(pid)),
            Err(LockError::Io { source, .. }) => return Err(source),
        }
    }
    // Writes a test file and removes it again.
    let probe = path.join(format!(".ottla-doctor-{:016x}", env.random().u64()));
    let tried = files.open(&probe, OpenOptions::create_new()).and_then(|file| {
        let written = file.write_all_at(&[0; PROBE_BYTES], 0).and_then(|()| file.sync_all());
        let removed = files.remove_file(&probe);
        written.and(removed)
    });
    tried.map(|()| None)
}

/// Returns the directory, or the closest parent that exists.
fn nearest(env: &Env, dir: &str) -> PathBuf {
    let mut path = Path::new(dir);
    while !env.files().exists(path).unwrap_or(false) {
        match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => path = parent,
            _ => return PathBuf::from("."),
        }
    }
    path.to_owned()
}

/// Checks the free space. `kept` is the space in bytes that the node must keep free.
fn room(env: &Env, dir: &str, kept: Option<u64>, findings: &mut Findings) {
    let path = nearest(env, dir);
    if let Ok(space) = env.files().space(&path)
        && space.total > 0
    {
        let percent = space.free * 100 / space.total;
        let free = format!("low disk space for {dir}: {percent}% ({} MiB) free", space.free >> 20);
        let kept = kept.unwrap_or_else(|| (space.total / KEPT_SHARE).min(KEPT_MAX));
        let refuses = space.free <= kept;
        if refuses || percent < FREE_PERCENT_MIN {
            let level = if refuses { Level::Bad } else { Level::Warning };
            findings.add(level, free, Some(MORE_ROOM.to_owned()));
        }
    }
    let kind = env.files().file_system_type(&path);
    if let Some((kind, why)) = UNFIT.iter().find(|(unfit, _)| Some(*unfit) == kind.as_deref()) {
        findings.warning(
            format!("{dir} is on a file system ({kind}) that {why}"),
            "Set log.dirs to a directory on a local disk.",
        );
    }
}
