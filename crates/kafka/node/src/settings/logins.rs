//! How a node logs in to the other nodes.

use client_core::{Sasl, Security};
use config::{NodeKeys, ServerConfig, StaticConfig, Value};
use web::RotatingPassword;

use super::ssl_settings;
use crate::error::StartError;

/// How this node connects to controllers.
pub fn to_controllers(config: &ServerConfig) -> Result<Security, StartError> {
    match config.listeners.controller_names.first() {
        Some(listener) => security(config, listener, "sasl.mechanism.controller.protocol"),
        None => Ok(Security::default()),
    }
}

/// How this node connects to brokers.
pub fn to_brokers(config: &ServerConfig) -> Result<Security, StartError> {
    let listener = &config.listeners.inter_broker;
    security(config, listener, "sasl.mechanism.inter.broker.protocol").map(Security::of_node)
}

/// How nodes connect to each other through a listener. The line that names the users of a mechanism
/// also says who the node itself is.
fn security(config: &ServerConfig, listener: &str, setting: &str) -> Result<Security, StartError> {
    let protocol = config.listeners.protocol(listener).map_or("PLAINTEXT", |it| it.name());
    let mechanism = match config.value(setting) {
        Some(Value::String(mechanism)) => mechanism.as_str(),
        _ => "",
    };
    let setting = login_setting(listener, mechanism);
    let (name, of) = (listener.to_lowercase(), mechanism.to_lowercase());
    let statics = config.static_config();
    let get = |setting: &str| {
        let own = statics.get(&format!("listener.name.{name}.{of}.{setting}"));
        let own = own.or_else(|| statics.get(&format!("listener.name.{name}.{setting}")));
        own.or_else(|| statics.get(setting)).map(str::to_owned)
    };
    let sasl = Sasl { mechanism, setting: &setting, line: statics.get(&setting), get: &get };
    let security = Security::with_login(protocol, ssl_settings(config, listener), &sasl)
        .map_err(|error| StartError::Unsupported(error.to_string()))?;
    let uses_sasl = protocol.starts_with("SASL_");
    Ok(match generated_password(statics, &setting).filter(|_| uses_sasl) {
        Some(password) => security.with_rotating_password(NodeKeys::USER, password),
        None => security,
    })
}

/// The nodes' password, if `--secure` has generated this JAAS setting.
fn generated_password(statics: &StaticConfig, setting: &str) -> Option<RotatingPassword> {
    let keys = statics.keys_of_login(setting)?.clone();
    Some(RotatingPassword::new(move || keys.current().password.clone()))
}

fn login_setting(listener: &str, mechanism: &str) -> String {
    let (listener, of) = (listener.to_lowercase(), mechanism.to_lowercase());
    format!("listener.name.{listener}.{of}.sasl.jaas.config")
}

/// The line by which this node logs in to brokers.
pub fn own_login(config: &ServerConfig) -> Option<&str> {
    config.static_config().get(&own_login_setting(config))
}

/// The password with which this node logs in to brokers, if `--secure` has generated it.
pub(crate) fn own_generated_password(config: &ServerConfig) -> Option<RotatingPassword> {
    generated_password(config.static_config(), &own_login_setting(config))
}

fn own_login_setting(config: &ServerConfig) -> String {
    let mechanism = match config.value("sasl.mechanism.inter.broker.protocol") {
        Some(Value::String(mechanism)) => mechanism.as_str(),
        _ => "",
    };
    login_setting(&config.listeners.inter_broker, mechanism)
}
