//! Takes a backup: a cut, then the records below it that the location does not have yet.

mod adopt;
mod base;
mod chain;
mod completeness;
mod cutter;
mod describe;
mod evacuate;
mod packs;
mod probe;
mod reuse;
mod samples;
mod settings;
mod share_groups;
mod tables;
mod upload;

use std::collections::{BTreeMap, BTreeSet};

use client_core::{BoxFuture, Cluster};
use encryption::KeyStore;
use object_storage::Store;
use sorting::SharedSort as _;
use system_topics::CONSUMER_OFFSETS;
use wire::Str;

use self::base::Base;
use self::completeness::Shortcomings;
pub(crate) use self::cutter::Cutter;
use self::describe::Described;
use self::upload::{Phase, Uploader};
use crate::brokers::retrying;
use crate::cut::Cut;
use crate::fetch::Cursor;
use crate::history::Witnesses;
use crate::lock::{Lock, Purpose};
use crate::manifest::{Contents, FailedTopic, Losses, Manifest, Summary};
use crate::secrets::{Key, Passphrase};
use crate::{Error, Progress, Selection, topic_keys, topics};

/// Each attempt takes a new cut, and keeps what the one before has uploaded.
const ATTEMPTS: usize = 4;

#[derive(Clone, Debug, Default)]
pub struct CreateOptions {
    pub selection: Selection,
    /// Encrypts the backup. Without it, secrets are left out.
    pub passphrase: Option<Passphrase>,
    /// Accepts that there is no passphrase, although the cluster has secrets.
    pub without_secrets: bool,
    /// Topics to treat as secrets, besides those that services declare. `*` matches any characters.
    pub secret_topics: Vec<String>,
    /// Uploads everything again, so that the backup shares no data with earlier ones.
    pub full: bool,
    /// A periodic job outside the brokers takes it, and may prune it later.
    pub is_periodic: bool,
    /// Needed if a topic is encrypted at rest.
    pub key_store: Option<KeyStore>,
    /// In a broker's process: the generated CA and the cluster settings, for an activation.
    pub holdings: Option<crate::HoldingsSource>,
}

#[derive(Clone, Debug)]
pub struct Created {
    pub summary: Summary,
    /// What the cluster has and the backup has not.
    pub omitted: Vec<String>,
    pub failed: Vec<FailedTopic>,
    /// Why it cannot recover its cluster. Only a scheduled or periodic backup is taken all the same,
    /// unless it merely lacks Iceberg tables.
    pub shortcomings: Vec<String>,
    pub warnings: Vec<String>,
    /// The warnings that mean that a restore would lose data, by a key for each.
    pub risks: BTreeMap<String, String>,
}

/// A partition by its place in a manifest.
type Place = (usize, usize);
/// The topics that cannot be read, with the reasons.
type Failures = BTreeMap<Str, String>;

/// Backs up a cluster. After an error, or if it is killed, the next call continues the upload.
///
/// A topic that cannot be read is no error, unless none can: see [`Created::failed`].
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
        progress.doing(format!("locking {store}"));
        let lock = match Lock::acquire(cluster.env(), store, purpose.clone()).await? {
            Ok(lock) => lock,
            Err(rival) => return Ok(Err(rival.0)),
        };
        let mut uploader = Uploader::new(cluster, store, Some(lock), progress);
        let result = Box::pin(attempt(&mut uploader, options, full)).await;
        // What a full backup has saved as its progress is the newest base.
        full &= !uploader.has_saved();
        uploader.hold.release().await;
        if let Some(lock) = uploader.lock.take() {
            lock.release().await;
        }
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
    let (cluster, store, progress) = (uploader.cluster, uploader.store, uploader.progress);
    progress.doing("connecting to the cluster");
    let witnesses = retrying(cluster.env(), &|| Box::pin(Witnesses::read(cluster))).await?;
    progress.doing(format!("reading the earlier backups in {store}"));
    let mut base = Base::find(store, &witnesses, &options.selection.label(), full).await?;
    if let Some(passphrase) = &options.passphrase {
        progress.doing("deriving the key from the passphrase");
        let earlier = base.secrets.as_ref();
        uploader.key = Some(Key::continuing(cluster.env(), passphrase, earlier).await?);
    }
    let is_scheduled =
        uploader.lock.as_ref().is_some_and(|it| matches!(it.purpose, Purpose::Scheduled { .. }));
    if !is_scheduled && !options.is_periodic {
        let check = || completeness::check_passphrase(cluster, options, &base);
        retrying(cluster.env(), &|| Box::pin(check())).await?;
    }
    if is_scheduled
        && !full
        && let Err(error) = Box::pin(adopt::cuts_of(&mut base, uploader)).await
    {
        tracing::warn!("the backup uploads the records of the cuts again: {error}");
    }
    let mut tables = Box::pin(tables::copy(uploader, &base, options, full)).await?;
    let mut described = Box::pin(describe::describe(uploader, options)).await?;
    let summary = &mut uploader.manifest.summary;
    summary.history.clone_from(&base.history.label);
    summary.is_scheduled = is_scheduled;
    summary.is_manual = !is_scheduled && !options.is_periodic;
    summary.new_bytes = base.adopted_bytes;
    tables.add_to(&mut uploader.manifest);
    let shortcomings =
        Box::pin(Shortcomings::find(uploader, options, &base, &described.cut)).await?;
    let contents = &mut uploader.manifest.contents;
    (contents.units, contents.source_outputs) = describe::jobs(cluster, contents).await;
    contents.witnesses = witnesses.into_stored();
    for nth in 0..uploader.manifest.contents.topics.len() {
        Box::pin(continue_topic(uploader, nth, &mut base, &described.cut, options)).await?;
    }
    Box::pin(copy_records(uploader, &described.cut)).await?;
    Box::pin(settle(uploader, &mut base, &mut described)).await?;
    let mut gaps = tables::gaps(&mut uploader.manifest.contents);
    uploader.commit(&base.unfinished).await?;
    let mut risks = Box::pin(risks(uploader, &base, &described.cut, options)).await;
    risks.append(&mut gaps);
    described.warnings.extend(risks.values().cloned());
    described.warnings.extend(completeness::clear_predecessors(uploader, &base));
    risks.extend(shortcomings.hidden_topics.clone().map(|it| ("hidden topics".to_owned(), it)));
    let Manifest { summary, contents } = std::mem::take(&mut uploader.manifest);
    let Contents { omitted, failed, .. } = contents;
    let mut shortcomings = shortcomings.texts();
    shortcomings.extend(tables.failures.values().cloned());
    risks.append(&mut tables.failures);
    Ok(Created { summary, omitted, failed, shortcomings, warnings: described.warnings, risks })
}

