//! Tasks against a simulated server.

use std::sync::Mutex;

use connector::{Data, Kind, Schema, logical};
use connector_testkit::{Reported, Server as Mock, record, settings};
use serde_json::json;

use super::*;
use crate::settings::{elasticsearch, opensearch};

const URL: (&str, &str) = ("connection.url", "server:80");
/// The timestamp of each record.
const NOW: i64 = 1_577_836_800_000;

fn number(offset: i64) -> SinkRecord {
    record("Orders", offset, &format!(r#"{{"n": {offset}}}"#))
}

fn items(statuses: &[(u16, &str)]) -> (u16, String) {
    let items = statuses.iter().map(|(status, reason)| {
        let error = json!({"type": "mapper_parsing_exception", "reason": reason});
        json!({"index": {"status": status, "error": error}})
    });
    (200, json!({ "items": items.collect::<Vec<_>>() }).to_string())
}

/// A server whose new index gets the mappings of a template.
fn with_template(mappings: serde_json::Value) -> Mock {
    let mut indices = json!({});
    Mock::new(move |seen| match seen.line.as_str() {
        "POST /_bulk" => items(&vec![(201, ""); seen.body.matches("_index").count()]),
        "PUT /orders" => {
            indices["orders"] = json!({ "mappings": mappings });
            (200, String::new())
        }
        _ => (200, indices.to_string()),
    })
}

#[test]
fn the_mappings_of_a_template_are_not_overridden() {
    let keyword = json!({"type": "keyword"});
    let strings = json!({"strings": {"match_mapping_type": "string", "mapping": keyword}});
    for mappings in [json!({"properties": {"s": keyword}}), json!({"dynamic_templates": [strings]})]
    {
        let server = with_template(mappings);
        server.run(async |env| {
            let config = elasticsearch(&settings(&[URL])).expect("valid");
            let mut task = Task::new(&env, config, Arc::<Reported>::default()).expect("a task");
            let (schema, mut record) =
                (Schema::of_fields([("s", Schema::new(Kind::String))]), number(1));
            record.record.value = Data::new(schema.into(), Value::Struct(vec![Value::text("a")]));
            task.put(&[record]).await.expect("written");
            assert!(server.seen().iter().all(|it| it.line == "POST /_bulk" || it.body.is_empty()));
        });
    }
}

#[test]
fn a_document_in_the_failure_store_counts_as_skipped() {
    let item = json!({"create": {"status": 201, "_index": ".fs-1", "failure_store": "used"}});
    let server = Mock::new(move |seen| match seen.line.as_str() {
        "POST /_bulk" => (200, json!({"errors": false, "items": [item]}).to_string()),
        _ => (200, "{}".to_owned()),
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [URL, ("data.stream.type", "logs"), ("data.stream.dataset", "shop")];
        let config = elasticsearch(&settings(&given)).expect("valid");
        let mut task = Task::new(&env, config, Arc::<Reported>::clone(&errors)).expect("a task");
        task.put(&[number(1)]).await.expect("the task continues");
        assert!(errors.take_warnings()[0].ends_with("failure store .fs-1"));
    });
}

#[test]
fn the_rollover_of_an_alias_stops_the_next_batch() {
    let mut indices = json!({"orders-1": {"mappings": {}}});
    let server = Mock::new(move |seen| {
        if seen.line != "POST /_bulk" {
            return (200, indices.to_string());
        }
        indices["orders-2"] = json!({"mappings": {}});
        items(&[(201, "")])
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let config = elasticsearch(&settings(&[URL])).expect("valid");
        let mut task = Task::new(&env, config, Arc::<Reported>::clone(&errors)).expect("a task");
        task.put(&[number(1)]).await.expect("written");
        let error = task.put(&[number(2)]).await.expect_err("it has rolled over");
        assert!(error.to_string().starts_with("alias orders has several indices"), "{error}");
    });
}

#[test]
fn documents_have_ids_versions_and_the_types_of_their_schema() {
    let server = with_template(json!({}));
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let config = opensearch(&settings(&[URL])).expect("a plan");
        let mut task = Task::new(&env, config, errors).expect("a task");
        let schema = Schema::of_fields([
            ("name", Schema::new(Kind::String)),
            ("at", Schema::new(Kind::Int64).named(logical::TIMESTAMP)),
        ]);
        let (mut first, mut gone) = (number(7), number(8));
        let values = vec![Value::text("a\n\"b"), Value::Int64(5)];
        first.record.value = Data::new(schema.into(), Value::Struct(values));
        gone.record.value = Data::NULL;
        task.put(&[first, gone]).await.expect("written");
        let seen = server.seen();
        assert_eq!(seen[0].line, "GET /orders/_mapping?ignore_unavailable=true");
        assert_eq!(seen[1].line, "PUT /orders");
        let types = r#""at":{"type":"date"}"#;
        assert_eq!(seen[3].line, "PUT /orders/_mapping");
        assert!(seen[3].body.contains(types), "{}", seen[3].body);
        let target = |offset: i64| {
            let version = (NOW << 20) + offset;
            format!(
                r#"{{"_id":"k","_index":"orders","version":{version},"version_type":"external_gte"}}"#
            )
        };
        let lines = [
            format!(r#"{{"index":{}}}"#, target(7)),
            r#"{"name":"a\n\"b","at":5}"#.to_owned(),
            format!(r#"{{"delete":{}}}"#, target(8)),
        ];
        assert_eq!(seen[4].body.lines().collect::<Vec<_>>(), lines);
        assert!(seen[4].body.ends_with('\n'));
        assert_eq!(seen[4].headers["content-type"], "application/x-ndjson");
    });
}

#[test]
fn each_document_is_taken_refused_or_tried_again_by_itself() {
    let mut bulks = 0;
    let server = Mock::new(move |seen| {
        if seen.line != "POST /_bulk" {
            return (200, r#"{"orders": {"mappings": {}}}"#.to_owned());
        }
        bulks += 1;
        match bulks {
            1 => items(&[(201, ""), (400, "no date"), (429, "full"), (409, "old")]),
            _ => items(&[(201, "")]),
        }
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let config = opensearch(&settings(&[URL, ("key.ignore", "true")])).expect("a plan");
        let mut task = Task::new(&env, config, Arc::<Reported>::clone(&errors)).expect("a task");
        let records: Vec<SinkRecord> = (1..=4).map(number).collect();
        let error = task.put(&records).await.expect_err("one is left");
        assert!(
            matches!(&error, Error::Retry(text) if text == "mapper_parsing_exception: full"),
            "{error}"
        );
        task.put(&records).await.expect("written");
        assert_eq!(errors.take(), [(2, "mapper_parsing_exception: no date".to_owned())]);
        let mut bulks = server.seen().into_iter().filter(|seen| seen.line == "POST /_bulk");
        let last = bulks.next_back().expect("a request").body;
        let lines = [r#"{"index":{"_id":"Orders+0+3","_index":"orders"}}"#, r#"{"n":3}"#];
        assert_eq!(last.lines().collect::<Vec<_>>(), lines);
    });
}

#[test]
fn what_is_too_large_together_is_sent_apart() {
    let server = Mock::new(|seen| match seen.line.as_str() {
        "POST /_bulk" if seen.body.contains("\"n\":2") && seen.body.contains("\"n\":3") => {
            (413, String::new())
        }
        "POST /_bulk" => items(&vec![(201, ""); seen.body.lines().count() / 2]),
        _ => (200, r#"{"orders": {"mappings": {}}}"#.to_owned()),
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let config = elasticsearch(&settings(&[URL, ("write.method", "upsert")])).expect("a plan");
        let mut task = Task::new(&env, config, Arc::<Reported>::clone(&errors)).expect("a task");
        task.put(&(1..=4).map(number).collect::<Vec<_>>()).await.expect("written");
        assert_eq!(errors.take(), []);
        let seen = server.seen();
        let sizes: Vec<usize> = seen[1..].iter().map(|seen| seen.body.lines().count()).collect();
        assert_eq!(sizes, [8, 4, 4]);
        assert!(seen[1].body.contains(r#"{"doc_as_upsert":true,"doc":{"n":1}}"#));
    });
}

#[test]
fn documents_of_data_streams_have_a_time() {
    let server = Mock::new(|seen| match seen.line.as_str() {
        "POST /_bulk" => items(&[(201, "")]),
        line if line.starts_with("GET") => (200, "{}".to_owned()),
        _ => (200, String::new()),
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [
            URL,
            ("data.stream.type", "LOGS"),
            ("data.stream.dataset", "shop"),
            ("key.ignore", "true"),
        ];
        let config = elasticsearch(&settings(&given)).expect("a plan");
        let mut task = Task::new(&env, config, errors).expect("a task");
        task.put(&[number(1)]).await.expect("written");
        let seen = server.seen();
        assert_eq!(seen[1].line, "PUT /_data_stream/logs-shop-orders");
        let lines = [
            r#"{"create":{"_id":"Orders+0+1","_index":"logs-shop-orders"}}"#,
            r#"{"@timestamp":1577836800000,"n":1}"#,
        ];
        assert_eq!(seen[2].body.lines().collect::<Vec<_>>(), lines);
    });
}

#[test]
fn maps_become_objects_or_lists() {
    let map = |key| {
        let (key, value) = (Schema::new(key).into(), Schema::new(Kind::Int32).into());
        Schema::new(Kind::Map(key, value))
    };
    let schema = Schema::of_fields([("texts", map(Kind::String)), ("numbers", map(Kind::Int32))]);
    let pairs = |key| Value::Map(vec![(key, Value::Int32(1))]);
    let values = vec![pairs(Value::text("a")), pairs(Value::Int32(5))];
    let mut record = number(1);
    record.record.value = Data::new(schema.into(), Value::Struct(values));
    let mut writer = convert::JsonCodec::new(false);
    for (compact, texts) in [("true", r#"{"a":1}"#), ("false", r#"[{"key":"a","value":1}]"#)] {
        let config = elasticsearch(&settings(&[URL, ("compact.map.entries", compact)]));
        let mut out = Vec::new();
        let to = Destination { index: "i", rewrite: None, overridden: None };
        let written =
            document::append(&mut out, &config.expect("a plan"), &to, &record, &mut writer);
        assert!(written.expect("written"));
        let text = String::from_utf8(out).expect("text");
        let expected = format!(r#"{{"texts":{texts},"numbers":[{{"key":5,"value":1}}]}}"#);
        assert_eq!(text.lines().last(), Some(expected.as_str()));
    }
}

#[test]
fn only_a_documents_own_error_lets_it_be_ignored() {
    for (status, kind, reason, is_retried) in [
        (403, "cluster_block_exception", "index [orders] blocked", true),
        (400, "index_closed_exception", "closed", true),
        (403, "security_exception", "no permissions", false),
        (404, "index_not_found_exception", "no such index", false),
        (400, "illegal_argument_exception", "no write index is defined for alias [orders]", false),
    ] {
        let item = json!({"index": {"status": status, "error": {"type": kind, "reason": reason}}});
        let server = Mock::new(move |seen| match seen.line.as_str() {
            "POST /proxied/_bulk" => (200, json!({ "items": [item] }).to_string()),
            _ => (200, r#"{"orders": {"mappings": {}}}"#.to_owned()),
        });
        server.run(async |env| {
            let url = ("connection.url", "http://server:80/proxied/");
            let config =
                elasticsearch(&settings(&[url, ("behavior.on.malformed.documents", "ignore")]));
            let task = Task::new(&env, config.expect("valid"), Arc::<Reported>::default());
            let error = task.expect("a task").put(&[number(1)]).await.expect_err(kind);
            assert_eq!(error.to_string(), format!("{kind}: {reason}"));
            assert_eq!(matches!(error, Error::Retry(_)), is_retried, "{kind}");
        });
    }
}

#[test]
fn a_retried_update_does_not_undo_later_changes() {
    let mut statuses = [429, 200].into_iter();
    let server = Mock::new(move |seen| match seen.line.as_str() {
        "POST /_bulk" => items(&[(statuses.next().expect("two tries"), ""), (200, "")]),
        _ => (200, r#"{"orders": {"mappings": {}}}"#.to_owned()),
    });
    server.run(async |env| {
        let given = [URL, ("write.method", "upsert"), ("behavior.on.null.values", "delete")];
        let config = elasticsearch(&settings(&given)).expect("valid");
        let mut task = Task::new(&env, config, Arc::<Reported>::default()).expect("a task");
        let mut records = [number(0), number(1)];
        records[1].record.value = Data::NULL;
        assert!(matches!(task.put(&records).await, Err(Error::Retry(_))));
        task.put(&records).await.expect("written");
        let last = server.seen().pop().expect("a request").body;
        assert_eq!(last.lines().last(), Some(r#"{"delete":{"_id":"k","_index":"orders"}}"#));
    });
}

#[test]
fn requests_go_through_the_proxy() {
    let server = Mock::new(|_| (500, String::new()));
    server.run(async |env| {
        let given =
            [("connection.url", "search:9200"), ("proxy.host", "server"), ("proxy.port", "80")];
        let config = elasticsearch(&settings(&given)).expect("valid");
        let mut task = Task::new(&env, config, Arc::<Reported>::default()).expect("a task");
        task.put(&[number(1)]).await.expect_err("the proxy fails");
        assert!(server.seen()[0].line.contains("search:9200"));
    });
}

#[test]
fn settings_route_topics_and_demand_tls() {
    let error = elasticsearch(&settings(&[URL, ("elastic.security.protocol", "SSL")])).err();
    assert_eq!(error.expect("the URL is plain").name, "connection.url");
    let index = |given: &[_]| elasticsearch(&settings(given)).expect("valid").index("a");
    let external = ("topic.to.external.resource.mapping", "a:b");
    assert_eq!(index(&[URL, external, ("external.resource.usage", "alias_index")]), "b");
    let (kind, dataset) = (("data.stream.type", "logs"), ("data.stream.dataset", "shop"));
    assert_eq!(index(&[URL, kind, dataset, ("data.stream.namespace", "eu")]), "logs-shop-eu");
    let config = opensearch(&settings(&[URL, ("topic.index.map", "a:b")])).expect("a plan");
    let names = ["a", "_X", "..", "T"].map(|topic| config.index(topic));
    assert_eq!(names, ["b", "x", "dotdot", "t"]);
}

/// A server with one document, which checks versions as `external_gte` does.
fn versioned(document: Arc<Mutex<(i64, String)>>) -> Mock {
    Mock::new(move |seen| {
        if seen.line != "POST /_bulk" {
            return (200, r#"{"orders": {"mappings": {}}}"#.to_owned());
        }
        let (stored, source) = &mut *document.lock().expect("not poisoned");
        let lines: Vec<&str> = seen.body.lines().collect();
        let mut outcomes = Vec::new();
        for [action, body] in lines.as_chunks::<2>().0 {
            let action: Json = serde_json::from_str(action).expect("JSON");
            let version = action["index"]["version"].as_i64().expect("a version");
            let status = if version < *stored { 409 } else { 200 };
            outcomes
                .push((status, format!("version conflict, current version [{stored}] is higher")));
            if status == 200 {
                *stored = version;
                *source = (*body).to_owned();
            }
        }
        items(&outcomes.iter().map(|(status, it)| (*status, it.as_str())).collect::<Vec<_>>())
    })
}

#[test]
fn offsets_order_a_partition_and_timestamps_order_two() {
    // Each record has its partition, offset and age. The document has the offset of the one that wins.
    let cases = [
        (vec![(1_i32, 0_i64, 0_i64), (0, 7, 5)], 0),
        (vec![(0, 7, 5), (1, 0, 0)], 0),
        (vec![(0, 1, 0), (0, 2, 9), (0, 3, 5)], 3),
        (vec![(0, 1, 5), (0, 2, 9), (0, 3, 0)], 3),
        (vec![(0, 1023, 0), (0, 1024, 0)], 1024),
    ];
    for (given, expected) in cases {
        for batch in [1, given.len()] {
            let document = Arc::<Mutex<(i64, String)>>::default();
            versioned(Arc::clone(&document)).run(async |env| {
                let config = elasticsearch(&settings(&[URL])).expect("valid");
                let mut task = Task::new(&env, config, Arc::<Reported>::default()).expect("a task");
                let records = given.iter().map(|(partition, offset, age)| {
                    let mut record = number(*offset);
                    record.origin.partition = *partition;
                    record.record.timestamp = Some(env.clock().wall_ms() - age * 1_000);
                    record
                });
                for records in records.collect::<Vec<_>>().chunks(batch) {
                    task.put(records).await.expect("written");
                }
            });
            let (_, source) = &*document.lock().expect("not poisoned");
            assert_eq!(*source, format!(r#"{{"n":{expected}}}"#), "{given:?} in {batch}s");
        }
    }
}

#[test]
fn a_date_stays_an_integer_only_where_the_index_has_one() {
    let server = with_template(json!({"properties": {"old": {"type": "integer"}}}));
    server.run(async |env| {
        let config = elasticsearch(&settings(&[URL])).expect("valid");
        let mut task = Task::new(&env, config, Arc::<Reported>::default()).expect("a task");
        let date = || Schema::new(Kind::Int32).named("io.debezium.time.Date");
        let schema = Schema::of_fields([("old", date()), ("new", date())]);
        let mut record = number(1);
        record.record.value =
            Data::new(schema.into(), Value::Struct(vec![Value::Int32(20_454); 2]));
        task.put(&[record]).await.expect("written");
        let body = server.seen().pop().expect("a request").body;
        assert_eq!(body.lines().last(), Some(r#"{"old":20454,"new":"2026-01-01"}"#));
    });
}
