//! Takes the cuts of a continuous backup. It remembers what the location has, so it reads nothing
//! from there, and sends no request unless the cluster has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Cluster, ClusterSnapshot, Partitions};
use env::Instant;
use object_storage::Store;
use system_topics::{CONSUMER_OFFSETS, Names, SHARE_GROUP_STATE};
use wire::offset_spec::LATEST;
use wire::{Str, Uuid};

use super::adopt::CHUNK_BYTES_MIN;
use super::chain::{Chain, Draft};
use super::probe::{is_wanted, offline};
use super::reuse::SKEW_MS;
use super::upload::{Phase, Uploader};
use super::{CreateOptions, cursors, describe, describe_losses, share_groups};
use crate::cut::{Cut, Scope};
use crate::cuts::Increment;
use crate::manifest::{Contents, Group, Partition, Summary, Topic, id_at};
use crate::repository::BACKUPS;
use crate::secrets::Key;
use crate::{Error, Progress, arrivals, brokers, cuts, topic_keys, topics};

/// Jobs are listed this often, and when the settings or the set of groups change.
const JOBS_INTERVAL: Duration = Duration::from_secs(30);
/// Cuts go on without a topic that has been unreadable for this long. It outlasts a failover.
const SKIP_AFTER: Duration = Duration::from_secs(20);
/// So many chunks make a backup due, which bounds the memory of the writer and of a restore.
const CHUNKS_MAX: usize = 1 << 20;
const REST_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Cutter<'a> {
    /// Its manifest has the settings that were last read.
    uploader: Uploader<'a>,
    options: &'a CreateOptions,
    chain: Chain,
    names: Names,
    /// The IDs and partition counts of the topics when the settings were read.
    described: Vec<(Uuid, usize)>,
    /// How many of the next cuts read the settings.
    rereads: u8,
    /// The end offsets just before the last successful cut.
    ends: Partitions<i64>,
    jobs_due: Instant,
    has_store_failed: bool,
    unreadable_since: BTreeMap<Str, Instant>,
    /// For how long the brokers should be free of holds after the last attempt.
    pub(crate) rest: Duration,
}

impl<'a> Cutter<'a> {
    /// On success it takes what `previous` has uploaded.
    pub(crate) async fn open(
        cluster: &'a Cluster,
        store: &'a Store,
        options: &'a CreateOptions,
        progress: &'a Progress,
        base: &Summary,
        previous: &mut Option<Cutter<'a>>,
    ) -> Result<Self, Error> {
        let (env, mut chain) = (cluster.env(), Chain::open(store, base).await?);
        let mut uploader = Uploader::new(cluster, store, None, progress);
        if let Some(previous) = previous.take() {
            let secrets = chain.state.rest.secrets.as_ref();
            uploader.key =
                previous.uploader.key.filter(|key| secrets.is_some_and(|it| key.is_of(it)));
            chain.follow(previous.chain);
        }
        if let Some(passphrase) = &options.passphrase
            && uploader.key.is_none()
        {
            let secrets = chain.state.rest.secrets.as_ref();
            uploader.key = Some(Key::continuing(env, passphrase, secrets).await?);
        }
        Ok(Cutter {
            uploader,
            options,
            chain,
            names: Names::default(),
            described: Vec::new(),
            rereads: 1,
            ends: Partitions::new(),
            jobs_due: env.now(),
            has_store_failed: false,
            unreadable_since: BTreeMap::new(),
            rest: Duration::ZERO,
        })
    }

    pub(crate) fn base(&self) -> &str {
        &self.chain.base.id
    }

    /// Backups report and retry the topics that cuts have skipped.
    pub(crate) fn needs_backup(&self) -> bool {
        self.chain.chunks() > CHUNKS_MAX
            || self.chain.state.rest.failed.len() > self.chain.base.failed_topics
    }

    /// Settings are read twice, because the broker that responds first may not have the change yet.
    pub(crate) fn note_metadata_change(&mut self) {
        self.rereads = 2;
    }

