//! Blocking access to the schemas of a registry.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use env::Env;
use parking_lot::Mutex;
use schema_client::{Client, Error, NewSchema, ParsedSchema, Registry, SchemaId};
use streams_core::BoxError;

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

pub(super) enum Schemas {
    Remote {
        env: Env,
        clients: Arc<(Client, Registry)>,
        registers: bool,
    },
    /// Subjects and their schemas, in the order of registration.
    InMemory(Mutex<Vec<(String, SchemaText, Arc<ParsedSchema>)>>),
}

impl Schemas {
    pub(super) fn remote(env: &Env, clients: (Client, Registry), registers: bool) -> Self {
        Self::Remote { env: env.clone(), clients: Arc::new(clients), registers }
    }

    pub(super) fn in_memory() -> Self {
        Self::InMemory(Mutex::default())
    }

    /// Returns the schema that a record names. Only an unknown id is the record's fault.
    pub(super) fn by_id(
        &self,
        id: SchemaId,
        subject: String,
    ) -> Result<Arc<ParsedSchema>, BoxError> {
        let found = match self {
            Self::InMemory(all) => {
                let found = all
                    .lock()
                    .iter()
                    .map(|it| Arc::clone(&it.2))
                    .find(|it| SchemaId::Id(it.id) == id);
                return found.ok_or_else(|| format!("schema {id} is not registered").into());
            }
            Self::Remote { env, clients, .. } => wait(env, clients, move |clients| {
                let subject = subject.clone();
                async move { clients.1.by_id(id, Some(&subject)).await }
            }),
        };
        found.map_err(|error| match error.code {
            NOT_FOUND => format!("schema {id}: {error}").into(),
            _ => not_the_record(format!("schema {id}: {error}")),
        })
    }

    /// Returns a schema as it is registered under a subject, and registers it if that is allowed.
    pub(super) fn register(
        &self,
        subject: &str,
        schema: &SchemaText,
    ) -> Result<Arc<ParsedSchema>, BoxError> {
        let (env, clients, registers) = match self {
            Self::Remote { env, clients, registers } => (env, clients, *registers),
            Self::InMemory(all) => {
                let mut all = all.lock();
                let known = all.iter().find(|it| it.1 == *schema).map(|it| it.2.id);
                let mut parsed = ParsedSchema::unregistered(schema.schema_type, &schema.text)?;
                parsed.id =
                    known.unwrap_or_else(|| all.iter().map(|it| it.2.id).max().unwrap_or(0) + 1);
                let parsed = Arc::new(parsed);
                all.push((subject.to_owned(), schema.clone(), Arc::clone(&parsed)));
                return Ok(parsed);
            }
        };
        let (name, schema) = (subject.to_owned(), schema.clone());
        let found = wait(env, clients, move |clients| {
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
        found.map_err(|error| not_the_record(format!("subject {subject}: {error}")))
    }

    pub(super) fn latest(&self, subject: &str) -> Result<Arc<ParsedSchema>, BoxError> {
        let name = subject.to_owned();
        let found = match self {
            Self::InMemory(all) => {
                all.lock().iter().rfind(|it| it.0 == name).map(|it| Arc::clone(&it.2))
            }
            Self::Remote { env, clients, .. } => wait(env, clients, move |clients| {
                let subject = name.clone();
                async move { clients.1.by_subject(&subject, None).await }
            })?,
        };
        found.ok_or_else(|| format!("subject {subject} does not exist").into())
    }
}

/// An error that no handler may skip, because the next record would have it, too.
fn not_the_record(message: String) -> BoxError {
    Box::new(streams_core::Error::unavailable(message))
}

/// Runs a request on the registry's thread, with retries, and blocks until it has ended.
fn wait<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send>(
    env: &Env,
    clients: &Arc<(Client, Registry)>,
    request: impl Fn(Arc<(Client, Registry)>) -> F + Send + 'static,
) -> Result<T, Error> {
    let (sender, result) = mpsc::sync_channel(1);
    let (timer, clients) = (env.clone(), Arc::clone(clients));
    drop(env.spawn(
        "schema registry",
        Box::pin(async move {
            let deadline = timer.now() + RETRY_TIMEOUT;
            loop {
                let attempt = request(Arc::clone(&clients));
                match attempt.await {
                    Err(error) if error.is_retriable() && timer.now() < deadline => {}
                    // The caller is waiting for this.
                    result => return drop(sender.send(result)),
                }
                timer.sleep(RETRY_PAUSE).await;
            }
        }),
    ));
    let ended = || Error { code: 500, message: "the registry's client has ended".to_owned() };
    result.recv().unwrap_or_else(|_| Err(ended()))
}
