//! Reads the listeners of a Kafka.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Map, Value};

use super::oauth::{self, OAuth};
use super::{read_ip_families, settings};
use crate::Field;
use crate::kafka::names::METRICS_PORT;
use crate::pod::Metadata;

const SCRAM_LOGIN: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
const FIELDS: &str = "authentication configuration name networkPolicyPeers port tls type";
const CONFIGURATION_FIELDS: &str = "advertisedHostTemplate advertisedPortTemplate \
    allocateLoadBalancerNodePorts bootstrap brokerCertChainAndKey brokers class \
    createBootstrapService externalTrafficPolicy finalizers hostTemplate ipFamilies ipFamilyPolicy \
    loadBalancerSourceRanges maxConnectionCreationRate maxConnections parentRefs \
    perBrokerAnnotationsTemplate perBrokerLabelsTemplate preferredNodePortAddressType \
    publishNotReadyAddresses useServiceDnsDomain";
const NODE_ID: &str = "{nodeId}";
const POD_NAME: &str = "{nodePodName}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    Internal,
    ClusterIp,
    NodePort,
    LoadBalancer,
    Ingress,
    Route,
}

/// How the bootstrap address, or one broker, is exposed.
#[derive(Clone, Default)]
pub(crate) struct Exposure {
    /// The host of an Ingress or a Route.
    pub(crate) host: Option<String>,
    pub(crate) node_port: Option<i64>,
    pub(crate) load_balancer_ip: Option<String>,
    pub(crate) external_ips: Vec<String>,
    pub(crate) metadata: Metadata,
}

/// What a listener says about one broker.
#[derive(Clone, Default)]
pub(crate) struct Override {
    pub(crate) exposure: Exposure,
    pub(crate) advertised_host: Option<String>,
    pub(crate) advertised_port: Option<u16>,
}

pub(crate) struct Listener {
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) kind: ListenerKind,
    pub(crate) is_tls: bool,
    pub(crate) is_sasl: bool,
    pub(crate) needs_certificate: bool,
    pub(crate) oauth: Option<OAuth>,
    /// Settings without the prefix `listener.name.NAME.`.
    pub(crate) settings: BTreeMap<String, String>,
    /// A Secret, and its keys with the certificate chain and the private key.
    pub(crate) certificate: Option<[String; 3]>,
    pub(crate) peers: Vec<Value>,
    pub(crate) bootstrap: Exposure,
    pub(crate) alternative_names: Vec<String>,
    pub(crate) has_bootstrap_service: bool,
    pub(crate) uses_dns_domain: bool,
    pub(crate) address_type: Option<&'static str>,
    pub(crate) class: Option<String>,
    /// Fields of the spec of its Services.
    pub(crate) service: Map<String, Value>,
    brokers: BTreeMap<i32, Override>,
    /// For all brokers, with placeholders. Its port is added to the node id.
    template: Override,
}

pub(super) fn read_all(field: &Field<'_>) -> Vec<Listener> {
    let mut listeners: Vec<Listener> = Vec::new();
    for item in field.items() {
        let listener = Listener::read(&item);
        if listeners.iter().any(|it| it.name == listener.name || it.port == listener.port) {
            item.error("has the name or the port of another listener");
        }
        listeners.push(listener);
    }
    if field.is_set() && listeners.is_empty() {
        field.error("must not be empty");
    }
    listeners
}

impl Listener {
    fn read(field: &Field<'_>) -> Self {
        let (name, port) = (field.get("name").required(), field.get("port").required());
        let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        if name.str().is_some_and(|it| !(1..=11).contains(&it.len()) || !it.chars().all(is_valid)) {
            name.error("must be 1 to 11 lowercase letters and digits");
        }
        let number = port.int(9_092..=65_535).map_or(0, |number| number as u16);
        if number == METRICS_PORT {
            port.error("is the port of the metrics");
        }
        let (kind, config) = (read_kind(&field.get("type").required()), field.get("configuration"));
        field.only(FIELDS);
        config.only(CONFIGURATION_FIELDS);
        let bootstrap = config.get("bootstrap");
        let address_types = ["ExternalIP", "ExternalDNS", "InternalIP", "InternalDNS", "Hostname"];
        let mut listener = Self {
            name: name.string().unwrap_or_default(),
            port: number,
            kind,
            is_tls: field.get("tls").required().bool().unwrap_or(false),
            is_sasl: false,
            needs_certificate: false,
            oauth: None,
            settings: BTreeMap::new(),
            certificate: read_certificate(&config.get("brokerCertChainAndKey").strict()),
            peers: field.get("networkPolicyPeers").list(),
            bootstrap: read_exposure(&bootstrap, kind),
            alternative_names: (bootstrap.get("alternativeNames").items().iter())
                .filter_map(read_host)
                .collect(),
            has_bootstrap_service: kind != ListenerKind::LoadBalancer
                || config.get("createBootstrapService").bool().unwrap_or(true),
            uses_dns_domain: config.get("useServiceDnsDomain").bool().unwrap_or(false),
            address_type: config.get("preferredNodePortAddressType").one_of(&address_types),
            class: config.get("class").string(),
            service: read_service(&config, kind),
            brokers: config.get("brokers").items().iter().map(|it| read_broker(it, kind)).collect(),
            template: read_template(&config),
        };
        listener.read_authentication(&field.get("authentication").strict());
        for (name, setting) in [
            ("maxConnections", "max.connections"),
            ("maxConnectionCreationRate", "max.connection.creation.rate"),
        ] {
            let limit = config.get(name).i32(0..=i32::MAX);
            listener.settings.extend(limit.map(|limit| (setting.to_owned(), limit.to_string())));
        }
        let needs_tls = matches!(kind, ListenerKind::Ingress | ListenerKind::Route)
            || listener.needs_certificate
            || listener.certificate.is_some();
        if needs_tls && !listener.is_tls {
            field
                .get("tls")
                .error("must be true for an Ingress, a Route, a certificate or tls authentication");
        }
        if kind == ListenerKind::Ingress {
            bootstrap.get("host").required().raw();
        }
        listener
    }

