//! The catalog as a transaction sees it, after the definitions that wait for its commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::BoxFuture;
use sql::table::Shape;
use sql::{Facts, Need, Source};
use sql_scalar::{Error, code};

use super::Creations;
use super::creations::undoing;
use crate::commands::Snapshot;
use crate::error::{ApiError, Result};
use crate::session::Session;
use crate::standard::{Call, Planned, is_definition};
use crate::statements::{predict, rehearse};

const STEPS_MAX: usize = 1_000;

/// A definition, with all that running it needs.
#[derive(Clone)]
pub(crate) struct Deferred {
    /// With the properties of that moment, and outside of the transaction.
    pub(crate) session: Session,
    pub(crate) call: Call,
    /// Its action and its resource in the audit log.
    pub(crate) audited: Option<(&'static str, String)>,
}

pub(super) struct Step {
    /// Among the transaction's records.
    position: i64,
    pub(super) definition: Deferred,
    after: Arc<Snapshot>,
    /// The committed relations that it changes or drops, by the offsets of their first commands.
    pub(super) targets: Vec<i64>,
    /// What it and the steps before it will make of topics and subjects.
    facts: Facts,
    /// The name and the topic of the relation whose topic it will create.
    pub(super) created: Option<(String, String)>,
    /// The last number of each serial column of that relation.
    serials: BTreeMap<String, i64>,
}

#[derive(Default)]
pub(crate) struct Draft {
    /// The catalog that the first step was planned against.
    base: Option<Arc<Snapshot>>,
    pub(super) steps: Vec<Step>,
    pub(crate) creations: Creations,
    /// The topics of the views whose `REFRESH` needs the commit.
    pub(super) refreshed: Vec<String>,
}

impl Draft {
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.refreshed.is_empty()
    }

    pub(crate) fn roll_back(&mut self, position: i64) {
        self.steps.retain(|it| it.position < position);
    }

    fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.steps.last().map(|it| &it.after)
    }

    /// Returns the partitions of a topic that only the commit will create.
    pub(crate) fn new_partitions(&self, topic: &str) -> Option<i32> {
        self.steps.last()?.facts.topics.get(topic)?.map(|it| it.partitions)
    }

    pub(crate) fn deletes(&self, topic: &str) -> bool {
        self.steps.last().is_some_and(|it| matches!(it.facts.topics.get(topic), Some(None)))
    }

    /// Whether the rows of a table fit its topic only after the steps.
    pub(crate) fn reshapes(&self, table: &Source) -> bool {
        let width = |it: &Source| Shape::of(it).columns.len();
        let before = self.base.iter().flat_map(|it| it.catalog.sources());
        let mut before = before.filter(|it| it.topic == table.topic).peekable();
        let is_widened = before.peek().is_some() && before.all(|it| width(it) != width(table));
        !self.steps.is_empty() && is_widened || self.new_partitions(&table.topic).is_some()
    }

    /// Whether a running view, or one under it, is not the one that the transaction has defined.
    fn redefines(&self, view: &Source) -> bool {
        let Some((base, draft)) = self.base.as_ref().zip(self.snapshot()) else { return false };
        let (base, draft) = (&base.catalog, &draft.catalog);
        let is_same = base.source(&view.name).zip(draft.source(&view.name));
        let is_replaced = |name: &str| base.replacement_of(name) != draft.replacement_of(name);
        !is_same.is_some_and(|(old, new)| Arc::ptr_eq(old, new))
            || draft.upstream(view).iter().flat_map(|it| &it.sink).any(|it| is_replaced(&it.name))
    }

    /// Supplies a fact that the steps will change. Returns false if they leave it as it is.
    pub(crate) fn supply(&self, need: &Need, facts: &mut Facts) -> bool {
        let Some(Step { facts: own, .. }) = self.steps.last() else { return false };
        match need {
            Need::Topic(name) if own.topics.contains_key(name) => {
                facts.topics.insert(name.clone(), own.topics[name]);
            }
            Need::Sample(name) if own.topics.contains_key(name) => {
                facts.samples.insert(name.clone(), Default::default());
            }
            Need::Subject(name) if own.subjects.contains_key(name) => {
                facts.subjects.insert(name.clone(), own.subjects[name].clone());
            }
            _ => return false,
        }
        true
    }

    /// Numbers a row of a table that only the commit will create. Its first reservation afterwards
    /// begins above these rows.
    pub(crate) fn next_serial(&mut self, topic: &str, column: &str) -> Option<i64> {
        let creates = |step: &&mut Step| step.created.as_ref().is_some_and(|(_, it)| it == topic);
        let step = self.steps.iter_mut().rfind(creates)?;
        let last = step.serials.entry(column.to_owned()).or_default();
        *last += 1;
        Some(*last)
    }
}

