//! Logins with tokens: of an identity provider (OAUTHBEARER), and delegation tokens.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use client_core::{Admin, ClientConfig, Cluster, Error, Security};
use env::{Env, ListenOptions, Sim};
use serde_json::json;
use web::{Answering, Handler, Method, Request, Response, ready};
use wire::{ErrorCode, Str};

use crate::support::*;

const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Gives a token to whoever knows the secret of its client, and its key to everybody.
struct Provider {
    env: Env,
    /// The number of the key in use. Each has its own.
    key: AtomicU32,
}

impl Provider {
    fn key(&self) -> (String, Ed25519KeyPair) {
        let number = self.key.load(Ordering::Relaxed);
        let seed = [u8::try_from(number).expect("few keys"); 32];
        (number.to_string(), Ed25519KeyPair::from_seed_unchecked(&seed).expect("a key"))
    }

    fn token(&self, name: &str) -> String {
        let (id, key) = self.key();
        let now = self.env.clock().wall_ms() / 1_000;
        let claims = json!({
            "sub": name, "iss": "provider", "aud": "kafka", "iat": now, "exp": now + 600,
        });
        let header = json!({"alg": "EdDSA", "kid": id});
        let encode = |value: serde_json::Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", encode(header), encode(claims));
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())))
    }
}

impl Handler for Provider {
    fn answer(&self, request: Request) -> Answering {
        let (id, key) = self.key();
        let json = |status, value: serde_json::Value| {
            ready(Response::new(status, "application/json", value.to_string()))
        };
        if (&request.method, request.path.as_str()) == (&Method::GET, "/keys") {
            let x = URL_SAFE_NO_PAD.encode(key.public_key());
            return json(
                200,
                json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": id, "x": x}]}),
            );
        }
        let expected = format!("Basic {}", STANDARD.encode("ada:of ada"));
        if request.header("authorization") == Some(&expected) {
            json(200, json!({"access_token": self.token("ada"), "expires_in": 600}))
        } else {
            json(401, json!({"error": "invalid_client", "error_description": "who?"}))
        }
    }
}

fn login(env: &Env, settings: &[(&str, &str)]) -> Cluster {
    let mut config = ClientConfig::new("broker:9092", "test").expect("an address");
    let get = |name: &str| settings.iter().find(|(known, _)| *known == name).map(|(_, it)| *it);
    config.security = Security::of_client(get).expect("a login");
    Cluster::new(env, config)
}

