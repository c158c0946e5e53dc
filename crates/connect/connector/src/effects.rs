//! What a connector declares for the cluster's job list.

use crate::{Setting, Settings};

/// Names the settings that say where a connector's records go, and whether all of them arrive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Effects {
    /// The settings that name the outside system, each with the scheme for a value that has none.
    pub systems: &'static [(&'static str, &'static str)],
    /// The settings with which it drops records without telling the runtime, each with the values
    /// that drop none. Filters, such as those for tombstones, do not count as drops.
    pub dropping: &'static [(&'static str, &'static [&'static str])],
    /// For a sink that holds records beyond a flush, the setting that limits this, in milliseconds.
    pub holding: Option<&'static str>,
}

impl Effects {
    pub const fn on(systems: &'static [(&'static str, &'static str)]) -> Self {
        Self { systems, dropping: &[], holding: None }
    }

    /// Whether records may be dropped uncounted. `defined` has the defaults.
    pub fn may_drop(&self, defined: &[Setting], settings: &Settings) -> bool {
        let default = |name: &str| match defined.iter().find(|it| it.name == name)?.default {
            crate::Default::Value(value) => Some(value),
            _ => None,
        };
        self.dropping.iter().any(|(name, safe)| {
            let given = settings.given(name).map(str::trim).filter(|it| !it.is_empty());
            let value = given.or_else(|| default(name));
            value.is_some_and(|value| !safe.iter().any(|it| it.eq_ignore_ascii_case(value)))
        })
    }

    /// How long a sink may hold a record beyond a flush; `i64::MAX` without a limit.
    pub fn holding_ms(&self, defined: &[Setting], settings: &Settings) -> i64 {
        let Some(name) = self.holding else { return 0 };
        let setting = defined.iter().find(|it| it.name == name);
        let limit = setting.and_then(|it| settings.integer(it).ok());
        limit.filter(|it| *it > 0).unwrap_or(i64::MAX)
    }
}
