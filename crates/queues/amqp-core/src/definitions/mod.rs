//! RabbitMQ's `definitions.json`, whose objects are also those of the management API.

pub mod export;
mod object;

use amqp_codec::Table;
use serde_json::Value as Json;
use wire::Str;

pub use object::Object;

use crate::policy::Policy;
use crate::topology::{Declaration, HostSettings};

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

#[derive(Clone, Debug, Default)]
pub struct Definitions {
    pub virtual_hosts: Vec<(Str, HostSettings)>,
    pub policies: Vec<Policy>,
    pub exchanges: Vec<ExchangeDefinition>,
    pub queues: Vec<Declaration>,
    pub bindings: Vec<BindingDefinition>,
    /// A sentence for each part of the file that is not imported.
    pub skipped: Vec<String>,
}

impl Definitions {
    /// The virtual host of each policy, exchange, queue and binding.
    pub fn vhosts_mut(&mut self) -> impl Iterator<Item = &mut Str> {
        (self.policies.iter_mut().map(|it| &mut it.vhost))
            .chain(self.exchanges.iter_mut().map(|it| &mut it.declaration.vhost))
            .chain(self.queues.iter_mut().map(|it| &mut it.vhost))
            .chain(self.bindings.iter_mut().map(|it| &mut it.vhost))
    }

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
        let (root, mut all) = (Object::new(&json), Self::default());
        for host in root.list("vhosts")? {
            all.virtual_hosts.push(host.virtual_host(&mut all.skipped)?);
        }
        // The export of a single virtual host has its settings at the top.
        if json["metadata"].is_object() {
            all.virtual_hosts.push(root.virtual_host(&mut all.skipped)?);
        }
        for policy in root.list("policies")? {
            all.policies.push(policy.policy(&mut all.skipped)?);
        }
        for exchange in root.list("exchanges")? {
            all.exchanges.push(exchange.exchange(true)?);
        }
        for queue in root.list("queues")? {
            all.queues.push(queue.declaration(true)?);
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
    use amqp_codec::Value;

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
    fn a_byte_order_mark_is_skipped_and_a_default_queue_type_is_kept() {
        let text = "\u{feff}{\"vhosts\":[{\"name\":\"a\",\"metadata\":{\"default_queue_type\":\"quorum\"}}]}";
        let all = Definitions::parse(text.as_bytes()).unwrap();
        assert_eq!(all.virtual_hosts[0].1.default_queue_type.as_deref(), Some("quorum"));
        assert!(Definitions::parse(b"\xff\xfe{\0").unwrap_err().0.contains("UTF-16"));
    }

    #[test]
    fn an_export_is_read_and_what_is_skipped_is_named() {
        let all = Definitions::parse(EXPORT.as_bytes()).unwrap();
        assert_eq!(all.policies[0].arguments.get("x-message-ttl"), Some(&Value::I64(500)));
        let definition = serde_json::json!({"message-ttl": 500, "ha-mode": "all"});
        assert_eq!(export::definition(&all.policies[0].arguments), definition);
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
