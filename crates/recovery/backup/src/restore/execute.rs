//! Carries out the plan of a restore.

use std::collections::BTreeSet;

use client_core::{Admin, BoxFuture};
use wire::Str;

use super::mark::{self, FINISHED_GROUP};
use super::{Plan, TargetState, TopicPlan};
use crate::brokers::retrying;
use crate::lock::ReadLock;
use crate::manifest::Contents;
use crate::metadata::{self, Stage};
use crate::{Error, Progress};

const ATTEMPTS: usize = 4;

impl Plan {
    /// Restores, and returns warnings. If some topics fail, it restores the others and then returns
    /// an error. After any error, a new plan with the same options resumes it.
    pub fn execute<'a>(
        &'a mut self,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let mut lock = ReadLock::acquire(self.cluster.env(), &self.store, progress).await?;
            let mut warnings = BTreeSet::from_iter(lock.warning.take());
            let result = Box::pin(self.attempts(progress, &mut warnings)).await;
            lock.release().await;
            if result.is_err() {
                self.warnings.extend(warnings.iter().cloned());
            }
            result.map(|()| Vec::from_iter(warnings))
        })
    }

    async fn attempts(
        &mut self,
        progress: &Progress,
        warnings: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        self.reload().await?;
        Box::pin(self.save_rest()).await?;
        for attempt in 1..=ATTEMPTS {
            self.is_last_attempt = attempt == ATTEMPTS;
            match Box::pin(self.attempt(progress, warnings)).await {
                Ok(()) => break,
                Err(error) if error.is_transient() && !self.is_last_attempt => {
                    self.inspect().await?
                }
                Err(error) => return Err(error),
            }
        }
        let queues = self
            .topics
            .iter()
            .filter(|it| it.failure.is_some() && system_topics::jobs::is_of_amqp(&it.name));
        warnings.extend(queues.filter(|it| it.state == TargetState::Missing).map(|it| {
            format!("AMQP deletes a queue whose topic is missing; declare that of {} again if it is gone", it.name)
        }));
        self.check_topics()?;
        Box::pin(self.append_namesake(progress)).await
    }

    async fn attempt(
        &mut self,
        progress: &Progress,
        warnings: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        self.check()?;
        // Once an earlier run has opened topics, consumers may run and access rules may have changed.
        let is_in_use = self.topics.iter().any(|it| it.state == TargetState::Restored);
        if self.is_whole && !is_in_use {
            // Access rules come before the records that they protect, and tenants before their users.
            warnings.extend(metadata::restore(&self.cluster, &self.sources[0].contents).await?);
            metadata::restore_user_ids(&self.cluster, &self.sources[0].contents).await?;
            let contents = &self.sources[0].contents;
            warnings.extend(metadata::restore_disabled_users(&self.cluster, contents).await?);
            let existing = metadata::users(&self.cluster).await?;
            metadata::restore_credentials(&self.cluster, self.credentials(), &existing).await?;
            // The restored settings of brokers and tenants can change the controller's verdict.
            self.validate().await?;
            warnings.extend(Box::pin(self.reserve_ids_of_absent_registries()).await?);
        }
        Box::pin(self.restore_schemas(progress)).await?;
        warnings.extend(Box::pin(self.deny_new_names()).await?);
        // A service is held while the topic with its jobs is closed: from first to last.
        let all = Vec::from_iter(0..self.topics.len());
        let (services, data): (Vec<usize>, Vec<usize>) = all
            .iter()
            .partition(|place| self.topics[**place].row.is_some_and(|row| row.defines_jobs));
        self.close_gates(&services).await?;
        for (_, topic) in self.pending(&services) {
            progress.doing(format!("waiting for the service of {} to stop", topic.name));
            retrying(self.cluster.env(), &|| Box::pin(self.check_held(topic))).await?;
        }
        let record_bytes: u64 = self.pending(&all).map(|(_, topic)| topic.bytes).sum();
        progress.begin(record_bytes + self.table_bytes());
        self.close_gates(&data).await?;
        self.fill(&data, progress).await?;
        warnings.extend(Box::pin(self.store_origins(&data)).await?);
        self.hold_incomplete_services(&services);
        self.commit_offsets(&all).await?;
        warnings.extend(self.restore_configs(Stage::AfterOffsets).await?);
        warnings.extend(self.record_finished(&data, &[]).await);
        self.open_gates(&data).await?;
        self.fill(&services, progress).await?;
        let failed_tables = Box::pin(self.restore_tables(progress, warnings)).await?;
        warnings.extend(self.record_finished(&all, &failed_tables).await);
        self.open_gates(&services).await?;
        warnings.extend(self.restore_configs(Stage::Last).await?);
        self.check_tables(&failed_tables)?;
        if is_in_use && self.check_topics().is_ok() {
            // If it exists and cannot be deleted, its offsets expire.
            _ = Admin::new(&self.cluster).delete_group(&Str::from_static(FINISHED_GROUP)).await;
        }
        Ok(())
    }

    async fn close_gates(&mut self, places: &[usize]) -> Result<(), Error> {
        let results = self.each(places, &|topic| Box::pin(self.close_gate(topic))).await;
        results.into_iter().try_for_each(|(place, result)| self.settle(place, result))
    }

    /// If this run or an earlier one is partial, records the finished topics. Returns a warning.
    async fn record_finished(&self, places: &[usize], failed_tables: &[String]) -> Option<String> {
        let is_new = |it: &TopicPlan| it.failure.is_none() && it.state != TargetState::Restored;
        if failed_tables.is_empty() && self.topics.iter().all(is_new) {
            return None;
        }
        let topics = places.iter().map(|place| &self.topics[*place]);
        let finished = mark::finished(topics.filter(|it| it.failure.is_none()));
        let error = self.commit(&finished).await.err()?;
        Some(format!(
            "cannot record the progress, so restore the failed topics with --topic: {error}"
        ))
    }

    async fn restore_configs(&self, stage: Stage) -> Result<Vec<String>, Error> {
        if !self.is_whole {
            return Ok(Vec::new());
        }
        // The queue or push subscription of a failed topic must not start without its offsets.
        let failed: BTreeSet<&str> =
            self.topics.iter().filter(|it| it.failure.is_some()).map(|it| &*it.name).collect();
        let waiting: BTreeSet<&String> = (self.groups.iter())
            .filter(|group| group.offsets.iter().any(|it| failed.contains(&*it.topic)))
            .map(|group| &group.id)
            .collect();
        let mut configs = self.sources[0].contents.configs.clone();
        configs.retain(|it| stage != Stage::AfterOffsets || !waiting.contains(&it.name));
        metadata::restore_configs(
            &self.cluster,
            &Contents { configs, ..Contents::default() },
            stage,
        )
        .await
    }
}
