//! Reads `interop/answers/deliberate.txt`: differences that are meant, each with its reason.

use super::compare::Difference;

/// Differences of one kind that are meant.
pub(super) struct Rule {
    line: usize,
    /// API, changed field, field of the answer, Apache Kafka's value, Ottla's; `*` for any text.
    patterns: [String; 5],
    pub(super) seen: usize,
}

impl Rule {
    /// Whether it is about this difference; its path may have the places in lists or leave them out.
    pub(super) fn covers(&self, api: &str, label: &str, difference: &Difference) -> bool {
        let covers = |path: &str| {
            let facts = [api, label, path, &difference.apache, &difference.ottla];
            self.patterns.iter().zip(facts).all(|(pattern, fact)| matches(pattern, fact))
        };
        covers(&difference.path) || covers(&without_places(&difference.path))
    }

    /// Where it stands, with its text.
    pub(super) fn name(&self) -> String {
        format!("line {}: {}", self.line, self.patterns.join(" | "))
    }
}

/// The rules of the file; a comment in front of them has the reason.
pub(super) fn parse(text: &str) -> Result<Vec<Rule>, String> {
    let mut rules = Vec::new();
    let mut has_reason = false;
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() {
            has_reason = false;
        } else if line.starts_with('#') {
            has_reason = true;
        } else if !has_reason {
            return Err(format!("line {}: no reason is given above {line}", at + 1));
        } else {
            let mut words = line.split(" | ").map(str::trim);
            let patterns = [(); 5].map(|()| words.next().unwrap_or("*").to_owned());
            rules.push(Rule { line: at + 1, patterns, seen: 0 });
        }
    }
    Ok(rules)
}

/// A path without the places in lists.
pub(super) fn without_places(path: &str) -> String {
    let mut inside = false;
    path.chars()
        .filter(|letter| {
            let was_inside = inside;
            inside = *letter == '[' || inside && *letter != ']';
            !inside && !was_inside
        })
        .collect()
}

/// Whether a text is like a pattern, in which `*` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(head) else { return false };
    let mut ends = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    ends.any(|at| matches(rest, &text[at..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_needs_a_reason_and_covers_what_is_like_it() {
        assert!(parse("Fetch | * | *").is_err());
        let rules = parse("# since\nFetch | Max*=-1 | Responses.*Code | 0\n").unwrap();
        let difference = |apache: &str| Difference {
            path: "Responses[3].Partitions[12].ErrorCode".to_owned(),
            apache: apache.to_owned(),
            ottla: "3".to_owned(),
        };
        assert!(rules[0].covers("Fetch", "MaxBytes=-1", &difference("0")));
        assert!(!rules[0].covers("Fetch", "MaxBytes=-1", &difference("1")));
        assert!(!rules[0].covers("Fetch", "MinBytes=-1", &difference("0")));
    }
}
