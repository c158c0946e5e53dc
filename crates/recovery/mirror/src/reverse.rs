//! The way back: the old source becomes a mirror of the cluster that has taken over.
//!
//! A topic that the new source has all of continues where it ends. One with records that were never
//! copied has diverged: those records are saved, and the topic is deleted and copied anew.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, BoxFuture, Cluster, ConsumedRecord, Isolation};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::error::During as _;
use crate::layout;
use crate::link::{Goal, Link, LinkOptions, Source};
use crate::state::{Key, id_text};
use crate::verify::{Reader, have_same_tail};
use crate::{Error, Links, gate, unmirrored};

/// Offsets of the old source that the new one lacks, or has aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surplus {
    pub topic: String,
    pub partition: i32,
    pub start: i64,
    pub end: i64,
}

/// The plan for reversing a link.
pub struct Reversal {
    name: String,
    old: Links,
    options: LinkOptions,
    ended_ms: i64,
    /// The old source's log ends when the plan was made.
    ends: BTreeMap<String, Vec<i64>>,
    /// The topics that continue where they end.
    pub continued: BTreeSet<String>,
    pub surplus: Vec<Surplus>,
    /// The topics that cannot be mirrored back, with the reasons.
    pub skipped: Vec<String>,
}

type Save<'a> = &'a mut (dyn FnMut(Option<&ConsumedRecord>) -> std::io::Result<()> + Send);

