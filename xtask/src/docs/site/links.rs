//! Checks that the links of the built site lead to existing files and anchors. Links to other sites
//! and those inside rustdoc's pages are not followed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::{apis, files};
use crate::{Outcome, markdown};

/// Every file by its path in the site, with its HTML if it is checked.
type Site = BTreeMap<PathBuf, String>;

pub(super) fn check(book: &Path) -> Outcome {
    let mut site = Site::new();
    for file in files(book)? {
        let is_checked =
            file.extension().is_some_and(|it| it == "html") && !file.starts_with(apis::RUSTDOC);
        let html = if is_checked { fs::read_to_string(book.join(&file))? } else { String::new() };
        site.insert(file, html);
    }
    let dead = dead_links(&site);
    if dead.is_empty() { Ok(()) } else { Err(format!("dead links:\n{}", dead.join("\n")).into()) }
}

fn dead_links(site: &Site) -> Vec<String> {
    let anchors: BTreeMap<&PathBuf, BTreeSet<&str>> =
        site.keys().map(|page| (page, attributes(&site[page], " id=\"").collect())).collect();
    let mut dead = Vec::new();
    for (page, html) in site {
        let links = attributes(html, " href=\"").chain(attributes(html, " src=\""));
        for link in links.filter(|link| markdown::is_local(link)) {
            let anchor = link.split('#').nth(1).unwrap_or_default();
            let known = markdown::resolve(page, link).and_then(|target| anchors.get(&target));
            if !known.is_some_and(|known| anchor.is_empty() || known.contains(anchor)) {
                dead.push(format!("{}: {link}", page.display()));
            }
        }
    }
    dead
}

fn attributes<'a>(html: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
    let tags = html.split('<').skip(1).filter_map(|rest| rest.split('>').next());
    tags.flat_map(move |tag| markdown::attributes(tag, start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_files_and_anchors_are_reported() {
        let page = r#"<a href="../b.html#one"> href="text" <a href="../b.html#two">
            <img src="c.png"><a href="../../b.html"><a href="https://d.example/">"#;
        let site = Site::from([
            ("docs/a.html".into(), page.into()),
            ("b.html".into(), r#"<h1 id="one">"#.into()),
        ]);
        let dead =
            ["../b.html#two", "../../b.html", "c.png"].map(|it| format!("docs/a.html: {it}"));
        assert_eq!(dead_links(&site), dead);
    }
}
