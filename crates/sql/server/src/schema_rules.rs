//! The data contract rules of the schemas that statements and queries write with.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;
use schema_client::{Client, ParsedSchema, RequestError, RuleError, SchemaId};
use sql::{OutputRecord, SinkRules};

use crate::error::{ApiError, Result};
use crate::server::Server;

/// How long a starting query waits for a registry, which may be starting too.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const START_BACKOFF: Duration = Duration::from_millis(250);
/// A schema never changes, but an import or a restore can give its ID to another.
const AGE_MAX: Duration = Duration::from_secs(5);

/// A schema, if it has rules for writers.
type Rules = Option<Arc<ParsedSchema>>;

/// By ID, with the time until which each is trusted, so that not every INSERT fetches them.
#[derive(Default)]
pub(crate) struct WritableSchemas(Mutex<BTreeMap<i32, (Rules, Instant)>>);

impl WritableSchemas {
    /// Fails unless all rules are known to be applicable. `own` has the server's permissions.
    pub(crate) async fn check(
        &self,
        id: i32,
        registry: &Client,
        own: &Client,
        now: Instant,
    ) -> Result<Rules> {
        if let Some(rules) = self.get(id, now) {
            return Ok(rules);
        }
        let mut found = Box::pin(fetch(registry, id)).await;
        // Writing with the schema that a stream names needs no permission on its subject.
        if found.as_ref().is_err_and(|error| error.status() == Some(403)) {
            found = Box::pin(fetch(own, id)).await;
        }
        let rules = found.map_err(|error| unchecked(id, error))?;
        self.insert(id, rules.clone(), now);
        Ok(rules)
    }

    fn get(&self, id: i32, now: Instant) -> Option<Rules> {
        self.0.lock().get(&id).filter(|(_, until)| now < *until).map(|(rules, _)| rules.clone())
    }

    pub(crate) fn insert(&self, id: i32, rules: Rules, now: Instant) {
        let mut known = self.0.lock();
        known.retain(|_, (_, until)| now < *until);
        known.insert(id, (rules, now + AGE_MAX));
    }
}

async fn fetch(registry: &Client, id: i32) -> Result<Rules, RequestError> {
    let schema = registry.schema(SchemaId::Id(id), None).await?;
    registry.writer_rules(&schema).await
}

fn unchecked(id: i32, error: RequestError) -> ApiError {
    ApiError::from(error).context(&format!("Could not check the rules of schema {id}"))
}

/// The rules of the key and of the value. A key is never transformed, because it identifies its
/// row and its partition.
#[derive(Default)]
pub(crate) struct RecordRules(pub(crate) [Rules; 2]);

impl RecordRules {
    pub(crate) fn apply(&self, mut record: OutputRecord) -> Result<OutputRecord, RuleError> {
        self.verify([record.key.as_deref(), None])?;
        if let Some(changed) = self.transform(record.value.as_deref().unwrap_or_default())? {
            record.value = Some(changed.into());
        }
        Ok(record)
    }

    /// With a schema, only a null has no bytes.
    fn transform(&self, value: &[u8]) -> Result<Option<Vec<u8>>, RuleError> {
        match &self.0[1] {
            Some(schema) if !value.is_empty() => schema.apply_rules(value),
            _ => Ok(None),
        }
    }

    fn verify(&self, parts: [Option<&[u8]>; 2]) -> Result<(), RuleError> {
        self.0.iter().zip(parts).try_for_each(|part| match part {
            (Some(schema), Some(bytes)) if !bytes.is_empty() => schema.verify_rules(bytes),
            _ => Ok(()),
        })
    }
}

/// The rules of a persistent query. They are loaded after its topology is built, and before it starts.
#[derive(Default)]
pub(crate) struct QueryRules(OnceLock<RecordRules>);

impl QueryRules {
    pub(crate) async fn load(&self, server: &Server, ids: [Option<i32>; 2]) -> Result<()> {
        let (env, mut rules) = (&server.env, RecordRules::default());
        let deadline = env.now() + START_TIMEOUT;
        for (part, id) in rules.0.iter_mut().zip(ids) {
            let Some(id @ 0..) = id else { continue };
            let registry = server.own.registry()?;
            *part = loop {
                match fetch(registry, id).await {
                    Err(error) if error.is_retriable() && env.now() < deadline => {}
                    found => break found.map_err(|error| unchecked(id, error))?,
                }
                env.sleep(START_BACKOFF).await;
            };
        }
        self.0.get_or_init(|| rules);
        Ok(())
    }

    fn with<T>(
        &self,
        run: impl FnOnce(&RecordRules) -> Result<T, RuleError>,
    ) -> Result<T, sql_format::Error> {
        let missing =
            || sql_format::Error::Unavailable("the schema's rules are not loaded".to_owned());
        run(self.0.get().ok_or_else(missing)?)
            .map_err(|error| sql_format::Error::Invalid(error.to_string()))
    }
}

impl SinkRules for QueryRules {
    fn verify(&self, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), sql_format::Error> {
        self.with(|rules| rules.verify([key, value]))
    }

    fn apply(&self, value: &[u8]) -> Result<Option<Vec<u8>>, sql_format::Error> {
        self.with(|rules| rules.transform(value))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    struct Responding(u16);

    impl web::Handler for Responding {
        fn answer(&self, _: web::Request) -> web::Answering {
            web::ready(web::Response::text(self.0, r#"{"schema": "{}"}"#))
        }
    }

    #[test]
    fn a_schema_is_writable_only_for_a_while_after_it_was_read() {
        let env = env::Env::sim(1);
        let [found, denied, missing] =
            [200, 403, 404].map(|status| Client::in_process(&env, Arc::new(Responding(status))));
        env.block_on(async {
            let (schemas, now) = (WritableSchemas::default(), env.now());
            assert!(schemas.check(1, &missing, &missing, now).await.is_err());
            assert!(schemas.check(1, &denied, &denied, now).await.is_err());
            assert!(schemas.check(1, &denied, &found, now).await.is_ok());
            assert!(schemas.check(1, &missing, &missing, now).await.is_ok());
            assert!(schemas.check(1, &missing, &missing, now + AGE_MAX).await.is_err());
        });
    }
}
