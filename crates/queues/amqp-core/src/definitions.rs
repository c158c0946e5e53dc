//! Reads the `definitions.json` that RabbitMQ exports.

use amqp_codec::{SHORT_BYTES_MAX, Table, Value};
use java_compat::Regex;
use serde_json::Value as Json;
use wire::Str;

use crate::arguments::Settings;
use crate::policy::{Policy, TARGETS};
use crate::topology::Declaration;

/// Policy keys with the meaning of the argument `x-KEY`.
const QUEUE_KEYS: [&str; 12] = [
    "consumer-timeout",
    "message-ttl",
    "expires",
    "dead-letter-exchange",
    "dead-letter-routing-key",
    "max-length",
    "max-length-bytes",
    "overflow",
    "delivery-limit",
    "delayed-retry-type",
    "delayed-retry-min",
    "delayed-retry-max",
];
/// Beginnings of policy keys about placement and storage, which topics make unnecessary.
const STORAGE_KEYS: [&str; 4] = ["ha-", "queue-", "max-in-memory-", "dead-letter-strategy"];

/// What is wrong with the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

#[derive(Clone, Debug, PartialEq)]
pub struct ExchangeDefinition {
    pub declaration: Declaration,
    pub kind: Str,
    pub internal: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct BindingDefinition {
    pub vhost: Str,
    pub source: Str,
    pub destination: Str,
    pub is_to_queue: bool,
    pub routing_key: Str,
    pub arguments: Table,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Definitions {
    pub virtual_hosts: Vec<Str>,
    pub policies: Vec<Policy>,
    pub exchanges: Vec<ExchangeDefinition>,
    pub queues: Vec<Declaration>,
    pub bindings: Vec<BindingDefinition>,
    /// A sentence for each part of the file that is not imported.
    pub skipped: Vec<String>,
}

/// An object of the file, with its place for errors.
struct Object<'a> {
    place: String,
    json: &'a Json,
}

impl<'a> Object<'a> {
    fn invalid(&self, field: &str, expected: &str) -> Invalid {
        Invalid(format!("{}{field}: expected {expected}", self.place))
    }

    fn list(&self, field: &str) -> Result<Vec<Object<'a>>, Invalid> {
        let Some(json) = self.json.get(field) else { return Ok(Vec::new()) };
        let items = json.as_array().ok_or_else(|| self.invalid(field, "an array"))?;
        let object = |(at, json)| Object { place: format!("{field}[{at}]."), json };
        Ok(items.iter().enumerate().map(object).collect())
    }

    fn name(&self, field: &str, default: Option<&str>) -> Result<Str, Invalid> {
        let text = self.json.get(field).map_or(default, Json::as_str);
        let text = text.filter(|text| text.len() <= SHORT_BYTES_MAX).map(Str::copy_from);
        text.ok_or_else(|| self.invalid(field, "a string of at most 255 bytes"))
    }

    /// The export of a single virtual host does not name it.
    fn vhost(&self) -> Result<Str, Invalid> {
        self.name("vhost", Some("/"))
    }

    fn flag(&self, field: &str, default: bool) -> Result<bool, Invalid> {
        let flag = self.json.get(field).map_or(Some(default), Json::as_bool);
        flag.ok_or_else(|| self.invalid(field, "true or false"))
    }

    fn table(&self, field: &str) -> Result<Table, Invalid> {
        let table = match self.json.get(field).map(value) {
            Some(Some(Value::Table(table))) => Some(table),
            // Old versions write an empty table as an empty array.
            Some(Some(Value::Array(values))) if values.is_empty() => Some(Table::default()),
            None => Some(Table::default()),
            Some(_) => None,
        };
        let table = table.filter(|table| Table::from_fields(&table.to_fields()).is_ok());
        table.ok_or_else(|| self.invalid(field, "an object that fits an AMQP table"))
    }

    fn declaration(&self) -> Result<Declaration, Invalid> {
        Ok(Declaration {
            vhost: self.vhost()?,
            name: self.name("name", None)?,
            durable: self.flag("durable", true)?,
            auto_delete: self.flag("auto_delete", false)?,
            arguments: self.table("arguments")?,
        })
    }

    fn binding(&self) -> Result<BindingDefinition, Invalid> {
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

    fn policy(&self, skipped: &mut Vec<String>) -> Result<Policy, Invalid> {
        let (name, apply_to) = (self.name("name", None)?, self.name("apply-to", Some("all"))?);
        if !TARGETS.contains(&&*apply_to) {
            skipped.push(format!("policy {name} applies to {apply_to}, which are not supported"));
        }
        let pattern = self.json.get("pattern").and_then(Json::as_str);
        let pattern = pattern.filter(|pattern| Regex::new(pattern).is_ok());
        let pattern = pattern.ok_or_else(|| self.invalid("pattern", "a regular expression"))?;
        let mut arguments = Table::default();
        for (key, value) in self.table("definition")?.0 {
            match &*key {
                "alternate-exchange" => arguments.set(&key, value),
                known if QUEUE_KEYS.contains(&known) => arguments.set(&format!("x-{key}"), value),
                _ if STORAGE_KEYS.iter().any(|begin| key.starts_with(begin)) => {}
                _ => skipped.push(format!("policy {name}: the key {key} is not supported")),
            }
        }
        // The exchange for a policy's routing key may come from each queue's own arguments.
        let any_queue = Table::from([("x-dead-letter-exchange", Value::text(""))]);
        if let Err((key, reason)) = Settings::parse(&any_queue, &arguments) {
            return Err(Invalid(format!("{}definition.{}: {reason}", self.place, &key[2..])));
        }
        let priority = self.json.get("priority").map_or(Some(0), Json::as_i64);
        Ok(Policy {
            vhost: self.vhost()?,
            name,
            pattern: pattern.to_owned(),
            apply_to: apply_to.to_string(),
            priority: priority.ok_or_else(|| self.invalid("priority", "an integer"))?,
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
                Some((name.clone(), value(json)?)).filter(|_| name.len() <= SHORT_BYTES_MAX)
            };
            Value::Table(Table(fields.iter().map(field).collect::<Option<_>>()?))
        }
    })
}

