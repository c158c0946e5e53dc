use std::sync::Arc;

use env::Clock;
use serde_json::{Value, json};

use super::{Coverage, Tally};
use crate::parsed::Language;
use crate::{Client, Frame, NewSchema, ParsedSchema, Style};

fn response(rules: &Value) -> String {
    json!({"id": 7, "schema": "\"string\"", "ruleSet": rules}).to_string()
}

fn parsed(rules: &Value) -> ParsedSchema {
    ParsedSchema::parse(&serde_json::from_str(&response(rules)).unwrap(), &[], &Clock::os())
        .unwrap()
}

fn encrypting() -> Value {
    json!({"domainRules": [{"name": "pii", "type": "ENCRYPT", "mode": "WRITEREAD"}]})
}

#[test]
fn a_write_fails_unless_the_rule_may_be_skipped() {
    let writes = |rules: Value| parsed(&rules).encode("\"a\"", Style::Standard, None).is_ok();
    for (rule, expected) in [
        (json!({"mode": "WRITE"}), false),
        (json!({"mode": "WRITE", "onFailure": "DLQ"}), false),
        (json!({"mode": "WRITE", "onFailure": "NONE,ERROR"}), false),
        (json!({"mode": "WRITEREAD", "onFailure": "ERROR,NONE"}), false),
        (json!({"mode": "WRITEREAD", "onFailure": "NONE,ERROR"}), true),
        (json!({"mode": "WRITE", "onFailure": "NONE"}), true),
        (json!({"mode": "WRITE", "disabled": true}), true),
        (json!({"mode": "READ"}), true),
    ] {
        assert_eq!(writes(json!({"domainRules": [{"mode": "READ"}, rule]})), expected, "{rule}");
        assert_eq!(writes(json!({"encodingRules": [rule]})), expected, "{rule}");
        assert!(writes(json!({"domainRules": [rule], "enableAt": "GATEWAY"})));
    }
    assert!(writes(json!({"migrationRules": [{"mode": "UPGRADE"}]})));
}

#[test]
fn a_writer_that_applies_no_rules_is_stopped_by_one_that_ottla_can_execute() {
    let found = response(&json!({"domainRules": [condition("true")]}));
    let schema: crate::Schema = serde_json::from_str(&found).unwrap();
    assert!(schema.check_rules().is_ok() && schema.check_writable().is_err());
}

#[test]
fn ciphertext_is_decoded_and_a_tombstone_has_no_rules() {
    let (schema, frame) = (parsed(&encrypting()), Frame::read(b"\0\0\0\0\x07\x02a", None));
    assert_eq!(schema.decode(&frame.unwrap(), Style::Standard).unwrap(), "\"a\"");
    assert_eq!(schema.encode("null", Style::Standard, None), Ok(None));
}

/// Registers schemas, and responds to reads with this status.
struct Unreadable(u16);

impl web::Handler for Unreadable {
    fn answer(&self, request: web::Request) -> web::Answering {
        let status = if request.method == web::Method::POST { 200 } else { self.0 };
        web::ready(web::Response::text(status, json!({"id": 7}).to_string()))
    }
}

#[test]
fn a_writer_gets_no_id_for_a_schema_whose_rules_it_cannot_read() {
    let env = env::Env::sim(1);
    let new =
        NewSchema { subject: "s", schema_type: "AVRO", schema: "\"string\"", normalize: None };
    env.block_on(async {
        for (status, is_retriable) in [(403, false), (404, true)] {
            let client = Client::in_process(&env, Arc::new(Unreadable(status)));
            let error = client.writer_id(new, true).await.unwrap_err();
            assert!(error.to_string().contains("to check its rules"), "{error}");
            assert_eq!(error.is_retriable(), is_retriable);
        }
    });
}

struct Inheriting;

impl web::Handler for Inheriting {
    fn answer(&self, request: web::Request) -> web::Answering {
        if request.path == "/subjects/known/versions" {
            return web::ready(web::Response::text(200, json!({"id": 7}).to_string()));
        }
        web::ready(web::Response::text(200, response(&encrypting())))
    }
}

#[test]
fn a_writer_gets_no_id_for_a_schema_that_inherits_a_rule() {
    let env = env::Env::sim(1);
    let client = Client::in_process(&env, Arc::new(Inheriting));
    let new =
        NewSchema { subject: "s", schema_type: "AVRO", schema: "\"string\"", normalize: None };
    env.block_on(async {
        assert_eq!(client.register(new).await, Ok(7));
        for (subject, registers) in [("s", true), ("s", false), ("known", true)] {
            let new = NewSchema { subject, ..new };
            let error = client.writer_id(new, registers).await.unwrap_err();
            assert!(error.to_string().contains("rule 'pii' of type ENCRYPT"), "{error}");
        }
    });
}

