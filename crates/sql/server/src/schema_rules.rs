//! Remembers the schemas that have no rule for writers, so that not every INSERT fetches them.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;
use schema_client::{Client, RequestError, SchemaId};

use crate::error::{ApiError, Result};

/// A schema never changes, but an import or a restore can give its ID to another.
const AGE_MAX: Duration = Duration::from_secs(5);

/// By ID, until when each is trusted.
#[derive(Default)]
pub(crate) struct WritableSchemas(Mutex<BTreeMap<i32, Instant>>);

impl WritableSchemas {
    /// Fails unless the schema is known to have no such rule. `own` has the server's permissions.
    pub(crate) async fn check(
        &self,
        id: i32,
        registry: &Client,
        own: &Client,
        now: Instant,
    ) -> Result<()> {
        let is_known = self.0.lock().get(&id).is_some_and(|until| now < *until);
        if is_known {
            return Ok(());
        }
        let mut found = Box::pin(registry.schema(SchemaId::Id(id), None)).await;
        // Writing with the schema that a stream names needs no permission on its subject.
        if found.as_ref().is_err_and(|error| error.status() == Some(403)) {
            found = Box::pin(own.schema(SchemaId::Id(id), None)).await;
        }
        let schema = found.map_err(|error| {
            ApiError::from(error).context(&format!("Could not check the rules of schema {id}"))
        })?;
        schema.check_writable().map_err(RequestError::from)?;
        let mut known = self.0.lock();
        known.retain(|_, until| now < *until);
        known.insert(id, now + AGE_MAX);
        Ok(())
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
