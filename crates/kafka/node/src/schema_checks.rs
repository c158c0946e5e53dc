//! Lets the broker ask a registry of schemas what it is sent.

use std::pin::Pin;
use std::sync::Arc;

use broker::{SchemaChecks, SchemaRules, SchemaVerdict};
use bytes::Bytes;
use config::ServerConfig;
use config::endpoint::HostPort;
use env::Env;
use requests::Identity;
use schema_client::{Expected, Part, RecordChecks, SchemaRegistry, SubjectNames};
use security::LoginModule;
use web::{Authorization, Credentials};

use crate::error::StartError;
use crate::http_address::any_address;
use crate::settings;

/// A batch may not grow beyond this when it is decompressed.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// Records of one batch that are told to be wrong.
const FAULTS_MAX: usize = 100;

/// The registry that `confluent.schema.registry.url` names, or that of this node.
///
/// # Errors
/// The setting is no URL.
pub(crate) fn checks(
    env: &Env,
    config: &ServerConfig,
    identity: &Identity,
) -> Result<Option<Arc<dyn SchemaChecks>>, StartError> {
    let products = &config.products;
    let is_own = products.schema_registry_url.is_empty();
    let url = match (is_own, products.registry_listeners.first()) {
        (false, _) => &products.schema_registry_url,
        (true, Some(listener)) => listener,
        (true, None) => return Ok(None),
    };
    let (HostPort { host, port }, is_tls) = any_address(url).ok_or_else(|| {
        let what = format!(
            "confluent.schema.registry.url: {url} is not a valid URL; expected http://host:port"
        );
        StartError::Unsupported(what)
    })?;
    // Without a host a listener is on every interface.
    let host = if host.is_empty() { "127.0.0.1".to_owned() } else { host };
    let tls = is_tls.then(|| own_connector(config, is_own));
    let credentials = if is_own { registry_login(config, identity) } else { None };
    let server = SchemaRegistry { host, port, tls, credentials };
    Ok(Some(Arc::new(Checks(RecordChecks::new(env, server)))))
}

#[derive(Debug)]
struct Checks(RecordChecks);

impl SchemaChecks for Checks {
    fn check(
        &self,
        rules: SchemaRules,
        batch: Bytes,
    ) -> Pin<Box<dyn Future<Output = SchemaVerdict> + Send>> {
        let checks = self.0.clone();
        Box::pin(async move { faults(&checks, &rules, &batch).await })
    }

    fn violations(&self) -> u64 {
        self.0.violations()
    }

    fn unchecked(&self) -> u64 {
        self.0.unchecked()
    }
}

fn names(strategy: &str) -> SubjectNames {
    match strategy.rsplit('.').next() {
        Some("RecordNameStrategy") => SubjectNames::OfRecord,
        Some("TopicRecordNameStrategy") => SubjectNames::OfBoth,
        _ => SubjectNames::OfTopic,
    }
}

async fn faults(checks: &RecordChecks, rules: &SchemaRules, batch: &Bytes) -> SchemaVerdict {
    let expected = |part: Part, strategy: &str| Expected {
        topic: &rules.topic,
        part,
        names: names(strategy),
        is_strict: rules.is_strict,
    };
    let mut key = rules.key.as_ref().map(|it| checks.batch(expected(Part::Key, it)));
    let mut value = rules.value.as_ref().map(|it| checks.batch(expected(Part::Value, it)));
    let mut faults = Vec::new();
    // A damaged batch is refused where it is validated.
    for batch in records::batches(batch).map_while(Result::ok) {
        let Ok(records) = batch.records(BATCH_BYTES_MAX) else { break };
        for (index, record) in (0..).zip(&records) {
            let Ok(record) = record else { break };
            for (checks, bytes) in [(&mut key, record.key), (&mut value, record.value)] {
                let Some(checks) = checks else { continue };
                let wanted = checks.part().header().as_bytes();
                let header = record.headers().filter(|(name, _)| *name == wanted).last();
                let header = header.and_then(|(_, value)| value);
                let fault = checks.fault(bytes, header).await;
                if let Some(what) = fault.map_err(|error| error.to_string())? {
                    faults.push((index, what));
                }
            }
            if faults.len() >= FAULTS_MAX {
                return Ok(faults);
            }
        }
    }
    Ok(faults)
}

/// TLS to a registry: to that of this node, whose name does not matter since it is on this machine,
/// or to another one that the node trusts.
pub fn own_connector(config: &ServerConfig, is_own: bool) -> Arc<tls::Connector> {
    let statics = config.static_config();
    let get = |name: &str| statics.get(name).map(str::to_owned);
    // During a rotation, a listener still has the old certificate when the keystore has the new one.
    let is_generated = |name| statics.origin(name) == Some(&config::Origin::BuiltIn);
    let has_own_ca =
        is_generated("ssl.keystore.location") && is_generated("ssl.truststore.location");
    let settings = tls::Settings::new(|name| match name {
        "ssl.endpoint.identification.algorithm" if is_own => Some(String::new()),
        name if has_own_ca => get(name),
        "ssl.truststore.location" if is_own => get("ssl.keystore.location"),
        "ssl.truststore.password" if is_own => get("ssl.keystore.password"),
        "ssl.truststore.certificates" if is_own => get("ssl.keystore.certificate.chain"),
        name => get(name),
    });
    Arc::new(tls::Connector::new(settings))
}

/// The name and the password by which this node logs in to brokers, if it does.
pub fn own_credentials(config: &ServerConfig) -> Option<Authorization> {
    if let Some(password) = settings::own_generated_password(config) {
        return Some(Authorization::Rotating(config::NodeKeys::USER.to_owned(), password));
    }
    let module = LoginModule::parse(settings::own_login(config)?).ok()?;
    let name = module.option("username")?.to_owned();
    Some(Credentials { name, password: module.option("password")?.to_owned() }.into())
}

/// The login of the node's own jobs at its Schema Registry.
pub fn registry_login(config: &ServerConfig, identity: &Identity) -> Option<Authorization> {
    own_credentials(config).or_else(|| identity.process_login.clone().map(Authorization::from))
}

/// Makes [`Identity::process_login`], for a node whose users log in although it has no password.
pub(crate) fn process_login(env: &Env, config: &ServerConfig) -> Option<Credentials> {
    let has_users = config.listeners.bound.iter().any(|it| it.protocol.uses_sasl());
    (has_users && own_credentials(config).is_none()).then(|| Credentials {
        name: "ottla-process".to_owned(),
        password: wire::Uuid(env.random().uuid()).to_string(),
    })
}
