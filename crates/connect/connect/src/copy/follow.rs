//! Follows the rule of a copy beside its source's task: admits new tables, or says why it cannot.
//!
//! 1. A survey of the source's catalog shows a table that the rule selects.
//! 2. It gets the checks of `ottla copy create`: its key, its names, its topic and its target table.
//! 3. It is noted in the task's record, as [added](super::added) and as loading.
//! 4. Once that record is stored, the connector is told to publish and load the table. The sink finds
//!    the note by itself.
//!
//! Step 4 goes by the notes alone, so the next turn completes one that has failed or timed out. After a
//! crash, the next task acts on the notes as it starts.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use client_core::Cluster;
use connector::converge::Converge;
use connector::rule::Note;
use connector::verify::{SurveyedTable, TableReader};
use connector::{Error, JobRecord, Settings, Source};
use env::Instant;
use wire::{ErrorCode, Str};

use super::added::{current_source, stored_record};
use super::iceberg::CommitIntervals;
use super::new_tables::{WARNING, candidates, report};
use super::plan::{Naming, Refusal};
use super::rule::{Rule, UNKNOWN_NAME};
use super::target::Target;
use super::{COPY, CopiedTable, DatabaseCopy, System, configs, exclusions};
use crate::Properties;
use crate::client_settings::{ClientSettings, Purpose};
use crate::store::Target as TargetState;
use crate::verify::Verifier;

const INTERVAL: Duration = Duration::from_secs(2);
/// A survey that takes long is repeated less often, so that it gets this share of the time at most.
const DUTY_CYCLE: u32 = 20;
/// What the catalog does not show, such as an emptied target table, is noticed after this time.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

struct Follower<'a> {
    task: &'a Verifier,
    source: &'a dyn Source,
    /// The lock only makes it `Sync`.
    reader: tokio::sync::Mutex<Box<dyn TableReader>>,
    cluster: Cluster,
    /// The last survey that was dealt with.
    known: Vec<SurveyedTable>,
    /// The added tables that the connector was told of.
    handed_over: BTreeSet<String>,
    retry_at: Option<Instant>,
    intervals: CommitIntervals,
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Failed(error.to_string())
}

impl Verifier {
    pub(crate) async fn follow_rule(&self) -> Infallible {
        let env = self.worker.env();
        let mut follower = None;
        let mut failures = 0;
        loop {
            let began = env.now();
            let result = tokio::select! {
                biased;
                result = Box::pin(self.follow_once(&mut follower)) => result,
                () = env.sleep(TIMEOUT) => Err(failed("timed out")),
            };
            failures = if result.is_ok() { 0 } else { failures + 1 };
            let pause = match result {
                Ok(true) => ((env.now() - began) * DUTY_CYCLE).clamp(INTERVAL, RETRY_INTERVAL),
                Ok(false) => POLL_INTERVAL,
                // The first failure may be of a connection that the server has closed.
                Err(_) if failures == 1 => INTERVAL,
                Err(error) => {
                    self.counts
                        .warnings
                        .set(WARNING, &format!("cannot look for new tables: {error}"));
                    follower = None;
                    RETRY_INTERVAL
                }
            };
            env.sleep(pause).await;
        }
    }

    /// Returns false if there was more to do than a survey.
    async fn follow_once<'a>(&'a self, follower: &mut Option<Follower<'a>>) -> Result<bool, Error> {
        let state = self.worker.configs().state();
        let is_started =
            state.connector(&self.name).is_some_and(|it| it.1.target == TargetState::Started);
        let copy =
            DatabaseCopy::stored(&self.worker, self.settings.given(COPY).unwrap_or_default());
        // A new copy's sink is stored after its source.
        let copy = copy.filter(|it| is_started && it.target_system().is_some());
        let stream = self.counts.converge.lock().clone();
        let Some((copy, stream)) = copy.zip(stream) else {
            *follower = None;
            return Ok(true);
        };
        let follower = match follower {
            Some(follower) => follower,
            None => follower.insert(Follower::new(self)?),
        };
        follower.follow(copy, &*stream).await
    }
}

impl<'a> Follower<'a> {
    fn new(task: &'a Verifier) -> Result<Self, Error> {
        let (source, reader) = task.table_reader()?;
        let worker = task.worker.settings();
        let client =
            ClientSettings { worker, connector: Some(&task.settings), purpose: Purpose::Produce };
        let config = client.cluster(&format!("connector-rule-{}", task.name))?;
        Ok(Follower {
            task,
            source,
            reader: reader.into(),
            cluster: Cluster::new(task.worker.env(), config),
            known: Vec::new(),
            handed_over: BTreeSet::new(),
            retry_at: None,
            intervals: CommitIntervals::default(),
        })
    }

    fn record(&self) -> JobRecord {
        self.task.counts.errors.warnings().record()
    }

