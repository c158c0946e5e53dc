//! Finds a task's partitions, creates them on the target, and copies topic settings and ACLs.
//!
//! A partition is consumed only once the target has it. Otherwise the target could auto-create the
//! topic with another number of partitions.

use std::collections::BTreeMap;

use client_core::{
    AclRule, Admin, Cluster, ConfigChange, ConfigEntry, ErrorCode, NewTopic, ResourcePattern, Str,
    TOPIC_RESOURCE, TopicPartition,
};
use connector::{Error, SettingError, Settings};
use env::Env;
use sorting::CollectMap as _;
use wire::Uuid;
use wire::acl::{ALLOW, LITERAL};

use super::acls;
use crate::background::{Results, Timer};
use crate::flow::{self, Filter, Patterns, Share, Side, failure};
use crate::policy::Policy;
use crate::settings::{
    CONFIGS_EXCLUDE, DEFAULTS_FROM, REFRESH_TOPICS, REPLICATE_HEARTBEATS, REPLICATION_FACTOR,
    SYNC_ACLS, SYNC_CONFIGS, TOPICS, TOPICS_EXCLUDE,
};

// Codes of DescribeConfigs.
const TOPIC_CONFIG: i8 = 1;
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;
const TOPICS_PER_REQUEST: usize = 200;

/// The partitions to consume, with their topic IDs.
pub(super) type Assignment = BTreeMap<TopicPartition, Uuid>;

pub(super) struct Topics {
    env: Env,
    source: Admin,
    target: Admin,
    policy: Policy,
    filter: Filter,
    share: Share,
    replicates_heartbeats: bool,
    replication_factor: i16,
    excluded_configs: Patterns,
    copies_defaults: bool,
    /// For topics, settings and ACLs.
    timers: [Timer; 3],
    /// The topics whose settings and ACLs this task copies: those whose first partition it has.
    owned: Vec<Str>,
}

impl Topics {
    pub(super) fn new(env: &Env, settings: &Settings) -> Result<Self, SettingError> {
        let admin =
            |side: Side| Ok(Admin::new(&Cluster::new(env, side.client(settings, "admin")?)));
        Ok(Topics {
            env: env.clone(),
            source: admin(Side::Source)?,
            target: admin(Side::Target)?,
            policy: Policy::new(settings)?,
            filter: Filter::new(settings, &TOPICS, &TOPICS_EXCLUDE)?,
            share: Share::of(settings, "task.assigned.partitions")?,
            replicates_heartbeats: settings.boolean(&REPLICATE_HEARTBEATS)?,
            replication_factor: flow::factor(settings, &REPLICATION_FACTOR)?,
            excluded_configs: Patterns::new(settings, &CONFIGS_EXCLUDE)?,
            copies_defaults: settings.required(&DEFAULTS_FROM)?.eq_ignore_ascii_case("source"),
            timers: [
                Timer::at_least_once(env, Timer::interval(settings, &REFRESH_TOPICS)?),
                Timer::every(env, Timer::interval(settings, &SYNC_CONFIGS)?),
                Timer::every(env, Timer::interval(settings, &SYNC_ACLS)?),
            ],
            owned: Vec::new(),
        })
    }

    pub(super) async fn run(mut self, results: Results<Assignment>) {
        loop {
            Timer::wait(&self.env, &self.timers).await;
            if self.timers[0].is_due(&self.env) {
                let found = self.refresh().await;
                self.timers[0].finished(&self.env, matches!(found, Ok((_, true))));
                if results.send(found.map(|(assignment, _)| assignment)).await.is_err() {
                    return;
                }
            }
            for timer in [1, 2] {
                if self.timers[timer].is_due(&self.env) {
                    let copied =
                        if timer == 1 { self.copy_configs().await } else { self.copy_acls().await };
                    copied.unwrap_or_else(|error| tracing::warn!("{error}"));
                    self.timers[timer].finished(&self.env, true);
                }
            }
        }
    }

    fn is_replicated(&self, topic: &str) -> Result<bool, Error> {
        let is_wanted = self.filter.accepts(topic)?
            || (self.replicates_heartbeats && self.policy.is_heartbeats(topic));
        Ok(is_wanted && !self.policy.is_internal(topic) && !self.policy.is_cycle(topic))
    }

