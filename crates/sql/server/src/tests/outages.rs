//! A part that fails stops only what depends on it, and is not taken for one that has nothing.

use client_core::{Admin, ConfigChange, GroupOffset, TOPIC_RESOURCE};
use serde_json::json;
use wire::Str;

use super::{World, simulate};
use crate::tests::sample;

const SEGMENT: &str = "/data/ann-0/00000000000000000000.log";

async fn count_in(world: &World, view: &str) -> serde_json::Value {
    let last = sample(&world.cluster, view).await.unwrap().pop().unwrap();
    serde_json::from_slice::<serde_json::Value>(&last.value.unwrap()).unwrap()["n"].clone()
}

#[test]
fn the_unreadable_table_of_one_user_does_not_stop_the_view_of_another() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        for user in ["ann", "bob"] {
            api.execute(&format!(
                "CREATE TABLE {user} (id int PRIMARY KEY) WITH (format = 'json');
                 INSERT INTO {user} VALUES (1);
                 CREATE MATERIALIZED VIEW {user}_total AS SELECT count(*) AS n FROM {user};
                 REFRESH MATERIALIZED VIEW {user}_total;"
            ))
            .await;
        }
        // No server reads the next record before it is corrupt.
        api.node.kill();
        world.append("ann", &[["2".to_owned(), r#"{"id":2}"#.to_owned()]]).await;
        let length = world.broker.files().read(SEGMENT).unwrap().len() as u64;
        world.broker_node.disk().corrupt(SEGMENT, length - 3).unwrap();

        let (api, session) = world.launch("b", &[], |_| ());
        world.sleep(60).await;
        for id in 2..=4 {
            api.execute(&format!("INSERT INTO bob VALUES ({id});")).await;
            world.settle().await;
            assert_eq!(count_in(world, "bob_total").await, id);
        }
        assert_eq!(count_in(world, "ann_total").await, 1);
        assert!(!api.warnings("SELECT * FROM bob_total;").await.contains("stale"));
        let obstacles = || {
            let snapshot = session.server.commands.snapshot();
            let queries = snapshot.catalog.queries();
            Vec::from_iter(queries.filter_map(|it| crate::epochs::obstacle(&session.server, it)))
        };
        let [only] = &obstacles()[..] else { panic!("{:?}", obstacles()) };
        assert!(only.starts_with("topic ann is waiting for a read that succeeds"), "{only}");

        let admin = Admin::new(&world.cluster);
        let policy = ("cleanup.policy".into(), ConfigChange::Set("compact,delete".into()));
        admin.alter_configs(TOPIC_RESOURCE, &"ann".into(), vec![policy]).await.unwrap();
        world.settle().await;
        let deleted = admin.delete_records([(("ann".into(), 0), -1)].into()).await.unwrap();
        assert!(deleted.values().all(Result::is_ok), "{deleted:?}");
        world.sleep(30).await;
        assert_eq!(obstacles(), [""; 0]);
    });
}

#[test]
fn a_reader_is_warned_if_a_silent_broker_delays_the_job_list() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        api.execute("CREATE TABLE t (id int PRIMARY KEY);").await;
        session.warn_if_stale("t", &[]).await;
        assert_eq!(session.notices.take_warnings(), [""; 0]);

        world.sleep(60).await;
        world.sim.network().cut(api.node.address(), world.broker_node.address());
        session.warn_if_stale("t", &[]).await;
        assert!(session.notices.take_warnings().concat().contains("cannot be checked"));
        session.warn_of_capture("t").await;
        assert!(session.notices.take_warnings().concat().contains("cannot be checked"));
    });
}

#[test]
fn a_description_warns_of_what_the_brokers_did_not_tell() {
    simulate(async |world| {
        let (api, session) = world.launch("a", &[], |_| ());
        api.execute(
            "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC = 's', PARTITIONS = 1, FORMAT = 'JSON');
             CREATE STREAM copy AS SELECT * FROM s;",
        )
        .await;
        world.settle().await;
        assert_eq!(api.execute("DESCRIBE copy EXTENDED;").await[0]["warnings"], json!([]));

        world.sim.network().cut(api.node.address(), world.broker_node.address());
        // A whole request would fail earlier, when it reads the command topic.
        let snapshot = session.server.commands.snapshot();
        crate::statements::describe::one(&session, &snapshot, "COPY", true).await.unwrap();
        let warnings = session.notices.take_warnings().concat();
        assert!(warnings.contains("the offsets of query CSAS_COPY"), "{warnings}");
        assert!(warnings.contains("the partitions of topic COPY are unknown"), "{warnings}");
    });
}

#[test]
fn without_connect_a_drop_deletes_only_a_topic_that_no_sink_reads() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.connect.url", "http://nobody:8083")]);
        api.execute(
            "CREATE TABLE sunk (id int PRIMARY KEY); CREATE TABLE lone (id int PRIMARY KEY);",
        )
        .await;
        let offset = GroupOffset { offset: 0, leader_epoch: -1, metadata: Str::new() };
        let offsets = [((Str::from_static("sunk"), 0), offset)].into();
        let admin = Admin::new(&world.cluster);
        admin.alter_group_offsets(&"connect-report".into(), &offsets).await.unwrap();

        let (_, message) =
            api.refusal("/ksql", json!({"ksql": "DROP TABLE sunk DELETE TOPIC;"})).await;
        assert!(message.contains("cannot check for sinks"), "{message}");
        let dropped = api.execute("DROP TABLE lone DELETE TOPIC;").await.to_string();
        assert!(dropped.contains("cannot check for sinks"), "{dropped}");
        world.settle().await;
        let topics = world.topics().await;
        assert!(topics.contains(&"sunk".to_owned()) && !topics.contains(&"lone".to_owned()));
    });
}
