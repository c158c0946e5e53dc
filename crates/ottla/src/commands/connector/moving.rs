//! `ottla connector move`: a connector goes to another cluster of Kafka Connect and continues there.
//!
//! It uses only Kafka Connect's own REST interface, so each side may be Apache Kafka's or Ottla.

use std::time::Duration;

use connect_client::{ConnectorStatus, Error, State, connector_path};
use env::{Env, Wait, WaitError};
use serde_json::{Value, json};
use web::Method;
use web::url::encode;

use super::{Worker, array, debezium};

/// How long tasks may take to stop, and workers to agree on who has the connector.
const SETTLE_MAX: Duration = Duration::from_secs(90);
const SETTLE_PAUSE: Duration = Duration::from_millis(300);
/// One side may list the connectors of the other: this leaves them out. Apache Kafka's workers take
/// no notice of it.
pub(super) const OWN: &str = "attached=false";

/// One side of a move.
pub(super) struct Side<'a> {
    worker: &'a Worker,
    /// The path of the connector.
    path: String,
}

impl<'a> Side<'a> {
    pub(super) fn new(worker: &'a Worker, name: &str) -> Self {
        Side { worker, path: connector_path(name, "") }
    }

    pub(super) async fn ask(
        &self,
        method: Method,
        more: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let path = format!("{}{more}?{OWN}", self.path);
        let asked = self.worker.ask(method, path, body.map(Value::to_string)).await;
        asked.map_err(|error| format!("{}: {error}", self.worker.at.url()))
    }

    /// Tries again while workers agree on who has the connector.
    pub(super) async fn insist(
        &self,
        env: &Env,
        method: Method,
        more: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let path = format!("{}{more}?{OWN}", self.path);
        let attempt = || async {
            let reply = self.worker.request(method.clone(), &path, body.map(Value::to_string));
            reply.await.map(|it| Some(it.body))
        };
        let result = env.poll_until(settling("the workers"), Error::is_retriable, attempt).await;
        result.map_err(|error| self.explain(&error))
    }

    pub(super) async fn until_stopped(&self, env: &Env) -> Result<(), String> {
        let path = format!("{}/status?{OWN}", self.path);
        // A connector that was just created has no status yet, which is a retriable 404.
        let attempt = || async {
            let status: ConnectorStatus =
                self.worker.request(Method::GET, &path, None).await?.parse()?;
            let is_stopped = status.connector.state == State::Stopped && status.tasks.is_empty();
            Ok::<_, Error>(is_stopped.then_some(()))
        };
        let wait = settling("the connector's tasks to stop");
        env.poll_until(wait, Error::is_retriable, attempt).await.map_err(|it| self.explain(&it))
    }

    fn explain(&self, error: &WaitError<Error>) -> String {
        let text = match error {
            WaitError::Failed(error) => self.worker.explain(error, &self.path),
            WaitError::TimedOut { .. } => error.to_string(),
        };
        format!("{}: {text}", self.worker.at.url())
    }
}

fn settling(reason: &str) -> Wait<'_> {
    Wait { reason, timeout: SETTLE_MAX, interval: SETTLE_PAUSE }
}

/// Moves a connector with its settings and offsets. Returns what to print.
///
/// # Errors
/// Why it stays where it was.
pub(super) async fn move_connector(
    env: &Env,
    name: &str,
    (from, to): (&Worker, &Worker),
    uses_jars: bool,
) -> Result<String, String> {
    let (from, to) = (Side::new(from, name), Side::new(to, name));
    let mut config = from.ask(Method::GET, "/config", None).await?;
    if uses_jars && let Some(config) = config.as_object_mut() {
        config.insert("ottla.runtime".to_owned(), json!("java"));
    }
    let state = from.ask(Method::GET, "/status", None).await?["connector"]["state"].clone();
    if to.ask(Method::GET, "", None).await.is_ok() {
        return Err(format!("{} already has a connector named {name}", to.worker.at.url()));
    }
    let inherited = inherited_converters(&config);
    if !inherited.is_empty() {
        return Err(format!(
            "{name} was not moved: it takes {} from its worker, and the destination may use another \
             record format. Copy these settings, and those that begin with their names, from the \
             worker's configuration into the connector's config, and repeat the command",
            inherited.join(" and ")
        ));
    }
    let checked = check(&to, &config).await;
    let (validation, renamed) = match checked {
        Ok(validation) => (validation, String::new()),
        Err(error) => {
            let renamed = debezium::upgrade(&mut config).ok_or(error)?;
            (check(&to, &config).await?, renamed)
        }
    };
    let defaults = keep_defaults(&from, &mut config, &validation).await?;
    from.ask(Method::PUT, "/stop", None).await?;
    let mut has_group_offsets = false;
    let moved = async {
        from.until_stopped(env).await?;
        let offsets = from.insist(env, Method::GET, "/offsets", None).await?;
        has_group_offsets = offsets["offsets"][0]["offset"].get("kafka_offset").is_some();
        create(env, &to, name, (&config, &offsets)).await
    };
    if let Err(error) = moved.await {
        let back = from.ask(Method::PUT, resumption(&state), None).await;
        let back = back.map_or_else(
            |error| format!("the connector could not be resumed and is still stopped: {error}"),
            |_| format!("the connector was restored on {}", from.worker.at.url()),
        );
        return Err(format!("{error}; {back}"));
    }
    // From here on the other side has it: this one must not run it as well.
    from.insist(env, Method::DELETE, "", None).await?;
    if state != "STOPPED" {
        to.insist(env, Method::PUT, resumption(&state), None).await?;
    }
    let mut text = format!("moved {name} to {}\n{renamed}{defaults}", to.worker.at.url());
    if has_group_offsets
        && let (Some(old), Some(new)) = (cluster_id(&from).await, cluster_id(&to).await)
        && old != new
    {
        text.push_str(
            "warning: the destination is another Kafka cluster. Unless its topics have the same \
             offsets, as a mirror's do, the sink skips records: reset its offsets\n",
        );
    }
    Ok(text)
}

