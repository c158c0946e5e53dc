//! KafkaConnect: a cluster of workers. KafkaConnector and KafkaMirrorMaker2 build on it.

mod commands;
pub(crate) mod connection;
pub mod connector;
pub(crate) mod files;
mod jvm;
mod lifecycle;
pub mod mirror;
mod plugins;
pub mod rest;
mod settings;
mod workers;

use std::collections::BTreeMap;

use serde_json::Value;

use self::connection::Connection;
use self::files::Files;
use self::rest::{Api, PORT};
use self::workers::Workers;
use crate::cluster::Cluster;
use crate::json::{items, text};
use crate::kinds::{KindInfo, SECRET};
use crate::{Controller, Kind, Pass, Reader, Step, Stop, clients, labels};

pub const KIND: Kind = &KindInfo::strimzi("KafkaConnect", "kafkaconnects");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

/// The annotation that makes KafkaConnector resources the only way to have connectors.
const USE_RESOURCES: &str = "strimzi.io/use-connector-resources";
/// Besides those of all workers.
const FIELDS: [&str; 10] = [
    "authentication",
    "bootstrapServers",
    "build",
    "config",
    "configStorageTopic",
    "groupId",
    "offsetStorageTopic",
    "plugins",
    "statusStorageTopic",
    "tls",
];

fn reconcile(pass: &Pass<'_>) -> Step {
    if pass.object.is_deleting() {
        return Ok(());
    }
    let reader = Reader::new(pass.object.spec());
    let spec = reader.root();
    workers::reject_unknown(&spec, &FIELDS);
    let workers = Workers::read(pass, &spec);
    plugins::explain(pass, &spec);
    let is_local =
        !spec.get("bootstrapServers").is_set() && pass.object.label(labels::CLUSTER).is_some();
    let connection = (!is_local).then(|| Connection::read(&spec));
    let group = if is_local { &workers.names.workers } else { "connect-cluster" };
    let mut settings = settings::read_worker(&spec, group);
    jvm::add_options(&spec.get("jvmOptions"), &mut settings);
    if is_local {
        spec.get("tls").reject("it needs spec.bootstrapServers");
        spec.get("authentication").reject("it needs spec.bootstrapServers");
        for topic in ["config", "offset", "status"] {
            let name = format!("{topic}.storage.replication.factor");
            settings.entry(name).or_insert_with(|| "-1".to_owned());
        }
    }
    pass.accept(&reader)?;
    let connection = match connection {
        Some(connection) => connection,
        None => Connection::to_cluster(pass, Cluster::of(pass)?, &workers.names.workers)?,
    };
    let mut files = Files::of_connectors(pass.get(SECRET, &workers.names.secret));
    settings.extend(connection.properties(pass, "worker", &mut files)?);
    let is_managed = pass.object.is_annotated(USE_RESOURCES);
    let connectors = is_managed.then(|| pass.members(connector::KIND, pass.name()));
    let mut steps = Vec::new();
    for connector in connectors.iter().flatten() {
        let config = clients::settings(&Reader::new(connector.spec()).root().get("config"));
        let providers = &pass.object.spec()["config"];
        steps.extend(config.values().map(|value| files.resolve(pass, providers, value).map(drop)));
    }
    // A connector reports its own invalid references. A Secret that could not be read must not be
    // taken from the workers.
    let is_open = |step: &Step| matches!(step, Err(Stop::Pending | Stop::Failed(_)));
    crate::all(steps.into_iter().filter(is_open))?;
    let Some((api, _)) = run(pass, &workers, &settings, &files, is_managed)? else { return Ok(()) };
    let Some(connectors) = connectors else { return Ok(()) };
    remove_others(&api, |name| connectors.iter().any(|connector| connector.name() == name))
}

/// Runs the workers. Once they are ready, returns their API and their plugins; `None` if there are
/// no workers.
fn run<'a>(
    pass: &'a Pass<'a>,
    workers: &Workers,
    settings: &BTreeMap<String, String>,
    files: &'a Files,
    is_private: bool,
) -> Step<Option<(Api<'a>, Value)>> {
    workers.apply(pass, settings, files, is_private)?;
    workers.await_ready(pass, files)?;
    if workers.replicas == 0 {
        pass.status("url", Value::Null);
        return Ok(None);
    }
    let api = Api { pass, host: workers.names.host.clone(), files };
    let plugins = api.send("GET", "/connector-plugins", Value::Null)?;
    pass.status("url", format!("http://{}:{PORT}", api.host));
    pass.status("connectorPlugins", plugins.clone());
    Ok(Some((api, plugins)))
}

/// Deletes the connectors that no resource asks for. Their offsets stay.
fn remove_others(api: &Api<'_>, is_wanted: impl Fn(&str) -> bool) -> Step {
    let names = api.send("GET", "/connectors", Value::Null)?;
    for name in items(&names).iter().map(text).filter(|name| !is_wanted(name)) {
        api.find("DELETE", &rest::path("connectors", name))?;
        api.pass.event("ConnectorDeleted", format!("deleted connector {name}"));
    }
    Ok(())
}
