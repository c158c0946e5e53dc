//! The ports and settings of the nodes.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use config::endpoint::is_loopback;
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, ListenOptions, Network, Port};
use serde_json::Value;
use system_topics::{Declaration, Listener, METRICS, POSTGRES};

use crate::listeners::{self, ClientListener};
use crate::on_demand::OnDemand;
use crate::{Error, Options, User, logins};

/// Returns the listeners of a service that get a free port, and a key in the start line.
pub(crate) fn served(service: &Declaration) -> impl Iterator<Item = &'static Listener> {
    let first = service.listeners.first().filter(|_| service.name != METRICS.name);
    first.into_iter().chain(service.listeners.iter().filter(|it| it.name == POSTGRES.name))
}

/// What differs from `ottla start`, so that a test waits for as little as possible.
const DEFAULTS: &[(&str, &str)] = &[
    ("metrics.listeners", ""),
    // Test suites clean up by deleting every topic that they list.
    ("deletion.protection.services.enable", "false"),
    // The data is deleted at the end.
    ("log.flush.before.ack", "false"),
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

/// Settings that the addresses, the faults or the cleanup depend on. Test setups have them, but no
/// client sees their effect.
const IGNORED: &[&str] = &[
    "advertised.host.name",
    "advertised.port",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "host.name",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "process.roles",
    "security.inter.broker.protocol",
];

/// What stays the same over the restarts of a node.
#[derive(Clone)]
pub(crate) struct NodeSettings {
    pub(crate) id: i32,
    pub(crate) address: SocketAddr,
    pub(crate) internal: SocketAddr,
    pub(crate) directory: PathBuf,
    pub(crate) config: ServerConfig,
    /// The users that this node creates.
    pub(crate) users: Vec<User>,
    pub(crate) on_demand: OnDemand,
}

/// A cluster before its start.
pub(crate) struct Plan {
    /// The first one hosts the services.
    pub(crate) nodes: Vec<NodeSettings>,
    pub(crate) ids: RangeInclusive<i32>,
    /// Linux gives a bound port to nobody who asks for a free one, but lets a node bind it again
    /// while the first socket does not listen. Other systems do not allow that, so they have none.
    pub(crate) reserved: Vec<Port>,
    pub(crate) warnings: Vec<String>,
    /// See [`logins::for_clients`].
    pub(crate) for_clients: Value,
}

/// Where a node listens.
struct Addresses {
    id: i32,
    /// One for each client listener.
    clients: Vec<SocketAddr>,
    internal: SocketAddr,
    controller: SocketAddr,
}

/// Port 0 is a free one.
pub(crate) fn bind(env: &Env, port: u16) -> Result<Port, Error> {
    Ok(env.network().bind((Ipv4Addr::LOCALHOST, port).into(), &ListenOptions::default())?)
}

pub(crate) fn plan(env: &Env, options: &Options) -> Result<Plan, Error> {
    let mut given = StaticConfig::new();
    options.overrides.iter().try_for_each(|argument| given.set_argument(argument))?;
    let (ids, listeners) = (take_ids(&mut given, options)?, listeners::take(&mut given, options)?);
    let ignored = IGNORED.iter().filter(|name| given.remove(name).is_some());
    let mut warnings =
        Vec::from_iter(ignored.map(|name| format!("ignoring {name}, which `ottla dev` chooses")));
    let mut chosen = options.defaults.clone();
    if options.nodes > 1 {
        let warehouse = format!("file://{}", options.directory.join("warehouse").display());
        chosen.set("iceberg.warehouse.url", warehouse, Origin::CommandLine);
    }
    for (name, value) in given.iter() {
        check_override(name, value, options.nodes.into())?;
        chosen.set(name, value, Origin::CommandLine);
    }
    logins::configure(&mut chosen, &listeners, options);
    // The fixed ports come first, so that none of them is chosen as a free one.
    let fixed = listeners.iter().flat_map(|it| &it.ports).filter(|port| **port != 0);
    let mut reserved = fixed.map(|port| bind(env, *port)).collect::<Result<Vec<_>, _>>()?;
    let mut reserve = || {
        let port = bind(env, 0)?;
        let address = port.address();
        reserved.push(port);
        Ok::<_, Error>(address)
    };
    for service in options.services {
        choose_ports(&mut chosen, service.declaration, &mut reserve)?;
    }
    let mut all = Vec::new();
    for (index, id) in ids.clone().enumerate() {
        let clients = listeners.iter().map(|it| match it.ports[index] {
            0 => reserve(),
            port => Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, port))),
        });
        let clients = clients.collect::<Result<Vec<_>, _>>()?;
        all.push(Addresses { id, clients, internal: reserve()?, controller: reserve()? });
    }
    let nodes = (0..all.len()).map(|index| plan_node(index, &all, &listeners, &chosen, options));
    let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
    nodes[0].users.clone_from(&options.users);
    nodes[0].on_demand = OnDemand::new(options.services, &given, &chosen);
    warnings.extend(nodes[0].config.warnings());
    if !Network::balances_shared_ports() {
        reserved.clear();
    }
    let servers = Vec::from_iter(nodes.iter().map(|node| node.address.to_string())).join(",");
    let for_clients = logins::for_clients(&servers, &listeners[0], &chosen, options);
    Ok(Plan { nodes, ids, reserved, warnings, for_clients })
}

