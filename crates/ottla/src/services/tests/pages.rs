//! The console's lists in pages, in a cluster with many topics, ACLs and abandoned groups.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use client_core::{AclRule, Admin, GroupOffset, NewTopic, ResourcePattern, StateTopic};
use env::Sim;
use serde_json::{Value, json};
use wire::Str;
use wire::acl::{GROUP, READ, TOPIC};

use super::permissions::super_user;
use super::{LIMIT, OF_USERS, World, allow, start};

const NODE: &str = "node:of node";
const ALICE: &str = "alice:of alice";

/// A topic `wide` with 30 partitions and a record, for which all groups are late.
fn with_cluster(test: impl AsyncFnOnce(&World)) {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        let cluster = super_user(&world.env);
        let wide = NewTopic { name: "wide".into(), partitions: Some(30), ..NewTopic::default() };
        Admin::new(&cluster).create_topics(vec![wide]).await.unwrap();
        let topic = StateTopic::new(&cluster, "wide".into());
        topic.append("k".into(), Some("v".into()), LIMIT).await.unwrap();
        Box::pin(test(&world)).await;
    });
}

async fn grant(admin: &Admin, user: &str, resource_type: i8, name: &str) {
    let pattern = ResourcePattern { resource_type, name: Str::copy_from(name), pattern_type: 3 };
    let principal = Str::from(format!("User:{user}"));
    let rule = AclRule { principal, host: "*".into(), operation: READ, permission: 3 };
    admin.create_acls(&pattern, &[rule]).await.unwrap();
}

/// Adds a topic, an ACL and an abandoned group for each number, and waits until the groups are late.
async fn grow(world: &World, numbers: Range<usize>) {
    let admin = Admin::new(&super_user(&world.env));
    for number in numbers {
        let name = format!("topic-{number:03}");
        let topic = NewTopic { name: Str::copy_from(&name), ..NewTopic::default() };
        admin.create_topics(vec![topic]).await.unwrap();
        grant(&admin, "bob", TOPIC, &name).await;
        let first = || GroupOffset { offset: 0, leader_epoch: -1, metadata: Str::new() };
        let offsets = (0..30).map(|partition| ((Str::from("wide"), partition), first())).collect();
        let group = Str::from(format!("group-{number:03}"));
        admin.alter_group_offsets(&group, &offsets).await.unwrap();
    }
    world.env.sleep(Duration::from_secs(400)).await;
}

async fn get(world: &World, user: &str, path: &str) -> Value {
    let (status, body) = world.send("console", user, &format!("GET /api/{path}")).await;
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

fn rows<'a>(response: &'a Value, list: &str) -> &'a [Value] {
    response[list].as_array().unwrap()
}

#[test]
fn a_page_has_the_same_size_in_a_cluster_five_times_as_large() {
    const PATHS: [&str; 7] = [
        "overview?fold=true",
        "alerts?fold=true&limit=10",
        "problems?limit=10",
        "topics?limit=10&sort=-lag",
        "topics/wide?limit=10",
        "groups?limit=10",
        "access?limit=10",
    ];
    with_cluster(async |world| {
        let mut sizes = Vec::new();
        for numbers in [0..20, 20..100] {
            grow(world, numbers).await;
            // This waits for a complete survey.
            get(world, NODE, "groups").await;
            let mut now = Vec::new();
            for path in PATHS {
                let mut response = get(world, NODE, path).await;
                // The overview's samples grow with time, up to a bound.
                response["traffic"] = Value::Null;
                now.push(response.to_string().len());
            }
            sizes.push(now);
        }
        for (at, path) in PATHS.iter().enumerate() {
            let (small, large) = (sizes[0][at], sizes[1][at]);
            assert!(large < small + 300, "{path}: {small} bytes, then {large}");
        }
        let overview = get(world, NODE, "overview?fold=true").await;
        let [fold] = rows(&overview, "problems") else { panic!("{overview}") };
        assert_eq!(fold["title"], "100 consumer groups are behind");
        assert_eq!(overview["verdict"], "The cluster is available, with 100 warnings.");
        let listed = get(world, NODE, &fold["link"].as_str().unwrap()[1..]).await;
        assert_eq!(listed["pages"]["problems"]["total"], fold["count"]);
    });
}

