//! The listeners of the application under test, from the options and from Kafka's settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use config::StaticConfig;
use config::endpoint::{HostPort, SecurityProtocol, is_loopback, parse_host_port};

use crate::{Error, Options};

/// A listener that every node has, on 127.0.0.1.
pub(crate) struct ClientListener {
    pub(crate) name: String,
    pub(crate) protocol: SecurityProtocol,
    /// One for each node; 0 is a free one.
    pub(crate) ports: Vec<u16>,
    advertised_host: String,
    /// One for each node; 0 is the bound one.
    advertised_ports: Vec<u16>,
}

impl ClientListener {
    /// Returns the entry of `advertised.listeners` for the node with this index.
    pub(crate) fn advertised(&self, index: usize, bound: SocketAddr) -> String {
        let port = match self.advertised_ports[index] {
            0 => bound.port(),
            port => port,
        };
        format!("{}://{}", self.name, HostPort { host: self.advertised_host.clone(), port })
    }

    /// Returns the name of a setting for only this listener.
    pub(crate) fn setting(&self, name: &str) -> String {
        format!("listener.name.{}.{name}", self.name.to_lowercase())
    }
}

/// Removes the settings that describe listeners. The first result is that of `bootstrap_servers`.
pub(crate) fn take(
    given: &mut StaticConfig,
    options: &Options,
) -> Result<Vec<ClientListener>, Error> {
    let mut remove = |name: &str| given.remove(name).map(|it| it.0).unwrap_or_default();
    let controllers = remove("controller.listener.names");
    let advertised = parse(&remove("advertised.listeners"), &controllers)?;
    let mut bound = parse(&remove("listeners"), &controllers)?;
    let protocols = config::parse_protocol_map(&remove("listener.security.protocol.map"))?;
    let port = remove("port");
    let of_brokers = remove("inter.broker.listener.name").trim().to_uppercase();
    let is_local = |host: &str| matches!(host, "" | "0.0.0.0" | "::") || is_loopback(host);
    if let Some((_, address)) = bound.iter().find(|it| !is_local(&it.1.host)) {
        return Err(Error::Invalid(format!(
            "cannot listen on {address}: `ottla dev` listens only on loopback addresses"
        )));
    }
    if bound.is_empty() {
        bound.clone_from(&advertised);
    }
    if bound.is_empty() {
        let name = secured(SecurityProtocol::Plaintext, options).name();
        let port = if port.trim().is_empty() { "0" } else { port.trim() };
        bound = parse(&format!("{name}://:{port}"), "")?;
    }
    if let Some((name, _)) = advertised.iter().find(|it| bound.iter().all(|own| own.0 != it.0)) {
        return Err(Error::Invalid(format!("the advertised listener {name} is not in listeners")));
    }
    if bound[0].0 == of_brokers {
        bound.rotate_left(1);
    }
    let mut listeners = Vec::new();
    for (name, address) in bound {
        let (host, port) = match advertised.iter().find(|it| it.0 == name) {
            Some((_, it)) if !it.host.is_empty() => (it.host.as_str(), it.port),
            _ if address.host == "localhost" => ("localhost", 0),
            _ => ("127.0.0.1", 0),
        };
        // Another port is that of a proxy.
        let port = if port == address.port { 0 } else { port };
        listeners.push(ClientListener {
            protocol: secured(protocol(&name, &protocols)?, options),
            ports: for_each_node(&[address.port], options.nodes)?,
            advertised_host: host.to_owned(),
            advertised_ports: for_each_node(&[port], options.nodes)?,
            name,
        });
    }
    if !options.ports.is_empty() {
        listeners[0].ports = for_each_node(&options.ports, options.nodes)?;
    }
    Ok(listeners)
}

/// Returns the names and addresses of a list of listeners, without those of controllers.
fn parse(list: &str, controllers: &str) -> Result<Vec<(String, HostPort)>, Error> {
    let mut listeners = Vec::new();
    for text in list.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let Some(((name, _), address)) = text.split_once("://").zip(parse_host_port(text)) else {
            return Err(Error::Invalid(format!("'{text}' is not a listener: NAME://HOST:PORT")));
        };
        let mut reserved = controllers.split(',').chain(["CONTROLLER"]);
        if !reserved.any(|it| it.trim().eq_ignore_ascii_case(name)) {
            listeners.push((name.to_uppercase(), address));
        }
    }
    Ok(listeners)
}

