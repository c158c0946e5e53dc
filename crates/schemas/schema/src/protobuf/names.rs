//! Name resolution for messages and enums, and validation of a schema's fields.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::elements::{
    Definition, Enum, Extend, Field, File, Kind, MAX_NUMBER, Message, Syntax, is_scalar,
};
use super::well_known;
use crate::Error;

/// The types of a schema and of all it imports, by their full names.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    types: HashMap<String, Known>,
    /// Fields that extend messages, by their full names.
    extensions: HashMap<String, Extension>,
}

#[derive(Clone, Debug)]
pub(super) struct Extension {
    pub(super) field: Field,
    /// The enclosing message or package.
    pub(super) scope: String,
}

#[derive(Clone, Debug)]
pub(super) struct Known {
    pub(super) definition: Definition,
    pub(super) origin: Arc<Origin>,
}

/// The file that a type is from.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) package: Option<String>,
    pub(super) syntax: Option<Syntax>,
    /// The file's text; none for the schema itself.
    pub(super) source: Option<String>,
}

/// A name inside a package or a message.
pub(super) fn join(scope: Option<&str>, name: &str) -> String {
    match scope {
        Some(scope) if !scope.is_empty() => format!("{scope}.{name}"),
        _ => name.to_owned(),
    }
}

impl Names {
    /// Adds the types of a file; `source` is its text if it is not the schema itself.
    pub(super) fn add(&mut self, file: &File, source: Option<&str>) {
        let source = source.map(str::to_owned);
        let origin = Origin { package: file.package.clone(), syntax: file.syntax, source };
        let package = file.package.as_deref();
        let origin = Arc::new(origin);
        self.add_extensions(&file.extends, package, &origin);
        self.add_types(&file.types, package, &origin);
    }

    fn add_extensions(&mut self, extends: &[Extend], scope: Option<&str>, origin: &Arc<Origin>) {
        for group in extends.iter().flat_map(|extend| &extend.groups) {
            self.add_types(&[group.definition()], scope, origin);
        }
        for field in extends.iter().flat_map(|extend| &extend.fields) {
            let scope_name = scope.unwrap_or_default().to_owned();
            let extension = Extension { field: field.clone(), scope: scope_name };
            self.extensions.insert(join(scope, &field.name), extension);
        }
    }

    fn add_types(&mut self, types: &[Definition], scope: Option<&str>, origin: &Arc<Origin>) {
        for definition in types {
            let name = join(scope, definition.name());
            if let Definition::Message(message) = definition {
                self.add_extensions(&message.extends, Some(&name), origin);
                for (_, group) in message.all_groups() {
                    self.add_types(&[group.definition()], Some(&name), origin);
                }
                self.add_types(&message.types, Some(&name), origin);
            }
            let known = Known { definition: definition.clone(), origin: Arc::clone(origin) };
            self.types.insert(name, known);
        }
    }

    /// Resolves a name in a message or package to a type and its full name. Well-known types need
    /// no import, as in the registry.
    pub(super) fn resolve(&self, written: &str, scope: &str) -> Option<(String, &Known)> {
        let well_known = well_known::names();
        find(written, scope, |full| self.types.get(full).or_else(|| well_known.types.get(full)))
    }

    pub(super) fn extension(&self, written: &str, scope: &str) -> Option<(String, &Extension)> {
        let well_known = well_known::names();
        find(written, scope, |full| {
            self.extensions.get(full).or_else(|| well_known.extensions.get(full))
        })
    }
}

/// Looks a name up in its scope and then in the enclosing ones; returns its full name, too.
fn find<T>(written: &str, scope: &str, get: impl Fn(&str) -> Option<T>) -> Option<(String, T)> {
    if let Some(full) = written.strip_prefix('.') {
        return get(full).map(|found| (full.to_owned(), found));
    }
    let mut scope = scope;
    loop {
        let full = join(Some(scope), written);
        if let Some(found) = get(&full) {
            return Some((full, found));
        }
        if scope.is_empty() {
            return None;
        }
        scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
    }
}

