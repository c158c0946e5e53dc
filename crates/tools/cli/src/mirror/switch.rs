//! `ottla mirror promote` and `failover`.

use std::time::Duration;

use backup::{Fencing, Passphrase};
use clap::Args;
use kafka_tools::error::Error;
use mirror::{Command, LinkReport, Links, Phase, Scope, SwitchPlan};

use super::status::{seconds, show, unfinished};
use super::{POLL_INTERVAL, Saved, failed};
use crate::backup::{DRY_RUN, PassphraseFile, note, warn};
use crate::fence_flags::FenceFlags;
use crate::show::{Cell, counted, printable, table};
use crate::take_over;
use crate::{Context, Format};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub struct Switch {
    /// The link.
    name: String,
    /// Moves only the topics that match this regular expression; the link goes on. Can be repeated.
    #[arg(long, visible_alias = "topic", value_name = "REGEX")]
    topics: Vec<String>,
    /// Moves the groups that match, so that their offsets are no longer copied. Can be repeated.
    #[arg(long, visible_alias = "group", value_name = "REGEX")]
    groups: Vec<String>,
    #[command(flatten)]
    fence: FenceFlags,
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
}

#[derive(Debug, Args)]
pub struct Failover {
    #[command(flatten)]
    switch: Switch,
    /// Ends all topics at the last exact cut, and not only those of queries and transactions. The later
    /// records are saved to this new file, for `mirror replay`.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topics", "groups"])]
    cut_all_topics: Option<String>,
    #[command(flatten)]
    passphrase: PassphraseFile,
}

/// Where a cut of all topics saves the records that it removes.
#[derive(Default)]
pub(crate) struct Saving {
    /// With this file, all topics end at the cut.
    pub(crate) cut_all_topics: Option<String>,
    pub(crate) passphrase: Option<Passphrase>,
}

/// A promotion or failover that has passed its checks.
pub(crate) struct Prepared {
    pub(crate) plan: SwitchPlan,
    pub(crate) fences: bool,
    name: String,
    command: Command,
    scope: Scope,
    /// With it, all topics end at the cut.
    saved: Option<Saved>,
}

impl Failover {
    pub(super) async fn run(self, context: &mut Context<'_>, links: &Links) -> Result<(), Error> {
        let passphrase = self.passphrase.read(&context.env)?;
        let saving = Saving { cut_all_topics: self.cut_all_topics, passphrase };
        self.switch.run(context, links, Command::Failover, saving).await
    }
}

impl Switch {
    pub(super) async fn run(
        self,
        context: &mut Context<'_>,
        links: &Links,
        command: Command,
        saving: Saving,
    ) -> Result<(), Error> {
        let Switch { name, topics, groups, fence, execute } = self;
        let link = links.report(&name).map_err(failed)?;
        let scope = Scope { topics, groups, fence: fence.fencing() };
        if link.phase.has_ended() {
            if scope.fence == Fencing::Fence && link.topics.iter().any(|it| !it.is_fenced) {
                warn(context, "the link has ended already, so --fence has no effect");
            }
            if saving.cut_all_topics.is_some() {
                warn(context, "the link has ended already, so --cut-all-topics has no effect");
            }
            return outcome(context, &link);
        }
        let is_whole = scope.is_whole();
        let preparing = Prepared::new(context, links, &name, command, scope, saving, execute);
        let prepared = Box::pin(preparing).await?;
        let plan = prepared.plan.clone();
        if !execute {
            show(context, &link)?;
            note(context, "")?;
            note(context, "Plan:")?;
            plan.steps.iter().try_for_each(|step| note(context, &format!("  {step}")))?;
            plan.loss.iter().try_for_each(|text| note(context, text))?;
        }
        plan.warnings.iter().for_each(|text| warn(context, text));
        if !execute {
            return note(context, DRY_RUN);
        }
        let after = Box::pin(prepared.carry_out(context, links)).await?;
        let has_moved =
            |topic: &String| after.topics.iter().any(|it| it.name == *topic && it.is_promoted);
        if after.phase.has_ended() {
            Box::pin(take_over::after_promotion(context, &after)).await;
            outcome(context, &after)
        } else if !is_whole
            && plan.topics.iter().all(has_moved)
            && plan.groups.iter().all(|it| after.promoted_groups.contains(it))
        {
            plan.loss.iter().for_each(|text| warn(context, text));
            part_outcome(context, &after, &plan)
        } else {
            Err(Error::Refused(format!(
                "the promotion was cancelled; the link is {}",
                after.phase.name()
            )))
        }
    }
}

impl Prepared {
    /// Unless the plan is to be executed, a source that runs or a missing passphrase is only a warning.
    pub(crate) async fn new(
        context: &mut Context<'_>,
        links: &Links,
        name: &str,
        command: Command,
        mut scope: Scope,
        saving: Saving,
        execute: bool,
    ) -> Result<Self, Error> {
        let fences = match links.decide_fence(name, command, &scope).await {
            Err(mirror::Error::SourceAlive(alive)) if !execute => {
                warn(context, &alive.to_string());
                false
            }
            decided => decided.map_err(failed)?,
        };
        scope.fence = Fencing::from_choice(Some(fences));
        let Saving { cut_all_topics, passphrase } = saving;
        let mut plan = if cut_all_topics.is_some() {
            links.plan_cut_of_all_topics(name, fences).map_err(failed)?
        } else {
            links.plan(name, command, &scope).await.map_err(failed)?
        };
        let mut saved = None;
        if let Some(path) = cut_all_topics {
            let topics = Vec::from_iter(plan.topics.iter().map(String::as_str));
            match Saved::new(context.admin.cluster(), &path, passphrase, &topics).await {
                Err(error) if !execute => warn(context, &error.to_string()),
                checked => saved = Some(checked?),
            }
            plan.steps.push(format!("Keep the removed records in {path}."));
        }
        Ok(Prepared { plan, fences, name: name.to_owned(), command, scope, saved })
    }

