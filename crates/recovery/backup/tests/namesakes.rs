//! A restore gives nobody access who had none in the source.

use backup::RestoreOptions;
use client_core::{AclRule, ResourcePattern, ScramChange};
use security::ScramHash;
use wire::Str;

use crate::increments::SECURE;
use crate::support::*;

/// Lets a principal do everything with a topic.
pub(crate) async fn allow(site: &Site, principal: &str, topic: &str) {
    let pattern =
        ResourcePattern { resource_type: 2, name: Str::copy_from(topic), pattern_type: 3 };
    let principal = Str::copy_from(principal);
    let rule = AclRule { principal, host: Str::from("*"), operation: 2, permission: 3 };
    site.admin().create_acls(&pattern, &[rule]).await.expect("an ACL");
}

async fn add_user(site: &Site, name: &str) {
    let (hash, salt) = (ScramHash::Sha256, b"salt".to_vec());
    let salted_password = hash.salted("a password", &salt, 4_096);
    let user =
        ScramChange::Upsert { mechanism: hash.code(), iterations: 4_096, salt, salted_password };
    site.admin().alter_scram(&Str::copy_from(name), vec![user]).await.expect("a user");
}

#[test]
fn a_cluster_that_is_more_open_than_the_source_gets_no_record() {
    run(1, async |world| {
        let old = world.site("old", 1, &SECURE).await;
        old.create("orders", 1, &[]).await;
        world.backup(&old).await;
        let lenient = [SECURE[0], ("allow.everyone.if.no.acl.found", "true")];
        for (name, settings, cause) in
            [("plain", &[][..], "--secure"), ("lenient", &lenient, "allow.everyone")]
        {
            let new = world.site(name, 1, settings).await;
            let error = world.restore(&new, &RestoreOptions::default()).await.expect_err(name);
            assert!(error.to_string().contains(cause), "{error}");
            assert!(new.cluster.snapshot(None).await.expect("the topics").topics.is_empty());
        }
    });
}

#[test]
fn a_restore_stops_at_a_user_of_the_same_name() {
    run(2, async |world| {
        let (old, new) = (world.site("old", 1, &SECURE).await, world.site("new", 1, &SECURE).await);
        old.create("orders", 1, &[]).await;
        allow(&old, "User:ann", "orders").await;
        for (site, user) in [(&old, "ann"), (&new, "ann"), (&new, "bob")] {
            add_user(site, user).await;
        }
        world.env.sleep(SECOND).await;
        world.backup(&old).await;
        let error = world.restore(&new, &RestoreOptions::default()).await.expect_err("a namesake");
        assert!(error.to_string().contains("same names: ann."), "{error}");
        assert_eq!(new.admin().describe_acls(None).await.expect("ACLs"), []);
        let options = RestoreOptions { same_users: vec!["ann".to_owned()], ..Default::default() };
        world.restore(&new, &options).await.expect("a restore");
        assert_eq!(new.admin().describe_acls(None).await.expect("ACLs").len(), 1);
    });
}
