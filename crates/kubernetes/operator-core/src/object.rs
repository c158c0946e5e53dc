//! A Kubernetes object as the API server has returned it.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use crate::json::{items, text};
use crate::{Kind, labels};

/// Identifies an object. The namespace is empty for kinds that have none.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
}

impl Key {
    pub fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Self { kind, namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace.as_str() {
            "" => write!(f, "{} {}", self.kind.name, self.name),
            namespace => write!(f, "{} {namespace}/{}", self.kind.name, self.name),
        }
    }
}

/// An object. It has no `Debug`, because it may be a Secret.
#[derive(Clone, PartialEq)]
pub struct Object {
    pub kind: Kind,
    pub json: Value,
}

impl Object {
    /// Drops the parts that no decision needs and that would double the size of the cache.
    pub fn new(kind: Kind, mut json: Value) -> Self {
        if let Some(Value::Object(metadata)) = json.get_mut("metadata") {
            metadata.remove("managedFields");
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
                if annotations.is_empty() {
                    metadata.remove("annotations");
                }
            }
        }
        Self { kind, json }
    }

    pub fn key(&self) -> Key {
        Key::new(self.kind, self.namespace(), self.name())
    }

    pub fn metadata(&self) -> &Value {
        &self.json["metadata"]
    }

    pub fn spec(&self) -> &Value {
        &self.json["spec"]
    }

    pub fn status(&self) -> &Value {
        &self.json["status"]
    }

    pub fn name(&self) -> &str {
        text(&self.metadata()["name"])
    }

    pub fn namespace(&self) -> &str {
        text(&self.metadata()["namespace"])
    }

    pub fn uid(&self) -> &str {
        text(&self.metadata()["uid"])
    }

    pub fn resource_version(&self) -> &str {
        text(&self.metadata()["resourceVersion"])
    }

    pub fn generation(&self) -> i64 {
        self.metadata()["generation"].as_i64().unwrap_or(0)
    }

    /// The time of creation in RFC 3339 and UTC, which sorts as text.
    pub fn created(&self) -> &str {
        text(&self.metadata()["creationTimestamp"])
    }

    pub fn label(&self, name: &str) -> Option<&str> {
        self.metadata()["labels"][name].as_str()
    }

    pub fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata()["annotations"][name].as_str()
    }

    /// Tells whether an annotation has the value `true`.
    pub fn is_annotated(&self, name: &str) -> bool {
        self.annotation(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    pub fn is_deleting(&self) -> bool {
        !self.metadata()["deletionTimestamp"].is_null()
    }

    /// Tells whether the operator has created it.
    pub fn is_managed(&self) -> bool {
        self.label(labels::MANAGED_BY) == Some(labels::OPERATOR)
    }

    pub fn has_finalizer(&self, name: &str) -> bool {
        items(&self.metadata()["finalizers"]).iter().any(|finalizer| finalizer == name)
    }

    /// Returns the condition of a type, if its status is `True`.
    pub fn condition(&self, kind: &str) -> Option<&Value> {
        let mut conditions = items(&self.status()["conditions"]).iter();
        conditions.find(|condition| condition["type"] == kind && condition["status"] == "True")
    }

    /// Tells whether the status is about the present spec.
    pub fn is_observed(&self) -> bool {
        self.status()["observedGeneration"] == self.generation()
    }

    /// Returns the entry of `ownerReferences` that makes Kubernetes delete an object with this one.
    pub fn owner_reference(&self) -> Value {
        let api_version = self.json["apiVersion"].as_str();
        serde_json::json!({
            "apiVersion": api_version.map_or_else(|| self.kind.api_version(), str::to_owned),
            "kind": self.kind.name,
            "name": self.name(),
            "uid": self.uid(),
            "controller": true,
        })
    }

    pub fn is_ready(&self) -> bool {
        self.condition("Ready").is_some() && !self.is_deleting()
    }

    /// Returns an entry of a Secret, decoded.
    pub fn secret_bytes(&self, key: &str) -> Option<Vec<u8>> {
        BASE64.decode(self.json["data"][key].as_str()?).ok()
    }

    /// Returns an entry of a Secret, if it is UTF-8.
    pub fn secret_text(&self, key: &str) -> Option<String> {
        String::from_utf8(self.secret_bytes(key)?).ok()
    }
}
