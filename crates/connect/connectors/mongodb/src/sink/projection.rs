//! Allow lists and block lists of fields, with the paths and wildcards of MongoDB's connector.

use bson::{Bson, Document};
use connector::{Setting, SettingError, Settings};

pub(super) struct Projection {
    allows: bool,
    paths: Vec<Vec<String>>,
}

impl Projection {
    /// `None` if the type is `none`.
    pub(super) fn read(
        settings: &Settings,
        kind: &Setting,
        list: &Setting,
    ) -> Result<Option<Self>, SettingError> {
        match settings.required(kind)?.to_ascii_lowercase().as_str() {
            "allowlist" | "whitelist" => Projection::new(settings, true, list).map(Some),
            "blocklist" | "blacklist" => Projection::new(settings, false, list).map(Some),
            _ => Ok(None),
        }
    }

    pub(super) fn new(
        settings: &Settings,
        allows: bool,
        list: &Setting,
    ) -> Result<Self, SettingError> {
        let paths = settings.list(list)?.into_iter();
        Ok(Projection {
            allows,
            paths: paths.map(|path| path.split('.').map(str::to_owned).collect()).collect(),
        })
    }

    pub(super) fn allows(&self) -> bool {
        self.allows
    }

    pub(super) fn names(&self, field: &str) -> bool {
        self.paths.iter().any(|path| path[0] == field)
    }

    pub(super) fn apply(&self, document: &mut Document) {
        let paths: Vec<&[String]> = self.paths.iter().map(Vec::as_slice).collect();
        if self.allows {
            allow(document, &paths, true)
        } else {
            paths.into_iter().for_each(|path| block(document, path))
        }
    }
}

/// Keeps the fields on the paths. A document that is listed by name, without any of its fields,
/// stays whole, although MongoDB's connector would empty it.
fn allow(document: &mut Document, paths: &[&[String]], is_root: bool) {
    if paths.iter().any(|path| path[0] == "**") {
        return;
    }
    for (name, mut value) in std::mem::take(document) {
        let prefixes = |path: &&[String]| {
            path[0]
                .strip_suffix('*')
                .is_some_and(|prefix| !prefix.is_empty() && name.starts_with(prefix))
        };
        let matching = paths.iter().filter(|path| path[0] == name || path[0] == "*");
        if is_root && paths.iter().any(prefixes) {
            document.insert(name, value);
        } else if matching.clone().next().is_some() {
            let rest: Vec<&[String]> =
                matching.map(|path| &path[1..]).filter(|rest| !rest.is_empty()).collect();
            if !(rest.is_empty() && paths.iter().any(|path| path[0] == name)) {
                for_documents(&mut value, &mut |inner| allow(inner, &rest, false));
            }
            document.insert(name, value);
        }
    }
}

/// `*` removes the scalars and arrays of one level, and `**` everything.
fn block(document: &mut Document, path: &[String]) {
    let Some((first, rest)) = path.split_first() else { return };
    for (name, mut value) in std::mem::take(document) {
        let is_removed = match (first.as_str(), first.strip_suffix('*')) {
            ("**", _) => true,
            ("*", _) => value.as_document().is_none(),
            (_, Some(prefix)) => rest.is_empty() && name.starts_with(prefix),
            (_, None) => rest.is_empty() && name == *first,
        };
        if !is_removed {
            if first == "*" || name == *first {
                for_documents(&mut value, &mut |inner| block(inner, rest));
            }
            document.insert(name, value);
        }
    }
}

/// Visits a document, or those in an array.
pub(super) fn for_documents(value: &mut Bson, visit: &mut dyn FnMut(&mut Document)) {
    match value {
        Bson::Document(document) => visit(document),
        Bson::Array(values) => values.iter_mut().for_each(|value| for_documents(value, visit)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use bson::doc;

    use super::super::settings::FIELDS;
    use super::*;

    fn project(allows: bool, list: &str) -> Document {
        let mut document =
            doc! { "a": { "x": 1, "y": { "z": 2 } }, "ab": 3, "c": [{ "x": 4, "y": 5 }] };
        let settings = crate::settings(&[(FIELDS.name, list)]);
        Projection::new(&settings, allows, &FIELDS).expect("valid").apply(&mut document);
        document
    }

    #[test]
    fn nested_fields_are_projected() {
        assert_eq!(
            project(false, "a.y.z,c.x,ab"),
            doc! { "a": { "x": 1, "y": {} }, "c": [{ "y": 5 }] }
        );
        assert_eq!(project(false, "a*,c.*"), doc! { "c": [{}] });
        assert_eq!(
            project(true, "a.y.**,c.x"),
            doc! { "a": { "y": { "z": 2 } }, "c": [{ "x": 4 }] }
        );
        assert_eq!(project(true, "a"), doc! { "a": { "x": 1, "y": { "z": 2 } } });
        assert_eq!(project(true, "*.x"), doc! { "a": { "x": 1 }, "ab": 3, "c": [{ "x": 4 }] });
    }
}
