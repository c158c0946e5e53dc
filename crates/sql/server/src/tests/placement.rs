//! With more nodes than tasks, a query runs on some of them and is read through all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::{Admin, Str};
use env::SimNode;
use job_status::{JobState, Viewer};
use security::{Operation, Owner};
use serde_json::json;
use sql_scalar::Datum as _;

use super::{Api, PORT, TIMEOUT, World, simulate};
use crate::session::Session;
use crate::{NodeServer, Roster, SqlServer};

const HOSTS: [&str; 8] = ["n0", "n1", "n2", "n3", "n4", "n5", "n6", "n7"];
/// The view has two stateful tasks, and so two standbys.
const TOTAL: &str = "
    CREATE TABLE t (id int PRIMARY KEY, n int) WITH (partitions = 1, format = 'json');
    INSERT INTO t VALUES (0, 1);
    CREATE MATERIALIZED VIEW total AS SELECT n, count(*) AS copies FROM t GROUP BY n;";
const TOTAL_CAPACITY: usize = 4;
/// The table has one task and no standby.
const COUNTS: &str = "
    CREATE STREAM visits (page STRING KEY, seconds INT)
      WITH (KAFKA_TOPIC='visits', PARTITIONS=1, KEY_FORMAT='KAFKA', VALUE_FORMAT='JSON');
    INSERT INTO visits VALUES ('home', 7);";

struct Node {
    api: Api,
    session: Session,
    roster: Roster,
}

/// The servers that run, by node ID.
struct Fleet<'a> {
    world: &'a World,
    hosts: [SimNode; 8],
    nodes: BTreeMap<usize, Node>,
    cordoned: BTreeSet<usize>,
}

struct Everything;

impl Viewer for Everything {
    fn may_on_cluster(&self, _: Operation) -> bool {
        true
    }

    fn may_on_topic(&self, _: Operation, _: &str) -> bool {
        true
    }

    fn decided(&self, _: Operation, _: &str) -> Option<bool> {
        None
    }

    fn may_act_as(&self, _: &Owner) -> bool {
        true
    }
}

impl<'a> Fleet<'a> {
    fn new(world: &'a World, count: usize) -> Self {
        let hosts = HOSTS.map(|name| world.sim.node(name));
        let mut fleet = Self { world, hosts, nodes: BTreeMap::new(), cordoned: BTreeSet::new() };
        (0..count).for_each(|id| fleet.start(id));
        fleet
    }

    fn start(&mut self, id: usize) {
        let (host, roster) = (self.hosts[id].clone(), Roster::new(id as i32));
        let env = host.start();
        let server = self.world.server_in(Some(roster.clone()), &env, &[]);
        let (api, session) = self.world.serve(HOSTS[id], host, &env, server);
        self.nodes.insert(id, Node { api, session, roster });
        self.announce();
    }

    /// The others learn of it with the next [`announce`](Self::announce).
    fn kill(&mut self, id: usize) {
        self.nodes.remove(&id).unwrap().api.node.kill();
    }

    fn announce(&self) {
        for (own, node) in &self.nodes {
            let others = self.nodes.keys().filter(|id| *id != own).map(|id| NodeServer {
                node_id: *id as i32,
                address: (HOSTS[*id].to_owned(), PORT),
                is_cordoned: self.cordoned.contains(id),
            });
            node.roster.set(others.collect(), self.cordoned.contains(own));
        }
    }

    fn any(&self) -> &Node {
        self.nodes.values().next().unwrap()
    }

    fn query_of(&self, name: &str) -> String {
        let snapshot = self.any().session.server.commands.snapshot();
        snapshot.catalog.source(name).unwrap().query_id.as_deref().unwrap().to_owned()
    }

    /// The members of a query's group as its coordinator has them, each with its active tasks.
    async fn members(&self, id: &str) -> BTreeMap<usize, usize> {
        let group = Str::from(self.any().session.server.config.group_of(id));
        let described = Admin::new(&self.world.cluster).describe_streams_group(&group).await;
        let members = described.unwrap().members.into_iter().map(|member| {
            let host = member.user_endpoint.unwrap().host;
            let tasks = member.assignment.active_tasks.iter().map(|it| it.partitions.len()).sum();
            (HOSTS.iter().position(|it| **it == *host).unwrap_or(HOSTS.len()), tasks)
        });
        members.collect()
    }

    async fn owner(&self, id: &str) -> usize {
        self.members(id).await.into_iter().find(|(_, tasks)| *tasks > 0).unwrap().0
    }

