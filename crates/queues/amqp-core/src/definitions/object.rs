//! Reads one entity, from a definitions file or from a request to the management API.

use std::str::FromStr;

use amqp_codec::{SHORT_BYTES_MAX, Table, Value};
use java_compat::Regex;
use serde_json::Value as Json;
use wire::Str;

use super::{BindingDefinition, ExchangeDefinition, Invalid};
use crate::arguments::Settings;
use crate::policy::{Policy, TARGETS};
use crate::topology::{Declaration, HostSettings};

/// Policy keys with the meaning of the argument `x-KEY`.
const QUEUE_KEYS: [&str; 13] = [
    "consumer-timeout",
    "message-ttl",
    "expires",
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "dead-letter-strategy",
    "max-length",
    "max-length-bytes",
    "overflow",
    "delivery-limit",
    "delayed-retry-type",
    "delayed-retry-min",
    "delayed-retry-max",
];
/// Beginnings of policy keys about placement and storage, which topics make unnecessary.
const STORAGE_KEYS: [&str; 4] = ["ha-", "queue-", "max-in-memory-", "target-group-size"];

/// A JSON object, with its place for errors. Its methods fail if a field is missing or invalid.
pub struct Object<'a> {
    place: String,
    json: &'a Json,
}

impl<'a> Object<'a> {
    pub fn new(json: &'a Json) -> Self {
        Self { place: String::new(), json }
    }

    pub fn invalid(&self, field: &str, expected: &str) -> Invalid {
        Invalid(format!("{}{field}: expected {expected}", self.place))
    }

