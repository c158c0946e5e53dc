//! Finds and caches the rules that readers apply. SQL, sinks, tables, push subscriptions and
//! [`Decoder`](crate::Decoder) all pass a key or value through them before they decode it.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Instant};
use parking_lot::RwLock;
use records::Header;
use schema::framing::{Frame, Part, SchemaId};

use crate::rules::{Origin, ReadError, RecordRules, has_rules};
use crate::{Client, ParsedSchema, RequestError, Schema, schema_header, subject};

/// A running reader applies a new rule to the records of an older version after this time.
const TTL: Duration = Duration::from_secs(10);
/// How long an ID counts as unknown. It may be about to be imported.
const UNKNOWN_TTL: Duration = Duration::from_millis(100);
/// A reader that can go on without a response does not wait longer for a registry that hangs.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long such a reader then keeps the rules of a version that it knows.
const BACKOFF: Duration = Duration::from_secs(60);
/// Any binary data may look like an ID. After so many unknown ones, a topic that has shown no schema
/// is not asked about for [`TTL`].
const MISSES_MAX: u32 = 16;
/// Beyond these, all topics, or all IDs of a topic, are forgotten.
const TOPICS_MAX: usize = 10_000;
const IDS_MAX: usize = 1_000;

/// The keys or values of a topic that name one schema.
#[derive(Clone, Copy, Debug)]
pub struct Records<'a> {
    pub topic: &'a str,
    pub part: Part,
    /// `None` for those without an ID, if the reader decodes them by the subject's latest version.
    pub id: Option<SchemaId>,
}

impl<'a> Records<'a> {
    /// Those that are like this key or value. `header` is the value of its [`Part::header`].
    pub fn like(topic: &'a str, part: Part, bytes: &[u8], header: Option<&[u8]>) -> Self {
        let id = Frame::read(bytes, header).map(|frame| frame.id);
        // A big-endian number begins with zeros too, but no schema has the ID 0.
        Self { topic, part, id: id.filter(|id| !matches!(id, SchemaId::Id(..=0))) }
    }
}

/// What the cache has for some [`Records`]. Without rules, they are passed on as they are stored.
pub enum CachedRules {
    Current(Option<Arc<RecordRules>>),
    Outdated(Option<Arc<RecordRules>>),
    Missing,
}

#[derive(Clone)]
struct Entry {
    rules: Option<Arc<RecordRules>>,
    /// Where the latest version is looked for, in this order. Empty for an unknown ID.
    subjects: Vec<String>,
    latest_id: Option<i32>,
    fetched: Instant,
    expires: Instant,
}

#[derive(Default)]
struct OfPart {
    entries: HashMap<Option<SchemaId>, Entry>,
    has_schemas: bool,
    misses: u32,
    is_binary_until: Option<Instant>,
}

/// The rules for readers of one registry, by topic and schema.
pub struct ReadRules {
    env: Env,
    has_row_keys: bool,
    topics: RwLock<Topics>,
}

type Topics = HashMap<String, [OfPart; 2]>;

impl ReadRules {
    pub fn new(env: &Env) -> Self {
        Self { env: env.clone(), has_row_keys: false, topics: RwLock::default() }
    }

    /// For a reader that identifies rows by their keys. It stops at a rule that changes one.
    pub fn for_rows(env: &Env) -> Self {
        Self { has_row_keys: true, ..Self::new(env) }
    }

    /// Returns the bytes that a reader gets in place of a key or value, if they differ. One without a
    /// schema ID has no rules.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn apply(
        &self,
        client: &Client,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Bytes>, ReadError> {
        let records = Records::like(topic, part, bytes, header);
        if records.id.is_none() {
            return Ok(None);
        }
        self.find(client, records, None).await?.map_or(Ok(None), |it| it.apply(bytes, header))
    }

