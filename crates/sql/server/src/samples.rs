//! Keeps the sample of a topic, and with it the inferred columns, until the topic changes.
//!
//! Each statement asks the brokers for the topic's ID, offsets and cleanup policy, and whether its user
//! may read it. Only the records are kept.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use budget::{Reservation, Service};
use client_core::partition_of_key;
use env::{Env, Instant};
use parking_lot::Mutex;
use security::Operation;
use sql::{InputRecord, Sample};

use crate::error::Result;
use crate::facts::TopicConfigs;
use crate::layout::{Layout, Offsets};
use crate::session::Session;
use crate::statements::example_of_copy;

/// Compaction and erasures remove records without moving an offset.
const AGE_MAX: Duration = Duration::from_secs(30);
/// A full cache is emptied.
const BYTES_MAX: usize = 16 << 20;
/// About the memory of a record besides its bytes, with its share of the inferred columns.
const RECORD_BYTES: usize = 512;

pub(crate) struct Samples(Mutex<Kept>);

struct Kept {
    by_topic: BTreeMap<String, Entry>,
    memory: Reservation,
}

struct Entry {
    version: Version,
    sample: Arc<Sample>,
    expires: Instant,
    bytes: usize,
}

/// What a sample depends on. A log gets other records at the same offsets only with a new leader epoch.
#[derive(PartialEq, Eq)]
struct Version {
    layout: Layout,
    offsets: Vec<Offsets>,
    is_compacted: bool,
    is_trimmed: bool,
}

fn bytes_of(record: &InputRecord) -> usize {
    let values = record.headers.iter().map(|(_, value)| value).chain([&record.key, &record.value]);
    let names = record.headers.iter().map(|(name, _)| name.len());
    RECORD_BYTES + values.flatten().map(|it| it.len()).chain(names).sum::<usize>()
}

impl Samples {
    pub(crate) fn new(env: &Env) -> Self {
        let memory = env.memory_pool().account(Service::Sql, "samples of topics").reservation();
        Self(Mutex::new(Kept { by_topic: BTreeMap::new(), memory }))
    }

    /// Forgets the old samples, or all if the memory is needed.
    pub(crate) fn expire(&self, now: Instant) {
        let Kept { by_topic, memory } = &mut *self.0.lock();
        let is_needed = !by_topic.is_empty() && memory.account().should_release();
        by_topic.retain(|_, entry| now < entry.expires && !is_needed);
        memory.resize_anyway(by_topic.values().map(|it| it.bytes).sum());
    }

    fn get(&self, topic: &str, version: &Version, now: Instant) -> Option<Arc<Sample>> {
        let kept = self.0.lock();
        let entry = kept.by_topic.get(topic)?;
        (entry.version == *version && now < entry.expires).then(|| Arc::clone(&entry.sample))
    }

    fn insert(&self, topic: &str, version: Version, sample: &Arc<Sample>, now: Instant) {
        let Kept { by_topic, memory } = &mut *self.0.lock();
        memory.shrink(by_topic.remove(topic).map_or(0, |it| it.bytes));
        let bytes = sample.records.iter().map(bytes_of).sum::<usize>()
            + size_of_val(&version.offsets[..]) * 2;
        if bytes > BYTES_MAX / 4 {
            return;
        }
        if memory.bytes() + bytes > BYTES_MAX {
            by_topic.clear();
            memory.shrink(usize::MAX);
        }
        if memory.try_grow_spare(bytes).is_ok() {
            let entry =
                Entry { version, sample: Arc::clone(sample), expires: now + AGE_MAX, bytes };
            by_topic.insert(topic.to_owned(), entry);
        }
    }
}

impl Session {
    pub(crate) async fn sample(&self, topic: &str) -> Result<Arc<Sample>> {
        let Session { server, user, .. } = self;
        user.check_secrets(topic)?;
        // A script is checked before its topics are created.
        let Some(mut layout) = Layout::fetch(&user.cluster, topic).await? else {
            return Ok(Arc::default());
        };
        let offsets = layout.offsets(&user.cluster).await?;
        if offsets.iter().any(|it| it.start < it.end) {
            user.require_by_name(Operation::Read, topic).await?;
        }
        // A topic must be the same relation for a user without DescribeConfigs.
        let configs = TopicConfigs::fetch(&server.own.cluster, topic).await?;
        let (is_compacted, is_trimmed) =
            (configs.has_policy("compact"), configs.is_trimmed(&offsets));
        let version = Version { layout, offsets, is_compacted, is_trimmed };
        if let Some(kept) = server.samples.get(topic, &version, server.env.now()) {
            return Ok(kept);
        }
        let sampling = crate::scan::sample(&user.cluster, version.layout.clone(), &version.offsets);
        let mut records = Box::pin(sampling).await?;
        let is_empty = records.is_empty();
        let has_misplaced_keys = records.iter().any(|record| {
            let partition_of = |key: &[u8]| partition_of_key(key, version.offsets.len());
            record.key.as_deref().is_some_and(|key| partition_of(key) != record.partition)
        });
        if is_empty && (is_compacted || configs.number::<i64>("retention.ms") == Some(-1)) {
            records.extend(Box::pin(example_of_copy(self, topic)).await);
        }
        let inferred = sql::Inferences::default();
        let sample =
            Arc::new(Sample { records, has_misplaced_keys, is_compacted, is_trimmed, inferred });
        if !is_empty {
            server.samples.insert(topic, version, &sample, server.env.now());
        }
        Ok(sample)
    }
}
