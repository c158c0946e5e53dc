//! Takes a backup: a cut, then the records below it that the location does not have yet.

mod base;
mod upload;

use std::collections::BTreeMap;

use client_core::{BoxFuture, Cluster, Partitions};
use encryption::KeyStore;
use object_storage::Store;
use wire::Str;
use wire::offset_spec::EARLIEST;

use self::upload::Uploader;
use crate::brokers::{self, retrying};
use crate::cut::{Cut, Hold};
use crate::fetch::Cursor;
use crate::lock::{Lock, Purpose};
use crate::manifest::{Contents, Manifest, Partition, Summary, Topic, format_time};
use crate::metadata::{self, TopicSettings};
use crate::secrets::{Key, Passphrase};
use crate::{Error, Progress, gate, groups, topic_keys, topics};

/// Each attempt takes a new cut, and keeps what the one before has uploaded.
const ATTEMPTS: usize = 4;

#[derive(Clone, Debug, Default)]
pub struct CreateOptions {
    /// Without it, secrets are left out.
    pub passphrase: Option<Passphrase>,
    /// Topics to treat as secrets, besides those that services declare.
    pub secret_topics: Vec<String>,
    /// Uploads everything again, so that the backup shares no data with earlier ones.
    pub full: bool,
    /// Needed if a topic is encrypted at rest.
    pub key_store: Option<KeyStore>,
}

#[derive(Clone, Debug)]
pub struct Created {
    pub summary: Summary,
    /// What the cluster has and the backup has not.
    pub omitted: Vec<String>,
}

/// Backs up a cluster. After an error, or if it is killed, the next call continues the upload.
pub fn create<'a>(
    cluster: &'a Cluster,
    store: &'a Store,
    options: &'a CreateOptions,
    progress: &'a Progress,
) -> BoxFuture<'a, Result<Created, Error>> {
    Box::pin(async move {
        create_as(cluster, store, options, progress, Purpose::Backup)
            .await?
            .map_err(Error::Rejected)
    })
}

/// `Err` inside says who has the location's lock.
pub(crate) async fn create_as(
    cluster: &Cluster,
    store: &Store,
    options: &CreateOptions,
    progress: &Progress,
    purpose: Purpose,
) -> Result<Result<Created, String>, Error> {
    let (mut attempts, mut full) = (1, options.full);
    loop {
        let lock = match Lock::acquire(cluster.env(), store, purpose).await? {
            Ok(lock) => lock,
            Err(rival) => return Ok(Err(rival)),
        };
        let mut uploader = Uploader::new(cluster, store, lock, progress);
        let result = Box::pin(attempt(&mut uploader, options, full)).await;
        // What a full backup has saved as its progress is the newest base.
        full &= !uploader.has_saved;
        uploader.hold.release().await;
        uploader.lock.release().await;
        match result {
            Err(error) if error.is_transient() && attempts < ATTEMPTS => {
                tracing::info!("the backup begins again with a new cut: {error}");
                attempts += 1;
            }
            result => return result.map(Ok),
        }
    }
}

async fn attempt(
    uploader: &mut Uploader<'_>,
    options: &CreateOptions,
    full: bool,
) -> Result<Created, Error> {
    let (cluster, store) = (uploader.cluster, uploader.store);
    let env = cluster.env();
    let layout = retrying(env, &|| Box::pin(brokers::snapshot(cluster, Some(&[])))).await?;
    let (mut base, unfinished) = base::find(store, &layout.cluster_id, full).await?;
    let key = match &options.passphrase {
        Some(passphrase) => Some(base::key(env, passphrase, &mut base).await?),
        None => None,
    };
    let mut retry = brokers::Retry::new(env, brokers::RETRY_FOR);
    let (mut manifest, cut, starts) = loop {
        uploader.lock.keep().await?;
        match describe(cluster, &mut uploader.hold, options, key.as_ref()).await {
            Ok(described) => break described,
            Err(error) => retry.after(error).await.map_err(|error| match error {
                // It has been retried for long enough.
                Error::Interrupted(reason) => Error::Rejected(reason),
                other => other,
            })?,
        }
    };
    let choosing =
        topic_keys::choose(options.key_store.as_ref(), &mut manifest.contents, &mut base);
    uploader.topic_keys = Box::pin(choosing).await?;
    (uploader.manifest, uploader.key) = (manifest, key);
    let [compacted, others] = continue_from(base, &mut uploader.manifest, &cut, &starts);
    let offsets = compacted.values().chain(others.values()).map(|it| (it.end - it.offset) as u64);
    uploader.progress.begin(offsets.sum());
    // Compaction waits only for these.
    uploader.copy(compacted, true).await?;
    uploader.hold.release().await;
    uploader.copy(others, false).await?;
    uploader.commit(&unfinished).await?;
    let Manifest { summary, contents } = &uploader.manifest;
    Ok(Created { summary: summary.clone(), omitted: contents.omitted.clone() })
}

