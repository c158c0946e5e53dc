//! What the language needs from outside while a query runs: clock, randomness and schemas.

use std::collections::HashMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::Mutex;
use sql::{Hooks, Host};
use sql_format::{Error, RegistrySchema, SchemaId, Schemas};

use crate::facts;
use crate::processing_log::QueryLog;
use crate::server::Server;
use crate::user::User;

/// How long a query's thread waits for Schema Registry. Then the query fails and restarts.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an ID counts as unknown, so that a backlog of bad records does not cost a request each.
const UNKNOWN_TTL: Duration = Duration::from_millis(100);
const CACHED_MAX: usize = 1_000;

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
    Arc::new(WriterSchemas { env: server.env.clone(), user: Arc::clone(user) })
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
    user: Arc<User>,
}

impl Schemas for WriterSchemas {
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema, Error> {
        match self.user.schemas.lock().get(&id) {
            Some(Lookup::Found(schema)) => return Ok(schema.clone()),
            Some(Lookup::UnknownUntil(end)) if self.env.now() < *end => return Err(unknown(id)),
            _ => {}
        }
        let (env, user) = (self.env.clone(), Arc::clone(&self.user));
        let (sender, fetched) = mpsc::sync_channel(1);
        let request = async move { _ = sender.send(fetch(&env, &user, id).await) };
        drop(self.env.spawn("sql schema", request));
        // A simulation has one thread. There the restarted query finds the schema in the cache.
        let timeout = if self.env.is_sim() { Duration::ZERO } else { FETCH_TIMEOUT };
        fetched
            .recv_timeout(timeout)
            .map_err(|_| Error::Unavailable(format!("schema {id} timed out")))?
    }
}

fn unknown(id: SchemaId) -> Error {
    Error::Invalid(format!("Schema {id} is not in Schema Registry"))
}

async fn fetch(env: &Env, user: &User, id: SchemaId) -> Result<RegistrySchema, Error> {
    let unavailable = |error: crate::error::ApiError| Error::Unavailable(error.message);
    let registry = user.registry().map_err(unavailable)?;
    let found = facts::with_references(registry, registry.schema(id, None).await).await;
    let found = found.map_err(unavailable)?;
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
