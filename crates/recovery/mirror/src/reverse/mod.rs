//! The way back: the old source becomes a mirror of the cluster that has taken over.
//!
//! Its services stop, the records that only it has are saved, and its topics are truncated to what both
//! clusters have. Every step can be repeated.

mod access;
pub(crate) mod applications;
mod execute;
pub(crate) mod saved;
mod topic;

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, BoxFuture, Cluster, ClusterSnapshot};
use system_topics::SCHEMAS;
use wire::Str;

pub use self::saved::SavedRecord;
use self::topic::TopicPlan;
use crate::coordinator::reserved_ids;
use crate::coordinator::schemas::{self, Stray};
use crate::error::During as _;
use crate::link::{Goal, Link, LinkOptions};
use crate::rewind::Jobs;
use crate::state::{LinkState, id_text};
use crate::switch_plan::listed;
use crate::{Error, Links, exposure, layout, unmirrored};

/// Offsets of the old source that the new one lacks, or has aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surplus {
    pub topic: String,
    pub partition: i32,
    pub start: i64,
    pub end: i64,
}

/// The plan for reversing a link.
pub struct Reversal {
    name: String,
    old: Links,
    options: LinkOptions,
    /// The records of the link that has ended.
    state: LinkState,
    topics: BTreeMap<Str, TopicPlan>,
    /// By the topic of their registry.
    strays: BTreeMap<Str, Vec<Stray>>,
    used_schema_ids: BTreeMap<String, i32>,
    access: access::Differences,
    /// The topics that the jobs of the new source write.
    job_outputs: BTreeSet<String>,
    /// The topics that continue where they end.
    pub continued: BTreeSet<String>,
    pub surplus: Vec<Surplus>,
    /// What stays different between the clusters, with the reasons.
    pub skipped: Vec<String>,
}

