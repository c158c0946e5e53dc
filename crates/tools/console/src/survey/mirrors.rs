//! Reads the cluster's mirror links.

use client_core::Cluster;
use mirror::{LinkReport, Links, Phase, STATE_TOPIC};
use wire::Str;

use super::picture::ClusterSnapshot;
use crate::error::Error;

/// A link is behind when its mirror lacks records that are this old.
pub(crate) const LAG_MAX_MS: i64 = 300_000;

/// Whether an operator is waiting for the link's next state.
pub(super) fn is_switching(link: &LinkReport) -> bool {
    link.is_switching_part || matches!(link.phase, Phase::Promoting | Phase::Stopping)
}

/// A user who may not see the topic with the links sees none.
pub(super) async fn survey(
    cluster: &Cluster,
    picture: &ClusterSnapshot,
) -> Result<Vec<LinkReport>, Error> {
    if picture.topic(&Str::from_static(STATE_TOPIC)).is_none() {
        return Ok(Vec::new());
    }
    Ok(Links::open(cluster).await?.reports())
}
