//! The requests about mirror links, through the library of `ottla mirror`.

use std::collections::BTreeMap;

use mirror::{Command, Fencing, Links, Scope, Source};
use operator_core::Failure;
use operator_core::cluster::ClusterRef;
use operator_core::link::calls::{
    Claim, Create, Delete, Describe, FindClaim, Link, Phase, Progress, State, Subject, Switch,
    Update,
};

use super::{Io, Replies, internal, kafka_error};

async fn open(io: &Io, cluster: &ClusterRef) -> Result<Links, Failure> {
    Links::open(io.admin(cluster)?.cluster()).await.map_err(kafka_error)
}

fn source(mut properties: BTreeMap<String, String>) -> Source {
    Source { servers: properties.remove("bootstrap.servers").unwrap_or_default(), properties }
}

pub(super) async fn describe(io: &Io, call: Describe) -> Result<Option<Link>, Failure> {
    let Ok(link) = open(io, &call.cluster).await?.report(&call.name) else { return Ok(None) };
    let phase = match link.phase {
        mirror::Phase::Starting => Phase::Starting,
        mirror::Phase::Mirroring => Phase::Mirroring,
        mirror::Phase::Paused => Phase::Paused,
        mirror::Phase::Promoting => Phase::Promoting,
        mirror::Phase::Stopping => Phase::Stopping,
        mirror::Phase::Promoted => Phase::Promoted,
        mirror::Phase::FailedOver => Phase::FailedOver,
        mirror::Phase::Reversed => Phase::Reversed,
    };
    let progress = Progress {
        topics: link.topics.len(),
        lag_records: link.lag_records,
        lag_ms: link.lag_ms,
        problems: link.problems,
        not_copied: link.not_copied,
        waiting_for: link.waiting_for,
        is_switching_part: link.is_switching_part,
    };
    let options = serde_json::to_value(link.options).map_err(internal)?;
    Ok(Some(Link { phase, servers: link.source, options, progress }))
}

pub(super) async fn create(io: &Io, call: Create) -> Result<(), Failure> {
    let options = serde_json::from_value(call.options).map_err(internal)?;
    let mut links = open(io, &call.cluster).await?;
    links.create(&call.name, &source(call.source), options).await.map_err(kafka_error)
}

pub(super) async fn update(io: &Io, call: Update) -> Result<(), Failure> {
    let options = serde_json::from_value(call.options).map_err(internal)?;
    let links = open(io, &call.cluster).await?;
    links.update(&call.name, call.source.map(source).as_ref(), options).await.map_err(kafka_error)
}

pub(super) async fn switch(io: &Io, call: Switch) -> Result<(), Failure> {
    let command = match call.state {
        State::Mirroring => Command::Resume,
        State::Paused => Command::Pause,
        State::Promoted => Command::Promote,
        State::FailedOver => Command::Failover,
    };
    let scope = Scope { fence: Fencing::from_choice(call.fence), ..Scope::default() };
    match open(io, &call.cluster).await?.switch(&call.name, command, &scope).await {
        Err(mirror::Error::SourceAlive(alive)) => Err(Failure::new(
            "SourceAlive",
            format!(
                "the source still runs ({}), so both clusters would accept writes; set spec.fence \
                 to true to make the source read-only, or to false to leave it writable",
                alive.sign
            ),
        )),
        switched => switched.map_err(kafka_error),
    }
}

pub(super) async fn delete(io: &Io, call: Delete) -> Result<(), Failure> {
    open(io, &call.cluster).await?.delete(&call.name).await.map_err(kafka_error)
}

/// Reads the links once for a whole batch.
pub(super) async fn find_claims(io: &Io, calls: Vec<FindClaim>) -> Replies<Option<Claim>> {
    let Some(first) = calls.first() else { return Ok(Vec::new()) };
    let links = open(io, &first.cluster).await?;
    let find = |call: &FindClaim| {
        let found = match &call.subject {
            Subject::Tenant(name) => links.claim_on_tenant(name),
            Subject::Queue { name, topic } => links.claim_on_queue(name, topic),
        };
        Ok(found.map_err(kafka_error)?.map(|it| Claim { link: it.link, is_copied: it.is_copied }))
    };
    Ok(calls.iter().map(find).collect())
}
