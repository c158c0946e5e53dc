//! Gives a topic another number of partitions.
//!
//! 1. Its records are copied while clients run, until the copy has caught up.
//! 2. Once no consumer group runs, each group gets offsets in the copy.
//! 3. Unless a producer runs whose deliveries would fail, the topic is sealed, and its last records
//!    are copied.
//! 4. The copy takes the topic's name, and the topic goes to the trash.
//!
//! Until the last step, which is atomic, the topic is unchanged.

use std::slice::from_ref;
use std::time::Duration;

use client_core::{Admin, BoxFuture, Error as ClientError};
use serde::Serialize;
use tokio::time::Instant;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::topic_change::{Action, CopyOf, KeyHash, Replace};
use wire::{ErrorCode, Str};

use crate::copy::{Copier, STEP_BYTES};
use crate::groups::{Group, Groups, check_hidden};
use crate::placement::Placement;
use crate::progress::Progress;
use crate::repartition_plan::{Survey, check_tombstones, survey};
use crate::seal::{Drained, Seal};
use crate::topic::{RETRY_BACKOFF, RETRY_TIMEOUT, Topic, copy_name};
use crate::translation::move_group;
use crate::{Error, Plan, producers, references};

/// The copy has caught up once a round takes less, or only one step.
const ROUND_MAX: Duration = Duration::from_secs(2);
const GROUP_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub struct Options {
    pub topic: Str,
    pub partitions: i32,
    /// `None` detects it.
    pub partitioner: Option<KeyHash>,
    /// Accepts keys that are in several partitions, and orders their records by timestamp.
    pub order_by_timestamp: bool,
    /// Accepts that the trash cannot keep the old topic.
    pub without_undo: bool,
    /// Switches although producers are running.
    pub accepts_failed_deliveries: bool,
    /// Returns at [`Stage::Ready`] instead of switching, so that the caller can still cancel.
    pub copies_only: bool,
    /// In bytes of uncompressed records per second.
    pub throttle: Option<u64>,
    /// After this time, the call returns between two steps.
    pub time_limit: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "stage", rename_all = "snake_case")]
pub enum Stage {
    Copying,
    /// The copy keeps up, and the switch waits until these groups have stopped.
    Waiting {
        groups: String,
    },
    /// The copy has caught up, and no group runs.
    Ready,
    MovingOffsets,
    Switching,
}

#[derive(Clone, Debug, Serialize)]
pub struct Report {
    #[serde(flatten)]
    pub stage: Stage,
    pub copied: i64,
    /// An estimate from offsets.
    pub remaining: i64,
}

#[derive(Debug, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// The topic had that many partitions already.
    Unchanged,
    Switched {
        records: i64,
        pause_ms: u64,
    },
    /// The time limit has passed, or the call only copies. Another call continues.
    Unfinished(Report),
}

/// Starts or continues a repartition.
///
/// # Errors
/// The plan has obstacles, or a request fails for long. The copy is kept for the next call.
pub fn repartition<'a>(
    admin: &'a Admin,
    options: &'a Options,
    observer: &'a mut (dyn FnMut(&Report) + Send),
) -> BoxFuture<'a, Result<Outcome, Error>> {
    Box::pin(async move {
        let deadline = options.time_limit.map(|limit| admin.cluster().env().now() + limit);
        let Survey { topic, placement, plan } = Box::pin(survey(admin, options)).await?;
        plan.ensure_possible()?;
        let Some(placement) = placement else {
            forget_progress(admin, &topic.copy_name()).await;
            return Ok(Outcome::Unchanged);
        };
        let copier = Box::pin(resume(admin, &topic, placement)).await?;
        let mut run = Run { copier, options, observer, deadline, moved: Vec::new(), remaining: 0 };
        Box::pin(run.finish()).await
    })
}

/// Deletes the unfinished copy of a topic, also of one that was deleted meanwhile. Returns whether there
/// was one.
///
/// # Errors
/// Neither the topic nor a copy exists, or a request fails.
pub fn cancel<'a>(admin: &'a Admin, name: &'a Str) -> BoxFuture<'a, Result<bool, Error>> {
    Box::pin(async move {
        let Some(Occupant { topic: copy, copy_of: Some(_) }) = Occupant::find(admin, name).await?
        else {
            Topic::get(admin, name).await?;
            return Ok(false);
        };
        erase(admin, &copy).await?;
        forget_progress(admin, &copy.name).await;
        Ok(true)
    })
}

/// Explains why brokers delete none of a topic's records, since their response has no message.
///
/// # Errors
/// The topic has an unfinished copy.
pub fn check_no_copy<'a>(admin: &'a Admin, name: &'a Str) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        // The caller has the brokers' error to show, also if it may not describe the copy.
        let Ok(Some(Occupant { copy_of: Some(_), .. })) = Occupant::find(admin, name).await else {
            return Ok(());
        };
        Err(Error::Rejected(format!(
            "an unfinished repartition of {name} would bring the records back; finish it, or end it \
             with `ottla topic repartition {name} --cancel`"
        )))
    })
}