fn changed(before: &Snapshot, after: &Snapshot) -> Vec<i64> {
    let mut offsets = Vec::new();
    for (old, new) in [(&before.sources, &after.sources), (&before.views, &after.views)] {
        for (name, origin) in old {
            if !new.get(name).is_some_and(|it| Arc::ptr_eq(it, origin)) {
                offsets.push(origin.created);
            }
        }
    }
    offsets
}

/// The error of a statement that needs what its transaction has not committed.
pub(crate) fn uncommitted(message: String) -> ApiError {
    let hint = "Put COMMIT before this statement. Without BEGIN, the statements of one message or \
                script are a transaction too.";
    Error::new(code::ACTIVE_SQL_TRANSACTION, message).with_hint(hint).into()
}

impl Session {
    /// The catalog of a transaction that has deferred a definition.
    pub(crate) fn drafted(&self) -> Option<Arc<Snapshot>> {
        self.pending.as_ref()?.lock().draft.snapshot().cloned()
    }

    /// The newest catalog, as this session sees it.
    pub(crate) async fn latest(&self) -> Result<Arc<Snapshot>> {
        match self.drafted() {
            Some(draft) => Ok(draft),
            None => Box::pin(self.server.commands.latest()).await,
        }
    }

    /// Whether only the commit will create a topic. One of that name belongs to a dropped relation.
    pub(crate) fn is_uncreated(&self, topic: &str) -> bool {
        self.pending.as_ref().is_some_and(|it| it.lock().draft.new_partitions(topic).is_some())
    }

    /// Fails if the transaction has defined a materialized view that does not run yet.
    pub(crate) fn check_undrafted(&self, view: &Source) -> Result<()> {
        if self.pending.as_ref().is_some_and(|it| it.lock().draft.redefines(view)) {
            let message =
                "a materialized view cannot be read in the transaction that has changed it";
            return Err(uncommitted(message.to_owned()));
        }
        Ok(())
    }

    /// Has the commit wait for a view.
    pub(crate) fn defer_refresh(&self, view: &Source) {
        if let Some(pending) = &self.pending {
            let refreshed = &mut pending.lock().draft.refreshed;
            if !refreshed.contains(&view.topic) {
                refreshed.push(view.topic.clone());
            }
        }
    }

    /// Whether a statement is a definition that has to wait for the commit.
    pub(crate) fn defers(&self, planned: &Planned) -> bool {
        self.pending.is_some()
            && is_definition(&planned.bound.statement)
            && (self.drafted().is_some() || undoing(planned).is_none())
    }

    /// Returns false if the definition has nothing to do.
    pub(crate) async fn defer(&self, definition: Deferred) -> Result<bool> {
        let Some(pending) = &self.pending else {
            return Err(Error::internal("a definition is deferred without a transaction").into());
        };
        if pending.lock().draft.steps.len() >= STEPS_MAX {
            let message = format!("a transaction has at most {STEPS_MAX} definitions");
            return Err(Error::new(code::PROGRAM_LIMIT_EXCEEDED, message).into());
        }
        let before = self.latest().await?;
        let mut inside = definition.session.clone();
        inside.pending = Some(Arc::clone(pending));
        inside.notices = Arc::clone(&self.notices);
        let rehearsal: BoxFuture<'_, _> = Box::pin(rehearse(&inside, &before, &definition.call));
        let Some((after, plan)) = rehearsal.await? else { return Ok(false) };
        let is_new = |topic: &str| plan.create_topics.iter().any(|it| it.name == topic);
        let created = after.catalog.sources().find(|it| is_new(&it.topic));
        let created = created.map(|it| (it.name.to_string(), it.topic.clone()));
        let mut pending = pending.lock();
        let position = pending.advance();
        pending.set_aside(position, &plan.delete_topics);
        let draft = &mut pending.draft;
        let mut facts = draft.steps.last().map(|it| it.facts.clone()).unwrap_or_default();
        predict(plan, &mut facts);
        if draft.steps.is_empty() {
            draft.base = Some(Arc::clone(&before));
        }
        let mut targets = changed(&before, &after);
        targets.retain(|offset| draft.base.as_ref().is_some_and(|it| *offset < it.version));
        let after = Arc::new(after);
        draft.steps.push(Step {
            position,
            definition,
            after,
            targets,
            facts,
            created,
            serials: BTreeMap::new(),
        });
        Ok(true)
    }
}
