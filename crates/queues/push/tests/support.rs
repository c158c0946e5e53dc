//! A simulated cluster whose brokers run the push scheduler, and a target that records its requests.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client_core::{
    AclRule, Admin, BoxFuture, ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord,
    ResourcePattern, Str,
};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Instant, ListenOptions, Sim, SimNode};
use jobs::{Halt, Host};
use metadata::Image;
use node::{BrokerView, Loggers, Node, NodeOptions};
use push::Subscriptions;
use queue_admin::{Changes, NewQueue, PushStatus, Queue, Source};
use security::{JobDenial, Operation, Owner, Resource};
use web::{Answering, Handler, Request, Response};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const URL: &str = "http://target:80/hooks/a";

type Scheduler = jobs::Scheduler<Subscriptions>;

pub(crate) struct World {
    pub(crate) sim: Sim,
    pub(crate) env: Env,
    pub(crate) brokers: Vec<SimNode>,
    pub(crate) admin: Admin,
    /// Otherwise clients may use the resources that have no ACL.
    is_super_user: bool,
    /// Of the broker that started last.
    scheduler: Arc<Mutex<Weak<Scheduler>>>,
}

pub(crate) fn run(seed: u64, size: usize, test: impl AsyncFnOnce(&World)) {
    run_as(true, seed, size, test);
}

pub(crate) fn run_as(is_super_user: bool, seed: u64, size: usize, test: impl AsyncFnOnce(&World)) {
    let filter = std::env::var("LOG").unwrap_or_else(|_| "off".to_owned());
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
    let sim = Sim::new(seed);
    sim.network().set_latency(Duration::from_millis(1)..=Duration::from_millis(5));
    let env = sim.node("user").start();
    let servers: Vec<_> = (1..=size).map(|id| format!("broker{id}:9092")).collect();
    let config = ClientConfig::new(&servers.join(","), "test").expect("addresses");
    let brokers = (1..=size).map(|id| sim.node(&format!("broker{id}"))).collect();
    let admin = Admin::new(&Cluster::new(&env, config));
    let world = World { admin, sim, env, brokers, is_super_user, scheduler: Arc::default() };
    world.sim.block_on(async {
        (0..size).for_each(|index| world.start(index));
        let brokers = || world.admin.cluster().metadata(Some(&[]));
        world
            .until("all brokers run", async || {
                brokers().await.is_ok_and(|it| it.brokers.len() == size)
            })
            .await;
        test(&world).await;
    });
}

struct Broker(BrokerView, ClientConfig);

impl Host for Broker {
    fn state(&self) -> Option<(Arc<Image>, Arc<ServerConfig>)> {
        self.0.image().zip(self.0.config())
    }

    fn check_read(&self, owner: (&Owner, IpAddr), resource: Resource<'_>) -> Result<(), JobDenial> {
        self.0.check_job(owner, Operation::Read, resource)
    }

    fn admit(&self, _: &str) -> Result<jobs::Permit, Halt> {
        Ok(Box::new(()))
    }

    fn client(&self) -> BoxFuture<'_, Result<ClientConfig, Halt>> {
        Box::pin(async { Ok(self.1.clone()) })
    }
}

async fn serve(
    env: Env,
    options: NodeOptions,
    address: String,
    shared: Arc<Mutex<Weak<Scheduler>>>,
) {
    let node = Node::start(&env, options).await.expect("the node starts");
    let view = node.broker_view().expect("a broker");
    let client = ClientConfig::new(&address, queue_admin::PUSH_CLIENT_ID).expect("an address");
    let (host, thread) = (Broker(view.clone(), client), env.clone());
    let open = move |client| Ok(Subscriptions::new(Cluster::new(&thread, client), ""));
    let scheduler = Arc::new(Scheduler::new(&env, Box::new(host), Box::new(open)));
    *shared.lock().expect("a lock") = Arc::downgrade(&scheduler);
    let [reported, published] = [(); 2].map(|()| Arc::clone(&scheduler));
    service::publish_jobs(&view, move |sender| published.statuses(sender));
    service::publish_queues(&view);
    view.add_command::<node::commands::ListJobs>(Box::new(|_, _| {
        Box::pin(async { job_status::END_OF_LIST.to_vec() })
    }));
    view.add_report(wire::extension::report::PUSH, move |group| push::report(&reported, group));
    scheduler.run(view.changes).await;
}