    /// Replaces the key and the value of a record by those that a reader gets.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn apply_to_record(
        &self,
        client: &Client,
        topic: &str,
        key: &mut Option<Bytes>,
        value: &mut Option<Bytes>,
        headers: &[Header],
    ) -> Result<(), ReadError> {
        for (part, bytes) in [(Part::Key, key), (Part::Value, value)] {
            let Some(stored) = bytes else { continue };
            let header = schema_header(part, headers);
            if let Some(changed) = self.apply(client, topic, part, stored, header).await? {
                *stored = changed;
            }
        }
        Ok(())
    }

    /// Like [`Self::apply`], for a reader that has this cache to itself, and so needs no lock.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn apply_exclusively(
        &mut self,
        client: &Client,
        topic: &str,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Bytes>, ReadError> {
        let records = Records::like(topic, part, bytes, header);
        if records.id.is_none() {
            return Ok(None);
        }
        let rules = match cached_in(self.topics.get_mut(), records, None, self.env.now()) {
            CachedRules::Current(rules) => rules,
            _ => Box::pin(self.fetch(client, records)).await?,
        };
        rules.map_or(Ok(None), |it| it.apply(bytes, header))
    }

    /// Fetches the rules, unless those in the cache are current.
    ///
    /// # Errors
    /// As [`Self::fetch`].
    pub async fn find(
        &self,
        client: &Client,
        records: Records<'_>,
        since: Option<Instant>,
    ) -> Result<Option<Arc<RecordRules>>, ReadError> {
        match self.cached(records, since) {
            CachedRules::Current(rules) => Ok(rules),
            _ => Box::pin(self.fetch(client, records)).await,
        }
    }

    /// What was fetched before `since` is outdated, so that a new reader gets the newest rules.
    pub fn cached(&self, records: Records<'_>, since: Option<Instant>) -> CachedRules {
        cached_in(&self.topics.read(), records, since, self.env.now())
    }

    /// Whether a rule in the cache gives the readers of a topic other values than the stored ones.
    pub fn has_transforms(&self, topic: &str) -> bool {
        let topics = self.topics.read();
        let entries = topics.get(topic).into_iter().flatten().flat_map(|it| it.entries.values());
        entries.filter_map(|it| it.rules.as_ref()).any(|it| it.has_transforms())
    }

    /// For a reader that cannot wait later: fetches the rules for a topic's values without an ID, and
    /// those that are outdated.
    pub async fn refresh(&self, client: &Client, topic: &str) {
        let mut all = vec![Records { topic, part: Part::Value, id: None }];
        if let Some(parts) = self.topics.read().get(topic) {
            for (part, known) in [Part::Key, Part::Value].into_iter().zip(parts) {
                let ids = known.entries.iter().filter(|(_, it)| !it.subjects.is_empty());
                all.extend(ids.map(|(id, _)| Records { topic, part, id: *id }));
            }
        }
        let started = self.env.now();
        for records in all {
            if self.find(client, records, None).await.is_err()
                || self.env.now() >= started + REFRESH_TIMEOUT
            {
                break;
            }
        }
    }

    /// For a reader that has just got a schema from the registry, which it may have lacked before.
    pub fn forget_unknown_ids(&self, topic: &str) {
        for known in self.topics.write().get_mut(topic).into_iter().flatten() {
            known.entries.retain(|_, it| !it.subjects.is_empty());
            known.is_binary_until = None;
        }
    }

    /// Asks the registry. If that cannot tell, what was known before stands.
    ///
    /// # Errors
    /// The records name a schema whose rules were never known, and the registry is unavailable.
    pub async fn fetch(
        &self,
        client: &Client,
        records: Records<'_>,
    ) -> Result<Option<Arc<RecordRules>>, ReadError> {
        let (old, is_binary) = self.update(records, |known| {
            (
                known.entries.get(&records.id).cloned(),
                known.misses >= MISSES_MAX && !known.has_schemas,
            )
        });
        let looking = Box::pin(self.look_up(client, records, old.clone()));
        let entry = if old.is_none() && records.id.is_some() && !is_binary {
            looking.await.map_err(|error| ReadError::Unavailable(error.to_string()))?
        } else if let Some(Ok(entry)) = within(&self.env, REFRESH_TIMEOUT, looking).await {
            entry
        } else {
            tracing::debug!("cannot look up the rules for readers of topic {}", records.topic);
            let of_topic = records.id.is_none().then(|| records.part.subject(records.topic));
            let kept = old.unwrap_or_else(|| self.entry(Vec::from_iter(of_topic), None, None));
            let now = self.env.now();
            let pause = if kept.latest_id.is_none() { TTL } else { BACKOFF };
            Entry { fetched: now, expires: now + pause, ..kept }
        };
        let rules = entry.rules.clone();
        self.update(records, |known| known.insert(records.id, entry));
        Ok(rules)
    }

    fn update<T>(&self, records: Records<'_>, change: impl FnOnce(&mut OfPart) -> T) -> T {
        let mut topics = self.topics.write();
        if topics.len() >= TOPICS_MAX {
            topics.clear();
        }
        change(&mut topics.entry(records.topic.to_owned()).or_default()[records.part as usize])
    }

    fn entry(
        &self,
        subjects: Vec<String>,
        latest_id: Option<i32>,
        rules: Option<Arc<RecordRules>>,
    ) -> Entry {
        let fetched = self.env.now();
        let expires = fetched + if subjects.is_empty() { UNKNOWN_TTL } else { TTL };
        Entry { rules, subjects, latest_id, fetched, expires }
    }

    /// Fails if a retry may succeed, or if `old` must stand.
    async fn look_up(
        &self,
        client: &Client,
        records: Records<'_>,
        old: Option<Entry>,
    ) -> Result<Entry, RequestError> {
        let old = old.filter(|it| !it.subjects.is_empty());
        // A decoder keeps its schemas, so it could go on without the rules that it has lost.
        let denial = if old.is_some() { Denial::Fails } else { Denial::Hides };
        if let Some(old) = &old
            && latest(client, &old.subjects, denial).await?.map(|(_, it)| it.id) == old.latest_id
        {
            return Ok(self.entry(old.subjects.clone(), old.latest_id, old.rules.clone()));
        }
        let of_topic = records.part.subject(records.topic);
        let own = match records.id {
            // The same holds for a schema that was deleted.
            Some(id) if old.is_some() => Some(client.schema(id, Some(&of_topic)).await?),
            Some(id) => optional(client.schema(id, Some(&of_topic)).await, denial)?,
            None => None,
        };
        // Under another naming strategy, or in a dead letter topic, the schema's own subject decides.
        let of_schema = own.as_ref().and_then(|it| it.subject.clone());
        let mut subjects = vec![subject::within(&of_topic, of_schema.as_deref().unwrap_or(""))];
        subjects.extend(of_schema.filter(|it| !subject::name(it).is_empty()));
        subjects.dedup();
        let (place, latest) = latest(client, &subjects, denial).await?.unzip();
        let rules = match (&own, &latest) {
            (Some(own), latest) => {
                let origin = if place == Some(0) { Origin::Named } else { Origin::Guessed };
                let other = latest.as_ref().filter(|it| it.id != own.id);
                self.compile(client, own, other, origin).await?
            }
            (None, Some(latest)) => self.compile(client, latest, None, Origin::Latest).await?,
            (None, None) => None,
        };
        let rules = rules.map(|it| if self.has_row_keys { it.of_rows(records.part) } else { it });
        if own.is_none() && records.id.is_some() {
            subjects.clear();
        }
        Ok(self.entry(subjects, latest.map(|it| it.id), rules.map(Arc::new)))
    }

    async fn compile(
        &self,
        client: &Client,
        own: &Schema,
        latest: Option<&Schema>,
        origin: Origin,
    ) -> Result<Option<RecordRules>, RequestError> {
        if !has_rules(own, latest) {
            return Ok(None);
        }
        let schema = parse(client, own).await?;
        let newer = match latest {
            Some(latest) => Some((latest, parse(client, latest).await?)),
            None => None,
        };
        let latest = newer.as_ref().map(|(found, parsed)| (*found, &parsed.language));
        Ok(Some(RecordRules::new(own, schema, latest, origin, self.env.clock())))
    }
}

