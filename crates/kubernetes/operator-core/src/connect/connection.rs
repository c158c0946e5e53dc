//! How workers and mirrors reach a Kafka cluster: its address, TLS and authentication.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::files::{self, Files};
use crate::clients::{self, SCRAM_MODULE};
use crate::cluster::Cluster;
use crate::kinds::SECRET;
use crate::secret_ref::Secrets;
use crate::{Field, Pass, Step, Stop, user};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const TRUSTED: &str = "ssl.truststore.certificates";
const KEY: &str = "ssl.keystore.key";
const CHAIN: &str = "ssl.keystore.certificate.chain";
pub(super) const JAAS: &str = "sasl.jaas.config";

/// The name of a Secret, and a key or a pattern of keys.
type Entry = (String, String);

#[derive(Default)]
enum Authentication {
    #[default]
    None,
    Certificate {
        certificate: Entry,
        key: Entry,
    },
    Password {
        mechanism: String,
        username: String,
        password: Entry,
    },
    /// Client properties as they are.
    Custom {
        is_sasl: bool,
        config: BTreeMap<String, String>,
    },
}

pub(crate) struct Connection {
    bootstrap_servers: String,
    is_tls: bool,
    /// The trusted certificates, in PEM and in Secrets. Without any, those of the system are.
    trusted: (String, Vec<Entry>),
    authentication: Authentication,
}

impl Connection {
    /// Reads `bootstrapServers`, `tls` and `authentication`.
    pub(crate) fn read(spec: &Field<'_>) -> Self {
        let tls = spec.get("tls").strict();
        let certificate = |source: &Field<'_>| {
            let key = source.get("certificate").or(source.get("pattern")).required().string();
            source.get("secretName").required().string().zip(key)
        };
        let trusted =
            tls.get("trustedCertificates").items().iter().filter_map(certificate).collect();
        let field = spec.get("authentication").strict();
        let authentication = field.is_set().then(|| read_authentication(&field)).flatten();
        if matches!(authentication, Some(Authentication::Certificate { .. })) && !tls.is_set() {
            field.error(format!("of type tls needs {}", tls.path()));
        }
        Self {
            bootstrap_servers: spec.get("bootstrapServers").required().string().unwrap_or_default(),
            is_tls: tls.is_set(),
            trusted: (String::new(), trusted),
            authentication: authentication.unwrap_or_default(),
        }
    }

    /// Connects to a cluster of this namespace, as a KafkaUser that is created for the workers. It
    /// may use all topics, groups and transactional IDs, but not administer the cluster.
    pub(super) fn to_cluster(pass: &Pass<'_>, cluster: Cluster<'_>, name: &str) -> Step<Self> {
        let kafka = cluster.kafka.name();
        let listener = clients::best_listener(cluster.listeners()).ok_or_else(|| {
            Stop::not_ready(
                "ListenerNotFound",
                format!("Kafka {kafka} has no listener for clients"),
            )
        })?;
        let entry = |key: &str| (name.to_owned(), key.to_owned());
        let authentication = match listener.authentication {
            None if cluster.has_authorization() => {
                let message = format!("Kafka {kafka} has no internal listener with authentication");
                return Err(Stop::not_ready("ListenerNotFound", message));
            }
            None => Authentication::None,
            Some("tls") => Authentication::Certificate {
                certificate: entry("user.crt"),
                key: entry("user.key"),
            },
            Some(_) => Authentication::Password {
                mechanism: "SCRAM-SHA-512".to_owned(),
                username: name.to_owned(),
                password: entry("password"),
            },
        };
        if let Some(kind) = listener.authentication {
            let rule =
                |kind| json!({"resource": {"type": kind, "name": "*"}, "operations": ["All"]});
            let rules: [Value; 3] = ["topic", "group", "transactionalId"].map(rule);
            let rules = if cluster.has_authorization() { &rules[..] } else { &[] };
            pass.apply(user::KIND, user::resource(name, kafka, kind, rules))?;
            // Only the first start waits: a later outage of the cluster leaves the workers alone.
            if let Some(user) = pass.get(user::KIND, name)
                && pass.object.status()["url"].is_null()
            {
                user::credentials(pass, user)?;
            }
        }
        Ok(Self {
            bootstrap_servers: listener.bootstrap_servers.to_owned(),
            is_tls: listener.is_tls,
            trusted: (listener.certificates, Vec::new()),
            authentication,
        })
    }

    /// Returns the client properties. Certificates are files that begin with `stem`, which clients
    /// read again when they change.
    pub(super) fn properties(
        &self,
        pass: &Pass<'_>,
        stem: &str,
        files: &mut Files,
    ) -> Step<BTreeMap<String, String>> {
        let read = |(name, key): &Entry| files::entries(files::fetch(pass, SECRET, name)?, key);
        if let Authentication::Password { password, .. } = &self.authentication {
            files.hide(&read(password)?);
        }
        let mut found = self.resolve(read)?;
        let keystore = found
            .remove(KEY)
            .zip(found.remove(CHAIN))
            .map(|(key, chain)| format!("{key}\n{chain}"));
        for (store, content) in [("truststore", found.remove(TRUSTED)), ("keystore", keystore)] {
            let path = content.map(|content| files.add(&format!("{stem}-{store}.pem"), content));
            found.extend(path.map(|path| (format!("ssl.{store}.location"), path)));
        }
        if let Authentication::Custom { config, .. } = &self.authentication {
            found.extend(config.clone());
        }
        Ok(found)
    }

    /// Returns client properties that need no files. They lack those of custom authentication.
    pub(crate) fn inline(
        &self,
        pass: &Pass<'_>,
        secrets: &mut Secrets,
    ) -> Step<BTreeMap<String, String>> {
        self.resolve(|entry| secrets.get_shared(pass, entry))
    }

    fn resolve(
        &self,
        mut read: impl FnMut(&Entry) -> Step<String>,
    ) -> Step<BTreeMap<String, String>> {
        let mut found = vec![("bootstrap.servers", self.bootstrap_servers.clone())];
        let stored = self.trusted.1.iter().map(&mut read).collect::<Step<Vec<_>>>()?;
        let certificates = self.trusted.0.clone() + &stored.join("\n");
        if !certificates.is_empty() {
            found.extend([("ssl.truststore.type", "PEM".into()), (TRUSTED, certificates)]);
        }
        let mut is_sasl = false;
        match &self.authentication {
            Authentication::None => {}
            Authentication::Certificate { certificate, key } => {
                found.push(("ssl.keystore.type", "PEM".into()));
                found.extend([(KEY, read(key)?), (CHAIN, read(certificate)?)]);
            }
            Authentication::Password { mechanism, username, password } => {
                let password = read(password)?;
                let module = if mechanism == "PLAIN" { PLAIN_MODULE } else { SCRAM_MODULE };
                found.push(("sasl.mechanism", mechanism.clone()));
                found.push((JAAS, clients::jaas(module, username, &password)));
                is_sasl = true;
            }
            Authentication::Custom { is_sasl: has_sasl, .. } => is_sasl = *has_sasl,
        }
        found.push((
            "security.protocol",
            clients::security_protocol(self.is_tls, is_sasl).to_owned(),
        ));
        Ok(found.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// Returns something that is as secret as the password, to salt its hash.
    pub(super) fn salt<'a>(&self, pass: &Pass<'a>) -> Step<Option<&'a str>> {
        let Authentication::Password { password, .. } = &self.authentication else {
            return Ok(None);
        };
        files::fetch(pass, SECRET, &password.0).map(|secret| Some(secret.uid()))
    }
}

