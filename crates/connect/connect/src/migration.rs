//! Registers the schema of a captured table after a migration that the registry calls incompatible.
//!
//! The database has accepted the migration already, so the registry's default level gives way for that
//! one version. A level of the subject itself is somebody's decision, and stays.

use schema_client::{Client, NewSchema, RequestError, WriterId};
use serde_json::Value;
use web::Method;
use web::url::encode;

const UNCHECKED: &str = r#"{"compatibility":"NONE"}"#;

/// Returns the schema's ID. `rejection` is the registry's first response.
pub(crate) async fn register(
    client: &Client,
    new: NewSchema<'_>,
    rejection: RequestError,
) -> Result<WriterId, RequestError> {
    let (subject, path) = (new.subject, format!("/config/{}", encode(new.subject)));
    let obstacle = match relax(client, &path).await {
        Ok(Relaxed::From(before)) => {
            tracing::warn!("subject {subject} gets an incompatible version after a migration");
            let written = client.writer(new, true).await;
            // A retry would find the version registered, and leave the subject unchecked.
            restore(client, &path, &before).await.map_err(|error| {
                let message = format!(
                    "subject {subject} still has the compatibility NONE after a migration \
                     ({error}); send DELETE {path} to Schema Registry, and restart the task"
                );
                RequestError::Status { status: 403, message }
            })?;
            return written;
        }
        Ok(Relaxed::Already) => return client.writer(new, true).await,
        Ok(Relaxed::Kept(level)) => format!("has the compatibility {level}"),
        Err(error) if error.is_retriable() => return Err(error),
        Err(error) => format!("cannot be configured by the connector ({error})"),
    };
    let columns = match client.version(subject, "latest").await {
        Ok(latest) => changed_columns(&latest.schema, new.schema).join(", "),
        // The rejection is the error to report.
        Err(_) => String::new(),
    };
    let what =
        if columns.is_empty() { "the table".to_owned() } else { format!("column {columns}") };
    let message = format!("{what} has changed, but subject {subject} {obstacle}: {rejection}");
    Err(RequestError::Status { status: 409, message })
}

enum Relaxed {
    /// The subject's config before, which is null if it had none.
    From(Value),
    Already,
    /// The subject's own level.
    Kept(String),
}

/// Turns a subject's checks off, unless it has a level of its own.
async fn relax(client: &Client, path: &str) -> Result<Relaxed, RequestError> {
    let config: Value = match client.send(Method::GET, path, String::new()).await {
        Err(error) if error.status() == Some(404) => Value::Null,
        body => serde_json::from_slice(&body?)
            .map_err(|error| RequestError::InvalidResponse(error.to_string()))?,
    };
    match config["compatibilityLevel"].as_str() {
        Some("NONE") => Ok(Relaxed::Already),
        Some(level) => Ok(Relaxed::Kept(level.to_owned())),
        None => {
            client.send(Method::PUT, path, UNCHECKED.to_owned()).await?;
            Ok(Relaxed::From(config))
        }
    }
}

/// The level can be removed only together with the rest of the subject's config.
async fn restore(client: &Client, path: &str, before: &Value) -> Result<(), RequestError> {
    match client.send(Method::DELETE, path, String::new()).await {
        Err(error) if error.status() != Some(404) => return Err(error),
        _ => {}
    }
    if before.as_object().is_some_and(|it| !it.is_empty()) {
        client.send(Method::PUT, path, before.to_string()).await?;
    }
    Ok(())
}

/// Compares two Avro schemas, for which the registry's message points only at the whole row.
fn changed_columns(old: &str, new: &str) -> Vec<String> {
    let (old, new) = (columns(old), columns(new));
    let dropped = old.iter().filter(|it| new.iter().all(|other| other["name"] != it["name"]));
    let changed = new.iter().filter(|it| !old.contains(it)).chain(dropped);
    changed.filter_map(|it| it["name"].as_str()).map(str::to_owned).collect()
}

/// The fields of `before` in a change event, or else of the record itself.
fn columns(schema: &str) -> Vec<Value> {
    let schema: Value = serde_json::from_str(schema).unwrap_or_default();
    let first = &schema["fields"][0];
    let row = if first["name"] == "before" { &first["type"][1] } else { &schema };
    row["fields"].as_array().cloned().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn retyped_added_and_dropped_columns_are_named() {
        let event = |columns: [(&str, &str); 3]| {
            let fields = columns.map(|(name, ty)| json!({"name": name, "type": ty}));
            json!({"fields": [{"name": "before", "type": ["null", {"fields": fields}]}]})
                .to_string()
        };
        let old = event([("id", "int"), ("n", "int"), ("a", "int")]);
        let new = event([("id", "int"), ("n", "bytes"), ("b", "int")]);
        assert_eq!(super::changed_columns(&old, &new), ["n", "b", "a"]);
        assert!(super::changed_columns("message A {}", "message B {}").is_empty());
    }
}