    /// Stores all that has changed before this call, and returns whether anything had.
    pub(crate) async fn cut(&mut self) -> Result<bool, Error> {
        let began = self.uploader.cluster.env().now();
        let result = Box::pin(self.try_cut()).await;
        if matches!(result, Ok(_) | Err(Error::Store(_))) {
            self.unreadable_since.clear();
        } else if let Err(error) = Box::pin(self.skip_unreadable(began)).await {
            tracing::debug!("cannot find the topics that are offline: {error}");
        }
        result
    }

    /// Called after an attempt that began at `began` has failed.
    async fn skip_unreadable(&mut self, began: Instant) -> Result<(), Error> {
        let (cluster, known) = (self.uploader.cluster, self.chain.failures());
        let before = std::mem::take(&mut self.unreadable_since);
        let errors = offline(cluster, self.options, &self.uploader.failures).await?;
        // No cut succeeds without the coordinators, and the other topics may return with them.
        if errors.contains_key(CONSUMER_OFFSETS) {
            self.chain.skipped.clear();
            return Ok(());
        }
        let now = cluster.env().now();
        let unread = self.uploader.failures.iter().map(|it| (it.0.clone(), it.1.clone(), began));
        for (name, reason, since) in
            unread.chain(errors.into_iter().map(|it| (it.0, it.1.to_string(), now)))
        {
            if known.contains_key(&name) || *name == *CONSUMER_OFFSETS {
                continue;
            }
            let since = before.get(&name).copied().unwrap_or(since);
            if now - since >= SKIP_AFTER {
                tracing::warn!("the continuous backup goes on without topic {name}: {reason}");
                self.chain.skipped.insert(name, reason);
                self.rereads = self.rereads.max(1);
            } else {
                self.unreadable_since.insert(name, since);
            }
        }
        Ok(())
    }

    async fn try_cut(&mut self) -> Result<bool, Error> {
        self.rest = Duration::ZERO;
        // Brokers must not be held again and again for a store that is away.
        if self.has_store_failed {
            self.check_base().await?;
            self.has_store_failed = false;
        }
        self.uploader.failures = self.chain.failures();
        let cluster = self.uploader.cluster;
        let layout = cluster.snapshot(None).await?;
        let watched = layout.partitions(&|name| {
            name == SHARE_GROUP_STATE || is_wanted(name, self.options, &self.uploader.failures)
        });
        if let Some((name, index)) = watched.iter().find(|it| layout.leader(&it.0, it.1).is_none())
        {
            return Err(Error::Interrupted(format!("{name}-{index} has no leader")));
        }
        let ends = brokers::offsets(cluster, watched, LATEST).await?;
        if self.rereads == 0 && ends == self.ends && shape(&layout) == self.described {
            return Ok(false);
        }
        let shares = self.share_groups(&ends).await?;
        let result = Box::pin(self.attempt(shares)).await;
        self.uploader.hold.release().await;
        self.has_store_failed = matches!(result, Err(Error::Store(_)));
        if result.is_ok() {
            (self.ends, self.rereads) = (ends, self.rereads.saturating_sub(1));
        }
        result
    }

    /// A cut is useless if a prune has deleted its base.
    async fn check_base(&mut self) -> Result<(), Error> {
        let key = format!("{BACKUPS}/{}", self.base());
        self.uploader.store.size(&key).await?;
        Ok(())
    }

    async fn share_groups(&mut self, ends: &Partitions<i64>) -> Result<Vec<Group>, Error> {
        let has_changed = (ends.iter())
            .any(|(key, end)| *key.0 == *SHARE_GROUP_STATE && self.ends.get(key) != Some(end));
        if has_changed || self.rereads > 0 {
            return share_groups::read(self.uploader.cluster).await;
        }
        Ok(self.chain.state.groups.values().filter(|it| it.is_share_group).cloned().collect())
    }