/// Clients log in by a listener of their own.
const LISTENERS: [(&str, &str); 5] = [
    ("listeners", "CLIENTS://:9092,BROKERS://:9094,CONTROLLER://:9093"),
    (
        "advertised.listeners",
        "CLIENTS://broker:9092,BROKERS://broker:9094,CONTROLLER://broker:9093",
    ),
    (
        "listener.security.protocol.map",
        "CLIENTS:SASL_PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
    ("inter.broker.listener.name", "BROKERS"),
    ("delegation.token.secret.key", "of all nodes"),
];

async fn refusal(cluster: &Cluster) -> String {
    match cluster.any().await {
        Err(error @ Error::Refused { .. }) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_identity_provider_says_who_a_client_is() {
    let sim = Sim::new(1);
    let (broker, user, provider) = (sim.node("broker"), sim.node("user"), sim.node("provider"));
    sim.block_on(async {
        let of_provider = provider.start();
        let identity = Arc::new(Provider { env: of_provider.clone(), key: AtomicU32::new(1) });
        let address = (provider.address(), 80).into();
        let port = of_provider.network().bind(address, &ListenOptions::default()).expect("a port");
        let (own, handler) = (of_provider.clone(), Arc::clone(&identity));
        let serving = of_provider.spawn("provider", async move {
            let listener = port.listen().expect("a listener");
            web::serve(own, listener, web::Options::default(), handler).await;
        });
        let settings = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.oauthbearer.jwks.endpoint.url", "http://provider/keys"),
            ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000"),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "100"),
            ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "1000"),
            ("sasl.oauthbearer.expected.audience", "others,kafka"),
            ("sasl.oauthbearer.expected.issuer", "provider"),
            ("sasl.oauthbearer.clock.skew.seconds", "5"),
            ("sasl.oauthbearer.scope.claim.name", "scope"),
            ("sasl.oauthbearer.sub.claim.name", "email"),
            ("sasl.oauthbearer.fallback.claim.name", "sub"),
            ("sasl.oauthbearer.fallback.prefix", "app-"),
        ];
        let _node = start_with(&broker.start(), &[&LISTENERS, &settings[..]].concat()).await;
        let user = user.start();
        user.sleep(Duration::from_secs(1)).await;
        let line = format!("{BEARER} clientId=ada clientSecret=\"of ada\" scope=kafka;");
        let client = |line: &str| {
            login(
                &user,
                &[
                    ("security.protocol", "SASL_PLAINTEXT"),
                    ("sasl.mechanism", "OAUTHBEARER"),
                    ("sasl.jaas.config", line),
                    ("sasl.oauthbearer.token.endpoint.url", "http://provider/token"),
                ],
            )
        };
        let ada = client(&line);
        create_topic(&ada, "1").await;
        assert_eq!(produce(&ada, "a").await, 0);
        assert_eq!(Admin::new(&ada).whoami().await.unwrap().unwrap().name, "app-ada");
        let wrong = refusal(&client(&line.replace("of ada", "of bob"))).await;
        assert!(wrong.ends_with("status 401 invalid_client - who?"), "{wrong}");
        // A new key of the provider is found by the first token that names it.
        identity.key.store(2, Ordering::Relaxed);
        user.sleep(Duration::from_secs(20)).await;
        client(&line).any().await.expect("the new key is known");
        // The id and the secret may be settings of their own.
        let of_settings = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.jaas.config", "M required;"),
            ("sasl.oauthbearer.token.endpoint.url", "http://provider/token"),
            ("sasl.oauthbearer.client.credentials.client.id", "ada"),
            ("sasl.oauthbearer.client.credentials.client.secret", "of ada"),
            ("sasl.oauthbearer.scope", "kafka"),
            ("sasl.login.connect.timeout.ms", "1000"),
            ("sasl.login.read.timeout.ms", "1000"),
            ("sasl.login.retry.backoff.ms", "100"),
            ("sasl.login.retry.backoff.max.ms", "2000"),
        ];
        login(&user, &of_settings).any().await.expect("the provider knows the client");
        let nowhere = of_settings.map(|(name, value)| match name {
            "sasl.oauthbearer.token.endpoint.url" => (name, "http://provider:81/token"),
            _ => (name, value),
        });
        let began = user.now();
        login(&user, &nowhere).any().await.expect_err("nobody is there");
        assert!(user.now().saturating_duration_since(began) < Duration::from_secs(3));
        // A token can lie in a file as well.
        let files = user.files();
        files.write_atomically("/token", identity.token("bob").as_bytes()).expect("a file");
        let of_file = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "OAUTHBEARER"),
            ("sasl.jaas.config", "M required;"),
            ("sasl.oauthbearer.token.endpoint.url", "file:///token"),
        ];
        login(&user, &of_file).any().await.expect("the token is valid");
        // Only the provider can say that a key is wrong.
        identity.key.store(3, Ordering::Relaxed);
        files.write_atomically("/token", identity.token("bob").as_bytes()).expect("a file");
        identity.key.store(2, Ordering::Relaxed);
        assert_eq!(refusal(&login(&user, &of_file)).await, "{\"status\":\"invalid_token\"}");
        serving.abort();
        let error = login(&user, &of_file).any().await.expect_err("the provider is down");
        assert!(!matches!(error, Error::Refused { .. }), "{error}");
    });
}

#[test]
fn tokens_without_a_signature_do_for_development_only() {
    on_a_node(1, async |broker, user| {
        // No other source could have the name of this super user.
        let settings = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.oauthbearer.allow.unsigned", "true"),
            ("super.users", "User:ada"),
        ];
        let _node = start_with(&broker.start(), &[&LISTENERS, &settings[..]].concat()).await;
        let line = format!("{BEARER} unsecuredLoginStringClaim_sub=\"ada\";");
        let ada = login(
            &user.start(),
            &[
                ("security.protocol", "SASL_PLAINTEXT"),
                ("sasl.mechanism", "OAUTHBEARER"),
                ("sasl.jaas.config", &line),
            ],
        );
        create_topic(&ada, "1").await;
        let signed = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            (
                "listener.name.clients.oauthbearer.sasl.server.callback.handler.class",
                "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
            ),
        ];
        let config = configuration(&[&LISTENERS, &signed[..]].concat());
        let refused = requests::check_logins(&config).expect_err("no keys").to_string();
        assert!(refused.contains("sasl.oauthbearer.jwks.endpoint.url"), "{refused}");
    });
}

