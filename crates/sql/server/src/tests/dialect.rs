//! Standard SQL over HTTP, and the border between it and ksqlDB's language.

use super::*;

#[test]
fn a_request_chooses_the_dialect() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let body = |sql: &str| json!({"ksql": sql, "dialect": "postgres"});
        let run = async |sql: &str| {
            let (status, entities) = api.post("/ksql", body(sql)).await;
            assert_eq!(status, 200, "{sql}: {entities}");
            entities[0]["rows"].clone()
        };
        let view = "CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM t";
        run("CREATE TABLE t (id int PRIMARY KEY, spent interval)").await;
        run(view).await;
        run("INSERT INTO t VALUES (1, '1 day')").await;
        let (_, result) = api.post("/query-stream", body("SELECT * FROM t")).await;
        assert_eq!(result[0]["columnNames"], json!(["id", "spent"]));
        assert_eq!(result[1], json!([1, "1 day"]));
        for name in ["t", "\"t\"", "public.T"] {
            let columns = json!([["id", "integer", true], ["spent", "interval", false]]);
            assert_eq!(run(&format!("DESCRIBE {name};")).await, columns);
        }
        assert_eq!(run("SHOW CREATE MATERIALIZED VIEW v").await, json!([[view]]));
        let functions = run("SHOW FUNCTIONS").await.to_string();
        assert!(functions.contains("date_trunc") && !functions.contains("UCASE"));
        let hidden = "SHOW VIEWS /* /* */ ' */; DROP TABLE t CASCADE; --'";
        assert!(api.refusal("/ksql", body(hidden)).await.1.contains("multiple commands"));
    });
}

impl Api {
    /// The status and the body of a response to a statement in a dialect.
    async fn in_dialect(&self, dialect: &str, sql: &str) -> (u16, Json) {
        let path = if sql_syntax::is_query(sql) { "/query-stream" } else { "/ksql" };
        self.post(path, json!({"sql": sql, "dialect": dialect})).await
    }
}

async fn with_prices(world: &World) -> Api {
    let api = world.start("a", &[]);
    let price = |key: &str, cents: u32| [key.to_owned(), format!(r#"{{"cents":{cents}}}"#)];
    for (topic, policy) in [("prices", "compact"), ("page-views", "delete")] {
        world.create(topic, 1, &[("cleanup.policy", policy)]).await;
        world.append(topic, &[price("tea", 100), price("tea", 120), price("fig", 50)]).await;
    }
    api
}

#[test]
fn ksqldbs_language_keeps_its_answers_and_runs_no_standard_sql() {
    simulate(async |world| {
        let api = with_prices(world).await;
        let sum = "SELECT sum(cents) FROM prices";
        assert_eq!(api.in_dialect("ksql", sum).await.1[1], json!([270]));
        assert_eq!(api.in_dialect("postgres", sum).await.1[1], json!([170]));
        api.execute(VISITS).await;
        let topics = world.topics().await;
        for (sql, is_standard) in [
            ("CREATE TABLE t (id int PRIMARY KEY)", true),
            ("CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM prices", true),
            ("WITH p AS (SELECT * FROM prices) SELECT * FROM p", true),
            ("CREATE TABLE n AS SELECT COUNT(*) AS n FROM visits", false),
            ("SELECT nope FROM prices", false),
        ] {
            let (status, error) = api.in_dialect("ksql", sql).await;
            assert_eq!((status, names_standard_sql(&error)), (400, is_standard), "{sql}: {error}");
        }
        assert_eq!(world.topics().await, topics);
    });
}

#[test]
fn the_first_statement_of_ksqldb_in_a_script_is_found() {
    simulate(async |world| {
        let api = with_prices(world).await;
        api.execute(VISITS).await;
        let standard = [
            "CREATE TABLE t (id int PRIMARY KEY, kafka_topic text)",
            "INSERT INTO t SELECT cents, upper('a') FROM prices WHERE 'x' = 'EMIT CHANGES'",
            "CREATE TABLE copied AS SELECT * FROM prices",
            "SELECT nope FROM visits",
            "SELECT 1 / 0 FROM prices",
            "SET 'ottla.owner' = 'jobs'",
            "PAUSE `CTAS_TOTALS_1`",
            "SHOW STREAMS",
            "BEGIN",
        ];
        assert_eq!(api.post("/find-ksql", json!({"statements": standard})).await, (200, json!({})));
        for (sql, reason) in [
            ("CREATE STREAM s (w word) WITH (KAFKA_TOPIC='s')", "not in standard SQL"),
            ("SELECT page FROM visits EMIT CHANGES", "not in standard SQL"),
            ("SET 'auto.offset.reset' = 'earliest'", "not in standard SQL"),
            ("PRINT prices", "not in standard SQL"),
            ("CREATE TABLE n AS SELECT page, COUNT(*) FROM visits GROUP BY page", "persistent"),
            ("INSERT INTO visits (ROWTIME, page) VALUES (7, 'a')", "\"rowtime\""),
            ("SELECT UCASE(page) FROM visits", "ucase"),
            ("SELECT * FROM `page-views`", "double quotes"),
        ] {
            let script = json!({"statements": [standard[0], sql]});
            let (_, found) = api.post("/find-ksql", script).await;
            assert_eq!(found["index"], 1, "{sql}: {found}");
            assert!(found["reason"].as_str().unwrap().contains(reason), "{sql}: {found}");
        }
    });
}

#[test]
fn times_keep_their_microseconds_and_their_zone() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        let sql = "SELECT timestamptz '2027-01-02 03:04:05.123456+01', timestamp '1969-01-01', \
                   ARRAY[time '03:04:05.000001'], timestamp 'infinity'";
        let expected = json!([
            "2027-01-02T02:04:05.123456Z",
            "1969-01-01T00:00:00.000",
            ["03:04:05.000001"],
            "infinity"
        ]);
        assert_eq!(api.in_dialect("postgres", sql).await.1[1], expected);
    });
}

