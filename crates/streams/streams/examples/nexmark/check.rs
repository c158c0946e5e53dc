//! Reads the output of any engine until it has the expected result.

use std::collections::HashMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ottla_client::{Admin, Config, Consumer, NewTopic, TopicPartition};
use ottla_streams::BoxError;
use serde_json::{Map, Value};

use crate::generate::PARTITIONS;

/// How long an engine may write nothing.
const SILENCE_MAX: Duration = Duration::from_secs(300);

/// A multiset of rows: their number, and the sum of their hashes.
#[derive(Default)]
pub(crate) struct Digest {
    rows: u64,
    sum: u64,
}

impl Digest {
    pub(crate) fn add(&mut self, row: u64) {
        (self.rows, self.sum) = (self.rows + 1, self.sum.wrapping_add(row));
    }

    fn remove(&mut self, row: u64) {
        (self.rows, self.sum) = (self.rows - 1, self.sum.wrapping_sub(row));
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{:x}", self.rows, self.sum)
    }
}

pub(crate) fn row_hash(columns: impl IntoIterator<Item = String>) -> u64 {
    let mut hasher = DefaultHasher::new();
    columns.into_iter().for_each(|column| column.hash(&mut hasher));
    hasher.finish()
}

/// Returns the columns of a query, and whether a row replaces the one with the same first column.
pub(crate) fn columns(query: &str) -> Result<(&'static str, bool), BoxError> {
    Ok(match query {
        "q0" | "q1" => ("auction bidder price date_time extra", false),
        "q2" => ("auction price", false),
        "q3" => ("name city state id", false),
        "q4" => ("category price", true),
        "q5" => ("start_time num auction", true),
        "q7" => ("start_time price auction bidder", true),
        "q8" => ("id name start_time", true),
        "q20" => ("auction bidder price date_time extra item_name description seller", false),
        _ => return Err(format!("unknown query {query}").into()),
    })
}

/// Creates the output topic, then prints `ready`, `first` at its first record, and `equal`.
pub(crate) async fn check(
    bootstrap: &str,
    query: &str,
    output: &str,
    expected: &str,
) -> Result<(), BoxError> {
    let (names, is_table) = columns(query)?;
    let names: Vec<_> = names.split(' ').map(|name| (name, name.to_uppercase())).collect();
    let config = Config::new(bootstrap);
    let created =
        Admin::new(&config)?.create_topic(NewTopic::new(output).partitions(PARTITIONS)).await;
    // A materialized view creates its topic itself.
    if let Some(error) = created.err().filter(|it| it.code() != Some("TOPIC_ALREADY_EXISTS")) {
        return Err(error.into());
    }
    let mut consumer = Consumer::new(&config.set("auto.offset.reset", "earliest"))?;
    consumer.assign(&Vec::from_iter((0..PARTITIONS).map(|at| TopicPartition::new(output, at))));
    println!("ready");
    let (mut digest, mut table) = (Digest::default(), HashMap::new());
    while digest.to_string() != expected {
        let records = consumer.poll(SILENCE_MAX).await?;
        if records.is_empty() {
            return Err(format!("{output} has {digest} (rows:hash), not {expected}").into());
        }
        if digest.rows == 0 {
            println!("first");
        }
        // No query deletes a row for good, so a tombstone is always followed by its replacement.
        for value in records.iter().filter_map(|record| record.value()) {
            let mut object: Map<String, Value> = serde_json::from_slice(value)?;
            let mut row = Vec::new();
            for (name, upper) in &names {
                row.push(match object.remove(*name).or_else(|| object.remove(upper)) {
                    Some(Value::String(text)) => text,
                    Some(other) => other.to_string(),
                    None => return Err(format!("a row of {output} has no {name}").into()),
                });
            }
            let (key, hash) = (is_table.then(|| row[0].clone()), row_hash(row));
            digest.add(hash);
            if let Some(replaced) = key.and_then(|key| table.insert(key, hash)) {
                digest.remove(replaced);
            }
        }
    }
    println!("equal");
    Ok(())
}
