//! After a restore or a failover, queries agree with their input, or say that they do not.

use std::time::Duration;

use backup::{CreateOptions, Passphrase, Plan, Progress, RestoreOptions};
use client_core::{Admin, ClientConfig, Cluster};
use env::Sim;
use job_status::{Barrier, JobState};
use object_storage::{SimStore, Store};
use serde_json::json;
use web::Method;

use super::declarations::ottla;
use super::job_list::append;
use super::{PLAINTEXT, World, start};

const SECOND: Duration = Duration::from_secs(1);
const COUNT: &str = "AS SELECT k, COUNT(*) AS c FROM ev GROUP BY k;";
/// Only such a query needs the barrier of a cut.
const AT_LEAST_ONCE: &str = "SET 'processing.guarantee'='at_least_once';";
const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT count(*) AS c FROM ev;";
const RECORD: &str = r#"{"K":"a"}"#;

struct Site {
    world: World,
    cluster: Cluster,
    store: Store,
}

fn passphrase() -> Option<Passphrase> {
    Some(Passphrase("sesame".to_owned()))
}

impl Site {
    async fn start(sim: &Sim, host: &str, bucket: &SimStore) -> Self {
        let (env, controller) = (sim.node(host).start(), format!("{host}:9093"));
        let advertised = format!("CLIENTS://{host}:9092,CONTROLLER://{controller}");
        let settings = [
            PLAINTEXT,
            ("advertised.listeners", advertised.as_str()),
            ("controller.quorum.bootstrap.servers", controller.as_str()),
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
        ];
        let world = Box::pin(start(env.clone(), &settings, None)).await;
        let config = ClientConfig::new(&format!("{host}:9092"), "test").unwrap();
        Site { world, cluster: Cluster::new(&env, config), store: bucket.store(&env) }
    }

    async fn post(&self, path: &str, body: String) -> String {
        let request = self.world.ask(self.world.port("sql"), None, (Method::POST, path), &body);
        let (status, text) = Box::pin(request).await;
        assert_eq!(status, 200, "{body}: {text}");
        text
    }

    async fn execute(&self, text: &str) {
        self.post("/ksql", json!({"ksql": text}).to_string()).await;
        self.world.env.sleep(5 * SECOND).await;
    }

    async fn create_view(&self, text: &str, properties: serde_json::Value) {
        let body = json!({"sql": text, "dialect": "postgres", "properties": properties});
        self.post("/ksql", body.to_string()).await;
        self.world.env.sleep(5 * SECOND).await;
    }

    async fn assert_count(&self, table: &str, count: usize) {
        let dialect = if table == "v" { "postgres" } else { "ksql" };
        let query =
            json!({"sql": format!("SELECT c FROM {table};"), "dialect": dialect}).to_string();
        let text = self.post("/query-stream", query).await;
        assert!(text.contains(&format!("[{count}]")), "{table} is not {count}: {text}");
    }

    /// Ends before an at-least-once query has committed the last records.
    async fn feed(&self, count: usize) {
        for _ in 0..count {
            Box::pin(append(&self.cluster, "ev", RECORD)).await;
            self.world.env.sleep(SECOND / 10).await;
        }
    }

    async fn expire(&self, before: i64) {
        Admin::new(&self.cluster)
            .delete_records([(("ev".into(), 0), before)].into())
            .await
            .unwrap();
    }

    async fn moment(&self) -> Option<i64> {
        self.world.env.sleep(6 * SECOND).await;
        Some(self.world.env.clock().wall_ms() - 1_000)
    }

    async fn back_up(&self) {
        let options = CreateOptions { passphrase: passphrase(), ..CreateOptions::default() };
        backup::create(&self.cluster, &self.store, &options, &Progress::default()).await.unwrap();
    }

    /// Returns the plan's warnings.
    async fn restore(&self, options: RestoreOptions) -> String {
        let options = RestoreOptions { passphrase: passphrase(), ..options };
        let mut plan = Plan::new(&self.cluster, &self.store, &options).await.unwrap();
        plan.execute(&Progress::default()).await.unwrap();
        self.world.env.sleep(30 * SECOND).await;
        plan.warnings.join("\n")
    }

