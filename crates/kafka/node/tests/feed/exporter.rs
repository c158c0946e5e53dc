//! The feed names what its reader may export, though not describe.

use client_core::{AclRule, Admin, ConfigResource, ResourcePattern};
use wire::acl::{ALL, ALLOW, ALTER, CLUSTER, DENY, DESCRIBE_CONFIGS, GROUP, LITERAL};

use super::reader::Reader;
use crate::support::*;

const AUTHORIZER: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
];
const GROUP_CONFIG: i8 = 32;
const SETTING: &str = "consumer.session.timeout.ms";

fn pattern(resource_type: i8, name: &'static str) -> ResourcePattern {
    ResourcePattern { resource_type, name: name.into(), pattern_type: LITERAL }
}

fn rule(permission: i8, operation: i8) -> AclRule {
    AclRule { principal: "User:ANONYMOUS".into(), host: "*".into(), operation, permission }
}

#[test]
fn the_settings_of_a_group_are_named_to_a_user_who_may_only_export_them() {
    on_a_node(1, async |broker, user| {
        let _node = start_with(&broker.start(), AUTHORIZER).await;
        let cluster = client(&user.start());
        let admin = Admin::new(&cluster);
        let whole = pattern(CLUSTER, "kafka-cluster");
        let rules = [rule(ALLOW, ALL), rule(DENY, DESCRIBE_CONFIGS)];
        admin.create_acls(&pattern(GROUP, "g"), &rules).await.expect("ACLs");
        admin.create_acls(&whole, &rules).await.expect("ACLs");
        let mut reader = Reader::new(&cluster);
        reader.refresh().await;
        set_config(&cluster, GROUP_CONFIG, "g", SETTING, "50000").await;
        let named = Vec::from_iter(reader.refresh().await.configs);
        assert_eq!(named, [ConfigResource { kind: GROUP_CONFIG, name: "g".into() }]);

        admin.create_acls(&whole, &[rule(DENY, ALTER)]).await.expect("an ACL");
        reader.refresh().await;
        set_config(&cluster, GROUP_CONFIG, "g", SETTING, "51000").await;
        let changes = reader.refresh().await;
        assert!(!changes.is_unlisted && changes.configs.is_empty(), "{changes:?}");
    });
}
