//! The settings of the original connectors that have no definition here.

use connector::Compat;

const OFF: &[&str] = &["false"];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("task.index"),
    Compat::family("task.count"),
    Compat::rejected("files.sort.attributes", "files are read in the order of their names")
        .unless(&["NameAsc"]),
    Compat::rejected("input.path.walk.recursively", "subdirectories are not read").unless(OFF),
    Compat::rejected("csv.strict.quotes", "text outside quotes is not dropped").unless(OFF),
    Compat::rejected("csv.ignore.quotations", "set csv.quote.char=0 instead").unless(OFF),
    Compat::rejected("csv.ignore.leading.whitespace", "blanks before a quote are always ignored")
        .unless(&["true"]),
    Compat::rejected("csv.keep.carriage.return", "a carriage return ends a row").unless(OFF),
    Compat::harmless("cleanup.policy.maintain.relative.path"),
    Compat::harmless("csv.verify.reader"),
    Compat::harmless("file.buffer.size.bytes"),
    Compat::harmless("schema.generation.enabled"),
    Compat::harmless("task.partitioner"),
];
