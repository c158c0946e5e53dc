//! The codes of an ACL's fields in requests and in the metadata log, and what a pattern matches.

/// In a filter: any resource type, pattern type, operation or permission.
pub const ANY: i8 = 1;

// Resource types.
pub const TOPIC: i8 = 2;
pub const GROUP: i8 = 3;
pub const CLUSTER: i8 = 4;
pub const TRANSACTIONAL_ID: i8 = 5;
pub const DELEGATION_TOKEN: i8 = 6;
pub const USER: i8 = 7;

// Pattern types.
/// In a filter: every pattern that covers the name.
pub const MATCH: i8 = 2;
pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;

// Operations.
pub const ALL: i8 = 2;
pub const READ: i8 = 3;
pub const WRITE: i8 = 4;
pub const CREATE: i8 = 5;
pub const DELETE: i8 = 6;
pub const ALTER: i8 = 7;
pub const DESCRIBE: i8 = 8;
pub const CLUSTER_ACTION: i8 = 9;
pub const DESCRIBE_CONFIGS: i8 = 10;
pub const ALTER_CONFIGS: i8 = 11;
pub const IDEMPOTENT_WRITE: i8 = 12;
pub const CREATE_TOKENS: i8 = 13;
pub const DESCRIBE_TOKENS: i8 = 14;
pub const TWO_PHASE_COMMIT: i8 = 15;

// Permissions.
pub const DENY: i8 = 2;
pub const ALLOW: i8 = 3;

/// Whether a pattern applies to the resource of this name.
pub fn covers(pattern_type: i8, pattern: &str, name: &str) -> bool {
    (pattern_type == LITERAL && pattern == name) || covers_prefix(pattern_type, pattern, name)
}

/// Whether a pattern applies to every resource whose name begins with `prefix`.
pub fn covers_prefix(pattern_type: i8, pattern: &str, prefix: &str) -> bool {
    match pattern_type {
        LITERAL => pattern == "*",
        PREFIXED => prefix.starts_with(pattern),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_a_name_or_all_names_with_a_prefix() {
        for (pattern_type, pattern, of_name, of_prefix) in [
            (LITERAL, "shop.", true, false),
            (LITERAL, "shop", false, false),
            (LITERAL, "*", true, true),
            (PREFIXED, "shop", true, true),
            (PREFIXED, "shop.", true, true),
            (PREFIXED, "shop.a", false, false),
            (PREFIXED, "*", false, false),
            (MATCH, "shop.", false, false),
        ] {
            assert_eq!(covers(pattern_type, pattern, "shop."), of_name, "{pattern}");
            assert_eq!(covers_prefix(pattern_type, pattern, "shop."), of_prefix, "{pattern}");
        }
    }
}