fn read_authentication(field: &Field<'_>) -> Option<Authentication> {
    let kinds = ["tls", "scram-sha-256", "scram-sha-512", "plain", "custom", "oauth"];
    let entry = |source: &Field<'_>, key: &str| {
        source.get("secretName").required().string().zip(source.get(key).required().string())
    };
    match field.get("type").required().one_of(&kinds)? {
        "tls" => {
            let source = field.get("certificateAndKey");
            let (certificate, key) = (entry(&source, "certificate"), entry(&source, "key"));
            Some(Authentication::Certificate { certificate: certificate?, key: key? })
        }
        "custom" => {
            let config = clients::settings(&field.get("config"));
            for (name, value) in &config {
                if !name.starts_with("sasl.") && !name.starts_with("ssl.key") {
                    field.get("config").get(name).error("must begin with sasl. or ssl.key");
                } else if value.contains("${") {
                    field.get("config").get(name).reject("config providers do not apply here");
                }
            }
            Some(Authentication::Custom { is_sasl: field.get("sasl").bool() == Some(true), config })
        }
        "oauth" => {
            field.error("of type oauth is not supported; use type custom with sasl.oauthbearer.*");
            None
        }
        mechanism => {
            let username = field.get("username").required().string();
            let password = entry(&field.get("passwordSecret"), "password");
            let mechanism = mechanism.to_ascii_uppercase();
            Some(Authentication::Password { mechanism, username: username?, password: password? })
        }
    }
}
