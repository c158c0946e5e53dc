//! The timers of a shard.

use wire::Str;

/// What a shard is woken for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The member has been silent for its session timeout.
    Session { group_id: Str, member_id: Str },
    /// The join phase of a rebalance takes too long, or the initial delay is over.
    Join { group_id: Str },
    /// Members take too long to ask for their assignment.
    Sync { group_id: Str },
    /// A member of a consumer group takes too long to give partitions back.
    Revocation { group_id: Str, member_id: Str },
    /// A classic member of a consumer group takes too long to join again.
    MemberJoin { group_id: Str, member_id: Str },
    /// A classic member of a consumer group takes too long to ask for its assignment.
    MemberSync { group_id: Str, member_id: Str },
    /// A streams group has waited long enough for more members.
    InitialDelay { group_id: Str },
    /// It is time to look for expired offsets.
    Retention,
}
