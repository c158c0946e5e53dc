//! Finds what else depends on a topic's name or partitions.

use std::collections::BTreeSet;

use client_core::{AclRule, Admin, Error as ClientError, ResourcePattern, TOPIC_RESOURCE};
use job_status::{Endpoint, JobStatus, NoReport};
use wire::acl::{ALL, DENY, LITERAL, PREFIXED, READ};
use wire::{ErrorCode, Str};

use crate::sample::Sample;
use crate::topic::{RETRY_BACKOFF, RETRY_TIMEOUT, Topic};
use crate::{Error, Plan};

pub(crate) fn add_offline_partition(topic: &Topic, plan: &mut Plan) {
    if let Some(index) = topic.leaders.iter().position(|leader| *leader < 0) {
        plan.obstacles.push(format!("{}-{index} is offline; start its brokers first", topic.name));
    }
}

/// Warns of what keeps the old name after a rename.
pub(crate) async fn add_names(
    admin: &Admin,
    topic: &Topic,
    new: &Str,
    plan: &mut Plan,
) -> Result<(), Error> {
    let old = &topic.name;
    for job in jobs(admin, plan).await {
        let mut topics = job.reads.iter().chain(&job.writes).filter_map(Endpoint::topic);
        if let Some(obstacle) = view_obstacle(&job, old) {
            plan.obstacles.push(obstacle);
        } else if topics.any(|it| it == old.as_str()) {
            let (kind, name) = (&job.kind, job.display_name());
            plan.warnings
                .push(format!("{kind} {name} uses the name {old}; make sure that it has {new}"));
        }
    }
    plan.warnings.push(format!(
        "a mirror link of another cluster copies {new} anew, and only if it selects that name"
    ));
    plan.has_schema_ids = Sample::of_last_records(admin, topic).await?.has_schema_ids;
    add_acls(admin, old, new, plan).await
}

