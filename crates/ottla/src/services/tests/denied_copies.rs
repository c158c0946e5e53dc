//! Whoever may not read a topic may not read its branches and restored copies.

use client_core::{AclRule, Admin, ResourcePattern};
use wire::Str;
use wire::acl::{ALL, DENY, LITERAL, PREFIXED, READ, WRITE};

use super::history::{SECOND, on_one_node, run};
use super::recovering::exit_code;

const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

fn topics(name: &str, pattern_type: i8) -> ResourcePattern {
    ResourcePattern { resource_type: 2, name: Str::copy_from(name), pattern_type }
}

fn denial(user: &str, operation: i8) -> AclRule {
    let principal = Str::from(format!("User:{user}"));
    AclRule { principal, host: Str::from_static("*"), operation, permission: DENY }
}

async fn rules_naming(admin: &Admin, topic: &str) -> Vec<AclRule> {
    let acls = admin.describe_acls(Some(&topics(topic, LITERAL))).await.unwrap();
    let mut rules: Vec<_> = acls.into_iter().map(|(_, rule)| rule).collect();
    rules.sort();
    rules
}

#[test]
fn a_copy_is_denied_to_those_who_may_not_read_its_source() {
    on_one_node(&AUTHORIZER, async |world, admin| {
        run(&world, "topic create pay2 --partitions 1").await;
        run(&world, "record write pay2 a").await;
        run(&world, "backup create file:///backups").await;
        let acls = [
            (topics("pay2", LITERAL), denial("cat", READ)),
            (topics("pay", PREFIXED), denial("dan", ALL)),
            (topics("pay2", LITERAL), denial("eve", WRITE)),
        ];
        admin.create_all_acls(&acls).await.unwrap();
        world.env.sleep(SECOND).await;

        run(&world, "topic branch pay2 pay2-test").await;
        assert_eq!(rules_naming(&admin, "pay2-test").await, [denial("cat", READ)]);
        run(&world, "backup restore file:///backups --topic pay2=copy --execute").await;
        assert_eq!(rules_naming(&admin, "copy").await, [denial("cat", READ), denial("dan", READ)]);

        // An existing topic, and a name that an ACL takes for all topics.
        for name in ["t", "*"] {
            let words = format!("topic branch pay2 {name}");
            assert_eq!(Box::pin(exit_code(&world.env, "broker", &words)).await, 1);
            assert!(rules_naming(&admin, name).await.is_empty(), "{name}");
        }
    });
}
