//! Restores a backup into a running cluster: first a plan, which changes nothing, then its execution.
//!
//! Every step can be repeated, and the topics themselves say how far a restore is. So the same
//! command resumes one that was interrupted.

mod choose;
mod execute;
mod target;
mod time;

use std::collections::{BTreeMap, BTreeSet};

use client_core::{BoxFuture, Cluster};
use encryption::KeyStore;
use object_storage::Store;
use wire::Str;
use wire::extensions::ExportCredentialsResponse;

pub use self::target::TargetState;
use crate::brokers::{self, retrying};
use crate::gate::Settings;
use crate::manifest::{Group, Manifest, Summary, Topic, format_time};
use crate::secrets::{Key, Passphrase};
use crate::topic_keys::{self, TopicKeys};
use crate::{Error, metadata};

#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The ID of a backup. By default it is the newest that fits the other options.
    pub backup: Option<String>,
    /// Leaves out records after this time, in milliseconds since 1970.
    pub at_ms: Option<i64>,
    /// Accepts an `at_ms` at which a transaction may be restored in only some partitions.
    pub allow_torn_transactions: bool,
    /// Topics of the backup with their new names. If empty, everything is restored.
    pub topics: Vec<(String, String)>,
    pub excluded: Vec<String>,
    pub replication_factor: Option<i16>,
    /// Topic settings that replace those of the backup.
    pub settings: Vec<(String, String)>,
    pub passphrase: Option<Passphrase>,
    /// Leaves out what is encrypted, instead of asking for the passphrase.
    pub without_secrets: bool,
    /// Needed if a topic was encrypted at rest.
    pub key_store: Option<KeyStore>,
}

/// What a restore will do.
pub struct Plan {
    pub backup: Summary,
    pub topics: Vec<TopicPlan>,
    /// What the user should know before the restore.
    pub warnings: Vec<String>,
    cluster: Cluster,
    store: Store,
    manifest: Manifest,
    /// Whether settings, ACLs, quotas and users are restored too.
    is_whole: bool,
    groups: Vec<Group>,
    key: Option<Key>,
    topic_keys: TopicKeys,
    credentials: ExportCredentialsResponse,
    /// The commit markers that become abort markers, by producer ID and epoch.
    aborted: BTreeSet<(i64, i16)>,
}

#[derive(Clone, Debug)]
pub struct TopicPlan {
    /// Its name in the backup.
    pub source: String,
    pub name: Str,
    pub replication_factor: i16,
    pub bytes: u64,
    pub state: TargetState,
    /// The end offset of each partition.
    pub ends: Vec<i64>,
    /// Its place in the manifest.
    nth: usize,
    settings: Settings,
    mark: u32,
}

