//! `CREATE SINK`, `DROP SINK` and `SHOW SINKS`. A sink is only a connector: the catalog has nothing of
//! it, and the Connect worker derives its config.

use std::time::Duration;

use client_core::Admin;
use security::Operation;
use serde_json::{Value as Json, json};
use sql::table::Shape;
use sql::{Catalog, Source};
use sql_format::FormatKind;
use sql_scalar::{Error, code};
use sql_syntax::{Property, tokenize};
use web::Method;
use web::url::encode;

use super::connectors::{self, call, get, text_of};
use super::{entity, tabular};
use crate::error::{ApiError, Result};
use crate::server::Endpoint;
use crate::session::Session;
use crate::standard::Severity;

/// How long a check waits for the list of sinks.
const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

fn is_sink(info: &Json) -> bool {
    info["config"]["transforms.rows.type"] == "io.ottla.connect.SqlRows"
}

/// Names and types.
fn columns(source: &Source) -> Vec<[String; 2]> {
    let shape = Shape::of(source);
    let shown = shape.columns.iter().filter(|it| !it.is_hidden);
    shown.map(|it| [it.name.clone(), it.ty.to_string()]).collect()
}

/// Describes a relation to the worker.
async fn request(session: &Session, relation: &str) -> Result<Json> {
    let found = session.relation(relation).await?;
    let own = found.source.as_ref().and_then(|it| Some((it, Shape::of(it).own_format()?)));
    let Some((source, format)) = own else {
        let message =
            format!("{relation} is not a materialized view, or a table that has created its topic");
        let hint = format!(
            "Run CREATE MATERIALIZED VIEW v AS SELECT * FROM {relation}, and create the sink from v."
        );
        return Err(Error::new(code::WRONG_OBJECT_TYPE, message).with_hint(hint).into());
    };
    session.user.require(Operation::Read, &source.topic).await?;
    let snapshot = session.server.commands.latest().await?;
    snapshot.catalog.check_pending(&|old, _| Ok(old.topic == source.topic))?;
    let table = tokenize(relation).last().map(|it| match it.kind {
        sql_syntax::TokenKind::Word => it.text.to_ascii_lowercase(),
        _ => it.unquoted(),
    });
    // A connector's config must not reveal the server's login.
    let registry = session.server.config.registry_url().filter(|it| !it.contains('@'));
    Ok(json!({
        "table": table.unwrap_or_default(),
        "topic": source.topic,
        "columns": columns(source),
        "is_append_only": Shape::of(source).key.is_none(),
        "is_avro": format == FormatKind::Avro,
        "schema_registry_url": registry,
        "owner": session.owner,
    }))
}

pub(super) async fn create(
    session: &Session,
    name: &str,
    if_not_exists: bool,
    relation: &str,
    options: &[Property],
) -> Result<Json> {
    let path = format!("/connectors/{}", encode(name));
    if call(session, (Method::GET, &path), None, 404).await?.is_some() {
        let message = format!("Connector {name} already exists");
        return if if_not_exists {
            Ok(entity("warning_entity", json!({"message": message})))
        } else {
            Err(Error::new(code::DUPLICATE_OBJECT, message).into())
        };
    }
    let mut body = Box::pin(request(session, relation)).await?;
    for option in options {
        let key = option.name.to_ascii_lowercase();
        if !["url", "password", "table"].contains(&key.as_str()) {
            let message = format!("a sink has the options url, password and table, but not {key}");
            return Err(Error::new(code::INVALID_PARAMETER_VALUE, message).into());
        }
        body[key.as_str()] = text_of(&option.value)?.into();
    }
    let created =
        call(session, (Method::PUT, &format!("{path}/sql-sink")), Some(body), 404).await?;
    let Some(created) = created else {
        let error = Error::unsupported("with this Kafka Connect worker, CREATE SINK");
        return Err(error.with_hint("Upgrade all workers to this release of Ottla.").into());
    };
    for text in created["warnings"].as_array().into_iter().flatten().filter_map(Json::as_str) {
        session.notices.push(Severity::Warning, text.to_owned());
    }
    Ok(entity("connector_info", json!({"info": {"name": name, "type": "sink"}})))
}

pub(super) async fn drop(session: &Session, name: &str, if_exists: bool) -> Result<Json> {
    let path = format!("/connectors/{}", encode(name));
    if call(session, (Method::GET, &path), None, 404).await?.is_some_and(|it| !is_sink(&it)) {
        let message = format!("connector {name} was not created by CREATE SINK");
        return Err(Error::new(code::WRONG_OBJECT_TYPE, message)
            .with_hint("Use DROP CONNECTOR.")
            .into());
    }
    connectors::drop(session, name, if_exists).await
}