    fn read_authentication(&mut self, field: &Field<'_>) {
        if !field.is_set() {
            return;
        }
        let mut set = |name: &str, value: &str| self.settings.insert(name.into(), value.into());
        match field.get("type").required().one_of(&["tls", "scram-sha-512", "oauth", "custom"]) {
            Some("tls") => drop(set("ssl.client.auth", "required")),
            Some("scram-sha-512") => {
                self.is_sasl = true;
                set("sasl.enabled.mechanisms", "SCRAM-SHA-512");
                set("scram-sha-512.sasl.jaas.config", SCRAM_LOGIN);
            }
            Some("oauth") => {
                self.is_sasl = true;
                self.oauth = Some(OAuth::of_fields(field, &self.name, &mut self.settings));
            }
            Some(_) => {
                self.is_sasl = field.get("sasl").bool().unwrap_or(false);
                self.read_custom(&field.get("listenerConfig"));
            }
            None => drop(field.raw()),
        }
        self.needs_certificate =
            self.settings.get("ssl.client.auth").is_some_and(|value| value == "required");
    }

    fn read_custom(&mut self, config: &Field<'_>) {
        let mut has_oauth = false;
        for (name, field) in config.entries() {
            let Some(value) = settings::value(&field) else { continue };
            match (name, value.as_str()) {
                ("oauthbearer.sasl.server.callback.handler.class", oauth::HANDLER) => {
                    has_oauth = true
                }
                ("principal.builder.class", oauth::PRINCIPAL_BUILDER) => {}
                _ if name.ends_with(".class") && !value.starts_with("org.apache.kafka.") => {
                    field.reject("Ottla cannot load Java classes");
                }
                _ => drop(self.settings.insert(name.to_owned(), value)),
            }
        }
        self.oauth = has_oauth.then(|| OAuth::of_jaas(config, &mut self.settings));
    }

    /// Tells whether each broker has a Service for it.
    pub(crate) fn has_services(&self) -> bool {
        self.kind != ListenerKind::Internal
    }

    pub(crate) fn is_ingress(&self) -> bool {
        self.kind == ListenerKind::Ingress
    }

    /// Its name in the broker's settings.
    pub(crate) fn id(&self) -> String {
        format!("{}-{}", self.name.to_ascii_uppercase(), self.port)
    }

    /// The name of its port in pods and Services.
    pub(crate) fn port_name(&self) -> String {
        match (self.name.as_str(), self.port) {
            ("plain", 9092) => "tcp-clients".to_owned(),
            ("tls", 9093) => "tcp-clientstls".to_owned(),
            (name, _) => format!("tcp-{name}"),
        }
    }

    /// The part of the names of its Services. Strimzi's first external listener had none.
    pub(crate) fn infix(&self) -> Option<&str> {
        ((self.name.as_str(), self.port) != ("external", 9094)).then_some(&self.name)
    }

    /// Returns what applies to a broker: its own entry, or else the templates.
    pub(crate) fn of_broker(&self, id: i32, pod: &str) -> Override {
        let fill = |text: &String| text.replace(NODE_ID, &id.to_string()).replace(POD_NAME, pod);
        let (mut own, template) =
            (self.brokers.get(&id).cloned().unwrap_or_default(), &self.template);
        own.exposure.host = own.exposure.host.or_else(|| template.exposure.host.as_ref().map(fill));
        own.advertised_host =
            own.advertised_host.or_else(|| template.advertised_host.as_ref().map(fill));
        let port = template.advertised_port.and_then(|base| base.checked_add(id.try_into().ok()?));
        own.advertised_port = own.advertised_port.or(port);
        let (metadata, all) = (&mut own.exposure.metadata, &template.exposure.metadata);
        for (own, all) in
            [(&mut metadata.labels, &all.labels), (&mut metadata.annotations, &all.annotations)]
        {
            for (name, value) in all {
                own.entry(name.clone()).or_insert_with(|| fill(value));
            }
        }
        own
    }
}