    async fn attempt(&mut self, mut shares: Vec<Group>) -> Result<bool, Error> {
        let (cluster, options) = (self.uploader.cluster, self.options);
        if self.rereads > 0 {
            self.names = topics::names(cluster).await?;
        }
        let (env, failures) = (cluster.env(), self.chain.failures());
        let has_topic = |name: &str| is_wanted(name, options, &failures);
        let scope = Scope { has_topic: &has_topic, has_groups: true, names: &self.names };
        let began = env.now();
        let cut = self.uploader.hold.cut(scope).await;
        // Up to `REST_MAX`, commits are held for a tenth of the time at most, and compaction for half.
        self.rest = ((env.now() - began) * 9).min(REST_MAX);
        let mut cut = cut?;
        cut.groups.append(&mut shares);
        cut.groups.retain(|group| !group.offsets.is_empty());
        // The last cut may be by another broker's clock.
        cut.time_ms = cut.time_ms.max(self.chain.state.summary.time_ms + 1);
        let draft = self.draft(&cut).await?;
        if !draft.is_needed {
            return Ok(false);
        }
        self.uploader.begin_cut(cuts::series(&self.chain.base), cut.time_ms);
        let copied = Box::pin(self.copy_held(&cut)).await;
        self.rest = self.rest.max((env.now() - began).min(REST_MAX));
        copied?;
        self.uploader.hold.release().await;
        // The next backup may keep the packs of the other topics, and a mixed one would be repacked.
        if self.chain.state.summary.new_bytes >= CHUNK_BYTES_MIN {
            self.uploader.upload_all().await?;
        }
        self.copy(&cut, Phase::Unheld).await?;
        let increment = draft.finish(&mut self.uploader.manifest.contents.topics);
        Box::pin(self.commit(increment, cut)).await?;
        Ok(true)
    }

    async fn draft(&mut self, cut: &Cut) -> Result<Draft, Error> {
        let (mut rekeyed, mut rest, current) = (BTreeSet::new(), None, shape(&cut.layout));
        if self.rereads > 0 || current != self.described || self.uploader.samples.are_behind(cut) {
            (self.rereads, self.described) = (self.rereads.max(1), current);
            Box::pin(describe::settings(&mut self.uploader, self.options, cut, &self.names))
                .await?;
            rekeyed = Box::pin(self.choose_keys()).await;
            self.check_failures()?;
            rest = self.changed_rest();
        }
        let topics = &mut self.uploader.manifest.contents.topics;
        let mut draft = self.chain.compare(topics, &rekeyed, cut);
        draft.is_needed |= rest.is_some();
        draft.increment.rest = rest;
        self.chain.record_skipped(&mut draft);
        Ok(draft)
    }

    /// A new failure fails the cut: the last cut of a cluster that is going down must not be torn.
    fn check_failures(&self) -> Result<(), Error> {
        let known = self.chain.failures();
        match self.uploader.failures.iter().find(|it| !known.contains_key(it.0)) {
            Some((_, reason)) => Err(Error::Interrupted(reason.clone())),
            None => Ok(()),
        }
    }

    /// Returns the topics whose stored chunks have other keys than new ones get.
    async fn choose_keys(&mut self) -> BTreeSet<String> {
        let (uploader, state) = (&mut self.uploader, &self.chain.state);
        let mut rekeyed = BTreeSet::new();
        let both = uploader.key.as_ref().zip(state.rest.secrets.as_ref());
        if both.is_none_or(|(key, secrets)| !key.is_of(secrets)) {
            let secret = state.topics.values().filter(|it| it.is_secret);
            rekeyed.extend(secret.map(|it| it.name.clone()));
        }
        uploader.topic_keys.clear();
        for topic in &mut uploader.manifest.contents.topics {
            let mut before =
                state.topics.get(&topic.name).filter(|it| it.id == topic.id).map(Topic::header);
            match topic_keys::choose(self.options.key_store.as_ref(), topic, &mut before).await {
                Ok(Some(key)) => _ = uploader.topic_keys.insert(topic.id.clone(), key),
                Ok(None) => before = before.filter(|it| it.data_key.is_none()),
                Err(error) => {
                    uploader.failures.insert(Str::copy_from(&topic.name), error.to_string());
                }
            }
            if before.is_none_or(|it| it.is_secret != topic.is_secret) {
                rekeyed.insert(topic.name.clone());
            }
        }
        rekeyed
    }

