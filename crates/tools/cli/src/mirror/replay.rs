//! `ottla mirror replay`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use backup::SavedCipher;
use clap::Args;
use client_core::{Cluster, Producer, ProducerConfig, ProducerRecord};
use env::Env;
use kafka_tools::error::Error;
use mirror::SavedRecord;

use crate::Context;
use crate::backup::{DRY_RUN, PassphraseFile, note, warn};
use crate::show::{Cell, counted, table};

const RECORD_BYTES_MAX: usize = 16 << 20;
const IN_FLIGHT_MAX: usize = 1_000;

#[derive(Debug, Args)]
pub struct Replay {
    /// The file that `reverse` or `failover --cut-all-topics` has written.
    file: String,
    /// Replays only this topic, also if a query or a source connector writes it. Can be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Leaves out the results of exactly-once applications, also those that they do not write again.
    #[arg(long)]
    skip_results: bool,
    #[command(flatten)]
    passphrase: PassphraseFile,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

struct Line {
    record: ProducerRecord,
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
        let (layout, mut counts) = (cluster.snapshot(None).await?, BTreeMap::<_, i64>::new());
        let mut warnings = BTreeSet::new();
        let passphrase = self.passphrase.read(cluster.env())?;
        let mut cipher = SavedCipher::new(cluster.env(), passphrase);
        // The whole file is checked before anything is written.
        for line in self.lines(cluster.env(), &mut cipher)? {
            let Line { record: ProducerRecord { topic, partition, .. }, skipped, warning } = line?;
            warnings.extend(warning.map(|text| format!("topic {topic}: {text}")));
            let (index, count) =
                (partition.unwrap_or(0), layout.topics.get(&topic).map_or(0, |it| it.count()));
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
            "Each run appends the records again. In a compacted topic they replace the newer values of their keys. \
             If applications or source connectors write some of them again, select only inputs with --topic.",
        )?;
        warnings.iter().for_each(|text: &String| warn(context, text));
        if !self.execute {
            return note(context, DRY_RUN);
        }
        let written = self.write(cluster, &mut cipher).await?;
        note(context, &format!("wrote {}", counted(written, "record")))
    }

    async fn write(&self, cluster: &Cluster, cipher: &mut SavedCipher) -> Result<u64, Error> {
        let config =
            ProducerConfig { request_size_max: RECORD_BYTES_MAX, ..ProducerConfig::default() };
        let (producer, mut lines) =
            (Producer::new(cluster, config), self.lines(cluster.env(), cipher)?.peekable());
        let (mut deliveries, mut written) = (Vec::new(), 0_u64);
        while let Some(line) = lines.next() {
            if let Line { record, skipped: None, .. } = line? {
                deliveries.push((record.topic.clone(), producer.send(record).await?));
            }
            if deliveries.len() < IN_FLIGHT_MAX && lines.peek().is_some() {
                continue;
            }
            for (topic, delivery) in std::mem::take(&mut deliveries) {
                let failed = |error| {
                    format!(
                        "cannot write to topic {topic}, after at least {}: {error}",
                        counted(written, "record")
                    )
                };
                delivery.settled().await.map_err(|error| Error::Refused(failed(error)))?;
                written += 1;
            }
        }
        Ok(written)
    }

    fn lines(
        &self,
        env: &Env,
        cipher: &mut SavedCipher,
    ) -> Result<impl Iterator<Item = Result<Line, Error>>, Error> {
        let lines = backup::saved_lines(env, &self.file)
            .map_err(|error| Error::Refused(format!("cannot read {}: {error}", self.file)))?;
        Ok((1..).zip(lines).filter_map(move |(number, line)| {
            parse(line, self, cipher)
                .map_err(|error| Error::Refused(format!("{}, line {number}: {error}", self.file)))
                .transpose()
        }))
    }
}

/// `None` for an empty line, and for one of a topic that is not selected.
fn parse(
    line: io::Result<String>,
    replay: &Replay,
    cipher: &mut SavedCipher,
) -> Result<Option<Line>, Box<dyn std::error::Error>> {
    let line = line?;
    let text = line.trim_start_matches('\u{feff}').trim();
    if text.is_empty() {
        return Ok(None);
    }
    let mut saved: SavedRecord = serde_json::from_str(text)?;
    if !replay.topics.is_empty() && !replay.topics.contains(&saved.line_mut().topic) {
        return Ok(None);
    }
    let (skipped, warning) = if saved.is_job_output() && !replay.topics.is_empty() {
        (None, None)
    } else if saved.is_result() && replay.skip_results {
        (Some("result of an exactly-once application"), None)
    } else {
        (saved.skip_reason(), saved.warning())
    };
    match skipped {
        Some(_) => saved.line_mut().clear(),
        None => cipher.decrypt(saved.line_mut())?,
    }
    Ok(Some(Line { record: saved.into_record()?, skipped, warning }))
}