fn cached_in(
    topics: &Topics,
    records: Records<'_>,
    since: Option<Instant>,
    now: Instant,
) -> CachedRules {
    let Some(parts) = topics.get(records.topic) else { return CachedRules::Missing };
    let known = &parts[records.part as usize];
    match known.entries.get(&records.id) {
        Some(it) if now < it.expires && since.is_none_or(|since| since <= it.fetched) => {
            CachedRules::Current(it.rules.clone())
        }
        _ if records.id.is_some() && known.is_binary_until.is_some_and(|end| now < end) => {
            CachedRules::Current(None)
        }
        Some(it) if !it.subjects.is_empty() => CachedRules::Outdated(it.rules.clone()),
        _ => CachedRules::Missing,
    }
}

impl OfPart {
    fn insert(&mut self, id: Option<SchemaId>, entry: Entry) {
        if self.entries.len() >= IDS_MAX {
            self.entries.clear();
        }
        // A new version of the topic's subject outdates the rules of the other IDs too.
        if let ([subject], Some(_)) = (&entry.subjects[..], entry.latest_id) {
            for other in self.entries.values_mut() {
                if other.subjects.first() == Some(subject) && other.latest_id != entry.latest_id {
                    other.expires = other.fetched;
                }
            }
        }
        let is_known_id = id.is_some() && !entry.subjects.is_empty();
        self.has_schemas |= is_known_id || entry.latest_id.is_some();
        if self.has_schemas {
            self.is_binary_until = None;
        } else if id.is_some() {
            self.misses = self.misses.saturating_add(1);
            self.is_binary_until = (self.misses >= MISSES_MAX).then(|| entry.fetched + TTL);
        }
        // Most records have the latest version.
        if let (None, Some(latest), None) = (id, entry.latest_id, &entry.rules) {
            self.entries.insert(Some(SchemaId::Id(latest)), entry.clone());
        }
        self.entries.insert(id, entry);
    }
}

