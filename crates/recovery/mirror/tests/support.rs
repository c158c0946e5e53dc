//! Simulated clusters whose brokers run the mirror service.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, ClientConfig, Cluster, ConfigChange, Consumer, ConsumerConfig, GroupOffset, Isolation,
    NewTopic, Producer, ProducerConfig, ProducerRecord, TOPIC_RESOURCE,
};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Sim, SimNode};
use job_status::JobStatus;
use mirror::{
    Command, Fencing, Host, LinkOptions, LinkReport, Links, Phase, Reversal, STATE_TOPIC,
    SavedRecord, Scope, Service, Source, Verdict, Verifier,
};
use node::{Loggers, Node, NodeOptions};
use object_storage::{SimStore, Store};
use parking_lot::Mutex;
use system_topics::MirrorCut;
use wire::Str;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const LINK: &str = "dr";

pub(crate) const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

pub(crate) struct World {
    pub(crate) sim: Sim,
    /// The user's.
    pub(crate) env: Env,
    pub(crate) user: IpAddr,
}

/// A cluster, and the user's client of it.
pub(crate) struct Site {
    name: &'static str,
    pub(crate) cluster_id: &'static str,
    settings: Vec<(&'static str, String)>,
    pub(crate) hosts: Vec<SimNode>,
    pub(crate) cluster: Cluster,
    pub(crate) jobs: Jobs,
    /// For tiered storage.
    pub(crate) store: SimStore,
}

/// What the brokers list as their jobs. With one named `incomplete`, the list has no end.
type Jobs = Arc<Mutex<Vec<JobStatus>>>;

/// A record: its offset, key and value.
pub(crate) type Row = (i64, String, Option<String>);

pub(crate) fn run(seed: u64, test: impl AsyncFnOnce(&World)) {
    let filter = std::env::var("LOG").unwrap_or_else(|_| "off".to_owned());
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
    let sim = Sim::new(seed);
    sim.network().set_latency(Duration::from_millis(1)..=Duration::from_millis(5));
    let user = sim.node("user");
    let world = World { env: user.start(), user: user.address(), sim };
    world.sim.block_on(test(&world));
}

impl World {
    pub(crate) async fn site(
        &self,
        name: &'static str,
        size: usize,
        more: &[(&'static str, &str)],
    ) -> Site {
        let each = |port| (1..=size).map(move |id| (id, format!("{name}{id}:{port}")));
        let voters: Vec<_> = each(9093).map(|(id, address)| format!("{id}@{address}")).collect();
        let (factor, min_isr) = (size.to_string(), size.min(2).to_string());
        let common = [
            ("controller.quorum.voters", &*voters.join(",")),
            ("process.roles", "broker,controller"),
            ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("log.dirs", "/data"),
            ("min.insync.replicas", &min_isr),
            ("offsets.topic.num.partitions", "1"),
            ("offsets.topic.replication.factor", &factor),
            ("transaction.state.log.num.partitions", "1"),
            ("transaction.state.log.replication.factor", &factor),
            ("transaction.state.log.min.isr", &min_isr),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("share.coordinator.state.topic.replication.factor", &factor),
            ("share.coordinator.state.topic.min.isr", "1"),
            ("log.cleaner.backoff.ms", "500"),
            ("log.initial.task.delay.ms", "0"),
        ];
        let settings =
            common.iter().chain(more).map(|(name, value)| (*name, (*value).to_owned())).collect();
        let hosts = (1..=size).map(|id| self.sim.node(&format!("{name}{id}"))).collect();
        let servers: Vec<_> = each(9092).map(|(_, address)| address).collect();
        let cluster = Cluster::new(
            &self.env,
            ClientConfig::new(&servers.join(","), "test").expect("addresses"),
        );
        let site = Site {
            name,
            cluster_id: name,
            settings,
            hosts,
            cluster,
            jobs: Jobs::default(),
            store: SimStore::new(),
        };
        (0..size).for_each(|index| site.start(index));
        site.wait_for_brokers().await;
        site
    }
}

/// Runs a node and, as the binary does, the mirror service once the cluster has its topic.
async fn serve(env: Env, options: NodeOptions, address: String, jobs: Jobs, store: Option<Store>) {
    let node_id = options.config.node.node_id;
    let rack = Str::copy_from(options.config.node.broker_rack.as_deref().unwrap_or_default());
    let node =
        Box::pin(Node::start_with_store(&env, options, store)).await.expect("the node starts");
    let mut view = node.broker_view().expect("a broker");
    view.add_command::<node::commands::ListJobs>(Box::new(move |_, _| {
        let mut list = job_status::encode(&jobs.lock());
        if jobs.lock().iter().all(|it| it.name != "incomplete") {
            list.extend_from_slice(job_status::END_OF_LIST);
        }
        Box::pin(std::future::ready(list))
    }));
    let service = Arc::new(OnceLock::<Service>::new());
    let asked = Arc::downgrade(&service);
    view.set_mirror_cuts(move |topic, partition| {
        let cut = asked.upgrade().and_then(|it| Some(it.get()?.cut_of(topic, partition)));
        cut.unwrap_or(MirrorCut::Unknown)
    });
    while view.topic_id(STATE_TOPIC).is_none() {
        view.changes.changed().await.expect("the broker runs");
    }
    let metadata = view.changes.clone();
    let secret =
        move || Some(view.config()?.products.mirror_secret_key.as_ref()?.reveal().to_owned());
    let host = Host {
        node_id,
        metadata,
        secret: Box::new(secret),
        served_topics: vec!["connect-configs".to_owned()],
        topics_in_use: vec!["connect-configs".to_owned()],
    };
    let client = ClientConfig::new(&address, "mirror").expect("an address");
    let local = Cluster::new(&env, ClientConfig { rack, ..client });
    service.get_or_init(|| Service::new(&local, host)).run().await;
}

impl Site {
    pub(crate) fn start(&self, index: usize) {
        let (mut settings, host) = (StaticConfig::new(), format!("{}{}", self.name, index + 1));
        settings.set("node.id", (index + 1).to_string(), Origin::CommandLine);
        let advertised = format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093");
        settings.set("advertised.listeners", advertised, Origin::CommandLine);
        if self.settings.iter().any(|it| it.0 == "replica.selector.class") {
            settings.set("broker.rack", host.as_str(), Origin::CommandLine);
        }
        for (name, value) in &self.settings {
            settings.set(*name, value.as_str(), Origin::CommandLine);
        }
        let (config, cluster_id) =
            (ServerConfig::new(settings).expect("settings"), Some(self.cluster_id.to_owned()));
        let options = NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() };
        let env = self.hosts[index].start();
        let is_tiered = self.settings.iter().any(|it| it.0 == "remote.log.storage.url");
        let store = is_tiered.then(|| self.store.store(&env));
        drop(env.spawn(
            "node",
            serve(env.clone(), options, format!("{host}:9092"), Arc::clone(&self.jobs), store),
        ));
    }

    /// Moves the node's data directory aside, as if it had a new disk.
    pub(crate) fn use_directory(&mut self, path: &str) {
        self.settings.push(("log.dirs", path.to_owned()));
    }

    /// Restarts a cluster of one node with further settings.
    pub(crate) async fn restart_with(&mut self, more: &[(&'static str, &str)]) {
        self.hosts[0].kill();
        self.settings.extend(more.iter().map(|(name, value)| (*name, (*value).to_owned())));
        self.start(0);
        self.wait_for_brokers().await;
    }

    pub(crate) async fn wait_for_brokers(&self) {
        let has_all = async || {
            self.cluster
                .metadata(Some(&[]))
                .await
                .is_ok_and(|it| it.brokers.len() == self.hosts.len())
        };
        until(self.cluster.env(), "all brokers run", has_all).await;
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.cluster)
    }

    pub(crate) fn source(&self) -> Source {
        let servers = self
            .cluster
            .config()
            .bootstrap_servers
            .iter()
            .map(|(host, port)| format!("{host}:{port}"));
        Source { servers: servers.collect::<Vec<_>>().join(","), ..Source::default() }
    }

    pub(crate) async fn mirror(&self, source: &Site) -> Link {
        self.mirror_with(source, LinkOptions::default()).await
    }

    pub(crate) async fn mirror_with(&self, source: &Site, options: LinkOptions) -> Link {
        let mut links = Links::open(&self.cluster).await.expect("links");
        links.create(LINK, &source.source(), options).await.expect("a link");
        Link { links, env: self.cluster.env().clone() }
    }

    pub(crate) async fn link(&self) -> Link {
        Link {
            links: Links::open(&self.cluster).await.expect("links"),
            env: self.cluster.env().clone(),
        }
    }

    pub(crate) async fn create(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let topic = NewTopic {
            name: Str::copy_from(name),
            partitions: Some(partitions),
            replication_factor: Some(self.hosts.len() as i16),
            configs: configs
                .iter()
                .map(|(key, value)| (Str::copy_from(key), Str::copy_from(value)))
                .collect(),
            ..NewTopic::default()
        };
        self.admin()
            .create_topics(vec![topic])
            .await
            .expect("a response")
            .remove(0)
            .1
            .expect("a topic");
    }

    pub(crate) async fn delete(&self, topic: &str) {
        self.admin()
            .delete_topics(&[Str::copy_from(topic)])
            .await
            .expect("a response")
            .remove(0)
            .1
            .expect("a deletion");
    }

    pub(crate) async fn set(&self, topic: &str, key: &str, value: &str) {
        let change = vec![(Str::copy_from(key), ConfigChange::Set(Str::copy_from(value)))];
        self.admin()
            .alter_configs(TOPIC_RESOURCE, &Str::copy_from(topic), change)
            .await
            .expect("a change");
    }

    pub(crate) async fn setting(&self, topic: &str, key: &str) -> String {
        let entries =
            self.admin().describe_config_synonyms(TOPIC_RESOURCE, &Str::copy_from(topic)).await;
        let entry = entries.unwrap_or_default().into_iter().find(|entry| *entry.name == *key);
        entry.and_then(|entry| entry.value).unwrap_or_default().to_string()
    }

    /// Grants or revokes Read on a topic.
    pub(crate) async fn permit(&self, user: &str, topic: &str, is_allowed: bool) {
        let pattern = client_core::ResourcePattern {
            resource_type: 2,
            name: Str::copy_from(topic),
            pattern_type: 3,
        };
        let rules = [client_core::AclRule {
            principal: format!("User:{user}").into(),
            host: "*".into(),
            operation: 3,
            permission: 3,
        }];
        let admin = self.admin();
        let call = if is_allowed {
            admin.create_acls(&pattern, &rules)
        } else {
            admin.delete_acls(&pattern, &rules)
        };
        call.await.expect("an ACL");
    }

    /// The ACLs as `USER TOPIC`, sorted.
    pub(crate) async fn acls(&self) -> Vec<String> {
        let acls = self.admin().describe_acls(None).await.expect("ACLs");
        let mut acls: Vec<_> =
            acls.iter().map(|(on, rule)| format!("{} {}", &rule.principal[5..], on.name)).collect();
        acls.sort();
        acls
    }

    pub(crate) fn producer(&self, transactional_id: Option<&str>) -> Producer {
        let config = ProducerConfig {
            transactional_id: transactional_id.map(Str::copy_from),
            linger: Duration::ZERO,
            ..ProducerConfig::default()
        };
        Producer::new(&self.cluster.separate(), config)
    }

    /// Writes each value as a batch of partition 0, with itself as the key.
    pub(crate) async fn write(&self, topic: &str, values: &[&str]) {
        let producer = self.producer(None);
        for value in values {
            write(&producer, (topic, 0), value, Some(value)).await.expect("a delivery");
        }
    }

    pub(crate) async fn commit(&self, group: &str, topic: &str, offset: i64) {
        let offsets = [((Str::copy_from(topic), 0), GroupOffset::new(offset))].into();
        self.admin().alter_group_offsets(&Str::copy_from(group), &offsets).await.expect("a commit");
    }

    /// Starts a member that commits nothing.
    pub(crate) async fn join(&self, group: &str, topic: &str) -> env::Task<()> {
        let config = ConsumerConfig {
            group_id: Some(Str::copy_from(group)),
            auto_commit_interval: None,
            session_timeout: SECOND * 10,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(&self.cluster.separate(), config);
        consumer.subscribe(&[Str::copy_from(topic)]);
        while consumer.assignment().is_empty() {
            consumer.poll(SECOND).await.expect("a poll");
        }
        self.cluster
            .env()
            .spawn("member", async move { while consumer.poll(SECOND).await.is_ok() {} })
    }

    pub(crate) async fn committed(&self, group: &str) -> Option<i64> {
        let offsets =
            self.admin().group_offsets(&Str::copy_from(group), None).await.expect("offsets");
        offsets.into_values().next().map(|it| it.offset)
    }

    /// The log start offset for -2, the high watermark for -1.
    pub(crate) async fn offset(&self, (topic, index): (&str, i32), which: i64) -> i64 {
        let key = (Str::copy_from(topic), index);
        let look_up = || async {
            let mut found = self.admin().list_offsets([(key.clone(), which)].into(), false).await?;
            found.remove(&key).expect("the partition")
        };
        self.cluster.retrying(look_up).await.expect("an offset").offset
    }

    /// Reads up to the high watermark; for what is committed, no transaction may be open.
    pub(crate) async fn read(&self, at: (&str, i32), isolation: Isolation) -> Vec<Row> {
        let config = ConsumerConfig { isolation, ..ConsumerConfig::default() };
        let (mut consumer, key) =
            (Consumer::new(&self.cluster, config), (Str::copy_from(at.0), at.1));
        consumer.assign(std::slice::from_ref(&key));
        consumer.seek(&key, self.offset(at, -2).await);
        let (end, mut rows) = (self.offset(at, -1).await, Vec::new());
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).expect("text");
        let deadline = self.cluster.env().now() + SECOND * 60;
        while consumer.position(&key) < Some(end) {
            assert!(
                self.cluster.env().now() < deadline,
                "{key:?} is stuck at {:?} of {end}",
                consumer.position(&key)
            );
            let records = consumer.poll_once(SECOND / 10).await.expect("records").into_iter();
            rows.extend(
                records.map(|it| {
                    (it.offset, it.key.map(text).unwrap_or_default(), it.value.map(text))
                }),
            );
        }
        rows
    }

    /// The committed values of partition 0.
    pub(crate) async fn values(&self, topic: &str) -> Vec<String> {
        self.read((topic, 0), Isolation::ReadCommitted)
            .await
            .into_iter()
            .filter_map(|row| row.2)
            .collect()
    }
}

/// The link of a cluster.
pub(crate) struct Link {
    pub(crate) links: Links,
    env: Env,
}

impl Link {
    pub(crate) fn report(&self) -> LinkReport {
        self.links.report(LINK).expect("the link")
    }

    pub(crate) async fn until(&self, is_so: impl Fn(&LinkReport) -> bool) -> LinkReport {
        for _ in 0..1_200 {
            if is_so(&self.report()) {
                return self.report();
            }
            self.env.sleep(SECOND / 10).await;
        }
        panic!("never so: {:#?}", self.report());
    }

    /// Waits for a report, begun after now, that nothing is missing.
    pub(crate) async fn in_sync(&self) -> LinkReport {
        let now_ms = self.env.clock().wall_ms();
        self.until(|it| {
            it.reported_ms > Some(now_ms)
                && (it.lag_records, it.lag_ms) == (0, 0)
                && it.problems.is_empty()
        })
        .await
    }

    pub(crate) async fn problem(&self, part: &str) {
        self.until(|it| it.problems.iter().any(|text| text.contains(part))).await;
    }

    /// Gives a command that leaves the source writable.
    pub(crate) async fn begin(&self, command: Command) -> Result<(), mirror::Error> {
        self.links
            .switch(LINK, command, &Scope { fence: Fencing::NoFence, ..Scope::default() })
            .await
    }

    /// Returns once the brokers have carried it out.
    pub(crate) async fn command(&self, command: Command) -> LinkReport {
        self.begin(command).await.expect("a command");
        self.env.sleep(SECOND).await;
        self.until(|it| !matches!(it.phase, Phase::Promoting | Phase::Stopping)).await
    }

    /// Promotes these topics and groups, and fences the topics.
    pub(crate) async fn promote(&self, topics: &[&str], groups: &[&str]) {
        let [topics, groups] =
            [topics, groups].map(|names| names.iter().map(|it| (*it).to_owned()).collect());
        self.links
            .switch(LINK, Command::Promote, &Scope { topics, groups, fence: Fencing::Fence })
            .await
            .expect("a command");
        self.until(|it| !it.is_switching_part).await;
    }

    /// Returns the plan's steps and warnings, and the saved values that a replay would write.
    pub(crate) async fn reverse(
        &self,
        old: &Site,
        new: &Site,
    ) -> Result<(String, Vec<Bytes>), mirror::Error> {
        let plan = Reversal::plan(&self.links, LINK, &old.cluster).await?;
        let (text, mut saved) =
            ([plan.steps(), plan.skipped.clone()].concat().join("\n"), Vec::new());
        let mut save = |record: Option<&SavedRecord>| {
            let replayed = record.filter(|it| it.skip_reason().is_none()).cloned();
            saved.extend(replayed.and_then(|it| it.into_record().ok()?.value));
            Ok(())
        };
        plan.execute(&self.links, &new.source(), &mut save).await?;
        Ok((text, saved))
    }

    pub(crate) async fn verify(&self, source: &Site) -> Vec<Verdict> {
        let mut verifier =
            Verifier::new(&self.links, LINK, &source.cluster, &[]).await.expect("a verifier");
        let mut verdicts = Vec::new();
        while verifier.topics_left() > 0 {
            verdicts.extend(
                verifier.next_topic().await.expect("a topic").into_iter().map(|it| it.verdict),
            );
        }
        verdicts
    }
}

pub(crate) async fn until(env: &Env, what: &str, is_so: impl AsyncFn() -> bool) {
    for _ in 0..600 {
        if is_so().await {
            return;
        }
        env.sleep(SECOND / 5).await;
    }
    panic!("never so: {what}");
}

/// Writes one record as a batch of its own, and returns its offset.
pub(crate) async fn write(
    producer: &Producer,
    (topic, index): (&str, i32),
    key: &str,
    value: Option<&str>,
) -> Result<i64, String> {
    let record = ProducerRecord {
        topic: Str::copy_from(topic),
        partition: Some(index),
        key: Some(Bytes::copy_from_slice(key.as_bytes())),
        value: value.map(|value| Bytes::copy_from_slice(value.as_bytes())),
        ..ProducerRecord::default()
    };
    let delivery = producer.send(record).await.map_err(|error| error.to_string())?;
    Ok(delivery.settled().await.map_err(|error| error.to_string())?.offset.unwrap_or(-1))
}
