//! Restores the cluster or one topic from the node's backup location.

use backup::{Intent, RestoreOptions, TargetState, TopicPlan, format_time};
use serde::Deserialize;
use serde_json::json;
use web::Response;

use super::jobs::{self, Kind, Outcome};
use super::{BackupLocation, Mode, Plan, job_client};
use crate::api::authorization::{Right, has};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::words::count;

const GAP: &str = "Leave a gap in the offsets, so that no new record gets that of a lost one.";
const SCHEMAS: &str = "Add the schemas of the topics to the registry, with their IDs.";
const HOLD: &str = "Hold all jobs, until you start them with `ottla recover --activate`.";
const WITHOUT_SECRETS: &str = "Users, connectors and encrypted topics are not restored: they \
    require the 'cluster action' permission on the cluster.";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    backup: Option<String>,
    at_ms: Option<i64>,
    /// Without it, the whole cluster is restored.
    topic: Option<String>,
    new_name: Option<String>,
    #[serde(default)]
    exclude: Vec<String>,
}

impl Request {
    fn options(self) -> Result<RestoreOptions, Error> {
        let Request { backup, at_ms, topic, new_name, exclude: excluded } = self;
        let topics = match (topic, new_name) {
            (None, None) => Vec::new(),
            (None, Some(_)) => return Err(Error::bad_request("new_name requires topic")),
            (Some(_), _) if !excluded.is_empty() => {
                return Err(Error::bad_request("topic and exclude cannot be combined"));
            }
            (Some(topic), new_name) => vec![(topic.clone(), new_name.unwrap_or(topic))],
        };
        Ok(RestoreOptions { backup, at_ms, topics, excluded, ..RestoreOptions::default() })
    }
}

pub(super) async fn restore(mut call: Call, mode: Mode) -> Result<Response, Error> {
    let location = BackupLocation::of_administrator(&call).await?;
    let mut options = call.json::<Request>().await?.options()?;
    if mode == Mode::Execute && options.backup.is_none() {
        return Err(Error::bad_request("backup is required; take it from the plan's `pinned`"));
    }
    // Brokers export credentials only to a user with both Alter and ClusterAction.
    if location.has_secrets() && !has(&call, Right::ClusterAction).await? {
        options.without_secrets = true;
    } else {
        options.key_store = location.options.key_store;
    }
    options.passphrase = location.options.passphrase;
    let mut plan = backup::Plan::new(&job_client(&call), &location.store, &options).await?;
    if options.without_secrets && options.topics.is_empty() {
        plan.warnings.push(WITHOUT_SECRETS.to_owned());
    }
    if mode == Mode::Plan {
        return answer(&shown(&plan));
    }
    plan.check()?;
    let what = options.topics.first().map_or("the cluster", |(_, name)| name);
    let at = plan.at_ms.map(|ms| format!(" as of {}", format_time(ms))).unwrap_or_default();
    let title = format!("Restore of {what} from backup {}{at}", plan.backup.id);
    jobs::start(&call, (Kind::Restore, title), |progress| {
        Box::pin(async move {
            let result = plan.execute_held(None, Intent::Copy, &progress).await;
            let result = result.map_err(Error::from);
            let mut warnings = std::mem::take(&mut plan.warnings);
            let result = result.map(|mut later| {
                later.retain(|text| !warnings.contains(text));
                warnings.append(&mut later);
                let topics = count(plan.topics.len(), "topic", "topics");
                if plan.is_whole() {
                    format!(
                        "Restored {topics}. All jobs are held until `ottla recover --activate`."
                    )
                } else {
                    format!("Restored {topics}.")
                }
            });
            Outcome { result, warnings }
        })
    })
}

fn shown(plan: &backup::Plan) -> Plan {
    let (backup, [groups, users, acls, quotas]) = (&plan.backup, plan.counts());
    let (id, cluster, time) = (&backup.id, &backup.cluster_id, format_time(backup.time_ms));
    let mut steps = vec![format!("Read backup `{id}` of cluster `{cluster}`, taken at {time}.")];
    steps.extend(plan.at_ms.map(|ms| format!("Leave out what came after {}.", format_time(ms))));
    let mut warnings = plan.warnings.clone();
    for topic in &plan.topics {
        match step(topic) {
            Ok(step) => steps.push(step),
            Err(why) => warnings.push(format!("Topic `{}` cannot be restored: {why}", topic.name)),
        }
    }
    steps.extend(plan.topics.iter().any(TopicPlan::has_gap).then(|| GAP.to_owned()));
    steps.extend(plan.adds_schemas.then(|| SCHEMAS.to_owned()));
    let others = [(groups, "group"), (users, "user"), (acls, "ACL"), (quotas, "quota")];
    let others = others.iter().filter(|(number, _)| *number > 0);
    let others: Vec<_> = others.map(|(number, it)| count(number, it, &format!("{it}s"))).collect();
    steps.extend((!others.is_empty()).then(|| format!("Restore {}.", others.join(", "))));
    steps.extend(plan.is_whole().then(|| HOLD.to_owned()));
    let pinned = [("backup".to_owned(), json!(id)), ("at_ms".to_owned(), json!(plan.at_ms))];
    let blocked = plan.check().err().map(|error| error.to_string());
    Plan { steps, warnings, blocked, command: None, pinned: pinned.into_iter().collect() }
}

/// What happens to a topic, or why nothing can.
fn step(topic: &TopicPlan) -> Result<String, String> {
    if let Some(error) = &topic.failure {
        return Err(error.to_string());
    }
    let verb = match &topic.state {
        TargetState::Missing => "Create",
        TargetState::Empty(_) => "Fill the empty",
        TargetState::Begun => "Resume the restore of",
        TargetState::Restored => "Keep the restored",
        TargetState::Conflict(reason) => return Err((*reason).to_owned()),
    };
    let TopicPlan { name, source, replication_factor: factor, .. } = topic;
    let from = if name.as_str() == source { String::new() } else { format!(" from `{source}`") };
    let partitions = count(topic.partitions(), "partition", "partitions");
    let bytes = count(topic.bytes, "byte", "bytes");
    Ok(format!("{verb} topic `{name}`{from}: {partitions}, replication factor {factor}, {bytes}."))
}
