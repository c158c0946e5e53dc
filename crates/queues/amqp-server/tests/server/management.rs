//! The requests of setup scripts and of Terraform's provider cyrilgdn/rabbitmq.

use amqp_codec::Table;
use amqp_server::Management;
use bytes::Bytes;
use serde_json::{Value as Json, json};
use web::{Body, Credentials, Handler as _, HeaderMap, Request};
use wire::acl::{ALL, CLUSTER, GROUP, TOPIC};

use crate::access::allow;
use crate::world::{Plan, World, on_one_node, run, seconds};

struct Api<'a> {
    world: &'a World,
    user: &'static str,
}

impl Api<'_> {
    async fn call(&self, method: &str, path: &str, body: Json) -> (u16, Json) {
        let login = Credentials { name: self.user.to_owned(), password: self.user.repeat(2) };
        let request = Request {
            method: method.parse().expect("a method"),
            path: format!("/api/{path}"),
            query: String::new(),
            headers: HeaderMap::from_iter([(web::header::AUTHORIZATION, login.header())]),
            body: Bytes::from(body.to_string()).into(),
        };
        let server = self.world.server();
        let response = Management(move || server.clone()).answer(request).await;
        let Body::Full(body) = response.body else { panic!("a streamed body") };
        (response.status, serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn put(&self, path: &str, body: Json) -> u16 {
        self.call("PUT", path, body).await.0
    }

    async fn status(&self, method: &str, path: &str) -> u16 {
        self.call(method, path, json!({})).await.0
    }

    async fn get(&self, path: &str) -> Json {
        let (status, body) = self.call("GET", path, json!({})).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }
}

fn permissions(configure: &str, write: &str, read: &str) -> Json {
    json!({"user": "bob", "vhost": "other", "configure": configure, "write": write, "read": read})
}

#[test]
fn terraform_reads_back_what_it_has_applied() {
    on_one_node(async |world| {
        world.connect(1).await;
        let api = Api { world, user: "guest" };
        assert_eq!(api.put("vhosts/shop", json!({"default_queue_type": "quorum"})).await, 201);
        assert_eq!(api.get("vhost-limits/shop").await, json!([]));
        assert_eq!(api.status("DELETE", "vhost-limits/shop/max-queues").await, 404);
        assert_eq!(api.put("vhost-limits/shop/max-queues", json!({"value": 1})).await, 501);
        for (vhost, kind) in [("shop", "quorum"), ("other", "classic")] {
            let path = format!("queues/{vhost}/q");
            assert_eq!(api.put(&path, json!({"durable": true})).await, 201);
            let queue = api.get(&path).await;
            assert_eq!((&queue["arguments"], &queue["type"]), (&json!({}), &json!(kind)));
        }
        let user = json!({"password": "secret", "tags": "administrator"});
        assert_eq!(api.put("users/bob", user).await, 201);
        assert_eq!(api.get("users/bob").await["name"], "bob");
        let everything = permissions(".*", ".*", ".*");
        assert_eq!(api.put("permissions/other/bob", everything.clone()).await, 204);
        assert_eq!(api.get("permissions/other/bob").await, everything);
        // Nothing would enforce it.
        assert_eq!(api.put("permissions/other/bob", permissions("", "", ".*")).await, 400);
        assert_eq!(api.status("DELETE", "users/bob").await, 204);
        assert_eq!(api.status("GET", "users/bob").await, 404);
    });
}

#[test]
fn only_a_user_with_alter_on_the_cluster_manages_users() {
    use wire::acl::ALTER;
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        allow(world, "ann", ALTER, CLUSTER, "kafka-cluster").await;
        allow(world, "bob", ALL, TOPIC, "amqp").await;
        let ann = Api { world, user: "ann" };
        let bob = Api { world, user: "bob" };
        let login = json!({"password": "secret"});
        assert_eq!(bob.put("users/eve", login.clone()).await, 401);
        assert_eq!(ann.put("users/ANONYMOUS", login.clone()).await, 400);
        assert_eq!(ann.put("users/eve", login.clone()).await, 201);
        assert_eq!(bob.put("users/eve", login).await, 401);
        assert_eq!(bob.status("GET", "users").await, 401);
        assert_eq!(bob.status("DELETE", "users/eve").await, 401);
        assert_eq!(ann.status("DELETE", "users/eve").await, 204);
        assert_eq!(ann.status("DELETE", "users/eve").await, 404);
    });
}

#[test]
fn a_caller_without_a_login_cannot_make_users_with_the_identity_of_the_node() {
    run(Plan { shared_user: Some("ann"), ..Plan::default() }, async |world| {
        world.connect(1).await;
        let api = Api { world, user: "guest" };
        assert_eq!(api.put("queues/other/q", json!({"durable": true})).await, 201);
        assert_eq!(api.put("users/eve", json!({"password": "secret"})).await, 401);
        assert_eq!(api.put("permissions/other/bob", permissions(".*", ".*", ".*")).await, 401);
        assert_eq!(api.status("DELETE", "users/bob").await, 401);
        assert_eq!(api.get("users").await, json!([]));
    });
}

#[test]
fn permissions_are_acls_of_their_virtual_host() {
    run(Plan { has_users: true, ..Plan::default() }, async |world| {
        let mut bob = world.log_in(1, "bob", "bobbob", "other").await.unwrap();
        allow(world, "ann", ALL, CLUSTER, "kafka-cluster").await;
        allow(world, "bob", ALL, GROUP, "elsewhere").await;
        let api = Api { world, user: "ann" };
        let path = "permissions/other/bob";
        let everything = permissions(".*", ".*", ".*");
        assert_eq!(Api { world, user: "bob" }.put(path, everything.clone()).await, 401);
        assert_eq!(api.put("permissions/other/*", everything.clone()).await, 400);
        assert_eq!(api.put(path, permissions(".*", ".*-events$", "")).await, 400);
        assert_eq!(
            api.put("users/eve", json!({"password": "x", "tags": "administrator"})).await,
            400
        );

        assert_eq!(api.put(path, everything.clone()).await, 201);
        assert_eq!(api.get("permissions").await, json!([everything]));
        bob.queue("q").await;
        bob.publish("q", &["a"]).await;
        assert_eq!(bob.drain("q").await, ["a"]);
        let mut outside = world.log_in(1, "bob", "bobbob", "/").await.unwrap();
        assert_eq!(outside.declare("q", false, Table::default()).await, Err(403));

        let some = permissions(r"^shop\..*", "", r"^q$|^shop\..*");
        assert_eq!(api.put(path, some.clone()).await, 204);
        assert_eq!(api.get(path).await, some);
        world.env.sleep(seconds(10)).await;
        bob.queue("shop.orders").await;
        assert_eq!(bob.declare("billing", false, Table::default()).await, Err(403));

        assert_eq!(api.status("DELETE", path).await, 204);
        assert_eq!(api.get("users/bob/permissions").await, json!([]));
        let acls = client_core::Admin::new(&world.kafka).describe_acls(None).await.unwrap();
        assert_eq!(acls.iter().filter(|(_, rule)| rule.principal == *"User:bob").count(), 1);
        // A restriction that another ACL would undo is rejected.
        allow(world, "bob", ALL, TOPIC, "amqp").await;
        assert_eq!(api.put(path, some).await, 400);
    });
}
