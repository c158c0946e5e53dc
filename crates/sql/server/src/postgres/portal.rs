//! A statement with its parameters, which runs when it is read.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use sql_binder::SessionCommand;
use sql_scalar::Value;
use sql_system::System;

use super::client::Client;
use super::columns::{Columns, Formats};
use super::error::{PgError, Result};
use crate::queries::{Rows, RowsKind};
use crate::standard::{Planned, is_change};

/// What a portal has yet to start.
#[derive(Default)]
pub(super) enum Work {
    #[default]
    None,
    Administration(String),
    Command(SessionCommand),
    Standard(Box<Planned>),
}

impl Work {
    /// Whether a later error of its transaction has to undo it.
    pub(super) fn may_change(&self) -> bool {
        match self {
            Self::None | Self::Command(SessionCommand::Fetch { .. }) => false,
            Self::Administration(_) | Self::Command(_) => true,
            Self::Standard(planned) => is_change(&planned.bound.statement),
        }
    }
}

#[derive(Default)]
pub(super) struct Portal {
    pub(super) work: Work,
    /// `None` if it returns no rows. Those of [`Work::Administration`] are known once it has started.
    pub(super) columns: Option<Columns>,
    /// The types of the columns that the client was told for the prepared statement.
    pub(super) described: Option<Vec<u32>>,
    pub(super) formats: Formats,
    /// Those that are read but not sent.
    pub(super) rows: VecDeque<Vec<Value>>,
    pub(super) query: Option<Rows>,
    /// Empty for an empty statement. The count of the rows follows one that ends in a space.
    pub(super) tag: String,
    /// Has the calls of `set_config`.
    pub(super) system: Option<Arc<System>>,
    /// Whether it outlives its transaction.
    pub(super) is_held: bool,
}

impl Portal {
    pub(super) fn new(work: Work, columns: Option<Columns>) -> Box<Self> {
        Box::new(Self { work, columns, ..Self::default() })
    }

    /// Fails if the client would decode the rows as other types.
    pub(super) fn check_described(&self) -> Result<()> {
        if self.described.is_some() && self.described != self.columns.as_ref().map(Columns::oids) {
            return Err(PgError::changed_result());
        }
        Ok(())
    }

    /// Whether the next row comes only when the query's input changes.
    pub(super) fn is_idle(&self) -> bool {
        self.rows.is_empty() && self.query.as_ref().is_some_and(|it| it.kind == RowsKind::Push)
    }

    pub(super) async fn next(&mut self, client: &mut Client<'_>) -> Result<Option<Vec<Value>>> {
        if let Some(query) = self.query.as_mut().filter(|_| self.rows.is_empty()) {
            match client.wait(Box::pin(async { Ok(query.next().await?) })).await? {
                Some(rows) => self.rows.extend(rows.into_iter().map(|row| row.values)),
                None => self.query = None,
            }
        }
        Ok(self.rows.pop_front())
    }

    /// Waits for the next rows of a query. Returns false if none have come in time.
    pub(super) async fn wait(
        &mut self,
        client: &mut Client<'_>,
        timeout: Duration,
    ) -> Result<bool> {
        let Some(query) = &mut self.query else { return Ok(false) };
        let waiting =
            async { Ok(tokio::time::timeout(timeout, query.next()).await.ok().transpose()?) };
        let outcome = client.wait(Box::pin(waiting)).await?;
        match outcome {
            Some(Some(rows)) => self.rows.extend(rows.into_iter().map(|row| row.values)),
            Some(None) => self.query = None,
            None => {}
        }
        Ok(!self.rows.is_empty())
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        self.query.iter().for_each(|query| query.admission.count_sent(bytes));
    }
}
