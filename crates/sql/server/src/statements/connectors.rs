//! Connector statements, which are requests to Kafka Connect's REST API.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client_core::Admin;
use connect_client::{Client, ConnectorList, RestAddress, State, connector_path, request};
use serde_json::{Map, Value as Json, json};
use sql::InputRecord;
use sql_syntax::{Listing, Property};
use sql_types::Value;
use web::Method;
use web::url::encode;

use super::{describe, entity};
use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::server::Endpoint;
use crate::session::Session;
use crate::standard::Severity;

/// Connect validates a new connector against its database before it answers.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Planning waits for an example.
const EXAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A client with the user's login.
pub(super) fn client(session: &Session) -> Result<Client> {
    let client = match &session.server.connect {
        None => {
            return Err(ApiError::statement("Kafka Connect is not running: set ksql.connect.url"));
        }
        Some(Endpoint::Local(route)) => Client::by_route(route.clone()),
        Some(Endpoint::Url(url, tls)) => {
            let address = RestAddress::new(&url.host, url.port, tls.clone()).under(&url.path);
            Client::new(&session.server.env, &address)
        }
    };
    Ok(client.with_login(session.user.authorization()))
}

impl From<connect_client::Error> for ApiError {
    fn from(error: connect_client::Error) -> Self {
        let code = match error.status() {
            Some(401 | 403) => Code::Forbidden,
            Some(400..500) => Code::BadStatement,
            _ => Code::Server,
        };
        Self::new(code, error).context("Kafka Connect")
    }
}

