//! Simulated nodes with an AMQP server each.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use amqp_server::{Access, Config, Definitions, OwnerCheck, Permission, RouteSelection, Server};
use client_core::{ClientConfig, Cluster, OwnBroker, Security, UserLogins};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, ListenOptions, Sim, SimNode};
use node::{Loggers, Node, NodeOptions};
use security::{Operation, Resource};
use tokio::sync::Notify;

use crate::peer::Peer;

const PORT: u16 = 5672;

#[derive(Clone, Default)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) is_cluster: bool,
    /// Users log in, and ACLs apply to them. Their password is their name twice.
    pub(crate) has_users: bool,
    /// Without users, all clients act as this one.
    pub(crate) shared_user: Option<&'static str>,
    pub(crate) definitions: Option<&'static str>,
    /// A single node has the replication factor of a cluster.
    pub(crate) lacks_brokers: bool,
    /// The key store has the key `k`. This is `default.encryption.key`, which may be empty.
    pub(crate) default_key: Option<&'static str>,
}

pub(crate) struct World {
    plan: Plan,
    pub(crate) hosts: Vec<SimNode>,
    /// Of the clients' machine.
    pub(crate) env: Env,
    pub(crate) kafka: Cluster,
    /// The one that started last.
    server: Arc<Mutex<Option<Server>>>,
    signals: [Arc<Signals>; 3],
    /// Of the node that started last.
    pool: Mutex<Option<budget::Pool>>,
}

/// The controlled shutdown of a node.
#[derive(Default)]
struct Signals {
    stop: Notify,
    stopped: Notify,
}

pub(crate) fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(crate) fn run(plan: Plan, test: impl AsyncFnOnce(&World)) {
    let sim = Sim::new(plan.seed);
    let ids = 1..=if plan.is_cluster { 3 } else { 1 };
    let hosts: Vec<SimNode> = ids.map(|id| sim.node(&format!("n{id}"))).collect();
    let user = sim.node("user");
    sim.block_on(Box::pin(async {
        let env = user.start();
        let servers: Vec<String> = (1..=hosts.len()).map(|id| format!("n{id}:9092")).collect();
        let kafka =
            Cluster::new(&env, ClientConfig::new(&servers.join(","), "test").expect("addresses"));
        let world = World {
            plan,
            hosts,
            env,
            kafka,
            server: Arc::default(),
            signals: Default::default(),
            pool: Mutex::default(),
        };
        (1..=world.hosts.len()).for_each(|id| world.start(id));
        test(&world).await;
    }));
}

pub(crate) fn on_one_node(test: impl AsyncFnOnce(&World)) {
    run(Plan::default(), test);
}

impl World {
    pub(crate) fn start(&self, id: usize) {
        let env = self.hosts[id - 1].start();
        *self.pool.lock().expect("a lock") = Some(env.memory_pool().clone());
        let living = live(
            env.clone(),
            self.plan.clone(),
            id,
            Arc::clone(&self.server),
            Arc::clone(&self.signals[id - 1]),
        );
        drop(env.spawn("node", Box::pin(living)));
    }

    /// Stops a node's broker in order. Its AMQP server is killed afterwards.
    pub(crate) async fn stop(&self, id: usize) {
        self.signals[id - 1].stop.notify_one();
        self.signals[id - 1].stopped.notified().await;
        self.hosts[id - 1].kill();
    }

    pub(crate) fn metrics(&self) -> String {
        let (server, mut text) = (self.server.lock().expect("a lock"), metrics::Text::default());
        server.as_ref().expect("a server").write_metrics(&mut text);
        String::from_utf8(text.take()).expect("text")
    }

    pub(crate) fn pool(&self) -> budget::Pool {
        self.pool.lock().expect("a lock").clone().expect("a node")
    }

    pub(crate) fn server(&self) -> Server {
        self.server.lock().expect("a lock").clone().expect("a server")
    }

    /// The reasons of the suspended routes.
    pub(crate) fn suspended(&self) -> Vec<String> {
        let routes = self.server().routes(RouteSelection::Suspended);
        routes.into_iter().filter_map(|it| it.suspended).collect()
    }

    /// A Kafka client with the permissions of a user.
    pub(crate) fn kafka_client_of(&self, user: &str) -> Cluster {
        Cluster::new(&self.env, client_of(user))
    }

    pub(crate) fn address(&self, id: usize) -> SocketAddr {
        SocketAddr::new(self.hosts[id - 1].address(), PORT)
    }

    pub(crate) async fn connect(&self, id: usize) -> Peer {
        self.log_in(id, "guest", "guest", "/").await.expect("a connection")
    }

    pub(crate) async fn log_in(
        &self,
        id: usize,
        user: &str,
        password: &str,
        vhost: &str,
    ) -> Result<Peer, u16> {
        Peer::dial(&self.env, self.address(id)).await.open(user, password, vhost).await
    }
}

