//! The state of the cluster in one sentence, what is wrong, and what to do about it.

use serde_json::{Value, json};
use web::Response;

use super::other::failed_tasks;
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::problems::{Problem, find};
use crate::survey::ClusterSnapshot;
use crate::words::count;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let view = call.console.survey().latest().await?;
    let picture = &view.picture;
    let mut problems = Vec::new();
    if let Some(failure) = &view.failure {
        problems.push(Problem::unreachable(failure));
    }
    problems.extend(find(picture));
    let failed = failed_tasks(&call.console).await;
    problems.extend(failed.into_iter().flatten().map(Problem::failed_tasks));
    problems.sort_by_key(|problem| !problem.is_error());
    let now = call.cluster().env().clock().wall_ms();
    answer(&json!({
        "time_ms": picture.time_ms,
        "age_ms": (now - picture.time_ms).max(0),
        "cluster_id": &*picture.cluster_id,
        "verdict": verdict(picture, &problems),
        "problems": problems,
        "counts": counts(picture),
        "traffic": call.console.survey().traffic(),
        "missing": picture.missing,
    }))
}

fn verdict(picture: &ClusterSnapshot, problems: &[Problem]) -> String {
    let errors = problems.iter().filter(|problem| problem.is_error()).count();
    let warnings = problems.len() - errors;
    match (errors, warnings) {
        (0, 0) => {
            let topics = picture.topics.iter().filter(|topic| !topic.is_internal).count();
            let groups = picture.groups.as_ref().map_or(0, Vec::len);
            let mut parts = vec![count(picture.brokers.len(), "broker", "brokers")];
            parts.push(count(topics, "topic", "topics"));
            if groups > 0 {
                parts.push(count(groups, "group", "groups"));
            }
            format!("All is well: {}.", parts.join(", "))
        }
        (0, 1) => "The cluster is available, with one warning.".to_owned(),
        (0, many) => format!("The cluster is available, with {many} warnings."),
        (1, _) => "One problem needs attention.".to_owned(),
        (many, _) => format!("{many} problems need attention."),
    }
}

fn counts(picture: &ClusterSnapshot) -> Value {
    let own = || picture.topics.iter().filter(|topic| !topic.is_internal);
    let bytes = picture.topics.iter().filter_map(|topic| topic.bytes).sum::<i64>();
    let rates = own().filter_map(|topic| topic.rate);
    json!({
        "brokers": picture.brokers.len(),
        "topics": own().count(),
        "internal_topics": picture.topics.len() - own().count(),
        "partitions": picture.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(),
        "groups": picture.groups.as_ref().map(Vec::len),
        "bytes": bytes,
        "rate": rates.reduce(|a, b| a + b),
    })
}