#[test]
fn pages_have_each_row_of_the_whole_list_once() {
    with_cluster(async |world| {
        grow(world, 0..23).await;
        get(world, NODE, "groups").await;
        for (whole, paged, list, sort, identity) in [
            ("groups", "groups", "groups", "-lag", "id"),
            ("topics", "topics", "topics", "records", "name"),
            ("topics/wide", "topics/wide", "partitions", "-end", "partition"),
            ("topics/wide", "topics/wide", "groups", "state", "id"),
            ("groups/group-001", "groups/group-001", "partitions", "lag_ms", "partition"),
            ("access", "access", "rules", "principal", "name"),
            ("overview", "problems", "problems", "-since", "subject"),
        ] {
            let identities = |response: &Value| -> Vec<String> {
                rows(response, list).iter().map(|row| row[identity].to_string()).collect()
            };
            let whole = get(world, NODE, whole).await;
            let mut expected = identities(&whole);
            assert!(expected.len() >= 23 && whole.get("pages").is_none(), "{paged}: {whole}");
            let mut seen = Vec::new();
            for offset in (0..expected.len() + 7).step_by(7) {
                let path = format!("{paged}?limit=7&{list}.offset={offset}&{list}.sort={sort}");
                let page = get(world, NODE, &path).await;
                assert_eq!(page["pages"][list]["matching"], expected.len(), "{path}");
                assert!(rows(&page, list).len() <= 7, "{path}");
                seen.extend(identities(&page));
            }
            seen.sort();
            expected.sort();
            assert_eq!(seen, expected, "{paged}");
        }
        // A caller that asks for no page gets nothing shortened.
        let wide = get(world, NODE, "topics/wide").await;
        assert_eq!(rows(&wide["topic"], "groups").len(), 23);
        assert!(wide["topic"].get("group_count").is_none());
        let alerts = get(world, NODE, "alerts").await;
        assert_eq!(rows(&alerts, "problems").len(), 23);
        assert!(alerts["problems"][0].get("delivery_note").is_some());
        for path in ["topics?limit=1001", "groups?sort=x", "problems?type=x", "overview?fold=1"] {
            let (status, _) = world.send("console", NODE, &format!("GET /api/{path}")).await;
            assert_eq!(status, 400, "{path}");
        }
    });
}

#[test]
fn counts_and_examples_are_of_what_the_user_may_see() {
    with_cluster(async |world| {
        let cluster = super_user(&world.env);
        allow(&cluster, "alice", READ, "wide").await;
        let own: BTreeSet<String> = (10..17).map(|number| format!("group-{number:03}")).collect();
        for group in &own {
            grant(&Admin::new(&cluster), "alice", GROUP, group).await;
        }
        grow(world, 0..20).await;
        for (user, count) in [(NODE, 20), (ALICE, 7)] {
            assert_eq!(get(world, user, "groups?limit=0").await["pages"]["groups"]["total"], count);
            let problems = get(world, user, "problems?limit=0").await;
            assert_eq!(problems["pages"]["problems"]["total"], count);
            let wide = get(world, user, "topics/wide?limit=0").await;
            assert_eq!(wide["pages"]["groups"]["total"], count);
            assert_eq!(wide["topic"]["group_count"], count);
            assert_eq!(get(world, user, "overview?fold=true").await["problems"][0]["count"], count);
        }
        let overview = get(world, ALICE, "overview?fold=true").await;
        let examples = rows(&overview["problems"][0], "examples");
        assert!(examples.iter().all(|it| own.contains(it["subject"].as_str().unwrap())));
        let none_of =
            |total: usize| json!({"offset": 0, "limit": 100, "matching": 0, "total": total});
        assert_eq!(get(world, ALICE, "topics?search=topic-").await["pages"]["topics"], none_of(1));
        assert_eq!(get(world, ALICE, "groups?search=-00").await["pages"]["groups"], none_of(7));
    });
}
