//! Every private command, with the API that carries it, its tag and its permissions.
//!
//! The test `every_command_needs_its_permissions_and_no_others` in the crate `ottla` needs a case for
//! each row.

use requests::Operation::{Alter, AlterConfigs, ClusterAction, Describe, DescribeConfigs};
use wire::extension::tag;
use wire::{ApiKey, parked, topic_change};

use super::Need::{
    Cluster, ClusterUnlogged, NodeUser, OwnCluster, OwnClusterOrNode, SuperUser,
    SuperUserIfAuthorizer,
};
use super::Permissions::{self, All, OfSender, PerResource};

/// Only this table makes rows.
#[derive(Debug)]
#[non_exhaustive]
pub struct Row {
    pub name: &'static str,
    pub api: ApiKey,
    pub tag: u32,
    pub permissions: Permissions,
}

macro_rules! table {
    ($($api:ident { $($(#[$doc:meta])* $name:ident: $tag:expr, $permissions:expr;)* })*) => {
        $($(
            $(#[$doc])*
            pub const $name: &Row = &Row {
                name: stringify!($name),
                api: ApiKey::$api,
                tag: $tag,
                permissions: $permissions,
            };
        )*)*

        pub const ROWS: &[&Row] = &[$($($name,)*)*];
    };
}

// A handler that names topics or groups also checks the permissions on those.
table! {
    Produce {
        IMPORT: tag::IMPORT, All(&[Cluster(Alter)]);
    }
    AlterReplicaLogDirs {
        HOLD: tag::HOLD, All(&[Cluster(Alter)]);
        STAGE_BRANCH: tag::STAGE_BRANCH, All(&[Cluster(Alter)]);
        /// Reading credentials from the metadata log needs ClusterAction too.
        EXPORT_CREDENTIALS: tag::EXPORT_CREDENTIALS, All(&[Cluster(Alter), Cluster(ClusterAction)]);
        CHECK_REMOTE_LOG: tag::CHECK_REMOTE_LOG, All(&[Cluster(DescribeConfigs)]);
        TRUNCATE: tag::TRUNCATE, All(&[Cluster(Alter)]);
        ARRIVALS: tag::ARRIVALS, All(&[Cluster(Alter)]);
        DIGEST: tag::DIGEST, All(&[Cluster(DescribeConfigs)]);
        REFETCH: tag::REFETCH, All(&[Cluster(Alter)]);
        SHARE_HANDOVER: tag::SHARE_HANDOVER, All(&[Cluster(ClusterAction)]);
    }
    DescribeCluster {
        OWN_PRINCIPAL: tag::PRINCIPAL, OfSender;
        /// Speaking for another client takes the permission with which brokers forward its requests.
        ACT_IN_TENANT: tag::PRINCIPAL, All(&[Cluster(ClusterAction)]);
        RELAY: tag::RELAY, All(&[Cluster(ClusterAction)]);
        ACT_AS: tag::ACT_AS, All(&[Cluster(ClusterAction)]);
        /// A user may describe itself, and the service accounts that it may use.
        DESCRIBE_PRINCIPALS: tag::DESCRIBE_PRINCIPALS, PerResource;
        PERMISSIONS: tag::PERMISSIONS, OfSender;
        USER_ACCESS: tag::USER_ACCESS, All(&[OwnClusterOrNode(Describe)]);

        LIST_CHANGES: tag::LIST_CHANGES, PerResource;
        /// An undo executes what an entry says, so only nodes may write them.
        STORE_CHANGES: tag::STORE_CHANGES, All(&[Cluster(ClusterAction)]);
        MARK_UNDO: tag::MARK_UNDO, OfSender;
        LIST_TRASH: tag::LIST_TRASH, PerResource;
        TRASHED_RECORDS: tag::TRASHED_RECORDS, PerResource;
        CHECK_COMMITS: tag::CHECK_COMMITS, All(&[Cluster(ClusterAction)]);
        DELETED_FETCHES: tag::DELETED_FETCHES, All(&[Cluster(ClusterAction)]);
        TOPIC_STATUS: topic_change::tag::STATUS, PerResource;
        UNPARK: parked::tag::UNPARK, PerResource;

        METADATA_FEED: tag::METADATA_FEED, PerResource;
        REPLICA_FEED: tag::REPLICA_FEED, PerResource;
        GROUP_FEED: tag::GROUP_FEED, PerResource;

        TABLES: tag::TABLES, PerResource;
        TAKE_OVER_TABLE: tag::TABLES, All(&[Cluster(Alter)]);
        MOVE_TABLES: tag::TABLES, All(&[Cluster(Alter)]);
        /// The brokers' login to the catalog may reach any table.
        ADOPT_TABLE: tag::TABLES, All(&[Cluster(Alter)]);
        /// As for the other requests of backups and restores.
        COPY_TABLE_FILES: tag::TABLES, All(&[Cluster(Alter)]);

        JOBS: tag::JOBS, PerResource;
        RESUME_JOB: tag::RESUME_JOB, PerResource;
        /// Whoever may hold the cluster's commits for a cut may also have its queries wait.
        BARRIER: tag::BARRIER, All(&[ClusterUnlogged(Alter)]);
        LIST_OWNED: tag::OWNED, PerResource;
        ADOPT_OWNED: tag::OWNED, All(&[OwnCluster(Alter)]);
        /// This only admits the request. The service still authenticates the user in its headers.
        SERVICE: tag::SERVICE, All(&[Cluster(ClusterAction)]);
        DELETED_CONNECTORS: tag::DELETED_CONNECTORS, All(&[ClusterUnlogged(Describe)]);

        PROBLEMS: tag::PROBLEMS, PerResource;
        CONDITION: tag::CONDITION, All(&[ClusterUnlogged(DescribeConfigs)]);
        /// As for a silence.
        DISMISS: tag::DISMISS, All(&[Cluster(AlterConfigs)]);
        DIAGNOSTICS: tag::DIAGNOSTICS, All(&[Cluster(Alter)]);

        DESCRIBE_SETTINGS: tag::CLUSTER_SETTINGS, All(&[Cluster(DescribeConfigs)]);
        /// Cluster settings decide where all data is copied to, so no ACL grants this.
        ALTER_SETTINGS: tag::CLUSTER_SETTINGS, All(&[Cluster(DescribeConfigs), SuperUserIfAuthorizer]);
        /// A status has nothing secret.
        DESCRIBE_KEYS: tag::IDENTITY, All(&[Cluster(DescribeConfigs)]);
        CHANGE_KEYS: tag::IDENTITY, All(&[SuperUser]);
        STORE_KEYS: tag::IDENTITY, All(&[SuperUser, NodeUser]);
    }
}
