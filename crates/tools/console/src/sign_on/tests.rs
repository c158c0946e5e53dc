//! Sign-ins against a provider that can be made to lie. `interop/security` has a real one.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use env::{ListenOptions, Sim};
use parking_lot::Mutex;
use serde_json::Value;

use super::*;

const ISSUER: &str = "http://localhost:80";
const ORIGIN: &str = "https://console.example";

/// Takes the code for the nonce, and adds `lies` to the ID token. `null` there refuses refreshes.
struct Liar {
    env: Env,
    lies: Mutex<Value>,
}

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap()
}

fn sign(claims: &Value) -> String {
    let algorithm = claims["alg"].as_str().unwrap_or("EdDSA");
    let encode = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let signed = format!("{}.{}", encode(&json!({"alg": algorithm})), encode(claims));
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key().sign(signed.as_bytes())))
}

impl Handler for Liar {
    fn answer(&self, request: Request) -> Answering {
        let (now, lies) = (self.env.clock().wall_ms() / 1_000, self.lies.lock().clone());
        Box::pin(async move {
            let body = request.body.read(1 << 16).await.unwrap();
            let form = Query::read(str::from_utf8(&body).unwrap()).unwrap();
            let x = URL_SAFE_NO_PAD.encode(key().public_key());
            let answer = match (request.path.as_str(), lies) {
                ("/keys", _) => json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]}),
                ("/token", Value::Object(lies)) => {
                    let mut id = json!({"iss": ISSUER, "aud": "console", "sub": "ann", "iat": now - 100, "exp": now + 300, "nonce": form.get("code")});
                    id.as_object_mut().unwrap().extend(lies);
                    let access = sign(&json!({"sub": id["sub"], "exp": now + 300}));
                    json!({"id_token": sign(&id), "access_token": access, "refresh_token": "r"})
                }
                ("/token", _) => {
                    return Response::new(400, JSON, r#"{"error":"invalid_grant"}"#.to_owned());
                }
                _ => json!({
                    "issuer": ISSUER, "authorization_endpoint": format!("{ISSUER}/auth"),
                    "token_endpoint": format!("{ISSUER}/token"), "jwks_uri": format!("{ISSUER}/keys"),
                }),
            };
            Response::new(200, JSON, answer.to_string())
        })
    }
}

/// Accepts the tokens of ann until they expire.
struct Brokers(Env);

impl Handler for Brokers {
    fn answer(&self, request: Request) -> Answering {
        let Some(Authorization::Bearer(token)) = request.authorization() else {
            panic!("no token")
        };
        let claims = security::Claims::unverified(&token.text()).unwrap();
        if claims.text("sub") != Ok(Some("ann"))
            || claims.expires_ms() <= Some(self.0.clock().wall_ms())
        {
            return web::ready(Response::unauthorized("test"));
        }
        let mut response = Response::text(200, "page");
        response.set_user("ann");
        web::ready(response)
    }
}

fn settings() -> SignOnSettings {
    SignOnSettings {
        issuer: ISSUER.to_owned(),
        client_id: "console".to_owned(),
        client_secret: "secret".to_owned(),
        redirect_url: format!("{ORIGIN}:443{CALLBACK}"),
        scope: "openid".to_owned(),
        parameters: String::new(),
        session_max: Duration::from_hours(1),
        tls: tls::Settings::default(),
    }
}

struct World {
    env: Env,
    provider: Arc<Liar>,
    console: SignOn,
}

/// The last cookie that a response sets, as a browser sends it.
fn cookie(response: &Response, name: &str) -> Option<String> {
    let all =
        response.headers.get_all(header::SET_COOKIE).into_iter().map(|it| it.to_str().unwrap());
    let found = all.rev().find(|cookie| cookie.starts_with("__Host-") && cookie.contains(name))?;
    assert!(found.ends_with("HttpOnly; SameSite=Lax; Secure"), "{found}");
    found.split(';').next().map(str::to_owned)
}

fn location(response: &Response) -> &str {
    response.headers[header::LOCATION].to_str().unwrap()
}

