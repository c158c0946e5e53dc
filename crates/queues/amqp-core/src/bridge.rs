//! Exchanges that publish the records of a Kafka topic, or write their messages to one.

use std::net::IpAddr;

use amqp_codec::{SHORT_BYTES_MAX, Table, Value};
use bytes::Bytes;
use records::Header;
use wire::{Str, Uuid};

use crate::topology::Exchange;
use crate::{Code, Exception, names};

const FROM: &str = "x-from-topic";
const TO: &str = "x-to-topic";
const OFFSET: &str = "x-topic-offset";
const ROUTING_KEY: &str = "x-topic-routing-key";
const OWNER: &str = "x-topic-owner";
/// A repeated declaration must have the same values.
pub const ARGUMENTS: [&str; 5] = [FROM, TO, OFFSET, ROUTING_KEY, OWNER];
const VERSION: i64 = 1;

/// What the arguments of an exchange ask for.
#[derive(Debug)]
pub struct Request<'a> {
    pub topic: &'a str,
    /// The exchange reads the topic, instead of writing it.
    pub is_source: bool,
    pub starts_at_earliest: bool,
    pub routing_key: &'a str,
    pub service_account: Option<&'a str>,
}

impl<'a> Request<'a> {
    /// # Errors
    /// An argument is invalid, or would have no effect.
    pub fn of(exchange: &'a Exchange) -> Result<Option<Self>, Exception> {
        let invalid = |name: &str, reason: &str| {
            let label = exchange.label("exchange");
            Code::PreconditionFailed.because(format!("invalid arg '{name}' for {label}: {reason}"))
        };
        let text = |name| {
            let text = exchange.arguments.get(name).map(Value::as_text);
            text.map(|it| it.ok_or_else(|| invalid(name, "expected a string"))).transpose()
        };
        let (from, to) = (text(FROM)?, text(TO)?);
        for (name, topic) in [(OFFSET, from), (ROUTING_KEY, from), (OWNER, from.or(to))] {
            if text(name)?.is_some() && topic.is_none() {
                return Err(invalid(name, "it has no effect without x-from-topic"));
            }
        }
        let Some(topic) = from.or(to) else { return Ok(None) };
        if to.is_some() && (from.is_some() || exchange.is_delayed) {
            return Err(invalid(TO, "it needs an exchange without x-from-topic and delays"));
        }
        let starts_at_earliest = match text(OFFSET)? {
            None | Some("latest") => false,
            Some("earliest") => true,
            _ => return Err(invalid(OFFSET, "expected earliest or latest")),
        };
        let routing_key = text(ROUTING_KEY)?.unwrap_or("key");
        if !matches!(routing_key, "key" | "topic") && !routing_key.starts_with("header:") {
            return Err(invalid(ROUTING_KEY, "expected key, topic or header:NAME"));
        }
        let (is_source, service_account) = (from.is_some(), text(OWNER)?);
        Ok(Some(Self { topic, is_source, starts_at_earliest, routing_key, service_account }))
    }
}

/// An authorized [`Request`]. Only the server writes it, so a client cannot choose the owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bridge {
    pub id: Uuid,
    pub vhost: Str,
    pub exchange: Str,
    /// As the owner names it, so without a tenant's prefix.
    pub topic: Str,
    pub is_source: bool,
    pub routing_key: Str,
    /// The stored name of the user whose permissions it has.
    pub owner: Str,
    /// Distinguishes the owner from other users of that name.
    pub identity: Str,
    /// The host in the owner's ACLs.
    pub address: IpAddr,
}

impl Bridge {
    pub fn to_table(&self) -> Table {
        Table::from([
            ("version", Value::I64(VERSION)),
            ("id", Value::Bytes(self.id.0.to_vec())),
            ("vhost", Value::text(&self.vhost)),
            ("exchange", Value::text(&self.exchange)),
            (if self.is_source { "from" } else { "to" }, Value::text(&self.topic)),
            ("routing_key", Value::text(&self.routing_key)),
            ("owner", Value::text(&self.owner)),
            ("identity", Value::text(&self.identity)),
            ("address", Value::text(&self.address.to_string())),
        ])
    }

    pub fn from_table(table: &Table) -> Option<Self> {
        let text = |name| table.get(name)?.as_text().map(Str::copy_from);
        table.get("version")?.as_integer().filter(|version| *version == VERSION)?;
        let Value::Bytes(id) = table.get("id")? else { return None };
        Some(Self {
            id: Uuid(id.as_slice().try_into().ok()?),
            vhost: text("vhost")?,
            exchange: text("exchange")?,
            topic: text("from").or_else(|| text("to"))?,
            is_source: text("from").is_some(),
            routing_key: text("routing_key")?,
            owner: text("owner")?,
            identity: text("identity")?,
            address: text("address")?.parse().ok()?,
        })
    }

    /// The stored name of a source's consumer group. No queue's group has a colon.
    pub fn group(&self) -> Str {
        format!("{}:{}", names::resource(&self.vhost, &self.exchange), self.topic).into()
    }

    /// The topic's name stands in for a value that is missing, or cannot be a routing key.
    pub fn routing_key_of(&self, key: Option<&Bytes>, headers: &[Header]) -> Str {
        let bytes = match self.routing_key.strip_prefix("header:") {
            Some(name) => {
                headers.iter().rfind(|it| it.key == name).and_then(|it| it.value.as_ref())
            }
            None => key.filter(|_| self.routing_key == *"key"),
        };
        let short = bytes.filter(|bytes| bytes.len() <= SHORT_BYTES_MAX);
        short.and_then(|it| Str::from_utf8(it.clone()).ok()).unwrap_or_else(|| self.topic.clone())
    }
}

/// The topics that a message has passed through exchanges, separated by commas.
#[derive(Clone, Debug)]
pub struct Via(String);

impl Via {
    const HEADER: &'static str = "amqp.via";

    /// Removes the header from a record of `topic`. One that does not end with that topic was copied
    /// by an application, and does not count.
    pub fn take(topic: &str, headers: &mut Vec<Header>) -> Self {
        let header = headers.extract_if(.., |it| it.key == Self::HEADER).last();
        let text = header.as_ref().and_then(|it| str::from_utf8(it.value.as_ref()?).ok());
        Self(text.filter(|it| it.rsplit(',').next() == Some(topic)).unwrap_or(topic).to_owned())
    }

    /// Returns the header for the copy in `topic`; `None` if that copy would close a loop.
    pub fn header_for(&self, topic: &str) -> Option<Header> {
        let value = Some(format!("{},{topic}", self.0).into());
        self.0.split(',').all(|it| it != topic).then(|| Header { key: Self::HEADER.into(), value })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_ends_but_a_copied_header_drops_nothing() {
        let in_b = Via::take("a", &mut Vec::new()).header_for("b").unwrap();
        assert!(Via::take("b", &mut vec![in_b.clone()]).header_for("a").is_none());
        assert!(Via::take("c", &mut vec![in_b]).header_for("a").is_some());
    }
}
