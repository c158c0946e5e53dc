//! Takes the cuts of a continuous backup. It remembers what the location has, so it reads nothing
//! from there, and sends no request unless the cluster has changed.
//!
//! **Invariant.** Whatever differs between the cluster's cut and the last stored one is in `pending`.
//! Only that is described, compared and read, so a cut costs by what has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Cluster, TOPIC_RESOURCE};
use env::Instant;
use system_topics::{CONSUMER_OFFSETS, SHARE_GROUP_STATE};
use wire::Str;

use super::adopt::CHUNK_BYTES_MIN;
use super::chain::{Candidates, Chain, Draft};
use super::probe::{is_wanted, offline};
use super::reuse::SKEW_MS;
use super::settings::Settings;
use super::share_groups::ShareGroups;
use super::upload::{Phase, Uploader};
use super::{CreateOptions, Failures, cursors, describe, describe_losses};
use crate::cut::{Changes, Cut};
use crate::cuts::Increment;
use crate::manifest::{Contents, Partition, Summary, Topic, id_at};
use crate::repository::BACKUPS;
use crate::secrets::Key;
use crate::topics::NameSettings;
use crate::{Error, Progress, Schedule, arrivals, brokers, cuts, topic_keys, topics};

/// Jobs are listed this often, and when the settings or the set of groups change.
const JOBS_INTERVAL: Duration = Duration::from_secs(30);
/// Cuts go on without a topic that has been unreadable for this long. It outlasts a failover.
const SKIP_AFTER: Duration = Duration::from_secs(20);
/// So many chunks make a backup due, which bounds the memory of the writer and of a restore.
const CHUNKS_MAX: usize = 1 << 20;
const REST_MAX: Duration = Duration::from_secs(10);
/// After a longer pause a cut has so much to copy that its first page faults do not matter.
const KEEP_BUFFERS_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Cutter<'a> {
    uploader: Uploader<'a>,
    options: &'a CreateOptions,
    chain: Chain,
    cut: Cut,
    pending: Changes,
    /// Whether `pending` has something that no attempt has found to be unimportant.
    is_due: bool,
    settings: Settings,
    shares: ShareGroups,
    names: NameSettings,
    are_names_due: bool,
    /// The topics of the queues that are trimmed.
    queues: BTreeSet<String>,
    jobs_due: Instant,
    has_store_failed: bool,
    unreadable_since: BTreeMap<Str, Instant>,
    /// For how long the brokers should be free of holds after the last attempt.
    pub(crate) rest: Duration,
}

impl<'a> Cutter<'a> {
    /// Takes what `previous` has uploaded, its feeds and its buffers. Returns `None` if the base is
    /// encrypted otherwise than the schedule's backups, so that no cut may depend on it.
    pub(crate) async fn open(
        cluster: &'a Cluster,
        schedule: &'a Schedule,
        progress: &'a Progress,
        base: &Summary,
        previous: &mut Option<Cutter<'a>>,
    ) -> Result<Option<Self>, Error> {
        let (store, options) = (&schedule.store, &schedule.options.create);
        let env = cluster.env();
        let manifest = cuts::read_base(store, &base.id, None).await?;
        let secrets = manifest.contents.secrets.as_ref();
        let mut uploader = Uploader::new(cluster, store, None, progress);
        let known = previous.as_ref().and_then(|it| it.uploader.key.as_ref());
        uploader.key = known.filter(|key| secrets.is_some_and(|it| key.is_of(it))).cloned();
        if let Some(passphrase) = &options.passphrase
            && uploader.key.is_none()
        {
            uploader.key = Some(Key::continuing(env, passphrase, secrets).await?);
        }
        let chain = Chain::open(store, manifest, uploader.key.as_ref()).await?;
        let Some(mut chain) = chain else { return Ok(None) };
        let mut cut = Cut::new(cluster, Some(schedule.options.node_id));
        if let Some(previous) = previous.take() {
            cut = previous.cut;
            uploader.packs.buffers = previous.uploader.packs.buffers;
            chain.follow(previous.chain);
        }
        // The first cut compares everything with the new base.
        let mut pending = Changes::default();
        pending.metadata.is_unlisted = true;
        Ok(Some(Cutter {
            uploader,
            options,
            chain,
            cut,
            pending,
            is_due: true,
            settings: Settings::default(),
            shares: ShareGroups::default(),
            names: NameSettings::new(),
            are_names_due: true,
            queues: BTreeSet::new(),
            jobs_due: env.now(),
            has_store_failed: false,
            unreadable_since: BTreeMap::new(),
            rest: Duration::ZERO,
        }))
    }