const AVRO: &str = r#"{"type":"record","name":"P","fields":[
    {"name":"ssn","type":["null","string"],"confluent:tags":["PII"]},{"name":"age","type":"int"},
    {"name":"mails","type":{"type":"array","items":"string"},"confluent:tags":["PII"]}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message P {
    string ssn = 1 [(confluent.field_meta).tags = "PII"]; int32 age = 2;
    repeated string mails = 3 [(confluent.field_meta).tags = "PII"]; P next = 4; }"#;
const JSON: &str = r##"{"type":"object","definitions":{"s":{"type":"string"}},"properties":{
    "ssn":{"oneOf":[{"type":"null"},{"$ref":"#/definitions/s"}],"confluent:tags":["PII"]},
    "age":{"type":"integer"},
    "mails":{"type":"array","items":{"type":"string"},"confluent:tags":["PII"]}}}"##;
pub(super) const LANGUAGES: [[&str; 2]; 3] =
    [["AVRO", AVRO], ["PROTOBUF", PROTOBUF], ["JSON", JSON]];
pub(super) const PERSON: &str = r#"{"ssn":"123","age":7,"mails":["a@example.com"]}"#;

fn contract(language: [&str; 2], rules: &Value) -> ParsedSchema {
    let rules = if rules.is_array() { json!({"domainRules": rules}) } else { rules.clone() };
    let found = json!({
        "id": 7, "schemaType": language[0], "schema": language[1], "ruleSet": rules,
        "metadata": {"tags": {"**.a?e": ["AGE"]}},
    });
    ParsedSchema::parse(&serde_json::from_value(found).unwrap(), &[], &Clock::os()).unwrap()
}

fn condition(expr: &str) -> Value {
    json!({"name": "c", "type": "CEL", "kind": "CONDITION", "mode": "WRITE", "expr": expr})
}

fn transform(tags: &[&str], expr: &str) -> Value {
    json!({"name": "t", "type": "CEL_FIELD", "kind": "TRANSFORM", "tags": tags, "expr": expr})
}

fn with(mut rule: Value, name: &str, value: &str) -> Value {
    rule[name] = value.into();
    rule
}

/// The record as it is stored, or the error.
fn written(language: [&str; 2], rules: &Value, record: &str) -> String {
    let schema = contract(language, rules);
    match schema.encode(record, Style::Readable, None) {
        Ok(bytes) => {
            let bytes = bytes.unwrap();
            schema.decode(&Frame::read(&bytes, None).unwrap(), Style::Readable).unwrap()
        }
        Err(error) => error.message,
    }
}

#[test]
fn conditions_decide_in_each_language() {
    for language in LANGUAGES {
        for (expr, expected) in [
            (
                "message.age < 8 && has(message.ssn) && now > timestamp('2020-01-01T00:00:00Z')",
                PERSON,
            ),
            (r"message.ssn.matches(r'^\d{3}$') && !'٣'.matches(r'[\d]')", PERSON),
            ("message.mails.all(m, m.isEmail()) && !message['ssn'].isUuid()", PERSON),
            ("message.ssn.split('2').map(x, x + x).join('-') == '11-33'", PERSON),
            ("math.greatest(1, message.age, 3) == 7", PERSON),
            ("message.age > 7 ; false", PERSON),
            ("message.missing ; false", PERSON),
            ("true ; message.age > 7", "rule 'c' failed: message.age > 7"),
            ("message.missing", "No such key: missing"),
            ("message.age == Color.RED ; false", "the name Color is unknown"),
            ("message.age >", "cannot apply (invalid CEL"),
            ("decimals.gt(1, 2) ; true", "the function decimals.gt is not supported"),
            ("'a'.matches(message.ssn)", "literal pattern"),
        ] {
            let found = written(language, &json!([condition(expr)]), PERSON);
            assert!(found.contains(expected), "{}: {expr}: {found}", language[0]);
        }
    }
}

