//! Waits until a persistent query has processed what its topics hold now.
//!
//! Only the brokers are asked, so it does not matter which servers run the tasks. A task commits its
//! input offsets after or with its output. So once one stage has passed its ends, the ends of the
//! next stage's topics cover all that follows from them.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, Isolation, TopicPartition};
use env::Instant;
use ottla_streams::Cuts;
use sorting::CollectMap as _;
use sql::QueryDefinition;
use sql_scalar::{Error, code};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::Severity;
use crate::error::Result;
use crate::facts;
use crate::queries::offsets;
use crate::session::Session;

/// The pause between two polls is a tenth of the wait so far, within these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(10);
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How often the client hears what a wait is for.
pub(super) const NOTICE_INTERVAL: Duration = Duration::from_secs(5);

type Offsets = BTreeMap<TopicPartition, i64>;

struct Wait<'a> {
    session: &'a Session,
    query: &'a QueryDefinition,
    pace: Pace,
}

/// The pauses, notices and time limit of a wait that polls.
pub(super) struct Pace {
    began: Instant,
    told: Instant,
}

impl Pace {
    pub(super) fn new(session: &Session) -> Self {
        let now = session.server.env.now();
        Self { began: now, told: now }
    }

    pub(super) fn is_notice_due(&self, session: &Session) -> bool {
        session.server.env.now() >= self.told + NOTICE_INTERVAL
    }

    /// Sends a notice, or fails with its text after the session's time limit.
    pub(super) fn tell(&mut self, session: &Session, message: String) -> Result<()> {
        self.told = session.server.env.now();
        let waited = self.told.saturating_duration_since(self.began);
        if session.wait_max.is_some_and(|limit| waited >= limit) {
            return Err(Error::new(code::QUERY_CANCELED, format!("timed out {message}")).into());
        }
        session.notices.push(Severity::Notice, message);
        Ok(())
    }

    pub(super) async fn sleep(&self, session: &Session) {
        let env = &session.server.env;
        env.sleep(pause_after(env.now().saturating_duration_since(self.began))).await;
    }
}

pub(super) fn pause_after(waited: Duration) -> Duration {
    (waited / 10).clamp(PAUSE_MIN, PAUSE_MAX)
}

/// The number of offsets from the positions to the ends.
fn distance(ends: &Offsets, positions: impl IntoIterator<Item = i64>) -> i64 {
    ends.values().zip(positions).map(|(end, position)| (end - position).max(0)).sum()
}

fn source_topics(query: &QueryDefinition) -> Vec<String> {
    query.sources.iter().map(|it| it.topic.clone()).collect()
}

/// The topics between the stages of a query.
fn exchange_topics(query: &QueryDefinition, group: &str) -> Vec<String> {
    let mut topics = query.internal_topics(group);
    topics.retain(|topic| topic.ends_with("-repartition"));
    topics
}

impl Session {
    /// Whether a query without epochs has processed its input in all stages. With `before_ms`, each
    /// input partition counts only up to its first record of that time. It does not wait.
    pub(super) async fn has_processed(
        &self,
        query: &QueryDefinition,
        before_ms: Option<i64>,
    ) -> Result<bool> {
        let group = self.server.config.group_of(&query.id);
        let mut wait = Wait { session: self, query, pace: Pace::new(self) };
        let exchanges = exchange_topics(query, &group);
        for (topics, before_ms) in [(source_topics(query), before_ms), (exchanges, None)] {
            let mut ends = wait.ends(&topics).await?;
            if let Some(time) = before_ms {
                let firsts = wait.list(&ends, (time, Isolation::ReadUncommitted)).await?;
                for (end, first) in ends.values_mut().zip(firsts).filter(|(_, first)| *first >= 0) {
                    *end = first;
                }
            }
            let starts = wait.list(&ends, (EARLIEST, Isolation::ReadUncommitted)).await?;
            if wait.lag(&group, &ends, &starts).await? > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn catch_up(&self, query: &QueryDefinition) -> Result<()> {
        let group = self.server.config.group_of(&query.id);
        let mut wait = Wait { session: self, query, pace: Pace::new(self) };
        let mut ends = wait.ends(&source_topics(query)).await?;
        wait.processed(&group, &ends).await?;
        let exchanges = exchange_topics(query, &group);
        let depth = query.plan()?.exchange_depth().unwrap_or(exchanges.len());
        for _ in 0..if query.has_epochs() { 0 } else { depth } {
            let before = std::mem::replace(&mut ends, wait.ends(&exchanges).await?);
            if before == ends {
                break;
            }
            wait.processed(&group, &ends).await?;
        }
        if query.has_epochs() {
            Box::pin(wait.published()).await?;
        }
        // The markers of a transaction may reach the group's offsets before they reach the sink.
        let sinks: Vec<_> = query.sink.iter().map(|it| it.topic.clone()).collect();
        let ends = wait.ends(&sinks).await?;
        while wait.has_open_transaction(&ends).await? {
            wait.pause("its topic has an open transaction").await?;
        }
        Ok(())
    }
}

impl Wait<'_> {
    async fn list(&self, partitions: &Offsets, which: (i64, Isolation)) -> Result<Vec<i64>> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        Box::pin(offsets(&self.session.server.own.cluster, partitions, which)).await
    }

