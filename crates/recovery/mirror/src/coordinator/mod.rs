//! Coordinates a link: everything but copying records. Every step can be interrupted and repeated.
//!
//! The coordinator keeps a [view](view) of both clusters across its rounds. A step works only on what has
//! [changed](changes), or is left from an earlier round. A new coordinator begins with everything.

mod access;
mod changes;
mod cut;
mod deletions;
mod ends;
mod exact_cuts;
mod fence;
mod groups;
mod lag;
mod latest_cut;
mod log_starts;
mod polling;
mod promotion;
pub(crate) mod reserved_ids;
mod restore_gaps;
mod sampling;
pub(crate) mod schemas;
mod settings;
mod source_restores;
mod standby;
mod status;
mod switch;
mod topics;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::Cluster;
use wire::Str;

use self::access::Access;
use self::cut::Cut;
pub(crate) use self::cut::MARKERS_MS;
use self::deletions::Deletions;
use self::ends::LogEnds;
use self::exact_cuts::ExactCuts;
use self::groups::Groups;
use self::lag::Lags;
use self::log_starts::SourceStarts;
use self::polling::{INTERVAL, Part, Polling};
use self::restore_gaps::RestoreGaps;
use self::schemas::SchemaCopier;
use self::settings::TopicSettings;
use self::source_restores::SourceRestores;
use self::standby::Survey;
use self::status::StatusWriter;
pub(crate) use self::switch::{abort_transactions, frozen_ends};
use self::topics::Topics;
use self::view::Views;
use crate::error::During as _;
use crate::journal::Journal;
use crate::link::Goal;
use crate::state::{Copied, Status};
use crate::supervisor::{Context, Running};
use crate::{Error, exposure, layout};

/// Offsets are unknown for a moment in each election. They are a problem only after this time, or in a
/// promotion, but count in the lag at once.
const GRACE_MS: i64 = 10_000;
/// After its end, a link watches this long for records that were left behind on the source.
const WATCH_MS: i64 = 3_600_000;
/// A promotion that takes longer takes exact cuts again, since a failover may have to replace it.
const SLOW_PROMOTION_MS: i64 = 30_000;
/// Texts of one kind in a status.
const TEXTS_MAX: usize = 50;

/// What a step has to say.
#[derive(Clone, Debug, Default)]
struct Notes {
    problems: Vec<String>,
    not_copied: Vec<String>,
    /// Further texts of `not_copied`, which no status has room for.
    omitted: usize,
}

impl Notes {
    /// Adds to `not_copied`, without formatting what a status would leave out.
    fn list(&mut self, texts: impl ExactSizeIterator<Item = String>) {
        self.omitted += texts.len().saturating_sub(TEXTS_MAX);
        self.not_copied.extend(texts.take(TEXTS_MAX));
    }

