//! Freezes the topics that go back, and decides what becomes of each topic and query.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use job_status::{Repeats, Unit, Units};
use system_topics::jobs::is_repartition;
use wire::Str;
use wire::offset_spec::EARLIEST;

use super::{ExactCut, Restart, Rewind, Tails, Truncation, at, jobs, tail};
use crate::coordinator::frozen_ends;
use crate::gate::{self, GATE, Settings};
use crate::services::Role;
use crate::state::{LinkState, id_text};
use crate::supervisor::Context;
use crate::{Error, layout, truncate};

pub(super) const CONCURRENCY: usize = 32;

struct Frozen {
    truncation: Truncation,
    /// Why the topic cannot go back.
    obstacle: Option<String>,
}

struct Planner<'a> {
    context: &'a Context,
    state: &'a LinkState,
    queries: Units,
    frozen: BTreeMap<String, Frozen>,
    plan: Rewind,
}

pub(super) async fn make(context: &Context, state: &LinkState) -> Result<Rewind, Error> {
    let has_all_topics = context.link.cuts_all_topics();
    let mut plan = Rewind { planned_ms: context.now_ms(), has_all_topics, ..Rewind::default() };
    let mut names = jobs::topics(state, has_all_topics);
    if !has_all_topics {
        let mut tails = Box::pin(Tails::of_frozen(context, state)).await?;
        if let Some((_, error)) = tails.unknown.pop_first() {
            return Err(error);
        }
        plan.transactional = tails.records;
    }
    let has_transactions = !plan.transactional.is_empty();
    if has_transactions {
        names.extend(plan.transactional.keys().cloned());
        let all = jobs::topics(state, true).into_iter();
        names.extend(all.filter(|it| state.services.has(it, Role::Positions)));
    }
    let queries = jobs::queries(state);
    let mut planner = Planner { context, state, queries, frozen: BTreeMap::new(), plan };
    let existing = layout::local(&context.local, None).await?.topics;
    let mut names = Vec::from_iter(names);
    names.retain(|name| {
        existing.get(name.as_str()).is_some_and(|it| id_text(it.id) == state.topics[name].local_id)
    });
    for some in names.chunks(CONCURRENCY) {
        let steps: Vec<_> = some.iter().map(|name| Box::pin(planner.freeze(name))).collect();
        let results = join_all(steps).await;
        for (name, frozen) in some.iter().zip(results) {
            planner.add_topic(name, frozen?);
        }
    }
    let of_cut = state.exact_cut.iter().flat_map(|it| it.groups.keys());
    let ids = state.groups.keys().chain(of_cut).filter(|id| !state.group_has_left(id));
    let ids = ids.filter(|id| has_all_topics || has_transactions || is_behind_cut(state, id));
    planner.plan.groups.extend(ids.map(|id| (id.clone(), Restart::AtCut)));
    let repeated = planner.queries.rewind(&|unit| planner.why_inexact(unit).is_some()).outputs;
    for unit in planner.queries.units.clone() {
        planner.add_query(&unit, unit.inputs.iter().any(|it| repeated.contains(it)));
    }
    Ok(planner.plan)
}

/// Whether a group's copied offsets are older than the cut, which may have the results of later ones.
fn is_behind_cut(state: &LinkState, id: &str) -> bool {
    let Some(cut) = &state.exact_cut else { return false };
    let topics = cut.groups.get(id).into_iter().flatten();
    topics.filter(|(name, _)| cut.topics.contains_key(*name)).any(|(name, partitions)| {
        let copied = state.groups.get(id).and_then(|it| it.offsets.get(name));
        partitions
            .iter()
            .any(|(index, (offset, _))| copied.and_then(|it| it.get(index)) < Some(offset))
    })
}

/// Shuts the copiers out of a topic, and returns its log ends. `None` if it is no mirror any more.
pub(super) async fn freeze(context: &Context, topic: &Str) -> Result<Option<Vec<i64>>, Error> {
    let Context { name: link, local, .. } = context;
    let settings = Settings::of_one(local, topic).await?;
    let stopping = gate::stopping(link);
    if settings.get(GATE) == link.as_str() {
        gate::set(local, topic, Some(&stopping)).await?;
    } else if settings.get(GATE) != stopping {
        return Ok(None);
    }
    frozen_ends(local, topic, link).await.map(Some)
}

