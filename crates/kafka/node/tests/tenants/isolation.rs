//! A tenant sees a cluster of its own, through every API and version.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use client_core::Admin;
use wire::messages::{ConsumerGroupHeartbeatRequest, InitProducerIdRequest};
use wire::{ApiKey, ErrorCode, Reader, Request, Str, Writer};

use super::conversation::{Names, destructive, lasting, of_operators};
use super::{
    AUTHORIZER, BROKER, World, assert_refused, create, set, settings, topic, topics, with_tenants,
};
use crate::support::LIMIT;

/// Creates the topic and the transactional id that requests need first.
async fn prepare(world: &World, by: &Admin, prefix: &'static str) -> Names {
    let (cluster, x) = (by.cluster(), Str::from(format!("{prefix}x")));
    let topic_id = create(by, topic(&format!("{prefix}t"), 1)).await.expect("a topic");
    cluster.coordinator(&x).await.expect("a coordinator");
    cluster.transaction_coordinator(&x).await.expect("a coordinator");
    world.env.sleep(Duration::from_secs(2)).await;
    let request = InitProducerIdRequest {
        transactional_id: Some(x),
        transaction_timeout_ms: 600_000,
        ..InitProducerIdRequest::default()
    };
    let response = cluster.call(&request).await.expect("a response");
    assert_eq!(response.error_code, 0);
    Names { prefix, topic_id, producer_id: response.producer_id }
}

/// Sends each request in every version that can carry it; returns the responses as text.
async fn send(world: &World, by: &Admin, requests: Vec<Request>) -> Vec<(ApiKey, String)> {
    let mut responses = Vec::new();
    for request in requests {
        let (api, before) = (request.api_key(), responses.len());
        for version in api.spec().min_version..=api.spec().stable_max_version() {
            if request.encode(&mut Writer::new(), version).is_ok() {
                let connection = by.cluster().any().await.expect("a connection");
                let response = connection.exchange(&request, version, LIMIT).await;
                let response = response.unwrap_or_else(|error| panic!("{api} v{version}: {error}"));
                responses.push((api, format!("v{version} {response:?}")));
            }
        }
        assert!(responses.len() > before, "no version carries {request:?}");
        world.env.sleep(Duration::from_millis(100)).await;
    }
    responses
}

/// The error codes of a response, and its strings without the random ones and the internal topics.
fn facts(response: &str) -> Vec<&str> {
    let mut facts = Vec::new();
    let mut pieces = response.split('"');
    while let Some(between) = pieces.next() {
        let codes = between.split("error_code: ").skip(1).filter_map(|it| it.split(',').next());
        facts.extend(codes);
        let is_random = ["cluster_id", "member_id", "leader"]
            .iter()
            .any(|field| between.trim_end_matches("Some(").trim_end_matches(": ").ends_with(field));
        facts.extend(pieces.next().filter(|_| !is_random && !between.ends_with('b')));
    }
    facts
}

