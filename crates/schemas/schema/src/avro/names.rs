//! Type names: qualification and validation.

use super::{Kind, Name};
use crate::Checks;

impl Checks {
    /// Returns why a simple name is invalid, if it is. New names are plain ASCII; registries have
    /// stored letters of all alphabets.
    pub(super) fn name_problem(self, name: &str) -> Option<String> {
        let letter = |c: char| match self {
            Checks::New => c.is_ascii_alphabetic() || c == '_',
            Checks::Stored => c.is_alphabetic() || c == '_',
        };
        let digit = |c: char| match self {
            Checks::New => c.is_ascii_digit(),
            Checks::Stored => c.is_numeric(),
        };
        let mut characters = name.chars();
        match characters.next() {
            None => return Some("a name must not be empty".to_owned()),
            Some(first) if !letter(first) => {
                return Some(format!("the name '{name}' must begin with a letter or '_'"));
            }
            Some(_) => {}
        }
        let wrong = characters.find(|&c| !letter(c) && !digit(c))?;
        Some(format!("the name '{name}' must not contain '{wrong}'"))
    }
}

impl Name {
    /// Parses a name, qualified with `namespace` unless it has its own.
    pub(super) fn new(written: &str, namespace: Option<&str>) -> Self {
        let (namespace, name) = written
            .rsplit_once('.')
            .map_or((namespace, written), |(namespace, name)| (Some(namespace), name));
        let namespace = namespace.filter(|namespace| !namespace.is_empty());
        Name { name: name.to_owned(), namespace: namespace.map(str::to_owned) }
    }

    pub(crate) fn full(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{namespace}.{}", self.name),
            None => self.name.clone(),
        }
    }

    /// Whether this is its [full](Self::full) name.
    pub(super) fn is(&self, full: &str) -> bool {
        let name = match &self.namespace {
            Some(namespace) => full.strip_prefix(namespace).and_then(|it| it.strip_prefix('.')),
            None => Some(full),
        };
        name == Some(self.name.as_str())
    }

    /// The shortest text that means this name inside a namespace.
    pub(super) fn qualified(&self, inside: Option<&str>) -> String {
        let in_place = self.namespace.is_some() && self.namespace.as_deref() == inside;
        // Without its namespace such a name would read as the type itself.
        let is_word = Kind::primitive(&self.name).is_some()
            || ["record", "enum", "array", "map", "union", "fixed"].contains(&self.name.as_str());
        if in_place && !is_word { self.name.clone() } else { self.full() }
    }
}
