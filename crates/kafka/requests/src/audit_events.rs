//! Queues audit events as JSON for `audit.log.topic`.
//!
//! While the topic is behind, the queue passes three marks. At the first, it drops the events that
//! anybody can cause, such as denials. At the second, [changes wait](crate::AuditDelay). The room up to
//! the third is for the changes that are under way, and for those that repair the topic.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use config::ServerConfig;
use env::{Env, Instant};
use metrics::table::identity as table;
use metrics::{Counter, Text};
use security::{Asked, Decision, Groups, Operation, Resource, Role, TokenSecrets};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use web::audit::{Action, Outcome, Trail};

use crate::actions::{self, CommitRuns};
use crate::context::RequestContext;
use crate::login::Attempt;

/// With so many events waiting, all but those of changes are dropped and counted.
const OTHERS_MAX: usize = 8_192;
/// With so many, changes wait.
const BEHIND_MIN: usize = 2 * OTHERS_MAX;
const QUEUE_MAX: usize = 16 * OTHERS_MAX;
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);
/// Longer strings in an event are truncated.
const TEXT_BYTES_MAX: usize = 512;

/// `audit.log.events`; each level includes the lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Denied,
    Changes,
    All,
}

/// Queues audit events. Without an audit topic it discards them.
#[derive(Clone, Debug, Default)]
pub struct AuditLog(Option<Arc<Sink>>);

#[derive(Debug)]
struct Sink {
    env: Env,
    node_id: i32,
    topic: String,
    level: Level,
    queue: mpsc::Sender<AuditRecord>,
    written: Arc<Counter>,
    dropped: Counter,
    commit_runs: CommitRuns,
    token_secrets: Option<Arc<TokenSecrets>>,
}

/// The receiving end of an [`AuditLog`].
#[derive(Debug)]
pub struct AuditQueue {
    pub topic: String,
    pub records: mpsc::Receiver<AuditRecord>,
    /// Counts the records whose write was acknowledged.
    pub written: Arc<Counter>,
}

/// An event as the value of a record.
#[derive(Clone, Debug)]
pub struct AuditRecord {
    pub time_ms: i64,
    pub value: Bytes,
}

/// A request to an HTTP service, with its outcome.
#[derive(Clone, Copy, Debug)]
pub struct HttpExchange<'a> {
    pub service: &'a str,
    pub host: IpAddr,
    /// The authenticated user.
    pub user: Option<&'a str>,
    pub source: Option<&'a str>,
    pub method: &'a str,
    pub path: &'a str,
    pub status: u16,
}

pub(crate) fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

fn level_of(operation: Operation) -> Level {
    use Operation::{Alter, AlterConfigs, Create, CreateTokens, Delete};
    match operation {
        Create | Delete | Alter | AlterConfigs | CreateTokens => Level::Changes,
        _ => Level::All,
    }
}

impl AuditLog {
    /// How long a change waits for the topic.
    pub const DELAY_MAX: Duration = Duration::from_secs(20);
    /// Why it is rejected after that.
    pub const BEHIND: &str = "changes are rejected until the audit topic accepts events again";

    /// Also returns the queue if `audit.log.topic` is set.
    pub fn new(env: &Env, config: &ServerConfig) -> (Self, Option<AuditQueue>) {
        let topic = config.text_of("audit.log.topic").to_owned();
        if topic.is_empty() {
            return (Self(None), None);
        }
        let level = match config.text_of("audit.log.events") {
            "DENIED" => Level::Denied,
            "ALL" => Level::All,
            _ => Level::Changes,
        };
        let ((queue, records), written) = (mpsc::channel(QUEUE_MAX), Arc::<Counter>::default());
        let sink = Sink {
            env: env.clone(),
            node_id: config.node.node_id,
            topic: topic.clone(),
            level,
            queue,
            written: Arc::clone(&written),
            dropped: Counter::default(),
            commit_runs: CommitRuns::default(),
            token_secrets: crate::delegation_tokens::secrets(config),
        };
        (Self(Some(Arc::new(sink))), Some(AuditQueue { topic, records, written }))
    }

    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    pub fn topic(&self) -> Option<&str> {
        Some(&self.0.as_ref()?.topic)
    }

    /// Whether changes have to wait.
    pub fn is_behind(&self) -> bool {
        self.0.as_ref().is_some_and(|sink| sink.waiting() >= BEHIND_MIN)
    }

