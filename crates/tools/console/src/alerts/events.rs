//! Compares the list of problems with what a receiver has accepted. It is pure.

use health::{Kind, Problem, ProblemList, Resource, Severity};
use serde::{Deserialize, Serialize};
use sorting::{CollectMap as _, SharedSort as _};

use super::state::State;
use super::{Receiver, cut};

/// Older releases reject the stored alerts if [`OpenAlert::kind`] is not one of these.
const STORED_KINDS: [&str; 10] = [
    "broker",
    "leader",
    "replica",
    "disk",
    "connector",
    "lag",
    "storage",
    "mirror",
    "push",
    "table",
];
const TITLE_BYTES_MAX: usize = 256;
/// The bytes of a receiver's open alerts up to which a problem of each [`rank`] is added. A flood
/// leaves room for what is worse, and all receivers together fit in a record of 1 MB.
const OPEN_BYTES_MAX: [usize; 3] = [44_000, 38_000, 30_000];
/// The subject of the alert that stands for those beyond that bound.
const OVERFLOW: &str = "more-problems";

/// A problem that a receiver was sent, and that is not resolved there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OpenAlert {
    /// The problem's identity.
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) title: String,
    pub(super) since_ms: i64,
    /// Older releases do not store it.
    pub(super) level: Option<Severity>,
    /// The request got no response, so the alert is sent again, and also resolved.
    #[serde(default)]
    pub(super) is_in_doubt: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) alert: OpenAlert,
    /// `None` if it is resolved.
    pub(super) problem: Option<Problem>,
}

impl OpenAlert {
    fn new(problem: &Problem, since_ms: i64) -> Self {
        let kind = STORED_KINDS.into_iter().find(|it| *it == problem.area).unwrap_or("broker");
        Self {
            name: problem.id(),
            kind: kind.to_owned(),
            title: cut(&problem.title, TITLE_BYTES_MAX).to_owned(),
            since_ms,
            level: Some(problem.severity),
            is_in_doubt: false,
        }
    }

    fn stored_bytes(&self) -> usize {
        serde_json::to_vec(self).map_or(0, |it| it.len())
    }
}

impl Event {
    /// An alert about the notifications themselves.
    pub(super) fn notice(subject: &str, title: &str, advice: &str, now_ms: i64) -> Self {
        let problem = Problem {
            area: "broker".to_owned(),
            title: title.to_owned(),
            advice: advice.to_owned(),
            link: "/alerts".to_owned(),
            ..Problem::new(Kind::Other, subject, Resource::Cluster, now_ms)
        };
        Self { alert: OpenAlert::new(&problem, now_ms), problem: Some(problem) }
    }

    pub(super) fn status(&self) -> &'static str {
        if self.problem.is_some() { "firing" } else { "resolved" }
    }
}

/// Nodes and partitions come first, then other errors, then warnings.
fn rank(problem: &Problem) -> usize {
    match problem.resource {
        Resource::Cluster | Resource::Nodes | Resource::Partitions => 0,
        _ if problem.is_error() => 1,
        _ => 2,
    }
}

/// What the receiver must be sent, the most urgent first. What is unknown stays as it was.
pub(super) fn due(state: &State, to: &Receiver, list: &ProblemList, now_ms: i64) -> Vec<Event> {
    let settings = &state.settings;
    let is_paused = state.last_delivery(to).is_some_and(|it| it.retry_ms > Some(now_ms));
    if is_paused || settings.is_quiet(now_ms) {
        return Vec::new();
    }
    let open = state.told.get(&to.id).into_iter().flatten();
    let open = open.map(|it| (it.name.as_str(), it)).collect_map();
    let mut bytes: usize = open.values().map(|it| it.stored_bytes()).sum();
    let mut routed: Vec<&Problem> = list.raised().filter(|it| settings.routes(it, to)).collect();
    routed.retain(|it| !state.is_silenced(it, now_ms));
    routed.shared_sort_by_key(|it| rank(it));
    let (mut events, mut overflows) = (Vec::new(), false);
    for problem in routed {
        let sent = open.get(problem.id().as_str()).copied();
        // A warning that has become an error is sent again.
        if sent.is_some_and(|it| !it.is_in_doubt && it.level <= Some(problem.severity)) {
            continue;
        }
        let alert = OpenAlert::new(problem, sent.map_or(now_ms, |it| it.since_ms));
        if sent.is_none() {
            let total = bytes + alert.stored_bytes();
            if total > OPEN_BYTES_MAX[rank(problem)] {
                overflows = true;
                continue;
            }
            bytes = total;
        }
        events.push(Event { alert, problem: Some(problem.clone()) });
    }
    let advice = "They are sent as others are resolved. The console lists all of them.";
    let notice = Event::notice(OVERFLOW, "More problems are firing than are sent", advice, now_ms);
    for (id, alert) in &open {
        let is_resolved = if *id == notice.alert.name {
            !overflows && list.is_resolved(id)
        } else {
            list.is_resolved(id) || list.get(id).is_some_and(|it| !settings.wants(it.kind))
        };
        if is_resolved {
            events.push(Event { alert: OpenAlert::clone(alert), problem: None });
        }
    }
    if overflows && open.get(notice.alert.name.as_str()).is_none_or(|it| it.is_in_doubt) {
        events.push(notice);
    }
    events
}
