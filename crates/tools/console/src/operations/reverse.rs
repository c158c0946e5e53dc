//! Makes a link's old source a mirror of this cluster.

use std::collections::BTreeMap;
use std::fmt::Display;

use mirror::{Reversal, Source};
use serde::Deserialize;
use web::Response;

use super::jobs::{self, Kind};
use super::{Mode, Plan, links};
use crate::call::{Call, json as answer};
use crate::console::is_here;
use crate::error::Error;

const HAS_SURPLUS: &str = "The old source has records that this cluster lacks. They must be saved \
    to a file, so use the command line.";
const IS_LOCAL: &str = "The old source cannot reach the loopback listener that the console uses. \
    Use the command line with `--from`.";

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Request {
    /// An administrator of the old source. It is used for this operation only.
    old_source: Login,
    /// How the old source logs in here. The new link stores it, encrypted.
    this_cluster: Login,
}

/// Not client properties, since those can name the node's files. `Debug` would show the password.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Login {
    tls: bool,
    mechanism: Option<String>,
    user: String,
    password: String,
}

impl Login {
    pub(super) fn at(&self, servers: String) -> Result<Source, Error> {
        let mut protocol = if self.tls { "SSL" } else { "PLAINTEXT" }.to_owned();
        let mut properties = BTreeMap::new();
        if self.user.is_empty() != self.password.is_empty() {
            return Err(Error::bad_request("a login needs both a user and a password"));
        }
        if !self.user.is_empty() {
            let mechanism = self.mechanism.as_deref().unwrap_or("SCRAM-SHA-512");
            let module = match mechanism {
                "PLAIN" => "org.apache.kafka.common.security.plain.PlainLoginModule",
                "SCRAM-SHA-256" | "SCRAM-SHA-512" => {
                    "org.apache.kafka.common.security.scram.ScramLoginModule"
                }
                _ => return Err(Error::bad_request(format!("{mechanism} is not PLAIN or SCRAM"))),
            };
            let (user, password) = (quoted(&self.user), quoted(&self.password));
            let line = format!("{module} required username={user} password={password};");
            properties.insert("sasl.mechanism".to_owned(), mechanism.to_owned());
            properties.insert("sasl.jaas.config".to_owned(), line);
            protocol.insert_str(0, "SASL_");
        }
        if protocol != "PLAINTEXT" {
            properties.insert("security.protocol".to_owned(), protocol);
        }
        Ok(Source { servers, properties })
    }
}

/// A JAAS string. A raw line break would end it, as a quote does.
fn quoted(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('\n', r"\n").replace('\r', r"\r"))
}

pub(super) async fn reverse(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let (links, link) = links::open(&call).await?;
    let request: Request = call.json().await?;
    let env = call.cluster().env();
    let old = request.old_source.at(link.source.clone())?.client(env)?;
    let (new, failure) = new_source(&call, &request.this_cluster).await?;
    let is_new_local =
        new.client(env)?.config().bootstrap_servers.iter().any(|(host, _)| is_here(host));
    let reversal = Reversal::plan(&links, &link.name, &old).await?;
    let is_old_remote = old.config().bootstrap_servers.iter().any(|(host, _)| !is_here(host));
    let blocked = if !reversal.surplus.is_empty() {
        Some(HAS_SURPLUS.to_owned())
    } else if let Some(error) = failure {
        Some(format!("The new link cannot connect to {}: {error}", new.servers))
    } else {
        (is_old_remote && is_new_local).then(|| IS_LOCAL.to_owned())
    };
    if mode == Mode::Plan {
        let (old, new) = (&link.source, &new.servers);
        let mut steps =
            vec![format!("Make {old} a read-only mirror of {new}. The next steps change {old}.")];
        steps.extend(reversal.steps());
        let command = blocked.is_some().then(|| format!("ottla mirror reverse {}", link.name));
        let warnings = reversal.skipped;
        return answer(&Plan { steps, warnings, blocked, command, ..Plan::default() });
    }
    if let Some(reason) = blocked {
        return Err(Error::new(409, reason));
    }
    jobs::start(&call, (Kind::Reverse, format!("Reversal of link {}", link.name)), |_| {
        Box::pin(async move {
            let warnings = reversal.skipped.clone();
            let mut save = |record: Option<&mirror::SavedRecord>| {
                record.map_or(Ok(()), |_| Err(std::io::Error::other(HAS_SURPLUS)))
            };
            let result = reversal.execute(&links, &new, &mut save).await.map_err(Error::from);
            let result = result.map(|()| format!("{} now mirrors this cluster.", link.source));
            jobs::Outcome { result, warnings }
        })
    })
}

/// Returns this cluster as the source of the new link, with the advertised addresses of the users'
/// listener. If the login fails there, also returns the error.
async fn new_source(
    call: &Call,
    login: &Login,
) -> Result<(Source, Option<client_core::Error>), Error> {
    let listener = call.context.console.operations().login_listener.get();
    let servers = listener.unwrap_or_else(|| &call.cluster().config().bootstrap_servers);
    let local = login.at(addresses(servers))?;
    match local.client(call.cluster().env())?.snapshot(Some(&[])).await {
        Ok(found) => Ok((login.at(addresses(found.brokers.values()))?, None)),
        Err(error) => Ok((local, Some(error))),
    }
}

fn addresses<'a>(
    servers: impl IntoIterator<Item = &'a (impl AsRef<str> + 'a, impl Display + 'a)>,
) -> String {
    let all = servers.into_iter().map(|(host, port)| match host.as_ref() {
        host if host.contains(':') => format!("[{host}]:{port}"),
        host => format!("{host}:{port}"),
    });
    all.collect::<Vec<_>>().join(",")
}
