//! The JSON Schemas of request and response bodies, for the OpenAPI document.

use serde_json::{Value, json};

use crate::operations;

fn new_version() -> Value {
    let text = json!({"type": "string"});
    let references = json!({"type": "array", "items": {"type": "object"}});
    let members =
        json!({"subject": text, "schema": text, "schemaType": text, "references": references});
    json!({"type": "object", "required": ["subject", "schema"], "properties": members})
}

/// Who gets alerts.
fn receiver() -> Value {
    let text = json!({"type": "string"});
    json!({
        "type": "object",
        "required": ["channel"],
        "properties": {
            "id": {"type": "integer"},
            "channel": {"type": "string", "enum": ["webhook", "slack", "pagerduty", "teams"]},
            "url": text,
            "key": text,
            "headers": {"type": "object", "additionalProperties": text},
            "team": text,
            "severity": {"type": "string", "enum": ["error", "warning"]},
        },
    })
}

/// Selects problems.
fn matcher() -> Value {
    let list = json!({"type": "array", "items": {"type": "string"}});
    json!({
        "type": "object",
        "properties": {"subjects": list, "owners": list, "tenants": list, "kinds": list},
    })
}

fn alerts() -> Value {
    let [text, integer, flag] = ["string", "integer", "boolean"].map(|it| json!({"type": it}));
    let quiet = json!({
        "type": "object", "required": ["from", "to", "zone"],
        "properties": {"from": text, "to": text, "zone": text},
    });
    let team = json!({
        "type": "object", "required": ["name", "match"],
        "properties": {"name": text, "match": matcher(), "lag_seconds": integer},
    });
    json!({"type": "object", "properties": {
        "lag_seconds": integer, "except_groups": {"type": "array", "items": text},
        "disk_percent": integer, "connectors": flag, "partitions": flag, "quiet": quiet,
        "receivers": {"type": "array", "items": receiver()},
        "teams": {"type": "array", "items": team}, "console_url": text,
    }})
}

/// The key or value of a record to produce.
fn record_data() -> Value {
    let (text, integer) = (json!({"type": "string"}), json!({"type": "integer"}));
    json!({
        "description": "one of these; null or omitted means no value",
        "type": ["object", "null"],
        "properties": {
            "text": text,
            "base64": text,
            "schema": {"type": "object", "required": ["id", "json"], "properties": {"id": integer, "json": text}},
            "subject": {"type": "object", "required": ["json"], "properties": {
                "json": text, "subject": text, "version": integer, "message": text,
            }},
        },
    })
}

fn positions() -> Value {
    json!({
        "description": "pairs of partition and offset",
        "type": "array", "items": {"type": "array", "items": {"type": "integer"}},
    })
}

fn reset_target() -> Value {
    let integer = json!({"type": "integer"});
    json!({
        "description": "earliest, latest, or one of these",
        "anyOf": [{"type": "string"}, {"type": "object", "properties": {
            "offset": integer, "time": integer, "shift": integer}}],
    })
}

/// The schemas by the names that the routes use.
pub(crate) fn schemas() -> Value {
    let mut all = resource_schemas();
    let (text, flag) = (json!({"type": "string"}), json!({"type": "boolean"}));
    all["RestoredTopic"] =
        json!({"type": "object", "required": ["name"], "properties": {"name": text}});
    all["TransactionAbort"] = json!({
        "type": "object", "required": ["producer_id", "since_ms"],
        "properties": {"producer_id": {"type": "integer"}, "since_ms": {"type": "integer"}},
    });
    all["Undo"] = json!({"type": "object", "properties": {
        "new_name": text, "append": flag, "with_later": flag, "reset_groups": flag, "force": flag,
    }});
    all["TopicName"] =
        json!({"type": "object", "required": ["name"], "properties": {"name": text}});
    all["Repartition"] = json!({"type": "object", "required": ["partitions"], "properties": {
        "partitions": {"type": "integer"}, "partitioner": {"enum": ["murmur2", "crc32", "fnv1a", null]},
        "order_by_timestamp": flag, "without_undo": flag, "accept_failed_deliveries": flag,
        "copy_only": flag,
    }});
    all["SchemaImpact"] = new_version();
    for (name, schema) in operations::schemas() {
        all[name] = schema;
    }
    all
}

