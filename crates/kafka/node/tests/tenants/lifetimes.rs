//! The sources and lifetimes of users, and what ends with a deletion.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client_core::{AclRule, Connection, DelegationToken, ResourcePattern, ScramChange};
use wire::extension::Extension;
use wire::extensions::describe_principals_response::DescribedPrincipal;
use wire::extensions::{ActAs, DescribePrincipalsRequest, DescribePrincipalsResponse, Relay};
use wire::messages::{
    CreateDelegationTokenRequest, DescribeClusterRequest, DescribeClusterResponse,
    DescribeDelegationTokenRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};

use super::*;

const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const TOKENS: (&str, &str) = ("delegation.token.secret.key", "of all nodes");
const SECOND: Duration = Duration::from_secs(1);

impl World {
    /// Sets a new password, and logs in with it.
    async fn scram_user(&self, name: &'static str) -> Admin {
        self.operator.set_password(&name.into(), "pw").await.expect("a password");
        self.env.sleep(SECOND).await;
        let line = format!("{SCRAM} username=\"{name}\" password=pw;");
        Admin::new(&log_in_with(&self.env, "SCRAM-SHA-256", &line))
    }

    fn with_token(&self, DelegationToken { id, hmac, .. }: &DelegationToken) -> Admin {
        let secret = STANDARD.encode(hmac);
        let line = format!("{SCRAM} username=\"{id}\" password=\"{secret}\" tokenauth=true;");
        Admin::new(&log_in_with(&self.env, "SCRAM-SHA-256", &line))
    }

    /// Deletes a user as `kafka-configs` does.
    async fn delete_credentials(&self, name: &'static str) {
        for mechanism in [1, 2] {
            let change = vec![ScramChange::Delete { mechanism }];
            self.operator.alter_scram(&name.into(), change).await.expect("a deletion");
        }
    }

    async fn describe(&self, name: &'static str, identity: &str) -> DescribedPrincipal {
        self.env.sleep(SECOND).await;
        let users = [(name.into(), Str::copy_from(identity))];
        self.operator.describe_principals(&users).await.expect("allowed").expect("Ottla").remove(0)
    }

    async fn is_open(&self, connection: &Connection) -> bool {
        self.env.sleep(SECOND).await;
        connection.call(&MetadataRequest::default()).await.is_ok()
    }
}

async fn connect(user: &Admin) -> Connection {
    user.cluster().any().await.expect("a login")
}

async fn token_of(user: &Admin) -> DelegationToken {
    let token = user.create_delegation_token(None, Vec::new(), -1).await.expect("a token");
    user.cluster().env().sleep(SECOND).await;
    token
}

async fn send(on: &Connection, extension: &impl Extension) -> DescribeClusterResponse {
    let unknown_tagged_fields = extension.to_tags().expect("tags");
    on.call(&DescribeClusterRequest { unknown_tagged_fields, ..Default::default() })
        .await
        .expect("a response")
}

async fn whoami(on: &Connection) -> [Str; 3] {
    let tags = send(on, &DescribePrincipalsRequest::default()).await.unknown_tagged_fields;
    let own = DescribePrincipalsResponse::from_tags(&tags)
        .expect("a tag")
        .expect("valid")
        .principals
        .remove(0);
    [own.name, own.source, own.address]
}

async fn allow_read(by: &Admin, principal: &'static str, resource_type: i8, name: &'static str) {
    let pattern = ResourcePattern { resource_type, name: name.into(), pattern_type: 3 };
    let rule =
        AclRule { principal: principal.into(), host: "*".into(), operation: 3, permission: 3 };
    by.create_acls(&pattern, &[rule]).await.expect("an ACL");
    by.cluster().env().sleep(SECOND).await;
}