impl World {
    async fn ask(
        &self,
        method: Method,
        address: &str,
        headers: &[(&'static str, &str)],
    ) -> Response {
        let (path, query) = address.split_once('?').unwrap_or((address, ""));
        let header = |(name, value): &(&'static str, &str)| {
            (header::HeaderName::from_static(name), value.parse().unwrap())
        };
        let (path, query, headers) =
            (path.into(), query.into(), headers.iter().map(header).collect());
        self.console
            .answer(Request { method, path, query, headers, body: Bytes::new().into() })
            .await
    }

    /// Returns the address to which the provider would send the browser, and the browser's cookie.
    async fn begin(&self, address: &str) -> (String, String) {
        let response = self.ask(Method::GET, address, &[("accept", "text/html")]).await;
        let query = Query::read(location(&response).split_once('?').unwrap().1).unwrap();
        let (state, nonce) = (query.get("state").unwrap(), query.get("nonce").unwrap());
        (
            format!("{CALLBACK}?state={state}&code={nonce}"),
            cookie(&response, "ottla_sign_in").unwrap(),
        )
    }

    async fn sign_in(&self, address: &str) -> Response {
        let (callback, attempt) = self.begin(address).await;
        self.ask(Method::GET, &callback, &[("cookie", &attempt)]).await
    }

    async fn status(&self, session: &str) -> u16 {
        self.ask(Method::GET, "/api/topics", &[("cookie", session)]).await.status
    }
}

fn with_world(test: impl AsyncFnOnce(&World)) {
    let sim = Sim::new(1);
    let node = sim.node("node");
    sim.block_on(async {
        let env = node.start();
        let provider = Arc::new(Liar { env: env.clone(), lies: Mutex::new(json!({})) });
        let port =
            env.network().bind(([0, 0, 0, 0], 80).into(), &ListenOptions::default()).unwrap();
        let serving = web::serve(
            env.clone(),
            port.listen().unwrap(),
            web::Options::default(),
            provider.clone(),
        );
        drop(env.spawn("provider", serving));
        let console = SignOn::new(&env, settings(), Arc::new(Brokers(env.clone()))).unwrap();
        test(&World { env, provider, console }).await;
    });
}

#[test]
fn a_session_outlasts_its_tokens_until_it_is_too_old_or_the_provider_refuses() {
    with_world(async |world| {
        assert_eq!(world.status("__Host-ottla_session=guessed").await, 401);
        let response = world.sign_in("//evil.example/topics?q=1").await;
        assert_eq!(location(&response), format!("{ORIGIN}//evil.example/topics?q=1"));
        let session = cookie(&response, "ottla_session").unwrap();
        assert_eq!(world.status(session.trim_start_matches("__Host-")).await, 401);
        for _ in 0..5 {
            assert_eq!(world.status(&session).await, 200);
            world.env.sleep(Duration::from_mins(13)).await;
        }
        assert_eq!(world.status(&session).await, 401);
        let session = cookie(&world.sign_in("/").await, "ottla_session").unwrap();
        *world.provider.lies.lock() = Value::Null;
        world.env.sleep(Duration::from_secs(250)).await;
        assert_eq!(world.status(&session).await, 401);
    });
}

#[test]
fn changes_need_the_consoles_origin_and_signing_out_ends_the_session() {
    with_world(async |world| {
        let session = cookie(&world.sign_in("/").await, "ottla_session").unwrap();
        for (origin, status) in
            [("https://a.console.example", 403), ("http://console.example", 403), (ORIGIN, 200)]
        {
            let headers = [("cookie", session.as_str()), ("origin", origin)];
            assert_eq!(world.ask(Method::POST, "/api/topics", &headers).await.status, status);
        }
        assert_eq!(
            world.ask(Method::POST, "/api/topics", &[("cookie", &session)]).await.status,
            403
        );
        world.ask(Method::DELETE, SESSION, &[("cookie", &session), ("origin", ORIGIN)]).await;
        assert_eq!(world.status(&session).await, 401);
    });
}

#[test]
fn an_answer_for_another_sign_in_or_a_bad_id_token_gives_no_session() {
    with_world(async |world| {
        let refused = |response: Response| {
            response.status == 401 && cookie(&response, "ottla_session").is_none()
        };
        let ((callback, own), (_, other)) = (world.begin("/").await, world.begin("/").await);
        assert!(refused(world.ask(Method::GET, &callback, &[("cookie", &other)]).await));
        let mixed_up = format!("{callback}&iss=https://other.example");
        assert!(refused(world.ask(Method::GET, &mixed_up, &[("cookie", &own)]).await));
        let now = world.env.clock().wall_ms() / 1_000;
        for lies in [
            json!({"nonce": "replayed"}),
            json!({"nonce": null}),
            json!({"aud": "another client"}),
            json!({"iss": "https://other.example"}),
            json!({"exp": now - 60}),
            json!({"alg": "none"}),
            json!({"sub": "unknown to the brokers"}),
        ] {
            *world.provider.lies.lock() = lies.clone();
            assert!(refused(world.sign_in("/").await), "{lies}");
        }
    });
}

#[test]
fn a_console_below_a_path_returns_there_and_has_its_own_cookies() {
    with_world(async |root| {
        let (env, redirect_url) = (root.env.clone(), format!("{ORIGIN}/Kafka/eu{CALLBACK}"));
        let settings = SignOnSettings { redirect_url, ..settings() };
        let console = SignOn::new(&env, settings, Arc::new(Brokers(env.clone()))).unwrap();
        let below = World { env, provider: Arc::clone(&root.provider), console };
        let response = below.sign_in("/topics?q=1").await;
        assert_eq!(location(&response), format!("{ORIGIN}/Kafka/eu/topics?q=1"));
        let both =
            [root.sign_in("/").await, response].map(|it| cookie(&it, "ottla_session").unwrap());
        let both = both.join("; ");
        for world in [root, &below] {
            let headers = [("cookie", both.as_str()), ("origin", ORIGIN)];
            assert_eq!(world.ask(Method::POST, "/api/topics", &headers).await.status, 200);
        }
    });
}

#[test]
fn secrets_are_not_sent_over_plain_http() {
    let env = Env::sim(1);
    for settings in [
        SignOnSettings { issuer: "http://provider.example".to_owned(), ..settings() },
        SignOnSettings { redirect_url: format!("http://console.example{CALLBACK}"), ..settings() },
        SignOnSettings { redirect_url: ORIGIN.to_owned(), ..settings() },
        SignOnSettings { scope: "profile".to_owned(), ..settings() },
    ] {
        assert!(SignOn::new(&env, settings, Arc::new(Brokers(env.clone()))).is_err());
    }
}
