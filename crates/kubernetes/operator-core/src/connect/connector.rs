//! KafkaConnector: one connector in a KafkaConnect, which is created if there is none.

use serde_json::{Value, json};

use super::USE_RESOURCES;
use super::commands::Commands;
use super::files::Files;
use super::lifecycle::{Connector, Observed};
use super::rest::Api;
use super::workers::Names;
use crate::kinds::{KAFKA, KindInfo, SECRET};
use crate::{Controller, Kind, Object, Pass, Reader, Step, Stop, labels};

pub const KIND: Kind = &KindInfo::strimzi("KafkaConnector", "kafkaconnectors");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

fn reconcile(pass: &Pass<'_>) -> Step {
    if pass.object.is_deleting() {
        return Ok(());
    }
    let reader = Reader::new(pass.object.spec());
    let spec = reader.root();
    let class = spec.get("class").required().str().unwrap_or_default();
    let mut connector = Connector::read(&spec, pass.name(), class);
    connector.keep_warnings(pass);
    pass.accept(&reader)?;
    let connect = connect_of(pass)?;
    let mut files = Files::of_connectors(None);
    for value in connector.config.values_mut() {
        *value = files.resolve(pass, &connect.spec()["config"], value)?;
    }
    let names = Names::of(connect);
    let secret = pass.get(SECRET, &names.secret);
    let is_stored = |name: &String| secret.is_some_and(|it| !it.json["data"][name].is_null());
    if connect.status()["url"].is_null() || !files.contents.keys().all(is_stored) {
        let why = connect.condition("NotReady").and_then(|it| it["message"].as_str());
        let idle = if connect.spec()["replicas"] == 0 { "it has no workers" } else { "starting" };
        let message =
            format!("KafkaConnect {} is not ready: {}", connect.name(), why.unwrap_or(idle));
        return Err(Stop::not_ready("ConnectNotReady", message));
    }
    let api = Api { pass, host: names.host, files: &files };
    let commands = Commands::of_connector(pass.object);
    let plugins = &connect.status()["connectorPlugins"];
    let restarts = &pass.object.status()["autoRestart"];
    let Observed { status, restarts, outcome } =
        connector.reconcile(&api, plugins, &commands, restarts)?;
    if !status.is_null() {
        let topics = api.find("GET", &format!("{}/topics", connector.path()))?.unwrap_or_default();
        pass.status("topics", topics[pass.name()]["topics"].clone());
    }
    pass.status("connectorStatus", status);
    pass.status("autoRestart", restarts);
    pass.status("tasksMax", connector.tasks_max);
    outcome
}

/// Returns the KafkaConnect that the label names. If it names only a Kafka, creates one for that.
fn connect_of<'a>(pass: &Pass<'a>) -> Step<&'a Object> {
    let Some(name) = pass.object.label(labels::CLUSTER) else {
        let label = labels::CLUSTER;
        return Err(Stop::invalid(format!(
            "the label {label} must name a KafkaConnect or a Kafka"
        )));
    };
    if let Some(connect) = pass.get(super::KIND, name) {
        if !connect.is_annotated(USE_RESOURCES) {
            let message = format!("KafkaConnect {name} needs the annotation {USE_RESOURCES}=true");
            return Err(Stop::not_ready("ConnectorResourcesDisabled", message));
        }
        return Ok(connect);
    }
    if let Some(kafka) = pass.get(KAFKA, name).filter(|kafka| !kafka.is_deleting()) {
        // Other workers could have other offsets, and would repeat what it has delivered.
        if !pass.object.status()["connectorStatus"].is_null() {
            let message =
                format!("KafkaConnect {name} was deleted; create it or the connector again");
            return Err(Stop::not_ready("ConnectNotFound", message));
        }
        let metadata = json!({
            "name": name,
            "labels": {labels::CLUSTER: name, labels::MANAGED: "true"},
            "annotations": {USE_RESOURCES: "true"},
            "ownerReferences": [kafka.owner_reference()],
        });
        pass.event("ConnectCreated", format!("creating KafkaConnect {name}"));
        pass.apply_as(&kafka.key(), super::KIND, json!({"metadata": metadata, "spec": {}}))?;
    }
    pass.status("connectorStatus", Value::Null);
    let message = format!("there is no KafkaConnect or Kafka named {name} in this namespace");
    Err(Stop::not_ready("ConnectNotFound", message))
}
