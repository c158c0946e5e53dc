//! The records of the topology topic. Key and value are the fields of an AMQP table.
//!
//! The topic is compacted, so each record must mean the same whichever others are left.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use amqp_codec::{Table, Value};
use authentication::{Owner, Ownership};
use bytes::Bytes;
use java_compat::Regex;
use wire::{Str, Uuid};

use super::entities::{
    Binding, Declaration, Destination, Exchange, Home, HostSettings, Incarnation, Presence, Queue,
};
use crate::bridge::Bridge;
use crate::policy::Policy;

/// A record. Without a value it removes what its key names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

/// A record that this version cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(String);

/// A decoded record.
pub(super) enum Entry {
    VirtualHost(Str, Option<HostSettings>),
    Policy(Str, Str, Option<Box<Policy>>),
    Exchange(Str, Str, Option<Exchange>),
    Queue(Uuid, Option<Queue>),
    Binding(Binding, bool),
    Presence(Uuid, Incarnation, Option<Presence>),
}

fn id(id: Uuid) -> Value {
    Value::Bytes(id.0.to_vec())
}

fn named(kind: &str, vhost: &str, name: &str) -> Table {
    [("type", kind), ("vhost", vhost), ("name", name)].map(|(k, v)| (k, Value::text(v))).into()
}

fn declared(declaration: &Declaration, policy: &Table) -> Table {
    Table::from([
        ("durable", Value::Bool(declaration.durable)),
        ("auto_delete", Value::Bool(declaration.auto_delete)),
        ("arguments", opaque(&declaration.arguments)),
        ("policy", opaque(policy)),
    ])
}

/// A client's table as bytes, since it may already be nested as deeply as a table can be.
fn opaque(table: &Table) -> Value {
    Value::Bytes(table.to_fields())
}

fn set_incarnation(table: &mut Table, Incarnation { node, run }: Incarnation) {
    table.set("node", Value::I32(node));
    table.set("run", Value::I64(run));
}

/// Earlier releases know the field `owner` of a binding. They cannot check the groups of a token, and
/// would suspend what those allow, so such a user is in the field `token_owner`.
fn set_owner(table: &mut Table, ownership: &Ownership) {
    match ownership {
        Ownership::User(owner, address) => {
            let field = if owner.token_groups.is_some() { "token_owner" } else { "owner" };
            table.set(field, Value::text(&owner.name));
            table.set("identity", Value::text(&owner.identity));
            table.set("address", Value::text(&address.to_string()));
            if let Some(groups) = &owner.token_groups {
                table
                    .set("groups", Value::Array(groups.iter().map(|it| Value::text(it)).collect()));
            }
        }
        Ownership::System => table.set("system", Value::Bool(true)),
        Ownership::Missing => {}
    }
}

impl Change {
    fn new(key: &Table, value: &Table) -> Self {
        Self { key: key.to_fields().into(), value: Some(value.to_fields().into()) }
    }

    /// Returns the record that removes what this one puts.
    #[must_use]
    pub fn removal(self) -> Self {
        Self { value: None, ..self }
    }

    pub fn virtual_host(name: &str, settings: &HostSettings) -> Self {
        let value = [
            ("imported", Value::Bool(!settings.is_private)),
            ("description", Value::text(&settings.description)),
            ("tags", Value::text(&settings.tags.join(","))),
            ("queue_type", settings.default_queue_type.as_deref().map_or(Value::Void, Value::text)),
        ];
        Self::new(&named("vhost", name, ""), &value.into())
    }

    pub fn policy(policy: &Policy) -> Self {
        let value = [
            ("pattern", Value::text(policy.pattern.as_str())),
            ("apply_to", Value::text(&policy.apply_to)),
            ("priority", Value::I64(policy.priority)),
            ("live", Value::Bool(policy.is_live)),
            ("arguments", opaque(&policy.arguments)),
        ];
        Self::new(&named("policy", &policy.vhost, &policy.name), &value.into())
    }

    pub fn exchange(exchange: &Exchange) -> Self {
        let mut value = declared(exchange, &exchange.policy);
        value.set("kind", Value::text(&exchange.kind));
        value.set("internal", Value::Bool(exchange.internal));
        if let Some(bridge) = &exchange.bridge {
            value.set("bridge", opaque(&bridge.to_table()));
        }
        if exchange.declares_alternate() {
            set_owner(&mut value, &exchange.owner);
        }
        Self::new(&named("exchange", &exchange.vhost, &exchange.name), &value)
    }