#[test]
fn field_rules_follow_tags_guards_order_and_actions() {
    let mask = transform(&["PII"], "'x'");
    for language in LANGUAGES {
        for (rules, expected) in [
            (json!([mask]), r#"{"ssn":"x","age":7,"mails":["x"]}"#),
            (json!([mask, transform(&["PII"], "'y'")]), r#""ssn":"x""#),
            (json!([transform(&["AGE"], "value + size(message.ssn)")]), r#""age":10"#),
            (
                json!([transform(&[], "name == 'ssn' ; typeName + tags[0]")]),
                r#""STRINGPII","age":7"#,
            ),
            (json!([mask, condition("message.ssn == '123'")]), "rule 'c' failed"),
            (json!([transform(&["AGE"], "''")]), "cannot apply the schema's rules"),
            (json!([with(transform(&["AGE"], "value > 7"), "kind", "CONDITION")]), ".age'"),
            (json!([with(transform(&["AGE"], "value / 0"), "onFailure", "NONE")]), PERSON),
            (json!([with(mask.clone(), "mode", "READ")]), PERSON),
            (json!([with(mask.clone(), "type", "CEL")]), "whole message"),
            (json!([with(condition("false"), "onFailure", "NONE")]), PERSON),
            (json!([with(condition("false"), "onFailure", "DLQ")]), "rule 'c' failed"),
            (json!([with(condition("true"), "onSuccess", "ERROR")]), "rule 'c' failed"),
            (json!([with(condition("true"), "onSuccess", "DLQ")]), "onSuccess must be"),
        ] {
            let found = written(language, &rules, PERSON);
            assert!(found.contains(expected), "{}: {rules}: {found}", language[0]);
        }
    }
}

#[test]
fn nulls_unset_fields_and_timestamps_have_their_meaning() {
    let fill = json!([transform(&["PII"], "value == null ; '?'")]);
    assert!(written(LANGUAGES[0], &fill, r#"{"ssn":null,"age":1,"mails":[]}"#).contains(r#""?""#));
    let unset = condition("!has(message.age) && !has(message.next) && message.next.age == 0");
    assert_eq!(written(LANGUAGES[1], &json!([unset]), "{}"), r#"{"ssn":"","age":0,"mails":[]}"#);
    let (time, text) =
        (r#"{"type":"long","logicalType":"timestamp-millis"}"#, r#""1970-01-01T00:00:01Z""#);
    let both = json!([condition("message == 1000"), condition("message < now")]);
    assert_eq!(written(["AVRO", time], &both, text), text);
}

#[test]
fn a_broker_checks_the_conditions_that_no_later_transform_hides() {
    let bytes = contract(LANGUAGES[0], &Value::Null).encode(PERSON, Style::Readable, None);
    let bytes = bytes.unwrap().unwrap();
    let (of_ssn, of_age) = (condition("message.ssn == ''"), condition("message.age == 0"));
    let encrypt = with(transform(&["PII"], ""), "type", "ENCRYPT");
    for (rules, is_accepted) in [
        (json!([of_ssn]), false),
        (json!([of_ssn, encrypt]), true),
        (json!([encrypt, of_ssn]), false),
        (json!([of_age, encrypt]), false),
        (json!([of_age, transform(&[], "value")]), true),
        (json!([condition("unknown()")]), true),
        (json!([condition("message.age == Color.RED")]), true),
        (json!([condition("unknown()"), of_age]), false),
        (json!({"domainRules": [of_age], "enableAt": "SERVER"}), false),
        (json!({"domainRules": [of_age], "enableAt": "CLIENT"}), true),
    ] {
        let (result, _) =
            contract(LANGUAGES[0], &rules).check_conditions(&Frame::read(&bytes, None).unwrap());
        assert_eq!(result.is_ok(), is_accepted, "{rules}: {result:?}");
    }
    let verifies =
        |tag| contract(LANGUAGES[0], &json!([transform(&[tag], "''")])).verify_rules(&bytes);
    assert!(verifies("PII").is_err() && verifies("OTHER").is_ok());
}

#[test]
fn a_record_of_an_older_version_gets_the_tags_of_the_latest() {
    for language in LANGUAGES {
        let old = contract([language[0], &language[1].replace("PII", "OLD")], &Value::Null);
        let bytes = old.encode(PERSON, Style::Readable, None).unwrap().unwrap();
        let frame = Frame::read(&bytes, None).unwrap();
        for (expr, is_accepted) in [("value != ''", true), ("value != '123'", false)] {
            let new =
                contract(language, &json!([with(transform(&["PII"], expr), "kind", "CONDITION")]));
            let tally = Tally::new(&frame);
            let result =
                new.rules.unwrap().check_older(&old.language, &new.language, &frame, &tally);
            assert_eq!(result.is_ok(), is_accepted, "{}: {result:?}", language[0]);
        }
    }
}

#[test]
fn a_condition_that_a_transform_hides_counts_as_unchecked() {
    let bytes = contract(LANGUAGES[0], &Value::Null).encode(PERSON, Style::Readable, None);
    let bytes = bytes.unwrap().unwrap();
    let (mask, of_age) = (transform(&["PII"], "''"), condition("message.age == 7"));
    let of_field = with(transform(&["PII"], "false"), "kind", "CONDITION");
    for (rules, coverage, unchecked) in [
        (json!([of_age, mask]), Coverage::Full, 0),
        (json!([condition("message.ssn == ''"), mask]), Coverage::Partial, 0),
        (json!([of_field, mask]), Coverage::Partial, 0),
        (json!([of_age, transform(&[], "value")]), Coverage::Full, 1),
    ] {
        let schema = contract(LANGUAGES[0], &rules);
        let (verdict, _) = schema.check_conditions(&Frame::read(&bytes, None).unwrap());
        assert_eq!(verdict, Ok(coverage), "{rules}");
        assert_eq!(schema.rules.unwrap().unchecked.len(), unchecked, "{rules}");
    }
}

#[test]
fn an_older_avro_record_resolves_to_the_tree_of_its_json() {
    let types = [
        [r#""int""#, "16777217"],
        [r#"{"type":"long","logicalType":"timestamp-millis"}"#, "5"],
        [r#""float""#, "0.1"],
        [r#""double""#, "0.1"],
        [r#""string""#, r#""a""#],
        [r#""bytes""#, r#""b""#],
        [r#"["null","long"]"#, r#"{"long":3}"#],
        [r#"["string","null"]"#, "null"],
        [r#"{"type":"fixed","name":"F","size":1}"#, r#""c""#],
        [r#"{"type":"enum","name":"E","symbols":["A","B"]}"#, r#""A""#],
        [r#"{"type":"enum","name":"E","symbols":["B"],"default":"B"}"#, r#""B""#],
        [r#"{"type":"array","items":"int"}"#, "[1,2]"],
        [r#"{"type":"map","values":"boolean"}"#, r#"{"k":true}"#],
    ];
    let record = |fields: String| {
        let text = format!(r#"{{"type":"record","name":"R","fields":[{fields}]}}"#);
        match contract(["AVRO", &text], &Value::Null).language {
            Language::Avro(schema) => schema,
            _ => panic!("not an Avro schema"),
        }
    };
    let removed = r#"{"name":"removed","type":"string"}"#;
    let added = r#"{"name":"added","type":["int","null"],"default":4,"confluent:tags":["T"]}"#;
    let budget = schema::tree::Budget::new(usize::MAX);
    for [written, value] in types {
        let old = record(format!(r#"{removed},{{"name":"a","type":{written}}}"#));
        let text = format!(r#"{{"removed":"x","a":{value}}}"#);
        let bytes = old.record_from_json(&text, Style::Standard).unwrap();
        for [read, _] in types {
            let new = record(format!(r#"{{"name":"b","aliases":["a"],"type":{read}}},{added}"#));
            let expected = old.record_to_json_of(&new, &bytes).ok().map(|json| {
                let resolved = new.record_from_json(&json, Style::Standard).unwrap();
                new.read_tree(&resolved, &budget).unwrap()
            });
            let found = old.read_tree_of(&new, &bytes, &budget).ok();
            assert!(found.is_some() || written != read, "{written}");
            assert_eq!(format!("{found:?}"), format!("{expected:?}"), "{written} as {read}");
        }
    }
}

#[test]
fn the_size_nesting_and_cost_of_a_rule_are_bounded() {
    let result = |expr: &str| written(LANGUAGES[0], &json!([condition(expr)]), PERSON);
    let nested =
        |open: &str, close: &str, n: usize| format!("{}true{}", open.repeat(n), close.repeat(n));
    let depth = usize::from(super::compile::DEPTH_MAX);
    assert_eq!(result(&nested("dyn(", ")", depth - 1)), PERSON);
    for (open, close) in
        [("[", "]"), ("(1+", ")"), ("1+", ""), ("a?b:", ""), ("", ".a"), ("!(", ")")]
    {
        for count in [64, 340, 1_000, 100_000] {
            assert!(result(&nested(open, close, count)).contains("cannot apply"), "{open}{close}");
        }
    }
    assert!(result("''.matches('((a{100}){100}){100}')").contains("too large"));
    for expr in [
        nested("[0,1,2,3,4,5,6,7,8,9].all(x, ", ")", 12),
        format!("['a']{} == [] || true", ".map(x, x + x + x + x)".repeat(20)),
        format!("[0]{} == [] ; true", ".map(x, [x, x, x, x])".repeat(20)),
        format!("'a'{} == ''", ".replace('a', 'aaaaaaaaaa')".repeat(20)),
        format!("'ab'{} == ''", ".split('').join('aaaaaaaaaa')".repeat(10)),
    ] {
        assert!(result(&expr).contains("cost of the rules"), "{expr}: {}", result(&expr));
    }
}

#[test]
fn only_a_double_star_crosses_dots() {
    let patterns = ["**.c", "a.*.c", "a.**.*", "a.?.c", "*.c", "a?b.c", "a.b"];
    let found = patterns.map(|pattern| super::apply::is_match(pattern, "a.b.c"));
    assert_eq!(found, [true, true, true, true, false, false, false]);
}
