//! A search has the permissions, the names and the quota of a fetch.

use client_core::Admin;
use records::BatchBuilder;
use wire::acl::{DESCRIBE, READ};
use wire::extension::tag::SEARCH;
use wire::extension::{Extension as _, SEARCH_VALUES_MAX};
use wire::extensions::search_request::{SearchTerm, SearchValue};
use wire::extensions::{SearchRequest, SearchResponse};
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ErrorCode, TaggedFields};

use super::users::allow;
use super::{AUTHORIZER, TOPIC, create, topic, with_tenants};
use crate::support::{self, FETCH, LIMIT, decode, fetch_request, produce_one, produce_request};

async fn produce(by: &Admin, key: &str, value: &str) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, Some(key.as_bytes()), Some(value.as_bytes()));
    let request = produce_request(support::TOPIC, 0, batch);
    assert_eq!(produce_one(by.cluster(), &request).await.error_code, 0);
}

fn for_key(key: &'static str, repeats: usize) -> FetchRequest {
    let values = vec![SearchValue { bytes: key.into(), ..Default::default() }; repeats];
    let terms = vec![SearchTerm { values, ..Default::default() }];
    let tags = SearchRequest { terms, ..Default::default() }.to_tags().expect("a field");
    FetchRequest { max_bytes: 1 << 20, unknown_tagged_fields: tags, ..fetch_request(0) }
}

async fn send(by: &Admin, request: &FetchRequest) -> FetchResponse {
    let connection = by.cluster().any().await.expect("a connection");
    connection.call_version(request, FETCH, LIMIT).await.expect("a response")
}

/// The error code, the values, and how far the broker has searched.
fn result(response: &FetchResponse) -> (i16, Vec<String>, Option<i64>) {
    let data = &response.responses[0].partitions[0];
    let searched = SearchResponse::from_tags(&data.unknown_tagged_fields);
    let next_offset = searched.map(|it| it.expect("a valid field").next_offset);
    (data.error_code, decode(&client_core::raw_fetch::batches(data)), next_offset)
}

#[test]
fn a_search_shows_nothing_without_read_and_only_the_tenants_own_topic() {
    with_tenants(AUTHORIZER, async |world| {
        let [acme, ann, globex] =
            ["acme/admin", "acme/ann", "globex/admin"].map(|it| world.user(it));
        for (by, value) in [(&acme, "of acme"), (&globex, "of globex")] {
            create(by, topic("t", 1)).await.expect("a topic");
            produce(by, "k", value).await;
            produce(by, "other", value).await;
            assert_eq!(result(&send(by, &for_key("k", 1)).await), (0, vec![value.into()], Some(2)));
        }
        allow(&acme, "User:ann", DESCRIBE, (TOPIC, "t")).await.expect("an ACL");
        let denied = (ErrorCode::TopicAuthorizationFailed.code(), Vec::new(), None);
        for key in ["k", "absent"] {
            assert_eq!(result(&send(&ann, &for_key(key, 1)).await), denied);
        }
        allow(&acme, "User:ann", READ, (TOPIC, "t")).await.expect("an ACL");
        assert_eq!(result(&send(&ann, &for_key("k", 1)).await).1, ["of acme"]);
    });
}

#[test]
fn what_a_search_reads_counts_towards_the_fetch_quota() {
    with_tenants(&[], async |world| {
        world.set("acme", &[("consumer_byte_rate", "1000")]).await;
        let admin = world.user("acme/admin");
        create(&admin, topic("t", 1)).await.expect("a topic");
        for _ in 0..30 {
            produce(&admin, "other", &"x".repeat(1_000)).await;
        }
        let request = for_key("k", 1);
        let first = send(&admin, &request).await;
        let (_, values, next_offset) = result(&first);
        assert!(values.is_empty() && (Some(1)..Some(30)).contains(&next_offset), "{next_offset:?}");
        let mut rest = request;
        rest.topics[0].partitions[0].fetch_offset = next_offset.unwrap_or(0);
        let second = send(&admin, &rest).await;
        assert!(second.throttle_time_ms > 0 && result(&second).2 > next_offset);
    });
}

#[test]
fn an_invalid_search_is_rejected() {
    with_tenants(&[], async |world| {
        let admin = world.user("acme/admin");
        create(&admin, topic("t", 1)).await.expect("a topic");
        let mut garbage = TaggedFields::new();
        garbage.push(SEARCH, vec![0xff].into());
        let without_terms = SearchRequest::default().to_tags().expect("a field");
        for request in [
            FetchRequest { unknown_tagged_fields: garbage, ..fetch_request(0) },
            FetchRequest { unknown_tagged_fields: without_terms, ..fetch_request(0) },
            FetchRequest { session_epoch: 0, ..for_key("k", 1) },
            for_key("k", SEARCH_VALUES_MAX + 1),
        ] {
            assert_eq!(send(&admin, &request).await.error_code, ErrorCode::InvalidRequest.code());
        }
    });
}