fn resource_schemas() -> Value {
    let text = json!({"type": "string"});
    let integer = json!({"type": "integer"});
    let flag = json!({"type": "boolean"});
    let data = record_data();
    let object = |required: &[&str], properties: Value| json!({"type": "object", "required": required, "properties": properties});
    json!({
        "Error": object(&["error_code", "message"], json!({"error_code": integer, "message": text})),
        "Response": {"type": "object"},
        "NewTopic": object(&["name"], json!({
            "name": text, "partitions": integer, "replicas": integer,
            "settings": {"type": "object", "additionalProperties": text},
        })),
        "PartitionCount": object(&["count"], json!({"count": integer})),
        "ConfigChanges": {"type": "object", "additionalProperties": {"type": ["string", "null"]}},
        "NewRecord": object(&[], json!({
            "partition": integer, "key": data, "value": data, "time_ms": integer,
            "headers": {"type": "array", "items": {"type": "array", "items": text}},
        })),
        "Acl": object(
            &["principal", "permission", "operation", "resource", "name", "pattern", "host"],
            json!({"principal": text, "permission": text, "operation": text, "resource": text,
                   "name": text, "pattern": text, "host": text}),
        ),
        "NewTenant": object(&["name"], json!({"name": text})),
        "NewUser": object(&["name"], json!({"name": text, "password": text, "prefixes": {"type": "array", "items": text}})),
        "Password": object(&["password"], json!({"password": text})),
        "RoleAssignment": object(
            &["principal", "role"],
            json!({"principal": text, "role": text, "scope": {"type": ["string", "null"]}}),
        ),
        "Quotas": object(&["entity", "values"], json!({"entity": {"type": "object"}, "values": {"type": "object"}})),
        "Reassignment": object(&["aim"], json!({
            "aim": {
                "description": "one of these",
                "anyOf": [{"const": "spread"}, {"type": "object", "properties": {
                    "empty": integer,
                    "copies": object(&["topic", "count"], json!({"topic": text, "count": integer})),
                }}],
            },
            "rate": integer, "reduce_replicas": {"type": "boolean"}, "preview": {"type": "boolean"},
        })),
        "Receiver": receiver(),
        "AgentPermissions": object(&["may_change"], json!({"may_change": {"type": "boolean"}})),
        "Alerts": alerts(),
        "Dismissal": object(&["id"], json!({"id": text, "reason": text})),
        "Silence": object(&["match", "seconds"], json!({"match": matcher(), "seconds": integer, "comment": text})),
        "Heartbeat": object(&[], json!({
            "url": text, "seconds": integer, "headers": {"type": "object", "additionalProperties": text},
        })),
        "ChatRequest": object(&[], json!({
            "messages": {"type": "array", "items": {"type": "object"}}, "question": text,
            "decision": object(&["id", "approved"], json!({"id": text, "approved": {"type": "boolean"}})),
        })),
        "RecordList": object(&["records"], json!({"records": positions()})),
        "SqlScript": object(&["sql"], json!({"sql": text, "dialect": text, "from_beginning": {"type": "boolean"}})),
        "NewQueue": object(&["name"], json!({"name": text, "partitions": integer, "max_attempts": integer})),
        "QueueChange": object(&[], json!({"preview": flag, "dead_letters": flag, "only": positions()})),
        "TableResume": object(&[], json!({
            "skip": flag, "only": text, "take_over": flag, "rebuild": flag,
            "accept_data_loss": flag, "cancel_rebuild": flag, "replay": flag,
        })),
        "ResendRequest": object(&[], json!({"topic": text, "tombstone": flag})),
        "OffsetReset": object(&["to"], json!({
            "to": reset_target(), "topic": text, "partition": integer, "preview": {"type": "boolean"},
        })),
    })
}