/// Returns the body of Connect's response, or `None` for the status `tolerated`.
pub(super) async fn call(
    session: &Session,
    (method, path): (Method, &str),
    body: Option<Json>,
    tolerated: u16,
) -> Result<Option<Json>> {
    let request = request(method, path, body.map(|it| it.to_string()).unwrap_or_default());
    match client(session)?.call(request, TIMEOUT).await {
        Ok(reply) => {
            pass_on(session, &reply.warnings);
            Ok(Some(reply.body))
        }
        Err(error) if error.status() == Some(tolerated) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn pass_on(session: &Session, warnings: &[String]) {
    for warning in warnings {
        session.notices.push(Severity::Warning, format!("Kafka Connect: {warning}"));
    }
}

/// Returns the connectors with their statuses and configs.
pub(super) async fn expanded(session: &Session) -> Result<ConnectorList> {
    let reply = client(session)?.get("/connectors?expand=status&expand=info", TIMEOUT).await?;
    pass_on(session, &reply.warnings);
    Ok(reply.parse()?)
}

/// Whether a name is in use. While an attached cluster is down, the creation decides that.
pub(super) async fn exists(session: &Session, name: &str) -> Result<bool> {
    let client = client(session)?;
    let mut found = client.get(&connector_path(name, ""), TIMEOUT).await;
    if found.as_ref().is_err_and(|it| it.status() == Some(503)) {
        found = client.get(&connector_path(name, "?attached=false"), TIMEOUT).await;
    }
    match found {
        Ok(_) => Ok(true),
        Err(error) if error.status() == Some(404) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns a made-up insert if the topic is a database copy's `COPY.SCHEMA.TABLE`. Without one, the
/// planner reports that the columns are unknown.
pub(crate) async fn example_of_copy(session: &Session, topic: &str) -> Option<InputRecord> {
    let copy = topic.rsplitn(3, '.').nth(2).filter(|_| session.server.connect.is_some())?;
    let found = tokio::select! {
        biased;
        found = request_example(session, copy, topic) => found,
        () = session.server.env.sleep(EXAMPLE_TIMEOUT) => Err(ApiError::statement("timed out")),
    };
    let example = found
        .inspect_err(|error| tracing::warn!("cannot get the columns of topic {topic}: {error}"))
        .ok()??;
    Some(InputRecord {
        topic: topic.into(),
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: example["key"].as_str().map(|it| it.to_owned().into()),
        value: Some(match example["value_base64"].as_str() {
            Some(text) => BASE64_STANDARD.decode(text).ok()?.into(),
            None => example["value"].as_str()?.to_owned().into(),
        }),
        headers: Vec::new(),
    })
}

async fn request_example(session: &Session, copy: &str, topic: &str) -> Result<Option<Json>> {
    let (source, admin) = (format!("{copy}.source"), Admin::new(&session.user.cluster));
    // A request would start an idle worker.
    let list = job_status::list(&admin).await.map_err(ApiError::server)?;
    if !list.jobs.iter().any(|job| job.name == source) {
        return Ok(None);
    }
    let path = format!("/connectors/{}/tasks/0/examples/{}", encode(&source), encode(topic));
    call(session, (Method::GET, &path), None, 404).await
}

pub(super) async fn get(session: &Session, path: &str) -> Result<Json> {
    Ok(call(session, (Method::GET, path), None, 0).await?.unwrap_or_default())
}

pub(super) fn text_of(value: &Value) -> Result<String> {
    Ok(match value {
        Value::String(text) => text.to_string(),
        Value::Boolean(flag) => flag.to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Bigint(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::Decimal(number) => number.plain(),
        _ => {
            return Err(ApiError::statement("A connector property is a string, number or boolean"));
        }
    })
}

pub(super) async fn create(
    session: &Session,
    (name, is_source): (&str, bool),
    if_not_exists: bool,
    properties: &[Property],
) -> Result<Json> {
    if exists(session, name).await? {
        let message = format!("Connector {name} already exists");
        return if if_not_exists {
            Ok(entity("warning_entity", json!({"message": message})))
        } else {
            Err(ApiError::statement(message))
        };
    }
    let mut config = Map::new();
    config.extend(
        session.owner.clone().map(|name| (security::Owner::SETTING.to_owned(), name.into())),
    );
    for property in properties {
        config.insert(property.name.to_string(), text_of(&property.value)?.into());
    }
    let class = config.get("connector.class").cloned().unwrap_or_default();
    let mut plugin = None;
    // Only a class that is not built in waits for the scan of plugin.path.
    for path in ["/connector-plugins?java=false", "/connector-plugins"] {
        let plugins = get(session, path).await?;
        plugin = plugins.as_array().into_iter().flatten().find(|it| it["class"] == class).cloned();
        if plugin.is_some() {
            break;
        }
    }
    let other = if is_source { "sink" } else { "source" };
    if plugin.is_some_and(|plugin| plugin["type"] == other) {
        return Err(ApiError::statement(format!("{class} is a {other} connector")));
    }
    // Every Debezium source of a relational database needs this setting, whatever its class is called.
    if session.dialect == sql_binder::Dialect::Postgres
        && is_source
        && config.contains_key("database.hostname")
    {
        // Events do not tell PostgreSQL's padded `char(n)` or `citext` from `text` otherwise.
        config
            .entry("datatype.propagate.source.type")
            .or_insert_with(|| r".+\.(bpchar|citext)".into());
        // Views then apply whole transactions, unless events or topics are changed on their way.
        if !config.contains_key("transforms")
            && config.keys().all(|it| {
                !it.starts_with("topic.")
                    || it == "topic.prefix"
                    || it.starts_with("topic.creation.")
            })
        {
            config.entry("provide.transaction.metadata").or_insert_with(|| "true".into());
        }
    }
    let body = Some(json!({"name": name, "config": config}));
    let info = call(session, (Method::POST, "/connectors"), body, 0).await;
    let info = info.map_err(|error| error.context("Failed to create connector"))?;
    Ok(entity("connector_info", json!({"info": info})))
}

pub(super) async fn drop(session: &Session, name: &str, if_exists: bool) -> Result<Json> {
    let path = connector_path(name, "");
    let message = format!("Connector '{name}' does not exist.");
    match call(session, (Method::DELETE, &path), None, 404).await? {
        Some(_) => Ok(entity("drop_connector", json!({"connectorName": name}))),
        None if if_exists => Ok(entity("warning_entity", json!({"message": message}))),
        None => Err(ApiError::statement(message)),
    }
}

pub(super) async fn list(session: &Session, listing: Listing) -> Result<Json> {
    let connectors = expanded(session).await?.into_iter().filter_map(|(name, connector)| {
        let info = connector.info.unwrap_or_default();
        let status = connector.status.unwrap_or_default();
        let is_listed = match listing {
            Listing::SourceConnectors => info.kind == "source",
            Listing::SinkConnectors => info.kind == "sink",
            _ => true,
        };
        let running = status.tasks_in(&State::Running);
        let state = match &status.connector.state {
            State::Running if running == 0 && !status.tasks.is_empty() => "WARNING".to_owned(),
            state => state.to_string(),
        };
        is_listed.then(|| {
            json!({
                "name": name,
                "type": info.kind,
                "className": info.setting("connector.class"),
                "state": format!("{state} ({running}/{} tasks RUNNING)", status.tasks.len()),
            })
        })
    });
    Ok(entity("connector_list", json!({"connectors": connectors.collect::<Vec<_>>()})))
}

pub(super) async fn plugins(session: &Session) -> Result<Json> {
    let plugins = get(session, "/connector-plugins").await?;
    let plugins = plugins.as_array().into_iter().flatten().map(|plugin| {
        json!({"className": plugin["class"], "type": plugin["type"], "version": plugin["version"]})
    });
    Ok(entity("connector_plugins_list", json!({"connectorsPlugins": plugins.collect::<Vec<_>>()})))
}

pub(super) async fn describe(session: &Session, snapshot: &Snapshot, name: &str) -> Result<Json> {
    let path = connector_path(name, "");
    let info = get(session, &path).await?;
    let status = get(session, &format!("{path}/status")).await?;
    // Topic tracking can be disabled.
    let topics = get(session, &format!("{path}/topics")).await.unwrap_or_default();
    let topics = topics[name]["topics"].as_array().cloned().unwrap_or_default();
    let (cluster, mut sources) = (session.cluster_report(&snapshot.catalog).await, Vec::new());
    for source in snapshot.catalog.sources() {
        if topics.iter().any(|topic| *topic == *source.topic) {
            sources.push(describe::source(session, snapshot, (source, &cluster), false).await);
        }
    }
    let class = &info["config"]["connector.class"];
    let body =
        json!({"connectorClass": class, "status": status, "sources": sources, "topics": topics});
    Ok(entity("connector_description", body))
}
