//! Renames and repartitions topics.

use std::time::Duration;

use schema_client::Part;
use serde::Deserialize;
use topic_admin::{KeyHash, Options, Outcome};
use web::Response;
use wire::Str;

use crate::call::{Call, json as answer};
use crate::error::Error;

/// A request copies for about this long. The browser repeats it, and shows the progress.
const SLICE: Duration = Duration::from_secs(10);
/// In bytes per second, as on the command line.
const THROTTLE: u64 = 50_000_000;

impl From<topic_admin::Error> for Error {
    fn from(error: topic_admin::Error) -> Self {
        match error {
            topic_admin::Error::Client(error) => error.into(),
            topic_admin::Error::UnknownTopic(_) => Self::not_found(error.to_string()),
            other => Self::new(409, other.to_string()),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rename {
    name: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Repartition {
    partitions: i32,
    partitioner: Option<String>,
    #[serde(default)]
    order_by_timestamp: bool,
    #[serde(default)]
    without_undo: bool,
    #[serde(default)]
    accept_failed_deliveries: bool,
    /// The page requests the switch apart from the copy, so that none follows its Cancel.
    #[serde(default)]
    copy_only: bool,
}

async fn options(call: &mut Call) -> Result<Options, Error> {
    let body: Repartition = call.json().await?;
    let unknown = || Error::new(400, "the partitioner must be murmur2, crc32 or fnv1a".to_owned());
    let partitioner = body.partitioner.map(|name| KeyHash::from_name(&name).ok_or_else(unknown));
    Ok(Options {
        topic: Str::copy_from(call.argument(0)),
        partitions: body.partitions,
        partitioner: partitioner.transpose()?,
        order_by_timestamp: body.order_by_timestamp,
        without_undo: body.without_undo,
        accepts_failed_deliveries: body.accept_failed_deliveries,
        copies_only: body.copy_only,
        throttle: Some(THROTTLE),
        time_limit: Some(SLICE),
    })
}

pub(crate) async fn plan_rename(mut call: Call) -> Result<Response, Error> {
    let new = Str::from(call.json::<Rename>().await?.name);
    answer(&Box::pin(rename_plan(&call, &new)).await?)
}

async fn rename_plan(call: &Call, new: &Str) -> Result<topic_admin::Plan, Error> {
    let old = Str::copy_from(call.argument(0));
    let mut plan = topic_admin::plan_rename(&call.admin(), &old, new).await?;
    let registry = call.console.registry();
    for part in [Part::Key, Part::Value] {
        let [old, new] = [&old, new].map(|topic| part.subject(topic));
        let found = async {
            let has_old = registry.by_subject(&old, None).await?.is_some();
            let has_new = has_old && registry.by_subject(&new, None).await?.is_some();
            Ok::<_, schema_client::Error>([has_old, has_new])
        };
        plan.add_subject(&old, &new, Box::pin(found).await.map_err(|error| error.message));
    }
    Ok(plan)
}

pub(crate) async fn rename(mut call: Call) -> Result<Response, Error> {
    let name = call.json::<Rename>().await?.name;
    let (admin, old, new) = (call.admin(), Str::copy_from(call.argument(0)), Str::copy_from(&name));
    Box::pin(rename_plan(&call, &new)).await?.ensure_possible()?;
    // A browser that disconnects must not leave the topic sealed.
    let task = call
        .cluster()
        .env()
        .spawn("rename", async move { topic_admin::rename(&admin, &old, &new).await });
    task.await.map_err(|error| Error::new(503, error.to_string()))??;
    call.console.survey().after_topic_change(&name, |partitions| partitions > 0).await?;
    Ok(Response::empty())
}

pub(crate) async fn plan_repartition(mut call: Call) -> Result<Response, Error> {
    let (options, admin) = (options(&mut call).await?, call.admin());
    answer(&topic_admin::plan_repartition(&admin, &options).await?)
}

pub(crate) async fn repartition(mut call: Call) -> Result<Response, Error> {
    let (options, admin) = (options(&mut call).await?, call.admin());
    let count = options.partitions;
    let work = async move { topic_admin::repartition(&admin, &options, &mut |_| {}).await };
    let task = call.cluster().env().spawn("repartition", work);
    let outcome = task.await.map_err(|error| Error::new(503, error.to_string()))??;
    if matches!(outcome, Outcome::Switched { .. }) {
        call.console.survey().after_topic_change(call.argument(0), |it| it == count).await?;
    }
    answer(&outcome)
}

pub(crate) async fn cancel_repartition(call: Call) -> Result<Response, Error> {
    let (admin, name) = (call.admin(), Str::copy_from(call.argument(0)));
    topic_admin::cancel(&admin, &name).await?;
    Ok(Response::empty())
}