/// Empty if the caller may not list them, with a warning about the topic `new`.
async fn acls(
    admin: &Admin,
    new: &str,
    plan: &mut Plan,
) -> Result<Vec<(ResourcePattern, AclRule)>, Error> {
    match admin.describe_acls(None).await {
        Ok(acls) => Ok(acls),
        Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => Ok(Vec::new()),
        Err(ClientError::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => {
            plan.warnings
                .push(format!("ACLs and roles may differ for {new}; you may not list them"));
            Ok(Vec::new())
        }
        Err(error) => Err(error.into()),
    }
}

/// The copy of a repartition has the topic's records under a name to which other ACLs can apply.
pub(crate) async fn add_copy_readers(
    admin: &Admin,
    topic: &Topic,
    plan: &mut Plan,
) -> Result<(), Error> {
    let (name, copy) = (&topic.name, topic.copy_name());
    let acls = acls(admin, &copy, plan).await?;
    let principals = |of: &str, is_denied: bool| {
        let reads = acls.iter().filter(|(pattern, rule)| {
            pattern.covers(TOPIC_RESOURCE, of)
                && [ALL, READ].contains(&rule.operation)
                && (rule.permission == DENY) == is_denied
        });
        BTreeSet::from_iter(reads.map(|it| it.1.principal.as_str()))
    };
    let (denied, allowed) = (principals(&copy, true), principals(&copy, false));
    let escaping = Vec::from_iter(&principals(name, true) - &denied).join(", ");
    if !escaping.is_empty() {
        plan.obstacles.push(format!(
            "ACLs deny these principals the topic, but not its copy: {escaping}; deny them Read on \
             {copy} first"
        ));
    }
    let gaining = Vec::from_iter(&(&allowed - &denied) - &principals(name, false)).join(", ");
    if !gaining.is_empty() {
        plan.warnings.push(format!(
            "ACLs or roles let these principals read the copy {copy}, but not the topic: {gaining}"
        ));
    }
    Ok(())
}

/// The controller moves the ACLs that name the topic, and has rejected a name that widens access.
async fn add_acls(admin: &Admin, old: &str, new: &str, plan: &mut Plan) -> Result<(), Error> {
    let acls = acls(admin, new, plan).await?;
    let principals = |pattern_type: i8| {
        let of_old = acls.iter().filter(|(pattern, _)| {
            pattern.pattern_type == pattern_type
                && pattern.covers(TOPIC_RESOURCE, old)
                && !pattern.covers(TOPIC_RESOURCE, new)
        });
        let principals = BTreeSet::from_iter(of_old.map(|(_, rule)| rule.principal.as_str()));
        (!principals.is_empty()).then(|| Vec::from_iter(principals).join(", "))
    };
    let moved = principals(LITERAL);
    plan.steps.extend(moved.map(|it| format!("move the ACLs and roles of these principals: {it}")));
    plan.warnings.extend(principals(PREFIXED).map(|it| {
        format!("ACLs or roles for a prefix no longer apply, of these principals: {it}")
    }));
    Ok(())
}

/// Rejects a repartition under a job that holds the topic's ID or offsets.
pub(crate) async fn add_jobs(admin: &Admin, topic: &Topic, plan: &mut Plan) {
    let jobs = jobs(admin, plan).await;
    add_dependents(&jobs, topic, plan);
}

/// The same before the switch, since a job may have been created meanwhile. A plan only warns of a broker
/// that does not list its jobs; this waits until it does, or is fenced and so has none.
pub(crate) async fn check_jobs(admin: &Admin, topic: &Topic) -> Result<(), Error> {
    let env = admin.cluster().env();
    let deadline = env.now() + RETRY_TIMEOUT;
    loop {
        let list = job_status::list(admin).await?;
        let mut plan = Plan::default();
        add_dependents(&list.jobs, topic, &mut plan);
        plan.ensure_possible()?;
        let live = admin.cluster().metadata(Some(&[])).await?.brokers;
        // The controller has rejected older brokers, so this one has no services.
        let mut unknown = list.unknown.iter().filter(|it| !matches!(it.1, NoReport::Unsupported));
        let Some((id, reason)) = unknown.find(|it| live.iter().any(|live| live.node_id == it.0))
        else {
            return Ok(());
        };
        if env.now() >= deadline {
            let text =
                format!("cannot tell whether a job of broker {id} reads the topic: {reason}");
            return Err(Error::Rejected(text));
        }
        env.sleep(RETRY_BACKOFF).await;
    }
}

fn add_dependents(jobs: &[JobStatus], topic: &Topic, plan: &mut Plan) {
    let name = topic.name.as_str();
    for job in jobs.iter().filter(|it| it.depends_on(name)) {
        let title = format!("{} {}", job.kind, job.display_name());
        if job.reads.iter().filter_map(Endpoint::topic).any(|it| it == name) {
            plan.obstacles.push(format!(
                "{title} reads the topic, and holds its ID or offsets; delete it first, and create \
                 it again afterwards"
            ));
        } else if let Some(obstacle) = view_obstacle(job, name) {
            plan.obstacles.push(obstacle);
        } else {
            plan.warnings.push(format!("{title} writes to the topic; restart it after the switch"));
        }
    }
}

/// A materialized view fails if the topic with its rows changes under it.
fn view_obstacle(job: &JobStatus, topic: &str) -> Option<String> {
    let is_own = job.kind == "view" && job.writes.iter().any(|it| it.topic() == Some(topic));
    is_own.then(|| {
        format!(
            "view {} is stored in the topic; drop the view, and create it as you want it",
            job.display_name()
        )
    })
}

async fn jobs(admin: &Admin, plan: &mut Plan) -> Vec<JobStatus> {
    let (jobs, failure) = match job_status::list(admin).await {
        Ok(list) => {
            (list.jobs, list.unknown.first().map(|it| format!("broker {}: {}", it.0, it.1)))
        }
        Err(error) => (Vec::new(), Some(error.to_string())),
    };
    plan.warnings.extend(failure.map(|it| format!("further jobs may use the topic ({it})")));
    jobs
}
