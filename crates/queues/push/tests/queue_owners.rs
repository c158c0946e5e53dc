//! Dead letters and trimming have the permissions of the queue's owner.

use client_core::{AclRule, ResourcePattern, ScramChange, Str};
use job_status::{JobState, NewOwner, Owned};
use queue_admin::Source;
use wire::acl::{ALLOW, DELETE, READ, WRITE};
use wire::extensions::export_credentials_response::ExportedCredential;
use wire::offset_spec::EARLIEST;

use crate::support::{SECOND, World, changes, run, run_as};

const NEEDED: [(i8, &str); 3] = [(READ, "jobs"), (DELETE, "jobs"), (WRITE, "dlq.jobs")];

async fn set_acl(world: &World, needed: (i8, &str), exists: bool) {
    let principal = Str::from_static("User:ann");
    let rules = [AclRule { principal, host: "*".into(), operation: needed.0, permission: ALLOW }];
    let pattern =
        ResourcePattern { resource_type: 2, name: Str::copy_from(needed.1), pattern_type: 3 };
    if exists {
        world.admin.create_acls(&pattern, &rules).await.expect("an ACL");
    } else {
        world.admin.delete_acls(&pattern, &rules).await.expect("a deletion");
    }
}

/// Creates a queue in which each record soon becomes a dead letter, and is then deleted.
async fn expiring_queue(world: &World, owner: Option<&str>) {
    let mut settings = changes(&[("queue.ttl.ms", "1000")]);
    settings.extend(changes(&Vec::from_iter(owner.map(|it| ("queue.principal", it)))));
    let source = Source::NewTopic { partitions: Some(1), retention_ms: None };
    world.create("jobs", source, settings).await.expect("a queue");
}

/// Writes a record, and returns how many dead letters and how many deleted records there are later.
async fn feed(world: &World) -> (i64, i64) {
    world.env.sleep(SECOND).await;
    world.produce("jobs", 0..1, 1).await;
    world.env.sleep(45 * SECOND).await;
    let starts =
        world.admin.offsets(vec![("jobs".into(), 0)], EARLIEST, false).await.expect("offsets");
    let start = starts.into_values().next().expect("a partition").expect("an offset");
    (world.queue("jobs").await.dead_letters.expect("a count"), start)
}

async fn owned(world: &World) -> Owned {
    let list = job_status::list_owned(&world.admin).await.expect("a list");
    assert!(list.unknown.is_empty());
    let [queue] = list.objects.try_into().expect("one object");
    queue
}

async fn adopt(world: &World, owner: NewOwner) {
    let failures = job_status::adopt(&world.admin, &[owned(world).await], &owner).await;
    assert_eq!(failures.expect("a response"), Vec::<String>::new());
    world.env.sleep(SECOND).await;
}

async fn create_ann(world: &World) {
    let key = bytes::Bytes::from_static(&[1; 32]);
    let credential = ExportedCredential {
        user: "ann".into(),
        mechanism: 1,
        iterations: 4_096,
        salt: key.clone(),
        stored_key: key.clone(),
        server_key: key,
        ..Default::default()
    };
    world.admin.import_credential(&credential).await.expect("a user");
}

async fn queue_of_ann(world: &World) {
    create_ann(world).await;
    for needed in NEEDED {
        set_acl(world, needed, true).await;
    }
    expiring_queue(world, Some("User:ann")).await;
    assert_eq!(feed(world).await, (1, 1));
}

#[test]
fn a_queue_waits_while_its_owner_lacks_a_permission_and_then_catches_up() {
    // Without Delete, dead letters go on.
    for (needed, suspended) in NEEDED.into_iter().zip([(1, 1), (2, 1), (1, 1)]) {
        run(1, 3, async |world| {
            queue_of_ann(world).await;
            set_acl(world, needed, false).await;
            assert_eq!(feed(world).await, suspended, "{needed:?}");
            let jobs = job_status::list(&world.admin).await.expect("a list").jobs;
            assert_eq!(
                (&*jobs[0].kind, &*jobs[0].name, jobs[0].state),
                ("queue", "jobs", JobState::Blocked)
            );
            let mut queue = world.queue("jobs").await;
            queue_admin::warn_if_suspended(&world.admin, &mut queue).await;
            assert!(
                queue.warnings.concat().contains("its owner ann is denied"),
                "{:?}",
                queue.warnings
            );
            set_acl(world, needed, true).await;
            assert_eq!(feed(world).await, (3, 3), "{needed:?}");
            assert!(job_status::list(&world.admin).await.expect("a list").jobs.is_empty());
        });
    }
}

#[test]
fn a_queue_waits_while_its_owner_is_disabled() {
    run(2, 1, async |world| {
        queue_of_ann(world).await;
        world.admin.disable_user(&"ann".into(), false).await.expect("a mark");
        assert_eq!(feed(world).await, (1, 1));
        assert_eq!(owned(world).await.suspended.as_deref(), Some("its owner ann is disabled"));
        world.admin.enable_user(&"ann".into()).await.expect("no mark");
        assert_eq!(feed(world).await, (3, 3));
    });
}

