//! The users, ACLs and quotas of a tenant, and the changes of the tenant itself.

use client_core::{AclRule, Admin, ConfigChange, Error, ResourcePattern, ScramChange};
use security::ScramHash;
use wire::acl::{ALL, CLUSTER};
use wire::messages::alter_configs_request::AlterConfigsResource;
use wire::messages::broker_registration_request::{Feature, Listener};
use wire::messages::{AlterConfigsRequest, BrokerRegistrationRequest};
use wire::{ErrorCode, Str, Uuid};

use super::{
    AUTHORIZER, BROKER, TOPIC, World, assert_refused, create, log_in_with, set, settings, topic,
    topics, with_tenants,
};
use crate::support::LIMIT;

pub(super) async fn allow(
    by: &Admin,
    principal: &str,
    operation: i8,
    (resource_type, name): (i8, &str),
) -> Result<(), Error> {
    let pattern = ResourcePattern { resource_type, name: Str::copy_from(name), pattern_type: 3 };
    let principal = Str::copy_from(principal);
    by.create_acls(&pattern, &[AclRule { principal, host: "*".into(), operation, permission: 3 }])
        .await
}

pub(super) async fn add_user(by: &Admin, user: &'static str) -> Result<(), Error> {
    let (hash, salt) = (ScramHash::Sha256, b"salt".to_vec());
    let salted_password = hash.salted("pw", &salt, 4_096);
    let change =
        ScramChange::Upsert { mechanism: hash.code(), iterations: 4_096, salt, salted_password };
    by.alter_scram(&Str::from(user), vec![change]).await
}

async fn remove_state(world: &World) -> Result<(), Error> {
    let change = (Str::from("tenant.acme.state"), ConfigChange::Delete);
    world.operator.alter_configs(BROKER, &Str::new(), vec![change]).await
}

#[test]
fn wildcards_and_the_cluster_in_acls_mean_the_tenant() {
    with_tenants(AUTHORIZER, async |world| {
        let (acme, ann) = (world.user("acme/admin"), world.user("acme/ann"));
        for name in ["t", "acme.t", "globex.t"] {
            create(&world.operator, topic(name, 1)).await.expect("a topic");
        }
        allow(&world.operator, "User:*", ALL, (TOPIC, "*")).await.expect("an ACL");
        assert_eq!(topics(&ann).await, [""; 0], "the cluster's ACLs do not count");
        allow(&acme, "User:*", ALL, (TOPIC, "*")).await.expect("an ACL");
        assert_eq!(topics(&ann).await, ["t"]);
        assert_eq!(topics(&world.user("globex/ann")).await, [""; 0]);

        let denied = ErrorCode::ClusterAuthorizationFailed;
        assert_refused(add_user(&ann, "eve").await, denied, "");
        for user in ["User:ann", "User:bob", "User:*"] {
            allow(&acme, user, ALL, (CLUSTER, "kafka-cluster")).await.expect("an ACL");
        }
        add_user(&ann, "eve").await.expect("a user");
        assert_refused(add_user(&world.user("bob"), "eve").await, denied, "");
        assert_refused(ann.unregister_broker(1).await, denied, "");
        let operations = ann.describe_cluster(false).await.expect("a cluster");
        assert!(operations.cluster_authorized_operations <= 0);

        let line = "org.apache.kafka.common.security.scram.ScramLoginModule required \
                    username=\"acme/eve\" password=pw;";
        let eve = Admin::new(&log_in_with(&world.env, "SCRAM-SHA-256", line));
        assert_eq!(topics(&eve).await, ["t"]);
        assert_eq!(eve.cluster().tenant().await.expect("a tenant").as_deref(), Some("acme"));
        assert_eq!(world.operator.cluster().tenant().await.expect("no tenant"), None);

        world.set("globex", &[("allow.everyone.if.no.acl.found", "true")]).await;
        assert_eq!(topics(&world.user("globex/ann")).await, ["t"]);
    });
}

#[test]
fn users_never_fall_out_of_their_tenant() {
    with_tenants(&[], async |world| {
        let acme = world.user("acme/admin");
        create(&acme, topic("t", 1)).await.expect("a topic");
        let connection = acme.cluster().any().await.expect("a connection");
        assert_refused(remove_state(&world).await, ErrorCode::PolicyViolation, "still has topics");
        let all_brokers = AlterConfigsResource { resource_type: BROKER, ..Default::default() };
        let request = AlterConfigsRequest { resources: vec![all_brokers], ..Default::default() };
        world.operator.cluster().call(&request).await.expect("a response");
        assert_eq!(topics(&acme).await, ["t"]);

        for state in ["suspended", "deleted"] {
            world.set("acme", &[("state", state)]).await;
            assert!(connection.call(&wire::messages::MetadataRequest::default()).await.is_err());
            let refused = world.user("acme/admin").cluster().any().await;
            assert_refused(refused, ErrorCode::SaslAuthenticationFailed, "acme is not active");
        }
        world.set("acme", &[("state", "active")]).await;
        let connection = acme.cluster().any().await.expect("a connection");
        acme.delete_topics(&["t".into()]).await.expect("a response");
        remove_state(&world).await.expect("an empty tenant can be removed");
        assert!(connection.call(&wire::messages::MetadataRequest::default()).await.is_err());
    });
}

