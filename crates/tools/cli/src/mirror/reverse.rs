//! `ottla mirror reverse`.

use std::io;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use client_core::ConsumedRecord;
use env::{File, OpenOptions};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use mirror::{Links, Reversal};
use serde_json::json;

use super::{From, failed, first_report, source};
use crate::Context;
use crate::backup::{DRY_RUN, note, warn};
use crate::show::counted;

const BUFFER_BYTES: usize = 1 << 20;

#[derive(Debug, Args)]
pub struct Reverse {
    /// The link that has ended. The old source gets one of the same name.
    name: String,
    /// The old source's bootstrap servers. The default is those of the link.
    #[arg(long, value_name = "HOST:PORT")]
    to: Option<String>,
    /// A client properties file of an administrator of the old source.
    #[arg(long, value_name = "FILE")]
    to_config: Option<String>,
    /// How the old source reaches this cluster. The default is the way this command does.
    #[command(flatten)]
    from: From,
    /// A new file for the records that only the old source has, as JSON lines. The default is
    /// NAME-unmirrored-TIME.jsonl.
    #[arg(long, value_name = "FILE")]
    save: Option<String>,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

impl Reverse {
    pub(super) async fn run(self, context: &mut Context<'_>, links: &Links) -> Result<(), Error> {
        let (env, link) = (context.env.clone(), links.report(&self.name).map_err(failed)?);
        let properties = Properties::of(env.files(), self.to_config.as_deref(), &[])?;
        let servers = self
            .to
            .as_deref()
            .or_else(|| properties.get("bootstrap.servers"))
            .unwrap_or(&link.source);
        let old = source(servers, &properties).client(&env).map_err(failed)?;
        let own = context.admin.cluster().config().bootstrap_servers.iter();
        let own: Vec<String> = own
            .map(|(host, port)| {
                if host.contains(':') {
                    format!("[{host}]:{port}")
                } else {
                    format!("{host}:{port}")
                }
            })
            .collect();
        let mut new = self.from.source(context, Some(&own.join(",")))?;
        if self.from.from_config.is_none() {
            new = source(&new.servers, &context.properties);
        }
        let plan = Reversal::plan(links, &self.name, &old).await.map_err(failed)?;
        let path = self.save.unwrap_or_else(|| {
            format!("{}-unmirrored-{}.jsonl", self.name, env.clock().wall_ms() / 1_000)
        });
        show(context, &plan, (servers, &new.servers), &path)?;
        if !self.execute {
            return note(context, DRY_RUN);
        }
        let opened = (!plan.surplus.is_empty())
            .then(|| env.files().open(&path, OpenOptions::create_private()));
        let file = opened
            .transpose()
            .map_err(|error| Error::Refused(format!("cannot create {path}: {error}")))?;
        let mut saved = Saved { file, written: 0, buffer: Vec::new() };
        plan.execute(links, &new, &mut |record| saved.add(record)).await.map_err(failed)?;
        first_report(context, &Links::open(&old).await.map_err(failed)?, &self.name).await
    }
}

fn show(
    context: &mut Context<'_>,
    plan: &Reversal,
    (old, new): (&str, &str),
    path: &str,
) -> Result<(), Error> {
    let continued = counted(plan.continued.len() as u64, "topic");
    note(
        context,
        &format!(
            "Plan: {old} becomes a read-only mirror of {new}. Continued in place: {continued}."
        ),
    )?;
    for text in &plan.skipped {
        warn(context, text);
    }
    if plan.surplus.is_empty() {
        return Ok(());
    }
    note(
        context,
        &format!(
            "Only the old source has these offsets. They are saved to {path}; then their topics are deleted \
         there, and copied anew."
        ),
    )?;
    for it in &plan.surplus {
        note(context, &format!("  {}-{}: {} to {}", it.topic, it.partition, it.start, it.end - 1))?;
    }
    Ok(())
}

/// A file of records, with their bytes in Base64.
struct Saved {
    file: Option<File>,
    written: u64,
    buffer: Vec<u8>,
}

impl Saved {
    /// `None` makes the file durable.
    fn add(&mut self, record: Option<&ConsumedRecord>) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        if let Some(it) = record {
            let text =
                |bytes: &Option<bytes::Bytes>| bytes.as_ref().map(|it| BASE64_STANDARD.encode(it));
            let header = |it: &client_core::Header| json!({"key": String::from_utf8_lossy(&it.key), "value": text(&it.value)});
            let line = json!({
                "topic": it.topic.as_str(),
                "partition": it.partition,
                "offset": it.offset,
                "timestamp": it.timestamp,
                "key": text(&it.key),
                "value": text(&it.value),
                "headers": it.headers.iter().map(header).collect::<Vec<_>>(),
            });
            self.buffer.extend_from_slice(format!("{line}\n").as_bytes());
        }
        if record.is_none() || self.buffer.len() >= BUFFER_BYTES {
            file.write_all_at(&self.buffer, self.written)?;
            self.written += std::mem::take(&mut self.buffer).len() as u64;
        }
        if record.is_none() { file.sync_all() } else { Ok(()) }
    }
}
