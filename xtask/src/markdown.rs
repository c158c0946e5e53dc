//! Finds the links and anchors of a Markdown page, as GitHub renders it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// The list of all pages under `docs`, which is also the site's sidebar.
pub(crate) const SUMMARY: &str = "docs/SUMMARY.md";

/// Returns the lines outside fenced code blocks, with their numbers from 1.
pub(crate) fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut open: Option<usize> = None;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let fence = line.trim_start().bytes().take_while(|byte| *byte == b'`').count();
        let was_open = open;
        open = match open {
            None if fence >= 3 => Some(fence),
            Some(length) if fence >= length => None,
            unchanged => unchanged,
        };
        was_open.is_none() && open.is_none()
    })
}

/// Returns the targets of inline links, images, link definitions and HTML tags, each with its line.
pub(crate) fn links(text: &str) -> Vec<(usize, &str)> {
    let mut links = Vec::new();
    for (number, line) in prose(text) {
        let mut add = |target| links.push((number, target));
        if let Some((label, rest)) = line.strip_prefix('[').and_then(|it| it.split_once("]: "))
            && !label.starts_with('^')
            && !label.contains(']')
            && let Some(target) = rest.split_whitespace().next()
        {
            add(target);
        }
        for outside_code in line.split('`').step_by(2) {
            for rest in outside_code.split("](").skip(1) {
                // A title may follow the target.
                let inside = rest.split_once(')').map(|(inside, _)| inside);
                if let Some(target) = inside.and_then(|inside| inside.split_whitespace().next()) {
                    add(target.trim_matches(['<', '>']));
                }
            }
            attributes(outside_code, " href=\"").for_each(&mut add);
            attributes(outside_code, " src=\"").for_each(&mut add);
        }
    }
    links
}

pub(crate) fn is_local(link: &str) -> bool {
    !link.contains("://") && !link.starts_with("mailto:")
}

/// Returns the path from the root that a link leads to, or `None` if it leaves the root.
pub(crate) fn resolve(page: &Path, link: &str) -> Option<PathBuf> {
    let Some(file) = linked_file(link) else { return Some(page.to_owned()) };
    let mut path = page.parent()?.to_owned();
    for component in Path::new(file).components() {
        match component {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => path = path.parent()?.to_owned(),
            Component::RootDir => path.clear(),
            Component::CurDir | Component::Prefix(_) => {}
        }
    }
    Some(path)
}

fn linked_file(link: &str) -> Option<&str> {
    link.split('#').next().filter(|file| !file.is_empty())
}

/// Replaces the file of each local link for which `replace` returns another, and keeps its anchor.
pub(crate) fn replace_linked_files(
    text: &str,
    mut replace: impl FnMut(&str) -> Option<String>,
) -> String {
    let files = links(text).into_iter().filter_map(|link| linked_file(link.1));
    // Each file is a slice of `text`, so its address gives its position.
    let files: BTreeMap<usize, &str> = files
        .filter(|file| is_local(file))
        .map(|file| (file.as_ptr().addr() - text.as_ptr().addr(), file))
        .collect();
    let mut replaced = text.to_owned();
    for (start, file) in files.into_iter().rev() {
        if let Some(other) = replace(file) {
            replaced.replace_range(start..start + file.len(), &other);
        }
    }
    replaced
}

/// Returns what may follow `#` in a link to the page.
pub(crate) fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for (_, line) in prose(text) {
        let explicit = attributes(line, " id=\"").chain(attributes(line, " name=\""));
        anchors.extend(explicit.map(str::to_owned));
        let title = line.trim_start_matches('#');
        if title.len() < line.len() && title.starts_with(' ') {
            // Headings with the same text are numbered from the second on.
            let slug = slug(title.trim());
            let (mut anchor, mut count) = (slug.clone(), 0);
            while !anchors.insert(anchor) {
                count += 1;
                anchor = format!("{slug}-{count}");
            }
        }
    }
    anchors
}

pub(crate) fn attributes<'a>(text: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).filter_map(|rest| Some(rest.split_once('"')?.0))
}

fn slug(title: &str) -> String {
    let mut parts = title.split("](");
    let first = parts.next().unwrap_or_default();
    let after_links = parts.map(|rest| rest.split_once(')').map_or(rest, |(_, after)| after));
    let visible = std::iter::once(first).chain(after_links).flat_map(str::chars);
    let kept = visible.filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_found_outside_code() {
        let text = "[a](a.md#x) [`b`](b.md \"B\") `[c](c.md)` ![d](d.png)\n\
                    ````md\n```\n[e](e.md)\n````\n[f]: f.md\n<img src=\"g.png\">";
        let expected = [(1, "a.md#x"), (1, "b.md"), (1, "d.png"), (6, "f.md"), (7, "g.png")];
        assert_eq!(links(text), expected);
    }

    #[test]
    fn only_the_files_of_local_links_are_replaced() {
        let text = "<img src=\"a\"> [a](a#a) `[a](a)` [a](#a) [a](https://a)";
        let expected = "<img src=\"../a\"> [a](../a#a) `[a](a)` [a](#a) [a](https://a)";
        assert_eq!(replace_linked_files(text, |file| Some(format!("../{file}"))), expected);
    }

    #[test]
    fn headings_become_anchors() {
        let text = "# Change data capture (CDC)\n## `log.dirs` & [TLS](tls.md)\n## Ports\n\
                    ```sh\n# a comment\n```\n### Ports\n#7\n<a id=\"own\"></a>";
        let expected = ["change-data-capture-cdc", "logdirs--tls", "own", "ports", "ports-1"];
        assert_eq!(Vec::from_iter(anchors(text)), expected);
    }
}
