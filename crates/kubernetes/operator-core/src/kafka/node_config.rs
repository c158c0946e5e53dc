//! The `server.properties` of a node.

use std::collections::BTreeMap;

use config::{Origin, ServerConfig, StaticConfig};

use super::addresses::{self, Address};
use super::names::{
    self, CONTROLLER_LISTENER, CONTROLLER_PORT, METRICS_PORT, REPLICATION_LISTENER,
};
use super::plan::{Node, Plan};
use super::spec::{Listener, is_dynamic, service_settings};
use crate::cluster::{OPERATOR_NAME, ORGANIZATION, REPLICATION_PORT};
use crate::{Object, Step, Stop};

/// Where a node's Secret is mounted.
pub(super) const SECRETS: &str = "/etc/kafka/secrets";
/// The settings that only matter to an empty directory, so that a change needs no restart.
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const BOOTSTRAP_ENABLE: &str = "cluster.bootstrap.enable";

pub(super) type Config = BTreeMap<String, String>;

/// Returns the settings that are applied to the running cluster.
pub(super) fn dynamic(plan: &Plan<'_>) -> Config {
    let all = plan.spec.config.clone().into_iter().chain(plan.factors.settings());
    all.filter(|(name, _)| is_dynamic(name)).collect()
}

/// Returns the settings whose change needs a restart, wherever the pod is placed.
pub(super) fn fixed(plan: &Plan<'_>, node: &Node<'_>) -> Step<Config> {
    let mut config =
        render(plan, node, |listener| addresses::advertised(plan, listener, node, None))?;
    config.retain(|name, _| {
        !is_dynamic(name) && name != BOOTSTRAP_SERVERS && name != BOOTSTRAP_ENABLE
    });
    Ok(config)
}

/// Returns all settings of a node whose pod is on this Kubernetes node.
pub(super) fn complete(plan: &Plan<'_>, node: &Node<'_>, machine: Option<&Object>) -> Step<Config> {
    let mut config =
        render(plan, node, |listener| addresses::advertised(plan, listener, node, machine))?;
    if let (Some(key), Some(machine)) = (&plan.spec.rack_key, machine) {
        let Some(rack) = machine.label(key) else {
            let message =
                format!("node {}, where pod {} is, has no label {key}", machine.name(), node.name);
            return Err(Stop::failed("RackUnknown", message));
        };
        config.insert("broker.rack".to_owned(), rack.to_owned());
    }
    Ok(config)
}

/// Returns the settings of a client in a node's pod, for commands run with `kubectl exec`.
pub(super) fn admin(plan: &Plan<'_>) -> Config {
    let settings = [
        ("bootstrap.servers", plan.cluster.internal_bootstrap()),
        ("security.protocol", "SSL".to_owned()),
    ];
    let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value));
    settings.chain(stores("keystore.pem", "ca.crt")).collect()
}

/// Returns the settings that name two entries of the node's Secret.
fn stores(keystore: &str, truststore: &str) -> Config {
    let mut config = Config::new();
    for (store, file) in [("keystore", keystore), ("truststore", truststore)] {
        config.insert(format!("ssl.{store}.type"), "PEM".to_owned());
        config.insert(format!("ssl.{store}.location"), format!("{SECRETS}/{file}"));
    }
    config
}

/// Has the broker's own parser check the settings, so that no pod is restarted with invalid ones.
pub(super) fn check(plan: &Plan<'_>, node: &Node<'_>) -> Step {
    service_config::join();
    let mut statics = StaticConfig::new();
    for (name, value) in render(plan, node, |listener| Ok((listener.name.clone(), listener.port)))?
    {
        let origin = if plan.spec.config.contains_key(&name) {
            Origin::CommandLine
        } else {
            Origin::BuiltIn
        };
        statics.set(name, value, origin);
    }
    let config = ServerConfig::new(statics);
    let config =
        config.map_err(|error| Stop::invalid(format!("spec.kafka.config is invalid: {error}")))?;
    for warning in config.warnings() {
        plan.pass.warn("IgnoredField", format!("spec.kafka.config: {warning}"));
    }
    Ok(())
}

