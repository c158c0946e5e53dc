//! Decides whether a node is secure, and where its keys and logins come from.

use std::path::Path;

use config::{Origin, StaticConfig};
use node::StartError;

use super::cluster_file::ClusterFile;
use super::{CLUSTER_FILE, LISTENER, folder, guard, secure_folder};
use crate::launch::start::{StartArguments, describes_node, read};

/// How a secure node gets its keys and logins.
#[derive(Debug)]
pub(crate) enum Chosen {
    /// From its `node.properties`. A node that joins a cluster brings that of the cluster.
    Generated(Option<Box<ClusterFile>>),
    /// From a configuration that is secure by itself.
    Configured,
}

/// Returns the settings of a node, and whether it is secure: because of its arguments, or because its
/// log directory belongs to one that was. `settings` reads them with or without the secure defaults.
/// If the node to join is a file, `join` becomes the address in it.
///
/// # Errors
/// A file cannot be read, or the configuration cannot be made secure.
pub(crate) fn choose(
    arguments: &StartArguments,
    settings: impl Fn(bool) -> Result<StaticConfig, config::Error>,
    join: &mut Option<String>,
) -> Result<(Option<Chosen>, StaticConfig), StartError> {
    let (invitation, has_file) = (invitation(join)?, arguments.file.is_some());
    let (plain, secure) = (settings(false)?, settings(true)?);
    // A file with a quorum does not use the default data directory.
    let is_complete = has_file && plain.names_quorum();
    let located = if is_complete { &plain } else { &secure };
    let was_secure = secure_folder(located).is_some();
    let is_secure = arguments.secure || invitation.is_some() || was_secure;
    if has_file && join.is_some() && (is_complete || !is_secure && describes_node(&plain)) {
        return Err(StartError::Unsupported(
            "--join takes the node's ID and its quorum from the cluster: remove node.id, \
             process.roles and controller.quorum.* from the configuration file"
                .to_owned(),
        ));
    }
    if !is_secure {
        return Ok((None, plain));
    }
    let no_folder = || StartError::Unsupported("--secure needs log.dirs".to_owned());
    let folder = folder(located).ok_or_else(no_folder)?;
    if has_file {
        match guard::check_alone(&plain) {
            // Waiving the checks does not remove the defaults on which a file relies.
            Err(_) if uses_generated_listeners(&secure) => {}
            Err(reason) if !was_secure && !guard::is_waived(&plain) => {
                return Err(StartError::Unsupported(format!(
                    "the configuration file does not fit a secure node: {reason}. Leave only \
                     log.dirs and your own settings in it, or name its listeners {LISTENER} and \
                     CONTROLLER"
                )));
            }
            Err(reason) if !guard::is_waived(&plain) => {
                let reason =
                    format!("{reason}; --secure needs listeners named {LISTENER} and CONTROLLER");
                return Err(guard::insecure(&folder, &reason));
            }
            _ => return Ok((Some(Chosen::Configured), plain)),
        }
    } else if plain.origin("process.roles") != Some(&Origin::BuiltIn) {
        return Err(StartError::Unsupported(
            "--secure cannot be used when process.roles is set: configure TLS and SASL in the \
             same place, or unset it"
                .to_owned(),
        ));
    }
    if join.is_some() && invitation.is_none() && !was_secure {
        return Err(StartError::Unsupported(format!(
            "to join a secure cluster, copy {CLUSTER_FILE} from the data directory of one of its \
             nodes, and use --join {CLUSTER_FILE}"
        )));
    }
    Ok((Some(Chosen::Generated(invitation.map(Box::new))), secure))
}

/// The same for the entry point of another product's image, whose configuration is complete.
pub(crate) fn choose_in_container(settings: &StaticConfig) -> Option<Chosen> {
    secure_folder(settings)?;
    Some(Chosen::Configured)
}

fn uses_generated_listeners(settings: &StaticConfig) -> bool {
    let is_broker = settings.get("process.roles").is_none_or(|roles| roles.contains("broker"));
    let prefix = format!("{}://", if is_broker { LISTENER } else { "CONTROLLER" });
    let mut listeners = settings.get("listeners").unwrap_or_default().split(',');
    listeners.any(|listener| listener.trim().starts_with(&prefix))
}

fn invitation(join: &mut Option<String>) -> Result<Option<ClusterFile>, StartError> {
    let Some(path) = join.as_deref().filter(|path| Path::new(path).is_file()) else {
        return Ok(None);
    };
    let file = ClusterFile::parse(path, &read(Path::new(path))?)?;
    if file.bootstrap.is_empty() {
        return Err(StartError::Unsupported(format!(
            "{path} has no bootstrap.servers yet: copy it again once the first node has started"
        )));
    }
    *join = Some(file.bootstrap.clone());
    Ok(Some(file))
}
