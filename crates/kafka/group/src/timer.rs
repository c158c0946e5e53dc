//! The timers of a shard.

use wire::Str;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The member's session has timed out.
    Session { group_id: Str, member_id: Str },
    /// The join phase of a rebalance takes too long, or the initial delay is over.
    Join { group_id: Str },
    /// Members take too long to request their assignment.
    Sync { group_id: Str },
    /// A member of a consumer group takes too long to revoke partitions.
    Revocation { group_id: Str, member_id: Str },
    /// A classic member of a consumer group takes too long to rejoin.
    MemberJoin { group_id: Str, member_id: Str },
    /// A classic member of a consumer group takes too long to request its assignment.
    MemberSync { group_id: Str, member_id: Str },
    /// The initial rebalance delay of a streams group has ended.
    InitialDelay { group_id: Str },
    /// Offsets may have to move into or out of the trash.
    Trash,
    /// It is time to look for expired offsets.
    Retention,
}
