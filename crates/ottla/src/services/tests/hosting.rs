//! A toy service, written by the recipe "Add a service".

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use client_core::{Admin, ClientConfig, Cluster, ConfigChange, StateTopic};
use env::Sim;
use job_status::{Endpoint, JobState, JobStatus, Viewer};
use metadata::Image;
use node::{Loggers, StartError};
use security::Operation;
use service::{
    Host, Running, Service, Services, TenantInstances, TenantService, own_client, start_error,
};
use system_topics::{AMQP, BROKER, DECLARATIONS, Declaration, Listener, REGISTRY, SystemTopic};
use web::{Answering, Handler, Method, Request, Response};
use wire::extension::report;

use super::declarations::ottla;
use super::{LIMIT, PLAINTEXT, World, start_node};
use crate::services::{SERVICES, iceberg, schema_registry};

const TOPIC: &str = "_ottla_visits";
/// A test cannot add a setting, so the toy borrows one.
const LISTENERS: &str = "rest.proxy.listeners";

const VISITS: Declaration = Declaration {
    listeners: &[Listener::http("visits", LISTENERS, 8082)],
    topics: &[SystemTopic::new(TOPIC, "The number of requests")],
    ..Declaration::stateless("visits", "Visit counter")
};

const SERVICE: Service = Service {
    declaration: &VISITS,
    needs: &[&REGISTRY],
    is_required: false,
    start: |host, running| Box::pin(start(host, running)),
};

struct Counter(Arc<AtomicU64>);

impl Handler for Counter {
    fn answer(&self, _: Request) -> Answering {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async { Response::error(418, "counted") })
    }
}

/// Each tenant that uses the service has one job, which has failed.
struct Reports;

impl TenantService for Reports {
    type Instance = JobStatus;
    type Settings = ();
    const TITLE: &'static str = VISITS.title;
    /// A test cannot add a row to the declarations either.
    const TOPIC: &'static str = system_topics::TENANT_CONNECT_CONFIGS;

    fn settings(_: &Image, _: &str) {}

    async fn create(&self, tenant: &str, (): &()) -> Result<JobStatus, String> {
        Ok(JobStatus {
            kind: "report".to_owned(),
            name: "daily".to_owned(),
            owner: Some(format!("User:{tenant}/ann")),
            state: JobState::Failed,
            reason: Some("out of paper".to_owned()),
            reads: vec![Endpoint::Topic("visits".to_owned())],
            ..JobStatus::default()
        })
    }

    fn jobs(job: &JobStatus, viewer: &dyn Viewer) -> Vec<JobStatus> {
        Vec::from_iter(viewer.may_on_topic(Operation::Read, "visits").then(|| job.clone()))
    }

    async fn metrics(_: &JobStatus) -> Vec<u8> {
        b"# HELP reports Reports\nreports 1\n".to_vec()
    }

    async fn stop(&self, _: JobStatus) {}
}

async fn start(host: Host<'_>, running: &mut Running) -> Result<(), StartError> {
    let Host { env, config, addresses, listeners, view, .. } = host;
    let count = Arc::new(AtomicU64::new(0));
    let handler: Arc<dyn Handler> = Arc::new(Counter(Arc::clone(&count)));
    running
        .listen_at(env, budget::Service::Rest, (LISTENERS, listeners), (&[], &[]), &handler)
        .await?;
    let text = move || count.load(Ordering::Relaxed).to_string();
    let reported = text.clone();
    view.add_report(report::SERVICES, move |_| vec![("visits.count".to_owned(), reported())]);

    let client = own_client(env, config, addresses, "visits").await.map_err(start_error)?;
    TenantInstances::start(env, host, (Reports, client.clone()), running);
    let topic = StateTopic::new(&Cluster::new(env, client), TOPIC.into());
    let (env, registry) = (env.clone(), host.needed(&REGISTRY).addresses[0]);
    running.on_stop(move || async move {
        topic.ensure_compacted(1).await.unwrap();
        topic.append("count".into(), Some(text().into()), LIMIT).await.unwrap();
        env.network().connect(registry).await.expect("the registry stops later");
    });
    Ok(())
}

