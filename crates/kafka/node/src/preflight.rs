//! Checks that this release can enforce the configuration and apply a directory's metadata, before
//! anything is written. A directory of a newer release stays exactly as that release left it.

use std::path::Path;

use config::{ServerConfig, StaticConfig, UnenforcedClass, Value, table};
use env::{Env, Files};
use metadata::controller::Bootstrap;
use wire::stored::metadata::MetadataRecord;

use crate::error::StartError;
use crate::{member, settings};

pub(crate) async fn check(env: &Env, config: &ServerConfig) -> Result<(), StartError> {
    let (files, dir) = (env.files().clone(), settings::metadata_dir(config));
    let is_controller = config.node.process_roles.controller;
    let static_voters = is_controller.then_some(config.quorum.voters.len());
    let statics = config.static_config().clone();
    env.blocking(move || {
        for class in check_java_classes(&files, &statics)? {
            tracing::error!("{class}");
        }
        if let Err(source) = controller::check_stored(&files, &dir, static_voters) {
            return Err(StartError::StoredMetadata { dir, source: Box::new(source) });
        }
        if is_controller {
            match read_bootstrap(&files, &dir) {
                // A directory that cannot be read is reported when it is opened.
                Ok(_) | Err(StartError::Quorum(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    })
    .await
}

/// Returns the classes that the node starts without. Earlier releases accepted them, and an upgrade
/// must not take a node down. Waits for the disk.
///
/// # Errors
/// There are such classes, and Ottla has not run on any of the node's directories.
pub fn check_java_classes(
    files: &Files,
    statics: &StaticConfig,
) -> Result<Vec<UnenforcedClass>, StartError> {
    let classes = statics.unenforced_classes();
    if classes.is_empty() {
        return Ok(classes);
    }
    let mut dirs: Vec<String> = member::log_dirs(statics).map(str::to_owned).collect();
    if dirs.is_empty() {
        let default = table::find(table::broker(), "log.dir").and_then(Value::default_of);
        dirs.extend(default.map(|dir| dir.to_string()));
    }
    dirs.extend(statics.get("metadata.log.dir").map(|dir| dir.trim().to_owned()));
    if dirs.iter().any(|dir| has_run_on(files, Path::new(dir))) {
        Ok(classes)
    } else {
        Err(StartError::JavaClasses(classes))
    }
}

/// Every release leaves its process ID in `.lock`; Apache Kafka's is empty, and `kafka-storage` makes
/// none. The other two files count because that write is not synced.
fn has_run_on(files: &Files, dir: &Path) -> bool {
    let voter_state = dir.join(quorum_node::METADATA_LOG_DIR).join("voter-state");
    // The lock file must not be opened: closing it would release a lock that this process holds.
    [dir.join(".lock"), dir.join(".ottla_running"), voter_state]
        .iter()
        .any(|path| files.metadata(path).is_ok_and(|file| file.len > 0))
}

/// Returns the records that a new cluster starts from, which the directory was formatted with. Waits
/// for the disk.
pub(crate) fn read_bootstrap(files: &Files, dir: &Path) -> Result<Bootstrap, StartError> {
    let Some(records) = quorum_node::bootstrap::read(files, dir)? else {
        return Ok(Bootstrap::initial());
    };
    let unusable = |reason: String| {
        StartError::Unsupported(format!(
            "cannot use the bootstrap metadata in {}: {reason}",
            dir.display()
        ))
    };
    let decoded = records.into_iter().map(|record| Ok(MetadataRecord::decode(record)?.0));
    let decoded: Result<Vec<_>, wire::DecodeError> = decoded.collect();
    let decoded = decoded.map_err(|error| unusable(error.to_string()))?;
    Bootstrap::from_records(decoded).map_err(|error| unusable(error.to_string()))
}