/// The topic that has the name of another's copy.
pub(crate) struct Occupant {
    pub(crate) topic: Topic,
    /// `None` if no repartition has created it, so it may have the only copy of its records.
    pub(crate) copy_of: Option<CopyOf>,
}

impl Occupant {
    pub(crate) async fn find(admin: &Admin, name: &Str) -> Result<Option<Self>, Error> {
        let Some(topic) = Topic::find(admin, &copy_name(name)).await? else { return Ok(None) };
        let copy_of = topic.mark(admin).await?.copy;
        Ok(Some(Self { topic, copy_of }))
    }

    /// Why it is in the way of a topic whose copy it is not, and the way out.
    pub(crate) fn obstacle(&self, name: &Str) -> String {
        let taken = &self.topic.name;
        if self.copy_of.is_some() {
            return format!(
                "{taken} is left from the repartition of a deleted topic; delete it with \
                 `ottla topic repartition {name} --cancel`"
            );
        }
        format!(
            "the copy needs the name of topic {taken}; if an interrupted `ottla undo` or `ottla \
             trash restore --append` has left it, run that again, or else delete the topic"
        )
    }
}

/// The topic's copy, and when it was created.
pub(crate) async fn find_copy(admin: &Admin, topic: &Topic) -> Result<Option<(Topic, i64)>, Error> {
    let Some(occupant) = Occupant::find(admin, &topic.name).await? else { return Ok(None) };
    let copy_of = occupant.copy_of.filter(|it| it.source == topic.id);
    Ok(copy_of.map(|it| (occupant.topic, it.created_ms)))
}

async fn erase(admin: &Admin, copy: &Topic) -> Result<(), Error> {
    Ok(admin.erase_topics(from_ref(&copy.name)).await?.into_iter().try_for_each(|it| it.1)?)
}

async fn forget_progress(admin: &Admin, group: &Str) {
    match admin.delete_group(group).await {
        Ok(()) | Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
        Err(error) => tracing::debug!("group {group} is left to expire: {error}"),
    }
}

/// Continues the copy that there is, or else begins one.
async fn resume<'a>(
    admin: &'a Admin,
    topic: &'a Topic,
    placement: Placement,
) -> Result<Copier<'a>, Error> {
    let mut erased = None;
    if let Some((copy, _)) = find_copy(admin, topic).await? {
        let stored = Progress::load(admin, topic, &copy).await?;
        let progress = Progress { placement, ..stored.unwrap_or_else(|| Progress::new(placement)) };
        let mut copier = Copier::new(admin, topic, copy, progress).await?;
        if copier.recover().await? {
            return Ok(copier);
        }
        erase(admin, &copier.copy).await?;
        erased = Some(copier.copy.id);
    }
    let action = Action::Copy { partitions: placement.targets as i32 };
    let created = topic.change(admin, &topic.copy_name(), action).await;
    let env = admin.cluster().env();
    let deadline = env.now() + RETRY_TIMEOUT;
    loop {
        // A request that was repeated fails, although the first has created the copy.
        let found = find_copy(admin, topic).await?.map(|it| it.0);
        let is_new = |it: &Topic| Some(it.id) != erased && it.count() == placement.targets;
        if let Some(copy) = found.filter(is_new) {
            return Copier::new(admin, topic, copy, Progress::new(placement)).await;
        }
        if created.is_err() || env.now() >= deadline {
            return Err(created
                .err()
                .unwrap_or_else(|| Error::UnknownTopic(topic.copy_name().to_string())));
        }
        env.sleep(RETRY_BACKOFF).await;
    }
}

struct Run<'a> {
    copier: Copier<'a>,
    options: &'a Options,
    observer: &'a mut (dyn FnMut(&Report) + Send),
    deadline: Option<Instant>,
    /// The groups that have offsets in the copy, each as it was then.
    moved: Vec<Group>,
    remaining: i64,
}

