//! Keeps a query from reading a captured table whose topic lacks rows.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use connector::debezium::has_placeholder;
use sql::{Catalog, QueryDefinition, Source};
use sql_binder::Statement;
use sql_scalar::{Datum as _, Env, Error, Type, code, from_text};

use super::progress::Pace;
use super::{Planned, Severity};
use crate::error::{ApiError, Result};
use crate::facts::TopicConfigs;
use crate::layout::Layout;
use crate::session::Session;
use crate::staleness::{Asked, CapturedTables, TableFault};
use crate::tables::Change;

/// How long a query waits for a load. That of a small table, as after a migration, is over by then.
pub(super) const LOAD_WAIT: Duration = Duration::from_secs(10);
const IGNORE_EXPIRED: &str = "ignore_expired_input";

/// Returns whether the newest records of some keys lack values that earlier ones may have.
pub(super) fn need_history(source: &Source, changes: &[Change]) -> bool {
    source.shape.as_ref().is_some_and(|it| it.is_captured())
        && changes.iter().any(|it| it.record.value.as_deref().is_some_and(has_placeholder))
}

fn incomplete(message: impl Into<String>, hint: &str) -> ApiError {
    Error::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(hint).into()
}

impl Session {
    /// Checks a relation that a query reads itself.
    pub(super) async fn check_table(&self, source: &Source, is_scanned: bool) -> Result<()> {
        let Some(shape) = &source.shape else { return Ok(()) };
        let topic = &source.topic;
        if shape.is_captured() {
            Box::pin(self.await_table(source, Some(LOAD_WAIT))).await?;
            // A declared table has not looked at its topic.
            if is_scanned || shape.observed.lacks_start {
                Box::pin(self.check_unexpired(topic, "")).await?;
            }
            self.warn_if_stale(topic, &[]).await;
            self.warn_of_capture(topic).await;
        }
        Ok(())
    }

    /// Fails if a CDC topic has lost rows of its table. `alternative` is a further way out.
    async fn check_unexpired(&self, topic: &str, alternative: &str) -> Result<()> {
        let cluster = &self.server.own.cluster;
        let configs = TopicConfigs::fetch(cluster, topic).await?;
        let Some(mut layout) = Layout::fetch(cluster, topic).await? else { return Ok(()) };
        if !configs.is_trimmed(&layout.offsets(cluster).await?) {
            return Ok(());
        }
        let message = format!(
            "topic \"{topic}\" lacks rows of its table, because its first records were deleted"
        );
        let hint = format!(
            "Run `ottla config set topic {topic} cleanup.policy=compact`, and have the connector \
             take a new snapshot.{alternative}"
        );
        Err(incomplete(message, &hint))
    }

    /// Rejects a new materialized view that would begin without some rows of a captured table.
    pub(super) async fn check_new_view(&self, planned: &Planned) -> Result<()> {
        let statement @ Statement::CreateMaterializedView(create) = &planned.bound.statement else {
            return Ok(());
        };
        if create.options.iter().any(|(name, value)| name == IGNORE_EXPIRED && is_true(value))
            || !planned.snapshot.catalog.named_by(statement).is_empty()
        {
            return Ok(());
        }
        let alternative =
            format!(" To use only the remaining records, add the option {IGNORE_EXPIRED} = true.");
        for source in planned.bound.scope.sources() {
            if source.shape.as_ref().is_some_and(|it| it.is_captured()) {
                self.check_unexpired(&source.topic, &alternative).await?;
            }
        }
        Ok(())
    }

