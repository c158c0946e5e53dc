//! `ottla mirror replay`.

use std::collections::{BTreeMap, BTreeSet};

use backup::SavedCipher;
use clap::Args;
use client_core::{Cluster, ClusterSnapshot, Producer, ProducerConfig, ProducerRecord};
use kafka_tools::error::Error;
use mirror::{RemovedRecords, SavedRecord};

use super::replayed::Replayed;
use super::saved_lines::SavedLines;
use crate::Context;
use crate::backup::{DRY_RUN, PassphraseFile, note, warn};
use crate::show::{Cell, counted, table};

const RECORD_BYTES_MAX: usize = 16 << 20;
const IN_FLIGHT_MAX: usize = 1_000;
const UNDECIDED: &str = "results that their exactly-once application may not write again, since its \
    group may not have gone back with them; add --write-uncertain-results, which can repeat some, or \
    --skip-results, which can lose some";

#[derive(Debug, Args)]
pub struct Replay {
    /// The topic `_ottla_removed.*` of a failover, or the file of `reverse` or `--cut-all-topics`.
    #[arg(value_name = "TOPIC|FILE")]
    saved: String,
    /// Replays only this topic, also if a query, a source connector or an exactly-once application
    /// writes it. Can be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Leaves out the results of exactly-once applications, also those that they may not write again.
    #[arg(long)]
    skip_results: bool,
    /// Writes the results that their exactly-once applications may not write again.
    #[arg(long, conflicts_with = "skip_results")]
    write_uncertain_results: bool,
    #[command(flatten)]
    passphrase: PassphraseFile,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

/// The number of records, by topic and by the reason to skip them.
type Counts = BTreeMap<(String, Option<&'static str>), i64>;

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
    /// Whether the options do not say what becomes of an uncertain result.
    is_undecided: bool,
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
            replayed: Replayed::read(cluster, &self.saved).await?,
            cipher: SavedCipher::new(env, self.passphrase.read(env)?),
        };
        let mut counts = Counts::new();
        let mut warnings = BTreeSet::new();
        let mut undecided = BTreeSet::new();
        // All lines are checked before anything is written.
        let mut lines = SavedLines::open(cluster, &self.saved).await?;
        while let Some(line) = self.next_line(&mut lines, &mut target).await? {
            let Line { record: ProducerRecord { topic, partition, .. }, skipped, warning, .. } =
                line;
            undecided.extend(line.is_undecided.then(|| topic.to_string()));
            warnings.extend(warning.map(|text| format!("topic {topic}: {text}")));
            let index = partition.unwrap_or(0);
            let count = partitions.get(&topic).copied().unwrap_or(0);
            if skipped.is_none() && !(0..count).contains(&index) {
                return Err(Error::Refused(format!(
                    "{topic}-{index} does not exist; create it, or select others with --topic"
                )));
            }
            *counts.entry((topic.to_string(), skipped)).or_default() += 1;
        }
        if let Some(topic) = self
            .topics
            .iter()
            .find(|it| counts.keys().all(|(topic, _)| topic.as_str() != it.as_str()))
        {
            return Err(Error::Refused(format!("{} has no record of topic {topic}", self.saved)));
        }
        show_counts(context, &counts)?;
        warnings.iter().for_each(|text: &String| warn(context, text));
        if !undecided.is_empty() {
            let topics = Vec::from_iter(undecided).join(", ");
            let text = format!("topics {topics} have {UNDECIDED}");
            if self.execute {
                return Err(Error::Refused(text));
            }
            warn(context, &text);
        }
        if !self.execute {
            return note(context, DRY_RUN);
        }
        let written = self.write(cluster, &mut target).await?;
        note(context, &format!("wrote {}", counted(written, "record")))?;
        if RemovedRecords::is_topic(&self.saved) {
            note(context, &format!("Topic {} keeps the records until you delete it.", self.saved))?;
        }
        Ok(())
    }

    async fn write(&self, cluster: &Cluster, target: &mut Target) -> Result<u64, Error> {
        let mut progress = target.replayed.clone();
        // Nothing is written unless it can be noted.
        progress.store().await?;
        let config =
            ProducerConfig { request_size_max: RECORD_BYTES_MAX, ..ProducerConfig::default() };
        let producer = Producer::new(cluster, config);
        let mut lines = SavedLines::open(cluster, &self.saved).await?;
        let mut deliveries = Vec::new();
        let mut written = 0_u64;
        // Each stream is noted up to its first failure.
        let mut failures = BTreeMap::new();
        loop {
            let line = self.next_line(&mut lines, target).await?;
            let is_end = line.is_none();
            if let Some(Line { record, stream, offset, skipped: None, .. }) = line {
                let topic = record.topic.clone();
                match producer.send(record).await {
                    Ok(delivery) => deliveries.push((topic, stream, offset, delivery)),
                    Err(error) => _ = failures.insert(String::new(), format!("{topic}: {error}")),
                }
            }
            if deliveries.len() < IN_FLIGHT_MAX && !is_end && failures.is_empty() {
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
            progress.store().await?;
            if let Some((_, failure)) = failures.pop_first() {
                return Err(Error::Refused(format!(
                    "cannot write to topic {failure}; after {}, another run writes the rest",
                    counted(written, "record")
                )));
            }
            if is_end {
                return Ok(written);
            }
        }
    }

    async fn next_line(
        &self,
        lines: &mut SavedLines,
        target: &mut Target,
    ) -> Result<Option<Line>, Error> {
        while let Some(text) = lines.next().await? {
            let line = parse(&text, self, target).map_err(|error| lines.error(&error))?;
            if line.is_some() {
                return Ok(line);
            }
        }
        Ok(None)
    }
}

