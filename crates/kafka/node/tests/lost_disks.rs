//! Nodes that start with empty or restored directories. The simulation's `--disks` runs cover the
//! cases that heal by themselves; these end in an error or need an operator.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, ConfigChange};
use config::{ServerConfig, Sources, StaticConfig};
use env::{Env, Sim, SimNode, Task};
use node::{Loggers, Node, NodeOptions, StartError};
use tokio::time::{sleep, timeout};
use wire::Str;
use wire::messages::InitProducerIdRequest;

use crate::support::{TOPIC, produce, read_all};

const VOTERS: &str = "controller.quorum.voters=1@n1:9093,2@n2:9093,3@n3:9093";
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
enum How {
    File(Option<&'static str>),
    Listen,
    Join(&'static str),
}

type Starting = Task<Result<Node, StartError>>;

struct World {
    hosts: Vec<SimNode>,
    user: SimNode,
}

fn in_a_world(seed: u64, test: impl AsyncFnOnce(&World)) {
    let sim = Sim::new(seed);
    let world = World {
        hosts: ["n1", "n2", "n3"].map(|name| sim.node(name)).into(),
        user: sim.node("user"),
    };
    sim.block_on(test(&world));
}

async fn start(env: Env, id: usize, how: How, more: Vec<String>) -> Result<Node, StartError> {
    let address = format!("advertised.listeners=PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
    let file = format!("node.id={id}\nlog.dirs=/data\n{VOTERS}");
    let mut settings = StaticConfig::from_sources(Sources {
        log_dir: "/data",
        file: matches!(how, How::File(_)).then_some(("file", file.as_bytes())),
        listen: matches!(how, How::Listen).then_some("0.0.0.0:9092"),
        overrides: more.iter().chain([&address]).map(String::as_str).collect(),
        ..Sources::default()
    })?;
    node::member::recall(env.files(), &mut settings)?;
    let cluster_id = match how {
        How::File(id) => id.map(str::to_owned),
        How::Listen => None,
        How::Join(address) => Some(node::join(&env, address, &mut settings).await?),
    };
    let (config, loggers) = (ServerConfig::new(settings)?, Loggers::none());
    Node::start(&env, NodeOptions { config, cluster_id, data_threads: 1, loggers }).await
}

async fn serving(starting: Starting) -> Node {
    timeout(MINUTE, starting).await.expect("in time").expect("no panic").expect("the node starts")
}

/// A node that is dropped stops sending heartbeats, so the caller keeps them.
async fn all_serving(starting: impl IntoIterator<Item = Starting>) -> Vec<Node> {
    let mut nodes = Vec::new();
    for starting in starting {
        nodes.push(serving(starting).await);
    }
    nodes
}

async fn refusal(starting: Starting) -> String {
    let started = timeout(MINUTE, starting).await.expect("in time").expect("no panic");
    started.err().expect("the node does not start").to_string()
}

impl World {
    fn start_with(&self, id: usize, how: How, more: &[&str]) -> Starting {
        let env = self.hosts[id - 1].start();
        let more = more.iter().map(|it| (*it).to_owned()).collect();
        env.spawn("start", Box::pin(start(env.clone(), id, how, more)))
    }

    fn start(&self, id: usize, how: How) -> Starting {
        self.start_with(id, how, &[])
    }

    async fn start_all(&self, how: How) -> Vec<Node> {
        all_serving([1, 2, 3].map(|id| self.start(id, how))).await
    }

    async fn grow(&self) -> Vec<Node> {
        let mut nodes = vec![serving(self.start(1, How::Listen)).await];
        for id in [2, 3] {
            nodes.push(serving(self.start(id, How::Join("n1:9092"))).await);
        }
        self.until_voters(1, 3).await;
        nodes
    }

    async fn until_voters(&self, id: usize, count: usize) {
        let admin = Admin::new(&self.client(id));
        let has_them = async || {
            admin.describe_quorum().await.is_ok_and(|it| it.state.current_voters.len() == count)
        };
        let waiting = async {
            while !has_them().await {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(MINUTE, waiting).await.expect("the voters");
    }

    fn client(&self, id: usize) -> Cluster {
        let config = ClientConfig::new(&format!("n{id}:9092"), "test").expect("an address");
        Cluster::new(&self.user.start(), config)
    }

    /// Creates the topic, led by node 3, with one record, and lets the nodes store their state.
    async fn write(&self) {
        let cluster = self.client(3);
        let assignment = vec![vec![3, 1, 2]];
        let topic =
            client_core::NewTopic { name: TOPIC, assignment, ..client_core::NewTopic::default() };
        for (_, created) in
            Admin::new(&cluster).create_topics(vec![topic]).await.expect("a response")
        {
            created.expect("a topic");
        }
        sleep(Duration::from_secs(1)).await;
        produce(&self.client(3), "kept").await;
        sleep(Duration::from_secs(6)).await;
    }

    async fn assert_kept(&self) {
        sleep(Duration::from_secs(20)).await;
        let metadata = self.client(3).metadata(Some(&[TOPIC])).await.expect("metadata");
        let leader = metadata.topics[0].partitions[0].leader_id;
        let host = metadata
            .brokers
            .iter()
            .find(|it| it.node_id == leader)
            .unwrap_or_else(|| panic!("{metadata:?}"));
        let id = host.host[1..].parse().expect("a host of this world");
        assert_eq!(read_all(&self.client(id)).await, ["kept"]);
    }

    fn kill_all(&self) {
        self.hosts.iter().for_each(SimNode::kill);
    }

    fn unmount(&self, id: usize) {
        self.hosts[id - 1].kill();
        self.hosts[id - 1].disk().files().rename("/data", "/aside").expect("a directory");
    }

    fn mount(&self, id: usize) {
        self.hosts[id - 1].kill();
        let files = self.hosts[id - 1].disk().files();
        _ = files.remove_dir_all("/data");
        files.rename("/aside", "/data").expect("a directory");
    }

    /// Adds the unmounted directory to the node's `lost.log.dirs`.
    async fn give_up_disk(&self, id: usize) {
        const BROKER_RESOURCE: i8 = 4;
        let file =
            self.hosts[id - 1].disk().files().read("/aside/meta.properties").expect("a file");
        let text = String::from_utf8_lossy(&file);
        let directory =
            text.lines().find_map(|it| it.strip_prefix("directory.id=")).expect("an ID");
        let change = ("lost.log.dirs".into(), ConfigChange::Set(Str::copy_from(directory)));
        let (admin, name) = (Admin::new(&self.client(id)), Str::from(id.to_string()));
        admin.alter_configs(BROKER_RESOURCE, &name, vec![change]).await.expect("a change");
    }

    fn recover_from(&self, id: usize) {
        self.hosts[id - 1].kill();
        let files = self.hosts[id - 1].disk().files();
        assert!(quorum_node::recovery::log_end(&files, "/data".as_ref()).expect("data").offset > 0);
        quorum_node::recovery::request(&files, "/data".as_ref()).expect("a request");
    }
}

#[test]
fn a_cluster_forms_only_with_all_voters_and_each_has_its_own_id() {
    in_a_world(1, async |world| {
        let two = [1, 2].map(|id| world.start(id, How::File(None)));
        sleep(MINUTE).await;
        assert!(two.iter().all(|starting| !starting.is_finished()));
        let first = serving(world.start(3, How::File(None))).await.cluster_id().to_owned();
        (1..=3).for_each(|id| world.unmount(id));
        let second = world.start_all(How::File(None)).await;
        assert_ne!(second[0].cluster_id(), first);
    });
}

#[test]
fn without_bootstrap_empty_nodes_form_no_cluster() {
    in_a_world(2, async |world| {
        let never = ["cluster.bootstrap.enable=false"];
        let all = [1, 2, 3].map(|id| world.start_with(id, How::File(Some("c")), &never));
        sleep(MINUTE).await;
        assert!(all.iter().all(|starting| !starting.is_finished()));
        world.kill_all();
        assert!(refusal(world.start_with(1, How::Listen, &never)).await.contains("forbids a new"));
    });
}

#[test]
fn the_first_node_listens_for_a_cluster_as_long_as_it_is_told() {
    in_a_world(9, async |world| {
        let began = tokio::time::Instant::now();
        serving(world.start_with(1, How::Listen, &["cluster.bootstrap.delay.ms=20000"])).await;
        assert_eq!(began.elapsed().as_secs(), 20);
    });
}

#[test]
fn two_empty_voters_wait_until_an_operator_recovers_the_quorum() {
    in_a_world(3, async |world| {
        let _nodes = world.start_all(How::File(None)).await;
        world.write().await;
        [1, 2].into_iter().for_each(|id| world.unmount(id));
        let all = [1, 2, 3].map(|id| world.start(id, How::File(None)));
        sleep(MINUTE).await;
        assert!(all.iter().all(|starting| !starting.is_finished()));
        world.recover_from(3);
        let _third = serving(world.start(3, How::File(None))).await;
        let [first, second, _] = all;
        let _replacements = all_serving([first, second]).await;
        for id in [1, 2] {
            world.give_up_disk(id).await;
        }
        world.assert_kept().await;
        let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
        let response = world.client(3).call(&request).await.expect("a response");
        assert!(response.producer_id >= 1 << 32, "the lost voters may have given out {response:?}");
    });
}

#[test]
fn a_partition_is_not_served_empty_when_all_its_disks_are_unmounted() {
    for is_given_up in [false, true] {
        in_a_world(11, async |world| {
            let start = |id| world.start_with(id, How::File(None), &["metadata.log.dir=/metadata"]);
            let leader = async || {
                sleep(2 * MINUTE).await;
                let metadata = world.client(3).metadata(Some(&[TOPIC])).await.expect("metadata");
                metadata.topics[0].partitions[0].leader_id
            };
            let mut nodes = all_serving([1, 2, 3].map(start)).await;
            world.write().await;
            [1, 2, 3].into_iter().for_each(|id| world.unmount(id));
            for _ in 0..2 {
                world.kill_all();
                nodes.extend(all_serving([1, 2, 3].map(start)).await);
                assert_eq!(leader().await, -1);
            }
            if is_given_up {
                for id in [1, 2, 3] {
                    world.give_up_disk(id).await;
                }
                assert!(leader().await > 0);
            } else {
                for id in [1, 2, 3] {
                    world.mount(id);
                    nodes.push(serving(start(id)).await);
                }
                world.assert_kept().await;
            }
        });
    }
}

#[test]
fn a_replica_that_lags_waits_for_the_unmounted_disks() {
    in_a_world(12, async |world| {
        let start = |id| world.start_with(id, How::File(None), &["metadata.log.dir=/metadata"]);
        let mut nodes = all_serving([1, 2, 3].map(start)).await;
        world.hosts[0].kill();
        sleep(MINUTE).await;
        world.write().await;
        [2, 3].into_iter().for_each(|id| world.unmount(id));
        nodes.extend(all_serving([1, 2, 3].map(start)).await);
        sleep(2 * MINUTE).await;
        for id in [2, 3] {
            world.mount(id);
            nodes.push(serving(start(id)).await);
        }
        world.assert_kept().await;
    });
}

#[test]
fn a_directory_that_was_replaced_and_put_back_does_not_vote() {
    in_a_world(10, async |world| {
        let how = How::File(None);
        let _nodes = world.start_all(how).await;
        world.write().await;
        world.unmount(2);
        let _stand_in = serving(world.start(2, how)).await;
        sleep(Duration::from_secs(10)).await;
        world.hosts[2].kill();
        sleep(Duration::from_secs(10)).await;
        let name = Str::from_static("later");
        let topic =
            client_core::NewTopic { name, replication_factor: Some(2), ..Default::default() };
        let created = Admin::new(&world.client(1)).create_topics(vec![topic]).await;
        assert!(created.expect("a response")[0].1.is_ok());
        world.kill_all();
        world.mount(2);
        let stale = [2, 3].map(|id| world.start(id, how));
        sleep(MINUTE).await;
        assert!(stale.iter().all(|starting| !starting.is_finished()));
        let _first = serving(world.start(1, how)).await;
        let _others = all_serving(stale).await;
        world.assert_kept().await;
        assert_eq!(world.client(3).metadata(None).await.expect("metadata").topics.len(), 2);
    });
}

#[test]
fn a_log_is_not_given_up_for_a_second_cluster_with_the_same_id() {
    in_a_world(4, async |world| {
        let how = How::File(Some("same"));
        let _nodes = world.start_all(how).await;
        world.write().await;
        (1..=3).for_each(|id| world.unmount(id));
        let _second = world.start_all(how).await;
        sleep(MINUTE).await;
        let mut returned = Vec::new();
        for id in 1..=3 {
            world.mount(id);
            returned.push(world.start(id, how));
            sleep(MINUTE).await;
            assert_eq!(returned[0].is_finished(), id > 1);
        }
        world.assert_kept().await;
    });
}

#[test]
fn members_that_joined_restart_without_a_quorum() {
    in_a_world(5, async |world| {
        let _nodes = world.grow().await;
        world.write().await;
        world.hosts[1..].iter().for_each(SimNode::kill);
        sleep(MINUTE).await;
        let _members = all_serving([2, 3].map(|id| world.start(id, How::Join("n1:9092")))).await;
        world.assert_kept().await;
    });
}

#[test]
fn an_emptied_first_node_forms_no_second_cluster() {
    in_a_world(6, async |world| {
        let _nodes = world.grow().await;
        world.write().await;
        world.unmount(1);
        let reason = refusal(world.start(1, How::Listen)).await;
        assert!(reason.contains("expects a controller of its cluster at this address"), "{reason}");
        let _replacement = serving(world.start(1, How::Join("n2:9092"))).await;
        world.assert_kept().await;
    });
}

#[test]
fn a_second_cluster_stops_when_the_real_one_comes_back() {
    in_a_world(7, async |world| {
        let _nodes = world.grow().await;
        world.write().await;
        world.kill_all();
        world.unmount(1);
        let second = serving(world.start(1, How::Listen)).await;
        let members = [2, 3].map(|id| world.start(id, How::Join("n1:9092")));
        let reason = timeout(MINUTE, second.failed()).await.expect("it stops");
        assert!(reason.contains("expects a controller"), "{reason}");
        assert!(refusal(world.start(1, How::Listen)).await.contains("expects a controller"));
        let _members = all_serving(members).await;
        world.assert_kept().await;
    });
}

#[test]
fn a_joined_cluster_is_recovered_from_its_last_node() {
    in_a_world(8, async |world| {
        let _nodes = world.grow().await;
        world.write().await;
        [1, 2].into_iter().for_each(|id| world.unmount(id));
        world.recover_from(3);
        let _third = serving(world.start(3, How::Join("n1:9092"))).await;
        world.until_voters(3, 1).await;
        let _new = all_serving([1, 2].map(|id| world.start(id, How::Join("n3:9092")))).await;
        world.until_voters(3, 3).await;
        // The lost nodes were the last ones in the ISR.
        sleep(Duration::from_secs(15)).await;
        Admin::new(&world.client(3)).elect_leaders(true, None).await.expect("an election");
        world.assert_kept().await;
    });
}