    /// Returns the partitions that are ready, and whether these are all. One topic that cannot be
    /// created does not hold up the others; if none can, that is the task's error.
    async fn refresh(&mut self) -> Result<(Assignment, bool), Error> {
        let existing = partition_counts(&self.target, "target").await?;
        let (mut assignment, mut owned, mut failed) = (Assignment::new(), Vec::new(), None);
        for (topic, (id, count)) in partition_counts(&self.source, "source").await? {
            let own: Vec<i32> = (0..count).filter(|it| self.share.has(&topic, Some(*it))).collect();
            if own.is_empty() || !self.is_replicated(&topic)? {
                continue;
            }
            // Equal topic IDs show that both aliases name one cluster.
            let is_same_cluster =
                id != Uuid::ZERO && existing.get(&topic).is_some_and(|it| it.0 == id);
            if is_same_cluster && self.policy.is_own_output(&topic) {
                tracing::warn!("topic {topic} is not replicated: the target is the same cluster");
                continue;
            }
            let remote = Str::from(self.policy.remote_name(&topic));
            let mut ready = existing.get(&remote).map_or(0, |(_, count)| *count);
            if ready < count {
                match self.create(&topic, &remote, (ready, count)).await {
                    Ok(()) => ready = count,
                    Err(error) => {
                        tracing::warn!("{error}");
                        failed = Some(error);
                    }
                }
            }
            let own = own.into_iter().filter(|index| *index < ready);
            assignment.extend(own.map(|index| ((topic.clone(), index), id)));
            owned.extend(assignment.contains_key(&(topic.clone(), 0)).then_some(topic));
        }
        self.owned = owned;
        match failed {
            Some(error) if assignment.is_empty() => Err(error),
            failed => Ok((assignment, failed.is_none())),
        }
    }

    /// Creates a topic or adds partitions. Another task may do the same at the same time.
    async fn create(
        &self,
        topic: &Str,
        remote: &Str,
        (has, count): (i32, i32),
    ) -> Result<(), Error> {
        let factor = self.replication_factor;
        let (step, result) = if has > 0 {
            let step = format!("add partitions to topic {remote}");
            (step, self.target.follow_partitions(remote, count).await)
        } else {
            let configs = self.source_configs(std::slice::from_ref(topic)).await?.pop();
            let configs = configs.into_iter().flat_map(|(_, configs)| configs);
            let spec = NewTopic {
                name: remote.clone(),
                partitions: Some(count),
                replication_factor: Some(factor).filter(|factor| *factor > 0),
                configs: configs.filter_map(|(name, value)| Some((name, value?))).collect(),
                ..NewTopic::default()
            };
            let created = self.target.create_topics(vec![spec]).await;
            let created = created.and_then(|mut it| it.pop().map_or(Ok(()), |it| it.1.map(drop)));
            (format!("create topic {remote} with replication.factor={factor}"), created)
        };
        match result {
            Ok(()) => tracing::info!("topic {remote} has {count} partitions, as its source has"),
            Err(client_core::Error::Refused {
                code: ErrorCode::TopicAlreadyExists | ErrorCode::InvalidPartitions,
                ..
            }) => {}
            Err(error) => return Err(failure(step, &error)),
        }
        Ok(())
    }

    /// The settings to copy of each topic. One without a value is left to the target's default.
    async fn source_configs(&self, topics: &[Str]) -> Result<Vec<(Str, Configs)>, Error> {
        let mut all = Vec::new();
        for (topic, entries) in describe_configs(&self.source, topics).await? {
            let mut configs = Configs::new();
            for it in entries {
                let is_fixed = it.read_only
                    || it.is_sensitive
                    || it.name == *system_topics::settings::MIRROR_LINK
                    || it.name == *system_topics::settings::PROTECTION
                    // The copy has other offsets, and Apache Kafka would reject these settings.
                    || system_topics::jobs::is_topic_setting(&it.name);
                if is_fixed
                    || it.config_source == STATIC_BROKER_CONFIG
                    || self.excluded_configs.matches(&it.name)?
                {
                    continue;
                }
                let is_copied = it.config_source != DEFAULT_CONFIG || self.copies_defaults;
                configs.insert(it.name, it.value.filter(|_| is_copied));
            }
            all.push((topic, configs));
        }
        Ok(all)
    }

