//! Which records give a registry the schemas of a restored topic.

use serde_json::{Value, json};

use super::registry::{Conflict, Registry, Subject, Used};

/// Each version is `SUBJECT VERSION ID SCHEMA`, and perhaps the subject whose version 1 it refers to.
fn registry(versions: &[&str]) -> Registry {
    let mut registry = Registry::default();
    for text in versions {
        let words = Vec::from_iter(text.split(' '));
        let [version, id] = [words[1], words[2]].map(|it| it.parse::<i32>().unwrap());
        let reference = |subject| json!({"name": "r", "subject": subject, "version": 1});
        let references = Vec::from_iter(words.get(4).map(reference));
        let key = json!({"keytype": "SCHEMA", "subject": words[0], "version": version});
        let value = json!({"id": id, "schema": words[3], "references": references});
        registry.apply(key.to_string().as_bytes(), Some(value.to_string().as_bytes()));
    }
    registry
}

/// Restores the subject `t` as `name`, and returns the additions as `SUBJECT VERSION ID`.
fn restore(
    target: &mut Registry,
    backup: &[&str],
    name: &str,
    ids: &[i32],
) -> Result<Vec<String>, Conflict> {
    let subject = Subject { old: "t".to_owned(), new: name.to_owned() };
    let used = Used { ids: ids.iter().copied().collect(), has_guids: false };
    target.add(&registry(backup), &[(subject, used)])?;
    let mut added = Vec::new();
    for addition in target.additions.drain(..) {
        let it: Value = serde_json::from_str(&addition.value).unwrap();
        let deleted = if it["deleted"] == true { " deleted" } else { "" };
        let subject = it["subject"].as_str().unwrap();
        added.push(format!("{subject} {} {}{deleted}", it["version"], it["id"]));
    }
    Ok(added)
}

#[test]
fn a_missing_subject_returns_with_all_versions_and_what_they_refer_to() {
    let backup = ["common 1 1 c", "t 1 2 a", "t 2 3 b common", "other 1 4 o"];
    let mut target = registry(&["own 1 4 x"]);
    let added = restore(&mut target, &backup, "t", &[2]).unwrap();
    assert_eq!(added, ["t 1 2", "common 1 1", "t 2 3"]);
    assert_eq!(restore(&mut target, &backup, "t", &[2]).unwrap(), [""; 0]);
    assert_eq!(restore(&mut target, &backup, "copy", &[2, 3]).unwrap(), [""; 0]);
}

#[test]
fn a_taken_id_or_reference_adds_nothing() {
    let backup = ["common 1 1 c", "t 1 2 payee", "t 2 3 b common"];
    let mut target = registry(&["own 1 3 payer"]);
    let conflict = Conflict::Id { id: 3, subject: "t".to_owned() };
    assert_eq!(restore(&mut target, &backup, "t", &[3]), Err(conflict));
    assert!(target.additions.is_empty());
    assert_eq!(restore(&mut target, &["t 1 2 payee"], "t", &[]).unwrap(), ["t 1 2"]);

    let conflict = Conflict::Reference { subject: "common".to_owned(), version: 1 };
    assert_eq!(restore(&mut registry(&["common 1 9 x"]), &backup, "t", &[3]), Err(conflict));
}

#[test]
fn a_subject_that_exists_keeps_its_latest_version() {
    let mut target = registry(&["t 1 7 own"]);
    let added = restore(&mut target, &["t 1 1 a", "t 2 7 unused"], "t", &[1]).unwrap();
    assert_eq!(added, ["t 2 1 deleted"]);
}

#[test]
fn a_schema_of_another_subject_or_context_is_found_by_the_id_in_the_records() {
    let added = restore(&mut registry(&[]), &["shop.Order 1 5 a"], "t", &[5]).unwrap();
    assert_eq!(added, ["shop.Order 1 5"]);
    // Without a subject in its context, the copy would be read with the default context's schema.
    let both = ["x 1 1 payer", ":.c:t 1 1 payee"];
    assert_eq!(restore(&mut registry(&both), &both, "copy", &[1]).unwrap(), [":.c:copy 1 1"]);
}

#[test]
fn the_id_of_a_deleted_schema_returns_only_with_that_schema() {
    let mut target = registry(&[]);
    let key = json!({"keytype": "NOOP", "ottla": "id", "context": ".", "id": 1});
    let value = json!({"fingerprint": schema::Identity::of("a", &[], None, None).md5()});
    target.apply(key.to_string().as_bytes(), Some(value.to_string().as_bytes()));
    assert!(restore(&mut target, &["t 1 1 b"], "t", &[1]).is_err());
    assert_eq!(restore(&mut target, &["t 1 1 a"], "t", &[1]).unwrap(), ["t 1 1"]);
}
