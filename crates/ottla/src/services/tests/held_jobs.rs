//! A job that has endangered a broker is held on all nodes and across restarts, until it is resumed.

use std::time::Duration;

use budget::{Exhausted, JobEvent, JobId, Service};
use client_core::{Admin, NewTopic};
use env::Sim;
use job_status::{JobState, JobStatus, Resume};
use mirror::{LinkOptions, Links, Source};
use serde_json::{Value, json};

use super::commands::{log_in, with_users};
use super::forwarding::{on_three_hosts, start_host};
use super::job_list::append;
use super::permissions::super_user;
use super::tenant_services::{expect, standard_sql};
use super::tenants::jobs_of;
use super::{OF_USERS, PLAINTEXT, World, start, start_node};

const NODE: &str = "node:of node";
const SETTLE: Duration = Duration::from_secs(20);
const SETTINGS: [(&str, &str); 6] = [
    ("backup.url", "file:///backups"),
    ("backup.interval.ms", "20000"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

async fn create_sink(world: &World) {
    let sink = json!({
        "connector.class": "FileStreamSink", "file": "/out", "topics": "t",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    });
    expect(world, (NODE, "PUT /connectors/c/config"), sink, (201, "")).await;
}

/// The services of the jobs that have an account on this node.
fn running(world: &World) -> Vec<Service> {
    let accounts = world.env.memory_pool().accounts();
    let runs = |service: &Service| {
        accounts.iter().any(|it| it.job().is_some() && it.service() == *service && !it.is_stopped())
    };
    Service::ALL.into_iter().filter(runs).collect()
}

fn is_held(job: &JobStatus) -> bool {
    job.state == JobState::Failed && job.reason.as_ref().is_some_and(|it| it.contains("is held"))
}

#[test]
fn each_kind_of_job_that_the_guard_stops_is_held_until_its_own_command_resumes_it() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(Box::pin(async {
        let of_source = [
            PLAINTEXT,
            ("advertised.listeners", "CLIENTS://old:9092,CONTROLLER://old:9093"),
            ("controller.quorum.bootstrap.servers", "old:9093"),
        ];
        let _old = Box::pin(start_node(&sim.node("old").start(), &of_source)).await;
        let settings = [&OF_USERS[..], &SETTINGS].concat();
        let world = Box::pin(start(broker.start(), &settings, None)).await;
        let cluster = super_user(&world.env);
        let configs = vec![("iceberg.enable".into(), "true".into())];
        let topic = NewTopic { name: "t".into(), configs, ..NewTopic::default() };
        Admin::new(&cluster).create_topics(vec![topic]).await.unwrap();
        append(&cluster, "t", r#"{"a": 1}"#).await;
        create_sink(&world).await;
        let view = "CREATE MATERIALIZED VIEW v AS SELECT max(a) FROM t";
        standard_sql(&world, NODE, view, (200, "")).await;
        let source = Source { servers: "old:9092".to_owned(), ..Source::default() };
        let options = LinkOptions { acls: false, ..LinkOptions::default() };
        Links::open(&cluster).await.unwrap().create("dr", &source, options).await.unwrap();
        world.env.sleep(SETTLE).await;
        let all =
            [Service::Sql, Service::Connect, Service::Iceberg, Service::Backup, Service::Mirror];
        assert_eq!(running(&world), all);

        for account in world.env.memory_pool().accounts().iter().filter(|it| it.job().is_some()) {
            account.stop(Exhausted::by_guard(300 << 20, 512 << 20));
        }
        world.env.sleep(SETTLE).await;
        let (_, problems) = world.send("console", NODE, "GET /api/problems").await;
        for part in ["MemoryGuardStopsWork", "ottla table resume t", "ottla connector restart c"] {
            assert!(problems.contains(part), "{part}: {problems}");
        }

        let world = Box::pin(start(broker.start(), &settings, None)).await;
        world.env.sleep(3 * SETTLE).await;
        let jobs = jobs_of(&world, NODE).await;
        assert!(jobs.len() == all.len() && jobs.iter().all(is_held), "{jobs:?}");
        assert_eq!(running(&world), []);

        let cluster = super_user(&world.env);
        standard_sql(&world, NODE, "RESUME v", (200, "")).await;
        let restart = "POST /connectors/c/restart?includeTasks=true";
        expect(&world, (NODE, restart), Value::Null, (202, "")).await;
        let table = table_admin::list(&cluster, false).await.unwrap().remove(0);
        table_admin::restart(&cluster, &table, table_admin::Request::default()).await.unwrap();
        for (kind, name) in [("backup", "scheduled"), ("link", "dr")] {
            let request = Resume { kind: kind.to_owned(), tenant: None, name: name.to_owned() };
            assert!(
                request.send(&cluster).await.unwrap() && !request.send(&cluster).await.unwrap()
            );
        }
        world.env.sleep(2 * SETTLE).await;
        assert_eq!(running(&world), all);
        let jobs = jobs_of(&world, NODE).await;
        assert!(jobs.iter().all(|job| job.state == JobState::Running), "{jobs:?}");
    }));
}

#[test]
fn two_crashes_on_different_brokers_hold_a_job_on_the_third() {
    on_three_hosts(&[], async |mut worlds, reboot| {
        append(&super_user(&worlds[0].env), "t", "one").await;
        create_sink(&worlds[0]).await;
        let job = JobId::new(Service::Connect, None, "c");
        for index in [1, 2] {
            worlds[0].env.sleep(SETTLE).await;
            assert!(worlds[0].env.memory_pool().held_jobs().is_empty());
            let pool = worlds[index].env.memory_pool().clone();
            pool.report(JobEvent::Crashed { job: job.clone(), signal: "SIGSEGV" });
            // As long as the crashed thread waits. The broker need not come back for the others to know.
            pool.saved().await;
            let env = reboot(index);
            if index == 1 {
                worlds[index] = start_host(env, index, &[]).await;
            }
        }
        worlds[0].env.sleep(3 * SETTLE).await;
        let hold = worlds[0].env.memory_pool().hold_of(&job).unwrap().to_string();
        assert!(hold.contains("broker 2 got SIGSEGV") && hold.contains("broker 3 got"), "{hold}");
        assert!(running(&worlds[0]).is_empty() && running(&worlds[1]).is_empty());

        expect(&worlds[1], (NODE, "DELETE /connectors/c"), Value::Null, (204, "")).await;
        worlds[0].env.sleep(SETTLE).await;
        assert!(worlds[..2].iter().all(|world| world.env.memory_pool().held_jobs().is_empty()));
    });
}

#[test]
fn resuming_needs_alter_configs_and_stays_within_a_tenant() {
    with_users(async |world| {
        let pool = world.env.memory_pool();
        let job = JobId::new(Service::Sql, None, "v");
        pool.start_job(&job).unwrap().stop(Exhausted::by_guard(1, 2));
        let request = Resume { kind: "view".to_owned(), tenant: None, name: "v".to_owned() };
        for (user, expected) in [
            ("nobody", None),
            ("Alter", None),
            ("acme/admin", Some(false)),
            ("AlterConfigs", Some(true)),
        ] {
            let result = request.send(&log_in(&world.env, user)).await;
            assert_eq!(result.as_ref().ok(), expected.as_ref(), "{user}: {result:?}");
        }
    });
}

#[test]
fn the_setting_sizes_the_pool_that_the_console_shows() {
    let sim = Sim::new(1);
    sim.block_on(async {
        let settings = [&OF_USERS[..], &[("services.memory.bytes", "50000000")]].concat();
        let world = Box::pin(start(sim.node("broker").start(), &settings, None)).await;
        let job = JobId::new(Service::Sql, Some("acme"), "v");
        let account = world.env.memory_pool().start_job(&job).unwrap();
        let _reserved = account.try_reserve(9_000_000).unwrap();
        let (_, page) = world.send("console", NODE, "GET /api/memory").await;
        let memory = &serde_json::from_str::<Value>(&page).unwrap()["brokers"][0]["memory"];
        assert_eq!(memory["pool_bytes"], 50_000_000, "{page}");
        let user = json!({"service": "sql", "tenant": "acme", "name": "v", "is_job": true,
            "reserved_bytes": 9_000_000, "allocated_bytes": 0});
        assert_eq!(memory["users"][0], user);
        let (_, page) = world.send("console", "bob:of bob", "GET /api/memory").await;
        assert!(!page.contains("pool_bytes"), "{page}");
    });
}
