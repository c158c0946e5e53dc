//! `member.properties`: what a member of a cluster that was made with `--join` remembers of its
//! command line, so that a restart needs no flag and no other node.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Files};
use log::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use quorum_node::METADATA_LOG_DIR;
use quorum_node::quorum_state::QUORUM_STATE_FILE;

use crate::error::StartError;

/// The name of the file in the first log directory.
pub const MEMBER_FILE: &str = "member.properties";

/// The id of the node that forms a cluster. Those that join get higher ones.
pub(crate) const FOUNDER_ID: i32 = 1;

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const CONTROLLERS: &str = "controller.quorum.bootstrap.servers";
/// In the file of every start that had to ask for its listeners, if they are open to the network.
const CONFIRMED: &str = "listeners.confirmed";

/// The identity in a log directory that has been used.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    /// True if the directory knows the controllers of a cluster of several nodes.
    pub(crate) is_member: bool,
}

fn first_dir(settings: &StaticConfig) -> Option<PathBuf> {
    log_dirs(settings).next().map(PathBuf::from)
}

pub(crate) fn log_dirs(settings: &StaticConfig) -> impl Iterator<Item = &str> {
    let dirs = settings.get("log.dirs").or_else(|| settings.get("log.dir")).unwrap_or_default();
    dirs.split(',').map(str::trim).filter(|dir| !dir.is_empty())
}

pub(crate) fn identity(files: &Files, settings: &StaticConfig) -> Option<Identity> {
    let dir = first_dir(settings)?;
    // What cannot be read is reported when the directory is opened.
    let found = MetaProperties::decode(&files.read(dir.join(META_PROPERTIES_FILE)).ok()?).ok()?;
    let (cluster_id, node_id) = found.cluster_id.zip(found.node_id)?;
    let exists = |path: PathBuf| files.exists(path).unwrap_or(false);
    // Earlier releases wrote no such file; there the metadata log has the controllers.
    let is_member = exists(dir.join(MEMBER_FILE))
        || (node_id > FOUNDER_ID && exists(dir.join(METADATA_LOG_DIR).join(QUORUM_STATE_FILE)));
    Some(Identity { cluster_id, node_id, is_member })
}

/// Whether any of the node's directories has been used. One that cannot be read may have been.
pub fn has_run(files: &Files, settings: &StaticConfig) -> bool {
    let mut dirs = log_dirs(settings).chain(settings.get("metadata.log.dir"));
    dirs.any(|dir| files.exists(Path::new(dir).join(META_PROPERTIES_FILE)).unwrap_or(true))
}

/// Whether [`recall`] has taken the listeners from a start that could open them without being asked.
pub fn has_unconfirmed_listeners(files: &Files, settings: &StaticConfig) -> bool {
    let Some(Origin::File(path, _)) = settings.origin(LISTENERS) else { return false };
    if first_dir(settings).is_none_or(|dir| dir.join(MEMBER_FILE) != Path::new(path)) {
        return false;
    }
    let mut stored = StaticConfig::new();
    let is_read = files.read(path).is_ok_and(|content| stored.set_file(path, &content).is_ok());
    !is_read || stored.get(CONFIRMED) != Some("true")
}

/// Rejects empty log directories on a disk that `/etc/fstab` lists and that is not mounted.
///
/// # Errors
/// [`StartError::NotMounted`].
pub fn check_mounted(files: &Files, settings: &StaticConfig) -> Result<(), StartError> {
    // With one directory left the node knows its cluster, and the others' partitions stay offline.
    if has_run(files, settings) {
        return Ok(());
    }
    let mut dirs = log_dirs(settings).chain(settings.get("metadata.log.dir"));
    match dirs.find_map(|dir| Some((dir, files.missing_mount(dir)?))) {
        Some((dir, mount)) => Err(StartError::NotMounted { dir: dir.into(), mount }),
        None => Ok(()),
    }
}

