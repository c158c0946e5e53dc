//! What a recovery needs of a plan: its source, its jobs, and a comparison of the result with the backup.

use client_core::{Admin, BoxFuture};
use job_status::Outline;
use wire::Str;
use wire::offset_spec::LATEST;

use super::Plan;
use super::source::Source;
use crate::brokers::{self, retrying};
use crate::fence::Record;
use crate::{Error, Progress, Recovery, topics};

/// What a restored cluster is to its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Its activation fences the source.
    Replacement,
    /// Its activation leaves the source alone, unless the user says otherwise.
    Copy,
}

impl Plan {
    pub fn recovery(&self, url: Option<&str>) -> Recovery {
        let mut backup = self.backup.clone();
        backup.lacks_secrets |= self.options.without_secrets;
        Recovery {
            backup: Some(backup),
            url: url.map(str::to_owned),
            cluster_id: self.backup.cluster_id.clone(),
            addresses: self.latest().contents.addresses.clone(),
            ..Recovery::default()
        }
    }

    /// The unsigned record that this cluster replaces the backup's, unless it is that cluster.
    pub fn fence_record(&self) -> BoxFuture<'_, Result<Option<Record>, Error>> {
        Box::pin(async move {
            if self.is_own {
                return Ok(None);
            }
            let Source { summary, contents, .. } = self.latest();
            Record::of_backup(&self.cluster, summary, contents).await.map(Some)
        })
    }

    /// The jobs that are restored. Backups of older releases list none.
    pub fn jobs(&self) -> Vec<Outline> {
        self.source_jobs().into_iter().filter(|job| self.restores_job(job)).collect()
    }

    /// The source's connectors and queries whose definitions are not restored.
    pub fn omitted_jobs(&self) -> Vec<Outline> {
        self.source_jobs().into_iter().filter(|job| !self.restores_job(job)).collect()
    }

    fn restores_job(&self, job: &Outline) -> bool {
        let Some(names) = topics::defining(job) else { return true };
        self.topics.iter().any(|topic| {
            topic.row.is_some_and(|row| names.contains(&row.name))
                && system_topics::tenant_of(&topic.name) == job.tenant.as_deref()
        })
    }

    fn source_jobs(&self) -> Vec<Outline> {
        let mut jobs = Vec::new();
        for job in self.sources.iter().flat_map(|it| &it.contents.units.jobs) {
            if !jobs.contains(job) {
                jobs.push(job.clone());
            }
        }
        jobs
    }

    /// Whether it restores the cluster, and not only some topics.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Like [`Plan::execute`]. A whole restore first holds all jobs until the activation, and in the end
    /// verifies its result. `url` is that of the location, for the activation.
    pub fn execute_held<'a>(
        &'a mut self,
        url: Option<&'a str>,
        intent: Intent,
        progress: &'a Progress,
    ) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            if !self.is_whole {
                return self.execute(progress).await;
            }
            // A cluster that is not empty keeps its jobs.
            self.check()?;
            let mut recovery = self.recovery(url);
            recovery.is_copy = intent == Intent::Copy;
            match intent {
                Intent::Replacement => recovery.replaces = self.fence_record().await?,
                Intent::Copy => recovery.copy_of = self.fence_record().await?,
            }
            recovery.needs_verification = true;
            recovery.hold(&self.cluster).await?;
            let mut warnings = self.execute(progress).await?;
            progress.doing("verifying");
            if let Err(error) = self.verify().await {
                self.warnings.append(&mut warnings);
                return Err(error);
            }
            recovery.needs_verification = false;
            recovery.hold(&self.cluster).await?;
            Ok(warnings)
        })
    }

    /// After the execution, which has checked all checksums: each partition serves all of its
    /// offsets, each consumer group has its offsets, and the backup had read all topics.
    fn verify(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.check_topics()?;
            retrying(self.cluster.env(), &|| Box::pin(self.verify_ends())).await?;
            retrying(self.cluster.env(), &|| Box::pin(self.verify_groups())).await?;
            let mut failed = self.latest().contents.failed.iter();
            let unread = failed.find(|it| !self.options.excluded.contains(&it.name));
            unread.map_or(Ok(()), |it| Err(Error::Rejected(it.to_string())))
        })
    }

    async fn verify_ends(&self) -> Result<(), Error> {
        let mut wanted = Vec::new();
        for topic in self.topics.iter().filter(|it| !topics::is_appendable(&it.name)) {
            for (index, part) in (0..).zip(&topic.parts).filter(|it| !it.1.is_empty()) {
                wanted.push(((topic.name.clone(), index), part.end));
            }
        }
        let partitions = wanted.iter().map(|it| it.0.clone()).collect();
        let ends = brokers::offsets(&self.cluster, partitions, LATEST).await?;
        match wanted.iter().find(|(key, end)| ends.get(key) < Some(end)) {
            Some(((name, index), end)) => {
                Err(Error::Interrupted(format!("{name}-{index} ends before offset {end}")))
            }
            None => Ok(()),
        }
    }

    async fn verify_groups(&self) -> Result<(), Error> {
        let admin = Admin::new(&self.cluster);
        for group in &self.groups {
            if group.is_share_group || group.offsets.is_empty() {
                continue;
            }
            let found = admin.group_offsets(&Str::copy_from(&group.id), None).await?;
            for it in &group.offsets {
                if it.offset >= 0 && !found.contains_key(&(Str::copy_from(&it.topic), it.partition))
                {
                    return Err(Error::Rejected(format!(
                        "group {} has no offset in {}-{}",
                        group.id, it.topic, it.partition
                    )));
                }
            }
        }
        Ok(())
    }
}