/// Takes the cut, and returns it with a manifest that lacks only records, and the log start offsets.
async fn describe(
    cluster: &Cluster,
    hold: &mut Hold,
    options: &CreateOptions,
    key: Option<&Key>,
) -> Result<(Manifest, Cut, Partitions<i64>), Error> {
    let mut contents =
        Contents { groups: groups::read_share_groups(cluster).await?, ..Contents::default() };
    let system = topics::names(cluster).await?;
    let mut cut = hold.cut(None, &system).await?;
    contents.groups.append(&mut cut.groups);
    contents.groups.retain(|group| !group.offsets.is_empty());
    contents.groups.sort_by(|a, b| a.id.cmp(&b.id));
    metadata::read(cluster, &mut contents).await?;
    let starts = brokers::offsets(cluster, cut.ends.keys().cloned().collect(), EARLIEST).await?;
    let mut lacks_secrets = false;
    match (key, cut.layout.brokers.keys().next()) {
        (Some(key), Some(broker)) => {
            let credentials = metadata::read_credentials(cluster, *broker).await?;
            contents.secrets = Some(key.secrets(cluster.env(), &credentials)?);
        }
        _ if !metadata::users(cluster).await?.is_empty() => {
            contents.omitted.push("the SCRAM credentials of users".to_owned());
            lacks_secrets = true;
        }
        _ => {}
    }
    let names: Vec<Str> =
        cut.layout.topics.keys().filter(|it| !topics::is_left_out(it)).cloned().collect();
    for (name, settings) in TopicSettings::of(cluster, &names).await? {
        let Some(layout) = cut.layout.topics.get(&name) else { continue };
        let policy = settings.get("cleanup.policy");
        let (is_compacted, expires) = (policy.contains("compact"), policy.contains("delete"));
        let row = system.classify(&name, is_compacted, layout.partitions.len());
        let is_secret = row.is_some_and(|row| row.holds_secrets)
            || options.secret_topics.iter().any(|it| **it == *name);
        if gate::mark_of(&settings).is_some() {
            contents.omitted.push(format!("topic {name}, which is being restored"));
        } else if is_secret && key.is_none() {
            contents.omitted.push(format!("topic {name}, which holds secrets"));
            lacks_secrets = true;
        } else {
            let replicas = layout.partitions.iter().map(|it| it.replica_nodes.len());
            contents.topics.push(Topic {
                name: name.to_string(),
                id: layout.id.to_string(),
                // A reassignment adds replicas for a while.
                replication_factor: replicas.min().unwrap_or(1),
                configs: settings.own(true),
                is_compacted,
                retention_ms: if expires { settings.number("retention.ms") } else { -1 },
                delete_retention_ms: settings.number("delete.retention.ms"),
                is_secret,
                data_key: None,
                partitions: vec![Partition::default(); layout.partitions.len()],
            });
        }
    }
    let summary = Summary {
        id: format_time(cut.time_ms).replace(['-', ':'], ""),
        cluster_id: cut.layout.cluster_id.clone(),
        time_ms: cut.time_ms,
        brokers: cut.layout.brokers.len(),
        lacks_secrets,
        ..Summary::default()
    };
    Ok((Manifest { summary, contents }, cut, starts))
}

/// A partition by its place in a manifest.
type Place = (usize, usize);

/// Gives each partition what can be kept of the base, and returns what is left to read: of the
/// compacted topics, and of the others.
fn continue_from(
    base: Contents,
    manifest: &mut Manifest,
    cut: &Cut,
    starts: &Partitions<i64>,
) -> [BTreeMap<Place, Cursor>; 2] {
    let mut base: BTreeMap<String, Topic> =
        base.topics.into_iter().map(|it| (it.id.clone(), it)).collect();
    let mut cursors = [BTreeMap::new(), BTreeMap::new()];
    for (nth, topic) in manifest.contents.topics.iter_mut().enumerate() {
        let name = Str::copy_from(&topic.name);
        let mut before = base
            .remove(&topic.id)
            .filter(|it| {
                it.is_secret == topic.is_secret && it.data_key.is_some() == topic.data_key.is_some()
            })
            .unwrap_or_default();
        let mut earlier = std::mem::take(&mut before.partitions).into_iter();
        for index in 0..topic.partitions.len() {
            let key = (name.clone(), index as i32);
            let end = cut.ends[&key];
            let range = starts[&key].min(end)..end;
            let partition = base::reuse(earlier.next(), [&before, topic], range, cut.time_ms);
            let cursor = Cursor {
                topic: key.0,
                topic_id: cut.layout.topics[&name].id,
                index: key.1,
                offset: partition.end,
                end,
                last_epoch: partition.last_epoch,
            };
            if cursor.offset < end || cursor.last_epoch.is_some() {
                cursors[usize::from(!topic.is_compacted)].insert((nth, index), cursor);
            }
            topic.partitions[index] = partition;
        }
    }
    cursors
}
