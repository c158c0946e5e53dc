//! What each predefined role allows.

use wire::acl::{
    ALL, ALTER, ALTER_CONFIGS, CLUSTER, CREATE, DELEGATION_TOKEN, DELETE, DESCRIBE,
    DESCRIBE_CONFIGS, GROUP, READ, TOPIC, TRANSACTIONAL_ID, USER, WRITE,
};

use super::Role;
use crate::service_resource::ServiceResource::{Connector, ServiceAccount, Subject};

/// All predefined roles.
pub static ROLES: [Role; 10] = [
    Role {
        name: "DeveloperRead",
        summary: "Consume from topics, with consumer groups",
        is_cluster_wide: false,
        operations: &[
            (TOPIC, &[READ, DESCRIBE]),
            (GROUP, &[READ, DESCRIBE]),
            (TRANSACTIONAL_ID, &[DESCRIBE]),
        ],
        on_services: &[(Subject, &[READ]), (Connector, &[DESCRIBE, DESCRIBE_CONFIGS])],
    },
    Role {
        name: "DeveloperWrite",
        summary: "Produce to topics, with transactions",
        is_cluster_wide: false,
        operations: &[(TOPIC, &[WRITE, DESCRIBE]), (TRANSACTIONAL_ID, &[WRITE, DESCRIBE])],
        on_services: &[(Subject, &[WRITE]), (Connector, &[ALTER, ALTER_CONFIGS])],
    },
    Role {
        name: "DeveloperManage",
        summary: "Create, delete and describe resources; no records",
        is_cluster_wide: false,
        operations: &[
            (TOPIC, &[CREATE, DELETE, DESCRIBE, DESCRIBE_CONFIGS]),
            (GROUP, &[DELETE, DESCRIBE]),
            (TRANSACTIONAL_ID, &[DESCRIBE]),
        ],
        on_services: &[(Subject, &[ALTER_CONFIGS]), (Connector, &[CREATE, DELETE])],
    },
    Role {
        name: "ResourceOwner",
        summary: "All operations on the resources",
        is_cluster_wide: false,
        operations: &[(TOPIC, &[ALL]), (GROUP, &[ALL]), (TRANSACTIONAL_ID, &[ALL])],
        on_services: &[(Subject, &[ALL]), (Connector, &[ALL])],
    },
    Role {
        name: "ServiceAccountUser",
        summary: "Run queries, connectors and push subscriptions as a service account",
        is_cluster_wide: false,
        operations: &[],
        on_services: &[(ServiceAccount, &[READ])],
    },
    Role {
        name: "Operator",
        summary: "See brokers, topics, consumer groups and connectors; no records",
        is_cluster_wide: true,
        operations: &[(CLUSTER, &[DESCRIBE]), (TOPIC, &[DESCRIBE]), (GROUP, &[DESCRIBE])],
        on_services: &[],
    },
    Role {
        name: "ClusterAdmin",
        summary: "Manage topics and settings; no records",
        is_cluster_wide: true,
        // Not Alter on the cluster, with which it could grant itself the rest.
        operations: &[
            (CLUSTER, &[CREATE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS]),
            (TOPIC, &[CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS]),
            (GROUP, &[DESCRIBE]),
        ],
        on_services: &[],
    },
    Role {
        name: "SecurityAdmin",
        summary: "See ACLs, roles and users",
        is_cluster_wide: true,
        operations: &[(CLUSTER, &[DESCRIBE, DESCRIBE_CONFIGS])],
        on_services: &[],
    },
    Role {
        name: "UserAdmin",
        summary: "Manage ACLs, roles and users, including its own",
        is_cluster_wide: true,
        operations: &[(CLUSTER, &[ALTER, DESCRIBE, DESCRIBE_CONFIGS])],
        on_services: &[],
    },
    Role {
        name: "SystemAdmin",
        summary: "All operations on everything",
        is_cluster_wide: true,
        operations: &[
            (CLUSTER, &[ALL]),
            (TOPIC, &[ALL]),
            (GROUP, &[ALL]),
            (TRANSACTIONAL_ID, &[ALL]),
            (DELEGATION_TOKEN, &[ALL]),
            (USER, &[ALL]),
        ],
        on_services: &[],
    },
];