/// Adds node id, controllers and addresses from the log directory to the settings of a node without
/// a properties file. Addresses on the command line or in the environment take precedence.
///
/// # Errors
/// `member.properties` cannot be read.
pub fn recall(files: &Files, settings: &mut StaticConfig) -> Result<(), StartError> {
    let is_default =
        |settings: &StaticConfig, name| settings.origin(name) == Some(&Origin::BuiltIn);
    let found = identity(files, settings).filter(|_| is_default(settings, "node.id"));
    let Some((identity, dir)) = found.zip(first_dir(settings)) else { return Ok(()) };
    if !identity.is_member && identity.node_id == FOUNDER_ID {
        return Ok(());
    }
    let path = dir.join(MEMBER_FILE).display().to_string();
    let mut stored = StaticConfig::new();
    match files.read(&path) {
        Ok(content) => stored.set_file(&path, &content)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(source) => return Err(StartError::File { path, source }),
    }
    if is_default(settings, LISTENERS) {
        for name in [LISTENERS, ADVERTISED] {
            if let Some((value, origin)) = stored.get(name).zip(stored.origin(name))
                && (name == LISTENERS || settings.get(name).is_none())
            {
                settings.set(name, value, origin.clone());
            }
        }
    }
    let controllers =
        stored.get(CONTROLLERS).map_or_else(|| own_controller(settings), str::to_owned);
    settings.join(identity.node_id, &[controllers]);
    Ok(())
}

/// A bootstrap server for a node whose metadata log has the voters.
fn own_controller(settings: &StaticConfig) -> String {
    let mut listeners = settings.get(LISTENERS).unwrap_or_default().split(',');
    let own = listeners.find_map(|listener| listener.trim().strip_prefix("CONTROLLER://"));
    let own = own.unwrap_or(":9093");
    format!("{}{own}", if own.starts_with(':') { "localhost" } else { "" })
}

/// Tells whether the node takes its id from its directory or its cluster, not from a setting.
pub(crate) fn has_no_file(config: &ServerConfig) -> bool {
    config.static_config().origin("node.id") == Some(&Origin::BuiltIn)
}

/// Writes the file, unless it has this content already.
pub(crate) async fn remember(env: &Env, config: &ServerConfig) -> Result<(), StartError> {
    let settings = config.static_config();
    let Some(path) = first_dir(settings).map(|dir| dir.join(MEMBER_FILE)) else { return Ok(()) };
    let mut text =
        "# Written by Ottla. A start without --listen uses these addresses.\n".to_owned();
    for name in [LISTENERS, ADVERTISED, CONTROLLERS] {
        let is_chosen = name == CONTROLLERS || settings.origin(name) != Some(&Origin::BuiltIn);
        if let Some(value) = settings.get(name).filter(|_| is_chosen) {
            _ = writeln!(text, "{name}={value}");
        }
    }
    _ = writeln!(text, "{CONFIRMED}=true");
    let files = env.files().clone();
    let write = move || {
        if files.read(&path).is_ok_and(|known| known == text.as_bytes()) {
            return Ok(());
        }
        let written = files.write_atomically(&path, text.as_bytes());
        written.map_err(|source| StartError::Write { path, source })
    };
    env.blocking(write).await
}

#[cfg(test)]
mod tests {
    use wire::Uuid;

    use super::*;

    fn recalled(node_id: i32, member: Option<&str>, listen: Option<&str>) -> StaticConfig {
        let env = Env::sim(1);
        let identity = MetaProperties::new("cluster", node_id, Uuid([1; 16])).encode();
        env.files().create_dir_all("/data").unwrap();
        env.files().write_atomically("/data/meta.properties", &identity).unwrap();
        if let Some(text) = member {
            env.files().write_atomically("/data/member.properties", text.as_bytes()).unwrap();
        }
        let mut settings = StaticConfig::without_file("/data");
        listen.into_iter().for_each(|address| settings.listen_on(address).unwrap());
        recall(env.files(), &mut settings).unwrap();
        settings
    }

    #[test]
    fn a_joined_node_of_an_earlier_release_keeps_its_id() {
        let joined = ServerConfig::new(recalled(3, None, None)).unwrap();
        assert_eq!(joined.node.node_id, 3);
        assert!(joined.quorum.voters.is_empty(), "the metadata log knows the voters");
        let first = ServerConfig::new(recalled(1, None, None)).unwrap();
        assert_eq!((first.node.node_id, first.quorum.voters.len()), (1, 1));
    }

    #[test]
    fn a_member_keeps_its_addresses_unless_it_is_given_others() {
        let member =
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\nadvertised.listeners=PLAINTEXT://a:1";
        let plain = recalled(1, Some(member), None);
        assert_eq!(plain.get(LISTENERS), Some("PLAINTEXT://:9092,CONTROLLER://:9093"));
        assert_eq!(plain.get(ADVERTISED), Some("PLAINTEXT://a:1"));
        let moved = recalled(1, Some(member), Some("b:7000"));
        assert_eq!(moved.get(LISTENERS), Some("PLAINTEXT://b:7000,CONTROLLER://b:7001"));
        assert_eq!(moved.get(ADVERTISED), None);
    }
}
