//! What the language needs from outside while a query runs: clock, randomness and schemas.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant, Task};
use parking_lot::Mutex;
use schema_client::{CachedRules, Part, ReadError, ReadRules, RecordRules, Records};
use sql::{Hooks, Host};
use sql_format::{Error, RegistrySchema, SchemaId, Schemas};

use super::{QueryThread, VersionCache};
use crate::facts;
use crate::processing_log::QueryLog;
use crate::server::Server;
use crate::user::User;

/// How long a query's thread waits for Schema Registry. Then the query fails and restarts.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an ID counts as unknown, so that a backlog of bad records does not cost a request each.
const UNKNOWN_TTL: Duration = Duration::from_millis(100);
const CACHED_MAX: usize = 1_000;
/// The requests of one [`DeferredSchemas::decode`].
const DEFERRED_MAX: usize = 10_000;

struct EnvContext(Env);

impl sql_expr::Context for EnvContext {
    fn now_ms(&self) -> i64 {
        self.0.clock().wall_ms()
    }

    fn random(&self) -> u64 {
        self.0.random().u64()
    }
}

pub(crate) fn host(env: &Env, functions: sql_expr::Functions) -> Host {
    Host { functions: Arc::new(functions), context: Arc::new(EnvContext(env.clone())) }
}

pub(super) fn hooks(server: &Server, user: &Arc<User>, log: &Arc<QueryLog>) -> Hooks {
    Hooks::new(Arc::clone(log) as _, writer_schemas(server, user))
}

pub(crate) fn writer_schemas(server: &Server, user: &Arc<User>) -> Arc<dyn Schemas> {
    query_schemas(server, user, None)
}

/// Until a query has left the connections' thread, what is not cached is unavailable to it.
pub(crate) fn query_schemas(
    server: &Server,
    user: &Arc<User>,
    thread: Option<QueryThread>,
) -> Arc<dyn Schemas> {
    Arc::new(WriterSchemas { thread, ..WriterSchemas::new(server, user) })
}

/// The request that a decoder has caused last.
type Deferred = Arc<Mutex<Option<Task<Result<(), Error>>>>>;

/// Schemas for a decoder that never blocks its thread. Only one task may use them at a time.
pub(crate) struct DeferredSchemas {
    schemas: Arc<dyn Schemas>,
    request: Deferred,
}

impl DeferredSchemas {
    pub(crate) fn new(server: &Server, user: &Arc<User>) -> Self {
        let request = Deferred::default();
        let deferred = Some(Arc::clone(&request));
        let schemas = Arc::new(WriterSchemas { deferred, ..WriterSchemas::new(server, user) });
        Self { schemas, request }
    }

    pub(crate) fn get(&self) -> &Arc<dyn Schemas> {
        &self.schemas
    }

    /// Calls `decode` again whenever a schema that it has missed is fetched.
    pub(crate) async fn decode<T>(
        &self,
        mut decode: impl FnMut() -> Result<T, Error>,
    ) -> Result<T, Error> {
        for _ in 0..DEFERRED_MAX {
            let reason = match decode() {
                Err(Error::Unavailable(reason)) => reason,
                result => return result,
            };
            let request = self.request.lock().take();
            let fetched = request.ok_or(Error::Unavailable(reason))?.await;
            // The next call finds out that a schema is unknown.
            if let Err(error @ Error::Unavailable(_)) =
                fetched.map_err(|it| unavailable(&it.to_string()))?
            {
                return Err(error);
            }
        }
        decode()
    }
}

/// The schemas that a user has fetched by ID.
pub(crate) type SchemaCache = Mutex<HashMap<SchemaId, Lookup>>;

pub(crate) enum Lookup {
    Found(RegistrySchema),
    UnknownUntil(Instant),
}

/// Deserializers are synchronous. They run on the queries' threads, and wait for the API's thread.
struct WriterSchemas {
    env: Env,
    thread: Option<QueryThread>,
    /// If present, it gets each request, and nobody waits for that.
    deferred: Option<Deferred>,
    user: Arc<User>,
    /// Looks up the rules for readers and the versions of schemas, so that they also bind a user who may
    /// not see them.
    own: Arc<User>,
    rules: Arc<ReadRules>,
    is_refreshing: Arc<AtomicBool>,
    versions: Arc<VersionCache>,
}

impl WriterSchemas {
    fn new(server: &Server, user: &Arc<User>) -> Self {
        Self {
            env: server.env.clone(),
            thread: None,
            deferred: None,
            user: Arc::clone(user),
            own: Arc::clone(&server.own),
            rules: Arc::clone(&server.read_rules),
            is_refreshing: Arc::default(),
            versions: Arc::clone(&server.schema_versions),
        }
    }

