//! The names of an ACL's codes, for the history and the audit log.

/// These four are indexed by the protocol's codes.
pub const RESOURCES: &str = "Unknown Any Topic Group Cluster TransactionalId DelegationToken User";
pub const PATTERNS: &str = "UNKNOWN ANY MATCH LITERAL PREFIXED";
pub const PERMISSIONS: &str = "UNKNOWN ANY DENY ALLOW";
pub const OPERATIONS: &str = "UNKNOWN ANY ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION \
    DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS TWO_PHASE_COMMIT";

pub fn name(names: &'static str, code: i8) -> &'static str {
    names.split(' ').nth(code as usize).unwrap_or("UNKNOWN")
}
