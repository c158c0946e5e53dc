//! The rules of a data contract. None is executed, so this decides whether a writer may go on
//! without them, as Confluent's serializers do when they have no executor for a rule.

use serde::Deserialize;

use crate::RequestError;

/// Migration rules are left out, because only readers apply them.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RuleSet {
    domain_rules: Option<Vec<Rule>>,
    encoding_rules: Option<Vec<Rule>>,
    enable_at: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    name: Option<String>,
    mode: Option<String>,
    r#type: Option<String>,
    on_failure: Option<String>,
    disabled: Option<bool>,
}

/// No record may be written with a schema, because that would skip one of its rules.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "schema {id} has the rule '{name}' of type {kind}, which Ottla cannot apply; write with a \
     serializer that applies it, or use a version in which the rule is disabled"
)]
pub struct UnappliedRule {
    id: i32,
    name: String,
    kind: String,
}

impl From<UnappliedRule> for RequestError {
    /// Not 422, which callers take for the fault of one record and may skip.
    fn from(rule: UnappliedRule) -> Self {
        Self::Status { status: 400, message: rule.to_string() }
    }
}

impl Rule {
    fn is_required_for_writes(&self) -> bool {
        let actions = self.on_failure.as_deref().unwrap_or("ERROR");
        let action = match self.mode.as_deref() {
            Some("READ") => return false,
            // The second action is that of readers.
            Some("WRITEREAD") => actions.split_once(',').map_or(actions, |both| both.0),
            _ => actions,
        };
        self.disabled != Some(true) && !action.eq_ignore_ascii_case("NONE")
    }
}

pub(crate) fn check_writable(id: i32, rules: Option<&RuleSet>) -> Result<(), UnappliedRule> {
    let Some(rules) = rules else { return Ok(()) };
    if matches!(rules.enable_at.as_deref(), Some("GATEWAY" | "SERVER" | "NONE")) {
        return Ok(());
    }
    let mut all = rules.domain_rules.iter().chain(&rules.encoding_rules).flatten();
    let Some(rule) = all.find(|rule| rule.is_required_for_writes()) else { return Ok(()) };
    let [name, kind] = [&rule.name, &rule.r#type].map(|text| text.clone().unwrap_or_default());
    Err(UnappliedRule { id, name, kind })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use crate::{Client, Frame, NewSchema, ParsedSchema, Style};

    fn response(rules: &Value) -> String {
        json!({"id": 7, "schema": "\"string\"", "ruleSet": rules}).to_string()
    }

    fn parsed(rules: &Value) -> ParsedSchema {
        ParsedSchema::parse(&serde_json::from_str(&response(rules)).unwrap(), &[]).unwrap()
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
            assert_eq!(
                writes(json!({"domainRules": [{"mode": "READ"}, rule]})),
                expected,
                "{rule}"
            );
            assert_eq!(writes(json!({"encodingRules": [rule]})), expected, "{rule}");
            assert!(writes(json!({"domainRules": [rule], "enableAt": "GATEWAY"})));
        }
        assert!(writes(json!({"migrationRules": [{"mode": "UPGRADE"}]})));
    }

    #[test]
    fn readers_and_tombstones_ignore_rules() {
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
}
