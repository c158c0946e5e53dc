//! Reads the services of `spec.ottla`, which brokers host beside their listeners.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Listener;
use crate::Field;
use crate::cluster::ClusterRef;

const METHOD: &str = "authentication.method";
/// The console reaches the SQL server only without TLS, so it gets a listener inside the pod.
const SQL_FOR_CONSOLE: &str = "http://localhost:8089";

/// A port of a service. The first endpoint's name is the suffix of the Kubernetes Service.
struct Endpoint {
    name: &'static str,
    setting: &'static str,
    /// The scheme and the port, without TLS and with it.
    addresses: [(&'static str, u16); 2],
}

const fn http(name: &'static str, setting: &'static str, port: u16) -> Endpoint {
    Endpoint { name, setting, addresses: [("http", port), ("https", port)] }
}

/// By their field in `spec.ottla`. A node serves these on loopback unless they are turned off.
const HTTP: [(&str, &[Endpoint]); 4] = [
    ("console", &[http("console", "console.listeners", 8080)]),
    ("schemaRegistry", &[http("schema-registry", "schema.registry.listeners", 8081)]),
    ("restProxy", &[http("rest-proxy", "rest.proxy.listeners", 8082)]),
    ("sql", &[http("sql", "ksql.listeners", 8088)]),
];

/// It stays on loopback by default, since turning it off would restart the pods of every cluster.
const ICEBERG: &[Endpoint] = &[http("iceberg", "iceberg.listeners", 8181)];

const AMQP: &[Endpoint] = &[
    Endpoint {
        name: "amqp",
        setting: "amqp.listeners",
        addresses: [("amqp", 5672), ("amqps", 5671)],
    },
    Endpoint {
        name: "amqp-management",
        setting: "amqp.management.listeners",
        addresses: [("http", 15_672), ("https", 15_671)],
    },
];

pub(crate) struct Service {
    field: &'static str,
    endpoints: &'static [Endpoint],
    tls: Option<bool>,
    /// Who may connect; everybody if it is empty.
    pub(crate) peers: Vec<Value>,
}

pub(crate) struct Port {
    pub(crate) name: &'static str,
    pub(crate) scheme: &'static str,
    pub(crate) number: u16,
    setting: &'static str,
}

impl Service {
    pub(crate) fn name(&self, cluster: &ClusterRef) -> String {
        format!("{}-{}", cluster.name, self.endpoints[0].name)
    }

    pub(crate) fn is_tls(&self) -> bool {
        self.tls == Some(true)
    }

    pub(crate) fn ports(&self) -> impl Iterator<Item = Port> {
        self.endpoints.iter().map(|&Endpoint { name, setting, addresses }| {
            let (scheme, number) = addresses[usize::from(self.is_tls())];
            Port { name, scheme, number, setting }
        })
    }
}

/// The settings that are always the operator's.
pub(super) fn reserved() -> impl Iterator<Item = &'static str> {
    HTTP.into_iter().flat_map(|(_, endpoints)| endpoints).map(|endpoint| endpoint.setting)
}

/// Returns the settings that turn these services on, and the others off.
pub(crate) fn settings(services: &[Service]) -> BTreeMap<String, String> {
    let mut settings: BTreeMap<_, _> =
        reserved().map(|it| (it.to_owned(), String::new())).collect();
    let has_console = services.iter().any(|service| service.field == "console");
    for Port { name, scheme, number, setting } in services.iter().flat_map(Service::ports) {
        let mut urls = format!("{scheme}://:{number}");
        if has_console && (name, scheme) == ("sql", "https") {
            urls = format!("{urls},{SQL_FOR_CONSOLE}");
        }
        settings.insert(setting.to_owned(), urls);
    }
    settings
}

/// Returns the listener through which services act for their clients, as `service::Access` chooses.
fn backing<'a>(
    listeners: &'a [Listener],
    config: &BTreeMap<String, String>,
) -> Option<&'a Listener> {
    let get = |name: &str| config.get(name).map_or("", |value| value.trim());
    let named = get("authentication.listener.name");
    let is_named = |it: &&Listener| named.is_empty() || it.id().eq_ignore_ascii_case(named);
    let sasl = listeners.iter().filter(is_named).find(|it| it.is_sasl);
    let plain = listeners.iter().find(|it| !it.is_sasl && !it.is_tls);
    let anonymous = listeners.iter().find(|it| !it.is_sasl && !it.needs_certificate);
    match get(METHOD) {
        "BASIC" | "BEARER" => sasl,
        "" => plain.or(sasl).or(anonymous),
        _ => plain.or(anonymous),
    }
}

pub(super) fn read_all(
    ottla: &Field<'_>,
    listeners: &[Listener],
    config: &BTreeMap<String, String>,
) -> Vec<Service> {
    let listener = backing(listeners, config);
    let takes_tokens = config.get(METHOD).is_some_and(|method| method == "BEARER");
    let read = |(name, endpoints)| {
        let field = Some(ottla.get(name)).filter(Field::is_set)?;
        match listener {
            None => field.error("needs a listener with SCRAM or without authentication"),
            Some(it) if it.oauth.is_some() && !takes_tokens => field.error(format!(
                "would check passwords at the OAuth listener {}; set {METHOD}=BEARER or \
                 authentication.listener.name in spec.kafka.config",
                it.id()
            )),
            Some(_) => {}
        }
        let own = field.get("networkPolicyPeers");
        let peers = if own.is_set() { own.list() } else { listener?.peers.clone() };
        let service = Service { field: name, endpoints, tls: field.get("tls").bool(), peers };
        if let Some(port) =
            service.ports().find(|it| listeners.iter().any(|other| other.port == it.number))
        {
            field.error(format!("needs port {}, which a listener has", port.number));
        }
        Some(service)
    };
    HTTP.into_iter().chain([("amqp", AMQP), ("iceberg", ICEBERG)]).filter_map(read).collect()
}

/// Returns the reasons and messages of warnings.
pub(super) fn warnings(spec: &super::KafkaSpec) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::new();
    if let Some(listener) = backing(&spec.listeners, &spec.config).filter(|it| it.is_tls) {
        for Service { field, .. } in spec.services.iter().filter(|it| it.tls.is_none()) {
            let message = format!(
                "listener {} has TLS, but spec.ottla.{field} does not; set its field tls",
                listener.name
            );
            warnings.push(("PlaintextService", message));
        }
    }
    let own = settings(&spec.services);
    let amqp = AMQP.iter().map(|it| (it.setting, "use spec.ottla.amqp"));
    let iceberg = ICEBERG.iter().map(|it| (it.setting, "use spec.ottla.iceberg"));
    let postgres = ["sql.postgres.listener", "ksql.postgres.listener"]
        .map(|name| (name, "add your own Service and NetworkPolicy"));
    let optional = amqp.chain(iceberg).chain(postgres);
    for (name, advice) in optional.filter(|(it, _)| spec.config.contains_key(*it)) {
        warnings.push(if own.contains_key(name) {
            ("IgnoredField", format!("spec.kafka.config.{name} is ignored: the operator sets it"))
        } else {
            (
                "PortNotExposed",
                format!("other pods cannot reach spec.kafka.config.{name}; {advice}"),
            )
        });
    }
    warnings
}
