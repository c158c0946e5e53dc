//! What a promotion or a failover is for, and what it will do. It does no I/O.

use backup::Fencing;
use sorting::CollectMap as _;

use crate::coordinator::schemas::has_schemas;
use crate::link::{Filter, Part};
use crate::rewind::Tails;
use crate::state::LinkState;
use crate::{Command, Error, LinkReport};

const NAMES_MAX: usize = 20;

/// Without topics and groups, it is the whole link.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Regular expressions.
    pub topics: Vec<String>,
    pub groups: Vec<String>,
    /// Whether the topics become read-only in the source.
    pub fence: Fencing,
}

impl Scope {
    pub fn is_whole(&self) -> bool {
        self.topics.is_empty() && self.groups.is_empty()
    }

    /// A switch that does not say so fences, or is rejected.
    fn fences(&self) -> bool {
        self.fence != Fencing::NoFence
    }

    pub(crate) fn part(&self, state: &LinkState, command: Command) -> Result<Option<Part>, Error> {
        if self.is_whole() || matches!(command, Command::Pause | Command::Resume) {
            return Ok(None);
        }
        // A service moves with the whole link, because its jobs can use any topic.
        let topics = state.topics.keys().filter(|it| !state.services.topics.contains_key(*it));
        let topics = matching(&self.topics, topics, "mirror topic of an application")?;
        let groups = state.groups.keys().filter(|id| !state.services.needs_group(id));
        Ok(Some(Part {
            topics: topics
                .into_iter()
                .filter(|it| state.follows(it))
                .map(|it| (it.clone(), state.topics[it].local_id.clone()))
                .collect_map(),
            groups: matching(&self.groups, groups, "group whose offsets are copied")?
                .into_iter()
                .cloned()
                .collect(),
            is_planned: command == Command::Promote,
        }))
    }
}

fn matching<'a>(
    patterns: &[String],
    names: impl Iterator<Item = &'a String> + Clone,
    kind: &str,
) -> Result<Vec<&'a String>, Error> {
    let mut found = Vec::new();
    for pattern in patterns {
        let (filter, before) = (
            Filter { include: vec![pattern.clone()], exclude: Vec::new() }.compile()?,
            found.len(),
        );
        for name in names.clone() {
            found.extend(filter.includes(name)?.then_some(name));
        }
        if found.len() == before {
            return Err(Error::Rejected(format!("{pattern} matches no {kind}")));
        }
    }
    Ok(found)
}

#[derive(Clone, Debug, Default)]
pub struct SwitchPlan {
    pub steps: Vec<String>,
    pub warnings: Vec<String>,
    /// The topics that open to producers.
    pub topics: Vec<String>,
    /// The groups that leave a link that goes on.
    pub groups: Vec<String>,
    /// What a failover loses, as sentences.
    pub loss: Option<String>,
}

