//! Feeds a sink with records from standard input, without Kafka and without a runtime.
//!
//! `feed SETTINGS.json [test]`: the settings are an object with `connector.class`. Each line of the
//! input is an object with `topic`, `partition`, `offset`, `timestamp`, `key` and `value`, the last
//! two as texts of JSON with schemas; or `"put"`, which gives the records so far to the task, or `"flush"`.
//! What the sink says is printed as lines of JSON.

#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{
    Assigned, Data, Error, Errors, Original, Record, Refused, Settings, SinkRecord, SinkTask,
    TopicPartition,
};
use convert::{Converter, ConverterPlugin, Side};
use env::{Env, OsOptions};
use serde_json::{Value, json};

struct Printed;

#[async_trait]
impl Errors for Printed {
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        println!("{}", json!({ "refused": record.offset, "reason": reason.to_string() }));
        Ok(())
    }
}

type Done<T> = Result<T, Box<dyn std::error::Error>>;

fn main() -> Done<()> {
    let mut arguments = std::env::args().skip(1);
    let path = arguments.next().ok_or("feed SETTINGS.json [test]")?;
    let values: BTreeMap<String, String> = serde_json::from_slice(&std::fs::read(path)?)?;
    let env = Env::os(&OsOptions::default())?;
    let class = values.get("connector.class").cloned().unwrap_or_default();
    let mut sinks = connectors::plugins(&env).into_iter().filter_map(connector::Plugin::into_sink);
    let sink = sinks.find(|sink| {
        let known = sink.description();
        known.class == class || known.aliases.contains(&class.as_str())
    });
    let sink = sink.ok_or("no such connector.class")?;
    let settings = Settings::from(values);
    if arguments.next().is_some() {
        let report = env.block_on(sink.test(&settings));
        for step in &report.steps {
            let outcome = format!("{:?}", step.outcome);
            println!("{}", json!({ "step": step.name, "outcome": outcome, "detail": step.detail }));
        }
        return Ok(());
    }
    env.block_on(async {
        let mut task = sink.start(settings, Arc::new(Printed)).await?;
        let fed = feed(&env, task.as_mut()).await;
        task.stop().await;
        fed
    })
}

fn converter() -> Done<Box<dyn Converter>> {
    let plugin = ConverterPlugin::find("org.apache.kafka.connect.json.JsonConverter");
    Ok((plugin.ok_or("no converter")?.make)(&Settings::default(), Side::Value)?)
}

async fn feed(env: &Env, task: &mut dyn SinkTask) -> Done<()> {
    let mut converter = converter()?;
    let mut records = Vec::new();
    let mut read: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    let mut opened = Assigned::new();
    for line in std::io::stdin().lock().lines() {
        match serde_json::from_str::<Value>(&line?)? {
            Value::String(word) if word == "put" => {
                put(env, task, &records).await?;
                records.clear();
            }
            Value::String(_) => {
                put(env, task, &records).await?;
                records.clear();
                let safe = loop {
                    match task.flush(&read).await {
                        Err(Error::Retry(reason)) => retry(env, &reason).await,
                        done => break done?,
                    }
                };
                let safe: BTreeMap<String, i64> = safe
                    .into_iter()
                    .map(|(place, offset)| (format!("{}-{}", place.topic, place.partition), offset))
                    .collect();
                println!("{}", json!({ "flushed": safe }));
            }
            line => {
                let record = record(converter.as_mut(), &line)?;
                if !opened.contains_key(&record.origin) {
                    let mut new = Assigned::from([(record.origin.clone(), None)]);
                    task.open(&mut new).await?;
                    opened.append(&mut new);
                }
                read.insert(record.origin.clone(), record.offset + 1);
                // The task may know better than the input where to begin.
                let begin = opened.get(&record.origin).copied().flatten();
                if record.offset >= begin.unwrap_or(0) {
                    records.push(record);
                }
            }
        }
    }
    Ok(())
}

async fn put(env: &Env, task: &mut dyn SinkTask, records: &[SinkRecord]) -> Done<()> {
    loop {
        match task.put(records).await {
            Err(Error::Retry(reason)) => retry(env, &reason).await,
            done => return Ok(done?),
        }
    }
}

async fn retry(env: &Env, reason: &str) {
    println!("{}", json!({ "retry": reason }));
    env.sleep(Duration::from_millis(300)).await;
}

fn record(converter: &mut dyn Converter, line: &Value) -> Done<SinkRecord> {
    let topic: Arc<str> = line["topic"].as_str().ok_or("no topic")?.into();
    let partition = i32::try_from(line["partition"].as_i64().unwrap_or(0))?;
    let mut data = |name: &str| -> Done<Data> {
        match &line[name] {
            Value::Null => Ok(Data::NULL),
            // As a text, so that numbers stay as they are written.
            Value::String(json) => Ok(converter.read(&topic, Some(&Bytes::from(json.clone())))?),
            other => Err(format!("{name} is {other}, not a text").into()),
        }
    };
    let (key, value) = (data("key")?, data("value")?);
    Ok(SinkRecord {
        record: Record {
            topic: Arc::clone(&topic),
            partition: Some(partition),
            key,
            value,
            headers: Vec::new(),
            timestamp: line["timestamp"].as_i64(),
        },
        origin: TopicPartition { topic, partition, topic_id: None },
        offset: line["offset"].as_i64().ok_or("no offset")?,
        original: Original::default(),
        rows: Vec::new(),
    })
}