    fn changed_rest(&self) -> Option<Contents> {
        let (read, stored) = (&self.uploader.manifest.contents, &self.chain.state.rest);
        // Each encryption has another nonce.
        let plain = |it: &Contents| self.uploader.key.as_ref()?.credentials(it.secrets.as_ref()?);
        let is_same = read.secrets.is_some() && plain(read) == plain(stored);
        let rest = Contents {
            user_ids: read.user_ids.clone(),
            configs: read.configs.clone(),
            acls: read.acls.clone(),
            quotas: read.quotas.clone(),
            addresses: read.addresses.clone(),
            secrets: if is_same { stored.secrets.clone() } else { read.secrets.clone() },
            omitted: [read.omitted.clone(), describe_losses(&stored.losses)].concat(),
            ..stored.clone()
        };
        (rest != *stored).then_some(rest)
    }

    async fn copy(&mut self, cut: &Cut, phase: Phase) -> Result<(), Error> {
        let left = cursors(&self.uploader, cut).remove(&phase).unwrap_or_default();
        Box::pin(self.uploader.copy(left, phase)).await?;
        self.check_failures()
    }

    /// A compacted partition is read anew only if some of its new records are gone, and tombstones
    /// or markers can have been among them.
    async fn copy_held(&mut self, cut: &Cut) -> Result<(), Error> {
        self.copy(cut, Phase::Compacted).await?;
        let mut is_complete = true;
        for (nth, index) in std::mem::take(&mut self.uploader.thinned) {
            let topic = &mut self.uploader.manifest.contents.topics[nth];
            let stored = self.chain.state.topics.get(&topic.name);
            let read_ms = stored.and_then(|it| it.partitions.get(index)).map_or(0, |it| it.time_ms);
            let partition = &mut topic.partitions[index];
            if partition.full_ms == 0
                && cut.time_ms - read_ms + SKEW_MS >= topic.delete_retention_ms
            {
                (*partition, is_complete) = (Partition::empty(partition.start, cut.time_ms), false);
            }
        }
        if !is_complete {
            self.copy(cut, Phase::Compacted).await?;
        }
        self.copy(cut, Phase::Trimmed).await
    }

    async fn commit(&mut self, mut increment: Increment, mut cut: Cut) -> Result<(), Error> {
        let (cluster, state) = (self.uploader.cluster, &self.chain.state);
        let changed = increment.topics.iter().filter(|it| !it.partitions.is_empty());
        let changed = BTreeSet::from_iter(changed.map(|it| it.topic.name.clone()));
        cut.layout.topics.retain(|name, _| changed.contains(name.as_str()));
        // The margin is for the brokers' clocks.
        let since_ms = state.summary.time_ms - 1_000;
        let mut spans = arrivals::read_since(cluster, &cut.layout, since_ms).await;
        for change in &mut increment.topics {
            let name = Str::copy_from(&change.topic.name);
            for (index, partition) in &mut change.partitions {
                let key = (name.clone(), *index as i32);
                partition.arrivals = spans.remove(&key).unwrap_or_default();
            }
        }
        let is_due = self.rereads > 0
            || cluster.env().now() >= self.jobs_due
            || increment.groups.iter().any(|it| !state.groups.contains_key(&it.id));
        if is_due {
            let (units, outputs) = describe::jobs(cluster, &state.rest).await;
            if units != state.rest.units || outputs != state.rest.source_outputs {
                let rest = increment.rest.get_or_insert_with(|| state.rest.clone());
                (rest.units, rest.source_outputs) = (units, outputs);
            }
            self.jobs_due = cluster.env().now() + JOBS_INTERVAL;
        }
        let read = &self.uploader.manifest.summary;
        increment.summary = Summary {
            id: id_at(cut.time_ms),
            time_ms: cut.time_ms,
            brokers: cut.layout.brokers.len(),
            new_bytes: read.new_bytes,
            lacks_secrets: read.lacks_secrets,
            ..self.chain.base.clone()
        };
        self.uploader.upload_all().await?;
        self.check_base().await?;
        self.chain.append(self.uploader.store, increment).await
    }
}

fn shape(layout: &ClusterSnapshot) -> Vec<(Uuid, usize)> {
    layout.topics.values().map(|it| (it.id, it.partitions.len())).collect()
}
