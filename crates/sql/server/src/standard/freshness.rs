//! When a read waits for a materialized view, and what it says about one that is not up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use security::Operation;
use sql::{Catalog, QueryDefinition, Source};
use sql_scalar::{Error, code, quote_ident};

use super::Severity;
use super::captured::LOAD_WAIT;
use super::reads::different_times;
use crate::commands::Snapshot;
use crate::epochs;
use crate::error::{Code, Result};
use crate::session::Session;
use crate::visibility::REDACTED;

/// Above this number of topics, all of them count as written.
const TOPICS_MAX: usize = 10_000;
/// How often a read that waits for a view looks whether a server is down.
const PEER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The writes of a session, which are numbered, and how many of them each view reflects.
#[derive(Default)]
pub(crate) struct Writes {
    count: u64,
    /// The last write to each topic. Other topics have `forgotten`.
    written: BTreeMap<String, u64>,
    forgotten: u64,
    /// By the view's topic.
    reflected: BTreeMap<String, u64>,
}

impl Writes {
    pub(crate) fn note(&mut self, topic: &str) {
        self.count += 1;
        if self.written.len() + self.reflected.len() > TOPICS_MAX {
            *self = Self { count: self.count, forgotten: self.count, ..Self::default() };
        }
        self.written.insert(topic.to_owned(), self.count);
    }

    fn are_missing_from(&self, view: &Source, upstream: &[Arc<QueryDefinition>]) -> bool {
        let reflected = self.reflected.get(&view.topic).unwrap_or(&0);
        let mut topics = upstream.iter().flat_map(|query| query.topics());
        topics.any(|topic| self.written.get(topic).unwrap_or(&self.forgotten) > reflected)
    }
}

/// The topics of these relations, and all that their rows are made of.
fn topics_under(catalog: &Catalog, sources: &[Arc<Source>]) -> BTreeSet<String> {
    let mut topics = BTreeSet::new();
    for source in sources {
        topics.insert(source.topic.clone());
        for query in catalog.upstream(source) {
            topics.extend(query.topics().cloned());
        }
    }
    topics
}

impl Session {
    /// Waits until a view reflects everything that was written before the call. Fails at a
    /// failing row, and returns whether every query could be checked for one.
    pub(super) async fn refresh(&self, catalog: &Catalog, view: &Source) -> Result<bool> {
        self.user.require(Operation::Read, &view.topic).await?;
        self.check_committed(&catalog.upstream(view))?;
        Box::pin(self.await_inputs(catalog, &catalog.upstream(view), None)).await?;
        let count = self.writes.lock().count;
        let mut is_checked = true;
        for query in catalog.upstream(view) {
            Box::pin(self.catch_up_or_successor(&query)).await?;
            if let Some(running) = self.server.queries.get(&query.id) {
                running.has_caught_up.store(true, Ordering::Relaxed);
            }
            match Box::pin(self.check_rows(view, &query)).await {
                // The brokers have shown that it has caught up, which needs no server to answer.
                Err(error) if error.code == Code::NotReady => is_checked = false,
                result => result?,
            }
        }
        self.writes.lock().reflected.insert(view.topic.clone(), count);
        Ok(is_checked)
    }