    fn of(result: Result<Notes, Error>) -> Self {
        result
            .unwrap_or_else(|error| Notes { problems: vec![error.to_string()], ..Notes::default() })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Source,
    Exposure,
    Switch,
    Fence,
    Services,
    Deletions,
    Topics,
    Repair,
    Settings,
    Offsets,
    OldRecords,
    Schemas,
    Groups,
    Cut,
    Commits,
    ExactCut,
    Access,
}

/// End offsets by topic.
type Ends = BTreeMap<Str, Vec<i64>>;

/// What a round is for.
#[derive(Clone, Copy, Debug)]
struct Mode {
    /// Otherwise it only measures the lag. A coordinator that has stopped copying never resumes.
    copies: bool,
    /// Topics are leaving the link, or have left it.
    is_switching: bool,
}

struct Coordinator {
    context: Arc<Context>,
    source: Option<Cluster>,
    /// Taken out during a round.
    views: Option<Box<Views>>,
    journal: Arc<Journal>,
    polling: Polling,
    notes: BTreeMap<Step, Notes>,
    schemas: SchemaCopier,
    survey: Survey,
    access: Access,
    deletions: Deletions,
    topics: Topics,
    settings: TopicSettings,
    lags: Lags,
    restore_gaps: RestoreGaps,
    source_restores: SourceRestores,
    groups: Groups,
    /// Read before the groups, whose offsets are then at or above them.
    log_starts: SourceStarts,
    ends: LogEnds,
    /// The oldest reading of the groups that is not committed yet.
    cut: Option<Cut>,
    exact_cuts: ExactCuts,
    /// Since when no cut could be committed whole.
    withheld_since_ms: Option<i64>,
    /// Each command starts a new coordinator.
    began_ms: i64,
    /// Since when the source is watched with its present fences.
    watched_since_ms: i64,
    /// Whether the source is Ottla, and the link's user has a broker's permissions there.
    is_trusted: bool,
    /// Whether this round's metadata of the source may be outdated. Only a switching round asks.
    is_source_behind: bool,
    copied: Copied,
    status: Status,
    writer: Arc<StatusWriter>,
}

/// Runs until it is dropped.
pub(crate) async fn run(context: Arc<Context>) {
    let status =
        context.store.with(&context.name, |state| state.status.clone()).unwrap_or_default();
    let schemas = SchemaCopier::default();
    // Any other goal restarts this task, so no schema is copied once the registry is released.
    let is_mirroring = context.link.goal == Goal::Mirror
        && context.store.with(&context.name, |state| state.switch.is_none());
    let _follower = (is_mirroring && context.link.options.schemas).then(|| {
        Running(
            context
                .env()
                .spawn_metered("mirror schemas", schemas.clone().follow(Arc::clone(&context))),
        )
    });
    let writer = Arc::new(StatusWriter::new(&context));
    let mut coordinator = Coordinator {
        source: None,
        views: None,
        journal: context.store.journal(&context.name),
        polling: Polling::default(),
        notes: BTreeMap::new(),
        schemas,
        survey: Survey::default(),
        access: Access::default(),
        deletions: Deletions::default(),
        topics: Topics::default(),
        settings: TopicSettings::default(),
        lags: context.store.with(&context.name, Lags::stored),
        restore_gaps: RestoreGaps::default(),
        source_restores: SourceRestores::default(),
        groups: Groups::default(),
        log_starts: SourceStarts::default(),
        ends: LogEnds::default(),
        cut: None,
        exact_cuts: ExactCuts::default(),
        withheld_since_ms: None,
        began_ms: context.now_ms(),
        watched_since_ms: context.now_ms(),
        is_trusted: false,
        is_source_behind: false,
        copied: status.copied.unwrap_or_else(|| Copied {
            began_ms: context.now_ms(),
            offsets_ms: status.offsets_ms,
            ..Copied::default()
        }),
        status: Status { version: crate::state::VERSION, ..status },
        writer: Arc::clone(&writer),
        context,
    };
    loop {
        let delay = tokio::select! {
            biased;
            delay = Box::pin(coordinator.round()) => delay,
            never = writer.heartbeats() => match never {},
        };
        let Some(delay) = delay else { return };
        coordinator.context.env().sleep(delay).await;
    }
}

impl Coordinator {
    /// Returns the delay before the next round, if there is one.
    async fn round(&mut self) -> Option<Duration> {
        let context = Arc::clone(&self.context);
        let (switch, is_fencing) = context.store.with(&context.name, |state| {
            (state.switch.clone(), state.fences.values().any(|is_set| !is_set))
        });
        match (switch.as_ref().map(|it| it.finished_ms), context.link.goal) {
            (_, Goal::Reversed) => None,
            (Some(Some(finished_ms)), _) => {
                let _ = self.observe(Mode { copies: false, is_switching: true }).await;
                self.publish().await;
                let is_watching = is_fencing || context.now_ms() - finished_ms < WATCH_MS;
                is_watching.then(|| self.polling.delay() * 2)
            }
            (Some(None), _) | (None, Goal::Failover) => Some(self.stop(false).await),
            (None, goal) => Some(self.follow(goal).await.unwrap_or_else(|| self.polling.delay())),
        }
    }

    /// A round of a link that has not ended. Returns a delay if the next one is urgent.
    async fn follow(&mut self, goal: Goal) -> Option<Duration> {
        let context = Arc::clone(&self.context);
        let part = context.store.with(&context.name, |state| state.waiting_part());
        let opened = switch::run_part(&context, part.as_ref().filter(|it| !it.is_planned)).await;
        self.note(Step::Switch, opened);
        let part = part.filter(|it| it.is_planned);
        let is_promoting = goal == Goal::Promote || part.is_some();
        let mode = Mode { copies: goal != Goal::Pause, is_switching: is_promoting };
        let observed = self.observe(mode).await;
        self.note(Step::Source, observed);
        self.status.waiting_for =
            if is_promoting { self.waiting_for(part.as_ref()).await } else { None };
        self.publish().await;
        match (is_promoting, &self.status.waiting_for, part) {
            (false, ..) => return None,
            (true, Some(_), _) => {}
            (true, None, None) => return Some(self.stop(true).await),
            (true, None, Some(part)) => {
                let opened = switch::run_part(&context, Some(&part)).await;
                self.note(Step::Switch, opened);
            }
        }
        Some(INTERVAL / 2)
    }

