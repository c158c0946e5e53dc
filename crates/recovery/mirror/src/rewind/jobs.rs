//! What a link remembers of the source's jobs, since a failover cannot ask. It does no I/O.

use std::collections::BTreeSet;

use job_status::{Endpoint, JobList, Units};
use serde::{Deserialize, Serialize};
use system_topics::jobs::is_of_streams;

use crate::coordinator::schemas::{has_keys, has_schemas};
use crate::services::Role;
use crate::state::LinkState;

/// It is stored for as long as the link takes exact cuts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Jobs {
    pub(crate) queries: Units,
    /// The topics that queries and connectors write.
    pub(crate) outputs: BTreeSet<String>,
    /// The producers that commit group offsets in their transactions, by their IDs in the mirror. When
    /// their groups go back, they write their results again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) committers: BTreeSet<i64>,
}

impl Jobs {
    pub(crate) fn of(list: &JobList) -> Self {
        let (queries, mut outputs) = (Units::of(&list.jobs), BTreeSet::new());
        outputs.extend(queries.units.iter().flat_map(|it| &it.outputs).cloned());
        for job in list.jobs.iter().filter(|it| it.kind == "source") {
            outputs.extend(job.writes.iter().filter_map(Endpoint::topic).map(str::to_owned));
        }
        Jobs { queries, outputs, committers: BTreeSet::new() }
    }

    /// Keeps what a restarting service does not list. A query that was dropped has no group. A connector
    /// counts as deleted only if the list `is_complete`.
    pub(crate) fn keep(
        &mut self,
        earlier: &Jobs,
        is_complete: bool,
        has_group: &dyn Fn(&str) -> bool,
    ) {
        if !is_complete {
            self.outputs.extend(earlier.outputs.iter().cloned());
        }
        self.queries.keep(&earlier.queries, has_group);
        self.outputs.extend(self.queries.units.iter().flat_map(|it| &it.outputs).cloned());
    }
}

/// The queries that start in this cluster. One that the source has not listed has no known outputs.
pub(super) fn queries(state: &LinkState) -> Units {
    let mut queries = state.jobs.clone().unwrap_or_default().queries;
    let of_cut = state.exact_cut.iter().flat_map(|it| it.groups.keys());
    for id in state.groups.keys().chain(of_cut) {
        queries.add_unlisted(id, Vec::new());
    }
    queries.units.retain(|it| state.services.needs_group(&it.group));
    queries
}

pub(super) fn is_query_state(state: &LinkState, topic: &str) -> bool {
    state.services.has(topic, Role::State) && is_of_streams(topic)
}

/// The topics that go back. Schemas, keys and the definitions of jobs never do.
pub(super) fn topics(state: &LinkState, has_all_topics: bool) -> BTreeSet<String> {
    let outputs = queries(state).rewind(&|_| true).outputs;
    let mut topics = BTreeSet::new();
    for name in state.topics.keys().filter(|it| state.follows(it)) {
        let has_data = state.services.topics.get(name).is_none_or(|it| *it == Role::Positions);
        if outputs.contains(name)
            || is_query_state(state, name)
            || (has_all_topics && has_data && !has_schemas(name) && !has_keys(name))
        {
            topics.insert(name.clone());
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_list_drops_the_outputs_of_a_connector() {
        let mut earlier = Jobs::default();
        earlier.outputs.insert("orders".to_owned());
        for is_complete in [false, true] {
            let mut jobs = Jobs::default();
            jobs.keep(&earlier, is_complete, &|_| false);
            assert_eq!(jobs.outputs.is_empty(), is_complete);
        }
    }
}
