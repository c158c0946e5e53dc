//! What the sender of a command needs.

use config::NodeKeys;
use requests::{Operation, RequestContext, Resource};

/// Each row states one; there is no default.
#[derive(Clone, Copy, Debug)]
pub enum Permissions {
    /// The sender needs every one of these.
    All(&'static [Need]),
    /// Anyone may send the command, also in a tenant. Its handler checks the permissions on each
    /// topic, group, job or user, and leaves out or rejects the others.
    PerResource,
    /// Anyone may send the command, also in a tenant: the response is only about the sender.
    OfSender,
}

/// One permission. A tenant's user has none of them, unless the variant says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Cluster(Operation),
    /// The same without an entry in the audit log, for what is polled.
    ClusterUnlogged(Operation),
    /// On the cluster, which for a tenant's user is that tenant. The handler stays inside it.
    OwnCluster(Operation),
    /// The same, or ClusterAction.
    OwnClusterOrNode(Operation),
    /// `super.users` has the sender. Without an authorizer, it has nobody.
    SuperUser,
    /// The same, but anyone passes without an authorizer.
    SuperUserIfAuthorizer,
    /// The user that `--secure` generates for the nodes.
    NodeUser,
}

impl Permissions {
    pub(super) fn first_missing(self, sender: &RequestContext) -> Option<Need> {
        match self {
            Self::All(needs) => needs.iter().copied().find(|need| !need.is_met(sender)),
            Self::PerResource | Self::OfSender => None,
        }
    }
}

impl Need {
    fn is_met(self, sender: &RequestContext) -> bool {
        match self {
            Self::Cluster(operation) => sender.may(operation, Resource::Cluster),
            Self::ClusterUnlogged(operation) => sender.may_unlogged(operation, Resource::Cluster),
            Self::OwnCluster(operation) => sender.may_on_own_cluster(operation),
            Self::OwnClusterOrNode(operation) => {
                sender.may_unlogged(Operation::ClusterAction, Resource::Cluster)
                    || sender.may_on_own_cluster(operation)
            }
            // Checking Alter excludes the super users of tenants, and puts a denial into the audit log.
            Self::SuperUser => {
                sender.may(Operation::Alter, Resource::Cluster) && sender.is_super_user()
            }
            Self::SuperUserIfAuthorizer => sender.may_change_cluster_settings(),
            Self::NodeUser => *sender.principal.name == *NodeKeys::USER,
        }
    }
}