impl Reversal {
    /// `links` are those of the cluster that has taken over, and `old` is its link's source.
    ///
    /// # Errors
    /// The link has not ended, or the old source is another cluster or not Ottla.
    pub fn plan<'a>(
        links: &'a Links,
        name: &'a str,
        old: &'a Cluster,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let ((_, link, state), phase) = (links.find(name)?, links.report(name)?.phase);
            if !phase.has_ended() {
                return Err(Error::Rejected(format!(
                    "mirror link {name} is {}; promote it or fail it over first",
                    phase.name()
                )));
            }
            let layout = layout::source(old, None, &link.cluster_id).await?;
            let (new, links) = (&links.cluster, Links::open(old).await?);
            links.check_brokers().await?;
            check_is_not_active(&links, name, &link)?;
            let options = LinkOptions { replication_factor: None, ..link.options };
            exposure::check_clusters(&options, new, old).await?;
            let new_layout = layout::local(new, None).await?;
            let access =
                Box::pin(access::compare(&options, &state, [old, new], &new_layout)).await?;
            let jobs = job_status::list(&Admin::new(new)).await.during("list the jobs")?;
            let mut job_outputs = Jobs::of(&jobs).outputs;
            job_outputs.extend(state.jobs.clone().unwrap_or_default().outputs);
            let (topics, strays, continued, surplus, skipped) = Default::default();
            let mut plan = Reversal {
                name: name.to_owned(),
                old: links,
                options,
                state,
                topics,
                strays,
                used_schema_ids: BTreeMap::new(),
                access,
                job_outputs,
                continued,
                surplus,
                skipped,
            };
            Box::pin(plan.add_topics(new, &layout, &new_layout)).await?;
            Box::pin(plan.add_registries(new, &layout)).await?;
            plan.skipped.append(&mut plan.access.remaining);
            plan.skipped.extend(jobs.unknown.iter().map(|(broker, why)| {
                format!(
                    "the jobs of broker {broker} are unknown, so a replay of the saved records \
                     may repeat what they write: {why}"
                )
            }));
            let running = plan.state.services.skipped.iter().filter(|it| {
                layout.topics.contains_key(it.as_str()) && !plan.topics.contains_key(it.as_str())
            });
            let running = listed(
                running.filter(|it| system_topics::find(it).is_none_or(|row| row.defines_jobs)),
            );
            plan.skipped.extend(running.map(|it| {
                format!("the jobs in {it} were not copied, and keep running in the old source")
            }));
            Ok(plan)
        })
    }

    async fn add_topics(
        &mut self,
        new: &Cluster,
        old_layout: &ClusterSnapshot,
        new_layout: &ClusterSnapshot,
    ) -> Result<(), Error> {
        let filter = self.options.topics.compile()?;
        for (topic, known) in &self.state.topics {
            let Some(found) = old_layout.topics.get(topic.as_str()) else { continue };
            let is_of_service = self.state.services.topics.contains_key(topic);
            let is_selected = if is_of_service {
                self.options.services
            } else {
                self.state.services.selects(&self.options, &filter, topic)?
            };
            let is_same = id_text(found.id) == known.source_id
                && known.ends.is_some()
                && !self.state.has_stopped(topic);
            let reason = match new_layout.topics.get(topic.as_str()) {
                None => {
                    "was deleted in this cluster; it stays in the old source until you delete it there"
                }
                Some(_) if !is_selected => {
                    "is not selected by the link, and stays as it is in the old source"
                }
                Some(here) if is_same && id_text(here.id) == known.local_id => {
                    let name = Str::copy_from(topic);
                    let (clusters, is_trimmed) =
                        ([&self.old.cluster, new], self.state.services.is_trimmed(topic));
                    let plan =
                        TopicPlan::new(clusters, &name, known, [found, here], is_trimmed).await?;
                    // Topics outside the link may have fields that only those keys decrypt.
                    if schemas::has_keys(topic)
                        && !self.options.is_whole()
                        && !plan.surplus(&plan.ends).is_empty()
                    {
                        self.skipped.push(format!(
                            "topic {topic} stays as it is in the old source, which has keys that \
                             this cluster lacks; exclude it from the new link"
                        ));
                        continue;
                    }
                    if plan.is_possible() {
                        self.continued.extend(plan.is_continued().then(|| topic.clone()));
                        self.surplus.extend(plan.surplus(&plan.ends));
                        self.skipped.extend(plan.warning.clone());
                        self.topics.insert(name, plan);
                        continue;
                    }
                    "cannot be truncated, and has older records than this cluster; \
                     delete it on the old source to have it copied"
                }
                Some(_) => {
                    "differs between the clusters; delete it on the old source to have it copied"
                }
            };
            self.skipped.push(format!("topic {topic} {reason}"));
        }
        for (topic, _) in unmirrored::topics(&self.options, &self.state, old_layout)? {
            if !self.state.topics.contains_key(topic.as_str()) {
                self.skipped.push(format!(
                    "topic {topic} of the old source was never mirrored; its records \
                     stay there, and producers can still write to it"
                ));
            }
        }
        Ok(())
    }

    async fn add_registries(
        &mut self,
        new: &Cluster,
        old_layout: &ClusterSnapshot,
    ) -> Result<(), Error> {
        for topic in old_layout.topics.keys() {
            let is_copied = self.topics.contains_key(topic)
                || (*topic == *SCHEMAS && self.options.schemas && self.state.schemas.is_some());
            if is_copied && schemas::has_schemas(topic) {
                let (ours, _) = schemas::read(&self.old.cluster, topic, 0).await?;
                let (theirs, _) = schemas::read(new, topic, 0).await?;
                self.strays.insert(topic.clone(), schemas::strays(&ours, &theirs));
                self.used_schema_ids.insert(topic.to_string(), reserved_ids::highest(&theirs));
            }
        }
        Ok(())
    }

    /// Every change to the old source, as sentences.
    pub fn steps(&self) -> Vec<String> {
        let instances = listed(&self.state.services.instances).filter(|_| self.options.services);
        let mut steps = Vec::from_iter(instances.map(|it| format!("Stop {it}.")));
        steps.push(
            "Make the topics read-only, which also stops their push subscriptions.".to_owned(),
        );
        steps.extend(self.topics.values().flat_map(TopicPlan::steps));
        steps.extend(self.strays.values().flatten().map(|Stray { subject, id, .. }| {
            format!("Save and delete schema {id} of subject {subject}, which this cluster lacks.")
        }));
        steps.extend(self.access.changes.iter().cloned());
        if self.topics.values().any(|it| !it.truncated(&it.ends).is_empty()) {
            let seconds = execute::MEMBERS_TIMEOUT.as_secs();
            steps.push(format!(
                "Wait up to {seconds} s for the consumers of truncated records to leave."
            ));
        }
        steps.push("Give the groups this cluster's offsets.".to_owned());
        steps
    }
}

/// A cluster that has taken over again must not be truncated to the first link's ends.
fn check_is_not_active(old: &Links, name: &str, link: &Link) -> Result<(), Error> {
    let is_reversed = link.goal == Goal::Reversed;
    Err(Error::Rejected(match old.report(name).map(|it| it.phase) {
        Ok(phase) if !phase.has_ended() && is_reversed => {
            format!("the reversal is complete: the old source has a link {name}")
        }
        Ok(phase) if !phase.has_ended() => format!("the old source has a link {name} already"),
        Ok(_) if is_reversed => {
            "the old source has taken over again; run reverse against that cluster".to_owned()
        }
        _ if is_reversed && link.reversing.is_none() => {
            format!("mirror link {name} was reversed already")
        }
        _ => return Ok(()),
    }))
}
