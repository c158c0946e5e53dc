//! Keeps the failure of one topic from stopping the others.

use std::collections::BTreeMap;

use client_core::BoxFuture;
use system_topics::{AMQP, DECLARATIONS, Instance, SystemTopic, jobs};

use super::{Plan, TargetState, TopicPlan};
use crate::manifest::FailedTopic;
use crate::{Error, repository};

type Step<'a> = dyn Fn(&'a TopicPlan) -> BoxFuture<'a, Result<(), Error>> + Sync + 'a;

impl Plan {
    /// # Errors
    /// A topic, group or user is in the way, so that nothing is restored.
    pub fn check(&self) -> Result<(), Error> {
        let conflicts = self.topics.iter().filter_map(|topic| match topic.state {
            TargetState::Conflict(reason) => Some((topic, reason)),
            _ => None,
        });
        let conflict = conflicts.min_by_key(|(topic, _)| topic.is_internal());
        let Some((topic @ TopicPlan { name, source, .. }, reason)) = conflict else {
            // A whole restore first stops the services, which have members too.
            return if self.is_whole { self.check_namesakes() } else { self.check_members() };
        };
        // The likely mistake is a wrong address, and then nothing must be deleted.
        if self.is_whole && (self.is_own || topic.is_internal()) {
            let which =
                if self.is_own { "the one that the backup was taken from" } else { "not empty" };
            return Err(Error::Rejected(format!(
                "cannot restore topic {name}, because {reason}. This cluster is {which}: check \
                 --server, which must name a new cluster. To restore into this one, leave the topic \
                 out with --exclude, or use `ottla backup restore --topic`"
            )));
        }
        Err(Error::Rejected(format!(
            "cannot restore topic {name}, because {reason}: delete it, leave it out with --exclude, or \
             choose another name with --topic {source}=NAME; if it was re-created, \
             --topic {source} --append keeps its records after the restored ones"
        )))
    }

    /// # Errors
    /// Some topics cannot be restored.
    pub fn check_topics(&self) -> Result<(), Error> {
        let unfinished = self.topics.iter().filter(|it| it.state != TargetState::Restored);
        let failed: Vec<_> =
            unfinished.filter_map(|it| Some((&it.name, it.failure.as_ref()?))).collect();
        let reasons: Vec<_> =
            failed.iter().map(|(name, error)| format!("{name}: {error}")).collect();
        match failed[..] {
            [] => Ok(()),
            [(_, error)] if self.topics.len() == 1 => Err(error.clone()),
            _ => Err(Error::Rejected(format!(
                "{} of {} topics cannot be restored ({}). The others are not affected. Remove the \
                 cause and run the same command again, or leave these out",
                failed.len(),
                self.topics.len(),
                reasons.join("; ")
            ))),
        }
    }

    /// Those of the topics at `places` that are neither restored nor failed.
    pub(super) fn pending<'a>(
        &'a self,
        places: &[usize],
    ) -> impl Iterator<Item = (usize, &'a TopicPlan)> {
        let topics = places.iter().map(|place| (*place, &self.topics[*place]));
        let pending =
            topics.filter(|(_, it)| it.failure.is_none() && it.state != TargetState::Restored);
        Vec::from_iter(pending).into_iter()
    }

    /// Runs a step for each pending topic, some at a time.
    pub(super) fn each<'a>(
        &'a self,
        places: &[usize],
        step: &Step<'a>,
    ) -> BoxFuture<'a, Vec<(usize, Result<(), Error>)>> {
        let mut work: Vec<BoxFuture<'a, _>> = Vec::new();
        for (place, topic) in self.pending(places) {
            let step = step(topic);
            work.push(Box::pin(async move { (place, step.await) }));
        }
        repository::all(work)
    }

    /// Fails the topic, or returns the error if it concerns all topics or is worth another attempt.
    pub(super) fn settle(&mut self, place: usize, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Err(error) if self.is_of_one_topic(&error) => {
                self.topics[place].failure.get_or_insert(error);
                Ok(())
            }
            result => result,
        }
    }

    pub(super) fn is_of_one_topic(&self, error: &Error) -> bool {
        let is_general = match error {
            Error::Cluster(client_core::Error::Refused { code, .. }) => {
                *code == wire::ErrorCode::ClusterAuthorizationFailed
            }
            Error::Cluster(_) | Error::Store(_) => true,
            _ => false,
        };
        !is_general && (self.is_last_attempt || !error.is_transient())
    }

    /// Keeps a service held if a topic with its state, or one that it reads, has failed: its jobs
    /// would start from the beginning. That includes state that the backup could not read.
    pub(super) fn hold_incomplete_services(&mut self, services: &[usize]) {
        let mut incomplete = BTreeMap::new();
        let unfinished = self.topics.iter().filter(|it| it.state != TargetState::Restored);
        for topic in unfinished.filter(|it| it.failure.is_some()) {
            let readers = self
                .groups
                .iter()
                .filter(|it| it.offsets.iter().any(|it| *it.topic == *topic.name));
            let instances = readers
                .filter_map(|it| of_group(&it.id, it.is_share_group))
                .chain(of_topic(&topic.name, topic.row));
            incomplete.extend(instances.map(|it| (it, format!("topic {}", topic.name))));
        }
        for FailedTopic { name, .. } in &self.latest().contents.failed {
            if self.is_whole && !self.options.excluded.contains(name) {
                let what = format!("topic {name}, which the backup could not read");
                incomplete.extend(of_topic(name, system_topics::find(name)).map(|it| (it, what)));
            }
        }
        for &place in services {
            let topic = &mut self.topics[place];
            if let Some(what) = of_topic(&topic.name, topic.row).and_then(|it| incomplete.get(&it))
            {
                topic.failure.get_or_insert_with(|| {
                    Error::Rejected(format!("its service waits for {what}"))
                });
            }
        }
    }
}

/// Names the instance of a service that has this topic.
fn of_topic(name: &str, row: Option<&SystemTopic>) -> Option<String> {
    let instance = jobs::of_query(name).or_else(|| {
        let row = row?;
        let service =
            DECLARATIONS.iter().find(|it| it.topics.iter().any(|it| it.name == row.name))?;
        Some(Instance { title: service.title, tenant: system_topics::tenant_of(name) })
    });
    instance.map(|it| it.to_string())
}

/// AMQP serves its other queues without one that has failed.
fn of_group(id: &str, is_share_group: bool) -> Option<String> {
    jobs::of_group(id, is_share_group).find(|it| it.title != AMQP.title).map(|it| it.to_string())
}