fn render(
    plan: &Plan<'_>,
    node: &Node<'_>,
    advertise: impl Fn(&Listener) -> Step<Address>,
) -> Step<Config> {
    let mut config = plan.spec.config.clone();
    config.extend(plan.factors.settings());
    let mut set = |name: &str, value: String| drop(config.insert(name.to_owned(), value));
    set("node.id", node.id.to_string());
    set("process.roles", node.member.roles.names().join(","));
    let mut directories = Vec::new();
    for volume in &node.pool.volumes {
        let directory = format!("{}/kafka-log{}", volume.mount_path(), node.id);
        if volume.has_metadata {
            set("metadata.log.dir", directory.clone());
        }
        directories.push(directory);
    }
    set("log.dirs", directories.join(","));
    // Only the founder forms a cluster, and only once. Any other empty directory has to join.
    let is_founder = plan.state.founder == Some(node.id);
    let mut controllers = plan.nodes();
    controllers
        .retain(|other| other.member.roles.controller && (!is_founder || other.id == node.id));
    let server =
        |other: &Node<'_>| names::address(&plan.cluster.pod_host(&other.name), CONTROLLER_PORT);
    set(BOOTSTRAP_SERVERS, controllers.iter().map(server).collect::<Vec<_>>().join(","));
    set(BOOTSTRAP_ENABLE, is_founder.to_string());
    if let Some((class, users)) = &plan.spec.authorization {
        let own = [plan.cluster.component(), OPERATOR_NAME.to_owned()];
        let own = own.iter().map(|name| format!("User:CN={name},O={ORGANIZATION}"));
        let users: Vec<String> =
            own.chain(users.iter().map(|name| format!("User:{name}"))).collect();
        set("authorizer.class.name", (*class).to_owned());
        set("super.users", users.join(";"));
    }
    set("metrics.listeners", format!("http://:{METRICS_PORT}"));
    set("connect.listeners", String::new());
    if plan.spec.services.iter().any(|service| service.is_tls()) {
        config.extend(stores("keystore.pem", "ca.crt"));
    }
    config.extend(service_settings(&plan.spec.services));
    config.extend(listeners(plan, node, advertise)?);
    Ok(config)
}

fn listeners(
    plan: &Plan<'_>,
    node: &Node<'_>,
    advertise: impl Fn(&Listener) -> Step<Address>,
) -> Step<Config> {
    let (roles, host) = (node.member.roles, plan.cluster.pod_host(&node.name));
    let (mut config, mut protocols) = (Config::new(), Vec::new());
    let mut set = |id: &str, name: &str, value: &str| {
        config
            .insert(format!("listener.name.{}.{name}", id.to_ascii_lowercase()), value.to_owned());
    };
    let mut secured = Vec::new();
    let mut open: Vec<(String, u16, Address)> = Vec::new();
    for (id, port, is_open) in [
        (CONTROLLER_LISTENER, CONTROLLER_PORT, roles.controller),
        (REPLICATION_LISTENER, REPLICATION_PORT, roles.broker),
    ] {
        protocols.push(format!("{id}:SSL"));
        set(id, "ssl.client.auth", "required");
        // Restrictions for clients must not cut nodes off from each other during a roll.
        for (name, any) in [("ssl.cipher.suites", ""), ("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")]
        {
            if plan.spec.config.contains_key(name) {
                set(id, name, any);
            }
        }
        secured.push((id.to_owned(), "keystore.pem".to_owned(), "ca.crt"));
        open.extend(is_open.then(|| (id.to_owned(), port, (host.clone(), port))));
    }
    let clients = plan.spec.listeners.iter().filter(|_| roles.broker);
    for listener in clients.clone() {
        let (id, sasl) = (listener.id(), if listener.is_sasl { "SASL_" } else { "" });
        protocols.push(format!("{id}:{sasl}{}", if listener.is_tls { "SSL" } else { "PLAINTEXT" }));
        if listener.is_tls {
            let own = listener.certificate.as_ref().map(|_| keystore_of(listener));
            let trusted = if listener.needs_certificate { "clients-ca.crt" } else { "ca.crt" };
            secured.push((id.clone(), own.unwrap_or_else(|| "keystore.pem".to_owned()), trusted));
        }
        open.push((id, listener.port, advertise(listener)?));
    }
    for (id, keystore, truststore) in secured {
        stores(&keystore, truststore).iter().for_each(|(name, value)| set(&id, name, value));
    }
    for listener in clients {
        listener.settings.iter().for_each(|(name, value)| set(&listener.id(), name, value));
    }
    let bound: Vec<String> = open.iter().map(|(id, port, _)| format!("{id}://:{port}")).collect();
    let advertised =
        open.iter().map(|(id, _, (host, port))| format!("{id}://{}", names::address(host, *port)));
    let mut set = |name: &str, value: String| drop(config.insert(name.to_owned(), value));
    set("listeners", bound.join(","));
    set("advertised.listeners", advertised.collect::<Vec<_>>().join(","));
    if roles.broker {
        set("inter.broker.listener.name", REPLICATION_LISTENER.to_owned());
    }
    set("listener.security.protocol.map", protocols.join(","));
    set("controller.listener.names", CONTROLLER_LISTENER.to_owned());
    Ok(config)
}

/// The entry of a node's Secret with the user's certificate for a listener.
pub(super) fn keystore_of(listener: &Listener) -> String {
    format!("listener-{}.pem", listener.name)
}
