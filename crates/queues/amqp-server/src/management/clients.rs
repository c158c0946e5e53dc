//! Connections, channels and consumers.

use serde_json::Value as Json;
use web::Response;

use super::caller::Privilege;
use super::directory::{Question, Report};
use super::lists::{list, one};
use super::{Call, Failure, Result, peers};

const REASON_CHARS_MAX: usize = 200;

/// Selects the connections of all users with the privilege, and otherwise the user's own.
async fn question(call: &Call, vhost: Option<&String>, privilege: Privilege) -> Result<Question> {
    let vhosts = call.hosts(vhost)?.iter().map(ToString::to_string).collect();
    let user = (!call.has(privilege).await?).then(|| call.user.clone());
    Ok(Question { vhosts, user, ..Question::default() })
}

/// Returns what the user may see of all nodes.
pub(super) async fn gather(
    call: &Call,
    vhost: Option<&String>,
    name: Option<&str>,
) -> Result<Report> {
    let name = name.map(str::to_owned);
    let question = Question { name, ..question(call, vhost, Privilege::Describe).await? };
    let mut all = Report::default();
    for report in peers::ask(&call.node, &question).await?.into_values().flatten() {
        all.connections.extend(report.connections);
        all.channels.extend(report.channels);
        all.consumers.extend(report.consumers);
        for (name, count) in report.counters {
            *all.counters.entry(name).or_default() += count;
        }
    }
    let queues = all.consumers.iter_mut().filter_map(|it| it.get_mut("queue"));
    for row in all.connections.iter_mut().chain(&mut all.channels).chain(queues) {
        if let Some(Json::String(vhost)) = row.get_mut("vhost") {
            *vhost = call.shown(vhost).to_owned();
        }
    }
    if question.user.is_some() || call.account.tenant.is_some() {
        all.counters.clear();
    }
    Ok(all)
}

/// Keeps the consumers of the queues that the user may describe.
async fn visible(call: &Call, mut rest: Vec<Json>) -> Result<Vec<Json>> {
    let mut kept = Vec::new();
    for vhost in call.hosts(None)? {
        let some: Vec<Json> =
            rest.extract_if(.., |it| it["queue"]["vhost"] == call.shown(&vhost)).collect();
        kept.extend(
            call.visible(&vhost, some, |it| it["queue"]["name"].as_str().unwrap_or("")).await?,
        );
    }
    Ok(kept)
}

pub(super) async fn connections(call: Call) -> Result<Response> {
    list(&call, gather(&call, call.arguments.first(), None).await?.connections)
}

pub(super) async fn connection(call: Call) -> Result<Response> {
    one(&call, gather(&call, None, Some(call.argument(0))).await?.connections.pop())
}

pub(super) async fn channels(call: Call) -> Result<Response> {
    list(&call, gather(&call, call.arguments.first(), None).await?.channels)
}

pub(super) async fn channels_of_connection(call: Call) -> Result<Response> {
    let report = gather(&call, None, Some(call.argument(0))).await?;
    report.connections.first().ok_or_else(Failure::missing)?;
    list(&call, report.channels)
}

pub(super) async fn channel(call: Call) -> Result<Response> {
    let name = call.argument(0);
    let (connection, _) = name.rsplit_once(" (").ok_or_else(Failure::missing)?;
    let Report { channels, mut consumers, .. } = gather(&call, None, Some(connection)).await?;
    let mut row =
        channels.into_iter().find(|it| it["name"] == name).ok_or_else(Failure::missing)?;
    consumers.retain(|it| it["channel_details"]["name"] == name);
    row["consumer_details"] = visible(&call, consumers).await?.into();
    one(&call, Some(row))
}

pub(super) async fn consumers(call: Call) -> Result<Response> {
    let all = gather(&call, call.arguments.first(), None).await?.consumers;
    list(&call, visible(&call, all).await?)
}

pub(super) async fn close(call: Call) -> Result<Response> {
    let reason = call.query.get("reason").unwrap_or("Closed via management plugin");
    let close = Some(reason.chars().take(REASON_CHARS_MAX).collect());
    let name = Some(call.argument(0).to_owned());
    let question = Question { name, close, ..question(&call, None, Privilege::Alter).await? };
    let reports = peers::ask(&call.node, &question).await?;
    if reports.values().flatten().any(|it| !it.connections.is_empty()) {
        return Ok(Response::empty());
    }
    call.require(Privilege::Alter).await?;
    Err(match reports.iter().find(|(_, report)| report.is_none()) {
        Some((id, _)) => Failure::unavailable(format!("node {id} has not responded")),
        None => Failure::missing(),
    })
}
