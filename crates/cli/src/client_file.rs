//! The properties with which the commands of `ottla` connect.

use std::path::PathBuf;

use client::ClientConfig;
use env::Env;
use kafka_tools::connect::client_config;
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;

use super::{ClusterOptions, TIMEOUT};

/// The server without any options.
const LOCAL: &str = "localhost:9092";

/// Returns the properties of `--config`. Without it and without a server they are those that a
/// node on this machine wrote when it was started with `--secure`.
///
/// # Errors
/// The file cannot be read.
pub(super) fn properties(env: &Env, to: &ClusterOptions) -> Result<Properties, Error> {
    let files = env.files();
    if let Some(path) = &to.config {
        return Properties::load(files, path);
    }
    let own = || config::data_dir(|name| std::env::var(name).ok()).join("client.properties");
    let own: Option<PathBuf> = to.server.is_none().then(own);
    match own.filter(|own| files.exists(own).unwrap_or(false)) {
        Some(own) => Properties::load(files, &own.to_string_lossy()),
        None => Ok(Properties::default()),
    }
}

/// Returns how to connect: to `--server`, else to the server of the properties, else to a node on
/// this machine.
///
/// # Errors
/// A property is invalid.
pub(super) fn connection(
    to: &ClusterOptions,
    properties: &Properties,
) -> Result<ClientConfig, Error> {
    let server = to.server.as_deref().or_else(|| properties.get("bootstrap.servers"));
    let mut config = client_config(server.unwrap_or(LOCAL), "ottla", properties)?;
    config.api_timeout = TIMEOUT;
    Ok(config)
}