    pub fn queue(queue: &Queue) -> Self {
        let mut value = declared(queue, &queue.policy);
        value.set("vhost", Value::text(&queue.vhost));
        value.set("name", Value::text(&queue.name));
        if queue.has_default_type {
            value.set("default_type", Value::Bool(true));
        }
        match &queue.home {
            Home::Topic(topic) => value.set("topic", Value::text(topic)),
            Home::Memory { owner, connection } => {
                set_incarnation(&mut value, *owner);
                value.set("connection", Value::I64(*connection));
            }
        }
        if queue.declares_dead_letters() {
            set_owner(&mut value, &queue.owner);
        }
        Self::new(&[("type", Value::text("queue")), ("id", id(queue.id))].into(), &value)
    }

    pub fn binding(binding: &Binding) -> Self {
        let mut key = named("binding", &binding.vhost, &binding.source);
        match &binding.destination {
            Destination::Exchange(name) => key.set("exchange", Value::text(name)),
            Destination::Queue(queue) => key.set("id", id(*queue)),
        }
        key.set("key", Value::text(&binding.key));
        key.set("arguments", opaque(&binding.arguments));
        let mut value = Table::from([("bound", Value::Bool(true))]);
        set_owner(&mut value, &binding.owner);
        if binding.owner != Ownership::Missing && !binding.is_lenient {
            value.set("strict", Value::Bool(true));
        }
        Self::new(&key, &value)
    }

    /// Without consumers this is a removal, which still counts as a use of the queue.
    pub fn presence(queue: Uuid, owner: Incarnation, presence: Presence) -> Self {
        let mut key = Table::from([("type", Value::text("consumers")), ("id", id(queue))]);
        set_incarnation(&mut key, owner);
        let value = [
            ("count", Value::U32(presence.consumers)),
            ("exclusive", Value::Bool(presence.exclusive)),
            ("rank", Value::I64(presence.rank)),
            ("priority", Value::I64(presence.priority)),
        ];
        let change = Self::new(&key, &value.into());
        if presence.consumers == 0 { change.removal() } else { change }
    }

    pub(super) fn decode(&self) -> Result<Entry, Unreadable> {
        let key = Fields::new(&self.key)?;
        let value = self.value.as_deref().map(Fields::new).transpose()?;
        Ok(match &*key.text("type")? {
            "vhost" => Entry::VirtualHost(key.text("vhost")?, value.as_ref().map(host_settings)),
            "policy" => {
                let policy = value.map(|value| policy(&key, &value)).transpose()?;
                Entry::Policy(key.text("vhost")?, key.text("name")?, policy.map(Box::new))
            }
            "exchange" => {
                let exchange = value.map(|value| exchange(&key, &value)).transpose()?;
                Entry::Exchange(key.text("vhost")?, key.text("name")?, exchange)
            }
            "queue" => Entry::Queue(key.id()?, value.map(|it| queue(&key, &it)).transpose()?),
            "binding" => Entry::Binding(binding(&key, value.as_ref())?, value.is_some()),
            "consumers" => {
                let presence = value.as_ref().map(presence).transpose()?;
                Entry::Presence(key.id()?, key.incarnation()?, presence)
            }
            other => return Err(Unreadable(format!("unknown record type {other}"))),
        })
    }
}

fn unreadable(error: impl ToString) -> Unreadable {
    Unreadable(error.to_string())
}

/// Older releases wrote only `imported`.
fn host_settings(value: &Fields) -> HostSettings {
    let [description, tags] = ["description", "tags"].map(|it| value.text(it).unwrap_or_default());
    HostSettings {
        description: description.to_string(),
        tags: tags.split_terminator(',').map(str::to_owned).collect(),
        default_queue_type: value.text("queue_type").ok(),
        is_private: value.flag("imported") == Ok(false),
    }
}

fn policy(key: &Fields, value: &Fields) -> Result<Policy, Unreadable> {
    Ok(Policy {
        vhost: key.text("vhost")?,
        name: key.text("name")?,
        pattern: Regex::new(&value.text("pattern")?).map_err(unreadable)?,
        apply_to: value.text("apply_to")?.to_string(),
        priority: value.integer("priority")?,
        is_live: value.flag("live") == Ok(true),
        arguments: value.table("arguments")?,
    })
}

fn declaration(names: &Fields, value: &Fields) -> Result<Declaration, Unreadable> {
    Ok(Declaration {
        vhost: names.text("vhost")?,
        name: names.text("name")?,
        durable: value.flag("durable")?,
        auto_delete: value.flag("auto_delete")?,
        arguments: value.table("arguments")?,
        has_default_type: value.flag("default_type") == Ok(true),
    })
}

