//! Follows the topics of a subscription.

use std::sync::Arc;
use std::time::Duration;

use sql::{ResultRow, Source};
use sql_dataflow::Moment;
use sql_scalar::{Error, code};

use super::{Input, Runner, SLICE_RECORDS};
use crate::error::Result;
use crate::queries::{Batches, Feed};
use crate::session::Session;
use crate::staleness::{Asked, TableVersions};
use crate::standard::Severity;
use crate::standard::reads::Timeline;

const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// How often a subscription looks whether its views still run.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

impl Runner {
    /// Queues a slice of records. Returns their number.
    fn take_slice(&mut self, inputs: &[usize], feed: &mut Feed) -> Result<usize> {
        let mut count = 0;
        while count < SLICE_RECORDS
            && let Some(record) = feed.pop()
        {
            for input in inputs {
                if inputs.len() == 1 || *self.inputs[*input].source.topic == *record.topic {
                    self.push(*input, &record)?;
                }
            }
            count += 1;
        }
        Ok(count)
    }

    /// Runs a subscription from one logical time to the next.
    pub(super) async fn follow(
        &mut self,
        inputs: &[usize],
        feed: &mut Feed,
        timeline: &mut Timeline,
        out: &Batches,
    ) -> Result<()> {
        let sources = Vec::from_iter(self.inputs.iter().map(|it| Arc::clone(&it.source)));
        let mut versions =
            Box::pin(self.session.server.captured_tables(&sources, Asked::Lately)).await.versions;
        while !self.is_done {
            Box::pin(self.check_views()).await?;
            Box::pin(feed.check_if_due()).await?;
            let timeout = self.wait_max();
            let Some(time_ms) = Box::pin(timeline.next(&self.session, timeout)).await? else {
                continue;
            };
            if !Box::pin(is_between_loads(&self.session, &sources, &mut versions)).await? {
                continue;
            }
            for (topic, bound) in &timeline.bounds {
                Box::pin(feed.set_bound(topic, bound)).await?;
            }
            if let Some(awaited_ms) = self.executor.awaited_ms() {
                Box::pin(feed.cover(awaited_ms)).await?;
            }
            self.stamps.begin(time_ms);
            loop {
                let count = self.take_slice(inputs, feed)?;
                let is_whole = feed.is_caught_up();
                if is_whole || self.is_live && !self.stamps.has_snapshot() {
                    self.flush(feed, time_ms, feed.complete_ms());
                }
                self.work(out).await?;
                if is_whole || self.is_done {
                    break;
                }
                if count < SLICE_RECORDS {
                    feed.fill(POLL_TIMEOUT).await?;
                } else {
                    tokio::task::yield_now().await;
                }
            }
            self.is_live = true;
            self.end_change(out).await;
        }
        Ok(())
    }

    pub(super) async fn end_change(&mut self, out: &Batches) {
        if let Some(values) = self.stamps.end() {
            self.is_done |= out.send(vec![ResultRow { values, tombstone: false }]).await.is_err();
        }
    }

