//! What a user may see of the catalog: the sources and queries whose topics they may describe.
//! The errors of a query can quote records, so they need the permission to read its sources.

use std::collections::BTreeSet;

use security::Operation;
use sql::{Catalog, QueryDefinition};
use sql_syntax::Statement;

use crate::commands::{Origin, Snapshot};
use crate::error::{ApiError, Code, Result};
use crate::user::User;

/// Replaces the text of an error or a warning.
pub(crate) const REDACTED: &str =
    "The details need the Read permission on the query's source topics";

impl User {
    /// Returns those of the topics that the user may not describe, whether or not they exist.
    pub(crate) async fn hidden(&self, mut topics: BTreeSet<String>) -> Result<BTreeSet<String>> {
        if self.credentials.is_none() || topics.is_empty() {
            return Ok(BTreeSet::new());
        }
        let names = topics.iter().map(String::as_str).collect();
        let told = self.cluster.topic_operations_unlogged(&names).await?;
        topics
            .retain(|topic| !told.get(topic).is_some_and(|bits| Operation::Describe.is_in(*bits)));
        Ok(topics)
    }

    pub(crate) async fn visible(&self, catalog: &Catalog) -> Result<Catalog> {
        Ok(catalog.without_topics(&self.hidden(catalog.topics()).await?))
    }

    pub(crate) async fn may_read_sources(&self, query: &QueryDefinition) -> bool {
        for source in &query.sources {
            // Nobody may read a deleted topic, but somebody has to learn that it is gone.
            if self.require(Operation::Read, &source.topic).await.is_err() {
                return self.require_administrator("").await.is_ok();
            }
        }
        true
    }

    /// Fails if one of the names is a source that the user may not see. The error repeats only that.
    pub(crate) async fn require_visible(&self, catalog: &Catalog, names: &[&str]) -> Result<()> {
        let sources: Vec<_> = names.iter().filter_map(|name| catalog.source(name)).collect();
        let topics = sources.iter().map(|source| source.topic.clone()).collect();
        let hidden = self.hidden(topics).await?;
        let Some(source) = sources.iter().find(|it| hidden.contains(&it.topic)) else {
            return Ok(());
        };
        // This request leaves the denial in the audit log.
        self.require(Operation::Describe, &source.topic).await.map_err(|_| denied(&source.name))
    }

    /// Fails if a statement concerns a source or a query that the user may not see. Authors and
    /// administrators can still drop and terminate.
    pub(crate) async fn check_names(
        &self,
        snapshot: &Snapshot,
        statement: &Statement,
    ) -> Result<()> {
        if self.credentials.is_none() {
            return Ok(());
        }
        let catalog = &snapshot.catalog;
        let is_own =
            |origin: Option<&std::sync::Arc<Origin>>| origin.is_some_and(|it| self.owns(it));
        let mut names: Vec<_> =
            sql::source_names(statement).into_iter().map(|it| it.as_str()).collect();
        let subject = match statement {
            Statement::Control { query: id, .. } => {
                let chosen = catalog.queries().filter(|query| {
                    id.as_ref().is_none_or(|id| query.id.eq_ignore_ascii_case(id))
                        && !is_own(snapshot.queries.get(&*query.id))
                });
                names.extend(chosen.filter_map(|query| Some(query.result()?.name.as_str())));
                id.as_deref().unwrap_or("a query")
            }
            Statement::DropSource { target, .. } => {
                names.retain(|name| !is_own(snapshot.sources.get(*name)));
                &target.name
            }
            _ => return self.require_visible(catalog, &names).await,
        };
        match self.require_visible(catalog, &names).await {
            Err(error) if error.code == Code::KafkaAccess => {
                self.require_administrator("").await.map_err(|_| denied(subject))
            }
            result => result,
        }
    }
}

fn denied(name: &str) -> ApiError {
    ApiError::new(
        Code::KafkaAccess,
        format!("Authorization denied to Describe on the topic of {name}"),
    )
}