#[test]
fn tokens_need_keys_an_issuer_and_an_audience_unless_each_is_waived() {
    let keys = ("sasl.oauthbearer.jwks.endpoint.url", "http://provider/keys");
    let issuer = ("sasl.oauthbearer.expected.issuer", "provider");
    let audience = ("sasl.oauthbearer.expected.audience", "kafka");
    let any_issuer = ("sasl.oauthbearer.allow.unverified.issuer", "true");
    let any_audience = ("sasl.oauthbearer.allow.unverified.audience", "true");
    for (given, missing) in [
        (&[][..], Some(keys.0)),
        (&[keys, audience], Some(issuer.0)),
        (&[keys, any_issuer], Some(audience.0)),
        (&[keys, issuer, audience], None),
        (&[keys, any_issuer, any_audience], None),
    ] {
        let mechanism = [("sasl.enabled.mechanisms", "OAUTHBEARER")];
        let config = configuration(&[&LISTENERS, &mechanism[..], given].concat());
        match (requests::check_logins(&config), missing) {
            (Err(error), Some(name)) => assert!(error.to_string().contains(name), "{error}"),
            (Ok(()), None) => {}
            other => panic!("{given:?}: {other:?}"),
        }
    }
}

#[test]
fn nodes_that_log_in_with_tokens_open_no_local_super_user_to_tokens() {
    on_a_node(1, async |broker, user| {
        let of_node = format!("{BEARER} unsecuredLoginStringClaim_sub=node;");
        let users = format!("{PLAIN} user_admin=admin user_node=node;");
        let settings = [
            ("inter.broker.listener.name", "CLIENTS"),
            ("sasl.mechanism.inter.broker.protocol", "OAUTHBEARER"),
            ("sasl.enabled.mechanisms", "OAUTHBEARER,PLAIN"),
            ("sasl.oauthbearer.allow.unsigned", "true"),
            ("listener.name.clients.oauthbearer.sasl.jaas.config", &of_node),
            ("listener.name.clients.plain.sasl.jaas.config", &users),
            ("super.users", "User:admin;User:node;User:peer"),
        ];
        let _node = start_with(&broker.start(), &[&LISTENERS, &settings[..]].concat()).await;
        let env = user.start();
        for (name, is_accepted) in [("node", true), ("peer", true), ("admin", false)] {
            let line = format!("{BEARER} unsecuredLoginStringClaim_sub={name};");
            let properties = [
                ("security.protocol", "SASL_PLAINTEXT"),
                ("sasl.mechanism", "OAUTHBEARER"),
                ("sasl.jaas.config", &line),
            ];
            assert_eq!(login(&env, &properties).any().await.is_ok(), is_accepted, "{name}");
        }
    });
}

fn plain(env: &Env, user: &str) -> Cluster {
    let line = format!("{PLAIN} username={user} password={user};");
    login(
        env,
        &[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", &line),
        ],
    )
}

fn with_token(env: &Env, id: &str, secret: &[u8]) -> Cluster {
    let password = STANDARD.encode(secret);
    let line = format!("{SCRAM} username=\"{id}\" password=\"{password}\" tokenauth=true;");
    login(
        env,
        &[
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "SCRAM-SHA-256"),
            ("sasl.jaas.config", &line),
        ],
    )
}

fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> ErrorCode {
    match result {
        Err(Error::Refused { code, .. }) => code,
        other => panic!("{other:?}"),
    }
}

