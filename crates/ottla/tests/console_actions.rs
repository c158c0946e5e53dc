//! What the console changes: resent records and new users, and nothing if it is read-only.

use client_core::new_user::ClientListener;
use console::{Console, Settings};

use crate::console::{json, shown, with_console};
use crate::support;
use crate::transcript::ask;

#[test]
fn copies_and_tombstones_stay_in_the_partition_of_their_record() {
    with_console(&[], async |console, _| {
        ask(console, "POST /api/topics", r#"{"name": "t", "partitions": 3}"#).await;
        ask(console, "POST /api/topics", r#"{"name": "dead", "partitions": 1}"#).await;
        let data = r#""key": {"text": "k"}, "value": {"text": "v"}"#;
        for partition in 0..3_i64 {
            let record = format!(r#"{{{data}, "partition": {partition}}}"#);
            json(console, "POST /api/topics/t/records", &record).await;
            let records = format!("/api/topics/t/partitions/{partition}/records");
            for body in ["{}", r#"{"topic": "t"}"#, r#"{"tombstone": true}"#] {
                let copy = json(console, &format!("POST {records}/0/copies"), body).await;
                assert_eq!(copy["partition"], partition, "{body}");
            }
            let tombstone = json(console, &format!("GET {records}/3"), "").await;
            assert_eq!(tombstone["key"]["text"], "k");
            assert_eq!(tombstone["value"]["kind"], "null");

            let origin = r#"["__connect.errors.topic", "t"], ["__connect.errors.partition""#;
            let letter = format!(r#"{{{data}, "headers": [{origin}, "{partition}"]]}}"#);
            json(console, "POST /api/topics/dead/records", &letter).await;
            let resend = format!("POST /api/topics/dead/partitions/0/records/{partition}/copies");
            assert_eq!(json(console, &resend, r#"{"topic": "t"}"#).await["partition"], partition);
        }
    });
}

#[test]
fn a_tombstone_goes_to_each_partition_of_a_compacted_topic_that_has_its_key() {
    with_console(&[], async |console, _| {
        let topic = r#"{"name": "t", "partitions": 4, "settings": {"cleanup.policy": "compact"}}"#;
        json(console, "POST /api/topics", topic).await;
        let key = r#""key": {"text": "k"}"#;
        for partition in [1, 3] {
            let record =
                format!(r#"{{{key}, "value": {{"text": "v"}}, "partition": {partition}}}"#);
            json(console, "POST /api/topics/t/records", &record).await;
        }
        let produced = json(console, "POST /api/topics/t/records", &format!("{{{key}}}")).await;
        assert_eq!([&produced["partition"], &produced["also"][0]["partition"]], [1, 3]);
        let resend = "POST /api/topics/t/partitions/3/records/0/copies";
        let produced = json(console, resend, r#"{"tombstone": true}"#).await;
        assert_eq!([&produced["partition"], &produced["also"][0]["partition"]], [3, 1]);
        let absent = json(console, "POST /api/topics/t/records", r#"{"key": {"text": "x"}}"#).await;
        assert!(absent["warning"].to_string().contains("no partition of t has this key"));
    });
}

#[test]
fn committed_offsets_are_decoded() {
    with_console(&[("offsets.topic.num.partitions", "1")], async |console, cluster| {
        support::create_topic(cluster, "1").await;
        json(console, "POST /api/groups/g/offsets", r#"{"to": "earliest", "topic": "t"}"#).await;
        let read = "GET /api/topics/__consumer_offsets/records?filter=key.data.group%3Dg";
        let read = ask(console, read, "").await;
        assert!(read.contains(r#"\"offset\":0"#) && !read.contains("problem"), "{read}");
    });
}

#[test]
fn a_read_only_console_rejects_every_route_that_changes_something() {
    with_console(&[], async |writable, cluster| {
        support::create_topic(cluster, "1").await;
        json(writable, "POST /api/topics/t/records", r#"{"value": {"text": "kept"}}"#).await;
        let settings =
            Settings { is_read_only: true, assistants_may_change: true, ..shown(cluster) };
        let console = &Console::new(cluster.env(), settings);
        let api = json(console, "GET /api/openapi.json", "").await;
        let paths = api["paths"].as_object().expect("paths").keys().map(String::as_str);
        let mut served = Vec::new();
        for path in
            paths.chain(["/api/registry/config", "/api/connect/connectors", "/api/amqp/queues"])
        {
            for method in ["POST", "PUT", "PATCH", "DELETE"] {
                let request = format!("{method} {path}");
                let answer =
                    ask(console, &request, r#"{"sql": "SHOW TOPICS; DROP TABLE t;"}"#).await;
                if !(answer.starts_with("403") && answer.contains("read-only")) {
                    served.push(request);
                }
            }
        }
        let only_read = ["/chat", "/export", "/schema-impact"];
        assert_eq!(served.len(), only_read.len(), "{served:?}");
        assert!(served.iter().all(|it| only_read.iter().any(|end| it.ends_with(end))));
        let query = ask(console, "POST /api/sql/stream", r#"{"sql": "SHOW TOPICS;"}"#).await;
        assert!(query.starts_with("200"), "{query}");
        assert!(ask(console, "GET /api/topics/t/records", "").await.contains("kept"));
        let tools =
            ask(console, "POST /mcp", r#"{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}"#)
                .await;
        assert!(
            tools.contains("\"read_records\"") && !tools.contains("\"delete_topic\""),
            "{tools}"
        );
    });
}

#[test]
fn a_new_user_gets_prefixes_and_client_settings() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let settings =
        [("authorizer.class.name", authorizer), ("super.users", "User:ANONYMOUS;User:root")];
    with_console(&settings, async |_, cluster| {
        let client_listener = Some(ClientListener::new("a:1".into(), "SASL_SSL", Some("CA")));
        let console = &Console::new(cluster.env(), Settings { client_listener, ..shown(cluster) });
        let create = "POST /api/access/users";
        let ann = json(console, create, r#"{"name": "ann", "prefixes": ["team."]}"#).await;
        let end =
            format!("sasl.password={}\nssl.ca.pem=CA\n", ann["password"].as_str().expect("text"));
        assert!(
            ann["clients"]["librdkafka"].as_str().is_some_and(|it| it.ends_with(&end)),
            "{ann}"
        );
        cluster.env().sleep(std::time::Duration::from_secs(1)).await;
        for (body, status) in [
            (r#"{"name": "ann", "prefixes": ["more."]}"#, "409"),
            (r#"{"name": "root", "prefixes": ["team."]}"#, "409"),
            (r#"{"name": "root"}"#, "409"),
            (r#"{"name": "bob", "password": "1"}"#, "400"),
            (r#"{"name": "bob", "prefixes": ["team.*"]}"#, "400"),
            (r#"{"name": "*", "prefixes": ["team."]}"#, "400"),
        ] {
            let answer = ask(console, create, body).await;
            assert!(answer.starts_with(status), "{body}: {answer}");
        }
        let access = json(console, "GET /api/access", "").await;
        assert_eq!(
            ["users", "rules"].map(|it| access[it].as_array().map(Vec::len)),
            [Some(1), Some(3)]
        );
    });
}

#[test]
fn a_new_tenant_gets_an_administrator_and_takes_over_nothing() {
    with_console(&[], async |console, _| {
        let answer = ask(console, "POST /api/tenants", r#"{"name": "acme"}"#).await;
        assert!(answer.starts_with("409") && answer.contains("no authorizer"), "{answer}");
    });
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let settings = [("authorizer.class.name", authorizer), ("super.users", "User:ANONYMOUS")];
    with_console(&settings, async |console, _| {
        ask(console, "POST /api/topics", r#"{"name": "used.t", "partitions": 1}"#).await;
        let created = json(console, "POST /api/tenants", r#"{"name": "acme"}"#).await;
        assert!(created["user"] == "acme/admin" && created["password"].is_string(), "{created}");
        assert_eq!(json(console, "GET /api/tenants", "").await["tenants"][0]["name"], "acme");
        for name in ["acme", "used", "a.b"] {
            let answer =
                ask(console, "POST /api/tenants", &format!(r#"{{"name": "{name}"}}"#)).await;
            assert!(answer.starts_with("409"), "{name}: {answer}");
        }
    });
}

#[test]
fn a_new_link_checks_its_source() {
    with_console(&[], async |console, cluster| {
        let (host, port) = &cluster.config().bootstrap_servers[0];
        let link = format!(r#"{{"name": "dr", "from": "{host}:{port}"}}"#);
        let answer = ask(console, "POST /api/mirrors", &link).await;
        assert!(answer.contains("is this cluster itself"), "{answer}");
    });
}
