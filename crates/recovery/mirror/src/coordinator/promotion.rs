//! What keeps a promotion, of the link or of a part, from losing and repeating nothing.

use std::collections::BTreeSet;

use client_core::Cluster;
use wire::Str;
use wire::offset_spec::LATEST;

use super::{Coordinator, Ends, Step, fence, groups, log_starts};
use crate::link::Part;
use crate::report::LinkReport;
use crate::services::{self, Role};
use crate::state::LinkState;
use crate::{Error, layout};

/// The source is taken for idle when nothing has changed there for this long.
const QUIET_MS: i64 = 2_000;
/// The source is fenced only once the mirror is this close, so that its clients wait briefly.
const FENCE_LAG_MS: i64 = 10_000;

impl Coordinator {
    /// Fences the source as far as that is due, and returns what the promotion waits for.
    pub(super) async fn waiting_for(&mut self, part: Option<&Part>) -> Option<String> {
        self.obstacle(part)
            .await
            .unwrap_or_else(|error| Some(format!("a problem to be fixed: {error}")))
    }

    async fn obstacle(&mut self, part: Option<&Part>) -> Result<Option<String>, Error> {
        self.fill_status();
        let context = std::sync::Arc::clone(&self.context);
        let state = LinkState {
            status: Some(self.status.clone()),
            ..context.store.with(&context.name, Clone::clone)
        };
        let Some(mut report) = LinkReport::of(&context.name, &state, self.status.time_ms) else {
            return Ok(Some("the link, which was deleted".to_owned()));
        };
        let (filter, mut topics) = (context.link.options.topics.compile()?, BTreeSet::new());
        for name in state.topics.keys().filter(|name| state.follows(name)) {
            let is_awaited = part.map_or_else(
                || Ok(state.services.topics.contains_key(name) || filter.accepts(name)?),
                |part| Ok::<_, Error>(part.topics.contains_key(name)),
            )?;
            topics.extend(is_awaited.then(|| Str::copy_from(name)));
        }
        report.topics.retain(|it| topics.contains(it.name.as_str()));
        if let Some(problem) = self.problem(&report, part) {
            return Err(Error::Rejected(problem));
        }
        let lag: i64 = report.topics.iter().map(|it| it.lag_records).sum();
        let copying = Some(format!("{lag} records to be copied"));
        if report.topics.iter().any(|it| it.is_first_copy || it.lag_ms > FENCE_LAG_MS) {
            return Ok(copying);
        }
        let source = self.source()?;
        if let Some(topic) = self.fence(&source, &state, &topics).await? {
            return Ok(Some(format!(
                "the source's service or subscription of topic {topic} to stop"
            )));
        }
        let mut ends = self.ends.source.clone();
        ends.retain(|name, _| topics.contains(name));
        if report.topics.iter().any(|it| self.status.behind.contains_key(&it.name))
            || self.ends.unknown.keys().any(|it| topics.contains(it))
            || ends.iter().any(|(name, it)| self.ends.local.get(name) != Some(it))
        {
            return Ok(copying);
        }
        if let Some(activity) = self.activity(&ends, part) {
            return Ok(Some(activity));
        }
        // A broker that is behind may not know of a new topic, partition or ACL.
        if self.is_source_behind {
            return Ok(Some("the source's brokers to agree on the metadata".to_owned()));
        }
        // The mirror has every batch of the source, so its open transactions are the source's.
        let counts: Vec<_> =
            ends.iter().map(|(name, ends)| (name.clone(), ends.len() as i32)).collect();
        let stable = layout::offsets(&context.local, &counts, (LATEST, true)).await?;
        let open = ends
            .keys()
            .find(|name| stable.get(*name).and_then(|it| it.as_ref().ok()) != ends.get(*name));
        if let Some(name) = open {
            return Ok(Some(format!("an open transaction in topic {name} to end")));
        }
        let behind = self.uncopied_group(&ends, part).await?;
        if behind.is_none() {
            // Otherwise, purged and redriven records would be delivered again.
            log_starts::apply(&context, &self.log_starts.latest, &ends).await?;
        }
        Ok(behind)
    }

