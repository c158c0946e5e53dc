//! Keeps a restore from serving records to clients that their source kept out.

use super::{Plan, TargetState, TopicPlan};
use crate::copy_access::CopyAccess;
use crate::{Error, Openness};

impl Plan {
    /// Rejects a cluster that would serve more clients than the source did.
    pub(super) async fn check_is_as_closed(&self) -> Result<(), Error> {
        let contents = &self.latest().contents;
        // Of an older release, only its ACLs tell.
        let has_authorizer = contents.has_authorizer || !contents.acls.is_empty();
        if !has_authorizer || (!self.is_whole && self.options.allow_everyone) {
            return Ok(());
        }
        let source = if contents.denies_by_default { Openness::Nothing } else { Openness::Unknown };
        match Openness::read(&self.cluster).await?.check_copy_of(source) {
            Err(error) if !self.is_whole => {
                Err(Error::Rejected(format!("{error}, or accept that with --allow-everyone")))
            }
            result => result,
        }
    }

    /// The topics that are yet to be restored under another name.
    fn renamed(&self) -> Vec<&TopicPlan> {
        let is_due = |it: &&TopicPlan| {
            *it.name != *it.source
                && it.failure.is_none()
                && !matches!(it.state, TargetState::Restored | TargetState::Conflict(_))
        };
        self.topics.iter().filter(is_due).collect()
    }

    /// Rejects a new name that has more readers than the old one has in this cluster.
    pub(super) async fn check_new_names(&self) -> Result<CopyAccess, Error> {
        let copies = self.renamed();
        if copies.is_empty() {
            return Ok(CopyAccess::default());
        }
        let access = CopyAccess::read(&self.cluster).await?;
        // The temporary name of `--append` is not the user's choice.
        for copy in copies.iter().filter(|it| !it.keeps_name()) {
            access.check(&copy.source, &copy.name)?;
        }
        Ok(access)
    }

    /// Gives the new names the DENYs of the old ones, and describes those.
    pub(super) async fn deny_new_names(&self) -> Result<Vec<String>, Error> {
        let access = self.check_new_names().await?;
        let mut denied = Vec::new();
        for copy in self.renamed() {
            denied.extend(access.deny(&self.cluster, &copy.source, &copy.name).await?);
        }
        Ok(denied)
    }
}