    /// At-least-once queries that write long before they commit. Their first input has expired.
    async fn run_busy_queries(&self) {
        self.execute(&format!(
            "SET 'cache.max.bytes.buffering'='0'; SET 'commit.interval.ms'='4000';
            {AT_LEAST_ONCE}
            CREATE TABLE plain {COUNT} CREATE STREAM copied AS SELECT * FROM ev;
            CREATE TABLE below AS SELECT k, COUNT(*) AS c FROM copied GROUP BY k;"
        ))
        .await;
        self.feed(1).await;
        self.moment().await;
        self.expire(1).await;
        self.feed(4).await;
    }

    async fn assert_counts(&self, tables: &[&str], count: usize) {
        self.world.env.sleep(15 * SECOND).await;
        for table in tables {
            self.assert_count(table, count).await;
        }
        assert_eq!(self.warnings().await, "");
    }

    async fn warnings(&self) -> String {
        let jobs = job_status::list(&Admin::new(&self.cluster)).await.unwrap().jobs;
        jobs.into_iter().flat_map(|it| it.warnings.into_values()).collect()
    }

    async fn assert_fails(&self, reason: &str) {
        let jobs = job_status::list(&Admin::new(&self.cluster)).await.unwrap().jobs;
        let failed = jobs.iter().find(|it| it.state == JobState::Failed);
        let text = failed.and_then(|it| it.reason.as_deref()).unwrap_or_default();
        assert!(text.contains(reason) && text.contains("create it again"), "{jobs:?}");
    }
}

fn simulate(test: impl AsyncFnOnce(&Site, &Site)) {
    let (sim, bucket) = (Sim::new(1), SimStore::new());
    sim.block_on(async {
        let old = Site::start(&sim, "old", &bucket).await;
        let new = Site::start(&sim, "new", &bucket).await;
        old.execute("CREATE STREAM ev (k STRING) WITH (KAFKA_TOPIC='ev', PARTITIONS=1, VALUE_FORMAT='JSON');").await;
        Box::pin(test(&old, &new)).await;
    });
}

#[test]
fn queries_go_back_to_the_cut_and_other_producers_lose_nothing() {
    simulate(async |old, new| {
        old.execute(&format!(
            "{AT_LEAST_ONCE}
            CREATE TABLE plain {COUNT} UNSET 'processing.guarantee';
            CREATE TABLE once {COUNT} CREATE STREAM copied AS SELECT * FROM ev;"
        ))
        .await;
        old.create_view(&VIEW.replace("FROM ev", "FROM copied"), json!({})).await;
        old.feed(5).await;
        old.back_up().await;
        old.execute(&format!("SET 'auto.offset.reset'='latest'; CREATE TABLE young {COUNT}")).await;
        old.feed(3).await;
        Box::pin(append(&old.cluster, "COPIED", RECORD)).await;
        let at_ms = old.moment().await;
        old.feed(2).await;
        old.execute("DROP TABLE once DELETE TOPIC;").await;
        // Repartition topics are purged meanwhile.
        old.world.env.sleep(35 * SECOND).await;
        old.back_up().await;

        let warnings = new.restore(RestoreOptions { at_ms, ..RestoreOptions::default() }).await;
        assert!(warnings.contains("go back") && !warnings.contains("may repeat"), "{warnings}");
        new.feed(1).await;
        new.moment().await;
        for (table, count) in [("plain", 9), ("once", 9), ("young", 4), ("v", 10)] {
            new.assert_count(table, count).await;
        }
    });
}

#[test]
fn busy_at_least_once_queries_are_exact_after_a_restore() {
    simulate(async |old, new| {
        old.run_busy_queries().await;
        old.back_up().await;
        let warnings = new.restore(RestoreOptions::default()).await;
        assert!(!warnings.contains("these queries"), "{warnings}");
        new.feed(1).await;
        new.assert_counts(&["plain", "below"], 6).await;
    });
}

#[test]
fn busy_queries_are_exact_after_a_failover() {
    simulate(async |old, new| {
        old.create_view(VIEW, json!({})).await;
        old.run_busy_queries().await;
        ottla(&new.world.env, "mirror create dr --from old:9092 --server new:9092").await;
        new.world.env.sleep(20 * SECOND).await;
        // Cuts are taken meanwhile, and the last records follow the last one.
        old.feed(45).await;
        new.world.env.sleep(SECOND / 2).await;
        ottla(&new.world.env, "mirror failover dr --no-fence --execute --server new:9092").await;
        let report = mirror::Links::open(&new.cluster).await.unwrap().report("dr").unwrap();
        assert!(report.cut_ms.is_some() && report.inexact.is_empty(), "{report:?}");
        new.world.env.sleep(30 * SECOND).await;
        new.feed(1).await;
        new.assert_counts(&["plain", "below", "v"], 51).await;
    });
}

