//! Keeps a link from serving records to clients that its source keeps out.
//!
//! Either cluster can change after the link was created, so the brokers check too. A link that is told
//! to leave out the ACLs copies all the same.

use backup::Openness;
use client_core::Cluster;

use crate::supervisor::Context;
use crate::{Error, LinkOptions};

/// The check of a command, before it creates a link.
pub(crate) async fn check_clusters(
    options: &LinkOptions,
    source: &Cluster,
    mirror: &Cluster,
) -> Result<(), Error> {
    if !options.acls {
        return Ok(());
    }
    let of_source = Openness::read(source).await.map_err(unknown)?;
    let of_mirror = Openness::read(mirror).await.map_err(unknown)?;
    of_mirror.check_copy_of(of_source).map_err(|error| {
        Error::Rejected(format!("{error}, or give up the source's ACLs with --acls false"))
    })
}

/// The check of a broker, before it copies from `source_broker`, or from any. A broker gets an authorizer
/// only by a restart, so the result holds for as long as a connection to it.
pub(crate) async fn check_broker(
    context: &Context,
    source: &Cluster,
    source_broker: Option<i32>,
) -> Result<(), Error> {
    if !context.link.options.acls {
        return Ok(());
    }
    let own = own_openness(context).await?;
    if own.check_copy_of(Openness::Nothing).is_ok() {
        return Ok(());
    }
    let of_source = match source_broker {
        Some(broker) => Openness::of_broker(source, broker).await,
        None => Openness::read(source).await,
    };
    own.check_copy_of(of_source.map_err(unknown)?).map_err(|error| {
        Error::Rejected(format!(
            "copying has stopped: {error}, or give up the source's ACLs with `ottla mirror update {} \
             --acls false`",
            context.name
        ))
    })
}

pub(crate) async fn own_openness(context: &Context) -> Result<Openness, Error> {
    if let Some(known) = context.openness.get() {
        return Ok(*known);
    }
    let read = Openness::of_broker(&context.local, context.host.node_id).await.map_err(unknown)?;
    Ok(*context.openness.get_or_init(|| read))
}

fn unknown(error: backup::Error) -> Error {
    Error::Unavailable(format!("cannot compare the authorizers: {error}"))
}
