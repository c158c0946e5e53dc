//! Reads the cluster's mirror links.

use client_core::Cluster;
use mirror::{LinkReport, Links, STATE_TOPIC};
use wire::Str;

use super::picture::ClusterSnapshot;
use crate::error::Error;

/// A link is behind when its mirror lacks records that are this old.
pub(crate) const LAG_MAX_MS: i64 = 300_000;

/// A user who may not see the topic with the links sees none.
pub(super) async fn survey(
    cluster: &Cluster,
    picture: &ClusterSnapshot,
) -> Result<Vec<LinkReport>, Error> {
    if picture.topic(&Str::from_static(STATE_TOPIC)).is_none() {
        return Ok(Vec::new());
    }
    match Links::open(cluster).await {
        Ok(links) => Ok(links.reports()),
        Err(mirror::Error::Cluster { source, .. }) => Err(source.into()),
        Err(error) => Err(Error::new(503, error.to_string())),
    }
}
