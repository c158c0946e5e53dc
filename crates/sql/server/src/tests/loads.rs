//! No reader sees a captured table while its source loads it, or may be doing so.

use std::sync::Arc;

use job_status::{END_OF_LIST, Endpoint, JobState, JobStatus, StaleTable};
use node::commands::ListJobs;
use parking_lot::Mutex;
use serde_json::json;

use super::{World, simulate};
use crate::tests::sample;

const COUNT: &str = "WITH r AS (SELECT a FROM t) SELECT count(*) FROM r;";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// With the version of its tables.
    Live(u32),
    Loading,
    /// The broker gives no complete report.
    Silent,
}

/// Has the broker report a source of the topic `t` that is no copy's.
fn report_source(world: &World) -> Arc<Mutex<Phase>> {
    let phase = Arc::new(Mutex::new(Phase::Live(1)));
    let shared = Arc::clone(&phase);
    world.broker_view.get().unwrap().add_command::<ListJobs>(Box::new(move |_, _| {
        let phase = *shared.lock();
        let loading = (phase == Phase::Loading).then(|| ("t".to_owned(), StaleTable::Loading));
        let job = JobStatus {
            kind: "source".into(),
            name: "cdc".into(),
            state: JobState::Running,
            writes: vec![Endpoint::Topic("t".into())],
            tables: loading.into_iter().collect(),
            tables_version: Some(if let Phase::Live(version) = phase { version } else { 0 }),
            ..JobStatus::default()
        };
        let mut list = job_status::encode(&[job]);
        if phase != Phase::Silent {
            list.extend_from_slice(END_OF_LIST);
        }
        Box::pin(std::future::ready(list))
    }));
    phase
}

#[test]
fn queries_fail_and_views_wait_while_a_source_loads_or_is_silent() {
    for (during, expected) in [
        (Phase::Loading, "the source connector is still loading table t"),
        (Phase::Silent, "cannot tell whether table t is being loaded"),
    ] {
        simulate(async |world| {
            let phase = report_source(world);
            let api = world.start("a", &[]);
            world.create("t", 1, &[]).await;
            world.change(Some(1), "a", "c", [None, Some("x")]).await;
            api.execute("CREATE MATERIALIZED VIEW v AS SELECT count(*) AS n FROM t;").await;
            assert_eq!(api.rows("SELECT n FROM v;").await, json!([[1]]));
            let published = sample(&world.cluster, "v").await.unwrap().len();

            *phase.lock() = during;
            world.change(Some(2), "a", "r", [None, Some("y")]).await;
            let error = api.query_error(COUNT).await;
            assert!(error.contains(expected), "{error}");
            assert_eq!(sample(&world.cluster, "v").await.unwrap().len(), published, "{during:?}");

            *phase.lock() = Phase::Live(2);
            world.settle().await;
            assert_eq!(api.rows(COUNT).await, json!([[2]]));
            assert_eq!(api.rows("SELECT n FROM v;").await, json!([[2]]));
        });
    }
}