    async fn bystander(&self, id: &str) -> &Node {
        let members = self.members(id).await;
        self.nodes.iter().find(|(id, _)| !members.contains_key(id)).unwrap().1
    }

    /// Writes through each node, and reads the own write there.
    async fn write_and_read(&self, rows: &mut i64) {
        for node in self.nodes.values() {
            node.api.execute(&format!("INSERT INTO t VALUES ({rows}, 1);")).await;
            *rows += 1;
            assert_eq!(node.api.rows("SELECT copies FROM total;").await, json!([[*rows]]));
        }
    }
}

#[test]
fn a_view_runs_on_its_capacity_and_every_node_serves_it() {
    simulate(async |world| {
        let fleet = Fleet::new(world, 7);
        fleet.any().api.execute(TOTAL).await;
        world.sleep(60).await;
        let id = fleet.query_of("TOTAL");
        assert_eq!(fleet.members(&id).await.len(), TOTAL_CAPACITY);

        let bystander = fleet.bystander(&id).await;
        let text = "SUBSCRIBE (SELECT copies::int FROM total);";
        let mut changes = Box::pin(bystander.session.query(text)).await.unwrap();
        let mut rows = 1;
        fleet.write_and_read(&mut rows).await;
        let reading = async {
            while changes.next().await.unwrap().unwrap().iter().all(|it| it.values[0].int() < rows)
            {
            }
        };
        tokio::time::timeout(TIMEOUT, Box::pin(reading)).await.unwrap();

        let mut states = Vec::new();
        for node in fleet.nodes.values() {
            let listed = node.api.execute("SHOW QUERIES;").await;
            assert_eq!(listed[0]["queries"][0]["statusCount"], json!({"RUNNING": TOTAL_CAPACITY}));
            let status = node.api.get("/clusterStatus").await.1;
            assert_eq!(status["clusterStatus"].as_object().unwrap().len(), 7);
            states.push(SqlServer(Arc::clone(&node.session.server)).jobs(&Everything)[0].state);
        }
        let count = |state| states.iter().filter(|it| **it == state).count();
        assert_eq!((count(JobState::Running), count(JobState::Unknown)), (TOTAL_CAPACITY, 3));

        drop(changes);
        bystander.api.execute("DROP MATERIALIZED VIEW total;").await;
        world.settle().await;
        let topics = world.topics().await;
        assert!(topics.iter().all(|it| !it.contains(&id)), "{topics:?}");
    });
}

#[test]
fn a_view_stays_exact_while_its_nodes_fail_join_and_drain() {
    simulate(async |world| {
        let mut fleet = Fleet::new(world, 6);
        fleet.any().api.execute(TOTAL).await;
        world.sleep(30).await;
        let (id, mut rows) = (fleet.query_of("TOTAL"), 1);
        fleet.write_and_read(&mut rows).await;

        let (before, failed) = (fleet.members(&id).await, fleet.owner(&id).await);
        fleet.kill(failed);
        let began = world.env.now();
        let bystander = fleet.bystander(&id).await;
        assert_eq!(bystander.api.rows("SELECT copies FROM total;").await, json!([[rows]]));
        assert!((world.env.now() - began).as_secs() < 10, "no standby has answered");
        fleet.announce();
        world.sleep(70).await;
        let after = fleet.members(&id).await;
        assert_eq!(after.len(), TOTAL_CAPACITY);
        let mut active = after.iter().filter(|(_, tasks)| **tasks > 0);
        assert!(active.all(|(id, _)| before.contains_key(id)), "{before:?} became {after:?}");
        fleet.write_and_read(&mut rows).await;

        fleet.start(failed);
        world.sleep(70).await;
        assert!(fleet.members(&id).await.keys().eq(before.keys()));
        fleet.write_and_read(&mut rows).await;

        fleet.cordoned.extend(before.keys().take(2));
        fleet.announce();
        for _ in 0..10 {
            assert!(fleet.members(&id).await.len() >= TOTAL_CAPACITY);
            fleet.write_and_read(&mut rows).await;
            world.sleep(8).await;
        }
        let drained = fleet.members(&id).await;
        assert_eq!(drained.len(), TOTAL_CAPACITY);
        assert!(drained.keys().all(|id| !fleet.cordoned.contains(id)), "{drained:?}");
    });
}

