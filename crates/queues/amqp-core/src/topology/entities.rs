//! Exchanges, queues and bindings.

use std::sync::Arc;

use amqp_codec::{Table, Value};
use authentication::Ownership;
use wire::{Str, Uuid};

use super::Edge;
use crate::arguments::{self, Settings, shown};
use crate::bridge::{self, Bridge};
use crate::{Code, Exception};

/// The type of RabbitMQ's delayed message exchange.
const DELAYED: &str = "x-delayed-message";
const ALTERNATE: &str = "alternate-exchange";

/// One run of a node's server, from its start to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    pub node: i32,
    pub run: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    Direct,
    Fanout,
    Topic,
    Headers,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostSettings {
    pub description: String,
    pub tags: Vec<String>,
    /// `None` is `classic`.
    pub default_queue_type: Option<Str>,
    /// A tenant has set them, which does not open its virtual host to other users.
    pub is_private: bool,
}

/// What a client says when it declares an exchange or a queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Declaration {
    pub vhost: Str,
    pub name: Str,
    pub durable: bool,
    pub auto_delete: bool,
    pub arguments: Table,
    /// The server has added `x-queue-type` to a queue's arguments, as its virtual host's default.
    pub has_default_type: bool,
}

impl Declaration {
    /// Returns the words for it in an error. `what` is `queue` or `exchange`.
    pub fn label(&self, what: &str) -> String {
        format!("{what} '{}' in vhost '{}'", self.name, self.vhost)
    }

    /// Compares it with an existing declaration. `other` is a further difference, if there is one.
    fn check_same(
        &self,
        what: &str,
        current: &Self,
        other: Option<(&str, String, String)>,
    ) -> Result<(), Exception> {
        let difference = (differs("durable", &self.durable, &current.durable))
            .or_else(|| differs("auto_delete", &self.auto_delete, &current.auto_delete));
        let Some((name, received, current)) = difference.or(other) else { return Ok(()) };
        Err(Code::PreconditionFailed.because(format!(
            "inequivalent arg '{name}' for {}: received {received} but current is {current}",
            self.label(what)
        )))
    }

    pub fn invalid(&self, what: &str, argument: &str, reason: &str) -> Exception {
        let label = self.label(what);
        Code::PreconditionFailed.because(format!("invalid arg '{argument}' for {label}: {reason}"))
    }
}

fn differs<T>(name: &'static str, a: &T, b: &T) -> Option<(&'static str, String, String)>
where
    T: PartialEq + std::fmt::Display,
{
    (a != b).then(|| (name, format!("'{a}'"), format!("'{b}'")))
}

#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    pub declaration: Declaration,
    /// The type as declared.
    pub kind: Str,
    /// Clients cannot publish to it.
    pub internal: bool,
    /// The arguments of the policy that matches it.
    pub policy: Table,
    pub routing: Routing,
    /// It applies the header `x-delay`.
    pub is_delayed: bool,
    /// It gets the messages that match no binding.
    pub alternate: Option<Str>,
    /// Its link to a Kafka topic.
    pub bridge: Option<Arc<Bridge>>,
    /// Whose permissions the way to an alternate among its arguments has.
    pub owner: Ownership,
}

impl std::ops::Deref for Exchange {
    type Target = Declaration;

    fn deref(&self) -> &Declaration {
        &self.declaration
    }
}

impl Exchange {
    /// # Errors
    /// The type is unknown, or an argument is invalid.
    pub fn new(
        declaration: Declaration,
        kind: &str,
        internal: bool,
        policy: Table,
        owner: Ownership,
    ) -> Result<Self, Exception> {
        let text = |name: &str| match declaration.arguments.get(name).or_else(|| policy.get(name)) {
            None => Ok(None),
            Some(value) => (value.as_text().map(Some))
                .ok_or_else(|| declaration.invalid("exchange", name, "expected a string")),
        };
        let is_delayed = kind == DELAYED;
        let routing = match if is_delayed { text("x-delayed-type")? } else { Some(kind) } {
            Some("direct") => Routing::Direct,
            Some("fanout") => Routing::Fanout,
            Some("topic") => Routing::Topic,
            Some("headers") => Routing::Headers,
            _ if is_delayed => {
                let reason = "expected direct, fanout, topic or headers";
                return Err(declaration.invalid("exchange", "x-delayed-type", reason));
            }
            _ => {
                let reason = format!("unknown exchange type '{kind}'");
                return Err(Code::PreconditionFailed.because(reason));
            }
        };
        let (alternate, kind) = (text(ALTERNATE)?.map(Str::copy_from), Str::copy_from(kind));
        Ok(Self {
            declaration,
            kind,
            internal,
            policy,
            routing,
            is_delayed,
            alternate,
            bridge: None,
            owner,
        })
    }

    /// Whether an argument names an alternate exchange, as opposed to a policy.
    pub fn declares_alternate(&self) -> bool {
        self.arguments.get(ALTERNATE).is_some()
    }

