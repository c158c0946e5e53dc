//! Checks that this release can enforce the configuration and apply a directory's metadata, before
//! anything is written. A directory of a newer release stays exactly as that release left it.

use std::path::Path;

use config::{ServerConfig, StaticConfig};
use env::{Env, Files};
use metadata::controller::Bootstrap;
use wire::stored::metadata::MetadataRecord;

use crate::error::StartError;
use crate::settings;

pub(crate) async fn check(env: &Env, config: &ServerConfig) -> Result<(), StartError> {
    let (files, dir) = (env.files().clone(), settings::metadata_dir(config));
    let is_controller = config.node.process_roles.controller;
    let static_voters = is_controller.then_some(config.quorum.voters.len());
    check_java_classes(config.static_config())?;
    env.blocking(move || {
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

/// Without such a class, the node would allow what it forbids.
///
/// # Errors
/// The configuration has a Java class that enforces something.
pub fn check_java_classes(statics: &StaticConfig) -> Result<(), StartError> {
    let classes = statics.unenforced_classes();
    if classes.is_empty() { Ok(()) } else { Err(StartError::JavaClasses(classes)) }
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
