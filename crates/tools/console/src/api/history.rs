//! Shows the last day's throughput and lag in fixed steps.

use serde_json::{Value, json};
use web::Response;

use super::authorization::{Right, has};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::metrics::{Metric, Metrics, STEP_MS, Scope, in_steps};

/// Topics that are listed beside the total.
const BUSIEST: usize = 5;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let snapshot = call.console.survey().latest().await?.snapshot;
    // Whoever may not see a topic or a group does not see what it did either.
    let topic = call.query.get("topic").map(|name| snapshot.topic(name).is_some().then_some(name));
    let group = call.query.get("group").map(|id| snapshot.group(id).is_some().then_some(id));
    let may_see_all = has(&call, Right::Describe).await?;
    let history = |metrics: &mut Metrics| {
        let day = metrics.day();
        // A subject's series begins with its first known value.
        let of = |key, name: &str| {
            let series = in_steps(day, key, name).filter(|_| day.subjects(key).contains(&name))?;
            Some(series.into_iter().skip_while(Option::is_none).collect::<Vec<_>>())
        };
        let total = |metric| in_steps(day, (Scope::Cluster, metric), "").unwrap_or_default();
        let produced = (Scope::Topic, Metric::RecordsIn);
        let series = match (topic, group) {
            (Some(topic), _) => json!({"written": topic.and_then(|name| of(produced, name))}),
            (_, Some(id)) => json!({"lag": id.and_then(|id| of((Scope::Group, Metric::Lag), id))}),
            _ => {
                let busiest = day.subjects(produced).into_iter();
                let busiest = busiest.filter(|name| snapshot.topic(name).is_some()).take(BUSIEST);
                let busiest =
                    busiest.map(|name| json!({"topic": name, "written": of(produced, name)}));
                json!({
                    "written": may_see_all.then(|| total(Metric::RecordsIn)),
                    "bytes": may_see_all.then(|| total(Metric::StoredBytes)),
                    "busiest": busiest.collect::<Vec<Value>>(),
                })
            }
        };
        let last_ms = day.times().last().map_or(0, |last| last / STEP_MS * STEP_MS);
        json!({"last_ms": last_ms, "step_ms": STEP_MS, "series": series})
    };
    answer(&call.console.keeper().with_metrics(history).await)
}
