//! Verifies tiered storage, and rebuilds its metadata from the object store.

use serde::Deserialize;
use tier_admin::{Damage, Mode as Check, Report};
use web::Response;
use wire::Str;

use super::jobs::{self, Kind, Outcome};
use super::{Mode, Plan, job_client};
use crate::api::authorization::{Right, need};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::words::count;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Request {
    /// Empty for all tiered topics.
    topics: Vec<String>,
    read_data: bool,
}

/// Returns the topics of an administrator's request, and whether their records are to be read.
async fn read(call: &mut Call) -> Result<(Vec<Str>, bool), Error> {
    need(call, Right::Alter).await?;
    let Request { topics, read_data } = call.json().await?;
    let mut tiered = tier_admin::tiered_topics(call.cluster()).await?;
    if let Some(other) = topics.iter().find(|name| tiered.iter().all(|it| it.as_str() != *name)) {
        return Err(Error::not_found(format!("{other} is not a tiered topic")));
    }
    tiered.retain(|it| topics.is_empty() || topics.iter().any(|name| name == it.as_str()));
    Ok((tiered, read_data))
}

pub(super) async fn verify(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let (topics, read_data) = read(&mut call).await?;
    if mode == Mode::Execute {
        return start(&call, topics, if read_data { Check::ReadData } else { Check::Verify });
    }
    let topics = count(topics.len(), "topic", "topics");
    let mut steps = vec![format!("Compare the remote log metadata of {topics} with the store.")];
    steps.extend(read_data.then(|| "Download every remote segment, and check it.".to_owned()));
    answer(&Plan { steps, ..Plan::default() })
}

pub(super) async fn rebuild(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let (topics, read_data) = read(&mut call).await?;
    if read_data {
        return Err(Error::bad_request("only verify takes read_data"));
    }
    if mode == Mode::Execute {
        return start(&call, topics, Check::Rebuild);
    }
    let report = tier_admin::check(&job_client(&call), &topics, Check::Verify).await?;
    let mut plan = Plan { warnings: report.failures, ..Plan::default() };
    for damage in report.damage {
        if damage.rebuildable {
            let Damage { topic, partition, first_offset: first, last_offset: last, .. } = damage;
            plan.steps.push(format!("Rebuild offsets {first} to {last} of `{topic}-{partition}`."));
        } else {
            plan.warnings.push(format!("A rebuild does not help where {damage}"));
        }
    }
    plan.blocked = plan.steps.is_empty().then(|| "Nothing was found to rebuild.".to_owned());
    answer(&plan)
}

fn start(call: &Call, topics: Vec<Str>, check: Check) -> Result<Response, Error> {
    let (cluster, is_rebuild) = (job_client(call), matches!(check, Check::Rebuild));
    let title =
        format!("{} of tiered storage", if is_rebuild { "Rebuild" } else { "Verification" });
    jobs::start(call, (Kind::Tier, title), |_| {
        Box::pin(async move {
            match tier_admin::check(&cluster, &topics, check).await {
                Ok(report) => outcome(report, is_rebuild),
                Err(error) => Err(Error::from(error)).into(),
            }
        })
    })
}

fn outcome(report: Report, is_rebuild: bool) -> Outcome {
    let (repaired, left): (Vec<Damage>, Vec<Damage>) =
        report.damage.into_iter().partition(|it| is_rebuild && it.rebuildable);
    let segments = count(report.segments, "segment", "segments");
    let mut text =
        format!("Checked {segments} in {}", count(report.partitions, "partition", "partitions"));
    if is_rebuild {
        text = format!("{text}, and rebuilt {}", count(repaired.len(), "range", "ranges"));
    }
    let warnings: Vec<_> = left.iter().map(ToString::to_string).chain(report.failures).collect();
    let result = match warnings.len() {
        0 => Ok(format!("{text}.")),
        left => Err(Error::new(
            502,
            format!("{text}; {}.", count(left, "problem remains", "problems remain")),
        )),
    };
    Outcome { result, warnings }
}
