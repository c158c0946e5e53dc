//! Broker-side validation: a record names a schema that its topic may have, and matches it.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use env::{Env, Instant};
use schema::framing::{Frame, Part, SchemaId};

use crate::cache::Cache;
use crate::contract::Contract;
use crate::error::Error;
use crate::registry::SchemaKey;
use crate::rules::Coverage;
use crate::server::SchemaRegistry;
use crate::{Format, ParsedSchema, Registry, RuleError, SubjectNames, subject};

/// What a topic requires of the keys or the values of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected<'a> {
    pub topic: &'a str,
    pub part: Part,
    pub names: SubjectNames,
    /// Whether the payload is validated too, also by the conditions of its schema.
    pub is_strict: bool,
}

/// Validates records against a registry. Clones share a cache.
#[derive(Clone)]
pub struct RecordChecks(Arc<Inner>);

struct Inner {
    registry: Registry,
    /// The subjects that have a schema, without their context, and when that was so.
    subjects: Cache<SchemaKey, (Arc<HashSet<String>>, Instant)>,
    /// What conditions have cost since the last pause.
    cost: AtomicUsize,
    /// By schema and subject, with the time of the response.
    contracts: Cache<(SchemaKey, String), (Arc<Contract>, Instant)>,
    violations: AtomicU64,
    unchecked: AtomicU64,
}

/// How long a response counts that lets a record in. Schemas are seldom deleted.
const POSITIVE_TTL: Duration = Duration::from_mins(5);
/// How long a response counts that keeps a record out. Its schema may just be registered.
const NEGATIVE_TTL: Duration = Duration::from_secs(1);

/// A batch pauses after conditions of this cost, so that its thread serves other connections too.
const COST_PER_TURN: usize = 4 << 20;
const PAUSE: Duration = Duration::from_millis(1);
/// The schemas that a batch remembers.
const ADMITTED_MAX: usize = 16;

/// Why a record cannot be checked: the registry does not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RegistryUnavailable(String);

/// Checks the keys or the values of one batch. Its records name few schemas, so each is looked up once.
pub struct BatchChecks<'a> {
    checks: &'a RecordChecks,
    expected: Expected<'a>,
    admitted: Vec<Admitted>,
}

/// A schema that the topic may have.
struct Admitted {
    id: SchemaId,
    /// With the subject that has it.
    key: (SchemaKey, String),
    /// The schema, if the subject depends on the Protobuf message that a record is.
    naming: Option<Arc<ParsedSchema>>,
    record_name: Option<String>,
    /// Only for a strict topic.
    contract: Option<Arc<Contract>>,
}

enum Admission {
    Granted(Admitted),
    Refused(String),
}

impl Admitted {
    fn covers(&self, frame: &Frame<'_>) -> bool {
        self.id == frame.id
            && self.naming.as_ref().is_none_or(|it| it.record_name_of(frame) == self.record_name)
    }
}

impl BatchChecks<'_> {
    pub fn part(&self) -> Part {
        self.expected.part
    }

    /// Says what is wrong with a key or a value; `None` if it is valid. `header` is the value of the
    /// record's last header with the name [`Part::header`].
    ///
    /// # Errors
    /// [`RegistryUnavailable`].
    pub async fn fault(
        &mut self,
        bytes: Option<&[u8]>,
        header: Option<&[u8]>,
    ) -> Result<Option<String>, RegistryUnavailable> {
        // A tombstone has no schema.
        let Some(bytes) = bytes else { return Ok(None) };
        let part = self.expected.part.name();
        let Some(frame) = Frame::read(bytes, header) else {
            return Ok(Some(format!("the {part} does not start with a schema ID")));
        };
        let at = match self.admitted.iter().position(|it| it.covers(&frame)) {
            Some(at) => at,
            None => match Box::pin(self.checks.admit(self.expected, &frame)).await? {
                Admission::Refused(fault) => return Ok(Some(fault)),
                Admission::Granted(admitted) => {
                    self.admitted.truncate(ADMITTED_MAX - 1);
                    self.admitted.push(admitted);
                    self.admitted.len() - 1
                }
            },
        };
        let Admitted { id, key, contract: Some(contract), .. } = &mut self.admitted[at] else {
            return Ok(None);
        };
        let fault = self.checks.payload_fault(key, contract, &frame).await?;
        Ok(fault.map(|fault| format!("the {part} does not match schema {id}: {fault}")))
    }
}

impl RecordChecks {
    pub fn new(env: &Env, server: SchemaRegistry) -> Self {
        Self(Arc::new(Inner {
            registry: Registry::new(env, server),
            subjects: Cache::default(),
            cost: AtomicUsize::new(0),
            contracts: Cache::default(),
            violations: AtomicU64::new(0),
            unchecked: AtomicU64::new(0),
        }))
    }

    /// How many keys and values a condition has rejected.
    pub fn violations(&self) -> u64 {
        self.0.violations.load(Ordering::Relaxed)
    }

    /// How many keys and values have passed without a condition on a field that a transform changes.
    pub fn unchecked(&self) -> u64 {
        self.0.unchecked.load(Ordering::Relaxed)
    }

    /// Begins to check the keys or the values of one batch.
    pub fn batch<'a>(&'a self, expected: Expected<'a>) -> BatchChecks<'a> {
        BatchChecks { checks: self, expected, admitted: Vec::new() }
    }

