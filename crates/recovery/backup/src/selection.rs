//! Which topics a backup includes.

use std::collections::BTreeSet;

pub use system_topics::matches;

use crate::topics;

/// Keeps the summary line of a manifest short.
const LABEL_CHARS_MAX: usize = 200;

/// Topic names, in which `*` matches any characters.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// If empty, all topics. The schemas come with any topic, since its records may need them.
    pub topics: Vec<String>,
    pub excluded: Vec<String>,
}

impl Selection {
    pub(crate) fn includes(&self, name: &str) -> bool {
        (self.topics.is_empty() || matches_any(&self.topics, name) || topics::is_referenced(name))
            && !matches_any(&self.excluded, name)
            && !topics::is_left_out(name)
    }

    /// Identifies the selection, such as `shop.* except shop.clicks`. It is empty for all topics.
    pub(crate) fn label(&self) -> String {
        let list = |patterns: &[String]| {
            let sorted: BTreeSet<&str> = patterns.iter().map(String::as_str).collect();
            Vec::from_iter(sorted).join(",")
        };
        let label = match (&*list(&self.topics), &*list(&self.excluded)) {
            ("" | "*", "") => String::new(),
            (topics, "") => topics.to_owned(),
            ("", excluded) => format!("* except {excluded}"),
            (topics, excluded) => format!("{topics} except {excluded}"),
        };
        match label.char_indices().nth(LABEL_CHARS_MAX) {
            Some((end, _)) => {
                format!("{}... ({:08x})", &label[..end], records::crc32c(label.as_bytes()))
            }
            None => label,
        }
    }
}

pub(crate) fn matches_any(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, name))
}