fn show_counts(context: &mut Context<'_>, counts: &Counts) -> Result<(), Error> {
    let rows = counts.iter().map(|((topic, skipped), count)| {
        let action = skipped.map_or_else(|| "write".to_owned(), |why| format!("skip: {why}"));
        vec![Cell::from(topic.as_str()), Cell::Number(*count), Cell::Text(action)]
    });
    table(context, &["topic", "records", "action"], rows.collect())?;
    note(
        context,
        "In a compacted topic, the records replace the newer values of their keys. If applications \
         without transactions write some of them again, select only their inputs with --topic.",
    )
}

/// `None` for an empty line, and for one of a topic that is not selected.
fn parse(
    line: &str,
    replay: &Replay,
    target: &mut Target,
) -> Result<Option<Line>, Box<dyn std::error::Error>> {
    let text = line.trim_start_matches('\u{feff}').trim();
    if text.is_empty() {
        return Ok(None);
    }
    let mut saved: SavedRecord = serde_json::from_str(text)?;
    let is_named = replay.topics.contains(&saved.line_mut().topic);
    if !replay.topics.is_empty() && !is_named {
        return Ok(None);
    }
    let is_uncertain = saved.is_uncertain();
    let is_on_request = saved.is_job_output() || saved.is_result();
    let is_requested = (is_named || (is_uncertain && replay.write_uncertain_results))
        && is_on_request
        && !(saved.is_result() && replay.skip_results);
    // A later run may ask for these, so each kind has its own progress.
    let kind = match (is_uncertain, is_on_request) {
        (true, _) => "/uncertain",
        (false, true) => "/results",
        (false, false) => "",
    };
    let mut skipped = saved.skip_reason().filter(|_| !is_requested);
    let warning = saved.warning().filter(|_| !is_requested);
    let line = saved.line_mut();
    let offset = line.offset;
    let topic_id = target.layout.topics.get(line.topic.as_str()).map(|it| it.id.to_string());
    let stream = target.replayed.stream(&topic_id.unwrap_or_default(), line.partition, kind);
    let is_replayed = target.replayed.has(&stream, offset);
    if is_replayed && (skipped.is_none() || is_on_request) {
        skipped = Some("replayed already");
    }
    let is_undecided = is_uncertain && !is_replayed && !is_requested && !replay.skip_results;
    match skipped {
        Some(_) => line.clear(),
        None => target.cipher.decrypt(line)?,
    }
    Ok(Some(Line { record: saved.into_record()?, stream, offset, skipped, warning, is_undecided }))
}