fn read_kind(field: &Field<'_>) -> ListenerKind {
    match field.one_of(&["internal", "cluster-ip", "nodeport", "loadbalancer", "ingress", "route"])
    {
        Some("cluster-ip") => ListenerKind::ClusterIp,
        Some("nodeport") => ListenerKind::NodePort,
        Some("loadbalancer") => ListenerKind::LoadBalancer,
        Some("ingress") => ListenerKind::Ingress,
        Some("route") => ListenerKind::Route,
        _ => ListenerKind::Internal,
    }
}

/// Reads a host. It becomes part of a list of listeners, so it may contain no separator.
fn read_host(field: &Field<'_>) -> Option<String> {
    let host = field.str()?;
    if let Ok(address) = host.parse::<IpAddr>() {
        return Some(address.to_string());
    }
    let plain = host.replace(NODE_ID, "0").replace(POD_NAME, "pod");
    let plain = plain.strip_prefix("*.").unwrap_or(&plain);
    if plain.is_empty() || !plain.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)) {
        field.error("must be a host name or an IP address");
    }
    Some(host.to_owned())
}

fn read_certificate(field: &Field<'_>) -> Option<[String; 3]> {
    let entry = |name| field.get(name).required().string().unwrap_or_default();
    field.is_set().then(|| ["secretName", "certificate", "key"].map(entry))
}

/// Reads only what this kind of listener uses, so that the rest is reported as ignored.
fn read_exposure(field: &Field<'_>, kind: ListenerKind) -> Exposure {
    let mut exposure = Exposure::default();
    match kind {
        ListenerKind::Internal => return exposure,
        ListenerKind::ClusterIp => {}
        ListenerKind::NodePort => {
            exposure.node_port = field.get("nodePort").int(1..=65_535);
            exposure.external_ips = field.get("externalIPs").strings();
        }
        ListenerKind::LoadBalancer => {
            exposure.load_balancer_ip = field.get("loadBalancerIP").string()
        }
        ListenerKind::Ingress | ListenerKind::Route => {
            exposure.host = read_host(&field.get("host"))
        }
    }
    Exposure { metadata: Metadata::read(field), ..exposure }
}

fn read_broker(field: &Field<'_>, kind: ListenerKind) -> (i32, Override) {
    let id = field.get("broker").required().i32(0..=i32::MAX).unwrap_or(-1);
    let entry = Override {
        exposure: read_exposure(field, kind),
        advertised_host: read_host(&field.get("advertisedHost")),
        advertised_port: field.get("advertisedPort").int(1..=65_535).map(|port| port as u16),
    };
    (id, entry)
}

fn read_template(config: &Field<'_>) -> Override {
    let field = config.get("advertisedPortTemplate");
    let base = field.str().and_then(|text| {
        let text = text.replace(' ', "");
        let base = text.strip_suffix("+{nodeId}").or_else(|| text.strip_prefix("{nodeId}+"));
        let base = base.and_then(|base| base.parse().ok());
        if base.is_none() {
            field.error("must have the form PORT + {nodeId}");
        }
        base
    });
    let metadata = Metadata {
        labels: config.get("perBrokerLabelsTemplate").map(),
        annotations: config.get("perBrokerAnnotationsTemplate").map(),
    };
    let host = read_host(&config.get("hostTemplate"));
    Override {
        exposure: Exposure { host, metadata, ..Exposure::default() },
        advertised_host: read_host(&config.get("advertisedHostTemplate")),
        advertised_port: base,
    }
}

fn read_service(config: &Field<'_>, kind: ListenerKind) -> Map<String, Value> {
    if kind == ListenerKind::Internal {
        return Map::new();
    }
    let mut spec = read_ip_families(config);
    let mut set = |name: &str, value: Value| spec.insert(name.to_owned(), value);
    set("publishNotReadyAddresses", config.get("publishNotReadyAddresses").bool().into());
    if matches!(kind, ListenerKind::NodePort | ListenerKind::LoadBalancer) {
        let policy = config.get("externalTrafficPolicy").one_of(&["Local", "Cluster"]);
        set("externalTrafficPolicy", policy.into());
    }
    let ranges = config.get("loadBalancerSourceRanges");
    if kind == ListenerKind::LoadBalancer {
        let allocates = config.get("allocateLoadBalancerNodePorts").bool();
        set("allocateLoadBalancerNodePorts", allocates.into());
        set("loadBalancerSourceRanges", ranges.is_set().then(|| ranges.strings()).into());
        set("loadBalancerClass", config.get("class").str().into());
    } else {
        ranges.reject("only a load balancer can restrict its sources");
    }
    spec
}