/// Uploads what the partitions lack up to the cut, and releases the hold as soon as it can.
async fn copy_records(uploader: &mut Uploader<'_>, cut: &Cut) -> Result<(), Error> {
    let topics = uploader.manifest.contents.topics.iter().enumerate();
    let all = Vec::from_iter(topics.map(|(nth, it)| (nth, Vec::from_iter(0..it.partitions.len()))));
    let mut cursors = cursors(uploader, cut, &all, &BTreeSet::new());
    let all = cursors.values().flat_map(BTreeMap::values);
    uploader.progress.begin(all.map(|it| (it.end - it.offset) as u64).sum());
    for phase in [Phase::Compacted, Phase::Trimmed, Phase::Unheld] {
        if phase == Phase::Unheld {
            uploader.hold.release().await;
        }
        uploader.copy(cursors.remove(&phase).unwrap_or_default(), phase, None).await?;
    }
    Ok(())
}

/// Once the records are read: replaces the failed topics, and moves chunks out of old packs.
async fn settle(
    uploader: &mut Uploader<'_>,
    base: &mut Base,
    described: &mut Described,
) -> Result<(), Error> {
    if !uploader.failures.is_empty()
        && let Err(error) = Box::pin(adopt::failed_topics(base, uploader)).await
    {
        described
            .warnings
            .push(format!("the cuts may have later records of the failed topics: {error}"));
    }
    complete(uploader, base, described)?;
    let evacuated = Box::pin(evacuate::old_packs(uploader, base)).await;
    described.warnings.extend(evacuated.unwrap_or_else(|error| {
        vec![format!("the backup still shares objects with deleted records: {error}")]
    }));
    Ok(())
}

async fn risks(
    uploader: &Uploader<'_>,
    base: &Base,
    cut: &Cut,
    options: &CreateOptions,
) -> BTreeMap<String, String> {
    let mut risks = BTreeMap::new();
    if let Some(id) = &base.damaged {
        let text = format!(
            "objects of backup {id} are missing in {}; remove any expiry rule of the bucket, and \
             find the damaged backups with `ottla backup verify`",
            uploader.store
        );
        risks.insert("missing objects".to_owned(), text);
    }
    let keys = samples::unselected_keys(uploader.cluster, cut.layout(), &options.selection).await;
    let (topics, gaps) = keys.into_parts();
    if let Some(gap) = gaps.first() {
        let text = format!(
            "it is unknown whether topics outside the selection have keys of encrypted fields; \
             exclude those that are not needed ({gap})"
        );
        risks.insert("unknown keys".to_owned(), text);
    }
    for name in topics {
        let text = format!(
            "topic {name} has keys of encrypted fields, which cannot be decrypted without it; add it \
             to the selected topics, or exclude it"
        );
        risks.insert(format!("keys {name}"), text);
    }
    risks
}

