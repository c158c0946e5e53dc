//! Servers of MongoDB: where they are, and which of them takes writes.

use std::time::Duration;

use bson::{Bson, Document, doc};
use connector_io::{Error as RemoteError, Trust, Url};
use env::Env;

use crate::login::{Mechanism, login};
use crate::wire::{CommandError, Connection, Sequence, command_error, whole};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT: Duration = Duration::from_secs(5);

/// What `mongodb://…` says.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) hosts: Vec<(String, u16)>,
    user: Option<(String, String)>,
    login_database: String,
    mechanism: Option<Mechanism>,
    tls: Option<Tls>,
    /// Only the named server, whatever it is.
    direct: bool,
    write_concern: Document,
}

#[derive(Clone)]
struct Tls {
    authorities: Option<String>,
    trusts_anyone: bool,
}

/// A connection to the server that takes writes.
#[derive(Debug)]
pub(crate) struct Server {
    wire: Connection,
    write_concern: Document,
    pub(crate) version: i64,
}

/// Codes for what passes: network, no primary, shutdown, interrupted, time limits.
const TRANSIENT_CODES: &[i64] = &[
    6, 7, 24, 50, 64, 89, 91, 112, 133, 134, 189, 262, 317, 358, 384, 9001, 10_058, 10_107, 11_600,
    11_602, 13_435, 13_436,
];

impl Address {
    /// Reads a connection string. `Err` says what is wrong with it.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let url = Url::read(text).map_err(|error| error.to_string())?;
        match url.scheme.as_str() {
            "mongodb" => {}
            "mongodb+srv" => {
                let reason = "uses mongodb+srv://, which is not supported; list the servers as \
                              mongodb://host1,host2/?tls=true instead";
                return Err(reason.to_owned());
            }
            _ => return Err("must start with mongodb://".to_owned()),
        }
        let hosts = match url.port {
            Some(port) => vec![(url.host.clone(), port)],
            None => {
                let each = url.host.split(',').map(|host| match host.rsplit_once(':') {
                    Some((name, port)) if !name.contains(':') => {
                        let port =
                            port.parse().map_err(|_| format!("has an invalid port for {name}"));
                        Ok::<_, String>((name.to_owned(), port?))
                    }
                    _ => Ok((host.to_owned(), 27_017)),
                });
                each.collect::<Result<_, _>>()?
            }
        };
        let is = |name: &str| url.parameter(name).is_some_and(|value| value == "true");
        let database = url.path.trim_matches('/');
        let mechanism = match url.parameter("authMechanism") {
            None | Some("" | "DEFAULT") => None,
            Some("SCRAM-SHA-256") => Some(Mechanism::Sha256),
            Some("SCRAM-SHA-1") => Some(Mechanism::Sha1),
            Some(other) => {
                return Err(format!("has authMechanism={other}, which is not supported"));
            }
        };
        let mut write_concern = Document::new();
        if let Some(w) = url.parameter("w") {
            let known = match w.parse::<i32>() {
                Ok(0) => {
                    return Err("has w=0, which can lose records; use w=1 or w=majority".to_owned());
                }
                Ok(count) => Bson::Int32(count),
                Err(_) => Bson::from(w),
            };
            write_concern.insert("w", known);
        }
        if is("journal") {
            write_concern.insert("j", true);
        }
        Ok(Address {
            hosts,
            login_database: match url.parameter("authSource") {
                Some(source) => source.to_owned(),
                None if database.is_empty() => "admin".to_owned(),
                None => database.to_owned(),
            },
            mechanism,
            tls: (is("tls") || is("ssl")).then(|| Tls {
                authorities: url.parameter("tlsCAFile").map(str::to_owned),
                trusts_anyone: is("tlsInsecure") || is("tlsAllowInvalidCertificates"),
            }),
            direct: is("directConnection"),
            write_concern,
            user: url.user.map(|user| (user, url.password.unwrap_or_default())),
        })
    }
}

impl Server {
    /// Connects to the server that takes writes, and logs in.
    pub(crate) async fn connect(env: &Env, address: &Address) -> Result<Self, RemoteError> {
        let mut waiting = address.hosts.clone();
        let mut tried = Vec::new();
        let mut failed = RemoteError::Retriable("no writable primary is available".to_owned());
        while let Some((host, port)) = waiting.pop() {
            if tried.contains(&(host.clone(), port)) || tried.len() > 50 {
                continue;
            }
            tried.push((host.clone(), port));
            match Self::greet(env, address, &host, port).await {
                Ok((wire, hello)) => {
                    let writable = whole(&hello, "isWritablePrimary") == Some(1)
                        || whole(&hello, "ismaster") == Some(1);
                    if writable || address.direct {
                        return Self::log_in(env, address, wire, &hello).await;
                    }
                    let primary = hello.get_str("primary").ok().and_then(|name| {
                        let (host, port) = name.rsplit_once(':')?;
                        Some((host.to_owned(), port.parse().ok()?))
                    });
                    waiting.extend(primary);
                }
                Err(error) => failed = error,
            }
        }
        Err(failed)
    }