    fn note(&mut self, step: Step, result: Result<(), Error>) {
        self.notes.insert(step, Notes::of(result.map(|()| Notes::default())));
    }

    fn source(&mut self) -> Result<Cluster, Error> {
        match &self.source {
            Some(source) => Ok(source.clone()),
            None => Ok(self.source.insert(self.context.source()?).clone()),
        }
    }

    async fn stop(&mut self, is_planned: bool) -> Duration {
        let Err(error) = switch::run(&self.context, is_planned).await else {
            self.notes.retain(|_, notes| notes.problems.is_empty());
            return Duration::ZERO;
        };
        self.status.problems = vec![error.to_string()];
        self.writer.write(&self.status).await;
        INTERVAL / 2
    }

    /// Measures the lag, and copies everything but records if the mode says so.
    async fn observe(&mut self, mode: Mode) -> Result<(), Error> {
        self.status.time_ms = self.context.now_ms();
        let mut views = match self.views.take() {
            Some(views) => views,
            None => {
                let source = self.source()?;
                let views = Views::new(&source, &self.context.local, self.context.host.node_id);
                self.note_everything(&views, mode);
                Box::new(views)
            }
        };
        let observed = Box::pin(self.observe_with(&mut views, mode)).await;
        self.views = Some(views);
        observed
    }

    async fn observe_with(&mut self, views: &mut Views, mode: Mode) -> Result<(), Error> {
        let context = &*Arc::clone(&self.context);
        views.source.refresh_metadata().await.during("reach the source")?;
        self.is_source_behind = mode.is_switching && !views.source.is_caught_up().await;
        if mode.is_switching && !self.is_source_behind {
            // The broker may have caught up only after the first refresh.
            views.source.refresh_metadata().await.during("reach the source")?;
        }
        layout::check_identity(&views.source.snapshot().cluster_id, &context.link.cluster_id)?;
        self.status.contact_ms = Some(self.status.time_ms);
        let (source, remote) = (&views.source.cluster, views.source.snapshot());
        let fenced = async {
            if !mode.is_switching {
                fence::lift(context, source, remote).await?;
            }
            fence::set(context, source, remote).await.map(drop)
        };
        self.note(Step::Fence, fenced.await);
        views.local.refresh_metadata().await.during("reach this cluster")?;
        self.polling.begin_round(views.polled_partitions());
        self.note_source(views, mode).await;
        self.note_local(views, mode).await;
        self.note_records(views, mode);
        if !mode.copies || !self.may_copy(views).await {
            return self.sample(views, mode).await;
        }
        let has_topics = Box::pin(self.copy_metadata(views, mode)).await;
        let positions = Box::pin(self.read_positions(views, mode)).await?;
        self.sample(views, mode).await?;
        // A new mirror counts once its lag is known.
        if has_topics && self.ends.unknown.is_empty() {
            self.copied.topics_ms = Some(self.status.time_ms);
        }
        Box::pin(self.advance_cut(views, positions)).await;
        if !mode.is_switching {
            let advanced = Box::pin(self.advance_exact_cut(views)).await;
            self.notes.insert(Step::ExactCut, Notes::of(advanced));
        } else if context.now_ms() - self.began_ms > SLOW_PROMOTION_MS
            && let Err(error) = Box::pin(self.advance_exact_cut(views)).await
        {
            self.status.cut_error = Some(error.to_string());
        }
        Ok(())
    }

    async fn may_copy(&mut self, views: &Views) -> bool {
        let source = views.source.describer();
        let checked = exposure::check_broker(&self.context, source.cluster, source.broker).await;
        let may_copy = checked.is_ok();
        self.note(Step::Exposure, checked);
        may_copy
    }

