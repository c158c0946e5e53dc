//! Keeps a container's data in its volume.
//!
//! Each image that Ottla replaces has another default, and a container's variables or host name can
//! change while its volume stays. So data that exists wins over any default. Many Compose files also
//! mount their volume where their own image never wrote, and would lose everything with the container.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use config::StaticConfig;
use node::StartError;

use super::setup::Setup;
use crate::launch::mounts::Mounts;
use crate::launch::private_dirs::data_dirs;
use crate::launch::start::{Beginning, variable};

/// The volume of this image, of Apache Kafka's and of Confluent's.
const VOLUME: &str = "var/lib/kafka/data";
/// For a volume at `/var/lib/kafka`, whose `data` is hidden by the image's anonymous volume.
const BESIDE_VOLUME: &str = "var/lib/kafka/kafka-logs";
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

pub(super) fn has_data(dir: &Path) -> bool {
    dir.join("meta.properties").exists()
}

fn candidates(root: &Path) -> impl Iterator<Item = PathBuf> {
    let fixed =
        [VOLUME, BESIDE_VOLUME, OF_BITNAMI].into_iter().chain(OF_APACHE).map(|dir| root.join(dir));
    let entries = root.join(OF_WURSTMEISTER).read_dir().into_iter().flatten().flatten();
    let of_hosts = entries.filter(|it| it.file_name().to_string_lossy().starts_with(HOST_PREFIX));
    fixed.chain(of_hosts.map(|entry| entry.path()))
}

fn default(setup: &Setup<'_>, conventions: &Conventions) -> PathBuf {
    let usual = of_image(setup, conventions);
    if setup.mounts.is_in_volume(&usual) {
        return usual;
    }
    in_volume(&setup.root, &setup.mounts).unwrap_or(usual)
}

/// Returns a directory in a volume that the user has mounted for Kafka's data.
fn in_volume(root: &Path, mounts: &Mounts) -> Option<PathBuf> {
    let dirs = [VOLUME, OF_BITNAMI, BESIDE_VOLUME].map(|dir| root.join(dir));
    dirs.into_iter().find(|dir| mounts.is_in_volume(dir))
}

/// Returns the directory of the image that the container was made for.
fn of_image(setup: &Setup<'_>, conventions: &Conventions) -> PathBuf {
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
    let host = variable(setup.environment, "HOSTNAME")?;
    let volume = setup.root.join(OF_WURSTMEISTER);
    // This image declares no volume there, so even an anonymous one is the user's choice.
    setup.mounts.is_mount_point(&volume).then(|| volume.join(format!("{HOST_PREFIX}{host}")))
}

/// Rejects an empty log directory that only seems to be in the user's volume.
pub(super) fn check_not_hidden(setup: &Setup<'_>) -> Result<(), StartError> {
    let mut empty = data_dirs(&setup.settings).filter(|dir| !has_data(dir));
    let Some((inner, outer)) = empty.find_map(|dir| setup.mounts.hidden_volume(&dir)) else {
        return Ok(());
    };
    let inner = inner.display();
    Err(StartError::Unsupported(format!(
        "{inner} is an anonymous volume inside the volume at {}, so its data would be lost with this \
         container; mount the volume at {inner} instead, or remove KAFKA_LOG_DIRS",
        outer.display()
    )))
}

/// Returns a new log directory in `/tmp`, as the examples of Apache and Confluent have it, and the
/// directory for it in the volume that the user has added to them.
pub(super) fn missing_link(root: &Path, settings: &StaticConfig) -> Option<(PathBuf, PathBuf)> {
    let mut dirs = BTreeSet::from_iter(data_dirs(settings));
    let dir = dirs.pop_first().filter(|_| dirs.is_empty())?;
    // Without a final slash, which a link's name cannot have.
    let dir = PathBuf::from_iter(dir.components());
    let mounts = Mounts::read(root);
    let is_temporary = dir.starts_with(root.join("tmp")) && !mounts.is_in_volume(&dir);
    let is_new = dir.symlink_metadata().is_err();
    let target = in_volume(root, &mounts).filter(|_| is_temporary && is_new)?;
    Some((dir, target))
}

/// Creates the [`missing_link`]. With a link, the configured path keeps working for scripts.
pub(super) fn link_to_volume(root: &Path, beginning: &mut Beginning) -> Result<(), StartError> {
    let Some((dir, target)) = missing_link(root, &beginning.settings) else { return Ok(()) };
    let failed = |path: &Path, source| StartError::Write { path: path.to_owned(), source };
    for needed in dir.parent().into_iter().chain([target.as_path()]) {
        std::fs::create_dir_all(needed).map_err(|source| failed(needed, source))?;
    }
    std::os::unix::fs::symlink(&target, &dir).map_err(|source| failed(&dir, source))?;
    beginning.warnings.push(format!(
        "{} would be lost with this container, so it is a link to {} in the volume",
        dir.display(),
        target.display()
    ));
    Ok(())
}