#[test]
fn topics_are_listed_and_an_error_on_their_name_suggests_quotes() {
    simulate(async |world| {
        let api = with_prices(world).await;
        world.create("empty", 1, &[]).await;
        let (_, listed) = api.in_dialect("postgres", "SHOW TABLES").await;
        let expected = json!([["empty", "table"], ["page-views", "table"], ["prices", "table"]]);
        assert_eq!(listed[0]["rows"], expected);
        let columns = "SELECT string_agg(table_name || '.' || column_name, ' ' ORDER BY table_name) \
                       FROM information_schema.columns WHERE table_schema = 'public'";
        assert_eq!(
            api.in_dialect("postgres", columns).await.1[1][0],
            "page-views.cents prices.cents"
        );
        for dialect in ["postgres", "ksql"] {
            for (name, is_hinted) in [("page-views", true), ("page-view", false)] {
                let (_, error) = api.in_dialect(dialect, &format!("SELECT * FROM {name}")).await;
                let message = error["message"].as_str().unwrap();
                assert_eq!(message.ends_with("quotes: \"page-views\"."), is_hinted, "{message}");
            }
        }
    });
}

#[test]
fn a_table_that_is_built_anew_and_renamed_is_listed_once() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        // As each run of a model of dbt does.
        for name in ["old", "new"] {
            let rename = format!("ALTER TABLE model_tmp RENAME TO model_{name}");
            for sql in ["CREATE TABLE model_tmp AS SELECT 1 AS a", rename.as_str()] {
                assert_eq!(api.in_dialect("postgres", sql).await.0, 200, "{sql}");
            }
        }
        let (_, listed) = api.in_dialect("postgres", "SHOW TABLES").await;
        let names =
            listed[0]["rows"].as_array().unwrap().iter().map(|row| row[0].as_str().unwrap());
        let models: Vec<_> = names.filter(|name| name.starts_with("model")).collect();
        assert_eq!(models, ["model_new", "model_old"]);
    });
}

#[test]
fn an_empty_topic_is_sampled_again_only_if_a_statement_names_it() {
    simulate(async |world| {
        let api = world.start("a", &[]);
        world.create("late", 1, &[]).await;
        let count = async |condition: &str| {
            let sql = format!("SELECT count(*) FROM information_schema.columns WHERE {condition}");
            api.in_dialect("postgres", &sql).await.1[1][0].clone()
        };
        assert_eq!(count("table_schema = 'public'").await, 0);
        world.append("late", &[["k".to_owned(), r#"{"a":1}"#.to_owned()]]).await;
        assert_eq!(count("table_schema = 'public'").await, 0);
        assert_eq!(count("table_name = 'late'").await, 1);
    });
}

#[test]
fn the_name_of_a_view_stands_for_its_query() {
    simulate(async |world| {
        let api = with_prices(world).await;
        api.execute("CREATE MATERIALIZED VIEW hits AS SELECT count(*) FROM prices;").await;
        api.execute("ALTER MATERIALIZED VIEW hits RENAME TO total;").await;
        assert_eq!(api.in_dialect("postgres", "PAUSE total").await.0, 200);
        world.settle().await;
        let described = &api.execute("EXPLAIN total;").await[0]["queryDescription"];
        assert_eq!(
            (&described["viewName"], &described["state"]),
            (&json!("total"), &json!("PAUSED"))
        );
        let id = described["id"].as_str().unwrap();
        assert!(id.starts_with("MV_HITS_"));
        api.execute(&format!("RESUME {id};")).await;
        world.settle().await;
        assert_eq!(api.state().await, "RUNNING");
    });
}
