//! Says when a statement or a query reads fields that a rule of their schema is to mask.
//!
//! SQL applies no rule when it reads. A new persistent query is rejected, one that exists has a
//! warning, and so has the result of any other statement. The subject's latest version decides.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use env::Instant;
use parking_lot::Mutex;
use schema_client::{Client, Part, ReadRule, RequestError};
use sql::{PersistentQuery, ProcessingLog as _};

use crate::error::{ApiError, Result};
use crate::processing_log::QueryLog;
use crate::server::Server;
use crate::session::Session;
use crate::standard::Severity;

/// How long a topic's rules are not looked up again.
const AGE_MAX: Duration = Duration::from_secs(10);
/// The same after a failed lookup.
const BACKOFF: Duration = Duration::from_secs(60);
/// A read does not wait longer for a registry that hangs.
const TIMEOUT: Duration = Duration::from_secs(2);

/// By topic, with the time until which each is trusted.
#[derive(Default)]
pub(crate) struct ReadRules(Mutex<BTreeMap<String, (Option<ReadRule>, Instant)>>);

async fn fetch(registry: &Client, topic: &str) -> Result<Option<ReadRule>, RequestError> {
    let fetching = async {
        match registry.read_rule(topic, Part::Value).await? {
            None => registry.read_rule(topic, Part::Key).await,
            found => Ok(found),
        }
    };
    let timed_out = || RequestError::Unreachable("the request timed out".to_owned());
    tokio::time::timeout(TIMEOUT, Box::pin(fetching)).await.map_err(|_| timed_out())?
}

/// Whatever their formats: `JSON` skips a schema ID, and `KAFKA` copies the bytes.
fn source_topics(query: &PersistentQuery) -> impl Iterator<Item = &str> {
    query.sources.iter().map(|it| it.topic.as_str())
}

impl Server {
    /// Looks a topic's rule up. If the registry cannot tell, what was known before stands.
    async fn refresh_read_rule(&self, topic: &str) -> Option<ReadRule> {
        let fetched = fetch(self.own.registry.as_ref()?, topic).await;
        let (now, mut known) = (self.env.now(), self.read_rules.0.lock());
        let until = now + if fetched.is_ok() { AGE_MAX } else { BACKOFF };
        let rule = fetched.unwrap_or_else(|error| {
            tracing::debug!("cannot look up the schema rules of topic {topic}: {error}");
            known.get(topic).and_then(|it| it.0.clone())
        });
        known.retain(|_, (rule, until)| rule.is_some() || now < *until);
        known.insert(topic.to_owned(), (rule.clone(), until));
        rule
    }

    async fn read_rule(&self, topic: &str) -> Option<ReadRule> {
        let now = self.env.now();
        if let Some((rule, until)) = self.read_rules.0.lock().get_mut(topic) {
            if now < *until {
                return rule.clone();
            }
            // Only this read waits for the registry. Concurrent ones use what is known.
            *until = now + TIMEOUT;
        }
        Box::pin(self.refresh_read_rule(topic)).await
    }

    /// Fails if a new query would copy such fields to its sink.
    pub(crate) async fn check_read_rules(&self, new: &[&PersistentQuery]) -> Result<()> {
        // A headless server creates its queries anew at each start.
        if self.config.queries_file().is_some() {
            return Ok(());
        }
        let mut topics = Vec::new();
        for query in new.iter().filter(|it| it.sink.is_some()) {
            topics.extend(source_topics(query));
        }
        for topic in topics {
            if let Some(rule) = self.refresh_read_rule(topic).await {
                return Err(ApiError::statement(format!(
                    "The query cannot read topic {topic}: {rule}"
                )));
            }
        }
        Ok(())
    }

    /// Raises a warning once in each run of a query, also if the rule is added while it runs.
    pub(crate) async fn watch_read_rules(
        &self,
        query: &PersistentQuery,
        log: &QueryLog,
    ) -> Infallible {
        let topics = Vec::from_iter(source_topics(query));
        while !topics.is_empty() {
            for topic in &topics {
                if let Some(rule) = self.read_rule(topic).await {
                    log.warn("read-rule", &format!("topic {topic}: {rule}"));
                    std::future::pending::<Infallible>().await;
                }
            }
            self.env.sleep(AGE_MAX).await;
        }
        std::future::pending().await
    }
}

impl Session {
    pub(crate) async fn warn_of_read_rule(&self, topic: &str) {
        if let Some(rule) = self.server.read_rule(topic).await {
            self.notices.push(Severity::Warning, format!("topic {topic}: {rule}"));
        }
    }
}