    async fn follow(&mut self, copy: DatabaseCopy, stream: &dyn Converge) -> Result<bool, Error> {
        let env = self.task.worker.env();
        self.hand_over(&copy.name).await;
        if copy.target_system() == Some(System::Iceberg) {
            let record = self.record();
            if let Err(error) = self.intervals.relax(&self.cluster, &record).await {
                tracing::warn!("cannot reset the commit intervals of copy {}: {error}", copy.name);
            }
        }
        let notes = self.task.counts.errors.warnings();
        let had_gap = Note::LogGap.get(&notes, "").is_some();
        let survey = self.reader.get_mut().survey().await?;
        let is_changed = had_gap || survey != self.known;
        if !is_changed && self.retry_at.is_none_or(|due| env.now() < due) {
            return Ok(true);
        }
        // First, because a table that has lost its key must leave the publication.
        stream.follow_rule(Vec::new());
        let copy = copy.with_added(&self.record());
        super::states::note_dropped(&notes, &copy, &survey)?;
        if let Some(rule) = Rule::read(&copy.source, &self.record()) {
            if !exclusions::note(&mut **self.reader.get_mut(), &notes, &rule, &survey).await? {
                return Err(failed(exclusions::TOO_MANY_TABLES));
            }
            // Without IDs, only the stream can tell a new table from a renamed one.
            let new = candidates(&copy, &self.record(), &survey);
            let has_ids = survey.iter().all(|it| it.id.is_some());
            if !new.is_empty() && rule.has_exclusions() && !has_ids && !self.catch_up(stream).await
            {
                return Ok(true);
            }
        }
        if Note::LogGap.get(&notes, "").is_some() {
            // A survey from before the gap's end may lack some of its tables.
            if !had_gap {
                return Ok(false);
            }
            self.doubt_new_tables(&copy, &survey)?;
        }
        let names = candidates(&copy, &self.record(), &survey);
        let refused: Vec<Refusal> = match Rule::read(&copy.source, &self.record()) {
            Some(rule) if !names.is_empty() => self.admit(&copy, &rule, &names).await?,
            _ => names.iter().map(|it| Refusal::new(it, "run `ottla copy create` again")).collect(),
        };
        report(&self.task.counts.warnings, &refused);
        self.retry_at = (!refused.is_empty()).then(|| env.now() + RETRY_INTERVAL);
        self.known = survey;
        Ok(false)
    }

    /// Returns whether the stream has reached the present in time. It does not while tables are loading.
    async fn catch_up(&self, stream: &dyn Converge) -> bool {
        let env = self.task.worker.env();
        let deadline = env.now() + RETRY_INTERVAL;
        stream.set_barrier();
        while !stream.has_passed_barrier() && env.now() < deadline {
            env.sleep(POLL_INTERVAL).await;
        }
        stream.has_passed_barrier()
    }

    /// Turns the note of a gap in the log into one for each table that may have appeared in it.
    fn doubt_new_tables(&self, copy: &DatabaseCopy, survey: &[SurveyedTable]) -> Result<(), Error> {
        let notes = self.task.counts.errors.warnings();
        for name in candidates(copy, &self.record(), survey) {
            Note::FormerTable.set(&notes, &name, UNKNOWN_NAME)?;
        }
        Note::LogGap.remove(&notes, "");
        Ok(())
    }

    /// Adds the tables that pass their checks, and returns the others.
    async fn admit(
        &self,
        copy: &DatabaseCopy,
        rule: &Rule,
        names: &[String],
    ) -> Result<Vec<Refusal>, Error> {
        let mut settings = current_source(&self.task.settings, &self.record()).values().clone();
        let list = Vec::from_iter(names.iter().map(|it| configs::literal(it)));
        settings.insert(configs::TABLES.to_owned(), list.join(","));
        let found = self.source.find_tables(&Settings::from(settings)).await?;
        let naming = Naming::of(&copy.source, copy.sink.as_deref());
        let new = naming.additions(&found, rule, &copy.tables());
        let mut refused = new.refused;
        let record = self.task.counts.errors.warnings();
        for table in new.tables {
            if let Some(reason) = self.obstacle(copy, &table).await? {
                refused.push(Refusal::new(&table.source, &reason));
            } else if Note::AddedTable.set(&record, &table.source, &table.target).is_err() {
                let reason = "the source's record is full; add it with `ottla copy alter`";
                refused.push(Refusal::new(&table.source, reason));
            } else {
                record.tables().queued(&table.topic, &table.source);
                tracing::info!("copy {}: adding table {}", copy.name, table.source);
            }
        }
        Ok(refused)
    }

    /// Tells the connector of the added tables, once their notes are stored.
    async fn hand_over(&mut self, copy: &str) {
        let record = self.record();
        let noted = Note::AddedTable.all(&record).into_iter().map(|(table, _)| table.to_owned());
        let added = Vec::from_iter(noted.filter(|it| !self.handed_over.contains(it)));
        if added.is_empty() {
            return;
        }
        let worker = &self.task.worker;
        let are_stored = || {
            let stored = stored_record(worker, copy);
            added.iter().all(|it| stored.assumptions.contains_key(&Note::AddedTable.key(it)))
        };
        while !are_stored() {
            worker.env().sleep(POLL_INTERVAL).await;
        }
        // The connector may have restarted meanwhile. One that starts later reads the notes.
        if let Some(stream) = self.task.counts.converge.lock().as_ref() {
            stream.follow_rule(added.clone());
        }
        self.handed_over.extend(added);
    }

    /// Returns why a table would get into another's data.
    async fn obstacle(
        &self,
        copy: &DatabaseCopy,
        table: &CopiedTable,
    ) -> Result<Option<String>, Error> {
        let topic = &table.topic;
        let found = self.cluster.metadata(Some(&[Str::copy_from(topic)])).await.map_err(failed)?;
        if found.topics.iter().any(|it| it.error_code != ErrorCode::UnknownTopicOrPartition.code())
        {
            return Ok(Some(format!("topic {topic} exists, or the copy may not use it")));
        }
        let Some(sink) = &copy.sink else { return Ok(None) };
        if !copy.has_one_owner() {
            return Ok(Some("the copy's connectors have different owners".to_owned()));
        }
        let mut sink = Properties::clone(sink);
        configs::add_to_sink(&mut sink, table);
        let target = Target::new(&self.task.worker, &sink).map_err(failed)?;
        let checked = target.expect_empty(std::slice::from_ref(topic)).await;
        Ok(checked.err().map(|error| error.message))
    }
}
