//! Checks that each rule of log recovery, retention and compaction has a test with its name
//! (kafka-semantics 225).

use std::path::Path;

use super::{Complaint, SourceFile};

/// The document with the rules.
const LIST: &str = "docs/internals/kafka-storage.md";
/// Its sections on recovery, retention and compaction.
const SECTIONS: std::ops::RangeInclusive<u32> = 4..=6;

pub(super) fn check(files: &[SourceFile], complaints: &mut Vec<Complaint>) {
    let Some(list) = files.iter().find(|file| file.path == Path::new(LIST)) else {
        let what = "the list of rules that tests are named after is missing".to_owned();
        return complaints.push(Complaint { file: LIST.into(), line: None, what });
    };
    for (line, rule) in rules(&list.text) {
        let test = format!("fn kafka_storage_{rule}_");
        let mut crates = files.iter().filter(|file| file.path.starts_with("crates"));
        if !crates.any(|file| file.text.contains(&test)) {
            let what = format!("no test is named after this rule, `{test}...`");
            complaints.push(Complaint { file: list.path.clone(), line: Some(line), what });
        }
    }
}

/// Returns the lines of rules and their names in tests: section and number, or only the section if
/// its rules have no numbers.
fn rules(list: &str) -> Vec<(usize, String)> {
    let mut rules: Vec<(usize, String)> = Vec::new();
    let mut section = None;
    for (at, line) in list.lines().enumerate() {
        if let Some(title) = line.strip_prefix("## ") {
            section = number(title).filter(|number| SECTIONS.contains(number));
            rules.extend(section.map(|section| (at + 1, section.to_string())));
        } else if let (Some(section), Some(rule)) = (section, number(line)) {
            rules.push((at + 1, format!("{section}_{rule}")));
        }
    }
    rules
}

/// Returns the number at the start of a line, as in `3. Lists`.
fn number(line: &str) -> Option<u32> {
    line.split_once(". ")?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_found_by_section_and_number() {
        let list =
            "## 3. Files\n1. no rule\n## 4. Start\n1. Locks\n2. Marks. 3. more\n## 5. Old\n- x";
        let rules = rules(list);
        let expected = [(3, "4"), (4, "4_1"), (5, "4_2"), (6, "5")];
        assert_eq!(rules, expected.map(|(line, rule)| (line, rule.to_owned())));
    }

    #[test]
    fn a_rule_without_a_test_is_complained_about() {
        let file = |path: &str, text: &str| SourceFile { path: path.into(), text: text.to_owned() };
        let files = [
            file(LIST, "## 5. Old\n1. a\n2. b\n"),
            file("crates/a.rs", "fn kafka_storage_5_1_a() {}\nfn kafka_storage_5_20_b() {}"),
        ];
        let mut complaints = Vec::new();
        check(&files, &mut complaints);
        assert_eq!(complaints.iter().map(|found| found.line).collect::<Vec<_>>(), [Some(3)]);
    }
}
