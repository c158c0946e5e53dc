//! A node that is watched: metrics, health, and that what is told is what the table knows.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::support::{
    LIMIT, PRODUCE, TOPIC, client, create_topic, http, on_a_node, produce, produce_one,
    produce_request, read_all, start_with,
};
use client_core::{Admin, Cluster, QuotaOp};
use env::{Env, OpenOptions, Sim};
use metrics::table;
use records::BatchBuilder;
use wire::messages::{
    FindCoordinatorRequest, OffsetCommitRequest, ProduceRequest,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    produce_request::{PartitionProduceData, TopicProduceData},
};
use wire::{Records, Str};

const FOLLOWERS_LAG: &str = "kafka_server_fetcherlagmetrics_consumerlag";
const ADDRESS: &str = "127.0.0.1:9404";

async fn get(env: &Env, path: &str) -> (u16, String) {
    http::get(env, ADDRESS.parse().expect("an address"), path).await
}

/// What one node can give to groups.
const ALONE: [(&str, &str); 2] =
    [("offsets.topic.replication.factor", "1"), ("offsets.topic.num.partitions", "2")];

/// The samples of a page by their names with labels.
fn samples(page: &str) -> BTreeMap<&str, f64> {
    let lines = page.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, value) = line.rsplit_once(' ').expect("a name and a value");
            (name, value.parse().expect("a number"))
        })
        .collect()
}

/// Checks that a node reports every metric with this prefix, and has these lines among its samples.
pub(crate) async fn assert_metrics(env: &Env, prefix: &str, lines: &[&str]) {
    let (_, page) = get(env, "/metrics").await;
    for row in table::rows().filter(|row| row.name.starts_with(prefix)) {
        assert!(page.contains(&format!("\n# TYPE {} ", row.name)), "{} is missing", row.name);
    }
    let samples: Vec<&str> = page.lines().filter(|line| line.starts_with(prefix)).collect();
    for line in lines {
        assert!(samples.contains(line), "{line} is not in {samples:#?}");
    }
}

/// The sum of the samples that start with `prefix`.
pub(crate) async fn metric_sum(env: &Env, prefix: &str) -> u64 {
    let (_, page) = get(env, "/metrics").await;
    samples(&page).iter().filter(|it| it.0.starts_with(prefix)).map(|it| *it.1 as u64).sum()
}

#[test]
fn without_anonymous_names_only_totals_are_shown() {
    crate::support::on_a_node(1, async |broker, _| {
        let env = broker.start();
        let _node = start_with(&env, &[("metrics.anonymous.names", "false")]).await;
        create_topic(&client(&env), "1").await;
        produce(&client(&env), "one").await;
        let (_, page) = get(&env, "/metrics").await;
        assert!(samples(&page)["kafka_server_brokertopicmetrics_bytesin_total"] > 0.0);
        assert!(!page.contains("topic=\""), "{page}");
    });
}

#[test]
fn internal_topics_have_series_of_their_replication() {
    on_a_node(1, async |broker, _| {
        let env = broker.start();
        let _node = start_with(&env, &ALONE).await;
        let cluster = client(&env);
        let group = Str::from("group");
        cluster.retrying(|| cluster.coordinator(&group)).await.expect("a coordinator");
        let prefix = "kafka_topic_partition_in_sync_replica{topic=\"__consumer_offsets\"";
        assert_eq!(metric_sum(&env, prefix).await, 2);
    });
}

#[test]
fn the_page_is_compressed_for_a_scraper_that_accepts_gzip() {
    on_a_node(1, async |broker, _| {
        let env = broker.start();
        let _node = start_with(&env, &[]).await;
        // The page has several pieces.
        crate::support::create_with(&client(&env), TOPIC, 400, 1, &[]).await;
        let (_, plain) = get(&env, "/metrics").await;
        for (accepted, is_compressed) in [
            ("gzip", true),
            ("br, GZIP ; q=0.5", true),
            ("gzip;q=0", false),
            ("identity, zstd", false),
        ] {
            let header = format!("Accept-Encoding: {accepted}\r\n");
            let address = ADDRESS.parse().expect("an address");
            let (head, body) = http::get_with(&env, address, "/metrics", &header).await;
            assert_eq!(head.contains("content-encoding: gzip"), is_compressed, "{accepted}");
            let page = if is_compressed {
                assert!(body.len() * 5 < plain.len(), "{} of {}", body.len(), plain.len());
                std::io::read_to_string(flate2::read::GzDecoder::new(&body[..])).expect("gzip")
            } else {
                String::from_utf8(body).expect("text")
            };
            let decoded = samples(&page);
            assert!(samples(&plain).keys().all(|name| decoded.contains_key(name)));
        }
    });
}

