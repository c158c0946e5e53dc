//! The command's part of a failover: the brokers wait until it has saved the records after the cut.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use backup::Fencing;
use client_core::{BoxFuture, Cluster, Isolation};
use wire::Str;
use wire::offset_spec::EARLIEST;

use super::{CutAll, Tails, Truncation, at, jobs, tail, why_no_cut};
use crate::link::{Goal, Link};
use crate::reader::Reader;
use crate::reverse::saved::{Save, State, unsaved};
use crate::state::{Key, LinkState};
use crate::{Command, Error, Links, SavedRecord, Scope, SwitchPlan, layout};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLLS: usize = 1_200;

impl Links {
    /// Says what [`cut_all_topics`](Self::cut_all_topics) would do.
    ///
    /// # Errors
    /// The link has no exact cut, or a switch without one has begun.
    pub fn plan_cut_of_all_topics(&self, name: &str, fence: bool) -> Result<SwitchPlan, Error> {
        let (_, link, mut state) = self.find(name)?;
        let has_begun = link.goal == Goal::Failover || state.switch.is_some();
        let reason = match &state.exact_cut {
            _ if has_begun && !link.cuts_all_topics() => "the link is being switched already",
            None => why_no_cut(&state),
            Some(cut) if cut.lacks_groups => "the source has too many group offsets",
            Some(_) => {
                state.link = Some(Link { cut_all: Some(CutAll::Unsaved), ..link });
                let scope = Scope { fence: Fencing::from_choice(Some(fence)), ..Scope::default() };
                let report = self.report(name)?;
                return SwitchPlan::new(
                    &state,
                    &report,
                    Command::Failover,
                    &scope,
                    &Tails::default(),
                );
            }
        };
        Err(Error::Rejected(format!("cannot end all topics at an exact cut: {reason}")))
    }

    /// Begins a failover that ends all topics at the last exact cut. It first gives `save` the records
    /// that this removes or aborts, and `None` when they must be durable.
    ///
    /// # Errors
    /// As the plan, or a record cannot be read or saved. Nothing is removed then, and the topics stay
    /// closed until this or an ordinary failover is run again.
    pub fn cut_all_topics<'a>(
        &'a self,
        name: &'a str,
        fence: bool,
        save: Save<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.find(name)?.0.catch_up().await?;
            self.plan_cut_of_all_topics(name, fence)?;
            Box::pin(self.fail_over_saving(name, fence, true, save)).await
        })
    }

    /// Begins an ordinary failover, and first gives `save` the records of the topics that it takes back
    /// for their transactions.
    ///
    /// # Errors
    /// As [`cut_all_topics`](Self::cut_all_topics).
    pub fn cut_transactions<'a>(
        &'a self,
        name: &'a str,
        fence: bool,
        save: Save<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.find(name)?.0.catch_up().await?;
            let (_, link, state) = self.find(name)?;
            let has_begun = link.goal == Goal::Failover || state.switch.is_some();
            if has_begun && link.cut_all.is_none() {
                return Ok(());
            }
            Box::pin(self.fail_over_saving(name, fence, false, save)).await
        })
    }

    async fn fail_over_saving(
        &self,
        name: &str,
        fence: bool,
        has_all_topics: bool,
        save: Save<'_>,
    ) -> Result<(), Error> {
        let (store, mut link, _) = self.find(name)?;
        if matches!(link.cut_all, Some(CutAll::Saved { .. })) {
            return Ok(());
        }
        (link.goal, link.part, link.fences) = (Goal::Failover, None, fence);
        link.cut_all = Some(CutAll::Unsaved);
        link.keeps_other_topics = !has_all_topics;
        store.write(vec![Key::Link.put(name, &link)]).await?;
        let state = self.planned(name, has_all_topics).await?;
        let rewind = state.rewind.clone().unwrap_or_default();
        let mut open = BTreeMap::new();
        for (topic, truncation) in &rewind.topics {
            if rewind.saves(topic) && !jobs::is_query_state(&state, topic) {
                let saved = save_topic(&self.cluster, &state, topic, truncation, save);
                open.append(&mut Box::pin(saved).await?);
            }
        }
        save(None).map_err(unsaved)?;
        store.catch_up().await?;
        // Another failover may have taken over meanwhile.
        self.planned(name, has_all_topics).await?;
        link.cut_all = Some(CutAll::Saved { open });
        store.write(vec![Key::Link.put(name, &link)]).await
    }

    /// Waits until the brokers have frozen the topics.
    async fn planned(&self, name: &str, has_all_topics: bool) -> Result<Box<LinkState>, Error> {
        for _ in 0..POLLS {
            let (_, link, state) = self.find(name)?;
            if link.cut_all != Some(CutAll::Unsaved)
                || link.cuts_all_topics() != has_all_topics
                || self.report(name)?.phase.has_ended()
            {
                let text = "the failover has gone on without this command; do not replay its file";
                return Err(Error::Rejected(text.to_owned()));
            }
            if state.rewind.as_ref().is_some_and(|it| it.has_all_topics == has_all_topics) {
                return Ok(Box::new(state));
            }
            self.cluster.env().sleep(POLL_INTERVAL).await;
        }
        let problems = self.report(name)?.problems.join("; ");
        Err(Error::Unavailable(format!(
            "the topics are not frozen yet, so run this again: {problems}"
        )))
    }
}

