//! Reads the spec of a Kafka, in the shape of v1 or v1beta2.

mod exporter;
mod hosted;
mod listener;
mod oauth;
mod pool;
mod settings;

use std::collections::BTreeMap;

pub(super) use hosted::{Service, settings as service_settings};
pub(super) use listener::{Exposure, Listener, ListenerKind};
pub(super) use pool::{NodeTemplate, Pool, Roles, Volume};
use serde_json::{Map, Value};
pub(super) use settings::{Factors, is_dynamic};

use crate::Field;
use crate::cluster::Ca;
use crate::pod::Metadata;

/// The release of Apache Kafka whose protocol and formats Ottla has.
pub(super) const KAFKA_VERSION: &str = "4.4";
/// The release whose feature levels a new cluster has.
const INITIAL_RELEASE: &str = "4.3";
/// The names and levels of `metadata.version`, from that of a new cluster.
pub(super) const METADATA_VERSIONS: [(&str, i16); 4] =
    [("4.3-IV0", 30), ("4.4-IV0", 31), ("4.4-IV1", 32), ("4.4-IV2", 33)];
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// The `authorizerClass` with which the chart says that it has chosen the listeners. Strimzi's CRD
/// would drop a field of our own. An operator that does not know an annotation would apply the spec,
/// but rejects this one.
pub(super) const CHART_DEFAULT: &str = "ottla.io/chart-default";

/// The fields of `spec` and of `spec.kafka`, in v1 or v1beta2.
const FIELDS: &str = "clientsCa clusterCa cruiseControl entityOperator extraMetrics jmxTrans \
    kafka kafkaExporter maintenanceTimeWindows ottla zookeeper";
const KAFKA_FIELDS: &str = "authorization brokerRackInitImage config image jmxOptions jvmOptions \
    listeners livenessProbe logging metadataVersion metricsConfig quotas rack readinessProbe \
    replicas resources storage template tieredStorage version";

pub(super) struct CaSpec {
    pub(super) is_generated: bool,
    pub(super) has_owner: bool,
    pub(super) replaces_key: bool,
    pub(super) validity_days: i64,
    pub(super) renewal_days: i64,
}

/// The template of a Service.
#[derive(Default, Clone)]
pub(super) struct ServiceTemplate {
    pub(super) metadata: Metadata,
    /// Fields of its spec.
    pub(super) spec: Map<String, Value>,
}

#[derive(Default)]
pub(super) struct Templates {
    pub(super) bootstrap_service: ServiceTemplate,
    pub(super) brokers_service: ServiceTemplate,
    pub(super) external_bootstrap_service: Metadata,
    pub(super) external_bootstrap_ingress: Metadata,
    pub(super) external_bootstrap_route: Metadata,
    pub(super) service_account: Metadata,
    pub(super) cluster_ca_cert: Metadata,
    pub(super) budget: Metadata,
    pub(super) max_unavailable: usize,
}

pub(super) struct KafkaSpec {
    pub(super) image: Option<String>,
    pub(super) listeners: Vec<Listener>,
    pub(super) config: BTreeMap<String, String>,
    /// The authorizer's class and the super users.
    pub(super) authorization: Option<(&'static str, Vec<String>)>,
    /// The label of Kubernetes nodes that names their rack.
    pub(super) rack_key: Option<String>,
    pub(super) log_level: Option<&'static str>,
    pub(super) liveness: Map<String, Value>,
    pub(super) readiness: Map<String, Value>,
    pub(super) templates: Templates,
    /// For the pools that do not have their own.
    pub(super) node_template: NodeTemplate,
    pub(super) cluster_ca: CaSpec,
    pub(super) clients_ca: CaSpec,
    pub(super) services: Vec<Service>,
    pub(super) auto_rebalance: bool,
    /// Bytes per second and broker for copying replicas.
    pub(super) throttle: u64,
}

impl KafkaSpec {
    pub(super) fn read(spec: &Field<'_>) -> Self {
        let (kafka, ottla) = (spec.get("kafka").required(), spec.get("ottla"));
        spec.only(FIELDS);
        kafka.only(KAFKA_FIELDS);
        read_without_effect(spec, &kafka);
        let listeners = listener::read_all(&kafka.get("listeners").required());
        let mut config = settings::read(&kafka.get("config"));
        read_tiered_storage(&kafka.get("tieredStorage"), &mut config);
        exporter::read(spec, &mut config);
        let throttle = ottla.get("replicationThrottle").int(1_024..=i64::MAX);
        let image = read_image(&kafka.get("image"));
        let services = hosted::read_all(&ottla, &listeners, &config);
        hosted::follow_listeners(&services, &listeners, &mut config);
        Self {
            image,
            services,
            listeners,
            config,
            authorization: read_authorization(&kafka.get("authorization").strict()),
            rack_key: read_rack(&kafka.get("rack").strict()),
            log_level: read_log_level(&kafka.get("logging")),
            liveness: read_probe(&kafka.get("livenessProbe")),
            readiness: read_probe(&kafka.get("readinessProbe")),
            templates: read_templates(&kafka.get("template")),
            node_template: NodeTemplate::read(&kafka),
            cluster_ca: read_ca(&spec.get(Ca::Cluster.field()).strict()),
            clients_ca: read_ca(&spec.get(Ca::Clients.field()).strict()),
            auto_rebalance: ottla.get("autoRebalance").bool().unwrap_or(true),
            throttle: throttle.map_or(50_000_000, i64::unsigned_abs),
        }
    }