    /// Returns the link's final report.
    pub(crate) async fn carry_out(
        self,
        context: &mut Context<'_>,
        links: &Links,
    ) -> Result<LinkReport, Error> {
        let Prepared { name, fences, command, scope, saved, .. } = self;
        if let Some(mut saved) = saved {
            // A wrong path must not leave the topics frozen.
            saved.create().map_err(|error| {
                Error::Refused(format!(
                    "{error}; name another file, or run this in another directory"
                ))
            })?;
            let result = links.cut_all_topics(&name, fences, &mut |record| saved.add(record)).await;
            result.map_err(failed)?;
            saved.announce(context)?;
        } else {
            links.switch(&name, command, &scope).await.map_err(failed)?;
        }
        wait(context, links, &name).await
    }
}

async fn wait(context: &mut Context<'_>, links: &Links, name: &str) -> Result<LinkReport, Error> {
    let mut progress_at = context.env.now() + PROGRESS_INTERVAL;
    let mut shown = String::new();
    loop {
        let link = links.report(name).map_err(failed)?;
        let progress = match (link.phase, &link.waiting_for) {
            (_, Some(what)) => format!("waiting for {what}"),
            (Phase::Promoting, None) => "waiting for the brokers".to_owned(),
            (phase, None) if phase == Phase::Stopping || link.is_switching_part => {
                let problem = link.problems.first().map(|it| format!(": {it}"));
                format!("opening the topics{}", problem.unwrap_or_default())
            }
            _ => return Ok(link),
        };
        if context.env.now() >= progress_at && progress != shown {
            progress_at = context.env.now() + PROGRESS_INTERVAL;
            context.terminal.print_error(printable(progress.trim_end()));
            if link.phase == Phase::Promoting && !link.problems.is_empty() {
                note(context, &ways_out(name))?;
            }
            shown = progress;
        }
        context.env.sleep(POLL_INTERVAL).await;
    }
}

/// A promotion that waits for a problem never ends by itself if its source is lost.
fn ways_out(name: &str) -> String {
    format!(
        "The promotion goes on waiting if you interrupt this command; `ottla mirror resume {name}` \
         cancels it. If the source is lost, `ottla mirror failover {name}` switches without what is \
         not copied."
    )
}

fn part_outcome(
    context: &mut Context<'_>,
    link: &LinkReport,
    plan: &SwitchPlan,
) -> Result<(), Error> {
    if context.format == Format::Json {
        return show(context, link);
    }
    let (topics, groups) =
        (counted(plan.topics.len() as u64, "topic"), counted(plan.groups.len() as u64, "group"));
    note(
        context,
        &format!("{topics} and {groups} have left mirror link {}, which goes on", link.name),
    )
}

fn outcome(context: &mut Context<'_>, link: &LinkReport) -> Result<(), Error> {
    if context.format == Format::Json {
        return show(context, link);
    }
    let topics = counted(link.topics.len() as u64, "topic");
    if link.phase == Phase::FailedOver {
        let mut rows = Vec::new();
        for topic in &link.topics {
            for (index, end) in (0..).zip(topic.ends.iter().flatten()) {
                let aborted =
                    if topic.aborted_partitions.contains(&index) { "aborted" } else { "none" };
                rows.push(vec![
                    Cell::from(&*topic.name),
                    Cell::Number(index.into()),
                    Cell::Number(*end),
                    Cell::from(aborted),
                ]);
            }
        }
        table(context, &["topic", "partition", "copied up to", "open transactions"], rows)?;
        let (age, known) = (seconds(link.ages.records_ms), counted(link.lag_records, "record"));
        let missing = match unfinished(link) {
            Some(why) => format!("{why}, so records of any age are missing"),
            None => format!("records of the last {age} may be missing"),
        };
        warn(context, &format!("{missing}; the last known lag was {known}"));
        if link.lag_ms > link.ages.records_ms {
            let age = seconds(link.lag_ms);
            warn(context, &format!("topics, group offsets or ACLs may be up to {age} old"));
        }
        let has_aborted = link.topics.iter().any(|topic| !topic.aborted_partitions.is_empty());
        if link.cut_ms.is_none() && link.ages.records_ms > 0 && has_aborted {
            warn(
                context,
                "a transaction that was aborted here may be committed in other partitions",
            );
        }
    } else if link.lag_records > 0 {
        warn(
            context,
            &format!(
                "the source has got {} since, which are not copied",
                counted(link.lag_records, "record")
            ),
        );
    }
    link.problems.iter().chain(&link.inexact).for_each(|text| warn(context, text));
    for text in &link.not_copied {
        warn(context, &format!("not copied: {text}"));
    }
    note(
        context,
        &format!(
            "mirror link {} has ended ({}): producers can write to {topics}",
            link.name,
            link.phase.name()
        ),
    )
}