    /// Waits until the captured tables under a view have all their rows, and fails if one of them
    /// will not. The view's reader may not be allowed to know their topics.
    pub(super) async fn await_inputs(
        &self,
        catalog: &Catalog,
        upstream: &[Arc<QueryDefinition>],
        timeout: Option<Duration>,
    ) -> Result<()> {
        for query in upstream {
            for source in &query.sources {
                let Some(shape) = source.shape.as_ref().filter(|it| it.is_captured()) else {
                    continue;
                };
                if shape.observed.lacks_start && !ignores_expired(catalog, query) {
                    let message = format!(
                        "{} lacks rows: when it was created, the first records of a table that it \
                         reads had been deleted",
                        self.name_of(query).await
                    );
                    let hint = format!(
                        "Compact the table's topic, have the connector take a new snapshot, and \
                         replace the view. To accept the loss, replace it with the option \
                         {IGNORE_EXPIRED} = true."
                    );
                    return Err(incomplete(message, &hint));
                }
                let waited = Box::pin(self.await_table(source, timeout)).await;
                // The view gets the table's rows only at the end of the load.
                if !matches!(waited, Ok(false))
                    && let Some(running) = self.server.queries.get(&query.id)
                {
                    running.has_caught_up.store(false, Ordering::Relaxed);
                }
                waited?;
            }
        }
        Ok(())
    }

    /// Asks the sources of those relations that are captured tables, until all brokers respond. One that
    /// has failed is fenced before the wait ends.
    pub(super) async fn current_tables(&self, sources: &[Arc<Source>]) -> Result<CapturedTables> {
        let env = &self.server.env;
        let deadline = env.now() + LOAD_WAIT;
        let pace = Pace::new(self);
        loop {
            let tables = Box::pin(self.server.captured_tables(sources, Asked::AfterTheCall)).await;
            let Some(topic) = tables.unknown.first() else { return Ok(tables) };
            if env.now() >= deadline {
                let message = format!(
                    "cannot tell whether table {topic} is being loaded, because a broker does not \
                     report its jobs"
                );
                return Err(incomplete(message, "`ottla job list` names the broker."));
            }
            self.server.check_running()?;
            pace.sleep(self).await;
        }
    }

    /// Waits while a source loads a table, and fails if the table has failed. Returns whether it has waited.
    pub(super) async fn await_table(
        &self,
        source: &Source,
        timeout: Option<Duration>,
    ) -> Result<bool> {
        let env = &self.server.env;
        let deadline = timeout.map(|it| env.now() + it);
        let (mut pace, mut has_waited) = (Pace::new(self), false);
        while let Some(fault) = Box::pin(self.table_fault(source)).await {
            let TableFault { text, is_loading, is_copied } = fault;
            if !is_loading {
                return Err(incomplete(text, "`ottla copy status` shows how to repair the table."));
            }
            if deadline.is_some_and(|it| env.now() >= it) {
                let hint = if is_copied {
                    "Retry when `ottla copy status` shows the table as live."
                } else {
                    "Retry after the load. `ottla connector status` shows whether the source runs."
                };
                return Err(incomplete(text, hint));
            }
            if pace.is_notice_due(self) {
                pace.tell(self, format!("waiting: {text}"))?;
            }
            pace.sleep(self).await;
            has_waited = true;
        }
        Ok(has_waited)
    }

    /// Warns of an input of a view.
    pub(super) async fn check_input(&self, source: &Source) {
        let Some(shape) = source.shape.as_ref().filter(|it| it.is_captured()) else { return };
        Box::pin(self.warn_of_capture(&source.topic)).await;
        // The view's author has accepted that.
        if shape.observed.lacks_start {
            let message = "the result may be incomplete: when the view was created, the first records \
                           of a table that it reads had been deleted";
            self.notices.push(Severity::Warning, message.to_owned());
        }
    }
}

fn is_true(value: &str) -> bool {
    from_text(value, &Type::Bool, &Env::default()).is_ok_and(|it| it.bool())
}

/// Whether the author of a view has accepted the loss of expired records. Only its statement has that.
fn ignores_expired(catalog: &Catalog, query: &QueryDefinition) -> bool {
    let declared = query.sink.as_ref().and_then(|it| catalog.declaration(&it.name));
    declared.is_none_or(|it| it.statement.to_ascii_lowercase().contains(IGNORE_EXPIRED))
}