    /// Returns the reasons and messages of the warnings that are not about an ignored field.
    pub(super) fn warnings(&self) -> Vec<(&'static str, String)> {
        let oauth = self.listeners.iter().flat_map(|it| &it.oauth).flat_map(|it| &it.warnings);
        oauth.map(|text| ("OAuth", text.clone())).chain(hosted::warnings(self)).collect()
    }

    /// Tells whether clients log in, and every one of them may then do everything.
    pub(super) fn lacks_authorization(&self) -> bool {
        self.authorization.is_none() && self.listeners.iter().any(hosted::authenticates)
    }

    /// Tells whether the nodes' certificates must serve cipher suites that only an RSA key can.
    pub(super) fn needs_rsa_key(&self) -> bool {
        let listeners = self.listeners.iter().filter(|it| it.certificate.is_none());
        let all = listeners.map(|listener| &listener.settings).chain([&self.config]);
        all.filter_map(|settings| settings.get("ssl.cipher.suites"))
            .any(|suites| suites.contains("_RSA_") && !suites.contains("_ECDSA_"))
    }
}

/// Reads the fields that change nothing here.
fn read_without_effect(spec: &Field<'_>, kafka: &Field<'_>) {
    spec.get("zookeeper").reject("Ottla has only KRaft; describe the nodes in a KafkaNodePool");
    kafka.get("quotas").reject("set quotas in each KafkaUser");
    let version = kafka.get("version");
    let is_implemented = |version: &str| {
        [INITIAL_RELEASE, KAFKA_VERSION].iter().any(|it| version.starts_with(&format!("{it}.")))
    };
    if version.scalar().is_some_and(|it| !is_implemented(&format!("{it}."))) {
        version.ignore(format!("Ottla implements Apache Kafka {KAFKA_VERSION}"));
    }
    let (version, (name, _)) = (kafka.get("metadataVersion"), METADATA_VERSIONS[0]);
    if version.scalar().is_some_and(|version| version != name && version != INITIAL_RELEASE) {
        version.ignore(format!("a new cluster has {name}"));
    }
    for field in [kafka.get("replicas"), kafka.get("storage")] {
        field.ignore("each KafkaNodePool has its own");
    }
    kafka.get("metricsConfig").ignore("every node serves Kafka's metrics on port 9404");
    kafka.get("jmxOptions").ignore("there is no JVM");
    spec.get("maintenanceTimeWindows").ignore("certificates are renewed without a restart");
    // This operator does their work, so only their settings are worth a warning.
    for name in ["topicOperator", "userOperator"] {
        spec.get("entityOperator").get(name).entries();
    }
    for mode in spec.get("cruiseControl").get("autoRebalance").items() {
        let modes = ["add-brokers", "remove-brokers", "imbalance"];
        if mode.get("mode").one_of(&modes) == Some("imbalance") {
            mode.ignore("set balancer.enable in spec.kafka.config");
        }
    }
}

fn read_image(field: &Field<'_>) -> Option<String> {
    let image = field.string()?;
    if image.contains("strimzi/kafka") {
        field.ignore("it is not an image of Ottla");
        return None;
    }
    Some(image)
}

fn read_authorization(field: &Field<'_>) -> Option<(&'static str, Vec<String>)> {
    if !field.is_set() {
        return None;
    }
    let kind = field.get("type").required().str();
    let is_standard = matches!(
        (kind, field.get("authorizerClass").str()),
        (Some("simple"), None | Some(CHART_DEFAULT)) | (Some("custom"), Some(AUTHORIZER))
    );
    if !is_standard {
        field.reject("Ottla cannot load Java classes; use the type simple");
    }
    field.get("supportsAdminApi").bool();
    let user = |item: Field<'_>| {
        let name = item.clone().required().string()?;
        if name.contains(';') {
            item.error("must not contain a semicolon");
        }
        Some(name)
    };
    Some((AUTHORIZER, field.get("superUsers").items().into_iter().filter_map(user).collect()))
}

