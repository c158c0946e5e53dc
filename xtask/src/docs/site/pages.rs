//! Copies the pages of `docs/SUMMARY.md` for mdBook, with all that they link to in the repository.
//! Markdown becomes a chapter, and a source file or a directory a plain page below `source`.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::write;
use crate::markdown::{self, SUMMARY};
use crate::{Outcome, workspace};

const DRAW_DIAGRAMS: &str = r#"<script>
for (const code of document.querySelectorAll("code.language-mermaid")) {
  code.parentElement.className = "mermaid";
  code.replaceWith(code.textContent);
}
mermaid.initialize({ theme: document.documentElement.matches(".light, .rust") ? "neutral" : "dark" });
</script>"#;

struct Crawl<'a> {
    root: &'a Path,
    /// The paths from the root that were linked so far.
    linked: BTreeSet<PathBuf>,
    /// Those of them that are not copied yet.
    pending: Vec<PathBuf>,
}

pub(super) fn stage(root: &Path, source: &Path) -> Outcome {
    let mut crawl = Crawl { root, linked: BTreeSet::new(), pending: Vec::new() };
    let mut summary = crawl.chapter(Path::new(SUMMARY), "")?;
    let listed = crawl.linked.clone();
    while let Some(path) = crawl.pending.pop() {
        let contents = crawl.contents(&path).map_err(|it| format!("{}: {it}", path.display()))?;
        write(&source.join(site_path(&path)), contents)?;
    }
    // mdBook renders only what its summary lists.
    summary.push_str("- [Other pages]()\n");
    for page in crawl.linked.difference(&listed).filter(|path| is_markdown(path)) {
        let text = fs::read_to_string(root.join(page))?;
        let path = page.to_string_lossy();
        let title = text.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or(&path);
        writeln!(summary, "  - [{title}]({path})")?;
    }
    Ok(write(&source.join("SUMMARY.md"), summary)?)
}

impl Crawl<'_> {
    fn contents(&mut self, path: &Path) -> Result<Vec<u8>, Box<dyn Error>> {
        if is_image(path) {
            return Ok(fs::read(self.root.join(path))?);
        }
        let to_root = "../".repeat(site_path(path).matches('/').count());
        let text = if is_markdown(path) {
            self.chapter(path, &to_root)?
        } else {
            self.plain_page(path, &to_root)?
        };
        Ok(text.into_bytes())
    }

    /// Adds a file or directory to the site, and returns its path there.
    fn link(&mut self, target: PathBuf) -> String {
        let readme = target.join("README.md");
        let target = if self.root.join(&readme).exists() { readme } else { target };
        let path = site_path(&target);
        if self.linked.insert(target.clone()) {
            self.pending.push(target);
        }
        path
    }

    fn chapter(&mut self, page: &Path, to_root: &str) -> Result<String, Box<dyn Error>> {
        let original = fs::read_to_string(self.root.join(page))?;
        let mut text = markdown::replace_linked_files(&original, |file| {
            Some(format!("{to_root}{}", self.link(markdown::resolve(page, file)?)))
        });
        if text.contains("```mermaid") {
            let library = format!("{to_root}mermaid/dist/mermaid.min.js");
            writeln!(text, "\n<script src=\"{library}\"></script>\n{DRAW_DIAGRAMS}")?;
        }
        Ok(text)
    }

    fn plain_page(&mut self, path: &Path, to_root: &str) -> Result<String, Box<dyn Error>> {
        let full = self.root.join(path);
        let mut body = String::new();
        if full.is_dir() {
            let tracked = workspace::output(Command::new("git").arg("ls-files").current_dir(full))?;
            for file in tracked.lines() {
                let target = self.link(path.join(file));
                let target =
                    target.strip_suffix(".md").map(|it| format!("{it}.html")).unwrap_or(target);
                writeln!(body, "<a href=\"{to_root}{target}\">{}</a>", escape(file))?;
            }
        } else {
            body = escape(&String::from_utf8_lossy(&fs::read(full)?));
        }
        let title = escape(&path.to_string_lossy());
        Ok(format!(
            "<!DOCTYPE html>\n<meta charset=\"utf-8\">\n<title>{title}</title>\n\
             <h1>{title}</h1>\n<pre>{body}</pre>\n"
        ))
    }
}

fn site_path(path: &Path) -> String {
    if is_markdown(path) || is_image(path) {
        return path.display().to_string();
    }
    // Static hosts omit hidden directories, such as `.github`.
    format!("source/{}.html", path.display()).replace("/.", "/dot-")
}

fn is_markdown(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "md")
}

fn is_image(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "png" || it == "svg")
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
