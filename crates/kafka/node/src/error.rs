//! Why a node does not start, or cannot go on.

use std::io;
use std::path::PathBuf;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The configuration is not acceptable.
    #[error(transparent)]
    Config(#[from] config::Error),
    /// The configuration relies on Java classes.
    #[error("{}", lines(.0))]
    JavaClasses(Vec<config::UnenforcedClass>),
    /// The configuration file cannot be read.
    #[error("cannot read {path}: {source}")]
    File {
        /// The file.
        path: String,
        /// What the system said.
        source: io::Error,
    },
    #[error("cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error(
        "the log directory {} is empty, and {} is in /etc/fstab but not mounted; mount it and start \
         again",
        dir.display(),
        mount.display()
    )]
    NotMounted { dir: PathBuf, mount: PathBuf },
    #[error(
        "the log directories are empty, and cluster.bootstrap.enable=false forbids a new cluster; \
         is the disk mounted? To replace a lost disk, start this node with --join"
    )]
    BootstrapDisabled,
    /// Another cluster has a controller at this node's address.
    #[error(
        "{caller} expects a controller of its cluster at this address, but this node's log \
         directory does not belong to that cluster. If the disk is not mounted, mount it and start \
         again. If it is lost, move the directory aside, start this node with --join and another \
         member, then run `ottla cluster replace` with its old id. To form a new cluster here, \
         stop the nodes of the old one first"
    )]
    AddressOfMember { caller: String },
    /// The directory is a copy of that of a node that runs.
    #[error(
        "node {node_id} already runs at {address}, and this log directory is a copy of its \
         directory. To add a node, start it with an empty directory"
    )]
    Duplicate { node_id: i32, address: String },
    /// `--log` has a word that is no level.
    #[error(
        "--log: {word} is neither a level (off, error, warn, info, debug, trace) nor MODULE=LEVEL"
    )]
    LogFilter {
        /// The word.
        word: String,
    },
    /// A host name in `listeners` is unknown.
    #[error("listener {listener}: cannot resolve the host {host}: {source}; check listeners")]
    Host {
        /// The listener.
        listener: String,
        /// The host.
        host: String,
        /// What the resolver said.
        source: io::Error,
    },
    /// The metrics of clients cannot be written.
    #[error("telemetry.receiver.dir: cannot write to {dir}: {source}")]
    TelemetryReceiver {
        /// The directory.
        dir: String,
        /// What the system said.
        source: io::Error,
    },
    /// The settings of tiered storage cannot be used.
    #[error("tiered storage: {0}")]
    TieredStorage(String),
    /// A listener cannot be opened.
    #[error(transparent)]
    Net(#[from] net::StartError),
    /// Those who watch cannot be let in where `metrics.listeners` says.
    #[error("metrics.listeners: {0}")]
    Watch(env::ListenError),
    /// The log directories cannot be used.
    #[error(transparent)]
    Log(#[from] log::Error),
    /// The metadata log cannot be used.
    #[error(transparent)]
    Quorum(#[from] quorum_node::Error),
    /// The metadata in the directory cannot be applied.
    #[error("cannot start on {}, whose logs are unchanged: {source}", dir.display())]
    StoredMetadata { dir: PathBuf, source: Box<controller::MetadataError> },
    /// Metadata that the quorum has committed cannot be applied.
    #[error("cannot apply the cluster metadata: {0}")]
    Metadata(Box<controller::MetadataError>),
    /// The controller refuses this broker.
    #[error(transparent)]
    Refused(#[from] broker::Refused),
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// A hosted service has failed to start.
    #[error("{0}")]
    Service(String),
    /// The node cannot run with these settings or arguments.
    #[error("{0}")]
    Unsupported(String),
    /// The node ran and cannot go on.
    #[error("{0}; stopping")]
    Failed(String),
}

fn lines(classes: &[config::UnenforcedClass]) -> String {
    classes.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}