impl SwitchPlan {
    pub(crate) fn new(
        state: &LinkState,
        report: &LinkReport,
        command: Command,
        scope: &Scope,
        tails: &Tails,
    ) -> Result<Self, Error> {
        let part = scope.part(state, command)?;
        let moves = |name: &&String| {
            state.follows(name) && part.as_ref().is_none_or(|it| it.topics.contains_key(*name))
        };
        let mut plan = SwitchPlan {
            topics: state.topics.keys().filter(moves).cloned().collect(),
            groups: part.iter().flat_map(|it| &it.groups).cloned().collect(),
            ..SwitchPlan::default()
        };
        let pushed = listed(state.services.pushed.iter().filter(moves));
        let mut instances = listed(&state.services.instances);
        let mut started =
            Vec::from_iter(instances.take_if(|_| part.is_none() && report.options.services));
        started.extend(pushed.as_ref().map(|it| format!("the push subscriptions of {it}")));
        let started = listed(&started);
        if command == Command::Promote {
            plan.steps.extend(started.as_ref().map(|it| format!("Stop in the source: {it}.")));
            let fenced = if scope.fences() { listed(&plan.topics) } else { pushed };
            plan.steps.extend(fenced.map(|it| format!("Make read-only in the source: {it}.")));
            plan.add_promotion(state, report, scope)?;
        } else {
            plan.add_failover(report, scope, started.as_deref());
            plan.add_cut(state, report, part.is_none());
            plan.add_transactions(report, tails, part.is_none());
            plan.loss = Some(plan.describe_loss(report, tails, part.is_none()));
        }
        let SwitchPlan { steps, warnings, topics, groups, .. } = &mut plan;
        if scope.fences() && part.is_none() && state.schemas.is_some() {
            let text = "Leave the source's registry writable. Its later schemas are not copied, so \
                        restart clients with this cluster's registry.";
            steps.push(text.to_owned());
        }
        if (part.is_none() && state.reserves_schema_ids())
            || topics.iter().any(|it| has_schemas(it))
        {
            steps.push("Begin a new range of schema IDs, above the source's.".to_owned());
        }
        steps.extend(listed(&*topics).map(|it| format!("Open to producers: {it}.")));
        steps.extend(started.map(|it| format!("Start here: {it}.")));
        steps.extend(listed(&*groups).map(|it| format!("Stop copying the offsets of: {it}.")));
        let until = "until the whole link is promoted";
        let why = if part.is_some() { until } else { "because the link has --services=false" };
        warnings.extend(instances.map(|it| format!("these stay inactive here {why}: {it}")));
        if part.is_some() && state.schemas.is_some() {
            warnings.push(format!("register new schemas in the source {until}"));
        }
        Ok(plan)
    }

    fn add_promotion(
        &mut self,
        state: &LinkState,
        report: &LinkReport,
        scope: &Scope,
    ) -> Result<(), Error> {
        let SwitchPlan { steps, warnings, topics, groups, .. } = self;
        let wait =
            "Wait until the source is idle for 2 s, no transaction is open and all is copied.";
        steps.push(wait.to_owned());
        if !scope.fences() && !topics.is_empty() {
            let text = "stop the source's producers, or use --fence: later records are not copied";
            warnings.push(text.to_owned());
        }
        let is_awaited = |id: &&String| {
            let mut read = state.groups.get(*id).into_iter().flat_map(|it| it.offsets.keys());
            if scope.is_whole() {
                !state.services.needs_group(id)
            } else {
                groups.contains(id) || read.any(|topic| topics.contains(topic))
            }
        };
        let active = listed(report.active_groups.iter().filter(is_awaited));
        warnings.extend(active.map(|it| format!("these groups have members on the source: {it}")));
        let filter = report.options.topics.compile()?;
        let is_excluded = |it: &&String| {
            matches!(state.services.selects(&report.options, &filter, it), Ok(false))
        };
        let excluded = listed(topics.iter().filter(is_excluded)).filter(|_| scope.is_whole());
        warnings.extend(excluded.map(|it| format!("excluded topics may lack records: {it}")));
        Ok(())
    }

    fn add_failover(&mut self, report: &LinkReport, scope: &Scope, started: Option<&str>) {
        if scope.fences() {
            self.steps.push("Make the source's topics read-only, now or when it returns.".into());
        } else if let Some(started) = started {
            self.warnings.push(format!(
                "if the source runs or returns, both clusters run {started}; --fence stops \
                 them there"
            ));
        }
        let stop =
            "Stop copying, and abort open transactions. What the mirror lacks stays missing.";
        self.steps.push(stop.to_owned());
        let broken =
            report.topics.iter().filter(|it| it.is_recreated || !it.stopped_partitions.is_empty());
        if let Some(broken) = listed(broken.map(|it| &it.name)) {
            self.warnings.push(format!(
                "group offsets do not wait for topics that have stopped, so the missing records of \
                 {broken} are not written again"
            ));
        }
    }

