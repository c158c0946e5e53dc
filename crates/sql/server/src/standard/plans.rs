//! Keeps bound queries until the catalog, or a topic or schema that they use, changes.
//!
//! A binding holds no rows and no permissions. A statement that finds one fetches its facts again as its
//! own user, and is authorized like any other.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sorting::CollectMap as _;
use sql::standard::{Bound, Scope};
use sql::{Facts, Need, Planner, Sample};
use sql_algebra::Query;
use sql_binder::{Name, Statement};
use sql_scalar::{Type, Value, Volatility};

use super::Call;
use crate::commands::Snapshot;
use crate::error::Result;
use crate::facts;
use crate::session::Session;

/// A full cache is emptied.
const PLANS_MAX: usize = 256;
/// The longest statement that is kept, together with its parameters.
const KEY_BYTES_MAX: usize = 4_096;
/// A short statement can name a large view.
const OPERATORS_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Plans(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    /// While this exists, no other snapshot gets its address, and `Arc::make_mut` moves the snapshot.
    snapshot: Weak<Snapshot>,
    plans: HashMap<Key, Arc<Plan>>,
    /// Hashes of recent keys, each at the position that it gives.
    seen: Vec<u64>,
}

/// What a binding depends on besides the catalog and the facts.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    text: String,
    values: Vec<(Type, Value)>,
    declared: Option<Vec<Option<Type>>>,
    zone: String,
    database: String,
    properties: BTreeMap<String, String>,
}

struct Plan {
    query: Query,
    parameters: Vec<Type>,
    scope: Scope,
    relations: Vec<Name>,
    qualifiers: BTreeMap<usize, Name>,
    /// Without the samples, whose records it must not keep.
    facts: Facts,
    samples: BTreeMap<String, Weak<Sample>>,
}

impl Kept {
    fn is_of(&self, snapshot: &Arc<Snapshot>) -> bool {
        std::ptr::eq(self.snapshot.as_ptr(), Arc::as_ptr(snapshot))
    }
}

impl Plans {
    /// Whether a statement was bound lately. Look-ups of ever new keys must not displace the others.
    fn is_repeated(&self, key: &Key) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
        let seen = &mut self.0.lock().seen;
        seen.resize(2 * PLANS_MAX, 0);
        std::mem::replace(&mut seen[hash as usize % (2 * PLANS_MAX)], hash) == hash
    }

    /// Keeps a query unless it calls a function that reads the clock or the session.
    fn insert(&self, snapshot: &Arc<Snapshot>, key: Key, bound: &Bound, facts: &Facts) {
        let Statement::Query(query) = &bound.statement else { return };
        let is_fixed = query.rel.volatility() <= Volatility::Zoned
            && query.order.iter().all(|it| it.value.volatility() <= Volatility::Zoned);
        if !is_fixed || query.rel.operators().count() > OPERATORS_MAX || !facts.failures.is_empty()
        {
            return;
        }
        let samples = facts.samples.iter().map(|(topic, it)| (topic.clone(), Arc::downgrade(it)));
        let plan = Arc::new(Plan {
            query: query.clone(),
            parameters: bound.parameters.clone(),
            scope: bound.scope.clone(),
            relations: bound.relations.clone(),
            qualifiers: bound.qualifiers.clone(),
            facts: Facts { samples: BTreeMap::new(), ..facts.clone() },
            samples: samples.collect_map(),
        });
        let mut kept = self.0.lock();
        if !kept.is_of(snapshot) || kept.plans.len() >= PLANS_MAX {
            kept.snapshot = Arc::downgrade(snapshot);
            kept.plans.clear();
        }
        kept.plans.insert(key, plan);
    }

    fn get(&self, snapshot: &Arc<Snapshot>, key: &Key) -> Option<Arc<Plan>> {
        let kept = self.0.lock();
        kept.plans.get(key).filter(|_| kept.is_of(snapshot)).cloned()
    }
}

impl Session {
    pub(super) async fn bind_or_reuse(
        &self,
        snapshot: &Arc<Snapshot>,
        call: &Call,
        facts: &mut Facts,
    ) -> Result<Bound> {
        let key = self.plan_key(call);
        if let Some(key) = &key
            && let Some(bound) = self.kept_plan(snapshot, key, facts).await
        {
            return Ok(bound);
        }
        let settings = self.settings(snapshot)?;
        let bind = |planner: &Planner<'_>| planner.bind(&call.request());
        let bound = self.plan((&snapshot.catalog, &settings), facts, bind).await?;
        if let Some(key) = key.filter(|it| self.server.plans.is_repeated(it)) {
            self.server.plans.insert(snapshot, key, &bound, facts);
        }
        Ok(bound)
    }

    /// Returns `None` if the statement's binding cannot be kept.
    fn plan_key(&self, call: &Call) -> Option<Key> {
        let text = call.parsed.text();
        let values: usize = call.values.iter().map(|(_, it)| it.memory_bytes()).sum();
        let is_kept = call.is_sessionless
            && text.len() + values <= KEY_BYTES_MAX
            && call.parsed.dialect() == sql_binder::Dialect::Postgres
            && !call.parsed.had_database()
            && self.drafted().is_none();
        is_kept.then(|| Key {
            text: text.to_owned(),
            values: call.values.clone(),
            declared: call.declared.clone(),
            zone: call.zone.clone(),
            database: self.database.name.clone(),
            properties: self.properties().clone(),
        })
    }

    /// Returns the kept binding if it still holds. The facts that this fetches are added to `facts`.
    async fn kept_plan(
        &self,
        snapshot: &Arc<Snapshot>,
        key: &Key,
        facts: &mut Facts,
    ) -> Option<Bound> {
        let plan = self.server.plans.get(snapshot, key)?;
        if plan.facts.has_registry != facts.has_registry {
            return None;
        }
        let mut needs = Vec::from_iter(plan.samples.keys().cloned().map(Need::Sample));
        // A kept sample shows that its topic exists, which is all that a query asks of it.
        let topics = plan.facts.topics.keys().filter(|it| !plan.samples.contains_key(*it));
        needs.extend(topics.cloned().map(Need::Topic));
        needs.extend(plan.facts.subjects.keys().cloned().map(Need::Subject));
        needs.extend(plan.facts.schemas.keys().copied().map(Need::SchemaId));
        for need in needs {
            // A new binding reports the error, if it needs the fact.
            if let Err(error) = Box::pin(facts::fetch(self, need.clone(), facts)).await {
                tracing::debug!("a kept plan is not used: {error}");
                return None;
            }
            if !plan.has_same(&need, facts) {
                return None;
            }
        }
        Some(Bound {
            statement: Statement::Query(plan.query.clone()),
            parameters: plan.parameters.clone(),
            scope: plan.scope.clone(),
            relations: plan.relations.clone(),
            qualifiers: plan.qualifiers.clone(),
        })
    }
}

impl Plan {
    fn has_same(&self, need: &Need, facts: &Facts) -> bool {
        match need {
            Need::Sample(topic) => {
                let own = self.samples.get(topic).map(Weak::as_ptr);
                own == facts.samples.get(topic).map(Arc::as_ptr)
            }
            Need::Topic(name) => self.facts.topics.get(name) == facts.topics.get(name),
            Need::Subject(name) => self.facts.subjects.get(name) == facts.subjects.get(name),
            Need::SchemaId(id) => self.facts.schemas.get(id) == facts.schemas.get(id),
            Need::Failure(_) => false,
        }
    }
}
