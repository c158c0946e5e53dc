//! Validation, matching and counting.

use serde_json::json;
use wire::ApiKey;

use super::*;

const COMMIT: Sender<'static> =
    Sender { api: ApiKey::OffsetCommit, client_id: "app", node: 1, seen_by: None };

fn add(faults: &Faults, spec: Value) -> Result<Value, Error> {
    faults.add(serde_json::from_value(spec)?)
}

fn fire(faults: &Faults) -> Option<u64> {
    let partitions = vec![("a".into(), Some(0)), ("b".into(), Some(1))];
    faults.fire(COMMIT, &Subject { groups: vec!["g".into()], partitions }).map(|fault| fault.id)
}

#[test]
fn the_oldest_fault_that_neither_skips_nor_is_spent_fires() {
    let faults = Faults::new(1);
    add(&faults, json!({"disconnect": true, "skip": 1, "times": 2})).unwrap();
    add(&faults, json!({"delay_ms": 1, "times": 2})).unwrap();
    assert_eq!([(); 5].map(|()| fire(&faults)), [Some(2), Some(1), Some(1), Some(2), None]);
    assert_eq!(
        faults.remove("2").unwrap(),
        json!({"id": 2, "delay_ms": 1, "times": 2, "fired": 2})
    );
    assert!(faults.get("2").is_err());
}

#[test]
fn every_given_field_must_match() {
    let matching = json!({
        "api": "OffsetCommit", "topic": "a", "partition": 0, "group": "g", "client_id": "app",
        "node": 1, "disconnect": true,
    });
    let others = json!({
        "api": "TxnOffsetCommit", "topic": "b", "partition": 1, "group": "h", "client_id": "other",
        "node": 2,
    });
    let faults = Faults::new(3);
    for (field, other) in others.as_object().unwrap() {
        let mut spec = matching.clone();
        spec[field] = other.clone();
        add(&faults, spec).unwrap();
        assert_eq!(fire(&faults), None, "{field}");
    }
    add(&faults, matching).unwrap();
    assert_eq!(fire(&faults), Some(7));
}

#[test]
fn a_request_that_cannot_carry_the_error_does_not_use_it_up() {
    let faults = Faults::new(1);
    add(&faults, json!({"api": "Metadata", "error": "LEADER_NOT_AVAILABLE"})).unwrap();
    assert!(faults.fire(Sender { api: ApiKey::Metadata, ..COMMIT }, &Subject::default()).is_none());
}

#[test]
fn a_fault_that_cannot_fire_is_rejected() {
    for (spec, message) in [
        (json!({"api": "Produce"}), "exactly one"),
        (json!({"disconnect": false}), "exactly one"),
        (json!({"disconnect": true, "delay_ms": 1}), "exactly one"),
        (json!({"delay_ms": 3_600_001}), "at most"),
        (json!({"error": "NOT_COORDINATOR"}), "with error, api must be"),
        (json!({"api": "ListGroups", "error": "NOT_COORDINATOR"}), "with error, api must be"),
        (json!({"api": "Produce", "error": "NONE"}), "not a Kafka error"),
        (json!({"api": "Vote", "delay_ms": 1}), "not a broker API"),
        (json!({"api": "Fetch", "group": "g", "delay_ms": 1}), "with group"),
        (json!({"api": "EndTxn", "topic": "t", "delay_ms": 1}), "with topic"),
        (json!({"partition": -1, "delay_ms": 1}), "negative"),
        (json!({"node": 2, "delay_ms": 1}), "node 2"),
        (json!({"topic": "t:3", "delay_ms": 1}), "topic name"),
        (json!({"times": 0, "delay_ms": 1}), "at least 1"),
        (json!({"count": 1, "delay_ms": 1}), "unknown field `count`"),
    ] {
        let error = add(&Faults::new(1), spec).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}
