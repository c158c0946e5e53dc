//! KafkaBinding: a Secret in an application's namespace with all that it needs to connect.

pub mod policy;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use self::policy::{Grant, Policy};
use crate::cluster::{Cluster, Listener};
use crate::json::{secret_data, text};
use crate::kinds::{KindInfo, SECRET};
use crate::user::acl::{self, Acl};
use crate::{Controller, Kind, Object, Pass, Reader, Step, Stop, clients, properties, user};

pub const KIND: Kind = &KindInfo::ottla("KafkaBinding", "kafkabindings");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);

/// The keys of the Secret, each with the client property that has the same value.
const KEYS: [(&str, &str); 7] = [
    ("KAFKA_BOOTSTRAP_SERVERS", "bootstrap.servers"),
    ("KAFKA_SECURITY_PROTOCOL", "security.protocol"),
    ("KAFKA_SASL_MECHANISM", "sasl.mechanism"),
    ("KAFKA_SASL_JAAS_CONFIG", "sasl.jaas.config"),
    ("KAFKA_SSL_CA", "ssl.truststore.certificates"),
    ("KAFKA_SSL_CERTIFICATE", "ssl.keystore.certificate.chain"),
    ("KAFKA_SSL_KEY", "ssl.keystore.key"),
];

/// What a binding asks for.
struct Request {
    listener: Option<String>,
    secret_name: Option<String>,
    /// `None` asks for all that the policy allows.
    acls: Option<BTreeSet<Acl>>,
}

impl Request {
    fn read(reader: &Reader<'_>) -> Self {
        let spec = reader.root().strict();
        spec.get("cluster").get("name").required().str();
        spec.get("cluster").get("namespace").str();
        Self {
            listener: spec.get("listener").string(),
            secret_name: spec.get("secretName").string(),
            acls: spec.get("acls").is_set().then(|| acl::read(&spec.get("acls"))),
        }
    }
}

/// Returns the namespace and the name of a binding's cluster.
fn cluster_of(binding: &Object) -> (&str, &str) {
    let cluster = &binding.spec()["cluster"];
    (cluster["namespace"].as_str().unwrap_or_else(|| binding.namespace()), text(&cluster["name"]))
}

/// A namespace has no dots, so no two bindings share a user.
fn user_name(binding: &Object) -> String {
    format!("{}.{}.binding", binding.namespace(), binding.name())
}

fn path(binding: &Object) -> String {
    format!("{}/{}", binding.namespace(), binding.name())
}

fn reconcile(pass: &Pass<'_>) -> Step {
    let reader = Reader::new(pass.object.spec());
    let request = Request::read(&reader);
    pass.accept(&reader)?;
    let (namespace, name) = cluster_of(pass.object);
    // First, so that other namespaces do not learn which clusters exist.
    let Some(found) = policy::find(pass, pass.object) else {
        replace_secret(pass, None)?;
        let own = pass.namespace();
        let message = format!(
            "no KafkaBindingPolicy in namespace {namespace} allows namespace {own} to use Kafka {name}"
        );
        return Err(Stop::not_ready("NotAllowed", message));
    };
    let cluster = Cluster::named(pass, namespace, name)?;
    let reader = Reader::new(found.spec());
    let policy = Policy::read(&reader, cluster);
    if !reader.findings().1.is_empty() {
        let message = format!("KafkaBindingPolicy {} is invalid", found.name());
        return Err(Stop::not_ready("InvalidPolicy", message));
    }
    let Grant { listener, refused, .. } = policy.grant(cluster, pass.object, &request)?;
    let credentials = listener.authentication.map(|_| credentials(pass, namespace)).transpose()?;
    let secret_name = request.secret_name.as_deref().unwrap_or_else(|| pass.name());
    let entries = entries(&listener, credentials);
    let data = secret_data(entries.iter().map(|(key, value)| (*key, value.as_bytes())));
    pass.apply(SECRET, json!({"metadata": {"name": secret_name}, "type": "Opaque", "data": data}))?;
    replace_secret(pass, Some(secret_name))?;
    pass.status("listener", listener.name);
    pass.status("bootstrapServers", listener.bootstrap_servers);
    let prefix = if listener.authentication == Some("tls") { "CN=" } else { "" };
    pass.status("username", credentials.map(|secret| format!("{prefix}{}", secret.name())));
    if refused.is_empty() {
        return Ok(());
    }
    let refused: Vec<String> = refused.iter().map(Acl::to_string).collect();
    let message =
        format!("spec.acls: policy {} does not allow {}", found.name(), refused.join(", "));
    Err(Stop::not_ready("NotAllowed", message))
}

/// Returns the Secret of the KafkaUser that the policy has created for this binding.
fn credentials<'a>(pass: &Pass<'a>, namespace: &str) -> Step<&'a Object> {
    let name = user_name(pass.object);
    let is_own = |user: &&Object| {
        user.is_managed() && user.annotation(policy::BINDING) == Some(&path(pass.object))
    };
    match pass.get_in(user::KIND, namespace, &name).filter(is_own) {
        Some(user) => user::credentials(pass, user),
        None => {
            let message = format!("the policy has not created KafkaUser {name}");
            Err(Stop::not_ready("UserNotReady", message))
        }
    }
}

/// Deletes the Secret that the binding has had, unless it has this name.
fn replace_secret(pass: &Pass<'_>, name: Option<&str>) -> Step {
    let old = pass.object.status()["secret"].as_str().filter(|old| Some(*old) != name);
    if let Some(old) = old.and_then(|old| pass.get(SECRET, old)).filter(|old| pass.owns(old)) {
        pass.delete(old)?;
    }
    pass.status("secret", name);
    for field in ["listener", "bootstrapServers", "username"] {
        pass.status(field, Value::Null);
    }
    Ok(())
}

fn entries(listener: &Listener<'_>, user: Option<&Object>) -> BTreeMap<&'static str, String> {
    let is_sasl = listener.authentication == Some("scram-sha-512");
    let stored = |key| user.and_then(|secret| secret.secret_text(key));
    let pem = |is_used: bool| is_used.then(|| "PEM".to_owned());
    let has_ca = !listener.certificates.is_empty();
    let client = [
        ("bootstrap.servers", Some(listener.bootstrap_servers.to_owned())),
        (
            "security.protocol",
            Some(clients::security_protocol(listener.is_tls, is_sasl).to_owned()),
        ),
        ("sasl.mechanism", is_sasl.then(|| "SCRAM-SHA-512".to_owned())),
        ("sasl.jaas.config", stored("sasl.jaas.config")),
        ("ssl.truststore.type", pem(has_ca)),
        ("ssl.truststore.certificates", has_ca.then(|| listener.certificates.clone())),
        ("ssl.keystore.type", pem(listener.authentication == Some("tls"))),
        ("ssl.keystore.certificate.chain", stored("user.crt")),
        ("ssl.keystore.key", stored("user.key")),
    ];
    let client: BTreeMap<String, String> =
        client.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    let own = [
        ("KAFKA_SASL_USERNAME", user.filter(|_| is_sasl).map(|secret| secret.name().to_owned())),
        ("KAFKA_SASL_PASSWORD", stored("password")),
        ("client.properties", Some(properties::write(&client))),
    ];
    let all = KEYS.into_iter().map(|(key, name)| (key, client.get(name).cloned())).chain(own);
    all.filter_map(|(key, value)| Some((key, value?))).collect()
}
