//! `ottla job`: the jobs of all services.

use clap::Subcommand;
use client_core::Cluster;
use job_status::{Fault, Health, JobList, JobStatus, MAX_LAG_MS, Resume};
use kafka_tools::error::Error;
use serde_json::{Value, json};

use crate::backup::{note, warn};
use crate::job_owners::{self, AdoptArguments};
use crate::show::{Cell, Tint, age, number, table};
use crate::{Context, Format};

#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// Shows the state and lag of each job; JSON also has what it reads and writes. This is the default.
    ///
    /// Example: ottla job list --format json
    List,
    /// Lets a job run again that is held because it has endangered a broker's memory or crashed it.
    ///
    /// Example: ottla job resume revenue
    Resume {
        /// The job, as `ottla job list` names it.
        name: String,
        /// The job's tenant.
        #[arg(long, value_name = "TENANT")]
        of: Option<String>,
    },
    /// Shows whose permissions each job, queue and AMQP route has, and which of them are suspended.
    ///
    /// Example: ottla job owners --of ann
    Owners {
        /// Only those of this user, or of `system`.
        #[arg(long, value_name = "NAME")]
        of: Option<String>,
    },
    /// Gives an owner to the queues and AMQP routes that have none, or takes over those of a user.
    ///
    /// Example: ottla job adopt --from ann --owner billing-jobs --execute
    Adopt(AdoptArguments),
}

pub(super) async fn run(
    command: Option<JobCommand>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    match command {
        None | Some(JobCommand::List) => list(context).await,
        Some(JobCommand::Resume { name, of }) => resume(context, &name, of.as_deref()).await,
        Some(JobCommand::Owners { of }) => job_owners::list(context, of.as_deref()).await,
        Some(JobCommand::Adopt(arguments)) => arguments.run(context).await,
    }
}

async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let JobList { mut jobs, unknown } = job_status::list(&context.admin).await?;
    job_status::add_lag(&context.admin, &mut jobs).await;
    let unavailable = job_status::unavailable_topics(context.admin.cluster(), &jobs).await;
    let is_unavailable = |topic: &str| unavailable.as_ref().is_ok_and(|it| it.contains(topic));
    let health = job_status::assess(&jobs, &is_unavailable, MAX_LAG_MS);
    let all = jobs.iter().zip(&health);
    if context.format == Format::Json {
        let all: Value = all.map(|(job, health)| to_json(job, health, &jobs)).collect();
        context.terminal.print(format!("{all:#}"))?;
    } else {
        let now_ms = context.env.clock().wall_ms();
        let header =
            ["kind", "tenant", "name", "state", "since", "lag", "behind", "skipped", "reason"];
        table(
            context,
            &header,
            all.map(|(job, health)| row(job, health, &jobs, now_ms)).collect(),
        )?;
    }
    for (broker, reason) in &unknown {
        warn(context, &format!("the jobs of broker {broker} are unknown: {reason}"));
    }
    if let Err(error) = &unavailable {
        warn(context, &format!("it is unknown whether the jobs' topics are available: {error}"));
    }
    if unknown.is_empty() && unavailable.is_ok() { Ok(()) } else { Err(Error::Ended(1)) }
}

async fn resume(context: &mut Context<'_>, name: &str, tenant: Option<&str>) -> Result<(), Error> {
    let JobList { mut jobs, unknown } = job_status::list(&context.admin).await?;
    let cluster = context.admin.cluster().clone();
    let own_tenant = cluster.known_tenant().map(ToString::to_string);
    let tenant = tenant.or(own_tenant.as_deref());
    jobs.retain(|job| {
        (job.name == name || job.display_name() == name) && job.tenant.as_deref() == tenant
    });
    if jobs.is_empty() {
        return Err(Error::Refused(match unknown.first() {
            Some((broker, reason)) => format!("the jobs of broker {broker} are unknown: {reason}"),
            None => format!("there is no job {name}; see `ottla job list`"),
        }));
    }
    let mut was_held = false;
    for JobStatus { kind, tenant, name, .. } in jobs {
        was_held |= Resume { kind, tenant, name }.send(&cluster).await?;
    }
    if was_held {
        return note(context, &format!("resumed job {name}"));
    }
    Err(Error::Refused(format!(
        "job {name} is not held; a paused or failed job is resumed with the command of its kind"
    )))
}

/// Ends the hold of a job outside any tenant, if it has one.
pub(crate) async fn end_hold(cluster: &Cluster, kind: &str, name: &str) -> Result<(), Error> {
    let request = Resume { kind: kind.to_owned(), tenant: None, name: name.to_owned() };
    request.send(cluster).await?;
    Ok(())
}

/// The job's state, or what is wrong although it has no error.
fn summary(job: &JobStatus, health: &Health) -> String {
    match health.fault {
        Some(fault) => format!("{fault:?}").to_lowercase(),
        None if health.upstream.is_some() => "stale".to_owned(),
        None if !job.warnings.is_empty() => "warning".to_owned(),
        None => format!("{:?}", job.state).to_lowercase(),
    }
}

fn to_json(job: &JobStatus, health: &Health, jobs: &[JobStatus]) -> Value {
    let mut value = json!(job);
    value["health"] = json!(summary(job, health));
    value["cause"] = json!(health.upstream.as_ref().map(|it| it.describe(jobs)));
    value
}

fn row(job: &JobStatus, health: &Health, jobs: &[JobStatus], now_ms: i64) -> Vec<Cell> {
    let cause = health.upstream.as_ref().map(|it| it.describe(jobs));
    // `since_ms` is the age of the job's own state.
    let (tint, since_ms) = match health.fault {
        Some(Fault::FailedTable) => (Some(Tint::Bad), None),
        Some(Fault::Lagging | Fault::Skipping) => (Some(Tint::Warning), None),
        None if cause.is_some() || !job.warnings.is_empty() => (Some(Tint::Warning), None),
        _ => (job.state.is_problem().then_some(Tint::Bad), job.since_ms),
    };
    let own = job.reason.as_deref().and_then(|it| it.lines().next());
    let reasons: Vec<_> = own.into_iter().chain(cause.as_deref()).collect();
    vec![
        Cell::from(&*job.kind),
        job.tenant.as_deref().map_or(Cell::Unknown, Cell::from),
        Cell::from(job.display_name()),
        Cell::Text(summary(job, health)).tinted(tint),
        age(since_ms.map(|at_ms| now_ms.saturating_sub(at_ms))),
        number(job.lag),
        age(job.lag_ms),
        number(job.skipped.and_then(|count| count.try_into().ok())),
        if reasons.is_empty() { Cell::Unknown } else { Cell::Text(reasons.join("; ")) },
    ]
}

#[cfg(test)]
mod tests {
    use job_status::{Endpoint, JobState};

    use super::*;

    #[test]
    fn a_stale_job_is_shown_with_its_cause() {
        let topics = vec![Endpoint::Topic("t".to_owned())];
        let source = json!({"kind": "source", "name": "s", "state": "failed", "writes": topics});
        let view = JobStatus { state: JobState::Running, reads: topics, ..JobStatus::default() };
        let jobs = [serde_json::from_value(source).unwrap(), view];
        let health = job_status::assess(&jobs, &|_| false, MAX_LAG_MS);
        let shown = to_json(&jobs[1], &health[1], &jobs);
        assert_eq!(shown["health"], "stale");
        assert_eq!(shown["cause"], "source s has failed");
    }
}
