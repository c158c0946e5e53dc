//! Reduces the list to what one caller may see, under the names that the caller knows.

use std::collections::BTreeSet;

use crate::problem::command;
use crate::transactions::producer_subject;
use crate::{Dismissal, Kind, Problem, ProblemList, Resource};

pub trait Viewer {
    /// The resource as the caller knows it; `None` if it is hidden.
    fn local(&self, resource: &Resource) -> Option<Resource>;

    /// Whether the caller may see the cause and the owner, which can quote settings or records.
    fn sees_details(&self, resource: &Resource) -> bool;

    fn sees_transactional_id(&self, id: &str) -> bool;
}

impl ProblemList {
    pub fn visible_to(&self, viewer: &dyn Viewer) -> Self {
        Self {
            time_ms: self.time_ms,
            cluster_id: self.cluster_id.clone(),
            problems: self.problems.iter().filter_map(|it| visible(it, viewer)).collect(),
            // Nothing has failed yet, so a hidden risk needs no stand-in.
            risks: self.risks.iter().filter_map(|it| visible_risk(it, viewer)).collect(),
            knows_risks: self.knows_risks,
            unknown_prefixes: self.unknown_prefixes.clone(),
            ..Self::default()
        }
    }
}

fn visible_risk(risk: &Problem, viewer: &dyn Viewer) -> Option<Problem> {
    let mut shown = viewer.local(&risk.resource).and_then(|_| visible(risk, viewer))?;
    // A dismissal has an administrator's name and words, and the stored name of its subject.
    if viewer.local(&Resource::Report { topic: None }).is_none() {
        let bare = |it: Dismissal| Dismissal { time_ms: it.time_ms, ..Dismissal::default() };
        shown.dismissal = shown.dismissal.map(bare);
    }
    Some(shown)
}

fn visible(problem: &Problem, viewer: &dyn Viewer) -> Option<Problem> {
    let mut affects = BTreeSet::new();
    affects.extend(problem.affects.iter().filter_map(|it| viewer.local(it)));
    let Some(resource) = viewer.local(&problem.resource) else {
        // What the caller owns must not look healthy.
        let own = affects.pop_last()?;
        let Problem { severity, state, since_ms, due_ms, impact, .. } = *problem;
        let other = Problem::new(Kind::Other, &own.describe(), own, since_ms);
        return Some(Problem { severity, state, due_ms, affects, impact, ..other });
    };
    if resource == Resource::Partitions && affects.is_empty() {
        return None;
    }
    let mut shown = Problem { affects, resource, ..problem.clone() };
    if let Some(name) = shown.resource.name().filter(|it| *it != problem.subject) {
        let local = shown.resource.label().unwrap_or_else(|| name.clone());
        shown.title = problem.title.replacen(&problem.display_subject(), &local, 1);
        shown.command = command(problem.kind, &name);
        if matches!(problem.kind, Kind::RecordsSkipped | Kind::RecordsLost) {
            // Its advice has the stored name.
            problem.kind.row().advice.clone_into(&mut shown.advice);
        }
        (shown.subject, shown.link) = (name, shown.resource.link());
    }
    if let Some(producer_id) = problem.producer_id
        && !viewer.sees_transactional_id(&problem.subject)
    {
        shown.subject = producer_subject(producer_id);
        let phrase = |subject: &str| format!("transaction {subject}");
        shown.title = problem.title.replacen(&phrase(&problem.subject), &phrase(&shown.subject), 1);
    }
    // They are those of the nodes' own listener, which other clients may not know.
    if viewer.local(&Resource::Nodes).is_none() {
        shown.hosts.clear();
    }
    if !viewer.sees_details(&problem.resource) {
        (shown.cause, shown.owner) = (None, None);
    }
    Some(shown)
}