/// Checks that all types exist and that numbers and names are unique.
pub(super) fn check(text: &str, file: &File, names: &Names) -> Result<(), Error> {
    let check = Check { text, names, is_proto3: file.syntax == Some(Syntax::Proto3) };
    let package = file.package.as_deref().unwrap_or_default();
    check.extends(&file.extends, package)?;
    check.types(&file.types, package)?;
    let calls = file.services.iter().flat_map(|service| &service.calls);
    for kind in calls.flat_map(|call| [&call.request, &call.response]) {
        if names.resolve(kind, package).is_none() {
            return Err(check.error(0, package, format!("unknown type '{kind}'")));
        }
    }
    Ok(())
}

struct Check<'a> {
    text: &'a str,
    names: &'a Names,
    is_proto3: bool,
}

impl Check<'_> {
    /// A descriptor has no line numbers.
    fn error(&self, offset: usize, path: &str, what: String) -> Error {
        let error = Error::in_text(self.text, offset, path, what);
        match error {
            Error::Invalid(mut problem) if offset == 0 => {
                problem.position = None;
                Error::Invalid(problem)
            }
            other => other,
        }
    }

    fn types(&self, types: &[Definition], scope: &str) -> Result<(), Error> {
        for definition in types {
            let name = join(Some(scope), definition.name());
            match definition {
                Definition::Message(message) => self.message(message, &name)?,
                Definition::Enum(of) => self.enumeration(of, &name)?,
            }
        }
        Ok(())
    }

    fn extends(&self, extends: &[Extend], scope: &str) -> Result<(), Error> {
        for extend in extends {
            if self.names.resolve(&extend.name, scope).is_none() {
                let what = format!("cannot extend unknown message '{}'", extend.name);
                return Err(self.error(0, scope, what));
            }
            extend.fields.iter().try_for_each(|field| self.field(field, scope))?;
            extend.groups.iter().try_for_each(|group| self.types(&[group.definition()], scope))?;
        }
        Ok(())
    }

    fn message(&self, message: &Message, name: &str) -> Result<(), Error> {
        let (mut numbers, mut names) = (HashMap::new(), HashSet::new());
        let groups: Vec<_> = message.all_groups().map(|(_, group)| group.field()).collect();
        for field in message.all_fields().map(|(_, field)| field).chain(&groups) {
            self.field(field, name)?;
            if let Some(other) = numbers.insert(field.number, &field.name) {
                let (field_name, number) = (&field.name, field.number);
                let what =
                    format!("fields '{other}' and '{field_name}' have the same number, {number}");
                return Err(self.error(field.offset, name, what));
            }
            if !names.insert(&field.name) {
                let what = format!("duplicate field '{}'", field.name);
                return Err(self.error(field.offset, name, what));
            }
        }
        message.all_groups().try_for_each(|(_, group)| self.types(&[group.definition()], name))?;
        self.extends(&message.extends, name)?;
        self.types(&message.types, name)
    }

    fn field(&self, field: &Field, scope: &str) -> Result<(), Error> {
        let kind = match &field.kind {
            Kind::Named(kind) => kind,
            Kind::Map(key, value) => {
                if !is_scalar(key) || matches!(key.as_str(), "float" | "double" | "bytes") {
                    let what = format!("'{key}' is not a valid map key type");
                    return Err(self.error(field.offset, scope, what));
                }
                value
            }
        };
        if !is_scalar(kind) && self.names.resolve(kind, scope).is_none() {
            let what = format!("field '{}': unknown type '{kind}'", field.name);
            return Err(self.error(field.offset, scope, what));
        }
        let number = field.number;
        if !(1..=MAX_NUMBER).contains(&number) || (19_000..20_000).contains(&number) {
            let what = format!(
                "field '{}' has the invalid number {number}: use 1 to {MAX_NUMBER}, excluding \
                 19000 to 19999",
                field.name
            );
            return Err(self.error(field.offset, scope, what));
        }
        Ok(())
    }

    fn enumeration(&self, of: &Enum, name: &str) -> Result<(), Error> {
        match of.constants.first() {
            None => Err(self.error(0, name, "an enum requires at least one value".to_owned())),
            Some(first) if self.is_proto3 && first.number != 0 => {
                let what = format!(
                    "the first value of a proto3 enum must be 0, but '{}' is not",
                    first.name
                );
                Err(self.error(0, name, what))
            }
            Some(_) => Ok(()),
        }
    }
}