    async fn greet(
        env: &Env,
        address: &Address,
        host: &str,
        port: u16,
    ) -> Result<(Connection, Document), RemoteError> {
        let unavailable =
            |error: connector_io::Unreachable| RemoteError::Retriable(error.to_string());
        let mut stream =
            connector_io::connect(env, host, port, CONNECT).await.map_err(unavailable)?;
        if let Some(tls) = &address.tls {
            let trust = match tls.trusts_anyone {
                true => Trust::anyone(),
                false => {
                    let get = |name: &str| match name {
                        "ssl.truststore.location" => tls.authorities.clone(),
                        _ => None,
                    };
                    let trust = Trust::settings(env.files(), get);
                    trust.map_err(|error| RemoteError::Tls(error.to_string()))?
                }
            };
            let secured = stream.secure(&trust, host, CONNECT).await;
            stream = secured.map_err(|error| RemoteError::Tls(error.to_string()))?;
        }
        let mut wire = Connection::new(stream, REQUEST_TIMEOUT);
        let mut hello = doc! { "hello": 1, "$db": "admin" };
        if let Some((user, _)) = &address.user {
            hello.insert("saslSupportedMechs", format!("{}.{user}", address.login_database));
        }
        let response = wire.request(&hello, None).await;
        let response =
            response.map_err(|error| RemoteError::Retriable(format!("{host}:{port}: {error}")))?;
        match command_error(&response) {
            Some(command_error) => {
                Err(RemoteError::Retriable(format!("{host}:{port}: {}", command_error.text)))
            }
            None => Ok((wire, response)),
        }
    }

    async fn log_in(
        env: &Env,
        address: &Address,
        mut wire: Connection,
        hello: &Document,
    ) -> Result<Self, RemoteError> {
        if let Some((user, password)) = &address.user {
            let known = hello.get_array("saslSupportedMechs").map_or(&[][..], Vec::as_slice);
            let only_old = !known.is_empty()
                && !known.iter().any(|name| name.as_str() == Some("SCRAM-SHA-256"));
            let usual = if only_old { Mechanism::Sha1 } else { Mechanism::Sha256 };
            let mut nonce = [0; 24];
            env.random().fill(&mut nonce);
            let mechanism = address.mechanism.unwrap_or(usual);
            let who = (user.as_str(), password.as_str());
            let done = login(&mut wire, mechanism, who, &address.login_database, &nonce);
            done.await.map_err(|(refused, text)| match refused {
                true => RemoteError::Auth(format!("authentication failed for {user}: {text}")),
                false => RemoteError::Retriable(text),
            })?;
        }
        let version = whole(hello, "maxWireVersion").unwrap_or_default();
        Ok(Server { wire, write_concern: address.write_concern.clone(), version })
    }

    /// Runs a command. An answer that refuses it is `Ok(Err(_))` unless it passes by itself or
    /// only a person can help.
    pub(crate) async fn run(
        &mut self,
        mut command: Document,
        sequence: Option<Sequence<'_>>,
    ) -> Result<Result<Document, CommandError>, RemoteError> {
        if sequence.is_some() && !self.write_concern.is_empty() {
            command.insert("writeConcern", self.write_concern.clone());
        }
        let response =
            self.wire.request(&command, sequence).await.map_err(RemoteError::Retriable)?;
        let late = response.get_document("writeConcernError").ok().map(|error| CommandError {
            code: whole(error, "code").unwrap_or_default(),
            text: error.get_str("errmsg").unwrap_or_default().to_owned(),
        });
        let Some(command_error) = command_error(&response).or(late) else {
            return Ok(Ok(response));
        };
        let text = format!("MongoDB error: {}", command_error.text);
        match command_error.code {
            code if TRANSIENT_CODES.contains(&code) => Err(RemoteError::Retriable(text)),
            13 | 18 => Err(RemoteError::Auth(text)),
            _ => Ok(Err(command_error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_strings_are_read_or_refused() {
        let text = "mongodb://me:p%40@a,b:27018/shop?tls=true&w=majority&authMechanism=SCRAM-SHA-1";
        let read = Address::read(text).expect("an IP address");
        assert_eq!(read.hosts, [("a".to_owned(), 27_017), ("b".to_owned(), 27_018)]);
        assert_eq!(read.user, Some(("me".to_owned(), "p@".to_owned())));
        assert_eq!((read.login_database.as_str(), read.mechanism), ("shop", Some(Mechanism::Sha1)));
        assert_eq!(read.write_concern, doc! { "w": "majority" });
        for wrong in ["http://a", "mongodb+srv://a", "mongodb://a/?w=0", "mongodb://a:b,c:d"] {
            assert!(Address::read(wrong).is_err(), "{wrong}");
        }
    }
}
