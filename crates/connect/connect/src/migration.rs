//! Registers the schema of a captured table after a migration that the registry calls incompatible.
//!
//! The database has accepted the migration already, so the registry's default level gives way for that
//! one version. A config of the subject itself is somebody's decision, and stays.
//!
//! The waiver is a config of the subject: it is set, the version is registered, and it is removed. It
//! has a mark in `compatibilityGroup`, which has no effect at the level `NONE`. After a crash, the
//! task finds the mark when it next needs a schema of that subject, and removes the waiver.

use schema_client::{Client, NewSchema, RequestError, WriterId};
use serde_json::{Value, json};
use web::Method;
use web::url::encode;

const LEVEL: &str = "compatibilityLevel";
const GROUP: &str = "compatibilityGroup";
const MARK: &str = "ottla.waiver";

/// Returns the schema's ID. `rejection` is the registry's first response.
pub(crate) async fn register(
    client: &Client,
    new: NewSchema<'_>,
    rejection: RequestError,
) -> Result<WriterId, RequestError> {
    let subject = new.subject;
    let path = config_path(subject);
    let obstacle = match relax(client, &path).await {
        Ok(Relaxed::Now) => {
            tracing::warn!("subject {subject} gets an incompatible version after a migration");
            let written = client.writer(new, true).await;
            end_waiver(client, subject).await?;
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
    Now,
    Already,
    /// The subject's own level.
    Kept(String),
}

fn config_path(subject: &str) -> String {
    format!("/config/{}", encode(subject))
}

/// Returns null if the subject has no config of its own.
async fn read_config(client: &Client, path: &str) -> Result<Value, RequestError> {
    match client.send(Method::GET, path, String::new()).await {
        Err(error) if error.status() == Some(404) => Ok(Value::Null),
        body => serde_json::from_slice(&body?)
            .map_err(|error| RequestError::InvalidResponse(error.to_string())),
    }
}

/// Turns a subject's checks off, unless it has a config of its own. The registry shows a level in
/// any such config, and does not tell whether that is the default.
async fn relax(client: &Client, path: &str) -> Result<Relaxed, RequestError> {
    let config = read_config(client, path).await?;
    if config.is_null() {
        let waiver = json!({"compatibility": "NONE", GROUP: MARK});
        client.send(Method::PUT, path, waiver.to_string()).await?;
        return Ok(Relaxed::Now);
    }
    Ok(match config[LEVEL].as_str() {
        Some("NONE") => Relaxed::Already,
        level => Relaxed::Kept(level.unwrap_or("of the registry").to_owned()),
    })
}

/// Removes a waiver that a crash or an outage has left.
pub(crate) async fn end_left_waiver(client: &Client, subject: &str) -> Result<(), RequestError> {
    match read_config(client, &config_path(subject)).await {
        Ok(config) if config[LEVEL] == "NONE" && config[GROUP] == MARK => {
            end_waiver(client, subject).await
        }
        Err(error) if error.is_retriable() => Err(error),
        // A connector that may not read the config has set no waiver.
        _ => Ok(()),
    }
}

async fn end_waiver(client: &Client, subject: &str) -> Result<(), RequestError> {
    let path = config_path(subject);
    match client.send(Method::DELETE, &path, String::new()).await {
        Err(error) if error.is_retriable() => Err(error),
        Err(error) if error.status() != Some(404) => {
            let message = format!(
                "subject {subject} still has the compatibility NONE after a migration ({error}); \
                 send DELETE {path} to Schema Registry, and restart the task"
            );
            Err(RequestError::Status { status: 403, message })
        }
        _ => Ok(()),
    }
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