#[test]
fn the_settings_of_tenants_are_checked() {
    with_tenants(AUTHORIZER, async |world| {
        for (key, value, text) in [
            ("tenant.a_b.state", "active", "not a valid tenant name"),
            ("tenant.acme.max.topic", "1", "Unknown tenant config"),
            ("tenant.nobody.max.topics", "1", "does not exist"),
            ("tenant.acme.super.users", "admin", "TYPE:NAME"),
        ] {
            let result = set(&world.operator, (BROKER, ""), key, value).await;
            assert_refused(result, ErrorCode::InvalidConfig, text);
        }
        let result = set(&world.operator, (BROKER, "1"), "tenant.acme.max.topics", "1").await;
        assert_refused(result, ErrorCode::InvalidConfig, "only be set for all brokers");
        assert!(set(&world.operator, (BROKER, ""), "tenant.acme.max.topics", "-1").await.is_err());
        let shown = settings(&world.operator, (BROKER, "")).await;
        assert!(shown.contains(&"tenant.acme.state=active".to_owned()), "{shown:?}");

        allow(&world.operator, "User:bob", 11, (CLUSTER, "kafka-cluster")).await.expect("an ACL");
        let result =
            set(&world.user("bob"), (BROKER, ""), "tenant.acme.super.users", "User:x").await;
        assert_refused(result, ErrorCode::ClusterAuthorizationFailed, "Alter permission");
    });
}

#[test]
fn a_broker_that_knows_no_tenants_and_a_tenant_exclude_each_other() {
    with_tenants(&[], async |world| {
        let features = metadata::features::supported().map(|(name, range)| Feature {
            name: name.into(),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        });
        let request = BrokerRegistrationRequest {
            broker_id: 2,
            cluster_id: world.operator.describe_cluster(false).await.expect("an id").cluster_id,
            listeners: vec![Listener {
                name: "CLIENTS".into(),
                host: "b".into(),
                port: 1,
                ..Default::default()
            }],
            features: features.collect(),
            log_dirs: vec![Uuid([7; 16])],
            ..BrokerRegistrationRequest::default()
        };
        let client_id = Str::from("broker");
        let controller =
            client_core::Connection::open(&world.env, "broker", 9093, &client_id, LIMIT);
        let controller = controller.await.expect("a connection");
        let response = controller.call(&request).await.expect("a response");
        assert_eq!(response.error_code, ErrorCode::UnsupportedVersion.code());
        for tenant in ["acme", "globex"] {
            world.set(tenant, &[("state", "deleted")]).await;
        }
        assert_eq!(controller.call(&request).await.expect("a response").error_code, 0);
        let result = set(&world.operator, (BROKER, ""), "tenant.acme.state", "active").await;
        assert_refused(result, ErrorCode::PolicyViolation, "Broker 2 does not support tenants");
    });
}

#[test]
fn roles_and_their_members_stay_in_their_tenant() {
    use wire::acl::{READ, USER};
    with_tenants(AUTHORIZER, async |world| {
        let admins = ["acme/admin", "globex/admin", "node"].map(|name| world.user(name));
        for admin in &admins {
            for name in ["own", "shared"] {
                create(admin, topic(name, 1)).await.expect("a topic");
            }
            allow(admin, "DeveloperRead@Role:team", READ, (TOPIC, "shared")).await.expect("a role");
        }
        allow(&admins[0], "DeveloperRead@User:ann", READ, (TOPIC, "own")).await.expect("a role");
        for member in ["User:ann", "User:bob", "User:globex/ann", "User:*"] {
            allow(&admins[0], member, READ, (USER, "Role:team")).await.expect("a member");
        }
        allow(&admins[2], "User:globex/ann", READ, (USER, "Role:team")).await.expect("a member");
        assert_eq!(topics(&world.user("acme/ann")).await, ["own", "shared"]);
        for outsider in ["globex/ann", "bob"] {
            assert_eq!(topics(&world.user(outsider)).await, [""; 0]);
        }
    });
}

/// KIP-1242.
#[test]
fn a_tenants_client_is_checked_against_the_tenants_cluster_id() {
    use crate::api_versions::ask_for;

    with_tenants(AUTHORIZER, async |world| {
        let id = async |by: &Admin| by.describe_cluster(false).await.expect("an ID").cluster_id;
        let acme = world.user("acme/admin");
        let (own, real) = (id(&acme).await, id(&world.operator).await);
        assert_eq!(ask_for(acme.cluster(), Some(&own), 1).await, 0);
        let misrouted = ErrorCode::RebootstrapRequired.code();
        assert_eq!(ask_for(acme.cluster(), Some(&real), 1).await, misrouted);
        assert_eq!(ask_for(world.operator.cluster(), Some(&own), 1).await, misrouted);
    });
}