    /// Returns whether the mirror has all topics, with their settings.
    async fn copy_metadata(&mut self, views: &mut Views, mode: Mode) -> bool {
        let context = &*Arc::clone(&self.context);
        let (source, remote) = (&views.source.cluster, views.source.snapshot());
        let copied = self.schemas.copy(context, source, remote).await;
        self.notes.insert(Step::Schemas, Notes::of(copied));
        let is_polled = views.source.has_polled_metadata() || views.local.has_polled_metadata();
        let may_poll = !is_polled || mode.is_switching || self.polling.is_due(Part::Settings);
        let may_read_access =
            may_poll || self.survey.has_new_topics || !self.survey.has_succeeded();
        // Tenants and ACLs come before their topics, and queues after them.
        if may_read_access {
            self.survey_services(views, mode).await;
            self.copy_access(views).await;
        }
        let is_surveyed = self.survey.has_succeeded();
        if is_surveyed {
            let followed = Box::pin(self.deletions.follow(context, views, &self.groups.gone)).await;
            self.notes.insert(Step::Deletions, Notes::of(followed));
        }
        self.note_records(views, mode);
        let has_changes = !self.topics.changed.is_empty();
        let created = self.topics.create(context, views, is_surveyed).await;
        self.notes.insert(Step::Topics, Notes::of(created));
        let has_topics = is_surveyed && self.topics.changed.is_empty();
        self.notes.insert(Step::Repair, Notes::of(topics::repair(context, remote).await));
        // New mirrors are sampled in this round already. After a failure, the next round reports it.
        if has_changes && views.local.refresh_metadata().await.is_ok() {
            self.note_local(views, mode).await;
        }
        self.note_records(views, mode);
        if may_read_access && has_changes {
            self.copy_access(views).await;
        }
        if let Some(copied) = self.settings.copy(context, views, may_poll).await.transpose() {
            self.notes.insert(Step::Settings, Notes::of(copied));
        }
        has_topics && self.settings.is_current()
    }

    /// Each copy of ACLs and users follows a survey, which notices a source that was rebuilt empty.
    async fn survey_services(&mut self, views: &Views, mode: Mode) {
        let now_ms = self.context.now_ms();
        self.access.note_time(if mode.is_switching { i64::MAX } else { now_ms });
        // What a promotion misses is lost for good.
        if mode.is_switching {
            self.access.forget_source_export();
        }
        if !(self.access.is_due || self.survey.is_due(now_ms)) {
            return;
        }
        let export = self.access.export(&views.source).await;
        let is_trusted = export.as_ref().is_ok_and(|it| it.is_ok());
        let (source, remote) = (&views.source.cluster, views.source.snapshot());
        let surveyed = Box::pin(self.survey.run(&self.context, source, remote, export)).await;
        if surveyed.is_ok() && self.is_trusted != is_trusted {
            self.is_trusted = is_trusted;
            // Only a trusted link reads the acknowledgements of share groups.
            self.groups.note_share_state();
        }
        self.notes.insert(Step::Services, Notes::of(surveyed));
    }

    async fn copy_access(&mut self, views: &Views) {
        if !self.survey.has_succeeded() {
            return;
        }
        if self.access.is_due {
            let copied = Box::pin(self.access.copy(&self.context, views)).await;
            self.notes.insert(Step::Access, Notes::of(copied));
        }
        if !self.access.is_due {
            self.copied.access_ms = Some(self.status.time_ms);
        }
    }

    fn fill_status(&mut self) {
        self.lags.write(&mut self.status);
        self.status.copied = Some(self.copied);
        let limited = |texts: &[String], omitted: usize| {
            let more = texts.len().saturating_sub(TEXTS_MAX) + omitted;
            let more = (more > 0).then(|| format!("and {more} more of this kind"));
            Vec::from_iter(texts.iter().take(TEXTS_MAX).cloned().chain(more))
        };
        self.status.problems =
            self.notes.values().flat_map(|it| limited(&it.problems, 0)).collect();
        // These are found only while the link copies, and hold after that too.
        if self.notes.contains_key(&Step::Topics) {
            let texts = self.notes.values().flat_map(|it| limited(&it.not_copied, it.omitted));
            self.status.not_copied = texts.collect();
        }
    }

    async fn publish(&mut self) {
        self.fill_status();
        self.writer.publish(&self.status).await;
    }
}
