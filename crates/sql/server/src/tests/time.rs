//! Views that follow the clock, and windows that a watermark closes.

use client_core::{Producer, ProducerConfig, ProducerRecord};
use serde_json::json;

use super::simulate;
use super::warnings::assert_warns;

#[test]
fn rows_leave_a_view_without_input() {
    // Epochs move the clock of a view of a table, and a timer that of a view of a stream.
    for create in [
        "CREATE TABLE t (id int PRIMARY KEY) WITH (format = 'json');",
        "CREATE STREAM t (id INT) WITH (KAFKA_TOPIC='t', PARTITIONS=2, VALUE_FORMAT='JSON');",
    ] {
        simulate(async |world| {
            let api = world.start("a", &[]);
            api.execute(create).await;
            api.execute(
                "CREATE VIEW recent AS
                   SELECT id FROM t WHERE _timestamp > current_timestamp - interval '30 seconds';
                 CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM recent;
                 REFRESH MATERIALIZED VIEW counted;
                 INSERT INTO t (id) VALUES (1);
                 REFRESH MATERIALIZED VIEW counted;",
            )
            .await;
            assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[1]]));
            world.sleep(32).await;
            assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[0]]));
        });
    }
}

#[test]
fn a_window_closes_beside_an_idle_partition_and_a_late_row_is_counted() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(
            "CREATE TABLE clicks (seen timestamptz, WATERMARK FOR seen AS seen - interval '5 seconds')
               APPEND ONLY WITH (partitions = 4, format = 'json');
             CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n
               FROM TUMBLE(clicks, seen, interval '1 minute') GROUP BY window_start
               EMIT ON WINDOW CLOSE;
             INSERT INTO clicks VALUES
               ('2020-01-01 00:00:10'), ('2020-01-01 00:00:20'), ('2020-01-01 00:01:05');
             REFRESH MATERIALIZED VIEW counted;",
        )
        .await;
        world.sleep(12).await;
        assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[2]]));
        api.execute("INSERT INTO clicks VALUES ('2020-01-01 00:00:30');").await;
        assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[2]]));
        assert_eq!(api.execute("SHOW QUERIES;").await[0]["queries"][0]["lateRecords"], 1);
    });
}

#[test]
fn a_partition_with_an_open_transaction_is_not_idle() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("visits", 2, &[]).await;
        api.execute(
            "CREATE TABLE clicks (seen timestamptz, WATERMARK FOR seen AS seen - interval '5 seconds')
               APPEND ONLY WITH (topic = 'visits', format = 'json');
             CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n
               FROM TUMBLE(clicks, seen, interval '1 minute') GROUP BY window_start
               EMIT ON WINDOW CLOSE;
             REFRESH MATERIALIZED VIEW counted;",
        )
        .await;
        let config =
            ProducerConfig { transactional_id: Some("slow".into()), ..ProducerConfig::default() };
        let slow = Producer::new(&world.cluster, config);
        let plain = Producer::new(&world.cluster, ProducerConfig::default());
        slow.init_transactions().await.unwrap();
        slow.begin_transaction().unwrap();
        for (producer, partition, time) in
            [(&slow, 0, "00:30"), (&plain, 1, "00:10"), (&plain, 1, "01:05")]
        {
            let value = json!({"seen": format!("2020-01-01T00:{time}Z")});
            let record = ProducerRecord {
                topic: "visits".into(),
                partition: Some(partition),
                value: Some(value.to_string().into()),
                ..ProducerRecord::default()
            };
            producer.send(record).await.unwrap().settled().await.unwrap();
        }
        world.sleep(12).await;
        slow.commit_transaction().await.unwrap();
        world.sleep(12).await;
        assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[2]]));
    });
}

#[test]
fn a_row_far_in_the_future_makes_no_row_late_and_is_reported() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(
            "CREATE TABLE clicks (seen timestamptz, WATERMARK FOR seen AS seen - interval '5 seconds')
               APPEND ONLY WITH (format = 'json');
             CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n
               FROM TUMBLE(clicks, seen, interval '1 minute') GROUP BY window_start
               EMIT ON WINDOW CLOSE;
             INSERT INTO clicks VALUES ('2020-01-01 00:00:10'), ('2200-01-01 00:00:15'),
               ('2020-01-01 00:00:20'), ('2020-01-01 00:01:05');
             REFRESH MATERIALIZED VIEW counted;",
        )
        .await;
        assert_eq!(api.rows("SELECT n FROM counted;").await, json!([[2]]));
        assert_warns(world, api, "b", "of partition 0 is more than a day ahead").await;
    });
}
