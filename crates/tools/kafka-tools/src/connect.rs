//! Connects to a cluster.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster};
use env::Env;

use crate::error::Error;
use crate::jaas;
use crate::options::Given;
use crate::properties::Properties;
use crate::terminal::Terminal;

/// The pause between attempts while no broker answers.
const PAUSE: Duration = Duration::from_millis(250);

/// Reads the settings of a connection from a tool's properties.
///
/// # Errors
/// A property is invalid, or the security protocol is not supported.
pub fn client_config(
    servers: &str,
    client_id: &str,
    properties: &Properties,
) -> Result<ClientConfig, Error> {
    let security = jaas::security_of(properties, &std::env::var(jaas::OPTIONS).unwrap_or_default());
    let client_id = properties.get("client.id").unwrap_or(client_id);
    let mut config = ClientConfig::new(servers, client_id)?;
    config.security = security?;
    config.rack =
        client_core::Str::copy_from(properties.get("client.rack").unwrap_or_default().trim());
    if let Some(timeout) = properties.ms("request.timeout.ms")? {
        config.request_timeout = timeout;
    }
    if let Some(timeout) = properties.ms("default.api.timeout.ms")? {
        config.api_timeout = timeout;
    }
    Ok(config)
}

/// Connects to a cluster and checks that at least one broker answers. If none does, retries until
/// `default.api.timeout.ms`, because the brokers may be starting. Apache Kafka's tools do the same;
/// this function also reports the first error at once.
///
/// # Errors
/// No broker answers in time.
pub(crate) async fn connect(
    env: &Env,
    config: ClientConfig,
    terminal: &mut Terminal,
) -> Result<Cluster, Error> {
    let (timeout, began) = (config.api_timeout, env.now());
    let cluster = Cluster::new(env, config);
    let mut told = false;
    loop {
        let error = match cluster.any().await {
            Ok(_) => return Ok(cluster),
            Err(error) if error.is_denial() => return Err(error.into()),
            Err(error) => error,
        };
        let waited = env.now().duration_since(began);
        if waited + PAUSE >= timeout {
            return Err(Error::Refused(format!(
                "{error}. Is the broker running, and is --bootstrap-server one of its listeners?"
            )));
        }
        if !told {
            told = true;
            let seconds = timeout.as_secs_f32();
            terminal.print_error(format!("WARN {error}; retrying for {seconds} s"));
        }
        env.sleep(PAUSE).await;
    }
}

/// Connects as `--bootstrap-server` or `--bootstrap-controller` and `--command-config` say.
///
/// # Errors
/// Neither or both servers are given, the properties are invalid, or no server answers in time.
pub(crate) async fn admin(
    env: &Env,
    given: &Given,
    terminal: &mut Terminal,
) -> Result<Admin, Error> {
    let properties = Properties::of(env.files(), given.one("command-config")?, &[])?;
    admin_with(env, given, terminal, &properties).await
}

/// Does the same as [`admin`], with properties that were read before.
///
/// # Errors
/// The same as [`admin`].
pub(crate) async fn admin_with(
    env: &Env,
    given: &Given,
    terminal: &mut Terminal,
    properties: &Properties,
) -> Result<Admin, Error> {
    let refuse = |text: &str| Err(Error::Refused(text.to_owned()));
    let (servers, controllers) =
        match (given.one("bootstrap-server")?, given.one("bootstrap-controller")?) {
            (Some(servers), None) => (servers, false),
            (None, Some(controllers)) => (controllers, true),
            (Some(_), Some(_)) => {
                return refuse(
                    "You cannot specify both --bootstrap-controller and --bootstrap-server.",
                );
            }
            (None, None) => {
                return refuse(
                    "You must specify either --bootstrap-controller or --bootstrap-server.",
                );
            }
        };
    let mut config = client_config(servers, "adminclient-1", properties)?;
    config.controllers = controllers;
    Ok(Admin::new(&connect(env, config, terminal).await?))
}