    /// The high watermarks, since committed records can follow those of an open transaction.
    async fn ends(&mut self, topics: &[String]) -> Result<Offsets> {
        let mut partitions = Offsets::new();
        for topic in topics {
            let count = loop {
                match facts::layout(&self.session.server.own.cluster, topic).await? {
                    Some((count, _)) => break count,
                    None => self.pause("one of its topics does not exist").await?,
                }
            };
            partitions.extend((0..count).map(|index| ((Str::copy_from(topic), index), 0)));
        }
        let ends = self.list(&partitions, (LATEST, Isolation::ReadUncommitted)).await?;
        Ok(partitions.into_keys().zip(ends).collect_map())
    }

    async fn has_open_transaction(&self, ends: &Offsets) -> Result<bool> {
        Ok(distance(ends, self.list(ends, (LATEST, Isolation::ReadCommitted)).await?) > 0)
    }

    /// It needs the `starts` of the partitions, since a task commits nothing for one without records.
    async fn lag(&self, group: &str, ends: &Offsets, starts: &[i64]) -> Result<i64> {
        let (cluster, group) = (&self.session.server.own.cluster, Str::copy_from(group));
        let admin = Admin::new(cluster);
        let committed = cluster.retrying(|| admin.group_offsets(&group, None)).await?;
        let positions = (ends.keys().zip(starts))
            .map(|(id, start)| committed.get(id).map_or(*start, |it| it.offset.max(*start)));
        // A task that commits in the middle of its work counts as one offset behind.
        let is_behind = |metadata: &str| {
            let entries = Cuts::commit_entries(&mut std::iter::once(metadata));
            entries.get(sql::BEHIND_ENTRY) == Some(&1)
        };
        let behind = ends.keys().filter_map(|id| committed.get(id));
        let behind = behind.filter(|it| !self.query.has_epochs() && is_behind(&it.metadata));
        Ok(distance(ends, positions) + behind.count() as i64)
    }

    async fn processed(&mut self, group: &str, ends: &Offsets) -> Result<()> {
        let mut starts = self.list(ends, (EARLIEST, Isolation::ReadUncommitted)).await?;
        loop {
            let mut reason = match self.lag(group, ends, &starts).await? {
                0 => return Ok(()),
                behind => format!("its lag is {behind}"),
            };
            if self.pace.is_notice_due(self.session) {
                starts = self.list(ends, (EARLIEST, Isolation::ReadUncommitted)).await?;
                if self.has_open_transaction(ends).await? {
                    reason += ", and an input topic has an open transaction";
                }
            }
            self.pause(&reason).await?;
        }
    }

    /// Waits for the first epoch, and for that of the last record that the view has read.
    async fn published(&mut self) -> Result<()> {
        let mut goal = None;
        loop {
            let progress = crate::epochs::progress(&self.session.server, &self.query.id).await?;
            if progress.ended() >= *goal.get_or_insert_with(|| progress.begun.max(1)) {
                return Ok(());
            }
            self.pause("it has not applied all of a commit yet").await?;
        }
    }

    /// Fails if the query has stopped.
    async fn pause(&mut self, reason: &str) -> Result<()> {
        let session = self.session;
        session.server.check_running()?;
        if let Some(stoppage) = session.stoppage(self.query).await {
            let message = format!("the view cannot catch up: {stoppage}");
            return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        if self.pace.is_notice_due(session) {
            for source in &self.query.sources {
                Box::pin(session.check_not_stalled(source)).await?;
            }
            let mut message =
                format!("waiting for {}: {reason}", session.name_of(self.query).await);
            if let Some(error) = session.retried(self.query).await {
                message = format!("{message}; it is retrying: {error}");
            }
            self.pace.tell(session, message)?;
        }
        self.pace.sleep(session).await;
        Ok(())
    }
}
