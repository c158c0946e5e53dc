//! The schemas of a registry, or of one in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use parking_lot::Mutex;

use super::{SerdeError, invalid};
use crate::{
    CachedRules, Client, Error, NewSchema, ParsedSchema, Part, ReadError, Records, Registry,
    SchemaId,
};

/// The properties of [`Schemas::from_properties`], beside those for TLS.
const PROPERTIES: [&str; 3] =
    ["schema.registry.url", "basic.auth.user.info", "auto.register.schemas"];
/// How long requests are repeated while the registry is unavailable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The code of [`Error`] for a schema that the registry does not have.
const NOT_FOUND: u32 = 42207;

/// The text of a schema, and the name of its type in the registry's API.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct SchemaText {
    pub(super) schema_type: &'static str,
    pub(super) text: Arc<str>,
}

/// Where serdes register and find their schemas.
pub struct Schemas(Source);

enum Source {
    Remote {
        env: Env,
        clients: Arc<(Client, Registry)>,
        registers: bool,
    },
    /// Subjects and their schemas, in the order of registration.
    InMemory(Mutex<Vec<(String, SchemaText, Arc<ParsedSchema>)>>),
}

impl Schemas {
    /// Reads the properties of Confluent's serializers. Requests run as tasks of `env`.
    /// `is_client_property` knows the names that may follow `schema.registry.` for TLS.
    pub fn from_properties(
        env: &Env,
        properties: &BTreeMap<&str, &str>,
        is_client_property: fn(&str) -> bool,
    ) -> Result<Self, SerdeError> {
        for (name, value) in properties {
            let client_name = name.strip_prefix("schema.registry.");
            let is_known = PROPERTIES.contains(name)
                || client_name.is_some_and(|it| it.starts_with("ssl.") && is_client_property(it))
                || (*name, *value) == ("basic.auth.credentials.source", "USER_INFO");
            if !is_known {
                return Err(invalid(format!("unknown or unsupported property {name}")));
            }
        }
        let get = |name: &str| properties.get(name).copied();
        let registers = get("auto.register.schemas").unwrap_or("true").parse();
        let registers =
            registers.map_err(|_| invalid("auto.register.schemas must be true or false"))?;
        let urls = get("schema.registry.url").unwrap_or_default();
        let connect = || Client::from_settings(env, urls, get).map_err(invalid);
        let clients = Arc::new((connect()?, connect()?.into()));
        Ok(Self(Source::Remote { env: env.clone(), clients, registers }))
    }

    pub fn in_memory() -> Self {
        Self(Source::InMemory(Mutex::default()))
    }

    /// Returns the schema that a record names. Only an unknown id is the record's fault.
    pub(super) async fn by_id(
        &self,
        id: SchemaId,
        subject: String,
    ) -> Result<Arc<ParsedSchema>, SerdeError> {
        let found = match &self.0 {
            Source::InMemory(all) => {
                let found = all
                    .lock()
                    .iter()
                    .map(|it| Arc::clone(&it.2))
                    .find(|it| SchemaId::Id(it.id) == id);
                return found.ok_or_else(|| invalid(format!("schema {id} is not registered")));
            }
            Source::Remote { env, clients, .. } => {
                retrying(env, clients, move |clients| {
                    let subject = subject.clone();
                    async move { clients.1.by_id(id, Some(&subject)).await }
                })
                .await
            }
        };
        found.map_err(|error| match error.code {
            NOT_FOUND => invalid(format!("schema {id}: {error}")),
            _ => failed(&format!("schema {id}"), &error),
        })
    }

