//! The contract of transforms and predicates, and the tables of them.

use connector::{Compat, Record, Setting, SettingError, Settings};

use crate::converter::names_class;

/// Changes records between a connector and the converters.
pub trait Transform: Send {
    /// Returns the changed record; `None` drops it. `offset` is where a sink's record was read, and
    /// `None` for records of sources.
    ///
    /// # Errors
    /// The record does not have what the transform needs.
    fn apply(
        &mut self,
        record: Record,
        offset: Option<i64>,
    ) -> Result<Option<Record>, TransformError>;
}

/// Says whether a transform applies to a record.
pub trait Predicate: Send {
    /// # Errors
    /// The predicate cannot be evaluated for this record.
    fn test(&mut self, record: &Record) -> Result<bool, TransformError>;
}

/// Why a record cannot be transformed; others may be fine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TransformError(pub String);

impl From<java_compat::Error> for TransformError {
    fn from(error: java_compat::Error) -> Self {
        TransformError(error.to_string())
    }
}

/// The part of records that a transform changes, from the end of its class: `$Key` or `$Value`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
    /// The class has no such end.
    Whole,
}

/// A row of a table of transforms.
#[derive(Clone, Copy, Debug)]
pub struct TransformPlugin {
    /// The class, without `$Key` or `$Value`.
    pub class: &'static str,
    /// Whether there is one for keys and one for values.
    pub has_parts: bool,
    pub settings: &'static [Setting],
    /// The original's other settings.
    pub compat: &'static [Compat],
    /// Makes one from its settings, without the prefix `transforms.NAME.`.
    pub make: MakeTransform,
}

/// Makes a transform.
pub type MakeTransform = fn(&Settings, Part) -> Result<Box<dyn Transform>, SettingError>;

/// A row of a table of predicates.
#[derive(Clone, Copy, Debug)]
pub struct PredicatePlugin {
    pub class: &'static str,
    pub settings: &'static [Setting],
    /// Makes one from its settings, without the prefix `predicates.NAME.`.
    pub make: fn(&Settings) -> Result<Box<dyn Predicate>, SettingError>,
}

impl TransformPlugin {
    /// Returns the part that `class` means, if it names this transform.
    pub fn part_of(&self, class: &str) -> Option<Part> {
        let (class, part) = match class.split_once('$') {
            None => (class, Part::Whole),
            Some((class, "Key")) => (class, Part::Key),
            Some((class, "Value")) => (class, Part::Value),
            Some(_) => return None,
        };
        (names_class(self.class, class) && self.has_parts == (part != Part::Whole)).then_some(part)
    }
}

impl PredicatePlugin {
    /// Returns whether `class` names this predicate.
    pub fn is(&self, class: &str) -> bool {
        names_class(self.class, class)
    }
}