#[test]
fn a_service_runs_within_the_life_of_those_that_it_needs() {
    const LIST: &[Service] = &[SERVICE, schema_registry::SERVICE];
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let (config, node) = start_node(&env, &[PLAINTEXT]).await;
        let services = Services::start(LIST, &env, &config, &node, &Loggers::none()).await.unwrap();
        assert_eq!(Vec::from_iter(services.urls().map(|(it, _)| it.name)), ["visits", "schemas"]);
        let cluster = Cluster::new(&env, ClientConfig::new("broker:9092", "test").unwrap());
        let world = World { env, node, services, tls: None };
        assert_eq!(world.ask(world.port("visits"), None, (Method::GET, "/"), "").await.0, 418);
        let mut status = Admin::new(&cluster).report(1, report::SERVICES).await.unwrap();
        assert_eq!(&*status.remove(0).0, report::HISTORY);
        assert_eq!(&*status.remove(0).0, "backup.format");
        assert_eq!(status, [("visits.count".into(), "1".into())]);
        world.services.stop().await;
        let stored = StateTopic::new(&cluster, TOPIC.into()).replay().next(1).await.unwrap();
        assert_eq!(stored.unwrap()[0].value, Some("1".into()));
    });
}

#[test]
fn the_job_of_a_service_is_listed_until_its_tenant_is_deleted() {
    const LIST: &[Service] = &[SERVICE, schema_registry::SERVICE, iceberg::SERVICE];
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let settings = [
            PLAINTEXT,
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("super.users", "User:ANONYMOUS"),
        ];
        let (config, node) = start_node(&env, &settings).await;
        let services = Services::start(LIST, &env, &config, &node, &Loggers::none()).await.unwrap();
        let cluster = Cluster::new(&env, ClientConfig::new("broker:9092", "test").unwrap());
        let admin = Admin::new(&cluster);
        let tenant = vec![("tenant.acme.state".into(), ConfigChange::Set("active".into()))];
        admin.alter_configs(4, &"".into(), tenant).await.unwrap();
        let name = system_topics::for_tenant(Reports::TOPIC, "acme");
        StateTopic::new(&cluster, name.into()).ensure_compacted(1).await.unwrap();
        env.sleep(LIMIT).await;
        let jobs = job_status::list(&admin).await.unwrap().jobs;
        let [job] = &jobs[..] else { panic!("{jobs:?}") };
        let texts = [&job.tenant, &job.owner, &job.reason].map(|it| it.as_deref().unwrap());
        assert_eq!(texts, ["acme", "User:acme/ann", "out of paper"]);
        assert_eq!(job.state, JobState::Failed);
        assert_eq!(job.reads, [Endpoint::Topic("acme.visits".to_owned())]);
        let world = World { env: env.clone(), node, services, tls: None };
        let (_, page) = world.ask(9404, None, (Method::GET, "/metrics"), "").await;
        assert!(page.contains("\nreports{tenant=\"acme\"} 1\n"), "{page}");
        for words in ["job list", "job list --format json", "tenant delete acme --with-topics"] {
            ottla(&env, &format!("{words} --server broker:9092")).await;
        }
        env.sleep(LIMIT).await;
        assert!(job_status::list(&admin).await.unwrap().jobs.is_empty());
    });
}

#[test]
fn only_a_required_service_or_an_inconsistent_list_fails_the_node() {
    const BROKEN: Service =
        Service { needs: &[], start: |_, _| Box::pin(async { Err(start_error("no")) }), ..SERVICE };
    const TYPO: Declaration =
        Declaration { listeners: &[Listener::http("visits", "typo", 8082)], ..VISITS };
    const CASES: [(&[Service], Option<&str>); 5] = [
        (&[BROKEN], None),
        (&[Service { is_required: true, ..BROKEN }], Some("no")),
        (&[Service { is_required: true, declaration: &AMQP, ..BROKEN }], None),
        (&[SERVICE], Some("the needs of Visit counter are unlisted or form a cycle")),
        (
            &[Service { declaration: &TYPO, ..BROKEN }],
            Some("the listeners of Visit counter are not a list setting"),
        ),
    ];
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let (config, node) = start_node(&env, &[PLAINTEXT]).await;
        for (list, expected) in CASES {
            let started = Services::start(list, &env, &config, &node, &Loggers::none()).await;
            assert_eq!(started.err().map(|error| error.to_string()).as_deref(), expected);
        }
    });
}

#[test]
fn the_hosted_services_are_the_declared_ones() {
    let hosted = SERVICES.iter().map(|it| it.declaration.name).chain([BROKER.name]);
    let mut lists = [Vec::from_iter(hosted), DECLARATIONS.iter().map(|it| it.name).collect()];
    lists.iter_mut().for_each(|names| names.sort_unstable());
    assert_eq!(lists[0], lists[1]);
}
