//! One fault: its validation, what it matches, and its counters.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wire::{ApiKey, ErrorCode};

use super::errors::{PER_PARTITION, WHOLE};
use super::subject::{Subject, WITH_GROUP, WITH_PARTITIONS};
use crate::Error;

const DELAY_MAX_MS: u64 = 3_600_000;

/// The body of `POST /faults`.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Spec {
    api: Option<String>,
    topic: Option<String>,
    partition: Option<i32>,
    group: Option<String>,
    client_id: Option<String>,
    node: Option<i32>,
    skip: Option<u64>,
    times: Option<u64>,
    error: Option<String>,
    delay_ms: Option<u64>,
    disconnect: Option<bool>,
    drop_response: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Error(ErrorCode),
    Delay(Duration),
    Disconnect,
    DropResponse,
}

/// What is known of a request before its body is decoded.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub(super) api: ApiKey,
    pub(super) client_id: &'a str,
    pub(super) node: i32,
    /// The faults up to this ID have already seen the request.
    pub(super) seen_by: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) id: u64,
    pub(super) action: Action,
    api: Option<ApiKey>,
    spec: Spec,
    matched: u64,
}

impl Fault {
    /// Rejects a fault that could never fire.
    pub(super) fn new(id: u64, spec: Spec, nodes: i32) -> Result<Self, Error> {
        let (api, action) = (spec.api.as_deref().map(api_named).transpose()?, spec.action()?);
        let is_error = spec.error.is_some();
        for (field, is_given, apis) in [
            ("error", is_error, [PER_PARTITION, WHOLE].concat().as_slice()),
            ("topic", spec.topic.is_some(), WITH_PARTITIONS),
            ("partition", spec.partition.is_some(), WITH_PARTITIONS),
            ("group", spec.group.is_some(), WITH_GROUP),
        ] {
            if is_given && api.map_or(is_error, |api| !apis.contains(&api)) {
                let names: Vec<_> = apis.iter().map(|api| api.name()).collect();
                return invalid(format!("with {field}, api must be one of {}", names.join(", ")));
            }
        }
        match spec {
            Spec { topic: Some(topic), .. }
                if metadata::controller::validate_topic_name(&topic).is_err() =>
            {
                invalid(format!("'{topic}' is not a valid topic name"))
            }
            Spec { times: Some(0), .. } => invalid("times must be at least 1"),
            Spec { partition: Some(..0), .. } => invalid("partition must not be negative"),
            Spec { node: Some(node), .. } if !(1..=nodes).contains(&node) => {
                invalid(format!("node {node} does not exist"))
            }
            _ => Ok(Self { id, action, api, spec, matched: 0 }),
        }
    }

    pub(super) fn to_json(&self) -> Value {
        let mut value = json!(self.spec);
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        value["id"] = json!(self.id);
        value["fired"] = json!(self.fired());
        value
    }

    pub(super) fn is_armed_for(&self, sender: Sender<'_>) -> bool {
        sender.seen_by.is_none_or(|id| self.id > id)
            && self.spec.times.is_none_or(|times| self.fired() < times)
            && self.api.is_none_or(|api| api == sender.api)
            && self.spec.node.is_none_or(|node| node == sender.node)
            && self.spec.client_id.as_deref().is_none_or(|id| id == sender.client_id)
    }

    /// Whether only a request with a [covered](Self::covers) partition matches.
    pub(super) fn needs_partitions(&self) -> bool {
        self.spec.topic.is_some()
            || self.spec.partition.is_some()
            || self.spec.error.is_some() && self.api.is_some_and(|it| PER_PARTITION.contains(&it))
    }

    /// Whether the fault applies to a partition; for `None`, to the whole topic.
    pub(super) fn covers(&self, topic: &str, partition: Option<i32>) -> bool {
        self.spec.topic.as_deref().is_none_or(|name| name == topic)
            && (self.spec.partition.is_none() || self.spec.partition == partition)
    }

    /// Counts the request if it matches. Returns whether the fault fires.
    pub(super) fn count(&mut self, sender: Sender<'_>, subject: &Subject) -> bool {
        let has_group = |group: &str| subject.groups.iter().any(|it| it.as_str() == group);
        let matches = self.is_armed_for(sender)
            && self.spec.group.as_deref().is_none_or(has_group)
            && (!self.needs_partitions()
                || subject.partitions.iter().any(|(topic, index)| self.covers(topic, *index)));
        self.matched += u64::from(matches);
        matches && self.fired() > 0
    }

    fn fired(&self) -> u64 {
        self.matched.saturating_sub(self.spec.skip.unwrap_or(0))
    }
}

impl Spec {
    fn action(&self) -> Result<Action, Error> {
        let flags = [self.disconnect, self.drop_response].map(Option::unwrap_or_default);
        match (&self.error, self.delay_ms, flags) {
            (Some(name), None, [false, false]) => error_named(name).map(Action::Error),
            (None, Some(ms @ ..=DELAY_MAX_MS), [false, false]) => {
                Ok(Action::Delay(Duration::from_millis(ms)))
            }
            (None, Some(_), [false, false]) => {
                invalid(format!("delay_ms must be at most {DELAY_MAX_MS}"))
            }
            (None, None, [true, false]) => Ok(Action::Disconnect),
            (None, None, [false, true]) => Ok(Action::DropResponse),
            _ => invalid("give exactly one of error, delay_ms, disconnect and drop_response"),
        }
    }
}

fn api_named(name: &str) -> Result<ApiKey, Error> {
    match ApiKey::ALL.iter().find(|api| api.spec().broker && api.name() == name) {
        Some(api) => Ok(*api),
        None => invalid(format!("'{name}' is not a broker API, such as Produce or OffsetCommit")),
    }
}

fn error_named(name: &str) -> Result<ErrorCode, Error> {
    match ErrorCode::ALL.iter().find(|code| code.is_error() && code.name() == name) {
        Some(code) => Ok(*code),
        None => invalid(format!("'{name}' is not a Kafka error, such as NOT_ENOUGH_REPLICAS")),
    }
}

fn invalid<T>(message: impl Into<String>) -> Result<T, Error> {
    Err(Error::Invalid(message.into()))
}