    /// Alters only what differs, so an idle flow adds nothing to the target's metadata log.
    async fn copy_configs(&self) -> Result<(), Error> {
        for topics in self.owned.chunks(TOPICS_PER_REQUEST) {
            let remote = |topic: &Str| Str::from(self.policy.remote_name(topic));
            let remotes: Vec<Str> = topics.iter().map(remote).collect();
            let current = describe_configs(&self.target, &remotes).await?.into_iter().collect_map();
            for (topic, wanted) in self.source_configs(topics).await? {
                let remote = remote(&topic);
                let changes = changes(wanted, current.get(&remote).map_or(&[], Vec::as_slice));
                if !changes.is_empty()
                    && let Err(error) =
                        self.target.alter_configs(TOPIC_RESOURCE, &remote, changes).await
                {
                    tracing::warn!("cannot change the settings of topic {remote}: {error}");
                }
            }
        }
        Ok(())
    }

    /// Creates ACLs on the target. None is removed.
    async fn copy_acls(&self) -> Result<(), Error> {
        let acls = match self.source.describe_acls(None).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
                return Ok(());
            }
            acls => acls.map_err(|error| failure("read the source's ACLs", &error))?,
        };
        for (topic, rules) in acls::by_topic(&acls) {
            if !self.share.has(&topic, Some(0)) || !self.is_replicated(&topic)? {
                continue;
            }
            let name = self.policy.remote_name(&topic).into();
            let pattern =
                ResourcePattern { resource_type: TOPIC_RESOURCE, name, pattern_type: LITERAL };
            match self.create_acls(&pattern, rules).await {
                Err(error) if !error.may_pass() => {
                    tracing::warn!("cannot create ACLs of topic {}: {error}", pattern.name);
                }
                created => created
                    .map_err(|it| failure(format!("create ACLs of topic {}", pattern.name), &it))?,
            }
        }
        Ok(())
    }

    /// Creates no grant if a DENY is rejected, since it would allow more than on the source.
    async fn create_acls(
        &self,
        pattern: &ResourcePattern,
        rules: Vec<AclRule>,
    ) -> Result<(), client_core::Error> {
        let (grants, denials): (Vec<_>, Vec<_>) =
            rules.into_iter().partition(|rule| rule.permission == ALLOW);
        for denial in denials {
            match self.target.create_acls(pattern, &[denial]).await {
                // An invalid host, which older brokers accept, matches no client.
                Err(
                    error @ client_core::Error::Refused { code: ErrorCode::InvalidRequest, .. },
                ) => {
                    tracing::warn!("skipping an ACL of topic {}: {error}", pattern.name);
                }
                created => created?,
            }
        }
        if grants.is_empty() { Ok(()) } else { self.target.create_acls(pattern, &grants).await }
    }
}

type Configs = BTreeMap<Str, Option<Str>>;

fn changes(wanted: Configs, current: &[ConfigEntry]) -> Vec<(Str, ConfigChange)> {
    let change = |(name, value): (Str, Option<Str>)| {
        let set = current.iter().find(|it| it.name == name && it.config_source == TOPIC_CONFIG);
        // The target may have encrypted the topic by default, and cannot undo that.
        let is_kept = value.is_none() && *name == *"encryption.key";
        let differs = !is_kept && set.and_then(|it| it.value.as_ref()) != value.as_ref();
        differs.then(|| (name, value.map_or(ConfigChange::Delete, ConfigChange::Set)))
    };
    wanted.into_iter().filter_map(change).collect()
}

async fn describe_configs(
    admin: &Admin,
    topics: &[Str],
) -> Result<Vec<(Str, Vec<ConfigEntry>)>, Error> {
    let described = admin.describe_configs(TOPIC_RESOURCE, topics).await;
    let described = described.map_err(|error| failure("read topic settings", &error))?;
    let checked = described.into_iter().map(|(topic, entries)| match entries {
        Ok(entries) => Ok((topic, entries)),
        Err(error) => Err(failure(format!("read the settings of topic {topic}"), &error)),
    });
    checked.collect()
}

async fn partition_counts(admin: &Admin, side: &str) -> Result<BTreeMap<Str, (Uuid, i32)>, Error> {
    let topics = admin.list_topics().await;
    let topics = topics.map_err(|error| failure(format!("list the {side}'s topics"), &error))?;
    let count = |it: wire::messages::metadata_response::MetadataResponseTopic| {
        Some((it.name?.detach(), (it.topic_id, i32::try_from(it.partitions.len()).ok()?)))
    };
    Ok(topics.into_iter().filter_map(count).collect_map())
}
