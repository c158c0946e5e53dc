//! Keeps new copies of the sort algorithm out of the binary.

use super::{Complaint, SourceFile, rust};

/// Calls that compile the algorithm again, each with its replacement in the crate `sorting`.
const CALLS: &[(&str, &str)] = &[
    (".sort_by(", "shared_sort_by"),
    (".sort_by_key(", "shared_sort_by_key"),
    (".sort_unstable_by(", "shared_sort_by"),
    (".sort_unstable_by_key(", "shared_sort_by_key"),
];

/// Code that sorts for each record or request, or sorts long lists. It keeps the faster sort.
const HOT: &[&str] = &[
    "crates/base/java-compat",
    "crates/client/client-core/src/raw_fetch.rs",
    "crates/connect/connectors/datagen",
    "crates/connect/connectors/mongodb/src/json",
    "crates/connect/convert/src/avro/latest.rs",
    "crates/kafka/broker/src/share/fetch.rs",
    "crates/kafka/group/src/streams/assign",
    "crates/kafka/metadata/src/image/topics.rs",
    "crates/kafka/quorum/src/roles/leader.rs",
    "crates/kafka/replication/src/fetcher",
    "crates/kafka/share",
    "crates/lakehouse/iceberg-rows",
    "crates/lakehouse/lakehouse/src/upsert",
    "crates/queues/amqp-core/src/topology",
    "crates/schemas/schema/src/avro/decode",
    "crates/schemas/schema/src/avro/encode",
    "crates/schemas/schema/src/json_schema/validate",
    "crates/sql/dataflow",
    "crates/sql/expr",
    "crates/sql/planner/src/results.rs",
    "crates/sql/scalar",
    "crates/sql/server/src/tables",
    "crates/streams/streams-core/src/store",
];

/// The shared sort itself, and code that is not in the binary.
const EXEMPT: &[&str] = &["crates/base/sorting", "crates/kubernetes", "crates/testing/sim"];

pub(super) fn check(file: &SourceFile, complaints: &mut Vec<Complaint>) {
    let is_allowed = HOT.iter().chain(EXEMPT).any(|path| file.path.starts_with(path));
    let is_source = file.path.starts_with("crates") && file.path.iter().any(|part| part == "src");
    if is_allowed || !is_source {
        return;
    }
    for (index, line) in rust::code_and_tests(file).0.lines().enumerate() {
        if let Some((_, shared)) = CALLS.iter().find(|(call, _)| line.contains(call)) {
            let what = format!(
                "use `{shared}` of the crate `sorting`; on a record's path, list the file in \
                 xtask/src/tidy/sorts.rs"
            );
            complaints.push(Complaint { file: file.path.clone(), line: Some(index + 1), what });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hot_code_and_tests_have_their_own_sort() {
        let lines = |path: &str| {
            let text =
                "a.shared_sort_by(f);\na.sort_by(f);\n#[cfg(test)]\nmod tests {\na.sort_by(f);";
            let mut complaints = Vec::new();
            check(&SourceFile { path: path.into(), text: text.to_owned() }, &mut complaints);
            complaints.iter().filter_map(|it| it.line).collect::<Vec<_>>()
        };
        assert_eq!(lines("crates/tools/cli/src/topic.rs"), [2]);
        assert!(lines("crates/sql/dataflow/src/sort.rs").is_empty());
    }
}