impl Reversal {
    /// `links` are those of the cluster that has taken over, and `old` is its link's source.
    ///
    /// # Errors
    /// The link has not ended, or the old source is another cluster or not Ottla.
    pub fn plan<'a>(
        links: &'a Links,
        name: &'a str,
        old: &'a Cluster,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let ((_, link, state), report) = (links.find(name)?, links.report(name)?);
            if !report.phase.has_ended() {
                let text = format!(
                    "mirror link {name} is {}; promote it or fail it over first",
                    report.phase.name()
                );
                return Err(Error::Rejected(text));
            }
            let layout = layout::source(old, None, &link.cluster_id).await?;
            let (new, links) = (&links.cluster, Links::open(old).await?);
            links.check_brokers().await?;
            if links.report(name).is_ok_and(|it| !it.phase.has_ended()) {
                return Err(Error::Rejected(format!("the old source has a link {name} already")));
            }
            let ended_ms = state.switch.as_ref().map_or(0, |switch| switch.began_ms);
            let (ends, continued, surplus, skipped) = Default::default();
            let mut plan = Reversal {
                name: name.to_owned(),
                old: links,
                options: link.options,
                ended_ms,
                ends,
                continued,
                surplus,
                skipped,
            };
            for (topic, known) in &state.topics {
                let Some(found) = layout.topics.get(topic.as_str()) else { continue };
                let has_stopped = (0..known.partitions)
                    .any(|it| state.finding(topic, it).is_some_and(|it| it.is_stopped));
                match &known.ends {
                    Some(ends) if id_text(found.id) == known.source_id && !has_stopped => {
                        // The old source may commit a transaction that was aborted here.
                        let agreed = |(index, end): (i32, &i64)| if known.aborted.contains(&index) {
                            known.stable.get(index as usize).copied().unwrap_or(0)
                        } else {
                            *end
                        };
                        let agreed: Vec<i64> = (0..).zip(ends).map(agreed).collect();
                        plan.add(new, (topic, found.count()), &agreed).await?;
                    }
                    _ => plan.skipped.push(format!("topic {topic} differs between the clusters; delete it on the old source to have it copied")),
                }
            }
            for (topic, _) in unmirrored::topics(&plan.options, &state.topics, &layout)? {
                if !state.topics.contains_key(topic.as_str()) {
                    plan.skipped.push(format!("topic {topic} of the old source was never mirrored; its records stay there, and producers can still write to it"));
                }
            }
            Ok(plan)
        })
    }

    async fn add(
        &mut self,
        new: &Cluster,
        (topic, count): (&str, i32),
        copied: &[i64],
    ) -> Result<(), Error> {
        let (old, name) = (&self.old.cluster, Str::copy_from(topic));
        let offsets = |cluster, count, which| {
            layout::offsets_of(cluster, (name.clone(), count), (which, false))
        };
        let (starts, ends) =
            (offsets(old, count, EARLIEST).await?, offsets(old, count, LATEST).await?);
        let new_starts = offsets(new, copied.len() as i32, EARLIEST).await?;
        let mut surplus = Vec::new();
        for (index, (&start, &end)) in starts.iter().zip(&ends).enumerate() {
            let (partition, copied) = (index as i32, copied.get(index).copied().unwrap_or(0));
            // The old source may have been restored from a backup, and written to since.
            let common = (start.max(new_starts.get(index).copied().unwrap_or(0)), end.min(copied));
            let agrees = have_same_tail([old, new], &(name.clone(), partition), common).await?;
            let copied = if agrees { copied } else { 0 };
            let (topic, start) = (topic.to_owned(), start.max(copied));
            surplus.extend((end > copied).then_some(Surplus { topic, partition, start, end }));
        }
        self.ends.insert(topic.to_owned(), ends);
        if surplus.is_empty() {
            _ = self.continued.insert(topic.to_owned());
        } else {
            self.surplus.extend(surplus)
        }
        Ok(())
    }

    /// Gives `save` every record of the surplus, aborted ones too, and `None` when they must be
    /// durable. Then it deletes their topics and creates the link from `new`.
    ///
    /// # Errors
    /// A record cannot be read or saved, or the old source was written to since the plan was made.
    /// No topic is deleted then.
    pub fn execute<'a>(
        mut self,
        links: &'a Links,
        new: &'a Source,
        save: Save<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let old = self.old.cluster.clone();
            layout::of(&new.client(old.env())?, Some(&[]), "the new source").await?;
            let diverged: BTreeSet<&str> =
                self.surplus.iter().map(|it| it.topic.as_str()).collect();
            let diverged: Vec<Str> = diverged.into_iter().map(Str::copy_from).collect();
            // Producers are shut out first, so that nothing is written after the last saved record.
            for topic in &diverged {
                gate::set(&old, topic, Some(&gate::stopping(&self.name))).await?;
            }
            let unsaved = |error| Error::Unavailable(format!("cannot save the records: {error}"));
            for Surplus { topic, partition, start, end } in &self.surplus {
                let at = (Str::copy_from(topic), *partition);
                let mut reader = Reader::new(&old, &at, (*start, *end), Isolation::ReadUncommitted);
                while let Some(record) = reader.next().await? {
                    save(Some(&record)).map_err(unsaved)?;
                }
            }
            save(None).map_err(unsaved)?;
            for topic in &diverged {
                self.check_unchanged(topic).await?;
            }
            for (topic, deleted) in
                Admin::new(&old).delete_topics(&diverged).await.during("delete topics")?
            {
                deleted.during(format!("delete topic {topic}"))?;
            }
            // What the old source gets from now on is not left behind.
            let (store, link, _) = links.find(&self.name)?;
            store
                .write(vec![Key::Link.put(&self.name, &Link { goal: Goal::Reversed, ..link })])
                .await?;
            if self.old.report(&self.name).is_ok() {
                self.old.delete(&self.name).await?;
            }
            let continued =
                self.continued.into_iter().map(|topic| (topic, self.ended_ms)).collect();
            self.old.create_continuing(&self.name, new, self.options, continued).await
        })
    }

    /// Asks each leader for its log end, once that leader has the gate.
    async fn check_unchanged(&self, topic: &Str) -> Result<(), Error> {
        let ends = crate::coordinator::frozen_ends(&self.old.cluster, topic, &self.name).await?;
        let planned = self.ends.get(topic.as_str());
        if planned == Some(&ends) {
            Ok(())
        } else {
            Err(Error::Unavailable(format!(
                "topic {topic} of the old source was still being written; it is read-only now, so run this again"
            )))
        }
    }
}