/// Returns the offsets of the open transactions.
async fn save_topic(
    cluster: &Cluster,
    state: &LinkState,
    name: &str,
    truncation: &Truncation,
    save: Save<'_>,
) -> Result<BTreeMap<String, Vec<Range<i64>>>, Error> {
    let (topic, mut open) = (Str::copy_from(name), BTreeMap::<String, Vec<_>>::new());
    let count = truncation.copied.len() as i32;
    let starts = layout::offsets_of(cluster, (topic.clone(), count), (EARLIEST, false)).await?;
    let found = state.exact_cut.as_ref().zip(state.topics.get(name));
    let stable = found.and_then(|(cut, it)| cut.of(name, it)).unwrap_or_default().stable;
    let is_output = state.jobs.as_ref().is_some_and(|it| it.outputs.contains(name));
    let producers = state.exact_cut.as_ref().map(|cut| cut.producers(&jobs::queries(state), name));
    let is_other =
        |id: i64| producers.as_ref().is_some_and(|it| !it.is_empty() && !it.contains(&id));
    let is_internal = state.services.is_internal(name);
    for (index, cut) in truncation.cuts() {
        let (start, end) =
            (at(&stable, index).max(at(&starts, index)), at(&truncation.copied, index));
        let runs = tail::read(cluster, &topic, index, start..end, cut).await?;
        for run in runs.iter().filter(|it| it.is_committed.is_none()) {
            open.entry(format!("{name}/{index}")).or_default().push(run.offsets.clone());
        }
        let partition = (topic.clone(), index);
        let mut reader = Reader::new(cluster, &partition, (start, end), Isolation::ReadUncommitted);
        while let Some(record) = reader.next().await? {
            let run = runs.get(runs.partition_point(|it| it.offsets.end <= record.offset));
            let Some(run) = run.filter(|it| it.offsets.contains(&record.offset)) else { continue };
            let outcome = match run.is_committed {
                _ if is_internal => State::Internal,
                None | Some(false) => State::Aborted,
                _ if is_other(run.producer_id) => State::OtherProducer,
                _ if is_output => State::JobOutput,
                _ => State::Committed,
            };
            let is_result =
                state.jobs.as_ref().is_some_and(|it| it.committers.contains(&run.producer_id));
            let saved = SavedRecord::new(&record, outcome).with_result(is_result);
            save(Some(&saved)).map_err(unsaved)?;
        }
    }
    Ok(open)
}
