//! Leaves the queues and tenants of a standby cluster to its mirror link.
//!
//! A link never changes what the cluster has of its own. A tenant that the operator created first
//! would not follow the source, and might not get the source's users.

use super::calls::{Claim, FindClaim, Subject};
use crate::cluster::Cluster;
use crate::json::text;
use crate::{Pass, Step, declared, outage};

/// What the cluster's links mean for one queue or tenant.
pub(crate) struct Standby<'a> {
    pass: &'a Pass<'a>,
    cluster: Cluster<'a>,
    claim: Option<Claim>,
}

impl<'a> Standby<'a> {
    /// Returns `None` if the pass has nothing to do: a link has made the subject, or the cluster is
    /// down and the resource unchanged.
    pub(crate) fn check(
        pass: &'a Pass<'a>,
        cluster: Cluster<'a>,
        subject: Subject,
    ) -> Step<Option<Self>> {
        let call = FindClaim { cluster: cluster.reference(), subject };
        let Some(claim) = outage::describe(pass, &call)? else { return Ok(None) };
        if let Some(Claim { link, is_copied: true }) = &claim {
            stand_by(
                pass,
                &format!("mirror link {link} manages it until this cluster is promoted"),
            );
            return Ok(None);
        }
        Ok(Some(Self { pass, cluster, claim }))
    }

    /// Tells whether the subject may be created or deleted: no link selects it, or is about to.
    pub(crate) fn is_free(&self) -> bool {
        if self.pass.object.spec()["local"] == true {
            return true;
        }
        let link = self.claim.as_ref().map(|it| it.link.as_str()).or_else(|| self.coming_link());
        if let Some(link) = link {
            let message = format!(
                "it is left to mirror link {link}; if the source does not have it, set spec.local"
            );
            stand_by(self.pass, &message);
        }
        link.is_none()
    }

    fn coming_link(&self) -> Option<&str> {
        let mut links = self.pass.members(super::KIND, self.cluster.kafka.name()).into_iter();
        let coming = links.find(|link| {
            // One that was bound during this pass is newer than the claim.
            let is_new = !declared::is_bound(link, self.cluster)
                || link.condition("NotReady").is_some_and(|it| it["reason"] == "Starting");
            is_new && !matches!(text(&link.spec()["state"]), "promoted" | "failedOver")
        });
        coming.map(declared::name)
    }
}

fn stand_by(pass: &Pass<'_>, message: &str) {
    if pass.object.is_deleting() {
        pass.event("Retained", format!("nothing is deleted: {message}"));
    } else {
        pass.state("Standby", message);
        outage::poll(pass);
    }
}