/// The converters that a connector leaves to its worker, which the REST API does not tell.
fn inherited_converters(config: &Value) -> Vec<&'static str> {
    let mut settings = vec!["key.converter", "value.converter"];
    settings.retain(|name| config[*name].as_str().is_none_or(|it| it.trim().is_empty()));
    settings
}

pub(super) async fn cluster_id(side: &Side<'_>) -> Option<Value> {
    side.worker.ask(Method::GET, "/".to_owned(), None).await.ok()?.get("kafka_cluster_id").cloned()
}

/// What brings a stopped connector into the state that it had.
pub(super) fn resumption(state: &Value) -> &'static str {
    match state.as_str() {
        Some("PAUSED") => "/pause",
        Some("STOPPED") => "/stop",
        _ => "/resume",
    }
}

/// Has the new side look at the settings before the old one stops.
async fn check(to: &Side<'_>, config: &Value) -> Result<Value, String> {
    let found = validate(to, config).await?;
    let errors = array(&found["configs"]).iter().flat_map(|it| array(&it["value"]["errors"]));
    let errors: Vec<&str> = errors.filter_map(Value::as_str).collect();
    if errors.is_empty() {
        Ok(found)
    } else {
        Err(format!("{} rejected the connector config: {}", to.worker.at.url(), errors.join("; ")))
    }
}

/// Creates it without letting it run, so that it knows its offsets before it begins.
async fn create(
    env: &Env,
    to: &Side<'_>,
    name: &str,
    (config, offsets): (&Value, &Value),
) -> Result<(), String> {
    let new = json!({"name": name, "config": config, "initial_state": "STOPPED"});
    let path = format!("/connectors?{OWN}");
    let created = to.worker.ask(Method::POST, path, Some(new.to_string()));
    created.await.map_err(|error| format!("{}: {error}", to.worker.at.url()))?;
    let stored = async {
        if array(&offsets["offsets"]).is_empty() {
            return Ok(());
        }
        to.until_stopped(env).await?;
        to.insist(env, Method::PATCH, "/offsets", Some(offsets)).await.map(drop)
    };
    if let Err(error) = stored.await {
        // Nothing has run there yet.
        return Err(match to.insist(env, Method::DELETE, "", None).await {
            Ok(_) => error,
            Err(left) => format!(
                "{error}; the new connector could not be deleted from the destination: {left}"
            ),
        });
    }
    Ok(())
}

async fn validate(side: &Side<'_>, config: &Value) -> Result<Value, String> {
    let class =
        config["connector.class"].as_str().ok_or("the connector config has no connector.class")?;
    let path = format!("/connector-plugins/{}/config/validate?{OWN}", encode(class));
    let found = side.worker.ask(Method::PUT, path, Some(config.to_string())).await;
    found.map_err(|error| format!("{}: {error}", side.worker.at.url()))
}

/// Writes the original connector's defaults into the config, where the source has them and the
/// destination's `validation` says that it does not. Returns a line for each.
async fn keep_defaults(
    from: &Side<'_>,
    config: &mut Value,
    validation: &Value,
) -> Result<String, String> {
    let mut lines = String::new();
    let Some(originals) = validation["original_defaults"].as_object() else { return Ok(lines) };
    let source = validate(from, config).await?;
    for (name, original) in originals {
        let mut definitions = array(&source["configs"]).iter().map(|it| &it["definition"]);
        // An older version of the original may have the behaviour without the setting.
        if definitions
            .find(|it| it["name"] == *name)
            .is_none_or(|it| it["default_value"] == *original)
        {
            config[name] = original.clone();
            lines.push_str(&format!("set {name} to {original}, its default at the source\n"));
        }
    }
    Ok(lines)
}
