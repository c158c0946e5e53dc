//! Types that every schema may use without a reference.

mod files;

use std::sync::OnceLock;

use super::elements::Message;
use super::names::Names;
use super::parse;

/// The types of all well-known files.
pub(super) fn names() -> &'static Names {
    static NAMES: OnceLock<Names> = OnceLock::new();
    NAMES.get_or_init(|| {
        let mut names = Names::default();
        for (_, text) in files::FILES {
            // A test reads each of these files.
            if let Ok(file) = parse::parse(text) {
                names.add(&file, Some(text));
            }
        }
        names
    })
}

/// Whether a message has the fields of the well-known one of its name. A schema may bring its own copy
/// of a well-known file, or define something else under the same name.
pub(super) fn has_fields_of(name: &str, message: &Message) -> bool {
    fn fields(message: &Message) -> impl Iterator<Item = (i32, &str)> {
        message.all_fields().map(|(_, field)| (field.number, field.name.as_str()))
    }
    let is_candidate = name.starts_with("google.") || name.starts_with("confluent.");
    let known = is_candidate.then(|| names().resolve(&format!(".{name}"), "")).flatten();
    let known = known.and_then(|(_, known)| known.definition.message());
    known.is_some_and(|known| fields(known).eq(fields(message)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protobuf::names;

    #[test]
    fn all_well_known_files_are_schemas() {
        for (path, text) in files::FILES {
            let file = parse::parse(text).expect(path);
            names::check(text, &file, &Names::default()).expect(path);
        }
    }
}