impl Planner<'_> {
    async fn freeze(&self, name: &str) -> Result<Frozen, Error> {
        let topic = Str::copy_from(name);
        let mut frozen = Frozen { truncation: Truncation::default(), obstacle: None };
        let Some(copied) = freeze(self.context, &topic).await? else {
            return Ok(Frozen { obstacle: Some(format!("its {GATE} was changed")), ..frozen });
        };
        frozen.truncation.copied = copied;
        let cut = self.state.exact_cut.as_ref();
        let Some((cut, found)) = cut.zip(cut.and_then(|it| it.of(name, &self.state.topics[name])))
        else {
            return Ok(Frozen { obstacle: Some("no cut covers it".to_owned()), ..frozen });
        };
        let partitions = 0..frozen.truncation.copied.len() as i32;
        frozen.truncation.ends = partitions.map(|index| at(&found.ends, index)).collect();
        frozen.obstacle = self.obstacle(cut, &topic, &frozen.truncation, &found.stable).await?;
        Ok(frozen)
    }

    async fn starts(&self, name: &str) -> Result<Vec<i64>, Error> {
        let partitions = self.state.topics.get(name).map_or(0, |it| it.partitions);
        let topic = (Str::copy_from(name), partitions);
        layout::offsets_of(&self.context.local, topic, (EARLIEST, false)).await
    }

    async fn obstacle(
        &self,
        cut: &ExactCut,
        topic: &Str,
        truncation: &Truncation,
        stable: &[i64],
    ) -> Result<Option<String>, Error> {
        let (local, starts) = (&self.context.local, self.starts(topic).await?);
        let is_lost = (0..).zip(&truncation.ends).any(|(index, &end)| {
            let needed = cut.application_offset(topic, index).unwrap_or(end);
            at(&truncation.copied, index) < end || needed < at(&starts, index).min(end)
        });
        if is_lost {
            return Ok(Some("it has lost records of the cut".to_owned()));
        }
        let has_only_queries = !self.plan.saves(topic)
            && !jobs::is_query_state(self.state, topic)
            && !self.state.services.has(topic, Role::Positions);
        if has_only_queries {
            for (index, end) in truncation.cuts() {
                // Removing a commit marker would also abort records below the cut.
                let offsets =
                    at(stable, index).max(at(&starts, index))..at(&truncation.copied, index);
                let runs = tail::read(local, topic, index, offsets, end).await?;
                if self.has_other_writer(cut, topic, &runs) {
                    return Ok(Some("another producer has written to it since".to_owned()));
                }
            }
        }
        truncate::check(local, topic, &truncation.cuts()).await
    }

    /// No query writes such records again, so they must stay.
    fn has_other_writer(&self, cut: &ExactCut, topic: &str, runs: &[tail::Run]) -> bool {
        let producers = cut.producers(&self.queries, topic);
        runs.iter()
            .any(|run| run.is_committed == Some(true) && !producers.contains(&run.producer_id))
    }

    fn add_topic(&mut self, name: &str, frozen: Frozen) {
        match &frozen.obstacle {
            None => _ = self.plan.topics.insert(name.to_owned(), frozen.truncation.clone()),
            Some(_) if jobs::is_query_state(self.state, name) => {}
            Some(why) => {
                self.plan.transactional.remove(name);
                self.plan.notes.push(format!(
                    "topic {name} does not go back, and can have results twice or without their \
                     input: {why}"
                ));
            }
        }
        self.frozen.insert(name.to_owned(), frozen);
    }

    fn add_query(&mut self, unit: &Unit, has_repeated_input: bool) {
        let of_input = has_repeated_input.then_some("a query upstream can repeat results");
        let (restart, note) = if let Some(why) = self.why_failing(unit) {
            (Restart::Fail, Some(format!("fails, and must be created again: {why}")))
        } else if let Some(why) = self.why_inexact(unit).or(of_input) {
            (Restart::Inexact, Some(format!("can repeat results or count records twice: {why}")))
        } else {
            (Restart::AtCut, None)
        };
        self.plan.notes.extend(note.map(|it| format!("query {} {it}", unit.name)));
        self.plan.groups.insert(unit.group.clone(), restart);
    }

    fn why_failing(&self, unit: &Unit) -> Option<String> {
        if let Some(cut) = &self.state.exact_cut {
            // The cut has no offsets in a topic that it omits.
            if let Some(input) = unit.inputs.iter().find(|it| cut.omitted.contains(*it)) {
                return Some(format!("its input {input} was not being copied"));
            }
            let is_store =
                |it: &String| !is_repartition(it) && self.queries.owner(it) == Some(unit);
            if unit.repeats == Repeats::Rows
                && cut.is_ahead_of(unit)
                && self.frozen.keys().any(is_store)
            {
                return Some("it had not committed at the cut, so its state is inexact".to_owned());
            }
        } else if unit.repeats != Repeats::Nothing {
            // Nothing is truncated, so it keeps its guarantee.
            return None;
        }
        self.frozen.iter().find_map(|(topic, frozen)| {
            let why =
                frozen.obstacle.as_ref().filter(|_| self.queries.owner(topic) == Some(unit))?;
            Some(format!("topic {topic} cannot go back: {why}"))
        })
    }

    fn why_inexact(&self, unit: &Unit) -> Option<&'static str> {
        let Some(cut) = &self.state.exact_cut else { return Some("there is no cut") };
        let stays = |topic: &String| self.frozen.get(topic).is_some_and(|it| it.obstacle.is_some());
        if unit.outputs.is_empty() && unit.inputs.is_empty() {
            Some("the source has not listed it")
        } else if unit.outputs.iter().any(stays) {
            Some("its topic does not go back")
        } else {
            cut.is_ahead_of(unit).then_some("it had not committed at the cut")
        }
    }
}
