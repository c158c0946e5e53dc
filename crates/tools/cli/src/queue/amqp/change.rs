//! The commands that change one object. Most return the line that reports it.

use kafka_tools::error::Error;
use serde_json::{Value, json};
use web::Method;

use super::api::Api;
use super::{Binding, Declaration, Declared, Policy};
use crate::Context;
use crate::queue::change::report;
use crate::show::counted;

pub(super) async fn declare(api: &Api, vhost: &str, new: Declaration) -> Result<String, Error> {
    let Declaration { what, name, kind, mut arguments } = new;
    let (path, body) = match what {
        Declared::Queue => {
            arguments.extend(kind.map(|kind| ("x-queue-type".to_owned(), kind.into())));
            let body = json!({"durable": true, "arguments": Value::from_iter(arguments)});
            (vec!["queues", vhost, &name], body)
        }
        Declared::Exchange => {
            let (kind, arguments) =
                (kind.as_deref().unwrap_or("direct"), Value::from_iter(arguments));
            let body = json!({"durable": true, "type": kind, "arguments": arguments});
            (vec!["exchanges", vhost, &name], body)
        }
        Declared::Vhost if arguments.is_empty() => {
            (vec!["vhosts", &name], json!({"default_queue_type": kind}))
        }
        Declared::Vhost => return Err(Error::Refused("a virtual host has no arguments".into())),
    };
    api.send(Method::PUT, &path, body).await.map(|_| format!("declared {name}"))
}

impl Binding {
    fn path<'a>(&'a self, vhost: &'a str) -> Vec<&'a str> {
        let kind = if self.to_exchange { "e" } else { "q" };
        vec!["bindings", vhost, "e", &self.source, kind, &self.destination]
    }

    fn body(&self) -> Value {
        let arguments = Value::from_iter(self.arguments.clone());
        json!({"routing_key": self.routing_key.as_deref().unwrap_or(""), "arguments": arguments})
    }
}

pub(super) async fn bind(api: &Api, vhost: &str, binding: &Binding) -> Result<String, Error> {
    api.send(Method::POST, &binding.path(vhost), binding.body()).await?;
    Ok(format!("bound {} to {}", binding.destination, binding.source))
}

pub(super) async fn unbind(api: &Api, vhost: &str, binding: &Binding) -> Result<String, Error> {
    let (all, wanted) = (api.get(&binding.path(vhost)).await?, binding.body());
    let is_wanted =
        |row: &&Value| ["routing_key", "arguments"].iter().all(|it| row[it] == wanted[it]);
    let found = all.as_array().into_iter().flatten().find(is_wanted);
    let key = found.and_then(|row| row["properties_key"].as_str());
    let missing = || Error::Refused("no binding has these ends, routing key and arguments".into());
    api.delete(&[binding.path(vhost), vec![key.ok_or_else(missing)?]].concat()).await?;
    Ok(format!("unbound {} from {}", binding.destination, binding.source))
}

pub(super) async fn set_policy(api: &Api, vhost: &str, policy: Policy) -> Result<String, Error> {
    let body = json!({
        "pattern": policy.pattern,
        "definition": Value::from_iter(policy.definition),
        "apply-to": policy.apply_to,
        "priority": policy.priority,
    });
    api.send(Method::PUT, &["policies", vhost, &policy.name], body).await?;
    Ok(format!("set policy {}", policy.name))
}

pub(super) async fn delete(
    context: &mut Context<'_>,
    api: &Api,
    [what, vhost, name]: [&str; 3],
    execute: bool,
) -> Result<(), Error> {
    let plural = format!("{what}s");
    let path = match what {
        "policy" => vec!["policies", vhost, name],
        "vhost" | "connection" => vec![&*plural, name],
        _ => vec![&*plural, vhost, name],
    };
    let messages = api.get(&path).await?["messages"].as_i64();
    if execute {
        api.delete(&path).await?;
    }
    let verb = if execute { "Deleted" } else { "Plan: delete" };
    let with = messages.map(|it| format!(" with {}", counted(it, "message"))).unwrap_or_default();
    report(context, execute, &format!("{verb} {what} {name}{with}."), json!({"messages": messages}))
}
