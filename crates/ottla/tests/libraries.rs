//! The serdes of `ottla-client` and `ottla-streams` against the Schema Registry of a node.

use ottla_client::{Admin, Config, Consumer, NewTopic, Producer, ProducerRecord, TopicPartition};
use ottla_streams::Serde;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::process::Process;

const PERSON: &str = r#"{"type": "record", "name": "Person", "fields": [
    {"name": "ssn", "type": "string"}, {"name": "city", "type": "string"}]}"#;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Person {
    ssn: String,
    city: String,
}

fn person(ssn: &str) -> Person {
    Person { ssn: ssn.to_owned(), city: "Oslo".to_owned() }
}

/// Registers a version of the topic `t` with this transform for readers.
async fn register(url: &str, expr: &str) {
    let env = env::Env::current().expect("a runtime");
    let client = schema_client::Client::from_settings(&env, url, |_| None).expect("a URL");
    let body = json!({"schema": PERSON, "ruleSet": {"domainRules": [
        {"name": "mask", "kind": "TRANSFORM", "type": "CEL_FIELD", "mode": "READ", "expr": expr},
    ]}});
    let sent = client.send(web::Method::POST, "/subjects/t-value/versions", body.to_string());
    Box::pin(sent).await.expect("a version");
}

/// Writes a record whose schema has no rule, and reads it back.
async fn stored_record(node: &Process, url: &str) -> ottla_client::ConsumerRecord {
    let config = Config::new(&format!("127.0.0.1:{}", node.port));
    let admin = Admin::new(&config).expect("an admin client");
    admin.create_topic(NewTopic::new("t").partitions(1)).await.expect("a topic");
    let registry = ottla_client::registry::SchemaRegistry::new(url).expect("a URL");
    let serde = registry.avro(PERSON).expect("a schema");
    let bytes = serde.serialize("t", &person("secret")).await.expect("a value");
    let producer = Producer::new(&config).expect("a producer");
    let delivery = producer.send(ProducerRecord::new("t").value(bytes)).await.expect("room");
    delivery.await.expect("an offset");
    let mut consumer =
        Consumer::new(&config.set("auto.offset.reset", "earliest")).expect("a consumer");
    consumer.assign(&[TopicPartition::new("t", 0)]);
    consumer.recv().await.expect("a record")
}

#[test]
fn both_libraries_apply_a_mask_and_stop_at_one_that_cannot_run() {
    let node = Process::start_with("libraries", "group.initial.rebalance.delay.ms=0\n");
    let url = format!("http://127.0.0.1:{}", node.schemas_port);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let record = runtime.block_on(Box::pin(stored_record(&node, &url)));
    for (expr, expected) in [("name == 'ssn' ; '***'", Some(person("***"))), ("hash(value)", None)]
    {
        // A registry that is running looks for new rules only every 10 seconds.
        let of_client = runtime.block_on(Box::pin(async {
            register(&url, expr).await;
            let registry = ottla_client::registry::SchemaRegistry::new(&url).unwrap();
            let read = registry.avro(PERSON).unwrap().deserialize::<Person>(&record).await;
            read.map(Option::unwrap).map_err(|error| error.to_string())
        }));
        let registry = ottla_streams::registry::SchemaRegistry::new(&url).unwrap();
        let serde = registry.avro(PERSON).unwrap();
        let of_streams = Serde::<Person>::deserialize(&serde, "t", record.value().unwrap());
        for read in [of_client, of_streams.map_err(|error| error.to_string())] {
            assert_eq!(read.as_ref().ok(), expected.as_ref(), "{read:?}");
            assert!(
                read.as_ref().err().is_none_or(|it| it.contains("the rule 'mask'")),
                "{read:?}"
            );
        }
    }
}
