//! The ports and settings of the nodes.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use config::endpoint::is_loopback;
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, ListenOptions, Network, Port};
use system_topics::{Declaration, Listener, METRICS, POSTGRES};

use crate::{Error, Options};

/// The listener of the application under test. The cluster's own clients use `INTERNAL`.
pub(crate) const CLIENT_LISTENER: &str = "PLAINTEXT";
/// The node that hosts the services.
pub(crate) const SERVICE_NODE: i32 = 1;

/// Returns the listeners of a service that get a free port, and a key in the start line.
pub(crate) fn served(service: &Declaration) -> impl Iterator<Item = &'static Listener> {
    let first = service.listeners.first().filter(|_| service.name != METRICS.name);
    first.into_iter().chain(service.listeners.iter().filter(|it| it.name == POSTGRES.name))
}

/// What differs from `ottla start`, so that a test waits for as little as possible.
const DEFAULTS: &[(&str, &str)] = &[
    (
        "listener.security.protocol.map",
        "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
    ("inter.broker.listener.name", "INTERNAL"),
    ("auto.replication.factor.enable", "false"),
    ("metrics.listeners", ""),
    // Test suites clean up by deleting every topic that they list.
    ("deletion.protection.services.enable", "false"),
    ("log.dirs.min.free.bytes", "16777216"),
    ("replica.fetch.backoff.ms", "50"),
    ("broker.heartbeat.interval.ms", "500"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("connect.offset.storage.partitions", "1"),
    ("connect.status.storage.partitions", "1"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

const REPLICATION_FACTORS: [&str; 4] = [
    "default.replication.factor",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "share.coordinator.state.topic.replication.factor",
];

/// Settings that the addresses, the faults or the cleanup depend on.
const RESERVED: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
];

/// What stays the same over the restarts of a node.
pub(crate) struct NodeSettings {
    pub(crate) id: i32,
    pub(crate) address: SocketAddr,
    pub(crate) internal: SocketAddr,
    pub(crate) directory: PathBuf,
    pub(crate) config: ServerConfig,
}

pub(crate) fn free_port(env: &Env) -> Result<Port, Error> {
    Ok(env.network().bind((Ipv4Addr::LOCALHOST, 0).into(), &ListenOptions::default())?)
}

/// Returns the settings of all nodes, and the sockets that reserve their ports.
///
/// Linux gives a bound port to nobody who asks for a free one, but lets a node bind it again while
/// the first socket does not listen. Other systems do not allow that, so nothing stays reserved.
pub(crate) fn plan(env: &Env, options: &Options) -> Result<(Vec<NodeSettings>, Vec<Port>), Error> {
    let mut ports = Vec::new();
    let mut reserve = || {
        let port = free_port(env)?;
        let address = port.address();
        ports.push(port);
        Ok::<_, Error>(address)
    };
    let mut chosen = StaticConfig::new();
    if options.nodes > 1 {
        let warehouse = format!("file://{}", options.directory.join("warehouse").display());
        chosen.set("iceberg.warehouse.url", warehouse, Origin::CommandLine);
    }
    options.overrides.iter().try_for_each(|argument| chosen.set_argument(argument))?;
    for service in options.services {
        choose_ports(&mut chosen, service.declaration, &mut reserve)?;
    }
    chosen.iter().try_for_each(|(name, value)| check_override(name, value, options.nodes))?;
    let controllers = (1..=options.nodes).map(|id| Ok((id, reserve()?)));
    let controllers = controllers.collect::<Result<Vec<_>, Error>>()?;
    let voters: Vec<_> = controllers.iter().map(|(id, at)| format!("{id}@{at}")).collect();
    let mut nodes = Vec::new();
    for (id, controller) in controllers {
        let (address, internal) = (reserve()?, reserve()?);
        let directory = options.directory.join(format!("node-{id}"));
        // `log.dirs` is a list, so a comma would put the data elsewhere.
        let path = directory.to_str().filter(|path| !path.contains(',')).ok_or_else(|| {
            Error::Invalid("TMPDIR must be a UTF-8 path without a comma".to_owned())
        })?;
        let mut settings = defaults(path, id, options.nodes);
        let mut set = |name, value: &str| settings.set(name, value, Origin::CommandLine);
        let advertised = format!("{CLIENT_LISTENER}://{address},INTERNAL://{internal}");
        set("listeners", &format!("{advertised},CONTROLLER://{controller}"));
        set("advertised.listeners", &advertised);
        set("controller.quorum.voters", &voters.join(","));
        if id != SERVICE_NODE {
            let registry = chosen.get("schema.registry.listeners").unwrap_or_default();
            set("confluent.schema.registry.url", registry);
        }
        for (name, value) in chosen.iter() {
            set(name, if id != SERVICE_NODE && is_service_listener(name) { "" } else { value });
        }
        let config = ServerConfig::new(settings)?;
        node::refusals::check(&config)?;
        // Nobody reads the log of a test that passes.
        if let Some(warning) = config.warnings().first() {
            return Err(Error::Invalid(format!(
                "`ottla dev` treats this warning as an error: {warning}"
            )));
        }
        nodes.push(NodeSettings { id, address, internal, directory, config });
    }
    Ok((nodes, if Network::balances_shared_ports() { ports } else { Vec::new() }))
}

/// Sets the listeners of a service that the user has neither set nor turned off.
fn choose_ports(
    chosen: &mut StaticConfig,
    service: &Declaration,
    reserve: &mut dyn FnMut() -> Result<SocketAddr, Error>,
) -> Result<(), Error> {
    let first = service.listeners.first().and_then(|it| chosen.get(it.setting));
    let is_named = config::services::is_named(chosen, service).unwrap_or(true);
    let runs = first.map_or(is_named, |urls| !urls.trim().is_empty());
    for listener in served(service) {
        if runs && chosen.get(listener.setting).is_none() {
            let value = listener.value("127.0.0.1", reserve()?.port());
            chosen.set(listener.setting, value, Origin::CommandLine);
        }
    }
    Ok(())
}

fn defaults(directory: &str, id: i32, nodes: i32) -> StaticConfig {
    let mut settings = StaticConfig::without_file(directory);
    let mut set = |name: &str, value: &str| settings.set(name, value, Origin::CommandLine);
    DEFAULTS.iter().for_each(|(name, value)| set(name, value));
    REPLICATION_FACTORS.iter().for_each(|name| set(name, &nodes.to_string()));
    for protocol in ["consumer", "share", "streams"] {
        set(&format!("group.{protocol}.assignment.interval.ms"), "0");
        set(&format!("group.{protocol}.min.heartbeat.interval.ms"), "1");
        set(&format!("group.{protocol}.heartbeat.interval.ms"), "500");
    }
    set("node.id", &id.to_string());
    // The first election begins soon and is not split. On a slow machine a later node wins it.
    set("controller.quorum.election.timeout.ms", &(60 * id * id).to_string());
    settings
}

fn is_service_listener(name: &str) -> bool {
    name.ends_with(".listeners") && name != "early.start.listeners" || name.ends_with(".listener")
}

fn check_override(name: &str, value: &str, nodes: i32) -> Result<(), Error> {
    let is_local = |url: &str| {
        let address = url.split_once("://").map_or(url, |(_, address)| address);
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        matches!(url, "" | "auto") || is_loopback(host.trim_matches(['[', ']']))
    };
    let reason = if RESERVED.contains(&name) {
        "chooses this setting itself"
    } else if is_service_listener(name) && !value.split(',').map(str::trim).all(is_local) {
        "listens only on loopback addresses"
    } else if name.ends_with(".replication.factor")
        && value.trim().parse().is_ok_and(|it: i32| it > nodes)
    {
        return Err(Error::Invalid(format!("{name}={value} exceeds the number of nodes, {nodes}")));
    } else {
        return Ok(());
    };
    Err(Error::Invalid(format!("cannot override {name}: `ottla dev` {reason}; use `ottla start`")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declared_listener_gets_a_free_port_if_its_service_runs() {
        const TOY: Declaration = Declaration {
            listeners: &[system_topics::on_localhost!("visit-count", "visits.listeners", 8099)],
            ..Declaration::stateless("visits", "Visit counter")
        };
        let mut chosen = StaticConfig::new();
        let mut reserve = || Ok::<_, Error>(SocketAddr::from((Ipv4Addr::LOCALHOST, 7)));
        choose_ports(&mut chosen, &TOY, &mut reserve).unwrap();
        chosen.set("services.enabled", "", Origin::CommandLine);
        choose_ports(&mut chosen, &system_topics::SQL, &mut reserve).unwrap();
        let expected = [("services.enabled", ""), ("visits.listeners", "http://127.0.0.1:7")];
        assert_eq!(Vec::from_iter(chosen.iter()), expected);
    }
}
