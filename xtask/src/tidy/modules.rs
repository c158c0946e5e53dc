//! Finds the source files of a Cargo target by following its `mod` declarations.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// The texts of files, by their path from the root.
pub(super) type Sources<'a> = BTreeMap<&'a Path, &'a str>;

/// Returns `root` and the files of all its modules, regardless of `cfg` attributes.
pub(super) fn reachable<'a>(root: &Path, sources: &Sources<'a>) -> Sources<'a> {
    let mut found = Sources::new();
    let mut pending = vec![(root.to_owned(), parent(root))];
    while let Some((file, directory)) = pending.pop() {
        let Some((&path, &text)) = sources.get_key_value(file.as_path()) else { continue };
        if found.insert(path, text).is_none() {
            pending.extend(declared(path, text, &directory));
        }
    }
    found
}

/// Returns the candidate files of each declared module, with the directory of its submodules.
fn declared(file: &Path, text: &str, directory: &Path) -> Vec<(PathBuf, PathBuf)> {
    let mut candidates = Vec::new();
    // The enclosing inline modules. In formatted code, each ends at its own indentation.
    let mut inline: Vec<(usize, PathBuf)> = Vec::new();
    let mut path_attribute: Option<&str> = None;
    for line in text.lines() {
        let code = line.trim_start();
        let indent = line.len() - code.len();
        if code == "}" {
            inline.retain(|(opened, _)| *opened < indent);
        } else if code.starts_with("#[path = ") {
            path_attribute = code.split('"').nth(1);
        }
        let mut words = code.split(' ').skip_while(|word| word.starts_with("pub"));
        let (Some("mod"), Some(name)) = (words.next(), words.next()) else { continue };
        let enclosing = inline.last().map(|(_, path)| path.as_path());
        let explicit = path_attribute.take().map(|path| {
            normalize(&enclosing.map_or_else(|| parent(file), Path::to_path_buf).join(path))
        });
        let implied = enclosing.unwrap_or(directory).join(name.trim_end_matches(';'));
        if code.ends_with('{') {
            inline.push((indent, explicit.unwrap_or(implied)));
        } else if let Some(path) = explicit {
            let directory = parent(&path);
            candidates.push((path, directory));
        } else {
            candidates.push((implied.with_extension("rs"), implied.clone()));
            candidates.push((implied.join("mod.rs"), implied));
        }
    }
    candidates
}

fn parent(file: &Path) -> PathBuf {
    file.parent().unwrap_or(file).to_owned()
}

/// Resolves `..` without reading the file system.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_inline_and_relocated_modules_are_found() {
        let files = [
            ("src/lib.rs", "#[path = \"../other\"]\nmod a {\n    mod b;\n}\npub(crate) mod c;"),
            ("other/b.rs", ""),
            ("src/c.rs", "mod d;\n#[path = \"e.rs\"]\nmod tests;\n// mod unused;"),
            ("src/c/d/mod.rs", ""),
            ("src/e.rs", ""),
            ("src/c/unused.rs", ""),
        ];
        let mut sources = Sources::from(files.map(|(path, text)| (Path::new(path), text)));
        let found = reachable(Path::new("src/lib.rs"), &sources);
        sources.remove(Path::new("src/c/unused.rs"));
        assert_eq!(found, sources);
    }
}