impl Plan {
    /// Chooses a backup, and compares it with the cluster.
    pub fn new<'a>(
        cluster: &'a Cluster,
        store: &'a Store,
        options: &'a RestoreOptions,
    ) -> BoxFuture<'a, Result<Plan, Error>> {
        Box::pin(async move {
            let env = cluster.env();
            let layout = retrying(env, &|| Box::pin(brokers::snapshot(cluster, Some(&[])))).await?;
            let (manifest, earlier) = choose::backup(store, &layout.cluster_id, options).await?;
            let mut plan = Plan {
                backup: manifest.summary.clone(),
                topics: Vec::new(),
                warnings: Vec::new(),
                cluster: cluster.clone(),
                store: store.clone(),
                manifest,
                is_whole: options.topics.is_empty(),
                groups: Vec::new(),
                key: None,
                topic_keys: TopicKeys::new(),
                credentials: ExportCredentialsResponse::default(),
                aborted: BTreeSet::new(),
            };
            plan.select(options, layout.brokers.len())?;
            plan.unlock(options).await?;
            if let Some(at_ms) = options.at_ms.filter(|at_ms| *at_ms < plan.backup.time_ms) {
                plan.cut_at(at_ms, options.allow_torn_transactions).await?;
            }
            plan.select_groups(earlier.as_ref());
            plan.check_amqp_is_off().await?;
            plan.drop_tiering(layout.brokers.keys().next().copied()).await?;
            plan.warn(options, earlier.as_ref(), layout.brokers.len());
            let states = retrying(env, &|| Box::pin(plan.inspect())).await?;
            plan.topics.iter_mut().zip(states).for_each(|(topic, state)| topic.state = state);
            Ok(plan)
        })
    }

    /// How many groups, users, ACLs and quotas are restored.
    pub fn counts(&self) -> [usize; 4] {
        let users: BTreeSet<_> = self.credentials.credentials.iter().map(|it| &it.user).collect();
        let contents = &self.manifest.contents;
        let if_whole = |count| if self.is_whole { count } else { 0 };
        [
            self.groups.len(),
            if_whole(users.len()),
            if_whole(contents.acls.len()),
            if_whole(contents.quotas.len()),
        ]
    }

    /// A running AMQP server would serve its queues before their offsets are restored.
    async fn check_amqp_is_off(&self) -> Result<(), Error> {
        let transit = Str::from_static(system_topics::AMQP_TRANSIT);
        if self.topics.iter().all(|topic| topic.name != transit) {
            return Ok(());
        }
        match client_core::Admin::new(&self.cluster).describe_share_group(&transit).await {
            Ok(group) if !group.members.is_empty() => Err(Error::Rejected(
                "cannot restore AMQP queues while the cluster's AMQP server runs: start the nodes \
                 without amqp.listeners, restore, and then enable it again"
                    .to_owned(),
            )),
            Ok(_)
            | Err(client_core::Error::Refused { code: wire::ErrorCode::GroupIdNotFound, .. }) => {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn source(&self, topic: &TopicPlan) -> &Topic {
        &self.manifest.contents.topics[topic.nth]
    }

    fn select(&mut self, options: &RestoreOptions, brokers: usize) -> Result<(), Error> {
        let Manifest { summary, contents } = &self.manifest;
        if let Some(name) = options.excluded.iter().find(|name| contents.topic(name).is_none()) {
            return Err(Error::Rejected(format!("backup {} has no topic {name}", summary.id)));
        }
        for (nth, topic) in contents.topics.iter().enumerate() {
            if options.excluded.contains(&topic.name)
                || (topic.is_secret && options.without_secrets)
            {
                continue;
            }
            let named = options.topics.iter().filter(|(source, _)| *source == topic.name);
            let names = named.map(|(_, name)| name).chain(self.is_whole.then_some(&topic.name));
            // A topic that had a replica on every broker was limited by its cluster.
            let wanted = topic
                .replication_factor
                .max(if topic.replication_factor >= summary.brokers { 3 } else { 1 });
            let mut settings = topic.configs.clone();
            settings.extend(options.settings.iter().cloned());
            let mark = format!("{} {:?} {}", summary.id, options.at_ms, topic.name);
            self.topics.extend(names.map(|name| TopicPlan {
                source: topic.name.clone(),
                name: Str::copy_from(name),
                replication_factor:
                    options.replication_factor.unwrap_or_else(|| wanted.min(brokers) as i16),
                bytes: topic.partitions.iter().map(|partition| partition.bytes()).sum(),
                state: TargetState::Missing,
                ends: topic.partitions.iter().map(|partition| partition.end).collect(),
                nth,
                settings: settings.clone(),
                mark: records::crc32c(mark.as_bytes()),
            }));
        }
        let mut names = BTreeSet::new();
        match self.topics.iter().find(|topic| !names.insert(&topic.name)) {
            Some(twice) => {
                Err(Error::Rejected(format!("topic {} would be restored twice", twice.name)))
            }
            None => Ok(()),
        }
    }

    async fn unlock(&mut self, options: &RestoreOptions) -> Result<(), Error> {
        let sources: Vec<&Topic> = self.topics.iter().map(|topic| self.source(topic)).collect();
        self.topic_keys =
            Box::pin(topic_keys::unlock(options.key_store.as_ref(), &sources)).await?;
        let is_needed =
            self.is_whole || self.topics.iter().any(|topic| self.source(topic).is_secret);
        let secrets = self.manifest.contents.secrets.as_ref();
        let Some(secrets) = secrets.filter(|_| is_needed && !options.without_secrets) else {
            return Ok(());
        };
        let id = &self.backup.id;
        let passphrase = options.passphrase.as_ref().ok_or_else(|| {
            Error::Rejected(format!(
                "backup {id} has encrypted secrets: give its passphrase in OTTLA_BACKUP_PASSPHRASE or \
                 with --passphrase-file, or leave them out with --without-secrets"
            ))
        })?;
        let (key, credentials) = Key::unlock(self.cluster.env(), passphrase, secrets)
            .await
            .ok_or_else(|| Error::Rejected(format!("this is not the passphrase of backup {id}")))?;
        (self.key, self.credentials) = (Some(key), metadata::decode_credentials(credentials)?);
        Ok(())
    }

    /// Groups follow the topics that keep their names. At an earlier time they get the offsets of
    /// the backup before it, so that they may read a record again but skip none.
    fn select_groups(&mut self, earlier: Option<&Manifest>) {
        let contents = &earlier.unwrap_or(&self.manifest).contents;
        let is_same = |it: &&TopicPlan| {
            *it.name == *it.source
                && contents.topic(&it.source).is_some_and(|then| then.id == self.source(it).id)
        };
        let ends: BTreeMap<&str, &[i64]> =
            self.topics.iter().filter(is_same).map(|it| (&*it.source, &*it.ends)).collect();
        let mut groups = contents.groups.clone();
        for group in &mut groups {
            group.offsets.retain_mut(|it| {
                let end = ends
                    .get(&*it.topic)
                    .and_then(|ends| ends.get(usize::try_from(it.partition).ok()?));
                end.inspect(|end| it.offset = it.offset.min(**end)).is_some()
            });
        }
        groups.retain(|group| !group.offsets.is_empty());
        self.groups = groups;
    }

    fn warn(&mut self, options: &RestoreOptions, earlier: Option<&Manifest>, brokers: usize) {
        let Manifest { summary, contents } = &self.manifest;
        let mut warnings = Vec::new();
        if self.is_whole {
            warnings.extend(contents.omitted.iter().map(|what| format!("the backup lacks {what}")));
            let before = earlier.iter().flat_map(|earlier| &earlier.contents.topics);
            warnings.extend(before.filter(|it| contents.topic(&it.name).is_none()).map(|it| {
                format!("topic {} was deleted before this backup; restore it with --topic", it.name)
            }));
        }
        if brokers < summary.brokers && options.replication_factor.is_none() && self.is_whole {
            warnings.push(format!("the cluster had {} brokers and now has {brokers}, which limits the replication factor", summary.brokers));
        }
        if options.at_ms.is_some_and(|at_ms| at_ms > summary.time_ms) {
            warnings.push(format!("the backup ends earlier, at {}", format_time(summary.time_ms)));
        }
        let now_ms = self.cluster.env().clock().wall_ms();
        let expired = self.topics.iter().filter(|topic| {
            let source = self.source(topic);
            let set = topic.settings.get("retention.ms").and_then(|text| text.parse().ok());
            let retention_ms =
                set.filter(|_| source.retention_ms >= 0).unwrap_or(source.retention_ms);
            let newest =
                source.partitions.iter().flat_map(|it| &it.chunks).map(|it| it.max_timestamp).max();
            retention_ms >= 0
                && newest.is_some_and(|newest| newest >= 0 && now_ms - newest > retention_ms)
        });
        warnings.extend(expired.map(|topic| {
            format!(
                "retention will delete all records of {}; --set retention.ms=-1 keeps them",
                topic.name
            )
        }));
        self.warnings.append(&mut warnings);
    }
}
