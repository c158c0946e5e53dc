//! Checks that links in Markdown lead to existing files and anchors, and that `docs/SUMMARY.md`
//! lists every page under `docs`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::{Complaint, SourceFile};
use crate::markdown::{self, SUMMARY, is_local};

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
    let summary = Path::new(SUMMARY);
    let entries = markdown::links(pages.get(summary).copied().unwrap_or_default());
    let entries = entries.iter().filter_map(|entry| markdown::resolve(summary, entry.1));
    let listed: BTreeSet<PathBuf> = entries.chain([summary.to_owned()]).collect();
    for page in pages.keys().filter(|page| page.starts_with("docs") && !listed.contains(**page)) {
        let what = format!("add this page to {SUMMARY}");
        complaints.push(Complaint { file: page.to_path_buf(), line: None, what });
    }
}

/// A link to a directory stands for its `README.md`, if it has one.
fn resolve(page: &Path, link: &str, pages: &Pages<'_>) -> Option<PathBuf> {
    let path = markdown::resolve(page, link)?;
    let readme = path.join("README.md");
    Some(if pages.contains_key(readme.as_path()) { readme } else { path })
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
            (SUMMARY, "[a](a.md)"),
        ]);
        let expected = [
            "README.md: dead link `docs/a.md#two`: the page has no such heading",
            "docs/a.md: dead link `README.md`: the file does not exist",
            "docs/a.md: dead link `#top`: the page has no such heading",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn the_summary_lists_every_page() {
        let found = complaints(&[
            (SUMMARY, "[guide](guide/README.md)"),
            ("docs/guide/README.md", "[a](a.md)"),
            ("docs/guide/a.md", ""),
        ]);
        assert_eq!(found, ["docs/guide/a.md: add this page to docs/SUMMARY.md"]);
    }

    #[test]
    fn pages_that_released_binaries_name_keep_their_paths() {
        let docs = crate::workspace::root().join("docs");
        assert!(docs.join("reference/config.md").exists());
        let runbooks = std::fs::read_to_string(docs.join("guide/runbooks.md")).unwrap();
        assert!(markdown::anchors(&runbooks).contains("secure-a-running-cluster"));
    }
}
