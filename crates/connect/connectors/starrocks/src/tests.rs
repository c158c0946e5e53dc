//! Loads into a simulated cluster.

use connector::{Kind, Schema};
use connector_testkit::{Reported, Seen, Server as Mock, record, settings};

use super::*;

const COMMON: [(&str, &str); 5] = [
    ("starrocks.http.url", "server:80"),
    ("starrocks.database.name", "shop"),
    ("starrocks.username", "root"),
    ("starrocks.password", "secret"),
    ("starrocks.topic2table.map", "Orders:orders"),
];
const BACKEND: &str = "http://server:80/be/load";

/// The frontend needs `Expect`, and redirects without reading the rows, as in its `LoadAction.java`.
fn cluster(mut load: impl FnMut(&Seen) -> &'static str + Send + 'static) -> Mock {
    Mock::new(move |seen| match seen.line.as_str() {
        _ if !seen.headers.contains_key("expect") => (417, String::new()),
        "PUT /be/load" if seen.body.is_empty() => (100, String::new()),
        "PUT /be/load" => (200, load(seen).to_owned()),
        _ => (307, BACKEND.to_owned()),
    })
}

fn task(env: &Env, errors: &Arc<Reported>, more: &[(&str, &str)]) -> Task {
    let all: Vec<_> = COMMON.iter().chain(more).copied().collect();
    let config = Config::read(&settings(&all)).expect("a plan");
    Task::new(env, config, Arc::<Reported>::clone(errors)).expect("a task")
}

