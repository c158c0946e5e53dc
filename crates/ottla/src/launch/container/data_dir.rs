//! The log directory of a container that names none.
//!
//! Each image that Ottla replaces has another default, and a container's variables or host name can
//! change while its volume stays. So data that exists wins over any default.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use node::StartError;

use super::setup::Setup;
use crate::launch::start::variable;

/// The volume of this image, of Apache Kafka's and of Confluent's.
const VOLUME: &str = "var/lib/kafka/data";
const OF_BITNAMI: &str = "bitnami/kafka/data";
/// Where Apache Kafka's image writes without any configuration, and with one that lacks `log.dirs`.
/// They exist if a volume is mounted there, or if the container has data in them.
const OF_APACHE: [&str; 2] = ["tmp/kraft-combined-logs", "tmp/kafka-logs"];
/// The volume of wurstmeister's image, which has a directory for each host name.
const OF_WURSTMEISTER: &str = "kafka";
const HOST_PREFIX: &str = "kafka-logs-";

/// Which image the container was made for.
pub(super) struct Conventions {
    pub(super) is_of_bitnami: bool,
    pub(super) had_zookeeper: bool,
    /// By roles or a file.
    pub(super) is_configured: bool,
}

/// Returns the default if that has data, or else the only directory that has, or else the default.
pub(super) fn choose(setup: &Setup<'_>, conventions: &Conventions) -> Result<PathBuf, StartError> {
    let default = default(setup, conventions);
    if has_data(&default) {
        return Ok(default);
    }
    let mut used: Vec<PathBuf> = candidates(&setup.root).filter(|dir| has_data(dir)).collect();
    if used.len() > 1 {
        used.sort();
        let names: Vec<_> = used.iter().map(|dir| dir.to_string_lossy()).collect();
        return Err(StartError::Unsupported(format!(
            "there is data in {}; set KAFKA_LOG_DIRS to the directory of this node",
            names.join(" and ")
        )));
    }
    Ok(used.pop().unwrap_or(default))
}

fn has_data(dir: &Path) -> bool {
    dir.join("meta.properties").exists()
}

fn candidates(root: &Path) -> impl Iterator<Item = PathBuf> {
    let fixed = [VOLUME, OF_BITNAMI].into_iter().chain(OF_APACHE).map(|dir| root.join(dir));
    let entries = root.join(OF_WURSTMEISTER).read_dir().into_iter().flatten().flatten();
    let of_hosts = entries.filter(|it| it.file_name().to_string_lossy().starts_with(HOST_PREFIX));
    fixed.chain(of_hosts.map(|entry| entry.path()))
}

/// Returns a directory in the volume of the image that the container was made for. Anywhere else, the
/// data would be lost with the container.
fn default(setup: &Setup<'_>, conventions: &Conventions) -> PathBuf {
    if conventions.had_zookeeper
        && let Some(dir) = wurstmeister_dir(setup)
    {
        return dir;
    }
    let [unconfigured, configured] = OF_APACHE.map(|dir| setup.root.join(dir));
    if !conventions.is_configured && unconfigured.exists() {
        unconfigured
    } else if configured.exists() {
        configured
    } else if conventions.is_of_bitnami {
        setup.root.join(OF_BITNAMI)
    } else {
        setup.root.join(VOLUME)
    }
}

/// The log directory of wurstmeister's image, if a volume is mounted for it.
fn wurstmeister_dir(setup: &Setup<'_>) -> Option<PathBuf> {
    let volume = setup.root.join(OF_WURSTMEISTER);
    let host = variable(setup.environment, "HOSTNAME")?;
    let is_mounted = volume.metadata().ok()?.dev() != setup.root.metadata().ok()?.dev();
    is_mounted.then(|| volume.join(format!("{HOST_PREFIX}{host}")))
}
