//! Listeners that visit every job or tenant are not woken by the topics of applications.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client_core::{Admin, BoxFuture, ClientConfig, Cluster, NewTopic, StateTopic};
use config::ServerConfig;
use env::{Env, Sim};
use jobs::{Definition, Endpoint, Halt, Job, JobKind, JobStatus, Runner};
use node::Loggers;
use service::{Service, Services, run_jobs, tenant_changes};
use tokio::sync::oneshot;
use wire::Str;

use super::{PLAINTEXT, start_node};

static PLANS: AtomicUsize = AtomicUsize::new(0);

/// Counts how often its jobs are planned, and never runs one.
struct Counting(Env);

impl Runner for Counting {
    const KIND: &'static JobKind = &system_topics::jobs::ICEBERG_TABLE;
    const SERVICE: budget::Service = budget::Service::Iceberg;
    const STOP_TIMEOUT: Duration = Duration::ZERO;
    type Plan = ();
    type Status = ();
    type Request = ();

    fn limit(_: &ServerConfig) -> (&'static str, i32) {
        ("", 1)
    }

    fn plan(_: &Definition<'_>, _: &ServerConfig, _: &dyn jobs::Host) -> Result<(), Halt> {
        PLANS.fetch_add(1, Ordering::Relaxed);
        Err(Halt::Paused)
    }

    fn env(&self) -> &Env {
        &self.0
    }

    fn run(
        &self,
        _: &mut Job<Self>,
        (): (),
        (): (),
        _: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    fn writes(_: &Definition<'_>) -> Vec<Endpoint> {
        Vec::new()
    }

    fn health((): &(), _: i64) -> JobStatus {
        JobStatus::default()
    }

    fn warn_blocked(_: &str, _: &str) {}
}

const SERVICES: &[Service] = &[Service {
    declaration: &system_topics::ICEBERG_WRITER,
    needs: &[],
    is_required: true,
    start: |host, running| {
        run_jobs::<Counting>(host, running, "counting", Box::new(|_| Err(Halt::Paused)));
        Box::pin(std::future::ready(Ok(())))
    },
}];

#[test]
fn other_topics_wake_neither_the_job_scheduler_nor_the_listeners_of_tenants() {
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let (config, node) = start_node(&env, &[PLAINTEXT]).await;
        let _services =
            Services::start(SERVICES, &env, &config, &node, &Loggers::none()).await.unwrap();
        let cluster = Cluster::new(&env, ClientConfig::new("broker:9092", "test").unwrap());
        let admin = Admin::new(&cluster);
        let create = async |name: &str, setting: (&'static str, &'static str)| {
            let configs = vec![(setting.0.into(), setting.1.into())];
            let topic = NewTopic { configs, ..NewTopic::default() };
            assert!(StateTopic::new(&cluster, Str::copy_from(name)).create(topic).await.unwrap());
        };
        let plans = async || {
            env.sleep(Duration::from_millis(200)).await;
            PLANS.swap(0, Ordering::Relaxed)
        };
        create("table", ("iceberg.enable", "true")).await;
        assert!(plans().await > 0);

        let tenants = tenant_changes(&node.broker_view().unwrap());
        for n in 0..10 {
            create(&format!("other-{n}"), ("retention.ms", "60000")).await;
            assert_eq!(plans().await, 0);
        }
        assert!(!tenants.has_changed().unwrap());

        admin.create_partitions(&"table".into(), 5, None).await.unwrap();
        assert!(plans().await > 0);
        create(system_topics::SCHEMAS, ("cleanup.policy", "compact")).await;
        plans().await;
        assert!(tenants.has_changed().unwrap());
    });
}
