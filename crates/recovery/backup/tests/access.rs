//! A branch or a restored topic has no more readers than its source, whoever makes it.

use backup::{Progress, RestoreOptions};
use client_core::{AclRule, ResourcePattern};
use wire::Str;
use wire::acl::{ALLOW, DENY, LITERAL, PREFIXED, READ, TOPIC};

use crate::support::*;

const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

fn read(user: &str, permission: i8, name: &str, pattern_type: i8) -> (ResourcePattern, AclRule) {
    let principal = Str::from(format!("User:{user}"));
    let pattern =
        ResourcePattern { resource_type: TOPIC, name: Str::copy_from(name), pattern_type };
    (pattern, AclRule { principal, host: Str::from_static("*"), operation: READ, permission })
}

async fn secure(world: &World) -> Site {
    let site = world.site("secure", 1, &AUTHORIZER).await;
    site.create("pay", 1, &[]).await;
    fill(&site.producer(None), "pay", 3, 3, 1).await;
    world.backup(&site).await;
    site
}

#[test]
fn a_copy_gets_the_denials_of_its_source_and_no_readers_by_a_prefix() {
    run(1, async |world| {
        let site = secure(world).await;
        let mut acls =
            vec![read("cat", DENY, "pay", LITERAL), read("ann", ALLOW, "test-", PREFIXED)];
        site.admin().create_all_acls(&acls).await.unwrap();
        world.env.sleep(SECOND).await;
        let progress = Progress::default();
        let branch = async |name| backup::branch(&site.cluster, "pay", name, None, &progress).await;

        let of_branch = branch("test-pay").await.unwrap_err();
        let of_restore = world.restore(&site, &renamed("pay", "test-pay")).await.unwrap_err();
        for error in [of_branch, of_restore] {
            assert!(error.to_string().contains("User:ann"), "{error}");
        }
        branch("branch").await.unwrap();
        world.restore(&site, &renamed("pay", "copy")).await.unwrap();
        acls.extend(["branch", "copy"].map(|name| read("cat", DENY, name, LITERAL)));
        let mut stored = site.admin().describe_acls(None).await.unwrap();
        stored.sort();
        acls.sort();
        assert_eq!(stored, acls);
    });
}

#[test]
fn a_topic_of_a_secure_cluster_enters_an_open_one_only_on_request() {
    run(2, async |world| {
        secure(world).await.destroy();
        let open = world.site("open", 1, &[]).await;
        let options = renamed("pay", "pay");
        let error = world.restore(&open, &options).await.unwrap_err();
        assert!(error.to_string().contains("--allow-everyone"), "{error}");
        let whole = RestoreOptions { allow_everyone: true, ..RestoreOptions::default() };
        world.restore(&open, &whole).await.expect_err("a whole cluster has passwords too");
        world.restore(&open, &RestoreOptions { allow_everyone: true, ..options }).await.unwrap();
        assert_eq!(open.read("pay", 0).await.len(), 3);
    });
}