#[test]
fn kafka_semantics_195_a_delegation_token_stands_for_its_owner_until_it_expires() {
    on_a_node(1, async |broker, user| {
        let users = format!("{PLAIN} user_ada=ada user_bob=bob user_eve=eve;");
        let settings = [
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ("listener.name.clients.plain.sasl.jaas.config", &*users),
            ("delegation.token.max.lifetime.ms", "100000"),
            ("delegation.token.expiry.time.ms", "50000"),
            ("delegation.token.expiry.check.interval.ms", "10000"),
        ];
        let _node = start_with(&broker.start(), &[&LISTENERS, &settings[..]].concat()).await;
        let user = user.start();
        let [ada, bob, eve] = ["ada", "bob", "eve"].map(|name| Admin::new(&plain(&user, name)));
        let of_user = |name: &'static str| (Str::from_static("User"), Str::from_static(name));
        let token = ada.create_delegation_token(None, vec![of_user("bob")], -1).await;
        let token = token.expect("a token");
        assert_eq!((&token.owner, &token.requester), (&of_user("ada"), &of_user("ada")));
        assert_eq!(token.expiry_ms - token.issued_ms, 50_000);
        assert_eq!(token.max_ms - token.issued_ms, 100_000);
        user.sleep(Duration::from_secs(1)).await;
        let shown = |admin: Admin| async move {
            admin.describe_delegation_tokens(&[]).await.expect("tokens").len()
        };
        assert_eq!(shown(bob.clone()).await, 1);

        let by_token = with_token(&user, &token.id, &token.hmac);
        create_topic(&by_token, "1").await;
        let wrong = with_token(&user, &token.id, b"wrong");
        assert!(refusal(&wrong).await.contains("invalid credentials"));
        // Who has come by a token gets no other one.
        let not_allowed = ErrorCode::DelegationTokenRequestNotAllowed;
        let of_token = Admin::new(&by_token);
        assert_eq!(code(of_token.create_delegation_token(None, Vec::new(), -1).await), not_allowed);
        assert_eq!(code(of_token.describe_delegation_tokens(&[]).await), not_allowed);

        let mismatch = ErrorCode::DelegationTokenOwnerMismatch;
        assert_eq!(code(eve.renew_delegation_token(token.hmac.clone(), -1).await), mismatch);
        user.sleep(Duration::from_secs(20)).await;
        let renewed = bob.renew_delegation_token(token.hmac.clone(), -1).await.expect("renewed");
        assert!(renewed > token.expiry_ms && renewed < token.max_ms);
        user.sleep(Duration::from_secs(60)).await;
        // It has expired and is gone.
        let not_found = ErrorCode::DelegationTokenNotFound;
        assert_eq!(code(bob.renew_delegation_token(token.hmac.clone(), -1).await), not_found);
        refusal(&with_token(&user, &token.id, &token.hmac)).await;

        let other = ada.create_delegation_token(None, Vec::new(), 1_000).await.expect("a token");
        assert_eq!(other.max_ms - other.issued_ms, 1_000);
        ada.expire_delegation_token(other.hmac.clone(), -1).await.expect("removed");
        user.sleep(Duration::from_secs(1)).await;
        assert_eq!(shown(ada).await, 0);
    });
}

#[test]
fn a_session_lasts_as_long_as_its_token_had_left_however_the_clock_jumps() {
    const DAY_MS: i64 = 86_400_000;
    for jump_ms in [-DAY_MS, DAY_MS] {
        let sim = Sim::new(1);
        let (broker, user) = (sim.node("broker"), sim.node("user"));
        sim.block_on(async {
            let users = format!("{PLAIN} user_ada=ada;");
            let settings = [
                ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
                ("listener.name.clients.plain.sasl.jaas.config", &*users),
                ("delegation.token.expiry.time.ms", "50000"),
            ];
            let _node = start_with(&broker.start(), &[&LISTENERS, &settings[..]].concat()).await;
            let user = user.start();
            let ada = Admin::new(&plain(&user, "ada"));
            let token = ada.create_delegation_token(None, Vec::new(), -1).await.expect("a token");
            user.sleep(Duration::from_secs(1)).await;
            let by_token = || with_token(&user, &token.id, &token.hmac);
            let session = by_token().any().await.expect("a login");
            broker.set_clock_skew_ms(jump_ms);
            let request = wire::messages::MetadataRequest::default();
            user.sleep(Duration::from_secs(40)).await;
            session.call(&request).await.expect("the session goes on");
            // New logins follow the clock, which is all that says when a token expires.
            assert_eq!(by_token().any().await.is_ok(), jump_ms < 0);
            user.sleep(Duration::from_secs(10)).await;
            session.call(&request).await.expect_err("the session is over");
        });
    }
}
