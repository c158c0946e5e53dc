//! The rules for Rust files.

use std::path::Path;

use super::{Complaint, SourceFile};

/// The maximum number of lines in a file, without its tests.
const FILE_LINES_MAX: usize = 600;
/// The maximum number of lines in a file with its tests.
const FILE_LINES_WITH_TESTS_MAX: usize = 1000;
/// The maximum number of lines in a function.
const FUNCTION_LINES_MAX: usize = 70;

/// File names that do not tell what is inside.
const NAMES: &[&str] =
    &["util", "utils", "common", "helper", "helpers", "manager", "misc", "service"];

/// Forbidden texts, each with the alternative.
const BANNED: &[(&str, &str)] = &[
    ("#[ignore", "a test that does not run proves nothing: fix or delete it"),
    ("#[should_panic", "compare the error a function returns"),
    ("todo!(", "build it or leave it out"),
    ("thread::sleep(", "wait for the condition, or use the clock of `env`"),
];

/// Names that only `env` may use, so that a whole node can also run on simulated time, disks and
/// networks. This does not apply to tests, to xtask and to programs outside `crates`.
const OUTSIDE_WORLD: &[&str] = &[
    "std::fs",
    "std::thread",
    "std::net::TcpListener",
    "std::net::TcpStream",
    "SystemTime::now(",
    "std::time::Instant",
    "tokio::fs",
    "tokio::net",
    "tokio::spawn",
    "tokio::task::spawn",
    "thread_local!",
];

pub(super) fn check(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    check_name(file, complaints);
    if is_generated(file) {
        return;
    }
    check_docs(file, complaints);
    check_lengths(file, complaints);
    if !is_test(&file.path) {
        check_functions(file, complaints);
    }
    check_banned(file, complaints);
    check_outside_world(file, complaints);
    check_topic_names(file, complaints);
}

fn complain(complaints: &mut Vec<Complaint>, file: &SourceFile, line: usize, what: String) {
    complaints.push(Complaint { file: file.path.clone(), line: Some(line), what });
}

fn is_generated(file: &SourceFile) -> bool {
    file.path.components().any(|part| part.as_os_str() == "generated")
}

/// Tells whether a file has only tests. Such files may be long, and need no comment at the start.
pub(super) fn is_test(path: &Path) -> bool {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    stem == "tests"
        || stem.ends_with("_tests")
        || path.components().any(|part| part.as_os_str() == "tests")
}

fn check_name(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    // That crate defines the term.
    let path = file.path.strip_prefix("crates/base/service").unwrap_or(&file.path);
    for part in path.components() {
        let part = part.as_os_str().to_string_lossy();
        let name = part.strip_suffix(".rs").unwrap_or(&part);
        if NAMES.contains(&name) {
            let what = format!("`{name}` is too vague; name it after what it does");
            complaints.push(Complaint { file: file.path.clone(), line: None, what });
        }
    }
}

fn check_docs(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    if !is_test(&file.path) && !file.text.starts_with("//!") {
        complain(complaints, file, 1, "the file must begin with a `//!` comment".to_owned());
    }
}

fn check_lengths(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    let all = file.text.lines().count();
    let own = if is_test(&file.path) { 0 } else { tests_start(&file.text).unwrap_or(all) };
    if own > FILE_LINES_MAX || all > FILE_LINES_WITH_TESTS_MAX {
        let what = format!(
            "{own} lines and {} of tests; at most {FILE_LINES_MAX}, and \
             {FILE_LINES_WITH_TESTS_MAX} together",
            all - own
        );
        complaints.push(Complaint { file: file.path.clone(), line: None, what });
    }
}

/// Returns the number of lines before the module of tests.
pub(super) fn tests_start(text: &str) -> Option<usize> {
    let lines: Vec<&str> = text.lines().collect();
    let begins = |pair: &[&str]| pair[0] == "#[cfg(test)]" && pair[1].trim_end().ends_with('{');
    lines.windows(2).position(begins)
}

/// Splits a file at its module of tests.
pub(super) fn code_and_tests(file: &SourceFile) -> (&str, &str) {
    let code_lines =
        if is_test(&file.path) { 0 } else { tests_start(&file.text).unwrap_or(usize::MAX) };
    let code = file.text.split_inclusive('\n').take(code_lines).map(str::len).sum();
    file.text.split_at(code)
}

/// Finds long functions. In formatted code, the closing brace has the same indentation as the
/// function.
fn check_functions(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    let lines: Vec<&str> = file.text.lines().collect();
    for (at, line) in lines.iter().enumerate().filter(|(_, line)| opens_function(line)) {
        let indent = line.len() - line.trim_start().len();
        let closes = |other: &&str| other.len() == indent + 1 && other.trim_start() == "}";
        let Some(length) = lines[at..].iter().position(closes) else { continue };
        if length + 1 > FUNCTION_LINES_MAX {
            let what = format!("a function of {} lines; at most {FUNCTION_LINES_MAX}", length + 1);
            complain(complaints, file, at + 1, what);
        }
    }
}

fn opens_function(line: &str) -> bool {
    let mut words = line.split_whitespace().skip_while(|word| {
        matches!(*word, "pub" | "const" | "async" | "unsafe" | "extern" | "\"C\"")
            || word.starts_with("pub(")
    });
    words.next() == Some("fn") && !line.trim_end().ends_with(['}', ';'])
}

