//! How strictly a schema is validated.

/// The origin of a schema, which determines how strictly it is validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// The schema is being registered, and is fully validated.
    New,
    /// The schema is already stored, perhaps by a more lenient registry, and only has to parse.
    Stored,
}
