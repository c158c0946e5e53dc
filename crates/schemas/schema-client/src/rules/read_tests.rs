use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::Duration;

use env::Env;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::tests::{LANGUAGES, PERSON};
use crate::{Client, Decoder, ParsedSchema, Part, ReadError, ReadRules, Records, Registry, Style};

const MASKED: &str = r#"{"ssn":"***","age":7,"mails":["***"]}"#;

/// The versions of the subject `t-value`, whose IDs count from 1.
#[derive(Default)]
struct Subject {
    versions: Mutex<Vec<Value>>,
    /// The status of every response, unless it is 0.
    failure: AtomicU16,
    requests: AtomicUsize,
}

impl web::Handler for Subject {
    fn answer(&self, request: web::Request) -> web::Answering {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let versions = self.versions.lock();
        let found = match request.path.strip_prefix("/schemas/ids/") {
            Some(id) => versions.iter().find(|it| it["id"].as_i64() == id.parse().ok()),
            None => versions.last().filter(|_| request.path == "/subjects/t-value/versions/latest"),
        };
        let failure = self.failure.load(Ordering::Relaxed);
        web::ready(match found {
            _ if failure != 0 => web::Response::text(failure, "failed"),
            Some(found) => web::Response::text(200, found.to_string()),
            None => web::Response::text(404, "unknown"),
        })
    }
}

impl Subject {
    /// Registers a version, and returns a record of it that no rule has touched.
    fn register(&self, language: [&str; 2], rule_set: &Value) -> Vec<u8> {
        let mut versions = self.versions.lock();
        let id = versions.len() + 1;
        versions.push(
            json!({"id": id, "schemaType": language[0], "schema": language[1], "ruleSet": rule_set}),
        );
        let mut plain = ParsedSchema::unregistered(language[0], language[1]).unwrap();
        plain.id = id.try_into().unwrap();
        plain.encode(PERSON, Style::Readable, None).unwrap().unwrap().to_vec()
    }
}

fn setup(env: &Env) -> (Arc<Subject>, Client) {
    let subject = Arc::new(Subject::default());
    let client = Client::in_process(env, Arc::<Subject>::clone(&subject));
    (subject, client)
}

fn mask(more: &Value) -> Value {
    let mut rule = json!({
        "name": "mask", "kind": "TRANSFORM", "type": "CEL_FIELD", "mode": "READ", "tags": ["PII"],
        "expr": "'***'",
    });
    rule.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({"domainRules": [rule]})
}

/// The JSON that a new reader gets, or its error.
async fn read(env: &Env, subject: &Arc<Subject>, record: &[u8]) -> String {
    let registry = Registry::from(Client::in_process(env, Arc::<Subject>::clone(subject)));
    let mut decoder = Decoder::new(&registry, Style::Readable);
    let decoded = decoder.decode("t", Part::Value, record, &[]).await;
    decoded.map_or_else(|error| error.message, |it| it.unwrap().json)
}

#[test]
fn a_mask_also_covers_records_of_a_version_without_its_tags() {
    let env = Env::sim(1);
    env.block_on(async {
        for language in LANGUAGES {
            let (subject, _) = setup(&env);
            let untagged = language[1].replace("PII", "OTHER");
            let old = subject.register([language[0], &untagged], &Value::Null);
            assert_eq!(read(&env, &subject, &old).await, PERSON);
            let new = subject.register(language, &mask(&json!({})));
            for record in [&old, &new] {
                assert_eq!(read(&env, &subject, record).await, MASKED, "{}", language[0]);
            }
        }
    });
}

