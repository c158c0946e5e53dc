//! Restores a topic with its schemas, or not at all, if its registry is not restored with it.
//!
//! Only the records say which schemas a topic needs. They are read for that unless the cluster's registry
//! has every ID of the backup's with the same schema: for the plan a sample, and before the topic is
//! created all of them.

mod registry;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::{
    Admin, BoxFuture, Cluster, Producer, ProducerConfig, ProducerRecord, StateTopic,
};
use records::RecordView;
use schema::framing::{Frame, Part, SchemaId};
use system_topics::{SCHEMAS, for_tenant};
use wire::Str;

use self::registry::{Registry, Subject, Used};
use super::append::final_name;
use super::commits::BATCH_BYTES_MAX;
use super::part::Piece;
use super::source::Origin;
use super::{Plan, TopicPlan};
use crate::brokers::{self, retrying};
use crate::metadata::BROKER_RESOURCE;
use crate::repository::{self, damaged};
use crate::{Error, Progress, topics};

const PARTS: [Part; 2] = [Part::Key, Part::Value];
/// A plan reads the first and the last chunk of this many partitions.
const SAMPLED_PARTITIONS: usize = 4;
const REPLICATION_FACTOR: i16 = 3;
const RECORD_BYTES_MAX: usize = 16 << 20;
const WAY_OUT: &str = "--without-schemas restores only the records";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Plan,
    Execute,
}

/// The tenant whose registry a topic has in the backup, and in the cluster.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Tenants {
    old: Option<String>,
    new: Option<String>,
}

fn registry_of(tenant: Option<&str>) -> String {
    tenant.map_or_else(|| SCHEMAS.to_owned(), |it| for_tenant(SCHEMAS, it))
}

fn owner(topic: &str, tenants: &BTreeSet<String>) -> Option<String> {
    let (prefix, _) = topic.split_once('.')?;
    tenants.get(prefix).cloned()
}

/// A tenant's registry knows its topics without the prefix.
fn subject_of(topic: &str, tenant: Option<&str>, part: Part) -> String {
    part.subject(&topic[tenant.map_or(0, |it| it.len() + 1)..])
}

impl Plan {
    /// Fails the topics whose schemas are seen not to fit into the cluster's registry.
    pub(super) async fn check_schemas(&mut self) -> Result<(), Error> {
        self.carry_schemas(Pass::Plan, &Progress::default()).await
    }

    /// Adds the schemas that the cluster lacks, and fails the topics whose schemas do not fit.
    pub(super) async fn restore_schemas(&mut self, progress: &Progress) -> Result<(), Error> {
        self.carry_schemas(Pass::Execute, progress).await
    }

    async fn carry_schemas(&mut self, pass: Pass, progress: &Progress) -> Result<(), Error> {
        for (tenants, places) in Box::pin(self.without_registry()).await? {
            match Box::pin(self.carry_between(&tenants, &places, pass, progress)).await {
                Ok(()) => {}
                Err(error) if !self.is_of_one_topic(&error) => return Err(error),
                Err(error) => {
                    for place in places {
                        let text = format!("its schemas cannot be restored: {error}; {WAY_OUT}");
                        self.topics[place].failure.get_or_insert(Error::Rejected(text));
                    }
                }
            }
        }
        Ok(())
    }

    /// The places of the pending topics whose registry is in the backup, and is not restored.
    async fn without_registry(&self) -> Result<BTreeMap<Tenants, Vec<usize>>, Error> {
        let mut found = BTreeMap::<Tenants, Vec<usize>>::new();
        let contents = &self.latest().contents;
        let has_registry = contents.topics.iter().any(|it| topics::allocates_ids(&it.name));
        if self.options.without_schemas || !has_registry {
            return Ok(found);
        }
        let settings = contents.configs.iter().filter(|it| it.resource_type == BROKER_RESOURCE);
        let named =
            settings.flat_map(|it| it.values.keys()).filter_map(|it| config::tenant::split(it));
        let mut old = BTreeSet::from_iter(named.map(|(tenant, _)| tenant.to_owned()));
        let of_topics = contents.topics.iter().filter_map(|it| system_topics::tenant_of(&it.name));
        old.extend(of_topics.map(str::to_owned));
        let new = retrying(self.cluster.env(), &|| Box::pin(self.tenants())).await?;
        let new = new.as_ref().unwrap_or(&old);
        let all = Vec::from_iter(0..self.topics.len());
        for (place, topic) in self.pending(&all).filter(|(_, it)| it.row.is_none()) {
            let tenants = Tenants {
                old: owner(&topic.source, &old),
                new: owner(final_name(&topic.name), new),
            };
            found.entry(tenants).or_default().push(place);
        }
        found.retain(|tenants, _| {
            let [old, new] = [&tenants.old, &tenants.new].map(|it| registry_of(it.as_deref()));
            !self.topics.iter().any(|it| it.source == old && it.name.as_str() == new)
        });
        Ok(found)
    }

