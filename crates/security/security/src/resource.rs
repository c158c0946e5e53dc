//! The things that ACLs are about, and what can be done with them.

use std::fmt;

use wire::{ErrorCode, acl};

/// An operation that ACLs allow or deny, with its code in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are Apache Kafka's")]
#[repr(i8)]
pub enum Operation {
    Read = acl::READ,
    Write = acl::WRITE,
    Create = acl::CREATE,
    Delete = acl::DELETE,
    Alter = acl::ALTER,
    Describe = acl::DESCRIBE,
    ClusterAction = acl::CLUSTER_ACTION,
    DescribeConfigs = acl::DESCRIBE_CONFIGS,
    AlterConfigs = acl::ALTER_CONFIGS,
    IdempotentWrite = acl::IDEMPOTENT_WRITE,
    CreateTokens = acl::CREATE_TOKENS,
    DescribeTokens = acl::DESCRIBE_TOKENS,
    TwoPhaseCommit = acl::TWO_PHASE_COMMIT,
}

impl Operation {
    /// Without the code that stands for all of them in an ACL.
    pub const ALL: [Self; 13] = [
        Self::Read,
        Self::Write,
        Self::Create,
        Self::Delete,
        Self::Alter,
        Self::Describe,
        Self::ClusterAction,
        Self::DescribeConfigs,
        Self::AlterConfigs,
        Self::IdempotentWrite,
        Self::CreateTokens,
        Self::DescribeTokens,
        Self::TwoPhaseCommit,
    ];

    /// The code in the protocol.
    pub fn code(self) -> i8 {
        self as i8
    }

    /// Whether a bit field of "authorized operations" has it.
    pub fn is_in(self, operations: i32) -> bool {
        operations >> self.code() & 1 == 1
    }
}

impl fmt::Display for Operation {
    /// Writes the name that Apache Kafka uses, such as `DESCRIBE_CONFIGS`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "READ",
            Self::Write => "WRITE",
            Self::Create => "CREATE",
            Self::Delete => "DELETE",
            Self::Alter => "ALTER",
            Self::Describe => "DESCRIBE",
            Self::ClusterAction => "CLUSTER_ACTION",
            Self::DescribeConfigs => "DESCRIBE_CONFIGS",
            Self::AlterConfigs => "ALTER_CONFIGS",
            Self::IdempotentWrite => "IDEMPOTENT_WRITE",
            Self::CreateTokens => "CREATE_TOKENS",
            Self::DescribeTokens => "DESCRIBE_TOKENS",
            Self::TwoPhaseCommit => "TWO_PHASE_COMMIT",
        })
    }
}

/// Something that permissions are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are Apache Kafka's")]
pub enum Resource<'a> {
    Cluster,
    Topic(&'a str),
    /// At least one topic, whichever it is.
    AnyTopic,
    Group(&'a str),
    TransactionalId(&'a str),
    DelegationToken(&'a str),
    User(&'a str),
}

impl<'a> Resource<'a> {
    /// The one name that ACLs for the cluster have.
    pub const CLUSTER_NAME: &'static str = "kafka-cluster";

    /// The code of its type in ACLs.
    pub fn type_code(self) -> i8 {
        match self {
            Self::Topic(_) | Self::AnyTopic => acl::TOPIC,
            Self::Group(_) => acl::GROUP,
            Self::Cluster => acl::CLUSTER,
            Self::TransactionalId(_) => acl::TRANSACTIONAL_ID,
            Self::DelegationToken(_) => acl::DELEGATION_TOKEN,
            Self::User(_) => acl::USER,
        }
    }

    /// The name that ACLs for it have.
    pub fn name(self) -> &'a str {
        match self {
            Self::Cluster => Self::CLUSTER_NAME,
            Self::AnyTopic => "*",
            Self::Topic(name)
            | Self::Group(name)
            | Self::TransactionalId(name)
            | Self::DelegationToken(name)
            | Self::User(name) => name,
        }
    }

    /// The error of a request that lacks a right on it.
    pub fn denied(self) -> ErrorCode {
        match self {
            Self::Cluster | Self::User(_) => ErrorCode::ClusterAuthorizationFailed,
            Self::Topic(_) | Self::AnyTopic => ErrorCode::TopicAuthorizationFailed,
            Self::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Self::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
            Self::DelegationToken(_) => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }

    /// What can be done with it, as far as responses tell it in "authorized operations".
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::Topic(_) => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            _ => &[],
        }
    }
}

impl fmt::Display for Resource<'_> {
    /// Writes it as Apache Kafka's audit log does, such as `Topic:LITERAL:orders`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self {
            Self::Topic(_) | Self::AnyTopic => "Topic",
            Self::Group(_) => "Group",
            Self::Cluster => "Cluster",
            Self::TransactionalId(_) => "TransactionalId",
            Self::DelegationToken(_) => "DelegationToken",
            Self::User(_) => "User",
        };
        write!(f, "{kind}:LITERAL:{}", self.name())
    }
}
