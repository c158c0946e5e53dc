//! Fails the read of a view while a row of it, or of a view under it, has an error.
//!
//! A read asks the view's last stage how many rows fail. Only then are the stages asked for an
//! error, and only for a user who may read the view's sources, because an error can quote a value.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use sql::{Catalog, QueryDefinition, Source};
use sql_dataflow::{Failing, UNKNOWN_FAILURE};
use sql_scalar::{Error, Value, code, quote_ident};

use super::progress::Pace;
use super::reads::unless_closed;
use crate::epochs;
use crate::error::Result;
use crate::queries::{Pull, Subject};
use crate::session::Session;
use crate::visibility::REDACTED;

pub(crate) const CORRECTION_HINT: &str =
    "The view keeps its last true result until the row is corrected or deleted.";

/// Returns the sentence that tells how the view of a query can skip failing rows.
pub(crate) fn skip_hint(catalog: &Catalog, query_id: &str) -> String {
    let query = catalog.query(query_id);
    let view = query.and_then(|it| it.sink.as_ref().zip(catalog.view_name(it)));
    let Some((view, name)) = view else { return String::new() };
    let option = format!("dead_letter_topic = '{}_dead_letters'", view.topic);
    if catalog.replaced_view(query_id).is_some() {
        return format!("To skip failing rows, replace the view WITH ({option})");
    }
    let name = quote_ident(&name);
    format!("To skip failing rows, run ALTER MATERIALIZED VIEW {name} SET ({option})")
}

/// Returns a stored SQLSTATE as an error needs it. There are only as many as the program has.
fn intern(state: &str) -> &'static str {
    static KNOWN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut known = KNOWN.lock();
    if let Some(found) = known.get(state).copied() {
        return found;
    }
    let new: &'static str = state.to_owned().leak();
    known.insert(new);
    new
}

impl Session {
    /// Fails if a row of a query has an error. Otherwise waits until the query has written what it
    /// held back for such rows. The query feeds `view`, which the user reads.
    pub(super) async fn check_rows(&self, view: &Source, query: &QueryDefinition) -> Result<()> {
        let mut pace = Pace::new(self);
        loop {
            let failing = self.failing(view, query).await?;
            if failing.rows > 0 {
                return Err(Box::pin(self.row_error(view, query, failing.rows)).await?.into());
            }
            if !failing.is_behind || self.stoppage(query).await.is_some() {
                return Ok(());
            }
            self.server.check_running()?;
            if pace.is_notice_due(self) {
                let name = self.name_of(query).await;
                pace.tell(self, format!("waiting for {name}: it is writing what it held back"))?;
            }
            pace.sleep(self).await;
        }
    }

    /// Returns the message with which [`Self::check_rows`] would fail for a row, if that is known.
    pub(super) async fn row_failure(
        &self,
        view: &Source,
        query: &QueryDefinition,
    ) -> Option<String> {
        let found = async {
            let Failing { rows: rows @ 1.., .. } = self.failing(view, query).await? else {
                return Ok(None);
            };
            self.row_error(view, query, rows).await.map(|error| Some(error.to_string()))
        };
        let found: Result<_> = Box::pin(found).await;
        found.unwrap_or_else(|error| {
            tracing::debug!("cannot count the failing rows of query {}: {error}", query.id);
            None
        })
    }

    /// Ends a wait for the epochs of a view if a failing row has stopped them since it began.
    pub(super) async fn check_not_stalled(&self, view: &Source) -> Result<()> {
        let upstream = self.server.commands.snapshot().catalog.upstream(view);
        for query in upstream.iter().filter(|it| it.has_epochs()) {
            if epochs::progress(&self.server, &query.id).await?.stalled > 0 {
                Box::pin(self.check_rows(view, query)).await?;
            }
        }
        Ok(())
    }

    /// Whether a query has failed. One that has restarted must first get past its error.
    pub(crate) async fn has_failed(&self, query_id: &str) -> bool {
        if self.failure(query_id).await.is_some() {
            return true;
        }
        let snapshot = self.server.commands.snapshot();
        let is_suspect = self.server.queries.get(query_id).is_some_and(|it| {
            it.last_error().is_some() && !it.has_caught_up.load(Ordering::Relaxed)
        });
        let Some(query) = snapshot.catalog.query(query_id).filter(|_| is_suspect) else {
            return false;
        };
        let caught_up = Box::pin(self.catch_up(query)).await;
        caught_up.is_err() && self.failure(query_id).await.is_some()
    }

    async fn failing(&self, view: &Source, query: &QueryDefinition) -> Result<Failing> {
        let mut total = Failing::default();
        let has_tasks = query.sink.as_ref().is_some_and(|it| it.is_materialized_view())
            && self.server.queries.get(&query.id).is_some()
            && Box::pin(self.failure(&query.id)).await.is_none();
        if has_tasks {
            for row in Box::pin(self.pull_failures(view, query, None)).await? {
                if let [Value::Bigint(rows), rest @ ..] = &row[..] {
                    total.rows += rows;
                    total.is_behind |= matches!(rest, [Value::Boolean(true)]);
                }
            }
        }
        Ok(total)
    }

    async fn row_error(&self, view: &Source, query: &QueryDefinition, rows: i64) -> Result<Error> {
        let name = self.name_of(query).await;
        let count =
            if rows == 1 { "a failing row".to_owned() } else { format!("{rows} failing rows") };
        let error = |state: &'static str, cause: &str| {
            Error::new(state, format!("{name} has {count}: {cause}")).with_hint(CORRECTION_HINT)
        };
        if !Box::pin(self.user.may_read_sources(query)).await {
            return Ok(error(code::DATA_EXCEPTION, REDACTED));
        }
        let mut found = error(code::DATA_EXCEPTION, UNKNOWN_FAILURE);
        for stage in 1..=query.plan()?.exchange_depth().unwrap_or(0) {
            let errors = Box::pin(self.pull_failures(view, query, Some(stage))).await?;
            if let Some([Value::String(state), Value::String(cause)]) =
                errors.first().map(Vec::as_slice)
            {
                found = error(intern(state), cause);
                break;
            }
        }
        if self.may_name(query).await {
            let hint = skip_hint(&self.server.commands.snapshot().catalog, &query.id);
            found = found.with_hint(format!("{CORRECTION_HINT} {hint}."));
        }
        Ok(found)
    }

    /// Returns the rows of [`Catalog::pull_errors`], or none if the query is closed.
    async fn pull_failures(
        &self,
        view: &Source,
        query: &QueryDefinition,
        stage: Option<usize>,
    ) -> Result<Vec<Vec<Value>>> {
        let snapshot = self.server.commands.snapshot();
        let mut all = Vec::new();
        if !self.server.has_store(&query.id) {
            return Ok(all);
        }
        let plan = snapshot.catalog.pull_errors(&query.id, stage, &snapshot.settings)?;
        let subject = Subject::FailedRows { under: view.name.to_string(), stage };
        let mut pull = Pull::new(&snapshot, subject, plan);
        while let Some(rows) =
            unless_closed(self, &query.id, &mut pull).await.transpose()?.flatten()
        {
            all.extend(rows.into_iter().map(|row| row.values));
        }
        Ok(all)
    }
}
