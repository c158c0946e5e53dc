//! Who may disable whom.

use client_core::{AclRule, ResourcePattern};
use wire::acl::{ALTER, ALTER_CONFIGS, CLUSTER, DESCRIBE};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

async fn disabled(by: &Admin) -> Vec<String> {
    by.cluster().env().sleep(SECOND).await;
    let users = by.disabled_users().await.expect("a list");
    users.iter().map(|it| it.name.to_string()).collect()
}

async fn allow(by: &Admin, principal: &'static str, operation: i8) {
    let pattern =
        ResourcePattern { resource_type: CLUSTER, name: "kafka-cluster".into(), pattern_type: 3 };
    let rule = AclRule { principal: principal.into(), host: "*".into(), operation, permission: 3 };
    by.create_acls(&pattern, &[rule]).await.expect("an ACL");
    by.cluster().env().sleep(SECOND).await;
}

#[test]
fn nobody_disables_themselves_or_the_nodes() {
    with_tenants(AUTHORIZER, async |world| {
        let (bob, denied) = (world.user("bob"), ErrorCode::ClusterAuthorizationFailed);
        assert_refused(bob.disabled_users().await, denied, "");
        for operation in [DESCRIBE, ALTER_CONFIGS] {
            allow(&world.operator, "User:bob", operation).await;
        }
        assert_refused(bob.disable_user(&"eve".into(), false).await, denied, "Alter permission");
        assert_refused(bob.enable_user(&"eve".into()).await, denied, "Alter permission");
        allow(&world.operator, "User:bob", ALTER).await;
        for (user, why) in [
            ("bob", "last administrator"),
            ("node", "the nodes log in"),
            ("ANONYMOUS", "built in"),
            ("acme/_service", "built in"),
        ] {
            for validate_only in [true, false] {
                let result = bob.disable_user(&user.into(), validate_only).await;
                assert_refused(result, ErrorCode::PolicyViolation, why);
            }
        }
        for (broker, key, value, why) in [
            ("", "user.disabled.eve", "false", "must be a time"),
            ("", "user.disabled.", "1", "the name of a user"),
            ("1", "user.disabled.eve", "1", "the whole cluster"),
        ] {
            let result = set(&bob, (BROKER, broker), key, value).await;
            assert_refused(result, ErrorCode::InvalidConfig, why);
        }
        bob.disable_user(&"eve".into(), false).await.expect("a mark");
        assert_eq!(disabled(&bob).await, ["eve"]);
        assert!(!settings(&world.operator, (BROKER, "")).await.concat().contains("eve"));
    });
}

#[test]
fn of_two_administrators_who_disable_each_other_one_remains() {
    with_tenants(AUTHORIZER, async |world| {
        world.set("acme", &[("super.users", "User:admin;User:ann")]).await;
        world.env.sleep(SECOND).await;
        let (admin, ann) = (world.user("acme/admin"), world.user("acme/ann"));
        let names = [Str::from("ann"), Str::from("admin")];
        let results =
            tokio::join!(admin.disable_user(&names[0], false), ann.disable_user(&names[1], false));
        assert_eq!(disabled(&world.operator).await.len(), 1, "{results:?}");
    });
}

#[test]
fn a_tenant_disables_and_sees_only_its_own_users() {
    with_tenants(AUTHORIZER, async |world| {
        world.env.sleep(SECOND).await;
        let (admin, ann) = (world.user("acme/admin"), world.user("acme/ann"));
        let result = set(&ann, (BROKER, ""), "user.disabled.admin", "1").await;
        assert_refused(result, ErrorCode::ClusterAuthorizationFailed, "Alter permission");
        for user in ["ann", "bob", "globex/ann"] {
            admin.disable_user(&user.into(), false).await.expect("a mark");
        }
        world.operator.disable_user(&"eve".into(), false).await.expect("a mark");
        assert_eq!(disabled(&admin).await, ["ann", "bob", "globex/ann"]);
        let all = ["acme/ann", "acme/bob", "acme/globex/ann", "eve"];
        assert_eq!(disabled(&world.operator).await, all);
        for (user, may_log_in) in [("acme/ann", false), ("bob", true), ("globex/ann", true)] {
            assert_eq!(world.user(user).cluster().any().await.is_ok(), may_log_in, "{user}");
        }
        let mark = (Str::from("user.disabled.x"), ConfigChange::Set("1".into()));
        let other = (Str::from("log.retention.ms"), ConfigChange::Set("1".into()));
        let result = admin.alter_configs(BROKER, &Str::new(), vec![mark, other]).await;
        assert_refused(result, ErrorCode::ClusterAuthorizationFailed, "");
        admin.enable_user(&"ann".into()).await.expect("no mark");
        assert_eq!(disabled(&admin).await, ["bob", "globex/ann"]);
    });
}

#[test]
fn an_administrator_who_is_being_disabled_cannot_enable_itself() {
    with_tenants(AUTHORIZER, async |world| {
        world.set("acme", &[("super.users", "User:admin;User:ann")]).await;
        let (admin, name) = (world.user("acme/admin"), Str::from("ann"));
        let mut rejections = 0;
        // The order in which the controller gets the two requests varies.
        for _ in 0..10 {
            admin.enable_user(&name).await.expect("no mark");
            world.env.sleep(SECOND).await;
            let ann = world.user("acme/ann");
            ann.enable_user(&name).await.expect("a connection");
            let disabling = set(&admin, (BROKER, ""), "user.disabled.ann", "1");
            let (marked, enabled) = tokio::join!(disabling, ann.enable_user(&name));
            marked.expect("a mark");
            assert_eq!(disabled(&admin).await, ["ann"]);
            rejections += usize::from(enabled.is_err_and(|it| it.to_string().contains("own user")));
        }
        assert!(rejections > 0);
    });
}

#[test]
fn a_tenant_cannot_fill_the_metadata_with_marks() {
    with_tenants(AUTHORIZER, async |world| {
        world.env.sleep(SECOND).await;
        let admin = world.user("acme/admin");
        let result = admin.disable_user(&Str::from("n".repeat(2_000)), false).await;
        assert_refused(result, ErrorCode::InvalidConfig, "at most 1024 bytes");
        admin.disable_user(&"ann".into(), false).await.expect("a mark");
        let mark = |n| (Str::from(format!("user.disabled.u{n}")), ConfigChange::Set("1".into()));
        let result =
            admin.alter_configs(BROKER, &Str::new(), (0..10_000).map(mark).collect()).await;
        assert_refused(result, ErrorCode::PolicyViolation, "at most 10000 disabled users");
    });
}
