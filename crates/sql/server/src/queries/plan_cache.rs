//! Planning of pull queries on tables, with a cache for look-ups by key.
//!
//! A plan depends only on the snapshot, the session's properties and the statement. It holds no rows,
//! permissions or partition owners: every request checks and finds those again.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use sql::{LookupText, Plan, Planner, PreparedLookup, PullPlan};
use sql_syntax::{Position, Statement, parse_statement};

use crate::commands::Snapshot;
use crate::session::Session;

/// A full cache is emptied.
const PLANS_MAX: usize = 128;
/// The longest statement that is cached, together with its properties.
const KEY_BYTES_MAX: usize = 4_096;

/// The pattern of a statement, and the session's properties.
type Plans = HashMap<(Vec<u8>, BTreeMap<String, String>), PreparedLookup>;

#[derive(Default)]
pub(super) struct PlanCache {
    /// While this exists, no other snapshot gets its address, and `Arc::make_mut` moves the snapshot.
    snapshot: Weak<Snapshot>,
    plans: Plans,
}

impl PlanCache {
    /// Returns the plans of a snapshot, and forgets those of any other.
    fn of(&mut self, snapshot: &Arc<Snapshot>) -> &mut Plans {
        if !std::ptr::eq(self.snapshot.as_ptr(), Arc::as_ptr(snapshot)) {
            *self = Self { snapshot: Arc::downgrade(snapshot), plans: Plans::new() };
        }
        &mut self.plans
    }
}

impl Session {
    /// Returns the plan of a valid pull query on a table, whose variables were replaced already. The
    /// caller has to authorize it.
    pub(super) fn plan_pull(&self, snapshot: &Arc<Snapshot>, text: &str) -> Option<PullPlan> {
        let properties = self.properties().iter().map(|(name, value)| name.len() + value.len());
        let is_short = text.len() + properties.sum::<usize>() <= KEY_BYTES_MAX;
        let split = is_short.then_some(text).and_then(LookupText::split);
        let Some(LookupText { pattern, literals }) = split else {
            return self.plan_uncached(snapshot, text).map(|(_, plan)| plan);
        };
        let (cache, key) = (&self.server.queries.plans, (pattern, self.properties().clone()));
        let cached = cache.lock().of(snapshot).get(&key).and_then(|it| it.bind(&literals));
        if cached.is_some() {
            return cached;
        }
        let (statement, plan) = self.plan_uncached(snapshot, text)?;
        if let Some(prepared) = PreparedLookup::new(&statement, &literals, &plan) {
            let mut cache = cache.lock();
            let plans = cache.of(snapshot);
            if plans.len() >= PLANS_MAX {
                plans.clear();
            }
            plans.insert(key, prepared);
        }
        Some(plan)
    }

    /// A pull query on a table needs no facts.
    fn plan_uncached(&self, snapshot: &Snapshot, text: &str) -> Option<(Statement, PullPlan)> {
        let catalog = &snapshot.catalog;
        let statement =
            parse_statement(text, Position::START, &|it| catalog.custom_type(it)).ok()?;
        if !matches!(&statement, Statement::Query(query) if query.emit.is_none()) {
            return None;
        }
        let (settings, facts) = (&self.settings(snapshot).ok()?, &crate::facts::empty(&self.user));
        let planner = Planner { catalog, settings, facts, host: &self.server.host };
        match planner.plan(&statement, text) {
            Ok(Plan::Pull(plan)) => Some((statement, plan)),
            _ => None,
        }
    }
}