#[test]
fn what_goes_through_a_topic_is_told() {
    on_a_node(1, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let node = start_with(&env, &[]).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        for value in ["a", "b", "c"] {
            produce(&cluster, value).await;
        }
        read_all(&cluster).await;
        let (status, page) = get(&env, "/metrics").await;
        assert_eq!(status, 200);
        let told = samples(&page);
        for (name, value) in [
            ("kafka_server_brokertopicmetrics_messagesin_total{topic=\"t\"}", 3.0),
            ("kafka_server_brokertopicmetrics_messagesin_total", 3.0),
            ("kafka_server_brokertopicmetrics_totalproducerequests_total{topic=\"t\"}", 3.0),
            ("kafka_server_replicamanager_leadercount", 1.0),
            ("kafka_server_replicamanager_underreplicatedpartitions", 0.0),
            ("kafka_controller_kafkacontroller_activecontrollercount", 1.0),
            ("kafka_cluster_partition_replicascount{topic=\"t\",partition=\"0\"}", 1.0),
            ("kafka_log_log_logendoffset{topic=\"t\",partition=\"0\"}", 3.0),
            ("kafka_topic_partition_current_offset{topic=\"t\",partition=\"0\"}", 3.0),
            ("kafka_topic_partitions{topic=\"t\"}", 1.0),
            (
                "kafka_network_requestmetrics_requests_total{request=\"Produce\",version=\"11\"}",
                3.0,
            ),
            ("kafka_network_requestmetrics_totaltimems_count{request=\"FetchConsumer\"}", 1.0),
            ("kafka_server_kafkaserver_brokerstate", 3.0),
            ("ottla_metrics_left_out{kind=\"partition\"}", 0.0),
        ] {
            assert_eq!(told.get(name), Some(&value), "{name}\n{page}");
        }
        let bytes = told["kafka_server_brokertopicmetrics_bytesin_total{topic=\"t\"}"];
        assert_eq!(told["kafka_log_log_size{topic=\"t\",partition=\"0\"}"], bytes);
        assert_eq!(told["kafka_server_brokertopicmetrics_bytesout_total{topic=\"t\"}"], bytes);
        node.stop().await;
    });
}

/// A node reports these only while it uses the feature, whose own tests check them.
const OF_OPTIONAL_FEATURES: [&str; 11] = [
    "ottla_amqp_",
    "ottla_audit_",
    "ottla_certificate_",
    "ottla_encryption_",
    "ottla_iceberg_",
    "ottla_jwks_",
    "ottla_key_rotation_",
    "ottla_ldap_",
    "ottla_push_",
    "ottla_queue_",
    "ottla_tenant_",
];

#[test]
fn everything_in_the_table_is_told() {
    on_a_node(2, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let node = start_with(&env, &ALONE).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        // Only clients with quotas have figures of them.
        let quota = |key| QuotaOp { key: Str::from_static(key), value: Some(1e9) };
        let quotas = ["producer_byte_rate", "request_percentage"].map(quota).into();
        let everyone = vec![(Str::from_static("client-id"), None)];
        Admin::new(&cluster).alter_quotas(everyone, quotas).await.expect("quotas");
        // Without a time, the lag in time is not known.
        produce_at(&cluster, &[env.clock().wall_ms()]).await;
        commit(&user, &cluster, "g", 0).await;
        let (_, page) = get(&env, "/metrics").await;
        let empty = "kafka_coordinator_group_groupmetadatamanager_numgroupsempty";
        assert_eq!(samples(&page)[empty], 1.0);
        // Only nodes of a cluster lag, ping and degrade; see `replication`, `silent_host` and `damage`.
        let elsewhere = |name: &str| {
            [FOLLOWERS_LAG, "ottla_quorum_ping_gap_max_seconds", "ottla_broker_degraded"]
                .contains(&name)
                || OF_OPTIONAL_FEATURES.iter().any(|it| name.starts_with(it))
                || [
                    "_connect_",
                    "debezium_",
                    "kafka_producer_",
                    "kafka_consumer_",
                    "_console_",
                    "ottla_http_",
                    "ottla_job_",
                    "ottla_memory_",
                    "_sql_",
                    "_backup_",
                    "_balancer_",
                    "ottla_problem",
                    "ottla_risks",
                    "_mirror_",
                    "remote",
                ]
                .iter()
                .any(|it| name.contains(it))
        };
        for row in table::rows().filter(|row| !elsewhere(row.name)) {
            assert!(page.contains(&format!("\n# TYPE {} ", row.name)), "{} is missing", row.name);
        }
        node.stop().await;
    });
}