    /// The problems of other teams' topics do not hold up a part.
    fn problem(&self, report: &LinkReport, part: Option<&Part>) -> Option<String> {
        if part.is_none() {
            return report.problems.first().cloned();
        }
        let steps = [
            Step::Source,
            Step::Exposure,
            Step::OldRecords,
            Step::Schemas,
            Step::Services,
            Step::Access,
            Step::Groups,
        ];
        let general = steps.iter().find_map(|step| self.notes.get(step)?.problems.first().cloned());
        let broken = report.topics.iter().find(|it| it.is_broken());
        general.or_else(|| broken.map(|it| format!("topic {} does not follow the source", it.name)))
    }

    /// Services stop first, while they can still write their last records and offsets. Returns a topic
    /// whose service has not stopped yet.
    async fn fence(
        &mut self,
        source: &Cluster,
        state: &LinkState,
        topics: &BTreeSet<Str>,
    ) -> Result<Option<Str>, Error> {
        let (context, services) = (&self.context, &state.services);
        let remote = layout::source(source, None, &context.link.cluster_id).await?;
        let those = |is_one: &dyn Fn(&str) -> bool| {
            Vec::from_iter(topics.iter().filter(|it| is_one(it)).cloned())
        };
        let stages = [
            (
                those(&|it| context.link.options.services && services.has(it, Role::Definitions)),
                true,
            ),
            (those(&|it| services.pushed.contains(it)), true),
            (
                those(&|it| {
                    context.link.fences
                        && (context.link.options.services || !services.topics.contains_key(it))
                }),
                false,
            ),
        ];
        for (topics, has_services) in stages {
            fence::record(context, &topics).await?;
            let has_changed = fence::set(context, source, &remote).await?;
            let running =
                services::running(source, if has_services { &topics } else { &[] }).await?;
            if has_changed || running.is_some() {
                self.watched_since_ms = context.now_ms();
            }
            if running.is_some() {
                return Ok(running);
            }
        }
        Ok(None)
    }

    fn activity(&self, ends: &Ends, part: Option<&Part>) -> Option<String> {
        let is_recent = |time_ms: &i64| self.status.time_ms - time_ms < QUIET_MS;
        if let Some(topic) =
            ends.keys().find(|it| self.ends.written.get(*it).is_some_and(is_recent))
        {
            return Some(format!("the source's producers of topic {topic} to stop"));
        }
        for ((group, topic), time_ms) in &self.groups.moved {
            let is_awaited = ends.contains_key(topic)
                || part.is_some_and(|it| it.groups.contains(group.as_str()));
            if is_awaited && is_recent(time_ms) {
                return Some(format!("the source's consumers of group {group} to stop"));
            }
        }
        is_recent(&self.watched_since_ms).then(|| "the source to be idle for 2 s".to_owned())
    }

    /// Commits the final offsets. They need no cut: what their groups have written is here or on its way.
    async fn uncopied_group(
        &mut self,
        ends: &Ends,
        part: Option<&Part>,
    ) -> Result<Option<String>, Error> {
        let is_named = |id: &str| part.is_some_and(|it| it.groups.contains(id));
        let mut readings = self.groups.latest.clone();
        readings.retain(|id, it| {
            is_named(id) || it.positions.keys().any(|(topic, _)| ends.contains_key(topic))
        });
        // An older reading would pass for a reset.
        self.cut.iter_mut().for_each(|cut| cut.groups.retain(|id, _| !readings.contains_key(id)));
        let followed = self
            .context
            .store
            .with(&self.context.name, |state| self.ends.followed(state, groups::topics(&readings)));
        if let Some(problem) =
            self.groups.commit(&self.context, &readings, &followed).await?.problems.pop()
        {
            return Err(Error::Rejected(problem));
        }
        let behind = readings.keys().find(|id| {
            !self.groups.is_copied(id, if is_named(id) { &self.ends.source } else { ends })
        });
        Ok(behind.map(|id| format!("the records that group {id} has read to be copied")))
    }
}