    /// Waits until the topic is not behind. Returns false if it still is after `limit`.
    pub async fn catch_up(&self, limit: Duration) -> bool {
        let Some(sink) = &self.0 else { return true };
        let deadline = sink.env.now() + limit;
        while self.is_behind() && sink.env.now() < deadline {
            sink.env.sleep(CATCH_UP_INTERVAL).await;
        }
        !self.is_behind()
    }

    pub(crate) fn token_secrets(&self) -> Option<&TokenSecrets> {
        self.0.as_ref()?.token_secrets.as_deref()
    }

    pub(crate) fn commit_runs(&self) -> Option<(&CommitRuns, Instant)> {
        self.0.as_ref().map(|sink| (&sink.commit_runs, sink.env.now()))
    }

    fn sink(&self, level: Level) -> Option<&Sink> {
        self.0.as_deref().filter(|sink| level <= sink.level)
    }

    /// Whether each use of a permission is recorded, and not only a connection's first.
    pub(crate) fn records_each(&self, operation: Operation) -> bool {
        self.sink(Level::Changes).is_some() && level_of(operation) == Level::Changes
    }

    /// Whether the first use of every permission is recorded.
    pub(crate) fn records_all(&self) -> bool {
        self.sink(Level::All).is_some()
    }

    pub(crate) fn decision(
        &self,
        context: &RequestContext,
        asked: &Asked<'_>,
        decision: &Decision<'_>,
    ) {
        let Asked { principal, operation, resource, .. } = *asked;
        let is_allowed = decision.is_allowed();
        let level = if is_allowed { level_of(operation) } else { Level::Denied };
        let Some(sink) = self.sink(level) else { return };
        // Nodes would record their own traffic, and each event would cause another.
        let is_own = operation == Operation::ClusterAction
            || operation == Operation::Write && resource == Resource::Topic(&sink.topic);
        if is_allowed && is_own {
            return;
        }
        let (role, group) = deciders(decision);
        sink.push(level, asked.host, || {
            json!({
                "type": "authorization",
                "principal": cut(&principal.to_string()),
                "source": context.source.name(),
                "client_id": cut(&context.client_id),
                "request": context.api.map(wire::ApiKey::name),
                "operation": operation.to_string(),
                "resource": cut(&resource.to_string()),
                "rule": cut(&decision.to_string()),
                "role": role.map(cut),
                "group": group.map(cut),
            })
        });
    }

    /// Records the outcome of a SASL authentication.
    pub(crate) fn login(&self, attempt: &Attempt<'_>) {
        let Attempt { address: host, listener, mechanism, source, name, outcome } = *attempt;
        let level = if outcome.is_ok() { Level::All } else { Level::Denied };
        let Some(sink) = self.sink(level) else { return };
        sink.push(level, host, || {
            json!({
                "type": "authentication",
                "principal": outcome.ok().map(|principal| cut(&principal.to_string()).to_owned()),
                "user": name.map(cut),
                "source": source.map(crate::Source::name),
                "mechanism": mechanism.map(security::Mechanism::name),
                "listener": listener,
                "reason": outcome.err().map(cut),
            })
        });
    }

    /// Records an action of a Kafka client.
    pub(crate) fn kafka_action(&self, context: &RequestContext, action: Action) {
        self.action("kafka", context.client_address.ip(), action, |event| {
            event["principal"] = cut(&context.principal.to_string()).into();
            event["source"] = context.source.name().into();
            event["client_id"] = cut(&context.client_id).into();
            event["request"] = context.api.map(wire::ApiKey::name).into();
        });
    }

    /// Records that a client's request makes the broker create a topic, which happens in the background.
    pub fn auto_creation(&self, context: &RequestContext, topic: &str) {
        let (resource, details) = (format!("Topic:{topic}"), serde_json::Map::new());
        self.kafka_action(
            context,
            Action { name: "AutoCreateTopic", resource, details, outcome: Outcome::Unknown },
        );
    }

