//! Who may see and restore deleted topics, and how many are kept.

use wire::ErrorCode::{PolicyViolation, UnknownTopicId};

use super::*;

async fn trashed(by: &Admin) -> Vec<String> {
    let topics = by.list_trash().await.expect("a list").topics;
    topics.iter().map(|it| format!("{} by {}", it.name, it.deleted_by)).collect()
}

#[test]
fn the_trash_of_a_tenant_is_its_own_and_ends_with_it() {
    with_tenants(AUTHORIZER, async |world| {
        let (acme, names) = (world.user("acme/admin"), [Str::from("t")]);
        let id = create(&acme, topic("t", 2)).await.expect("a topic");
        acme.delete_topics(&names).await.expect("a response");
        assert_eq!(trashed(&acme).await, ["t by User:admin"]);
        for other in ["globex/admin", "acme/ann", "bob"].map(|name| world.user(name)) {
            assert!(trashed(&other).await.is_empty());
            assert!(other.restore_topic(id, &names[0], false).await.is_err());
            assert_refused(other.erase_trash(id).await, UnknownTopicId, "");
        }
        let moved = world.operator.restore_topic(id, &"globex.t".into(), false).await;
        assert_refused(moved, PolicyViolation, "tenant");
        acme.restore_topic(id, &names[0], false).await.expect("a restore");
        assert_eq!(topics(&acme).await, ["t"]);
        acme.delete_topics(&names).await.expect("a response");
        world.set("acme", &[("state", "deleted")]).await;
        world.env.sleep(Duration::from_secs(1)).await;
        assert!(trashed(&world.operator).await.is_empty());
    });
}

#[test]
fn the_deletions_of_others_do_not_displace_a_tenants_topic() {
    with_tenants(&[], async |world| {
        let (acme, admin) = (world.user("acme/admin"), &world.operator);
        create(&acme, topic("t", 1)).await.expect("a topic");
        acme.delete_topics(&["t".into()]).await.expect("a response");
        world.env.sleep(Duration::from_secs(1)).await;
        let names = Vec::from_iter((0..1_000).map(|nth| Str::from(format!("t{nth}"))));
        admin.create_topics(names.iter().map(|it| topic(it, 1)).collect()).await.expect("topics");
        admin.delete_topics(&names).await.expect("a response");
        world.env.sleep(Duration::from_secs(5)).await;
        assert_eq!(trashed(admin).await.len(), 1_000);
        assert_eq!(trashed(&acme).await, ["t by User:admin"]);
    });
}

#[test]
fn routine_deletions_are_bounded_and_displace_no_other_topic() {
    with_tenants(&[], async |world| {
        let admin = &world.operator;
        create(admin, topic("orders", 1)).await.expect("a topic");
        admin.delete_topics(&["orders".into()]).await.expect("a response");
        let names = Vec::from_iter((0..1_000).map(|nth| Str::from(format!("{nth}-repartition"))));
        admin.create_topics(names.iter().map(|it| topic(it, 1)).collect()).await.expect("topics");
        admin.delete_topics(&names).await.expect("a response");
        world.env.sleep(Duration::from_secs(5)).await;
        let kept = trashed(admin).await;
        assert!(kept.len() == 1_000 && kept.iter().any(|it| it == "orders by User:node"));
    });
}

#[test]
fn removed_records_are_hidden_from_other_tenants_and_users() {
    use client_core::{Producer, ProducerConfig, ProducerRecord, Undone};
    with_tenants(AUTHORIZER, async |world| {
        let acme = world.user("acme/admin");
        let id = create(&acme, topic("t", 1)).await.expect("a topic");
        let producer = Producer::new(acme.cluster(), ProducerConfig::default());
        let record = ProducerRecord { topic: "t".into(), ..Default::default() };
        producer.send(record).await.expect("room").settled().await.expect("an offset");
        acme.delete_records([((Str::from("t"), 0), 1)].into()).await.expect("a response");
        let plans = acme.plan_record_restore(None, Undone::All).await.expect("a plan");
        assert_eq!(plans[0].to_string(), "t-0: restore offsets 0 to 0");
        for other in ["globex/admin", "acme/ann", "bob"].map(|name| world.user(name)) {
            assert!(other.plan_record_restore(None, Undone::All).await.expect("a plan").is_empty());
            assert!(other.restore_records(&plans).await.is_err());
            assert!(other.erase_trashed_records(id).await.is_err());
        }
        assert_eq!(acme.plan_record_restore(None, Undone::All).await.expect("a plan"), plans);
        acme.restore_records(&plans).await.expect("a restore");
    });
}
