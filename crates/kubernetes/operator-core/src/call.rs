//! What a pass asks the driver to do, and the answers that it has received.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Key, Object};

/// A request to anything but the API server: a Kafka cluster, Kafka Connect, the key generator.
/// The driver has a handler for each [`Call::NAME`].
pub trait Call: Serialize {
    const NAME: &'static str;
    type Reply: DeserializeOwned;
}

/// Asks for a string of random letters and digits, from a secure source.
#[derive(Debug, Serialize, Deserialize)]
pub struct Random {
    /// Tells the calls of one pass apart: equal calls get the same answer.
    pub purpose: String,
    pub length: usize,
}

impl Call for Random {
    const NAME: &'static str = "random";
    type Reply = String;
}

/// Why an effect has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The reason of the condition, such as `KafkaError`.
    pub reason: String,
    pub message: String,
}

impl Failure {
    /// The reason of a write that was based on an outdated object. It is repeated without a report.
    pub const OUTDATED: &'static str = "Outdated";

    /// Tells whether the API server has refused a write, and would do so again.
    pub fn is_refusal(&self) -> bool {
        matches!(self.reason.as_str(), "Forbidden" | "InvalidResource")
    }

    pub fn new(reason: &str, message: impl fmt::Display) -> Self {
        Self { reason: reason.to_owned(), message: message.to_string() }
    }
}

/// A change to an object.
#[derive(Clone, PartialEq)]
pub enum Write {
    /// Server-side apply.
    Apply(Value),
    /// A JSON merge patch.
    Patch(Value),
    /// A JSON merge patch of the status subresource.
    PatchStatus(Value),
    /// Deletes the object with this UID, and in the background what it owns.
    Delete(String),
}

/// One piece of I/O. It has no `Debug`, because it may hold keys and passwords.
#[derive(Clone, PartialEq)]
pub enum Effect {
    /// Reads an object from the API server. The answer is null if there is none.
    Fetch(Key),
    /// Has the API server check a new object without storing it. The answer is null.
    DryRun(Key, Value),
    /// The driver stores the resulting object in the cache. The answer is null.
    Write(Key, Write),
    Call(&'static str, Value),
}

/// The effects that were performed for a pass. Each is performed once.
#[derive(Default)]
pub struct Answers {
    replies: Vec<(Effect, Result<Value, Failure>)>,
    fetched: Vec<(Key, Option<Object>)>,
}

impl Answers {
    pub fn insert(&mut self, effect: Effect, answer: Result<Value, Failure>) {
        match (effect, answer) {
            (Effect::Fetch(key), Ok(json)) => {
                let object = (!json.is_null()).then(|| Object::new(key.kind, json));
                self.fetched.push((key, object));
            }
            (effect, answer) => self.replies.push((effect, answer)),
        }
    }

    pub(crate) fn reply(&self, effect: &Effect) -> Option<&Result<Value, Failure>> {
        self.replies.iter().find(|(known, _)| known == effect).map(|(_, answer)| answer)
    }

    pub(crate) fn fetched(&self, key: &Key) -> Option<Option<&Object>> {
        self.fetched.iter().find(|(known, _)| known == key).map(|(_, object)| object.as_ref())
    }
}