    /// Waits for the session's own writes, and for a view that may still be reading its history.
    /// Fails if it or a query under it has failed, or has a failing row. Warns if its rows are stale.
    pub(crate) async fn prepare_view(&self, view: &Source) -> Result<()> {
        let snapshot = self.server.commands.snapshot();
        let upstream = snapshot.catalog.upstream(view);
        self.check_committed(&upstream)?;
        Box::pin(self.await_inputs(&snapshot.catalog, &upstream, Some(LOAD_WAIT))).await?;
        let is_own = |it: &QueryDefinition| it.sink.as_ref().is_some_and(|it| it.name == view.name);
        let (mut reported, mut is_new) = (Vec::new(), false);
        for query in &upstream {
            let running = self.server.queries.get(&query.id);
            is_new |= !running.as_ref().is_some_and(|it| it.has_caught_up.load(Ordering::Relaxed));
            let Some(reason) = self.stoppage(query).await else { continue };
            if !snapshot.catalog.is_paused(&query.id) {
                // It may have failed on another server, where it is about to restart.
                if let Some(running) = running {
                    running.has_caught_up.store(false, Ordering::Relaxed);
                }
                return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, reason).into());
            }
            self.notices.push(Severity::Warning, format!("the result may be stale: {reason}"));
            reported.push(query.id.as_str());
        }
        Box::pin(self.check_first_results(&snapshot, &upstream)).await?;
        let lacks_writes = self.writes.lock().are_missing_from(view, &upstream);
        let is_switching = upstream.iter().any(|it| snapshot.catalog.is_held(&it.id));
        if is_switching && !lacks_writes {
            let message = "the result may be stale: a view is switching to its replacement";
            self.notices.push(Severity::Warning, message.to_owned());
            return Ok(());
        }
        let mut is_checked = false;
        if reported.is_empty() && (is_new || lacks_writes) {
            tokio::select! {
                biased;
                result = self.refresh(&snapshot.catalog, view) => is_checked = result?,
                () = Box::pin(self.warn_of_takeover(view)), if !lacks_writes => {}
            }
        }
        for query in &upstream {
            for source in &query.sources {
                self.check_input(source).await;
            }
            if let Some(error) = self.retried(query).await {
                let name = self.name_of(query).await;
                let message = format!("the result may be stale: {name} is retrying: {error}");
                self.notices.push(Severity::Warning, message);
                reported.push(query.id.as_str());
            }
            if is_checked {
                continue;
            }
            match Box::pin(self.check_rows(view, query)).await {
                Err(error) if error.code == Code::NotReady && !is_own(query) => {
                    let name = self.name_of(query).await;
                    let message = format!("the result may be stale: no server answers for {name}");
                    self.notices.push(Severity::Warning, message);
                }
                result => result?,
            }
        }
        self.warn_if_stale(&view.topic, &reported).await;
        Ok(())
    }

    /// While one of these queries is paused, a read takes the last result of each. Fails if one has
    /// none yet, since its empty or half-filled store would pass for a result.
    async fn check_first_results(
        &self,
        snapshot: &Snapshot,
        upstream: &[Arc<QueryDefinition>],
    ) -> Result<()> {
        let catalog = &snapshot.catalog;
        let Some(paused) = upstream.iter().find(|it| catalog.is_paused(&it.id)) else {
            return Ok(());
        };
        for query in upstream {
            let running = self.server.queries.get(&query.id);
            if running.is_some_and(|it| it.has_caught_up.load(Ordering::Relaxed)) {
                continue;
            }
            let (lack, cause) = if query.has_epochs() {
                if Box::pin(epochs::progress(&self.server, &query.id)).await?.done > 0 {
                    continue;
                }
                ("has no result yet", paused)
            } else if catalog.is_paused(&query.id) {
                let created_ms = snapshot.queries.get(&*query.id).map(|it| it.created_ms);
                if Box::pin(self.has_processed(query, created_ms)).await? {
                    continue;
                }
                ("has no complete result", query)
            } else {
                // It needs only what the paused query has already written.
                Box::pin(self.catch_up_or_successor(query)).await?;
                continue;
            };
            let mut message = format!("{} {lack}", self.name_of(query).await);
            if let Some(reason) = self.stoppage_with_remedy(cause).await {
                message = format!("{message}: {reason}");
            }
            return Err(Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into());
        }
        Ok(())
    }

    /// Fails if an input comes through a paused query that is behind, and another has newer records of
    /// the same topics. Only a query without epochs needs this: `reads` waits for the others.
    pub(super) async fn check_paused_inputs(&self, inputs: &[Arc<Source>]) -> Result<()> {
        if inputs.len() < 2 {
            return Ok(());
        }
        let snapshot = self.server.commands.snapshot();
        let catalog = &snapshot.catalog;
        let mut paused = Vec::new();
        for view in inputs.iter().filter(|it| it.is_materialized_view()) {
            paused.extend(catalog.upstream(view));
        }
        paused.retain(|it| !it.has_epochs() && catalog.is_paused(&it.id));
        for query in paused {
            let read = topics_under(catalog, &query.sources);
            let is_bypassed = inputs.iter().any(|other| {
                catalog.upstream(other).iter().all(|it| it.id != query.id)
                    && !topics_under(catalog, std::slice::from_ref(other)).is_disjoint(&read)
            });
            if is_bypassed
                && !Box::pin(self.has_processed(&query, None)).await?
                && let Some(reason) = Box::pin(self.stoppage_with_remedy(&query)).await
            {
                return Err(different_times(&reason));
            }
        }
        Ok(())
    }

    /// Returns once a server is down while a view has a standby. The view cannot catch up before the
    /// takeover, and the clients of that server come to this one meanwhile.
    async fn warn_of_takeover(&self, view: &Source) {
        let has_standby = || {
            let id = view.query_id.as_deref()?;
            let query = Arc::clone(self.server.commands.snapshot().catalog.query(id)?.plan().ok()?);
            let application = self.server.queries.get(id)?.application()?;
            let hosts = application.store_hosts(query.store()?, 0).ok()?;
            Some(!hosts.standbys.is_empty() && self.standby_lag_max().is_some())
        };
        loop {
            self.server.env.sleep(PEER_CHECK_INTERVAL).await;
            if has_standby() == Some(true) && self.has_silent_server(view).await {
                break;
            }
        }
        let message = "the result may be stale: a server of the view does not answer";
        self.notices.push(Severity::Warning, message.to_owned());
    }

    /// Whether a server of a view, or of a query below it, does not respond.
    async fn has_silent_server(&self, view: &Source) -> bool {
        let report = self.cluster_report(&Catalog::default()).await;
        let upstream = self.server.commands.snapshot().catalog.upstream(view);
        upstream.iter().any(|query| report.of(&query.id).any(|(_, report)| report.is_none()))
    }

    /// Fails if a view would lack the writes of the session's transaction block.
    pub(super) fn check_committed(&self, upstream: &[Arc<QueryDefinition>]) -> Result<()> {
        let mut topics = upstream.iter().flat_map(|query| query.topics());
        if self.pending.as_ref().is_some_and(|it| topics.any(|topic| it.lock().has(topic))) {
            let message =
                "a materialized view cannot reflect the uncommitted writes of this transaction";
            return Err(super::uncommitted(message.to_owned()));
        }
        Ok(())
    }

    /// Returns why a query makes no progress until somebody acts.
    pub(super) async fn stoppage(&self, query: &QueryDefinition) -> Option<String> {
        let catalog = &self.server.commands.snapshot().catalog;
        let state = if catalog.query(&query.id).is_none() {
            "was terminated".to_owned()
        } else if catalog.is_paused(&query.id) {
            "is paused".to_owned()
        } else {
            let cause = Box::pin(self.failure(&query.id)).await?;
            format!("has failed: {}", self.redacted(query, cause).await)
        };
        Some(format!("{} {state}", self.name_of(query).await))
    }

    /// As [`Self::stoppage`], with the statement that ends a pause.
    pub(super) async fn stoppage_with_remedy(&self, query: &QueryDefinition) -> Option<String> {
        let reason = Box::pin(self.stoppage(query)).await?;
        let snapshot = self.server.commands.snapshot();
        if !snapshot.catalog.is_paused(&query.id) || !self.may_name(query).await {
            return Some(reason);
        }
        let name = match snapshot.catalog.view_name(query) {
            Some(view) => quote_ident(&view),
            None => query.id.clone(),
        };
        Some(format!("{reason} until you run RESUME {name}"))
    }

    /// Returns the error that a query is retrying.
    pub(super) async fn retried(&self, query: &QueryDefinition) -> Option<String> {
        let application = self.server.queries.get(&query.id)?.application()?;
        let error = application.transient_error().map(|error| error.to_string());
        let error = error.or_else(|| crate::epochs::obstacle(&self.server, query))?;
        Some(self.redacted(query, error).await)
    }

    async fn redacted(&self, query: &QueryDefinition, error: String) -> String {
        if Box::pin(self.user.may_read_sources(query)).await { error } else { REDACTED.to_owned() }
    }

    pub(super) async fn name_of(&self, query: &QueryDefinition) -> String {
        if !self.may_name(query).await {
            return "a query that feeds the view".to_owned();
        }
        match self.server.commands.snapshot().catalog.view_name(query) {
            Some(name) => format!("view {name}"),
            None => format!("query {}", query.id),
        }
    }

    pub(super) async fn may_name(&self, query: &QueryDefinition) -> bool {
        let topics = query.result().map(|it| it.topic.clone()).into_iter().collect();
        // If that cannot be told, the name stays hidden.
        matches!(Box::pin(self.user.hidden(topics)).await, Ok(hidden) if hidden.is_empty())
    }
}