fn protocol(
    listener: &str,
    map: &BTreeMap<String, SecurityProtocol>,
) -> Result<SecurityProtocol, Error> {
    // Kafka's test kit, on which `@EmbeddedKafka` runs, defines this one.
    let implied = if listener == "EXTERNAL" { "PLAINTEXT" } else { listener };
    map.get(listener).copied().or_else(|| SecurityProtocol::from_name(implied)).ok_or_else(|| {
        Error::Invalid(format!("listener.security.protocol.map has no protocol for {listener}"))
    })
}

/// Adds what `--user` and `--tls` ask for.
fn secured(protocol: SecurityProtocol, options: &Options) -> SecurityProtocol {
    let has_tls = matches!(protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
    match (protocol.uses_sasl() || !options.users.is_empty(), has_tls || options.tls.is_some()) {
        (false, false) => SecurityProtocol::Plaintext,
        (false, true) => SecurityProtocol::Ssl,
        (true, false) => SecurityProtocol::SaslPlaintext,
        (true, true) => SecurityProtocol::SaslSsl,
    }
}

/// A single port is the first node's, and the others take the next ones.
fn for_each_node(ports: &[u16], nodes: u16) -> Result<Vec<u16>, Error> {
    match *ports {
        [0] => Ok(vec![0; usize::from(nodes)]),
        [first] => match first.checked_add(nodes - 1) {
            Some(last) => Ok((first..=last).collect()),
            None => Err(Error::Invalid(format!("port {first} is too high for {nodes} nodes"))),
        },
        _ if ports.len() == usize::from(nodes) => Ok(ports.to_vec()),
        _ => Err(Error::Invalid(format!("give one port, or one for each of the {nodes} nodes"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the bootstrap listener of two nodes, and what the second advertises on port 7.
    fn describe(settings: &str, ports: &[u16]) -> String {
        let mut given = StaticConfig::new();
        settings.split_whitespace().for_each(|it| given.set_argument(it).unwrap());
        let options = Options {
            nodes: 2,
            node_id: None,
            ports: ports.to_vec(),
            users: Vec::new(),
            tls: None,
            directory: "/data".into(),
            defaults: StaticConfig::new(),
            overrides: Vec::new(),
            services: &[],
            loggers: node::Loggers::none(),
        };
        match take(&mut given, &options) {
            Ok(all) => {
                let advertised = all[0].advertised(1, ([127, 0, 0, 1], 7).into());
                format!("{:?} {} {advertised}", all[0].ports, all[0].protocol)
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn listeners_are_read_as_test_setups_write_them() {
        for (settings, expected) in [
            ("", "[0, 0] PLAINTEXT PLAINTEXT://127.0.0.1:7"),
            ("port=10", "[10, 11] "),
            (
                "listeners=PLAINTEXT://localhost:10 port=20",
                "[10, 11] PLAINTEXT PLAINTEXT://localhost:7",
            ),
            (
                "listeners=CONTROLLER://:9,EXTERNAL://0.0.0.0:10",
                "[10, 11] PLAINTEXT EXTERNAL://127.0.0.1:7",
            ),
            ("advertised.listeners=SSL://kafka:10", "[10, 11] SSL SSL://kafka:7"),
            ("listeners=SSL://:10 advertised.listeners=SSL://proxy:20", "SSL://proxy:21"),
            (
                "listeners=SSL://:10,b://:20 inter.broker.listener.name=SSL \
                 listener.security.protocol.map=B:SASL_SSL",
                "[20, 21] SASL_SSL B://",
            ),
            ("listeners=PLAINTEXT://10.0.0.1:10", "only on loopback"),
            ("listeners=A://:10", "no protocol for A"),
            (
                "listeners=EXTERNAL://:10 listener.security.protocol.map=EXTERNAL=SSL",
                "EXTERNAL=SSL is not of the form",
            ),
            ("listeners=A://:10 listener.security.protocol.map=A:PLAINTEXT,a:SSL", "] SSL A://"),
            ("port=65535", "too high"),
            ("port=x", "is not a listener"),
        ] {
            let found = describe(settings, &[]);
            assert!(found.contains(expected), "{settings}: {found}");
        }
    }

    #[test]
    fn the_option_outranks_the_settings() {
        assert!(describe("port=10", &[30]).starts_with("[30, 31]"));
        assert!(describe("listeners=PLAINTEXT://:10", &[30, 0]).starts_with("[30, 0]"));
        assert!(describe("", &[1, 2, 3]).contains("one for each"));
    }
}
