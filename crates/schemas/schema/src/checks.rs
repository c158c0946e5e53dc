//! How strictly a schema is read.

/// Who brings a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// Somebody registers it: everything about it is checked.
    New,
    /// A registry has stored it, perhaps one that checked less: it only has to be readable.
    Stored,
}