/// Gives a topic its data key, and each of its partitions what can be kept of the base.
async fn continue_topic(
    uploader: &mut Uploader<'_>,
    nth: usize,
    base: &mut Base,
    cut: &Cut,
    options: &CreateOptions,
) -> Result<(), Error> {
    uploader.renew().await?;
    let topic = &mut uploader.manifest.contents.topics[nth];
    let name = Str::copy_from(&topic.name);
    let mut before = base.take_reusable(topic, uploader.key.as_ref());
    uploader.progress.doing(format!("asking the key store for the key of topic {name}"));
    match topic_keys::choose(options.key_store.as_ref(), topic, &mut before).await {
        Ok(Some(key)) => _ = uploader.topic_keys.insert(topic.id.clone(), key),
        Ok(None) => before = before.filter(|it| it.data_key.is_none()),
        Err(error) => {
            uploader.failures.insert(name, error.to_string());
            return Ok(());
        }
    }
    let (mut before, mut straddling) = (before.unwrap_or_default(), BTreeMap::new());
    let mut copies = std::mem::take(&mut before.partitions).into_iter();
    for index in 0..topic.partitions.len() {
        let earlier = copies.next();
        let range = cut.range(&name, index);
        if earlier.as_ref().is_some_and(|it| reuse::straddles(it, range.start)) {
            straddling.insert((index, 0), range.start);
        }
        topic.partitions[index] = reuse::reuse(earlier, [&before, topic], range, cut.time_ms);
        if let Some(&seam) = base.seams.get(&(topic.id.clone(), index)) {
            let kept = &topic.partitions[index];
            let chunk = kept.chunks.partition_point(|it| it.end <= seam);
            straddling.insert((index, chunk), seam.max(kept.start));
        }
    }
    uploader.progress.doing(format!("removing deleted records from the copy of topic {name}"));
    for ((index, chunk), start) in straddling {
        uploader.trim((nth, index), chunk, start).await?;
    }
    Ok(())
}

/// Returns what is left to read of these partitions in each phase. `queues` names trimmed topics
/// besides those that the manifest's settings name.
fn cursors(
    uploader: &Uploader<'_>,
    cut: &Cut,
    places: &[(usize, Vec<usize>)],
    queues: &BTreeSet<String>,
) -> BTreeMap<Phase, BTreeMap<Place, Cursor>> {
    let mut cursors = BTreeMap::<_, BTreeMap<_, _>>::new();
    let trimmed = topics::trimmed(&uploader.manifest.contents);
    for (nth, indexes) in places {
        let topic = &uploader.manifest.contents.topics[*nth];
        let name = Str::copy_from(&topic.name);
        if uploader.failures.contains_key(&name) {
            continue;
        }
        let phase = match topic.is_compacted {
            true => Phase::Compacted,
            false if trimmed.contains(&*name) || queues.contains(&*name) => Phase::Trimmed,
            false => Phase::Unheld,
        };
        for &index in indexes {
            let partition = &topic.partitions[index];
            let cursor = Cursor {
                topic: name.clone(),
                topic_id: cut.layout().topics[&name].id,
                index: index as i32,
                offset: partition.end,
                end: cut.range(&name, index).end,
                last_epoch: partition.last_epoch,
            };
            if cursor.offset < cursor.end || cursor.last_epoch.is_some() {
                cursors.entry(phase).or_default().insert((*nth, index), cursor);
            }
        }
    }
    cursors
}

/// Adds the arrival times, sets the offset commits apart, and replaces each topic that has failed
/// with its last copy.
fn complete(
    uploader: &mut Uploader<'_>,
    base: &Base,
    described: &mut Described,
) -> Result<(), Error> {
    let (contents, mut failures) = (&mut uploader.manifest.contents, uploader.failures.clone());
    contents.topics.retain(|topic| !failures.contains_key(&*topic.name));
    for topic in &mut contents.topics {
        let since_ms = base.copied_ms(topic).saturating_sub(reuse::SKEW_MS);
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            let key = (Str::copy_from(&topic.name), index);
            partition.arrivals = described.arrivals.remove(&key).unwrap_or_default();
            partition.arrivals.retain(|span| span.last_ms >= since_ms);
        }
    }
    contents.commits = contents.topics.extract_if(.., |it| it.name == CONSUMER_OFFSETS).next();
    described.warnings.extend(failures.remove(CONSUMER_OFFSETS).map(|reason| {
        format!("a restore with --at will get the group offsets of an earlier backup: {reason}")
    }));
    if contents.topics.is_empty() && !failures.is_empty() {
        return Err(Error::Rejected(Vec::from_iter(failures.into_values()).join("; ")));
    }
    contents.losses = base.losses(&contents.topics);
    contents.omitted.append(&mut describe_losses(&contents.losses));
    for (name, reason) in failures {
        let id = described.cut.layout().topics.get(&name).map(|topic| topic.id.to_string());
        let mut failed = FailedTopic { name: name.to_string(), reason, ..FailedTopic::default() };
        contents.topics.extend(base.carry(&mut failed, id.as_deref(), uploader.key.as_ref()));
        contents.failed.push(failed);
    }
    contents.topics.shared_sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}

fn describe_losses(losses: &Losses) -> Vec<String> {
    let texts = losses.iter().map(|(id, topics)| {
        format!(
            "records of {} that the cluster has lost; backup {id} has them, and stays until you \
             delete it with `ottla backup prune --backup`",
            Vec::from_iter(topics.iter().map(String::as_str)).join(", ")
        )
    });
    texts.collect()
}