#[test]
fn the_mode_and_the_type_decide_what_a_reader_does() {
    const STOPS: &str = "for readers, which Ottla cannot apply";
    let env = Env::sim(1);
    env.block_on(async {
        for (more, enable_at, expected) in [
            (json!({"mode": "WRITEREAD"}), "ALL", MASKED),
            (json!({"mode": "WRITE"}), "ALL", PERSON),
            (json!({"mode": "WRITE"}), "GATEWAY", MASKED),
            (json!({}), "NONE", PERSON),
            (json!({"disabled": true}), "ALL", PERSON),
            (json!({"onFailure": "NONE"}), "ALL", MASKED),
            (json!({"type": "ENCRYPT", "mode": "WRITEREAD"}), "ALL", PERSON),
            (json!({"type": "ENCRYPT", "mode": "WRITEREAD"}), "SERVER", STOPS),
            (json!({"type": "REDACT"}), "ALL", STOPS),
            (json!({"type": "REDACT", "onFailure": "ERROR,NONE"}), "ALL", PERSON),
            (json!({"expr": "hash(value)"}), "ALL", STOPS),
            (json!({"kind": "CONDITION", "expr": "value == ''"}), "ALL", "rule 'mask' failed"),
            (json!({"kind": "CONDITION", "expr": "false", "mode": "WRITEREAD"}), "ALL", PERSON),
        ] {
            let (subject, _) = setup(&env);
            let mut rules = mask(&more);
            rules["enableAt"] = enable_at.into();
            let found = read(&env, &subject, &subject.register(LANGUAGES[0], &rules)).await;
            assert!(found.contains(expected), "{rules}: {found}");
        }
    });
}

#[test]
fn only_a_rule_of_the_same_name_lifts_that_of_a_stored_record() {
    let env = Env::sim(1);
    env.block_on(async {
        for (own, latest, expected) in [
            (json!({"type": "REDACT"}), mask(&json!({})), MASKED),
            (json!({"type": "REDACT"}), mask(&json!({"disabled": true})), PERSON),
            (json!({}), mask(&json!({"mode": "WRITE"})), MASKED),
            (json!({}), Value::Null, MASKED),
            (json!({}), mask(&json!({"name": "c", "kind": "CONDITION", "expr": "false"})), MASKED),
        ] {
            let (subject, _) = setup(&env);
            let record = subject.register(LANGUAGES[0], &mask(&own));
            subject.register(LANGUAGES[0], &latest);
            assert_eq!(read(&env, &subject, &record).await, expected, "{own} {latest}");
        }
    });
}

#[test]
fn a_running_reader_learns_a_mask_and_keeps_it_whatever_the_registry_responds() {
    let env = Env::sim(1);
    env.block_on(async {
        let (subject, client) = setup(&env);
        let rules = ReadRules::for_rows(&env);
        let apply =
            async |record: &[u8]| rules.apply(&client, "t", Part::Value, record, None).await;
        let old = subject.register(LANGUAGES[0], &Value::Null);
        assert_eq!(apply(&old).await, Ok(None));
        let new = subject.register(LANGUAGES[0], &mask(&json!({})));
        for status in [0, 401, 403, 404, 503] {
            subject.failure.store(status, Ordering::Relaxed);
            env.sleep(Duration::from_secs(61)).await;
            assert!(apply(&old).await.unwrap().is_some(), "{status}");
        }
        assert!(matches!(apply(&new).await, Err(ReadError::Unavailable(_))));

        subject.failure.store(0, Ordering::Relaxed);
        let as_key = rules.apply(&client, "t", Part::Key, &new, None).await;
        assert!(matches!(as_key, Err(ReadError::Blocked(_))), "{as_key:?}");
    });
}

#[test]
fn a_value_without_an_id_must_have_the_latest_version() {
    let env = Env::sim(1);
    env.block_on(async {
        let (subject, client) = setup(&env);
        let record = subject.register(LANGUAGES[2], &mask(&json!({})));
        let records = Records { topic: "t", part: Part::Value, id: None };
        let rules = ReadRules::new(&env).find(&client, records, None).await.unwrap().unwrap();
        assert_eq!(rules.apply(&record[5..], None).unwrap().unwrap(), MASKED);
        assert!(matches!(rules.apply(b"ssn=123", None), Err(ReadError::Record(_))));
    });
}

#[test]
fn binary_data_costs_few_requests() {
    let env = Env::sim(1);
    env.block_on(async {
        let (subject, client) = setup(&env);
        let rules = ReadRules::new(&env);
        for number in 1..1_000_u64 {
            let bytes = (number << 24).to_be_bytes();
            assert_eq!(rules.apply(&client, "numbers", Part::Key, &bytes, None).await, Ok(None));
        }
        assert!(subject.requests.load(Ordering::Relaxed) < 50);
    });
}
