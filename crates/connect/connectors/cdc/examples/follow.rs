//! Runs a connector without Kafka, and prints its records as Kafka Connect's JSON converter would
//! write them: `follow CONFIG.json OFFSETS.json [SECONDS]`.
//!
//! It ends after that many seconds without a record, and goes on from its offsets the next time.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use connector::{
    Data, JsonObject, Kind, Plugin, Record, Schema, Settings, SourceOffsets, Value, logical,
};
use env::{Env, OsOptions};
use serde_json::{Value as Json, json};

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [config, offsets, rest @ ..] = arguments.as_slice() else {
        eprintln!("follow CONFIG.json OFFSETS.json [SECONDS]");
        std::process::exit(2);
    };
    let seconds = rest.first().and_then(|text| text.parse().ok()).unwrap_or(5);
    let env = Env::os(&OsOptions::default()).expect("an environment");
    env.clone().block_on(run(env, config, offsets, Duration::from_secs(seconds)));
}

async fn run(env: Env, config: &str, stored: &str, quiet: Duration) {
    let text = std::fs::read_to_string(config).expect("the settings");
    let config: Json = serde_json::from_str(&text).expect("JSON");
    let values = config["config"].as_object().expect("an object").iter();
    let values = values.map(|(name, value)| {
        (name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    });
    let settings = Settings::from(values.collect::<BTreeMap<_, _>>());
    let class = settings.given("connector.class").expect("a class");
    let plugins = connector_cdc::plugins(&env);
    let plugin = plugins.iter().find(|plugin| {
        let description = plugin.connector().description();
        description.class == class || description.aliases.contains(&class)
    });
    let Some(Plugin::Source(source)) = plugin else { panic!("no source {class}") };
    if std::env::var_os("TEST").is_some() {
        for step in source.test(&settings).await.steps {
            eprintln!("{:?} {}: {}", step.outcome, step.name, step.detail);
        }
        return;
    }
    let offsets: Vec<(JsonObject, JsonObject)> = std::fs::read_to_string(stored)
        .map(|text| serde_json::from_str(&text).expect("offsets"))
        .unwrap_or_default();
    let settings = source.tasks(&settings, 1).expect("settings").remove(0);
    let started = source.start(settings, SourceOffsets::new(offsets)).await;
    let mut task = started.expect("a task");
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let count_only = std::env::var_os("COUNT").is_some();
    let mut count = 0u64;
    let begin = std::time::Instant::now();
    loop {
        match tokio::time::timeout(quiet, task.poll()).await {
            Err(_) => break,
            Ok(Err(connector::Error::Retry(error))) => {
                eprintln!("again: {error}");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(Err(error)) => {
                eprintln!("failed: {error}");
                break;
            }
            Ok(Ok(records)) => {
                let written = || records.iter().filter(|record| !record.is_checkpoint());
                count += written().count() as u64;
                for record in written().filter(|_| !count_only) {
                    writeln!(out, "{}", line(&record.record)).expect("output");
                }
                if let Some(end) = records.last() {
                    // As a worker does: first the records are safe, then the offset, then the
                    // source hears of it.
                    out.flush().expect("output");
                    let both = ((*end.source_partition).clone(), (*end.source_offset).clone());
                    store(stored, &both);
                    task.committed(&SourceOffsets::new(vec![both])).await.expect("committed");
                }
            }
        }
    }
    eprintln!("{count} records in {:.3} s", begin.elapsed().saturating_sub(quiet).as_secs_f64());
    task.stop().await;
}

/// Replaces the stored offsets at once.
fn store(path: &str, offset: &(JsonObject, JsonObject)) {
    let new = format!("{path}.new");
    std::fs::write(&new, json!([offset]).to_string()).expect("offsets are stored");
    std::fs::rename(&new, path).expect("offsets are stored");
}

fn line(record: &Record) -> Json {
    let headers = record.headers.iter().map(|h| json!([&*h.name, json(&h.data)["payload"]]));
    json!({
        "topic": &*record.topic,
        "key": json(&record.key),
        "value": json(&record.value),
        "headers": headers.collect::<Vec<_>>(),
    })
}

/// Writes a value with its schema.
fn json(data: &Data) -> Json {
    match &data.schema {
        None => Json::Null,
        Some(schema) => {
            json!({"schema": schema_json(schema), "payload": value(&data.value, schema)})
        }
    }
}

fn schema_json(schema: &Schema) -> Json {
    let mut json = json!({"optional": schema.optional});
    let kind = match &schema.kind {
        Kind::Boolean => "boolean",
        Kind::Int8 => "int8",
        Kind::Int16 => "int16",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Array(items) => {
            json["items"] = schema_json(items);
            "array"
        }
        Kind::Map(keys, values) => {
            json["keys"] = schema_json(keys);
            json["values"] = schema_json(values);
            "map"
        }
        Kind::Struct(fields) => {
            let fields = fields.iter().map(|field| {
                let mut json = schema_json(&field.schema);
                json["field"] = (*field.name).into();
                json
            });
            json["fields"] = fields.collect();
            "struct"
        }
    };
    json["type"] = kind.into();
    if let Some(name) = &schema.name {
        json["name"] = (**name).into();
    }
    if let Some(version) = schema.version {
        json["version"] = version.into();
    }
    if let Some(doc) = &schema.doc {
        json["doc"] = (**doc).into();
    }
    if !schema.parameters.is_empty() {
        json["parameters"] = json!(schema.parameters);
    }
    if let Some(default) = &schema.default {
        json["default"] = value(default, schema);
    }
    json
}

fn value(of: &Value, schema: &Schema) -> Json {
    match (of, &schema.kind) {
        (Value::Null, _) => match &schema.default {
            Some(default) if !default.is_null() => value(default, schema),
            _ => Json::Null,
        },
        (Value::Boolean(value), _) => (*value).into(),
        (Value::Float32(number), _) => float(f64::from(*number), number.to_string()),
        (Value::Float64(number), _) => float(*number, number.to_string()),
        (Value::String(text), _) => (**text).into(),
        (Value::Bytes(bytes), _) => STANDARD.encode(bytes).into(),
        (Value::Array(values), Kind::Array(of)) => values.iter().map(|v| value(v, of)).collect(),
        (Value::Map(pairs), Kind::Map(_, of)) => {
            let pair = |(key, v): &(Value, Value)| {
                (key.as_text().unwrap_or_default().to_owned(), value(v, of))
            };
            Json::Object(pairs.iter().map(pair).collect())
        }
        (Value::Struct(values), Kind::Struct(fields)) => {
            assert_eq!(values.len(), fields.len(), "{:?}", schema.name);
            let pairs = fields.iter().zip(values);
            Json::Object(pairs.map(|(f, v)| ((*f.name).to_owned(), value(v, &f.schema))).collect())
        }
        (other, _) if schema.is(logical::DECIMAL) => panic!("{other:?}"),
        (other, kind) => other.as_integer().map(Json::from).unwrap_or_else(|| {
            panic!("{other:?} is no {kind:?}");
        }),
    }
}

fn float(number: f64, text: String) -> Json {
    match number {
        _ if number.is_nan() => "NaN".into(),
        _ if number.is_infinite() => if number > 0.0 { "Infinity" } else { "-Infinity" }.into(),
        // A 32-bit number is written with its own few digits.
        _ => text.parse::<f64>().map_or(Json::Null, Json::from),
    }
}
