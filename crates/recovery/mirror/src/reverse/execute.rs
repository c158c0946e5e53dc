//! Carries out a reversal. Nothing is removed before all that will be removed is saved.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{BoxFuture, Cluster, ConsumedRecord, Isolation, Partitions};
use wire::Str;
use wire::offset_spec::EARLIEST;

use super::applications::{Applications, has_all_inputs, has_late_marker};
use super::saved::{Save, State, unsaved};
use super::topic::TopicPlan;
use super::{Reversal, SavedRecord, Surplus};
use crate::coordinator::{abort_transactions, frozen_ends, schemas};
use crate::error::During as _;
use crate::link::{Goal, Link, Source};
use crate::offsets::{self, Position};
use crate::reader::Reader;
use crate::services::{self, Role};
use crate::state::{Change, Group, Key};
use crate::{Error, Links, gate, layout, rewind};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
/// After a crash, groups keep their former members for a session timeout, by default 45 s.
pub(super) const MEMBERS_TIMEOUT: Duration = Duration::from_secs(60);

impl Reversal {
    /// Gives `save` every record that it removes, also those that came after the plan, and `None` when
    /// they must be durable. Then it truncates the topics and creates the link from `new`.
    ///
    /// # Errors
    /// A record cannot be read or saved, or a request fails. A new plan continues from there.
    pub fn execute<'a>(
        mut self,
        links: &'a Links,
        new: &'a Source,
        save: Save<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (old, name) = (self.old.cluster.clone(), self.name.clone());
            let (store, link, _) = links.find(&name)?;
            let found = layout::of(&new.client(old.env())?, Some(&[]), "the new source").await?;
            layout::check_identity(
                &found.cluster_id,
                &layout::local(&links.cluster, Some(&[])).await?.cluster_id,
            )?;
            if self.old.report(&name).is_ok() {
                self.old.delete(&name).await?;
            }
            let mut used_offsets = link.reversing.clone().unwrap_or_default();
            let progress = |reversing| {
                store.write(vec![
                    Key::Link.put(&name, &Link { goal: Goal::Reversed, reversing, ..link.clone() }),
                ])
            };
            // This ends the first link's attempts to fence the old source.
            progress(Some(used_offsets.clone())).await?;
            let ends = Box::pin(self.demote()).await?;
            let mut records = Box::pin(self.rewind_groups(&ends)).await?;
            records.extend(
                self.access.owned.iter().map(|it| Key::Copied(&it.key()).put(&name, &true)),
            );
            let mut applications = Applications::default();
            for (topic, plan) in &self.topics {
                let saving =
                    self.save(&links.cluster, (topic, plan), &ends[topic], &mut applications, save);
                Box::pin(saving).await?;
                if !self.state.services.is_internal(topic)
                    && !plan.truncated(&ends[topic]).is_empty()
                {
                    used_offsets.entry(topic.to_string()).or_insert_with(|| ends[topic].clone());
                }
            }
            // Those of tenants are part of the surplus.
            let strays = self.strays.remove(system_topics::SCHEMAS).unwrap_or_default();
            for stray in &strays {
                save(Some(&SavedRecord::of_schema(&stray.key, &stray.value))).map_err(unsaved)?;
            }
            save(None).map_err(unsaved)?;
            progress(Some(used_offsets.clone())).await?;
            for (topic, plan) in &self.topics {
                Box::pin(plan.apply(&old, &name, &ends[topic])).await?;
            }
            schemas::write(&old, strays.into_iter().map(|it| (it.key, None)).collect()).await?;
            let back = Link { used_offsets, ..self.link_back() };
            self.old.create_with(&name, new, back, records).await?;
            progress(None).await
        })
    }

    fn link_back(&self) -> Link {
        let mut link = Link {
            options: self.options.clone(),
            used_schema_ids: self.used_schema_ids.clone(),
            ..Link::default()
        };
        for (topic, plan) in &self.topics {
            let switch =
                self.state.topics[topic.as_str()].switch.as_ref().or(self.state.switch.as_ref());
            link.continued.insert(topic.to_string(), switch.map_or(0, |it| it.began_ms));
            link.own_retention.extend(plan.has_own_retention.then(|| topic.to_string()));
        }
        link
    }

    /// Stops the old source's services, shuts out its producers, and returns the final log ends.
    async fn demote(&self) -> Result<BTreeMap<Str, Vec<i64>>, Error> {
        let (old, name) = (&self.old.cluster, &self.name);
        let (defining, others): (Vec<Str>, Vec<Str>) = self
            .topics
            .keys()
            .cloned()
            .partition(|it| self.state.services.has(it, Role::Definitions));
        let deadline = old.env().now() + STOP_TIMEOUT;
        for topics in [defining, others] {
            // This gate still admits the markers of transactions that are committed already.
            for topic in &topics {
                gate::set(old, topic, Some(&gate::fenced(name))).await?;
            }
            while let Some(topic) = services::running(old, &topics).await? {
                if old.env().now() > deadline {
                    return Err(Error::Unavailable(format!(
                        "the old source's service of topic {topic} does not stop; run this again"
                    )));
                }
                old.env().sleep(POLL_INTERVAL).await;
            }
        }
        let mut all = BTreeMap::new();
        for (topic, plan) in &self.topics {
            gate::set(old, topic, Some(&gate::stopping(name))).await?;
            let ends = frozen_ends(old, topic, name).await?;
            let is_as_planned = plan.holds_for(old, &ends).await?;
            if !is_as_planned || ends.len() != plan.ends.len() || plan.has_new_trims(old).await? {
                return Err(Error::Unavailable(format!(
                    "topic {topic} of the old source has changed since the plan; it is read-only now, so run this again"
                )));
            }
            all.insert(topic.clone(), ends);
        }
        Ok(all)
    }

    async fn save(
        &self,
        new: &Cluster,
        (topic, plan): (&Str, &TopicPlan),
        ends: &[i64],
        applications: &mut Applications,
        save: Save<'_>,
    ) -> Result<(), Error> {
        let (old, surplus) = (&self.old.cluster, plan.surplus(ends));
        if surplus.is_empty() {
            return Ok(());
        }
        // An open transaction would hide the committed records after it.
        let partitions: Vec<i32> = surplus.iter().map(|it| it.partition).collect();
        abort_transactions(old, topic, &self.name, &partitions).await?;
        let starts =
            layout::offsets_of(old, (topic.clone(), ends.len() as i32), (EARLIEST, false)).await?;
        let is_internal = self.state.services.is_internal(topic);
        let has_inputs = has_all_inputs(&self.state);
        for Surplus { partition, start, end, .. } in surplus {
            let (at, index) = ((topic.clone(), partition), partition as usize);
            let (start, (first_copied, copied_end)) =
                (start.max(starts[index]), plan.copied[index]);
            let results = if is_internal {
                Vec::new()
            } else {
                Box::pin(applications.results(old, topic, partition, start..end)).await?
            };
            let result_at = |offset: i64| {
                let next = results.get(results.partition_point(|it| it.offsets.end <= offset));
                next.filter(|it| it.offsets.contains(&offset))
            };
            let mut all = Reader::new(old, &at, (start, end), Isolation::ReadUncommitted);
            let mut committed = Reader::new(old, &at, (start, end), Isolation::ReadCommitted);
            let [mut copied, mut visible] = [Isolation::ReadUncommitted, Isolation::ReadCommitted]
                .map(|it| Reader::new(new, &at, (start.max(first_copied), copied_end), it));
            while let Some(record) = all.next().await? {
                let state = match record.offset {
                    _ if is_internal => State::Internal,
                    offset if !committed.has(offset).await? => State::Aborted,
                    offset if rewind::was_saved(&self.state, topic, partition, offset) => {
                        State::Copied
                    }
                    // Only a copy that the failover has aborted is missing.
                    offset
                        if offset < copied_end
                            && (!copied.has(offset).await? || visible.has(offset).await?) =>
                    {
                        State::Copied
                    }
                    _ if self.has_stray_schema(&record) => State::SchemaDeleted,
                    _ if self.job_outputs.contains(topic.as_str()) => State::JobOutput,
                    _ => State::Committed,
                };
                let mut saved = SavedRecord::new(&record, state);
                if let Some(run) = result_at(record.offset) {
                    let is_late = has_late_marker(&self.state, run, copied_end);
                    saved = saved.into_result(has_inputs && !is_late && !applications.are_unknown);
                }
                save(Some(&saved)).map_err(unsaved)?;
            }
        }
        Ok(())
    }

    fn has_stray_schema(&self, record: &ConsumedRecord) -> bool {
        let of_tenant = record
            .topic
            .split_once('.')
            .map(|(tenant, _)| system_topics::for_tenant(system_topics::SCHEMAS, tenant));
        let strays = of_tenant
            .and_then(|it| self.strays.get(it.as_str()))
            .or_else(|| self.strays.get(system_topics::SCHEMAS));
        let is_stray =
            |id: i32| strays.into_iter().flatten().any(|it| !it.is_known && it.id == i64::from(id));
        let mut parts = [&record.key, &record.value].into_iter().flatten();
        parts.any(|it| matches!(it[..], [0, a, b, c, d, ..] if is_stray(i32::from_be_bytes([a, b, c, d]))))
    }

    /// Moves the groups out of the surplus. Returns records by which the new link takes any
    /// lower offset of the new source for a reset, unless the group has stayed here.
    async fn rewind_groups(&self, ends: &BTreeMap<Str, Vec<i64>>) -> Result<Vec<Change>, Error> {
        let env = self.old.cluster.env();
        let deadline = env.now() + MEMBERS_TIMEOUT;
        loop {
            match self.try_to_rewind_groups(ends).await? {
                Ok(records) => return Ok(records),
                Err(_) if env.now() < deadline => env.sleep(POLL_INTERVAL * 10).await,
                Err(id) => {
                    return Err(Error::Unavailable(format!(
                        "group {id} of the old source has read records that are to be truncated, and would skip those that \
                         replace them; stop its consumers, and run this again"
                    )));
                }
            }
        }
    }

    /// `Err` inside names a group that cannot be moved, because it has members.
    async fn try_to_rewind_groups(
        &self,
        ends: &BTreeMap<Str, Vec<i64>>,
    ) -> Result<Result<Vec<Change>, Str>, Error> {
        let (old, mut records) = (&self.old.cluster, Vec::new());
        for group in offsets::groups(old).await.during("list the old source's groups")? {
            let (id, mut known, mut due) = (&group.group_id, Group::default(), Partitions::new());
            let step = format!("rewind group {id} in the old source");
            for (key, position) in offsets::read(old, &group).await.during(&step)? {
                let Some(plan) = self.topics.get(&key.0) else { continue };
                let limit = plan.group_offset_max(key.1, &ends[&key.0]);
                known
                    .offsets
                    .entry(key.0.to_string())
                    .or_default()
                    .insert(key.1, position.offset.min(limit));
                // A share group may also have acknowledged records above its start offset.
                let is_truncated = || plan.truncated(&ends[&key.0]).contains(&key.1);
                if position.offset > limit || (offsets::is_share_group(&group) && is_truncated()) {
                    due.insert(key, Position { offset: position.offset.min(limit), ..position });
                }
            }
            match offsets::write(old, &group, &due).await {
                Err(error) if offsets::has_members(&error) => return Ok(Err(id.clone())),
                result => result.during(&step)?,
            }
            let has_moved = offsets::is_idle(&group) || id.contains(system_topics::SQL_PREFIX);
            records.extend(
                (has_moved && !known.offsets.is_empty())
                    .then(|| Key::Group(id).put(&self.name, &known)),
            );
        }
        Ok(Ok(records))
    }
}