/// Kafka-storage 6.10: a log whose compaction failed is left as it is, and said to be.
#[test]
fn a_log_that_rots_is_counted() {
    on_a_node(6, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let settings = [
            ("log.cleanup.policy", "compact"),
            // Later than the scrubber, which is to find it first.
            ("log.cleaner.backoff.ms", "15000"),
            ("log.roll.ms", "1000"),
            ("log.scrub.bytes.per.second", "1000000"),
        ];
        let node = start_with(&env, &settings).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        let now = env.clock().wall_ms();
        for seconds in [0, 2, 4] {
            produce_at(&cluster, &[now + 1000 * seconds]).await;
        }
        let first = env.files().open("/data/t-0/00000000000000000000.log", OpenOptions::write());
        first.expect("a segment").write_all_at(b"x", 70).expect("written");
        env.sleep(Duration::from_secs(20)).await;
        let (_, page) = get(&env, "/metrics").await;
        let told = samples(&page);
        let manager = "kafka_log_logcleanermanager_uncleanable";
        assert_eq!(told[&*format!("{manager}_partitions_count{{logDirectory=\"/data\"}}")], 1.0);
        let size = told["kafka_log_log_size{topic=\"t\",partition=\"0\"}"];
        let closed = told[&*format!("{manager}_bytes{{logDirectory=\"/data\"}}")];
        assert_eq!(closed, size / 3.0 * 2.0, "two of three segments are closed");
        assert_eq!(told["ottla_log_scrubber_rotten_batches_total"], 1.0);
        assert!(told["ottla_log_scrubber_bytes_read_total"] > 0.0);
        node.stop().await;
    });
}

#[test]
fn what_is_told_one_by_one_is_bounded() {
    on_a_node(3, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let settings = [("metrics.entities.max", "0")];
        let node = start_with(&env, &settings).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        produce(&cluster, "a").await;
        let (_, page) = get(&env, "/metrics").await;
        let told = samples(&page);
        assert_eq!(told["kafka_server_brokertopicmetrics_messagesin_total"], 1.0);
        assert_eq!(told["ottla_metrics_left_out{kind=\"topic\"}"], 1.0);
        assert_eq!(told["ottla_metrics_left_out{kind=\"partition\"}"], 1.0);
        assert!(!page.contains("topic=\"t\""), "{page}");
        node.stop().await;
    });
}

#[test]
fn a_node_is_live_and_ready_until_it_stops() {
    let sim = Sim::new(4);
    let broker = sim.node("broker");
    sim.block_on(async {
        let env = broker.start();
        let node = start_with(&env, &[]).await;
        assert_eq!(get(&env, "/live").await, (200, "{\"status\":\"live\"}\n".to_owned()));
        assert_eq!(get(&env, "/ready").await, (200, "{\"status\":\"ready\"}\n".to_owned()));
        assert_eq!(get(&env, "/elsewhere").await.0, 404);
        node.stop().await;
        env.sleep(Duration::from_millis(1)).await;
        let address: SocketAddr = ADDRESS.parse().expect("an address");
        assert!(env.network().connect(address).await.is_err());
    });
}

/// Produces a batch of records with these timestamps.
async fn produce_at(cluster: &Cluster, timestamps: &[i64]) {
    let mut batch = BatchBuilder::new(0);
    for timestamp in timestamps {
        batch.push_key_value(*timestamp, Some(b"key"), Some(b"value"));
    }
    assert_eq!(produce_one(cluster, &produce_request(TOPIC, 0, batch)).await.error_code, 0);
}

/// Commits an offset of partition 0 for a group without members.
async fn commit(env: &Env, cluster: &Cluster, group: &'static str, offset: i64) {
    let connection = cluster.any().await.expect("a connection");
    let partition = OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: TOPIC,
        partitions: vec![partition],
        ..OffsetCommitRequestTopic::default()
    };
    let request = OffsetCommitRequest {
        group_id: Str::from_static(group),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    // The coordinator's topic comes with the first who looks for it, and is loaded then.
    let find = FindCoordinatorRequest { key: Str::from_static(group), ..Default::default() };
    for _ in 0..1_000 {
        connection.call_version(&find, 3, LIMIT).await.expect("an answer");
        let response = connection.call_version(&request, 9, LIMIT).await.expect("an answer");
        if response.topics[0].partitions[0].error_code == 0 {
            return;
        }
        env.sleep(Duration::from_millis(10)).await;
    }
    panic!("the offset is not committed");
}

