//! The key of a tenant: all of its topics get it, and destroying it erases them.

use client_core::{Producer, ProducerConfig, ProducerRecord};
use wire::ErrorCode::{InvalidConfig, KafkaStorageError, PolicyViolation};

use super::*;

const SETTINGS: &[(&str, &str)] =
    &[("encryption.key.file", "/keys"), ("encryption.key.check.interval.ms", "1000")];
const KEY: &str = "a:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
const SECRET: &str = "marker-of-a-secret";

fn with_key(name: &str, key: &'static str) -> NewTopic {
    NewTopic { configs: vec![("encryption.key".into(), key.into())], ..topic(name, 1) }
}

async fn end_of_t(by: &Admin) -> Result<i64, Error> {
    let mut found = by.list_offsets([(("t".into(), 0), -1)].into(), false).await?;
    found.pop_first().expect("a partition").1.map(|it| it.offset)
}

#[test]
fn destroying_its_key_erases_a_tenant_and_no_other() {
    with_tenants(SETTINGS, async |world| {
        let files = world.of_node.files();
        files.write_atomically("/keys", KEY.as_bytes()).expect("a key file");
        world.set("acme", &[("encryption.key", "a")]).await;
        let (acme, globex) = (world.user("acme/admin"), world.user("globex/admin"));
        assert_refused(create(&acme, with_key("x", "b")).await, InvalidConfig, "cannot name");
        assert_refused(create(&globex, with_key("x", "a")).await, PolicyViolation, "cannot choose");
        create(&acme, with_key("copy", "a")).await.expect("the key that it gets anyway");
        create(&world.operator, topic("_schemas.tenant.acme", 1)).await.expect("a topic");
        for admin in [&acme, &globex] {
            create(admin, topic("t", 1)).await.expect("a topic");
            let producer = Producer::new(admin.cluster(), ProducerConfig::default());
            let value = Some(SECRET.into());
            let record = ProducerRecord { topic: "t".into(), value, ..Default::default() };
            producer.send(record).await.expect("room").settled().await.expect("an offset");
        }
        let late = set(&world.operator, (BROKER, ""), "tenant.globex.encryption.key", "a").await;
        assert_refused(late, InvalidConfig, "globex.t is not encrypted");
        let removal =
            vec![("tenant.acme.encryption.key".into(), client_core::ConfigChange::Delete)];
        let removed = world.operator.alter_configs(BROKER, &wire::Str::new(), removal).await;
        assert_refused(removed, InvalidConfig, "cannot be removed");
        let segment = |tenant| files.read(format!("/data/{tenant}.t-0/00000000000000000000.log"));
        let is_clear =
            |tenant| String::from_utf8_lossy(&segment(tenant).expect("a file")).contains(SECRET);
        assert!(is_clear("globex") && !is_clear("acme"));
        let schemas = world.operator.encryption_of(&["_schemas.tenant.acme".into()]).await;
        assert_eq!(schemas.expect("a topic").map(|it| it.1).as_deref(), Some("a"));

        files.write_atomically("/keys", b"").expect("a key file");
        world.env.sleep(Duration::from_secs(5)).await;
        assert_refused(end_of_t(&acme).await, KafkaStorageError, "");
        assert_eq!(end_of_t(&globex).await.expect("an offset"), 1);
    });
}
