//! The command's part of a cut of all topics: the brokers wait until it has saved the later records.

use std::time::Duration;

use backup::Fencing;
use client_core::BoxFuture;

use super::later_records::{LaterRecords, OpenRanges};
use super::{CutAll, Tails, jobs, why_no_cut};
use crate::link::{Goal, Link};
use crate::reverse::saved::{Save, unsaved};
use crate::state::{Key, LinkState};
use crate::{Command, Error, Links, Scope, SwitchPlan};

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
            Box::pin(self.fail_over_saving(name, fence, save)).await
        })
    }

    async fn fail_over_saving(&self, name: &str, fence: bool, save: Save<'_>) -> Result<(), Error> {
        let (store, mut link, _) = self.find(name)?;
        if matches!(link.cut_all, Some(CutAll::Saved { .. })) {
            return Ok(());
        }
        (link.goal, link.part, link.fences) = (Goal::Failover, None, fence);
        link.cut_all = Some(CutAll::Unsaved);
        store.write(vec![Key::Link.put(name, &link)]).await?;
        let state = self.planned(name).await?;
        let rewind = state.rewind.clone().unwrap_or_default();
        let mut open = OpenRanges::new();
        for (topic, truncation) in &rewind.topics {
            if !jobs::is_query_state(&state, topic) {
                let mut records =
                    LaterRecords::new(&self.cluster, &state, topic, truncation).await?;
                while let Some(record) = Box::pin(records.next()).await? {
                    save(Some(&record)).map_err(unsaved)?;
                }
                open.append(&mut records.open);
            }
        }
        save(None).map_err(unsaved)?;
        store.catch_up().await?;
        // Another failover may have taken over meanwhile.
        self.planned(name).await?;
        link.cut_all = Some(CutAll::Saved { open });
        store.write(vec![Key::Link.put(name, &link)]).await
    }

    /// Waits until the brokers have frozen the topics.
    async fn planned(&self, name: &str) -> Result<Box<LinkState>, Error> {
        for _ in 0..POLLS {
            let (_, link, state) = self.find(name)?;
            if link.cut_all != Some(CutAll::Unsaved) || self.report(name)?.phase.has_ended() {
                let text = "the failover has gone on without this command; do not replay its file";
                return Err(Error::Rejected(text.to_owned()));
            }
            if state.rewind.as_ref().is_some_and(|it| it.has_all_topics) {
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