impl Definitions {
    /// # Errors
    /// It is not JSON, or a field is missing or invalid.
    pub fn parse(bytes: &[u8]) -> Result<Self, Invalid> {
        if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
            return Err(Invalid("the file is in UTF-16; save it as UTF-8".to_owned()));
        }
        let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
        let json: Json = serde_json::from_slice(bytes).map_err(|it| Invalid(it.to_string()))?;
        let sections = ["vhosts", "exchanges", "queues", "bindings", "policies", "users"];
        if sections.iter().all(|section| json.get(section).is_none()) {
            return Err(Invalid(format!("expected an object with {}", sections.join(", "))));
        }
        let (root, mut all) = (Object { place: String::new(), json: &json }, Self::default());
        for host in root.list("vhosts")? {
            let name = host.name("name", None)?;
            let places = [host.json, &host.json["metadata"]];
            let mut types = places.iter().filter_map(|it| it["default_queue_type"].as_str());
            if let Some(kind) = types.find(|kind| !matches!(*kind, "classic" | "undefined")) {
                all.skipped.push(format!(
                    "virtual host {name}: default_queue_type is not supported; declare its queues \
                     with x-queue-type={kind}"
                ));
            }
            all.virtual_hosts.push(name);
        }
        for policy in root.list("policies")? {
            all.policies.push(policy.policy(&mut all.skipped)?);
        }
        for exchange in root.list("exchanges")? {
            let (kind, internal) =
                (exchange.name("type", None)?, exchange.flag("internal", false)?);
            let declaration = exchange.declaration()?;
            all.exchanges.push(ExchangeDefinition { declaration, kind, internal });
        }
        for queue in root.list("queues")? {
            all.queues.push(queue.declaration()?);
        }
        for binding in root.list("bindings")? {
            all.bindings.push(binding.binding()?);
        }
        for (section, advice) in [
            ("users", "their password hashes cannot be converted; create them as Kafka users"),
            ("permissions", "grant them as ACLs"),
            ("topic_permissions", "ACLs do not look at routing keys"),
            ("parameters", "shovels, federation, limits and operator policies are not supported"),
        ] {
            if let count @ 1.. = root.list(section)?.len() {
                all.skipped.push(format!("{section} ({count}) are not imported: {advice}"));
            }
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPORT: &str = r#"{"rabbit_version":"4.2.0","users":[{"name":"ann"}],"parameters":[],
        "vhosts":[{"name":"shop"}],
        "policies":[{"vhost":"shop","name":"p","pattern":"^o","apply-to":"queues","priority":1,
            "definition":{"message-ttl":500,"ha-mode":"all","federation-upstream":"far"}}],
        "queues":[{"name":"orders","vhost":"shop","durable":true,"auto_delete":false,
            "arguments":{"x-max-priority":5}}],
        "exchanges":[{"name":"in","vhost":"shop","type":"topic","arguments":[]}],
        "bindings":[{"source":"in","vhost":"shop","destination":"orders",
            "destination_type":"queue","routing_key":"a.*","arguments":{}}]}"#;

    #[test]
    fn a_byte_order_mark_is_skipped_and_a_default_queue_type_is_named() {
        let text = "\u{feff}{\"vhosts\":[{\"name\":\"a\",\"metadata\":{\"default_queue_type\":\"quorum\"}}]}";
        let all = Definitions::parse(text.as_bytes()).unwrap();
        assert!(all.skipped[0].contains("default_queue_type"), "{:?}", all.skipped);
        assert!(Definitions::parse(b"\xff\xfe{\0").unwrap_err().0.contains("UTF-16"));
    }

    #[test]
    fn an_export_is_read_and_what_is_skipped_is_named() {
        let all = Definitions::parse(EXPORT.as_bytes()).unwrap();
        assert_eq!(all.policies[0].arguments, [("x-message-ttl", Value::I64(500))].into());
        assert_eq!(all.queues[0].arguments, [("x-max-priority", Value::I64(5))].into());
        assert_eq!((&*all.exchanges[0].kind, &*all.bindings[0].routing_key), ("topic", "a.*"));
        assert_eq!(all.skipped.len(), 2);
        assert!(all.skipped[0].contains("federation-upstream") && all.skipped[1].contains("users"));
    }

    #[test]
    fn an_error_names_its_place() {
        for (from, to, expected) in [
            (
                "\"queue\",",
                "\"topic\",",
                "bindings[0].destination_type: expected queue or exchange",
            ),
            ("^o", "(", "policies[0].pattern: expected a regular expression"),
            ("500", "-5", "policies[0].definition.message-ttl: expected an integer from 0"),
            ("\"durable\":true", "\"durable\":1", "queues[0].durable: expected true or false"),
        ] {
            let error = Definitions::parse(EXPORT.replace(from, to).as_bytes()).unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}");
        }
        assert!(Definitions::parse(b"[]").is_err());
    }

    #[test]
    fn damaged_files_do_not_panic() {
        let random = env::Random::seeded(3);
        for _ in 0..3_000 {
            let mut bytes = EXPORT.as_bytes().to_vec();
            let [from, to] = [(); 2].map(|()| random.below(bytes.len() as u64) as usize);
            bytes[to] = bytes[from];
            _ = Definitions::parse(&bytes);
        }
    }
}