    /// # Errors
    /// This declaration differs from the existing exchange's.
    pub fn check_same(&self, current: &Self) -> Result<(), Exception> {
        let argument = |name| {
            let [a, b] = [self, current].map(|it| it.arguments.get(name));
            (a != b).then(|| (name, shown(a), shown(b)))
        };
        let other = (differs("type", &self.kind, &current.kind))
            .or_else(|| differs("internal", &self.internal, &current.internal))
            .or_else(|| argument(ALTERNATE))
            .or_else(|| bridge::ARGUMENTS.into_iter().find_map(argument))
            .or_else(|| argument("x-delayed-type").filter(|_| self.is_delayed));
        self.declaration.check_same("exchange", current, other)
    }
}

/// Where a queue's messages are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Home {
    /// In this topic, read by the share group of the same name.
    Topic(Str),
    /// In the memory of the node that has the connection to which the queue is exclusive.
    Memory { owner: Incarnation, connection: i64 },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Queue {
    pub declaration: Declaration,
    /// Tells it from earlier and later queues of the same name. With a topic, it is the topic's ID.
    pub id: Uuid,
    pub home: Home,
    /// The arguments of the policy that matches it.
    pub policy: Table,
    /// Those of the policy that matched when it was declared.
    pub declared_policy: Table,
    pub settings: Settings,
    /// Whose permissions the way to a dead-letter exchange among its arguments has.
    pub owner: Ownership,
}

impl std::ops::Deref for Queue {
    type Target = Declaration;

    fn deref(&self) -> &Declaration {
        &self.declaration
    }
}

impl Queue {
    /// # Errors
    /// An argument is invalid, or does not suit the queue.
    pub fn new(
        declaration: Declaration,
        id: Uuid,
        home: Home,
        policy: Table,
        owner: Ownership,
    ) -> Result<Self, Exception> {
        let settings = Settings::parse(&declaration.arguments, &policy);
        let settings = settings.map_err(|(name, why)| declaration.invalid("queue", name, &why))?;
        let is_exclusive = matches!(home, Home::Memory { .. });
        if settings.is_quorum && (is_exclusive || declaration.auto_delete || !declaration.durable) {
            let reason = "a quorum queue must be durable, and neither exclusive nor auto-delete";
            return Err(declaration.invalid("queue", "x-queue-type", reason));
        }
        Ok(Self { declaration, id, home, declared_policy: policy.clone(), policy, settings, owner })
    }

    /// Whether an argument names a dead-letter exchange, as opposed to a policy.
    pub fn declares_dead_letters(&self) -> bool {
        self.arguments.get("x-dead-letter-exchange").is_some()
    }

    pub fn topic(&self) -> Option<&Str> {
        match &self.home {
            Home::Topic(topic) => Some(topic),
            Home::Memory { .. } => None,
        }
    }

    /// # Errors
    /// The declaration differs from this queue's.
    pub fn check_same(&self, received: &Declaration) -> Result<(), Exception> {
        let other = arguments::difference(&received.arguments, &self.arguments);
        received.check_same("queue", self, other)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    Exchange(Str),
    Queue(Uuid),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Binding {
    pub vhost: Str,
    pub source: Str,
    pub destination: Destination,
    pub key: Str,
    /// Sorted by name, so that equal bindings have equal records.
    pub(super) arguments: Table,
    pub owner: Ownership,
    /// An earlier release has stored its owner, so it works on if that user may read neither end.
    pub(super) is_lenient: bool,
}

impl Binding {
    pub fn new(
        vhost: Str,
        source: &str,
        destination: Destination,
        key: &str,
        mut arguments: Table,
        owner: Ownership,
    ) -> Self {
        arguments.0.sort_by(|(a, _), (b, _)| a.cmp(b));
        let (source, key) = (Str::copy_from(source), Str::copy_from(key));
        Self { vhost, source, destination, key, arguments, owner, is_lenient: false }
    }

    pub(super) fn edge(&self) -> Edge {
        Edge::Binding(self.source.clone(), self.destination.clone())
    }

    /// Returns whether all headers must match rather than any, and whether those that begin with
    /// `x-` take part; `None` if `x-match` is invalid.
    pub(super) fn match_mode(&self) -> Option<(bool, bool)> {
        match self.arguments.get("x-match").map_or(Some("all"), Value::as_text)? {
            "all" => Some((true, false)),
            "any" => Some((false, false)),
            "all-with-x" => Some((true, true)),
            "any-with-x" => Some((false, true)),
            _ => None,
        }
    }

    /// # Errors
    /// The arguments do not suit the source exchange.
    pub fn check(&self, source: &Exchange) -> Result<(), Exception> {
        if source.routing == Routing::Headers && self.match_mode().is_none() {
            let reason = "invalid x-match; expected all, any, all-with-x or any-with-x";
            return Err(Code::PreconditionFailed.because(reason));
        }
        Ok(())
    }
}

/// The consumers of a queue on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Presence {
    pub consumers: u32,
    /// Its one consumer is exclusive.
    pub exclusive: bool,
    /// Orders the nodes by their first consumer.
    pub rank: i64,
    /// The highest `x-priority` among them.
    pub priority: i64,
}
