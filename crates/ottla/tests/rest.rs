//! Kafka over HTTP, by the transcripts in `tests/rest`. The broker and the registry of schemas are
//! ours, in a simulation.

use std::net::SocketAddr;
use std::sync::Arc;

use budget::{Pool, Service};
use config::StaticConfig;
use env::{ListenOptions, Sim};
use registry::Registry;
use rest::Proxy;
use schema_client::SchemaRegistry;
use service_config::RegistryConfig;
use web::{Body, Handler as _, Method, Request, RequestBody, RequestMemory};

use crate::support;
use crate::transcript;

/// Stands for the id of the cluster, which is another one each time.
const CLUSTER: &str = "CLUSTER";
const SCHEMAS: u16 = 8081;

fn play(text: &str) -> String {
    let sim = Sim::new(1);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let settings =
            [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
        let _node = support::start_with(&broker.start(), &settings).await;
        let env = user.start();
        let cluster = support::client(&env);
        let (config, _) = RegistryConfig::new(&StaticConfig::new()).expect("defaults");
        let settings = registry::Settings::new(&config).expect("settings");
        let registry = Arc::new(Registry::new(&cluster, settings));
        let address = SocketAddr::from(([127, 0, 0, 1], SCHEMAS));
        let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
        let listener = port.listen().expect("a listener");
        let options = web::Options::default();
        let serving = env.spawn("schemas", web::serve(env.clone(), listener, options, registry));
        let schema_registry = SchemaRegistry {
            host: "127.0.0.1".to_owned(),
            port: SCHEMAS,
            tls: None,
            credentials: None,
        };
        let proxy = Proxy::new(&cluster, rest::Settings { schema_registry });
        let id = cluster.metadata(Some(&[])).await.expect("metadata").cluster_id;
        let id = id.expect("an id").to_string();
        let played = transcript::play(text, async |request, body| {
            let (request, body) = (request.replace(CLUSTER, &id), body.replace(CLUSTER, &id));
            transcript::ask(&proxy, &request, &body).await.replace(&id, CLUSTER)
        });
        let played = played.await;
        serving.abort();
        played
    })
}

#[test]
fn version_3_shows_and_changes_a_cluster() {
    transcript::check("rest/cluster", play);
}

#[test]
fn version_3_shows_the_clusters_state_as_a_default() {
    let played = play(
        r#"> POST /v3/clusters/CLUSTER/topics
{"topic_name": "t", "partitions_count": 1, "configs": [{"name": "mirror.link", "value": "dr"}]}
< 201

> GET /v3/clusters/CLUSTER/topics/t/configs/mirror.link
< 200
"#,
    );
    assert!(played.contains(r#""source":"DEFAULT_CONFIG","value":"dr""#), "{played}");
}

#[test]
fn version_3_writes_records() {
    transcript::check("rest/records", play);
}

#[test]
fn version_2_writes_and_reads() {
    transcript::check("rest/v2", play);
}

#[test]
fn whatever_comes_is_answered() {
    transcript::check("rest/refusals", play);
}

#[test]
fn no_record_is_skipped_or_stored_differently() {
    transcript::check("rest/delivery", play);
}

/// Produces to the topic `t` with the memory of `pool`. Returns the status and the response.
async fn produce(proxy: &Proxy, pool: &Pool, records: &[String]) -> (u16, serde_json::Value) {
    let memory = RequestMemory::new(&pool.account(Service::Rest, "test"));
    let body = bytes::Bytes::from(format!(r#"{{"records":[{}]}}"#, records.join(",")));
    let request = Request {
        method: Method::POST,
        path: "/topics/t".to_owned(),
        query: String::new(),
        headers: web::HeaderMap::new(),
        body: RequestBody::from(body).with_memory(memory),
    };
    let response = proxy.answer(request).await;
    let mut text = Vec::new();
    match response.body {
        Body::Full(whole) => text.extend_from_slice(&whole),
        Body::Stream(mut pieces) => {
            while let Some(piece) = pieces.next().await {
                text.extend_from_slice(&piece);
            }
        }
    }
    (response.status, serde_json::from_slice(&text).expect("JSON"))
}

#[test]
fn a_large_request_takes_a_few_times_its_body_and_is_checked_first() {
    const COUNT: usize = 20_000;
    let sim = Sim::new(1);
    let [broker, user] = ["broker", "user"].map(|name| sim.node(name));
    sim.block_on(async {
        let _node = support::start_with(&broker.start(), &[("num.partitions", "1")]).await;
        let host = "127.0.0.1".to_owned();
        let schema_registry = SchemaRegistry { host, port: SCHEMAS, tls: None, credentials: None };
        let proxy = Proxy::new(&support::client(&user.start()), rest::Settings { schema_registry });
        // 1.9 MB, which is more than is sent at a time.
        let mut records = vec![format!(r#"{{"value":"{}"}}"#, "QUJD".repeat(20)); COUNT];
        let pool = Pool::new(12 << 20);

        let (status, response) = produce(&proxy, &Pool::new(4 << 20), &records).await;
        assert_eq!(status, 413, "{response}");
        assert!(response["message"].to_string().contains(budget::SETTING), "{response}");

        records.push(r#"{"value":"not base64"}"#.to_owned());
        assert_eq!(produce(&proxy, &pool, &records).await.0, 422);

        records[COUNT] = r#"{"partition":7}"#.to_owned();
        let (status, response) = produce(&proxy, &pool, &records).await;
        assert_eq!(status, 200, "{response}");
        let offsets = response["offsets"].as_array().expect("offsets");
        assert!((0..COUNT).all(|index| offsets[index]["offset"] == index));
        assert_eq!((offsets.len(), offsets[COUNT]["error_code"].as_i64()), (COUNT + 1, Some(1)));
        assert_eq!(pool.reserved(), 0);
    });
}