    /// Records a redrive or a purge of parked records. `unpark` has the stored names.
    pub fn unparking(
        &self,
        context: &RequestContext,
        unpark: &wire::parked::Unpark,
        result: Result<i64, wire::ErrorCode>,
    ) {
        let name = match unpark.action {
            wire::parked::Action::Redrive => "RedriveParkedRecords",
            wire::parked::Action::Purge => "PurgeParkedRecords",
        };
        let mut details = serde_json::Map::new();
        details.insert("topic".to_owned(), cut(&unpark.topic).into());
        details.insert("partition".to_owned(), unpark.partition.into());
        details.extend(result.ok().map(|count| ("records".to_owned(), count.into())));
        let resource = format!("Group:{}", cut(&unpark.group));
        let code = result.err().unwrap_or(wire::ErrorCode::None).code();
        let outcome = actions::outcome(Some(code));
        self.kafka_action(context, Action { name, resource, details, outcome });
    }

    /// Returns what records the actions of a service's users.
    pub fn trail(&self, service: &'static str) -> Trail {
        let log = self.clone();
        Trail::new(move |host, user, action| {
            log.action(service, host, action, |event| {
                event["principal"] = user.map(|user| format!("User:{}", cut(&user.name))).into();
                event["source"] = user.and_then(|user| user.source.as_deref()).into();
            })
        })
    }

    fn action(
        &self,
        service: &str,
        host: IpAddr,
        action: Action,
        add_sender: impl FnOnce(&mut Value),
    ) {
        let is_denied = matches!(action.outcome, Outcome::Denied(_));
        let level = if is_denied { Level::Denied } else { Level::Changes };
        let Some(sink) = self.sink(level) else { return };
        sink.push(level, host, || {
            let mut event = actions::event(service, action);
            add_sender(&mut event);
            event
        });
    }

    pub fn http(&self, exchange: &HttpExchange<'_>) {
        let HttpExchange { service, host, user, source, method, path, status } = *exchange;
        let level = match (status, method) {
            (401 | 403, _) => Level::Denied,
            (_, "GET" | "HEAD" | "OPTIONS") => Level::All,
            _ => Level::Changes,
        };
        let Some(sink) = self.sink(level) else { return };
        // A POST can be a produce or a query. One that changes something has an action too.
        let level = if level == Level::Changes { Level::All } else { level };
        sink.push(level, host, || {
            json!({
                "type": "http",
                "principal": user.map(|name| format!("User:{}", cut(name))),
                "source": source,
                "service": service,
                "method": cut(method),
                "path": cut(path),
                "status": status,
            })
        });
    }

    pub(crate) fn write_metrics(&self, text: &mut Text) {
        if let Some(sink) = &self.0 {
            text.one(&table::AUDIT_WRITTEN, [], sink.written.get());
            text.one(&table::AUDIT_DROPPED, [], sink.dropped.get());
        }
    }
}

/// The role and the group behind a decision. A predefined role takes precedence over a custom one.
fn deciders<'a>(decision: &Decision<'a>) -> (Option<&'a str>, Option<&'a str>) {
    match *decision {
        Decision::SuperGroup(group) => (None, Some(group)),
        Decision::Acl(acl) => {
            let (role, principal) = Role::split(&acl.principal);
            let named = |kind| principal.split_once(':').filter(|it| it.0 == kind).map(|it| it.1);
            (role.map(|role| role.name).or_else(|| named("Role")), named(Groups::TYPE))
        }
        _ => (None, None),
    }
}

impl Sink {
    fn waiting(&self) -> usize {
        QUEUE_MAX - self.queue.capacity()
    }

    fn push(&self, level: Level, host: IpAddr, event: impl FnOnce() -> Value) {
        let has_room = level == Level::Changes || self.waiting() < OTHERS_MAX;
        let Some(Ok(place)) = has_room.then(|| self.queue.try_reserve()) else {
            self.dropped.add(1);
            if self.dropped.get().is_power_of_two() {
                let (dropped, topic) = (self.dropped.get(), &self.topic);
                tracing::error!("{dropped} audit events were dropped: topic {topic} is behind");
            }
            return;
        };
        let (mut event, time_ms) = (event(), self.env.clock().wall_ms());
        event["time"] = time_ms.into();
        event["node"] = self.node_id.into();
        event["host"] = host.to_canonical().to_string().into();
        event["allowed"] = (level != Level::Denied).into();
        // The long field comes last, so that a preview has all others.
        let details = event.as_object_mut().and_then(|it| it.remove("details"));
        let mut text = event.to_string();
        if let Some(details) = details {
            text.insert_str(text.len() - 1, &format!(",\"details\":{details}"));
        }
        place.send(AuditRecord { time_ms, value: text.into() });
    }
}
