//! `POST /ksql` on one server.

use serde_json::json;

use super::{VISITS, simulate};

#[test]
fn nothing_is_created_before_a_statement_changes_the_catalog() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        assert_eq!(api.get("/healthcheck").await.1["isHealthy"], true);
        assert_eq!(api.get("/info").await.1["KsqlServerInfo"]["ksqlServiceId"], "default_");
        assert_eq!(api.execute("SHOW STREAMS; SHOW TOPICS;").await[0]["streams"], json!([]));
        assert_eq!(api.refusal("/ksql", json!({"ksql": "DROP STREAM nothing;"})).await.0, 40001);
        world.env.sleep(std::time::Duration::from_mins(2)).await;
        assert_eq!(world.topics().await, Vec::<String>::new());

        let status = &api.execute("CREATE TYPE money AS DECIMAL(9, 2);").await[0];
        let expected = ["_confluent-ksql-default__command_topic", "default_ksql_processing_log"];
        assert_eq!(world.topics().await, expected);
        let path = format!("/status/{}", status["commandId"].as_str().unwrap().replace('`', "%60"));
        assert_eq!(api.get(&path).await.1["status"], "SUCCESS");
    });
}

#[test]
fn a_request_with_a_late_mistake_does_nothing() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let script =
            format!("{VISITS}\nCREATE STREAM long AS SELECT * FROM visits WHERE secs > 9;");
        let (code, message) = api.refusal("/ksql", json!({"ksql": script})).await;
        assert!(code == 40001 && message.contains("Line: 5"), "{message}");
        assert_eq!(world.topics().await, Vec::<String>::new());
        assert_eq!(api.refusal("/ksql", json!({"ksql": "SELECT 1 FROM visits;"})).await.0, 40002);
    });
}

#[test]
fn variables_and_properties_hold_for_the_rest_of_their_request() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let script =
            "DEFINE count = '3'; SET 'ksql.persistence.default.format.value' = 'DELIMITED';
            CREATE STREAM ${name} (n INT) WITH (KAFKA_TOPIC='${name}', PARTITIONS=${count});
            DESCRIBE ${name}; ASSERT TOPIC 'jobs' WITH (PARTITIONS=3);";
        let body = json!({"ksql": script, "sessionVariables": {"name": "jobs"}});
        let (_, entities) = api.post("/ksql", body).await;
        let source = &entities[1]["sourceDescription"];
        assert_eq!(
            (&source["valueFormat"], &source["partitions"]),
            (&json!("DELIMITED"), &json!(3))
        );
        assert_eq!(entities[2]["@type"], "assert_topic");
        assert_eq!(api.execute("SHOW VARIABLES;").await[0]["variables"], json!([]));
        let absent = json!({"ksql": "ASSERT NOT EXISTS TOPIC 'jobs' TIMEOUT 2 SECONDS;"});
        assert_eq!(api.refusal("/ksql", absent).await.0, 41700);
    });
}

#[test]
fn a_request_cannot_set_what_belongs_to_the_operator() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.properties.overrides.denylist", "num.stream.threads")]);
        for name in [
            "ksql.service.id",
            "application.id",
            "ksql.streams.state.dir",
            "ksql.streams.producer.sasl.jaas.config",
            "ksql.streams.num.stream.threads",
        ] {
            let body = json!({"ksql": "SHOW STREAMS;", "streamsProperties": {name: "1"}});
            assert!(api.refusal("/ksql", body).await.1.contains("prohibited"), "{name}");
            let body = json!({"ksql": format!("ALTER SYSTEM '{name}' = '1';")});
            assert!(api.refusal("/ksql", body).await.1.contains("prohibited"), "{name}");
        }
        for (name, value) in [("comit.interval.ms", "1"), ("commit.interval.ms", "soon")] {
            let body = json!({"ksql": "SHOW STREAMS;", "streamsProperties": {name: value}});
            assert!(api.refusal("/ksql", body).await.1.contains(name));
        }
    });
}

#[test]
fn the_number_of_persistent_queries_is_limited() {
    simulate(async |world| {
        let api = world.start("a", &[("ksql.query.persistent.active.limit", "1")]);
        api.execute(VISITS).await;
        let another = json!({"ksql": "CREATE STREAM copy AS SELECT * FROM visits;"});
        assert!(api.refusal("/ksql", another).await.1.contains("Configured limit: 1"));
        assert!(!world.topics().await.contains(&"COPY".to_owned()));
    });
}

#[test]
fn terminating_the_cluster_ends_queries_and_deletes_the_named_sinks() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        api.execute(VISITS).await;
        assert_eq!(api.post("/ksql/terminate", json!({"deleteTopicList": [".*"]})).await.0, 200);
        let expected =
            ["_confluent-ksql-default__command_topic", "default_ksql_processing_log", "visits"];
        assert_eq!(world.topics().await, expected);
        assert_eq!(api.execute("SHOW QUERIES;").await[0]["queries"], json!([]));
        api.execute(VISITS).await;
    });
}

#[test]
fn a_headless_server_runs_its_file_without_a_command_topic() {
    simulate(async |world| {
        let server = world.server(&world.env, &[("ksql.queries.file", "queries.sql")]);
        let refused = server.run_script(format!("{VISITS} DROP TABLE totals;")).await.unwrap_err();
        assert!(refused.to_string().contains("Headless mode supports"), "{refused}");
        server.run_script(VISITS.to_owned()).await.unwrap();
        let topics = world.topics().await;
        assert!(topics.iter().any(|topic| topic.ends_with("-changelog")), "{topics:?}");
        assert!(!topics.iter().any(|topic| topic.ends_with("command_topic")), "{topics:?}");
    });
}