#[test]
fn queries_spread_and_an_bystander_fills_a_vacancy() {
    simulate(async |world| {
        let mut fleet = Fleet::new(world, 4);
        fleet.any().api.execute(COUNTS).await;
        for n in 0..8 {
            let select = "SELECT page, SUM(seconds) AS total FROM visits GROUP BY page";
            fleet.any().api.execute(&format!("CREATE TABLE c{n} AS {select};")).await;
        }
        world.sleep(60).await;
        let mut owners = BTreeSet::new();
        for n in 0..8 {
            let members = fleet.members(&fleet.query_of(&format!("C{n}"))).await;
            assert_eq!(members.len(), 1);
            owners.extend(members.into_keys());
        }
        assert!(owners.len() >= 3, "{owners:?}");

        // A bystander goes on reporting what it skipped as a member.
        let id = fleet.query_of("C0");
        let bystander = SqlServer(Arc::clone(&fleet.bystander(&id).await.session.server));
        let skipped =
            || bystander.jobs(&Everything).into_iter().find(|it| it.name == id).unwrap().skipped;
        assert_eq!(skipped(), None);
        bystander.0.queries.get(&id).unwrap().log.errors.add(2);
        assert_eq!(skipped(), Some(2));

        // Its broker stays, so the roster does not change.
        let stopped = fleet.nodes.remove(&fleet.owner(&id).await).unwrap();
        SqlServer(Arc::clone(&stopped.session.server)).stop().await;
        world.sleep(60).await;
        assert_eq!(fleet.members(&id).await.len(), 1);
        for node in fleet.nodes.values() {
            let rows = node.api.rows("SELECT total FROM c0 WHERE page = 'home';").await;
            assert_eq!(rows, json!([[7]]));
        }
    });
}

#[test]
fn the_job_of_a_view_has_its_failing_row_after_a_crash() {
    simulate(async |world| {
        let mut fleet = Fleet::new(world, 1);
        let script = "CREATE TABLE t (id int PRIMARY KEY, n int) WITH (format = 'json');
             CREATE MATERIALIZED VIEW shares AS SELECT id, 100 / n AS part FROM t;
             INSERT INTO t VALUES (1, 0), (2, 50);";
        fleet.any().api.execute(script).await;
        assert!(fleet.any().api.query_error("SELECT * FROM shares;").await.contains("failing row"));
        fleet.kill(0);
        fleet.start(0);
        world.sleep(60).await;
        let jobs = SqlServer(Arc::clone(&fleet.any().session.server)).jobs(&Everything);
        let reason = jobs[0].reason.clone().unwrap_or_default();
        assert!(reason.starts_with("A row fails: division by zero"), "{reason}");
    });
}

#[test]
fn a_server_without_a_roster_is_a_member_and_reads_through_the_nodes() {
    simulate(async |world| {
        let (fleet, alone) = (Fleet::new(world, 6), world.start("alone", &[]));
        alone.execute(TOTAL).await;
        world.sleep(60).await;
        let id = fleet.query_of("TOTAL");
        assert_eq!(fleet.members(&id).await.len(), TOTAL_CAPACITY + 1);
        let mut rows = 1;
        fleet.write_and_read(&mut rows).await;
        assert_eq!(alone.rows("SELECT copies FROM total;").await, json!([[rows]]));
        let status = fleet.bystander(&id).await.api.get("/clusterStatus").await.1;
        assert_eq!(status["clusterStatus"]["alone:8088"]["hostAlive"], true);
    });
}

#[test]
fn an_bystander_reports_that_a_view_has_failed_elsewhere() {
    simulate(async |world| {
        let fleet = Fleet::new(world, 8);
        fleet.any().api.execute(TOTAL).await;
        world.sleep(30).await;
        let id = fleet.query_of("TOTAL");
        let described = fleet.any().api.execute("DESCRIBE t;").await;
        world.delete(described[0]["sourceDescription"]["topic"].as_str().unwrap()).await;
        let query = |node: &Node| node.session.server.queries.get(&id).unwrap();
        let has_failed = |node: &&Node| query(node).failure().is_some();
        while fleet.nodes.values().filter(has_failed).count() < TOTAL_CAPACITY {
            world.sleep(1).await;
        }
        world.sleep(1).await;
        let bystander = fleet.nodes.values().find(|it| query(it).is_bystander()).unwrap();
        let read = json!({"sql": "SELECT * FROM total;"});
        let (_, message) = bystander.api.refusal("/query-stream", read).await;
        assert!(message.contains("has failed") && query(bystander).is_bystander(), "{message}");
        assert!(bystander.api.state().await.starts_with("ERROR: "));
    });
}
