//! Decides which topics are restored, and from which copies.

use std::collections::BTreeMap;

use system_topics::{CONSUMER_OFFSETS, Names};
use wire::{ErrorCode, Str};

use super::append::final_name;
use super::mark::Mark;
use super::part::Part;
use super::source::Origin;
use super::{Plan, RestoreOptions, TargetState, TopicPlan, choose};
use crate::brokers::retrying;
use crate::manifest::Topic;
use crate::{Error, topics};

impl RestoreOptions {
    /// The names under which a topic of the backup is restored.
    pub(super) fn names_of<'a>(&'a self, topic: &'a Topic) -> Vec<&'a str> {
        if self.excluded.contains(&topic.name) || (topic.holds_secrets() && self.without_secrets) {
            return Vec::new();
        }
        let named = self.topics.iter().filter(|(source, _)| *source == topic.name);
        named
            .map(|(_, name)| &**name)
            .chain(self.topics.is_empty().then_some(&*topic.name))
            .collect()
    }
}

impl Plan {
    /// A topic that was re-created between two backups is listed twice, the older one first.
    pub(super) async fn select(&mut self, brokers: usize) -> Result<(), Error> {
        self.check_names()?;
        let system =
            match retrying(self.cluster.env(), &|| Box::pin(topics::names(&self.cluster))).await {
                // A restore of single topics needs no permission to describe the brokers.
                Err(error)
                    if !self.is_whole && error.has_code(ErrorCode::ClusterAuthorizationFailed) =>
                {
                    Names::default()
                }
                names => names?,
            };
        let mut copies = BTreeMap::<String, Vec<Origin>>::new();
        for (source, backup) in self.sources.iter().enumerate() {
            for (nth, topic) in backup.contents.topics.iter().enumerate() {
                for name in self.options.names_of(topic) {
                    copies.entry(name.to_owned()).or_default().push(Origin { source, nth });
                }
            }
        }
        for (name, origins) in copies {
            let by_id = origins.chunk_by(|a, b| self.copy_at(*a).id == self.copy_at(*b).id);
            for origins in Vec::from_iter(by_id) {
                let mut topic = self.plan_topic(&name, origins);
                let (copy, source) = (self.copy_at(origins[0]), &self.sources[origins[0].source]);
                // A topic that had a replica on every broker was limited by its cluster.
                let least = if copy.replication_factor >= source.summary.brokers { 3 } else { 1 };
                let wanted = copy.replication_factor.max(least);
                let fitting = wanted.min(brokers) as i16;
                topic.grows = self.options.replication_factor.is_none() && brokers < wanted;
                topic.replication_factor = self.options.replication_factor.unwrap_or(fitting);
                topic.row = system.classify(&name, copy.is_compacted, copy.partitions.len());
                topic.has_gap = topic.keeps_name()
                    && !self.options.reuse_offsets
                    && topic.row.is_none()
                    && !system_topics::jobs::must_be_contiguous(&topic.source);
                topic.reserves_ids =
                    topics::allocates_ids(&topic.name) && !self.options.reuse_offsets;
                self.topics.push(topic);
            }
        }
        match self
            .options
            .topics
            .iter()
            .find(|it| self.topics.iter().all(|topic| topic.source != it.0))
        {
            Some((name, _)) => Err(Error::Rejected(format!(
                "topic {name} is excluded, or holds secrets that are left out"
            ))),
            None => Ok(()),
        }
    }

    fn check_names(&self) -> Result<(), Error> {
        let RestoreOptions { topics, excluded, .. } = &self.options;
        let is_unknown =
            |name: &&String| self.sources.iter().all(|it| it.contents.topic(name).is_none());
        if let Some(name) = excluded
            .iter()
            .filter(is_unknown)
            .find(|name| self.latest().contents.failed.iter().all(|it| it.name != **name))
        {
            return Err(Error::Rejected(format!("backup {} has no topic {name}", self.backup.id)));
        }
        let mut names = std::collections::BTreeSet::new();
        match topics.iter().find(|(_, name)| !names.insert(name)) {
            Some((_, name)) => {
                Err(Error::Rejected(format!("topic {name} would be restored twice")))
            }
            None => Ok(()),
        }
    }

    /// The log of offset commits, if the later backup has it and any group can be restored.
    pub(super) fn plan_commits(&mut self) -> Option<TopicPlan> {
        let id = &self.latest().contents.commits.as_ref()?.id;
        let origins: Vec<Origin> = (self.sources.iter().enumerate())
            .filter(|(_, it)| it.contents.commits.as_ref().is_some_and(|commits| commits.id == *id))
            .map(|(source, it)| Origin { source, nth: it.contents.topics.len() })
            .collect();
        let is_needed = self.topics.iter().any(TopicPlan::keeps_name);
        is_needed.then(|| self.plan_topic(CONSUMER_OFFSETS, &origins))
    }

    fn plan_topic(&mut self, name: &str, all: &[Origin]) -> TopicPlan {
        let lock = |it: &Origin| self.sources[it.source].locked.get(&self.copy_at(*it).id);
        let mut failure = all.iter().find_map(lock).cloned();
        let mut origins: Vec<Origin> =
            all.iter().copied().filter(|it| lock(it).is_none()).collect();
        if origins.is_empty() {
            origins = all.to_vec();
        } else if let Some(error) = failure.take() {
            let id = &self.sources[origins[0].source].summary.id;
            self.warnings.push(format!("{name} is read only from backup {id}: {error}"));
        }
        let copies: Vec<&Topic> = origins.iter().map(|it| self.copy_at(*it)).collect();
        let count = copies.iter().map(|it| it.partitions.len()).max().unwrap_or_default();
        let part = |index| {
            let copies = copies.iter().enumerate();
            Part::join(copies.filter_map(|(origin, it)| Some((origin, it.partitions.get(index)?))))
        };
        let first = self.copy_at(all[0]);
        let mut settings = first.configs.clone();
        if final_name(&first.name) != final_name(name) {
            // The Iceberg table belongs to the topic with the original name.
            settings.retain(|setting, _| !system_topics::jobs::is_topic_setting(setting));
        }
        settings.extend(self.options.settings.iter().cloned());
        let backups = choose::label(&self.backup, self.earlier.as_ref(), self.at_ms);
        TopicPlan {
            source: first.name.clone(),
            name: Str::copy_from(name),
            replication_factor: 1,
            grows: false,
            bytes: 0,
            state: TargetState::Missing,
            failure,
            is_rejected: false,
            parts: (0..count).map(part).collect(),
            origins,
            settings,
            mark: Mark::new(&backups, self.at_ms, self.options.ago_ms, &first.name)
                .with(&self.options),
            row: None,
            has_gap: false,
            reserves_ids: false,
            rewound_producers: Default::default(),
        }
    }
}