    pub(super) async fn read(
        &mut self,
        inputs: &[usize],
        feed: &mut Feed,
        out: &Batches,
    ) -> Result<()> {
        loop {
            let count = self.take_slice(inputs, feed)?;
            self.is_live |= feed.is_caught_up();
            if self.is_live {
                if let Some(time_ms) = self.executor.awaited_ms() {
                    Box::pin(feed.cover(time_ms)).await?;
                }
                let (now_ms, complete_ms) =
                    (self.session.server.env.clock().wall_ms(), feed.complete_ms());
                self.stamps.begin(now_ms);
                self.flush(feed, now_ms, complete_ms);
                Box::pin(self.check_views()).await?;
            }
            self.work(out).await?;
            if self.stamps.has_snapshot() || self.is_live && feed.is_caught_up() {
                self.end_change(out).await;
            }
            if self.is_done {
                return Ok(());
            }
            if count < SLICE_RECORDS {
                let timeout = self.wait_max();
                feed.fill(timeout).await?;
            } else {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Moves the clock and the watermarks of a subscription, and makes it yield its changes.
    fn flush(&mut self, feed: &Feed, now_ms: i64, complete_ms: Option<i64>) {
        let mut partitions = vec![usize::MAX; self.executor.inputs().len()];
        for input in &self.inputs {
            partitions[input.index] = feed.partition_count(&input.source.topic);
        }
        self.executor.set_time(Moment { now_ms, complete_ms, partitions });
        if self.executor.future_rows() > 0 && !std::mem::replace(&mut self.has_future_rows, true) {
            let message = "a row is more than a day ahead of its record's timestamp, so it has not \
                           moved the watermark";
            self.session.notices.push(Severity::Warning, message.to_owned());
        }
        if self.executor.late_rows() > 0 && !std::mem::replace(&mut self.has_late_rows, true) {
            let message = "the subscription leaves out rows that are behind the watermark";
            self.session.notices.push(Severity::Warning, message.to_owned());
        }
        self.executor.flush();
    }

    /// Returns how long to wait for records: no longer than until the clock changes a row.
    fn wait_max(&self) -> Duration {
        let Some(due) = self.executor.timer_ms().filter(|_| self.is_live) else {
            return POLL_TIMEOUT;
        };
        let left = due - self.session.server.env.clock().wall_ms();
        Duration::from_millis(left.max(10).unsigned_abs()).min(POLL_TIMEOUT)
    }

    /// Warns once of each view that has stopped, and of each parked table, since silence would look
    /// like idle input. A client that cannot be warned gets an error.
    async fn check_views(&mut self) -> Result<()> {
        let (session, now) = (&self.session, self.session.server.env.now());
        if now < self.checked + CHECK_INTERVAL {
            return Ok(());
        }
        let (snapshot, mut stoppages) = (session.server.commands.snapshot(), Vec::new());
        let stopped = |reason| Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, reason);
        for Input { source, .. } in &self.inputs {
            if source.is_materialized_view()
                && snapshot.catalog.sources().all(|it| it.topic != source.topic)
            {
                return Err(stopped("a view of the subscription was dropped".to_owned()).into());
            }
            // A view waits for its tables, but the events of a load are no states of the table.
            if let Some(fault) = Box::pin(session.table_fault(source)).await {
                return Err(stopped(fault.text).into());
            }
            let mut inputs = Vec::new();
            for query in snapshot.catalog.upstream(source) {
                stoppages.extend(session.stoppage(&query).await);
                stoppages.extend(Box::pin(session.row_failure(source, &query)).await);
                inputs.extend(query.sources.iter().cloned());
            }
            for input in inputs {
                let fault = Box::pin(session.table_fault(&input)).await;
                stoppages.extend(fault.filter(|it| !it.is_loading).map(|it| it.text));
            }
        }
        for reason in stoppages.iter().filter(|it| !self.stoppages.contains(it)) {
            let message = format!("the subscription is stalled: {reason}");
            if session.wait_max.is_some() {
                return Err(stopped(message).into());
            }
            session.notices.push(Severity::Warning, message);
        }
        (self.checked, self.stoppages) = (now, stoppages);
        Ok(())
    }
}

/// Returns whether no source has loaded one of these tables since it had the `versions`, and updates
/// those. Fails while it does, since the events of a load are no states of the table.
async fn is_between_loads(
    session: &Session,
    sources: &[Arc<Source>],
    versions: &mut TableVersions,
) -> Result<bool> {
    let tables = session.current_tables(sources).await?;
    for source in sources.iter().filter(|it| tables.stale.contains_key(&it.topic)) {
        if let Some(fault) = Box::pin(session.table_fault(source)).await {
            return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, fault.text).into());
        }
    }
    let is_between = tables.are_current_since(versions);
    versions.extend(tables.versions);
    Ok(is_between)
}