#[test]
fn an_aggregate_that_misses_the_barrier_fails() {
    simulate(async |old, new| {
        old.execute(&format!("{AT_LEAST_ONCE} CREATE TABLE plain {COUNT}")).await;
        old.feed(5).await;
        old.moment().await;
        // The query stops without its sink.
        let admin = Admin::new(&old.cluster);
        admin.delete_topics(&["PLAIN".into()]).await.unwrap();
        old.world.env.sleep(20 * SECOND).await;
        old.feed(1).await;
        old.expire(1).await;
        old.back_up().await;
        let warnings = new.restore(RestoreOptions::default()).await;
        assert!(warnings.contains("will fail"), "{warnings}");
        ottla(&new.world.env, "topic create PLAIN --server new:9092").await;
        new.world.env.sleep(30 * SECOND).await;
        new.assert_fails("state").await;
    });
}

#[test]
fn without_the_input_since_the_cut_an_aggregate_fails_and_queries_downstream_warn() {
    simulate(async |old, new| {
        old.run_busy_queries().await;
        old.moment().await;
        old.back_up().await;
        old.feed(3).await;
        let at_ms = old.moment().await;
        old.feed(1).await;
        old.moment().await;
        old.expire(7).await;
        old.back_up().await;
        let warnings = new.restore(RestoreOptions { at_ms, ..RestoreOptions::default() }).await;
        for (text, query) in [("will fail", "PLAIN"), ("may repeat", "BELOW")] {
            assert!(
                warnings.lines().any(|it| it.contains(text) && it.contains(query)),
                "{warnings}"
            );
        }
        new.assert_fails("state").await;
    });
}

#[test]
fn a_renewed_barrier_outlasts_a_slow_commit_and_a_slow_cut() {
    simulate(async |site, _| {
        site.execute(&format!("{AT_LEAST_ONCE} CREATE TABLE plain {COUNT}")).await;
        let set = |is_raised| Barrier { id: 1, is_raised }.send(&site.cluster, 1);
        set(true).await.unwrap();
        for is_raised in [true, false] {
            site.world.env.sleep(8 * SECOND).await;
            assert_eq!(set(is_raised).await.unwrap()[0].partitions, Some(2));
        }
    });
}

#[test]
fn a_barrier_that_is_not_lifted_expires() {
    simulate(async |site, _| {
        site.execute(&format!("{AT_LEAST_ONCE} CREATE TABLE plain {COUNT}")).await;
        let set = |is_raised| Barrier { id: 1, is_raised }.send(&site.cluster, 1);
        set(true).await.unwrap();
        site.feed(2).await;
        assert_eq!(set(true).await.unwrap()[0].partitions, Some(2));
        site.assert_counts(&["plain"], 2).await;
        assert_eq!(set(false).await.unwrap()[0].partitions, None);
    });
}

#[test]
fn the_records_after_the_cut_can_be_replayed() {
    simulate(async |old, new| {
        old.create_view(VIEW, json!({})).await;
        old.feed(2).await;
        old.back_up().await;
        old.feed(3).await;
        let (at_ms, cut_all_topics) = (old.moment().await, Some("/rest".to_owned()));
        old.back_up().await;
        new.restore(RestoreOptions { at_ms, cut_all_topics, ..RestoreOptions::default() }).await;
        new.assert_count("v", 2).await;
        // The second run writes nothing.
        for _ in 0..2 {
            ottla(&new.world.env, "mirror replay /rest --execute --server new:9092").await;
        }
        new.moment().await;
        new.assert_count("v", 5).await;
    });
}

#[test]
fn a_view_fails_if_its_input_is_deleted_before_it_is_read() {
    simulate(async |site, _| {
        site.create_view(VIEW, json!({"buffered.records.per.partition": "1"})).await;
        site.execute("PAUSE ALL;").await;
        site.feed(20).await;
        site.expire(19).await;
        site.execute("RESUME ALL;").await;
        site.assert_fails("so records are lost").await;
    });
}