    pub(super) fn list(&self, field: &str) -> Result<Vec<Object<'a>>, Invalid> {
        let Some(json) = self.json.get(field) else { return Ok(Vec::new()) };
        let items = json.as_array().ok_or_else(|| self.invalid(field, "an array"))?;
        let object = |(at, json)| Object { place: format!("{field}[{at}]."), json };
        Ok(items.iter().enumerate().map(object).collect())
    }

    pub fn name(&self, field: &str, default: Option<&str>) -> Result<Str, Invalid> {
        let text = self.json.get(field).map_or(default, Json::as_str);
        let text = text.filter(|text| text.len() <= SHORT_BYTES_MAX).map(Str::copy_from);
        text.ok_or_else(|| self.invalid(field, "a string of at most 255 bytes"))
    }

    /// The export of a single virtual host does not name it.
    fn vhost(&self) -> Result<Str, Invalid> {
        self.name("vhost", Some("/"))
    }

    pub fn flag(&self, field: &str, default: bool) -> Result<bool, Invalid> {
        Ok(self.parsed(field, "true or false")?.unwrap_or(default))
    }

    pub fn integer<T: FromStr>(&self, field: &str) -> Result<Option<T>, Invalid> {
        self.parsed(field, "an integer within its range")
    }

    /// `rabbitmqadmin` sends numbers and flags as strings.
    fn parsed<T: FromStr>(&self, field: &str, expected: &str) -> Result<Option<T>, Invalid> {
        let parsed = match &self.json[field] {
            Json::Null => return Ok(None),
            Json::String(text) => text.parse(),
            other => other.to_string().parse(),
        };
        parsed.map(Some).map_err(|_| self.invalid(field, expected))
    }

    pub fn table(&self, field: &str) -> Result<Table, Invalid> {
        let table = match self.json.get(field).map(value) {
            Some(Some(Value::Table(table))) => Some(table),
            // Old versions write an empty table as an empty array.
            Some(Some(Value::Array(values))) if values.is_empty() => Some(Table::default()),
            None | Some(Some(Value::Void)) => Some(Table::default()),
            Some(_) => None,
        };
        let table = table.filter(|table| Table::from_fields(&table.to_fields()).is_ok());
        table.ok_or_else(|| self.invalid(field, "an object that fits an AMQP table"))
    }

    /// `durable` is the default, which differs between a file and a request.
    pub fn declaration(&self, durable: bool) -> Result<Declaration, Invalid> {
        Ok(Declaration {
            vhost: self.vhost()?,
            name: self.name("name", None)?,
            durable: self.flag("durable", durable)?,
            auto_delete: self.flag("auto_delete", false)?,
            arguments: self.table("arguments")?,
            has_default_type: false,
        })
    }

    pub fn exchange(&self, durable: bool) -> Result<ExchangeDefinition, Invalid> {
        let (kind, internal) = (self.name("type", None)?, self.flag("internal", false)?);
        Ok(ExchangeDefinition { declaration: self.declaration(durable)?, kind, internal })
    }

    pub fn virtual_host(&self, skipped: &mut Vec<String>) -> Result<(Str, HostSettings), Invalid> {
        let name = self.name("name", self.json.get("metadata").map(|_| "/"))?;
        let field = |field: &str| match &self.json[field] {
            Json::Null => &self.json["metadata"][field],
            given => given,
        };
        let default_queue_type = match field("default_queue_type").as_str() {
            None | Some("classic" | "undefined") => None,
            Some("quorum") => Some("quorum".into()),
            Some(kind) => {
                skipped.push(format!("vhost {name}: default_queue_type {kind} is not supported"));
                None
            }
        };
        let tags = field("tags").as_array().into_iter().flatten().chain([field("tags")]);
        let tags = tags.filter_map(Json::as_str).flat_map(|list| list.split_terminator(','));
        let tags = tags.map(|tag| tag.trim().to_owned()).collect();
        let description = field("description").as_str().unwrap_or_default().to_owned();
        Ok((name, HostSettings { description, tags, default_queue_type, is_private: false }))
    }

    pub fn binding(&self) -> Result<BindingDefinition, Invalid> {
        Ok(BindingDefinition {
            vhost: self.vhost()?,
            source: self.name("source", None)?,
            destination: self.name("destination", None)?,
            is_to_queue: match &*self.name("destination_type", None)? {
                "queue" => true,
                "exchange" => false,
                _ => return Err(self.invalid("destination_type", "queue or exchange")),
            },
            routing_key: self.name("routing_key", Some(""))?,
            arguments: self.table("arguments")?,
        })
    }

    pub fn policy(&self, skipped: &mut Vec<String>) -> Result<Policy, Invalid> {
        let (name, apply_to) = (self.name("name", None)?, self.name("apply-to", Some("all"))?);
        if !TARGETS.contains(&&*apply_to) {
            skipped.push(format!("policy {name} applies to {apply_to}, which are not supported"));
        }
        let pattern = self.json.get("pattern").and_then(Json::as_str);
        let pattern = pattern.and_then(|pattern| Regex::new(pattern).ok());
        let pattern = pattern.ok_or_else(|| self.invalid("pattern", "a regular expression"))?;
        let mut arguments = Table::default();
        for (key, value) in self.table("definition")?.0 {
            match &*key {
                "dead-letter-strategy"
                    if !matches!(value.as_text(), Some("at-most-once" | "at-least-once")) =>
                {
                    return Err(self.invalid(
                        "definition.dead-letter-strategy",
                        "at-most-once or at-least-once",
                    ));
                }
                "alternate-exchange" if value.as_text().is_none() => {
                    return Err(self.invalid("definition.alternate-exchange", "a string"));
                }
                "alternate-exchange" => arguments.set(&key, value),
                known if QUEUE_KEYS.contains(&known) => arguments.set(&format!("x-{key}"), value),
                _ if STORAGE_KEYS.iter().any(|begin| key.starts_with(begin)) => {
                    arguments.set(&key, value)
                }
                _ => skipped.push(format!("policy {name}: the key {key} is not supported")),
            }
        }
        // The exchange for a policy's routing key may come from each queue's own arguments.
        let any_queue = Table::from([("x-dead-letter-exchange", Value::text(""))]);
        if let Err((key, reason)) = Settings::parse(&any_queue, &arguments) {
            return Err(Invalid(format!("{}definition.{}: {reason}", self.place, &key[2..])));
        }
        Ok(Policy {
            vhost: self.vhost()?,
            name,
            pattern,
            apply_to: apply_to.to_string(),
            priority: self.integer("priority")?.unwrap_or(0),
            is_live: true,
            arguments,
        })
    }
}

/// `None` if a key is too long.
fn value(json: &Json) -> Option<Value> {
    Some(match json {
        Json::Null => Value::Void,
        Json::Bool(flag) => Value::Bool(*flag),
        Json::Number(it) => it.as_i64().map(Value::I64).or_else(|| it.as_f64().map(Value::F64))?,
        Json::String(text) => Value::text(text),
        Json::Array(items) => Value::Array(items.iter().map(value).collect::<Option<_>>()?),
        Json::Object(fields) => {
            let field = |(name, json): (&String, &Json)| {
                (name.len() <= SHORT_BYTES_MAX).then_some((name.clone(), value(json)?))
            };
            Value::Table(Table(fields.iter().map(field).collect::<Option<_>>()?))
        }
    })
}