    fn wait_for<T: Send + 'static>(
        &self,
        id: SchemaId,
        request: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let not_yet = || unavailable(&format!("schema {id} is not fetched yet"));
        if self.thread.as_ref().is_some_and(|it| !it.has_left()) {
            return Err(not_yet());
        }
        if let Some(deferred) = &self.deferred {
            let task = self.env.spawn("sql schema", async move { request.await.map(drop) });
            *deferred.lock() = Some(task);
            return Err(not_yet());
        }
        let (sender, fetched) = mpsc::sync_channel(1);
        drop(self.env.spawn("sql schema", async move { _ = sender.send(request.await) }));
        // A simulation has one thread. There the restarted query finds the schema in the cache.
        let timeout = if self.env.is_sim() { Duration::ZERO } else { FETCH_TIMEOUT };
        fetched.recv_timeout(timeout).map_err(|_| unavailable(&format!("schema {id} timed out")))?
    }

    fn rules_of(&self, records: Records<'_>) -> Result<Option<Arc<RecordRules>>, Error> {
        if self.own.registry.is_none() || (records.part == Part::Key && records.id.is_none()) {
            return Ok(None);
        }
        Ok(match (self.rules.cached(records, None), records.id) {
            (CachedRules::Current(rules), _) => rules,
            (CachedRules::Missing, Some(id)) => self.fetch_rules(records, id)?,
            (CachedRules::Missing, None) => {
                self.refresh_in_background(records);
                None
            }
            (CachedRules::Outdated(rules), _) => {
                self.refresh_in_background(records);
                rules
            }
        })
    }

    #[cold]
    fn fetch_rules(
        &self,
        records: Records<'_>,
        id: SchemaId,
    ) -> Result<Option<Arc<RecordRules>>, Error> {
        let Records { part, .. } = records;
        let topic = records.topic.to_owned();
        let rules = Arc::clone(&self.rules);
        let own = Arc::clone(&self.own);
        let user = Arc::clone(&self.user);
        let env = self.env.clone();
        self.wait_for(id, async move {
            let Some(registry) = &own.registry else { return Ok(None) };
            let records = Records { topic: &topic, part, id: Some(id) };
            let found = rules.fetch(registry, records).await.map_err(read_error)?;
            // The decoder asks for the schema next, and reports an error itself.
            let is_cached = user.schemas.lock().contains_key(&id);
            if !is_cached && let Err(error) = fetch(&env, &user, id).await {
                tracing::debug!("topic {topic}: {error}");
            }
            Ok(found)
        })
    }

    fn refresh_in_background(&self, records: Records<'_>) {
        if self.is_refreshing.swap(true, Ordering::Relaxed) {
            return;
        }
        let Records { part, id, .. } = records;
        let topic = records.topic.to_owned();
        let rules = Arc::clone(&self.rules);
        let own = Arc::clone(&self.own);
        let is_refreshing = Arc::clone(&self.is_refreshing);
        drop(self.env.spawn("sql read rules", async move {
            if let Some(registry) = &own.registry
                && let Err(error) = rules.fetch(registry, Records { topic: &topic, part, id }).await
            {
                tracing::debug!("topic {topic}: {error}");
            }
            is_refreshing.store(false, Ordering::Relaxed);
        }));
    }
}

impl Schemas for WriterSchemas {
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema, Error> {
        match self.user.schemas.lock().get(&id) {
            Some(Lookup::Found(schema)) => return Ok(schema.clone()),
            Some(Lookup::UnknownUntil(end)) if self.env.now() < *end => return Err(unknown(id)),
            _ => {}
        }
        let env = self.env.clone();
        let user = Arc::clone(&self.user);
        self.wait_for(id, async move { fetch(&env, &user, id).await })
    }

    fn versions(&self, topic: &str, id: i32) -> Result<Arc<[RegistrySchema]>, Error> {
        let env = self.env.clone();
        let own = Arc::clone(&self.own);
        let cache = Arc::clone(&self.versions);
        let name = topic.to_owned();
        let fetching = async move {
            let registry = own.registry().map_err(|error| unavailable(&error.message))?;
            cache.fetch(&env, registry, name, id).await.map_err(|error| unavailable(&error.message))
        };
        let Some((versions, is_due)) = self.versions.get(topic, id, self.env.now()) else {
            return self.wait_for(SchemaId::Id(id), fetching);
        };
        if is_due {
            drop(self.env.spawn("sql schema", async move {
                if let Err(error) = fetching.await {
                    tracing::debug!("cannot list the versions of schema {id}: {error}");
                }
            }));
        }
        Ok(versions)
    }

    fn has_rules(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<bool, Error> {
        Ok(self.rules_of(Records::like(topic, part, bytes, header))?.is_some())
    }

    fn apply_rules(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        let rules = self.rules_of(Records::like(topic, part, bytes, header))?;
        rules.map_or(Ok(None), |it| it.apply(bytes, header)).map_err(read_error)
    }
}

fn read_error(error: ReadError) -> Error {
    match error {
        ReadError::Unavailable(reason) => unavailable(&reason),
        ReadError::Blocked(reason) => Error::Unavailable(reason),
        ReadError::Record(reason) => Error::Invalid(reason),
    }
}

fn unavailable(reason: &str) -> Error {
    Error::Unavailable(format!("Schema Registry is unavailable: {reason}"))
}

fn unknown(id: SchemaId) -> Error {
    Error::Invalid(format!("Schema {id} is not in Schema Registry"))
}

async fn fetch(env: &Env, user: &User, id: SchemaId) -> Result<RegistrySchema, Error> {
    let registry = user.registry().map_err(|error| unavailable(&error.message))?;
    let found = facts::with_references(registry, registry.schema(id, None).await).await;
    let found = found.map_err(|error| unavailable(&error.message))?;
    let mut cache = user.schemas.lock();
    if cache.len() >= CACHED_MAX {
        cache.clear();
    }
    let Some(schema) = found else {
        cache.insert(id, Lookup::UnknownUntil(env.now() + UNKNOWN_TTL));
        return Err(unknown(id));
    };
    cache.insert(id, Lookup::Found(schema.clone()));
    Ok(schema)
}
