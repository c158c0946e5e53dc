//! The OpenAPI schemas that the routes name. Where Kafka Connect has a name for one, it is that.

use serde_json::{Value, json};

fn object(properties: Value) -> Value {
    json!({"type": "object", "properties": properties})
}

fn list(items: Value) -> Value {
    json!({"type": "array", "items": items})
}

fn map(values: Value) -> Value {
    json!({"type": "object", "additionalProperties": values})
}

fn named(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

fn with_copies(mut all: Value) -> Value {
    let (text, count) = (json!({"type": "string"}), json!({"type": ["integer", "null"]}));
    let (texts, flag) = (list(text.clone()), json!({"type": "boolean"}));
    let tables = list(object(json!({
        "source": text, "topic": text, "target": text,
        "is_captured": flag, "records": count, "lag": count, "state": text,
        "cause": {"type": ["string", "null"]}, "rows_read": count,
        "position": {"type": ["string", "null"]},
    })));
    let mut fields = json!({
        "tables": texts, "exclude_tables": texts, "columns": texts, "exclude_columns": texts,
        "forget": texts, "schema": text, "owner": text, "delete_data": flag, "dry_run": flag,
    });
    all["CopyAlteration"] = object(fields.clone());
    for name in ["source", "source_password", "target", "target_password", "publication"] {
        fields[name] = text.clone();
    }
    fields["decimal_scale"] = json!({"type": "integer"});
    fields["event_format"] = json!({"type": "string", "enum": ["avro", "json"]});
    all["CopyRequest"] = object(fields);
    all["SinkRequest"] = object(json!({
        "url": text, "password": text, "table": text, "topic": text, "columns": list(texts.clone()),
        "is_append_only": flag, "is_avro": flag, "schema_registry_url": text, "owner": text,
    }));
    all["CopyChange"] =
        object(json!({"added": tables, "warnings": texts, "connectors": texts, "deleted": texts}));
    all["CopyStatus"] = object(json!({
        "name": text, "source": text, "target": {"type": ["string", "null"]}, "connectors": texts,
        "state": text, "snapshot": {"type": ["object", "null"]}, "problems": texts,
        "source_lag_ms": {"type": ["integer", "null"]}, "tables": tables, "notes": texts,
        "rule": {"type": ["object", "null"]},
        "event_format": {"type": ["string", "null"]},
    }));
    all["TaskWarnings"] = object(json!({"warnings": texts, "accepted": texts}));
    all["CopyStatusList"] = list(named("CopyStatus"));
    let part = json!({"type": ["string", "null"]});
    all["CopyExample"] = object(json!({"key": part, "value": part, "value_base64": part}));
    let slot = object(json!({"name": text, "identity": text, "is_own": flag, "is_in_use": flag}));
    all["ConnectorSlots"] = object(json!({"copy": part, "slots": list(slot)}));
    all["CopyParts"] = texts;
    all
}

pub(super) fn all() -> Value {
    let (text, integer) = (json!({"type": "string"}), json!({"type": "integer"}));
    let any = json!({"type": "object"});
    let task_id = object(json!({"connector": text, "task": integer}));
    let state = object(json!({"state": text, "worker_id": text, "trace": text}));
    let offset = object(json!({"partition": any, "offset": {"type": ["object", "null"]}}));
    let step = object(json!({"name": text, "outcome": text, "detail": text}));
    with_copies(json!({
        "ServerInfo": object(json!({"version": text, "commit": text, "kafka_cluster_id": text})),
        "WorkerStatus": object(json!({"status": text, "message": text})),
        "Metrics": {"type": "string", "description": "Prometheus text format"},
        "Config": map(json!({"type": ["string", "null"]})),
        "CreateConnectorRequest": {"type": "object", "required": ["name", "config"], "properties": {
            "name": text,
            "config": named("Config"),
            "initial_state": {"type": "string", "enum": ["RUNNING", "PAUSED", "STOPPED"]},
        }},
        "RereadRequest": object(json!({"table": text, "keys": list(map(text.clone()))})),
        "VerificationRequest": object(json!({"repair": {"type": "boolean"}, "wait_ms": integer})),
        "VerificationStatus": map(named("Verification")),
        "Verification": object(json!({
            "started_ms": integer, "finished_ms": integer, "verdict": text, "summary": text,
            "differing_rows": integer, "tables": list(json!({"type": "object"})),
        })),
        "ConnectorList": {"oneOf": [
            list(text.clone()),
            map(object(json!({"info": named("ConnectorInfo"), "status": named("ConnectorStateInfo")}))),
        ]},
        "ConnectorInfo": object(json!({
            "name": text, "config": named("Config"), "tasks": list(task_id.clone()), "type": text,
        })),
        "ConnectorStateInfo": object(json!({
            "name": text, "connector": state, "tasks": list(named("TaskState")), "type": text,
            "failed_tables": map(text.clone()),
        })),
        "TaskState": {"allOf": [
            object(json!({"id": integer, "skipped": integer, "exactly_once": {"type": "boolean"}})),
            state,
        ]},
        "TaskInfoList": list(object(json!({"id": task_id, "config": named("Config")}))),
        "TaskConfigList": list(named("Config")),
        "ActiveTopics": map(object(json!({"topics": list(text.clone())}))),
        "ConnectorOffsets": object(json!({"offsets": list(offset)})),
        "LoggerLevel": object(json!({"level": text, "last_modified": {"type": ["integer", "null"]}})),
        "LoggerLevels": map(named("LoggerLevel")),
        "LoggerNames": list(text.clone()),
        "PluginInfoList": list(object(json!({"class": text, "type": text, "version": text}))),
        "ConfigKeyInfoList": list(object(json!({"name": text, "type": text, "documentation": text}))),
        "ConfigInfos": object(json!({
            "name": text, "error_count": integer, "groups": list(text.clone()),
            "configs": list(object(json!({"definition": any, "value": any}))),
            "warnings": list(text.clone()),
            "original_defaults": map(text.clone()),
        })),
        "ConnectorTest": object(json!({
            "passed": {"type": "boolean"}, "steps": list(step),
            "samples": list(object(json!({"topic": text, "key": text, "value": text}))),
        })),
        "ServiceList": list(object(json!({"name": text, "kind": text, "settings": list(text.clone())}))),
        "Message": object(json!({"message": text})),
        "Error": object(json!({"error_code": integer, "message": text})),
    }))
}

#[cfg(test)]
mod tests {
    use crate::api::routes::ROUTES;

    #[test]
    fn every_schema_that_a_route_names_is_defined() {
        let all = super::all();
        let names = ROUTES
            .iter()
            .flat_map(|route| route.about.takes.into_iter().chain([route.about.gives]));
        for name in names.filter(|name| !name.is_empty()) {
            assert!(all[name].is_object(), "{name}");
        }
    }
}