fn take_ids(given: &mut StaticConfig, options: &Options) -> Result<RangeInclusive<i32>, Error> {
    let [node_id, broker_id] = ["node.id", "broker.id"].map(|name| given.remove(name));
    let text = options.node_id.map(|id| id.to_string());
    let text = text.or_else(|| Some(node_id.or(broker_id)?.0)).unwrap_or_else(|| "1".to_owned());
    let first = text.trim().parse::<i32>().ok().filter(|id| *id >= 0);
    let ids = first.and_then(|id| Some(id..=id.checked_add(i32::from(options.nodes) - 1)?));
    ids.ok_or_else(|| Error::Invalid(format!("{text} is not a valid node ID")))
}

fn plan_node(
    index: usize,
    all: &[Addresses],
    listeners: &[ClientListener],
    chosen: &StaticConfig,
    options: &Options,
) -> Result<NodeSettings, Error> {
    let Addresses { id, ref clients, internal, controller } = all[index];
    let directory = options.directory.join(format!("node-{id}"));
    // `log.dirs` is a list, so a comma would put the data elsewhere.
    let path = directory
        .to_str()
        .filter(|path| !path.contains(','))
        .ok_or_else(|| Error::Invalid("TMPDIR must be a UTF-8 path without a comma".to_owned()))?;
    let mut settings = defaults(path, index, options.nodes, chosen);
    let mut set = |name: &str, value: &str| settings.set(name, value, Origin::CommandLine);
    let is_taken = listeners.iter().any(|it| it.name == "INTERNAL");
    let own = if is_taken { "DEV_INTERNAL" } else { "INTERNAL" };
    let list = |entry: &dyn Fn(&ClientListener, SocketAddr) -> String| {
        Vec::from_iter(listeners.iter().zip(clients).map(|(it, at)| entry(it, *at))).join(",")
    };
    let bound = list(&|it, at| format!("{}://{at}", it.name));
    let advertised = list(&|it, at| it.advertised(index, at));
    let map = list(&|it, _| format!("{}:{}", it.name, it.protocol));
    set("listeners", &format!("{bound},{own}://{internal},CONTROLLER://{controller}"));
    set("advertised.listeners", &format!("{advertised},{own}://{internal}"));
    set("listener.security.protocol.map", &format!("{map},{own}:PLAINTEXT,CONTROLLER:PLAINTEXT"));
    set("inter.broker.listener.name", own);
    set("node.id", &id.to_string());
    let voters = Vec::from_iter(all.iter().map(|it| format!("{}@{}", it.id, it.controller)));
    set("controller.quorum.voters", &voters.join(","));
    if index > 0 {
        let registry = chosen.get("schema.registry.listeners").unwrap_or_default();
        set("confluent.schema.registry.url", registry);
    }
    for (name, value) in chosen.iter() {
        set(name, if index > 0 && is_service_listener(name) { "" } else { value });
    }
    let config = ServerConfig::new(settings)?;
    node::refusals::check(&config)?;
    // Nobody reads the log of a test that passes.
    let unknown = config.unknown_settings();
    if !unknown.is_empty() {
        return Err(Error::Invalid(format!("unknown settings: {}", unknown.join(", "))));
    }
    let (users, on_demand) = (Vec::new(), OnDemand::default());
    Ok(NodeSettings { id, address: clients[0], internal, directory, config, users, on_demand })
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

fn defaults(directory: &str, index: usize, nodes: u16, chosen: &StaticConfig) -> StaticConfig {
    let mut settings = StaticConfig::without_file(directory);
    let mut set = |name: &str, value: &str| settings.set(name, value, Origin::CommandLine);
    DEFAULTS.iter().for_each(|(name, value)| set(name, value));
    REPLICATION_FACTORS.iter().for_each(|name| set(name, &nodes.min(3).to_string()));
    for protocol in ["consumer", "share", "streams"] {
        // A default must not contradict a minimum that the user has set.
        for (name, value) in [("assignment.interval.ms", "0"), ("heartbeat.interval.ms", "500")] {
            let minimum = chosen.get(&format!("group.{protocol}.min.{name}")).map(str::trim);
            let is_higher = |it: &&str| it.parse::<u32>().ok() > value.parse::<u32>().ok();
            set(&format!("group.{protocol}.{name}"), minimum.filter(is_higher).unwrap_or(value));
        }
        set(&format!("group.{protocol}.min.heartbeat.interval.ms"), "1");
    }
    // The first election begins soon and is not split. On a slow machine a later node wins it.
    set("controller.quorum.election.timeout.ms", &(60 * (index + 1).min(5).pow(2)).to_string());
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
    if is_service_listener(name) && !value.split(',').map(str::trim).all(is_local) {
        return Err(Error::Invalid(format!(
            "cannot override {name}: `ottla dev` listens only on loopback addresses; use `ottla start`"
        )));
    }
    if name.ends_with(".replication.factor") && value.trim().parse().is_ok_and(|it: i32| it > nodes)
    {
        return Err(Error::Invalid(format!("{name}={value} exceeds the number of nodes, {nodes}")));
    }
    Ok(())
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
