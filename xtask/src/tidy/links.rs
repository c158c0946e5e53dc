//! Checks that links in Markdown lead to existing files and anchors, and that an index links to
//! every page under `docs`. An index is a `README.md` that a page in the root, or another index,
//! links to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use super::{Complaint, SourceFile, markdown};

const INDEX: &str = "README.md";

type Pages<'a> = BTreeMap<&'a Path, &'a str>;

/// `exists` tells whether a path from the root of the repository exists.
pub(super) fn check(
    files: &[SourceFile],
    exists: impl Fn(&Path) -> bool,
    complaints: &mut Vec<Complaint>,
) {
    let pages = files.iter().filter(|file| file.path.extension().is_some_and(|it| it == "md"));
    let pages: Pages<'_> = pages.map(|file| (file.path.as_path(), file.text.as_str())).collect();
    let anchors: BTreeMap<&Path, _> =
        pages.iter().map(|(path, text)| (*path, markdown::anchors(text))).collect();
    for (page, text) in &pages {
        for (line, link) in markdown::links(text).into_iter().filter(|(_, it)| is_local(it)) {
            let anchor = link.split_once('#').map(|(_, anchor)| anchor);
            let problem = match resolve(page, link, &pages).filter(|target| exists(target)) {
                None => "the file does not exist",
                Some(target) => match (anchor, anchors.get(target.as_path())) {
                    (Some(anchor), Some(known)) if !known.contains(anchor) => {
                        "the page has no such heading"
                    }
                    _ => continue,
                },
            };
            let what = format!("dead link `{link}`: {problem}");
            complaints.push(Complaint { file: page.to_path_buf(), line: Some(line), what });
        }
    }
    let indexed = indexed(&pages);
    for page in pages.keys().filter(|page| page.starts_with("docs") && !indexed.contains(**page)) {
        let what = format!("no index links to this page: add it to a {INDEX}");
        complaints.push(Complaint { file: page.to_path_buf(), line: None, what });
    }
}

fn is_local(link: &str) -> bool {
    !link.contains("://") && !link.starts_with("mailto:")
}

/// Returns the path from the root that a link leads to, or `None` if it leaves the repository. A
/// directory stands for its index, if it has one.
fn resolve(page: &Path, link: &str, pages: &Pages<'_>) -> Option<PathBuf> {
    let file = link.split_once('#').map_or(link, |(file, _)| file);
    if file.is_empty() {
        return Some(page.to_owned());
    }
    let mut path = page.parent()?.to_owned();
    for component in Path::new(file).components() {
        match component {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => path = path.parent()?.to_owned(),
            Component::RootDir => path.clear(),
            Component::CurDir | Component::Prefix(_) => {}
        }
    }
    let index = path.join(INDEX);
    Some(if pages.contains_key(index.as_path()) { index } else { path })
}

/// Returns everything that an index links to.
fn indexed(pages: &Pages<'_>) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    let in_root = pages.keys().filter(|page| page.components().count() == 1);
    let mut pending: Vec<PathBuf> = in_root.map(|page| page.to_path_buf()).collect();
    while let Some(page) = pending.pop() {
        let text = pages.get(page.as_path()).copied().unwrap_or_default();
        let links = markdown::links(text).into_iter().filter(|(_, link)| is_local(link));
        for target in links.filter_map(|(_, link)| resolve(&page, link, pages)) {
            let is_index = target.ends_with(INDEX);
            let is_new = (is_index || page.ends_with(INDEX)) && found.insert(target.clone());
            if is_new && is_index {
                pending.push(target);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(pages: &[(&str, &str)]) -> Vec<String> {
        let file = |(path, text): &(&str, &str)| SourceFile {
            path: PathBuf::from(path),
            text: (*text).to_owned(),
        };
        let files: Vec<SourceFile> = pages.iter().map(file).collect();
        let mut found = Vec::new();
        check(&files, |path| files.iter().any(|file| file.path == path), &mut found);
        found.iter().map(|found| format!("{}: {}", found.file.display(), found.what)).collect()
    }

    #[test]
    fn dead_files_and_anchors_are_reported() {
        let found = complaints(&[
            ("README.md", "# Top\n[a](docs/a.md#one) [b](docs/a.md#two) [c](https://c.example/#d)"),
            ("docs/a.md", "# One\n[a](../README.md#top) [b](README.md) [c](#one) [d](#top)"),
        ]);
        let expected = [
            "README.md: dead link `docs/a.md#two`: the page has no such heading",
            "docs/a.md: dead link `README.md`: the file does not exist",
            "docs/a.md: dead link `#top`: the page has no such heading",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn only_links_of_a_reachable_index_count() {
        let found = complaints(&[
            ("ARCHITECTURE.md", "[guide](docs/guide/) [b](docs/guide/b.md)"),
            ("docs/guide/README.md", "[a](a.md)"),
            ("docs/guide/a.md", "[b](b.md)"),
            ("docs/guide/b.md", ""),
            ("docs/other/README.md", "[b](../guide/b.md)"),
        ]);
        let pages: Vec<_> = found.iter().filter_map(|found| found.split(':').next()).collect();
        assert_eq!(pages, ["docs/guide/b.md", "docs/other/README.md"]);
    }
}
