//! Configurations that a node does not start with.

use config::ServerConfig;

use crate::error::StartError;
use crate::settings;

/// Whether a node can be what the configuration asks for.
///
/// # Errors
/// It cannot.
pub fn check(config: &ServerConfig) -> Result<(), StartError> {
    refuse_unsafe(config)
}

/// A file that asks for access control or logins must not start a node that lets everybody in.
fn refuse_unsafe(config: &ServerConfig) -> Result<(), StartError> {
    let refused = |error: &dyn std::error::Error| StartError::Unsupported(error.to_string());
    requests::authorizer(config).map_err(|error| refused(&error))?;
    requests::check_logins(config).map_err(|error| refused(&error))?;
    settings::to_controllers(config)?;
    settings::to_brokers(config).map(drop)
}