fn read_rack(field: &Field<'_>) -> Option<String> {
    field.get("type").one_of(&["topology-label"]);
    field.is_set().then(|| field.get("topologyKey").required().string())?
}

fn read_log_level(field: &Field<'_>) -> Option<&'static str> {
    if field.get("type").str() != Some("inline") {
        field.ignore("only an inline rootLogger.level is used");
        return None;
    }
    let loggers = field.get("loggers");
    let level = loggers.get("rootLogger.level").or(loggers.get("kafka.root.logger.level"));
    let level = level.one_of(&["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL", "OFF"]);
    level.map(|level| if level == "FATAL" { "OFF" } else { level })
}

fn read_probe(field: &Field<'_>) -> Map<String, Value> {
    let names = [
        "initialDelaySeconds",
        "timeoutSeconds",
        "periodSeconds",
        "successThreshold",
        "failureThreshold",
    ];
    let entry = |name: &str| Some((name.to_owned(), field.get(name).int(0..=86_400)?.into()));
    names.into_iter().filter_map(entry).collect()
}

fn read_tiered_storage(field: &Field<'_>, config: &mut BTreeMap<String, String>) {
    if !field.is_set() {
        return;
    }
    field.get("type").required().one_of(&["custom"]);
    let manager = field.get("remoteStorageManager");
    manager.get("classPath").ignore("the object stores are built in");
    config.insert("remote.log.storage.system.enable".to_owned(), "true".to_owned());
    if let Some(class) = manager.get("className").string() {
        config.insert("remote.log.storage.manager.class.name".to_owned(), class);
    }
    for (name, value) in manager.get("config").entries() {
        config.extend(settings::value(&value).map(|value| (format!("rsm.config.{name}"), value)));
    }
}

fn read_ip_families(field: &Field<'_>) -> Map<String, Value> {
    let policies = ["SingleStack", "PreferDualStack", "RequireDualStack"];
    let families = field.get("ipFamilies");
    Map::from_iter([
        ("ipFamilyPolicy".to_owned(), field.get("ipFamilyPolicy").one_of(&policies).into()),
        ("ipFamilies".to_owned(), families.is_set().then(|| families.strings()).into()),
    ])
}

fn read_templates(field: &Field<'_>) -> Templates {
    let metadata = |name| Metadata::of_template(&field.get(name));
    let service = |name| ServiceTemplate {
        metadata: metadata(name),
        spec: read_ip_families(&field.get(name)),
    };
    let max_unavailable = field.get("podDisruptionBudget").get("maxUnavailable").int(0..=1_000);
    Templates {
        bootstrap_service: service("bootstrapService"),
        brokers_service: service("brokersService"),
        external_bootstrap_service: metadata("externalBootstrapService"),
        external_bootstrap_ingress: metadata("externalBootstrapIngress"),
        external_bootstrap_route: metadata("externalBootstrapRoute"),
        service_account: metadata("serviceAccount"),
        cluster_ca_cert: metadata("clusterCaCert"),
        budget: metadata("podDisruptionBudget"),
        max_unavailable: max_unavailable.map_or(1, |count| count as usize),
    }
}

fn read_ca(field: &Field<'_>) -> CaSpec {
    let validity_days = field.get("validityDays").int(2..=36_500).unwrap_or(365);
    let renewal_days = field.get("renewalDays").int(1..=36_500).unwrap_or(30);
    if renewal_days >= validity_days {
        field.get("renewalDays").error(format!("({renewal_days}) must be less than validityDays"));
    }
    if field.get("type").one_of(&["strimzi", "cert-manager"]) == Some("cert-manager") {
        field
            .reject("let cert-manager issue the CA, and set generateCertificateAuthority to false");
    }
    field.get("keySize").ignore("keys are ECDSA");
    let policy = field.get("certificateExpirationPolicy");
    CaSpec {
        is_generated: field.get("generateCertificateAuthority").bool().unwrap_or(true),
        has_owner: field.get("generateSecretOwnerReference").bool().unwrap_or(true),
        replaces_key: policy.one_of(&["renew-certificate", "replace-key"]) == Some("replace-key"),
        validity_days,
        renewal_days,
    }
}
