//! Turns the cluster's problems and risks into findings. In text, many of one type are one finding.

use std::num::NonZeroUsize;

use health::{Entry, Fold, Kind, Problem, Resource, State};

use super::{Findings, Level};

const PAGE_SIZE: usize = 100;

/// The problems that `--problems` lists one by one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    All,
    Of(Kind),
}

impl Selection {
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let selection =
            if text == "all" { Some(Self::All) } else { Kind::named(text).map(Self::Of) };
        selection.ok_or("expected `all`, or a type of problem such as GroupLate")
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Listing {
    pub(super) selection: Option<Selection>,
    pub(super) page: Option<NonZeroUsize>,
}

impl Listing {
    pub(super) fn add<'a>(
        self,
        problems: impl IntoIterator<Item = &'a Problem>,
        findings: &mut Findings,
    ) {
        if self.selection == Some(Selection::All) && self.page.is_none() {
            problems.into_iter().for_each(|problem| add_one(problem, findings));
            return;
        }
        for entry in health::fold(problems) {
            match entry {
                Entry::One(problem) => add_one(problem, findings),
                Entry::Many(fold) => self.add_fold(&fold, findings),
            }
        }
    }

    fn add_fold(self, fold: &Fold<'_>, findings: &mut Findings) {
        let all = fold.problems();
        let first = fold.first();
        // The exit code must not depend on which problems are printed.
        let worst = all.iter().map(|it| level(it)).max().unwrap_or(Level::Warning);
        let title = with_state(fold.title(), first.state);
        if !self.selection.is_some_and(|it| it == Selection::All || it == Selection::Of(first.kind))
        {
            let examples: Vec<String> =
                fold.examples().iter().map(|it| it.display_subject()).collect();
            let remedy = format!(
                "For example {}. {} List them with --problems {} --page 1.",
                examples.join(", "),
                fold.advice(),
                first.kind.name()
            );
            findings.add(worst, title, Some(remedy));
            return;
        }
        let mut listed = all;
        if let Some(page) = self.page {
            let pages = all.len().div_ceil(PAGE_SIZE);
            findings.add(worst, format!("{title}: page {page} of {pages}"), None);
            listed = all.chunks(PAGE_SIZE).nth(page.get() - 1).unwrap_or_default();
        }
        listed.iter().for_each(|problem| add_one(problem, findings));
    }
}

fn add_one(problem: &Problem, findings: &mut Findings) {
    let text = with_state(problem.title.clone(), problem.state);
    let mut remedy = problem.description();
    if problem.kind.is_risk() && problem.deadline_ms.is_none() && problem.is_raised() {
        remedy.push_str(&format!(" To accept it: {}", problem.dismiss_command()));
    }
    findings.add(level(problem), text, Some(remedy));
}

fn with_state(title: String, state: State) -> String {
    match state {
        State::Pending => format!("{title} (pending)"),
        State::Firing => title,
        State::Unknown => format!("{title} (cannot be checked now)"),
    }
}

fn level(problem: &Problem) -> Level {
    if is_serious(problem) {
        Level::Bad
    } else if problem.is_error() {
        Level::Error
    } else {
        Level::Warning
    }
}

/// Scripts wait for exit code 0 before they restart the next broker. Missing replicas must stop
/// them, and somebody's failed job must not.
fn is_serious(problem: &Problem) -> bool {
    let affects_topics = problem.affects.iter().any(|it| matches!(it, Resource::Topic { .. }));
    match problem.kind {
        Kind::PartitionsUnderReplicated | Kind::BrokerFenced => true,
        Kind::BrokerDegraded => affects_topics,
        kind if kind.is_advisory() => false,
        _ => {
            let is_of_job =
                matches!(problem.resource, Resource::Job { .. } | Resource::Queue { .. });
            problem.is_error() && (affects_topics || !is_of_job)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_is_about_nodes_and_partitions() {
        let job = Resource::of_job(&job_status::JobStatus::default());
        for (kind, resource, expected) in [
            (Kind::BrokerDown, Resource::Cluster, Level::Bad),
            (Kind::PartitionsUnderReplicated, Resource::Partitions, Level::Bad),
            (Kind::JobBehind, job.clone(), Level::Warning),
            (Kind::ConnectorFailed, job, Level::Error),
            (Kind::UncleanLeaderElection, Resource::Partitions, Level::Error),
            (Kind::SingleReplica, Resource::Topic { name: "s".into() }, Level::Warning),
            (Kind::BackupsBehind, Resource::Report { topic: None }, Level::Error),
        ] {
            assert_eq!(level(&Problem::new(kind, "s", resource, 0)), expected, "{kind:?}");
        }
    }

    #[test]
    fn a_failed_job_fails_the_status_but_a_late_one_does_not() {
        let job = Resource::of_job(&job_status::JobStatus::default());
        for (kind, expected) in [(Kind::ConnectorFailed, true), (Kind::JobBehind, false)] {
            let mut findings = Findings::of("node");
            add_one(&Problem::new(kind, "s", job.clone(), 0), &mut findings);
            assert_eq!(findings.all[0].is_unhealthy(), expected, "{kind:?}");
        }
    }

    fn listed(problems: &[Problem], selection: Option<&str>, page: usize) -> Vec<(Level, String)> {
        let selection = selection.map(|it| Selection::parse(it).unwrap());
        let mut findings = Findings::of("node");
        Listing { selection, page: NonZeroUsize::new(page) }.add(problems, &mut findings);
        findings.all.into_iter().map(|it| (it.level, it.text)).collect()
    }

    fn many(kind: Kind) -> Vec<Problem> {
        (0..250)
            .map(|at| {
                Problem::new(kind, &format!("q{at}"), Resource::Queue { name: format!("q{at}") }, 0)
            })
            .collect()
    }

    #[test]
    fn many_problems_are_one_finding_and_their_pages_have_each_once() {
        let problems = many(Kind::DeadLetters);
        let folded = [(Level::Warning, "250 queues have dead letters".to_owned())];
        assert_eq!(listed(&problems, None, 0), folded);
        assert_eq!(listed(&problems, Some("GroupLate"), 0), folded);
        let all = listed(&problems, Some("all"), 0);
        assert!(all.iter().map(|it| &it.1).eq(problems.iter().map(|it| &it.title)));
        let page = |page| listed(&problems, Some("DeadLetters"), page).split_off(1);
        assert_eq!((1..=4).flat_map(page).collect::<Vec<_>>(), all);
    }

    #[test]
    fn a_serious_problem_that_is_not_printed_still_sets_the_exit_code() {
        let mut problems = many(Kind::PushFailing);
        assert_eq!(listed(&problems, None, 0)[0].0, Level::Error);
        problems[200].affects.insert(Resource::Topic { name: "t".to_owned() });
        assert_eq!(listed(&problems, None, 0)[0].0, Level::Bad);
        assert_eq!(listed(&problems, Some("all"), 1)[0].0, Level::Bad);
    }
}