#[test]
fn an_identity_survives_a_new_password_but_not_a_deletion() {
    with_tenants(&[AUTHORIZER, &[TOKENS]].concat(), async |world| {
        let eve = world.scram_user("eve").await;
        allow_read(&world.operator, "User:eve", TOPIC, "t").await;
        let identity = world.describe("eve", "").await.identity;
        let ids = world.operator.user_ids().await.expect("IDs");
        let (job, node) = (world.with_token(&token_of(&eve).await), world.user("node"));
        let sessions = [connect(&eve).await, connect(&job).await, connect(&node).await];
        send(
            &sessions[2],
            &ActAs { name: "eve".into(), identity: identity.clone(), ..Default::default() },
        )
        .await;
        for is_same_user in [true, false] {
            if !is_same_user {
                world.delete_credentials("eve").await;
            }
            world.scram_user("eve").await;
            assert_eq!(world.describe("eve", &identity).await.exists, is_same_user);
            // Only the node that acts as the user has not relied on the old password.
            for (session, is_open) in sessions.iter().zip([false, false, is_same_user]) {
                assert_eq!(world.is_open(session).await, is_open);
            }
        }
        assert_eq!(world.operator.describe_acls(None).await.expect("ACLs").len(), 1, "as in Kafka");
        assert!(!settings(&world.operator, (BROKER, "")).await.concat().contains("eve"));

        // A restore brings the ID back, whether the user is created before or after it.
        let eve = world.scram_user("eve").await;
        let session = connect(&eve).await;
        world.operator.set_user_ids(&ids).await.expect("IDs");
        assert!(world.describe("eve", &identity).await.exists && world.is_open(&session).await);
        assert!(world.operator.delete_user(&"eve".into()).await.expect("a deletion"));
        world.operator.set_user_ids(&ids).await.expect("IDs");
        assert!(!world.describe("eve", &identity).await.exists);
        world.scram_user("eve").await;
        assert!(world.describe("eve", &identity).await.exists);
        assert_eq!(world.operator.describe_acls(None).await.expect("ACLs"), []);
    });
}

#[test]
fn a_new_password_revokes_sessions_but_not_those_of_nodes() {
    let of_nodes = format!("{SCRAM} username=peer password=pw;");
    let settings = [TOKENS, ("listener.name.clients.scram-sha-256.sasl.jaas.config", &of_nodes)];
    with_tenants(&settings, async |world| {
        let (eve, peer) = (world.scram_user("eve").await, world.scram_user("peer").await);
        let job = world.with_token(&token_of(&eve).await);
        let sessions = [connect(&eve).await, connect(&job).await, connect(&peer).await];
        eve.set_password(&"eve".into(), "new").await.expect("her own password");
        world.scram_user("peer").await;
        for (session, is_open) in sessions.iter().zip([false, false, true]) {
            assert_eq!(world.is_open(session).await, is_open);
        }
    });
}

#[test]
fn tokens_work_in_every_version_and_a_super_user_expires_any() {
    with_tenants(&[AUTHORIZER, &[TOKENS]].concat(), async |world| {
        let bob = world.user("bob");
        let (token, session) = (token_of(&bob).await, connect(&bob).await);
        let list = DescribeDelegationTokenRequest { owners: None, ..Default::default() };
        for version in 1..=3 {
            let created = session
                .call_version(&CreateDelegationTokenRequest::default(), version, SECOND)
                .await;
            assert_eq!(created.expect("a response").error_code, 0);
            assert!(
                !session
                    .call_version(&list, version, SECOND)
                    .await
                    .expect("a response")
                    .tokens
                    .is_empty()
            );
        }
        let job = world.with_token(&token);
        let session = connect(&job).await;
        let by_other =
            world.scram_user("eve").await.expire_delegation_token(token.hmac.clone(), 0).await;
        assert_refused(by_other, ErrorCode::DelegationTokenOwnerMismatch, "");
        world.operator.expire_delegation_token(token.hmac, 0).await.expect("a super user");
        assert!(!world.is_open(&session).await);
    });
}

#[test]
fn deletions_remove_a_tenants_super_users_and_users() {
    with_tenants(AUTHORIZER, async |world| {
        world.set("acme", &[("super.users", "User:eve;Group:eve;User:admin")]).await;
        for name in ["acme/eve", "globex/eve"] {
            world.scram_user(name).await;
        }
        assert!(world.describe("acme/eve", "").await.is_super_user);
        world.delete_credentials("acme/eve").await;
        world.scram_user("acme/eve").await;
        let all = settings(&world.operator, (BROKER, "")).await;
        assert!(
            all.contains(&"tenant.acme.super.users=Group:eve;User:admin".to_owned()),
            "{all:?}"
        );
        world.set("acme", &[("state", "deleted"), ("state", "active")]).await;
        assert!(!world.describe("acme/eve", "").await.exists);
        assert!(world.describe("globex/eve", "").await.exists);
    });
}