    /// Says whether the topic may have records with the schema that a frame names.
    async fn admit(
        &self,
        expected: Expected<'_>,
        frame: &Frame<'_>,
    ) -> Result<Admission, RegistryUnavailable> {
        let Expected { topic, part, names, is_strict } = expected;
        let id = frame.id;
        // The other strategies need the schema for its subject, so their IDs are those of the
        // default context.
        let key = (id, (names == SubjectNames::OfTopic).then(|| part.subject(topic)));
        let mut subjects = self.subjects(&key, key.1.as_deref()).await?;
        if subjects.is_empty() {
            return Ok(Admission::Refused(format!("schema {id} is not in Schema Registry")));
        }
        let mut naming = None;
        if names != SubjectNames::OfTopic {
            naming = Some(self.schema(&key).await?);
        }
        let record_name = naming.as_ref().and_then(|schema| schema.record_name_of(frame));
        let subject = names.subject(topic, part, record_name.as_deref().unwrap_or_default());
        if !subjects.contains(&subject) {
            subjects = self.subjects(&key, Some(&subject)).await?;
        }
        if !subjects.contains(&subject) {
            let fault = format!("schema {id} is not registered under subject '{subject}'");
            return Ok(Admission::Refused(fault));
        }
        let key = (key, subject);
        let contract =
            if is_strict { Some(self.contract(&key, POSITIVE_TTL).await?) } else { None };
        let naming = naming.filter(|schema| schema.format() == Format::Protobuf);
        Ok(Admission::Granted(Admitted { id, key, naming, record_name, contract }))
    }

    async fn payload_fault(
        &self,
        key: &(SchemaKey, String),
        contract: &mut Arc<Contract>,
        frame: &Frame<'_>,
    ) -> Result<Option<String>, RegistryUnavailable> {
        if let Err(fault) = contract.schema.check(frame) {
            return Ok(Some(fault));
        }
        let (mut verdict, cost) = contract.check(frame);
        // A new version may just have dropped the rule.
        if matches!(verdict, Err(RuleError::OfLatest(_) | RuleError::NotExecutable(_))) {
            let recent = Box::pin(self.contract(key, NEGATIVE_TTL)).await?;
            if !Arc::ptr_eq(&recent, contract) {
                verdict = recent.check(frame).0;
                *contract = recent;
            }
        }
        if verdict.is_err() {
            self.0.violations.fetch_add(1, Ordering::Relaxed);
        } else if verdict == Ok(Coverage::Partial) || !contract.unchecked.is_empty() {
            self.0.unchecked.fetch_add(1, Ordering::Relaxed);
        }
        if cost > 0 && self.0.cost.fetch_add(cost, Ordering::Relaxed) + cost > COST_PER_TURN {
            self.0.cost.store(0, Ordering::Relaxed);
            Box::pin(self.0.registry.env().sleep(PAUSE)).await;
        }
        Ok(verdict.err().map(|error| error.to_string()))
    }

    async fn contract(
        &self,
        key: &(SchemaKey, String),
        ttl: Duration,
    ) -> Result<Arc<Contract>, RegistryUnavailable> {
        let env = self.0.registry.env();
        let known = match self.0.contracts.get(key) {
            Some((it, when)) if env.now().saturating_duration_since(when) < ttl => return Ok(it),
            expired => expired,
        };
        let schema = self.schema(&key.0).await?;
        let (inner, subject) = (Arc::clone(&self.0), key.1.clone());
        let fetch =
            Box::pin(async move { Contract::fetch(&inner.registry, schema, &subject).await });
        let contract = Arc::new(self.ask(fetch).await?);
        let unchecked = &contract.unchecked;
        if !unchecked.is_empty() && known.is_none_or(|old| old.0.unchecked != *unchecked) {
            let (subject, what) = (&key.1, unchecked.join(", "));
            tracing::warn!(
                "strict topics accept records of subject {subject} without checking {what}"
            );
        }
        self.0.contracts.insert(key.clone(), (Arc::clone(&contract), env.now()));
        Ok(contract)
    }

    /// The subjects of a schema. A cached response without `wanted` expires sooner.
    async fn subjects(
        &self,
        key: &SchemaKey,
        wanted: Option<&str>,
    ) -> Result<Arc<HashSet<String>>, RegistryUnavailable> {
        let now = self.0.registry.env().now();
        if let Some((subjects, when)) = self.0.subjects.get(key) {
            let lets_in = wanted.map_or(!subjects.is_empty(), |wanted| subjects.contains(wanted));
            let ttl = if lets_in { POSITIVE_TTL } else { NEGATIVE_TTL };
            if now.saturating_duration_since(when) < ttl {
                return Ok(subjects);
            }
        }
        let (inner, (id, hint)) = (Arc::clone(&self.0), key.clone());
        let found =
            self.ask(
                async move { Ok(inner.registry.client().subjects_of(id, hint.as_deref()).await?) },
            );
        let found = found.await?;
        let subjects = Arc::new(found.iter().map(|it| subject::name(it).to_owned()).collect());
        self.0.subjects.insert(key.clone(), (Arc::clone(&subjects), now));
        Ok(subjects)
    }

    async fn schema(&self, key: &SchemaKey) -> Result<Arc<ParsedSchema>, RegistryUnavailable> {
        if let Some(schema) = self.0.registry.cached(key.0, key.1.as_deref()) {
            return Ok(schema);
        }
        let (inner, (id, hint)) = (Arc::clone(&self.0), key.clone());
        self.ask(async move { inner.registry.by_id(id, hint.as_deref()).await }).await
    }

    /// Runs a request on the threads for such work: the caller has other connections to serve.
    async fn ask<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, RegistryUnavailable> {
        match self.0.registry.env().spawn("ask the registry", request).await {
            Ok(response) => response.map_err(|error| RegistryUnavailable(error.message)),
            Err(error) => Err(RegistryUnavailable(error.to_string())),
        }
    }
}

impl std::fmt::Debug for RecordChecks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordChecks").finish_non_exhaustive()
    }
}
