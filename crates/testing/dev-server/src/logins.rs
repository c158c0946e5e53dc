//! The users and the TLS of the client listeners, and the properties with which clients connect.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use config::endpoint::SecurityProtocol;
use config::{Origin, StaticConfig};
use metadata::Image;
use node::Declared;
use security::{LoginModule, ScramHash};
use serde_json::{Value, json};

use crate::Options;
use crate::listeners::ClientListener;

const HASHES: [ScramHash; 2] = [ScramHash::Sha256, ScramHash::Sha512];
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];
const ENABLED_MECHANISMS: &str = "sasl.enabled.mechanisms";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The paths of PEM files.
pub struct TlsFiles {
    /// The certificate that clients trust.
    pub ca: String,
    /// The key and the certificate chain of all nodes.
    pub keystore: String,
}

/// A user of `--user`.
#[derive(Clone)]
pub struct User {
    name: String,
    password: String,
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

impl FromStr for User {
    type Err = &'static str;

    /// Parses `NAME:PASSWORD`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, password) = text.split_once(':').unwrap_or_default();
        let is_plain = name.chars().all(|it| it.is_alphanumeric() || "._-@".contains(it));
        if name.is_empty() || password.is_empty() || !is_plain {
            return Err("expected NAME:PASSWORD, with letters, digits and ._-@ in the name");
        }
        Ok(Self { name: name.to_owned(), password: password.to_owned() })
    }
}

impl User {
    pub(crate) fn credentials(&self) -> [Declared; 2] {
        let Self { name, password } = self;
        HASHES.map(|hash| Declared::User { name: name.clone(), password: password.clone(), hash })
    }

    pub(crate) fn exists(&self, image: &Image) -> bool {
        let key = |hash: &ScramHash| (hash.code(), wire::Str::copy_from(&self.name));
        HASHES.iter().all(|hash| image.scram.credentials.contains_key(&key(hash)))
    }
}

/// Adds the settings for `--user` and `--tls` that the user has not given.
pub(crate) fn configure(
    chosen: &mut StaticConfig,
    listeners: &[ClientListener],
    options: &Options,
) {
    let mut add = |name: &str, value: &str| {
        if chosen.get(name).is_none() {
            chosen.set(name, value, Origin::CommandLine);
        }
    };
    // The logins are for the Kafka client under test. Everything here is on loopback, and the
    // internal listener and the control port have no login either.
    if listeners.iter().any(|it| it.protocol != SecurityProtocol::Plaintext) {
        add("authentication.method", "NONE");
    }
    if let Some(files) = &options.tls {
        for listener in listeners {
            add(&listener.setting("ssl.keystore.type"), "PEM");
            add(&listener.setting("ssl.keystore.location"), &files.keystore);
        }
    }
    if let Some(first) = options.users.first() {
        let users =
            options.users.iter().map(|it| (format!("user_{}", it.name), it.password.clone()));
        let line = jaas_line(PLAIN_MODULE, users.collect());
        for listener in listeners {
            add(&listener.setting("plain.sasl.jaas.config"), &line);
        }
        add(ENABLED_MECHANISMS, &MECHANISMS.join(","));
        add("authorizer.class.name", AUTHORIZER);
        add("super.users", &format!("User:{}", first.name));
    }
    // Then only the cluster's own clients are anonymous, and ACLs must not stop them.
    if listeners.iter().all(|it| it.protocol.uses_sasl()) {
        let all = Vec::from_iter(chosen.get("super.users").into_iter().chain(["User:ANONYMOUS"]))
            .join(";");
        chosen.set("super.users", all, Origin::CommandLine);
    }
}

/// Returns the keys of the start line that tell a client how to connect, as the first user.
pub(crate) fn for_clients(
    servers: &str,
    listener: &ClientListener,
    chosen: &StaticConfig,
    options: &Options,
) -> Value {
    let mut line = json!({"bootstrap_servers": servers});
    let mut java =
        json!({"bootstrap.servers": servers, "security.protocol": listener.protocol.name()});
    let mut librdkafka = java.clone();
    let enabled = chosen.get(&listener.setting(ENABLED_MECHANISMS));
    let enabled = enabled.or_else(|| chosen.get(ENABLED_MECHANISMS)).unwrap_or_default();
    let mechanism = enabled.split(',').map(str::trim).find(|it| MECHANISMS.contains(it));
    if let Some((User { name, password }, mechanism)) = options.users.first().zip(mechanism) {
        let module = if mechanism == "PLAIN" { PLAIN_MODULE } else { SCRAM_MODULE };
        let login =
            vec![("username".to_owned(), name.clone()), ("password".to_owned(), password.clone())];
        java["sasl.mechanism"] = json!(mechanism);
        java["sasl.jaas.config"] = json!(jaas_line(module, login));
        librdkafka["sasl.mechanism"] = json!(mechanism);
        librdkafka["sasl.username"] = json!(name);
        librdkafka["sasl.password"] = json!(password);
    }
    if let Some(TlsFiles { ca, .. }) = &options.tls {
        java["ssl.truststore.type"] = json!("PEM");
        java["ssl.truststore.location"] = json!(ca);
        librdkafka["ssl.ca.location"] = json!(ca);
        line["ca_file"] = json!(ca);
    }
    line["client_properties"] = java;
    line["librdkafka_properties"] = librdkafka;
    line
}

fn jaas_line(module: &str, options: Vec<(String, String)>) -> String {
    let mut module = LoginModule { name: module.to_owned(), options: BTreeMap::new() };
    module.options.extend(options);
    module.to_line()
}