/// The sinks among the connectors of a list, if the user may see their configs.
fn sinks(all: &Json) -> impl Iterator<Item = (&String, &Json)> {
    all.as_object().into_iter().flatten().filter(|it| is_sink(&it.1["info"]))
}

pub(super) async fn list(session: &Session, catalog: &Catalog) -> Result<Json> {
    let all = get(session, "/connectors?expand=status&expand=info").await?;
    let mut rows = Vec::new();
    for (name, sink) in sinks(&all) {
        let (config, status) = (&sink["info"]["config"], &sink["status"]);
        let mut sources = catalog.sources().filter(|it| config["topics"] == *it.topic);
        let relation = sources.find_map(|it| Some(&catalog.declaration(&it.name)?.standard_name));
        let tasks = status["tasks"].as_array().into_iter().flatten();
        let mut parts = std::iter::once(&status["connector"]).chain(tasks);
        let worst =
            parts.find(|it| it["state"] != "RUNNING").unwrap_or_else(|| &status["tasks"][0]);
        let state = worst["state"].as_str().unwrap_or("UNASSIGNED");
        rows.push(json!([name, relation, config["collection.name.format"], state, worst["trace"]]));
    }
    Ok(tabular::rows(&["name", "relation", "table", "state", "error"], rows))
}

/// The connectors for a check, which an absent or failing Kafka Connect does not hold up.
async fn configs(session: &Session) -> Json {
    let has_connect = matches!(session.server.connect, Some(Endpoint::Local(_)))
        || session.server.config.connect_url().is_some();
    if !has_connect {
        return Json::Null;
    }
    let listing = tokio::time::timeout(LISTING_TIMEOUT, get(session, "/connectors?expand=info"));
    listing.await.map_err(ApiError::server).and_then(|it| it).unwrap_or_else(|error| {
        session.notices.push(Severity::Warning, format!("cannot check for sinks: {error}"));
        Json::Null
    })
}

fn in_use(what: &str, sink: &str) -> ApiError {
    let message = format!("cannot {what}, because sink {sink} reads it");
    let error = Error::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message);
    error.with_hint(format!("Run DROP SINK \"{sink}\" first.")).into()
}

/// Rejects a replacement of a view that drops or retypes a sink's column, which would become NULL.
pub(super) async fn check_columns(
    session: &Session,
    before: &Catalog,
    new: Option<&Source>,
) -> Result<()> {
    let Some(new) = new else { return Ok(()) };
    let old = before.sources().find(|it| it.is_materialized_view() && it.topic == new.topic);
    let Some(old) = old else { return Ok(()) };
    let lost = old.columns_lost_in(new);
    if lost.is_empty() {
        return Ok(());
    }
    let (all, kept) = (configs(session).await, columns(new));
    for (name, sink) in sinks(&all).filter(|it| it.1["info"]["config"]["topics"] == *new.topic) {
        let read = sink["info"]["config"]["transforms.rows.sql.columns"].as_str();
        let read: Vec<[String; 2]> =
            serde_json::from_str(read.unwrap_or("[]")).map_err(ApiError::server)?;
        if let Some([column, _]) = read.iter().find(|it| !kept.contains(it)) {
            return Err(in_use(&format!("drop or retype column {column}"), name));
        }
    }
    let warn = |reason: &str| {
        let message = format!("cannot check which sinks read the dropped columns: {reason}");
        session.notices.push(Severity::Warning, message);
    };
    // Any other sink connector may need all columns.
    match job_status::list(&Admin::new(&session.user.cluster)).await {
        Ok(listed) => {
            for job in
                listed.jobs.iter().filter(|it| it.kind == "sink" && it.depends_on(&new.topic))
            {
                if !is_sink(&all[job.name.as_str()]["info"]) {
                    before.column_in_use(old, &lost, &format!("sink {}", job.name))?;
                }
            }
            for (broker, reason) in &listed.unknown {
                warn(&format!("broker {broker}: {reason}"));
            }
        }
        Err(error) => warn(&error.to_string()),
    }
    Ok(())
}

/// Rejects the deletion of a sink's topic: its table would keep rows that no relation has.
pub(super) async fn check_unread(session: &Session, topics: &[String]) -> Result<()> {
    let all = configs(session).await;
    for (name, sink) in sinks(&all) {
        if let Some(topic) =
            topics.iter().find(|it| sink["info"]["config"]["topics"] == it.as_str())
        {
            return Err(in_use(&format!("delete topic {topic}"), name));
        }
    }
    Ok(())
}