impl Run<'_> {
    async fn finish(&mut self) -> Result<Outcome, Error> {
        let (admin, topic) = (self.copier.admin, self.copier.topic);
        let env = admin.cluster().env();
        let copy = self.copier.copy.clone();
        let mut seal = Seal::new(admin, topic, &copy.name);
        let mut stage = Stage::Copying;
        let pause = loop {
            // Before the round, which then copies all that the groups have read.
            let groups = Groups::read(admin, topic).await?;
            let began = env.now();
            let Some(steps) = self.copy_round(&stage).await? else {
                return Ok(Outcome::Unfinished(self.report(Stage::Copying)));
            };
            let running = groups.names(|it| it.is_running);
            if steps > 1 && env.now() - began > ROUND_MAX {
                stage = Stage::Copying;
            } else if !running.is_empty() {
                stage = Stage::Waiting { groups: running };
                self.report(stage.clone());
                env.sleep(GROUP_POLL_INTERVAL).await;
            } else if self.options.copies_only {
                return Ok(Outcome::Unfinished(self.report(Stage::Ready)));
            } else {
                match Box::pin(self.switch(&groups, &mut seal)).await {
                    Ok(pause) => break pause,
                    // The response to the switch may have been lost.
                    Err(_) if Topic::get(admin, &topic.name).await?.id == copy.id => {
                        break Duration::ZERO;
                    }
                    Err(error) => seal.retry_after(error).await?,
                }
            }
            if self.is_overdue() {
                return Ok(Outcome::Unfinished(self.report(stage)));
            }
        };
        forget_progress(admin, &copy.name).await;
        let records = self.copier.progress.last().records();
        Ok(Outcome::Switched { records, pause_ms: pause.as_millis() as u64 })
    }

    fn is_overdue(&self) -> bool {
        self.deadline.is_some_and(|it| self.copier.admin.cluster().env().now() >= it)
    }

    fn report(&mut self, stage: Stage) -> Report {
        let copied = self.copier.progress.last().records();
        let report = Report { stage, copied, remaining: self.remaining };
        (self.observer)(&report);
        report
    }

    /// Copies what the topic has now. Returns the number of steps, or `None` at the time limit.
    async fn copy_round(&mut self, stage: &Stage) -> Result<Option<u64>, Error> {
        let (admin, topic) = (self.copier.admin, self.copier.topic);
        let env = admin.cluster().env();
        let starts = topic.offsets(admin, EARLIEST).await?;
        let ends = topic.offsets(admin, LATEST).await?;
        let throttle = self.options.throttle.map(|rate| rate.max(1));
        let step_bytes = throttle.map_or(STEP_BYTES, |rate| rate.min(STEP_BYTES as u64) as usize);
        let mut reader = self.copier.reader(&ends);
        let mut steps = 0;
        loop {
            if steps > 1 && self.is_overdue() {
                return Ok(None);
            }
            let began = env.now();
            let bytes = self.copier.step(&mut reader, step_bytes).await?;
            if bytes == 0 {
                break;
            }
            steps += 1;
            let positions = self.copier.progress.last().positions.iter().zip(&starts);
            self.remaining =
                positions.zip(&ends).map(|((at, start), end)| (end - at.max(start)).max(0)).sum();
            self.report(stage.clone());
            if let Some(rate) = throttle {
                env.sleep_until(began + Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
            }
        }
        self.remaining = 0;
        Ok(Some(steps))
    }

    /// A group's place stays right while records are added, so most are moved before clients pause.
    async fn move_groups(&mut self, groups: &Groups) -> Result<(), Error> {
        groups.ensure_stopped()?;
        let mut plan = Plan::default();
        groups.add_obstacles(self.copier.topic, &mut plan);
        plan.ensure_possible()?;
        for group in &groups.consumers {
            if !self.moved.contains(group) {
                self.moved.retain(|it| it.id != group.id);
                move_group(&self.copier, group).await?;
                self.moved.push(group.clone());
            }
        }
        Ok(())
    }

    /// Returns for how long the topic was sealed.
    async fn switch(&mut self, groups: &Groups, seal: &mut Seal<'_>) -> Result<Duration, Error> {
        let (admin, topic) = (self.copier.admin, self.copier.topic);
        let env = admin.cluster().env();
        self.report(Stage::MovingOffsets);
        self.move_groups(groups).await?;
        if let Some((_, created_ms)) = find_copy(admin, topic).await? {
            check_tombstones(admin, topic, created_ms).await?;
        }
        Box::pin(references::check_jobs(admin, topic)).await?;
        Box::pin(check_hidden(admin, topic)).await?;
        Box::pin(producers::check(admin, topic, self.options)).await?;
        // Moving a group that lags far behind takes long, and the topic has grown meanwhile.
        self.copy_up_to(&topic.offsets(admin, LATEST).await?).await?;
        self.copier.check_source().await?;
        self.report(Stage::Switching);
        let began = env.now();
        let Drained { ends, last_batches } = seal.place(self.copier.copy.count()).await?;
        self.copier.check_source_ends(&ends)?;
        self.copy_up_to(&ends).await?;
        // The seal keeps them from committing, so these offsets are final.
        self.move_groups(&Groups::read(admin, topic).await?).await?;
        self.copier.check_ends().await?;
        // One may have started since.
        Box::pin(producers::check(admin, topic, self.options)).await?;
        let Copier { copy, progress, .. } = &self.copier;
        let replace = Replace {
            token: seal.token,
            replacement: copy.id,
            partitions: topic.count() as i32,
            end_offsets: progress.last().records(),
            hash: progress.placement.hash,
        };
        topic.replace(admin, &copy.name, replace, &last_batches).await?;
        Ok(env.now() - began)
    }

    /// A failure leaves a step half done, which only another call can complete.
    async fn copy_up_to(&mut self, ends: &[i64]) -> Result<(), Error> {
        let mut reader = self.copier.reader(ends);
        let fatal = |error: Error| Error::Rejected(error.to_string());
        while self.copier.step(&mut reader, STEP_BYTES).await.map_err(fatal)? > 0 {}
        Ok(())
    }
}