    /// Returns the bytes that a reader gets in place of a key or value, if they differ.
    pub(super) async fn apply_rules(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Bytes>, SerdeError> {
        let Source::Remote { env, clients, .. } = &self.0 else { return Ok(None) };
        let records = Records::like(topic, part, bytes, header);
        let (_, registry) = &**clients;
        let rules = match registry.read_rules.cached(records, None) {
            CachedRules::Current(rules) => rules,
            _ => {
                let name = Arc::<str>::from(topic);
                let id = records.id;
                let found = retrying(env, clients, move |clients| {
                    let name = Arc::clone(&name);
                    async move {
                        let (client, registry) = &*clients;
                        let records = Records { topic: &name, part, id };
                        Ok(registry.read_rules.fetch(client, records).await?)
                    }
                });
                found.await.map_err(|error| failed(&format!("topic {topic}"), &error))?
            }
        };
        rules.map_or(Ok(None), |it| it.apply(bytes, header)).map_err(|error| match error {
            ReadError::Record(reason) => SerdeError::Invalid(reason),
            other => SerdeError::Refused(other.to_string()),
        })
    }

    /// Returns a schema as it is registered under a subject, and registers it if that is allowed.
    pub(super) async fn register(
        &self,
        subject: &str,
        schema: &SchemaText,
    ) -> Result<Arc<ParsedSchema>, SerdeError> {
        let (env, clients, registers) = match &self.0 {
            Source::Remote { env, clients, registers } => (env, clients, *registers),
            Source::InMemory(all) => {
                let mut all = all.lock();
                let known = all.iter().find(|it| it.1 == *schema).map(|it| it.2.id);
                let mut parsed = ParsedSchema::unregistered(schema.schema_type, &schema.text)
                    .map_err(invalid)?;
                parsed.id =
                    known.unwrap_or_else(|| all.iter().map(|it| it.2.id).max().unwrap_or(0) + 1);
                let parsed = Arc::new(parsed);
                all.push((subject.to_owned(), schema.clone(), Arc::clone(&parsed)));
                return Ok(parsed);
            }
        };
        let (name, schema) = (subject.to_owned(), schema.clone());
        let found = retrying(env, clients, move |clients| {
            let (subject, SchemaText { schema_type, text }) = (name.clone(), schema.clone());
            async move {
                let new =
                    NewSchema { subject: &subject, schema_type, schema: &text, normalize: None };
                let id = if registers {
                    clients.0.register(new).await?
                } else {
                    clients.0.look_up(new).await?.id
                };
                clients.1.by_id(SchemaId::Id(id), Some(&subject)).await
            }
        });
        found.await.map_err(|error| failed(&format!("subject {subject}"), &error))
    }

    pub(super) async fn latest(&self, subject: &str) -> Result<Arc<ParsedSchema>, SerdeError> {
        let name = subject.to_owned();
        let found = match &self.0 {
            Source::InMemory(all) => {
                all.lock().iter().rfind(|it| it.0 == name).map(|it| Arc::clone(&it.2))
            }
            Source::Remote { env, clients, .. } => retrying(env, clients, move |clients| {
                let subject = name.clone();
                async move { clients.1.by_subject(&subject, None).await }
            })
            .await
            .map_err(|error| failed(&format!("subject {subject}"), &error))?,
        };
        found.ok_or_else(|| invalid(format!("subject {subject} does not exist")))
    }
}

fn failed(what: &str, error: &Error) -> SerdeError {
    let kind = if error.is_retriable() { SerdeError::Unavailable } else { SerdeError::Refused };
    kind(format!("{what}: {error}"))
}

/// Runs a request with retries. It is a task of `env`, so the caller may block its own thread.
async fn retrying<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send>(
    env: &Env,
    clients: &Arc<(Client, Registry)>,
    request: impl Fn(Arc<(Client, Registry)>) -> F + Send + 'static,
) -> Result<T, Error> {
    let (timer, clients) = (env.clone(), Arc::clone(clients));
    let attempts = Box::pin(async move {
        let deadline = timer.now() + RETRY_TIMEOUT;
        loop {
            let attempt = request(Arc::clone(&clients));
            match attempt.await {
                Err(error) if error.is_retriable() && timer.now() < deadline => {}
                result => return result,
            }
            timer.sleep(RETRY_PAUSE).await;
        }
    });
    let result = env.spawn("schema registry", attempts).await;
    result.unwrap_or_else(|_| Err(Error::new(500, "the registry's client has ended")))
}
