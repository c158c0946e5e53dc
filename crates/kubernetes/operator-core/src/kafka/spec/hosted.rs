//! Reads the services of `spec.ottla`, which brokers host beside their listeners.

use std::collections::BTreeMap;

use serde_json::Value;
use system_topics::{CONNECT, CONSOLE, DECLARATIONS, Declaration, METRICS, REGISTRY, REST, SQL};

use super::Listener;
use crate::Field;
use crate::cluster::ClusterRef;

const METHOD: &str = "authentication.method";
/// The console reaches the SQL server only without TLS, so it gets a listener inside the pod.
const SQL_FOR_CONSOLE: &str = "http://localhost:8089";

/// These are off unless the spec has them. Later services stay on loopback instead, since a new
/// setting would restart the pods of every cluster. So would another order of their ports.
const OFF_BY_DEFAULT: [&Declaration; 4] = [&CONSOLE, &REGISTRY, &REST, &SQL];

/// Returns the services that have a field in `spec.ottla`. Kafka Connect has its own kind of resource,
/// and metrics are always served.
fn offered(all: &[&'static Declaration]) -> Vec<Service> {
    let known = || OFF_BY_DEFAULT.iter().map(|it| it.name).chain([CONNECT.name, METRICS.name]);
    let later = all.iter().filter(|it| known().all(|name| name != it.name));
    let services = OFF_BY_DEFAULT.iter().chain(later).filter_map(|service| {
        let mut words = service.listeners.first()?.name.split('-');
        let mut field = words.next()?.to_owned();
        field.extend(words.map(|word| word[..1].to_uppercase() + &word[1..]));
        Some(Service { field, endpoints: service.listeners, tls: None, peers: Vec::new() })
    });
    services.collect()
}

pub(crate) struct Service {
    /// The first endpoint's name, in camel case.
    field: String,
    endpoints: &'static [system_topics::Listener],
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
        self.endpoints.iter().filter(|it| it.takes_urls).map(|it| {
            let (scheme, number) = if self.is_tls() { it.tls } else { it.plain };
            Port { name: it.name, scheme, number, setting: it.setting }
        })
    }
}

/// The settings that are always the operator's.
pub(super) fn reserved() -> impl Iterator<Item = &'static str> {
    OFF_BY_DEFAULT.into_iter().map(|service| service.listeners[0].setting)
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
        "" if listeners.iter().any(authenticates) => sasl,
        _ => plain.or(anonymous),
    }
}

pub(super) fn authenticates(listener: &Listener) -> bool {
    listener.is_sasl || listener.needs_certificate
}

/// Turns the services' authentication off if the spec has no listener with authentication. A node
/// would not do that by itself, since the replication listener requires certificates.
pub(super) fn follow_listeners(
    services: &[Service],
    listeners: &[Listener],
    config: &mut BTreeMap<String, String>,
) {
    let is_unset = config.get(METHOD).is_none_or(|method| method.trim().is_empty());
    let has_services = !services.is_empty() || config.contains_key("amqp.listeners");
    if is_unset && has_services && !listeners.iter().any(authenticates) {
        config.insert(METHOD.to_owned(), "NONE".to_owned());
    }
}

pub(super) fn read_all(
    ottla: &Field<'_>,
    listeners: &[Listener],
    config: &BTreeMap<String, String>,
) -> Vec<Service> {
    let listener = backing(listeners, config);
    let takes_tokens = config.get(METHOD).is_some_and(|method| method == "BEARER");
    let read = |service: Service| {
        let field = Some(ottla.get(&service.field)).filter(Field::is_set)?;
        match listener {
            None => field.error(format!(
                "needs a listener with SCRAM for its users, or one without authentication and \
                 {METHOD}=NONE in spec.kafka.config"
            )),
            Some(it) if it.oauth.is_some() && !takes_tokens => field.error(format!(
                "would check passwords at the OAuth listener {}; set {METHOD}=BEARER or \
                 authentication.listener.name in spec.kafka.config",
                it.id()
            )),
            Some(_) => {}
        }
        let own = field.get("networkPolicyPeers");
        let peers = if own.is_set() { own.list() } else { listener?.peers.clone() };
        let service = Service { tls: field.get("tls").bool(), peers, ..service };
        if let Some(port) =
            service.ports().find(|it| listeners.iter().any(|other| other.port == it.number))
        {
            field.error(format!("needs port {}, which a listener has", port.number));
        }
        Some(service)
    };
    offered(DECLARATIONS).into_iter().filter_map(read).collect()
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
    for Service { field, endpoints, .. } in offered(DECLARATIONS) {
        for endpoint in endpoints.iter().filter(|it| spec.config.contains_key(it.setting)) {
            let name = format!("spec.kafka.config.{}", endpoint.setting);
            let problem = format!("other pods cannot reach {name}");
            warnings.push(if own.contains_key(endpoint.setting) {
                ("IgnoredField", format!("{name} is ignored: the operator sets it"))
            } else if endpoint.takes_urls {
                ("PortNotExposed", format!("{problem}; use spec.ottla.{field}"))
            } else {
                ("PortNotExposed", format!("{problem}; add your own Service and NetworkPolicy"))
            });
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declared_listener_gets_a_field_and_a_service() {
        const TOY: Declaration = Declaration {
            listeners: &[system_topics::on_localhost!("visit-count", "visits.listeners", 8099)],
            ..Declaration::stateless("visits", "Visit counter")
        };
        let toy = offered(&[&TOY]).pop().unwrap();
        let cluster = ClusterRef { namespace: "n".into(), name: "c".into() };
        assert_eq!((&*toy.field, &*toy.name(&cluster)), ("visitCount", "c-visit-count"));
        assert_eq!(settings(&[toy])["visits.listeners"], "http://:8099");
    }

    #[test]
    fn the_helm_chart_accepts_every_service() {
        let schema = include_str!("../../../../../../deploy/helm/ottla/values.schema.json");
        for Service { field, .. } in offered(DECLARATIONS) {
            assert!(schema.contains(&format!(r#""{field}": {{"type": "boolean"}}"#)), "{field}");
        }
    }
}