async fn parse(client: &Client, schema: &Schema) -> Result<ParsedSchema, RequestError> {
    let references = client.references(schema).await?;
    let parsed = ParsedSchema::parse(schema, &references, client.env().clock());
    parsed.map_err(|error| RequestError::InvalidResponse(error.message))
}

/// What it means if the registry rejects a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Denial {
    /// The client has never been shown the schema, so it has no rules for it.
    Hides,
    Fails,
}

/// `None` if the registry has no such schema.
fn optional(
    found: Result<Schema, RequestError>,
    denial: Denial,
) -> Result<Option<Schema>, RequestError> {
    let error = match found {
        Ok(schema) => return Ok(Some(schema)),
        Err(error) => error,
    };
    match error.status() {
        Some(404 | 422) => Ok(None),
        Some(401 | 403) if denial == Denial::Hides => Ok(None),
        _ => Err(error),
    }
}

/// The latest version of the first subject that exists, with the position of that subject.
async fn latest(
    client: &Client,
    subjects: &[String],
    denial: Denial,
) -> Result<Option<(usize, Schema)>, RequestError> {
    for (place, subject) in subjects.iter().enumerate() {
        if let Some(found) = optional(client.version(subject, "latest").await, denial)? {
            return Ok(Some((place, found)));
        }
    }
    Ok(None)
}

async fn within<T>(env: &Env, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    let mut timer = pin!(env.sleep(limit));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(Some(result)),
        Poll::Pending => timer.as_mut().poll(context).map(|()| None),
    })
    .await
}