fn client_of(user: &str) -> ClientConfig {
    let login = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"{user}\" password=\"{user}{user}\";"
    );
    let tls = tls::Settings::default();
    let security = Security::new("SASL_PLAINTEXT", tls, "PLAIN", "login", Some(&login));
    let config = ClientConfig::new("n1:9094", "test").expect("an address");
    ClientConfig { security: security.expect("a login"), ..config }
}

fn node_config(plan: &Plan, id: usize) -> ServerConfig {
    let (count, min_isr) = if plan.is_cluster { (3, "2") } else { (1, "1") };
    let voters: Vec<String> = (1..=count).map(|id| format!("{id}@n{id}:9093")).collect();
    let advertised =
        format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093,SASL_PLAINTEXT://n{id}:9094");
    let users = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                 user_ann=\"annann\" user_bob=\"bobbob\" \
                 \"user_acme/admin\"=pw \"user_acme/ann\"=pw \"user_globex/admin\"=pw;";
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT";
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", "broker,controller"),
        ("node.id", &id.to_string()),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093,SASL_PLAINTEXT://:9094"),
        ("advertised.listeners", &advertised),
        ("controller.listener.names", "CONTROLLER"),
        ("listener.security.protocol.map", protocols),
        ("controller.quorum.voters", &voters.join(",")),
        ("log.dirs", "/data"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.sasl_plaintext.plain.sasl.jaas.config", users),
        ("authorizer.class.name", if plan.has_users { authorizer } else { "" }),
        ("super.users", "User:ANONYMOUS"),
        ("offsets.topic.replication.factor", &count.to_string()),
        ("offsets.topic.num.partitions", "2"),
        ("share.coordinator.state.topic.replication.factor", &count.to_string()),
        ("share.coordinator.state.topic.min.isr", min_isr),
        ("share.coordinator.state.topic.num.partitions", "2"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    if let Some(key) = plan.default_key {
        settings.set("encryption.key.file", "/keys", Origin::CommandLine);
        settings.set("default.encryption.key", key, Origin::CommandLine);
    }
    ServerConfig::new(settings).expect("a configuration")
}

fn owner_check(node: &Node) -> OwnerCheck {
    let view = node.broker_view().expect("a broker");
    OwnerCheck::new(move |owner, address, permission, topic| {
        let operation =
            if permission == Permission::Read { Operation::Read } else { Operation::Write };
        view.check_job((owner, address), operation, Resource::Topic(topic))
    })
}

async fn live(
    env: Env,
    plan: Plan,
    id: usize,
    shared: Arc<Mutex<Option<Server>>>,
    signals: Arc<Signals>,
) {
    if plan.default_key.is_some() {
        let keys = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        env.files().write_atomically("/keys", keys).expect("a key file");
    }
    let (config, cluster_id) = (node_config(&plan, id), Some("cluster".to_owned()));
    let options = NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() };
    let node = Node::start(&env, options).await.expect("the node starts");
    // As in a node, the server's clients need no socket.
    let env = env.separate_equal("amqp").expect("a thread");
    let client = |port: u16| ClientConfig {
        own_broker: Some(Arc::new(OwnBroker::new((format!("n{id}"), port), (String::new(), port)))),
        ..ClientConfig::new(&format!("n{id}:{port}"), "amqp").expect("an address")
    };
    let logins = UserLogins {
        protocol: "SASL_PLAINTEXT".to_owned(),
        tls: tls::Settings::default(),
        mechanisms: vec!["PLAIN".to_owned()],
        subject_claim: None,
        node: None,
    };
    let access = if plan.has_users {
        Access::Users(client(9094), logins)
    } else {
        Access::Open(plan.shared_user.map_or_else(|| client(9092), client_of))
    };
    let config = Config {
        node_id: id as i32,
        virtual_hosts: vec!["/".to_owned(), "other".to_owned()],
        definitions: plan
            .definitions
            .map(|it| Definitions::parse(it.as_bytes()).expect("definitions")),
        message_bytes_max: 2 << 20,
        consumer_timeout: Some(seconds(90)),
        temporary_bytes_max: 1 << 20,
        connections_max: 100,
        replication_factor: (plan.is_cluster || plan.lacks_brokers).then_some(3),
        min_insync_replicas: Some(2),
        record_locks_max: 4_000,
        certificate_logins: false,
        owner_check: plan.has_users.then(|| owner_check(&node)),
        password_check: None,
        registries: None,
    };
    let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT));
    let port = env.network().bind(address, &ListenOptions::default()).expect("a free port");
    let server = Server::start(&Cluster::new(&env, client(9092)), access, config);
    *shared.lock().expect("a lock") = Some(server.clone());
    let serving = Server::serve(
        env,
        port.listen().expect("a listener"),
        None,
        web::audit::Trail::default(),
        || server.clone(),
    );
    let stopping = async {
        signals.stop.notified().await;
        node.stop().await;
        signals.stopped.notify_one();
    };
    tokio::join!(biased; Box::pin(serving), stopping);
}
