//! The change feed has only what its reader may see, also after its permissions have changed.

use client_core::{AclRule, ResourcePattern};
use wire::acl::{CLUSTER, GROUP};

use super::*;
use crate::feed::commit;
use crate::feed::reader::Reader;

fn describe_acl(principal: &str, resource_type: i8, name: &str) -> [(ResourcePattern, AclRule); 1] {
    let pattern = ResourcePattern { resource_type, name: Str::copy_from(name), pattern_type: 3 };
    let principal = Str::copy_from(principal);
    [(pattern, AclRule { principal, host: "*".into(), operation: 8, permission: 3 })]
}

/// What a reader knows, after it was compared with its user's own requests.
async fn known(reader: &mut Reader, user: &Admin) -> String {
    reader.refresh().await;
    reader.assert_equals_scan(user).await;
    let mut names = Vec::from_iter(reader.replicas.replicas(1).map(|(at, _)| at.0.to_string()));
    for (id, group) in reader.groups.groups() {
        names.push(format!("{id}:{}", group.offsets.len()));
    }
    names.join(" ")
}

#[test]
fn a_reader_gains_and_loses_what_its_acls_show() {
    with_tenants(AUTHORIZER, async |world| {
        let (operator, bob) = (&world.operator, world.user("bob"));
        for name in ["a", "b"] {
            create(operator, topic(name, 1)).await.expect("a topic");
            commit(operator, "g", name, 0).await;
        }
        let mut reader = Reader::new(bob.cluster());
        assert_eq!(known(&mut reader, &bob).await, "");
        let acls = [
            (describe_acl("User:bob", TOPIC, "a"), "a"),
            (describe_acl("User:*", GROUP, "g"), "a g:1"),
            (describe_acl("DeveloperRead@User:bob", TOPIC, "b"), "a b g:2"),
        ];
        for (acl, expected) in &acls {
            operator.create_all_acls(acl).await.expect("an ACL");
            assert_eq!(known(&mut reader, &bob).await, *expected);
        }

        // Other users' ACLs and hidden things cost this reader nothing, and tell it nothing.
        operator.create_all_acls(&describe_acl("User:carol", TOPIC, "a")).await.expect("an ACL");
        create(operator, topic("hidden", 1)).await.expect("a topic");
        set(operator, (TOPIC, "a"), "retention.ms", "99999999").await.expect("a setting");
        commit(operator, "g", "hidden", 0).await;
        commit(operator, "other", "a", 0).await;
        assert_eq!(reader.refresh().await, ::feed::MetadataChanges::default());
        assert_eq!(known(&mut reader, &bob).await, "a b g:2");

        for (acl, _) in &acls {
            operator.delete_all_acls(acl).await.expect("a deletion");
        }
        assert_eq!(known(&mut reader, &bob).await, "");
        let on_cluster = describe_acl("User:bob", CLUSTER, "kafka-cluster");
        operator.create_all_acls(&on_cluster).await.expect("an ACL");
        reader.refresh().await;
        let groups = reader.groups.groups();
        assert!(
            groups.len() == 2 && groups.values().all(|it| it.is_denied && it.offsets.is_empty())
        );
    });
}

#[test]
fn a_tenant_has_its_own_things_under_its_own_names() {
    with_tenants(AUTHORIZER, async |world| {
        let [acme, ann, globex] =
            ["acme/admin", "acme/ann", "globex/admin"].map(|it| world.user(it));
        let mut of_acme = Reader::new(acme.cluster());
        let mut of_ann = Reader::new(ann.cluster());
        of_acme.refresh().await;
        of_ann.refresh().await;
        for (admin, name) in [(&acme, "orders"), (&globex, "secret"), (&world.operator, "ops")] {
            create(admin, topic(name, 1)).await.expect("a topic");
            set(admin, (TOPIC, name), "retention.ms", "99999999").await.expect("a setting");
            commit(admin, name, name, 0).await;
        }
        globex.create_all_acls(&describe_acl("User:ann", TOPIC, "secret")).await.expect("an ACL");
        let expected = ::feed::MetadataChanges {
            topics: ["orders".into()].into(),
            configs: [client_core::ConfigResource { kind: TOPIC, name: "orders".into() }].into(),
            ..Default::default()
        };
        assert_eq!(of_acme.refresh().await, expected);
        assert_eq!(known(&mut of_acme, &acme).await, "orders orders:1");
        assert_eq!(known(&mut of_ann, &ann).await, "");
        acme.create_all_acls(&describe_acl("User:ann", TOPIC, "orders")).await.expect("an ACL");
        assert_eq!(known(&mut of_ann, &ann).await, "orders");
    });
}