#[test]
fn the_queue_of_a_deleted_user_passes_to_a_namesake_only_by_adoption() {
    run(3, 1, async |world| {
        queue_of_ann(world).await;
        let deletion = vec![ScramChange::Delete { mechanism: 1 }];
        world.admin.alter_scram(&"ann".into(), deletion).await.expect("a deletion");
        create_ann(world).await;
        assert_eq!(feed(world).await, (1, 1));
        assert_eq!(owned(world).await.suspended.as_deref(), Some("its owner ann was deleted"));
        adopt(world, NewOwner::User("ann".to_owned())).await;
        assert_eq!(feed(world).await, (3, 3));
    });
}

#[test]
fn a_queue_without_an_owner_works_and_can_be_adopted() {
    run(4, 1, async |world| {
        expiring_queue(world, None).await;
        let update = async |name: &str, value: Option<&str>| {
            let change = [(name.to_owned(), value.map(str::to_owned))].into();
            queue_admin::update(&world.admin, &world.queue("jobs").await, change)
                .await
                .expect("a change");
            world.env.sleep(SECOND).await;
            owned(world).await.owner
        };
        // This is what earlier releases have stored.
        assert_eq!(update("queue.principal", None).await, None);
        assert_eq!(update("queue.backoff.ms", Some("5")).await, None);
        assert_eq!(feed(world).await, (1, 1));
        adopt(world, NewOwner::System).await;
        assert_eq!(update("queue.backoff.ms", Some("6")).await.as_deref(), Some("system"));
        assert_eq!(
            update("queue.trim.enable", Some("false")).await.as_deref(),
            Some("User:ANONYMOUS")
        );
    });
}

#[test]
fn a_user_without_alter_on_the_cluster_cannot_shed_the_ownership() {
    run_as(false, 5, 1, async |world| {
        // Any ACL on the cluster closes it to all others.
        let (cluster_action, describe, describe_configs) = (9, 8, 10);
        let rules = [cluster_action, describe, describe_configs].map(|operation| AclRule {
            principal: "User:ANONYMOUS".into(),
            host: "*".into(),
            operation,
            permission: ALLOW,
        });
        expiring_queue(world, None).await;
        assert_eq!(feed(world).await, (1, 1));
        let cluster =
            ResourcePattern { resource_type: 4, name: "kafka-cluster".into(), pattern_type: 3 };
        world.admin.create_acls(&cluster, &rules).await.expect("ACLs");
        world.env.sleep(SECOND).await;
        for (name, value, is_copy, is_rejected) in [
            ("queue.principal", None, false, false),
            ("queue.principal", Some("system"), false, true),
            ("queue.principal", Some("User:admin"), false, true),
            ("queue.principal", Some("User:admin"), true, false),
            ("queue.principal.groups", Some("admins"), false, false),
        ] {
            let mut change = changes(if is_copy { &[("queue.trim.enable", "true")] } else { &[] });
            change.insert(name.to_owned(), value.map(str::to_owned));
            let result =
                queue_admin::update(&world.admin, &world.queue("jobs").await, change).await;
            assert_eq!(result.is_err(), is_rejected, "{name}={value:?}: {result:?}");
            world.env.sleep(SECOND).await;
            let settings = world.queue("jobs").await.settings;
            let owner = ["queue.principal", "queue.principal.groups"].map(|it| settings.get(it));
            assert_eq!(owner, [Some("User:ANONYMOUS"), None], "{name}={value:?}");
        }
    });
}

#[test]
fn a_new_owner_inherits_nothing_from_the_last_one() {
    run(6, 1, async |world| {
        expiring_queue(world, None).await;
        let names = [
            "queue.principal",
            "queue.principal.host",
            "queue.principal.id",
            "queue.principal.groups",
        ];
        let of_token =
            Vec::from_iter(names.into_iter().zip(["User:eve", "192.0.2.1", "token", "a"]));
        for (change, expected) in [
            (&*of_token, [Some("User:eve"), Some("192.0.2.1"), Some("token"), Some("a")]),
            (&[("queue.principal", "User:ann")][..], [Some("User:ann"), None, None, None]),
        ] {
            let queue = world.queue("jobs").await;
            queue_admin::update(&world.admin, &queue, changes(change)).await.expect("a change");
            world.env.sleep(SECOND).await;
            let settings = world.queue("jobs").await.settings;
            assert_eq!(names.map(|it| settings.get(it)), expected);
        }
    });
}

#[test]
fn the_group_of_an_amqp_queue_has_no_setting_that_an_older_controller_rejects() {
    run(7, 1, async |world| {
        const GROUP_RESOURCE: i8 = 32;
        let groups = [Str::from_static("amqp.q")];
        let set = |name, value| {
            (Str::from_static(name), client_core::ConfigChange::Set(Str::from_static(value)))
        };
        let change = vec![set("queue.topics", "amqp.q"), set("queue.trim.enable", "true")];
        world.admin.alter_configs(GROUP_RESOURCE, &groups[0], change).await.expect("a change");
        world.env.sleep(SECOND).await;
        let mut described =
            world.admin.describe_configs(GROUP_RESOURCE, &groups).await.expect("a response");
        let entries = described.pop().expect("a group").1.expect("settings");
        let is_set = |name: &str| {
            entries.iter().any(|it| it.name == *name && it.value.iter().any(|it| !it.is_empty()))
        };
        assert!(is_set("queue.topics") && !is_set("queue.principal"));
    });
}