#[test]
fn groups_are_behind_in_records_and_in_time() {
    on_a_node(5, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let node = start_with(&env, &ALONE).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        let now = env.clock().wall_ms();
        produce_at(&cluster, &[now - 9_000]).await;
        produce_at(&cluster, &[now - 6_000, now - 5_000, now - 4_000]).await;
        produce_at(&cluster, &[now - 1_000]).await;
        let told = async |offset| {
            commit(&user, &cluster, "a \"group\"", offset).await;
            // The scrape takes less than a second, so the whole seconds of an age are exact.
            let waited = (env.clock().wall_ms() - now) as f64;
            let (_, page) = get(&env, "/metrics").await;
            let told = samples(&page);
            let labels = "{consumergroup=\"a \\\"group\\\"\",topic=\"t\"";
            let of = |name: &str, more: &str| {
                told.get(&*format!("kafka_consumergroup_{name}{labels}{more}}}")).copied()
            };
            let partition = ",partition=\"0\"";
            assert_eq!(of("current_offset", partition), Some(offset as f64), "{page}");
            assert_eq!(of("lag", partition), of("lag_sum", ""));
            assert_eq!(of("lag_ms", partition), of("lag_ms_max", ""));
            let seconds = format!("kafka_consumer_lag_seconds{labels}{partition}}}");
            let seconds = told.get(&*seconds).map(|seconds| (seconds * 1000.0).round());
            assert_eq!(of("lag_ms", partition), seconds);
            let groups = "kafka_coordinator_group_groupmetadatamanager_numgroups";
            assert_eq!(told.get(groups), Some(&1.0));
            let age = |ms: f64| if ms > 0.0 { ((ms - waited) / 1e3).floor() * 1e3 } else { ms };
            (of("lag", partition), of("lag_ms", partition).map(age))
        };
        for (offset, records, time_ms) in
            [(0, 5.0, 9e3), (1, 4.0, 6e3), (2, 3.0, 5e3), (4, 1.0, 1e3), (5, 0.0, 0.0)]
        {
            assert_eq!(told(offset).await, (Some(records), Some(time_ms)), "at {offset}");
        }
        produce_at(&cluster, &[now]).await;
        assert_eq!(told(4).await, (Some(2.0), Some(1_000.0)));
        let bytes_out = "kafka_server_brokertopicmetrics_bytesout_total{topic=\"t\"}";
        assert_eq!(metric_sum(&env, bytes_out).await, 0, "no record is downloaded");
        node.stop().await;
    });
}

/// A partition without records takes six bytes of a request, and hundreds until that is answered.
#[test]
fn answers_about_many_partitions_are_charged_while_they_wait() {
    on_a_node(7, async |broker, user| {
        let (env, user) = (broker.start(), user.start());
        let node = start_with(&env, &[("log.flush.before.ack", "true")]).await;
        let cluster = client(&user);
        create_topic(&cluster, "1").await;
        let mut batch = BatchBuilder::new(0);
        batch.push_key_value(-1, Some(b"key"), Some(b"value"));
        let records = Some(Records::Bytes(batch.build()));
        let whole = PartitionProduceData { records, ..PartitionProduceData::default() };
        let empty = |index| PartitionProduceData { index, ..PartitionProduceData::default() };
        let partition_data = std::iter::once(whole).chain((1..1_000).map(empty)).collect();
        let topic = TopicProduceData { name: TOPIC, partition_data, ..TopicProduceData::default() };
        let topic_data = vec![topic];
        let request =
            ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() };
        let connection = cluster.any().await.expect("a connection");
        // Until the record is on the disk, the request waits. So does a page that tells of disks.
        broker.set_blocking_delay(Duration::from_secs(1)..=Duration::from_secs(3));
        let memory = async || {
            let (_, page) = get(&env, "/metrics").await;
            samples(&page)["kafka_network_socketserver_memorypoolused"]
        };
        let producing = async {
            for _ in 0..10 {
                let answer = connection.call_version(&request, PRODUCE, LIMIT).await;
                let answer = answer.expect("an answer");
                assert_eq!(answer.responses[0].partition_responses.len(), 1_000);
            }
        };
        let looking = async { [memory().await, memory().await, memory().await] };
        let ((), while_waiting) = tokio::join!(producing, looking);
        assert!(while_waiting.iter().any(|bytes| *bytes > 200_000.0), "{while_waiting:?}");
        assert_eq!(memory().await, 0.0);
        node.stop().await;
    });
}