fn check_banned(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    // This file contains the list of forbidden texts.
    if file.path.ends_with("xtask/src/tidy/rust.rs") {
        return;
    }
    // The load generator paces its requests by the real clock, and `env` is the clock.
    let is_env = file.path.starts_with("crates/base/env/src") && !is_test(&file.path);
    let may_sleep = is_env || file.path.starts_with("bench/generator");
    let rules = BANNED.iter().filter(|(banned, _)| !(may_sleep && banned.contains("sleep")));
    for (at, line) in file.text.lines().enumerate() {
        for (banned, instead) in rules.clone().filter(|(banned, _)| line.contains(banned)) {
            complain(complaints, file, at + 1, format!("`{banned}`: {instead}"));
        }
    }
}

/// Returns the lines of a crate's source by their index, without comments and tests.
fn product_code(file: &SourceFile) -> impl Iterator<Item = (usize, &str)> {
    let is_source = file.path.starts_with("crates") && file.path.iter().any(|part| part == "src");
    let is_product = is_source && !is_test(&file.path);
    let count = if is_product { tests_start(&file.text).unwrap_or(usize::MAX) } else { 0 };
    let lines = file.text.lines().take(count);
    lines.map(|line| line.split("//").next().unwrap_or_default()).enumerate()
}

fn check_outside_world(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    if ["crates/base/env", "crates/ottla"].iter().any(|free| file.path.starts_with(free)) {
        return;
    }
    for (at, code) in product_code(file) {
        for named in OUTSIDE_WORLD.iter().filter(|named| code.contains(**named)) {
            let what = format!("`{named}`: only `env` may do I/O, read the clock or spawn; use it");
            complain(complaints, file, at + 1, what);
        }
    }
}

fn check_topic_names(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    if file.path.starts_with("crates/base/system-topics") {
        return;
    }
    let is_declared = |text: &&str| {
        system_topics::find(text).is_some()
            || system_topics::all().any(|topic| topic.per_tenant == Some(*text))
    };
    for (at, code) in product_code(file) {
        for name in code.split('"').skip(1).step_by(2).filter(is_declared) {
            complain(complaints, file, at + 1, format!("take `{name}` from `system_topics`"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(path: &str, text: &str) -> Vec<String> {
        let file = SourceFile { path: path.into(), text: text.to_owned() };
        let mut complaints = Vec::new();
        check(&file, &mut complaints);
        complaints.into_iter().map(|complaint| complaint.what).collect()
    }

    #[test]
    fn a_short_documented_file_is_fine() {
        assert!(
            complaints("crates/kafka/log/src/roll.rs", "//! Rolls.\n\nfn roll() {\n}\n").is_empty()
        );
    }

    #[test]
    fn names_docs_and_bans_are_checked() {
        assert_eq!(complaints("crates/kafka/log/src/utils.rs", "//! x").len(), 1);
        assert_eq!(complaints("crates/kafka/log/src/roll.rs", "fn roll() {}").len(), 1);
        assert_eq!(complaints("crates/kafka/log/src/roll.rs", "//! x\n#[ignore]\n").len(), 1);
    }

    #[test]
    fn only_env_and_tests_touch_the_outside_world() {
        let text = "//! x\nuse std::fs;\n";
        assert_eq!(complaints("crates/kafka/log/src/roll.rs", text).len(), 1);
        assert_eq!(complaints("crates/connect/connectors/s3/src/task.rs", text).len(), 1);
        assert!(complaints("crates/base/env/src/file.rs", text).is_empty());
        assert!(complaints("crates/kafka/log/tests/roll.rs", text).is_empty());
        let tested = "//! x\n#[cfg(test)]\nmod tests {\nuse std::fs;\n}\n";
        assert!(complaints("crates/kafka/log/src/roll.rs", tested).is_empty());
    }

    #[test]
    fn only_their_table_names_system_topics() {
        for name in ["_schemas", "_sql-commands", "_ottla_amqp_inbox_{node}"] {
            let text = format!("//! x\nconst TOPIC: &str = {name:?};\n");
            assert_eq!(complaints("crates/recovery/backup/src/cut.rs", &text).len(), 1);
            assert!(complaints("crates/base/system-topics/src/table.rs", &text).is_empty());
        }
    }

    #[test]
    fn tests_do_not_count_as_length() {
        let body = "//! x\n".repeat(600);
        assert!(complaints("a.rs", &body).is_empty());
        assert_eq!(complaints("a.rs", &format!("{body}\n")).len(), 1);
        let tested = format!("{body}#[cfg(test)]\nmod tests {{\n{}}}\n", "//! x\n".repeat(300));
        assert!(complaints("a.rs", &tested).is_empty());
        assert_eq!(complaints("a.rs", &tested.repeat(2)).len(), 1);
    }

    #[test]
    fn long_functions_are_named_by_their_line() {
        let long =
            format!("//! x\n    pub(crate) async fn f() {{\n{}    }}\n", "        x;\n".repeat(69));
        assert_eq!(complaints("a.rs", &long), ["a function of 71 lines; at most 70"]);
        assert!(complaints("a.rs", "//! x\nfn f() {}\n").is_empty());
    }
}
