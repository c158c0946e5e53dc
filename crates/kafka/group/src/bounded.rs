//! Settings that a group can override.

use crate::cluster::Cluster;

/// A setting that a group can override within bounds. An older value outside the bounds counts as
/// the nearest bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounded {
    /// The value for groups that do not override it.
    pub value: i32,
    pub min: i32,
    pub max: i32,
}

impl Bounded {
    /// The value for a group that sets it to `own`.
    pub fn with(self, own: Option<i32>) -> i32 {
        // The configuration check makes sure that `min` is not above `max`.
        own.map_or(self.value, |own| own.min(self.max).max(self.min))
    }

    /// The value for a group. `name` is the name of the group's own setting.
    pub(crate) fn of_group(self, cluster: &dyn Cluster, group_id: &str, name: &str) -> i32 {
        self.with(cluster.group_setting(group_id, name).and_then(|own| own.parse().ok()))
    }
}
