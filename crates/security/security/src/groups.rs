//! The groups of a user, from a token or a directory.

use std::sync::Arc;

use wire::Str;

/// The names that ACLs write as `Group:name`. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Groups(Option<Arc<Known>>);

#[derive(Debug, PartialEq, Eq)]
struct Known {
    /// Sorted, each once.
    names: Vec<Str>,
    is_partial: bool,
}

impl Groups {
    /// The type of principal that a group is.
    pub const TYPE: &'static str = "Group";
    /// No groups.
    pub const NONE: Self = Self(None);

    /// `is_partial` says that the user may have further groups which are not known.
    pub fn new(names: impl IntoIterator<Item = Str>, is_partial: bool) -> Self {
        let mut names: Vec<Str> = names.into_iter().collect();
        names.sort_unstable();
        names.dedup();
        Self((is_partial || !names.is_empty()).then(|| Arc::new(Known { names, is_partial })))
    }

    pub fn names(&self) -> &[Str] {
        self.0.as_ref().map_or(&[], |groups| &groups.names)
    }

    /// Whether there may be more. Then the DENY ACLs of all groups and roles apply, since
    /// otherwise an outage of the directory would lift them.
    pub fn is_partial(&self) -> bool {
        self.0.as_ref().is_some_and(|groups| groups.is_partial)
    }
}
