//! `ottla mirror replay`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use backup::SavedCipher;
use clap::Args;
use client_core::{Cluster, ClusterSnapshot, Producer, ProducerConfig, ProducerRecord};
use env::Env;
use kafka_tools::error::Error;
use mirror::SavedRecord;

use super::replayed::Replayed;
use crate::Context;
use crate::backup::{DRY_RUN, PassphraseFile, note, warn};
use crate::show::{Cell, counted, table};

const RECORD_BYTES_MAX: usize = 16 << 20;
const IN_FLIGHT_MAX: usize = 1_000;

#[derive(Debug, Args)]
pub struct Replay {
    /// The file that `reverse`, `failover` or a restore with `--cut-all-topics` has written.
    file: String,
    /// Replays only this topic, also if a query, a source connector or an exactly-once application
    /// writes it. Can be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Leaves out the results of exactly-once applications even in the topics of `--topic`.
    #[arg(long)]
    skip_results: bool,
    #[command(flatten)]
    passphrase: PassphraseFile,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

/// What decides about a line, besides the options.
struct Target {
    layout: ClusterSnapshot,
    /// As of the start of this run.
    replayed: Replayed,
    cipher: SavedCipher,
}

struct Line {
    record: ProducerRecord,
    stream: String,
    /// Where the record was saved from.
    offset: i64,
    /// Why it is skipped.
    skipped: Option<&'static str>,
    warning: Option<&'static str>,
}

impl Replay {
    pub(super) async fn run(
        self,
        context: &mut Context<'_>,
        cluster: &Cluster,
    ) -> Result<(), Error> {
        let env = cluster.env();
        let layout = cluster.snapshot(None).await?;
        let partitions =
            BTreeMap::from_iter(layout.topics.iter().map(|(name, it)| (name.clone(), it.count())));
        let mut target = Target {
            layout,
            replayed: Replayed::read(env, &self.file)?,
            cipher: SavedCipher::new(env, self.passphrase.read(env)?),
        };
        let mut counts = BTreeMap::<_, i64>::new();
        let mut warnings = BTreeSet::new();
        // The whole file is checked before anything is written.
        for line in self.lines(env, &mut target)? {
            let Line { record: ProducerRecord { topic, partition, .. }, skipped, warning, .. } =
                line?;
            warnings.extend(warning.map(|text| format!("topic {topic}: {text}")));
            let index = partition.unwrap_or(0);
            let count = partitions.get(&topic).copied().unwrap_or(0);
            if skipped.is_none() && !(0..count).contains(&index) {
                return Err(Error::Refused(format!(
                    "{topic}-{index} does not exist; create it, or select others with --topic"
                )));
            }
            *counts.entry((topic, skipped)).or_default() += 1;
        }
        if let Some(topic) = self
            .topics
            .iter()
            .find(|it| counts.keys().all(|(topic, _)| topic.as_str() != it.as_str()))
        {
            return Err(Error::Refused(format!("{} has no record of topic {topic}", self.file)));
        }
        let rows = counts.iter().map(|((topic, skipped), count)| {
            let action = skipped.map_or_else(|| "write".to_owned(), |why| format!("skip: {why}"));
            vec![Cell::from(&**topic), Cell::Number(*count), Cell::Text(action)]
        });
        table(context, &["topic", "records", "action"], rows.collect())?;
        note(
            context,
            "In a compacted topic, the records replace the newer values of their keys. If applications \
             without transactions write some of them again, select only their inputs with --topic.",
        )?;
        warnings.iter().for_each(|text: &String| warn(context, text));
        if !self.execute {
            return note(context, DRY_RUN);
        }
        let written = self.write(cluster, &mut target).await?;
        note(context, &format!("wrote {}", counted(written, "record")))
    }

    async fn write(&self, cluster: &Cluster, target: &mut Target) -> Result<u64, Error> {
        let mut progress = Replayed::read(cluster.env(), &self.file)?;
        // Nothing is written unless it can be noted.
        progress.store()?;
        let config =
            ProducerConfig { request_size_max: RECORD_BYTES_MAX, ..ProducerConfig::default() };
        let producer = Producer::new(cluster, config);
        let mut lines = self.lines(cluster.env(), target)?.peekable();
        let mut deliveries = Vec::new();
        let mut written = 0_u64;
        // Each stream is noted up to its first failure.
        let mut failures = BTreeMap::new();
        while let Some(line) = lines.next() {
            if let Line { record, stream, offset, skipped: None, .. } = line? {
                let topic = record.topic.clone();
                match producer.send(record).await {
                    Ok(delivery) => deliveries.push((topic, stream, offset, delivery)),
                    Err(error) => _ = failures.insert(String::new(), format!("{topic}: {error}")),
                }
            }
            if deliveries.len() < IN_FLIGHT_MAX && lines.peek().is_some() && failures.is_empty() {
                continue;
            }
            for (topic, stream, offset, delivery) in std::mem::take(&mut deliveries) {
                match delivery.settled().await {
                    Ok(_) if failures.contains_key(&stream) => {}
                    Ok(_) => {
                        progress.add(stream, offset);
                        written += 1;
                    }
                    Err(error) => _ = failures.insert(stream, format!("{topic}: {error}")),
                }
            }
            progress.store()?;
            if let Some((_, failure)) = failures.pop_first() {
                return Err(Error::Refused(format!(
                    "cannot write to topic {failure}; after {}, another run writes the rest",
                    counted(written, "record")
                )));
            }
        }
        Ok(written)
    }

    fn lines(
        &self,
        env: &Env,
        target: &mut Target,
    ) -> Result<impl Iterator<Item = Result<Line, Error>>, Error> {
        let lines = backup::saved_lines(env, &self.file)
            .map_err(|error| Error::Refused(format!("cannot read {}: {error}", self.file)))?;
        Ok((1..).zip(lines).filter_map(move |(number, line)| {
            parse(line, self, target)
                .map_err(|error| Error::Refused(format!("{}, line {number}: {error}", self.file)))
                .transpose()
        }))
    }
}

/// `None` for an empty line, and for one of a topic that is not selected.
fn parse(
    line: io::Result<String>,
    replay: &Replay,
    target: &mut Target,
) -> Result<Option<Line>, Box<dyn std::error::Error>> {
    let line = line?;
    let text = line.trim_start_matches('\u{feff}').trim();
    if text.is_empty() {
        return Ok(None);
    }
    let mut saved: SavedRecord = serde_json::from_str(text)?;
    let is_named = replay.topics.contains(&saved.line_mut().topic);
    if !replay.topics.is_empty() && !is_named {
        return Ok(None);
    }
    let is_on_request = saved.is_job_output() || saved.is_result();
    let is_requested = is_named && is_on_request && !(saved.is_result() && replay.skip_results);
    let mut skipped = saved.skip_reason().filter(|_| !is_requested);
    let warning = saved.warning().filter(|_| !is_requested);
    let line = saved.line_mut();
    let offset = line.offset;
    let topic_id = target.layout.topics.get(line.topic.as_str()).map(|it| it.id.to_string());
    let stream =
        target.replayed.stream(&topic_id.unwrap_or_default(), line.partition, is_on_request);
    if skipped.is_none() && target.replayed.has(&stream, offset) {
        skipped = Some("replayed already");
    }
    match skipped {
        Some(_) => line.clear(),
        None => target.cipher.decrypt(line)?,
    }
    Ok(Some(Line { record: saved.into_record()?, stream, offset, skipped, warning }))
}
