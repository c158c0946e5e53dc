//! A single broker that is configured for ZooKeeper runs as a KRaft node.

use std::io::Write as _;

use broker_reports::{Report as _, StorageReport};
use config::endpoint::{is_loopback, parse_host_port};
use config::{Origin, StaticConfig};
use node::{Node, StartError};

use super::setup::Setup;
use super::single_node::{self, VOTERS};
use super::{ADVERTISED, listeners_for};
use crate::launch::start::variable;

const VARIABLE: &str = "KAFKA_ZOOKEEPER_CONNECT";
const AUTHORIZER: &str = "authorizer.class.name";

/// Gives such a broker a controller, and returns whether it is one.
pub(super) fn replace(setup: &mut Setup<'_>, is_of_bitnami: bool) -> Result<bool, StartError> {
    let is_kraft = setup.get("process.roles").is_some() || single_node::names_controller(setup);
    let Some(zookeeper) = setup.get("zookeeper.connect").filter(|_| !is_kraft) else {
        return Ok(false);
    };
    let is_local = parse_host_port(zookeeper).is_some_and(|it| is_loopback(&it.host));
    if let Some(sign) = sign_of_others(setup, zookeeper).filter(|_| !is_local) {
        return Err(StartError::Unsupported(format!(
            "zookeeper.connect={zookeeper}: ZooKeeper is not supported, and {sign} suggests several \
             brokers. Configure KRaft, beginning with KAFKA_PROCESS_ROLES; for a single broker, use \
             ID 1, replication factors of 1 and a host name without a number"
        )));
    }
    setup.settings.remove("zookeeper.connect");
    // It asks ZooKeeper for an ID.
    if setup.get("broker.id") == Some("-1") {
        setup.settings.remove("broker.id");
    }
    let origin = Origin::Environment(VARIABLE.to_owned());
    if matches!(
        setup.get(AUTHORIZER),
        Some("kafka.security.authorizer.AclAuthorizer" | "kafka.security.auth.SimpleAclAuthorizer")
    ) {
        let standard = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        setup.settings.set(AUTHORIZER, standard, origin.clone());
    }
    fill_listeners(setup, is_of_bitnami);
    single_node::complete(setup, &origin);
    Ok(true)
}

/// Returns a setting that suggests more brokers, each of which would become a cluster of its own.
/// A replication factor of 1 proves nothing: many files for three brokers have it.
fn sign_of_others(setup: &Setup<'_>, zookeeper: &str) -> Option<&'static str> {
    let number = |name: &str| setup.get(name)?.parse::<i32>().ok();
    let factors = [
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "default.replication.factor",
    ];
    // Generated IDs begin at 1001.
    let is_not_first = number("broker.id").is_some_and(|id| id > 1 && id != 1001);
    let by_id = is_not_first.then_some("broker.id");
    // kafka2 with only zookeeper2 is a second cluster.
    let shares_zookeeper =
        zookeeper.contains(',') || !is_second(zookeeper, &["zookeeper", "zoo", "zk"]);
    let is_sign = |address: &str| shares_zookeeper && is_second(address, &["kafka", "broker"]);
    let mut names = [ADVERTISED, "advertised.host.name", "listeners"].into_iter();
    let by_name = names.find(|name| setup.list(name).iter().any(|it| is_sign(it)));
    let by_host =
        variable(setup.environment, "HOSTNAME").is_some_and(is_sign).then_some("HOSTNAME");
    factors.into_iter().find(|name| number(name) > Some(1)).or(by_id).or(by_name).or(by_host)
}

/// Whether an address has a host such as `kafka2` or `my-broker-02.local`.
fn is_second(address: &str, words: &[&str]) -> bool {
    let host = address.rsplit("://").next().and_then(|it| it.split(['.', ':']).next());
    let stem = host.and_then(|it| it.strip_suffix('2')).unwrap_or_default();
    words.iter().any(|word| stem.trim_end_matches(['0', '-', '_']).ends_with(word))
}

/// Derives the listeners as Confluent's image does, or from the settings that Kafka 3.0 removed.
fn fill_listeners(setup: &mut Setup<'_>, is_of_bitnami: bool) {
    // Kubernetes sets KAFKA_PORT to a URL if there is a service named kafka.
    let port = setup.take("port").and_then(|it| it.parse::<u16>().ok()).unwrap_or(9092);
    let listeners = match setup.get(ADVERTISED).filter(|_| !is_of_bitnami) {
        Some(advertised) => listeners_for(advertised),
        None => format!("PLAINTEXT://{}:{port}", setup.take("host.name").unwrap_or_default()),
    };
    setup.fill("listeners", &listeners, VARIABLE);
    if let Some(host) = setup.take("advertised.host.name") {
        let port = setup.take("advertised.port").unwrap_or_else(|| port.to_string());
        setup.fill(ADVERTISED, &format!("PLAINTEXT://{host}:{port}"), "KAFKA_ADVERTISED_HOST_NAME");
    }
    let has_internal = setup.names_in("listeners").iter().any(|it| it == "internal");
    if is_of_bitnami && has_internal && setup.get("security.inter.broker.protocol").is_none() {
        setup.fill("inter.broker.listener.name", "INTERNAL", VARIABLE);
    }
}

pub(super) fn is_replaced(settings: &StaticConfig) -> bool {
    matches!(settings.origin(VOTERS), Some(Origin::Environment(name)) if name == VARIABLE)
}

/// Adds the entry for the list of problems: a broker cannot tell whether it is one of several.
pub(crate) fn report_if_replaced(node: &Node, settings: &StaticConfig) {
    if let Some(view) = node.broker_view().filter(|_| is_replaced(settings)) {
        let ignores_zookeeper = settings.get("node.id").and_then(|id| id.trim().parse().ok());
        let report = StorageReport { ignores_zookeeper, ..StorageReport::default() };
        view.add_report(StorageReport::KEY, move |_| report.encode());
    }
}

/// Prints the line that test kits wait for in ZooKeeper mode.
pub(super) fn report_start(node_id: &str) {
    tracing::warn!("{VARIABLE} is ignored: this node is a KRaft cluster of its own");
    // A closed stdout is no reason not to serve.
    let _ = writeln!(std::io::stdout(), "[KafkaServer id={node_id}] started");
}