#[test]
fn only_a_node_speaks_for_others_and_uses_none_of_a_tenants_connections() {
    with_tenants(AUTHORIZER, async |world| {
        world.set("acme", &[("max.connections", "1")]).await;
        let users = ["bob", "acme/admin", "node", "node", "acme/ann"].map(|name| world.user(name));
        let address = Str::from("192.0.2.7");
        let relay = Relay { address: address.clone(), ..Default::default() };
        let act_as = ActAs { name: "acme/ann".into(), address, ..Default::default() };
        for user in &users[..2] {
            assert_ne!(send(&connect(user).await, &relay).await.error_code, 0);
            assert_ne!(send(&connect(user).await, &act_as).await.error_code, 0);
        }
        let (relayed, acting) = (connect(&users[2]).await, connect(&users[3]).await);
        send(&acting, &act_as).await;
        send(&relayed, &relay).await;
        relayed
            .call(&SaslHandshakeRequest { mechanism: "PLAIN".into() })
            .await
            .expect("a handshake");
        relayed
            .call(&SaslAuthenticateRequest {
                auth_bytes: "\0acme/ann\0pw".into(),
                ..Default::default()
            })
            .await
            .expect("a login");
        for session in [&relayed, &acting] {
            assert_eq!(whoami(session).await, ["acme/ann", "local", "192.0.2.7"]);
        }
        let direct = send(&connect(&users[4]).await, &DescribePrincipalsRequest::default()).await;
        assert!(direct.error_message.is_some_and(|it| it.contains("max.connections")));

        let without_login = connect(&world.operator).await;
        send(&without_login, &relay).await;
        assert!(!world.is_open(&without_login).await);
    });
}

#[test]
fn a_user_is_described_only_to_administrators_and_to_who_may_use_it() {
    with_tenants(AUTHORIZER, async |world| {
        world.scram_user("acme/etl").await;
        let (ann, etl) = (world.user("acme/ann"), [("etl".into(), Str::new())]);
        assert_refused(
            ann.describe_principals(&etl).await,
            ErrorCode::ClusterAuthorizationFailed,
            "",
        );
        allow_read(&world.user("acme/admin"), "User:ann", 7, "ServiceAccount:etl").await;
        assert!(ann.describe_principals(&etl).await.expect("allowed").expect("Ottla")[0].may_use);
        let other = world
            .user("globex/admin")
            .describe_principals(&[("acme/etl".into(), Str::new())])
            .await;
        assert!(!other.expect("allowed").expect("Ottla")[0].exists);
        world.operator.delete_user(&"acme/etl".into()).await.expect("a deletion");
        world.env.sleep(SECOND).await;
        assert_eq!(world.operator.describe_acls(None).await.expect("ACLs"), []);
    });
}

#[test]
fn a_token_has_a_name_of_another_source_only_if_it_is_shared() {
    let names = ["eve", "bob", "node", "root", "ANONYMOUS"];
    for (shared, accepted) in [
        ("directory:eve", &["eve"][..]),
        ("token:*", &["eve", "bob"]),
        ("token:root", &["eve", "root"]),
    ] {
        let settings = [
            AUTHORIZER[0],
            ("super.users", "User:node;User:ANONYMOUS;User:root"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER"),
            ("sasl.oauthbearer.allow.unsigned", "true"),
            ("principal.shared.names", shared),
        ];
        with_tenants(&settings, async |world| {
            let clients = names.map(|name| {
                log_in_with(
                    &world.env,
                    "OAUTHBEARER",
                    &format!("{BEARER} unsecuredLoginStringClaim_sub={name};"),
                )
            });
            for (name, client) in names.iter().zip(&clients) {
                assert_eq!(client.any().await.is_ok(), accepted.contains(name), "{shared}: {name}");
            }
            let session = clients[0].any().await.expect("a login");
            world.scram_user("eve").await;
            assert_eq!(world.is_open(&session).await, shared == "token:*");
            assert_eq!(world.describe("eve", "token").await.exists, shared == "token:*");
        });
    }
}
