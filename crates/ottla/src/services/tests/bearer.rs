//! Bearer tokens at the HTTP services of a node, and their requests in the audit topic.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client_core::StateTopic;
use rcgen::{PKCS_ED25519, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};

use super::*;

const WITH_TOKENS: [(&str, &str); 8] = [
    ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
    ("sasl.oauthbearer.jwks.endpoint.url", "file:/keys"),
    ("sasl.oauthbearer.allow.unverified.issuer", "true"),
    ("sasl.oauthbearer.allow.unverified.audience", "true"),
    ("confluent.oauth.groups.claim.name", "groups"),
    ("authentication.listener.name", "clients"),
    ("audit.log.topic", "audit"),
    ("super.users", "User:node;Group:admins"),
];

/// Starts a node that trusts the key.
async fn start_with_key(env: Env, method: &str) -> (World, KeyPair) {
    let key = KeyPair::generate_for(&PKCS_ED25519).expect("a key");
    let x = URL_SAFE_NO_PAD.encode(key.der_bytes());
    let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]}).to_string();
    env.files().write_atomically("/keys", keys.as_bytes()).expect("a file");
    let settings = [&OF_USERS[..], &WITH_TOKENS, &[("authentication.method", method)]].concat();
    (start(env, &settings, None).await, key)
}

/// A token of ann for one minute.
fn token(env: &Env, key: &KeyPair, group: &str) -> String {
    let now = env.clock().wall_ms() / 1_000;
    let claims = json!({"sub": "ann", "groups": [group], "iat": now, "exp": now + 60});
    let encode = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let signed = format!("{}.{}", encode(json!({"alg": "EdDSA"})), encode(claims));
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes()).expect("a signature"))
    )
}

async fn ask(
    world: &World,
    token: &str,
    service: &str,
    request: (Method, &str),
    body: &str,
) -> u16 {
    let header = |text: &str| text.parse().expect("a header");
    let content_type =
        if service == "rest" { "application/vnd.kafka.v2+json" } else { "application/json" };
    let headers = HeaderMap::from_iter([
        (header::AUTHORIZATION, header(&format!("Bearer {token}"))),
        (header::CONTENT_TYPE, header(content_type)),
    ]);
    let (method, target, body) = (request.0, request.1.to_owned(), body.to_owned().into());
    let request = ClientRequest { method, target, headers, body };
    let server = ("localhost", world.port(service));
    let response = ask_over(&world.env, None, server, request, LIMIT).await.expect("an answer");
    assert_eq!(response.header("x-ottla-user"), None);
    response.status
}

#[test]
fn every_service_takes_a_valid_token_and_no_other() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let (world, key) = start_with_key(broker.start(), "BEARER").await;
        let env = &world.env;
        let expired = token(env, &key, "admins");
        assert_eq!(ask(&world, &expired, "rest", (Method::GET, "/topics"), "").await, 200);
        env.sleep(Duration::from_secs(61)).await;
        let valid = token(env, &key, "admins");
        let forged = token(env, &KeyPair::generate_for(&PKCS_ED25519).expect("a key"), "admins");
        let claims = valid.split('.').nth(1).expect("claims");
        let unsigned = format!("{}.{claims}.", URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#));
        for (service, path) in [
            ("schemas", "/subjects"),
            ("rest", "/topics"),
            ("connect", "/connectors"),
            ("sql", "/info"),
            ("console", "/api/registry/subjects"),
        ] {
            for (token, status) in
                [(&valid, 200), (&expired, 401), (&forged, 401), (&unsigned, 401)]
            {
                assert_eq!(
                    ask(&world, token, service, (Method::GET, path), "").await,
                    status,
                    "{service}"
                );
            }
        }
        let schema = r#"{"schema": "\"string\""}"#;
        let register = (Method::POST, "/subjects/t-value/versions");
        assert_eq!(ask(&world, &valid, "schemas", register.clone(), schema).await, 200);
        assert_eq!(
            ask(&world, &token(env, &key, "guests"), "schemas", register, schema).await,
            403
        );

        env.sleep(Duration::from_secs(5)).await;
        let topic = StateTopic::new(&permissions::super_user(env), Str::from_static("audit"));
        let end = topic.end_offsets(vec![0], false).await.expect("offsets")[&0];
        let (mut replay, mut seen) = (topic.replay(), Vec::new());
        while let Some(records) = replay.next(end).await.expect("records") {
            for value in records.into_iter().filter_map(|record| record.value) {
                let event: Value = serde_json::from_slice(&value).expect("JSON");
                if event["type"] == "http" {
                    seen.push(format!(
                        "{} {} {}",
                        event["service"], event["principal"], event["status"]
                    ));
                }
            }
        }
        assert_eq!(seen.iter().filter(|event| event.ends_with("null 401")).count(), 15, "{seen:?}");
        assert_eq!(seen[15..], [r#""schemas" "User:ann" 200"#, r#""schemas" "User:ann" 403"#]);
    });
}

#[test]
fn a_consumer_outlasts_the_token_that_created_it_but_is_not_shared_with_other_groups() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let (world, key) = start_with_key(broker.start(), "BEARER").await;
        let new_token = |group| token(&world.env, &key, group);
        let create = (Method::POST, "/consumers/g");
        assert_eq!(
            ask(&world, &new_token("admins"), "rest", create, r#"{"name": "c"}"#).await,
            200
        );
        world.env.sleep(Duration::from_secs(100)).await;
        let subscription = (Method::GET, "/consumers/g/instances/c/subscription");
        assert_eq!(ask(&world, &new_token("guests"), "rest", subscription.clone(), "").await, 404);
        assert_eq!(ask(&world, &new_token("admins"), "rest", subscription, "").await, 200);
        assert_eq!(
            ask(&world, &new_token("admins"), "rest", (Method::GET, "/topics"), "").await,
            200
        );
    });
}

#[test]
fn tokens_are_only_taken_where_that_is_configured() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let (world, key) = start_with_key(broker.start(), "BASIC").await;
        let token = token(&world.env, &key, "admins");
        assert_eq!(ask(&world, &token, "rest", (Method::GET, "/topics"), "").await, 401);
    });
}