fn exchange(key: &Fields, value: &Fields) -> Result<Exchange, Unreadable> {
    let (kind, internal) = (value.text("kind")?, value.flag("internal")?);
    let policy = value.table("policy")?;
    let exchange = Exchange::new(declaration(key, value)?, &kind, internal, policy, owner(value));
    let bridge = value.table("bridge").ok().and_then(|it| Bridge::from_table(&it)).map(Arc::new);
    Ok(Exchange { bridge, ..exchange.map_err(unreadable)? })
}

fn queue(key: &Fields, value: &Fields) -> Result<Queue, Unreadable> {
    let home = match value.text("topic") {
        Ok(topic) => Home::Topic(topic),
        Err(_) => {
            Home::Memory { owner: value.incarnation()?, connection: value.integer("connection")? }
        }
    };
    Queue::new(declaration(value, value)?, key.id()?, home, value.table("policy")?, owner(value))
        .map_err(unreadable)
}

fn owner(value: &Fields) -> Ownership {
    if value.flag("system") == Ok(true) {
        return Ownership::System;
    }
    let Ok(name) = value.text("owner").or_else(|_| value.text("token_owner")) else {
        return Ownership::Missing;
    };
    let mut owner = Owner::new(&name, &value.text("identity").unwrap_or_default());
    if let Some(Value::Array(groups)) = value.0.get("groups") {
        owner.token_groups =
            Some(groups.iter().filter_map(Value::as_text).map(str::to_owned).collect());
    }
    // An owner without a valid address is still checked, against the ACLs for all hosts.
    let address = value.text("address").unwrap_or_default().parse();
    Ownership::user(owner, address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED)))
}

fn binding(key: &Fields, value: Option<&Fields>) -> Result<Binding, Unreadable> {
    Ok(Binding {
        vhost: key.text("vhost")?,
        source: key.text("name")?,
        destination: (key.id().map(Destination::Queue))
            .or_else(|_| key.text("exchange").map(Destination::Exchange))?,
        key: key.text("key")?,
        arguments: key.table("arguments")?,
        owner: value.map_or(Ownership::Missing, owner),
        is_lenient: value.is_some_and(|it| it.flag("strict") != Ok(true)),
    })
}

fn presence(value: &Fields) -> Result<Presence, Unreadable> {
    let (consumers, rank) = (value.integer("count")?, value.integer("rank")?);
    // Older releases store no priority, and give way to none.
    let priority = value.integer("priority").unwrap_or(0);
    Ok(Presence { consumers, exclusive: value.flag("exclusive")?, rank, priority })
}

struct Fields(Table);

impl Fields {
    fn new(bytes: &[u8]) -> Result<Self, Unreadable> {
        Table::from_fields(bytes).map(Self).map_err(unreadable)
    }

    fn get<T>(&self, name: &str, read: impl FnOnce(&Value) -> Option<T>) -> Result<T, Unreadable> {
        let value = self.0.get(name).and_then(read);
        value.ok_or_else(|| Unreadable(format!("the field {name} is missing or invalid")))
    }

    fn text(&self, name: &str) -> Result<Str, Unreadable> {
        self.get(name, |value| value.as_text().map(Str::copy_from))
    }

    fn integer<T: TryFrom<i64>>(&self, name: &str) -> Result<T, Unreadable> {
        self.get(name, |value| value.as_integer()?.try_into().ok())
    }

    fn flag(&self, name: &str) -> Result<bool, Unreadable> {
        self.get(name, |value| if let Value::Bool(flag) = value { Some(*flag) } else { None })
    }

    fn bytes<T>(&self, name: &str, read: fn(&[u8]) -> Option<T>) -> Result<T, Unreadable> {
        self.get(name, |value| if let Value::Bytes(bytes) = value { read(bytes) } else { None })
    }

    fn table(&self, name: &str) -> Result<Table, Unreadable> {
        self.bytes(name, |bytes| Table::from_fields(bytes).ok())
    }

    fn id(&self) -> Result<Uuid, Unreadable> {
        self.bytes("id", |bytes| bytes.try_into().ok().map(Uuid))
    }

    fn incarnation(&self) -> Result<Incarnation, Unreadable> {
        Ok(Incarnation { node: self.integer("node")?, run: self.integer("run")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_keeps_an_owner_whose_address_is_invalid() {
        let fields = ["owner", "identity", "address"].map(|name| (name, Value::text("ann")));
        let owner = owner(&Fields(Table::from(fields)));
        assert!(matches!(owner, Ownership::User(_, address) if address.is_unspecified()));
    }
}