/// The responses to the whole conversation of `user`, after two others have had theirs.
fn converse(user: &str, others: &[(&str, &'static str)]) -> Vec<(ApiKey, String)> {
    let responses = RefCell::default();
    with_tenants(AUTHORIZER, async |world| {
        for (other, prefix) in others {
            let other = world.user(other);
            send(&world, &other, lasting(&prepare(&world, &other, prefix).await)).await;
        }
        let user = world.user(user);
        let names = prepare(&world, &user, "").await;
        responses
            .replace(send(&world, &user, [lasting(&names), destructive(&names)].concat()).await);
    });
    responses.into_inner()
}

#[test]
fn a_tenant_gets_the_responses_of_a_cluster_of_its_own() {
    // A user of a cluster without other users is the model, except that it sees internal topics.
    let alone = converse("node", &[]);
    let among = converse("acme/admin", &[("globex/admin", ""), ("node", "secret.")]);
    assert_eq!(alone.len(), among.len());
    let mut differences = Vec::new();
    for ((api, expected), (_, response)) in alone.iter().zip(&among) {
        for word in ["acme", "globex", "secret", "\"__"] {
            assert!(!response.contains(word), "{api} {response}");
        }
        if !expected.contains("\"__") && facts(response) != facts(expected) {
            differences.push(format!("{api}\n  {expected}\n  {response}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn the_names_and_ids_of_others_reach_nothing() {
    for settings in [AUTHORIZER, &[]] {
        with_tenants(settings, async |world| {
            let (globex, acme) = (world.user("globex/admin"), world.user("acme/admin"));
            let theirs = prepare(&world, &globex, "").await;
            send(&world, &globex, lasting(&theirs)).await;
            let reads = || {
                let is_read = |api: &str| ["Describe", "List"].iter().any(|it| api.starts_with(it));
                let mut all = lasting(&theirs);
                all.retain(|request| is_read(request.api_key().name()));
                all.retain(|request| !matches!(request, Request::DescribeLogDirs(_)));
                all
            };
            // The streams group changes its state when its initial rebalance delay ends.
            globex.cluster().env().sleep(std::time::Duration::from_secs(3)).await;
            let before = send(&world, &globex, reads()).await;
            let names = Names { prefix: "globex.", ..theirs };
            let requests = [lasting(&names), destructive(&names), of_operators(&names)].concat();
            for (api, response) in send(&world, &acme, requests).await {
                let has_records = response.contains("value") && api.name().ends_with("Fetch");
                assert!(!has_records && !response.contains("acme"), "{api} {response}");
            }
            assert_eq!(send(&world, &globex, reads()).await, before);
            assert_eq!(topics(&globex).await, ["changelog", "new", "t"]);
        });
    }
}

/// Some request of an API, in its highest version: the first of seeded bytes that decodes.
fn any_request(api: ApiKey) -> Request {
    let requests = (0_u64..).find_map(|seed| {
        let bits = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let bytes: Vec<u8> = (0..64).map(|at| u8::from(bits >> at & 1 == 1)).collect();
        Request::decode(api, &mut Reader::new(bytes.into()), api.spec().max_version).ok()
    });
    requests.expect("a request")
}

#[test]
fn every_other_api_is_closed() {
    with_tenants(&[], async |world| {
        let acme = world.user("acme/admin");
        let names = Names { prefix: "", topic_id: wire::Uuid::ZERO, producer_id: 0 };
        let open = [lasting(&names), destructive(&names), of_operators(&names)].concat();
        let open: BTreeSet<ApiKey> = open.iter().map(Request::api_key).collect();
        for api in ApiKey::ALL.iter().filter(|api| api.spec().broker && !open.contains(api)) {
            let (version, request) = (api.spec().max_version, any_request(*api));
            let connection = acme.cluster().any().await.expect("a connection");
            match connection.exchange(&request, version, LIMIT).await {
                Ok(response) => {
                    assert!(format!("{response:?}").contains("error_code: 31"), "{api}")
                }
                Err(error) => assert!(api.name().contains("ShareGroupState"), "{api}: {error}"),
            }
        }
        for (api, response) in send(&world, &acme, of_operators(&names)).await {
            assert!(facts(&response).contains(&"31"), "{api} {response}");
        }
    });
}

#[test]
fn a_pattern_matches_the_tenants_own_names() {
    with_tenants(&[], async |world| {
        let acme = world.user("acme/admin");
        let own = prepare(&world, &acme, "").await.topic_id;
        for name in ["t", "globex.t", "acme.other"] {
            create(&world.operator, topic(name, 1)).await.expect("a topic");
        }
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: "m".into(),
            rebalance_timeout_ms: 1_000,
            subscribed_topic_regex: Some("t|globex.*|acme.*".into()),
            topic_partitions: Some(Vec::new()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let mut assigned = Vec::new();
        for _ in 0..3 {
            let response = acme.cluster().call(&request).await.expect("a response");
            request.member_epoch = response.member_epoch;
            let topics = response.assignment.into_iter().flat_map(|it| it.topic_partitions);
            assigned.extend(topics.map(|topic| topic.topic_id));
            world.env.sleep(Duration::from_secs(2)).await;
        }
        assigned.dedup();
        assert_eq!(assigned, [own]);
    });
}

#[test]
fn a_tenant_sees_few_settings_of_the_brokers_and_changes_none() {
    with_tenants(&[], async |world| {
        world.set("acme", &[("max.topics", "7")]).await;
        let acme = world.user("acme/admin");
        let shown = settings(&acme, (BROKER, "1")).await;
        for expected in ["tenant.max.topics=7", "super.users=User:admin", "num.partitions=1"] {
            assert!(shown.iter().any(|it| it == expected), "{expected} {shown:?}");
        }
        let shown = [shown, settings(&acme, (BROKER, "")).await].concat().join("\n");
        assert!(["globex", "acme", "listener", "log.dirs"].iter().all(|it| !shown.contains(it)));
        let denied = ErrorCode::ClusterAuthorizationFailed;
        for (resource, key) in
            [((BROKER, ""), "tenant.acme.max.topics"), ((16, "a"), "interval.ms")]
        {
            assert_refused(set(&acme, resource, key, "1000").await, denied, "");
        }
        let cluster_id =
            async |by: &Admin| by.describe_cluster(false).await.expect("an id").cluster_id;
        let all = [&acme, &world.user("globex/admin"), &world.operator];
        let ids = [cluster_id(all[0]).await, cluster_id(all[1]).await, cluster_id(all[2]).await];
        assert_eq!(BTreeSet::from(ids).len(), 3);
    });
}

#[test]
fn next_records_are_told_only_to_who_may_describe_the_topic() {
    with_tenants(AUTHORIZER, async |world| {
        create(&world.user("acme/admin"), topic("t", 1)).await.expect("a topic");
        let denied = Err(ErrorCode::TopicAuthorizationFailed.code());
        let unknown = Err(ErrorCode::UnknownTopicOrPartition.code());
        for (user, name, expected) in [
            ("acme/admin", "t", Ok(1)),
            ("acme/ann", "t", denied),
            ("bob", "acme.t", denied),
            ("globex/admin", "t", unknown),
            ("globex/admin", "acme.t", unknown),
        ] {
            let response =
                crate::time_lag::ask(world.user(user).cluster(), name.into(), &[0]).await;
            assert_eq!(response.map(|it| it.records.len()), expected, "{user} {name}");
        }
    });
}
