//! Truncates the topics of a plan, and moves its groups.

use futures_util::future::join_all;
use job_status::Units;
use wire::Str;

use super::{
    CutAll, Restart, Rewind, Tails, Truncation, UNSAVED, groups, jobs, plan, removed, share_groups,
};
use crate::state::{Key, LinkState};
use crate::supervisor::Context;
use crate::{Error, gate, layout, truncate};

/// A broker that has just started rejects a truncation until it has read the cut.
const REJECTIONS_MAX_MS: i64 = 120_000;

/// Returns the topics that no query or service holds up, or `None` if nothing has to go back.
pub(crate) fn unaffected_topics(context: &Context, state: &LinkState) -> Option<Vec<Str>> {
    let services = &state.services;
    let affected = jobs::topics(state, context.link.cuts_all_topics());
    // A coordinator of an older release may have begun to open them.
    let is_late = affected.iter().any(|name| state.topics[name].ends.is_some());
    let is_done = state.rewind.as_ref().is_some_and(|it| it.is_done);
    let is_wanted = state.jobs.is_some() && context.link.options.services;
    let has_nothing = affected.is_empty() && state.rewind.is_none() && state.exact_cut.is_none();
    if !is_wanted || is_late || is_done || has_nothing {
        return None;
    }
    let others = state.topics.keys().filter(|name| {
        !affected.contains(*name)
            && !services.topics.contains_key(*name)
            && !services.pushed.contains(*name)
    });
    Some(others.map(|name| Str::copy_from(name)).collect())
}

/// Returns those of the topics that can open now. If one cannot be read, the plan reports that.
pub(crate) async fn without_transactions(
    context: &Context,
    mut topics: Vec<Str>,
) -> Result<Vec<Str>, Error> {
    let state = Box::new(context.store.with(&context.name, Clone::clone));
    if let Some(plan) = stored_plan(context, &state) {
        topics.retain(|it| !plan.topics.contains_key(it.as_str()));
    } else if !context.link.cuts_all_topics() {
        let tails = Box::pin(Tails::of_frozen(context, &state)).await?;
        topics.retain(|it| !tails.has(it));
    }
    Ok(topics)
}

/// A plan for all topics removes nothing before the command has saved them, so another can replace it.
fn stored_plan<'a>(context: &Context, state: &'a LinkState) -> Option<&'a Rewind> {
    state.rewind.as_ref().filter(|it| !it.has_all_topics || context.link.cuts_all_topics())
}

pub(crate) async fn run(context: &Context) -> Result<(), Error> {
    let Context { name, store, link, .. } = context;
    let state = Box::new(store.with(name, Clone::clone));
    let mut plan = match stored_plan(context, &state).cloned() {
        Some(plan) => plan,
        None => {
            let plan = Box::pin(plan::make(context, &state)).await?;
            store.write(vec![Key::Rewind.put(name, &plan)]).await?;
            plan
        }
    };
    if link.cut_all == Some(CutAll::Unsaved) {
        return Err(Error::Unavailable(UNSAVED.to_owned()));
    }
    if !plan.transactional.is_empty() && plan.removed.is_none() {
        plan.removed = Some(Box::pin(removed::save(context, &state, &plan)).await?);
        store.write(vec![Key::Rewind.put(name, &plan)]).await?;
    }
    let queries = jobs::queries(&state);
    truncate_all(context, &queries, &mut plan).await?;
    Box::pin(groups::move_all(context, &state, &queries, &mut plan)).await?;
    if plan.has_all_topics || !plan.transactional.is_empty() {
        Box::pin(share_groups::move_all(context, &state, &mut plan)).await?;
    }
    for note in &plan.notes {
        tracing::warn!("mirror link {name}: {note}");
    }
    plan.is_done = true;
    store.write(vec![Key::Rewind.put(name, &plan)]).await
}

async fn truncate_all(context: &Context, queries: &Units, plan: &mut Rewind) -> Result<(), Error> {
    let existing = layout::local(&context.local, None).await?.topics;
    let mut topics = Vec::from_iter(plan.topics.clone());
    topics.retain(|it| existing.contains_key(it.0.as_str()) && !it.1.cuts().is_empty());
    for some in topics.chunks(plan::CONCURRENCY) {
        let steps: Vec<_> = some.iter().map(|it| truncate_one(context, &it.0, &it.1)).collect();
        let results = join_all(steps).await;
        let is_final = context.now_ms() - plan.planned_ms > REJECTIONS_MAX_MS;
        for ((name, _), result) in some.iter().zip(results) {
            match result {
                Err(Error::Rejected(why)) if is_final => {
                    plan.notes.push(format!("topic {name} did not go back: {why}"));
                    let owner = queries.owner(name);
                    plan.groups.extend(owner.map(|it| (it.group.clone(), Restart::Fail)));
                }
                result => result?,
            }
        }
    }
    Ok(())
}

async fn truncate_one(context: &Context, name: &str, truncation: &Truncation) -> Result<(), Error> {
    let (topic, gate) = (Str::copy_from(name), gate::stopping(&context.name));
    truncate::run(&context.local, &topic, &gate, &truncation.cuts()).await
}