    fn add_cut(&mut self, state: &LinkState, report: &LinkReport, is_whole: bool) {
        let SwitchPlan { steps, warnings, .. } = self;
        let cuts_all = state.link.as_ref().is_some_and(|it| it.cuts_all_topics());
        if report.groups > 0 && !cuts_all {
            let text =
                "groups read their last records again, so applications can process those twice";
            let has_cut = is_whole && report.cut_ms.is_some();
            warnings
                .push(format!("{text}{}", if has_cut { "" } else { ", also with exactly-once" }));
        }
        if !is_whole {
            return;
        }
        warnings.extend(report.inexact.iter().cloned());
        if let Some(cut) = describe_cut(report) {
            let queries = Vec::from_iter(state.jobs.iter().flat_map(|it| &it.queries.units));
            let names = listed(queries.iter().map(|it| &it.name));
            steps.extend(cuts_all.then(|| {
                format!("Take all topics and consumer groups back to {cut}, and save the rest.")
            }));
            steps.extend(names.map(|it| format!("Take these queries back to {cut}: {it}.")));
            let others = queries
                .iter()
                .filter(|it| state.exact_cut.as_ref().is_some_and(|cut| cut.is_ahead_of(it)));
            warnings.extend(listed(others.map(|it| &it.name)).map(|it| {
                format!("these queries had not committed at the cut, and can repeat records: {it}")
            }));
        }
        if state.services.topics.contains_key(system_topics::ICEBERG_CATALOG) {
            let text = "Iceberg tables stay stopped until this cluster takes them over";
            warnings.push(text.to_owned());
        }
        if state.services.has_connectors() {
            let text = "a CDC connector needs a new snapshot if its database has discarded the log \
                        at the copied offset";
            warnings.push(text.to_owned());
        }
    }

    fn add_transactions(&mut self, report: &LinkReport, tails: &Tails, is_whole: bool) {
        let Some(cut) = describe_cut(report).filter(|_| is_whole) else {
            let why =
                if is_whole { "the link has no exact cut" } else { "a part has no exact cut" };
            self.warnings.push(format!(
                "the last transactions can be missing from some partitions, because {why}"
            ));
            return;
        };
        self.steps.extend(listed(tails.records.keys()).map(|it| {
            let removed = records(tails.records.values().sum());
            format!(
                "Take all groups and these topics back to {cut}, and save the {removed} after it: {it}."
            )
        }));
        self.warnings.extend(tails.unknown.iter().take(NAMES_MAX).map(|(name, error)| {
            format!("topic {name} goes back to the cut if it has later transactions: {error}")
        }));
    }

    fn describe_loss(&self, report: &LinkReport, tails: &Tails, is_whole: bool) -> String {
        if report.contact_ms.is_none() {
            return "The loss is unknown, because the link has not reached its source.".to_owned();
        }
        // The names are in order.
        let moved =
            || report.topics.iter().filter(|it| self.topics.binary_search(&it.name).is_ok());
        // The link's lag also has the source's topics without a mirror.
        let uncopied =
            if is_whole { report.lag_records } else { moved().map(|it| it.lag_records).sum() };
        let lag = moved().map(|it| it.lag_ms).max().unwrap_or(0) as f64 / 1_000.0;
        let mut text = format!(
            "This loses {} that the mirror lacks (time lag {lag:.1} s), plus any written since the \
             last contact.",
            records(uncopied)
        );
        if !tails.records.is_empty() {
            let removed = records(tails.records.values().sum());
            text += &format!(
                " To keep transactions whole, it removes {removed} after the cut, which `ottla mirror \
                 replay` can write again."
            );
        }
        text
    }
}

fn records(count: i64) -> String {
    format!("{count} record{}", if count == 1 { "" } else { "s" })
}

fn describe_cut(report: &LinkReport) -> Option<String> {
    let cut_ms = report.cut_ms?;
    let age = (report.contact_ms.unwrap_or(cut_ms) - cut_ms).max(0) / 1_000;
    Some(format!("the exact cut {age} s before the last contact"))
}

/// `None` without names.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    match names.len() {
        0 => None,
        1..=NAMES_MAX => Some(names.join(", ")),
        count => Some(format!("{} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX)),
    }
}