    pub(crate) fn base(&self) -> &str {
        &self.chain.base.id
    }

    /// Backups report and retry the topics that cuts have skipped, and copy the Iceberg tables.
    pub(crate) fn needs_backup(&self) -> bool {
        let state = &self.chain.state;
        self.chain.chunks > CHUNKS_MAX
            || state.warehouse.as_ref().is_some_and(|it| it.is_outdated(&|it| state.topics.get(it)))
            || self.chain.state.rest.failed.len() > self.chain.base.failed_topics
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

    /// Keeps only the buffers that the last cut has needed, and none through a long `pause`.
    pub(crate) fn release_buffers(&mut self, pause: Duration) {
        let packs = &mut self.uploader.packs;
        // A cut that has failed leaves some.
        packs.discard();
        if pause > KEEP_BUFFERS_MAX {
            packs.buffers.release_all();
        } else {
            packs.buffers.release_unused();
        }
    }

    /// Called after an attempt that began at `began` has failed.
    async fn skip_unreadable(&mut self, began: Instant) -> Result<(), Error> {
        let (cluster, known) = (self.uploader.cluster, self.chain.failures());
        let before = std::mem::take(&mut self.unreadable_since);
        let mut doubtful = self.cut.doubtful_topics();
        doubtful.insert(Str::from_static(CONSUMER_OFFSETS));
        let layout = brokers::layout_of(cluster, doubtful).await?;
        let errors = offline(cluster, &layout, self.options, &self.uploader.failures).await?;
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
                self.pending.metadata.topics.insert(name.clone());
                self.chain.skipped.insert(name, reason);
                self.is_due = true;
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
        let options = self.options;
        let failures = self.chain.failures();
        let is_watched =
            |name: &str| name == SHARE_GROUP_STATE || is_wanted(name, options, &failures);
        Box::pin(self.cut.catch_up(&is_watched)).await?;
        self.note_changes();
        self.is_due |= self.settings.read_holdings(options);
        self.cut.check_topics(&is_watched)?;
        if !self.is_due && !self.shares.is_behind(&self.cut) {
            return Ok(false);
        }
        self.is_due = true;
        // They come before the cut for the same reason as the offsets of other groups.
        let cluster = self.uploader.cluster;
        Box::pin(self.shares.refresh(cluster, &self.cut, &mut self.pending.groups)).await?;
        let result = Box::pin(self.attempt()).await;
        self.uploader.hold.release().await;
        self.uploader.manifest.contents.topics.clear();
        self.has_store_failed = matches!(result, Err(Error::Store(_)));
        self.is_due = result.is_err();
        result
    }

    /// Moves what the feeds have reported to `pending`.
    fn note_changes(&mut self) {
        let changes = self.cut.take_changes();
        self.shares.note(&changes, &self.cut);
        self.are_names_due |= changes.has_metadata();
        self.is_due |= changes.has_metadata() || !changes.groups.is_empty();
        self.pending.add_metadata(changes.metadata);
        self.pending.groups.extend(changes.groups);
        for (name, indexes) in changes.partitions {
            // A skipped topic can return before a cut has gone without it.
            if is_wanted(&name, self.options, &Failures::new()) {
                self.is_due |= !self.uploader.failures.contains_key(&name);
                self.pending.partitions.entry(name).or_default().extend(indexes);
            }
        }
    }

    /// A cut is useless if a prune has deleted its base.
    async fn check_base(&mut self) -> Result<(), Error> {
        let key = format!("{BACKUPS}/{}", self.base());
        self.uploader.store.size(&key).await?;
        Ok(())
    }

    async fn attempt(&mut self) -> Result<bool, Error> {
        let (cluster, options) = (self.uploader.cluster, self.options);
        if self.are_names_due {
            let names = topics::name_settings(cluster).await?;
            // The names decide which topics hold secrets.
            self.pending.metadata.is_unlisted |= names != self.names;
            self.names = names;
            self.are_names_due = false;
        }
        let (env, failures) = (cluster.env(), self.chain.failures());
        let has_topic = |name: &str| is_wanted(name, options, &failures);
        let names = topics::names_in(&self.names);
        let began = env.now();
        let taken = self.uploader.hold.cut(&mut self.cut, &has_topic, &names).await;
        // Up to `REST_MAX`, commits are held for a tenth of the time at most, and compaction for half.
        self.rest = ((env.now() - began) * 9).min(REST_MAX);
        taken?;
        self.note_changes();
        // The last cut may be by another broker's clock.
        self.cut.time_ms = self.cut.time_ms.max(self.chain.state.summary.time_ms + 1);
        let draft = Box::pin(self.draft()).await?;
        if !draft.is_needed {
            self.postpone(&draft);
            return Ok(false);
        }
        self.uploader.begin_cut(cuts::series(&self.chain.base), self.cut.time_ms);
        let copied = Box::pin(self.copy_held(&draft)).await;
        self.rest = self.rest.max((env.now() - began).min(REST_MAX));
        copied?;
        self.uploader.hold.release().await;
        // The next backup may keep the packs of the other topics, and a mixed one would be repacked.
        if self.chain.state.summary.new_bytes >= CHUNK_BYTES_MIN {
            self.uploader.upload_all().await?;
        }
        self.copy(&draft, Phase::Unheld).await?;
        let increment = draft.finish(&mut self.uploader.manifest.contents.topics);
        Box::pin(self.commit(increment)).await?;
        self.pending = Changes::default();
        self.settings.is_changed = false;
        Ok(true)
    }

    /// Keeps only what a draft has that is not worth a cut of its own.
    fn postpone(&mut self, draft: &Draft) {
        self.pending = Changes::default();
        self.settings.is_changed = false;
        self.pending.groups.extend(draft.increment.groups.iter().map(|it| Str::copy_from(&it.id)));
        for (nth, indexes) in &draft.changed {
            let topic = &self.uploader.manifest.contents.topics[*nth];
            let name = Str::copy_from(&topic.name);
            let stored = self.chain.state.topics.get(&topic.name);
            let is_stored = stored.is_some_and(|it| {
                it.header() == topic.header() && it.partitions.len() == topic.partitions.len()
            });
            self.pending.metadata.topics.extend((!is_stored).then(|| name.clone()));
            self.pending.partitions.insert(name, indexes.iter().copied().collect());
        }
    }

    /// Gives the uploader the topics that may have changed, and compares them with the stored ones.
    async fn draft(&mut self) -> Result<Draft, Error> {
        let changes = &self.pending.metadata;
        let has_new_defaults =
            Box::pin(self.settings.read_cluster(&self.uploader, &self.cut, changes)).await?;
        self.pending.metadata.is_unlisted |= has_new_defaults;
        let described = self.topics_to_describe();
        let names = topics::names_in(&self.names);
        let reading = self.settings.read_topics(
            &mut self.uploader,
            self.options,
            &self.cut,
            &names,
            &described,
        );
        let mut topics = Box::pin(reading).await?;
        let rekeyed = Box::pin(self.choose_keys(&described, &mut topics)).await;
        self.check_failures()?;
        for name in self.pending.partitions.keys().filter(|name| !described.contains(*name)) {
            // A topic that is not stored is one that the backup omits.
            let stored = self.chain.state.topics.get(name.as_str());
            let stored = stored.filter(|_| !self.uploader.failures.contains_key(name));
            topics.extend(stored.map(|stored| Topic {
                partitions: vec![Partition::default(); stored.partitions.len()],
                ..stored.header()
            }));
        }
        let partitions = &self.pending.partitions;
        let candidates = Candidates { described: &described, partitions, rekeyed: &rekeyed };
        let mut draft = self.chain.compare(&mut topics, &candidates, &self.cut);
        self.uploader.manifest.contents.topics = topics;
        self.compare_groups(&mut draft);
        if self.settings.is_changed {
            draft.increment.rest = self.changed_rest()?;
            draft.is_needed |= draft.increment.rest.is_some();
        }
        self.chain.record_skipped(&mut draft);
        Ok(draft)
    }

    fn topics_to_describe(&mut self) -> BTreeSet<Str> {
        let (layout, changes) = (self.cut.layout(), &mut self.pending.metadata);
        // A sample can show that a topic holds secrets, which must outlast an attempt that fails.
        let is_unsampled = |name: &&Str| {
            let end = self.cut.range(name, 0).end;
            layout.topics.get(*name).is_some_and(|it| self.uploader.samples.is_behind(it.id, end))
        };
        changes.topics.extend(self.pending.partitions.keys().filter(is_unsampled).cloned());
        let mut names = changes.topics.clone();
        if changes.is_unlisted {
            names.extend(layout.topics.keys().cloned());
            names.extend(self.chain.state.topics.keys().map(|name| Str::copy_from(name)));
        }
        let configs = changes.configs.iter().filter(|it| it.kind == TOPIC_RESOURCE);
        names.extend(configs.map(|it| it.name.clone()));
        names
    }

    fn compare_groups(&mut self, draft: &mut Draft) {
        let ids = &mut self.pending.groups;
        if self.pending.metadata.is_unlisted {
            ids.extend(self.cut.group_ids());
            ids.extend(self.chain.state.groups.keys().map(|id| Str::copy_from(id)));
        }
        for id in &*ids {
            let group = self.cut.group(id).or_else(|| self.shares.get(id).cloned());
            self.chain.compare_group(id, group, draft);
        }
    }

    /// A new failure fails the cut: the last cut of a cluster that is going down must not be torn.
    fn check_failures(&self) -> Result<(), Error> {
        let known = self.chain.failures();
        match self.uploader.failures.iter().find(|it| !known.contains_key(it.0)) {
            Some((_, reason)) => Err(Error::Interrupted(reason.clone())),
            None => Ok(()),
        }
    }

    /// Chooses the keys of `topics`, which are what is left of the `described` ones. Returns the topics
    /// whose stored chunks have other keys than new ones get.
    async fn choose_keys(
        &mut self,
        described: &BTreeSet<Str>,
        topics: &mut [Topic],
    ) -> BTreeSet<String> {
        let (uploader, state) = (&mut self.uploader, &self.chain.state);
        let mut rekeyed = BTreeSet::new();
        for name in described {
            let Some(stored) = state.topics.get(name.as_str()) else { continue };
            uploader.topic_keys.remove(&stored.id);
        }
        for topic in topics {
            uploader.topic_keys.remove(&topic.id);
            let mut before =
                state.topics.get(&topic.name).filter(|it| it.id == topic.id).map(Topic::header);
            match topic_keys::choose(self.options.key_store.as_ref(), topic, &mut before).await {
                Ok(Some(key)) => _ = uploader.topic_keys.insert(topic.id.clone(), key),
                Ok(None) => before = before.filter(|it| it.data_key.is_none()),
                Err(error) => {
                    uploader.failures.insert(Str::copy_from(&topic.name), error.to_string());
                }
            }
            if before.is_none() {
                rekeyed.insert(topic.name.clone());
            }
        }
        rekeyed
    }

    /// Returns everything besides logs and groups, unless it is stored like this.
    fn changed_rest(&mut self) -> Result<Option<Contents>, Error> {
        let (read, lacks_secrets) =
            self.settings.contents(&self.uploader, self.options, &self.cut)?;
        self.uploader.manifest.summary.lacks_secrets = lacks_secrets;
        self.queues = topics::trimmed(&read).into_iter().map(str::to_owned).collect();
        let stored = &self.chain.state.rest;
        // Each encryption has another nonce.
        let plain = |it: &Contents| self.uploader.key.as_ref()?.credentials(it.secrets.as_ref()?);
        let is_same = read.secrets.is_some() && plain(&read) == plain(stored);
        let inheritance = match (&read.inheritance, &stored.inheritance, &self.uploader.key) {
            (Some(new), Some(old), Some(key)) if new.is_sealed_like(old, key) => Some(old.clone()),
            _ => read.inheritance,
        };
        let rest = Contents {
            inheritance,
            has_authorizer: read.has_authorizer,
            user_ids: read.user_ids,
            disabled_users: read.disabled_users,
            configs: read.configs,
            acls: read.acls,
            quotas: read.quotas,
            addresses: read.addresses,
            secrets: if is_same { stored.secrets.clone() } else { read.secrets },
            omitted: [read.omitted, describe_losses(&stored.losses)].concat(),
            ..stored.clone()
        };
        Ok((rest != *stored).then_some(rest))
    }

    async fn copy(&mut self, draft: &Draft, phase: Phase) -> Result<(), Error> {
        let mut left = cursors(&self.uploader, &self.cut, &draft.changed, &self.queues);
        let left = left.remove(&phase).unwrap_or_default();
        Box::pin(self.uploader.copy(left, phase, Some(self.cut.layout()))).await?;
        self.check_failures()
    }

    /// A compacted partition is read anew only if some of its new records are gone, and tombstones
    /// or markers can have been among them.
    async fn copy_held(&mut self, draft: &Draft) -> Result<(), Error> {
        let time_ms = self.cut.time_ms;
        self.copy(draft, Phase::Compacted).await?;
        let mut is_complete = true;
        for (nth, index) in std::mem::take(&mut self.uploader.thinned) {
            let topic = &mut self.uploader.manifest.contents.topics[nth];
            let stored = self.chain.state.topics.get(&topic.name);
            let read_ms = stored.and_then(|it| it.partitions.get(index)).map_or(0, |it| it.time_ms);
            let partition = &mut topic.partitions[index];
            if partition.full_ms == 0 && time_ms - read_ms + SKEW_MS >= topic.delete_retention_ms {
                (*partition, is_complete) = (Partition::empty(partition.start, time_ms), false);
            }
        }
        if !is_complete {
            self.copy(draft, Phase::Compacted).await?;
        }
        self.copy(draft, Phase::Trimmed).await
    }

    async fn commit(&mut self, mut increment: Increment) -> Result<(), Error> {
        let (cluster, state, cut) = (self.uploader.cluster, &self.chain.state, &self.cut);
        let mut changed = Vec::new();
        for change in &increment.topics {
            let name = Str::copy_from(&change.topic.name);
            changed
                .extend(change.partitions.iter().map(|(index, _)| (name.clone(), *index as i32)));
        }
        // The margin is for the brokers' clocks.
        let since_ms = state.summary.time_ms - 1_000;
        let mut spans = arrivals::read_since(cluster, cut.layout(), changed, since_ms).await;
        for change in &mut increment.topics {
            let name = Str::copy_from(&change.topic.name);
            for (index, partition) in &mut change.partitions {
                let key = (name.clone(), *index as i32);
                partition.arrivals = spans.remove(&key).unwrap_or_default();
            }
        }
        let is_due = self.pending.has_metadata()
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
            brokers: cut.layout().brokers.len(),
            new_bytes: read.new_bytes,
            lacks_secrets: read.lacks_secrets,
            ..self.chain.base.clone()
        };
        self.uploader.upload_all().await?;
        self.check_base().await?;
        let key = self.uploader.key.as_ref();
        self.chain.append(cluster.env(), self.uploader.store, key, increment).await
    }
}