    /// Returns `None` if they are taken to be those of the backup.
    async fn tenants(&self) -> Result<Option<BTreeSet<String>>, Error> {
        if self.is_whole || !self.topics.iter().any(|it| final_name(&it.name).contains('.')) {
            return Ok(None);
        }
        match Admin::new(&self.cluster).describe_tenants().await {
            // A restore of single topics needs no permission to describe the brokers.
            Err(error) if !error.may_pass() => Ok(None),
            tenants => Ok(Some(tenants?.into_iter().map(|it| it.name).collect())),
        }
    }

    async fn carry_between(
        &mut self,
        tenants: &Tenants,
        places: &[usize],
        pass: Pass,
        progress: &Progress,
    ) -> Result<(), Error> {
        let name = Str::from(registry_of(tenants.new.as_deref()));
        let is_source = self.is_own && tenants.old == tenants.new;
        let (backup, mut target) = match Box::pin(self.read_registries(tenants, &name)).await {
            Ok(Some(both)) => both,
            Ok(None) => return Ok(()),
            // The registry that has assigned the IDs has given none of them another meaning.
            Err(error) if is_source && self.is_of_one_topic(&error) => {
                if pass == Pass::Plan {
                    self.warnings.push(format!("deleted schemas are not restored: {error}"));
                }
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        target.is_source = is_source;
        for &place in places {
            let topic = &self.topics[place];
            let subjects = PARTS.map(|part| Subject {
                old: subject_of(&topic.source, tenants.old.as_deref(), part),
                new: subject_of(final_name(&topic.name), tenants.new.as_deref(), part),
            });
            let used = if subjects.iter().any(|it| target.differs_from(&backup, it)) {
                progress.doing(format!("looking for the schemas of {}", topic.source));
                Box::pin(self.used_by(topic, &backup, pass)).await
            } else {
                Ok(Default::default())
            };
            let added = used.and_then(|used| {
                let parts = Vec::from_iter(subjects.into_iter().zip(used));
                target.add(&backup, &parts).map_err(|conflict| {
                    Error::Rejected(format!(
                        "its schemas cannot be restored: {conflict}. Restore it into a cluster \
                         with an empty registry; {WAY_OUT}"
                    ))
                })
            });
            self.settle(place, added)?;
        }
        self.adds_schemas |= !target.additions.is_empty();
        if pass == Pass::Execute && !target.additions.is_empty() {
            let factor = self.options.replication_factor.unwrap_or(REPLICATION_FACTOR);
            Box::pin(write(&self.cluster, &name, factor, &target)).await?;
        }
        Ok(())
    }

    /// Returns the backup's registry and the cluster's, unless the first has no schemas.
    async fn read_registries(
        &self,
        tenants: &Tenants,
        name: &Str,
    ) -> Result<Option<(Registry, Registry)>, Error> {
        let backup = self.read_backed_up(&registry_of(tenants.old.as_deref())).await?;
        if backup.is_empty() {
            return Ok(None);
        }
        let target = retrying(self.cluster.env(), &|| Box::pin(read(&self.cluster, name))).await?;
        Ok(Some((backup, target)))
    }

    async fn read_backed_up(&self, name: &str) -> Result<Registry, Error> {
        let mut registry = Registry::default();
        let source = self.latest();
        let Some(nth) = source.contents.topics.iter().position(|it| it.name == name) else {
            return Ok(registry);
        };
        let origin = Origin { source: self.sources.len() - 1, nth };
        if let Some(error) = source.locked.get(&self.copy_at(origin).id) {
            return Err(error.clone());
        }
        for chunk in self.copy_at(origin).partitions.first().map_or(&[][..], |it| &it.chunks) {
            let bytes = self.read_chunk(origin, chunk).await?;
            let damage = |it: records::Error| damaged(&self.store, &chunk.key(), &it.to_string());
            for batch in records::batches(&bytes) {
                let batch = batch.map_err(damage)?;
                if batch.is_control() {
                    continue;
                }
                for record in batch.records(BATCH_BYTES_MAX).map_err(damage)?.iter() {
                    let record = record.map_err(damage)?;
                    registry.apply(record.key.unwrap_or_default(), record.value);
                }
            }
        }
        Ok(registry)
    }

    /// What the keys and the values refer to.
    async fn used_by(
        &self,
        topic: &TopicPlan,
        backup: &Registry,
        pass: Pass,
    ) -> Result<[Used; 2], Error> {
        let mut pieces: Vec<&Piece> = Vec::new();
        for kept in topic.parts.iter().map(|it| it.kept()) {
            match pass {
                Pass::Execute => pieces.extend(kept),
                Pass::Plan if pieces.len() >= 2 * SAMPLED_PARTITIONS => break,
                Pass::Plan => pieces.extend(kept.first().into_iter().chain(kept.last())),
            }
        }
        let mut used = <[Used; 2]>::default();
        for some in pieces.chunks(repository::CONCURRENCY) {
            let mut reads: Vec<BoxFuture<'_, Result<bytes::Bytes, Error>>> = Vec::new();
            for piece in some {
                reads.push(Box::pin(self.read(topic, piece)));
            }
            for bytes in repository::all(reads).await {
                scan(&bytes?, backup, &mut used);
            }
        }
        Ok(used)
    }
}

/// A batch that cannot be decoded has no reader, and so needs no schema.
fn scan(chunk: &[u8], backup: &Registry, used: &mut [Used; 2]) {
    for batch in records::batches(chunk).flatten().filter(|it| !it.is_control()) {
        let Ok(records) = batch.records(BATCH_BYTES_MAX) else { continue };
        for record in records.iter().flatten() {
            for (part, used) in PARTS.into_iter().zip(used.iter_mut()) {
                match schema_id(&record, part) {
                    // Other binary data can begin like an ID.
                    Some(SchemaId::Id(id)) if backup.has_id(id) => _ = used.ids.insert(id),
                    Some(SchemaId::Guid(_)) => used.has_guids = true,
                    _ => {}
                }
            }
        }
    }
}

fn schema_id(record: &RecordView<'_>, part: Part) -> Option<SchemaId> {
    let bytes = if part == Part::Key { record.key } else { record.value };
    let named = record.headers().filter(|(key, _)| *key == part.header().as_bytes());
    let header = named.last().and_then(|(_, value)| value);
    Some(Frame::read(bytes?, header)?.id)
}

async fn read(cluster: &Cluster, name: &Str) -> Result<Registry, Error> {
    let mut registry = Registry::default();
    if brokers::snapshot(cluster, Some(std::slice::from_ref(name))).await?.topics.is_empty() {
        return Ok(registry);
    }
    let topic = StateTopic::new(cluster, name.clone());
    let end = topic.end_offsets(vec![0], false).await?.into_values().next().unwrap_or_default();
    let mut replay = topic.replay();
    while let Some(records) = replay.next(end).await? {
        for record in records {
            registry.apply(record.key.as_deref().unwrap_or_default(), record.value.as_deref());
        }
    }
    Ok(registry)
}

/// Appends the additions to the registry's topic, which a running registry follows.
async fn write(
    cluster: &Cluster,
    name: &Str,
    replication_factor: i16,
    target: &Registry,
) -> Result<(), Error> {
    let about = |error| Error::about(format!("topic {name}"), error);
    let topic = StateTopic::new(cluster, name.clone());
    if !topic.exists().await.map_err(about)? {
        topic.ensure_compacted(replication_factor).await.map_err(about)?;
    }
    let config = ProducerConfig { request_size_max: RECORD_BYTES_MAX, ..ProducerConfig::default() };
    let producer = Producer::new(cluster, config);
    let mut deliveries = Vec::new();
    for addition in &target.additions {
        let record = ProducerRecord {
            topic: name.clone(),
            partition: Some(0),
            key: Some(addition.key.clone().into()),
            value: Some(addition.value.clone().into()),
            ..ProducerRecord::default()
        };
        deliveries.push(producer.send(record).await.map_err(about)?);
    }
    for delivery in deliveries {
        delivery.settled().await.map_err(Arc::unwrap_or_clone).map_err(about)?;
    }
    if target.is_stored_in(&Box::pin(read(cluster, name)).await?) {
        return Ok(());
    }
    Err(Error::Interrupted(format!("the registry of {name} has assigned one of the IDs meanwhile")))
}