pub(crate) fn changes(pairs: &[(&str, &str)]) -> Changes {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned()))).collect()
}

impl World {
    pub(crate) fn start(&self, index: usize) {
        let (size, host) = (self.brokers.len(), format!("broker{}", index + 1));
        let voters: Vec<_> = (1..=size).map(|id| format!("{id}@broker{id}:9093")).collect();
        let (factor, mut settings) = (size.to_string(), StaticConfig::new());
        for (name, value) in [
            ("node.id", &*(index + 1).to_string()),
            ("controller.quorum.voters", &voters.join(",")),
            ("process.roles", "broker,controller"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("advertised.listeners", &format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093")),
            ("controller.listener.names", "CONTROLLER"),
            ("log.dirs", "/data"),
            ("default.replication.factor", &factor),
            ("min.insync.replicas", &size.min(2).to_string()),
            ("offsets.topic.num.partitions", "1"),
            ("offsets.topic.replication.factor", &factor),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("share.coordinator.state.topic.replication.factor", &factor),
            ("share.coordinator.state.topic.min.isr", "1"),
            ("transaction.state.log.num.partitions", "1"),
            ("transaction.state.log.replication.factor", &factor),
            ("transaction.state.log.min.isr", "1"),
            ("encryption.key.file", "/keys"),
            ("push.allowed.urls", "http://target/hooks"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            if self.is_super_user {
                ("super.users", "User:ANONYMOUS")
            } else {
                ("allow.everyone.if.no.acl.found", "true")
            },
        ] {
            settings.set(name, value, Origin::CommandLine);
        }
        let (config, cluster_id) =
            (ServerConfig::new(settings).expect("settings"), Some("push".into()));
        let options = NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() };
        let env = self.brokers[index].start();
        let serving = serve(env.clone(), options, format!("{host}:9092"), self.scheduler.clone());
        drop(env.spawn("node", serving));
    }

    pub(crate) fn metrics(&self) -> String {
        let (scheduler, mut text) =
            (self.scheduler.lock().expect("a lock"), metrics::Text::default());
        push::write_metrics(&scheduler.upgrade().expect("a scheduler"), &mut text);
        String::from_utf8(text.take()).expect("text")
    }

    pub(crate) async fn until(&self, what: &str, is_true: impl AsyncFn() -> bool) {
        let deadline = self.env.now() + 120 * SECOND;
        while !is_true().await {
            assert!(self.env.now() < deadline, "timed out: {what}");
            self.env.sleep(SECOND / 4).await;
        }
    }

    pub(crate) async fn create(
        &self,
        name: &str,
        source: Source,
        settings: Changes,
    ) -> Result<(), queue_admin::Error> {
        let name = name.to_owned();
        let new =
            NewQueue { name, source, replication_factor: None, has_dead_letters: true, settings };
        queue_admin::create(&self.admin, &new).await
    }

    /// Creates the queue `jobs`, which is pushed to [`URL`].
    pub(crate) async fn pushed_queue(&self, partitions: i32, more: &[(&str, &str)]) {
        let secret = queue_admin::new_secret(self.admin.cluster());
        let mut settings = changes(&[("push.url", URL), ("push.secret", &secret)]);
        settings.extend(changes(more));
        let source = Source::NewTopic { partitions: Some(partitions), retention_ms: None };
        self.create("jobs", source, settings).await.expect("a queue");
    }

    /// Lets a principal read the topic and the group of a queue from one host.
    pub(crate) async fn allow_read(&self, principal: &str, host: &str, name: &str) {
        let (topic, group, literal, read, allow) = (2, 3, 3, 3, 3);
        let (principal, host) = (Str::copy_from(principal), Str::copy_from(host));
        let rules = [AclRule { principal, host, operation: read, permission: allow }];
        for resource_type in [topic, group] {
            let name = Str::copy_from(name);
            let pattern = ResourcePattern { resource_type, name, pattern_type: literal };
            self.admin.create_acls(&pattern, &rules).await.expect("an ACL");
        }
    }

    pub(crate) async fn queue(&self, name: &str) -> Queue {
        queue_admin::describe(&self.admin, name).await.expect("a description")
    }

    pub(crate) async fn status(&self) -> Option<PushStatus> {
        queue_admin::describe(&self.admin, "jobs").await.ok()?.push?.status
    }

    /// Waits until a queue has this depth and this many dead letters.
    pub(crate) async fn settle(&self, name: &str, depth: i64, dead_letters: i64) {
        let is_settled = async || {
            let queue = queue_admin::describe(&self.admin, name).await;
            queue.is_ok_and(|it| (it.depth, it.dead_letters) == (Some(depth), Some(dead_letters)))
        };
        self.until(&format!("{name} has {depth} records, {dead_letters} dead letters"), is_settled)
            .await;
    }

    /// Writes each number, with its remainder by `keys` as the key.
    pub(crate) async fn produce(&self, topic: &str, numbers: std::ops::Range<u32>, keys: u32) {
        let producer = Producer::new(self.admin.cluster(), ProducerConfig::default());
        let mut deliveries = Vec::new();
        for number in numbers {
            let (key, value) =
                (Some((number % keys).to_string().into()), Some(number.to_string().into()));
            let record =
                ProducerRecord { topic: Str::copy_from(topic), key, value, ..Default::default() };
            deliveries.push(producer.send(record).await.expect("room"));
        }
        for delivery in deliveries {
            delivery.settled().await.expect("an acknowledgement");
        }
    }

    /// Starts the target. `respond` gets a record's number and attempt, and returns a delay and a status.
    pub(crate) fn target(
        &self,
        respond: impl Fn(u32, u64) -> (Duration, u16) + Send + Sync + 'static,
    ) -> Target {
        let env = self.sim.node("target").start();
        let port = env.network().bind(([0, 0, 0, 0], 80).into(), &ListenOptions::default());
        let listener = port.and_then(|port| port.listen()).expect("a listener");
        let target = Target { env: env.clone(), respond: Arc::new(respond), calls: Arc::default() };
        let serving =
            web::serve(env.clone(), listener, web::Options::default(), Arc::new(target.clone()));
        drop(env.spawn("target", serving));
        target
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) number: u32,
    pub(crate) attempt: u64,
    pub(crate) began: Instant,
    pub(crate) ends: Instant,
    pub(crate) status: u16,
    pub(crate) is_raw: bool,
    pub(crate) has_token: bool,
}

#[derive(Clone)]
pub(crate) struct Target {
    env: Env,
    respond: Arc<dyn Fn(u32, u64) -> (Duration, u16) + Send + Sync>,
    calls: Arc<Mutex<Vec<Call>>>,
}

impl Target {
    /// In the order of arrival.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.calls.lock().expect("a lock").clone()
    }

    /// The sorted numbers of the requests that got 204.
    pub(crate) fn accepted(&self) -> Vec<u32> {
        let accepted = self.calls().into_iter().filter(|call| call.status == 204);
        let mut numbers: Vec<u32> = accepted.map(|call| call.number).collect();
        numbers.sort_unstable();
        numbers
    }
}

/// The value and the attempt.
fn unwrap_envelope(body: &[u8]) -> (Vec<u8>, u64) {
    let envelope: serde_json::Value = serde_json::from_slice(body).expect("JSON");
    let data = BASE64_STANDARD.decode(envelope["message"]["data"].as_str().expect("data"));
    (data.expect("Base64"), envelope["deliveryAttempt"].as_u64().expect("an attempt"))
}

impl Handler for Target {
    fn answer(&self, request: Request) -> Answering {
        let target = self.clone();
        Box::pin(async move {
            let raw_attempt = request.header("ottla-delivery-attempt").map(str::parse::<u64>);
            let has_token = request.header("authorization") == Some("Bearer t0ken");
            let Ok(body) = request.body.read(1 << 20).await else { return Response::text(400, "") };
            let is_raw = raw_attempt.is_some();
            let (value, attempt) = match raw_attempt {
                Some(attempt) => (body.to_vec(), attempt.expect("an attempt")),
                None => unwrap_envelope(&body),
            };
            let number = serde_json::from_slice(&value).expect("a number");
            let ((delay, status), began) = ((target.respond)(number, attempt), target.env.now());
            let call =
                Call { number, attempt, began, ends: began + delay, status, is_raw, has_token };
            target.calls.lock().expect("a lock").push(call);
            target.env.sleep(delay).await;
            let mut response = Response { status, ..Response::empty() };
            if status == 429 {
                response.headers.insert("retry-after", 120.into());
            }
            response
        })
    }
}