fn order(offset: i64) -> SinkRecord {
    record("Orders", offset, &format!(r#"{{"n": {offset}}}"#))
}

#[test]
fn rows_are_collected_and_loaded_where_the_frontend_says() {
    let server = cluster(|_| r#"{"Status": "Success"}"#);
    server.run(async |env| {
        let mut task = task(&env, &Arc::default(), &[("sink.properties.partial_update", "true")]);
        let mut tombstone = order(9);
        tombstone.record.value = Data::NULL;
        task.put(&[order(1), tombstone]).await.expect("taken");
        task.put(&[order(2)]).await.expect("taken");
        assert_eq!(server.seen(), []);
        env.sleep(std::time::Duration::from_secs(1)).await;
        task.put(&[]).await.expect("loaded");
        let seen = server.seen();
        assert_eq!(seen[0].line, "PUT /api/shop/orders/_stream_load");
        assert_eq!((&*seen[0].body, &*seen[1].body), ("", r#"[{"n":1},{"n":2}]"#));
        let headers = &seen[1].headers;
        assert_eq!(headers["authorization"], "Basic cm9vdDpzZWNyZXQ=");
        assert_eq!((&*headers["strip_outer_array"], &*headers["partial_update"]), ("true", "true"));
    });
}

#[test]
fn a_lost_answer_doubles_nothing() {
    let mut labels = Vec::new();
    let server = cluster(move |seen| {
        labels.push(seen.headers["label"].clone());
        match labels.as_slice() {
            [_] => r#"{"Status": "Fail", "Message": "timeout"}"#,
            [first, second] if first == second => {
                r#"{"Status": "Label Already Exists", "ExistingJobStatus": "FINISHED"}"#
            }
            _ => r#"{"Status": "Fail", "Message": "access denied"}"#,
        }
    });
    server.run(async |env| {
        let mut task = task(&env, &Arc::default(), &[]);
        task.put(&[order(1)]).await.expect("taken");
        let read = BTreeMap::new();
        assert!(matches!(task.flush(&read).await, Err(Error::Retry(_))));
        task.flush(&read).await.expect("it is there");
        task.flush(&read).await.expect("there is nothing more");
    });
}

#[test]
fn a_bad_row_goes_alone() {
    let server = cluster(|seen| {
        if seen.body.contains("\"n\":3") {
            r#"{"Status": "Fail", "Message": "too many filtered rows"}"#
        } else {
            r#"{"Status": "Success"}"#
        }
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let mut task = task(&env, &errors, &[]);
        task.put(&[order(1), order(2), order(3), order(4)]).await.expect("taken");
        task.flush(&BTreeMap::new()).await.expect("loaded");
        let reported = errors.take();
        assert_eq!((reported.len(), reported[0].0), (1, 3));
        assert!(reported[0].1.contains("too many filtered rows"), "{reported:?}");
        let loaded: Vec<_> = server.seen().into_iter().map(|seen| seen.body).collect();
        for row in ["[{\"n\":1},{\"n\":2}]", "[{\"n\":4}]"] {
            assert!(loaded.iter().any(|body| body == row), "{loaded:?}");
        }
    });
}

#[test]
fn lines_of_csv_are_joined_as_the_settings_say() {
    let server = cluster(|_| r#"{"Status": "Success"}"#);
    server.run(async |env| {
        let csv = [("sink.properties.format", "csv"), ("sink.properties.row_delimiter", "\\x02")];
        let errors = Arc::<Reported>::default();
        let mut task = task(&env, &errors, &csv);
        let line = |offset, text: &str| {
            let mut record = order(offset);
            record.record.value = Data::plain(Value::text(text));
            record
        };
        task.put(&[line(1, "a,b"), order(2), line(3, "c")]).await.expect("taken");
        task.flush(&BTreeMap::new()).await.expect("loaded");
        assert_eq!(server.seen()[1].body, "a,b\u{2}c");
        assert_eq!(errors.take()[0].0, 2);
    });
}

#[test]
fn a_frontend_without_backends_is_asked_again() {
    let server =
        Mock::new(|_| (200, r#"{"Status": "FAILED", "Message": "No backend alive."}"#.to_owned()));
    server.run(async |env| {
        let mut task = task(&env, &Arc::default(), &[]);
        task.put(&[order(1)]).await.expect("taken");
        for _ in 0..5 {
            task.flush(&BTreeMap::new()).await.expect_err("retries have no limit");
        }
        let error = task.flush(&BTreeMap::new()).await.expect_err("no backend");
        assert!(
            matches!(&error, Error::Retry(text) if text.contains("No backend alive")),
            "{error}"
        );
    });
}

#[test]
fn a_wrong_load_property_blames_no_row() {
    let server = cluster(|_| r#"{"Status": "Fail", "Message": "Failed to parse jsonpaths"}"#);
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let mut task = task(&env, &errors, &[]);
        task.put(&[order(1)]).await.expect("taken");
        assert!(matches!(task.flush(&BTreeMap::new()).await, Err(Error::Failed(_))));
        assert_eq!(errors.take(), []);
    });
}

#[test]
fn dates_are_text_for_date_columns() {
    let server = Mock::new(|seen| match seen.line.as_str() {
        "GET /api/shop/orders/_schema" => {
            let columns = r#"[{"name": "day", "type": "DATE"}, {"name": "days", "type": "INT"}]"#;
            (200, format!(r#"{{"properties": {columns}}}"#))
        }
        "PUT /be/load" if seen.body.is_empty() => (100, String::new()),
        "PUT /be/load" => (200, r#"{"Status": "Success"}"#.to_owned()),
        _ => (307, BACKEND.to_owned()),
    });
    server.run(async |env| {
        let mut task = task(&env, &Arc::default(), &[]);
        let date = || Schema::new(Kind::Int32).named("io.debezium.time.Date");
        let (schema, mut record) =
            (Schema::of_fields([("day", date()), ("days", date())]), order(1));
        record.record.value = Data::new(schema.into(), Value::Struct(vec![Value::Int32(1); 2]));
        task.put(&[record]).await.expect("taken");
        task.flush(&BTreeMap::new()).await.expect("loaded");
        let load = server.seen().pop().expect("a load");
        assert_eq!(load.body, r#"[{"day":"1970-01-02","days":1}]"#);
        assert_eq!(load.headers["strict_mode"], "true");
    });
}

#[test]
fn a_proxy_that_follows_the_redirect_gets_the_rows() {
    let server = Mock::new(|seen| match seen.body.as_str() {
        "" => (100, String::new()),
        r#"[{"n":1}]"# => (200, r#"{"Status": "Success"}"#.to_owned()),
        _ => (200, r#"{"Status": "Fail", "Message": "too many filtered rows"}"#.to_owned()),
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let mut task = task(&env, &errors, &[]);
        task.put(&[order(1), order(2)]).await.expect("taken");
        task.flush(&BTreeMap::new()).await.expect("loaded");
        assert!(matches!(errors.take()[..], [(2, _)]));
    });
}

#[test]
fn a_delete_that_starrocks_would_not_apply_is_rejected() {
    cluster(|_| "").run(async |env| {
        let mut tombstone = order(2);
        tombstone.record.value = Data::NULL;
        let rewritten = record("Orders", 1, r#"{"__deleted": "true"}"#);
        let marked = record("Orders", 1, r#"{"__deleted": "true", "__op": 1}"#);
        for (records, columns, rejected) in [
            ([order(1), tombstone.clone()], "n", 1),
            ([rewritten.clone(), order(2)], "n", 1),
            ([rewritten, order(2)], "n,__deleted", 0),
            ([marked, tombstone], "n", 0),
        ] {
            let errors = Arc::<Reported>::default();
            let mut task = task(&env, &errors, &[("sink.properties.columns", columns)]);
            task.put(&records).await.expect("taken");
            assert_eq!(errors.take().len(), rejected);
        }
    });
}
